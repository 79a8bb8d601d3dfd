//! The report of the messages that the process of a mailbox never receives.

use super::error::Unhandled;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, Loss, Node, ProcessId};
use crate::runtime::audit::Concern;

/// The process that owns a mailbox, or that has last borrowed it.
pub(super) struct Recipient {
    node: Node,
    process: ProcessId,
    path: Label,
}

impl Recipient {
    pub(super) fn of(context: &Context) -> Box<Self> {
        Box::new(Self {
            node: context.node().clone(),
            process: context.id(),
            path: context.path().clone(),
        })
    }

    /// Returns `true` if no instance follows it, because the supervision trees are stopping.
    pub(super) fn is_last(&self) -> bool {
        self.node.stopping().is_final()
    }

    /// Reports an incident. Unless the mailbox's policy `may_drop` messages, it also fails a stop.
    pub(super) fn report(self, count: usize, may_drop: bool) {
        let concern = Concern::Process(self.process);
        if !may_drop {
            self.node.lose(concern.clone(), Loss::messages(count));
        }
        let failure = self.node.failure(Unhandled::Worker(self.path, count));
        failure.about([concern]).report(Severity::Warning);
    }
}
