//! Messages, monitors and tasks between nodes.

use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, join, select, try_join_all};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use serde::{Deserialize, Serialize};
use steadfast::cluster::{
    Down, Interruption, Message, ReceiverError, Rejection, RemoteError, Task,
};
use steadfast::process::{ExitReason, FullPolicy};
use steadfast::runtime::NodeId;
use steadfast::runtime::tokio::TokioRuntime;
use steadfast::{Context, Node, System, SystemBuilder, SystemError};
use steadfast_sim::test;

use super::{
    FAULT_START, LIMIT, LONG_TIMEOUT, Request, connected_cluster, handle, increment,
    increment_with_padding, isolate_third, rejection, three_nodes,
};
use crate::conformance::harness::{SECOND, assert_contains, has_incident, on_local_network};

/// The number of unconfirmed messages that a node may send to one receiver.
const CREDIT: usize = 2_048;
/// The documented 3.5 seconds within which a monitor reports an unreachable node, plus a margin.
const DETECTION_LIMIT: Duration = Duration::from_millis(3_600);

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

fn messaging(builder: SystemBuilder) -> SystemBuilder {
    let waits = |context| server(context, "waits", FullPolicy::Wait);
    let rejects = |context| server(context, "rejects", FullPolicy::Reject);
    builder
        .names("names")
        .groups("groups")
        .replicated_names()
        .task(|_, Forever| pending::<Result<(), ExitReason>>())
        .worker("waits", waits)
        .worker("rejects", rejects)
        .worker("member", member)
}

