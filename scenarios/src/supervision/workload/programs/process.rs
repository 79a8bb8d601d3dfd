//! A process that takes random steps, and ends in a random way.

use std::future::pending;
use std::sync::Arc;

use steadfast::process::{
    Context, ExitReason, FullPolicy, MonitorRef, Next, ProcessId, ProcessSpec, Signal,
};
use steadfast::runtime::{BoxFuture, timeout};

use super::outcomes::{Act, Fact};
use super::tasks::Handle;
use super::timing::limit;
use super::{Group, fork};
use crate::common::{CONFIRMED_HOLDS, Rng, ensure};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Spawn,
    Trap,
    Link,
    Unlink,
    Monitor,
    Demonitor,
    Exit,
    Kill,
    Receive,
    AwaitExit,
    Task,
    WaitMany,
    Stream,
    StopTasks,
    CallTree,
    CallPool,
}

impl Step {
    /// Returns the steps that use one kind of work, and a few others.
    pub(super) fn select(rng: &mut Rng) -> Vec<Self> {
        let kinds: [&[Self]; 7] = [
            &[Self::Spawn, Self::Link, Self::Receive],
            &[Self::Spawn, Self::Monitor, Self::Demonitor, Self::Receive],
            &[Self::Task, Self::Task, Self::Task],
            &[Self::Task, Self::WaitMany],
            &[Self::Stream],
            &[Self::CallTree, Self::CallTree, Self::CallTree],
            &[Self::CallPool, Self::CallPool, Self::CallPool],
        ];
        let others = [
            Self::Spawn,
            Self::Trap,
            Self::Link,
            Self::Unlink,
            Self::Monitor,
            Self::Exit,
            Self::Exit,
            Self::Kill,
            Self::Kill,
            Self::Receive,
            Self::AwaitExit,
            Self::Task,
            Self::StopTasks,
        ];
        let mut steps = rng.one_of(&kinds).to_vec();
        steps.extend(others.into_iter().filter(|_| rng.chance(0.25)));
        steps
    }
}

/// A value whose destructor wakes its group, and panics if it is armed.
pub(super) struct Guard {
    pub(super) group: Arc<Group>,
    pub(super) creator: ProcessId,
    /// Whether it is the value of a task, which another process drops.
    pub(super) is_value: bool,
    pub(super) is_armed: bool,
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.group.wake();
        // A second panic would abort the program.
        if self.is_armed && !std::thread::panicking() {
            let kind = if self.is_value { "value" } else { "destructor" };
            let text = format!("injected panic in a {kind} of {}", self.creator);
            let process = (!self.is_value).then_some(self.creator);
            self.group.runtime.fact(Fact::Raises(process, text.clone()));
            panic!("{text}");
        }
    }
}

pub(super) struct Program {
    pub(super) context: Context,
    pub(super) group: Arc<Group>,
    pub(super) rng: Rng,
    pub(super) handles: Vec<Handle>,
    monitors: Vec<MonitorRef>,
}

/// Runs a program as the body of a process.
pub(super) fn run(context: Context, group: Arc<Group>) -> BoxFuture<'static, ExitReason> {
    Box::pin(async move {
        let Some(mut program) = Program::new(context, group).await else {
            return ExitReason::SHUTDOWN;
        };
        program.run().await;
        // A panic of a value's destructor would replace the error.
        program.handles.clear();
        match program.rng.between(0, 5) {
            0 => ExitReason::SHUTDOWN,
            1 => program.context.ignore(),
            2 => ExitReason::Normal,
            _ => ExitReason::failed(program.raise("failure")),
        }
    })
}

impl Program {
    /// Returns a program. If the group has no budget left, waits for an exit signal instead.
    pub(super) async fn new(context: Context, group: Arc<Group>) -> Option<Self> {
        let Some(rng) = group.admit() else {
            context.ready();
            let act = Act::Reads(context.exit_requested().await);
            group.runtime.fact(Fact::Acts(context.id(), act));
            return None;
        };
        group.add(context.id());
        let caller = context.callers().first().map(|it| (context.id(), *it));
        group.state.lock().callers.extend(caller);
        Some(Self {
            context,
            group,
            rng,
            handles: Vec::new(),
            monitors: Vec::new(),
        })
    }

    pub(super) fn note(&self, act: Act) {
        self.group.runtime.fact(Fact::Acts(self.context.id(), act));
    }

    pub(super) fn ensure(&self, holds: bool, detail: impl std::fmt::Debug) {
        let detail = (self.context.id(), detail);
        ensure(&self.group.runtime, holds, CONFIRMED_HOLDS, detail);
    }

    pub(super) fn has_exited(&self, process: ProcessId) -> bool {
        !self.context.node().is_alive(process)
    }

    /// Returns the message of a failure with which this process is about to end.
    fn raise(&self, kind: &str) -> String {
        let process = self.context.id();
        let text = format!("injected {kind} of {process}");
        let fact = Fact::Raises(Some(process), text.clone());
        self.group.runtime.fact(fact);
        text
    }

