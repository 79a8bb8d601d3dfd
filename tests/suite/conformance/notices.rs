//! Exit notifications to supervisors, linked processes and peers.

use std::error::Error;
use std::fmt;

use steadfast::event::SupervisionEvent;
use steadfast::failure::Severity;
use steadfast::process::{Context, ExitReason, ProcessId, ProcessSpec, Signal};
use steadfast::supervision::{
    ChildSpec, Restart, RestartLimit, ShutdownPolicy, StartChildError, Strategy, Supervisor,
    SupervisorRef, SupervisorSpec,
};

use super::harness::{Cue, Fact, LONG, Ledger, Manner, Mark, Opening, STOP_LIMIT};
use super::{Bench, cases};

cases! {
    c47_a_supervisor_learns_every_reason_once,
    c47_a_panic_before_a_child_is_up_is_told_with_its_text,
    c47_a_panic_while_a_child_stops_is_told_with_its_text,
    c49_linking_twice_gives_one_notice,
    c49_unlinking_once_undoes_linking_twice,
    c49_a_child_linked_to_its_supervisor_is_seen_once,
    c49_a_child_that_moved_is_none_of_its_old_supervisors_business,
    c50_a_withdrawn_monitor_takes_back_a_notice_that_is_queued,
    c50_each_monitor_gives_its_own_notice,
    c55_a_supervised_restart_is_no_news_for_peers,
    c55_peers_are_told_of_an_end_for_good_once,
    c55_a_peer_that_does_not_trap_exits_ends_too,
}

/// An error with a cause.
#[derive(Debug)]
struct NoConfiguration;

#[derive(Debug)]
struct NoFile;

impl fmt::Display for NoConfiguration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("no configuration")
    }
}

impl fmt::Display for NoFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("no such file")
    }
}

impl Error for NoFile {}

impl Error for NoConfiguration {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&NoFile)
    }
}

fn boom() -> ExitReason {
    ExitReason::Panic("boom".into())
}

/// The process of a child that runs.
async fn process_of(top: &SupervisorRef, id: &str) -> ProcessId {
    let child = top.which_child(id).await.expect("it is there");
    child.process.expect("it runs")
}

async fn c47_a_supervisor_learns_every_reason_once(bench: Bench) {
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .intensity(100, LONG)
        .child(bench.worker("a"));
    let top = bench.supervise(spec).await;
    let chain = ExitReason::error(&NoConfiguration);
    assert_eq!(
        chain.to_string().as_str(),
        "error: no configuration: no such file"
    );
    for (cue, reason) in [
        (Some(Cue::End(ExitReason::Normal)), ExitReason::Normal),
        (Some(Cue::End(ExitReason::SHUTDOWN)), ExitReason::SHUTDOWN),
        (
            Some(Cue::End(ExitReason::Shutdown(Some("7 left".into())))),
            ExitReason::Shutdown(Some("7 left".into())),
        ),
        (Some(Cue::End(chain.clone())), chain),
        (Some(Cue::Panic("boom")), boom()),
        (None, ExitReason::Killed),
    ] {
        let (mark, old) = (bench.mark(), process_of(&top, "a").await);
        match cue {
            Some(cue) => bench.cue("a", cue),
            None => bench.node().kill(old),
        }
        let exit = format!("exit a: {reason}");
        bench.told(top.id(), mark, &[&exit, "start a"]).await;
        assert_eq!(bench.seen(old), [(top.id(), reason.clone())]);
        // An abnormal end is reported once, with the reason and the process.
        let reported = bench.incidents(mark);
        assert_eq!(reported.len(), usize::from(reason.is_abnormal()));
        for (severity, what) in reported {
            assert_eq!(severity, Severity::Warning);
            let told = what.contains(&reason.to_string()) && what.contains(&old.to_string());
            assert!(told, "{what}");
        }
    }
}

