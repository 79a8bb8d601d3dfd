//! A rolling upgrade finds a release whose stored actors, children or requests fail.

use std::future::pending;

use serde::{Deserialize, Serialize};
use steadfast::actor::{
    Actor, ActorContext, ActorResult, ActorType, Checkpoint, CheckpointStore, ClusterActor,
};
use steadfast::cluster::{Child, ChildType};
use steadfast::coordination::FencingToken;
use steadfast::process::ExitReason;
use steadfast::runtime::NodeId;
use steadfast::{Context, SystemBuilder};
use steadfast_base::__private::Mutex;

use super::{SECOND, assert_contains, assert_fails, quick};
use crate::testing::Test;
use crate::{TestError, World};

/// The treatments of a state that another release has created.
const WORKS: u8 = 0;
const START_FAILS: u8 = 1;
const START_HANGS: u8 = 2;
const CALL_FAILS: u8 = 3;
const CALL_HANGS: u8 = 4;
const LATER_CALLS_FAIL: u8 = 5;

#[derive(Serialize, Deserialize)]
struct Account<const RELEASE: u8> {
    created_by: u8,
    calls: u64,
}

impl<const RELEASE: u8> Default for Account<RELEASE> {
    fn default() -> Self {
        Self {
            created_by: RELEASE,
            calls: 0,
        }
    }
}

impl<const RELEASE: u8> Actor for Account<RELEASE> {
    type Message = ();
    type Reply = u64;

    async fn start(&mut self, _: &mut ActorContext<Self>) -> ActorResult {
        match RELEASE {
            START_FAILS if self.created_by != RELEASE => Err("unknown currency".into()),
            START_HANGS if self.created_by != RELEASE => pending().await,
            _ => Ok(()),
        }
    }

    async fn handle(&mut self, (): (), context: &mut ActorContext<Self>) -> ActorResult<u64> {
        match RELEASE {
            CALL_FAILS if self.created_by != RELEASE => return Err("unknown currency".into()),
            CALL_HANGS => pending().await,
            LATER_CALLS_FAIL if self.calls > 40 => return Err("overflow".into()),
            _ => {}
        }
        self.calls += 1;
        context.checkpoint();
        Ok(self.calls)
    }
}

impl<const RELEASE: u8> ClusterActor for Account<RELEASE> {
    const NAME: &str = "account";
}

/// Returns a test without faults. With one node, seed 0 upgrades it at 10 s, and seed 1 also rolls
/// it back at 25 s.
fn test(nodes: u32, seed: u64) -> Test {
    quick().nodes(nodes).seeds(seed..seed + 1)
}

fn upgrade<Old: ClusterActor, New: ClusterActor>(nodes: u32, seed: u64) -> Test {
    test(nodes, seed).rolling_upgrade(SystemBuilder::actors::<Old>, SystemBuilder::actors::<New>)
}

async fn open_account(world: World) -> Result<(), TestError> {
    let system = world.system(NodeId(1)).await;
    system.actor::<Account<WORKS>>("a")?.call(()).await?;
    Ok(())
}

#[test]
fn stored_actor_that_cannot_start_fails_even_if_its_type_is_allowed() {
    let test = upgrade::<Account<WORKS>, Account<START_FAILS>>(1, 0).allow_site("account");
    let parts = ["after the upgrade", "account/a", "unknown currency"];
    assert_fails(&parts, || test.run(open_account));
}

#[test]
fn stored_actor_that_cannot_start_after_a_rollback_fails() {
    let test = upgrade::<Account<START_FAILS>, Account<WORKS>>(1, 1);
    let text = test.failure(async |world| {
        world.sleep_until(SECOND * 15).await;
        open_account(world).await
    });
    assert_contains(&text, &["after the rollback", "unknown currency"]);
}

#[test]
fn start_that_exceeds_the_limit_of_the_check_names_it() {
    let test = upgrade::<Account<WORKS>, Account<START_HANGS>>(1, 0);
    let parts = ["plan.limits.liveness", "account/a"];
    assert_fails(&parts, || test.run(open_account));
}

/// A database for one actor, without `list`.
pub(super) struct OneRow;

