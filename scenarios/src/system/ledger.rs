//! What the nodes of a run have been promised so far.

use std::sync::Arc;

use steadfast::Context;
use steadfast::collections::{SortedMap, SortedSet};
use steadfast::coordination::FencingToken;
use steadfast::process::ProcessId;
use steadfast::runtime::NodeId;
use steadfast::store::Revision;
use steadfast_sim::SimRuntime;

use crate::common::Mutex;

/// The record that all nodes share. It survives their crashes.
#[derive(Default)]
pub(super) struct Ledger {
    /// The latest revision that a call has returned.
    pub(super) revision: Option<Revision>,
    /// The increments of the shared counter that were begun, and those that were confirmed.
    pub(super) increments: (i64, i64),
    /// The number of calls that have started, and that are running.
    pub(super) calls: (u64, u64),
    /// The numbers of the messages that were handled, by the call that sent them.
    pub(super) handled: SortedMap<u64, Vec<u64>>,
    /// The healthy cluster children, by name.
    pub(super) accounts: SortedMap<String, Account>,
    /// The cluster actors, by key.
    pub(super) wallets: SortedMap<String, WalletHistory>,
    /// The node that the operator has removed.
    pub(super) removed: Option<NodeId>,
}

/// The history of one cluster child, whose state is a balance that only grows.
#[derive(Default)]
pub(super) struct Account {
    /// The token of its latest instance.
    pub(super) token: Option<FencingToken>,
    /// The process of that instance.
    pub(super) process: Option<ProcessId>,
    /// The balance with which that instance started.
    pub(super) opening: u64,
    /// The balance that it has reached.
    pub(super) balance: u64,
    /// The balances that instances have returned to be handed over.
    pub(super) returned: SortedSet<u64>,
}

/// The history of one cluster actor.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct WalletHistory {
    /// The token of its latest instance.
    pub(super) token: Option<FencingToken>,
    /// The number of deposits that a caller knows to have a checkpoint.
    pub(super) acknowledged: u64,
    /// The total that its latest instance has reached.
    pub(super) total: u64,
    /// Whether that instance has failed on request.
    pub(super) has_failed: bool,
    /// Whether that instance has yet to run its `stop` hook.
    pub(super) awaits_stop: bool,
}

pub(super) type SharedLedger = Arc<Mutex<Ledger>>;

/// Returns the simulator's runtime of a process.
#[expect(
    clippy::expect_used,
    reason = "the scenario runs only in the simulator"
)]
pub(super) fn simulator(context: &Context) -> &SimRuntime {
    let runtime = context.runtime().downcast_ref();
    runtime.expect("the runtime is not simulated")
}

pub(super) fn ledger(context: &Context) -> SharedLedger {
    simulator(context).shared_state()
}
