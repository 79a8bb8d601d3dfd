//! Raft's CheckQuorum: a leader without a quorum stops sending.

use std::time::Duration;

use crate::runtime::Timestamp;

/// Decides whether a leader may send, based on the time since a quorum last responded.
///
/// A leader that can send but not receive suppresses elections while committing nothing.
/// openraft does not make it step down, so it stops sending for long enough that the others
/// can elect a new leader. It then resumes, in case they were down.
pub(crate) struct CheckQuorum {
    /// The time for which the leader sends without a response. It is then silent for twice
    /// as long.
    period: Duration,
    /// The term of this node's leadership and the time at which it began.
    leadership: Option<(u64, Timestamp)>,
}

impl CheckQuorum {
    /// Creates the check. `election` is the minimum election timeout.
    pub(crate) fn new(election: Duration) -> Self {
        Self {
            period: (election * 2).max(Duration::from_nanos(1)),
            leadership: None,
        }
    }

    /// Returns the interval at which [`is_silent`](Self::is_silent) must be called.
    pub(crate) fn interval(&self) -> Duration {
        self.period / 4
    }

    /// Returns `true` if the leader must not send now. `term` is the term that this node
    /// leads, if any; `since_ack` is the time since a quorum last responded in that term.
    /// Slow disks postpone the first silence by `extension`.
    pub(crate) fn is_silent(
        &mut self,
        now: Timestamp,
        term: Option<u64>,
        since_ack: Option<Duration>,
        extension: Duration,
    ) -> bool {
        let Some(term) = term else {
            self.leadership = None;
            return false;
        };
        let since = match self.leadership {
            Some((known, since)) if known == term => since,
            Some(_) | None => {
                self.leadership = Some((term, now));
                now
            }
        };
        // A new leader has had no response yet, so the time counts from the start of its term.
        let without_quorum = now.since(since).min(since_ack.unwrap_or(Duration::MAX));
        let periods = without_quorum.saturating_sub(extension).as_nanos() / self.period.as_nanos();
        // Of every three periods, the leader sends in the first and is silent in the others.
        !periods.is_multiple_of(3)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ELECTION: Duration = Duration::from_millis(200);
    const ZERO: Duration = Duration::ZERO;

    fn at(millis: u64) -> Timestamp {
        Timestamp::default() + Duration::from_millis(millis)
    }

    /// Evaluates `is_silent` for a leader of term 3 at the given instants.
    fn silent(millis: &[u64], since_ack: impl Fn(u64) -> Option<u64>) -> Vec<bool> {
        let mut quorum = CheckQuorum::new(ELECTION);
        assert!(!quorum.is_silent(at(0), Some(3), None, ZERO));
        let since_ack = |now| since_ack(now).map(Duration::from_millis);
        let evaluate = |now: &u64| quorum.is_silent(at(*now), Some(3), since_ack(*now), ZERO);
        millis.iter().map(evaluate).collect()
    }

    #[test]
    fn leader_with_a_quorum_is_never_silent() {
        let instants = [100, 399, 400, 1_600, 9_000];
        assert_eq!(silent(&instants, |_| Some(60)), [false; 5]);
    }

    #[test]
    fn leader_without_a_quorum_is_silent_two_periods_of_three() {
        let instants = [399, 400, 1_199, 1_200, 1_599, 1_600];
        let expected = [false, true, true, false, false, true];
        assert_eq!(silent(&instants, |_| None), expected);
        assert_eq!(silent(&instants, Some), expected);
    }

    #[test]
    fn new_term_or_lost_leadership_resets_the_check() {
        let mut quorum = CheckQuorum::new(ELECTION);
        assert!(!quorum.is_silent(at(0), Some(3), None, ZERO));
        assert!(quorum.is_silent(at(500), Some(3), None, ZERO));
        assert!(!quorum.is_silent(at(500), Some(4), None, ZERO));
        assert!(!quorum.is_silent(at(5_000), None, None, ZERO));
        assert!(!quorum.is_silent(at(5_001), Some(4), None, ZERO));
    }
}
