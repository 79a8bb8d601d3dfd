//! Specimens: scenarios with planted bugs, each paired with the check that must detect it.

mod broken_barrier;
mod broken_cluster;
mod broken_consensus;
mod broken_counter;
mod broken_election;
mod broken_etcd_client;
mod broken_lock;
mod broken_registry;
mod broken_store_client;
mod broken_supervisor;
mod broken_worker;
mod heartbeats;
mod operator_errors;
mod separate_stores;
mod uniform;

use std::sync::Arc;

use steadfast_cli as specimen;
use steadfast_sim::Scenario;

use crate::catalogue::flapping::{self, Limits};
use crate::catalogue::journal::{self, Acknowledge};
use broken_supervisor::SupervisorBug;
use broken_worker::WorkerBug;
use heartbeats::MembershipBug;

pub(crate) use specimen::{CaughtBy, Specimen};
pub(crate) use uniform::Uniform;

const fn specimen(scenario: Arc<dyn Scenario>, caught_by: CaughtBy) -> Specimen {
    Specimen {
        scenario,
        caught_by,
    }
}

/// Returns all specimens, in the order in which they are listed and run.
#[must_use]
pub fn specimens() -> Vec<Specimen> {
    let mut specimens = broken_workers();
    specimens.extend(broken_supervisors());
    specimens.extend(broken_memberships());
    specimens.extend(broken_registry::specimens());
    specimens.push(specimen(
        separate_stores::scenario(),
        CaughtBy::Checker("registry_exclusive"),
    ));
    specimens.extend(broken_store_client::specimens());
    specimens.extend(operator_errors::specimens());
    specimens.extend(broken_etcd_client::specimens());
    specimens.extend(broken_lock::specimens());
    specimens.push(broken_lock::unfenced());
    specimens.extend(broken_election::specimens());
    specimens.extend(broken_counter::specimens());
    specimens.extend(broken_consensus::specimens());
    specimens.extend(broken_barrier::specimens());
    specimens.extend(broken_cluster::specimens());
    specimens.push(specimen(
        flapping::scenario(
            "shared_intensity",
            "agents share one restart limit, so a single flapping agent terminates all of them",
            Limits::Shared,
        ),
        CaughtBy::Checker("bystanders"),
    ));
    specimens.push(specimen(
        journal::scenario(
            "early_acknowledgement",
            "a writer acknowledges before fsync, so a crash loses acknowledged entries",
            Acknowledge::BeforeSync,
        ),
        CaughtBy::Checker("claims"),
    ));
    specimens
}

fn broken_workers() -> Vec<Specimen> {
    let worker = |name, story, bug, caught_by| {
        specimen(broken_worker::scenario(name, story, bug), caught_by)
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
            CaughtBy::Invariant {
                checker: "books",
                invariant: "an_escalated_failure_is_received",
            },
        ),
        worker(
            "wait_without_limit",
            "workers wait for a message without a timeout and hang when it is lost",
            WorkerBug::WaitsForEver,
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

fn broken_memberships() -> Vec<Specimen> {
    let membership = |name, story, bug, invariant| {
        let checker = "membership";
        let caught_by = CaughtBy::Invariant { checker, invariant };
        specimen(heartbeats::scenario(name, story, Some(bug)), caught_by)
    };
    vec![
        membership(
            "unforgiving_membership",
            "a live member that was wrongly declared down is never readmitted",
            MembershipBug::NeverForgives,
            "the_core_agrees",
        ),
        membership(
            "kept_incarnation",
            "a restarted node reuses its first incarnation number, so peers miss the restart",
            MembershipBug::KeepsIncarnation,
            "the_core_agrees",
        ),
    ]
}

fn broken_supervisors() -> Vec<Specimen> {
    let supervisor = |name, story, bug, caught_by| {
        specimen(
            broken_supervisor::scenario(name, story, Some(bug)),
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
            SupervisorBug::Impatient,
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
