//! The sends that an actor accepts during a `start` hook that then fails.

use std::ops::RangeInclusive;

use futures_util::future::{join_all, try_join_all};
use steadfast::System;
use steadfast::actor::{ActorRef, ClusterActor as _};
use steadfast::cluster::ChildLocation;
use steadfast::runtime::NodeId;
use steadfast::store::{Change, KeyRange};
use steadfast_sim::fault::Target;
use steadfast_sim::{TestError, World};

use super::{Counter, Job, Start, Starts, counters_once, nodes, script_starts};
use crate::conformance::actors::{count_incidents, is_reported};
use crate::conformance::cluster_moves::{CRASH, LIMIT, TestExt as _, systems};
use crate::conformance::harness::SECOND;

const BACKLOG: &str = "steadfast-cluster/backlog/counters/a";

/// Returns a counter that has accepted two messages, and whose start fails on every node.
async fn failing_counter(world: &World, system: &System) -> Result<ActorRef<Counter>, TestError> {
    let starts = world.shared_state::<Starts>();
    starts.script(&[1, 2, 3], Start::FailsAfter(SECOND));
    let counter = system.actor::<Counter>("a")?;
    counter.send(Job::Expect(1)).await?;
    counter.send(Job::Expect(2)).await?;
    Ok(counter)
}

#[test]
fn large_send_is_stored_once_under_a_key_of_its_own() {
    counters_once("large_mail", 3).run_first(async |world, system| {
        let store = system.store()?;
        let mut watch = store.watch(KeyRange::prefix("steadfast-cluster/")).await?;
        let counter = failing_counter(&world, &system).await?;
        counter.send(Job::Bytes(vec![0; 50_000])).await?;
        let mut large = Vec::new();
        while let Some(changes) = world.within(SECOND * 2, watch.next()).await {
            for change in changes?.changes {
                if let Change::Put { entry, .. } = change {
                    large.extend((entry.value.len() > 50_000).then(|| entry.key.to_vec()));
                }
            }
        }
        assert_eq!(large, [BACKLOG.as_bytes()]);
        script_starts(&world, &[1, 2, 3], Start::Succeeds);
        world.sleep(SECOND * 40).await;
        assert_eq!(counter.call(Job::Read).await?.count, 3);
        assert_eq!(store.get(BACKLOG).await?, None);
        Ok(())
    });
}

async fn await_give_up(world: &World, system: &System) {
    let cluster = system.cluster().unwrap();
    let is_given_up = || matches!(cluster.children()[0].location, ChildLocation::GivenUp(_));
    assert!(world.until(SECOND * 60, is_given_up).await);
}

#[test]
fn sends_follow_the_actor_through_failed_starts_in_order_and_once() {
    counters_once("travelling_mail", 3).run_systems(async |world, all| {
        let counter = failing_counter(&world, &all[0]).await?;
        for count in 3..=12 {
            world.sleep(SECOND / 2).await;
            counter.send(Job::Expect(count)).await?;
        }
        script_starts(&world, &[1, 2, 3], Start::Succeeds);
        world.sleep(SECOND).await;
        assert_eq!(counter.call(Job::Expect(13)).await?.count, 13);
        let cluster = all[0].cluster()?;
        cluster.restart_child(Counter::NAME, "a", LIMIT).await?;
        assert_eq!(counter.call(Job::Read).await?.count, 13);
        assert!(!is_reported(&world, "messages"));
        Ok(())
    });
}

#[test]
fn given_up_actor_keeps_the_sends_that_fit_and_reports_the_other() {
    counters_once("given_up_mail", 1).run_systems(async |world, all| {
        let counter = failing_counter(&world, &all[0]).await?;
        counter.send(Job::Bytes(vec![0; 128 << 10])).await?;
        await_give_up(&world, &all[0]).await;
        script_starts(&world, &[1], Start::Succeeds);
        world.sleep(SECOND * 6).await;
        assert_eq!(counter.call(Job::Read).await?.count, 2);
        assert!(is_reported(&world, "without handling 1 messages"));
        Ok(())
    });
}

#[test]
fn stop_child_reports_the_stored_sends_of_a_given_up_actor() {
    counters_once("stopped_mail", 1).run_systems(async |world, all| {
        let counter = failing_counter(&world, &all[0]).await?;
        counter.send(Job::Bytes(vec![0; 50_000])).await?;
        await_give_up(&world, &all[0]).await;
        let cluster = all[0].cluster()?;
        let stopped = cluster.stop_child(Counter::NAME, "a", LIMIT).await;
        assert!(matches!(
            stopped,
            Err(steadfast::cluster::ChildError::WorkLost(_))
        ));
        assert!(is_reported(&world, "has lost 3 accepted messages"));
        assert_eq!(all[0].store()?.get(BACKLOG).await?, None);
        Ok(())
    });
}

