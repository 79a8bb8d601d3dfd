//! The result of a drain. A success must have vacated its node without a loss, and an error needs
//! the cause that it names.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use steadfast::Label;
use steadfast::process::ProcessId;
use steadfast::runtime::NodeId;
use steadfast_sim::check::Subject;

use super::disturbances::{Cause, Exposure, Mark};
use super::losses::{Losses, REPORT_IS_TRUE};
use super::notes::{Note, Topic};
use super::oracle::Case;
use super::stops::CLEAN_STOP_LOSSLESS;

crate::common::invariants! {
    pub(super) DRAIN_VACATES = "a_drain_vacates_its_node":
        "a drain succeeds only after the children on its node have exited and started elsewhere";
    pub(super) DRAIN_ERROR_HAS_CAUSE = "a_failed_drain_has_its_cause":
        "a drain fails only for the cause that its error names";
}

pub(super) const DRAIN_RULE: &str = "a drain's result is a possible one";

/// A result of a drain that is not a failure of the request. A child is given as `TYPE/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum DrainResult {
    Drained,
    HandoverFailed(Label),
    NoOtherNode(Label),
    Undrained(NodeId),
}

/// A call that has not returned.
struct Drain {
    node: NodeId,
    began: Mark,
    /// The instances on its node when it began.
    found: Vec<ProcessId>,
    /// Those when it marked the node, if that was certainly not drained before.
    marked: Vec<ProcessId>,
    /// The nodes that had run a child when it began.
    hosts: BTreeSet<NodeId>,
    overlaps_undrain: bool,
}

#[derive(Default)]
pub(super) struct Drains {
    running: BTreeMap<Topic, Drain>,
    /// The undrains that have not succeeded. One that has failed may still take effect.
    undrains: BTreeMap<Topic, NodeId>,
    /// The nodes for which any undrain has begun.
    undrained: BTreeSet<NodeId>,
    /// The point from which each node may have the mark of a loss.
    since: BTreeMap<NodeId, Mark>,
}

impl Drains {
    pub(super) fn note(&mut self, note: &Note, losses: &Losses, case: &mut Case<'_>) {
        let mark = case.disturbances.mark();
        match note {
            Note::Begins(Topic::Drain(node)) => self.since.extend([(*node, mark)]),
            Note::Drains(call, node) => {
                let drain = Drain {
                    node: *node,
                    began: mark,
                    found: losses.children_on(*node),
                    marked: Vec::new(),
                    hosts: losses.hosts(),
                    overlaps_undrain: self.undrains.values().any(|other| other == node),
                };
                self.running.insert(call.clone(), drain);
            }
            Note::Draining(call, node) => {
                if let Some(drain) = self.running.get_mut(call) {
                    drain.marked = losses.children_on(*node);
                }
            }
            Note::Undrains(call, node) => {
                self.undrains.insert(call.clone(), *node);
                self.undrained.insert(*node);
                for drain in self.running.values_mut() {
                    drain.overlaps_undrain |= drain.node == *node;
                }
            }
            Note::Undrained(call) => self.undrains.retain(|other, _| other != call),
            Note::Drained(call, result, spare) => {
                if let Some(drain) = self.running.remove(call) {
                    self.check(call, &drain, (result, spare), losses, case);
                }
            }
            _ => {}
        }
    }

    /// Counts the drains that have no result to check: their requests have failed, timed out or
    /// been cancelled.
    pub(super) fn finish(&self, case: &mut Case<'_>) {
        for _ in self.running.values() {
            case.count(DRAIN_RULE, false);
        }
    }

    fn check(
        &self,
        call: &Topic,
        drain: &Drain,
        (result, spare): (&DrainResult, &[NodeId]),
        losses: &Losses,
        case: &mut Case<'_>,
    ) {
        let node = drain.node;
        let exposure = case.disturbances.since(drain.began);
        let has_accident = exposure.has(Cause::Accident);
        let is_up = |node: &NodeId| !has_accident && !exposure.affects(*node, Cause::PlannedStop);
        // Without a spare node, this one may have been the last resort, whose losses fail no drain.
        // After an undrain, the next drain erases the mark of a loss.
        let is_strict = spare.iter().any(is_up) && is_up(&node) && !drain.overlaps_undrain;
        let may_outlive_lease = exposure.affects_store_of(node, Cause::Accident);
        let since = self.since.get(&node).copied().unwrap_or(drain.began);
        let is_live_host = |node: &NodeId| is_up(node) && drain.hosts.contains(node);
        let facts = Facts {
            node,
            losses,
            case,
            must_exit: if may_outlive_lease { &[] } else { &drain.found },
            must_hand_over: if is_strict { &drain.marked } else { &[] },
            has_other_host: !exposure.may_suspend() && spare.iter().any(is_live_host),
            // After an accident, a write may arrive once more.
            may_be_undrained: drain.overlaps_undrain
                || has_accident && self.undrained.contains(&node),
            since_undrain: case.disturbances.since(since),
        };
        let violation = facts.violation(result);
        let shares = facts.shares(result, &drain.found);
        for (rule, is_strict) in shares {
            case.count(rule, is_strict);
        }
        if let Some((invariant, reason)) = violation {
            let detail = format!("{call}, of {node}, ends as {result:?}, but {reason}");
            case.violated(invariant, detail, Some(Subject::Node(node)));
        }
    }
}

