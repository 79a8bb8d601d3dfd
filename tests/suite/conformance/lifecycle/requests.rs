//! The results and timeouts of `drain`, `move_child`, `restart_child` and `stop_child`.

use std::future::pending;
use std::time::Duration;

use futures_util::future::{join, try_join_all};
use serde::{Deserialize, Serialize};
use steadfast::actor::{Actor, ActorContext, ActorResult, ActorType, ClusterActor};
use steadfast::cluster::{Child, ChildError, ChildLocation, ChildType, Cluster};
use steadfast::process::ExitReason;
use steadfast::runtime::NodeId;
use steadfast::{Context, System, SystemBuilder};
use steadfast_sim::{TestError, World};

use super::{
    Counter, Job, START_ERROR, Start, Starts, Status, counter_on, counters, counters_once, nodes,
    reaching, script_starts,
};
use crate::conformance::actor_states::{deploy, release, with_deployments};
use crate::conformance::actors::{Account, is_reported, move_actor};
use crate::conformance::cluster_moves::{LIMIT, TestExt as _, this_node};
use crate::conformance::harness::{SECOND, assert_matches};

const QUITTERS: &str = "quitters";
const SLEEPERS: &str = "sleepers";

#[test]
fn move_and_drain_return_after_the_start_hook_on_the_new_node() {
    counters("slow_successor", 2).run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        counter_on(&all[0], "a", 1).await?;
        let starts = world.shared_state::<Starts>();
        starts.script(&[1, 2], Start::SucceedsAfter(SECOND * 2));
        starts.completed.take();
        move_actor::<Counter>(cluster, "a", 2).await?;
        assert_eq!(starts.completed.take(), [2]);
        cluster.drain(NodeId(2), LIMIT).await?;
        assert_eq!(starts.completed.take(), [1]);
        Ok(())
    });
}

#[test]
fn drain_fails_and_the_actor_returns_until_another_node_can_start_it() {
    counters("drain_without_start", 3).run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        let counter = counter_on(&all[0], "a", 1).await?;
        let starts = world.shared_state::<Starts>();
        starts.script(&[2, 3], Start::Fails);
        let drained = cluster.drain(NodeId(1), LIMIT).await;
        assert_matches!(drained, Err(ChildError::NoOtherNode(child)) if child.name == "a");
        assert_eq!(counter.call(Job::Add).await?, Status { node: 1, count: 2 });

        starts.script(&[2, 3], Start::Succeeds);
        cluster.drain(NodeId(1), LIMIT).await?;
        let Status { node, count } = counter.call(Job::Read).await?;
        assert_matches!((node, count), (2 | 3, 2));
        Ok(())
    });
}

#[test]
fn drain_waits_for_a_child_without_a_host_until_its_node_serves_without_the_type() {
    let test = with_deployments(nodes("retired_type", 3), &[1]).system(|builder| {
        let builder = builder.actors::<Account>();
        if this_node() == 1 && release() == 0 {
            builder.actors::<Counter>()
        } else {
            builder
        }
    });
    test.run_systems(async |world, all| {
        let cluster = all[1].cluster()?;
        all[0].actor::<Counter>("a")?.call(Job::Add).await?;
        let kept = cluster.drain(NodeId(1), LIMIT).await;
        assert_matches!(kept, Err(ChildError::NoOtherNode(_)));
        // The host lists its node in the child's record only if it has seen the drain before its stop.
        world.sleep(SECOND).await;
        let while_down = async {
            assert!(world.until(LIMIT, || !world.is_up(NodeId(1))).await);
            cluster.drain(NodeId(1), SECOND).await
        };
        let (_, drained) = Box::pin(join(deploy(&world, 1, 1), while_down)).await;
        assert_matches!(drained, Err(ChildError::TimedOut(_)));
        cluster.drain(NodeId(1), LIMIT).await?;
        cluster.undrain(NodeId(1), LIMIT).await?;
        Ok(cluster.drain(NodeId(1), LIMIT).await?)
    });
}

/// An earlier release of [`Counter`], which cannot decode its state.
#[derive(Default, Serialize, Deserialize)]
struct OldCounter;

