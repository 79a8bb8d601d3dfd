//! Reports from a node process to the controller.

use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::sync::{Arc, Mutex, PoisonError};

use crate::run::real::machine_time;
use crate::run::real::protocol::Report;
use crate::check::checker::Checker;
use crate::check::checker::Findings;
use crate::run::os::frame::write_frame;
use crate::plan::event::Record;

/// Writes reports to standard output, which carries nothing else. Written reports are not
/// lost if the process is killed.
pub(super) struct Announcer {
    output: Mutex<File>,
    start: u64,
}

impl Announcer {
    pub(super) fn open(start: u64) -> io::Result<Arc<Self>> {
        let output = io::stdout().as_fd().try_clone_to_owned()?;
        Ok(Arc::new(Self {
            output: Mutex::new(output.into()),
            start,
        }))
    }

    pub(super) fn tell(&self, report: &Report) {
        self.write(|_| report.clone());
    }

    /// Sends a heartbeat. All later reports have later timestamps.
    pub(super) fn tell_time(&self) {
        self.write(|time| Report::Alive { time });
    }

    /// Writes a report stamped with the current time. The time is read under the lock, so
    /// timestamps are ordered.
    fn write(&self, report: impl FnOnce(u64) -> Report) {
        let mut output = self.output.lock().unwrap_or_else(PoisonError::into_inner);
        let report = report(machine_time().saturating_sub(self.start));
        let written = postcard::to_stdvec(&report)
            .map_err(io::Error::other)
            .and_then(|frame| write_frame(&mut *output, &frame));
        if written.is_err() {
            // The controller has exited.
            std::process::exit(1);
        }
    }
}

/// A checker that forwards every record to the controller, where the real checkers run.
pub(super) struct Forwarding(pub(super) Arc<Announcer>);

impl Checker for Forwarding {
    fn name(&self) -> &'static str {
        "forwarding"
    }

    fn observe(&mut self, record: &Record, _findings: &mut Findings) {
        let on_node = record.node.is_some();
        let event = Box::new(record.event.clone());
        self.0.write(|time| Report::Event {
            time,
            on_node,
            event,
        });
    }
}
