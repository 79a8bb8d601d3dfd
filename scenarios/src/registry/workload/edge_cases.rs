//! Less common client operations: invalid requests, registry-wide metadata, waiting for a
//! name, and a small private registry.

use std::time::Duration;

use steadfast::Label;
use steadfast::process::ProcessId;
use steadfast::registry::{
    BackendConfig, Keys, Metadata, Query, Registration, Registry, RegistryConfig, RegistryEntry,
    RegistryError, RegistryKey, Removal, Update,
};
use steadfast::runtime::NodeId;
use steadfast_sim::SimRuntime;

use super::client::Client;
use super::command::{InvalidInput, Target};
use super::fixture::Fixture;
use super::setup::{GROUPS, SERVICES};
use crate::common::{ensure, invariants};

invariants! {
    KEY_MODE_FIXED = "a scope keeps its keys": "a scope cannot be reopened with another key mode";
    OPEN_IS_IDEMPOTENT = "an open scope is open": "opening a scope is idempotent";
    SCOPES_ORDERED = "open scopes are listed in order";
    READS_LAST_VALUE = "a value is what was put last": "a read returns the last value written";
    INVALID_NAME_REJECTED = "a name is one that can be": "an invalid name is rejected";
    INVALID_METADATA_REJECTED = "metadata are what they may be": "invalid metadata is rejected";
    INVALID_QUERY_REJECTED = "a question makes sense": "an invalid query is rejected";
    LIMITED_WATCH_REJECTED = "a watch has no limit":
        "a subscription with a result limit is rejected";
    GROUP_LOOKUP_REJECTED = "a group has no one holder":
        "a single-holder lookup of a group is rejected";
    DUPLICATE_INDEX_REJECTED = "an index is named once": "a duplicate index is rejected";
    REMOTE_PROCESS_REJECTED = "a node registers its own processes":
        "registering a remote process is rejected";
    EXITED_PROCESS_REJECTED = "only who lives is registered":
        "registering an exited process is rejected";
    REJECTION_HAS_NO_EFFECT = "what is refused changes nothing": "a rejected request has no effect";
    NAMES_MATCH_ENTRIES = "the names are those of the list":
        "the listed names match the listed entries";
    pub(super) WAITER_FINDS_NAME = "a waiter finds the registered name";
    REGISTRY_OPENS = "a registry opens";
    EXACT_CAPACITY = "there is room up to the limit": "the capacity limit is enforced exactly";
    REREGISTERS_AT_CAPACITY = "what is held needs no room":
        "re-registering a held name succeeds at capacity";
    REMOVAL_FREES_CAPACITY = "what goes makes room": "unregistering a name frees capacity";
    INDEX_MATCHES = "an index finds what there is": "an index query returns the matching entries";
}

/// Capacity of the small registry.
const CAPACITY: usize = 3;

/// The less common operations of a client.
pub(super) struct EdgeCases<'a> {
    pub(super) client: &'a Client,
}

