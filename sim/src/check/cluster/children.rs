//! Checks that each cluster child runs exactly once.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast::__private::audit::{ClusterEvidence, CoordinationEvidence, Evidence};
use steadfast::__private::collections::{SortedMap, SortedSet};
use steadfast::Label;
use steadfast::event::{CoordinationEvent, Event, ProcessEvent, SessionEvent};
use steadfast::process::ProcessId;
use steadfast::registry::RegistryKey;
use steadfast::runtime::NodeId;
use steadfast::store::LeaseId;

use crate::check::framework::{
    Checker, ClockTolerance, Findings, HOST, checker_metadata, invariants, remove_terminated,
};
use crate::fault::Fault;
use crate::record::Subject;
use crate::trace::{FaultEvent, NodeEvent, Record, TraceEvent};

invariants! {
    ONE_INSTANCE = "one_instance": "an instance exits promptly once its successor starts";
    NO_LOST_CHILD = "no_lost_child": "every stored child eventually has an instance";
}

/// The prefix of the supervisor's keys in the store.
const KEYS: &[u8] = b"steadfast-cluster/";
/// The total clock drift that a lease tolerates, with a margin.
const DRIFT_PPM_MAX: u64 = 80_000;
/// The time for elections and retries that recovery may take in addition to two leases.
const RECOVERY: Duration = Duration::from_secs(15);

/// Checks the children of the cluster supervisor. Assumes one cluster per run.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | an instance exits promptly once its successor starts | an instance has not exited promptly after the next one started | `one_instance` |
/// | every stored child eventually has an instance | a stored child has no instance, although a node can run it, and there was no fault or restart for 15 s plus twice the session TTL | `no_lost_child` |
///
/// "Promptly" excludes the time for which the old instance's node is paused or slowed. The first
/// invariant is not checked after clocks have drifted by more than 8% in total. Neither is checked
/// after a disk is wiped, a live session is revoked, or the supervisor's keys are deleted. The
/// second needs evidence, so it is not checked on real processes.
#[derive(Debug)]
pub struct ClusterChildren {
    /// The live processes with the path [`HOST`].
    parents: SortedMap<ProcessId, ()>,
    /// The child of each live instance.
    instances: SortedMap<ProcessId, RegistryKey>,
    /// The newest instance of each child, which may have exited.
    newest: SortedMap<RegistryKey, ProcessId>,
    /// Live instances that have a successor, and the time at which that started.
    replaced: SortedMap<ProcessId, (ProcessId, u64)>,
    /// The newest known revision of each child, and whether it need not run.
    wanted: SortedMap<RegistryKey, (u64, bool)>,
    /// The wanted children that had no instance at the last inspection, and since when.
    missing: SortedMap<RegistryKey, u64>,
    inspected: u64,
    hosts: SortedMap<ProcessId, Vec<Label>>,
    session_ttl: Duration,
    sessions: SortedSet<LeaseId>,
    faults: SortedSet<u32>,
    down: BTreeSet<NodeId>,
    drift: u64,
    is_disabled: bool,
    clocks: ClockTolerance,
}

