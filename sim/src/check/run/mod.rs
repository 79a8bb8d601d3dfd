//! Checkers for the run itself: its phases, and the notes that its workload records.

mod liveness;
mod notes;
#[cfg(test)]
mod tests;

pub(crate) use liveness::CONVERGENCE_CHECK;
pub use liveness::Liveness;
pub use notes::{Claims, NoteChecker};

use crate::check::framework::Names;

pub(super) const NAMES: &[Names] = &[Names::new("liveness", "liveness", &[liveness::INVARIANTS])];
