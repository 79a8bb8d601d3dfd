//! Queries and assertions on the process, supervision and failure events in the journal.

use std::collections::BTreeSet;

use steadfast::event::{Event, FailureEvent, ProcessEvent, SupervisionEvent};
use steadfast::failure::{Settlement, Severity};
use steadfast::process::{ExitReason, ProcessId};
use steadfast::supervision::SupervisorRef;

use super::bench::{Bench, STEP};
use super::journal::{JournalEntry, Mark};
use super::processes::STOP_LIMIT;

impl Bench {
    /// Returns the parent of a process.
    pub(crate) fn parent_of(&self, child: ProcessId) -> Option<ProcessId> {
        let parents = self.events(Mark::default(), |event| {
            let Event::Process(ProcessEvent::Spawned {
                process, parent, ..
            }) = event
            else {
                return None;
            };
            parent.filter(|_| *process == child)
        });
        parents.first().copied()
    }

    /// Waits until a process of this path exists that did not exist at `mark`.
    pub(crate) async fn spawned(&self, mark: Mark, path: &str) -> ProcessId {
        let spawned = |entry: &JournalEntry| {
            let (process, spawned) = entry.spawned()?;
            (spawned == path).then_some(process)
        };
        let what = format!("the start of {path}");
        self.until_since(mark, &what, |entries| entries.iter().find_map(spawned))
            .await
    }

    /// Returns the processes that are alive according to the journal.
    pub(crate) fn live_processes(&self) -> BTreeSet<ProcessId> {
        self.since(Mark::default(), |entries| {
            let mut live = BTreeSet::new();
            for entry in entries {
                live.extend(entry.spawned().map(|(process, _)| process));
                if let Some((process, _)) = entry.exited() {
                    live.remove(&process);
                }
            }
            live
        })
    }

    /// Returns the exits since `mark`, in order.
    pub(crate) fn exits(&self, mark: Mark) -> Vec<(ProcessId, ExitReason)> {
        self.since(mark, |entries| {
            let exits = entries.iter().filter_map(JournalEntry::exited);
            Vec::from_iter(exits.map(|(process, reason)| (process, reason.clone())))
        })
    }

    /// Returns the incidents reported since `mark`.
    pub(crate) fn incidents(&self, mark: Mark) -> Vec<(Severity, String)> {
        self.events(mark, |event| {
            let Event::Failure(FailureEvent::Incident { severity, what, .. }) = event else {
                return None;
            };
            Some((*severity, what.to_string()))
        })
    }

    /// Returns the settlement of each failure since `mark`, in order.
    pub(crate) fn settlements(&self, mark: Mark) -> Vec<Settlement> {
        self.events(mark, |event| {
            let Event::Failure(FailureEvent::Settled { how, .. }) = event else {
                return None;
            };
            Some(*how)
        })
    }

    /// Returns the values that `pick` extracts from the supervision events since `mark`.
    pub(crate) fn supervision_events<T>(
        &self,
        mark: Mark,
        pick: impl Fn(&SupervisionEvent) -> Option<T>,
    ) -> Vec<T> {
        self.since(mark, |entries| {
            let events = entries.iter().filter_map(JournalEntry::supervision);
            events.filter_map(pick).collect()
        })
    }

    /// Returns the supervisors that shut down automatically since `mark`, in order.
    pub(crate) fn auto_shutdowns(&self, mark: Mark) -> Vec<ProcessId> {
        self.supervision_events(mark, |event| {
            let SupervisionEvent::AutoShutdown { supervisor, .. } = event else {
                return None;
            };
            Some(*supervisor)
        })
    }

    /// Returns the supervisors that observed a process's exit, with the reasons they saw.
    pub(crate) fn observed_exits(&self, exited: ProcessId) -> Vec<(ProcessId, ExitReason)> {
        self.supervision_events(Mark::default(), |event| {
            let SupervisionEvent::ChildExited {
                supervisor,
                process,
                reason,
                ..
            } = event
            else {
                return None;
            };
            (*process == exited).then(|| (*supervisor, reason.clone()))
        })
    }
}

/// Returns the lifecycle events of the children of `supervisor`, in order:
///
/// - `start a`: it started;
/// - `exit a: reason`: it exited after starting;
/// - `fail a: reason`: it exited, or was killed, during startup;
/// - `ignore a`: it declined to start.
///
/// The supervisor's decisions (stopping, a restart, a limit) are omitted. Cases about those
/// inspect the events directly.
pub(crate) fn lifecycle_log(entries: &[JournalEntry], supervisor: ProcessId) -> Vec<String> {
    let mut up = BTreeSet::new();
    let events = entries.iter().filter_map(JournalEntry::supervision);
    events
        .filter_map(|event| line(event, supervisor, &mut up))
        .collect()
}

fn line(
    event: &SupervisionEvent,
    owner: ProcessId,
    up: &mut BTreeSet<ProcessId>,
) -> Option<String> {
    use SupervisionEvent as E;
    let (supervisor, line) = match event {
        E::ChildStarted {
            supervisor,
            child,
            process,
            ..
        } => {
            up.insert(*process);
            (supervisor, format!("start {child}"))
        }
        E::ChildExited {
            supervisor,
            child,
            process,
            reason,
            ..
        } if up.remove(process) => (supervisor, format!("exit {child}: {reason}")),
        E::ChildStartFailed {
            supervisor,
            child,
            reason,
        } => (supervisor, format!("fail {child}: {reason}")),
        E::ChildIgnored { supervisor, child } => (supervisor, format!("ignore {child}")),
        E::ChildExited { .. }
        | E::SupervisorStarted { .. }
        | E::SupervisorReconfigured { .. }
        | E::ChildAdded { .. }
        | E::ChildRemoved { .. }
        | E::RestartScheduled { .. }
        | E::RestartCancelled { .. }
        | E::ChildStopping { .. }
        | E::ChildKilled { .. }
        | E::ChildLimitExceeded { .. }
        | E::IntensityExceeded { .. }
        | E::AutoShutdown { .. }
        | E::SupervisorStopping { .. }
        | E::SupervisorStopped { .. } => return None,
    };
    (*supervisor == owner).then_some(line)
}

