//! The state machine of a static supervisor: ordered children under a strategy.
//!
//! As in OTP, it performs one [`Operation`] at a time: while children are stopped and
//! started, exits of other children and mutating calls are queued. Unlike in OTP, read-only
//! calls are served during an operation, and an exit signal interrupts it.

use std::collections::VecDeque;
use std::time::Duration;

use super::decision::{self, ExitAction};
use super::lifecycle::{ChildLifecycle, ExitKind, RestartDecision, StartOutcome};
use super::operation::{Operation, Purpose};
use super::static_call::{CancelledStart, StaticRequest};
use super::table::{ChildKey, State};
use super::{Effect, Env, Handling, Input, Machine, Response};
use crate::event::SupervisionEvent;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId, StartInfo};
use crate::runtime::Timestamp;
use crate::supervision::child_info::StartedChild;
use crate::supervision::error::{
    CallError, ChildFailed, RestartChildError, RestartGroupError, StartChildError, StartError,
};
use crate::supervision::policy::{ChildPolicy, SupervisorFlags};
use crate::types::{Restart, Strategy};

/// A static supervisor.
pub(crate) struct StaticMachine<F> {
    pub(super) lifecycle: ChildLifecycle<F>,
    pub(super) flags: SupervisorFlags,
    /// The initial children.
    initial_children: Vec<(ChildPolicy, F)>,
    pub(super) operation: Option<Operation>,
    /// Children that exited on their own during an operation. An entry is skipped if the
    /// operation has since stopped or restarted the child.
    exited: VecDeque<ChildKey>,
    /// A child that a caller stops while a restart is starting it.
    pub(super) cancelled_start: Option<CancelledStart>,
    /// Calls queued until the operation completes; at most
    /// [`CAPACITY`](super::CAPACITY).
    pub(super) waiting: VecDeque<StaticRequest<F>>,
    /// Whether due restarts run before queued calls. Alternates so that neither starves.
    restarts_next: bool,
    /// See [`Purpose::StartFailed`].
    pub(crate) outlasts_failed_start: bool,
}

impl<F: Clone> StaticMachine<F> {
    pub(crate) fn new(
        supervisor: ProcessId,
        flags: SupervisorFlags,
        initial_children: Vec<(ChildPolicy, F)>,
    ) -> Self {
        Self {
            lifecycle: ChildLifecycle::new(supervisor),
            flags,
            initial_children,
            operation: None,
            exited: VecDeque::new(),
            cancelled_start: None,
            waiting: VecDeque::new(),
            restarts_next: false,
            outlasts_failed_start: false,
        }
    }

    /// Delays restarts above the limit during an outage, instead of shutting down.
    pub(crate) const fn tolerate_outages(&mut self) {
        self.lifecycle.tolerates_outages = true;
    }

    /// Returns the purpose of the current operation, if there is one.
    fn purpose(&self) -> Option<&Purpose> {
        self.operation.as_ref().map(|operation| &operation.purpose)
    }

    /// Returns `true` if the supervisor is shutting down.
    pub(super) fn is_stopping(&self) -> bool {
        matches!(self.purpose(), Some(Purpose::Shutdown(..)))
    }

    fn begin(&mut self, fx: &mut Vec<Effect<F>>) {
        for (policy, factory) in std::mem::take(&mut self.initial_children) {
            let label = policy.id.clone();
            self.lifecycle.add(policy, label, factory, fx);
        }
        let starts = self.lifecycle.children.keys();
        self.operation = Some(Operation::new(Purpose::Begin).start(starts));
    }

    /// Interrupts the current operation, stops all children and exits.
    pub(super) fn shut_down(&mut self, reason: ExitReason, fx: &mut Vec<Effect<F>>) {
        // A second request must not replace the reason, or interrupt the stops that have begun.
        if self.is_stopping() {
            return;
        }
        let error = match self.purpose() {
            Some(Purpose::StartFailed(error)) => Some(error.clone()),
            _ => None,
        };
        let reason = error.as_ref().map_or(reason, |error| {
            ExitReason::Shutdown(Some(error.to_string().into()))
        });
        // The callers are rejected now, because no operation runs after the shutdown.
        let abandoned = self.operation.take();
        let abandoned =
            abandoned.and_then(|operation| operation.purpose.abandon(CallError::Stopping));
        fx.extend(abandoned.map(Effect::Respond));
        for request in std::mem::take(&mut self.waiting) {
            let rejection = request.call.reject(CallError::Stopping);
            fx.extend(rejection.map(Effect::Respond));
        }
        fx.push(Effect::Emit(SupervisionEvent::SupervisorStopping {
            supervisor: self.lifecycle.supervisor,
            reason: reason.clone(),
        }));
        // Children stop in reverse start order, because each may depend on the earlier ones.
        let stops = self.lifecycle.children.keys().rev();
        self.operation = Some(Operation::new(Purpose::Shutdown(reason, error)).stop(stops));
    }

