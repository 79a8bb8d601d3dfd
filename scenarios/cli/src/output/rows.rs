//! Groups the rows of a summary by domain, so that it fits on one screen.

use crate::catalogue::Builtins;
use crate::specimen::CaughtBy;

/// Maximum number of rows in a summary, unless `--verbose` is given.
const ROWS_MAX: usize = 10;

/// The row for names without a domain, if there are too many for a row each.
const OTHER: &str = "other";

/// The rows of a summary table.
pub(crate) struct Rows<'a, T> {
    /// Whether any row stands for a domain.
    pub(crate) are_grouped: bool,
    /// The label and the items of each row. No row is empty.
    pub(crate) rows: Vec<(&'a str, Vec<&'a T>)>,
}

impl<'a, T> Rows<'a, T> {
    /// Gives each item its own row if `verbose` is set or there are few items, and otherwise
    /// groups them by domain. `describe` returns an item's name and, for a specimen, its
    /// expected failure.
    pub(crate) fn new(
        items: &'a [T],
        verbose: bool,
        builtins: &Builtins,
        describe: impl Fn(&'a T) -> (&'a str, Option<CaughtBy>),
    ) -> Self {
        let own_row = |item| (describe(item).0, vec![item]);
        if verbose || items.len() <= ROWS_MAX {
            return Self {
                are_grouped: false,
                rows: items.iter().map(own_row).collect(),
            };
        }
        let domain_of = |item| {
            let (name, caught_by) = describe(item);
            (builtins.domain_of)(name, caught_by)
        };
        let members = |domain| -> Vec<&T> {
            items
                .iter()
                .filter(|item| domain_of(*item) == domain)
                .collect()
        };
        let domains = builtins.domains.iter();
        let mut rows: Vec<(&str, _)> = domains
            .map(|&domain| (domain, members(Some(domain))))
            .collect();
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn custom_scenarios_get_their_own_rows_while_they_fit() {
        let builtins = Builtins {
            domains: vec!["store", "coordination"],
            domain_of: |name, _| name.starts_with("lock_").then_some("coordination"),
            ..Builtins::default()
        };
        let rows = |built_in: usize, custom: usize| {
            let built_in = (0..built_in).map(|number| format!("lock_{number}"));
            let custom = (0..custom).map(|number| format!("lockstep{number}"));
            let names: Vec<_> = built_in.chain(custom).collect();
            let rows = Rows::new(&names, false, &builtins, |name| (name, None)).rows;
            let row = |(label, items): &(&str, Vec<_>)| format!("{label}:{}", items.len());
            rows.iter().map(row).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(rows(2, 1), "lock_0:1 lock_1:1 lockstep0:1");
        assert_eq!(rows(20, 2), "coordination:20 lockstep0:1 lockstep1:1");
        assert_eq!(rows(20, 10), "coordination:20 other:10");
        assert_eq!(rows(0, 11), "other:11");
    }
}
