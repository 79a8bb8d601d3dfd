//! The kinds of plan, and the calm phase that each of them has: an operator stops, restarts and
//! removes nodes, and there is no accident.
//!
//! Where the manual permits a loss, the plan must avoid the situation. The checker has no
//! exception for it. So the operator waits until every node is ready before each step, and takes
//! none with etcd, whose quorum the nodes cannot keep.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast::membership::Member;
use steadfast::runtime::NodeId;
use steadfast_sim::Plan;
use steadfast_sim::fault::{Episode, Fault, Start, Target, Trigger};

use super::notes::{Note, Topic};
use super::settings::{Deployment, Engine, Settings};
use crate::common::{Rng, invariants, on_note};

invariants! {
    pub(super) LOSES_NOTHING = "a_planned_stop_loses_nothing": "a run without accidents loses no work";
    pub(super) NO_ERROR = "a_planned_stop_reports_no_error": "a run without accidents reports no error";
}

/// The time in a chaotic plan that stands for the beginning of its calm phase.
pub(super) const CALM_PHASE: Duration = Duration::from_secs(1_000);

/// The beginning of the note at which a stop begins.
const STEP: &str = "the operator takes step";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Every program is well-behaved.
    Calm,
    /// Some programs and callers misbehave.
    Hostile,
    /// They do so among accidents, which precede the calm phase.
    Chaotic,
}

impl Kind {
    /// Returns the kind whose bound is the plan's limit of liveness. Shrinking may
    /// remove any operation or episode, but keep that limit.
    ///
    /// A stored plan with another limit is chaotic.
    pub(super) fn of(plan: &Plan) -> Self {
        let mut kinds = [Self::Calm, Self::Hostile, Self::Chaotic].into_iter();
        kinds
            .find(|kind| kind.settle_max() == plan.limits.liveness)
            .unwrap_or(Self::Chaotic)
    }

    /// Returns the time within which the system must settle once all nodes are ready.
    pub(super) const fn settle_max(self) -> Duration {
        Duration::from_secs(match self {
            // The expiry of a lease, and a round of calls.
            Self::Calm => 15,
            // Also the backoff of a child that has failed.
            Self::Hostile => 20,
            // Also the detection of lost members, and the start delay after three lost nodes.
            Self::Chaotic => 40,
        })
    }
}

/// Returns the operator's stops: a deployment, and stops of single nodes and of the whole cluster.
pub(super) fn stops(plan: &Plan, rng: &mut Rng) -> Vec<Episode> {
    let settings = Settings::generate(plan);
    // The memory store does not survive its node.
    if settings.engine != Engine::Raft {
        return Vec::new();
    }
    let nodes = Vec::from_iter(plan.topology.ids());
    let is_chaotic = settings.kind == Kind::Chaotic;
    let mut targets = Vec::new();
    if settings.deployment != Deployment::None && !is_chaotic {
        targets.extend(nodes.iter().copied().map(Target::Node));
    }
    for _ in 0..rng.between(0, if is_chaotic { 1 } else { 3 }) {
        let node = Target::Node(rng.one_of(&nodes));
        let position = rng.between(0, targets.len() as u64) as usize;
        targets.insert(position, if rng.chance(0.5) { node } else { Target::All });
    }
    let stops = targets.into_iter().enumerate().map(|(step, target)| {
        let downtime = Duration::from_millis(rng.one_of(&[10, 300, 1_000, 15_000]));
        let longest = Duration::from_secs(if target == Target::All { 15 } else { 1 });
        let note = format!("{STEP} {step}.");
        let stop = Fault::Stop;
        on_note(&note, stop, target, downtime.min(longest))
    });
    stops.collect()
}

/// Returns the index of each of those stops and the note at which it begins, in order.
pub(super) fn steps(plan: &Plan) -> impl Iterator<Item = (u32, &str)> {
    let episodes = (0..).zip(&plan.episodes);
    episodes.filter_map(|(index, episode)| match &episode.start {
        Start::On {
            event: Trigger::Note(note),
            ..
        } if note.starts_with(STEP) && episode.fault == Fault::Stop => Some((index, &**note)),
        Start::On { .. } | Start::At(_) => None,
    })
}

/// The nodes that are planned to be up.
#[derive(Default)]
pub(super) struct Quorum {
    voters: BTreeSet<NodeId>,
    /// The nodes that are ready and have not begun to stop.
    ready: BTreeSet<NodeId>,
    stopping: BTreeSet<Member>,
    /// The calls that have begun since the quorum was last missing.
    with_quorum: BTreeSet<u64>,
}

impl Quorum {
    pub(super) fn note(&mut self, note: &Note) {
        match note {
            Note::Store { voters, .. } => self.voters = voters.iter().copied().collect(),
            Note::Recovered(node) => self.ready.extend([*node]),
            Note::Stops(member) => {
                self.ready.remove(&member.node);
                self.stopping.insert(*member);
            }
            Note::Removed(node) => self.voters.retain(|voter| voter != node),
            Note::Begins(Topic::Call(number, ..)) => self.with_quorum.extend([*number]),
            _ => return,
        }
        if self.voters.intersection(&self.ready).count() * 2 <= self.voters.len() {
            self.with_quorum.clear();
        }
    }

    /// Returns whether the node of a call, or the store's quorum, was down while it ran.
    pub(super) fn was_down(&self, call: u64, on: Member) -> bool {
        self.stopping.contains(&on) || !self.with_quorum.contains(&call)
    }
}
