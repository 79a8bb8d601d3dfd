//! The vote of a leader whose own removal was interrupted.
//!
//! A voter change ends with an entry that names only the new voters. A leader that removes itself
//! may be the only node that has this entry when it loses leadership. It cannot be elected again,
//! because it is no longer a voter in its own log. The others are still in the joint phase and may
//! need its vote, which it would refuse because its log is longer.
//!
//! It therefore also votes for a candidate whose log is a prefix of its own that includes the
//! joint entry. Such a candidate needs a majority of the new voters, as did every entry that was
//! committed after the joint one, so the new voters check that it has all of them.

use std::collections::BTreeSet;

use crate::store::raft::adapter::LogId;
use crate::store::raft::replica::Replica;

/// Returns `true` if `latest` completes the change that `previous` began, and drops `node`.
///
/// An entry that reverts the change does not count. The node that it drops is one of the new
/// voters, on whose check of the candidate's log the exception relies.
fn completes_removal(previous: &[BTreeSet<u32>], latest: &[BTreeSet<u32>], node: u32) -> bool {
    matches!((previous, latest), ([_, new], [only]) if new == only && !only.contains(&node))
}

/// Returns the end of a candidate's log as this node must compare it with its own: `last`, unless
/// the exception above applies.
pub(crate) async fn candidate_log(replica: &Replica, last: Option<LogId>) -> Option<LogId> {
    let (id, log) = (replica.id(), replica.log.clone());
    if replica.is_voter(id) {
        return last;
    }
    let own = replica.raft.with_raft_state(move |state| {
        let members = &state.membership_state;
        let (joint, latest) = (members.committed(), members.effective());
        let [previous, latest] = [joint, latest].map(|it| it.membership().get_joint_config());
        let is_leaving = completes_removal(previous, latest, id);
        let is_prefix = last.is_some_and(|last| log.contains(last));
        log.last()
            .filter(|_| is_leaving && is_prefix && last >= *joint.log_id())
    });
    own.await.ok().flatten().or(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_old_voter_that_completes_the_change_is_exempt() {
        let joint = [BTreeSet::from([1, 2, 3]), BTreeSet::from([2, 3, 4])];
        let (old, new) = joint.split_at(1);
        let exempt = |previous, latest| {
            Vec::from_iter((1..=4).filter(|node| completes_removal(previous, latest, *node)))
        };
        assert_eq!(exempt(&joint, new), [1]);
        assert_eq!(exempt(&joint, old), [0; 0]);
        assert_eq!(exempt(&joint, &joint), [0; 0]);
        assert_eq!(exempt(new, new), [0; 0]);
    }
}
