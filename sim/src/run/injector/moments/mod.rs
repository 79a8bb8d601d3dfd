//! Chooses the moments at which [aimed](Aim) episodes start.
//!
//! A plan is drawn before the kinds of moment are known, so the choice is made during the run. Each
//! moment is chosen with a probability that is proportional to the mean interval of its kind. Every
//! kind is thus hit about equally often, including one that first occurs late in the run. Kinds that
//! occur only a few times get more, because a fault may keep them from occurring again.
//!
//! This file counts the system calls of process hosts, and `steps` the steps of all nodes.

mod kind;
mod steps;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use steadfast_base::runtime::NodeId;

use self::kind::{Classifier, Kind};
use self::steps::Steps;
use crate::fault::{Aim, Choice};
use crate::plan::{Key, Plan};
use crate::run::os::{MomentCount, MomentCounts};
use crate::trace::render::without_numbers;

pub use kind::Moment;
pub(crate) use kind::generalize;

/// The number of a host's kinds after which further ones are [`Kind::overflow`].
const KINDS_MAX: usize = 128;

/// The sum of the probabilities that one kind may get in one window. A moment gets at most half of
/// the rest, so that the first steps of a rare procedure leave a chance to its last.
const SHARE_MAX: f64 = 0.4;

/// The preference for a kind that occurs only a few times per window, and so may not come again.
const RARE_FACTOR: f64 = 3.0;

/// The moments of a run, and the episodes that wait for them.
#[derive(Default)]
pub(crate) struct Moments {
    seed: u64,
    /// The time from which windows count. `None` while no faults are injected.
    origin: Option<u64>,
    hosts: BTreeMap<NodeId, Host>,
    /// `None` while nothing waits for a step.
    steps: Option<Steps>,
    waiting: Vec<Waiting>,
    /// The started episodes, each with the aim that names its moment.
    started: Vec<(u32, Aim)>,
}

#[derive(Default)]
struct Host {
    name: String,
    classifier: Classifier,
    kinds: BTreeMap<Kind, MomentCount>,
}

impl Host {
    /// Returns `kind`, unless it is new and the host has no room for it.
    fn bounded(&self, kind: Kind) -> Kind {
        if self.kinds.len() < KINDS_MAX || self.kinds.contains_key(&kind) {
            kind
        } else {
            Kind::overflow()
        }
    }

    /// Counts a moment that occurs `elapsed` after the origin.
    fn count(&mut self, kind: &Kind, now: u64, elapsed: Duration) -> Rarity {
        let count = self.kinds.entry(kind.clone()).or_default();
        count.seen += 1;
        let interval = elapsed.as_secs_f64() / count.seen as f64;
        Rarity {
            interval,
            kinds: self.kinds.len(),
            is_recovering: self.classifier.is_recovering(now),
        }
    }
}

/// An episode that waits for its moment.
struct Waiting {
    episode: u32,
    aim: Aim,
    ends_program: bool,
    /// The number of moments in its window so far.
    seen: u32,
    kinds: BTreeMap<Kind, InWindow>,
}

/// The moments of one kind in the window of an episode so far.
#[derive(Default)]
struct InWindow {
    occurrences: u32,
    /// The sum of their probabilities.
    spent: f64,
}

/// The episodes that a moment starts.
pub(crate) struct Starts {
    pub(crate) kind: Kind,
    pub(crate) episodes: Vec<u32>,
    ends_program: bool,
}

/// The frequency of a moment's kind on its host.
#[derive(Clone, Copy)]
struct Rarity {
    /// The mean time between its occurrences so far, in seconds.
    interval: f64,
    /// The number of the host's kinds.
    kinds: usize,
    is_recovering: bool,
}

impl Rarity {
    /// Returns the probability of the moment for an aim.
    fn probability(self, aim: &Aim) -> f64 {
        let share = self.interval / (aim.window.end - aim.window.start).as_secs_f64();
        // Faults cause more recoveries, but they only delay other rare operations.
        let rare = if self.is_recovering {
            0.0
        } else {
            RARE_FACTOR * share * share
        };
        if aim.moment == Choice::Rare {
            return rare;
        }
        // These add up to about 1 in a window, in equal parts for all kinds.
        rare.max(share / self.kinds as f64)
    }
}

/// The host that has reached a moment.
#[derive(Clone, Copy)]
pub(crate) struct Subject<'a> {
    pub(crate) node: NodeId,
    pub(crate) name: &'a str,
    pub(crate) incarnation: u32,
}

