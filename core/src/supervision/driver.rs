//! The supervisor process, which drives the state machine and does all the waiting.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{self, Poll};

use super::acknowledgement::Acknowledgements;
use super::bulk_stop::BulkStop;
use super::child_spec::Factory;
use super::client::report_overload;
use super::error::{ChildFailed, StartError};
use super::handle::{NestedRef, SupervisorRef};
use super::machine::{Effect, Env, Handling, Input, Machine, Spawn};
use super::request::RequestReceiver;
use crate::event::{Event, SupervisionEvent};
use crate::failure::{Severity, Unread};
use crate::label::Label;
use crate::process::reply::reply;
use crate::process::{
    Context, ExitReason, Node, ProcessId, ProcessSpec, Signal, SpawnError, StartInfo,
};
use crate::runtime::audit::FailureEvidence;
use crate::runtime::{BoxFuture, Clock, Entropy, Timestamp};
use crate::sync::{Mutex, yield_now};

/// The slot through which a supervisor passes a start error to its caller.
pub(super) type StartErrorSlot = Arc<Mutex<Option<StartError>>>;

/// The maximum number of inputs of one kind handled per turn.
const BATCH: usize = 256;

/// The number of turns after which the driver yields to other tasks.
const TURNS: usize = 16;

/// The maximum number of consecutive turns for which a backlog defers the deadline: enough
/// to handle the exit of every process.
const DEFERRALS_MAX: usize = <Node>::PROCESSES_MAX / BATCH + 1;

/// A state machine and the resources that its effects act on.
pub(super) struct Driver<M: Machine<Factory>> {
    context: Context,
    machine: M,
    requests: RequestReceiver<M::Call>,
    acknowledgements: Acknowledgements,
    timer: Option<(Timestamp, BoxFuture<'static, ()>)>,
    /// The number of consecutive turns that have deferred the deadline.
    deferrals: usize,
    bulk_stop: Option<BulkStop>,
    /// The supervisor's handle, sent with the start acknowledgement.
    ready: Option<StartInfo>,
    error: Option<StartErrorSlot>,
    listener: Option<Arc<dyn Listener>>,
    /// The failure that the next reply returns to its caller.
    returned: Option<Unread<()>>,
    exit_reason: Option<ExitReason>,
}

impl<M: Machine<Factory> + Send + Unpin> Driver<M> {
    /// Creates a driver that acknowledges its start with `ready` once all initial children
    /// have started.
    pub(super) fn new(
        context: Context,
        machine: M,
        requests: RequestReceiver<M::Call>,
        ready: StartInfo,
        error: Option<StartErrorSlot>,
    ) -> Self {
        Self {
            context,
            machine,
            requests,
            acknowledgements: Acknowledgements::default(),
            timer: None,
            deferrals: 0,
            bulk_stop: None,
            ready: Some(ready),
            error,
            listener: None,
            returned: None,
            exit_reason: None,
        }
    }

    /// Calls `listener` for each event.
    pub(super) fn listener(mut self, listener: Option<Arc<dyn Listener>>) -> Self {
        self.listener = listener;
        self
    }

    /// Runs the state machine to completion and returns the exit reason.
    pub(super) async fn run(mut self) -> ExitReason {
        let supervises = FailureEvidence::Supervises(self.context.id());
        self.context.runtime().attest_failure(supervises);
        self.feed(Input::Begin);
        loop {
            for _ in 0..self.context.runtime().threshold("supervisor.turns", TURNS) {
                if let Some(reason) = self.exit_reason.take() {
                    self.requests.record_exit(&reason);
                    return reason;
                }
                poll_fn(|task| self.take_turn(task)).await;
            }
            // Under load the loop never waits: yield, so that other tasks can run.
            yield_now().await;
        }
    }

