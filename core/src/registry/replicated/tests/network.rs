//! A test network of replicas, their messages and their readers' views.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::event::RegistryEvent;
use crate::label::Label;
use crate::membership::Member;
use crate::process::ProcessId;
use crate::registry::data::{
    Cause, Key, Keys, Registered, Registration, RegistryChange, RegistryEntry, RegistryError,
    Removal, Value,
};
use crate::registry::replicated::effect::Effect;
use crate::registry::replicated::replica::Replica;
use crate::registry::replicated::wire::{Body, Codec, Packet};
use crate::registry::replicated::{MemberUpdate, Origin, ReplicatedConfig};
use crate::runtime::{EntropyStream, Incarnation, NodeId, Timestamp};

type RegistryResult<T> = Result<T, RegistryError>;

/// A message in flight.
#[derive(Clone)]
pub(super) struct Message {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) bytes: Vec<u8>,
}

/// A node, up or not.
#[derive(Default)]
pub(super) struct TestNode {
    pub(super) replica: Option<Replica>,
    incarnation: u32,
    lives: u64,
    processes: u64,
    pub(super) alive: BTreeSet<ProcessId>,
    /// The entries of a joining node, which are not visible yet.
    arriving: Option<(NodeId, BTreeMap<u64, RegistryEntry>)>,
    /// The readers' view, derived only from changes.
    pub(super) seen: BTreeMap<(Key, ProcessId, u64), RegistryEntry>,
    pub(super) scopes: BTreeMap<Label, Keys>,
    /// Changes and events reported since they were last taken.
    pub(super) changes: Vec<RegistryChange>,
    pub(super) events: Vec<RegistryEvent>,
    pub(super) warnings: Vec<Label>,
}

/// The amount of traffic sent by all nodes.
#[derive(Clone, Copy, Default)]
pub(super) struct TrafficCount {
    pub(super) messages: usize,
    pub(super) bytes: usize,
}

/// Some nodes and the messages between them.
pub(super) struct Network {
    pub(super) test_nodes: BTreeMap<u32, TestNode>,
    pub(super) in_flight: Vec<Message>,
    /// Links that drop all messages, as (lower node, higher node).
    pub(super) cut: BTreeSet<(u32, u32)>,
    pub(super) now: Timestamp,
    pub(super) rng: EntropyStream,
    pub(super) config: Arc<ReplicatedConfig>,
    pub(super) payload_max: usize,
    pub(super) sent: TrafficCount,
    /// The percentage of messages lost.
    pub(super) loss: u64,
    /// Whether nodes sometimes defer applying remote changes.
    pub(super) defers_work: bool,
}

pub(super) const SCOPE: &str = "s";
pub(super) const GROUPS: &str = "g";

/// Returns the default configuration after `change`.
pub(super) fn configured(change: impl FnOnce(&mut ReplicatedConfig)) -> ReplicatedConfig {
    let mut config = ReplicatedConfig::default();
    change(&mut config);
    config
}

impl Network {
    /// Creates nodes that know each other, with both scopes open on all of them.
    pub(super) fn new(nodes: u32, config: ReplicatedConfig) -> Self {
        Self::with_payload_max(nodes, config, 400)
    }

    /// As `new`, with the default configuration.
    pub(super) fn with_nodes(nodes: u32) -> Self {
        Self::new(nodes, ReplicatedConfig::default())
    }

    /// As `new`, with messages of about `payload_max` bytes.
    pub(super) fn with_payload_max(
        nodes: u32,
        config: ReplicatedConfig,
        payload_max: usize,
    ) -> Self {
        let mut network = Self::unconnected(0, config);
        network.payload_max = payload_max;
        for node in 1..=nodes {
            network.start(node);
        }
        network.heal_and_settle();
        network
    }

    /// Creates nodes that do not know each other.
    pub(super) fn unconnected(nodes: u32, config: ReplicatedConfig) -> Self {
        let mut network = Self {
            test_nodes: BTreeMap::new(),
            in_flight: Vec::new(),
            cut: BTreeSet::new(),
            now: Timestamp(1),
            rng: EntropyStream::from_seed([7; 32]),
            config: Arc::new(config),
            payload_max: 400,
            sent: TrafficCount::default(),
            loss: 0,
            defers_work: false,
        };
        for node in 1..=nodes {
            network.start(node);
        }
        network
    }

    /// Starts or restarts a node with a higher incarnation.
    pub(super) fn start(&mut self, node: u32) {
        self.test_nodes.entry(node).or_default().incarnation += 1;
        self.replace(node);
    }

