//! Recognizes a loop that measures its own speed.
//!
//! Computation takes no simulated time, so a loop such as this one would never end:
//!
//! ```text
//! do { n *= 2; start = now(); work(n); } while (now() - start < 10 ms);
//! ```
//!
//! Its CPU time is not repeatable, and a busy thread reads the clock just as often. The loop is
//! therefore recognized by `n`: a number in a register or on the stack that grows by the same factor
//! from each sample to the next. While there is such a number, each reading of the clock takes time.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::call::Call;
use super::turn::is_reading_clock;

/// The number of readings before each search. Most turns have fewer.
const DISTANCE: u32 = 8;

/// The number of readings per sample. A loop may read the clock both before and after its work.
const SAMPLE_STRIDE: u32 = 2;

/// The number of consecutive samples in which a number must have grown by the same factor.
const SAMPLES: u32 = 5;

/// The range of that number. It excludes most hashes and addresses.
const NUMBERS: std::ops::Range<u32> = 4..1 << 28;

/// The least factor between two samples. .NET's loop has 1.25 per reading, and so 1.56 per sample.
const FACTOR_MIN: f64 = 1.4;

/// The greatest relative difference between two consecutive factors.
const TOLERANCE: f64 = 0.125;

/// The part of the stack that is sampled, in bytes.
const STACK_LEN: usize = 512;

/// The time that the first reading of a recognized loop takes. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_millis(4);
const PAUSE_MAX: Duration = Duration::from_secs(4);

/// A number that has grown in every sample.
struct Candidate {
    /// Its position in a sample.
    index: usize,
    value: u32,
    factor: Option<f64>,
}

/// The search for a growing number in the consecutive clock readings of one thread.
#[derive(Default)]
pub(super) struct Calibration {
    samples: u32,
    candidates: Vec<Candidate>,
    /// The number of readings that have taken time.
    pauses: u32,
    /// Whether the thread seems to wait for the clock, which repeated searches would slow down.
    is_waiting: bool,
}

/// The treatment of a reading.
pub(super) enum Verdict {
    /// It takes no time, and the next one to observe is this many readings later.
    ObserveAfter(u32),
    /// It takes no time, and no later one in this turn is observed.
    StopObserving,
    Pause(Duration),
}

impl Calibration {
    /// Discards the search after a turn that has not ended in a pause. `is_at_reading` is whether the
    /// thread was preempted, as it is when it exceeds a turn's limit on readings.
    pub(super) fn end_turn(&mut self, is_at_reading: bool) {
        *self = Self {
            is_waiting: is_at_reading,
            ..Self::default()
        };
    }

    /// Returns the number of the first reading to observe in a turn.
    pub(super) const fn first_reading(&self) -> u32 {
        if self.pauses > 0 { 1 } else { DISTANCE }
    }

    /// Observes a thread that is about to read a clock.
    pub(super) fn observe(&mut self, call: Call<'_>) -> Verdict {
        // Once the readings take time, all of them are observed, so some must be skipped here.
        if self.pauses.is_multiple_of(SAMPLE_STRIDE) {
            self.add(&sample(call));
        }
        if self.candidates.is_empty() {
            (self.samples, self.pauses) = (0, 0);
            if self.is_waiting {
                return Verdict::StopObserving;
            }
            return Verdict::ObserveAfter(DISTANCE);
        } else if self.samples < SAMPLES {
            return Verdict::ObserveAfter(SAMPLE_STRIDE);
        }
        let pause = PAUSE_MIN.saturating_mul(2_u32.saturating_pow(self.pauses));
        self.pauses += 1;
        self.is_waiting = false;
        Verdict::Pause(pause.min(PAUSE_MAX))
    }

    fn add(&mut self, sample: &[u32]) {
        self.samples += 1;
        if self.samples == 1 {
            let numbers = sample
                .iter()
                .enumerate()
                .filter(|(_, word)| NUMBERS.contains(word));
            self.candidates
                .extend(numbers.map(|(index, &value)| Candidate {
                    index,
                    value,
                    factor: None,
                }));
            return;
        }
        self.candidates.retain_mut(|candidate| {
            let value = sample.get(candidate.index).copied().unwrap_or(0);
            let factor = f64::from(value) / f64::from(candidate.value);
            let earlier = candidate.factor.replace(factor).unwrap_or(factor);
            candidate.value = value;
            NUMBERS.contains(&value)
                && factor >= FACTOR_MIN
                && (factor / earlier - 1.0).abs() <= TOLERANCE
        });
    }
}

/// Returns the numbers in the registers that a call preserves, and at the top of the stack.
fn sample(call: Call<'_>) -> Vec<u32> {
    let [preserved @ .., top] = if is_reading_clock(call.thread) {
        let stored = &call.kernel.program.pages.clocks().preserved;
        stored.each_ref().map(|register| register.load(Relaxed))
    } else if let Ok(all) = call.thread.tracee.registers() {
        [
            all.rbx, all.rbp, all.r12, all.r13, all.r14, all.r15, all.rsp,
        ]
    } else {
        return Vec::new();
    };
    let stack = call.memory.read(top, STACK_LEN).unwrap_or_default();
    let words = stack.as_chunks().0.iter().copied().map(u32::from_ne_bytes);
    preserved
        .map(|register| register as u32)
        .into_iter()
        .chain(words)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_number_that_grows_by_a_steady_factor_remains_a_candidate() {
        for (name, series, remains) in [
            ("doubling", [8, 16, 32, 64, 128], true),
            (".NET", [1000, 1562, 2441, 3815, 5960], true),
            ("within tolerance", [10, 20, 40, 80, 175], true),
            ("beyond tolerance", [10, 20, 40, 80, 185], false),
            ("linear", [100, 200, 300, 400, 500], false),
            ("slow", [1000, 1250, 1562, 1953, 2441], false),
            ("too small", [2, 4, 8, 16, 32], false),
            ("too large", [2, 4, 8, 16, 32].map(|n| n << 23), false),
        ] {
            let mut calibration = Calibration::default();
            for value in series {
                calibration.add(&[1000, value]);
            }
            assert_eq!(calibration.candidates.len(), usize::from(remains), "{name}");
        }
    }
}
