//! The controller: drives a run on operating-system processes through its phases.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use steadfast::runtime::NodeId;

use super::figures::Figures;
use super::merge::{Event, Merge};
use super::nodes::{ExitCause, NodeState, Nodes, Reaped, Stage};
use super::process::NodeMessage;
use super::protocol::NodeCommand;
use super::proxy::Proxy;
use crate::check::{CONVERGENCE_CHECK, REAL_TIME};
use crate::plan::{Plan, PlanError};
use crate::record::{Origin, Outcome, PlannedRun, StallBound};
use crate::run::injector::{Injector, Transition};
use crate::run::invariants;
use crate::run::runtime::{Journal, Report, machine_time, nanoseconds};
use crate::run::scenario::Scenario;
use crate::trace::{Capture, NodeEvent, Phase, RunEvent, TaskEvent, TraceEvent};

/// The maximum time for the processes to boot.
const BOOT_MAX: Duration = Duration::from_secs(60);

/// The factor by which simulated timeouts are extended, because the machine is shared.
const TIMEOUT_FACTOR: u32 = 4;

/// The grace period after the safety phase for a workload that must complete.
const LAST_STEPS_MAX: Duration = Duration::from_secs(20);

/// The polling interval while no reports arrive.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The interval between resource usage samples.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The capacity of the report queue.
const MESSAGES_MAX: usize = 4_096;

/// The number of records kept of a run. The checkers see all records.
const RECORDS_KEPT: usize = 400_000;

/// An error that prevented a run on real processes. All started processes have been
/// terminated.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RealError {
    /// An operating-system call failed. A retry may succeed.
    #[error("an operating-system call failed during a run on real processes")]
    System(#[from] io::Error),
    /// The plan is invalid.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// The node's executable does not have the requested scenario.
    #[error("unknown scenario {name:?}")]
    UnknownScenario {
        /// The name of the scenario.
        name: String,
    },
}

/// The result of a run on real processes.
#[derive(Debug, Clone, PartialEq)]
pub struct Played {
    /// The plan as executed, and the run as the checkers saw it.
    pub planned: PlannedRun,
    /// The client operation counts and resource usage.
    pub figures: Figures,
}

/// Runs a plan on operating-system processes, in real time. Each node is the current
/// executable started with `arguments`, which must lead to [`run_node`](super::run_node).
/// Faults that real processes do not support are omitted. Returns `None` if `stop` was set
/// during the run.
///
/// # Errors
///
/// Returns a [`RealError`] if the plan is invalid or an operating-system call fails. A
/// failure inside a node is not an error, and is reported as an [`Outcome`].
pub fn play(
    scenario: &dyn Scenario,
    mut plan: Plan,
    arguments: &[&str],
    stop: &AtomicBool,
) -> Result<Option<Played>, RealError> {
    plan.validate()?;
    let proxy = Proxy::start(&plan)?;
    let left_out = super::faults::remove_unsupported(&mut plan, proxy.loses_packets());
    let (sender, messages) = sync_channel(MESSAGES_MAX);
    let start = machine_time();
    let arguments = arguments.iter().map(|&argument| argument.to_owned());
    let capture = Capture::Tail(RECORDS_KEPT);
    let mut controller = Controller {
        scenario,
        start,
        nodes: Nodes::new(plan.topology.ids(), arguments.collect(), start, sender)?,
        messages,
        proxy,
        injector: Injector::new(&plan),
        journal: Journal::new(capture, plan.limits.records_max, scenario.checkers()),
        merge: Merge::default(),
        due: BTreeSet::new(),
        figures: Figures {
            left_out,
            ..Figures::default()
        },
        tasks: 0,
        next_sample: 0,
        phase: Phase::Boot,
        os_error: None,
        stop,
        plan,
    };
    let ended = controller.run();
    if let Some(error) = controller.os_error.take() {
        return Err(error.into());
    }
    Ok((ended != Err(Aborted::Interrupted)).then(|| controller.finish()))
}

/// The reason why a run ended early.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Aborted {
    /// The cause is in the journal or in `os_error`.
    Ended,
    /// The stop flag was set.
    Interrupted,
}

/// A run in progress. Fault injection is in `faults.rs`.
pub(super) struct Controller<'a> {
    scenario: &'a dyn Scenario,
    pub(super) plan: Plan,
    /// The machine time at the start of the run.
    pub(super) start: u64,
    pub(super) nodes: Nodes,
    messages: Receiver<NodeMessage>,
    pub(super) proxy: Proxy,
    pub(super) injector: Injector,
    journal: Journal,
    merge: Merge,
    pub(super) due: BTreeSet<(u64, Transition)>,
    figures: Figures,
    tasks: u64,
    next_sample: u64,
    phase: Phase,
    /// The operating-system error that ends the run, if any.
    pub(super) os_error: Option<io::Error>,
    stop: &'a AtomicBool,
}

