//! Maps each event to its log name, level and fields, with one function per domain.

use tracing::level_filters::LevelFilter;

use super::emit::{Source, emit, log_events, milliseconds};
use super::peers::EndedOutage;
use crate::event::{
    BarrierEvent, BootEvent, ConsensusEvent, CoordinationEvent, CounterEvent, ElectionEvent, Event,
    FailureEvent, HealthStatus, LockEvent, LogPosition, MembershipEvent, ProcessEvent,
    RegistryEvent, SessionEvent, StoreEvent, SupervisionEvent,
};
use crate::failure::{Settlement, Severity};
use crate::label::Label;
use crate::runtime::{Incarnation, NodeId};
use crate::types::{AutoShutdown, ExitReason, Keys, Restart, SessionEnd, ShutdownPolicy, Strategy};

/// Returns `true` if a subscriber may be interested in events. Costs one comparison.
pub(crate) fn is_enabled() -> bool {
    LevelFilter::current() != LevelFilter::OFF
}

/// Returns `true` if a subscriber may be interested in the high-volume `debug` events.
pub(crate) fn is_debug_enabled() -> bool {
    LevelFilter::current() >= LevelFilter::DEBUG
}

/// Emits an event of one incarnation of a node.
pub(super) fn log_event(node: NodeId, incarnation: Incarnation, event: &Event) {
    if !is_enabled() {
        return;
    }
    let source = Source(node, incarnation);
    match event {
        Event::Process(event) => process(source, event, None, None),
        Event::Supervision(event) => supervision(source, event),
        Event::Boot(event) => boot(source, event),
        Event::Membership(event) => membership(source, event, None),
        Event::Registry(event) => registry(source, event),
        Event::Coordination(event) => coordination(source, event),
        Event::Store(event) => store(source, event),
        Event::Failure(event) => failure(source, event),
    }
}

/// Logs a process event. For an exit, `path` is the process's path and `location` the location
/// of its panic, if known.
pub(super) fn process(
    source: Source,
    event: &ProcessEvent,
    path: Option<&Label>,
    location: Option<&str>,
) {
    use ProcessEvent as P;
    log_events! { source, event;
        P::Spawned { process, parent, path } => debug "process.spawned"
            (%process, parent = parent.map(tracing::field::display), %path);
        P::Exited { process, reason: reason @ (ExitReason::Error(_) | ExitReason::Panic(_)) } =>
            warn "process.exited"
            (%process, path = path.map(tracing::field::display), %reason, place = location);
        P::Exited { process, reason } => debug "process.exited"
            (%process, path = path.map(tracing::field::display), %reason);
        P::MessageDiscarded { process, discarded } => warn "process.message_discarded"
            (%process, discarded);
    }
}

