//! Tests of swarms.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast::runtime::NodeId;

use super::config::Swarm;
use super::fault_kind::FaultKind;
use crate::fault::{Aim, Episode, Fault, Start, Target, Trigger};
use crate::plan::definition::Plan;
use crate::plan::topology::Topology;

const SEEDS: u64 = 600;

fn everything() -> Swarm {
    Swarm::of(FaultKind::MESSAGES)
        .and(FaultKind::NODES)
        .and(FaultKind::CLOCKS)
        .and(FaultKind::DISKS)
        .triggers([Trigger::Restart])
}

fn draw(swarm: &Swarm, seed: u64) -> Vec<Episode> {
    swarm.draw(seed, &Topology::new(5))
}

/// Like `draw`, and asserts that a plan accepts the episodes.
fn draw_valid(swarm: &Swarm, seed: u64) -> Vec<Episode> {
    let mut plan = Plan::new("swarm", seed, 5);
    plan.episodes = draw(swarm, seed);
    assert_eq!(plan.validate(), Ok(()), "seed {seed}");
    plan.episodes
}

fn words(episodes: &[Episode]) -> BTreeSet<&'static str> {
    BTreeSet::from_iter(episodes.iter().map(|episode| episode.fault.word()))
}

#[test]
fn generated_episodes_are_valid() {
    for nodes in 1..=6 {
        for seed in 0..SEEDS {
            let mut plan = Plan::new("swarm", seed, nodes);
            plan.episodes = everything().draw(seed, &plan.topology);
            assert_eq!(plan.validate(), Ok(()), "seed {seed}");
            assert!(plan.episodes.len() <= Swarm::EPISODES_MAX);
        }
    }
}

#[test]
fn episodes_depend_only_on_the_seed() {
    let swarms: BTreeSet<_> = (0..SEEDS)
        .map(|seed| {
            let episodes = draw(&everything(), seed);
            assert_eq!(episodes, draw(&everything(), seed));
            format!("{episodes:?}")
        })
        .collect();
    // Swarms without faults are identical.
    assert!(swarms.len() > SEEDS as usize * 9 / 10, "{}", swarms.len());
}

#[test]
fn each_kind_occurs_in_some_seeds_and_not_in_others() {
    let swarms: Vec<_> = (0..SEEDS).map(|seed| draw(&everything(), seed)).collect();
    let all: BTreeSet<_> = swarms.iter().flat_map(|swarm| words(swarm)).collect();
    assert_eq!(all.len(), 17, "{all:?}");
    for word in all {
        let has_word = |swarm: &&Vec<Episode>| words(swarm).contains(word);
        let with = swarms.iter().filter(has_word).count();
        assert!((20..500).contains(&with), "{word} in {with}");
    }
    let alone = swarms.iter().filter(|swarm| words(swarm).len() == 1);
    assert!(alone.count() > 20);
}

#[test]
fn episodes_respect_allowed_kinds_nodes_and_times() {
    let [shortest, longest] = [100, 200].map(Duration::from_millis);
    let swarm = Swarm::of(&[FaultKind::Crash, FaultKind::Drop])
        .weight(FaultKind::Drop, 0)
        .nodes([NodeId(2), NodeId(4)])
        .between(Duration::from_secs(2), Duration::from_secs(3))
        .lengths(shortest, longest);
    for seed in 0..SEEDS {
        for episode in draw(&swarm, seed) {
            assert_eq!(episode.fault, Fault::Crash { wipe_disk: false });
            let allowed = [NodeId(2), NodeId(4)].map(Target::Node);
            assert!(allowed.contains(&episode.target), "{:?}", episode.target);
            let Start::At(at) = episode.start else {
                panic!("{:?}", episode.start);
            };
            assert!((2.0..=3.0).contains(&at.as_secs_f64()), "{at:?}");
            let is_allowed = |length| (shortest..=longest).contains(&length);
            assert!(episode.duration.is_none_or(is_allowed));
        }
    }
}

