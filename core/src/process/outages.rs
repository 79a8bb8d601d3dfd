//! The exit reason of a process that has lost a name or a lock, or was refused a name.
//!
//! Such an exit is an error with an [`Outage`], which also reaches the processes that fail with the
//! holder, such as its links. The text of the outage is appended for readers, and decides nothing.

use std::collections::BTreeSet;

use steadfast_base::__private::Outage;

use super::node::Node;
use crate::label::Label;
use crate::types::{ErrorCause, ExitReason, Key, ProcessId};

/// The maximum number of losses that are tracked for one process. At this number, it no longer
/// counts as regaining any.
const MISSING_MAX: usize = 65_536;

/// Something that only one process may hold.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Held {
    /// A name, with its registry.
    Name(Label, Key),
    /// A lock or a leadership.
    Lock(Label),
}

/// The outages that one process has met.
#[derive(Default)]
pub(super) struct Outages {
    /// The cause and the detail of the first exit signal for a loss.
    signal: Option<(Outage, Label)>,
    /// The names and locks that it has lost without a request.
    missing: BTreeSet<Held>,
    /// Whether it has regained all of them since the last signal.
    is_reclaimed: bool,
    /// Whether it was killed because it had trapped the signal and kept a lock.
    is_killed: bool,
    /// Whether its latest failed registration had a reason outside this node.
    is_refused: bool,
    /// For a supervisor, the cause of a child's failure that has failed its own start.
    failed_start: Option<Outage>,
}

impl Outages {
    /// Returns the reason to publish for a process whose body has ended with `reason`, if it differs.
    pub(super) fn exit_reason(self, reason: &ExitReason) -> Option<ExitReason> {
        let is_caused_by = |detail: &Label| {
            matches!(reason, ExitReason::Shutdown(Some(found)) if found == detail)
                || self.is_killed && *reason == ExitReason::Killed
        };
        // A process that has regained what it had lost exits for a reason of its own.
        let signal = (self.signal).filter(|(_, detail)| is_caused_by(detail) || !self.is_reclaimed);
        let (outage, error) = match (reason, signal) {
            (ExitReason::Error(error), Some((outage, _))) => (outage, error.clone()),
            (ExitReason::Error(error), None) => match error.outage()? {
                Outage::Refusal if !self.is_refused => return None,
                Outage::Refusal => (Outage::NameUnavailable, error.clone()),
                outage @ (Outage::NameLost
                | Outage::LockLost
                | Outage::LockNotHeld
                | Outage::NameUnavailable) => (outage, error.clone()),
            },
            (ExitReason::Normal | ExitReason::Shutdown(_), Some((outage, detail))) => {
                (outage, ErrorCause::with_message(detail))
            }
            (ExitReason::Killed, Some((outage, detail))) if self.is_killed => {
                (outage, ErrorCause::with_message(detail))
            }
            (ExitReason::Shutdown(Some(detail)), None) => {
                (self.failed_start?, ErrorCause::with_message(detail.clone()))
            }
            (ExitReason::Normal | ExitReason::Shutdown(None), None)
            | (ExitReason::Panic(_) | ExitReason::Killed | ExitReason::NoProcess, _) => {
                return None;
            }
        };
        Some(ExitReason::Error(with_outage(error, outage)))
    }

    fn record_loss(&mut self, held: Held) {
        if self.missing.len() < MISSING_MAX {
            self.missing.insert(held);
        }
    }
}

/// Sets the outage of an error, and makes its text end with that of the outage.
fn with_outage(mut error: ErrorCause, outage: Outage) -> ErrorCause {
    error.set_outage(outage);
    let text = outage.to_string();
    // An error that was passed on from another process has the text already.
    if !error.to_string().ends_with(&text) {
        error.causes.truncate(ErrorCause::DEPTH_MAX - 1);
        error.causes.push(text.into());
    }
    error
}

impl Node {
    /// Sends the exit signal `Shutdown(detail)` for a lost name or lock. The exit then reaches the
    /// parent as an error, unless the process is also requested to stop.
    pub(crate) fn exit_for_loss(&self, process: ProcessId, outage: Outage, detail: &Label) {
        self.with_table(|table, wakers| {
            if let Some(entry) = table.entry(process)
                && entry.parent.is_some()
            {
                entry.control.with_outages(|outages| {
                    let outages = outages.get_or_insert_default();
                    if std::mem::take(&mut outages.is_reclaimed) || outages.signal.is_none() {
                        outages.signal = Some((outage, detail.clone()));
                    }
                });
            }
            let reason = ExitReason::Shutdown(Some(detail.clone()));
            table.exit(process, None, &reason, false, wakers);
        });
    }

    /// Kills a process that has trapped that signal. Its exit is the same as if it had not.
    pub(crate) fn kill_for_loss(&self, process: ProcessId) {
        self.change_outages(process, |outages| outages.is_killed = true);
        self.kill(process);
    }

    /// Records that a process has lost a name or a lock without a request.
    pub(crate) fn record_loss(&self, process: ProcessId, held: Held) {
        self.change_outages(process, |outages| outages.record_loss(held));
    }

    /// Records that a process holds a name or a lock, which it may have lost before.
    pub(crate) fn record_gain(&self, process: ProcessId, held: &Held) {
        self.with_outages(process, |outages| {
            if let Some(outages) = outages
                && outages.missing.len() < MISSING_MAX
                && outages.missing.remove(held)
            {
                outages.is_reclaimed = outages.missing.is_empty();
            }
        });
    }

    /// Records that a registration by the calling process has failed, and whether the reason lies
    /// outside this node.
    pub(crate) fn record_name_refusal(&self, is_external: bool) {
        if let Some(process) = self.current_process() {
            self.change_outages(process, |outages| outages.is_refused = is_external);
        }
    }

    /// Records that a supervisor exits because a child has failed to start with `reason`. It exits
    /// with `Shutdown`, which has no room for that child's outage.
    pub(crate) fn record_failed_start(&self, supervisor: ProcessId, reason: &ExitReason) {
        let parent = self
            .table()
            .entry(supervisor)
            .and_then(|entry| entry.parent);
        if let (Some(outage), Some(_)) = (reason.outage(), parent) {
            self.change_outages(supervisor, |outages| outages.failed_start = Some(outage));
        }
    }

    fn change_outages(&self, process: ProcessId, change: impl FnOnce(&mut Outages)) {
        self.with_outages(process, |outages| change(outages.get_or_insert_default()));
    }

    fn with_outages(&self, process: ProcessId, change: impl FnOnce(&mut Option<Box<Outages>>)) {
        if let Some(entry) = self.table().entry(process) {
            entry.control.with_outages(change);
        }
    }
}
