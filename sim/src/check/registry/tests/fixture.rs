//! Registry events for handwritten traces.

use steadfast::event::{Event, RegistryEvent};
use steadfast::process::ProcessId;
use steadfast::registry::{Cause, Condition, Keys, Metadata, RegistryKey, Rule};
use steadfast::runtime::NodeId;

use crate::check::fixture::Trace;
use crate::check::registry::{Asked, Reading, Row};
use crate::trace::fixture::note;
pub(super) use crate::trace::fixture::pid;

/// The name of the registry in all traces.
pub(super) const NAMES: &str = "names";

/// A name in the scope that `serves` opens.
pub(super) fn key(name: &str) -> RegistryKey {
    RegistryKey::new("s", name)
}

pub(super) fn tier(tier: i64) -> Metadata {
    Metadata::new().with("tier", tier)
}

pub(super) fn row(name: &str, process: ProcessId, metadata: Metadata) -> Row {
    Row {
        name: name.into(),
        process,
        metadata,
    }
}

/// A query for the entries of tier 2.
pub(super) fn second_tier() -> Asked {
    Asked {
        fields: vec![("tier".into(), Condition::Is(2.into()))],
        ..Asked::default()
    }
}

pub(super) fn lost_to(winner: ProcessId) -> Cause {
    let rule = Rule::Earlier;
    Cause::Conflict { winner, rule }
}

impl Trace {
    /// Creates three nodes with a replicated registry and one process each.
    pub(super) fn three_replicas() -> Self {
        let serving = |trace: Self, node| trace.started_on(node, 1).serves("replicated");
        (1..=3).fold(Self::new(), |trace, node| {
            serving(trace, node).spawned(1, 0, "w")
        })
    }

    pub(super) fn registry(self, event: RegistryEvent) -> Self {
        self.core(Event::Registry(event))
    }

    /// Starts a registry with the scope `s` of unique names and the scope
    /// `groups`.
    pub(super) fn serves(self, backend: &str) -> Self {
        let registry = NAMES.into();
        let backend = backend.into();
        self.registry(RegistryEvent::RegistryStarted { registry, backend })
            .opened("s", Keys::Unique)
            .opened("groups", Keys::Duplicate)
    }

    pub(super) fn opened(self, scope: &str, keys: Keys) -> Self {
        let registry = NAMES.into();
        let scope = scope.into();
        self.registry(RegistryEvent::ScopeOpened {
            registry,
            scope,
            keys,
        })
    }

    pub(super) fn closed(self, scope: &str) -> Self {
        let registry = NAMES.into();
        let scope = scope.into();
        self.registry(RegistryEvent::ScopeClosed { registry, scope })
    }

    pub(super) fn registered_key(
        self,
        key: RegistryKey,
        process: ProcessId,
        metadata: Metadata,
        revision: u64,
    ) -> Self {
        self.registry(RegistryEvent::NameRegistered {
            registry: NAMES.into(),
            key,
            process,
            metadata,
            revision,
        })
    }

    pub(super) fn registered(self, name: &str, process: ProcessId, revision: u64) -> Self {
        self.registered_key(key(name), process, Metadata::new(), revision)
    }

    /// Makes `node` the current one, and registers a name on it.
    pub(super) fn registered_on(
        self,
        node: u32,
        name: &str,
        process: ProcessId,
        revision: u64,
    ) -> Self {
        self.on(node, 1).registered(name, process, revision)
    }

    pub(super) fn joined(self, name: &str, process: ProcessId, revision: u64) -> Self {
        let group = RegistryKey::new("groups", name);
        self.registered_key(group, process, Metadata::new(), revision)
    }

    pub(super) fn updated(
        self,
        name: &str,
        process: ProcessId,
        metadata: Metadata,
        revision: u64,
    ) -> Self {
        self.registry(RegistryEvent::NameUpdated {
            registry: NAMES.into(),
            key: key(name),
            process,
            metadata,
            revision,
        })
    }

    pub(super) fn unregistered(
        self,
        key: RegistryKey,
        process: ProcessId,
        revision: u64,
        cause: Cause,
    ) -> Self {
        self.registry(RegistryEvent::NameUnregistered {
            registry: NAMES.into(),
            key,
            process,
            revision,
            cause,
        })
    }

    pub(super) fn left(self, name: &str, process: ProcessId, revision: u64) -> Self {
        self.unregistered(key(name), process, revision, Cause::Unregistered)
    }

    pub(super) fn refused(self, name: &str, process: ProcessId, holder: ProcessId) -> Self {
        self.registry(RegistryEvent::NameRefused {
            registry: NAMES.into(),
            key: key(name),
            process,
            holder,
        })
    }

    pub(super) fn conflict(self, name: &str, winner: ProcessId, loser: ProcessId) -> Self {
        self.registry(RegistryEvent::ConflictLost {
            registry: NAMES.into(),
            key: key(name),
            winner,
            loser,
            rule: Rule::Earlier,
        })
    }

    pub(super) fn switched(self, to: &str) -> Self {
        self.registry(RegistryEvent::BackendSwitched {
            registry: NAMES.into(),
            from: "memory".into(),
            to: to.into(),
            entries: 0,
        })
    }

    pub(super) fn reads(self, node: u32, reading: &Reading) -> Self {
        self.push(Some(NodeId(node)), note(&reading.to_string()))
    }
}
