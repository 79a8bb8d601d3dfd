//! The accepted calls of one other node that have no reply yet. Performs no I/O.
//!
//! A receiver may defer a reply indefinitely, so these calls need a limit. It cannot apply when a
//! call is sent or delivered, because that call may be the one that releases the others. An excess
//! call is therefore delivered, and fails only once its receiver has moved on without a reply.

use std::collections::{BTreeMap, VecDeque};

use super::frame::Lane;

/// The number of later calls that a receiver may take before it has replied to an excess call.
const GRACE_CALLS: usize = 64;

#[derive(Default)]
struct Receiver {
    open: usize,
    /// The latest calls that were accepted at the limit, oldest first. Some may have ended.
    excess: VecDeque<u64>,
}

#[derive(Default)]
pub(super) struct OpenCalls {
    lanes: BTreeMap<u64, Lane>,
    receivers: BTreeMap<Lane, Receiver>,
}

impl OpenCalls {
    /// Adds a call, and returns the calls that must end because they exceed `limit`. `queued`
    /// returns the length of the receiver's mailbox.
    pub(super) fn open(
        &mut self,
        id: u64,
        lane: Lane,
        limit: usize,
        queued: impl FnOnce() -> usize,
    ) -> Vec<u64> {
        self.lanes.insert(id, lane);
        let receiver = self.receivers.entry(lane).or_default();
        receiver.open += 1;
        if receiver.open <= limit {
            // The earlier excess calls are now within the limit.
            receiver.excess.clear();
            return Vec::new();
        }
        receiver.excess.push_back(id);
        let overdue = receiver.excess.len().saturating_sub(queued() + GRACE_CALLS);
        receiver.excess.drain(..overdue).collect()
    }

    /// Removes a call, if it is open.
    pub(super) fn close(&mut self, id: u64) {
        if let Some(lane) = self.lanes.remove(&id)
            && let Some(receiver) = self.receivers.get_mut(&lane)
        {
            receiver.open -= 1;
            if receiver.open == 0 {
                self.receivers.remove(&lane);
            }
        }
    }
}