impl EdgeCases<'_> {
    fn ensure(&self, holds: bool, invariant: &str, detail: impl std::fmt::Debug) {
        ensure(self.client.context.runtime(), holds, invariant, detail);
    }

    /// Makes invalid requests, and checks that they are rejected without effect.
    pub(super) async fn invalid_requests(&self, input: InvalidInput, unused_id: u64) {
        let me = self.client.id();
        let registry = self.client.registry();
        let before = registry.held_by(me);
        let own = |name: &str| Registration::new(SERVICES, name, me);
        let long = "x".repeat(RegistryKey::LEN_MAX + 1);
        let invalid = match input {
            InvalidInput::Empty => "",
            InvalidInput::Malformed => "a/",
            InvalidInput::TooLarge => long.as_str(),
        };
        let result = registry.register(own(invalid)).await;
        let is_valid = matches!(result, Err(RegistryError::InvalidKey { .. }));
        self.ensure(is_valid, INVALID_NAME_REJECTED, result);

        let removal = Removal::new(SERVICES, invalid).of(me);
        let result = registry.unregister(removal).await;
        let is_valid = matches!(result, Err(RegistryError::InvalidKey { .. }));
        self.ensure(is_valid, INVALID_NAME_REJECTED, result);

        let heavy = Metadata::new().with("text", "x".repeat(Metadata::WEIGHT_MAX + 1));
        let metadata = [Metadata::new().with("", true), heavy];
        for metadata in metadata {
            let wanted = vec![own("odd/1"), own("odd/2").metadata(metadata.clone())];
            let result = registry.register_all(wanted).await;
            let error = result.as_ref().err().map(AsRef::as_ref);
            let is_valid = matches!(error, Some(RegistryError::InvalidMetadata { .. }));
            self.ensure(is_valid, INVALID_METADATA_REJECTED, error);
            let update = Update::replace(SERVICES, "odd/1", metadata);
            let result = registry.update(update).await;
            let is_valid = matches!(result, Err(RegistryError::InvalidMetadata { .. }));
            self.ensure(is_valid, INVALID_METADATA_REJECTED, result.is_ok());
        }
        self.invalid_processes(unused_id).await;
        self.invalid_queries(input);
        let result = registry.open_scope(SERVICES, Keys::Duplicate).await;
        let is_valid = matches!(result, Err(RegistryError::ScopeExists { .. }));
        self.ensure(is_valid, KEY_MODE_FIXED, result);

        let again = registry.open_scope(SERVICES, Keys::Unique).await;
        let is_valid = again.is_ok() || !self.client.is_synchronous;
        self.ensure(is_valid, OPEN_IS_IDEMPOTENT, again);
        let after = registry.held_by(me);
        // Other clients may remove names while a call is waiting.
        let same = after == before || !self.client.is_synchronous;
        self.ensure(same, REJECTION_HAS_NO_EFFECT, (before, after));
    }

    /// Checks that registrations for remote and dead processes are rejected.
    async fn invalid_processes(&self, unused_id: u64) {
        let mut elsewhere = self.client.id();
        elsewhere.node = NodeId(elsewhere.node.0 + 1);
        let mut ended = self.client.id();
        ended.local = unused_id;
        let register = |process| {
            self.client
                .registry()
                .register(Registration::new(SERVICES, "odd/3", process))
        };
        let result = register(elsewhere).await;
        let is_valid = matches!(result, Err(RegistryError::NotLocal { .. }));
        self.ensure(is_valid, REMOTE_PROCESS_REJECTED, result);

        let result = register(ended).await;
        let is_valid = matches!(result, Err(RegistryError::NoProcess { .. }));
        self.ensure(is_valid, EXITED_PROCESS_REJECTED, result);
    }

    fn invalid_queries(&self, input: InvalidInput) {
        let query = match input {
            InvalidInput::Empty => Query::all().limit(0),
            InvalidInput::Malformed => Query::all().is("", 1),
            InvalidInput::TooLarge => {
                (0..=Query::CONDITIONS_MAX).fold(Query::all(), |query, _| query.is("tier", 1))
            }
        };
        let registry = self.client.registry();
        let result = registry.select(SERVICES, &query);
        let is_valid = matches!(result, Err(RegistryError::InvalidQuery { .. }));
        self.ensure(is_valid, INVALID_QUERY_REJECTED, result);

        let result = registry.watch(SERVICES, Query::all().limit(3));
        let is_valid = matches!(result, Err(RegistryError::InvalidQuery { .. }));
        self.ensure(is_valid, LIMITED_WATCH_REJECTED, result);

        let result = registry.whereis(GROUPS, "g0");
        let is_valid = matches!(result, Err(RegistryError::Unsupported { .. }));
        self.ensure(is_valid, GROUP_LOOKUP_REJECTED, result);

        let names = registry.names(SERVICES);
        let all = registry.list(SERVICES);
        let expected = all.map(|all| {
            all.iter()
                .map(|entry| entry.key.name.clone())
                .collect::<Vec<_>>()
        });
        self.ensure(names == expected, NAMES_MATCH_ENTRIES, names);

        let scopes = registry.scopes();
        let is_valid = scopes.contains(&(SERVICES.into(), Keys::Unique)) && scopes.is_sorted();
        self.ensure(is_valid, SCOPES_ORDERED, scopes);
    }

    /// Sets or deletes a registry-wide metadata value.
    pub(super) async fn set_meta(&self, field: String, value: Option<i64>) {
        let registry = self.client.registry();
        let before = registry.meta(&field);
        let result = match value {
            Some(value) => registry.put_meta(field.as_str(), value).await,
            None => registry.delete_meta(&field).await,
        };
        let after = registry.meta(&field);
        let expected = (Ok(before), value.map(Into::into));
        if (&result, &after) != (&expected.0, &expected.1) {
            let detail = format!("{field}: {result:?}, {after:?}, not {expected:?}");
            self.client.fail_if_synchronous(READS_LAST_VALUE, detail);
        }
    }

    /// Waits for a name that is registered or may be registered soon.
    pub(super) async fn await_name(&self, target: Target, timeout: Duration) {
        let Target { scope, name } = target;
        let before = self.client.entry(scope, &name);
        let found = self
            .client
            .registry()
            .await_registered(scope, &name, timeout)
            .await;
        let is_valid = match (&before, &found) {
            (Some(before), Ok(found)) => found == before,
            (None, Ok(found)) => *found.key.name == *name && *found.key.scope == *scope,
            (None, Err(RegistryError::DeadlineExceeded { .. }))
            | (_, Err(RegistryError::UnknownScope { .. })) => true,
            (_, Err(_)) => false,
        };
        self.ensure(is_valid, WAITER_FINDS_NAME, (before, found));
    }

    /// Opens a small registry, fills it and drops it.
    pub(super) async fn fill_small_registry(&self, is_partitioned: bool) {
        let fixture = self.client.context.runtime().shared_state::<Fixture>();
        let name = format!("annex {}", fixture.next_watch());
        let backend = if is_partitioned {
            BackendConfig::partitioned(2)
        } else {
            BackendConfig::memory()
        };
        let config = RegistryConfig::new()
            .backend(backend)
            .entries_max(CAPACITY)
            .index("tier")
            .scope("rooms", Keys::Unique);
        let twice = config.clone().index("tier");
        self.ensure(twice.validate().is_err(), DUPLICATE_INDEX_REJECTED, &twice);

        let opened = Registry::new(self.client.registry().node(), name, config).await;
        let registry = match opened {
            Ok(registry) => registry,
            Err(error) => return self.ensure(false, REGISTRY_OPENS, error),
        };
        self.fill(&registry).await;
    }

    async fn fill(&self, registry: &Registry<SimRuntime>) {
        let me = self.client.id();
        let name = |number: usize| -> Label { format!("room {number}").into() };
        let register = |number| {
            let metadata = Metadata::new().with("tier", number as i64);
            registry.register(Registration::new("rooms", name(number), me).metadata(metadata))
        };
        for number in 0..CAPACITY {
            let result = register(number).await;
            self.ensure(result.is_ok(), EXACT_CAPACITY, result);
        }
        let result = register(CAPACITY).await;
        let is_valid = matches!(result, Err(RegistryError::LimitReached { .. }));
        self.ensure(is_valid, EXACT_CAPACITY, result);

        let again = register(0).await.map(|result| result.fresh);
        self.ensure(again == Ok(false), REREGISTERS_AT_CAPACITY, again);

        let found = registry.select("rooms", &Query::all().is("tier", 1));
        let names = |found: &[RegistryEntry]| -> Vec<ProcessId> {
            found.iter().map(|entry| entry.process).collect()
        };
        let found = found.as_deref().map(names);
        self.ensure(found == Ok(vec![me]), INDEX_MATCHES, found);

        let gone = registry
            .unregister(Removal::new("rooms", name(0)).of(me))
            .await;
        let result = register(CAPACITY).await;
        let is_valid = gone.is_ok() && result.is_ok();
        self.ensure(is_valid, REMOVAL_FREES_CAPACITY, result);
    }
}