    pub(super) fn stop_if_all_stopped(&mut self, fx: &mut Vec<Effect<F>>) {
        if self.flags.stop_when_all_ended && decision::all_stopped(&self.lifecycle.children) {
            self.shut_down(ExitReason::SHUTDOWN, fx);
        }
    }

    /// Advances until the next step needs an input.
    fn run(&mut self, env: &Env<'_>, fx: &mut Vec<Effect<F>>) {
        loop {
            let progressed = match self.operation {
                Some(_) => self.step(env, fx),
                None => self.next_work(env, fx),
            };
            if !progressed {
                return;
            }
        }
    }

    /// Performs one step of the operation. Returns `false` if it needs an input.
    fn step(&mut self, env: &Env<'_>, fx: &mut Vec<Effect<F>>) -> bool {
        let Some(operation) = &mut self.operation else {
            return true;
        };
        if let Some(key) = operation.stops.front().copied() {
            if !self.stop_step(key, env, fx) {
                return false;
            }
            if let Some(operation) = &mut self.operation {
                operation.stops.pop_front();
            }
            return true;
        }
        if let Some(key) = operation.starts.front().copied() {
            return self.start_step(key, fx);
        }
        self.finish(fx)
    }

    /// Returns `true` if the child is stopped, and otherwise ensures that it is stopping.
    fn stop_step(&mut self, key: ChildKey, env: &Env<'_>, fx: &mut Vec<Effect<F>>) -> bool {
        match self.lifecycle.children.state(key).cloned() {
            None => return true,
            Some(State::Stopped) => {}
            Some(State::Restarting) => {
                self.lifecycle.children.set_stopped(key);
                if matches!(self.purpose(), Some(Purpose::TerminateChild(..))) {
                    self.lifecycle.restart_cancelled(key, fx);
                }
            }
            Some(State::Exited {
                process, reason, ..
            }) => {
                // The child exited on its own during the operation. The operation
                // supersedes its restart, but its failure is still reported.
                self.lifecycle.children.set_stopped(key);
                if reason.is_abnormal() {
                    let child = self.lifecycle.label(key);
                    let failure = ChildFailed::Ended {
                        child,
                        process,
                        reason,
                    };
                    let severity = if self.is_stopping() {
                        Severity::Error
                    } else {
                        Severity::Warning
                    };
                    fx.push(Effect::Settle(failure, Handling::Report(severity)));
                }
            }
            // This child may depend on the next one, which must keep running until this exit.
            Some(State::Starting { .. } | State::Running { .. }) => {
                self.stop(key, env, fx);
                return false;
            }
            Some(State::Spawning | State::Stopping { .. }) => return false,
        }
        let child = self.lifecycle.children.get(key);
        let temporary = child.is_some_and(|child| child.policy.restart == Restart::Temporary);
        if temporary && !self.is_stopping() {
            self.lifecycle.discard(key, fx);
        }
        true
    }

    /// Starts the child if it is stopped. Returns `false` while it is starting.
    fn start_step(&mut self, key: ChildKey, fx: &mut Vec<Effect<F>>) -> bool {
        match self.lifecycle.children.state(key) {
            Some(State::Stopped) => {
                self.lifecycle.start(key, fx);
                false
            }
            Some(State::Spawning | State::Starting { .. } | State::Stopping { .. }) => false,
            Some(State::Running { .. } | State::Exited { .. } | State::Restarting) | None => {
                if let Some(operation) = &mut self.operation {
                    operation.starts.pop_front();
                }
                true
            }
        }
    }

