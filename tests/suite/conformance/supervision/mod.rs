//! Supervisors: starting, restarting, stopping, inspecting and reconfiguring children.

mod backoff;
mod dynamic;
mod exit_signals;
mod hooks;
mod intensity;
mod introspection;
mod nesting;
mod restarts;
mod scale;
mod shutdown;
mod significance;
mod specs;
mod starts;
mod strategies;
mod termination;
mod upgrades;

use steadfast::process::{Context, ExitReason};
use steadfast::supervision::{ChildSpec, SupervisorRef};

use super::harness::{Bench, Command, Mark, panicked, process_of};

/// Returns every way for a child to exit, with the resulting reason. One of them is `error`.
fn exits(error: ExitReason) -> [(Option<Command>, ExitReason); 6] {
    let end = |reason: ExitReason| (Some(Command::Exit(reason.clone())), reason);
    [
        end(ExitReason::Normal),
        end(ExitReason::SHUTDOWN),
        end(ExitReason::Shutdown(Some("done".into()))),
        end(error),
        (Some(Command::Panic("boom")), panicked("boom")),
        (None, ExitReason::Killed),
    ]
}

/// Sends the command to the child `a`, or else kills its process, bypassing the supervisor.
/// Returns the mark before that.
async fn end_child(bench: &Bench, top: &SupervisorRef, command: Option<Command>) -> Mark {
    let mark = bench.mark();
    match command {
        Some(command) => bench.command("a", command),
        None => bench.node().kill(process_of(top, "a").await),
    }
    mark
}

/// Returns a child that panics with `not now` at a stop request.
fn panics_on_stop(name: &'static str) -> ChildSpec {
    let body = |context: Context| async move {
        let reason = context.exit_requested().await;
        assert!(reason.is_abnormal(), "not now");
    };
    ChildSpec::worker(name, body).trap_exit(true)
}
