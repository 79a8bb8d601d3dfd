//! A test network of replicas, their messages and their readers' views.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::event::RegistryEvent;
use crate::label::Label;
use crate::membership::Member;
use crate::process::ProcessId;
use crate::registry::data::{
    Cause, Change, Entry, Key, Keys, Registered, Registration, RegistryError, Removal,
};
use crate::registry::replicated::effect::Effect;
use crate::registry::replicated::replica::Replica;
use crate::registry::replicated::wire::{Body, Codec, Packet};
use crate::registry::replicated::{MemberUpdate, Origin, ReplicatedConfig};
use crate::runtime::{EntropyStream, Incarnation, NodeId, Timestamp};

/// A message in flight.
#[derive(Clone)]
pub(super) struct Flight {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) bytes: Vec<u8>,
}

/// A node, up or not.
#[derive(Default)]
pub(super) struct Site {
    pub(super) replica: Option<Replica>,
    incarnation: u32,
    lives: u64,
    processes: u64,
    pub(super) alive: BTreeSet<ProcessId>,
    /// The entries of a joining node, which are not visible yet.
    arriving: Option<(NodeId, BTreeMap<u64, Entry>)>,
    /// The readers' view, derived only from changes.
    pub(super) seen: BTreeMap<(Key, ProcessId, u64), Entry>,
    pub(super) scopes: BTreeMap<Label, Keys>,
    /// Changes and events reported since they were last taken.
    pub(super) changes: Vec<Change>,
    pub(super) facts: Vec<RegistryEvent>,
    pub(super) warnings: Vec<Label>,
}

/// Some nodes and the messages between them.
pub(super) struct Network {
    pub(super) sites: BTreeMap<u32, Site>,
    pub(super) flights: Vec<Flight>,
    /// Links that drop all messages, as (lower node, higher node).
    pub(super) cut: BTreeSet<(u32, u32)>,
    pub(super) now: Timestamp,
    pub(super) rng: EntropyStream,
    pub(super) config: Arc<ReplicatedConfig>,
    pub(super) room: usize,
    /// Messages and bytes that were sent.
    pub(super) sent: (usize, usize),
    /// The percentage of messages lost.
    pub(super) loss: u64,
    /// Whether nodes sometimes defer applying remote changes.
    pub(super) dawdles: bool,
}

pub(super) const SCOPE: &str = "s";
pub(super) const GROUPS: &str = "g";

impl Network {
    /// Creates nodes that know each other, with both scopes open on all of them.
    pub(super) fn new(nodes: u32, config: ReplicatedConfig) -> Self {
        Self::with_room(nodes, config, 400)
    }

    /// As `new`, with the default configuration.
    pub(super) fn of(nodes: u32) -> Self {
        Self::new(nodes, ReplicatedConfig::default())
    }

    /// As `new`, with messages of about `room` bytes.
    pub(super) fn with_room(nodes: u32, config: ReplicatedConfig, room: usize) -> Self {
        let mut network = Self::strangers(0, config);
        network.room = room;
        (1..=nodes).for_each(|node| network.start(node));
        for node in 1..=nodes {
            network.introduce(node);
        }
        network.settle();
        network
    }

    /// Creates nodes that do not know each other.
    pub(super) fn strangers(nodes: u32, config: ReplicatedConfig) -> Self {
        let mut network = Self {
            sites: BTreeMap::new(),
            flights: Vec::new(),
            cut: BTreeSet::new(),
            now: Timestamp(1),
            rng: EntropyStream::from_seed([7; 32]),
            config: Arc::new(config),
            room: 400,
            sent: (0, 0),
            loss: 0,
            dawdles: false,
        };
        (1..=nodes).for_each(|node| network.start(node));
        network
    }

    /// Starts or restarts a node with a higher incarnation.
    pub(super) fn start(&mut self, node: u32) {
        self.sites.entry(node).or_default().incarnation += 1;
        self.replace(node);
    }

    /// Gives a node a fresh replica within its incarnation.
    pub(super) fn replace(&mut self, node: u32) {
        let (config, room) = (self.config.clone(), self.room);
        let site = self.site(node);
        site.lives += 1;
        let me = Origin::of(node, site.incarnation, site.lives);
        site.replica = Some(Replica::new(me, "names".into(), config, room));
        site.alive.clear();
        site.arriving = None;
        site.seen.clear();
        site.scopes.clear();
        self.act(node, |replica| {
            assert_eq!(replica.open_scope(&SCOPE.into(), Keys::Unique), Ok(()));
            assert_eq!(replica.open_scope(&GROUPS.into(), Keys::Duplicate), Ok(()));
        });
    }

