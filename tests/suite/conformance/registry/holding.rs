//! Name ownership, and release when the holder exits.

use std::sync::{Arc, Mutex};
use std::task::{Context as TaskContext, Poll, Waker};

use steadfast::process::{Context, ExitReason, ProcessId, ProcessSpec, Signal};
use steadfast::registry::{
    Keys, Metadata, Query, Registration, Registry, RegistryEntry, RegistryError, RegistryKey,
    Removal,
};

use super::fixture::{Fixture, GROUPS, NAMES, taken};
use super::registry_cases;
use crate::conformance::harness::Cue;

registry_cases! {
    a01_who_registers_a_free_name_holds_it,
    a02_a_name_that_is_held_is_refused_and_nothing_changes,
    a04_of_many_racers_exactly_one_wins_and_all_others_learn_who,
    a05_a_dead_holder_never_blocks_a_successor,
    a06_refusals_leave_nothing_behind,
    a07_nothing_is_left_of_a_process_however_it_ends,
    a09_a_process_that_is_killed_right_after_it_registered_leaves_nothing,
    a10_a_process_that_is_ending_is_refused,
    a10_a_process_that_has_ended_is_refused,
    a11_a_process_that_gives_up_on_a_taken_name_is_in_no_table,
    a46_entries_outlive_the_process_that_first_used_the_registry,
    a54_a_process_may_let_go_while_it_is_ending,
    a_process_that_registers_its_name_again_replaces_its_metadata,
}

async fn a01_who_registers_a_free_name_holds_it(fixture: Fixture) {
    let p = fixture.player("p");
    let wanted = Registration::new(NAMES, "k", p);
    let given = fixture.registry.register(wanted).await.expect("k is free");
    assert!(given.fresh);
    assert_eq!(fixture.holder("k"), Some(p));
    assert_eq!(fixture.registry.held_by(p), [RegistryKey::new(NAMES, "k")]);
    assert_eq!(fixture.entries(), [given.entry]);
    fixture.sound();
}

async fn a02_a_name_that_is_held_is_refused_and_nothing_changes(fixture: Fixture) {
    let (p, q) = (fixture.player("p"), fixture.player("q"));
    fixture
        .give_with("k", p, Metadata::new().with("of", "p"))
        .await;
    let before = fixture.entries();
    let wanted = Registration::new(NAMES, "k", q).metadata(Metadata::new().with("of", "q"));
    taken(&fixture.registry.register(wanted).await, p);
    assert_eq!(fixture.entries(), before);
    fixture.gone(q);
}

async fn a04_of_many_racers_exactly_one_wins_and_all_others_learn_who(fixture: Fixture) {
    let stay = Arc::new(Mutex::new(Vec::new()));
    let mut racers = Vec::new();
    for _ in 0..20 {
        let (registry, results) = (fixture.registry.clone(), stay.clone());
        racers.push(fixture.bench.start(
            ProcessSpec::new("racer"),
            |context: Context| async move {
                let wanted = Registration::new(NAMES, "k", context.id());
                let result = registry.register(wanted).await;
                results
                    .lock()
                    .expect("no holder panics")
                    .push((context.id(), result));
                std::future::pending::<()>().await;
            },
        ));
    }
    fixture.bench.quiet().await;
    let results = stay.lock().expect("no holder panics");
    assert_eq!(results.len(), racers.len());
    let winners: Vec<_> = results
        .iter()
        .filter(|(_, result)| result.is_ok())
        .collect();
    let [(winner, _)] = winners[..] else {
        panic!("the winners are {winners:?}");
    };
    for (racer, result) in results.iter().filter(|(racer, _)| racer != winner) {
        taken(result, *winner);
        fixture.gone(*racer);
    }
    assert_eq!(fixture.holder("k"), Some(*winner));
}

