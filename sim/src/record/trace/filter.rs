//! Selects records from a trace.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use super::Record;
use super::render::{Domains, Options, Renderer, domain};
use crate::trace::TraceEvent;

/// Maximum number of names that an error lists.
const NAMES_MAX: usize = 12;

/// Selects records by node, time, domain, subject and proximity to a record. A record must
/// match all criteria that are set.
///
/// ```no_run
/// # fn show(records: &[steadfast_sim::trace::Record]) -> Result<(), Box<dyn std::error::Error>> {
/// use steadfast_sim::trace::Filter;
///
/// let filter = Filter::new().subject("archive").around(1_223, 20);
/// for position in filter.select(records)? {
///     let record = &records[position];
///     // …
/// #   let _ = record;
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Default)]
pub struct Filter {
    nodes: Option<BTreeSet<Origin>>,
    time: Option<(u64, u64)>,
    domains: Option<Domains>,
    subjects: Vec<String>,
    around: Option<(u64, usize)>,
}

/// A node, or `None` for events outside any node.
type Origin = Option<NodeId>;

/// The error returned when a filter refers to something that is not in the trace.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FilterError {
    /// The trace has no events on the node.
    #[error("no events on {node}; available: {}", known.join(", "))]
    Node {
        /// The requested node.
        node: String,
        /// The nodes that have events.
        known: Vec<String>,
    },
    /// No event concerns the subject.
    #[error("no events for subject {subject:?}; {}", subjects(known, *more))]
    Subject {
        /// The requested subject.
        subject: String,
        /// Names that occur in the trace, most similar first.
        known: Vec<String>,
        /// The number of names that are not listed.
        more: usize,
    },
    /// The trace has no record with this index.
    #[error("no record {record}; the trace has records {first} to {last}")]
    Record {
        /// The requested index.
        record: u64,
        /// The index of the first record.
        first: u64,
        /// The index of the last record.
        last: u64,
    },
    /// The time range is reversed or starts after the last record.
    #[error("no events from {from:?} to {to:?}; the trace ends at {last:?}")]
    Time {
        /// The start of the requested range.
        from: Duration,
        /// The end of the requested range.
        to: Duration,
        /// The time of the last record.
        last: Duration,
    },
}

fn subjects(known: &[String], more: usize) -> String {
    let known: Vec<String> = known.iter().map(|name| format!("{name:?}")).collect();
    match (known.as_slice(), more) {
        ([], _) => "the trace has no subjects".to_owned(),
        (_, 0) => format!("available: {}", known.join(", ")),
        (_, more) => format!("available: {} and {more} more", known.join(", ")),
    }
}

impl Filter {
    /// Creates a filter that matches every record.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a node to match. `None` matches events outside any node.
    #[must_use]
    pub fn node(mut self, node: Option<NodeId>) -> Self {
        self.nodes.get_or_insert_default().insert(node);
        self
    }

    /// Matches records in `from..=to`, measured from the start of the run.
    #[must_use]
    pub fn time(mut self, from: Duration, to: Duration) -> Self {
        let nanoseconds = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        self.time = Some((nanoseconds(from), nanoseconds(to)));
        self
    }

    /// Matches records in the given domains.
    #[must_use]
    pub const fn domains(mut self, domains: Domains) -> Self {
        self.domains = Some(domains);
        self
    }

    /// Adds a subject to match: a process, service, lock, election, name, key or file. Part
    /// of a path also matches: both `app/shop` and `worker` match `app/shop/worker`.
    #[must_use]
    pub fn subject(mut self, name: impl Into<String>) -> Self {
        self.subjects.push(name.into());
        self
    }

    /// Selects the record with index `record`, and up to `context` records on each side of
    /// it that match the other criteria. The record itself is always included.
    #[must_use]
    pub const fn around(mut self, record: u64, context: usize) -> Self {
        self.around = Some((record, context));
        self
    }

    /// Returns the positions of the matching records, in ascending order.
    ///
    /// # Errors
    ///
    /// Returns [`FilterError`] if the filter names a node, subject, time or record that is
    /// not in the trace. It is not an error if the combined criteria match nothing.
    pub fn select(&self, records: &[Record]) -> Result<Vec<usize>, FilterError> {
        self.check(records)?;
        let about = self.about(records)?;
        let is_chosen = |position: &usize| {
            let record = &records[*position];
            self.nodes
                .as_ref()
                .is_none_or(|nodes| nodes.contains(&record.node))
                && self
                    .time
                    .is_none_or(|(from, to)| (from..=to).contains(&record.time))
                && self
                    .domains
                    .is_none_or(|domains| domains.contains(domain(&record.event)))
                && about.as_ref().is_none_or(|about| about[*position])
        };
        let chosen = 0..records.len();
        let Some((number, context)) = self.around else {
            return Ok(chosen.filter(is_chosen).collect());
        };
        let middle = self.position_of(records, number)?;
        let mut before: Vec<usize> = (0..middle).rev().filter(is_chosen).take(context).collect();
        before.reverse();
        let after = (middle + 1..records.len()).filter(is_chosen).take(context);
        Ok(before.into_iter().chain([middle]).chain(after).collect())
    }