    /// Crashes a node and its processes.
    pub(super) fn crash(&mut self, node: u32) {
        self.site(node).replica = None;
    }

    pub(super) fn site(&mut self, node: u32) -> &mut Site {
        self.sites.get_mut(&node).expect("the node is one of ours")
    }

    pub(super) fn is_up(&self, node: u32) -> bool {
        self.sites[&node].replica.is_some()
    }

    pub(super) fn member(&self, node: u32) -> Member {
        Member {
            node: NodeId(node),
            incarnation: Incarnation(self.sites[&node].incarnation),
        }
    }

    /// Notifies a node of the members that are actually up.
    pub(super) fn introduce(&mut self, node: u32) {
        let up = self.sites.keys().copied().filter(|node| self.is_up(*node));
        let members = up.map(|node| self.member(node)).collect();
        self.tell(node, MemberUpdate::All(members));
    }

    pub(super) fn tell(&mut self, node: u32, update: MemberUpdate) {
        let now = self.now;
        self.act(node, |replica| replica.update_members(update, now));
        self.advance(node, self.dawdles);
    }

    /// Notifies node `at` that node `of` is down.
    pub(super) fn report_down(&mut self, at: u32, of: u32) {
        self.tell(at, MemberUpdate::Down(self.member(of)));
    }

    /// Notifies node `at` that node `of` is up.
    pub(super) fn report_up(&mut self, at: u32, of: u32) {
        self.tell(at, MemberUpdate::Up(self.member(of)));
    }

    /// Applies all or some of a node's received changes.
    fn advance(&mut self, node: u32, dawdles: bool) {
        let now = self.now;
        while self.act(node, |replica| replica.advance(3, now)) == Some(true) {
            if dawdles && self.rng.below(3) == 0 {
                return;
            }
        }
    }

    /// Cuts or restores the link between two nodes.
    pub(super) fn link(&mut self, one: u32, other: u32, whole: bool) {
        let link = (one.min(other), one.max(other));
        if whole {
            self.cut.remove(&link);
        } else {
            self.cut.insert(link);
        }
    }

    /// Partitions the nodes, so that each side considers the other dead.
    pub(super) fn split(&mut self, side: &[u32]) {
        let nodes = self.nodes();
        let (these, those): (Vec<u32>, Vec<u32>) =
            nodes.into_iter().partition(|node| side.contains(node));
        for one in &these {
            for other in &those {
                self.link(*one, *other, false);
                self.tell(*one, MemberUpdate::Down(self.member(*other)));
                self.tell(*other, MemberUpdate::Down(self.member(*one)));
            }
        }
    }

    /// Restores all links and sends every node the actual membership.
    pub(super) fn heal(&mut self) {
        self.cut.clear();
        for node in self.nodes() {
            self.introduce(node);
        }
    }

    /// Calls `act` on a node, if it is up, and processes the immediate effects.
    pub(super) fn act<T>(&mut self, node: u32, act: impl FnOnce(&mut Replica) -> T) -> Option<T> {
        let replica = self.site(node).replica.as_mut()?;
        let answer = act(replica);
        let effects = replica.effects();
        for effect in effects {
            self.perform(node, effect);
        }
        Some(answer)
    }

    /// As [`act`](Self::act), for a node that must be up.
    pub(super) fn on<T>(&mut self, node: u32, act: impl FnOnce(&mut Replica) -> T) -> T {
        self.act(node, act).expect("the node is up")
    }

    pub(super) fn replica(&self, node: u32) -> &Replica {
        self.sites[&node].replica.as_ref().expect("the node is up")
    }

    fn nodes(&self) -> Vec<u32> {
        self.sites.keys().copied().collect()
    }

    fn perform(&mut self, node: u32, effect: Effect) {
        match effect {
            Effect::OpenScope(scope, keys) => {
                let known = self.site(node).scopes.insert(scope, keys);
                assert_eq!(known, None, "a scope is opened once");
            }
            Effect::CloseScope(scope) => {
                let known = self.site(node).scopes.remove(&scope);
                assert!(known.is_some(), "a scope that is closed was open");
            }
            Effect::Change(change) => self.site(node).see(change),
            Effect::Refresh { entry, .. } => {
                let place = (entry.key.clone(), entry.process, entry.revision);
                let known = self.site(node).seen.insert(place, entry);
                assert!(known.is_some(), "what is refreshed is seen");
            }
            Effect::Arriving(of, _) => {
                let known = self.site(node).arriving.replace((of, BTreeMap::new()));
                assert!(known.is_none(), "nodes come in one after the other");
            }
            Effect::Arrived => {
                let arrived = self.site(node).arriving.take();
                let (_, arrived) = arrived.expect("it was coming in");
                let arrived = arrived.into_values().map(Change::Registered);
                arrived.for_each(|change| self.site(node).see(change));
            }
            Effect::Emit(fact) => self.site(node).facts.push(fact),
            Effect::Warn(what) => self.site(node).warnings.push(what),
            Effect::Exit(process, _) => self.exit(process),
            Effect::Send(to, body) => self.send(node, &[to], body),
            Effect::SendAll(to, body) => self.send(node, &to, body),
        }
    }

