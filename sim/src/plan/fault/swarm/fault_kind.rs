//! The fault kinds that a swarm samples from.

use std::time::Duration;

use super::sampling::{log_uniform, one_of, signed, uniform};
use crate::fault::{Corruption, Delay, Fault};
use crate::plan::key::Key;

/// The lowest rate, in bytes per second.
const RATE_MIN: f64 = 1e5;

/// The ratio of the highest rate to the lowest.
const RATE_SPAN: f64 = 1e3;

/// The range of the longest delay of a segment's tail. It must outlast the timers of a program, so it
/// does not depend on the latency.
const TAIL_DELAY_LOW: Duration = Duration::from_millis(50);
const TAIL_DELAY_HIGH: Duration = Duration::from_millis(500);

/// A kind of fault, without its parameters.
// The position of a variant is part of random keys, so a new one goes at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum FaultKind {
    /// [`Fault::Drop`].
    Drop,
    /// [`Fault::Delay`], with any distribution.
    Delay,
    /// [`Fault::Duplicate`].
    Duplicate,
    /// [`Fault::Reorder`].
    Reorder,
    /// [`Fault::Hold`].
    Hold,
    /// [`Fault::Cut`]: links, partitions, isolation.
    Cut,
    /// [`Fault::Crash`] that keeps the disk.
    Crash,
    /// [`Fault::Crash`] that wipes the disk.
    CrashWiped,
    /// [`Fault::Pause`].
    Pause,
    /// [`Fault::Slow`].
    Slow,
    /// [`Fault::ClockOffset`].
    ClockOffset,
    /// [`Fault::ClockDrift`].
    ClockDrift,
    /// [`Fault::TornTail`].
    TornTail,
    /// [`Fault::DiskError`].
    DiskError,
    /// [`Fault::DiskFull`].
    DiskFull,
    /// [`Fault::Corrupt`], with any kind of damage.
    Corrupt,
    /// [`Fault::LinkBandwidth`].
    LinkBandwidth,
    /// [`Fault::UplinkBandwidth`].
    UplinkBandwidth,
    /// [`Fault::DiskThroughput`].
    DiskThroughput,
    /// [`Fault::Stop`].
    Stop,
    /// [`Fault::Kill`].
    Kill,
    /// [`Fault::StoreErrors`].
    StoreErrors,
    /// [`Fault::FaultPoints`].
    FaultPoints,
    /// [`Fault::Reset`].
    Reset,
    /// [`Fault::FailedWrite`].
    FailedWrite,
    /// [`Fault::FailedSync`].
    FailedSync,
    /// [`Fault::LowLimits`].
    LowLimits,
    /// [`Fault::SplitSegments`]. It is in no group.
    SplitSegments,
}

