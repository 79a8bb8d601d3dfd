//! The rules for any stream of messages or changes: order, at-most-once delivery, and agreement
//! between the sender's result and what the receiver handled.

use std::collections::BTreeMap;
use std::fmt::Display;

use super::results::{Verdict, require};
use super::{CONFIRMED_HOLDS, Mutex, ONCE_AND_IN_ORDER};

/// The last number that a receiver has seen in each stream.
pub(crate) struct Order<K>(BTreeMap<K, u64>);

impl<K> Default for Order<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord + Clone + Display> Order<K> {
    /// Checks a stream that may lose items, but must not repeat or reorder them.
    pub(crate) fn increases(
        &mut self,
        invariant: &'static str,
        stream: &K,
        number: u64,
    ) -> Verdict {
        self.advance(invariant, stream, number, |last| number > last)
    }

    /// Checks a stream that may start anywhere, and then must have every item once.
    pub(crate) fn increments(
        &mut self,
        invariant: &'static str,
        stream: &K,
        number: u64,
    ) -> Verdict {
        self.advance(invariant, stream, number, |last| {
            number.checked_sub(1) == Some(last)
        })
    }

    fn advance(
        &mut self,
        invariant: &'static str,
        stream: &K,
        number: u64,
        follows: impl FnOnce(u64) -> bool,
    ) -> Verdict {
        let Some(last) = self.0.insert(stream.clone(), number) else {
            return Ok(());
        };
        require(follows(last), invariant, || {
            format!("{stream}: {number} after {last}")
        })
    }

    pub(crate) fn last(&self, stream: &K) -> Option<u64> {
        self.0.get(stream).copied()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Handled,
    Rejected,
}

/// The fate of each message of a run, by sender and number. As shared state, it outlives the
/// senders and receivers.
pub(crate) struct Deliveries<K>(Mutex<BTreeMap<(K, u64), Fate>>);

impl<K> Default for Deliveries<K> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Ord + Copy + Display> Deliveries<K> {
    /// Records that a receiver handles the message.
    pub(crate) fn handled(&self, id @ (sender, number): (K, u64)) -> Verdict {
        let before = self.0.lock().insert(id, Fate::Handled);
        require(before != Some(Fate::Handled), ONCE_AND_IN_ORDER, || {
            format!("message {number} of {sender} is handled twice")
        })?;
        require(before.is_none(), CONFIRMED_HOLDS, || {
            format!("message {number} of {sender} is handled after its rejection")
        })
    }

    /// Records an error which guarantees that the message is never handled.
    pub(crate) fn rejected(&self, id @ (sender, number): (K, u64)) -> Verdict {
        let before = self.0.lock().insert(id, Fate::Rejected);
        require(before != Some(Fate::Handled), CONFIRMED_HOLDS, || {
            format!("message {number} of {sender} is rejected, but was handled")
        })
    }

    /// Checks a result which guarantees that the message has been handled.
    pub(crate) fn confirmed(&self, id @ (sender, number): (K, u64)) -> Verdict {
        let is_handled = self.0.lock().get(&id) == Some(&Fate::Handled);
        require(is_handled, CONFIRMED_HOLDS, || {
            format!("message {number} of {sender} is confirmed, but was not handled")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Rule = fn(&mut Order<char>, &'static str, &char, u64) -> Verdict;

    /// Returns whether `rule` accepts a number in `stream` after 5 in stream `a`.
    fn accepts(rule: Rule, stream: char, number: u64) -> bool {
        let mut order = Order::default();
        rule(&mut order, "", &'a', 5).unwrap();
        rule(&mut order, "", &stream, number).is_ok()
    }

    #[test]
    fn order_rejects_repeats_and_reordering_within_a_stream() {
        let after_five = |rule| [4, 5, 6, 7].map(|number| accepts(rule, 'a', number));
        assert_eq!(after_five(Order::increases), [false, false, true, true]);
        assert_eq!(after_five(Order::increments), [false, false, true, false]);
        assert!(accepts(Order::increases, 'b', 5) && accepts(Order::increments, 'b', 0));
    }

    #[test]
    fn deliveries_reject_each_contradiction() {
        type Step = fn(&Deliveries<char>, (char, u64)) -> Verdict;
        let handled: Step = Deliveries::handled;
        let rejected: Step = Deliveries::rejected;
        let confirmed: Step = Deliveries::confirmed;
        for (first, second, number, expected) in [
            (handled, confirmed, 1, None),
            (handled, handled, 2, None),
            (handled, rejected, 2, None),
            (rejected, handled, 2, None),
            (handled, handled, 1, Some(ONCE_AND_IN_ORDER)),
            (handled, rejected, 1, Some(CONFIRMED_HOLDS)),
            (rejected, handled, 1, Some(CONFIRMED_HOLDS)),
            (rejected, confirmed, 1, Some(CONFIRMED_HOLDS)),
            (handled, confirmed, 2, Some(CONFIRMED_HOLDS)),
        ] {
            let deliveries = Deliveries::default();
            first(&deliveries, ('a', 1)).unwrap();
            let violation = second(&deliveries, ('a', number)).err();
            assert_eq!(violation.map(|violation| violation.invariant), expected);
        }
    }
}
