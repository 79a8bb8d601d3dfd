//! Everything of a simulated world that changes, and how it changes: what is due is done,
//! and faults take effect.
//!
//! Messages and timers are done as soon as madsim's timer rings, inside its callback:
//! no task has to be scheduled for them. All else, and all that asks something of
//! madsim, is done by the pump, a task of the world.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Wake, Waker};
use std::time::Duration;

use madsim::task::NodeId as MadsimId;
use madsim::time::TimeHandle;
use steadfast::process::Node;
use steadfast::runtime::{InboxSender, Incarnation, NodeId, Port};

use super::disk::Disk;
use super::event_queue::{Due, Entry, EventQueue};
use super::journal::Journal;
use super::links::Links;
use super::node_clock::NodeClock;
use super::node_instance::{NodeInstance, SimRuntime};
use super::program::{Program, end_of_program};
use super::shared::Shared;
use super::task::{LiveTask, Places, TaskPanic, describe};
use crate::fault::{Change, Condition, Episode, Fault, Injector};
use crate::keyed::Key;
use crate::outcome::Outcome;
use crate::plan::Plan;
use crate::run::{Reseed, unseen_panic};
use crate::sockets::{Kernel, Sockets};
use crate::trace::{
    Capture, DiskEvent, FaultEvent, NetEvent, NodeEvent, RunEvent, TaskEvent, TraceEvent,
};

/// One node. What is bound to an incarnation is empty while the node is down.
pub(crate) struct NodeState {
    pub(crate) instance: Option<Arc<NodeInstance>>,
    /// The processes of the incarnation.
    pub(crate) processes: Option<Node<SimRuntime>>,
    /// The last incarnation that was started; 0 before the first.
    pub(crate) incarnation: u32,
    pub(crate) clock: NodeClock,
    pub(crate) ports: BTreeMap<Port, InboxSender>,
    pub(crate) tasks: BTreeMap<u64, LiveTask>,
    pub(crate) tasks_started: u64,
    pub(crate) booting: bool,
    pub(crate) disk: Disk,
    /// Who waits for a disk that is stalled.
    pub(crate) disk_waiting: Vec<Waker>,
    pub(crate) condition: Condition,
    pub(crate) program: Program,
    madsim: MadsimId,
}

/// What is left of a dead incarnation, to be dropped without the world's lock:
/// destructors of code under test may run.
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
    /// The nodes of the plan, and after them the workload's host.
    pub(crate) nodes: Vec<NodeState>,
    pub(crate) links: Links,
    pub(crate) sockets: Sockets,
    pub(crate) injector: Injector,
    /// The world's own clock: simulated time.
    pub(crate) clock: NodeClock,
    pub(crate) places: Places,
    /// How many tasks were started, on all nodes.
    pub(crate) tasks: u64,
    /// The phases of the run have something to look at.
    pub(crate) attention: bool,
    /// Panics that nobody learns of do not end the run.
    pub(crate) ignores_lost_panics: bool,
    /// Panics of tasks that nobody had asked about when they were last looked at.
    panics: Vec<TaskPanic>,
    /// What the workload of the present phase answered.
    pub(crate) workload: Option<Result<(), String>>,
    /// Room for the wakers of timers that fire.
    pub(crate) fired: Vec<Waker>,
    /// Who waited for disks that answer again, until the pump wakes them.
    pub(crate) released: Vec<Waker>,
    /// Nodes are being stopped, so that a boot under way may fail.
    pub(crate) is_stopping: bool,
    /// How many nodes have stopped in the last phase.
    pub(crate) stopped: u32,
    /// When the run was concluded.
    pub(crate) concluded: Option<u64>,
    /// The tasks that were alive when it was.
    pub(crate) last_tasks: Vec<String>,
    pub(crate) seed: u64,
    /// From when on something else decides.
    pub(crate) reseed: Option<Reseed>,
}

