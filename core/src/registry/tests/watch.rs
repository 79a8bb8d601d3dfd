//! Tests of subscriptions, and of waiting for a name.

use std::time::Duration;

use super::fixture::{LIMIT, drain, for_all_backends, on_faulty_backend};
use crate::event::RegistryEvent;
use crate::registry::Notice;
use crate::registry::data::{
    Key, Keys, Metadata, Query, RegistryChange, RegistryEntry, RegistryError, Update,
};
use crate::registry::facade::RegistrySubscription;
use crate::runtime::{Clock, timeout};

/// Summarizes notices: `=name` in a snapshot, `!name` in a new snapshot after an overflow,
/// `+name`, `~name` and `-name` for changes; a bar follows each notice.
fn summarize(notices: Vec<Notice>) -> String {
    let names = |sign: char, entries: Vec<RegistryEntry>| -> String {
        let spell = |entry: RegistryEntry| format!("{sign}{}", entry.key.name);
        entries.into_iter().map(spell).collect()
    };
    let spelled = notices.into_iter().map(|notice| match notice {
        Notice::Snapshot(snapshot) => names('=', snapshot.entries),
        Notice::Resync { snapshot, .. } => names('!', snapshot.entries),
        Notice::Changes(changes) => {
            assert!(!changes.is_empty(), "an empty batch");
            let changes = changes.iter().map(|change| {
                let sign = match change {
                    RegistryChange::Registered(_) => '+',
                    RegistryChange::Updated { .. } => '~',
                    RegistryChange::Unregistered { .. } => '-',
                };
                format!("{sign}{}", change.entry().key.name)
            });
            changes.collect()
        }
    });
    spelled.map(|text| text + "|").collect()
}

fn drain_summary(subscription: &mut RegistrySubscription) -> String {
    summarize(drain(subscription))
}

#[test]
fn removed_filter_drops_its_queued_notices() {
    for_all_backends(async |fixture| {
        let process = fixture.idle_process();
        let mut subscription = fixture.registry.watch("names", Query::all()).unwrap();
        subscription.add("names", Query::all()).unwrap();
        subscription.add("names", Query::all().name("b")).unwrap();
        assert_eq!(drain_summary(&mut subscription), "||");
        fixture.register("names", "a", process).await;
        fixture.register("names", "b", process).await;
        // Queued notices that match only the removed filter are dropped too.
        assert!(subscription.remove("names", &Query::all()));
        assert!(!subscription.remove("names", &Query::all()));
        assert_eq!(drain_summary(&mut subscription), "+b|");
        fixture.register("names", "c", process).await;
        assert_eq!(drain_summary(&mut subscription), "");
        assert_eq!(fixture.registry.filter_count(), 1);
        drop(subscription);
        assert_eq!(fixture.registry.filter_count(), 0);
    });
}

#[test]
fn update_is_delivered_only_if_the_old_or_new_entry_matches() {
    for_all_backends(async |fixture| {
        let process = fixture.holder_of("a").await;
        let query = Query::all().is("tier", 1);
        let mut subscription = fixture.registry.watch("names", query).unwrap();
        for tier in [2, 1, 2, 3] {
            let metadata = Metadata::new().with("tier", tier);
            let update = Update::replace("names", "a", metadata);
            fixture.registry.update(update).await.unwrap();
        }
        assert_eq!(drain_summary(&mut subscription), "|~a|~a|");
        fixture.kill(process).await;
        assert_eq!(drain_summary(&mut subscription), "");
    });
}

#[test]
fn lagging_subscriber_resyncs_without_blocking_writers() {
    for_all_backends(async |fixture| {
        let process = fixture.idle_process();
        let mut slow = fixture.watch();
        slow.add("names", Query::all().name("0")).unwrap();
        let mut bystander = fixture.watch();
        assert_eq!(drain_summary(&mut bystander), "|");
        for round in 0..3 {
            for name in 0..1_025 {
                let name = name.to_string();
                if round % 2 == 0 {
                    fixture.register("names", &name, process).await;
                } else {
                    fixture.unregister(&name).await;
                }
                assert!(matches!(drain(&mut bystander)[..], [Notice::Changes(_)]));
            }
        }
        let missed = drain(&mut slow).into_iter().map(|notice| match notice {
            Notice::Resync { snapshot, missed } => (snapshot.entries.len(), missed),
            Notice::Snapshot(_) | Notice::Changes(_) => panic!("{notice:?}"),
        });
        assert_eq!(missed.collect::<Vec<_>>(), [(1_025, 3 * 1_025), (1, 0)]);
        fixture.register("names", "later", process).await;
        assert_eq!(drain_summary(&mut slow), "+later|");
        let mut resyncs = fixture.events();
        resyncs.retain(|event| matches!(event, RegistryEvent::WatcherResynced { .. }));
        let (registry, missed) = ("registry".into(), 3 * 1_025);
        let expected = RegistryEvent::WatcherResynced { registry, missed };
        assert_eq!(resyncs, [expected]);
    });
}

