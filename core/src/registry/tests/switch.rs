//! Tests of switching the backend.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::faulty_backend::FaultyBackend;
use super::fixture::{
    Fixture, Kind, LIMIT, WITHIN, churn, drain, follow, for_all_backends, on_faulty_backend,
};
use super::mock_host::{local_backends, named, process, ready};
use crate::Label;
use crate::event::RegistryEvent;
use crate::process::{FullPolicy, mailbox};
use crate::registry::backend::Backend;
use crate::registry::data::{Keys, Metadata, Registration, RegistryError, Removal, Value};
use crate::registry::facade::ActiveBackend;
use crate::registry::local::MemoryOptions;
use crate::registry::replicated::{Replicated, ReplicatedConfig};
use crate::registry::{Registry, SwitchError, SwitchOptions};
use crate::runtime::{Clock, timeout};
use crate::testing::millis;

#[test]
fn switch_moves_names_groups_metadata_handles_and_values() {
    for_all_backends(async |fixture| {
        let registry = &fixture.registry;
        let process = fixture.idle_process();
        let (address, _mailbox) = mailbox::<u32>(1, FullPolicy::Wait);
        let metadata = Metadata::new().with("role", "leader");
        let registration = Registration::new("names", "a", process);
        let registration = registration.metadata(metadata).address(&address);
        registry.register(registration).await.unwrap();
        for _ in 0..2 {
            fixture.register("groups", "g", process).await;
        }
        registry.put_meta("epoch", 7).await.unwrap();
        let view = || (registry.list("names"), registry.list("groups"));
        let before = (view(), registry.scopes());
        for kind in [Kind::Partitioned, Kind::Faulty, Kind::Memory] {
            let from = registry.backend_kind();
            let spec = fixture.spec(kind);
            let switched = registry.switch_to(spec, WITHIN).await.unwrap();
            assert_eq!((&*switched.from, switched.entries), (from, 3));
            assert_eq!(&*switched.to, registry.backend_kind());
            assert_eq!((view(), registry.scopes()), before);
            assert_eq!(registry.meta("epoch"), Some(Value::Int(7)));
            assert!(registry.address::<u32>("names", "a").is_ok());
            assert_eq!(registry.held_by(process).len(), 2);
            assert_eq!(registry.audit(), Vec::<Label>::new());
        }
        fixture.kill(process).await;
        assert_eq!(registry.list("names"), Ok(Vec::new()));
        assert_eq!(registry.list("groups"), Ok(Vec::new()));
    });
}

#[test]
fn replaced_backend_keeps_no_handle_alive() {
    on_faulty_backend(async |fixture| {
        let node = &fixture.node;
        let registry = Registry::with_backend(node, "names", |host| {
            Replicated::new(host, node.runtime(), ReplicatedConfig::default()).unwrap()
        });
        registry.open_scope("s", Keys::Unique).await.unwrap();
        let (address, mut mailbox) = mailbox::<u32>(1, FullPolicy::Wait);
        let registration = Registration::new("s", "a", fixture.idle_process()).address(&address);
        registry.register(registration).await.unwrap();
        drop(address);
        let memory = fixture.spec(Kind::Memory);
        registry.switch_to(memory, WITHIN).await.unwrap();
        assert!(registry.address::<u32>("s", "a").is_ok());
        let removal = Removal::new("s", "a");
        registry.unregister(removal).await.unwrap();
        let end = timeout(node.runtime(), LIMIT, mailbox.receive()).await;
        assert_eq!(end, Ok(None));
    });
}

/// Registers and unregisters names, then kills the holder if `number` is even. Returns the
/// names still held.
async fn live(fixture: Fixture, number: u64) -> Vec<Label> {
    let process = fixture.idle_process();
    let mut held = churn(&fixture.registry, "names", process, number, 12).await;
    if number.is_multiple_of(2) {
        fixture.kill(process).await;
        held.clear();
    }
    held
}

