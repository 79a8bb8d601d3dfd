//! Checkers for the run itself: its phases, and the notes that its workload records.

mod liveness;
mod notes;
#[cfg(test)]
mod tests;

pub use liveness::Liveness;
pub use notes::{Claims, NoteChecker};
