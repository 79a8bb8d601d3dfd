//! Tests of the checkers for supervision, on valid and invalid traces.

mod boots;
mod child_failures;
mod child_order;
mod pending_restarts;
mod restart_budget;
mod significance;
mod supervisors;
