//! Counting votes when some voters may have lost entries.
//!
//! A node whose log ends in a torn write after a lagging mark cannot determine whether it had
//! acknowledged the lost entries. It is *suspect*, and its vote does not show that the candidate
//! has all committed entries. It cannot simply abstain, because a power failure can make all
//! nodes suspect at once.
//!
//! Assuming that at most one node has really lost synced data, an election is safe if the
//! votes still intersect every majority without any one suspect. With three voters, that
//! requires two nodes that are not suspect, or all three.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::{Poll, Waker};

use crate::store::raft::adapter::Vote;
use crate::store::raft::quorum::is_majority;
use crate::sync::Mutex;

/// The nodes that have granted a vote, and whether each is suspect.
pub(crate) type Grants = BTreeMap<u32, bool>;

/// Returns `true` if the grants elect a candidate that has all committed entries.
pub(crate) fn is_safe(voters: &[BTreeSet<u32>], grants: &Grants) -> bool {
    let granted: BTreeSet<u32> = grants.keys().copied().collect();
    let has_spare = |set: &BTreeSet<u32>| {
        let has_suspect = set.iter().any(|voter| grants.get(voter) == Some(&true));
        let rest = set.intersection(&granted).count().saturating_sub(1);
        // The only voter has no other copy to wait for.
        !has_suspect || set.len() == 1 || rest * 2 >= set.len()
    };
    is_majority(voters, &granted) && voters.iter().all(has_spare)
}

#[derive(Default)]
struct Tally {
    vote: Option<Vote>,
    grants: Grants,
    waiting: BTreeMap<u32, Waker>,
}

/// The votes for this node's latest candidacy. openraft counts any majority, so it receives
/// the votes that involve a suspect only once the election is safe.
#[derive(Clone, Default)]
pub(crate) struct Ballot(Arc<Mutex<Tally>>);

impl Ballot {
    /// Adds grants for the candidacy `vote`.
    pub(crate) fn add(&self, vote: Vote, grants: impl IntoIterator<Item = (u32, bool)>) {
        let waiting = {
            let mut tally = self.0.lock();
            if tally.vote < Some(vote) {
                tally.vote = Some(vote);
                tally.grants = Grants::new();
            }
            // A late grant for an earlier candidacy must not count as a spare vote in this one.
            if tally.vote == Some(vote) {
                tally.grants.extend(grants);
            }
            std::mem::take(&mut tally.waiting)
        };
        waiting.into_values().for_each(Waker::wake);
    }

    /// Waits, on behalf of `voter`, until the election is safe. The caller sets the timeout.
    pub(crate) async fn safe(&self, vote: Vote, voter: u32, voters: &[BTreeSet<u32>]) {
        std::future::poll_fn(|task| {
            let mut tally = self.0.lock();
            if tally.vote == Some(vote) && is_safe(voters, &tally.grants) {
                return Poll::Ready(());
            }
            if tally.vote == Some(vote) {
                tally.waiting.insert(voter, task.waker().clone());
            }
            Poll::Pending
        })
        .await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn election_with_a_suspect_needs_a_spare_vote() {
        for (voters, trusted, suspects, expected) in [
            (1, 0, 1, true),
            (2, 1, 1, true),
            (3, 2, 0, true),
            (3, 1, 1, false),
            (3, 0, 2, false),
            (3, 0, 3, true),
            (5, 2, 1, false),
            (5, 3, 1, true),
            (5, 0, 4, true),
        ] {
            let grants = (0..trusted + suspects).map(|node| (node, node >= trusted));
            let safe = is_safe(&[(0..voters).collect()], &grants.collect());
            assert_eq!(safe, expected, "{trusted} + {suspects} of {voters}");
        }
    }
}
