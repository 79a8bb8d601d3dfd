//! The mutable state of a simulated world, and the recording of its events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Waker;
use std::time::Duration;

use madsim::task::NodeId as MadsimId;
use madsim::time::TimeHandle;
use steadfast_base::event::{Event, ProcessEvent};
use steadfast_base::label::Label;
use steadfast_base::runtime::{InboxSender, Incarnation, NodeId, Port};

use super::annotate::Annotator;
use super::clock::NodeClock;
use super::dispatch::{Reseed, Wakeups};
use super::event_queue::{EventQueue, QueuedEvent};
use super::event_waits::EventWaits;
use super::faults::apply_clock_faults;
use super::journal::Journal;
use super::network::Links;
use super::node::{NodeInstance, Program};
use super::ownership::{annotate_counts, on_event};
use super::processes::Processes;
use super::progress::{Panics, Progress, TaskPanic};
use super::task::{LiveTask, LocationLabels, describe_workload, live_tasks};
use crate::plan::{Key, Plan};
use crate::record::{Outcome, StallBound};
use crate::run::disk::Disk;
use crate::run::injector::{Injector, NodeFaults, Transition};
use crate::run::runtime::network::stack::tables::Sockets;
use crate::trace::{
    Capture, FaultEvent, NetEvent, NodeEvent, RunEvent, TaskEvent, TaskId, TraceEvent,
};

/// The state of one node. Per-incarnation fields are empty while the node is down.
pub(crate) struct NodeState {
    pub(crate) instance: Option<Arc<NodeInstance>>,
    /// The processes of the incarnation.
    pub(crate) processes: Option<Processes>,
    /// The most recently started incarnation, or 0 before the first start.
    pub(crate) incarnation: u32,
    pub(crate) clock: NodeClock,
    pub(crate) ports: BTreeMap<Port, InboxSender>,
    pub(crate) tasks: BTreeMap<u64, LiveTask>,
    pub(crate) tasks_started: u64,
    pub(crate) booting: bool,
    pub(crate) disk: Disk,
    /// The tasks waiting for a jump of the wall clock.
    pub(crate) clock_waiting: Vec<Waker>,
    pub(crate) faults: NodeFaults,
    /// The visits of each fault point while any were on.
    pub(crate) points_reached: BTreeMap<&'static str, u64>,
    /// The fault points that have fired, with their episodes.
    pub(crate) points_fired: BTreeSet<(u32, &'static str)>,
    pub(crate) program: Program,
    /// The programs of earlier incarnations, which own wakers and systems. The director drops them
    /// outside the lock.
    pub(crate) retired: Vec<Program>,
    madsim: MadsimId,
}

/// The resources of a dead incarnation. They must be dropped outside the world's lock,
/// because destructors of the code under test may run.
#[expect(dead_code, reason = "held only to be dropped")]
pub(crate) struct DeadIncarnation {
    pub(crate) processes: Option<Processes>,
    pub(crate) ports: BTreeMap<Port, InboxSender>,
    pub(crate) wakers: Vec<Waker>,
}

/// The state of one world.
pub(crate) struct State {
    pub(crate) journal: Journal,
    pub(crate) event_queue: EventQueue,
    /// The nodes of the plan, followed by the workload's host.
    pub(crate) nodes: Vec<NodeState>,
    pub(crate) links: Links,
    pub(crate) sockets: Sockets,
    pub(crate) injector: Injector,
    pub(crate) event_waits: EventWaits,
    /// The world's own clock, which reads simulated time.
    pub(crate) clock: NodeClock,
    pub(crate) locations: LocationLabels,
    /// The number of tasks spawned on all nodes.
    pub(crate) tasks: u64,
    /// Set in the replay of a failure.
    pub(crate) annotator: Option<Annotator>,
    pub(crate) progress: Progress,
    pub(crate) panics: Panics,
    /// The buffers that alarms reuse.
    pub(super) wakeups: Wakeups,
    pub(crate) seed: u64,
    /// The time of the wall clocks at the start, unless it is the default.
    pub(crate) start_date: Option<Duration>,
    /// The pending switch to another seed.
    pub(crate) reseed: Option<Reseed>,
}

impl State {
    pub(crate) fn new(plan: &Plan, journal: Journal, time: &TimeHandle, ids: &[MadsimId]) -> Self {
        let node = |madsim: &MadsimId| NodeState {
            instance: None,
            processes: None,
            incarnation: 0,
            clock: NodeClock::new(0, 0),
            ports: BTreeMap::new(),
            tasks: BTreeMap::new(),
            tasks_started: 0,
            booting: false,
            disk: Disk::new(),
            clock_waiting: Vec::new(),
            faults: NodeFaults::default(),
            points_reached: BTreeMap::new(),
            points_fired: BTreeSet::new(),
            program: Program::default(),
            retired: Vec::new(),
            madsim: *madsim,
        };
        Self {
            journal,
            event_queue: EventQueue::new(time),
            nodes: ids.iter().map(node).collect(),
            links: Links::new(plan),
            sockets: Sockets::new(ids.len()),
            injector: Injector::new(plan),
            event_waits: EventWaits::default(),
            clock: NodeClock::new(0, 0),
            locations: LocationLabels::default(),
            tasks: 0,
            annotator: Annotator::take(),
            progress: Progress {
                must_poll_phases: true,
                ..Progress::default()
            },
            panics: Panics::default(),
            wakeups: Wakeups::default(),
            start_date: None,
            seed: plan.seed,
            reseed: None,
        }
    }

