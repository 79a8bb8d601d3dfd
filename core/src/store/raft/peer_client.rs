//! Requests to other nodes of a store. Every message begins with the affiliation of its
//! sender.
//!
//! | bytes | meaning |
//! |---|---|
//! | 1 | marker that no message from a release without cluster IDs starts with |
//! | | the sender's [`Affiliation`], encoded by postcard |
//! | | the message; empty if a request was rejected |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

use super::cluster::{Affiliation, ClusterId, Identity, Relation};
use super::pre_vote::is_majority;
use crate::failure::Severity;
use crate::process::Node;
use crate::runtime::{AnyRuntime, NodeId, Port, RequestError, Requester};

const MARKER: u8 = 0x7f;

/// The reason why no data is exchanged with a peer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum PeerMismatch {
    #[error(
        "{node} has data of cluster {theirs}, but this node belongs to {ours}, so they do not \
         exchange data. Start each node on the directory of its own cluster; to move a node to \
         another cluster, start it on an empty directory"
    )]
    OtherCluster {
        node: NodeId,
        theirs: ClusterId,
        ours: ClusterId,
    },
    #[error(
        "{node} runs an older release whose clusters have no identity, so it does not exchange \
         data with this node: upgrade it to the same release"
    )]
    OtherRelease { node: NodeId },
}

#[derive(Default)]
struct Known {
    /// The latest known affiliations of other nodes.
    peers: BTreeMap<NodeId, Affiliation>,
    /// The last mismatch reported for each peer.
    reported: BTreeMap<NodeId, PeerMismatch>,
    /// The task that waits for nodes without data.
    waiting: Option<Waker>,
}

/// A client for requests to other nodes. Shared by the processes of one run.
#[derive(Clone)]
pub(super) struct PeerClient {
    node: Node,
    requester: Requester<AnyRuntime>,
    identity: Identity,
    known: Arc<Mutex<Known>>,
}

impl PeerClient {
    pub(super) fn new(node: Node, requester: Requester<AnyRuntime>, identity: Identity) -> Self {
        let known = Arc::default();
        Self {
            node,
            requester,
            identity,
            known,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        // Nothing that can panic runs under this lock.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Prepends the header to a message.
    pub(super) fn wrap(&self, message: &[u8]) -> Vec<u8> {
        let bytes = postcard::to_extend(&self.identity.get(), vec![MARKER]);
        let mut bytes = bytes.expect("encoding an affiliation cannot fail");
        bytes.extend(message);
        bytes
    }

    /// Splits a message into the sender's affiliation and the body. Returns `None` if there
    /// is no header, which means that the sender runs an older release.
    pub(super) fn open<'a>(
        &self,
        from: NodeId,
        bytes: &'a [u8],
    ) -> Option<(Affiliation, &'a [u8])> {
        let header = bytes.strip_prefix(&[MARKER]);
        let header = header.and_then(|rest| postcard::take_from_bytes::<Affiliation>(rest).ok());
        let Some((theirs, message)) = header else {
            self.report_once(from, PeerMismatch::OtherRelease { node: from });
            return None;
        };
        self.remember(from, theirs);
        Some((theirs, message))
    }

    /// Records the affiliation of a peer.
    fn remember(&self, peer: NodeId, theirs: Affiliation) {
        let waiting = {
            let mut known = self.lock();
            known.peers.insert(peer, theirs);
            known.waiting.take_if(|_| theirs.cluster().is_none())
        };
        if let Some(waiting) = waiting {
            waiting.wake();
        }
        let ours = self.identity.get();
        if ours.relation(theirs) == Relation::Foreign
            && let (Some(ours), Some(theirs)) = (ours.cluster(), theirs.cluster())
        {
            let node = peer;
            self.report_once(peer, PeerMismatch::OtherCluster { node, theirs, ours });
        }
    }

    /// Returns a mismatch if so many of `voters` belong to another cluster that the rest
    /// are not a majority.
    pub(super) fn outnumbered(&self, voters: &[BTreeSet<u32>]) -> Option<PeerMismatch> {
        let ours = self.identity.get();
        let mut rest: BTreeSet<u32> = voters.iter().flatten().copied().collect();
        let mut mismatch = None;
        for (node, theirs) in &self.lock().peers {
            if ours.relation(*theirs) == Relation::Foreign
                && let (Some(ours), Some(theirs)) = (ours.cluster(), theirs.cluster())
            {
                rest.remove(&node.0);
                let node = *node;
                mismatch = Some(PeerMismatch::OtherCluster { node, theirs, ours });
            }
        }
        mismatch.filter(|_| !is_majority(voters, &rest))
    }

    /// Reports a mismatch, unless it repeats the last one for that peer.
    fn report_once(&self, peer: NodeId, mismatch: PeerMismatch) {
        let known = self.lock().reported.insert(peer, mismatch.clone());
        if known.as_ref() != Some(&mismatch) {
            self.node.failure(mismatch).report(Severity::Error);
        }
    }

    /// Returns the latest known affiliation of a peer.
    pub(super) fn affiliation(&self, peer: NodeId) -> Option<Affiliation> {
        self.lock().peers.get(&peer).copied()
    }

    /// Polls for the next node after `after` that has no data. Returns the node and its run
    /// ID.
    pub(super) fn poll_without_data(&self, after: NodeId, waker: &Waker) -> Poll<(NodeId, u64)> {
        let mut known = self.lock();
        let (until, since) = known
            .peers
            .iter()
            .partition::<Vec<_>, _>(|(id, _)| **id <= after);
        let mut peers = since.into_iter().chain(until);
        let found = peers.find_map(|(peer, theirs)| match theirs {
            Affiliation::New { run, .. } => Some((*peer, *run)),
            Affiliation::Bootstrapping(_) | Affiliation::Upgrading(_) | Affiliation::Member(_) => {
                None
            }
        });
        let Some((peer, run)) = found else {
            known.waiting = Some(waker.clone());
            return Poll::Pending;
        };
        // The peer's next message adds it again.
        known.peers.remove(&peer);
        Poll::Ready((peer, run))
    }

    /// Sends a request. Returns the peer's affiliation and response.
    pub(super) async fn ask(
        &self,
        peer: NodeId,
        port: Port,
        message: Vec<u8>,
        limit: Duration,
    ) -> Result<(Affiliation, Vec<u8>), RequestError> {
        let bytes = self.wrap(&message);
        drop(message);
        let answer = self.requester.request(peer, port, bytes, limit).await?;
        match self.open(peer, &answer) {
            // Peers do not serve nodes of other clusters.
            Some((_, [])) | None => Err(RequestError::Declined { peer }),
            Some((theirs, message)) => Ok((theirs, message.to_vec())),
        }
    }

    /// Like [`ask`](Self::ask), but returns only the response.
    pub(super) async fn request(
        &self,
        peer: NodeId,
        port: Port,
        message: Vec<u8>,
        limit: Duration,
    ) -> Result<Vec<u8>, RequestError> {
        let answer = self.ask(peer, port, message, limit).await?;
        Ok(answer.1)
    }
}
