//! Typed and deferred replies, published actors, and watches.

use std::panic::{AssertUnwindSafe, catch_unwind};

use futures_util::future::{join, join_all};
use serde::{Deserialize, Serialize};
use steadfast::cluster::{Down, Encoding, Message, ReceiverError, Rejection};
use steadfast::prelude::*;
use steadfast::registry::Metadata;
use steadfast_sim::Test;
use steadfast_sim::fault::Target;

use super::cluster_moves::{CRASH, LIMIT, TENTH, TestExt as _, short, systems, this_node};
use super::harness::{SECOND, assert_contains, assert_matches};

#[derive(Default, Serialize, Deserialize)]
struct Desk<const NAMED: bool = false> {
    bytes: Vec<u8>,
    // Deliberately without `#[serde(skip)]`, which must not prevent a checkpoint.
    waiters: Vec<ReplyTo<String>>,
}

#[derive(Serialize, Deserialize)]
enum Request {
    Grow(u64, ReplyTo<usize>),
    Identify(ReplyTo<ProcessId>),
    Wait(ReplyTo<String>),
    Release(String),
    Watch(ProcessId),
    Unwatch(ProcessId),
    Ignore(ReplyTo<usize>),
    /// Passes the caller to the published desk of this node.
    Forward(ReplyTo<ProcessId>),
    Sleep,
    Forget,
    Fail,
}

impl Message for Request {
    const NAME: &str = "request";
}

impl<const NAMED: bool> Actor for Desk<NAMED> {
    type Message = Request;
    type Reply = ();

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if context.key().is_empty() {
            let name = this_node().to_string();
            context.publish("names", name, Metadata::new()).await?;
        }
        Ok(())
    }

    async fn handle(&mut self, request: Request, context: &mut ActorContext<Self>) -> ActorResult {
        context.checkpoint();
        match request {
            Request::Grow(len, reply) => {
                self.bytes.extend((0..len).map(|_| 0));
                context.reply(reply, self.bytes.len());
            }
            Request::Identify(reply) => context.reply(reply, context.id()),
            Request::Wait(reply) => self.waiters.push(reply),
            Request::Release(text) => {
                for waiter in self.waiters.drain(..) {
                    context.reply(waiter, text.clone());
                }
            }
            Request::Watch(process) => {
                context.watch(process, |down: Down| Request::Release(format!("{down:?}")))?;
            }
            Request::Unwatch(process) => context.unwatch(process),
            Request::Ignore(_) => {}
            Request::Forward(reply) => {
                let name = this_node().to_string();
                let desk = context.system()?.actor_named::<Desk>("names", name)?;
                desk.send(Request::Identify(reply)).await?;
            }
            Request::Sleep => context.sleep(SECOND).await,
            Request::Forget => self.waiters.clear(),
            Request::Fail => return Err("requested".into()),
        }
        Ok(())
    }
}

impl<const NAMED: bool> ClusterActor for Desk<NAMED> {
    const NAME: &str = if NAMED { "named-desks" } else { "desks" };
    const ENCODING: Encoding = if NAMED {
        Encoding::Named
    } else {
        Encoding::Positional
    };
}

fn desks(name: &'static str) -> Test {
    short(name, 30).end_early().system(|builder| {
        let desks = ActorType::<Desk>::new().passivate_after(SECOND);
        builder
            .names("names")
            .actors_with(desks)
            .actors::<Desk<true>>()
    })
}

pub(super) fn failure_of(test: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(test)).unwrap_err();
    *panic.downcast().unwrap()
}

/// Checks each way in which the deferred replies of one actor end, through all its addresses.
async fn check_deferred<const NAMED: bool>(system: &System, addresses: Vec<ActorRef<Desk<NAMED>>>) {
    let failed = |cause| Err(ActorError::Failed(cause));
    let exited = ReceiverError::Exited("requested".into());
    for (event, expected) in [
        (Some(Request::Release("done".into())), Ok("done".into())),
        (Some(Request::Forget), failed(ReceiverError::NoReply)),
        (Some(Request::Fail), failed(exited)),
        (None, failed(ReceiverError::Stopped)),
    ] {
        let end = async {
            // This outlasts the time after which an idle actor is passivated.
            system.sleep(SECOND * 3).await;
            match event {
                Some(request) => addresses[0].send(request).await.unwrap(),
                None => addresses[0].stop().await.unwrap(),
            }
        };
        let waits = addresses
            .iter()
            .map(async |desk| desk.within(SECOND * 4).ask(Request::Wait).await);
        let (replies, ()) = join(join_all(waits), end).await;
        assert_eq!(replies, vec![expected; addresses.len()]);
        system.sleep(SECOND).await;
    }
}

