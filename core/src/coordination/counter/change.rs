//! Computation of a counter's new value.

use super::error::CounterError;
use super::record::Record;
use crate::coordination::excerpt::excerpt;
use crate::label::Label;
use crate::store::{Entry, Reading, Revision};

/// A change of a counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Add(i64),
    Store(i64),
    /// Sets the value only if it equals `expected`.
    Set {
        expected: i64,
        value: i64,
    },
}

/// The result of reading a counter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Snapshot {
    pub(super) revision: Revision,
    pub(super) entry: Option<Entry>,
}

impl From<Reading> for Snapshot {
    fn from(reading: Reading) -> Self {
        Self {
            revision: reading.revision,
            entry: reading.into_first(),
        }
    }
}

impl Snapshot {
    /// Returns the value, or `None` if the key does not exist.
    pub(super) fn value(&self, counter: &Label) -> Result<Option<i64>, CounterError> {
        let Some(entry) = &self.entry else {
            return Ok(None);
        };
        match Record::decode(&entry.value) {
            Some(record) => Ok(Some(record.value)),
            None => Err(CounterError::Corrupt {
                counter: counter.clone(),
                content: excerpt(&entry.value),
            }),
        }
    }
}

impl Change {
    /// Returns the previous value, if any, and the new value.
    pub(super) fn apply(
        self,
        counter: &Label,
        found: &Snapshot,
    ) -> Result<(Option<i64>, i64), CounterError> {
        let before = found.value(counter);
        if let Self::Store(value) = self {
            // Overwriting repairs a corrupt value.
            return Ok((before.unwrap_or(None), value));
        }
        let before = before?;
        let now = before.unwrap_or(0);
        let counter = counter.clone();
        let after = match self {
            Self::Store(value) => value,
            Self::Add(by) => now.checked_add(by).ok_or(CounterError::Overflow {
                counter,
                value: now,
                by,
            })?,
            Self::Set { expected, value } if expected == now => value,
            Self::Set { expected, .. } => {
                return Err(CounterError::Unexpected {
                    counter,
                    expected,
                    found: now,
                });
            }
        };
        Ok((before, after))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordination::tests::samples::stored;

    /// Adds `by` to a stored counter.
    fn add(value: i64, by: i64) -> Result<(Option<i64>, i64), CounterError> {
        let update_id = 7;
        let entry = Some(stored("key", Record { value, update_id }.encode(), 2));
        let revision = Revision(4);
        Change::Add(by).apply(&"hits".into(), &Snapshot { revision, entry })
    }

    #[test]
    fn overflowing_sum_is_an_error() {
        for (value, by) in [(i64::MAX, 1), (i64::MIN, -1), (2, i64::MAX)] {
            let counter = "hits".into();
            let error = CounterError::Overflow { counter, value, by };
            assert_eq!(add(value, by), Err(error));
        }
        assert_eq!(add(i64::MAX, i64::MIN), Ok((Some(i64::MAX), -1)));
    }
}
