//! The protocol state machine: `foca`'s SWIM implementation with extensions.
//!
//! Performs no I/O: it takes packets, timestamps and user requests, and records outgoing
//! packets in [`Effects`]. The extensions are:
//!
//! - **Challenge.** A node that suspects a member notifies it immediately with a probe, and
//!   again every probe timeout until the suspicion expires. One round trip thus refutes a
//!   false suspicion, without relying on gossip reaching the suspect. Each node suspects at
//!   most one member per probe period, so the cost is bounded regardless of cluster size.
//!   This follows Lifeguard's buddy system (Dadgar et al. 2018). Members suspected by other
//!   nodes are challenged occasionally.
//! - **Rejoining.** A node declared dead continues under a renewed identity and retracts
//!   its own failure verdicts, because it was the isolated one. Otherwise it would gossip
//!   them and force each of those members to renew too. It contacts those members like
//!   seeds. Likewise, a node that has lost all peers does not gossip its verdicts.
//! - **Pause compensation.** Time during which the node was paused does not count against
//!   its peers; see [`Alarms::forgive`].
//! - **Lower incarnation numbers.** A node that announces an earlier incarnation than one
//!   seen up receives the later incarnation's state in response. Once the later one is
//!   gone, the earlier one replaces it under an identity of the next
//!   [epoch](Identity::epoch); until then it has no peers and keeps announcing. Of two
//!   nodes with the same ID, the later incarnation is thus the member, and the other
//!   rejoins soon after it is gone.
//! - **Seeking.** Missing seeds and dead members are contacted periodically, each by a
//!   roughly constant number of nodes regardless of cluster size, and also by a node
//!   without peers. A new node also requests member lists more often.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::num::{NonZeroU8, NonZeroUsize};
use std::time::Duration;

use foca::{Config, Foca, Message, NoCustomBroadcast, Notification, PeriodicParams, State, Timer};
use rand_chacha::rand_core::TryRng;

use super::timers::{Alarm, Alarms};
use crate::membership::config::MembershipConfig;
use crate::membership::wire::{ENVELOPE_LEN, FixedCodec, Identity, Packet};
use crate::runtime::{EntropyStream, NodeId, Timestamp};

/// The output of a protocol step.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    /// Packets to send, in order.
    pub(crate) sends: Vec<(NodeId, Vec<u8>)>,
    /// The new identity, if it was renewed.
    pub(crate) renewed: Option<Identity>,
    /// Whether the node was found to have been paused.
    pub(crate) stood_still: bool,
    /// Whether this node was declared dead.
    defunct: bool,
    /// Whether no active peer remains.
    idle: bool,
    timers: Vec<(Timer<Identity>, Duration)>,
}

impl foca::Runtime<Identity> for Effects {
    fn notify(&mut self, notification: Notification<'_, Identity>) {
        match notification {
            Notification::Defunct => self.defunct = true,
            Notification::Idle => self.idle = true,
            Notification::Active => self.idle = false,
            // Identities do not renew automatically, and the other changes are derived from
            // the more detailed member table.
            Notification::Rejoin(_)
            | Notification::MemberUp(_)
            | Notification::MemberDown(_)
            | Notification::Rename(_, _) => {}
        }
    }

    fn send_to(&mut self, to: Identity, data: &[u8]) {
        self.sends.push((to.node, data.to_vec()));
    }

    fn submit_after(&mut self, event: Timer<Identity>, after: Duration) {
        self.timers.push((event, after));
    }
}

/// One node's protocol state across its successive identities.
pub(crate) struct Protocol {
    foca: Foca<Identity, FixedCodec, Rng, NoCustomBroadcast>,
    alarms: Alarms,
    config: MembershipConfig,
    packet_len_max: usize,
    /// Nodes to contact in addition to known dead members, each with an expiry time.
    wanted: BTreeMap<NodeId, Timestamp>,
    /// Remaining extra member list requests after joining.
    questions: u8,
    chance: EntropyStream,
}

/// Number of extra member list requests that a new node sends. Gossip can miss a node,
/// especially while many join at once.
const QUESTIONS: u8 = 8;

impl Protocol {
    /// Creates the protocol state for `identity`. `message_len_max` is the network's limit.
    pub(crate) fn new(
        identity: Identity,
        config: &MembershipConfig,
        message_len_max: usize,
        mut chance: EntropyStream,
    ) -> Self {
        let packet_len_max = config.message_len_max.min(message_len_max) - ENVELOPE_LEN;
        let settings = settings(config, packet_len_max);
        let seeds = config.seeds.iter().map(|seed| (*seed, Timestamp::MAX));
        Self {
            foca: Foca::new(identity, settings, rng(&mut chance), FixedCodec),
            alarms: Alarms::default(),
            config: config.clone(),
            packet_len_max,
            wanted: seeds.filter(|(node, _)| *node != identity.node).collect(),
            questions: QUESTIONS,
            chance,
        }
    }

