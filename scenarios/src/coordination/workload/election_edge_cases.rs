//! Election edge cases: campaigning while already leader, resuming the record of another
//! election, and proclaiming after resignation.

use std::time::Duration;

use steadfast::Label;
use steadfast::coordination::{Election, ElectionError, Session};
use steadfast::runtime::timeout;
use steadfast_sim::SimRuntime;

use crate::common::{fail, invariants};

invariants! {
    CAMPAIGN_KEEPS_TERM = "campaigning again keeps the term";
    RECORD_OF_ONE_ELECTION = "a record is of one election":
        "a leadership record is valid only for its own election";
    LEADER_OBSERVED = "a leader is seen": "observers see a new leader";
    RESIGNATION_OBSERVED = "a resignation is seen": "observers see a resignation";
    RESIGNATION_ENDS_TERM = "resigning ends the leadership";
}

/// Timeout of an operation in an uncontended election.
const OPERATION_TIMEOUT: Duration = Duration::from_millis(900);

/// A client that runs the edge cases in a private election.
pub(super) struct ElectionEdgeCases<'a> {
    pub(super) runtime: &'a SimRuntime,
    pub(super) session: &'a Session<SimRuntime>,
    pub(super) number: u64,
}

/// Returns whether an error concerns the store or the session rather than the election.
const fn is_outage(error: &ElectionError) -> bool {
    matches!(
        error,
        ElectionError::SessionEnded { .. }
            | ElectionError::TimedOut { .. }
            | ElectionError::Refused { .. }
            | ElectionError::Unreadable { .. }
    )
}

impl ElectionEdgeCases<'_> {
    /// Fails the run unless the result is the expected one or an outage.
    fn ensure<T: std::fmt::Debug>(
        &self,
        invariant: &str,
        result: &Result<T, ElectionError>,
        is_valid: impl Fn(&Result<T, ElectionError>) -> bool,
    ) {
        let is_valid = is_valid(result) || result.as_ref().is_err_and(is_outage);
        if !is_valid && self.session.is_alive() {
            fail(self.runtime, invariant, format!("{result:?}"));
        }
    }

    /// Runs all edge cases.
    pub(super) async fn run(&self) {
        let election_name = |kind: &str| -> Label {
            format!("{kind}/{}/{}", self.session.id().0, self.number).into()
        };
        let election = Election::new(self.session, election_name("own"));
        let Ok(leadership) = election.campaign("one", OPERATION_TIMEOUT).await else {
            return;
        };
        let term = leadership.term();
        let again = election.campaign("two", OPERATION_TIMEOUT).await;
        let again = again.map(|again| again.term());
        self.ensure(CAMPAIGN_KEEPS_TERM, &again, |again| *again == Ok(term));
        if again.is_err() {
            // The indeterminate value may still be applied and observed.
            return;
        }
        if let Some(record) = leadership.record() {
            let other = Election::new(self.session, election_name("other"));
            let resumed = other.resume(&record, "three").await;
            let resumed = resumed.map(|resumed| resumed.term());
            self.ensure(RECORD_OF_ONE_ELECTION, &resumed, |resumed| {
                matches!(resumed, Err(ElectionError::NotLeader { .. }))
            });
        }
        let mut observer = election.observe();
        if let Ok(seen) = timeout(self.runtime, OPERATION_TIMEOUT, observer.next()).await {
            let seen = seen.map(|seen| seen.leader.map(|leader| leader.term));
            self.ensure(LEADER_OBSERVED, &seen, |seen| *seen == Ok(Some(term)));
        }
        if leadership.resign().await.is_err() {
            return;
        }
        let result = leadership.proclaim("four").await;
        self.ensure(RESIGNATION_ENDS_TERM, &result, |result| {
            matches!(result, Err(ElectionError::NotLeader { cause: None, .. }))
        });
        let leader = election.leader().await;
        self.ensure(RESIGNATION_ENDS_TERM, &leader, |leader| {
            matches!(leader, Err(ElectionError::NoLeader { .. }))
        });
        if let Ok(seen) = timeout(self.runtime, OPERATION_TIMEOUT, observer.next()).await {
            let seen = seen.map(|seen| seen.leader.map(|leader| leader.term));
            self.ensure(RESIGNATION_OBSERVED, &seen, |seen| *seen == Ok(None));
        }
    }
}
