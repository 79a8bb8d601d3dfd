//! Tests of switching the backend.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::faulty_backend::{Faults, FaultyBackend};
use super::fixture::{Fixture, Kind, LIMIT, follow, play, play_faulty, told};
use crate::Label;
use crate::event::RegistryEvent;
use crate::process::{FullPolicy, mailbox};
use crate::registry::change::Change;
use crate::registry::entry::Entry;
use crate::registry::metadata::Value;
use crate::registry::replicated::{Replicated, ReplicatedConfig};
use crate::registry::{
    BackendSpec, Keys, Metadata, Notice, Query, Registration, Registry, RegistryError, Removal,
    SwitchError, SwitchOptions,
};
use crate::runtime::{Clock, timeout};
use crate::testing::TestRuntime;

const WITHIN: SwitchOptions = SwitchOptions::within(LIMIT);

fn failing() -> (Arc<Faults>, BackendSpec<TestRuntime>) {
    let faults = Arc::new(Faults::default());
    let own = faults.clone();
    let spec = BackendSpec::new(|_, host| FaultyBackend::new(host, own).named("failing"));
    (faults, spec)
}

#[test]
fn a_switch_moves_names_groups_metadata_handles_and_values() {
    play(|fixture| async move {
        let registry = &fixture.registry;
        let process = fixture.idler();
        let (address, _mailbox) = mailbox::<u32>(1, FullPolicy::Wait);
        let metadata = Metadata::new().with("role", "leader");
        let wanted = Registration::new("names", "a", process);
        let wanted = wanted.metadata(metadata).address(&address);
        registry.register(wanted).await.unwrap();
        for _ in 0..2 {
            fixture.register("groups", "g", process).await;
        }
        registry.put_meta("epoch", 7).await.unwrap();
        let before = (
            registry.list("names"),
            registry.list("groups"),
            registry.scopes(),
        );
        for kind in [Kind::Partitioned, Kind::Faulty, Kind::Memory] {
            let from = registry.backend_kind();
            let spec = kind.spec(fixture.faults.clone());
            let switched = registry.switch_to(spec, WITHIN).await.unwrap();
            assert_eq!((&*switched.from, switched.entries), (from, 3));
            assert_eq!(&*switched.to, registry.backend_kind());
            let after = (
                registry.list("names"),
                registry.list("groups"),
                registry.scopes(),
            );
            assert_eq!(before, after);
            assert_eq!(registry.meta("epoch"), Some(Value::Int(7)));
            assert!(registry.address::<u32>("names", "a").is_ok());
            assert_eq!(registry.held_by(process).len(), 2);
            assert_eq!(registry.audit(), Vec::<Label>::new());
        }
        fixture.end(process).await;
        assert_eq!(registry.list("names"), Ok(Vec::new()));
        assert_eq!(registry.list("groups"), Ok(Vec::new()));
    });
}

