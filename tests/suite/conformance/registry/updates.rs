//! Metadata updates, their permissions, and registry-wide state.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use steadfast::process::{Context, ExitReason};
use steadfast::registry::{
    Caller, Metadata, MetadataUpdate, MetadataValue, Query, Registration, RegistryError,
    RegistryKey, Removal, Update,
};

use super::fixture::{Fixture, GROUPS, NAMES, tier};
use super::registry_cases;
use crate::conformance::harness::assert_matches;

registry_cases! {
    owner_only_mode_rejects_changes_by_others,
    default_mode_allows_changes_by_others,
    update_function_runs_once_and_returns_old_and_new_metadata,
    panicking_update_function_changes_nothing,
    concurrent_update_functions_lose_no_update,
    compare_and_set_fails_on_unexpected_metadata,
    update_and_whereis_on_a_group_are_unsupported,
    every_write_rejects_an_invalid_key,
    unregistered_holder_is_never_returned_again,
    absent_registry_value_differs_from_null,
    oversized_keys_and_metadata_are_rejected_without_effect,
}

async fn owner_only_mode_rejects_changes_by_others(fixture: Fixture) {
    let fixture = fixture.owner_only().await;
    let p = fixture.process("p");
    let q = fixture.process("q");
    fixture.register_with("k", p, tier(1)).await;
    fixture.join("g", p).await;
    let before = fixture.entries();
    let not_owner = |by| {
        Err(RegistryError::NotOwner {
            key: RegistryKey::new(NAMES, "k"),
            holder: p,
            asked_by: Caller(by),
        })
    };
    for by in [Some(q), None] {
        let removal = Removal::new(NAMES, "k").by(by);
        assert_eq!(fixture.registry.unregister(removal).await, not_owner(by));
        let update = Update::replace(NAMES, "k", tier(2)).by(by);
        let result = fixture.registry.update(update).await;
        assert_eq!(result.map(|updated| updated.entry), not_owner(by));
    }
    let on_behalf = Registration::new(NAMES, "other", p).by(Some(q));
    let rejected = fixture.registry.register(on_behalf).await;
    assert_matches!(rejected, Err(RegistryError::NotOwner { .. }));
    for removal in [
        Removal::new(NAMES, "k").of(q),
        Removal::new(GROUPS, "g").of(p).by(None),
    ] {
        let rejected = fixture.registry.unregister(removal).await;
        assert_matches!(rejected, Err(RegistryError::NotOwner { .. }));
    }
    assert_eq!(fixture.entries(), before);
    let update = Update::replace(NAMES, "k", tier(2)).of(p);
    assert!(fixture.registry.update(update).await.is_ok());
    let removal = Removal::new(NAMES, "k").of(p);
    let gone = fixture.registry.unregister(removal).await;
    assert_eq!(gone.map(|entry| entry.metadata.clone()), Ok(tier(2)));
    let removal = Removal::new(GROUPS, "g").of(p);
    assert!(fixture.registry.unregister(removal).await.is_ok());
}

async fn default_mode_allows_changes_by_others(fixture: Fixture) {
    let p = fixture.holder_of_k(tier(1)).await;
    let update = Update::replace(NAMES, "k", tier(2));
    let updated = fixture.registry.update(update).await.unwrap();
    assert_eq!(updated.before, tier(1));
    let gone = fixture.registry.unregister(Removal::new(NAMES, "k")).await;
    assert_eq!(gone.map(|entry| entry.process), Ok(p));
    assert_eq!(fixture.holder("k"), None);
    let again = fixture.registry.unregister(Removal::new(NAMES, "k")).await;
    let not_registered = RegistryError::NotRegistered {
        key: RegistryKey::new(NAMES, "k"),
    };
    assert_eq!(again, Err(not_registered));
}

async fn update_function_runs_once_and_returns_old_and_new_metadata(fixture: Fixture) {
    let p = fixture.holder_of_k(tier(1)).await;
    let calls = Arc::new(AtomicU64::new(0));
    let counted = calls.clone();
    let add = Update::with(NAMES, "k", move |before: &Metadata| {
        counted.fetch_add(1, Ordering::Relaxed);
        before.clone().with("tier", 2)
    });
    let updated = fixture.registry.update(add.of(p)).await.unwrap();
    assert_eq!(calls.load(Ordering::Relaxed), 1);
    assert_eq!(updated.before, tier(1));
    assert_eq!(updated.entry.metadata, tier(2));
    assert_eq!(fixture.entries(), [updated.entry]);
    assert_eq!(fixture.select(&Query::all().is("tier", 1)), []);
    assert_eq!(fixture.select(&Query::all().is("tier", 2)).len(), 1);
    fixture.assert_consistent();
}

async fn panicking_update_function_changes_nothing(fixture: Fixture) {
    let p = fixture.holder_of_k(tier(1)).await;
    let before = fixture.entries();
    let panics = MetadataUpdate::With(Box::new(|_before: &Metadata| panic!("no idea")));
    let update = Update::new(NAMES, "k", panics);
    let result = fixture.registry.update(update).await;
    let expected = RegistryError::UpdatePanicked {
        key: RegistryKey::new(NAMES, "k"),
        text: "no idea".into(),
    };
    assert_eq!(result, Err(expected));
    let heavy = MetadataUpdate::With(Box::new(|_before: &Metadata| {
        Metadata::new().with("text", "x".repeat(Metadata::WEIGHT_MAX))
    }));
    let update = Update::new(NAMES, "k", heavy);
    let result = fixture.registry.update(update).await;
    assert_matches!(result, Err(RegistryError::InvalidMetadata { .. }));
    let heavy = Metadata::new().with("text", "x".repeat(Metadata::WEIGHT_MAX));
    let update = Update::replace(NAMES, "k", heavy);
    let result = fixture.registry.update(update).await;
    assert_matches!(result, Err(RegistryError::InvalidMetadata { .. }));
    assert_eq!(fixture.entries(), before);
    fixture.register("k2", p).await;
    fixture.assert_consistent();
}

