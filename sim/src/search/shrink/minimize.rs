//! The search loop, generic over how plans are run.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::ops::ControlFlow;

use xxhash_rust::xxh3::xxh3_128;

use super::search::{Candidate, Search};
use super::variants::may_depend_on_duration;
use crate::plan::{Plan, Premises};
use crate::sweep::PlannedRun;

/// A runner for candidate plans.
pub(super) trait Oracle {
    /// The error for a plan that cannot be run.
    type Error;

    /// Returns whether a limit has been reached.
    fn is_exhausted(&self) -> bool;

    /// Returns the minimum number of nodes to try.
    fn nodes_min(&self) -> u32 {
        1
    }

    /// Runs plans, possibly in parallel, until `on_result` breaks or a limit is reached. Passes
    /// the result of [`fails`](Self::fails) for each plan to `on_result`, in plan order.
    fn run_each(
        &mut self,
        plans: &mut dyn Iterator<Item = Plan>,
        on_result: &mut dyn FnMut(Option<PlannedRun>) -> ControlFlow<()>,
    ) -> Result<(), Self::Error>;

    /// Runs a plan, and returns the run if it reproduces the failure.
    fn fails(&mut self, plan: &Plan) -> Result<Option<PlannedRun>, Self::Error>;
}

/// A candidate whose run has yet to end.
struct InFlight<'a> {
    candidate: Candidate,
    digest: u128,
    /// The state of the search when it returned the candidate.
    checkpoint: Search<'a>,
}

/// Returns the smallest plan that fails like `failed`, and whether the search completed.
pub(super) fn minimize<A: Oracle>(
    failed: PlannedRun,
    premises: Option<&Premises>,
    oracle: &mut A,
) -> Result<(PlannedRun, bool), A::Error> {
    let duration = failed.plan.limits.safety;
    let mut smallest = failed;
    let nodes_min = oracle.nodes_min();
    let can_be_run = |plan: &Plan| plan.topology.nodes >= nodes_min && plan.validate().is_ok();
    let mut search = Search::new(&smallest.plan, premises);
    // Never run a plan twice, which would waste time or cause a cycle.
    let mut seen = BTreeSet::from([digest(&smallest.plan)]);
    loop {
        // Generate candidates speculatively, assuming that the pending ones will be
        // rejected.
        let mut ahead = search.clone();
        let mut known = seen.clone();
        let mut is_end = false;
        let in_flight = RefCell::new(VecDeque::<InFlight<'_>>::new());
        let mut plans = std::iter::from_fn(|| {
            loop {
                let Some(candidate) = ahead.candidate(&smallest) else {
                    is_end = true;
                    return None;
                };
                let checkpoint = ahead.clone();
                ahead.rejected(&smallest.plan);
                let digest = digest(&candidate.plan);
                let is_new = known.insert(digest);
                if is_new && can_be_run(&candidate.plan) {
                    let plan = candidate.plan.clone();
                    in_flight.borrow_mut().push_back(InFlight {
                        candidate,
                        digest,
                        checkpoint,
                    });
                    return Some(plan);
                }
            }
        });
        let mut failing = None;
        oracle.run_each(&mut plans, &mut |run| {
            let Some(ended) = in_flight.borrow_mut().pop_front() else {
                return ControlFlow::Break(());
            };
            seen.insert(ended.digest);
            search = ended.checkpoint;
            match run {
                Some(run) => {
                    failing = Some((run, ended.candidate));
                    ControlFlow::Break(())
                }
                None => {
                    search.rejected(&smallest.plan);
                    ControlFlow::Continue(())
                }
            }
        })?;
        let Some((run, candidate)) = failing else {
            let is_finished = is_end && in_flight.borrow().is_empty();
            if is_finished || oracle.is_exhausted() {
                return Ok((smallest, is_finished));
            }
            continue;
        };
        let is_cut_short = premises.is_some() && run.plan.limits.safety < duration;
        let fails_by_itself = match &candidate.control {
            _ if is_cut_short && may_depend_on_duration(&run) => true,
            Some(control) => oracle.fails(control)?.is_some(),
            None => false,
        };
        if fails_by_itself {
            search.rejected(&smallest.plan);
        } else {
            smallest = run;
            search.accepted(&smallest.plan);
        }
    }
}

fn digest(plan: &Plan) -> u128 {
    // Encoding a plan cannot fail in practice.
    postcard::to_vec(plan).map_or(0, |bytes| xxh3_128(&bytes))
}
