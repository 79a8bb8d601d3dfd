//! The disk of one node: its current and its durable contents.
//!
//! It has flat files for the `Storage` capability, and the directories of `file_tree`. Both keep
//! their data in `file_content`, which decides what survives a crash. `corruption` damages synced
//! data, and `operation` applies the other faults. Nothing here has access to tasks or the trace.

mod corruption;
pub(crate) mod file_content;
pub(crate) mod file_tree;
pub(crate) mod flags;
mod mirror;
pub(crate) mod operation;

use std::collections::BTreeMap;
use std::task::Waker;

use steadfast_base::runtime::FileName;

use self::file_content::{Crashed, FileContent, Survivors};
use self::file_tree::FileTree;
use crate::check::framework::FileVersions;
use crate::plan::Key;
use crate::trace::annotation::{OnExt4, Remainder};

pub(crate) use corruption::corrupt_file;

#[derive(Debug, Default)]
struct File {
    content: FileContent,
    /// The number of operations so far, including failed ones; see
    /// [`Disk::next_operation`].
    operations: u64,
}

/// The data that one file lost in a crash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Loss {
    pub(crate) file: FileName,
    /// The number of bytes lost, counted from the first byte that differs.
    pub(crate) len: u64,
    /// Whether part of the unsynced data survived.
    pub(crate) torn: bool,
    /// Present with [`LossReport::Detailed`].
    pub(crate) details: Option<LossDetails>,
}

/// The description of a [`Loss`] for an annotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LossDetails {
    /// The name that the program uses, which [`Loss::file`] may only approximate.
    pub(crate) path: String,
    /// The number of lost bytes that reports show, which excludes unchanged pages.
    pub(crate) changed_len: u64,
    pub(crate) remainder: Remainder,
    /// Whether ext4 could lose the data, unless it is a file of `Storage`.
    pub(crate) on_ext4: Option<OnExt4>,
}

/// The extent to which a crash describes its losses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LossReport {
    /// Only the facts that the trace records.
    Brief,
    /// Also the [`LossDetails`], which take further passes over the files.
    Detailed,
}

/// The disk of one node. Only synced data is guaranteed to survive a crash.
///
/// Removed files keep an empty entry, so that operations on a name are counted across the
/// whole run. A run uses few names.
#[derive(Debug)]
pub(crate) struct Disk {
    /// Whether `FailedWrite` or `FailedSync` has failed an operation, and its crash is still to come.
    pub(crate) has_failed: bool,
    /// The tasks that wait for the end of a stall.
    pub(crate) waiting: Vec<Waker>,
    files: BTreeMap<FileName, File>,
    /// Operation counts for listings, by prefix, and for paths.
    lists: BTreeMap<String, u64>,
    /// The path-based file system.
    pub(crate) tree: FileTree,
    /// The time until which a limited throughput is reserved, in nanoseconds.
    pub(crate) busy_until: u64,
    /// The number of wipes and corruptions so far.
    pub(crate) damages: u64,
}

impl Disk {
    pub(crate) const fn new() -> Self {
        Self {
            has_failed: false,
            waiting: Vec::new(),
            files: BTreeMap::new(),
            lists: BTreeMap::new(),
            tree: FileTree::new(),
            busy_until: 0,
            damages: 0,
        }
    }

    /// Returns the ordinal of the next operation on a file, starting at 1.
    pub(crate) fn next_operation(&mut self, file: &FileName) -> u64 {
        let file = self.file(file);
        file.operations += 1;
        file.operations
    }

    /// Returns the ordinal of the next listing of a prefix, starting at 1.
    pub(crate) fn next_listing(&mut self, prefix: &str) -> u64 {
        let lists = self.lists.entry(prefix.to_owned()).or_default();
        *lists += 1;
        *lists
    }

    /// Returns the number of operations on a file, or listings of a prefix, so far.
    pub(crate) fn operations(&self, text: &str, file: Option<&FileName>) -> u64 {
        let count = match file {
            Some(file) => self.files.get(file).map(|file| file.operations),
            None => self.lists.get(text).copied(),
        };
        count.unwrap_or(0)
    }

