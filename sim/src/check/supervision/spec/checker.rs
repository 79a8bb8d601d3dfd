//! The checker for supervisor specs and responses.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast::__private::collections::{SortedMap, SortedSet};
use steadfast::Label;
use steadfast::event::{Event, ProcessEvent, SupervisionEvent};
use steadfast::process::{ExitReason, ProcessId};
use steadfast::runtime::NodeId;
use steadfast::supervision::ShutdownPolicy;

use super::compliance::{Compliance, Context};
use super::note::{
    SupervisorAnswer, SupervisorCall, SupervisorNote, SupervisorRefusal, SupervisorRules,
};
use super::responses::{CompletedCall, Step};
use super::view::View;
use crate::check::framework::{Checker, ClockTolerance, Findings, checker_metadata, invariants};
use crate::check::supervision::restart::requires_restart;
use crate::trace::subject::subject;
use crate::trace::{NodeEvent, Record, TraceEvent};

invariants! {
    CORRECT_RESPONSE = "an_answer_is_right":
        "a response matches the supervisor's state during the call";
    NO_EARLY_TIMEOUT = "an_answer_comes_in_time": "no call times out early, and no read times out";
    STOPS_WITH_PEER = "peers_end_together": "a child stops when its peer exits permanently";
    STOP_HAS_CAUSE = "a_supervisor_ends_for_a_reason":
        "a supervisor stops only on a request, a limit or a child exit";
    STOPS_WITH_LAST_CHILD = "it_stops_when_all_have_ended":
        "a supervisor stops with its last child if so configured";
    CHILD_LIMIT = "no_more_children_than_allowed":
        "a dynamic supervisor stays within its child limit";
    VALID_NOTES = "a_note_can_be_read": "the checker's notes are well-formed";
}

/// The time that a child has to exit after its peer has exited permanently. The supervisor's
/// signal to it is not in the trace, so only the child's exit can be checked.
const PEER_EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Checks supervisors against the specs, calls and responses that the workload records as
/// [`SupervisorNote`]s.
///
/// | invariant | violated when |
/// |---|---|
/// | `an_answer_is_right` | a response matches the events at no instant during the call |
/// | `an_answer_comes_in_time` | a call times out early, or a read-only call times out at all |
/// | `a_delay_is_what_the_spec_says` | a restart delay differs from the configured backoff |
/// | `a_restart_waits_for_its_delay` | a child restarts before its delay has elapsed |
/// | `a_child_keeps_its_own_limit`, `a_child_uses_its_own_limit` | a child restarts above its own limit, or is given up below it |
/// | `a_child_starts_when_it_says_so` | a start that requires an acknowledgement completes without one |
/// | `a_start_has_its_time`, `a_start_keeps_to_its_limit` | a start is aborted before its timeout, or continues after it |
/// | `a_child_waits_for_what_it_needs` | a child starts while the restart of a child that it follows is pending |
/// | `dependents_are_restarted`, `only_dependents_are_restarted` | a dependent of a restarted child keeps running, or an unrelated child is stopped |
/// | `no_more_children_than_allowed` | a dynamic supervisor adds a child above its maximum |
/// | `a_supervisor_ends_for_a_reason` | a supervisor stops without a request, an exceeded limit or a child exit that requires it |
/// | `peers_end_together` | a child keeps running for two seconds after a peer has exited permanently |
/// | `it_stops_when_all_have_ended` | a supervisor that must stop with its last child keeps running |
/// | `a_note_can_be_read` | a note has this checker's prefix but is malformed |
///
/// Supervisors without a recorded spec are not checked. Memory is bounded by the children
/// of the checked supervisors and their events during a call.
pub struct Supervisors {
    rules: SortedMap<(NodeId, Label), SupervisorRules>,
    supervisors: SortedMap<ProcessId, Supervisor>,
    /// The supervisor of each pending call.
    calls: SortedMap<u64, ProcessId>,
    clocks: ClockTolerance,
    stopping: BTreeSet<NodeId>,
}

struct Call {
    asked: SupervisorCall,
    limit: Duration,
    record: u64,
    time: u64,
    /// Index of the last step before the call.
    from: usize,
}

/// The exit of the last child of a supervisor that must stop with it.
///
/// No start or stop is in progress then, so a correct supervisor emits `SupervisorStopping` in
/// the same poll as `ChildExited`. A pause, a slow clock or a stop request can delay that poll,
/// but cannot split it in simulation.
struct LastExit {
    child: Label,
    time: u64,
}

