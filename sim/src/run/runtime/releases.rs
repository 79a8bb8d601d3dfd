//! The release of each node in a rolling upgrade, and the evidence of their incompatibilities.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use steadfast::__private::audit::{ActorFact, UpgradeEvidence};
use steadfast::Label;
use steadfast::process::ProcessId;
use steadfast::registry::RegistryKey;
use steadfast::runtime::NodeId;

/// The number of failed requests that are kept for each actor type and release.
const FAILED_MAX: usize = 1_000;

/// One of the two releases of a rolling upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Release {
    Old,
    New,
}

impl Release {
    pub(crate) const fn other(self) -> Self {
        match self {
            Self::Old => Self::New,
            Self::New => Self::Old,
        }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Old => "old",
            Self::New => "new",
        })
    }
}

/// The requests of one type that the change of release has failed.
pub(crate) struct Failures {
    pub(crate) count: u64,
    /// The time and the cause of the first.
    pub(crate) first: String,
}

/// A call whose handler has returned an error or panicked.
pub(crate) struct FailedCall {
    pub(crate) time: u64,
    pub(crate) key: Label,
    pub(crate) reason: Label,
    /// Whether the actor had last handled a message under the other release.
    pub(crate) is_inherited: bool,
}

/// The results of the handlers of one actor type under one release.
#[derive(Default)]
pub(crate) struct Results {
    /// The number of messages whose handling has begun.
    pub(crate) messages: u64,
    /// Whether it has served an actor that the other release had served.
    pub(crate) has_served: bool,
    /// The longest time after which a handler has returned.
    pub(crate) longest: Duration,
    pub(crate) failed: Vec<FailedCall>,
}

/// A handler that has not succeeded. It is still running if its process is alive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Handler {
    pub(crate) process: ProcessId,
    pub(crate) since: u64,
}

/// The facts that the check of an upgrade needs. It stays empty in other runs.
#[derive(Default)]
pub(crate) struct ReleaseLog {
    /// The release of each node's last start.
    nodes: BTreeMap<NodeId, Release>,
    has_upgraded: bool,
    /// The last release that could not read each actor's state, unless it has started since.
    unreadable: BTreeMap<RegistryKey, Release>,
    /// The release of each actor's last successful start.
    pub(crate) started: BTreeMap<RegistryKey, Release>,
    /// The last release under which each actor has handled a message.
    handled: BTreeMap<RegistryKey, Release>,
    /// By the `NAME` of the type, and the release.
    pub(crate) results: BTreeMap<(Label, Release), Results>,
    /// The same for reminders, which successful calls would otherwise outweigh.
    pub(crate) reminders: BTreeMap<(Label, Release), Results>,
    /// The actors that are handling a reminder, which must not count as a successful call.
    reminding: BTreeSet<RegistryKey>,
    pub(crate) handlers: BTreeMap<RegistryKey, Handler>,
    /// The actors whose states `Cluster::check_states` has found.
    pub(crate) stored: BTreeSet<RegistryKey>,
    /// The `NAME` of each actor type, with each of its Rust types.
    pub(crate) rust_types: BTreeSet<(Label, &'static str)>,
    /// The actor types for which an upgraded node has found no host.
    pub(crate) unhosted: BTreeSet<Label>,
    /// By the `NAME` of their type.
    pub(crate) failures: BTreeMap<Label, Failures>,
}

impl ReleaseLog {
    pub(crate) fn start_node(&mut self, node: NodeId, release: Release) {
        self.nodes.insert(node, release);
        self.has_upgraded |= release == Release::New;
    }

    /// Returns the release of a node's last start.
    pub(crate) fn release(&self, node: NodeId) -> Release {
        self.nodes.get(&node).copied().unwrap_or(Release::Old)
    }

    pub(super) fn audit(&mut self, time: u64, evidence: &UpgradeEvidence) {
        if self.nodes.is_empty() {
            return;
        }
        if let UpgradeEvidence::Incompatible {
            from,
            to,
            name,
            error,
        } = evidence
            && self.release(*from) != self.release(*to)
        {
            let release = self.release(*to);
            let cause =
                format!("{to}, with the {release} release, rejects data from {from}: {error}");
            self.fail(time, name, &cause);
        } else if let UpgradeEvidence::Actor {
            node,
            actor_type,
            key,
            rust_type,
            fact,
        } = evidence
        {
            let actor = RegistryKey::new(*actor_type, key);
            self.rust_types.insert((actor.scope.clone(), *rust_type));
            self.observe(time, self.release(*node), &actor, fact);
        }
    }

