//! The state machine of a dynamic supervisor: independent children.
//!
//! Children start, restart and stop concurrently, so a slow child does not delay the
//! others.

use std::collections::BTreeMap;
use std::time::Duration;

use super::decision::{self, ExitAction};
use super::lifecycle::{ChildLifecycle, ExitKind, RestartDecision, StartOutcome};
use super::table::{ChildKey, State};
use super::{Effect, Env, Handling, Input, Machine, Reply, Response};
use crate::event::SupervisionEvent;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId, StartInfo};
use crate::runtime::Timestamp;
use crate::supervision::child_info::{ChildCount, ChildInfo, StartedChild};
use crate::supervision::error::{
    CallError, ChildFailed, ReconfigureError, StartChildError, TerminateChildError,
};
use crate::supervision::policy::{ChildPolicy, DynamicSupervisorFlags, RestartHints, validation};
use crate::types::{AutoShutdown, Strategy};

type StartReply = Reply<Result<StartedChild, StartChildError>>;
type TerminateReply = Reply<Result<(), TerminateChildError>>;

/// The way a caller identifies a child.
pub(crate) enum ChildSelector {
    Process(ProcessId),
    /// The id under which the child is listed.
    Id(Label),
}

/// A call and its reply channel.
pub(crate) enum DynamicCall<F> {
    Start(Box<ChildPolicy>, F, StartReply),
    Terminate {
        child: ChildSelector,
        /// The child that made the call, directly or through a descendant.
        caller: Option<ProcessId>,
        reply: TerminateReply,
    },
    Reconfigure(DynamicSupervisorFlags, Reply<Result<(), ReconfigureError>>),
    List(Reply<Vec<ChildInfo>>),
    Count(Reply<ChildCount>),
}

/// A dynamic supervisor.
pub(crate) struct DynamicMachine<F> {
    lifecycle: ChildLifecycle<F>,
    flags: DynamicSupervisorFlags,
    /// Callers waiting for a child's first start.
    starting: BTreeMap<ChildKey, StartReply>,
    /// Callers waiting for a child to exit. The first one for each child is never refused, because
    /// that child's exit may be what the others wait for.
    terminating: BTreeMap<ChildKey, Vec<TerminateReply>>,
    /// The number of those callers that were not the first; at most [`Env::capacity`].
    repeated_terminations: usize,
    stopping: Option<ExitReason>,
    /// The time added to every shutdown timeout.
    extension: Duration,
}

impl<F: Clone> DynamicMachine<F> {
    pub(crate) fn new(supervisor: ProcessId, flags: DynamicSupervisorFlags) -> Self {
        Self {
            lifecycle: ChildLifecycle::new(supervisor),
            flags,
            starting: BTreeMap::new(),
            terminating: BTreeMap::new(),
            repeated_terminations: 0,
            stopping: None,
            extension: Duration::ZERO,
        }
    }

    fn handle_call(&mut self, call: DynamicCall<F>, env: &Env<'_>, fx: &mut Vec<Effect<F>>) {
        match call {
            DynamicCall::Start(policy, factory, reply) => {
                if reply.is_awaited() {
                    self.start_child(*policy, factory, reply, fx);
                }
            }
            DynamicCall::Terminate {
                child,
                caller,
                reply,
            } => {
                if let Some((reply, result)) = self.terminate(&child, caller, reply, env, fx) {
                    fx.push(Effect::respond(reply, result));
                }
            }
            DynamicCall::Reconfigure(flags, reply) => {
                let result = self.reconfigure(flags, fx);
                fx.push(Effect::respond(reply, result));
            }
            DynamicCall::List(reply) => {
                fx.push(Effect::respond(reply, self.lifecycle.children.infos()));
            }
            DynamicCall::Count(reply) => {
                fx.push(Effect::respond(reply, self.lifecycle.children.count()));
            }
        }
    }

