//! Tests of the checker of holders.

use steadfast::registry::{Cause, Keys, Metadata, RegistryKey};

use super::fixture::{pid, tier};
use crate::check::Holders;
use crate::check::fixture::Trace;

fn violated(trace: Trace) -> Vec<String> {
    trace.violated(&mut Holders::new())
}

fn serving() -> Trace {
    Trace::new().started().serves("memory")
}

fn valid() -> Trace {
    serving()
        .registered("a", pid(1, 1), 1)
        .registered("b", pid(1, 1), 2)
        .updated("a", pid(1, 1), tier(2), 3)
        .left("a", pid(1, 1), 3)
        .registered("a", pid(1, 2), 4)
        .joined("g", pid(1, 1), 5)
        .joined("g", pid(1, 1), 6)
        .joined("g", pid(1, 2), 9)
        .joined("g", pid(2, 1), 7)
        .joined("g", pid(2, 2), 8)
        .unregistered(RegistryKey::new("groups", "g"), pid(1, 1), 5, Cause::Exited)
        .switched("partitioned")
        .left("b", pid(1, 1), 77)
        .updated("a", pid(1, 2), tier(1), 1)
        .left("a", pid(1, 2), 1)
        .closed("s")
        .opened("s", Keys::Unique)
        .crashed()
        .on(1, 2)
        .started()
        .serves("memory")
        .registered("a", pid(1, 1), 1)
}

#[test]
fn one_holder_at_a_time_passes() {
    assert!(violated(valid()).is_empty());
}

#[test]
fn shuffled_records_cause_no_panic() {
    for seed in 0..200 {
        violated(valid().shuffled(seed));
    }
}

#[test]
fn second_holder_is_reported_with_both_processes() {
    let two = serving()
        .registered("a", pid(1, 1), 1)
        .registered("a", pid(1, 2), 2);
    let violations = two.clone().violations(&mut Holders::new());
    assert_eq!(
        violations[0].detail,
        "<n1.1.2> registered as s:a, held by <n1.1.1>"
    );
    assert_eq!(violated(two), ["a_name_has_one_holder"]);
    let again = serving()
        .registered("a", pid(1, 1), 1)
        .registered("a", pid(1, 1), 2);
    assert_eq!(violated(again), ["a_name_has_one_holder"]);
    let elsewhere = serving()
        .registered("a", pid(1, 1), 1)
        .on(2, 1)
        .started()
        .serves("memory")
        .registered("a", pid(2, 1), 1);
    assert!(violated(elsewhere).is_empty());
}

#[test]
fn invalid_update_or_removal_is_reported() {
    let only_held = ["only_what_is_held_changes"];
    assert_eq!(violated(serving().left("a", pid(1, 1), 1)), only_held);
    let held = || serving().registered("a", pid(1, 1), 1);
    assert_eq!(violated(held().left("a", pid(1, 2), 1)), only_held);
    assert_eq!(
        violated(held().updated("a", pid(1, 2), tier(1), 2)),
        only_held
    );
    assert_eq!(
        violated(held().left("a", pid(1, 1), 1).left("a", pid(1, 1), 1)),
        only_held
    );
    assert_eq!(
        violated(held().left("a", pid(1, 1), 2)),
        ["a_registration_keeps_its_revision"]
    );
    assert_eq!(
        violated(held().updated("a", pid(1, 1), Metadata::new(), 2)),
        ["an_update_changes_something"]
    );
}

#[test]
fn non_increasing_revision_is_reported() {
    let held = || serving().registered("a", pid(1, 1), 4);
    assert_eq!(
        violated(held().registered("b", pid(1, 1), 4)),
        ["revisions_grow"]
    );
    assert_eq!(
        violated(held().updated("a", pid(1, 1), tier(1), 3)),
        ["revisions_grow"]
    );
}

#[test]
fn scope_must_be_open_when_used_and_empty_when_closed() {
    let scopes = ["a_scope_opens_and_closes"];
    assert_eq!(violated(serving().opened("s", Keys::Unique)), scopes);
    assert_eq!(violated(serving().closed("s").closed("s")), scopes);
    assert_eq!(
        violated(serving().closed("s").registered("a", pid(1, 1), 1)),
        scopes
    );
    let full = serving().registered("a", pid(1, 1), 1).closed("s");
    assert_eq!(violated(full), ["a_closed_scope_is_empty"]);
}

#[test]
fn removal_matches_its_revision_before_a_renumbered_membership() {
    let group = || RegistryKey::new("groups", "g");
    let trace = serving()
        .joined("g", pid(1, 1), 1)
        .switched("partitioned")
        .joined("g", pid(1, 1), 2)
        .unregistered(group(), pid(1, 1), 2, Cause::Unregistered)
        .unregistered(group(), pid(1, 1), 1, Cause::Unregistered);
    assert!(violated(trace).is_empty());
}
