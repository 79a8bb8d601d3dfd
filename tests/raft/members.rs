//! Membership changes, applied one at a time.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use steadfast::process::Node;
use steadfast::runtime::{Identity as _, NodeId};
use steadfast::store::ChangeMembersError;
use steadfast_sim::fault::{Episode, Target};
use steadfast_sim::{Test, TestError, World};

use crate::fixture::{
    CRASH, NODES, Replica, Replicas, SECOND, boot_with, cut, ensure, leader, on_note, options, put,
    simulation_without_boot, status,
};
use crate::matching::assert_matches;

const LIMIT: Duration = Duration::from_secs(3);

/// The first node that is not an initial voter.
const NEW: NodeId = NodeId(4);

async fn boot(node: Node) -> Result<(), TestError> {
    let mut options = options();
    if node.runtime().node() >= NEW {
        options.voters.clear();
    }
    boot_with(node, options).await
}

/// Returns a test of the three voters and `spares` nodes that are not members.
#[track_caller]
pub(crate) fn with_spares(name: &'static str, seeds: u64, spares: u32) -> Test {
    simulation_without_boot(name, 0..seeds)
        .nodes(3 + spares)
        .boot(boot)
}

/// Returns the leader, once it has committed a write.
async fn leader_with_a_write(world: &World) -> Result<Replica, TestError> {
    let first = leader(world).await?;
    put(world, first.node(), "a").await?;
    Ok(first)
}

async fn add_and_remove_nodes(world: World) -> Result<(), TestError> {
    let replicas = world.shared_state::<Replicas>();
    let first = leader_with_a_write(&world).await?;
    // A node that is not yet a learner cannot become a voter.
    let all = NODES.into_iter().chain([NEW]);
    let early = first.raft.change_voters(all.clone(), LIMIT).await;
    assert_matches!(early, Err(ChangeMembersError::Refused { .. }));
    first.raft.add_learner(NEW, LIMIT).await?;
    let learners = status(&world, first.node())?.learners;
    ensure!(learners.contains(&NEW), "the learners are {learners:?}");
    first.raft.change_voters(all, LIMIT).await?;
    let removal = first.raft.remove_learner(NEW, LIMIT).await;
    assert_matches!(removal, Err(ChangeMembersError::Refused { .. }));
    put(&world, NEW, "b").await?;

    // Remove the leader. The others elect a new one, and the old one does not disrupt them.
    let rest = NODES.into_iter().chain([NEW]);
    let rest: Vec<NodeId> = rest.filter(|node| *node != first.node()).collect();
    first.raft.change_voters(rest.clone(), LIMIT).await?;
    let is_led = world.until(LIMIT, || leads(&world, &rest)).await;
    let statuses = replicas.statuses();
    ensure!(is_led, "no leader among {rest:?}: {statuses:?}");
    put(&world, rest[0], "c").await?;
    let term = status(&world, rest[0])?.term;
    world.sleep(Duration::from_secs(3)).await;
    put(&world, rest[0], "d").await?;
    let later = status(&world, rest[0])?;
    assert_eq!((later.term, Vec::from_iter(later.voters)), (term, rest));
    Ok(())
}

#[test]
fn learner_is_promoted_and_removed_leader_does_not_disrupt() {
    with_spares("raft_members", 3, 1).run(add_and_remove_nodes);
}

#[test]
fn removed_learner_is_no_longer_listed() {
    with_spares("raft_members_learner", 2, 1).run(async |world| {
        let first = leader_with_a_write(&world).await?;
        first.raft.add_learner(NEW, LIMIT).await?;
        first.raft.remove_learner(NEW, LIMIT).await?;
        let learners = status(&world, first.node())?.learners;
        ensure!(learners.is_empty(), "the learners are still {learners:?}");
        Ok(())
    });
}

async fn change_without_quorum(world: World) -> Result<(), TestError> {
    let first = leader_with_a_write(&world).await?;
    first.raft.add_learner(NEW, LIMIT).await?;
    world.sleep_until(Duration::from_secs(4)).await;
    // All nodes are isolated: the change is appended but not committed.
    let all = NODES.into_iter().chain([NEW]);
    let short = Duration::from_millis(300);
    let alone = first.raft.change_voters(all.clone(), short).await;
    assert_matches!(alone, Err(ChangeMembersError::Unknown(_)));
    let next = first.raft.change_voters(NODES, short).await;
    assert_matches!(next, Err(ChangeMembersError::Refused { .. }));
    let message = next.expect_err("accepted").to_string();
    let why = "to n1, n2, n3, n4 is in progress";
    ensure!(message.contains(why), "{message}");
    world.sleep_until(Duration::from_secs(9)).await;
    // The next leader determines the outcome; then another change can proceed.
    let second = leader(&world).await?;
    second.raft.change_voters(all, LIMIT).await?;
    put(&world, NEW, "b").await?;
    Ok(())
}

