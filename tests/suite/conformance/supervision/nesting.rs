//! Nested supervisors, and supervisors that fail to start.

use steadfast::process::{ExitReason, ProcessSpec};
use steadfast::supervision::{
    AutoShutdown, ChildSpec, ChildStatus, Restart, SpecError, StartChildError, StartError,
    Strategy, Supervisor, SupervisorInit, SupervisorRef, SupervisorSpec,
};

use crate::conformance::harness::{
    Bench, Command, LONG, Mark, OnStart, STOP_LIMIT, SharedLog, cases, one_for_one, panicked,
};

cases! {
    terminated_child_restarts_with_its_group,
    significant_inner_supervisor_shuts_down_the_outer_one,
    insignificant_inner_supervisor_leaves_the_outer_one_running,
    permanent_inner_supervisor_restarts_after_auto_shutdown,
    init_that_returns_ignore_starts_no_supervisor,
    invalid_spec_or_failed_child_is_returned_without_a_signal,
    init_panic_is_returned_with_its_message,
    nested_supervisor_that_cannot_start_is_a_failed_child,
}

async fn terminated_child_restarts_with_its_group(bench: Bench) {
    for restart in [Restart::Transient, Restart::Permanent] {
        for (strategy, expected) in [
            (Strategy::OneForAll, &["start a", "start b", "start c"][..]),
            (Strategy::RestForOne, &["start b", "start c"][..]),
            (Strategy::OneForOne, &["start b"][..]),
        ] {
            let spec = SupervisorSpec::new(strategy)
                .intensity(100, LONG)
                .child(bench.worker("a").restart(restart))
                .child(bench.worker("b"))
                .child(bench.worker("c").restart(restart));
            let top = bench.supervise(spec).await;
            assert_eq!(top.terminate_child("a").await, Ok(()));
            assert_eq!(top.terminate_child("c").await, Ok(()));
            bench.assert_crash(&top, "b", expected).await;
            assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
        }
    }
}

/// Starts a supervisor with two children: `b`, and a supervisor whose child `a` is significant.
async fn two_levels(
    bench: &Bench,
    change: impl FnOnce(ChildSpec) -> ChildSpec,
    auto_shutdown: AutoShutdown,
) -> SupervisorRef {
    let a = bench.worker("a").restart(Restart::Transient);
    let inner = one_for_one()
        .auto_shutdown(AutoShutdown::AnySignificant)
        .child(a.significant(true))
        .child(bench.worker("a2"));
    let spec = one_for_one()
        .auto_shutdown(auto_shutdown)
        .child(change(ChildSpec::supervisor("inner", inner)))
        .child(bench.worker("b"));
    bench.supervise(spec).await
}

async fn significant_inner_supervisor_shuts_down_the_outer_one(bench: Bench) {
    for restart in [Restart::Transient, Restart::Temporary] {
        for auto_shutdown in [AutoShutdown::AnySignificant, AutoShutdown::AllSignificant] {
            let change = |inner: ChildSpec| inner.restart(restart).significant(true);
            let top = two_levels(&bench, change, auto_shutdown).await;
            let inner = top.child_supervisor("inner").await.unwrap();
            let mark = bench.mark();
            bench.command("a", Command::Exit(ExitReason::Normal));
            assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
            let expected = ["exit inner: shutdown", "exit b: shutdown"];
            bench.assert_log(top.id(), mark, &expected).await;
            let expected = ["exit a: normal", "exit a2: shutdown"];
            bench.assert_log(inner.id(), mark, &expected).await;
            assert_eq!(bench.auto_shutdowns(mark), [inner.id(), top.id()]);
        }
    }
}

async fn insignificant_inner_supervisor_leaves_the_outer_one_running(bench: Bench) {
    for auto_shutdown in [
        AutoShutdown::Never,
        AutoShutdown::AnySignificant,
        AutoShutdown::AllSignificant,
    ] {
        let change = |inner: ChildSpec| inner.restart(Restart::Transient);
        let top = two_levels(&bench, change, auto_shutdown).await;
        let inner = top.child_supervisor("inner").await.unwrap();
        let mark = bench.mark();
        bench.command("a", Command::Exit(ExitReason::Normal));
        let expected = ["exit inner: shutdown"];
        bench.assert_log(top.id(), mark, &expected).await;
        assert_eq!(bench.auto_shutdowns(mark), [inner.id()]);
        let status = top.which_child("inner").await.map(|child| child.status);
        assert_eq!(status, Ok(ChildStatus::Stopped));
        assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
    }
}

