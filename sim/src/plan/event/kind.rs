//! Event kinds and their stable names.

use std::fmt;

use steadfast_base::event::{
    BarrierEvent, BootEvent, ConsensusEvent, CoordinationEvent, CounterEvent, ElectionEvent, Event,
    FailureEvent, LockEvent, MembershipEvent, ProcessEvent, RegistryEvent, SessionEvent,
    StoreEvent, SupervisionEvent,
};
use steadfast_base::runtime::StorageOperation;

use super::{DiskEvent, FaultEvent, NetEvent, NodeEvent, RunEvent, TaskEvent, TraceEvent};

/// The kind of a record's event, such as `store.led`.
///
/// Events that the library emits have the same name as in logs: the `event` field of the
/// corresponding `tracing` event.
///
/// ```
/// use steadfast_sim::trace::EventKind;
///
/// let kind = EventKind::named("store.led").expect("a store has leaders");
/// assert_eq!(kind.to_string(), "store.led");
/// assert!(EventKind::all().count() > 100);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventKind(pub(crate) Kind);

impl EventKind {
    /// Returns the kind of an event.
    #[must_use]
    pub const fn of(event: &TraceEvent) -> Self {
        Self(Kind::of(event))
    }

    /// Returns the kind with the given name, if any.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::all().find(|kind| kind.name() == name)
    }

    /// Returns the name of this kind.
    #[must_use]
    pub const fn name(self) -> &'static str {
        Kind::NAMES[self.0 as usize]
    }

    /// Returns all defined kinds.
    pub fn all() -> impl Iterator<Item = Self> + Clone {
        Kind::ALL.iter().copied().map(Self)
    }

    /// Returns the position of this kind in [all](Self::all).
    pub(crate) const fn index(self) -> usize {
        self.0 as usize
    }
}

/// A set of kinds, stored as a bit set for fast lookups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct KindSet([u64; 4]);

impl KindSet {
    /// All message events.
    pub(crate) const MESSAGES: Self = Self::from_kinds(&[
        Kind::MessageSent,
        Kind::MessageDelivered,
        Kind::MessageDropped,
        Kind::MessageRefused,
    ]);

    pub(crate) const fn from_kinds(kinds: &[Kind]) -> Self {
        let mut set = Self([0; 4]);
        let mut index = 0;
        while index < kinds.len() {
            let kind = kinds[index] as usize;
            set.0[kind / 64] |= 1 << (kind % 64);
            index += 1;
        }
        set
    }

    /// Returns the kind with the given name or, if `name` ends with a dot, all kinds with
    /// that prefix.
    pub(crate) fn named(name: &str) -> Self {
        let is_match = |kind: &EventKind| {
            if name.ends_with('.') {
                kind.name().starts_with(name)
            } else {
                kind.name() == name
            }
        };
        let kinds = EventKind::all().filter(is_match);
        kinds.fold(Self::default(), |set, kind| {
            set.union(Self::from_kinds(&[kind.0]))
        })
    }

    #[must_use]
    pub(crate) fn union(self, other: Self) -> Self {
        Self(std::array::from_fn(|index| self.0[index] | other.0[index]))
    }

    pub(crate) const fn contains(&self, kind: EventKind) -> bool {
        self.0[kind.index() / 64] >> (kind.index() % 64) & 1 == 1
    }

