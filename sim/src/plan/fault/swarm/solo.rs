//! Schedules the seeds that have no [shape](super::shapes).
//!
//! In a *mix*, which draws from all kinds of fault, one fault can mask another. Some seeds are
//! therefore *solos*, in which one kind dominates, and some have only faults at steps.

use std::iter::successors;

use super::at_steps::at_steps;
use super::config::Swarm;
use super::fault_kind::FaultKind;
use super::generator::Generator;
use crate::fault::Episode;
use crate::plan::key::Key;
use crate::plan::topology::Topology;

/// The number of mixes before the first solo. They are all that a test with a few seeds runs.
const FIRST_MIXES: u64 = 4;

/// The number of attempts at a solo. A kind with a low average often draws no episode.
const DRAWS_MAX: usize = 8;

/// The average number of faults at steps, in a seed that has them by default.
const AT_STEPS: f64 = 4.0;

/// The limit of faults at steps per unit of intensity. A program may tolerate no more than a mix has.
const AT_STEPS_PER_INTENSITY: f64 = 2.0;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Phase {
    Mix,
    /// The solo with this index.
    Solo(u64),
    AtSteps,
}

/// Returns the phase of a seed: the first mixes, then each solo once, and then a repeating cycle.
fn schedule(number: u64, solos: u64, aims_at_steps: bool) -> Phase {
    let Some(later) = number.checked_sub(FIRST_MIXES + solos) else {
        let index = number.checked_sub(FIRST_MIXES);
        return index.map_or(Phase::Mix, Phase::Solo);
    };
    let period = if aims_at_steps { 4 } else { 2 };
    match later % period {
        1 if solos > 0 => Phase::Solo(later / period % solos),
        0 | 1 => Phase::Mix,
        _ => Phase::AtSteps,
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Solo {
    Kind(FaultKind),
    SlowDisks,
}

impl Solo {
    /// Returns whether the kind dominates a shape, at least in a cluster.
    fn has_shape(self) -> bool {
        use FaultKind::{Crash, Cut, FailedSync, FailedWrite, Pause, Reset};
        matches!(
            self,
            Self::Kind(Crash | Cut | Pause | Reset | FailedWrite | FailedSync)
        )
    }

    /// Returns whether the kind has an effect only with a crash.
    fn needs_crash(self) -> bool {
        matches!(self, Self::Kind(FaultKind::TornTail | FaultKind::Corrupt))
    }
}

impl Swarm {
    /// Generates the episodes of the `number`-th seed without a shape. Returns `None` if the caller
    /// must draw a mix, because one is scheduled or because every draw was empty.
    pub(super) fn draw_turn(
        &self,
        number: u64,
        seed: u64,
        topology: &Topology,
    ) -> Option<Vec<Episode>> {
        let mut solos = self.solos();
        if solos.len() == 1 {
            // Every mix is a solo.
            solos.clear();
        }
        match schedule(number, solos.len() as u64, self.aims_at_steps_by_default()) {
            Phase::Mix => None,
            Phase::Solo(index) => self.draw_solo(solos[index as usize], seed, topology),
            Phase::AtSteps => {
                let swarm = self.clone().on_steps(AT_STEPS.min(self.intensity));
                let draw = |seed| at_steps(&Generator::new(&swarm, seed, topology));
                let mut episodes = first_nonempty(seed, draw)?;
                let len_max = (AT_STEPS_PER_INTENSITY * self.intensity).round() as usize;
                episodes.truncate(len_max.max(1));
                Some(episodes)
            }
        }
    }

    fn draw_solo(&self, solo: Solo, seed: u64, topology: &Topology) -> Option<Vec<Episode>> {
        let mut swarm = self.clone();
        let is_kept =
            |kind| solo == Solo::Kind(kind) || kind == FaultKind::Crash && solo.needs_crash();
        swarm.kinds.retain(|(kind, _)| is_kept(*kind));
        swarm.extended_kinds.retain(|kind| is_kept(*kind));
        if solo != Solo::SlowDisks {
            swarm.slow_disks = 0.0;
        }
        swarm.uniform = true;
        first_nonempty(seed, |seed| swarm.draw(seed, topology))
    }

    /// Returns the kinds, beginning with those that have no shape.
    fn solos(&self) -> Vec<Solo> {
        let mut solos = Vec::from_iter(self.kinds.iter().map(|(kind, _)| Solo::Kind(*kind)));
        for kind in self.extended_kinds.iter().copied().map(Solo::Kind) {
            if self.extended > 0.0 && !solos.contains(&kind) {
                solos.push(kind);
            }
        }
        solos.extend((self.slow_disks > 0.0).then_some(Solo::SlowDisks));
        solos.sort_by_key(|solo| solo.has_shape());
        solos
    }
}

fn first_nonempty(seed: u64, draw: impl Fn(u64) -> Vec<Episode>) -> Option<Vec<Episode>> {
    let seeds = successors(Some(seed), |seed| Some(Key::new(*seed, "solo").bits()));
    let mut draws = seeds.take(DRAWS_MAX).map(draw);
    draws.find(|episodes| !episodes.is_empty())
}

#[cfg(test)]
mod tests {
    use super::Phase::{AtSteps, Mix, Solo};
    use super::schedule;

    #[test]
    fn each_solo_runs_once_before_the_cycle_begins() {
        let phases = [3, 4, 5, 6, 7, 8, 9, 11].map(|number| schedule(number, 2, true));
        assert_eq!(phases[..4], [Mix, Solo(0), Solo(1), Mix]);
        assert_eq!(phases[4..], [Solo(0), AtSteps, AtSteps, Solo(1)]);
        assert_eq!(schedule(8, 2, false), Mix);
    }
}
