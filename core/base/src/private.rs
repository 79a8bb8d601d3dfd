//! The interface for Steadfast's other packages, which require this exact version. It is not
//! public API, and can change in any release.
//!
//! | item | user | purpose |
//! |---|---|---|
//! | `audit` | `steadfast`, `steadfast-sim`, `steadfast-tokio` | the evidence that checkers read beside the trace |
//! | `describe_incident` | `steadfast`, `steadfast-sim` | reports describe an incident as the log does |
//! | `enqueue` | `steadfast-sim` | delivers a message without calling a waker under its lock |
//! | `with_marker` | `steadfast-sim` | detects task handles that are dropped |
//! | `Mutex` | `steadfast`, `steadfast-sim`, `steadfast-host`, `steadfast-scenarios` | a lock without poisoning |
//! | `RwLock`, `register_waker`, `yield_now` | `steadfast` | part of its module `sync` |
//! | `Outage` | `steadfast` | marks the exits that a supervisor does not count as crashes |
//! | `panic_text` | `steadfast`, `steadfast-sim`, `steadfast-tokio` | describe every panic in the same way |
//!
//! Methods cannot be moved here, so `Observer` has hidden methods with defaults, and some types have a
//! hidden `impl` block for `steadfast`.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::task::Waker;

pub use crate::incident::describe as describe_incident;
pub use crate::runtime::audit;
pub use crate::runtime::task::panic_text;
use crate::runtime::{InboxSender, Message, Offer, TaskHandle};
pub use crate::sync::{Mutex, RwLock, register_waker, yield_now};
pub use crate::types::outage::Outage;

#[inline]
pub fn enqueue(inbox: &InboxSender, message: Message) -> (Offer, Option<Waker>) {
    inbox.enqueue(message)
}

pub fn with_marker(
    handle: TaskHandle,
    marker: impl Send + Sync + RefUnwindSafe + UnwindSafe + 'static,
) -> TaskHandle {
    handle.marked(marker)
}
