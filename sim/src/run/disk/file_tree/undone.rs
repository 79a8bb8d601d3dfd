//! Describes the changes to directories that a crash has undone.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::entry_log::Change;
use super::{Entry, Names};
use crate::trace::annotation::OnExt4;
use crate::trace::conventions::undone_change_note;

/// The maximum number of changes that are described for one crash.
const DESCRIBED_MAX: usize = 8;

/// The entries with a change that ext4 would not have committed at a crash.
pub(super) struct Uncommitted {
    inodes: BTreeSet<u64>,
    paths: BTreeSet<PathBuf>,
}

impl Uncommitted {
    pub(super) fn new<'a>(changes: impl Iterator<Item = &'a Change>) -> Self {
        let mut inodes = BTreeSet::new();
        let mut paths = BTreeSet::new();
        for change in changes {
            inodes.insert(change.entry.inode());
            for name in change.from.iter().chain(&change.to) {
                paths.insert(name.path.clone());
            }
        }
        Self { inodes, paths }
    }

    /// Returns whether ext4 could have undone a change to the entry at `path`.
    pub(super) fn contains(&self, path: &Path, entry: &Entry) -> bool {
        self.inodes.contains(&entry.inode())
            || path.ancestors().any(|path| self.paths.contains(path))
    }
}

/// Returns one sentence for each difference between the entries before and after a crash. The
/// contents of a directory that was itself affected are omitted.
pub(super) fn describe(before: &Names, after: &Names, uncommitted: &Uncommitted) -> Vec<String> {
    let inode = |names: &Names, path: &Path| names.get(path).map(Entry::inode);
    let is_unchanged = |path: &Path| inode(before, path) == inode(after, path);
    let is_topmost = |path: &Path| !is_unchanged(path) && path.parent().is_some_and(is_unchanged);
    let old_paths = changed_paths(after, is_unchanged);
    let new_paths = changed_paths(before, is_unchanged);
    let mut changes = Vec::new();
    for (path, entry) in before.iter().filter(|(path, _)| is_topmost(path)) {
        let is_replacement = after.contains_key(path);
        let new = path.display();
        let change = match old_paths.get(&entry.inode()) {
            Some(old) if is_replacement => format!("replacement of {new} by {}", old.display()),
            Some(old) => format!("rename of {} to {new}", old.display()),
            None if is_replacement => format!("replacement of {new}"),
            None => format!("creation of {new}"),
        };
        changes.push((change, path, entry));
    }
    for (path, entry) in after.iter().filter(|(path, _)| is_topmost(path)) {
        if !new_paths.contains_key(&entry.inode()) && !before.contains_key(path) {
            changes.push((format!("removal of {}", path.display()), path, entry));
        }
    }
    // No program expects shared memory to survive a crash.
    changes.retain(|(_, path, _)| !path.starts_with("/dev/shm"));
    let described = changes
        .iter()
        .take(DESCRIBED_MAX)
        .map(|(change, path, entry)| {
            let on_ext4 = if uncommitted.contains(path, entry) {
                OnExt4::Possible
            } else {
                OnExt4::Impossible
            };
            let remark = on_ext4.remark();
            let directory = path.parent().unwrap_or(path).display();
            let text =
                format!("the {change}{remark}, because the directory {directory} was not synced");
            undone_change_note(&text)
        });
    let mut sentences: Vec<String> = described.collect();
    if changes.len() > DESCRIBED_MAX {
        let more = changes.len() - DESCRIBED_MAX;
        let text = format!("{more} more changes to directories");
        sentences.push(undone_change_note(&text));
    }
    sentences
}

/// Returns the paths that the crash has affected, by inode. A file can have other names too.
fn changed_paths(names: &Names, is_unchanged: impl Fn(&Path) -> bool) -> BTreeMap<u64, &PathBuf> {
    let changed = names.iter().filter(|(path, _)| !is_unchanged(path));
    changed.map(|(path, entry)| (entry.inode(), path)).collect()
}