#[test]
fn weight_increases_the_frequency_of_a_kind() {
    let swarm = Swarm::of(FaultKind::MESSAGES).weight(FaultKind::Hold, 10);
    let drawn: Vec<_> = (0..SEEDS).flat_map(|seed| draw(&swarm, seed)).collect();
    let words = Vec::from_iter(drawn.iter().map(|episode| episode.fault.word()));
    let of = |word| words.iter().filter(|other| **other == word).count();
    assert!(of("hold") > 4 * of("cut"), "{} {}", of("hold"), of("cut"));
    assert!(of("cut") > 50);
}

#[test]
fn correlated_unhealed_and_calm_probabilities_apply() {
    let alone = everything().correlated(0.0).unhealed(0.0).calm(0.0);
    let together = everything().correlated(1.0).unhealed(1.0).calm(0.0);
    for seed in 0..SEEDS {
        let episodes = draw(&alone, seed);
        assert!(!episodes.is_empty());
        assert!(episodes.iter().all(|episode| episode.duration.is_some()));
        let episodes = draw(&together, seed);
        assert!(episodes.iter().all(|episode| episode.duration.is_none()));
        let of_nodes = |episode: &&Episode| !episode.fault.is_on_links();
        let pairs: Vec<_> = episodes.iter().filter(of_nodes).collect();
        if pairs.len() == episodes.len() {
            for [one, next] in pairs.array_windows() {
                assert_eq!((&one.start, &one.target), (&next.start, &next.target));
            }
        }
    }
    assert!((0..SEEDS).any(|seed| draw(&everything(), seed).is_empty()));
    assert!((0..SEEDS).all(|seed| draw(&everything().calm(1.0), seed).is_empty()));
}

#[test]
fn episodes_are_permanent_only_on_request_and_nothing_else_changes() {
    let mut permanent = 0;
    for seed in 0..SEEDS {
        let finite = draw(&everything().slow_disks(1.0), seed);
        let mut mixed = draw(&everything().slow_disks(1.0).unhealed(0.1), seed);
        for (episode, finite) in mixed.iter_mut().zip(&finite) {
            assert!(!finite.is_permanent(), "seed {seed}");
            permanent += usize::from(episode.is_permanent());
            episode.duration = episode.duration.or(finite.duration);
        }
        assert_eq!(mixed, finite, "seed {seed}");
    }
    assert!(permanent > 0);
}

#[test]
fn additional_episodes_are_valid_and_leave_the_other_episodes_unchanged() {
    let swarm = everything().on_events(1.0, ["disk.sync"]);
    let extended = swarm.clone().extended(2.0, FaultKind::OTHERS);
    let mut faults = BTreeSet::new();
    let mut crashes = 0;
    for seed in 0..SEEDS {
        let mut usual = draw(&swarm, seed).into_iter().peekable();
        let mut added = draw_valid(&extended, seed);
        added.retain(|episode| usual.next_if_eq(episode).is_none());
        assert_eq!(usual.next(), None, "seed {seed}");
        for (index, episode) in added.iter().enumerate() {
            if !matches!(episode.fault, Fault::Crash { .. }) {
                faults.insert(episode.fault.word());
                continue;
            }
            let next = &added[index + 1];
            assert_eq!(episode.fault.word(), "crash");
            assert!(next.fault.corrupts());
            assert_eq!(next.target, episode.target);
            assert_eq!(next.start, episode.start);
            crashes += 1;
        }
    }
    assert_eq!(faults.len(), 15, "{faults:?}");
    assert!(crashes > 0);
}

#[test]
fn every_kind_can_be_in_the_mix_or_additional() {
    let groups = [
        FaultKind::MESSAGES,
        FaultKind::NODES,
        FaultKind::CLOCKS,
        FaultKind::DISKS,
        FaultKind::OTHERS,
        &[FaultKind::SplitSegments],
    ];
    for kind in groups.concat() {
        for swarm in [Swarm::of(&[kind]), Swarm::of(&[]).extended(2.0, &[kind])] {
            let episodes = Vec::from_iter((0..10).flat_map(|seed| draw_valid(&swarm, seed)));
            assert!(!episodes.is_empty(), "{kind:?}");
            for Episode { fault, .. } in episodes {
                assert_eq!(fault.is_on_links(), kind.is_on_links(), "{fault:?}");
            }
        }
    }
}