    /// Takes the steps, and then returns, panics or hangs.
    pub(super) async fn run(&mut self) {
        let group = self.group.clone();
        let rng = &mut fork(&mut self.rng);
        let mut guard = Guard {
            group: group.clone(),
            creator: self.context.id(),
            is_value: false,
            is_armed: rng.chance(0.3),
        };
        self.trap();
        let is_task = !self.context.callers().is_empty();
        let steps = rng.one_of(if is_task {
            &[0, 0, 0, 2]
        } else {
            &[0, 2, 4, 8]
        });
        for remaining in (0..=steps).rev() {
            group.pause(rng).await;
            if rng.chance(0.8) {
                self.context.ready();
            }
            if remaining > 0 {
                let step = rng.one_of(&group.steps);
                group.wake();
                group.attempt(rng, Box::pin(self.take(step))).await;
            }
        }
        match rng.between(0, 7) {
            0 => pending().await,
            1 | 2 => {
                self.note(Act::Reads(self.context.exit_requested().await));
                group.wake();
                group.pause(rng).await;
            }
            3 => group.linger(rng).await,
            _ => {}
        }
        self.note(Act::Ends);
        assert!(rng.chance(0.6), "{}", self.raise("panic"));
        guard.is_armed = false;
    }

    fn trap(&mut self) {
        let traps = self.rng.chance(0.5);
        self.context.trap_exit(traps);
        self.note(Act::Traps(traps));
    }

    /// Returns a process of the group, which is usually alive and may be this one.
    fn target(&mut self) -> ProcessId {
        let mut members = self.group.state.lock().members.clone();
        if self.rng.chance(0.9) {
            members.retain(|member| !self.has_exited(*member));
        }
        let callers = self.context.callers();
        members.extend(callers.first());
        if !callers.is_empty() || !self.handles.is_empty() {
            members.extend(self.group.tasks.id());
        }
        self.rng.one_of(&members)
    }

    async fn take(&mut self, step: Step) {
        let other = self.target();
        match step {
            Step::Spawn => self.spawn(),
            Step::Trap => self.trap(),
            Step::Link => self.link(other),
            Step::Unlink => {
                self.note(Act::MayUnlink(other));
                self.context.unlink(other);
            }
            Step::Monitor => self.monitors.push(self.context.monitor(other)),
            Step::Demonitor => {
                if let Some(monitor) = self.monitors.pop() {
                    self.context.demonitor(monitor);
                }
            }
            Step::Exit => {
                let reason = match self.rng.between(0, 3) {
                    0 => ExitReason::Normal,
                    1 => ExitReason::failed(format!("request to {other}")),
                    _ => ExitReason::SHUTDOWN,
                };
                self.note(Act::Signals(other, reason.clone()));
                self.context.exit(other, &reason);
            }
            Step::Kill => {
                self.note(Act::Kills(other));
                self.context.node().kill(other);
            }
            Step::Receive => self.receive().await,
            Step::AwaitExit => {
                let exited = self.context.node().exited(other);
                let limit = limit(&mut self.rng);
                if let Ok(reason) = timeout(&self.group.runtime, limit, exited).await {
                    self.ensure(self.has_exited(other), ("exited", other));
                    self.note(Act::Reads(reason));
                }
            }
            Step::Task => self.use_task().await,
            Step::WaitMany => self.wait_for_many().await,
            Step::Stream => self.stream().await,
            Step::StopTasks => self.stop_tasks().await,
            Step::CallTree => self.call_tree().await,
            Step::CallPool => self.call_pool().await,
        }
    }

    fn link(&self, other: ProcessId) {
        // A handle may remove the link between a task and its caller at any time.
        let pairs = [(self.context.id(), other), (other, self.context.id())];
        let has_handle = self.handles.iter().any(|task| task.id() == other)
            || self
                .group
                .state
                .lock()
                .callers
                .iter()
                .any(|it| pairs.contains(it));
        if !has_handle {
            self.note(Act::Links(other));
        }
        self.context.link(other);
    }

    fn spawn(&mut self) {
        let spec = ProcessSpec::new("child").trap_exit(self.rng.chance(0.5));
        let group = self.group.clone();
        let child = self.context.spawn_child(spec, |child| run(child, group));
        self.ensure(child.is_ok(), child);
        let Ok(child) = child else { return };
        self.group.add(child);
        if self.rng.chance(0.3) {
            self.link(child);
        }
        if self.rng.chance(0.3) {
            self.monitors.push(self.context.monitor(child));
        }
    }

    async fn receive(&mut self) {
        let context = &self.context;
        let signal = match self.rng.between(0, 4) {
            0 => return self.note(Act::Reads(context.exit_requested().await)),
            1 => Some(context.signal().await),
            2 => {
                let (_address, mut mailbox) = context.mailbox::<()>(1, FullPolicy::Wait);
                let Next::Signal(signal) = context.next(&mut mailbox).await else {
                    return self.ensure(false, "`next` has returned without an input");
                };
                Some(signal)
            }
            _ => context.try_signal(),
        };
        let Some(signal) = signal else { return };
        if let Signal::Down { monitor, .. } = &signal {
            self.ensure(self.monitors.contains(monitor), &signal);
            self.monitors.retain(|other| other != monitor);
        }
        let (Signal::Exit { reason, .. }
        | Signal::Down { reason, .. }
        | Signal::ChildExited { reason, .. }) = signal;
        self.note(Act::Reads(reason));
    }
}
