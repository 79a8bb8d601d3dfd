//! The table of peer addresses and send queues.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::address::{Address, AddressError};
use super::control::{ADDRESSES_MAX, KnownAddress};
use super::outbox::Outbox;
use crate::runtime::tokio::log;
use crate::runtime::{Incarnation, NodeId, StoreMembers};
use crate::sync::Mutex;

/// The entry of one peer.
#[derive(Default)]
struct Peer {
    /// The locally configured address.
    configured: Option<Address>,
    /// The address that the peer advertised, and the incarnation that advertised it.
    learned: Option<(Incarnation, Address)>,
    /// The last known incarnation at the time the peer was removed.
    removed: Option<Incarnation>,
    /// The reason why a connection to the peer was last rejected, until one is accepted.
    #[cfg_attr(
        not(feature = "raft"),
        allow(dead_code, reason = "only the start of a Raft store reads it")
    )]
    rejection: Option<String>,
    outbox: Arc<Outbox>,
}

impl Peer {
    /// Returns the addresses to try, in order of preference.
    fn addresses(&self) -> impl Iterator<Item = &Address> {
        let learned = self.learned.as_ref().map(|(_, address)| address);
        let other = learned.filter(|learned| self.configured.as_ref() != Some(*learned));
        self.configured.iter().chain(other)
    }
}

#[derive(Default)]
struct State {
    peers: BTreeMap<NodeId, Peer>,
    /// Incremented for each learned address.
    revision: u64,
    /// Whether it has been logged that the table is full.
    is_full_logged: bool,
    /// The members of the node's Raft store, if it has one.
    members: Option<Arc<StoreMembers>>,
}

/// The address and connection state of a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerState {
    /// The peer's address, as `host:port`.
    pub address: String,
    /// Whether this node has a connection to the peer. Connections are made on demand.
    pub connected: bool,
}

/// The addresses of the other nodes, which can be changed while the node runs. Cheap to
/// clone.
///
/// Nodes gossip the addresses that they [advertise](super::TcpNetwork::advertise), so a new
/// node needs only one peer's address. An address set here is tried first, then the one
/// advertised by the peer's latest incarnation.
#[derive(Clone)]
pub struct Peers {
    own: NodeId,
    state: Arc<Mutex<State>>,
}