fn supervision(source: Source, event: &SupervisionEvent) {
    use SupervisionEvent as S;
    log_events! { source, event;
        S::SupervisorStarted { supervisor, strategy, intensity, period, auto_shutdown, dynamic } =>
            debug "supervisor.started"
            (%supervisor, strategy = strategy_name(*strategy), intensity,
             period_ms = milliseconds(*period), auto_shutdown = auto_shutdown_name(*auto_shutdown),
             dynamic);
        S::SupervisorReconfigured { supervisor, strategy, intensity, period, auto_shutdown } =>
            info "supervisor.reconfigured"
            (%supervisor, strategy = strategy_name(*strategy), intensity,
             period_ms = milliseconds(*period), auto_shutdown = auto_shutdown_name(*auto_shutdown));
        S::IntensityExceeded { supervisor, child, in_window } => error "supervisor.intensity_exceeded"
            (%supervisor, %child, in_window);
        S::AutoShutdown { supervisor, child } => info "supervisor.auto_shutdown"
            (%supervisor, %child);
        S::SupervisorStopping { supervisor, reason } => debug "supervisor.stopping"
            (%supervisor, %reason);
        S::SupervisorStopped { supervisor } => debug "supervisor.stopped" (%supervisor);
        S::ChildAdded { supervisor, child, index, restart, shutdown, significant } =>
            debug "child.added"
            (%supervisor, %child, index, restart = restart_name(*restart),
             shutdown = shutdown_name(*shutdown), significant);
        S::ChildRemoved { supervisor, child } => debug "child.removed" (%supervisor, %child);
        S::ChildStarted { supervisor, child, process, starts } => debug "child.started"
            (%supervisor, %child, %process, starts);
        S::ChildStartFailed { supervisor, child, reason } => warn "child.start_failed"
            (%supervisor, %child, %reason);
        S::ChildIgnored { supervisor, child } => debug "child.ignored" (%supervisor, %child);
        S::ChildExited { supervisor, child, process, reason, expected } => debug "child.exited"
            (%supervisor, %child, %process, %reason, expected);
        S::RestartScheduled { supervisor, child, delay, in_window } => warn "child.restart_scheduled"
            (%supervisor, %child, delay_ms = milliseconds(*delay), in_window);
        S::RestartCancelled { supervisor, child } => info "child.restart_cancelled"
            (%supervisor, %child);
        S::ChildStopping { supervisor, child, process, shutdown } => debug "child.stopping"
            (%supervisor, %child, %process, shutdown = shutdown_name(*shutdown));
        S::ChildKilled { supervisor, child, process } => warn "child.killed"
            (%supervisor, %child, %process);
        S::ChildLimitExceeded { supervisor, child, in_window } => error "child.limit_exceeded"
            (%supervisor, %child, in_window);
    }
}

fn boot(source: Source, event: &BootEvent) {
    use BootEvent as B;
    log_events! { source, event;
        B::Planned { order } => debug "boot.planned" (order = order.join(" "));
        B::PhaseStarted { phase } => info "boot.phase_started" (%phase);
        B::ServiceStarted { service, process } => info "boot.service_started" (%service, %process);
        B::ServiceStopped { service } => info "boot.service_stopped" (%service);
        B::DependentRestarted { service, dependency } => warn "boot.dependent_restarted"
            (%service, %dependency);
        B::HealthChanged { service, from, to: HealthStatus::Healthy, detail } =>
            info "boot.health_changed"
            (%service, from = from.name(), to = HealthStatus::Healthy.name(), %detail);
        B::HealthChanged { service, from, to, detail } => warn "boot.health_changed"
            (%service, from = from.name(), to = to.name(), %detail);
        B::Completed => info "boot.completed" ();
        B::Failed { service, reason } => error "boot.failed" (%service, %reason);
    }
}

/// Logs a membership event. `outage` is the outage of a member that is up again.
pub(super) fn membership(source: Source, event: &MembershipEvent, outage: Option<EndedOutage>) {
    use MembershipEvent as M;
    let away_ms = outage.map(|outage| milliseconds(outage.duration));
    let suppressed = outage.map(|outage| outage.suppressed);
    log_events! { source, event;
        M::MemberUp { member } => info "member.up" (%member, away_ms, suppressed);
        M::MemberSuspected { member } => debug "member.suspected" (%member);
        M::MemberRefuted { member } => debug "member.refuted" (%member);
        M::MemberDown { member } => warn "member.down" (%member);
        M::MemberLeft { member } => info "member.left" (%member);
        M::IdentityRenewed { member, generation } => warn "membership.identity_renewed"
            (%member, generation);
        M::Departed { member } => info "membership.departed" (%member);
        M::ForeignCluster { peer } => warn "membership.foreign_cluster" (%peer);
    }
}

