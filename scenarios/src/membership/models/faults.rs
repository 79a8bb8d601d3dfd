//! Membership under one specific link fault at a time, and with duplicate node IDs.

use std::sync::Arc;

use steadfast::membership::{LeaveError, MemberChange, MembershipConfig, MembershipError};
use steadfast::runtime::SendError;
use steadfast_sim::Scenario;

use super::cluster::{self, Cluster, DRIVER, Operation, SETTLED};
use crate::common::model::{
    Checked, Host, LONG, NODES, Polled, Workload, expect_counts, expect_emitted, expect_eq,
    expect_matches, expect_some, kill, ms, promptly,
};
use crate::common::{Rng, actions};

actions! {
    enum Action {
        Join = "join",
        Partition = "partition",
        Refute = "refute",
        IndirectProbe = "indirect",
        Forget = "forget",
        FailSends = "refuse",
        Duplicate = "duplicate",
        LowerIncarnation = "step_back",
        BadNetwork = "bad_network",
        InterruptLeave = "interrupt_leave",
    }
}

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "members are suspected, declared down and rediscovered on time; duplicate \
        node IDs are reported";
    cluster::scenario::<Action>("membership_fault_model", description)
}

impl Operation for Action {
    const WORKLOAD: Workload<Self> = Workload::DEFAULT.nodes(3).operations(2);

    async fn perform(self, cluster: &mut Cluster<'_>, rng: &mut Rng) -> Checked {
        match self {
            Self::Join => join(cluster).await,
            Self::Partition => partition(cluster).await,
            Self::Refute => refute(cluster).await,
            Self::IndirectProbe => indirect_probe(cluster).await,
            Self::Forget => forget(cluster, rng.chance(0.5)).await,
            Self::FailSends => fail_sends(cluster).await,
            Self::Duplicate => duplicate(cluster).await,
            Self::LowerIncarnation => lower_incarnation(cluster).await,
            Self::BadNetwork => bad_network(cluster).await,
            Self::InterruptLeave => interrupt_leave(cluster, rng).await,
        }
    }
}

/// Checks that an explicit join connects nodes without seeds immediately, and that
/// steady-state traffic is low.
async fn join(cluster: &mut Cluster<'_>) -> Checked {
    cluster.config.seeds.clear();
    let (first, _) = cluster.form(1).await?;
    let second = cluster.start(NODES[1], cluster.config.clone()).await?;
    cluster.expect_members(1, ms(10)).await?;
    second.handle.join(first.id)?;
    cluster.expect_members(2, ms(50)).await?;
    expect_eq!(
        "who is up",
        NODES.map(|node| first.handle.is_up(node)),
        [true, true, false],
    )?;
    cluster.expect_members(2, SETTLED * 3).await?;
    first.take_sent(second.id);
    cluster.expect_members(2, ms(9_000)).await?;
    expect_counts(cluster.world, "failure", &[("incident", 0)]);
    // Thirty probes, thirty acks, and one full member list exchange in each direction.
    expect_matches!(
        "messages in nine seconds",
        first.take_sent(second.id),
        58..=66
    )
}

/// Checks that a partitioned member is suspected, declared down and rediscovered, and that
/// a slow subscriber is resynchronized.
async fn partition(cluster: &mut Cluster<'_>) -> Checked {
    let (first, last) = cluster.form(2).await?;
    let world = cluster.world;
    let own = last.handle.own();
    let [mut changes, mut exact, mut slow] =
        [9, 3, 2].map(|capacity| first.handle.subscribe_with(capacity));
    changes.next().await;
    first.cut(&last);
    let change = promptly(world, "a suspicion", ms(700), changes.next()).await?;
    expect_eq!("the first news", change, MemberChange::Suspected(own))?;
    let suspected = world.time();
    first.take_sent(last.id);
    let change = promptly(world, "giving up", ms(1_010), changes.next()).await?;
    expect_eq!("the second news", change, MemberChange::Down(own))?;
    expect_matches!(
        "ms of suspicion",
        (world.time() - suspected).as_millis(),
        990..
    )?;
    expect_matches!("messages to a suspect", first.take_sent(last.id), 17..30)?;
    expect_matches!(
        "a full subscription",
        exact.try_next(),
        Some(MemberChange::Snapshot { resync: false, .. })
    )?;
    let resync = MemberChange::Snapshot {
        peers: vec![],
        resync: true,
    };
    expect_eq!(
        "after an overflow",
        [slow.try_next(), slow.try_next()],
        [Some(resync), None],
    )?;
    cluster.expect_members(1, SETTLED).await?;
    first.heal();
    last.heal();
    cluster.expect_members(2, ms(1_000)).await?;
    expect_counts(world, "member", &[("up", 4), ("suspected", 2), ("down", 2)]);
    expect_some(world, "membership.identity_renewed");
    // A restarted driver keeps the renewed identity, so peers do not mistake it for the
    // dead one.
    for member in [first, last] {
        kill(&member.node, &member.top, DRIVER).await?;
    }
    cluster.expect_members(2, SETTLED).await?;
    expect_emitted(world, 2, "membership.identity_renewed");
    Ok(())
}

