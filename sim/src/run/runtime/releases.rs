//! The release of each node in a rolling upgrade, and the evidence of their incompatibilities.
//!
//! A release is a `bool`, which is `true` for the new one.

use std::time::Duration;

use steadfast::Label;
use steadfast::collections::{SortedMap, SortedSet};
use steadfast::registry::RegistryKey;
use steadfast::runtime::NodeId;
use steadfast::runtime::audit::{ActorFact, UpgradeEvidence};

/// The number of failed requests that are kept for each actor type and release.
const FAILED_MAX: usize = 1_000;

/// The results of one release for the actors of a type that the other release has served.
#[derive(Default)]
pub(crate) struct Inherited {
    pub(crate) has_served: bool,
    /// The time of each request for which such an actor has failed, with its key and the reason.
    pub(crate) failed: Vec<(u64, Label, Label)>,
}

/// The facts that the check of an upgrade needs. It stays empty in other runs.
#[derive(Default)]
pub(crate) struct ReleaseLog {
    /// The release of each node's last start.
    nodes: SortedMap<NodeId, bool>,
    has_upgraded: bool,
    /// The last release that could not read each actor's state, unless it has started since.
    unreadable: SortedMap<RegistryKey, bool>,
    /// The release of each actor's last successful start.
    pub(crate) started: SortedMap<RegistryKey, bool>,
    /// The last release under which each actor has handled a message.
    handled: SortedMap<RegistryKey, bool>,
    /// By the `NAME` of the type, and the release.
    pub(crate) inherited: SortedMap<(Label, bool), Inherited>,
    /// The actors whose states `Cluster::check_states` has found.
    pub(crate) stored: SortedSet<RegistryKey>,
    /// The `NAME` of each actor type, with each of its Rust types.
    pub(crate) rust_types: SortedSet<(Label, &'static str)>,
    /// The actor types for which an upgraded node has found no host.
    pub(crate) unhosted: SortedSet<Label>,
    /// The number of requests that the change of release has failed, and a description of the
    /// first, by the `NAME` of their type.
    pub(crate) failures: SortedMap<Label, (u64, String)>,
}

impl ReleaseLog {
    /// Returns the word for a release.
    pub(crate) const fn name(is_upgraded: bool) -> &'static str {
        if is_upgraded { "new" } else { "old" }
    }

    pub(crate) fn start_node(&mut self, node: NodeId, is_upgraded: bool) {
        self.nodes.insert(node, is_upgraded);
        self.has_upgraded |= is_upgraded;
    }

    pub(crate) fn is_upgraded(&self, node: NodeId) -> bool {
        self.nodes.get(&node) == Some(&true)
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
            && self.is_upgraded(*from) != self.is_upgraded(*to)
        {
            let release = Self::name(self.is_upgraded(*to));
            let cause =
                format!("{to}, with the {release} release, rejects data from {from}: {error}");
            self.fail(time, name, &cause);
        } else if let UpgradeEvidence::Actor {
            node,
            actor,
            rust_type,
            fact,
        } = evidence
        {
            self.rust_types.insert((actor.scope.clone(), *rust_type));
            self.observe(time, self.is_upgraded(*node), actor, fact);
        }
    }

    fn observe(&mut self, time: u64, release: bool, actor: &RegistryKey, fact: &ActorFact) {
        if *fact == ActorFact::Stored {
            self.stored.insert(actor.clone());
        } else if *fact == ActorFact::Started {
            self.unreadable.remove(actor);
            self.started.insert(actor.clone(), release);
        } else if *fact == ActorFact::Handled {
            if self.handled.insert(actor.clone(), release) == Some(!release) {
                let inherited = self.inherited.entry((actor.scope.clone(), release));
                inherited.or_default().has_served = true;
            }
        } else if let ActorFact::Failed(reason) = fact
            // The caller's node may have another release than the actor's.
            && let Some(release) = self.started.get(actor).copied()
            && self.handled.get(actor) == Some(&!release)
        {
            let inherited = self.inherited.entry((actor.scope.clone(), release));
            let failed = &mut inherited.or_default().failed;
            if failed.len() < FAILED_MAX {
                failed.push((time, actor.name.clone(), reason.clone()));
            }
        } else if *fact == ActorFact::Unreadable {
            self.unreadable.insert(actor.clone(), release);
        } else if *fact == ActorFact::NoHost && release {
            self.unhosted.insert(actor.scope.clone());
        } else if let ActorFact::CannotStart(cause) = fact
            && self.has_upgraded
            && self.unreadable.get(actor) == Some(&release)
            // A node of the other release would run the actor, unless a fault prevents that.
            && self.nodes.values().all(|other| *other == release)
        {
            let (release, key) = (Self::name(release), &actor.name);
            let cause = format!("the {release} release cannot load the state of {key:?}: {cause}");
            self.fail(time, &actor.scope, &cause);
        }
    }

    fn fail(&mut self, time: u64, name: &Label, cause: &str) {
        let first = || (0, format!("at {:.3?}, {cause}", Duration::from_nanos(time)));
        self.failures.entry(name.clone()).or_insert_with(first).0 += 1;
    }
}