#[test]
fn lagging_filter_resyncs_while_another_stays_busy() {
    for_all_backends(async |fixture| {
        let process = fixture.idle_process();
        let mut slow = fixture.watch();
        slow.add("groups", Query::all()).unwrap();
        for name in 0..1_025 {
            fixture.register("names", &name.to_string(), process).await;
        }
        fixture.register("groups", "missed", process).await;
        let mut notices = Vec::new();
        for name in 0..3 {
            notices.extend(slow.try_next());
            let name = format!("later {name}");
            fixture.register("names", &name, process).await;
        }
        assert!(summarize(notices).contains("|!missed|"));
    });
}

#[test]
fn tied_subscription_ends_with_its_process() {
    for_all_backends(async |fixture| {
        let process = fixture.idle_process();
        let other = fixture.idle_process();
        let mut subscription = fixture.watch().tied_to(process).unwrap();
        fixture.register("names", "a", other).await;
        fixture.kill(process).await;
        assert_eq!(fixture.registry.filter_count(), 0);
        fixture.register("names", "b", other).await;
        assert_eq!(drain_summary(&mut subscription), "|+a|");
        assert_eq!(subscription.next().await, None);
        assert!(fixture.watch().tied_to(process).is_err());
        assert_eq!(fixture.registry.filter_count(), 0);
    });
}

#[test]
fn subscription_outlives_its_scope() {
    for_all_backends(async |fixture| {
        let reopen = || fixture.registry.open_scope("names", Keys::Unique);
        let process = fixture.holder_of("a").await;
        let mut subscription = fixture.watch();
        fixture.registry.close_scope("names").await.unwrap();
        assert!(fixture.registry.watch("names", Query::all()).is_err());
        reopen().await.unwrap();
        fixture.register("names", "b", process).await;
        assert_eq!(drain_summary(&mut subscription), "=a|-a|+b|");
        // The subscriber lags, and the scope is gone by its next read.
        for _ in 0..600 {
            fixture.register("names", "c", process).await;
            fixture.unregister("c").await;
        }
        fixture.registry.close_scope("names").await.unwrap();
        assert_eq!(drain_summary(&mut subscription), "|");
        reopen().await.unwrap();
        fixture.register("names", "d", process).await;
        assert_eq!(drain_summary(&mut subscription), "+d|");
    });
}

#[test]
fn dropped_next_consumes_no_notice() {
    for_all_backends(async |fixture| {
        let process = fixture.idle_process();
        let mut subscription = fixture.watch();
        assert_eq!(drain_summary(&mut subscription), "|");
        let waited = timeout(fixture.node.runtime(), LIMIT, subscription.next()).await;
        assert!(waited.is_err());
        fixture.register("names", "a", process).await;
        assert_eq!(drain_summary(&mut subscription), "+a|");
    });
}

#[test]
fn change_right_after_the_snapshot_is_delivered() {
    on_faulty_backend(async |fixture| {
        let process = fixture.holder_of("a").await;
        let next = (Key::new("names", "b"), process);
        *fixture.faults.after_snapshot.lock().unwrap() = Some(next);
        let mut subscription = fixture.watch();
        assert_eq!(drain_summary(&mut subscription), "=a|+b|");
    });
}

#[test]
fn await_registered_returns_without_delay_and_removes_its_filter() {
    for_all_backends(async |fixture| {
        let process = fixture.holder_of("a").await;
        let runtime = fixture.node.runtime().clone();
        let started_at = runtime.now();
        let found = fixture.registry.await_registered("names", "a", LIMIT).await;
        assert_eq!(found.unwrap().process, process);
        assert_eq!(runtime.now(), started_at);

        let registry = fixture.registry.clone();
        let waiting = fixture.spawn(async move {
            let found = registry.await_registered("names", "b", LIMIT).await;
            (found.unwrap().process, registry.node().runtime().now())
        });
        runtime.sleep(Duration::from_millis(1_234)).await;
        fixture.register("names", "b", process).await;
        let registered_at = runtime.now();
        assert_eq!(waiting.result().await, Some((process, registered_at)));
        assert_eq!(fixture.registry.filter_count(), 0);
    });
}

#[test]
fn timed_out_or_dropped_wait_removes_its_filter() {
    for_all_backends(async |fixture| {
        let runtime = fixture.node.runtime().clone();
        let started_at = runtime.now();
        let missing = fixture.registry.await_registered("names", "a", LIMIT).await;
        let timed_out = RegistryError::DeadlineExceeded { limit: LIMIT };
        assert_eq!(missing, Err(timed_out));
        assert_eq!(runtime.now().since(started_at), LIMIT);

        let registry = fixture.registry.clone();
        let waiting = fixture
            .spawn(async move { registry.await_registered("names", "a", LIMIT).await.is_ok() });
        runtime.sleep(Duration::from_millis(1)).await;
        assert_eq!(fixture.registry.filter_count(), 1);
        fixture.node.kill(waiting.process);
        assert_eq!(waiting.result().await, None);
        assert_eq!(fixture.registry.filter_count(), 0);
    });
}
