//! Lists of mutants that are known to survive, and why.

use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::error::{ToolError, file_error};
use super::mutant::Mutant;
use super::mutation::Kind;

/// The list of known survivors.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Reasons {
    mutant: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    file: PathBuf,
    kind: Kind,
    /// A prefix of the unmutated code.
    original: String,
    /// The enclosing function, if the same code occurs more than once in the file.
    function: Option<String>,
    /// The reason that no run fails.
    reason: String,
}

impl Entry {
    fn matches(&self, mutant: &Mutant) -> bool {
        self.file == mutant.file
            && self.kind == mutant.kind
            && mutant.original.starts_with(&self.original)
            && self
                .function
                .as_ref()
                .is_none_or(|function| *function == mutant.function)
    }
}

impl Reasons {
    pub(crate) fn read(path: &Path) -> Result<Self, ToolError> {
        let text = fs::read_to_string(path).map_err(file_error(path))?;
        let list: Self = toml::from_str(&text).map_err(|error| ToolError::List {
            path: path.to_owned(),
            text: error.to_string(),
        })?;
        match list.mutant.iter().find(|entry| entry.reason.is_empty()) {
            None => Ok(list),
            Some(entry) => Err(ToolError::List {
                path: path.to_owned(),
                text: format!("{:?} has no reason", entry.original),
            }),
        }
    }

    /// Returns the reason why a mutant survives, if it is listed.
    pub(crate) fn reason_for(&self, mutant: &Mutant) -> Option<&str> {
        let entry = self.mutant.iter().find(|entry| entry.matches(mutant))?;
        Some(&entry.reason)
    }
}
