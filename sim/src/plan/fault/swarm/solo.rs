//! Seeds in which one kind of fault dominates, so that no other kind can mask it.

use std::iter::successors;

use steadfast::__private::collections::CompactSort;

use super::config::Swarm;
use super::fault_kind::FaultKind;
use crate::fault::{Episode, ExtendedFaultKind};
use crate::plan::key::Key;
use crate::plan::topology::Topology;

/// The number of mixes before the first solo. They are all that a test with a few seeds runs.
const FIRST_MIXES: u64 = 4;

/// The number of attempts at a solo. A kind with a low average often draws no episode.
const DRAWS_MAX: usize = 8;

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
    /// a mix. Each kind first has one turn. Solos and mixes then alternate.
    pub(super) fn draw_solo(
        &self,
        number: u64,
        seed: u64,
        topology: &Topology,
    ) -> Option<Vec<Episode>> {
        let solos = self.solos();
        let count = solos.len() as u64;
        let turn = number.checked_sub(FIRST_MIXES).filter(|_| count > 1)?;
        let index = match turn.checked_sub(count) {
            None => turn,
            Some(later) if later % 2 == 1 => later / 2 % count,
            Some(_) => return None,
        };
        let solo = solos[index as usize];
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
        let seeds = successors(Some(seed), |seed| Some(Key::new(*seed, "solo").bits()));
        let mut draws = seeds.take(DRAWS_MAX).map(|seed| swarm.draw(seed, topology));
        draws.find(|episodes| !episodes.is_empty())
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
        solos.compact_sort_by_key(|solo| solo.has_shape());
        solos
    }
}
