//! A checker that relates what a replica sees to the history of the owner's node.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use steadfast::event::{Event, RegistryEvent};
use steadfast::process::ProcessId;
use steadfast::registry::{Cause, Metadata, RegistryKey, Rule};
use steadfast::runtime::NodeId;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Record, TraceEvent};

use crate::common::checker_metadata;
use crate::registry::workload::exerciser::SCOPES;

crate::common::invariants! {
    NEVER_REGRESSES = "a replica never returns to an earlier state of a peer";
    EARLIER_WINS = "a claim is later than those that its node has seen";
    KEEPS_NAMES = "a node keeps its names while its session lasts";
}

/// Whether a session may end or a node may be drained from now on.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct MayLoseNames(pub(super) bool);

impl fmt::Display for MayLoseNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.0 { "may lose" } else { "must keep" };
        write!(f, "nodes {verb} their names")
    }
}

/// The records between which a name had this metadata on its holder's node.
struct Version {
    metadata: Metadata,
    start: u64,
    end: u64,
}

/// The registrations of one name by one process.
#[derive(Default)]
struct Claim {
    versions: Vec<Version>,
    /// The positions of its node at the first of them.
    seen: BTreeMap<NodeId, u64>,
    /// The record of the latest one, if its node had discovered a peer.
    stamped: Option<u64>,
}

impl Claim {
    fn current(&mut self) -> Option<&mut Version> {
        self.versions.last_mut().filter(|last| last.end == u64::MAX)
    }
}

/// Follows the first scope, whose names are always unique.
#[derive(Default)]
pub(super) struct History {
    claims: BTreeMap<(RegistryKey, ProcessId), Claim>,
    /// For each replica, a record of each peer up to which it has certainly applied all changes.
    positions: BTreeMap<NodeId, BTreeMap<NodeId, u64>>,
    has_peer: BTreeSet<NodeId>,
    may_lose_names: bool,
}

impl History {
    fn claim(&mut self, key: &RegistryKey, process: ProcessId) -> &mut Claim {
        self.claims.entry((key.clone(), process)).or_default()
    }

    fn written(&mut self, key: &RegistryKey, process: ProcessId, metadata: &Metadata, start: u64) {
        let seen = self.positions.get(&process.node).cloned();
        let stamped = self.has_peer.contains(&process.node).then_some(start);
        let claim = self.claim(key, process);
        if claim.versions.is_empty() {
            claim.seen = seen.unwrap_or_default();
        }
        match claim.current() {
            // A rival has exited before the name was released.
            Some(current) if current.metadata == *metadata => return,
            Some(current) => current.end = start,
            None => claim.stamped = stamped,
        }
        let (metadata, end) = (metadata.clone(), u64::MAX);
        claim.versions.push(Version {
            metadata,
            start,
            end,
        });
    }

    /// Advances a replica to the first matching version. Returns `false` if it has passed all.
    fn advance(
        &mut self,
        node: NodeId,
        key: &RegistryKey,
        process: ProcessId,
        metadata: &Metadata,
    ) -> bool {
        let Some(positions) = self.positions.get_mut(&node) else {
            return true;
        };
        let position = positions.entry(process.node).or_default();
        let claim = self.claims.get(&(key.clone(), process));
        let mut versions = claim.iter().flat_map(|claim| &claim.versions);
        let version =
            versions.find(|version| version.end > *position && version.metadata == *metadata);
        *position = version.map_or(0, |version| version.start).max(*position);
        version.is_some()
    }

    fn start_backend(&mut self, node: NodeId, kind: &str) {
        self.has_peer.remove(&node);
        self.positions.remove(&node);
        if kind == "replicated" {
            self.positions.insert(node, BTreeMap::new());
        } else {
            // Other backends do not store stamps.
            let own = self.claims.iter_mut().filter(|(key, _)| key.1.node == node);
            own.for_each(|(_, claim)| claim.stamped = None);
        }
    }
}

impl Checker for History {
    checker_metadata!(name: "registry_history", reads_traffic: false);

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "it needs few kinds of event"
    )]
    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let Some(fact) = findings.fact::<MayLoseNames>(record) {
            self.may_lose_names = fact.0;
        }
        let (Some(node), TraceEvent::Core(Event::Registry(event))) = (record.node, &record.event)
        else {
            return;
        };
        let end = |claim: &mut Claim| {
            claim
                .current()
                .into_iter()
                .for_each(|version| version.end = record.index);
        };
        match event {
            RegistryEvent::RegistryStarted { backend: to, .. }
            | RegistryEvent::BackendSwitched { to, .. } => self.start_backend(node, to),
            RegistryEvent::PeerSynced { .. } => self.has_peer.extend([node]),
            RegistryEvent::NameRegistered {
                key,
                process,
                metadata,
                ..
            }
            | RegistryEvent::NameUpdated {
                key,
                process,
                metadata,
                ..
            } if key.scope == SCOPES[0].0 => {
                if process.node == node {
                    self.written(key, *process, metadata, record.index);
                } else if !self.advance(node, key, *process, metadata) {
                    let detail = format!("{node} sees {key} of {process} with {metadata}");
                    findings.violated(NEVER_REGRESSES, detail);
                }
            }
            RegistryEvent::NameUnregistered {
                key,
                process,
                cause,
                ..
            } if process.node == node => match cause {
                Cause::NodeGone if !self.may_lose_names => {
                    findings.violated(KEEPS_NAMES, format!("{process} has lost {key}"));
                }
                Cause::Conflict { .. } => {}
                _ => end(self.claim(key, *process)),
            },
            RegistryEvent::ConflictLost {
                key,
                winner,
                loser,
                rule,
                ..
            } => {
                let seen = self.claim(key, *winner).seen.get(&node).copied();
                let lost = self.claim(key, *loser);
                end(lost);
                if matches!(rule, Rule::Earlier | Rule::Identity)
                    && lost.stamped.is_some()
                    && lost.stamped <= seen
                {
                    findings.violated(EARLIER_WINS, format!("{loser} has lost {key} to {winner}"));
                }
            }
            _ => {}
        }
    }
}
