//! One sample of each event, for tests.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast::Label;
use steadfast::coordination::{FencingToken, LockKind, LossCause, SessionEnd};
use steadfast::event::{
    BarrierEvent, BootEvent, ConsensusEvent, CoordinationEvent, CounterEvent, ElectionEvent, Event,
    FailureEvent, HealthStatus, LockEvent, LogEntry, LogPosition, MembershipEvent, ProcessEvent,
    RegistryEvent, SessionEvent, StoreEvent, SupervisionEvent,
};
use steadfast::failure::{FailureId, Settlement, Severity};
use steadfast::membership::Member;
use steadfast::process::{ExitReason, ProcessId};
use steadfast::registry::{Cause, Keys, Metadata, RegistryKey, Rule};
use steadfast::runtime::{FileName, Incarnation, NodeId, Port, StorageOperation};
use steadfast::store::{LeaseId, Revision};
use steadfast::supervision::{AutoShutdown, Restart, ShutdownPolicy, Strategy};

use crate::fault::{Delay, Fault, Target};
use crate::trace::fixture::{pid, spawned};
use crate::trace::{
    DiskEvent, DropCause, FaultEvent, MessageId, NetEvent, NodeEvent, Phase, Record, RunEvent,
    TaskEvent, TaskId, TraceEvent,
};

pub(super) const N1: NodeId = NodeId(1);
pub(super) const FIRST: Incarnation = Incarnation(1);
const SESSION: LeaseId = LeaseId(7);
const TOKEN: FencingToken = FencingToken(Revision(12));
const TIME: Duration = Duration::from_millis(1_500);

pub(super) fn process(local: u64) -> ProcessId {
    pid(1, local)
}

pub(super) fn exited(local: u64, reason: ExitReason) -> TraceEvent {
    TraceEvent::Core(Event::Process(ProcessEvent::Exited {
        process: process(local),
        reason,
    }))
}

pub(super) fn supervision(event: SupervisionEvent) -> TraceEvent {
    TraceEvent::Core(Event::Supervision(event))
}

fn core<E>(events: impl IntoIterator<Item = E>, domain: fn(E) -> Event) -> Vec<TraceEvent> {
    let events = events.into_iter().map(domain);
    events.map(TraceEvent::Core).collect()
}

/// Builds a trace with events 1.5 ms apart. Run and fault events have no node.
pub(super) fn trace(events: Vec<TraceEvent>) -> Vec<Record> {
    let record = |(index, event)| Record {
        index: index as u64,
        time: 1_500_000 * index as u64,
        node: match event {
            TraceEvent::Run(_) | TraceEvent::Fault(_) => None,
            TraceEvent::Core(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_) => Some(N1),
        },
        event,
    };
    events.into_iter().enumerate().map(record).collect()
}

#[rustfmt::skip]
fn supervisor_events() -> Vec<TraceEvent> {
    use SupervisionEvent as E;
    let supervisor = process(1);
    let child = || "worker".into();
    let started = |dynamic| E::SupervisorStarted {
        supervisor,
        strategy: Strategy::OneForOne,
        intensity: 3,
        period: Duration::from_secs(5),
        auto_shutdown: AutoShutdown::Never,
        dynamic,
    };
    let events = vec![
        started(false),
        started(true),
        E::SupervisorReconfigured {
            supervisor,
            strategy: Strategy::OneForAll,
            intensity: 1,
            period: Duration::from_secs(1),
            auto_shutdown: AutoShutdown::AllSignificant,
        },
        E::IntensityExceeded { supervisor, child: child(), in_window: 4 },
        E::AutoShutdown { supervisor, child: child() },
        E::SupervisorStopping { supervisor, reason: ExitReason::SHUTDOWN },
        E::SupervisorStopped { supervisor },
    ];
    events.into_iter().map(supervision).collect()
}

