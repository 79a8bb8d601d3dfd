//! Chooses the next range to delete from a list.

use std::ops::Range;

/// A cursor that walks a list from its end, trying all items at once, then halves, quarters
/// and so on, down to single items.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Deletion {
    size: usize,
    end: usize,
}

impl Deletion {
    /// Creates a cursor for a list of length `len`.
    pub(super) const fn new(len: usize) -> Self {
        Self {
            size: len,
            end: len,
        }
    }

    /// Returns the range to delete, or `None` once all ranges have been tried.
    pub(super) const fn range(self) -> Option<Range<usize>> {
        if self.size == 0 || self.end == 0 {
            return None;
        }
        Some(self.end.saturating_sub(self.size)..self.end)
    }

    /// Advances after the range turned out to be needed. `len` is the length of the list.
    pub(super) const fn rejected(self, len: usize) -> Self {
        let end = self.end.saturating_sub(self.size);
        match (end, self.size) {
            (0, 0 | 1) => Self { size: 0, end: 0 },
            (0, size) => Self {
                size: size.div_ceil(2),
                end: len,
            },
            (end, size) => Self { size, end },
        }
    }

    /// Advances after the range was deleted. `len` is the new length of the list.
    pub(super) const fn accepted(self, len: usize) -> Self {
        match self.end.saturating_sub(self.size) {
            0 if self.size > 1 => Self {
                size: self.size.div_ceil(2),
                end: len,
            },
            end => Self {
                size: self.size,
                end,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the reduced list and the number of attempts.
    fn reduce(mut list: Vec<u32>, fails: impl Fn(&[u32]) -> bool) -> (Vec<u32>, u32) {
        let mut deletion = Deletion::new(list.len());
        let mut attempts = 0;
        while let Some(range) = deletion.range() {
            attempts += 1;
            let mut fewer = list.clone();
            fewer.drain(range);
            if fails(&fewer) {
                list = fewer;
                deletion = deletion.accepted(list.len());
            } else {
                deletion = deletion.rejected(list.len());
            }
        }
        (list, attempts)
    }

    #[test]
    fn only_required_items_remain() {
        for len in 0..40 {
            for (one, other) in [(0, 0), (0, len / 2), (len / 3, len), (len, len)] {
                let needed = |list: &[u32]| list.contains(&one) && list.contains(&other);
                let (left, attempts) = reduce((0..=len).collect(), needed);
                let mut both = vec![one, other];
                both.dedup();
                assert_eq!(left, both, "of {len}");
                assert!(attempts <= 4 * (len + 1), "{attempts} attempts for {len}");
            }
        }
    }

    #[test]
    fn unneeded_list_is_deleted_in_one_attempt() {
        assert_eq!(reduce((0..50).collect(), |_| true), (Vec::new(), 1));
        assert_eq!(reduce(Vec::new(), |_| true), (Vec::new(), 0));
    }
}
