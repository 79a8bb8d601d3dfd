//! Rows for the client operations recorded in [histories](crate::history).

use std::collections::BTreeSet;

use steadfast_base::label::Label;

use super::failure::Failure;
use super::linearization;
use super::rows::{Bar, Completion, Group, OpenBars, Point, Row, Rows, Style};
use crate::history::{Entry, Kind};
use crate::trace::Record;

const UNKNOWN: &str = "outcome unknown";

/// Adds a row for each client, with a bar for each operation. Operations that the failure
/// mentions are highlighted.
pub(super) fn draw(records: &[Record], failure: Option<&Failure>, rows: &mut Rows) {
    let mut open: OpenBars<(Label, Label)> = OpenBars::new();
    let witness = failure
        .map(|failure| failure.witness.clone())
        .unwrap_or_default();
    let culprits: BTreeSet<u64> = witness.culprit.iter().map(|span| span.invoked).collect();
    let ranks = linearization::ranks(records, &culprits);
    for record in records {
        let Some((history, entry)) = record.history_entry() else {
            continue;
        };
        let at = Point::from_record(record);
        let key = (Label::from(history), entry.process.clone());
        let (completion, end) = match entry.kind {
            Kind::Invoke => {
                let name = format!("{} ({history})", entry.process);
                let row = Row {
                    node: record.node,
                    ..Row::new(Group::Clients, name)
                };
                let mut bar = Bar::new(at, call(&entry)).on(Vec::from_iter(record.node));
                UNKNOWN.clone_into(&mut bar.end);
                bar.style = Style::Faint;
                bar.rank = ranks.get(&record.index).copied();
                if witness.contains(record.index) {
                    bar.marked = witness.conflicting.contains(&record.index);
                    bar.rank = witness.ranks.get(&record.index).copied();
                }
                open.begin(rows, key, row, bar);
                continue;
            }
            Kind::Ok if entry.value.is_null() => (Completion::Ok, "done".to_owned()),
            Kind::Ok => (Completion::Ok, entry.value.to_string()),
            Kind::Fail => (Completion::Fail, "failed".to_owned()),
            Kind::Info => (Completion::Info, UNKNOWN.to_owned()),
        };
        let Some(bar) = open.get(&key) else {
            continue;
        };
        bar.completion = Some(completion);
        let style = match completion {
            _ if culprits.contains(&bar.from.record) => Style::Wrong,
            Completion::Ok => Style::Normal,
            Completion::Fail | Completion::Info => Style::Faint,
        };
        open.end(rows, &key, at, &end, style);
    }
    open.finish(rows);
}

/// Formats an invocation, such as `write x 3`.
pub(crate) fn call(entry: &Entry) -> String {
    let mut text = entry.op.as_deref().unwrap_or("operation").to_owned();
    if let Some(key) = &entry.key {
        text.push(' ');
        text.push_str(key);
    }
    if !entry.value.is_null() {
        text.push(' ');
        text.push_str(&entry.value.to_string());
    }
    text
}
