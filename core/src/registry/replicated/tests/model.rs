//! Randomized tests against a reference model: readers see the union of all owners'
//! entries, and the best claim for each unique name.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use proptest::prelude::*;

use super::network::{GROUPS, Network, SCOPE, TestNode};
use crate::process::ProcessId;
use crate::registry::data::{Key, Keys, Metadata, Registration, RegistryEntry, Update, Value};
use crate::registry::replicated::ReplicatedConfig;
use crate::registry::replicated::conflict::{RankedClaim, decide};
use crate::registry::replicated::inspection::audit;
use crate::registry::replicated::replica::Replica;
use crate::registry::replicated::row::Row;

/// A registry entry without its node-local fields.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct VisibleEntry {
    key: Key,
    process: ProcessId,
    metadata: Metadata,
}

impl From<&Row> for VisibleEntry {
    fn from(row: &Row) -> Self {
        Self {
            key: row.claim.key.clone(),
            process: row.claim.process,
            metadata: row.metadata.clone(),
        }
    }
}

impl From<&RegistryEntry> for VisibleEntry {
    fn from(entry: &RegistryEntry) -> Self {
        Self {
            key: entry.key.clone(),
            process: entry.process,
            metadata: entry.metadata.clone(),
        }
    }
}

/// A reader's view, as a multiset: a process can join a group more than once.
type EntryCounts = BTreeMap<VisibleEntry, usize>;

fn count_entries(entries: impl Iterator<Item = VisibleEntry>) -> EntryCounts {
    let mut counts = EntryCounts::new();
    for entry in entries {
        *counts.entry(entry).or_insert(0) += 1;
    }
    counts
}

impl Network {
    fn live_replicas(&self) -> impl Iterator<Item = &Replica> {
        self.live_nodes().map(|(_, _, replica)| replica)
    }

    fn live_nodes(&self) -> impl Iterator<Item = (u32, &TestNode, &Replica)> {
        let nodes = self.test_nodes.iter();
        nodes.filter_map(|(node, state)| Some((*node, state, state.replica.as_ref()?)))
    }

    /// Returns `true` if `one` wins a conflict with `other`.
    fn wins(&self, one: &Row, other: &Row) -> bool {
        let resolver = self.config.resolver.as_ref();
        let one = RankedClaim::new(&one.claim, resolver);
        let other = RankedClaim::new(&other.claim, resolver);
        decide(one, other).order.is_lt()
    }

    /// Returns the expected view according to the owners, and the names that are still
    /// contested.
    fn expected_view(&self) -> (EntryCounts, Vec<Key>) {
        let mut winners: BTreeMap<&Key, &Row> = BTreeMap::new();
        let mut group_members: Vec<&Row> = Vec::new();
        let mut contested = Vec::new();
        for replica in self.live_replicas() {
            for row in replica.own.rows.values() {
                let key = &row.claim.key;
                if replica.own.scopes[&key.scope].keys == Keys::Duplicate {
                    group_members.push(row);
                    continue;
                }
                if let Some(winner) = winners.get(key) {
                    contested.push(key.clone());
                    if self.wins(winner, row) {
                        continue;
                    }
                }
                winners.insert(key, row);
            }
        }
        let visible = winners.into_values().chain(group_members);
        (count_entries(visible.map(VisibleEntry::from)), contested)
    }

    /// Describes how the live nodes differ from each other or from their rows, if they do.
    pub(super) fn divergence(&self) -> Option<String> {
        let (expected_view, contested) = self.expected_view();
        if !contested.is_empty() {
            return Some(format!("held twice: {contested:?}"));
        }
        let mut meta: Option<BTreeMap<_, _>> = None;
        let summaries: BTreeSet<u64> = self.live_replicas().map(Replica::summary).collect();
        if summaries.len() > 1 {
            return Some("the summaries differ".to_owned());
        }
        for (node, test_node, replica) in self.live_nodes() {
            let seen = count_entries(test_node.seen.values().map(VisibleEntry::from));
            if seen != expected_view {
                return Some(format!("n{node} sees {seen:?}, expected {expected_view:?}"));
            }
            let fields: BTreeMap<_, _> = replica.meta.present().collect();
            if meta.get_or_insert_with(|| fields.clone()) != &fields {
                return Some(format!("n{node} has fields {fields:?}, others {meta:?}"));
            }
        }
        None
    }

