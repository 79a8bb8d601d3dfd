//! Messages, monitors, tasks and children on simulated nodes. The scenarios
//! `remote_messaging` and `cluster_supervisor` cover random faults.

use std::future::pending;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::cluster::{
    Child, ChildError, ChildLocation, ChildType, Cluster, Down, Interruption, Message,
    ReceiverError, Rejection, RemoteError, Task,
};
use steadfast::process::{ExitReason, FullPolicy, Reply};
use steadfast::runtime::NodeId;
use steadfast::{Context, System, SystemBuilder, SystemError};
use steadfast_sim::fault::{Episode, Fault, Start, Target};
use steadfast_sim::{Test, TestError, World, test};
use steadfast_tests::seeds;

use super::harness::{SECOND, has_incident};

const LIMIT: Duration = Duration::from_secs(5);
/// The time of the partition in tests that have one.
const CUT: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
enum Request {
    Add(String),
    Count(Reply<usize>),
    Text(usize, Reply<String>),
    Ignore(Reply<()>),
    Hang,
    Fail,
}

impl Message for Request {
    const NAME: &str = "request";
}

/// A value that claims to be version `V` of [`Request`].
#[derive(Serialize, Deserialize)]
struct Foreign<const V: u32>(u8);

impl<const V: u32> Message for Foreign<V> {
    const NAME: &str = "request";
    const VERSION: u32 = V;
}

#[derive(Serialize, Deserialize)]
struct Forever;

impl Message for Forever {
    const NAME: &str = "forever";
}

impl Task for Forever {
    type Output = ();
}

async fn handle(request: Request, count: &mut usize) -> Result<(), ExitReason> {
    match request {
        Request::Add(_) => *count += 1,
        Request::Count(reply) => reply.answer(*count),
        Request::Text(len, reply) => reply.answer(" ".repeat(len)),
        Request::Ignore(reply) => drop(reply),
        Request::Hang => pending().await,
        Request::Fail => return Err("requested failure".into()),
    }
    Ok(())
}

async fn server(context: Context, name: &str, policy: FullPolicy) -> Result<(), ExitReason> {
    let (address, mut mailbox) = context.mailbox(2, policy);
    let name = format!("{name}-{}", context.id().node.0);
    context.serve("names", name, &address).await?;
    let mut count = 0;
    while let Some(request) = mailbox.receive().await {
        handle(request, &mut count).await?;
    }
    Ok(())
}

async fn member(context: Context) -> Result<(), SystemError> {
    let (address, mut mailbox) = context.mailbox::<()>(2, FullPolicy::Wait);
    context.serve("groups", "all", &address).await?;
    while mailbox.receive().await.is_some() {}
    Ok(())
}

async fn counter(_: Context, mut child: Child<Request, usize>) -> Result<usize, ExitReason> {
    while let Some(request) = child.mailbox.receive().await {
        handle(request, &mut child.state).await?;
    }
    Ok(child.state)
}

fn messaging(builder: SystemBuilder) -> SystemBuilder {
    builder
        .names("names")
        .groups("groups")
        .task(|_, Forever| pending::<Result<(), ExitReason>>())
        .worker("waits", |context| {
            server(context, "waits", FullPolicy::Wait)
        })
        .worker("rejects", |context| {
            server(context, "rejects", FullPolicy::Reject)
        })
        .worker("member", member)
}

/// Places all counters on the last available node.
fn supervising(builder: SystemBuilder) -> SystemBuilder {
    let counters = ChildType::new("counters", counter).placement(|_, nodes| nodes[nodes.len() - 1]);
    let finishes = ChildType::new("finishes", async |_, _: Child| Ok::<_, ExitReason>(()));
    let idle = |_, _: Child| pending::<Result<(), ExitReason>>();
    let builder = builder.child_type(counters).child_type(finishes);
    builder.singleton("idle", idle)
}

fn three_nodes(name: &'static str, system: fn(SystemBuilder) -> SystemBuilder) -> Test {
    let test = test(name).nodes(3).seeds(seeds(0..3));
    test.duration(SECOND * 60).system(system)
}

fn isolate_third(_seed: u64) -> Vec<Episode> {
    vec![Episode {
        fault: Fault::Cut { in_flight: true },
        target: Target::Node(NodeId(3)),
        start: Start::At(CUT),
        duration: Some(SECOND * 20),
    }]
}

