//! The kinds of fault that a test file can name.

use std::time::Duration;

use steadfast_sim::fault::{
    Corruption, Episode, ExtendedFault, ExtendedFaultKind, Fault, FaultKind, Target,
};

use super::strength::delay_up_to;
use crate::test_file::format::Text;
use crate::test_file::source::Mistake;

pub(super) const CRASH: Fault = Fault::Crash { wipe_disk: false };
pub(super) const CORRUPT: Random = Random::Extended(ExtendedFaultKind::Corrupt);

/// The way in which a swarm draws a kind of fault.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Random {
    Basic(FaultKind),
    Extended(ExtendedFaultKind),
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
        matches!(
            self,
            Self::Extended(ExtendedFaultKind::LinkBandwidth | ExtendedFaultKind::Reset)
        ) || matches!(self, Self::Basic(kind) if FaultKind::MESSAGES.contains(&kind))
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

    const fn basic(name: &'static str, kind: FaultKind, scheduled: Fault) -> Self {
        Self::new(name, Random::Basic(kind), scheduled)
    }

    const fn extended(
        name: &'static str,
        kind: ExtendedFaultKind,
        scheduled: ExtendedFault,
    ) -> Self {
        Self::new(name, Random::Extended(kind), scheduled.to_fault())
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
pub(super) const KINDS: [Kind; 26] = [
    Kind::basic("crash", FaultKind::Crash, CRASH),
    Kind::basic("crash_wiped", FaultKind::CrashWiped, Fault::Crash { wipe_disk: true }),
    Kind::extended("kill", ExtendedFaultKind::Kill, ExtendedFault::Kill),
    Kind::extended("stop", ExtendedFaultKind::Stop, ExtendedFault::Stop),
    Kind::basic("pause", FaultKind::Pause, Fault::Pause),
    Kind::basic("partition", FaultKind::Cut, Fault::Cut { in_flight: true }),
    Kind::basic("drop", FaultKind::Drop, Fault::Drop { probability: PROBABILITY }),
    Kind::basic("delay", FaultKind::Delay, delay_up_to(WINDOW)),
    Kind::basic("clock_offset", FaultKind::ClockOffset, Fault::ClockOffset { offset_ms: 60_000 }),
    Kind::basic("torn_tail", FaultKind::TornTail, Fault::TornTail),
    Kind::basic("disk_error", FaultKind::DiskError, Fault::DiskError { probability: 0.1 }),
    Kind::basic("disk_full", FaultKind::DiskFull, Fault::DiskFull),
    Kind::basic("slow", FaultKind::Slow, Fault::Slow { factor: 10.0 }),
    Kind::basic("hold", FaultKind::Hold, Fault::Hold),
    Kind::basic("duplicate", FaultKind::Duplicate, Fault::Duplicate { probability: PROBABILITY }),
    Kind::basic("reorder", FaultKind::Reorder,
        Fault::Reorder { probability: PROBABILITY, window: WINDOW }),
    Kind::basic("clock_drift", FaultKind::ClockDrift, Fault::ClockDrift { rate_ppm: 100_000 }),
    Kind::extended("corrupt", ExtendedFaultKind::Corrupt, ExtendedFault::Corrupt(Corruption::FlipBit)),
    Kind::new("disk_stall", Random::SlowDisk(SlowDisk::Stall), Fault::Hold),
    Kind::new("disk_delay", Random::SlowDisk(SlowDisk::Delay), delay_up_to(WINDOW)),
    Kind::extended("link_bandwidth", ExtendedFaultKind::LinkBandwidth,
        ExtendedFault::LinkBandwidth { bytes_per_second: BYTES_PER_SECOND }),
    Kind::extended("uplink_bandwidth", ExtendedFaultKind::UplinkBandwidth,
        ExtendedFault::UplinkBandwidth { bytes_per_second: BYTES_PER_SECOND }),
    Kind::extended("disk_throughput", ExtendedFaultKind::DiskThroughput,
        ExtendedFault::DiskThroughput { bytes_per_second: BYTES_PER_SECOND }),
    Kind::extended("reset", ExtendedFaultKind::Reset, ExtendedFault::Reset),
    Kind::extended("failed_write", ExtendedFaultKind::FailedWrite, ExtendedFault::FailedWrite),
    Kind::extended("failed_sync", ExtendedFaultKind::FailedSync, ExtendedFault::FailedSync),
];