impl Actor for OldCounter {
    type Message = Job;
    type Reply = Status;

    async fn handle(&mut self, _: Job, _: &mut ActorContext<Self>) -> ActorResult<Status> {
        Err("the earlier release has received a message".into())
    }
}

impl ClusterActor for OldCounter {
    const NAME: &str = Counter::NAME;
}

#[test]
fn drain_fails_and_the_actor_returns_until_another_node_can_decode_its_state() {
    let test = with_deployments(nodes("drained_canary", 3), &[2]).system(|builder| {
        if this_node() == 1 || release() == 1 {
            builder.actors::<Counter>()
        } else {
            builder.actors::<OldCounter>()
        }
    });
    // The pause delays the third node's refusal, so the drained node is empty for a while.
    let test = test.pause("n3", SECOND * 4..SECOND * 5);
    test.run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        let counter = all[0].actor::<Counter>("a")?;
        let others = [NodeId(2), NodeId(3)];
        for node in others {
            cluster.drain(node, LIMIT).await?;
        }
        counter.call(Job::Add).await?;
        for node in others {
            cluster.undrain(node, LIMIT).await?;
        }
        world.sleep_until(SECOND * 4).await;
        let drained = cluster.drain(NodeId(1), LIMIT).await;
        assert_matches!(drained, Err(ChildError::NoOtherNode(child)) if child.name == "a");
        assert_eq!(counter.call(Job::Add).await?, Status { node: 1, count: 2 });

        deploy(&world, 2, 1).await;
        cluster.drain(NodeId(1), LIMIT).await?;
        assert_eq!(counter.call(Job::Read).await?, Status { node: 2, count: 2 });
        Ok(())
    });
}

#[test]
fn move_to_a_node_that_cannot_start_the_actor_fails_and_another_node_runs_it() {
    counters("failed_move", 3).run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        let counter = counter_on(&all[0], "a", 1).await?;
        script_starts(&world, &[2], Start::Fails);
        let moved = cluster.move_child(Counter::NAME, "a", NodeId(2), LIMIT);
        assert_matches!(
            moved.await,
            Err(ChildError::CannotStart { child, node: NodeId(2), reason, .. })
                if child.name == "a" && reason.contains(START_ERROR)
        );
        let Status { node, count } = counter.call(Job::Read).await?;
        assert_matches!((node, count), (1 | 3, 1));
        Ok(())
    });
}

#[test]
fn drain_succeeds_after_a_failed_handler_if_all_earlier_changes_are_stored() {
    counters("harmless_failure", 2).run_systems(async |_, all| {
        let counter = counter_on(&all[0], "a", 1).await?;
        for job in [Job::Sleep(SECOND * 2), Job::Checkpoint, Job::Fail] {
            counter.send(job).await?;
        }
        all[0].cluster()?.drain(NodeId(1), LIMIT).await?;
        assert_eq!(counter.call(Job::Read).await?, Status { node: 2, count: 3 });
        Ok(())
    });
}

#[test]
fn send_between_actors_of_a_drained_node_outlasts_the_backlog_of_its_receiver() {
    counters_once("long_backlog", 2).run_systems(async |world, all| {
        let sender = counter_on(&all[1], "sender", 1).await?;
        let receiver = counter_on(&all[1], "receiver", 1).await?;
        for _ in 0..10 {
            receiver.send(Job::Sleep(SECOND * 5)).await?;
        }
        sender.send(Job::Sleep(SECOND * 2)).await?;
        sender.send(Job::Send("receiver".into())).await?;
        all[1].cluster()?.drain(NodeId(1), SECOND * 60).await?;
        world.sleep(SECOND).await;
        assert_eq!(receiver.call(Job::Read).await?.count, 12);
        Ok(())
    });
}