/// Returns the first node's handle, once all nodes have found each other.
async fn first(world: &World) -> Result<Cluster, TestError> {
    world.sleep(SECOND * 3).await;
    Ok(world.system(NodeId(1)).await.cluster()?.clone())
}

fn rejection<T: std::fmt::Debug>(result: Result<T, RemoteError>) -> Rejection {
    let Err(RemoteError::NotDelivered(cause)) = result else {
        panic!("not a rejection: {result:?}");
    };
    cause
}

fn add(len: usize) -> Request {
    Request::Add(" ".repeat(len))
}

#[test]
fn invalid_messages_are_rejected_and_the_receiver_keeps_running() {
    three_nodes("invalid_messages", messaging).run(async |world| {
        let cluster = first(&world).await?;
        let to = cluster.address("names", "waits-2");
        to.send(LIMIT, add(1_000_000)).await?;
        let large = rejection(to.send(LIMIT, add(1 << 20)).await);
        assert!(matches!(large, Rejection::TooLarge { .. }));
        let other = cluster.address("names", "waits-2").send(LIMIT, ()).await;
        assert_eq!(rejection(other), Rejection::UnknownType("()".into()));
        let newer = cluster.address("names", "waits-2");
        let sent = 2;
        let accepted = 1;
        let newer = rejection(newer.send(LIMIT, Foreign::<2>(4)).await);
        assert_eq!(newer, Rejection::Version { sent, accepted });
        let foreign = cluster.address("names", "waits-2");
        // An unknown variant, a truncated one, and a call that is not sent as one.
        for variant in [9, 0, 1] {
            let cause = rejection(foreign.send(LIMIT, Foreign::<1>(variant)).await);
            assert!(matches!(cause, Rejection::Undecodable(_)), "{cause}");
        }
        foreign.cast(LIMIT, Foreign(9)).await?;
        let result = to.call(LIMIT, |reply| Request::Text(1 << 20, reply)).await;
        let Err(RemoteError::Failed(ReceiverError::InvalidResult(_))) = result else {
            panic!("an oversized reply was not rejected");
        };
        assert_eq!(to.call(LIMIT, Request::Count).await?, 1);
        let sender = world.system(NodeId(1)).await;
        assert!(has_incident(&sender, "1 cast messages to n2 failed").await);
        Ok(())
    });
}

#[test]
fn local_and_remote_receivers_give_the_same_results() {
    three_nodes("same_results", messaging).run(async |world| {
        let cluster = first(&world).await?;
        for node in [1, 2] {
            let to = cluster.address("names", format!("rejects-{node}"));
            let no_reply = RemoteError::Failed(ReceiverError::NoReply);
            assert_eq!(to.call(LIMIT, Request::Ignore).await, Err(no_reply));
            let process = to.process(LIMIT).await?;
            let monitor = cluster.monitor(process);
            to.cast(LIMIT, Request::Fail).await?;
            assert_eq!(monitor.await, Down::Exited("requested failure".into()));
            let again = cluster.monitor(process).await;
            assert_eq!(again, Down::Exited(ExitReason::NoProcess));
            world.sleep(SECOND).await;
            to.send(LIMIT, Request::Hang).await?;
            let timed_out = RemoteError::Unknown(Interruption::TimedOut(SECOND));
            assert_eq!(to.call(SECOND, Request::Count).await, Err(timed_out));
            to.send(LIMIT, add(0)).await?;
            assert_eq!(rejection(to.send(LIMIT, add(0)).await), Rejection::Full);
        }
        let absent = cluster.address("names", "absent").send(SECOND, ()).await;
        assert!(matches!(rejection(absent), Rejection::NotFound(_)));
        let results = cluster.address("groups", "all").dispatch(LIMIT, ()).await?;
        let nodes = results
            .into_iter()
            .map(|(process, sent)| (process.node.0, sent));
        assert_eq!(Vec::from_iter(nodes), [1, 2, 3].map(|node| (node, Ok(()))));
        Ok(())
    });
}

#[test]
fn stalled_receiver_exhausts_only_its_own_credit() {
    three_nodes("stalled_receiver", messaging).run(async |world| {
        let cluster = first(&world).await?;
        let stalled = cluster.address("names", "waits-2");
        stalled.send(LIMIT, Request::Hang).await?;
        let mut queued = 0;
        while queued < 10_000 && stalled.cast(SECOND, add(0)).await.is_ok() {
            queued += 1;
        }
        assert_eq!(queued, 2 + 2_048);
        assert_eq!(
            rejection(stalled.cast(SECOND, add(0)).await),
            Rejection::Full
        );
        let neighbour = cluster.address("names", "rejects-2");
        assert_eq!(neighbour.call(SECOND, Request::Count).await?, 0);
        let status = world.system(NodeId(1)).await.status().await;
        assert_eq!(status.messaging.unwrap().links[0].unconfirmed, 2_048);
        Ok(())
    });
}

