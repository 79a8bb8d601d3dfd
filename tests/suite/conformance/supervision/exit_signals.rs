//! Exit notifications to supervisors, linked processes and peers.

use steadfast::event::SupervisionEvent;
use steadfast::failure::Severity;
use steadfast::process::{Context, ExitReason, ProcessId, ProcessSpec, Signal};
use steadfast::supervision::{
    ChildSpec, Restart, ShutdownPolicy, StartChildError, Strategy, Supervisor, SupervisorSpec,
};

use super::{end_child, exits, panics_on_stop};
use crate::conformance::harness::{
    Bench, Command, LONG, Mark, NO_RESTARTS, OnStart, OnStop, STOP_LIMIT, SharedLog, cases,
    cases_on_threads, lenient, one_for_one, panicked, process_of,
};

cases! {
    supervisor_observes_each_exit_reason_once,
    panic_during_start_is_reported_with_its_message,
    panic_during_stop_is_reported_with_its_message,
    duplicate_link_delivers_one_signal,
    exit_of_a_child_linked_to_its_supervisor_is_observed_once,
    moved_child_is_independent_of_its_old_supervisor,
    each_monitor_delivers_its_own_signal,
    restart_sends_no_signal_to_peers,
    final_exit_signals_each_peer_once,
    peer_that_does_not_trap_exits_also_exits,
}

cases_on_threads! {
    supervisor_observes_each_exit_reason_once,
}

async fn supervisor_observes_each_exit_reason_once(bench: Bench) {
    let top = bench.supervise(lenient().child(bench.worker("a"))).await;
    let error = anyhow::anyhow!("no such file").context("no configuration");
    let chain = ExitReason::error(&*error);
    assert_eq!(chain.to_string(), "error: no configuration: no such file");
    for (command, reason) in exits(chain) {
        let old = process_of(&top, "a").await;
        let mark = end_child(&bench, &top, command).await;
        let exit = format!("exit a: {reason}");
        bench.assert_log(top.id(), mark, &[&exit, "start a"]).await;
        assert_eq!(bench.observed_exits(old), [(top.id(), reason.clone())]);
        // An abnormal exit is reported once, with the reason and the process.
        let reported = bench.incidents(mark);
        assert_eq!(reported.len(), usize::from(reason.is_abnormal()));
        for (severity, what) in reported {
            assert_eq!(severity, Severity::Warning);
            let is_complete = what.contains(&reason.to_string()) && what.contains(&old.to_string());
            assert!(is_complete, "{what}");
        }
    }
}

async fn panic_during_start_is_reported_with_its_message(bench: Bench) {
    let top = bench.supervise(lenient()).await;
    bench.script_starts("a", [OnStart::Panic("no luck")]);
    let mark = bench.mark();
    let failed = top.start_child(bench.worker("a")).await;
    let reason = panicked("no luck");
    let expected = Some(StartChildError::Failed(reason.clone()));
    assert_eq!(failed.err(), expected);
    let process = bench.spawned(mark, "top/a").await;
    bench.assert_summary(mark, "[a !a xa ]a");
    let once = vec![(top.id(), reason)];
    assert_eq!(bench.observed_exits(process), once);
    // The error was returned to the caller, so no incident is reported.
    assert_eq!(bench.incidents(mark), []);

    // During a restart there is no caller.
    top.start_child(bench.worker("a")).await.unwrap();
    bench.script_starts("a", [OnStart::Panic("no luck")]);
    let mark = bench.mark();
    bench.command("a", Command::Exit(ExitReason::Normal));
    let expected = ["exit a: normal", "fail a: panic: no luck", "start a"];
    bench.assert_log(top.id(), mark, &expected).await;
    let process = bench.spawned(mark, "top/a").await;
    assert_eq!(bench.observed_exits(process), once);
    assert_eq!(bench.severities(mark), [Severity::Warning]);
}

async fn panic_during_stop_is_reported_with_its_message(bench: Bench) {
    let top = bench.supervise_child(panics_on_stop("a")).await;
    let mark = bench.mark();
    let process = process_of(&top, "a").await;
    assert_eq!(top.terminate_child("a").await, Ok(()));
    let reason = panicked("not now");
    assert_eq!(bench.observed_exits(process), [(top.id(), reason)]);
    let reported = bench.incidents(mark);
    assert_eq!(reported.len(), 1);
    let (severity, what) = &reported[0];
    assert_eq!(*severity, Severity::Error);
    assert!(what.contains("panic: not now"), "{what}");
}

