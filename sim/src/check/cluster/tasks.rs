//! Checks that a task does not outlive its caller on another node, and that monitors report only
//! real exits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use steadfast::__private::audit::{ClusterEvidence, Evidence};
use steadfast::event::{Event, ProcessEvent};
use steadfast::membership::Member;
use steadfast::process::ProcessId;

use crate::check::framework::{
    Checker, ClockTolerance, Findings, checker_metadata, invariants, remove_terminated,
};
use crate::record::Subject;
use crate::trace::{NodeEvent, Record, TraceEvent};

invariants! {
    NO_REMOTE_ORPHAN = "no_remote_orphan": "a remote task stops when its caller is gone";
    NO_FALSE_EXIT = "a_monitor_reports_only_exits":
        "a monitor never reports the exit of a running process";
}

/// The documented time within which an abandoned task is killed.
const BOUND: Duration = Duration::from_secs(7);
/// The number of released requests that are remembered, in case their tasks start late.
const HISTORY_MAX: usize = 8_192;

/// A live task that another node has started.
#[derive(Debug)]
struct Running {
    caller: Member,
    /// The caller's request.
    id: u64,
    /// The time since which no caller has been waiting.
    abandoned: Option<u64>,
}

/// Checks the "no orphans" guarantee for tasks on other nodes. Needs evidence.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | a remote task stops when its caller is gone | a task still runs 7 s after its caller stopped waiting or the caller's node went down | `no_remote_orphan` |
/// | a monitor never reports the exit of a running process | a monitor reports the exit of a process that is running | `a_monitor_reports_only_exits` |
///
/// The bound is extended by the pauses and clock faults of both nodes.
#[derive(Debug)]
pub struct RemoteTasks {
    running: BTreeMap<ProcessId, Running>,
    /// The requests whose callers have stopped waiting. The ID comes first, so that the lowest IDs
    /// are evicted.
    released: BTreeSet<(u64, Member)>,
    /// The incarnations that have crashed or stopped.
    down: BTreeSet<Member>,
    /// All live processes.
    live: BTreeMap<ProcessId, ()>,
    /// A live process whose exit a monitor has reported. [`Checker::audit`] cannot report it, so it
    /// waits for the next record.
    misreported: Option<ProcessId>,
    clocks: ClockTolerance,
}

impl RemoteTasks {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            running: BTreeMap::new(),
            released: BTreeSet::new(),
            down: BTreeSet::new(),
            live: BTreeMap::new(),
            misreported: None,
            clocks: ClockTolerance::new(),
        }
    }

    /// Removes and reports the abandoned tasks that should have been killed by `now`.
    fn report_orphans(&mut self, now: u64, findings: &mut Findings) {
        let clocks = &self.clocks;
        let orphans = self.running.extract_if(.., |process, task| {
            task.abandoned.is_some_and(|since| {
                // Either node may be late, so apply the caller's tolerance and then the task's.
                let caller_delay = clocks.latest(task.caller.node, since, now, BOUND) - since;
                let bound = Duration::from_nanos(caller_delay).max(BOUND);
                now > clocks.latest(process.node, since, now, bound)
            })
        });
        for (process, task) in orphans {
            let caller = task.caller;
            let after = Duration::from_nanos(task.abandoned.map_or(0, |since| now - since));
            let detail = format!("{process} runs {after:?} after {caller} stopped waiting");
            findings.violated_by(NO_REMOTE_ORPHAN, detail, [Subject::Process(process)]);
        }
    }

    fn abandon(&mut self, time: u64, is_affected: impl Fn(&Running) -> bool) {
        for task in self.running.values_mut().filter(|task| is_affected(task)) {
            task.abandoned.get_or_insert(time);
        }
    }
}

impl Default for RemoteTasks {
    fn default() -> Self {
        Self::new()
    }
}

impl Checker for RemoteTasks {
    checker_metadata!(name: "remote_tasks", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let now = record.time;
        self.report_orphans(now, findings);
        self.clocks.observe(record);
        if let Some(process) = self.misreported.take() {
            let detail = format!("a monitor reported the exit of {process}, which is running");
            let subjects = [Subject::Process(process)];
            findings.violated_by(NO_FALSE_EXIT, detail, subjects);
        }
        if let TraceEvent::Core(Event::Process(ProcessEvent::Spawned { process, .. })) =
            record.event
        {
            self.live.insert(process, ());
        }
        remove_terminated(&mut self.live, record);
        remove_terminated(&mut self.running, record);
        if let TraceEvent::Node(
            NodeEvent::Crashed { incarnation, .. } | NodeEvent::Stopped { incarnation, .. },
        ) = record.event
            && let Some(node) = record.node
        {
            let caller = Member { node, incarnation };
            self.down.insert(caller);
            self.abandon(now, |task| task.caller == caller);
        }
    }

    fn audit(&mut self, time: u64, evidence: &Evidence) {
        let Evidence::Cluster(evidence) = evidence else {
            return;
        };
        if let ClusterEvidence::TaskStarted { from, id, process } = *evidence {
            let is_abandoned = self.down.contains(&from) || self.released.contains(&(id, from));
            let task = Running {
                caller: from,
                id,
                abandoned: is_abandoned.then_some(time),
            };
            self.running.insert(process, task);
        } else if let ClusterEvidence::ExitObserved(process) = *evidence {
            if self.live.contains_key(&process) {
                self.misreported = Some(process);
            }
        } else if let ClusterEvidence::TaskReleased { from, id } = *evidence {
            self.abandon(time, |task| (task.caller, task.id) == (from, id));
            self.released.insert((id, from));
            if self.released.len() > HISTORY_MAX {
                self.released.pop_first();
            }
        }
    }
}