#[test]
fn slow_disks_leave_the_other_episodes_unchanged() {
    let is_of_disk = |episode: &Episode| episode.target.is_disk();
    let mut faults = BTreeSet::new();
    for seed in 0..SEEDS {
        let mut episodes = draw_valid(&everything().slow_disks(2.0), seed);
        let disks = episodes.iter().filter(|episode| is_of_disk(episode));
        faults.extend(disks.map(|episode| episode.fault.word_on(&episode.target)));
        episodes.retain(|episode| !is_of_disk(episode));
        assert_eq!(episodes, draw(&everything(), seed), "seed {seed}");
    }
    assert_eq!(Vec::from_iter(faults), ["disk_delay", "disk_stall"]);
}

#[test]
fn number_of_episodes_follows_the_intensity() {
    let mean = |intensity| {
        let swarm = everything().intensity(intensity).calm(0.0);
        let drawn: usize = (0..SEEDS).map(|seed| draw(&swarm, seed).len()).sum();
        drawn as f64 / SEEDS as f64
    };
    assert!((2.0..4.5).contains(&mean(3.0)), "{}", mean(3.0));
    assert!((10.0..16.0).contains(&mean(12.0)), "{}", mean(12.0));
    assert!(mean(1e9) <= Swarm::EPISODES_MAX as f64);
}

#[test]
fn triggered_episodes_and_sequences_leave_the_other_episodes_unchanged() {
    let events = ["store.led", "disk.sync"];
    let more = everything().on_events(3.0, events).sequences(1.0);
    let mut at_events = 0;
    let mut total = 0;
    for seed in 0..SEEDS {
        let episodes = draw_valid(&more, seed);
        let before = draw(&everything(), seed);
        let is_kept = |episode| episodes.contains(episode);
        assert!(before.iter().all(is_kept), "seed {seed}");
        total += episodes.len() - before.len();
        let waits = |episode: &&Episode| {
            let named = events.map(Trigger::event);
            matches!(&episode.start, Start::On { event, .. } if named.contains(event))
        };
        at_events += episodes.iter().filter(waits).count();
    }
    let seeds = SEEDS as usize;
    assert!((2 * seeds..4 * seeds).contains(&at_events), "{at_events}");
    // A sequence has two episodes at least.
    assert!(total - at_events > 2 * seeds, "{total}");
}

#[test]
fn sequence_across_nodes_heals_in_varying_order() {
    let swarm = Swarm::of(&[FaultKind::Cut]).calm(1.0).sequences(0.5);
    let mut orders = BTreeSet::new();
    for seed in 0..SEEDS {
        let episodes = draw(&swarm, seed);
        let nodes: BTreeSet<_> = episodes.iter().flat_map(|e| e.target.nodes()).collect();
        if nodes.len() < 4 || episodes.len() != 4 {
            continue;
        }
        let end = |episode: &Episode| match (&episode.start, episode.duration) {
            (Start::At(at), Some(duration)) => *at + duration,
            other => panic!("{other:?}"),
        };
        let mut ends = Vec::from_iter(episodes.iter().map(end).zip(0..));
        ends.sort_unstable();
        orders.insert(ends.into_iter().map(|(_, index)| index).collect::<Vec<_>>());
    }
    assert!(orders.len() > 12, "{orders:?}");
}

#[test]
fn uniform_swarm_uses_all_kinds_in_most_seeds() {
    let swarm = Swarm::of(&[FaultKind::Crash, FaultKind::Cut, FaultKind::Pause]).intensity(12.0);
    let with_all = |swarm: &Swarm| {
        let all = (0..SEEDS).filter(|seed| words(&draw(swarm, *seed)).len() == 3);
        all.count()
    };
    assert!(with_all(&swarm) < SEEDS as usize / 2);
    assert!(with_all(&swarm.clone().uniform()) > SEEDS as usize * 3 / 4);
}

