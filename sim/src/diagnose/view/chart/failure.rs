//! The cause of a failure and its location in the trace.

use super::rows::{Bar, Group, Point, Row};
use crate::check::linearizability::WitnessPositions;
use crate::diagnose::report::violation_text;
use crate::record::{Outcome, StallBound};
use crate::trace::Record;

/// The failure of a run, prepared for display.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    /// The record to focus on: the one that revealed the failure or, for a non-linearizable
    /// history, the operation that cannot be linearized.
    pub(crate) at: Point,
    /// A short title.
    pub(crate) title: String,
    /// The full failure message.
    pub(crate) detail: String,
    /// The operations of a non-linearizable history that the message lists.
    pub(super) witness: WitnessPositions,
}

impl Failure {
    pub(super) fn new(outcome: &Outcome, records: &[Record]) -> Option<Self> {
        let last = records.last().map_or(Point::START, Point::from_record);
        let (at, title, detail) = match outcome {
            Outcome::Passed => return None,
            Outcome::Violated(violation) => {
                let at = Point {
                    time: violation.time,
                    record: violation.index,
                };
                let (title, detail) = match violation_text(violation) {
                    (Some((checker, invariant)), detail) => {
                        (format!("{} ({checker})", humanize(invariant)), detail)
                    }
                    (None, detail) => {
                        (detail.lines().next().unwrap_or_default().to_owned(), detail)
                    }
                };
                (at, title, detail.to_owned())
            }
            Outcome::Stalled { bound, live } => {
                let live = match live.as_slice() {
                    [] => "no live tasks".to_owned(),
                    live => format!("live tasks:\n{}", live.join("\n")),
                };
                let title = if *bound == StallBound::Safety {
                    "the workload did not finish".to_owned()
                } else {
                    bound.to_string()
                };
                (last, title, live)
            }
            Outcome::Diverged {
                index,
                expected,
                found,
            } => {
                let record = records.iter().find(|record| record.index == *index);
                let detail = format!("expected: {expected}\nfound: {found}");
                let at = record.map_or(last, Point::from_record);
                (at, "two runs of this plan differ".to_owned(), detail)
            }
            Outcome::Panicked { text, place } => {
                let place = place.as_deref().unwrap_or("an unknown location");
                (last, format!("panicked at {place}"), text.clone())
            }
        };
        let witness = WitnessPositions::parse(&detail);
        let completed = witness.culprit.and_then(|culprit| culprit.completed);
        let at = records
            .iter()
            .find(|record| Some(record.index) == completed)
            .map_or(at, Point::from_record);
        Some(Self {
            at,
            title,
            detail,
            witness,
        })
    }

    /// Returns `true` if the failure message refers to `bar`.
    ///
    /// The message may be the free text of a user's checker or workload, so this searches it for the
    /// bar's name. A false match only highlights another bar.
    pub(super) fn mentions(&self, row: &Row, bar: &Bar) -> bool {
        match row.group {
            Group::Processes => self.detail.contains(&bar.text),
            Group::Leaders | Group::Locks | Group::Names => {
                // A row's name may start with its kind or its registry, as in `log main`.
                let name = row.path.last().and_then(|name| name.split(' ').next_back());
                let is_named = name.is_some_and(|name| has_word(&self.detail, name));
                let is_held = bar.from <= self.at && bar.to.is_none_or(|to| to >= self.at);
                is_named && is_held
            }
            Group::Phases | Group::Faults | Group::Nodes | Group::Clients => false,
        }
    }
}

/// Replaces the underscores in an invariant name, such as `a_name_has_one_holder`, with
/// spaces.
fn humanize(invariant: &str) -> String {
    invariant.replace('_', " ")
}

fn has_word(text: &str, name: &str) -> bool {
    let is_part = |char: char| char.is_alphanumeric() || char == '_';
    text.match_indices(name).any(|(start, _)| {
        let before = text[..start].chars().next_back();
        let after = text[start + name.len()..].chars().next();
        !before.is_some_and(is_part) && !after.is_some_and(is_part)
    })
}
