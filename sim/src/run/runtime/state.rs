//! The mutable state of a simulated world: event dispatch and the effects of faults.
//!
//! Messages and timers are dispatched inside the callback of madsim's timer, without
//! scheduling a task. Everything else, including anything that calls into madsim, is
//! dispatched by the pump, a task of the world.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Wake, Waker};
use std::time::Duration;

use madsim::task::NodeId as MadsimId;
use madsim::time::TimeHandle;
use steadfast::process::Node;
use steadfast::runtime::{InboxSender, Incarnation, NodeId, Port};

use super::clock::NodeClock;
use super::disk::{Disk, corrupt};
use super::event_queue::{Due, Entry, EventQueue};
use super::journal::Journal;
use super::network::{Bandwidth, Links, release_throttled};
use super::node::{NodeInstance, Program, SimRuntime, end_of_program};
use super::reseed::Reseed;
use super::shared::Shared;
use super::sockets::{Kernel, Sockets};
use super::task::{LiveTask, Places, TaskPanic, WakerId, describe_workload, live_tasks};
use crate::fault::{Episode, ExtendedFault, Fault};
use crate::plan::{Key, Plan, SimulationModel};
use crate::record::Outcome;
use crate::run::injector::{Change, Condition, Injector};
use crate::run::panic::unseen_panic;
use crate::trace::{
    Capture, DiskEvent, FaultEvent, NetEvent, NodeEvent, RunEvent, TaskEvent, TraceEvent,
};

/// The state of one node. Per-incarnation fields are empty while the node is down.
pub(crate) struct NodeState {
    pub(crate) instance: Option<Arc<NodeInstance>>,
    /// The processes of the incarnation.
    pub(crate) processes: Option<Node<SimRuntime>>,
    /// The most recently started incarnation, or 0 before the first start.
    pub(crate) incarnation: u32,
    pub(crate) clock: NodeClock,
    pub(crate) ports: BTreeMap<Port, InboxSender>,
    pub(crate) tasks: BTreeMap<u64, LiveTask>,
    pub(crate) tasks_started: u64,
    pub(crate) booting: bool,
    pub(crate) disk: Disk,
    /// The tasks waiting for a stalled disk.
    pub(crate) disk_waiting: Vec<Waker>,
    pub(crate) condition: Condition,
    pub(crate) program: Program,
    madsim: MadsimId,
}

/// The resources of a dead incarnation. They must be dropped outside the world's lock,
/// because destructors of the code under test may run.
#[expect(dead_code, reason = "held only to be dropped")]
pub(crate) struct Remains {
    pub(crate) processes: Option<Node<SimRuntime>>,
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
    pub(super) bandwidth: Bandwidth,
    pub(crate) sockets: Sockets,
    pub(crate) injector: Injector,
    /// The world's own clock, which reads simulated time.
    pub(crate) clock: NodeClock,
    pub(crate) places: Places,
    /// The number of tasks spawned on all nodes.
    pub(crate) tasks: u64,
    /// Whether the director must poll the phases of the run.
    pub(crate) attention: bool,
    /// Whether the run continues after unobserved panics.
    pub(crate) ignores_lost_panics: bool,
    /// Task panics that were still unobserved when last checked.
    panics: Vec<TaskPanic>,
    /// The result of the current phase's workload.
    pub(crate) workload: Option<Result<(), String>>,
    /// The waker that the workload was last polled with.
    pub(crate) workload_waker: WakerId,
    /// A reusable buffer for the wakers of fired timers.
    pub(crate) fired: Vec<Waker>,
    /// Wakers of tasks whose disk has recovered, to be woken by the pump.
    pub(crate) released: Vec<Waker>,
    /// Whether nodes are being stopped, in which case a boot in progress may fail.
    pub(crate) is_stopping: bool,
    /// The number of nodes that have stopped in the stop phase.
    pub(crate) stopped: u32,
    /// The time at which the run concluded.
    pub(crate) concluded: Option<u64>,
    /// The tasks that were alive at that time.
    pub(crate) last_tasks: Vec<String>,
    pub(crate) seed: u64,
    pub(crate) model: SimulationModel,
    /// The pending switch to another seed.
    pub(crate) reseed: Option<Reseed>,
}

