//! The last lines of a test run: how many tests were simulated, and why the others were not.

use std::collections::BTreeMap;

use serde::Deserialize;

/// The way in which a test has run, as the simulator writes it.
#[derive(Deserialize)]
enum Entry {
    /// It was written for the simulator.
    OfSimulator,
    /// It is a `#[tokio::test]` that has run in the simulator.
    Simulated {
        runs: u64,
        /// The number of those that have passed only without task switches.
        discarded: u64,
    },
    OnTokio {
        reason: String,
    },
}

#[derive(Deserialize)]
struct Line {
    program: String,
    test: String,
    entry: Entry,
}

/// The tests of one command.
#[derive(Default)]
pub(crate) struct Results {
    of_simulator: usize,
    existing: usize,
    /// The runs of the latter.
    runs: u64,
    /// Those of them that notice task switches.
    noticing: Vec<String>,
    /// The tests on tokio, by reason.
    on_tokio: BTreeMap<String, Vec<String>>,
}

impl Results {
    pub(crate) fn parse(text: &str) -> Result<Self, serde_json::Error> {
        // A test has a line for each of its cases.
        let mut tests = BTreeMap::new();
        for line in serde_json::Deserializer::from_str(text).into_iter() {
            let Line {
                program,
                test,
                entry,
            } = line?;
            tests.insert((program, test), entry);
        }
        let mut results = Self::default();
        for ((_, test), entry) in tests {
            match entry {
                Entry::OfSimulator => results.of_simulator += 1,
                Entry::Simulated { runs, discarded } => {
                    results.noticing.extend((discarded > 0).then_some(test));
                    results.existing += 1;
                    results.runs += runs;
                }
                Entry::OnTokio { reason } => results.on_tokio.entry(reason).or_default().push(test),
            }
        }
        Ok(results)
    }

    pub(crate) const fn simulated(&self) -> usize {
        self.of_simulator + self.existing
    }

    /// Returns the lines to print. The last one has the numbers.
    pub(crate) fn describe(&self, has_passed: bool, with_reasons: bool) -> Vec<String> {
        let mut lines = Vec::new();
        for (reason, tests) in self.on_tokio.iter().filter(|_| with_reasons) {
            lines.push(format!("on tokio, because {reason}:"));
            lines.extend(tests.iter().map(|test| format!("  {test}")));
        }
        if !self.noticing.is_empty() {
            let heading = "tests that notice a task switch, so that no race at one is found:";
            lines.push(heading.to_owned());
            lines.extend(self.noticing.iter().map(|test| format!("  {test}")));
        }
        if has_passed && self.existing > 0 && self.of_simulator == 0 {
            let advice = "A `#[tokio::test]` has no faults. `cargo steadfast init` writes a first \
                          test with crashes and partitions.";
            lines.push(advice.to_owned());
        }
        let on_tokio: usize = self.on_tokio.values().map(Vec::len).sum();
        let mut last = format!("{} simulated, {on_tokio} on tokio", self.simulated());
        if let Some(mean) = self.runs.checked_div(self.existing as u64) {
            last += &format!("; seeds per `#[tokio::test]`: {mean}");
        }
        if on_tokio > 0 && !with_reasons {
            last += "; `--reasons` says why";
        }
        lines.push(last);
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_test_counts_once_and_reasons_are_grouped() {
        let text = r#"
            {"program": "a", "test": "cases", "entry": "OfSimulator"}
            {"program": "a", "test": "cases", "entry": "OfSimulator"}
            {"program": "b", "test": "cases", "entry": {"Simulated": {"runs": 40, "discarded": 3}}}
            {"program": "b", "test": "x", "entry": {"OnTokio": {"reason": "it blocks"}}}
            {"program": "b", "test": "y", "entry": {"OnTokio": {"reason": "it blocks"}}}"#;
        let expected = [
            "on tokio, because it blocks:",
            "  x",
            "  y",
            "tests that notice a task switch, so that no race at one is found:",
            "  cases",
            "2 simulated, 2 on tokio; seeds per `#[tokio::test]`: 40",
        ];
        assert_eq!(Results::parse(text).unwrap().describe(true, true), expected);
    }
}
