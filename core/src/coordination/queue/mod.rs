//! The FIFO queue in the store on which locks, elections and barriers are built.
//!
//! | file | contents |
//! |---|---|
//! | `entry.rs` | queue entries and the rule that grants them (pure) |
//! | `request.rs` | a request: entering the queues and waiting |
//! | `grant.rs` | a granted request: updating, releasing and losing it |
//! | `error.rs` | the errors of both |
//! | `capacities.rs` | deleting the capacities of idle semaphores in a full store |

mod capacities;
mod entry;
mod error;
mod grant;
mod request;

pub(super) use entry::{Position, Queue, QueueEntry, encode};
pub(super) use error::QueueError;
pub use error::ReleaseError;
pub(super) use grant::{Grant, UpdateOutcome};
pub(super) use request::{
    QueueKeys, Request, RequestOptions, prepare_retry, reserve, with_timeout,
};
