//! Checkers for the [histories](crate::history) of transactions and of queues.
//!
//! [`ListAppend`] checks transactions against an [`Isolation`] level, and [`Queue`] checks messages
//! against a [`Delivery`] guarantee. Both need unique values, and take about linear time. The manual
//! page `docs/histories.md` describes the operations, and `steadfast check --help` defines the
//! anomalies.
//!
//! To check a history that a test records itself with `HistoryRecorder::of_world(&world, "jobs")`,
//! add a checker of the same name to the test:
//! `.checker(|| Queue::new("jobs", Delivery::ExactlyOnce))`.

// `list_append` and `queue` are pure functions from a history to its `anomaly`s. `checkers` applies
// them to runs, and `file` to recorded histories.
mod anomaly;
mod checkers;
pub(crate) mod file;
mod list_append;
mod queue;
#[cfg(test)]
mod tests;

pub(super) use anomaly::ALL_INVARIANTS;
pub use checkers::{ListAppend, Queue};
pub use list_append::Isolation;
pub use queue::Delivery;