#[test]
fn invalid_messages_are_rejected_and_the_receiver_keeps_running() {
    three_nodes("invalid_messages", messaging).run(async |world| {
        let cluster = connected_cluster(&world).await?;
        let to = cluster.address("names", "waits-2");
        to.send(LIMIT, increment_with_padding(1_000_000)).await?;
        let large = rejection(to.send(LIMIT, increment_with_padding(1 << 20)).await);
        assert!(matches!(large, Rejection::TooLarge { .. }), "{large}");
        let other = cluster.address("names", "waits-2").send(LIMIT, ()).await;
        assert_eq!(rejection(other), Rejection::UnknownType("()".into()));
        let newer = cluster.address("names", "waits-2");
        let newer = rejection(newer.send(LIMIT, Foreign::<2>(4)).await);
        let (sent, accepted) = (2, 1);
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
    three_nodes("same_results", messaging)
        .allow_site("system")
        .allow_site("app/rejects")
        .run(async |world| {
            let cluster = connected_cluster(&world).await?;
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
                to.send(LIMIT, increment()).await?;
                let full = to.send(LIMIT, increment()).await;
                assert_eq!(rejection(full), Rejection::Full);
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
    three_nodes("stalled_receiver", messaging)
        .allow_site("system")
        .run(async |world| {
            let cluster = connected_cluster(&world).await?;
            let stalled = cluster.address("names", "waits-2");
            stalled.send(LIMIT, Request::Hang).await?;
            let mut queued = 0;
            while queued < 10_000 && stalled.cast(SECOND, increment()).await.is_ok() {
                queued += 1;
            }
            assert_eq!(queued, 2 + CREDIT);
            let full = stalled.cast(SECOND, increment()).await;
            assert_eq!(rejection(full), Rejection::Full);
            let neighbour = cluster.address("names", "rejects-2");
            assert_eq!(neighbour.call(SECOND, Request::Count).await?, 0);
            let sender = world.system(NodeId(1)).await;
            assert!(has_incident(&sender, "names:waits-2 is full, or 2048 messages").await);
            let status = sender.status().await;
            assert_eq!(status.messaging.unwrap().links[0].unconfirmed, CREDIT);
            Ok(())
        });
}

#[test]
fn senders_that_keep_a_link_full_do_not_starve_another() {
    three_nodes("full_link", messaging).run(async |world| {
        let cluster = connected_cluster(&world).await?;
        let [busy, bystander] = ["waits-2", "rejects-2"].map(|name| cluster.address("names", name));
        // Each of these fills the link.
        let flood = (0..20).map(|_| busy.send(LONG_TIMEOUT, increment_with_padding(300_000)));
        let mut flood = pin!(try_join_all(flood));
        let call = pin!(bystander.call(LIMIT, Request::Count));
        let Either::Right((count, _)) = select(&mut flood, call).await else {
            panic!("the call waited for the whole flood");
        };
        assert_eq!((count?, flood.await?.len()), (0, 20));
        Ok(())
    });
}

/// It runs on tokio, because the simulator takes minutes to check that many tasks.
#[test]
fn excess_task_is_refused_and_blocks_no_call() {
    on_local_network(|network| async move {
        let start = async |id| {
            let runtime = TokioRuntime::builder(NodeId(id)).local_network(&network);
            let node = Node::new(runtime.build().unwrap());
            let builder = messaging(System::builder().nodes([1, 2]));
            builder.start_on(&node).await.unwrap()
        };
        let (sender, _receiver) = join(start(1), start(2)).await;
        let cluster = sender.cluster().unwrap();
        let run = |_| cluster.run(NodeId(2), LONG_TIMEOUT, Forever);
        let mut tasks = FuturesUnordered::from_iter((0..=65_536).map(run));
        assert_contains(rejection(tasks.next().await.unwrap()), "65536 tasks");
        assert!(has_incident(&sender, "65536 tasks").await);
        let bystander = cluster.address("names", "waits-2");
        assert_eq!(bystander.call(LIMIT, Request::Count).await, Ok(0));
    });
}

#[test]
fn partition_fires_monitors_and_kills_tasks() {
    let test = three_nodes("partitioned_task", messaging).faults(isolate_third);
    test.run(async |world| {
        let cluster = connected_cluster(&world).await?;
        let third = world.system(NodeId(3)).await;
        let process = cluster.address::<Request>("names", "waits-3");
        let monitor = cluster.monitor(process.process(LIMIT).await?);
        let before = third.node().process_count();
        let lost = RemoteError::Unknown(Interruption::Disconnected(NodeId(3)));
        let result = cluster.run(NodeId(3), LONG_TIMEOUT * 2, Forever).await;
        assert_eq!(result, Err(lost));
        assert_eq!(monitor.await, Down::Unreachable);
        assert!(world.time() < FAULT_START + DETECTION_LIMIT);
        world.sleep(SECOND).await;
        assert_eq!(third.node().process_count(), before);
        Ok(())
    });
}

#[test]
fn node_without_messaging_is_reported_as_unreachable() {
    let boot = async |node: Node| {
        let old = System::builder()
            .nodes([1, 2])
            .names("names")
            .replicated_names();
        if steadfast::runtime::Identity::node(node.runtime()) == NodeId(2) {
            old.start_on(&node).await?;
            return Ok(());
        }
        let system = old.messaging().start_on(&node).await?;
        let error = system.cluster()?.run(NodeId(2), LIMIT, Forever).await;
        assert_eq!(rejection(error), Rejection::Unreachable(NodeId(2)));
        Ok(())
    };
    let test = test("without_messaging")
        .no_faults()
        .nodes(2)
        .seeds(0..1)
        .boot(boot);
    test.run(async |world| {
        world.sleep(LIMIT + SECOND).await;
        Ok(())
    });
}

#[test]
fn cast_just_before_a_graceful_stop_is_not_reported_as_failed() {
    three_nodes("cast_before_stop", messaging).run(async |world| {
        let to = connected_cluster(&world).await?.address("names", "waits-2");
        to.send(LIMIT, increment()).await?;
        to.cast(LIMIT, increment()).await?;
        let sender = world.system(NodeId(1)).await;
        sender.stop().await?;
        let third = world.system(NodeId(3)).await;
        let to = third.cluster()?.address("names", "waits-2");
        assert_eq!(to.call(LIMIT, Request::Count).await?, 2);
        assert!(!has_incident(&sender, "cast messages").await);
        Ok(())
    });
}
