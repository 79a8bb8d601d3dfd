//! Detects loops that spin on a clock, which otherwise does not advance during a poll.
//!
//! A *site* spins if it reads the same time too often. Sites are distinguished by their stack depth,
//! which keeps a loop's count apart from the reads of loggers and allocators: the seed does not
//! determine those.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};

/// The reads that identify a run's first spin. A run that stays below this is unaffected.
const READS_FIRST: u32 = 250_000;

/// The reads that identify a spin at each further site.
const READS_FURTHER: u32 = 25_000;

/// Replaces both for the monotonic clock, which loggers rarely read. A lock may do thousands of
/// turns between two reads.
const READS_EARLY: u32 = 2_048;

/// The reads per step at a site that has spun before.
const READS_PER_STEP: u32 = 32;

/// The bounds of a step, in nanoseconds. A read then takes about as long as a real one, so a loop
/// that only takes timestamps expires no timeout.
const STEP_MIN: u64 = 1_000;
const STEP_MAX: u64 = 4_000;

/// A step is the time that the poll has spun, divided by this.
const STEP_DIVISOR: u64 = 4;

const SITES: usize = 512;
const FRAME_ALIGNMENT: usize = 16;

#[derive(Default)]
struct Site {
    /// The time of its last read, and its number of reads at that time.
    time: AtomicU64,
    reads: AtomicU32,
    has_spun: AtomicBool,
}

/// The clock reads of a run. Plain loads and stores suffice because a run is single-threaded.
pub(crate) struct SpinDetector {
    sites: Box<[Site]>,
    has_spun: AtomicBool,
}

impl SpinDetector {
    pub(crate) fn new() -> Self {
        Self {
            sites: (0..SITES).map(|_| Site::default()).collect(),
            has_spun: AtomicBool::new(false),
        }
    }

    /// Counts a read of `now`. If the caller spins, returns the later time that it reads instead.
    pub(crate) fn on_read(&self, poll_start: u64, now: u64, is_early: bool) -> Option<u64> {
        let stack_address = (&raw const now).addr();
        let site = &self.sites[stack_address / FRAME_ALIGNMENT % SITES];
        let is_repeated = site.time.load(Relaxed) == now;
        let reads = if is_repeated {
            site.reads.load(Relaxed) + 1
        } else {
            0
        };
        site.time.store(now, Relaxed);
        site.reads.store(reads, Relaxed);
        let limit = match (self.has_spun.load(Relaxed), site.has_spun.load(Relaxed)) {
            (_, false) if is_early => READS_EARLY,
            (false, _) => READS_FIRST,
            (true, false) => READS_FURTHER,
            (true, true) => READS_PER_STEP,
        };
        if reads < limit {
            return None;
        }
        self.has_spun.store(true, Relaxed);
        site.has_spun.store(true, Relaxed);
        Some(now + ((now - poll_start) / STEP_DIVISOR).clamp(STEP_MIN, STEP_MAX))
    }
}