    /// Completes the operation. Returns `false` if the supervisor exits as a result.
    fn finish(&mut self, fx: &mut Vec<Effect<F>>) -> bool {
        let Some(operation) = self.operation.take() else {
            return true;
        };
        match operation.purpose {
            Purpose::Begin => {
                fx.push(Effect::Ready);
                self.stop_if_all_stopped(fx);
            }
            Purpose::StartFailed(_) => {
                self.operation = Some(operation);
                return false;
            }
            Purpose::Restart => self.stop_if_all_stopped(fx),
            Purpose::RestartGroup(reply) => {
                fx.push(Effect::respond(reply, Ok(())));
                self.stop_if_all_stopped(fx);
            }
            // `complete_start` replies to these callers.
            Purpose::StopSiblings | Purpose::StartChild(_) | Purpose::RestartChild(_) => {}
            Purpose::TerminateChild(done, reply) => {
                self.notify_peers(&done.policy, done.process, &ExitReason::SHUTDOWN, fx);
                let response = reply.map(|reply| Response::new(reply, Ok(())));
                fx.extend(response.map(Effect::Respond));
                if !done.siblings.is_empty() {
                    let children = &self.lifecycle.children;
                    let held = decision::held(self.flags.strategy, children, &done.siblings);
                    let free = done.siblings.into_iter().filter(|key| !held.contains(key));
                    self.operation = Some(Operation::new(Purpose::Restart).start(free));
                }
            }
            Purpose::Shutdown(reason, error) => {
                fx.push(Effect::Emit(SupervisionEvent::SupervisorStopped {
                    supervisor: self.lifecycle.supervisor,
                }));
                fx.push(Effect::Exit(reason, error));
                return false;
            }
        }
        true
    }

    /// Begins the next queued work. Returns `false` if there is none.
    fn next_work(&mut self, env: &Env<'_>, fx: &mut Vec<Effect<F>>) -> bool {
        // Exits precede calls, so that no call acts on a child whose exit has not been handled.
        if let Some(key) = self.exited.pop_front() {
            self.handle_exit(key, env, fx);
            return true;
        }
        // A due restart gets a turn after each request, so that requests cannot starve it.
        if self.restarts_next {
            self.restarts_next = false;
            if self.restart_due(env.now) {
                return true;
            }
        }
        let Some(request) = self.waiting.pop_front() else {
            return false;
        };
        self.restarts_next = true;
        self.perform(request, env, fx);
        true
    }

    /// Begins the restart that is due, if there is one.
    fn restart_due(&mut self, now: Timestamp) -> bool {
        let due = self.lifecycle.children.next_restart();
        let Some((_, key)) = due.filter(|(due, _)| *due <= now) else {
            return false;
        };
        self.begin_restart(key, Purpose::Restart);
        true
    }

    /// Handles a child that exited and is not restarted: notifies its peers, and shuts down
    /// the supervisor if configured to.
    pub(super) fn handle_final_exit(
        &mut self,
        policy: &ChildPolicy,
        label: &Label,
        process: Option<ProcessId>,
        reason: &ExitReason,
        fx: &mut Vec<Effect<F>>,
    ) {
        self.notify_peers(policy, process, reason, fx);
        let children = &self.lifecycle.children;
        if decision::shuts_down(self.flags.auto_shutdown, policy.significant, children) {
            fx.push(Effect::Emit(SupervisionEvent::AutoShutdown {
                supervisor: self.lifecycle.supervisor,
                child: label.clone(),
            }));
            self.shut_down(ExitReason::SHUTDOWN, fx);
        } else if self.operation.is_none() {
            self.stop_if_all_stopped(fx);
        }
    }

    /// Restarts a child and the siblings selected by the strategy. Siblings waiting for
    /// another child's restart are left for that restart to start.
    pub(super) fn begin_restart(&mut self, key: ChildKey, purpose: Purpose) {
        if self.lifecycle.children.state(key) == Some(&State::Restarting) {
            self.lifecycle.children.set_stopped(key);
        }
        let strategy = self.flags.strategy;
        let group = decision::group(strategy, &self.lifecycle.children, key);
        let held = decision::held(strategy, &self.lifecycle.children, &group);
        let stops = group.iter().rev().copied().collect::<Vec<_>>();
        let starts = group.into_iter().filter(|key| !held.contains(key));
        self.operation = Some(Operation::new(purpose).stop(stops).start(starts));
    }

