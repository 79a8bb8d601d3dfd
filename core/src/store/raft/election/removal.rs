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

use crate::store::raft::adapter::LogId;
use crate::store::raft::quorum::changing_to;
use crate::store::raft::replica::Replica;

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
        let is_leaving = changing_to(joint.membership()).is_some()
            && latest.voter_ids().all(|voter| voter != id);
        let is_prefix = last.is_some_and(|last| log.contains(last));
        log.last()
            .filter(|_| is_leaving && is_prefix && last >= *joint.log_id())
    });
    own.await.ok().flatten().or(last)
}
