//! Renders the records that led to a failure.

use std::collections::BTreeMap;

use steadfast_base::label::Label;

use super::relevance::{NAMED, Ranked};
use crate::check::builtin::Claims;
use crate::history::{Kind, history_of};
use crate::trace::annotation::ProgramNames;
use crate::trace::render::{Domain, Domains, Options, Renderer, domain, rounded};
use crate::trace::{FaultEvent, Record, RunEvent, TraceEvent};

/// Maximum number of records in an explanation.
const RECORDS_MAX: usize = 64;

/// Maximum number of domains that the summary of omitted records lists.
const DOMAINS_MAX: usize = 4;

/// The start of an event that a program has printed, as the workloads of `steadfast-host` record it.
const PRINTED_EVENT: &str = "history history ";

/// Maximum number of characters of the error in such an event.
const ERROR_MAX: usize = 100;

/// The records that are relevant to a failure, and counts of all other records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explanation {
    /// The relevant records, in trace order.
    shown: Vec<Shown>,
    /// The index of each of them.
    indices: Vec<u64>,
    /// Number of records in the trace, by domain.
    counts: BTreeMap<Domain, u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Shown {
    score: u32,
    domain: Domain,
    line: String,
}

impl Explanation {
    pub(super) fn new(
        records: &[Record],
        mut ranked: Vec<Ranked>,
        remarks: &BTreeMap<usize, String>,
        ids: bool,
        names: &ProgramNames,
    ) -> Self {
        ranked.truncate(RECORDS_MAX);
        ranked.sort_by_key(|ranked| ranked.position);
        let mut ranked = ranked.into_iter().peekable();
        let options = Options {
            ids,
            ..Options::STORY.only(Domains::ALL)
        };
        let mut renderer = Renderer::new(options).quoted().with_programs(names);
        let mut shown = Vec::new();
        let mut indices = Vec::new();
        let mut counts = BTreeMap::new();
        for (position, record) in records.iter().enumerate() {
            let domain = domain(&record.event);
            *counts.entry(domain).or_default() += 1;
            let Some(chosen) = ranked.next_if(|ranked| ranked.position == position) else {
                renderer.learn(record);
                continue;
            };
            let Some(mut line) = line(&mut renderer, record) else {
                continue;
            };
            if let Some(remark) = remarks.get(&position) {
                line.push_str(", ");
                line.push_str(remark);
            }
            indices.push(record.index);
            shown.push(Shown {
                score: chosen.score,
                domain,
                line: format!("{:>6} {line}", record.index),
            });
        }
        Self {
            shown,
            indices,
            counts,
        }
    }

    /// Returns the indices of the relevant records, in ascending order.
    #[must_use]
    pub fn records(&self) -> &[u64] {
        &self.indices
    }

    /// Returns the index and the line of each record, most relevant first, and whether the failure
    /// refers to that record itself.
    pub(crate) fn ranked(&self) -> impl Iterator<Item = (u64, &str, bool)> {
        let mut ranked: Vec<_> = self.indices.iter().zip(&self.shown).collect();
        ranked.sort_by_key(|(_, shown)| std::cmp::Reverse(shown.score));
        ranked
            .into_iter()
            .map(|(index, shown)| (*index, &*shown.line, shown.score >= NAMED / 2))
    }

    /// Returns at most `max` lines: the most relevant records in trace order, each with its
    /// index, followed by a count of the omitted records.
    #[must_use]
    pub fn lines(&self, max: usize) -> Vec<String> {
        let room = max.saturating_sub(1);
        let mut by_score: Vec<usize> = (0..self.shown.len()).collect();
        by_score.sort_by_key(|shown| std::cmp::Reverse(self.shown[*shown].score));
        by_score.truncate(room);
        by_score.sort();
        let mut left = self.counts.clone();
        let mut lines = Vec::with_capacity(by_score.len() + 1);
        for shown in by_score.into_iter().map(|shown| &self.shown[shown]) {
            if let Some(count) = left.get_mut(&shown.domain) {
                *count -= 1;
            }
            lines.push(shown.line.clone());
        }
        if max > 0 {
            lines.extend(omitted_summary(&left));
        }
        lines
    }
}

/// Renders a record, or returns `None` if it only carries machine-readable data.
pub(crate) fn line(renderer: &mut Renderer, record: &Record) -> Option<String> {
    let Some(text) = record.note() else {
        let mut record = record.clone();
        if let TraceEvent::Fault(FaultEvent::Fired { fault, .. }) = &mut record.event {
            *fault = rounded(*fault);
        }
        return renderer.line(&record);
    };
    if history_of(text).is_none() {
        let is_data = text.contains('{') || text.starts_with(Claims::PREFIX);
        return if is_data { None } else { renderer.line(record) };
    }
    let (history, entry) = record.history_entry()?;
    let description = match entry.kind {
        Kind::Invoke => {
            let words = [entry.op, entry.key].into_iter().flatten();
            let value = (!entry.value.is_null()).then(|| entry.value.to_string().into());
            let words: Vec<Label> = words.chain(value).collect();
            format!("invokes: {}", words.join(" "))
        }
        Kind::Ok if entry.value.is_null() => "receives: ok".to_owned(),
        Kind::Ok => format!("receives: {}", entry.value),
        Kind::Fail => format!(
            "receives: failure{}",
            printed_error(text).unwrap_or_default()
        ),
        Kind::Info => format!(
            "receives: no response{}",
            printed_error(text).unwrap_or_default()
        ),
    };
    let plain = Record {
        event: TraceEvent::Run(RunEvent::Note {
            text: format!("{history}: {} {description}", entry.process).into(),
        }),
        ..record.clone()
    };
    renderer.line(&plain)
}

/// Returns the error in an event that a program has printed, in parentheses.
fn printed_error(note: &str) -> Option<String> {
    let event: serde_json::Value = serde_json::from_str(note.strip_prefix(PRINTED_EVENT)?).ok()?;
    let error: String = event["error"].as_str()?.chars().take(ERROR_MAX).collect();
    Some(format!(" ({})", error.replace(char::is_control, " ")))
}

/// Summarizes the omitted records: their total and their most common domains.
fn omitted_summary(left: &BTreeMap<Domain, u64>) -> Option<String> {
    let all: u64 = left.values().sum();
    if all == 0 {
        return None;
    }
    let mut domains: Vec<(u64, Domain)> = left
        .iter()
        .map(|(domain, count)| (*count, *domain))
        .collect();
    domains.sort_by_key(|(count, domain)| (std::cmp::Reverse(*count), *domain));
    let most: Vec<String> = domains
        .iter()
        .filter(|(count, _)| *count > 0)
        .take(DOMAINS_MAX)
        .map(|(count, domain)| format!("{count} {}", domain_label(*domain)))
        .collect();
    Some(format!("… {all} other records: {}", most.join(", ")))
}

/// Returns the label that follows a domain's record count.
const fn domain_label(domain: Domain) -> &'static str {
    match domain {
        Domain::Process => "process",
        Domain::Supervision => "supervision",
        Domain::Boot => "boot",
        Domain::Registry => "registry",
        Domain::Coordination => "coordination",
        Domain::Store => "store",
        Domain::Failure => "failure",
        Domain::Membership => "membership",
        Domain::Run => "run",
        Domain::Node => "node",
        Domain::Task => "task",
        Domain::Net => "network",
        Domain::Disk => "disk",
        Domain::Fault => "fault",
    }
}
