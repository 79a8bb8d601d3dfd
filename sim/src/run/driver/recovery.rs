//! The recovery check of a test: after the faults have healed, every program must run.

use std::time::Duration;

use crate::plan::SimulationModel;
use crate::run::runtime::{Shared, State, describe_outage, failed, program_failed};

/// The interval at which the director checks the recovering programs, in simulated time.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

const REMEDY: &str = "if this is expected, restart it with `.restart_on_failure(…)` or allow it \
                      with `.allow_failure(…)`";

/// Terminates the programs that have failed without exiting, as their `main` would.
pub(super) fn probe_programs(shared: &Shared) {
    let ids = shared.lock().ids();
    for node in ids {
        let probe = {
            let state = shared.lock();
            let node = state.node(node);
            node.instance.as_ref().and(node.program.probe.clone())
        };
        if let Some(error) = probe.and_then(|probe| probe()) {
            program_failed(&mut shared.lock(), shared.now(), node, error);
        }
    }
}

/// Describes the first program that is down with an error and will not start again.
pub(super) fn outage(state: &State) -> Option<String> {
    let node = failed(state).filter(|_| state.model >= SimulationModel::V2)?;
    Some(describe_outage(state, node))
}

/// Ends the run with the violation for a program that did not recover.
pub(super) fn violate(state: &mut State, now: u64, outage: &str) {
    let invariant = "every program runs after the faults have healed";
    let detail = format!("{outage}\n{REMEDY}");
    state.journal.violate(now, "host", invariant, detail);
}
