//! Standard names of the built-in checkers and invariants.
//!
//! Traces, capsules and JSON store keys, which never change. Reports print these names instead.

use crate::check::{self, ANY_CHECKER, Invariant};

/// The names that higher layers use. Its first lines describe the format.
const TABLE: &str = include_str!("invariants.txt");

/// The checker whose invariants are defined by workloads, so that the table cannot list all.
const CLAIMS: &str = "claims";

/// Returns the standard names of a checker and its invariant, or `None` if they are not built
/// in or equal the stored keys.
pub(crate) fn description<'a>(checker: &'a str, invariant: &'a str) -> Option<(&'a str, &'a str)> {
    let names = match invariant_name(checker, invariant) {
        Some(name) => (checker_name(checker)?, name),
        None if checker == CLAIMS => (checker_name(checker)?, invariant),
        None => (checker, invariant_name(ANY_CHECKER, invariant)?),
    };
    (names != (checker, invariant)).then_some(names)
}

/// Returns the standard wording of `violated/CHECKER/INVARIANT` or `violated/CHECKER`, or `None`
/// if the key has no other wording. Used by `steadfast-cli`; not public API.
#[doc(hidden)]
#[must_use]
pub fn describe_key(key: &str) -> Option<String> {
    let rest = key.strip_prefix("violated/")?;
    let Some((checker, invariant)) = rest.split_once('/') else {
        return checker_name(rest).map(str::to_owned);
    };
    let (checker, invariant) = description(checker, invariant)?;
    Some(format!("{checker}: {invariant}"))
}

/// Returns the key, the name and the invariants of every built-in checker.
fn checkers() -> impl Iterator<Item = (&'static str, &'static str, Vec<Invariant>)> {
    let declared = check::names().map(|names| (names.key, names.name, names.invariants()));
    let listed = TABLE.split("\n[").skip(1).filter_map(|section| {
        let mut lines = section.lines();
        let (key, name) = lines.next()?.split_once("] ")?;
        let invariants = lines.filter_map(|line| line.split_once(" | "));
        Some((key, name, invariants.collect()))
    });
    declared.chain(listed)
}

fn checker_name(checker: &str) -> Option<&'static str> {
    let (_, name, _) = checkers().find(|(key, ..)| *key == checker)?;
    Some(name)
}

fn invariant_name(checker: &str, invariant: &str) -> Option<&'static str> {
    let (.., invariants) = checkers().find(|(key, ..)| *key == checker)?;
    let (_, name) = invariants.into_iter().find(|(key, _)| *key == invariant)?;
    Some(name)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::{env, fs};

    use super::*;

    const UPDATE: &str = "UPDATE_INVARIANTS";

    /// The line of the page after which the generated text begins.
    const MARKER: &str = "<!-- The rest of this page is generated. See CONTRIBUTING.md. -->\n";

    #[test]
    fn manual_lists_every_invariant() {
        let package = Path::new(env!("CARGO_MANIFEST_DIR"));
        // The published package does not contain the manual.
        if package.join("Cargo.toml.orig").exists() {
            return;
        }
        let path = package.join("../docs/invariants.md");
        let page = fs::read_to_string(&path).unwrap();
        let (introduction, _) = page.split_once(MARKER).unwrap();
        let mut expected = format!("{introduction}{MARKER}");
        for (key, name, invariants) in checkers() {
            let title = name[..1].to_uppercase() + &name[1..];
            expected += &format!("\n## {title}\n\n| Standard name | Stored key |\n|---|---|\n");
            expected += &format!("| **{name}** | `{key}` |\n");
            for (key, name) in invariants {
                expected += &format!("| {name} | `{key}` |\n");
            }
        }
        if env::var_os(UPDATE).is_some() {
            return fs::write(&path, expected).unwrap();
        }
        assert!(
            page == expected,
            "docs/invariants.md is outdated: run this test with {UPDATE}=1"
        );
    }

    #[test]
    fn built_in_keys_have_standard_names() {
        assert_eq!(
            describe_key("violated/gates/one_holds_a_barrier").as_deref(),
            Some("barriers: a barrier has at most one holder")
        );
        assert_eq!(
            describe_key("violated/books").as_deref(),
            Some("error accounting")
        );
    }

    #[test]
    fn history_names_and_workload_invariants_are_kept() {
        assert_eq!(
            description("orders", "recorded"),
            Some(("orders", "the history has at least one operation"))
        );
        assert_eq!(
            description("claims", "balances add up"),
            Some(("assertion", "balances add up"))
        );
    }

    #[test]
    fn unknown_and_unchanged_keys_have_no_description() {
        assert_eq!(description("epochs", "tokens_grow"), None);
        assert_eq!(description("gates", "tokens_grow"), None);
        assert_eq!(description("orders", "linearizable"), None);
        assert_eq!(describe_key("stalled"), None);
    }
}
