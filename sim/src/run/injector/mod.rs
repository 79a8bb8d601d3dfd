//! Tracks the state of each episode and the set of active faults.
//!
//! The injector has no side effects. The simulated runtime applies its results.
//! `pattern` and `event_subject` match events against triggers,
//! `moments` chooses the system calls and steps at which aimed episodes start, `selection` delays those whose
//! target a workload chooses, `traffic` finds the links in use, and `node_faults` combines
//! the active episodes of one node. `calls` adds episodes during the run.

mod calls;
mod event_subject;
mod moments;
mod node_faults;
mod pattern;
mod selection;
mod traffic;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use steadfast_base::runtime::NodeId;

use self::traffic::Traffic;
use crate::fault::{Episode, Fault, Placeholders, Start, Target};
use crate::plan::event::{Kind, KindSet};
use crate::plan::{Key, Plan};
use crate::record::EpisodeReport;
use crate::trace::{EventKind, TraceEvent};

pub(crate) use event_subject::peer;
pub use moments::Moment;
pub(crate) use moments::{Moments, Starts, Subject, generalize};
pub(crate) use node_faults::{FaultPoints, NodeFaults};
pub(crate) use pattern::EventPattern;
pub(crate) use selection::Selection;

/// The time after its end, in nanoseconds, for which a fault may explain an error. It exceeds a
/// failover at the default session TTL.
pub(crate) const AFTERMATH: u64 = 20_000_000_000;

/// An episode and its state.
struct EpisodeState {
    episode: Episode,
    /// Identifies the episode in the keys of its decisions: a hash of the fault kind, the
    /// target, and the number of earlier episodes with the same kind and target. It is
    /// therefore stable when other episodes are removed, or when its own start, duration or
    /// strength changes.
    key: u64,
    /// The events that must still occur, in order, for the episode to start.
    start_events: Vec<EventPattern>,
    /// The event that ends the episode, if any.
    end_event: Option<EventPattern>,
    stage: Stage,
    /// The number of times that its trigger has occurred.
    occurrences: u32,
    /// The nodes of the event that started it.
    placeholders: Placeholders,
    effect: Effect,
}

/// The lifecycle of an episode. It passes through the stages in order, and may stay in any of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Planned,
    /// It waits for its start time, trigger, moment or selector.
    Armed,
    Active {
        fired: u64,
    },
    Healed {
        fired: u64,
        ended: u64,
    },
}

impl Stage {
    const fn fired(self) -> Option<u64> {
        match self {
            Self::Planned | Self::Armed => None,
            Self::Active { fired } | Self::Healed { fired, .. } => Some(fired),
        }
    }

    const fn ended(self) -> Option<u64> {
        match self {
            Self::Planned | Self::Armed | Self::Active { .. } => None,
            Self::Healed { ended, .. } => Some(ended),
        }
    }
}

/// The evidence that an episode has changed the run, weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    None,
    /// Only the report shows it.
    Untraced,
    Traced,
}

/// An episode that has just ended.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Healed {
    pub(crate) episode: u32,
    /// The time for which it was active.
    pub(crate) after: Duration,
}

/// An active message fault on a link.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LinkFault {
    pub(crate) episode: u32,
    pub(crate) key: u64,
    pub(crate) fault: Fault,
}

/// The start or end of the episode with this index. Starts are ordered before ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Transition {
    Start(u32),
    End(u32),
}

/// The state of all episodes. It has no side effects; callers apply the faults.
pub(crate) struct Injector {
    /// The episodes of the plan, followed by those of calls, which the limit of records bounds.
    episodes: Vec<EpisodeState>,
    /// The number of episodes in the plan.
    planned: usize,
    /// The active episodes of calls, which spares a scan of those that have ended.
    active_calls: Vec<u32>,
    /// Whether a call can start an episode. A host's crash of itself always can.
    pub(crate) accepts_calls: bool,
    /// The event kinds that any episode is waiting for.
    awaited: KindSet,
    /// The healed nodes. No planned faults apply to them or to the links between them.
    healed: BTreeSet<NodeId>,
    /// Whether times and triggers have stopped starting and ending episodes.
    frozen: bool,
    /// A counter of changes to the active link faults.
    generation: u64,
    /// The node that most recently became the leader of a replicated store.
    leader: Option<NodeId>,
    /// An episode that would end the program of this node does not start.
    pub(crate) protected: Option<NodeId>,
    nodes: u32,
    pub(crate) moments: Moments,
    pub(crate) traffic: Traffic,
    /// Whether a moment has started episodes that have yet to begin.
    pub(crate) is_start_due: bool,
    /// The due episodes that wait for a selector, each with its placeholder.
    unselected: Vec<(u32, NodeId)>,
}

