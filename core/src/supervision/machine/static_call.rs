//! The calls to a static supervisor.

use std::collections::VecDeque;

use super::operation::{Operation, Purpose, Termination};
use super::static_machine::StaticMachine;
use super::table::{Child, ChildKey, State};
use super::{Effect, Env, Reply, Response, decision};
use crate::event::SupervisionEvent;
use crate::label::Label;
use crate::process::{Descendant, ProcessId, StartInfo};
use crate::supervision::child_info::{ChildCount, ChildInfo, StartedChild};
use crate::supervision::error::{
    CallError, DeleteChildError, ReconfigureError, RestartChildError, RestartGroupError,
    StartChildError, TerminateChildError, WhichChildError,
};
use crate::supervision::policy::{ChildPolicy, SupervisorFlags, validation};
use crate::types::Strategy;

type TerminateReply = Reply<Result<(), TerminateChildError>>;

/// A child being stopped during its start, and the caller waiting for the stop.
pub(super) struct CancelledStart {
    key: ChildKey,
    reply: TerminateReply,
}

/// A call, and the caller's position in the tree if it is a descendant of the supervisor.
pub(crate) struct StaticRequest<F> {
    pub(crate) call: StaticCall<F>,
    pub(crate) caller: Option<Descendant>,
}

impl<F> StaticRequest<F> {
    /// Returns the child that made the call, directly or through a descendant.
    fn caller(&self) -> Option<ProcessId> {
        self.caller.map(|below| below.child)
    }
}

/// A call and its reply channel.
pub(crate) enum StaticCall<F> {
    Start(
        Box<ChildPolicy>,
        F,
        Reply<Result<StartedChild, StartChildError>>,
    ),
    Restart(Label, Reply<Result<StartedChild, RestartChildError>>),
    RestartGroup(Label, Reply<Result<(), RestartGroupError>>),
    Terminate(Label, TerminateReply),
    Delete(Label, Reply<Result<(), DeleteChildError>>),
    Reconfigure(SupervisorFlags, Reply<Result<(), ReconfigureError>>),
    Upgrade(
        SupervisorFlags,
        Vec<(ChildPolicy, F)>,
        Reply<Result<(), ReconfigureError>>,
    ),
    List(Reply<Vec<ChildInfo>>),
    Which(Label, Reply<Result<ChildInfo, WhichChildError>>),
    Handle(Label, Reply<Option<StartInfo>>),
    Count(Reply<ChildCount>),
}

impl<F> StaticCall<F> {
    /// Builds an error reply. Returns `None` for read-only calls, which are never rejected.
    pub(super) fn reject(self, error: CallError) -> Option<Response> {
        match self {
            Self::Start(_, _, reply) => Some(Response::new(reply, Err(error.into()))),
            Self::Restart(_, reply) => Some(Response::new(reply, Err(error.into()))),
            Self::RestartGroup(_, reply) => Some(Response::new(reply, Err(error.into()))),
            Self::Terminate(_, reply) => Some(Response::new(reply, Err(error.into()))),
            Self::Delete(_, reply) => Some(Response::new(reply, Err(error.into()))),
            Self::Reconfigure(_, reply) | Self::Upgrade(_, _, reply) => {
                Some(Response::new(reply, Err(error.into())))
            }
            Self::List(_) | Self::Which(..) | Self::Handle(..) | Self::Count(_) => None,
        }
    }

    /// Returns `true` if the caller is still waiting for the reply.
    fn is_awaited(&self) -> bool {
        match self {
            Self::Start(_, _, reply) => reply.is_awaited(),
            Self::Restart(_, reply) => reply.is_awaited(),
            Self::RestartGroup(_, reply) => reply.is_awaited(),
            Self::Terminate(_, reply) => reply.is_awaited(),
            Self::Delete(_, reply) => reply.is_awaited(),
            Self::Reconfigure(_, reply) | Self::Upgrade(_, _, reply) => reply.is_awaited(),
            Self::List(reply) => reply.is_awaited(),
            Self::Which(_, reply) => reply.is_awaited(),
            Self::Handle(_, reply) => reply.is_awaited(),
            Self::Count(reply) => reply.is_awaited(),
        }
    }
}