async fn a05_a_dead_holder_never_blocks_a_successor(fixture: Fixture) {
    let p = fixture.player("p");
    fixture.give("k", p).await;
    let registry = fixture.registry.clone();
    let result = Arc::new(Mutex::new(None));
    let seen = result.clone();
    let q = fixture
        .bench
        .start(ProcessSpec::new("q"), move |context: Context| async move {
            context.monitor(p);
            while !matches!(context.signal().await, Signal::Down { .. }) {}
            // Register as soon as the exit is observable.
            let wanted = Registration::new(NAMES, "k", context.id());
            let answer = registry.register(wanted).await;
            *seen.lock().expect("no holder panics") = Some(answer.map(|given| given.fresh));
            std::future::pending::<()>().await;
        });
    fixture.bench.quiet().await;
    fixture.end("p", p, ExitReason::failed("gone")).await;
    fixture.bench.quiet().await;
    assert_eq!(*result.lock().expect("no holder panics"), Some(Ok(true)));
    assert_eq!(fixture.holder("k"), Some(q));
    fixture.gone(p);
}

async fn a06_refusals_leave_nothing_behind(fixture: Fixture) {
    let (p, q) = (fixture.player("p"), fixture.player("q"));
    fixture.give("k", p).await;
    let before = fixture.registry.stats();
    for _ in 0..1_000 {
        let wanted = Registration::new(NAMES, "k", q);
        taken(&fixture.registry.register(wanted).await, p);
    }
    let after = fixture.registry.stats();
    assert_eq!(after.bytes, before.bytes);
    assert_eq!(after.scopes, before.scopes);
    fixture.gone(q);
}

async fn a07_nothing_is_left_of_a_process_however_it_ends(fixture: Fixture) {
    let bystander = fixture.player("bystander");
    fixture
        .give_with("other", bystander, Metadata::new().with("tier", 1))
        .await;
    let ends = [
        Cue::End(ExitReason::Normal),
        Cue::End(ExitReason::SHUTDOWN),
        Cue::End(ExitReason::failed("broken")),
        Cue::Panic("boom"),
    ];
    for cue in ends {
        let p = hold_much(&fixture).await;
        fixture.bench.cue("p", cue);
        fixture.bench.exit_of(p).await;
        fixture.gone(p);
    }
    let p = hold_much(&fixture).await;
    fixture.bench.node().kill(p);
    fixture.bench.exit_of(p).await;
    fixture.gone(p);
    let left = fixture.select(&Query::all().is("tier", 1));
    assert_eq!(Fixture::names_of(&left), ["other".to_owned()]);
}

/// Many names and memberships for one process.
async fn hold_much(fixture: &Fixture) -> ProcessId {
    let p = fixture.player("p");
    for number in 0..50 {
        let metadata = Metadata::new().with("tier", number % 3);
        fixture.give_with(&format!("k{number}"), p, metadata).await;
        fixture.join("g", p).await;
    }
    assert_eq!(fixture.registry.held_by(p).len(), 51);
    p
}

async fn a09_a_process_that_is_killed_right_after_it_registered_leaves_nothing(fixture: Fixture) {
    for number in 0..50 {
        let registry = fixture.registry.clone();
        let p = fixture
            .bench
            .start(ProcessSpec::new("p"), move |context: Context| async move {
                let name = format!("k{number}");
                let given = registry
                    .register(Registration::new(NAMES, name, context.id()))
                    .await;
                assert!(given.is_ok(), "{given:?}");
                context.node().kill(context.id());
                std::future::pending::<()>().await;
            });
        assert_eq!(fixture.bench.exit_of(p).await, ExitReason::Killed);
        fixture.gone(p);
    }
    assert_eq!(fixture.entries(), Vec::<RegistryEntry>::new());
}

/// Registers its parent when it is dropped, which is while the parent is ending.
struct LastWish {
    registry: Registry,
    parent: ProcessId,
    answer: Arc<Mutex<Option<RegistryError>>>,
}

impl Drop for LastWish {
    fn drop(&mut self) {
        let wanted = Registration::new(NAMES, "late", self.parent);
        let answer = now(self.registry.register(wanted));
        let refused = answer.and_then(Result::err);
        *self.answer.lock().expect("no holder panics") = refused;
    }
}

/// Polls a future once and returns its output if it is ready.
fn now<T>(future: impl Future<Output = T>) -> Option<T> {
    let mut future = Box::pin(future);
    match future
        .as_mut()
        .poll(&mut TaskContext::from_waker(Waker::noop()))
    {
        Poll::Ready(answer) => Some(answer),
        Poll::Pending => None,
    }
}