    /// Starts the protocol: restores the previous member table and starts contacting seeds.
    ///
    /// # Errors
    ///
    /// Same as [`receive`](Self::receive).
    pub(crate) fn begin(
        &mut self,
        table: Vec<foca::Member<Identity>>,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        self.alarms.set(now, Alarm::Seek);
        let result = self.introduce(table, effects);
        self.settle(now, effects);
        result
    }

    /// Restores a member table and gossips this node's identity to some members.
    ///
    /// Suspects are reset to alive. No local timer would resolve their suspicion, so it
    /// would persist until the member happened to receive it.
    fn introduce(
        &mut self,
        table: Vec<foca::Member<Identity>>,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        let table = table.into_iter().map(|member| match member.state() {
            State::Suspect => foca::Member::new(*member.id(), member.incarnation(), State::Alive),
            State::Alive | State::Down => member,
        });
        let known = self.foca.apply_many(table, false, &mut *effects);
        // Nothing is sent if no member is known.
        known.and(self.foca.gossip(&mut *effects))
    }

    /// Restarts the protocol under `identity` with the given table and no pending gossip.
    fn restart(
        &mut self,
        identity: Identity,
        table: Vec<foca::Member<Identity>>,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        let rng = rng(&mut self.chance);
        let settings = settings(&self.config, self.packet_len_max);
        self.foca = Foca::new(identity, settings, rng, FixedCodec);
        self.alarms.clear_protocol();
        effects.timers.clear();
        self.introduce(table, effects)
    }

    /// Rejoins under a new identity after being declared dead. `identity` is `None` once
    /// about four billion generations are exhausted; the node then cannot rejoin until it
    /// restarts.
    fn come_back(
        &mut self,
        identity: Option<Identity>,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        let Some(identity) = identity else {
            return Ok(());
        };
        effects.renewed = Some(identity);
        self.questions = QUESTIONS;
        let is_dead = |member: &&foca::Member<Identity>| member.state() == State::Down;
        let own = identity.node;
        let dead = self.table().filter(is_dead).map(|member| *member.id());
        let missing = dead.filter(|dead| !dead.departing && dead.node != own);
        let missing: Vec<NodeId> = missing.map(|identity| identity.node).collect();
        for node in missing {
            let until = now + self.config.forget_after;
            self.wanted.entry(node).or_insert(until);
        }
        let table = self.table().filter(|member| !is_dead(member)).cloned();
        let table = table.collect();
        self.restart(identity, table, effects)
    }

    /// Returns this node's current identity.
    pub(crate) const fn identity(&self) -> Identity {
        *self.foca.identity()
    }

    /// Returns all known members, including dead ones.
    pub(crate) fn table(&self) -> impl ExactSizeIterator<Item = &foca::Member<Identity>> {
        self.foca.iter_membership_state()
    }

