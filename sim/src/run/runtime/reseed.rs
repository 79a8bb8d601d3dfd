//! Switching a run to another seed partway through.

use std::time::Duration;

/// A switch to another seed at a simulated time. The new seed determines task scheduling,
/// message and write latencies, and the effects of faults on them. Before the switch, the
/// trace is identical to that of the plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reseed {
    pub(crate) after: u64,
    pub(crate) seed: u64,
}

impl Reseed {
    /// Creates variant `number` of a run, identical to the original up to `after`.
    #[must_use]
    pub(crate) fn new(after: Duration, number: u32) -> Self {
        Self {
            after: u64::try_from(after.as_nanos()).unwrap_or(u64::MAX),
            seed: u64::from(number) + 1,
        }
    }
}
