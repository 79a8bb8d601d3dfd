//! Requests that every backend must reject.

use steadfast::process::ProcessId;
use steadfast::registry::RegistryError::{
    InvalidKey, InvalidMetadata, InvalidQuery, NoProcess, NotLocal, ScopeExists, Unsupported,
};
use steadfast::registry::Validate as _;
use steadfast::registry::{
    BackendConfig, Keys, Metadata, Query, Registration, RegistryConfig, RegistryKey, Removal,
    Update,
};
use steadfast::runtime::NodeId;

use super::writes::immediately;
use super::{Exerciser, SCOPES, is_outage};
use crate::common::model::{Checked, expect_eq, expect_matches};

impl Exerciser {
    /// Makes invalid requests for a live process. `scope` has unique keys, and both it and the scope
    /// of groups must stay open.
    pub(crate) async fn invalid_requests(&self, scope: &str, process: ProcessId) -> Checked {
        self.invalid_queries(scope)?;
        invalid_settings()?;
        let before = self.registry.held_by(process);
        let (result, is_immediate) = immediately(self.invalid_writes(scope, process)).await;
        result?;
        if is_immediate {
            let after = self.registry.held_by(process);
            expect_eq!("keys after rejected requests", after, before)?;
        }
        Ok(())
    }

    async fn invalid_writes(&self, scope: &str, process: ProcessId) -> Checked {
        let registry = &self.registry;
        let long = "x".repeat(RegistryKey::LEN_MAX + 1);
        RegistryKey::new(scope, &long[1..]).check()?;
        for (scope, name) in [("", "a"), (scope, ""), (scope, "a/"), (scope, &long)] {
            let row = Registration::new(scope, name, process);
            let update = Update::replace(scope, name, Metadata::new());
            for error in [
                registry.register(row).await.err(),
                registry.unregister(Removal::new(scope, name)).await.err(),
                registry.update(update).await.err(),
            ] {
                expect_matches!("an invalid key", error, Some(InvalidKey { .. }))?;
            }
        }
        let row = |name, process| Registration::new(scope, name, process);
        let heavy = Metadata::new().with("a", "x".repeat(Metadata::WEIGHT_MAX));
        for metadata in [Metadata::new().with("", true), heavy] {
            let invalid = row("second", process).metadata(metadata.clone());
            let batch = vec![row("first", process), invalid.clone()];
            let batch = registry.register_all(batch).await;
            let update = Update::replace(scope, "first", metadata);
            for error in [
                batch.err().map(|error| error.as_ref().clone()),
                registry.register(invalid).await.err(),
                registry.update(update).await.err(),
            ] {
                expect_matches!("invalid metadata", error, Some(InvalidMetadata { .. }))?;
            }
        }

        let (mut remote, mut unknown) = (process, process);
        remote.node = NodeId(process.node.0 + 1);
        unknown.local = u64::MAX;
        let result = registry.register(row("first", remote)).await;
        expect_matches!("a remote process", result, Err(NotLocal { .. }))?;
        let result = registry.register(row("first", unknown)).await;
        expect_matches!("an unknown process", result, Err(NoProcess { .. }))?;

        let limited = Query::all().limit(1);
        let result = registry.unregister_matching(scope, &limited, process).await;
        expect_matches!("a removal with a limit", result, Err(InvalidQuery { .. }))?;
        let result = registry.open_scope(scope, Keys::Duplicate).await;
        expect_matches!("a scope of another kind", result, Err(ScopeExists { .. }))?;
        match registry.open_scope(scope, Keys::Unique).await {
            Err(error) if is_outage(&error) && !self.domain.is_synchronous => Ok(()),
            result => expect_eq!("opening an open scope", result, Ok(())),
        }
    }

    fn invalid_queries(&self, scope: &str) -> Checked {
        let registry = &self.registry;
        let large = (0..=Query::CONDITIONS_MAX).fold(Query::all(), |query, _| query.is("x", 1));
        for query in [Query::all().limit(0), Query::all().is("", 1), large] {
            let result = registry.select(scope, &query);
            expect_matches!("an invalid query", result, Err(InvalidQuery { .. }))?;
        }
        let result = registry.watch(scope, Query::all().limit(3));
        expect_matches!("a watch with a limit", result, Err(InvalidQuery { .. }))?;
        let result = registry.whereis(SCOPES[1].0, "a");
        expect_matches!("the holder of a group", result, Err(Unsupported { .. }))
    }
}

fn invalid_settings() -> Checked {
    let config = RegistryConfig::new;
    for config in [
        config().index("x").index("x"),
        config().index(""),
        config().entries_max(0),
        config().watch_capacity(0),
        config().deadline_ms(0),
        config().scope("", Keys::Unique),
        config().backend(BackendConfig::partitioned(0)),
    ] {
        expect_matches!("invalid settings", config.validate(), Err(_))?;
    }
    Ok(())
}
