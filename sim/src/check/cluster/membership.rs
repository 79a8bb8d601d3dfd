//! Checks that each node's membership events are consistent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use steadfast::event::{Event, MembershipEvent, ProcessEvent};
use steadfast::membership::Member;
use steadfast::runtime::{Incarnation, NodeId};

use crate::check::framework::wording::or_none;
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::{FaultEvent, NodeEvent, Phase, Record, RunEvent, TraceEvent};

invariants! {
    CONVERGES = "the_core_agrees": "healed nodes converge on an accurate membership view";
    CRASH_DETECTED = "the_dead_are_noticed": "a crashed node is detected in time";
    NO_FALSE_SUSPICION = "nobody_is_suspected_for_nothing":
        "no member is suspected in the absence of faults";
    VALID_SUSPICION = "only_members_are_suspected":
        "only live members are suspected, and only suspects cleared";
    NO_PHANTOM_MEMBER = "no_member_is_invented":
        "only an incarnation that has started is reported as up";
    UP_AND_DOWN_ALTERNATE = "up_and_gone_alternate": "a member's up and down events alternate";
    MONOTONIC_INCARNATIONS = "a_member_is_no_older_than_before":
        "a member's incarnation never decreases";
}

/// The time after the last disturbance from which no live member may be suspected.
const SUSPICIONS_END_WITHIN: Duration = Duration::from_secs(3);

/// The time after the last disturbance by which every node that is down must have been removed.
const DETECTED_WITHIN: Duration = Duration::from_secs(4);

/// Checks the membership events of each node. A node may wrongly declare a live member
/// dead; the checker only requires its events to be self-consistent.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | a member's up and down events alternate | a member that is up comes up again, or one that is not up goes down or leaves | `up_and_gone_alternate` |
/// | a member's incarnation never decreases | a node reports an incarnation as up after a later one | `a_member_is_no_older_than_before` |
/// | only live members are suspected, and only suspects cleared | a suspected member is not up or already suspected, or a cleared member was not suspected | `only_members_are_suspected` |
/// | only an incarnation that has started is reported as up | an incarnation that never started is reported as up | `no_member_is_invented` |
/// | no member is suspected in the absence of faults | a member is suspected or declared dead after 3 s without a fault; only if [enabled](Self::punctual) | `nobody_is_suspected_for_nothing` |
/// | a crashed node is detected in time | a node that is down is still a member after 4 s without another fault; only if [enabled](Self::punctual) | `the_dead_are_noticed` |
/// | healed nodes converge on an accurate membership view | after the liveness phase, a node of the healed quorum does not see the latest incarnations of the others as up and unsuspected; only if [enabled](Self::agreeing) | `the_core_agrees` |
#[derive(Debug, Default)]
pub struct Membership {
    /// The optional checks. See the methods of the same names.
    agreeing: bool,
    punctual: bool,
    /// The active episodes.
    faults: BTreeSet<u32>,
    /// The time of the last fault or deliberate change.
    disturbed_at: u64,
    down: BTreeSet<NodeId>,
    /// The latest incarnation of each node.
    started: BTreeMap<NodeId, Incarnation>,
    /// The healed quorum.
    core: Vec<NodeId>,
    views: BTreeMap<NodeId, View>,
}

/// The membership view of one incarnation of a node.
#[derive(Debug, Default)]
struct View {
    up: BTreeMap<NodeId, Up>,
    /// The highest incarnation of each node that has ever been up in this view.
    latest: BTreeMap<NodeId, Incarnation>,
}

#[derive(Debug, Clone, Copy)]
struct Up {
    incarnation: Incarnation,
    suspected: bool,
}

impl std::fmt::Display for Up {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let suspicion = if self.suspected { "suspected " } else { "" };
        write!(f, "{suspicion}incarnation {}", self.incarnation)
    }
}

/// A change of the suspicion of a member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Suspicion {
    Raised,
    Cleared,
}