impl State {
    /// How many panics of tasks may wait to be asked about.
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
            sockets: Sockets::new(ids.len()),
            injector: Injector::new(plan),
            clock: NodeClock::new(0, 0),
            places: Places::default(),
            tasks: 0,
            attention: true,
            ignores_lost_panics: false,
            panics: Vec::new(),
            workload: None,
            fired: Vec::new(),
            released: Vec::new(),
            is_stopping: false,
            stopped: 0,
            concluded: None,
            last_tasks: Vec::new(),
            seed: plan.seed,
            reseed: None,
        }
    }

    /// Decides by another seed from now on, if it is time for that.
    fn reseed_at(&mut self, now: u64) {
        let Some(reseed) = self.reseed.take_if(|reseed| now >= reseed.after) else {
            return;
        };
        self.seed = Key::new(self.seed, "reseed").with(reseed.seed).bits();
        self.links.reseed(self.seed);
        // The scheduler has a stream of its own: it goes on at another place.
        for _ in 0..reseed.seed {
            madsim::rand::random::<u64>();
        }
    }

    /// The node; its number must be of this world.
    pub(crate) fn node(&self, node: NodeId) -> &NodeState {
        &self.nodes[node.0 as usize - 1]
    }

    pub(crate) fn node_mut(&mut self, node: NodeId) -> &mut NodeState {
        &mut self.nodes[node.0 as usize - 1]
    }

    /// The node, if this world has it.
    pub(crate) fn find(&self, node: NodeId) -> Option<&NodeState> {
        let (_, nodes) = self.nodes.split_last()?;
        nodes.get((node.0 as usize).checked_sub(1)?)
    }

    /// The host on which the workload runs.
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

    /// Records one event and lets the faults that wait for it begin.
    pub(crate) fn record(&mut self, now: u64, node: Option<NodeId>, event: TraceEvent) {
        if self.journal.is_closed() {
            return;
        }
        // The workload is a part of the world, and its host no node.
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

    /// Records one event about a raw task. Those of the workload's host are no node's, and
    /// what is promised of tasks does not hold for them.
    pub(crate) fn record_task(&mut self, now: u64, node: NodeId, event: TaskEvent) {
        if node != self.workload_host() {
            self.record(now, Some(node), TraceEvent::Task(event));
        }
    }

    /// Records one event about a message; otherwise as [`record`](Self::record).
    #[inline]
    pub(crate) fn record_message(&mut self, now: u64, node: NodeId, event: NetEvent) {
        if self.injector.awaits_messages() {
            self.record(now, Some(node), TraceEvent::Net(event));
        } else if self.journal.record_message(now, node, event) {
            self.see_ending();
        }
    }

    /// A record has ended the run.
    #[cold]
    fn see_ending(&mut self) {
        if self.journal.is_full() {
            self.stall("records_max");
        }
        self.call_attention();
    }

    /// An episode changed something.
    pub(crate) fn mark_effective(&mut self, now: u64, episode: u32) {
        if self.injector.mark_effective(episode) {
            let event = TraceEvent::Fault(FaultEvent::Effective { episode });
            self.record(now, None, event);
        }
    }

    /// Has the phases of the run look at what happened.
    pub(crate) fn call_attention(&mut self) {
        self.attention = true;
        self.event_queue.wake_pump();
    }

    /// Ends the run because it does not get further.
    pub(crate) fn stall(&mut self, bound: &str) {
        let live = self.live_tasks();
        let bound = bound.to_owned();
        self.journal.end(Outcome::Stalled { bound, live });
        self.call_attention();
    }

    /// Ends the run.
    pub(crate) fn end(&mut self, outcome: Outcome) {
        self.journal.end(outcome);
        self.call_attention();
    }

    /// A task panicked. That is fine if somebody asks for its end before the run is over.
    pub(crate) fn panicked(&mut self, panic: TaskPanic) {
        self.panics.retain(|earlier| !(earlier.is_seen)());
        self.panics.push(panic);
        if self.panics.len() > Self::PANICS_MAX {
            self.end_on_unseen_panic();
            self.call_attention();
        }
    }

    /// Ends the run if a task panicked and nobody knows. What a dead incarnation had yet
    /// to look at is written off with it.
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
            let whose = format!("task {task} ({name}), whose end nobody has asked for");
            self.journal.end(unseen_panic(text, &whose));
        }
    }

    /// The run is over. Only the first call counts.
    pub(crate) fn conclude(&mut self, now: u64) {
        if self.concluded.is_none() {
            self.end_on_unseen_panic();
            self.concluded = Some(now);
            self.last_tasks = self.live_tasks();
            self.journal.conclude(now);
        }
    }

    /// Takes the journal out, and leaves one that takes nothing.
    pub(crate) fn take_journal(&mut self) -> Journal {
        let mut closed = Journal::new(Capture::Nothing, 1, Vec::new());
        closed.close();
        std::mem::replace(&mut self.journal, closed)
    }

    /// The live tasks, one line each, by node and in the order of their start.
    pub(crate) fn live_tasks(&self) -> Vec<String> {
        let nodes = (1..).map(NodeId).zip(&self.nodes);
        let tasks = nodes.flat_map(|(id, node)| {
            let boot = node
                .booting
                .then(|| format!("{id}.{} boot", node.incarnation));
            let tasks = node.tasks.values();
            let tasks = tasks.map(move |task| describe(id, node.incarnation, task));
            boot.into_iter().chain(tasks)
        });
        tasks.take(Outcome::TASKS_MAX).collect()
    }

    /// What runs at this moment, one line each: a task, or what runs while a node starts.
    pub(crate) fn polled_tasks(&self) -> Vec<String> {
        let nodes = (1..).map(NodeId).zip(&self.nodes);
        let polled = nodes.clone().filter_map(|(id, node)| {
            let polled = node.instance.as_ref()?.polled.load(Ordering::Relaxed);
            let task = node.tasks.get(&polled)?;
            Some(describe(id, node.incarnation, task))
        });
        let polled: Vec<_> = polled.collect();
        if !polled.is_empty() {
            return polled;
        }
        let booting = nodes.filter(|(_, node)| node.booting);
        booting
            .map(|(id, node)| format!("{id}.{} boot", node.incarnation))
            .collect()
    }

    /// The next incarnation of a node begins. The caller gives it its life.
    pub(crate) fn begin_incarnation(&mut self, now: u64, node: NodeId) -> Incarnation {
        let seed = self.seed;
        let state = self.node_mut(node);
        state.incarnation += 1;
        let incarnation = state.incarnation;
        // Every incarnation has an epoch of its own, below an hour: readings of two
        // clocks must not be compared, and code that does so should fail.
        let epoch = Key::new(seed, "epoch")
            .with(u64::from(node.0))
            .with(u64::from(incarnation))
            .below(3_600_000_000_000);
        state.clock = NodeClock::new(now, epoch);
        state.tasks_started = 0;
        state.program = Program::default();
        state.booting = true;
        Incarnation(incarnation)
    }

    /// The workload's host starts, once and for all.
    pub(crate) fn start_workload_host(&mut self, instance: &Arc<NodeInstance>) {
        let state = self.node_mut(instance.node);
        state.booting = false;
        instance.set_plain(state.clock.ahead());
        state.instance = Some(instance.clone());
    }

    /// The incarnation `instance` runs from here on.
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

    /// A node dies with everything in memory and everything that is not synced.
    /// `None` if it was down.
    pub(crate) fn crash(&mut self, now: u64, node: NodeId, wiped: bool) -> Option<Remains> {
        let (incarnation, mut remains) = self.forget(node)?;
        let seed = self.seed;
        let state = self.node_mut(node);
        let torn = !state.condition.torn_tail.is_empty();
        let key = Key::new(seed, "crash")
            .with(u64::from(node.0))
            .with(u64::from(incarnation.0));
        let losses = state.disk.crash(torn.then_some(key));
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

    /// Everything that a program had in memory goes; its sockets are for the caller to close.
    /// `None` if the node was down.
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

    /// Records tasks that were started on a node behind the runtime's back.
    pub(crate) fn note_foreign(&mut self, now: u64, node: NodeId, count: u64) {
        if count > 0 {
            let event = TraceEvent::Task(TaskEvent::Foreign { count });
            self.record(now, Some(node), event);
        }
    }
}

