//! Runs a plan inside madsim and builds its report.
//!
//! `director` steps through the phases of the run, `census` and `orphans` extend it, and
//! `inspection` finds the waiting tasks after a failure. `hosted` polls the scenario's futures,
//! `systems` ends the nodes' systems, `observer` reports the state of a run to another process, and
//! `hang` is that process's watch for the timeout.

mod census;
mod director;
mod hang;
mod hosted;
mod inspection;
mod observer;
mod orphans;
mod systems;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::error::Error;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::task::Waker;
use std::time::Duration;

use madsim::Config;
use madsim::runtime::{Handle, Runtime};
use madsim::time::TimeHandle;

use self::director::Director;
use super::panic::{Caught, Quiet, catch, watch_panics};
use super::runtime::calls::direct_calls_to;
use super::runtime::ownership::census_run::{
    is_census, protected_host, records_max, without_census,
};
use super::runtime::ownership::{check_encodings, conclude_findings, observe_pass};
use super::runtime::panics::on_panic;
use super::runtime::{
    Alarm, Journal, Reseed, Shared, State, WorldSimulator, crash, install_log_subscriber,
};
use super::scenario::Scenario;
use crate::check::ownership::CensusRun;
use crate::plan::Plan;
use crate::record::{Outcome, Run, StallBound, Violation};
use crate::run::injector::Moments;
use crate::run::invariants;
use crate::trace::Capture;

pub(crate) use hang::Watcher;
pub(crate) use observer::IS_PROCESS_RUNNING;
pub use observer::publish_workload_phase;

/// madsim's panic message when no task can make progress.
const NOTHING_CAN_RUN: &str = "no events, all tasks will block forever";

/// A simulated duration after which all alarms have fired. Time is counted in 64-bit
/// nanoseconds, which covers 584 years.
const FAR_FUTURE: Duration = Duration::from_secs(500 * 365 * 24 * 60 * 60);

/// Holds the world so that it is available after madsim has finished or panicked.
type Slot = RefCell<Option<Arc<Shared>>>;

/// Runs a plan on the current thread. The thread must be fresh, because the standard
/// library seeds hash map order once per thread.
///
/// Never panics: every failure becomes an outcome. An invalid plan is reported as a
/// violation by the checker "plan".
#[must_use]
pub fn run_plan(scenario: &dyn Scenario, plan: &Plan, capture: Capture) -> Run {
    run_plan_reseeded(scenario, plan, capture, None).0
}

/// Runs a plan like [`run_plan`], optionally switching to another seed partway through. Also
/// returns the moments of its process hosts.
#[must_use]
pub(crate) fn run_plan_reseeded(
    scenario: &dyn Scenario,
    plan: &Plan,
    capture: Capture,
    reseed: Option<Reseed>,
) -> (Run, Moments) {
    if let Err(error) = plan.validate() {
        return (invalid_plan(&error), Moments::default());
    }
    if let Err(error) = check_actions(scenario, plan) {
        return (invalid_plan(&error), Moments::default());
    }
    let _quiet = Quiet::new();
    watch_panics(on_panic);
    let slot = Slot::default();
    let simulated = catch(|| simulate(scenario, plan, capture, reseed, &slot));
    let shared = slot.take();
    let cleared = catch(|| {
        if let Some(shared) = &shared {
            shared.shared_state.clear();
        }
    });
    let failure = simulated
        .and(cleared)
        .err()
        .map(|caught| panic_outcome(caught, shared.as_deref()));
    let run = report(shared.as_deref(), failure);
    observer::withdraw();
    direct_calls_to(Weak::new());
    let moments = shared.map(|shared| std::mem::take(&mut shared.lock().injector.moments));
    (run, moments.unwrap_or_default())
}

