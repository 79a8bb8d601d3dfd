//! Chooses the next candidate. The search is pure: the caller runs the plans and reports
//! which fail.

use std::collections::BTreeSet;

use super::deletion::Deletion;
use super::variants;
use crate::plan::Plan;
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

const LESS: &[Step] = &[
    Step::Idle,
    Step::Episodes,
    Step::Operations,
    Step::Nodes,
    Step::Safety,
];

/// Scheduler seeds to try for failures that depend on the exact interleaving.
const LUCK: &[u64] = &[0, 1, 2, 3, 4, 5, 6, 7, 8, 9];

/// The stages, most effective first, because the time limit may expire at any point.
const STAGES: &[Stage] = &[
    Stage {
        steps: LESS,
        schedulers: &[],
    },
    Stage {
        steps: LESS,
        schedulers: &[0, 1, 2],
    },
    Stage {
        steps: &[Step::OneEpisode],
        schedulers: LUCK,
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
        schedulers: LUCK,
    },
];

/// The position within a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Begin,
    Deletion(Deletion),
    Variant { item: usize, variant: usize },
}

/// The state of a search for the smallest plan.
#[derive(Debug, Clone)]
pub(super) struct Search {
    stage: usize,
    step: usize,
    place: Place,
    scheduler: usize,
    /// Whether this stage has made progress.
    found: bool,
    /// Whether the operations are identified by their values, which must then not change.
    are_named: bool,
}

impl Search {
    /// Starts a search from this plan.
    pub(super) fn new(plan: &Plan) -> Self {
        let values: BTreeSet<_> = plan.operations.iter().map(|it| it.value).collect();
        Self {
            stage: 0,
            step: 0,
            place: Place::Begin,
            scheduler: 0,
            found: false,
            are_named: values.len() > 1 && values.len() == plan.operations.len(),
        }
    }

    /// Returns the next candidate given the smallest plan so far, or `None` if there are no
    /// more. Call [`accepted`](Self::accepted) or [`refused`](Self::refused) before calling
    /// this again.
    pub(super) fn candidate(&mut self, smallest: &PlannedRun) -> Option<Candidate> {
        loop {
            let stage = STAGES.get(self.stage)?;
            let Some(step) = stage.steps.get(self.step) else {
                // A simplification may have made something else unnecessary.
                self.stage = if self.found { 0 } else { self.stage + 1 };
                self.found = false;
                self.step = 0;
                self.place = Place::Begin;
                continue;
            };
            let Some(mut candidate) = self.of_step(*step, smallest) else {
                self.step += 1;
                self.place = Place::Begin;
                continue;
            };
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
        self.found = true;
        self.scheduler = 0;
        self.place = match self.place {
            Place::Deletion(deletion) => Place::Deletion(deletion.accepted(self.len(smallest))),
            // Variants are ordered simplest first, so restart with those of the new plan.
            Place::Variant { item, .. } => Place::Variant { item, variant: 0 },
            Place::Begin => Place::Begin,
        };
    }

    /// Reports that the last candidate did not reproduce the failure. `smallest` is
    /// unchanged.
    pub(super) fn refused(&mut self, smallest: &Plan) {
        let schedulers = STAGES.get(self.stage).map_or(0, |it| it.schedulers.len());
        if self.scheduler + 1 < schedulers {
            self.scheduler += 1;
        } else {
            self.advance(smallest);
        }
    }

    /// Moves past the current candidate.
    fn advance(&mut self, smallest: &Plan) {
        self.scheduler = 0;
        self.place = match self.place {
            Place::Deletion(deletion) => Place::Deletion(deletion.refused(self.len(smallest))),
            Place::Variant { item, variant } => Place::Variant {
                item,
                variant: variant + 1,
            },
            Place::Begin => Place::Begin,
        };
    }

    /// Returns the length of the list that the current step works on.
    fn len(&self, plan: &Plan) -> usize {
        let step = STAGES
            .get(self.stage)
            .and_then(|it| it.steps.get(self.step));
        match step {
            Some(Step::Episodes) => plan.episodes.len(),
            Some(_) | None => plan.operations.len(),
        }
    }

    fn of_step(&mut self, step: Step, smallest: &PlannedRun) -> Option<Candidate> {
        let plan = &smallest.plan;
        match step {
            Step::Episodes | Step::Operations => {
                let deletion = match self.place {
                    Place::Deletion(deletion) => deletion,
                    Place::Begin | Place::Variant { .. } => Deletion::new(self.len(plan)),
                };
                self.place = Place::Deletion(deletion);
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
            Step::OneEpisode => self.of_variants(1, |_| variants::with_one_episode(plan)),
            Step::Nodes => self
                .of_variants(1, |_| variants::with_fewer_nodes(smallest))
                .map(Candidate::controlled),
            Step::Safety => self
                .of_variants(1, |_| variants::with_shorter_safety(smallest))
                .map(Candidate::controlled),
            Step::Scheduler => self.of_variants(1, |_| variants::with_usual_scheduler(plan)),
            Step::Faults => self.of_episodes(plan, variants::with_simpler_fault),
            Step::Targets => self.of_episodes(plan, variants::with_simpler_target),
            Step::Lengths => self.of_episodes(plan, variants::with_shorter_episode),
            Step::Starts => self.of_episodes(plan, variants::with_earlier_episode),
            Step::EachOperation => {
                let are_named = self.are_named;
                self.of_variants(plan.operations.len(), |item| {
                    variants::with_simpler_operation(plan, item, are_named)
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
        let (mut item, mut variant) = match self.place {
            Place::Variant { item, variant } => (item, variant),
            Place::Begin | Place::Deletion(_) => (0, 0),
        };
        while item < items {
            if let Some(plan) = variants(item).into_iter().nth(variant) {
                self.place = Place::Variant { item, variant };
                return Some(Candidate {
                    plan,
                    control: None,
                });
            }
            (item, variant) = (item + 1, 0);
        }
        None
    }
}

impl Candidate {
    /// Adds a control plan, to check that the failure still depends on its faults or
    /// operations.
    fn controlled(self) -> Self {
        let mut control = self.plan.clone();
        let needed = if control.episodes.is_empty() {
            !std::mem::take(&mut control.operations).is_empty()
        } else {
            control.episodes.clear();
            true
        };
        Self {
            control: needed.then_some(control),
            ..self
        }
    }
}
