//! Linearizability checking. A [history](crate::history) is linearizable if each operation
//! can be assigned an instant between its invocation and its completion such that, in the
//! order of these instants, the operations form a valid sequential execution.
//!
//! The sequential specification is a [`Model`]: [`Register`], [`Counter`], [`Kv`],
//! [`Lock`], or your own. [`check`] returns a [`Verdict`], which may be "unknown"; that
//! never means that the history is correct. [`Linearizable`] applies the check to the
//! history of a run. [`FinalRead`] is a weaker check for sets, which finds lost and repeated writes.
//!
//! # Algorithm
//!
//! Each key is a separate object and is checked independently, because a history is
//! linearizable if and only if each object's history is (Herlihy and Wing, 1990). The
//! search is that of Wing and Gong with Lowe's memoization ("Testing for linearizability",
//! 2017), as in porcupine and knossos. It places operations in an order consistent with
//! real time, and never visits a configuration (the set of placed operations and the
//! resulting state) twice. The following reductions preserve every verdict:
//!
//! - A [read-only](Model::observes_only) operation is placed as soon as it is valid,
//!   without backtracking. It is omitted if its outcome is unknown.
//! - An operation of unknown outcome is placed only where it changes the state.
//! - An [overwrite](Model::overwrites) is never placed directly after an operation of
//!   unknown outcome, whose effect it would hide.
//! - Identical calls of unknown outcome are placed in invocation order.
//! - A configuration is skipped if an otherwise identical one that placed fewer operations
//!   of unknown outcome has been visited.
//!
//! A fast search runs before the exhaustive one. It places an operation of unknown outcome
//! only where that immediately enables another operation, which suffices for most
//! linearizable histories. If it fails, the checker looks for a contradiction among the
//! last operations that it reached, with all others weakened to an unknown outcome. Such a
//! contradiction proves that the history is not linearizable.
//!
//! The whole history is scanned for the most common contradiction, a stale read: a result
//! that was overwritten before its invocation and that no operation can have restored. If
//! every result has only one possible cause, the causes determine the order. Both checks
//! take roughly constant time per operation, regardless of the number of clients.
//!
//! A search that places an operation of unknown outcome too early may detect this thousands
//! of operations later, and then backtracks through all of them. Therefore, if a short
//! exhaustive search is inconclusive, a sweep follows: a single pass in time order that
//! keeps every configuration consistent with the completions so far, except those that used
//! more operations of unknown outcome than another. The long search runs last.

// `check` combines the algorithms in `search`, and `witness` explains an illegal history.
// `models` has the built-in implementations of `model`.
mod bounds;
mod check;
mod initial_state;
mod linearizable;
mod model;
mod models;
mod recorded;
mod search;
pub(super) mod set;
#[cfg(test)]
mod tests;
mod verdict;
mod witness;

pub use bounds::{Bound, Bounds};
pub use check::{EveryKey, check, check_every_key};
pub use initial_state::WithInitialState;
pub use linearizable::Linearizable;
pub use model::{Fits, Model};
pub use models::{
    Counter, CounterAnswer, CounterCall, ExactKv, Kv, KvAnswer, KvCall, KvState, Lock, LockAnswer,
    LockCall, LockState, Register, RegisterAnswer, RegisterCall,
};
pub(crate) use recorded::Recorded;
pub use set::FinalRead;
pub use verdict::{CheckResult, UnknownReason, Verdict};
pub(crate) use witness::WitnessPositions;
pub use witness::{Fact, Placement, Witness};
#[cfg(feature = "library")]
pub(crate) use {
    check::{check_key, check_key_briefly, objects, overall_verdict},
    linearizable::report,
    search::SearchResult,
};

use crate::check::framework::{ANY_CHECKER, Names};

pub(super) const NAMES: &[Names] = &[Names::new(
    ANY_CHECKER,
    "linearizability",
    &[
        linearizable::INVARIANTS,
        recorded::INVARIANTS,
        set::INVARIANTS,
        super::consistency::ALL_INVARIANTS,
    ],
)];
