//! Messages, replies and tasks between nodes whose releases have different types or encodings.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use steadfast::cluster::{Encoding, Message, ReceiverError, Rejection, RemoteError, Task};
use steadfast::prelude::*;
use steadfast::process::Reply;
use steadfast::runtime::{Network as _, Port};
use steadfast_sim::{Test, TestError, World};

use super::actor_states::Size;
use super::actors::count_incidents;
use super::cluster_moves::{LIMIT, TestExt as _, one_run, short, systems, this_node};
use super::harness::{SECOND, assert_contains, assert_matches};

/// Defines a release of an actor that replies with its message.
macro_rules! echo {
    ($($name:ident($message:ty) $encoding:ident;)*) => {$(
        #[derive(Default, Serialize, Deserialize)]
        struct $name;

        impl Actor for $name {
            type Message = $message;
            type Reply = $message;

            async fn handle(
                &mut self,
                message: $message,
                _: &mut ActorContext<Self>,
            ) -> ActorResult<$message> {
                Ok(message)
            }
        }

        impl ClusterActor for $name {
            const NAME: &str = "echo";
            const ENCODING: Encoding = Encoding::$encoding;
        }
    )*};
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum First {
    Move { from: u8, to: u8 },
    Quota(Size),
    Patch { from: Option<Option<u8>>, to: u8 },
    Json(Value),
    Blob(Vec<f64>),
}

/// Reorders fields and variants, and adds one of each.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Second {
    Undo,
    Json(Value),
    Patch {
        to: u8,
        from: Option<Option<u8>>,
    },
    Move {
        #[serde(default)]
        note: String,
        to: u8,
        from: u8,
    },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Order {
    Open,
    #[serde(skip)]
    Refresh,
    Deposit(u8),
    Withdraw(u8),
}

echo! {
    Account(Order) Positional;
    Plain(First) Positional;
    Switched(First) Named;
    Changed(Second) Named;
}

const MOVE: First = First::Move { from: 1, to: 2 };
const PATCH: First = First::Patch {
    from: Some(None),
    to: 1,
};

/// Returns a test in which node 1 has the release `A`, and the others have `B`.
fn mixed<A: ClusterActor, B: ClusterActor>(name: &'static str) -> Test {
    let test = one_run(name, 100);
    test.system(|builder| match this_node() {
        1 => builder.actors::<A>(),
        _ => builder.actors::<B>(),
    })
}

/// Returns the address on node `from` of an actor on node `to`, which `first` has activated.
async fn route<A: ClusterActor>(
    world: &World,
    (from, to): (usize, u32),
    first: A::Message,
) -> Result<ActorRef<A>, TestError> {
    let system = systems(world).await.remove(from - 1);
    let key = format!("on-{to}");
    let actor = system.actor::<A>(&key)?;
    actor.call(first).await?;
    let cluster = system.cluster()?;
    cluster.move_child(A::NAME, &key, NodeId(to), LIMIT).await?;
    Ok(actor)
}

#[test]
fn type_switches_its_encoding_without_a_failed_call_or_an_altered_value() {
    mixed::<Plain, Switched>("switch").run(async |world| {
        let forth = route::<Plain>(&world, (1, 2), MOVE).await?;
        let back = route::<Switched>(&world, (2, 1), MOVE).await?;
        let after = route::<Switched>(&world, (3, 2), MOVE).await?;
        // Random numbers do not compress, and are at the limit without their type markers.
        let random = |number: u64| f64::from_bits(number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 2);
        let blob = First::Blob((0..131_071).map(random).collect());
        for message in [MOVE, PATCH, First::Quota(Size(1_234)), blob] {
            assert!(forth.call(message.clone()).await? == message);
            assert!(back.call(message.clone()).await? == message);
            assert!(after.call(message.clone()).await? == message);
        }
        Ok(())
    });
}

#[test]
fn named_message_and_reply_gain_fields_and_variants_in_both_directions() {
    mixed::<Switched, Changed>("evolve").run(async |world| {
        let moved = |note: &str| Second::Move {
            note: note.into(),
            to: 2,
            from: 1,
        };
        let forth = route::<Switched>(&world, (1, 2), MOVE).await?;
        let back = route::<Changed>(&world, (2, 1), moved("")).await?;
        assert_eq!(forth.call(MOVE).await?, MOVE);
        assert_eq!(back.call(moved("ignored")).await?, moved(""));
        let json = First::Json(json!({ "led": [true, null, -1.5] }));
        assert_eq!(forth.call(json.clone()).await?, json);

        let (unknown, next) = tokio::join!(biased; back.call(Second::Undo), back.call(moved("")));
        let Err(RemoteError::NotDelivered(Rejection::Undecodable(problem))) = unknown else {
            panic!("{unknown:?}");
        };
        assert_contains(problem, "First`: unknown variant `Undo`");
        assert_eq!(next?, moved(""));
        // By position, its bytes are also those of a `Second::Patch` with other values.
        let error = forth.call(PATCH).await.unwrap_err();
        assert_matches!(error, RemoteError::NotDelivered(Rejection::Undecodable(_)));
        Ok(())
    });
}

#[test]
fn undecodable_message_names_its_type_and_the_remedy_in_the_error_and_one_incident() {
    let test = mixed::<Plain, Plain>("undecodable");
    test.allow_site(std::any::type_name::<Plain>())
        .run(async |world| {
            let actor = route::<Plain>(&world, (1, 2), MOVE).await?;
            let text = "First`: the type needs a self-describing encoding; \
                    `serde_json::Value`, `tag` and `untagged` need `const ENCODING";
            for _ in 0..20 {
                let error = actor.call(First::Json(json!(1))).await.unwrap_err();
                assert_contains(&error, text);
            }
            assert_eq!(count_incidents(&world, text), 1);
            Ok(())
        });
}

#[test]
fn variant_after_a_skipped_one_fails_with_the_remedy() {
    let test = mixed::<Account, Account>("skipped");
    test.allow_site(std::any::type_name::<Account>())
        .run(async |world| {
            let actor = route::<Account>(&world, (1, 2), Order::Open).await?;
            for (order, remedy) in [
                (Order::Deposit(100), "to the end of their enum"),
                (Order::Withdraw(100), "a variant before others"),
                (Order::Refresh, "remove that attribute"),
            ] {
                let error = actor.call(order).await.unwrap_err();
                assert_contains(&error, remedy);
                assert_matches!(error, RemoteError::NotDelivered(_));
            }
            assert_eq!(actor.call(Order::Open).await?, Order::Open);
            Ok(())
        });
}

/// Requests a list that ends with a deposit of this amount, if there is one.
#[derive(Serialize, Deserialize)]
struct Statement<T>(Option<u8>, T);

impl<T: Serialize + Send + 'static> Message for Statement<Reply<T>> {
    const NAME: &str = "statement";
}

