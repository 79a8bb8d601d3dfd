//! Checks the parts of a supervisor's spec that do not appear in events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use steadfast::Label;
use steadfast::event::SupervisionEvent;
use steadfast::process::ProcessId;
use steadfast::supervision::{ShutdownPolicy, Strategy};

use super::note::{BackoffRules, ChildRules, LimitRules, SupervisorRules};
use super::responses::{along, is_called};
use super::view::View;
use crate::check::framework::{ClockTolerance, Findings};

/// Allowed difference between the time of a decision and that of its event, in nanoseconds.
const SAME_TIME: u64 = 100_000;

/// The part of a child's history that its rules depend on.
#[derive(Default)]
struct Past {
    /// The possible numbers of consecutive restarts. There are several if clock faults make
    /// it unclear whether the child ran long enough to reset its backoff.
    in_a_row: BTreeSet<u32>,
    /// The start time of its last process; `None` if that start failed.
    started: Option<u64>,
    /// The times of the restarts that count towards its own limit.
    restarts: Vec<u64>,
    /// A scheduled restart that has not begun: the time of scheduling and the delay.
    due: Option<(u64, Duration)>,
    /// Whether a restart was delayed when the supervisor was reconfigured. It may still
    /// happen, with the group defined by the new strategy.
    waits: bool,
    /// The time at which its current process was spawned.
    spawned: u64,
}

/// The most recently scheduled restart.
struct Decision {
    failed: Label,
    record: u64,
    /// Whether its group is stopped next, with nothing in between.
    at_once: bool,
}

/// The context in which an event is checked.
pub(super) struct Moment<'a> {
    pub(super) supervisor: ProcessId,
    pub(super) record: u64,
    pub(super) time: u64,
    pub(super) clocks: &'a ClockTolerance,
    pub(super) rules: &'a SupervisorRules,
    /// Children that callers are starting.
    pub(super) asked_for: &'a BTreeSet<Label>,
    /// Whether a group restart call is pending.
    pub(super) group_asked_for: bool,
}

/// Tracks one supervisor's compliance with its spec.
#[derive(Default)]
pub(super) struct Conduct {
    children: BTreeMap<Label, Past>,
    ready: BTreeSet<ProcessId>,
    decision: Option<Decision>,
}

impl Conduct {
    /// Records that a child is about to acknowledge its start.
    pub(super) fn is_ready(&mut self, process: ProcessId) {
        self.ready.insert(process);
    }

    /// Clears all pending delays, because a group restart includes children regardless of
    /// them.
    pub(super) fn group_restarts(&mut self) {
        for past in self.children.values_mut() {
            past.due = past.due.map(|(since, _)| (since, Duration::ZERO));
        }
    }

    /// Handles the spawn of a child's process.
    pub(super) fn spawned(
        &mut self,
        moment: &Moment<'_>,
        view: &View,
        id: &Label,
        findings: &mut Findings,
    ) {
        let owed = |other: &Label| {
            self.children
                .get(other)
                .is_some_and(|past| past.due.is_some())
        };
        let chain = matches!(
            view.strategy,
            Strategy::RestForOne | Strategy::DependentsForOne
        );
        let mut others = view.children.iter().map(|child| &child.id);
        if chain
            && !moment.asked_for.contains(id)
            && let Some(needed) = others.find(|other| {
                *other != id
                    && owed(other)
                    && along(view, view.strategy, moment.rules, other).contains(id)
            })
        {
            let detail = format!("{id} starts before {needed}, whose restart is pending");
            findings.violated("a_child_waits_for_what_it_needs", detail);
        }
        let past = self.children.entry(id.clone()).or_default();
        past.spawned = moment.time;
        past.waits = false;
        if let Some((since, delay)) = past.due.take()
            && !moment.group_asked_for
        {
            let node = moment.supervisor.node;
            let earliest = moment.clocks.earliest(node, since, moment.time, delay);
            if moment.time.saturating_add(SAME_TIME) < earliest {
                let after = Duration::from_nanos(moment.time.saturating_sub(since));
                let detail = format!("{id} is restarted after {after:?}, not {delay:?}");
                findings.violated("a_restart_waits_for_its_delay", detail);
            }
        }
    }