    /// Checks the invariants that hold even before convergence.
    fn audit(&self) {
        for (node, test_node, replica) in self.live_nodes() {
            if replica.has_bulk_work() {
                continue;
            }
            let problems = audit(replica, &|row| test_node.alive.contains(&row.claim.process));
            assert!(problems.is_empty(), "n{node}: {problems:#?}");
            assert_eq!(test_node.seen.len(), replica.view.visible_count());
        }
    }
}

/// One test step. Indexes are taken modulo the number of candidates.
#[derive(Debug, Clone)]
enum Action {
    Request(u32, Request),
    Traffic(Traffic),
    Fault(Fault),
}

/// A request from a local caller.
#[derive(Debug, Clone, Copy)]
enum Request {
    Register { name: u8, priority: i8 },
    Join { name: u8 },
    Unregister { name: u8 },
    Update { name: u8, value: i64 },
    Exit { which: usize },
    PutMeta { field: u8, value: i64 },
    DeleteMeta { field: u8 },
    CloseScope,
    OpenScope,
}

/// A message delivery or timer step.
#[derive(Debug, Clone)]
enum Traffic {
    Flush { node: u32 },
    Tick { node: u32 },
    Deliver { index: usize, times: u8 },
    Drop { index: usize, times: u8 },
    Duplicate { index: usize },
    AdvanceTime { intervals: u8 },
}

/// A fault, or the recovery from one.
#[derive(Debug, Clone)]
enum Fault {
    /// Separates the nodes in `mask` from the others. Bit 0 is node 1.
    Partition { mask: u8 },
    /// Drops all messages between two nodes.
    CutLink { one: u32, other: u32 },
    /// Restores all links.
    Heal,
    /// Stops a node.
    Crash { node: u32 },
    /// Starts a node with a new incarnation.
    Restart { node: u32 },
    /// Gives a node a fresh replica within its incarnation.
    Replace { node: u32 },
    /// The membership of `observer` reports `subject` as down, whether or not it is.
    ReportDown { observer: u32, subject: u32 },
    /// The membership of `observer` reports `subject` as up.
    ReportUp { observer: u32, subject: u32 },
}

const NODES: Range<u32> = 1..6;
const NAMES: Range<u8> = 0..4;
const FIELDS: Range<u8> = 0..2;

/// Each weight is the sum of the weights in the nested strategy.
fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        20 => (NODES, request()).prop_map(|(node, request)| Action::Request(node, request)),
        28 => traffic().prop_map(Action::Traffic),
        13 => fault().prop_map(Action::Fault),
    ]
}

fn request() -> impl Strategy<Value = Request> {
    prop_oneof![
        6 => (NAMES, -1..2_i8).prop_map(|(name, priority)| Request::Register { name, priority }),
        2 => NAMES.prop_map(|name| Request::Join { name }),
        3 => NAMES.prop_map(|name| Request::Unregister { name }),
        3 => (NAMES, 0..3_i64).prop_map(|(name, value)| Request::Update { name, value }),
        2 => any::<usize>().prop_map(|which| Request::Exit { which }),
        1 => (FIELDS, 0..5_i64).prop_map(|(field, value)| Request::PutMeta { field, value }),
        1 => FIELDS.prop_map(|field| Request::DeleteMeta { field }),
        1 => Just(Request::CloseScope),
        1 => Just(Request::OpenScope),
    ]
}

