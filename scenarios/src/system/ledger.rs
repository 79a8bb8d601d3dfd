//! What the nodes of a run have been promised so far.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use steadfast::Context;
use steadfast::coordination::FencingToken;
use steadfast::membership::Member;
use steadfast::process::ProcessId;
use steadfast::registry::RegistryKey;
use steadfast::runtime::{Identity as _, NodeId};
use steadfast::store::{ClusterId, Revision};
use steadfast_sim::{SimRuntime, Simulated as _};

use super::history::History;
use super::messages::Messages;
use super::scripts::Script;
use crate::common::Mutex;

/// The record that all nodes share. It survives their crashes.
#[derive(Default)]
pub(super) struct Ledger {
    /// The latest revision that a call has returned.
    pub(super) revision: Option<Revision>,
    pub(super) started_calls: u64,
    pub(super) running_calls: u64,
    pub(super) messages: Messages,
    /// The incarnations that serve their names.
    pub(super) ready: BTreeSet<Member>,
    /// The nodes whose probes of the cluster have succeeded.
    pub(super) probed: BTreeSet<NodeId>,
    /// The healthy cluster children, by name.
    pub(super) accounts: BTreeMap<String, Account>,
    /// Those of them that a call starts in order to stop them.
    pub(super) short_lived: BTreeSet<String>,
    /// The cluster actors, by key.
    pub(super) wallets: BTreeMap<String, History>,
    /// Whether those have the default durability.
    pub(super) has_gate: bool,
    /// The latest instance of each local actor that has a key.
    pub(super) local_wallets: BTreeMap<String, ProcessId>,
    /// The node whose removal the operator has begun.
    pub(super) removing: Option<NodeId>,
    /// The node that the operator has removed.
    pub(super) removed: Option<NodeId>,
    /// The keys whose only write has failed with an error that rules out any effect.
    pub(super) denied: Vec<String>,
    /// The scripts of actors, by key.
    pub(super) scripts: BTreeMap<String, Script>,
    /// The cluster children that may fail or hang.
    pub(super) misbehaving: BTreeSet<RegistryKey>,
    /// The number of calls that drain or undrain a node.
    pub(super) drains: u64,
    /// The nodes that a call has drained.
    pub(super) drained: BTreeMap<NodeId, Drains>,
    /// The number of attempts to start a system.
    pub(super) starts: u64,
    /// The incarnations that run the second release, and those that have begun to stop.
    pub(super) upgraded: BTreeSet<Member>,
    pub(super) stopping: BTreeSet<Member>,
    /// The incarnation whose start has failed, until it has stopped what it had started.
    pub(super) rolling_back: Option<Member>,
    /// Whether the workload has ended.
    pub(super) has_ended: bool,
    /// The incarnations that have started since then, to check the stored states.
    pub(super) inspectors: BTreeSet<Member>,
    /// Whether they have loaded all states.
    pub(super) is_inspected: bool,
    /// The number of changes that wallets have made in order to revert them.
    pub(super) marks: u64,
    /// The number of instances of the child that always fails.
    pub(super) fragile_starts: u64,
    /// The ID that an explicit bootstrap has returned.
    pub(super) cluster: Option<ClusterId>,
}

/// The drains of one node.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Drains {
    pub(super) begun: u64,
    /// The number of those whose undrain has not returned or been omitted.
    pub(super) open: u64,
    /// Whether an undrain has succeeded that no drain has overlapped or followed.
    pub(super) is_undone: bool,
}

/// The history of one cluster child, whose state is a balance that only grows.
#[derive(Default)]
pub(super) struct Account {
    /// The token of its latest instance.
    pub(super) token: Option<FencingToken>,
    /// The process of that instance.
    pub(super) process: Option<ProcessId>,
    /// The balance with which that instance started.
    pub(super) opening: u64,
    /// The balance that it has reached.
    pub(super) balance: u64,
    /// The balance that it has returned to be handed over.
    pub(super) returned: Option<u64>,
}

impl Ledger {
    /// Returns whether any incarnation of a node has been ready, so that it has the store's data.
    pub(super) fn has_been_ready(&self, node: NodeId) -> bool {
        self.ready.iter().any(|member| member.node == node)
    }

    /// Returns the process of an account's latest instance.
    pub(super) fn account_process(&self, name: &str) -> Option<ProcessId> {
        self.accounts.get(name)?.process
    }

    /// Returns whether any incarnation of a node has run the second release.
    pub(super) fn is_upgraded(&self, node: NodeId) -> bool {
        self.upgraded.iter().any(|member| member.node == node)
    }

    /// Returns the nodes that have been ready and are certainly not drained, with their drains so far.
    pub(super) fn undrained(&self, nodes: &[NodeId]) -> Vec<(NodeId, Option<Drains>)> {
        let all = nodes
            .iter()
            .map(|node| (*node, self.drained.get(node).copied()));
        let undrained = all.filter(|(_, drains)| drains.is_none_or(|drains| drains.is_undone));
        undrained
            .filter(|(node, _)| self.has_been_ready(*node))
            .collect()
    }

    /// Records a drain, and returns those of its node.
    pub(super) fn begin_drain(&mut self, node: NodeId) -> Drains {
        self.drains += 1;
        let drains = self.drained.entry(node).or_default();
        drains.begun += 1;
        drains.open += 1;
        drains.is_undone = false;
        *drains
    }

    pub(super) fn is_inspector(&self, context: &Context) -> bool {
        self.inspectors.contains(&member_of(context.id()))
    }

    pub(super) fn is_stopping(&self, runtime: &SimRuntime) -> bool {
        let member = member(runtime);
        self.stopping.contains(&member) || self.rolling_back == Some(member)
    }
}

pub(super) type SharedLedger = Arc<Mutex<Ledger>>;

pub(super) fn ledger(context: &Context) -> SharedLedger {
    context.simulator().shared_state()
}

pub(super) fn member(runtime: &SimRuntime) -> Member {
    Member {
        node: runtime.node(),
        incarnation: runtime.incarnation(),
    }
}

pub(super) const fn member_of(process: ProcessId) -> Member {
    Member {
        node: process.node,
        incarnation: process.incarnation,
    }
}