/// Starts a process that traps exits, calls `first` and records its signals.
fn listener(
    bench: &Bench,
    first: impl FnOnce(&Context) + Send + 'static,
) -> (ProcessId, SharedLog<Signal>) {
    let log = SharedLog::default();
    let signals = log.clone();
    let spec = ProcessSpec::new("listener").trap_exit(true);
    let process = bench.start(spec, |context| async move {
        first(&context);
        listen(context, signals).await
    });
    (process, log)
}

/// Records signals until the process receives an exit request.
async fn listen(context: Context, signals: SharedLog<Signal>) -> ExitReason {
    loop {
        let signal = context.signal().await;
        if let Signal::Exit {
            reason,
            linked: false,
            ..
        } = signal
        {
            return reason;
        }
        signals.write(signal);
    }
}

fn link_exit(process: ProcessId, reason: ExitReason) -> Signal {
    Signal::Exit {
        from: Some(process),
        reason,
        linked: true,
    }
}

async fn duplicate_link_delivers_one_signal(bench: Bench) {
    let top = bench.supervise(lenient().child(bench.worker("a"))).await;
    let target = process_of(&top, "a").await;
    let (first, signals) = listener(&bench, move |context| {
        context.link(target);
        context.link(target);
    });
    // Links are bidirectional and idempotent, also with a second linked process.
    let (_, other_signals) = listener(&bench, move |context| {
        context.link(first);
        context.link(target);
        context.link(first);
    });
    // One unlink removes a duplicate link.
    let (_, unlinked_signals) = listener(&bench, move |context| {
        context.link(target);
        context.link(target);
        context.unlink(target);
    });
    bench.settle().await;
    bench.crash("a");
    bench.exit_of(target).await;
    bench.settle().await;
    let once = vec![link_exit(target, panicked("boom"))];
    assert_eq!(signals.take(), once);
    assert_eq!(other_signals.take(), once);
    assert_eq!(unlinked_signals.take(), []);

    // The restarted child is a new process without links.
    bench.crash_and_settle("a").await;
    assert_eq!(signals.take(), []);
}

async fn exit_of_a_child_linked_to_its_supervisor_is_observed_once(bench: Bench) {
    let journal = bench.clone();
    let control = bench.control().clone();
    let child = ChildSpec::worker("a", move |context: Context| {
        let parent = journal.parent_of(context.id()).unwrap();
        context.link(parent);
        context.link(parent);
        let control = control.clone();
        control.run_child("a".into(), OnStop::Untrapped, context)
    });
    let top = bench.supervise(lenient().child(child)).await;
    bench.settle().await;
    for _ in 0..3 {
        let old = process_of(&top, "a").await;
        let mark = bench.assert_crash(&top, "a", &["start a"]).await;
        assert_eq!(bench.observed_exits(old), [(top.id(), panicked("boom"))]);
        assert_eq!(bench.incidents(mark).len(), 1);
    }
}

async fn moved_child_is_independent_of_its_old_supervisor(bench: Bench) {
    let spec = || SupervisorSpec::new(Strategy::OneForAll).intensity(100, LONG);
    let start = async |name: &'static str, spec: SupervisorSpec| {
        Supervisor::start(bench.node(), name, spec).await
    };
    let old = start("old", spec().child(bench.worker("b"))).await.unwrap();
    let new = start("new", spec()).await.unwrap();
    old.start_child(bench.worker("a")).await.unwrap();
    assert_eq!(old.terminate_child("a").await, Ok(()));
    assert_eq!(old.delete_child("a").await, Ok(()));
    let moved = new.start_child(bench.worker("a")).await.unwrap().process;

    let mark = bench.assert_crash(&new, "a", &["start a"]).await;
    bench.assert_log(old.id(), mark, &[]).await;
    assert_eq!(bench.observed_exits(moved), [(new.id(), panicked("boom"))]);

    let again = process_of(&new, "a").await;
    bench.node().kill(old.id());
    bench.exit_of(old.id()).await;
    bench.settle().await;
    assert!(bench.node().is_alive(again));
    assert_eq!(new.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
}

async fn each_monitor_delivers_its_own_signal(bench: Bench) {
    let top = bench.supervise_worker("a").await;
    let target = process_of(&top, "a").await;
    let control = bench.clone();
    let monitoring = move |context: Context| async move {
        let mut monitors = vec![context.monitor(target), context.monitor(target)];
        // A cancelled monitor delivers none.
        context.demonitor(context.monitor(target));
        let withdrawn = context.monitor(target);
        control.command("a", Command::Panic("boom"));
        control.exit_of(target).await;
        control.settle().await;
        // Its signal is queued by now, and is removed.
        context.demonitor(withdrawn);
        let down = |monitor| Signal::Down {
            monitor,
            process: target,
            reason: panicked("boom"),
        };
        while let Some(signal) = context.try_signal() {
            let index = monitors.iter().position(|known| down(*known) == signal);
            monitors.remove(index.unwrap());
        }
        assert!(monitors.is_empty());
    };
    bench.run_process(monitoring).await;
}

