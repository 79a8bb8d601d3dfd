//! The supported faults.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::decoded::AnyFault;
use super::episode::Target;
use super::extended::ExtendedFault;

/// The distribution of the latency that [`Fault::Delay`] adds to messages or disk
/// operations.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Delay {
    /// Uniform between two bounds.
    Uniform {
        /// The minimum delay.
        min: Duration,
        /// The maximum delay.
        max: Duration,
    },
    /// Exponential, capped at ten times the mean.
    Exponential {
        /// The mean.
        mean: Duration,
    },
    /// Usually fast, occasionally slow.
    Bimodal {
        /// The usual delay.
        fast: Duration,
        /// The rare delay.
        slow: Duration,
        /// The probability of the slow delay, from 0 to 1.
        slow_probability: f64,
    },
}

/// A fault that can be injected. Message faults apply to the links of the episode's target;
/// node and disk faults apply to its nodes. [`Hold`](Self::Hold) and [`Delay`](Self::Delay)
/// can also target a disk; see [`Target::disk`].
///
/// Corruption of synced data, limited bandwidth and limited disk throughput are variants of
/// [`ExtendedFault`], which converts into this type; see [`extended`](Self::extended).
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(from = "AnyFault", into = "AnyFault")]
pub enum Fault {
    /// Messages are dropped at random.
    Drop {
        /// The probability per message, from 0 to 1.
        probability: f64,
    },
    /// Messages are delayed.
    Delay(Delay),
    /// Messages are duplicated at random. The duplicate arrives after the original.
    Duplicate {
        /// The probability per message, from 0 to 1.
        probability: f64,
    },
    /// Messages are delayed at random by up to `window`, so that later ones overtake them.
    Reorder {
        /// The probability per message, from 0 to 1.
        probability: f64,
        /// The maximum additional delay.
        window: Duration,
    },
    /// Messages are held until the episode ends, and then released in order.
    Hold,
    /// The target's links drop all messages: a partition. To isolate one node, prefer
    /// [`Test::partition`](crate::Test::partition).
    Cut {
        /// Whether messages already in flight are dropped too.
        in_flight: bool,
    },
    /// The node crashes, losing its memory and all unsynced data. It restarts as the next
    /// incarnation when the episode ends.
    Crash {
        /// Whether the whole disk is erased as well.
        wipe_disk: bool,
    },
    /// The node is paused, and resumes when the episode ends.
    Pause,
    /// The node is slow: its timers fire late and its outgoing messages are delayed.
    Slow {
        /// The slowdown factor, at least 1.
        factor: f64,
    },
    /// The node's wall clock jumps by an offset, and jumps back when the episode ends.
    ClockOffset {
        /// The offset in milliseconds. A negative offset moves the clock back.
        offset_ms: i64,
    },
    /// The node's clocks run faster or slower.
    ClockDrift {
        /// The drift in parts per million, from -900,000 to 900,000.
        rate_ppm: i64,
    },
    /// If the node crashes, part of each file's unsynced data survives (a torn tail): a
    /// prefix, or any subset of its pages. In [path-based files](crate::files), so does any
    /// subset of the directory entries. Without this fault, all unsynced data is lost.
    ///
    /// Appends through `Storage` have the same outcomes for data and length. While a file also has
    /// an unsynced `replace` or `remove`, a prefix of its changes survives.
    TornTail,
    /// The node's disk operations fail at random.
    DiskError {
        /// The probability per operation, from 0 to 1.
        probability: f64,
    },
    /// The node's disk is full.
    DiskFull,
}

impl Fault {
    pub(crate) const fn is_clock(&self) -> bool {
        matches!(self, Self::ClockOffset { .. } | Self::ClockDrift { .. })
    }

