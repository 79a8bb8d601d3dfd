//! A checker that requires a fault for each call of an administrator that overruns its timeout.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::__private::collections::SortedMap;
use steadfast::runtime::NodeId;
use steadfast_sim::__private::is_disruptive;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::fault::{Fault, Target};
use steadfast_sim::trace::{FaultEvent, Record, RunEvent, TraceEvent};

use crate::common::{WITHIN_TIMEOUT, checker_metadata};

/// A step of the named call. A node has one call at a time.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum TimedCall {
    Began(NodeId, String),
    /// The call has not returned within this time, and its node has not crashed.
    Overran(NodeId, String, Duration),
}

impl fmt::Display for TimedCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Began(node, name) => write!(f, "calls `{name}` on {node}"),
            Self::Overran(node, name, within) => {
                write!(f, "`{name}` on {node} has not returned within {within:?}")
            }
        }
    }
}

fn may_delay_timers(fault: Fault) -> bool {
    use Fault::{Crash, Cut, Delay, Drop, Duplicate, Hold, Reorder, TornTail};
    let is_harmless = matches!(
        fault,
        Drop { .. }
            | Delay(_)
            | Duplicate { .. }
            | Reorder { .. }
            | Hold
            | Cut { .. }
            | Crash { .. }
            | TornTail
    );
    // An extended fault is encoded as one of the other variants.
    is_disruptive(fault) && (fault.extended().is_some() || !is_harmless)
}

/// The checker.
#[derive(Default)]
pub(crate) struct CallTimeouts {
    /// The targets of the active faults that may delay timers, by episode.
    active: SortedMap<u32, Target>,
    /// The nodes that are healed, even if an episode continues on others.
    core: Vec<NodeId>,
    /// Whether such a fault has been active on each node since its last call began.
    is_delayed: SortedMap<NodeId, bool>,
}

impl Checker for CallTimeouts {
    // Other workloads assert the same invariant.
    checker_metadata!(name: "claims", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        match (&record.event, findings.fact::<TimedCall>(record)) {
            (
                TraceEvent::Fault(FaultEvent::Fired {
                    episode,
                    fault,
                    target,
                }),
                _,
            ) if may_delay_timers(*fault) => {
                self.active.insert(*episode, target.clone());
                for (node, is_delayed) in &mut self.is_delayed {
                    *is_delayed |= target.covers_node(*node);
                }
            }
            (TraceEvent::Fault(FaultEvent::Healed { episode, .. }), _) => {
                self.active.remove(episode);
            }
            (TraceEvent::Run(RunEvent::CoreHealed { core }), _) => self.core.clone_from(core),
            (_, Some(TimedCall::Began(node, _))) => {
                let is_target = self.active.values().any(|it| it.covers_node(node));
                let is_delayed = is_target && !self.core.contains(&node);
                self.is_delayed.insert(node, is_delayed);
            }
            (_, Some(ref call @ TimedCall::Overran(node, ..)))
                if self.is_delayed.get(&node) != Some(&true) =>
            {
                findings.violated(WITHIN_TIMEOUT, call.to_string());
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use steadfast_sim::fault::ExtendedFault;

    use super::*;

    /// Returns whether a call on node 1 may overrun after these steps.
    fn is_excused(fault: Fault, target: u32, steps: &str) -> bool {
        let (node, episode, after) = (NodeId(1), 0, Duration::ZERO);
        let mut checker = CallTimeouts::default();
        let mut findings = Findings::new();
        for step in steps.split(' ').chain(["overrun"]) {
            let target = Target::Node(NodeId(target));
            let event = match step {
                "arm" => TraceEvent::Fault(FaultEvent::Armed { episode }),
                "fire" => TraceEvent::Fault(FaultEvent::Fired {
                    episode,
                    fault,
                    target,
                }),
                "heal" => TraceEvent::Fault(FaultEvent::Healed { episode, after }),
                "heal_core" => TraceEvent::Run(RunEvent::CoreHealed { core: vec![node] }),
                "call" => findings.attach(TimedCall::Began(node, String::new())),
                "overrun" => findings.attach(TimedCall::Overran(node, String::new(), after)),
                _ => unreachable!("{step}"),
            };
            let record = Record {
                index: 0,
                time: 0,
                node: None,
                event,
            };
            checker.observe(&record, &mut findings);
        }
        findings.violations().is_empty()
    }

    #[test]
    fn only_a_fault_of_its_node_during_a_call_may_delay_it() {
        for (fault, target, steps, expected) in [
            (Fault::Pause, 1, "fire call heal", true),
            (Fault::Pause, 1, "call fire heal", true),
            (Fault::Pause, 1, "fire call heal_core", true),
            (Fault::Pause, 1, "fire heal_core call", false),
            (Fault::Pause, 1, "fire call heal call", false),
            (Fault::Pause, 1, "arm call", false),
            (Fault::Pause, 2, "fire call", false),
            (Fault::Pause, 2, "call fire", false),
            (Fault::Hold, 1, "call fire", false),
            (ExtendedFault::Stop.into(), 1, "call fire", true),
            (ExtendedFault::FaultPoints.into(), 1, "call fire", false),
        ] {
            let found = is_excused(fault, target, steps);
            assert_eq!(found, expected, "{fault:?} on {target}: {steps}");
        }
    }
}
