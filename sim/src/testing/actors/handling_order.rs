//! The order in which the instances of one actor have handled their messages.
//!
//! The replies of an actor such as a queue reveal the order of concurrent calls only much later, so
//! a search over all orders takes exponential time. A correct actor has a linearization that consists
//! of a prefix of each instance's messages: the rest was lost with the instance, unacknowledged.

use std::collections::BTreeMap;

use steadfast::process::ProcessId;

use crate::history::Outcome;

/// The digests of the messages that each instance has begun to handle.
pub(super) type Handled = BTreeMap<ProcessId, Vec<u64>>;

/// The next message of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    instance: usize,
    index: usize,
}

/// The digests of the clients' messages, by instance.
#[derive(Clone)]
pub(super) struct HandlingOrder(Vec<Vec<u64>>);

impl HandlingOrder {
    /// Returns `None` if the handled messages do not correspond to the calls, for example because
    /// another release has converted them.
    pub(super) fn new<'a>(
        handled: &Handled,
        calls: impl Iterator<Item = (u64, &'a Outcome<String>)>,
    ) -> Option<Self> {
        let mut expected = BTreeMap::<u64, (usize, usize)>::new();
        for (message, outcome) in calls {
            let (least, most) = expected.entry(message).or_default();
            *least += usize::from(matches!(outcome, Outcome::Ok(_)));
            *most += 1;
        }
        let mut instances = Vec::from_iter(handled.values().cloned());
        for messages in &mut instances {
            messages.retain(|message| expected.contains_key(message));
        }
        let count = |message| {
            instances
                .iter()
                .flatten()
                .filter(|handled| *handled == message)
                .count()
        };
        let corresponds = expected
            .iter()
            .all(|(message, (least, most))| (*least..=*most).contains(&count(message)));
        corresponds.then_some(Self(instances))
    }

    /// Returns the positions after `message`, or `None` if it neither follows one of `positions` nor
    /// starts an instance. There can be several, because different calls may have equal messages.
    pub(super) fn advance(&self, positions: &[Position], message: u64) -> Option<Vec<Position>> {
        let starts = (0..self.0.len()).map(|instance| Position { instance, index: 0 });
        let next: Vec<_> = starts
            .chain(positions.iter().copied())
            .filter(|at| self.0[at.instance].get(at.index) == Some(&message))
            .map(|at| Position {
                index: at.index + 1,
                ..at
            })
            .collect();
        (!next.is_empty()).then_some(next)
    }
}
