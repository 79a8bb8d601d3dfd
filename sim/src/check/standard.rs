//! The checkers that every scenario uses.

use super::books::ErrorAccounting;
use super::checker::Checker;
use super::child_order::ChildOrder;
use super::cluster::{ClusterChildren, RemoteMessages, RemoteTasks};
use super::coordination::{
    Barriers, DoubleBarriers, Fencing, Leaderships, LockHolders, PerNamespace,
};
use super::exits::Exits;
use super::liveness::Liveness;
use super::membership::Membership;
use super::note::Claims;
use super::orphans::Orphans;
use super::raft::{RaftLogs, RaftTerms};
use super::registry::{Answers, Conflicts, Handover, Holders, NoDeadHolders, Refusals, Watchers};
use super::restart::RestartBudget;
use super::shutdown::Shutdown;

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
