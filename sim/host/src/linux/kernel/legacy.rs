//! The differences from the kernels of earlier releases, under which their capsules replay.
//!
//! A program that found a later feature would take another path, and its run would change.

use steadfast_sim::SimulationModel;

/// A behavior that the kernel has only from some model on.
#[derive(Clone, Copy)]
pub(super) enum Feature {
    /// `io_setup` succeeds.
    AsynchronousIo,
    /// The device for assertions is a terminal.
    AssertionTerminal,
    /// A loop that calibrates itself against the clock is recognized.
    Calibration,
    /// A thread may set the default scheduling policy.
    DefaultPolicy,
    /// The trace has escapes for the characters that change the direction of a program's text.
    EscapedText,
    /// The calls that containers refuse fail in the seccomp filter, and do not end a turn.
    FilteredRefusals,
    /// `cpuid` denies that `rdrand` and `rdseed` exist.
    HiddenRandomness,
    /// The lock files of a ready-made server are removed before its start.
    LockRemoval,
    /// A name of more than 255 bytes is an error.
    NameLimit,
    /// A descriptor that was opened with `O_PATH` can be neither read nor written.
    PathHandles,
    /// `/proc` has the memory maps of processes.
    ProcMaps,
    /// A read from the start of an open file of `/proc` generates it again.
    ProcRefresh,
    /// `/proc` has the processes that have exited and have not been reaped.
    ProcZombies,
    /// Working directories and open files follow a rename.
    RenameTracking,
    /// Opening the link of a descriptor gives a description with its own offset and flags.
    Reopening,
    /// The bytes that another thread writes into a value are no part of an event.
    UnmixedValues,
}

impl Feature {
    /// Returns the first model that has the feature.
    pub(super) const fn since(self) -> SimulationModel {
        match self {
            Self::AsynchronousIo
            | Self::AssertionTerminal
            | Self::Calibration
            | Self::DefaultPolicy
            | Self::EscapedText
            | Self::HiddenRandomness
            | Self::LockRemoval
            | Self::NameLimit
            | Self::PathHandles
            | Self::ProcMaps
            | Self::ProcRefresh
            | Self::ProcZombies
            | Self::RenameTracking
            | Self::Reopening
            | Self::UnmixedValues => SimulationModel::V3,
            Self::FilteredRefusals => SimulationModel::V4,
        }
    }
}
