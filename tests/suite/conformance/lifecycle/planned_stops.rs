//! Restarts, removals and stops without a fault. They are quick and clean.

use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::{join, try_join};
use steadfast::__private::system::run_on;
use steadfast::actor::ActorResult;
use steadfast::coordination::Election;
use steadfast::process::{DurableMailbox, FullPolicy};
use steadfast::runtime::NodeId;
use steadfast::supervision::ChildSpec;
use steadfast::{Context, System, SystemError};
use steadfast_sim::{Test, TestError, World};

use super::{Counter, Job, bare_node, counter_on, counters, nodes, only_host};
use crate::conformance::actors::is_reported;
use crate::conformance::cluster_moves::{LIMIT, TENTH, TestExt as _, systems};
use crate::conformance::harness::{SECOND, assert_matches};

/// Returns a test with two voters, of which the second restarts gracefully.
fn with_restart(name: &'static str) -> Test {
    counters(name, 2).restart("n2", SECOND * 4..SECOND * 5)
}

/// Adds 1 to the counter `a`, and returns the systems once the restart has restored the quorum.
async fn after_restart(world: &World) -> Result<[System; 2], TestError> {
    let first = systems(world).await.remove(0);
    first.actor::<Counter>("a")?.call(Job::Add).await?;
    let before = world.incarnation(NodeId(2));
    let has_restarted = || world.incarnation(NodeId(2)) > before;
    assert!(world.until(LIMIT, has_restarted).await);
    Ok([first, world.system(NodeId(2)).await])
}

#[test]
fn actors_reply_within_a_second_once_a_restart_has_restored_the_quorum() {
    with_restart("restored_quorum").run(async |world| {
        let [first, _] = after_restart(&world).await?;
        let counter = first.actor::<Counter>("a")?.within(SECOND);
        assert_eq!(counter.call(Job::Read).await?.count, 1);
        Ok(())
    });
}

#[test]
fn stop_of_the_cluster_a_second_after_a_restart_is_clean() {
    with_restart("stop_after_restart").run(async |world| {
        let [first, second] = after_restart(&world).await?;
        world.sleep(SECOND).await;
        // The stop must start the cluster actor for this call.
        let local = first.spawn(Counter::default).await?;
        for job in [Job::Sleep(TENTH * 5), Job::Call("a".into()), Job::Add] {
            local.send(job).await?;
        }
        let (first, second) = join(first.stop(), second.stop()).await;
        first.and(second)?;
        Ok(())
    });
}

#[test]
fn actor_of_a_removed_node_can_call_an_inactive_actor_while_it_stops() {
    counters("removed_caller", 3).run_systems(async |world, all| {
        let caller = counter_on(&all[0], "caller", 3).await?;
        caller.send(Job::Sleep(SECOND * 2)).await?;
        caller.send(Job::Call("inactive".into())).await?;
        all[0].remove_node(3).await?;
        assert!(matches!(
            world.within(SECOND * 4, all[2].stop()).await,
            Some(Ok(()))
        ));
        assert_eq!(caller.call(Job::Read).await?.count, 3);
        let callee = all[0].actor::<Counter>("inactive")?;
        assert_eq!(callee.call(Job::Read).await?.count, 1);
        Ok(())
    });
}

#[test]
fn tree_that_exceeds_the_stop_limit_is_reported_and_has_not_given_up() {
    async fn slow(context: Context) {
        context.exit_requested().await;
        context.sleep(SECOND * 4).await;
    }
    // The crash keeps the simulator's own check from seeing that stop.
    let test = nodes("slow_tree", 1).crash("n1", SECOND * 12..SECOND * 13);
    test.seeds(0..1).run(async |world| {
        let mut builder = System::builder().id(1);
        for name in ["first", "second", "third"] {
            builder = builder.child(ChildSpec::worker(name, slow).trap_exit(true));
        }
        let node = bare_node(&world, 1).await;
        let signal = Box::pin(async {
            world.sleep(SECOND).await;
            SECOND * 10
        });
        let (_, result) = run_on(builder, &node, signal, &|_| {}).await;
        assert_matches!(result, Err(SystemError::UncleanStop));
        assert!(is_reported(&world, "`app` did not stop within 10s"));
        assert!(is_reported(&world, "first\"]"));
        world.sleep_until(SECOND * 14).await;
        Ok(())
    });
}