#[rustfmt::skip]
fn child_events() -> Vec<TraceEvent> {
    use SupervisionEvent as E;
    let supervisor = process(1);
    let process = process(2);
    let child = || "worker".into();
    let events = vec![
        E::ChildAdded {
            supervisor,
            child: child(),
            index: 0,
            restart: Restart::Transient,
            shutdown: ShutdownPolicy::Brutal,
            significant: false,
        },
        E::ChildRemoved { supervisor, child: child() },
        E::ChildStarted { supervisor, child: child(), process, starts: 2 },
        E::ChildStartFailed { supervisor, child: child(), reason: ExitReason::failed("no disk") },
        E::ChildIgnored { supervisor, child: child() },
        E::ChildExited {
            supervisor,
            child: child(),
            process,
            reason: ExitReason::SHUTDOWN,
            expected: true,
        },
        E::RestartScheduled { supervisor, child: child(), delay: Duration::ZERO, in_window: 2 },
        E::RestartCancelled { supervisor, child: child() },
        E::ChildStopping {
            supervisor,
            child: child(),
            process,
            shutdown: ShutdownPolicy::Infinite,
        },
        E::ChildKilled { supervisor, child: child(), process },
        E::ChildLimitExceeded { supervisor, child: child(), in_window: 4 },
    ];
    events.into_iter().map(supervision).collect()
}

#[rustfmt::skip]
fn boot_events() -> Vec<TraceEvent> {
    let events = vec![
        BootEvent::Planned { order: vec!["store".into(), "api".into()] },
        BootEvent::PhaseStarted { phase: "storage".into() },
        BootEvent::ServiceStarted { service: "store".into(), process: process(2) },
        BootEvent::ServiceStopped { service: "store".into() },
        BootEvent::DependentRestarted { service: "api".into(), dependency: "store".into() },
        BootEvent::HealthChanged {
            service: "api".into(),
            from: HealthStatus::Healthy,
            to: HealthStatus::Degraded,
            detail: "slow".into(),
        },
        BootEvent::Completed,
        BootEvent::Failed { service: "api".into(), reason: ExitReason::Killed },
    ];
    core(events, Event::Boot)
}

#[rustfmt::skip]
fn name_events() -> Vec<RegistryEvent> {
    use RegistryEvent as E;
    let registry = || "names".into();
    let key = || RegistryKey::new("agents", "planner");
    let conflict = Cause::Conflict { winner: process(1), rule: Rule::Earlier };
    let causes = [
        Cause::Unregistered,
        Cause::Exited,
        Cause::NodeGone,
        conflict,
        Cause::ScopeClosed,
    ];
    let registered = |metadata| E::NameRegistered {
        registry: registry(),
        key: key(),
        process: process(2),
        metadata,
        revision: 7,
    };
    let mut events = vec![
        registered(Metadata::new()),
        registered(Metadata::new().with("tier", 2)),
        E::NameUpdated {
            registry: registry(),
            key: key(),
            process: process(2),
            metadata: Metadata::new().with("tier", 3),
            revision: 8,
        },
        E::NameRefused {
            registry: registry(),
            key: key(),
            process: process(1),
            holder: process(2),
        },
        E::ConflictLost {
            registry: registry(),
            key: key(),
            winner: process(1),
            loser: process(2),
            rule: Rule::Identity,
        },
        E::ResolverFailed { registry: registry(), key: key(), what: "index out of bounds".into() },
    ];
    events.extend(causes.map(|cause| E::NameUnregistered {
        registry: registry(),
        key: key(),
        process: process(2),
        revision: 8,
        cause,
    }));
    events
}