    /// Gives a node a fresh replica within its incarnation.
    pub(super) fn replace(&mut self, node: u32) {
        let config = self.config.clone();
        let payload_max = self.payload_max;
        let test_node = self.node(node);
        test_node.lives += 1;
        let me = Origin::from_parts(node, test_node.incarnation, test_node.lives);
        test_node.replica = Some(Replica::new(me, "names".into(), config, payload_max));
        test_node.alive.clear();
        test_node.arriving = None;
        test_node.seen.clear();
        test_node.scopes.clear();
        self.try_on(node, |replica| {
            assert_eq!(replica.open_scope(&SCOPE.into(), Keys::Unique), Ok(()));
            assert_eq!(replica.open_scope(&GROUPS.into(), Keys::Duplicate), Ok(()));
        });
    }

    /// Crashes a node and its processes.
    pub(super) fn crash(&mut self, node: u32) {
        self.node(node).replica = None;
    }

    pub(super) fn node(&mut self, node: u32) -> &mut TestNode {
        self.test_nodes.get_mut(&node).expect("the node exists")
    }

    pub(super) fn is_up(&self, node: u32) -> bool {
        self.test_nodes[&node].replica.is_some()
    }

    pub(super) fn member(&self, node: u32) -> Member {
        Member {
            node: NodeId(node),
            incarnation: Incarnation(self.test_nodes[&node].incarnation),
        }
    }

    /// Notifies a node of the members that are actually up.
    pub(super) fn introduce(&mut self, node: u32) {
        let up = self.nodes().into_iter().filter(|node| self.is_up(*node));
        let members = up.map(|node| self.member(node)).collect();
        self.send_update(node, MemberUpdate::All(members));
    }

    pub(super) fn send_update(&mut self, node: u32, update: MemberUpdate) {
        let now = self.now;
        self.try_on(node, |replica| replica.update_members(update, now));
        self.advance(node, self.defers_work);
    }

    /// Notifies node `at` that node `of` is down.
    pub(super) fn report_down(&mut self, at: u32, of: u32) {
        self.send_update(at, MemberUpdate::Down(self.member(of)));
    }

    /// Notifies node `at` that node `of` is up.
    pub(super) fn report_up(&mut self, at: u32, of: u32) {
        self.send_update(at, MemberUpdate::Up(self.member(of)));
    }

    /// Applies all or some of a node's received changes.
    fn advance(&mut self, node: u32, defers_work: bool) {
        let now = self.now;
        while self.try_on(node, |replica| replica.advance(3, now)) == Some(true) {
            if defers_work && self.rng.below(3) == 0 {
                return;
            }
        }
    }

