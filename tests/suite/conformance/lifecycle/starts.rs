//! Actors and applications whose start is slow, fails or hangs.

use std::future::pending;
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::{
    Actor, ActorContext, ActorRef, ActorResult, ActorType, ClusterActor, child_spec,
};
use steadfast::supervision::ChildSpec;
use steadfast::{Context, System, SystemError};
use steadfast_sim::{TestError, World};

use super::{
    Counter, Job, START_ERROR, Start, Status, bare_node, counters_once, nodes, script_starts,
};
use crate::conformance::actors::{Account, Request, hooks, is_reported};
use crate::conformance::cluster_moves::{LIMIT, shared, systems};
use crate::conformance::harness::{SECOND, SharedLog, assert_matches};

/// Repeats a call until it succeeds, which must happen within `limit`.
async fn first_reply(world: &World, counter: &ActorRef<Counter>, limit: Duration) -> Status {
    let counter = counter.within(SECOND * 5);
    let retry = async {
        loop {
            if let Ok(status) = counter.call(Job::Read).await {
                return status;
            }
            world.sleep(SECOND).await;
        }
    };
    let status = world.within(limit, retry).await;
    status.expect("the actor replies in time")
}

/// Scripts the start on the node of an inactive counter, and asserts that another node replies
/// after a time in `expected`.
async fn assert_failover(
    world: World,
    start: Start,
    expected: Range<Duration>,
) -> Result<(), TestError> {
    let counter = systems(&world).await[0].actor::<Counter>("a")?;
    let home = counter.call(Job::Add).await?.node;
    counter.stop().await?;
    world.sleep(SECOND).await;
    script_starts(&world, &[home], start);
    let called_at = world.time();
    let status = first_reply(&world, &counter, expected.end).await;
    let elapsed = world.time() - called_at;
    assert!(elapsed >= expected.start, "{elapsed:?}");
    assert!(status.node != home && status.count == 1, "{status:?}");
    Ok(())
}

#[test]
fn actor_without_restarts_runs_on_another_node_if_its_start_fails() {
    let test = nodes("no_restarts", 3).system(|builder| {
        builder.actors_with(ActorType::<Counter>::new().intensity(0, SECOND * 5))
    });
    test.run(|world| assert_failover(world, Start::Fails, Duration::ZERO..SECOND * 40));
}

#[test]
fn actor_runs_on_another_node_if_its_start_fails_slowly() {
    let start = Start::FailsAfter(SECOND * 10);
    let test = counters_once("slowly_failing_start", 3);
    test.run(move |world| assert_failover(world, start, SECOND * 10..SECOND * 25));
}

#[test]
fn actor_runs_on_another_node_if_its_start_hangs_for_30_seconds() {
    let start = Start::SucceedsAfter(SECOND * 3_600);
    let test = counters_once("hung_start", 3);
    test.run(move |world| assert_failover(world, start, SECOND * 30..SECOND * 60));
}

/// Sends a message to a counter whose start takes 40 seconds on each node, and asserts that it is
/// handled within `limit`.
async fn assert_slow_start_completes(world: World, limit: Duration) -> Result<(), TestError> {
    let counter = systems(&world).await[0].actor::<Counter>("a")?;
    let start = Start::SucceedsAfter(SECOND * 40);
    script_starts(&world, &[1, 2, 3], start);
    counter.send(Job::Add).await?;
    assert_eq!(first_reply(&world, &counter, limit).await.count, 1);
    Ok(())
}

#[test]
fn actor_that_starts_slowly_on_every_node_runs_and_handles_its_accepted_message() {
    // The first attempt is killed after 30 seconds, and the second has twice that limit.
    let test = counters_once("slow_start", 3);
    test.run(|world| assert_slow_start_completes(world, SECOND * 80));
}

#[test]
fn slow_start_is_not_killed_if_no_other_node_has_the_type() {
    let test = counters_once("only_slow_start", 1);
    test.run(|world| assert_slow_start_completes(world, SECOND * 45));
}

/// Whether [`cache`] needs 25 seconds to start.
#[derive(Default)]
struct IsCold(AtomicBool);

async fn cache(context: Context) -> ActorResult {
    if shared::<IsCold>().0.load(Relaxed) {
        context.sleep(SECOND * 25).await;
    }
    context.ready();
    pending().await
}

/// Calls the counters with these numbers, and returns how many reply from the third node.
async fn count_on_third_node(system: &System, numbers: Range<u32>) -> Result<u32, TestError> {
    let mut count = 0;
    for number in numbers {
        let counter = system.actor::<Counter>(number.to_string())?;
        let status = counter.call(Job::Read).await?;
        count += u32::from(status.node == 3);
    }
    Ok(count)
}