struct Supervisor {
    path: Label,
    rules: SupervisorRules,
    max_children: Option<usize>,
    view: View,
    compliance: Compliance,
    /// The steps since the start of the oldest pending call.
    steps: Vec<Step>,
    calls: SortedMap<u64, Call>,
    /// Whether the supervisor has a reason to stop.
    may_stop: bool,
    killed: bool,
    /// Whether every child has had its initial start attempt.
    has_started: bool,
    /// The exit that requires the supervisor to stop next.
    last_exited: Option<LastExit>,
    ended: Option<ExitReason>,
    /// Processes whose peer has exited permanently, with the time of that exit.
    without_peer: SortedMap<ProcessId, u64>,
}

impl Supervisors {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            rules: SortedMap::new(),
            supervisors: SortedMap::new(),
            calls: SortedMap::new(),
            clocks: ClockTolerance::new(),
            stopping: BTreeSet::new(),
        }
    }

    fn note(&mut self, record: &Record, note: SupervisorNote, findings: &mut Findings) {
        match note {
            SupervisorNote::Spec { path, rules } => {
                if let Some(node) = record.node {
                    self.rules.insert((node, path), rules);
                }
            }
            SupervisorNote::Ready(process) => {
                for supervisor in self.supervisors.values_mut() {
                    if supervisor.view.child_by_process(process).is_some() {
                        supervisor.compliance.acknowledged(process);
                    }
                }
            }
            SupervisorNote::Called {
                call,
                supervisor: id,
                asked,
                limit,
            } => {
                if let Some(supervisor) = self.supervisors.get_mut(&id) {
                    self.calls.insert(call, id);
                    if asked == SupervisorCall::Stop {
                        supervisor.check_stop_request(&self.clocks, findings);
                    }
                    supervisor.called(record, call, asked, limit);
                }
            }
            SupervisorNote::Answered { call, answer } => {
                let id = self.calls.remove(&call);
                let Some(id) = id else { return };
                if let Some(supervisor) = self.supervisors.get_mut(&id) {
                    supervisor.responded(record, id, call, &answer, &self.clocks, findings);
                    if supervisor.ended.is_some() && supervisor.calls.is_empty() {
                        self.supervisors.remove(&id);
                    }
                }
            }
        }
    }

    fn supervision(&mut self, record: &Record, event: &SupervisionEvent, findings: &mut Findings) {
        let (id, _) = subject(event);
        if let SupervisionEvent::ChildStopping { process, .. }
        | SupervisionEvent::ChildKilled { process, .. } = event
            && let Some(nested) = self.supervisors.get_mut(process)
        {
            nested.check_stop_request(&self.clocks, findings);
            nested.may_stop = true;
            nested.killed |= matches!(
                event,
                SupervisionEvent::ChildKilled { .. }
                    | SupervisionEvent::ChildStopping {
                        shutdown: ShutdownPolicy::Brutal,
                        ..
                    }
            );
        }
        if let (Some(view), Some(supervisor)) = (
            View::from_started_event(event),
            self.supervisors.get_mut(&id),
        ) {
            supervisor.view = view;
        }
        if let Some(supervisor) = self.supervisors.get_mut(&id) {
            let stopping = self.stopping.contains(&id.node);
            supervisor.apply(record, id, event, &self.clocks, stopping, findings);
        }
    }

    fn process(&mut self, record: &Record, event: &ProcessEvent, findings: &mut Findings) {
        match event {
            ProcessEvent::Spawned {
                process,
                parent,
                path,
            } => {
                if let Some(parent) = parent
                    && let Some(supervisor) = self.supervisors.get_mut(parent)
                {
                    supervisor.spawned(record, *parent, *process, path, &self.clocks, findings);
                }
                if let Some(rules) = self.rules.get(&(process.node, path.clone())) {
                    let supervisor = Supervisor::new(path.clone(), rules.clone());
                    self.supervisors.insert(*process, supervisor);
                }
            }
            ProcessEvent::Exited { process, reason } => {
                let Some(supervisor) = self.supervisors.get_mut(process) else {
                    return;
                };
                supervisor.ended = Some(reason.clone());
                // A killed supervisor emits no `SupervisorStopping`.
                supervisor.last_exited = None;
                supervisor.without_peer.clear();
                if supervisor.calls.is_empty() {
                    self.supervisors.remove(process);
                }
            }
            ProcessEvent::MessageDiscarded { .. } => {}
        }
    }

    /// Removes the supervisors and pending calls of a terminated incarnation.
    fn remove_node(&mut self, node: NodeId) {
        self.supervisors.retain(|process, _| process.node != node);
        self.calls.retain(|_, process| process.node != node);
    }
}

