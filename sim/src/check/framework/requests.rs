//! The recent requests between nodes and the fate of their links, for reports. A trace shows only
//! their packets.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::time::Duration;

use steadfast_base::__private::audit::{ClusterEvidence, Evidence};
use steadfast_base::types::ProcessId;

use crate::record::Subject;

/// The path of the process whose children are the instances of cluster children, each named
/// `TYPE/NAME`.
pub(crate) const HOST: &str = "system/cluster/children";

/// The number of pieces of evidence that are remembered.
const HISTORY_MAX: usize = 8_192;

/// The number of requests that a report describes.
const DESCRIBED_MAX: usize = 2;

/// The latest evidence about requests, oldest first, with times rounded down to milliseconds.
#[derive(Debug)]
pub(crate) struct RecentRequests(VecDeque<(Duration, ClusterEvidence)>);

impl RecentRequests {
    pub(crate) const fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(crate) fn audit(&mut self, time: u64, evidence: &Evidence) {
        let Evidence::Cluster(
            evidence @ (ClusterEvidence::Requested { .. }
            | ClusterEvidence::Delivered { .. }
            | ClusterEvidence::TaskStarted { .. }
            | ClusterEvidence::NotDelivered { .. }
            | ClusterEvidence::LinkClosed { .. }),
        ) = evidence
        else {
            return;
        };
        if self.0.len() == HISTORY_MAX {
            self.0.pop_front();
        }
        let time = Duration::from_millis(time / 1_000_000);
        self.0.push_back((time, evidence.clone()));
    }

    /// Describes the last requests that the processes among `subjects` made or received, oldest
    /// first. Adds the other process of each request to `subjects`.
    pub(crate) fn describe(&self, subjects: &mut Vec<Subject>) -> Vec<String> {
        let is_subject = |process: &ProcessId| subjects.contains(&Subject::Process(*process));
        let mut received = Vec::new();
        let mut positions = Vec::new();
        // A delivery follows its request, so a backward scan finds the delivery first.
        for (position, (_, evidence)) in self.0.iter().enumerate().rev() {
            if let ClusterEvidence::Delivered {
                from,
                id,
                receiver: process,
                ..
            }
            | ClusterEvidence::TaskStarted { from, id, process } = evidence
                && is_subject(process)
            {
                received.push((from, id));
            } else if let ClusterEvidence::Requested {
                from, id, caller, ..
            } = evidence
                && positions.len() < DESCRIBED_MAX
                && (caller.as_ref().is_some_and(is_subject) || received.contains(&(from, id)))
            {
                positions.push(position);
            }
        }
        let positions = positions.into_iter().rev();
        positions
            .filter_map(|position| self.describe_one(position, subjects))
            .collect()
    }

    /// Describes the request at `position` and its fate, up to the closing of its link.
    fn describe_one(&self, position: usize, subjects: &mut Vec<Subject>) -> Option<String> {
        let (time, evidence) = self.0.get(position)?;
        let ClusterEvidence::Requested {
            from: sender,
            id: request,
            to,
            caller,
            what,
            ..
        } = evidence
        else {
            return None;
        };
        let mut line = format!("+{time:?} request {request} of {sender}, {what} on {to}");
        let mut processes = Vec::from_iter(*caller);
        let mut fates = Vec::new();
        for (time, evidence) in self.0.range(position..) {
            if let ClusterEvidence::Delivered {
                from,
                id,
                receiver: process,
                ..
            }
            | ClusterEvidence::TaskStarted { from, id, process } = evidence
                && (from, id) == (sender, request)
            {
                fates.push(format!("+{time:?} reaches {process}"));
                processes.push(*process);
            } else if let ClusterEvidence::NotDelivered { from, id } = evidence
                && (from, id) == (sender, request)
            {
                fates.push(format!("+{time:?} fails as not delivered"));
            } else if let ClusterEvidence::LinkClosed { from, peer, reason } = evidence
                && (from, peer) == (sender, to)
            {
                fates.push(format!("+{time:?} the link closes: {reason}"));
                break;
            }
        }
        if fates.is_empty() {
            fates.push("never arrives".to_owned());
        }
        write!(line, ": {}", fates.join("; ")).ok()?;
        // Without both processes, the report would omit the addressee. That may be a cluster child,
        // which only the request's description names, and whose instances have this path.
        let path = match what.split_once(" to ") {
            Some((_, child)) if processes.len() < 2 => {
                Some(Subject::Name(format!("{HOST}/{child}").into()))
            }
            _ => None,
        };
        for subject in processes.into_iter().map(Subject::Process).chain(path) {
            if !subjects.contains(&subject) {
                subjects.push(subject);
            }
        }
        Some(line)
    }
}