/// A later release of `Order`. In serde's list of names, its alias takes the skipped position.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Aliased {
    #[serde(alias = "Create")]
    Open,
    Deposit(u8),
    Withdraw(u8),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Renamed {
    Open,
    Refresh,
    Credit(u8),
}

type Orders<T> = Vec<Result<u8, T>>;

async fn bank(context: Context) -> Result<(), SystemError> {
    let (address, mut mailbox) = context.mailbox(2, FullPolicy::Wait);
    let name = format!("bank-{}", this_node());
    context.serve("names", name, &address).await?;
    while let Some(request) = mailbox.receive().await {
        let Statement::<Reply<Orders<Order>>>(amount, reply) = request;
        let last = amount.map_or(Order::Open, Order::Deposit);
        reply.answer(vec![Err(Order::Open), Ok(1), Err(last)]);
    }
    Ok(())
}

async fn last_order<T>(world: &World, amount: Option<u8>) -> Result<T, RemoteError>
where
    T: Serialize + serde::de::DeserializeOwned + Send + 'static,
{
    let system = world.system(NodeId(1)).await;
    let cluster = system.cluster().unwrap();
    let bank = cluster.address("names", "bank-2");
    let request = |reply: Reply<Orders<T>>| Statement(amount, reply);
    let mut orders = bank.call(LIMIT, request).await?;
    Ok(orders.pop().unwrap().unwrap_err())
}

#[test]
fn plain_reply_with_a_variant_after_a_skipped_one_fails_with_the_remedy() {
    let test = one_run("skipped-reply", 20);
    let test = test.system(|builder| {
        builder
            .messaging()
            .names("names")
            .replicated_names()
            .worker("bank", bank)
    });
    test.run(async |world| {
        systems(&world).await;
        for error in [
            last_order::<Order>(&world, Some(9)).await.unwrap_err(),
            last_order::<Aliased>(&world, Some(9)).await.unwrap_err(),
        ] {
            let remedy = "to the end of their enum";
            assert_contains(&error, remedy);
            assert_matches!(error, RemoteError::Failed(ReceiverError::InvalidResult(_)));
        }
        assert_eq!(last_order::<Order>(&world, None).await?, Order::Open);
        let renamed = last_order::<Renamed>(&world, Some(9)).await?;
        assert_eq!(renamed, Renamed::Credit(9));
        Ok(())
    });
}

