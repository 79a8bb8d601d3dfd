//! Checkers for coordination. Each builds its own model of ownership from the events that
//! nodes emit.

mod assemblies;
mod counter_bounds;
mod counter_facts;
mod decisions;
mod fencing;
mod gates;
mod generation;
mod late_losses;
mod leaderships;
mod lock_holders;
mod namespaces;
mod observers;
mod places;
mod step;

pub use assemblies::{DoubleBarriers, Leaving};
pub use counter_bounds::CounterBounds;
pub use counter_facts::CounterFacts;
pub use decisions::{Decisions, ProposalAnswer};
pub use fencing::{Fencing, Use};
pub use gates::Barriers;
pub use leaderships::Leaderships;
pub use lock_holders::LockHolders;
pub(super) use namespaces::PerNamespace;
pub use observers::Observers;
pub use places::{RequestAnswer, RequestLifecycle};
