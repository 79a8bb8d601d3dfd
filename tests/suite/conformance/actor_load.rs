//! Actors under overload and bad messages, and what an operator sees of them.

use std::time::Duration;

use futures_util::future::{Either, join_all, select};
use serde::{Deserialize, Serialize};
use steadfast::cluster::{ChildError, ChildLocation, ReceiverError, Rejection};
use steadfast::prelude::*;
use steadfast::runtime::timeout;
use steadfast::store::KeyRange;
use steadfast_sim::{Test, TestError, World};
use tracing::span::{Attributes, Id};
use tracing::{Span, Subscriber};
use tracing_subscriber::layer::{self, Layer, SubscriberExt as _};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;

use super::actors::{
    allow_lost_changes, count_incidents, is_reported, move_actor, selected_durability,
};
use super::cluster_moves::{LIMIT, TENTH, TestExt as _, one_run, shared, systems, this_node};
use super::harness::{SECOND, SharedLog, assert_contains, assert_matches};

const STATE: &str = "steadfast-actors/clerks/a";
const PACE: Duration = Duration::from_millis(20);

/// Replies with the number of jobs that it has done. It cannot start on the nodes in [`Broken`].
#[derive(Default, Serialize, Deserialize)]
struct Clerk {
    jobs: u64,
    notes: Vec<u8>,
}

#[derive(Default)]
struct Broken(std::sync::Mutex<Vec<u32>>);

#[derive(Clone, Serialize, Deserialize)]
enum Job {
    Work(Duration),
    /// Requests a checkpoint without a change.
    Confirm,
    /// Deletes its own record, as if it had been replaced, and then confirms.
    ConfirmStale,
    /// Awaits a checkpoint, and fails after another change.
    StoreAndFail,
    /// Abandons the checkpoint of a change, undoes the change, and requests a checkpoint.
    StoreAndUndo,
    /// Adds this many bytes to the state.
    Grow(usize),
    Fail,
    Panic,
}

const QUICK: Job = Job::Work(Duration::ZERO);

impl Actor for Clerk {
    type Message = Job;
    type Reply = u64;

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if context.key() == "doomed" {
            context.send_self(Job::Fail)?;
        }
        if shared::<Broken>().0.lock().unwrap().contains(&this_node()) {
            if context.key().starts_with("slow") {
                context.sleep(SECOND * 6).await;
            }
            return Err("the printer is offline".into());
        }
        Ok(())
    }

    async fn handle(&mut self, job: Job, context: &mut ActorContext<Self>) -> ActorResult<u64> {
        match job {
            Job::Work(time) => {
                context.sleep(time).await;
                self.jobs += 1;
                shared::<SharedLog<Duration>>().write(time);
            }
            Job::Confirm => context.checkpoint(),
            Job::ConfirmStale => {
                let record = KeyRange::key("steadfast-cluster/children/clerks/a");
                context.system()?.store()?.delete(record).await?;
                context.checkpoint();
            }
            Job::StoreAndFail => {
                self.jobs += 1;
                context.checkpoint_now(self).await?;
                self.jobs += 1;
                return Err("the clerk has failed".into());
            }
            Job::StoreAndUndo => {
                self.jobs += 1;
                let runtime = context.runtime().clone();
                let store = context.checkpoint_now(self);
                timeout(&runtime, PACE / 100, store).await.unwrap_err();
                context.sleep(TENTH).await;
                self.jobs -= 1;
                context.checkpoint();
            }
            Job::Grow(len) => self.notes.resize(self.notes.len() + len, 1),
            Job::Fail => return Err("the clerk has failed".into()),
            Job::Panic => panic!("the clerk has panicked"),
        }
        Ok(self.jobs)
    }
}

impl ClusterActor for Clerk {
    const NAME: &str = "clerks";

    fn durability() -> Durability {
        selected_durability()
    }
}

fn clerks(name: &'static str, seconds: u32) -> Test {
    let test = one_run(name, seconds).allow_site(std::any::type_name::<Clerk>());
    test.system(SystemBuilder::actors::<Clerk>)
}

/// Returns the addresses of a local clerk, and of one on node 2 from that node and from another.
async fn every_route(world: &World) -> Result<[ActorRef<Clerk>; 3], TestError> {
    let all = systems(world).await;
    let remote = all[0].actor::<Clerk>("a")?;
    remote.call(Job::Confirm).await?;
    let cluster = all[0].cluster()?;
    move_actor::<Clerk>(cluster, "a", 2).await?;
    remote.call(Job::Confirm).await?;
    let local = all[0].spawn(Clerk::default).await?;
    Ok([local, all[1].actor("a")?, remote])
}

