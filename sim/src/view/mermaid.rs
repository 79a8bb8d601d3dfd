//! Renders a run as a Mermaid sequence diagram.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use steadfast::runtime::NodeId;

use super::chart::{At, Chart, Delivery, Message};
use super::describe::Words;
use super::diagram::Diagram;
use crate::explain::explain;
use crate::outcome::Outcome;
use crate::plan::Plan;
use crate::trace::Record;
use crate::trace::render::Options;
use crate::trace::{NetEvent, TraceEvent};

/// Maximum number of notes and arrows. A larger diagram is unreadable in an issue.
const LINES_MAX: usize = 40;

/// Maximum number of messages traced back from the failure.
const MESSAGES_MAX: usize = 5;

/// Maximum length of a label. Longer text is truncated.
const CHARS_MAX: usize = 160;

/// Approximate number of characters per line of a note.
const LINE_CHARS: usize = 44;

/// Writes a Mermaid sequence diagram, which issues and pull requests render as an image. It
/// has at most 40 notes and arrows: the events that [`explain`] selects, and the last
/// messages before the failure.
///
/// # Errors
///
/// Returns an error if writing to `out` fails.
pub fn mermaid(
    out: &mut dyn Write,
    plan: &Plan,
    records: &[Record],
    outcome: &Outcome,
) -> io::Result<()> {
    Diagram::new(plan, records, outcome).mermaid(out)
}

pub(super) fn write(out: &mut dyn Write, picture: &Diagram<'_>) -> io::Result<()> {
    let chart = Chart::new(picture.plan, picture.records, picture.outcome);
    let focus = chart
        .failure
        .as_ref()
        .map_or(chart.end, |failure| failure.at);
    let mut places = match &picture.selected {
        Some(places) => places.clone(),
        None => important(picture, &chart, focus),
    };
    // Keep the events closest to the failure.
    let left_out = places.len().saturating_sub(LINES_MAX);
    let after = places.partition_point(|place| picture.records[*place].index <= focus.record);
    places.drain(..left_out.min(after));
    places.truncate(LINES_MAX);
    let diagram = SequenceDiagram {
        records: picture.records,
        arrows: arrows(&chart),
    };
    let lines = diagram.lines(&places);
    let shown: BTreeSet<NodeId> = lines.iter().flat_map(|(nodes, _)| nodes.clone()).collect();
    writeln!(out, "sequenceDiagram")?;
    let all: Vec<NodeId> = match shown.is_empty() {
        true => chart.nodes,
        false => shown.into_iter().collect(),
    };
    all.iter()
        .try_for_each(|node| writeln!(out, "    participant {node}"))?;
    let across = match all.as_slice() {
        [first, .., last] => format!("{first},{last}"),
        [only] => only.to_string(),
        [] => return Ok(()),
    };
    if left_out > 0 {
        writeln!(out, "    Note over {across}: {left_out} events omitted")?;
    }
    for (nodes, line) in &lines {
        let line = if nodes.is_empty() {
            format!("Note over {across}: {line}")
        } else {
            line.clone()
        };
        writeln!(out, "    {line}")?;
    }
    let Some(failure) = &chart.failure else {
        return Ok(());
    };
    let detail = failure.detail.lines().next().unwrap_or_default();
    let said = format!("{}: {}: {detail}", picture.outcome.word(), failure.title);
    writeln!(out, "    Note over {across}: {}", text(&said))
}

/// Returns the messages, keyed by the position of their end record.
fn arrows(chart: &Chart) -> BTreeMap<usize, Message> {
    let messages = chart.messages.iter();
    messages.map(|message| (message.ended, *message)).collect()
}

/// Returns the positions of the records that explain the failure, and of the last messages
/// that led to it.
fn important(picture: &Diagram<'_>, chart: &Chart, focus: At) -> Vec<usize> {
    let records = picture.records;
    let place = |index: &u64| {
        let place = records.binary_search_by_key(index, |record| record.index);
        place.ok()
    };
    let explanation = explain(records, picture.outcome);
    let mut places: BTreeSet<usize> = explanation.records().iter().filter_map(place).collect();
    places.extend(place(&focus.record));
    places.extend(leading_messages(records, chart, focus));
    places.into_iter().collect()
}

