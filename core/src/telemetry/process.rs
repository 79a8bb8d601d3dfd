//! Logs process events.

use super::emit::{Source, emit, facts};
use crate::event::ProcessEvent;
use crate::label::Label;
use crate::types::ExitReason;

/// Logs a process event. For an exit, `path` is the process's path and `place` the location
/// of its panic, if known.
pub(super) fn process(
    source: Source,
    event: &ProcessEvent,
    path: Option<&Label>,
    place: Option<&str>,
) {
    use ProcessEvent as P;
    facts! { source, event;
        P::Spawned { process, parent, path } => debug "process.spawned"
            (%process, parent = parent.map(tracing::field::display), %path);
        P::Exited { process, reason: reason @ (ExitReason::Error(_) | ExitReason::Panic(_)) } =>
            warn "process.exited"
            (%process, path = path.map(tracing::field::display), %reason, place);
        P::Exited { process, reason } => debug "process.exited"
            (%process, path = path.map(tracing::field::display), %reason);
        P::MessageDiscarded { process, discarded } => warn "process.message_discarded"
            (%process, discarded);
    }
}
