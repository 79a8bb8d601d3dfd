//! Extracts the subjects of a record: the entities that it concerns.

use steadfast_base::event::{
    BarrierEvent, BootEvent, ConsensusEvent, CoordinationEvent, CounterEvent, ElectionEvent, Event,
    FailureEvent, LockEvent, MembershipEvent, ProcessEvent, RegistryEvent, SessionEvent,
    StoreEvent, SupervisionEvent,
};
use steadfast_base::runtime::NodeId;
use steadfast_base::types::{FailureId, Key as RegistryKey, ProcessId};

use crate::check::builtin::Claims;
use crate::history::history_of;
use crate::record;
use crate::trace::subject::subject as supervisor_and_child;
use crate::trace::{DiskEvent, NodeEvent, Record, RunEvent, TaskEvent, TaskId, TraceEvent};

/// The kinds of named entities.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Lock,
    Election,
    Barrier,
    Counter,
    Consensus,
    Service,
    File,
    /// The path of a process.
    Path,
    /// A client or an object in a recorded history.
    History,
    /// A proposed or decided value, or a word of a note.
    Text,
}

/// An entity that a record concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject<'a> {
    Node(NodeId),
    Process(ProcessId),
    Task(TaskId),
    Failure(FailureId),
    Session(u64),
    Named(Kind, &'a str),
    /// A fencing token or term of the named lock or election.
    Token(&'a str, u64),
    /// A generation of the named barrier.
    Generation(&'a str, u64),
    /// An observer of an election.
    Observer(u64),
    /// The first node's membership view of the second.
    View(NodeId, NodeId),
    /// A log entry.
    Entry(u64),
    /// A child of this supervisor.
    Child(ProcessId, &'a str),
    /// A name in a registry.
    Key(&'a RegistryKey),
    /// A scope of a registry.
    Scope(&'a str),
}

/// Maximum number of words of a note that are used.
const WORDS_MAX: usize = 24;

/// Calls `take` with each subject of a record. Messages have no subjects, because they are
/// numerous and their payloads are opaque.
pub(crate) fn subjects<'a>(record: &'a Record, mut take: impl FnMut(Subject<'a>)) {
    match &record.event {
        TraceEvent::Core(Event::Membership(event)) => {
            let member = member(event);
            take(Subject::Node(member));
            if let Some(node) = record.node {
                take(Subject::View(node, member));
            }
        }
        TraceEvent::Core(event) => core(event, &mut take),
        // A workload's claim is the failure itself, not its cause.
        TraceEvent::Run(RunEvent::Note { text }) if text.starts_with(Claims::PREFIX) => {}
        TraceEvent::Run(RunEvent::Note { text }) => match history_of(text) {
            Some(_) => {
                let names = [value_of(text, "key"), value_of(text, "process")];
                for name in names.into_iter().flatten() {
                    take(Subject::Named(Kind::History, name));
                }
            }
            None => words(text).for_each(take),
        },
        TraceEvent::Node(event) => {
            let starts_first =
                matches!(event, NodeEvent::Started { incarnation } if incarnation.0 == 1);
            if let (Some(node), false) = (record.node, starts_first) {
                take(Subject::Node(node));
            }
        }
        TraceEvent::Task(TaskEvent::Spawned { task, owner, .. }) => {
            take(Subject::Task(*task));
            if let Some(owner) = owner {
                take(Subject::Task(*owner));
            }
        }
        TraceEvent::Task(TaskEvent::Ended { task, .. }) => take(Subject::Task(*task)),
        TraceEvent::Disk(DiskEvent::Failed { file, .. }) => take(Subject::Named(Kind::File, file)),
        TraceEvent::Disk(DiskEvent::Lost { file, .. }) => {
            take(Subject::Named(Kind::File, file.as_str()));
        }
        TraceEvent::Task(TaskEvent::Foreign { .. })
        | TraceEvent::Run(_)
        | TraceEvent::Net(_)
        | TraceEvent::Disk(DiskEvent::Done { .. })
        | TraceEvent::Fault(_) => {}
    }
}

/// Returns a string field of a JSON line that this crate wrote. Does not handle escapes.
fn value_of<'a>(line: &'a str, field: &str) -> Option<&'a str> {
    let (_, rest) = line.split_once(&format!("\"{field}\":\""))?;
    rest.split('"').next()
}

/// Returns the words of a note, up to the start of any structured data.
fn words(text: &str) -> impl Iterator<Item = Subject<'_>> {
    let description = text.split(['{', '[']).next().unwrap_or(text);
    let words = super::mentions::words(description).take(WORDS_MAX);
    words.map(|word| Subject::Named(Kind::Text, word))
}

fn core<'a>(event: &'a Event, take: &mut impl FnMut(Subject<'a>)) {
    match event {
        Event::Process(event) => process(event, take),
        Event::Supervision(event) => {
            let (supervisor, child) = supervisor_and_child(event);
            take(Subject::Process(supervisor));
            if let Some(child) = child {
                take(Subject::Child(supervisor, child));
            }
            if let Some(process) = child_process(event) {
                take(Subject::Process(process));
            }
        }
        Event::Boot(event) => boot(event, take),
        Event::Registry(event) => registry(event, take),
        Event::Coordination(event) => coordination(event, take),
        Event::Failure(event) => failure(event, take),
        Event::Membership(event) => take(Subject::Node(member(event))),
        Event::Store(StoreEvent::Stored { entries, .. }) => {
            for entry in entries {
                take(Subject::Entry(entry.at.index));
            }
        }
        Event::Store(_) => {}
    }
}

fn process<'a>(event: &'a ProcessEvent, take: &mut impl FnMut(Subject<'a>)) {
    match event {
        ProcessEvent::Spawned { process, path, .. } => {
            take(Subject::Process(*process));
            take(Subject::Named(Kind::Path, path));
        }
        ProcessEvent::Exited { process, .. } | ProcessEvent::MessageDiscarded { process, .. } => {
            take(Subject::Process(*process));
        }
    }
}

/// Returns the child's process, if the event includes it.
const fn child_process(event: &SupervisionEvent) -> Option<ProcessId> {
    use SupervisionEvent as E;
    match event {
        E::ChildStarted { process, .. }
        | E::ChildExited { process, .. }
        | E::ChildStopping { process, .. }
        | E::ChildKilled { process, .. } => Some(*process),
        E::SupervisorStarted { .. }
        | E::SupervisorReconfigured { .. }
        | E::ChildAdded { .. }
        | E::ChildRemoved { .. }
        | E::ChildStartFailed { .. }
        | E::ChildIgnored { .. }
        | E::RestartScheduled { .. }
        | E::RestartCancelled { .. }
        | E::ChildLimitExceeded { .. }
        | E::IntensityExceeded { .. }
        | E::AutoShutdown { .. }
        | E::SupervisorStopping { .. }
        | E::SupervisorStopped { .. } => None,
    }
}

fn boot<'a>(event: &'a BootEvent, take: &mut impl FnMut(Subject<'a>)) {
    let mut service = |name: &'a str| take(Subject::Named(Kind::Service, name));
    match event {
        BootEvent::ServiceStarted { service: name, .. }
        | BootEvent::ServiceStopped { service: name }
        | BootEvent::HealthChanged { service: name, .. }
        | BootEvent::Failed { service: name, .. } => service(name),
        BootEvent::DependentRestarted {
            service: name,
            dependency,
        } => {
            service(name);
            service(dependency);
        }
        BootEvent::Planned { .. } | BootEvent::PhaseStarted { .. } | BootEvent::Completed => {}
    }
    if let BootEvent::ServiceStarted { process, .. } = event {
        take(Subject::Process(*process));
    }
}

fn registry<'a>(event: &'a RegistryEvent, take: &mut impl FnMut(Subject<'a>)) {
    use RegistryEvent as E;
    match event {
        E::NameRegistered { key, process, .. }
        | E::NameUpdated { key, process, .. }
        | E::NameUnregistered { key, process, .. } => {
            take(Subject::Key(key));
            take(Subject::Scope(&key.scope));
            take(Subject::Process(*process));
        }
        E::ScopeClosed { scope, .. } => take(Subject::Scope(scope)),
        E::NameRefused {
            key,
            process,
            holder: other,
            ..
        }
        | E::ConflictLost {
            key,
            winner: process,
            loser: other,
            ..
        } => {
            take(Subject::Key(key));
            take(Subject::Process(*process));
            take(Subject::Process(*other));
        }
        E::ResolverFailed { key, .. } => take(Subject::Key(key)),
        E::PeerSynced { peer, .. } | E::PeerDropped { peer, .. } => take(Subject::Node(*peer)),
        E::RegistryStarted { .. }
        | E::ScopeOpened { .. }
        | E::WatcherResynced { .. }
        | E::BackendSwitched { .. }
        | E::SwitchRefused { .. }
        | E::BackendHealthChanged { .. } => {}
    }
}

fn failure<'a>(event: &'a FailureEvent, take: &mut impl FnMut(Subject<'a>)) {
    match event {
        FailureEvent::Delivered {
            failure, process, ..
        } => {
            take(Subject::Failure(*failure));
            if let Some(process) = process {
                take(Subject::Process(*process));
            }
        }
        FailureEvent::Settled { failure, .. } | FailureEvent::Dropped { failure, .. } => {
            take(Subject::Failure(*failure));
        }
        FailureEvent::Incident { failure, what, .. } => {
            let named = super::mentions::words(what).take(WORDS_MAX);
            for word in named.filter(|word| word.contains('.')) {
                if let Some((record::Subject::Process(process), _)) =
                    record::Subject::parse_first(word)
                {
                    take(Subject::Process(process));
                }
            }
            if let Some(failure) = failure {
                take(Subject::Failure(*failure));
            }
        }
    }
}

const fn member(event: &MembershipEvent) -> NodeId {
    match event {
        MembershipEvent::MemberUp { member }
        | MembershipEvent::MemberSuspected { member }
        | MembershipEvent::MemberRefuted { member }
        | MembershipEvent::MemberDown { member }
        | MembershipEvent::MemberLeft { member }
        | MembershipEvent::IdentityRenewed { member, .. }
        | MembershipEvent::Departed { member } => member.node,
        MembershipEvent::ForeignCluster { peer } => *peer,
    }
}

/// Calls `take` with each subject of a coordination event.
pub(super) fn coordination<'a>(event: &'a CoordinationEvent, take: &mut impl FnMut(Subject<'a>)) {
    match event {
        CoordinationEvent::Session(event) => match event {
            SessionEvent::Opened {
                session, process, ..
            } => {
                take(Subject::Session(session.0));
                take(Subject::Process(*process));
            }
            SessionEvent::Ended { session, .. } | SessionEvent::Removed { session } => {
                take(Subject::Session(session.0));
            }
        },
        CoordinationEvent::Lock(event) => lock(event, take),
        CoordinationEvent::Election(event) => election(event, take),
        CoordinationEvent::Barrier(event) => barrier(event, take),
        CoordinationEvent::Counter(event) => {
            let (CounterEvent::Added { counter, .. }
            | CounterEvent::Stored { counter, .. }
            | CounterEvent::Loaded { counter, .. }
            | CounterEvent::Unknown { counter, .. }
            | CounterEvent::Refused { counter, .. }) = event;
            take(Subject::Named(Kind::Counter, counter));
        }
        CoordinationEvent::Consensus(event) => {
            let (ConsensusEvent::Proposed { instance, value }
            | ConsensusEvent::Committed {
                instance, value, ..
            }
            | ConsensusEvent::Aborted {
                instance, value, ..
            }
            | ConsensusEvent::TimedOut {
                instance, value, ..
            }) = event;
            take(Subject::Named(Kind::Consensus, instance));
            take(Subject::Named(Kind::Text, value));
        }
    }
}

#[rustfmt::skip]
fn lock<'a>(event: &'a LockEvent, take: &mut impl FnMut(Subject<'a>)) {
    use LockEvent as E;
    let (lock, session, token) = match event {
        E::Requested { lock, session, .. } | E::Refused { lock, session, .. } => {
            (lock, session, None)
        }
        E::Queued { lock, session, token, .. }
        | E::Granted { lock, session, token, .. }
        | E::Downgraded { lock, session, token, .. }
        | E::RevocationRequested { lock, session, token, .. }
        | E::Released { lock, session, token, .. }
        | E::Lost { lock, session, token, .. } => (lock, session, Some(*token)),
        E::Withdrawn { lock, session, token, .. }
        | E::Removed { lock, session, token } => (lock, session, *token),
    };
    take(Subject::Named(Kind::Lock, lock));
    take(Subject::Session(session.0));
    if let Some(token) = token {
        take(Subject::Token(lock, token.0.0));
    }
}

#[rustfmt::skip]
fn election<'a>(event: &'a ElectionEvent, take: &mut impl FnMut(Subject<'a>)) {
    use ElectionEvent as E;
    let (election, session, term) = match event {
        E::Campaigned { election, session, term, .. }
        | E::Elected { election, session, term, .. }
        | E::Resumed { election, session, term }
        | E::Proclaimed { election, session, term }
        | E::Resigned { election, session, term, .. }
        | E::Lost { election, session, term, .. } => (election, Some(session), Some(*term)),
        E::Refused { election, session, .. } => (election, Some(session), None),
        E::Withdrawn { election, session, term }
        | E::Removed { election, session, term } => (election, Some(session), *term),
        E::Observed { election, term, observer, .. } => {
            take(Subject::Observer(*observer));
            (election, None, *term)
        }
    };
    take(Subject::Named(Kind::Election, election));
    if let Some(session) = session {
        take(Subject::Session(session.0));
    }
    if let Some(term) = term {
        take(Subject::Token(election, term.0.0));
    }
}

#[rustfmt::skip]
fn barrier<'a>(event: &'a BarrierEvent, take: &mut impl FnMut(Subject<'a>)) {
    use BarrierEvent as E;
    let (barrier, session, generation) = match event {
        E::Held { barrier, session, generation }
        | E::Arrived { barrier, session, generation, .. }
        | E::Passed { barrier, session, generation }
        | E::Left { barrier, session, generation } => (barrier, Some(session), Some(*generation)),
        E::Withdrawn { barrier, session, generation } => (barrier, Some(session), *generation),
        E::Lifted { barrier, generation }
        | E::Reset { barrier, generation } => (barrier, None, Some(*generation)),
        E::Refused { barrier, session, .. } => (barrier, Some(session), None),
    };
    take(Subject::Named(Kind::Barrier, barrier));
    if let Some(session) = session {
        take(Subject::Session(session.0));
    }
    if let Some(generation) = generation {
        take(Subject::Generation(barrier, generation.0));
    }
}
