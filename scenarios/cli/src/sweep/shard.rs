//! A shard: one of several equal parts of a sweep.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Shard `number` of `count`, numbered from 1. `1/1` is the whole sweep.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Shard {
    count: u64,
    number: u64,
}

impl Shard {
    /// Maximum number of shards.
    const COUNT_MAX: u64 = 1_000_000;

    /// The single shard of an undivided sweep.
    pub(crate) const WHOLE: Self = Self {
        count: 1,
        number: 1,
    };

    /// Returns the number of this shard, starting at 1.
    pub(crate) const fn number(self) -> u64 {
        self.number
    }

    /// Returns the total number of shards.
    pub(crate) const fn count(self) -> u64 {
        self.count
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.count)
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let numbers = text
            .split_once('/')
            .and_then(|(number, count)| Some((number.parse().ok()?, count.parse().ok()?)));
        match numbers {
            Some((number, count)) if (1..=count).contains(&number) && count <= Self::COUNT_MAX => {
                Ok(Self { count, number })
            }
            _ => Err(format!(
                "invalid shard {text:?}: expected I/N, from 1/N to N/N, with N up to {}",
                Self::COUNT_MAX
            )),
        }
    }
}

impl TryFrom<String> for Shard {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Shard> for String {
    fn from(shard: Shard) -> Self {
        shard.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_are_counted_from_one() {
        assert_eq!("1/1".parse(), Ok(Shard::WHOLE));
        let last: Shard = "3/3".parse().unwrap();
        assert_eq!((last.number(), last.count()), (3, 3));
        assert_eq!(last.to_string(), "3/3");
        for text in [
            "0/3",
            "4/3",
            "1/0",
            "1",
            "a/b",
            "1/2/3",
            "-1/3",
            "1/1000001",
        ] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
    }
}
