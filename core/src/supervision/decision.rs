//! The rules of OTP as plain functions.

use std::collections::BTreeSet;

use super::table::{ChildKey, Children, State};
use crate::process::ExitReason;
use crate::types::{AutoShutdown, Restart, Strategy};

/// What happens to a child that has ended by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AfterEnd {
    /// It is restarted, if the limits allow it.
    Restart,
    /// It stays in the list, stopped.
    Keep,
    /// It is removed.
    Drop,
}

/// What happens to a child that has ended by itself.
pub(super) const fn after_end(restart: Restart, reason: &ExitReason) -> AfterEnd {
    match restart {
        Restart::Permanent => AfterEnd::Restart,
        Restart::Transient if reason.is_abnormal() => AfterEnd::Restart,
        Restart::Transient => AfterEnd::Keep,
        Restart::Temporary => AfterEnd::Drop,
    }
}

/// The children that are restarted when `failed` is, itself included, in start order.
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

/// Children that must not be started with `starting`, because they wait for the restart of
/// a child that is not in it.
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

/// Whether a child is stopped while one that it depends on waits for its restart.
pub(super) fn waits_for_dependency<F>(children: &Children<F>, key: ChildKey) -> bool {
    children.state(key) == Some(&State::Stopped)
        && held(Strategy::DependentsForOne, children, &[]).contains(&key)
}

/// The child and those that depend on it, directly or through others.
fn dependents<F>(children: &Children<F>, failed: ChildKey) -> Vec<ChildKey> {
    let mut labels = BTreeSet::new();
    let mut group = Vec::new();
    // A child depends on earlier ones only, so that one pass finds all.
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

/// Whether the supervisor shuts down because a child has ended and is not restarted. The
/// child is stopped, or removed from `children`.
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

/// Whether no child runs or is to be restarted.
pub(super) fn all_ended<F>(children: &Children<F>) -> bool {
    children
        .iter()
        .all(|(_, child)| *child.state() == State::Stopped)
}

/// Whether a child that was being stopped has failed: it ended abnormally, and not just
/// because it was killed.
pub(super) fn stopped_badly(reason: &ExitReason, killed: bool) -> bool {
    reason.is_abnormal() && !(killed && *reason == ExitReason::Killed)
}
