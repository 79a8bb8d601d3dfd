//! Checks that registry query results match a scan of the model.

use std::collections::BTreeSet;

use steadfast::registry::{Metadata, RegistryKey};

use super::query::Asked;
use super::reading::{Reading, Row};
use super::view::View;
use super::views::Views;
use crate::check::framework::wording::listed;
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::Record;

invariants! {
    QUERY_MATCHES_SCAN = "an_answer_is_what_a_scan_finds":
        "a query returns exactly the matching names, in order";
    COUNT_MATCHES_SCAN = "a_count_is_what_a_scan_counts":
        "a count equals the number of matching names";
    TABLES_AGREE = "both_tables_agree": "the names listed for a process are those that it holds";
    VALID_NOTES = "a_reading_can_be_read": "the checker's notes are well-formed";
}

/// Checks the results that workloads note as [`Reading`]s against a scan of the model.
/// Indexes, caches, counts and the per-process table must all agree with that scan.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | a query returns exactly the matching names, in order | a query or lookup returns the wrong registrations, or the wrong order | `an_answer_is_what_a_scan_finds` |
/// | a count equals the number of matching names | a count differs from the number of registrations | `a_count_is_what_a_scan_counts` |
/// | the names listed for a process are those that it holds | the keys returned for a process differ from its registrations | `both_tables_agree` |
/// | the checker's notes are well-formed | a note has the prefix of a reading but is malformed | `a_reading_can_be_read` |
///
/// Memory is bounded by the number of visible registrations.
#[derive(Default)]
pub struct Answers {
    views: Views,
}

impl Answers {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            views: Views::new(),
        }
    }

    fn reading(&self, record: &Record, reading: &Reading, findings: &mut Findings) {
        let empty = View::default();
        let view = |registry| {
            let node = record.node;
            let view = node.and_then(|node| self.views.view(node, registry));
            view.unwrap_or(&empty)
        };
        match reading {
            Reading::Rows {
                registry,
                scope,
                asked,
                rows,
            } => {
                let expected = scan(view(registry), scope, asked);
                if *rows != expected {
                    let rows = list(rows);
                    let expected = list(&expected);
                    let detail = format!(
                        "{} returns {rows}, not {expected}",
                        describe_query(scope, asked)
                    );
                    findings.violated(QUERY_MATCHES_SCAN, detail);
                }
            }
            Reading::Count {
                registry,
                scope,
                asked,
                count,
            } => {
                let expected = scan(view(registry), scope, asked).len();
                if *count != expected {
                    let detail = format!(
                        "{} counts {count}, not {expected}",
                        describe_query(scope, asked)
                    );
                    findings.violated(COUNT_MATCHES_SCAN, detail);
                }
            }
            Reading::Keys {
                registry,
                process,
                keys,
            } => {
                let expected = view(registry).keys_of(*process);
                if *keys != expected {
                    let text = |keys: &[RegistryKey]| {
                        let keys: Vec<_> = keys.iter().map(RegistryKey::to_string).collect();
                        format!("[{}]", keys.join(", "))
                    };
                    let keys = text(keys);
                    let expected = text(&expected);
                    let detail = format!("{process} holds {keys}, not {expected}");
                    findings.violated(TABLES_AGREE, detail);
                }
            }
            Reading::Snapshot { .. }
            | Reading::Heard { .. }
            | Reading::Quiet { .. }
            | Reading::Ended { .. }
            | Reading::Wants { .. }
            | Reading::Leaves { .. } => {}
        }
    }
}

impl Checker for Answers {
    checker_metadata!(name: "registry_answers", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        self.views.observe(record);
        match findings.fact_or(record, Reading::parse) {
            Some(Ok(reading)) => self.reading(record, &reading, findings),
            Some(Err(error)) => findings.violated(VALID_NOTES, error),
            None => {}
        }
    }
}

/// Evaluates a query on a view. Sorts by name, process and join order, then applies the
/// limit.
pub(super) fn scan(view: &View, scope: &str, asked: &Asked) -> Vec<Row> {
    let mut rows: Vec<_> = view
        .scope(scope)
        .filter(|(key, held)| asked.means(key, held.process, &held.metadata))
        .map(|(key, held)| Row {
            name: key.name.clone(),
            process: held.process,
            metadata: held.metadata.clone(),
        })
        .collect();
    // The sort is stable, so the joins of one process keep their order.
    rows.sort_by(|one, other| (&one.name, one.process).cmp(&(&other.name, other.process)));
    rows.truncate(asked.limit.unwrap_or(usize::MAX));
    rows
}

pub(super) fn list(rows: &[Row]) -> String {
    const NAMED_MAX: usize = 6;
    let more = rows.len().saturating_sub(NAMED_MAX);
    let mut texts: Vec<_> = rows.iter().take(NAMED_MAX).map(row).collect();
    if more > 0 {
        texts.push(format!("{more} more"));
    }
    // Include a count, or results that differ only after the cutoff would look the same.
    let distinct: BTreeSet<_> = rows.iter().map(|row| (&row.name, row.process)).collect();
    format!("{} [{}]", distinct.len(), texts.join(", "))
}

fn row(row: &Row) -> String {
    let Row {
        name,
        process,
        metadata,
    } = row;
    if *metadata == Metadata::new() {
        format!("{name} {process}")
    } else {
        format!("{name} {process} {metadata}")
    }
}

fn describe_query(scope: &str, query: &Asked) -> String {
    let Asked { name, prefix, .. } = query;
    let filters = [
        name.as_ref().map(|name| format!("name {name}")),
        prefix.as_ref().map(|prefix| format!("prefix {prefix}")),
        query.process.map(|process| format!("process {process}")),
        query.limit.map(|limit| format!("limit {limit}")),
    ];
    let fields = query.fields.iter().map(|(name, _)| format!("field {name}"));
    let filters = listed(filters.into_iter().flatten().chain(fields));
    format!("the query of {scope} (filters: {filters})")
}