async fn a10_a_process_that_is_ending_is_refused(fixture: Fixture) {
    let answer = Arc::new(Mutex::new(None));
    let wish = (fixture.registry.clone(), answer.clone());
    let p = fixture
        .bench
        .start(ProcessSpec::new("p"), |context: Context| async move {
            let (registry, answer) = wish;
            let wish = LastWish {
                registry,
                parent: context.id(),
                answer,
            };
            let child =
                context.spawn_child(ProcessSpec::new("child"), move |_context| async move {
                    let _wish = wish;
                    std::future::pending::<()>().await;
                });
            child.expect("the process may have children");
            std::future::pending::<()>().await;
        });
    fixture.bench.quiet().await;
    fixture.bench.node().kill(p);
    fixture.bench.exit_of(p).await;
    let expected = Some(RegistryError::NoProcess { process: p });
    assert_eq!(*answer.lock().expect("no holder panics"), expected);
    assert_eq!(fixture.holder("late"), None);
}

async fn a10_a_process_that_has_ended_is_refused(fixture: Fixture) {
    let p = fixture.player("p");
    fixture.end("p", p, ExitReason::Normal).await;
    for scope in [NAMES, GROUPS] {
        let answer = fixture
            .registry
            .register(Registration::new(scope, "k", p))
            .await;
        assert_eq!(answer, Err(RegistryError::NoProcess { process: p }));
    }
    fixture.gone(p);
}

async fn a11_a_process_that_gives_up_on_a_taken_name_is_in_no_table(fixture: Fixture) {
    let p = fixture.player("p");
    fixture.give("k", p).await;
    let refused = fixture
        .race(1, |context: Context, registry| async move {
            let wanted = Registration::new(NAMES, "k", context.id());
            (context.id(), registry.register(wanted).await)
        })
        .await;
    for (q, answer) in refused {
        taken(&answer, p);
        assert!(!fixture.bench.node().is_alive(q));
        fixture.gone(q);
    }
    assert_eq!(fixture.holder("k"), Some(p));
}

async fn a46_entries_outlive_the_process_that_first_used_the_registry(fixture: Fixture) {
    let first = fixture.player("first");
    fixture.open("young", Keys::Unique).await;
    let wanted = Registration::new("young", "first", first);
    let given = fixture.registry.register(wanted).await;
    assert!(given.is_ok(), "{given:?}");
    let second = fixture.player("second");
    let wanted = Registration::new("young", "second", second);
    let given = fixture.registry.register(wanted).await;
    assert!(given.is_ok(), "{given:?}");
    fixture
        .end("first", first, ExitReason::failed("gone"))
        .await;
    let holder = fixture.registry.whereis("young", "second");
    assert_eq!(holder, Ok(Some(second)));
    fixture.gone(first);
}

async fn a54_a_process_may_let_go_while_it_is_ending(fixture: Fixture) {
    let mark = fixture.bench.mark();
    for _ in 0..20 {
        let registry = fixture.registry.clone();
        let p = fixture
            .bench
            .start(ProcessSpec::new("p"), move |context: Context| async move {
                let given = registry
                    .register(Registration::new(NAMES, "k", context.id()))
                    .await;
                assert!(given.is_ok(), "{given:?}");
                context.node().kill(context.id());
                let removal = Removal::new(NAMES, "k").of(context.id());
                let gone = registry.unregister(removal).await;
                assert!(gone.is_ok(), "{gone:?}");
            });
        fixture.bench.exit_of(p).await;
        fixture.gone(p);
    }
    let gone = |event: &steadfast::event::RegistryEvent| {
        matches!(
            event,
            steadfast::event::RegistryEvent::NameUnregistered { .. }
        )
    };
    let gone = fixture
        .facts(mark)
        .iter()
        .filter(|event| gone(event))
        .count();
    assert_eq!(gone, 20);
}

async fn a_process_that_registers_its_name_again_replaces_its_metadata(fixture: Fixture) {
    let p = fixture.player("p");
    fixture
        .give_with("k", p, Metadata::new().with("old", 1))
        .await;
    let wanted = Registration::new(NAMES, "k", p).metadata(Metadata::new().with("new", 2));
    let again = fixture
        .registry
        .register(wanted)
        .await
        .expect("it is its own name");
    assert!(!again.fresh);
    assert_eq!(again.entry.metadata, Metadata::new().with("new", 2));
    assert_eq!(fixture.entries(), [again.entry]);
    assert_eq!(fixture.select(&Query::all().is("old", 1)), []);
    fixture.sound();
}
