//! Name ownership, and release when the holder exits.

use futures_util::FutureExt as _;
use steadfast::event::RegistryEvent;
use steadfast::process::{Context, ExitReason, ProcessId, ProcessSpec, Signal};
use steadfast::registry::{
    Keys, Metadata, Query, Registration, Registry, RegistryError, RegistryKey, Removal,
};

use super::fixture::{Fixture, GROUPS, NAMES, assert_taken, register_self, tier};
use super::registry_cases;
use crate::conformance::harness::{Command, SharedLog};

registry_cases! {
    registering_a_free_name_succeeds,
    registering_a_held_name_fails_without_effect,
    one_concurrent_registration_wins_and_the_rest_see_the_holder,
    name_is_free_once_the_exit_of_its_holder_is_observable,
    rejected_registrations_use_no_memory,
    every_exit_reason_removes_all_entries,
    exiting_process_cannot_register,
    dead_process_cannot_register,
    rejected_process_leaves_no_entry_when_it_exits,
    entries_outlive_the_first_user_of_the_registry,
    unregister_racing_with_an_exit_removes_the_name_once,
    registering_again_replaces_metadata,
}

async fn registering_a_free_name_succeeds(fixture: Fixture) {
    let p = fixture.process("p");
    let registration = Registration::new(NAMES, "k", p);
    let result = fixture.registry.register(registration).await.unwrap();
    assert!(result.fresh);
    assert_eq!(fixture.holder("k"), Some(p));
    assert_eq!(fixture.registry.held_by(p), [RegistryKey::new(NAMES, "k")]);
    assert_eq!(fixture.entries(), [result.entry]);
    fixture.assert_consistent();
}

async fn registering_a_held_name_fails_without_effect(fixture: Fixture) {
    let p = fixture.process("p");
    let q = fixture.process("q");
    let owned_by = |owner: &str| Metadata::new().with("of", owner);
    fixture.register_with("k", p, owned_by("p")).await;
    let before = fixture.entries();
    let registration = Registration::new(NAMES, "k", q).metadata(owned_by("q"));
    assert_taken(&fixture.registry.register(registration).await, p);
    assert_eq!(fixture.entries(), before);
    fixture.assert_no_entries(q);
}

async fn one_concurrent_registration_wins_and_the_rest_see_the_holder(fixture: Fixture) {
    let results = SharedLog::default();
    let mut racers = Vec::new();
    for _ in 0..20 {
        let results = results.clone();
        racers.push(fixture.spawn("racer", |context, registry| async move {
            let registration = Registration::new(NAMES, "k", context.id());
            let result = registry.register(registration).await;
            results.write((context.id(), result));
            std::future::pending::<()>().await;
        }));
    }
    fixture.bench.settle().await;
    let results = results.take();
    assert_eq!(results.len(), racers.len());
    let winners = Vec::from_iter(results.iter().filter(|(_, result)| result.is_ok()));
    let [(winner, _)] = winners[..] else {
        panic!("the winners are {winners:?}");
    };
    for (racer, result) in results.iter().filter(|(racer, _)| racer != winner) {
        assert_taken(result, *winner);
        fixture.assert_no_entries(*racer);
    }
    assert_eq!(fixture.holder("k"), Some(*winner));
}

async fn name_is_free_once_the_exit_of_its_holder_is_observable(fixture: Fixture) {
    let p = fixture.process("p");
    fixture.register("k", p).await;
    let result = SharedLog::default();
    let seen = result.clone();
    let q = fixture.spawn("q", move |context, registry| async move {
        context.monitor(p);
        while !matches!(context.signal().await, Signal::Down { .. }) {}
        // Register as soon as the exit is observable.
        let registration = Registration::new(NAMES, "k", context.id());
        let response = registry.register(registration).await;
        seen.write(response.map(|returned| returned.fresh));
        std::future::pending::<()>().await;
    });
    fixture.bench.settle().await;
    fixture.exit("p", p, ExitReason::failed("gone")).await;
    fixture.bench.settle().await;
    assert_eq!(result.take_one(), Ok(true));
    assert_eq!(fixture.holder("k"), Some(q));
    fixture.assert_no_entries(p);
}

async fn rejected_registrations_use_no_memory(fixture: Fixture) {
    let p = fixture.process("p");
    let q = fixture.process("q");
    fixture.register("k", p).await;
    let before = fixture.registry.stats();
    for tier in 0..1_000_i64 {
        // The field is indexed, so a leaked index entry would add to the size.
        let metadata = Metadata::new().with("tier", tier);
        let registration = Registration::new(NAMES, "k", q).metadata(metadata);
        assert_taken(&fixture.registry.register(registration).await, p);
    }
    let after = fixture.registry.stats();
    assert_eq!(after.bytes, before.bytes);
    assert_eq!(after.scopes, before.scopes);
    fixture.assert_no_entries(q);
}

