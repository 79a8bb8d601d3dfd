//! openraft's RPCs to other nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::EmptyNode;
use openraft::error::{
    InstallSnapshotError, NetworkError, PayloadTooLarge, RPCError, RaftError, RemoteError,
    Unreachable,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};

use super::consensus::{Types, Vote};
use super::leadership::Leadership;
use super::log_reader::LogReader;
use super::peer_client::PeerClient;
use super::rpc::{Request, Response, decode, encode};
use crate::failure::Severity;
use crate::process::Node;
use crate::runtime::{Clock, NodeId, Port, RequestError};

type Fault<E = openraft::error::Infallible> = RPCError<u32, EmptyNode, RaftError<u32, E>>;

/// A factory for peer clients.
#[derive(Clone)]
pub(super) struct Peers {
    pub(super) node: Node,
    pub(super) requester: PeerClient,
    pub(super) port: Port,
    pub(super) pause: Duration,
    /// Whether this node's leader RPCs are suppressed.
    pub(super) silent: Arc<AtomicBool>,
    pub(super) leadership: Leadership,
    pub(super) log: LogReader,
}

/// The client for one other node.
pub(super) struct Peer {
    peers: Peers,
    target: NodeId,
    /// Whether a send failure has been reported since the last successful request.
    is_reported: AtomicBool,
}

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, target: u32, _: &EmptyNode) -> Peer {
        Peer {
            peers: self.clone(),
            target: NodeId(target),
            is_reported: AtomicBool::new(false),
        }
    }
}

/// The response does not match the request type.
#[derive(Debug, thiserror::Error)]
#[error("the response from {0} does not match the request type")]
struct Stray(NodeId);

/// The request was suppressed so that another node can be elected.
#[derive(Debug, thiserror::Error)]
#[error("request suppressed: this leader has lost its quorum")]
struct Silent;

impl Peer {
    async fn request<E: std::error::Error>(
        &self,
        request: &Request,
        entries: usize,
        limit: Duration,
    ) -> Result<Response, Fault<E>> {
        let request = encode(request);
        let answer = self
            .peers
            .requester
            .request(self.target, self.peers.port, request, limit);
        let answer = answer.await.map_err(|error| {
            self.settle(error);
            let fault: Fault<E> = if matches!(error, RequestError::NoConnection { .. }) {
                Unreachable::new(&error).into()
            } else if entries > 1 && matches!(error, RequestError::TooLong { .. }) {
                PayloadTooLarge::new_entries_hint(entries as u64 / 2).into()
            } else {
                NetworkError::new(&error).into()
            };
            fault
        })?;
        if self.is_reported.swap(false, Ordering::AcqRel) {
            self.peers.node.heard_of(self.target);
        }
        decode(&answer).ok_or_else(|| self.stray())
    }

    /// Reports a send failure once until the peer responds again. openraft handles all
    /// other errors by retrying.
    fn settle(&self, error: RequestError) {
        let severity = match error {
            RequestError::NoConnection { .. } | RequestError::QueueFull { .. } => Severity::Warning,
            RequestError::TooLong { .. } => Severity::Error,
            RequestError::TimedOut { .. }
            | RequestError::Declined { .. }
            | RequestError::TooManyInFlight { .. }
            | RequestError::Closed { .. } => {
                self.peers.node.failure(error).into_error();
                return;
            }
        };
        let failure = self.peers.node.failure(error);
        if self.is_reported.swap(true, Ordering::AcqRel) {
            failure.into_error();
        } else {
            failure.report(severity);
        }
    }

    /// Like [`request`](Self::request), for requests that only a leader sends.
    async fn request_as_leader<E: std::error::Error>(
        &self,
        request: &Request,
        entries: usize,
        limit: Duration,
    ) -> Result<Response, Fault<E>> {
        if self.peers.silent.load(Ordering::Acquire) {
            return Err(Unreachable::new(&Silent).into());
        }
        self.request(request, entries, limit).await
    }

    /// Returns this node's latest vote if it is higher than `than`.
    ///
    /// openraft does not stop the replication tasks of an earlier term. They would still send
    /// the log, which another leader may have changed, with the vote of that term.
    fn higher_vote(&self, than: &Vote) -> Option<Vote> {
        self.peers.log.vote().filter(|vote| vote > than)
    }

    fn stray<E: std::error::Error>(&self) -> Fault<E> {
        NetworkError::new(&Stray(self.target)).into()
    }
}

impl RaftNetwork<Types> for Peer {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u32>, Fault> {
        if let Some(vote) = self.higher_vote(&rpc.vote) {
            return Ok(AppendEntriesResponse::HigherVote(vote));
        }
        let entries = rpc.entries.len();
        let request = Request::Append(rpc);
        let Response::Append(answer) = self
            .request_as_leader(&request, entries, option.hard_ttl())
            .await?
        else {
            return Err(self.stray());
        };
        Ok(answer)
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<Types>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u32>, Fault<InstallSnapshotError>> {
        if let Some(vote) = self.higher_vote(&rpc.vote) {
            return Ok(InstallSnapshotResponse { vote });
        }
        let response = self
            .request_as_leader(&Request::Snapshot(rpc), 0, option.hard_ttl())
            .await?;
        let Response::Snapshot(answer) = response else {
            return Err(self.stray());
        };
        answer.map_err(|mismatch| {
            let error = RaftError::APIError(mismatch.into());
            RemoteError::new(self.target.0, error).into()
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u32>,
        option: RPCOption,
    ) -> Result<VoteResponse<u32>, Fault> {
        let replaced = self
            .peers
            .leadership
            .replaces(self.peers.node.runtime().now());
        let request = Request::Vote(rpc, replaced);
        let Response::Vote(answer) = self.request(&request, 0, option.hard_ttl()).await? else {
            return Err(self.stray());
        };
        Ok(answer)
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(self.peers.pause))
    }
}
