//! The shared control block of a process: exit requests, signals and the start
//! acknowledgement.

use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Poll, Waker};

use super::outages::Outages;
use super::reply::ReplySender;
use super::signal::{MonitorRef, Signal};
use crate::failure::InterruptFlag;
use crate::label::Label;
use crate::runtime::audit::FailureEvidence;
use crate::runtime::{AnyRuntime, BoxFuture};
use crate::sync::{Mutex, register_waker};
use crate::types::{ExitReason, ProcessId};

/// A value that a child passes to its starter with the start acknowledgement.
#[derive(Clone)]
pub struct StartInfo(Arc<dyn Any + Send + Sync>);

impl StartInfo {
    /// Wraps a value.
    pub fn new<T: Any + Send + Sync>(value: T) -> Self {
        Self(Arc::new(value))
    }

    /// Returns the value if it is a `T`.
    #[must_use]
    pub fn downcast<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        self.0.clone().downcast().ok()
    }
}

impl fmt::Debug for StartInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StartInfo").finish_non_exhaustive()
    }
}

/// The outcome of a start.
#[derive(Debug, Clone)]
pub(crate) enum Start {
    /// The process is running.
    Ready(Option<StartInfo>),
    /// The process declined to start and will exit on its own.
    Ignored,
    /// The process exited before acknowledging its start.
    Exited(ExitReason),
}

/// The failure of a child or a linked process, whose signal has not been read.
#[derive(Debug, thiserror::Error)]
#[error("{process} ({path}) failed, and {receiver} did not read its exit: {reason}")]
pub(super) struct UnreadExit {
    pub(super) process: ProcessId,
    pub(super) path: Label,
    pub(super) receiver: Label,
    pub(super) reason: ExitReason,
}

/// A future that the task of a process polls beside its body, and that may kill the process. It is
/// dropped when it completes, or with that task.
pub(super) type Watchdog = BoxFuture<'static, ()>;

struct State {
    /// Whether the process was killed. This overrides `exit`, whichever came first.
    is_killed: bool,
    /// The reason of the first exit signal that the process did not trap.
    exit: Option<ExitReason>,
    traps_exits: bool,
    /// Whether an abnormal exit means that it has skipped its cleanup.
    must_finish: bool,
    /// Whether it was requested to stop, other than for a lost name or lock.
    is_stop_requested: bool,
    /// Boxed, because few processes have one.
    outages: Option<Box<Outages>>,
    signals: VecDeque<Signal>,
    /// The failures that are reported if the process exits without reading them.
    unread: BTreeMap<ProcessId, UnreadExit>,
    /// The starter that waits for the acknowledgement, until that is sent.
    start: Option<ReplySender<Start>>,
    // Separate from `task`, because a body may poll its signals with its own waker.
    receiver: Option<Waker>,
    task: Option<Waker>,
    /// The watchdogs that the task has yet to take.
    watchdogs: Vec<Watchdog>,
}

pub(crate) struct Control {
    state: Mutex<State>,
    /// Whether a signal may be queued. It is only written under the lock.
    may_have_signal: AtomicBool,
    /// Set while the body is dropped externally. See `failure`.
    pub(crate) interrupted: InterruptFlag,
    /// The runtime and this process, if the runtime is audited.
    pub(super) audited: OnceLock<Box<(AnyRuntime, ProcessId)>>,
}

impl Control {
    pub(super) fn new(trap: bool, start: Option<ReplySender<Start>>) -> Self {
        Self {
            state: Mutex::new(State {
                is_killed: false,
                exit: None,
                traps_exits: trap,
                must_finish: false,
                is_stop_requested: false,
                outages: None,
                signals: VecDeque::new(),
                unread: BTreeMap::new(),
                start,
                receiver: None,
                task: None,
                watchdogs: Vec::new(),
            }),
            may_have_signal: AtomicBool::new(false),
            interrupted: Arc::new(AtomicBool::new(false)),
            audited: OnceLock::new(),
        }
    }

    /// Attests that an exit reason has arrived at this process.
    fn attest(&self, from: Option<ProcessId>, is_child_exit: bool, reason: &ExitReason) {
        if let Some((runtime, to)) = self.audited.get().map(Box::as_ref)
            && reason.is_abnormal()
        {
            runtime.attest_failure(FailureEvidence::Signalled {
                to: *to,
                from,
                is_child_exit,
                reason: reason.clone(),
            });
        }
    }

