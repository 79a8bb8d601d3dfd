//! Tests of the checkers of barriers.

use steadfast::event::{BarrierEvent, CoordinationEvent};

use steadfast::store::{LeaseId, Revision};

use crate::check::builtin::{Barriers, DoubleBarriers};
use crate::check::coordination::Leaving;
use crate::check::fixture::{NONE, Trace};

const GENERATION: Revision = Revision(7);
const EARLY_ENTRY: [&str; 1] = ["nobody_passes_before_all_are_there"];
const EARLY_EXIT: [&str; 1] = ["nobody_leaves_before_all_do"];

impl Trace {
    fn barrier(self, event: BarrierEvent) -> Self {
        self.coordination(CoordinationEvent::Barrier(event))
    }

    fn holds(self, session: u64, generation: u64) -> Self {
        self.barrier(BarrierEvent::Held {
            barrier: "a".into(),
            session: LeaseId(session),
            generation: Revision(generation),
        })
    }

    fn lifts(self, generation: u64) -> Self {
        self.barrier(BarrierEvent::Lifted {
            barrier: "a".into(),
            generation: Revision(generation),
        })
    }

    fn passes_generation(self, session: u64, generation: u64) -> Self {
        self.barrier(BarrierEvent::Passed {
            barrier: "a".into(),
            session: LeaseId(session),
            generation: Revision(generation),
        })
    }

    /// Adds the arrival of one of three participants.
    fn arrives(self, session: u64) -> Self {
        self.barrier(BarrierEvent::Arrived {
            barrier: "a".into(),
            session: LeaseId(session),
            generation: GENERATION,
            arrived: 1,
            expected: 3,
        })
    }

    fn enters(self, session: u64) -> Self {
        self.passes_generation(session, GENERATION.0)
    }

    fn withdrawn(self, session: u64, counted: bool) -> Self {
        self.barrier(BarrierEvent::Withdrawn {
            barrier: "a".into(),
            session: LeaseId(session),
            generation: counted.then_some(GENERATION),
        })
    }

    fn rejected(self, session: u64) -> Self {
        self.barrier(BarrierEvent::Refused {
            barrier: "a".into(),
            session: LeaseId(session),
            why: "no".into(),
        })
    }

    fn starts_leaving(self, session: u64) -> Self {
        let barrier = "a";
        let session = LeaseId(session);
        self.note(&Leaving { barrier, session }.to_string())
    }

    fn leaves(self, session: u64) -> Self {
        self.barrier(BarrierEvent::Left {
            barrier: "a".into(),
            session: LeaseId(session),
            generation: GENERATION,
        })
    }

    fn resets(self) -> Self {
        let barrier = "a".into();
        let generation = GENERATION;
        self.barrier(BarrierEvent::Reset {
            barrier,
            generation,
        })
    }
}

fn barriers(trace: Trace) -> Vec<String> {
    trace.violated(&mut Barriers::new())
}

fn double_barriers(trace: Trace) -> Vec<String> {
    trace.violated(&mut DoubleBarriers::new())
}

fn two_arrived() -> Trace {
    Trace::new().arrives(1).arrives(2)
}

fn all_arrived() -> Trace {
    two_arrived().arrives(3)
}

#[test]
fn successive_holders_and_released_waiters_pass() {
    let trace = Trace::new().holds(1, 5).lifts(5).passes_generation(2, 5);
    let held_again = trace.clone().holds(1, 6);
    assert_eq!(barriers(held_again.passes_generation(3, 5)), NONE);
    let crashed = Trace::new().holds(1, 5).crashed().on(2, 1);
    assert_eq!(barriers(crashed.passes_generation(2, 5).holds(2, 6)), NONE);
    assert_eq!(double_barriers(trace), NONE);
}

#[test]
fn passing_or_acquiring_held_barrier_is_reported() {
    let held = Trace::new().holds(1, 5);
    let passed = held.clone().passes_generation(2, 5);
    assert_eq!(barriers(passed), ["nobody_passes_a_held_barrier"]);
    assert_eq!(barriers(held.clone().holds(2, 6)), ["one_holds_a_barrier"]);
    assert_eq!(barriers(held.lifts(5).holds(2, 5)), ["generations_grow"]);
}

#[test]
fn participants_that_enter_and_leave_together_pass() {
    // A pass may be emitted before the last arrival.
    let trace = two_arrived().enters(1).arrives(3).enters(2).enters(3);
    let left = (1..=3).fold(trace, Trace::starts_leaving);
    assert_eq!(double_barriers(left.leaves(2).leaves(1).leaves(3)), NONE);
}