#[test]
fn a_first_backend_that_was_replaced_keeps_no_handle_alive() {
    play_faulty(|fixture| async move {
        let node = &fixture.node;
        let registry = Registry::with_backend(node, "names", |host| {
            Replicated::new(host, node.runtime(), ReplicatedConfig::default()).unwrap()
        });
        registry.open_scope("s", Keys::Unique).await.unwrap();
        let (address, mut mailbox) = mailbox::<u32>(1, FullPolicy::Wait);
        let wanted = Registration::new("s", "a", fixture.idler()).address(&address);
        registry.register(wanted).await.unwrap();
        drop(address);
        let memory = Kind::Memory.spec(fixture.faults.clone());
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
    let mut held: Vec<Label> = Vec::new();
    let process = fixture.idler();
    for step in 0..12_u64 {
        let name: Label = format!("{number}/{step}").into();
        let wanted = Registration::new("names", &name, process);
        fixture.registry.register(wanted).await.unwrap();
        held.push(name);
        if step % 3 == number % 3 {
            let removal = Removal::new("names", held.remove(0)).of(process);
            fixture.registry.unregister(removal).await.unwrap();
        }
        // Registered names resolve, whichever backend is active.
        for name in &held {
            let holder = fixture.registry.whereis("names", name);
            assert_eq!(holder, Ok(Some(process)), "{name} was lost");
        }
        let pause = Duration::from_micros(step * number % 7);
        fixture.node.runtime().sleep(pause).await;
    }
    if number.is_multiple_of(2) {
        fixture.end(process).await;
        held.clear();
    }
    held
}

#[test]
fn nothing_is_lost_missed_or_told_twice_while_backends_change_under_load() {
    play(|fixture| async move {
        let registry = fixture.registry.clone();
        let mut subscription = registry.watch("names", Query::all()).unwrap();
        let lives: Vec<_> = (1..5)
            .map(|number| fixture.beside(live(fixture.clone(), number)))
            .collect();
        let (switching, faults) = (registry.clone(), fixture.faults.clone());
        let switches = fixture.beside(async move {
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
            follow(&mut table, told(&mut subscription));
        }
        switches.result().await.unwrap();
        expected.sort();
        assert_eq!(registry.names("names").unwrap(), expected);
        follow(&mut table, told(&mut subscription));
        table.sort_by(|one, other| one.key.cmp(&other.key));
        assert_eq!(registry.list("names").unwrap(), table);
        assert_eq!(registry.audit(), Vec::<Label>::new());
    });
}

#[test]
fn a_backend_that_cannot_take_over_leaves_the_one_before_in_charge() {
    play(|fixture| async move {
        let registry = &fixture.registry;
        let process = fixture.idler();
        fixture.register("names", "a", process).await;
        let before = registry.backend_kind();
        let mut refusals = 0;
        let fault = |faults: &Faults, number| match number {
            0 => faults.no_import.store(true, Ordering::SeqCst),
            1 => faults.import_loses.store(true, Ordering::SeqCst),
            _ => faults.import_panics.store(true, Ordering::SeqCst),
        };
        for number in 0..3 {
            let (faults, spec) = failing();
            fault(&faults, number);
            let refused = registry.switch_to(spec, WITHIN).await;
            let as_expected = match number {
                0 => matches!(refused, Err(SwitchError::Import(_))),
                1 => matches!(refused, Err(SwitchError::Incomplete { .. })),
                _ => matches!(refused, Err(SwitchError::Panicked { .. })),
            };
            assert!(as_expected, "{refused:?}");
            assert_eq!(registry.backend_kind(), before);
            assert_eq!(registry.whereis("names", "a"), Ok(Some(process)));
            refusals += 1;
            let name = refusals.to_string();
            fixture.register("names", &name, process).await;
        }
        let facts = fixture.facts().into_iter();
        let refused = facts.filter_map(|fact| {
            if let RegistryEvent::SwitchRefused { from, to, .. } = fact {
                Some((from, to))
            } else {
                None
            }
        });
        let refused: Vec<_> = refused.collect();
        assert_eq!(refused, vec![(before.into(), "failing".into()); 3]);
        let (_, spec) = failing();
        registry.switch_to(spec, WITHIN).await.unwrap();
        assert_eq!(registry.names("names").unwrap().len(), 4);
    });
}

#[test]
fn a_backend_that_cannot_say_what_it_holds_is_not_replaced() {
    play_faulty(|fixture| async move {
        let process = fixture.idler();
        fixture.register("names", "a", process).await;
        fixture.faults.no_export.store(true, Ordering::SeqCst);
        let spec = Kind::Memory.spec(fixture.faults.clone());
        let refused = fixture.registry.switch_to(spec, WITHIN).await;
        assert!(matches!(refused, Err(SwitchError::Export(_))));
        assert_eq!(fixture.registry.backend_kind(), "faulty");
        assert_eq!(fixture.registry.whereis("names", "a"), Ok(Some(process)));
    });
}

#[test]
fn changes_under_way_are_waited_for_within_the_limit_and_new_ones_wait_at_the_gate() {
    play_faulty(|fixture| async move {
        let process = fixture.idler();
        let runtime = fixture.node.runtime().clone();
        let register = |name: &'static str| {
            let registry = fixture.registry.clone().with_limit(LIMIT * 10);
            fixture.beside(async move {
                let wanted = Registration::new("names", name, process);
                registry
                    .register(wanted)
                    .await
                    .map(|registered| registered.fresh)
            })
        };
        fixture.faults.late(true);
        let early = register("early");
        runtime.sleep(Duration::from_millis(1)).await;
        let limit = Duration::from_millis(100);
        let spec = Kind::Memory.spec(fixture.faults.clone());
        let refused = fixture
            .registry
            .switch_to(spec, SwitchOptions::within(limit))
            .await;
        let underway = SwitchError::Underway { changes: 1, limit };
        assert_eq!(refused, Err(underway));
        assert_eq!(fixture.registry.backend_kind(), "faulty");

        let registry = fixture.registry.clone();
        let spec = Kind::Memory.spec(fixture.faults.clone());
        let switch = fixture.beside(async move { registry.switch_to(spec, WITHIN).await.is_ok() });
        runtime.sleep(Duration::from_millis(1)).await;
        let gated = register("gated");
        let short = fixture.registry.clone().with_limit(limit);
        let removal = Removal::new("names", "early");
        let timed_out = short.unregister(removal).await;
        assert_eq!(timed_out, Err(RegistryError::DeadlineExceeded { limit }));
        // Reads and process exits do not block.
        assert_eq!(
            fixture.registry.whereis("names", "early"),
            Ok(Some(process))
        );
        fixture.end(fixture.idler()).await;
        assert_eq!(fixture.registry.whereis("names", "gated"), Ok(None));
        fixture.faults.late(false);
        assert_eq!(early.result().await, Some(Ok(true)));
        assert_eq!(switch.result().await, Some(true));
        assert_eq!(gated.result().await, Some(Ok(true)));
        assert_eq!(fixture.registry.backend_kind(), "memory");
        assert_eq!(fixture.registry.names("names").unwrap(), ["early", "gated"]);
    });
}

#[test]
fn a_switch_that_is_cancelled_opens_the_gate_again() {
    play_faulty(|fixture| async move {
        let process = fixture.idler();
        let runtime = fixture.node.runtime().clone();
        fixture.faults.late(true);
        let registry = fixture.registry.clone();
        let early = fixture.beside(async move {
            let wanted = Registration::new("names", "early", process);
            registry.register(wanted).await.is_ok()
        });
        runtime.sleep(Duration::from_millis(1)).await;
        let registry = fixture.registry.clone();
        let spec = Kind::Memory.spec(fixture.faults.clone());
        let switch = fixture.beside(async move { registry.switch_to(spec, WITHIN).await.is_ok() });
        runtime.sleep(Duration::from_millis(1)).await;
        fixture.end(switch.process).await;
        fixture.faults.late(false);
        fixture.register("names", "late", process).await;
        assert_eq!(early.result().await, Some(true));
        assert_eq!(fixture.registry.backend_kind(), "faulty");
    });
}

#[test]
fn switches_happen_one_after_the_other() {
    play(|fixture| async move {
        let process = fixture.idler();
        fixture.register("names", "a", process).await;
        let first = fixture.registry.backend_kind();
        let switches = [Kind::Memory, Kind::Faulty, Kind::Partitioned, Kind::Memory];
        let switches = switches.map(|kind| {
            let (registry, spec) = (fixture.registry.clone(), kind.spec(fixture.faults.clone()));
            fixture.beside(async move { registry.switch_to(spec, WITHIN).await.is_ok() })
        });
        for switch in switches {
            assert_eq!(switch.result().await, Some(true));
        }
        let mut in_charge = Label::from(first);
        let mut count = 0;
        for fact in fixture.facts() {
            if let RegistryEvent::BackendSwitched { from, to, .. } = fact {
                assert_eq!(from, in_charge);
                in_charge = to;
                count += 1;
            }
        }
        assert_eq!((count, &*in_charge), (4, fixture.registry.backend_kind()));
        assert_eq!(fixture.registry.whereis("names", "a"), Ok(Some(process)));
    });
}
