//! Checkers. Each one verifies one guarantee, using only the trace.
//!
//! To check a guarantee of your own, implement [`Checker`] or build a [`NoteChecker`]. The
//! checkers of the library's guarantees are in [`builtin`], and [`standard()`] returns those that
//! every run uses.

// Each domain has a directory with its checkers and their tests. All of them build on
// `framework`, and `standard` lists the checkers that every scenario uses.
pub mod builtin;
pub(crate) mod catalogue;
#[cfg(not(steadfast_minimal))]
mod cluster;
pub mod consistency;
#[cfg(not(steadfast_minimal))]
pub(crate) mod coordination;
#[cfg(test)]
mod fixture;
pub(crate) mod framework;
pub mod linearizability;
pub(crate) mod ownership;
pub(crate) mod process;
#[cfg(not(steadfast_minimal))]
mod raft;
#[cfg(not(steadfast_minimal))]
pub(crate) mod registry;
mod run;
mod standard;
#[cfg(not(steadfast_minimal))]
pub(crate) mod supervision;

pub use crate::record::Subject;
#[cfg(not(steadfast_minimal))]
pub use coordination::Use;
pub(crate) use framework::{ANY_CHECKER, EncodedFact, REAL_TIME, invariants};
pub use framework::{Checker, Findings};
pub(crate) use run::CONVERGENCE_CHECK;
pub use run::NoteChecker;
pub use standard::standard;

#[doc(hidden)]
pub use crate::released::check::*;
