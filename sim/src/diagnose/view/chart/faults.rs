//! Rows for fault episodes: their target, duration and effectiveness.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::runtime::NodeId;

use super::rows::{Bar, Group, OpenBars, Point, Row, Rows, Style};
use crate::fault::{Episode, Target};
use crate::plan::Plan;
use crate::trace::annotation::ProgramNames;
use crate::trace::render::{describe_parameters, describe_target};
use crate::trace::{FaultEvent, Record, TraceEvent};

const NO_EFFECT: &str = "no effect";

pub(super) fn draw(plan: &Plan, records: &[Record], names: &ProgramNames, rows: &mut Rows) {
    let mut open: OpenBars<u32> = OpenBars::new();
    let mut effective = BTreeSet::new();
    let mut unfired: BTreeMap<usize, &Episode> = plan.episodes.iter().enumerate().collect();
    for record in records {
        let TraceEvent::Fault(event) = &record.event else {
            continue;
        };
        let at = Point::from_record(record);
        match event {
            FaultEvent::Armed { .. } => {}
            FaultEvent::Fired {
                episode,
                fault,
                target,
            } => {
                let word = fault.word_on(target);
                let target_text = describe_target(target, names);
                unfired.remove(&(*episode as usize));
                let row = row(*episode as usize, word, &target_text);
                let text = describe_parameters(fault).unwrap_or_default();
                let mut bar = Bar::new(at, text).on(nodes(plan, target));
                bar.style = Style::Faint;
                NO_EFFECT.clone_into(&mut bar.end);
                open.begin(rows, *episode, row, bar);
            }
            FaultEvent::Effective { episode } => {
                effective.insert(*episode);
                if let Some(bar) = open.get(episode) {
                    bar.style = Style::Normal;
                    bar.end.clear();
                }
            }
            FaultEvent::Healed { episode, .. } => {
                let (end, style) = if effective.contains(episode) {
                    ("", Style::Normal)
                } else {
                    (NO_EFFECT, Style::Faint)
                };
                open.end(rows, episode, at, end, style);
            }
        }
    }
    open.finish(rows);
    for (number, Episode { fault, target, .. }) in unfired {
        rows.keep(row(
            number,
            fault.word_on(target),
            &describe_target(target, names),
        ));
    }
}

/// Returns the row of an episode. Episodes that never fired have one, too.
fn row(number: usize, word: &str, target_text: &str) -> Row {
    Row {
        order: vec![number as u64],
        ..Row::new(Group::Faults, format!("{number} {word} {target_text}"))
    }
}

/// Returns the nodes on whose lanes a fault is shown.
fn nodes(plan: &Plan, target: &Target) -> Vec<NodeId> {
    match target {
        Target::All => plan.topology.ids().collect(),
        Target::Leader
        | Target::Node(_)
        | Target::Link { .. }
        | Target::Between { .. }
        | Target::OneWay { .. } => target.nodes(),
    }
}
