//! Groups: names that many processes hold, each any number of times.

use std::collections::BTreeSet;

use steadfast::process::{Context, ExitReason, ProcessId};
use steadfast::registry::{Query, Registration, RegistryError, RegistryKey, Removal};

use super::fixture::{Fixture, GROUPS};
use super::registry_cases;
use crate::conformance::harness::assert_matches;

registry_cases! {
    each_join_adds_one_entry_and_each_leave_removes_one,
    concurrent_joins_and_leaves_leave_no_entry,
    leave_without_a_join_fails,
    empty_group_uses_no_memory,
}

fn members(fixture: &Fixture, group: &str) -> Vec<ProcessId> {
    let members = fixture.registry.members(GROUPS, group).unwrap();
    members.iter().map(|entry| entry.process).collect()
}

async fn leave(fixture: &Fixture, group: &str, process: ProcessId) -> Option<RegistryError> {
    let removal = Removal::new(GROUPS, group).of(process);
    fixture.registry.unregister(removal).await.err()
}

async fn each_join_adds_one_entry_and_each_leave_removes_one(fixture: Fixture) {
    let p = fixture.process("p");
    let q = fixture.process("q");
    fixture.join("g", p).await;
    fixture.join("g", q).await;
    fixture.join("g", p).await;
    assert_eq!(members(&fixture, "g"), [p, p, q]);
    let entries = fixture.registry.members(GROUPS, "g").unwrap();
    let revisions = BTreeSet::from_iter(entries.iter().map(|entry| entry.revision));
    assert_eq!(revisions.len(), 3);
    assert_eq!(leave(&fixture, "g", p).await, None);
    assert_eq!(members(&fixture, "g"), [p, q]);
    fixture.exit("q", q, ExitReason::Normal).await;
    assert_eq!(members(&fixture, "g"), [p]);
    let anonymous = Removal::new(GROUPS, "g");
    let result = fixture.registry.unregister(anonymous).await;
    assert_matches!(result, Err(RegistryError::Unsupported { .. }));
    fixture.assert_consistent();
}

async fn concurrent_joins_and_leaves_leave_no_entry(fixture: Fixture) {
    let p = fixture.process("p");
    let results = fixture
        .race(20, move |_context: Context, registry| async move {
            let joined = registry.register(Registration::new(GROUPS, "g", p)).await;
            let left = registry.unregister(Removal::new(GROUPS, "g").of(p)).await;
            (joined.is_ok(), left.is_ok())
        })
        .await;
    assert_eq!(results, [(true, true); 20]);
    assert_eq!(members(&fixture, "g"), []);
    fixture.assert_no_entries(p);
}

async fn leave_without_a_join_fails(fixture: Fixture) {
    let p = fixture.process("p");
    let q = fixture.process("q");
    fixture.join("g", p).await;
    fixture.join("g", p).await;
    let not_joined = |process| {
        Some(RegistryError::NotJoined {
            key: RegistryKey::new(GROUPS, "g"),
            process,
        })
    };
    assert_eq!(leave(&fixture, "g", q).await, not_joined(q));
    assert_eq!(leave(&fixture, "g", p).await, None);
    assert_eq!(leave(&fixture, "g", p).await, None);
    assert_eq!(leave(&fixture, "g", p).await, not_joined(p));
    fixture.assert_no_entries(p);
}

async fn empty_group_uses_no_memory(fixture: Fixture) {
    let empty = fixture.registry.stats();
    let p = fixture.process("p");
    fixture.join("g", p).await;
    fixture.exit("p", p, ExitReason::Killed).await;
    let left = fixture.registry.select(GROUPS, &Query::all());
    assert_eq!(left, Ok(Vec::new()));
    let stats = fixture.registry.stats();
    assert_eq!(stats.scopes, empty.scopes);
    assert_eq!(stats.bytes, empty.bytes);
    fixture.assert_no_entries(p);
}