async fn c47_a_panic_before_a_child_is_up_is_told_with_its_text(bench: Bench) {
    let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(100, LONG);
    let top = bench.supervise(spec).await;
    bench.next_openings("a", [Opening::Panic("no luck")]);
    let mark = bench.mark();
    let failed = top.start_child(bench.worker("a")).await;
    let reason = ExitReason::Panic("no luck".into());
    let told = Some(StartChildError::Failed(reason.clone()));
    assert_eq!(failed.err(), told);
    let process = bench.spawned(mark, "top/a").await;
    let once = vec![(top.id(), reason)];
    assert_eq!(bench.seen(process), once);
    // The error was returned to the caller, so no incident is reported.
    assert_eq!(bench.incidents(mark), []);

    // During a restart there is no caller.
    top.start_child(bench.worker("a")).await.expect("it starts");
    bench.next_openings("a", [Opening::Panic("no luck")]);
    let mark = bench.mark();
    bench.cue("a", Cue::End(ExitReason::Normal));
    let story = ["exit a: normal", "fail a: panic: no luck", "start a"];
    bench.told(top.id(), mark, &story).await;
    let process = bench.spawned(mark, "top/a").await;
    assert_eq!(bench.seen(process), once);
    assert_eq!(bench.incidents(mark).len(), 1);
}

async fn c47_a_panic_while_a_child_stops_is_told_with_its_text(bench: Bench) {
    let child = ChildSpec::worker("a", |context: Context| async move {
        let reason = context.exit_requested().await;
        assert!(reason.is_abnormal(), "not now");
    });
    let spec = SupervisorSpec::new(Strategy::OneForOne).child(child.trap_exit(true));
    let top = bench.supervise(spec).await;
    let (mark, process) = (bench.mark(), process_of(&top, "a").await);
    assert_eq!(top.terminate_child("a").await, Ok(()));
    let reason = ExitReason::Panic("not now".into());
    assert_eq!(bench.seen(process), [(top.id(), reason)]);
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
) -> (ProcessId, Ledger<Signal>) {
    let ledger = Ledger::default();
    let heard = ledger.clone();
    let spec = ProcessSpec::new("listener").trap_exit(true);
    let process = bench.start(spec, |context| async move {
        first(&context);
        listen(context, heard).await
    });
    (process, ledger)
}

/// Records signals until the process receives an exit request.
async fn listen(context: Context, heard: Ledger<Signal>) -> ExitReason {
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
        heard.write(signal);
    }
}

fn end_of(process: ProcessId, reason: ExitReason) -> Signal {
    Signal::Exit {
        from: Some(process),
        reason,
        linked: true,
    }
}

async fn c49_linking_twice_gives_one_notice(bench: Bench) {
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .intensity(100, LONG)
        .child(bench.worker("a"));
    let top = bench.supervise(spec).await;
    let target = process_of(&top, "a").await;
    let (first, heard) = listener(&bench, move |context| {
        context.link(target);
        context.link(target);
    });
    // A link has no direction: this one is there already, and the third is another's.
    let (_, heard_by_other) = listener(&bench, move |context| {
        context.link(first);
        context.link(target);
        context.link(first);
    });
    bench.quiet().await;
    bench.cue("a", Cue::Panic("boom"));
    bench.exit_of(target).await;
    bench.quiet().await;
    let once = vec![end_of(target, boom())];
    assert_eq!(heard.take(), once);
    assert_eq!(heard_by_other.take(), once);

    // The restarted child is a new process without links.
    bench.cue("a", Cue::Panic("boom"));
    bench.quiet().await;
    assert_eq!(heard.take(), []);
}

async fn c49_unlinking_once_undoes_linking_twice(bench: Bench) {
    let spec = SupervisorSpec::new(Strategy::OneForOne).child(bench.worker("a"));
    let top = bench.supervise(spec).await;
    let target = process_of(&top, "a").await;
    let (_, heard) = listener(&bench, move |context| {
        context.link(target);
        context.link(target);
        context.unlink(target);
    });
    bench.quiet().await;
    bench.cue("a", Cue::Panic("boom"));
    bench.exit_of(target).await;
    bench.quiet().await;
    assert_eq!(heard.take(), []);
}

