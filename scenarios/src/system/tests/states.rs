//! Near misses of the rules for the state with which an instance starts.

use steadfast::actor::Resumed::{Checkpoint, Handover, New};

use super::*;
use crate::system::history::{
    Balances, CHECKPOINT_DURABLE as LOST, HANDOVER_COMPLETE as INCOMPLETE, History, Repair,
    STATE_INTACT as IMPOSSIBLE, State,
};
use crate::system::notes::Expected;

fn state(saved: u64, total: u64, padding: &str) -> State {
    State {
        balances: Balances { saved, total },
        padding: padding.into(),
    }
}

/// Returns the violation of an instance that starts from a checkpoint with these balances.
fn load(history: &History, saved: u64, total: u64) -> Option<&'static str> {
    history.violation(&state(saved, total, ""), Checkpoint)
}

/// Returns the history of an instance whose handlers have ended with totals of 2, 4 and 5.
fn history() -> History {
    let mut history = History::default().resume(state(1, 1, ""));
    for (saved, total) in [(1, 2), (2, 4), (2, 5)] {
        history.reach(state(saved, total, ""));
    }
    history
}

#[test]
fn state_after_a_crash_is_one_that_a_handler_has_left() {
    for (state, expected) in [
        (state(1, 1, ""), None),
        (state(2, 4, ""), None),
        (state(2, 5, ""), None),
        (state(0, 0, ""), Some(LOST)),
        (state(1, 3, ""), Some(IMPOSSIBLE)),
        (state(1, 4, ""), Some(IMPOSSIBLE)),
        (state(2, 6, ""), Some(IMPOSSIBLE)),
        (state(2, 5, "padding"), Some(IMPOSSIBLE)),
    ] {
        let violation = history().violation(&state, Checkpoint);
        assert_eq!(violation, expected, "{state:?}");
    }
}

#[test]
fn checkpoint_or_start_rules_out_all_earlier_states() {
    let mut confirmed = history();
    confirmed.store(state(1, 2, "").balances);
    assert_eq!(load(&confirmed, 1, 1), Some(LOST));
    assert_eq!(load(&confirmed, 1, 2), None);
    confirmed.store_last();
    assert_eq!(load(&confirmed, 2, 4), Some(LOST));
    // Neither a late write nor a late reply of the earlier instance changes that.
    let mut next = history().resume(state(2, 4, ""));
    next.reach(state(3, 5, ""));
    next.store(state(1, 2, "").balances);
    assert_eq!(load(&next, 2, 4), None);
    assert_eq!(load(&next, 2, 5), Some(IMPOSSIBLE));
}

#[test]
fn handover_has_exactly_the_state_after_the_stop_hook() {
    let mut history = history();
    let marked = state(2, 5, "mark");
    history.reach(marked.clone());
    let last = state(2, 5, "");
    history.reach(last.clone());
    assert_eq!(history.violation(&last, Handover), None);
    assert_eq!(history.violation(&marked, Handover), Some(INCOMPLETE));
    assert_eq!(history.violation(&marked, Checkpoint), None);
    history.store_last();
    assert_eq!(history.violation(&marked, Checkpoint), Some(IMPOSSIBLE));
    history.awaits_stop = true;
    assert_eq!(history.violation(&last, Handover), Some(INCOMPLETE));
}

#[test]
fn repair_permits_the_default_state_once() {
    let mut history = history();
    history.repair = Repair::Pending;
    assert_eq!(history.violation(&State::default(), New), None);
    assert_eq!(load(&history, 1, 3), Some(IMPOSSIBLE));
    let kept = history.resume(state(2, 5, ""));
    assert_eq!(kept.violation(&State::default(), New), None);
    let mut deleted = history.resume(State::default());
    assert_eq!(load(&deleted, 2, 5), Some(IMPOSSIBLE));
    deleted.reach(state(1, 1, ""));
    deleted.store_last();
    assert_eq!(deleted.violation(&State::default(), New), Some(LOST));
}

#[test]
fn state_counts_as_able_to_fail_only_once_it_is_compared() {
    let exact = "a stored state is the last one";
    let works = || Run::start().note(Note::Works(A));
    let resumes = |run: Run, expected| run.note(Note::Resumes(A, expected));
    assert_eq!(works().share(STATE_RULE), (0, 1));
    assert_eq!(works().note(Note::Deleted(A)).share(STATE_RULE), (0, 0));
    assert_eq!(works().note(Note::Deleted(A)).share(exact), (0, 0));
    let deleted_in_fault = works().pause(3).note(Note::Deleted(A));
    assert_eq!(deleted_in_fault.share(STATE_RULE), (0, 1));
    let compared = resumes(works(), Expected::LastUnlessLost);
    assert_eq!(compared.share(exact), (1, 1));
    assert_eq!(resumes(works(), Expected::AnyOrNone).share(exact), (0, 1));
    let crashed = |expected| resumes(works().crash(HOST), expected);
    assert_eq!(crashed(Expected::LastUnlessLost).share(STATE_RULE), (1, 1));
    assert_eq!(crashed(Expected::LastUnlessLost).share(exact), (0, 1));
    assert_eq!(crashed(Expected::Last).share(exact), (1, 1));
}