fn traffic() -> impl Strategy<Value = Traffic> {
    let index = any::<usize>;
    prop_oneof![
        6 => NODES.prop_map(|node| Traffic::Flush { node }),
        4 => NODES.prop_map(|node| Traffic::Tick { node }),
        12 => (index(), 1..20_u8).prop_map(|(index, times)| Traffic::Deliver { index, times }),
        2 => (index(), 1..4_u8).prop_map(|(index, times)| Traffic::Drop { index, times }),
        2 => index().prop_map(|index| Traffic::Duplicate { index }),
        2 => (1..6_u8).prop_map(|intervals| Traffic::AdvanceTime { intervals }),
    ]
}

fn fault() -> impl Strategy<Value = Fault> {
    prop_oneof![
        2 => (0..32_u8).prop_map(|mask| Fault::Partition { mask }),
        1 => (NODES, NODES).prop_map(|(one, other)| Fault::CutLink { one, other }),
        2 => Just(Fault::Heal),
        1 => NODES.prop_map(|node| Fault::Crash { node }),
        2 => NODES.prop_map(|node| Fault::Restart { node }),
        1 => NODES.prop_map(|node| Fault::Replace { node }),
        2 => (NODES, NODES).prop_map(|(observer, subject)| Fault::ReportDown { observer, subject }),
        2 => (NODES, NODES).prop_map(|(observer, subject)| Fault::ReportUp { observer, subject }),
    ]
}

impl Network {
    fn apply_request(&mut self, node: u32, action: Request) {
        let name_of = |name: u8| format!("k{name}");
        match action {
            Request::Exit { which } => {
                let alive = &self.node(node).alive;
                if let Some(&process) = alive.iter().nth(which % alive.len().max(1)) {
                    self.exit(process);
                }
            }
            _ if !self.is_up(node) => {}
            Request::Register { name, priority } => {
                let request = Registration::new(SCOPE, name_of(name), self.process(node));
                // Rejected if the name is held or the scope is closed.
                drop(self.submit(node, request.priority(i32::from(priority))));
            }
            Request::Join { name } => drop(self.register(node, GROUPS, &name_of(name))),
            Request::Unregister { name } => drop(self.unregister(node, SCOPE, &name_of(name))),
            Request::Update { name, value } => {
                let update =
                    Update::replace(SCOPE, name_of(name), Metadata::new().with("v", value));
                drop(self.on(node, |replica| replica.update(update)));
            }
            Request::PutMeta { field, value } => {
                drop(self.write_meta(node, &name_of(field), Some(Value::Int(value))));
            }
            Request::DeleteMeta { field } => drop(self.write_meta(node, &name_of(field), None)),
            Request::CloseScope => {
                drop(self.on(node, |replica| replica.close_scope(&SCOPE.into())));
            }
            Request::OpenScope => drop(self.open(node, SCOPE, Keys::Unique)),
        }
    }

    /// Applies a message delivery or timer step.
    fn apply_traffic(&mut self, action: &Traffic) {
        match action {
            Traffic::Flush { node } => self.flush(self.node_of(*node)),
            Traffic::Tick { node } => self.tick(self.node_of(*node)),
            Traffic::Deliver { index, times } => {
                for _ in 0..*times {
                    if !self.in_flight.is_empty() {
                        self.deliver(self.index_of(*index));
                    }
                }
            }
            Traffic::Drop { index, times } => {
                for _ in 0..*times {
                    if !self.in_flight.is_empty() {
                        self.in_flight.swap_remove(self.index_of(*index));
                    }
                }
            }
            Traffic::Duplicate { index } => {
                if let Some(message) = self.in_flight.get(self.index_of(*index)) {
                    self.in_flight.push(message.clone());
                }
            }
            Traffic::AdvanceTime { intervals } => {
                self.pass(Duration::from_millis(500) * u32::from(*intervals));
            }
        }
    }

