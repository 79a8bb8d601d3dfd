//! Tracks peer outages, so that each is logged once when it begins and once when it ends.
//!
//! Every component that sends to an unreachable peer detects the outage repeatedly.
//! Membership detects it slightly later and decides whether the peer is dead. The logic is
//! pure, except that its state is behind a lock.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::event::MembershipEvent;
use crate::runtime::{Incarnation, NodeId, Timestamp};
use crate::sync::Mutex;

/// The time without incidents after which the next one counts as a new outage, because the
/// peer may have recovered unnoticed.
const OUTAGE_EXPIRY: Duration = Duration::from_secs(60);

/// The interval between log reminders about an ongoing outage.
const REMINDER_INTERVAL: Duration = Duration::from_secs(600);

/// The time that membership has to declare a peer dead or alive. After that, the peer is
/// logged as unreachable even though it is a member.
const MEMBERSHIP_GRACE: Duration = Duration::from_secs(15);

/// Membership's view of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    /// Membership has not reported on the peer.
    Unknown,
    Up(Incarnation),
    Suspect(Incarnation),
    Down(Incarnation),
    Left(Incarnation),
}

impl Presence {
    pub(crate) const fn is_up(self) -> bool {
        matches!(self, Self::Up(_) | Self::Suspect(_))
    }
}

/// A period during which a peer is unreachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Outage {
    began: Timestamp,
    /// The time at which the outage was last logged, if it was.
    logged: Option<Timestamp>,
    last: Timestamp,
    /// The number of incidents suppressed since the last logged one.
    suppressed: u64,
}

impl Outage {
    const fn new(now: Timestamp, logged: Option<Timestamp>) -> Self {
        Self {
            began: now,
            logged,
            last: now,
            suppressed: 0,
        }
    }
}

/// An outage that has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EndedOutage {
    pub(super) duration: Duration,
    /// The number of incidents suppressed.
    pub(super) suppressed: u64,
}

#[derive(Debug, Clone, Copy)]
struct Peer {
    presence: Presence,
    outage: Option<Outage>,
}

impl Peer {
    /// Returns `true` if the peer may have recovered unnoticed.
    fn is_expired(&self, now: Timestamp) -> bool {
        let is_stale = |outage: Outage| now.since(outage.last) > OUTAGE_EXPIRY;
        !self.is_gone() && self.outage.is_some_and(is_stale)
    }

    /// Returns `true` if membership reported the peer as down or left, and so will report
    /// its return.
    const fn is_gone(&self) -> bool {
        matches!(self.presence, Presence::Down(_) | Presence::Left(_))
    }

    /// Returns `true` if any contact from the peer ends its outage.
    fn ends_on_contact(&self) -> bool {
        self.outage.is_some() && !self.is_gone()
    }
}

/// A snapshot of a peer's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PeerView {
    pub(crate) node: NodeId,
    pub(crate) presence: Presence,
    /// The start of the current outage, if any.
    pub(crate) unreachable_since: Option<Timestamp>,
}

/// The peers of one node.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// Whether any outage would be ended by contact from its peer.
    any: AtomicBool,
    known: Mutex<BTreeMap<NodeId, Peer>>,
}

impl Peers {
    pub(super) fn clear(&self) {
        self.known.lock().clear();
    }

    pub(super) fn has_left(&self, node: NodeId) -> bool {
        let known = self.known.lock();
        let presence = known.get(&node).map(|peer| peer.presence);
        matches!(presence, Some(Presence::Left(_)))
    }

    /// Records an incident about an unreachable peer. If it should be logged, returns the
    /// number of incidents suppressed before it.
    pub(super) fn unreachable(&self, node: NodeId, now: Timestamp) -> Option<u64> {
        self.change(node, |peer| {
            // A node that has left is expected to be unreachable.
            let is_known = peer.presence.is_up() || matches!(peer.presence, Presence::Left(_));
            let logged = (!is_known).then_some(now);
            let is_old = peer.is_expired(now);
            let Some(outage) = peer.outage.as_mut().filter(|_| !is_old) else {
                let before = peer.outage.replace(Outage::new(now, logged));
                let suppressed = before.map_or(0, |before| before.suppressed);
                return logged.map(|_| suppressed);
            };
            outage.last = now;
            let is_due = match outage.logged {
                Some(logged) => now.since(logged) >= REMINDER_INTERVAL,
                None => peer.presence.is_up() && now.since(outage.began) >= MEMBERSHIP_GRACE,
            };
            if is_due {
                outage.logged = Some(now);
                return Some(std::mem::take(&mut outage.suppressed));
            }
            outage.suppressed += 1;
            None
        })
    }

    /// Records contact from a peer. Returns the outage that this ends, and whether its
    /// start was logged. Called for every message, so it is cheap when there is no outage.
    pub(super) fn record_contact(
        &self,
        node: NodeId,
        now: impl FnOnce() -> Timestamp,
    ) -> Option<(EndedOutage, bool)> {
        if !self.any.load(Ordering::Relaxed) {
            return None;
        }
        let ended = self.change(node, |peer| {
            let ends = peer.ends_on_contact();
            if ends { peer.outage.take() } else { None }
        })?;
        Some((end_outage(ended, now()), ended.logged.is_some()))
    }

