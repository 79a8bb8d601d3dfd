//! The stored states of actors and children through the releases of a service.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};
use steadfast::actor::{Actor, ActorContext, ActorError, ActorResult, ClusterActor, StoredState};
use steadfast::cluster::{Child, ChildError, ChildType};
use steadfast::process::ExitReason;
use steadfast::runtime::NodeId;
use steadfast::store::{LeaseId, Operation, Store, Transaction};
use steadfast::{System, SystemBuilder};
use steadfast_sim::fault::{Fault, Target};
use steadfast_sim::{Test, TestError, World};

use super::actors::is_reported;
use super::cluster_moves::{LIMIT, TestExt as _, on_note, shared, short, systems};
use super::harness::{SECOND, assert_contains, assert_matches};

/// Returns the release with which a node starts.
pub(super) fn release() -> u32 {
    shared::<AtomicU32>().load(Relaxed)
}

/// Prepares the calls of [`deploy`] for these nodes.
pub(super) fn with_deployments(test: Test, nodes: &'static [u32]) -> Test {
    let restart = |(count, node): (u32, &u32)| {
        let target = Target::Node(NodeId(*node));
        on_note(count, Fault::Stop, target, SECOND * 2)
    };
    test.end_early()
        .faults(move |_| (1..).zip(nodes).map(restart).collect())
}

/// Restarts a node with a release, and waits for the rebalancing.
pub(super) async fn deploy(world: &World, node: u32, release: u32) -> Vec<System> {
    let before = world.incarnation(NodeId(node));
    world.shared_state::<AtomicU32>().store(release, Relaxed);
    world.note("fault");
    world.sleep(LIMIT).await;
    assert!(world.incarnation(NodeId(node)) > before);
    systems(world).await
}

/// Defines a release of an actor that replaces its state with the JSON of a message, and replies
/// with it.
macro_rules! customer {
    ($name:ident { $($fields:tt)* } hooks { $($hooks:tt)* } state { $($state:tt)* }) => {
        #[derive(Default, Serialize, Deserialize)]
        struct $name { $($fields)* }

        impl Actor for $name {
            type Message = Option<String>;
            type Reply = String;

            async fn handle(
                &mut self,
                new: Option<String>,
                context: &mut ActorContext<Self>,
            ) -> ActorResult<String> {
                if let Some(new) = new {
                    *self = serde_json::from_str(&new)?;
                    context.checkpoint();
                }
                Ok(serde_json::to_string(self)?)
            }

            $($hooks)*
        }

        impl ClusterActor for $name {
            const NAME: &str = "customers";
            $($state)*
        }
    };
}

customer!(First { credit: u64, debt: u64 } hooks {} state {});

customer!(Extended { debt: u64, credit: u64, #[serde(default)] starts: u64 } hooks {
    async fn start(&mut self, _: &mut ActorContext<Self>) -> ActorResult {
        self.starts += 1;
        Ok(())
    }
} state {});

customer!(Merged { balance: u64 } hooks {} state {
    const STATE_VERSION: u32 = 2;

    fn migrate_state(stored: StoredState<'_>) -> ActorResult<Self> {
        assert_eq!(stored.version(), 1);
        let First { credit, debt } = stored.decode()?;
        Ok(Self { balance: credit - debt })
    }
});

const KEY: &str = "steadfast-actors/customers/ann";

fn releases(name: &'static str) -> Test {
    let test = with_deployments(short(name, 100).nodes(1), &[1; 5]);
    test.system(|builder| {
        let builder = builder.nodes([1]);
        match release() {
            0 => builder.actors::<First>(),
            1 => builder.actors::<Extended>(),
            _ => builder.actors::<Merged>(),
        }
    })
}

fn one_node_with<A: ClusterActor>(name: &'static str, seconds: u32) -> Test {
    let test = short(name, seconds).nodes(1);
    test.system(SystemBuilder::actors::<A>)
}

async fn call<A>(all: &[System], new: Option<&Value>) -> Result<Value, ActorError>
where
    A: ClusterActor<Message = Option<String>, Reply = String>,
{
    let customer = all[0].actor::<A>("ann").unwrap().within(SECOND);
    let reply = customer.call(new.map(Value::to_string)).await?;
    Ok(reply.parse().unwrap())
}

/// The record of a host on n9 that runs no type.
const HOST_OF_0_1_6: &[u8] = &[1, 9, 0, 0, 0, 1, 0, 1, 0, 1];

