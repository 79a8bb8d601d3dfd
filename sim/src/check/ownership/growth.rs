//! The pure rules that distinguish a leak from a bounded number of tasks. All times are in
//! nanoseconds.
//!
//! Only tasks that are still alive count, so each rule also requires that the count has not fallen.

use serde::{Deserialize, Serialize};

/// The number of separate increases from which a count is growing.
const INCREASES_MIN: usize = 3;

/// The number of intervals into which the time after the workload is divided.
const INTERVALS: u64 = 8;

/// The times at which the runs of the workload ended, and their result.
#[derive(Debug, Clone, Default)]
pub(crate) struct Repetitions {
    /// The first failure after the test's own workload.
    pub(crate) failure: Option<String>,
    /// The test's own run, and the first repetitions.
    pub(crate) early: Vec<u64>,
    /// The end of the wait that follows those, once it is over, and the repetitions after it.
    pub(crate) late: Vec<u64>,
}

impl Repetitions {
    pub(crate) fn start(&self) -> u64 {
        self.early.first().copied().unwrap_or(u64::MAX)
    }

    /// Returns the end of the wait, or `now` during it.
    pub(crate) fn wait_end(&self, now: u64) -> u64 {
        self.late.first().copied().unwrap_or(now)
    }

    /// Returns the start of the last repetition.
    pub(crate) fn last_start(&self) -> u64 {
        let start = |ends: &[u64]| Some(ends[ends.len().checked_sub(2)?]);
        let last = start(&self.late).or_else(|| start(&self.early));
        last.unwrap_or_else(|| self.start())
    }
}

/// The live tasks of one site on one host. Each list is in ascending order.
#[derive(Debug, Clone, Default)]
pub(crate) struct Population {
    /// For each level of the count, the time since which it has not been below that level.
    pub(crate) rises: Vec<u64>,
    /// The times at which the tasks were spawned.
    pub(crate) spawns: Vec<u64>,
    /// The times at which their handles were dropped, unless they serve a connection or peer of their
    /// own.
    pub(crate) unowned: Vec<u64>,
    /// The last time at which the code that spawns them ran.
    pub(crate) spawner_ran_at: u64,
    /// Whether later work reaches them, as it does the workers of a pool.
    pub(crate) is_in_use: bool,
    /// The time that separates two rounds of work.
    pub(crate) pause_min: u64,
}

/// The evidence of a leak.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Growth {
    /// The counts at equal intervals after the workload.
    Time { counts: Vec<usize>, interval: u64 },
    /// The counts after each run of the workload.
    Repetitions(Vec<usize>),
    /// The counts after each round of work that the program has done by itself.
    Rounds(Vec<usize>),
    /// The [suspicious counts](Population::suspicious_counts) of a run that has failed.
    Unexamined(Vec<usize>),
}

impl Population {
    pub(crate) fn growth(&self, repetitions: &Repetitions, now: u64) -> Option<Growth> {
        self.over_time(*repetitions.early.last()?, repetitions.wait_end(now))
            .or_else(|| self.over_repetitions(repetitions))
            .or_else(|| self.over_rounds(repetitions))
    }

    fn over_time(&self, start: u64, end: u64) -> Option<Growth> {
        let interval = (end - start) / INTERVALS;
        let times = Vec::from_iter((0..=INTERVALS).map(|index| start + index * interval));
        let counts = self.counts_at(&times);
        is_steady(&counts).then_some(Growth::Time { counts, interval })
    }

    fn over_repetitions(&self, repetitions: &Repetitions) -> Option<Growth> {
        let Repetitions { early, late, .. } = repetitions;
        let leaks = self.has_kept_growth(repetitions) && is_steady(&self.counts_at(late));
        leaks.then(|| Growth::Repetitions(self.counts_at(&[&early[..], &late[1..]].concat())))
    }

    /// Covers work that a repetition of the workload does not repeat. The count then stays level
    /// either way, so it shows a bound only if the spawner or the tasks have done further work.
    fn over_rounds(&self, repetitions: &Repetitions) -> Option<Growth> {
        let rounds = self.round_ends(&self.unowned);
        let (first, last) = (*rounds.first()?, *rounds.last()?);
        let level_until = repetitions.last_start().min(last + (last - first));
        let is_bounded = self.is_in_use || self.spawner_ran_at >= level_until;
        let counts = rounds.iter().map(|end| count_until(&self.unowned, *end));
        (rounds.len() >= INCREASES_MIN && !is_bounded).then(|| Growth::Rounds(counts.collect()))
    }

    /// Returns the counts after each round of spawns, if there are enough to suggest a leak.
    pub(crate) fn suspicious_counts(&self, repetitions: &Repetitions) -> Option<Vec<usize>> {
        self.spawns
            .first()
            .filter(|time| **time <= repetitions.start())?;
        let mut counts = self.counts_at(&self.round_ends(&self.spawns));
        counts.dedup();
        (counts.len() >= INCREASES_MIN && !self.is_in_use).then_some(counts)
    }

    /// Returns `true` if the early repetitions have raised the count, and some of their tasks remain.
    /// Tasks that are replaced as fast as they end keep the count up, but leave no survivor.
    pub(crate) fn has_kept_growth(&self, repetitions: &Repetitions) -> bool {
        let start = repetitions.start();
        let end = repetitions.early.last().copied().unwrap_or(0);
        let has_grown = |times| count_until(times, end) > count_until(times, start);
        // A client that fails skips its cleanup, so the test's own run must have left tasks too.
        let is_comparable = repetitions.failure.is_none() || count_until(&self.spawns, start) > 0;
        is_comparable && has_grown(&self.rises) && has_grown(&self.spawns)
    }

    /// Returns the last time of each series without a pause.
    fn round_ends(&self, times: &[u64]) -> Vec<u64> {
        let rounds = times.chunk_by(|earlier, later| later - earlier < self.pause_min);
        rounds.filter_map(|round| round.last().copied()).collect()
    }

    fn counts_at(&self, times: &[u64]) -> Vec<usize> {
        let counts = times.iter().map(|time| count_until(&self.rises, *time));
        counts.collect()
    }
}

fn count_until(times: &[u64], until: u64) -> usize {
    times.partition_point(|time| *time <= until)
}

/// Returns `true` if the counts grow in the second half at least two thirds as much as in the first.
/// A count that approaches a bound slows down more.
fn is_steady(counts: &[usize]) -> bool {
    let half = counts.len().saturating_sub(1) / 2;
    let growth = |from: usize| counts[from + half] - counts[from];
    let increases = counts.windows(2).filter(|pair| pair[0] < pair[1]).count();
    increases >= INCREASES_MIN
        && growth(0) > 0
        && 3 * growth(counts.len() - 1 - half) >= 2 * growth(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_is_steady_unless_it_slows_down_or_jumps_once() {
        let cases: [(&[usize], bool); 7] = [
            (&[1, 2, 3, 4, 5], true),
            (&[0, 1, 1, 2, 2, 3, 3, 3, 4], true),
            (&[1, 2, 4, 8, 16], true),
            (&[5, 9, 12, 14, 15], false),
            (&[0, 0, 0, 1, 2, 3], false),
            (&[0, 8, 8, 8, 16], false),
            (&[], false),
        ];
        for (counts, expected) in cases {
            assert_eq!(is_steady(counts), expected, "{counts:?}");
        }
    }
}
