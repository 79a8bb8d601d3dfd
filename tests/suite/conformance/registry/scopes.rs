//! Bulk operations: batch registration and clearing scopes.

use std::time::Duration;

use steadfast::process::{ExitReason, ProcessSpec};
use steadfast::registry::{Keys, Query, RegisterAllError, Registration, Registry, RegistryError};

use super::fixture::{Fixture, GROUPS, NAMES};
use super::registry_cases;
use crate::conformance::harness::assert_matches;

registry_cases! {
    batch_registration_is_atomic,
    clear_scope_meets_its_timeout_and_spares_other_scopes,
    closing_a_scope_removes_its_entries,
}

async fn batch_registration_is_atomic(fixture: Fixture) {
    let p = fixture.process("p");
    let q = fixture.process("q");
    fixture.register("taken", q).await;
    let before = fixture.entries();
    let rows = |middle: Registration| {
        let first = (0..10).map(|number| Registration::new(NAMES, format!("a{number}"), p));
        let last = (0..10).map(|number| Registration::new(NAMES, format!("z{number}"), p));
        first.chain([middle]).chain(last).collect::<Vec<_>>()
    };
    let bad = [
        Registration::new(NAMES, "taken", p),
        Registration::new(NAMES, "", p),
        Registration::new("nowhere", "k", p),
        Registration::new(NAMES, "a3", q),
    ];
    for middle in bad {
        let bad_key = middle.key.clone();
        let error = fixture.registry.register_all(rows(middle)).await.err();
        assert_matches!(error, Some(RegisterAllError::Row { row: 10, key, .. }) if *key == bad_key);
        assert_eq!(fixture.entries(), before);
        fixture.assert_no_entries(p);
    }
    let valid = rows(Registration::new(GROUPS, "g", p));
    let result = fixture.registry.register_all(valid).await;
    assert_eq!(result.map(|result| result.len()), Ok(21));
    assert_eq!(fixture.entries().len(), 21);
    fixture.assert_consistent();
    let too_many = vec![Registration::new(NAMES, "x", p); <Registry>::ROWS_MAX + 1];
    let too_many = fixture.registry.register_all(too_many).await;
    assert!(matches!(too_many, Err(RegisterAllError::Whole(_))));
}

async fn clear_scope_meets_its_timeout_and_spares_other_scopes(fixture: Fixture) {
    let bystander = fixture.process("bystander");
    fixture.register("kept", bystander).await;
    fixture.open("test", Keys::Unique).await;
    let cooperative = fixture.process("obedient");
    // Two, to show that they are awaited concurrently.
    let spec = || ProcessSpec::new("stubborn").trap_exit(true);
    let idle = |_| std::future::pending::<()>();
    let trapping = [(); 2].map(|()| fixture.bench.start(spec(), idle));
    let holders = [cooperative, trapping[0], trapping[1], trapping[1]];
    for (name, process) in ["a", "b", "c", "d"].into_iter().zip(holders) {
        fixture.try_register("test", name, process).await.unwrap();
    }
    let limit = Duration::from_secs(2);
    let start = fixture.bench.now();
    let cleared = fixture.registry.clear_scope("test", limit).await.unwrap();
    let elapsed = fixture.bench.now().since(start);
    assert!(elapsed >= limit && elapsed < limit * 2, "{elapsed:?}");
    let counts = (cleared.stopped, cleared.killed, cleared.entries);
    assert_eq!(counts, (1, 2, 4));
    let closed = fixture.registry.whereis("test", "a");
    let unknown = RegistryError::UnknownScope {
        scope: "test".into(),
    };
    assert_eq!(closed, Err(unknown.clone()));
    let again = fixture.registry.clear_scope("test", limit).await;
    assert_eq!(again, Err(unknown));
    assert_eq!(fixture.holder("kept"), Some(bystander));
    for process in [cooperative, trapping[0], trapping[1]] {
        assert!(!fixture.bench.node().is_alive(process));
        fixture.assert_no_entries(process);
    }
}

async fn closing_a_scope_removes_its_entries(fixture: Fixture) {
    let p = fixture.process("p");
    fixture.open("test", Keys::Duplicate).await;
    for _ in 0..3 {
        fixture.try_register("test", "g", p).await.unwrap();
    }
    fixture.register("kept", p).await;
    assert_eq!(fixture.registry.close_scope("test").await, Ok(3));
    assert!(fixture.registry.select("test", &Query::all()).is_err());
    assert_eq!(fixture.registry.held_by(p).len(), 1);
    fixture.open("test", Keys::Unique).await;
    assert_eq!(fixture.registry.count("test", &Query::all()), Ok(0));
    fixture.exit("p", p, ExitReason::Normal).await;
    fixture.assert_no_entries(p);
}