impl State {
    /// The maximum number of unobserved task panics.
    const PANICS_MAX: usize = 1_000;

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
            disk_waiting: Vec::new(),
            condition: Condition::default(),
            program: Program::default(),
            madsim: *madsim,
        };
        Self {
            journal,
            event_queue: EventQueue::new(time),
            nodes: ids.iter().map(node).collect(),
            links: Links::new(plan),
            bandwidth: Bandwidth::default(),
            sockets: Sockets::new(ids.len()),
            injector: Injector::new(plan),
            clock: NodeClock::new(0, 0),
            places: Places::default(),
            tasks: 0,
            attention: true,
            ignores_lost_panics: false,
            panics: Vec::new(),
            workload: None,
            workload_waker: WakerId::default(),
            fired: Vec::new(),
            released: Vec::new(),
            is_stopping: false,
            stopped: 0,
            concluded: None,
            last_tasks: Vec::new(),
            seed: plan.seed,
            model: SimulationModel::default(),
            reseed: None,
        }
    }

    /// Switches to the new seed if the switch is due.
    fn reseed_at(&mut self, now: u64) {
        let Some(reseed) = self.reseed.take_if(|reseed| now >= reseed.after) else {
            return;
        };
        self.seed = Key::new(self.seed, "reseed").with(reseed.seed).bits();
        self.links.reseed(self.seed);
        // The scheduler has its own random stream; skip ahead in it.
        for _ in 0..reseed.seed {
            madsim::rand::random::<u64>();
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

    /// Records an event and schedules the episode starts and ends that it triggers.
    pub(crate) fn record(&mut self, now: u64, node: Option<NodeId>, event: TraceEvent) {
        if self.journal.is_closed() {
            return;
        }
        // Workload events belong to the world, because its host is not a node.
        let node = node.filter(|node| *node != self.workload_host());
        let changes = self.injector.triggered(node, &event);
        if self.journal.record(now, node, event) {
            self.see_ending();
        }
        for change in changes {
            let due = match change {
                Change::Begins(episode) => Due::EpisodeStart(episode),
                Change::Ends(episode) => Due::EpisodeEnd(episode),
            };
            self.event_queue.push(now, now, due);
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
            self.see_ending();
        }
    }

    /// Handles a record that ended the run.
    #[cold]
    fn see_ending(&mut self) {
        if self.journal.is_full() {
            self.stall("records_max");
        }
        self.call_attention();
    }

    /// Marks an episode as effective.
    pub(crate) fn mark_effective(&mut self, now: u64, episode: u32) {
        if self.injector.mark_effective(episode) {
            let event = TraceEvent::Fault(FaultEvent::Effective { episode });
            self.record(now, None, event);
        }
    }

    /// Makes the director poll the phases of the run.
    pub(crate) fn call_attention(&mut self) {
        self.attention = true;
        self.event_queue.wake_pump();
    }

    /// Ends the run as stalled.
    pub(crate) fn stall(&mut self, bound: &str) {
        let mut live = live_tasks(self);
        if bound == "safety"
            && let Some(workload) = describe_workload(self)
        {
            live.insert(0, workload);
            live.truncate(Outcome::TASKS_MAX);
        }
        let bound = bound.to_owned();
        self.journal.end(Outcome::Stalled { bound, live });
        self.call_attention();
    }

    /// Ends the run.
    pub(crate) fn end(&mut self, outcome: Outcome) {
        self.journal.end(outcome);
        self.call_attention();
    }

    /// Records a task panic. It is tolerated if the task's result is observed before the
    /// run ends.
    pub(crate) fn panicked(&mut self, panic: TaskPanic) {
        self.panics.retain(|earlier| !(earlier.is_seen)());
        self.panics.push(panic);
        if self.panics.len() > Self::PANICS_MAX {
            self.end_on_unseen_panic();
            self.call_attention();
        }
    }

    /// Ends the run if a task panic is still unobserved. Panics of dead incarnations are
    /// ignored.
    fn end_on_unseen_panic(&mut self) {
        let panics = std::mem::take(&mut self.panics);
        let unseen = panics.iter().find(|panic| {
            let node = self.node(panic.task.node);
            let is_present =
                node.incarnation == panic.task.incarnation.0 && node.instance.is_some();
            is_present && !(panic.is_seen)()
        });
        let unseen = unseen.filter(|_| !self.ignores_lost_panics);
        if let Some(TaskPanic {
            task, name, text, ..
        }) = unseen
        {
            let whose = format!("task {task} ({name}), which was never joined");
            self.journal.end(unseen_panic(text, &whose));
        }
    }

    /// Concludes the run. Later calls have no effect.
    pub(crate) fn conclude(&mut self, now: u64) {
        if self.concluded.is_none() {
            self.end_on_unseen_panic();
            self.concluded = Some(now);
            self.last_tasks = live_tasks(self);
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
        let state = self.node_mut(node);
        state.incarnation += 1;
        let incarnation = state.incarnation;
        // Each incarnation gets its own epoch of less than an hour, so that code that
        // wrongly compares readings of different clocks fails.
        let epoch = Key::new(seed, "epoch")
            .with(u64::from(node.0))
            .with(u64::from(incarnation))
            .below(3_600_000_000_000);
        state.clock = NodeClock::new(now, epoch);
        state.tasks_started = 0;
        state.program.begin(now);
        state.booting = true;
        Incarnation(incarnation)
    }

    /// Starts the workload's host, which never restarts.
    pub(crate) fn start_workload_host(&mut self, instance: &Arc<NodeInstance>) {
        let state = self.node_mut(instance.node);
        state.booting = false;
        instance.set_plain(state.clock.ahead());
        state.instance = Some(instance.clone());
    }

    /// Installs `instance` as the node's running incarnation.
    pub(crate) fn install(
        &mut self,
        now: u64,
        instance: &Arc<NodeInstance>,
        processes: Node<SimRuntime>,
    ) {
        let state = self.node_mut(instance.node);
        state.instance = Some(instance.clone());
        state.processes = Some(processes);
        let incarnation = instance.incarnation;
        let event = TraceEvent::Node(NodeEvent::Started { incarnation });
        self.record(now, Some(instance.node), event);
        self.apply_clock_condition(now, instance.node);
    }

    /// Crashes a node, discarding its memory and unsynced data. Returns `None` if it was
    /// down.
    pub(crate) fn crash(&mut self, now: u64, node: NodeId, wiped: bool) -> Option<Remains> {
        let (incarnation, mut remains) = self.forget(node)?;
        let (seed, model) = (self.seed, self.model);
        let state = self.node_mut(node);
        let torn = !state.condition.torn_tail.is_empty();
        let key = Key::new(seed, "crash")
            .with(u64::from(node.0))
            .with(u64::from(incarnation.0));
        let losses = state.disk.crash(torn.then_some(key), model);
        let tails = losses.iter().any(|loss| loss.torn);
        if wiped {
            state.disk.wipe();
        }
        for loss in losses {
            let event = TraceEvent::Disk(DiskEvent::Lost {
                file: loss.file,
                len: loss.len,
                torn: loss.torn,
            });
            self.record(now, Some(node), event);
        }
        if tails {
            for episode in self.node(node).condition.torn_tail.clone() {
                self.mark_effective(now, episode);
            }
        }
        let event = TraceEvent::Node(NodeEvent::Crashed { incarnation, wiped });
        self.record(now, Some(node), event);
        Kernel::new(self, now, &mut remains.wakers).crash(node);
        Some(remains)
    }

    /// Discards a node's in-memory state. The caller must close its sockets. Returns `None`
    /// if the node was down.
    pub(crate) fn forget(&mut self, node: NodeId) -> Option<(Incarnation, Remains)> {
        let state = self.node_mut(node);
        let instance = state.instance.take()?;
        instance.die();
        let processes = state.processes.take();
        let ports = std::mem::take(&mut state.ports);
        let waiting = std::mem::take(&mut state.disk_waiting);
        state.tasks.clear();
        state.booting = false;
        let mut wakers = self.event_queue.withdraw_node(node);
        wakers.extend(waiting);
        self.call_attention();
        let remains = Remains {
            processes,
            ports,
            wakers,
        };
        Some((instance.incarnation, remains))
    }

    /// Records tasks that were spawned on a node without going through the runtime.
    pub(crate) fn note_foreign(&mut self, now: u64, node: NodeId, count: u64) {
        if count > 0 {
            let event = TraceEvent::Task(TaskEvent::Foreign { count });
            self.record(now, Some(node), event);
        }
    }
}

/// A call to make into madsim after the world's lock is released. Calls are made in order.
pub(crate) enum Act {
    /// Kills the tasks of a dead incarnation.
    Kill {
        /// The node.
        node: NodeId,
        /// Dropped after the kill.
        remains: Box<Remains>,
    },
    /// Starts the node's next incarnation.
    Start(NodeId),
    /// Pauses the node.
    Pause(NodeId),
    /// Resumes the node.
    Resume(NodeId),
}

impl State {
    /// Arms all episodes.
    pub(crate) fn arm_episodes(&mut self, now: u64) {
        for (episode, start) in self.injector.arm() {
            self.record_fault(now, FaultEvent::Armed { episode });
            if let Some(start) = start {
                let due = nanoseconds(start);
                self.event_queue.push(now, due, Due::EpisodeStart(episode));
            }
        }
    }

    /// Starts an episode.
    pub(crate) fn begin_episode(&mut self, now: u64, index: u32, acts: &mut Vec<Act>) {
        let Some(episode) = self.injector.begin(now, index) else {
            return;
        };
        let fired = FaultEvent::Fired {
            episode: index,
            fault: episode.fault,
            target: episode.target.clone(),
        };
        self.record_fault(now, fired);
        if let Some(duration) = episode.duration {
            let due = now.saturating_add(nanoseconds(duration));
            self.event_queue.push(now, due, Due::EpisodeEnd(index));
        }
        if episode.is_on_links() {
            if episode.fault == (Fault::Cut { in_flight: true }) {
                let target = episode.target;
                if self.lose_in_flight(now, |from, to| target.covers_link(from, to)) {
                    self.mark_effective(now, index);
                }
            }
        } else if let Some(ExtendedFault::Corrupt(how)) = episode.fault.extended() {
            for node in self.ids().filter(|node| episode.target.covers_node(*node)) {
                corrupt(self, now, index, node, how);
            }
        } else {
            self.crash_targets(now, index, &episode, acts);
            self.update_nodes(now, acts);
        }
    }

    /// Ends an episode that has expired or whose end trigger fired.
    pub(crate) fn end_episode(&mut self, now: u64, index: u32, acts: &mut Vec<Act>) {
        if let Some((episode, after)) = self.injector.end(now, index) {
            self.over(now, &[(index, after)], acts);
            drop(episode);
        }
    }

    /// Heals a quorum of nodes; see
    /// [`Injector::heal_core`](crate::fault::Injector::heal_core).
    pub(crate) fn heal_core(&mut self, now: u64, core: Vec<NodeId>, acts: &mut Vec<Act>) {
        let healed = self.injector.heal_core(now, &core);
        self.record(now, None, TraceEvent::Run(RunEvent::CoreHealed { core }));
        self.over(now, &healed, acts);
    }

    /// Heals the remaining faults, except that crashed nodes stay down.
    pub(crate) fn heal_rest(&mut self, now: u64, acts: &mut Vec<Act>) {
        let healed = self.injector.heal_rest(now);
        self.over(now, &healed, acts);
    }

    /// Heals the remaining faults, including crashes, and makes the pending restarts due.
    pub(crate) fn heal_all(&mut self, now: u64, acts: &mut Vec<Act>) {
        let healed = self.injector.heal_all(now);
        self.over(now, &healed, acts);
        for node in self.ids() {
            if let Some(due) = &mut self.node_mut(node).program.restart_at {
                *due = now;
            }
            self.restart_if_due(now, node, acts);
        }
    }

    /// Returns whether the node must be paused as soon as it starts, and records the pause
    /// if so.
    pub(crate) fn pauses_at_start(&mut self, now: u64, node: NodeId) -> bool {
        let paused = !self.node(node).condition.pause.is_empty();
        if paused {
            self.record(now, Some(node), TraceEvent::Node(NodeEvent::Paused));
        }
        paused
    }

    /// Applies the active clock faults to a node's clock.
    pub(crate) fn apply_clock_condition(&mut self, now: u64, node: NodeId) {
        let state = &mut self.nodes[node.0 as usize - 1];
        state.clock.set_offset(state.condition.offset_ms);
        let (rate, slow) = (state.condition.rate, state.condition.slow_factor);
        let changed = state.clock.set_rates(now, rate, slow);
        if let Some(instance) = &state.instance {
            instance.set_plain(state.clock.ahead());
        }
        if changed && self.event_queue.reschedule(now, node, &state.clock) > 0 {
            self.note_timer_set(now, node);
        }
    }

    /// Marks slowdown and drift episodes as effective when a node's timer is set or moved.
    pub(crate) fn note_timer_set(&mut self, now: u64, node: NodeId) {
        let condition = &self.node(node).condition;
        if condition.slow.is_empty() && condition.drift.is_empty() {
            return;
        }
        let episodes = [&condition.slow[..], &condition.drift[..]].concat();
        self.mark_all(now, &episodes);
    }

    /// Marks drift episodes as effective when a node's monotonic clock is read.
    pub(crate) fn note_clock_read(&mut self, now: u64, node: NodeId) {
        if !self.node(node).condition.drift.is_empty() {
            let drift = self.node(node).condition.drift.clone();
            self.mark_all(now, &drift);
        }
    }

    /// Marks drift and offset episodes as effective when a node's wall clock is read.
    pub(crate) fn note_wall_read(&mut self, now: u64, node: NodeId) {
        self.note_clock_read(now, node);
        if !self.node(node).condition.offset.is_empty() {
            let offset = self.node(node).condition.offset.clone();
            self.mark_all(now, &offset);
        }
    }

    /// Marks pause episodes as effective when a task of the node becomes runnable.
    pub(crate) fn note_wanted(&mut self, now: u64, node: NodeId) {
        if !self.node(node).condition.pause.is_empty() {
            let pause = self.node(node).condition.pause.clone();
            self.mark_all(now, &pause);
        }
    }

    /// Returns whether the node's disk is stalled. If so, `waker` is woken when the stall
    /// may have ended.
    pub(crate) fn is_stalled(&mut self, now: u64, node: NodeId, waker: &Waker) -> bool {
        let stalls = self.node(node).condition.disk_stall.clone();
        if stalls.is_empty() {
            return false;
        }
        self.mark_all(now, &stalls);
        self.node_mut(node).program.was_blocked = true;
        let waiting = &mut self.node_mut(node).disk_waiting;
        if !waiting.iter().any(|known| known.will_wake(waker)) {
            waiting.push(waker.clone());
        }
        true
    }

    fn mark_all(&mut self, now: u64, episodes: &[u32]) {
        for episode in episodes {
            self.mark_effective(now, *episode);
        }
    }

    fn crash_targets(&mut self, now: u64, index: u32, episode: &Episode, acts: &mut Vec<Act>) {
        let Fault::Crash { wipe_disk } = episode.fault else {
            return;
        };
        for node in self.ids().filter(|node| episode.target.covers_node(*node)) {
            let wiped = match self.crash(now, node, wipe_disk) {
                Some(remains) => {
                    let remains = Box::new(remains);
                    acts.push(Act::Kill { node, remains });
                    true
                }
                None => wipe_disk && self.node_mut(node).disk.wipe(),
            };
            if wiped {
                self.mark_effective(now, index);
            }
        }
    }

    /// Records that episodes have healed and lifts the effects that no other episode
    /// sustains.
    fn over(&mut self, now: u64, episodes: &[(u32, Duration)], acts: &mut Vec<Act>) {
        for &(episode, after) in episodes {
            self.record_fault(now, FaultEvent::Healed { episode, after });
        }
        release_throttled(self, now);
        self.release_held(now);
        self.update_nodes(now, acts);
    }

    /// Transitions every node to the condition given by the active episodes.
    fn update_nodes(&mut self, now: u64, acts: &mut Vec<Act>) {
        for node in self.ids() {
            let next = self.injector.condition(node);
            if self.node(node).condition == next {
                continue;
            }
            let last = std::mem::replace(&mut self.node_mut(node).condition, next);
            self.node_mut(node).program.undisturbed_since = now;
            let next = &self.node(node).condition;
            let starts = !last.crash.is_empty() && next.crash.is_empty();
            let (was_paused, is_paused) = (!last.pause.is_empty(), !next.pause.is_empty());
            let disk_recovers = !last.disk_stall.is_empty() && next.disk_stall.is_empty();
            if disk_recovers {
                let mut waiting = std::mem::take(&mut self.node_mut(node).disk_waiting);
                self.released.append(&mut waiting);
                self.event_queue.wake_pump();
            }
            if self.node(node).instance.is_some() {
                self.apply_clock_condition(now, node);
                match (was_paused, is_paused) {
                    (false, true) => {
                        acts.push(Act::Pause(node));
                        self.record(now, Some(node), TraceEvent::Node(NodeEvent::Paused));
                    }
                    (true, false) => {
                        self.node_mut(node).program.was_blocked = true;
                        acts.push(Act::Resume(node));
                        self.record(now, Some(node), TraceEvent::Node(NodeEvent::Resumed));
                    }
                    (false, false) | (true, true) => {}
                }
            } else if starts {
                self.node_mut(node).program = Program::default();
                acts.push(Act::Start(node));
            } else {
                self.restart_if_due(now, node, acts);
            }
        }
    }

    /// Starts a program whose restart is due, unless a crash or a stalled disk prevents it.
    fn restart_if_due(&mut self, now: u64, id: NodeId, acts: &mut Vec<Act>) {
        let is_stopping = self.is_stopping;
        let node = self.node_mut(id);
        let is_blocked = !node.condition.crash.is_empty() || !node.condition.disk_stall.is_empty();
        let can_start = node.instance.is_none() && !is_blocked && !is_stopping;
        if can_start && node.program.restart_at.take_if(|due| *due <= now).is_some() {
            acts.push(Act::Start(id));
        }
    }

    /// Returns the nodes of the plan.
    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..self.nodes.len() as u32).map(NodeId)
    }

    /// Returns the nodes of the plan and the workload's host.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes.len() as u32).map(NodeId)
    }

    fn record_fault(&mut self, now: u64, event: FaultEvent) {
        self.record(now, None, TraceEvent::Fault(event));
    }
}

