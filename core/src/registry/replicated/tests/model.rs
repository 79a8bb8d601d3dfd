//! Randomized tests against a reference model: readers see the union of all owners'
//! entries, and the best claim for each unique name.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proptest::prelude::*;

use super::network::{GROUPS, Network, SCOPE};
use crate::process::ProcessId;
use crate::registry::data::{Key, Keys, Metadata, Registration, Update, Value};
use crate::registry::replicated::ReplicatedConfig;
use crate::registry::replicated::conflict::{Rank, decide};
use crate::registry::replicated::inspection::audit;
use crate::registry::replicated::replica::Replica;
use crate::registry::replicated::row::Row;

/// A reader's view: names with holders and metadata, without node-local fields.
type Seen = BTreeSet<(Key, ProcessId, Metadata, usize)>;

fn counted(all: impl Iterator<Item = (Key, ProcessId, Metadata)>) -> Seen {
    let mut counts = BTreeMap::new();
    for item in all {
        *counts.entry(item).or_insert(0) += 1;
    }
    let all = counts.into_iter();
    all.map(|((key, process, metadata), count)| (key, process, metadata, count))
        .collect()
}

impl Network {
    /// Returns the expected view according to the owners, and the names that are still
    /// contested.
    fn expected_view(&self) -> (Seen, Vec<Key>) {
        let mut names: BTreeMap<Key, &Row> = BTreeMap::new();
        let mut groups = Vec::new();
        let mut contested = Vec::new();
        for replica in self
            .test_nodes
            .values()
            .filter_map(|test_node| test_node.replica.as_ref())
        {
            for row in replica.own.rows.values() {
                let key = row.claim.key.clone();
                if replica.own.scopes[&key.scope].keys == Keys::Duplicate {
                    groups.push((key, row.claim.process, row.metadata.clone()));
                    continue;
                }
                let rank = |row: &Row| Rank::of(&row.claim, self.config.resolver.as_ref()).0;
                let best = match names.get(&key) {
                    None => &**row,
                    Some(known) => {
                        contested.push(key.clone());
                        let order = decide((&known.claim, rank(known)), (&row.claim, rank(row))).0;
                        if order.is_lt() { known } else { &**row }
                    }
                };
                names.insert(key, best);
            }
        }
        let names = names.into_iter();
        let names = names.map(|(key, row)| (key, row.claim.process, row.metadata.clone()));
        (counted(names.chain(groups)), contested)
    }

    /// Describes how the live nodes differ from each other or from their rows, if they do.
    pub(super) fn divergence(&self) -> Option<String> {
        let (expected_view, contested) = self.expected_view();
        if !contested.is_empty() {
            return Some(format!("held twice: {contested:?}"));
        }
        let mut meta: Option<BTreeMap<_, _>> = None;
        let replicas = self
            .test_nodes
            .values()
            .filter_map(|test_node| test_node.replica.as_ref());
        let summaries: BTreeSet<u64> = replicas.map(Replica::summary).collect();
        if summaries.len() > 1 {
            return Some("the summaries differ".to_owned());
        }
        for (node, test_node) in &self.test_nodes {
            let Some(replica) = &test_node.replica else {
                continue;
            };
            let entries = test_node.seen.values();
            let seen = counted(
                entries.map(|entry| (entry.key.clone(), entry.process, entry.metadata.clone())),
            );
            if seen != expected_view {
                return Some(format!("n{node} sees {seen:?}, expected {expected_view:?}"));
            }
            let fields = replica.meta.present();
            let fields: BTreeMap<_, _> = fields
                .map(|(field, value)| (field.clone(), value.clone()))
                .collect();
            if meta.get_or_insert_with(|| fields.clone()) != &fields {
                return Some(format!(
                    "n{node} has the fields {fields:?}, others {meta:?}"
                ));
            }
        }
        None
    }