#[derive(Serialize, Deserialize)]
enum Request {
    Quota(Reply<Size>),
    Lookup(Reply<Option<Option<u8>>>),
    Patch(Reply<First>),
    Host(Reply<Host>),
    Either(Either),
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Either {
    Number(Option<Reply<u8>>, u8),
    Text(Option<Reply<u8>>, String),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Host {
    address: IpAddr,
    labels: Value,
}

impl Host {
    fn example() -> Self {
        Self {
            address: [10, 0, 0, 1].into(),
            labels: json!({ "zone": "a" }),
        }
    }
}

impl Message for Request {
    const NAME: &str = "request";
    const ENCODING: Encoding = Encoding::Named;
}

/// The same request, from a release that expects another reply.
#[derive(Serialize, Deserialize)]
enum OtherRequest {
    Quota(Reply<String>),
    Unknown,
}

impl Message for OtherRequest {
    const NAME: &str = "request";
    const ENCODING: Encoding = Encoding::Named;
}

#[derive(Serialize, Deserialize)]
struct Relabel(Value);

impl Message for Relabel {
    const NAME: &str = "relabel";
    const ENCODING: Encoding = Encoding::Named;
}

impl Task for Relabel {
    type Output = Value;
}

async fn server(context: Context) -> Result<(), SystemError> {
    let (address, mut mailbox) = context.mailbox(2, FullPolicy::Wait);
    let name = format!("server-{}", this_node());
    context.serve("names", name, &address).await?;
    while let Some(request) = mailbox.receive().await {
        match request {
            Request::Quota(reply) => reply.answer(Size(1_234)),
            Request::Lookup(reply) => reply.answer(Some(None)),
            Request::Patch(reply) => reply.answer(PATCH),
            Request::Host(reply) => reply.answer(Host::example()),
            Request::Either(Either::Number(reply, _) | Either::Text(reply, _)) => {
                reply.unwrap().answer(7);
            }
        }
    }
    Ok(())
}

#[test]
fn named_replies_of_processes_and_tasks_are_exact_or_fail() {
    let test = one_run("replies", 20).system(|builder| {
        let builder = builder
            .names("names")
            .replicated_names()
            .worker("server", server);
        builder.task(async |_, Relabel(value)| Ok::<_, ExitReason>(json!([value])))
    });
    test.run_first(async |world, system| {
        let cluster = system.cluster()?;
        let output = cluster.run(NodeId(2), LIMIT, Relabel(json!({ "a": 1 })));
        assert_eq!(output.await?, json!([{ "a": 1 }]));
        let server = cluster.address("names", "server-2");
        assert_eq!(server.call(LIMIT, Request::Quota).await?, Size(1_234));
        let text = |reply| Request::Either(Either::Text(Some(reply), "a".into()));
        assert_eq!(server.call(LIMIT, text).await?, 7);
        assert_eq!(server.call(LIMIT, Request::Lookup).await?, Some(None));
        assert_eq!(server.call(LIMIT, Request::Host).await?, Host::example());
        let error = server.call(LIMIT, Request::Patch).await.unwrap_err();
        assert_matches!(error, RemoteError::Failed(ReceiverError::InvalidResult(_)));

        let other = cluster.address("names", "server-2");
        let error = other.call(LIMIT, OtherRequest::Quota).await.unwrap_err();
        let text = format!("the reply to `{}`", std::any::type_name::<OtherRequest>());
        assert_contains(&error, &text);
        assert_eq!(count_incidents(&world, &text), 1);
        let second = world.system(NodeId(2)).await;
        let first = second.cluster()?.address("names", "server-1");
        first.send(LIMIT, OtherRequest::Unknown).await.unwrap_err();
        assert_eq!(count_incidents(&world, "unknown variant `Unknown`"), 1);
        Ok(())
    });
}

#[derive(Serialize, Deserialize)]
struct Resize {
    width: u8,
}

impl Message for Resize {
    const NAME: &str = "resize";
    const ENCODING: Encoding = Encoding::Named;
}

impl Task for Resize {
    type Output = u8;
}

/// Responds to one task with the bytes of release 0.1.7, if it has no preamble.
async fn previous_release(context: Context) -> ActorResult {
    let (runtime, port) = (context.runtime(), Port(7_948));
    let mut inbox = runtime.bind(port, 16)?;
    let mut epoch = Vec::new();
    while let Some(packet) = inbox.receive().await {
        let bytes = &packet.payload[..];
        // A header has a version, two epochs, whether it is established, an acknowledgement and the
        // number of a segment.
        let send = |epoch: &[u8], rest: &[u8]| {
            runtime.send(packet.from, port, [&[1, 1, 1, 1], epoch, rest].concat())
        };
        if epoch.is_empty() {
            epoch = bytes[1..bytes.len() - 6].to_vec();
            send(&epoch, &[0, 0, 0, 1])?;
        } else if let Some(request) = bytes.strip_suffix(b"\x06resize\x01\0\0\x81\xa5width\x07") {
            // The frame has a length, a mark and a tag before its ID.
            let id = &request[1 + epoch.len() + 7 + 6..];
            let len = id.len() as u8 + 4;
            let response = [&[1, 1, 1, 0, len, 0, 0, 0, 6], id, &[0, 0, 14]];
            send(&epoch, &response.concat())?;
        }
    }
    Ok(())
}

#[test]
fn previous_release_gets_a_task_without_a_preamble() {
    let test = short("earlier", 20).nodes(2).end_early();
    let test = test.system(|builder| match this_node() {
        1 => builder.messaging(),
        _ => builder.worker("earlier", previous_release),
    });
    test.run_first(async |_, system| {
        let cluster = system.cluster()?;
        let task = cluster.run(NodeId(2), SECOND, Resize { width: 7 });
        assert_eq!(task.await?, 14);
        Ok(())
    });
}