fn registry(source: Source, event: &RegistryEvent) {
    use RegistryEvent as R;
    log_events! { source, event;
        R::RegistryStarted { registry, backend } => info "registry.started" (%registry, %backend);
        R::ScopeOpened { registry, scope, keys } => debug "registry.scope_opened"
            (%registry, %scope, keys = keys_name(*keys));
        R::ScopeClosed { registry, scope } => debug "registry.scope_closed" (%registry, %scope);
        R::NameRegistered { registry, key, process, metadata, revision } =>
            debug "registry.registered"
            (%registry, scope = %key.scope, name = %key.name, %process, %metadata, revision);
        R::NameUpdated { registry, key, process, metadata, revision } => debug "registry.updated"
            (%registry, scope = %key.scope, name = %key.name, %process, %metadata, revision);
        R::NameUnregistered { registry, key, process, revision, cause } =>
            debug "registry.unregistered"
            (%registry, scope = %key.scope, name = %key.name, %process, revision, %cause);
        R::NameRefused { registry, key, process, holder } => debug "registry.refused"
            (%registry, scope = %key.scope, name = %key.name, %process, %holder);
        R::ConflictLost { registry, key, winner, loser, rule } => warn "registry.conflict_lost"
            (%registry, scope = %key.scope, name = %key.name, %winner, %loser, %rule);
        R::ResolverFailed { registry, key, what } => error "registry.resolver_failed"
            (%registry, scope = %key.scope, name = %key.name, %what);
        R::PeerSynced { registry, peer, peer_incarnation, entries } => debug "registry.peer_synced"
            (%registry, %peer, peer_incarnation = peer_incarnation.0, entries);
        R::PeerDropped { registry, peer, peer_incarnation, entries } => debug "registry.peer_dropped"
            (%registry, %peer, peer_incarnation = peer_incarnation.0, entries);
        R::WatcherResynced { registry, missed } => warn "registry.watcher_resynced"
            (%registry, missed);
        R::BackendSwitched { registry, from, to, entries } => info "registry.backend_switched"
            (%registry, %from, %to, entries);
        R::SwitchRefused { registry, from, to, why } => error "registry.switch_refused"
            (%registry, %from, %to, %why);
        R::BackendHealthChanged { registry, backend, from, to: HealthStatus::Healthy, detail } =>
            info "registry.health_changed"
            (%registry, %backend, from = from.name(),
             to = HealthStatus::Healthy.name(), %detail);
        R::BackendHealthChanged { registry, backend, from, to, detail } =>
            warn "registry.health_changed"
            (%registry, %backend, from = from.name(), to = to.name(), %detail);
    }
}

fn coordination(source: Source, event: &CoordinationEvent) {
    match event {
        CoordinationEvent::Session(event) => session(source, event),
        CoordinationEvent::Lock(event) => lock(source, event),
        CoordinationEvent::Election(event) => election(source, event),
        CoordinationEvent::Barrier(event) => barrier(source, event),
        CoordinationEvent::Counter(event) => counter(source, event),
        CoordinationEvent::Consensus(event) => consensus(source, event),
    }
}

fn session(source: Source, event: &SessionEvent) {
    use SessionEvent as S;
    log_events! { source, event;
        S::Opened { session, process, coordinator, ttl } => debug "coordination.session.opened"
            (session = session.0, %process, %coordinator, ttl_ms = milliseconds(*ttl));
        S::Ended { session, end: end @ SessionEnd::Closed } => debug "coordination.session.ended"
            (session = session.0, %end);
        S::Ended { session, end } => warn "coordination.session.ended"
            (session = session.0, %end);
        S::Removed { session } => debug "coordination.session.removed" (session = session.0);
    }
}

fn lock(source: Source, event: &LockEvent) {
    use LockEvent as L;
    log_events! { source, event;
        L::Requested { lock, kind, session } => debug "coordination.lock.request"
            (%lock, %kind, session = session.0);
        L::Queued { lock, kind, session, token, ahead } => debug "coordination.lock.queued"
            (%lock, %kind, session = session.0, token = token.0.0, ahead);
        L::Granted { lock, kind, session, token, waited, queue } =>
            debug "coordination.lock.acquired"
            (%lock, %kind, session = session.0, token = token.0.0,
             acquire_duration_ms = milliseconds(*waited), queue_length = queue);
        L::Refused { lock, kind, session, why } => debug "coordination.lock.errors"
            (%lock, %kind, session = session.0, %why);
        L::Withdrawn { lock, kind, session, token } => debug "coordination.lock.withdrawn"
            (%lock, %kind, session = session.0, token = token.map(|token| token.0.0));
        L::Downgraded { lock, kind, session, token } => debug "coordination.lock.downgraded"
            (%lock, %kind, session = session.0, token = token.0.0);
        L::RevocationRequested { lock, kind, session, token } =>
            info "coordination.lock.revocation_requested"
            (%lock, %kind, session = session.0, token = token.0.0);
        L::Released { lock, kind, session, token, held } => debug "coordination.lock.released"
            (%lock, %kind, session = session.0, token = token.0.0, hold_ms = milliseconds(*held));
        L::Lost { lock, kind, session, token, held, cause } => warn "coordination.lock.lost"
            (%lock, %kind, session = session.0, token = token.0.0, hold_ms = milliseconds(*held),
             %cause);
        L::Removed { lock, session, token } => debug "coordination.lock.removed"
            (%lock, session = session.0, token = token.map(|token| token.0.0));
    }
}