    /// Returns when [`wake`](Self::wake) must be called next.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        self.alarms.next()
    }

    /// Adds a node to contact as a seed.
    pub(crate) fn want(&mut self, node: NodeId, now: Timestamp) {
        if node != self.identity().node {
            self.wanted.insert(node, Timestamp::MAX);
            self.alarms.set(now, Alarm::Seek);
        }
    }

    /// Removes the nodes beyond the member limit from a packet. Returns the first one
    /// removed.
    pub(crate) fn admit(&self, packet: &mut Packet) -> Option<NodeId> {
        let mut known: BTreeSet<NodeId> = self.table().map(|member| member.id().node).collect();
        known.insert(self.identity().node);
        let mut refused = None;
        let members_max = self.config.members_max as usize;
        packet.members.retain(|member| {
            let node = member.id().node;
            // The local node does not count towards the limit.
            let admitted = known.contains(&node) || known.len() <= members_max;
            if admitted {
                known.insert(node);
            } else {
                refused = refused.or(Some(node));
            }
            admitted
        });
        refused
    }

    /// Returns `true` if the node is known or the member limit is not reached.
    pub(crate) fn admits(&self, node: NodeId) -> bool {
        self.has_room() || self.table().any(|member| member.id().node == node)
    }

    pub(crate) fn has_room(&self) -> bool {
        self.table().len() < self.config.members_max as usize
    }

    /// Processes a received packet.
    ///
    /// # Errors
    ///
    /// Returns [`foca::Error`] if the protocol rejects the input. The protocol remains
    /// usable.
    pub(crate) fn receive(
        &mut self,
        packet: &[u8],
        from: NodeId,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        let result = self.foca.handle_data(packet, &mut *effects);
        let result = result.and(self.follow(now, effects));
        let result = result.and(self.return_to(from, effects));
        self.settle(now, effects);
        result
    }

    /// If the identity was renewed, announces it to the peer that reported this node dead.
    fn return_to(&mut self, from: NodeId, effects: &mut Effects) -> Result<(), foca::Error> {
        match effects.renewed {
            Some(_) => self.foca.announce(Identity::whoever(from), &mut *effects),
            None => Ok(()),
        }
    }

    /// Supersedes another incarnation of this node, which `from` reported.
    ///
    /// # Errors
    ///
    /// Same as [`receive`](Self::receive).
    pub(crate) fn replace(
        &mut self,
        other: Identity,
        from: NodeId,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        let result = self.come_back(self.identity().outrank(other), now, effects);
        let result = result.and(self.return_to(from, effects));
        self.settle(now, effects);
        result
    }

    /// Yields to another incarnation of this node: clears the member table and keeps
    /// contacting the former members.
    ///
    /// # Errors
    ///
    /// Same as [`receive`](Self::receive).
    pub(crate) fn stand_aside(
        &mut self,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        let members = self.foca.iter_members().map(|member| member.id().node);
        let members: Vec<NodeId> = members.collect();
        if members.is_empty() {
            return Ok(());
        }
        for node in members {
            let until = now + self.config.forget_after;
            self.wanted.entry(node).or_insert(until);
        }
        let result = self.restart(self.identity(), Vec::new(), effects);
        self.alarms.set(now + self.config.probe_period, Alarm::Seek);
        self.settle(now, effects);
        result
    }

    /// Restarts the protocol if this node was declared dead or has lost all peers.
    fn follow(&mut self, now: Timestamp, effects: &mut Effects) -> Result<(), foca::Error> {
        if std::mem::take(&mut effects.defunct) {
            effects.idle = false;
            return self.come_back(self.identity().renewed(), now, effects);
        }
        if std::mem::take(&mut effects.idle) {
            let table = self.table().cloned().collect();
            return self.restart(self.identity(), table, effects);
        }
        Ok(())
    }

    /// Fires the alarms that are due.
    ///
    /// # Errors
    ///
    /// Same as [`receive`](Self::receive).
    pub(crate) fn wake(
        &mut self,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        effects.stood_still = self.alarms.forgive(now, self.config.probe_timeout);
        let mut result = Ok(());
        while let Some(alarm) = self.alarms.take(now) {
            let done = match alarm {
                Alarm::Protocol(timer) => self.foca.handle_timer(timer, &mut *effects),
                Alarm::Challenge => {
                    self.challenge(now, effects);
                    Ok(())
                }
                Alarm::Seek => {
                    self.doubt(effects);
                    self.seek(now, effects)
                }
            };
            result = result.and(done).and(self.follow(now, effects));
            self.settle(now, effects);
        }
        result
    }

    /// Schedules the timers that the protocol requested.
    fn settle(&mut self, now: Timestamp, effects: &mut Effects) {
        for (timer, after) in effects.timers.drain(..) {
            let is_accusation = matches!(timer, Timer::ChangeSuspectToDown { .. });
            self.alarms.set(now + after, Alarm::Protocol(timer));
            if is_accusation {
                self.alarms.set(now, Alarm::Challenge);
            }
        }
    }

    /// Challenges the members that this node suspects.
    fn challenge(&mut self, now: Timestamp, effects: &mut Effects) {
        let is_open = |accused: &(Identity, u16)| {
            self.table().any(|member| {
                (*member.id(), member.incarnation()) == *accused && member.state() == State::Suspect
            })
        };
        let accused: Vec<(Identity, u16)> = self.alarms.verdicts().filter(is_open).collect();
        for (identity, refutations) in &accused {
            effects.sends.push(self.question(*identity, *refutations));
        }
        if !accused.is_empty() {
            let next = now + self.config.probe_timeout;
            self.alarms.set(next, Alarm::Challenge);
        }
    }

    /// Challenges one member suspected by another node. That node may have failed or
    /// withdrawn the suspicion since, and this node may have missed the update.
    fn doubt(&mut self, effects: &mut Effects) {
        let judged: BTreeSet<(Identity, u16)> = self.alarms.verdicts().collect();
        let suspects = self
            .table()
            .filter(|member| member.state() == State::Suspect);
        let suspects = suspects.map(|member| (*member.id(), member.incarnation()));
        let suspects: Vec<_> = suspects
            .filter(|suspect| !judged.contains(suspect))
            .collect();
        if suspects.is_empty() {
            return;
        }
        let chosen = self.chance.below(suspects.len() as u64) as usize;
        let (identity, refutations) = suspects[chosen];
        effects.sends.push(self.question(identity, refutations));
    }

    /// Builds a probe that carries the suspicion, so that the suspect refutes it.
    fn question(&self, accused: Identity, refutations: u16) -> (NodeId, Vec<u8>) {
        let suspicion = foca::Member::new(accused, refutations, State::Suspect);
        let question = Packet::new(self.identity(), accused, Message::Ping(0)).with(suspicion);
        let question = question.encode(self.packet_len_max);
        let question = question.expect("the shortest packet has room for one member");
        (accused.node, question)
    }

    /// Announces this node to some of the missing seeds and members.
    pub(crate) fn seek(
        &mut self,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        self.wanted.retain(|_, until| *until > now);
        let active: BTreeSet<NodeId> = self
            .foca
            .iter_members()
            .map(|member| member.id().node)
            .collect();
        let own = self.identity().node;
        let dead = self.table().map(foca::Member::id).filter(|identity| {
            // A node that left gracefully is not missing.
            !identity.departing && identity.node != own
        });
        let known = dead.map(|identity| identity.node);
        let mut missing: Vec<NodeId> = known
            .chain(self.wanted.keys().copied())
            .filter(|node| !active.contains(node))
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect();
        let fanout = f64::from(self.config.seek_fanout);
        let chance = fanout / (active.len() as f64 + 1.0);
        self.chance.shuffle(&mut missing);
        missing.retain(|_| self.chance.chance(chance));
        missing.truncate(usize::from(self.config.seek_fanout));
        let period = if active.is_empty() {
            self.config.probe_period
        } else {
            self.config.seek_period
        };
        self.alarms.set(now + period, Alarm::Seek);
        if let Some(left) = self.questions.checked_sub(1)
            && !active.is_empty()
        {
            self.questions = left;
            let chosen = self.chance.below(active.len() as u64) as usize;
            missing.extend(active.iter().nth(chosen));
        }
        let mut result = Ok(());
        for node in missing {
            let introduced = self.foca.announce(Identity::whoever(node), &mut *effects);
            result = result.and(introduced);
        }
        result
    }
}