#[test]
fn switches_under_load_lose_and_duplicate_nothing() {
    for_all_backends(async |fixture| {
        let registry = fixture.registry.clone();
        let mut subscription = fixture.watch();
        let lives: Vec<_> = (1..5)
            .map(|number| fixture.spawn(live(fixture.clone(), number)))
            .collect();
        let switching = registry.clone();
        let faults = fixture.faults.clone();
        let switches = fixture.spawn(async move {
            for kind in [Kind::Memory, Kind::Partitioned, Kind::Faulty].repeat(4) {
                let spec = kind.spec(faults.clone());
                switching.switch_to(spec, WITHIN).await.unwrap();
                let pause = Duration::from_micros(3);
                switching.node().runtime().sleep(pause).await;
            }
        });
        let mut expected = Vec::new();
        let mut table = Vec::new();
        for life in lives {
            expected.extend(life.result().await.unwrap());
            follow(&mut table, drain(&mut subscription));
        }
        switches.result().await.unwrap();
        expected.sort();
        assert_eq!(registry.names("names").unwrap(), expected);
        follow(&mut table, drain(&mut subscription));
        table.sort_by(|one, other| one.key.cmp(&other.key));
        assert_eq!(registry.list("names").unwrap(), table);
        assert_eq!(registry.audit(), Vec::<Label>::new());
    });
}

#[test]
fn failed_import_keeps_the_old_backend() {
    for_all_backends(async |fixture| {
        let registry = &fixture.registry;
        let process = fixture.holder_of("a").await;
        let before = registry.backend_kind();
        for number in 0..3 {
            let (faults, spec) = FaultyBackend::spec("failing");
            let flags = [
                &faults.reject_import,
                &faults.import_drops_last_entry,
                &faults.import_panics,
            ];
            flags[number].store(true, Ordering::SeqCst);
            let rejected = registry.switch_to(spec, WITHIN).await;
            let as_expected = match number {
                0 => matches!(rejected, Err(SwitchError::Import(_))),
                1 => matches!(rejected, Err(SwitchError::Incomplete { .. })),
                _ => matches!(rejected, Err(SwitchError::Panicked { .. })),
            };
            assert!(as_expected, "{rejected:?}");
            assert_eq!(registry.backend_kind(), before);
            assert_eq!(registry.whereis("names", "a"), Ok(Some(process)));
            let name = (number + 1).to_string();
            fixture.register("names", &name, process).await;
        }
        let mut rejected = Vec::new();
        for event in fixture.events() {
            if let RegistryEvent::SwitchRefused { from, to, .. } = event {
                rejected.push((from, to));
            }
        }
        assert_eq!(rejected, vec![(before.into(), "failing".into()); 3]);
        let (_, spec) = FaultyBackend::spec("failing");
        registry.switch_to(spec, WITHIN).await.unwrap();
        assert_eq!(registry.names("names").unwrap().len(), 4);
    });
}

#[test]
fn failed_export_keeps_the_old_backend() {
    on_faulty_backend(async |fixture| {
        let process = fixture.holder_of("a").await;
        fixture.faults.reject_export.store(true, Ordering::SeqCst);
        let spec = fixture.spec(Kind::Memory);
        let rejected = fixture.registry.switch_to(spec, WITHIN).await;
        assert!(matches!(rejected, Err(SwitchError::Export(_))));
        assert_eq!(fixture.registry.backend_kind(), "faulty");
        assert_eq!(fixture.registry.whereis("names", "a"), Ok(Some(process)));
    });
}

