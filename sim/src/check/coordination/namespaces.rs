//! Applies a checker of mutual exclusion wherever its preconditions hold.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::__private::audit::{CoordinationEvidence, Evidence, Namespace};
use steadfast::coordination::{LossCause, SessionEnd};
use steadfast::event::{CoordinationEvent, ElectionEvent, Event, LockEvent, SessionEvent};
use steadfast::store::LeaseId;

use crate::check::framework::{Checker, Findings, checker_metadata};
use crate::fault::Fault;
use crate::record::Violation;
use crate::trace::{FaultEvent, NodeEvent, Record, TraceEvent};

/// Runs one checker per store and key prefix, for as long as holders are certain to notice
/// their loss before the next grant.
///
/// A pause, a slow node, clock drift or a wiped disk ends the check for the whole run. A
/// revoked session, deleted keys or a leadership that was taken over ends it for one
/// namespace.
///
/// A store is *unidentified* if its engine reports no [`Namespace::store`], or if its runtime is
/// not audited. Its violations are withheld until the end of the run, because later events may
/// show a second store or a revocation.
pub(crate) struct PerNamespace<C> {
    new: fn() -> C,
    name: &'static str,
    /// The key is `None` for the events of runtimes that are not audited.
    instances: BTreeMap<Option<Namespace>, Instance<C>>,
    /// The namespace of the next coordination event. A session emits it as evidence immediately
    /// before each event, without yielding in between.
    next_namespace: Option<Namespace>,
    /// Whether a fault has ended the check for the whole run.
    is_disturbed: bool,
}

/// The check of one namespace.
struct Instance<C> {
    checker: C,
    state: State,
    /// Whether the namespace has had a coordination event.
    is_used: bool,
    /// The open sessions.
    live: BTreeSet<LeaseId>,
    /// All sessions of the run, if the store is unidentified.
    seen: BTreeSet<LeaseId>,
}

enum State {
    /// The checker receives records.
    Checking,
    /// The checker has found this violation, and receives no more records.
    Violated(Violation),
    /// The checker's preconditions no longer hold.
    Disabled,
}

fn is_identified(namespace: Option<&Namespace>) -> bool {
    namespace.is_some_and(|namespace| namespace.store.is_some())
}

/// Returns whether two distinct namespaces may denote the same keys of the same store.
fn may_alias(first: Option<&Namespace>, second: Option<&Namespace>) -> bool {
    let (Some(first), Some(second)) = (first, second) else {
        return true;
    };
    first.root == second.root && (first.store.is_none() || second.store.is_none())
}

/// Returns whether a namespace has keys in the range `start..end`.
fn overlaps(namespace: &Namespace, start: &[u8], end: Option<&[u8]>) -> bool {
    // The keys have the prefix `root/`, and `0` is the byte after `/`.
    let keys_start = format!("{}/", namespace.root);
    let keys_end = format!("{}0", namespace.root);
    start < keys_end.as_bytes() && end.is_none_or(|end| end > keys_start.as_bytes())
}

/// Returns whether the event shows that the store removed something from its holder.
const fn shows_revocation(event: &CoordinationEvent) -> bool {
    const GONE: LossCause = LossCause::Session(SessionEnd::Gone);
    matches!(
        event,
        CoordinationEvent::Session(SessionEvent::Ended {
            end: SessionEnd::Gone,
            ..
        }) | CoordinationEvent::Lock(LockEvent::Lost {
            cause: LossCause::Removed | GONE,
            ..
        }) | CoordinationEvent::Election(ElectionEvent::Lost {
            cause: LossCause::Removed | GONE,
            ..
        })
    )
}

impl<C: Checker> Instance<C> {
    const fn new(checker: C) -> Self {
        Self {
            checker,
            state: State::Checking,
            is_used: false,
            live: BTreeSet::new(),
            seen: BTreeSet::new(),
        }
    }

    const fn is_checking(&self) -> bool {
        matches!(self.state, State::Checking)
    }

    /// Ends the check, but keeps a violation that it has already found.
    fn stop_checking(&mut self) {
        if self.is_checking() {
            self.state = State::Disabled;
        }
    }

    /// Ends the check, and discards its violation.
    fn invalidate(&mut self) {
        self.state = State::Disabled;
    }

    /// Tracks the sessions, and invalidates the check of an unidentified store if the event shows a
    /// second store or a revocation.
    fn track(&mut self, event: &CoordinationEvent, namespace: Option<&Namespace>) {
        let is_identified = is_identified(namespace);
        self.is_used = true;
        if let CoordinationEvent::Session(SessionEvent::Opened { session, .. }) = event {
            self.live.insert(*session);
            if !is_identified {
                // A store never reuses a lease ID, so a repeated one comes from a second store.
                if self.seen.contains(session) {
                    self.invalidate();
                }
                self.seen.insert(*session);
            }
        } else if let CoordinationEvent::Session(SessionEvent::Ended { session, .. }) = event {
            self.live.remove(session);
        }
        if !is_identified && shows_revocation(event) {
            self.invalidate();
        }
    }

