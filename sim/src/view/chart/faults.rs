//! Rows for fault episodes: their target, duration and effectiveness.

use std::collections::BTreeMap;

use steadfast::runtime::NodeId;

use super::rows::{At, Bar, Group, Open, Row, Rows, Style};
use crate::fault::{Episode, Target};
use crate::plan::Plan;
use crate::trace::render::{fault_place, fault_strength};
use crate::trace::{FaultEvent, Record, TraceEvent};

const NO_EFFECT: &str = "no effect";

pub(super) fn draw(plan: &Plan, records: &[Record], rows: &mut Rows) {
    let mut open: Open<u32> = Open::new();
    let mut effective = vec![false; plan.episodes.len()];
    let mut waiting: BTreeMap<usize, &Episode> = plan.episodes.iter().enumerate().collect();
    for record in records {
        let TraceEvent::Fault(event) = &record.event else {
            continue;
        };
        let at = At::of(record);
        match event {
            FaultEvent::Armed { .. } => {}
            FaultEvent::Fired {
                episode,
                fault,
                target,
            } => {
                let (word, place) = (fault.word_on(target), fault_place(target));
                waiting.remove(&(*episode as usize));
                let row = row(*episode as usize, word, &place);
                let text = fault_strength(fault).unwrap_or_default();
                let mut bar = Bar::new(at, text).on(nodes(plan, target));
                bar.style = Style::Faint;
                NO_EFFECT.clone_into(&mut bar.end);
                open.begin(rows, *episode, row, bar);
            }
            FaultEvent::Effective { episode } => {
                if let Some(effective) = effective.get_mut(*episode as usize) {
                    *effective = true;
                }
                if let Some(bar) = open.get(episode) {
                    bar.style = Style::Usual;
                    bar.end.clear();
                }
            }
            FaultEvent::Healed { episode, .. } => {
                let over = match effective.get(*episode as usize) {
                    Some(true) => ("", Style::Usual),
                    Some(false) | None => (NO_EFFECT, Style::Faint),
                };
                open.end(rows, episode, at, over.0, over.1);
            }
        }
    }
    open.finish(rows);
    for (number, Episode { fault, target, .. }) in waiting {
        rows.keep(row(number, fault.word_on(target), &fault_place(target)));
    }
}

/// Returns the row of an episode. Episodes that never fired have one, too.
fn row(number: usize, word: &str, place: &str) -> Row {
    Row {
        order: vec![number as u64],
        ..Row::new(Group::Faults, format!("{number} {word} {place}"))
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
