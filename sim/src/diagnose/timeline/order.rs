//! The classes of a timeline's entries, and the order within a class.
//!
//! [`selection`](super::selection) defines *anchors*, and [`calls`](super::calls) defines *named* and
//! *related* objects and their *changes*.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use steadfast_base::label::Label;

use crate::trace::annotation::{Annotation, ProgramEvent};

/// The number of occurrences up to which an event counts as rare.
const RARE_MAX: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    /// A record that the failure refers to, or an event of the task that it is about.
    Subject,
    /// An error that a host printed just before it exited and stayed down.
    Fatal,
    /// A task that was blocked at the end of the run.
    Blocked,
    /// Any other task that was still waiting.
    Idle,
    /// The start or end of an injected fault, or a node's crash, pause or restart.
    Fault,
    /// A change of leader, or a line that may announce one.
    Leader,
    /// A write of a [`Retry`](super::retries::Retry).
    Retry,
    /// A dropped read of a stream or a channel that the program has read again.
    DroppedRead,
    /// A logged warning or error, a timeout, or a failed connection or task.
    Warning,
    /// Data that a crash has lost.
    Loss,
    /// A loss that the program does not seem to have noticed.
    UnreadLoss,
    /// A call that a disk fault has failed.
    DiskFailure,
    /// A reply of a named actor with changes that it has not saved afterwards, or its message.
    Unsaved,
    /// A change of a named or related object.
    Change,
    /// A failed call on such an object.
    Failure,
    /// Any other call on a named object.
    Named,
    /// A record of the explanation that concerns a named object.
    NamedRecord,
    /// A store call of the library or of a scenario on a named object.
    Write,
    /// A call on a related object, or a call or log that mentions a named one.
    Related,
    /// Any other call that has no objects, or all others if the failure names none.
    Other,
    /// A call on other objects than those that the failure names.
    Unrelated,
    /// An ordinary log or line of output.
    Info,
    /// Any other record of the explanation.
    Record,
    /// A TCP write of a client.
    Request,
    /// A TCP write of a node, or a datagram.
    Traffic,
    /// A debug log, or a routine consequence of a fault.
    Debug,
}

impl Class {
    /// Returns the score of the entry with this rank in the class. It falls hyperbolically from that
    /// of the first entry, so that a large class cannot displace the first entries of the others.
    ///
    /// The first scores form tiers, whose order must hold: the subject, fatal errors, likely causes
    /// (890 to 950), named objects (860), context (550 to 740), noise (480) and unrelated calls. The
    /// tests of `timeline` check several of these orderings, so run them after any change.
    pub(super) const fn score(self, rank: usize) -> usize {
        let (first, halved_at) = match self {
            Self::Subject => (1_000, 8),
            Self::Fatal => (980, 4),
            Self::Blocked => (950, 4),
            Self::Idle => (560, 2),
            Self::Fault => (950, 6),
            Self::Leader => (910, 4),
            Self::Retry => (920, 6),
            Self::DroppedRead => (930, 2),
            Self::Warning => (900, 5),
            Self::Loss => (940, 6),
            Self::UnreadLoss => (600, 2),
            Self::DiskFailure => (940, 4),
            Self::Unsaved => (950, 6),
            Self::Change => (945, 10),
            Self::Failure => (890, 4),
            Self::Named => (860, 20),
            Self::NamedRecord => (860, 12),
            Self::Write => (700, 5),
            Self::Related => (740, 14),
            Self::Other => (620, 14),
            Self::Unrelated => (300, 2),
            Self::Info => (650, 10),
            Self::Record => (550, 6),
            Self::Request => (680, 4),
            Self::Traffic => (480, 8),
            Self::Debug => (480, 5),
        };
        first * halved_at / (halved_at + rank)
    }

    /// Returns `true` if the first of many similar entries stands for all of them.
    const fn collapses_series(self) -> bool {
        matches!(self, Self::Warning | Self::DiskFailure | Self::Failure)
    }

    /// Returns `true` if an entry can count as rare before the first anchor. In the other classes,
    /// that would favour the messages of a program's start, each of which occurs only once.
    const fn is_rare_before_anchors(self) -> bool {
        matches!(
            self,
            Self::Warning
                | Self::Named
                | Self::Related
                | Self::Other
                | Self::Request
                | Self::Traffic
        )
    }
}

/// An entry that may be selected.
#[derive(Clone, Copy)]
pub(super) struct Candidate {
    pub(super) position: usize,
    /// The number of similar entries that it stands for, including itself.
    pub(super) count: usize,
    /// Whether it repeats an earlier request or message.
    pub(super) is_repeat: bool,
}