impl ClusterChildren {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            parents: SortedMap::new(),
            instances: SortedMap::new(),
            newest: SortedMap::new(),
            replaced: SortedMap::new(),
            wanted: SortedMap::new(),
            missing: SortedMap::new(),
            inspected: 0,
            hosts: SortedMap::new(),
            session_ttl: Duration::ZERO,
            sessions: SortedSet::new(),
            faults: SortedSet::new(),
            down: BTreeSet::new(),
            drift: 0,
            is_disabled: false,
            clocks: ClockTolerance::new(),
        }
    }

    fn core(&mut self, time: u64, event: &Event) {
        if let Event::Process(ProcessEvent::Spawned {
            process,
            parent,
            path,
        }) = event
            && let Some(rest) = path.strip_prefix(HOST)
        {
            if rest.is_empty() {
                self.parents.insert(*process, ());
            }
            let is_instance = parent.is_some_and(|parent| self.parents.contains_key(&parent));
            if !is_instance {
                return;
            }
            let Some((child_type, name)) =
                rest.strip_prefix('/').and_then(|path| path.split_once('/'))
            else {
                return;
            };
            let child = RegistryKey::new(child_type, name);
            self.missing.remove(&child);
            self.instances.insert(*process, child.clone());
            let previous = self.newest.insert(child, *process);
            if let Some(previous) =
                previous.filter(|previous| self.instances.contains_key(previous))
            {
                self.replaced.insert(previous, (*process, time));
            }
        } else if let Event::Coordination(CoordinationEvent::Session(event)) = event {
            match event {
                SessionEvent::Opened { session, .. } => self.sessions.insert(*session),
                SessionEvent::Ended { session, .. } | SessionEvent::Removed { session } => {
                    self.sessions.remove(session)
                }
            };
        }
    }

    /// Tracks the conditions under which the invariants hold.
    fn disturbance(&mut self, record: &Record) {
        if let TraceEvent::Fault(FaultEvent::Fired { episode, fault, .. }) = &record.event {
            self.faults.insert(*episode);
            self.is_disabled |= *fault == Fault::Crash { wipe_disk: true };
            if let Fault::ClockDrift { rate_ppm } = fault {
                self.drift = self.drift.saturating_add(rate_ppm.unsigned_abs());
            }
        } else if let TraceEvent::Fault(FaultEvent::Healed { episode, .. }) = &record.event {
            self.faults.remove(episode);
        } else if let (TraceEvent::Node(event), Some(node)) = (&record.event, record.node) {
            match event {
                NodeEvent::Started { .. } | NodeEvent::Resumed => self.down.remove(&node),
                NodeEvent::Crashed { .. }
                | NodeEvent::Paused
                | NodeEvent::Stopping { .. }
                | NodeEvent::Stopped { .. } => self.down.insert(node),
            };
        } else {
            return;
        }
        self.missing.clear();
    }

    /// Looks for lost children, once per simulated second.
    fn inspect(&mut self, now: u64, findings: &mut Findings) {
        let is_stable = self.faults.is_empty() && self.down.is_empty();
        if !is_stable
            || Duration::from_nanos(now.saturating_sub(self.inspected)) < Duration::from_secs(1)
        {
            return;
        }
        self.inspected = now;
        let before = std::mem::take(&mut self.missing);
        for (child, (_, is_retired)) in &self.wanted {
            let newest = self.newest.get(child);
            let is_running = newest.is_some_and(|newest| self.instances.contains_key(newest));
            let has_host = self
                .hosts
                .values()
                .any(|scopes| scopes.contains(&child.scope));
            if *is_retired || is_running || !has_host {
                continue;
            }
            let since = before.get(child).copied().unwrap_or(now);
            let absent = Duration::from_nanos(now - since);
            if absent > RECOVERY.saturating_add(self.session_ttl.saturating_mul(2)) {
                let detail = format!("{child} has not run for {absent:?} without any fault");
                let path = Subject::Name(format!("{HOST}/{}/{}", child.scope, child.name).into());
                let subjects = newest
                    .copied()
                    .map(Subject::Process)
                    .into_iter()
                    .chain([path]);
                return findings.violated_by(NO_LOST_CHILD, detail, subjects);
            }
            self.missing.insert(child.clone(), since);
        }
    }
}

impl Default for ClusterChildren {
    fn default() -> Self {
        Self::new()
    }
}

impl Checker for ClusterChildren {
    checker_metadata!(name: "cluster_children", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if self.is_disabled {
            return;
        }
        let now = record.time;
        for (old, (new, since)) in &self.replaced {
            // The timer that ends the session was set this long before, and is late on a slow node.
            let timer = self.session_ttl.min(Duration::from_nanos(*since));
            let set_at = since - timer.as_nanos() as u64;
            if self.drift <= DRIFT_PPM_MAX
                && now > self.clocks.latest(old.node, set_at, now, timer)
                && let Some(child) = self.instances.get(old)
            {
                let after = Duration::from_nanos(now - since);
                let detail = format!("{old} still runs {child} {after:?} after {new} started it");
                findings.violated_by(ONE_INSTANCE, detail, [*old, *new].map(Subject::Process));
            }
        }
        self.clocks.observe(record);
        self.disturbance(record);
        if let TraceEvent::Core(event) = &record.event {
            self.core(now, event);
        }
        remove_terminated(&mut self.instances, record);
        remove_terminated(&mut self.replaced, record);
        remove_terminated(&mut self.hosts, record);
        remove_terminated(&mut self.parents, record);
        if !self.wanted.is_empty() {
            self.inspect(now, findings);
        }
    }

    fn audit(&mut self, _time: u64, evidence: &Evidence) {
        if let Evidence::Cluster(ClusterEvidence::ChildWanted {
            child,
            revision,
            is_wanted,
        }) = evidence
        {
            let known = self.wanted.entry(child.clone()).or_default();
            *known = (*revision, !is_wanted).max(*known);
        } else if let Evidence::Cluster(ClusterEvidence::Hosts {
            process,
            child_type,
            session_ttl,
        }) = evidence
        {
            let child_types = self.hosts.entry(*process).or_default();
            child_types.push(child_type.clone());
            self.session_ttl = self.session_ttl.max(*session_ttl);
        } else if let Evidence::Coordination(evidence) = evidence {
            self.is_disabled |= match evidence {
                CoordinationEvidence::Namespace(_) => false,
                CoordinationEvidence::Revoking(lease) => self.sessions.contains(lease),
                CoordinationEvidence::Deleting { start, end } => {
                    let is_before_end = end.as_ref().is_none_or(|end| KEYS < &end[..]);
                    start.starts_with(KEYS) || &start[..] < KEYS && is_before_end
                }
            };
        }
    }
}