    /// Passes a record to the checker. It has its own findings, because they may be withheld.
    fn observe(&mut self, record: &Record) {
        if self.is_checking() {
            let mut findings = Findings::new();
            findings.about(self.checker.name(), Some(record));
            self.checker.observe(record, &mut findings);
            self.keep_first_violation(&findings);
        }
    }

    fn finish(&mut self) {
        if self.is_checking() {
            let mut findings = Findings::new();
            findings.about(self.checker.name(), None);
            self.checker.finish(&mut findings);
            self.keep_first_violation(&findings);
        }
    }

    fn keep_first_violation(&mut self, findings: &Findings) {
        if let Some(violation) = findings.violations().first() {
            self.state = State::Violated(violation.clone());
        }
    }
}

impl<C: Checker> PerNamespace<C> {
    pub(crate) fn new(new: fn() -> C) -> Self {
        let checker = new();
        Self {
            new,
            name: checker.name(),
            instances: BTreeMap::from([(None, Instance::new(checker))]),
            next_namespace: None,
            is_disturbed: false,
        }
    }

    fn coordination(&mut self, record: &Record, event: &CoordinationEvent) {
        let namespace = self.next_namespace.take();
        let new = self.new;
        let instance = self
            .instances
            .entry(namespace.clone())
            .or_insert_with(|| Instance::new(new()));
        instance.track(event, namespace.as_ref());
        // The checkers ignore the workload's host, so their view would be incomplete.
        if record.node.is_none() {
            instance.stop_checking();
        }
        if self.is_disturbed || !instance.is_checking() {
            return;
        }
        instance.observe(record);
        // Another node may take over a leadership before the leader notices.
        let is_resumed = matches!(
            event,
            CoordinationEvent::Election(ElectionEvent::Resumed { .. })
        );
        if is_resumed && matches!(instance.state, State::Violated(_)) {
            instance.invalidate();
        }
    }

    /// Returns whether the instance may hold only some of the events of its store.
    fn is_ambiguous(&self, own: Option<&Namespace>) -> bool {
        self.instances.iter().any(|(other, instance)| {
            let other = other.as_ref();
            instance.is_used && other != own && may_alias(own, other)
        })
    }

    /// Reports the violations of the namespaces for which no later event can excuse them.
    fn report(&self, is_final: impl Fn(Option<&Namespace>) -> bool, findings: &mut Findings) {
        for (namespace, instance) in &self.instances {
            if let State::Violated(violation) = &instance.state
                && is_final(namespace.as_ref())
                && !self.is_ambiguous(namespace.as_ref())
            {
                findings.violated(&violation.invariant, violation.detail.as_str());
            }
        }
    }
}

impl<C: Checker> Checker for PerNamespace<C> {
    checker_metadata!(name: self.name, reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        match &record.event {
            TraceEvent::Core(Event::Coordination(event)) => {
                self.coordination(record, event);
                self.report(is_identified, findings);
            }
            TraceEvent::Fault(FaultEvent::Fired {
                fault:
                    Fault::Slow { .. } | Fault::ClockDrift { .. } | Fault::Crash { wipe_disk: true },
                ..
            })
            | TraceEvent::Node(NodeEvent::Paused | NodeEvent::Crashed { wiped: true, .. }) => {
                self.is_disturbed = true;
            }
            TraceEvent::Fault(FaultEvent::Fired { fault, .. }) if fault.corrupts() => {
                self.is_disturbed = true;
            }
            TraceEvent::Run(_) | TraceEvent::Node(_) if !self.is_disturbed => {
                for instance in self.instances.values_mut() {
                    instance.observe(record);
                }
            }
            TraceEvent::Core(_)
            | TraceEvent::Run(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => {}
        }
    }

    fn audit(&mut self, _time: u64, evidence: &Evidence) {
        let Evidence::Coordination(evidence) = evidence else {
            return;
        };
        match evidence {
            CoordinationEvidence::Namespace(namespace) => {
                self.next_namespace = Some(namespace.clone());
            }
            CoordinationEvidence::Revoking(lease) => {
                for instance in self.instances.values_mut() {
                    if instance.live.contains(lease) {
                        instance.stop_checking();
                    }
                }
            }
            CoordinationEvidence::Deleting { start, end } => {
                for (namespace, instance) in &mut self.instances {
                    let is_affected = match namespace {
                        Some(namespace) => overlaps(namespace, start, end.as_deref()),
                        None => instance.is_used,
                    };
                    if is_affected {
                        instance.stop_checking();
                    }
                }
            }
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        if !self.is_disturbed {
            for instance in self.instances.values_mut() {
                instance.finish();
            }
        }
        self.report(|_| true, findings);
    }
}
