//! Checks that each cluster child runs exactly once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use steadfast::__private::audit::{ClusterEvidence, CoordinationEvidence, Evidence};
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
/// The time between two searches for lost children.
const INSPECTION_INTERVAL: Duration = Duration::from_secs(1);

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
/// second needs evidence. It does not apply from the stop that ends the store's quorum until a node
/// starts.
#[derive(Debug)]
pub struct ClusterChildren {
    /// The live processes with the path [`HOST`].
    parents: BTreeMap<ProcessId, ()>,
    /// The child of each live instance.
    instances: BTreeMap<ProcessId, RegistryKey>,
    /// The newest instance of each child, which may have exited.
    newest: BTreeMap<RegistryKey, ProcessId>,
    /// Live instances that have a successor.
    replaced: BTreeMap<ProcessId, Successor>,
    /// The newest known record of each child.
    stored: BTreeMap<RegistryKey, StoredChild>,
    /// The wanted children that had no instance at the last inspection, and since when.
    missing: BTreeMap<RegistryKey, u64>,
    inspected_at: u64,
    /// The types of children that each live host can run.
    hosts: BTreeMap<ProcessId, Vec<Label>>,
    /// The longest session TTL of any host.
    session_ttl: Duration,
    /// The open sessions.
    sessions: BTreeSet<LeaseId>,
    /// The active episodes.
    faults: BTreeSet<u32>,
    /// The nodes that are down, paused or stopping.
    down: BTreeSet<NodeId>,
    /// Whether the program has stopped so many voters that the store has no quorum.
    has_stopped_quorum: bool,
    /// The sum of all drifts so far, healed or not.
    drift_ppm: u64,
    /// Whether the store has lost data or revoked a session, which ends the check.
    is_disabled: bool,
    clocks: ClockTolerance,
}

/// The instance that has replaced another.
#[derive(Debug)]
struct Successor {
    process: ProcessId,
    started_at: u64,
}

/// A child's record. Nodes report records out of order, so the greatest is kept.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct StoredChild {
    revision: u64,
    /// Whether the child need not run.
    is_retired: bool,
}

