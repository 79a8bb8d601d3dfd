//! The incidents of a run, for a test's assertions.

use std::time::Duration;

use steadfast_base::__private::describe_incident;
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;
use steadfast_base::types::Severity;

use crate::trace::{Record, TraceEvent};

/// An event that needs an operator's attention, as listed on a node's status page. See
/// [`World::incidents`](super::World::incidents).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Incident {
    /// The node that reported it.
    pub node: NodeId,
    /// The simulated time since the start of the run.
    pub time: Duration,
    /// The severity.
    pub severity: Severity,
    /// The name of the event in the log, such as `failure.incident` or `child.exited`.
    pub event: &'static str,
    /// A description of the event.
    pub what: Label,
}

/// The first incidents of a run.
#[derive(Default)]
pub(crate) struct Incidents {
    kept: Vec<Incident>,
    has_overflowed: bool,
}

impl Incidents {
    pub(crate) const KEPT_MAX: usize = 10_000;

    pub(crate) fn observe(&mut self, record: &Record) {
        let (TraceEvent::Core(event), Some(node)) = (&record.event, record.node) else {
            return;
        };
        let Some((severity, event, what)) = describe_incident(event) else {
            return;
        };
        if self.kept.len() == Self::KEPT_MAX {
            self.has_overflowed = true;
            return;
        }
        self.kept.push(Incident {
            node,
            time: Duration::from_nanos(record.time),
            severity,
            event,
            what,
        });
    }

    /// Returns the incidents, or `None` if there were too many to keep.
    pub(crate) fn all(&self) -> Option<Vec<Incident>> {
        (!self.has_overflowed).then(|| self.kept.clone())
    }
}