/// Checks that a suspect that becomes reachable again remains a member.
async fn refute(cluster: &mut Cluster<'_>) -> Checked {
    let (first, last) = cluster.form(2).await?;
    let mut changes = first.handle.subscribe();
    changes.next().await;
    first.cut(&last);
    promptly(cluster.world, "a suspicion", ms(700), changes.next()).await?;
    first.heal();
    last.heal();
    let change = promptly(cluster.world, "a refutation", ms(130), changes.next()).await?;
    expect_eq!("the news", change, MemberChange::Refuted(last.handle.own()))?;
    cluster.expect_members(2, SETTLED).await?;
    expect_some(cluster.world, "member.refuted");
    expect_emitted(cluster.world, 0, "member.down");
    Ok(())
}

/// Checks that two members without a direct link probe each other through a third.
async fn indirect_probe(cluster: &mut Cluster<'_>) -> Checked {
    let (first, last) = cluster.form(3).await?;
    first.cut(&last);
    cluster.expect_members(3, SETTLED).await?;
    expect_emitted(cluster.world, 0, "member.suspected");
    Ok(())
}

/// Checks that a failed member is contacted until it is forgotten, and a member that left
/// is not.
async fn forget(cluster: &mut Cluster<'_>, leaves: bool) -> Checked {
    cluster.config = cluster
        .config
        .clone()
        .forget_after(SETTLED * 2)
        .leaves_at_shutdown(leaves);
    let (first, last) = cluster.form(2).await?;
    last.top.terminate_child(DRIVER).await?;
    for is_contacted in [!leaves, false] {
        cluster.expect_members(1, SETTLED).await?;
        first.take_sent(last.id);
        cluster.expect_members(1, SETTLED).await?;
        expect_matches!(
            "is sought, messages",
            (is_contacted, first.take_sent(last.id)),
            (true, 12..=15) | (false, 0)
        )?;
    }
    Ok(())
}

/// Checks that send errors are reported once per outage, even if messages from the peer
/// still arrive.
async fn fail_sends(cluster: &mut Cluster<'_>) -> Checked {
    let (first, last) = cluster.form(2).await?;
    let peer = last.id;
    for send_error in [
        SendError::QueueFull { peer },
        SendError::Unreachable { peer },
    ] {
        let before = first.handle.counts().refused;
        first.take_sent(peer);
        first.faults().send_error = Some(send_error);
        cluster.world.sleep(ms(800)).await;
        expect_emitted(cluster.world, 1, &format!("reported {send_error}"));
        expect_eq!(
            "refused messages",
            first.handle.counts().refused - before,
            first.take_sent(peer) as u64,
        )?;
        first.heal();
        cluster.expect_members(2, SETTLED).await?;
    }
    first.faults().send_error = Some(SendError::Unreachable { peer });
    let left = promptly(cluster.world, "leaving", ms(5), first.handle.leave(LONG)).await?;
    expect_eq!("leaving without a link", left, Err(LeaveError::Unanswered))
}

