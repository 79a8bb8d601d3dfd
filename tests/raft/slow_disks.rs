//! Elections that need a node whose fsyncs are too slow for the election timeout.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, join, join_all, select};
use steadfast::process::Node;
use steadfast::runtime::NodeId;
use steadfast::store::{RaftOptions, RaftStore};
use steadfast::supervision::{Strategy, Supervisor, SupervisorSpec};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Test, TestError, World};

use crate::fixture::{
    CRASH, CUT, NODES, Replicas, SECOND, bare_simulation, boot_with, default_boot, delay, ensure,
    make_leader, on_note, put, simulation, simulation_without_boot, status, store_of,
};
use crate::incidents::Incidents;

const FOREVER: Duration = Duration::from_secs(300);

/// The durations of an fsync, in milliseconds. The last is the documented limit.
const FSYNCS: [u64; 3] = [120, 500, 1_000];

/// The number of terms that may pass until a leader is stable.
const TERMS_MAX: u64 = 6;

const REPORT: &str = "is too slow for the election timeout of 200 ms";

/// Returns the duration of an fsync in a run.
fn fsync(seed: u64) -> Duration {
    Duration::from_millis(FSYNCS[seed as usize % FSYNCS.len()])
}

/// Returns a fault of a disk that makes each synced append, which is two operations, take `fsync`.
fn slow(fsync: Duration) -> Fault {
    let max = fsync / 2;
    let min = max * 9 / 10;
    delay(min, max)
}

fn slow_from_the_start(nodes: &[NodeId], fsync: Duration) -> Vec<Episode> {
    let on = |node| Episode::during(slow(fsync), Target::disk(node), Duration::ZERO..FOREVER);
    nodes.iter().copied().map(on).collect()
}

/// Returns a test with at least one seed for each of [`FSYNCS`].
#[track_caller]
fn for_each_fsync(name: &'static str) -> Test {
    bare_simulation(name, 0..3)
        .seeds(0..steadfast::__private::few_or_all(3, 12))
        .plan(|plan| plan.limits.safety = FOREVER)
        .end_early()
}

/// Returns a test whose voters obey these notes: "slow" slows down the disks of `slow_nodes`,
/// "cut n2" and "cut n3" isolate that node for a second, and "crash" ends n1.
#[track_caller]
fn cluster(name: &'static str, nodes: u32, slow_nodes: &'static [u32]) -> Test {
    let boot = move |node| boot_with(node, RaftOptions::new((1..=nodes).map(NodeId)));
    for_each_fsync(name)
        .nodes(nodes)
        .boot(boot)
        .faults(move |seed| {
            let disk = |node: &u32| Target::disk(NodeId(*node));
            let disks = slow_nodes.iter().map(disk);
            let disks = disks.map(|disk| on_note("slow", slow(fsync(seed)), disk, FOREVER));
            let others = [
                on_note("cut n2", CUT, Target::Node(NODES[1]), SECOND),
                on_note("cut n3", CUT, Target::Node(NODES[2]), SECOND),
                on_note("crash", CRASH, Target::Node(NODES[0]), FOREVER),
            ];
            disks.chain(others).collect()
        })
}

/// Makes n1 the leader, and waits until all nodes have its log.
async fn prepare(world: &World) -> Result<(), TestError> {
    make_leader(world, NODES[0]).await?;
    put(world, NODES[0], "before").await?;
    world.sleep(SECOND / 2).await;
    Ok(())
}

/// Returns the highest term of any node.
fn term(world: &World) -> u64 {
    let statuses = world.shared_state::<Replicas>().statuses().into_iter();
    statuses.map(|(_, status)| status.term).max().unwrap_or(0)
}

/// Waits for a leader in a term after `before`. Checks that it needs few elections, and commits
/// several writes.
async fn check_election(world: &World, before: u64) -> Result<(), TestError> {
    let replicas = world.shared_state::<Replicas>();
    let limit = SECOND * 2 + fsync(world.plan().seed) * 30;
    let leader = || {
        let mut statuses = replicas.statuses().into_iter();
        statuses.find_map(|(node, status)| {
            let is_leading = status.leader == Some(node) && status.has_quorum;
            (is_leading && status.term > before).then_some(node)
        })
    };
    let mut writes = 0;
    while writes < 3 {
        let is_elected = world.until(limit, || leader().is_some()).await;
        ensure!(is_elected, "no leader in term {}", term(world));
        let node = leader().ok_or("no leader")?;
        let store = store_of(world, node)?.within(limit);
        // A write that a former leader forwards can time out on such disks.
        let is_replaced = || status(world, node).is_ok_and(|status| status.leader != Some(node));
        let write = pin!(store.put("after", "1"));
        match select(write, pin!(world.until(limit, is_replaced))).await {
            Either::Left((written, _)) => writes += written.map(|_| 1)?,
            Either::Right((true, _)) => {}
            Either::Right((false, write)) => writes += write.await.map(|_| 1)?,
        }
        let terms = term(world) - before;
        ensure!(terms <= TERMS_MAX, "{terms} terms passed");
    }
    Ok(())
}

