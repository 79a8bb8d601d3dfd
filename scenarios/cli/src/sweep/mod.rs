//! The results of a sweep, which `run` produces and `merge` combines.
//!
//! [`runs`], [`rounds`] and [`shard`] define the runs of a sweep and their order. [`results`] and
//! [`failure_groups`] accumulate the outcomes, and [`journal`] stores them with their [`inputs`].
//! [`summary`], [`junit`] and [`annotations`] report them.

mod annotations;
pub(crate) mod failure_groups;
pub(crate) mod inputs;
pub(crate) mod journal;
pub(crate) mod junit;
pub(crate) mod results;
mod rounds;
pub(crate) mod runs;
pub(crate) mod shard;
pub(crate) mod summary;

use std::num::NonZero;
use std::sync::Arc;
use std::thread;

use steadfast_sim::Scenario;
use steadfast_sim::sweep::{PoolError, Sweep, Watchdog};

use crate::catalogue::{Builtins, Catalogue};
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::options::Format;
use crate::output::{Output, note};
use junit::JunitFile;
use results::Totals;
use summary::Summary;

/// The message and the hint for a sweep without runs.
pub(crate) const EMPTY_SHARD: (&str, &str) =
    ("the shard has no runs", "use more seeds or fewer shards");

/// Creates a sweep with `jobs` workers, by default one per CPU.
pub(crate) fn new_sweep(
    scenarios: Vec<Arc<dyn Scenario>>,
    jobs: Option<usize>,
    watchdog: Watchdog,
) -> Sweep {
    let processors = || thread::available_parallelism().map_or(1, NonZero::get);
    Sweep::new(scenarios, jobs.unwrap_or_else(processors), watchdog)
}

pub(crate) fn sweep_error(error: &PoolError) -> CommandError {
    CommandError::internal("the sweep failed", error)
}

/// Writes the summary in all requested formats.
pub(crate) fn write_summary(
    summary: &Summary,
    format: Format,
    junit: Option<JunitFile>,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        Format::Text => summary.write_text(catalogue, output),
        Format::Json => output.json(summary, "the summary")?,
    }
    annotations::write(summary);
    junit.map_or(Ok(()), |junit| junit.write(summary))
}

/// Returns the error of `--require-assertions`, if no run failed and an assertion never held, or there
/// was no run. Adds the built-in and `named` assertions that no run has evaluated to `totals`.
pub(crate) fn require_assertions(
    totals: &mut Totals,
    named: &[String],
    builtins: &Builtins,
) -> Option<CommandError> {
    let scenarios: Vec<&str> = totals
        .scenarios
        .iter()
        .map(|scenario| scenario.name.as_str())
        .collect();
    let declared = (builtins.assertions_of)(&scenarios);
    let built_in = declared.into_iter().flatten().copied();
    for name in named.iter().map(String::as_str).chain(built_in) {
        totals.assertions.entry(name.to_owned()).or_default();
    }
    let mut error = if totals.sum().runs == 0 {
        let (message, hint) = EMPTY_SHARD;
        CommandError::usage(message, hint)
    } else if declared.is_none() && totals.assertions.is_empty() {
        CommandError::usage(
            "no run evaluated a reachability assertion",
            "run more seeds, or omit --require-assertions if the scenarios have none",
        )
    } else {
        let Some(first) = totals.never_held().into_iter().next() else {
            if declared.is_none() && named.is_empty() {
                note(
                    "all evaluated assertions have held; to require one that may never be evaluated, \
                     pass --require-assertions=NAME",
                );
            }
            return None;
        };
        CommandError::usage(
            format!("the reachability assertion {first:?} held in no run"),
            "run more seeds, or make a scenario generate that case",
        )
    };
    error.code = ExitCode::Unknown;
    (totals.groups.len() == 0).then_some(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_satisfied(held: &[&str], builtins: &Builtins) -> bool {
        let runs = runs::tests::runs(1, "0..1", "1/1");
        let mut totals = Totals::of(vec![results::Results::new(runs, ["scenario"])]);
        totals.scenarios[0].runs = 1;
        totals.assertions = held.iter().map(|name| ((*name).to_owned(), true)).collect();
        require_assertions(&mut totals, &[], builtins).is_none()
    }

    #[test]
    fn assertion_that_was_never_evaluated_is_not_satisfied() {
        let mut builtins = Builtins::default();
        assert!(!is_satisfied(&[], &builtins));
        assert!(is_satisfied(&["common"], &builtins));
        builtins.assertions_of = |_| Some(&["common", "rare"]);
        assert!(!is_satisfied(&["common"], &builtins));
        assert!(is_satisfied(&["common", "rare"], &builtins));
    }
}
