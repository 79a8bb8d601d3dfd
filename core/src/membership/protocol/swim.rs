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
//!   its peers; see [`TimerQueue::compensate_pause`].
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

use foca::{Config, Foca, Message, NoCustomBroadcast, Notification, PeriodicParams, State};
use rand_chacha::rand_core::TryRng;

use super::timers::{Timer, TimerQueue};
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
    /// Whether this node was declared dead.
    defunct: bool,
    /// Whether no active peer remains.
    idle: bool,
    requested_timers: Vec<(foca::Timer<Identity>, Duration)>,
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

    fn submit_after(&mut self, event: foca::Timer<Identity>, after: Duration) {
        self.requested_timers.push((event, after));
    }
}

/// One node's protocol state across its successive identities.
pub(crate) struct Protocol {
    foca: Foca<Identity, FixedCodec, Rng, NoCustomBroadcast>,
    timers: TimerQueue,
    config: MembershipConfig,
    packet_len_max: usize,
    /// Nodes to contact in addition to known dead members, each with an expiry time.
    targets: BTreeMap<NodeId, Timestamp>,
    /// Remaining extra member list requests after joining.
    list_requests: u8,
    entropy: EntropyStream,
}

/// Number of extra member list requests that a new node sends. Gossip can miss a node,
/// especially while many join at once.
const LIST_REQUESTS: u8 = 8;

impl Protocol {
    /// Creates the protocol state for `identity`. `message_len_max` is the network's limit.
    pub(crate) fn new(
        identity: Identity,
        config: &MembershipConfig,
        message_len_max: usize,
        mut entropy: EntropyStream,
    ) -> Self {
        let packet_len_max = config.message_len_max.min(message_len_max) - ENVELOPE_LEN;
        let settings = settings(config, packet_len_max);
        let seeds = config.seeds.iter().map(|seed| (*seed, Timestamp::MAX));
        Self {
            foca: Foca::new(identity, settings, rng(&mut entropy), FixedCodec),
            timers: TimerQueue::default(),
            config: config.clone(),
            packet_len_max,
            targets: seeds.filter(|(node, _)| *node != identity.node).collect(),
            list_requests: LIST_REQUESTS,
            entropy,
        }
    }

    /// Starts the protocol: restores the previous member table and starts contacting seeds.
    ///
    /// # Errors
    ///
    /// Same as [`receive`](Self::receive).
    pub(crate) fn start(
        &mut self,
        table: Vec<foca::Member<Identity>>,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        self.timers.set(now, Timer::Seek);
        let result = self.restore(table, effects);
        self.schedule_timers(now, effects);
        result
    }

    /// Restores a member table and gossips this node's identity to some members.
    ///
    /// Suspects are reset to alive. No local timer would resolve their suspicion, so it
    /// would persist until the member happened to receive it.
    fn restore(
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
        let rng = rng(&mut self.entropy);
        let settings = settings(&self.config, self.packet_len_max);
        self.foca = Foca::new(identity, settings, rng, FixedCodec);
        self.timers.clear_protocol();
        effects.requested_timers.clear();
        self.restore(table, effects)
    }