#[test]
fn drain_does_not_prolong_a_start_that_hangs() {
    counters_once("drained_start", 2).run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        let counter = counter_on(&all[0], "a", 1).await?;
        let hangs = Start::SucceedsAfter(SECOND * 3_600);
        script_starts(&world, &[2], hangs);
        let moved = cluster.move_child(Counter::NAME, "a", NodeId(2), SECOND);
        assert_matches!(moved.await, Err(ChildError::TimedOut(_)));
        cluster.drain(NodeId(2), SECOND * 35).await?;
        assert_eq!(counter.call(Job::Read).await?, Status { node: 1, count: 1 });
        Ok(())
    });
}

#[test]
fn drain_fails_if_a_failed_start_on_another_node_drops_messages() {
    counters_once("dropping_canary", 3).run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        let counter = counter_on(&all[0], "a", 1).await?;
        let starts = world.shared_state::<Starts>();
        starts.script(&[2, 3], Start::FailsAfter(SECOND));
        let send = async {
            world.sleep(SECOND / 2).await;
            // The node that the actor tries first is the canary.
            let is_second = cluster.children()[0].location == ChildLocation::Node(NodeId(2));
            starts.script(&[if is_second { 3 } else { 2 }], Start::Succeeds);
            // It is too large to be stored for the next instance.
            counter.send(Job::Bytes(vec![0; 128 << 10])).await
        };
        let drain = cluster.drain(NodeId(1), SECOND * 30);
        let (drained, sent) = join(drain, send).await;
        sent?;
        assert_eq!(counter.call(Job::Read).await?.count, 1);
        assert_matches!(drained, Err(ChildError::HandoverFailed(child)) if child.name == "a");
        Ok(())
    });
}

#[test]
fn undrain_does_not_shorten_the_handover_of_a_slow_handler() {
    counters_once("slow_undrain", 2).run_systems(async |world, all| {
        let cluster = all[1].cluster()?;
        let counter = counter_on(&all[1], "a", 1).await?;
        counter.send(Job::Sleep(SECOND * 120)).await?;
        counter.send(Job::Add).await?;
        // The handler has then exceeded the limit of any other handover.
        let drained = cluster.drain(NodeId(1), SECOND * 40).await;
        assert_matches!(drained, Err(ChildError::TimedOut(_)));
        cluster.undrain(NodeId(1), LIMIT).await?;
        world.sleep(SECOND * 85).await;
        assert_eq!(counter.call(Job::Read).await?.count, 3);
        Ok(())
    });
}

#[test]
fn drains_prefer_a_node_on_which_the_start_once_failed_to_a_drained_node() {
    counters("repaired_node", 3).run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        let counter = counter_on(&all[0], "a", 1).await?;
        let starts = world.shared_state::<Starts>();
        starts.script(&[3], Start::Fails);
        let moved = cluster.move_child(Counter::NAME, "a", NodeId(3), LIMIT);
        assert_matches!(moved.await, Err(ChildError::CannotStart { .. }));
        counter.call(Job::Read).await?;
        world.sleep(SECOND).await;

        starts.script(&[3], Start::Succeeds);
        starts.completed.take();
        for drained in [1, 2] {
            cluster.drain(NodeId(drained), LIMIT).await?;
            let started = starts.completed.take();
            assert!(started.iter().all(|node| *node > drained), "{started:?}");
        }
        assert_eq!(counter.call(Job::Read).await?, Status { node: 3, count: 1 });
        Ok(())
    });
}

/// A request that ends the instance of a child.
#[derive(Debug, Clone, Copy)]
enum Request {
    Stop,
    Restart,
    /// Moves the child to the second node.
    Move,
}

impl Request {
    async fn send(
        self,
        cluster: &Cluster,
        kind: &str,
        name: &str,
        timeout: Duration,
    ) -> Result<(), ChildError> {
        match self {
            Self::Stop => cluster.stop_child(kind, name, timeout).await,
            Self::Restart => cluster.restart_child(kind, name, timeout).await,
            Self::Move => cluster.move_child(kind, name, NodeId(2), timeout).await,
        }
    }
}

/// Hangs at its first message.
async fn sleeper(_: Context, mut child: Child<(), u8>) -> Result<u8, ExitReason> {
    if child.mailbox.receive().await.is_some() {
        pending::<()>().await;
    }
    Ok(child.state)
}

