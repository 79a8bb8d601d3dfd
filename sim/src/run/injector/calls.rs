//! The episodes that calls such as [`partition`](crate::fault::partition) start and end.
//!
//! They are numbered after those of the plan, and are never armed. The plan does not contain them,
//! because every run of it makes the calls again.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast_base::runtime::NodeId;

use super::{Effect, EpisodeState, Healed, Injector, Stage};
use crate::fault::{Episode, Fault, Placeholders, Start, Target};

impl Injector {
    /// Starts an episode and returns it with its number, unless that of an equal call is active.
    pub(crate) fn begin_call(
        &mut self,
        now: u64,
        fault: Fault,
        target: &Target,
    ) -> Option<(u32, Episode)> {
        if self.find_call(fault, target).is_some() {
            return None;
        }
        let index = self.episodes.len() as u32;
        let episode = Episode {
            fault,
            target: target.clone(),
            start: Start::At(Duration::from_nanos(now)),
            duration: None,
        };
        self.episodes.push(EpisodeState {
            episode: episode.clone(),
            // These faults make no random decisions.
            key: 0,
            start_events: Vec::new(),
            end_event: None,
            stage: Stage::Active { fired: now },
            occurrences: 0,
            placeholders: Placeholders::default(),
            effect: Effect::None,
        });
        self.active_calls.push(index);
        self.generation += 1;
        Some((index, episode))
    }

    /// Ends the episode that a call has started with this fault and target, if it is active.
    pub(crate) fn end_call(&mut self, now: u64, fault: Fault, target: &Target) -> Option<Healed> {
        self.finish(now, self.find_call(fault, target)?)
    }

    /// An active pause counts, because its effect on a task that was already runnable is not recorded.
    pub(super) fn has_effective_call(&self) -> bool {
        self.episodes[self.planned..].iter().any(|state| {
            state.is_effective() || state.is_active() && state.episode.fault == Fault::Pause
        })
    }

    /// Returns the hosts that calls have crashed at or after `time`.
    pub(crate) fn crashed_by_calls(&self, time: u64) -> BTreeSet<NodeId> {
        (self.episodes[self.planned..].iter())
            .filter(|state| state.episode.fault.ends_program() && state.stage.fired() >= Some(time))
            .flat_map(|state| state.episode.target.nodes())
            .collect()
    }

    pub(crate) const fn has_active_call(&self) -> bool {
        !self.active_calls.is_empty()
    }

    /// Returns the number of the active episode that a call has started with this fault and target.
    pub(crate) fn find_call(&self, fault: Fault, target: &Target) -> Option<u32> {
        self.active_calls.iter().copied().find(|index| {
            let episode = &self.episodes[*index as usize].episode;
            episode.fault == fault && episode.target == *target
        })
    }
}