/// Stores the record of a host that does not run, and returns its lease.
async fn announce_host(store: &Store, record: Vec<u8>) -> Result<LeaseId, TestError> {
    let lease = store.grant(LIMIT * 3).await?.lease;
    let host = format!("steadfast-cluster/hosts/{:016x}", lease.0);
    let put = Operation::put_leased(host, record, lease);
    store.transact(Transaction::of([put])).await?;
    Ok(lease)
}

fn first_state() -> Value {
    json!({ "credit": 1_000, "debt": 7 })
}

#[test]
fn new_field_is_stored_only_after_a_message_and_then_refused_by_the_earlier_release() {
    releases("rollback").run(async |world| {
        call::<First>(&systems(&world).await, Some(&first_state())).await?;
        deploy(&world, 1, 1).await;
        let all = deploy(&world, 1, 0).await;
        assert_eq!(call::<First>(&all, None).await?, first_state());
        let extended = call::<Extended>(&deploy(&world, 1, 1).await, None).await?;
        assert_eq!(extended, json!({ "credit": 1_000, "debt": 7, "starts": 1 }));
        let all = deploy(&world, 1, 0).await;
        let refused = call::<First>(&all, None).await;
        assert_matches!(refused, Err(ActorError::NotDelivered(_)));
        assert!(is_reported(&world, "field \"starts\" would be dropped"));
        let report = all[0].cluster()?.convert_states(First::NAME, LIMIT).await?;
        assert_eq!((report.unreadable, &*report.problems[0].0), (1, "ann"));
        // Within one layout, the changes of `start` are stored without a message.
        let all = deploy(&world, 1, 1).await;
        restart(&all[0]).await?;
        assert_eq!(call::<Extended>(&all, None).await?["starts"], 3);
        Ok(())
    });
}

#[test]
fn state_of_another_version_is_migrated_or_refused() {
    releases("migration").run(async |world| {
        call::<First>(&systems(&world).await, Some(&first_state())).await?;
        let all = deploy(&world, 1, 2).await;
        assert_eq!(call::<Merged>(&all, None).await?, json!({ "balance": 993 }));
        let cluster = all[0].cluster()?;
        assert_eq!(cluster.check_states(First::NAME, LIMIT).await?.outdated, 1);
        assert_eq!(cluster.convert_states(First::NAME, LIMIT).await?.current, 1);
        call::<Merged>(&all, Some(&json!({ "balance": 1 }))).await?;
        let all = deploy(&world, 1, 0).await;
        call::<First>(&all, None).await.unwrap_err();
        assert!(is_reported(&world, "from state version 2 to 1"));
        Ok(())
    });
}

#[test]
fn version_1_is_converted_once_no_host_has_a_release_before_0_1_7() {
    releases("old_host").run_systems(async |world, all| {
        let store = all[0].store()?;
        let cluster = all[0].cluster()?;
        let stored = vec![1, 0xe8, 7, 7];
        store.put(KEY, stored.clone()).await?;
        let lease = announce_host(store, HOST_OF_0_1_6.to_vec()).await?;
        // The activation also brings the node's view of the hosts up to date.
        assert_eq!(call::<First>(&all, None).await?, first_state());
        let convert = || cluster.convert_states(First::NAME, LIMIT);
        assert_matches!(convert().await, Err(ChildError::States(_)));
        store.revoke(lease).await?;
        for number in 0..150 {
            store.put(format!("{KEY}{number}"), stored.clone()).await?;
        }
        let report = cluster.check_states(First::NAME, LIMIT).await?;
        assert_eq!(report.outdated, 151);
        assert_eq!(convert().await?.current, 151);
        assert_eq!(cluster.children().len(), 1);
        let all = deploy(&world, 1, 1).await;
        assert_eq!(call::<Extended>(&all, None).await?["debt"], 7);
        Ok(())
    });
}

customer!(WriteOnly {
    #[serde(rename(serialize = "b"), skip_serializing_if = "Option::is_none")]
    a: Option<Value>
} hooks {} state {});

#[test]
fn checkpoint_that_could_not_be_loaded_fails_and_keeps_the_last_state() {
    one_node_with::<WriteOnly>("unloadable", 10).run_systems(async |_, all| {
        call::<WriteOnly>(&all, Some(&json!({}))).await?;
        let refused = call::<WriteOnly>(&all, Some(&json!({ "a": 1 }))).await;
        assert_contains(refused.unwrap_err(), "could not be loaded");
        assert_eq!(call::<WriteOnly>(&all, None).await?, json!({}));
        Ok(())
    });
}