fn assert_hung_child_ends_in_time(name: &'static str, request: Request) {
    let test = nodes(name, 2).seeds(0..1).system(|builder| {
        builder.child_type(ChildType::new(SLEEPERS, sleeper).placement(|_, hosts| hosts[0]))
    });
    test.run_systems(move |_, all| async move {
        let cluster = all[1].cluster()?;
        for seconds in [6_u32, 10, 30] {
            let name = seconds.to_string();
            cluster.start_child(SLEEPERS, &name, LIMIT, 0_u8).await?;
            let child = cluster.address::<()>(SLEEPERS, &name);
            child.send(LIMIT, ()).await?;
            let hung = child.process(LIMIT).await?;
            assert!(all[0].node().is_alive(hung));
            let timeout = SECOND * seconds;
            let result = request.send(cluster, SLEEPERS, &name, timeout).await;
            let is_killed = matches!(result, Err(ChildError::WorkLost(_)));
            assert!(is_killed, "{result:?} with a timeout of {timeout:?}");
            assert!(!all[0].node().is_alive(hung));
        }
        Ok(())
    });
}

#[test]
fn stop_restart_and_move_end_a_hung_child_within_their_timeouts() {
    assert_hung_child_ends_in_time("hung_stop", Request::Stop);
    assert_hung_child_ends_in_time("hung_restart", Request::Restart);
    assert_hung_child_ends_in_time("hung_move", Request::Move);
}

#[test]
fn later_stop_child_does_not_prolong_the_timeout_of_an_earlier_one() {
    let test = nodes("two_stops", 1).seeds(0..1);
    let test = test.system(|builder| builder.child_type(ChildType::new(SLEEPERS, sleeper)));
    test.run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        for later in [2_u32, 60] {
            let name = later.to_string();
            cluster.start_child(SLEEPERS, &name, LIMIT, 0_u8).await?;
            let child = cluster.address::<()>(SLEEPERS, &name);
            child.send(LIMIT, ()).await?;
            let first = cluster.stop_child(SLEEPERS, &name, SECOND * 10);
            let second = async {
                world.sleep(SECOND).await;
                cluster.stop_child(SLEEPERS, &name, SECOND * later).await
            };
            let (first, _) = join(first, second).await;
            let is_killed = matches!(first, Err(ChildError::WorkLost(_)));
            assert!(is_killed, "{first:?} with a later timeout of {later} s");
        }
        Ok(())
    });
}

#[test]
fn timeout_of_five_seconds_or_less_does_not_shorten_the_handover() {
    counters_once("short_timeouts", 2).run_systems(async |world, all| {
        let cluster = all[1].cluster()?;
        for (request, timeout) in [
            (Request::Stop, SECOND * 5),
            (Request::Restart, SECOND * 5),
            (Request::Move, SECOND * 5),
            (Request::Restart, SECOND),
        ] {
            let key = format!("{request:?} within {timeout:?}");
            let counter = counter_on(&all[1], &key, 1).await?;
            counter.send(Job::Sleep(SECOND * 20)).await?;
            counter.send(Job::Add).await?;
            let result = request.send(cluster, Counter::NAME, &key, timeout).await;
            assert_eq!(result, Err(ChildError::TimedOut(timeout)), "{key}");
            world.sleep(SECOND * 20).await;
            assert_eq!(counter.call(Job::Read).await?.count, 3, "{key}");
        }
        Ok(())
    });
}

#[test]
fn restart_child_times_out_without_a_kill_if_the_actor_makes_progress() {
    counters("late_progress", 2).run_systems(async |world, all| {
        let cluster = all[1].cluster()?;
        let counter = counter_on(&all[1], "a", 1).await?;
        counter.send(Job::Sleep(SECOND * 3)).await?;
        counter.send(Job::Sleep(SECOND * 9)).await?;
        let timeout = SECOND * 10;
        let restarted = cluster.restart_child(Counter::NAME, "a", timeout).await;
        assert_eq!(restarted, Err(ChildError::TimedOut(timeout)));
        world.sleep(SECOND * 5).await;
        assert_eq!(counter.call(Job::Read).await?.count, 3);
        Ok(())
    });
}