    fn check(&self, records: &[Record]) -> Result<(), FilterError> {
        if let Some(nodes) = &self.nodes {
            let known: BTreeSet<Origin> = records.iter().map(|record| record.node).collect();
            if let Some(node) = nodes.difference(&known).next() {
                let node = origin_name(*node);
                let known = known.iter().copied().map(origin_name).collect();
                return Err(FilterError::Node { node, known });
            }
        }
        if let (Some((from, to)), Some(last)) = (self.time, records.last())
            && (from > last.time || from > to)
        {
            return Err(FilterError::Time {
                from: Duration::from_nanos(from),
                to: Duration::from_nanos(to),
                last: Duration::from_nanos(last.time),
            });
        }
        Ok(())
    }

    fn position_of(&self, records: &[Record], number: u64) -> Result<usize, FilterError> {
        let position = records.binary_search_by_key(&number, |record| record.index);
        position.map_err(|_| FilterError::Record {
            record: number,
            first: records.first().map_or(0, |record| record.index),
            last: records.last().map_or(0, |record| record.index),
        })
    }

    /// Returns, for each record, whether it concerns one of the subjects, or `None` if no
    /// subject is set.
    fn about(&self, records: &[Record]) -> Result<Option<Vec<bool>>, FilterError> {
        if self.subjects.is_empty() {
            return Ok(None);
        }
        let mut names = Names::default();
        let mut found = vec![false; self.subjects.len()];
        let mut about = Vec::with_capacity(records.len());
        for record in records {
            let mut is_about = false;
            names.each(record, |name| {
                for (subject, found) in self.subjects.iter().zip(&mut found) {
                    if is_part(subject, name) {
                        *found = true;
                        is_about = true;
                    }
                }
            });
            about.push(is_about);
        }
        let missing = self.subjects.iter().zip(found).find(|(_, found)| !found);
        match missing {
            None => Ok(Some(about)),
            Some((subject, _)) => Err(names.unknown(records, subject)),
        }
    }
}

/// Extracts the names that occur in records.
struct Names {
    renderer: Renderer,
    /// The key of each client's latest invocation, by history and client.
    invoked_keys: BTreeMap<(Label, Label), Label>,
}

impl Default for Names {
    fn default() -> Self {
        Self {
            renderer: Renderer::new(Options::FULL),
            invoked_keys: BTreeMap::new(),
        }
    }
}

impl Names {
    /// Calls `with` for each name in a record.
    fn each(&mut self, record: &Record, mut with: impl FnMut(&str)) {
        if let TraceEvent::Net(_) = &record.event {
            return;
        }
        if let Some((history, entry)) = record.history_entry() {
            with(&entry.process);
            let client = (Label::from(history), entry.process);
            if let Some(key) = entry.key {
                self.invoked_keys.insert(client.clone(), key);
            }
            if let Some(key) = self.invoked_keys.get(&client) {
                with(key);
            }
            return;
        }
        for name in self.renderer.names_in(record) {
            with(&name);
        }
    }

    fn unknown(mut self, records: &[Record], subject: &str) -> FilterError {
        let mut names = BTreeSet::new();
        for record in records {
            self.each(record, |name| {
                if !names.contains(name) {
                    names.insert(name.to_owned());
                }
            });
        }
        FilterError::unknown(subject, names)
    }
}

impl FilterError {
    /// Returns the error for a subject that matches none of `names`.
    pub(super) fn unknown(subject: &str, names: BTreeSet<String>) -> Self {
        let mut known: Vec<String> = names.into_iter().collect();
        known.sort_by_key(|name| Reverse(similarity(subject, name)));
        let more = known.len().saturating_sub(NAMES_MAX);
        known.truncate(NAMES_MAX);
        Self::Subject {
            subject: subject.to_owned(),
            known,
            more,
        }
    }
}

/// Returns the length of the longest common prefix of `subject` and any segment of `name`.
fn similarity(subject: &str, name: &str) -> usize {
    let common = |part: &str| {
        let pairs = subject.chars().zip(part.chars());
        pairs
            .take_while(|(left, right)| left.eq_ignore_ascii_case(right))
            .count()
    };
    name.split(['/', ':']).map(common).max().unwrap_or(0)
}

