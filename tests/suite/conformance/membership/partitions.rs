//! Membership under partitions and message loss, including false positive rates.

use std::collections::BTreeMap;
use std::time::Duration;

use steadfast::__private::few_or_all;
use steadfast::event::MembershipEvent;
use steadfast::membership::MembershipConfig;
use steadfast::runtime::NodeId;
use steadfast_sim::fault::Target;
use steadfast_tests::seeds;

use super::fixture::{CUT, MILLISECOND, converge, is_down, is_suspected};
use crate::conformance::harness::{Cluster, SECOND};

fn nodes(range: std::ops::RangeInclusive<u32>) -> Vec<NodeId> {
    range.map(NodeId).collect()
}

#[test]
fn indirect_probes_bridge_a_cut_link() {
    let cut = Target::Between {
        left: nodes(1..=1),
        right: nodes(2..=2),
    };
    let end = 23 * SECOND;
    for size in [2, 5] {
        let cluster = Cluster::membership(size)
            .fault(CUT, cut.clone(), 3 * SECOND, None)
            .length(end)
            .converges_within(2 * SECOND);
        for seed in seeds(0..20) {
            let history = cluster.run(seed);
            let suspicions = history.count(end, is_suspected) + history.count(end, is_down);
            // Two nodes have no third node for an indirect probe.
            assert_eq!(suspicions > 0, size == 2, "seed {seed}");
        }
    }
}

#[test]
fn members_reconnect_after_a_long_partition() {
    let splits = [
        (nodes(1..=1), nodes(2..=2)),
        (nodes(1..=2), nodes(3..=5)),
        (nodes(1..=4), nodes(5..=7)),
    ];
    for (left, right) in splits {
        let size = (left.len() + right.len()) as u32;
        let partition = Target::Between {
            left: left.clone(),
            right: right.clone(),
        };
        let cluster = Cluster::membership(size)
            .configured(|node| {
                // `n1` is the only seed node, and has no seed itself.
                MembershipConfig::fast("test").seeds((node.0 > 1).then_some(NodeId(1)))
            })
            .fault(CUT, partition, 3 * SECOND, Some(120 * SECOND))
            .length(140 * SECOND)
            .drive(move |world| {
                let numbers = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect();
                let sides: [Vec<u32>; 2] = [numbers(&left), numbers(&right)];
                async move {
                    let all: Vec<_> = (1..=size).collect();
                    converge(&world, &all, 2 * SECOND).await?;
                    world.sleep_until(60 * SECOND).await;
                    for side in &sides {
                        converge(&world, side, MILLISECOND).await?;
                    }
                    world.sleep_until(123 * SECOND).await;
                    converge(&world, &all, 10 * SECOND).await?;
                    world.sleep_until(139 * SECOND).await;
                    converge(&world, &all, MILLISECOND).await
                }
            });
        cluster.passes(10);
    }
}

#[test]
fn members_reconnect_after_a_one_way_partition() {
    let one_way = Target::OneWay {
        from: nodes(1..=2),
        to: nodes(3..=5),
    };
    let cluster = Cluster::membership(5)
        .fault(CUT, one_way, 3 * SECOND, Some(20 * SECOND))
        .length(40 * SECOND)
        .once_converged(|world| async move {
            let all = [1, 2, 3, 4, 5];
            world.sleep_until(23 * SECOND).await;
            converge(&world, &all, 10 * SECOND).await
        });
    cluster.passes(20);
}

#[test]
fn lossy_network_detects_a_crash_without_false_positives() {
    for (size, count) in [(10, 5), (40, 2), (100, few_or_all(0, 1))] {
        let crash_time = 30 * SECOND;
        let cluster = Cluster::membership(size)
            .lossy(0.05)
            .crash(2, crash_time, None)
            .length(45 * SECOND);
        for seed in seeds(0..count) {
            let history = cluster.run(seed);
            let mut observations = history.observations();
            observations.retain(|observation| observation.at < 45 * SECOND);
            let early = history.count(crash_time, is_down);
            assert_eq!(early, 0, "{size} nodes, seed {seed}");
            let mut seen = BTreeMap::new();
            for observation in observations {
                if let MembershipEvent::MemberDown { member } = observation.event {
                    assert_eq!(member.node, NodeId(2), "seed {seed}: {observation:?}");
                    seen.insert(observation.observer, observation.at - crash_time);
                }
            }
            assert_eq!(seen.len(), size as usize - 1, "{size} nodes, seed {seed}");
            let slowest = seen.values().max().unwrap();
            let is_timely = *slowest < 10 * SECOND;
            assert!(is_timely, "{size} nodes, seed {seed}: {slowest:?}");
        }
    }
}

/// Counts suspicions and false deaths in 30-second runs of five nodes.
fn errors(preset: fn() -> MembershipConfig, probability: f64, seeds: u64) -> (usize, usize) {
    let cluster = Cluster::membership(5)
        .configured(move |_| preset().seeds([NodeId(1)]))
        .lossy(probability)
        .length(30 * SECOND);
    let errors = (0..seeds).map(|seed| {
        let history = cluster.run(seed);
        let suspected = history.count(Duration::MAX, is_suspected);
        (suspected, history.count(30 * SECOND, is_down))
    });
    let (suspicions, deaths): (Vec<usize>, Vec<usize>) = errors.unzip();
    (suspicions.iter().sum(), deaths.iter().sum())
}

#[test]
fn false_positives_are_rare_under_message_loss() {
    let lan = || MembershipConfig::lan("test");
    let fast = || MembershipConfig::fast("test");
    let counts = [(errors(lan, 0.1, 100)), (errors(fast, 0.3, 20))];
    // Plain SWIM with the `lan` parameters has 43 false deaths at 10 % loss.
    let [(suspected, dead), (often_suspected, often_dead)] = counts;
    assert!(
        suspected > 20 && often_suspected > 200,
        "message loss caused too few suspicions"
    );
    assert!(dead == 0 && often_dead <= 4, "{counts:?}");
}
