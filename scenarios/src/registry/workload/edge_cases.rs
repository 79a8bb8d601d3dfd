//! Less common client operations: invalid requests, registry-wide metadata, waiting for a
//! name, and a small private registry.

use std::ops::Deref;
use std::time::Duration;

use steadfast::Label;
use steadfast::process::ProcessId;
use steadfast::registry::{
    BackendConfig, Keys, Metadata, Query, Registration, Registry, RegistryConfig, RegistryEntry,
    RegistryError, RegistryKey, Removal, Update,
};
use steadfast::runtime::NodeId;
use steadfast_sim::SimRuntime;

use super::client::Player;
use super::command::Command;
use super::fixture::Fixture;
use super::setup::{GROUPS, SERVICES};
use crate::common::ensure;

/// Capacity of the small registry.
const ROOM: usize = 3;

/// The less common operations of a client.
pub(super) struct Rare<'a>(pub(super) &'a Player);

impl Deref for Rare<'_> {
    type Target = Player;

    fn deref(&self) -> &Player {
        self.0
    }
}

impl Rare<'_> {
    fn must(&self, holds: bool, invariant: &str, detail: impl std::fmt::Debug) {
        ensure(self.context.runtime(), holds, invariant, detail);
    }

    /// Makes invalid requests, and checks that they are rejected without effect.
    pub(super) async fn nonsense(&self, command: Command) {
        let (me, registry) = (self.id(), self.registry());
        let before = registry.held_by(me);
        let own = |name: &str| Registration::new(SERVICES, name, me);
        let long = "x".repeat(RegistryKey::LEN_MAX + 1);
        let wrong = ["", "a/", long.as_str()];
        let wrong = wrong[command.variant() as usize % wrong.len()];
        let refused = registry.register(own(wrong)).await;
        let fits = matches!(refused, Err(RegistryError::InvalidKey { .. }));
        self.must(fits, "a name is one that can be", refused);
        let removal = Removal::new(SERVICES, wrong).of(me);
        let refused = registry.unregister(removal).await;
        let fits = matches!(refused, Err(RegistryError::InvalidKey { .. }));
        self.must(fits, "a name is one that can be", refused);
        let heavy = Metadata::new().with("text", "x".repeat(Metadata::WEIGHT_MAX + 1));
        let metadata = [Metadata::new().with("", true), heavy];
        for metadata in metadata {
            let wanted = vec![own("odd/1"), own("odd/2").metadata(metadata.clone())];
            let refused = registry.register_all(wanted).await;
            let error = refused.as_ref().err().map(AsRef::as_ref);
            let fits = matches!(error, Some(RegistryError::InvalidMetadata { .. }));
            self.must(fits, "metadata are what they may be", error);
            let update = Update::replace(SERVICES, "odd/1", metadata);
            let refused = registry.update(update).await;
            let fits = matches!(refused, Err(RegistryError::InvalidMetadata { .. }));
            self.must(fits, "metadata are what they may be", refused.is_ok());
        }
        self.nobody_else(command).await;
        self.odd_questions(command);
        let refused = registry.open_scope(SERVICES, Keys::Duplicate).await;
        let fits = matches!(refused, Err(RegistryError::ScopeExists { .. }));
        self.must(fits, "a scope keeps its keys", refused);
        let again = registry.open_scope(SERVICES, Keys::Unique).await;
        self.must(
            again.is_ok() || !self.at_once,
            "an open scope is open",
            again,
        );
        let after = registry.held_by(me);
        // Other clients may remove names while a call is waiting.
        let same = after == before || !self.at_once;
        self.must(same, "what is refused changes nothing", (before, after));
    }

    /// Checks that registrations for remote and dead processes are rejected.
    async fn nobody_else(&self, command: Command) {
        let mut elsewhere = self.id();
        elsewhere.node = NodeId(elsewhere.node.0 + 1);
        let mut ended = self.id();
        ended.local = u64::MAX - command.value;
        let ask = |process| {
            self.registry()
                .register(Registration::new(SERVICES, "odd/3", process))
        };
        let refused = ask(elsewhere).await;
        let fits = matches!(refused, Err(RegistryError::NotLocal { .. }));
        self.must(fits, "a node registers its own processes", refused);
        let refused = ask(ended).await;
        let fits = matches!(refused, Err(RegistryError::NoProcess { .. }));
        self.must(fits, "only who lives is registered", refused);
    }

    fn odd_questions(&self, command: Command) {
        let odd = match command.variant() % 3 {
            0 => Query::all().limit(0),
            1 => Query::all().is("", 1),
            _ => (0..=Query::CONDITIONS_MAX).fold(Query::all(), |query, _| query.is("tier", 1)),
        };
        let registry = self.registry();
        let refused = registry.select(SERVICES, &odd);
        let fits = matches!(refused, Err(RegistryError::InvalidQuery { .. }));
        self.must(fits, "a question makes sense", refused);
        let refused = registry.watch(SERVICES, Query::all().limit(3));
        let fits = matches!(refused, Err(RegistryError::InvalidQuery { .. }));
        self.must(fits, "a watch has no limit", refused);
        let refused = registry.whereis(GROUPS, "g0");
        let fits = matches!(refused, Err(RegistryError::Unsupported { .. }));
        self.must(fits, "a group has no one holder", refused);
        let (names, all) = (registry.names(SERVICES), registry.list(SERVICES));
        let expected = all.map(|all| all.iter().map(|it| it.key.name.clone()).collect::<Vec<_>>());
        self.must(names == expected, "the names are those of the list", names);
        let scopes = registry.scopes();
        let fits = scopes.contains(&(SERVICES.into(), Keys::Unique)) && scopes.is_sorted();
        self.must(fits, "open scopes are listed in order", scopes);
    }

    /// Sets or deletes a registry-wide metadata value.
    pub(super) async fn value(&self, command: Command) {
        let field = format!("field {}", command.variant() % 3);
        let registry = self.registry();
        let before = registry.meta(&field);
        let value = (!command.variant().is_multiple_of(4)).then_some(command.value as i64);
        let answer = match value {
            Some(value) => registry.put_meta(field.as_str(), value).await,
            None => registry.delete_meta(&field).await,
        };
        let after = registry.meta(&field);
        let right = (Ok(before), value.map(Into::into));
        if (&answer, &after) != (&right.0, &right.1) {
            self.failed(
                "a value is what was put last",
                format!("{field}: {answer:?}, {after:?}, not {right:?}"),
            );
        }
    }

    /// Waits for a name that is registered or may be registered soon.
    pub(super) async fn wait_for(&self, command: Command) {
        let (scope, name) = (command.scope(), command.name());
        let before = self.entry(scope, &name);
        let limit = Duration::from_millis(command.variant() % 200);
        let found = self.registry().await_registered(scope, &name, limit).await;
        let fits = match (&before, &found) {
            (Some(before), Ok(found)) => found == before,
            (None, Ok(found)) => *found.key.name == *name && *found.key.scope == *scope,
            (None, Err(RegistryError::DeadlineExceeded { .. }))
            | (_, Err(RegistryError::UnknownScope { .. })) => true,
            (_, Err(_)) => false,
        };
        self.must(fits, "whoever waits for a name finds it", (before, found));
    }

    /// Opens a small registry, fills it and drops it.
    pub(super) async fn annex(&self, command: Command) {
        let fixture = self.context.runtime().shared_state::<Fixture>();
        let name = format!("annex {}", fixture.next_watch());
        let backend = match command.variant() % 2 {
            0 => BackendConfig::memory(),
            _ => BackendConfig::partitioned(2),
        };
        let config = RegistryConfig::new()
            .backend(backend)
            .entries_max(ROOM)
            .index("tier")
            .scope("rooms", Keys::Unique);
        let twice = config.clone().index("tier");
        self.must(twice.validate().is_err(), "an index is named once", &twice);
        let opened = Registry::new(self.registry().node(), name, config).await;
        let registry = match opened {
            Ok(registry) => registry,
            Err(error) => return self.must(false, "a registry opens", error),
        };
        self.fill(&registry).await;
    }

    async fn fill(&self, registry: &Registry<SimRuntime>) {
        let me = self.id();
        let room = |number: usize| -> Label { format!("room {number}").into() };
        let ask = |number| {
            let metadata = Metadata::new().with("tier", number as i64);
            registry.register(Registration::new("rooms", room(number), me).metadata(metadata))
        };
        for number in 0..ROOM {
            let given = ask(number).await;
            self.must(given.is_ok(), "there is room up to the limit", given);
        }
        let refused = ask(ROOM).await;
        let fits = matches!(refused, Err(RegistryError::LimitReached { .. }));
        self.must(fits, "there is room up to the limit", refused);
        let again = ask(0).await.map(|given| given.fresh);
        self.must(again == Ok(false), "what is held needs no room", again);
        let found = registry.select("rooms", &Query::all().is("tier", 1));
        let names = |found: &[RegistryEntry]| -> Vec<ProcessId> {
            found.iter().map(|entry| entry.process).collect()
        };
        let found = found.as_deref().map(names);
        self.must(found == Ok(vec![me]), "an index finds what there is", found);
        let gone = registry
            .unregister(Removal::new("rooms", room(0)).of(me))
            .await;
        let given = ask(ROOM).await;
        self.must(gone.is_ok() && given.is_ok(), "what goes makes room", given);
    }
}