/// Crashes the leader. A node that `cut` isolates misses its last write, and cannot be elected.
async fn fail_over(world: World, cut: Option<&'static str>) -> Result<(), TestError> {
    prepare(&world).await?;
    if let Some(note) = cut {
        world.note(note);
        put(&world, NODES[0], "missed").await?;
    }
    let before = term(&world);
    world.note("slow");
    world.note("crash");
    check_election(&world, before).await
}

#[test]
fn vote_of_a_slow_node_is_awaited_and_its_disk_is_reported_once() {
    let incidents = Incidents::default()
        .once("the disk of n3 is too slow")
        .with("`election_ms`")
        .without("the disk of n2");
    cluster("raft_slow_voter", 3, &[3])
        .checker(move || incidents.clone())
        .run(|world| fail_over(world, Some("cut n3")));
}

#[test]
fn slow_node_with_the_longest_log_is_elected() {
    cluster("raft_slow_candidate", 3, &[3]).run(|world| fail_over(world, Some("cut n2")));
}

#[test]
fn slow_majority_elects_a_stable_leader() {
    let fail_over = |world| fail_over(world, None);
    cluster("raft_slow_majority", 3, &[2, 3]).run(fail_over);
    cluster("raft_slow_majority_of_five", 5, &[3, 4, 5]).run(fail_over);
    cluster("raft_slow_five", 5, &[2, 3, 4, 5]).run(fail_over);
}

#[test]
fn cluster_of_slow_nodes_bootstraps() {
    for_each_fsync("raft_slow_bootstrap")
        .boot(default_boot)
        .faults(|seed| slow_from_the_start(&NODES, fsync(seed)))
        .run(|world| async move { check_election(&world, 0).await });
}

#[test]
fn slow_disks_do_not_extend_the_wait_for_a_crashed_leader() {
    cluster("raft_slow_before_a_crash", 3, &[2, 3]).run(|world| async move {
        prepare(&world).await?;
        world.note("slow");
        let store = store_of(&world, NODES[0])?.within(SECOND * 30);
        let fsync = fsync(world.plan().seed);
        for _ in 0..2 {
            store.put("slow", "1").await?;
            world.sleep(SECOND + fsync * 4).await;
        }
        let before = status(&world, NODES[0])?.term;
        ensure!(before == term(&world), "the leader was replaced");
        world.note("crash");
        // A node shows a term once it has written its vote.
        let has_begun = world.until(SECOND / 2 + fsync * 2, || term(&world) > before);
        ensure!(has_begun.await, "no election has begun");
        Ok(())
    });
}

#[test]
fn disk_within_the_documented_limit_is_not_reported() {
    simulation("raft_disk_at_the_limit", 0..3)
        .end_early()
        .checker(|| Incidents::default().without(REPORT))
        .faults(|_| slow_from_the_start(&NODES, Duration::from_millis(50)))
        .run(|world| async move { check_election(&world, 0).await });
}

#[test]
fn steady_load_is_committed_by_followers_that_respond_after_a_heartbeat() {
    let test = cluster("raft_slow_followers", 3, &[2, 3]).seeds(0..1);
    test.run(|world| async move {
        prepare(&world).await?;
        world.note("slow");
        let store = store_of(&world, NODES[0])?.within(SECOND);
        let write = async |step| {
            world.sleep(SECOND / 50 * step).await;
            store.put("steady", "1").await
        };
        for result in join_all((0..200).map(write)).await {
            result?;
        }
        Ok(())
    });
}

#[test]
fn timeout_of_a_membership_change_includes_the_start_of_the_store() {
    let test = simulation_without_boot("raft_change_at_start", 0..1).nodes(1);
    let test = test.boot(async |_: Node| Ok::<(), TestError>(()));
    let test = test.faults(|_| slow_from_the_start(&NODES[..1], SECOND));
    test.end_early().run(async |world| {
        world.sleep(SECOND).await;
        let node = world.node(NODES[0]).ok_or("n1 is down")?;
        let options = RaftOptions::new([NODES[0]]);
        let (child, raft) = RaftStore::child_spec(node.runtime(), "store", options);
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(child);
        // Some of these timeouts elapse just after the store has opened its files.
        let change = async |step: u32| {
            let limit = SECOND / 10 * step;
            let call = async {
                match step % 3 {
                    0 => raft.add_learner(NODES[1], limit).await,
                    1 => raft.remove_learner(NODES[1], limit).await,
                    _ => raft.change_voters([NODES[0]], limit).await,
                }
            };
            let result = world.within(limit + SECOND / 20, call).await;
            assert!(result.is_some(), "a call has exceeded {limit:?}");
        };
        let start = Box::pin(Supervisor::start(&node, "stores", spec));
        join(start, join_all((1..300).map(change))).await.0?;
        Ok(())
    });
}