async fn every_exit_reason_removes_all_entries(fixture: Fixture) {
    let bystander = fixture.process("bystander");
    fixture.register_with("other", bystander, tier(1)).await;
    let exits = [
        Command::Exit(ExitReason::Normal),
        Command::Exit(ExitReason::SHUTDOWN),
        Command::Exit(ExitReason::failed("broken")),
        Command::Panic("boom"),
    ];
    for command in exits {
        let p = register_many(&fixture).await;
        fixture.bench.command("p", command);
        fixture.bench.exit_of(p).await;
        fixture.assert_no_entries(p);
    }
    let p = register_many(&fixture).await;
    fixture.bench.node().kill(p);
    fixture.bench.exit_of(p).await;
    fixture.assert_no_entries(p);
    let p = fixture.spawn("p", |context, registry| async move {
        register_self(&context, &registry, "k").await;
        context.node().kill(context.id());
        std::future::pending::<()>().await;
    });
    assert_eq!(fixture.bench.exit_of(p).await, ExitReason::Killed);
    fixture.assert_no_entries(p);
    let left = fixture.select(&Query::all().is("tier", 1));
    assert_eq!(Fixture::names_of(&left), ["other"]);
}

/// Starts a process with 50 names and 50 memberships of one group.
async fn register_many(fixture: &Fixture) -> ProcessId {
    let p = fixture.process("p");
    for number in 0..50 {
        let name = format!("k{number}");
        fixture.register_with(&name, p, tier(number % 3)).await;
        fixture.join("g", p).await;
    }
    assert_eq!(fixture.registry.held_by(p).len(), 51);
    p
}

/// Registers its parent when it is dropped, which is while the parent is exiting.
struct RegisterOnDrop {
    registry: Registry,
    parent: ProcessId,
    result: SharedLog<Option<RegistryError>>,
}

impl Drop for RegisterOnDrop {
    fn drop(&mut self) {
        let registration = Registration::new(NAMES, "late", self.parent);
        let result = self.registry.register(registration).now_or_never();
        self.result.write(result.and_then(Result::err));
    }
}

async fn exiting_process_cannot_register(fixture: Fixture) {
    let result = SharedLog::default();
    let guard = (fixture.registry.clone(), result.clone());
    let spec = ProcessSpec::new("p");
    let p = fixture.bench.start(spec, |context: Context| async move {
        let (registry, result) = guard;
        let guard = RegisterOnDrop {
            registry,
            parent: context.id(),
            result,
        };
        let child = context.spawn_child(ProcessSpec::new("child"), move |_context| async move {
            let _guard = guard;
            std::future::pending::<()>().await;
        });
        child.unwrap();
        std::future::pending::<()>().await;
    });
    fixture.bench.settle().await;
    fixture.bench.node().kill(p);
    fixture.bench.exit_of(p).await;
    let expected = Some(RegistryError::NoProcess { process: p });
    assert_eq!(result.take_one(), expected);
    assert_eq!(fixture.holder("late"), None);
}

async fn dead_process_cannot_register(fixture: Fixture) {
    let p = fixture.process("p");
    fixture.exit("p", p, ExitReason::Normal).await;
    for scope in [NAMES, GROUPS] {
        let result = fixture.try_register(scope, "k", p).await;
        assert_eq!(result, Err(RegistryError::NoProcess { process: p }));
    }
    fixture.assert_no_entries(p);
}

async fn rejected_process_leaves_no_entry_when_it_exits(fixture: Fixture) {
    let p = fixture.process("p");
    fixture.register("k", p).await;
    let register = |context: Context, registry: Registry| async move {
        let registration = Registration::new(NAMES, "k", context.id());
        (context.id(), registry.register(registration).await)
    };
    let (q, result) = fixture.race(1, register).await.remove(0);
    assert_taken(&result, p);
    assert!(!fixture.bench.node().is_alive(q));
    fixture.assert_no_entries(q);
    assert_eq!(fixture.holder("k"), Some(p));
}

async fn entries_outlive_the_first_user_of_the_registry(fixture: Fixture) {
    let first = fixture.process("first");
    fixture.open("young", Keys::Unique).await;
    let registration = Registration::new("young", "first", first);
    fixture.registry.register(registration).await.unwrap();
    let second = fixture.process("second");
    let registration = Registration::new("young", "second", second);
    fixture.registry.register(registration).await.unwrap();
    fixture
        .exit("first", first, ExitReason::failed("gone"))
        .await;
    let holder = fixture.registry.whereis("young", "second");
    assert_eq!(holder, Ok(Some(second)));
    fixture.assert_no_entries(first);
}

async fn unregister_racing_with_an_exit_removes_the_name_once(fixture: Fixture) {
    let mark = fixture.bench.mark();
    for _ in 0..20 {
        let p = fixture.spawn("p", move |context, registry| async move {
            register_self(&context, &registry, "k").await;
            context.node().kill(context.id());
            let removal = Removal::new(NAMES, "k").of(context.id());
            registry.unregister(removal).await.unwrap();
        });
        fixture.bench.exit_of(p).await;
        fixture.assert_no_entries(p);
    }
    let mut events = fixture.events(mark);
    events.retain(|event| matches!(event, RegistryEvent::NameUnregistered { .. }));
    assert_eq!(events.len(), 20);
}

async fn registering_again_replaces_metadata(fixture: Fixture) {
    let p = fixture.holder_of_k(Metadata::new().with("old", 1)).await;
    let registration = Registration::new(NAMES, "k", p).metadata(Metadata::new().with("new", 2));
    let again = fixture.registry.register(registration).await.unwrap();
    assert!(!again.fresh);
    assert_eq!(again.entry.metadata, Metadata::new().with("new", 2));
    assert_eq!(fixture.entries(), [again.entry]);
    assert_eq!(fixture.select(&Query::all().is("old", 1)), []);
    fixture.assert_consistent();
}
