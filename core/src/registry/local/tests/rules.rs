//! Tests of the rules for registering, updating and removing entries.

use crate::event::{HealthStatus, RegistryEvent};
use crate::registry::Backend;
use crate::registry::data::{
    Cause, Change, Handle, Key, Metadata, MetadataUpdate, Query, RegistryError, Removal, Update,
};
use crate::registry::local::LocalOptions;
use crate::registry::tests::mock_host::{assert_sound, both, done, joining, named, process};

#[test]
fn a_name_has_one_holder_and_the_others_learn_who() {
    for (fixture, backend) in both(&LocalOptions::new()) {
        let first = done(backend.register(named("a", 1))).unwrap();
        assert!(first.fresh);
        assert_eq!(backend.whereis("s", "a"), Ok(Some(process(1))));
        assert_eq!(backend.lookup("s", "a"), Ok(Some(first.entry.clone())));
        assert_eq!(backend.held_by(process(1)), [Key::new("s", "a")]);
        fixture.told().facts.clear();

        let refused = done(backend.register(named("a", 2)));
        let holder = process(1);
        let key = Key::new("s", "a");
        let held = RegistryError::AlreadyRegistered { key, holder };
        assert_eq!(refused, Err(held));
        let facts = std::mem::take(&mut fixture.told().facts);
        assert!(
            matches!(&facts[..], [RegistryEvent::NameRefused { holder, .. }] if *holder == process(1))
        );
        assert_eq!(fixture.changes(), [Change::Registered(first.entry)]);
        let partitions = backend.stats().partitions;
        assert_eq!(partitions.iter().map(|one| one.refused).sum::<u64>(), 1);
        assert_sound(&backend);
    }
}

#[test]
fn the_end_of_a_holder_finds_all_that_it_holds_and_leaves_no_note_of_it() {
    for (fixture, backend) in both(&LocalOptions::new()) {
        for name in 0..100 {
            done(backend.register(named(&format!("{name}"), name % 9))).unwrap();
        }
        fixture.told().dying.insert(process(9));
        let refused = done(backend.register(named("late", 9)));
        assert_eq!(
            refused,
            Err(RegistryError::NoProcess {
                process: process(9)
            })
        );
        for holder in 0..10 {
            assert_sound(&backend);
            fixture.told().dying.insert(process(holder));
            backend.process_exited(process(holder));
            assert_eq!(backend.held_by(process(holder)), []);
            fixture.told().dead.insert(process(holder));
        }
        assert_eq!(backend.count("s", &Query::all()), Ok(0));
        assert_eq!(backend.holders.len(), 0);
    }
}

#[test]
fn a_name_that_is_registered_again_keeps_its_priority() {
    for (_, backend) in both(&LocalOptions::new()) {
        done(backend.register(named("a", 1).priority(3))).unwrap();
        let metadata = Metadata::new().with("tier", 2);
        let again = named("a", 1).metadata(metadata).priority(7);
        assert!(!done(backend.register(again)).unwrap().fresh);
        let exported = backend.export().unwrap();
        let priorities = exported.entries.iter().map(|it| it.entry.priority);
        assert_eq!(priorities.collect::<Vec<_>>(), [3]);
    }
}

#[test]
fn refusals_leave_no_trace() {
    for (_, backend) in both(&LocalOptions::new().indexed("tier")) {
        done(backend.register(named("a", 1))).unwrap();
        let before = backend.stats();
        for other in 2..1000 {
            let metadata = Metadata::new().with("tier", other as i64);
            let refused = done(backend.register(named("a", other).metadata(metadata)));
            assert!(refused.is_err());
        }
        let after = backend.stats();
        assert_eq!((before.bytes, before.scopes), (after.bytes, after.scopes));
        assert_eq!(backend.held_by(process(2)), []);
        assert_sound(&backend);
    }
}

#[test]
fn an_end_is_told_as_one_batch_a_partition() {
    for (fixture, backend) in both(&LocalOptions::new()) {
        for number in 0..100 {
            done(backend.register(named(&format!("n{number}"), 1))).unwrap();
        }
        let partitions = backend.stats().partitions.len();
        fixture.told().batches.clear();
        backend.process_exited(process(1));
        let batches = std::mem::take(&mut fixture.told().batches);
        assert_eq!(batches.len(), partitions);
        let changes = batches.concat();
        assert_eq!(changes.len(), 100);
        for change in changes {
            assert!(matches!(
                change,
                Change::Unregistered {
                    cause: Cause::Exited,
                    ..
                }
            ));
        }
        backend.process_exited(process(1));
        assert!(fixture.told().batches.is_empty(), "an end is told twice");
    }
}