    fn attest_termination(&self) {
        if let Some((runtime, process)) = self.audited.get().map(Box::as_ref) {
            runtime.attest_failure(FailureEvidence::Terminated(*process));
        }
    }

    /// Returns the reason if the process must exit, and registers `waker` for changes. A kill
    /// takes precedence over any other exit reason. Adds the new watchdogs to `watchdogs`.
    pub(super) fn pending_exit(
        &self,
        waker: &Waker,
        watchdogs: &mut Vec<Watchdog>,
    ) -> Option<ExitReason> {
        let mut state = self.state.lock();
        if !state.watchdogs.is_empty() {
            watchdogs.append(&mut state.watchdogs);
        }
        register_waker(&mut state.task, waker);
        if state.is_killed {
            Some(ExitReason::Killed)
        } else {
            state.exit.clone()
        }
    }

    /// Adds a watchdog. Returns the task to wake.
    pub(super) fn add_watchdog(&self, watchdog: Watchdog) -> Option<Waker> {
        let mut state = self.state.lock();
        state.watchdogs.push(watchdog);
        state.task.take()
    }

    pub(super) fn kill(&self) -> Option<Waker> {
        let mut state = self.state.lock();
        state.is_killed = true;
        self.attest_termination();
        state.task.take()
    }

    /// Delivers an exit signal, from a link if `linked` and otherwise on request. Returns the task
    /// to wake.
    pub(super) fn exit(
        &self,
        from: Option<ProcessId>,
        reason: &ExitReason,
        linked: bool,
    ) -> Option<Waker> {
        let mut state = self.state.lock();
        if state.traps_exits {
            // After a request to stop, the process is expected to complete its cleanup.
            if !linked && !reason.is_abnormal() {
                state.must_finish = true;
            }
            let signal = Signal::Exit {
                from,
                reason: reason.clone(),
                linked,
            };
            // A link fires once, but requests can be repeated without bound, so deduplicate
            // them.
            if !linked && state.signals.contains(&signal) {
                return None;
            }
            state.signals.push_back(signal);
            self.may_have_signal.store(true, Ordering::Relaxed);
            self.attest(from, false, reason);
            return state.receiver.take();
        }
        // As in OTP, an exit signal with reason `Normal` is ignored.
        if *reason == ExitReason::Normal || state.exit.is_some() {
            return None;
        }
        state.exit = Some(reason.clone());
        self.attest(from, false, reason);
        self.attest_termination();
        state.task.take()
    }

    pub(super) fn push(&self, signal: Signal) -> Option<Waker> {
        let mut state = self.state.lock();
        state.signals.push_back(signal);
        self.may_have_signal.store(true, Ordering::Relaxed);
        state.receiver.take()
    }

    /// Records a failure that is reported unless this process reads it. Call this before its signal
    /// is queued.
    pub(super) fn expect_read(&self, exit: UnreadExit) {
        self.state.lock().unread.insert(exit.process, exit);
    }

    /// Records that this process has read the exit reason of another.
    pub(super) fn record_read(&self, of: ProcessId) {
        // A terminating process cannot act on the reason, so the failure must still be reported.
        if !self.is_terminating()
            && let Some(exit) = self.take_unread(of)
        {
            self.attest(Some(of), true, &exit.reason);
        }
    }

    pub(super) fn take_unread(&self, of: ProcessId) -> Option<UnreadExit> {
        self.state.lock().unread.remove(&of)
    }

    pub(super) fn take_all_unread(&self) -> impl Iterator<Item = UnreadExit> + use<> {
        std::mem::take(&mut self.state.lock().unread).into_values()
    }

    /// Records that the body receives a signal.
    fn read(&self, signal: Signal) -> Signal {
        let Some(process) = signal.exited() else {
            return signal;
        };
        // A body may ignore a monitor, and exit before another thread has queued the child's exit.
        let is_early = matches!(signal, Signal::Down { .. }) && {
            let state = self.state.lock();
            let mut queued = state.signals.iter();
            state.unread.contains_key(&process)
                && queued.all(|other| other.exited() != Some(process))
        };
        if !is_early {
            self.record_read(process);
        }
        signal
    }

