//! The state machine of a dynamic supervisor: independent children.
//!
//! Children start, restart and stop concurrently, so a slow child does not delay the
//! others.

use std::collections::BTreeMap;
use std::time::Duration;

use super::decision::{self, AfterEnd};
use super::lifecycle::{Budget, ChildLifecycle, End, StartOutcome};
use super::table::{ChildKey, State};
use super::{Answer, CAPACITY, Effect, Handling, Input, Machine, Moment, Reply};
use crate::event::SupervisionEvent;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId, StartInfo};
use crate::runtime::Timestamp;
use crate::supervision::child_info::{ChildCount, ChildInfo, StartedChild};
use crate::supervision::error::{
    CallError, ChildFailed, ReconfigureError, StartChildError, TerminateChildError,
};
use crate::supervision::policy::{ChildPolicy, DynamicSupervisorFlags, validation};
use crate::types::{AutoShutdown, Strategy};

type StartReply = Reply<Result<StartedChild, StartChildError>>;
type TerminateReply = Reply<Result<(), TerminateChildError>>;

/// The way a caller identifies a child.
pub(crate) enum ChildName {
    Process(ProcessId),
    /// The id under which the child is listed.
    Id(Label),
}

/// A call and its reply channel.
pub(crate) enum PoolCall<F> {
    Start(Box<ChildPolicy>, F, StartReply),
    Terminate {
        child: ChildName,
        /// The child that made the call, directly or through a descendant.
        caller: Option<ProcessId>,
        reply: TerminateReply,
    },
    Reconfigure(DynamicSupervisorFlags, Reply<Result<(), ReconfigureError>>),
    WhichAll(Reply<Vec<ChildInfo>>),
    Count(Reply<ChildCount>),
}

/// A dynamic supervisor.
pub(crate) struct Pool<F> {
    lifecycle: ChildLifecycle<F>,
    flags: DynamicSupervisorFlags,
    /// Callers waiting for a child's first start.
    starting: BTreeMap<ChildKey, StartReply>,
    /// Callers waiting for a child to exit; at most [`CAPACITY`] in total.
    terminating: BTreeMap<ChildKey, Vec<TerminateReply>>,
    terminating_calls: usize,
    stopping: Option<ExitReason>,
    /// The time added to every shutdown timeout.
    extension: Duration,
}

impl<F: Clone> Pool<F> {
    pub(crate) fn new(supervisor: ProcessId, flags: DynamicSupervisorFlags) -> Self {
        Self {
            lifecycle: ChildLifecycle::new(supervisor),
            flags,
            starting: BTreeMap::new(),
            terminating: BTreeMap::new(),
            terminating_calls: 0,
            stopping: None,
            extension: Duration::ZERO,
        }
    }

