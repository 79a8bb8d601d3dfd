//! The data that the page's scripts read.

use std::io::{self, Write};

use serde::Serialize;
use serde_json::Serializer;
use serde_json::ser::Formatter;
use steadfast_base::runtime::NodeId;

use super::EVENTS_MAX;
use super::census::Census;
use super::events::{Events, MARKS};
use super::lanes::Lanes;
use crate::diagnose::timeline::{Entry, Timeline, cause_time, relevant_entries};
use crate::report::describe_run;
use crate::trace::Record;
use crate::trace::render::{Domain, domain};
use crate::view::chart::{Bar, Chart, Delivery, Group, Row};
use crate::view::diagram::Diagram;

/// The maximum number of events that are marked as related to the failure.
const RELATED_MAX: usize = 48;

/// The data that is embedded in the page.
#[derive(Serialize)]
pub(super) struct Page<'a> {
    scenario: &'a str,
    seed: u64,
    outcome: &'static str,
    failure: Option<Failure<'a>>,
    plan: String,
    lanes: Lanes,
    /// Whether the events include those of the programs.
    has_programs: bool,
    /// The time of the last record.
    end: u64,
    marks: [char; 3],
    events: Events,
    /// The events that led to the failure.
    why: Vec<usize>,
    /// Number of events omitted because of the page's size limit.
    left_out: usize,
    /// Whether a filter selected only part of the run.
    selected: bool,
    messages: Vec<EncodedMessage>,
    groups: Vec<(Group, &'static str)>,
    rows: Vec<PageRow<'a>>,
    census: Option<Census<'a>>,
}

#[derive(Serialize)]
struct Failure<'a> {
    time: u64,
    /// The time of its cause, if it is about a task, which is reported later.
    cause: Option<u64>,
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

struct PageBar<'a> {
    bar: &'a Bar,
    /// A remark that follows the bar's end label.
    remark: &'static str,
}

/// Writes an array without field names, because there are many bars. The scripts depend on its order.
impl Serialize for PageBar<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let bar = self.bar;
        let fields = (
            bar.from.time,
            bar.from.record,
            bar.to.map(|to| to.time),
            bar.to.map(|to| to.record),
            &bar.text,
            format!("{}{}", bar.end, self.remark),
            bar.style,
            &bar.nodes,
            u8::from(bar.marked),
            bar.rank,
            bar.completion,
        );
        fields.serialize(serializer)
    }
}

impl<'a> Page<'a> {
    pub(super) fn new(diagram: &Diagram<'a>, timeline: &Timeline<'_>, chart: &'a Chart) -> Self {
        let plan = diagram.plan;
        // A diagram with a selection has no annotations, so its records are the entries.
        let mut positions = diagram
            .selected
            .clone()
            .unwrap_or_else(|| (0..timeline.entries.len()).collect());
        let why = match chart.failure {
            Some(_) => relevant_entries(timeline, diagram.outcome, RELATED_MAX),
            None => Vec::new(),
        };
        let left_out = omit_traffic(&mut positions, EVENTS_MAX, &timeline.entries, chart);
        let index_of = |position: &usize| positions.binary_search(position).ok();
        let lanes = Lanes::new(plan, timeline);
        let shows_duration = u128::from(chart.focus().time) <= plan.limits.safety.as_nanos();
        Self {
            scenario: &plan.scenario,
            seed: plan.seed,
            outcome: diagram.outcome.word(),
            failure: chart.failure.as_ref().map(|failure| Failure {
                time: failure.at.time,
                cause: cause_time(timeline),
                record: failure.at.record,
                title: &failure.title,
                detail: &failure.detail,
            }),
            plan: describe_run(plan, &timeline.names, shows_duration),
            end: chart.end.time,
            marks: MARKS,
            messages: messages(chart, timeline, &positions),
            events: Events::new(timeline, &lanes, &positions),
            lanes,
            has_programs: !timeline.annotations.is_empty(),
            why: why.iter().filter_map(index_of).collect(),
            left_out,
            selected: diagram.selected.is_some(),
            groups: Group::ALL.map(|group| (group, group.title())).to_vec(),
            rows: chart
                .rows
                .iter()
                .map(|(row, bars)| page_row(row, bars, timeline))
                .collect(),
            census: Census::new(diagram.records, diagram.annotations),
        }
    }

    /// Writes the data as JSON that is safe to embed in an HTML element.
    pub(super) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut serializer = Serializer::with_formatter(out, WithinHtml);
        self.serialize(&mut serializer).map_err(io::Error::from)
    }
}

fn page_row<'a>(row: &'a Row, bars: &'a [Bar], timeline: &Timeline<'_>) -> PageRow<'a> {
    let bar = |bar: &'a Bar| {
        let end = bar.to.filter(|_| row.group == Group::Nodes);
        let remark = end.map_or("", |end| timeline.record_remark(end.record));
        PageBar { bar, remark }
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
    entries: &[Entry<'_>],
    chart: &Chart,
) -> usize {
    let too_many = positions.len().saturating_sub(max);
    if too_many == 0 {
        return 0;
    }
    let focus = chart.focus();
    let mut distances: Vec<u64> = positions
        .iter()
        .map(|position| entries[*position])
        .filter(|entry| is_detail(*entry))
        .map(|entry| entry.index().abs_diff(focus.record))
        .collect();
    distances.sort_by(|left, right| right.cmp(left));
    let too_far = distances.get(too_many - 1).copied().unwrap_or(0);
    let before = positions.len();
    positions.retain(|position| {
        let entry = entries[*position];
        !is_detail(entry) || entry.index().abs_diff(focus.record) < too_far
    });
    before - positions.len()
}

fn is_detail(entry: Entry<'_>) -> bool {
    match entry {
        Entry::Record(record) => is_traffic(record),
        Entry::Annotation(annotation) => annotation.event.is_detail(),
    }
}

pub(crate) fn is_traffic(record: &Record) -> bool {
    matches!(
        domain(&record.event),
        Domain::Net | Domain::Task | Domain::Disk
    )
}

/// A message as the page's script reads it, an array of three elements: the position of its send
/// event relative to the previous message's, the offset from there to its end event, and its
/// delivery status.
type EncodedMessage = (i64, u64, &'static str);

/// Encodes the messages whose send and end events are both on the page.
fn messages(chart: &Chart, timeline: &Timeline<'_>, positions: &[usize]) -> Vec<EncodedMessage> {
    let entry = |record: usize| timeline.position(timeline.records[record].index);
    let recorded = chart.messages.iter().filter_map(|message| {
        Some((
            entry(message.sent)?,
            entry(message.ended)?,
            message.delivery,
        ))
    });
    // The records contain only the packets between nodes.
    let is_client = |position: usize| match timeline.entries[position] {
        Entry::Annotation(annotation) => annotation.source.node.is_none(),
        Entry::Record(_) => false,
    };
    let of_clients = timeline
        .reads
        .iter()
        .filter(|(write, read)| is_client(**write) || is_client(**read))
        .map(|(write, read)| (*write, *read, Delivery::Delivered));
    let mut encoded = Vec::new();
    let mut previous = 0_i64;
    for (sent, ended, status) in recorded.chain(of_clients) {
        let (Ok(sent), Ok(ended)) = (
            positions.binary_search(&sent),
            positions.binary_search(&ended),
        ) else {
            continue;
        };
        encoded.push((
            sent as i64 - previous,
            (ended - sent) as u64,
            delivery(status),
        ));
        previous = sent as i64;
    }
    encoded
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
