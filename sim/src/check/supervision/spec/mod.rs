//! Checks supervisors against their specs, and their responses against their events.
//!
//! The workload records specs and calls (`note`, `errors`). `checker` keeps a model of each
//! supervisor (`view`), and passes it to `compliance` and `responses`. `significance` checks
//! auto-shutdown on the same model.

mod checker;
mod compliance;
mod errors;
mod note;
mod responses;
mod significance;
mod view;

pub use checker::Supervisors;
pub use note::{
    BackoffRules, ChildRules, LimitRules, SupervisorAnswer, SupervisorCall, SupervisorNote,
    SupervisorRefusal, SupervisorRules,
};
pub use significance::Significance;

use crate::check::framework::Names;

pub(in crate::check) const NAMES: &[Names] = &[
    Names::new(
        "supervisors",
        "supervisor specs",
        &[checker::INVARIANTS, compliance::INVARIANTS],
    ),
    Names::new(
        "significance",
        "significant children",
        &[significance::INVARIANTS],
    ),
];
