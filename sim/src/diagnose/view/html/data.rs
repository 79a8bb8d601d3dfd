//! The data that the page's scripts read.

use std::io::{self, Write};

use serde::Serialize;
use serde_json::Serializer;
use serde_json::ser::Formatter;
use steadfast::collections::CompactSort;
use steadfast::runtime::NodeId;

use super::EVENTS_MAX;
use super::events::{Events, MARKS};
use crate::explain::explain;
use crate::report::describe_plan;
use crate::trace::Record;
use crate::trace::render::{Domain, domain};
use crate::view::chart::{Bar, Chart, Delivery, Group, Message, Row, Style};
use crate::view::diagram::Diagram;

/// The data that is embedded in the page.
#[derive(Serialize)]
pub(super) struct Page<'a> {
    scenario: &'a str,
    seed: u64,
    outcome: &'static str,
    failure: Option<Failure<'a>>,
    plan: String,
    nodes: Vec<u32>,
    /// The time of the last record.
    end: u64,
    marks: [char; 3],
    events: Events,
    /// The records that led to the failure.
    why: Vec<u64>,
    /// Number of events omitted because of the page's size limit.
    left_out: usize,
    /// Whether a filter selected only part of the run.
    selected: bool,
    /// For each message: the position of its send event relative to the previous message's,
    /// the offset from there to its end event, and its delivery status.
    messages: Vec<(i64, u64, &'static str)>,
    groups: Vec<(Group, &'static str)>,
    rows: Vec<PageRow<'a>>,
}

#[derive(Serialize)]
struct Failure<'a> {
    time: u64,
    record: u64,
    title: &'a str,
    detail: &'a str,
}

#[derive(Serialize)]
struct PageRow<'a> {
    group: Group,
    node: Option<NodeId>,
    path: &'a [String],
    bars: Vec<PageBar<'a>>,
}

/// A bar as a tuple: start time and record, end time and record, label, end label, style,
/// nodes, whether the failure refers to it, and its position in the linearization.
#[derive(Serialize)]
struct PageBar<'a>(
    u64,
    u64,
    Option<u64>,
    Option<u64>,
    &'a str,
    &'a str,
    Style,
    &'a [NodeId],
    u8,
    Option<u64>,
);

impl<'a> Page<'a> {
    pub(super) fn new(diagram: &Diagram<'a>, chart: &'a Chart) -> Self {
        let (plan, records) = (diagram.plan, diagram.records);
        let mut positions = diagram.positions();
        let why = chart
            .failure
            .as_ref()
            .map(|_| explain(records, diagram.outcome));
        let left_out = omit_traffic(&mut positions, EVENTS_MAX, records, chart);
        Self {
            scenario: &plan.scenario,
            seed: plan.seed,
            outcome: diagram.outcome.word(),
            failure: chart.failure.as_ref().map(|failure| Failure {
                time: failure.at.time,
                record: failure.at.record,
                title: &failure.title,
                detail: &failure.detail,
            }),
            plan: describe_plan(plan),
            nodes: chart.nodes.iter().map(|node| node.0).collect(),
            end: chart.end.time,
            marks: MARKS,
            messages: messages(&chart.messages, &positions),
            events: Events::new(records, &positions),
            why: why.map_or_else(Vec::new, |why| why.records().to_vec()),
            left_out,
            selected: diagram.selected.is_some(),
            groups: Group::ALL.map(|group| (group, group.title())).to_vec(),
            rows: chart.rows.iter().map(row).collect(),
        }
    }

    /// Writes the data as JSON that is safe to embed in an HTML element.
    pub(super) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut serializer = Serializer::with_formatter(out, WithinHtml);
        self.serialize(&mut serializer).map_err(io::Error::from)
    }
}

fn row<'a>((row, bars): (&'a Row, &'a [Bar])) -> PageRow<'a> {
    let bar = |bar: &'a Bar| {
        PageBar(
            bar.from.time,
            bar.from.record,
            bar.to.map(|to| to.time),
            bar.to.map(|to| to.record),
            &bar.text,
            &bar.end,
            bar.style,
            &bar.nodes,
            bar.marked.into(),
            bar.rank,
        )
    };
    PageRow {
        group: row.group,
        node: row.node,
        path: &row.path,
        bars: bars.iter().map(bar).collect(),
    }
}

/// Drops message, task and file events to reduce `positions` to `max` entries, starting with
/// those farthest from the failure, or from the end of a passing run. Returns the number
/// dropped.
pub(crate) fn omit_traffic(
    positions: &mut Vec<usize>,
    max: usize,
    records: &[Record],
    chart: &Chart,
) -> usize {
    let too_many = positions.len().saturating_sub(max);
    if too_many == 0 {
        return 0;
    }
    let focus = chart.focus();
    let mut distances: Vec<u64> = positions
        .iter()
        .map(|position| &records[*position])
        .filter(|record| is_traffic(record))
        .map(|record| record.index.abs_diff(focus.record))
        .collect();
    distances.compact_sort_by(|left, right| right.cmp(left));
    let too_far = distances.get(too_many - 1).copied().unwrap_or(0);
    let before = positions.len();
    positions.retain(|position| {
        let record = &records[*position];
        !is_traffic(record) || record.index.abs_diff(focus.record) < too_far
    });
    before - positions.len()
}

pub(crate) fn is_traffic(record: &Record) -> bool {
    matches!(
        domain(&record.event),
        Domain::Net | Domain::Task | Domain::Disk
    )
}

/// Encodes the messages whose send and end events are both on the page.
fn messages(messages: &[Message], positions: &[usize]) -> Vec<(i64, u64, &'static str)> {
    let position = |record: usize| positions.binary_search(&record).ok();
    let mut last = 0_i64;
    let shown = messages.iter().filter_map(|message| {
        let (sent, ended) = (position(message.sent)?, position(message.ended)?);
        let difference = sent as i64 - last;
        last = sent as i64;
        Some((
            difference,
            (ended - sent) as u64,
            delivery(message.delivery),
        ))
    });
    shown.collect()
}

/// Encodes a delivery status in at most one letter, because there are many messages.
const fn delivery(delivery: Delivery) -> &'static str {
    match delivery {
        Delivery::Delivered => "",
        Delivery::Late => "l",
        Delivery::Duplicate => "d",
        Delivery::Dropped(_) => "x",
        Delivery::Refused => "r",
    }
}

/// A JSON formatter that escapes `<`, so that no string can close the enclosing element.
struct WithinHtml;

impl Formatter for WithinHtml {
    fn write_string_fragment<W: ?Sized + Write>(
        &mut self,
        writer: &mut W,
        fragment: &str,
    ) -> io::Result<()> {
        let mut parts = fragment.split('<');
        writer.write_all(parts.next().unwrap_or_default().as_bytes())?;
        parts.try_for_each(|part| {
            writer.write_all(b"\\u003c")?;
            writer.write_all(part.as_bytes())
        })
    }
}
