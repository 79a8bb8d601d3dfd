//! Watches deliver a snapshot, then every change once and in order.

use std::time::Duration;

use steadfast::process::{Context, ExitReason};
use steadfast::registry::{
    Cause, Notice, Query, RegistryChange, RegistryEntry, RegistryError, RegistrySubscription,
    Removal,
};
use steadfast::runtime::Clock as _;

use super::fixture::{Fixture, GROUPS, NAMES, register_self, tier};
use super::registry_cases;
use crate::conformance::harness::{LONG, SECOND, assert_matches};

registry_cases! {
    unregistration_is_delivered_once_with_the_last_metadata,
    changes_are_delivered_in_order_with_holder_and_metadata,
    overlapping_filters_deliver_a_change_once,
    duplicate_filter_is_removed_by_one_call,
    exit_is_delivered_as_one_batch_per_partition,
    single_change_is_a_batch_of_one,
    await_registered_returns_on_registration_or_timeout,
    snapshot_and_changes_have_no_gap_or_duplicate,
}

/// Returns the pending changes, by batch.
fn batches(subscription: &mut RegistrySubscription) -> Vec<Vec<RegistryChange>> {
    let mut batches = Vec::new();
    while let Some(notice) = subscription.try_next() {
        match notice {
            Notice::Changes(changes) => batches.push(changes),
            Notice::Snapshot(snapshot) => panic!("unexpected snapshot: {snapshot:?}"),
            Notice::Resync { missed, .. } => panic!("{missed} batches were missed"),
        }
    }
    batches
}

/// Returns the initial snapshot of a filter.
fn snapshot(subscription: &mut RegistrySubscription) -> Vec<RegistryEntry> {
    match subscription.try_next() {
        Some(Notice::Snapshot(snapshot)) => snapshot.entries,
        other => panic!("a filter begins with {other:?}"),
    }
}

/// Subscribes to the name scope, which must be empty.
fn watch(fixture: &Fixture) -> RegistrySubscription {
    let mut subscription = fixture.registry.watch(NAMES, Query::all()).unwrap();
    assert_eq!(snapshot(&mut subscription), []);
    subscription
}

/// Describes each change by its kind, name and metadata.
fn words(batches: &[Vec<RegistryChange>]) -> Vec<String> {
    let changes = batches.iter().flatten();
    let words = changes.map(|change| {
        let word = match change {
            RegistryChange::Registered(_) => "held",
            RegistryChange::Updated { .. } => "updated",
            RegistryChange::Unregistered { .. } => "left",
        };
        let entry = change.entry();
        format!("{word} {} {}", entry.key.name, entry.metadata)
    });
    words.collect()
}

async fn unregistration_is_delivered_once_with_the_last_metadata(fixture: Fixture) {
    let p = fixture.holder_of_k(tier(1)).await;
    fixture.replace("k", tier(2)).await;
    let mut subscription = fixture.registry.watch(NAMES, Query::all()).unwrap();
    assert_eq!(snapshot(&mut subscription), fixture.entries());
    let removal = Removal::new(NAMES, "k").of(p);
    let entry = fixture.registry.unregister(removal).await.unwrap();
    assert_eq!(entry.metadata, tier(2));
    assert_eq!(fixture.holder("k"), None);
    let cause = Cause::Unregistered;
    let received = vec![vec![RegistryChange::Unregistered { entry, cause }]];
    assert_eq!(batches(&mut subscription), received);
}

async fn changes_are_delivered_in_order_with_holder_and_metadata(fixture: Fixture) {
    let mut subscription = watch(&fixture);
    let p = fixture.process("p");
    let q = fixture.process("q");
    fixture.register_with("a", p, tier(1)).await;
    fixture.replace("a", tier(2)).await;
    fixture.unregister("a").await;
    fixture.register_with("a", q, tier(3)).await;
    fixture.exit("q", q, ExitReason::Normal).await;
    let received = batches(&mut subscription);
    let expected = [
        "held a {tier: 1}",
        "updated a {tier: 2}",
        "left a {tier: 2}",
        "held a {tier: 3}",
        "left a {tier: 3}",
    ];
    assert_eq!(words(&received), expected);
    let changes = received.iter().flatten();
    let holders = Vec::from_iter(changes.map(|change| change.entry().process));
    assert_eq!(holders, [p, p, p, q, q]);
    let last = received.last().and_then(|batch| batch.last()).unwrap();
    assert_matches!(last, RegistryChange::Unregistered { cause, .. } if *cause == Cause::Exited);
    // A no-op update produces no notification.
    fixture.register_with("b", p, tier(1)).await;
    fixture.replace("b", tier(1)).await;
    assert_eq!(words(&batches(&mut subscription)), ["held b {tier: 1}"]);
}

async fn overlapping_filters_deliver_a_change_once(fixture: Fixture) {
    let mut subscription = watch(&fixture);
    for query in [
        Query::all().name("k"),
        Query::all().prefix("k"),
        Query::all().is("tier", 1),
    ] {
        let added = subscription.add(NAMES, query);
        assert_eq!(added, Ok(()));
        assert_eq!(snapshot(&mut subscription), []);
    }
    let p = fixture.holder_of_k(tier(1)).await;
    fixture.unregister("k").await;
    let expected = ["held k {tier: 1}", "left k {tier: 1}"];
    let received = words(&batches(&mut subscription));
    assert_eq!(received, expected);
    // The same name in another scope is another change.
    assert_eq!(subscription.add(GROUPS, Query::all()), Ok(()));
    assert_eq!(snapshot(&mut subscription), []);
    fixture.register("k", p).await;
    fixture.join("k", p).await;
    assert_eq!(words(&batches(&mut subscription)), ["held k {}"; 2]);
}

