//! Tests of run coverage.

use std::time::Duration;

use steadfast::runtime::{FileName, NodeId, Storage};

use super::protocol_phase::ProtocolPhase;
use super::run_coverage::RunCoverage;
use super::total::Coverage;
use crate::fault::{Episode, Target, Trigger};
use crate::plan::Plan;
use crate::record::Run;
use crate::run::script;
use crate::trace::fixture::crash_on;

/// Node 1 replaces a file twice and syncs it each time.
fn run(episodes: impl IntoIterator<Item = Episode>) -> Run {
    let script = script().drive(|world| async move {
        let file = FileName::new("copy")?;
        for _ in 0..2 {
            world.sleep(Duration::from_millis(100)).await;
            if let Some(node) = world.node(NodeId(1)) {
                node.runtime().replace(&file, b"text").await?;
                node.runtime().sync(&file).await?;
            }
        }
        Ok(())
    });
    let mut plan = Plan::new("script", 1, 2);
    plan.limits.safety = Duration::from_secs(1);
    plan.episodes.extend(episodes);
    script.run(&plan)
}

fn crash(event: &str, count: u32) -> Episode {
    crash_on(Trigger::event(event), count, Target::Node(NodeId(1)), 20)
}

fn struck(run: &Run) -> Vec<ProtocolPhase> {
    let coverage = RunCoverage::of(&run.trace);
    coverage.struck.iter().map(|(_, _, phase)| *phase).collect()
}

#[test]
fn crash_is_attributed_to_the_phase_before_it() {
    let during = run([crash("disk.replace", 1)]);
    assert!(struck(&during).contains(&ProtocolPhase::Replacing));
    let after = run([crash("disk.sync", 1)]);
    assert!(!struck(&after).contains(&ProtocolPhase::Replacing));
    assert!(!struck(&after).is_empty());
}

#[test]
fn total_coverage_lists_uncovered_cells_and_unseen_events() {
    let mut coverage = Coverage::new();
    let mut add = |run: &Run| coverage.add("script", &run.report, &RunCoverage::of(&run.trace));
    add(&run([crash("disk.sync", 2)]));
    let cell = |coverage: &Coverage, phase| {
        let mut cells = coverage.cells().into_iter();
        cells.find(|cell| cell.fault == "crash" && cell.phase == phase)
    };
    let empty = cell(&coverage, ProtocolPhase::Replacing).unwrap();
    assert_eq!(empty.effective, 0);
    assert_eq!(empty.possible_in, ["script"]);
    coverage.add("script", &run([]).report, &RunCoverage::default());
    let filling = run([crash("disk.replace", 2)]);
    coverage.add("script", &filling.report, &RunCoverage::of(&filling.trace));
    let filled = cell(&coverage, ProtocolPhase::Replacing).unwrap();
    assert_eq!(filled.effective, 1);
    let never = cell(&coverage, ProtocolPhase::Electing).unwrap();
    assert!(never.effective == 0 && never.possible_in.is_empty());
    let unseen = coverage.events_never_seen();
    let unseen: Vec<_> = unseen.iter().map(|kind| kind.name()).collect();
    assert!(unseen.contains(&"store.led") && !unseen.contains(&"disk.replace"));
    assert_eq!(coverage.runs(), 3);
}