async fn concurrent_update_functions_lose_no_update(fixture: Fixture) {
    fixture.holder_of_k(tier(0)).await;
    let results = fixture
        .race(20, |_context: Context, registry| async move {
            let add = MetadataUpdate::With(Box::new(|before: &Metadata| {
                let Some(MetadataValue::Int(tier)) = before.get("tier") else {
                    panic!("{before} has a tier");
                };
                before.clone().with("tier", tier + 1)
            }));
            registry.update(Update::new(NAMES, "k", add)).await
        })
        .await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    assert_eq!(fixture.entries()[0].metadata, tier(20));
}

async fn compare_and_set_fails_on_unexpected_metadata(fixture: Fixture) {
    fixture.holder_of_k(tier(1)).await;
    let set = |from, to| Update::compare_and_set(NAMES, "k", tier(from), tier(to));
    let result = fixture.registry.update(set(1, 2)).await;
    assert_eq!(result.map(|updated| updated.before), Ok(tier(1)));
    let result = fixture.registry.update(set(1, 3)).await;
    let changed = RegistryError::Changed {
        key: RegistryKey::new(NAMES, "k"),
        actual: tier(2),
    };
    assert_eq!(result, Err(changed));
    assert_eq!(fixture.entries()[0].metadata, tier(2));
}

async fn update_and_whereis_on_a_group_are_unsupported(fixture: Fixture) {
    let p = fixture.process("p");
    fixture.join("g", p).await;
    let update = Update::replace(GROUPS, "g", tier(1));
    let result = fixture.registry.update(update).await;
    assert_matches!(result, Err(RegistryError::Unsupported { .. }));
    let whereis = fixture.registry.whereis(GROUPS, "g");
    assert_matches!(whereis, Err(RegistryError::Unsupported { .. }));
}

async fn unregistered_holder_is_never_returned_again(fixture: Fixture) {
    let p = fixture.process("p");
    let q = fixture.process("q");
    for _ in 0..20 {
        fixture.register("k", p).await;
        assert_eq!(fixture.holder("k"), Some(p));
        let removal = Removal::new(NAMES, "k").of(p);
        fixture.registry.unregister(removal).await.unwrap();
        assert_eq!(fixture.holder("k"), None);
        fixture.register("k", q).await;
        assert_eq!(fixture.holder("k"), Some(q));
        let removal = Removal::new(NAMES, "k").of(p);
        let not_p = fixture.registry.unregister(removal).await;
        assert!(not_p.is_err(), "{not_p:?}");
        fixture.unregister("k").await;
    }
    fixture.exit("p", p, ExitReason::Normal).await;
    assert_eq!(fixture.holder("k"), None);
}

async fn absent_registry_value_differs_from_null(fixture: Fixture) {
    let registry = &fixture.registry;
    assert_eq!(registry.meta("field"), None);
    let put = registry.put_meta("field", MetadataValue::Null).await;
    assert_eq!(put, Ok(None));
    assert_eq!(registry.meta("field"), Some(MetadataValue::Null));
    let put = registry.put_meta("field", MetadataValue::Int(1)).await;
    assert_eq!(put, Ok(Some(MetadataValue::Null)));
    let deleted = registry.delete_meta("field").await;
    assert_eq!(deleted, Ok(Some(MetadataValue::Int(1))));
    let deleted = registry.delete_meta("field").await;
    assert_eq!(deleted, Ok(None));
    assert_eq!(registry.meta("field"), None);
    let unnamed = registry.put_meta("", 1).await;
    assert_matches!(unnamed, Err(RegistryError::InvalidMetadata { .. }));
}

async fn every_write_rejects_an_invalid_key(fixture: Fixture) {
    let p = fixture.process("p");
    let registry = &fixture.registry;
    for (scope, name) in [(NAMES, "a/"), (GROUPS, "a/"), (NAMES, ""), ("", "a")] {
        let removal = Removal::new(scope, name).of(p);
        let update = Update::replace(scope, name, tier(1));
        for error in [
            fixture.try_register(scope, name, p).await.err(),
            registry.unregister(removal).await.err(),
            registry.update(update).await.err(),
        ] {
            assert_matches!(error, Some(RegistryError::InvalidKey { .. }));
        }
    }
    fixture.register("a/b", p).await;
    assert_eq!(fixture.select(&Query::all().prefix("a/")).len(), 1);
}

async fn oversized_keys_and_metadata_are_rejected_without_effect(fixture: Fixture) {
    let p = fixture.process("p");
    let long = "x".repeat(RegistryKey::LEN_MAX + 1);
    for name in ["", "prefix/", &long] {
        let result = fixture.try_register(NAMES, name, p).await;
        assert_matches!(result, Err(RegistryError::InvalidKey { .. }));
    }
    let heavy = Metadata::new().with("text", "x".repeat(Metadata::WEIGHT_MAX));
    let registration = Registration::new(NAMES, "k", p).metadata(heavy.clone());
    let result = fixture.registry.register(registration).await;
    assert_matches!(result, Err(RegistryError::InvalidMetadata { .. }));
    fixture.assert_no_entries(p);
    fixture.register("k", p).await;
    let update = Update::replace(NAMES, "k", heavy);
    let result = fixture.registry.update(update).await;
    assert_matches!(result, Err(RegistryError::InvalidMetadata { .. }));
}