fn election(source: Source, event: &ElectionEvent) {
    use ElectionEvent as E;
    log_events! { source, event;
        E::Campaigned { election, session, term, ahead } => debug "coordination.election.start"
            (%election, session = session.0, term = term.0.0, ahead);
        E::Elected { election, session, term, waited } => info "coordination.election.elected"
            (%election, session = session.0, term = term.0.0, duration_ms = milliseconds(*waited));
        E::Resumed { election, session, term } => info "coordination.election.resumed"
            (%election, session = session.0, term = term.0.0);
        E::Proclaimed { election, session, term } => debug "coordination.election.proclaimed"
            (%election, session = session.0, term = term.0.0);
        E::Refused { election, session, why } => debug "coordination.election.errors"
            (%election, session = session.0, %why);
        E::Withdrawn { election, session, term } => debug "coordination.election.withdrawn"
            (%election, session = session.0, term = term.map(|term| term.0.0));
        E::Resigned { election, session, term, led } => info "coordination.election.resigned"
            (%election, session = session.0, term = term.0.0, led_ms = milliseconds(*led));
        E::Lost { election, session, term, led, cause } => warn "coordination.election.lost"
            (%election, session = session.0, term = term.0.0, led_ms = milliseconds(*led), %cause);
        E::Removed { election, session, term } => debug "coordination.election.removed"
            (%election, session = session.0, term = term.map(|term| term.0.0));
        E::Observed { election, observer, term, revision } =>
            debug "coordination.election.leader_changed"
            (%election, observer, term = term.map(|term| term.0.0), revision = revision.0);
    }
}

fn barrier(source: Source, event: &BarrierEvent) {
    use BarrierEvent as B;
    log_events! { source, event;
        B::Held { barrier, session, generation } => debug "coordination.barrier.held"
            (%barrier, session = session.0, generation = generation.0);
        B::Lifted { barrier, generation } => debug "coordination.barrier.lifted"
            (%barrier, generation = generation.0);
        B::Arrived { barrier, session, generation, arrived, expected } =>
            debug "coordination.barrier.wait"
            (%barrier, session = session.0, generation = generation.0, arrived, expected);
        B::Passed { barrier, session, generation } => debug "coordination.barrier.passed"
            (%barrier, session = session.0, generation = generation.0);
        B::Left { barrier, session, generation } => debug "coordination.barrier.left"
            (%barrier, session = session.0, generation = generation.0);
        B::Withdrawn { barrier, session, generation } => debug "coordination.barrier.withdrawn"
            (%barrier, session = session.0,
             generation = generation.map(|generation| generation.0));
        B::Reset { barrier, generation } => info "coordination.barrier.reset"
            (%barrier, generation = generation.0);
        B::Refused { barrier, session, why } => info "coordination.barrier.errors"
            (%barrier, session = session.0, %why);
    }
}

fn counter(source: Source, event: &CounterEvent) {
    use CounterEvent as C;
    log_events! { source, event;
        C::Added { counter, by, value, revision } => debug "coordination.counter.increment"
            (%counter, by, value, revision = revision.0);
        C::Stored { counter, from, to, revision } => debug "coordination.counter.stored"
            (%counter, from, to, revision = revision.0);
        C::Loaded { counter, value, revision } => debug "coordination.counter.loaded"
            (%counter, value, revision = revision.0);
        C::Unknown { counter, by } => warn "coordination.counter.unknown" (%counter, by);
        C::Refused { counter, why } => info "coordination.counter.errors" (%counter, %why);
    }
}

