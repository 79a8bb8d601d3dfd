//! The checkers of the library's own guarantees.
//!
//! A test rarely names one, because [`standard`](super::standard()) returns those that hold under
//! all faults.

#[cfg(not(steadfast_minimal))]
pub use super::cluster::{ClusterChildren, Membership, RemoteMessages, RemoteTasks};
#[cfg(not(steadfast_minimal))]
pub use super::coordination::{
    Barriers, CounterBounds, CounterFacts, Decisions, DoubleBarriers, Fencing, Leaderships,
    LockHolders, Observers, RequestLifecycle,
};
pub use super::process::{ErrorAccounting, Exits, Orphans, Shutdown, Signals};
#[cfg(not(steadfast_minimal))]
pub use super::raft::{RaftLogs, RaftTerms};
#[cfg(not(steadfast_minimal))]
pub use super::registry::{
    Agreement, Answers, Conflicts, Exclusive, Handover, Holders, NoDeadHolders, Refusals, Reports,
    Watchers,
};
pub use super::run::{Claims, Liveness};
#[cfg(not(steadfast_minimal))]
pub use super::supervision::{
    Boots, ChildFailures, ChildOrder, RestartBudget, Significance, Supervisors,
};
