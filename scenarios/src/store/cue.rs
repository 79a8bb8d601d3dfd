//! Notes by which a scenario's driver starts faults.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast_sim::fault::{Episode, Fault, Start, Target, Trigger};
use steadfast_sim::{Plan, World};

/// A crash that keeps the disk.
pub(crate) const CRASH: Fault = Fault::Crash { wipe_disk: false };

/// A crash that erases the disk.
pub(crate) const WIPE: Fault = Fault::Crash { wipe_disk: true };

/// A partition that also drops the messages in flight.
pub(crate) const CUT: Fault = Fault::Cut { in_flight: true };

/// A named step of a driver, at which episodes start.
pub(crate) struct Cue(String);

impl Cue {
    /// Creates a cue. Its note includes the seed, so an episode that a guided sweep copies
    /// from another plan never starts and cannot exceed the faults that a store tolerates.
    pub(crate) fn new(plan: &Plan, name: &str) -> Self {
        Self(format!("{name} (seed {})", plan.seed))
    }

    /// Returns an episode on a node that starts at this cue.
    pub(crate) fn starts(&self, fault: Fault, node: NodeId, duration: Duration) -> Episode {
        self.starts_on(fault, Target::Node(node), duration)
    }

    /// Returns an episode that starts at this cue.
    pub(crate) fn starts_on(&self, fault: Fault, target: Target, duration: Duration) -> Episode {
        Episode {
            fault,
            target,
            start: self.start(),
            duration: Some(duration),
        }
    }

    pub(crate) fn start(&self) -> Start {
        Start::On {
            event: Trigger::Note(self.0.as_str().into()),
            count: 1,
        }
    }

    /// Starts the cue's episodes.
    pub(crate) fn fire(&self, world: &World) {
        world.note(self.0.as_str());
    }
}
