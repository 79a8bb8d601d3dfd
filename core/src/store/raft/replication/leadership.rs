//! Leadership state kept outside openraft: transfers in progress, and leaders that openraft
//! has not yet observed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::runtime::Timestamp;
use crate::store::raft::adapter::Vote;
use crate::sync::Mutex;

/// The leader that is transferring leadership to this node.
#[derive(Clone, Copy)]
struct Predecessor {
    vote: Vote,
    /// The deadline for citing that vote.
    until: Timestamp,
}

/// The leader according to another node.
#[derive(Clone, Copy)]
struct Hint {
    leader: u32,
    /// The leader known to openraft when the hint was received.
    known: Option<u32>,
}

#[derive(Default)]
struct State {
    /// The target of this leader's leadership transfer.
    transferee: Option<u32>,
    replaces: Option<Predecessor>,
    /// The highest vote received from a leader.
    observed: Option<Vote>,
    /// The time of the last message from that leader.
    last_contact: Option<Timestamp>,
    hint: Option<Hint>,
}

/// A node's view of leadership. Shared by the processes of one run.
#[derive(Clone, Default)]
pub(crate) struct Leadership(Arc<Inner>);

#[derive(Default)]
struct Inner {
    state: Mutex<State>,
    /// The offset of openraft's clock from the node's, in nanoseconds.
    clock_offset: AtomicU64,
}

impl Leadership {
    /// Returns how far openraft's clock is ahead of the node's.
    pub(crate) fn clock_offset(&self) -> Duration {
        Duration::from_nanos(self.0.clock_offset.load(Ordering::Acquire))
    }

    /// Advances openraft's clock. This expires the current leader's lease, so that the node
    /// can vote for another candidate.
    pub(crate) fn advance_clock(&self, time: Duration) {
        let nanos = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        self.0.clock_offset.fetch_add(nanos, Ordering::AcqRel);
    }

    /// Returns the target of the transfer in progress, if any.
    pub(crate) fn transferee(&self) -> Option<u32> {
        self.0.state.lock().transferee
    }

    /// Begins a transfer, which lasts until the guard is dropped. If one is already in
    /// progress, returns its target as the error.
    pub(crate) fn begin_transfer(&self, to: u32) -> Result<TransferGuard, u32> {
        let mut state = self.0.state.lock();
        if let Some(other) = state.transferee {
            return Err(other);
        }
        state.transferee = Some(to);
        Ok(TransferGuard(self.clone()))
    }

    /// Records that the leader with this vote is transferring leadership to this node.
    pub(crate) fn replace(&self, leader: Vote, until: Timestamp) {
        self.0.state.lock().replaces = Some(Predecessor {
            vote: leader,
            until,
        });
    }

    /// Returns the vote of the leader that this node is currently replacing.
    pub(crate) fn replaces(&self, now: Timestamp) -> Option<Vote> {
        let predecessor = self.0.state.lock().replaces?;
        (now < predecessor.until).then_some(predecessor.vote)
    }

    /// Records a message from the leader with this vote.
    pub(crate) fn observe(&self, vote: Vote, now: Timestamp) {
        let mut state = self.0.state.lock();
        // A deposed leader's messages must not hide the silence of its successor.
        if state.observed.is_none_or(|observed| vote >= observed) {
            state.observed = Some(vote);
            state.last_contact = Some(now);
        }
    }

    /// Returns the time of the last message from the latest leader.
    pub(crate) fn last_contact(&self) -> Option<Timestamp> {
        self.0.state.lock().last_contact
    }

    /// Returns the highest vote received from a leader. openraft reports a vote only after
    /// persisting it, which a stalled disk delays.
    pub(crate) fn observed(&self) -> Option<Vote> {
        self.0.state.lock().observed
    }

    /// Stores a leader hint from another node. It is valid while openraft's known leader is
    /// unchanged.
    pub(crate) fn set_hint(&self, known: Option<u32>, leader: Option<u32>) {
        self.0.state.lock().hint = leader.map(|leader| Hint { leader, known });
    }

    /// Returns the leader hint, if openraft's known leader has not changed since it was
    /// stored.
    pub(crate) fn hint(&self, known: Option<u32>) -> Option<u32> {
        let hint = self.0.state.lock().hint?;
        (hint.known == known).then_some(hint.leader)
    }
}

/// A guard that marks a leadership transfer in progress and blocks new proposals.
pub(crate) struct TransferGuard(Leadership);

impl Drop for TransferGuard {
    fn drop(&mut self) {
        self.0.0.state.lock().transferee = None;
    }
}
