//! A queue of deadlines.

use std::collections::BTreeSet;

/// Keys ordered by the world time after which they are overdue.
pub(crate) struct Deadlines<K>(BTreeSet<(u64, K)>);

impl<K: Ord> Deadlines<K> {
    pub(crate) const fn new() -> Self {
        Self(BTreeSet::new())
    }

    pub(crate) fn set(&mut self, time: u64, key: K) {
        self.0.insert((time, key));
    }

    /// Removes and returns the earliest key whose deadline is before `now`. Resolved keys
    /// are not removed in advance, so the caller must check whether the key is still
    /// relevant.
    pub(crate) fn pop_overdue(&mut self, now: u64) -> Option<K> {
        if self.0.first()?.0 >= now {
            return None;
        }
        self.0.pop_first().map(|(_, key)| key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_overdue_only_after_its_deadline() {
        let mut deadlines = Deadlines::new();
        deadlines.set(20, 'b');
        deadlines.set(10, 'a');
        assert_eq!(deadlines.pop_overdue(10), None);
        assert_eq!(deadlines.pop_overdue(30), Some('a'));
        assert_eq!(deadlines.pop_overdue(30), Some('b'));
        assert_eq!(deadlines.pop_overdue(30), None);
    }
}
