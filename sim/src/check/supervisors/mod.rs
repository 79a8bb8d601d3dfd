//! Checks supervisors against their specs, and their responses against their events.

mod answers;
mod checker;
mod note;
mod refusal;
mod rules;
mod significance;
mod view;

pub use checker::Supervisors;
pub use note::{
    BackoffRules, ChildRules, LimitRules, SupervisorAnswer, SupervisorCall, SupervisorNote,
    SupervisorRefusal, SupervisorRules,
};
pub use significance::Significance;
