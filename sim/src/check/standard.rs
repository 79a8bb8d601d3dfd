//! The checkers that every scenario uses.

#[cfg(not(steadfast_minimal))]
use super::{
    Answers, Barriers, ChildOrder, ClusterChildren, Conflicts, DoubleBarriers, Fencing, Handover,
    Holders, Leaderships, LockHolders, Membership, NoDeadHolders, RaftLogs, RaftTerms, Refusals,
    RemoteMessages, RemoteTasks, RestartBudget, Shutdown, Watchers, coordination::PerNamespace,
};
use super::{Checker, Claims, ErrorAccounting, Exits, Liveness, Orphans};

/// Returns the checkers for Steadfast's guarantees, in a fixed order.
///
/// Locks, elections and barriers are checked per store and key prefix, until a fault or a
/// revocation allows a holder to notice its loss late. Add [`LockHolders`] and its siblings
/// to a scenario to check them unconditionally.
#[must_use]
pub fn standard() -> Vec<Box<dyn Checker>> {
    let mut checkers: Vec<Box<dyn Checker>> = vec![
        Box::new(Orphans::new()),
        Box::new(ErrorAccounting::new()),
        Box::new(Exits::new()),
    ];
    #[cfg(not(steadfast_minimal))]
    checkers.extend(of_supervisors());
    checkers.push(Box::new(Liveness::new()));
    checkers.push(Box::new(Claims::new()));
    #[cfg(not(steadfast_minimal))]
    checkers.extend(of_distributed_components());
    checkers
}

#[cfg(not(steadfast_minimal))]
fn of_supervisors() -> Vec<Box<dyn Checker>> {
    vec![
        Box::new(ChildOrder::new()),
        Box::new(RestartBudget::new()),
        Box::new(Shutdown::new()),
    ]
}

#[cfg(not(steadfast_minimal))]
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