/// Returns a child that records its signals.
fn signal_recorder(name: &'static str, signals: &SharedLog<Signal>) -> ChildSpec {
    let signals = signals.clone();
    let body = move |context| listen(context, signals.clone());
    ChildSpec::worker(name, body).trap_exit(true)
}

async fn restart_sends_no_signal_to_peers(bench: Bench) {
    let signals = SharedLog::default();
    let spec = lenient()
        .child(signal_recorder("a", &signals).peers(["b"]))
        .child(bench.worker("b"));
    let top = bench.supervise(spec).await;
    let mark = bench.mark();
    for _ in 0..3 {
        bench.script_starts("b", [OnStart::Fail("no")]);
        bench.crash_and_settle("b").await;
    }
    let once = ["exit b: panic: boom", "fail b: error: no", "start b"];
    bench.assert_log(top.id(), mark, &once.repeat(3)).await;
    assert_eq!(signals.take(), []);
    // Stopping the supervisor sends no signal either.
    assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
    assert_eq!(signals.take(), []);
}

async fn final_exit_signals_each_peer_once(bench: Bench) {
    let limit = NO_RESTARTS;
    let normal = || Some(Command::Exit(ExitReason::Normal));
    let panic = || Some(Command::Panic("boom"));
    for (restart, own_limit, command, reason) in [
        (Restart::Transient, None, normal(), ExitReason::Normal),
        (Restart::Temporary, None, normal(), ExitReason::Normal),
        (Restart::Temporary, None, panic(), panicked("boom")),
        (Restart::Permanent, Some(limit), panic(), panicked("boom")),
        // Terminated on request.
        (Restart::Permanent, None, None, ExitReason::SHUTDOWN),
    ] {
        // The peer relation is symmetric and affects no other child.
        let declared = SharedLog::default();
        let declaring = SharedLog::default();
        let unrelated = SharedLog::default();
        let mut b = bench.worker("b").restart(restart).peers(["a"]);
        if let Some(limit) = own_limit {
            b = b.limit(limit);
        }
        let spec = lenient()
            .child(signal_recorder("a", &declared))
            .child(b)
            .child(signal_recorder("c", &declaring).peers(["b"]))
            .child(signal_recorder("d", &unrelated).peers(["a", "c"]));
        let top = bench.supervise(spec).await;
        let process = process_of(&top, "b").await;
        match command {
            Some(command) => bench.command("b", command),
            None => assert_eq!(top.terminate_child("b").await, Ok(())),
        }
        bench.exit_of(process).await;
        bench.settle().await;
        // Terminating a child that has exited is not another exit.
        if restart != Restart::Temporary {
            assert_eq!(top.terminate_child("b").await, Ok(()));
            bench.settle().await;
        }
        let once = vec![link_exit(process, reason)];
        assert_eq!(declared.take(), once);
        assert_eq!(declaring.take(), once);
        assert_eq!(unrelated.take(), []);
        assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
        assert_eq!(declared.take(), []);
    }
}

async fn peer_that_does_not_trap_exits_also_exits(bench: Bench) {
    let spec = lenient()
        .child(bench.worker("a").peers(["b"]))
        .child(bench.worker("b").restart(Restart::Temporary))
        .child(bench.worker("c").shutdown(ShutdownPolicy::Brutal));
    let top = bench.supervise(spec).await;
    // It is a child like any other, so it is restarted.
    let then = ["exit a: panic: boom", "start a"];
    bench.assert_crash(&top, "b", &then).await;
    let restarts = bench.count_supervision(Mark::default(), |event| {
        matches!(event, SupervisionEvent::RestartScheduled { .. })
    });
    assert_eq!(restarts, 1);

    // A graceful exit propagates too, and a transient peer then stays stopped.
    let spec = one_for_one()
        .child(bench.worker("x").restart(Restart::Transient))
        .child(bench.worker("y").restart(Restart::Temporary).peers(["x"]));
    let top = bench.supervise(spec).await;
    let mark = bench.mark();
    bench.command("y", Command::Exit(ExitReason::SHUTDOWN));
    let expected = ["exit y: shutdown", "exit x: shutdown"];
    bench.assert_log(top.id(), mark, &expected).await;
}