#[test]
fn switch_waits_for_in_flight_writes_and_blocks_new_ones() {
    on_faulty_backend(async |fixture| {
        let process = fixture.idle_process();
        let register = |name: &'static str| {
            let registry = fixture.registry.clone().with_limit(LIMIT * 10);
            fixture.spawn(async move {
                let registration = Registration::new("names", name, process);
                let registered = registry.register(registration).await;
                registered.map(|registered| registered.fresh)
            })
        };
        fixture.faults.delay_responses(true);
        let early = register("early");
        fixture.sleep(millis(1)).await;
        let limit = Duration::from_millis(100);
        let spec = fixture.spec(Kind::Memory);
        let options = SwitchOptions::within(limit);
        let rejected = fixture.registry.switch_to(spec, options).await;
        let expected = SwitchError::Underway { changes: 1, limit };
        assert_eq!(rejected, Err(expected));
        assert_eq!(fixture.registry.backend_kind(), "faulty");

        let switch = fixture.spawn_switch(Kind::Memory);
        fixture.sleep(millis(1)).await;
        let gated = register("gated");
        let short = fixture.registry.clone().with_limit(limit);
        let removal = Removal::new("names", "early");
        let timed_out = short.unregister(removal).await;
        assert_eq!(timed_out, Err(RegistryError::DeadlineExceeded { limit }));
        // Reads and process exits do not block.
        let holder = fixture.registry.whereis("names", "early");
        assert_eq!(holder, Ok(Some(process)));
        fixture.kill(fixture.idle_process()).await;
        assert_eq!(fixture.registry.whereis("names", "gated"), Ok(None));
        fixture.faults.delay_responses(false);
        assert_eq!(early.result().await, Some(Ok(true)));
        assert_eq!(switch.result().await, Some(true));
        assert_eq!(gated.result().await, Some(Ok(true)));
        assert_eq!(fixture.registry.backend_kind(), "memory");
        assert_eq!(fixture.registry.names("names").unwrap(), ["early", "gated"]);
    });
}

#[test]
fn cancelled_switch_unblocks_writes() {
    on_faulty_backend(async |fixture| {
        let process = fixture.idle_process();
        fixture.faults.delay_responses(true);
        let own = fixture.clone();
        let early = fixture.spawn(async move { own.register("names", "early", process).await });
        fixture.sleep(millis(1)).await;
        let switch = fixture.spawn_switch(Kind::Memory);
        fixture.sleep(millis(1)).await;
        fixture.kill(switch.process).await;
        fixture.faults.delay_responses(false);
        fixture.register("names", "late", process).await;
        assert_eq!(early.result().await, Some(()));
        assert_eq!(fixture.registry.backend_kind(), "faulty");
    });
}

#[test]
fn concurrent_switches_are_serialized() {
    for_all_backends(async |fixture| {
        let process = fixture.holder_of("a").await;
        let first = fixture.registry.backend_kind();
        let switches = [Kind::Memory, Kind::Faulty, Kind::Partitioned, Kind::Memory];
        for switch in switches.map(|kind| fixture.spawn_switch(kind)) {
            assert_eq!(switch.result().await, Some(true));
        }
        let mut active = Label::from(first);
        let mut count = 0;
        for event in fixture.events() {
            if let RegistryEvent::BackendSwitched { from, to, .. } = event {
                assert_eq!(from, active);
                active = to;
                count += 1;
            }
        }
        assert_eq!((count, &*active), (4, fixture.registry.backend_kind()));
        assert_eq!(fixture.registry.whereis("names", "a"), Ok(Some(process)));
    });
}

#[test]
fn read_during_a_replacement_is_retried_on_the_new_backend() {
    let backends = local_backends(&MemoryOptions::new()).into_iter();
    let backends = backends.map(|(_, backend)| Arc::new(backend) as Arc<dyn Backend>);
    let backends: Vec<_> = backends.collect();
    for backend in &backends {
        ready(backend.register(named("a", 1))).unwrap();
    }
    let [first, next] = &*backends else {
        panic!("expected two backends");
    };
    let active = ActiveBackend::new(first.clone());
    let calls = Cell::new(0);
    let found = active.read(|backend| {
        calls.set(calls.get() + 1);
        if calls.get() == 1 {
            active.replace(next.clone());
            active.forget_first();
        }
        backend.whereis("s", "a")
    });
    assert_eq!((found, calls.get()), (Ok(Some(process(1))), 2));
    // The previous backend's data is dropped, although its handle is kept.
    assert_eq!((first.stats().entries(), first.scopes()), (0, Vec::new()));
    assert_eq!(active.with(|backend| backend.kind()), next.kind());
}