    /// Returns a one-word name for tables and traces.
    #[must_use]
    pub const fn word(&self) -> &'static str {
        match self.decode() {
            AnyFault::Drop { .. } => "drop",
            AnyFault::Delay(Delay::Uniform { .. }) => "delay_uniform",
            AnyFault::Delay(Delay::Exponential { .. }) => "delay_exponential",
            AnyFault::Delay(Delay::Bimodal { .. }) => "delay_bimodal",
            AnyFault::Duplicate { .. } => "duplicate",
            AnyFault::Reorder { .. } => "reorder",
            AnyFault::Hold => "hold",
            AnyFault::Cut { .. } => "cut",
            AnyFault::Crash { wipe_disk: false } => "crash",
            AnyFault::Crash { wipe_disk: true } => "crash_wiped",
            AnyFault::Pause => "pause",
            AnyFault::Slow { .. } => "slow",
            AnyFault::ClockOffset { .. } => "clock_offset",
            AnyFault::ClockDrift { .. } => "clock_drift",
            AnyFault::TornTail => "torn_tail",
            AnyFault::DiskError { .. } => "disk_error",
            AnyFault::DiskFull => "disk_full",
            AnyFault::Extended(extended) => extended.word(),
        }
    }

    /// Returns a one-word name for the fault on a target, which distinguishes, for example,
    /// held messages from a stalled disk.
    #[must_use]
    pub const fn word_on(&self, target: &Target) -> &'static str {
        if !target.is_disk() {
            self.word()
        } else if matches!(self, Self::Delay(_)) {
            "disk_delay"
        } else {
            "disk_stall"
        }
    }

    /// Returns whether the fault affects messages rather than nodes.
    pub(crate) const fn is_on_links(&self) -> bool {
        matches!(
            self.decode(),
            AnyFault::Drop { .. }
                | AnyFault::Delay(_)
                | AnyFault::Duplicate { .. }
                | AnyFault::Reorder { .. }
                | AnyFault::Hold
                | AnyFault::Cut { .. }
                | AnyFault::Extended(
                    ExtendedFault::LinkBandwidth { .. }
                        | ExtendedFault::Reset
                        | ExtendedFault::PortDelay { .. }
                )
        )
    }

    /// Returns whether the fault ends the node's program, and keeps it down while it is active.
    pub(crate) const fn ends_program(&self) -> bool {
        matches!(
            self.decode(),
            AnyFault::Crash { .. } | AnyFault::Extended(ExtendedFault::Stop | ExtendedFault::Kill)
        )
    }

    /// Returns whether the fault can excuse a failure or a delay. Fault points only select rare
    /// paths of correct behaviour, so all guarantees hold while they fire.
    pub(crate) const fn is_disruptive(&self) -> bool {
        !matches!(
            self.decode(),
            AnyFault::Extended(ExtendedFault::FaultPoints)
        )
    }

    /// Returns whether the fault damages synced data.
    pub(crate) const fn corrupts(&self) -> bool {
        matches!(self.decode(), AnyFault::Extended(ExtendedFault::Corrupt(_)))
    }

    /// Checks the parameters. The error holds the field, its value and its allowed range.
    pub(crate) fn validate(&self) -> Result<(), (&'static str, String, &'static str)> {
        let unit = |what, value: f64| {
            if (0.0..=1.0).contains(&value) {
                Ok(())
            } else {
                Err((what, value.to_string(), "from 0 to 1"))
            }
        };
        match self.decode() {
            AnyFault::Drop { probability }
            | AnyFault::Duplicate { probability }
            | AnyFault::Reorder { probability, .. }
            | AnyFault::DiskError { probability } => unit("probability", probability),
            AnyFault::Delay(Delay::Bimodal {
                slow_probability, ..
            }) => unit("slow_probability", slow_probability),
            AnyFault::Delay(Delay::Uniform { min, max }) if min > max => {
                Err(("min", format!("{min:?}"), "at most max"))
            }
            AnyFault::Slow { factor } if !(1.0..=1e6).contains(&factor) => {
                Err(("factor", factor.to_string(), "from 1 to 1000000"))
            }
            AnyFault::ClockDrift { rate_ppm } if rate_ppm.abs() > 900_000 => {
                Err(("rate_ppm", rate_ppm.to_string(), "from -900000 to 900000"))
            }
            AnyFault::Extended(extended) if extended.rate() == Some(0) => {
                Err(("bytes_per_second", "0".to_owned(), "at least 1"))
            }
            AnyFault::Delay(_)
            | AnyFault::Hold
            | AnyFault::Cut { .. }
            | AnyFault::Crash { .. }
            | AnyFault::Pause
            | AnyFault::Slow { .. }
            | AnyFault::ClockOffset { .. }
            | AnyFault::ClockDrift { .. }
            | AnyFault::TornTail
            | AnyFault::DiskFull
            | AnyFault::Extended(_) => Ok(()),
        }
    }
}