impl Injector {
    pub(crate) fn new(plan: &Plan) -> Self {
        let mut counts: BTreeMap<u64, u64> = BTreeMap::new();
        let episodes = plan.episodes.iter().map(|episode| {
            // This makes the `Debug` output of `Target` a stored format.
            let identity = Key::new(plan.seed, episode.fault.word())
                .with_text(&format!("{:?}", episode.target));
            let before = counts.entry(identity.bits()).or_default();
            let key = identity.with(*before).bits();
            *before += 1;
            let (start_events, end_event) = EventPattern::from_start(&episode.start);
            EpisodeState {
                start_events,
                end_event,
                placeholders: Placeholders::default(),
                episode: episode.clone(),
                key,
                stage: Stage::Planned,
                occurrences: 0,
                effect: Effect::None,
            }
        });
        Self {
            episodes: episodes.collect(),
            planned: plan.episodes.len(),
            active_calls: Vec::new(),
            accepts_calls: true,
            awaited: KindSet::default(),
            healed: BTreeSet::new(),
            frozen: false,
            generation: 1,
            leader: None,
            protected: None,
            nodes: plan.topology.nodes,
            moments: Moments::new(plan),
            traffic: Traffic::new(plan),
            is_start_due: false,
            unselected: Vec::new(),
        }
    }

    /// Arms all episodes and returns each one with its start time, if it has one.
    pub(crate) fn arm(&mut self) -> Vec<(u32, Option<Duration>)> {
        let mut starts = Vec::new();
        for (index, state) in (0..).zip(&mut self.episodes[..self.planned]) {
            if state.stage == Stage::Planned {
                state.stage = Stage::Armed;
            }
            starts.push(match &state.episode.start {
                Start::At(at) => (index, Some(*at)),
                Start::On { .. } => (index, None),
            });
        }
        self.update_awaited_kinds();
        starts
    }

    /// Returns whether a network event could start or end an episode.
    pub(crate) fn awaits_messages(&self) -> bool {
        self.awaited.intersects(KindSet::MESSAGES)
    }

    /// Recomputes the set of awaited event kinds, so that all other events are skipped
    /// cheaply.
    fn update_awaited_kinds(&mut self) {
        let awaited = self.episodes[..self.planned]
            .iter()
            .filter_map(EpisodeState::awaited);
        self.awaited = if self.frozen {
            KindSet::default()
        } else {
            awaited.fold(KindSet::default(), |all, one| all.union(one.kinds))
        };
    }

    /// Returns the episode starts and ends that this event triggers, each with its time.
    pub(crate) fn triggered(
        &mut self,
        now: u64,
        node: Option<NodeId>,
        event: &TraceEvent,
    ) -> Vec<(u64, Transition)> {
        let kind = EventKind::of(event);
        if kind == EventKind(Kind::StoreLed) {
            self.leader = node;
        }
        if !self.awaited.contains(kind) {
            return Vec::new();
        }
        let is_leader = node.is_some() && node == self.leader;
        let mut transitions = Vec::new();
        let mut has_advanced = false;
        for (index, state) in (0..).zip(&mut self.episodes[..self.planned]) {
            let Some(awaited) = state.awaited() else {
                continue;
            };
            if !awaited.kinds.contains(kind) || !awaited.matches(node, is_leader, event) {
                continue;
            }
            if state.is_triggered() {
                state.end_event = None;
                transitions.push((now, Transition::End(index)));
                continue;
            }
            let delay = match state.episode.start.timing() {
                Some(timing) if !timing.window.contains(&Duration::from_nanos(now)) => continue,
                Some(timing) => timing.delay.as_nanos() as u64,
                None => 0,
            };
            state.occurrences += 1;
            if state.is_triggered() && state.start_events.len() > 1 {
                // One occurrence of the next event in the sequence is missing.
                state.start_events.remove(0);
                state.occurrences -= 1;
                has_advanced = true;
            } else if state.is_triggered() {
                if let Some(node) = node {
                    state.place(node, peer(node, event), self.nodes);
                }
                transitions.push((now.saturating_add(delay), Transition::Start(index)));
            }
        }
        if has_advanced || !transitions.is_empty() {
            self.update_awaited_kinds();
        }
        transitions
    }

