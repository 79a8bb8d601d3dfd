//! Stopping children, and the errors reported for unclean stops.

use steadfast::failure::Severity;
use steadfast::process::{Context, ExitReason};
use steadfast::supervision::{
    ChildSpec, ChildStatus, DynamicSupervisorSpec, Restart, ShutdownPolicy, SupervisorCallError,
    SupervisorRef,
};

use crate::conformance::harness::{
    Bench, Command, LONG, Mark, OnStop, SECOND, STEP, STOP_LIMIT, assert_contains, cases,
    cases_on_threads, lenient, panicked,
};

cases! {
    brutal_shutdown_kills_immediately_without_an_error,
    child_that_ignores_its_stop_is_killed_at_the_timeout,
    child_that_stops_within_the_timeout_is_not_killed,
    infinite_shutdown_waits_for_the_child,
    dynamic_children_stop_concurrently,
    exit_racing_with_a_stop_is_observed_once,
    dynamic_exit_racing_with_a_stop_is_observed_once,
    unclean_dynamic_stop_is_reported_and_siblings_still_stop,
    child_that_unlinked_itself_is_still_stopped,
}

cases_on_threads! {
    exit_racing_with_a_stop_is_observed_once,
    dynamic_exit_racing_with_a_stop_is_observed_once,
}

const THREE_SECONDS: ShutdownPolicy = ShutdownPolicy::Timeout(SECOND.saturating_mul(3));

/// Starts a supervisor of the scripted child `a`, and returns it with the mark after its start.
async fn supervise(
    bench: &Bench,
    on_stop: OnStop,
    policy: ShutdownPolicy,
) -> (SupervisorRef, Mark) {
    let child = bench.scripted("a", on_stop).shutdown(policy);
    (bench.supervise_child(child).await, bench.mark())
}

/// Counts the errors reported since `mark`.
fn errors(bench: &Bench, mark: Mark) -> usize {
    let mut severities = bench.severities(mark);
    severities.retain(|severity| *severity == Severity::Error);
    severities.len()
}

async fn brutal_shutdown_kills_immediately_without_an_error(bench: Bench) {
    let (top, mark) = supervise(&bench, OnStop::Ignore, ShutdownPolicy::Brutal).await;
    let started_at = bench.now();
    assert_eq!(top.terminate_child("a").await, Ok(()));
    assert!(bench.now().since(started_at) < STEP);
    bench.assert_log(top.id(), mark, &["exit a: killed"]).await;
    assert_eq!(errors(&bench, mark), 0);
    let status = top.which_child("a").await.map(|child| child.status);
    assert_eq!(status, Ok(ChildStatus::Stopped));
    bench.assert_summary(mark, ".a -a");
    assert_eq!(bench.incidents(mark), []);
}

async fn child_that_ignores_its_stop_is_killed_at_the_timeout(bench: Bench) {
    let (top, mark) = supervise(&bench, OnStop::Ignore, THREE_SECONDS).await;
    let started_at = bench.now();
    assert_eq!(top.terminate_child("a").await, Ok(()));
    bench.assert_elapsed(started_at, 3 * SECOND);
    bench.assert_log(top.id(), mark, &["exit a: killed"]).await;
    assert_eq!(errors(&bench, mark), 1);
    bench.assert_summary(mark, ".a ka -a");
    let (_, what) = bench.incidents(mark).remove(0);
    assert!(what.contains("did not stop within 3s"), "{what}");
}

async fn child_that_stops_within_the_timeout_is_not_killed(bench: Bench) {
    let on_stop = OnStop::ExitAfter(3 * SECOND - STEP);
    let (top, mark) = supervise(&bench, on_stop, THREE_SECONDS).await;
    assert_eq!(top.terminate_child("a").await, Ok(()));
    let expected = ["exit a: shutdown"];
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(errors(&bench, mark), 0);
}

async fn infinite_shutdown_waits_for_the_child(bench: Bench) {
    let (top, mark) = supervise(&bench, OnStop::ExitAfter(LONG), ShutdownPolicy::Infinite).await;
    let started_at = bench.now();
    assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
    bench.assert_elapsed(started_at, LONG);
    let expected = ["exit a: shutdown"];
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(errors(&bench, mark), 0);
    assert_eq!(bench.incidents(mark), []);
}

