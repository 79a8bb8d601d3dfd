//! Starting, stopping and restarting one child, for static and dynamic supervisors.

use std::time::Duration;

use super::stop_step::StopStep;
use super::table::{Child, ChildKey, Children, State, StopCause};
use super::{Effect, Env, Handling, Spawn, decision};
use crate::event::SupervisionEvent;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId, SpawnError, Start, StartInfo};
use crate::runtime::Timestamp;
use crate::supervision::error::ChildFailed;
use crate::supervision::policy::{
    Acknowledgement, Backoff, ChildKind, ChildPolicy, RestartLimit, Window,
};
use crate::types::{Restart, ShutdownPolicy};

/// The least delays before the restarts of a child whose name is unavailable.
const NAME_BACKOFF: Backoff = Backoff {
    base: Duration::from_millis(100),
    factor: 2.0,
    cap: Duration::from_secs(5),
    jitter: 0.0,
    reset_after: Duration::from_secs(5),
};

/// The outcome of a start.
#[derive(Debug)]
pub(super) enum StartOutcome {
    Started {
        process: ProcessId,
        info: Option<StartInfo>,
    },
    Ignored,
    Failed(ExitReason),
}

/// The meaning of a process exit for its child.
#[derive(Debug)]
pub(super) enum ExitKind {
    /// The child was starting.
    Start(StartOutcome),
    /// The child was being stopped.
    Stopped,
    /// The child exited on its own. It stays in [`State::Exited`] until the exit is handled.
    Unrequested,
}

/// The result of checking a restart against the restart limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RestartDecision {
    /// The restart is allowed after this delay.
    Restart(Duration),
    /// The child's own limit is exceeded.
    ChildLimitExceeded,
    /// The supervisor's limit is exceeded.
    SupervisorLimitExceeded,
}

/// The children of one supervisor, and their restarts.
pub(super) struct ChildLifecycle<F> {
    pub(super) supervisor: ProcessId,
    pub(super) children: Children<F>,
    /// Restarts that count against the supervisor's limit.
    pub(super) window: Window,
    /// Whether restarts are exempt from the supervisor's limit while the store or a name is
    /// unavailable.
    pub(super) tolerates_outages: bool,
}

impl<F: Clone> ChildLifecycle<F> {
    pub(super) fn new(supervisor: ProcessId) -> Self {
        Self {
            supervisor,
            children: Children::new(),
            window: Window::default(),
            tolerates_outages: false,
        }
    }

    /// Appends a child.
    pub(super) fn add(
        &mut self,
        policy: ChildPolicy,
        label: Label,
        factory: F,
        fx: &mut Vec<Effect<F>>,
    ) -> ChildKey {
        fx.push(self.added(&policy, label.clone(), self.children.len()));
        self.children.insert(policy, label, factory)
    }

    /// Replaces a child's spec.
    pub(super) fn replace_spec(
        &mut self,
        key: ChildKey,
        policy: ChildPolicy,
        factory: F,
        fx: &mut Vec<Effect<F>>,
    ) {
        fx.push(self.added(&policy, self.label(key), self.children.position(key)));
        let started = self.children.state(key).and_then(State::process).is_some();
        let retained = policy.restart != Restart::Temporary || !started;
        let factory = retained.then_some(factory);
        let is_held = decision::waits_for_dependency(&self.children, key);
        self.children.replace_spec(key, policy, factory, is_held);
    }

    /// Removes a child that has no process.
    pub(super) fn discard(&mut self, key: ChildKey, fx: &mut Vec<Effect<F>>) {
        if let Some(child) = self.children.remove(key) {
            fx.push(Effect::Emit(SupervisionEvent::ChildRemoved {
                supervisor: self.supervisor,
                child: child.label,
            }));
        }
    }

    /// Starts a child that has no process.
    pub(super) fn start(&mut self, key: ChildKey, fx: &mut Vec<Effect<F>>) {
        let Some(child) = self.children.get_mut(key) else {
            return;
        };
        let factory = match child.policy.restart {
            Restart::Permanent | Restart::Transient => child.factory.clone(),
            Restart::Temporary => child.factory.take(),
        };
        // A temporary child is removed when its process ends, so it starts only once.
        let factory = factory.expect("a child that is being started has a factory");
        fx.push(Effect::Spawn(Spawn {
            key,
            name: child.label.clone(),
            trap_exit: child.policy.trap_exit,
            system: child.policy.system,
            acknowledged: child.policy.acknowledgement != Acknowledgement::None,
            factory,
        }));
        self.children.set_state(key, State::Spawning, None);
    }

