//! Starting children: ignored starts, start info, failures, duplicate IDs, and the results
//! of per-child calls.

use steadfast::process::ExitReason;
use steadfast::supervision::{
    ChildStatus, DeleteChildError, DynamicSupervisorSpec, Restart, RestartChildError,
    StartChildError, StartedChild, SupervisorRef, TerminateChildError, WhichChildError,
};

use crate::conformance::harness::{
    Bench, LONG, LONG_BACKOFF, Mark, OnStart, STEP, STOP_LIMIT, cases, one_for_one, panicked,
    process_of,
};

cases! {
    ignored_start_keeps_a_permanent_or_transient_spec,
    ignored_start_removes_a_temporary_spec,
    ignored_start_removes_a_dynamic_child,
    start_info_is_returned_to_the_caller,
    failed_start_leaves_no_spec,
    failed_manual_restart_keeps_the_spec,
    duplicate_child_id_is_rejected,
    restart_and_delete_errors_reflect_the_child_state,
    terminate_child_is_idempotent,
    restarting_dynamic_child_can_be_terminated,
}

/// Returns the status of a child.
async fn status(top: &SupervisorRef, child: &str) -> Option<ChildStatus> {
    match top.which_child(child).await {
        Ok(info) => {
            let has_process = matches!(
                info.status,
                ChildStatus::Running | ChildStatus::Starting | ChildStatus::Stopping
            );
            assert_eq!(info.process.is_some(), has_process, "{info:?}");
            Some(info.status)
        }
        Err(WhichChildError::NotFound) => None,
        Err(error) => panic!("{error}"),
    }
}

/// Returns the number in a child's start info.
fn number(started: &StartedChild) -> Option<u64> {
    let info = started.info.as_ref()?;
    info.downcast::<u64>().map(|number| *number)
}

async fn ignored_start_keeps_a_permanent_or_transient_spec(bench: Bench) {
    for name in ["a", "b", "d"] {
        bench.script_starts(name, [OnStart::Ignore]);
    }
    let spec = one_for_one()
        .child(bench.worker("a"))
        .child(bench.worker("b").restart(Restart::Transient))
        .child(bench.worker("c"));
    let top = bench.supervise(spec).await;
    let expected = ["ignore a", "ignore b", "start c"];
    bench.assert_log(top.id(), Mark::default(), &expected).await;
    bench.assert_summary(Mark::default(), "supervisor [a [b [c -a oa -b ob +c");
    assert_eq!(status(&top, "a").await, Some(ChildStatus::Stopped));
    assert_eq!(status(&top, "b").await, Some(ChildStatus::Stopped));

    let rejected = top.start_child(bench.worker("d")).await.err();
    assert_eq!(rejected, Some(StartChildError::Ignored));
    assert_eq!(status(&top, "d").await, Some(ChildStatus::Stopped));
    // A spec that is kept can be started later.
    top.restart_child("d").await.unwrap();
    assert_eq!(bench.incidents(Mark::default()), []);
}

async fn ignored_start_removes_a_temporary_spec(bench: Bench) {
    bench.script_starts("a", [OnStart::Ignore]);
    bench.script_starts("b", [OnStart::Ignore]);
    let temporary = |name| bench.worker(name).restart(Restart::Temporary);
    let top = bench.supervise_child(temporary("a")).await;
    assert_eq!(status(&top, "a").await, None);
    let rejected = top.start_child(temporary("b")).await.err();
    assert_eq!(rejected, Some(StartChildError::Ignored));
    assert_eq!(status(&top, "b").await, None);
    // Their IDs can be reused.
    top.start_child(temporary("a")).await.unwrap();
}

async fn ignored_start_removes_a_dynamic_child(bench: Bench) {
    let top = bench.supervise_dynamic(DynamicSupervisorSpec::new()).await;
    for restart in [Restart::Permanent, Restart::Transient, Restart::Temporary] {
        bench.script_starts("a", [OnStart::Ignore]);
        let rejected = top.start_child(bench.worker("a").restart(restart)).await;
        assert_eq!(rejected.err(), Some(StartChildError::Ignored));
    }
    assert_eq!(top.count_children().await.unwrap().specs, 0);
    // A later stop is clean.
    assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
    assert_eq!(bench.incidents(Mark::default()), []);
}