fn handled(world: &World) -> Vec<Duration> {
    world.shared_state::<SharedLog<Duration>>().take()
}

/// Makes a call at each interval, without waiting for the earlier ones.
async fn paced(
    world: &World,
    clerk: &ActorRef<Clerk>,
    (count, interval): (u32, Duration),
    job: Job,
) -> Vec<Result<u64, ActorError>> {
    let call = async |number| {
        world.sleep(interval * number).await;
        clerk.call(job.clone()).await
    };
    join_all((0..count).map(call)).await
}

#[test]
fn overloaded_actor_replies_at_its_capacity_and_sheds_no_send() {
    clerks("overload", 120).run(async |world| {
        let marked = PACE + Duration::from_micros(1);
        for clerk in every_route(&world).await? {
            // For 4 s, three times as many calls arrive as the 200 that it can handle.
            let hurried = clerk.within(SECOND / 2);
            let calls = paced(&world, &hurried, (600, PACE / 3), Job::Work(PACE));
            let sends = async {
                for _ in 0..8 {
                    world.sleep(SECOND / 2).await;
                    hurried.send(Job::Work(marked)).await.unwrap();
                }
            };
            let (results, ()) = tokio::join!(biased; calls, sends);
            let count = |expected: fn(&Result<u64, ActorError>) -> bool| {
                results.iter().filter(|result| expected(result)).count()
            };
            let replied = count(Result::is_ok);
            let rejected =
                count(|result| *result == Err(ActorError::NotDelivered(Rejection::Overloaded)));
            assert!(replied >= 170 && rejected >= 300, "{replied}, {rejected}");
            hurried.call(QUICK).await?;
            let handled = handled(&world);
            let with = |time| handled.iter().filter(|other| **other == time).count();
            assert_eq!(with(marked), 8);
            assert!(with(PACE) <= replied + 10, "{} of {replied}", with(PACE));
        }
        Ok(())
    });
}

#[test]
fn expired_probe_and_slow_messages_do_not_cost_the_quick_calls_behind_them() {
    clerks("probe", 120).run(async |world| {
        for clerk in every_route(&world).await? {
            // The second burst exceeds the mailbox, and the third has little time to spare.
            for (count, seconds) in [(500, 30), (1_500, 30), (500, 5)] {
                clerk.send(Job::Work(SECOND)).await?;
                clerk.within(TENTH).call(QUICK).await.unwrap_err();
                for _ in 0..3 {
                    clerk.send(Job::Work(SECOND)).await?;
                }
                let patient = clerk.within(SECOND * seconds);
                let results =
                    join_all((0..count).map(|_| patient.call(Job::Work(PACE / 20)))).await;
                let failed = results.iter().filter(|result| result.is_err()).count();
                assert_eq!(failed, 0, "of {count} with {seconds} s");
                world.sleep(SECOND * 2).await;
            }
        }
        Ok(())
    });
}

#[test]
fn overloaded_actor_with_slow_handlers_keeps_replying() {
    clerks("slow_overload", 120).run(async |world| {
        let [clerk, ..] = every_route(&world).await?;
        for pace in [TENTH * 3, TENTH * 6] {
            // It could handle 40 of these calls.
            let hurried = clerk.within(SECOND);
            let results = paced(&world, &hurried, (400, pace / 10), Job::Work(pace)).await;
            let replied = results.iter().filter(|result| result.is_ok()).count();
            assert!(replied >= 35, "{replied} at {pace:?}");
            world.sleep(SECOND * 3).await;
        }
        Ok(())
    });
}

#[test]
fn expired_call_is_skipped_but_one_whose_future_was_dropped_is_handled() {
    clerks("expired", 30).run(async |world| {
        for clerk in every_route(&world).await? {
            clerk.send(Job::Work(SECOND)).await?;
            let expired = clerk.within(TENTH).call(Job::Work(PACE)).await;
            assert_matches!(expired, Err(ActorError::Unknown(_)));
            let dropped = Box::pin(clerk.call(Job::Work(TENTH)));
            let early = select(dropped, Box::pin(world.sleep(TENTH))).await;
            assert!(matches!(early, Either::Right(_)));
            drop(early);
            clerk.call(QUICK).await?;
            assert_eq!(handled(&world), [SECOND, TENTH, Duration::ZERO]);
        }
        Ok(())
    });
}