    /// Sets the node, and the peer if it is known, of the moment at which an episode is about to start.
    pub(crate) fn place(&mut self, episode: u32, node: NodeId, peer: Option<NodeId>) {
        self.episodes[episode as usize].place(node, peer, self.nodes);
    }

    /// Returns the node and the kind of the step that has started an episode, if one has.
    pub(crate) fn step_of(&self, episode: u32) -> Option<(NodeId, String)> {
        let node = self.episodes[episode as usize].placeholders.event_node?;
        Some((node, self.moments.step_of(episode)?.to_owned()))
    }

    /// Starts an episode and returns it, or returns `None` if it cannot start.
    pub(crate) fn begin(&mut self, now: u64, index: u32) -> Option<Episode> {
        // All due episodes begin before any task runs again.
        self.is_start_due = false;
        let frozen = self.frozen;
        let state = self.episodes.get_mut(index as usize)?;
        if frozen || state.stage.fired().is_some() {
            return None;
        }
        if let Some(selector) = state.episode.target.selector() {
            self.unselected.push((index, selector));
            return None;
        }
        let placeholders = Placeholders {
            leader: self.leader,
            ..state.placeholders
        };
        let target = state.episode.target.resolve(placeholders)?;
        state.episode.target = self
            .traffic
            .resolve(target, Key::new(state.key, "traffic"))?;
        if (self.protected).is_some_and(|node| state.episode.ends_program_of(node)) {
            return None;
        }
        state.stage = Stage::Active { fired: now };
        self.generation += 1;
        Some(state.episode.clone())
    }

    /// Ends an episode, unless it is not active or the injector is frozen.
    pub(crate) fn end(&mut self, now: u64, index: u32) -> Option<Healed> {
        if self.frozen {
            return None;
        }
        self.finish(now, index)
    }

    /// Freezes the injector and heals the quorum `core`. Returns the episodes that affected
    /// only the quorum, which have now ended.
    pub(crate) fn heal_core(&mut self, now: u64, core: &[NodeId]) -> Vec<Healed> {
        self.freeze();
        self.healed = core.iter().copied().collect();
        self.generation += 1;
        let within = |state: &EpisodeState| {
            let nodes = state.episode.target.nodes();
            !nodes.is_empty() && nodes.iter().all(|node| core.contains(node))
        };
        let ended: Vec<u32> = (0..)
            .zip(&self.episodes)
            .filter(|(_, state)| state.is_active() && within(state))
            .filter(|(_, state)| !reaches_outside(&state.episode))
            .map(|(index, _)| index)
            .collect();
        self.finish_all(now, ended)
    }

    /// Heals all remaining episodes except crashes, so crashed nodes stay down.
    pub(crate) fn heal_rest(&mut self, now: u64) -> Vec<Healed> {
        self.freeze();
        let left = (0..)
            .zip(&self.episodes)
            .filter(|(_, state)| state.is_active())
            .filter(|(_, state)| !state.episode.fault.ends_program())
            .map(|(index, _)| index)
            .collect();
        self.finish_all(now, left)
    }

    /// Heals all remaining episodes.
    pub(crate) fn heal_all(&mut self, now: u64) -> Vec<Healed> {
        self.freeze();
        self.finish_all(now, (0..self.episodes.len() as u32).collect())
    }

    /// Returns the planned episodes, which must have healed, to their state before they were armed.
    pub(crate) fn reset(&mut self, plan: &Plan) {
        let called = self.episodes.split_off(self.planned);
        *self = Self {
            active_calls: std::mem::take(&mut self.active_calls),
            generation: self.generation + 1,
            leader: self.leader,
            protected: self.protected,
            ..Self::new(plan)
        };
        self.episodes.extend(called);
    }