    /// Injects a fault.
    fn inject(&mut self, action: &Fault) {
        let nodes = u32::try_from(self.test_nodes.len()).expect("few nodes");
        match action {
            Fault::Partition { mask } => {
                let side = (1..=nodes).filter(|node| mask & (1 << (node - 1)) != 0);
                self.split(&side.collect::<Vec<u32>>());
            }
            Fault::CutLink { one, other } => {
                self.link(self.node_of(*one), self.node_of(*other), false);
            }
            Fault::Heal => self.heal(),
            Fault::Crash { node } => self.crash(self.node_of(*node)),
            Fault::Restart { node } => {
                self.crash(self.node_of(*node));
                self.start(self.node_of(*node));
                self.introduce(self.node_of(*node));
            }
            Fault::Replace { node } => {
                let node = self.node_of(*node);
                if self.is_up(node) {
                    self.try_on(node, Replica::end);
                    self.replace(node);
                    self.introduce(node);
                }
            }
            Fault::ReportDown { observer, subject } => {
                self.report_down(self.node_of(*observer), self.node_of(*subject));
            }
            Fault::ReportUp { observer, subject } => {
                self.report_up(self.node_of(*observer), self.node_of(*subject));
            }
        }
    }

    /// Maps a generated node number to a node of this network.
    fn node_of(&self, node: u32) -> u32 {
        (node - 1) % u32::try_from(self.test_nodes.len()).expect("few nodes") + 1
    }

    /// Maps a generated index to a message in flight.
    fn index_of(&self, index: usize) -> usize {
        index % self.in_flight.len().max(1)
    }
}

/// Maximum number of rounds for three to five nodes to converge after healing.
const ROUNDS_MAX: usize = 24;

/// The same limit while messages are still being lost.
const LOSSY_ROUNDS_MAX: usize = 6 * ROUNDS_MAX;

/// The largest batch size with which nodes also defer applying remote changes.
const SMALL_BATCH_MAX: usize = 2;

/// The settings of one test case.
#[derive(Clone, Copy)]
struct Parameters {
    nodes: u32,
    log_len: usize,
    payload_max: usize,
    /// The percentage of messages lost after the faults are healed.
    loss: u64,
    batch: usize,
}

fn run_actions(parameters: Parameters, actions: &[Action]) {
    let Parameters { nodes, loss, .. } = parameters;
    let mut config = ReplicatedConfig::default().log(parameters.log_len, 1 << 20);
    config.apply_batch_max = parameters.batch;
    let mut network = Network::with_payload_max(nodes, config, parameters.payload_max);
    network.defers_work = parameters.batch <= SMALL_BATCH_MAX;
    for action in actions {
        match action {
            Action::Request(node, request) => {
                network.apply_request(network.node_of(*node), *request);
            }
            Action::Traffic(traffic) => network.apply_traffic(traffic),
            Action::Fault(fault) => network.inject(fault),
        }
        network.audit();
    }
    // Heal all faults except some message loss, and restart crashed nodes.
    for node in 1..=nodes {
        if !network.is_up(node) {
            network.start(node);
        }
        drop(network.open(node, SCOPE, Keys::Unique));
    }
    network.heal();
    network.loss = loss;
    let rounds = network.settle();
    network.audit();
    let rounds_max = match loss {
        0 => ROUNDS_MAX,
        _ => LOSSY_ROUNDS_MAX,
    };
    assert!(rounds <= rounds_max, "convergence took {rounds} rounds");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(crate::__private::few_or_all(40, 400)))]

    #[test]
    fn replicas_converge_after_any_faults_are_healed(
        nodes in 3..6_u32,
        log_len in prop_oneof![Just(3_usize), Just(1_000)],
        payload_max in prop_oneof![Just(20_usize), Just(1_000)],
        loss in prop_oneof![Just(0_u64), Just(20)],
        batch in prop_oneof![Just(1_usize), Just(2), Just(256)],
        actions in prop::collection::vec(action(), 1..120),
    ) {
        run_actions(Parameters { nodes, log_len, payload_max, loss, batch }, &actions);
    }
}