    /// Applies an event. `view` is the supervisor's state before it.
    pub(super) fn take(
        &mut self,
        moment: &Moment<'_>,
        view: &View,
        event: &SupervisionEvent,
        findings: &mut Findings,
    ) {
        use SupervisionEvent as E;
        match event {
            E::ChildStarted { child, process, .. } => {
                self.started(moment, view, (child, *process), findings);
            }
            E::ChildStartFailed { child, .. } => {
                self.over(child);
                let past = self.children.entry(child.clone()).or_default();
                past.started = None;
            }
            E::ChildExited { process, .. } => {
                self.ready.remove(process);
            }
            E::RestartScheduled { child, delay, .. } => {
                self.decided(moment, view, (child, *delay), findings);
            }
            E::ChildLimitExceeded { child, .. } => {
                let limit = rule(moment.rules, child).and_then(|rule| rule.limit);
                let past = self.children.entry(child.clone()).or_default();
                past.due = None;
                let most = limit.map(|limit| past.count(moment, limit).1);
                if most.is_none_or(|most| most < limit.map_or(0, |limit| limit.intensity)) {
                    let detail = format!("{child} is given up after {most:?} of {limit:?}");
                    findings.violated("a_child_uses_its_own_limit", detail);
                }
            }
            E::ChildStopping {
                child,
                process,
                shutdown,
                ..
            } => self.stopping(moment, view, (child, *process, *shutdown), findings),
            E::SupervisorReconfigured { .. } | E::SupervisorStopping { .. } => {
                self.decision = None;
                for past in self.children.values_mut() {
                    past.waits |= past.due.take().is_some();
                }
            }
            E::ChildRemoved { child, .. } => {
                self.children.remove(child);
            }
            E::RestartCancelled { child, .. } => {
                if let Some(past) = self.children.get_mut(child) {
                    (past.due, past.waits) = (None, false);
                }
            }
            E::ChildIgnored { child, .. } => self.over(child),
            E::ChildAdded { .. }
            | E::ChildKilled { .. }
            | E::IntensityExceeded { .. }
            | E::AutoShutdown { .. }
            | E::SupervisorStarted { .. }
            | E::SupervisorStopped { .. } => {}
        }
    }

    /// Clears the child's scheduled restart, which finished without starting it.
    fn over(&mut self, child: &Label) {
        self.decision.take_if(|last| last.failed == *child);
    }

    fn started(
        &mut self,
        moment: &Moment<'_>,
        view: &View,
        (id, process): (&Label, ProcessId),
        findings: &mut Findings,
    ) {
        let rule = rule(moment.rules, id);
        if let Some(limit) = rule.and_then(|rule| rule.acknowledged) {
            let since = self.children.get(id).map_or(0, |past| past.spawned);
            let node = moment.supervisor.node;
            if !self.ready.contains(&process) {
                let detail = format!("{id} counts as started without an acknowledgement");
                findings.violated("a_child_starts_when_it_says_so", detail);
            } else if moment.time > moment.clocks.latest(node, since, moment.time, limit) {
                let detail = format!("{id} had {limit:?} to start and took longer");
                findings.violated("a_start_keeps_to_its_limit", detail);
            }
        }
        let decision = self.decision.take_if(|last| last.failed == *id);
        if let Some(decision) = decision
            && view.strategy == Strategy::DependentsForOne
        {
            let ran_on = |other: &&Label| {
                let started = view.child(other).and_then(|child| child.started);
                started.is_some_and(|(record, _)| record < decision.record)
            };
            let group = along(view, view.strategy, moment.rules, id);
            if let Some(left) = group.iter().find(ran_on) {
                let detail = format!("{id} was restarted while its dependent {left} kept running");
                findings.violated("dependents_are_restarted", detail);
            }
        }
        let past = self.children.entry(id.clone()).or_default();
        past.started = Some(moment.time);
    }

    fn decided(
        &mut self,
        moment: &Moment<'_>,
        view: &View,
        (id, delay): (&Label, Duration),
        findings: &mut Findings,
    ) {
        let own = rule(moment.rules, id);
        let backoff = own.and_then(|rule| rule.backoff).or(moment.rules.backoff);
        let limit = own.and_then(|rule| rule.limit);
        if !view.dynamic && view.strategy != Strategy::OneForOne {
            self.group_restarts();
        }
        let is_taken_along = self.children.iter().any(|(other, past)| {
            let group = || along(view, view.strategy, moment.rules, other);
            past.waits && other != id && !view.dynamic && group().contains(id)
        });
        let past = self.children.entry(id.clone()).or_default();
        if let Some(limit) = limit {
            let (least, _) = past.count(moment, limit);
            if least >= limit.intensity {
                let detail = format!("{id} is restarted after {least} restarts: {limit:?}");
                findings.violated("a_child_keeps_its_own_limit", detail);
            }
        }
        past.restarts.push(moment.time);
        let expected = past.delays(moment, backoff, delay);
        if !expected.is_empty() {
            let detail = format!("the restart of {id} waits for {delay:?}, not {expected}");
            findings.violated("a_delay_is_what_the_spec_says", detail);
        }
        let at_least = if is_taken_along {
            Duration::ZERO
        } else {
            delay
        };
        past.due = Some((moment.time, at_least));
        self.decision = Some(Decision {
            failed: id.clone(),
            record: moment.record,
            at_once: delay.is_zero() && past.started.is_some(),
        });
    }

