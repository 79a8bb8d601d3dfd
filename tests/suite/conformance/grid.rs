//! Coverage tables of cases × implementations × runtimes, parsed from the test sources. An
//! empty cell needs a stated reason.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::sources::Sources;

/// One table.
pub(super) struct Grid {
    /// The folder of the cases.
    pub(super) folder: &'static str,
    /// The macro that lists cases and generates their tests. The variant with the suffix
    /// `_on` generates them for one column.
    pub(super) lists: &'static str,
    /// The file of both macros.
    pub(super) makers: &'static str,
    /// The prefix letters of the case IDs.
    pub(super) letters: &'static str,
    /// All cases.
    pub(super) cases: &'static [&'static str],
    /// The implementations under test, named like their test modules.
    pub(super) columns: Vec<&'static str>,
    /// Why a case has no test here.
    pub(super) elsewhere: &'static [(&'static str, &'static str)],
    /// The number of tests per case that are in no list, for every column and runtime.
    pub(super) unlisted: BTreeMap<String, usize>,
}

impl Grid {
    fn sources(&self) -> Sources {
        Sources::of(&format!("tests/suite/conformance/{}", self.folder))
    }

    /// Returns the number of tests per case for each column and runtime, and any errors in
    /// the lists.
    fn counts(&self) -> (BTreeMap<String, usize>, Vec<String>) {
        let (mut counts, complaints) = self.sources().cases(self.letters, &[self.lists]);
        for (id, count) in &self.unlisted {
            *counts.entry(id.clone()).or_default() += count;
        }
        (counts, complaints)
    }

    /// The table as text.
    pub(super) fn text(&self) -> String {
        let (counts, _) = self.counts();
        let mut text = String::from("| case |");
        for column in &self.columns {
            write!(text, " {column}, tokio | {column}, simulation |").expect("text has room");
        }
        text.push('\n');
        for id in self.cases {
            let cell = match counts.get(*id) {
                Some(count) => format!(" {count} |"),
                None => " – |".to_owned(),
            };
            let cells = cell.repeat(self.columns.len() * 2);
            writeln!(text, "| {id} |{cells}").expect("text has room");
        }
        for (id, reason) in self.elsewhere {
            writeln!(text, "\n{id}: {reason}").expect("text has room");
        }
        text
    }

    /// Checks that every case has a test or a reason to have none.
    ///
    /// # Panics
    ///
    /// Panics if a case has neither or both.
    pub(super) fn assert_complete(&self) {
        let (counts, mut complaints) = self.counts();
        let elsewhere: BTreeSet<_> = self.elsewhere.iter().map(|(id, _)| *id).collect();
        for id in self.cases {
            match (counts.contains_key(*id), elsewhere.contains(id)) {
                (true, false) | (false, true) => {}
                (true, true) => {
                    complaints.push(format!("{id} has tests, and a reason to have none"));
                }
                (false, false) => complaints.push(format!("{id} has no test")),
            }
        }
        assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
    }

    /// Checks that a list makes a test in every column and world.
    ///
    /// # Panics
    ///
    /// If it does not.
    pub(super) fn assert_made(&self) {
        let (sources, lists) = (self.sources(), self.lists);
        let text = sources.file(self.makers);
        for column in &self.columns {
            let on = format!("{lists}_on! {{\n            {column} ");
            assert_eq!(text.matches(&on).count(), 1, "{column}");
        }
        let on_one = text.split_once(&format!("macro_rules! {lists}_on"));
        let (_, on_one) = on_one.expect("it is there");
        for world in ["mod tokio {", "mod simulation {"] {
            assert_eq!(on_one.matches(world).count(), 1, "{world}");
        }
    }
}