async fn c49_a_child_linked_to_its_supervisor_is_seen_once(bench: Bench) {
    let (journal, control) = (bench.clone(), bench.control().clone());
    let child = ChildSpec::worker("a", move |context: Context| {
        let parent = journal.parent_of(context.id()).expect("it has a parent");
        context.link(parent);
        context.link(parent);
        control.clone().play("a".into(), Manner::Plain, context)
    });
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .intensity(100, LONG)
        .child(child);
    let top = bench.supervise(spec).await;
    bench.quiet().await;
    for _ in 0..3 {
        let (mark, old) = (bench.mark(), process_of(&top, "a").await);
        bench.cue("a", Cue::Panic("boom"));
        bench
            .told(top.id(), mark, &["exit a: panic: boom", "start a"])
            .await;
        assert_eq!(bench.seen(old), [(top.id(), boom())]);
        assert_eq!(bench.incidents(mark).len(), 1);
    }
}

async fn c49_a_child_that_moved_is_none_of_its_old_supervisors_business(bench: Bench) {
    let spec = || SupervisorSpec::new(Strategy::OneForAll).intensity(100, LONG);
    let old = Supervisor::start(bench.node(), "old", spec().child(bench.worker("b"))).await;
    let old = old.expect("it starts");
    let new = Supervisor::start(bench.node(), "new", spec()).await;
    let new = new.expect("it starts");
    old.start_child(bench.worker("a")).await.expect("it starts");
    assert_eq!(old.terminate_child("a").await, Ok(()));
    assert_eq!(old.delete_child("a").await, Ok(()));
    let moved = new.start_child(bench.worker("a")).await;
    let moved = moved.expect("it starts").process;

    let mark = bench.mark();
    bench.cue("a", Cue::Panic("boom"));
    bench
        .told(new.id(), mark, &["exit a: panic: boom", "start a"])
        .await;
    bench.told(old.id(), mark, &[]).await;
    assert_eq!(bench.seen(moved), [(new.id(), boom())]);

    let again = process_of(&new, "a").await;
    bench.node().kill(old.id());
    bench.exit_of(old.id()).await;
    bench.quiet().await;
    assert!(bench.node().is_alive(again));
    let stopped = new.stop(STOP_LIMIT).await;
    assert_eq!(stopped, Ok(ExitReason::SHUTDOWN));
}

async fn c50_a_withdrawn_monitor_takes_back_a_notice_that_is_queued(bench: Bench) {
    let spec = SupervisorSpec::new(Strategy::OneForOne).child(bench.worker("a"));
    let top = bench.supervise(spec).await;
    let target = process_of(&top, "a").await;
    let control = bench.clone();
    bench
        .perform(move |context| async move {
            let (kept, withdrawn) = (context.monitor(target), context.monitor(target));
            control.cue("a", Cue::Panic("boom"));
            control.exit_of(target).await;
            // Both notices are there by now.
            context.demonitor(withdrawn);
            let notice = Signal::Down {
                monitor: kept,
                process: target,
                reason: boom(),
            };
            assert_eq!(context.signal().await, notice);
            assert_eq!(context.try_signal(), None);
        })
        .await;
}

async fn c50_each_monitor_gives_its_own_notice(bench: Bench) {
    let spec = SupervisorSpec::new(Strategy::OneForOne).child(bench.worker("a"));
    let top = bench.supervise(spec).await;
    let target = process_of(&top, "a").await;
    let control = bench.clone();
    bench
        .perform(move |context| async move {
            let mut monitors = vec![context.monitor(target), context.monitor(target)];
            control.cue("a", Cue::Panic("boom"));
            control.exit_of(target).await;
            control.quiet().await;
            while let Some(Signal::Down { monitor, .. }) = context.try_signal() {
                let place = monitors.iter().position(|known| *known == monitor);
                monitors.remove(place.expect("it is one of ours, once"));
            }
            assert!(monitors.is_empty());
        })
        .await;
}