#[rustfmt::skip]
fn backend_events() -> Vec<RegistryEvent> {
    use RegistryEvent as E;
    let registry = || "names".into();
    let peer = NodeId(2);
    let peer_incarnation = Incarnation(1);
    vec![
        E::RegistryStarted { registry: registry(), backend: "memory".into() },
        E::ScopeOpened { registry: registry(), scope: "agents".into(), keys: Keys::Unique },
        E::ScopeClosed { registry: registry(), scope: "agents".into() },
        E::PeerSynced { registry: registry(), peer, peer_incarnation, entries: 5 },
        E::PeerDropped { registry: registry(), peer, peer_incarnation, entries: 5 },
        E::WatcherResynced { registry: registry(), missed: 3 },
        E::BackendSwitched {
            registry: registry(),
            from: "memory".into(),
            to: "partitioned".into(),
            entries: 5,
        },
        E::SwitchRefused {
            registry: registry(),
            from: "memory".into(),
            to: "replicated".into(),
            why: "it is not up".into(),
        },
        E::BackendHealthChanged {
            registry: registry(),
            backend: "memory".into(),
            from: HealthStatus::Healthy,
            to: HealthStatus::Degraded,
            detail: "nearly full".into(),
        },
    ]
}

fn name() -> Label {
    "leader".into()
}

fn coordination_events() -> Vec<TraceEvent> {
    use CoordinationEvent as E;
    let mut events = Vec::from_iter(session_events().into_iter().map(E::Session));
    events.extend(lock_events().into_iter().map(E::Lock));
    events.extend(election_events().into_iter().map(E::Election));
    events.extend(barrier_events().into_iter().map(E::Barrier));
    events.extend(counter_events().into_iter().map(E::Counter));
    events.extend(consensus_events().into_iter().map(E::Consensus));
    core(events, Event::Coordination)
}

#[rustfmt::skip]
fn session_events() -> Vec<SessionEvent> {
    let mut events = vec![SessionEvent::Opened {
        session: SESSION,
        process: process(2),
        coordinator: "coordination".into(),
        ttl: TIME,
    }];
    let ends = [
        SessionEnd::Lapsed,
        SessionEnd::Gone,
        SessionEnd::Closed,
        SessionEnd::Orphaned,
    ];
    events.extend(ends.map(|end| SessionEvent::Ended { session: SESSION, end }));
    events.push(SessionEvent::Removed { session: SESSION });
    events
}

#[rustfmt::skip]
fn lock_events() -> Vec<LockEvent> {
    use LockEvent as E;
    let session = SESSION;
    let token = TOKEN;
    let kind = LockKind::Mutex;
    let mut events = request_events();
    events.extend([None, Some(token)].map(|token| E::Withdrawn {
        lock: name(),
        kind,
        session,
        token,
    }));
    events.extend([None, Some(token)].map(|token| E::Removed { lock: name(), session, token }));
    let causes = [LossCause::Session(SessionEnd::Lapsed), LossCause::Removed];
    events.extend(causes.map(|cause| E::Lost {
        lock: name(),
        kind,
        session,
        token,
        held: TIME,
        cause,
    }));
    events
}

#[rustfmt::skip]
fn request_events() -> Vec<LockEvent> {
    use LockEvent as E;
    let session = SESSION;
    let token = TOKEN;
    let kinds = [
        LockKind::Mutex,
        LockKind::Read,
        LockKind::Write,
        LockKind::Semaphore { permits: 2, capacity: 5 },
    ];
    let kind = LockKind::Mutex;
    let mut events = Vec::from(kinds.map(|kind| E::Requested { lock: name(), kind, session }));
    events.extend([
        E::Queued { lock: name(), kind, session, token, ahead: 2 },
        E::Granted { lock: name(), kind, session, token, waited: TIME, queue: 3 },
        E::Refused { lock: name(), kind, session, why: "locked".into() },
        E::Downgraded { lock: name(), kind: LockKind::Read, session, token },
        E::RevocationRequested { lock: name(), kind, session, token },
        E::Released { lock: name(), kind, session, token, held: TIME },
    ]);
    events
}