#[test]
fn node_runs_no_actor_beside_a_host_of_a_release_before_0_1_7() {
    releases("outdated_host").run_systems(async |world, all| {
        call::<First>(&all, Some(&first_state())).await?;
        let lease = announce_host(all[0].store()?, HOST_OF_0_1_6.to_vec()).await?;
        let all = deploy(&world, 1, 1).await;
        let refused = call::<Extended>(&all, None).await;
        assert_matches!(refused, Err(ActorError::NotDelivered(_)));
        assert!(is_reported(&world, "upgrade n9 to 0.1.7 first"));

        all[0].store()?.revoke(lease).await?;
        assert_eq!(call::<Extended>(&all, None).await?["debt"], 7);
        Ok(())
    });
}

#[test]
fn state_of_a_child_that_could_not_be_loaded_is_not_stored() {
    let body = async |_, mut child: Child<(), Vec<Value>>| {
        while child.mailbox.receive().await.is_some() {}
        Ok::<_, ExitReason>(vec![json!(1)])
    };
    let test = short("unloadable_child", 10).nodes(1);
    test.system(move |builder| builder.child_type(ChildType::new("notes", body)))
        .run_systems(async |world, all| {
            let cluster = all[0].cluster()?;
            let start = |state: Vec<Value>| cluster.start_child("notes", "a", LIMIT, state);
            assert_matches!(start(vec![json!(1)]).await, Err(ChildError::Invalid(_)));
            start(Vec::new()).await?;
            cluster.address("notes", "a").send(SECOND, ()).await?;
            let restarted = cluster.restart_child("notes", "a", LIMIT).await;
            assert_matches!(restarted, Err(ChildError::WorkLost(_)));
            cluster.address("notes", "a").send(SECOND, ()).await?;
            assert!(all[0].stop().await.is_err());
            assert!(is_reported(&world, "could not be loaded"));
            Ok(())
        });
}

#[derive(Default, Serialize, Deserialize)]
enum Stage {
    #[default]
    Idle,
    Busy,
    V1(u8),
    V2(u8),
}

customer!(Staged { stage: Stage, is_saved_at_stop: bool } hooks {
    async fn start(&mut self, _: &mut ActorContext<Self>) -> ActorResult {
        self.stage = match self.stage {
            Stage::Idle | Stage::Busy => Stage::Idle,
            Stage::V1(number) | Stage::V2(number) => Stage::V2(number),
        };
        Ok(())
    }

    async fn stop(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if self.is_saved_at_stop {
            context.checkpoint();
        }
        Ok(())
    }
} state {});

#[test]
fn conversion_in_start_is_stored_only_on_request_unlike_other_changes() {
    one_node_with::<Staged>("converted", 20).run_systems(async |world, all| {
        for (stage, is_saved_at_stop, is_stored) in [
            (json!({ "V1": 1 }), false, false),
            (json!({ "V1": 1 }), true, true),
            (json!("Busy"), false, true),
        ] {
            let state = json!({ "stage": stage, "is_saved_at_stop": is_saved_at_stop });
            call::<Staged>(&all, Some(&state)).await?;
            let before = all[0].store()?.get(KEY).await?;
            for _ in 0..2 {
                restart(&all[0]).await?;
                world.sleep(SECOND).await;
            }
            assert_eq!(all[0].store()?.get(KEY).await? != before, is_stored);
        }
        assert!(is_reported(&world, "changes of `start` are not stored"));
        Ok(())
    });
}

/// Exact in its compact form, and rounded to thousands in its readable one.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Size(pub(super) u64);

impl Serialize for Size {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        let unit = if output.is_human_readable() { 1_000 } else { 1 };
        output.serialize_u64(self.0 / unit)
    }
}

impl<'de> Deserialize<'de> for Size {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let unit = if input.is_human_readable() { 1_000 } else { 1 };
        Ok(Self(u64::deserialize(input)? * unit))
    }
}

/// Returns another number each time, like a random ID.
fn next_number() -> u64 {
    shared::<AtomicU64>().fetch_add(1, Relaxed)
}

fn number_if_null<'de, D: Deserializer<'de>>(input: D) -> Result<u64, D::Error> {
    Ok(Option::deserialize(input)?.unwrap_or_else(next_number))
}

/// Replies with its state after a checkpoint. With `IS_RANDOM`, each default state has another ID.
#[derive(Serialize, Deserialize)]
struct Disk<const IS_RANDOM: bool> {
    #[serde(deserialize_with = "number_if_null")]
    id: u64,
    used: Size,
}

