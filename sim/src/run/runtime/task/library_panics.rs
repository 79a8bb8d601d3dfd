//! Determines whether the program has received a panic in a task of the real tokio.
//!
//! tokio does not expose the handles of such tasks. A panic counts as received if the task's own code
//! catches it, or if it wakes a simulated task that is awaiting the handle.
//!
//! `resume_unwind` calls no panic hook, so it is seen only if it closes a connection, as in a handler.

use std::backtrace::Backtrace;
use std::cell::RefCell;

use tokio::runtime::RuntimeMetrics;
use tokio::task::{Id, try_id};

use crate::run::call_site::is_caught_within_task;
use crate::run::panic::{Caught, latest_panic, observe_panics, unseen_panic};
use crate::run::runtime::NodeInstance;
use crate::run::runtime::ownership::Site;

thread_local! {
    /// The poll of a tokio runtime that is in progress.
    static POLL: RefCell<Option<RuntimePoll>> = const { RefCell::new(None) };
}

struct RuntimePoll {
    metrics: RuntimeMetrics,
    panics: Vec<LibraryPanic>,
    /// The number of live tasks at the last panic, until the runtime has moved on.
    alive_at_panic: Option<usize>,
}

/// The start of a panic, or a later point in its unwinding.
struct LibraryPanic {
    task: Option<Id>,
    caught: Caught,
    backtrace: Backtrace,
}

/// Calls `poll`, which runs the tasks of a runtime, and fails the run if one of their panics is lost.
pub(super) fn check_panics(instance: &NodeInstance, metrics: &RuntimeMetrics, poll: impl FnOnce()) {
    POLL.set(Some(RuntimePoll {
        metrics: metrics.clone(),
        panics: Vec::new(),
        alive_at_panic: None,
    }));
    observe_panics(on_panic, poll);
    for LibraryPanic {
        caught, backtrace, ..
    } in POLL.take().into_iter().flat_map(|poll| poll.panics)
    {
        // The lock also exempts the reading of debug information from the check for real I/O.
        let mut state = instance.shared.lock();
        let place = caught.place.as_deref().unwrap_or_default();
        let place = place.rsplit_once(':').map_or("", |(line, _column)| line);
        // The function that has panicked is unknown.
        let site = Site::at(place.into(), place.into());
        let policy = &instance.shared.policy;
        let is_allowed = policy.as_ref().is_some_and(|policy| policy.allows(&site));
        if state.panics.are_ignored || is_allowed || is_caught_within_task(&backtrace.to_string()) {
            continue;
        }
        let mut task = format!(
            "a task on {} that a library started",
            state.program_name(instance.node)
        );
        if policy.is_some() {
            task += &format!(
                "\nif the program joins that task later, or from another library's task, add \
                 `.allow_site({place:?})`"
            );
        }
        state.end(unseen_panic(&caught.text, &task));
    }
}

fn on_panic(caught: &Caught) {
    // tokio continues with its other tasks after one has crashed the host.
    if super::current().is_some_and(|runtime| !runtime.0.is_alive()) {
        return;
    }
    POLL.with_borrow_mut(|poll| {
        if let Some(poll) = poll {
            poll.alive_at_panic = Some(poll.metrics.num_alive_tasks());
            poll.panics.push(LibraryPanic {
                task: try_id(),
                caught: caught.clone(),
                backtrace: Backtrace::force_capture(),
            });
        }
    });
}

/// Notes that a panic is dropping a connection.
pub(crate) fn on_unwind() {
    if let Some(caught) = latest_panic() {
        on_panic(&caught);
    }
}

/// Notes that the runtime has woken a simulated task.
pub(super) fn on_wake() {
    POLL.with_borrow_mut(|poll| {
        let Some(poll) = poll else { return };
        // tokio wakes the handle's owner after the poll and the destructors, and before it releases
        // the task.
        if poll.alive_at_panic == Some(poll.metrics.num_alive_tasks())
            && !std::thread::panicking()
            && try_id().is_none()
        {
            poll.alive_at_panic = None;
            let task = poll.panics.last().and_then(|panic| panic.task);
            poll.panics.retain(|panic| panic.task != task);
        }
    });
}

/// Notes that the runtime is about to fire its timers, whose wake-ups are no joins.
pub(super) fn on_park() {
    POLL.with_borrow_mut(|poll| poll.iter_mut().for_each(|poll| poll.alive_at_panic = None));
}