#[test]
fn calls_expire_while_they_wait_for_room_on_another_node() {
    clerks("backlog", 30).run(async |world| {
        let [_, nearby, remote] = every_route(&world).await?;
        nearby.send(Job::Work(SECOND)).await?;
        for _ in 0..1_024 {
            nearby.send(QUICK).await?;
        }
        // The first call waits at the mailbox, and the others behind it.
        let hurried = remote.within(SECOND / 2);
        let results = paced(&world, &hurried, (3, PACE), Job::Work(PACE)).await;
        assert!(results.iter().all(Result::is_err), "{results:?}");
        remote.call(QUICK).await?;
        assert!(!handled(&world).contains(&PACE));
        Ok(())
    });
}

#[test]
fn repeated_bad_message_does_not_delay_other_callers() {
    clerks("poison", 120).run(async |world| {
        for clerk in every_route(&world).await? {
            // Five bad messages follow each good one.
            let hurried = clerk.within(SECOND * 2);
            let bad = paced(&world, &clerk, (100, TENTH), Job::Fail);
            let good = paced(&world, &hurried, (20, SECOND / 2), QUICK);
            let (_, good) = tokio::join!(biased; bad, good);
            assert!(good.iter().all(Result::is_ok), "{good:?}");
            clerk.call(Job::Confirm).await?;
        }
        Ok(())
    });
}

#[test]
fn queued_messages_survive_a_batch_of_panics_in_order() {
    clerks("inherit", 30)
        .allow_site("panic at actor_load.rs")
        .run(async |world| {
            let [.., clerk] = every_route(&world).await?;
            clerk.send(Job::Work(SECOND)).await?;
            // More than the restart limit, with no other message between them.
            for _ in 0..15 {
                clerk.send(Job::Panic).await?;
            }
            clerk.send(Job::Work(PACE)).await?;
            let last = [Job::Panic, Job::Work(TENTH)];
            let hurried = clerk.within(SECOND * 5);
            let results = join_all(last.map(|job| hurried.call(job))).await;
            let panic = ExitReason::Panic("the clerk has panicked".into());
            let failed = Err(ActorError::Failed(ReceiverError::Exited(panic)));
            assert_eq!(results, [failed, Ok(3)]);
            assert_eq!(handled(&world), [SECOND, PACE, TENTH]);
            assert!(!is_reported(&world, "without handling"));
            Ok(())
        });
}

/// Returns a test in which a failed clerk waits for 2 s.
fn slow_restarts(name: &'static str) -> Test {
    let slow = || ActorType::<Clerk>::new().backoff(SECOND * 2, SECOND * 2);
    let test = one_run(name, 40).allow_site(std::any::type_name::<Clerk>());
    test.system(move |builder| builder.actors_with(slow()))
}

#[test]
fn drain_and_stop_handle_the_messages_behind_bad_ones() {
    slow_restarts("flush").run(async |world| {
        allow_lost_changes(&world);
        let [.., clerk] = every_route(&world).await?;
        let jobs = [Job::Work(SECOND * 2), Job::Fail, Job::Fail, Job::Work(PACE)];
        let system = world.system(NodeId(1)).await;
        let cluster = system.cluster()?;
        for job in jobs.clone() {
            clerk.send(job).await?;
        }
        // The failure loses the unsaved change.
        let drained = cluster.drain(NodeId(2), LIMIT * 2).await;
        assert_matches!(drained, Err(ChildError::HandoverFailed(_)));
        assert_eq!(handled(&world), [SECOND * 2, PACE]);

        move_actor::<Clerk>(cluster, "a", 3).await?;
        for job in jobs {
            clerk.send(job).await?;
        }
        assert!(world.system(NodeId(3)).await.stop().await.is_err());
        assert_eq!(handled(&world), [SECOND * 2, PACE]);
        assert!(!is_reported(&world, "without handling"));
        Ok(())
    });
}

#[test]
fn waiting_call_does_not_keep_an_actor_restarting_that_never_reaches_it() {
    clerks("doomed", 90).run_first(async |world, system| {
        let clerk = system.actor::<Clerk>("doomed")?.within(SECOND * 3_600);
        assert_matches!(clerk.call(QUICK).await, Err(ActorError::NotDelivered(_)));
        assert!(count_incidents(&world, "the clerk has failed") < 20);
        Ok(())
    });
}

#[test]
fn drain_keeps_the_messages_of_an_actor_that_cannot_restart() {
    slow_restarts("leftover").run(async |world| {
        let [.., clerk] = every_route(&world).await?;
        for job in [Job::Work(TENTH), Job::Fail, QUICK] {
            clerk.send(job).await?;
        }
        // This call expires before the failure, and stays in the mailbox.
        clerk.within(PACE).call(QUICK).await.unwrap_err();
        world.sleep(SECOND).await;
        *world.shared_state::<Broken>().0.lock().unwrap() = vec![2];
        let system = world.system(NodeId(1)).await;
        system.cluster()?.drain(NodeId(2), LIMIT * 2).await?;
        clerk.call(QUICK).await?;
        assert!(!is_reported(&world, "without handling"));
        Ok(())
    });
}