    /// Handles signals, acknowledgements, requests and the deadline, in that order. Returns
    /// `Pending` if none is ready.
    fn take_turn(&mut self, task: &mut task::Context<'_>) -> Poll<()> {
        let mut progress = Poll::Pending;
        let mut has_backlog = false;
        let batch = self.context.runtime().threshold("supervisor.turn", BATCH);
        for handled in 1..=batch {
            let Poll::Ready(signal) = pin!(self.context.signal()).poll(task) else {
                break;
            };
            progress = Poll::Ready(());
            has_backlog |= handled == batch;
            self.receive(signal);
        }
        for handled in 1..=batch {
            let Some((process, start)) = self.acknowledgements.next(task.waker()) else {
                break;
            };
            progress = Poll::Ready(());
            has_backlog |= handled == batch;
            self.feed(Input::Acknowledged(process, start));
        }
        // A child whose exit or acknowledgement is in the backlog has not timed out. Requests
        // wait too, because they could add to the backlog.
        let is_due = has_backlog && self.is_due();
        if is_due && self.deferrals < DEFERRALS_MAX {
            self.deferrals += 1;
            return Poll::Ready(());
        }
        self.deferrals = 0;
        for _ in 0..batch {
            let Some(call) = self.requests.next(task.waker()) else {
                break;
            };
            progress = Poll::Ready(());
            self.feed(Input::Call(call));
        }
        if (is_due || !has_backlog) && self.poll_deadline(task).is_ready() {
            progress = Poll::Ready(());
            self.feed(Input::Tick);
        }
        if self.exit_reason.is_some() {
            return Poll::Ready(());
        }
        progress
    }

    fn receive(&mut self, signal: Signal) {
        match signal {
            // As in OTP, a supervisor ignores the exits of linked processes. Its parent's
            // exit terminates it regardless.
            Signal::Exit { linked: true, .. } | Signal::Down { .. } => {}
            Signal::Exit {
                linked: false,
                reason,
                ..
            } => self.feed(Input::Exit(reason)),
            Signal::ChildExited { process, reason } => {
                // The child may have acknowledged its start just before it exited.
                if let Some(start) = self.acknowledgements.close(process) {
                    self.feed(Input::Acknowledged(process, start));
                }
                if let Some(details) = self.limit_exceeded(process) {
                    self.feed(Input::LimitExceeded(process, details));
                }
                self.feed(Input::Exited(process, reason));
            }
        }
    }

    /// Returns the details if a nested supervisor exceeded its restart limit.
    fn limit_exceeded(&self, process: ProcessId) -> Option<Label> {
        NestedRef::find(self.machine.info(process)?)?.limit_exceeded()
    }

    fn is_due(&self) -> bool {
        let deadline = self.machine.deadline();
        deadline.is_some_and(|deadline| deadline <= self.context.runtime().now())
    }

    fn poll_deadline(&mut self, task: &mut task::Context<'_>) -> Poll<()> {
        let clock = self.context.runtime();
        let Some(deadline) = self.machine.deadline() else {
            self.timer = None;
            return Poll::Pending;
        };
        if deadline <= clock.now() {
            self.timer = None;
            return Poll::Ready(());
        }
        let timer = match &mut self.timer {
            Some((set, timer)) if *set == deadline => timer,
            stale => {
                let timer = Box::pin(clock.sleep_until(deadline));
                &mut stale.insert((deadline, timer)).1
            }
        };
        timer.as_mut().poll(task)
    }

    /// Feeds an input to the state machine and executes the resulting effects.
    fn feed(&mut self, input: Input<M::Call>) {
        if self.exit_reason.is_some() {
            // The supervisor has finished.
            return;
        }
        let mut effects = VecDeque::new();
        let began = self.handle(input, &mut effects);
        let mut signalled = 0;
        while let Some(effect) = effects.pop_front() {
            signalled += usize::from(matches!(&effect, Effect::Stop(step) if !step.kills));
            if let Some(spawned) = self.perform(effect) {
                self.handle(spawned, &mut effects);
            }
        }
        if let Some(bulk_stop) = BulkStop::for_children(signalled, &self.context) {
            self.bulk_stop = Some(bulk_stop);
            let took = self.context.runtime().now().since(began);
            self.machine.extend_timeouts(took);
        }
    }

    /// Passes an input to the state machine, and returns the time at which it did.
    fn handle(
        &mut self,
        input: Input<M::Call>,
        effects: &mut VecDeque<Effect<Factory>>,
    ) -> Timestamp {
        let runtime = self.context.runtime();
        let path = self.context.path();
        let env = Env {
            now: runtime.now(),
            // Use a separate random stream per sample, so that samples are independent.
            random: &|child, ordinal| {
                let label = format!("supervision/{path}/{child}/{ordinal}");
                runtime.stream(&label).unit()
            },
            has_outage: &|| self.listener.as_deref().is_some_and(Listener::has_outage),
            capacity: &|| super::client::capacity(self.context.node()),
        };
        let mut fx = Vec::new();
        runtime.mark("a supervisor takes", &input);
        self.machine.handle(input, &env, &mut fx);
        for effect in &fx {
            runtime.mark("a supervisor performs", effect);
        }
        effects.extend(fx);
        env.now
    }