async fn start_info_is_returned_to_the_caller(bench: Bench) {
    bench.script_starts("a", [1, 2, 3].map(OnStart::ReadyWith));
    let top = bench.supervise(one_for_one()).await;
    let started = top.start_child(bench.worker("a")).await;
    assert_eq!(started.ok().as_ref().and_then(number), Some(1));

    // The start info does not affect an automatic restart.
    bench.assert_crash(&top, "a", &["start a"]).await;

    assert_eq!(top.terminate_child("a").await, Ok(()));
    let started = top.restart_child("a").await;
    assert_eq!(started.ok().as_ref().and_then(number), Some(3));

    let dynamic = bench.supervise_dynamic(DynamicSupervisorSpec::new()).await;
    bench.script_starts("b", [OnStart::ReadyWith(4)]);
    let started = dynamic.start_child(bench.worker("b")).await;
    assert_eq!(started.ok().as_ref().and_then(number), Some(4));
}

async fn failed_start_leaves_no_spec(bench: Bench) {
    let top = bench.supervise(one_for_one()).await;
    let dynamic = bench.supervise_dynamic(DynamicSupervisorSpec::new()).await;
    let late = ExitReason::failed("the start was not acknowledged in time");
    for (on_start, reason) in [
        (OnStart::Fail("no"), ExitReason::failed("no")),
        (OnStart::Panic("boom"), panicked("boom")),
        (OnStart::Return, ExitReason::Normal),
        (OnStart::Hang, late),
    ] {
        bench.script_starts("a", [on_start.clone(), on_start]);
        let failed = Some(StartChildError::Failed(reason));
        let rejected = top.start_child(bench.worker("a")).await.err();
        assert_eq!(rejected, failed);
        assert_eq!(status(&top, "a").await, None);
        let rejected = dynamic.start_child(bench.worker("a")).await.err();
        assert_eq!(rejected, failed);
        assert_eq!(dynamic.count_children().await.unwrap().specs, 0);
    }
    top.start_child(bench.worker("a")).await.unwrap();
}

async fn failed_manual_restart_keeps_the_spec(bench: Bench) {
    let top = bench.supervise_worker("a").await;
    assert_eq!(top.terminate_child("a").await, Ok(()));
    bench.script_starts("a", [OnStart::Ignore]);
    let ignored = top.restart_child("a").await.err();
    assert_eq!(ignored, Some(RestartChildError::Ignored));
    for (on_start, reason) in [
        (OnStart::Fail("no"), ExitReason::failed("no")),
        (OnStart::Panic("boom"), panicked("boom")),
    ] {
        bench.script_starts("a", [on_start]);
        let rejected = top.restart_child("a").await.err();
        assert_eq!(rejected, Some(RestartChildError::Failed(reason)));
        assert_eq!(status(&top, "a").await, Some(ChildStatus::Stopped));
    }
    // The failed starts were on request, so none of them counted as a restart, of
    // which the supervisor allows only one.
    assert_eq!(top.restart_child("a").await.map(|_| ()), Ok(()));
}

async fn duplicate_child_id_is_rejected(bench: Bench) {
    let top = bench.supervise_worker("a").await;
    let running = process_of(&top, "a").await;
    let mark = bench.mark();
    let rejected = top.start_child(bench.worker("a")).await.err();
    assert_eq!(rejected, Some(StartChildError::AlreadyStarted(running)));
    bench.assert_log(top.id(), mark, &[]).await;

    assert_eq!(top.terminate_child("a").await, Ok(()));
    let rejected = top.start_child(bench.worker("a")).await.err();
    assert_eq!(rejected, Some(StartChildError::AlreadyPresent));

    // Once the spec is deleted the id is free.
    assert_eq!(top.delete_child("a").await, Ok(()));
    top.start_child(bench.worker("a")).await.unwrap();
}