#[test]
fn deferred_reply_in_the_named_encoding_arrives_or_fails_promptly() {
    desks("deferred").run_systems(async |_, all| {
        let named = all
            .iter()
            .map(|system| system.actor::<Desk<true>>("a").unwrap());
        check_deferred(&all[0], named.collect()).await;
        Ok(())
    });
}

#[test]
fn deferred_reply_in_the_positional_encoding_arrives_or_fails_promptly() {
    desks("deferred_positional").run_systems(async |_, all| {
        let mut addresses = Vec::new();
        for system in &all {
            addresses.push(system.actor::<Desk>("a")?);
        }
        check_deferred(&all[0], addresses).await;
        Ok(())
    });
}

#[test]
fn deferred_reply_of_a_published_actor_arrives_or_fails_promptly() {
    desks("deferred_published").run_systems(async |_, all| {
        let mut addresses = vec![all[0].spawn(<Desk>::default).await?];
        for system in &all {
            addresses.push(system.actor_named("names", "1")?);
        }
        check_deferred(&all[0], addresses).await;
        Ok(())
    });
}

#[test]
fn typed_reply_is_withheld_if_its_checkpoint_fails() {
    desks("withheld").allow_site("Desk").run(async |world| {
        for (len, system) in (1..).zip(systems(&world).await) {
            let desk = system.actor::<Desk>("a")?;
            let grown = desk.ask(|reply| Request::Grow(140_000, reply)).await;
            assert_contains(grown.unwrap_err(), "but the limit is");
            assert_eq!(desk.ask(|reply| Request::Grow(1, reply)).await?, len);
        }
        Ok(())
    });
}

#[test]
fn actor_with_typed_replies_is_its_own_model() {
    short("asking", 20)
        .seeds(0..1)
        .recommended_faults()
        .run_actor_asking::<Desk, _>(|_, reply| Request::Grow(1, reply));
}

#[test]
fn name_follows_a_restart_but_an_entry_does_not() {
    desks("published").run_systems(async |world, all| {
        all[1].spawn(<Desk>::default).await?;
        let by_name = all[0].actor_named::<Desk>("names", "2")?;
        let first = by_name.ask(Request::Identify).await?;
        let entry = all[0].registry()?.lookup("names", "2")?.unwrap();
        let by_entry = all[0].actor_at::<Desk>(&entry)?;
        assert_eq!(by_entry.ask(Request::Identify).await?, first);

        let failed = by_entry.call(Request::Fail).await;
        assert_matches!(failed, Err(ActorError::Failed(_)));
        world.sleep(SECOND).await;
        assert_ne!(by_name.ask(Request::Identify).await?, first);
        let stale = by_entry.ask(Request::Identify).await;
        assert_eq!(stale, Err(ActorError::NotDelivered(Rejection::NoReceiver)));
        Ok(())
    });
}

#[test]
fn published_actor_skips_a_call_that_expires_behind_its_full_mailbox() {
    desks("expired_call").run_systems(async |_, all| {
        let local = all[1].spawn(<Desk>::default).await?;
        let remote = all[0].actor_named::<Desk>("names", "2")?;
        remote.call(Request::Forget).await?;
        let plain = all[0].cluster()?.address("names", "2");
        let error = plain.send(LIMIT, Request::Forget).await.unwrap_err();
        assert_matches!(error, ActorError::NotDelivered(Rejection::UnknownType(_)));
        local.send(Request::Sleep).await?;
        for _ in 0..1_024 {
            local.send(Request::Forget).await?;
        }
        let impatient = remote.within(TENTH);
        let expired = impatient.ask(|reply| Request::Grow(1, reply)).await;
        assert_matches!(expired, Err(ActorError::Unknown(_)));
        assert_eq!(remote.ask(|reply| Request::Grow(0, reply)).await?, 0);
        Ok(())
    });
}

