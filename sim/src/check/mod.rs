//! Checkers. Each one verifies one guarantee, using only the trace.

// Each domain has a directory with its checkers and their tests. All of them build on
// `framework`, and `standard` lists the checkers that every scenario uses.
#[cfg(not(steadfast_minimal))]
mod cluster;
#[cfg(not(steadfast_minimal))]
mod coordination;
#[cfg(test)]
mod fixture;
mod framework;
pub mod linearizability;
mod process;
#[cfg(not(steadfast_minimal))]
mod raft;
#[cfg(not(steadfast_minimal))]
mod registry;
mod run;
mod standard;
#[cfg(not(steadfast_minimal))]
mod supervision;

pub use crate::record::Subject;
#[cfg(not(steadfast_minimal))]
pub use cluster::{ClusterChildren, Membership, RemoteMessages, RemoteTasks};
#[cfg(not(steadfast_minimal))]
pub use coordination::{
    Barriers, CounterBounds, CounterFacts, Decisions, DoubleBarriers, Fencing, Leaderships,
    LockHolders, Observers, RequestLifecycle, Use,
};
pub(crate) use framework::REAL_TIME;
pub use framework::{Checker, Findings};
pub use process::{ErrorAccounting, Exits, Orphans, Signals};
#[cfg(not(steadfast_minimal))]
pub use raft::{RaftLogs, RaftTerms};
#[cfg(not(steadfast_minimal))]
pub use registry::{
    Agreement, Answers, Conflicts, Exclusive, Handover, Holders, NoDeadHolders, Refusals, Reports,
    Watchers,
};
pub use run::{Claims, Liveness, NoteChecker};
pub use standard::standard;
#[cfg(not(steadfast_minimal))]
pub use supervision::{
    Boots, ChildFailures, ChildOrder, RestartBudget, Shutdown, Significance, Supervisors,
};

// The notes that the built-in scenarios write for these checkers.
#[doc(hidden)]
#[cfg(not(steadfast_minimal))]
pub use coordination::{Leaving, ProposalAnswer, RequestAnswer};
#[doc(hidden)]
pub use process::{SignalNote, ToldSignal};
#[doc(hidden)]
#[cfg(not(steadfast_minimal))]
pub use registry::{Asked, Heard, Reading, Row};
#[doc(hidden)]
#[cfg(not(steadfast_minimal))]
pub use supervision::{
    BackoffRules, BootNote, BootStateNote, ChildRules, LimitRules, ServiceNote, ServiceRules,
    ServiceStateNote, StatusNote, SupervisorAnswer, SupervisorCall, SupervisorNote,
    SupervisorRefusal, SupervisorRules,
};

/// Renamed to [`ErrorAccounting`].
#[deprecated(note = "renamed to `ErrorAccounting`")]
pub type Books = ErrorAccounting;

/// Renamed to [`DoubleBarriers`].
#[deprecated(note = "renamed to `DoubleBarriers`")]
#[cfg(not(steadfast_minimal))]
pub type Assemblies = DoubleBarriers;

/// Renamed to [`Barriers`].
#[deprecated(note = "renamed to `Barriers`")]
#[cfg(not(steadfast_minimal))]
pub type Gates = Barriers;

/// Renamed to [`RequestLifecycle`].
#[deprecated(note = "renamed to `RequestLifecycle`")]
#[cfg(not(steadfast_minimal))]
pub type Places = RequestLifecycle;

/// Renamed to [`NoDeadHolders`].
#[deprecated(note = "renamed to `NoDeadHolders`")]
#[cfg(not(steadfast_minimal))]
pub type Endings = NoDeadHolders;
