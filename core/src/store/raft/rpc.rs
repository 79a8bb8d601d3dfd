//! Requests between the nodes of a store, and their responses.
//!
//! They are encoded by postcard, in which variants are numbered by position: never reorder
//! or remove any.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::error::SnapshotMismatch;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::consensus::{LogId, Types, Vote};
use crate::store::lease::{LeaseId, LeaseInfo};
use crate::store::machine::{self, Proposal, Refusal};

/// A request to another node.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Append(AppendEntriesRequest<Types>),
    /// Requests a vote. During a leadership transfer, carries the vote of the outgoing
    /// leader.
    Vote(VoteRequest<u32>, Option<Vote>),
    Snapshot(InstallSnapshotRequest<Types>),
    /// From the leader with this vote to an up-to-date voter: start an election now.
    TimeoutNow(Vote),
    /// To the leader: append this proposal to the log.
    Propose(Proposal),
    /// To the leader: return the index that a linearizable read must wait for.
    ReadIndex,
    /// To the leader: renew a lease.
    KeepAlive(LeaseId),
    /// To the leader: return the state of a lease.
    Lease(LeaseId),
    /// Requests a pre-vote for a candidate whose log ends with this entry.
    PreVote(Option<LogId>),
    /// From a node without data: return the configured initial voters.
    InitialVoters,
    /// To a node without data, in the given run: a snapshot chunk.
    Restore(u64, InstallSnapshotRequest<Types>),
    /// To the leader: admit a joining node.
    Join(Applicant),
    /// To the leader: remove this node.
    Remove(u32),
}

/// A joining node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Applicant {
    pub(super) node: u32,
    /// Whether it has data of the cluster.
    pub(super) has_data: bool,
    /// Whether it may become a voter.
    pub(super) may_vote: bool,
}

/// The role of a joining node in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Admitted {
    Learner,
    Voter,
    /// The node was a member and has been removed.
    Removed,
}

impl Request {
    /// Returns the sender's vote if this is a request that only a leader sends.
    pub(super) const fn leader_vote(&self) -> Option<&Vote> {
        match self {
            Self::Append(rpc) => Some(&rpc.vote),
            Self::Snapshot(rpc) => Some(&rpc.vote),
            Self::Vote(..)
            | Self::TimeoutNow(_)
            | Self::Propose(_)
            | Self::ReadIndex
            | Self::KeepAlive(_)
            | Self::Lease(_)
            | Self::PreVote(_)
            | Self::InitialVoters
            | Self::Restore(..)
            | Self::Join(_)
            | Self::Remove(_) => None,
        }
    }
}

/// The response to a request. A request that cannot be served is declined instead.
#[derive(Serialize, Deserialize)]
pub(super) enum Response {
    Append(AppendEntriesResponse<u32>),
    Vote(VoteResponse<u32>),
    Snapshot(Result<InstallSnapshotResponse<u32>, SnapshotMismatch>),
    TimeoutNow,
    Proposed(Result<Result<machine::Response, Refusal>, RpcError>),
    ReadIndex(Result<u64, RpcError>),
    KeptAlive(Result<Option<Duration>, RpcError>),
    Lease(Result<Option<LeaseInfo>, RpcError>),
    PreVote(bool),
    InitialVoters(BTreeSet<u32>),
    Joined(Result<Admitted, RpcError>),
    /// The inner error is the reason why the node cannot be removed.
    Removed(Result<Result<(), String>, RpcError>),
}

/// The failure of a request to the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum RpcError {
    /// The node does not consider itself the leader and did nothing. Carries the leader
    /// known to it.
    NotLeader(Option<u32>),
    /// The request may have been applied, or may still be.
    Unknown,
    /// The node is overloaded and did nothing.
    Busy,
    /// The request was applied, but the response exceeds the message size limit. The
    /// requester can look it up locally after applying the same entry.
    Applied,
}

/// Encodes a message.
pub(super) fn encode(message: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(message).expect("encoding a message cannot fail")
}

/// Decodes a message. Returns `None` if it is malformed.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes).ok()
}

#[cfg(test)]
mod tests {
    use openraft::{CommittedLeaderId, EntryPayload};

    use super::super::consensus::{Batch, Entry};
    use super::*;
    use crate::store::machine::Command;
    use crate::store::{Operation, Transaction};
    use crate::testing::read_damaged;

    #[test]
    fn damaged_messages_are_refused_or_read_without_a_panic() {
        let log_id = LogId::new(CommittedLeaderId::new(3, 1), 7);
        let put = Command::Transact(Transaction::of([Operation::put("key", "value")]));
        let append = AppendEntriesRequest::<Types> {
            vote: Vote::new_committed(3, 1),
            prev_log_id: Some(log_id),
            entries: vec![Entry {
                log_id,
                payload: EntryPayload::Normal(Batch(vec![put.clone().into()])),
            }],
            leader_commit: Some(log_id),
        };
        let requests = [
            Request::Append(append),
            Request::Vote(VoteRequest::new(Vote::new(4, 2), Some(log_id)), None),
            Request::Propose(put.into()),
            Request::KeepAlive(LeaseId(7)),
            Request::PreVote(Some(log_id)),
        ];
        let responses = [
            Response::Append(AppendEntriesResponse::Conflict),
            Response::Proposed(Err(RpcError::NotLeader(Some(2)))),
            Response::InitialVoters([1, 2, 3].into()),
        ];
        let valid: Vec<_> = requests.iter().map(encode).collect();
        read_damaged(&valid, |bytes| drop(decode::<Request>(bytes)));
        let valid: Vec<_> = responses.iter().map(encode).collect();
        read_damaged(&valid, |bytes| drop(decode::<Response>(bytes)));
    }
}