    /// Returns the state of a node, which must exist.
    pub(crate) fn node(&self, node: NodeId) -> &NodeState {
        &self.nodes[node.0 as usize - 1]
    }

    pub(crate) fn node_mut(&mut self, node: NodeId) -> &mut NodeState {
        &mut self.nodes[node.0 as usize - 1]
    }

    /// Returns the state of a node, if it exists.
    pub(crate) fn find(&self, node: NodeId) -> Option<&NodeState> {
        let (_, nodes) = self.nodes.split_last()?;
        nodes.get((node.0 as usize).checked_sub(1)?)
    }

    /// Returns the host on which the workload runs.
    pub(crate) const fn workload_host(&self) -> NodeId {
        NodeId(self.nodes.len() as u32)
    }

    pub(crate) fn find_madsim(&self, madsim: MadsimId) -> Option<NodeId> {
        let index = self.nodes.iter().position(|node| node.madsim == madsim)?;
        Some(NodeId(index as u32 + 1))
    }

    pub(crate) fn madsim(&self, node: NodeId) -> MadsimId {
        self.node(node).madsim
    }

    /// Returns the name of a host in reports: that of its program if it has exactly one.
    pub(crate) fn program_name(&self, host: NodeId) -> Label {
        let programs = &self.node(host).program.main_tasks;
        match programs.values().next() {
            Some(name) if programs.len() == 1 => name.clone(),
            Some(_) | None => self
                .sockets
                .name_of(host)
                .unwrap_or_else(|| self.host_name(host))
                .into(),
        }
    }

    /// Returns the name of the task that is currently running on a host.
    pub(crate) fn running_task(&self, host: NodeId) -> Option<Label> {
        let state = self.node(host);
        let polled = state.instance.as_ref()?.polled.load(Ordering::Relaxed);
        Some(state.tasks.get(&polled)?.name.clone())
    }

    /// The same, with a name for the code outside any task.
    pub(crate) fn polled_task(&self, host: NodeId) -> Label {
        let is_booting = self.node(host).booting;
        let other = if is_booting { "boot" } else { "workload" };
        self.running_task(host).unwrap_or_else(|| other.into())
    }

    /// Records a note, like any other [event](Self::record).
    pub(crate) fn record_note(&mut self, now: u64, node: Option<NodeId>, text: Label) {
        self.record(now, node, TraceEvent::Run(RunEvent::Note { text }));
    }

    /// Records an event and schedules the episode starts and ends that it triggers.
    pub(crate) fn record(&mut self, now: u64, node: Option<NodeId>, event: TraceEvent) {
        if self.journal.is_closed() {
            return;
        }
        // The notes of a census run's repetitions would bury those of the test's own run.
        if matches!(event, TraceEvent::Run(RunEvent::Note { .. }))
            && self.journal.ownership.is_repeating()
        {
            return;
        }
        // Workload events belong to the world, because its host is not a node.
        let node = node.filter(|node| *node != self.workload_host());
        if let TraceEvent::Core(event) = &event
            && self.journal.ownership.is_in_test()
        {
            on_event(self, now, event);
        }
        if let TraceEvent::Core(Event::Process(ProcessEvent::Exited { process, .. })) = &event {
            self.progress.must_check_systems |= self
                .find(process.node)
                .is_some_and(|node| node.program.system.is_some());
        }
        if let Some(node) = node {
            let wakers = self.event_waits.observe(node, &event);
            self.release(wakers);
        }
        let step = node.and_then(|node| Some((node, self.step_of(node, &event)?)));
        let transitions = self.injector.triggered(now, node, &event);
        if self.journal.record(now, node, event) {
            self.on_run_ended();
        }
        for (at, transition) in transitions {
            let due = match transition {
                Transition::Start(episode) => QueuedEvent::EpisodeStart(episode),
                Transition::End(episode) => QueuedEvent::EpisodeEnd(episode),
            };
            self.event_queue.push(now, at, due);
        }
        if let Some((node, (name, peer))) = step {
            self.count_step(now, node, peer, name);
        }
    }

