//! Two releases whose types differ only in the order of their fields or variants, in the default
//! encoding.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use steadfast::actor::ReplyTo;
use steadfast::cluster::{Child, ChildType, Message, ReceiverError, Rejection, RemoteError, Task};
use steadfast::prelude::*;
use steadfast::process::Reply;

use super::actors::is_reported;
use super::cluster_moves::{LIMIT, one_run, systems, this_node};
use super::harness::{SECOND, assert_contains, assert_matches};

/// One release of a type.
trait Sample: Default + std::fmt::Debug + Serialize + DeserializeOwned + Send + 'static {}

impl<T: Default + std::fmt::Debug + Serialize + DeserializeOwned + Send + 'static> Sample for T {}

macro_rules! types {
    ($($item:item)*) => {$(
        #[derive(Debug, Default, Serialize, Deserialize)]
        $item
    )*};
}

types! {
    struct Route { from: u8, to: u8 }
    struct SwappedRoute { to: u8, from: u8 }
    enum Side { #[default] Buy, Sell }
    enum SwappedSide { Sell, #[default] Buy }
    struct Nested<T> { id: u8, parts: [Box<T>; 2] }
}

#[derive(Serialize, Deserialize)]
#[serde(bound = "T: Sample")]
enum Request<T> {
    Take(T),
    Give,
    Ask(ReplyTo<T>),
}

#[derive(Default, Serialize, Deserialize)]
struct Desk<T>(PhantomData<T>);

impl<T: Sample> Actor for Desk<T> {
    type Message = Request<T>;
    type Reply = Option<T>;

    async fn handle(
        &mut self,
        request: Request<T>,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<Option<T>> {
        match request {
            Request::Take(_) => {}
            Request::Give => return Ok(Some(T::default())),
            Request::Ask(reply) => context.reply(reply, T::default()),
        }
        Ok(None)
    }
}

impl<T: Sample> ClusterActor for Desk<T> {
    const NAME: &str = "desk";
}

#[derive(Serialize, Deserialize)]
struct Job<T>(Option<T>);

impl<T: Sample> Message for Job<T> {
    const NAME: &str = "job";
}

impl<T: Sample> Task for Job<T> {
    type Output = T;
}

#[derive(Serialize, Deserialize)]
#[serde(bound = "T: Sample")]
struct Query<T>(Reply<T>);

impl<T: Sample> Message for Query<T> {
    const NAME: &str = "query";
}

async fn keeper<T: Sample>(_: Context, mut child: Child<Query<T>, T>) -> Result<T, ExitReason> {
    while let Some(Query(reply)) = child.mailbox.receive().await {
        reply.answer(T::default());
    }
    Ok(child.state)
}

#[track_caller]
fn assert_message_refused(error: &RemoteError) {
    assert_matches!(error, RemoteError::NotDelivered(Rejection::Undecodable(_)));
    assert_contains(error, "Encoding::Named");
}

#[track_caller]
fn assert_reply_refused(error: &RemoteError) {
    assert_matches!(error, RemoteError::Failed(ReceiverError::InvalidResult(_)));
    assert_contains(error, "Encoding::Named");
}

/// Sends requests from a node with the release `A` to nodes with `B`.
fn assert_requests_refused<A: Sample, B: Sample>(name: &'static str) {
    let test = one_run(name, 60).system(|builder| match this_node() {
        1 => builder.store().messaging(),
        _ => builder
            .actors::<Desk<B>>()
            .singleton("keeper", keeper::<B>)
            .task(async |_, _: Job<B>| Ok::<_, ExitReason>(B::default())),
    });
    test.run(async |world| {
        let system = systems(&world).await.remove(0);
        let desk = system.actor::<Desk<A>>("desk")?;
        assert_message_refused(&desk.call(Request::Take(A::default())).await.unwrap_err());
        assert_message_refused(&desk.send(Request::Take(A::default())).await.unwrap_err());
        assert_reply_refused(&desk.call(Request::Give).await.unwrap_err());
        assert_reply_refused(&desk.ask(Request::Ask).await.unwrap_err());

        let cluster = system.cluster()?;
        let run = |input: Option<A>| cluster.run(NodeId(2), LIMIT, Job(input));
        assert_message_refused(&run(Some(A::default())).await.unwrap_err());
        assert_reply_refused(&run(None).await.unwrap_err());

        let other = cluster.singleton::<Query<A>>("keeper");
        assert_reply_refused(&other.call(LIMIT, Query).await.unwrap_err());
        let same = cluster.singleton::<Query<B>>("keeper");
        let reply = same.call(LIMIT, Query).await?;
        assert_eq!(format!("{reply:?}"), format!("{:?}", B::default()));
        Ok(())
    });
}

#[test]
fn messages_and_replies_with_reordered_fields_are_refused() {
    assert_requests_refused::<Nested<Route>, Nested<SwappedRoute>>("fields");
}

#[test]
fn messages_and_replies_with_reordered_variants_are_refused() {
    assert_requests_refused::<SwappedSide, Side>("variants");
}

#[test]
fn child_does_not_start_from_a_state_with_reordered_fields() {
    let test = one_run("states", 60).system(|builder| match this_node() {
        1 => builder.child_type(ChildType::new("keepers", keeper::<Route>)),
        _ => builder.child_type(ChildType::new("keepers", keeper::<SwappedRoute>)),
    });
    test.run(async |world| {
        let system = systems(&world).await.remove(0);
        let cluster = system.cluster()?;
        let state = Route { from: 1, to: 2 };
        cluster.start_child("keepers", "a", LIMIT, state).await?;
        let moved = cluster.move_child("keepers", "a", NodeId(2), LIMIT).await;
        world.sleep(SECOND).await;
        assert!(is_reported(&world, "can decode its state"), "{moved:?}");
        let child = cluster.address::<Query<Route>>("keepers", "a");
        assert_eq!(child.process(LIMIT).await?.node, NodeId(1));
        Ok(())
    });
}
