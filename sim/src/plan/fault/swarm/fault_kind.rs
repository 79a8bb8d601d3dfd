//! The fault kinds that a swarm samples from.

/// A kind of fault, without its parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    /// [`Fault::Drop`](crate::fault::Fault::Drop).
    Drop,
    /// [`Fault::Delay`](crate::fault::Fault::Delay), with any distribution.
    Delay,
    /// [`Fault::Duplicate`](crate::fault::Fault::Duplicate).
    Duplicate,
    /// [`Fault::Reorder`](crate::fault::Fault::Reorder).
    Reorder,
    /// [`Fault::Hold`](crate::fault::Fault::Hold).
    Hold,
    /// [`Fault::Cut`](crate::fault::Fault::Cut): links, partitions, isolation.
    Cut,
    /// [`Fault::Crash`](crate::fault::Fault::Crash) that keeps the disk.
    Crash,
    /// [`Fault::Crash`](crate::fault::Fault::Crash) that wipes the disk.
    CrashWiped,
    /// [`Fault::Pause`](crate::fault::Fault::Pause).
    Pause,
    /// [`Fault::Slow`](crate::fault::Fault::Slow).
    Slow,
    /// [`Fault::ClockOffset`](crate::fault::Fault::ClockOffset).
    ClockOffset,
    /// [`Fault::ClockDrift`](crate::fault::Fault::ClockDrift).
    ClockDrift,
    /// [`Fault::TornTail`](crate::fault::Fault::TornTail).
    TornTail,
    /// [`Fault::DiskError`](crate::fault::Fault::DiskError).
    DiskError,
    /// [`Fault::DiskFull`](crate::fault::Fault::DiskFull).
    DiskFull,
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

    pub(super) fn is_on_links(self) -> bool {
        Self::MESSAGES.contains(&self)
    }
}
