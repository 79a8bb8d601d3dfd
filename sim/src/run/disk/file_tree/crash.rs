//! The state in which a crash leaves the file system, and the losses that it reports.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use steadfast_base::runtime::FileName;

use super::journal::Step;
use super::undone::{self, Uncommitted};
use super::{Entry, FileTree, Names};
use crate::plan::Key;
use crate::run::disk::file_content::{PAGE, Survivors, copy, lost_bytes};
use crate::run::disk::{Loss, LossDetails, LossReport};
use crate::trace::annotation::{OnExt4, Remainder};

/// The course of a crash, as far as it is needed to describe the losses.
struct Crash {
    /// The entries before the crash.
    before: Names,
    /// The contents of the files with unsynced data before the crash.
    unsynced_files: BTreeMap<PathBuf, Vec<u8>>,
    /// The paths at which part of the unsynced changes survived.
    torn_paths: BTreeSet<PathBuf>,
    uncommitted: Uncommitted,
    /// Whether ext4 could have lost the unsynced data of a file, by inode.
    data_on_ext4: BTreeMap<u64, OnExt4>,
}

impl FileTree {
    /// Discards unsynced changes, as in a crash. A `torn` key selects changes that survive.
    pub(crate) fn crash(&mut self, torn: Option<Key>, report: LossReport) -> Vec<Loss> {
        self.apply_due_writes(u64::MAX);
        self.writeback.waiting.clear();
        let unsynced_files = self.unsynced_files();
        // On ext4, names survive only through the journal.
        let ordered = torn.filter(|_| self.is_ext4());
        let unordered = torn.filter(|_| !self.is_ext4());
        let committed_early = ordered
            .map(|key| self.commit_early(key))
            .unwrap_or_default();
        let mut crash = self.crash_names(unordered, unsynced_files);
        let first_uncommitted = self.journal.abort();
        for (path, entry) in &self.names {
            let name = path.to_string_lossy();
            let inode = entry.inode();
            let uncommitted = first_uncommitted.get(&inode).copied();
            let survivors = match ordered.map(|key| key.with_text(&name)) {
                Some(key) => Survivors::Unwritten(key, uncommitted),
                None => unordered_survivors(unordered, &name),
            };
            let crashed = entry
                .content()
                .ok()
                .and_then(|mut content| content.crash(survivors));
            if crashed.is_some_and(|crashed| crashed.is_torn) || committed_early.contains(&inode) {
                crash.torn_paths.insert(path.clone());
            }
        }
        let unsynced = crash.unsynced_files.iter().filter(|_| torn.is_some());
        let survived = unsynced.filter(|(path, old)| {
            let left = self.names.get(*path).filter(|entry| !entry.is_folder());
            left.is_some_and(|entry| entry.with_bytes(|left| left == old.as_slice()))
        });
        self.survivors = survived
            .map(|(path, old)| (path.display().to_string(), old.len() as u64))
            .collect();
        let files = crash.before.iter().filter(|(_, entry)| !entry.is_folder());
        files
            .filter_map(|(path, entry)| self.loss(&crash, path, entry, report))
            .collect()
    }

    /// Commits a pseudorandom prefix of the journal, and returns the inodes of its records.
    fn commit_early(&mut self, key: Key) -> BTreeSet<u64> {
        let end = self.journal.early_end(key.with_text("journal"));
        let inodes = self.journal.inodes(end).collect();
        self.journal.skip_last_flush(end);
        self.commit(end);
        inodes
    }

    /// Discards the unsynced changes to directories, except those that `torn` selects.
    fn crash_names(
        &mut self,
        torn: Option<Key>,
        unsynced_files: BTreeMap<PathBuf, Vec<u8>>,
    ) -> Crash {
        let survivors = unordered_survivors(torn, "/");
        let unsynced = self.log.unsynced();
        let recovered = self.log.crash(|index| match survivors {
            Survivors::Nothing | Survivors::Unwritten(..) => false,
            Survivors::Subset(key) => key.with(index).chance(0.5),
            Survivors::Prefix(key) => index < key.below(unsynced + 1),
        });
        if let Some(end) = recovered.end {
            // ext4 would have kept a change only together with all earlier records.
            self.commit(self.journal.end_of(Step::Names(end)));
        }
        let lost = recovered.lost.iter();
        let uncommitted = lost.filter(|(position, _)| *position >= self.journal.names_end);
        let uncommitted = Uncommitted::new(uncommitted.map(|(_, change)| change));
        let before = std::mem::replace(&mut self.names, recovered.names);
        if self.serves_processes {
            self.undone_changes = undone::describe(&before, &self.names, &uncommitted);
        }
        self.undone.extend(before.keys().cloned());
        self.undone.retain(|path| !self.names.contains_key(path));
        let data_on_ext4 = unsynced_files.keys().filter_map(|path| {
            let entry = before.get(path)?;
            Some((entry.inode(), entry.content().ok()?.loss_on_ext4()))
        });
        Crash {
            data_on_ext4: data_on_ext4.collect(),
            before,
            unsynced_files,
            // A new name that survives without its data also counts as torn.
            torn_paths: recovered.created,
            uncommitted,
        }
    }