#[test]
fn unchanged_checkpoint_writes_nothing_and_fails_in_a_stale_instance() {
    let test = clerks("unchanged", 20).seeds(0..4);
    test.run_first(async |_, system| {
        let clerk = system.actor::<Clerk>("a")?;
        clerk.call(Job::Confirm).await?;
        let stored = system.store()?.get(STATE).await?;
        assert!(stored.is_some());
        clerk.call(Job::Confirm).await?;
        assert_eq!(system.store()?.get(STATE).await?, stored);
        let stale = clerk.call(Job::ConfirmStale).await;
        assert_matches!(stale, Err(ActorError::Failed(_)));
        Ok(())
    });
}

#[test]
fn awaited_checkpoint_survives_a_failure_of_its_handler() {
    clerks("checkpoint_now", 20).run(async |world| {
        let [local, _, clerk] = every_route(&world).await?;
        for (clerk, expected) in [(local, 0), (clerk, 1)] {
            clerk.call(Job::StoreAndFail).await.unwrap_err();
            assert_eq!(clerk.call(Job::Confirm).await?, expected);
        }
        Ok(())
    });
}

#[test]
fn checkpoint_after_a_cancelled_one_is_written_although_the_state_is_as_before() {
    clerks("cancelled", 20).run(async |world| {
        let [.., clerk] = every_route(&world).await?;
        clerk.call(Job::StoreAndUndo).await?;
        clerk.call(Job::Fail).await.unwrap_err();
        assert_eq!(clerk.call(Job::Confirm).await?, 0);
        Ok(())
    });
}

#[test]
fn actor_that_cannot_start_on_some_nodes_runs_on_another_and_stays_there() {
    clerks("unstartable", 60).run_first(async |world, system| {
        *world.shared_state::<Broken>().0.lock().unwrap() = vec![1, 2];
        for number in 0..6 {
            let clerk = system.actor::<Clerk>(number.to_string())?;
            clerk.within(SECOND * 2).call(QUICK).await?;
        }
        let failures = count_incidents(&world, "printer");
        assert!(failures > 0);
        // This starts a rebalancing.
        let cluster = system.cluster()?;
        cluster.drain(NodeId(1), LIMIT).await?;
        world.sleep(SECOND * 20).await;
        let children = cluster.children();
        let here = ChildLocation::Node(NodeId(3));
        let is_here = children.iter().all(|child| child.location == here);
        assert!(is_here, "{children:?}");
        assert_eq!(count_incidents(&world, "printer"), failures);
        Ok(())
    });
}

#[test]
fn actor_whose_start_fails_slowly_leaves_the_node_despite_queued_messages() {
    clerks("slow_failure", 90).run_first(async |world, system| {
        *world.shared_state::<Broken>().0.lock().unwrap() = vec![1];
        let clerk = |number| system.actor::<Clerk>(format!("slow{number}")).unwrap();
        let clerks = Vec::from_iter((0..8).map(clerk));
        let first = join_all(clerks.iter().map(|clerk| clerk.call(QUICK))).await;
        assert!(first.iter().any(Result::is_err), "none has tried node 1");
        for clerk in clerks {
            clerk.within(SECOND * 5).call(QUICK).await?;
        }
        Ok(())
    });
}

#[test]
fn actor_that_was_given_up_for_bad_messages_serves_others_although_they_continue() {
    clerks("lockout", 120).run(async |world| {
        let [.., clerk] = every_route(&world).await?;
        let is_given_up = |result: &Result<u64, ActorError>| {
            matches!(result, Err(ActorError::NotDelivered(Rejection::GivenUp(_))))
        };
        while !is_given_up(&clerk.call(Job::Fail).await) {}
        let bad = async {
            for _ in 0..10_000 {
                clerk.call(Job::Fail).await.unwrap_err();
                world.sleep(PACE).await;
            }
        };
        let good = async {
            world.sleep(SECOND * 7).await;
            paced(&world, &clerk, (10, SECOND), QUICK).await
        };
        let Either::Left((results, _)) = select(Box::pin(good), Box::pin(bad)).await else {
            unreachable!("the bad client outlasts the other");
        };
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        Ok(())
    });
}

