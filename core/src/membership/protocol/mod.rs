//! The state machines of the membership protocol. They perform no I/O.
//!
//! | file | contents |
//! |---|---|
//! | `swim.rs` | SWIM and its extensions |
//! | `timers.rs` | the timer queue |
//! | `graceful_leave.rs` | leaving the cluster |

mod graceful_leave;
mod swim;
#[cfg(test)]
mod tests;
mod timers;

pub(super) use graceful_leave::{GracefulLeave, notice};
pub(super) use swim::{Effects, Protocol};