/// Returns `true` if `part` equals `name` or consists of whole segments of it. A segment
/// starts after `/` or `:`.
pub(super) fn is_part(part: &str, name: &str) -> bool {
    !part.is_empty()
        && name.match_indices(part).any(|(start, _)| {
            let before = name[..start].chars().next_back();
            let after = name[start + part.len()..].chars().next();
            matches!(before, None | Some('/' | ':')) && matches!(after, None | Some('/'))
        })
}

fn origin_name(position: Origin) -> String {
    position.map_or_else(|| "world".to_owned(), |node| node.to_string())
}

#[cfg(test)]
mod tests {
    use steadfast::event::{CounterEvent, Event, ProcessEvent};

    use super::*;
    use crate::trace::NodeEvent;
    use crate::trace::fixture::{note, pid, spawned, trace};
    use crate::trace::render::Domain;

    fn records() -> Vec<Record> {
        let refused = |counter: &str| {
            TraceEvent::Core(Event::Coordination(
                steadfast::event::CoordinationEvent::Counter(CounterEvent::Refused {
                    counter: counter.into(),
                    why: "app".into(),
                }),
            ))
        };

        let discarded = ProcessEvent::MessageDiscarded {
            process: pid(1, 2),
            discarded: 1,
        };
        let events = [
            (1, spawned(1, None, "app")),
            (1, spawned(2, None, "app/shop/worker")),
            (2, refused("visits")),
            (1, TraceEvent::Core(Event::Process(discarded))),
            (
                0,
                note(r#"history kv {"process":"c","type":"invoke","op":"read","key":"x/1"}"#),
            ),
            (0, note(r#"history kv {"process":"c","type":"ok"}"#)),
            (2, TraceEvent::Node(NodeEvent::Paused)),
        ];
        let mut records = trace(1_000_000, events);
        records.iter_mut().for_each(|record| record.index += 100);
        records
    }

    fn chosen(filter: &Filter) -> Vec<usize> {
        filter.select(&records()).unwrap()
    }

    #[test]
    fn record_must_match_all_criteria() {
        let ms = Duration::from_millis;
        assert_eq!(chosen(&Filter::new()), [0, 1, 2, 3, 4, 5, 6]);
        let first = Filter::new().node(Some(NodeId(1)));
        assert_eq!(chosen(&first), [0, 1, 3]);
        assert_eq!(chosen(&first.clone().node(None)), [0, 1, 3, 4, 5]);
        assert_eq!(chosen(&first.clone().time(ms(1), ms(3))), [1, 3]);
        let domains = Domains::NONE.with(Domain::Coordination).with(Domain::Node);
        assert_eq!(chosen(&Filter::new().domains(domains)), [2, 6]);
        assert!(chosen(&first.domains(domains)).is_empty());
    }

    #[test]
    fn subject_matches_whole_name_segments_but_not_free_text() {
        let about = |name: &str| chosen(&Filter::new().subject(name));
        assert_eq!(about("app"), [0, 1, 3]);
        assert_eq!(about("shop/worker"), [1, 3]);
        assert_eq!(about("visits"), [2]);
        // A completion concerns the key of its invocation.
        assert_eq!(about("x/1"), [4, 5]);
        assert_eq!(
            chosen(&Filter::new().subject("c").subject("visits")),
            [2, 4, 5]
        );
    }

    #[test]
    fn context_counts_only_matching_records() {
        assert_eq!(chosen(&Filter::new().around(102, 1)), [1, 2, 3]);
        let workers = Filter::new().subject("worker").around(102, 1);
        assert_eq!(chosen(&workers), [1, 2, 3]);
        assert_eq!(chosen(&Filter::new().around(106, 2)), [4, 5, 6]);
    }

    #[test]
    fn error_lists_the_available_values() {
        let error = |filter: Filter| filter.select(&records()).unwrap_err().to_string();
        let errors = [
            error(Filter::new().node(Some(NodeId(9)))),
            error(Filter::new().subject("work")),
            error(Filter::new().around(7, 3)),
            error(Filter::new().time(Duration::from_secs(2), Duration::from_secs(3))),
        ];
        insta::assert_snapshot!(errors.join("\n"), @r#"
        no events on n9; available: world, n1, n2
        no events for subject "work"; available: "app/shop/worker", "app", "c", "visits", "x/1"
        no record 7; the trace has records 100 to 106
        no events from 2s to 3s; the trace ends at 6ms
        "#);
    }
}
