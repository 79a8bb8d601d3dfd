//! The extensible set of faults, and its representation in [`Fault`].
//!
//! Every type between a plan and its faults is exhaustive, so none can gain a variant or a
//! field. An extended fault is therefore packed into values of [`Fault::Reorder`] that are
//! not valid reorderings. Only this file knows the packing: the simulator matches on the
//! result of `Fault::decode`, which is also the serialized and debug form.
//!
//! A separate list of faults beside the plan would not work: `Capsule`, `PlannedRun` and
//! `run_plan` could not carry it, so replays would silently lose faults.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::kind::Fault;

/// A fault from the set that can grow in later releases. Convert it into a [`Fault`] to use
/// it in an episode, with any target and trigger.
///
/// ```
/// use std::time::Duration;
/// use steadfast_sim::fault::{Episode, ExtendedFault, Target};
///
/// let ten_megabits = ExtendedFault::LinkBandwidth { bytes_per_second: 1_250_000 };
/// let time = Duration::from_secs(1)..Duration::from_secs(5);
/// let slow = Episode::during(ten_megabits.into(), Target::All, time);
/// assert_eq!(slow.fault.extended(), Some(ten_megabits));
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub enum ExtendedFault {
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
    /// The node's requests to a memory or Raft [`Store`](steadfast::store::Store) fail at
    /// random. They are rejected as unavailable, or fail with an unknown outcome, whether
    /// applied or not. Watches fail as unavailable or compacted.
    ///
    /// A request with an unknown outcome may also be applied after later requests, and watches may
    /// lag. The fault also affects the store of a simulated etcd member.
    StoreErrors,
    /// A random subset of the node's [fault points](steadfast::runtime::Observer::fault_point)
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
    /// swarm with `.extended(2.0, &[ExtendedFaultKind::Reset])`.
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
}

/// The damage that [`ExtendedFault::Corrupt`] does to a file.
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

/// An [`ExtendedFault`] without its parameters, for generating random faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExtendedFaultKind {
    /// [`ExtendedFault::Corrupt`], with any kind of damage.
    Corrupt,
    /// [`ExtendedFault::LinkBandwidth`].
    LinkBandwidth,
    /// [`ExtendedFault::UplinkBandwidth`].
    UplinkBandwidth,
    /// [`ExtendedFault::DiskThroughput`].
    DiskThroughput,
    /// [`ExtendedFault::Stop`].
    Stop,
    /// [`ExtendedFault::Kill`].
    Kill,
    /// [`ExtendedFault::StoreErrors`].
    StoreErrors,
    /// [`ExtendedFault::FaultPoints`].
    FaultPoints,
    /// [`ExtendedFault::Reset`].
    Reset,
    /// [`ExtendedFault::FailedWrite`].
    FailedWrite,
    /// [`ExtendedFault::FailedSync`].
    FailedSync,
    /// [`ExtendedFault::LowLimits`].
    LowLimits,
}

impl ExtendedFaultKind {
    /// All kinds. Later releases may add to them, which changes the generated faults.
    pub const ALL: &[Self] = &[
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
}

/// The probability that represents tag 0. It is far from any value that a mistake produces.
const FIRST_TAG: f64 = -1e12;

impl ExtendedFault {
    pub(crate) const fn word(self) -> &'static str {
        match self {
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
        }
    }

    /// Returns the rate in bytes per second, if the fault has one.
    pub(crate) const fn rate(self) -> Option<u64> {
        match self {
            Self::Corrupt(_)
            | Self::Stop
            | Self::Kill
            | Self::StoreErrors
            | Self::FaultPoints
            | Self::Reset
            | Self::FailedWrite
            | Self::FailedSync
            | Self::LowLimits
            | Self::PortDelay { .. } => None,
            Self::LinkBandwidth { bytes_per_second }
            | Self::UplinkBandwidth { bytes_per_second }
            | Self::DiskThroughput { bytes_per_second } => Some(bytes_per_second),
        }
    }

    /// Replaces the rate, if the fault has one.
    pub(crate) const fn with_rate(self, bytes_per_second: u64) -> Self {
        match self {
            Self::Corrupt(_)
            | Self::Stop
            | Self::Kill
            | Self::StoreErrors
            | Self::FaultPoints
            | Self::Reset
            | Self::FailedWrite
            | Self::FailedSync
            | Self::LowLimits
            | Self::PortDelay { .. } => self,
            Self::LinkBandwidth { .. } => Self::LinkBandwidth { bytes_per_second },
            Self::UplinkBandwidth { .. } => Self::UplinkBandwidth { bytes_per_second },
            Self::DiskThroughput { .. } => Self::DiskThroughput { bytes_per_second },
        }
    }

    /// Converts this into a [`Fault`], like `into` but usable in constants.
    #[must_use]
    pub const fn to_fault(self) -> Fault {
        let (tag, parameter): (u8, u64) = match self {
            Self::Corrupt(corruption) => (0, corruption as u64),
            Self::LinkBandwidth { bytes_per_second } => (1, bytes_per_second),
            Self::UplinkBandwidth { bytes_per_second } => (2, bytes_per_second),
            Self::DiskThroughput { bytes_per_second } => (3, bytes_per_second),
            Self::Stop => (4, 0),
            Self::Kill => (5, 0),
            Self::StoreErrors => (6, 0),
            Self::FaultPoints => (7, 0),
            Self::Reset => (8, 0),
            Self::FailedWrite => (9, 0),
            Self::FailedSync => (10, 0),
            Self::PortDelay { milliseconds } => (11, milliseconds),
            Self::LowLimits => (12, 0),
        };
        Fault::Reorder {
            probability: FIRST_TAG - tag as f64,
            window: Duration::from_secs(parameter),
        }
    }
}

impl From<ExtendedFault> for Fault {
    fn from(fault: ExtendedFault) -> Self {
        fault.to_fault()
    }
}

impl Fault {
    /// Returns the extended fault that this value was converted from, if any.
    ///
    /// Call this before matching on a fault that may be an extended one: a `match` sees it
    /// as a [`Reorder`](Self::Reorder) with a negative probability.
    #[must_use]
    pub const fn extended(&self) -> Option<ExtendedFault> {
        let Self::Reorder {
            probability,
            window,
        } = *self
        else {
            return None;
        };
        let tag = (FIRST_TAG - probability) as u8;
        if probability != FIRST_TAG - tag as f64 {
            return None;
        }
        Some(match (tag, window.as_secs()) {
            (0, index) if index < Corruption::ALL.len() as u64 => {
                ExtendedFault::Corrupt(Corruption::ALL[index as usize])
            }
            (1, bytes_per_second) => ExtendedFault::LinkBandwidth { bytes_per_second },
            (2, bytes_per_second) => ExtendedFault::UplinkBandwidth { bytes_per_second },
            (3, bytes_per_second) => ExtendedFault::DiskThroughput { bytes_per_second },
            (4, 0) => ExtendedFault::Stop,
            (5, 0) => ExtendedFault::Kill,
            (6, 0) => ExtendedFault::StoreErrors,
            (7, 0) => ExtendedFault::FaultPoints,
            (8, 0) => ExtendedFault::Reset,
            (9, 0) => ExtendedFault::FailedWrite,
            (10, 0) => ExtendedFault::FailedSync,
            (11, milliseconds) => ExtendedFault::PortDelay { milliseconds },
            (12, 0) => ExtendedFault::LowLimits,
            _ => return None,
        })
    }
}