#[test]
fn registering_again_replaces_metadata_and_handle() {
    for (fixture, backend) in both(&LocalOptions::new().indexed("tier")) {
        let tier = |tier: i64| Metadata::new().with("tier", tier);
        let one = named("a", 1).metadata(tier(1)).handle(Handle::new(1_u8));
        let first = done(backend.register(one)).unwrap().entry;
        let two = named("a", 1).metadata(tier(2)).handle(Handle::new(2_u8));
        let again = done(backend.register(two)).unwrap();
        assert!(!again.fresh);
        assert!(again.entry.revision > first.revision);
        let found = backend.lookup("s", "a").unwrap().unwrap();
        assert_eq!(found.metadata, tier(2));
        assert_eq!(
            found
                .handle
                .as_ref()
                .and_then(|handle| handle.get().copied()),
            Some(2_u8)
        );
        let count = |tier: i64| backend.count("s", &Query::all().is("tier", tier));
        assert_eq!((count(1), count(2)), (Ok(0), Ok(1)));
        let updated = Change::Updated {
            entry: again.entry,
            before: tier(1),
        };
        assert_eq!(fixture.changes()[1..], [updated]);
        done(backend.register(named("a", 1).metadata(tier(2)))).unwrap();
        assert!(
            fixture.changes().is_empty(),
            "nothing that is told has changed"
        );
        assert_sound(&backend);
    }
}

#[test]
fn owner_only_lets_nobody_else_change_anything() {
    for (_, backend) in both(&LocalOptions::new().owner_only()) {
        let foreign = done(backend.register(named("a", 1).by(Some(process(2)))));
        assert!(matches!(foreign, Err(RegistryError::NotOwner { .. })));
        done(backend.register(named("a", 1))).unwrap();
        done(backend.register(joining("a", 1))).unwrap();
        let by_nobody = [
            done(backend.unregister(Removal::new("s", "a"))).err(),
            done(backend.unregister(Removal::new("s", "a").of(process(2)))).err(),
            done(backend.unregister(Removal::new("g", "a").of(process(1)).by(None))).err(),
            done(backend.update(Update::replace("s", "a", Metadata::new()))).err(),
        ];
        for error in by_nobody {
            assert!(
                matches!(error, Some(RegistryError::NotOwner { .. })),
                "{error:?}"
            );
        }
        assert!(done(backend.unregister(Removal::new("s", "a").of(process(1)))).is_ok());
        assert!(done(backend.unregister(Removal::new("g", "a").of(process(1)))).is_ok());
    }
}

#[test]
fn an_update_that_panics_or_makes_too_much_changes_nothing() {
    for (fixture, backend) in both(&LocalOptions::new()) {
        done(backend.register(named("a", 1))).unwrap();
        fixture.changes();
        let panics = MetadataUpdate::With(Box::new(|_| panic!("no")));
        let error = done(backend.update(Update::new("s", "a", panics)));
        let text = "no".into();
        let key = Key::new("s", "a");
        assert_eq!(error, Err(RegistryError::UpdatePanicked { key, text }));
        let heavy = "x".repeat(Metadata::WEIGHT_MAX);
        let grows = MetadataUpdate::With(Box::new(move |old| old.clone().with("f", heavy)));
        let error = done(backend.update(Update::new("s", "a", grows)));
        assert!(matches!(error, Err(RegistryError::InvalidMetadata { .. })));
        assert!(fixture.changes().is_empty());
        assert_eq!(
            backend.lookup("s", "a").unwrap().unwrap().metadata,
            Metadata::new()
        );
        assert_eq!(backend.health().status, HealthStatus::Healthy);
        assert_sound(&backend);
    }
}

#[test]
fn a_batch_happens_whole_or_not_at_all() {
    for (fixture, backend) in both(&LocalOptions::new().entries_max(5)) {
        done(backend.register(named("taken", 9))).unwrap();
        fixture.changes();
        let rows = |last: &str| {
            vec![
                named("a", 1),
                joining("b", 1),
                named("c", 2),
                named(last, 2),
            ]
        };
        let refused = done(backend.register_all(rows("taken")));
        assert!(matches!(
            refused,
            Err((3, RegistryError::AlreadyRegistered { .. }))
        ));
        let twice = done(backend.register_all(vec![named("x", 1), named("x", 2)]));
        assert!(matches!(
            twice,
            Err((1, RegistryError::AlreadyRegistered { .. }))
        ));
        assert!(fixture.told().batches.is_empty());
        assert_eq!(backend.stats().entries(), 1);
        let registered = done(backend.register_all(rows("d"))).unwrap();
        assert_eq!(registered.len(), 4);
        assert_eq!(fixture.told().batches.len(), 1);
        let full = done(backend.register(named("e", 3)));
        assert!(matches!(
            full,
            Err(RegistryError::LimitReached { limit: 5, .. })
        ));
        assert_eq!(backend.health().status, HealthStatus::Unhealthy);
        assert_sound(&backend);
    }
}

#[test]
fn a_query_looks_through_one_instant_and_holds_nothing_up() {
    for (_, backend) in both(&LocalOptions::new().indexed("tier")) {
        let tier = Metadata::new().with("tier", 1);
        for number in 0..100 {
            let name = format!("a/{number:02}");
            let request = named(&name, 1 + number % 2).metadata(tier.clone());
            done(backend.register(request)).unwrap();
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
            let gone = Query::all().prefix("a/");
            let gone = done(backend.unregister_matching(&"s".into(), &gone, process(2)));
            let gone = gone.unwrap();
            assert_eq!(gone.len(), 50);
            assert_ne!(backend.select("s", &query), before);
            assert_eq!(Ok(candidates.select("s", &query)), before);
            assert_eq!(Ok(candidates.count("s", &query)), before.map(|it| it.len()));
            for entry in gone {
                let request = named(&entry.key.name, 2).metadata(tier.clone());
                done(backend.register(request)).unwrap();
            }
        }
        assert_sound(&backend);
    }
}
