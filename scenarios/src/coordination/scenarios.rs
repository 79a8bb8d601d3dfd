//! Clients on three nodes use locks, elections, counters, consensus and barriers under faults.

use std::sync::Arc;

use steadfast::coordination::{Coordinator, Election, Session, SessionOptions};
use steadfast_sim::check::builtin::{
    Barriers, CounterBounds, CounterFacts, Decisions, DoubleBarriers, Leaderships, LockHolders,
    Observers, RequestLifecycle,
};
use steadfast_sim::check::linearizability::{Counter, Linearizable};
use steadfast_sim::fault::Episode;
use steadfast_sim::{Plan, Scenario, SimRuntime};

use crate::common::{fault_profiles, generate_latency};
use crate::coordination::workload::{
    COUNTERS, ConsensusImpl, CounterImpl, ELECTION, ElectionImpl, FINAL_TIMEOUT, LOCKS, LockClient,
    LockRequest, barriers_available, builder, close, counters_available, decisions_available,
    use_barriers, use_consensus, use_counters, use_election,
};

/// Builds the `locks` scenario.
pub(crate) fn locks() -> Arc<dyn Scenario> {
    with_locks(
        "locks",
        "clients on three nodes contend for mutexes, read-write locks and semaphores; \
         exclusion holds",
        fault_profiles::replicas_without_pauses,
        LockClient::STRICT,
    )
}

/// Builds the `fencing` scenario.
pub(crate) fn fencing() -> Arc<dyn Scenario> {
    with_locks(
        "fencing",
        "lock holders are paused and their clocks drift; the resource rejects stale fencing \
         tokens",
        fault_profiles::replicas,
        LockClient::FENCED,
    )
}

/// Builds the `elections` scenario.
pub(crate) fn elections() -> Arc<dyn Scenario> {
    with_election(
        "elections",
        "leader election on three nodes; at most one leader at a time, and observers see terms \
         in order",
        fault_profiles::replicas_without_pauses,
        ElectionImpl::Library,
    )
}

/// Builds the `counters` scenario.
pub(crate) fn counters() -> Arc<dyn Scenario> {
    with_counters(
        "counters",
        "clients on three nodes update counters; no acknowledged increment is lost or applied \
         twice",
        CounterImpl::Library,
    )
}

/// Builds the `agreements` scenario.
pub(crate) fn agreements() -> Arc<dyn Scenario> {
    with_consensus(
        "agreements",
        "proposers on three nodes decide one value per round, even when responses are lost",
        ConsensusImpl::Library,
    )
}

/// Builds the `barriers` scenario.
pub(crate) fn barriers() -> Arc<dyn Scenario> {
    builder(
        "barriers",
        "participants on three nodes synchronize at barriers and double barriers over many \
         generations",
        fault_profiles::replicas_without_pauses,
        use_barriers,
        |coordinator| barriers_available(coordinator, FINAL_TIMEOUT),
    )
    .checker(Barriers::new)
    .checker(DoubleBarriers::new)
    .build()
}

/// Builds a scenario for the given kind of client.
pub(super) fn with_locks(
    name: &'static str,
    description: &'static str,
    faults: fn(&Plan) -> Vec<Episode>,
    client: LockClient,
) -> Arc<dyn Scenario> {
    let body = move |context, name, coordinator| client.run(context, name, coordinator);
    let probe = move |coordinator| all_locks_available(coordinator, client);
    let scenario = builder(name, description, faults, body, probe);
    // Unlike its standard version, `LockHolders` keeps checking under small clock drift.
    if client.strict && client.implementation.is_library() {
        let scenario = scenario.checker(LockHolders::new);
        scenario.checker(RequestLifecycle::new).build()
    } else if client.strict {
        scenario.checker(LockHolders::new).build()
    } else {
        // No plan is short: a holder must outlast its session, and resume after its successor.
        let plan = move |plan: &mut Plan| {
            generate_latency(plan);
            plan.episodes = faults(plan);
        };
        scenario.plan(plan).build()
    }
}

/// Returns whether every lock can be acquired in turn.
async fn all_locks_available(coordinator: Coordinator<SimRuntime>, client: LockClient) -> bool {
    let Ok(session) = coordinator
        .session(SessionOptions::ttl(FINAL_TIMEOUT))
        .await
    else {
        return false;
    };
    let acquired = acquire_all(&session, coordinator.node().runtime(), client).await;
    close(coordinator.node().runtime(), &session).await;
    acquired
}

async fn acquire_all(
    session: &Session<SimRuntime>,
    runtime: &SimRuntime,
    client: LockClient,
) -> bool {
    let request = [
        LockRequest::Mutex(LOCKS[0]),
        LockRequest::Mutex(LOCKS[1]),
        LockRequest::Both,
        LockRequest::Write,
        LockRequest::Permits(3),
    ];
    for request in request {
        let acquiring = client
            .implementation
            .acquire(session, runtime, request, FINAL_TIMEOUT);
        let Some(held) = acquiring.await else {
            return false;
        };
        held.release(runtime).await;
    }
    true
}

/// Builds a scenario for the given election implementation.
pub(super) fn with_election(
    name: &'static str,
    description: &'static str,
    faults: fn(&Plan) -> Vec<Episode>,
    implementation: ElectionImpl,
) -> Arc<dyn Scenario> {
    let body =
        move |context, name, coordinator| use_election(context, name, coordinator, implementation);
    let scenario = builder(name, description, faults, body, election_available)
        .checker(Leaderships::new)
        .checker(Observers::new);
    match implementation {
        ElectionImpl::Library => scenario.checker(RequestLifecycle::new).build(),
        ElectionImpl::Broken(_) => scenario.build(),
    }
}

/// Returns whether a new candidate can still be elected.
async fn election_available(coordinator: Coordinator<SimRuntime>) -> bool {
    let options = SessionOptions::ttl(FINAL_TIMEOUT);
    let Ok(session) = coordinator.session(options).await else {
        return false;
    };
    let election = Election::new(&session, ELECTION);
    // Observers expect the leader's value to contain its session ID.
    let value = format!("{} last", session.id().0);
    let elected = election.campaign(value, FINAL_TIMEOUT).await.is_ok();
    close(coordinator.node().runtime(), &session).await;
    elected
}

/// Builds a scenario for the given counter implementation.
pub(super) fn with_counters(
    name: &'static str,
    description: &'static str,
    implementation: CounterImpl,
) -> Arc<dyn Scenario> {
    let body =
        move |context, name, coordinator| use_counters(context, name, coordinator, implementation);
    let probe = move |coordinator| counters_available(coordinator, implementation, FINAL_TIMEOUT);
    let scenario = builder(name, description, fault_profiles::replicas, body, probe)
        .checker(|| CounterBounds::new(COUNTERS));
    match implementation {
        CounterImpl::Library => scenario
            .checker(|| Linearizable::new(COUNTERS, Counter))
            .checker(|| CounterFacts::new(COUNTERS))
            .build(),
        CounterImpl::Broken(_) => scenario.build(),
    }
}

/// Builds a scenario for the given consensus implementation.
pub(super) fn with_consensus(
    name: &'static str,
    description: &'static str,
    implementation: ConsensusImpl,
) -> Arc<dyn Scenario> {
    let body =
        move |context, name, coordinator| use_consensus(context, name, coordinator, implementation);
    let probe = move |coordinator| decisions_available(coordinator, implementation, FINAL_TIMEOUT);
    builder(name, description, fault_profiles::replicas, body, probe)
        .single_threaded()
        .checker(Decisions::new)
        .build()
}
