//! The combined effect of all active episodes on one node.

use crate::fault::{Delay, Fault};

/// The active faults of one node. Each list holds the contributing episodes.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct NodeFaults {
    /// The episodes that keep the node's program down.
    pub(crate) crash: Vec<u32>,
    /// Whether one of them has also taken down the operating system.
    pub(crate) is_machine_down: bool,
    pub(crate) points: Vec<FaultPoints>,
    pub(crate) pause: Vec<u32>,
    pub(crate) slow: Vec<u32>,
    /// The product of all slowdown factors, in thousandths.
    pub(crate) slow_factor: u64,
    pub(crate) drift: Vec<u32>,
    /// The clock rate with all drifts added, in parts per million of simulated time.
    pub(crate) rate: u64,
    pub(crate) offset: Vec<u32>,
    /// The sum of all clock offsets.
    pub(crate) offset_ms: i64,
    pub(crate) torn_tail: Vec<u32>,
    pub(crate) disk_error: Vec<DiskErrors>,
    pub(crate) failed_write: Vec<u32>,
    pub(crate) failed_sync: Vec<u32>,
    pub(crate) disk_full: Vec<u32>,
    pub(crate) disk_stall: Vec<u32>,
    pub(crate) disk_delay: Vec<DiskDelay>,
    /// The lowest limit of the disk's throughput.
    pub(crate) disk_throughput: Option<DiskThroughput>,
}

/// An active fault that limits the throughput of a disk. Lower rates compare less.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DiskThroughput {
    pub(crate) bytes_per_second: u64,
    pub(crate) episode: u32,
}

/// An active fault that turns on fault points.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct FaultPoints {
    pub(crate) episode: u32,
    /// The episode's contribution to the keys of its decisions.
    pub(crate) key: u64,
    /// The fault, which decides the points that it turns on.
    pub(crate) fault: Fault,
}

/// An active fault that makes disk operations fail at random.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct DiskErrors {
    pub(crate) episode: u32,
    /// The episode's contribution to the keys of its decisions.
    pub(crate) key: u64,
    pub(crate) probability: f64,
}

/// An active fault that delays disk operations.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct DiskDelay {
    pub(crate) episode: u32,
    /// The episode's contribution to the keys of its decisions.
    pub(crate) key: u64,
    pub(crate) delay: Delay,
}

impl NodeFaults {
    const SLOW_MAX: u64 = 1_000_000_000;
    const RATE_MIN: i64 = 1_000;
    const RATE_MAX: i64 = 1_000_000_000;

    /// Adds a fault that targets the node's disk.
    pub(crate) fn add_to_disk(&mut self, episode: u32, key: u64, fault: &Fault) {
        // Plan validation rejects all other faults on a disk.
        if let Fault::Delay(delay) = *fault {
            self.disk_delay.push(DiskDelay {
                episode,
                key,
                delay,
            });
        } else if *fault == Fault::Hold {
            self.disk_stall.push(episode);
        }
    }

    /// Adds a fault that targets the node.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other faults have no state on a node"
    )]
    pub(crate) fn add(&mut self, episode: u32, key: u64, fault: &Fault) {
        if fault.ends_program() {
            self.crash.push(episode);
        }
        match *fault {
            Fault::Crash { .. } => self.is_machine_down = true,
            Fault::Pause => self.pause.push(episode),
            Fault::Slow { factor } => {
                self.slow.push(episode);
                let factor = (factor * 1_000.0).round() as u64;
                let product = self.slow_factor.saturating_mul(factor) / 1_000;
                self.slow_factor = product.min(Self::SLOW_MAX);
            }
            Fault::ClockOffset { offset_ms } => {
                self.offset.push(episode);
                self.offset_ms = self.offset_ms.saturating_add(offset_ms);
            }
            Fault::ClockDrift { rate_ppm } => {
                self.drift.push(episode);
                let rate = (self.rate as i64).saturating_add(rate_ppm);
                self.rate = rate.clamp(Self::RATE_MIN, Self::RATE_MAX) as u64;
            }
            Fault::TornTail => self.torn_tail.push(episode),
            Fault::DiskError { probability } => self.disk_error.push(DiskErrors {
                episode,
                key,
                probability,
            }),
            Fault::DiskFull => self.disk_full.push(episode),
            Fault::FailedWrite => self.failed_write.push(episode),
            Fault::FailedSync => self.failed_sync.push(episode),
            Fault::DiskThroughput { bytes_per_second } => {
                let limit = DiskThroughput {
                    bytes_per_second,
                    episode,
                };
                let lowest = self.disk_throughput.map_or(limit, |other| other.min(limit));
                self.disk_throughput = Some(lowest);
            }
            fault @ (Fault::StoreErrors | Fault::FaultPoints | Fault::LowLimits) => {
                self.points.push(FaultPoints {
                    episode,
                    key,
                    fault,
                });
            }
            _ => {}
        }
    }
}

impl Default for NodeFaults {
    fn default() -> Self {
        Self {
            crash: Vec::new(),
            is_machine_down: false,
            points: Vec::new(),
            pause: Vec::new(),
            slow: Vec::new(),
            slow_factor: 1_000,
            drift: Vec::new(),
            rate: 1_000_000,
            offset: Vec::new(),
            offset_ms: 0,
            torn_tail: Vec::new(),
            disk_error: Vec::new(),
            failed_write: Vec::new(),
            failed_sync: Vec::new(),
            disk_full: Vec::new(),
            disk_stall: Vec::new(),
            disk_delay: Vec::new(),
            disk_throughput: None,
        }
    }
}
