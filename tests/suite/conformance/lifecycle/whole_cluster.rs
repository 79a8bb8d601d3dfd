//! Stops of all nodes while actors converse. The scenario `system_stops` draws such cases at random.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use steadfast::StoreSettings;
use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use steadfast::runtime::NodeId;
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Key, Test, TestError, World};

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);
const STOP_LIMIT: Duration = Duration::from_secs(10);
const RESTART_AT: Duration = Duration::from_secs(200);

/// The round-trip time, the election timeout and the session TTL, in milliseconds.
const DEFAULTS: [u32; 3] = [10, 200, 10_000];

/// Counts its messages without a checkpoint.
#[derive(Default, Serialize, Deserialize)]
struct Relay {
    count: u64,
}

/// A message that takes `work`, and then goes to the last actor of `route`.
#[derive(Serialize, Deserialize)]
struct Hop {
    work: Duration,
    route: Vec<u64>,
}

impl Actor for Relay {
    type Message = Option<Hop>;
    type Reply = u64;

    async fn handle(
        &mut self,
        hop: Option<Hop>,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<u64> {
        if let Some(mut hop) = hop {
            self.count += 1;
            context.sleep(hop.work).await;
            if let Some(next) = hop.route.pop() {
                let next = context.system()?.actor::<Self>(next.to_string())?;
                next.send(Some(hop)).await?;
            }
        }
        Ok(self.count)
    }
}

impl ClusterActor for Relay {
    const NAME: &str = "relays";
}

/// Returns a test whose nodes all start again at [`RESTART_AT`].
fn relays(nodes: u32, row: [u32; 3]) -> Test {
    let [round_trip, timeout, ttl] = row.map(|it| it * MILLISECOND);
    let crash = Fault::Crash { wipe_disk: false };
    steadfast_sim::test("whole_cluster")
        .nodes(nodes)
        .shrink(Duration::ZERO)
        .duration(2 * RESTART_AT)
        .end_early()
        .faults(move |_| {
            vec![Episode::during(
                crash,
                Target::All,
                RESTART_AT..RESTART_AT + SECOND,
            )]
        })
        .plan(move |plan| plan.topology.delay_max = round_trip / [2, 10][plan.seed as usize % 2])
        .system(move |builder| {
            builder
                .nodes(1..=nodes)
                .actors::<Relay>()
                .configure(|config| {
                    config.session_ttl = ttl;
                    config.store = Some(StoreSettings::Raft {
                        voters: BTreeSet::new(),
                        election: timeout,
                    });
                })
        })
}

/// Stops all nodes while `hops` messages of `work` each pass around `actors`. Returns whether all
/// stops were clean, and the time of the longest.
async fn stop_in_conversation(
    world: &World,
    (actors, hops, work): (u64, u64, Duration),
) -> Result<(bool, Duration), TestError> {
    let key = Key::new(world.plan().seed, "stop");
    let all = join_all(world.plan().topology.ids().map(|node| world.system(node))).await;
    world.sleep(3 * SECOND).await;
    let route = (1..hops).rev().map(|hop| hop % actors).collect();
    all[0]
        .actor::<Relay>("0")?
        .send(Some(Hop { work, route }))
        .await?;
    let began_at = world.time();
    // The voters' probes race with each other within a few round trips.
    let delay = world.plan().topology.delay_max;
    let spread = [2 * delay, 4 * delay, SECOND / 2, 5 * SECOND][key.below(4) as usize];
    let stops = (0..).zip(&all).map(async |(index, system)| {
        world.sleep(spread.mul_f64(key.with(index).unit())).await;
        system.stop().await
    });
    let is_clean = !join_all(stops).await.contains(&false);
    Ok((is_clean, world.time() - began_at))
}

async fn assert_lossless(
    world: World,
    conversation: (u64, u64, Duration),
) -> Result<(), TestError> {
    let (is_clean, time) = stop_in_conversation(&world, conversation).await?;
    world.sleep_until(RESTART_AT + 2 * SECOND).await;
    let system = world.system(NodeId(1)).await;
    let (actors, hops, _) = conversation;
    let mut handled = 0;
    for key in 0..actors {
        let relay = system.actor::<Relay>(key.to_string())?;
        handled += relay.within(90 * SECOND).call(None).await?;
    }
    assert_eq!(
        (handled, is_clean),
        (hops, true),
        "{conversation:?} in {time:?}"
    );
    Ok(())
}

#[test]
fn last_voter_waits_for_an_election_if_the_leader_stops_without_a_successor() {
    let test = relays(3, [10, 2_000, 30_000]).seeds(79..80);
    test.run(|world| assert_lossless(world, (1, 1, 9 * SECOND)));
}

#[test]
fn stop_of_one_node_completes_a_conversation_just_below_the_stop_limit() {
    let test = relays(1, DEFAULTS).seeds(0..1);
    test.run(|world| assert_lossless(world, (2, 198, 50 * MILLISECOND)));
}

#[test]
fn stop_ends_an_endless_conversation_soon_after_the_stop_limit() {
    relays(1, DEFAULTS).seeds(0..1).run(async |world| {
        let (is_clean, time) = stop_in_conversation(&world, (2, 999, SECOND / 5)).await?;
        assert!(
            !is_clean && (STOP_LIMIT..3 * STOP_LIMIT).contains(&time),
            "{time:?}"
        );
        world.sleep_until(RESTART_AT + 2 * SECOND).await;
        Ok(())
    });
}

#[test]
fn actors_that_send_to_each_other_after_their_mailboxes_have_closed_do_not_deadlock() {
    relays(3, DEFAULTS).seeds(0..1).run(async |world| {
        let all = join_all(world.plan().topology.ids().map(|node| world.system(node))).await;
        for (key, node, other) in [("0", 1, 1), ("1", 2, 0)] {
            let relay = all[0].actor::<Relay>(key)?;
            relay.call(None).await?;
            all[0]
                .cluster()?
                .move_child(Relay::NAME, key, NodeId(node), STOP_LIMIT)
                .await?;
            relay
                .send(Some(Hop {
                    work: 3 * SECOND,
                    route: vec![other],
                }))
                .await?;
        }
        assert_eq!(
            join_all(all.iter().map(steadfast::System::stop)).await,
            [true; 3]
        );
        world.sleep_until(RESTART_AT + 2 * SECOND).await;
        let relay = world.system(NodeId(1)).await.actor::<Relay>("0")?;
        assert_eq!(relay.call(None).await?, 2);
        Ok(())
    });
}
