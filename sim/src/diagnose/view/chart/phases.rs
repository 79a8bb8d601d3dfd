//! The row for the phases of a run.

use super::rows::{Bar, Group, Point, Row, Rows, Style};
use crate::trace::render::phase_name;
use crate::trace::{Record, RunEvent, TraceEvent};

pub(super) fn draw(records: &[Record], rows: &mut Rows) {
    let row = || Row::new(Group::Phases, "phase");
    let mut open: Option<Bar> = None;
    for record in records {
        let TraceEvent::Run(event) = &record.event else {
            continue;
        };
        let next = match event {
            RunEvent::PhaseStarted { phase } => {
                Some(Bar::new(Point::from_record(record), phase_name(*phase)))
            }
            RunEvent::Finished => None,
            RunEvent::CoreHealed { .. } | RunEvent::Note { .. } => continue,
        };
        if let Some(mut bar) = open.take() {
            bar.end(Point::from_record(record), "", Style::Normal);
            rows.add(row(), bar);
        }
        open = next;
    }
    if let Some(bar) = open {
        rows.add(row(), bar);
    }
}
