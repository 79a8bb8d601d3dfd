//! A process that takes random steps, and ends in a random way.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use steadfast::process::{Context, ExitReason, MonitorRef, ProcessId};
use steadfast::runtime::{BoxFuture, Clock as _};
use steadfast::supervision::ShutdownPolicy;

use super::outcomes::{Act, Fact};
use super::tasks::Handle;
use super::timing::LONG;
use super::{Focus, Group, fork};
use crate::common::{CONFIRMED_HOLDS, Checks, Rng, Verdict, actions, ensure};

actions! {
    /// A step of a program.
    pub(crate) enum Step {
        Spawn = "spawn",
        Trap = "trap",
        Link = "link",
        Unlink = "unlink",
        Monitor = "monitor",
        Demonitor = "demonitor",
        Exit = "exit",
        Kill = "kill",
        Receive = "receive",
        AwaitExit = "await_exit",
        Task = "task",
        WaitMany = "wait_many",
        Stream = "stream",
        StopTasks = "stop_tasks",
        CallTree = "call_tree",
        CallPool = "call_pool",
    }
}

impl Step {
    /// Returns the steps that use one kind of work, and a few others.
    pub(super) fn select(rng: &mut Rng, focus: Focus) -> Vec<Self> {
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
        let mut steps = match focus {
            Focus::Any => rng.one_of(&kinds).to_vec(),
            Focus::Tasks(step) => vec![Self::Task, step, step],
            Focus::Signals(step) => [rng.one_of(&kinds[..2]), &[step, step]].concat(),
        };
        steps.extend(others.into_iter().filter(|_| rng.chance(0.25)));
        if focus.is_signals() {
            steps.retain(|step| !matches!(step, Self::Task | Self::StopTasks));
        }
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
    /// The tasks that must exit once their handles are gone, with their policies.
    pub(super) owned: Vec<(ProcessId, ShutdownPolicy)>,
    /// The tasks that it has started without a link.
    pub(super) unlinked: Vec<ProcessId>,
    pub(super) monitors: Vec<MonitorRef>,
    /// `None` until the program first sets it.
    pub(super) traps: Option<bool>,
}

impl Checks for Program {
    fn enforce(&self, verdict: Verdict) {
        self.context.enforce(verdict.map_err(|mut violation| {
            violation.detail = format!("in {}, {}", self.context.id(), violation.detail);
            violation
        }));
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        for (task, policy) in &self.owned {
            self.group.owe_exit(*task, *policy);
        }
    }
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
        let reason = match program.rng.between(0, 5) {
            0 => program.shutdown_reason(),
            1 => program.context.ignore(),
            2 => ExitReason::Normal,
            _ => ExitReason::failed(program.raise("failure")),
        };
        program.note_end(reason.clone());
        reason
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
        let caller = context
            .callers()
            .first()
            .map(|caller| (context.id(), *caller));
        group.state.lock().callers.extend(caller);
        Some(Self {
            context,
            group,
            rng,
            handles: Vec::new(),
            owned: Vec::new(),
            unlinked: Vec::new(),
            monitors: Vec::new(),
            traps: None,
        })
    }

    pub(super) fn note(&self, act: Act) {
        self.group.runtime.fact(Fact::Acts(self.context.id(), act));
    }

    /// Checks that a process has exited once `call` has returned.
    pub(super) fn require_exit(&self, call: &str, process: ProcessId) {
        ensure!(self, self.has_exited(process), CONFIRMED_HOLDS:
            "`{call}` returned while {process} was alive");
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
            is_armed: rng.chance(0.3) && !group.focus.is_signals(),
        };
        self.trap();
        let is_task = !self.context.callers().is_empty();
        let steps = rng.one_of(if is_task {
            &[0, 0, 0, 2]
        } else {
            &[0, 2, 4, 8]
        });
        let is_late = group.is_sluggish && group.state.lock().has_started && rng.chance(0.7);
        let readiness = if is_late { 0.05 } else { 0.8 };
        for remaining in (0..=steps).rev() {
            group.pause(rng).await;
            if rng.chance(readiness) {
                self.context.ready();
            }
            if remaining > 0 {
                let step = rng.one_of(&group.steps);
                group.wake();
                group.attempt(rng, Box::pin(self.take(step))).await;
                self.owe_exits();
            }
        }
        match rng.between(0, 7) {
            // Only a process that keeps receiving can reveal a lost signal.
            0 | 4 | 5 if group.focus.is_signals() => self.await_request().await,
            0 => pending().await,
            4..=6 if is_late => {
                let delay = rng.time(Duration::ZERO, LONG * 2);
                group.runtime.sleep(delay).await;
            }
            4..=6 if group.is_sluggish => {
                self.await_request().await;
                group.wake();
                group.linger(rng).await;
            }
            1 | 2 => {
                self.await_request().await;
                group.wake();
                group.pause(rng).await;
            }
            3 => group.linger(rng).await,
            _ => {}
        }
        self.note(Act::Ends);
        if !rng.chance(0.6) {
            let text = self.raise("panic");
            self.note_end(ExitReason::Panic(text.as_str().into()));
            panic!("{text}");
        }
        guard.is_armed = false;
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
            Step::Unlink => self.unlink(other),
            Step::Monitor => self.monitor(other),
            Step::Demonitor => self.demonitor(),
            Step::Exit => self.exit(other),
            Step::Kill => self.kill(other),
            Step::Receive => self.receive().await,
            Step::AwaitExit => self.await_exit(other).await,
            Step::Task => self.use_task().await,
            Step::WaitMany => self.wait_for_many().await,
            Step::Stream => self.stream().await,
            Step::StopTasks => self.stop_tasks().await,
            Step::CallTree => self.call_tree().await,
            Step::CallPool => self.call_pool().await,
        }
    }
}
