//! Stable snapshots survive unrelated edits and change with the protocol's behavior.

use std::future::pending;
use std::time::Duration;

use steadfast::{Context, SystemBuilder, SystemError};
use steadfast_sim::trace::StableTrace;
use steadfast_sim::trace::render::Domain;
use steadfast_sim::{Test, TestError, assert_trace_snapshot, test};
use steadfast_tests::seeds;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Edit {
    None,
    IdleWorkerAfter,
    IdleWorkerBefore,
    TickingWorker,
    UnrelatedLock,
    AcquiresOnce,
    GivesUpWaiting,
    NeverReleases,
}

async fn archiver(context: Context, edit: Edit) -> Result<(), SystemError> {
    context.sleep(SECOND).await;
    let rounds = if edit == Edit::AcquiresOnce { 1 } else { 2 };
    let timeout = if edit == Edit::GivesUpWaiting {
        SECOND / 20
    } else {
        SECOND * 5
    };
    for _ in 0..rounds {
        if let Ok(held) = context.system()?.lock("archive", timeout).await {
            context.sleep(SECOND / 10).await;
            if edit == Edit::NeverReleases {
                pending::<()>().await;
            }
            held.release().await?;
        }
        context.sleep(SECOND / 2).await;
    }
    pending().await
}

async fn ticker(context: Context, edit: Edit) -> Result<(), SystemError> {
    loop {
        context.sleep(SECOND / 10).await;
        if edit == Edit::UnrelatedLock {
            let held = context.system()?.lock("other", SECOND * 5).await?;
            held.release().await?;
        }
    }
}

fn service(system: SystemBuilder, edit: Edit) -> SystemBuilder {
    let idle = |_| pending::<()>();
    let system = match edit == Edit::IdleWorkerBefore {
        true => system.worker("idle", idle),
        false => system,
    };
    let system = system
        .store()
        .worker("archiver", move |context| archiver(context, edit));
    if edit == Edit::IdleWorkerAfter {
        system.worker("idle", idle)
    } else if matches!(edit, Edit::TickingWorker | Edit::UnrelatedLock) {
        system.worker("ticker", move |context| ticker(context, edit))
    } else {
        system
    }
}

fn archive(edit: Edit) -> Test {
    test("archive")
        .duration(SECOND * 4)
        .system(move |system| service(system, edit))
        .stable(StableTrace::new().subject("archive"))
}

#[test]
fn three_nodes_take_turns_with_a_lock() {
    assert_trace_snapshot!(archive(Edit::None), seed = 1);
}

#[test]
fn unrelated_edits_and_other_seeds_leave_the_snapshot_unchanged() {
    let expected = archive(Edit::None).event_log(1);
    let edits = [
        Edit::IdleWorkerAfter,
        Edit::IdleWorkerBefore,
        Edit::TickingWorker,
        Edit::UnrelatedLock,
    ];
    for edit in edits {
        assert_eq!(archive(edit).event_log(1), expected, "{edit:?}");
    }
    assert_eq!(archive(Edit::None).event_log(2), expected);
}

#[test]
fn protocol_changes_change_the_snapshot() {
    let expected = archive(Edit::None).event_log(1);
    for edit in [
        Edit::AcquiresOnce,
        Edit::GivesUpWaiting,
        Edit::NeverReleases,
    ] {
        assert_ne!(archive(edit).event_log(1), expected, "{edit:?}");
    }
}

#[test]
fn another_child_leaves_the_supervision_of_a_worker_unchanged() {
    let worker = StableTrace::new().subject("archiver");
    let worker = worker.domain(Domain::Supervision).domain(Domain::Process);
    let log = |edit| archive(edit).nodes(1).stable(worker.clone()).event_log(1);
    assert_trace_snapshot!(log(Edit::None));
    assert_eq!(log(Edit::IdleWorkerBefore), log(Edit::None));
}

/// Every node takes the lock once, and the first also registers a name.
async fn competitor(context: Context) -> Result<(), TestError> {
    let system = context.system()?;
    let held = system.lock("archive", SECOND * 5).await?;
    context.sleep(SECOND).await;
    if system.store()?.get("taken").await?.is_none() {
        system.store()?.put("taken", "yes").await?;
        context.register("jobs", "first").await?;
    }
    held.release().await?;
    pending().await
}

#[test]
fn broad_selections_give_one_text_on_every_seed() {
    let service = |system: SystemBuilder| {
        let system = system.names("jobs").store();
        system.worker("competitor", competitor)
    };
    let all = StableTrace::new;
    let registry = all().domain(Domain::Registry);
    for form in [all(), registry, all().domain(Domain::Coordination)] {
        let competition = || test("competition").system(service).stable(form.clone());
        let expected = competition().event_log(0);
        // The stored snapshots of earlier releases lack this child.
        assert!(!expected.contains("child \"backend\""), "{expected}");
        for seed in seeds(1..8) {
            assert_eq!(competition().event_log(seed), expected, "{form:?}, {seed}");
        }
    }
}
