//! Leader changes, isolated nodes, and their effect on pending requests.

use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use steadfast::runtime::{Clock as _, NodeId, timeout};
use steadfast::store::contract::Harness as _;
use steadfast::store::{
    Consistency, KeyRange, Operation, Read, TransactError, Transaction, Unavailable,
};
use steadfast_sim::fault::{Episode, Fault, Start, Target};
use steadfast_sim::{TestError, World};

use crate::crashes::random_faults;
use crate::fixture::{
    Cluster, NODES, SimParts, cut, ensure, leader, part, put, simulation, status,
};

const SECOND: Duration = Duration::from_secs(1);

/// Returns the start and end of a node's fault. The intervals do not overlap.
fn turn(node: usize) -> (Duration, Duration) {
    let begin = SECOND * 3 + SECOND * 7 * node as u32;
    (begin, begin + SECOND * 3)
}

/// The same fault for every node in turn.
fn in_turn(fault: &Fault) -> Vec<Episode> {
    let episodes = (0..NODES.len()).map(|node| {
        let (begin, end) = turn(node);
        Episode::during(*fault, Target::Node(NODES[node]), begin..end)
    });
    episodes.collect()
}

fn another(than: NodeId) -> NodeId {
    let other = NODES.into_iter().find(|node| *node != than);
    other.expect("there are three")
}

async fn isolate_each(world: World) -> Result<(), TestError> {
    for (index, node) in NODES.into_iter().enumerate() {
        let (begin, end) = turn(index);
        world.sleep_until(begin - SECOND).await;
        let led = leader(&world).await?.node();
        let before = status(&world, led)?.term;
        world.sleep_until(end - SECOND).await;
        // The others stay available, electing a new leader if necessary.
        put(&world, another(node), "meanwhile").await?;
        let alone = part(&world, node)?;
        let alone = alone.raft.store().within(SECOND / 2);
        if let Ok(found) = alone.get("meanwhile").await {
            return Err(format!("{node} answered alone: {found:?}").into());
        }
        world.sleep_until(end + SECOND * 2).await;
        put(&world, node, "back").await?;
        let now = leader(&world).await?.node();
        if led == node && now == node {
            return Err(format!("{node} was not replaced").into());
        }
        if led != node && (now, status(&world, now)?.term) != (led, before) {
            return Err(format!("{node} came back, and {led} led no more").into());
        }
    }
    Ok(())
}

#[test]
fn i06_i07_a_leader_alone_is_replaced_and_a_follower_that_returns_deposes_nobody() {
    simulation("raft_isolated_in_turn", 0..4)
        .faults(|_| in_turn(&Fault::Cut { in_flight: true }))
        .run(isolate_each);
}

async fn pause_each(world: World) -> Result<(), TestError> {
    for (index, node) in NODES.into_iter().enumerate() {
        let (begin, end) = turn(index);
        world.sleep_until(begin + SECOND / 100).await;
        let led = leader(&world).await?.node();
        if led == node {
            continue;
        }
        while world.time() < end {
            let asked = world.time();
            put(&world, led, "goes on").await?;
            let took = world.time() - asked;
            ensure!(
                took <= SECOND / 10,
                "a write took {took:?} while {node} stood still"
            );
        }
    }
    Ok(())
}

#[test]
fn i14_a_follower_that_hangs_holds_nobody_up() {
    simulation("raft_paused_in_turn", 0..3)
        .faults(|_| in_turn(&Fault::Pause))
        .run(pause_each);
}