    /// Handles the result of [`Effect::Spawn`].
    pub(super) fn spawned(
        &mut self,
        key: ChildKey,
        spawned: Result<ProcessId, SpawnError>,
        now: Timestamp,
        fx: &mut Vec<Effect<F>>,
    ) -> Option<StartOutcome> {
        let child = self.children.get(key)?;
        match (spawned, child.policy.acknowledgement) {
            (Ok(process), Acknowledgement::None) => Some(self.started(key, process, None, now, fx)),
            (Ok(process), Acknowledgement::Within(limit)) => {
                let ignored = false;
                let deadline = limit.map(|limit| now + limit);
                let state = State::Starting { process, ignored };
                self.children.set_state(key, state, deadline);
                None
            }
            (Err(error), _) => {
                self.children.set_stopped(key);
                Some(self.start_failed(key, ExitReason::error(&error), fx))
            }
        }
    }

    /// Handles a child's acknowledging or declining its start. Returns `None` if the start
    /// is not complete.
    pub(super) fn acknowledged(
        &mut self,
        process: ProcessId,
        start: Start,
        now: Timestamp,
        fx: &mut Vec<Effect<F>>,
    ) -> Option<(ChildKey, StartOutcome)> {
        let key = self.children.by_process(process)?;
        let State::Starting {
            process: current,
            ignored: false,
        } = *self.children.state(key)?
        else {
            // The child is already being stopped.
            return None;
        };
        if current != process {
            return None;
        }
        match start {
            Start::Ready(info) => {
                if let Some(child) = self.children.get_mut(key) {
                    // Retained only for nested supervisors, whose handles can be queried.
                    child.info = if child.policy.kind == ChildKind::Supervisor {
                        info.clone()
                    } else {
                        None
                    };
                }
                Some((key, self.started(key, process, info, now, fx)))
            }
            Start::Ignored => {
                // The process must exit before the start deadline.
                let deadline = self.children.get(key)?.deadline();
                let ignored = true;
                let state = State::Starting { process, ignored };
                self.children.set_state(key, state, deadline);
                None
            }
            // The exit arrives as a separate input.
            Start::Exited(_) => None,
        }
    }

    /// Returns the start info of the nested supervisor that runs as `process`.
    pub(super) fn info(&self, process: ProcessId) -> Option<&StartInfo> {
        let child = self.children.get(self.children.by_process(process)?)?;
        // Until the child is running, `info` belongs to its previous process.
        let runs =
            matches!(child.state(), State::Running { process: runs, .. } if *runs == process);
        if runs { child.info.as_ref() } else { None }
    }

    /// Records why a nested supervisor exceeded its restart limit, just before it exits.
    pub(super) fn limit_exceeded(&mut self, process: ProcessId, details: Label) {
        let key = self.children.by_process(process);
        if let Some(child) = key.and_then(|key| self.children.get_mut(key)) {
            child.limit_exceeded = Some(details);
        }
    }

    /// Handles the exit of a child's process.
    pub(super) fn exited(
        &mut self,
        process: ProcessId,
        reason: ExitReason,
        fx: &mut Vec<Effect<F>>,
    ) -> Option<(ChildKey, ExitKind)> {
        let key = self.children.by_process(process)?;
        let state = self.children.state(key)?.clone();
        if state.process() != Some(process) {
            return None;
        }
        let expected = matches!(
            state,
            State::Stopping { .. } | State::Starting { ignored: true, .. }
        );
        fx.push(Effect::Emit(SupervisionEvent::ChildExited {
            supervisor: self.supervisor,
            child: self.label(key),
            process,
            reason: reason.clone(),
            expected,
        }));
        self.children.set_stopped(key);
        let kind = match state {
            State::Starting { ignored, .. } if ignored && !reason.is_abnormal() => {
                ExitKind::Start(self.start_ignored(key, fx))
            }
            State::Starting { .. } => ExitKind::Start(self.start_failed(key, reason, fx)),
            State::Stopping {
                cause: StopCause::StartTimedOut,
                ..
            } => {
                let message = "the start was not acknowledged in time";
                let reason = if decision::failed_while_stopping(&reason, true) {
                    ExitReason::failed(format!("{message}, and the child then failed: {reason}"))
                } else {
                    ExitReason::failed(message)
                };
                ExitKind::Start(self.start_failed(key, reason, fx))
            }
            State::Stopping {
                cause: StopCause::Requested(shutdown),
                killed,
                ..
            } => {
                self.report_stop(key, process, &reason, shutdown, killed, fx);
                ExitKind::Stopped
            }
            State::Running { since, .. } => {
                let state = State::Exited {
                    process,
                    since,
                    reason,
                };
                self.children.set_state(key, state, None);
                ExitKind::Unrequested
            }
            State::Stopped | State::Spawning | State::Exited { .. } | State::Restarting => {
                ExitKind::Stopped
            }
        };
        Some((key, kind))
    }

