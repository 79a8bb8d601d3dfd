//! A compact encoding of events that stores repeated text only once.

use serde::Serialize;
use steadfast::collections::SortedMap;

use crate::trace::render::{Domain, Marks, Options, domain};
use crate::trace::{NetEvent, Record, TraceEvent};
use crate::view::describe::Describer;

/// The placeholder for a number in a template. It never occurs in event text.
const NUMBER: char = '\u{1}';

/// Maximum number of digits that JavaScript is certain to represent exactly.
const DIGITS_MAX: usize = 15;

/// The events in columnar form.
#[derive(Debug, Default, Serialize)]
pub(super) struct Events {
    /// Ranges of consecutive records, as first index and length.
    records: Vec<(u64, u64)>,
    /// Nanoseconds since the previous event.
    times: Vec<u64>,
    /// Index into `places`.
    at: Vec<usize>,
    /// Index into `templates`.
    #[serde(rename = "said")]
    template: Vec<usize>,
    /// The numbers extracted from all events, concatenated.
    numbers: Vec<u64>,
    /// Nodes with their incarnations.
    places: Vec<String>,
    /// Text templates and their domains. Names are delimited by marks, and numbers are
    /// replaced by placeholders.
    #[serde(rename = "sentences")]
    templates: Vec<(&'static str, String)>,
}

/// Lookup tables for deduplicating places and templates.
#[derive(Default)]
struct Interned {
    places: SortedMap<String, usize>,
    templates: SortedMap<(Domain, String), usize>,
}

impl Events {
    /// Encodes the records at the given positions. The other records are only used to
    /// resolve names.
    pub(super) fn new(records: &[Record], positions: &[usize]) -> Self {
        let mut events = Self::default();
        let mut interned = Interned::default();
        let mut describer = Describer::new(Options::FULL);
        let mut positions = positions.iter().peekable();
        let mut last = 0;
        for (position, record) in records.iter().enumerate() {
            if positions.next_if_eq(&&position).is_none() {
                describer.learn(record);
                continue;
            }
            events.times.push(record.time - last);
            last = record.time;
            match events.records.last_mut() {
                Some((first, count)) if *first + *count == record.index => *count += 1,
                _ => events.records.push((record.index, 1)),
            }
            events.add(record, &mut describer, &mut interned);
        }
        events
    }

    fn add(&mut self, record: &Record, describer: &mut Describer, interned: &mut Interned) {
        let text = describer.marked(record);
        let template = self.extract_numbers(without_hash(&text, &record.event));
        let domain = domain(&record.event);
        let next = self.templates.len();
        let index = *interned
            .templates
            .entry((domain, template))
            .or_insert_with_key(|(_, template)| {
                self.templates.push((domain.word(), template.clone()));
                next
            });
        self.template.push(index);
        let next = self.places.len();
        let place = describer.place(record);
        let at = *interned.places.entry(place).or_insert_with_key(|place| {
            self.places.push(place.clone());
            next
        });
        self.at.push(at);
    }

    /// Moves the numbers in `text` to `numbers` and returns the remaining template.
    fn extract_numbers(&mut self, text: &str) -> String {
        let mut template = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(start) = rest.find(|char: char| char.is_ascii_digit()) {
            let digits = &rest[start..];
            let length = digits.find(|char: char| !char.is_ascii_digit());
            let length = length.unwrap_or(digits.len());
            let (digits, after) = digits.split_at(length);
            template.push_str(&rest[..start]);
            let is_plain = length <= DIGITS_MAX && (length == 1 || !digits.starts_with('0'));
            match digits.parse() {
                Ok(number) if is_plain => {
                    self.numbers.push(number);
                    template.push(NUMBER);
                }
                _ => template.push_str(digits),
            }
            rest = after;
        }
        template.push_str(rest);
        template
    }
}

/// Removes the payload hash from a message's text. It is of no use to readers and would
/// make every template unique.
fn without_hash<'a>(text: &'a str, event: &TraceEvent) -> &'a str {
    let is_sent = matches!(event, TraceEvent::Net(NetEvent::Sent { .. }));
    let split = text.split_once(", hash ").filter(|_| is_sent);
    split.map_or(text, |(text, _)| text)
}

/// The name delimiters and the number placeholder, for the scripts.
pub(super) const MARKS: [char; 3] = [Marks::NAME_START, Marks::NAME_END, NUMBER];
