//! The checkers that every scenario uses.

use super::coordination::PerNamespace;
use super::{
    Answers, Barriers, Checker, ChildOrder, Claims, ClusterChildren, Conflicts, DoubleBarriers,
    ErrorAccounting, Exits, Fencing, Handover, Holders, Leaderships, Liveness, LockHolders,
    Membership, NoDeadHolders, Orphans, RaftLogs, RaftTerms, Refusals, RemoteMessages, RemoteTasks,
    RestartBudget, Shutdown, Watchers,
};

/// Returns the checkers for Steadfast's guarantees, in a fixed order.
///
/// Locks, elections and barriers are checked per store and key prefix, until a fault or a
/// revocation allows a holder to notice its loss late. Add [`LockHolders`] and its siblings
/// to a scenario to check them unconditionally.
#[must_use]
pub fn standard() -> Vec<Box<dyn Checker>> {
    vec![
        Box::new(Orphans::new()),
        Box::new(ErrorAccounting::new()),
        Box::new(Exits::new()),
        Box::new(ChildOrder::new()),
        Box::new(RestartBudget::new()),
        Box::new(Shutdown::new()),
        Box::new(Liveness::new()),
        Box::new(Claims::new()),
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