/// Returns an independent generator seeded from `chance`.
fn rng(chance: &mut EntropyStream) -> Rng {
    let mut seed = [0; 32];
    for word in seed.chunks_exact_mut(8) {
        word.copy_from_slice(&chance.next_u64().to_le_bytes());
    }
    Rng(EntropyStream::from_seed(seed))
}

/// Converts the configuration to `foca`'s.
fn settings(config: &MembershipConfig, packet_len_max: usize) -> Config {
    let count = |count: u8| NonZeroUsize::new(usize::from(count)).unwrap_or(NonZeroUsize::MIN);
    Config {
        probe_period: config.probe_period,
        probe_rtt: config.probe_timeout,
        num_indirect_probes: count(config.indirect_probes),
        max_transmissions: NonZeroU8::new(config.transmissions_max).unwrap_or(NonZeroU8::MIN),
        suspect_to_down_after: config.suspicion,
        remove_down_after: Some(config.forget_after),
        max_packet_size: NonZeroUsize::new(packet_len_max).unwrap_or(NonZeroUsize::MIN),
        notify_down_members: true,
        periodic_announce: Some(PeriodicParams {
            frequency: config.announce_period,
            num_members: NonZeroUsize::MIN,
        }),
        // `foca` stops announcing once no peer remains; `Protocol::seek` is used instead.
        periodic_announce_to_down_members: None,
        periodic_gossip: Some(PeriodicParams {
            frequency: config.gossip_period,
            num_members: count(config.gossip_fanout),
        }),
    }
}

/// An entropy stream as a random number generator.
#[derive(Debug)]
struct Rng(EntropyStream);

impl TryRng for Rng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        // Either half is equally random.
        Ok((self.0.next_u64() >> 32) as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.0.next_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for chunk in bytes.chunks_mut(8) {
            let word = self.0.next_u64().to_le_bytes();
            chunk.copy_from_slice(&word[..chunk.len()]);
        }
        Ok(())
    }
}