    /// Makes the director wake these tasks, outside the lock.
    pub(crate) fn release(&mut self, mut wakers: Vec<Waker>) {
        if !wakers.is_empty() {
            self.event_queue.released.append(&mut wakers);
            self.event_queue.wake_pump();
        }
    }

    /// Records an event of a raw task. Tasks on the workload's host are skipped, because
    /// they belong to no node and the task invariants do not apply to them.
    pub(crate) fn record_task(&mut self, now: u64, node: NodeId, event: TaskEvent) {
        if node != self.workload_host() {
            self.record(now, Some(node), TraceEvent::Task(event));
        }
    }

    /// Records a network event, like [`record`](Self::record).
    #[inline]
    pub(crate) fn record_message(&mut self, now: u64, node: NodeId, event: NetEvent) {
        if self.injector.awaits_messages() {
            self.record(now, Some(node), TraceEvent::Net(event));
        } else if self.journal.record_message(now, node, event) {
            self.on_run_ended();
        }
    }

    /// Handles a record that ended the run.
    #[cold]
    fn on_run_ended(&mut self) {
        if self.journal.is_full() {
            self.stall(StallBound::Records);
        }
        self.wake_director();
    }

    /// Marks an episode as effective.
    pub(crate) fn mark_effective(&mut self, now: u64, episode: u32) {
        if self.injector.mark_effective(episode) {
            let event = TraceEvent::Fault(FaultEvent::Effective { episode });
            self.record(now, None, event);
        }
    }

    /// Marks one kind of a node's active episodes as effective. Returns whether there are any.
    #[inline]
    pub(crate) fn mark_effective_on(
        &mut self,
        now: u64,
        node: NodeId,
        episodes: impl FnOnce(&NodeFaults) -> &Vec<u32>,
    ) -> bool {
        let episodes = episodes(&self.node(node).faults);
        if episodes.is_empty() {
            return false;
        }
        for episode in episodes.clone() {
            self.mark_effective(now, episode);
        }
        true
    }

    /// Makes the director poll the phases of the run.
    pub(crate) fn wake_director(&mut self) {
        self.progress.must_poll_phases = true;
        self.event_queue.wake_pump();
    }

    /// Ends the run as stalled.
    pub(crate) fn stall(&mut self, bound: StallBound) {
        let mut live = live_tasks(self);
        if bound == StallBound::Safety
            && let Some(workload) = describe_workload(self)
        {
            live.insert(0, workload);
            live.truncate(Outcome::TASKS_MAX);
        }
        self.journal.end(Outcome::stalled(bound, live));
        self.wake_director();
    }

    /// Ends the run.
    pub(crate) fn end(&mut self, outcome: Outcome) {
        self.journal.end(outcome);
        self.wake_director();
    }

    /// Records a task panic. It is tolerated if the task's result is observed before the
    /// run ends.
    pub(crate) fn panicked(&mut self, panic: TaskPanic) {
        if self.panics.add(panic) {
            self.end_on_unseen_panic();
            self.wake_director();
        }
    }

    /// Ends the run if a task panic is still unobserved. Panics of dead incarnations are
    /// ignored.
    fn end_on_unseen_panic(&mut self) {
        let is_present = |task: TaskId| {
            let node = &self.nodes[task.node.0 as usize - 1];
            node.incarnation == task.incarnation.0 && node.instance.is_some()
        };
        if let Some(outcome) = self.panics.conclude(is_present) {
            self.journal.end(outcome);
        }
    }

    /// Ends the run if it has had a panic that its test does not allow.
    pub(super) fn end_on_denied_panic(&mut self) {
        if let Some(outcome) = self.panics.denied.take() {
            self.end(outcome);
        }
    }

    /// Concludes the run. Later calls have no effect.
    pub(crate) fn conclude(&mut self, now: u64) {
        if self.progress.concluded.is_none() {
            self.end_on_denied_panic();
            self.end_on_unseen_panic();
            self.progress.concluded = Some(now);
            self.sockets.is_concluded = true;
            self.progress.last_tasks = live_tasks(self);
            self.journal.conclude(now);
        }
    }

