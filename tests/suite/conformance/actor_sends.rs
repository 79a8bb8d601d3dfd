//! The sends that wait in the output gate: their pace, their order with the release of a lock, and
//! the report of their loss.

use std::future::pending;
use std::time::Duration;

use futures_util::future::{join, try_join_all};
use serde::{Deserialize, Serialize};
use steadfast::cluster::ChildError;
use steadfast::coordination::Mutex;
use steadfast::prelude::*;
use steadfast_sim::Test;

use super::actors::{count_incidents, is_reported, move_actor};
use super::cluster_moves::{LIMIT, TENTH, TestExt as _, one_run};
use super::harness::{SECOND, assert_matches};

/// Replies with its count.
#[derive(Default, Serialize, Deserialize)]
struct Relay {
    count: u64,
    label: String,
}

#[derive(Serialize, Deserialize)]
enum Job {
    Read,
    Set(u64),
    /// Adds one after this time.
    Add(Duration),
    /// Makes the state too large.
    Grow,
    /// Sends this number of slow jobs to [`SINK`], each with a timeout of a second.
    Flood(u64),
    /// Sends this number of messages to a type that no node runs.
    Strand(u64),
    /// After a second, sends [`SINK`] a message that is too large for another node.
    SendTooMuch,
    Ignore(String),
    /// Increments the count of [`SINK`] twice, each time under a lock.
    Increment(Ending),
    /// Sends this number of `Echo` jobs to [`SINK`].
    FanOut(u64),
    /// Sends an `Add` to [`SOURCE`].
    Echo,
    /// Sends [`SINK`] a count inside `while_held`, and another one after its session has ended there.
    LoseLock,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
enum Ending {
    Release,
    Drop,
}

const SOURCE: &str = "source";
const SINK: &str = "sink";

impl Actor for Relay {
    type Message = Job;
    type Reply = u64;

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if context.key() == "greedy" {
            context.send_self(Job::Grow)?;
        }
        Ok(())
    }

    async fn handle(&mut self, job: Job, context: &mut ActorContext<Self>) -> ActorResult<u64> {
        let system = context.system()?;
        let sink = system.actor::<Self>(SINK)?;
        match job {
            Job::Read | Job::Ignore(_) => {}
            Job::Set(count) => self.count = count,
            Job::Add(time) => {
                context.sleep(time).await;
                self.count += 1;
            }
            Job::Grow => self.label = "x".repeat(200_000),
            Job::Flood(count) => {
                for _ in 0..count {
                    sink.within(SECOND).send(Job::Add(TENTH / 10)).await?;
                }
            }
            Job::Strand(count) => {
                for _ in 0..count {
                    system.actor::<Absent>("a")?.within(SECOND).send(()).await?;
                }
            }
            Job::SendTooMuch => {
                context.sleep(SECOND).await;
                sink.send(Job::Ignore("x".repeat(2 << 20))).await?;
            }
            Job::FanOut(count) => {
                for _ in 0..count {
                    sink.send(Job::Echo).await?;
                }
            }
            Job::Echo => {
                let source = system.actor::<Self>(SOURCE)?;
                source.send(Job::Add(Duration::ZERO)).await?;
            }
            Job::LoseLock => {
                let session = system.session().await?;
                let guard = Mutex::new(&session, "count").lock(LIMIT).await?;
                let work = guard.while_held(async {
                    sink.send(Job::Set(100)).await?;
                    system.store()?.revoke(session.id()).await?;
                    pending::<ActorResult>().await
                });
                assert!(work.await.is_err());
                sink.send(Job::Add(Duration::ZERO)).await?;
            }
            Job::Increment(ending) => {
                let mutex = Mutex::new(&system.session().await?, "count");
                for _ in 0..2 {
                    let guard = mutex.lock(LIMIT).await?;
                    let count = sink.call(Job::Read).await?;
                    sink.send(Job::Set(count + 1)).await?;
                    if let Ending::Release = ending {
                        guard.release().await?;
                    }
                }
                // The last send waits for a write.
                self.count += 1;
                context.sleep(TENTH).await;
            }
        }
        Ok(self.count)
    }
}

impl ClusterActor for Relay {
    const NAME: &str = "relays";
}

#[derive(Default, Serialize, Deserialize)]
struct Absent;

impl Actor for Absent {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult {
        Ok(())
    }
}

impl ClusterActor for Absent {
    const NAME: &str = "absent";
}

fn relays(name: &'static str) -> Test {
    one_run(name, 120).system(SystemBuilder::actors::<Relay>)
}

#[test]
fn slow_receiver_gets_every_send() {
    relays("slow_receiver").run_first(async |world, system| {
        // This fills the receiver's mailbox, which then takes 5 s to accept the rest.
        let relay = system.actor::<Relay>("a")?;
        relay.call(Job::Flood(1_524)).await?;
        assert_eq!(system.actor::<Relay>(SINK)?.call(Job::Read).await?, 1_524);
        assert!(!is_reported(&world, "may have lost"));
        Ok(())
    });
}