async fn duplicate_filter_is_removed_by_one_call(fixture: Fixture) {
    let mut subscription = watch(&fixture);
    assert_eq!(subscription.add(NAMES, Query::all()), Ok(()));
    assert!(subscription.try_next().is_none());
    let p = fixture.process("p");
    fixture.register("a", p).await;
    assert_eq!(batches(&mut subscription).len(), 1);
    assert!(subscription.remove(NAMES, &Query::all()));
    assert!(!subscription.remove(NAMES, &Query::all()));
    fixture.register("b", p).await;
    assert!(batches(&mut subscription).is_empty());
}

async fn exit_is_delivered_as_one_batch_per_partition(fixture: Fixture) {
    let p = fixture.process("p");
    for number in 0..30 {
        fixture.register(&format!("k{number:02}"), p).await;
    }
    let mut subscription = fixture.registry.watch(NAMES, Query::all()).unwrap();
    assert_eq!(snapshot(&mut subscription).len(), 30);
    fixture.exit("p", p, ExitReason::Killed).await;
    let received = batches(&mut subscription);
    let partitions = fixture.registry.stats().partitions.len();
    assert!(received.len() <= partitions, "{} batches", received.len());
    let mut left = words(&received);
    left.sort_unstable();
    let expected = (0..30).map(|number| format!("left k{number:02} {{}}"));
    assert_eq!(left, Vec::from_iter(expected));
}

async fn single_change_is_a_batch_of_one(fixture: Fixture) {
    let mut subscription = watch(&fixture);
    let p = fixture.process("p");
    for number in 0..10 {
        fixture.register(&format!("k{number}"), p).await;
    }
    fixture.join("g", p).await;
    let q = fixture.process("q");
    assert!(fixture.try_register(NAMES, "k0", q).await.is_err());
    let sizes: Vec<_> = batches(&mut subscription).iter().map(Vec::len).collect();
    assert_eq!(sizes, [1; 10]);
}

async fn await_registered_returns_on_registration_or_timeout(fixture: Fixture) {
    let limit = Duration::from_secs(3);
    // Measure the backend's background work in that time, such as polling its peers.
    let polls = fixture.bench.polls();
    fixture.bench.sleep(limit).await;
    let idle = fixture.bench.polls() - polls;
    let start = fixture.bench.now();
    let polls = fixture.bench.polls();
    let result = fixture.registry.await_registered(NAMES, "k", limit).await;
    assert_eq!(result, Err(RegistryError::DeadlineExceeded { limit }));
    let elapsed = fixture.bench.now().since(start);
    assert!((limit..limit + SECOND).contains(&elapsed), "{elapsed:?}");
    let work = fixture.bench.polls() - polls;
    assert!(
        work < idle + 5,
        "{work} polls of tasks while nothing happened, and {idle} without waiting"
    );
    let p = fixture.process("p");
    let waiter = fixture.spawn("waiter", move |_, registry| async move {
        let entry = registry.await_registered(NAMES, "k", LONG).await;
        assert!(entry.is_ok_and(|entry| entry.process == p));
    });
    fixture.bench.settle().await;
    let before = fixture.bench.now();
    fixture.register("k", p).await;
    assert_eq!(fixture.bench.exit_of(waiter).await, ExitReason::Normal);
    let elapsed = fixture.bench.now().since(before);
    assert!(elapsed < Duration::from_millis(10), "{elapsed:?}");
    let registry = &fixture.registry;
    let current = registry.await_registered(NAMES, "k", Duration::ZERO).await;
    assert_eq!(current.map(|entry| entry.process), Ok(p));
}

async fn snapshot_and_changes_have_no_gap_or_duplicate(fixture: Fixture) {
    let received = fixture
        .race(12, |context: Context, registry| async move {
            let name = format!("k{}", context.id().local);
            register_self(&context, &registry, &name).await;
            let mut subscription = registry.watch(NAMES, Query::all()).unwrap();
            let mut seen = snapshot(&mut subscription);
            register_self(&context, &registry, &format!("{name}b")).await;
            context.runtime().sleep(Duration::from_millis(1)).await;
            for change in batches(&mut subscription).into_iter().flatten() {
                match change {
                    RegistryChange::Registered(entry) => {
                        assert!(!seen.contains(&entry), "{entry:?} was delivered twice");
                        seen.push(entry);
                    }
                    RegistryChange::Unregistered { entry, .. } => {
                        let known = seen.iter().position(|seen| *seen == entry);
                        seen.remove(known.unwrap());
                    }
                    RegistryChange::Updated { entry, .. } => {
                        panic!("unexpected update of {entry:?}")
                    }
                }
            }
            seen.sort_by(|a, b| a.key.cmp(&b.key));
            (seen, registry.select(NAMES, &Query::all()).unwrap())
        })
        .await;
    for (seen, current) in received {
        assert_eq!(seen, current);
    }
    assert_eq!(fixture.registry.count(GROUPS, &Query::all()), Ok(0));
}
