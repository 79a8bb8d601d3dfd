//! A format-independent model of a run: rows of bars, and messages between nodes.
//!
//! `rows` defines rows and bars. `failure`, `linearization` and `messages` compute
//! annotations, and every other file draws one kind of row.

mod failure;
mod faults;
mod holders;
mod linearization;
mod messages;
mod nodes;
mod operations;
mod phases;
mod processes;
mod rows;

use steadfast_base::runtime::NodeId;

pub(super) use failure::Failure;
pub(super) use messages::{Delivery, Message};
pub(super) use operations::call;
pub(super) use rows::{Bar, Group, Point, Row, Rows};

use crate::plan::Plan;
use crate::record::Outcome;
use crate::trace::Record;
use crate::trace::annotation::ProgramNames;

/// The contents of a diagram, except for individual events.
pub(super) struct Chart {
    pub(super) nodes: Vec<NodeId>,
    pub(super) rows: Rows,
    pub(super) messages: Vec<Message>,
    pub(super) failure: Option<Failure>,
    /// The last record.
    pub(super) end: Point,
}

impl Chart {
    pub(super) fn new(plan: &Plan, records: &[Record], outcome: &Outcome) -> Self {
        Self::named(plan, records, outcome, &ProgramNames::default())
    }

    /// Creates a chart whose faults name their hosts.
    pub(super) fn named(
        plan: &Plan,
        records: &[Record],
        outcome: &Outcome,
        names: &ProgramNames,
    ) -> Self {
        let failure = Failure::new(outcome, records);
        let mut rows = Rows::default();
        phases::draw(records, &mut rows);
        faults::draw(plan, records, names, &mut rows);
        nodes::draw(plan, records, &mut rows);
        holders::draw(records, &mut rows);
        operations::draw(records, failure.as_ref(), &mut rows);
        processes::draw(records, &mut rows);
        if let Some(failure) = &failure {
            rows.mark(|row, bar| failure.mentions(row, bar));
        }
        Self {
            nodes: plan.topology.ids().collect(),
            rows,
            messages: messages::collect(plan, records),
            failure,
            end: records.last().map_or(Point::START, Point::from_record),
        }
    }

    /// Returns the point of the failure, or the end of a passing run.
    pub(super) fn focus(&self) -> Point {
        self.failure.as_ref().map_or(self.end, |failure| failure.at)
    }
}
