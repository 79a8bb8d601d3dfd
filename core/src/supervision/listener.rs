//! A hook for observing a supervisor.

use super::handle::SupervisorRef;
use crate::event::SupervisionEvent;
use crate::process::Context;

/// An observer of a static supervisor's events, called in order inside the supervisor's
/// process.
///
/// Implementations must not block or panic, because they run inline in the supervisor.
pub(crate) trait Listener: Send + Sync {
    /// Called when the supervisor's process starts, before its children do.
    fn begun(&self, context: &Context, supervisor: &SupervisorRef);

    /// Called immediately after each event is emitted.
    fn heard(&self, context: &Context, event: &SupervisionEvent);
}
