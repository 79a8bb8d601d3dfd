//! Bounded, typed process mailboxes.
//!
//! A mailbox is a queue of messages of one type, with one receiver and any number of
//! [`Address`]es. Its capacity is fixed, and its [`FullPolicy`] determines what happens
//! when it is full.
//!
//! | task | API |
//! |---|---|
//! | create a mailbox for this process | [`Context::mailbox`](super::Context::mailbox) |
//! | receive signals and messages in priority order | [`Context::next`](super::Context::next) |
//! | send a request and wait for the reply, with a timeout | [`Address::call`] |
//! | reject new messages and drain the queue | [`Mailbox::close`] |
//! | keep messages across restarts of the receiver | [`DurableMailbox`] |
//!
//! | file | contents |
//! |---|---|
//! | `queue.rs` | the queue and its overflow policies |
//! | `address.rs`, `receiver.rs` | the sending and receiving halves |
//! | `call.rs` | request-response calls |
//! | `next.rs` | prioritized receiving of signals and messages |
//! | `durable.rs` | a queue that outlives its receiver |
//! | `recipient.rs` | the report of unhandled messages |
//! | `error.rs` | errors |

mod address;
mod call;
mod durable;
mod error;
mod next;
mod queue;
mod receiver;
mod recipient;

#[cfg(test)]
mod process_tests;
#[cfg(test)]
mod tests;

pub use address::Address;
pub(crate) use address::Waiting;
pub use call::Reply;
pub use durable::DurableMailbox;
pub(crate) use error::Unhandled;
pub use error::{CallError, DeliveryError, LendError};
pub use next::Next;
pub use queue::FullPolicy;
pub(crate) use queue::QueueStatus;
pub use receiver::{Mailbox, mailbox};