    /// Handles an exit that was not requested.
    pub(super) fn handle_exit(&mut self, key: ChildKey, env: &Env<'_>, fx: &mut Vec<Effect<F>>) {
        let Some(child) = self.lifecycle.children.get(key) else {
            return;
        };
        let State::Exited {
            process,
            since,
            reason,
        } = child.state().clone()
        else {
            return;
        };
        let policy = child.policy.clone();
        let label = child.label.clone();
        let failure = ChildFailed::Ended {
            child: label.clone(),
            process,
            reason: reason.clone(),
        };
        let abnormal = reason.is_abnormal();
        match decision::exit_action(policy.restart, &reason) {
            ExitAction::Restart => {
                let uptime = env.now.since(since);
                let limits = (self.flags.limit, self.flags.backoff);
                match self
                    .lifecycle
                    .decide_restart(key, failure, uptime, limits, env, fx)
                {
                    RestartDecision::Restart(Duration::ZERO) => {
                        self.lifecycle.children.set_stopped(key);
                        self.begin_restart(key, Purpose::Restart);
                    }
                    RestartDecision::Restart(delay) => self.delay_restart(key, env.now + delay),
                    RestartDecision::ChildLimitExceeded => {
                        self.lifecycle.children.set_stopped(key);
                        self.handle_final_exit(&policy, &label, Some(process), &reason, fx);
                    }
                    RestartDecision::SupervisorLimitExceeded => {
                        self.lifecycle.children.set_stopped(key);
                        self.shut_down(ExitReason::SHUTDOWN, fx);
                    }
                }
            }
            ExitAction::Keep | ExitAction::Drop => {
                if abnormal {
                    fx.push(Effect::report_error(failure));
                }
                self.lifecycle.children.set_stopped(key);
                if policy.restart == Restart::Temporary {
                    self.lifecycle.discard(key, fx);
                }
                self.handle_final_exit(&policy, &label, Some(process), &reason, fx);
            }
        }
    }

    /// Handles the outcome of a start.
    pub(super) fn complete_start(
        &mut self,
        key: ChildKey,
        outcome: StartOutcome,
        env: &Env<'_>,
        fx: &mut Vec<Effect<F>>,
    ) {
        let current = self.operation.as_mut();
        let Some(operation) = current.filter(|current| current.starts.front() == Some(&key)) else {
            // The operation that began the start was interrupted.
            if let StartOutcome::Failed(reason) = outcome {
                let child = self.lifecycle.label(key);
                let failure = ChildFailed::Start { child, reason };
                fx.push(Effect::report_error(failure));
            }
            return;
        };
        operation.starts.pop_front();
        match outcome {
            StartOutcome::Started { process, info } => {
                self.respond_to_start(Ok(StartedChild { process, info }), fx);
            }
            StartOutcome::Ignored => {
                let child = self.lifecycle.children.get(key);
                if child.is_some_and(|child| child.policy.restart == Restart::Temporary) {
                    self.lifecycle.discard(key, fx);
                }
                self.respond_to_start(Err(None), fx);
            }
            StartOutcome::Failed(reason) => self.start_failed(key, reason, env, fx),
        }
    }

    /// Sends an exit signal to the peers of a child that exited and is not restarted.
    pub(super) fn notify_peers(
        &self,
        policy: &ChildPolicy,
        process: Option<ProcessId>,
        reason: &ExitReason,
        fx: &mut Vec<Effect<F>>,
    ) {
        let Some(from) = process else { return };
        for (_, sibling) in self.lifecycle.children.iter() {
            let is_peer = policy.peers.contains(&sibling.policy.id)
                || sibling.policy.peers.contains(&policy.id);
            if is_peer && let Some(to) = sibling.state().process() {
                let reason = reason.clone();
                fx.push(Effect::Notify { to, from, reason });
            }
        }
    }

    /// Schedules a child's restart, and immediately stops the siblings that will be
    /// restarted with it.
    fn delay_restart(&mut self, failed: ChildKey, due: Timestamp) {
        self.lifecycle.children.set_restarting(failed, due);
        if self.flags.strategy != Strategy::OneForOne {
            let group = decision::group(self.flags.strategy, &self.lifecycle.children, failed);
            let siblings = group.into_iter().rev().filter(|key| *key != failed);
            self.operation = Some(Operation::new(Purpose::StopSiblings).stop(siblings));
        }
    }