#[rustfmt::skip]
fn election_events() -> Vec<ElectionEvent> {
    use ElectionEvent as E;
    let session = SESSION;
    let term = TOKEN;
    let mut events = vec![
        E::Campaigned { election: name(), session, term, ahead: 1 },
        E::Elected { election: name(), session, term, waited: TIME },
        E::Resumed { election: name(), session, term },
        E::Proclaimed { election: name(), session, term },
        E::Refused { election: name(), session, why: "no answer".into() },
        E::Resigned { election: name(), session, term, led: TIME },
        E::Lost { election: name(), session, term, led: TIME, cause: LossCause::Removed },
    ];
    for term in [None, Some(term)] {
        let election = name();
        events.extend([
            E::Withdrawn { election: election.clone(), session, term },
            E::Removed { election: election.clone(), session, term },
            E::Observed { election, observer: 1, term, revision: Revision(20) },
        ]);
    }
    events
}

#[rustfmt::skip]
fn barrier_events() -> Vec<BarrierEvent> {
    use BarrierEvent as E;
    let session = SESSION;
    let generation = Revision(9);
    let mut events = vec![
        E::Held { barrier: name(), session, generation },
        E::Lifted { barrier: name(), generation },
        E::Arrived { barrier: name(), session, generation, arrived: 2, expected: 3 },
        E::Passed { barrier: name(), session, generation },
        E::Left { barrier: name(), session, generation },
        E::Reset { barrier: name(), generation },
        E::Refused { barrier: name(), session, why: "3 are expected, not 4".into() },
    ];
    events.extend([None, Some(generation)].map(|generation| E::Withdrawn {
        barrier: name(),
        session,
        generation,
    }));
    events
}

#[rustfmt::skip]
fn counter_events() -> Vec<CounterEvent> {
    use CounterEvent as E;
    let counter = name;
    let revision = Revision(30);
    let mut events = vec![
        E::Added { counter: counter(), by: -2, value: 40, revision },
        E::Loaded { counter: counter(), value: 40, revision },
        E::Unknown { counter: counter(), by: 1 },
        E::Refused { counter: counter(), why: "it would overflow".into() },
    ];
    events.extend([None, Some(40)].map(|from| E::Stored {
        counter: counter(),
        from,
        to: 50,
        revision,
    }));
    events
}

#[rustfmt::skip]
fn consensus_events() -> Vec<ConsensusEvent> {
    use ConsensusEvent as E;
    vec![
        E::Proposed { instance: name(), value: "blue".into() },
        E::Committed { instance: name(), value: "green".into(), index: Revision(31), took: TIME },
        E::Aborted { instance: name(), value: "blue".into(), why: "refused".into() },
        E::TimedOut { instance: name(), value: "blue".into(), waited: TIME, pending: true },
        E::TimedOut { instance: name(), value: "blue".into(), waited: TIME, pending: false },
    ]
}

const fn at(index: u64) -> LogPosition {
    LogPosition {
        term: 2,
        leader: NodeId(1),
        index,
    }
}

fn entry(index: u64, voters: Option<&[&[u32]]>) -> LogEntry {
    let set = |set: &[u32]| set.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
    LogEntry {
        at: at(index),
        content: 7,
        voters: voters.map(|sets| sets.iter().map(|nodes| set(nodes)).collect()),
    }
}

#[rustfmt::skip]
fn store_events() -> Vec<TraceEvent> {
    let store = || "store".into();
    let stored = |entries| StoreEvent::Stored { store: store(), entries };
    let opened = |snapshot, entries| StoreEvent::Opened {
        store: store(),
        term: 2,
        snapshot,
        entries,
    };
    let applied = |since| StoreEvent::Applied { store: store(), since, last: at(7) };
    let all = [
        opened(None, Vec::new()),
        opened(Some(at(4)), vec![entry(5, None), entry(6, None)]),
        StoreEvent::Voted { store: store(), term: 3, candidate: NodeId(2) },
        StoreEvent::Led { store: store(), term: 3 },
        stored(vec![entry(7, Some(&[&[1, 2, 3], &[2, 3, 4]]))]),
        stored(vec![
            entry(7, None),
            entry(8, Some(&[&[1]])),
            entry(9, None),
        ]),
        StoreEvent::Truncated { store: store(), since: 7 },
        StoreEvent::Installed { store: store(), last: at(9) },
        applied(7),
        applied(5),
    ];
    core(all, Event::Store)
}

