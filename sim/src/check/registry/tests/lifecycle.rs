//! Tests of the checkers of exited holders, rejections and restarted children.

use steadfast::process::ExitReason;
use steadfast::registry::Cause;
use steadfast::supervision::Strategy;

use super::fixture::{key, pid};
use crate::check::fixture::Trace;
use crate::check::{Handover, NoDeadHolders, Refusals};

const NORMAL: ExitReason = ExitReason::Normal;

fn tree() -> Trace {
    Trace::tree(Strategy::OneForOne, &["a", "b"]).serves("memory")
}

fn valid() -> Trace {
    tree()
        .registered("a", pid(1, 2), 1)
        .refused("a", pid(1, 3), pid(1, 2))
        .left("a", pid(1, 2), 1)
        .fail_child(1, "a", 2)
        .registered("a", pid(1, 3), 2)
        .start_child(1, "a", 4)
        .refused("a", pid(1, 4), pid(1, 3))
        .crashed()
        .on(1, 2)
        .started()
        .serves("memory")
}

#[test]
fn names_removed_before_exit_pass() {
    assert!(valid().violated(&mut NoDeadHolders::new()).is_empty());
    assert!(valid().violated(&mut Refusals::new()).is_empty());
    assert!(valid().violated(&mut Handover::new()).is_empty());
}

#[test]
fn shuffled_records_cause_no_panic() {
    for seed in 0..200 {
        valid().shuffled(seed).violated(&mut NoDeadHolders::new());
        valid().shuffled(seed).violated(&mut Refusals::new());
        valid().shuffled(seed).violated(&mut Handover::new());
    }
}

#[test]
fn name_held_at_exit_is_reported() {
    let held = tree().registered("a", pid(1, 2), 1).exited(2, NORMAL);
    assert_eq!(
        held.violated(&mut NoDeadHolders::new()),
        ["the_dead_hold_nothing"]
    );
    let group = tree().joined("g", pid(1, 2), 1).exited(2, NORMAL);
    assert_eq!(
        group.violated(&mut NoDeadHolders::new()),
        ["the_dead_hold_nothing"]
    );
    // Other nodes remove the registration later.
    let other = tree()
        .on(2, 1)
        .started()
        .serves("replicated")
        .registered("a", pid(1, 2), 1)
        .on(1, 1)
        .exited(2, NORMAL);
    assert!(other.violated(&mut NoDeadHolders::new()).is_empty());
}

#[test]
fn registration_of_dead_process_is_reported() {
    let dead = tree().exited(2, NORMAL).registered("a", pid(1, 2), 1);
    assert_eq!(
        dead.violated(&mut NoDeadHolders::new()),
        ["the_dead_register_nothing"]
    );
    let unspawned = tree().registered("a", pid(1, 9), 1);
    assert_eq!(
        unspawned.violated(&mut NoDeadHolders::new()),
        ["the_dead_register_nothing"]
    );
}

#[test]
fn removal_as_exited_without_exit_is_reported() {
    let unregistered = || {
        let held = tree().registered("a", pid(1, 2), 1);
        held.unregistered(key("a"), pid(1, 2), 1, Cause::Exited)
    };
    assert!(
        unregistered()
            .exited(2, NORMAL)
            .violated(&mut NoDeadHolders::new())
            .is_empty()
    );
    let invariant = ["only_the_dead_have_exited"];
    assert_eq!(
        unregistered()
            .exited(3, NORMAL)
            .violated(&mut NoDeadHolders::new()),
        invariant
    );
    let both = tree()
        .registered("a", pid(1, 2), 1)
        .registered("b", pid(1, 3), 2);
    let both = both.unregistered(key("a"), pid(1, 2), 1, Cause::Exited);
    let both = both.unregistered(key("b"), pid(1, 3), 2, Cause::Exited);
    let both = both.exited(3, NORMAL);
    assert_eq!(both.violated(&mut NoDeadHolders::new()), invariant);
}

#[test]
fn rejection_naming_wrong_holder_is_reported() {
    let invariant = ["a_refusal_names_the_holder"];
    let held = || tree().registered("a", pid(1, 2), 1);
    let unheld = tree().refused("a", pid(1, 3), pid(1, 2));
    assert_eq!(unheld.violated(&mut Refusals::new()), invariant);
    let other = held().refused("a", pid(1, 3), pid(1, 1));
    assert_eq!(other.violated(&mut Refusals::new()), invariant);
    let itself = held().refused("a", pid(1, 2), pid(1, 2));
    assert_eq!(
        itself.violated(&mut Refusals::new()),
        ["nobody_is_refused_what_it_holds"]
    );
}

#[test]
fn restart_while_predecessor_holds_name_is_reported() {
    let early = tree()
        .registered("a", pid(1, 2), 1)
        .fail_child(1, "a", 2)
        .start_child(1, "a", 4);
    assert_eq!(
        early.violated(&mut Handover::new()),
        ["a_successor_finds_no_predecessor"]
    );
    let another = tree().registered("b", pid(1, 3), 1).fail_child(1, "a", 2);
    assert!(
        another
            .start_child(1, "a", 4)
            .violated(&mut Handover::new())
            .is_empty()
    );
}
