//! The parts of a plan that the author of a test has specified.

use super::definition::{Operation, Plan};
use super::fault::{Aim, Episode, Start};

/// The premises of a test for one seed. Its assertions may rely on them, as on its nodes and its
/// duration, so a correct program can fail a plan that lacks one.
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct Premises {
    /// The names of the first nodes.
    pub(crate) hosts: Vec<&'static str>,
    /// Whether any program is an operating-system process.
    pub(crate) has_processes: bool,
    pub(crate) episodes: Vec<Episode>,
    pub(crate) operations: Vec<Operation>,
}

impl Premises {
    /// Returns what a plan has in common with those of `others` seeds.
    pub(crate) fn common(plan: &Plan, others: &[Plan]) -> Self {
        let is_fixed =
            |episode: &&Episode| others.iter().all(|other| other.episodes.contains(episode));
        let is_shared = |operation: &&Operation| {
            others
                .iter()
                .all(|other| other.operations.contains(operation))
        };
        Self {
            episodes: plan.episodes.iter().filter(is_fixed).cloned().collect(),
            operations: plan.operations.iter().filter(is_shared).cloned().collect(),
            ..Self::default()
        }
    }

    /// Adds as many faults as every seed has, by target, by kind and in total. A test can rely on a crash
    /// whose time is random.
    pub(crate) fn add_minimum(&mut self, plan: &Plan, others: &[Plan]) {
        let groupings: [fn(&Episode, &Episode) -> bool; 4] = [
            |a, b| a.fault.word() == b.fault.word() && a.target == b.target,
            |a, b| a.target == b.target,
            |a, b| a.fault.word() == b.fault.word(),
            |_, _| true,
        ];
        let is_due =
            |episode: &&Episode| !matches!(episode.start, Start::At(at) if at > plan.limits.safety);
        for is_alike in groupings {
            for episode in plan.episodes.iter().filter(is_due) {
                let count = |episodes: &[Episode]| {
                    episodes
                        .iter()
                        .filter(is_due)
                        .filter(|planned| is_alike(planned, episode))
                        .count()
                };
                let has_more = |other: &Plan| count(&other.episodes) > count(&self.episodes);
                if !self.has(episode) && others.iter().all(has_more) {
                    self.episodes.push(episode.clone());
                }
            }
        }
    }

    pub(crate) fn has(&self, episode: &Episode) -> bool {
        self.episodes
            .iter()
            .any(|premise| is_same(premise, episode))
    }

    /// Returns `true` if `plan` has all scheduled faults.
    pub(crate) fn hold_in(&self, plan: &Plan) -> bool {
        let is_planned = |premise| plan.episodes.iter().any(|other| is_same(premise, other));
        self.episodes.iter().all(is_planned)
    }

    /// Puts back the premises that were deleted from `whole` to make `part`.
    pub(crate) fn restore(&self, whole: &Plan, part: &mut Plan) {
        part.episodes = merge(&whole.episodes, &part.episodes, |episode| self.has(episode));
        part.operations = merge(&whole.operations, &part.operations, |operation| {
            self.operations.contains(operation)
        });
    }
}

fn is_same(premise: &Episode, episode: &Episode) -> bool {
    // A run replaces an aim with the moment that it has hit.
    let window = |episode: &Episode| Aim::of(&episode.start).map(|aim| aim.window);
    (premise.fault, &premise.target, premise.duration)
        == (episode.fault, &episode.target, episode.duration)
        && (premise.start == episode.start
            || window(premise).is_some_and(|own| Some(own) == window(episode)))
}

/// Returns the items of `whole` that are in its subsequence `part`, or are premises.
fn merge<T: Clone + PartialEq>(whole: &[T], part: &[T], is_premise: impl Fn(&T) -> bool) -> Vec<T> {
    let mut part = part.iter().peekable();
    let kept = whole
        .iter()
        .filter(|item| part.next_if_eq(item).is_some() || is_premise(item));
    kept.cloned().collect()
}