/// What madsim must be asked for once the world's lock is released, in this order.
pub(crate) enum Act {
    /// The node's incarnation is dead; its tasks must go.
    Kill {
        /// Which.
        node: NodeId,
        /// Dropped after the kill.
        remains: Box<Remains>,
    },
    /// The node's next incarnation must start.
    Start(NodeId),
    /// The node must stand still.
    Pause(NodeId),
    /// The node must go on.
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

    /// An episode begins.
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
        } else {
            self.crash_targets(now, index, &episode, acts);
            self.update_nodes(now, acts);
        }
    }

    /// An episode ends by itself.
    pub(crate) fn end_episode(&mut self, now: u64, index: u32, acts: &mut Vec<Act>) {
        if let Some((episode, after)) = self.injector.end(now, index) {
            self.over(now, &[(index, after)], acts);
            drop(episode);
        }
    }

    /// Heals the core; see [`Injector::heal_core`](crate::fault::Injector::heal_core).
    pub(crate) fn heal_core(&mut self, now: u64, core: Vec<NodeId>, acts: &mut Vec<Act>) {
        let healed = self.injector.heal_core(now, &core);
        self.record(now, None, TraceEvent::Run(RunEvent::CoreHealed { core }));
        self.over(now, &healed, acts);
    }

    /// Heals what is left, except what is down.
    pub(crate) fn heal_rest(&mut self, now: u64, acts: &mut Vec<Act>) {
        let healed = self.injector.heal_rest(now);
        self.over(now, &healed, acts);
    }

    /// Whether the node must stand still as soon as it starts.
    pub(crate) fn pauses_at_start(&mut self, now: u64, node: NodeId) -> bool {
        let paused = !self.node(node).condition.pause.is_empty();
        if paused {
            self.record(now, Some(node), TraceEvent::Node(NodeEvent::Paused));
        }
        paused
    }

    /// Has the clock of a node run as its condition says.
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

    /// A timer was set on a node, or moved.
    pub(crate) fn note_timer_set(&mut self, now: u64, node: NodeId) {
        let condition = &self.node(node).condition;
        if condition.slow.is_empty() && condition.drift.is_empty() {
            return;
        }
        let episodes = [&condition.slow[..], &condition.drift[..]].concat();
        self.mark_all(now, &episodes);
    }

    /// The monotonic clock of a node was read.
    pub(crate) fn note_clock_read(&mut self, now: u64, node: NodeId) {
        if !self.node(node).condition.drift.is_empty() {
            let drift = self.node(node).condition.drift.clone();
            self.mark_all(now, &drift);
        }
    }

    /// The wall clock of a node was read.
    pub(crate) fn note_wall_read(&mut self, now: u64, node: NodeId) {
        self.note_clock_read(now, node);
        if !self.node(node).condition.offset.is_empty() {
            let offset = self.node(node).condition.offset.clone();
            self.mark_all(now, &offset);
        }
    }

    /// A task of the node was given a reason to run.
    pub(crate) fn note_wanted(&mut self, now: u64, node: NodeId) {
        if !self.node(node).condition.pause.is_empty() {
            let pause = self.node(node).condition.pause.clone();
            self.mark_all(now, &pause);
        }
    }

    /// Whether a disk does not answer at present. Whoever waits for it is woken once it
    /// may answer again.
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

    /// Episodes are over: what they alone caused ends.
    fn over(&mut self, now: u64, episodes: &[(u32, Duration)], acts: &mut Vec<Act>) {
        for &(episode, after) in episodes {
            self.record_fault(now, FaultEvent::Healed { episode, after });
        }
        self.release_held(now);
        self.update_nodes(now, acts);
    }

    /// Brings every node from the condition it is in to the one that holds now.
    fn update_nodes(&mut self, now: u64, acts: &mut Vec<Act>) {
        for node in self.ids() {
            let next = self.injector.condition(node);
            if self.node(node).condition == next {
                continue;
            }
            let last = std::mem::replace(&mut self.node_mut(node).condition, next);
            let next = &self.node(node).condition;
            let starts = !last.crash.is_empty() && next.crash.is_empty();
            let (was_paused, is_paused) = (!last.pause.is_empty(), !next.pause.is_empty());
            let answers_again = !last.disk_stall.is_empty() && next.disk_stall.is_empty();
            if answers_again {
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
                self.node_mut(node).program.awaits_restart = false;
                acts.push(Act::Start(node));
            } else {
                self.restart_after_failed_boot(node, acts);
            }
        }
    }

    /// A node whose boot has failed starts again once its disk answers.
    fn restart_after_failed_boot(&mut self, node: NodeId, acts: &mut Vec<Act>) {
        let NodeState {
            condition, program, ..
        } = self.node_mut(node);
        let can_start = condition.crash.is_empty() && condition.disk_stall.is_empty();
        if can_start && std::mem::take(&mut program.awaits_restart) {
            acts.push(Act::Start(node));
        }
    }

    /// The nodes of the plan.
    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..self.nodes.len() as u32).map(NodeId)
    }

    /// The nodes of the plan and the workload's host.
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
    /// Does everything that is due. Wakers and acts are for the caller, without the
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
                Due::Attention => self.attention = true,
                Due::ProgramEnd(node) => {
                    if let Some(remains) = end_of_program(self, now, node) {
                        let remains = Box::new(remains);
                        acts.push(Act::Kill { node, remains });
                        self.restart_after_failed_boot(node, acts);
                    }
                }
            }
        }
        wakers.append(&mut self.released);
        self.event_queue.rearm(now);
    }

    /// Does what is due and asks nothing of madsim; leaves the rest to the pump.
    /// madsim's timers are locked here, so no alarm can be asked for.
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

/// What madsim's timers call.
pub(crate) struct Alarm(Arc<Shared>);

impl Alarm {
    /// A waker that holds the world; to be taken from it in the end.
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
            // madsim calls its timers before it moves the time that can be read on.
            let now = state.event_queue.rung();
            state.ring(now, &mut wakers);
            if wakers.len() > 1 {
                (None, wakers)
            } else {
                // As a rule; the room stays where it is.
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