    pub(super) fn discard_down_signal(&self, removed: MonitorRef) {
        self.state.lock().signals.retain(
            |signal| !matches!(signal, Signal::Down { monitor, .. } if *monitor == removed),
        );
    }

    /// Removes the queued signal for the normal exit of a linked process.
    pub(super) fn discard_normal_exit(&self, of: ProcessId) {
        let normal_exit = Signal::Exit {
            from: Some(of),
            reason: ExitReason::Normal,
            linked: true,
        };
        let mut state = self.state.lock();
        state.signals.retain(|signal| *signal != normal_exit);
    }

    pub(super) fn record_stop_request(&self) {
        self.state.lock().is_stop_requested = true;
    }

    pub(super) fn with_outages(&self, change: impl FnOnce(&mut Option<Box<Outages>>)) {
        change(&mut self.state.lock().outages);
    }

    /// Returns the reason that replaces `reason`, if the exit is due to an outage.
    pub(super) fn outage_exit(&self, reason: &ExitReason) -> Option<ExitReason> {
        let mut state = self.state.lock();
        let outages = state.outages.take().filter(|_| !state.is_stop_requested);
        let outages = outages.map_or_else(Outages::default, |outages| *outages);
        outages.exit_reason(reason)
    }

    pub(super) fn must_finish(&self) -> bool {
        self.state.lock().must_finish
    }

    pub(super) fn set_must_finish(&self, must_finish: bool) {
        self.state.lock().must_finish = must_finish;
    }

    pub(super) fn set_trap(&self, trap: bool) -> bool {
        std::mem::replace(&mut self.state.lock().traps_exits, trap)
    }

    pub(super) fn poll_signal(&self, waker: &Waker) -> Poll<Signal> {
        self.poll_unread_signal(waker)
            .map(|signal| self.read(signal))
    }

    /// Like `poll_signal`, for a caller that may discard the signal.
    pub(super) fn poll_unread_signal(&self, waker: &Waker) -> Poll<Signal> {
        let mut state = self.state.lock();
        if let Some(signal) = state.signals.pop_front() {
            return Poll::Ready(signal);
        }
        // The flag is cleared under the lock, so that it cannot hide a signal that is queued
        // concurrently.
        self.may_have_signal.store(false, Ordering::Relaxed);
        register_waker(&mut state.receiver, waker);
        Poll::Pending
    }

    /// Returns `false` if no signal is queued, without taking the lock.
    #[inline]
    pub(super) fn may_have_signal(&self) -> bool {
        self.may_have_signal.load(Ordering::Relaxed)
    }

    /// Like `poll_signal`, but gives priority to exit requests.
    pub(super) fn poll_priority_signal(&self, waker: &Waker) -> Poll<Signal> {
        let request = {
            let mut state = self.state.lock();
            let is_request = |signal: &Signal| matches!(signal, Signal::Exit { linked: false, .. });
            let position = state.signals.iter().position(is_request);
            position.and_then(|position| state.signals.remove(position))
        };
        request.map_or_else(|| self.poll_signal(waker), Poll::Ready)
    }

    /// Returns `true` if the process is about to be terminated, regardless of its body.
    pub(super) fn is_terminating(&self) -> bool {
        let state = self.state.lock();
        state.is_killed || state.exit.is_some()
    }

    pub(super) fn try_signal(&self) -> Option<Signal> {
        let signal = self.state.lock().signals.pop_front()?;
        Some(self.read(signal))
    }

    /// Returns `true` if a start acknowledgement is expected and has not been sent.
    pub(super) fn is_start_awaited(&self) -> bool {
        self.state.lock().start.is_some()
    }

    /// Returns `true` if exit signals are delivered as [`Signal`]s.
    pub(super) fn traps_exits(&self) -> bool {
        self.state.lock().traps_exits
    }

    /// Sends the start acknowledgement, unless one was already sent. Returns `true` if it
    /// was delivered; the supervisor may have stopped waiting.
    pub(super) fn acknowledge_start(&self, start: Start) -> bool {
        let reply = self.state.lock().start.take();
        reply.is_some_and(|reply| reply.send(start).is_ok())
    }
}
