//! Seeds in which one kind of fault dominates, or the faults at steps do, so that no others can mask them.

use std::iter::successors;

use super::at_steps::at_steps;
use super::config::Swarm;
use super::fault_kind::FaultKind;
use super::generator::Generator;
use crate::fault::{Episode, ExtendedFaultKind};
use crate::plan::key::Key;
use crate::plan::topology::Topology;

/// The number of mixes before the first solo. They are all that a test with a few seeds runs.
const FIRST_MIXES: u64 = 4;

/// The number of attempts at a solo. A kind with a low average often draws no episode.
const DRAWS_MAX: usize = 8;

/// The average number of faults at steps, in a seed that has them by default.
const AT_STEPS: f64 = 4.0;

#[derive(Clone, Copy, PartialEq)]
enum Solo {
    Basic(FaultKind),
    Extended(ExtendedFaultKind),
    SlowDisks,
}

impl Solo {
    /// Returns whether the kind dominates a shape, at least in a cluster.
    fn has_shape(self) -> bool {
        use ExtendedFaultKind::{FailedSync, FailedWrite, Reset};
        use FaultKind::{Crash, Cut, Pause};
        matches!(
            self,
            Self::Basic(Crash | Cut | Pause) | Self::Extended(Reset | FailedWrite | FailedSync)
        )
    }

    /// Returns whether the kind has an effect only with a crash.
    fn needs_crash(self) -> bool {
        matches!(
            self,
            Self::Basic(FaultKind::TornTail) | Self::Extended(ExtendedFaultKind::Corrupt)
        )
    }
}

impl Swarm {
    /// Generates the episodes of the seed with this number among those without a shape, unless that has
    /// a plain mix. Each kind first has one solo. Mixes, solos and faults at steps then take turns.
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
        let turn = number.checked_sub(FIRST_MIXES)?;
        let Some(later) = turn.checked_sub(solos.len() as u64) else {
            return self.draw_solo(solos[turn as usize], seed, topology);
        };
        let period = if self.aims_at_steps_by_default() {
            4
        } else {
            2
        };
        match later % period {
            0 => None,
            1 => {
                let index = (later / period).checked_rem(solos.len() as u64)?;
                self.draw_solo(solos[index as usize], seed, topology)
            }
            _ => {
                let swarm = self.clone().on_steps(AT_STEPS.min(self.intensity));
                let draw = |seed| at_steps(&Generator::new(&swarm, seed, topology));
                let mut episodes = first_nonempty(seed, draw)?;
                // A program may tolerate no more faults than a mix can have.
                episodes.truncate(((2.0 * self.intensity).round() as usize).max(1));
                Some(episodes)
            }
        }
    }

    fn draw_solo(&self, solo: Solo, seed: u64, topology: &Topology) -> Option<Vec<Episode>> {
        let mut swarm = self.clone();
        swarm.kinds.retain(|(kind, _)| {
            solo == Solo::Basic(*kind) || *kind == FaultKind::Crash && solo.needs_crash()
        });
        swarm
            .extended_kinds
            .retain(|kind| solo == Solo::Extended(*kind));
        if solo != Solo::SlowDisks {
            swarm.slow_disks = 0.0;
        }
        swarm.uniform = true;
        first_nonempty(seed, |seed| swarm.draw(seed, topology))
    }

    /// Returns the kinds, beginning with those that have no shape.
    fn solos(&self) -> Vec<Solo> {
        let mut solos = Vec::from_iter(self.kinds.iter().map(|(kind, _)| Solo::Basic(*kind)));
        for kind in self.extended_kinds.iter().copied().map(Solo::Extended) {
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
