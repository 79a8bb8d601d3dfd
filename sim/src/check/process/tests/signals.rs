//! Claims about the checker of links, monitors and requests to exit.

use steadfast::process::{ExitReason, ProcessId};

use crate::check::fixture::History;
use crate::check::{SignalNote, Signals, ToldSignal};
use crate::trace::Phase;

fn broken(history: History) -> Vec<String> {
    history.broken(&mut Signals::new())
}

fn says(history: History, note: &SignalNote) -> History {
    history.note(&note.to_string())
}

/// Processes 2 and 3, of which 2 traps exits and 3 does not, linked to each other.
fn linked() -> (History, ProcessId, ProcessId) {
    let mut history = History::new().started().spawned(1, 0, "top");
    for process in [2, 3] {
        let id = history.process(process);
        history = history.spawned(process, 1, "top/it");
        let begins = SignalNote::Begins {
            process: id,
            traps: process == 2,
        };
        history = says(history, &begins);
    }
    let (process, other) = (history.process(2), history.process(3));
    let links = SignalNote::Links { process, other };
    (says(history, &links), process, other)
}

fn boom() -> ExitReason {
    ExitReason::failed("boom")
}

fn told(process: ProcessId, from: ProcessId, reason: ExitReason) -> SignalNote {
    SignalNote::Told {
        process,
        signal: ToldSignal::Exit {
            from: Some(from),
            reason,
            linked: true,
        },
        urgent_first: false,
    }
}

fn ends(process: ProcessId) -> SignalNote {
    SignalNote::Ends {
        process,
        reason: boom(),
    }
}

#[test]
fn a_linked_process_is_told_once_and_with_the_reason() {
    let (history, two, three) = linked();
    let ended = says(history, &ends(three)).exited(3, boom());
    let fine = says(ended.clone(), &told(two, three, boom()));
    assert!(broken(fine.clone()).is_empty());
    let twice = says(fine, &told(two, three, boom()));
    assert_eq!(broken(twice), ["a_signal_has_a_cause"]);
    let wrong = says(ended.clone(), &told(two, three, ExitReason::Killed));
    assert_eq!(broken(wrong), ["a_signal_has_a_cause"]);
    let late = says(ended.after(1_200), &told(two, three, boom()));
    assert_eq!(broken(late), ["a_signal_comes_soon"]);
}

#[test]
fn a_signal_that_never_comes_is_caught_at_rest() {
    let (history, _, three) = linked();
    let ended = says(history, &ends(three)).exited(3, boom());
    let rest = ended.core_healed(&[1]).after(2_000).phase(Phase::Stop);
    assert_eq!(broken(rest), ["a_signal_comes_soon"]);
}

#[test]
fn who_traps_no_exits_ends_with_a_linked_process() {
    let (history, two, _) = linked();
    let ended = says(history, &ends(two)).exited(2, boom());
    assert!(broken(ended.clone().exited(3, boom())).is_empty());
    let other = ended.clone().exited(3, ExitReason::Normal);
    assert_eq!(broken(other), ["an_end_has_its_reason"]);
    let late = ended.after(1_200).exited(3, boom());
    assert_eq!(broken(late), ["who_must_end_does"]);
}

#[test]
fn signals_are_told_in_order_but_for_requests() {
    let (history, two, three) = linked();
    let asked = SignalNote::Asked {
        from: None,
        process: two,
        reason: boom(),
    };
    let request = |urgent_first| SignalNote::Told {
        process: two,
        signal: ToldSignal::Exit {
            from: None,
            reason: boom(),
            linked: false,
        },
        urgent_first,
    };
    let ended = says(history, &ends(three)).exited(3, boom());
    let both = says(ended, &asked);
    assert!(broken(says(both.clone(), &request(true))).is_empty());
    assert_eq!(
        broken(says(both, &request(false))),
        ["signals_come_in_order"]
    );
}
