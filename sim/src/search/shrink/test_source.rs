//! Generates the source code of regression tests.

use crate::diagnose::report::description::describe_key;
use crate::sweep::PlannedRun;

/// Returns the source of a test file that replays a failed run. The test fails until the
/// bug is fixed, and then serves as a regression test.
///
/// `capsule` is the name of the capsule file, next to the test file. `scenarios` is an
/// expression that evaluates to an iterator over scenarios, including the one that failed.
///
/// ```
/// # use steadfast_sim::{Outcome, Plan, Run, RunReport, StallBound, sweep::PlannedRun};
/// # let run = Run {
/// #     report: RunReport::lost(Outcome::Stalled { bound: StallBound::Liveness, live: Vec::new() }),
/// #     trace: Vec::new(),
/// #     prefix_digests: Vec::new(),
/// # };
/// # let planned = PlannedRun { plan: Plan::new("locks", 42, 3), run };
/// use steadfast_sim::shrink::test_source;
///
/// let text = test_source(&planned, "my_crate::scenarios().into_iter()", "locks-42.json");
/// assert!(text.contains("fn locks_42()"));
/// ```
#[must_use]
pub fn test_source(planned: &PlannedRun, scenarios: &str, capsule: &str) -> String {
    let PlannedRun { plan, run } = planned;
    let scenario = plan.scenario.as_str();
    let key = run.report.outcome.key();
    let key = key.lines().next().unwrap_or_default();
    let failure = describe_key(key).unwrap_or_else(|| key.to_owned());
    let function = identifier(&format!("{scenario}_{}", plan.seed));
    format!(
        r#"//! `{scenario}` with seed {seed} failed: {failure}.

#[test]
fn {function}() {{
    let mut scenarios = {scenarios};
    let scenario = scenarios.find(|scenario| scenario.name() == {scenario:?});
    steadfast_sim::replay(&*scenario.unwrap(), include_str!({capsule:?}));
}}
"#,
        seed = plan.seed,
    )
}

/// Converts `text` to a valid function name.
fn identifier(text: &str) -> String {
    let mut name: String = text
        .chars()
        .map(|char| {
            if char.is_ascii_alphanumeric() {
                char.to_ascii_lowercase()
            } else {
                '_'
            }
        })
        .collect();
    if !name.starts_with(|char: char| char.is_ascii_lowercase()) {
        name.insert_str(0, "run_");
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_becomes_a_valid_identifier() {
        assert_eq!(identifier("Lock-free queue_7"), "lock_free_queue_7");
        assert_eq!(identifier("3 nodes_7"), "run_3_nodes_7");
    }
}
