//! The command line of `steadfast-cli`, extended with knowledge of the built-in scenarios.

use std::process::ExitCode;
use std::sync::{Arc, LazyLock};

use steadfast_cli::__private::{Builtins, command_line_with};
use steadfast_cli::{CaughtBy, Specimen};
use steadfast_sim::Scenario;
use steadfast_sim::check::Checker as _;
use steadfast_sim::check::builtin::{ErrorAccounting, Orphans};

use crate::assertions::ASSERTIONS;
use crate::catalogue::{catalogue, models};
use crate::common::Uniform;
use crate::specimens::specimens;

/// Each domain, with the first words of the names of its scenarios, specimens and checkers.
/// A specimen needs an entry only if its checker has none.
const DOMAINS: [(&str, &str); 7] = [
    (
        "supervision",
        "books boot bystanders child_order exits failure_model flapping_agent mailbox orphans \
         panic_at_boot processes restart shutdown storm supervision supervisor supervisors task \
         tasks wait_without_limit error_accounting ownership",
    ),
    ("cluster", "actor cluster remote system whole"),
    ("membership", "membership"),
    (
        "registry",
        "blind_swap consistent_name half_bulk kept_metadata lost_joins owner_ignored registry \
         replication subscription wide_clear",
    ),
    (
        "store",
        "etcd followers outages raft registers rolling_restart service state_machine store",
    ),
    (
        "coordination",
        "agreements assemblies barrier barriers counter counters crdt decisions elections fencing \
         gates leaderships lock locks lost_wake_up observers session status_model zombie_request",
    ),
    (
        "runtime",
        "adapter early_acknowledgement journal node_crash request_model runtime",
    ),
];

/// The scenarios of `run --quick`: one or two from each domain, which have faults and are short
/// even without optimization.
const QUICK: [&str; 12] = [
    "supervisors",
    "tasks",
    "remote_messaging",
    "cluster_supervisor",
    "membership",
    "registry_migration",
    "registry_split",
    "store_registers",
    "store_disk_loss",
    "locks",
    "node_crash",
    "journal",
];

/// The scenario that has found the most bugs in the library.
const FAVOURED: &str = "whole_system";

/// Runs the `steadfast` command with the given scenarios and specimens, whose names must be
/// unique. Parses the process's arguments, executes the subcommand and returns its exit
/// code.
///
/// Call it before spawning any thread: each run is forked, and a multi-threaded process
/// cannot be forked safely.
///
/// If you run only your own scenarios, [`steadfast_cli::command_line()`] builds faster.
pub fn command_line(scenarios: Vec<Arc<dyn Scenario>>, specimens: Vec<Specimen>) -> ExitCode {
    let builtins = Builtins {
        domains: DOMAINS.map(|(domain, _)| domain).into(),
        domain_of,
        // It fails within a few seeds and has a short report.
        example_specimen: Some("early_acknowledgement"),
        iterator_source,
        uniform: |scenario| Arc::new(Uniform(scenario)),
        favoured: Some(FAVOURED),
        weight_of,
        is_quick: |name| QUICK.contains(&name) || !is_in_catalogue(name),
        checks_guarantees,
        assertions_of,
        is_slow_build: !matches!(env!("STEADFAST_OPT_LEVEL"), "2" | "3"),
    };
    command_line_with(scenarios, specimens, builtins)
}

/// Returns a scenario's weight in a timed sweep. The models catch the most planted bugs.
fn weight_of(name: &str) -> u32 {
    static MODELS: LazyLock<Vec<&str>> =
        LazyLock::new(|| models().iter().map(|model| model.name()).collect());
    match name {
        FAVOURED => 16,
        _ if MODELS.contains(&name) => 3,
        _ => 1,
    }
}

/// Only the whole catalogue is expected to evaluate every assertion.
fn assertions_of(names: &[&str]) -> Option<&'static [&'static str]> {
    if catalogue()
        .iter()
        .all(|scenario| names.contains(&scenario.name()))
    {
        Some(ASSERTIONS)
    } else if names.iter().copied().all(is_in_catalogue) {
        Some(&[])
    } else {
        None
    }
}

/// Returns the domain of a scenario or specimen. A specimen's checker takes precedence over
/// its name.
fn domain_of(name: &str, caught_by: Option<CaughtBy>) -> Option<&'static str> {
    let key = caught_by
        .map(|caught_by| caught_by.to_string())
        .unwrap_or_default();
    let checker = key.strip_prefix("violated/");
    checker.and_then(domain).or_else(|| domain(name))
}

/// Returns the domain of a scenario or checker.
fn domain(name: &str) -> Option<&'static str> {
    let starts_name = |words: &str| {
        let rest = name.strip_prefix(words);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['_', '/']))
    };
    let mut domains = DOMAINS.into_iter();
    let found = domains.find(|(_, names)| names.split_whitespace().any(starts_name));
    found.map(|(domain, _)| domain)
}

fn is_in_catalogue(name: &str) -> bool {
    static NAMES: LazyLock<Vec<&str>> =
        LazyLock::new(|| catalogue().iter().map(|scenario| scenario.name()).collect());
    NAMES.contains(&name)
}

/// Returns whether a built-in scenario has the checkers of both guarantees. Any other scenario may
/// run programs whose tasks and errors these checkers do not see.
fn checks_guarantees(scenario: &dyn Scenario) -> bool {
    if !is_in_catalogue(scenario.name()) {
        return false;
    }
    let checkers = scenario.checkers();
    let has = |name| checkers.iter().any(|checker| checker.name() == name);
    has(Orphans::new().name()) && has(ErrorAccounting::new().name())
}

/// Returns the Rust expression for the built-in list that contains the scenario, if any.
fn iterator_source(name: &str) -> Option<&'static str> {
    if is_in_catalogue(name) {
        Some("steadfast_scenarios::catalogue().into_iter()")
    } else if specimens()
        .iter()
        .any(|specimen| specimen.scenario.name() == name)
    {
        Some("steadfast_scenarios::specimens().into_iter().map(|specimen| specimen.scenario)")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domain_matches_only_whole_words() {
        assert_eq!(domain("lock_0"), Some("coordination"));
        assert_eq!(domain("lockstep0"), None);
    }
}