    /// Cuts or restores the link between two nodes.
    pub(super) fn link(&mut self, one: u32, other: u32, connected: bool) {
        let link = (one.min(other), one.max(other));
        if connected {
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
                self.report_down(*one, *other);
                self.report_down(*other, *one);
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

    /// Calls `f` on a node, if it is up, and processes the immediate effects.
    pub(super) fn try_on<T>(&mut self, node: u32, f: impl FnOnce(&mut Replica) -> T) -> Option<T> {
        let replica = self.node(node).replica.as_mut()?;
        let result = f(replica);
        for effect in replica.effects() {
            self.perform(node, effect);
        }
        Some(result)
    }

    /// As [`try_on`](Self::try_on), for a node that must be up.
    pub(super) fn on<T>(&mut self, node: u32, f: impl FnOnce(&mut Replica) -> T) -> T {
        self.try_on(node, f).expect("the node is up")
    }

    pub(super) fn replica(&self, node: u32) -> &Replica {
        let replica = self.test_nodes[&node].replica.as_ref();
        replica.expect("the node is up")
    }

    fn nodes(&self) -> Vec<u32> {
        self.test_nodes.keys().copied().collect()
    }

    fn perform(&mut self, node: u32, effect: Effect) {
        match effect {
            Effect::OpenScope(scope, keys) => {
                let known = self.node(node).scopes.insert(scope, keys);
                assert_eq!(known, None, "a scope is opened once");
            }
            Effect::CloseScope(scope) => {
                let known = self.node(node).scopes.remove(&scope);
                assert!(known.is_some(), "only an open scope is closed");
            }
            Effect::Change(change) => self.node(node).apply(change),
            Effect::Refresh { entry, .. } => {
                let index = (entry.key.clone(), entry.process, entry.revision);
                let known = self.node(node).seen.insert(index, entry);
                assert!(known.is_some(), "a refreshed entry is visible");
            }
            Effect::Arriving(of, _) => {
                let known = self.node(node).arriving.replace((of, BTreeMap::new()));
                assert!(known.is_none(), "snapshots are applied one at a time");
            }
            Effect::Arrived => {
                let arrived = self.node(node).arriving.take();
                let (_, arrived) = arrived.expect("a snapshot is being applied");
                let arrived = arrived.into_values().map(RegistryChange::Registered);
                arrived.for_each(|change| self.node(node).apply(change));
            }
            Effect::Emit(event) => self.node(node).events.push(event),
            Effect::Warn(what) => self.node(node).warnings.push(what),
            Effect::Exit(process, _) => self.exit(process),
            Effect::Send(to, body) => self.send(node, &[to], body),
            Effect::SendAll(to, body) => self.send(node, &to, body),
        }
    }

    fn send(&mut self, from: u32, to: &[NodeId], body: Body) {
        let Some(replica) = &self.test_nodes[&from].replica else {
            return;
        };
        let packet = Packet {
            from: replica.me,
            clock: replica.clock,
            body,
        };
        let bytes = Codec::new("names").encode(&packet);
        for &NodeId(to) in to {
            self.sent.messages += 1;
            self.sent.bytes += bytes.len();
            let bytes = bytes.clone();
            self.in_flight.push(Message { from, to, bytes });
        }
    }

    /// Delivers the message at this index, unless its link is cut.
    pub(super) fn deliver(&mut self, index: usize) {
        if let Some(node) = self.receive(index) {
            self.advance(node, self.defers_work);
        }
    }

    /// Delivers the first message that matches. Returns `false` if there is none.
    pub(super) fn deliver_first(&mut self, matches: impl Fn(&Message) -> bool) -> bool {
        let index = self.in_flight.iter().position(matches);
        index.inspect(|index| self.deliver(*index)).is_some()
    }

    /// As `deliver`, without the receiver's deferred work. Returns the receiver.
    pub(super) fn receive(&mut self, index: usize) -> Option<u32> {
        let message = self.in_flight.swap_remove(index);
        let link = (message.from.min(message.to), message.from.max(message.to));
        let lost = self.rng.below(100) < self.loss;
        if lost || self.cut.contains(&link) || !self.is_up(message.to) {
            return None;
        }
        let packet = Codec::new("names").decode(&message.bytes);
        let packet = packet.expect("the packet is valid");
        let now = self.now;
        self.try_on(message.to, |replica| replica.receive(packet, now));
        Some(message.to)
    }

    /// Delivers all messages, including those they trigger, in random order.
    pub(super) fn deliver_all(&mut self) {
        loop {
            while !self.in_flight.is_empty() {
                let index = self.rng.below(self.in_flight.len() as u64);
                self.deliver(usize::try_from(index).expect("few messages"));
            }
            for node in self.nodes() {
                self.advance(node, false);
            }
            if self.in_flight.is_empty() {
                return;
            }
        }
    }

    /// Flushes a node's pending changes.
    pub(super) fn flush(&mut self, node: u32) {
        self.try_on(node, Replica::flush);
    }

    pub(super) fn tick(&mut self, node: u32) {
        let now = self.now;
        let mut rng = self.rng.next_u64();
        self.try_on(node, |replica| {
            replica.tick(now, &mut |below| {
                rng = rng.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(17);
                rng % below
            });
        });
    }

    /// Runs one interval: every node flushes and compares summaries, and all messages are
    /// delivered.
    pub(super) fn round(&mut self) {
        for node in self.nodes() {
            self.flush(node);
        }
        self.deliver_all();
        self.pass(Duration::from_millis(500));
        for node in self.nodes() {
            self.tick(node);
        }
        self.deliver_all();
    }

    pub(super) fn rounds(&mut self, count: usize) {
        for _ in 0..count {
            self.round();
        }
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
            match self.divergence() {
                None => return round,
                Some(what) => differ = what,
            }
            self.round();
        }
        panic!("no convergence: {differ}");
    }

    /// Starts a process on a node.
    pub(super) fn process(&mut self, node: u32) -> ProcessId {
        let test_node = self.node(node);
        test_node.processes += 1;
        let process = ProcessId {
            node: NodeId(node),
            incarnation: Incarnation(test_node.incarnation),
            local: test_node.processes,
        };
        test_node.alive.insert(process);
        process
    }

    pub(super) fn is_alive(&self, process: ProcessId) -> bool {
        self.test_nodes[&process.node.0].alive.contains(&process)
    }

    /// Terminates a process.
    pub(super) fn exit(&mut self, process: ProcessId) {
        let node = process.node.0;
        if self.node(node).alive.remove(&process) {
            self.try_on(node, |replica| replica.process_exited(process));
        }
    }

    /// Registers a fresh process of a node.
    pub(super) fn register(
        &mut self,
        node: u32,
        scope: &str,
        name: &str,
    ) -> RegistryResult<ProcessId> {
        let process = self.process(node);
        let request = Registration::new(scope, name, process);
        self.submit(node, request).map(|_| process)
    }

    pub(super) fn submit(
        &mut self,
        node: u32,
        request: Registration,
    ) -> RegistryResult<Registered> {
        let alive = self.node(node).alive.clone();
        self.on(node, |replica| {
            replica.register(request, &|process| alive.contains(&process))
        })
    }

    pub(super) fn unregister(
        &mut self,
        node: u32,
        scope: &str,
        name: &str,
    ) -> RegistryResult<RegistryEntry> {
        let removal = Removal::new(scope, name);
        self.on(node, |replica| replica.unregister(&removal))
    }

    pub(super) fn open(&mut self, node: u32, scope: &str, keys: Keys) -> RegistryResult<()> {
        self.on(node, |replica| replica.open_scope(&scope.into(), keys))
    }

    pub(super) fn write_meta(
        &mut self,
        node: u32,
        field: &str,
        value: Option<Value>,
    ) -> RegistryResult<Option<Value>> {
        self.on(node, |replica| replica.write_meta(field.into(), value))
    }

    /// Registers a new process under a name that must be free in the node's view.
    #[track_caller]
    pub(super) fn claim(&mut self, node: u32, name: &str) -> ProcessId {
        self.register(node, SCOPE, name).expect("the name is free")
    }

    /// Unregisters a name that a process of the node must hold.
    #[track_caller]
    pub(super) fn release(&mut self, node: u32, name: &str) {
        self.unregister(node, SCOPE, name).unwrap();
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
        for node in self.test_nodes.keys() {
            assert_eq!(self.holder(*node, name), holder, "on n{node}");
        }
    }

    /// Returns the holder of a unique name, as seen by `node`.
    pub(super) fn holder(&self, node: u32, name: &str) -> Option<ProcessId> {
        let key = Key::new(SCOPE, name);
        let seen = self.test_nodes[&node].seen.keys();
        let mut holders = seen.filter(|(seen, ..)| *seen == key);
        holders.next().map(|(_, process, _)| *process)
    }

    /// Returns the changes reported to a node's watchers since the last call.
    pub(super) fn changes(&mut self, node: u32) -> Vec<RegistryChange> {
        std::mem::take(&mut self.node(node).changes)
    }
}

impl TestNode {
    /// Returns whether a change must not be visible yet.
    fn is_hidden(&mut self, change: &RegistryChange) -> bool {
        let Some((node, entries)) = &mut self.arriving else {
            return false;
        };
        match change {
            RegistryChange::Registered(entry) if entry.process.node == *node => {
                entries.insert(entry.revision, entry.clone());
                true
            }
            RegistryChange::Unregistered { entry, .. } => entries.remove(&entry.revision).is_some(),
            RegistryChange::Registered(_) | RegistryChange::Updated { .. } => false,
        }
    }