async fn permanent_inner_supervisor_restarts_after_auto_shutdown(bench: Bench) {
    let top = two_levels(&bench, |inner| inner, AutoShutdown::AnySignificant).await;
    let mark = bench.mark();
    bench.command("a", Command::Exit(ExitReason::Normal));
    let expected = ["exit inner: shutdown", "start inner"];
    bench.assert_log(top.id(), mark, &expected).await;
    let inner = top.child_supervisor("inner").await.unwrap();
    let expected = ["start a", "start a2"];
    bench.assert_log(inner.id(), mark, &expected).await;
}

/// Starts a supervisor from a process that traps exits, checks the signals that it
/// received, and returns the start error.
async fn start_from_a_process(
    bench: &Bench,
    init: impl FnOnce() -> SupervisorInit + Send + 'static,
) -> Option<StartError> {
    let results = SharedLog::default();
    let settled = bench.clone();
    let writer = results.clone();
    let spec = ProcessSpec::new("caller").trap_exit(true);
    let caller = bench.start(spec, |context| async move {
        let started = Supervisor::start_with(context.node(), "top", init).await;
        writer.write(started.err());
        settled.settle().await;
        assert_eq!(context.try_signal(), None);
    });
    assert_eq!(bench.exit_of(caller).await, ExitReason::Normal);
    assert_eq!(bench.node().process_count(), 0);
    results.take_one()
}

async fn init_that_returns_ignore_starts_no_supervisor(bench: Bench) {
    let result = start_from_a_process(&bench, || SupervisorInit::Ignore).await;
    assert_eq!(result, Some(StartError::Ignored));
    let exits = bench.exits(Mark::default());
    assert_eq!(exits[0].1, ExitReason::Normal);
    assert_eq!(bench.incidents(Mark::default()), []);
}

async fn invalid_spec_or_failed_child_is_returned_without_a_signal(bench: Bench) {
    let duplicate = bench.worker("a");
    let init = move || {
        let spec = one_for_one().child(duplicate.clone());
        spec.child(duplicate).into()
    };
    let result = start_from_a_process(&bench, init).await;
    let error = SpecError::DuplicateId { child: "a".into() };
    assert_eq!(result, Some(StartError::Invalid(error)));

    // A failing child is also returned as an error, without a signal.
    bench.script_starts("b", [OnStart::Fail("no")]);
    let spec = bench.with_workers(one_for_one(), &["a", "b"]);
    let result = start_from_a_process(&bench, move || spec.into()).await;
    let error = StartError::ChildFailed {
        child: "b".into(),
        reason: ExitReason::failed("no"),
    };
    assert_eq!(result, Some(error));
}

async fn init_panic_is_returned_with_its_message(bench: Bench) {
    let result = start_from_a_process(&bench, || panic!("no plan")).await;
    let reason = panicked("no plan");
    assert_eq!(result, Some(StartError::Exited(reason)));
}

async fn nested_supervisor_that_cannot_start_is_a_failed_child(bench: Bench) {
    let top = bench.supervise_worker("a").await;
    let before = bench.live_processes();
    let ignoring = ChildSpec::supervisor_with("inner", || SupervisorInit::Ignore);
    let ignored = top.start_child(ignoring.restart(Restart::Temporary)).await;
    assert_eq!(ignored.err(), Some(StartChildError::Ignored));

    let unnamed = bench.worker("");
    let init = move || one_for_one().child(unnamed.clone()).into();
    let wrong = ChildSpec::supervisor_with("inner", init);
    let failed = top.start_child(wrong).await.err();
    let reason = ExitReason::error(&StartError::Invalid(SpecError::MissingId));
    assert_eq!(failed, Some(StartChildError::Failed(reason)));

    let panicking = ChildSpec::supervisor_with("inner", || panic!("no plan"));
    let failed = top.start_child(panicking).await.err();
    let reason = panicked("no plan");
    assert_eq!(failed, Some(StartChildError::Failed(reason)));

    bench.settle().await;
    assert_eq!(bench.live_processes(), before);
    assert_eq!(top.count_children().await.unwrap().specs, 1);
}
