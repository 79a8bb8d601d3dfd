//! Checks that when a name is held on both sides of a partition, exactly one holder keeps
//! it.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::Label;
use steadfast::event::{Event, ProcessEvent, RegistryEvent};
use steadfast::process::ProcessId;
use steadfast::registry::{Cause, RegistryKey};
use steadfast::runtime::NodeId;

use super::reading::Reading;
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::{NodeEvent, Phase, Record, RunEvent, TraceEvent};

invariants! {
    HAS_WINNER = "a_conflict_has_a_survivor": "a name conflict leaves a winner";
    LOSER_NOTIFIED = "a_loser_is_told": "a process is notified if and only if it loses a conflict";
    LOST_NAME_NOT_RESTORED = "a_loser_stays_away": "a lost name is not restored without a request";
    NO_SELF_CONFLICT = "nobody_loses_to_itself": "a process never conflicts with itself";
}

/// A name in a registry.
type Name = (Label, RegistryKey);

/// Checks that every conflict has a winner and that the losers are notified.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | a name conflict leaves a winner | after the healed quorum converges, every holder of a name has lost it to a live process that also lost it or never held it | `a_conflict_has_a_survivor` |
/// | a process is notified if and only if it loses a conflict | a process permanently loses a name in a conflict without a `ConflictLost` event, or vice versa | `a_loser_is_told` |
/// | a process never conflicts with itself | a process loses a name to itself | `nobody_loses_to_itself` |
/// | a lost name is not restored without a request | a process that was notified of a loss gets the name back without requesting it, in a workload that records its requests | `a_loser_stays_away` |
///
/// A winner that released the name is exempt, and earlier losses to it remain valid. Memory
/// is bounded by the number of live processes and of names that they hold or have lost.
#[derive(Default)]
pub struct Conflicts {
    alive: BTreeSet<ProcessId>,
    /// The live processes that have ever held each name.
    claims: BTreeMap<Name, BTreeMap<ProcessId, Claimant>>,
    /// The names of each process in `claims`.
    names: BTreeMap<ProcessId, BTreeSet<Name>>,
    /// Losses for which only one of the two events has been emitted.
    unpaired: BTreeSet<(ProcessId, Name)>,
    /// Notified losses of processes that have not requested the name again.
    lost: BTreeSet<(ProcessId, Name)>,
    /// Whether the workload records its requests. The library emits no event for them.
    knows_requests: bool,
}