#[test]
fn error_of_a_call_names_the_reason_why_the_actor_has_no_instance() {
    let test = one_run("causes", 40).system(SystemBuilder::actors::<Clerk>);
    test.run_first(async |world, system| {
        let error = async |key: &str| {
            let clerk = system.actor::<Clerk>(key).unwrap().within(SECOND);
            clerk.call(QUICK).await.unwrap_err().to_string()
        };
        system.store()?.put(STATE, vec![2, 1, 0, 0xc3]).await?;
        assert_contains(error("a").await, "no node can decode its state");
        let cluster = system.cluster()?;
        let child = cluster.find_child(Clerk::NAME, "a", LIMIT).await?;
        assert!(child.unwrap().problem.unwrap().contains("decode"));

        *world.shared_state::<Broken>().0.lock().unwrap() = vec![1, 2, 3];
        assert_contains(error("b").await, "cannot start: error: the printer");

        let account = system.actor::<super::actors::Account>("a")?.within(SECOND);
        let unknown = account.call(super::actors::READ).await;
        assert_matches!(unknown, Err(ActorError::NotDelivered(Rejection::NoHost(_))));
        Ok(())
    });
}

#[test]
fn stuck_handler_and_full_mailbox_each_raise_one_warning() {
    clerks("warnings", 120).run(async |world| {
        let [local, clerk, _] = every_route(&world).await?;
        let system = world.system(NodeId(2)).await;
        let count = |text| count_incidents(&world, text);
        // A busy actor that makes progress is not stuck.
        for _ in 0..10 {
            local.send(Job::Work(SECOND * 7)).await?;
        }
        clerk.send(Job::Work(SECOND * 70)).await?;
        for _ in 0..1_024 {
            clerk.send(QUICK).await?;
        }
        world.sleep(SECOND * 65).await;
        assert_eq!(count("is stuck"), 1);
        assert!(is_reported(&world, "the actor clerks/a is stuck"));
        assert_eq!(count("the mailbox of the actor clerks/a"), 1);
        let actors = system.status().await.actors;
        let stuck = &actors.stuck[0];
        assert_eq!((&*stuck.name, stuck.queued), ("clerks/a", 1_024));
        let busiest = world.system(NodeId(1)).await.status().await.actors.busiest;
        assert!(busiest[0].name.contains("Clerk"), "{busiest:?}");
        clerk.call(QUICK).await?;
        Ok(())
    });
}

#[test]
fn state_near_its_size_limit_raises_one_warning() {
    clerks("large_state", 20).run_first(async |world, system| {
        let clerk = system.actor::<Clerk>("a")?;
        // The threshold is 80% of 128 KiB.
        for (len, warnings) in [(100_000, 0), (10_000, 1), (1, 1)] {
            clerk.call(Job::Grow(len)).await?;
            let count = count_incidents(&world, "the state of the actor clerks/a");
            assert_eq!(count, warnings, "after adding {len} bytes");
        }
        Ok(())
    });
}

/// Logs the name of each span of a call or handler, with that of its parent.
struct Spans;

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Spans {
    fn on_new_span(&self, _: &Attributes<'_>, id: &Id, context: layer::Context<'_, S>) {
        let span = context.span(id).unwrap();
        if ["call", "handle"].contains(&span.name())
            && span.fields().field("steadfast.call").is_some()
        {
            let is_child = span.parent().is_some_and(|parent| parent.name() == "call");
            let parent = if is_child { " in call" } else { "" };
            shared::<SharedLog<String>>().write(format!("{}{parent}", span.name()));
        }
    }
}

#[test]
fn span_of_a_handler_is_connected_to_that_of_its_call() {
    let export = |_: &Span| format!("trace of n{}", this_node());
    let import = |_: &Span, text: &str| shared::<SharedLog<String>>().write(text.to_owned());
    let test = one_run("spans", 20);
    let test = test.system(move |builder| builder.actors::<Clerk>().trace_context(export, import));
    test.run(async |world| {
        let [local, nearby, remote] = every_route(&world).await?;
        // All nodes run on this thread, in a process that ends with the run.
        std::mem::forget(tracing_subscriber::registry().with(Spans).set_default());
        let log = world.shared_state::<SharedLog<String>>();
        for clerk in [local, nearby] {
            clerk.call(QUICK).await?;
            assert_eq!(log.take(), ["call", "handle in call"]);
        }
        remote.call(QUICK).await?;
        let spans = log.take();
        assert_eq!(spans[..2], ["call", "handle"]);
        assert!(spans[2].starts_with("trace of n"), "{spans:?}");
        Ok(())
    });
}

#[test]
fn exit_reason_that_is_returned_as_an_error_is_a_failure() {
    fn work() -> ActorResult {
        Err(ExitReason::Normal)?
    }

    assert!(ExitReason::from(work().unwrap_err()).is_abnormal());
}