/// Increments nine counters until `is_done` is set. Fails if a call takes a second, or a count is
/// lost.
async fn keep_counting(
    world: &World,
    system: &System,
    is_done: &AtomicBool,
) -> Result<(), TestError> {
    let mut expected = 0;
    while !is_done.load(Relaxed) {
        expected += 1;
        for key in 0..9_u32 {
            let counter = system.actor::<Counter>(key.to_string())?.within(SECOND);
            let count = counter.call(Job::Add).await?.count;
            assert_eq!(count, expected, "counter {key}");
        }
        world.sleep(TENTH).await;
    }
    Ok(())
}

/// Drains, removes and stops all nodes but the first, which calls counters meanwhile.
async fn shrink_to_one_node(world: World) -> Result<(), TestError> {
    let all = systems(&world).await;
    let is_done = AtomicBool::new(false);
    let shrink = async {
        world.sleep(SECOND).await;
        for node in (2..=world.plan().topology.nodes).rev() {
            all[0].cluster()?.drain(NodeId(node), LIMIT).await?;
            all[0].remove_node(node).await?;
            let stop = all[node as usize - 1].stop();
            let stopped = world.within(SECOND * 2, stop).await;
            assert!(matches!(stopped, Some(Ok(()))), "node {node}: {stopped:?}");
            world.sleep(SECOND).await;
        }
        is_done.store(true, Relaxed);
        Ok::<_, TestError>(())
    };
    let calls = keep_counting(&world, &all[0], &is_done);
    try_join(Box::pin(shrink), Box::pin(calls)).await?;
    Ok(())
}

#[test]
fn shrinking_from_five_nodes_to_one_stalls_no_call_and_loses_nothing() {
    counters("shrinking", 5).run(shrink_to_one_node);
}

#[test]
fn removing_voters_without_child_types_stalls_no_call_and_loses_nothing() {
    only_host("shrinking_callers", 3, 1).run(shrink_to_one_node);
}

async fn candidate(context: Context) -> ActorResult {
    let session = context.system()?.session().await?;
    let election = Election::new(&session, "scheduler");
    let _leadership = election.campaign("candidate", Duration::MAX).await?;
    pending().await
}

#[test]
fn candidates_with_long_sessions_stop_cleanly_one_by_one() {
    let test = nodes("long_sessions", 3).system(|builder| {
        let builder = builder.configure(|config| config.session_ttl = SECOND * 60);
        builder.store().worker("candidate", candidate)
    });
    test.run_systems(async |world, all| {
        // The last node has no quorum, so it cannot revoke its lease.
        for system in &all {
            assert!(system.stop().await.is_ok(), "{system:?}");
            world.sleep(SECOND).await;
        }
        Ok(())
    });
}

#[test]
fn messages_that_a_stop_drops_with_the_mailbox_of_a_worker_are_reported() {
    let test = nodes("unhandled", 1).system(|builder| {
        builder.worker("agent", |context: Context| async move {
            let (address, _mailbox) = context.mailbox(4, FullPolicy::Wait);
            address.try_send(1).unwrap();
            address.try_send(2).unwrap();
            let durable = DurableMailbox::new(4, FullPolicy::Wait);
            let _lent = durable.lend(&context).unwrap();
            durable.address().try_send(3).unwrap();
            pending::<()>().await;
        })
    });
    test.run(async |world| {
        let stopped = world.system(NodeId(1)).await.stop().await;
        assert_matches!(stopped, Err(SystemError::StateLost { messages: 3, .. }));
        assert!(is_reported(&world, "without handling 1 message"));
        let report = "agent` stopped without handling 2 messages";
        assert!(is_reported(&world, report));
        Ok(())
    });
}