    /// Begins stopping a child that has a process and is not already stopping.
    pub(super) fn stop(&mut self, key: ChildKey, now: Timestamp, fx: &mut Vec<Effect<F>>) {
        let Some(shutdown) = self.children.get(key).map(|child| child.policy.shutdown) else {
            return;
        };
        self.begin_stop(key, shutdown, StopCause::Requested(shutdown), now, fx);
    }

    /// Emits the event for a cancelled restart.
    pub(super) fn restart_cancelled(&self, key: ChildKey, fx: &mut Vec<Effect<F>>) {
        fx.push(Effect::Emit(SupervisionEvent::RestartCancelled {
            supervisor: self.supervisor,
            child: self.label(key),
        }));
    }

    /// Kills the first child whose start or stop has timed out. Returns `false` if there is
    /// none.
    pub(super) fn enforce_timeout(&mut self, now: Timestamp, fx: &mut Vec<Effect<F>>) -> bool {
        let earliest = self.children.next_timeout();
        let Some((_, key)) = earliest.filter(|(limit, _)| *limit <= now) else {
            return false;
        };
        match self.children.state(key) {
            Some(State::Starting { .. }) => {
                let cause = StopCause::StartTimedOut;
                self.begin_stop(key, ShutdownPolicy::Brutal, cause, now, fx);
            }
            Some(State::Stopping { process, cause, .. }) => {
                let process = *process;
                let cause = *cause;
                let step = StopStep::kill(self.supervisor, self.label(key), process);
                fx.push(Effect::Stop(step));
                let killed = true;
                let state = State::Stopping {
                    process,
                    cause,
                    killed,
                };
                self.children.set_state(key, state, None);
            }
            Some(
                State::Stopped
                | State::Spawning
                | State::Running { .. }
                | State::Exited { .. }
                | State::Restarting,
            )
            | None => {}
        }
        true
    }

    /// Decides whether and when to restart a child after `failure`, reports the failure,
    /// and emits the decision. `uptime` is the child's uptime.
    pub(super) fn decide_restart(
        &mut self,
        key: ChildKey,
        failure: ChildFailed,
        uptime: Duration,
        (limit, backoff): (RestartLimit, Option<Backoff>),
        env: &Env<'_>,
        fx: &mut Vec<Effect<F>>,
    ) -> RestartDecision {
        let supervisor = self.supervisor;
        let Some(child) = self.children.get_mut(key) else {
            return RestartDecision::ChildLimitExceeded;
        };
        let label = child.label.clone();
        let own_limit = child.policy.limit;
        let own = own_limit.map(|limit| child.window.check(limit, env.now));
        if let Some(rejected) = own.filter(|own| !own.allowed) {
            fx.push(Effect::report_error(failure));
            fx.push(Effect::Emit(SupervisionEvent::ChildLimitExceeded {
                supervisor,
                child: label,
                in_window: rejected.in_window,
            }));
            return RestartDecision::ChildLimitExceeded;
        }
        let shared = self.window.check(limit, env.now);
        // A name can be taken for days. If those restarts filled the window, a single crash of a
        // sibling would exceed the limit.
        let is_outage = failure.is_outage();
        let is_exempt =
            self.tolerates_outages && (is_outage || !shared.allowed && (env.has_outage)());
        if !shared.allowed && !is_exempt {
            let RestartLimit { intensity, period } = limit;
            let number = shared.in_window;
            let cause = child.limit_exceeded.take();
            let cause = cause.map_or_else(String::new, |cause| format!(": {cause}"));
            let details = format!(
                "restart {number} within {period:?} is above the limit of {intensity}: \
                 {failure}{cause}"
            );
            fx.push(Effect::RecordLimitExceeded(details.into()));
            fx.push(Effect::report_error(failure));
            fx.push(Effect::Emit(SupervisionEvent::IntensityExceeded {
                supervisor,
                child: label,
                in_window: shared.in_window,
            }));
            return RestartDecision::SupervisorLimitExceeded;
        }
        if own.is_some() {
            child.window.record(env.now);
        }
        child.restarts += 1;
        let delay = restart_delay(child, backoff, uptime, env);
        let (delay, in_window) = if is_exempt && is_outage {
            if uptime >= NAME_BACKOFF.reset_after {
                child.name_attempts = 0;
            }
            child.name_attempts = child.name_attempts.saturating_add(1);
            (delay.max(NAME_BACKOFF.delay(child.name_attempts, 0.0)), 0)
        } else if is_exempt {
            (delay.max(limit.period), 0)
        } else {
            self.window.record(env.now);
            (delay, shared.in_window)
        };
        if failure.is_abnormal() {
            fx.push(Effect::Settle(failure, Handling::Report(Severity::Warning)));
        }
        fx.push(Effect::Emit(SupervisionEvent::RestartScheduled {
            supervisor,
            child: label,
            delay,
            in_window,
        }));
        RestartDecision::Restart(delay)
    }