impl Peers {
    pub(super) fn new(own: NodeId, configured: BTreeMap<NodeId, Address>) -> Self {
        let peer = |address| Peer {
            configured: Some(address),
            ..Peer::default()
        };
        let peers = configured.into_iter();
        let state = State {
            peers: peers.map(|(node, address)| (node, peer(address))).collect(),
            ..State::default()
        };
        Self {
            own,
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// Sets the address of `node` as `host:port`. A connection to its previous address is
    /// closed, and the next message goes to the new one.
    ///
    /// # Errors
    ///
    /// Returns [`AddressError`] and changes nothing if `address` is not a valid
    /// `host:port`.
    pub fn set(&self, node: NodeId, address: &str) -> Result<(), AddressError> {
        let address = Address::parse(address)?;
        let mut state = self.state.lock();
        let peer = state.peers.entry(node).or_default();
        if peer.configured.as_ref() != Some(&address) {
            peer.configured = Some(address);
            peer.removed = None;
            peer.outbox.renew();
        }
        Ok(())
    }

    /// Removes the address of `node`, and returns `false` if it had none. The node is
    /// unreachable until its address is set again or it restarts. Its open connections
    /// continue, but without TLS it cannot open another.
    pub fn remove(&self, node: NodeId) -> bool {
        let mut state = self.state.lock();
        let Some(peer) = state.peers.get_mut(&node) else {
            return false;
        };
        let known = peer.addresses().next().is_some();
        peer.configured = None;
        if let Some((incarnation, _)) = peer.learned.take() {
            peer.removed = Some(incarnation);
        }
        // A closed outbox stays closed, so a later address needs a new one.
        std::mem::take(&mut peer.outbox).close();
        known
    }

    /// Returns the state of each peer that has an address.
    #[must_use]
    pub fn list(&self) -> BTreeMap<NodeId, PeerState> {
        let state = self.state.lock();
        let peers = state.peers.iter();
        let listed = peers.filter_map(|(node, peer)| {
            let state = PeerState {
                address: peer.addresses().next()?.to_string(),
                connected: peer.outbox.is_connected(),
            };
            Some((*node, state))
        });
        listed.collect()
    }

    /// Admits the members of a store without a certificate, even if they have no address here.
    #[cfg(any(test, feature = "raft"))]
    pub(crate) fn admit_members(&self, members: Arc<StoreMembers>) {
        self.state.lock().members = Some(members);
    }

    /// Returns `true` if `node` may connect without a certificate: it has an address here, or is a
    /// member of the store. Only admitted peers can pass an address on, so a node that joins needs
    /// to be listed by one member, and need not list the leader.
    pub(super) fn is_listed(&self, node: NodeId) -> bool {
        let state = self.state.lock();
        let (peer, members) = (state.peers.get(&node), state.members.as_ref());
        peer.is_some_and(|peer| peer.addresses().next().is_some())
            || members.is_some_and(|members| members.contains(node))
    }

    pub(super) fn set_rejection(&self, node: NodeId, reason: Option<String>) {
        if let Some(peer) = self.state.lock().peers.get_mut(&node) {
            peer.rejection = reason;
        }
    }

    /// Returns the last rejection of each peer that has not accepted a connection since.
    #[cfg(feature = "raft")]
    pub(crate) fn rejections(&self) -> Vec<(NodeId, String)> {
        let state = self.state.lock();
        let peers = state.peers.iter();
        Vec::from_iter(peers.filter_map(|(node, peer)| Some((*node, peer.rejection.clone()?))))
    }

    /// Returns the send queue of `node`, if it has an address.
    pub(super) fn outbox(&self, node: NodeId) -> Option<Arc<Outbox>> {
        let state = self.state.lock();
        let peer = state.peers.get(&node)?;
        peer.addresses().next()?;
        Some(peer.outbox.clone())
    }

    pub(super) fn addresses(&self, node: NodeId) -> Vec<Address> {
        let state = self.state.lock();
        let peer = state.peers.get(&node);
        peer.map(|peer| peer.addresses().cloned().collect())
            .unwrap_or_default()
    }

    /// Records an advertised or gossiped address. The latest incarnation wins.
    pub(super) fn learn(&self, known: &KnownAddress) {
        let KnownAddress {
            node, incarnation, ..
        } = *known;
        let address = Address::parse(&known.address).ok();
        let Some(address) = address.filter(|address| node != self.own && address.is_specified())
        else {
            return;
        };
        let mut state = self.state.lock();
        if state.peers.len() >= ADDRESSES_MAX && !state.peers.contains_key(&node) {
            if !state.is_full_logged {
                state.is_full_logged = true;
                log!(warn "link.too_many_peers" limit = ADDRESSES_MAX);
            }
            return;
        }
        let peer = state.peers.entry(node).or_default();
        let learned = peer.learned.as_ref().map(|(incarnation, _)| *incarnation);
        // Gossip about a removed incarnation must not bring its address back.
        if learned.max(peer.removed) < Some(incarnation) {
            peer.learned = Some((incarnation, address));
            peer.removed = None;
            state.revision += 1;
        }
    }

    /// Returns the current revision and all learned addresses, if they changed since
    /// revision `since`.
    pub(super) fn changes_since(&self, since: u64) -> Option<(u64, Vec<KnownAddress>)> {
        let state = self.state.lock();
        if state.revision == since {
            return None;
        }
        let known = state.peers.iter().filter_map(|(node, peer)| {
            let (incarnation, address) = peer.learned.as_ref()?;
            Some(KnownAddress {
                node: *node,
                incarnation: *incarnation,
                address: address.to_string(),
            })
        });
        Some((state.revision, known.take(ADDRESSES_MAX).collect()))
    }

    /// Re-establishes all outbound connections.
    pub(super) fn renew(&self) {
        let state = self.state.lock();
        for peer in state.peers.values() {
            peer.outbox.renew();
        }
    }
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Peers").field(&self.list()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO: NodeId = NodeId(2);

    fn known(node: u32, start: u32, address: &str) -> KnownAddress {
        KnownAddress {
            node: NodeId(node),
            incarnation: Incarnation(start),
            address: address.to_owned(),
        }
    }

    fn addresses(peers: &Peers) -> Vec<String> {
        let addresses = peers.addresses(TWO);
        addresses.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn configured_address_precedes_that_of_the_latest_incarnation() {
        let peers = Peers::new(NodeId(1), BTreeMap::new());
        assert!(peers.outbox(TWO).is_none());
        peers.learn(&known(2, 5, "b:1"));
        peers.learn(&known(2, 4, "old:1"));
        assert_eq!(addresses(&peers), ["b:1"]);
        peers.set(TWO, "a:1").unwrap();
        peers.learn(&known(2, 6, "c:1"));
        assert_eq!(addresses(&peers), ["a:1", "c:1"]);
        assert_eq!(peers.list()[&TWO].address, "a:1");
        for (node, ignored) in [(1, "own:1"), (3, "nowhere"), (3, "0.0.0.0:1")] {
            peers.learn(&known(node, 9, ignored));
        }
        assert_eq!(peers.list().len(), 1);
    }

    #[test]
    fn removed_peer_returns_only_with_a_new_incarnation() {
        let peers = Peers::new(NodeId(1), BTreeMap::new());
        peers.learn(&known(2, 5, "b:1"));
        assert!(peers.remove(TWO) && !peers.remove(TWO));
        // Other nodes may still gossip its old address.
        peers.learn(&known(2, 5, "b:1"));
        assert!(peers.outbox(TWO).is_none());
        peers.learn(&known(2, 6, "b:1"));
        assert!(peers.outbox(TWO).is_some());
    }

    #[test]
    fn learned_addresses_are_gossiped_once_and_bounded() {
        let peers = Peers::new(NodeId(1), BTreeMap::new());
        assert_eq!(peers.changes_since(0), None);
        for node in 2..2 * ADDRESSES_MAX as u32 {
            peers.learn(&known(node, 1, "b:1"));
        }
        let (revision, changes) = peers.changes_since(0).unwrap();
        assert_eq!(changes.len(), ADDRESSES_MAX);
        peers.learn(&known(2, 1, "b:1"));
        assert_eq!(peers.changes_since(revision), None);
        peers.learn(&known(2, 2, "b:1"));
        assert!(peers.changes_since(revision).is_some());
    }
}