    /// Rejoins under a new identity after being declared dead. `identity` is `None` once
    /// about four billion generations are exhausted; the node then cannot rejoin until it
    /// restarts.
    fn rejoin(
        &mut self,
        identity: Option<Identity>,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        let Some(identity) = identity else {
            return Ok(());
        };
        effects.renewed = Some(identity);
        self.list_requests = LIST_REQUESTS;
        let is_dead = |member: &&foca::Member<Identity>| member.state() == State::Down;
        let own = identity.node;
        let dead = self.table().filter(is_dead).map(|member| *member.id());
        let missing = dead.filter(|dead| !dead.departing && dead.node != own);
        let missing: Vec<NodeId> = missing.map(|identity| identity.node).collect();
        for node in missing {
            let until = now + self.config.forget_after;
            self.targets.entry(node).or_insert(until);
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

    /// Returns when [`handle_timeout`](Self::handle_timeout) must be called next.
    pub(crate) fn next_deadline(&self) -> Option<Timestamp> {
        self.timers.next()
    }

    /// Adds a node to contact as a seed.
    pub(crate) fn add_seed(&mut self, node: NodeId, now: Timestamp) {
        if node != self.identity().node {
            self.targets.insert(node, Timestamp::MAX);
            self.timers.set(now, Timer::Seek);
        }
    }

    /// Removes the nodes beyond the member limit from a packet. Returns the first one
    /// removed.
    pub(crate) fn admit(&self, packet: &mut Packet) -> Option<NodeId> {
        let mut known: BTreeSet<NodeId> = self.table().map(|member| member.id().node).collect();
        known.insert(self.identity().node);
        let mut rejected = None;
        let members_max = self.config.members_max as usize;
        packet.members.retain(|member| {
            let node = member.id().node;
            // The local node does not count towards the limit.
            let admitted = known.contains(&node) || known.len() <= members_max;
            if admitted {
                known.insert(node);
            } else {
                rejected = rejected.or(Some(node));
            }
            admitted
        });
        rejected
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
        let result = result.and(self.restart_if_needed(now, effects));
        let result = result.and(self.announce_renewal(from, effects));
        self.schedule_timers(now, effects);
        result
    }

    /// If the identity was renewed, announces it to the peer that reported this node dead.
    fn announce_renewal(&mut self, from: NodeId, effects: &mut Effects) -> Result<(), foca::Error> {
        match effects.renewed {
            Some(_) => self.foca.announce(Identity::wildcard(from), &mut *effects),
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
        let result = self.rejoin(self.identity().outrank(other), now, effects);
        let result = result.and(self.announce_renewal(from, effects));
        self.schedule_timers(now, effects);
        result
    }

    /// Yields to another incarnation of this node: clears the member table and keeps
    /// contacting the former members.
    ///
    /// # Errors
    ///
    /// Same as [`receive`](Self::receive).
    pub(crate) fn yield_to_newer(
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
            self.targets.entry(node).or_insert(until);
        }
        let result = self.restart(self.identity(), Vec::new(), effects);
        self.timers.set(now + self.config.probe_period, Timer::Seek);
        self.schedule_timers(now, effects);
        result
    }

    /// Restarts the protocol if this node was declared dead or has lost all peers.
    fn restart_if_needed(
        &mut self,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        if effects.defunct {
            effects.defunct = false;
            effects.idle = false;
            return self.rejoin(self.identity().renewed(), now, effects);
        }
        if effects.idle {
            effects.idle = false;
            let table = self.table().cloned().collect();
            return self.restart(self.identity(), table, effects);
        }
        Ok(())
    }

    /// Postpones the timers if the node was paused, and returns whether it was. This must precede
    /// every input, because it would also postpone the timers that were set after the pause.
    pub(crate) fn compensate_pause(&mut self, now: Timestamp) -> bool {
        self.timers.compensate_pause(now, self.config.probe_timeout)
    }

    /// Fires the timers that are due.
    ///
    /// # Errors
    ///
    /// Same as [`receive`](Self::receive).
    pub(crate) fn handle_timeout(
        &mut self,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        let mut result = Ok(());
        while let Some(timer) = self.timers.take(now) {
            let done = match timer {
                Timer::Protocol(swim) => self.foca.handle_timer(swim, &mut *effects),
                Timer::Challenge => {
                    self.challenge(now, effects);
                    Ok(())
                }
                Timer::Seek => {
                    self.challenge_foreign_suspect(effects);
                    self.seek(now, effects)
                }
            };
            result = result.and(done).and(self.restart_if_needed(now, effects));
            self.schedule_timers(now, effects);
        }
        result
    }

    /// Schedules the timers that the protocol requested.
    fn schedule_timers(&mut self, now: Timestamp, effects: &mut Effects) {
        for (swim, after) in effects.requested_timers.drain(..) {
            let is_suspicion = matches!(swim, foca::Timer::ChangeSuspectToDown { .. });
            self.timers.set(now + after, Timer::Protocol(swim));
            if is_suspicion {
                self.timers.set(now, Timer::Challenge);
            }
        }
    }

    /// Challenges the members that this node suspects.
    fn challenge(&mut self, now: Timestamp, effects: &mut Effects) {
        let is_open = |suspected: &(Identity, u16)| {
            self.table().any(|member| {
                (*member.id(), member.incarnation()) == *suspected
                    && member.state() == State::Suspect
            })
        };
        let suspected: Vec<(Identity, u16)> = self.timers.suspicions().filter(is_open).collect();
        for (identity, refutations) in &suspected {
            effects
                .sends
                .push(self.challenge_packet(*identity, *refutations));
        }
        if !suspected.is_empty() {
            let next = now + self.config.probe_timeout;
            self.timers.set(next, Timer::Challenge);
        }
    }

    /// Challenges one member suspected by another node. That node may have failed or
    /// withdrawn the suspicion since, and this node may have missed the update.
    fn challenge_foreign_suspect(&mut self, effects: &mut Effects) {
        let own_suspicions: BTreeSet<(Identity, u16)> = self.timers.suspicions().collect();
        let suspects = self
            .table()
            .filter(|member| member.state() == State::Suspect);
        let suspects = suspects.map(|member| (*member.id(), member.incarnation()));
        let suspects: Vec<_> = suspects
            .filter(|suspect| !own_suspicions.contains(suspect))
            .collect();
        if suspects.is_empty() {
            return;
        }
        let chosen = self.entropy.below(suspects.len() as u64) as usize;
        let (identity, refutations) = suspects[chosen];
        effects
            .sends
            .push(self.challenge_packet(identity, refutations));
    }

    /// Builds a probe that carries the suspicion, so that the suspect refutes it.
    fn challenge_packet(&self, suspected: Identity, refutations: u16) -> (NodeId, Vec<u8>) {
        let suspicion = foca::Member::new(suspected, refutations, State::Suspect);
        let packet = Packet::new(self.identity(), suspected, Message::Ping(0)).with(suspicion);
        let packet = packet.encode(self.packet_len_max);
        let packet = packet.expect("the shortest packet has room for one member");
        (suspected.node, packet)
    }

    /// Announces this node to some of the missing seeds and members.
    pub(crate) fn seek(
        &mut self,
        now: Timestamp,
        effects: &mut Effects,
    ) -> Result<(), foca::Error> {
        self.targets.retain(|_, until| *until > now);
        let members = self.foca.iter_members();
        let active: BTreeSet<NodeId> = members.map(|member| member.id().node).collect();
        let own = self.identity().node;
        let dead = self.table().map(foca::Member::id).filter(|identity| {
            // A node that left gracefully is not missing.
            !identity.departing && identity.node != own
        });
        let mut known: BTreeSet<NodeId> = dead.map(|identity| identity.node).collect();
        known.extend(self.targets.keys());
        let mut missing: Vec<NodeId> = known.difference(&active).copied().collect();
        let fanout = f64::from(self.config.seek_fanout);
        let probability = fanout / (active.len() as f64 + 1.0);
        self.entropy.shuffle(&mut missing);
        missing.retain(|_| self.entropy.chance(probability));
        missing.truncate(usize::from(self.config.seek_fanout));
        let period = if active.is_empty() {
            self.config.probe_period
        } else {
            self.config.seek_period
        };
        self.timers.set(now + period, Timer::Seek);
        if let Some(left) = self.list_requests.checked_sub(1)
            && !active.is_empty()
        {
            self.list_requests = left;
            let chosen = self.entropy.below(active.len() as u64) as usize;
            missing.extend(active.iter().nth(chosen));
        }
        let mut result = Ok(());
        for node in missing {
            let announced = self.foca.announce(Identity::wildcard(node), &mut *effects);
            result = result.and(announced);
        }
        result
    }
}

/// Returns an independent generator seeded from `entropy`.
fn rng(entropy: &mut EntropyStream) -> Rng {
    let mut seed = [0; 32];
    for word in seed.as_chunks_mut().0 {
        *word = entropy.next_u64().to_le_bytes();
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
