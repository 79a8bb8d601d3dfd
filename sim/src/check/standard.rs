//! The checkers that every scenario uses.

use super::Checker;
#[cfg(feature = "library")]
use super::builtin::{
    Answers, Barriers, ChildOrder, ClusterChildren, Conflicts, DoubleBarriers, Fencing, Handover,
    Holders, Leaderships, LockHolders, Membership, NoDeadHolders, RaftLogs, RaftTerms, Refusals,
    RemoteMessages, RemoteTasks, RestartBudget, Watchers,
};
use super::builtin::{Claims, ErrorAccounting, Exits, Liveness, Orphans};
#[cfg(feature = "library")]
use super::coordination::PerNamespace;
use super::process::Shutdown;

/// Returns the checkers for Steadfast's guarantees, in a fixed order.
///
/// Locks, elections and barriers are checked per store and key prefix, until a fault or a
/// revocation allows a holder to notice its loss late.
///
/// # Mutual exclusion
///
/// A restored cluster counts as a new store.
///
/// - **A node is paused or slowed, its clock drifts, or its disk is wiped:** Only fencing is
///   checked for the rest of the run.
/// - **A live session is revoked, a coordinator's keys are deleted, or another node resumes a held
///   leadership:** The same, for that store and prefix.
/// - **The store is etcd or a custom engine:** The run is assumed to have one such store, unless a
///   session ID repeats. Violations are reported at its end.
///
/// Fencing is checked for `check::Use` notes that name a lock or an election. For double barriers,
/// only attendance is checked. If your faults stay within the sessions' tolerance, add
/// [`LockHolders`], `Leaderships`, `Barriers` or `DoubleBarriers` from `check::builtin` to the test
/// to check them unconditionally.
///
/// # Cluster children
///
/// The *cluster children* checker assumes one cluster per run. It stops checking after a disk is
/// wiped, a live session is revoked or the supervisor's keys are deleted, and it allows overlapping
/// instances once clocks have drifted by more than 8% in total.
///
/// # Evidence
///
/// The checkers read the trace and *evidence*: a record that a handle was dropped, or a signal or
/// an error was read. The library emits evidence at the receiving end, apart from the code that it
/// vouches for. Evidence is not part of traces, digests or snapshots, and the production runtime
/// does not collect it.
#[must_use]
pub fn standard() -> Vec<Box<dyn Checker>> {
    let mut checkers: Vec<Box<dyn Checker>> = vec![
        Box::new(Orphans::new()),
        Box::new(ErrorAccounting::new()),
        Box::new(Exits::new()),
    ];
    #[cfg(feature = "library")]
    checkers.extend(of_supervisors());
    checkers.push(Box::new(Shutdown::new()));
    checkers.push(Box::new(Liveness::new()));
    checkers.push(Box::new(Claims::new()));
    #[cfg(feature = "library")]
    checkers.extend(of_distributed_components());
    checkers
}

#[cfg(feature = "library")]
fn of_supervisors() -> Vec<Box<dyn Checker>> {
    vec![Box::new(ChildOrder::new()), Box::new(RestartBudget::new())]
}

#[cfg(feature = "library")]
fn of_distributed_components() -> Vec<Box<dyn Checker>> {
    vec![
        Box::new(Holders::new()),
        Box::new(NoDeadHolders::new()),
        Box::new(Refusals::new()),
        Box::new(Conflicts::new()),
        Box::new(Handover::new()),
        Box::new(Answers::new()),
        Box::new(Watchers::new()),
        Box::new(Membership::new()),
        Box::new(RaftTerms::new()),
        Box::new(RaftLogs::new()),
        Box::new(PerNamespace::new(LockHolders::new)),
        Box::new(PerNamespace::new(Leaderships::new)),
        Box::new(PerNamespace::new(Barriers::new)),
        Box::new(PerNamespace::new(DoubleBarriers::for_any_workload)),
        Box::new(Fencing::of_granted_names()),
        Box::new(RemoteMessages::new()),
        Box::new(RemoteTasks::new()),
        Box::new(ClusterChildren::new()),
    ]
}
