//! Clients on three nodes use locks, elections, counters, consensus and barriers under faults.

use std::sync::Arc;

use steadfast::coordination::{Coordinator, Election, Session, SessionOptions};
use steadfast_sim::check::linearizability::{Counter, Linearizable};
use steadfast_sim::check::{
    Barriers, CounterBounds, CounterFacts, Decisions, DoubleBarriers, Leaderships, LockHolders,
    Observers, RequestLifecycle,
};
use steadfast_sim::fault::Episode;
use steadfast_sim::{Plan, Scenario, SimRuntime};

use crate::common::fault_profiles;
use crate::coordination::workload::{
    COUNTERS, ConsensusImpl, CounterImpl, ELECTION, ElectionImpl, LAST, LOCKS, LockClient, Wanted,
    all_can_be_learned, all_can_be_read, barriers_work, builder, candidate, use_barriers,
    use_consensus, use_counters,
};

/// Builds the `locks` scenario.
pub(crate) fn locks() -> Arc<dyn Scenario> {
    with_locks(
        "locks",
        "clients on three nodes contend for mutexes, read-write locks and semaphores; \
         exclusion holds",
        fault_profiles::of_punctual_replicas,
        LockClient::STRICT,
    )
}

/// Builds the `fencing` scenario.
pub(crate) fn fencing() -> Arc<dyn Scenario> {
    with_locks(
        "fencing",
        "lock holders are paused and their clocks drift; the resource rejects stale fencing \
         tokens",
        fault_profiles::of_replicas,
        LockClient::FENCED,
    )
}

/// Builds the `elections` scenario.
pub(crate) fn elections() -> Arc<dyn Scenario> {
    with_election(
        "elections",
        "leader election on three nodes; at most one leader at a time, and observers see terms \
         in order",
        fault_profiles::of_punctual_replicas,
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
        fault_profiles::of_punctual_replicas,
        use_barriers,
        |coordinator| barriers_work(coordinator, LAST),
    )
    .checker(Barriers::new)
    .checker(DoubleBarriers::new)
    .build()
}

/// Builds a scenario for the given kind of client.
pub(super) fn with_locks(
    name: &'static str,
    story: &'static str,
    faults: fn(&Plan) -> Vec<Episode>,
    client: LockClient,
) -> Arc<dyn Scenario> {
    let body = move |context, name, coordinator| client.run(context, name, coordinator);
    let works = move |coordinator| all_can_be_had(coordinator, client);
    let scenario = builder(name, story, faults, body, works);
    // Unlike its standard version, `LockHolders` keeps checking under small clock drift.
    if client.strict && client.implementation.is_library() {
        let scenario = scenario.checker(LockHolders::new);
        scenario.checker(RequestLifecycle::new).build()
    } else if client.strict {
        scenario.checker(LockHolders::new).build()
    } else {
        scenario.build()
    }
}

/// Returns whether every lock can be acquired in turn.
async fn all_can_be_had(coordinator: Coordinator<SimRuntime>, client: LockClient) -> bool {
    let Ok(session) = coordinator.session(SessionOptions::ttl(LAST)).await else {
        return false;
    };
    let had = has_all(&session, coordinator.node().runtime(), client).await;
    // The result is ignored because the run is over.
    drop(session.close().await);
    had
}

async fn has_all(session: &Session<SimRuntime>, runtime: &SimRuntime, client: LockClient) -> bool {
    let wanted = [
        Wanted::Mutex(LOCKS[0]),
        Wanted::Mutex(LOCKS[1]),
        Wanted::Both,
        Wanted::Write,
        Wanted::Permits(3),
    ];
    for wanted in wanted {
        let asked = client
            .implementation
            .acquire(session, runtime, wanted, LAST);
        let Some(held) = asked.await else {
            return false;
        };
        held.release().await;
    }
    true
}

/// Builds a scenario for the given election implementation.
pub(super) fn with_election(
    name: &'static str,
    story: &'static str,
    faults: fn(&Plan) -> Vec<Episode>,
    implementation: ElectionImpl,
) -> Arc<dyn Scenario> {
    let body =
        move |context, name, coordinator| candidate(context, name, coordinator, implementation);
    let scenario = builder(name, story, faults, body, can_be_won)
        .checker(Leaderships::new)
        .checker(Observers::new);
    match implementation {
        ElectionImpl::Library => scenario.checker(RequestLifecycle::new).build(),
        ElectionImpl::Broken(_) => scenario.build(),
    }
}

/// Returns whether a new candidate can still be elected.
async fn can_be_won(coordinator: Coordinator<SimRuntime>) -> bool {
    let options = SessionOptions::ttl(LAST);
    let Ok(session) = coordinator.session(options).await else {
        return false;
    };
    let election = Election::new(&session, ELECTION);
    // Observers expect the leader's value to contain its session ID.
    let value = format!("{} last", session.id().0);
    let elected = election.campaign(value, LAST).await.is_ok();
    // The result is ignored because the run is over.
    drop(session.close().await);
    elected
}

/// Builds a scenario for the given counter implementation.
pub(super) fn with_counters(
    name: &'static str,
    story: &'static str,
    implementation: CounterImpl,
) -> Arc<dyn Scenario> {
    let body =
        move |context, name, coordinator| use_counters(context, name, coordinator, implementation);
    let works = move |coordinator| all_can_be_read(coordinator, implementation, LAST);
    let scenario = builder(name, story, fault_profiles::of_replicas, body, works)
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
    story: &'static str,
    implementation: ConsensusImpl,
) -> Arc<dyn Scenario> {
    let body =
        move |context, name, coordinator| use_consensus(context, name, coordinator, implementation);
    let works = move |coordinator| all_can_be_learned(coordinator, implementation, LAST);
    builder(name, story, fault_profiles::of_replicas, body, works)
        .single_threaded()
        .checker(Decisions::new)
        .build()
}
