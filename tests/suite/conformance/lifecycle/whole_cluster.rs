//! Stops of all nodes while actors converse. The scenario `system_stops` draws such cases at random.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join, join_all};
use steadfast::runtime::NodeId;
use steadfast::store::{KeyRange, Read};
use steadfast::{StoreSettings, System};
use steadfast_sim::fault::{Episode, Target};
use steadfast_sim::{Key, Test, TestError, World};

use super::{Counter, Job, Start, counter_on, script_starts};
use crate::conformance::actors::move_actor;
use crate::conformance::cluster_moves::{CRASH, CUT, on_note};
use crate::conformance::harness::SECOND;

const MILLISECOND: Duration = Duration::from_millis(1);
const STOP_LIMIT: Duration = Duration::from_secs(10);
const RESTART_AT: Duration = Duration::from_secs(200);

/// The election timeout and the session TTL, in milliseconds.
const DEFAULTS: [u32; 2] = [200, 10_000];
const SLOW_ELECTIONS: [u32; 2] = [16_000, 90_000];

/// Returns a test whose nodes all start again at [`RESTART_AT`].
fn relays(nodes: u32, row: [u32; 2]) -> Test {
    let restart = || Episode::during(CRASH, Target::All, RESTART_AT..RESTART_AT + SECOND);
    tuned(nodes, row).faults(move |_| vec![restart()])
}

/// Returns a test whose leader is partitioned at its first note.
fn slow_election(nodes: u32) -> Test {
    let test = tuned(nodes, SLOW_ELECTIONS).seeds(0..1);
    test.faults(move |_| vec![on_note(1, CUT, Target::Leader, 60 * SECOND)])
}

