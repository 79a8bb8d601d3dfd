//! The rules that distinguish a leak from a bounded number of tasks or resources.
//!
//! Only the members that outlast a wait count, so every series of repetitions is followed by one.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Group;

/// The number of separate increases from which a count is growing.
const INCREASES_MIN: usize = 3;

/// The number of rounds from which a count that then stays level gets a warning.
const UNDECIDED_ROUNDS: usize = 5;

/// The time in which tasks can end by a timeout. It exceeds a lifetime of one day.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(48 * 3_600);

/// The number of intervals into which the time after the workload is divided.
const INTERVALS: u64 = 8;

/// The progress of a census run, with the times at which its runs of the workload ended.
#[derive(Debug, Clone, Default)]
pub(crate) struct CensusRun {
    pub(crate) has_faults: bool,
    pub(crate) clients_started_at: u64,
    /// The first failure after the test's own workload.
    pub(crate) failure: Option<String>,
    /// The reason why some leaks are undecided, if a correct program may have it too.
    pub(crate) omission: Option<String>,
    /// The test's own run, and the first repetitions.
    pub(crate) early: Vec<u64>,
    /// The end of the wait that follows those, once it is over, and the repetitions after it.
    pub(crate) late: Vec<u64>,
    /// The groups whose counts have fallen in that wait.
    pub(crate) fallen: Vec<Group>,
    /// The groups that were still growing at the end of those repetitions.
    pub(crate) growing: Vec<Group>,
    /// The end of a wait, and of the pauses between further repetitions.
    pub(crate) pauses: Vec<u64>,
}

impl CensusRun {
    pub(super) fn start(&self) -> u64 {
        self.early.first().copied().unwrap_or(u64::MAX)
    }

    /// Returns the end of the wait, or `now` during it.
    pub(super) fn wait_end(&self, now: u64) -> u64 {
        self.late.first().copied().unwrap_or(now)
    }

    /// Returns the end of the last repetition.
    pub(super) fn last_end(&self) -> u64 {
        let ends = self.early.iter().chain(self.late.iter().skip(1));
        ends.last().copied().unwrap_or(0)
    }

    /// Returns the start of the last repetition.
    pub(super) fn last_start(&self) -> u64 {
        let start = |ends: &[u64]| Some(ends[ends.len().checked_sub(2)?]);
        let last = start(&self.late).or_else(|| start(&self.early));
        last.unwrap_or_else(|| self.start())
    }
}

/// The work that the repetitions are known to repeat, and so the meaning of a level count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Repeated {
    /// That of the spawner, if it runs again.
    #[default]
    Spawner,
    /// The requests for which the tasks were spawned, which the host may ignore the second time.
    /// Dormant tasks have not run since, and hold no working connection.
    Requests { is_dormant: bool },
    /// Nothing is known about the code that creates the members of a process.
    Unknown,
}

/// The live members of one group. Each list is in ascending order.
#[derive(Debug, Clone, Default)]
pub(super) struct Population {
    /// For each level of the count, the time since which it has not been below that level.
    pub(super) rises: Vec<u64>,
    /// The times at which the tasks were spawned.
    pub(super) spawns: Vec<u64>,
    /// The times at which the members were created. Where others have ended, these date the growth
    /// better than the rises, because those others were the first to reach each level.
    pub(super) survivors: Vec<u64>,
    /// Whether the group is among [`CensusRun::fallen`], and among [`CensusRun::growing`].
    pub(super) has_fallen: bool,
    pub(super) is_growing: bool,
    /// The times at which their handles were dropped, unless they serve a connection or peer of their
    /// own.
    pub(super) unowned: Vec<u64>,
    /// The last time at which the code that spawns them ran.
    pub(super) spawner_ran_at: u64,
    /// Whether later work reaches them, as it does the workers of a pool.
    pub(super) is_in_use: bool,
    /// The time that separates two rounds of work.
    pub(super) pause_min: u64,
    pub(super) repeated: Repeated,
    /// The count at which the simulator would end the run.
    pub(super) limit: Option<usize>,
}

/// The evidence of a leak.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Growth {
    /// The counts at equal intervals after the workload.
    Time { counts: Vec<usize>, interval: u64 },
    /// The counts after each run of the workload.
    Repetitions(Vec<usize>),
    /// The counts after each round of work that the program has done by itself.
    Rounds(Vec<usize>),
    /// The counts after each run of the workload and the pause that follows it.
    Pauses(Vec<usize>),
    /// The [undecided counts](Population::undecided_counts).
    Unexamined(Vec<usize>),
}

impl Population {
    pub(super) fn growth(&self, run: &CensusRun, now: u64) -> Option<Growth> {
        self.over_time(*run.early.last()?, run.wait_end(now))
            .or_else(|| self.over_repetitions(run, &self.rises))
            .or_else(|| {
                self.over_repetitions(run, &self.survivors)
                    .filter(|_| self.is_growing)
            })
            .or_else(|| self.over_rounds(run))
            .or_else(|| self.over_pauses(run))
    }

    fn over_pauses(&self, run: &CensusRun) -> Option<Growth> {
        let counts = counts_at(&self.rises, &run.pauses);
        let has_survivor = *self.spawns.first()? <= run.start();
        (has_survivor && is_steady(&counts)).then_some(Growth::Pauses(counts))
    }

