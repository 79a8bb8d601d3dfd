//! Tests of the lifetime of a registry, and of the names of supervised processes.

use std::time::Duration;

use super::fixture::{Fixture, LIMIT, for_all_backends};
use crate::event::{Event, RegistryEvent, SupervisionEvent};
use crate::process::{ExitReason, ProcessId};
use crate::registry::data::{Cause, Keys, Registration, RegistryError};
use crate::registry::{Registry, RegistryConfig};
use crate::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use crate::sync::yield_now;

/// Returns the removed names with their causes, in order.
fn removed(fixture: &Fixture) -> Vec<(String, Cause)> {
    let events = fixture.events().into_iter();
    let removed = events.filter_map(|event| {
        let RegistryEvent::NameUnregistered { key, cause, .. } = event else {
            return None;
        };
        Some((key.to_string(), cause))
    });
    removed.collect()
}

#[test]
fn dropped_registry_unregisters_every_name() {
    for_all_backends(async |mut fixture| {
        let process = fixture.holder_of("a").await;
        fixture.register("groups", "b", process).await;
        drop(fixture.registry.clone());
        assert_eq!(removed(&fixture), []);
        drop(fixture.registry);
        let registry = Registry::start(&fixture.node, "other", RegistryConfig::new());
        fixture.registry = registry.await.unwrap();
        let closed = |key: &str| (key.to_owned(), Cause::ScopeClosed);
        assert_eq!(removed(&fixture), [closed("groups:b"), closed("names:a")]);
    });
}

#[test]
fn supervised_registry_outlives_its_handles() {
    for_all_backends(async |fixture| {
        let config = RegistryConfig::new().scope("names", Keys::Unique);
        let kept = fixture.start(config).await;
        let process = fixture.idle_process();
        let registration = Registration::new("names", "a", process);
        kept.register(registration).await.unwrap();
        drop(kept);
        fixture.kill(process).await;
        assert_eq!(removed(&fixture), [("names:a".to_owned(), Cause::Exited)]);
        assert!(fixture.node.stop(LIMIT).await);
    });
}

#[test]
fn name_resolves_to_the_new_process_after_a_restart() {
    for_all_backends(async |fixture| {
        let registry = fixture.registry.clone();
        let child = ChildSpec::worker("server", move |context| {
            let registry = registry.clone();
            async move {
                let registration = Registration::new("names", "server", context.id());
                let registered = registry.register(registration).await;
                registered.map_err(|error| ExitReason::error(&error))?;
                context.ready();
                std::future::pending::<Result<(), ExitReason>>().await
            }
        });
        let spec = SupervisorSpec::new(Strategy::OneForOne)
            .intensity(100, LIMIT)
            .child(child.acknowledged(LIMIT));
        let supervisor = Supervisor::start(&fixture.node, "top", spec).await.unwrap();
        let runtime = fixture.node.test_runtime().clone();
        let whereis = || fixture.registry.whereis("names", "server").unwrap();
        let mut held_by = whereis().unwrap();
        for _ in 0..10 {
            fixture.node.kill(held_by);
            // At each step the name is free, held by the new process after the restart, or
            // held by the old process, which has not exited yet.
            loop {
                let restarted = runtime.events().iter().rev().find_map(started);
                let holder = whereis();
                let is_stale = !fixture.node.is_alive(held_by) && holder == Some(held_by);
                assert!(!is_stale, "a dead process holds the name");
                if restarted != Some(held_by) {
                    assert_eq!(holder, restarted);
                    held_by = restarted.unwrap();
                    break;
                }
                yield_now().await;
            }
        }
        let found = fixture.registry.await_registered("names", "server", LIMIT);
        assert_eq!(found.await.unwrap().process, held_by);
        supervisor.stop(Duration::from_secs(60)).await.unwrap();
        assert_eq!(fixture.registry.whereis("names", "server"), Ok(None));
        let late = Registration::new("names", "server", held_by);
        let rejected = fixture.registry.register(late).await;
        assert_eq!(rejected, Err(RegistryError::NoProcess { process: held_by }));
    });
}

fn started(event: &Event) -> Option<ProcessId> {
    if let Event::Supervision(SupervisionEvent::ChildStarted { process, .. }) = event {
        Some(*process)
    } else {
        None
    }
}
