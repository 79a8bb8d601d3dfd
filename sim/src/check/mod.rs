//! Checkers. Each one verifies one guarantee, using only the trace.

mod books;
mod boots;
mod checker;
mod child_failures;
mod child_list;
mod child_order;
mod clock_tolerance;
mod cluster;
mod coordination;
mod deadlines;
mod ended;
mod exits;
pub mod linearizability;
mod liveness;
mod membership;
mod node_contents;
mod note;
mod orphans;
mod owners;
mod raft;
mod real_time;
mod receipts;
mod registry;
mod restart;
mod shutdown;
mod signals;
mod standard;
mod supervisors;
#[cfg(test)]
mod tests;

pub use books::ErrorAccounting;
pub use boots::Boots;
pub use checker::{Checker, Findings};
pub use child_failures::ChildFailures;
pub use child_order::ChildOrder;
pub use cluster::{ClusterChildren, RemoteMessages, RemoteTasks};
pub use coordination::{
    Barriers, CounterBounds, CounterFacts, Decisions, DoubleBarriers, Fencing, Leaderships,
    LockHolders, Observers, RequestLifecycle, Use,
};
pub use exits::Exits;
pub use liveness::Liveness;
pub use membership::Membership;
pub use note::{Claims, NoteChecker};
pub use orphans::Orphans;
pub use raft::{RaftLogs, RaftTerms};
pub(crate) use real_time::REAL_TIME;
pub use registry::{
    Agreement, Answers, Conflicts, Exclusive, Handover, Holders, NoDeadHolders, Refusals, Reports,
    Watchers,
};
pub use restart::RestartBudget;
pub use shutdown::Shutdown;
pub use signals::Signals;
pub use standard::standard;
pub use supervisors::{Significance, Supervisors};

// The notes that the built-in scenarios write for these checkers.
#[doc(hidden)]
pub use boots::{BootNote, BootStateNote, ServiceNote, ServiceRules, ServiceStateNote, StatusNote};
#[doc(hidden)]
pub use coordination::{Leaving, ProposalAnswer, RequestAnswer};
#[doc(hidden)]
pub use registry::{Asked, Heard, Reading, Row};
#[doc(hidden)]
pub use signals::{SignalNote, ToldSignal};
#[doc(hidden)]
pub use supervisors::{
    BackoffRules, ChildRules, LimitRules, SupervisorAnswer, SupervisorCall, SupervisorNote,
    SupervisorRefusal, SupervisorRules,
};

/// Renamed to [`ErrorAccounting`].
#[deprecated(note = "renamed to `ErrorAccounting`")]
pub type Books = ErrorAccounting;

/// Renamed to [`DoubleBarriers`].
#[deprecated(note = "renamed to `DoubleBarriers`")]
pub type Assemblies = DoubleBarriers;

/// Renamed to [`Barriers`].
#[deprecated(note = "renamed to `Barriers`")]
pub type Gates = Barriers;

/// Renamed to [`RequestLifecycle`].
#[deprecated(note = "renamed to `RequestLifecycle`")]
pub type Places = RequestLifecycle;

/// Renamed to [`NoDeadHolders`].
#[deprecated(note = "renamed to `NoDeadHolders`")]
pub type Endings = NoDeadHolders;