    /// Applies a membership event, and returns the outage that it ends, if any.
    pub(super) fn membership(
        &self,
        event: &MembershipEvent,
        now: Timestamp,
    ) -> Option<EndedOutage> {
        use MembershipEvent as M;
        let (member, presence) = match event {
            M::MemberUp { member } | M::MemberRefuted { member } => {
                (member, Presence::Up(member.incarnation))
            }
            M::MemberSuspected { member } => (member, Presence::Suspect(member.incarnation)),
            M::MemberDown { member } => (member, Presence::Down(member.incarnation)),
            M::MemberLeft { member } => (member, Presence::Left(member.incarnation)),
            M::Departed { .. } => {
                self.known.lock().clear();
                self.any.store(false, Ordering::Relaxed);
                return None;
            }
            M::IdentityRenewed { .. } | M::ForeignCluster { .. } => return None,
        };
        self.change(member.node, |peer| {
            peer.presence = presence;
            match event {
                M::MemberUp { .. } => peer.outage.take().map(|outage| end_outage(outage, now)),
                M::MemberDown { .. } => {
                    let outage = peer.outage.get_or_insert(Outage::new(now, None));
                    // `member.down` logs the outage.
                    outage.logged = Some(now);
                    None
                }
                M::MemberLeft { .. } => {
                    peer.outage = None;
                    None
                }
                M::MemberSuspected { .. }
                | M::MemberRefuted { .. }
                | M::IdentityRenewed { .. }
                | M::Departed { .. }
                | M::ForeignCluster { .. } => None,
            }
        })
    }

    /// Returns all known peers, ordered by node id.
    pub(super) fn view(&self, now: Timestamp) -> Vec<PeerView> {
        let known = self.known.lock();
        let view = known.iter().map(|(node, peer)| {
            let outage = peer.outage.filter(|_| !peer.is_expired(now));
            PeerView {
                node: *node,
                presence: peer.presence,
                unreachable_since: outage.map(|outage| outage.began),
            }
        });
        view.collect()
    }

    fn change<T>(&self, node: NodeId, change: impl FnOnce(&mut Peer) -> T) -> T {
        let mut known = self.known.lock();
        let peer = known.entry(node).or_insert(Peer {
            presence: Presence::Unknown,
            outage: None,
        });
        let result = change(peer);
        let any = known.values().any(Peer::ends_on_contact);
        self.any.store(any, Ordering::Relaxed);
        result
    }
}

fn end_outage(outage: Outage, now: Timestamp) -> EndedOutage {
    EndedOutage {
        duration: now.since(outage.began),
        suppressed: outage.suppressed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;
    use crate::types::Member;

    const PEER: NodeId = NodeId(3);
    const MEMBER: Member = Member {
        node: PEER,
        incarnation: Incarnation(1),
    };
    const UP: MembershipEvent = MembershipEvent::MemberUp { member: MEMBER };

    #[test]
    fn outage_is_logged_once_with_periodic_reminders() {
        let peers = Peers::default();
        assert_eq!(peers.unreachable(PEER, at(1)), Some(0));
        let fail = |second| peers.unreachable(PEER, at(second));
        assert_eq!([2, 30, 61].map(fail), [None; 3]);
        assert_eq!(peers.unreachable(NodeId(4), at(61)), Some(0));
        // There was no incident for more than a minute.
        assert_eq!(peers.unreachable(PEER, at(122)), Some(3));
        let reminded: Vec<_> = (123..1_400).filter_map(fail).collect();
        assert_eq!(reminded, [599, 599]);
        let (ended, logged) = peers.record_contact(PEER, || at(1_400)).unwrap();
        assert!(logged);
        assert_eq!(ended.duration, Duration::from_secs(1_278));
        assert_eq!(peers.record_contact(PEER, || at(1_401)), None);
        assert_eq!(peers.unreachable(PEER, at(1_402)), Some(0));
    }

    #[test]
    fn outage_of_a_member_is_logged_by_membership_events() {
        let peers = Peers::default();
        let down = MembershipEvent::MemberDown { member: MEMBER };
        assert_eq!(peers.membership(&UP, at(0)), None);
        assert_eq!(peers.unreachable(PEER, at(10)), None);
        assert_eq!(peers.membership(&down, at(15)), None);
        assert_eq!(peers.unreachable(PEER, at(16)), None);
        // A message that was still in flight does not end the outage.
        assert_eq!(peers.record_contact(PEER, || at(17)), None);
        let view = peers.view(at(17));
        assert_eq!(view[0].presence, Presence::Down(Incarnation(1)));
        assert_eq!(view[0].unreachable_since, Some(at(10)));
        let ended = EndedOutage {
            duration: Duration::from_secs(20),
            suppressed: 1,
        };
        assert_eq!(peers.membership(&UP, at(30)), Some(ended));
        assert_eq!(peers.view(at(30))[0].unreachable_since, None);
    }

    #[test]
    fn outage_of_a_node_that_left_is_not_logged() {
        let peers = Peers::default();
        peers.membership(&UP, at(0));
        peers.membership(&MembershipEvent::MemberLeft { member: MEMBER }, at(0));
        assert!((1..2_000).all(|second| peers.unreachable(PEER, at(second)).is_none()));
    }

    #[test]
    fn unreachable_member_that_stays_up_is_logged_after_the_grace_period() {
        let peers = Peers::default();
        peers.membership(&UP, at(0));
        let logged = (10..30).filter(|second| peers.unreachable(PEER, at(*second)).is_some());
        assert_eq!(Vec::from_iter(logged), [25]);
        assert!(peers.record_contact(PEER, || at(30)).unwrap().1);
    }
}