    fn start_child(
        &mut self,
        policy: ChildPolicy,
        factory: F,
        reply: StartReply,
        fx: &mut Vec<Effect<F>>,
    ) {
        let limit = self.flags.max_children;
        let checked = if self.stopping.is_some() {
            Err(CallError::Stopping.into())
        } else if self.lifecycle.children.len() >= limit {
            Err(StartChildError::MaxChildren { limit })
        } else {
            validation::dynamic_child(&policy).map_err(StartChildError::from)
        };
        if let Err(error) = checked {
            fx.push(Effect::respond(reply, Err(error)));
            return;
        }
        let number = self.lifecycle.children.next_key().0 + 1;
        let label = format!("{}#{number}", policy.id).into();
        let key = self.lifecycle.add(policy, label, factory, fx);
        self.starting.insert(key, reply);
        self.lifecycle.start(key, fx);
    }

    /// Stops a child. Returns `None` if the reply is deferred until the child exits.
    fn terminate(
        &mut self,
        child: &ChildSelector,
        caller: Option<ProcessId>,
        reply: TerminateReply,
        env: &Env<'_>,
        fx: &mut Vec<Effect<F>>,
    ) -> Option<(TerminateReply, Result<(), TerminateChildError>)> {
        if self.stopping.is_some() {
            return Some((reply, Err(CallError::Stopping.into())));
        }
        let found = match child {
            ChildSelector::Process(process) => self.lifecycle.children.by_process(*process),
            ChildSelector::Id(id) => self.lifecycle.children.by_label(id),
        };
        let is_repeated = found.is_some_and(|key| self.terminating.contains_key(&key));
        let found = found.and_then(|key| Some((key, self.lifecycle.children.state(key)?)));
        let result = match found {
            None => Err(TerminateChildError::NotFound),
            Some((key, State::Restarting)) => {
                self.lifecycle.restart_cancelled(key, fx);
                self.lifecycle.discard(key, fx);
                Ok(())
            }
            Some(_) if is_repeated && self.repeated_terminations >= (env.capacity)() => {
                fx.push(Effect::ReportOverload);
                Err(CallError::Overloaded {
                    limit: (env.capacity)(),
                }
                .into())
            }
            Some((key, state)) => {
                let is_caller = state.process().is_some() && state.process() == caller;
                if matches!(state, State::Starting { .. } | State::Running { .. }) {
                    self.lifecycle.stop(key, env.now, fx);
                }
                if is_caller {
                    // The child may wait for the reply before it exits.
                    return Some((reply, Err(CallError::WouldDeadlock.into())));
                }
                self.repeated_terminations += usize::from(is_repeated);
                self.terminating.entry(key).or_default().push(reply);
                return None;
            }
        };
        Some((reply, result))
    }

    fn reconfigure(
        &mut self,
        flags: DynamicSupervisorFlags,
        fx: &mut Vec<Effect<F>>,
    ) -> Result<(), ReconfigureError> {
        if self.stopping.is_some() {
            return Err(CallError::Stopping.into());
        }
        validation::dynamic_flags(&flags)?;
        self.flags = flags;
        fx.push(Effect::Emit(SupervisionEvent::SupervisorReconfigured {
            supervisor: self.lifecycle.supervisor,
            strategy: Strategy::OneForOne,
            intensity: flags.limit.intensity,
            period: flags.limit.period,
            auto_shutdown: AutoShutdown::Never,
        }));
        Ok(())
    }

