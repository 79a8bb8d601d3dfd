//! `tokio::sync` with the ends of `mpsc` channels that the simulator needs to replace.
//!
//! A library that uses the real tokio could not take these, so only `cargo steadfast` selects them.

mod receiver;
mod sender;

use tokio::sync::mpsc::{self, UnboundedSender};

use self::receiver::{Receiver, UnboundedReceiver};
use self::sender::Sender;

/// Synchronization primitives. See [`tokio::sync`].
pub mod sync {
    pub use tokio::sync::*;

    /// A channel with many senders. See [`tokio::sync::mpsc`].
    pub mod mpsc {
        pub use tokio::sync::mpsc::*;

        pub use crate::channel::receiver::{Receiver, UnboundedReceiver};
        pub use crate::channel::sender::{OwnedPermit, Sender, WeakSender};
        pub use crate::channel::{channel, unbounded_channel};
    }
}

/// See [`mpsc::channel`].
///
/// # Panics
///
/// Panics if `buffer` is 0.
#[must_use]
#[track_caller]
pub fn channel<T>(buffer: usize) -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = mpsc::channel(buffer);
    (Sender(sender), Receiver::new(receiver))
}

/// See [`mpsc::unbounded_channel`].
#[must_use]
#[expect(
    clippy::disallowed_methods,
    reason = "the program has chosen this channel"
)]
pub fn unbounded_channel<T>() -> (UnboundedSender<T>, UnboundedReceiver<T>) {
    let (sender, receiver) = mpsc::unbounded_channel();
    (sender, UnboundedReceiver::new(receiver))
}