#[test]
fn results_of_more_jobs_than_both_mailboxes_hold_all_arrive() {
    let test = relays("fan_out").nodes(1);
    test.run_first(async |world, system| {
        let source = system.actor::<Relay>(SOURCE)?;
        source.call(Job::FanOut(5_000)).await?;
        system.actor::<Relay>(SINK)?.call(Job::Read).await?;
        assert_eq!(source.call(Job::Read).await?, 5_000);
        assert!(!is_reported(&world, "may have lost"));
        Ok(())
    });
}

#[test]
fn calls_whose_replies_wait_for_sends_to_the_actor_itself_all_return() {
    let test = relays("own_sends").nodes(1);
    test.run_first(async |world, system| {
        let source = system.actor::<Relay>(SOURCE)?;
        try_join_all((0..3_000).map(|_| source.call(Job::Echo))).await?;
        assert_eq!(source.call(Job::Read).await?, 3_000);
        assert!(!is_reported(&world, "may have lost"));
        Ok(())
    });
}

#[test]
fn slow_receiver_stops_the_input_of_its_sender() {
    let test = relays("backpressure").nodes(1);
    test.run_first(async |world, system| {
        let source = system.actor::<Relay>(SOURCE)?;
        // The receiver's mailbox and the gate each take 1,024, and the rest takes 5 s.
        source.send(Job::Flood(2_548)).await?;
        source.send(Job::Add(Duration::ZERO)).await?;
        let key = format!("steadfast-actors/relays/{SOURCE}");
        world.sleep(SECOND * 4).await;
        assert_eq!(system.store()?.get(&*key).await?, None);
        assert_eq!(source.call(Job::Read).await?, 1);
        assert!(system.store()?.get(key).await?.is_some());
        Ok(())
    });
}

#[test]
fn send_inside_while_held_is_dropped_and_reported_if_the_lock_is_lost() {
    relays("lost_lock").run_first(async |world, system| {
        system.actor::<Relay>(SOURCE)?.call(Job::LoseLock).await?;
        assert_eq!(system.actor::<Relay>(SINK)?.call(Job::Read).await?, 1);
        assert!(is_reported(&world, "leadership that was then lost"));
        Ok(())
    });
}

#[test]
fn timeouts_of_sends_to_an_unavailable_receiver_do_not_add_up() {
    relays("absent_receiver").run_first(async |world, system| {
        let relay = system.actor::<Relay>("a")?.within(SECOND * 5);
        relay.call(Job::Strand(20)).await?;
        assert_eq!(count_incidents(&world, "may have lost 1 messages"), 20);
        Ok(())
    });
}

#[test]
fn send_under_a_lock_arrives_before_the_next_holder_has_it() {
    for ending in [Ending::Release, Ending::Drop] {
        relays("send_under_lock").run_first(move |_, system| async move {
            let increments = ["a", "b", "c"].map(async |key| {
                let relay = system.actor::<Relay>(key)?;
                ActorResult::Ok(relay.call(Job::Increment(ending)).await?)
            });
            try_join_all(increments).await?;
            assert_eq!(system.actor::<Relay>(SINK)?.call(Job::Read).await?, 6);
            Ok(())
        });
    }
}

#[test]
fn refusal_during_a_restart_or_a_move_keeps_the_other_messages() {
    for is_move in [false, true] {
        relays("refusal_in_handover").run_first(move |world, system| async move {
            let (cluster, relay) = (system.cluster()?, system.actor::<Relay>("a")?);
            relay.call(Job::Read).await?;
            move_actor::<Relay>(cluster, "a", 2).await?;
            relay.send(Job::Add(SECOND * 2)).await?;
            let request = async {
                world.sleep(TENTH).await;
                relay.send(Job::Add(Duration::ZERO)).await.unwrap();
                if is_move {
                    cluster.move_child("relays", "a", NodeId(3), LIMIT).await
                } else {
                    cluster.restart_child("relays", "a", LIMIT).await
                }
            };
            let (refused, requested) = join(relay.call(Job::Grow), request).await;
            assert_matches!(refused, Err(ActorError::Refused(_)));
            requested?;
            assert_eq!(relay.call(Job::Read).await?, 2);
            Ok(())
        });
    }
}

#[test]
fn only_a_send_that_is_lost_during_a_handover_fails_its_request() {
    relays("send_lost_in_handover")
        .allow_site("Relay")
        .run_first(async |_, system| {
            let (cluster, relay) = (system.cluster()?, system.actor::<Relay>("a")?);
            for (key, node) in [("a", 2), (SINK, 3)] {
                system.actor::<Relay>(key)?.call(Job::Read).await?;
                move_actor::<Relay>(cluster, key, node).await?;
            }
            relay.call(Job::SendTooMuch).await?;
            cluster.restart_child("relays", "a", LIMIT).await?;
            relay.send(Job::SendTooMuch).await?;
            let restarted = cluster.restart_child("relays", "a", LIMIT).await;
            assert_matches!(restarted, Err(ChildError::WorkLost(_)));
            Ok(())
        });
}

#[test]
fn oversized_change_from_a_message_to_itself_counts_as_a_failure() {
    relays("greedy")
        .allow_site("Relay")
        .run_first(async |world, system| {
            // The actor never gets to this message.
            drop(system.actor::<Relay>("greedy")?.send(Job::Read).await);
            world.sleep(SECOND * 5).await;
            assert_matches!(count_incidents(&world, "relays:greedy failed"), 1..30);
            Ok(())
        });
}
