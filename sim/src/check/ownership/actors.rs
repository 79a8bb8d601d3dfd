//! The user's actors and workers: the helpers that they leave behind, and their failures.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::__private::audit::{ActorEvidence, EncodedValue};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;
use steadfast_base::types::{ExitReason, ProcessId};

use super::growth::Population;
use super::{Group, Kind, Ownership, Problem, REPEATS_MIN, Site};
use crate::trace::annotation::Source;

/// The size of a run's messages and replies, in bytes, after which no more are checked.
const ENCODED_BYTES_MAX: usize = 64 << 20;

/// The actors of a run.
#[derive(Default)]
pub(crate) struct Actors {
    /// The type of each running instance.
    instances: BTreeMap<ProcessId, &'static str>,
    /// The path of each running process.
    paths: BTreeMap<ProcessId, Label>,
    /// The running supervisors that are not dynamic.
    supervisors: BTreeSet<ProcessId>,
    /// Their running children. Unlike a task or a request, these have no caller that handles an error.
    workers: BTreeSet<ProcessId>,
    /// The number of failures without a fault, by node and by actor type or path.
    failures: BTreeMap<(NodeId, Site), u64>,
    /// The actors that processes have spawned, by node and number.
    helpers: BTreeMap<(NodeId, u64), Helper>,
    /// Those processes, each with its host once it has exited and has left its helpers behind.
    spawners: BTreeMap<ProcessId, Option<Source>>,
    /// The processes that have started after the workload of a census run. A repetition of the test's
    /// body may have started them, so their helpers are not counted.
    repeated: BTreeSet<ProcessId>,
    /// The types of the actors that have registered a name, and so need no address.
    named: BTreeSet<&'static str>,
    /// The messages and replies that have yet to be decoded, with their nodes and actor types.
    pub(crate) encoded: Vec<(NodeId, &'static str, EncodedValue)>,
    encoded_bytes: usize,
}

/// An actor that a process has spawned.
struct Helper {
    actor: &'static str,
    spawner: ProcessId,
    is_referenced: bool,
    /// The time at which it was spawned, if it is counted.
    counted_since: Option<u64>,
}

/// The extent to which a process's failure is excused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Excuse {
    /// A recent fault or a stop explains it, or the test expects failures.
    Full,
    /// Only a repeated one counts. A process may notice the effect of an earlier fault much later, and a
    /// snapshot shows the failure by itself.
    Partial,
    None,
}

/// Returns the site of an actor type. All instances of a generic type share it.
pub(crate) fn actor_site(actor: &'static str) -> Site {
    Site::named(actor.split('<').next().unwrap_or(actor))
}

impl Actors {
    pub(super) fn add_helpers(&self, group: &Group, population: &mut Population) {
        let helpers = self.helpers.range((group.host, 0)..=(group.host, u64::MAX));
        for (_, helper) in helpers.filter(|(_, helper)| actor_site(helper.actor) == group.site) {
            population.spawns.extend(helper.counted_since);
            if !helper.is_referenced && !self.named.contains(helper.actor) {
                population.unowned.extend(helper.counted_since);
            }
        }
    }

    /// Returns the spawned actors whose spawner and address are both gone, and that have no name.
    pub(super) fn orphans(&self) -> Vec<(Source, Site)> {
        let is_unreachable =
            |helper: &&Helper| !helper.is_referenced && !self.named.contains(helper.actor);
        let helpers = self.helpers.values().filter(is_unreachable);
        let orphan = |helper: &Helper| {
            let source = self.spawners[&helper.spawner].clone()?;
            Some((source, actor_site(helper.actor)))
        };
        helpers.filter_map(orphan).collect()
    }

    pub(crate) fn on_static_supervisor(&mut self, process: ProcessId) {
        self.supervisors.insert(process);
    }

    pub(crate) fn on_register(&mut self, process: ProcessId) {
        self.named.extend(self.instances.get(&process));
    }

