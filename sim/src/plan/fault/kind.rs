//! The supported faults.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::episode::Target;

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

/// The damage that [`Fault::Corrupt`] does to a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Corruption {
    /// One bit is inverted.
    FlipBit,
    /// One aligned page of 4 KiB is filled with zeros.
    ZeroPage,
    /// The file is shortened, in half of the cases to its exact length at an earlier sync.
    Truncate,
    /// The file is deleted.
    RemoveFile,
}

impl Corruption {
    /// All kinds of damage.
    pub const ALL: &[Self] = &[
        Self::FlipBit,
        Self::ZeroPage,
        Self::Truncate,
        Self::RemoveFile,
    ];
}

/// A fault that can be injected. Message faults apply to the links of the episode's target;
/// node and disk faults apply to its nodes. [`Hold`](Self::Hold) and [`Delay`](Self::Delay)
/// can also target a disk; see [`Target::disk`].
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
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
    /// The synced data of one file on the node is damaged when the episode starts, whether
    /// the node is up or down. The end of the episode does not repair it.
    ///
    /// The seed chooses the file and the position, and favors recently synced bytes. A note
    /// in the trace describes the damage.
    Corrupt(Corruption),
    /// Each of the target's links transmits one message at a time, in order, at this rate.
    /// Queued messages are delivered when the episode ends.
    ///
    /// Shrinking a scenario raises the rate for as long as the run still fails.
    LinkBandwidth {
        /// The rate of each directed link, at least 1.
        bytes_per_second: u64,
    },
    /// Like [`LinkBandwidth`](Self::LinkBandwidth), but all messages that the node sends to
    /// other hosts share one queue.
    UplinkBandwidth {
        /// The rate of the node's uplink, at least 1.
        bytes_per_second: u64,
    },
    /// The node's reads, writes and syncs take additional time in proportion to their size.
    /// Concurrent operations share the rate equally.
    DiskThroughput {
        /// The rate of the node's disk, at least 1.
        bytes_per_second: u64,
    },
    /// The node's program is stopped gracefully, as by a service manager: it receives the
    /// termination signal, and its processes are stopped within the plan's stop limit. It
    /// starts again when it has exited and the episode has ended.
    ///
    /// Processes that exceed the system's `stop_limit` or the plan's `limits.stop` are killed,
    /// which the trace notes. To schedule this fault, prefer
    /// [`Test::restart`](crate::Test::restart).
    Stop,
    /// The node's program is killed, but its machine stays up: unsynced data remains in the
    /// page cache, and its connections are closed. It starts again when the episode ends.
    Kill,
    /// The node's requests to a memory or Raft `Store` fail at
    /// random. They are rejected as unavailable, or fail with an unknown outcome, whether
    /// applied or not. Watches fail as unavailable or compacted.
    ///
    /// A request with an unknown outcome may also be applied after later requests, and watches may
    /// lag. The fault also affects the store of a simulated etcd member.
    StoreErrors,
    /// A random subset of the node's [fault points](steadfast_base::runtime::Observer::fault_point)
    /// fires. Those of the library shrink its batches, so that rare paths run often.
    ///
    /// The library's points also shrink its queues, shorten its backoffs, and force
    /// retransmissions and fallbacks. They change no documented timeout. Each point has its own
    /// probability, and the trace notes the first time that it fires.
    FaultPoints,
    /// The TCP connections on the target's links are reset while both ends stay up, as by a load
    /// balancer. Until the episode ends, one in five segments with data is then lost and resets its
    /// connection too.
    ///
    /// It is not in `FaultKind::MESSAGES`, under which a program need not reconnect. Add it to a
    /// swarm with `.and(&[FaultKind::Reset])`.
    Reset,
    /// The node's writes to files fail with `EIO`. If one has failed, the node crashes and starts
    /// again when the episode ends, which exposes an ignored error. Its program may exit in between.
    FailedWrite,
    /// Like [`FailedWrite`](Self::FailedWrite), for the syncs of files and directories.
    FailedSync,
    /// On the target's links, the data for half of the destination ports is delayed, so that one
    /// protocol overtakes another. The seed chooses the ports.
    PortDelay {
        /// The additional delay.
        milliseconds: u64,
    },
    /// A random subset of the library's budgets shrinks to a few requests, and of its fixed time
    /// limits to a tenth or less. An ordinary workload then gets the errors of an overload, such as
    /// `TooManyInFlight`, whose messages may still name the usual bound.
    ///
    /// The budgets are those of processes, calls to supervisors, timers, reminders, waiters for a
    /// name, the store's requests, watches and quota, sessions, lock requests and remote waits. The
    /// subset is the same on all nodes of the target. Mailboxes and the timeouts that the program sets
    /// are unchanged. The fault is effective once a lowered limit is applied, even without a refusal.
    ///
    /// A full store rejects each transaction that contains a put, as etcd does. A worker that
    /// panics on such an error is restarted, so the test needs an assertion or an obligation to fail.
    LowLimits,
    /// Each TCP segment on the target's links is split at a random byte, and its tail arrives late.
    /// This exposes code that expects a small message to arrive at once, such as a `read_exact` that
    /// `select!` cancels. Datagrams and the messages of the Steadfast runtime are unaffected.
    ///
    /// The delay of each tail is log-uniform, from a ten-thousandth of `delay_max` up to it. Later
    /// segments can overtake a tail, and a retransmission can replace it.
    SplitSegments {
        /// The maximum delay of a tail.
        delay_max: Duration,
    },
}

