//! Lists of mutants that are known to survive, and why.

use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::copy::{Trouble, at};
use super::mutant::Mutant;

/// The list of known survivors.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Reasons {
    mutant: Vec<Known>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Known {
    file: PathBuf,
    /// The kind, as printed in the report.
    kind: String,
    /// A prefix of the unmutated code.
    original: String,
    /// The enclosing function, if the same code occurs more than once in the file.
    function: Option<String>,
    /// The reason that no run fails.
    reason: String,
}

impl Reasons {
    pub(crate) fn read(path: &Path) -> Result<Self, Trouble> {
        let text = fs::read_to_string(path).map_err(at(path))?;
        let list: Self = toml::from_str(&text).map_err(|error| Trouble::List {
            path: path.to_owned(),
            text: error.to_string(),
        })?;
        match list.mutant.iter().find(|known| known.reason.is_empty()) {
            None => Ok(list),
            Some(known) => Err(Trouble::List {
                path: path.to_owned(),
                text: format!("{:?} has no reason", known.original),
            }),
        }
    }

    pub(crate) fn of(&self, mutant: &Mutant) -> Option<&str> {
        let known = self.mutant.iter().find(|known| {
            known.file == mutant.file
                && known.kind == format!("{:?}", mutant.kind)
                && mutant.original.starts_with(&known.original)
                && known
                    .function
                    .as_ref()
                    .is_none_or(|it| *it == mutant.function)
        });
        known.map(|known| &*known.reason)
    }
}
