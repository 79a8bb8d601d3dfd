//! Many runs of a scenario: finding failures, and reducing them to their cause.
//!
//! | module | contents |
//! |---|---|
//! | `capsule` | files that replay one run |
//! | `comparison` | repeating a failed run to check that it is deterministic |
//! | `confirmation` | the check that a failure under preemption needs a real race |
//! | `coverage` | the protocol phases that faults hit, and the events that occur |
//! | `sweep` | parallel runs over many seeds |
//! | `verdict` | whether a test without a failed run has passed or is inconclusive |
//! | `examination` | the further runs that repeat a seed of a test, and find its leaks |
//! | `work` | the budget of a search |
//! | `shrink` | minimization of failing plans |
//! | `kept` | replaying a stored run, and searching its neighbourhood |
//! | `annotated` | replaying a run to collect its programs' own events |
//! | `strategy` | proptest strategies for plans |
//! | `nearest`, `curve` | the most similar passing run, and when a failure became inevitable |

mod annotated;
pub(crate) mod capsule;
mod comparison;
pub(crate) mod confirmation;
pub mod coverage;
mod curve;
pub(crate) mod examination;
pub(crate) mod kept;
mod nearest;
pub mod shrink;
#[cfg(any(test, feature = "proptest"))]
pub mod strategy;
pub mod sweep;
pub(crate) mod verdict;
mod work;

pub use annotated::AnnotatedRun;
pub use comparison::{is_same_trace, try_compare};
pub use curve::{CurvePoint, chance_after, curve, steepest};
pub use nearest::{Nearest, nearest_passing};
