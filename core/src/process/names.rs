//! The exit reason of a process that has lost a name, or was refused one.
//!
//! `ExitReason` cannot gain a variant, so such an exit is an error with a fixed last cause. That
//! also reaches the processes that fail with the holder, such as its links.

use std::collections::BTreeSet;

use super::node::Node;
use crate::label::Label;
use crate::types::{ErrorCause, ExitReason, Key, ProcessId};

const LOST: &str = "the process has lost its name";
const REFUSED: &str = "the name is unavailable for now";

/// The maximum number of missing names that are tracked for one process. At this number, it no
/// longer counts as regaining any.
const MISSING_MAX: usize = 65_536;

/// The registry's reports about one process.
#[derive(Default)]
pub(super) struct Names {
    /// The detail of the first exit signal for a lost name.
    lost: Option<Label>,
    /// The names that were removed without a request, with their registries.
    missing: BTreeSet<(Label, Key)>,
    /// Whether it has regained all of them since the last signal.
    is_reclaimed: bool,
    /// The error of its latest refused registration.
    refusal: Option<String>,
}

impl Names {
    /// Returns the reason to publish for a process whose body has ended with `reason`.
    pub(super) fn exit_reason(self, reason: &ExitReason) -> Option<ExitReason> {
        let is_signal = matches!(reason, ExitReason::Shutdown(detail) if *detail == self.lost);
        let lost = self.lost.filter(|_| is_signal || !self.is_reclaimed);
        let mut error = match reason {
            ExitReason::Normal | ExitReason::Shutdown(_) => ErrorCause {
                message: lost.clone()?,
                causes: Vec::new(),
            },
            ExitReason::Error(error) => error.clone(),
            ExitReason::Panic(_) | ExitReason::Killed | ExitReason::NoProcess => return None,
        };
        // A process that has handled a refusal, and fails with another error, has crashed.
        let refusal = self.refusal.filter(|text| error.to_string().contains(text));
        let cause = lost.map(|_| LOST).or(refusal.map(|_| REFUSED))?;
        error.causes.push(cause.into());
        (error.causes.len() <= ErrorCause::DEPTH_MAX).then_some(ExitReason::Error(error))
    }
}

impl ExitReason {
    /// Returns `true` if the exit is due to a lost name.
    pub(crate) fn is_name_loss(&self) -> bool {
        self.ends_with(LOST)
    }

    /// Returns `true` if the exit is due to a lost or refused name.
    pub(crate) fn is_name_outage(&self) -> bool {
        self.is_name_loss() || self.ends_with(REFUSED)
    }

    /// Returns `true` if a failed start is due to a name. A supervisor whose child fails to start
    /// exits with `Shutdown` and that child's reason.
    pub(crate) fn is_name_outage_at_start(&self) -> bool {
        self.is_name_outage()
            || matches!(self, Self::Shutdown(Some(reason)) if reason.ends_with(LOST) || reason.ends_with(REFUSED))
    }

    fn ends_with(&self, cause: &str) -> bool {
        matches!(self, Self::Error(error) if error.causes.last().unwrap_or(&error.message).ends_with(cause))
    }
}

impl Node {
    /// Sends the exit signal `Shutdown(detail)` for a lost name. The exit then reaches the parent as
    /// an error, unless the process is also requested to stop.
    pub(crate) fn exit_for_name(&self, process: ProcessId, detail: &Label) {
        self.with_table(|table, wakers| {
            if let Some(entry) = table.entry(process)
                && entry.parent.is_some()
            {
                entry.control.with_names(|names| {
                    let names = names.get_or_insert_default();
                    if std::mem::take(&mut names.is_reclaimed) || names.lost.is_none() {
                        names.lost = Some(detail.clone());
                    }
                });
            }
            let reason = ExitReason::Shutdown(Some(detail.clone()));
            table.exit(process, None, &reason, false, wakers);
        });
    }

    /// Records that a registry has removed a name without a request.
    pub(crate) fn record_name_loss(&self, process: ProcessId, name: (Label, Key)) {
        self.with_names(process, |names| {
            let missing = &mut names.get_or_insert_default().missing;
            if missing.len() < MISSING_MAX {
                missing.insert(name);
            }
        });
    }

    /// Records that a process holds a name, which it may have lost before.
    pub(crate) fn record_name_gain(&self, process: ProcessId, name: &(Label, Key)) {
        self.with_names(process, |names| {
            if let Some(names) = names
                && names.missing.len() < MISSING_MAX
                && names.missing.remove(name)
            {
                names.is_reclaimed = names.missing.is_empty();
            }
        });
    }

    /// Records that a registration by the calling process has failed for a reason outside this node.
    pub(crate) fn record_name_refusal(&self, error: String) {
        if let Some(process) = self.current_process() {
            self.with_names(process, |names| {
                names.get_or_insert_default().refusal = Some(error);
            });
        }
    }

    fn with_names(&self, process: ProcessId, change: impl FnOnce(&mut Option<Box<Names>>)) {
        if let Some(entry) = self.table().entry(process) {
            entry.control.with_names(change);
        }
    }
}