    /// Stops all children concurrently, then exits.
    fn shut_down(&mut self, reason: ExitReason, now: Timestamp, fx: &mut Vec<Effect<F>>) {
        if self.stopping.is_some() {
            return;
        }
        fx.push(Effect::Emit(SupervisionEvent::SupervisorStopping {
            supervisor: self.lifecycle.supervisor,
            reason: reason.clone(),
        }));
        self.stopping = Some(reason);
        let keys = self.lifecycle.children.keys().rev().collect::<Vec<_>>();
        for key in keys {
            match self.lifecycle.children.state(key) {
                Some(State::Starting { .. } | State::Running { .. }) => {
                    self.lifecycle.stop(key, now, fx);
                }
                Some(State::Stopped | State::Exited { .. } | State::Restarting) => {
                    self.remove_child(key, fx);
                }
                Some(State::Spawning | State::Stopping { .. }) | None => {}
            }
        }
        self.exit_if_empty(fx);
    }

    fn exit_if_empty(&self, fx: &mut Vec<Effect<F>>) {
        if let (Some(reason), 0) = (&self.stopping, self.lifecycle.children.len()) {
            fx.push(Effect::Emit(SupervisionEvent::SupervisorStopped {
                supervisor: self.lifecycle.supervisor,
            }));
            fx.push(Effect::Exit(reason.clone(), None));
        }
    }

    /// Removes a child and replies to all callers waiting for it.
    fn remove_child(&mut self, key: ChildKey, fx: &mut Vec<Effect<F>>) {
        self.lifecycle.discard(key, fx);
        if let Some(reply) = self.starting.remove(&key) {
            let error = if self.stopping.is_some() {
                CallError::Stopping.into()
            } else {
                StartChildError::Failed(ExitReason::SHUTDOWN)
            };
            fx.push(Effect::respond(reply, Err(error)));
        }
        let callers = self.terminating.remove(&key).unwrap_or_default();
        self.repeated_terminations -= callers.len().saturating_sub(1);
        for reply in callers {
            fx.push(Effect::respond(reply, Ok(())));
        }
    }

    fn complete_start(
        &mut self,
        key: ChildKey,
        outcome: StartOutcome,
        env: &Env<'_>,
        fx: &mut Vec<Effect<F>>,
    ) {
        let reply = self.starting.remove(&key);
        let has_failed = matches!(outcome, StartOutcome::Failed(_));
        let response = match outcome {
            StartOutcome::Started { process, info } => Ok(StartedChild { process, info }),
            StartOutcome::Ignored => {
                self.remove_child(key, fx);
                Err(StartChildError::Ignored)
            }
            StartOutcome::Failed(reason) => {
                let failure = ChildFailed::Start {
                    child: self.lifecycle.label(key),
                    reason: reason.clone(),
                };
                if reply.is_some() {
                    fx.push(Effect::Settle(failure, Handling::ReturnToCaller));
                    self.remove_child(key, fx);
                } else if self.stopping.is_some() || self.terminating.contains_key(&key) {
                    fx.push(Effect::report_error(failure));
                    self.remove_child(key, fx);
                } else {
                    self.restart(key, failure, Duration::ZERO, true, env, fx);
                }
                Err(StartChildError::Failed(reason))
            }
        };
        if let Some(reply) = reply {
            let response = Response::new(reply, response).carries_failure(has_failed);
            fx.push(Effect::Respond(response));
        }
    }

    fn handle_exit(&mut self, key: ChildKey, env: &Env<'_>, fx: &mut Vec<Effect<F>>) {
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
        let abnormal = reason.is_abnormal();
        let action = decision::exit_action(child.policy.restart, &reason);
        let hints = child.policy.hints.as_ref();
        let is_finished = hints.is_some_and(RestartHints::is_finished);
        let failure = ChildFailed::Ended {
            child: child.label.clone(),
            process,
            reason,
        };
        match action {
            ExitAction::Restart if is_finished => {
                fx.push(Effect::Settle(failure, Handling::Report(Severity::Warning)));
                self.remove_child(key, fx);
            }
            ExitAction::Restart => {
                self.restart(key, failure, env.now.since(since), false, env, fx);
            }
            ExitAction::Keep | ExitAction::Drop => {
                if abnormal {
                    fx.push(Effect::report_error(failure));
                }
                self.remove_child(key, fx);
            }
        }
    }