#[test]
fn sends_of_a_failed_start_outlast_a_stop_of_all_nodes() {
    let test = counters_once("suspended_mail", 3).fault_on_note(CRASH, Target::All, SECOND);
    test.run_systems(async |world, all| {
        failing_counter(&world, &all[0]).await?;
        for stopped in join_all(all.iter().map(System::stop)).await {
            stopped.unwrap();
        }
        script_starts(&world, &[1, 2, 3], Start::Succeeds);
        world.note("fault");
        world.sleep(SECOND * 2).await;
        let counter = world.system(NodeId(1)).await.actor::<Counter>("a")?;
        assert_eq!(counter.call(Job::Read).await?.count, 2);
        Ok(())
    });
}

#[test]
fn sends_that_a_crashed_host_may_have_handled_are_reported_and_not_repeated() {
    let test = counters_once("crashed_mail", 3).fault_on_note(CRASH, Target::All, SECOND);
    test.run(async |world| {
        failing_counter(&world, &systems(&world).await[0]).await?;
        world.sleep(SECOND * 3 / 2).await;
        script_starts(&world, &[1, 2, 3], Start::Succeeds);
        world.note("fault");
        world.sleep(SECOND * 2).await;
        let counter = world.system(NodeId(1)).await.actor::<Counter>("a")?;
        assert_eq!(counter.call(Job::Read).await?.count, 0);
        assert!(is_reported(&world, "may not have handled 2 messages"));
        Ok(())
    });
}

#[test]
fn stored_sends_stay_in_the_store_while_brief_starts_fail_on_one_host() {
    counters_once("retried_mail", 3).run_first(async |world, system| {
        let counter = failing_counter(&world, &system).await?;
        counter.send(Job::Bytes(vec![0; 50_000])).await?;
        world.sleep(SECOND * 3 / 2).await;
        let stored = system.store()?.get(BACKLOG).await?.unwrap();
        script_starts(&world, &[1, 2, 3], Start::FailsAfter(SECOND / 4));
        world.sleep(SECOND * 20).await;
        assert_eq!(system.store()?.get(BACKLOG).await?, Some(stored));
        script_starts(&world, &[1, 2, 3], Start::Succeeds);
        world.sleep(SECOND * 30).await;
        assert_eq!(counter.call(Job::Read).await?.count, 3);
        Ok(())
    });
}

#[test]
fn leftover_key_of_handled_sends_is_deleted_and_not_handled_again() {
    counters_once("single_host_mail", 1).run_first(async |world, system| {
        let store = system.store()?;
        let counter = failing_counter(&world, &system).await?;
        counter.send(Job::Bytes(vec![0; 50_000])).await?;
        await_give_up(&world, &system).await;
        let stored = store.get(BACKLOG).await?.unwrap();
        script_starts(&world, &[1], Start::Succeeds);
        world.sleep(SECOND * 9).await;
        assert_eq!(counter.call(Job::Read).await?.count, 3);
        assert_eq!(store.get(BACKLOG).await?, None);

        // Release 0.1.6 has left such keys behind.
        store.put(BACKLOG, stored.value).await?;
        let cluster = system.cluster()?;
        cluster.restart_child(Counter::NAME, "a", LIMIT).await?;
        assert_eq!(counter.call(Job::Read).await?.count, 3);
        assert_eq!(store.get(BACKLOG).await?, None);
        Ok(())
    });
}

/// Sends 100 kB to each of 12 counters that cannot start, beside `used` bytes of a quota of 1 MiB.
fn assert_stored_sends(
    hosts: u32,
    used: usize,
    stored: RangeInclusive<usize>,
    cause: &'static str,
) {
    let test = nodes("mail_quota", hosts).seeds(0..1);
    let test = test.system(move |builder| {
        let builder = builder.nodes(1..=hosts).actors::<Counter>();
        builder.configure(|config| config.quota_bytes = Some(1 << 20))
    });
    let (least, most) = stored.into_inner();
    test.run_first(move |world, system| async move {
        for key in ["a", "b", "c", "d"] {
            system.store()?.put(key, vec![0; used / 4]).await?;
        }
        script_starts(&world, &[1, 2, 3], Start::FailsAfter(SECOND));
        let send = async |key: u32| {
            let counter = system.actor::<Counter>(key.to_string())?;
            Ok::<_, TestError>(counter.send(Job::Bytes(vec![0; 100_000])).await?)
        };
        try_join_all((0..12).map(send)).await?;
        // The sends stay in memory until their actor is given up.
        world.sleep(SECOND * 60).await;
        system.store()?.put("bystander", vec![0; 30_000]).await?;
        let stored = 12 - count_incidents(&world, "without handling 1 messages");
        assert!((least..=most).contains(&stored), "{stored}");
        assert!(is_reported(&world, cause));
        Ok(())
    });
}

#[test]
fn sends_beyond_their_share_of_the_quota_are_reported_and_leave_room_for_others() {
    for hosts in [1, 3] {
        assert_stored_sends(hosts, 0, 1..=hosts as usize, "only 131072 bytes");
    }
}

#[test]
fn sends_that_exceed_the_quota_are_reported_and_do_not_use_the_reserve() {
    assert_stored_sends(1, 1_000_000, 0..=0, "quota");
}
