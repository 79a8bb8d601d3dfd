//! Faults inside a program, and those that end it while its machine stays up.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use steadfast::runtime::{Clock, FileName, Identity, NodeId, Observer, Storage};
use steadfast::store::{KeyRange, LocalOptions, LocalStore, TransactError, WatchError};

use super::{CRASH, MILLISECOND, episode, ms, node, plan, runtime, seeded};
use crate::fault::{Episode, Fault};
use crate::run::script::{events, of_node, run_workload, script};
use crate::run::world::World;
use crate::trace::NodeEvent;

const STOP: Fault = Fault::Stop;
const KILL: Fault = Fault::Kill;

/// Returns the life of node 2 before the last phase. Its process needs 100 ms to stop.
fn life(episodes: impl IntoIterator<Item = Episode>) -> Vec<(u64, &'static str)> {
    let script = script().process(|context| async move {
        context.trap_exit(true);
        context.exit_requested().await;
        context.runtime().sleep(ms(100)).await;
    });
    let run = script.idle_until(ms(900)).run_passing(&plan(episodes));
    let life = events!(of_node(&run.trace, 2), Node).map(|(time, event)| {
        let word = match event {
            NodeEvent::Started { .. } => "started",
            NodeEvent::Stopping { .. } => "stopping",
            NodeEvent::Stopped { .. } => "stopped",
            NodeEvent::Crashed { .. } => "crashed",
            NodeEvent::Paused | NodeEvent::Resumed => "other",
        };
        (time / MILLISECOND, word)
    });
    life.filter(|(time, _)| (1..900).contains(time)).collect()
}

#[test]
fn stopped_program_starts_when_it_has_exited_and_the_episode_has_ended() {
    for (end, restart) in [(500, 500), (250, 300)] {
        let expected = [(200, "stopping"), (300, "stopped"), (restart, "started")];
        assert_eq!(life([episode(STOP, node(2), 200, end)]), expected);
    }
}

#[test]
fn stopping_program_can_be_killed() {
    for fault in [KILL, CRASH] {
        let episodes = [
            episode(STOP, node(2), 200, 220),
            episode(fault, node(2), 250, 270),
        ];
        let expected = [(200, "stopping"), (250, "crashed"), (270, "started")];
        assert_eq!(life(episodes), expected);
    }
}

#[test]
fn unsynced_data_survives_a_kill_but_not_a_later_crash() {
    let lens = Arc::new(Mutex::new(Vec::new()));
    let found = lens.clone();
    let script = script().process(move |context| {
        let found = found.clone();
        async move {
            let disk = context.runtime();
            let file = FileName::new("log").unwrap();
            if disk.node() != NodeId(2) {
                return;
            }
            if disk.incarnation().0 == 1 {
                disk.append(&file, b"a").await.unwrap();
                disk.sync(&file).await.unwrap();
                disk.append(&file, b"b").await.unwrap();
            }
            let len = disk.read(&file).await.unwrap().len();
            found.lock().unwrap().push(len);
        }
    });
    let script = script.idle_until(ms(900));
    script.run_passing(&plan([
        episode(KILL, node(2), 200, 300),
        episode(CRASH, node(2), 400, 500),
    ]));
    assert_eq!(*lens.lock().unwrap(), [2, 2, 1]);
    lens.lock().unwrap().clear();
    script.run_passing(&plan([
        episode(KILL, node(2), 200, 500),
        episode(CRASH, node(2), 300, 400),
    ]));
    assert_eq!(*lens.lock().unwrap(), [2, 1]);
}

#[test]
fn some_fault_points_fire_on_the_target_during_the_episode() {
    const POINTS: [&str; 9] = ["a", "b", "c", "d", "e", "f", "g", "h", "store.error.x"];
    let points = Fault::FaultPoints;
    let plan = plan([episode(points, node(2), 200, 700)]);
    let (run, fired) = run_workload(&plan, |world| async move {
        let mut fired = BTreeSet::new();
        for time in (5..900).step_by(10) {
            world.sleep_until(ms(time)).await;
            for node in [1, 2].map(|id| runtime(&world, id)) {
                for name in POINTS.into_iter().filter(|point| node.fault_point(point)) {
                    assert!((200..700).contains(&time), "{name} fires at {time}");
                    assert_eq!(node.node(), NodeId(2));
                    fired.insert(name);
                }
            }
        }
        Ok(fired)
    });
    assert!((1..8).contains(&fired.len()), "{fired:?}");
    assert!(!fired.contains("store.error.x"));
    assert!(run.report.episodes[0].effective);
}

#[test]
fn store_errors_are_those_that_an_engine_may_return() {
    let workload = |world: World| async move {
        let node = world.node(NodeId(1)).unwrap();
        let store = LocalStore::start(&node, "store", LocalOptions::default())?;
        let mut watch = store.watch(KeyRange::key("key")).await?;
        // Only a watch that is behind can be compacted.
        store.put("other", "").await?;
        world.sleep_until(ms(300)).await;
        let written = store.put("key", "value").await;
        let changes = world.within(ms(100), watch.next()).await;
        world.sleep_until(ms(700)).await;
        let is_applied = store.get("key").await?.is_some();
        let word = match (written, changes) {
            (Err(TransactError::Unavailable(_)), _) => "unavailable",
            (Err(TransactError::Unknown(_)), _) if is_applied => "applied",
            (Err(TransactError::Unknown(_)), _) => "lost",
            (Ok(revision), Some(Err(error))) => {
                assert!(watch.position() <= revision);
                assert_eq!(watch.next().await, Err(error.clone()));
                if matches!(error, WatchError::Compacted { .. }) {
                    "compacted"
                } else {
                    "watch unavailable"
                }
            }
            (Ok(_), Some(Ok(_))) => "ok",
            (Ok(revision), None) => {
                assert!(watch.position() <= revision);
                assert!(world.within(ms(300), watch.next()).await.is_some());
                "watch lags"
            }
            other => panic!("{other:?}"),
        };
        assert_eq!(is_applied, !["unavailable", "lost"].contains(&word));
        Ok(word)
    };
    let mut seen = BTreeSet::new();
    for seed in 0..200 {
        let errors = Fault::StoreErrors;
        let plan = seeded(seed, [episode(errors, node(1), 200, 600)]);
        seen.insert(run_workload(&plan, workload).1);
    }
    assert_eq!(seen.len(), 7, "{seen:?}");
}

#[test]
fn low_limits_refuse_requests_only_during_their_episode() {
    let workload = async |world: World| {
        let node = world.node(NodeId(1)).unwrap();
        let store = LocalStore::start(&node, "store", LocalOptions::default())?;
        let mut results = Vec::new();
        for time in [100, 300, 700] {
            world.sleep_until(ms(time)).await;
            let mut watches = Vec::new();
            for _ in 0..5 {
                watches.extend(store.watch(KeyRange::all()).await.ok());
            }
            results.push((watches.len(), store.put("key", "").await.is_ok()));
        }
        assert_eq!([results[0], results[2]], [(5, true); 2]);
        Ok(results[1])
    };
    let low = || episode(Fault::LowLimits, node(1), 200, 600);
    let seen = (0..60).map(|seed| run_workload(&seeded(seed, [low()]), workload).1);
    let expected = [1, 3, 5]
        .into_iter()
        .flat_map(|len| [(len, false), (len, true)]);
    assert_eq!(BTreeSet::from_iter(seen), BTreeSet::from_iter(expected));
}
