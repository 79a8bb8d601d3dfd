//! Turns the evidence about the user's actors and workers into findings and annotations.

use steadfast::__private::audit::{ActorEvidence, EncodedValue};
use steadfast::__private::collections::{SortedMap, SortedSet};
use steadfast::Label;
use steadfast::process::{ExitReason, ProcessId};
use steadfast::runtime::NodeId;

use super::census::{Group, recount};
use super::census_run::CensusRun;
use super::finding::{Problem, REPEATS_MIN, report};
use super::site::Site;
use super::tasks::source;
use crate::run::runtime::annotate::annotate;
use crate::run::runtime::{Shared, State};
use crate::trace::annotation::{Fields, Level, Log, ProgramEvent};

/// The maximum length of a message or state in an annotation, in characters.
const VALUE_MAX: usize = 400;

/// The size of a run's messages and replies, in bytes, after which no more are checked.
const ENCODED_BYTES_MAX: usize = 64 << 20;

/// The actors of a run.
#[derive(Default)]
pub(crate) struct Actors {
    /// The type of each running instance.
    instances: SortedMap<ProcessId, &'static str>,
    /// The path of each running process, in a test.
    paths: SortedMap<ProcessId, Label>,
    /// The number of failures without a fault, by node and by actor type or path.
    failures: SortedMap<(NodeId, Site), u64>,
    /// The actors that processes have spawned, by node and number.
    helpers: SortedMap<(NodeId, u64), Helper>,
    /// Those processes.
    spawners: SortedMap<ProcessId, Spawner>,
    /// The processes that have started after the workload of a census run. A repetition of the test's
    /// body may have started them, so their helpers are not counted.
    repeated: SortedSet<ProcessId>,
    /// The types of the actors that have registered a name, and so need no address.
    named: SortedSet<&'static str>,
    /// The messages and replies that have yet to be decoded, and their size.
    encoded: Vec<EncodedMessage>,
    encoded_bytes: usize,
}

/// An encoded message or reply of an actor.
struct EncodedMessage {
    node: NodeId,
    actor: &'static str,
    value: EncodedValue,
}

/// The state of a process that has spawned actors.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Spawner {
    Running,
    /// A worker has returned. It may only have had the job of spawning actors.
    Finished,
    /// It has exited, and has left its helpers behind.
    Gone,
}

/// An actor that a process has spawned.
struct Helper {
    actor: &'static str,
    spawner: ProcessId,
    is_referenced: bool,
    /// The time at which it was spawned, if it is counted.
    counted_since: Option<u64>,
}

pub(super) struct SpawnTimes {
    pub(super) all: Vec<u64>,
    /// Those of the actors that have neither an address nor a name.
    pub(super) unreachable: Vec<u64>,
}

impl Actors {
    /// Returns the spawn times of the counted actors of a site.
    pub(super) fn spawn_times(&self, host: NodeId, of: &Site) -> SpawnTimes {
        let helpers = self.helpers.range((host, 0)..=(host, u64::MAX));
        let helpers = Vec::from_iter(helpers.map(|(_, it)| it).filter(|it| site(it.actor) == *of));
        let is_unreachable = |it: &&&Helper| !it.is_referenced && !self.named.contains(it.actor);
        let unreachable = helpers.iter().filter(is_unreachable);
        SpawnTimes {
            all: helpers.iter().filter_map(|it| it.counted_since).collect(),
            unreachable: unreachable.filter_map(|it| it.counted_since).collect(),
        }
    }

    pub(crate) fn remove_host(&mut self, host: NodeId) {
        self.instances.retain(|process, _| process.node != host);
        self.paths.retain(|process, _| process.node != host);
        self.helpers.retain(|(node, _), _| *node != host);
        self.spawners.retain(|process, _| process.node != host);
    }
}

/// Returns the site of an actor type. All instances of a generic type share it.
fn site(actor: &'static str) -> Site {
    Site::named(actor.split('<').next().unwrap_or(actor))
}

/// Annotates a change of the cluster supervisor's mode.
pub(crate) fn on_mode(state: &mut State, now: u64, node: NodeId, mode: &str) {
    annotate(state, now, node, || {
        ProgramEvent::Log(Log {
            level: Level::Info,
            target: "steadfast::cluster".to_owned(),
            line: None,
            spans: Vec::new(),
            fields: Fields(vec![("message".to_owned(), mode.to_owned())]),
        })
    });
}

