//! The code that a finding is about, and the patterns by which a test names it.

use serde::{Deserialize, Serialize};
use steadfast_base::label::Label;

/// A source location, such as that of a `spawn`, or the name of an actor type or an operation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Site {
    /// The text that stands for the site in reports.
    pub(crate) place: Label,
    /// The path of the spawned function, or of the function that contains the `async` block.
    pub(crate) function: Label,
    kind: PlaceKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum PlaceKind {
    /// `file:line`, as the trace has it.
    Location,
    Name,
    /// `crate/file:line`.
    Library,
}

impl Site {
    /// Creates the site at `location`, which is `file:line`.
    pub(crate) const fn at(location: Label, function: Label) -> Self {
        Self {
            place: location,
            function,
            kind: PlaceKind::Location,
        }
    }

    /// Like [`at`](Self::at), for a location in a dependency.
    pub(crate) const fn in_library(location: Label, function: Label) -> Self {
        Self {
            place: location,
            function,
            kind: PlaceKind::Library,
        }
    }

    pub(crate) fn named(name: impl Into<Label>) -> Self {
        let name = name.into();
        Self {
            place: name.clone(),
            function: name,
            kind: PlaceKind::Name,
        }
    }

    /// Creates the site `process/part`, which a pattern can also name by either half.
    pub(crate) fn within(process: &str, part: &str) -> Self {
        Self {
            place: format!("{process}/{part}").into(),
            function: process.into(),
            kind: PlaceKind::Name,
        }
    }

    /// Returns `true` if `pattern` is the end of the place, of its file or of the function.
    pub(crate) fn matches(&self, pattern: &str) -> bool {
        let names = [Some(&*self.place), Some(&*self.function), self.file()];
        let mut starts = names
            .into_iter()
            .filter_map(|name| name?.strip_suffix(pattern));
        starts.any(|start| start.is_empty() || start.ends_with('/') || start.ends_with("::"))
    }

    /// Returns the pattern to suggest for the site. A library's line changes with its version.
    pub(crate) fn pattern(&self) -> &str {
        let file = self.file().filter(|_| self.is_in_library());
        file.unwrap_or(&self.place)
    }

    pub(crate) fn is_in_library(&self) -> bool {
        self.kind == PlaceKind::Library
    }

    fn file(&self) -> Option<&str> {
        match self.kind {
            PlaceKind::Location | PlaceKind::Library => {
                self.place.rsplit_once(':').map(|(file, _line)| file)
            }
            PlaceKind::Name => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_matches_whole_segments_of_the_place_or_function() {
        let site = Site::at("src/cache.rs:42".into(), "shop::cache::refresh".into());
        for pattern in [
            "src/cache.rs:42",
            "cache.rs:42",
            "cache.rs",
            "refresh",
            "cache::refresh",
        ] {
            assert!(site.matches(pattern), "{pattern}");
        }
        for pattern in ["", "42", "cache.rs:4", "ache.rs", "fresh", "cache"] {
            assert!(!site.matches(pattern), "{pattern}");
        }
    }
}
