//! Plants mutants in a source file. Each can be enabled at run time.

use std::fmt::{self, Write as _};
use std::ops::Range;
use std::path::PathBuf;

use super::mutation::{Kind, Mutation, NUMBER};

/// A bug that can be enabled at run time.
#[derive(Debug, Clone)]
pub(crate) struct Mutant {
    /// Starts at 1; 0 means no mutant.
    pub(crate) number: u32,
    pub(crate) domain: String,
    /// Relative to the repository root.
    pub(crate) file: PathBuf,
    pub(crate) line: usize,
    pub(crate) function: String,
    pub(crate) kind: Kind,
    /// The unmutated code, on one line.
    pub(crate) original: String,
}

impl fmt::Display for Mutant {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let file = self.file.display();
        let line = self.line;
        let kind = self.kind;
        write!(out, "{file}:{line} {kind:?}: {:.100}", self.original)
    }
}

/// A source file with planted mutants.
pub(crate) struct MutatedFile {
    pub(crate) text: String,
    /// The number of each mutant, with its bytes in the text.
    pub(crate) ranges: Vec<(u32, Range<usize>)>,
}

/// Applies numbered mutations to their source.
pub(crate) fn plant(source: &str, mutations: &[(u32, Mutation)]) -> MutatedFile {
    let mut edits: Vec<_> = mutations
        .iter()
        .enumerate()
        .flat_map(|(index, (number, mutation))| {
            mutation.edits.iter().map(move |edit| {
                let length = mutation.range.len() as i64;
                // Wider ranges open first and close last. For equal ranges, the first
                // mutation is outermost.
                let order = if edit.closes {
                    (0, length, -(index as i64))
                } else {
                    (1, -length, index as i64)
                };
                (edit.range.start, order, *number, edit)
            })
        })
        .collect();
    edits.sort_by_key(|(at, order, ..)| (*at, *order));
    let mut text = String::with_capacity(source.len() * 2);
    let mut starts: Vec<(u32, usize)> = Vec::new();
    let mut ranges = Vec::new();
    let mut done = 0;
    for (at, _, number, edit) in edits {
        text.push_str(&source[done..at]);
        done = edit.range.end;
        let known = starts.iter().position(|(known, _)| *known == number);
        if known.is_none() {
            starts.push((number, text.len()));
        }
        text.push_str(&edit.text.replace(NUMBER, &number.to_string()));
        if edit.closes
            && let Some(known) = known
        {
            let (number, start) = starts.swap_remove(known);
            ranges.push((number, start..text.len()));
        }
    }
    text.push_str(&source[done..]);
    // A plain replacement has no closing edit.
    ranges.extend(
        starts
            .into_iter()
            .map(|(number, start)| (number, start..start + 80)),
    );
    MutatedFile { text, ranges }
}

/// Returns whether the text of a [`MutatedFile`] has a mutation with this number.
pub(crate) fn is_planted(text: &str, number: u32, mutation: &Mutation) -> bool {
    let mut edits = mutation.edits.iter();
    edits.all(|edit| text.contains(&edit.text.replace(NUMBER, &number.to_string())))
}

/// Returns the source of the module that mutants query to see whether they are enabled.
pub(crate) fn module(count: u32) -> String {
    let mut text = include_str!("switches.rs.txt").to_owned();
    writeln!(text, "const COUNT: usize = {};", count + 1).expect("writing to a String cannot fail");
    text
}
