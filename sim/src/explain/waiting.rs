//! Finds the operations that were still pending when a run stalled.

use std::collections::BTreeMap;

use steadfast::event::{
    BarrierEvent, ConsensusEvent, CoordinationEvent, ElectionEvent, Event, LockEvent, SessionEvent,
    SupervisionEvent,
};
use steadfast::process::ProcessId;
use steadfast::runtime::NodeId;

use super::subject::{Kind, Subject, coordination as coordination_subjects};
use crate::history::{event_of_note, history_of};
use crate::trace::{NetEvent, NodeEvent, Record, RunEvent, TraceEvent};

/// Minimum silence before the end of the run for a node's last message to be relevant, in
/// nanoseconds.
const SILENCE: u64 = 1_000_000_000;

/// An operation or state that has a start and an end.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Open<'a> {
    Lock(&'a str, u64),
    /// An entry in a lock's queue.
    Place(&'a str, u64),
    Election(&'a str, u64),
    Barrier(&'a str, u64),
    Consensus(&'a str, &'a str),
    Restart(ProcessId, &'a str),
    ChildStop(ProcessId, &'a str),
    SupervisorStop(ProcessId),
    Operation(String),
    Down,
    Pause,
}

impl Open<'_> {
    /// Returns the remark for the record that started it.
    const fn remark(&self) -> &'static str {
        match self {
            Self::Down => "and never restarted",
            Self::Pause => "and never resumed",
            Self::Place(..) => "and its queue entry was never removed",
            Self::Lock(..)
            | Self::Election(..)
            | Self::Barrier(..)
            | Self::Consensus(..)
            | Self::Restart(..)
            | Self::ChildStop(..)
            | Self::SupervisorStop(_)
            | Self::Operation(_) => "still pending at the end",
        }
    }
}

/// Returns the positions of the records that started something unfinished, each with a
/// remark.
pub(super) fn waiting(records: &[Record]) -> BTreeMap<usize, &'static str> {
    let mut open: BTreeMap<(Option<NodeId>, Open<'_>), usize> = BTreeMap::new();
    let mut told: BTreeMap<NodeId, usize> = BTreeMap::new();
    let mut lost: BTreeMap<NodeId, usize> = BTreeMap::new();
    let mut spoken: BTreeMap<&str, usize> = BTreeMap::new();
    for (place, record) in records.iter().enumerate() {
        let node = record.node;
        match &record.event {
            TraceEvent::Net(NetEvent::Delivered { message, .. }) => {
                told.insert(message.to, place);
            }
            TraceEvent::Net(NetEvent::Dropped { message, .. } | NetEvent::Refused { message }) => {
                lost.insert(message.from, place);
            }
            TraceEvent::Node(NodeEvent::Crashed { .. } | NodeEvent::Stopped { .. }) => {
                open.retain(|(at, _), _| *at != node);
                if let Some(node) = node {
                    told.remove(&node);
                    lost.remove(&node);
                }
                open.insert((node, Open::Down), place);
            }
            // A session's queue entries are removed with its lease.
            TraceEvent::Core(Event::Coordination(CoordinationEvent::Session(
                SessionEvent::Ended { session, .. },
            ))) => {
                open.retain(|(_, what), _| !matches!(what, Open::Place(_, of) if *of == session.0));
            }
            event @ (TraceEvent::Core(_)
            | TraceEvent::Run(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_)) => {
                if let Some(name) = shared(event) {
                    spoken.insert(name, place);
                }
                if let Some((what, begins)) = place_in_line(event) {
                    if begins {
                        open.insert((node, what), place);
                    } else {
                        open.remove(&(node, what));
                    }
                }
                if let Some((what, begins)) = step(event) {
                    if begins {
                        open.entry((node, what)).or_insert(place);
                    } else {
                        open.remove(&(node, what));
                    }
                }
            }
        }
    }
    let mut waiting = BTreeMap::new();
    let end = records.last().map_or(0, |record| record.time);
    let silent = |place: &usize| end.saturating_sub(records[*place].time) > SILENCE;
    for place in told.into_values().filter(silent) {
        waiting.insert(place, "the last message to that node");
    }
    for place in lost.into_values().filter(silent) {
        waiting.insert(place, "the last message lost from that node");
    }
    for place in spoken.into_values().filter(silent) {
        waiting.insert(place, "the last event for that object");
    }
    for ((_, what), place) in open {
        waiting.insert(place, what.remark());
    }
    waiting
}

/// Returns the lock queue entry that an event affects, and whether its removal is pending
/// (`true`) or done (`false`). A client that releases a lock removes its entry.
fn place_in_line(event: &TraceEvent) -> Option<(Open<'_>, bool)> {
    let TraceEvent::Core(Event::Coordination(CoordinationEvent::Lock(event))) = event else {
        return None;
    };
    match event {
        LockEvent::Released { lock, session, .. } | LockEvent::Withdrawn { lock, session, .. } => {
            Some((Open::Place(lock, session.0), true))
        }
        LockEvent::Removed { lock, session, .. } => Some((Open::Place(lock, session.0), false)),
        LockEvent::Requested { .. }
        | LockEvent::Queued { .. }
        | LockEvent::Granted { .. }
        | LockEvent::Refused { .. }
        | LockEvent::Downgraded { .. }
        | LockEvent::RevocationRequested { .. }
        | LockEvent::Lost { .. } => None,
    }
}

/// Returns the name of the lock, election, barrier or consensus instance that an event
/// concerns.
fn shared(event: &TraceEvent) -> Option<&str> {
    let mut name = None;
    if let TraceEvent::Core(Event::Coordination(event)) = event {
        coordination_subjects(event, &mut |subject| {
            if let Subject::Named(
                Kind::Lock | Kind::Election | Kind::Barrier | Kind::Consensus,
                shared,
            ) = subject
            {
                name = Some(shared);
            }
        });
    }
    name
}

/// Returns the operation or state that an event starts (`true`) or ends (`false`).
fn step(event: &TraceEvent) -> Option<(Open<'_>, bool)> {
    match event {
        TraceEvent::Node(event) => match event {
            NodeEvent::Started { .. } => Some((Open::Down, false)),
            NodeEvent::Paused => Some((Open::Pause, true)),
            NodeEvent::Resumed => Some((Open::Pause, false)),
            NodeEvent::Crashed { .. } | NodeEvent::Stopping { .. } | NodeEvent::Stopped { .. } => {
                None
            }
        },
        TraceEvent::Run(RunEvent::Note { text }) => {
            let entry = event_of_note(text, history_of(text)?)?.ok()?;
            let begins = entry.is_invocation();
            Some((Open::Operation(entry.process.to_string()), begins))
        }
        TraceEvent::Core(Event::Supervision(event)) => supervision(event),
        TraceEvent::Core(Event::Coordination(event)) => coordination(event),
        TraceEvent::Core(_)
        | TraceEvent::Run(_)
        | TraceEvent::Task(_)
        | TraceEvent::Net(_)
        | TraceEvent::Disk(_)
        | TraceEvent::Fault(_) => None,
    }
}

fn supervision(event: &SupervisionEvent) -> Option<(Open<'_>, bool)> {
    use SupervisionEvent as E;
    match event {
        E::RestartScheduled {
            supervisor, child, ..
        } => Some((Open::Restart(*supervisor, child), true)),
        E::ChildStarted {
            supervisor, child, ..
        }
        | E::RestartCancelled { supervisor, child }
        | E::ChildRemoved { supervisor, child }
        | E::ChildStartFailed {
            supervisor, child, ..
        } => Some((Open::Restart(*supervisor, child), false)),
        E::ChildStopping {
            supervisor, child, ..
        } => Some((Open::ChildStop(*supervisor, child), true)),
        E::ChildExited {
            supervisor, child, ..
        } => Some((Open::ChildStop(*supervisor, child), false)),
        E::SupervisorStopping { supervisor, .. } => Some((Open::SupervisorStop(*supervisor), true)),
        E::SupervisorStopped { supervisor } => Some((Open::SupervisorStop(*supervisor), false)),
        E::SupervisorStarted { .. }
        | E::SupervisorReconfigured { .. }
        | E::ChildAdded { .. }
        | E::ChildIgnored { .. }
        | E::ChildKilled { .. }
        | E::ChildLimitExceeded { .. }
        | E::IntensityExceeded { .. }
        | E::AutoShutdown { .. } => None,
    }
}

fn coordination(event: &CoordinationEvent) -> Option<(Open<'_>, bool)> {
    use BarrierEvent as B;
    use ConsensusEvent as C;
    use ElectionEvent as E;
    use LockEvent as L;
    match event {
        CoordinationEvent::Lock(event) => match event {
            L::Requested { lock, session, .. } | L::Queued { lock, session, .. } => {
                Some((Open::Lock(lock, session.0), true))
            }
            L::Granted { lock, session, .. }
            | L::Refused { lock, session, .. }
            | L::Withdrawn { lock, session, .. }
            | L::Removed { lock, session, .. } => Some((Open::Lock(lock, session.0), false)),
            L::Downgraded { .. }
            | L::RevocationRequested { .. }
            | L::Released { .. }
            | L::Lost { .. } => None,
        },
        CoordinationEvent::Election(event) => match event {
            E::Campaigned {
                election, session, ..
            } => Some((Open::Election(election, session.0), true)),
            E::Elected {
                election, session, ..
            }
            | E::Refused {
                election, session, ..
            }
            | E::Withdrawn {
                election, session, ..
            }
            | E::Removed {
                election, session, ..
            } => Some((Open::Election(election, session.0), false)),
            E::Resumed { .. }
            | E::Proclaimed { .. }
            | E::Resigned { .. }
            | E::Lost { .. }
            | E::Observed { .. } => None,
        },
        CoordinationEvent::Barrier(event) => match event {
            B::Arrived {
                barrier, session, ..
            } => Some((Open::Barrier(barrier, session.0), true)),
            B::Passed {
                barrier, session, ..
            }
            | B::Withdrawn {
                barrier, session, ..
            }
            | B::Refused {
                barrier, session, ..
            } => Some((Open::Barrier(barrier, session.0), false)),
            B::Held { .. } | B::Lifted { .. } | B::Left { .. } | B::Reset { .. } => None,
        },
        CoordinationEvent::Consensus(event) => match event {
            C::Proposed { instance, value } => Some((Open::Consensus(instance, value), true)),
            C::Committed {
                instance, value, ..
            }
            | C::Aborted {
                instance, value, ..
            }
            | C::TimedOut {
                instance, value, ..
            } => Some((Open::Consensus(instance, value), false)),
        },
        CoordinationEvent::Session(_) | CoordinationEvent::Counter(_) => None,
    }
}