    pub(crate) fn read(&self, file: &FileName) -> Option<&[u8]> {
        self.files.get(file)?.content.read()
    }

    pub(crate) fn content(&mut self, file: &FileName) -> &mut FileContent {
        &mut self.file(file).content
    }

    /// Returns the versions of all files, in ascending order of their names.
    pub(crate) fn versions(&self) -> Vec<FileVersions<'_>> {
        let files = self.files.iter();
        files
            .map(|(name, file)| file.content.versions(name))
            .collect()
    }

    /// Returns the names that start with `prefix`, in ascending order.
    pub(crate) fn list(&self, prefix: &str) -> Vec<FileName> {
        let present = self
            .files
            .iter()
            .filter(|(name, file)| file.content.exists() && name.as_str().starts_with(prefix));
        present.map(|(name, _)| name.clone()).collect()
    }

    /// Discards unsynced changes, as in a crash. With a `torn` key, a pseudorandom prefix
    /// of the changes survives, and its last append may be partial. Any subset of appended
    /// pages may survive instead. The path-based file system has more outcomes; see
    /// [`FileTree::crash`].
    pub(crate) fn crash(&mut self, torn: Option<Key>, report: LossReport) -> Vec<Loss> {
        let mut losses = Vec::new();
        for (name, file) in &mut self.files {
            // A replacement or removal is atomic, and ordered with the appends around it.
            let reorders = file.content.has_only_appends();
            let survivors = match torn.map(|key| key.with_text(name.as_str())) {
                None => Survivors::Nothing,
                Some(key) if reorders && key.with_text("order").chance(0.6) => {
                    Survivors::Subset(key)
                }
                Some(key) => Survivors::Prefix(key),
            };
            let crashed = file.content.crash(survivors);
            if let Some(Crashed { lost, is_torn }) = crashed {
                let details = (report == LossReport::Detailed).then(|| LossDetails {
                    path: name.to_string(),
                    changed_len: lost,
                    remainder: Remainder::of_tail(is_torn),
                    on_ext4: None,
                });
                losses.push(Loss {
                    file: name.clone(),
                    len: lost,
                    torn: is_torn,
                    details,
                });
            }
        }
        losses.extend(self.tree.crash(torn, report));
        losses
    }

    /// Takes the descriptions of the changes to directories that the last crash undid.
    pub(crate) fn take_undone_changes(&mut self) -> Vec<String> {
        std::mem::take(&mut self.tree.undone_changes)
    }

    /// Deletes all files, synced or not. Returns whether there were any.
    pub(crate) fn wipe(&mut self) -> bool {
        self.damages += 1;
        let mut any = self.tree.wipe();
        for file in self.files.values_mut() {
            any |= file.content.wipe();
        }
        any
    }

    fn file(&mut self, name: &FileName) -> &mut File {
        self.files.entry(name.clone()).or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::LossReport::Detailed;
    use super::*;

    /// Returns an empty disk, and a name for the file of a test.
    fn empty_disk(name: &str) -> (Disk, FileName) {
        let disk = Disk::new();
        (disk, FileName::new(name).unwrap())
    }

    /// Crashes the disk, and returns the contents that the file has then.
    fn after_crash<'a>(disk: &'a mut Disk, file: &FileName) -> Option<&'a [u8]> {
        disk.crash(None, Detailed);
        disk.read(file)
    }

    fn sync(disk: &mut Disk, file: &FileName) {
        let point = disk.content(file).begin_sync();
        disk.content(file).finish_sync(point);
    }

    #[test]
    fn crash_keeps_only_synced_data() {
        let (mut disk, file) = empty_disk("log");
        disk.content(&file).append(b"kept ");
        sync(&mut disk, &file);
        disk.content(&file).append(b"lost");
        assert_eq!(disk.read(&file), Some(&b"kept lost"[..]));
        let losses = disk.crash(None, Detailed);
        assert_eq!(disk.read(&file), Some(&b"kept "[..]));
        let details = LossDetails {
            path: file.to_string(),
            changed_len: 4,
            remainder: Remainder::Earlier,
            on_ext4: None,
        };
        let expected = Loss {
            file,
            len: 4,
            torn: false,
            details: Some(details),
        };
        assert_eq!(losses, [expected]);
        assert!(disk.crash(None, Detailed).is_empty());
    }

    #[test]
    fn crash_removes_a_file_that_was_never_synced() {
        let (mut disk, file) = empty_disk("a");
        disk.content(&file).replace(b"x");
        assert_eq!(after_crash(&mut disk, &file), None);
        assert!(disk.list("").is_empty());
    }

    #[test]
    fn crash_undoes_an_unsynced_replace_or_removal() {
        let (mut disk, file) = empty_disk("a");
        disk.content(&file).replace(b"old");
        sync(&mut disk, &file);
        disk.content(&file).replace(b"new");
        assert_eq!(after_crash(&mut disk, &file), Some(&b"old"[..]));
        disk.content(&file).remove();
        assert_eq!(disk.read(&file), None);
        assert_eq!(after_crash(&mut disk, &file), Some(&b"old"[..]));
        disk.content(&file).remove();
        sync(&mut disk, &file);
        assert_eq!(after_crash(&mut disk, &file), None);
    }

    #[test]
    fn sync_covers_only_earlier_writes() {
        let (mut disk, file) = empty_disk("a");
        disk.content(&file).append(b"1");
        let point = disk.content(&file).begin_sync();
        disk.content(&file).append(b"2");
        assert_eq!(disk.content(&file).finish_sync(point), 1);
        assert_eq!(after_crash(&mut disk, &file), Some(&b"1"[..]));
    }

    #[test]
    fn sync_after_a_failed_sync_covers_only_later_writes() {
        let (mut disk, file) = empty_disk("a");
        disk.content(&file).append(b"12");
        let point = disk.content(&file).begin_sync();
        disk.content(&file).fail_sync(point);
        disk.content(&file).append(b"3");
        sync(&mut disk, &file);
        assert_eq!(disk.read(&file), Some(&b"123"[..]));
        assert_eq!(after_crash(&mut disk, &file), Some(&b"\0\x003"[..]));
        disk.content(&file).replace(b"again");
        sync(&mut disk, &file);
        assert_eq!(after_crash(&mut disk, &file), Some(&b"again"[..]));
    }

    #[test]
    fn torn_tail_is_a_prefix_of_the_changes() {
        let mut seen = BTreeSet::new();
        for seed in 0..400 {
            let (mut disk, file) = empty_disk("a");
            disk.content(&file).replace(b"old");
            sync(&mut disk, &file);
            disk.content(&file).append(b"abc");
            disk.content(&file).replace(b"new");
            disk.content(&file).append(b"xyz");
            disk.crash(Some(Key::new(seed, "crash")), Detailed);
            let content = disk.read(&file).unwrap().to_vec();
            seen.insert(String::from_utf8(content).unwrap());
        }
        let allowed = [
            "new", "newx", "newxy", "newxyz", "old", "olda", "oldab", "oldabc",
        ];
        assert_eq!(seen.iter().map(String::as_str).collect::<Vec<_>>(), allowed);
    }

    #[test]
    fn damage_lasts_until_a_replacement_is_synced() {
        let (mut disk, file) = empty_disk("a");
        let damaged = |disk: &Disk| {
            let versions = disk.versions()[0];
            (versions.synced.is_damaged, versions.latest.is_damaged)
        };
        disk.content(&file).damage(|bytes| *bytes = Some(vec![0]));
        disk.content(&file).append(b"1");
        sync(&mut disk, &file);
        assert_eq!(damaged(&disk), (true, true));
        disk.content(&file).replace(b"new");
        assert_eq!(damaged(&disk), (true, false));
        sync(&mut disk, &file);
        assert_eq!(damaged(&disk), (false, false));
    }

    #[test]
    fn wipe_deletes_files_but_keeps_operation_counts() {
        let (mut disk, file) = empty_disk("a");
        assert!(!disk.wipe());
        assert_eq!(disk.next_operation(&file), 1);
        disk.content(&file).append(b"1");
        sync(&mut disk, &file);
        assert!(disk.wipe());
        assert_eq!(after_crash(&mut disk, &file), None);
        assert_eq!(disk.next_operation(&file), 2);
    }
}
