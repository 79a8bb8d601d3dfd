//! Faults on disks.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast::runtime::{Clock, FileName, Identity, NodeId, Storage, StorageError, timeout};

use super::{MILLISECOND, episode, ms, node, plan, runtime, seeded};
use crate::fault::{Delay, Episode, Fault, Target};
use crate::record::{Outcome, Run};
use crate::report::describe_episode;
use crate::run::script::{events, of_node, run_workload, script};
use crate::run::world::World;
use crate::trace::{DiskEvent, NodeEvent, TraceEvent};

fn file(name: &str) -> FileName {
    FileName::new(name).unwrap()
}

fn crash(wipe_disk: bool) -> Episode {
    episode(Fault::Crash { wipe_disk }, node(1), 500, 600)
}

/// Writes a synced and an unsynced part before the crash, and returns the file's contents
/// after it.
fn survivors(episodes: Vec<Episode>, seed: u64) -> (Run, Option<String>) {
    run_workload(&seeded(seed, episodes), |world| async move {
        let log = file("log");
        runtime(&world, 1).append(&log, b"synced ").await?;
        runtime(&world, 1).sync(&log).await?;
        runtime(&world, 1).append(&log, b"not synced").await?;
        world.sleep_until(ms(700)).await;
        Ok(content(&world, &log).await)
    })
}

/// Returns the text of a file of n1, if the file exists.
async fn content(world: &World, name: &FileName) -> Option<String> {
    match runtime(world, 1).read(name).await {
        Err(StorageError::NotFound { .. }) => None,
        read => Some(String::from_utf8(read.unwrap()).unwrap()),
    }
}

fn losses(run: &Run) -> Vec<(u64, bool)> {
    let losses = run.trace.iter().filter_map(|record| {
        let TraceEvent::Disk(DiskEvent::Lost { len, torn, .. }) = record.event else {
            return None;
        };
        Some((len, torn))
    });
    losses.collect()
}

#[test]
fn crash_loses_only_unsynced_data() {
    let (run, left) = survivors(vec![crash(false)], 1);
    assert_eq!(left.as_deref(), Some("synced "));
    assert_eq!(losses(&run), [(10, false)]);
}

#[test]
fn wiping_crash_deletes_synced_data() {
    let (_, left) = survivors(vec![crash(true)], 1);
    assert_eq!(left, None);
}

#[test]
fn torn_tail_leaves_a_seeded_prefix_or_zeros() {
    let torn = || episode(Fault::TornTail, node(1), 100, 900);
    let mut seen = BTreeSet::new();
    for seed in 0..40 {
        let (run, left) = survivors(vec![torn(), crash(false)], seed);
        let left = left.expect("the synced part is there");
        let kept = left.trim_end_matches('\0');
        assert!("synced not synced".starts_with(kept), "{left}");
        assert!(kept.len() >= 7, "{left}");
        assert_eq!(run.report.episodes[0].effective, left.len() > 7);
        assert_eq!(losses(&run), [(17 - kept.len() as u64, left.len() > 7)]);
        let (_, again) = survivors(vec![torn(), crash(false)], seed);
        assert_eq!(again.as_deref(), Some(left.as_str()));
        seen.insert(left);
    }
    assert!(seen.len() > 5, "{seen:?}");
    let zeroed = format!("synced {}", "\0".repeat(10));
    assert!(seen.contains(&zeroed), "{seen:?}");
}

#[test]
fn disk_without_a_crash_has_no_torn_tail() {
    let (run, left) = survivors(vec![episode(Fault::TornTail, node(1), 100, 900)], 1);
    assert_eq!(left.as_deref(), Some("synced not synced"));
    assert!(!run.report.episodes[0].effective);
}

#[test]
fn disk_errors_fail_operations_of_their_node_at_the_given_rate() {
    let errors = Fault::DiskError { probability: 0.5 };
    let plan = plan([episode(errors, node(1), 200, 800)]);
    let (run, ()) = run_workload(&plan, |world| async move {
        let mut failed = 0;
        for round in 0..10 {
            world.sleep_until(ms(20 * round)).await;
            runtime(&world, 1).replace(&file("a"), b"1").await?;
        }
        world.sleep_until(ms(201)).await;
        for _ in 0..100 {
            match runtime(&world, 1).replace(&file("a"), b"2").await {
                Ok(()) => {}
                Err(StorageError::Io { .. }) => failed += 1,
                Err(error) => return Err(error.into()),
            }
            runtime(&world, 2).replace(&file("a"), b"2").await?;
        }
        assert!((30..70).contains(&failed), "{failed}");
        world.sleep_until(ms(801)).await;
        Ok(runtime(&world, 1).replace(&file("a"), b"3").await?)
    });
    assert!(run.report.episodes[0].effective);
}

