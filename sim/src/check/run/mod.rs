//! Checkers for the run itself: its phases, and the notes and obligations that its workload records.

mod liveness;
mod notes;
mod obligations;
#[cfg(test)]
mod tests;

pub(crate) use liveness::CONVERGENCE_CHECK;
pub use liveness::Liveness;
pub use notes::{Claims, NoteChecker};
pub use obligations::Obligation;
pub(crate) use obligations::{Debtor, Ledger, LedgerEntry, ObligationCounts};

use crate::check::framework::Names;

pub(super) const NAMES: &[Names] = &[
    Names::new("liveness", "liveness", &[liveness::INVARIANTS]),
    Names::new(
        obligations::NAME,
        obligations::NAME,
        &[obligations::INVARIANTS],
    ),
];