/// The facts that decide which results a drain may have.
struct Facts<'a> {
    node: NodeId,
    losses: &'a Losses,
    case: &'a Case<'a>,
    must_exit: &'a [ProcessId],
    must_hand_over: &'a [ProcessId],
    has_other_host: bool,
    may_be_undrained: bool,
    since_undrain: Exposure<'a>,
}

impl Facts<'_> {
    /// Returns the invariant that a result violates, and the reason.
    fn violation(&self, result: &DrainResult) -> Option<(&'static str, String)> {
        let Self { node, losses, .. } = *self;
        match result {
            DrainResult::Drained => {
                let mut marked = self.must_hand_over.iter();
                if let Some(process) = marked.find(|process| losses.has_lost_work(**process)) {
                    let reason = format!("{process} has lost its state or messages");
                    return Some((CLEAN_STOP_LOSSLESS, reason));
                }
                let mut marked = self.must_hand_over.iter();
                if let Some(process) = marked.find(|process| losses.is_migrating(**process)) {
                    let reason = format!("{process} has no successor on another node");
                    return Some((DRAIN_VACATES, reason));
                }
                let running = losses.children_on(node);
                let process = self.must_exit.iter().find(|id| running.contains(id))?;
                Some((DRAIN_VACATES, format!("{process} still runs")))
            }
            DrainResult::HandoverFailed(child) => {
                // A host that has lost its lease or crashed may not have started a child that it owns.
                let has_cause = losses.has_loss(child, node)
                    || self.since_undrain.affects_store_of(node, Cause::Accident);
                (!has_cause).then(|| (REPORT_IS_TRUE, "that child has lost nothing".into()))
            }
            DrainResult::NoOtherNode(child) => {
                let has_cause = !self.has_other_host
                    || self.case.programs.includes_child(child)
                    || losses.was_interrupted(child, node);
                let reason = || "that child is healthy, and another node can run it".into();
                (!has_cause).then(|| (DRAIN_ERROR_HAS_CAUSE, reason()))
            }
            DrainResult::Undrained(named) => {
                let has_cause = *named == node && self.may_be_undrained;
                let reason = || "no undrain of its node has overlapped it".into();
                (!has_cause).then(|| (DRAIN_ERROR_HAS_CAUSE, reason()))
            }
        }
    }

    /// Returns whether each rule could have failed. To find that out, it tries the other results that
    /// concern the children that the drain has found on its node.
    fn shares(&self, result: &DrainResult, found: &[ProcessId]) -> Vec<(&'static str, bool)> {
        let rejects = |result: DrainResult| self.violation(&result).is_some();
        let children = Vec::from_iter(found.iter().filter_map(|id| self.losses.name(*id)));
        let rejects_some = |error: fn(Label) -> _| children.iter().cloned().map(error).any(rejects);
        let rejects_loss = rejects_some(DrainResult::HandoverFailed);
        let rejects_stay = rejects_some(DrainResult::NoOtherNode);
        let rejects_other = rejects(DrainResult::Drained) || rejects_loss || rejects_stay;
        let can_fail =
            rejects_other || *result == DrainResult::Drained && !self.must_exit.is_empty();
        let mut shares = vec![(DRAIN_RULE, can_fail)];
        match result {
            DrainResult::Drained => shares.extend([
                (
                    "a successful drain has lost nothing",
                    !self.must_hand_over.is_empty(),
                ),
                (
                    "a successful drain has vacated its node",
                    !self.must_exit.is_empty(),
                ),
                ("a successful drain has found a child", !found.is_empty()),
            ]),
            DrainResult::HandoverFailed(_) => {
                shares.push((
                    "a drain's `HandoverFailed` names a child with a loss",
                    rejects_loss,
                ));
            }
            DrainResult::NoOtherNode(_) => {
                shares.push((
                    "a drain's `NoOtherNode` names a child without a host",
                    rejects_stay,
                ));
            }
            DrainResult::Undrained(_) => {}
        }
        shares
    }
}
