//! Tests of the rules for registering, updating and removing entries.

use crate::event::HealthStatus;
use crate::registry::backend::Backend;
use crate::registry::data::{Handle, Metadata, Query, RegistryChange, RegistryError};
use crate::registry::local::MemoryOptions;
use crate::registry::tests::mock_host::{
    assert_audit_passes, joining, local_backends, named, process, ready,
};
use crate::testing::assert_matches;

#[test]
fn exit_removes_all_entries_and_partition_records() {
    for (mock, backend) in local_backends(&MemoryOptions::new()) {
        for name in 0..100 {
            ready(backend.register(named(&format!("{name}"), name % 9))).unwrap();
        }
        mock.state().dying.insert(process(9));
        let rejected = ready(backend.register(named("late", 9)));
        let no_process = |process| Err(RegistryError::NoProcess { process });
        assert_eq!(rejected, no_process(process(9)));
        for holder in 0..10 {
            assert_audit_passes(&backend);
            mock.state().dying.insert(process(holder));
            backend.process_exited(process(holder));
            assert_eq!(backend.held_by(process(holder)), []);
            mock.state().dead.insert(process(holder));
        }
        assert_eq!(backend.count("s", &Query::all()), Ok(0));
        assert_eq!(backend.holders.len(), 0);
    }
}

#[test]
fn registering_again_keeps_the_priority() {
    for (_, backend) in local_backends(&MemoryOptions::new()) {
        ready(backend.register(named("a", 1).priority(3))).unwrap();
        let metadata = Metadata::new().with("tier", 2);
        let again = named("a", 1).metadata(metadata).priority(7);
        assert!(!ready(backend.register(again)).unwrap().fresh);
        let exported = backend.export().unwrap().entries;
        let priorities = exported.iter().map(|transfer| transfer.entry.priority);
        assert_eq!(priorities.collect::<Vec<_>>(), [3]);
    }
}

#[test]
fn registering_again_replaces_metadata_and_handle() {
    for (mock, backend) in local_backends(&MemoryOptions::new().indexed("tier")) {
        let tier = |tier: i64| Metadata::new().with("tier", tier);
        let one = named("a", 1).metadata(tier(1)).handle(Handle::new(1_u8));
        let first = ready(backend.register(one)).unwrap().entry;
        let two = named("a", 1).metadata(tier(2)).handle(Handle::new(2_u8));
        let again = ready(backend.register(two)).unwrap();
        assert!(!again.fresh);
        assert!(again.entry.revision > first.revision);
        let found = backend.lookup("s", "a").unwrap().unwrap();
        assert_eq!(found.metadata, tier(2));
        assert_eq!(found.handle.as_ref().unwrap().get(), Some(&2_u8));
        let count = |tier: i64| backend.count("s", &Query::all().is("tier", tier));
        assert_eq!((count(1), count(2)), (Ok(0), Ok(1)));
        let updated = RegistryChange::Updated {
            entry: again.entry,
            before: tier(1),
        };
        assert_eq!(mock.changes()[1..], [updated]);
        ready(backend.register(named("a", 1).metadata(tier(2)))).unwrap();
        let changes = mock.changes();
        assert_eq!(changes, [], "an identical registration is not reported");
        assert_audit_passes(&backend);
    }
}

#[test]
fn batch_is_atomic() {
    for (mock, backend) in local_backends(&MemoryOptions::new().entries_max(5)) {
        ready(backend.register(named("taken", 9))).unwrap();
        mock.changes();
        let first = [named("a", 1), joining("b", 1), named("c", 2)];
        let rows = |last: &str| [&first[..], &[named(last, 2)]].concat();
        let rejected = ready(backend.register_all(rows("taken")));
        assert_matches!(rejected, Err((3, RegistryError::AlreadyRegistered { .. })));
        let twice = ready(backend.register_all(vec![named("x", 1), named("x", 2)]));
        assert_matches!(twice, Err((1, RegistryError::AlreadyRegistered { .. })));
        assert!(mock.state().batches.is_empty());
        assert_eq!(backend.stats().entries(), 1);
        let registered = ready(backend.register_all(rows("d"))).unwrap();
        assert_eq!(registered.len(), 4);
        assert_eq!(mock.state().batches.len(), 1);
        let full = ready(backend.register(named("e", 3)));
        assert_matches!(full, Err(RegistryError::LimitReached { limit: 5, .. }));
        assert_eq!(backend.health().status, HealthStatus::Unhealthy);
        assert_audit_passes(&backend);
    }
}

#[test]
fn query_scans_a_snapshot_without_holding_locks() {
    for (_, backend) in local_backends(&MemoryOptions::new().indexed("tier")) {
        let tier = Metadata::new().with("tier", 1);
        for number in 0..100 {
            let name = format!("a/{number:02}");
            let request = named(&name, 1 + number % 2).metadata(tier.clone());
            ready(backend.register(request)).unwrap();
        }
        let queries = [
            Query::all(),
            Query::all().prefix("a/3"),
            Query::all().is("tier", 1),
            Query::all().held_by(process(2)),
        ];
        for query in queries {
            let before = backend.select("s", &query);
            let candidates = backend.candidates("s", &query, || ()).unwrap();
            // These calls would deadlock if a lock were still held.
            let removed = Query::all().prefix("a/");
            let removed = ready(backend.unregister_matching(&"s".into(), &removed, process(2)));
            let removed = removed.unwrap();
            assert_eq!(removed.len(), 50);
            assert_ne!(backend.select("s", &query), before);
            assert_eq!(Ok(candidates.select("s", &query)), before);
            assert_eq!(candidates.count("s", &query), before.unwrap().len());
            for entry in removed {
                let request = named(&entry.key.name, 2).metadata(tier.clone());
                ready(backend.register(request)).unwrap();
            }
        }
        assert_audit_passes(&backend);
    }
}