    /// Replies to the caller that requested the start, if any. `Err(None)` means that the
    /// child declined to start.
    fn respond_to_start(
        &mut self,
        result: Result<StartedChild, Option<ExitReason>>,
        fx: &mut Vec<Effect<F>>,
    ) {
        let Some(operation) = self.operation.take() else {
            return;
        };
        let has_failed = matches!(result, Err(Some(_)));
        let response = match operation.purpose {
            Purpose::StartChild(reply) => Response::new(
                reply,
                result.map_err(|reason| {
                    reason.map_or(StartChildError::Ignored, StartChildError::Failed)
                }),
            ),
            Purpose::RestartChild(reply) => Response::new(
                reply,
                result.map_err(|reason| {
                    reason.map_or(RestartChildError::Ignored, RestartChildError::Failed)
                }),
            ),
            Purpose::Begin
            | Purpose::Restart
            | Purpose::RestartGroup(_)
            | Purpose::StopSiblings
            | Purpose::TerminateChild(..)
            | Purpose::StartFailed(_)
            | Purpose::Shutdown(..) => {
                self.operation = Some(operation);
                return;
            }
        };
        fx.push(Effect::Respond(response.carries_failure(has_failed)));
    }

    fn start_failed(
        &mut self,
        key: ChildKey,
        reason: ExitReason,
        env: &Env<'_>,
        fx: &mut Vec<Effect<F>>,
    ) {
        let child = self.lifecycle.label(key);
        let failure = ChildFailed::Start {
            child: child.clone(),
            reason: reason.clone(),
        };
        match self.purpose() {
            Some(Purpose::Begin) => {
                fx.push(Effect::Settle(failure, Handling::Escalate));
                let error = StartError::ChildFailed { child, reason };
                self.operation = Some(Operation::new(Purpose::StartFailed(error.clone())));
                if self.outlasts_failed_start {
                    // The mailbox of an actor that will never start closes with its spec.
                    for key in Vec::from_iter(self.lifecycle.children.keys()) {
                        if let Some(State::Stopped) = self.lifecycle.children.state(key) {
                            self.lifecycle.discard(key, fx);
                        }
                    }
                    fx.push(Effect::StartFailed(error));
                } else {
                    self.shut_down(ExitReason::SHUTDOWN, fx);
                }
            }
            Some(Purpose::StartChild(_)) => {
                fx.push(Effect::Settle(failure, Handling::ReturnToCaller));
                self.lifecycle.discard(key, fx);
                self.respond_to_start(Err(Some(reason)), fx);
            }
            Some(Purpose::RestartChild(_)) => {
                fx.push(Effect::Settle(failure, Handling::ReturnToCaller));
                let child = self.lifecycle.children.get(key);
                if child.is_some_and(|child| child.policy.restart == Restart::Temporary) {
                    self.lifecycle.discard(key, fx);
                }
                self.respond_to_start(Err(Some(reason)), fx);
            }
            Some(Purpose::RestartGroup(_)) => {
                let operation = self.operation.as_mut();
                let purpose = operation
                    .map(|operation| std::mem::replace(&mut operation.purpose, Purpose::Restart));
                if let Some(Purpose::RestartGroup(reply)) = purpose {
                    let error = RestartGroupError::Failed {
                        child: child.clone(),
                        reason: reason.clone(),
                    };
                    fx.push(Effect::respond(reply, Err(error)));
                }
                self.retry_start(key, failure, &reason, env, fx);
            }
            Some(
                Purpose::Restart
                | Purpose::StopSiblings
                | Purpose::TerminateChild(..)
                | Purpose::StartFailed(_)
                | Purpose::Shutdown(..),
            )
            | None => self.retry_start(key, failure, &reason, env, fx),
        }
    }

