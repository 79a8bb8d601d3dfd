//! A counter of the messages between all nodes of a run.

use std::sync::atomic::{AtomicU32, Ordering};

use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{NetEvent, Record, TraceEvent};

// Each run has its own process.
static MESSAGES: AtomicU32 = AtomicU32::new(0);
static BYTES: AtomicU32 = AtomicU32::new(0);

/// A checker that counts the sent messages, and reports nothing.
#[derive(Debug)]
pub struct Traffic;

impl Traffic {
    /// Returns the number of messages since the last call, and their bytes.
    pub fn take() -> [u32; 2] {
        [&MESSAGES, &BYTES].map(|counter| counter.swap(0, Ordering::Relaxed))
    }
}

impl Checker for Traffic {
    fn name(&self) -> &'static str {
        "traffic"
    }

    fn observe(&mut self, record: &Record, _: &mut Findings) {
        if let TraceEvent::Net(NetEvent::Sent { len, .. }) = record.event {
            MESSAGES.fetch_add(1, Ordering::Relaxed);
            BYTES.fetch_add(len, Ordering::Relaxed);
        }
    }
}