async fn dynamic_children_stop_concurrently(bench: Bench) {
    let top = bench.supervise_dynamic(DynamicSupervisorSpec::new()).await;
    let names = ["a", "b", "c", "d", "e"];
    for (name, seconds) in names.into_iter().zip(1..) {
        let child = bench.scripted(name, OnStop::ExitAfter(seconds * SECOND));
        let child = child.shutdown(ShutdownPolicy::Timeout(10 * SECOND));
        top.start_child(child).await.unwrap();
    }
    // Add a child that times out and one that is killed immediately.
    let unresponsive = bench.scripted("f", OnStop::Ignore);
    let unresponsive = unresponsive.shutdown(ShutdownPolicy::Timeout(2 * SECOND));
    top.start_child(unresponsive).await.unwrap();
    let brutal = bench.scripted("g", OnStop::Ignore);
    let brutal = brutal.shutdown(ShutdownPolicy::Brutal);
    top.start_child(brutal).await.unwrap();

    let mark = bench.mark();
    let started_at = bench.now();
    assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
    // The longest takes five seconds; one after the other they would take 17.
    bench.assert_elapsed(started_at, 5 * SECOND);
    assert_eq!(bench.node().process_count(), 0);
    let summary = bench.summary(mark);
    let requests = "stopping .g#7 .f#6 .e#5 .d#4 .c#3 .b#2 .a#1 ";
    assert!(summary.starts_with(requests), "{summary}");
    assert_contains(&summary, "kf#6");
    assert!(summary.ends_with("-e#5 ]e#5 stopped"), "{summary}");
    assert_eq!(bench.severities(mark), [Severity::Error]);
    assert_eq!(top.count_children().await, Err(SupervisorCallError::Gone));
}

/// Returns the commands that make a child exit by itself.
fn own_exits() -> [Command; 3] {
    [
        Command::Exit(ExitReason::Normal),
        Command::Exit(ExitReason::failed("no")),
        Command::Panic("boom"),
    ]
}

async fn exit_racing_with_a_stop_is_observed_once(bench: Bench) {
    let top = bench.supervise(lenient()).await;
    for command in own_exits() {
        for restart in [Restart::Permanent, Restart::Temporary] {
            let child = bench.scripted("a", OnStop::Exit).restart(restart);
            let started = top.start_child(child).await.unwrap();
            let mark = bench.mark();
            // The exit and the stop request race; the schedule decides which comes first.
            bench.command("a", command.clone());
            let stopped = top.terminate_child("a").await;
            if restart == Restart::Permanent {
                assert_eq!(stopped, Ok(()));
                assert_eq!(top.delete_child("a").await, Ok(()));
            }
            assert_eq!(top.count_children().await.unwrap().specs, 0);
            assert_eq!(bench.observed_exits(started.process).len(), 1);
            assert!(errors(&bench, mark) <= 1);
            // Discard an unconsumed command so that the next incarnation does not receive
            // it.
            bench.control().clear_commands("a");
        }
    }
}

async fn dynamic_exit_racing_with_a_stop_is_observed_once(bench: Bench) {
    for command in own_exits() {
        let spec = DynamicSupervisorSpec::new().intensity(100, LONG);
        let top = bench.supervise_dynamic(spec).await;
        let mut processes = Vec::new();
        for name in ["a", "b", "c"] {
            let child = bench.scripted(name, OnStop::Exit);
            processes.push(top.start_child(child).await.unwrap().process);
        }
        for name in ["a", "b", "c"] {
            bench.command(name, command.clone());
        }
        assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
        for process in processes {
            assert_eq!(bench.observed_exits(process).len(), 1);
        }
        for name in ["a", "b", "c"] {
            bench.control().clear_commands(name);
        }
    }
}

async fn unclean_dynamic_stop_is_reported_and_siblings_still_stop(bench: Bench) {
    let top = bench.supervise_dynamic(DynamicSupervisorSpec::new()).await;
    let mut processes = Vec::new();
    for (name, on_stop) in [
        ("a", OnStop::Exit),
        ("b", OnStop::ExitWith(ExitReason::failed("no"))),
        ("c", OnStop::ExitAfter(SECOND)),
        ("d", OnStop::ExitWith(panicked("boom"))),
    ] {
        let started = top.start_child(bench.scripted(name, on_stop)).await;
        processes.push(started.unwrap().process);
    }
    let mark = bench.mark();
    assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
    assert_eq!(errors(&bench, mark), 2);
    for process in processes {
        assert_eq!(bench.observed_exits(process).len(), 1);
    }
    let incidents = bench.incidents(mark);
    for text in ["error: no", "panic: boom"] {
        let is_reported = incidents.iter().any(|(_, what)| what.contains(text));
        assert!(is_reported, "{incidents:?}");
    }
}

async fn child_that_unlinked_itself_is_still_stopped(bench: Bench) {
    // Parenthood is not a link here, so there is nothing that a child could cut;
    // an attempt must not confuse its supervisor.
    let top_of = bench.clone();
    let child = ChildSpec::worker("a", move |context: Context| {
        let bench = top_of.clone();
        async move {
            let parent = bench.parent_of(context.id()).unwrap();
            context.unlink(parent);
            context.exit_requested().await
        }
    });
    let top = bench.supervise_child(child.trap_exit(true)).await;
    bench.settle().await;
    let mark = bench.mark();
    bench.assert_stops_immediately(&top).await;
    let expected = ["exit a: shutdown"];
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(errors(&bench, mark), 0);
}