#[test]
fn uncommitted_change_blocks_the_next() {
    with_spares("raft_members_alone", 3, 1)
        .faults(|_| vec![cut(Target::All, SECOND * 39 / 10..SECOND * 69 / 10)])
        .run(change_without_quorum);
}

/// Returns the current leader's voters, unless a change is in progress.
fn settled(world: &World) -> Option<Vec<NodeId>> {
    let replicas = world.shared_state::<Replicas>();
    let status = replicas.get(replicas.leader()?)?.raft.status()?;
    let is_settled = status.changing_to.is_none();
    is_settled.then(|| status.voters.into_iter().collect())
}

/// Starts a voter change at the leader and cancels it between its two steps.
async fn cancel_midway(world: &World, first: &Replica, voters: &[NodeId]) {
    let change = pin!(first.raft.change_voters(voters.iter().copied(), LIMIT));
    let midway = || status(world, first.node()).is_ok_and(|status| status.changing_to.is_some());
    let midway = pin!(world.until(LIMIT, midway));
    let first = select(change, midway).await;
    assert!(matches!(first, Either::Right((true, _))), "not midway");
}

/// The outcome of an abandoned change.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    /// Its leader completes it.
    Completed,
    /// Its leader crashes, and the next one completes it.
    Inherited,
    /// A new request restores the old voters.
    Reverted,
}

async fn abandon_change(world: World, ending: Ending) -> Result<(), TestError> {
    let first = leader_with_a_write(&world).await?;
    first.raft.add_learner(NEW, LIMIT).await?;
    put(&world, NEW, "a").await?;
    let all: Vec<NodeId> = NODES.into_iter().chain([NEW]).collect();
    cancel_midway(&world, &first, &all).await;
    if ending != Ending::Inherited {
        // Wait for joint consensus.
        world.sleep(Duration::from_millis(20)).await;
    }
    match ending {
        Ending::Completed => {
            let short = Duration::from_millis(1);
            let same = first.raft.change_voters(all.clone(), short).await;
            assert_matches!(same, Err(ChangeMembersError::Unfinished { .. }));
        }
        Ending::Inherited => world.note("crash"),
        Ending::Reverted => {
            first.raft.change_voters(NODES, LIMIT).await?;
            world.sleep(Duration::from_secs(1)).await;
            assert_eq!(settled(&world), Some(NODES.into()));
            return Ok(());
        }
    }
    let done = || settled(&world).as_ref() == Some(&all);
    let is_done = world.until(SECOND * 2, done).await;
    let statuses = world.shared_state::<Replicas>().statuses();
    ensure!(is_done, "the change was not completed: {statuses:?}");
    put(&world, NEW, "b").await?;
    leader(&world).await?.raft.change_voters(all, LIMIT).await?;
    Ok(())
}

#[test]
fn abandoned_change_is_completed() {
    with_spares("raft_members_unfinished", 5, 1)
        .run(|world| abandon_change(world, Ending::Completed));
}

#[test]
fn unfinished_change_can_be_reverted() {
    with_spares("raft_members_taken_back", 5, 1)
        .run(|world| abandon_change(world, Ending::Reverted));
}

#[test]
fn change_of_a_crashed_leader_is_completed_by_the_next() {
    with_spares("raft_members_orphaned", 5, 1)
        .faults(|_| vec![on_note("crash", CRASH, Target::Leader, SECOND * 10)])
        .run(|world| abandon_change(world, Ending::Inherited));
}

fn leads(world: &World, nodes: &[NodeId]) -> bool {
    let leader = world.shared_state::<Replicas>().leader();
    leader.is_some_and(|leader| nodes.contains(&leader))
}

async fn promote_crashed_nodes(world: World) -> Result<(), TestError> {
    let first = leader_with_a_write(&world).await?;
    for node in [4, 5] {
        first.raft.add_learner(NodeId(node), LIMIT).await?;
    }
    world.sleep_until(Duration::from_secs(5)).await;
    let absent = [first.node(), NodeId(4), NodeId(5)];
    let rejected = first.raft.change_voters(absent, LIMIT).await;
    let message = rejected.expect_err("accepted").to_string();
    ensure!(message.contains("n4, n5 do not respond"), "{message}");
    put(&world, first.node(), "b").await?;
    // One of four may be down.
    let most = NODES.into_iter().chain([NodeId(4)]);
    first.raft.change_voters(most, LIMIT).await?;
    put(&world, first.node(), "c").await?;
    Ok(())
}

#[test]
fn change_is_rejected_if_most_new_voters_are_down() {
    let crash = |node| Episode::during(CRASH, Target::Node(NodeId(node)), SECOND * 4..SECOND * 34);
    with_spares("raft_members_absent", 3, 2)
        .faults(move |_| vec![crash(4), crash(5)])
        .run(promote_crashed_nodes);
}
