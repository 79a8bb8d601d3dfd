//! Finds the operations that were still pending when a run stalled.

use std::collections::BTreeMap;

use steadfast_base::event::{
    BarrierEvent, ConsensusEvent, CoordinationEvent, ElectionEvent, Event, LockEvent, SessionEvent,
    SupervisionEvent,
};
use steadfast_base::runtime::NodeId;
use steadfast_base::types::ProcessId;

use self::Change::{Begins, Ends};
use super::subject::{Kind, Subject, coordination as coordination_subjects};
use crate::history::{event_of_note, history_of};
use crate::trace::{NetEvent, NodeEvent, Record, RunEvent, TraceEvent};

/// Minimum silence before the end of the run for a node's last message to be relevant, in
/// nanoseconds.
const SILENCE: u64 = 1_000_000_000;

/// An operation or state that has a start and an end. Those of coordination have the name of their
/// object, and the number of their session.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Unfinished<'a> {
    Lock(&'a str, u64),
    /// An entry in a lock's queue.
    QueueEntry(&'a str, u64),
    /// A lock that a session holds.
    Held(&'a str, u64),
    Election(&'a str, u64),
    /// An election that a session leads.
    Leading(&'a str, u64),
    Barrier(&'a str, u64),
    Consensus(&'a str, &'a str),
    Restart(ProcessId, &'a str),
    ChildStop(ProcessId, &'a str),
    SupervisorStop(ProcessId),
    Operation(String),
    Down,
    Pause,
}

/// The effect of an event on an operation or state.
enum Change<'a> {
    Begins(Unfinished<'a>),
    Ends(Unfinished<'a>),
}

/// The unfinished operations and states, each with its node and the position of its record.
type Pending<'a> = BTreeMap<(Option<NodeId>, Unfinished<'a>), usize>;

impl<'a> Unfinished<'a> {
    /// Returns whether this operation is waiting for the state `other` to end.
    fn waits_for(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Lock(name, session), Self::Held(held, by) | Self::QueueEntry(held, by))
            | (Self::Election(name, session), Self::Leading(held, by)) => {
                name == held && session != by
            }
            _ => false,
        }
    }

    /// Returns whether this state ends with the given session.
    const fn ends_with(&self, session: u64) -> bool {
        matches!(self, Self::QueueEntry(_, of) | Self::Held(_, of) | Self::Leading(_, of) if *of == session)
    }

    /// Returns the remark for the record that started it, or `None` if it is irrelevant.
    fn remark(&self, pending: &Pending<'a>) -> Option<String> {
        let is_awaited = || pending.keys().any(|(_, other)| other.waits_for(self));
        let remark = match self {
            Self::Lock(..) | Self::Election(..) => return Some(self.obstacle(pending)),
            Self::Barrier(name, _) => {
                let arrived = pending
                    .keys()
                    .filter(|(_, other)| matches!(other, Self::Barrier(at, _) if at == name));
                let arrived = arrived.count();
                return Some(format!(
                    "still waiting for the barrier to open, {arrived} waiting"
                ));
            }
            Self::Held(..) => is_awaited().then_some("and never released")?,
            Self::Leading(..) => is_awaited().then_some("and never resigned")?,
            Self::Down => "and never restarted",
            Self::Pause => "and never resumed",
            Self::QueueEntry(..) => "and its queue entry was never removed",
            Self::Consensus(..) => "still waiting for a decision",
            Self::Restart(..) => "and the restart never happened",
            Self::ChildStop(..) => "still waiting for the child to exit",
            Self::SupervisorStop(_) => "still waiting for its children to exit",
            Self::Operation(_) => "still waiting for a response",
        };
        Some(remark.to_owned())
    }

    /// Describes the session that a request for a lock or a leadership is waiting for.
    fn obstacle(&self, pending: &Pending<'a>) -> String {
        let obstacles = pending.keys().filter(|(_, other)| self.waits_for(other));
        // A holder explains the wait better than a stale queue entry.
        let obstacle = obstacles.min_by_key(|(_, other)| matches!(other, Self::QueueEntry(..)));
        let (node, role, session) = match obstacle {
            Some((node, Self::Held(_, session))) => (node, "the holder", session),
            Some((node, Self::Leading(_, session))) => (node, "the leader", session),
            Some((node, Self::QueueEntry(_, session))) => (node, "a stale queue entry", session),
            _ => return "still waiting, with no holder on a running node".to_owned(),
        };
        let node = node.map(|node| format!(" on {node}")).unwrap_or_default();
        format!("still waiting for {role}: session {session}{node}")
    }
}

/// Returns the positions of the records that started something unfinished, each with a
/// remark.
pub(super) fn pending_operations(records: &[Record]) -> BTreeMap<usize, String> {
    let mut open = Pending::new();
    let mut received: BTreeMap<NodeId, usize> = BTreeMap::new();
    let mut lost: BTreeMap<NodeId, usize> = BTreeMap::new();
    let mut last_events: BTreeMap<&str, usize> = BTreeMap::new();
    for (position, record) in records.iter().enumerate() {
        let node = record.node;
        match &record.event {
            TraceEvent::Net(NetEvent::Delivered { message, .. }) => {
                received.insert(message.to, position);
            }
            TraceEvent::Net(NetEvent::Dropped { message, .. } | NetEvent::Refused { message }) => {
                lost.insert(message.from, position);
            }
            TraceEvent::Node(NodeEvent::Crashed { .. } | NodeEvent::Stopped { .. }) => {
                open.retain(|(at, _), _| *at != node);
                if let Some(node) = node {
                    received.remove(&node);
                    lost.remove(&node);
                }
                open.insert((node, Unfinished::Down), position);
            }
            TraceEvent::Core(Event::Coordination(CoordinationEvent::Session(
                SessionEvent::Ended { session, .. },
            ))) => {
                open.retain(|(_, what), _| !what.ends_with(session.0));
            }
            event @ (TraceEvent::Core(_)
            | TraceEvent::Run(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_)) => {
                if let Some(name) = shared(event) {
                    last_events.insert(name, position);
                }
                let steps = [queue_entry(event), holding(event), step(event)];
                for change in steps.into_iter().flatten() {
                    match change {
                        Begins(what) => {
                            open.entry((node, what)).or_insert(position);
                        }
                        Ends(what) => {
                            open.remove(&(node, what));
                        }
                    }
                }
            }
        }
    }
    let mut remarks = BTreeMap::new();
    let end = records.last().map_or(0, |record| record.time);
    let silent = |position: &usize| end.saturating_sub(records[*position].time) > SILENCE;
    for position in received.into_values().filter(silent) {
        remarks.insert(position, "the last message to that node".to_owned());
    }
    for position in lost.into_values().filter(silent) {
        remarks.insert(position, "the last message lost from that node".to_owned());
    }
    for position in last_events.into_values().filter(silent) {
        remarks.insert(position, "the last event for that object".to_owned());
    }
    for ((_, what), position) in &open {
        remarks.extend(what.remark(&open).map(|remark| (*position, remark)));
    }
    remarks
}

/// Returns the change to the pending removal of an entry from a lock's queue. A client that
/// releases a lock removes its entry.
fn queue_entry(event: &TraceEvent) -> Option<Change<'_>> {
    let TraceEvent::Core(Event::Coordination(CoordinationEvent::Lock(event))) = event else {
        return None;
    };
    match event {
        LockEvent::Released { lock, session, .. } | LockEvent::Withdrawn { lock, session, .. } => {
            Some(Begins(Unfinished::QueueEntry(lock, session.0)))
        }
        LockEvent::Removed { lock, session, .. } => {
            Some(Ends(Unfinished::QueueEntry(lock, session.0)))
        }
        LockEvent::Requested { .. }
        | LockEvent::Queued { .. }
        | LockEvent::Granted { .. }
        | LockEvent::Refused { .. }
        | LockEvent::Downgraded { .. }
        | LockEvent::RevocationRequested { .. }
        | LockEvent::Lost { .. } => None,
    }
}

/// Returns the lock or leadership that an event grants or takes away.
#[rustfmt::skip]
fn holding(event: &TraceEvent) -> Option<Change<'_>> {
    use CoordinationEvent::{Election, Lock};
    use ElectionEvent as E;
    use LockEvent as L;
    let TraceEvent::Core(Event::Coordination(event)) = event else {
        return None;
    };
    if let Lock(
        change @ (L::Granted { lock, session, .. }
        | L::Released { lock, session, .. }
        | L::Lost { lock, session, .. }),
    ) = event
    {
        let held = Unfinished::Held(lock, session.0);
        return Some(if matches!(change, L::Granted { .. }) { Begins(held) } else { Ends(held) });
    }
    let Election(
        change @ (E::Elected { election, session, .. }
        | E::Resumed { election, session, .. }
        | E::Resigned { election, session, .. }
        | E::Lost { election, session, .. }),
    ) = event
    else {
        return None;
    };
    let leads = matches!(change, E::Elected { .. } | E::Resumed { .. });
    let leading = Unfinished::Leading(election, session.0);
    Some(if leads { Begins(leading) } else { Ends(leading) })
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

/// Returns the operation or state that an event starts or ends.
fn step(event: &TraceEvent) -> Option<Change<'_>> {
    match event {
        TraceEvent::Node(event) => match event {
            NodeEvent::Started { .. } => Some(Ends(Unfinished::Down)),
            NodeEvent::Paused => Some(Begins(Unfinished::Pause)),
            NodeEvent::Resumed => Some(Ends(Unfinished::Pause)),
            NodeEvent::Crashed { .. } | NodeEvent::Stopping { .. } | NodeEvent::Stopped { .. } => {
                None
            }
        },
        TraceEvent::Run(RunEvent::Note { text }) => {
            let entry = event_of_note(text, history_of(text)?)?.ok()?;
            let operation = Unfinished::Operation(entry.process.to_string());
            Some(if entry.is_invocation() {
                Begins(operation)
            } else {
                Ends(operation)
            })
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

#[rustfmt::skip]
fn supervision(event: &SupervisionEvent) -> Option<Change<'_>> {
    use SupervisionEvent as E;
    match event {
        E::RestartScheduled { supervisor, child, .. } => {
            Some(Begins(Unfinished::Restart(*supervisor, child)))
        }
        E::ChildStarted { supervisor, child, .. }
        | E::RestartCancelled { supervisor, child }
        | E::ChildRemoved { supervisor, child }
        | E::ChildStartFailed { supervisor, child, .. } => {
            Some(Ends(Unfinished::Restart(*supervisor, child)))
        }
        E::ChildStopping { supervisor, child, .. } => {
            Some(Begins(Unfinished::ChildStop(*supervisor, child)))
        }
        E::ChildExited { supervisor, child, .. } => {
            Some(Ends(Unfinished::ChildStop(*supervisor, child)))
        }
        E::SupervisorStopping { supervisor, .. } => {
            Some(Begins(Unfinished::SupervisorStop(*supervisor)))
        }
        E::SupervisorStopped { supervisor } => {
            Some(Ends(Unfinished::SupervisorStop(*supervisor)))
        }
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

#[rustfmt::skip]
fn coordination(event: &CoordinationEvent) -> Option<Change<'_>> {
    use BarrierEvent as B;
    use ConsensusEvent as C;
    use ElectionEvent as E;
    use LockEvent as L;
    match event {
        CoordinationEvent::Lock(event) => match event {
            L::Requested { lock, session, .. } | L::Queued { lock, session, .. } => {
                Some(Begins(Unfinished::Lock(lock, session.0)))
            }
            L::Granted { lock, session, .. }
            | L::Refused { lock, session, .. }
            | L::Withdrawn { lock, session, .. }
            | L::Removed { lock, session, .. } => Some(Ends(Unfinished::Lock(lock, session.0))),
            L::Downgraded { .. }
            | L::RevocationRequested { .. }
            | L::Released { .. }
            | L::Lost { .. } => None,
        },
        CoordinationEvent::Election(event) => match event {
            E::Campaigned { election, session, .. } => {
                Some(Begins(Unfinished::Election(election, session.0)))
            }
            E::Elected { election, session, .. }
            | E::Refused { election, session, .. }
            | E::Withdrawn { election, session, .. }
            | E::Removed { election, session, .. } => {
                Some(Ends(Unfinished::Election(election, session.0)))
            }
            E::Resumed { .. }
            | E::Proclaimed { .. }
            | E::Resigned { .. }
            | E::Lost { .. }
            | E::Observed { .. } => None,
        },
        CoordinationEvent::Barrier(event) => match event {
            B::Arrived { barrier, session, .. } => {
                Some(Begins(Unfinished::Barrier(barrier, session.0)))
            }
            B::Passed { barrier, session, .. }
            | B::Withdrawn { barrier, session, .. }
            | B::Refused { barrier, session, .. } => {
                Some(Ends(Unfinished::Barrier(barrier, session.0)))
            }
            B::Held { .. } | B::Lifted { .. } | B::Left { .. } | B::Reset { .. } => None,
        },
        CoordinationEvent::Consensus(event) => match event {
            C::Proposed { instance, value } => Some(Begins(Unfinished::Consensus(instance, value))),
            C::Committed { instance, value, .. }
            | C::Aborted { instance, value, .. }
            | C::TimedOut { instance, value, .. } => {
                Some(Ends(Unfinished::Consensus(instance, value)))
            }
        },
        CoordinationEvent::Session(_) | CoordinationEvent::Counter(_) => None,
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::trace::fixture::{granted, requested, trace};

    #[test]
    fn pending_lock_request_names_the_holder_of_that_lock() {
        let events = [
            granted("other", 1, 1),
            granted("archive", 2, 2),
            requested("archive", 3),
        ];
        let mut records = trace(0, (1..).zip(events));
        // The result has positions, which need not equal the indexes.
        records.iter_mut().for_each(|record| record.index += 1);
        let expected = [
            (1, "and never released".to_owned()),
            (
                2,
                "still waiting for the holder: session 2 on n2".to_owned(),
            ),
        ];
        assert_eq!(pending_operations(&records), expected.into());
    }
}