impl Moments {
    pub(crate) fn new(plan: &Plan) -> Self {
        let waiting = (0..).zip(&plan.episodes).filter_map(|(index, episode)| {
            Some(Waiting {
                episode: index,
                aim: Aim::of(&episode.start)?,
                ends_program: episode.fault.ends_program(),
                seen: 0,
                kinds: BTreeMap::new(),
            })
        });
        let waiting = Vec::from_iter(waiting);
        let aims_at_steps = (waiting.iter()).any(|waiting| waiting.aim.node == Aim::ANY_NODE);
        Self {
            seed: plan.seed,
            steps: aims_at_steps.then(Steps::default),
            waiting,
            ..Self::default()
        }
    }

    /// Starts to count moments. The windows count from `origin`.
    pub(crate) const fn arm(&mut self, origin: u64) {
        self.origin = Some(origin);
    }

    /// Ignores all further moments.
    pub(super) const fn freeze(&mut self) {
        self.origin = None;
    }

    /// Counts a moment, and returns the episodes that it starts, if any.
    pub(crate) fn reach(
        &mut self,
        now: u64,
        subject: Subject<'_>,
        moment: &Moment,
        name_of: impl FnOnce(IpAddr) -> String,
    ) -> Option<Starts> {
        let elapsed = Duration::from_nanos(now.saturating_sub(self.origin?));
        let host = self.hosts.entry(subject.node).or_insert_with(|| Host {
            name: without_numbers(subject.name),
            ..Host::default()
        });
        let classifier = &mut host.classifier;
        let kind = classifier.kind(now, subject.incarnation, moment, name_of)?;
        let kind = host.bounded(kind);
        let rarity = host.count(&kind, now, elapsed);
        let starts = self.start(subject.node, elapsed, kind, |aim| rarity.probability(aim))?;
        // The summary lists the moments from which a program had to recover, so other faults are no hits.
        if starts.ends_program {
            let host = self.hosts.get_mut(&subject.node)?;
            host.kinds.entry(starts.kind.clone()).or_default().hit += 1;
        }
        Some(starts)
    }

    /// Returns the episodes that are aimed at `node` and start at this moment, if any.
    fn start(
        &mut self,
        node: NodeId,
        elapsed: Duration,
        kind: Kind,
        probability: impl Fn(&Aim) -> f64,
    ) -> Option<Starts> {
        let key = Key::new(self.seed, "moment").with_text(kind.name());
        let mut episodes = Vec::new();
        let mut ends_program = false;
        for waiting in &mut self.waiting {
            if waiting.aim.node != node || !waiting.aim.window.contains(&elapsed) {
                continue;
            }
            let Some(aim) = waiting.choose(&kind, probability(&waiting.aim), key) else {
                continue;
            };
            ends_program |= waiting.ends_program;
            episodes.push(waiting.episode);
            self.started.push((waiting.episode, aim));
        }
        if episodes.is_empty() {
            return None;
        }
        self.waiting
            .retain(|waiting| !episodes.contains(&waiting.episode));
        Some(Starts {
            kind,
            episodes,
            ends_program,
        })
    }

    /// Writes the moments that the seed has chosen into the plan, which then has the same run. Its
    /// report names them, and they stay the same when shrinking removes other episodes.
    pub(crate) fn name_in(&self, plan: &mut Plan) {
        for (episode, aim) in &self.started {
            plan.episodes[*episode as usize].start = aim.to_start();
        }
    }

    pub(crate) fn counts(&self) -> MomentCounts {
        let mut counts = MomentCounts::default();
        for host in self.hosts.values() {
            for (kind, count) in &host.kinds {
                counts.add(format!("{} after {}", host.name, kind.name()), *count);
            }
        }
        counts
    }
}

impl Waiting {
    /// Counts a moment in the window, and returns the aim that names it if the episode starts. The
    /// choice does not depend on other episodes, so naming their moments does not change it.
    fn choose(&mut self, kind: &Kind, probability: f64, key: Key) -> Option<Aim> {
        let Aim {
            node,
            window,
            moment,
        } = &self.aim;
        let InWindow { occurrences, spent } = self.kinds.entry(kind.clone()).or_default();
        *occurrences = occurrences.saturating_add(1);
        self.seen = self.seen.saturating_add(1);
        let is_chosen = if let Choice::Named(wanted, count) = moment {
            wanted == kind.name() && *occurrences >= *count
        } else if let Choice::Nth(count) = moment {
            self.seen >= *count
        } else {
            let probability = probability.min((SHARE_MAX - *spent) / 2.0);
            *spent += probability;
            let key = key.with(node.0.into()).with(window.start.as_nanos() as u64);
            key.with((*occurrences).into()).chance(probability)
        };
        is_chosen.then(|| Aim {
            moment: Choice::Named(kind.name().to_owned(), *occurrences),
            ..self.aim.clone()
        })
    }
}