    pub(crate) fn intersects(&self, other: Self) -> bool {
        self.0
            .iter()
            .zip(other.0)
            .any(|(left, right)| left & right != 0)
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Debug for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Defines the mapping between names and events. It expands to an exhaustive `match`.
macro_rules! kinds {
    ($($kind:ident $name:literal = $event:pat,)*) => {
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub(crate) enum Kind { $($kind,)* }

        impl Kind {
            const ALL: &[Self] = &[$(Self::$kind,)*];
            const NAMES: &[&str] = &[$($name,)*];

            const fn of(event: &TraceEvent) -> Self {
                match event { $($event => Self::$kind,)* }
            }
        }
    };
}

// Abbreviations for the table below.
type T = TraceEvent;
type E = Event;
type C = CoordinationEvent;

#[rustfmt::skip]
kinds! {
    ProcessSpawned "process.spawned" = T::Core(E::Process(ProcessEvent::Spawned { .. })),
    ProcessExited "process.exited" = T::Core(E::Process(ProcessEvent::Exited { .. })),
    ProcessMessageDiscarded "process.message_discarded" = T::Core(E::Process(ProcessEvent::MessageDiscarded { .. })),
    SupervisorStarted "supervisor.started" = T::Core(E::Supervision(SupervisionEvent::SupervisorStarted { .. })),
    SupervisorReconfigured "supervisor.reconfigured" = T::Core(E::Supervision(SupervisionEvent::SupervisorReconfigured { .. })),
    SupervisorIntensityExceeded "supervisor.intensity_exceeded" = T::Core(E::Supervision(SupervisionEvent::IntensityExceeded { .. })),
    SupervisorAutoShutdown "supervisor.auto_shutdown" = T::Core(E::Supervision(SupervisionEvent::AutoShutdown { .. })),
    SupervisorStopping "supervisor.stopping" = T::Core(E::Supervision(SupervisionEvent::SupervisorStopping { .. })),
    SupervisorStopped "supervisor.stopped" = T::Core(E::Supervision(SupervisionEvent::SupervisorStopped { .. })),
    ChildAdded "child.added" = T::Core(E::Supervision(SupervisionEvent::ChildAdded { .. })),
    ChildRemoved "child.removed" = T::Core(E::Supervision(SupervisionEvent::ChildRemoved { .. })),
    ChildStarted "child.started" = T::Core(E::Supervision(SupervisionEvent::ChildStarted { .. })),
    ChildStartFailed "child.start_failed" = T::Core(E::Supervision(SupervisionEvent::ChildStartFailed { .. })),
    ChildIgnored "child.ignored" = T::Core(E::Supervision(SupervisionEvent::ChildIgnored { .. })),
    ChildExited "child.exited" = T::Core(E::Supervision(SupervisionEvent::ChildExited { .. })),
    ChildRestartScheduled "child.restart_scheduled" = T::Core(E::Supervision(SupervisionEvent::RestartScheduled { .. })),
    ChildRestartCancelled "child.restart_cancelled" = T::Core(E::Supervision(SupervisionEvent::RestartCancelled { .. })),
    ChildStopping "child.stopping" = T::Core(E::Supervision(SupervisionEvent::ChildStopping { .. })),
    ChildKilled "child.killed" = T::Core(E::Supervision(SupervisionEvent::ChildKilled { .. })),
    ChildLimitExceeded "child.limit_exceeded" = T::Core(E::Supervision(SupervisionEvent::ChildLimitExceeded { .. })),
    BootPlanned "boot.planned" = T::Core(E::Boot(BootEvent::Planned { .. })),
    BootPhaseStarted "boot.phase_started" = T::Core(E::Boot(BootEvent::PhaseStarted { .. })),
    BootServiceStarted "boot.service_started" = T::Core(E::Boot(BootEvent::ServiceStarted { .. })),
    BootServiceStopped "boot.service_stopped" = T::Core(E::Boot(BootEvent::ServiceStopped { .. })),
    BootDependentRestarted "boot.dependent_restarted" = T::Core(E::Boot(BootEvent::DependentRestarted { .. })),
    BootHealthChanged "boot.health_changed" = T::Core(E::Boot(BootEvent::HealthChanged { .. })),
    BootCompleted "boot.completed" = T::Core(E::Boot(BootEvent::Completed)),
    BootFailed "boot.failed" = T::Core(E::Boot(BootEvent::Failed { .. })),
    MemberUp "member.up" = T::Core(E::Membership(MembershipEvent::MemberUp { .. })),
    MemberSuspected "member.suspected" = T::Core(E::Membership(MembershipEvent::MemberSuspected { .. })),
    MemberRefuted "member.refuted" = T::Core(E::Membership(MembershipEvent::MemberRefuted { .. })),
    MemberDown "member.down" = T::Core(E::Membership(MembershipEvent::MemberDown { .. })),
    MemberLeft "member.left" = T::Core(E::Membership(MembershipEvent::MemberLeft { .. })),
    MembershipIdentityRenewed "membership.identity_renewed" = T::Core(E::Membership(MembershipEvent::IdentityRenewed { .. })),
    MembershipDeparted "membership.departed" = T::Core(E::Membership(MembershipEvent::Departed { .. })),
    MembershipForeignCluster "membership.foreign_cluster" = T::Core(E::Membership(MembershipEvent::ForeignCluster { .. })),
    RegistryStarted "registry.started" = T::Core(E::Registry(RegistryEvent::RegistryStarted { .. })),
    RegistryScopeOpened "registry.scope_opened" = T::Core(E::Registry(RegistryEvent::ScopeOpened { .. })),
    RegistryScopeClosed "registry.scope_closed" = T::Core(E::Registry(RegistryEvent::ScopeClosed { .. })),
    RegistryRegistered "registry.registered" = T::Core(E::Registry(RegistryEvent::NameRegistered { .. })),
    RegistryUpdated "registry.updated" = T::Core(E::Registry(RegistryEvent::NameUpdated { .. })),
    RegistryUnregistered "registry.unregistered" = T::Core(E::Registry(RegistryEvent::NameUnregistered { .. })),
    RegistryRefused "registry.refused" = T::Core(E::Registry(RegistryEvent::NameRefused { .. })),
    RegistryConflictLost "registry.conflict_lost" = T::Core(E::Registry(RegistryEvent::ConflictLost { .. })),
    RegistryResolverFailed "registry.resolver_failed" = T::Core(E::Registry(RegistryEvent::ResolverFailed { .. })),
    RegistryPeerSynced "registry.peer_synced" = T::Core(E::Registry(RegistryEvent::PeerSynced { .. })),
    RegistryPeerDropped "registry.peer_dropped" = T::Core(E::Registry(RegistryEvent::PeerDropped { .. })),
    RegistryWatcherResynced "registry.watcher_resynced" = T::Core(E::Registry(RegistryEvent::WatcherResynced { .. })),
    RegistryBackendSwitched "registry.backend_switched" = T::Core(E::Registry(RegistryEvent::BackendSwitched { .. })),
    RegistrySwitchRefused "registry.switch_refused" = T::Core(E::Registry(RegistryEvent::SwitchRefused { .. })),
    RegistryHealthChanged "registry.health_changed" = T::Core(E::Registry(RegistryEvent::BackendHealthChanged { .. })),
    SessionOpened "coordination.session.opened" = T::Core(E::Coordination(C::Session(SessionEvent::Opened { .. }))),
    SessionEnded "coordination.session.ended" = T::Core(E::Coordination(C::Session(SessionEvent::Ended { .. }))),
    SessionRemoved "coordination.session.removed" = T::Core(E::Coordination(C::Session(SessionEvent::Removed { .. }))),
    LockRequest "coordination.lock.request" = T::Core(E::Coordination(C::Lock(LockEvent::Requested { .. }))),
    LockQueued "coordination.lock.queued" = T::Core(E::Coordination(C::Lock(LockEvent::Queued { .. }))),
    LockAcquired "coordination.lock.acquired" = T::Core(E::Coordination(C::Lock(LockEvent::Granted { .. }))),
    LockErrors "coordination.lock.errors" = T::Core(E::Coordination(C::Lock(LockEvent::Refused { .. }))),
    LockWithdrawn "coordination.lock.withdrawn" = T::Core(E::Coordination(C::Lock(LockEvent::Withdrawn { .. }))),
    LockDowngraded "coordination.lock.downgraded" = T::Core(E::Coordination(C::Lock(LockEvent::Downgraded { .. }))),
    LockRevocationRequested "coordination.lock.revocation_requested" = T::Core(E::Coordination(C::Lock(LockEvent::RevocationRequested { .. }))),
    LockReleased "coordination.lock.released" = T::Core(E::Coordination(C::Lock(LockEvent::Released { .. }))),
    LockLost "coordination.lock.lost" = T::Core(E::Coordination(C::Lock(LockEvent::Lost { .. }))),
    LockRemoved "coordination.lock.removed" = T::Core(E::Coordination(C::Lock(LockEvent::Removed { .. }))),
    ElectionStart "coordination.election.start" = T::Core(E::Coordination(C::Election(ElectionEvent::Campaigned { .. }))),
    ElectionElected "coordination.election.elected" = T::Core(E::Coordination(C::Election(ElectionEvent::Elected { .. }))),
    ElectionResumed "coordination.election.resumed" = T::Core(E::Coordination(C::Election(ElectionEvent::Resumed { .. }))),
    ElectionProclaimed "coordination.election.proclaimed" = T::Core(E::Coordination(C::Election(ElectionEvent::Proclaimed { .. }))),
    ElectionErrors "coordination.election.errors" = T::Core(E::Coordination(C::Election(ElectionEvent::Refused { .. }))),
    ElectionWithdrawn "coordination.election.withdrawn" = T::Core(E::Coordination(C::Election(ElectionEvent::Withdrawn { .. }))),
    ElectionResigned "coordination.election.resigned" = T::Core(E::Coordination(C::Election(ElectionEvent::Resigned { .. }))),
    ElectionLost "coordination.election.lost" = T::Core(E::Coordination(C::Election(ElectionEvent::Lost { .. }))),
    ElectionRemoved "coordination.election.removed" = T::Core(E::Coordination(C::Election(ElectionEvent::Removed { .. }))),
    ElectionLeaderChanged "coordination.election.leader_changed" = T::Core(E::Coordination(C::Election(ElectionEvent::Observed { .. }))),
    BarrierHeld "coordination.barrier.held" = T::Core(E::Coordination(C::Barrier(BarrierEvent::Held { .. }))),
    BarrierLifted "coordination.barrier.lifted" = T::Core(E::Coordination(C::Barrier(BarrierEvent::Lifted { .. }))),
    BarrierWait "coordination.barrier.wait" = T::Core(E::Coordination(C::Barrier(BarrierEvent::Arrived { .. }))),
    BarrierPassed "coordination.barrier.passed" = T::Core(E::Coordination(C::Barrier(BarrierEvent::Passed { .. }))),
    BarrierLeft "coordination.barrier.left" = T::Core(E::Coordination(C::Barrier(BarrierEvent::Left { .. }))),
    BarrierWithdrawn "coordination.barrier.withdrawn" = T::Core(E::Coordination(C::Barrier(BarrierEvent::Withdrawn { .. }))),
    BarrierReset "coordination.barrier.reset" = T::Core(E::Coordination(C::Barrier(BarrierEvent::Reset { .. }))),
    BarrierErrors "coordination.barrier.errors" = T::Core(E::Coordination(C::Barrier(BarrierEvent::Refused { .. }))),
    CounterIncrement "coordination.counter.increment" = T::Core(E::Coordination(C::Counter(CounterEvent::Added { .. }))),
    CounterStored "coordination.counter.stored" = T::Core(E::Coordination(C::Counter(CounterEvent::Stored { .. }))),
    CounterLoaded "coordination.counter.loaded" = T::Core(E::Coordination(C::Counter(CounterEvent::Loaded { .. }))),
    CounterUnknown "coordination.counter.unknown" = T::Core(E::Coordination(C::Counter(CounterEvent::Unknown { .. }))),
    CounterErrors "coordination.counter.errors" = T::Core(E::Coordination(C::Counter(CounterEvent::Refused { .. }))),
    ConsensusStart "coordination.consensus.start" = T::Core(E::Coordination(C::Consensus(ConsensusEvent::Proposed { .. }))),
    ConsensusCommitted "coordination.consensus.committed" = T::Core(E::Coordination(C::Consensus(ConsensusEvent::Committed { .. }))),
    ConsensusErrors "coordination.consensus.errors" = T::Core(E::Coordination(C::Consensus(ConsensusEvent::Aborted { .. }))),
    ConsensusTimedOut "coordination.consensus.timed_out" = T::Core(E::Coordination(C::Consensus(ConsensusEvent::TimedOut { .. }))),
    StoreOpened "store.opened" = T::Core(E::Store(StoreEvent::Opened { .. })),
    StoreVoted "store.voted" = T::Core(E::Store(StoreEvent::Voted { .. })),
    StoreLed "store.led" = T::Core(E::Store(StoreEvent::Led { .. })),
    StoreStored "store.stored" = T::Core(E::Store(StoreEvent::Stored { .. })),
    StoreTruncated "store.truncated" = T::Core(E::Store(StoreEvent::Truncated { .. })),
    StoreInstalled "store.installed" = T::Core(E::Store(StoreEvent::Installed { .. })),
    StoreApplied "store.applied" = T::Core(E::Store(StoreEvent::Applied { .. })),
    FailureDelivered "failure.delivered" = T::Core(E::Failure(FailureEvent::Delivered { .. })),
    FailureSettled "failure.settled" = T::Core(E::Failure(FailureEvent::Settled { .. })),
    FailureDropped "failure.dropped" = T::Core(E::Failure(FailureEvent::Dropped { .. })),
    FailureIncident "failure.incident" = T::Core(E::Failure(FailureEvent::Incident { .. })),
    RunPhase "run.phase" = T::Run(RunEvent::PhaseStarted { .. }),
    RunHealed "run.healed" = T::Run(RunEvent::CoreHealed { .. }),
    Note "note" = T::Run(RunEvent::Note { .. }),
    RunFinished "run.finished" = T::Run(RunEvent::Finished),
    NodeStarted "node.started" = T::Node(NodeEvent::Started { .. }),
    NodeCrashed "node.crashed" = T::Node(NodeEvent::Crashed { .. }),
    NodePaused "node.paused" = T::Node(NodeEvent::Paused),
    NodeResumed "node.resumed" = T::Node(NodeEvent::Resumed),
    NodeStopping "node.stopping" = T::Node(NodeEvent::Stopping { .. }),
    NodeStopped "node.stopped" = T::Node(NodeEvent::Stopped { .. }),
    TaskSpawned "task.spawned" = T::Task(TaskEvent::Spawned { .. }),
    TaskEnded "task.ended" = T::Task(TaskEvent::Ended { .. }),
    TaskForeign "task.foreign" = T::Task(TaskEvent::Foreign { .. }),
    MessageSent "message.sent" = T::Net(NetEvent::Sent { .. }),
    MessageDelivered "message.delivered" = T::Net(NetEvent::Delivered { .. }),
    MessageDropped "message.dropped" = T::Net(NetEvent::Dropped { .. }),
    MessageRefused "message.refused" = T::Net(NetEvent::Refused { .. }),
    DiskRead "disk.read" = T::Disk(DiskEvent::Done { operation: StorageOperation::Read, .. }),
    DiskAppend "disk.append" = T::Disk(DiskEvent::Done { operation: StorageOperation::Append, .. }),
    DiskReplace "disk.replace" = T::Disk(DiskEvent::Done { operation: StorageOperation::Replace, .. }),
    DiskSync "disk.sync" = T::Disk(DiskEvent::Done { operation: StorageOperation::Sync, .. }),
    DiskList "disk.list" = T::Disk(DiskEvent::Done { operation: StorageOperation::List, .. }),
    DiskRemove "disk.remove" = T::Disk(DiskEvent::Done { operation: StorageOperation::Remove, .. }),
    DiskFailed "disk.failed" = T::Disk(DiskEvent::Failed { .. }),
    DiskLost "disk.lost" = T::Disk(DiskEvent::Lost { .. }),
    FaultArmed "fault.armed" = T::Fault(FaultEvent::Armed { .. }),
    FaultFired "fault.fired" = T::Fault(FaultEvent::Fired { .. }),
    FaultEffective "fault.effective" = T::Fault(FaultEvent::Effective { .. }),
    FaultHealed "fault.healed" = T::Fault(FaultEvent::Healed { .. }),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_is_found_by_its_name() {
        for (index, kind) in EventKind::all().enumerate() {
            assert_eq!(EventKind::named(kind.name()), Some(kind));
            assert_eq!(kind.index(), index);
        }
        assert_eq!(EventKind::named("store.lead"), None);
    }

    #[test]
    fn prefix_selects_all_kinds_of_a_domain() {
        for prefix in [
            "store.",
            "coordination.lock.",
            "message.",
            "store.led",
            "note",
            "x.",
        ] {
            let set = KindSet::named(prefix);
            let expected =
                Vec::from_iter(EventKind::all().filter(|kind| kind.name().starts_with(prefix)));
            let found = Vec::from_iter(EventKind::all().filter(|kind| set.contains(*kind)));
            assert_eq!(found, expected, "{prefix}");
            assert_eq!(set.is_empty(), expected.is_empty());
        }
        assert!(KindSet::named("store").is_empty());
        assert_eq!(KindSet::named("message."), KindSet::MESSAGES);
    }
}