pub(crate) fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

impl State {
    /// Dispatches all due events. The caller must process `wakers` and `acts` outside the
    /// world's lock.
    pub(crate) fn run_due(&mut self, now: u64, wakers: &mut Vec<Waker>, acts: &mut Vec<Act>) {
        self.reseed_at(now);
        while let Some(entry) = self.event_queue.pop_due(now) {
            match entry.what {
                Due::Timer(slot) => self.fire(now, slot, &entry, wakers),
                Due::Message(slot) => self.deliver(now, slot, entry.sequence, wakers),
                Due::Socket(slot) => Kernel::new(self, now, wakers).tick(slot, entry.sequence),
                Due::EpisodeStart(episode) => self.begin_episode(now, episode, acts),
                Due::EpisodeEnd(episode) => self.end_episode(now, episode, acts),
                Due::Attention => {
                    self.attention = true;
                    for node in self.ids() {
                        self.restart_if_due(now, node, acts);
                    }
                }
                Due::ProgramEnd(node) => {
                    if let Some(remains) = end_of_program(self, now, node) {
                        let remains = Box::new(remains);
                        acts.push(Act::Kill { node, remains });
                        self.restart_if_due(now, node, acts);
                    }
                }
            }
        }
        wakers.append(&mut self.released);
        self.event_queue.rearm(now);
    }