    /// Checks the invariants that hold even before convergence.
    fn audit(&self) {
        for (node, test_node) in &self.test_nodes {
            let Some(replica) = &test_node.replica else {
                continue;
            };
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
    Request(Request),
    Traffic(Traffic),
    Fault(Fault),
}

/// A request from a local caller.
#[derive(Debug, Clone)]
enum Request {
    Register { node: u32, name: u8, priority: i8 },
    Join { node: u32, name: u8 },
    Unregister { node: u32, name: u8 },
    Update { node: u32, name: u8, value: i64 },
    Exit { node: u32, which: usize },
    PutMeta { node: u32, field: u8, value: i64 },
    DeleteMeta { node: u32, field: u8 },
    CloseScope { node: u32 },
    OpenScope { node: u32 },
}

/// A message delivery or timer step.
#[derive(Debug, Clone)]
enum Traffic {
    Flush { node: u32 },
    Tick { node: u32 },
    Deliver { index: usize, times: u8 },
    Lose { index: usize, times: u8 },
    Repeat { index: usize },
    Pass { intervals: u8 },
}

/// A fault.
#[derive(Debug, Clone)]
enum Fault {
    Split { side: u8 },
    Cut { one: u32, other: u32 },
    Heal,
    Crash { node: u32 },
    Restart { node: u32 },
    Replace { node: u32 },
    Down { at: u32, of: u32 },
    Up { at: u32, of: u32 },
}

fn actions() -> impl Strategy<Value = Action> {
    let node = 1..6_u32;
    let name = 0..4_u8;
    let index = any::<usize>;
    prop_oneof![
        6 => (node.clone(), name.clone(), -1..2_i8)
            .prop_map(|(node, name, priority)| Action::Request(Request::Register { node, name, priority })),
        2 => (node.clone(), name.clone()).prop_map(|(node, name)| Action::Request(Request::Join { node, name })),
        3 => (node.clone(), name.clone()).prop_map(|(node, name)| Action::Request(Request::Unregister { node, name })),
        3 => (node.clone(), name.clone(), 0..3_i64)
            .prop_map(|(node, name, value)| Action::Request(Request::Update { node, name, value })),
        2 => (node.clone(), index()).prop_map(|(node, which)| Action::Request(Request::Exit { node, which })),
        1 => (node.clone(), 0..2_u8, 0..5_i64)
            .prop_map(|(node, field, value)| Action::Request(Request::PutMeta { node, field, value })),
        1 => (node.clone(), 0..2_u8).prop_map(|(node, field)| Action::Request(Request::DeleteMeta { node, field })),
        1 => node.clone().prop_map(|node| Action::Request(Request::CloseScope { node })),
        1 => node.clone().prop_map(|node| Action::Request(Request::OpenScope { node })),
        6 => node.clone().prop_map(|node| Action::Traffic(Traffic::Flush { node })),
        4 => node.clone().prop_map(|node| Action::Traffic(Traffic::Tick { node })),
        12 => (index(), 1..20_u8).prop_map(|(index, times)| Action::Traffic(Traffic::Deliver { index, times })),
        2 => (index(), 1..4_u8).prop_map(|(index, times)| Action::Traffic(Traffic::Lose { index, times })),
        2 => index().prop_map(|index| Action::Traffic(Traffic::Repeat { index })),
        2 => (0..32_u8).prop_map(|side| Action::Fault(Fault::Split { side })),
        1 => (node.clone(), node.clone()).prop_map(|(one, other)| Action::Fault(Fault::Cut { one, other })),
        2 => Just(Action::Fault(Fault::Heal)),
        1 => node.clone().prop_map(|node| Action::Fault(Fault::Crash { node })),
        2 => node.clone().prop_map(|node| Action::Fault(Fault::Restart { node })),
        1 => node.clone().prop_map(|node| Action::Fault(Fault::Replace { node })),
        2 => (node.clone(), node.clone()).prop_map(|(at, of)| Action::Fault(Fault::Down { at, of })),
        2 => (node.clone(), node).prop_map(|(at, of)| Action::Fault(Fault::Up { at, of })),
        2 => (1..6_u8).prop_map(|intervals| Action::Traffic(Traffic::Pass { intervals })),
    ]
}

impl Network {
    fn apply_request(&mut self, action: &Request) {
        let nodes = u32::try_from(self.test_nodes.len()).expect("few nodes");
        let node_of = |node: &u32| (node - 1) % nodes + 1;
        let name_of = |name: &u8| format!("k{name}");
        match action {
            Request::Register {
                node,
                name,
                priority,
            } => {
                let node = node_of(node);
                if self.is_up(node) {
                    let process = self.process(node);
                    let request = Registration::new(SCOPE, name_of(name), process);
                    // Rejected if the name is held or the scope is closed.
                    drop(self.submit(node, request.priority(i32::from(*priority))));
                }
            }
            Request::Join { node, name } => {
                let node = node_of(node);
                if self.is_up(node) {
                    drop(self.register(node, GROUPS, &name_of(name)));
                }
            }
            Request::Unregister { node, name } => {
                let node = node_of(node);
                if self.is_up(node) {
                    drop(self.unregister(node, SCOPE, &name_of(name)));
                }
            }
            Request::Update { node, name, value } => {
                let metadata = Metadata::new().with("v", *value);
                let update = Update::replace(SCOPE, name_of(name), metadata);
                drop(self.try_on(node_of(node), |replica| replica.update(update)));
            }
            Request::Exit { node, which } => {
                let alive = &self.node(node_of(node)).alive;
                let chosen = alive.iter().nth(which % alive.len().max(1)).copied();
                chosen.into_iter().for_each(|process| self.exit(process));
            }
            Request::PutMeta { node, field, value } => {
                let field = name_of(field).into();
                let value = Some(Value::Int(*value));
                drop(self.try_on(node_of(node), |replica| replica.write_meta(field, value)));
            }
            Request::DeleteMeta { node, field } => {
                let field = name_of(field).into();
                drop(self.try_on(node_of(node), |replica| replica.write_meta(field, None)));
            }
            Request::CloseScope { node } => {
                drop(self.try_on(node_of(node), |replica| replica.close_scope(&SCOPE.into())));
            }
            Request::OpenScope { node } => {
                let keys = Keys::Unique;
                drop(self.try_on(node_of(node), |replica| {
                    replica.open_scope(&SCOPE.into(), keys)
                }));
            }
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
            Traffic::Lose { index, times } => {
                for _ in 0..*times {
                    if !self.in_flight.is_empty() {
                        let index = self.index_of(*index);
                        self.in_flight.swap_remove(index);
                    }
                }
            }
            Traffic::Repeat { index } => {
                let message = self.in_flight.get(self.index_of(*index)).cloned();
                self.in_flight.extend(message);
            }
            Traffic::Pass { intervals } => {
                self.now = self.now + Duration::from_millis(500) * u32::from(*intervals);
            }
        }
    }

    /// Injects a fault.
    fn inject(&mut self, action: &Fault) {
        let nodes = u32::try_from(self.test_nodes.len()).expect("few nodes");
        match action {
            Fault::Split { side } => {
                let side: Vec<u32> = (1..=nodes)
                    .filter(|node| side >> (node - 1) & 1 == 1)
                    .collect();
                self.split(&side);
            }
            Fault::Cut { one, other } => {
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
            Fault::Down { at, of } => self.report_down(self.node_of(*at), self.node_of(*of)),
            Fault::Up { at, of } => self.report_up(self.node_of(*at), self.node_of(*of)),
        }
    }

    fn node_of(&self, node: u32) -> u32 {
        (node - 1) % u32::try_from(self.test_nodes.len()).expect("few nodes") + 1
    }

    fn index_of(&self, index: usize) -> usize {
        index % self.in_flight.len().max(1)
    }
}

/// Maximum number of rounds for three to five nodes to converge after healing.
const ROUNDS_MAX: usize = 24;

fn run_actions(
    nodes: u32,
    log: usize,
    payload_max: usize,
    loss: u64,
    batch: usize,
    actions: &[Action],
) {
    let config = ReplicatedConfig {
        apply_batch_max: batch,
        ..ReplicatedConfig::default().log(log, 1 << 20)
    };
    let mut network = Network::with_room(nodes, config, payload_max);
    network.defers_work = batch < 3;
    for action in actions {
        match action {
            Action::Request(request) => network.apply_request(request),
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
        let keys = Keys::Unique;
        drop(network.try_on(node, |replica| replica.open_scope(&SCOPE.into(), keys)));
    }
    network.heal();
    network.loss = loss;
    let rounds = network.settle();
    network.audit();
    let most = if loss == 0 {
        ROUNDS_MAX
    } else {
        6 * ROUNDS_MAX
    };
    assert!(rounds <= most, "it took {rounds} rounds");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn replicas_converge_after_any_faults_are_healed(
        nodes in 3..6_u32,
        log in prop_oneof![Just(3_usize), Just(1_000)],
        payload_max in prop_oneof![Just(20_usize), Just(1_000)],
        loss in prop_oneof![Just(0_u64), Just(20)],
        batch in prop_oneof![Just(1_usize), Just(2), Just(256)],
        actions in prop::collection::vec(actions(), 1..120),
    ) {
        run_actions(nodes, log, payload_max, loss, batch, &actions);
    }
}