    fn send(&mut self, from: u32, to: &[NodeId], body: Body) {
        let Some(replica) = &self.sites[&from].replica else {
            return;
        };
        let (from_origin, clock) = (replica.me, replica.clock);
        let packet = Packet {
            from: from_origin,
            clock,
            body,
        };
        let bytes = Codec::of("names").encode(&packet);
        for to in to {
            self.sent = (self.sent.0 + 1, self.sent.1 + bytes.len());
            let bytes = bytes.clone();
            self.flights.push(Flight {
                from,
                to: to.0,
                bytes,
            });
        }
    }

    /// Delivers the message at this index, unless its link is cut.
    pub(super) fn deliver(&mut self, place: usize) {
        if let Some(node) = self.hand_in(place) {
            self.advance(node, self.dawdles);
        }
    }

    /// As `deliver`, without the receiver's deferred work. Returns the receiver.
    pub(super) fn hand_in(&mut self, place: usize) -> Option<u32> {
        let flight = self.flights.swap_remove(place);
        let link = (flight.from.min(flight.to), flight.from.max(flight.to));
        let lost = self.rng.below(100) < self.loss;
        if lost || self.cut.contains(&link) || !self.is_up(flight.to) {
            return None;
        }
        let packet = Codec::of("names").decode(&flight.bytes);
        let packet = packet.expect("it was one of ours");
        let now = self.now;
        self.act(flight.to, |replica| replica.receive(packet, now));
        Some(flight.to)
    }

    /// Delivers all messages, including those they trigger, in random order.
    pub(super) fn deliver_all(&mut self) {
        loop {
            while !self.flights.is_empty() {
                let place = self.rng.below(self.flights.len() as u64);
                self.deliver(usize::try_from(place).expect("few messages"));
            }
            for node in self.nodes() {
                self.advance(node, false);
            }
            if self.flights.is_empty() {
                return;
            }
        }
    }

    /// Flushes a node's pending changes.
    pub(super) fn flush(&mut self, node: u32) {
        self.act(node, Replica::flush);
    }

    pub(super) fn tick(&mut self, node: u32) {
        let (now, mut rng) = (self.now, self.rng.next_u64());
        self.act(node, |replica| {
            replica.tick(now, &mut |below| {
                rng = rng.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(17);
                rng % below
            });
        });
    }

    /// Runs one interval: every node flushes and compares summaries, and all messages are
    /// delivered.
    pub(super) fn round(&mut self) {
        let nodes = self.nodes();
        for node in &nodes {
            self.flush(*node);
        }
        self.deliver_all();
        self.now = self.now + Duration::from_millis(500);
        for node in &nodes {
            self.tick(*node);
        }
        self.deliver_all();
    }

    pub(super) fn rounds(&mut self, count: usize) {
        (0..count).for_each(|_| self.round());
    }

    pub(super) fn pass(&mut self, time: Duration) {
        self.now = self.now + time;
    }

    /// Flushes a node's pending changes and delivers all messages.
    pub(super) fn push(&mut self, node: u32) {
        self.flush(node);
        self.deliver_all();
    }

    pub(super) fn heal_and_settle(&mut self) {
        self.heal();
        self.settle();
    }

    /// Runs rounds until all nodes converge, and returns the number of rounds.
    ///
    /// # Panics
    ///
    /// Panics if the nodes do not converge within the round limit.
    pub(super) fn settle(&mut self) -> usize {
        let mut differ = String::new();
        for round in 0..200 {
            match self.disagreement() {
                None => return round,
                Some(what) => differ = what,
            }
            self.round();
        }
        panic!("no agreement: {differ}");
    }

    /// Starts a process on a node.
    pub(super) fn process(&mut self, node: u32) -> ProcessId {
        let site = self.site(node);
        site.processes += 1;
        let process = ProcessId {
            node: NodeId(node),
            incarnation: Incarnation(site.incarnation),
            local: site.processes,
        };
        site.alive.insert(process);
        process
    }

