//! Tests of backends that need a driver process and see other nodes.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use futures_util::FutureExt as _;

use super::faulty_backend::FaultyBackend;
use super::fixture::{Fixture, Kind, WITHIN, drain, on_faulty_backend};
use super::mock_host::process_on;
use crate::process::ProcessId;
use crate::registry::backend::BackendSpec;
use crate::registry::data::{Cause, Key, Query, Registration, RegistryChange};
use crate::registry::{Notice, Registry, RegistryConfig, SwitchError};
use crate::supervision::ChildSpec;
use crate::testing::millis;

/// The observed state of a backend's driver.
#[derive(Default)]
struct Driver {
    backend: Mutex<Option<Arc<FaultyBackend>>>,
    process: Mutex<Option<ProcessId>>,
    starts: AtomicUsize,
}

impl Driver {
    fn process(&self) -> ProcessId {
        self.process.lock().unwrap().unwrap()
    }

    fn starts(&self) -> usize {
        self.starts.load(Ordering::SeqCst)
    }
}

/// A backend with a driver that does nothing.
fn driven(driver: &Arc<Driver>) -> BackendSpec {
    let driver = driver.clone();
    BackendSpec::driven(move |_node, host| {
        let backend = Arc::new(FaultyBackend::new(host, Arc::default()).named("driven"));
        *driver.backend.lock().unwrap() = Some(backend.clone());
        let child = ChildSpec::worker("faulty", move |context| {
            driver.starts.fetch_add(1, Ordering::SeqCst);
            *driver.process.lock().unwrap() = Some(context.id());
            std::future::pending::<()>()
        });
        (backend, child)
    })
}

/// A registry on a driven backend, below a supervisor.
async fn supervised(fixture: &Fixture) -> (Arc<Driver>, Registry) {
    let driver = Arc::new(Driver::default());
    let config = RegistryConfig::new();
    let registry = fixture.start_on(driven(&driver), config).await;
    fixture.sleep(millis(1)).await;
    (driver, registry)
}

#[test]
fn switch_stops_the_old_driver_and_starts_the_new_one() {
    on_faulty_backend(async |fixture| {
        let (old, registry) = supervised(&fixture).await;
        let memory = fixture.spec(Kind::Memory);
        registry.switch_to(memory, WITHIN).await.unwrap();
        assert!(!fixture.node.is_alive(old.process()));
        let new = Arc::new(Driver::default());
        registry.switch_to(driven(&new), WITHIN).await.unwrap();
        fixture.sleep(millis(1)).await;
        assert_eq!((old.starts(), new.starts()), (1, 1));
        assert!(fixture.node.is_alive(new.process()));
        // The parent supervisor now runs the new driver.
        fixture.kill(new.process()).await;
        fixture.sleep(millis(1)).await;
        assert_eq!((old.starts(), new.starts()), (1, 2));
    });
}

#[test]
fn switch_cancelled_after_commit_still_replaces_the_driver() {
    on_faulty_backend(async |fixture| {
        let (old, registry) = supervised(&fixture).await;
        let new = Arc::new(Driver::default());
        let own = registry.clone();
        let spec = driven(&new);
        let switch = fixture.spawn(async move {
            assert_eq!(own.switch_to(spec, WITHIN).now_or_never(), None);
        });
        assert_eq!(switch.result().await, Some(()));
        fixture.sleep(millis(1)).await;
        assert!(!fixture.node.is_alive(old.process()));
        assert_eq!(new.starts(), 1);
        assert!(fixture.node.is_alive(new.process()));
    });
}

#[test]
fn switch_to_a_driven_backend_requires_a_supervisor() {
    on_faulty_backend(async |fixture| {
        let driver = Arc::new(Driver::default());
        let rejected = fixture.registry.switch_to(driven(&driver), WITHIN).await;
        assert_eq!(rejected, Err(SwitchError::NoSupervisor));
        assert_eq!(fixture.registry.backend_kind(), "faulty");
        assert_eq!(driver.starts(), 0);
    });
}

#[test]
fn switch_drops_remote_entries_only_if_allowed() {
    on_faulty_backend(async |fixture| {
        let (driver, registry) = supervised(&fixture).await;
        let process = fixture.idle_process();
        let registration = Registration::new("names", "own", process);
        registry.register(registration).await.unwrap();
        let foreign = process_on(2, 7);
        let backend = driver.backend.lock().unwrap().clone().unwrap();
        backend.insert_remote(Key::new("names", "foreign"), foreign);
        let mut subscription = registry.watch("names", Query::all()).unwrap();
        let memory = || fixture.spec(Kind::Memory);
        let rejected = registry.switch_to(memory(), WITHIN).await;
        assert_eq!(rejected, Err(SwitchError::RemoteEntries { entries: 1 }));
        assert_eq!(registry.whereis("names", "foreign"), Ok(Some(foreign)));
        let options = WITHIN.giving_up_remote_entries();
        let switched = registry.switch_to(memory(), options).await.unwrap();
        assert_eq!((switched.entries, switched.given_up), (1, 1));
        assert_eq!(registry.names("names").unwrap(), ["own"]);
        let notices = drain(&mut subscription);
        let Some(Notice::Changes(changes)) = notices.last() else {
            panic!("{notices:?}");
        };
        let [RegistryChange::Unregistered { entry, cause }] = &changes[..] else {
            panic!("{changes:?}");
        };
        assert_eq!((entry.process, cause), (foreign, &Cause::NodeGone));
    });
}
