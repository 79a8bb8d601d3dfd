//! Builds the `steadfast` command line for custom scenarios.
//!
//! Run it with `cargo run -p steadfast-scenarios --example own_scenarios -- list`. One of
//! the two scenarios is nondeterministic, and `-- selftest` reports it.

use std::process::ExitCode;
use std::time::Duration;

use steadfast_scenarios::command_line;
use steadfast_sim::ScenarioBuilder;

fn main() -> ExitCode {
    let calm = ScenarioBuilder::new("calm", "three nodes that do nothing for a second")
        .plan(|plan| plan.limits.safety = Duration::from_secs(1));
    let careless = ScenarioBuilder::new("careless", "a node notes the id of its process")
        .plan(|plan| plan.limits.safety = Duration::from_secs(1))
        .boot(|node, _plan| async move {
            node.runtime()
                .note(format!("process {}", std::process::id()));
            Ok(())
        });
    command_line(vec![calm.build(), careless.build()], Vec::new())
}