#[test]
fn partition_fires_monitors_and_kills_tasks() {
    let test = three_nodes("partitioned_task", messaging).faults(isolate_third);
    test.run(async |world| {
        let cluster = first(&world).await?;
        let third = world.system(NodeId(3)).await;
        let process = cluster.address::<Request>("names", "waits-3");
        let monitor = cluster.monitor(process.process(LIMIT).await?);
        let before = third.node().process_count();
        let lost = RemoteError::Unknown(Interruption::Disconnected(NodeId(3)));
        assert_eq!(cluster.run(NodeId(3), CUT * 2, Forever).await, Err(lost));
        assert_eq!(monitor.await, Down::Unreachable);
        assert!(world.time() < CUT + Duration::from_millis(3_600));
        world.sleep(SECOND).await;
        assert_eq!(third.node().process_count(), before);
        Ok(())
    });
}

#[test]
fn node_without_messaging_is_reported_as_unreachable() {
    let boot = async |node: steadfast::Node<steadfast_sim::SimRuntime>| {
        let old = System::builder().nodes([1, 2]).names("names");
        if steadfast::runtime::Identity::node(node.runtime()) == NodeId(2) {
            old.start_on(&node).await?;
            return Ok(());
        }
        let system = old.messaging().start_on(&node).await?;
        let error = system.cluster()?.run(NodeId(2), LIMIT, Forever).await;
        assert_eq!(rejection(error), Rejection::Unreachable(NodeId(2)));
        Ok(())
    };
    let test = test("without_messaging").nodes(2).seeds(0..1).boot(boot);
    test.run(async |world| {
        world.sleep(LIMIT + SECOND).await;
        Ok(())
    });
}

#[test]
fn graceful_shutdown_moves_state_without_failing_calls_and_reports_a_stuck_child() {
    three_nodes("graceful_move", supervising).run(async |world| {
        let cluster = first(&world).await?;
        for name in ["moves", "stuck"] {
            cluster
                .start_child("counters", name, LIMIT, 7_usize)
                .await?;
        }
        let [moves, stuck] = ["moves", "stuck"].map(|name| cluster.address("counters", name));
        stuck.cast(LIMIT, add(0)).await?;
        stuck.send(LIMIT, Request::Hang).await?;
        assert_eq!(moves.process(LIMIT).await?.node, NodeId(3));
        let third = world.system(NodeId(3)).await;
        let mut stopping = Box::pin(third.stop());
        let mut expected = 7;
        while world.within(SECOND / 100, &mut stopping).await.is_none() {
            moves.send(SECOND, add(0)).await?;
            expected += 1;
            assert_eq!(moves.call(SECOND, Request::Count).await?, expected);
        }
        assert_eq!(moves.process(LIMIT).await?.node, NodeId(2));
        assert_eq!(stuck.call(LIMIT, Request::Count).await?, 7);
        assert!(cluster.children().iter().all(|child| child.restarts == 0));
        assert!(has_incident(&third, "stuck did not hand over").await);
        Ok(())
    });
}

#[test]
fn child_of_a_partitioned_node_restarts_elsewhere_from_its_stored_state() {
    let test = three_nodes("partitioned_child", supervising).faults(isolate_third);
    test.run(async |world| {
        let cluster = first(&world).await?;
        cluster.start_child("counters", "a", LIMIT, 7_usize).await?;
        let child = cluster.address("counters", "a");
        child.send(LIMIT, add(0)).await?;
        let old = child.process(LIMIT).await?;
        world.sleep_until(CUT + LIMIT).await;
        assert_eq!(child.call(CUT, Request::Count).await?, 7);
        assert!(!world.system(old.node).await.node().is_alive(old));
        Ok(())
    });
}

fn stall_third_disk(_seed: u64) -> Vec<Episode> {
    vec![Episode {
        fault: Fault::Hold,
        target: Target::disk(NodeId(3)),
        start: Start::At(CUT),
        duration: Some(SECOND * 40),
    }]
}