fn consensus(source: Source, event: &ConsensusEvent) {
    use ConsensusEvent as C;
    log_events! { source, event;
        C::Proposed { instance, value } => debug "coordination.consensus.start"
            (%instance, %value);
        C::Committed { instance, value, index, took } => info "coordination.consensus.committed"
            (%instance, %value, index = index.0, duration_ms = milliseconds(*took));
        C::Aborted { instance, value, why } => info "coordination.consensus.errors"
            (%instance, %value, %why);
        C::TimedOut { instance, value, waited, pending } =>
            info "coordination.consensus.timed_out"
            (%instance, %value, waited_ms = milliseconds(*waited), pending);
    }
}

fn store(source: Source, event: &StoreEvent) {
    use StoreEvent as S;
    log_events! { source, event;
        S::Opened { store, term, snapshot, entries } => info "store.opened"
            (%store, term, snapshot = snapshot.map(|last| last.index), entries = entries.len());
        S::Voted { store, term, candidate } => debug "store.voted" (%store, term, %candidate);
        S::Led { store, term } => info "store.led" (%store, term);
        S::Stored { store, entries } => trace "store.stored"
            (%store, entries = entries.len(), index = entries.last().map(|entry| entry.at.index));
        S::Truncated { store, since } => info "store.truncated"
            (%store, since, what = "the leader's log replaces entries that were never committed, \
                                    so no acknowledged write is affected");
        S::Installed { store, last: LogPosition { term, leader, index } } => info "store.installed"
            (%store, term, %leader, index);
        S::Applied { store, since, last: LogPosition { term, leader, index } } => trace "store.applied"
            (%store, since, term, %leader, index);
    }
}

fn failure(source: Source, event: &FailureEvent) {
    use FailureEvent as F;
    log_events! { source, event;
        F::Delivered { failure, process, what } => debug "failure.delivered"
            (%failure, process = process.map(tracing::field::display), %what);
        F::Settled { failure, how } => debug "failure.settled"
            (%failure, how = settlement_name(*how));
        F::Dropped { failure, what } => error "failure.dropped" (%failure, %what);
        F::Incident { severity: Severity::Warning, failure, what } => warn "failure.incident"
            (failure = failure.map(tracing::field::display), %what);
        F::Incident { severity: Severity::Error, failure, what } => error "failure.incident"
            (failure = failure.map(tracing::field::display), %what);
    }
}

const fn strategy_name(strategy: Strategy) -> &'static str {
    match strategy {
        Strategy::OneForOne => "one_for_one",
        Strategy::OneForAll => "one_for_all",
        Strategy::RestForOne => "rest_for_one",
        Strategy::DependentsForOne => "dependents_for_one",
    }
}

const fn auto_shutdown_name(auto_shutdown: AutoShutdown) -> &'static str {
    match auto_shutdown {
        AutoShutdown::Never => "never",
        AutoShutdown::AnySignificant => "any_significant",
        AutoShutdown::AllSignificant => "all_significant",
    }
}

const fn restart_name(restart: Restart) -> &'static str {
    match restart {
        Restart::Permanent => "permanent",
        Restart::Transient => "transient",
        Restart::Temporary => "temporary",
    }
}

fn shutdown_name(shutdown: ShutdownPolicy) -> String {
    match shutdown {
        ShutdownPolicy::Brutal => "brutal".to_owned(),
        ShutdownPolicy::Timeout(limit) => format!("timeout {} ms", milliseconds(limit)),
        ShutdownPolicy::Infinite => "infinite".to_owned(),
    }
}

const fn settlement_name(how: Settlement) -> &'static str {
    match how {
        Settlement::Returned => "returned",
        Settlement::Escalated => "escalated",
        Settlement::Reported => "reported",
        Settlement::EndedWithHolder => "ended_with_holder",
    }
}

const fn keys_name(keys: Keys) -> &'static str {
    match keys {
        Keys::Unique => "unique",
        Keys::Duplicate => "duplicate",
    }
}