#[rustfmt::skip]
fn failure_events() -> Vec<TraceEvent> {
    let failure = FailureId { node: N1, incarnation: FIRST, ordinal: 7 };
    let delivered = |process| FailureEvent::Delivered {
        failure,
        process,
        what: "n2 is unreachable".into(),
    };
    let settled = |how| FailureEvent::Settled { failure, how };
    let incident = |severity, failure| FailureEvent::Incident {
        severity,
        failure,
        what: "n2 is unreachable".into(),
    };
    let events = vec![
        delivered(None),
        delivered(Some(process(2))),
        settled(Settlement::Returned),
        settled(Settlement::Escalated),
        settled(Settlement::Reported),
        settled(Settlement::EndedWithHolder),
        FailureEvent::Dropped { failure, what: "n2 is unreachable".into() },
        incident(Severity::Warning, Some(failure)),
        incident(Severity::Error, None),
    ];
    core(events, Event::Failure)
}

#[rustfmt::skip]
fn membership_events() -> Vec<TraceEvent> {
    use MembershipEvent as E;
    let member = Member { node: NodeId(2), incarnation: Incarnation(3) };
    let own = Member { node: N1, incarnation: FIRST };
    let events = vec![
        E::MemberUp { member },
        E::MemberSuspected { member },
        E::MemberRefuted { member },
        E::MemberDown { member },
        E::MemberLeft { member },
        E::IdentityRenewed { member: own, generation: 2 },
        E::Departed { member: own },
        E::ForeignCluster { peer: NodeId(2) },
    ];
    core(events, Event::Membership)
}

#[rustfmt::skip]
fn node_and_run_events() -> Vec<TraceEvent> {
    let node = [
        NodeEvent::Started { incarnation: FIRST },
        NodeEvent::Crashed { incarnation: FIRST, wiped: false },
        NodeEvent::Crashed { incarnation: FIRST, wiped: true },
        NodeEvent::Paused,
        NodeEvent::Resumed,
        NodeEvent::Stopping { incarnation: FIRST },
        NodeEvent::Stopped { incarnation: FIRST, orderly: true },
        NodeEvent::Stopped { incarnation: FIRST, orderly: false },
    ];
    let phases = [Phase::Boot, Phase::Safety, Phase::Liveness, Phase::Stop];
    let run = phases
        .into_iter()
        .map(|phase| RunEvent::PhaseStarted { phase })
        .chain([
            RunEvent::CoreHealed { core: vec![NodeId(1), NodeId(3)] },
            RunEvent::Note { text: "put x\t1".into() },
            RunEvent::Finished,
        ]);
    let run = run.map(TraceEvent::Run);
    node.into_iter().map(TraceEvent::Node).chain(run).collect()
}

#[rustfmt::skip]
fn net_events() -> Vec<TraceEvent> {
    let message = MessageId { from: N1, to: NodeId(2), ordinal: 7 };
    let causes = [
        DropCause::Lost,
        DropCause::Cut,
        DropCause::CutInFlight,
        DropCause::NodeDown,
        DropCause::PortClosed,
        DropCause::InboxFull,
    ];
    let dropped = causes
        .into_iter()
        .map(|cause| NetEvent::Dropped { message, cause });
    [
        NetEvent::Sent { message, port: Port(9), len: 64, hash: 0xbeef },
        NetEvent::Delivered { message, copy: 0 },
        NetEvent::Delivered { message, copy: 1 },
        NetEvent::Refused { message },
    ]
    .into_iter()
    .chain(dropped)
    .map(TraceEvent::Net)
    .collect()
}

