//! The decision of one host about one child. Performs no I/O.

use super::record::{Phase, Record};
use crate::cluster::messaging::hash;
use crate::label::Label;
use crate::runtime::NodeId;
use crate::store::{LeaseId, Value};
use crate::types::Key;

/// The number of children with one restart left after this one that a node starts together.
const SUSPECTS_MAX: usize = 128;

/// The way in which an instance ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Termination {
    /// It returned on its own.
    Finished,
    /// It was stopped. Contains its state if it returned one.
    Stopped(Option<Value>),
    Failed(Label),
}

/// The inputs of the decision, other than the child's record.
pub(super) struct Conditions<'a> {
    pub(super) own: LeaseId,
    /// Whether the lease in the record still exists.
    pub(super) is_owner_alive: bool,
    /// Whether this host is shutting down.
    pub(super) is_leaving: bool,
    pub(super) intensity: u32,
    /// Whether this host has started an instance for the record's current start.
    pub(super) is_started: bool,
    /// Whether that instance has run for its whole restart period.
    pub(super) is_stable: bool,
    pub(super) termination: Option<&'a Termination>,
}

/// The next action for a child.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    Start,
    Stop,
    Put(Record),
    /// Put the record if the child is placed on this host.
    Claim(Record),
    Delete,
}

pub(super) fn step(record: &Record, conditions: &Conditions<'_>) -> Step {
    let is_own = record.owner == Some(conditions.own);
    let is_running = conditions.is_started && conditions.termination.is_none();
    match record.phase {
        Phase::GivenUp(_) | Phase::Unreadable => Step::Wait,
        _ if !is_own && (conditions.is_owner_alive || conditions.is_leaving) => Step::Wait,
        Phase::Stopping if is_running => Step::Stop,
        Phase::Stopping => Step::Delete,
        Phase::Active if is_own => supervise(record.clone(), conditions),
        Phase::Active => {
            let mut record = record.clone();
            if record.owner.is_some() {
                record.lost_node = true;
                count_restart(&mut record, conditions, &"its node was lost".into());
            }
            Step::Claim(assigned(record, conditions))
        }
    }
}

/// Decides about an active child that this host owns.
fn supervise(mut record: Record, conditions: &Conditions<'_>) -> Step {
    let had_restarts = record.restarts > 0;
    if conditions.is_stable {
        (record.restarts, record.lost_node) = (0, false);
    }
    match conditions.termination {
        None if !conditions.is_started && !conditions.is_leaving => return Step::Start,
        None if conditions.is_stable && had_restarts => return Step::Put(record),
        None if conditions.is_started => return Step::Wait,
        Some(Termination::Finished) => return Step::Delete,
        None | Some(Termination::Stopped(None)) => {}
        Some(Termination::Stopped(Some(state))) => record.state = state.clone(),
        Some(Termination::Failed(reason)) => {
            record.lost_node = false;
            count_restart(&mut record, conditions, reason);
        }
    }
    Step::Put(assigned(record, conditions))
}

fn count_restart(record: &mut Record, conditions: &Conditions<'_>, reason: &Label) {
    if record.restarts >= conditions.intensity {
        record.phase = Phase::GivenUp(reason.clone());
    } else {
        record.restarts += 1;
    }
}

/// Assigns the child to this host for a new start, or else releases it.
fn assigned(mut record: Record, conditions: &Conditions<'_>) -> Record {
    let may_start = record.phase == Phase::Active && !conditions.is_leaving;
    record.owner = may_start.then_some(conditions.own);
    record.starts += u64::from(may_start);
    record
}

/// Returns the number of suspects that may run on a node together with this child,
/// including itself, or `None` if it is not a suspect.
///
/// A child that crashes its node takes its neighbours with it. Children that have lost
/// several nodes in a row are therefore started in smaller groups, and alone for their last
/// restart, so that only the culprit exceeds its limit.
pub(super) fn isolation(record: &Record, intensity: u32) -> Option<usize> {
    if record.phase != Phase::Active || !record.lost_node || record.restarts < 2 {
        return None;
    }
    match intensity.saturating_sub(record.restarts) {
        0 => Some(1),
        1 => Some(SUSPECTS_MAX),
        _ => None,
    }
}

/// Selects a node by rendezvous hashing, a form of consistent hashing.
pub(super) fn place(key: &Key, nodes: &[NodeId]) -> Option<NodeId> {
    let nodes = nodes.iter().copied();
    nodes.max_by_key(|node| hash(key, node.0.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE: Conditions<'_> = Conditions {
        own: LeaseId(1),
        is_owner_alive: false,
        is_leaving: false,
        intensity: 3,
        is_started: false,
        is_stable: false,
        termination: None,
    };

    #[test]
    fn child_that_crashes_its_nodes_is_isolated_and_then_given_up() {
        let mut record = Record::new(Vec::new().into());
        let mut groups = Vec::new();
        for lease in 1..=5 {
            let own = LeaseId(lease);
            let Step::Claim(next) = step(&record, &Conditions { own, ..IDLE }) else {
                panic!("the child is not claimed");
            };
            record = next;
            groups.push(record.owner.map(|_| isolation(&record, 3)));
        }
        let expected = [None, None, Some(SUSPECTS_MAX), Some(1)].map(Some);
        assert_eq!((&groups[..4], groups[4]), (&expected[..], None));
        assert_eq!(record.phase, Phase::GivenUp("its node was lost".into()));
    }

    #[test]
    fn stable_run_resets_the_restart_count() {
        let record = Record {
            owner: Some(IDLE.own),
            restarts: 3,
            ..Record::new(Vec::new().into())
        };
        let failed = Termination::Failed("bug".into());
        for (is_stable, termination, restarts, is_active) in [
            (true, None, 0, true),
            (true, Some(&failed), 1, true),
            (false, Some(&failed), 3, false),
        ] {
            let conditions = Conditions {
                is_started: true,
                is_stable,
                termination,
                ..IDLE
            };
            let Step::Put(next) = step(&record, &conditions) else {
                panic!("the record is unchanged");
            };
            let actual = (next.restarts, next.phase == Phase::Active);
            assert_eq!(actual, (restarts, is_active));
        }
    }

    #[test]
    fn removing_a_node_changes_only_the_placement_of_its_children() {
        let nodes = [1, 2, 3].map(NodeId);
        let mut counts = [0; 3];
        for number in 0..3_000 {
            let key = Key::new("type", number.to_string());
            let node = place(&key, &nodes).unwrap();
            counts[node.0 as usize - 1] += 1;
            assert!(node == nodes[2] || place(&key, &nodes[..2]) == Some(node));
        }
        assert!(counts.iter().all(|count| (900..1_100).contains(count)));
    }
}
