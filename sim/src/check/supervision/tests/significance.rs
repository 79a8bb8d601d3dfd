//! Claims about the checker of significant children.

use std::time::Duration;

use steadfast::event::{Event, SupervisionEvent};
use steadfast::process::ExitReason;
use steadfast::supervision::{AutoShutdown, Restart, Strategy};

use crate::check::Significance;
use crate::check::fixture::{GENTLE, History};

const ENDS: &str = "significant_children_end_their_supervisor";
const ONLY: &str = "only_significant_children_end_their_supervisor";

fn broken(history: History) -> Vec<String> {
    history.broken(&mut Significance::new())
}

/// Transient children, the first two of which are significant.
fn tree(auto_shutdown: AutoShutdown) -> History {
    let mut history = History::new().started().spawned(1, 0, "top");
    let supervisor = history.process(1);
    history = history.core(Event::Supervision(SupervisionEvent::SupervisorStarted {
        supervisor,
        strategy: Strategy::OneForOne,
        intensity: 3,
        period: Duration::from_secs(1),
        auto_shutdown,
        dynamic: false,
    }));
    for (index, child) in (0..).zip(["a", "b", "c"]) {
        history = history.core(Event::Supervision(SupervisionEvent::ChildAdded {
            supervisor,
            child: child.into(),
            index,
            restart: Restart::Transient,
            shutdown: GENTLE,
            significant: index < 2,
        }));
    }
    for (process, child) in (2..).zip(["a", "b", "c"]) {
        history = history.start_child(1, child, process);
    }
    history
}

fn ended(history: History, child: &str, process: u64) -> History {
    history.exited(process, ExitReason::Normal).child_exited(
        1,
        child,
        process,
        ExitReason::Normal,
        false,
    )
}

fn shut_down(history: History, child: &str) -> History {
    let (supervisor, child) = (history.process(1), child.into());
    history
        .core(Event::Supervision(SupervisionEvent::AutoShutdown {
            supervisor,
            child,
        }))
        .supervisor_stopping(1)
}

#[test]
fn the_end_of_a_significant_child_ends_the_supervisor() {
    let any = || tree(AutoShutdown::AnySignificant);
    assert!(broken(shut_down(ended(any(), "a", 2), "a")).is_empty());
    let goes_on = ended(any(), "a", 2).fail_child(1, "b", 3);
    assert_eq!(broken(goes_on), [ENDS]);
    assert_eq!(broken(shut_down(ended(any(), "c", 4), "c")), [ONLY]);
}

#[test]
fn the_last_of_all_significant_children_ends_the_supervisor() {
    let one = || ended(tree(AutoShutdown::AllSignificant), "a", 2);
    assert_eq!(broken(shut_down(one(), "a")), [ONLY]);
    assert!(broken(shut_down(ended(one(), "b", 3), "b")).is_empty());
    let goes_on = ended(ended(one(), "b", 3), "c", 4);
    assert_eq!(broken(goes_on), [ENDS]);
}

#[test]
fn ends_that_others_overtake_are_not_judged() {
    let busy = tree(AutoShutdown::AnySignificant).child_stopping(1, "c", 4, GENTLE);
    let overtaken = ended(busy, "a", 2)
        .exited(4, ExitReason::SHUTDOWN)
        .child_exited(1, "c", 4, ExitReason::SHUTDOWN, true);
    assert!(broken(overtaken).is_empty());
}

#[test]
fn any_order_of_records_is_survived() {
    for seed in 0..100 {
        broken(shut_down(ended(tree(AutoShutdown::AnySignificant), "a", 2), "a").shuffled(seed));
    }
}