/// Follows the chain of messages back from the failure: the last one that its node
/// received, the last one that the sender had received before that, and so on.
fn leading_messages(records: &[Record], chart: &Chart, focus: At) -> Vec<usize> {
    let arrows = arrows(chart);
    let end = records.partition_point(|record| record.index <= focus.record);
    let mut node = records[..end].iter().rev().find_map(|record| record.node);
    let mut before = end;
    let mut places = Vec::new();
    while places.len() < MESSAGES_MAX {
        let arrived = arrows.range(..before).rev().find(|(_, message)| {
            Some(message.id.to) == node
                && !matches!(message.delivery, Delivery::Dropped(_) | Delivery::Refused)
        });
        let Some((ended, message)) = arrived else {
            break;
        };
        places.push(*ended);
        (node, before) = (Some(message.id.from), message.sent);
    }
    places
}

struct SequenceDiagram<'a> {
    records: &'a [Record],
    arrows: BTreeMap<usize, Message>,
}

impl SequenceDiagram<'_> {
    /// Returns a line for each record, with the nodes that it involves. A line without
    /// nodes is a note that spans all of them.
    fn lines(&self, places: &[usize]) -> Vec<(Vec<NodeId>, String)> {
        let mut words = Words::new(Options::STORY);
        let mut places = places.iter().peekable();
        let mut lines = Vec::new();
        for (place, record) in self.records.iter().enumerate() {
            if places.next_if_eq(&&place).is_none() {
                words.learn(record);
                continue;
            }
            if let TraceEvent::Net(event) = &record.event {
                lines.extend(self.arrow(place, event));
                continue;
            }
            let said = words.plain(record);
            let said = text(&format!("{} {said}", seconds(record.time)));
            lines.push(match record.node {
                Some(node) => (vec![node], format!("Note over {node}: {said}")),
                None => (Vec::new(), said),
            });
        }
        lines
    }

    /// Returns the arrow for a message's end record. Send records have no line of their
    /// own.
    fn arrow(&self, place: usize, event: &NetEvent) -> Option<(Vec<NodeId>, String)> {
        let message = self.arrows.get(&place)?;
        if matches!(event, NetEvent::Sent { .. }) {
            return None;
        }
        let id = message.id;
        let (line, delivery) = match message.delivery {
            Delivery::Delivered => ("->>", ""),
            Delivery::Late => ("->>", ", late"),
            Delivery::Duplicate => ("-->>", ", duplicate"),
            Delivery::Dropped(_) => ("-x", ", lost"),
            Delivery::Refused => ("-x", ", refused"),
        };
        let record = &self.records[place];
        let said = text(&format!(
            "{} message {}{delivery}",
            seconds(record.time),
            id.ordinal
        ));
        Some((
            vec![id.from, id.to],
            format!("{}{line}{}: {said}", id.from, id.to),
        ))
    }
}

fn seconds(time: u64) -> String {
    format!("{:.4}s", time as f64 / 1e9)
}

/// Escapes characters that are special to Mermaid or the surrounding Markdown, and wraps
/// the text to a readable width.
fn text(said: &str) -> String {
    let mut text = String::new();
    let mut length = 0;
    for (index, char) in said.chars().enumerate() {
        if index == CHARS_MAX {
            text.push('…');
            break;
        }
        length += 1;
        match char {
            ' ' if length > LINE_CHARS => {
                text.push_str("<br/>");
                length = 0;
            }
            '#' | ';' | '<' | '>' | '&' | '`' | '"' | '%' | '{' | '}' => {
                text.push_str(&format!("#{};", u32::from(char)));
            }
            _ if char.is_control() => text.push(' '),
            _ => text.push(char),
        }
    }
    text
}
