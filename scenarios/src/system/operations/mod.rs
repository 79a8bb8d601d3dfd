//! The operations. Each succeeds on an undisturbed system: it treats the errors that a concurrent
//! call can cause as successes, and returns all others.

mod actor;
mod cluster;
mod coordination;
mod registry;
mod scripted;
mod store;
mod supervision;

use steadfast::runtime::BoxFuture;
use steadfast_sim::TestError;

pub(super) use self::actor::REJECTED_NOT_DELIVERED;
use super::caller::Caller;

type Outcome = Result<(), TestError>;
type Operation = fn(&mut Caller) -> BoxFuture<'_, Outcome>;

/// The operation that calls every service and every account, after all others have ended.
pub(super) const EVERY_OBJECT: &str = "cluster.call_every_object";

/// The operation that starts every healthy actor again, which checks its stored state.
pub(super) const AUDIT: &str = "actor.audit";

/// The operation that starts every actor and account after the last stop, and changes none.
pub(super) const INSPECT: &str = "cluster.inspect";

/// The operation that runs a child until it is given up, if the nodes have its type.
pub(super) const GIVE_UP: &str = "cluster.give_up";

/// The operation that drains the registry once its node is stopping.
pub(super) const DRAIN_NAMES: &str = "registry.drain";

/// The operation that shows whether a node has settled.
pub(super) const PROBE: &str = "cluster.probe";

/// The operation that follows those, if the store has a small quota.
pub(super) const FILL_THE_STORE: &str = "scripted.fill_the_store";

/// The operation that keeps an actor busy before a graceful stop.
pub(super) const BACKLOG: &str = "scripted.backlog";

/// The operations that create an object, and check that it stays deleted.
pub(super) const DELETIONS: [&str; 2] = ["actor.delete", "cluster.short_lived_child"];

/// The operations of a calm plan. They need no particular node, and run no misbehaving program.
pub(super) const CALM: [&str; 16] = [
    "store.put",
    "store.transact",
    "store.transfer_leadership",
    "cluster.call",
    "cluster.call_all",
    "cluster.forward",
    "cluster.stream",
    "cluster.short_lived_child",
    "cluster.restart",
    "cluster.drain",
    "actor.call",
    "actor.confirm",
    "actor.stream",
    "actor.delete",
    "scripted.local",
    "scripted.in_cluster",
];

/// The operations that make actors and cluster children misbehave. A hostile plan has at least one.
pub(super) const HOSTILE: [&str; 6] = [
    "cluster.flaky",
    "cluster.rogue",
    "actor.flaky",
    "scripted.local",
    "scripted.in_cluster",
    "scripted.kill",
];

/// The operations that leave work for a planned stop.
pub(super) const BEFORE_A_STOP: [&str; 4] =
    [BACKLOG, CALLS_LATER, "actor.stream", "cluster.stream"];
const CALLS_LATER: &str = "scripted.calls_later";

/// The operations that a plan draws from a stream of their own. Among the others, they would change
/// the last round of each stored plan.
pub(super) const ADDITIONS: [&str; 2] = ["actor.remind", "actor.publish"];

/// The operations that act as faults. The standard checkers verify less after them.
pub(super) const REVOCATIONS: [&str; 2] = ["cluster.revoke_lease", "coordination.revoke_session"];

/// Declares the `OPERATIONS` of a component. Plans name each as `COMPONENT.FUNCTION`.
macro_rules! operations {
    ($component:ident: $($name:ident),+ $(,)?) => {
        pub(super) const OPERATIONS: &[(&str, super::Operation)] = &[$((
            concat!(stringify!($component), ".", stringify!($name)),
            |caller| Box::pin($name(caller)),
        ),)+];
    };
}
use operations;

fn all() -> impl Iterator<Item = &'static (&'static str, Operation)> {
    let components = [
        store::OPERATIONS,
        coordination::OPERATIONS,
        registry::OPERATIONS,
        supervision::OPERATIONS,
        cluster::OPERATIONS,
        actor::OPERATIONS,
        scripted::OPERATIONS,
    ];
    components.into_iter().flatten()
}

/// Returns the operations that may run at the same time.
pub(super) fn names() -> Vec<&'static str> {
    let names = all().map(|(name, _)| *name);
    let special = [
        &[
            EVERY_OBJECT,
            AUDIT,
            INSPECT,
            GIVE_UP,
            DRAIN_NAMES,
            PROBE,
            FILL_THE_STORE,
            BACKLOG,
            CALLS_LATER,
        ][..],
        &REVOCATIONS,
        &ADDITIONS,
    ]
    .concat();
    names.filter(|name| !special.contains(name)).collect()
}

/// The part of the system whose disturbance may fail an operation.
#[derive(PartialEq, Eq)]
pub(super) enum Needs {
    /// The caller's node.
    Node,
    /// That node, and the store's leader and quorum.
    Store,
    Cluster,
}

pub(super) fn needs(name: &str) -> Needs {
    match name.split_once('.') {
        Some(("store", "probe")) => Needs::Cluster,
        Some(("store", _) | ("coordination", "counter" | "consensus" | "lose_session")) => {
            Needs::Store
        }
        Some(("supervision", _) | ("actor", "local")) => Needs::Node,
        Some(_) | None => Needs::Cluster,
    }
}

/// Returns whether an operation must succeed during the planned stop of any other node.
pub(super) fn survives_stops(name: &str) -> bool {
    CALM.contains(&name) || BEFORE_A_STOP.contains(&name) || name == INSPECT
}

pub(super) fn find(name: &str) -> Option<Operation> {
    let found = all().find(|(known, _)| *known == name);
    found.map(|(_, operation)| *operation)
}

/// Evaluates to the value of a result, or ends the operation successfully if its error matches.
macro_rules! unless {
    ($result:expr, $contended:pat) => {
        match $result {
            Err($contended) => return Ok(()),
            other => other?,
        }
    };
}
use unless;

#[cfg(test)]
use crate::manual::Names;

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[Names::new(
    "whole_system",
    "whole system",
    &[
        actor::INVARIANTS,
        cluster::INVARIANTS,
        coordination::INVARIANTS,
        crate::coordination::calls::values::INVARIANTS,
        registry::INVARIANTS,
        scripted::INVARIANTS,
        store::INVARIANTS,
    ],
)];