    fn stopping(
        &self,
        moment: &Moment<'_>,
        view: &View,
        (id, process, shutdown): (&Label, ProcessId, ShutdownPolicy),
        findings: &mut Findings,
    ) {
        let Some(child) = view
            .child(id)
            .filter(|child| child.process == Some(process))
        else {
            return;
        };
        let limit = rule(moment.rules, id).and_then(|rule| rule.acknowledged);
        if child.started.is_none()
            && shutdown == ShutdownPolicy::Brutal
            && child.shutdown != ShutdownPolicy::Brutal
        {
            let since = self.children.get(id).map_or(0, |past| past.spawned);
            let earliest = limit.map(|limit| {
                let node = moment.supervisor.node;
                moment.clocks.earliest(node, since, moment.time, limit)
            });
            if earliest.is_none_or(|earliest| moment.time.saturating_add(SAME_TIME) < earliest) {
                let after = Duration::from_nanos(moment.time.saturating_sub(since));
                let detail = format!("{id} was killed {after:?} after it began to start");
                findings.violated("a_start_has_its_time", detail);
            }
        }
        if let Some(decision) = &self.decision
            && decision.at_once
            && view.strategy == Strategy::DependentsForOne
            && child
                .started
                .is_some_and(|(record, _)| record < decision.record)
            && !along(view, view.strategy, moment.rules, &decision.failed).contains(id)
        {
            let detail = format!(
                "{id} is stopped for {}, which it does not depend on",
                decision.failed
            );
            findings.violated("only_dependents_are_restarted", detail);
        }
    }
}

impl Past {
    /// Returns lower and upper bounds on the number of restarts within a limit's period.
    fn count(&self, moment: &Moment<'_>, limit: LimitRules) -> (u32, u32) {
        let (mut least, mut most) = (0, 0);
        for restart in &self.restarts {
            let node = moment.supervisor.node;
            let (youngest, oldest) = moment.clocks.elapsed(node, *restart, moment.time);
            let slack = Duration::from_nanos(SAME_TIME);
            least += u32::from(oldest.saturating_add(slack) <= limit.period);
            most += u32::from(youngest <= limit.period.saturating_add(slack));
        }
        (least, most)
    }

    /// Counts another consecutive restart. Returns a description of the expected delay if
    /// `delay` is wrong, and an empty string otherwise.
    fn delays(
        &mut self,
        moment: &Moment<'_>,
        backoff: Option<BackoffRules>,
        delay: Duration,
    ) -> String {
        let Some(backoff) = backoff else {
            return if delay.is_zero() {
                String::new()
            } else {
                "at all".to_owned()
            };
        };
        let node = moment.supervisor.node;
        let ran = self
            .started
            .map(|since| moment.clocks.elapsed(node, since, moment.time));
        let (least, most) = ran.unwrap_or_default();
        let slack = Duration::from_nanos(if ran.is_some() { SAME_TIME } else { 0 });
        let mut next = BTreeSet::new();
        if most.saturating_add(slack) >= backoff.reset_after {
            next.insert(1);
        }
        if least < backoff.reset_after.saturating_add(slack) {
            let before = self.in_a_row.iter().copied();
            next.extend(
                before
                    .chain(self.in_a_row.is_empty().then_some(0))
                    .map(|n| n + 1),
            );
        }
        let bounds = |in_a_row: u32| {
            let most = longest(&backoff, in_a_row);
            (most * (1.0 - backoff.jitter), most)
        };
        let waits = delay.as_secs_f64();
        let fits = |(least, most): (f64, f64)| {
            // Allow for rounding to nanoseconds and for floating-point error.
            let error = 1e-7 + most * 1e-9;
            (least - error..=most + error).contains(&waits)
        };
        let expected: Vec<_> = next.iter().map(|in_a_row| bounds(*in_a_row)).collect();
        next.retain(|in_a_row| fits(bounds(*in_a_row)));
        if next.is_empty() {
            return format!("from {expected:?} seconds");
        }
        self.in_a_row = next;
        String::new()
    }
}

/// Returns the delay without jitter, in seconds: `base * factor^(n - 1)`, at most `cap`.
fn longest(backoff: &BackoffRules, in_a_row: u32) -> f64 {
    let power = i32::try_from(in_a_row).unwrap_or(i32::MAX) - 1;
    let delay = backoff.base.as_secs_f64() * backoff.factor.powi(power);
    delay.min(backoff.cap.as_secs_f64())
}

/// Returns the rules for a child.
fn rule<'a>(rules: &'a SupervisorRules, child: &str) -> Option<&'a ChildRules> {
    let mut children = rules.children.iter();
    let found = children.find(|(id, _)| is_called(child, id));
    found.map(|(_, rule)| rule)
}