async fn restart_and_delete_errors_reflect_the_child_state(bench: Bench) {
    let spec = one_for_one()
        .backoff(LONG_BACKOFF)
        .child(bench.worker("a"))
        .child(bench.worker("t").restart(Restart::Temporary));
    let top = bench.supervise(spec).await;
    let error = |result: Result<StartedChild, RestartChildError>| result.err();

    let running = Some(RestartChildError::Running);
    assert_eq!(error(top.restart_child("a").await), running);
    assert_eq!(error(top.restart_child("t").await), running);
    let unknown = Some(RestartChildError::NotFound);
    assert_eq!(error(top.restart_child("unknown").await), unknown);

    bench.crash_and_settle("a").await;
    let restarting = Some(RestartChildError::Restarting);
    assert_eq!(error(top.restart_child("a").await), restarting);

    // A temporary child leaves no spec behind.
    bench.exit_and_settle("t").await;
    assert_eq!(error(top.restart_child("t").await), unknown);

    // Deleting fails for the same reasons.
    let deleted = top.delete_child("a").await;
    assert_eq!(deleted, Err(DeleteChildError::Restarting));
    for child in ["unknown", "t"] {
        let deleted = top.delete_child(child).await;
        assert_eq!(deleted, Err(DeleteChildError::NotFound));
    }
    assert_eq!(top.terminate_child("a").await, Ok(()));
    top.restart_child("a").await.unwrap();
    assert_eq!(top.delete_child("a").await, Err(DeleteChildError::Running));
}

async fn terminate_child_is_idempotent(bench: Bench) {
    let spec = one_for_one()
        .backoff(LONG_BACKOFF)
        .child(bench.worker("a"))
        .child(bench.worker("b"))
        .child(bench.worker("t").restart(Restart::Temporary));
    let top = bench.supervise(spec).await;
    let mark = bench.mark();
    for _again in 0..2 {
        assert_eq!(top.terminate_child("a").await, Ok(()));
        assert_eq!(status(&top, "a").await, Some(ChildStatus::Stopped));
    }
    let expected = ["exit a: shutdown"];
    bench.assert_log(top.id(), mark, &expected).await;

    // A child that is terminated while restarting stays stopped.
    bench.crash_and_settle("b").await;
    assert_eq!(status(&top, "b").await, Some(ChildStatus::Restarting));
    let (mark, started_at) = (bench.mark(), bench.now());
    assert_eq!(top.terminate_child("b").await, Ok(()));
    assert!(bench.now().since(started_at) < STEP);
    bench.assert_summary(mark, "^b");
    assert_eq!(status(&top, "b").await, Some(ChildStatus::Stopped));
    bench.sleep(LONG).await;
    bench.assert_log(top.id(), mark, &[]).await;

    assert_eq!(top.terminate_child("t").await, Ok(()));
    assert_eq!(status(&top, "t").await, None);
    let unknown = Err(TerminateChildError::NotFound);
    assert_eq!(top.terminate_child("t").await, unknown);
}

async fn restarting_dynamic_child_can_be_terminated(bench: Bench) {
    let spec = DynamicSupervisorSpec::new().backoff(LONG_BACKOFF);
    let top = bench.supervise_dynamic(spec).await;
    let a = top.start_child(bench.worker("a")).await.unwrap();
    let b = top.start_child(bench.worker("b")).await.unwrap();
    let mark = bench.mark();
    bench.crash_and_settle("a").await;
    // It is identified by its previous process.
    assert_eq!(top.terminate_child(a.process).await, Ok(()));
    assert_eq!(top.terminate_child(b.process).await, Ok(()));
    bench.sleep(LONG).await;
    let expected = ["exit a#1: panic: boom", "exit b#2: shutdown"];
    bench.assert_log(top.id(), mark, &expected).await;
    bench.assert_summary(mark, "!a#1 ~a#1 ^a#1 ]a#1 .b#2 -b#2 ]b#2");
    // A terminated dynamic child is removed, so a second call returns `NotFound`, as in
    // Elixir.
    let unknown = Err(TerminateChildError::NotFound);
    assert_eq!(top.terminate_child(a.process).await, unknown);
    assert_eq!(top.terminate_child(b.process).await, unknown);
    assert_eq!(top.count_children().await.unwrap().specs, 0);
}
