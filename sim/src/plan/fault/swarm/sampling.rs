//! Samples values from keys.

use std::time::Duration;

use crate::plan::key::Key;

/// Samples one of `items`, with a probability proportional to its weight.
pub(super) fn choose_weighted<T: Clone>(key: Key, items: &[(T, u32)]) -> T {
    let total = items.iter().map(|(_, weight)| u64::from(*weight)).sum();
    let mut left = key.below(total);
    for (item, weight) in items {
        match left.checked_sub(u64::from(*weight)) {
            Some(rest) => left = rest,
            None => return item.clone(),
        }
    }
    unreachable!("the number is below the sum of all weights")
}

pub(super) fn uniform(key: Key, lower: Duration, upper: Duration) -> Duration {
    let span = upper.saturating_sub(lower);
    lower + span.mul_f64(key.unit())
}

/// Samples a log-uniform duration.
pub(super) fn log_uniform(key: Key, lower: Duration, upper: Duration) -> Duration {
    let lower = lower.max(Duration::from_nanos(1));
    if upper <= lower {
        return lower;
    }
    let ratio = upper.as_secs_f64() / lower.as_secs_f64();
    lower.mul_f64(ratio.powf(key.unit())).min(upper)
}

/// Samples a number with a random sign and a log-uniform magnitude.
pub(super) fn signed(key: Key, lower: u32, upper: u32) -> i64 {
    let size = f64::from(lower) * (f64::from(upper) / f64::from(lower)).powf(key.unit());
    let size = size as i64;
    if key.with(1).chance(0.5) { size } else { -size }
}

/// Samples one of `items`, which must not be empty.
pub(super) fn one_of<T>(key: Key, items: &[T]) -> &T {
    &items[key.below(items.len() as u64) as usize]
}
