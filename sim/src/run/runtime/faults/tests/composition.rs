//! Tests of overlapping episodes and healing.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use steadfast::runtime::NodeId;

use super::observed::chatter;
use super::{CRASH, MILLISECOND, episode, ms, node, plan, seeded};
use crate::check::standard;
use crate::fault::{Episode, Fault, FaultKind, Swarm, Target, Trigger};
use crate::record::{Outcome, Run};
use crate::run::script::{events, of_node};
use crate::trace::fixture::permanent;
use crate::trace::{FaultEvent, NodeEvent, RunEvent, TraceEvent};

const fn forever(fault: Fault, target: Target) -> Episode {
    permanent(fault, target, ms(300))
}

/// Runs with permanent faults; returns the healed quorum and which nodes were up after it
/// was healed.
fn settled(episodes: Vec<Episode>, seed: u64) -> (Run, Vec<NodeId>, Vec<bool>) {
    let seen = Arc::new(Mutex::new((Vec::new(), Vec::new())));
    let found = seen.clone();
    let script = chatter().settle(move |world| {
        let found = found.clone();
        async move {
            world.sleep(ms(200)).await;
            let up = world.plan().topology.ids().map(|node| world.is_up(node));
            *found.lock().unwrap() = (world.core(), up.collect());
            Ok(())
        }
    });
    let run = script.run_passing(&seeded(seed, episodes));
    let (core, up) = seen.lock().unwrap().clone();
    (run, core, up)
}

#[test]
fn liveness_phase_heals_only_the_quorum() {
    for seed in 0..8 {
        let (run, core, up) = settled(vec![forever(CRASH, Target::All)], seed);
        assert_eq!(core.len(), 2);
        for (id, up) in (1..).map(NodeId).zip(up) {
            assert_eq!(up, core.contains(&id), "{id}");
        }
        let report = &run.report.episodes[0];
        assert!(report.effective && !report.healed, "{report:?}");
    }
}

#[test]
fn messages_are_delivered_only_within_the_healed_quorum() {
    let cut = Fault::Cut { in_flight: true };
    let (run, core, _) = settled(vec![forever(cut, Target::All)], 3);
    let position = |is_wanted: fn(&TraceEvent) -> bool| {
        run.trace.iter().position(|record| is_wanted(&record.event))
    };
    let healed = position(|event| matches!(event, TraceEvent::Run(RunEvent::CoreHealed { .. })));
    let stop = position(|event| matches!(event, TraceEvent::Node(NodeEvent::Stopping { .. })));
    let mut within = 0;
    for record in &run.trace[healed.unwrap()..stop.unwrap()] {
        if let TraceEvent::Net(crate::trace::NetEvent::Delivered { message, .. }) = &record.event {
            assert!(core.contains(&message.from) && core.contains(&message.to));
            within += 1;
        }
    }
    assert!(within >= 30, "{within}");
}

#[test]
fn episode_within_the_quorum_ends_when_the_quorum_is_healed() {
    let (_, core, _) = settled(vec![], 5);
    let inside = core[0];
    let outside = (1..=3).map(NodeId).find(|id| !core.contains(id)).unwrap();
    let pauses = [inside, outside].map(|id| forever(Fault::Pause, node(id.0)));
    let (run, again, _) = settled(pauses.to_vec(), 5);
    assert_eq!(again, core);
    let resumed_at = |id: NodeId| {
        let mut events = events!(of_node(&run.trace, id.0), Node);
        events.find_map(|(time, event)| (event == NodeEvent::Resumed).then_some(time / MILLISECOND))
    };
    assert_eq!(resumed_at(inside), Some(1_000));
    // The other nodes resume only for an orderly shutdown.
    assert_eq!(resumed_at(outside), Some(1_200));
}

#[test]
fn episode_is_armed_fired_effective_and_healed_in_order() {
    let run = chatter().run(&plan([episode(CRASH, node(1), 100, 350)]));
    let timeline = Vec::from_iter(events!(run.trace.iter(), Fault).map(|(_, event)| event));
    let [
        FaultEvent::Armed { episode: 0 },
        FaultEvent::Fired { episode: 0, .. },
        FaultEvent::Effective { episode: 0 },
        FaultEvent::Healed { episode: 0, after },
    ] = &timeline[..]
    else {
        panic!("{timeline:?}");
    };
    assert_eq!(after.as_millis(), 250);
}

#[test]
fn episode_after_the_safety_phase_never_starts() {
    let late = episode(Fault::Pause, node(1), 1_001, 2_000);
    let (run, ..) = settled(vec![late], 1);
    let report = &run.report.episodes[0];
    assert!(report.armed, "{report:?}");
    assert!(!report.fired && !report.healed, "{report:?}");
}

#[test]
fn all_faults_combined_are_deterministic() {
    let mean = ms(3);
    let everywhere = [
        Fault::Drop { probability: 0.1 },
        Fault::Delay(crate::fault::Delay::Exponential { mean }),
        Fault::Duplicate { probability: 0.2 },
        Fault::Reorder {
            probability: 0.2,
            window: ms(7),
        },
        Fault::Slow { factor: 1.5 },
        Fault::ClockOffset { offset_ms: 900 },
        Fault::ClockDrift { rate_ppm: -3_000 },
        Fault::TornTail,
        Fault::DiskError { probability: 0.1 },
        Fault::DiskFull,
    ];
    let mut episodes: Vec<_> = everywhere
        .into_iter()
        .zip(0..)
        .map(|(fault, k)| episode(fault, Target::All, 20 * k, 700 + 20 * k))
        .collect();
    episodes.push(episode(Fault::Hold, node(1), 100, 300));
    episodes.push(episode(Fault::Cut { in_flight: true }, node(2), 200, 400));
    episodes.push(episode(Fault::Pause, node(3), 300, 500));
    episodes.push(episode(Fault::Crash { wipe_disk: true }, node(1), 350, 450));
    let runs = [(); 2].map(|()| chatter().run(&plan(episodes.clone())));
    assert_eq!(runs[0].report.outcome, Outcome::Passed);
    assert_eq!(runs[0].report, runs[1].report);
    assert_eq!(runs[0].trace, runs[1].trace);
}

#[test]
fn random_faults_are_deterministic_and_pass_the_standard_checkers() {
    let swarm = Swarm::of(FaultKind::MESSAGES)
        .unhealed(0.1)
        .and(FaultKind::NODES)
        .and(FaultKind::CLOCKS)
        .and(FaultKind::DISKS)
        .between(ms(0), ms(900))
        .lengths(ms(1), ms(400))
        .triggers([Trigger::AbnormalExit, Trigger::NodeStarted(NodeId(2))])
        .intensity(12.0);
    let script = chatter().checkers(standard);
    let mut effective = BTreeSet::new();
    for seed in 0..60 {
        let mut plan = seeded(seed, []);
        plan.scheduler_seed = seed;
        plan.episodes = swarm.draw(seed, &plan.topology);
        let runs = [(); 2].map(|()| script.run(&plan));
        assert_eq!(runs[0].report.outcome, Outcome::Passed, "seed {seed}");
        assert_eq!(runs[0].report, runs[1].report, "seed {seed}");
        assert_eq!(runs[0].trace, runs[1].trace, "seed {seed}");
        let reports = runs[0].report.episodes.iter();
        effective.extend(reports.filter(|r| r.effective).map(|r| r.fault.clone()));
    }
    // The chatter has no files.
    let kinds: Vec<_> = effective.iter().map(String::as_str).collect();
    assert_eq!(kinds.len(), 13, "{kinds:?}");
}