#[derive(Clone, Copy)]
struct Claimant {
    claim: Claim,
    /// Whether the process ever released the name.
    has_released: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Claim {
    /// Holds the name, according to its own node.
    Holds,
    /// Lost the name to the given process.
    Lost(ProcessId),
    /// Released the name, or had it removed.
    Released,
}

impl Conflicts {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            alive: BTreeSet::new(),
            claims: BTreeMap::new(),
            names: BTreeMap::new(),
            unpaired: BTreeSet::new(),
            lost: BTreeSet::new(),
            knows_requests: false,
        }
    }

    fn registry(&mut self, node: Option<NodeId>, event: &RegistryEvent, findings: &mut Findings) {
        match event {
            RegistryEvent::NameRegistered {
                registry,
                key,
                process,
                ..
            } if node == Some(process.node) => {
                let name = (registry.clone(), key.clone());
                let was_lost = self.lost.remove(&(*process, name.clone()));
                if was_lost && self.knows_requests {
                    let detail = format!("{process} lost {key} and regained it without a request");
                    findings.violated(LOST_NAME_NOT_RESTORED, detail);
                }
                // A loss that is reverted before its notification does not count.
                self.unpaired.remove(&(*process, name.clone()));
                self.claim(*process, name, Claim::Holds);
            }
            RegistryEvent::NameUnregistered {
                registry,
                key,
                process,
                cause,
                ..
            } if node == Some(process.node) => {
                let name = (registry.clone(), key.clone());
                let claim = match cause {
                    Cause::Conflict { winner, .. } => Claim::Lost(*winner),
                    Cause::Unregistered | Cause::Exited | Cause::NodeGone | Cause::ScopeClosed => {
                        Claim::Released
                    }
                };
                if let Claim::Lost(winner) = claim {
                    if winner == *process {
                        let detail = format!("{process} lost {key} to itself");
                        findings.violated(NO_SELF_CONFLICT, detail);
                    }
                    self.pair_loss(*process, name.clone());
                }
                self.claim(*process, name, claim);
            }
            RegistryEvent::ConflictLost {
                registry,
                key,
                loser,
                ..
            } => {
                let name = (registry.clone(), key.clone());
                self.lost.insert((*loser, name.clone()));
                self.pair_loss(*loser, name);
            }
            RegistryEvent::RegistryStarted { .. }
            | RegistryEvent::ScopeOpened { .. }
            | RegistryEvent::ScopeClosed { .. }
            | RegistryEvent::NameRegistered { .. }
            | RegistryEvent::NameUpdated { .. }
            | RegistryEvent::NameUnregistered { .. }
            | RegistryEvent::NameRefused { .. }
            | RegistryEvent::ResolverFailed { .. }
            | RegistryEvent::PeerSynced { .. }
            | RegistryEvent::PeerDropped { .. }
            | RegistryEvent::WatcherResynced { .. }
            | RegistryEvent::BackendSwitched { .. }
            | RegistryEvent::SwitchRefused { .. }
            | RegistryEvent::BackendHealthChanged { .. } => {}
        }
    }

    fn claim(&mut self, process: ProcessId, name: Name, claim: Claim) {
        self.names.entry(process).or_default().insert(name.clone());
        let claims = self.claims.entry(name).or_default();
        let claimant = claims.entry(process).or_insert(Claimant {
            claim,
            has_released: false,
        });
        claimant.claim = claim;
        claimant.has_released |= claim == Claim::Released;
    }

    /// Records one of the two events of a loss, the removal and `ConflictLost`. The first one waits
    /// in `unpaired` for the second.
    fn pair_loss(&mut self, loser: ProcessId, name: Name) {
        let loss = (loser, name);
        let is_second = self.unpaired.remove(&loss);
        if !is_second {
            self.unpaired.insert(loss);
        }
    }

    fn remove_process(&mut self, process: ProcessId) {
        for name in self.names.remove(&process).unwrap_or_default() {
            if let Some(claims) = self.claims.get_mut(&name) {
                claims.remove(&process);
                if claims.is_empty() {
                    self.claims.remove(&name);
                }
            }
            let loss = (process, name);
            self.unpaired.remove(&loss);
            self.lost.remove(&loss);
        }
    }

    fn check_resolved(&self, findings: &mut Findings) {
        if let Some((loser, (registry, key))) = self.unpaired.first() {
            let detail =
                format!("only one of two events reports that {loser} lost {key} in {registry}");
            findings.violated(LOSER_NOTIFIED, detail);
        }
        for ((registry, key), claims) in &self.claims {
            let held = |claimant: &Claimant| claimant.claim == Claim::Holds;
            if claims.values().any(held) {
                continue;
            }
            let losers = claims
                .keys()
                .find_map(|first| self.losing_chain(claims, *first));
            if let Some(losers) = losers {
                let losers: Vec<_> = losers.iter().map(ProcessId::to_string).collect();
                let losers = losers.join(" to ");
                let detail = format!("{key} in {registry} has no holder: lost by {losers}");
                findings.violated(HAS_WINNER, detail);
            }
        }
    }

    /// Follows the chain of winners from a loser. Returns the chain if it contains no
    /// process that could have kept the name.
    fn losing_chain(
        &self,
        claims: &BTreeMap<ProcessId, Claimant>,
        first: ProcessId,
    ) -> Option<Vec<ProcessId>> {
        let mut losers = Vec::new();
        let mut last = first;
        loop {
            let is_cycle = losers.contains(&last);
            losers.push(last);
            if is_cycle {
                return Some(losers);
            }
            let Some(claimant) = claims.get(&last) else {
                // A live winner never held the name, so the loss is invalid. One that has exited
                // may have held it.
                return self.alive.contains(&last).then_some(losers);
            };
            match claimant.claim {
                Claim::Lost(winner) if !claimant.has_released => last = winner,
                Claim::Lost(_) | Claim::Holds | Claim::Released => return None,
            }
        }
    }
}

impl Checker for Conflicts {
    checker_metadata!(name: "registry_conflicts", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        match &record.event {
            TraceEvent::Core(Event::Registry(event)) => {
                self.registry(record.node, event, findings);
            }
            TraceEvent::Core(Event::Process(ProcessEvent::Spawned { process, .. })) => {
                self.alive.insert(*process);
            }
            TraceEvent::Core(Event::Process(ProcessEvent::Exited { process, .. })) => {
                self.alive.remove(process);
                self.remove_process(*process);
            }
            TraceEvent::Node(NodeEvent::Started { .. } | NodeEvent::Crashed { .. }) => {
                let of_node = |process: &ProcessId| Some(process.node) == record.node;
                self.alive.retain(|process| !of_node(process));
                let terminated: Vec<_> = self.names.keys().copied().filter(of_node).collect();
                for process in terminated {
                    self.remove_process(process);
                }
            }
            TraceEvent::Run(RunEvent::PhaseStarted { phase: Phase::Stop }) => {
                self.check_resolved(findings);
            }
            TraceEvent::Run(_) => {
                if let Some(Ok(Reading::Wants {
                    registry,
                    process,
                    key,
                })) = findings.fact_or(record, Reading::parse)
                {
                    self.knows_requests = true;
                    self.lost.remove(&(process, (registry, key)));
                }
            }
            TraceEvent::Core(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => {}
        }
    }
}