impl ClusterChildren {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            parents: BTreeMap::new(),
            instances: BTreeMap::new(),
            newest: BTreeMap::new(),
            replaced: BTreeMap::new(),
            stored: BTreeMap::new(),
            missing: BTreeMap::new(),
            inspected_at: 0,
            hosts: BTreeMap::new(),
            session_ttl: Duration::ZERO,
            sessions: BTreeSet::new(),
            faults: BTreeSet::new(),
            down: BTreeSet::new(),
            has_stopped_quorum: false,
            drift_ppm: 0,
            is_disabled: false,
            clocks: ClockTolerance::new(),
        }
    }

    /// Handles a new process. The events of instances are those of any process, so only their
    /// paths identify them.
    fn spawned(&mut self, time: u64, process: ProcessId, parent: Option<ProcessId>, path: &str) {
        if path == HOST {
            self.parents.insert(process, ());
        }
        let is_instance = parent.is_some_and(|parent| self.parents.contains_key(&parent));
        let Some(child) = child_of_path(path).filter(|_| is_instance) else {
            return;
        };
        self.missing.remove(&child);
        self.instances.insert(process, child.clone());
        let previous = self.newest.insert(child, process);
        if let Some(previous) = previous.filter(|previous| self.instances.contains_key(previous)) {
            self.replaced.insert(
                previous,
                Successor {
                    process,
                    started_at: time,
                },
            );
        }
    }

    fn core(&mut self, time: u64, event: &Event) {
        if let Event::Process(ProcessEvent::Spawned {
            process,
            parent,
            path,
        }) = event
        {
            self.spawned(time, *process, *parent, path);
        } else if let Event::Coordination(CoordinationEvent::Session(event)) = event {
            match event {
                SessionEvent::Opened { session, .. } => self.sessions.insert(*session),
                SessionEvent::Ended { session, .. } | SessionEvent::Removed { session } => {
                    self.sessions.remove(session)
                }
            };
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the rest concerns messages and tasks"
    )]
    fn cluster_evidence(&mut self, evidence: &ClusterEvidence) {
        match evidence {
            ClusterEvidence::ChildWanted {
                child,
                revision,
                is_wanted,
            } => {
                let reported = StoredChild {
                    revision: *revision,
                    is_retired: !is_wanted,
                };
                let known = self.stored.entry(child.clone()).or_default();
                *known = reported.max(*known);
            }
            ClusterEvidence::Hosts {
                process,
                child_type,
                session_ttl,
            } => {
                let child_types = self.hosts.entry(*process).or_default();
                child_types.push(child_type.clone());
                self.session_ttl = self.session_ttl.max(*session_ttl);
                // A node that starts may restore the quorum.
                self.has_stopped_quorum = false;
            }
            // The trace does not show the stops that the program itself requests.
            ClusterEvidence::HostStops(host) => {
                self.hosts.remove(host);
            }
            ClusterEvidence::QuorumEnds => {
                self.has_stopped_quorum = true;
                self.missing.clear();
            }
            ClusterEvidence::QuorumRemains => self.has_stopped_quorum = false,
            _ => {}
        }
    }

    /// Tracks the conditions under which the invariants hold.
    fn disturbance(&mut self, record: &Record) {
        if let TraceEvent::Fault(FaultEvent::Fired { episode, fault, .. }) = &record.event {
            if !fault.is_disruptive() {
                return;
            }
            self.faults.insert(*episode);
            self.is_disabled |= *fault == Fault::Crash { wipe_disk: true };
            if let Fault::ClockDrift { rate_ppm } = fault {
                self.drift_ppm = self.drift_ppm.saturating_add(rate_ppm.unsigned_abs());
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
        // Recovery starts again after each disturbance.
        self.missing.clear();
    }

    /// Reports the instances that have outlived the start of their successor for too long.
    fn check_replaced(&self, now: u64, findings: &mut Findings) {
        if self.drift_ppm > DRIFT_PPM_MAX {
            return;
        }
        for (old, successor) in &self.replaced {
            let Successor {
                process: new,
                started_at,
            } = *successor;
            // The timer that ends the session was set this long before, and is late on a slow node.
            let timer = self.session_ttl.min(Duration::from_nanos(started_at));
            let set_at = started_at - timer.as_nanos() as u64;
            if now > self.clocks.latest(old.node, set_at, now, timer)
                && let Some(child) = self.instances.get(old)
            {
                let after = Duration::from_nanos(now - started_at);
                let detail = format!("{old} still runs {child} {after:?} after {new} started it");
                findings.violated_by(ONE_INSTANCE, detail, [*old, new].map(Subject::Process));
            }
        }
    }

    /// Looks for lost children, at most once per [`INSPECTION_INTERVAL`].
    fn inspect(&mut self, now: u64, findings: &mut Findings) {
        let is_stable = self.faults.is_empty() && self.down.is_empty() && !self.has_stopped_quorum;
        if !is_stable
            || Duration::from_nanos(now.saturating_sub(self.inspected_at)) < INSPECTION_INTERVAL
        {
            return;
        }
        self.inspected_at = now;
        let before = std::mem::take(&mut self.missing);
        for (child, stored) in &self.stored {
            let newest = self.newest.get(child);
            let is_running = newest.is_some_and(|newest| self.instances.contains_key(newest));
            let has_host = self
                .hosts
                .values()
                .any(|scopes| scopes.contains(&child.scope));
            if stored.is_retired || is_running || !has_host {
                continue;
            }
            let since = before.get(child).copied().unwrap_or(now);
            let absent = Duration::from_nanos(now - since);
            if absent > RECOVERY.saturating_add(self.session_ttl.saturating_mul(2)) {
                let detail = format!("{child} has not run for {absent:?} without any fault");
                let path = Subject::Name(format!("{HOST}/{}/{}", child.scope, child.name).into());
                let process = newest.copied().map(Subject::Process);
                let subjects = process.into_iter().chain([path]);
                return findings.violated_by(NO_LOST_CHILD, detail, subjects);
            }
            self.missing.insert(child.clone(), since);
        }
    }
}

/// Returns the child whose instances have the path `HOST/TYPE/NAME`.
fn child_of_path(path: &str) -> Option<RegistryKey> {
    let (child_type, name) = path
        .strip_prefix(HOST)?
        .strip_prefix('/')?
        .split_once('/')?;
    Some(RegistryKey::new(child_type, name))
}

/// Returns whether the range `start..end` has any of the supervisor's keys.
fn has_supervisor_keys(start: &[u8], end: Option<&[u8]>) -> bool {
    start.starts_with(KEYS) || (start < KEYS && end.is_none_or(|end| KEYS < end))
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
        self.check_replaced(now, findings);
        self.clocks.observe(record);
        self.disturbance(record);
        if let TraceEvent::Core(event) = &record.event {
            self.core(now, event);
        }
        remove_terminated(&mut self.instances, record);
        remove_terminated(&mut self.replaced, record);
        remove_terminated(&mut self.hosts, record);
        remove_terminated(&mut self.parents, record);
        if !self.stored.is_empty() {
            self.inspect(now, findings);
        }
    }

    fn audit(&mut self, _time: u64, evidence: &Evidence) {
        if let Evidence::Cluster(evidence) = evidence {
            self.cluster_evidence(evidence);
        } else if let Evidence::Coordination(evidence) = evidence {
            self.is_disabled |= match evidence {
                CoordinationEvidence::Namespace(_) => false,
                CoordinationEvidence::Revoking(lease) => self.sessions.contains(lease),
                CoordinationEvidence::Deleting { start, end } => {
                    has_supervisor_keys(start, end.as_deref())
                }
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::{NONE, Trace};

    const TTL: Duration = Duration::from_secs(5);

    impl Trace {
        fn cluster(self, evidence: ClusterEvidence) -> Self {
            self.audited(Evidence::Cluster(evidence))
        }

        fn hosts_accounts(self, process: u64) -> Self {
            let hosts = ClusterEvidence::Hosts {
                process: self.process(process),
                child_type: "accounts".into(),
                session_ttl: TTL,
            };
            self.cluster(hosts)
        }
    }

    /// Returns a trace with a host, and a stored child that it has not started.
    fn with_missing_child() -> Trace {
        let wanted = ClusterEvidence::ChildWanted {
            child: RegistryKey::new("accounts", "a"),
            revision: 1,
            is_wanted: true,
        };
        let host = Trace::top().hosts_accounts(1);
        host.cluster(wanted).idle(1_000)
    }

    /// Returns the violations after a wait that exceeds the time for a recovery.
    fn violated_later(trace: Trace) -> Vec<String> {
        let trace = trace.idle(1_000).idle(30_000);
        trace.violated(&mut ClusterChildren::new())
    }

    #[test]
    fn missing_child_is_reported_unless_its_only_host_stops() {
        assert_eq!(violated_later(with_missing_child()), ["no_lost_child"]);
        let stops = ClusterEvidence::HostStops(Trace::new().process(1));
        assert_eq!(violated_later(with_missing_child().cluster(stops)), NONE);
    }

    #[test]
    fn missing_child_is_not_reported_while_stops_have_ended_the_quorum() {
        let stopped = with_missing_child().cluster(ClusterEvidence::QuorumEnds);
        assert_eq!(violated_later(stopped.clone()), NONE);

        let stopped = stopped.idle(30_000);
        let returned = stopped.clone().cluster(ClusterEvidence::QuorumRemains);
        let restarted = stopped.hosts_accounts(2);
        for trace in [returned, restarted] {
            // The time for the recovery begins now.
            let early = trace.clone().idle(1_000).idle(20_000);
            assert_eq!(early.violated(&mut ClusterChildren::new()), NONE);
            assert_eq!(violated_later(trace), ["no_lost_child"]);
        }
    }
}
