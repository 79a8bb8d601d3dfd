//! The messages that a [branch](super::branch) has taken from a channel.
//!
//! They may be lost if it is dropped. That matters only if the program continues to use the channel, so
//! the drop is annotated at the next attempt to receive.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use super::branch::{is_following, on_received};
use crate::run::runtime::{SimRuntime, annotate_node};
use crate::trace::annotation::ProgramEvent;

thread_local! {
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
        if count > 0 {
            on_received(Received { channel, count });
        }
    }
}

/// A number of messages from one channel.
#[derive(Debug, Clone, Copy)]
pub(super) struct Received {
    pub(super) channel: u64,
    pub(super) count: usize,
}

impl Received {
    /// Notes that `construct` has dropped the future that received them.
    pub(super) fn on_drop(self, construct: String) {
        let Self { channel, count } = self;
        let event = ProgramEvent::DroppedReceive { construct, count };
        DROPPED.with_borrow_mut(|drops| drops.insert(channel, event));
    }
}
