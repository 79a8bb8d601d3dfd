//! Supervision specimens: workers that break a rule (`broken_worker`), a supervisor with planted
//! bugs (`broken_supervisor`), and a misconfigured restart limit.

mod broken_supervisor;
mod broken_worker;

use crate::common::{specimen, violation};
use crate::supervision::scenarios::flapping::{self, Limits};
use crate::{CaughtBy, Specimen};
use broken_supervisor::SupervisorBug;
use broken_worker::WorkerBug;

/// Returns the specimens with a broken worker or supervisor.
pub(crate) fn broken_processes() -> Vec<Specimen> {
    [broken_workers(), broken_supervisors()].concat()
}

/// Returns the specimen whose agents share one restart limit.
pub(crate) fn shared_intensity() -> Specimen {
    let description =
        "agents share one restart limit, so a single flapping agent terminates all of them";
    let scenario = flapping::build("shared_intensity", description, Limits::Shared);
    specimen(scenario, CaughtBy::Checker("bystanders"))
}

fn broken_workers() -> Vec<Specimen> {
    let worker = |name, description, bug, caught_by| {
        specimen(broken_worker::scenario(name, description, bug), caught_by)
    };
    vec![
        worker(
            "unsupervised_spawn",
            "a worker spawns an unsupervised task and exits, leaving the task orphaned",
            WorkerBug::SpawnsOrphan,
            CaughtBy::Checker("orphans"),
        ),
        worker(
            "swallowed_send_error",
            "a worker silently discards send errors",
            WorkerBug::SwallowsSendError,
            CaughtBy::Checker("books"),
        ),
        worker(
            "discarded_escalation",
            "a worker escalates a send error but exits normally, so no process receives it",
            WorkerBug::DiscardsEscalation,
            violation("books", "an_escalated_failure_is_received"),
        ),
        worker(
            "wait_without_limit",
            "workers wait for a message without a timeout and hang when it is lost",
            WorkerBug::WaitsForever,
            CaughtBy::Stalled,
        ),
        worker(
            "panic_at_boot",
            "a node's boot code panics on state that is missing after a crash",
            WorkerBug::PanicsAtBoot,
            CaughtBy::Panicked,
        ),
    ]
}

fn broken_supervisors() -> Vec<Specimen> {
    let supervisor = |name, description, bug, caught_by| {
        specimen(
            broken_supervisor::scenario(name, description, Some(bug)),
            caught_by,
        )
    };
    vec![
        supervisor(
            "lost_restart",
            "the supervisor restarts only one of two children that exit simultaneously",
            SupervisorBug::LosesRestart,
            CaughtBy::Checker("restart_budget"),
        ),
        supervisor(
            "impatient_stop",
            "the supervisor kills children before their shutdown timeout expires",
            SupervisorBug::KillsEarly,
            CaughtBy::Checker("shutdown"),
        ),
        supervisor(
            "forward_stop",
            "the supervisor stops children in start order instead of reverse order",
            SupervisorBug::ForwardStop,
            CaughtBy::Checker("child_order"),
        ),
        supervisor(
            "resetting_window",
            "the supervisor counts restarts in fixed windows instead of a sliding window",
            SupervisorBug::ResettingWindow,
            CaughtBy::Checker("restart_budget"),
        ),
        supervisor(
            "exit_seen_twice",
            "the supervisor handles some exits twice",
            SupervisorBug::SeesExitTwice,
            CaughtBy::Checker("exits"),
        ),
    ]
}
