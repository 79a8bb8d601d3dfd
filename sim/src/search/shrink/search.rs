//! Chooses the next candidate. The search is pure: the caller runs the plans and reports
//! which fail.

use std::collections::BTreeSet;

use super::deletion::Deletion;
use super::variants;
use crate::plan::{Plan, Premises};
use crate::sweep::PlannedRun;

/// A plan that may fail in the same way.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Candidate {
    pub(super) plan: Plan,
    /// A control plan that must not fail in the same way. In a smaller cluster or a shorter
    /// run, a failure that used to need a fault may occur without one.
    pub(super) control: Option<Plan>,
}

/// A shrinking transformation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Idle,
    /// Ends the run at its failure, which makes all later candidates cheaper.
    Rest,
    OneEpisode,
    Episodes,
    Operations,
    Nodes,
    Safety,
    Scheduler,
    Faults,
    Targets,
    Lengths,
    Starts,
    EachOperation,
}

/// A group of steps that is repeated until none makes progress.
struct Stage {
    steps: &'static [Step],
    /// The scheduler seeds to try with each candidate. If empty, the seed of the smallest
    /// plan so far is used.
    schedulers: &'static [u64],
}

const REMOVALS: &[Step] = &[
    Step::Idle,
    Step::Rest,
    Step::Episodes,
    Step::Operations,
    Step::Nodes,
    Step::Safety,
];

/// Scheduler seeds to try for failures that depend on the exact interleaving.
const SCHEDULER_SEEDS: &[u64] = &[0, 1, 2, 3, 4, 5, 6, 7, 8, 9];

/// The stages, most effective first, because the budget may end at any point.
const STAGES: &[Stage] = &[
    Stage {
        steps: REMOVALS,
        schedulers: &[],
    },
    Stage {
        steps: REMOVALS,
        schedulers: &[0, 1, 2],
    },
    Stage {
        steps: &[Step::OneEpisode],
        schedulers: SCHEDULER_SEEDS,
    },
    Stage {
        steps: &[
            Step::Scheduler,
            Step::Faults,
            Step::Targets,
            Step::Lengths,
            Step::Starts,
            Step::EachOperation,
        ],
        schedulers: &[],
    },
    Stage {
        steps: &[Step::Episodes, Step::Operations],
        schedulers: SCHEDULER_SEEDS,
    },
];

/// The stages for a test. They keep the time, target and kind of each fault, because the test may
/// rule out all others.
const TEST_STAGES: &[Stage] = &[
    Stage {
        steps: &[Step::Idle, Step::Rest, Step::Episodes, Step::Operations],
        schedulers: &[],
    },
    Stage {
        steps: &[Step::OneEpisode, Step::Episodes, Step::Operations],
        schedulers: &[0, 1, 2],
    },
    Stage {
        steps: &[Step::Scheduler],
        schedulers: &[],
    },
];

/// The position within a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cursor {
    Begin,
    Deletion(Deletion),
    Variant { item: usize, variant: usize },
}

/// The state of a search for the smallest plan.
#[derive(Debug, Clone)]
pub(super) struct Search<'a> {
    premises: Option<&'a Premises>,
    stage: usize,
    step: usize,
    cursor: Cursor,
    scheduler: usize,
    /// Whether this stage has made progress.
    progressed: bool,
    /// Whether the operations are identified by their values, which must then not change.
    values_are_ids: bool,
}

impl<'a> Search<'a> {
    /// Starts a search from this plan.
    pub(super) fn new(plan: &Plan, premises: Option<&'a Premises>) -> Self {
        let values: BTreeSet<_> = plan
            .operations
            .iter()
            .map(|operation| operation.value)
            .collect();
        Self {
            premises,
            stage: 0,
            step: 0,
            cursor: Cursor::Begin,
            scheduler: 0,
            progressed: false,
            values_are_ids: values.len() > 1 && values.len() == plan.operations.len(),
        }
    }

