//! The faults and restarts of a run so far, with the nodes that each has affected.

use std::time::Duration;

use steadfast::collections::{SortedMap, SortedSet};
use steadfast::event::{Event, StoreEvent};
use steadfast::runtime::NodeId;
use steadfast_sim::fault::{ExtendedFault, Fault};
use steadfast_sim::trace::{FaultEvent, NodeEvent, Record, TraceEvent};

use super::notes::Note;

/// The time after a fault within which the system must have recovered. It covers the expiry of a
/// session and the detection of a lost member.
pub(super) const RECOVERY: Duration = Duration::from_secs(10);

/// The time after a fault from which a new call must succeed. Its timeout covers the rest of the
/// recovery.
pub(super) const AFTERMATH: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Episode(u32),
    Restart(NodeId),
    Operator,
    Revocation,
    NoQuorum,
}

#[derive(Clone)]
struct Disturbance {
    /// Empty if it affects all nodes.
    nodes: Vec<NodeId>,
    /// Whether it may lose state, unlike a graceful stop.
    is_accident: bool,
    ended_at: Option<u64>,
}

impl Disturbance {
    const fn new(nodes: Vec<NodeId>, is_accident: bool) -> Self {
        Self {
            nodes,
            is_accident,
            ended_at: None,
        }
    }

    fn affects(&self, node: NodeId) -> bool {
        self.nodes.is_empty() || self.nodes.contains(&node)
    }

    fn lasted_until(&self, time: u64) -> bool {
        self.ended_at.is_none_or(|ended_at| ended_at >= time)
    }
}

/// Only faults that took effect count.
#[derive(Default)]
pub(super) struct Disturbances {
    /// The episodes that have fired, but have had no effect yet.
    fired: SortedMap<u32, Disturbance>,
    latest: SortedMap<Cause, Disturbance>,
    is_up: SortedMap<NodeId, bool>,
    /// The time until which each node has led the store.
    led_until: SortedMap<NodeId, u64>,
    has_own_store: bool,
    removed: SortedSet<NodeId>,
}

/// Returns the time `margin` before `time`.
pub(super) fn before(time: u64, margin: Duration) -> u64 {
    time.saturating_sub(margin.as_nanos() as u64)
}

impl Disturbances {
    pub(super) fn observe(&mut self, record: &Record, note: Option<&Note>) {
        let now = record.time;
        if let TraceEvent::Fault(event) = &record.event {
            self.observe_fault(now, event);
        } else if let (TraceEvent::Node(event), Some(node)) = (&record.event, record.node) {
            self.observe_node(now, node, event);
        } else if let TraceEvent::Core(Event::Store(StoreEvent::Led { .. })) = &record.event {
            for until in self.led_until.values_mut() {
                *until = now.min(*until);
            }
            self.led_until.extend(record.node.zip(Some(u64::MAX)));
        } else if let Some(Note::OwnStore) = note {
            self.has_own_store = true;
        } else if let Some(Note::OperatorActs) = note {
            self.begin(Cause::Operator, Disturbance::new(Vec::new(), false));
            self.end(Cause::Operator, now);
        } else if let Some(Note::Revokes) = note {
            self.begin(Cause::Revocation, Disturbance::new(Vec::new(), true));
            self.end(Cause::Revocation, now);
        } else if let Some(Note::StartFails(node)) = note {
            self.begin(Cause::Restart(*node), Disturbance::new(vec![*node], false));
        } else if let Some(Note::Recovered(node)) = note {
            self.end(Cause::Restart(*node), now);
        } else if let Some(Note::Removed(node)) = note {
            self.removed.insert(*node);
        }
    }

    fn begin(&mut self, cause: Cause, disturbance: Disturbance) {
        self.latest.insert(cause, disturbance);
    }

    fn end(&mut self, cause: Cause, now: u64) {
        if let Some(disturbance) = self.latest.get_mut(&cause) {
            disturbance.ended_at.get_or_insert(now);
        }
    }