#[rustfmt::skip]
fn other_events() -> Vec<TraceEvent> {
    let task = |ordinal| TaskId { node: N1, incarnation: FIRST, ordinal };
    let spawn = |ordinal, owner: Option<u64>| {
        TraceEvent::Task(TaskEvent::Spawned {
            task: task(ordinal),
            owner: owner.map(task),
            name: "pump".into(),
            place: "src/pump.rs:12".into(),
        })
    };
    let operation = StorageOperation::Append;
    vec![
        spawn(1, None),
        spawn(2, Some(1)),
        TraceEvent::Task(TaskEvent::Ended { task: task(2), end: "panicked: boom".into() }),
        TraceEvent::Task(TaskEvent::Foreign { count: 3 }),
        TraceEvent::Disk(DiskEvent::Done { operation, file: "log/0".into(), len: 64 }),
        TraceEvent::Disk(DiskEvent::Failed {
            operation,
            file: "log/0".into(),
            reason: "the disk is full".into(),
        }),
        TraceEvent::Disk(DiskEvent::Lost {
            file: FileName::new("log/0").unwrap(),
            len: 32,
            torn: true,
        }),
    ]
}

#[rustfmt::skip]
fn fault_events() -> Vec<TraceEvent> {
    let n2 = NodeId(2);
    let n3 = NodeId(3);
    let short = Duration::from_millis(1);
    let long = Duration::from_millis(20);
    let probability = 0.25;
    let fired = [
        (Fault::Drop { probability }, Target::All),
        (Fault::Delay(Delay::Uniform { min: short, max: long }), Target::Node(N1)),
        (Fault::Delay(Delay::Exponential { mean: long }), Target::Link { from: N1, to: n2 }),
        (
            Fault::Delay(Delay::Bimodal { fast: short, slow: long, slow_probability: 0.01 }),
            Target::OneWay { from: vec![N1, n2], to: vec![n3] },
        ),
        (Fault::Duplicate { probability }, Target::All),
        (Fault::Reorder { probability, window: long }, Target::All),
        (Fault::Hold, Target::All),
        (Fault::Cut { in_flight: true }, Target::Between { left: vec![N1], right: vec![n2, n3] }),
        (Fault::Cut { in_flight: false }, Target::All),
        (Fault::Crash { wipe_disk: true }, Target::Node(N1)),
        (Fault::Pause, Target::Node(N1)),
        (Fault::Slow { factor: 2.5 }, Target::Node(N1)),
        (Fault::ClockOffset { offset_ms: -500 }, Target::Node(N1)),
        (Fault::ClockDrift { rate_ppm: 200 }, Target::Node(N1)),
        (Fault::TornTail, Target::Node(N1)),
        (Fault::DiskError { probability }, Target::Node(N1)),
        (Fault::DiskFull, Target::Node(N1)),
    ];
    let mut events = vec![TraceEvent::Fault(FaultEvent::Armed { episode: 0 })];
    for (episode, (fault, target)) in (0..).zip(fired) {
        events.push(TraceEvent::Fault(FaultEvent::Fired { episode, fault, target }));
    }
    events.push(TraceEvent::Fault(FaultEvent::Effective { episode: 0 }));
    events.push(TraceEvent::Fault(FaultEvent::Healed {
        episode: 0,
        after: Duration::from_millis(1_500),
    }));
    events
}

pub(super) fn every_event() -> Vec<Record> {
    let mut events = vec![
        spawned(1, None, "top"),
        spawned(2, Some(1), "top/worker"),
        exited(2, ExitReason::Normal),
        TraceEvent::Core(Event::Process(ProcessEvent::MessageDiscarded {
            process: process(2),
            discarded: 3,
        })),
    ];
    events.extend(supervisor_events());
    events.extend(child_events());
    events.extend(boot_events());
    events.extend(core(name_events(), Event::Registry));
    events.extend(core(backend_events(), Event::Registry));
    events.extend(coordination_events());
    events.extend(store_events());
    events.extend(failure_events());
    events.extend(membership_events());
    events.extend(node_and_run_events());
    events.extend(net_events());
    events.extend(other_events());
    events.extend(fault_events());
    trace(events)
}
