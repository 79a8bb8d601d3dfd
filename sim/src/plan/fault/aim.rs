//! The start of an episode at a *moment*.
//!
//! An aim at one node waits for a system call with which its process host has changed its disk or
//! sent data. An aim at [any node](Aim::ANY_NODE) waits for a *step*: an event, a transition or an
//! assertion of the library or the program, a disk operation, or the departure or arrival of data.

use std::ops::Range;
use std::time::Duration;

use steadfast_base::runtime::NodeId;

use super::episode::{Start, Target};
use super::trigger::Trigger;

/// The prefix that distinguishes an aim from the text of a note trigger. [`Start`] and [`Trigger`]
/// are exhaustive, so the text is a stored format: `@moment NODE FROM UNTIL KIND`, in nanoseconds.
const MARK: &str = "@moment ";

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
        let Start::On {
            event: Trigger::Note(text),
            count,
        } = start
        else {
            return None;
        };
        let mut parts = text.strip_prefix(MARK)?.splitn(4, ' ');
        let node = NodeId(parts.next()?.parse().ok()?);
        let mut time = || parts.next()?.parse().ok().map(Duration::from_nanos);
        let window = time()?..time()?;
        let moment = match parts.next()? {
            "any" => Choice::Any,
            "rare" => Choice::Rare,
            "recovery" => Choice::Recovery,
            "nth" => Choice::Nth(*count),
            kind => Choice::Named(kind.to_owned(), *count),
        };
        Some(Self {
            node,
            window,
            moment,
        })
    }

    pub(crate) fn to_start(&self) -> Start {
        let Range { start, end } = self.window;
        let node = self.node.0;
        let (kind, count) = match &self.moment {
            Choice::Any => ("any", 1),
            Choice::Rare => ("rare", 1),
            Choice::Recovery => ("recovery", 1),
            Choice::Nth(count) => ("nth", *count),
            Choice::Named(kind, count) => (kind.as_str(), *count),
        };
        let text = format!(
            "{MARK}{node} {} {} {kind}",
            start.as_nanos(),
            end.as_nanos()
        );
        let event = Trigger::Note(text.into());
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
            let event = Trigger::Note(text.into());
            assert_eq!(aim.to_start(), Start::On { event, count });
            assert_eq!(Aim::of(&aim.to_start()), Some(aim));
        }
    }
}
