//! The program's scenarios and specimens, and their lookup by name.

use std::sync::Arc;

use steadfast_sim::Scenario;

use crate::error::CommandError;
use crate::specimen::{CaughtBy, Specimen};
use crate::test_file::{self, is_test_file};

/// Minimum similarity for a name to be suggested.
const SIMILARITY_MIN: f64 = 0.75;

/// Maximum difference in similarity between the best match and another suggested name.
const SIMILARITY_GAP_MAX: f64 = 0.1;

/// Maximum number of suggested names.
const SUGGESTIONS_MAX: usize = 3;

/// The properties of Steadfast's built-in scenarios that commands depend on. Only
/// `steadfast-scenarios` provides them; the default describes no scenario.
pub struct Builtins {
    /// The domains by which summaries group their rows, in display order.
    pub domains: Vec<&'static str>,
    /// Returns the domain of a scenario or specimen, which must be one of `domains`.
    pub domain_of: fn(&str, Option<CaughtBy>) -> Option<&'static str>,
    /// The specimen to suggest after a passing sweep, instead of the first one.
    pub example_specimen: Option<&'static str>,
    /// Returns the Rust expression through which a generated test finds a built-in scenario.
    pub iterator_source: fn(&str) -> Option<&'static str>,
    /// Returns a scenario with swarm testing disabled, as the baseline of `--compare`.
    pub uniform: fn(Arc<dyn Scenario>) -> Arc<dyn Scenario>,
    /// The scenario that finds the most bugs. A timed sweep that includes it is divided by cost and
    /// weight.
    pub favoured: Option<&'static str>,
    /// Returns a scenario's relative number of seeds among those of the same cost. Not zero.
    pub weight_of: fn(&str) -> u32,
    /// Returns whether `--quick` selects the scenario of this name.
    pub is_quick: fn(&str) -> bool,
    /// Returns whether a scenario is known to check all its tasks for orphans, and all its errors.
    pub checks_guarantees: fn(&dyn Scenario) -> bool,
    /// Returns the reachability assertions that a sweep of these scenarios must evaluate, or `None` if
    /// they are unknown.
    pub assertions_of: fn(&[&str]) -> Option<&'static [&'static str]>,
    /// Whether the scenarios were built without the optimizations of the profile `dist`.
    pub is_slow_build: bool,
}

impl Default for Builtins {
    fn default() -> Self {
        Self {
            domains: Vec::new(),
            domain_of: |_, _| None,
            example_specimen: None,
            iterator_source: |_| None,
            uniform: |scenario| scenario,
            favoured: None,
            weight_of: |_| 1,
            is_quick: |_| true,
            checks_guarantees: |_| false,
            assertions_of: |_| None,
            is_slow_build: false,
        }
    }
}

/// A scenario or a specimen.
#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) scenario: Arc<dyn Scenario>,
    /// The check that must catch it, if it is a specimen.
    pub(crate) caught_by: Option<CaughtBy>,
}

impl Entry {
    pub(crate) const fn is_scenario(&self) -> bool {
        self.caught_by.is_none()
    }

    pub(crate) const fn is_specimen(&self) -> bool {
        self.caught_by.is_some()
    }
}

/// The scenarios and specimens that the program passed to the command line.
pub(crate) struct Catalogue {
    /// All scenarios, then all specimens.
    entries: Vec<Entry>,
    pub(crate) builtins: Builtins,
}

impl Catalogue {
    pub(crate) fn new(
        scenarios: Vec<Arc<dyn Scenario>>,
        specimens: Vec<Specimen>,
        builtins: Builtins,
    ) -> Self {
        let scenarios = scenarios.into_iter().map(|scenario| Entry {
            scenario,
            caught_by: None,
        });
        let specimens = specimens.into_iter().map(|specimen| Entry {
            scenario: specimen.scenario,
            caught_by: Some(specimen.caught_by),
        });
        let entries = scenarios.chain(specimens).collect();
        Self { entries, builtins }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter()
    }

    /// Returns the named scenarios, or those of all entries that match `filter` if `names` is
    /// empty. `command` is named in errors.
    pub(crate) fn select(
        &self,
        names: &[String],
        command: &str,
        filter: impl Fn(&Entry) -> bool,
    ) -> Result<Vec<Arc<dyn Scenario>>, CommandError> {
        if names.is_empty() {
            let all = self.iter().filter(|entry| filter(entry));
            let all: Vec<_> = all.map(|entry| entry.scenario.clone()).collect();
            if all.is_empty() {
                return Err(CommandError::usage("there is nothing to run", "see `list`"));
            }
            return Ok(all);
        }
        let mut selected: Vec<Arc<dyn Scenario>> = Vec::new();
        for name in names {
            let entry = self.find(name, command)?;
            if selected.iter().all(|scenario| scenario.name() != name) {
                selected.push(entry.scenario);
            }
        }
        Ok(selected)
    }

    /// Looks up an entry by name, or loads a test file. `input` describes the source of the name in
    /// the error.
    pub(crate) fn find(&self, name: &str, input: &str) -> Result<Entry, CommandError> {
        let named = self.iter().find(|entry| entry.scenario.name() == name);
        if named.is_none() && is_test_file(name) {
            return Ok(Entry {
                scenario: test_file::load(name)?,
                caught_by: None,
            });
        }
        named.cloned().ok_or_else(|| {
            let names = self.iter().map(|entry| entry.scenario.name());
            let hint = match suggestions(name, names).as_slice() {
                _ if name.contains(['/', '.']) => "if this is a file, check its path".to_owned(),
                [] => "run `list` to see all scenarios".to_owned(),
                suggestions => format!("did you mean {}?", suggestions.join(" or ")),
            };
            CommandError::usage(format!("{input}: no scenario named {name:?}"), hint)
        })
    }
}

/// Returns the names most similar to `name`, best match first.
pub(crate) fn suggestions<'a>(name: &str, names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut scored: Vec<_> = names
        .map(|known| (strsim::jaro_winkler(name, known), known))
        .filter(|(score, _)| *score >= SIMILARITY_MIN)
        .collect();
    scored.sort_by(|(left, _), (right, _)| right.total_cmp(left));
    let best = scored.first().map_or(0.0, |(score, _)| *score);
    scored
        .into_iter()
        .take_while(|(score, _)| best - score <= SIMILARITY_GAP_MAX)
        .take(SUGGESTIONS_MAX)
        .map(|(_, known)| known)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_names_are_suggested() {
        let names = ["crash_storm", "restart_loop", "boot_order"];
        let suggest = |name| suggestions(name, names.into_iter());
        assert_eq!(suggest("crashstorm"), ["crash_storm"]);
        assert_eq!(suggest("restrat_loop"), ["restart_loop"]);
        assert!(suggest("zzz").is_empty());
    }
}