static ROW: Mutex<Option<Vec<u8>>> = Mutex::new(None);

impl CheckpointStore for OneRow {
    async fn load(&self, _: &str, _: FencingToken) -> ActorResult<Option<Vec<u8>>> {
        Ok(ROW.lock().clone())
    }

    async fn save(&self, checkpoints: &[Checkpoint]) -> ActorResult {
        ROW.lock().clone_from(&checkpoints[0].state);
        Ok(())
    }
}

#[test]
fn inactive_actor_in_a_database_that_cannot_start_fails() {
    fn release<A: ClusterActor>(builder: SystemBuilder) -> SystemBuilder {
        let actors = ActorType::<A>::new().passivate_after(SECOND);
        builder
            .configure(|config| config.allow_fencing_token_reset = true)
            .actors_with(actors.checkpoints(OneRow))
    }
    let test =
        test(1, 0).rolling_upgrade(release::<Account<WORKS>>, release::<Account<START_FAILS>>);
    let text = test.failure(open_account);
    assert_contains(&text, &["account/a", "unknown currency"]);
}

#[test]
fn handler_that_fails_only_for_stored_actors_fails() {
    let test = upgrade::<Account<WORKS>, Account<CALL_FAILS>>(3, 0);
    assert_fails(&["after the upgrade", "unknown currency"], || {
        test.run_actor::<Account<CALL_FAILS>>(|_| ());
    });
}

#[test]
fn handler_that_fails_for_a_workload_that_ignores_errors_fails_unless_allowed() {
    async fn call(world: World) -> Result<(), TestError> {
        open_account(world.clone()).await?;
        for step in 0..3 {
            world.sleep_until(SECOND * (20 + 10 * step)).await;
            let system = world.system(NodeId(1)).await;
            drop(system.actor::<Account<CALL_FAILS>>("a")?.call(()).await);
        }
        Ok(())
    }
    let test = || upgrade::<Account<WORKS>, Account<CALL_FAILS>>(1, 0);
    let parts = ["has served no actor", "unknown currency"];
    assert_fails(&parts, || test().run(call));
    test().allow_site("account").run(call);
}

/// Calls an actor 40 times before the upgrade of its node, and every 2 s after it. Ignores errors.
async fn call_throughout<const RELEASE: u8>(world: World) -> Result<(), TestError> {
    for _ in 0..40 {
        open_account(world.clone()).await?;
    }
    for step in 10..28 {
        world.sleep_until(SECOND * 2 * step).await;
        let system = world.system(NodeId(1)).await;
        let account = system.actor::<Account<RELEASE>>("a")?;
        drop(account.within(SECOND).call(()).await);
    }
    Ok(())
}

#[test]
fn handler_that_hangs_for_a_workload_that_ignores_errors_fails() {
    let test = upgrade::<Account<WORKS>, Account<CALL_HANGS>>(1, 0);
    let text = test.failure(call_throughout::<CALL_HANGS>);
    assert_contains(&text, &["a handler of account/a under the new release"]);
}

#[test]
fn handler_that_fails_only_some_calls_fails() {
    // The actor is not given up, which the test would also report.
    let new = |new: SystemBuilder| {
        new.actors_with(ActorType::<Account<LATER_CALLS_FAIL>>::new().intensity(100, SECOND))
    };
    let test = test(1, 0).rolling_upgrade(SystemBuilder::actors::<Account<WORKS>>, new);
    let text = test.failure(call_throughout::<LATER_CALLS_FAIL>);
    assert_contains(&text, &["has failed none of 40", "overflow"]);
}

#[test]
fn child_that_is_given_up_fails_unless_allowed() {
    let upgrade = || {
        let works = |_: Context, _: Child| pending::<Result<(), ExitReason>>();
        let fails = |_: Context, _: Child| async { Err::<(), _>(ExitReason::from("no setting")) };
        test(1, 0).rolling_upgrade(
            move |old| old.child_type(ChildType::new("job", works)),
            move |new| new.child_type(ChildType::new("job", fails)),
        )
    };
    async fn start_job(world: World) -> Result<(), TestError> {
        let system = world.system(NodeId(1)).await;
        let cluster = system.cluster()?;
        cluster.start_child("job", "a", SECOND * 5, ()).await?;
        Ok(())
    }
    let text = upgrade().failure(start_job);
    assert_contains(&text, &["job/a is given up", "no setting"]);
    upgrade().allow_site("job").run(start_job);
}