#[test]
fn stop_child_during_a_backoff_starts_an_instance_for_the_accepted_messages() {
    let test = nodes("stop_in_backoff", 2).system(|builder| {
        builder.actors_with(ActorType::<Counter>::new().backoff(SECOND * 60, SECOND * 60))
    });
    test.run_systems(async |world, all| {
        let cluster = all[1].cluster()?;
        let counter = counter_on(&all[1], "a", 1).await?;
        let starts = world.shared_state::<Starts>();
        starts.completed.take();
        for job in [Job::Sleep(SECOND), Job::Checkpoint, Job::Fail, Job::Add] {
            counter.send(job).await?;
        }
        world.sleep(SECOND * 3).await;
        assert!(starts.completed.take().is_empty());
        cluster.stop_child(Counter::NAME, "a", LIMIT).await?;
        assert_eq!(starts.completed.take(), [1]);
        assert_eq!(counter.call(Job::Read).await?.count, 4);
        Ok(())
    });
}

/// Fails in its handover, unless the previous instance did.
async fn quitter(_: Context, mut child: Child<(), u8>) -> Result<u8, ExitReason> {
    while child.mailbox.receive().await.is_some() {}
    if !child.was_interrupted {
        return Err("requested failure".into());
    }
    Ok(child.state)
}

#[test]
fn restart_child_restarts_a_child_without_restarts_that_fails_in_its_handover() {
    let test = nodes("failed_restart", 2).system(|builder| {
        let quitters = ChildType::new(QUITTERS, quitter).intensity(0, SECOND * 5);
        builder.child_type(quitters.retry_given_up(false))
    });
    test.run_systems(async |_, all| {
        let cluster = all[0].cluster()?;
        cluster.start_child(QUITTERS, "a", LIMIT, 0_u8).await?;
        let child = cluster.address::<()>(QUITTERS, "a");
        let before = child.process(LIMIT).await?;
        let restarted = cluster.restart_child(QUITTERS, "a", LIMIT).await;
        assert_matches!(restarted, Err(ChildError::WorkLost(_)));
        assert_ne!(child.process(LIMIT).await?, before);
        Ok(())
    });
}

#[test]
fn drain_ignores_an_earlier_failure_of_an_actor_that_no_other_node_could_run() {
    counters("earlier_failure", 2).run_systems(async |world, all| {
        super::allow_lost_changes(&world);
        let cluster = all[0].cluster()?;
        let counter = counter_on(&all[0], "a", 1).await?;
        cluster.drain(NodeId(2), LIMIT).await?;
        let drained = cluster.drain(NodeId(1), LIMIT).await;
        assert_matches!(drained, Err(ChildError::NoOtherNode { .. }));
        assert_eq!(counter.call(Job::Add).await?, Status { node: 1, count: 2 });
        counter.call(Job::Fail).await.unwrap_err();
        assert_eq!(counter.call(Job::Read).await?, Status { node: 1, count: 0 });
        cluster.undrain(NodeId(2), LIMIT).await?;
        cluster.drain(NodeId(1), LIMIT).await?;
        assert_eq!(counter.call(Job::Read).await?, Status { node: 2, count: 0 });
        Ok(())
    });
}

#[test]
fn drain_ignores_an_earlier_failure_of_an_actor_that_has_failed_to_start_elsewhere() {
    counters("earlier_failure", 2).run_systems(async |world, all| {
        super::allow_lost_changes(&world);
        let cluster = all[0].cluster()?;
        let counter = counter_on(&all[0], "a", 1).await?;
        let starts = world.shared_state::<Starts>();
        starts.script(&[2], Start::Fails);
        let drained = cluster.drain(NodeId(1), LIMIT * 3).await;
        assert_matches!(drained, Err(ChildError::NoOtherNode { .. }));
        assert_eq!(counter.call(Job::Add).await?, Status { node: 1, count: 2 });
        counter.call(Job::Fail).await.unwrap_err();
        assert_eq!(counter.call(Job::Read).await?, Status { node: 1, count: 1 });
        starts.script(&[2], Start::Succeeds);
        cluster.drain(NodeId(1), LIMIT).await?;
        assert_eq!(counter.call(Job::Read).await?, Status { node: 2, count: 1 });
        Ok(())
    });
}