impl<F: Clone> StaticMachine<F> {
    /// Serves a read-only call immediately, and queues any other call.
    pub(super) fn handle_call(
        &mut self,
        request: StaticRequest<F>,
        env: &Env<'_>,
        fx: &mut Vec<Effect<F>>,
    ) {
        let StaticRequest { call, caller } = request;
        let children = &self.lifecycle.children;
        let find = |id: &Label| children.by_label(id).and_then(|key| children.get(key));
        let response = match call {
            StaticCall::List(reply) => Response::new(reply, children.infos()),
            StaticCall::Which(id, reply) => {
                let found = find(&id).map(Child::info);
                Response::new(reply, found.ok_or(WhichChildError::NotFound))
            }
            StaticCall::Handle(id, reply) => {
                let running =
                    find(&id).filter(|child| matches!(child.state(), State::Running { .. }));
                Response::new(reply, running.and_then(|child| child.info.clone()))
            }
            StaticCall::Count(reply) => Response::new(reply, children.count()),
            StaticCall::Start(..)
            | StaticCall::Restart(..)
            | StaticCall::RestartGroup(..)
            | StaticCall::Terminate(..)
            | StaticCall::Delete(..)
            | StaticCall::Reconfigure(..)
            | StaticCall::Upgrade(..) => {
                self.queue(StaticRequest { call, caller }, env, fx);
                return;
            }
        };
        fx.push(Effect::Respond(response));
    }

    /// Executes a call. No operation is in progress.
    pub(super) fn perform(
        &mut self,
        request: StaticRequest<F>,
        env: &Env<'_>,
        fx: &mut Vec<Effect<F>>,
    ) {
        if !request.call.is_awaited() {
            // The caller has dropped its future.
            return;
        }
        let caller = request.caller();
        match request.call {
            StaticCall::Start(policy, factory, reply) => {
                if let Err(error) = self.check_new(&policy) {
                    fx.push(Effect::respond(reply, Err(error)));
                    return;
                }
                let label = policy.id.clone();
                let key = self.lifecycle.add(*policy, label, factory, fx);
                self.operation = Some(Operation::new(Purpose::StartChild(reply)).start([key]));
            }
            StaticCall::Restart(id, reply) => match self.check_restart(&id) {
                Ok(key) => {
                    let operation = Operation::new(Purpose::RestartChild(reply));
                    self.operation = Some(operation.start([key]));
                }
                Err(error) => fx.push(Effect::Respond(Response::new(reply, Err(error)))),
            },
            StaticCall::RestartGroup(id, reply) => match self.lifecycle.children.by_label(&id) {
                Some(key) => {
                    self.begin_restart(key, Purpose::RestartGroup(reply));
                    if let Some(operation) = &mut self.operation {
                        operation.caller = caller;
                    }
                }
                None => {
                    let error = RestartGroupError::NotFound;
                    fx.push(Effect::respond(reply, Err(error)));
                }
            },
            StaticCall::Terminate(id, reply) => self.terminate(&id, reply, caller, fx),
            StaticCall::Delete(id, reply) => {
                let result = self.delete(&id, fx);
                fx.push(Effect::respond(reply, result));
            }
            StaticCall::Reconfigure(flags, reply) => {
                let result = self.reconfigure(flags, fx);
                fx.push(Effect::respond(reply, result));
            }
            StaticCall::Upgrade(flags, children, reply) => {
                let result = self.upgrade(flags, children, fx);
                fx.push(Effect::respond(reply, result));
            }
            // These are never queued.
            StaticCall::List(_)
            | StaticCall::Which(..)
            | StaticCall::Handle(..)
            | StaticCall::Count(_) => self.handle_call(request, env, fx),
        }
    }

