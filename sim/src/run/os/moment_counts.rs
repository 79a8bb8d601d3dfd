//! The kinds of moment that process hosts have reached, and those at which they were crashed.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

/// The number of kinds after which further ones are omitted.
const KINDS_MAX: usize = 1_000;

/// The number of kinds that were hit, and of those that were not, in a short description.
const SHOWN_MAX: usize = 5;

/// The occurrences of one kind of moment while faults were injected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MomentCount {
    pub(crate) seen: u64,
    /// Those at which a crash or a kill started.
    pub(crate) hit: u64,
}

/// The counts of each kind of moment, by a name such as `db after truncate of /data/state`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MomentCounts(BTreeMap<String, MomentCount>);

impl MomentCounts {
    pub(crate) fn add(&mut self, kind: String, count: MomentCount) {
        if self.0.len() < KINDS_MAX || self.0.contains_key(&kind) {
            let sum = self.0.entry(kind).or_default();
            sum.seen += count.seen;
            sum.hit += count.hit;
        }
    }

    /// Adds the counts of other runs.
    pub fn absorb(&mut self, other: Self) {
        for (kind, count) in other.0 {
            self.add(kind, count);
        }
    }

    /// Returns whether no moment was seen.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Describes the most frequent kinds that were hit and that were not, or all of them.
    #[must_use]
    pub fn describe(&self, shows_all: bool) -> String {
        let mut kinds: Vec<_> = self.0.iter().collect();
        kinds.sort_by_key(|(_, count)| std::cmp::Reverse((count.hit, count.seen)));
        let (hit, missed) = kinds.split_at(kinds.partition_point(|(_, count)| count.hit > 0));
        let mut text = format!(
            "moments: crashes and kills hit {} of {} kinds",
            hit.len(),
            kinds.len()
        );
        for (group, rest) in [(hit, "that were hit"), (missed, "that were never hit")] {
            let shown = if shows_all { group.len() } else { SHOWN_MAX };
            let lines = group.iter().take(shown).map(|(kind, count)| match count {
                MomentCount { seen, hit: 0 } => format!("never hit: {kind} (seen: {seen})"),
                MomentCount { seen, hit } => format!("hit: {kind} ({hit} of {seen})"),
            });
            let more = group.len().saturating_sub(shown);
            for line in lines.chain((more > 0).then(|| format!("and {more} more {rest}"))) {
                write!(text, "\n  {line}").expect("writing to a String cannot fail");
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_description_has_both_groups() {
        let mut counts = MomentCounts::default();
        for hit in 0..8 {
            counts.add(format!("kind {hit}"), MomentCount { seen: 9, hit });
        }
        let text = counts.describe(false);
        assert!(
            text.starts_with("moments: crashes and kills hit 7 of 8 kinds\n  hit: kind 7 (7 of 9)")
        );
        assert!(text.ends_with("and 2 more that were hit\n  never hit: kind 0 (seen: 9)"));
        assert_eq!(counts.describe(true).lines().count(), 9);
    }
}