    fn observe_fault(&mut self, now: u64, event: &FaultEvent) {
        match event {
            FaultEvent::Fired {
                episode,
                fault,
                target,
            } if fault.extended() != Some(ExtendedFault::FaultPoints) => {
                let is_accident = fault.extended() != Some(ExtendedFault::Stop);
                let disturbance = Disturbance::new(target.nodes(), is_accident);
                // A pause counts as effective only when it ends.
                if *fault == Fault::Pause {
                    self.begin(Cause::Episode(*episode), disturbance);
                } else {
                    self.fired.insert(*episode, disturbance);
                }
            }
            FaultEvent::Effective { episode } => {
                if let Some(disturbance) = self.fired.remove(episode) {
                    self.begin(Cause::Episode(*episode), disturbance);
                }
            }
            FaultEvent::Healed { episode, .. } => {
                self.fired.remove(episode);
                self.end(Cause::Episode(*episode), now);
            }
            FaultEvent::Armed { .. } | FaultEvent::Fired { .. } => {}
        }
    }

    fn observe_node(&mut self, now: u64, node: NodeId, event: &NodeEvent) {
        if let NodeEvent::Started { .. } = event {
            self.is_up.insert(node, true);
        } else if let NodeEvent::Stopping { .. } | NodeEvent::Crashed { .. } = event {
            self.is_up.insert(node, false);
            // A crash may keep a node down for longer than its episode, as during a stop.
            let is_accident = matches!(event, NodeEvent::Crashed { .. });
            self.begin(
                Cause::Restart(node),
                Disturbance::new(vec![node], is_accident),
            );
        }
        // Stops that leave another store without a quorum are as bad as a crash.
        let up = self.is_up.values().filter(|is_up| **is_up).count();
        if up * 2 <= self.is_up.len() && !self.has_own_store {
            self.begin(Cause::NoQuorum, Disturbance::new(Vec::new(), true));
        } else {
            self.end(Cause::NoQuorum, now);
        }
    }

    /// Returns a node that has yet to recover from a restart, unless an event has triggered a fault
    /// so late that it may still delay the node.
    pub(super) fn restarting_node(&self, now: u64) -> Option<NodeId> {
        let has_late_fault = self.latest.iter().any(|(cause, disturbance)| {
            matches!(cause, Cause::Episode(_))
                && disturbance.lasted_until(before(now, RECOVERY / 2))
        });
        if has_late_fault {
            return None;
        }
        let mut nodes = self.is_up.keys().copied();
        nodes.find(|node| {
            let restart = self.latest.get(&Cause::Restart(*node));
            restart.is_some_and(|restart| restart.ended_at.is_none())
        })
    }

    fn since(&self, time: u64) -> impl Iterator<Item = &Disturbance> {
        let all = self.latest.values();
        all.filter(move |disturbance| disturbance.lasted_until(time))
    }

    /// Returns whether a call that began at `time` may fail because of any node.
    pub(super) fn affect_any_node(&self, time: u64) -> bool {
        self.since(before(time, AFTERMATH)).next().is_some()
    }

    /// Returns whether it may fail because of this node.
    pub(super) fn affect_node(&self, node: NodeId, time: u64) -> bool {
        let mut recent = self.since(before(time, AFTERMATH));
        recent.any(|disturbance| disturbance.affects(node))
    }

    /// Returns whether it may fail because of the store. One of three or more members must not
    /// matter unless it leads, but a client of etcd may be connected to any.
    pub(super) fn affect_store(&self, time: u64) -> bool {
        let nodes = self.is_up.keys().copied();
        let affected = SortedSet::from_iter(nodes.filter(|node| self.affect_node(*node, time)));
        let has_led = |node| self.led_until.get(node) >= Some(&before(time, AFTERMATH));
        let members = self.is_up.len() - self.removed.len();
        let tolerated = usize::from(self.has_own_store && members > 2);
        affected.len() > tolerated || affected.iter().any(has_led)
    }

    /// Returns whether the system may still have been recovering at `time`.
    pub(super) fn are_recent(&self, time: u64) -> bool {
        self.since(before(time, RECOVERY)).next().is_some()
    }

    /// Like [`are_recent`](Self::are_recent), without graceful stops.
    pub(super) fn include_accident(&self, time: u64) -> bool {
        let mut recent = self.since(before(time, RECOVERY));
        recent.any(|disturbance| disturbance.is_accident)
    }

    /// Returns whether a host may not have noticed at `time` that its lease was revoked.
    pub(super) fn include_revocation(&self, time: u64) -> bool {
        let revocation = self.latest.get(&Cause::Revocation);
        revocation.is_some_and(|revocation| revocation.lasted_until(before(time, RECOVERY)))
    }
}
