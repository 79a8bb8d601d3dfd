//! The fault descriptions that `list` prints.

use std::time::Duration;

use steadfast_sim::fault::{Corruption, Delay, ExtendedFault, Fault};

/// One fault of each kind.
pub(super) const ALL: [Fault; 17] = [
    Fault::Drop { probability: 0.5 },
    Fault::Delay(Delay::Uniform {
        min: Duration::ZERO,
        max: Duration::ZERO,
    }),
    Fault::Delay(Delay::Exponential {
        mean: Duration::ZERO,
    }),
    Fault::Delay(Delay::Bimodal {
        fast: Duration::ZERO,
        slow: Duration::ZERO,
        slow_probability: 0.5,
    }),
    Fault::Duplicate { probability: 0.5 },
    Fault::Reorder {
        probability: 0.5,
        window: Duration::ZERO,
    },
    Fault::Hold,
    Fault::Cut { in_flight: true },
    Fault::Crash { wipe_disk: false },
    Fault::Crash { wipe_disk: true },
    Fault::Pause,
    Fault::Slow { factor: 2.0 },
    Fault::ClockOffset { offset_ms: 0 },
    Fault::ClockDrift { rate_ppm: 0 },
    Fault::TornTail,
    Fault::DiskError { probability: 0.5 },
    Fault::DiskFull,
];

/// Names and one-line descriptions of message faults when they are applied to a disk.
pub(super) const ON_DISKS: [(&str, &str); 2] = [
    ("disk_stall", "disk operations block until the fault ends"),
    ("disk_delay", "disk operations are delayed"),
];

/// One extended fault of each kind, with its one-line description.
pub(super) const EXTENDED: [(ExtendedFault, &str); 7] = [
    (
        ExtendedFault::Corrupt(Corruption::FlipBit),
        "one bit of synced data is inverted",
    ),
    (
        ExtendedFault::Corrupt(Corruption::ZeroPage),
        "one page of synced data is zeroed",
    ),
    (
        ExtendedFault::Corrupt(Corruption::Truncate),
        "a synced file loses its end",
    ),
    (
        ExtendedFault::Corrupt(Corruption::RemoveFile),
        "a synced file disappears",
    ),
    (
        ExtendedFault::LinkBandwidth {
            bytes_per_second: 1,
        },
        "messages queue for a slow link",
    ),
    (
        ExtendedFault::UplinkBandwidth {
            bytes_per_second: 1,
        },
        "all messages of a node queue for one slow uplink",
    ),
    (
        ExtendedFault::DiskThroughput {
            bytes_per_second: 1,
        },
        "disk operations take time in proportion to their size",
    ),
];

/// Returns a one-line description of a fault.
pub(super) const fn description(fault: &Fault) -> &'static str {
    match fault {
        Fault::Drop { .. } => "messages are lost",
        Fault::Delay(Delay::Uniform { .. }) => "messages are delayed, with a uniform distribution",
        Fault::Delay(Delay::Exponential { .. }) => {
            "messages are delayed, with an exponential distribution"
        }
        Fault::Delay(Delay::Bimodal { .. }) => "most messages are fast, some are slow",
        Fault::Duplicate { .. } => "messages arrive twice",
        Fault::Reorder { .. } => "messages are reordered",
        Fault::Hold => "messages are held, then all released in order",
        Fault::Cut { .. } => "a one-way or two-way network partition",
        Fault::Crash { wipe_disk: false } => "the node crashes and loses unsynced data",
        Fault::Crash { wipe_disk: true } => "the node crashes and loses its disk",
        Fault::Pause => "the node is paused",
        Fault::Slow { .. } => "timers fire late and messages are sent late",
        Fault::ClockOffset { .. } => "the wall clock jumps",
        Fault::ClockDrift { .. } => "the clocks run faster or slower",
        Fault::TornTail => "part of an unsynced write survives a crash",
        Fault::DiskError { .. } => "disk operations fail",
        Fault::DiskFull => "the disk is full",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_has_a_unique_name_and_description() {
        let mut names = ALL.map(|fault| fault.word());
        names.sort_unstable();
        assert!(names.windows(2).all(|pair| pair[0] != pair[1]));
        let mut descriptions = ALL.map(|fault| description(&fault));
        descriptions.sort_unstable();
        assert!(descriptions.windows(2).all(|pair| pair[0] != pair[1]));
    }
}