    /// Dispatches the due events that need no call into madsim, and leaves the rest to the
    /// pump. madsim's timers are locked here, so no alarm can be registered.
    fn ring(&mut self, now: u64, wakers: &mut Vec<Waker>) {
        self.reseed_at(now);
        self.event_queue.set_ringing(true);
        while let Some(what @ (Due::Timer(_) | Due::Message(_) | Due::Socket(_))) =
            self.event_queue.peek_due(now)
            && let Some(entry) = self.event_queue.pop_due(now)
        {
            match what {
                Due::Timer(slot) => self.fire(now, slot, &entry, wakers),
                Due::Message(slot) => self.deliver(now, slot, entry.sequence, wakers),
                Due::Socket(slot) => Kernel::new(self, now, wakers).tick(slot, entry.sequence),
                Due::EpisodeStart(_) | Due::EpisodeEnd(_) | Due::Attention | Due::ProgramEnd(_) => {
                }
            }
        }
        self.event_queue.set_ringing(false);
        if self.event_queue.peek_due(now).is_some() || !self.event_queue.is_armed() {
            self.event_queue.wake_pump();
        }
    }

    fn fire(&mut self, now: u64, slot: u32, entry: &Entry, wakers: &mut Vec<Waker>) {
        if let Some((node, waker)) = self.event_queue.fire(slot, entry) {
            wakers.push(waker);
            if let Some(node) = node {
                self.note_wanted(now, node);
            }
        }
    }
}

/// The callback of madsim's timers.
pub(crate) struct Alarm(Arc<Shared>);

impl Alarm {
    /// Creates a waker that holds the world. It must be removed from the world at the end
    /// of the run to break the cycle.
    pub(crate) fn waker(world: &Arc<Shared>) -> Waker {
        Arc::new(Self(world.clone())).into()
    }
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        let world = &self.0;
        let (one, mut several) = {
            let mut state = world.lock();
            let mut wakers = std::mem::take(&mut state.fired);
            // madsim fires its timers before it advances the readable time.
            let now = state.event_queue.rung();
            state.ring(now, &mut wakers);
            if wakers.len() > 1 {
                (None, wakers)
            } else {
                // The common case; keep the buffer in place.
                let one = wakers.pop();
                state.fired = wakers;
                (one, Vec::new())
            }
        };
        if let Some(waker) = one {
            waker.wake();
        }
        if !several.is_empty() {
            several.drain(..).for_each(Waker::wake);
            world.lock().fired = several;
        }
    }
}