impl Fault {
    pub(crate) const fn is_clock(&self) -> bool {
        matches!(self, Self::ClockOffset { .. } | Self::ClockDrift { .. })
    }

    /// Returns a one-word name for tables and traces.
    #[must_use]
    pub const fn word(&self) -> &'static str {
        match self {
            Self::Drop { .. } => "drop",
            Self::Delay(Delay::Uniform { .. }) => "delay_uniform",
            Self::Delay(Delay::Exponential { .. }) => "delay_exponential",
            Self::Delay(Delay::Bimodal { .. }) => "delay_bimodal",
            Self::Duplicate { .. } => "duplicate",
            Self::Reorder { .. } => "reorder",
            Self::Hold => "hold",
            Self::Cut { .. } => "cut",
            Self::Crash { wipe_disk: false } => "crash",
            Self::Crash { wipe_disk: true } => "crash_wiped",
            Self::Pause => "pause",
            Self::Slow { .. } => "slow",
            Self::ClockOffset { .. } => "clock_offset",
            Self::ClockDrift { .. } => "clock_drift",
            Self::TornTail => "torn_tail",
            Self::DiskError { .. } => "disk_error",
            Self::DiskFull => "disk_full",
            Self::Corrupt(Corruption::FlipBit) => "flip_bit",
            Self::Corrupt(Corruption::ZeroPage) => "zero_page",
            Self::Corrupt(Corruption::Truncate) => "truncate_file",
            Self::Corrupt(Corruption::RemoveFile) => "remove_file",
            Self::LinkBandwidth { .. } => "link_bandwidth",
            Self::UplinkBandwidth { .. } => "uplink_bandwidth",
            Self::DiskThroughput { .. } => "disk_throughput",
            Self::Stop => "stop",
            Self::Kill => "kill",
            Self::StoreErrors => "store_errors",
            Self::FaultPoints => "fault_points",
            Self::Reset => "reset",
            Self::FailedWrite => "failed_write",
            Self::FailedSync => "failed_sync",
            Self::PortDelay { .. } => "port_delay",
            Self::LowLimits => "low_limits",
            Self::SplitSegments { .. } => "split_segments",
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
            self,
            Self::Drop { .. }
                | Self::Delay(_)
                | Self::Duplicate { .. }
                | Self::Reorder { .. }
                | Self::Hold
                | Self::Cut { .. }
                | Self::LinkBandwidth { .. }
                | Self::Reset
                | Self::PortDelay { .. }
                | Self::SplitSegments { .. }
        )
    }

    /// Returns whether the fault ends the node's program, and keeps it down while it is active.
    pub(crate) const fn ends_program(&self) -> bool {
        matches!(self, Self::Crash { .. } | Self::Stop | Self::Kill)
    }

    /// Returns whether the fault can excuse a failure or a delay. Fault points only select rare
    /// paths of correct behaviour, so all guarantees hold while they fire.
    pub(crate) const fn is_disruptive(&self) -> bool {
        !matches!(self, Self::FaultPoints)
    }

    /// Returns whether the fault damages synced data.
    pub(crate) const fn corrupts(&self) -> bool {
        matches!(self, Self::Corrupt(_))
    }

    /// Returns the rate in bytes per second, if the fault has one.
    pub(crate) fn rate(mut self) -> Option<u64> {
        self.rate_mut().copied()
    }

    /// Replaces the rate, if the fault has one.
    pub(crate) const fn with_rate(mut self, bytes_per_second: u64) -> Self {
        if let Some(rate) = self.rate_mut() {
            *rate = bytes_per_second;
        }
        self
    }

    const fn rate_mut(&mut self) -> Option<&mut u64> {
        let (Self::LinkBandwidth { bytes_per_second }
        | Self::UplinkBandwidth { bytes_per_second }
        | Self::DiskThroughput { bytes_per_second }) = self
        else {
            return None;
        };
        Some(bytes_per_second)
    }

    /// Checks the parameters. The error holds the field, its value and its allowed range.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "most faults have no invalid values"
    )]
    pub(crate) fn validate(&self) -> Result<(), (&'static str, String, &'static str)> {
        let unit = |what, value: f64| {
            if (0.0..=1.0).contains(&value) {
                Ok(())
            } else {
                Err((what, value.to_string(), "from 0 to 1"))
            }
        };
        match *self {
            Self::Drop { probability }
            | Self::Duplicate { probability }
            | Self::Reorder { probability, .. }
            | Self::DiskError { probability } => unit("probability", probability),
            Self::Delay(Delay::Bimodal {
                slow_probability, ..
            }) => unit("slow_probability", slow_probability),
            Self::Delay(Delay::Uniform { min, max }) if min > max => {
                Err(("min", format!("{min:?}"), "at most max"))
            }
            Self::Slow { factor } if !(1.0..=1e6).contains(&factor) => {
                Err(("factor", factor.to_string(), "from 1 to 1000000"))
            }
            Self::ClockDrift { rate_ppm } if rate_ppm.abs() > 900_000 => {
                Err(("rate_ppm", rate_ppm.to_string(), "from -900000 to 900000"))
            }
            _ if self.rate() == Some(0) => Err(("bytes_per_second", "0".to_owned(), "at least 1")),
            _ => Ok(()),
        }
    }
}

