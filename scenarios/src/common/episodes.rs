//! Fault episodes that an event starts.

use std::time::Duration;

use steadfast_sim::fault::{Episode, Fault, Start, Target, Trigger};

/// Returns an episode that starts at occurrence number `count` of `event`.
pub(crate) const fn on_event(
    event: Trigger,
    count: u32,
    fault: Fault,
    target: Target,
    duration: Duration,
) -> Episode {
    Episode {
        fault,
        target,
        start: Start::On { event, count },
        duration: Some(duration),
    }
}

/// Returns an episode that starts when `note` is first recorded.
pub(crate) fn on_note(note: &str, fault: Fault, target: Target, duration: Duration) -> Episode {
    on_event(Trigger::Note(note.into()), 1, fault, target, duration)
}
