//! The member list that this node reports to users.
//!
//! Performs no I/O. It diffs the protocol's full table after each step and returns the
//! changes. `foca` reports neither suspicions nor graceful leaves, so both are derived from
//! the table.

use std::collections::BTreeMap;
use std::fmt;

use foca::State;
use serde::{Deserialize, Serialize};

use super::subscription::MemberChange;
use super::wire::{Identity, Rank};
use crate::runtime::NodeId;
use crate::types::Member;

/// The liveness state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PeerState {
    /// The member is not suspected.
    Alive,
    /// The member failed a probe and has not yet refuted the suspicion. It is still a
    /// member.
    Suspect,
}

/// A member and its state in one node's view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Peer {
    /// The member.
    pub member: Member,
    /// The member's liveness state.
    pub state: PeerState,
}

impl fmt::Display for PeerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Alive => "alive",
            Self::Suspect => "suspect",
        })
    }
}

/// The state of one other node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Entry {
    identity: Identity,
    refutations: u16,
    state: State,
}

impl Entry {
    fn from_member(member: &foca::Member<Identity>) -> Self {
        Self {
            identity: *member.id(),
            refutations: member.incarnation(),
            state: member.state(),
        }
    }

    /// Converts the entry back to a `foca` member.
    const fn member(&self) -> foca::Member<Identity> {
        foca::Member::new(self.identity, self.refutations, self.state)
    }

    fn is_up(&self) -> bool {
        self.state != State::Down
    }

    fn peer(&self) -> Option<Peer> {
        let member = self.identity.member();
        self.visible_state().map(|state| Peer { member, state })
    }

    /// Returns the user-visible state, or `None` if the member is down.
    const fn visible_state(&self) -> Option<PeerState> {
        match self.state {
            State::Alive => Some(PeerState::Alive),
            State::Suspect => Some(PeerState::Suspect),
            State::Down => None,
        }
    }
}

/// All current and former members, excluding the local node.
#[derive(Debug)]
pub(super) struct Roster {
    own: NodeId,
    entries: BTreeMap<NodeId, Entry>,
    /// The highest rank of each node that was ever seen up.
    latest: BTreeMap<NodeId, Rank>,
    /// Incarnations with a lower number than their predecessor, paired with it.
    regressions: Vec<(Member, Member)>,
}

impl Roster {
    pub(super) const fn new(own: NodeId) -> Self {
        Self {
            own,
            entries: BTreeMap::new(),
            latest: BTreeMap::new(),
            regressions: Vec::new(),
        }
    }

    /// Updates the roster from the protocol's table and returns the changes.
    pub(super) fn update(&mut self, table: &[&foca::Member<Identity>]) -> Vec<MemberChange> {
        let others = table.iter().filter(|member| member.id().node != self.own);
        let rows = others.map(|member| (member.id().node, Entry::from_member(member)));
        let is_known = |(node, entry): (NodeId, Entry)| self.entries.get(&node) == Some(&entry);
        // Most steps change nothing.
        if rows.clone().count() == self.entries.len() && rows.clone().all(is_known) {
            return Vec::new();
        }
        let table: BTreeMap<NodeId, Entry> = rows.collect();
        let mut changes = Vec::new();
        for (node, before) in &self.entries {
            // The protocol forgets only dead members.
            if !table.contains_key(node) {
                diff(Some(before), None, &mut changes);
            }
        }
        for (node, after) in &table {
            diff(self.entries.get(node), Some(after), &mut changes);
        }
        for (node, entry) in table.iter().filter(|(_, entry)| entry.is_up()) {
            let rank = entry.identity.rank();
            let latest = self.latest.entry(*node).or_insert(rank);
            if rank <= *latest {
                continue;
            }
            if rank.incarnation < latest.incarnation {
                let before = latest.identity(*node).member();
                self.regressions.push((entry.identity.member(), before));
            }
            *latest = rank;
        }
        self.entries = table;
        changes
    }

    /// Removes all members, but remembers which incarnations are superseded.
    pub(super) fn clear(&mut self) {
        self.entries.clear();
    }

    /// Takes the incarnations that came up with a lower number than their predecessor,
    /// paired with it.
    pub(super) fn take_regressions(&mut self) -> Vec<(Member, Member)> {
        std::mem::take(&mut self.regressions)
    }

    /// Returns the current state of a later incarnation of the node, if one was seen up.
    /// All updates about `identity` are then stale.
    pub(super) fn superseding(&self, identity: Identity) -> Option<foca::Member<Identity>> {
        let node = identity.node;
        let latest = self.latest.get(&node).copied();
        let latest = latest.filter(|latest| identity.rank() < *latest)?;
        let entry = self.entries.get(&node);
        let entry = entry.filter(|entry| entry.identity.rank() >= latest);
        // A forgotten incarnation is reported as down.
        Some(entry.map_or_else(|| foca::Member::down(latest.identity(node)), Entry::member))
    }

    /// Returns the other members, sorted by node.
    pub(super) fn peers(&self) -> Vec<Peer> {
        self.entries.values().filter_map(Entry::peer).collect()
    }

    pub(super) fn peer(&self, node: NodeId) -> Option<Peer> {
        self.entries.get(&node)?.peer()
    }

    /// Returns the identities of the other members, sorted by node.
    pub(super) fn identities(&self) -> Vec<Identity> {
        let members = self.entries.values().filter(|entry| entry.is_up());
        members.map(|entry| entry.identity).collect()
    }

    /// Returns the protocol's table as of the last update.
    pub(super) fn table(&self) -> Vec<foca::Member<Identity>> {
        self.entries.values().map(Entry::member).collect()
    }
}

