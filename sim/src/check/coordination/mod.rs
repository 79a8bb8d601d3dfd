//! Checkers for coordination. Each builds its own model of ownership from the events that
//! nodes emit.
//!
//! - Locks and elections: `lock_holders`, `leaderships` (both with `late_losses`),
//!   `observers`, `fencing` and `request_lifecycle`.
//! - Barriers: `barriers`, and `double_barriers` with `generation`.
//! - Counters and consensus: `counter_bounds`, `counter_facts` and `decisions`.
//! - `input` selects the relevant records, and `namespaces` runs one checker per store and
//!   key prefix.

mod barriers;
mod counter_bounds;
mod counter_facts;
mod decisions;
mod double_barriers;
mod fencing;
mod generation;
mod input;
mod late_losses;
mod leaderships;
mod lock_holders;
mod namespaces;
mod observers;
mod request_lifecycle;
#[cfg(test)]
mod tests;

pub use barriers::Barriers;
pub use counter_bounds::CounterBounds;
pub use counter_facts::CounterFacts;
pub use decisions::{Decisions, ProposalAnswer};
pub use double_barriers::{DoubleBarriers, Leaving};
pub use fencing::{Fencing, Use};
pub use leaderships::Leaderships;
pub use lock_holders::LockHolders;
pub(super) use namespaces::PerNamespace;
pub use observers::Observers;
pub use request_lifecycle::{RequestAnswer, RequestLifecycle};
