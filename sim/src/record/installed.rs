//! The files of the real machine that the process hosts of a run have read.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// The maximum number of changed files that are named.
const NAMED_MAX: usize = 3;

/// The hashes of the contents of files, by path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InstalledFiles(BTreeMap<String, String>);

impl InstalledFiles {
    /// Hashes the files that can be read.
    pub(crate) fn read(paths: impl IntoIterator<Item = PathBuf>) -> Self {
        let hashes = paths
            .into_iter()
            .filter_map(|path| Some((path.to_str()?.to_owned(), file_hash(&path)?)));
        Self(hashes.collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a sentence about the files that have changed or are missing, if there are any.
    pub(crate) fn changes(&self) -> Option<String> {
        let mut changed: Vec<String> = self
            .0
            .iter()
            .filter(|(path, known)| file_hash(Path::new(path)).as_ref() != Some(known))
            .map(|(path, _)| path.clone())
            .collect();
        if changed.is_empty() {
            return None;
        }
        if changed.len() > NAMED_MAX {
            let more = changed.split_off(NAMED_MAX).len();
            changed.push(format!("and {more} more"));
        }
        Some(format!(
            "the run may differ from the recorded one, because installed files have changed \
             or are missing: {}",
            changed.join(", ")
        ))
    }
}

/// Returns the hash of a regular file. A capsule can name any path, such as a device.
pub(crate) fn file_hash(path: &Path) -> Option<String> {
    if !path.is_file() {
        return None;
    }
    let bytes = std::fs::read(path).ok()?;
    Some(format!("{:016x}", xxh3_64(&bytes)))
}

/// Returns the target directory that contains `executable`, identified by cargo's marker
/// files. A directory that cargo did not create, such as a mounted volume, has only the
/// second marker.
pub(crate) fn target_directory(executable: &Path) -> Option<PathBuf> {
    let mut folders = executable.ancestors().skip(1);
    let markers = ["CACHEDIR.TAG", ".rustc_info.json"];
    let marked = folders.find(|directory| {
        markers
            .iter()
            .any(|marker| directory.join(marker).is_file())
    });
    marked.map(Path::to_owned)
}
