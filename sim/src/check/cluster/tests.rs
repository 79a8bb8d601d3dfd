//! Tests of the checker of memberships.

use steadfast::event::{Event, MembershipEvent};
use steadfast::membership::Member;
use steadfast::runtime::{Incarnation, NodeId};

use crate::check::builtin::Membership;
use crate::check::fixture::Trace;
use crate::fault::{Fault, Target};
use crate::trace::Phase;

fn violated(trace: Trace) -> Vec<String> {
    trace.violated(&mut Membership::new().agreeing())
}

fn punctual(trace: Trace) -> Vec<String> {
    trace.violated(&mut Membership::new().punctual())
}

const fn member(node: u32, incarnation: u32) -> Member {
    Member {
        node: NodeId(node),
        incarnation: Incarnation(incarnation),
    }
}

impl Trace {
    fn membership(self, event: MembershipEvent) -> Self {
        self.core(Event::Membership(event))
    }

    fn up(self, node: u32, incarnation: u32) -> Self {
        let member = member(node, incarnation);
        self.membership(MembershipEvent::MemberUp { member })
    }

    fn down(self, node: u32, incarnation: u32) -> Self {
        let member = member(node, incarnation);
        self.membership(MembershipEvent::MemberDown { member })
    }

    fn suspected(self, node: u32) -> Self {
        let member = member(node, 1);
        self.membership(MembershipEvent::MemberSuspected { member })
    }

    fn refuted(self, node: u32) -> Self {
        let member = member(node, 1);
        self.membership(MembershipEvent::MemberRefuted { member })
    }
}

/// Two started nodes, with n1 as the current one.
fn two() -> Trace {
    Trace::new().started_on(2, 1).started_on(1, 1)
}

#[test]
fn consistent_membership_events_pass() {
    let member = member(2, 1);
    two()
        .up(2, 1)
        .suspected(2)
        .refuted(2)
        .suspected(2)
        .down(2, 1)
        .up(2, 1)
        .membership(MembershipEvent::MemberLeft { member })
        .started_on(2, 2)
        .up(1, 1)
        .on(1, 1)
        .up(2, 2)
        .core_healed(&[1, 2])
        .phase(Phase::Stop)
        .assert_valid_and_shuffle(violated);
}

#[test]
fn repeated_up_or_down_is_reported() {
    let alternate = ["up_and_gone_alternate"];
    assert_eq!(violated(two().up(2, 1).up(2, 1)), alternate);
    assert_eq!(violated(two().up(2, 1).down(2, 1).down(2, 1)), alternate);
    assert_eq!(violated(two().down(2, 1)), alternate);
    // The incarnation that goes down is not the one that was up.
    assert_eq!(violated(two().up(2, 1).down(2, 2)), alternate);
}

#[test]
fn restart_or_departure_resets_the_view() {
    assert!(violated(two().up(2, 1).crashed().started_on(1, 2).up(2, 1)).is_empty());
    let own = member(1, 1);
    let departed = two()
        .up(2, 1)
        .membership(MembershipEvent::Departed { member: own });
    assert!(violated(departed.up(2, 1)).is_empty());
}

#[test]
fn older_incarnation_after_newer_is_reported() {
    let restarted = || two().started_on(2, 2).on(1, 1);
    let older = restarted().up(2, 2).down(2, 2).up(2, 1);
    assert_eq!(violated(older), ["a_member_is_no_older_than_before"]);
    assert!(violated(restarted().up(2, 1).down(2, 1).up(2, 2)).is_empty());
}

#[test]
fn suspicion_in_wrong_state_is_reported() {
    let only = ["only_members_are_suspected"];
    assert_eq!(violated(two().suspected(2)), only);
    assert_eq!(violated(two().up(2, 1).suspected(2).suspected(2)), only);
    assert_eq!(violated(two().up(2, 1).refuted(2)), only);
}

#[test]
fn member_that_never_started_is_reported() {
    assert_eq!(violated(two().up(2, 2)), ["no_member_is_invented"]);
    assert_eq!(violated(two().up(3, 1)), ["no_member_is_invented"]);
}

#[test]
fn disagreement_is_reported_only_if_enabled() {
    let end = |trace: Trace| trace.core_healed(&[1, 2]).phase(Phase::Stop);
    let both = || two().up(2, 1).on(2, 1).up(1, 1);
    assert!(violated(end(both())).is_empty());
    let disagreements = [
        two(),
        two().up(2, 1),
        both().suspected(1),
        both().started_on(2, 2).up(1, 1),
    ];
    for disagreement in disagreements {
        assert_eq!(violated(end(disagreement)), ["the_core_agrees"]);
    }
    assert!(end(two()).violated(&mut Membership::new()).is_empty());
}

#[test]
fn suspicion_without_fault_is_reported_only_if_enabled() {
    let both = || two().up(2, 1).after(5_000);
    let unfounded = both().suspected(2);
    assert_eq!(punctual(unfounded), ["nobody_is_suspected_for_nothing"]);
    let cut = both().fired(1, Fault::Cut { in_flight: true }, Target::Node(NodeId(2)));
    assert!(punctual(cut.after(5_000).suspected(2)).is_empty());
    assert!(violated(both().suspected(2)).is_empty());
}

#[test]
fn undetected_crash_is_reported_if_enabled() {
    let dead = || two().up(2, 1).on(2, 1).crashed().on(1, 1);
    let later = |trace: Trace| trace.after(5_000).phase(Phase::Liveness);
    assert_eq!(punctual(later(dead())), ["the_dead_are_noticed"]);
    assert!(punctual(later(dead().after(1_000).down(2, 1))).is_empty());
}
