//! Rows for the node lifecycle: starts, crashes, pauses and stops.

use steadfast_base::runtime::NodeId;

use super::rows::{Bar, Group, OpenBars, Point, Row, Rows, Style};
use crate::plan::Plan;
use crate::trace::{NodeEvent, Record, TraceEvent};

/// Distinguishes an incarnation's bar from a pause within it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Up,
    Paused,
}

pub(super) fn row(node: NodeId) -> Row {
    Row {
        node: Some(node),
        ..Row::new(Group::Nodes, node.to_string())
    }
}

/// Ends the bar of a node's incarnation, and that of its pause if it is paused.
fn end_incarnation(
    open: &mut OpenBars<(NodeId, State)>,
    rows: &mut Rows,
    node: NodeId,
    at: Point,
    text: &str,
    style: Style,
) {
    open.end(rows, &(node, State::Paused), at, text, Style::Faint);
    open.end(rows, &(node, State::Up), at, text, style);
}

/// Adds a row for each node, with a bar for each incarnation and each pause.
pub(super) fn draw(plan: &Plan, records: &[Record], rows: &mut Rows) {
    let mut open: OpenBars<(NodeId, State)> = OpenBars::new();
    for record in records {
        let (Some(node), TraceEvent::Node(event)) = (record.node, &record.event) else {
            continue;
        };
        let at = Point::from_record(record);

        match event {
            NodeEvent::Started { incarnation } => {
                let bar = Bar::new(at, format!("{node}.{incarnation}")).on([node]);
                open.begin(rows, (node, State::Up), row(node), bar);
            }
            NodeEvent::Paused => {
                let mut bar = Bar::new(at, "paused").on([node]);
                bar.style = Style::Faint;
                open.begin(rows, (node, State::Paused), row(node), bar);
            }
            NodeEvent::Resumed => {
                let key = (node, State::Paused);
                open.end(rows, &key, at, "resumed", Style::Faint);
            }
            NodeEvent::Crashed { wiped, .. } => {
                let end = if *wiped {
                    "crashed, disk wiped"
                } else {
                    "crashed"
                };
                end_incarnation(&mut open, rows, node, at, end, Style::Bad);
            }
            NodeEvent::Stopping { .. } => {}
            NodeEvent::Stopped { orderly: true, .. } => {
                end_incarnation(&mut open, rows, node, at, "stopped", Style::Normal);
            }
            NodeEvent::Stopped { orderly: false, .. } => {
                end_incarnation(&mut open, rows, node, at, "stopped forcibly", Style::Bad);
            }
        }
    }
    open.finish(rows);
    // A node that never started has a lane, too.
    for node in plan.topology.ids() {
        rows.keep(row(node));
    }
}
