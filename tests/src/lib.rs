//! Selects the seeds of the integration tests, counts their messages, and compiles the examples in
//! the README and the manual as doctests.

mod traffic;

use std::ops::Range;

use steadfast::__private::few_or_all;

pub use self::traffic::Traffic;

/// Returns the first of `all` seeds, or all of them if `STEADFAST_ALL_SEEDS` is set.
///
/// Use it only if each seed is checked on its own. A test that searches for a failure, or that
/// sums over its seeds, needs all of them.
#[must_use]
pub fn seeds(all: Range<u64>) -> Range<u64> {
    few_or_all(all.start..all.end.min(all.start + 1), all)
}

#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
struct Readme;

#[cfg(doctest)]
#[doc = include_str!("tutorial.md")]
struct Tutorial;

#[cfg(doctest)]
#[doc = include_str!("../../docs/first-steps.md")]
struct FirstSteps;

#[cfg(doctest)]
#[doc = include_str!("../../docs/actors.md")]
struct Actors;

#[cfg(doctest)]
#[doc = include_str!("../../docs/actor-states.md")]
struct ActorStates;

#[cfg(doctest)]
#[doc = include_str!("../../docs/supervision.md")]
struct Supervision;

#[cfg(doctest)]
#[doc = include_str!("../../docs/names.md")]
struct Names;

#[cfg(doctest)]
#[doc = include_str!("../../docs/cluster.md")]
struct Cluster;

#[cfg(doctest)]
#[doc = include_str!("../../docs/coordination.md")]
struct Coordination;

#[cfg(doctest)]
#[doc = include_str!("../../docs/testing.md")]
struct Testing;

#[cfg(doctest)]
#[doc = include_str!("../../docs/faults.md")]
struct Faults;

#[cfg(doctest)]
#[doc = include_str!("../../docs/histories.md")]
struct Histories;

#[cfg(doctest)]
#[doc = include_str!("../../docs/failures.md")]
struct Failures;

#[cfg(doctest)]
#[doc = include_str!("../../docs/tokio.md")]
struct Tokio;

#[cfg(doctest)]
#[doc = include_str!("../../docs/simulated-machines.md")]
struct SimulatedMachines;

#[cfg(doctest)]
#[doc = include_str!("../../docs/metrics.md")]
struct Metrics;

#[cfg(doctest)]
#[doc = include_str!("../../docs/process-hosts.md")]
struct ProcessHosts;

#[cfg(doctest)]
#[doc = include_str!("fragments.md")]
struct Fragments;

#[cfg(doctest)]
#[doc = include_str!("../released/manual.md")]
struct ReleasedManual;
