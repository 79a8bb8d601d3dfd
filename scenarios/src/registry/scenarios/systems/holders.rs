//! A checker that compares the holders on all nodes, whichever backend each node uses.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use steadfast::event::{Event, RegistryEvent};
use steadfast::process::ProcessId;
use steadfast::registry::{Cause, RegistryKey};
use steadfast::runtime::NodeId;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{NodeEvent, Record, TraceEvent};

use crate::common::checker_metadata;

crate::common::invariants! {
    ONE_HOLDER = "a name has one holder while the cluster's backend is consistent";
    NO_FALSE_REMOVAL = "connected nodes do not remove the name of a running holder";
    SAME_CAUSE = "connected nodes report the exit of a holder as the cause of its removal";
    RELEASED_IN_TIME = "a name is free within a bound after its holder has exited";
}

const SECOND: u64 = 1_000_000_000;
/// The documented 23 s, and the TTL by which an election extends a lease.
const RELEASE_LIMIT: u64 = 34 * SECOND;
/// On `replicated`, either of two claims within this time may win.
const RACE: u64 = SECOND;
/// The time in which a resumed node runs its due timers.
const RESUMPTION: u64 = SECOND / 1_000;

/// The guarantees that follow from the plan and from the results of the operator's calls.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Promises {
    /// The cluster's backend is `consistent`.
    pub(super) is_exclusive: bool,
    /// Only one node has a fault.
    pub(super) has_quorum: bool,
    /// All running nodes can reach each other and the store.
    pub(super) is_connected: bool,
}

impl fmt::Display for Promises {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

#[derive(Default)]
pub(super) struct Holders {
    promises: Promises,
    /// The holders of each name according to their own nodes, with the time of their claims.
    held: BTreeMap<RegistryKey, BTreeMap<ProcessId, u64>>,
    /// The time of each holder's exit, while its node has not crashed.
    exited: BTreeMap<ProcessId, u64>,
    /// The time until which a node cannot detect the end of its session.
    paused: BTreeMap<NodeId, u64>,
}

impl Holders {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "it needs few kinds of event"
    )]
    fn check(&mut self, node: NodeId, time: u64, event: &RegistryEvent, findings: &mut Findings) {
        let Promises {
            is_exclusive,
            has_quorum,
            is_connected,
        } = self.promises;
        match event {
            RegistryEvent::NameRegistered { key, process, .. } if process.node == node => {
                let held = self.held.entry(key.clone()).or_default();
                let runs =
                    |id: &&ProcessId| self.paused.get(&id.node).is_none_or(|until| *until < time);
                if is_exclusive && let Some(other) = held.keys().find(runs) {
                    let detail = format!("{key} is held by both {process} and {other}");
                    findings.violated(ONE_HOLDER, detail);
                }
                held.insert(*process, time);
            }
            RegistryEvent::NameUnregistered {
                key,
                process,
                cause,
                ..
            } => {
                let held = self.held.entry(key.clone()).or_default();
                let since = if process.node == node {
                    held.remove(process)
                } else {
                    held.get(process).copied()
                };
                let detail = || format!("{node} has removed {key} of {process} ({cause})");
                match (cause, since) {
                    (Cause::Exited, _) if process.node == node => {
                        self.exited.extend([(*process, time)]);
                    }
                    _ if !is_connected => {}
                    (Cause::Conflict { .. }, Some(since)) if time < since + RACE => {}
                    (_, Some(_)) => findings.violated(NO_FALSE_REMOVAL, detail()),
                    (Cause::Unregistered, None) if self.exited.contains_key(process) => {
                        findings.violated(SAME_CAUSE, detail());
                    }
                    (_, None) => {}
                }
            }
            RegistryEvent::NameRefused { key, holder, .. }
                if is_exclusive
                    && has_quorum
                    && !self.paused.contains_key(&node)
                    && self
                        .exited
                        .get(holder)
                        .is_some_and(|exit| time > exit + RELEASE_LIMIT) =>
            {
                findings.violated(RELEASED_IN_TIME, format!("{holder} still blocks {key}"));
            }
            _ => {}
        }
    }
}

impl Checker for Holders {
    checker_metadata!(name: "registry_systems", reads_traffic: false);

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "it needs few kinds of event"
    )]
    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let Some(promises) = findings.fact::<Promises>(record) {
            self.promises = promises;
        }
        let Some(node) = record.node else { return };
        match &record.event {
            TraceEvent::Core(Event::Registry(event)) => {
                self.check(node, record.time, event, findings);
            }
            TraceEvent::Node(NodeEvent::Paused) => self.paused.extend([(node, u64::MAX)]),
            TraceEvent::Node(NodeEvent::Resumed) => {
                self.paused.extend([(node, record.time + RESUMPTION)]);
            }
            TraceEvent::Node(NodeEvent::Crashed { .. }) => {
                self.paused.remove(&node);
                self.exited.retain(|process, _| process.node != node);
                for held in self.held.values_mut() {
                    held.retain(|process, _| process.node != node);
                }
            }
            _ => {}
        }
    }
}