/// Returns a child that records its signals.
fn hearer(name: &'static str, heard: &Ledger<Signal>) -> ChildSpec {
    let heard = heard.clone();
    let body = move |context| listen(context, heard.clone());
    ChildSpec::worker(name, body).trap_exit(true)
}

async fn c55_a_supervised_restart_is_no_news_for_peers(bench: Bench) {
    let heard = Ledger::default();
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .intensity(100, LONG)
        .child(hearer("a", &heard).peers(["b"]))
        .child(bench.worker("b"));
    let top = bench.supervise(spec).await;
    let mark = bench.mark();
    for _ in 0..3 {
        bench.next_openings("b", [Opening::Fail("no")]);
        bench.cue("b", Cue::Panic("boom"));
        bench.quiet().await;
    }
    let once = ["exit b: panic: boom", "fail b: error: no", "start b"];
    bench.told(top.id(), mark, &once.repeat(3)).await;
    assert_eq!(heard.take(), []);
    // Nor is the end of the supervisor with all of them.
    let stopped = top.stop(STOP_LIMIT).await;
    assert_eq!(stopped, Ok(ExitReason::SHUTDOWN));
    assert_eq!(heard.take(), []);
}

async fn c55_peers_are_told_of_an_end_for_good_once(bench: Bench) {
    let limit = RestartLimit {
        intensity: 0,
        period: LONG,
    };
    let normal = || Some(Cue::End(ExitReason::Normal));
    let panic = || Some(Cue::Panic("boom"));
    for (restart, own_limit, cue, reason) in [
        (Restart::Transient, None, normal(), ExitReason::Normal),
        (Restart::Temporary, None, normal(), ExitReason::Normal),
        (Restart::Temporary, None, panic(), boom()),
        (Restart::Permanent, Some(limit), panic(), boom()),
        // Terminated on request.
        (Restart::Permanent, None, None, ExitReason::SHUTDOWN),
    ] {
        // The peer relation is symmetric and affects no other child.
        let (declared, declaring, stranger) =
            (Ledger::default(), Ledger::default(), Ledger::default());
        let mut b = bench.worker("b").restart(restart).peers(["a"]);
        if let Some(limit) = own_limit {
            b = b.limit(limit);
        }
        let spec = SupervisorSpec::new(Strategy::OneForOne)
            .intensity(100, LONG)
            .child(hearer("a", &declared))
            .child(b)
            .child(hearer("c", &declaring).peers(["b"]))
            .child(hearer("d", &stranger).peers(["a", "c"]));
        let top = bench.supervise(spec).await;
        let process = process_of(&top, "b").await;
        match cue {
            Some(cue) => bench.cue("b", cue),
            None => assert_eq!(top.terminate_child("b").await, Ok(())),
        }
        bench.exit_of(process).await;
        bench.quiet().await;
        let once = vec![end_of(process, reason)];
        assert_eq!(declared.take(), once);
        assert_eq!(declaring.take(), once);
        assert_eq!(stranger.take(), []);
        let stopped = top.stop(STOP_LIMIT).await;
        assert_eq!(stopped, Ok(ExitReason::SHUTDOWN));
        assert_eq!(declared.take(), []);
    }
}

async fn c55_a_peer_that_does_not_trap_exits_ends_too(bench: Bench) {
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .intensity(100, LONG)
        .child(bench.worker("a").peers(["b"]))
        .child(bench.worker("b").restart(Restart::Temporary))
        .child(bench.worker("c").shutdown(ShutdownPolicy::Brutal));
    let top = bench.supervise(spec).await;
    let mark = bench.mark();
    bench.cue("b", Cue::Panic("boom"));
    // It is a child like any other, so it is restarted.
    let story = ["exit b: panic: boom", "exit a: panic: boom", "start a"];
    bench.told(top.id(), mark, &story).await;
    let restarts = bench.since(Mark::default(), |facts| {
        let events = facts.iter().filter_map(Fact::supervision);
        events
            .filter(|event| matches!(event, SupervisionEvent::RestartScheduled { .. }))
            .count()
    });
    assert_eq!(restarts, 1);
}