impl Default for Supervisors {
    fn default() -> Self {
        Self::new()
    }
}

impl Checker for Supervisors {
    checker_metadata!(name: "supervisors", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        // Any record advances the time, because a supervisor that fails to react emits no event.
        for (id, supervisor) in &mut self.supervisors {
            supervisor.check_deadlines(id.node, record.time, &self.clocks, findings);
        }
        match &record.event {
            TraceEvent::Core(Event::Supervision(event)) => {
                self.supervision(record, event, findings);
            }
            TraceEvent::Core(Event::Process(event)) => self.process(record, event, findings),
            TraceEvent::Run(_) => {
                self.clocks.observe(record);
                match findings.fact_or(record, SupervisorNote::parse) {
                    Some(Ok(note)) => self.note(record, note, findings),
                    Some(Err(error)) => findings.violated(VALID_NOTES, error),
                    None => {}
                }
            }
            TraceEvent::Node(event) => {
                self.clocks.observe(record);
                match (event, record.node) {
                    (NodeEvent::Stopping { .. }, Some(node)) => {
                        self.stopping.insert(node);
                        for (id, supervisor) in &mut self.supervisors {
                            if id.node == node {
                                supervisor.check_stop_request(&self.clocks, findings);
                            }
                        }
                    }
                    (NodeEvent::Crashed { .. } | NodeEvent::Stopped { .. }, Some(node)) => {
                        self.stopping.remove(&node);
                        self.remove_node(node);
                    }
                    _ => {}
                }
            }
            TraceEvent::Fault(_) => self.clocks.observe(record),
            TraceEvent::Core(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Task(_) => {}
        }
    }
}

impl Supervisor {
    fn new(path: Label, rules: SupervisorRules) -> Self {
        Self {
            path,
            max_children: rules.max_children,
            rules,
            view: View::new(),
            compliance: Compliance::default(),
            steps: Vec::new(),
            calls: SortedMap::new(),
            may_stop: false,
            killed: false,
            has_started: false,
            last_exited: None,
            ended: None,
            without_peer: SortedMap::new(),
        }
    }

    fn called(&mut self, record: &Record, call: u64, asked: SupervisorCall, limit: Duration) {
        self.may_stop |= asked == SupervisorCall::Stop;
        if self.steps.is_empty() {
            self.step(None);
        }
        let pending = Call {
            asked,
            limit,
            record: record.index,
            time: record.time,
            from: self.steps.len() - 1,
        };
        self.calls.insert(call, pending);
    }

    fn responded(
        &mut self,
        record: &Record,
        id: ProcessId,
        call: u64,
        answer: &SupervisorAnswer,
        clocks: &ClockTolerance,
        findings: &mut Findings,
    ) {
        let Some(call) = self.calls.remove(&call) else {
            return;
        };
        // A stop call that times out kills the supervisor.
        let kills = |stop: &Call| {
            let earliest = clocks.earliest(id.node, stop.time, record.time, stop.limit);
            stop.asked == SupervisorCall::Stop && record.time >= earliest
        };
        let completed = CompletedCall {
            request: &call.asked,
            steps: &self.steps[call.from..],
            rules: &self.rules,
            exit_reason: self.ended.as_ref(),
            killed: self.killed || self.calls.values().any(kills),
            since: call.record,
        };
        if let Err(reason) = completed.check(answer) {
            let path = &self.path;
            let asked = &call.asked;
            let detail = format!("{path}: {asked:?} returned {answer:?}, but {reason}");
            findings.violated(CORRECT_RESPONSE, detail);
        }
        if let SupervisorAnswer::Refused(
            SupervisorRefusal::TimedOut(limit) | SupervisorRefusal::Killed(limit),
        ) = answer
        {
            if let SupervisorCall::RestartGroup(_) = call.asked {
                // The restart continues after the caller has timed out.
                self.compliance.group_restarts();
            }
            let earliest = clocks.earliest(id.node, call.time, record.time, call.limit);
            let reads = matches!(
                call.asked,
                SupervisorCall::WhichChildren
                    | SupervisorCall::WhichChild(_)
                    | SupervisorCall::CountChildren
                    | SupervisorCall::FindSupervisor(_)
            );
            if *limit != call.limit || record.time < earliest || reads {
                let after = Duration::from_nanos(record.time.saturating_sub(call.time));
                let detail = format!("{:?} timed out after {after:?}: {answer:?}", call.asked);
                findings.violated(NO_EARLY_TIMEOUT, detail);
            }
        }
        if self.calls.is_empty() {
            self.steps.clear();
        }
    }

