//! Maps each date to its own range of seeds.

use std::str::FromStr;

use steadfast_sim::sweep::{Seeds, SeedsError};
use toml::value::Datetime;

/// A date that determines the first seed of a sweep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Date {
    /// `20261220` for the 20th of December 2026.
    digits: u64,
}

impl Date {
    /// Number of seeds per date.
    pub(crate) const SEEDS: u64 = 100_000_000;

    /// The last year whose seeds are exact in JSON parsers that read numbers as floating
    /// point.
    const YEAR_MAX: u16 = 8999;

    /// Offsets `seeds` into this date's range: the digits of the date, followed by eight
    /// digits for the seed. `2026-12-20` and `0..100` give
    /// `2026122000000000..2026122000000100`.
    pub(crate) fn seeds(self, seeds: &Seeds) -> Result<Seeds, String> {
        let range = seeds.range();
        if range.end > Self::SEEDS {
            return Err(format!(
                "with --date, seeds must be within 0..{}, but got {seeds}",
                Self::SEEDS
            ));
        }
        let first = self.digits * Self::SEEDS;
        Seeds::new(first + range.start..first + range.end)
            .map_err(|error: SeedsError| error.to_string())
    }
}

impl FromStr for Date {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || {
            format!(
                "invalid date {text:?}: expected YYYY-MM-DD, up to the year {}",
                Self::YEAR_MAX
            )
        };
        let parsed: Datetime = text.parse().map_err(|_| invalid())?;
        match parsed {
            Datetime {
                date: Some(date),
                time: None,
                offset: None,
            } if (1000..=Self::YEAR_MAX).contains(&date.year) => Ok(Self {
                digits: u64::from(date.year) * 10_000
                    + u64::from(date.month) * 100
                    + u64::from(date.day),
            }),
            _ => Err(invalid()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_date_has_its_own_seeds() {
        let seeds = |date: &str, seeds: &str| -> Result<String, String> {
            let date: Date = date.parse()?;
            date.seeds(&seeds.parse().unwrap())
                .map(|seeds| seeds.to_string())
        };
        assert_eq!(
            seeds("2026-12-20", "5..100").as_deref(),
            Ok("2026122000000005..2026122000000100")
        );
        // The last seed of a day precedes the first seed of the next day.
        assert_eq!(
            seeds("2026-12-20", "99999999").as_deref(),
            Ok("2026122099999999..2026122100000000")
        );
        assert!(seeds("2026-12-20", "0..100000001").is_err());
        assert!(seeds("8999-12-31", "99999999").is_ok());
    }

    #[test]
    fn invalid_date_is_rejected() {
        for text in [
            "",
            "2026-02-30",
            "2026-13-01",
            "20261220",
            "2026-12-20T10:00:00",
            "10:00:00",
            "9000-01-01",
            "0999-01-01",
        ] {
            assert!(text.parse::<Date>().is_err(), "{text}");
        }
    }
}