    /// Returns `true` if another repetition could reach the limit.
    pub(super) fn is_near_limit(&self, run: &CensusRun) -> bool {
        let count = self.rises.len();
        let added = count - count_until(&self.rises, run.clients_started_at);
        let runs = (run.early.len() + run.late.len().saturating_sub(1)).max(1);
        // The margin is for those that exist only during a repetition.
        (self.limit).is_some_and(|limit| count + added / runs > limit * 9 / 10)
    }

    fn over_time(&self, start: u64, end: u64) -> Option<Growth> {
        let interval = (end - start) / INTERVALS;
        let times = Vec::from_iter((0..=INTERVALS).map(|index| start + index * interval));
        let counts = counts_at(&self.rises, &times);
        is_steady(&counts).then_some(Growth::Time { counts, interval })
    }

    /// `added` has a time for each member.
    fn over_repetitions(&self, run: &CensusRun, added: &[u64]) -> Option<Growth> {
        let ends = [&run.early[..], run.late.get(1..)?].concat();
        let has_grown = if self.is_near_limit(run) {
            // Only a few repetitions may fit below the limit.
            keeps_pace(&counts_at(
                added,
                &[&[run.clients_started_at], &ends[..]].concat(),
            ))
        } else {
            is_steady(&counts_at(added, &run.late))
        };
        let leaks = self.has_kept_growth(run) && has_grown;
        leaks.then(|| Growth::Repetitions(counts_at(added, &ends)))
    }

    /// Covers work that a repetition of the workload does not repeat. The count then stays level
    /// either way, so it shows a bound only if the spawner or the tasks have done further work.
    fn over_rounds(&self, run: &CensusRun) -> Option<Growth> {
        let rounds = self.round_ends(&self.unowned);
        let (first, last) = (*rounds.first()?, *rounds.last()?);
        let level_until = run.last_start().min(last + (last - first));
        let is_bounded = self.is_in_use
            || match self.repeated {
                Repeated::Requests { is_dormant: true } => false,
                Repeated::Requests { .. } | Repeated::Spawner => self.spawner_ran_at >= level_until,
                Repeated::Unknown => true,
            };
        let counts = rounds.iter().map(|end| count_until(&self.unowned, *end));
        (rounds.len() >= INCREASES_MIN && !is_bounded).then(|| Growth::Rounds(counts.collect()))
    }

    /// Returns the counts after each round of spawns, if they suggest a leak that the repetitions
    /// could neither confirm nor refute.
    pub(super) fn undecided_counts(&self, run: &CensusRun) -> Option<Vec<usize>> {
        let has_failed = run.failure.is_some();
        // The early repetitions have added members, so the level count of the late ones shows a bound.
        let is_refuted = !has_failed && run.late.len() > 1 && self.has_kept_growth(run);
        let (times, rounds_min) = match self.repeated {
            Repeated::Unknown if self.is_near_limit(run) => (&self.spawns, 1),
            Repeated::Unknown if has_failed => (&self.unowned, INCREASES_MIN),
            // The run without faults examines the original work.
            Repeated::Requests { .. } | Repeated::Spawner if run.has_faults => return None,
            Repeated::Requests { .. } if is_refuted => return None,
            Repeated::Unknown | Repeated::Requests { .. } => (&self.unowned, UNDECIDED_ROUNDS),
            Repeated::Spawner if has_failed => (&self.spawns, INCREASES_MIN),
            Repeated::Spawner => return None,
        };
        times.first().filter(|time| **time <= run.start())?;
        let mut counts = counts_at(&self.rises, &self.round_ends(times));
        counts.dedup();
        (counts.len() >= rounds_min && !self.is_in_use).then_some(counts)
    }

    /// Returns `true` if the early repetitions have raised the count, and some of their tasks remain.
    /// Tasks that are replaced as fast as they end keep the count up, but leave no survivor.
    pub(super) fn has_kept_growth(&self, run: &CensusRun) -> bool {
        let start = run.start();
        let end = run.early.last().copied().unwrap_or(0);
        // The runtimes of processes often add a single thread, and examining a process is expensive.
        let noise = usize::from(self.limit.is_some());
        let has_grown = |times| count_until(times, end) > count_until(times, start) + noise;
        // A client that fails skips its cleanup, so the test's own run must have left tasks too.
        let is_comparable = run.failure.is_none() || count_until(&self.spawns, start) > 0;
        let has_risen = has_grown(&self.rises) && has_grown(&self.spawns);
        is_comparable && (has_risen || self.has_fallen && has_grown(&self.survivors))
    }

    /// Returns the last time of each series without a pause.
    fn round_ends(&self, times: &[u64]) -> Vec<u64> {
        let rounds = times.chunk_by(|earlier, later| later - earlier < self.pause_min);
        rounds.filter_map(|round| round.last().copied()).collect()
    }
}

fn counts_at(added: &[u64], times: &[u64]) -> Vec<usize> {
    times.iter().map(|time| count_until(added, *time)).collect()
}

fn count_until(times: &[u64], until: u64) -> usize {
    times.partition_point(|time| *time <= until)
}

/// Returns `true` if the counts grow in the second half at least two thirds as much as in the first.
/// A count that approaches a bound slows down more.
fn keeps_pace(counts: &[usize]) -> bool {
    let half = counts.len().saturating_sub(1) / 2;
    let growth = |from: usize| counts[from + half] - counts[from];
    half > 0 && growth(0) > 0 && 3 * growth(counts.len() - 1 - half) >= 2 * growth(0)
}

fn is_steady(counts: &[usize]) -> bool {
    let increases = counts.windows(2).filter(|pair| pair[0] < pair[1]).count();
    increases >= INCREASES_MIN && keeps_pace(counts)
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
