//! A history of recent incidents for operators.

use std::collections::VecDeque;

use crate::failure::Severity;
use crate::label::Label;
use crate::runtime::Timestamp;
use crate::sync::Mutex;

/// The number of incidents retained.
const HISTORY_LEN: usize = 100;

/// An event that needs an operator's attention.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Incident {
    pub(crate) at: Timestamp,
    pub(crate) severity: Severity,
    /// The name of the event in the log.
    pub(crate) event: &'static str,
    pub(crate) what: Label,
}

/// The most recent incidents of a node, oldest first.
#[derive(Debug, Default)]
pub(super) struct Incidents(Mutex<VecDeque<Incident>>);

impl Incidents {
    pub(super) fn add(&self, incident: Incident) {
        let mut retained = self.0.lock();
        if retained.len() == HISTORY_LEN {
            retained.pop_front();
        }
        retained.push_back(incident);
    }

    pub(super) fn list(&self) -> Vec<Incident> {
        self.0.lock().iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_most_recent_incidents_are_retained() {
        let incidents = Incidents::default();
        for number in 0..250 {
            incidents.add(Incident {
                at: Timestamp(number),
                severity: Severity::Warning,
                event: "failure.incident",
                what: "n2 is unreachable".into(),
            });
        }
        let retained = incidents.list();
        assert_eq!(retained.len(), HISTORY_LEN);
        assert_eq!(retained[0].at.0, 150);
        assert_eq!(retained[HISTORY_LEN - 1].at.0, 249);
    }
}
