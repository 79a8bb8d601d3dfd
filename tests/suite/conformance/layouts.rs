//! Two releases whose types differ only in the order of their fields or variants.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use steadfast::actor::ReplyTo;
use steadfast::cluster::{
    Child, ChildType, Encoding, Message, ReceiverError, Rejection, RemoteError, Task,
};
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
    struct AccountId(u64);
    struct Cents(u64);
    struct Pennies(u64);
    struct Pay<A, B>(A, B);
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
    test.allow_site("Desk").run(async |world| {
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

/// Exchanges values with a release whose type is `T`, in the encoding with names if `IS_NAMED`.
#[derive(Default, Serialize, Deserialize)]
struct Till<T, const IS_NAMED: bool>(PhantomData<T>);

impl<T: Sample, const IS_NAMED: bool> Actor for Till<T, IS_NAMED> {
    type Message = Option<T>;
    type Reply = T;

    async fn handle(&mut self, value: Option<T>, _: &mut ActorContext<Self>) -> ActorResult<T> {
        Ok(value.unwrap_or_default())
    }
}

impl<T: Sample, const IS_NAMED: bool> ClusterActor for Till<T, IS_NAMED> {
    const NAME: &str = "till";
    const ENCODING: Encoding = match IS_NAMED {
        true => Encoding::Named,
        false => Encoding::Positional,
    };
}

/// Sends a value from a node with the release `A` to nodes with `B`, and requests one from them.
fn exchange<A: Sample, B: Sample, const IS_NAMED: bool>(name: &'static str, is_accepted: bool) {
    let test = one_run(name, 60).system(|builder| match this_node() {
        1 => builder.store().messaging(),
        _ => builder.actors::<Till<B, IS_NAMED>>(),
    });
    test.allow_site("Till").run(move |world| async move {
        let system = systems(&world).await.remove(0);
        let till = system.actor::<Till<A, IS_NAMED>>("till")?;
        let sent = till.call(Some(A::default())).await;
        let requested = till.call(None).await;
        if is_accepted {
            return Ok(sent.and(requested).map(drop)?);
        }
        let (sent, requested) = (sent.unwrap_err(), requested.unwrap_err());
        assert_matches!(&sent, RemoteError::NotDelivered(Rejection::Undecodable(_)));
        assert_matches!(
            &requested,
            RemoteError::Failed(ReceiverError::InvalidResult(_))
        );
        assert_contains(sent, "unnamed fields");
        assert_contains(requested, "unnamed fields");
        Ok(())
    });
}

#[test]
fn swapped_newtypes_are_refused_by_position() {
    exchange::<Pay<AccountId, Cents>, Pay<Cents, AccountId>, false>("swapped", false);
}

#[test]
fn swapped_newtypes_are_refused_with_names() {
    exchange::<Pay<AccountId, Cents>, Pay<Cents, AccountId>, true>("swapped_named", false);
}

#[test]
fn newtype_that_is_swapped_with_a_number_is_refused() {
    exchange::<Nested<(u64, Cents)>, Nested<(Cents, u64)>, false>("number", false);
}

#[test]
fn renamed_newtype_is_accepted_in_both_encodings() {
    exchange::<Pay<AccountId, Cents>, Pay<AccountId, Pennies>, false>("renamed", true);
    exchange::<Pay<AccountId, Cents>, Pay<AccountId, Pennies>, true>("renamed_named", true);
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