    fn perform(&mut self, effect: Effect<Factory>) -> Option<Input<M::Call>> {
        match effect {
            Effect::Spawn(spawn) => {
                let key = spawn.key;
                return Some(Input::Spawned(key, self.spawn(spawn)));
            }
            Effect::Stop(step) => {
                let bulk_stop = self.bulk_stop.as_ref();
                if !bulk_stop.is_some_and(|bulk_stop| bulk_stop.skips(&step, &self.context)) {
                    step.execute(&self.context, |event| self.emit(event));
                }
            }
            Effect::Emit(event) => self.emit(event),
            Effect::Settle(failure, handling) => self.settle(failure, handling),
            Effect::Notify { to, from, reason } => {
                self.context.node().signal_peer_exit(from, to, &reason);
            }
            Effect::Respond(response) => response.send(&mut self.returned),
            Effect::ReportOverload => drop(report_overload(self.context.node())),
            Effect::RecordLimitExceeded(details) => self.requests.record_limit_exceeded(details),
            Effect::Ready => {
                if let Some(ready) = self.ready.take() {
                    self.context.ready_with(ready);
                }
            }
            Effect::StartFailed(error) => {
                if let Some(listener) = &self.listener {
                    listener.on_failed_start(error);
                }
            }
            Effect::Exit(reason, error) => {
                if let Some(StartError::ChildFailed { reason, .. }) = &error {
                    let node = self.context.node();
                    node.record_failed_start(self.context.id(), reason);
                }
                if let (Some(slot), Some(error)) = (&self.error, error) {
                    *slot.lock() = Some(error);
                }
                self.exit_reason = Some(reason);
            }
        }
        None
    }

    fn emit(&self, event: SupervisionEvent) {
        let event = Event::Supervision(event);
        self.context.emit(&event);
        if let (Some(listener), Event::Supervision(event)) = (&self.listener, &event) {
            listener.on_event(&self.context, event);
        }
    }

    fn spawn(&mut self, spawn: Spawn<Factory>) -> Result<ProcessId, SpawnError> {
        let mut spec = ProcessSpec::new(spawn.name).trap_exit(spawn.trap_exit);
        if let Some(system) = spawn.system {
            spec = spec.system(system);
        }
        let factory = spawn.factory;
        // The closure drops the factory, so that the running body does not keep it.
        let body = move |context| factory.make(context);
        if !spawn.acknowledged {
            return self.context.spawn(spec, None, body);
        }
        let (sender, receiver) = reply();
        let process = self.context.spawn(spec, Some(sender), body)?;
        self.acknowledgements.expect(process, receiver);
        Ok(process)
    }

    fn settle(&mut self, failure: ChildFailed, handling: Handling) {
        let concern = failure.concern(self.context.path());
        let is_logged = failure.is_logged();
        let Err(failure) = self.context.track_failure::<Infallible, _>(Err(failure));
        let failure = failure.about([concern]);
        match handling {
            Handling::Report(Severity::Warning) if is_logged => {
                failure.report_logged(Severity::Warning);
            }
            Handling::Report(severity) => failure.report(severity),
            Handling::ReturnToCaller => self.returned = Some(failure.into_unread().map(drop)),
            // The exit reason carries the same information.
            Handling::Escalate => drop(failure.escalate()),
        }
    }
}

/// A killed supervisor may have read exits that it has yet to handle. No other process reports them.
impl<M: Machine<Factory>> Drop for Driver<M> {
    fn drop(&mut self) {
        for failure in self.machine.deferred_failures() {
            let concern = failure.concern(self.context.path());
            let Err(failure) = self.context.track_failure::<Infallible, _>(Err(failure));
            failure.about([concern]).report(Severity::Error);
        }
    }
}

/// An observer of a static supervisor's events, called in order inside the supervisor's
/// process.
///
/// Implementations must not block or panic, because they run inline in the supervisor.
pub(crate) trait Listener: Send + Sync {
    /// Called when the supervisor's process starts, before its children do.
    fn on_start(&self, context: &Context, supervisor: &SupervisorRef);

    /// Called immediately after each event is emitted.
    fn on_event(&self, context: &Context, event: &SupervisionEvent);

    /// Returns `true` if the children that have started must keep running after a failed start,
    /// until the supervisor receives an exit signal.
    fn outlasts_failed_start(&self) -> bool {
        false
    }

    /// Called when the supervisor begins to wait for that signal.
    fn on_failed_start(&self, _error: StartError) {}

    /// Returns `true` while a service that the children depend on is down, so that their
    /// failures are expected.
    fn has_outage(&self) -> bool {
        false
    }
}
