//! The messages that a [branch](super::branch) has taken from a channel.
//!
//! They may be lost if it is dropped. That matters only if the program continues to use the channel, so
//! the drop is annotated at the next attempt to receive.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use super::branch::is_following;
use crate::run::runtime::{SimRuntime, annotate_node};
use crate::trace::annotation::ProgramEvent;

thread_local! {
    /// The messages that the innermost branch has received in its current poll.
    pub(super) static RECEIVED: Cell<Option<Received>> = const { Cell::new(None) };

    /// The last drop for each channel, until the channel is used again.
    static DROPPED: RefCell<BTreeMap<u64, ProgramEvent>> = const { RefCell::new(BTreeMap::new()) };
}

/// The observer of a channel's receiver.
#[derive(Debug)]
pub struct Inbox {
    /// It only distinguishes channels, and so need not repeat.
    channel: u64,
}

impl Default for Inbox {
    fn default() -> Self {
        static CREATED: AtomicU64 = AtomicU64::new(0);
        let channel = CREATED.fetch_add(1, Ordering::Relaxed);
        Self { channel }
    }
}

impl Inbox {
    /// Notes an attempt to receive, which has returned `count` messages.
    pub fn on_receive(&self, count: usize) {
        if !is_following() {
            return;
        }
        let channel = self.channel;
        if let Some(event) = DROPPED.with_borrow_mut(|drops| drops.remove(&channel))
            && let Some(runtime) = SimRuntime::current()
        {
            annotate_node(&runtime, || event);
        }
        let received = (count > 0).then_some(Received { channel, count });
        RECEIVED.set(Received::merged(RECEIVED.get(), received));
    }
}

/// A number of messages from one channel.
#[derive(Debug, Clone, Copy)]
pub(super) struct Received {
    channel: u64,
    count: usize,
}

impl Received {
    /// Adds up two of them. Of several channels, only the last is kept.
    pub(super) fn merged(earlier: Option<Self>, later: Option<Self>) -> Option<Self> {
        let Some(mut later) = later else {
            return earlier;
        };
        let same = earlier.filter(|earlier| earlier.channel == later.channel);
        later.count += same.map_or(0, |earlier| earlier.count);
        Some(later)
    }

    /// Notes that `construct` has dropped the future that received them.
    pub(super) fn on_drop(self, construct: String) {
        let Self { channel, count } = self;
        let event = ProgramEvent::DroppedReceive { construct, count };
        DROPPED.with_borrow_mut(|drops| drops.insert(channel, event));
    }
}
