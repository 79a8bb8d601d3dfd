//! Voter changes that are interrupted between their two phases.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast::process::ProcessSpec;
use steadfast::runtime::NodeId;
use steadfast::store::ChangeMembersError;
use steadfast_sim::fault::{Episode, Target};
use steadfast_sim::{Test, TestError, World};

use crate::fixture::{
    CRASH, CUT, NODES, delay, ensure, leader, make_leader, on_note, put, replica_of, status,
    store_of, until_status,
};
use crate::joining::votes;
use crate::members::with_spares;

const LIMIT: Duration = Duration::from_secs(3);

/// The leader that begins each change.
const FIRST: NodeId = NodeId(2);

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn ids(nodes: &[u32]) -> Vec<NodeId> {
    nodes.iter().copied().map(NodeId).collect()
}

fn node(id: u32) -> Target {
    Target::Node(NodeId(id))
}

fn between(left: &[u32], right: &[u32]) -> Target {
    let left = ids(left);
    let right = ids(right);
    Target::Between { left, right }
}

/// Returns a test of five nodes whose messages take 5 ms.
#[track_caller]
fn cluster(name: &'static str, seeds: u64, mut faults: Vec<Episode>) -> Test {
    let delay = delay(ms(5), ms(5));
    faults.push(Episode::during(delay, Target::All, ms(0)..ms(30_000)));
    with_spares(name, seeds, 2).faults(move |_| faults.clone())
}

/// Waits for a condition, which is checked much more often than messages arrive.
async fn soon<T>(world: &World, what: &str, probe: impl Fn() -> Option<T>) -> Result<T, TestError> {
    let deadline = world.time() + LIMIT;
    while world.time() < deadline {
        if let Some(found) = probe() {
            return Ok(found);
        }
        world.sleep(Duration::from_micros(200)).await;
    }
    Err(format!("timed out waiting until {what}").into())
}

fn leads(world: &World, node: NodeId) -> bool {
    status(world, node).is_ok_and(|status| status.leader == Some(node))
}

/// Waits until a node has completed a change to these voters.
async fn until_voters(world: &World, node: NodeId, voters: &[u32]) -> Result<(), TestError> {
    let voters = BTreeSet::from_iter(ids(voters));
    until_status(world, node, "the new voters", votes(&voters)).await
}

/// Commits the first phase of a change at [`FIRST`], with a call that times out before the second.
async fn begin_change(world: &World, voters: &[u32]) -> Result<(), TestError> {
    make_leader(world, FIRST).await?;
    put(world, FIRST, "first").await?;
    let raft = replica_of(world, FIRST)?.raft;
    for node in ids(voters) {
        if !NODES.contains(&node) {
            raft.add_learner(node, LIMIT).await?;
        }
    }
    world.sleep(ms(1_000)).await;
    let outcome = raft.change_voters(ids(voters), ms(16)).await;
    world.sleep(ms(40)).await;
    let pending = status(world, FIRST)?.changing_to;
    ensure!(pending.is_some(), "no change is pending after {outcome:?}");
    Ok(())
}

/// The former leader holds a revert, and the next one is separated from the old voters as soon as
/// it is elected.
async fn revert_and_complete(world: World) -> Result<(), TestError> {
    begin_change(&world, &[1, 2, 3, 4, 5]).await?;
    let raft = replica_of(&world, FIRST)?.raft;
    let isolate = async {
        let is_stored = || {
            let status = status(&world, FIRST).ok()?;
            status.changing_to.is_none().then_some(())
        };
        soon(&world, "the revert is stored", is_stored).await?;
        world.note("isolate");
        Ok::<(), TestError>(())
    };
    let (_, isolated) = tokio::join!(raft.change_voters(NODES, ms(30)), isolate);
    isolated?;
    let others = ids(&[1, 3, 4, 5]);
    let elected = || others.iter().copied().find(|node| leads(&world, *node));
    let second = soon(&world, "another node leads", elected).await?;
    world.note(if second == NodeId(1) {
        "split with n1"
    } else {
        "split without n1"
    });
    world.sleep(ms(4_000)).await;
    let mut committed = Vec::new();
    for node in [FIRST, second] {
        let store = store_of(&world, node)?.within(LIMIT);
        committed.extend(store.put("owner", node.to_string()).await.ok());
    }
    ensure!(committed.len() < 2, "both sides commit: {committed:?}");
    Ok(())
}

#[test]
fn reverted_and_completed_change_do_not_both_commit() {
    let split = |note, left, right| on_note(note, CUT, between(left, right), LIMIT * 5);
    let faults = vec![
        on_note("isolate", CUT, node(2), ms(1_000)),
        split("split with n1", &[1, 4, 5], &[2, 3]),
        split("split without n1", &[3, 4, 5], &[1, 2]),
    ];
    cluster("raft_revert_and_complete", 3, faults).run(revert_and_complete);
}

/// The voter that is being replaced is elected, and then loses contact with the others.
async fn elect_departing_voter(world: World) -> Result<(), TestError> {
    begin_change(&world, &[2, 3, 4]).await?;
    // One entry reaches only n1, which makes it the next leader. Another stays on n2.
    let store = store_of(&world, FIRST)?.within(ms(20));
    for note in ["lose the new voters", "isolate n2"] {
        world.note(note);
        ensure!(store.put(note, "1").await.is_err(), "{note} had no effect");
    }
    world.note("crash n2");
    let is_elected = || leads(&world, NodeId(1)).then_some(());
    soon(&world, "n1 leads", is_elected).await?;
    world.note("isolate n1 and lose n3");
    world.sleep(ms(300)).await;
    world.note("restart n1");
    world.sleep(LIMIT).await;
    put(&world, NodeId(4), "later").await?;
    Ok(())
}

