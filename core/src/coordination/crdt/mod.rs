//! Replicated values that merge without coordination and perform no I/O.

mod pn_counter;
mod vector_clock;

pub use pn_counter::{PnCounter, PnCounterError};
pub use vector_clock::{Causality, VectorClock, VectorClockError};
