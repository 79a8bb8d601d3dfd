//! Sources of membership updates for a replica.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use crate::membership::{Member, MemberChange, MembershipSubscription};
use crate::sync::Mutex;

/// A membership update for a replica. Updates about the local node are ignored.
///
/// Safety does not depend on its accuracy. The rows of a member wrongly declared down are
/// fetched from it again, and names registered in the meantime go through conflict
/// resolution.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberUpdate {
    /// The complete current member list.
    All(Vec<Member>),
    /// A member joined.
    Up(Member),
    /// A member was declared dead or replaced by a newer incarnation of its node.
    Down(Member),
    /// A member left gracefully.
    Left(Member),
}

/// A source of membership updates. A new feed is created at each start of the driver, and
/// must begin with [`MemberUpdate::All`].
pub trait MemberFeed: Send + 'static {
    /// Polls for the next update, registering the waker if there is none.
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<MemberUpdate>;
}

impl MemberFeed for MembershipSubscription {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<MemberUpdate> {
        loop {
            let Poll::Ready(change) = Self::poll_next(self, context) else {
                return Poll::Pending;
            };
            return Poll::Ready(match change {
                MemberChange::Snapshot { peers, .. } => {
                    MemberUpdate::All(peers.into_iter().map(|peer| peer.member).collect())
                }
                MemberChange::Up(member) => MemberUpdate::Up(member),
                MemberChange::Down(member) => MemberUpdate::Down(member),
                MemberChange::Left(member) => MemberUpdate::Left(member),
                // A suspect is still a member, and its registrations remain valid.
                MemberChange::Suspected(_) | MemberChange::Refuted(_) => continue,
            });
        }
    }
}

#[derive(Debug, Default)]
struct FeedState {
    members: Vec<Member>,
    updates: VecDeque<MemberUpdate>,
    /// The ID of the latest reader. Earlier readers receive no further updates.
    reader: u64,
    waker: Option<Waker>,
}

/// A manually driven feed, for applications with their own source of membership.
#[derive(Clone, Default)]
pub struct ManualFeed(Arc<Mutex<FeedState>>);

impl ManualFeed {
    /// Maximum number of queued updates. On overflow they are replaced by the current
    /// member list.
    const UPDATES_MAX: usize = 1_024;

    /// Sends an update to the latest reader and records it for future readers.
    pub fn tell(&self, update: MemberUpdate) {
        let waker = {
            let mut state = self.0.lock();
            match &update {
                MemberUpdate::All(members) => state.members.clone_from(members),
                MemberUpdate::Up(member) => {
                    state.members.retain(|known| known.node != member.node);
                    state.members.push(*member);
                }
                MemberUpdate::Down(member) | MemberUpdate::Left(member) => {
                    state.members.retain(|known| known != member);
                }
            }
            state.updates.push_back(update);
            if state.updates.len() > Self::UPDATES_MAX {
                let all = MemberUpdate::All(state.members.clone());
                state.updates = VecDeque::from([all]);
            }
            state.waker.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Returns a reader that starts with the current member list. The previous reader
    /// receives no further updates.
    #[must_use]
    pub fn reader(&self) -> ManualReader {
        let mut state = self.0.lock();
        state.reader += 1;
        state.updates = VecDeque::from([MemberUpdate::All(state.members.clone())]);
        let number = state.reader;
        drop(state);
        let feed = self.clone();
        ManualReader { feed, number }
    }
}

impl fmt::Debug for ManualFeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ManualFeed")
            .field("members", &self.0.lock().members)
            .finish_non_exhaustive()
    }
}

/// The reading end of a [`ManualFeed`].
#[derive(Debug)]
pub struct ManualReader {
    feed: ManualFeed,
    number: u64,
}

impl MemberFeed for ManualReader {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<MemberUpdate> {
        let mut state = self.feed.0.lock();
        if state.reader != self.number {
            return Poll::Pending;
        }
        match state.updates.pop_front() {
            Some(update) => Poll::Ready(update),
            None => {
                state.waker = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }
}
