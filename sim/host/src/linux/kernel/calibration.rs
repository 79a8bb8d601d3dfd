//! Recognizes a loop that measures its own speed.
//!
//! Such a loop multiplies its work until the clock shows a difference, and computation takes no
//! simulated time. Its CPU time is not repeatable, and the number of its readings does not
//! distinguish it from a busy thread. But it keeps a number that grows by the same factor from one
//! reading to the next but one. Only while there is such a number do the readings take time.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::call::Call;
use super::turn::is_reading_clock;
use crate::platform::memory::field;

/// The number of readings before each search. Most turns have fewer.
const DISTANCE: u32 = 8;

/// The number of consecutive samples in which a number must have grown by the same factor.
const SAMPLES: u32 = 5;

/// The range of that number. It excludes most hashes and addresses.
const NUMBERS: std::ops::Range<u32> = 4..1 << 28;

/// The least factor, and its greatest relative change. .NET adds a quarter with each reading.
const FACTOR_MIN: f64 = 1.4;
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
    /// It takes no time. The next one to observe is this many readings later, if any.
    Continue(Option<u32>),
    Pause(Duration),
}

impl Calibration {
    /// Ends a turn other than by a pause. `is_at_reading` means that it had too many readings.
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
        // A loop may read the clock both before and after its work.
        if self.pauses.is_multiple_of(2) {
            self.add(&sample(call));
        }
        if self.candidates.is_empty() {
            (self.samples, self.pauses) = (0, 0);
            return Verdict::Continue((!self.is_waiting).then_some(DISTANCE));
        } else if self.samples < SAMPLES {
            return Verdict::Continue(Some(2));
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
    let words = stack
        .chunks_exact(4)
        .map(|word| u32::from_ne_bytes(field(word, 0)));
    preserved
        .map(|register| register as u32)
        .into_iter()
        .chain(words)
        .collect()
}
