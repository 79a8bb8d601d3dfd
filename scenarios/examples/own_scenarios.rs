//! Builds the `steadfast` command line for custom scenarios. Such a program depends only on
//! `steadfast-cli` and `steadfast-sim`.
//!
//! Run it with `cargo run -p steadfast-scenarios --example own_scenarios -- list`. One of
//! the two scenarios is nondeterministic, and `-- selftest` reports it.

use std::process::ExitCode;
use std::time::Duration;

use steadfast_cli::command_line;
use steadfast_sim::{ScenarioBuilder, Simulated as _};

fn main() -> ExitCode {
    let idle = ScenarioBuilder::new("calm", "three nodes that do nothing for a second")
        .plan(|plan| plan.limits.safety = Duration::from_secs(1));
    let nondeterministic = ScenarioBuilder::new("careless", "a node notes the id of its process")
        .plan(|plan| plan.limits.safety = Duration::from_secs(1))
        .boot(|node, _plan| async move {
            node.simulator()
                .note(format!("process {}", std::process::id()));
            Ok(())
        });
    command_line(vec![idle.build(), nondeterministic.build()], Vec::new())
}
