//! The events at which a swarm starts episodes.

use steadfast_base::label::Label;

use crate::fault::Trigger;

/// A set of trace events, in the syntax of [`Trigger::event`].
#[derive(Debug, Clone)]
pub(super) struct EventPattern(Label);

impl EventPattern {
    pub(super) fn new(pattern: &str) -> Self {
        Self(pattern.into())
    }

    /// Returns `true` if the pattern matches a whole domain, as `store.` does.
    pub(super) fn is_domain(&self) -> bool {
        self.0.ends_with('.')
    }

    /// Returns the trigger for an event that matches the pattern.
    pub(super) fn trigger(&self) -> Trigger {
        Trigger::event(&self.0)
    }

    /// Returns the trigger for events that match the patterns in this order.
    pub(super) fn sequence_trigger(patterns: &[&Self]) -> Trigger {
        let events: Vec<&str> = patterns.iter().map(|pattern| pattern.0.as_str()).collect();
        Trigger::sequence(&events)
    }
}
