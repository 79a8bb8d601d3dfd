//! A compact encoding of events that stores repeated text only once.

use std::collections::BTreeMap;

use serde::Serialize;

use super::lanes::Lanes;
use crate::diagnose::timeline::{Entry, Timeline};
use crate::trace::annotation::{Level, ProgramEvent};
use crate::trace::render::{Options, Style, domain};
use crate::trace::{NetEvent, TraceEvent};
use crate::view::describe::Describer;

/// The delimiters of a name in a template, by which the page's scripts highlight it. They never
/// occur in event text.
const NAME_START: char = '\u{2}';
const NAME_END: char = '\u{3}';

/// The style of the templates.
const STYLE: Style<'_> = Style {
    format_name: &|name| format!("{NAME_START}{name}{NAME_END}"),
    ..Style::LABELED
};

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
    /// Hosts, clients, and nodes with their incarnations, each with its lane.
    places: Vec<Place>,
    /// Text templates and their domains. Names are delimited by marks, and numbers are
    /// replaced by placeholders.
    #[serde(rename = "sentences")]
    templates: Vec<Template>,
}

/// Returns the index of `value` in `values`, to which it is added if it is new.
fn intern<T: Ord + Clone>(
    indexes: &mut BTreeMap<T, usize>,
    values: &mut Vec<T>,
    value: T,
) -> usize {
    *indexes.entry(value).or_insert_with_key(|value| {
        values.push(value.clone());
        values.len() - 1
    })
}

/// A name and its lane. The scripts read it as an array.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Place(String, u32);

/// A domain and a text. The scripts read it as an array.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Template(&'static str, String);

/// The indexes of the places and templates so far.
#[derive(Default)]
struct Interned {
    places: BTreeMap<Place, usize>,
    templates: BTreeMap<Template, usize>,
}

impl Events {
    /// Encodes the entries at the given positions. The others are only used to resolve names.
    pub(super) fn new(timeline: &Timeline<'_>, lanes: &Lanes, positions: &[usize]) -> Self {
        let mut events = Self::default();
        let mut interned = Interned::default();
        let mut describer = Describer::new(Options::FULL).with_programs(&timeline.names);
        let mut positions = positions.iter().peekable();
        let mut last = 0;
        for (position, entry) in timeline.entries.iter().enumerate() {
            let is_shown = positions.next_if_eq(&&position).is_some();
            if !is_shown {
                if let Entry::Record(record) = entry {
                    describer.learn(record);
                }
                continue;
            }
            events.times.push(entry.time().saturating_sub(last));
            last = last.max(entry.time());
            match events.records.last_mut() {
                Some((first, count)) if *first + *count == entry.index() => *count += 1,
                _ => events.records.push((entry.index(), 1)),
            }
            let lane = lanes.lane(*entry);
            match entry {
                Entry::Record(record) => {
                    let text = describer.styled(record, STYLE) + timeline.remark(position);
                    let text = without_hash(&text, &record.event);
                    let place = Place(describer.place(record), lane);
                    events.add(place, domain(&record.event).word(), text, &mut interned);
                }
                Entry::Annotation(annotation) => {
                    let remark = timeline.remark(position);
                    let text = format!("{:#}{remark}", annotation.styled(STYLE));
                    let place = Place(annotation.source.name.to_string(), lane);
                    events.add(
                        place,
                        program_domain(&annotation.event),
                        &text,
                        &mut interned,
                    );
                }
            }
        }
        events
    }

    fn add(&mut self, place: Place, domain: &'static str, text: &str, interned: &mut Interned) {
        let template = Template(domain, self.extract_numbers(text));
        let index = intern(&mut interned.templates, &mut self.templates, template);
        self.template.push(index);
        let at = intern(&mut interned.places, &mut self.places, place);
        self.at.push(at);
    }

    /// Moves the numbers in `text` to `numbers` and returns the remaining template.
    fn extract_numbers(&mut self, text: &str) -> String {
        let mut template = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(start) = rest.find(|char: char| char.is_ascii_digit()) {
            let digits = &rest[start..];
            let length = digits
                .find(|char: char| !char.is_ascii_digit())
                .unwrap_or(digits.len());
            let (digits, after) = digits.split_at(length);
            template.push_str(&rest[..start]);
            // The scripts print a number without its leading zeros.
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

/// Returns the name by which the page filters and styles an event of a program.
const fn program_domain(event: &ProgramEvent) -> &'static str {
    match event {
        ProgramEvent::Log(log) => match log.level {
            Level::Trace => "log trace",
            Level::Debug => "log debug",
            Level::Info => "log info",
            Level::Warn => "log warn",
            Level::Error => "log error",
        },
        ProgramEvent::Output { .. } => "output",
        ProgramEvent::Connection { .. }
        | ProgramEvent::Wrote { .. }
        | ProgramEvent::Datagram { .. }
        | ProgramEvent::DroppedRead { .. }
        | ProgramEvent::Read { .. } => "tcp",
        ProgramEvent::TimedOut { .. } => "timeout",
        ProgramEvent::Task(_)
        | ProgramEvent::DroppedReceive { .. }
        | ProgramEvent::Count { .. }
        | ProgramEvent::Snapshot(_) => "task",
        ProgramEvent::Actor { .. } | ProgramEvent::ActorType { .. } => "actor",
        ProgramEvent::Lost { .. }
        | ProgramEvent::Survived { .. }
        | ProgramEvent::Undone(_)
        | ProgramEvent::DiskFailed { .. } => "disk",
        ProgramEvent::Crashed(_) => "node",
        ProgramEvent::StoreCall(_) => "store",
        ProgramEvent::Started | ProgramEvent::Truncated(_) => "run",
    }
}

/// Removes the payload hash from a message's text. It is of no use to readers and would
/// make every template unique.
fn without_hash<'a>(text: &'a str, event: &TraceEvent) -> &'a str {
    if !matches!(event, TraceEvent::Net(NetEvent::Sent { .. })) {
        return text;
    }
    text.split_once(", hash ").map_or(text, |(text, _)| text)
}

/// The name delimiters and the number placeholder, for the scripts.
pub(super) const MARKS: [char; 3] = [NAME_START, NAME_END, NUMBER];
