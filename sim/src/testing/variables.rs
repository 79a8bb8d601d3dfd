//! The environment variables that select one run of a test.

use std::io::{self, Write as _};
use std::ops::Range;
use std::path::PathBuf;

use crate::search::capsule::StoredRun;

/// The environment variable that makes every simulated test run only the given seed, or a range
/// such as `0..1000`. Snapshots,
/// traces and digests belong to their own seeds, so they run those, and warn if it is not one of them.
pub const SEED_VARIABLE: &str = "STEADFAST_SEED";

/// The environment variable that holds the path of a capsule. The test that wrote the
/// capsule [replays](crate::Test::replay) it instead of running its seeds.
pub(crate) const CAPSULE_VARIABLE: &str = "STEADFAST_CAPSULE";

#[expect(
    clippy::disallowed_methods,
    reason = "a test has no command line, so it is configured through the environment"
)]
pub(super) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Returns the seeds that replace a test's own.
///
/// # Panics
///
/// Panics if the variable is invalid.
pub(super) fn named_seeds() -> Option<Range<u64>> {
    let text = variable(SEED_VARIABLE)?;
    let seeds = parse_seeds(&text).unwrap_or_else(|| {
        panic!("{SEED_VARIABLE} is {text:?}, which is not a seed or a range such as `0..1000`")
    });
    Some(seeds)
}

fn parse_seeds(text: &str) -> Option<Range<u64>> {
    let number = |text: &str| text.trim().parse::<u64>().ok();
    let seeds = match text.split_once("..") {
        Some((start, end)) => number(start)?..number(end)?,
        None => number(text)?..number(text)?.checked_add(1)?,
    };
    Some(seeds).filter(|seeds| !seeds.is_empty())
}

/// Returns the seed that the user replays.
pub(super) fn named_seed() -> Option<u64> {
    let seeds = named_seeds()?;
    (seeds.end - seeds.start == 1).then_some(seeds.start)
}

/// Returns the capsule named in the environment, if it belongs to this test.
///
/// # Panics
///
/// Panics if the capsule cannot be read.
pub(super) fn named_capsule(test: &str) -> Option<StoredRun> {
    let name = variable(CAPSULE_VARIABLE)?;
    // Cargo runs tests in the package directory, but the path may be relative to the user's
    // shell.
    let relative = variable("PWD").map(|directory| PathBuf::from(directory).join(&name));
    let path = relative
        .filter(|path| path.is_file())
        .unwrap_or_else(|| PathBuf::from(&name));
    let stored =
        StoredRun::read(&path).unwrap_or_else(|error| panic!("{CAPSULE_VARIABLE}: {error}"));
    if stored.plan.scenario == test {
        return Some(stored);
    }
    // A failed write does not affect the test.
    drop(writeln!(
        io::stderr(),
        "note: {CAPSULE_VARIABLE} names a run of {:?}, so {test:?} runs its seeds",
        stored.plan.scenario.as_str()
    ));
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_has_a_seed_or_a_range_that_is_not_empty() {
        assert_eq!(parse_seeds("7"), Some(7..8));
        assert_eq!(parse_seeds("0..1000"), Some(0..1000));
        for invalid in ["", "3..3", "..5", "1..=2", "-1", "18446744073709551615"] {
            assert_eq!(parse_seeds(invalid), None, "{invalid}");
        }
    }
}