pub(crate) fn on_evidence(state: &mut State, now: u64, node: NodeId, evidence: &ActorEvidence) {
    let actors = &mut state.actors;
    match evidence {
        ActorEvidence::Started { actor, process } => {
            actors.instances.insert(*process, actor);
        }
        ActorEvidence::ErrorDropped { actor, error } => {
            report(
                state,
                Problem::DroppedReply,
                &site(actor),
                source(state, node, None),
                error,
            );
        }
        ActorEvidence::Encoded { actor, value } => {
            if state.findings.policy.is_some() && actors.encoded_bytes < ENCODED_BYTES_MAX {
                actors.encoded_bytes += value.size();
                actors.encoded.push(EncodedMessage {
                    node,
                    actor,
                    value: value.clone(),
                });
            }
        }
        ActorEvidence::Unsendable { actor, error } => {
            let source = source(state, node, None);
            report(state, Problem::FailedOperation, &site(actor), source, error);
        }
        ActorEvidence::Spawned { actor, number, by } => {
            on_helper(state, now, node, *number, actor, *by);
        }
        ActorEvidence::Unreferenced(number) => {
            if let Some(helper) = actors.helpers.get_mut(&(node, *number)) {
                helper.is_referenced = false;
            }
        }
        ActorEvidence::Stopped(number) => {
            let helper = actors.helpers.remove(&(node, *number));
            if let Some(helper) = helper.filter(|it| it.counted_since.is_some()) {
                let group = Group::Actors(site(helper.actor));
                recount(state, now, node, group, |count| count.saturating_sub(1));
            }
        }
        ActorEvidence::Step { actor, key, parts } => annotate(state, now, node, || {
            let path = site(actor).place;
            let parts: Vec<String> = parts
                .iter()
                .map(|(phrase, value)| describe(phrase, value))
                .collect();
            ProgramEvent::Actor {
                name: path.rsplit("::").next().unwrap_or(&path).to_owned(),
                key: key.clone(),
                step: parts.join(" "),
            }
        }),
    }
}

fn on_helper(
    state: &mut State,
    now: u64,
    node: NodeId,
    number: u64,
    actor: &'static str,
    by: ProcessId,
) {
    let actors = &mut state.actors;
    let is_counted = !actors.repeated.contains(&by);
    let helper = Helper {
        counted_since: is_counted.then_some(now),
        actor,
        spawner: by,
        is_referenced: true,
    };
    actors.helpers.insert((node, number), helper);
    actors.spawners.insert(by, Spawner::Running);
    let group = Group::Actors(site(actor));
    recount(state, now, node, group, |it| it + usize::from(is_counted));
}

/// Reports the messages and replies that another node could not have received.
pub(crate) fn check_encodings(shared: &Shared) {
    let encoded = std::mem::take(&mut shared.lock().actors.encoded);
    for EncodedMessage { node, actor, value } in encoded {
        if let Some(error) = value.into_error() {
            let detail = format!(
                "{error}; `#[serde(tag)]`, `untagged`, `flatten`, `skip_serializing_if`, \
                 `skip_deserializing` and `serde_json::Value` need \
                 `const ENCODING: Encoding = Encoding::Named` in the `ClusterActor`"
            );
            let mut state = shared.lock();
            let source = source(&state, node, None);
            report(
                &mut state,
                Problem::Undecodable,
                &site(actor),
                source,
                &detail,
            );
        }
    }
}

fn describe(phrase: &str, mut value: &[u8]) -> String {
    let Ok(value) = rmpv::decode::read_value(&mut value) else {
        return phrase.to_owned();
    };
    let text = value.to_string();
    match text.char_indices().nth(VALUE_MAX) {
        Some((end, _)) => format!("{phrase} {}…", &text[..end]),
        None => format!("{phrase} {text}"),
    }
}

pub(crate) fn on_spawn(state: &mut State, process: ProcessId, path: &Label) {
    if state.findings.policy.is_some() {
        state.actors.paths.insert(process, path.clone());
    }
    if state.census_run.as_ref().is_some_and(CensusRun::has_begun) {
        state.actors.repeated.insert(process);
    }
}

pub(crate) fn on_register(state: &mut State, process: ProcessId) {
    let actors = &mut state.actors;
    actors.named.extend(actors.instances.get(&process));
}

pub(crate) fn on_exit(state: &mut State, now: u64, process: ProcessId, reason: &ExitReason) {
    let path = state.actors.paths.remove(&process);
    let actor = state.actors.instances.remove(&process);
    state.actors.repeated.remove(&process);
    if let Some(spawner) = state.actors.spawners.get_mut(&process) {
        *spawner = if reason.is_abnormal() || actor.is_some() {
            Spawner::Gone
        } else {
            Spawner::Finished
        };
    }
    if let Some(actor) = actor
        && let ExitReason::Panic(text) = reason
    {
        report(
            state,
            Problem::Panic,
            &site(actor),
            source(state, process.node, None),
            text,
        );
    } else if matches!(reason, ExitReason::Panic(_) | ExitReason::Error(_))
        && let Some(site) = actor.map(site).or(path.map(Site::named))
        && state.node(process.node).program.system.is_some()
        && !state.is_stopping
        && !state.injector.explains_error(now)
    {
        let failures = state
            .actors
            .failures
            .entry((process.node, site.clone()))
            .or_default();
        *failures += 1;
        if *failures < REPEATS_MIN {
            return;
        }
        let source = source(state, process.node, None);
        report(
            state,
            Problem::FailedProcess,
            &site,
            source,
            &reason.to_string(),
        );
    }
}

/// Returns the spawned actors whose spawner and address are both gone.
pub(super) fn suspects(state: &State) -> Vec<(NodeId, Site)> {
    let Some(policy) = &state.findings.policy else {
        return Vec::new();
    };
    let Actors {
        helpers, spawners, ..
    } = &state.actors;
    helpers
        .iter()
        .filter(|(_, helper)| !helper.is_referenced && spawners[&helper.spawner] == Spawner::Gone)
        .map(|((node, _), helper)| (*node, site(helper.actor)))
        .filter(|(_, site)| !policy.allows(site))
        .collect()
}