#[test]
fn rolling_restart_stops_each_node_after_the_previous_one_is_back() {
    let swarm = Swarm::of(&[]).extended(0.5, &[FaultKind::Stop]);
    let plans = (0..SEEDS).map(|seed| draw(&swarm, seed));
    let rolling = Vec::from_iter(plans.filter(|episodes| episodes.len() > 1));
    assert!(!rolling.is_empty());
    for episodes in rolling {
        let nodes = BTreeSet::from_iter(episodes.iter().flat_map(|episode| episode.target.nodes()));
        assert_eq!((nodes.len(), episodes.len()), (5, 5));
        for pair in episodes.windows(2) {
            let (Start::At(first), Start::At(second)) = (&pair[0].start, &pair[1].start) else {
                panic!("{pair:?}");
            };
            assert!(*first + pair[0].duration.unwrap() <= *second, "{pair:?}");
        }
    }
}

#[test]
fn each_episode_of_a_chain_waits_for_the_events_of_the_previous_one() {
    let swarm = everything().calm(1.0).chains(0.5);
    let swarm = swarm.on_events(0.0, ["store.led", "disk.sync"]);
    let mut lens = BTreeSet::new();
    for seed in 0..SEEDS {
        let episodes = draw_valid(&swarm, seed);
        lens.insert(episodes.len());
        let mut before = Vec::new();
        for episode in &episodes {
            let Start::On { event, .. } = &episode.start else {
                panic!("{episode:?}");
            };
            let (events, _) = event.events().unwrap();
            assert_eq!(events[..events.len() - 1], before);
            before = events;
        }
    }
    assert_eq!(Vec::from_iter(lens), [0, 2, 3, 4]);
}

#[test]
fn aimed_episodes_are_the_same_however_many_others_there_are() {
    let swarm = Swarm::of(&[FaultKind::Crash]).uniform().aimed(30.0);
    let aimed = |intensity, seed| {
        let mut episodes = draw(&swarm.clone().intensity(intensity), seed);
        episodes.retain(|episode| Aim::of(&episode.start).is_some());
        episodes
    };
    for seed in 0..10 {
        assert_eq!(aimed(1_000.0, seed), aimed(1.0, seed));
    }
}

#[test]
fn default_for_processes_leaves_even_seeds_without_aimed_episodes() {
    let swarm = everything();
    for seed in 0..10 {
        let average = if seed % 2 == 0 { 0.0 } else { 6.0 };
        let expected = draw(&swarm.clone().aimed(average), seed);
        assert_eq!(draw(&swarm.clone().for_processes(), seed), expected);
    }
}

#[test]
fn default_faults_at_steps_stay_within_the_intensity_and_the_window() {
    let last = Duration::from_secs(3);
    let swarm = Swarm::of(&[FaultKind::Crash, FaultKind::Pause]).intensity(1.0);
    let swarm = swarm.between(last / 3, last).lengths(last / 3, last);
    let mut hangs = 0;
    for seed in 0..200 {
        let episodes = swarm.draw_for_test(seed, &Topology::new(1));
        assert!(episodes.len() <= 2, "{episodes:?}");
        for timing in episodes.iter().filter_map(|episode| episode.start.timing()) {
            assert!(timing.window.end + timing.delay <= last);
            hangs += 1;
        }
    }
    assert!(hangs > 0);
}

#[test]
fn some_faults_at_steps_can_hit_the_first_boot() {
    let swarm = Swarm::of(&[FaultKind::Crash]).on_steps(1.0);
    let episodes = (0..40).flat_map(|seed| draw(&swarm, seed));
    let mut aims = episodes.filter_map(|episode| Aim::of(&episode.start));
    assert!(aims.any(|aim| aim.window.start.is_zero()));
}