    /// Restarts a child if the limits allow it. After a failed start (`is_retry`) the restart
    /// is scheduled even if there is no delay, so that queued calls are served first.
    fn restart(
        &mut self,
        key: ChildKey,
        failure: ChildFailed,
        uptime: Duration,
        is_retry: bool,
        env: &Env<'_>,
        fx: &mut Vec<Effect<F>>,
    ) {
        let lifecycle = &mut self.lifecycle;
        // The flags do not record whether the program has set the limit.
        lifecycle.tolerates_outages = self.flags.limit == DynamicSupervisorFlags::default().limit;
        let limits = (self.flags.limit, self.flags.backoff);
        match lifecycle.decide_restart(key, failure, uptime, limits, env, fx) {
            RestartDecision::Restart(Duration::ZERO) if !is_retry => {
                lifecycle.children.set_stopped(key);
                lifecycle.start(key, fx);
            }
            RestartDecision::Restart(delay) => {
                lifecycle.children.set_restarting(key, env.now + delay);
            }
            RestartDecision::ChildLimitExceeded => self.remove_child(key, fx),
            RestartDecision::SupervisorLimitExceeded => {
                self.remove_child(key, fx);
                self.shut_down(ExitReason::SHUTDOWN, env.now, fx);
            }
        }
    }

    /// Returns the earliest start or stop deadline.
    fn next_timeout(&self) -> Option<Timestamp> {
        let (limit, _) = self.lifecycle.children.next_timeout()?;
        Some(limit + self.extension)
    }

    fn tick(&mut self, now: Timestamp, fx: &mut Vec<Effect<F>>) {
        while self.next_timeout().is_some_and(|limit| limit <= now) {
            self.lifecycle.enforce_timeout(now, fx);
        }
        while let Some((due, key)) = self.lifecycle.children.next_restart() {
            if due > now {
                return;
            }
            self.lifecycle.children.set_stopped(key);
            self.lifecycle.start(key, fx);
        }
    }
}

impl<F: Clone> Machine<F> for DynamicMachine<F> {
    type Call = DynamicCall<F>;

    fn handle(&mut self, input: Input<Self::Call>, env: &Env<'_>, fx: &mut Vec<Effect<F>>) {
        match input {
            Input::Begin => fx.push(Effect::Ready),
            Input::Exit(reason) => self.shut_down(reason, env.now, fx),
            Input::Spawned(key, spawned) => {
                let was_stopping = self.stopping.is_some();
                if let Some(outcome) = self.lifecycle.spawned(key, spawned, env.now, fx) {
                    self.complete_start(key, outcome, env, fx);
                }
                if was_stopping {
                    // Its start had begun when the supervisor began to stop.
                    self.lifecycle.stop(key, env.now, fx);
                    self.exit_if_empty(fx);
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
            Input::Exited(process, reason) => {
                let was_stopping = self.stopping.is_some();
                match self.lifecycle.exited(process, reason, fx) {
                    Some((key, ExitKind::Start(outcome))) => {
                        self.complete_start(key, outcome, env, fx);
                    }
                    Some((key, ExitKind::Unrequested)) => self.handle_exit(key, env, fx),
                    Some((key, ExitKind::Stopped)) => self.remove_child(key, fx),
                    None => {}
                }
                if was_stopping {
                    self.exit_if_empty(fx);
                }
            }
            Input::Tick => self.tick(env.now, fx),
            Input::Call(call) => self.handle_call(call, env, fx),
        }
    }

    fn info(&self, process: ProcessId) -> Option<&StartInfo> {
        self.lifecycle.info(process)
    }

    fn deadline(&self) -> Option<Timestamp> {
        let due = self.lifecycle.children.next_restart().map(|(due, _)| due);
        self.next_timeout().into_iter().chain(due).min()
    }

    fn extend_timeouts(&mut self, by: Duration) {
        self.extension += by;
    }
}
