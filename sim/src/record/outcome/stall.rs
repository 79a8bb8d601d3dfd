//! The bounds at which a run stalls.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The cause of an [`Outcome::Stalled`](super::Outcome::Stalled).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StallBound {
    /// The timeout of the safety phase.
    #[serde(rename = "safety")]
    Safety,
    /// The timeout of the liveness phase.
    #[serde(rename = "liveness")]
    Liveness,
    /// The timeout of the stop phase.
    #[serde(rename = "stop")]
    Stop,
    /// The maximum number of trace records.
    // The runs on real processes of earlier releases had a second bound for their records.
    #[serde(rename = "records_max", alias = "events that wait for a node")]
    Records,
    /// The timeout of the watchdog.
    #[serde(rename = "wall clock")]
    WallClock,
    /// No task can make progress.
    #[serde(rename = "nothing can run")]
    Deadlock,
}

/// Writes the stored name.
impl fmt::Display for StallBound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stall_bounds_keep_their_stored_names() {
        for (bound, name) in [
            (StallBound::Safety, "safety"),
            (StallBound::Liveness, "liveness"),
            (StallBound::Stop, "stop"),
            (StallBound::Records, "records_max"),
            (StallBound::WallClock, "wall clock"),
            (StallBound::Deadlock, "nothing can run"),
        ] {
            assert_eq!(bound.to_string(), name);
            assert_eq!(serde_json::to_value(bound).unwrap(), name);
            assert_eq!(serde_json::from_value(name.into()).ok(), Some(bound));
        }
    }
}