#[test]
fn entering_or_leaving_early_is_reported() {
    let early = two_arrived().enters(1).enters(2);
    assert_eq!(double_barriers(early), EARLY_ENTRY);
    let alone = all_arrived().enters(1).enters(2).starts_leaving(1);
    assert_eq!(double_barriers(alone.leaves(1)), EARLY_EXIT);
}

#[test]
fn unconfirmed_withdrawal_does_not_block_leaving() {
    // Three of the four counted participants pass, so the fourth has withdrawn.
    let passed = all_arrived().arrives(4).enters(2).enters(3).enters(4);
    let left = (2..=4).fold(passed.clone(), Trace::starts_leaving);
    assert_eq!(double_barriers(left.leaves(2)), NONE);
    let alone = passed.starts_leaving(2).leaves(2);
    assert_eq!(double_barriers(alone), EARLY_EXIT);
}

#[test]
fn leaving_before_a_waiter_is_a_violation_once_the_waiter_passes() {
    let left = all_arrived().enters(1).starts_leaving(1).leaves(1);
    assert_eq!(double_barriers(left.clone()), NONE);
    assert_eq!(double_barriers(left.enters(2)), EARLY_EXIT);
}

#[test]
fn uncounted_or_surplus_participant_is_reported() {
    let unrelated = all_arrived().enters(1).enters(4);
    assert_eq!(double_barriers(unrelated), ["whoever_passes_was_counted"]);
    let more = (1..=4).fold(all_arrived().arrives(4), Trace::enters);
    assert_eq!(double_barriers(more), ["no_more_than_expected_pass"]);
}

#[test]
fn only_confirmed_withdrawal_is_excluded_from_count() {
    let two = all_arrived();
    let passed = |trace: Trace| trace.enters(1).enters(2);
    let gave_up = passed(two.clone().withdrawn(3, true).rejected(3));
    assert_eq!(double_barriers(gave_up), EARLY_ENTRY);
    // Its session may have ended after all had arrived.
    let ended = passed(two.clone().rejected(3).withdrawn(3, true));
    assert_eq!(double_barriers(ended), NONE);
    assert_eq!(double_barriers(passed(two.withdrawn(3, true))), NONE);
    let unconfirmed = two_arrived().withdrawn(3, false);
    assert_eq!(double_barriers(passed(unconfirmed)), NONE);
}

#[test]
fn participant_that_only_saw_the_reset_may_have_been_counted() {
    let two = two_arrived().enters(1).enters(2);
    let notified = two.clone().resets().rejected(3).withdrawn(3, true);
    assert_eq!(double_barriers(notified), NONE);
    // Without a reset, the rejection confirms that it was not counted.
    let early = two.rejected(3).withdrawn(3, true);
    assert_eq!(double_barriers(early), EARLY_ENTRY);
}

#[test]
fn recently_crashed_participant_may_have_been_counted() {
    let crashed = || Trace::new().on(3, 1).session_opened(3).crashed().on(1, 1);
    let passed = crashed().arrives(1).arrives(2).enters(1).enters(2);
    assert_eq!(double_barriers(passed), NONE);
    let passed = crashed().after(11_000).arrives(1).arrives(2).enters(1);
    assert_eq!(double_barriers(passed), EARLY_ENTRY);
}

#[test]
fn waiter_without_result_after_reset_is_reported() {
    let reset = two_arrived().resets();
    let notified = reset.clone().after(100).rejected(1).rejected(2);
    assert_eq!(double_barriers(notified), NONE);
    let late = reset.rejected(1).after(6_000);
    let never = late.clone().note("the run is over");
    for unnotified in [late.withdrawn(2, true), never] {
        assert_eq!(
            double_barriers(unnotified),
            ["a_reset_answers_all_who_wait"]
        );
    }
}

#[test]
fn each_call_of_a_session_counts_in_an_unknown_workload() {
    let check = |trace: Trace| trace.violated(&mut DoubleBarriers::for_any_workload());
    let two = || Trace::new().arrives(1).arrives(1).enters(1);
    assert_eq!(check(two().arrives(1)), NONE);
    assert_eq!(check(two().withdrawn(1, false)), NONE);
    assert_eq!(check(two().crashed()), NONE);
    for near_miss in [two(), two().withdrawn(1, true)] {
        assert_eq!(check(near_miss), EARLY_ENTRY);
    }
}
