//! Extracts the subject name and the peer node of an event, for triggers.

use steadfast_base::event::{
    BarrierEvent as B, BootEvent, ConsensusEvent as A, CoordinationEvent, CounterEvent as C,
    ElectionEvent as E, Event, LockEvent as L, LogEntry, MembershipEvent as M, ProcessEvent,
    RegistryEvent, StoreEvent,
};
use steadfast_base::runtime::NodeId;

use crate::trace::subject::subject;
use crate::trace::{DiskEvent, NetEvent, RunEvent, TaskEvent, TraceEvent};

/// Returns the name of the subject of an event of `node`, if it has one: a file, child, service,
/// registered process, lock or similar, the kind of a log entry, or the text of a note.
pub(super) fn name(node: Option<NodeId>, event: &TraceEvent) -> Option<&str> {
    match event {
        TraceEvent::Core(Event::Store(StoreEvent::Stored { entries, .. })) => {
            Some(name_of_entries(node?, entries))
        }
        TraceEvent::Core(event) => name_in_core(event),
        TraceEvent::Run(RunEvent::Note { text }) => Some(text),
        TraceEvent::Task(TaskEvent::Spawned { name, .. }) => Some(name),
        TraceEvent::Disk(DiskEvent::Done { file, .. } | DiskEvent::Failed { file, .. }) => {
            Some(file)
        }
        TraceEvent::Disk(DiskEvent::Lost { file, .. }) => Some(file.as_str()),
        TraceEvent::Run(_)
        | TraceEvent::Node(_)
        | TraceEvent::Task(_)
        | TraceEvent::Net(_)
        | TraceEvent::Fault(_) => None,
    }
}

/// Returns whether the entries include a membership change, and whether `node` created them.
fn name_of_entries(node: NodeId, entries: &[LogEntry]) -> &'static str {
    let is_membership = entries.iter().any(|entry| entry.voters.is_some());
    let is_own = entries.iter().any(|entry| entry.at.leader == node);
    match (is_membership, is_own) {
        (true, true) => "membership/leader",
        (true, false) => "membership/follower",
        (false, true) => "data/leader",
        (false, false) => "data/follower",
    }
}

fn name_in_core(event: &Event) -> Option<&str> {
    match event {
        Event::Process(ProcessEvent::Spawned { path, .. }) => Some(path),
        Event::Supervision(event) => {
            let (_, child) = subject(event);
            child.map(|child| &**child)
        }
        Event::Boot(event) => match event {
            BootEvent::ServiceStarted { service, .. }
            | BootEvent::ServiceStopped { service }
            | BootEvent::DependentRestarted { service, .. }
            | BootEvent::HealthChanged { service, .. }
            | BootEvent::Failed { service, .. } => Some(service),
            BootEvent::PhaseStarted { phase } => Some(phase),
            BootEvent::Planned { .. } | BootEvent::Completed => None,
        },
        Event::Registry(event) => name_in_registry(event),
        Event::Coordination(event) => name_in_coordination(event),
        Event::Process(_) | Event::Membership(_) | Event::Store(_) | Event::Failure(_) => None,
    }
}

fn name_in_registry(event: &RegistryEvent) -> Option<&str> {
    use RegistryEvent as R;
    Some(match event {
        R::NameRegistered { key, .. }
        | R::NameUpdated { key, .. }
        | R::NameUnregistered { key, .. }
        | R::NameRefused { key, .. }
        | R::ConflictLost { key, .. }
        | R::ResolverFailed { key, .. } => &key.name,
        R::ScopeOpened { scope, .. } | R::ScopeClosed { scope, .. } => scope,
        R::RegistryStarted { registry, .. }
        | R::PeerSynced { registry, .. }
        | R::PeerDropped { registry, .. }
        | R::WatcherResynced { registry, .. }
        | R::BackendSwitched { registry, .. }
        | R::SwitchRefused { registry, .. }
        | R::BackendHealthChanged { registry, .. } => registry,
    })
}

fn name_in_coordination(event: &CoordinationEvent) -> Option<&str> {
    Some(match event {
        CoordinationEvent::Session(_) => return None,
        CoordinationEvent::Lock(
            L::Requested { lock, .. }
            | L::Queued { lock, .. }
            | L::Granted { lock, .. }
            | L::Refused { lock, .. }
            | L::Withdrawn { lock, .. }
            | L::Downgraded { lock, .. }
            | L::RevocationRequested { lock, .. }
            | L::Released { lock, .. }
            | L::Lost { lock, .. }
            | L::Removed { lock, .. },
        ) => lock,
        CoordinationEvent::Election(
            E::Campaigned { election, .. }
            | E::Elected { election, .. }
            | E::Resumed { election, .. }
            | E::Proclaimed { election, .. }
            | E::Refused { election, .. }
            | E::Withdrawn { election, .. }
            | E::Resigned { election, .. }
            | E::Lost { election, .. }
            | E::Removed { election, .. }
            | E::Observed { election, .. },
        ) => election,
        CoordinationEvent::Barrier(
            B::Held { barrier, .. }
            | B::Lifted { barrier, .. }
            | B::Arrived { barrier, .. }
            | B::Passed { barrier, .. }
            | B::Left { barrier, .. }
            | B::Withdrawn { barrier, .. }
            | B::Reset { barrier, .. }
            | B::Refused { barrier, .. },
        ) => barrier,
        CoordinationEvent::Counter(
            C::Added { counter, .. }
            | C::Stored { counter, .. }
            | C::Loaded { counter, .. }
            | C::Unknown { counter, .. }
            | C::Refused { counter, .. },
        ) => counter,
        CoordinationEvent::Consensus(
            A::Proposed { instance, .. }
            | A::Committed { instance, .. }
            | A::Aborted { instance, .. }
            | A::TimedOut { instance, .. },
        ) => instance,
    })
}

/// Returns the other node that an event of `node` refers to, if any.
pub(crate) fn peer(node: NodeId, event: &TraceEvent) -> Option<NodeId> {
    let named = match event {
        TraceEvent::Net(
            NetEvent::Sent { message, .. }
            | NetEvent::Delivered { message, .. }
            | NetEvent::Dropped { message, .. }
            | NetEvent::Refused { message },
        ) if message.from == node => message.to,
        TraceEvent::Net(
            NetEvent::Sent { message, .. }
            | NetEvent::Delivered { message, .. }
            | NetEvent::Dropped { message, .. }
            | NetEvent::Refused { message },
        ) => message.from,
        TraceEvent::Core(Event::Membership(
            M::MemberUp { member }
            | M::MemberSuspected { member }
            | M::MemberRefuted { member }
            | M::MemberDown { member }
            | M::MemberLeft { member },
        )) => member.node,
        TraceEvent::Core(Event::Store(StoreEvent::Voted { candidate, .. })) => *candidate,
        TraceEvent::Core(Event::Registry(
            RegistryEvent::PeerSynced { peer, .. } | RegistryEvent::PeerDropped { peer, .. },
        )) => *peer,
        TraceEvent::Core(_)
        | TraceEvent::Run(_)
        | TraceEvent::Node(_)
        | TraceEvent::Task(_)
        | TraceEvent::Disk(_)
        | TraceEvent::Fault(_) => return None,
    };
    (named != node).then_some(named)
}