    /// Begins stopping one child. The caller may be a descendant of that child.
    fn terminate(
        &mut self,
        id: &Label,
        reply: TerminateReply,
        caller: Option<ProcessId>,
        fx: &mut Vec<Effect<F>>,
    ) {
        let key = self.lifecycle.children.by_label(id);
        let found = key.and_then(|key| Some((key, self.lifecycle.children.get(key)?)));
        let Some((key, child)) = found else {
            let error = TerminateChildError::NotFound;
            fx.push(Effect::respond(reply, Err(error)));
            return;
        };
        let waits = *child.state() == State::Restarting;
        let mut siblings = Vec::new();
        if waits && self.flags.strategy != Strategy::OneForOne {
            siblings = decision::group(self.flags.strategy, &self.lifecycle.children, key);
            siblings.retain(|sibling| *sibling != key);
        }
        let termination = Termination {
            policy: child.policy.clone(),
            process: child.current_or_previous(),
            siblings,
        };
        let purpose = Purpose::TerminateChild(Box::new(termination), Some(reply));
        let mut operation = Operation::new(purpose).stop([key]);
        operation.caller = caller;
        self.operation = Some(operation);
    }

    /// Queues a call, unless its result is already known.
    fn queue(&mut self, request: StaticRequest<F>, env: &Env<'_>, fx: &mut Vec<Effect<F>>) {
        if self.is_stopping() {
            let rejection = request.call.reject(CallError::Stopping);
            fx.extend(rejection.map(Effect::Respond));
            return;
        }
        let Some(request) = self.cancel_start(request, env, fx) else {
            return;
        };
        if self.conflicts_with_restart(&request.call) {
            // The operation cannot change the result.
            self.perform(request, env, fx);
        } else if request.caller.is_some_and(|caller| self.waits_for(caller)) {
            let response = request.call.reject(CallError::WouldDeadlock);
            fx.extend(response.map(Effect::Respond));
        } else if self.waiting.len() >= (env.capacity)() {
            fx.push(Effect::ReportOverload);
            let error = CallError::Overloaded {
                limit: (env.capacity)(),
            };
            fx.extend(request.call.reject(error).map(Effect::Respond));
        } else {
            self.waiting.push_back(request);
        }
    }

    /// Returns `true` if the supervisor is waiting for the caller to start or exit.
    fn waits_for(&self, caller: Descendant) -> bool {
        let key = self.lifecycle.children.by_process(caller.child);
        match key.and_then(|key| self.lifecycle.children.state(key)) {
            Some(State::Starting { process, ignored }) if *process == caller.child => {
                *ignored || caller.is_starting
            }
            Some(State::Stopping { process, .. }) => *process == caller.child,
            Some(
                State::Stopped
                | State::Spawning
                | State::Starting { .. }
                | State::Running { .. }
                | State::Exited { .. }
                | State::Restarting,
            )
            | None => false,
        }
    }

    /// Begins stopping a child. Pending calls from the child or its descendants fail
    /// immediately, because the child may wait for the reply before it exits.
    pub(super) fn stop(&mut self, key: ChildKey, env: &Env<'_>, fx: &mut Vec<Effect<F>>) {
        let process = self.lifecycle.children.state(key).and_then(State::process);
        self.lifecycle.stop(key, env.now, fx);
        let Some(process) = process else { return };
        let error = CallError::WouldDeadlock;
        let waiting = std::mem::take(&mut self.waiting).into_iter();
        let (own, others): (VecDeque<_>, _) =
            waiting.partition(|request| request.caller() == Some(process));
        self.waiting = others;
        let rejected = own.into_iter();
        let rejected = rejected.filter_map(|request| request.call.reject(error));
        fx.extend(rejected.map(Effect::Respond));
        if let Some(operation) = &mut self.operation
            && operation.caller == Some(process)
        {
            fx.extend(operation.purpose.respond_early(error).map(Effect::Respond));
        }
    }