    /// Returns the child's name as it appears in events.
    pub(super) fn label(&self, key: ChildKey) -> Label {
        let child = self.children.get(key);
        child.map_or_else(|| "?".into(), |child| child.label.clone())
    }

    fn added(&self, policy: &ChildPolicy, child: Label, index: usize) -> Effect<F> {
        Effect::Emit(SupervisionEvent::ChildAdded {
            supervisor: self.supervisor,
            child,
            index: u32::try_from(index).unwrap_or(u32::MAX),
            restart: policy.restart,
            shutdown: policy.shutdown,
            significant: policy.significant,
        })
    }

    fn started(
        &mut self,
        key: ChildKey,
        process: ProcessId,
        info: Option<StartInfo>,
        now: Timestamp,
        fx: &mut Vec<Effect<F>>,
    ) -> StartOutcome {
        let since = now;
        self.children
            .set_state(key, State::Running { process, since }, None);
        if let Some(child) = self.children.get_mut(key) {
            child.starts += 1;
            child.limit_exceeded = None;
            fx.push(Effect::Emit(SupervisionEvent::ChildStarted {
                supervisor: self.supervisor,
                child: child.label.clone(),
                process,
                starts: child.starts,
            }));
        }
        StartOutcome::Started { process, info }
    }

    fn start_ignored(&self, key: ChildKey, fx: &mut Vec<Effect<F>>) -> StartOutcome {
        fx.push(Effect::Emit(SupervisionEvent::ChildIgnored {
            supervisor: self.supervisor,
            child: self.label(key),
        }));
        StartOutcome::Ignored
    }

    fn start_failed(
        &self,
        key: ChildKey,
        reason: ExitReason,
        fx: &mut Vec<Effect<F>>,
    ) -> StartOutcome {
        fx.push(Effect::Emit(SupervisionEvent::ChildStartFailed {
            supervisor: self.supervisor,
            child: self.label(key),
            reason: reason.clone(),
        }));
        StartOutcome::Failed(reason)
    }

    fn begin_stop(
        &mut self,
        key: ChildKey,
        shutdown: ShutdownPolicy,
        cause: StopCause,
        now: Timestamp,
        fx: &mut Vec<Effect<F>>,
    ) {
        let Some(process) = self.children.state(key).and_then(State::process) else {
            return;
        };
        let child = self.label(key);
        let (step, deadline) = StopStep::begin(self.supervisor, child, process, shutdown, now);
        let killed = step.kills;
        fx.push(Effect::Stop(step));
        let state = State::Stopping {
            process,
            cause,
            killed,
        };
        self.children.set_state(key, state, deadline);
    }

    fn report_stop(
        &self,
        key: ChildKey,
        process: ProcessId,
        reason: &ExitReason,
        shutdown: ShutdownPolicy,
        killed: bool,
        fx: &mut Vec<Effect<F>>,
    ) {
        let child = self.label(key);
        let failure = match shutdown {
            ShutdownPolicy::Timeout(limit) if killed && *reason == ExitReason::Killed => {
                ChildFailed::StopTimedOut {
                    child,
                    process,
                    limit,
                }
            }
            ShutdownPolicy::Brutal | ShutdownPolicy::Timeout(_) | ShutdownPolicy::Infinite => {
                if !decision::failed_while_stopping(reason, killed) {
                    return;
                }
                let reason = reason.clone();
                ChildFailed::Stop {
                    child,
                    process,
                    reason,
                }
            }
        };
        fx.push(Effect::report_error(failure));
    }
}

/// Returns the restart delay for a child whose uptime was `uptime`. `backoff` is the
/// supervisor's default.
fn restart_delay<F>(
    child: &mut Child<F>,
    backoff: Option<Backoff>,
    uptime: Duration,
    env: &Env<'_>,
) -> Duration {
    let Some(backoff) = child.policy.backoff.or(backoff) else {
        return Duration::ZERO;
    };
    let hints = child.policy.hints.as_ref();
    if hints.is_some_and(crate::supervision::RestartHints::take_served)
        || uptime >= backoff.reset_after
    {
        child.attempts = 0;
    }
    child.attempts = child.attempts.saturating_add(1);
    let random = if backoff.jitter > 0.0 {
        (env.random)(&child.label, child.restarts)
    } else {
        0.0
    };
    backoff.delay(child.attempts, random)
}