impl<const IS_RANDOM: bool> Default for Disk<IS_RANDOM> {
    fn default() -> Self {
        let id = if IS_RANDOM { next_number() } else { 0 };
        Self { id, used: Size(0) }
    }
}

impl<const IS_RANDOM: bool> Actor for Disk<IS_RANDOM> {
    /// The number of bytes to add, or `None` to delete the state.
    type Message = Option<u64>;
    type Reply = (u64, u64);

    async fn handle(
        &mut self,
        bytes: Option<u64>,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<(u64, u64)> {
        self.used.0 += bytes.unwrap_or(0);
        match bytes {
            Some(_) => context.checkpoint(),
            None => context.delete(),
        }
        Ok((self.id, self.used.0))
    }
}

impl<const IS_RANDOM: bool> ClusterActor for Disk<IS_RANDOM> {
    const NAME: &str = "customers";
}

fn disks<const IS_RANDOM: bool>(name: &'static str) -> Test {
    one_node_with::<Disk<IS_RANDOM>>(name, 20).end_early()
}

async fn restart(system: &System) -> Result<(), TestError> {
    let cluster = system.cluster()?;
    Ok(cluster.restart_child("customers", "ann", LIMIT).await?)
}

#[test]
fn each_checkpoint_of_a_state_with_a_rounded_readable_form_loads_exactly() {
    disks::<false>("rounded").run_first(async |_, system| {
        let disk = system.actor::<Disk<false>>("ann")?;
        for bytes in [1_234_567, 1, 1] {
            let before = system.store()?.get(KEY).await?;
            disk.call(Some(bytes)).await?;
            assert_ne!(system.store()?.get(KEY).await?, before);
        }
        restart(&system).await?;
        assert_eq!(disk.call(Some(0)).await?, (0, 1_234_569));
        let format = system.store()?.get(KEY).await?.unwrap().value[0];
        assert_eq!(format, 3, "only the compact form is exact");
        let report = system.cluster()?.check_states("customers", LIMIT).await?;
        assert_eq!(report.current, 1, "{report:?}");
        Ok(())
    });
}

#[test]
fn value_that_decoding_has_converted_is_stored_by_a_checkpoint_or_a_conversion() {
    disks::<false>("decoded").run_first(async |_, system| {
        let (store, cluster) = (system.store()?, system.cluster()?);
        let with_null = b"\x02\x01\x00\x82\xa2id\xc0\xa4used\x00".to_vec();
        let inactive = format!("{KEY}e");
        store.put(KEY, with_null.clone()).await?;
        store.put(&*inactive, with_null.clone()).await?;
        let disk = system.actor::<Disk<false>>("ann")?;
        let acknowledged = disk.call(Some(0)).await?;
        restart(&system).await?;
        assert_eq!(disk.call(Some(0)).await?, acknowledged);
        assert_eq!(cluster.check_states("customers", LIMIT).await?.outdated, 1);
        assert_eq!(cluster.convert_states("customers", LIMIT).await?.current, 2);
        assert_ne!(*store.get(inactive).await?.unwrap().value, with_null);
        Ok(())
    });
}

#[test]
fn deleted_actor_stays_deleted_until_its_state_changes() {
    disks::<false>("deleted").run_first(async |world, system| {
        let disk = system.actor::<Disk<false>>("ann")?;
        disk.call(Some(1)).await?;
        disk.call(None).await?;
        disk.call(Some(0)).await?;
        for _ in 0..2 {
            disk.send(Some(0)).await?;
            world.sleep(SECOND).await;
            let report = system.cluster()?.check_states("customers", LIMIT).await?;
            assert_eq!(report.current, 0);
            restart(&system).await?;
        }
        // This instance cannot know of the deletion, and acknowledges the checkpoint.
        disk.call(Some(0)).await?;
        assert!(system.store()?.get(KEY).await?.is_some());
        Ok(())
    });
}

#[test]
fn default_state_that_differs_each_time_is_stored_by_a_checkpoint_after_a_deletion() {
    disks::<true>("random_default").run_first(async |_, system| {
        let disk = system.actor::<Disk<true>>("ann")?;
        disk.call(None).await?;
        let acknowledged = disk.call(Some(0)).await?;
        restart(&system).await?;
        assert_eq!(disk.call(Some(0)).await?, acknowledged);
        Ok(())
    });
}
