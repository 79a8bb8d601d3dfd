//! Tests of a registry's lifetime.

use super::fixture::{Fixture, LIMIT, for_all_backends};
use crate::event::RegistryEvent;
use crate::registry::{Cause, Keys, Registration, Registry, RegistryConfig};

/// Returns the removed names with their causes, in order.
fn gone(fixture: &Fixture) -> Vec<(String, Cause)> {
    let events = fixture.events().into_iter();
    let gone = events.filter_map(|event| match event {
        RegistryEvent::NameUnregistered { key, cause, .. } => Some((key.to_string(), cause)),
        RegistryEvent::RegistryStarted { .. }
        | RegistryEvent::ScopeOpened { .. }
        | RegistryEvent::ScopeClosed { .. }
        | RegistryEvent::NameRegistered { .. }
        | RegistryEvent::NameUpdated { .. }
        | RegistryEvent::NameRefused { .. }
        | RegistryEvent::ConflictLost { .. }
        | RegistryEvent::ResolverFailed { .. }
        | RegistryEvent::PeerSynced { .. }
        | RegistryEvent::PeerDropped { .. }
        | RegistryEvent::WatcherResynced { .. }
        | RegistryEvent::BackendSwitched { .. }
        | RegistryEvent::SwitchRefused { .. }
        | RegistryEvent::BackendHealthChanged { .. } => None,
    });
    gone.collect()
}

#[test]
fn dropped_registry_unregisters_every_name() {
    for_all_backends(|fixture| async move {
        let process = fixture.idle_process();
        fixture.register("names", "a", process).await;
        fixture.register("groups", "b", process).await;
        let (node, faults) = (fixture.node.clone(), fixture.faults.clone());
        drop(fixture.registry.clone());
        assert_eq!(gone(&fixture), []);
        drop(fixture.registry);
        let config = RegistryConfig::new();
        let registry = Registry::start(&node, "other", config).await.unwrap();
        let fixture = Fixture {
            node,
            registry,
            faults,
        };
        let closed = |key: &str| (key.to_owned(), Cause::ScopeClosed);
        assert_eq!(gone(&fixture), [closed("groups:b"), closed("names:a")]);
    });
}

#[test]
fn supervised_registry_outlives_its_handles() {
    for_all_backends(|fixture| async move {
        let config = RegistryConfig::new().scope("names", Keys::Unique);
        let kept = Registry::start(&fixture.node, "kept", config)
            .await
            .unwrap();
        let process = fixture.idle_process();
        let registration = Registration::new("names", "a", process);
        kept.register(registration).await.unwrap();
        drop(kept);
        fixture.kill(process).await;
        assert_eq!(gone(&fixture), [("names:a".to_owned(), Cause::Exited)]);
        assert!(fixture.node.stop(LIMIT).await);
    });
}