impl Bench {
    /// Waits until the event log of `supervisor` since `mark` is as long as `expected` and
    /// the node is idle, then asserts that they are equal.
    pub(crate) async fn assert_log(&self, supervisor: ProcessId, mark: Mark, expected: &[&str]) {
        let known = self.since(Mark::default(), |entries| {
            lifecycle_log(&entries[..mark.0], supervisor).len()
        });
        // Build the log from the beginning, to include exits of children that started
        // before the mark.
        let log = |entries: &[JournalEntry]| lifecycle_log(entries, supervisor).split_off(known);
        let enough =
            |entries: &[JournalEntry]| (log(entries).len() >= expected.len()).then_some(());
        // On timeout, the assertion below shows the incomplete log.
        let _enough: Option<()> = self.wait_for(Mark::default(), enough).await;
        self.settle().await;
        let lines = self.since(Mark::default(), log);
        assert_eq!(lines, expected);
    }

    /// Crashes `child`, and asserts that `supervisor` logs its exit followed by `then`. Returns
    /// the mark before the crash.
    pub(crate) async fn assert_crash(
        &self,
        supervisor: &SupervisorRef,
        child: &str,
        then: &[&str],
    ) -> Mark {
        let mark = self.mark();
        let exit = format!("exit {child}: panic: boom");
        self.crash(child);
        let expected = [&[exit.as_str()], then].concat();
        self.assert_log(supervisor.id(), mark, &expected).await;
        mark
    }

    /// Counts the matching supervision events since `mark`.
    pub(crate) fn count_supervision(
        &self,
        mark: Mark,
        predicate: impl Fn(&SupervisionEvent) -> bool,
    ) -> usize {
        let matching = self.supervision_events(mark, |event| predicate(event).then_some(()));
        matching.len()
    }

    /// Summarizes all supervision events since `mark`, including the supervisors' decisions.
    ///
    /// Each event is one word. For a child `a`:
    ///
    /// | word | event |
    /// |---|---|
    /// | `[a`, `]a` | added, removed |
    /// | `+a` | started |
    /// | `xa` | failed to start |
    /// | `oa` | declined to start |
    /// | `!a` | exited by itself |
    /// | `~a`, `^a` | restart scheduled, restart cancelled |
    /// | `.a` | stop requested |
    /// | `-a` | exited on request |
    /// | `ka` | killed after a timeout |
    /// | `limit:a` | exceeded its own restart limit |
    /// | `intensity:a` | exceeded the supervisor's restart intensity |
    /// | `auto:a` | caused an automatic shutdown |
    /// | `supervisor` | the supervisor started |
    /// | `reconfigured`, `stopping`, `stopped` | the supervisor's other events |
    pub(crate) fn summary(&self, mark: Mark) -> String {
        use SupervisionEvent as E;
        let word = |event: &E| match event {
            E::ChildStarted { child, .. } => format!("+{child}"),
            E::ChildExited {
                child, expected, ..
            } => format!("{}{child}", if *expected { '-' } else { '!' }),
            E::RestartScheduled { child, .. } => format!("~{child}"),
            E::RestartCancelled { child, .. } => format!("^{child}"),
            E::ChildStopping { child, .. } => format!(".{child}"),
            E::ChildStartFailed { child, .. } => format!("x{child}"),
            E::ChildIgnored { child, .. } => format!("o{child}"),
            E::ChildKilled { child, .. } => format!("k{child}"),
            E::ChildAdded { child, .. } => format!("[{child}"),
            E::ChildRemoved { child, .. } => format!("]{child}"),
            E::ChildLimitExceeded { child, .. } => format!("limit:{child}"),
            E::IntensityExceeded { child, .. } => format!("intensity:{child}"),
            E::AutoShutdown { child, .. } => format!("auto:{child}"),
            E::SupervisorStarted { .. } => "supervisor".to_owned(),
            E::SupervisorReconfigured { .. } => "reconfigured".to_owned(),
            E::SupervisorStopping { .. } => "stopping".to_owned(),
            E::SupervisorStopped { .. } => "stopped".to_owned(),
        };
        let words = self.supervision_events(mark, |event| Some(word(event)));
        words.join(" ")
    }

    /// Asserts that the [`summary`](Self::summary) since `mark` is `expected`.
    #[track_caller]
    pub(crate) fn assert_summary(&self, mark: Mark, expected: &str) {
        assert_eq!(self.summary(mark), expected);
    }

    /// Asserts that `supervisor` stops gracefully, and without a delay.
    pub(crate) async fn assert_stops_immediately(&self, supervisor: &SupervisorRef) {
        let started_at = self.now();
        assert_eq!(supervisor.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
        assert!(self.now().since(started_at) < STEP);
    }

    /// Returns the severities of the incidents since `mark`.
    pub(crate) fn severities(&self, mark: Mark) -> Vec<Severity> {
        let incidents = self.incidents(mark).into_iter();
        incidents.map(|(severity, _)| severity).collect()
    }
}
