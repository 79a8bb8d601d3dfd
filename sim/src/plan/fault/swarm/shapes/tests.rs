//! Tests of shapes.

use std::time::Duration;

use super::*;
use crate::fault::{Aim, Fault, Start};
use crate::plan::definition::Plan;

const SECOND: Duration = Duration::from_secs(1);

fn shaped(swarm: &Swarm, nodes: u32, servers: u32, seed: u64) -> Vec<Episode> {
    match Shapes::new(swarm, &Topology::new(nodes), servers).turn(seed) {
        Turn::Shaped(episodes) => episodes,
        Turn::Mixed(_) => Vec::new(),
    }
}

#[test]
fn shapes_stay_within_the_window_lengths_and_nodes_of_their_swarm() {
    let all = Swarm::of(FaultKind::MESSAGES)
        .and(FaultKind::NODES)
        .and(FaultKind::CLOCKS)
        .and(FaultKind::DISKS)
        .extended(1.0, FaultKind::OTHERS)
        .lengths(SECOND / 2, SECOND)
        .for_processes();
    for (nodes, last) in [(1, 9), (2, 1), (3, 2), (4, 9), (7, 60)] {
        let swarm = all
            .clone()
            .between(SECOND, SECOND * last)
            .nodes((2..6).map(NodeId));
        let mut plan = Plan::new("shapes", 0, nodes);
        plan.episodes
            .extend((0..CYCLE).flat_map(|seed| shaped(&swarm, nodes, nodes, seed)));
        assert_eq!(plan.validate(), Ok(()));
        assert_eq!(plan.episodes.is_empty(), nodes == 1);
        for episode in plan.episodes {
            let start = match episode.start {
                Start::At(at) => at,
                Start::On { .. } => Aim::of(&episode.start).unwrap().window.end,
            };
            assert!((SECOND..=SECOND * last).contains(&start), "{episode:?}");
            assert!((SECOND / 2..=SECOND).contains(&episode.duration.unwrap()));
            assert!(!episode.target.needs_traffic());
            assert!(!episode.target.covers_link(NodeId(1), NodeId(7)));
            assert!(episode.is_on_links() || !episode.target.covers_node(NodeId(1)));
        }
    }
}

#[test]
fn split_separates_each_server_once_and_spares_the_clients() {
    for servers in 3..=7 {
        let mut separated = Vec::new();
        let mut healed = Duration::ZERO;
        for episode in shaped(&Swarm::of(&[FaultKind::Cut]), servers + 1, servers, 3) {
            let (Target::Between { left, right }, Start::At(at)) = (episode.target, episode.start)
            else {
                panic!("not a timed split");
            };
            assert!(at > healed && left.len() <= right.len());
            assert_eq!(left.len() + right.len(), servers as usize);
            healed = at + episode.duration.unwrap();
            separated.extend(left);
        }
        separated.sort();
        assert!(Topology::new(servers).ids().eq(separated));
    }
}

#[test]
fn rewind_keeps_wall_clocks_from_advancing() {
    let episodes = shaped(&Swarm::of(FaultKind::CLOCKS), 3, 3, 8);
    let readings = episodes
        .iter()
        .map(|episode| match (&episode.start, episode.fault) {
            (Start::At(at), Fault::ClockOffset { offset_ms }) => at.as_millis() as i64 + offset_ms,
            other => panic!("not a timed step: {other:?}"),
        });
    assert!(episodes.len() > 1 && readings.rev().is_sorted());
}

#[test]
fn mixed_seeds_are_numbered_without_gaps() {
    let swarm = Swarm::of(FaultKind::NODES);
    for (nodes, count) in [(1, 80), (3, 70)] {
        let shapes = Shapes::new(&swarm, &Topology::new(nodes), nodes);
        let numbers = (0..80).filter_map(|seed| match shapes.turn(seed) {
            Turn::Shaped(_) => None,
            Turn::Mixed(number) => Some(number),
        });
        assert!(numbers.eq(0..count));
    }
}
