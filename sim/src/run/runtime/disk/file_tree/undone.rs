//! Describes the changes to directories that a crash has undone.

use std::path::{Path, PathBuf};

use steadfast::collections::SortedMap;

use super::{Entry, Names};
use crate::trace::conventions::undone_change_note;

/// The maximum number of changes that are described for one crash.
const DESCRIBED_MAX: usize = 8;

/// Returns one sentence for each difference between the entries before and after a crash. The
/// contents of a directory that was itself affected are omitted.
pub(super) fn describe(before: &Names, after: &Names) -> Vec<String> {
    let inode = |names: &Names, path: &Path| names.get(path).map(Entry::inode);
    let is_unchanged = |path: &Path| inode(before, path) == inode(after, path);
    let is_topmost = |path: &Path| !is_unchanged(path) && path.parent().is_some_and(is_unchanged);
    let old_paths = changed_paths(after, is_unchanged);
    let new_paths = changed_paths(before, is_unchanged);
    let mut changes = Vec::new();
    for (path, entry) in before.iter().filter(|(path, _)| is_topmost(path)) {
        let change = match old_paths.get(&entry.inode()) {
            Some(old) => format!("rename of {} to {}", old.display(), path.display()),
            None => format!("creation of {}", path.display()),
        };
        changes.push((change, path));
    }
    for (path, entry) in after.iter().filter(|(path, _)| is_topmost(path)) {
        if !new_paths.contains_key(&entry.inode()) && !before.contains_key(path) {
            changes.push((format!("removal of {}", path.display()), path));
        }
    }
    // No program expects shared memory to survive a crash.
    changes.retain(|(_, path)| !path.starts_with("/dev/shm"));
    let described = changes.iter().take(DESCRIBED_MAX).map(|(change, path)| {
        let directory = path.parent().unwrap_or(path).display();
        let text = format!("the {change}, because the directory {directory} was not synced");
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
fn changed_paths(names: &Names, is_unchanged: impl Fn(&Path) -> bool) -> SortedMap<u64, &PathBuf> {
    let changed = names.iter().filter(|(path, _)| !is_unchanged(path));
    changed.map(|(path, entry)| (entry.inode(), path)).collect()
}
