//! The outcomes that leave a run of a workload without a verdict.

use crate::invariants::{CHECKER_DECIDES, CLIENTS_REPEAT};

/// The reason why a run that has finished has no verdict.
#[derive(Debug, Clone, Copy)]
pub enum Inconclusive {
    /// The linearizability check reached its limits.
    SearchLimit,
    /// An indeterminate dequeue may hide the loss of a message.
    HiddenLoss,
    /// The user's checker neither accepted nor rejected the history.
    Checker,
    /// The clients could not show that the system has recovered.
    Recovery,
}

impl Inconclusive {
    /// Decodes the key of an outcome. Journals store only that key, and hold such a run as a violation.
    #[must_use]
    pub fn from_key(key: &str) -> Option<Self> {
        match key.strip_prefix("violated/")?.split_once('/')? {
            ("history", "judged") => Some(Self::SearchLimit),
            ("history", "indeterminate-dequeue") => Some(Self::HiddenLoss),
            ("workload", CHECKER_DECIDES) => Some(Self::Checker),
            ("workload", CLIENTS_REPEAT) => Some(Self::Recovery),
            _ => None,
        }
    }

    /// Returns a description and a remedy.
    #[must_use]
    pub const fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::SearchLimit => (
                "the linearizability check reached its limits",
                "use fewer clients or more keys, and print `fail` instead of `info` for a request \
                 that was never sent",
            ),
            Self::HiddenLoss => (
                "messages are missing, but indeterminate dequeues may have removed them",
                "name each message in a `dequeue` that acknowledges it, or print `fail` for a \
                 receive without a response if the queue must deliver its message again",
            ),
            Self::Checker => (
                "the checker reached no verdict",
                "it must print `true` or `false` as its last word; the report has the cause",
            ),
            Self::Recovery => (
                "the last operations failed, and the clients could not show that the system serves \
                 again",
                "let a client start a second time, derive new values from $STEADFAST_INCARNATION, \
                 and continue after errors; or set `allow_unavailability`",
            ),
        }
    }
}
