//! The start of an episode at a *moment*.
//!
//! An aim at one node waits for a system call with which its process host has changed its disk or
//! sent data. An aim at [any node](Aim::ANY_NODE) waits for a *step*: an event, a transition or an
//! assertion of the library or the program, a disk operation, or the departure or arrival of data.

use std::ops::Range;
use std::time::Duration;

use steadfast_base::runtime::NodeId;

use super::episode::{Start, Target};
use super::trigger::{MomentKind, Moments, Trigger};

/// The moment at which an episode starts. Episodes with equal aims start together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Aim {
    /// The node whose moments count.
    pub(crate) node: NodeId,
    /// The times at which they count.
    pub(crate) window: Range<Duration>,
    pub(crate) moment: Choice,
}

/// The moment that an aim waits for in its window.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Choice {
    /// One of any kind, which the seed chooses.
    Any,
    /// One of a rare kind, which the seed chooses.
    Rare,
    /// Like `Rare`, but only after another aimed episode has started.
    Recovery,
    /// The one with this number in the window, whatever its kind.
    Nth(u32),
    /// A kind, and its occurrence in the window.
    Named(String, u32),
}

impl Aim {
    /// The node of an aim at the steps of all nodes. Its episode can target the node of the step.
    pub(crate) const ANY_NODE: NodeId = Target::EVENT_NODE;

    /// Returns the aim of a start, if it has one.
    pub(crate) fn of(start: &Start) -> Option<Self> {
        match start {
            Start::On {
                event: Trigger::Moment(moments),
                count,
            } => Some(Self::new(moments, *count)),
            Start::At(_) | Start::On { .. } => None,
        }
    }

    /// Returns the aim of a start with this trigger and count.
    pub(crate) fn new(Moments { node, window, kind }: &Moments, count: u32) -> Self {
        let moment = match kind {
            MomentKind::Any => Choice::Any,
            MomentKind::Rare => Choice::Rare,
            MomentKind::Recovery => Choice::Recovery,
            MomentKind::Nth => Choice::Nth(count),
            MomentKind::Named(kind) => Choice::Named(kind.clone(), count),
        };
        Self {
            node: *node,
            window: window.clone(),
            moment,
        }
    }

    pub(crate) fn to_start(&self) -> Start {
        let (kind, count) = match &self.moment {
            Choice::Any => (MomentKind::Any, 1),
            Choice::Rare => (MomentKind::Rare, 1),
            Choice::Recovery => (MomentKind::Recovery, 1),
            Choice::Nth(count) => (MomentKind::Nth, *count),
            Choice::Named(kind, count) => (MomentKind::Named(kind.clone()), *count),
        };
        let event = Trigger::Moment(Moments {
            node: self.node,
            window: self.window.clone(),
            kind,
        });
        Start::On { event, count }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_text_of_an_aim_is_stable() {
        let named = Choice::Named("truncate of /a b".to_owned(), 3);
        for (moment, text, count) in [
            (Choice::Any, "@moment 2 5 70 any", 1),
            (Choice::Rare, "@moment 2 5 70 rare", 1),
            (Choice::Recovery, "@moment 2 5 70 recovery", 1),
            (Choice::Nth(4), "@moment 2 5 70 nth", 4),
            (named, "@moment 2 5 70 truncate of /a b", 3),
        ] {
            let aim = Aim {
                node: NodeId(2),
                window: Duration::from_nanos(5)..Duration::from_nanos(70),
                moment,
            };
            let stored = serde_json::json!({ "On": { "event": { "Note": text }, "count": count } });
            assert_eq!(serde_json::to_value(aim.to_start()).unwrap(), stored);
            let start = serde_json::from_value(stored).unwrap();
            assert_eq!(Aim::of(&start), Some(aim));
        }
    }
}
