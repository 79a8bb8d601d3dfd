//! The kinds of fault that a test file can name.

use std::time::Duration;

use steadfast_sim::fault::{Corruption, Episode, Fault, FaultKind, Target};

use super::strength::delay_up_to;
use crate::test_file::format::Text;
use crate::test_file::source::Mistake;

pub(super) const CRASH: Fault = Fault::Crash { wipe_disk: false };
pub(super) const CORRUPT: Random = Random::Fault(FaultKind::Corrupt);

/// The way in which a swarm draws a kind of fault.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Random {
    Fault(FaultKind),
    SlowDisk(SlowDisk),
}

/// A fault of [`Swarm::slow_disks`](steadfast_sim::fault::Swarm::slow_disks).
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum SlowDisk {
    Stall,
    Delay,
}

impl SlowDisk {
    /// Returns the kind of an episode, if it slows a disk.
    pub(super) fn of(episode: &Episode) -> Option<Self> {
        let Target::Link { from, .. } = episode.target else {
            return None;
        };
        if episode.target != Target::disk(from) {
            None
        } else if matches!(episode.fault, Fault::Delay(_)) {
            Some(Self::Delay)
        } else {
            Some(Self::Stall)
        }
    }
}

impl Random {
    pub(super) fn is_on_links(self) -> bool {
        matches!(self, Self::Fault(kind) if kind.is_on_links())
    }

    pub(super) const fn is_on_disk(self) -> bool {
        matches!(self, Self::SlowDisk(_))
    }
}

/// A kind of fault.
#[derive(Clone, Copy)]
pub(super) struct Kind {
    /// Its name in a test file.
    pub(super) name: &'static str,
    pub(super) random: Random,
    /// The fault of an entry in the `schedule` that has no `strength`.
    pub(super) scheduled: Fault,
}

impl Kind {
    const fn new(name: &'static str, random: Random, scheduled: Fault) -> Self {
        Self {
            name,
            random,
            scheduled,
        }
    }

    const fn of(name: &'static str, kind: FaultKind, scheduled: Fault) -> Self {
        Self::new(name, Random::Fault(kind), scheduled)
    }

    /// Returns the kind that a test file names.
    pub(super) fn parse(name: &Text) -> Result<Self, Mistake> {
        let found = KINDS
            .into_iter()
            .find(|kind| kind.name.eq_ignore_ascii_case(name.get_ref()));
        found.ok_or_else(|| Mistake::unknown(name, "kind of fault", &KINDS.map(|kind| kind.name)))
    }
}

// The default strengths that several kinds share.
const PROBABILITY: f64 = 0.2;
const WINDOW: Duration = Duration::from_millis(200);
const BYTES_PER_SECOND: u64 = 100_000;

/// All kinds, in the order in which an error lists them.
#[rustfmt::skip]
pub(super) const KINDS: [Kind; 27] = [
    Kind::of("crash", FaultKind::Crash, CRASH),
    Kind::of("crash_wiped", FaultKind::CrashWiped, Fault::Crash { wipe_disk: true }),
    Kind::of("kill", FaultKind::Kill, Fault::Kill),
    Kind::of("stop", FaultKind::Stop, Fault::Stop),
    Kind::of("pause", FaultKind::Pause, Fault::Pause),
    Kind::of("partition", FaultKind::Cut, Fault::Cut { in_flight: true }),
    Kind::of("drop", FaultKind::Drop, Fault::Drop { probability: PROBABILITY }),
    Kind::of("delay", FaultKind::Delay, delay_up_to(WINDOW)),
    Kind::of("clock_offset", FaultKind::ClockOffset, Fault::ClockOffset { offset_ms: 60_000 }),
    Kind::of("torn_tail", FaultKind::TornTail, Fault::TornTail),
    Kind::of("disk_error", FaultKind::DiskError, Fault::DiskError { probability: 0.1 }),
    Kind::of("disk_full", FaultKind::DiskFull, Fault::DiskFull),
    Kind::of("slow", FaultKind::Slow, Fault::Slow { factor: 10.0 }),
    Kind::of("hold", FaultKind::Hold, Fault::Hold),
    Kind::of("duplicate", FaultKind::Duplicate, Fault::Duplicate { probability: PROBABILITY }),
    Kind::of("reorder", FaultKind::Reorder,
        Fault::Reorder { probability: PROBABILITY, window: WINDOW }),
    Kind::of("clock_drift", FaultKind::ClockDrift, Fault::ClockDrift { rate_ppm: 100_000 }),
    Kind::of("corrupt", FaultKind::Corrupt, Fault::Corrupt(Corruption::FlipBit)),
    Kind::new("disk_stall", Random::SlowDisk(SlowDisk::Stall), Fault::Hold),
    Kind::new("disk_delay", Random::SlowDisk(SlowDisk::Delay), delay_up_to(WINDOW)),
    Kind::of("link_bandwidth", FaultKind::LinkBandwidth,
        Fault::LinkBandwidth { bytes_per_second: BYTES_PER_SECOND }),
    Kind::of("uplink_bandwidth", FaultKind::UplinkBandwidth,
        Fault::UplinkBandwidth { bytes_per_second: BYTES_PER_SECOND }),
    Kind::of("disk_throughput", FaultKind::DiskThroughput,
        Fault::DiskThroughput { bytes_per_second: BYTES_PER_SECOND }),
    Kind::of("reset", FaultKind::Reset, Fault::Reset),
    Kind::of("failed_write", FaultKind::FailedWrite, Fault::FailedWrite),
    Kind::of("failed_sync", FaultKind::FailedSync, Fault::FailedSync),
    Kind::of("split_segments", FaultKind::SplitSegments,
        Fault::SplitSegments { delay_max: WINDOW }),
];
