//! A Raft store under one specific fault: which nodes respond, how quickly, and with which
//! error.

use std::sync::Arc;

use futures_util::future::{join, join_all};
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, NodeId, SendError};
use steadfast::store::{
    ChangeMembersError, Consistency, KeyRange, LeaseError, Operation, RaftOptions, RaftStore, Read,
    ReadError, TransactError, Transaction, TransferError, Unavailable, Unknown, WatchError,
};
use steadfast_sim::__private::close_ports;
use steadfast_sim::{Scenario, Simulated as _, World};

use super::raft::{KEY, Member, Model, SOON, STORE, TIMEOUT, checkers};
use crate::common::model::{
    Checked, Host, NODES, Polled, Workload, builder, expect_emitted, expect_eq, expect_matches,
    expect_some, ms, promptly,
};
use crate::common::{Rng, actions};

const IN_FLIGHT_MAX: usize = 8;
/// A node that is not an initial member.
const FOURTH: NodeId = NodeId(4);

actions! {
    enum Action {
        Batch = "batch",
        IsolateLeader = "cut_leader",
        IsolateLeaderOneWay = "deaf_leader",
        IsolateFollower = "cut_follower",
        FailSends = "refuse",
        Stall = "stall",
        Large = "large",
        Stop = "stop",
        Lease = "lease",
        TransferLeadership = "transfer",
        Learner = "learner",
        NoLeader = "no_leader",
        ForeignCluster = "foreign",
        ShutDown = "shut_down",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(4).operations(1);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "a Raft store with a partition or stalled disk responds promptly or returns \
        the exact error";
    builder("raft_fault_model", description, WORKLOAD, run)
        .checkers(checkers)
        .build()
}

async fn run(world: World, _: Context) -> Checked {
    let model =
        &mut Model::start(&world, RaftOptions::new(NODES).in_flight_max(IN_FLIGHT_MAX)).await?;
    for member in model.members.clone() {
        // Opens the member's client session, so that its next request is the write itself.
        model.write(&member, 1, SOON).await?;
    }
    for kind in ["opened", "voted", "led", "stored", "applied"] {
        expect_some(&world, &format!("store.{kind}"));
    }
    let Some((action, mut rng)) = WORKLOAD.steps(&world).next() else {
        return Ok(());
    };
    let members = &[0, 1, 2].map(|index| model.members[index].clone());
    match action {
        Action::IsolateLeader | Action::IsolateLeaderOneWay => {
            lose_leader(model, members, action == Action::IsolateLeader).await?;
        }
        Action::IsolateFollower => isolate_follower(model, members, &mut rng).await?,
        Action::FailSends => fail_sends(model, members).await?,
        Action::Stall => stall(model, members, &mut rng).await?,
        Action::Large => large(model, members).await?,
        Action::Stop => stop(&world, members).await?,
        Action::Lease => lease(model, members, &mut rng).await?,
        Action::TransferLeadership => transfer_leadership(model, members).await?,
        Action::Learner => learner(model, members).await?,
        Action::NoLeader => no_leader(&world, members).await?,
        Action::ForeignCluster => foreign_cluster(&world, members).await?,
        Action::ShutDown => return shut_down(&world, members, &mut rng).await,
        Action::Batch => batch(model, &members[0]).await?,
    }
    members.iter().for_each(|member| member.heal());
    model.converge_and_read().await
}

/// Drops all messages to the leader. Checks that the followers elect a new leader, even if
/// they still receive messages from the old one.
async fn lose_leader(
    model: &mut Model<'_>,
    [leader, second, third]: &[Member; 3],
    both_ways: bool,
) -> Checked {
    for follower in [second, third] {
        follower.faults().cut.insert(leader.id);
        leader.faults().cut.extend(both_ways.then_some(follower.id));
    }
    let store = leader.handle.store().within(ms(300));
    if both_ways {
        expect_matches!(
            "a write without a majority",
            store.put(KEY, "").await,
            Err(TransactError::Unknown(Unknown::TimedOut { .. }))
        )?;
    }
    model.write(second, 1, ms(2_000)).await?;
    expect_matches!(
        "a read without a majority",
        store.get(KEY).await,
        Err(ReadError::Unavailable(_))
    )?;
    store
        .read(Read::new(KeyRange::key(KEY)).consistency(Consistency::Local))
        .await?;
    model.members.iter().for_each(|member| member.heal());
    model.converge().await?;
    // Without that write, the old leader may or may not have logged an entry of its own.
    if both_ways {
        expect_emitted(model.world, 1, "store.truncated");
    }
    Ok(())
}

/// Checks that a follower partitioned from the leader causes no election, either during the
/// partition or when it heals.
async fn isolate_follower(
    model: &mut Model<'_>,
    [leader, second, third]: &[Member; 3],
    rng: &mut Rng,
) -> Checked {
    let term = leader.status()?.term;
    third.cut(leader);
    // Keep it short: after five rejected pre-votes a node does start an election.
    let is_alone = rng.chance(0.5);
    if is_alone {
        third.cut(second);
    }
    let outage = ms(if is_alone { 2_000 } else { 400 });
    model.world.sleep(outage).await;
    model.write(second, 1, SOON).await?;
    let status = leader.status()?;
    expect_eq!(
        "who is behind",
        Vec::from_iter(
            status
                .replicated
                .iter()
                .filter(|(_, index)| **index < status.last_index)
                .map(|(node, _)| *node),
        ),
        vec![third.id],
    )?;
    model.members.iter().for_each(|member| member.heal());
    model.converge().await?;
    expect_emitted(model.world, 0, "store.led");
    expect_eq!("the term", third.status()?.term, term)
}

/// Checks that a write that was never sent fails definitely, and that each outage is
/// reported.
async fn fail_sends(model: &mut Model<'_>, [leader, second, _]: &[Member; 3]) -> Checked {
    second.faults().send_error = Some(SendError::QueueFull { peer: leader.id });
    let unsent = second.handle.store().within(ms(120)).put(KEY, "").await;
    expect_eq!(
        "a write that was not sent",
        unsent,
        Err(Unavailable::TimedOut { limit: ms(120) }.into()),
    )?;
    second.heal();
    expect_some(model.world, "failure.incident");
    for _ in 0..2 {
        leader.faults().send_error = Some(SendError::Unreachable { peer: second.id });
        let store = leader.handle.store();
        let mut writing = Polled::start(store.put(KEY, ""));
        model.world.sleep(ms(10)).await;
        leader.heal();
        model.world.sleep(ms(300)).await;
        model.revision = model.revision.next();
        expect_eq!(
            "a write after an outage",
            writing.output(),
            Some(Ok(model.revision)),
        )?;
        expect_some(model.world, "failure.incident");
    }
    Ok(())
}

/// Checks that a follower with a stalled disk serves a read as soon as it catches up, or
/// else through the leader.
async fn stall(model: &mut Model<'_>, [leader, second, _]: &[Member; 3], rng: &mut Rng) -> Checked {
    let (stall, limit) = rng.one_of(&[(60, 150), (1_000, 300)]);
    second.faults().disk_stalled_until = second.node.runtime().now() + ms(stall);
    model.write(leader, 1, SOON).await?;
    let reading = second.read();
    let read = promptly(model.world, "a read on a stalled disk", ms(limit), reading).await??;
    expect_eq!("a read on a stalled disk", read, Some(model.revision))
}

/// Checks that data larger than one message is replicated in chunks and read from the local
/// replica.
async fn large(model: &mut Model<'_>, [leader, second, third]: &[Member; 3]) -> Checked {
    leader.faults().payload_len_max = Some(300_000);
    third.top.terminate_child(STORE).await?;
    for _ in 0..4 {
        model.write(second, 90_000, SOON).await?;
    }
    let reads = Transaction::of([KEY; 4].map(Operation::read));
    for member in [leader, second] {
        let done = member.handle.store().transact(reads.clone()).await?;
        let entries = done.readings().flat_map(|reading| &reading.entries);
        expect_eq!("readings", entries.count(), 4)?;
    }
    third.top.restart_child(STORE).await?;
    model.converge().await?;
    expect_emitted(model.world, 0, "failure.incident");
    Ok(())
}

/// Stops a member that has the maximum number of requests in flight.
async fn stop(world: &World, [leader, second, third]: &[Member; 3]) -> Checked {
    let store = third.handle.store();
    let mut watch = store.watch(KeyRange::key(KEY)).await?;
    let mut watching = Polled::start(watch.next());
    third.cut(leader);
    third.cut(second);
    let mut writes = [(); IN_FLIGHT_MAX].map(|()| Polled::start(store.put(KEY, "")));
    expect_eq!(
        "one request too many",
        store.put(KEY, "").await,
        Err(Unavailable::TooManyInFlight {
            limit: IN_FLIGHT_MAX,
        }
        .into()),
    )?;
    third.top.terminate_child(STORE).await?;
    expect_eq!(
        "a watch at a stop",
        watching.output(),
        Some(Err(Unavailable::NotRunning.into())),
    )?;
    let result = promptly(world, "a write at a stop", TIMEOUT, writes[0].wait(world)).await?;
    expect_eq!("a write at a stop", result, Err(Unknown::Stopped.into()))?;
    Ok(third.top.restart_child(STORE).await.map(drop)?)
}

/// Stops a member and closes its ports, while callers that outlive it keep writing.
async fn shut_down(world: &World, members: &[Member; 3], rng: &mut Rng) -> Checked {
    let index = rng.between(0, 2) as usize;
    let (member, other) = (&members[index], &members[(index + 1) % 3]);
    let store = &member.handle.store();
    let value = &vec![0; rng.one_of(&[0, 0, 20_000])];
    let write = |caller: usize| async move {
        let mut count = 0;
        loop {
            let key = format!("{caller}/{count}");
            if let Err(error) = store.put(&*key, value.clone()).await {
                return (key, error);
            }
            count += 1;
        }
    };
    let node = world.node(member.id).ok_or("a node is down")?;
    let stop = async {
        world.sleep(rng.time(ms(0), ms(20))).await;
        let is_clean = member.node.stop(TIMEOUT).await;
        member.faults().send_error = Some(SendError::Closed { node: member.id });
        close_ports(node.simulator());
        is_clean
    };
    let writes = join_all((0..IN_FLIGHT_MAX).map(write));
    let (failures, is_clean) = join(writes, stop).await;
    expect_eq!("a member stops in time", is_clean, true)?;
    world.sleep(SOON).await;
    for (key, error) in failures {
        let is_applied = other.handle.store().get(key).await?.is_some();
        expect_matches!(
            "the last write of a caller, and whether it was applied",
            (error, is_applied),
            (TransactError::Unknown(_), _) | (TransactError::Unavailable(_), false)
        )?;
    }
    Ok(())
}

/// Checks that a lease gets its full TTL after a renewal and after one leader change, and
/// continues from its checkpoint after another.
async fn lease(
    model: &mut Model<'_>,
    [leader, second, third]: &[Member; 3],
    rng: &mut Rng,
) -> Checked {
    let world = model.world;
    let store = third.handle.store();
    let lease = store.grant(ms(2_000)).await?.lease;
    let put = Operation::put_leased("leased", "", lease);
    store.transact(Transaction::of([put])).await?;
    let mut watch = store.watch(KeyRange::key("leased")).await?;
    world.sleep(ms(1_000)).await;
    let mut ttl = 2_000_u128;
    if rng.chance(0.3) {
        store.keep_alive(lease).await?;
    } else {
        leader.handle.transfer_lead(second.id, TIMEOUT).await?;
        if rng.chance(0.5) {
            world.sleep(ms(1_500)).await;
            second.handle.transfer_lead(leader.id, TIMEOUT).await?;
            // The last checkpoint was written after four election timeouts.
            ttl -= 800;
        }
    }
    let started_at = world.time();
    expect_matches!(
        "ms that have passed",
        ttl.checked_sub(store.lease(lease).await?.remaining.as_millis()),
        Some(..=150)
    )?;
    model.revision = promptly(world, "a lease", ms(2_200), watch.next())
        .await??
        .revision;
    expect_matches!(
        "ms that a lease ends early",
        ttl.saturating_sub((world.time() - started_at).as_millis()),
        ..=50
    )?;
    expect_eq!(
        "a late renewal",
        store.keep_alive(lease).await,
        Err(LeaseError::NotFound { lease }),
    )?;
    model.write(third, 1, SOON).await
}

/// Checks that a leadership transfer to an unreachable member blocks writes and other
/// transfers, but for at most two election timeouts.
async fn transfer_leadership(
    model: &mut Model<'_>,
    [leader, second, third]: &[Member; 3],
) -> Checked {
    let world = model.world;
    third.cut(leader);
    third.cut(second);
    let raft = &leader.handle;
    let limit = ms(300);
    let mut first = Polled::start(raft.transfer_lead(third.id, limit));
    expect_eq!(
        "a second transfer",
        raft.transfer_lead(second.id, limit).await,
        Err(TransferError::UnderWay { heir: third.id }),
    )?;
    // A write that is still waiting when the transfer times out may be proposed.
    let shorter = limit - ms(5);
    expect_eq!(
        "a write meanwhile",
        raft.store().within(shorter).put(KEY, "").await,
        Err(Unavailable::TimedOut { limit: shorter }.into()),
    )?;
    world.sleep(ms(10)).await;
    expect_eq!(
        "a transfer to a silent member",
        first.output(),
        Some(Err(TransferError::TimedOut {
            node: third.id,
            limit,
        })),
    )?;
    // The target has the whole log in the first round, and lacks an entry in the second.
    let store = raft.store().within(ms(550));
    for _ in 0..2 {
        let transfer = raft.transfer_lead(third.id, ms(600));
        let write = async {
            world.sleep(ms(10)).await;
            store.put(KEY, "").await
        };
        let (transferred, written) = join(transfer, write).await;
        model.revision = written?;
        expect_matches!(
            "a transfer to a silent member",
            transferred,
            Err(TransferError::TimedOut { .. })
        )?;
    }
    let removed = raft.remove_node(second.id, TIMEOUT).await;
    expect_matches!(
        "a removal that leaves no majority",
        removed,
        Err(ChangeMembersError::Refused { .. })
    )?;
    Ok(raft.transfer_lead(second.id, limit).await?)
}

/// Checks that a fourth node joins through a follower as a learner, and is notified when it
/// is removed.
async fn learner(model: &mut Model<'_>, [leader, second, _]: &[Member; 3]) -> Checked {
    let world = model.world;
    let fourth = Member::start(world, FOURTH, RaftOptions::join([second.id])).await?;
    model.write(&fourth, 1, ms(1_000)).await?;
    let mut watch = fourth.handle.store().watch(KeyRange::key(KEY)).await?;
    world.sleep(ms(1_500)).await;
    expect_eq!("learners", leader.status()?.learners, [FOURTH].into())?;
    for _ in 0..2 {
        second.handle.remove_node(FOURTH, TIMEOUT).await?;
    }
    let end = promptly(world, "a watch of a removed node", ms(1_500), watch.next()).await?;
    expect_matches!(
        "a watch of a removed node",
        end,
        Err(WatchError::Unavailable(Unavailable::Failed { .. }))
    )?;
    world.sleep(ms(1_500)).await;
    expect_emitted(world, 1, "reported n4 was removed");
    expect_eq!(
        "learners after the removal",
        leader.status()?.learners,
        [].into(),
    )
}

/// Checks that a node that cannot join reports the reason once.
async fn no_leader(world: &World, [leader, second, third]: &[Member; 3]) -> Checked {
    for member in [leader, third] {
        member.top.terminate_child(STORE).await?;
    }
    Member::start(world, FOURTH, RaftOptions::join([second.id])).await?;
    for count in [0, 1] {
        world.sleep(ms(2_500)).await;
        expect_emitted(world, count, "reported n4 has no complete copy");
    }
    for member in [leader, third] {
        member.top.restart_child(STORE).await?;
    }
    Ok(())
}

/// Checks that a member of another cluster accepts no data, and that both sides report the
/// mismatch once.
async fn foreign_cluster(world: &World, [leader, ..]: &[Member; 3]) -> Checked {
    let options = RaftOptions::join([FOURTH]);
    RaftStore::bootstrap(Host::new(world, FOURTH)?.node.runtime(), &options).await?;
    let other = Member::start(world, FOURTH, options).await?;
    leader.handle.add_learner(FOURTH, TIMEOUT).await?;
    world.sleep(ms(500)).await;
    for node in [leader.id, FOURTH] {
        expect_emitted(world, 1, &format!("reported {node} has data of cluster"));
    }
    expect_eq!("a key of another cluster", other.read().await?, None)?;
    expect_matches!(
        "removing the only voter",
        other.handle.remove_node(FOURTH, TIMEOUT).await,
        Err(ChangeMembersError::Refused { .. })
    )?;
    other.handle.store().put(KEY, "").await?;
    Ok(leader.handle.remove_learner(FOURTH, TIMEOUT).await?)
}

/// Checks that concurrent writes are batched into log entries up to the size limit, and
/// that a cancelled write is skipped.
async fn batch(model: &mut Model<'_>, leader: &Member) -> Checked {
    let store = leader.handle.store();
    let before = leader.status()?.last_index;
    drop(Polled::start(store.put(KEY, "abandoned")));
    let mut writes = [(); 4].map(|()| Polled::start(store.put(KEY, vec![0; 50_000])));
    model.world.sleep(SOON).await;
    for write in &mut writes {
        model.revision = model.revision.next();
        expect_eq!(
            "a write among others",
            write.output(),
            Some(Ok(model.revision)),
        )?;
    }
    expect_eq!(
        "the last entry",
        leader.status()?.last_index,
        before.map(|index| index + 2),
    )
}
