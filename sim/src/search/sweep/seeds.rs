//! Ranges of seeds.

use std::fmt;
use std::num::ParseIntError;
use std::ops::Range;
use std::str::FromStr;

/// A nonempty, half-open range of seeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seeds {
    first: u64,
    end: u64,
}

/// An error for a string or range that does not specify any seeds. Retrying cannot succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SeedsError {
    /// The string is malformed.
    #[error("{text:?} is not a range of seeds: write A..B, such as 0..100, or one number")]
    Form {
        /// The input.
        text: String,
    },
    /// A bound is not a valid seed.
    #[error("{text:?} is not a seed: {source}; for a range, write A..B")]
    Number {
        /// The input.
        text: String,
        /// The parse error.
        source: ParseIntError,
    },
    /// The range includes `u64::MAX`, so its exclusive end cannot be represented.
    #[error("{text:?} is too large: the last seed that can be run is {}", u64::MAX - 1)]
    TooLarge {
        /// The input.
        text: String,
    },
    /// The range is empty or reversed.
    #[error("the range of seeds {first}..{end} is {}, so it contains no \
             seed", if first == end { "empty" } else { "reversed" })]
    Empty {
        /// The start of the range.
        first: u64,
        /// The end of the range.
        end: u64,
    },
}

impl Seeds {
    /// Creates a seed range.
    ///
    /// # Errors
    ///
    /// Returns [`SeedsError::Empty`] if the range is empty or reversed.
    pub const fn new(range: Range<u64>) -> Result<Self, SeedsError> {
        let Range { start: first, end } = range;
        if first < end {
            Ok(Self { first, end })
        } else {
            Err(SeedsError::Empty { first, end })
        }
    }

    /// Returns the number of seeds.
    #[must_use]
    pub const fn count(&self) -> u64 {
        self.end - self.first
    }

    /// Returns the seeds as a range.
    #[must_use]
    pub const fn range(&self) -> Range<u64> {
        self.first..self.end
    }
}

impl fmt::Display for Seeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", self.first, self.end)
    }
}

impl FromStr for Seeds {
    type Err = SeedsError;

    /// Parses `A..B`, `A..=B` or a single number.
    fn from_str(text: &str) -> Result<Self, SeedsError> {
        let Some((first, end)) = text.split_once("..") else {
            let first = number(text)?;
            return Self::new(first..after(first, text)?);
        };
        if first.is_empty() || end.is_empty() {
            return Err(SeedsError::Form {
                text: text.to_owned(),
            });
        }
        let first = number(first)?;
        let end = match end.strip_prefix('=') {
            Some(last) => after(number(last)?, text)?,
            None => number(end)?,
        };
        Self::new(first..end)
    }
}

fn number(text: &str) -> Result<u64, SeedsError> {
    if !text.starts_with(|first: char| first.is_ascii_digit()) {
        return Err(SeedsError::Form {
            text: text.to_owned(),
        });
    }
    text.parse().map_err(|source| SeedsError::Number {
        text: text.to_owned(),
        source,
    })
}

/// Returns the exclusive end of a range whose last seed is `last`. Fails for `u64::MAX`.
fn after(last: u64, text: &str) -> Result<u64, SeedsError> {
    last.checked_add(1).ok_or_else(|| SeedsError::TooLarge {
        text: text.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exclusive_inclusive_and_single_seed_forms_are_parsed() {
        for (text, range) in [("0..100", 0..100), ("7", 7..8), ("3..=5", 3..6)] {
            let seeds: Seeds = text.parse().unwrap();
            assert_eq!(seeds.range(), range);
            assert_eq!(seeds.count(), range.end - range.start);
            assert_eq!(seeds.to_string().parse(), Ok(seeds));
        }
    }

    #[test]
    fn empty_range_is_rejected() {
        for text in ["5..5", "9..3", "0..0", "4..=3"] {
            let refused = matches!(text.parse::<Seeds>(), Err(SeedsError::Empty { .. }));
            // An inclusive range that ends one before its start is empty too.
            assert!(refused, "{text}");
        }
    }

    #[test]
    fn malformed_range_is_rejected() {
        let error = |text: &str| text.parse::<Seeds>().unwrap_err();
        for text in ["", "..", "1..", "..5", "a..b", "-1..4", "1...4", "1..4..9"] {
            let error = error(text);
            assert!(
                matches!(error, SeedsError::Form { .. } | SeedsError::Number { .. }),
                "{text}"
            );
        }
        let long = "99999999999999999999";
        assert!(matches!(error(long), SeedsError::Number { .. }));
        let last = u64::MAX.to_string();
        assert!(matches!(error(&last), SeedsError::TooLarge { .. }));
    }
}
