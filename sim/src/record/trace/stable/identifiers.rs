//! Renumbers the identifiers in a text. Error messages and notes contain them too, so they
//! are found by their `Display` forms and not by the fields of events.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Node,
    Process,
    Failure,
    Session,
    Observer,
    Token,
    Revision,
}

/// The text before the number of each kind of identifier that is a single number.
const PREFIXES: &[(&str, Kind)] = &[
    ("n", Kind::Node),
    ("session ", Kind::Session),
    ("lease ", Kind::Session),
    ("observer ", Kind::Observer),
    ("token ", Kind::Token),
    ("revision ", Kind::Revision),
    ("r", Kind::Revision),
];

/// An identifier: its kind and its original numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Id {
    kind: Kind,
    /// The node, incarnation and ordinal of a process or failure. Other kinds use only the first.
    numbers: [u64; 3],
}

/// The numbers assigned so far, counted from 1 for each kind.
pub(super) struct Numbering {
    numbers: BTreeMap<Id, usize>,
    counts: BTreeMap<Kind, usize>,
    keeps_node_names: bool,
}

impl Numbering {
    pub(super) const fn new(keeps_node_names: bool) -> Self {
        Self {
            numbers: BTreeMap::new(),
            counts: BTreeMap::new(),
            keeps_node_names,
        }
    }

    /// Numbers the tokens and revisions in `texts` in ascending order, so that comparing two
    /// of them gives the same result after renumbering.
    pub(super) fn rank<'a>(&mut self, texts: impl Iterator<Item = &'a str>) {
        let ids = texts.flat_map(pieces).filter_map(|(_, id)| id);
        let ordered = ids.filter(|id| matches!(id.kind, Kind::Token | Kind::Revision));
        for id in ordered.collect::<BTreeSet<_>>() {
            self.assign(id);
        }
    }

    /// Returns `text` with its identifiers renumbered, assigning numbers to new ones.
    pub(super) fn renumbered(&mut self, text: &str) -> String {
        for id in pieces(text).filter_map(|(_, id)| id) {
            self.assign(id);
        }
        self.masked(text)
    }

    /// Returns `text` with its identifiers renumbered, and with `?` for those that have no
    /// number yet. Sorting by this does not depend on the original numbers.
    pub(super) fn masked(&self, text: &str) -> String {
        let piece = |(original, id): (&str, Option<Id>)| match id {
            Some(id) if id.kind == Kind::Node && self.keeps_node_names => original.to_owned(),
            Some(id) => name(id.kind, self.numbers.get(&id).copied()),
            None => original.to_owned(),
        };
        pieces(text).map(piece).collect()
    }

    fn assign(&mut self, id: Id) {
        self.numbers.entry(id).or_insert_with(|| {
            let count = self.counts.entry(id.kind).or_default();
            *count += 1;
            *count
        });
    }
}

/// Returns the original numbers of the nodes that `text` mentions, in order.
pub(super) fn nodes_in(text: &str) -> impl Iterator<Item = u64> {
    let ids = pieces(text).filter_map(|(_, id)| id);
    ids.filter(|id| id.kind == Kind::Node)
        .map(|id| id.numbers[0])
}

fn name(kind: Kind, number: Option<usize>) -> String {
    let letter = number.and_then(|number| ('A'..='Z').nth(number - 1));
    let number = number.map_or_else(|| "?".to_owned(), |number| number.to_string());
    match kind {
        Kind::Node => format!("node {}", letter.map_or(number, String::from)),
        Kind::Process => format!("<process {number}>"),
        Kind::Failure => format!("#{number}"),
        Kind::Session => format!("session {number}"),
        Kind::Observer => format!("observer {number}"),
        Kind::Token => format!("token {number}"),
        Kind::Revision => format!("revision {number}"),
    }
}

/// Splits `text` into identifiers, other words, and single characters between words.
fn pieces(mut text: &str) -> impl Iterator<Item = (&str, Option<Id>)> {
    std::iter::from_fn(move || {
        let first = text.chars().next()?;
        let (id, length) = match parse_identifier(text) {
            Some((id, rest)) => (Some(id), text.len() - rest.len()),
            None => {
                let word = text.find(|c: char| !c.is_alphanumeric());
                (None, word.unwrap_or(text.len()).max(first.len_utf8()))
            }
        };
        let (piece, rest) = text.split_at(length);
        text = rest;
        Some((piece, id))
    })
}

/// Parses the identifier at the start of `text`, and returns it with the remaining text.
fn parse_identifier(text: &str) -> Option<(Id, &str)> {
    let triple = |prefixes: [&str; 3]| {
        let (node, rest) = parse_number(text, prefixes[0])?;
        let (incarnation, rest) = parse_number(rest, prefixes[1])?;
        let (ordinal, rest) = parse_number(rest, prefixes[2])?;
        Some(([node, incarnation, ordinal], rest))
    };
    if let Some((numbers, rest)) = triple(["<n", ".", "."]) {
        return Some((
            Id {
                kind: Kind::Process,
                numbers,
            },
            rest.strip_prefix('>')?,
        ));
    }
    if let Some((numbers, rest)) = triple(["n", ".", "!"]) {
        return Some((
            Id {
                kind: Kind::Failure,
                numbers,
            },
            rest,
        ));
    }
    PREFIXES.iter().find_map(|(prefix, kind)| {
        let (number, rest) = parse_number(text, prefix)?;
        // A revision is never the start of a longer name, such as `r5.large`.
        let suffix = rest.strip_prefix(['.', '-', '_']);
        if *prefix == "r" && suffix.is_some_and(|tail| tail.starts_with(char::is_alphanumeric)) {
            return None;
        }
        Some((
            Id {
                kind: *kind,
                numbers: [number, 0, 0],
            },
            rest,
        ))
    })
}

/// Parses `prefix` and a number that ends at a word boundary.
fn parse_number<'a>(text: &'a str, prefix: &str) -> Option<(u64, &'a str)> {
    let text = text.strip_prefix(prefix)?;
    let end = text.find(|c: char| !c.is_alphanumeric());
    let (digits, rest) = text.split_at(end.unwrap_or(text.len()));
    Some((digits.parse().ok()?, rest))
}