    /// Returns whether the plan has an episode, or a call has had an effect.
    pub(crate) fn has_episodes(&self) -> bool {
        self.planned > 0 || self.has_effective_call()
    }

    /// Returns whether a planned episode has started, or a call has had an effect.
    pub(crate) fn has_fired(&self) -> bool {
        let mut planned = self.episodes[..self.planned].iter();
        planned.any(|state| state.stage.fired().is_some()) || self.has_effective_call()
    }

    /// Returns the healed nodes in ascending order. Empty before the healing.
    pub(crate) fn core(&self) -> Vec<NodeId> {
        self.healed.iter().copied().collect()
    }

    /// Marks an episode as effective in the report only.
    pub(crate) fn mark_effective_untraced(&mut self, index: u32) {
        if let Some(state) = self.episodes.get_mut(index as usize) {
            state.effect = state.effect.max(Effect::Untraced);
        }
    }

    /// Marks an episode as effective, and returns whether it was not already marked.
    pub(crate) fn mark_effective(&mut self, index: u32) -> bool {
        match self.episodes.get_mut(index as usize) {
            Some(state) => std::mem::replace(&mut state.effect, Effect::Traced) != Effect::Traced,
            None => false,
        }
    }

    /// Returns an episode's contribution to the keys of its decisions.
    pub(crate) fn key(&self, index: u32) -> u64 {
        self.episodes[index as usize].key
    }

    /// Returns the active episodes that can apply to a node or link. Those of calls also apply to a
    /// healed one, because they must have started after its healing.
    fn active(&self, is_healed: bool) -> impl Iterator<Item = (u32, &EpisodeState)> {
        let planned = if is_healed { 0 } else { self.planned as u32 };
        (0..planned)
            .chain(self.active_calls.iter().copied())
            .map(|index| (index, &self.episodes[index as usize]))
            .filter(|(_, state)| state.is_active())
    }

    /// Returns the active faults of a node.
    pub(crate) fn node_faults(&self, node: NodeId) -> NodeFaults {
        let mut faults = NodeFaults::default();
        for (index, state) in self.active(self.healed.contains(&node)) {
            let Episode { fault, target, .. } = &state.episode;
            if !target.covers_node(node) {
                continue;
            }
            if target.is_disk() {
                faults.add_to_disk(index, state.key, fault);
            } else {
                faults.add(index, state.key, fault);
            }
        }
        faults
    }

    /// Returns the active message faults on a link.
    pub(crate) fn link_faults(&self, from: NodeId, to: NodeId) -> Vec<LinkFault> {
        // The workload's host, whose id follows the last node's, is healed with the quorum.
        let is_healed = |node: NodeId| self.healed.contains(&node) || node.0 > self.nodes;
        let is_link_healed = !self.healed.is_empty() && is_healed(from) && is_healed(to);
        let applies = |Episode { fault, target, .. }: &Episode| {
            if let Fault::UplinkBandwidth { .. } = fault {
                return target.covers_node(from) && !is_healed(from);
            }
            fault.is_on_links() && self.traffic.links_of(target)(from, to)
        };
        self.active(is_link_healed)
            .filter(|(_, state)| applies(&state.episode))
            .map(|(episode, state)| LinkFault {
                episode,
                key: state.key,
                fault: state.episode.fault,
            })
            .collect()
    }

    /// Returns a counter that changes whenever the result of [`link_faults`](Self::link_faults) may
    /// change.
    pub(crate) const fn generation(&self) -> u64 {
        self.generation
    }

    /// Returns the faults that have been active at or after `time`, or that have destroyed data.
    pub(crate) fn faults_since(&self, time: u64) -> impl Iterator<Item = Fault> {
        self.episodes_since(time).map(|state| state.episode.fault)
    }

    /// Returns `true` if a fault can explain the error of an operation that started at `time`. A fault
    /// that has ended without any effect cannot.
    pub(crate) fn explains_error(&self, time: u64) -> bool {
        self.episodes_since(time.saturating_sub(AFTERMATH))
            .any(|state| state.stage.ended().is_none() || state.is_effective())
    }

    /// Returns `true` if a fault other than a graceful stop can explain an error at the past `time`.
    #[cfg(feature = "library")]
    pub(crate) fn had_accident_at(&self, time: u64) -> bool {
        let stop = Fault::Stop;
        self.episodes_since(time.saturating_sub(AFTERMATH))
            .any(|state| state.stage.fired() <= Some(time) && state.episode.fault != stop)
    }

