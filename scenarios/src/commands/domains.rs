//! Groups scenarios and specimens by domain, so that summaries fit on one screen.

/// Maximum number of rows in a summary, unless `--verbose` is given.
const ROWS_MAX: usize = 10;

/// The row for names without a domain, if there are too many for a row each.
const OTHER: &str = "other";

/// Each domain, with the first words of the names of its scenarios, specimens and checkers.
/// A specimen needs an entry only if its checker has none.
const DOMAINS: [(&str, &str); 6] = [
    (
        "supervision",
        "books boot bystanders child_order exits failure_model flapping_agent mailbox orphans \
         panic_at_boot processes restart shutdown storm supervision supervisor supervisors task \
         tasks wait_without_limit error_accounting ownership cluster remote",
    ),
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

/// The rows of a summary table.
pub(super) struct Rows<'a, T> {
    /// Whether any row stands for a domain.
    pub(super) are_grouped: bool,
    /// The label and the items of each row. No row is empty.
    pub(super) rows: Vec<(&'a str, Vec<&'a T>)>,
}

impl<'a, T> Rows<'a, T> {
    /// Gives each item its own row if `verbose` is set or there are few items, and otherwise
    /// groups them by domain. `describe` returns an item's name and domain.
    pub(super) fn new(
        items: &'a [T],
        verbose: bool,
        describe: impl Fn(&'a T) -> (&'a str, Option<&'static str>),
    ) -> Self {
        let own_row = |item| (describe(item).0, vec![item]);
        if verbose || items.len() <= ROWS_MAX {
            return Self {
                are_grouped: false,
                rows: items.iter().map(own_row).collect(),
            };
        }
        let members = |domain| -> Vec<&T> {
            let items = items.iter();
            items.filter(|item| describe(item).1 == domain).collect()
        };
        let mut rows = Vec::from(DOMAINS.map(|(domain, _)| (domain, members(Some(domain)))));
        rows.retain(|(_, members)| !members.is_empty());
        let others = members(None);
        if rows.len() + others.len() <= ROWS_MAX {
            rows.extend(others.into_iter().map(own_row));
        } else {
            rows.push((OTHER, others));
        }
        Self {
            are_grouped: true,
            rows,
        }
    }
}

/// Returns the domain of a scenario or checker.
pub(super) fn domain(name: &str) -> Option<&'static str> {
    let starts_name = |words: &str| {
        let rest = name.strip_prefix(words);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['_', '/']))
    };
    let mut domains = DOMAINS.into_iter();
    let found = domains.find(|(_, names)| names.split_whitespace().any(starts_name));
    found.map(|(domain, _)| domain)
}

/// Returns the domain of a specimen. `caught_by` is the outcome key of its expected failure.
pub(super) fn specimen_domain(name: &str, caught_by: &str) -> Option<&'static str> {
    let checker = caught_by.strip_prefix("violated/");
    checker.and_then(domain).or_else(|| domain(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{catalogue, specimens};

    #[test]
    fn every_built_in_scenario_and_specimen_has_a_domain() {
        let scenarios = catalogue().into_iter().map(|scenario| scenario.name());
        let mut missing: Vec<_> = scenarios.filter(|name| domain(name).is_none()).collect();
        for specimen in specimens() {
            let name = specimen.scenario.name();
            if specimen_domain(name, &specimen.caught_by.to_string()).is_none() {
                missing.push(name);
            }
        }
        assert!(missing.is_empty(), "add these to DOMAINS: {missing:?}");
    }

    #[test]
    fn custom_scenarios_get_their_own_rows_while_they_fit() {
        let rows = |built_in: usize, custom: usize| {
            let built_in = (0..built_in).map(|number| format!("lock_{number}"));
            let custom = (0..custom).map(|number| format!("lockstep{number}"));
            let names: Vec<_> = built_in.chain(custom).collect();
            let rows = Rows::new(&names, false, |name| (name, domain(name))).rows;
            let row = |(label, items): &(&str, Vec<_>)| format!("{label}:{}", items.len());
            rows.iter().map(row).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(rows(2, 1), "lock_0:1 lock_1:1 lockstep0:1");
        assert_eq!(rows(20, 2), "coordination:20 lockstep0:1 lockstep1:1");
        assert_eq!(rows(20, 10), "coordination:20 other:10");
        assert_eq!(rows(0, 11), "other:11");
    }
}