    const fn stages(&self) -> &'static [Stage] {
        if self.premises.is_some() {
            TEST_STAGES
        } else {
            STAGES
        }
    }

    /// Returns the next candidate given the smallest plan so far, or `None` if there are no
    /// more. Call [`accepted`](Self::accepted) or [`rejected`](Self::rejected) before calling
    /// this again.
    pub(super) fn candidate(&mut self, smallest: &PlannedRun) -> Option<Candidate> {
        loop {
            let stage = self.stages().get(self.stage)?;
            let Some(step) = stage.steps.get(self.step) else {
                // A simplification may have made something else unnecessary.
                self.stage = if self.progressed { 0 } else { self.stage + 1 };
                self.progressed = false;
                self.step = 0;
                self.cursor = Cursor::Begin;
                continue;
            };
            let Some(mut candidate) = self.of_step(*step, smallest) else {
                self.step += 1;
                self.cursor = Cursor::Begin;
                continue;
            };
            if let Some(premises) = self.premises {
                premises.restore(&smallest.plan, &mut candidate.plan);
            }
            if candidate.plan == smallest.plan {
                // Changing only the scheduler seed would not make the plan smaller.
                self.advance(&smallest.plan);
                continue;
            }
            if let Some(scheduler) = stage.schedulers.get(self.scheduler) {
                candidate.plan.scheduler_seed = *scheduler;
                if let Some(control) = &mut candidate.control {
                    control.scheduler_seed = *scheduler;
                }
            }
            return Some(candidate);
        }
    }

    /// Reports that the last candidate, `smallest`, reproduced the failure.
    pub(super) fn accepted(&mut self, smallest: &Plan) {
        self.progressed = true;
        self.scheduler = 0;
        self.cursor = match self.cursor {
            Cursor::Deletion(deletion) => Cursor::Deletion(deletion.accepted(self.len(smallest))),
            // Variants are ordered simplest first, so restart with those of the new plan.
            Cursor::Variant { item, .. } => Cursor::Variant { item, variant: 0 },
            Cursor::Begin => Cursor::Begin,
        };
    }

    /// Reports that the last candidate did not reproduce the failure. `smallest` is
    /// unchanged.
    pub(super) fn rejected(&mut self, smallest: &Plan) {
        let schedulers = self
            .stages()
            .get(self.stage)
            .map_or(0, |stage| stage.schedulers.len());
        if self.scheduler + 1 < schedulers {
            self.scheduler += 1;
        } else {
            self.advance(smallest);
        }
    }

    /// Moves past the current candidate.
    fn advance(&mut self, smallest: &Plan) {
        self.scheduler = 0;
        self.cursor = match self.cursor {
            Cursor::Deletion(deletion) => Cursor::Deletion(deletion.rejected(self.len(smallest))),
            Cursor::Variant { item, variant } => Cursor::Variant {
                item,
                variant: variant + 1,
            },
            Cursor::Begin => Cursor::Begin,
        };
    }

    /// Returns the length of the list that the current step works on.
    fn len(&self, plan: &Plan) -> usize {
        let step = self
            .stages()
            .get(self.stage)
            .and_then(|stage| stage.steps.get(self.step));
        match step {
            Some(Step::Episodes) => plan.episodes.len(),
            Some(_) | None => plan.operations.len(),
        }
    }

    fn of_step(&mut self, step: Step, smallest: &PlannedRun) -> Option<Candidate> {
        let plan = &smallest.plan;
        match step {
            Step::Episodes | Step::Operations => {
                let deletion = match self.cursor {
                    Cursor::Deletion(deletion) => deletion,
                    Cursor::Begin | Cursor::Variant { .. } => Deletion::new(self.len(plan)),
                };
                self.cursor = Cursor::Deletion(deletion);
                let range = deletion.range()?;
                let mut smaller = plan.clone();
                if step == Step::Episodes {
                    smaller.episodes.drain(range);
                } else {
                    smaller.operations.drain(range);
                }
                Some(Candidate {
                    plan: smaller,
                    control: None,
                })
            }
            Step::Idle => self.of_variants(1, |_| variants::without_idle(smallest)),
            Step::Rest => self.of_variants(1, |_| variants::until_failure(smallest)),
            Step::OneEpisode => self.of_variants(1, |_| variants::with_one_episode(plan)),
            Step::Nodes => self
                .of_variants(1, |_| variants::with_fewer_nodes(smallest))
                .map(Candidate::controlled),
            Step::Safety => self
                .of_variants(1, |_| variants::with_shorter_safety(smallest))
                .map(Candidate::controlled),
            Step::Scheduler => self.of_variants(1, |_| variants::with_default_scheduler(plan)),
            Step::Faults => self.of_episodes(plan, variants::with_simpler_fault),
            Step::Targets => self.of_episodes(plan, variants::with_simpler_target),
            Step::Lengths => self.of_episodes(plan, variants::with_shorter_episode),
            Step::Starts => self.of_episodes(plan, variants::with_earlier_episode),
            Step::EachOperation => {
                let values_are_ids = self.values_are_ids;
                self.of_variants(plan.operations.len(), |item| {
                    variants::with_simpler_operation(plan, item, values_are_ids)
                })
            }
        }
    }

    fn of_episodes(
        &mut self,
        plan: &Plan,
        variants: impl Fn(&Plan, usize) -> Vec<Plan>,
    ) -> Option<Candidate> {
        self.of_variants(plan.episodes.len(), |item| variants(plan, item))
    }

    /// Returns the next variant, iterating over the variants of each item in turn.
    fn of_variants(
        &mut self,
        items: usize,
        variants: impl Fn(usize) -> Vec<Plan>,
    ) -> Option<Candidate> {
        let (mut item, mut variant) = match self.cursor {
            Cursor::Variant { item, variant } => (item, variant),
            Cursor::Begin | Cursor::Deletion(_) => (0, 0),
        };
        while item < items {
            if let Some(plan) = variants(item).into_iter().nth(variant) {
                self.cursor = Cursor::Variant { item, variant };
                return Some(Candidate {
                    plan,
                    control: None,
                });
            }
            item += 1;
            variant = 0;
        }
        None
    }
}

impl Candidate {
    /// Adds a control plan, to check that the failure still depends on its faults or
    /// operations.
    fn controlled(self) -> Self {
        let mut control = self.plan.clone();
        if !control.episodes.is_empty() {
            control.episodes.clear();
        } else if !control.operations.is_empty() {
            control.operations.clear();
        } else {
            return self;
        }
        Self {
            control: Some(control),
            ..self
        }
    }
}