    fn episodes_since(&self, time: u64) -> impl Iterator<Item = &EpisodeState> {
        // Start with the latest calls, so that a search ends early.
        let fired = self
            .episodes
            .iter()
            .rev()
            .filter(|state| state.stage.fired().is_some());
        fired.filter(move |state| {
            let fault = state.episode.fault;
            let is_lasting = fault.corrupts() || fault == Fault::Crash { wipe_disk: true };
            is_lasting || state.stage.ended().is_none_or(|ended| ended >= time)
        })
    }

    /// Returns the last time at which an effective episode has ended.
    pub(crate) fn last_effective_end(&self) -> Option<Duration> {
        let effective = (self.episodes.iter()).filter(|episode| episode.is_effective());
        let ends = effective.filter_map(|state| state.stage.ended().or(state.stage.fired()));
        ends.max().map(Duration::from_nanos)
    }

    pub(crate) fn reports(&self) -> Vec<EpisodeReport> {
        let reports = (0..)
            .zip(&self.episodes)
            .map(|(index, state)| EpisodeReport {
                fault: (state.episode.fault)
                    .word_on(&state.episode.target)
                    .to_owned(),
                armed: index < self.planned && state.stage != Stage::Planned,
                fired: state.stage.fired().is_some(),
                effective: state.is_effective(),
                healed: state.stage.ended().is_some(),
            });
        reports.collect()
    }

    fn freeze(&mut self) {
        self.frozen = true;
        self.moments.freeze();
        self.update_awaited_kinds();
    }

    fn finish(&mut self, now: u64, index: u32) -> Option<Healed> {
        let state = self.episodes.get_mut(index as usize)?;
        let Stage::Active { fired } = state.stage else {
            return None;
        };
        state.stage = Stage::Healed { fired, ended: now };
        self.active_calls.retain(|active| *active != index);
        self.generation += 1;
        let after = Duration::from_nanos(now.saturating_sub(fired));
        Some(Healed {
            episode: index,
            after,
        })
    }

    fn finish_all(&mut self, now: u64, indexes: Vec<u32>) -> Vec<Healed> {
        let finish = |index| self.finish(now, index);
        indexes.into_iter().filter_map(finish).collect()
    }
}

impl EpisodeState {
    const fn is_active(&self) -> bool {
        matches!(self.stage, Stage::Active { .. })
    }

    fn is_effective(&self) -> bool {
        self.effect != Effect::None
    }

    /// Returns whether the start trigger has occurred the required number of times.
    const fn is_triggered(&self) -> bool {
        match self.episode.start {
            Start::At(_) => true,
            Start::On { count, .. } => self.occurrences >= count,
        }
    }

    /// Returns the event that the episode is currently waiting for.
    fn awaited(&self) -> Option<&EventPattern> {
        if self.stage == Stage::Planned {
            None
        } else if self.is_triggered() {
            self.end_event.as_ref()
        } else {
            self.start_events.first()
        }
    }

    /// Sets the nodes to which the placeholders of its target resolve.
    fn place(&mut self, node: NodeId, peer: Option<NodeId>, nodes: u32) {
        self.placeholders = Placeholders {
            leader: None,
            event_node: Some(node),
            event_peer: peer.or_else(|| self.random_peer(node, nodes)),
        };
    }

    /// Returns a node other than `node`, chosen by the seed.
    fn random_peer(&self, node: NodeId, nodes: u32) -> Option<NodeId> {
        let others = u64::from(nodes).saturating_sub(1);
        let chosen = Key::new(self.key, "peer").below(others) as u32 + 1;
        (others > 0).then_some(NodeId(if chosen >= node.0 { chosen + 1 } else { chosen }))
    }
}

/// Returns whether the episode also affects nodes or links that its target does not name.
fn reaches_outside(episode: &Episode) -> bool {
    match episode.target {
        Target::All => true,
        // Isolation affects the links to every other node.
        Target::Node(_) => episode.fault.is_on_links(),
        Target::Leader | Target::Link { .. } | Target::Between { .. } | Target::OneWay { .. } => {
            false
        }
    }
}
