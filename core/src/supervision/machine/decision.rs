//! OTP's restart rules as pure functions.

use std::collections::BTreeSet;

use super::table::{ChildKey, Children, State};
use crate::process::ExitReason;
use crate::types::{AutoShutdown, Restart, Strategy};

/// The action to take when a child exits on its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExitAction {
    /// Restart the child, if the limits allow it.
    Restart,
    /// Keep the child's spec, but leave it stopped.
    Keep,
    /// Remove the child.
    Drop,
}

/// Returns the action for a child that exited on its own.
pub(super) const fn exit_action(restart: Restart, reason: &ExitReason) -> ExitAction {
    match restart {
        Restart::Permanent => ExitAction::Restart,
        Restart::Transient if reason.is_abnormal() => ExitAction::Restart,
        Restart::Transient => ExitAction::Keep,
        Restart::Temporary => ExitAction::Drop,
    }
}

/// Returns `failed` and the children that are restarted with it, in start order.
pub(super) fn group<F>(
    strategy: Strategy,
    children: &Children<F>,
    failed: ChildKey,
) -> Vec<ChildKey> {
    match strategy {
        Strategy::OneForOne => vec![failed],
        Strategy::OneForAll => children.keys().collect(),
        Strategy::RestForOne => children.keys_from(failed).collect(),
        Strategy::DependentsForOne => dependents(children, failed),
    }
}

/// Returns the children that must not start with `starting`, because they are waiting for
/// the restart of a child outside that set.
pub(super) fn held<F>(
    strategy: Strategy,
    children: &Children<F>,
    starting: &[ChildKey],
) -> BTreeSet<ChildKey> {
    let waiting = children
        .iter()
        .filter(|(key, child)| *child.state() == State::Restarting && !starting.contains(key));
    waiting
        .flat_map(|(key, _)| group(strategy, children, key))
        .collect()
}

/// Returns `true` if a child is stopped while one of its dependencies awaits a restart.
pub(super) fn waits_for_dependency<F>(children: &Children<F>, key: ChildKey) -> bool {
    children.state(key) == Some(&State::Stopped)
        && held(Strategy::DependentsForOne, children, &[]).contains(&key)
}

/// Returns the child and its transitive dependents.
fn dependents<F>(children: &Children<F>, failed: ChildKey) -> Vec<ChildKey> {
    let mut labels = BTreeSet::new();
    let mut group = Vec::new();
    // A child depends only on earlier siblings, so one pass is enough.
    for key in children.keys_from(failed) {
        let Some(child) = children.get(key) else {
            continue;
        };
        let mut dependencies = child.dependencies();
        if key == failed || dependencies.any(|needed| labels.contains(needed)) {
            labels.insert(&child.label);
            group.push(key);
        }
    }
    group
}

/// Returns `true` if the supervisor must shut down because a child exited and is not
/// restarted. The child must already be stopped or removed from `children`.
pub(super) fn shuts_down<F>(
    auto_shutdown: AutoShutdown,
    significant: bool,
    children: &Children<F>,
) -> bool {
    match (auto_shutdown, significant) {
        (AutoShutdown::Never, _) | (_, false) => false,
        (AutoShutdown::AnySignificant, true) => true,
        (AutoShutdown::AllSignificant, true) => !children
            .iter()
            .any(|(_, child)| child.policy.significant && *child.state() != State::Stopped),
    }
}

/// Returns `true` if no child is running or awaiting a restart.
pub(super) fn all_stopped<F>(children: &Children<F>) -> bool {
    children
        .iter()
        .all(|(_, child)| *child.state() == State::Stopped)
}

/// Returns `true` if a stopping child exited abnormally for a reason other than the
/// supervisor's kill.
pub(super) fn failed_while_stopping(reason: &ExitReason, killed: bool) -> bool {
    reason.is_abnormal() && !(killed && *reason == ExitReason::Killed)
}
