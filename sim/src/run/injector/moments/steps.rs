//! Counts the steps of all nodes, and chooses those at which episodes start.
//!
//! A run has hundreds of kinds of step, and the rare ones come in bursts, such as a failover. Each gets
//! a small probability, so that the last step of a burst has almost the same chance as the first.

use std::collections::BTreeMap;
use std::time::Duration;

use steadfast_base::runtime::NodeId;

use super::kind::Kind;
use super::{Moments, Starts};
use crate::fault::{Aim, Choice};

/// The number of kinds, over all nodes, after which further ones are [`Kind::overflow`].
const KINDS_MAX: usize = 4_096;

/// The mean interval, in seconds, from which a kind has the full weight.
const RARE_INTERVAL: f64 = 2.0;

/// An episode starts after about one part in this many of the known kinds have occurred.
const PARTS: f64 = 6.0;

/// The number of occurrences of each kind on each node.
#[derive(Default)]
pub(super) struct Steps(BTreeMap<(NodeId, Kind), u64>);

/// The result of a step.
pub(crate) struct Stepped {
    /// From 0 to 1. Over time, it adds up to the same for all frequent kinds.
    pub(crate) weight: f64,
    pub(crate) starts: Option<Starts>,
}

impl Moments {
    /// Starts to count steps, even if no episode waits for one.
    pub(crate) fn count_steps(&mut self) {
        self.steps.get_or_insert_default();
    }

    /// Returns `false` if [`step`](Self::step) would have no effect.
    #[inline]
    pub(crate) const fn counts_steps(&self) -> bool {
        self.steps.is_some() && self.origin.is_some()
    }

    /// Returns the kind of the step that has started an episode, if one has.
    pub(crate) fn step_of(&self, episode: u32) -> Option<&str> {
        let (_, aim) = self.started.iter().find(|(other, _)| *other == episode)?;
        match &aim.moment {
            Choice::Named(kind, _) if aim.node == Aim::ANY_NODE => Some(kind),
            Choice::Named(..) | Choice::Any | Choice::Rare | Choice::Recovery | Choice::Nth(_) => {
                None
            }
        }
    }

    /// Counts a step of the kind with this name.
    pub(crate) fn step(&mut self, now: u64, node: NodeId, name: String) -> Option<Stepped> {
        let elapsed = Duration::from_nanos(now.saturating_sub(self.origin?));
        let Steps(counts) = self.steps.as_mut()?;
        let mut key = (node, Kind(name));
        if counts.len() >= KINDS_MAX && !counts.contains_key(&key) {
            key.1 = Kind::overflow();
        }
        let seen = counts.entry(key.clone()).or_default();
        *seen += 1;
        // A first occurrence is rare even at the start of a run.
        let interval = elapsed.as_secs_f64().max(RARE_INTERVAL) / *seen as f64;
        let weight = (interval / RARE_INTERVAL).min(1.0);
        let share = PARTS / counts.len() as f64;
        let has_started = !self.started.is_empty();
        let probability = |aim: &Aim| match aim.moment {
            Choice::Any => share * weight,
            Choice::Recovery if !has_started => 0.0,
            Choice::Rare | Choice::Recovery | Choice::Nth(_) | Choice::Named(..) => {
                share * weight * weight
            }
        };
        let starts = self.start(Aim::ANY_NODE, elapsed, key.1, probability);
        Some(Stepped { weight, starts })
    }
}