/// An example of the faults with each [word](Fault::word), and their description in `steadfast list`.
pub const FAULTS: &[(Fault, &str)] = &[
    (Fault::Drop { probability: 0.5 }, "messages are lost"),
    (
        Fault::Delay(Delay::Uniform {
            min: Duration::ZERO,
            max: Duration::ZERO,
        }),
        "messages are delayed, with a uniform distribution",
    ),
    (
        Fault::Delay(Delay::Exponential {
            mean: Duration::ZERO,
        }),
        "messages are delayed, with an exponential distribution",
    ),
    (
        Fault::Delay(Delay::Bimodal {
            fast: Duration::ZERO,
            slow: Duration::ZERO,
            slow_probability: 0.5,
        }),
        "most messages are fast, some are slow",
    ),
    (
        Fault::Duplicate { probability: 0.5 },
        "messages arrive twice",
    ),
    (
        Fault::Reorder {
            probability: 0.5,
            window: Duration::ZERO,
        },
        "messages are reordered",
    ),
    (Fault::Hold, "messages are held, then all released in order"),
    (
        Fault::Cut { in_flight: true },
        "a one-way or two-way network partition",
    ),
    (
        Fault::Crash { wipe_disk: false },
        "the node crashes and loses unsynced data",
    ),
    (
        Fault::Crash { wipe_disk: true },
        "the node crashes and loses its disk",
    ),
    (Fault::Pause, "the node is paused"),
    (
        Fault::Slow { factor: 2.0 },
        "timers fire late and messages are sent late",
    ),
    (Fault::ClockOffset { offset_ms: 0 }, "the wall clock jumps"),
    (
        Fault::ClockDrift { rate_ppm: 0 },
        "the clocks run faster or slower",
    ),
    (
        Fault::TornTail,
        "part of an unsynced write survives a crash",
    ),
    (
        Fault::DiskError { probability: 0.5 },
        "disk operations fail",
    ),
    (Fault::DiskFull, "the disk is full"),
    (
        Fault::Corrupt(Corruption::FlipBit),
        "one bit of synced data is inverted",
    ),
    (
        Fault::Corrupt(Corruption::ZeroPage),
        "one page of synced data is zeroed",
    ),
    (
        Fault::Corrupt(Corruption::Truncate),
        "a synced file loses its end",
    ),
    (
        Fault::Corrupt(Corruption::RemoveFile),
        "a synced file disappears",
    ),
    (
        Fault::LinkBandwidth {
            bytes_per_second: 1,
        },
        "messages queue for a slow link",
    ),
    (
        Fault::UplinkBandwidth {
            bytes_per_second: 1,
        },
        "all messages of a node queue for one slow uplink",
    ),
    (
        Fault::DiskThroughput {
            bytes_per_second: 1,
        },
        "disk operations take time in proportion to their size",
    ),
    (Fault::Stop, "the program stops gracefully and starts again"),
    (
        Fault::Kill,
        "the program is killed, and its unsynced data stays in the page cache",
    ),
    (
        Fault::StoreErrors,
        "requests to the store fail or have an unknown outcome",
    ),
    (
        Fault::FaultPoints,
        "code takes its rare paths, such as those of full batches",
    ),
    (
        Fault::Reset,
        "TCP connections are reset while both ends stay up",
    ),
    (
        Fault::FailedWrite,
        "writes to files fail, and then the node crashes",
    ),
    (Fault::FailedSync, "syncs fail, and then the node crashes"),
    (
        Fault::PortDelay { milliseconds: 1 },
        "the data for some ports is delayed, so that protocols race",
    ),
    (
        Fault::LowLimits,
        "the library's budgets and time limits shrink, so that it refuses requests",
    ),
    (
        Fault::SplitSegments {
            delay_max: Duration::ZERO,
        },
        "TCP segments are split at any byte, and their tails are delayed",
    ),
];