    /// Returns `true` if the call must be rejected because its child is being restarted. It
    /// is rejected immediately, so that the caller does not wait for a child that hangs
    /// during startup.
    fn conflicts_with_restart(&self, call: &StaticCall<F>) -> bool {
        let id = match call {
            StaticCall::Start(policy, ..) => &policy.id,
            StaticCall::Restart(id, _) | StaticCall::Delete(id, _) => id,
            StaticCall::Terminate(..)
            | StaticCall::RestartGroup(..)
            | StaticCall::Reconfigure(..)
            | StaticCall::Upgrade(..)
            | StaticCall::List(_)
            | StaticCall::Which(..)
            | StaticCall::Handle(..)
            | StaticCall::Count(_) => return false,
        };
        let key = self.lifecycle.children.by_label(id);
        key.is_some_and(|key| self.is_being_restarted(key))
    }

    /// Returns `true` if the current operation is restarting this child.
    fn is_being_restarted(&self, key: ChildKey) -> bool {
        self.operation.as_ref().is_some_and(|operation| {
            matches!(
                operation.purpose,
                Purpose::Restart | Purpose::RestartGroup(_)
            ) && operation.starts.contains(&key)
        })
    }

    /// Handles a request to stop a child that a restart is starting. Without this, a child
    /// that hangs during startup could not be stopped. Returns any other request unchanged.
    fn cancel_start(
        &mut self,
        request: StaticRequest<F>,
        env: &Env<'_>,
        fx: &mut Vec<Effect<F>>,
    ) -> Option<StaticRequest<F>> {
        let caller = request.caller;
        let StaticCall::Terminate(id, reply) = request.call else {
            return Some(request);
        };
        let key = self.lifecycle.children.by_label(&id);
        let key = key.filter(|key| {
            self.is_being_restarted(*key)
                && matches!(
                    self.lifecycle.children.state(*key),
                    Some(State::Starting { .. })
                )
        });
        match (key, &mut self.operation) {
            (Some(key), Some(operation)) => {
                operation.starts.pop_front();
                operation.stops.push_front(key);
                let process = self.lifecycle.children.state(key).and_then(State::process);
                self.lifecycle.restart_cancelled(key, fx);
                self.stop(key, env, fx);
                if caller.is_some_and(|caller| Some(caller.child) == process) {
                    let error = CallError::WouldDeadlock.into();
                    fx.push(Effect::respond(reply, Err(error)));
                } else {
                    self.cancelled_start = Some(CancelledStart { key, reply });
                }
                None
            }
            (None, _) | (_, None) => {
                let call = StaticCall::Terminate(id, reply);
                Some(StaticRequest { call, caller })
            }
        }
    }

    /// Replies to the caller that stopped a child during its start.
    pub(super) fn complete_cancelled_start(&mut self, stopped: ChildKey, fx: &mut Vec<Effect<F>>) {
        if let Some(cancelled) = self.cancelled_start.take_if(|start| start.key == stopped) {
            fx.push(Effect::respond(cancelled.reply, Ok(())));
        }
    }

    fn check_new(&self, policy: &ChildPolicy) -> Result<(), StartChildError> {
        let children = &self.lifecycle.children;
        let Some(key) = children.by_label(&policy.id) else {
            validation::child(policy, &self.flags)?;
            let is_sibling = |id: &Label| children.by_label(id).is_some();
            validation::peers(policy, is_sibling)?;
            validation::dependencies(policy, is_sibling)?;
            return Ok(());
        };
        match children.state(key).and_then(State::process) {
            Some(process) if !self.is_being_restarted(key) => {
                Err(StartChildError::AlreadyStarted(process))
            }
            // A child that is being restarted counts as present, not as started.
            Some(_) | None => Err(StartChildError::AlreadyPresent),
        }
    }

    fn check_restart(&self, id: &Label) -> Result<ChildKey, RestartChildError> {
        let key = self.lifecycle.children.by_label(id);
        let key = key.ok_or(RestartChildError::NotFound)?;
        if self.is_being_restarted(key) {
            return Err(RestartChildError::Restarting);
        }
        match self.lifecycle.children.state(key) {
            Some(State::Stopped) => Ok(key),
            Some(State::Restarting | State::Exited { .. }) => Err(RestartChildError::Restarting),
            Some(
                State::Spawning
                | State::Starting { .. }
                | State::Running { .. }
                | State::Stopping { .. },
            ) => Err(RestartChildError::Running),
            None => Err(RestartChildError::NotFound),
        }
    }