impl Candidate {
    pub(super) const fn single(position: usize) -> Self {
        Self {
            position,
            count: 1,
            is_repeat: false,
        }
    }
}

/// A member of a class, with its distance from the nearest anchor.
#[derive(Clone, Copy)]
struct Member {
    /// Counted in half steps between the members of the class, because an anchor lies between two.
    distance: usize,
    position: usize,
}

/// The entries of a class whose distances are counted together, in order, by their position.
pub(super) type Lane<'a> = Vec<(usize, Kind<'a>)>;

/// Orders the members of a class, most relevant first. Calls have a lane for each named object and
/// for each kind of caller. The keys only distinguish the lanes.
pub(super) fn order(
    class: Class,
    lanes: &BTreeMap<usize, Lane<'_>>,
    anchors: &[usize],
) -> Vec<Candidate> {
    let costs = lanes.values().flat_map(|lane| costs(class, lane, anchors));
    let mut costs: Vec<_> = costs.collect();
    costs.sort_by_key(|(cost, candidate)| (*cost, Reverse(candidate.position)));
    costs.into_iter().map(|(_, candidate)| candidate).collect()
}

/// Returns the cost of each member of a lane, which is its distance. A rare event or a series of
/// warnings can explain a failure from far away, and costs only the square root of that.
fn costs(class: Class, members: &Lane<'_>, anchors: &[usize]) -> Vec<(usize, Candidate)> {
    let splits: Vec<usize> = anchors
        .iter()
        .map(|anchor| members.partition_point(|(position, _)| position < anchor))
        .collect();
    let mut kinds = BTreeMap::<_, Vec<Member>>::new();
    for (number, (position, kind)) in members.iter().enumerate() {
        let distances = splits
            .iter()
            .map(|split| (2 * number + 1).abs_diff(2 * split));
        let distance = distances.min().unwrap_or(0);
        kinds.entry(kind).or_default().push(Member {
            distance,
            position: *position,
        });
    }
    let first_anchor = anchors.iter().min().copied().unwrap_or(0);
    let mut ordered = Vec::new();
    for mut similar in kinds.into_values() {
        let count = similar.len();
        let first = similar[0].position;
        let last = similar[count - 1].position;
        similar.sort_by_key(|member| (member.distance, Reverse(member.position)));
        let nearest = similar[0].distance;
        if class.collapses_series() && count > RARE_MAX {
            // The first stands for the series. The last is shown only if there is room.
            ordered.push((
                nearest.isqrt(),
                Candidate {
                    count,
                    ..Candidate::single(first)
                },
            ));
            ordered.push((usize::MAX, Candidate::single(last)));
            continue;
        }
        for (repeats, Member { distance, position }) in similar.into_iter().enumerate() {
            let is_rare =
                count <= RARE_MAX && (position > first_anchor || class.is_rare_before_anchors());
            let cost = if is_rare { distance.isqrt() } else { distance };
            ordered.push((cost + repeats, Candidate::single(position)));
        }
    }
    ordered
}

/// A key that is equal for the repetitions of an event.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind<'a> {
    /// The source of an annotation.
    program: Option<&'a Label>,
    /// The target of a log, or else the text [`without_values`].
    text: String,
    /// The line of a log's macro call.
    line: Option<u32>,
}

/// Returns the kind of a record with this line.
pub(super) fn line_kind(line: &str) -> Kind<'static> {
    Kind {
        program: None,
        text: without_values(line),
        line: None,
    }
}

/// Keeps only the letters that are not hexadecimal digits, so that IDs vanish as numbers do. Words
/// lose the letters `a` to `f` too, so similar words can merge, but the result is never printed.
fn without_values(text: &str) -> String {
    text.replace(
        |character: char| !character.is_alphabetic() || character.is_ascii_hexdigit(),
        "",
    )
}

pub(super) fn kind(annotation: &Annotation) -> Kind<'_> {
    let program = Some(&annotation.source.name);
    if let ProgramEvent::Log(log) = &annotation.event {
        return Kind {
            program,
            text: log.target.clone(),
            line: log.line,
        };
    }
    let mut text = annotation.to_string();
    // The line number in the text of a timeout identifies it.
    if !matches!(annotation.event, ProgramEvent::TimedOut { .. }) {
        text = without_values(&text);
    }
    Kind {
        program,
        text,
        line: None,
    }
}