    pub(super) fn remove_host(&mut self, host: NodeId) {
        self.instances.retain(|process, _| process.node != host);
        self.paths.retain(|process, _| process.node != host);
        self.supervisors.retain(|process| process.node != host);
        self.workers.retain(|process| process.node != host);
        self.helpers.retain(|(node, _), _| *node != host);
        self.spawners.retain(|process, _| process.node != host);
    }
}

impl Ownership {
    pub(crate) fn on_actor(&mut self, now: u64, node: NodeId, evidence: &ActorEvidence) {
        let is_in_test = self.is_in_test();
        let actors = &mut self.actors;
        match evidence {
            ActorEvidence::Started { actor, process } => {
                actors
                    .instances
                    .extend(is_in_test.then_some((*process, *actor)));
            }
            ActorEvidence::Encoded { actor, value } => {
                if is_in_test && actors.encoded_bytes < ENCODED_BYTES_MAX {
                    actors.encoded_bytes += value.size();
                    actors.encoded.push((node, actor, value.clone()));
                }
            }
            ActorEvidence::Spawned { actor, number, by } => {
                let is_counted = !actors.repeated.contains(by);
                let helper = Helper {
                    counted_since: is_counted.then_some(now),
                    actor,
                    spawner: *by,
                    is_referenced: true,
                };
                actors.helpers.insert((node, *number), helper);
                actors.spawners.insert(*by, None);
                let group = Kind::Actors.of(node, actor_site(actor));
                (self.counts).change(now, group, |count| count + usize::from(is_counted));
            }
            ActorEvidence::Unreferenced(number) => {
                if let Some(helper) = actors.helpers.get_mut(&(node, *number)) {
                    helper.is_referenced = false;
                }
            }
            ActorEvidence::Stopped(number) => {
                let helper = actors.helpers.remove(&(node, *number));
                if let Some(helper) = helper.filter(|helper| helper.counted_since.is_some()) {
                    let group = Kind::Actors.of(node, actor_site(helper.actor));
                    self.counts.change(now, group, |count| count - 1);
                }
            }
            ActorEvidence::ErrorDropped { .. } | ActorEvidence::Unsendable { .. } => {}
        }
    }

    pub(crate) fn on_spawn(&mut self, process: ProcessId, parent: Option<ProcessId>, path: &Label) {
        self.actors.paths.insert(process, path.clone());
        if parent.is_some_and(|parent| self.actors.supervisors.contains(&parent)) {
            self.actors.workers.insert(process);
        }
        if self.is_repeating() {
            self.actors.repeated.insert(process);
        }
    }

    /// Records the exit of a process.
    pub(crate) fn on_exit(
        &mut self,
        process: ProcessId,
        source: Source,
        reason: &ExitReason,
        excuse: Excuse,
    ) {
        let actors = &mut self.actors;
        let path = actors.paths.remove(&process).map(Site::named);
        let actor = actors.instances.remove(&process).map(actor_site);
        let is_worker = actors.workers.remove(&process) && actor.is_none();
        actors.supervisors.remove(&process);
        actors.repeated.remove(&process);
        // A worker that returns may only have had the job of spawning actors.
        if let Some(spawner) = actors.spawners.get_mut(&process) {
            *spawner = (reason.is_abnormal() || actor.is_some()).then(|| source.clone());
        }
        // A panic has failed the run already, unless the test allows it. An outage is no bug of the
        // process: it may be a standby for a name that another node holds.
        if matches!(reason, ExitReason::Error(_))
            && reason.outage().is_none()
            && let Some(site) = actor.or(path).filter(|_| excuse != Excuse::Full)
        {
            let failures = actors
                .failures
                .entry((process.node, site.clone()))
                .or_default();
            *failures += 1;
            if *failures >= REPEATS_MIN || is_worker && excuse == Excuse::None {
                self.report(Problem::FailedProcess, &site, source, &reason.to_string());
            }
        }
    }
}