    /// Records a step for the pending calls.
    fn step(&mut self, event: Option<&SupervisionEvent>) {
        self.steps.push(Step {
            event: event.cloned(),
            view: self.view.clone(),
            max_children: self.max_children,
        });
    }

    fn context<'a>(
        &'a self,
        record: &Record,
        supervisor: ProcessId,
        requested_starts: &'a SortedSet<Label>,
        clocks: &'a ClockTolerance,
    ) -> Context<'a> {
        let mut calls = self.calls.values();
        Context {
            supervisor,
            record: record.index,
            time: record.time,
            clocks,
            rules: &self.rules,
            requested_starts,
            group_restart_requested: calls
                .any(|call| matches!(call.asked, SupervisorCall::RestartGroup(_))),
        }
    }

    /// Returns the children that pending calls are starting.
    fn requested_starts(&self) -> SortedSet<Label> {
        let calls = self.calls.values();
        calls
            .filter_map(|call| match &call.asked {
                SupervisorCall::StartChild { id, .. } | SupervisorCall::RestartChild(id) => {
                    Some(id.clone())
                }
                SupervisorCall::RestartGroup(_)
                | SupervisorCall::TerminateChild(_)
                | SupervisorCall::TerminateProcess(_)
                | SupervisorCall::DeleteChild(_)
                | SupervisorCall::WhichChildren
                | SupervisorCall::WhichChild(_)
                | SupervisorCall::CountChildren
                | SupervisorCall::FindSupervisor(_)
                | SupervisorCall::Reconfigure { .. }
                | SupervisorCall::Stop => None,
            })
            .collect()
    }

    fn spawned(
        &mut self,
        record: &Record,
        id: ProcessId,
        process: ProcessId,
        path: &str,
        clocks: &ClockTolerance,
        findings: &mut Findings,
    ) {
        let child: Label = path.rsplit('/').next().unwrap_or(path).into();
        let requested_starts = self.requested_starts();
        let mut compliance = std::mem::take(&mut self.compliance);
        let context = self.context(record, id, &requested_starts, clocks);
        compliance.spawned(&context, &self.view, &child, findings);
        self.compliance = compliance;
        self.view.spawned(&child, process);
        if !self.calls.is_empty() {
            self.step(None);
        }
    }

    fn apply(
        &mut self,
        record: &Record,
        id: ProcessId,
        event: &SupervisionEvent,
        clocks: &ClockTolerance,
        node_stops: bool,
        findings: &mut Findings,
    ) {
        let requested_starts = SortedSet::new();
        let mut compliance = std::mem::take(&mut self.compliance);
        let context = self.context(record, id, &requested_starts, clocks);
        compliance.apply(&context, &self.view, event, findings);
        self.compliance = compliance;
        self.check_stop(event, node_stops, findings);
        self.track_peers(record.time, event);
        self.view.apply(record.index, record.time, event);
        self.check_child_count(record.time, event, findings);
        if !self.calls.is_empty() {
            self.step(Some(event));
        }
    }

    /// Reports the reactions to a child's exit that are overdue at `now`.
    fn check_deadlines(
        &mut self,
        node: NodeId,
        now: u64,
        clocks: &ClockTolerance,
        findings: &mut Findings,
    ) {
        let path = &self.path;
        let is_overdue = |since, timeout| now > clocks.latest(node, since, now, timeout);
        let late = self
            .without_peer
            .extract_if(.., |_, since| is_overdue(*since, PEER_EXIT_TIMEOUT));
        for (process, _) in late {
            let detail = format!("{path}: {process} keeps running without its peer");
            findings.violated(STOPS_WITH_PEER, detail);
        }
        let late = self
            .last_exited
            .take_if(|last| is_overdue(last.time, Duration::ZERO));
        if let Some(LastExit { child, .. }) = late {
            let detail = format!("{path} keeps running after {child} exited");
            findings.violated(STOPS_WITH_LAST_CHILD, detail);
        }
    }

    /// Checks that the supervisor has not waited for this stop request after its [`LastExit`].
    fn check_stop_request(&mut self, clocks: &ClockTolerance, findings: &mut Findings) {
        // In a real run, another thread may record the request during the supervisor's poll.
        if !clocks.is_simulated() {
            return;
        }
        if let Some(LastExit { child, .. }) = self.last_exited.take() {
            let path = &self.path;
            let detail = format!("{path} keeps running after {child} exited, until a stop request");
            findings.violated(STOPS_WITH_LAST_CHILD, detail);
        }
    }

    /// Tracks the processes that must exit because a peer has exited permanently.
    fn track_peers(&mut self, time: u64, event: &SupervisionEvent) {
        if let SupervisionEvent::ChildExited { process, .. } = event {
            self.without_peer.remove(process);
        }
        if let SupervisionEvent::SupervisorStopping { .. } = event {
            self.without_peer.clear();
        }
        let SupervisionEvent::ChildExited {
            child: ended,
            reason,
            expected: false,
            ..
        } = event
        else {
            return;
        };
        // While other children are starting or stopping, a group action may take
        // precedence.
        let known = self.view.child(ended).filter(|known| known.is_running());
        if self.view.stopping
            || self.view.is_busy()
            || known.is_none_or(|known| requires_restart(known.restart, reason))
        {
            return;
        }
        let peers = |one: &Label, other: &Label| {
            let rule = self.rules.children.iter().find(|(id, _)| id == one);
            rule.is_some_and(|(_, rule)| rule.peers.contains(other))
        };
        for child in &self.view.children {
            if let Some(process) = child.process
                && child.id != *ended
                && (peers(&child.id, ended) || peers(ended, &child.id))
            {
                self.without_peer.insert(process, time);
            }
        }
    }

    /// Checks that the supervisor stops if and only if it must.
    fn check_stop(&mut self, event: &SupervisionEvent, node_stops: bool, findings: &mut Findings) {
        use SupervisionEvent as E;
        let path = &self.path;
        let own = |child: &Label| {
            self.last_exited
                .as_ref()
                .is_some_and(|last| last.child == *child)
        };
        match event {
            E::SupervisorStopping { reason, .. } => {
                let all_exited = self.rules.stops_when_all_ended
                    && self.has_started
                    && self.view.has_no_process();
                if !self.may_stop && !node_stops && !all_exited {
                    let detail = format!("{path} stops by itself: {reason}");
                    findings.violated(STOP_HAS_CAUSE, detail);
                }
                self.last_exited = None;
            }
            E::IntensityExceeded { .. } | E::AutoShutdown { .. } => {
                self.may_stop = true;
                self.last_exited = None;
            }
            // A failed initial start of a child stops the supervisor.
            E::ChildStartFailed { .. } => self.may_stop |= !self.has_started,
            // These events are part of the last child's exit.
            E::ChildRemoved { child, .. } | E::ChildLimitExceeded { child, .. } if own(child) => {}
            E::SupervisorStarted { .. }
            | E::SupervisorReconfigured { .. }
            | E::ChildAdded { .. }
            | E::ChildRemoved { .. }
            | E::ChildStarted { .. }
            | E::ChildIgnored { .. }
            | E::ChildExited { .. }
            | E::RestartScheduled { .. }
            | E::RestartCancelled { .. }
            | E::ChildStopping { .. }
            | E::ChildKilled { .. }
            | E::ChildLimitExceeded { .. }
            | E::SupervisorStopped { .. } => {
                if let Some(LastExit { child, .. }) = self.last_exited.take() {
                    let detail = format!("{path} keeps running after {child} exited: {event:?}");
                    findings.violated(STOPS_WITH_LAST_CHILD, detail);
                }
            }
        }
    }

    fn check_child_count(&mut self, time: u64, event: &SupervisionEvent, findings: &mut Findings) {
        use SupervisionEvent as E;
        if let (E::ChildAdded { child, .. }, Some(max)) = (event, self.max_children)
            && self.view.children.len() > max
        {
            let detail = format!("{}: {child} is one more than {max}", self.path);
            findings.violated(CHILD_LIMIT, detail);
        }
        if let E::SupervisorReconfigured {
            intensity, period, ..
        } = event
        {
            // Several calls may be pending.
            let reconfigured = self.calls.values().find_map(|call| {
                if let SupervisorCall::Reconfigure {
                    max_children,
                    limit,
                    ..
                } = &call.asked
                    && (limit.intensity, limit.period) == (*intensity, *period)
                {
                    *max_children
                } else {
                    None
                }
            });
            self.max_children = reconfigured.or(self.max_children);
        }
        if let E::ChildStarted { child, .. } | E::ChildIgnored { child, .. } = event {
            let last = self.view.children.last();
            self.has_started |= last.is_some_and(|last| last.id == *child);
        }
        if let E::ChildExited {
            child,
            reason,
            expected: false,
            ..
        } = event
            && self.rules.stops_when_all_ended
            && self.has_started
            && !self.view.stopping
            && self.view.is_finished()
            && let Some(known) = self.view.child(child)
            && !requires_restart(known.restart, reason)
        {
            let child = child.clone();
            self.last_exited = Some(LastExit { child, time });
        }
    }
}