/// Checks that a node yields to a newer node with the same ID, and rejoins automatically
/// after that node leaves.
async fn duplicate(cluster: &mut Cluster<'_>) -> Checked {
    let seeded = cluster.config.clone().leaves_at_shutdown(true);
    cluster.config.seeds.clear();
    let (first, _) = cluster.form(1).await?;
    let earlier = cluster.start(NODES[1], cluster.config.clone()).await?;
    earlier.handle.join(first.id)?;
    cluster.expect_members(2, ms(50)).await?;
    // The restart makes it forget the node through which it joined.
    kill(&earlier.node, &earlier.top, DRIVER).await?;
    first.faults().reaches_duplicates = true;
    for _ in 0..2 {
        let host = Host::new(cluster.world, earlier.id)?;
        host.faults().is_duplicate = true;
        let later = cluster.start_on(host, seeded.clone()).await?;
        let own = earlier.handle.own();
        let newer = later.handle.own();
        cluster.world.sleep(ms(1_000)).await;
        expect_eq!(
            "the member of two",
            first.handle.incarnation_of(later.id),
            Some(newer.incarnation),
        )?;
        expect_eq!("peers of the earlier", earlier.handle.peers(), vec![])?;
        expect_matches!("outdated messages", first.handle.counts().outdated, 1..)?;
        cluster.world.sleep(SETTLED).await;
        cluster.expect_reported(1, &MembershipError::Superseded { own, newer });
        drop(later.top.stop(LONG).await?);
        cluster.expect_members(2, ms(1_000)).await?;
    }
    Ok(())
}

/// Checks that both sides report a node that returns with a lower incarnation number.
async fn lower_incarnation(cluster: &mut Cluster<'_>) -> Checked {
    let lower = Host::new(cluster.world, NODES[1])?;
    let (first, last) = cluster.form(2).await?;
    drop(last.top.stop(LONG).await?);
    cluster.members.pop();
    let member = cluster
        .start_on(lower, cluster.config.clone())
        .await?
        .handle
        .own();
    cluster.expect_members(2, SETTLED).await?;
    let error = MembershipError::SteppedBack {
        member,
        before: last.handle.own(),
    };
    cluster.expect_reported(2, &error);
    expect_eq!(
        "the incarnation",
        first.handle.incarnation_of(last.id),
        Some(member.incarnation),
    )
}

/// Checks that the driver fails if the maximum payload is too small or its inbox closes,
/// and works at the minimum payload size.
async fn bad_network(cluster: &mut Cluster<'_>) -> Checked {
    cluster.form(1).await?;
    let host = Host::new(cluster.world, NODES[1])?;
    host.faults().payload_len_max = Some(MembershipConfig::MESSAGE_LEN_MIN - 1);
    let started = cluster.start_on(host.clone(), cluster.config.clone()).await;
    expect_matches!("a narrow network", started.map(drop), Err(_))?;
    host.faults().payload_len_max = Some(MembershipConfig::MESSAGE_LEN_MIN);
    host.faults().inboxes = Some(Vec::new());
    let member = cluster.start_on(host, cluster.config.clone()).await?;
    member.close_inboxes();
    cluster.expect_members(2, SETTLED).await?;
    expect_eq!("starts", member.top.which_child(DRIVER).await?.starts, 2)
}

/// Interrupts an unacknowledged leave by killing the driver or by restoring the link.
async fn interrupt_leave(cluster: &mut Cluster<'_>, rng: &mut Rng) -> Checked {
    let (first, last) = cluster.form(2).await?;
    let mut changes = last.handle.subscribe();
    changes.next().await;
    let mut next = Polled::start(changes.next());
    last.faults().cut.insert(first.id);
    // The later of the join and the leave takes effect.
    last.handle.join(first.id)?;
    let mut leaving = Polled::start(last.handle.leave(LONG));
    cluster.world.sleep(ms(150)).await;
    if rng.chance(0.5) {
        kill(&last.node, &last.top, DRIVER).await?;
        last.heal();
        cluster.expect_members(2, SETTLED).await?;
        return expect_eq!(
            "an interrupted leave",
            leaving.output(),
            Some(Err(LeaveError::NotRunning)),
        );
    }
    last.heal();
    if rng.chance(0.5) {
        last.handle.join(first.id)?;
        cluster.world.sleep(SETTLED).await;
        expect_eq!("a leave before a join", leaving.output(), Some(Ok(())))?;
        return cluster.expect_members(2, ms(1)).await;
    }
    if cluster.config.leaves_at_shutdown && rng.chance(0.5) {
        last.top.terminate_child(DRIVER).await?;
        return cluster.expect_members(1, ms(1)).await;
    }
    cluster.expect_members(1, ms(200)).await?;
    expect_eq!("a repeated leave", leaving.output(), Some(Ok(())))?;
    expect_eq!("is up after leaving", last.handle.is_up(last.id), false)?;
    expect_emitted(cluster.world, 1, "membership.departed");
    expect_emitted(cluster.world, 1, "member.left");
    expect_eq!(
        "its last news",
        next.output(),
        Some(MemberChange::Snapshot {
            peers: vec![],
            resync: true,
        }),
    )
}