#[test]
fn node_receives_no_actors_until_its_application_has_started() {
    let test = nodes("starting_node", 3).seeds(0..1).system(|builder| {
        let cache = ChildSpec::worker("cache", cache).acknowledged(SECOND * 60);
        builder.actors::<Counter>().child(cache)
    });
    let test = test.restart("n3", SECOND * 4..SECOND * 5);
    test.run(async |world| {
        let first = systems(&world).await.remove(0);
        assert!(count_on_third_node(&first, 0..12).await? > 0);
        world.shared_state::<IsCold>().0.store(true, Relaxed);
        world.sleep_until(SECOND * 20).await;
        // The first half would have been rebalanced, and the second half is activated now.
        assert_eq!(count_on_third_node(&first, 0..24).await?, 0);
        world.sleep_until(SECOND * 45).await;
        assert!(count_on_third_node(&first, 0..24).await? > 0);
        Ok(())
    });
}

/// The address of a child of the application.
type Ledger = OnceLock<ActorRef<Account>>;

/// Whether each call of a [`Payer`] has succeeded.
type Payments = SharedLog<bool>;

/// Adds 1 to the [`Ledger`] when it stops.
#[derive(Default, Serialize, Deserialize)]
struct Payer;

impl Actor for Payer {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult {
        Ok(())
    }

    async fn stop(&mut self, _: &mut ActorContext<Self>) -> ActorResult {
        let ledger = shared::<Ledger>();
        let paid = ledger.get().unwrap().call(Request::Add(1)).await;
        shared::<Payments>().write(paid.is_ok());
        paid?;
        Ok(())
    }
}

impl ClusterActor for Payer {
    const NAME: &str = "payers";
}

async fn activate_payer_and_fail(context: Context) -> ActorResult {
    let payer = context.system()?.actor::<Payer>("a")?;
    payer.call(()).await?;
    Err(START_ERROR.into())
}

#[test]
fn actors_hand_over_before_the_workers_stop_if_the_application_fails_to_start() {
    nodes("failed_application", 1).run(async |world| {
        let (ledger, address) = child_spec("ledger", Account::default);
        world.shared_state::<Ledger>().set(address).unwrap();
        let failing = ChildSpec::worker("failing", activate_payer_and_fail).acknowledged(LIMIT);
        let builder = System::builder().id(1).actors::<Payer>();
        let node = bare_node(&world, 1).await;
        let started = builder.child(ledger).child(failing).start_on(&node).await;
        assert_matches!(started, Err(SystemError::Start { .. }));
        assert_eq!(hooks(&world), ["New 0", "stop 1"]);
        Ok(())
    });
}

#[test]
fn call_to_a_local_actor_that_never_started_fails_at_once_if_the_application_fails_to_start() {
    nodes("unstarted_callee", 1).run(async |world| {
        let (ledger, address) = child_spec("ledger", Account::default);
        world.shared_state::<Ledger>().set(address).unwrap();
        let failing = ChildSpec::worker("failing", activate_payer_and_fail).acknowledged(LIMIT);
        let builder = System::builder().id(1).actors::<Payer>();
        let node = bare_node(&world, 1).await;
        let began_at = world.time();
        let started = builder.child(failing).child(ledger).start_on(&node).await;
        assert_matches!(started, Err(SystemError::Start { .. }));
        let elapsed = world.time() - began_at;
        assert!(elapsed < SECOND * 5, "{elapsed:?}");
        assert_eq!(world.shared_state::<Payments>().take(), [false]);
        assert!(!is_reported(&world, "killed"));
        Ok(())
    });
}

/// Queues 15 seconds of work for a counter, and fails.
async fn queue_backlog_and_fail(context: Context) -> ActorResult {
    let counter = context.system()?.actor::<Counter>("a")?;
    counter.call(Job::Read).await?;
    for _ in 0..15 {
        counter.send(Job::Sleep(SECOND)).await?;
    }
    Err(START_ERROR.into())
}

#[test]
fn handover_outlasts_the_stop_limit_if_the_application_fails_to_start() {
    nodes("failed_with_backlog", 1).run(async |world| {
        let builder = || System::builder().id(1).nodes([1]).actors::<Counter>();
        let failing = ChildSpec::worker("failing", queue_backlog_and_fail).acknowledged(LIMIT);
        let node = bare_node(&world, 1).await;
        let started = builder().child(failing).start_on(&node).await;
        assert_matches!(started, Err(SystemError::Start { .. }));
        let system = builder().start_on(&node).await?;
        let counter = system.actor::<Counter>("a")?;
        assert_eq!(counter.call(Job::Read).await?.count, 15);
        Ok(())
    });
}