#[test]
fn watch_reports_a_lost_node_or_an_earlier_exit_unless_it_is_cancelled() {
    let test = desks("watches").fault_on_note(CRASH, Target::Node(NodeId(3)), LIMIT);
    test.run_systems(async |world, all| {
        let watcher = all[0].spawn(<Desk>::default).await?;
        let exiting = all[1].spawn(<Desk>::default).await?;
        let crashing = all[2].spawn(<Desk>::default).await?;
        let wait_after = async |request| {
            let (down, sent) = join(watcher.ask(Request::Wait), watcher.send(request)).await;
            sent.and(down)
        };
        let process = exiting.ask(Request::Identify).await?;
        watcher.call(Request::Watch(process)).await?;
        watcher.call(Request::Unwatch(process)).await?;
        let events = async {
            exiting.stop().await.unwrap();
            world.sleep(TENTH * 5).await;
            world.note("fault");
        };
        let watch = Request::Watch(crashing.ask(Request::Identify).await?);
        assert_eq!(join(wait_after(watch), events).await.0?, "Unreachable");
        let watched_at = world.time();
        let down = wait_after(Request::Watch(process)).await?;
        assert_eq!(down, "Exited(NoProcess)");
        assert!(world.time() >= watched_at + TENTH);
        Ok(())
    });
}

#[test]
fn watch_fails_at_the_limit_of_monitors() {
    let test = desks("watch_limit").seeds(0..1);
    test.run_systems(async |_, all| {
        let watcher = all[0].spawn(<Desk>::default).await?;
        let watched = all[1].spawn(<Desk>::default).await?;
        let process = watched.ask(Request::Identify).await?;
        let cluster = all[0].cluster()?;
        let _monitors = Vec::from_iter((0..65_536).map(|_| cluster.monitor(process)));
        let refused = watcher.call(Request::Watch(process)).await;
        assert_contains(refused.unwrap_err(), "65536 monitors");
        Ok(())
    });
}

#[test]
fn exit_does_not_overtake_accepted_messages() {
    desks("watch_order").nodes(1).run_first(async |_, system| {
        let watcher = system.actor::<Desk>("a")?;
        let worker = system.spawn(<Desk>::default).await?;
        let process = worker.ask(Request::Identify).await?;
        watcher.call(Request::Watch(process)).await?;
        let work = async {
            let release = Request::Release("result".into());
            for request in [Request::Sleep, Request::Sleep, release] {
                watcher.send(request).await.unwrap();
            }
            worker.stop().await.unwrap();
        };
        assert_eq!(join(watcher.ask(Request::Wait), work).await.0?, "result");
        Ok(())
    });
}

#[test]
fn reply_that_could_bypass_a_checkpoint_fails_the_call() {
    desks("forwarded")
        .nodes(1)
        .allow_site("Desk")
        .run_first(async |_, system| {
            system.spawn(<Desk>::default).await?;
            let reply = system.actor::<Desk>("a")?.ask(Request::Forward).await;
            let error = reply.unwrap_err();
            assert_matches!(error, ActorError::Failed(ReceiverError::InvalidResult(_)));
            Ok(())
        });
}

#[test]
fn rebalancing_fails_no_deferred_reply() {
    desks("rebalanced").run_first(async |world, system| {
        let cluster = system.cluster()?;
        cluster.drain(NodeId(2), LIMIT).await?;
        let desks =
            Vec::from_iter((0..9).map(|key| system.actor::<Desk>(key.to_string()).unwrap()));
        let release = async {
            world.sleep(SECOND).await;
            cluster.undrain(NodeId(2), LIMIT).await.unwrap();
            world.sleep(LIMIT).await;
            let done = || Request::Release("done".into());
            join_all(desks.iter().map(|desk| desk.send(done()))).await
        };
        let waits = join_all(desks.iter().map(|desk| desk.ask(Request::Wait)));
        let (replies, _) = join(waits, release).await;
        assert_eq!(replies, vec![Ok("done".into()); 9]);
        Ok(())
    });
}

#[test]
fn ignored_caller_fails_the_test_of_an_actor() {
    let request = |number, reply| match number % 3 {
        0 => Request::Ignore(reply),
        _ => Request::Grow(1, reply),
    };
    let test = short("ignored", 20).nodes(1);
    let report = failure_of(|| test.run_actor_asking::<Desk, _>(request));
    assert!(report.contains("dropped its `ReplyTo`"), "{report}");
}