#[test]
fn failed_replace_leaves_the_old_content() {
    let errors = Fault::DiskError { probability: 1.0 };
    let plan = plan([episode(errors, node(1), 200, 400)]);
    run_workload(&plan, |world| async move {
        runtime(&world, 1).replace(&file("a"), b"old").await?;
        world.sleep_until(ms(201)).await;
        let failed = runtime(&world, 1).replace(&file("a"), b"new").await;
        assert!(matches!(failed, Err(StorageError::Io { .. })));
        assert!(runtime(&world, 1).list("").await.is_err());
        world.sleep_until(ms(401)).await;
        assert_eq!(runtime(&world, 1).read(&file("a")).await?, b"old");
        Ok(())
    });
}

#[test]
fn full_disk_rejects_writes_but_allows_reads() {
    let plan = plan([episode(Fault::DiskFull, node(1), 200, 400)]);
    let (run, ()) = run_workload(&plan, |world| async move {
        runtime(&world, 1).append(&file("a"), b"old").await?;
        world.sleep_until(ms(201)).await;
        let full = |error| matches!(error, Err(StorageError::Full { .. }));
        assert!(full(runtime(&world, 1).replace(&file("a"), b"new").await));
        assert!(full(runtime(&world, 1).append(&file("b"), b"new").await));
        assert_eq!(runtime(&world, 1).read(&file("a")).await?, b"old");
        runtime(&world, 1).sync(&file("a")).await?;
        runtime(&world, 2).append(&file("a"), b"new").await?;
        runtime(&world, 1).remove(&file("a")).await?;
        world.sleep_until(ms(401)).await;
        Ok(runtime(&world, 1).append(&file("a"), b"new").await?)
    });
    assert!(run.report.episodes[0].effective);
}

#[test]
fn sync_interrupted_by_a_crash_makes_nothing_durable() {
    let plan = plan([crash(false)]);
    run_workload(&plan, |world| async move {
        let before = runtime(&world, 1);
        before.append(&file("a"), b"x").await?;
        // A sync takes half a millisecond; the crash comes in the middle of it.
        let begin = ms(500) - Duration::from_micros(250);
        world.sleep_until(begin).await;
        let synced = world.within(ms(200), before.sync(&file("a"))).await;
        assert!(synced.is_none(), "the sync ended on a dead node");
        assert_eq!(content(&world, &file("a")).await, None);
        Ok(())
    });
}

/// Runs one operation of each kind on an existing file and returns their durations.
async fn one_of_each(world: &World, id: u32) -> Result<[Duration; 6], StorageError> {
    let disk = runtime(world, id);
    let name = file("a");
    let mut times = [Duration::ZERO; 6];
    for (operation, time) in times.iter_mut().enumerate() {
        let began = world.time();
        match operation {
            0 => disk.replace(&name, b"1").await?,
            1 => disk.append(&name, b"2").await?,
            2 => disk.sync(&name).await?,
            3 => assert_eq!(disk.read(&name).await?, b"12"),
            4 => assert_eq!(disk.list("").await?, std::slice::from_ref(&name)),
            _ => disk.remove(&name).await?,
        }
        *time = world.time() - began;
    }
    Ok(times)
}

fn stall(node: u32, from: u64, to: u64) -> Episode {
    episode(Fault::Hold, Target::disk(NodeId(node)), from, to)
}

#[test]
fn stalled_disk_completes_nothing_until_the_episode_ends() {
    let plan = plan([stall(1, 200, 500)]);
    let (run, ()) = run_workload(&plan, |world| async move {
        let healthy = one_of_each(&world, 1).await?;
        assert!(healthy.iter().all(|time| *time < ms(1)), "{healthy:?}");
        world.sleep_until(ms(199)).await;
        let elsewhere = one_of_each(&world, 2).await?;
        world.sleep_until(ms(300)).await;
        assert_eq!(one_of_each(&world, 2).await?, elsewhere);
        // The node itself keeps running.
        runtime(&world, 1).sleep(ms(50)).await;
        assert!(world.time() < ms(351));
        let [first, rest @ ..] = one_of_each(&world, 1).await?;
        assert!((ms(149)..ms(151)).contains(&first), "{first:?}");
        assert!(rest.iter().all(|time| *time < ms(1)), "{rest:?}");
        Ok(())
    });
    assert!(run.report.episodes[0].effective);
    assert_eq!(run.report.episodes[0].fault, "disk_stall");
}

