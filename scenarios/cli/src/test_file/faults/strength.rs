//! The `strength` of a scheduled fault.

use std::ops::RangeInclusive;
use std::time::Duration;

use steadfast_sim::fault::{Corruption, Delay, Fault};
use toml::{Spanned, Value};

use crate::options::parse_duration;
use crate::test_file::source::Mistake;

const DELAY_MAX: Duration = Duration::from_secs(3_600);
const OFFSET_MAX: Duration = Duration::from_secs(365 * 24 * 3_600);

const SHARE: &str = r#"a share from "0.0001%" to "100%""#;
const DELAY: &str = r#"a time from "1ms" to "1h""#;
const FACTOR: &str = r#"a factor from "1.01x" to "1000x""#;
const OFFSET: &str = r#"a step from "1ms" to "365d", or a negative one such as "-5s""#;
const DRIFT: &str = r#"a share from "0.0001%" to "90%", or a negative one such as "-10%""#;
const RATE: &str = r#"a rate from "1B/s" to "10000MB/s", such as "100kB/s""#;
const DAMAGE: &str = r#""flip_bit", "zero_page", "truncate_file" or "remove_file""#;

/// The reason why a `strength` is rejected.
enum Rejection {
    /// The kind of fault has none.
    Unsupported,
    /// It does not have this form.
    Expected(&'static str),
}

/// Returns `fault`, whose kind is named `kind`, with another strength.
pub(super) fn apply(fault: Fault, kind: &str, strength: &Spanned<Value>) -> Result<Fault, Mistake> {
    // A value that is no string has none of the forms.
    let text = strength.get_ref().as_str().unwrap_or_default();
    parse(fault, text).map_err(|rejection| match rejection {
        Rejection::Expected(form) => {
            let message = format!("invalid `strength` of `{kind}`");
            Mistake::at(strength, message, format!("write {form}"))
        }
        Rejection::Unsupported => {
            let message = format!("`{kind}` has no `strength`");
            Mistake::at(strength, message, "remove it")
        }
    })
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other faults have no strength"
)]
fn parse(fault: Fault, text: &str) -> Result<Fault, Rejection> {
    let share = || {
        let percent = number(text, "%", 0.0001..=100.0).ok_or(Rejection::Expected(SHARE));
        percent.map(|percent| percent / 100.0)
    };
    let (sign, magnitude) = match text.strip_prefix('-') {
        Some(magnitude) => (-1, magnitude),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    Ok(match fault {
        Fault::Drop { .. } => Fault::Drop {
            probability: share()?,
        },
        Fault::Duplicate { .. } => Fault::Duplicate {
            probability: share()?,
        },
        Fault::Reorder { window, .. } => Fault::Reorder {
            probability: share()?,
            window,
        },
        Fault::DiskError { .. } => Fault::DiskError {
            probability: share()?,
        },
        Fault::Delay(_) => delay_up_to(time(text, DELAY_MAX).ok_or(Rejection::Expected(DELAY))?),
        Fault::SplitSegments { .. } => Fault::SplitSegments {
            delay_max: time(text, DELAY_MAX).ok_or(Rejection::Expected(DELAY))?,
        },
        Fault::Slow { .. } => {
            let factor = number(text, "x", 1.01..=1_000.0).ok_or(Rejection::Expected(FACTOR))?;
            Fault::Slow { factor }
        }
        Fault::ClockOffset { .. } => {
            let step = time(magnitude, OFFSET_MAX).ok_or(Rejection::Expected(OFFSET))?;
            let offset_ms = sign * step.as_millis() as i64;
            Fault::ClockOffset { offset_ms }
        }
        Fault::ClockDrift { .. } => {
            let percent =
                number(magnitude, "%", 0.0001..=90.0).ok_or(Rejection::Expected(DRIFT))?;
            let rate_ppm = sign * (percent * 1e4).round() as i64;
            Fault::ClockDrift { rate_ppm }
        }
        Fault::Corrupt(_) => {
            let mut all = Corruption::ALL.iter().copied().map(Fault::Corrupt);
            let found = all.find(|fault| fault.word().eq_ignore_ascii_case(text));
            found.ok_or(Rejection::Expected(DAMAGE))?
        }
        Fault::LinkBandwidth { .. } => Fault::LinkBandwidth {
            bytes_per_second: rate(text)?,
        },
        Fault::UplinkBandwidth { .. } => Fault::UplinkBandwidth {
            bytes_per_second: rate(text)?,
        },
        Fault::DiskThroughput { .. } => Fault::DiskThroughput {
            bytes_per_second: rate(text)?,
        },
        _ => return Err(Rejection::Unsupported),
    })
}

/// Parses a rate into bytes per second.
fn rate(text: &str) -> Result<u64, Rejection> {
    let mut units = [("B/s", 1.0), ("kB/s", 1e3), ("MB/s", 1e6)].into_iter();
    let rate = units
        .find_map(|(unit, bytes)| Some(number(text, unit, 1.0 / bytes..=1e10 / bytes)? * bytes));
    Ok(rate.ok_or(Rejection::Expected(RATE))?.round() as u64)
}

pub(super) const fn delay_up_to(max: Duration) -> Fault {
    let min = Duration::ZERO;
    Fault::Delay(Delay::Uniform { min, max })
}

fn number(text: &str, unit: &str, range: RangeInclusive<f64>) -> Option<f64> {
    let number = text.strip_suffix(unit)?.trim_end().parse().ok();
    number.filter(|number| range.contains(number))
}

fn time(text: &str, max: Duration) -> Option<Duration> {
    let time = parse_duration(text).ok();
    time.filter(|time| (Duration::from_millis(1)..=max).contains(time))
}

#[cfg(test)]
mod tests {
    use super::super::kinds::Kind;
    use super::*;

    fn parsed(name: &str, text: &str) -> Option<Fault> {
        let kind = Kind::parse(&Spanned::new(0..0, name.to_owned())).unwrap();
        apply(kind.scheduled, name, &Spanned::new(0..0, text.into())).ok()
    }

    #[test]
    fn strength_has_the_unit_of_its_kind() {
        let bytes_per_second = 1_500_000;
        let throughput = Fault::DiskThroughput { bytes_per_second };
        let zero_page = Fault::Corrupt(Corruption::ZeroPage);
        let offset = |offset_ms| Fault::ClockOffset { offset_ms };
        let drift = Fault::ClockDrift { rate_ppm: -100 };
        for (kind, text, fault) in [
            ("drop", "50%", Fault::Drop { probability: 0.5 }),
            ("disk_error", "100 %", Fault::DiskError { probability: 1.0 }),
            ("disk_delay", "2s", delay_up_to(Duration::from_secs(2))),
            ("slow", "2.5x", Fault::Slow { factor: 2.5 }),
            ("clock_offset", "-1m", offset(-60_000)),
            ("clock_offset", "+5ms", offset(5)),
            ("clock_drift", "-0.01%", drift),
            ("corrupt", "zero_page", zero_page),
            ("disk_throughput", "1.5MB/s", throughput),
        ] {
            assert_eq!(parsed(kind, text), Some(fault), "{kind} {text}");
        }
    }

    #[test]
    fn strength_without_an_effect_or_out_of_range_is_rejected() {
        for (kind, texts) in [
            ("drop", &["0%", "101%", "-5%", "0.5", "NaN%", "1s", ""][..]),
            ("delay", &["0", "2h", "-1s", "5%"]),
            ("slow", &["1x", "infx"]),
            ("clock_offset", &["0s", "--1s", "1us", "9999years"]),
            ("clock_drift", &["0%", "91%", "-91%", "--5%"]),
            ("link_bandwidth", &["0B/s", "0.1B/s", "1GB/s", "5"]),
            ("corrupt", &["truncate"]),
            ("kill", &["1B/s"]),
            ("partition", &["50%"]),
        ] {
            for text in texts {
                assert_eq!(parsed(kind, text), None, "{kind} {text}");
            }
        }
    }
}
