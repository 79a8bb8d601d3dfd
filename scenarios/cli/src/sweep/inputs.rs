//! The real files that the runs of a journal have used, such as the scripts of a test file.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use steadfast_sim::__private::host::{InputLog, InputState};

use crate::output::warn;

/// The state of each path at its first use.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Inputs(BTreeMap<String, InputState>);

impl Inputs {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the paths that are new.
    pub(crate) fn add(&mut self, states: impl IntoIterator<Item = (String, InputState)>) {
        for (path, state) in states {
            self.0.entry(path).or_insert(state);
        }
    }

    pub(crate) fn absorb(&mut self, other: Self) {
        self.add(other.0);
    }

    /// Warns if the runs may have looked up more missing paths than were recorded.
    pub(crate) fn warn_if_incomplete(&self, journal: &Path) {
        let missing = self
            .0
            .values()
            .filter(|state| **state == InputState::Missing)
            .count();
        if missing >= InputLog::MISSING_MAX {
            warn(&format!(
                "journal {} lists only the first {missing} missing paths that its runs have looked \
                 up: delete it if you have added a file since",
                journal.display()
            ));
        }
    }

    /// Returns the first path whose current state differs.
    pub(crate) fn first_changed(&self) -> Option<&str> {
        self.find(|path, state| InputState::of(Path::new(path)) != *state)
    }

    /// Returns the first path that both have, in different states.
    pub(crate) fn first_conflict(&self, other: &Self) -> Option<&str> {
        self.find(|path, state| other.0.get(path).is_some_and(|other| other != state))
    }

    fn find(&self, predicate: impl Fn(&str, &InputState) -> bool) -> Option<&str> {
        let found = self.0.iter().find(|(path, state)| predicate(path, state));
        found.map(|(path, _)| path.as_str())
    }
}