#[test]
fn move_waits_for_a_node_that_has_just_started() {
    let test = counters_once("new_target", 3).restart("n3", SECOND * 3..SECOND * 5);
    test.run_first(async |world, system| {
        let counter = counter_on(&system, "a", 1).await?;
        world.sleep_until(SECOND * 5).await;
        move_actor::<Counter>(system.cluster()?, "a", 3).await?;
        assert_eq!(counter.call(Job::Read).await?.node, 3);
        Ok(())
    });
}

#[test]
fn move_keeps_the_order_of_queued_sends_and_waits_five_seconds_for_them() {
    for (work, is_ordered) in [(SECOND * 3, true), (SECOND * 9, false)] {
        counters("queued_sends", 3).run_first(move |world, system| async move {
            let cluster = system.cluster()?;
            let sender = counter_on(&system, "sender", 1).await?;
            let receiver = counter_on(&system, "receiver", 2).await?;
            receiver.send(Job::Sleep(work)).await?;
            let pass = |job| Job::Pass("receiver".into(), Box::new(job));
            let send = async {
                world.sleep(SECOND * 3 / 2).await;
                sender.call(pass(Job::Expect(3))).await?;
                let began = world.time();
                move_actor::<Counter>(cluster, "sender", 3).await?;
                assert!(world.time() < began + SECOND * 6);
                let next = if is_ordered {
                    Job::Expect(4)
                } else {
                    Job::Read
                };
                Ok(sender.call(pass(next)).await?)
            };
            tokio::try_join!(biased; move_actor::<Counter>(cluster, "receiver", 3), send)?;
            world.sleep(SECOND).await;
            let count = receiver.call(Job::Read).await?.count;
            assert_eq!(count, 3 + u32::from(is_ordered));
            Ok(())
        });
    }
}

#[test]
fn drain_does_not_wait_for_actors_whose_queued_sends_wait_for_each_other() {
    counters_once("circular_sends", 3).run_first(async |world, system| {
        let a = counter_on(&system, "a", 1).await?;
        let b = counter_on(&system, "b", 1).await?;
        for (counter, other) in [(&a, "b"), (&b, "a")] {
            counter.send(Job::Sleep(SECOND * 2)).await?;
            counter.send(Job::Send(other.into())).await?;
        }
        system.cluster()?.drain(NodeId(1), SECOND * 3).await?;
        world.sleep(SECOND).await;
        assert_eq!(a.call(Job::Read).await?.count, 4);
        Ok(())
    });
}

/// Restarts a counter a few times, at moments that differ between the callers.
async fn restart_repeatedly(world: &World, system: &System, caller: u32) -> Result<(), TestError> {
    let key = (caller / 3).to_string();
    system.actor::<Counter>(&*key)?.call(Job::Read).await?;
    for round in 1..=4 {
        world
            .sleep(SECOND / 2_000 * (caller * round * 7 % 61))
            .await;
        let cluster = system.cluster()?;
        cluster.restart_child(Counter::NAME, &*key, LIMIT).await?;
    }
    Ok(())
}

/// A busy host collects its writes. The store rejects a batch with two writes of one record.
#[test]
fn request_that_changes_a_record_replaces_the_unsent_write_of_its_host() {
    let assertion = "steadfast.cluster.unsent_write_is_outdated";
    let test = reaching(assertion, "outdated_write", 3, Vec::new());
    let test = test.system(SystemBuilder::actors::<Counter>);
    test.run_systems(async |world, all| {
        let callers =
            (0..180).map(|caller| restart_repeatedly(&world, &all[caller as usize % 3], caller));
        try_join_all(Vec::from_iter(callers)).await?;
        assert!(!is_reported(&world, "cannot update the records"));
        Ok(())
    });
}
