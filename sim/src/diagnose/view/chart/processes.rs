//! The process tree: one row per path and node, and one bar per process.

use std::collections::BTreeMap;

use steadfast_base::event::{Event, ProcessEvent};
use steadfast_base::runtime::NodeId;
use steadfast_base::types::ProcessId;

use super::rows::{Bar, Group, OpenBars, Point, Row, Rows, Style};
use crate::trace::{NodeEvent, Record, TraceEvent};

pub(super) fn draw(records: &[Record], rows: &mut Rows) {
    let mut open: OpenBars<ProcessId> = OpenBars::new();
    let mut tree = Tree::default();
    for record in records {
        let at = Point::from_record(record);
        match &record.event {
            TraceEvent::Core(Event::Process(ProcessEvent::Spawned {
                process,
                parent,
                path,
            })) => {
                let row = tree.add(*process, *parent, path, at);
                let bar = Bar::new(at, process.to_string()).on([process.node]);
                open.begin(rows, *process, row, bar);
            }
            TraceEvent::Core(Event::Process(ProcessEvent::Exited { process, reason })) => {
                let style = if reason.is_abnormal() {
                    Style::Bad
                } else {
                    Style::Normal
                };
                open.end(rows, process, at, &reason.to_string(), style);
            }
            TraceEvent::Node(NodeEvent::Crashed { incarnation, .. }) => {
                open.end_all(rows, at, "its node crashed", Style::Bad, |process| {
                    Some(process.node) == record.node && process.incarnation == *incarnation
                });
            }
            TraceEvent::Core(_)
            | TraceEvent::Run(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => {}
        }
    }
    open.finish(rows);
}

/// Assigns rows to processes. A restarted process reuses the row of its path.
#[derive(Default)]
struct Tree {
    rows: BTreeMap<ProcessId, Row>,
    /// The record index of the first process with each path.
    first: BTreeMap<(NodeId, Vec<String>), u64>,
}

impl Tree {
    fn add(&mut self, process: ProcessId, parent: Option<ProcessId>, path: &str, at: Point) -> Row {
        let parent_row = parent.and_then(|parent| self.rows.get(&parent));
        let (mut order, mut names) = parent_row.map_or_else(Default::default, |parent_row| {
            (parent_row.order.clone(), parent_row.path.clone())
        });
        // A name may contain a slash, so strip the parent's path instead of splitting.
        let start = format!("{}/", names.join("/"));
        names.push(path.strip_prefix(&start).unwrap_or(path).to_owned());
        let first = self.first.entry((process.node, names.clone()));
        order.push(*first.or_insert(at.record));
        let row = Row {
            group: Group::Processes,
            node: Some(process.node),
            order,
            path: names,
        };
        self.rows.insert(process, row.clone());
        row
    }
}