impl FaultKind {
    /// The message faults.
    pub const MESSAGES: &'static [Self] = &[
        Self::Drop,
        Self::Delay,
        Self::Duplicate,
        Self::Reorder,
        Self::Hold,
        Self::Cut,
    ];

    /// The node faults that preserve the disk.
    pub const NODES: &'static [Self] = &[Self::Crash, Self::Pause, Self::Slow];

    /// The clock faults.
    ///
    /// # Platform support
    ///
    /// The build script of `steadfast-sim` redirects libc's clock functions with a short linker
    /// script. It needs no flags, and works on Linux with LLD, GNU ld, gold and mold. Outside a
    /// simulation, the functions return the machine's time.
    ///
    /// On macOS, or with a linker that ignores the script, `SystemTime` and `std::time::Instant`
    /// follow simulated time but no clock fault reaches them. A `steadfast_sim::test` whose seeds
    /// plan a clock fault then fails before its first run and states the reason. Scenarios that
    /// run through `Sweep` or the `steadfast` command are not checked.
    ///
    /// If the code under test reads neither clock, or your linker rejects the script, set
    /// `STEADFAST_STD_CLOCKS=off` when you build. This omits the script and the check. Without the
    /// script, a loop that spins on either clock never ends, and `thread::Builder::spawn` panics.
    pub const CLOCKS: &'static [Self] = &[Self::ClockOffset, Self::ClockDrift];

    /// The disk faults.
    pub const DISKS: &'static [Self] = &[
        Self::CrashWiped,
        Self::TornTail,
        Self::DiskError,
        Self::DiskFull,
    ];

    /// The remaining kinds, except for [`SplitSegments`](Self::SplitSegments). Later releases may add
    /// to them, which changes the generated faults.
    pub const OTHERS: &'static [Self] = &[
        Self::Corrupt,
        Self::LinkBandwidth,
        Self::UplinkBandwidth,
        Self::DiskThroughput,
        Self::Stop,
        Self::Kill,
        Self::StoreErrors,
        Self::FaultPoints,
        Self::Reset,
        Self::FailedWrite,
        Self::FailedSync,
        Self::LowLimits,
    ];

    /// Returns whether the kind affects the links of its target, rather than its nodes.
    #[must_use]
    pub fn is_on_links(self) -> bool {
        Self::MESSAGES.contains(&self)
            || matches!(
                self,
                Self::LinkBandwidth | Self::Reset | Self::SplitSegments
            )
    }

    /// Samples the parameters of a fault. Most are log-uniform, so that mild and severe faults
    /// are both common. `delay_max` is the maximum fault-free delay of a message.
    pub(crate) fn sample(self, key: Key, delay_max: Duration) -> Fault {
        let rate = || (RATE_MIN * RATE_SPAN.powf(key.unit())) as u64;
        match self {
            Self::Drop => Fault::Drop {
                probability: probability(key, 0.005, 0.7),
            },
            Self::Delay => Fault::Delay(delay(key, delay_max)),
            Self::Duplicate => Fault::Duplicate {
                probability: probability(key, 0.01, 0.8),
            },
            Self::Reorder => Fault::Reorder {
                probability: probability(key, 0.01, 0.8),
                window: scaled_delay(key, delay_max, 50),
            },
            Self::Hold => Fault::Hold,
            Self::Cut => Fault::Cut {
                in_flight: key.chance(0.5),
            },
            Self::Crash => Fault::Crash { wipe_disk: false },
            Self::CrashWiped => Fault::Crash { wipe_disk: true },
            Self::Pause => Fault::Pause,
            Self::Slow => Fault::Slow {
                factor: 1.2 * (50.0_f64 / 1.2).powf(key.unit()),
            },
            Self::ClockOffset => Fault::ClockOffset {
                offset_ms: signed(key.with(1), 10, 86_400_000),
            },
            Self::ClockDrift => Fault::ClockDrift {
                rate_ppm: signed(key.with(1), 10, 200_000),
            },
            Self::TornTail => Fault::TornTail,
            Self::DiskError => Fault::DiskError {
                probability: probability(key, 0.005, 0.5),
            },
            Self::DiskFull => Fault::DiskFull,
            Self::Corrupt => Fault::Corrupt(*one_of(key, Corruption::ALL)),
            Self::LinkBandwidth => Fault::LinkBandwidth {
                bytes_per_second: rate(),
            },
            Self::UplinkBandwidth => Fault::UplinkBandwidth {
                bytes_per_second: rate(),
            },
            Self::DiskThroughput => Fault::DiskThroughput {
                bytes_per_second: rate(),
            },
            Self::Stop => Fault::Stop,
            Self::Kill => Fault::Kill,
            Self::StoreErrors => Fault::StoreErrors,
            Self::FaultPoints => Fault::FaultPoints,
            Self::Reset => Fault::Reset,
            Self::FailedWrite => Fault::FailedWrite,
            Self::FailedSync => Fault::FailedSync,
            Self::LowLimits => Fault::LowLimits,
            Self::SplitSegments => Fault::SplitSegments {
                delay_max: log_uniform(key, TAIL_DELAY_LOW, TAIL_DELAY_HIGH),
            },
        }
    }
}

fn delay(key: Key, delay_max: Duration) -> Delay {
    match key.with(2).below(3) {
        0 => {
            let max = scaled_delay(key, delay_max, 100);
            let min = uniform(key.with(3), Duration::ZERO, max);
            Delay::Uniform { min, max }
        }
        1 => Delay::Exponential {
            mean: scaled_delay(key, delay_max, 50),
        },
        _ => Delay::Bimodal {
            fast: Duration::ZERO,
            slow: scaled_delay(key, delay_max, 500),
            slow_probability: probability(key, 0.005, 0.3),
        },
    }
}

fn probability(key: Key, lower: f64, upper: f64) -> f64 {
    lower * (upper / lower).powf(key.unit())
}

/// Samples a delay between one and `upper` times the maximum fault-free delay.
fn scaled_delay(key: Key, delay_max: Duration, upper: u32) -> Duration {
    log_uniform(key.with(1), delay_max, delay_max * upper)
}