    fn delete(&mut self, id: &Label, fx: &mut Vec<Effect<F>>) -> Result<(), DeleteChildError> {
        let key = self.lifecycle.children.by_label(id);
        let key = key.ok_or(DeleteChildError::NotFound)?;
        if self.is_being_restarted(key) {
            return Err(DeleteChildError::Restarting);
        }
        match self.lifecycle.children.state(key) {
            Some(State::Stopped) => {
                self.lifecycle.discard(key, fx);
                Ok(())
            }
            Some(State::Restarting | State::Exited { .. }) => Err(DeleteChildError::Restarting),
            Some(
                State::Spawning
                | State::Starting { .. }
                | State::Running { .. }
                | State::Stopping { .. },
            ) => Err(DeleteChildError::Running),
            None => Err(DeleteChildError::NotFound),
        }
    }

    fn reconfigure(
        &mut self,
        flags: SupervisorFlags,
        fx: &mut Vec<Effect<F>>,
    ) -> Result<(), ReconfigureError> {
        for (_, child) in self.lifecycle.children.iter() {
            validation::child(&child.policy, &flags)?;
        }
        self.apply_flags(flags, fx)
    }

    fn apply_flags(
        &mut self,
        flags: SupervisorFlags,
        fx: &mut Vec<Effect<F>>,
    ) -> Result<(), ReconfigureError> {
        validation::flags(&flags)?;
        let children = &self.lifecycle.children;
        let before = decision::held(self.flags.strategy, children, &[]);
        let after = decision::held(flags.strategy, children, &[]);
        // These children were stopped for pending restarts that do not include them under
        // the new strategy.
        let free = before.difference(&after).copied();
        let free: Vec<_> = free
            .filter(|key| children.state(*key) == Some(&State::Stopped))
            .collect();
        if !free.is_empty() {
            self.operation = Some(Operation::new(Purpose::Restart).start(free));
        }
        // A changed limit is an explicit one.
        if flags.limit != self.flags.limit {
            self.lifecycle.tolerates_outages = false;
        }
        self.flags = flags;
        fx.push(Effect::Emit(SupervisionEvent::SupervisorReconfigured {
            supervisor: self.lifecycle.supervisor,
            strategy: flags.strategy,
            intensity: flags.limit.intensity,
            period: flags.limit.period,
            auto_shutdown: flags.auto_shutdown,
        }));
        Ok(())
    }

    /// Implements OTP's `code_change`. A spec with a known id replaces the old one without
    /// affecting its process, a spec with a new id is added but not started, and unlisted
    /// children are kept.
    fn upgrade(
        &mut self,
        flags: SupervisorFlags,
        children: Vec<(ChildPolicy, F)>,
        fx: &mut Vec<Effect<F>>,
    ) -> Result<(), ReconfigureError> {
        let table = &self.lifecycle.children;
        // Validate in the resulting order: replaced specs in place, new specs last.
        let existing = table.iter().map(|(_, child)| &child.policy);
        let new = |id: &Label| children.iter().find(|(policy, _)| policy.id == *id);
        let replaced = existing.map(|old| new(&old.id).map_or(old, |(policy, _)| policy));
        let is_new = |policy: &&ChildPolicy| table.by_label(&policy.id).is_none();
        let added = children.iter().map(|(policy, _)| policy).filter(is_new);
        validation::unique(children.iter().map(|(policy, _)| policy))?;
        let all = replaced.chain(added).collect::<Vec<_>>();
        validation::children(all.into_iter(), &flags)?;
        self.apply_flags(flags, fx)?;
        for (policy, factory) in children {
            match self.lifecycle.children.by_label(&policy.id) {
                Some(key) => self.lifecycle.replace_spec(key, policy, factory, fx),
                None => {
                    let label = policy.id.clone();
                    self.lifecycle.add(policy, label, factory, fx);
                }
            }
        }
        Ok(())
    }
}