impl Membership {
    /// Creates the checker.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Also checks that the healed quorum agrees. For runs in which all nodes are in one
    /// cluster.
    #[must_use]
    pub const fn agreeing(mut self) -> Self {
        self.agreeing = true;
        self
    }

    /// Also checks that no member is suspected without a fault and that dead members are
    /// detected. Assumes the timing of
    /// [`MembershipConfig::fast`](steadfast::membership::MembershipConfig::fast).
    #[must_use]
    pub const fn punctual(mut self) -> Self {
        self.punctual = true;
        self
    }

    /// Returns whether there has been no disturbance for the given duration.
    fn is_stable(&self, now: u64, duration: Duration) -> bool {
        let elapsed = Duration::from_nanos(now.saturating_sub(self.disturbed_at));
        self.faults.is_empty() && elapsed > duration
    }

    /// Records events that may disrupt communication between members.
    fn track_disturbance(&mut self, record: &Record) {
        match &record.event {
            TraceEvent::Fault(FaultEvent::Fired { episode, fault, .. }) => {
                // A crash is instantaneous; nodes that are down are tracked separately.
                if fault.is_disruptive() && !fault.ends_program() {
                    self.faults.insert(*episode);
                }
            }
            TraceEvent::Fault(FaultEvent::Healed { episode, .. }) => {
                self.faults.remove(episode);
            }
            TraceEvent::Node(event) => {
                if let (Some(node), NodeEvent::Crashed { .. } | NodeEvent::Stopping { .. }) =
                    (record.node, event)
                {
                    self.down.insert(node);
                }
                if let (Some(node), NodeEvent::Started { .. }) = (record.node, event) {
                    self.down.remove(&node);
                }
            }
            TraceEvent::Core(
                Event::Membership(MembershipEvent::Departed { .. })
                | Event::Process(ProcessEvent::Exited { .. }),
            )
            | TraceEvent::Run(RunEvent::CoreHealed { .. }) => {}
            TraceEvent::Core(_)
            | TraceEvent::Run(_)
            | TraceEvent::Fault(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_) => return,
        }
        self.disturbed_at = record.time;
    }

    fn check_dead_are_removed(&self, findings: &mut Findings) {
        let up = |node: &NodeId| !self.down.contains(node);
        for (observer, view) in self.views.iter().filter(|(observer, _)| up(observer)) {
            if let Some((dead, seen)) = view.up.iter().find(|(node, _)| !up(node)) {
                let detail = format!("{observer} sees the crashed {dead} as {seen}");
                findings.violated(CRASH_DETECTED, detail);
            }
        }
    }

    fn apply(&mut self, observer: NodeId, event: &MembershipEvent, findings: &mut Findings) {
        let view = self.views.entry(observer).or_default();
        match event {
            MembershipEvent::MemberUp { member } => {
                let node = member.node;
                let incarnation = member.incarnation;
                if self.started.get(&node) < Some(&incarnation) {
                    let detail = format!("{observer}: {member} was never started");
                    findings.violated(NO_PHANTOM_MEMBER, detail);
                }
                view.member_up(observer, node, incarnation, findings);
            }
            MembershipEvent::MemberSuspected { member } => {
                view.suspicion(observer, *member, Suspicion::Raised, findings);
            }
            MembershipEvent::MemberRefuted { member } => {
                view.suspicion(observer, *member, Suspicion::Cleared, findings);
            }
            MembershipEvent::MemberDown { member } | MembershipEvent::MemberLeft { member } => {
                let removed = view.up.remove(&member.node);
                if removed.map(|up| up.incarnation) != Some(member.incarnation) {
                    let detail = format!(
                        "{observer}: {member} is removed, but was seen as {}",
                        or_none(removed)
                    );
                    findings.violated(UP_AND_DOWN_ALTERNATE, detail);
                }
            }
            // A departed node has no members in its view.
            MembershipEvent::Departed { .. } => view.up.clear(),
            MembershipEvent::IdentityRenewed { .. } | MembershipEvent::ForeignCluster { .. } => {}
        }
    }