    /// Returns the loss, if any, of the file that was at `path` before the crash.
    fn loss(&self, crash: &Crash, path: &Path, entry: &Entry, report: LossReport) -> Option<Loss> {
        let left = self.names.get(path).filter(|left| !left.is_folder());
        let has_name = left.is_some_and(|left| left.is(entry));
        let old = match crash.unsynced_files.get(path) {
            Some(old) => old,
            None if has_name => return None,
            None => &entry.with_bytes(copy),
        };
        let torn = crash.torn_paths.contains(path);
        let len = left.map_or(old.len() as u64, |left| {
            left.with_bytes(|left| lost_bytes(old, left))
        });
        if len == 0 && left.is_some() {
            return None;
        }
        let details = (report == LossReport::Detailed).then(|| {
            let (changed_len, remainder) = match left {
                Some(left) => left.with_bytes(|left| compare(old, left, len, torn)),
                None if self.has_intact(entry, old) => (len, Remainder::Renamed),
                None => (len, Remainder::Missing),
            };
            let on_ext4 = match crash.data_on_ext4.get(&entry.inode()) {
                _ if self.is_ext4() || !has_name && crash.uncommitted.contains(path, entry) => {
                    OnExt4::Possible
                }
                None | Some(OnExt4::Impossible) => OnExt4::Impossible,
                // ext4 would have kept the name, and tears data in fewer ways.
                Some(_) if !has_name || torn => OnExt4::Partly,
                Some(on_ext4) => *on_ext4,
            };
            LossDetails {
                path: path.display().to_string(),
                changed_len,
                remainder,
                on_ext4: Some(on_ext4),
            }
        });
        Some(Loss {
            file: trace_name(path),
            len,
            torn,
            details,
        })
    }

    /// Returns whether a file has a name, and the given contents.
    fn has_intact(&self, file: &Entry, contents: &[u8]) -> bool {
        self.names.values().any(|named| named.is(file)) && file.with_bytes(|left| left == contents)
    }

    /// Returns the contents of the files that a crash can change.
    fn unsynced_files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut files = BTreeMap::new();
        for (path, entry) in &self.names {
            if let Ok(mut content) = entry.content() {
                content.collect_mapped(0..usize::MAX);
                if !content.is_durable() {
                    files.insert(path.clone(), copy(content.read().unwrap_or_default()));
                }
            }
        }
        files
    }
}

/// Chooses the survivors among the changes to a file, or to all directories for `/`.
fn unordered_survivors(torn: Option<Key>, name: &str) -> Survivors {
    match torn.map(|key| key.with_text(name)) {
        None => Survivors::Nothing,
        // Prefixes are rare among all subsets, but are the most common outcome on Linux.
        Some(key) if key.with_text("order").chance(0.6) => Survivors::Subset(key),
        Some(key) => Survivors::Prefix(key),
    }
}

/// Returns the [`changed_bytes`] and the kind of contents `left`, which differ from `old` in its last
/// `lost` bytes.
fn compare(old: &[u8], left: &[u8], lost: u64, is_torn: bool) -> (u64, Remainder) {
    let equal = old.len() - lost as usize;
    let remainder = match &left[equal..] {
        _ if left.is_empty() => Remainder::Empty,
        rest @ [_, ..] if rest.iter().all(|byte| *byte == 0) => Remainder::Zeros,
        _ => Remainder::of_tail(is_torn),
    };
    let start = equal - equal % PAGE;
    (changed_bytes(&old[start..], &left[start..]), remainder)
}

/// Returns the number of bytes of `old` that are beyond the end of `left`, or between the first and
/// the last difference of a page.
fn changed_bytes(old: &[u8], left: &[u8]) -> u64 {
    let changed = |(old, left): (&[u8], &[u8])| {
        let pairs = || old.iter().zip(left);
        let first = pairs().position(|(old, left)| old != left)?;
        Some(pairs().rposition(|(old, left)| old != left)? + 1 - first)
    };
    let pages = old.chunks(PAGE).zip(left.chunks(PAGE));
    let within: usize = pages
        .filter(|(old, left)| old != left)
        .filter_map(changed)
        .sum();
    (within + old.len().saturating_sub(left.len())) as u64
}

/// Converts a path to a file name for the trace, which allows only letters, digits, `.`,
/// `_`, `-` and `/`.
pub(super) fn trace_name(path: &Path) -> FileName {
    let plain = |c: char| {
        if c.is_ascii_alphanumeric() || "._-/".contains(c) {
            c
        } else {
            '_'
        }
    };
    let text: String = path.to_string_lossy().chars().map(plain).collect();
    let start = text.len().saturating_sub(FileName::LEN_MAX);
    let name = FileName::new(text[start..].trim_start_matches('/'));
    name.unwrap_or_else(|_| FileName::new("unnamed").expect("the name is valid"))
}