    /// Schedules another attempt after a start failed during a restart. The attempt also
    /// counts as a restart.
    fn retry_start(
        &mut self,
        key: ChildKey,
        failure: ChildFailed,
        reason: &ExitReason,
        env: &Env<'_>,
        fx: &mut Vec<Effect<F>>,
    ) {
        // An upgrade can add a temporary child to a pending restart. It starts only once.
        if let Some(child) = self.lifecycle.children.get(key)
            && child.policy.restart == Restart::Temporary
        {
            let (policy, label, last) = (child.policy.clone(), child.label.clone(), child.last());
            fx.push(Effect::report_error(failure));
            self.lifecycle.discard(key, fx);
            return self.handle_final_exit(&policy, &label, last, reason, fx);
        }
        let limits = (self.flags.limit, self.flags.backoff);
        match self
            .lifecycle
            .decide_restart(key, failure, Duration::ZERO, limits, env, fx)
        {
            RestartDecision::Restart(delay) => {
                // The next attempt also starts the rest of the group. Queued calls are
                // served before it, as in OTP.
                let group = decision::group(self.flags.strategy, &self.lifecycle.children, key);
                let rest = self.operation.take().map(|operation| operation.starts);
                let mut rest = rest.unwrap_or_default();
                rest.retain(|other| !group.contains(other));
                if !rest.is_empty() {
                    // Siblings outside of the child's group start now: the next attempt does
                    // not start them.
                    let due = env.now + delay;
                    self.lifecycle.children.set_restarting(key, due);
                    self.operation = Some(Operation::new(Purpose::Restart).start(rest));
                } else if delay.is_zero() {
                    self.lifecycle.children.set_restarting(key, env.now);
                } else {
                    self.delay_restart(key, env.now + delay);
                }
            }
            RestartDecision::ChildLimitExceeded => {
                // Only this child is abandoned. Its siblings still start.
                let Some(child) = self.lifecycle.children.get(key) else {
                    return;
                };
                let policy = child.policy.clone();
                let label = child.label.clone();
                self.handle_final_exit(&policy, &label, child.last(), reason, fx);
            }
            RestartDecision::SupervisorLimitExceeded => {
                self.shut_down(ExitReason::SHUTDOWN, fx);
            }
        }
    }
}

impl<F: Clone> Machine<F> for StaticMachine<F> {
    type Call = StaticRequest<F>;

    fn handle(&mut self, input: Input<Self::Call>, env: &Env<'_>, fx: &mut Vec<Effect<F>>) {
        match input {
            Input::Begin => self.begin(fx),
            Input::Exit(reason) => self.shut_down(reason, fx),
            Input::Spawned(key, spawned) => {
                if let Some(outcome) = self.lifecycle.spawned(key, spawned, env.now, fx) {
                    self.complete_start(key, outcome, env, fx);
                }
            }
            Input::Acknowledged(process, start) => {
                if let Some((key, outcome)) =
                    self.lifecycle.acknowledged(process, start, env.now, fx)
                {
                    self.complete_start(key, outcome, env, fx);
                }
            }
            Input::LimitExceeded(process, details) => {
                self.lifecycle.limit_exceeded(process, details);
            }
            Input::Exited(process, reason) => match self.lifecycle.exited(process, reason, fx) {
                Some((key, ExitKind::Start(outcome))) => self.complete_start(key, outcome, env, fx),
                Some((key, ExitKind::Unrequested)) => self.exited.push_back(key),
                Some((key, ExitKind::Stopped)) => self.complete_cancelled_start(key, fx),
                None => {}
            },
            Input::Tick => {
                while self.lifecycle.enforce_timeout(env.now, fx) {}
                // A restart would replace the current operation, so it waits until that has
                // finished.
                if self.operation.is_none() {
                    self.restart_due(env.now);
                }
            }
            Input::Call(request) => self.handle_call(request, env, fx),
        }
        self.run(env, fx);
    }

    fn deferred_failures(&self) -> Vec<ChildFailed> {
        let mut failures = Vec::new();
        for (_, child) in self.lifecycle.children.iter() {
            if let State::Exited {
                process, reason, ..
            } = child.state()
                && reason.is_abnormal()
            {
                failures.push(ChildFailed::Ended {
                    child: child.label.clone(),
                    process: *process,
                    reason: reason.clone(),
                });
            }
        }
        failures
    }

    fn info(&self, process: ProcessId) -> Option<&StartInfo> {
        self.lifecycle.info(process)
    }

    fn deadline(&self) -> Option<Timestamp> {
        let children = &self.lifecycle.children;
        let limit = children.next_timeout().map(|(limit, _)| limit);
        // During an operation a due restart has to wait, so its time must not wake the
        // supervisor.
        if self.operation.is_some() {
            return limit;
        }
        let due = children.next_restart().map(|(due, _)| due);
        limit.into_iter().chain(due).min()
    }
}