    fn take(&mut self, call: PoolCall<F>, moment: &Moment<'_>, fx: &mut Vec<Effect<F>>) {
        match call {
            PoolCall::Start(policy, factory, reply) => {
                if reply.is_awaited() {
                    self.start_child(*policy, factory, reply, fx);
                }
            }
            PoolCall::Terminate {
                child,
                caller,
                reply,
            } => {
                if let Some((reply, result)) = self.terminate(&child, caller, reply, moment, fx) {
                    fx.push(Effect::respond(reply, result));
                }
            }
            PoolCall::Reconfigure(flags, reply) => {
                let result = self.reconfigure(flags, fx);
                fx.push(Effect::respond(reply, result));
            }
            PoolCall::WhichAll(reply) => {
                fx.push(Effect::respond(reply, self.lifecycle.children.infos()));
            }
            PoolCall::Count(reply) => {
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
        child: &ChildName,
        caller: Option<ProcessId>,
        reply: TerminateReply,
        moment: &Moment<'_>,
        fx: &mut Vec<Effect<F>>,
    ) -> Option<(TerminateReply, Result<(), TerminateChildError>)> {
        if self.stopping.is_some() {
            return Some((reply, Err(CallError::Stopping.into())));
        }
        let found = match child {
            ChildName::Process(process) => self.lifecycle.children.of_process(*process),
            ChildName::Id(id) => self.lifecycle.children.labelled(id),
        };
        let found = found.and_then(|key| Some((key, self.lifecycle.children.state(key)?)));
        let result = match found {
            None => Err(TerminateChildError::NotFound),
            Some((key, State::Restarting)) => {
                self.lifecycle.restart_cancelled(key, fx);
                self.lifecycle.discard(key, fx);
                Ok(())
            }
            Some(_) if self.terminating_calls >= CAPACITY => {
                Err(CallError::Overloaded { limit: CAPACITY }.into())
            }
            Some((key, state)) => {
                let own = state.process().is_some() && state.process() == caller;
                if matches!(state, State::Starting { .. } | State::Running { .. }) {
                    self.lifecycle.stop(key, moment.now, fx);
                }
                if own {
                    // The child may wait for the reply before it exits.
                    return Some((reply, Err(CallError::WouldDeadlock.into())));
                }
                self.terminating_calls += 1;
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
        fx.push(Effect::Announce(SupervisionEvent::SupervisorReconfigured {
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
        fx.push(Effect::Announce(SupervisionEvent::SupervisorStopping {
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
                Some(State::Stopped | State::Ended { .. } | State::Restarting) => {
                    self.forget(key, fx);
                }
                Some(State::Spawning | State::Stopping { .. }) | None => {}
            }
        }
        self.end_if_empty(fx);
    }

    fn end_if_empty(&self, fx: &mut Vec<Effect<F>>) {
        if let (Some(reason), 0) = (&self.stopping, self.lifecycle.children.len()) {
            fx.push(Effect::Announce(SupervisionEvent::SupervisorStopped {
                supervisor: self.lifecycle.supervisor,
            }));
            fx.push(Effect::End(reason.clone(), None));
        }
    }

    /// Removes a child and replies to all callers waiting for it.
    fn forget(&mut self, key: ChildKey, fx: &mut Vec<Effect<F>>) {
        self.lifecycle.discard(key, fx);
        if let Some(reply) = self.starting.remove(&key) {
            let error = if self.stopping.is_some() {
                CallError::Stopping.into()
            } else {
                StartChildError::Failed(ExitReason::SHUTDOWN)
            };
            fx.push(Effect::respond(reply, Err(error)));
        }
        for reply in self.terminating.remove(&key).into_iter().flatten() {
            self.terminating_calls -= 1;
            fx.push(Effect::respond(reply, Ok(())));
        }
    }

    fn conclude_start(
        &mut self,
        key: ChildKey,
        outcome: StartOutcome,
        moment: &Moment<'_>,
        fx: &mut Vec<Effect<F>>,
    ) {
        let reply = self.starting.remove(&key);
        let has_failed = matches!(outcome, StartOutcome::Failed(_));
        let answer = match outcome {
            StartOutcome::Started { process, info } => Ok(StartedChild { process, info }),
            StartOutcome::Ignored => {
                self.forget(key, fx);
                Err(StartChildError::Ignored)
            }
            StartOutcome::Failed(reason) => {
                let failure = ChildFailed::Start {
                    child: self.lifecycle.label(key),
                    reason: reason.clone(),
                };
                if reply.is_some() {
                    fx.push(Effect::Settle(failure, Handling::ReturnToCaller));
                    self.forget(key, fx);
                } else if self.stopping.is_some() || self.terminating.contains_key(&key) {
                    fx.push(Effect::report_error(failure));
                    self.forget(key, fx);
                } else {
                    self.restart(key, failure, Duration::ZERO, true, moment, fx);
                }
                Err(StartChildError::Failed(reason))
            }
        };
        if let Some(reply) = reply {
            let answer = Answer::new(reply, answer).carries_failure(has_failed);
            fx.push(Effect::Answer(answer));
        }
    }

    fn own_end(&mut self, key: ChildKey, moment: &Moment<'_>, fx: &mut Vec<Effect<F>>) {
        let Some(child) = self.lifecycle.children.get(key) else {
            return;
        };
        let State::Ended {
            process,
            since,
            reason,
        } = child.state().clone()
        else {
            return;
        };
        let abnormal = reason.is_abnormal();
        let after = decision::after_end(child.policy.restart, &reason);
        let failure = ChildFailed::Ended {
            child: child.label.clone(),
            process,
            reason,
        };
        match after {
            AfterEnd::Restart => {
                self.restart(key, failure, moment.now.since(since), false, moment, fx);
            }
            AfterEnd::Keep | AfterEnd::Drop => {
                if abnormal {
                    fx.push(Effect::report_error(failure));
                }
                self.forget(key, fx);
            }
        }
    }

    /// Restarts a child if the limits allow it. After a failed start (`again`) the restart
    /// is scheduled even if there is no delay, so that queued calls are served first.
    fn restart(
        &mut self,
        key: ChildKey,
        failure: ChildFailed,
        ran: Duration,
        again: bool,
        moment: &Moment<'_>,
        fx: &mut Vec<Effect<F>>,
    ) {
        let limits = (self.flags.limit, self.flags.backoff);
        match self.lifecycle.budget(key, failure, ran, limits, moment, fx) {
            Budget::Restart(Duration::ZERO) if !again => {
                self.lifecycle.children.set_stopped(key);
                self.lifecycle.start(key, fx);
            }
            Budget::Restart(delay) => {
                let due = Some(moment.now + delay);
                self.lifecycle.children.change(key, State::Restarting, due);
            }
            Budget::ChildSpent => self.forget(key, fx),
            Budget::SupervisorSpent => {
                self.forget(key, fx);
                self.shut_down(ExitReason::SHUTDOWN, moment.now, fx);
            }
        }
    }

    /// Returns the earliest start or stop deadline.
    fn limit(&self) -> Option<Timestamp> {
        let (limit, _) = self.lifecycle.children.first_limit()?;
        Some(limit + self.extension)
    }

    fn tick(&mut self, now: Timestamp, fx: &mut Vec<Effect<F>>) {
        while self.limit().is_some_and(|limit| limit <= now) {
            self.lifecycle.enforce_limit(now, fx);
        }
        while let Some((due, key)) = self.lifecycle.children.first_due() {
            if due > now {
                return;
            }
            self.lifecycle.children.set_stopped(key);
            self.lifecycle.start(key, fx);
        }
    }
}

impl<F: Clone> Machine<F> for Pool<F> {
    type Call = PoolCall<F>;

    fn handle(&mut self, input: Input<Self::Call>, moment: &Moment<'_>, fx: &mut Vec<Effect<F>>) {
        match input {
            Input::Begin => fx.push(Effect::Ready),
            Input::Exit(reason) => self.shut_down(reason, moment.now, fx),
            Input::Spawned(key, spawned) => {
                let was_stopping = self.stopping.is_some();
                if let Some(outcome) = self.lifecycle.spawned(key, spawned, moment.now, fx) {
                    self.conclude_start(key, outcome, moment, fx);
                }
                if was_stopping {
                    // Its start had begun when the supervisor began to stop.
                    self.lifecycle.stop(key, moment.now, fx);
                    self.end_if_empty(fx);
                }
            }
            Input::Answered(process, start) => {
                if let Some((key, outcome)) =
                    self.lifecycle.answered(process, start, moment.now, fx)
                {
                    self.conclude_start(key, outcome, moment, fx);
                }
            }
            Input::GaveUp(process, why) => self.lifecycle.gave_up(process, why),
            Input::Ended(process, reason) => {
                let was_stopping = self.stopping.is_some();
                match self.lifecycle.ended(process, reason, fx) {
                    Some((key, End::Start(outcome))) => {
                        self.conclude_start(key, outcome, moment, fx);
                    }
                    Some((key, End::Own)) => self.own_end(key, moment, fx),
                    Some((key, End::Stopped)) => self.forget(key, fx),
                    None => {}
                }
                if was_stopping {
                    self.end_if_empty(fx);
                }
            }
            Input::Tick => self.tick(moment.now, fx),
            Input::Call(call) => self.take(call, moment, fx),
        }
    }

    fn info(&self, process: ProcessId) -> Option<&StartInfo> {
        self.lifecycle.info(process)
    }

    fn deadline(&self) -> Option<Timestamp> {
        let due = self.lifecycle.children.first_due().map(|(due, _)| due);
        self.limit().into_iter().chain(due).min()
    }

    fn extend_timeouts(&mut self, by: Duration) {
        self.extension += by;
    }
}
