//! A rolling upgrade finds a release that cannot be deployed or rolled back.

use std::future::pending;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::SystemBuilder;
use steadfast::actor::{
    Actor, ActorContext, ActorResult, ActorType, Checkpoint, CheckpointStore, ClusterActor,
    StoredState,
};
use steadfast::coordination::FencingToken;
use steadfast::runtime::NodeId;

use super::broken_releases::OneRow;
use super::{assert_contains, assert_fails, failure, idle, quick};
use crate::fault::{Episode, Fault, Target};
use crate::testing::{Test, this_test};
use crate::{TestError, World};

/// A counter whose releases have different versions of the state. Each reads earlier versions.
#[derive(Default, Serialize, Deserialize)]
struct Counter<const VERSION: u32>(u64);

impl<const VERSION: u32> Actor for Counter<VERSION> {
    type Message = ();
    type Reply = u64;

    async fn handle(&mut self, (): (), context: &mut ActorContext<Self>) -> ActorResult<u64> {
        self.0 += 1;
        context.checkpoint();
        Ok(self.0)
    }
}

impl<const VERSION: u32> ClusterActor for Counter<VERSION> {
    const NAME: &str = "counter";
    const STATE_VERSION: u32 = VERSION;

    fn migrate_state(stored: StoredState<'_>) -> ActorResult<Self> {
        if stored.version() > VERSION {
            return Err("the state is of a later release".into());
        }
        stored.decode()
    }
}

type Release = fn(SystemBuilder) -> SystemBuilder;

fn upgrade_between(old: Release, new: Release) -> Test {
    quick().rolling_upgrade(old, new)
}

fn upgrade() -> Test {
    let old = SystemBuilder::actors::<Counter<1>>;
    upgrade_between(old, SystemBuilder::actors::<Counter<2>>).seeds(0..2)
}

/// Increments the counter before, between and after the deployments.
async fn count(world: World) -> Result<(), TestError> {
    let node = NodeId(1);
    for (expected, seconds) in [(1, 5), (2, 20), (3, 45)] {
        world.sleep_until(Duration::from_secs(seconds)).await;
        let system = world.system(node).await;
        let limit = Duration::from_secs(3);
        let count = if world.is_upgraded(node) {
            let counter = system.actor::<Counter<2>>("a")?;
            counter.within(limit).call(()).await?
        } else {
            let counter = system.actor::<Counter<1>>("a")?;
            counter.within(limit).call(()).await?
        };
        assert_eq!(count, expected);
    }
    Ok(())
}

#[test]
fn release_that_cannot_be_rolled_back_fails_in_an_odd_seed() {
    let report = failure(|| upgrade().run(count));
    assert_contains(&report, &["seed 1: violated", "state version 2 to 1"]);
}

#[test]
fn upgrade_has_the_default_faults_beside_its_own_stops() {
    let test = this_test().seeds(0..2).shrink(Duration::ZERO);
    let test = test.rolling_upgrade(|old| old, |new| new);
    let report = test.failure(async |world| {
        let is_deployment = |episode: &Episode| episode.fault == Fault::Stop;
        assert!(
            world.plan().episodes.iter().all(is_deployment),
            "other faults"
        );
        Ok(())
    });
    assert_contains(&report, &["other faults", "these faults are the default"]);
}

#[test]
fn body_has_the_extra_time_of_the_recommended_faults() {
    let test = quick().rolling_upgrade(SystemBuilder::store, SystemBuilder::store);
    let body = |world| idle(world, Duration::from_secs(85));
    test.recommended_faults().run(body);
}

async fn store_a_state(world: World) -> Result<(), TestError> {
    let system = world.system(NodeId(1)).await;
    system.actor::<Counter<2>>("a")?.call(()).await?;
    Ok(())
}

#[test]
fn stranded_state_fails_although_no_call_needs_it() {
    let upgrade_to = |new: Release| upgrade_between(SystemBuilder::actors::<Counter<2>>, new);
    let report = failure(|| upgrade_to(SystemBuilder::actors::<Counter<1>>).run(store_a_state));
    assert_contains(&report, &["counter/a cannot be read"]);
    let retire = SystemBuilder::store;
    let report = failure(|| upgrade_to(retire).end_early().run(store_a_state));
    assert_contains(&report, &["no node runs the actor type"]);
    upgrade_to(retire).allow_site("counter").run(store_a_state);
    let report = failure(|| upgrade_to(|builder| builder).run(store_a_state));
    assert_contains(&report, &["the nodes have no store"]);
}

/// A database that never responds.
struct Unresponsive;

impl CheckpointStore for Unresponsive {
    async fn load(&self, _: &str, _: FencingToken) -> ActorResult<Option<Vec<u8>>> {
        pending().await
    }

    async fn save(&self, _: &[Checkpoint]) -> ActorResult {
        pending().await
    }

    async fn list(&self, _: &str, _: usize) -> ActorResult<Vec<Checkpoint>> {
        pending().await
    }
}

#[test]
fn release_that_cannot_reach_its_states_fails() {
    let test = upgrade_between(SystemBuilder::actors::<Counter<1>>, |new| {
        new.configure(|config| config.allow_fencing_token_reset = true)
            .actors_with(ActorType::<Counter<1>>::new().checkpoints(Unresponsive))
    });
    assert_fails(&["could serve the actors"], || test.run_programs());
}

#[test]
fn release_that_forgets_its_database_fails() {
    let with_database = |builder: SystemBuilder| {
        builder
            .configure(|config| config.allow_fencing_token_reset = true)
            .actors_with(ActorType::<Counter<2>>::new().checkpoints(OneRow))
    };
    let upgrade_to = |new: Release| upgrade_between(with_database, new);
    upgrade_to(with_database).run(store_a_state);
    let report = failure(|| upgrade_to(SystemBuilder::actors::<Counter<2>>).run(store_a_state));
    assert_contains(&report, &["which this node lacks"]);
}

/// A release of the counter that loads its state, but handles no message.
#[derive(Default, Serialize, Deserialize)]
struct Broken(u64);

impl Actor for Broken {
    type Message = ();
    type Reply = u64;

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult<u64> {
        Err("a setting is missing".into())
    }
}

impl ClusterActor for Broken {
    const NAME: &str = "broken";
}

#[test]
fn release_whose_actor_always_fails_is_caught() {
    let test = quick().rolling_upgrade(SystemBuilder::messaging, SystemBuilder::actors::<Broken>);
    // A fault that outlasts the test excuses a store that does not respond, but no failed call.
    let fault = Fault::ClockOffset { offset_ms: 1 };
    let time = Duration::ZERO..Duration::from_secs(70);
    let test = test.faults(move |_| vec![Episode::during(fault, Target::All, time.clone())]);
    let report = failure(|| test.run_actor::<Broken>(|_| ()));
    assert_contains(&report, &["could serve the actors"]);
}

#[test]
fn the_same_release_passes_without_a_rollback() {
    upgrade().without_rollback().run(async |world| {
        count(world.clone()).await?;
        assert!(world.is_upgraded(NodeId(1)));
        Ok(())
    });
}
