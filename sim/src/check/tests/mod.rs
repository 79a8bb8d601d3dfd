//! Claims about checkers: each passes good histories and catches planted bad ones.

mod announcements;
mod barriers;
mod books;
mod boots;
mod child_failures;
mod child_order;
mod coordination;
mod counters;
mod decisions;
mod exits;
mod fixture;
pub(super) mod history;
mod liveness;
mod membership;
mod notes;
mod orphans;
mod pending_restarts;
mod raft;
mod receipts;
mod registry;
mod restart_budget;
mod shutdown;
mod signals;
mod significance;
mod supervisors;