#[test]
fn leader_is_elected_after_a_departing_voter_has_led() {
    let faults = vec![
        on_note("lose the new voters", CUT, between(&[2], &[3, 4]), ms(300)),
        on_note("isolate n2", CUT, node(2), ms(300)),
        on_note("crash n2", CRASH, node(2), ms(2_000)),
        on_note("isolate n1 and lose n3", CUT, node(1), ms(1_000)),
        on_note("isolate n1 and lose n3", CRASH, node(3), LIMIT * 10),
        on_note("restart n1", CRASH, node(1), ms(500)),
    ];
    cluster("raft_departing_voter", 3, faults).run(elect_departing_voter);
}

async fn replace_change_without_leader(world: World) -> Result<(), TestError> {
    begin_change(&world, &[1, 3, 4]).await?;
    let raft = replica_of(&world, FIRST)?.raft;
    let outcome = raft.change_voters(ids(&[3, 4]), LIMIT).await;
    let Err(ChangeMembersError::Refused { reason }) = outcome else {
        return Err(format!("the change was not refused: {outcome:?}").into());
    };
    let advice = "transfer leadership to one of n1, n3, n4";
    ensure!(reason.contains(advice), "unexpected reason: {reason}");
    until_voters(&world, NodeId(4), &[1, 3, 4]).await
}

#[test]
fn leader_refuses_to_replace_a_change_by_one_that_drops_it() {
    cluster("raft_drop_leader", 3, Vec::new()).run(replace_change_without_leader);
}

async fn abandon_own_removal(world: World) -> Result<(), TestError> {
    begin_change(&world, &[1, 3]).await?;
    until_voters(&world, FIRST, &[1, 3]).await
}

#[test]
fn removed_leader_learns_that_an_abandoned_change_is_complete() {
    cluster("raft_abandoned_removal", 3, Vec::new()).run(abandon_own_removal);
}

/// The only new voter reaches no other node than the leader, so it cannot be elected.
async fn hand_over_in_vain(world: World) -> Result<(), TestError> {
    begin_change(&world, &[4]).await?;
    world.note("cut");
    world.sleep(ms(10_000)).await;
    let before = status(&world, leader(&world).await?.node())?.term;
    world.sleep(ms(5_000)).await;
    let after = status(&world, leader(&world).await?.node())?.term;
    ensure!(after - before <= 4, "from term {before} to {after}");
    Ok(())
}

#[test]
fn failing_handover_is_retried_with_backoff() {
    let faults = vec![on_note("cut", CUT, between(&[4], &[1, 3]), LIMIT * 10)];
    cluster("raft_failing_handover", 3, faults).run(hand_over_in_vain);
}

/// The leader of two voters removes itself. The seed selects the moment at which both lose
/// contact and the leader restarts.
async fn crash_during_own_removal(world: World) -> Result<(), TestError> {
    let other = NodeId(1);
    make_leader(&world, FIRST).await?;
    let first = replica_of(&world, FIRST)?;
    first.raft.change_voters([FIRST, other], LIMIT).await?;
    let raft = first.raft.clone();
    let spec = ProcessSpec::new("removal");
    first.node.start(spec, move |_| async move {
        drop(raft.change_voters([other], LIMIT).await);
    })?;
    let has_begun = || status(&world, other).ok()?.changing_to;
    soon(&world, "the change begins", has_begun).await?;
    world.sleep(ms(3 * world.plan().seed)).await;
    world.note("crash");
    world.sleep(ms(50)).await;
    put(&world, other, "later").await?;
    until_voters(&world, other, &[other.0]).await?;
    let last = leader(&world).await?.node();
    ensure!(last == other, "{last} is the leader");
    Ok(())
}

#[test]
fn removal_of_a_leader_that_crashes_is_completed() {
    let faults = vec![
        on_note("crash", CUT, Target::All, ms(100)),
        on_note("crash", CRASH, node(2), ms(100)),
    ];
    cluster("raft_self_removal", 16, faults).run(crash_during_own_removal);
}

#[test]
fn sole_voter_completes_the_growth_of_its_cluster_before_it_stops() {
    let test = cluster("stop_during_growth", 3, Vec::new());
    test.run(|world| async move {
        make_leader(&world, FIRST).await?;
        let raft = replica_of(&world, FIRST)?.raft;
        raft.change_voters([FIRST], LIMIT).await?;
        for node in ids(&[4, 5]) {
            raft.add_learner(node, LIMIT).await?;
        }
        world.sleep(ms(1_000)).await;
        let stop = async {
            soon(&world, "the change begins", || raft.status()?.changing_to).await?;
            assert!(world.node(FIRST).ok_or("it is down")?.stop(LIMIT).await);
            Ok::<(), TestError>(())
        };
        let change = world.within(ms(100), raft.change_voters(ids(&[2, 4, 5]), LIMIT));
        let (changed, stopped) = tokio::join!(change, stop);
        stopped.map_err(|error| format!("{error}; the change returned {changed:?}"))?;
        put(&world, NodeId(4), "after the stop").await?;
        Ok(())
    });
}
