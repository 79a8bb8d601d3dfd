//! The state machines of supervisors: inputs in, effects out.
//!
//! A machine never waits. Its driver feeds it one input at a time, executes the effects in
//! order, and wakes it at its deadline.
//!
//! | file | contents |
//! |---|---|
//! | `static_machine.rs`, `static_call.rs`, `operation.rs` | the static supervisor, its calls, and its unit of work |
//! | `dynamic_machine.rs` | the dynamic supervisor |
//! | `lifecycle.rs`, `stop_step.rs` | starting, stopping and restarting one child |
//! | `table.rs` | the children and their states |
//! | `decision.rs` | the restart rules |

mod decision;
mod dynamic_machine;
mod lifecycle;
mod operation;
mod static_call;
mod static_machine;
mod stop_step;
mod table;
#[cfg(test)]
mod tests;

use std::fmt;
use std::time::Duration;

use super::error::{ChildFailed, StartError};
use crate::event::SupervisionEvent;
use crate::failure::{Severity, Unread};
use crate::label::Label;
use crate::process::{ExitReason, ProcessId, SpawnError, Start, StartInfo};
use crate::runtime::Timestamp;

pub(super) use dynamic_machine::{ChildSelector, DynamicCall, DynamicMachine};
pub(super) use static_call::{StaticCall, StaticRequest};
pub(super) use static_machine::StaticMachine;
pub(super) use stop_step::StopStep;
pub(super) use table::ChildKey;

/// The maximum number of queued requests.
pub(super) const CAPACITY: usize = 16_384;

/// An input to the state machine.
#[derive(Debug, strum_macros::IntoStaticStr)]
pub(super) enum Input<C> {
    /// The supervisor starts.
    Begin,
    /// The supervisor received an exit signal.
    Exit(ExitReason),
    /// The result of [`Effect::Spawn`]. Follows it directly, before any other input.
    Spawned(ChildKey, Result<ProcessId, SpawnError>),
    /// A child acknowledged its start, or declined it.
    Acknowledged(ProcessId, Start),
    /// A nested supervisor exceeded its restart limit, with these details.
    /// [`Exited`](Self::Exited) follows, with a plain `shutdown` as the exit reason.
    LimitExceeded(ProcessId, Label),
    /// A child's process has exited.
    Exited(ProcessId, ExitReason),
    /// The deadline of the machine may have passed.
    Tick,
    /// A call.
    Call(C),
}

/// An action for the driver to execute.
#[derive(strum_macros::IntoStaticStr)]
pub(super) enum Effect<F> {
    /// Spawn a process and report the result as [`Input::Spawned`].
    Spawn(Spawn<F>),
    /// Send a child a shutdown signal, or kill it.
    Stop(StopStep),
    /// Emit an event.
    Emit(SupervisionEvent),
    /// Settle a failure.
    Settle(ChildFailed, Handling),
    /// Send `to` the exit signal of its peer `from`.
    Notify {
        to: ProcessId,
        from: ProcessId,
        reason: ExitReason,
    },
    /// Reply to a call.
    Respond(Response),
    /// Report that a call was refused, because [`CAPACITY`] calls were waiting.
    ReportOverload,
    /// Record why the supervisor exceeded its restart limit.
    RecordLimitExceeded(Label),
    /// All initial children have started.
    Ready,
    /// The first start has failed, and the supervisor waits for its exit signal.
    StartFailed(StartError),
    /// Exit with this reason, and with the start error if there is one.
    Exit(ExitReason, Option<StartError>),
}

impl<F> Effect<F> {
    /// Returns the effect that sends `value` to a caller.
    fn respond<T: Send + 'static>(reply: Reply<T>, value: T) -> Self {
        Self::Respond(Response::new(reply, value))
    }

    /// Returns the effect that reports `failure` as an error.
    const fn report_error(failure: ChildFailed) -> Self {
        Self::Settle(failure, Handling::Report(Severity::Error))
    }
}

/// A process to start.
pub(super) struct Spawn<F> {
    pub(super) key: ChildKey,
    pub(super) name: Label,
    pub(super) trap_exit: bool,
    pub(super) system: Option<bool>,
    pub(super) acknowledged: bool,
    pub(super) factory: F,
}

/// The action that settles a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Handling {
    /// Reported as an incident.
    Report(Severity),
    /// Returned to the caller that requested the start, by the next [`Response`] that
    /// [carries a failure](Response::carries_failure).
    ReturnToCaller,
    /// Escalated as the supervisor's exit reason.
    Escalate,
}

/// A reply to a call, ready to be sent.
pub(super) struct Response {
    send: Box<dyn FnOnce(Unread<()>) + Send>,
    carries_failure: bool,
}

impl Response {
    pub(super) fn new<T: Send + 'static>(reply: Reply<T>, value: T) -> Self {
        // The caller may have stopped waiting.
        let send = move |unread: Unread<()>| drop(reply.send_unread(unread.map(|()| value)));
        Self {
            send: Box::new(send),
            carries_failure: false,
        }
    }

    /// Sets whether the reply is the error of a failed start.
    pub(super) const fn carries_failure(mut self, carries_failure: bool) -> Self {
        self.carries_failure = carries_failure;
        self
    }

    /// Sends the reply, with the `returned` failure if the reply carries it.
    pub(super) fn send(self, returned: &mut Option<Unread<()>>) {
        let unread = returned.take_if(|_| self.carries_failure);
        (self.send)(unread.unwrap_or(Unread::new(())));
    }
}

impl fmt::Debug for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Response")
    }
}

/// The reply channel of a call.
pub(super) type Reply<T> = crate::process::reply::ReplySender<T>;

/// The time and the random numbers that decisions depend on.
pub(super) struct Env<'a> {
    /// The current time on the node's clock.
    pub(super) now: Timestamp,
    /// Returns a random number in `[0, 1)` for the given child and restart ordinal.
    pub(super) random: &'a dyn Fn(&Label, u64) -> f64,
    /// Returns `true` while a service that the children depend on is down.
    pub(super) has_outage: &'a dyn Fn() -> bool,
    /// Returns the number of calls that may wait, which is usually [`CAPACITY`].
    pub(super) capacity: &'a dyn Fn() -> usize,
}

/// The state machine of a supervisor.
pub(super) trait Machine<F> {
    /// The type of calls that the machine serves.
    type Call;

    /// Handles an input.
    fn handle(&mut self, input: Input<Self::Call>, env: &Env<'_>, fx: &mut Vec<Effect<F>>);

    /// Returns the time at which the machine next needs an [`Input::Tick`].
    fn deadline(&self) -> Option<Timestamp>;

    /// Extends the shutdown timeouts by the time that it took to signal all children. Only a
    /// machine that stops its children concurrently needs to.
    fn extend_timeouts(&mut self, _by: Duration) {}

    /// Returns the failures of the children whose exits wait for the current operation.
    fn deferred_failures(&self) -> Vec<ChildFailed> {
        Vec::new()
    }

    /// Returns the start info of the nested supervisor that runs as `process`.
    fn info(&self, process: ProcessId) -> Option<&StartInfo>;
}
