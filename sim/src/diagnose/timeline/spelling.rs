//! Finds the names of objects in a text, whatever the punctuation around and inside them.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::diagnose::explain::{COMMON, TEXT_MAX};

/// The ways to write the name of an object.
pub(super) struct Spelling<'a> {
    /// The words that may precede the name, such as the type of an actor.
    pub(super) qualifiers: [&'a str; 2],
    pub(super) name: &'a str,
}

/// The message of a failure, or the text of an event.
pub(super) struct Text<'a> {
    pub(super) text: &'a str,
    words: Vec<String>,
}

impl<'a> Text<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let text = &text[..text.floor_char_boundary(TEXT_MAX)];
        let words = words(text);
        Self { text, words }
    }

    pub(super) fn numbers(&self) -> BTreeSet<&str> {
        let words = self.words.iter().map(String::as_str);
        words.filter(|word| word.parse::<u64>().is_ok()).collect()
    }

    /// Returns the ranges of words that name an object. A number or a stop word is a name only
    /// after a qualifier or in quotes.
    pub(super) fn find(&self, spelling: &Spelling<'_>) -> Vec<Range<usize>> {
        let name = words(spelling.name);
        let is_vague = |word: &String| COMMON.contains(&&**word) || word.parse::<u64>().is_ok();
        let is_quoted = |quote| {
            self.text
                .contains(&format!("{quote}{}{quote}", spelling.name))
        };
        let range = |start: usize| {
            let mut qualifiers = spelling.qualifiers.into_iter().map(words);
            let precedes =
                |words: &Vec<_>| !words.is_empty() && self.words[..start].ends_with(words);
            let qualifier = qualifiers.find(precedes).unwrap_or_default();
            let is_name = !qualifier.is_empty()
                || !name.iter().all(is_vague)
                || ['"', '`', '\''].into_iter().any(is_quoted);
            is_name.then(|| start - qualifier.len()..start + name.len())
        };
        let is_start = |start: &usize| !name.is_empty() && self.words[*start..].starts_with(&name);
        let starts = (0..self.words.len()).filter(is_start);
        starts.filter_map(range).collect()
    }

    /// Returns the objects that the text names. The longest match wins, so `wallet/sue` does not name
    /// `auction/sue`.
    pub(super) fn select<'s, T: Copy>(
        &self,
        objects: impl Iterator<Item = (T, Spelling<'s>)>,
    ) -> Vec<T> {
        let mut found = Vec::new();
        for (object, spelling) in objects {
            for range in self.find(&spelling) {
                found.push((object, range));
            }
        }
        let is_longest = |(_, range): &&(T, Range<usize>)| {
            let mut others = found.iter().map(|(_, other)| other);
            !others
                .any(|other| other != range && other.start <= range.start && range.end <= other.end)
        };
        let longest = found.iter().filter(is_longest);
        longest.map(|(object, _)| *object).collect()
    }
}

fn words(text: &str) -> Vec<String> {
    let words = text.split(|character: char| !character.is_alphanumeric());
    let words = words.filter(|word| !word.is_empty());
    words.map(str::to_lowercase).collect()
}