#[test]
fn lagging_host_whose_writes_conflict_gives_up_its_children() {
    let test = three_nodes("conflicting_host", supervising).faults(stall_third_disk);
    test.run(async |world| {
        let cluster = first(&world).await?;
        cluster.start_child("counters", "a", LIMIT, 7_usize).await?;
        world.sleep_until(CUT + SECOND).await;
        // This changes the record without the host seeing it.
        let stopped = cluster.stop_child("counters", "a", SECOND).await;
        assert!(matches!(stopped, Err(ChildError::TimedOut(_))));
        let child = cluster.address("counters", "a");
        child.send(LIMIT, Request::Fail).await?;
        Ok(cluster.stop_child("counters", "a", CUT * 3).await?)
    });
}

#[test]
fn host_that_cannot_follow_the_store_gives_up_its_children() {
    let test = three_nodes("lagging_host", supervising).faults(stall_third_disk);
    test.run(async |world| {
        let cluster = first(&world).await?;
        cluster.start_child("counters", "a", LIMIT, 7_usize).await?;
        let child = cluster.address("counters", "a");
        world.sleep_until(CUT + SECOND).await;
        child.send(LIMIT, Request::Fail).await?;
        world.sleep(SECOND).await;
        assert_eq!(child.call(CUT * 2, Request::Count).await?, 7);
        Ok(())
    });
}

#[test]
fn children_are_started_once_given_up_revived_and_removed() {
    three_nodes("child_lifecycle", supervising).run(async |world| {
        let cluster = first(&world).await?;
        let start = || cluster.start_child("counters", "a", LIMIT, 1_usize);
        start().await?;
        assert!(matches!(start().await, Err(ChildError::AlreadyStarted(_))));
        let wrong = cluster.start_child("counters", "b", LIMIT, 1_i32).await;
        assert!(matches!(wrong, Err(ChildError::Invalid(_))));
        let unknown = cluster.start_child("typo", "b", LIMIT, ()).await;
        assert_eq!(unknown, Err(ChildError::UnknownType("typo".into())));
        let child = cluster.address("counters", "a");
        for _ in 0..4 {
            child.send(LIMIT, Request::Fail).await?;
            world.sleep(SECOND / 2).await;
        }
        let given_up = Rejection::GivenUp("error: requested failure".into());
        assert_eq!(rejection(child.send(LIMIT, add(0)).await), given_up);
        start().await?;
        let monitor = cluster.monitor(child.process(LIMIT).await?);
        cluster.stop_child("counters", "a", LIMIT).await?;
        assert_eq!(monitor.await, Down::Exited(ExitReason::Normal));
        cluster.start_child("finishes", "a", LIMIT, ()).await?;
        world.sleep(SECOND).await;
        let [singleton] = &cluster.children()[..] else {
            panic!("{:?}", cluster.children());
        };
        assert!(singleton.name == "idle" && matches!(singleton.location, ChildLocation::Node(_)));
        Ok(())
    });
}

#[test]
fn child_that_another_caller_has_just_revived_is_not_given_up() {
    let test = test("concurrent_revival").nodes(1).seeds(0..10);
    test.system(supervising).run(async |world| {
        let cluster = first(&world).await?;
        let child = cluster.address("counters", "a");
        cluster.start_child("counters", "a", LIMIT, 1_usize).await?;
        for _ in 0..4 {
            child.send(LIMIT, Request::Fail).await?;
            world.sleep(SECOND / 2).await;
        }
        let revive = async || {
            let started = cluster.start_child("counters", "a", LIMIT, 1_usize).await;
            (started.is_ok(), child.call(LIMIT, Request::Count).await)
        };
        let (one, other) = tokio::join!(biased; revive(), revive());
        assert_eq!((one, other), ((true, Ok(1)), (false, Ok(1))));
        Ok(())
    });
}

#[test]
fn cast_just_before_a_graceful_stop_is_not_reported_as_failed() {
    three_nodes("cast_before_stop", messaging).run(async |world| {
        let to = first(&world).await?.address("names", "waits-2");
        to.send(LIMIT, add(0)).await?;
        to.cast(LIMIT, add(0)).await?;
        let sender = world.system(NodeId(1)).await;
        sender.stop().await;
        let third = world.system(NodeId(3)).await;
        let to = third.cluster()?.address("names", "waits-2");
        assert_eq!(to.call(LIMIT, Request::Count).await?, 2);
        assert!(!has_incident(&sender, "cast messages").await);
        Ok(())
    });
}