#[test]
fn sync_on_a_stalled_disk_makes_nothing_durable() {
    let plan = plan([stall(1, 200, 900), crash(false)]);
    run_workload(&plan, |world| async move {
        runtime(&world, 1).append(&file("a"), b"x").await?;
        world.sleep_until(ms(201)).await;
        let before = runtime(&world, 1);
        let name = file("a");
        let mut sync = std::pin::pin!(before.sync(&name));
        assert!(world.within(ms(499), &mut sync).await.is_none());
        world.sleep_until(ms(901)).await;
        assert_eq!(content(&world, &name).await, None);
        Ok(())
    });
}

#[test]
fn slow_disk_adds_a_seeded_delay_to_each_operation() {
    let min = ms(2);
    let max = ms(9);
    let slow = || {
        let delay = Fault::Delay(Delay::Uniform { min, max });
        episode(delay, Target::disk(NodeId(1)), 200, 800)
    };
    let times = |episodes: Vec<Episode>| {
        let (run, delays) = run_workload(&plan(episodes), |world| async move {
            let healthy = one_of_each(&world, 1).await?;
            world.sleep_until(ms(300)).await;
            let late = one_of_each(&world, 1).await?;
            let more = late.iter().zip(healthy).map(|(late, usual)| *late - usual);
            let delays = Vec::from_iter(more);
            let elsewhere = one_of_each(&world, 2).await?;
            assert!(elsewhere.iter().all(|time| *time < ms(1)));
            Ok(delays)
        });
        assert_eq!(run.report.episodes.last().unwrap().fault, "disk_delay");
        assert!(run.report.episodes.last().unwrap().effective);
        delays
    };
    let alone: Vec<Duration> = times(vec![slow()]);
    // Timers fire at whole ticks.
    let tick = Duration::from_micros(100);
    let bounds = min - tick..max + tick;
    assert!(alone.iter().all(|more| bounds.contains(more)), "{alone:?}");
    assert!(alone.windows(2).any(|pair| pair[0] != pair[1]), "{alone:?}");
    // Another fault does not change the timings.
    assert_eq!(times(vec![stall(2, 350, 900), slow()]), alone);
}

#[test]
fn invalid_disk_episode_is_rejected() {
    let refused = |fault, target| {
        let plan = plan([episode(fault, target, 200, 300)]);
        plan.validate().unwrap_err().to_string()
    };
    assert_eq!(
        refused(Fault::Pause, Target::disk(NodeId(1))),
        "episode 0: the fault on a disk is pause, but must be Hold or Delay; other faults must \
         target the node"
    );
    assert_eq!(
        refused(Fault::Hold, Target::disk(NodeId(4))),
        "episode 0 refers to n4, but the plan has n1 to n3"
    );
    let disks = Target::Between {
        left: vec![NodeId(1)],
        right: vec![Target::DISK],
    };
    assert_eq!(
        refused(Fault::Hold, disks),
        "episode 0 refers to n0, but the plan has n1 to n3"
    );
}

#[test]
fn hold_on_a_disk_is_described_as_a_stall() {
    let describe = |target| describe_episode(&episode(Fault::Hold, target, 200, 300));
    for (node, name) in [(NodeId(2), "n2"), (Target::LEADER, "the leader")] {
        let expected = format!("disk_stall on {name} at 200ms for 100ms");
        assert_eq!(describe(Target::disk(node)), expected);
    }
}

/// Runs nodes whose boot has a 100 ms disk timeout, with n1's disk stalled until `until`.
fn boot_on_stalled_disk(until: u64, always_fails: bool) -> Run {
    let script = script().boot(move |node, _| async move {
        let runtime = node.runtime();
        runtime.sleep(ms(10)).await;
        timeout(runtime, ms(100), runtime.list("")).await??;
        if always_fails && runtime.node() == NodeId(1) {
            Err("broken".into())
        } else {
            Ok(())
        }
    });
    script.idle_until(ms(900)).run(&plan([stall(1, 0, until)]))
}

#[test]
fn boot_that_times_out_on_a_stalled_disk_is_retried_after_the_stall() {
    let run = boot_on_stalled_disk(500, false);
    assert_eq!(run.report.outcome, Outcome::Passed);
    let events = events!(of_node(&run.trace, 1), Node);
    let starts = events.filter(|(_, event)| matches!(event, NodeEvent::Started { .. }));
    let times: Vec<_> = starts.map(|(time, _)| time / MILLISECOND).collect();
    assert_eq!(times, [0, 500]);
}

#[test]
fn boot_error_unrelated_to_a_stall_is_a_violation() {
    for until in [50, 500] {
        let outcome = boot_on_stalled_disk(until, true).report.outcome;
        assert_eq!(outcome.unwrap_violation().detail, "n1.2: broken");
    }
}