async fn ask_everybody(world: World) -> Result<(), TestError> {
    let mut last = put(&world, leader(&world).await?.node(), "first").await?;
    for node in NODES.into_iter().cycle().take(9) {
        let next = put(&world, node, "next").await?;
        ensure!(next > last, "{next} after {last}");
        last = next;
    }
    // A node that cannot reach a leader reports that.
    world.sleep_until(turn(0).0 + SECOND).await;
    let alone = part(&world, NODES[0])?;
    let refused = alone.raft.store().within(SECOND / 2).put("a", "1").await;
    match refused {
        Err(
            TransactError::Unknown(_)
            | TransactError::Unavailable(
                Unavailable::NotLeader { .. } | Unavailable::TimedOut { .. },
            ),
        ) => Ok(()),
        other => Err(format!("{other:?}").into()),
    }
}

#[test]
fn i16_a_follower_hands_on_what_it_is_asked_or_says_that_it_does_not_lead() {
    simulation("raft_forwarded", 0..4)
        .faults(|_| in_turn(&Fault::Cut { in_flight: true }))
        .run(ask_everybody);
}

/// Submits many concurrent requests, deposes the leader and counts the responses.
async fn ask_and_depose(world: World) -> Result<(), TestError> {
    let cluster = Cluster::of(&world).await;
    let first = leader(&world).await?;
    let store = first.raft.store().within(SECOND * 5);
    let asked = (0..100).map(|number| {
        let store = store.clone();
        async move { store.put(format!("k{number}"), "1").await }
    });
    let mut asked: Vec<_> = asked.map(|put| Some(Box::pin(put))).collect();
    let mut answers = 0;
    let mut deposing: Pin<Box<dyn Future<Output = ()> + Send>> = Box::pin(cluster.depose());
    let mut deposed = false;
    let all = std::future::poll_fn(|task| {
        for slot in &mut asked {
            if let Some(put) = slot
                && put.as_mut().poll(task).is_ready()
            {
                *slot = None;
                answers += 1;
            }
        }
        deposed = deposed || deposing.as_mut().poll(task).is_ready();
        if deposed && asked.iter().all(Option::is_none) {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    });
    let clock = first.node.runtime().clone();
    let begun = clock.now();
    let ended = timeout(&clock, SECOND * 10, all).await;
    if ended.is_err() || answers != 100 {
        let took = clock.now().since(begun);
        return Err(format!("{answers} of 100 were answered within {took:?}").into());
    }
    Ok(())
}

#[test]
fn i17_whoever_waits_when_the_leader_goes_gets_one_answer() {
    simulation("raft_deposed", 0..6).run(ask_and_depose);
}

/// Checks recovery after the last fault heals.
async fn recover(world: World) -> Result<(), TestError> {
    let healed = world.plan().episodes.iter();
    let healed = healed.filter_map(|episode| match (&episode.start, episode.duration) {
        (Start::At(at), Some(duration)) => Some(*at + duration),
        _ => None,
    });
    world.sleep_until(healed.max().unwrap_or_default()).await;
    let since = world.time();
    let written = loop {
        if let Ok(written) = put(&world, NODES[0], "fresh").await {
            break written;
        }
        ensure!(
            world.time() - since <= SECOND * 5,
            "no write came through within 5 s of health"
        );
        world.sleep(SECOND / 100).await;
    };
    let parts = world.shared_state::<SimParts>();
    for node in NODES {
        let store = part(&world, node)?.raft.store();
        let found = store.get("fresh").await?.map(|entry| entry.mod_revision);
        ensure!(
            found == Some(written),
            "{node} reads {found:?}, and {written} was written"
        );
    }
    let agreed = || {
        let known = parts.statuses();
        let known = known.iter().map(|(_, it)| (it.leader, it.last_index));
        let known: Vec<_> = known.collect();
        known.len() == NODES.len() && known.iter().all(|one| *one == known[0])
    };
    if world.until(SECOND * 5, agreed).await {
        Ok(())
    } else {
        Err(format!("they do not agree: {:?}", parts.statuses()).into())
    }
}

#[test]
fn i20_once_all_faults_are_over_one_leads_and_all_have_the_same_log() {
    simulation("raft_recovery", 0..10)
        .faults(random_faults)
        .run(recover);
}

/// Reads more in one transaction than fits in a message.
async fn read_much(world: World) -> Result<(), TestError> {
    let store = leader(&world).await?.raft.store();
    let (many, value) = (20, vec![0_u8; store.limits().value_len_max]);
    let key = |number: usize| format!("l{number:02}");
    for number in 0..many {
        store.put(key(number), value.clone()).await?;
    }
    for node in NODES {
        let store = part(&world, node)?.raft.store();
        let all = (0..many).map(|number| Operation::read(key(number)));
        let answer = store.transact(Transaction::of(all)).await?;
        let found: usize = answer.readings().map(|it| it.entries.len()).sum();
        ensure!(found == many, "{node} was told of {found} entries");
    }
    Ok(())
}

#[test]
fn an_answer_that_is_longer_than_a_message_arrives_at_every_node() {
    simulation("raft_long_answers", 0..2).run(read_much);
}

const CUT: Duration = Duration::from_secs(3);
const HEALED: Duration = Duration::from_secs(63);

/// Keeps submitting requests while a lease is continuously due to expire.
async fn ask_in_vain(world: World) -> Result<(), TestError> {
    let first = leader(&world).await?;
    let store = first.raft.store();
    store.grant(Duration::from_secs(4)).await?;
    world.sleep_until(CUT).await;
    while world.time() < HEALED - Duration::from_secs(1) {
        let short = store.within(Duration::from_millis(50));
        if let Ok(revision) = short.put("a", "1").await {
            return Err(format!("{revision} was decided by one of three").into());
        }
    }
    let status = first.raft.status().ok_or("it runs")?;
    let waiting = status.last_index.unwrap_or(0) - status.applied_index.unwrap_or(0);
    ensure!(
        (10..100).contains(&waiting),
        "{waiting} entries wait to be decided"
    );
    world.sleep_until(HEALED + Duration::from_secs(10)).await;
    let (node, leases) = (leader(&world).await?.node(), store.leases().await?);
    put(&world, node, "b").await?;
    ensure!(leases.is_empty(), "{leases:?} outlived their time");
    Ok(())
}

#[test]
fn i15_the_log_of_a_leader_whom_nobody_hears_does_not_grow_without_end() {
    simulation("raft_isolated_leader", 0..3)
        .faults(|_| vec![cut(Target::All, CUT..HEALED)])
        .plan(|plan| plan.limits.safety = Duration::from_secs(90))
        .run(ask_in_vain);
}

#[test]
fn i11_a_node_that_was_away_for_longer_than_the_log_catches_up_by_a_snapshot() {
    simulation("raft_snapshot", 0..3)
        .faults(|_| {
            let time = Duration::from_secs(1)..Duration::from_secs(9);
            vec![cut(Target::Node(NODES[2]), time)]
        })
        .run(|world| async move {
            // Wait for the first node to boot.
            Cluster::of(&world).await;
            world.sleep_until(Duration::from_millis(1_500)).await;
            let store = part(&world, NODES[0])?.raft.store();
            let mut last = None;
            for number in 0..200_u64 {
                if let Ok(revision) = store.put("a", number.to_string()).await {
                    last = Some(revision);
                }
            }
            let away = part(&world, NODES[2])?.raft;
            if away.status().and_then(|status| status.snapshot_index) > Some(60) {
                return Err("n3 was not away".into());
            }
            world.sleep_until(Duration::from_secs(12)).await;
            let local = Read::new(KeyRange::key("a")).consistency(Consistency::Local);
            let found = away.store().read(local).await?.into_first();
            if found.map(|entry| entry.mod_revision) != last {
                return Err(format!("n3 is behind: {:?}", away.status()).into());
            }
            let status = away.status().ok_or("n3 does not run")?;
            if status.purged_index.is_none() {
                return Err(format!("n3 got no snapshot: {status:?}").into());
            }
            Ok(())
        });
}