/// Defines a release of an actor that ignores its messages.
macro_rules! meter {
    ($name:ident, $message:ty, $reply:ty, $version:literal, $state_version:literal) => {
        #[derive(Default, Serialize, Deserialize)]
        struct $name(bool);

        impl Actor for $name {
            type Message = $message;
            type Reply = $reply;

            async fn handle(
                &mut self,
                _: $message,
                context: &mut ActorContext<Self>,
            ) -> ActorResult<$reply> {
                self.0 = true;
                context.checkpoint();
                Ok(Default::default())
            }
        }

        impl ClusterActor for $name {
            const NAME: &str = "meter";
            const VERSION: u32 = $version;
            const STATE_VERSION: u32 = $state_version;
        }
    };
}

meter!(Meter, u8, u8, 1, 1);
meter!(LongerMessage, (u8, u8), u8, 1, 1);
meter!(LongerReply, u8, (u8, u8), 1, 1);
meter!(NextVersion, u8, u8, 2, 1);
meter!(NextStateVersion, u8, u8, 1, 2);

/// Calls several actors from the first upgraded node, and ignores the errors.
async fn call_meters<A: ClusterActor<Message: Default>>(world: World) -> Result<(), TestError> {
    world.sleep_until(SECOND * 15).await;
    let node = (1..=3).map(NodeId).find(|node| world.is_upgraded(*node));
    let system = world.system(node.ok_or("no node is upgraded")?).await;
    for key in 0..8 {
        let meter = system.actor::<A>(key.to_string())?.within(SECOND / 2);
        drop(meter.call(Default::default()).await);
    }
    Ok(())
}

const REJECTED: [&str; 2] = ["because of the change of release", ".allow_site("];

#[test]
fn message_that_the_old_release_cannot_decode_fails() {
    let test = upgrade::<Meter, LongerMessage>(3, 0);
    assert_fails(&REJECTED, || test.run(call_meters::<LongerMessage>));
}

#[test]
fn reply_that_the_new_release_cannot_decode_fails() {
    let test = upgrade::<Meter, LongerReply>(3, 0);
    assert_fails(&REJECTED, || test.run(call_meters::<LongerReply>));
}

#[test]
fn rejected_version_fails_unless_allowed() {
    let upgrade = || upgrade::<Meter, NextVersion>(3, 0);
    assert_fails(&REJECTED, || upgrade().run(call_meters::<NextVersion>));
    for site in ["meter", "NextVersion"] {
        upgrade().allow_site(site).run(call_meters::<NextVersion>);
    }
}

#[test]
fn state_that_only_the_old_release_loads_fails_despite_the_rollback() {
    let text = upgrade::<Meter, NextStateVersion>(1, 1).failure(async |world| {
        let system = world.system(NodeId(1)).await;
        system.actor::<Meter>("0")?.call(0).await?;
        world.sleep_until(SECOND * 15).await;
        let system = world.system(NodeId(1)).await;
        let meter = system.actor::<NextStateVersion>("0")?;
        drop(meter.within(SECOND * 2).call(0).await);
        Ok(())
    });
    assert_contains(&text, &["the new release cannot load the state"]);
}

#[test]
fn call_to_a_removed_actor_type_without_states_fails() {
    let test = upgrade::<Meter, Account<WORKS>>(1, 0);
    let text = test.failure(async |world| {
        let system = world.system(NodeId(1)).await;
        system.actor::<Meter>("0")?.stop().await?;
        call_meters::<Meter>(world).await
    });
    assert_contains(&text, &["which is still called"]);
}

#[test]
fn actor_type_that_only_the_new_release_runs_passes() {
    let new = |new: SystemBuilder| new.actors::<Account<WORKS>>().actors::<Meter>();
    let test = test(3, 0).rolling_upgrade(SystemBuilder::actors::<Account<WORKS>>, new);
    test.run(call_meters::<Meter>);
}