    /// Takes the journal, leaving a closed one in its place.
    pub(crate) fn take_journal(&mut self) -> Journal {
        let mut closed = Journal::new(Capture::Nothing, 1, Vec::new());
        closed.close();
        std::mem::replace(&mut self.journal, closed)
    }

    /// Allocates the next incarnation of a node. The caller creates and installs its
    /// instance.
    pub(crate) fn begin_incarnation(&mut self, now: u64, node: NodeId) -> Incarnation {
        let seed = self.seed;
        let start_date = self.start_date;
        let state = self.node_mut(node);
        state.incarnation += 1;
        let incarnation = state.incarnation;
        // Each incarnation gets its own epoch of less than an hour, so that code that
        // wrongly compares readings of different clocks fails.
        let epoch = Key::new(seed, "epoch")
            .with(u64::from(node.0))
            .with(u64::from(incarnation))
            .below(3_600_000_000_000);
        state.clock = NodeClock::new(now, epoch).with_start_date(start_date);
        state.tasks_started = 0;
        let previous = state.program.begin(now);
        state.retired.push(previous);
        state.booting = true;
        Incarnation(incarnation)
    }

    /// Starts the workload's host, which never restarts.
    pub(crate) fn start_workload_host(&mut self, instance: &Arc<NodeInstance>) {
        let state = self.node_mut(instance.node);
        state.booting = false;
        instance.set_clock_offset(state.clock.ahead());
        state.instance = Some(instance.clone());
    }

    /// Installs `instance` as the node's running incarnation.
    pub(crate) fn install(&mut self, now: u64, instance: &Arc<NodeInstance>, processes: Processes) {
        let state = self.node_mut(instance.node);
        state.instance = Some(instance.clone());
        state.processes = Some(processes);
        let incarnation = instance.incarnation;
        let event = TraceEvent::Node(NodeEvent::Started { incarnation });
        self.record(now, Some(instance.node), event);
        apply_clock_faults(self, now, instance.node);
    }

    /// Discards a node's in-memory state. The caller must close its sockets. Returns `None`
    /// if the node was down.
    pub(crate) fn take_incarnation(
        &mut self,
        now: u64,
        node: NodeId,
    ) -> Option<(Incarnation, DeadIncarnation)> {
        let state = self.node_mut(node);
        let instance = state.instance.take()?;
        instance.die();
        let processes = state.processes.take();
        let ports = std::mem::take(&mut state.ports);
        let waiting = std::mem::take(&mut state.disk.waiting);
        state.tasks.clear();
        state.booting = false;
        let mut wakers = self.event_queue.cancel_node_timers(node);
        wakers.extend(waiting);
        self.journal.ownership.remove_host(node);
        annotate_counts(self, now);
        self.wake_director();
        let dead = DeadIncarnation {
            processes,
            ports,
            wakers,
        };
        Some((instance.incarnation, dead))
    }

    /// Records tasks that were spawned on a node without going through the runtime.
    pub(crate) fn record_foreign_tasks(&mut self, now: u64, node: NodeId, count: u64) {
        if count > 0 {
            let event = TraceEvent::Task(TaskEvent::Foreign { count });
            self.record(now, Some(node), event);
        }
    }

    /// Marks slowdown and drift episodes as effective when a node's timer is set or moved.
    pub(crate) fn note_timer_set(&mut self, now: u64, node: NodeId) {
        self.mark_effective_on(now, node, |faults| &faults.slow);
        self.mark_effective_on(now, node, |faults| &faults.drift);
    }

    /// Marks drift episodes as effective when a node's monotonic clock is read.
    pub(crate) fn note_clock_read(&mut self, now: u64, node: NodeId) {
        self.mark_effective_on(now, node, |faults| &faults.drift);
    }

    /// Marks drift and offset episodes as effective when a node's wall clock is read.
    pub(crate) fn note_wall_read(&mut self, now: u64, node: NodeId) {
        self.note_clock_read(now, node);
        self.mark_effective_on(now, node, |faults| &faults.offset);
    }

    /// Marks pause episodes as effective when a task of the node becomes runnable.
    pub(crate) fn note_runnable(&mut self, now: u64, node: NodeId) {
        self.mark_effective_on(now, node, |faults| &faults.pause);
    }

    /// Returns the nodes of the plan.
    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..self.nodes.len() as u32).map(NodeId)
    }

    /// Returns the nodes of the plan and the workload's host.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes.len() as u32).map(NodeId)
    }
}

pub(crate) fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