    fn observe(&mut self, time: u64, release: Release, actor: &RegistryKey, fact: &ActorFact) {
        match fact {
            ActorFact::Stored => {
                self.stored.insert(actor.clone());
            }
            ActorFact::Started => {
                self.unreadable.remove(actor);
                self.reminding.remove(actor);
                self.started.insert(actor.clone(), release);
            }
            ActorFact::Handles(process) => {
                let handler = Handler {
                    process: *process,
                    since: time,
                };
                self.handlers.insert(actor.clone(), handler);
                self.results_of(actor, release).messages +=
                    u64::from(!self.reminding.contains(actor));
            }
            ActorFact::Handled => {
                let is_message = !self.reminding.remove(actor);
                let previous = is_message
                    .then(|| self.handled.insert(actor.clone(), release))
                    .flatten();
                let since = self.handlers.remove(actor).map_or(time, |old| old.since);
                let results = self.results_of(actor, release);
                results.has_served |= previous == Some(release.other());
                results.longest = results.longest.max(Duration::from_nanos(time - since));
            }
            ActorFact::Failed(reason) => self.on_failed_call(time, actor, reason),
            ActorFact::Reminds => {
                self.reminding.insert(actor.clone());
            }
            ActorFact::Reminded(error) => self.on_reminder(time, release, actor, error.as_ref()),
            // During the upgrade, an old node may hold a new reminder that is due only afterwards.
            ActorFact::UnreadableReminder(cause)
                if release == Release::New || self.has_changed_to(release) =>
            {
                let cause = format!("the {release} release loads {:?}, but {cause}", actor.name);
                self.fail(time, &actor.scope, &cause);
            }
            ActorFact::Unreadable => {
                self.unreadable.insert(actor.clone(), release);
            }
            ActorFact::NoHost if release == Release::New => {
                self.unhosted.insert(actor.scope.clone());
            }
            ActorFact::CannotStart(cause) if self.is_stranded(actor, release) => {
                let key = &actor.name;
                let cause =
                    format!("the {release} release cannot load the state of {key:?}: {cause}");
                self.fail(time, &actor.scope, &cause);
            }
            ActorFact::NoHost
            | ActorFact::CannotStart(_)
            | ActorFact::UnreadableReminder(_)
            | ActorFact::Message { .. }
            | ActorFact::State { .. }
            | ActorFact::Acknowledges { .. }
            | ActorFact::RequestFailed => {}
            _ => {}
        }
    }

    fn on_reminder(
        &mut self,
        time: u64,
        release: Release,
        actor: &RegistryKey,
        error: Option<&Label>,
    ) {
        let other = self.reminders.get(&(actor.scope.clone(), release.other()));
        let is_inherited = other.is_some_and(|other| other.has_served);
        let results = self
            .reminders
            .entry((actor.scope.clone(), release))
            .or_default();
        results.messages += 1;
        results.has_served |= error.is_none();
        if let Some(reason) = error.filter(|_| results.failed.len() < FAILED_MAX) {
            results.failed.push(FailedCall {
                time,
                key: actor.name.clone(),
                reason: reason.clone(),
                is_inherited,
            });
        }
    }

    fn on_failed_call(&mut self, time: u64, actor: &RegistryKey, reason: &Label) {
        // The caller's node may have another release than the actor's.
        let Some(release) = self.started.get(actor).copied() else {
            return;
        };
        let is_inherited = self.handled.get(actor) == Some(&release.other());
        let failed = &mut self.results_of(actor, release).failed;
        if failed.len() < FAILED_MAX {
            failed.push(FailedCall {
                time,
                key: actor.name.clone(),
                reason: reason.clone(),
                is_inherited,
            });
        }
    }

    /// Returns whether all nodes have changed to a release that cannot read an actor's state. A node
    /// of the other release would run the actor, unless a fault prevents that.
    fn is_stranded(&self, actor: &RegistryKey, release: Release) -> bool {
        self.has_changed_to(release) && self.unreadable.get(actor) == Some(&release)
    }

    fn has_changed_to(&self, release: Release) -> bool {
        self.has_upgraded && self.nodes.values().all(|other| *other == release)
    }

    fn results_of(&mut self, actor: &RegistryKey, release: Release) -> &mut Results {
        self.results
            .entry((actor.scope.clone(), release))
            .or_default()
    }

    fn fail(&mut self, time: u64, name: &Label, cause: &str) {
        let first = || Failures {
            count: 0,
            first: format!("at {:.3?}, {cause}", Duration::from_nanos(time)),
        };
        let failures = self.failures.entry(name.clone()).or_insert_with(first);
        failures.count += 1;
    }
}