    /// Terminates a process.
    pub(super) fn exit(&mut self, process: ProcessId) {
        let node = process.node.0;
        if self.site(node).alive.remove(&process) {
            self.act(node, |replica| replica.process_exited(process));
        }
    }

    /// Registers a fresh process of a node.
    pub(super) fn register(
        &mut self,
        node: u32,
        scope: &str,
        name: &str,
    ) -> Result<ProcessId, RegistryError> {
        let process = self.process(node);
        let request = Registration::new(scope, name, process);
        self.ask(node, request).map(|_| process)
    }

    pub(super) fn ask(
        &mut self,
        node: u32,
        request: Registration,
    ) -> Result<Registered, RegistryError> {
        let alive = self.site(node).alive.clone();
        self.on(node, |replica| {
            replica.register(request, &|process| alive.contains(&process))
        })
    }

    pub(super) fn unregister(
        &mut self,
        node: u32,
        scope: &str,
        name: &str,
    ) -> Result<Entry, RegistryError> {
        let removal = Removal::new(scope, name);
        self.on(node, |replica| replica.unregister(&removal))
    }

    /// Registers a new process under a name that must be free in the node's view.
    #[track_caller]
    pub(super) fn claim(&mut self, node: u32, name: &str) -> ProcessId {
        self.register(node, SCOPE, name).expect("the name is free")
    }

    /// Claims the names `k0`, `k1` and so on.
    pub(super) fn claim_many(&mut self, node: u32, count: usize) {
        for number in 0..count {
            self.claim(node, &format!("k{number}"));
        }
    }

    /// Asserts that every node sees this holder of a unique name.
    #[track_caller]
    pub(super) fn assert_holder(&self, name: &str, holder: Option<ProcessId>) {
        for node in self.sites.keys() {
            assert_eq!(self.holder(*node, name), holder, "on n{node}");
        }
    }

    /// Returns the holder of a unique name, as seen by `node`.
    pub(super) fn holder(&self, node: u32, name: &str) -> Option<ProcessId> {
        let key = Key::new(SCOPE, name);
        let seen = self.sites[&node].seen.keys();
        let mut holders = seen.filter(|(seen, ..)| *seen == key);
        holders.next().map(|(_, process, _)| *process)
    }

    /// Returns the changes reported to a node's watchers since the last call.
    pub(super) fn changes(&mut self, node: u32) -> Vec<Change> {
        std::mem::take(&mut self.site(node).changes)
    }
}

impl Site {
    /// Returns whether a change must not be visible yet.
    fn is_hidden(&mut self, change: &Change) -> bool {
        let Some((node, entries)) = &mut self.arriving else {
            return false;
        };
        match change {
            Change::Registered(entry) if entry.process.node == *node => {
                entries.insert(entry.revision, entry.clone());
                true
            }
            Change::Unregistered { entry, .. } => entries.remove(&entry.revision).is_some(),
            Change::Registered(_) | Change::Updated { .. } => false,
        }
    }

    fn see(&mut self, change: Change) {
        if self.is_hidden(&change) {
            return;
        }
        let place = |entry: &Entry| (entry.key.clone(), entry.process, entry.revision);
        match &change {
            Change::Registered(entry) => {
                let keys = self.scopes.get(&entry.key.scope);
                let keys = keys.expect("a name is registered in an open scope");
                let known = self.seen.insert(place(entry), entry.clone());
                assert!(known.is_none(), "what is registered is new");
                let same = self.seen.keys().filter(|(key, ..)| *key == entry.key);
                let holders = same.count();
                assert!(*keys == Keys::Duplicate || holders == 1, "{}", entry.key);
            }
            Change::Updated { entry, before } => {
                let known = self
                    .seen
                    .iter()
                    .find(|(_, known)| (&known.key, known.process) == (&entry.key, entry.process));
                let (old, known) = known
                    .map(|(old, known)| (old.clone(), known.clone()))
                    .expect("what is updated is seen");
                assert!(known.metadata == *before && known.metadata != entry.metadata);
                self.seen.remove(&old);
                self.seen.insert(place(entry), entry.clone());
            }
            Change::Unregistered { entry, cause } => {
                let known = self.seen.remove(&place(entry));
                assert_eq!(known.as_ref(), Some(entry), "{cause}");
                if let Cause::Conflict { winner, .. } = cause {
                    assert_ne!(*winner, entry.process);
                }
            }
        }
        self.changes.push(change);
    }
}