    fn apply(&mut self, change: RegistryChange) {
        if self.is_hidden(&change) {
            return;
        }
        let index = |entry: &RegistryEntry| (entry.key.clone(), entry.process, entry.revision);
        match &change {
            RegistryChange::Registered(entry) => {
                let keys = self.scopes.get(&entry.key.scope);
                let keys = keys.expect("a name is registered in an open scope");
                let known = self.seen.insert(index(entry), entry.clone());
                assert!(known.is_none(), "a registered entry is new");
                let same = self.seen.keys().filter(|(key, ..)| *key == entry.key);
                let holders = same.count();
                assert!(*keys == Keys::Duplicate || holders == 1, "{}", entry.key);
            }
            RegistryChange::Updated { entry, before } => {
                let mut seen = self.seen.keys();
                let old =
                    seen.find(|(key, process, _)| (key, *process) == (&entry.key, entry.process));
                let old = old.expect("an updated entry is visible").clone();
                let known = self.seen.remove(&old).unwrap();
                assert!(known.metadata == *before && known.metadata != entry.metadata);
                self.seen.insert(index(entry), entry.clone());
            }
            RegistryChange::Unregistered { entry, cause } => {
                let known = self.seen.remove(&index(entry));
                assert_eq!(known.as_ref(), Some(entry), "{cause}");
                if let Cause::Conflict { winner, .. } = cause {
                    assert_ne!(*winner, entry.process);
                }
            }
        }
        self.changes.push(change);
    }
}