fn tuned(nodes: u32, row: [u32; 2]) -> Test {
    let [timeout, ttl] = row.map(|millis| millis * MILLISECOND);
    steadfast_sim::test("whole_cluster")
        .no_faults()
        .nodes(nodes)
        .shrink(Duration::ZERO)
        .duration(2 * RESTART_AT)
        .end_early()
        .system(move |builder| {
            let builder = builder.nodes(1..=nodes).actors::<Counter>();
            builder.configure(|config| {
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
    (actors, hops, work): (u32, u32, Duration),
) -> Result<(bool, Duration), TestError> {
    let key = Key::new(world.plan().seed, "stop");
    let all = join_all(world.plan().topology.ids().map(|node| world.system(node))).await;
    world.sleep(3 * SECOND).await;
    let route = (1..hops).rev().map(|hop| hop % actors).collect();
    let first = all[0].actor::<Counter>("0")?;
    first.send(Job::Relay { work, route }).await?;
    let began_at = world.time();
    // The voters' probes race with each other within a few round trips.
    let delay = world.plan().topology.delay_max;
    let spread = [2 * delay, 4 * delay, SECOND / 2, 5 * SECOND][key.below(4) as usize];
    let stops = (0..).zip(&all).map(async |(index, system)| {
        world.sleep(spread.mul_f64(key.with(index).unit())).await;
        system.stop().await.is_ok()
    });
    let is_clean = !join_all(stops).await.contains(&false);
    Ok((is_clean, world.time() - began_at))
}

async fn assert_lossless(
    world: World,
    conversation: (u32, u32, Duration),
) -> Result<(), TestError> {
    let (is_clean, time) = stop_in_conversation(&world, conversation).await?;
    world.sleep_until(RESTART_AT + 2 * SECOND).await;
    let system = world.system(NodeId(1)).await;
    let (actors, hops, _) = conversation;
    let mut handled = 0;
    for key in 0..actors {
        let relay = system.actor::<Counter>(key.to_string())?;
        handled += relay.within(90 * SECOND).call(Job::Read).await?.count;
    }
    let outcome = (handled, is_clean);
    assert_eq!(outcome, (hops, true), "{conversation:?} in {time:?}");
    Ok(())
}

#[test]
fn last_voter_waits_for_an_election_if_the_leader_is_lost() {
    slow_election(3).run(async |world| {
        // The write of a change would time out during the election, unlike the final save.
        super::allow_lost_changes(&world);
        let mut all = join_all(world.plan().topology.ids().map(|node| world.system(node))).await;
        let status = all[0].raft()?.status().unwrap();
        all.remove(status.leader.unwrap().0 as usize - 1);
        let (voter, host) = (&all[0], &all[1]);
        let counter = counter_on(host, "a", host.config().id.0).await?;
        world.sleep(3 * SECOND).await;
        counter.send(Job::Sleep(9 * SECOND)).await?;
        let raft = host.raft()?;
        let is_elected = || {
            raft.status()
                .is_some_and(|now| now.term > status.term && now.leader.is_some())
        };
        let awaits_election = async {
            // The voter has then waited for longer than it would without a majority.
            !world.until(10 * SECOND, is_elected).await
                && world.until(60 * SECOND, is_elected).await
        };
        world.note("fault");
        let (has_waited, stopped) = join(awaits_election, voter.stop()).await;
        assert!(has_waited, "the run reaches no slow election");
        stopped?;
        host.stop().await?;
        Ok(())
    });
}

#[test]
fn host_that_stops_during_a_slow_election_does_not_leave_its_lease_to_expire() {
    slow_election(5).run(async |world| {
        let mut all = join_all(world.plan().topology.ids().map(|node| world.system(node))).await;
        world.sleep(3 * SECOND).await;
        let leader = all[0].raft()?.status().unwrap().leader;
        all.retain(|system| Some(system.config().id) != leader);
        world.note("fault");
        all[0].stop().await.unwrap();
        let store = all[1].store()?.within(60 * SECOND);
        let hosts = store.read(Read::new(KeyRange::prefix("steadfast-cluster/hosts/")));
        assert_eq!(hosts.await?.entries.len(), 4);
        Ok(())
    });
}

#[test]
fn slow_start_hooks_do_not_use_up_the_limit_of_a_conversation() {
    relays(1, DEFAULTS).seeds(0..1).run(|world| {
        let start = Start::SucceedsAfter(2 * SECOND);
        script_starts(&world, &[1], start);
        assert_lossless(world, (2, 28, SECOND / 5))
    });
}

#[test]
fn stop_of_one_node_completes_a_conversation_just_below_the_stop_limit() {
    let test = relays(1, DEFAULTS).seeds(0..1);
    test.run(|world| assert_lossless(world, (2, 198, 50 * MILLISECOND)));
}

#[test]
fn stop_ends_an_endless_conversation_soon_after_the_stop_limit() {
    relays(1, DEFAULTS)
        .seeds(0..1)
        .allow_site("missed failover")
        .run(async |world| {
            let (is_clean, time) = stop_in_conversation(&world, (2, 999, SECOND / 5)).await?;
            let expected = STOP_LIMIT..3 * STOP_LIMIT;
            assert!(!is_clean && expected.contains(&time), "{time:?}");
            world.sleep_until(RESTART_AT + 2 * SECOND).await;
            Ok(())
        });
}

#[test]
fn actors_that_send_to_each_other_after_their_mailboxes_have_closed_do_not_deadlock() {
    relays(3, DEFAULTS).seeds(0..1).run(async |world| {
        let all = join_all(world.plan().topology.ids().map(|node| world.system(node))).await;
        for (key, node, other) in [("0", 1, 1), ("1", 2, 0)] {
            let relay = all[0].actor::<Counter>(key)?;
            relay.call(Job::Read).await?;
            move_actor::<Counter>(all[0].cluster()?, key, node).await?;
            let (work, route) = (3 * SECOND, vec![other]);
            relay.send(Job::Relay { work, route }).await?;
        }
        for stopped in join_all(all.iter().map(System::stop)).await {
            stopped.unwrap();
        }
        world.sleep_until(RESTART_AT + 2 * SECOND).await;
        let relay = world.system(NodeId(1)).await.actor::<Counter>("0")?;
        assert_eq!(relay.call(Job::Read).await?.count, 2);
        Ok(())
    });
}
