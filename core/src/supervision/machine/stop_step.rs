//! The steps of stopping a child: a shutdown signal, then a kill after the timeout.

use crate::event::SupervisionEvent;
use crate::label::Label;
use crate::process::{Context, ExitReason, ProcessId};
use crate::runtime::Timestamp;
use crate::types::ShutdownPolicy;

/// An event to emit, followed by an exit signal or a kill.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StopStep {
    pub(crate) event: SupervisionEvent,
    pub(crate) process: ProcessId,
    /// Whether the process is killed instead of sent an exit signal.
    pub(crate) kills: bool,
}

impl StopStep {
    /// Returns the first step and the shutdown deadline, if any.
    pub(crate) fn begin(
        supervisor: ProcessId,
        child: Label,
        process: ProcessId,
        shutdown: ShutdownPolicy,
        now: Timestamp,
    ) -> (Self, Option<Timestamp>) {
        let (kills, deadline) = match shutdown {
            ShutdownPolicy::Brutal => (true, None),
            ShutdownPolicy::Timeout(limit) => (false, Some(now + limit)),
            ShutdownPolicy::Infinite => (false, None),
        };
        let event = SupervisionEvent::ChildStopping {
            supervisor,
            child,
            process,
            shutdown,
        };
        let step = Self {
            event,
            process,
            kills,
        };
        (step, deadline)
    }

    /// Returns the step that kills a child that was already sent an exit signal.
    pub(crate) const fn kill(supervisor: ProcessId, child: Label, process: ProcessId) -> Self {
        let event = SupervisionEvent::ChildKilled {
            supervisor,
            child,
            process,
        };
        Self {
            event,
            process,
            kills: true,
        }
    }

    /// Emits the event and executes the step on behalf of the supervisor.
    pub(crate) fn execute(self, supervisor: &Context, emit: impl FnOnce(SupervisionEvent)) {
        emit(self.event);
        if self.kills {
            supervisor.node().kill(self.process);
        } else {
            supervisor.exit(self.process, &ExitReason::SHUTDOWN);
        }
    }
}
