//! A compact encoding of events that stores repeated text only once.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::trace::render::{Domain, Marks, Options, domain};
use crate::trace::{NetEvent, Record, TraceEvent};
use crate::view::describe::Words;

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
    /// Index into `sentences`.
    said: Vec<usize>,
    /// The numbers extracted from all events, concatenated.
    numbers: Vec<u64>,
    /// Nodes with their incarnations.
    places: Vec<String>,
    /// Text templates and their domains. Names are delimited by marks, and numbers are
    /// replaced by placeholders.
    sentences: Vec<(&'static str, String)>,
}

/// Lookup tables for deduplicating places and templates.
#[derive(Default)]
struct Known {
    places: BTreeMap<String, usize>,
    sentences: BTreeMap<(Domain, String), usize>,
}

impl Events {
    /// Encodes the records at the given positions. The other records are only used to
    /// resolve names.
    pub(super) fn new(records: &[Record], places: &[usize]) -> Self {
        let mut events = Self::default();
        let mut known = Known::default();
        let mut words = Words::new(Options::FULL);
        let mut places = places.iter().peekable();
        let mut last = 0;
        for (place, record) in records.iter().enumerate() {
            if places.next_if_eq(&&place).is_none() {
                words.learn(record);
                continue;
            }
            events.times.push(record.time - last);
            last = record.time;
            match events.records.last_mut() {
                Some((first, count)) if *first + *count == record.index => *count += 1,
                _ => events.records.push((record.index, 1)),
            }
            events.add(record, &mut words, &mut known);
        }
        events
    }

    fn add(&mut self, record: &Record, words: &mut Words, known: &mut Known) {
        let said = words.marked(record);
        let sentence = self.sentence(without_hash(&said, &record.event));
        let domain = domain(&record.event);
        let next = self.sentences.len();
        let said = *known
            .sentences
            .entry((domain, sentence))
            .or_insert_with_key(|(_, sentence)| {
                self.sentences.push((domain.word(), sentence.clone()));
                next
            });
        self.said.push(said);
        let next = self.places.len();
        let place = words.place(record);
        let at = *known.places.entry(place).or_insert_with_key(|place| {
            self.places.push(place.clone());
            next
        });
        self.at.push(at);
    }

    /// Moves the numbers in `words` to `numbers` and returns the remaining template.
    fn sentence(&mut self, words: &str) -> String {
        let mut sentence = String::with_capacity(words.len());
        let mut rest = words;
        while let Some(start) = rest.find(|char: char| char.is_ascii_digit()) {
            let digits = &rest[start..];
            let length = digits.find(|char: char| !char.is_ascii_digit());
            let length = length.unwrap_or(digits.len());
            let (digits, after) = digits.split_at(length);
            sentence.push_str(&rest[..start]);
            let is_plain = length <= DIGITS_MAX && (length == 1 || !digits.starts_with('0'));
            match digits.parse() {
                Ok(number) if is_plain => {
                    self.numbers.push(number);
                    sentence.push(NUMBER);
                }
                _ => sentence.push_str(digits),
            }
            rest = after;
        }
        sentence.push_str(rest);
        sentence
    }
}

/// Removes the payload hash from a message's text. It is of no use to readers and would
/// make every template unique.
fn without_hash<'a>(words: &'a str, event: &TraceEvent) -> &'a str {
    match event {
        TraceEvent::Net(NetEvent::Sent { .. }) => words
            .split_once(", hash ")
            .map_or(words, |(words, _)| words),
        TraceEvent::Core(_)
        | TraceEvent::Run(_)
        | TraceEvent::Node(_)
        | TraceEvent::Task(_)
        | TraceEvent::Net(_)
        | TraceEvent::Disk(_)
        | TraceEvent::Fault(_) => words,
    }
}

/// The name delimiters and the number placeholder, for the scripts.
pub(super) const MARKS: [char; 3] = [Marks::NAME_START, Marks::NAME_END, NUMBER];
