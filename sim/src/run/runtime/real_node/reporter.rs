//! Reports from a node process to the controller.

use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::machine_time;
use crate::check::{Checker, EncodedFact, Findings};
use crate::record::Outcome;
use crate::run::os::write_frame;
use crate::sync::Mutex;
use crate::trace::{Record, TraceEvent};

/// A message from a node to the controller.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Report {
    /// A trace event.
    Event {
        /// The time since the start of the run, in nanoseconds.
        time: u64,
        /// Whether the event belongs to the node rather than the workload.
        on_node: bool,
        event: Box<TraceEvent>,
        fact: Option<EncodedFact>,
    },
    /// A heartbeat: all events before this time have been reported.
    Heartbeat { time: u64 },
    /// The process tree has started.
    Booted,
    /// The workload has completed.
    Driven(Result<(), String>),
    /// The node has converged.
    Settled(Result<(), String>),
    /// A disk fault has affected an operation.
    DiskFaultHit(DiskFault),
    /// The run has ended.
    Ended(Outcome),
}

/// The kind of fault that affected a disk operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DiskFault {
    Full,
    Error,
    Stall,
    Delay,
}

/// Writes reports to standard output, which carries nothing else. Written reports are not
/// lost if the process is killed.
pub(crate) struct Reporter {
    output: Mutex<File>,
    start: u64,
}

impl Reporter {
    pub(crate) fn open(start: u64) -> io::Result<Arc<Self>> {
        let output = io::stdout().as_fd().try_clone_to_owned()?;
        Ok(Arc::new(Self {
            output: Mutex::new(output.into()),
            start,
        }))
    }

    pub(crate) fn send(&self, report: &Report) {
        self.write(|_| report.clone());
    }

    /// Sends a heartbeat. All later reports have later timestamps.
    pub(crate) fn send_heartbeat(&self) {
        self.write(|time| Report::Heartbeat { time });
    }

    /// Writes a report stamped with the current time. The time is read under the lock, so
    /// timestamps are ordered.
    fn write(&self, report: impl FnOnce(u64) -> Report) {
        let mut output = self.output.lock();
        let report = report(machine_time().saturating_sub(self.start));
        let written = postcard::to_vec(&report)
            .map_err(io::Error::other)
            .and_then(|frame| write_frame(&mut *output, &frame));
        if written.is_err() {
            // The controller has exited.
            std::process::exit(1);
        }
    }
}

/// A checker that forwards every record to the controller, where the real checkers run.
pub(crate) struct ForwardingChecker(pub(crate) Arc<Reporter>);

impl Checker for ForwardingChecker {
    fn name(&self) -> &'static str {
        "forwarding"
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let on_node = record.node.is_some();
        let event = Box::new(record.event.clone());
        self.0.write(|time| Report::Event {
            time,
            on_node,
            event,
            fact: findings.fact(record),
        });
    }
}