/// Builds the world and runs it inside madsim.
fn simulate(
    scenario: &dyn Scenario,
    plan: &Plan,
    capture: Capture,
    reseed: Option<Reseed>,
    slot: &Slot,
) {
    let mut journal = Journal::new(capture, records_max(plan), scenario.checkers());
    let policy = scenario.policy();
    journal.ownership.allowed = policy.as_ref().map(|policy| policy.allowed.clone());
    journal.ownership.census_run = is_census(plan).then(|| CensusRun {
        has_faults: !plan.episodes.is_empty(),
        ..CensusRun::default()
    });
    let reads_logs =
        (policy.as_ref()).is_some_and(|policy| policy.reads_logs.load(Ordering::Relaxed));
    let _dispatcher = reads_logs.then(install_log_subscriber);
    let runtime = Runtime::with_seed_and_config(plan.scheduler_seed, Config::default());
    // Dropped before the runtime, so that the destructors of remaining tasks have no
    // effect.
    let _end = TeardownGuard(slot);
    runtime.add_simulator::<WorldSimulator>();
    let mut nodes: Vec<_> = plan
        .topology
        .ids()
        .map(|node| runtime.create_node().name(node.to_string()).build().id())
        .collect();
    nodes.push(runtime.create_node().name("workload").build().id());
    runtime.block_on(async {
        let time = TimeHandle::current();
        let mut state = State::new(plan, journal, &time, &nodes);
        state.sockets.settings = scenario.socket_settings().unwrap_or_default();
        state.reseed = reseed;
        state.injector.protected = protected_host(plan);
        state.start_date = scenario.start_date();
        state.journal.ownership.counts.changes = state.annotator.as_ref().map(|_| Vec::new());
        let visible = Arc::new(without_census(plan.clone()));
        let mut shared = Shared::new(visible, time, state);
        shared.policy = policy;
        let shared = Arc::new(shared);
        shared.lock().event_queue.set_alarm(Alarm::waker(&shared));
        madsim::plugin::simulator::<WorldSimulator>().bind(&shared);
        slot.replace(Some(shared.clone()));
        observer::publish(&shared);
        direct_calls_to(Arc::downgrade(&shared));
        let director = Director::new(scenario, shared.clone(), Handle::current())
            .expect("the workload's host was created in madsim");
        director.run().await;
        let now = shared.now();
        check_encodings(&shared);
        conclude_findings(&shared, now);
        shared.lock().conclude(now);
        observe_pass(&shared, plan);
        director.kill_all();
        // A pending madsim alarm holds the world, and the world holds madsim's timers. Fire
        // all alarms, to no effect, to break the reference cycle.
        let wakers = shared.lock().event_queue.end();
        drop(wakers);
        TimeHandle::current().advance(FAR_FUTURE);
        // madsim drops killed tasks when it runs next; without this they would leak.
        madsim::time::sleep(Duration::from_millis(1)).await;
    });
}

/// A guard that kills every incarnation, however the simulation exits.
struct TeardownGuard<'a>(&'a Slot);

impl Drop for TeardownGuard<'_> {
    fn drop(&mut self) {
        let Some(shared) = self.0.borrow().clone() else {
            return;
        };
        let now = shared.now();
        if std::thread::panicking() {
            // Do not let the checkers evaluate an aborted run.
            shared.lock().journal.close();
        }
        shared.lock().conclude(now);
        shared.lock().event_queue.set_alarm(Waker::noop().clone());
        let hosts = shared.lock().hosts();
        for node in hosts {
            let dead = crash(&mut shared.lock(), now, node);
            drop(dead);
        }
    }
}

/// Converts a panic of the simulation into an outcome.
fn panic_outcome(caught: Caught, shared: Option<&Shared>) -> Outcome {
    if caught.text != NOTHING_CAN_RUN {
        return caught.into();
    }
    let live = shared.map_or_else(Vec::new, |shared| shared.lock().progress.last_tasks.clone());
    Outcome::stalled(StallBound::Deadlock, live)
}

/// An action of a plan that its scenario does not perform. For `steadfast-cli`; not public API.
#[derive(Debug, thiserror::Error)]
#[error("the plan has an operation with the unknown action {0:?}")]
pub struct UnknownAction(String);

/// Checks that the scenario [knows](Scenario::knows_action) every action of the plan.
///
/// # Errors
///
/// Returns the first one that it does not.
pub fn check_actions(scenario: &dyn Scenario, plan: &Plan) -> Result<(), UnknownAction> {
    let mut operations = without_census(plan.clone()).operations.into_iter();
    match operations.find(|operation| !scenario.knows_action(&operation.action)) {
        Some(operation) => Err(UnknownAction(operation.action.to_string())),
        None => Ok(()),
    }
}

fn invalid_plan(error: &dyn Error) -> Run {
    let violation = Violation {
        checker: "plan".to_owned(),
        invariant: invariants::plan::VALID.to_owned(),
        detail: error.to_string(),
        subjects: None,
        index: 0,
        time: 0,
    };
    report(None, Some(Outcome::Violated(violation)))
}

/// Builds the report. If there is no world, the run never started.
fn report(shared: Option<&Shared>, failure: Option<Outcome>) -> Run {
    let Some(mut state) = shared.map(Shared::lock) else {
        return Journal::new(Capture::Nothing, 1, Vec::new()).into_run(failure);
    };
    let mut run = state.take_journal().into_run(failure);
    run.report.simulated = Duration::from_nanos(state.progress.concluded.unwrap_or(0));
    run.report.messages = state.links.delivered;
    run.report.tasks = state.tasks;
    run.report.episodes = state.injector.reports();
    run
}
