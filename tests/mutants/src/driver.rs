//! The program that runs one seed with some mutants switched on.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use super::detection::{Run, RunResult};
use super::error::{ToolError, output};

/// The executable file that was built from the copy.
pub(crate) struct Driver(pub(crate) PathBuf);

impl Driver {
    /// Returns the names of all scenarios, each with the cost of a run.
    pub(crate) fn scenarios(&self) -> Result<Vec<(String, u64)>, ToolError> {
        let listed = output(&mut Command::new(&self.0))?;
        let scenario = |line: &str| {
            let (name, records) = line.split_once(' ')?;
            Some((name.to_owned(), records.parse().ok()?))
        };
        Ok(listed.lines().filter_map(scenario).collect())
    }

    pub(crate) fn run(&self, run: &Run<'_>) -> Result<RunResult, ToolError> {
        let mutants: Vec<String> = run.mutants.iter().map(u32::to_string).collect();
        let mut command = Command::new(&self.0);
        command.arg(run.scenario).arg(run.seed.to_string());
        command.arg(run.limit_ms().to_string());
        command.env("STEADFAST_MUTANT", mutants.join(","));
        command.env("STEADFAST_MUTANTS_REACHED", "1");
        // Many mutants panic, and a backtrace takes longer than a run.
        command.env("RUST_BACKTRACE", "0");
        let text = output(&mut command)?;
        let after = |word| text.lines().filter_map(move |line| line.strip_prefix(word));
        let reached: BTreeSet<u32> = after("reached ")
            .filter_map(|number| number.parse().ok())
            .collect();
        let outcome = after("outcome ").next().ok_or_else(|| ToolError::Command {
            operation: format!("{command:?}"),
            text: "it printed no outcome".to_owned(),
        })?;
        let failure = (outcome != "passed").then(|| outcome.to_owned());
        Ok(RunResult { failure, reached })
    }
}
