//! Checkers for registries. Each builds its own model of every node's view from the events
//! that the node emits.

mod agreement;
mod answers;
mod asked;
mod conflicts;
mod endings;
mod exclusive;
mod handover;
mod holders;
mod reading;
mod refusals;
mod reports;
mod view;
mod views;
mod watchers;

pub use agreement::Agreement;
pub use answers::Answers;
pub use asked::Asked;
pub use conflicts::Conflicts;
pub use endings::NoDeadHolders;
pub use exclusive::Exclusive;
pub use handover::Handover;
pub use holders::Holders;
pub use reading::{Heard, Reading, Row};
pub use refusals::Refusals;
pub use reports::Reports;
pub use watchers::Watchers;
