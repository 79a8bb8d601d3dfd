//! Applies a checker of mutual exclusion wherever its preconditions hold.

use steadfast::collections::{SortedMap, SortedSet};
use steadfast::coordination::{LossCause, SessionEnd};
use steadfast::event::{CoordinationEvent, ElectionEvent, Event, LockEvent, SessionEvent};
use steadfast::runtime::audit::{CoordinationEvidence, Evidence, Namespace};
use steadfast::store::LeaseId;

use crate::check::framework::{Checker, Findings};
use crate::fault::Fault;
use crate::record::Violation;
use crate::trace::{FaultEvent, NodeEvent, Record, TraceEvent};

/// Runs one checker per store and key prefix, for as long as holders are certain to notice
/// their loss before the next grant.
///
/// A pause, a slow node, clock drift or a wiped disk ends the check for the whole run. A
/// revoked session, deleted keys or a leadership that was taken over ends it for one
/// namespace. If the store is unidentified, violations are withheld until the end of the
/// run, because later events may show a second store or a revocation.
pub(crate) struct PerNamespace<C> {
    new: fn() -> C,
    name: &'static str,
    /// The key is `None` for the events of runtimes that are not audited.
    instances: SortedMap<Option<Namespace>, Instance<C>>,
    /// The namespace of the next coordination event.
    next: Option<Namespace>,
    is_disturbed: bool,
}

struct Instance<C> {
    checker: C,
    is_used: bool,
    is_disabled: bool,
    live: SortedSet<LeaseId>,
    /// All sessions of the run, if the store is unidentified.
    seen: SortedSet<LeaseId>,
    withheld: Option<Violation>,
}

fn is_identified(namespace: Option<&Namespace>) -> bool {
    namespace.is_some_and(|namespace| namespace.store.is_some())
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
            is_used: false,
            is_disabled: false,
            live: SortedSet::new(),
            seen: SortedSet::new(),
            withheld: None,
        }
    }

    fn track(&mut self, event: &CoordinationEvent, is_identified: bool) {
        self.is_used = true;
        let mut is_second_store = false;
        if let CoordinationEvent::Session(SessionEvent::Opened { session, .. }) = event {
            self.live.insert(*session);
            is_second_store = !is_identified && !self.seen.insert(*session);
        } else if let CoordinationEvent::Session(SessionEvent::Ended { session, .. }) = event {
            self.live.remove(session);
        }
        if is_second_store || !is_identified && shows_revocation(event) {
            self.is_disabled = true;
            self.withheld = None;
        }
    }

    /// Passes a record to the checker, or the end of the run if there is none.
    fn check(&mut self, record: Option<&Record>) {
        if self.is_disabled || self.withheld.is_some() {
            return;
        }
        let mut findings = Findings::new();
        findings.about(self.checker.name(), record);
        match record {
            Some(record) => self.checker.observe(record, &mut findings),
            None => self.checker.finish(&mut findings),
        }
        self.withheld = findings.violations().first().cloned();
    }
}

impl<C: Checker> PerNamespace<C> {
    pub(crate) fn new(new: fn() -> C) -> Self {
        let checker = new();
        Self {
            new,
            name: checker.name(),
            instances: SortedMap::from([(None, Instance::new(checker))]),
            next: None,
            is_disturbed: false,
        }
    }

    fn coordination(&mut self, record: &Record, event: &CoordinationEvent) {
        let namespace = self.next.take();
        let new = self.new;
        let is_identified = is_identified(namespace.as_ref());
        let instance = self
            .instances
            .entry(namespace)
            .or_insert_with(|| Instance::new(new()));
        instance.track(event, is_identified);
        // The checkers ignore the workload's host, so their view would be incomplete.
        instance.is_disabled |= record.node.is_none();
        if self.is_disturbed {
            return;
        }
        let was_clean = instance.withheld.is_none();
        instance.check(Some(record));
        // Another node may take over a leadership before the leader notices.
        let is_resumed = matches!(
            event,
            CoordinationEvent::Election(ElectionEvent::Resumed { .. })
        );
        if is_resumed && was_clean && instance.withheld.take().is_some() {
            instance.is_disabled = true;
        }
    }

    /// Returns whether the instance may hold only some of the events of its store.
    fn is_ambiguous(&self, own: Option<&Namespace>) -> bool {
        let used = self
            .instances
            .iter()
            .filter(|(_, instance)| instance.is_used);
        used.map(|(other, _)| other.as_ref()).any(|other| {
            let shares_root = own.zip(other).is_none_or(|(a, b)| a.root == b.root);
            other != own && shares_root && !(is_identified(own) && is_identified(other))
        })
    }

    /// Reports the violations that no later event can excuse.
    fn report(&self, is_finished: bool, findings: &mut Findings) {
        for (namespace, instance) in &self.instances {
            if let Some(violation) = &instance.withheld
                && (is_finished || is_identified(namespace.as_ref()))
                && !self.is_ambiguous(namespace.as_ref())
            {
                findings.violated(&violation.invariant, violation.detail.as_str());
            }
        }
    }
}

impl<C: Checker> Checker for PerNamespace<C> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        match &record.event {
            TraceEvent::Core(Event::Coordination(event)) => {
                self.coordination(record, event);
                self.report(false, findings);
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
                    instance.check(Some(record));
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
            CoordinationEvidence::Namespace(namespace) => self.next = Some(namespace.clone()),
            CoordinationEvidence::Revoking(lease) => {
                for instance in self.instances.values_mut() {
                    instance.is_disabled |= instance.live.contains(lease);
                }
            }
            CoordinationEvidence::Deleting { start, end } => {
                for (namespace, instance) in &mut self.instances {
                    instance.is_disabled |=
                        namespace.as_ref().map_or(instance.is_used, |namespace| {
                            // The keys of a coordinator are those from `root/` up to `root0`.
                            let bound = |last| [namespace.root.as_bytes(), &[last]].concat();
                            *start < bound(b'0')
                                && end.as_ref().is_none_or(|end| *end > bound(b'/'))
                        });
                }
            }
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        if !self.is_disturbed {
            for instance in self.instances.values_mut() {
                instance.check(None);
            }
        }
        self.report(true, findings);
    }
}