impl Controller<'_> {
    /// Returns the time since the start of the run, in nanoseconds.
    pub(super) fn now(&self) -> u64 {
        machine_time().saturating_sub(self.start)
    }

    fn run(&mut self) -> Result<(), Aborted> {
        let note = RunEvent::Note {
            text: REAL_TIME.into(),
        };
        self.record(None, TraceEvent::Run(note));
        self.begin(Phase::Boot);
        self.arm();
        for node in self.plan.topology.ids() {
            self.start(node);
        }
        self.wait(BOOT_MAX, |controller| {
            controller.nodes.all(NodeState::is_booted)
        })?;
        self.safety()?;
        self.begin(Phase::Liveness);
        self.heal();
        self.nodes
            .command(&NodeCommand::Settle, NodeState::is_booted);
        let limit = self.plan.limits.liveness * TIMEOUT_FACTOR;
        let settled = |controller: &Self| {
            let mut nodes = controller.nodes.states.values();
            nodes.all(|node| node.is_up() && node.is_settled)
        };
        if !self.wait(limit, settled)? {
            return Err(self.stall(StallBound::Liveness));
        }
        self.begin(Phase::Stop);
        let limit = self.plan.limits.stop;
        self.nodes.command(&NodeCommand::Stop { limit }, |_| true);
        for state in self.nodes.states.values_mut() {
            state.exit_cause = Some(ExitCause::Stopping);
        }
        let has_exited = |controller: &Self| {
            let mut nodes = controller.nodes.states.values();
            nodes.all(|node| node.process.is_none())
        };
        if self.wait(limit * TIMEOUT_FACTOR, has_exited)? {
            return Ok(());
        }
        Err(self.stall(StallBound::Stop))
    }

    fn safety(&mut self) -> Result<(), Aborted> {
        self.begin(Phase::Safety);
        let end = self.plan.limits.safety;
        let left = end.saturating_sub(Duration::from_nanos(self.now()));
        let ends_with_drive = self.scenario.ends_with_drive();
        let is_driven = |controller: &Self| controller.nodes.all(|node| node.is_driven);
        self.wait(left, |controller| ends_with_drive && is_driven(controller))?;
        if !self.scenario.drive_must_end() {
            return Ok(());
        }
        let has_ended = self.wait(LAST_STEPS_MAX, is_driven)?;
        if has_ended {
            Ok(())
        } else {
            Err(self.stall(StallBound::Safety))
        }
    }

    fn begin(&mut self, phase: Phase) {
        self.phase = phase;
        self.record(None, TraceEvent::Run(RunEvent::PhaseStarted { phase }));
    }

    /// Waits until `holds` is true or `limit` has elapsed, and returns whether it held.
    fn wait(&mut self, limit: Duration, holds: impl Fn(&Self) -> bool) -> Result<bool, Aborted> {
        let deadline = self.now().saturating_add(nanoseconds(limit));
        loop {
            self.step()?;
            if holds(self) {
                return Ok(true);
            }
            if self.now() >= deadline {
                return Ok(false);
            }
        }
    }

    /// Applies the due episode changes and processes incoming reports.
    fn step(&mut self) -> Result<(), Aborted> {
        if self.stop.load(Ordering::Relaxed) {
            return Err(Aborted::Interrupted);
        }
        while self.due.first().is_some_and(|(at, _)| *at <= self.now())
            && let Some((_, due)) = self.due.pop_first()
        {
            self.change(due);
        }
        let next = self.due.first().map_or(u64::MAX, |(at, _)| *at);
        let pause = Duration::from_nanos(next.saturating_sub(self.now())).min(POLL_INTERVAL);
        if let Ok(message) = self.messages.recv_timeout(pause) {
            self.handle(message);
            for _ in 0..MESSAGES_MAX {
                let Ok(message) = self.messages.try_recv() else {
                    break;
                };
                self.handle(message);
            }
        }
        self.mark_effective_paths();
        self.sample();
        self.merge.advance(None, self.now());
        self.flush();
        if self.merge.is_full() {
            return Err(self.stall(StallBound::MergeBuffer));
        }
        if self.journal.is_full() {
            return Err(self.stall(StallBound::Records));
        }
        if self.journal.is_closed() || self.os_error.is_some() {
            return Err(Aborted::Ended);
        }
        Ok(())
    }

    /// Records the events whose order is determined.
    fn flush(&mut self) {
        while let Some(next) = self.merge.next() {
            if let (TraceEvent::Run(RunEvent::Note { text }), Some(fact)) = (&next.event, next.fact)
            {
                self.journal
                    .findings
                    .attach_to(text.clone(), Box::new(fact));
            }
            self.journal.record(next.time, next.node, next.event);
        }
    }

    /// Ends the run after recording all events received so far.
    fn end(&mut self, outcome: Outcome) {
        self.flush_all();
        self.journal.end(outcome);
    }

    /// Records all buffered events, even though older ones may still arrive.
    fn flush_all(&mut self) {
        for node in self.plan.topology.ids() {
            self.merge.end(Some(node));
        }
        self.merge.end(None);
        self.flush();
    }

    fn stall(&mut self, bound: StallBound) -> Aborted {
        let nodes = self.nodes.states.iter();
        let live = nodes.map(|(node, state)| {
            let booted = state.is_booted();
            let settled = state.is_settled;
            let up = state.is_up();
            let incarnation = state.incarnation;
            format!("{node}.{incarnation}: up {up}, booted {booted}, settled {settled}")
        });
        let outcome = Outcome::stalled(bound, live.collect());
        self.end(outcome);
        Aborted::Ended
    }

    /// Records an event caused by the controller.
    pub(super) fn record(&mut self, node: Option<NodeId>, event: TraceEvent) {
        let time = self.now();
        self.trigger(node, &event);
        self.merge.push(
            None,
            Event {
                time,
                node,
                event,
                fact: None,
            },
        );
    }

    /// Schedules the episode starts and ends that an event triggers.
    pub(super) fn trigger(&mut self, node: Option<NodeId>, event: &TraceEvent) {
        let now = self.now();
        self.due.extend(self.injector.triggered(now, node, event));
    }

    fn handle(&mut self, message: NodeMessage) {
        let node = message.node;
        let state = self.nodes.get(node);
        if state.incarnation != message.incarnation.0 {
            return;
        }
        let Some(report) = message.report else {
            self.on_exit(node);
            return;
        };
        match report {
            Report::Event {
                time,
                on_node,
                event,
                fact,
            } => {
                let begins = matches!(*event, TraceEvent::Node(NodeEvent::Started { .. }));
                if begins {
                    state.stage = state.stage.max(Stage::Started);
                }
                self.tasks += u64::from(matches!(
                    *event,
                    TraceEvent::Task(TaskEvent::Spawned { .. })
                ));
                self.figures.operations.take(&event);
                let of = on_node.then_some(node);
                self.trigger(of, &event);
                let event = Event {
                    time,
                    node: of,
                    event: *event,
                    fact,
                };
                self.merge.push(Some(node), event);
                if begins {
                    self.update_paths();
                }
            }
            Report::Heartbeat { time } => self.merge.advance(Some(node), time),
            Report::Booted => {
                state.stage = Stage::Booted;
                if self.phase == Phase::Liveness
                    && let Some(process) = &mut state.process
                {
                    process.command(&NodeCommand::Settle);
                }
            }
            Report::Driven(result) => {
                state.is_driven = true;
                self.check_result(result, Origin::Workload, invariants::workload::SUCCEEDS);
            }
            Report::Settled(result) => {
                state.is_settled = true;
                self.check_result(result, Origin::Liveness, CONVERGENCE_CHECK);
            }
            Report::DiskFaultHit(fault) => self.on_disk_fault_hit(node, fault),
            Report::Ended(outcome) => self.end(outcome),
        }
    }

    /// Starts expecting events from a node.
    pub(super) fn begin_source(&mut self, node: NodeId, now: u64) {
        self.merge.begin(Some(node), now);
    }

    fn check_result(&mut self, result: Result<(), String>, origin: Origin, invariant: &str) {
        if let Err(text) = result {
            let now = self.now();
            self.flush_all();
            self.journal.violate(now, origin.key(), invariant, text);
        }
    }

    /// Handles the exit of a node process.
    fn on_exit(&mut self, node: NodeId) {
        self.merge.end(Some(node));
        let ended = self.nodes.reap(node);
        let state = self.nodes.get(node);
        let incarnation = state.incarnation;
        let exit_cause = state.exit_cause.take();
        match (exit_cause, ended) {
            (_, Err(error)) => self.os_error = Some(error),
            (_, Ok(None)) | (Some(ExitCause::Stopping), Ok(_)) => {}
            (Some(ExitCause::Killed { wiped }), Ok(Some(_))) => self.crashed(node, wiped),
            (None, Ok(Some(Reaped { status, log_tail }))) => self.end(Outcome::Panicked {
                text: format!(
                    "the process of {node}.{incarnation} exited unexpectedly: {status}\n{log_tail}"
                ),
                place: None,
            }),
        }
    }

    fn sample(&mut self) {
        let now = self.now();
        if now < self.next_sample {
            return;
        }
        self.next_sample = now + nanoseconds(SAMPLE_INTERVAL);
        let length = self.plan.limits.safety;
        for sample in self.nodes.samples() {
            self.figures
                .sample(sample, Duration::from_nanos(now), length);
        }
    }

    /// Kills the remaining processes and builds the report.
    fn finish(mut self) -> Played {
        for state in self.nodes.states.values_mut() {
            state.process = None;
        }
        let now = self.now();
        self.merge.advance(None, now);
        self.flush();
        self.journal.conclude(now);
        (self.figures.processes, self.figures.left) = self.nodes.count();
        self.figures.time = Duration::from_nanos(now);
        let mut run = self.journal.into_run(None);
        run.report.simulated = self.figures.time;
        run.report.tasks = self.tasks;
        run.report.episodes = self.injector.reports();
        Played {
            planned: PlannedRun {
                plan: self.plan,
                run,
            },
            figures: self.figures,
        }
    }
}
