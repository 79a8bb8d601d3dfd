//! The FIFO queue in the store on which locks, elections and barriers are built.
//!
//! | file | contents |
//! |---|---|
//! | `entry.rs` | queue entries and the rule that grants them (pure) |
//! | `request.rs` | a request: entering the queues and waiting |
//! | `grant.rs` | a granted request: updating, releasing and losing it |
//! | `error.rs` | the errors of both |

mod entry;
mod error;
mod grant;
mod request;

pub(super) use entry::{Place, Position, Queue, encode};
pub(super) use error::QueueError;
pub use error::ReleaseError;
pub(super) use grant::{Changed, Held};
pub(super) use request::{QueueKeys, Request, Terms, prepare_retry, reserve, with_timeout};