/// Appends the changes between two versions of a node's entry.
fn diff(before: Option<&Entry>, after: Option<&Entry>, changes: &mut Vec<MemberChange>) {
    let visible = |entry: &Entry| Some((entry.identity.member(), entry.visible_state()?));
    match (before.and_then(visible), after.and_then(visible)) {
        (None, None) => {}
        (None, Some((member, state))) => up(member, state, changes),
        (Some((member, _)), None) => {
            let departed = after.is_some_and(|entry| entry.identity.departing);
            changes.push(if departed {
                MemberChange::Left(member)
            } else {
                MemberChange::Down(member)
            });
        }
        (Some((old, before)), Some((new, after))) if old == new => match (before, after) {
            (PeerState::Alive, PeerState::Suspect) => changes.push(MemberChange::Suspected(new)),
            (PeerState::Suspect, PeerState::Alive) => changes.push(MemberChange::Refuted(new)),
            (PeerState::Alive, PeerState::Alive) | (PeerState::Suspect, PeerState::Suspect) => {}
        },
        (Some((old, _)), Some((new, state))) => {
            changes.push(MemberChange::Down(old));
            up(new, state, changes);
        }
    }
}

fn up(member: Member, state: PeerState, changes: &mut Vec<MemberChange>) {
    changes.push(MemberChange::Up(member));
    if state == PeerState::Suspect {
        changes.push(MemberChange::Suspected(member));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Incarnation;

    const OWN: NodeId = NodeId(1);

    fn identity(node: u32, incarnation: u32, generation: u32) -> Identity {
        Identity::new(NodeId(node), Incarnation(incarnation), generation)
    }

    fn member(node: u32, incarnation: u32) -> Member {
        identity(node, incarnation, 0).member()
    }

    /// Applies a table with one row, and returns the changes.
    fn update(roster: &mut Roster, identity: Identity, state: State) -> Vec<MemberChange> {
        roster.update(&[&foca::Member::new(identity, 0, state)])
    }

    /// Returns a roster whose table has one row.
    fn knowing(identity: Identity, state: State) -> Roster {
        let mut roster = Roster::new(OWN);
        update(&mut roster, identity, state);
        roster
    }

    #[test]
    fn suspicion_and_refutation_are_derived_from_the_table() {
        let mut roster = Roster::new(OWN);
        let mut change = |state| update(&mut roster, identity(2, 1, 0), state);
        let two = member(2, 1);
        assert_eq!(change(State::Alive), [MemberChange::Up(two)]);
        assert_eq!(change(State::Suspect), [MemberChange::Suspected(two)]);
        assert_eq!(change(State::Suspect), []);
        assert_eq!(change(State::Alive), [MemberChange::Refuted(two)]);
        assert_eq!(change(State::Down), [MemberChange::Down(two)]);
    }

    #[test]
    fn renewal_is_reported_only_if_the_member_was_down() {
        let (old, renewed) = (identity(2, 1, 0), identity(2, 1, 1));
        let renew = |state| update(&mut knowing(old, state), renewed, State::Alive);
        assert_eq!(renew(State::Alive), []);
        assert_eq!(renew(State::Down), [MemberChange::Up(member(2, 1))]);
    }

    #[test]
    fn member_that_was_never_up_is_not_reported_down() {
        let mut roster = Roster::new(OWN);
        assert_eq!(update(&mut roster, identity(2, 1, 0), State::Down), []);
        assert_eq!(roster.update(&[]), []);
    }

    #[test]
    fn local_node_is_not_a_peer() {
        let own = Identity::new(OWN, Incarnation(1), 0);
        assert_eq!(update(&mut Roster::new(OWN), own, State::Down), []);
    }

    #[test]
    fn earlier_incarnation_stays_outdated_after_the_node_is_forgotten() {
        let mut roster = knowing(identity(2, 3, 5), State::Suspect);
        let later = |roster: &Roster, node, incarnation| {
            let later = roster.superseding(identity(node, incarnation, 7));
            later.map(|later| (later.id().member(), later.state()))
        };
        assert_eq!(later(&roster, 2, 2), Some((member(2, 3), State::Suspect)));
        roster.update(&[]);
        assert_eq!(later(&roster, 2, 2), Some((member(2, 3), State::Down)));
        assert_eq!(later(&roster, 2, 3), None);
        assert_eq!(later(&roster, 3, 1), None);
    }

    #[test]
    fn earlier_incarnation_with_a_higher_rank_replaces_the_later_one() {
        let (early, late) = (identity(2, 3, 0), identity(2, 9, 4));
        let mut roster = knowing(late, State::Alive);
        update(&mut roster, late, State::Down);
        assert!(roster.superseding(early).is_some());
        let early = early.outrank(late).unwrap();
        let changes = update(&mut roster, early, State::Alive);
        assert_eq!(changes, [MemberChange::Up(member(2, 3))]);
        assert!(roster.superseding(early).is_none());
        assert!(roster.superseding(late).is_some());
        let expected = [(member(2, 3), member(2, 9))];
        assert_eq!(roster.take_regressions(), expected);
        assert_eq!(roster.take_regressions(), []);
    }

    #[test]
    fn table_round_trips() {
        let mut roster = Roster::new(OWN);
        let table = vec![
            foca::Member::new(identity(2, 1, 4), 3, State::Suspect),
            foca::Member::new(identity(3, 2, 0), 0, State::Down),
        ];
        roster.update(&table.iter().collect::<Vec<_>>());
        assert_eq!(roster.table(), table);
        assert_eq!(roster.peer(NodeId(3)), None);
        assert_eq!(roster.peers().len(), 1);
        assert_eq!(roster.identities(), vec![identity(2, 1, 4)]);
    }
}
