//! Tests of the checkers for the run, on valid and invalid traces.

mod liveness;
mod notes;
