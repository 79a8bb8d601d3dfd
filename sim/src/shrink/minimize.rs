//! The search loop, generic over how plans are run.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::ops::ControlFlow;

use xxhash_rust::xxh3::xxh3_128;

use super::search::Search;
use crate::plan::Plan;
use crate::sweep::PlannedRun;

/// A runner for candidate plans.
pub(super) trait Attempts {
    /// The error for a plan that cannot be run.
    type Error;

    /// Returns whether a limit has been reached.
    fn are_over(&self) -> bool;

    /// Returns the minimum number of nodes to try.
    fn nodes_min(&self) -> u32 {
        1
    }

    /// Runs plans, possibly in parallel, until `take` breaks or a limit is reached. Passes
    /// the result of [`fails`](Self::fails) for each plan to `take`, in plan order.
    fn fail_each(
        &mut self,
        plans: &mut dyn Iterator<Item = Plan>,
        take: &mut dyn FnMut(Option<PlannedRun>) -> ControlFlow<()>,
    ) -> Result<(), Self::Error>;

    /// Runs a plan, and returns the run if it reproduces the failure.
    fn fails(&mut self, plan: &Plan) -> Result<Option<PlannedRun>, Self::Error>;
}

/// Returns the smallest plan that fails like `failed`, and whether the search completed.
pub(super) fn smallest<A: Attempts>(
    failed: PlannedRun,
    attempts: &mut A,
) -> Result<(PlannedRun, bool), A::Error> {
    let mut smallest = failed;
    let nodes_min = attempts.nodes_min();
    let can_be_run = |plan: &Plan| plan.topology.nodes >= nodes_min && plan.validate().is_ok();
    let mut search = Search::new(&smallest.plan);
    // Never run a plan twice, which would waste time or cause a cycle.
    let mut seen = BTreeSet::from([digest(&smallest.plan)]);
    loop {
        // Generate candidates speculatively, assuming that the pending ones will be
        // rejected.
        let mut ahead = search.clone();
        let mut known = seen.clone();
        let mut is_end = false;
        let asked = RefCell::new(VecDeque::new());
        let mut plans = std::iter::from_fn(|| {
            loop {
                let Some(candidate) = ahead.candidate(&smallest) else {
                    is_end = true;
                    return None;
                };
                let place = ahead.clone();
                ahead.refused(&smallest.plan);
                let digest = digest(&candidate.plan);
                if known.insert(digest) && can_be_run(&candidate.plan) {
                    let plan = candidate.plan.clone();
                    asked.borrow_mut().push_back((place, digest, candidate));
                    return Some(plan);
                }
            }
        });
        let mut failing = None;
        attempts.fail_each(&mut plans, &mut |run| {
            let Some((place, digest, candidate)) = asked.borrow_mut().pop_front() else {
                return ControlFlow::Break(());
            };
            seen.insert(digest);
            search = place;
            match run {
                Some(run) => {
                    failing = Some((run, candidate));
                    ControlFlow::Break(())
                }
                None => {
                    search.refused(&smallest.plan);
                    ControlFlow::Continue(())
                }
            }
        })?;
        let Some((run, candidate)) = failing else {
            let is_finished = is_end && asked.borrow().is_empty();
            if is_finished || attempts.are_over() {
                return Ok((smallest, is_finished));
            }
            continue;
        };
        let fails_by_itself = match &candidate.control {
            Some(control) => attempts.fails(control)?.is_some(),
            None => false,
        };
        if fails_by_itself {
            search.refused(&smallest.plan);
        } else {
            smallest = run;
            search.accepted(&smallest.plan);
        }
    }
}

fn digest(plan: &Plan) -> u128 {
    // Encoding a plan cannot fail in practice.
    postcard::to_stdvec(plan).map_or(0, |bytes| xxh3_128(&bytes))
}