    fn check_agreement(&self, findings: &mut Findings) {
        let empty = View::default();
        for observer in &self.core {
            let view = self.views.get(observer).unwrap_or(&empty);
            for node in self.core.iter().filter(|node| *node != observer) {
                let seen = view.up.get(node);
                let started = self.started.get(node);
                let agrees = seen.is_some_and(|up| !up.suspected)
                    && seen.map(|up| up.incarnation) == started.copied();
                if !agrees {
                    let (seen, started) = (or_none(seen), or_none(started));
                    let detail =
                        format!("{observer} sees {node} as {seen}, not as incarnation {started}");
                    findings.violated(CONVERGES, detail);
                }
            }
        }
    }
}

impl View {
    fn member_up(
        &mut self,
        observer: NodeId,
        node: NodeId,
        incarnation: Incarnation,
        findings: &mut Findings,
    ) {
        if let Some(latest) = self.latest.get(&node)
            && incarnation < *latest
        {
            let detail = format!("{observer}: {node}.{incarnation} is up after {node}.{latest}");
            findings.violated(MONOTONIC_INCARNATIONS, detail);
        }
        let latest = self.latest.entry(node).or_insert(incarnation);
        *latest = incarnation.max(*latest);
        let up = Up {
            incarnation,
            suspected: false,
        };
        if let Some(before) = self.up.insert(node, up) {
            let detail = format!("{observer}: {node}.{incarnation} joins, but {before} is up");
            findings.violated(UP_AND_DOWN_ALTERNATE, detail);
        }
    }

    fn suspicion(
        &mut self,
        observer: NodeId,
        member: Member,
        change: Suspicion,
        findings: &mut Findings,
    ) {
        let Member { node, incarnation } = member;
        let suspected = change == Suspicion::Raised;
        let up = self
            .up
            .get_mut(&node)
            .filter(|up| up.incarnation == incarnation);
        match up {
            Some(up) if up.suspected != suspected => up.suspected = suspected,
            other => {
                let word = if suspected { "suspected" } else { "cleared" };
                let detail = format!(
                    "{observer}: {node}.{incarnation} is {word}, but was seen as {}",
                    or_none(other)
                );
                findings.violated(VALID_SUSPICION, detail);
            }
        }
    }
}

impl Checker for Membership {
    checker_metadata!(name: "membership", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Core(Event::Membership(
            MembershipEvent::MemberSuspected { member } | MembershipEvent::MemberDown { member },
        )) = &record.event
            && self.punctual
            && self.is_stable(record.time, SUSPICIONS_END_WITHIN)
            && !self.down.contains(&member.node)
        {
            let detail = format!("{} reports {member} as unresponsive", or_none(record.node));
            findings.violated(NO_FALSE_SUSPICION, detail);
        }
        if let TraceEvent::Run(RunEvent::PhaseStarted { .. }) = &record.event
            && self.punctual
            && self.is_stable(record.time, DETECTED_WITHIN)
        {
            self.check_dead_are_removed(findings);
        }
        self.track_disturbance(record);
        match (&record.event, record.node) {
            (TraceEvent::Core(Event::Membership(event)), Some(observer)) => {
                self.apply(observer, event, findings);
            }
            (TraceEvent::Node(NodeEvent::Started { incarnation }), Some(node)) => {
                // A new incarnation starts with an empty view.
                self.views.remove(&node);
                self.started.insert(node, *incarnation);
            }
            (TraceEvent::Run(RunEvent::CoreHealed { core }), _) => self.core.clone_from(core),
            (TraceEvent::Run(RunEvent::PhaseStarted { phase: Phase::Stop }), _)
                if self.agreeing =>
            {
                self.check_agreement(findings);
            }
            _ => {}
        }
    }
}
