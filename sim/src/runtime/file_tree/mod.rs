//! A path-based file system that tracks which directory entries are durable.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::ops::Bound;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use nix::errno::Errno;
use steadfast::runtime::FileName;

use super::disk::Loss;
use super::file_content::{FileContent, SyncPoint, lost_bytes};
use super::files::OpenFlags;
use crate::keyed::Key;

type Names = BTreeMap<PathBuf, Entry>;

/// A file or directory. An open file keeps its contents even if it is renamed or removed.
#[derive(Debug, Clone)]
pub(super) enum Entry {
    Folder,
    File(Arc<Mutex<FileContent>>),
}

impl Entry {
    fn is(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::File(one), Self::File(other)) => Arc::ptr_eq(one, other),
            _ => false,
        }
    }

    /// Locks and returns the contents of a file.
    pub(super) fn content(&self) -> Result<MutexGuard<'_, FileContent>, Errno> {
        match self {
            Self::Folder => Err(Errno::EISDIR),
            Self::File(content) => Ok(lock(content)),
        }
    }

    pub(super) const fn is_folder(&self) -> bool {
        matches!(self, Self::Folder)
    }

    /// Returns the size in bytes.
    pub(super) fn len(&self) -> u64 {
        let content = self.content();
        content.map_or(0, |content| content.read().map_or(0, <[u8]>::len) as u64)
    }
}

/// A change to directory entries that is not yet durable.
#[derive(Debug)]
enum Change {
    Add(PathBuf, Entry),
    Remove(PathBuf),
    Rename {
        from: PathBuf,
        to: PathBuf,
        moved: Entry,
    },
}

/// The extent of a sync: a position in the directory changes and one in the file's changes.
#[derive(Debug, Clone, Copy)]
pub(super) struct TreePoint {
    names: u64,
    content: Option<SyncPoint>,
}

/// The file system of one node, as seen by programs. The root directory `/` always exists.
///
/// Syncing a file makes its contents and its name durable; syncing a directory makes its
/// entries durable. Entries become durable in the order in which they were changed, as in a
/// journaling file system.
#[derive(Debug)]
pub(crate) struct FileTree {
    /// The entries visible to operations.
    names: Names,
    /// The entries that survive a crash.
    durable: Names,
    /// The changes since `durable`, in order.
    changes: Vec<Change>,
    /// The number of changes that are no longer pending.
    settled: u64,
}

impl FileTree {
    pub(super) const fn new() -> Self {
        Self {
            names: BTreeMap::new(),
            durable: BTreeMap::new(),
            changes: Vec::new(),
            settled: 0,
        }
    }

    pub(super) fn find(&self, path: &Path) -> Result<Entry, Errno> {
        if is_root(path) {
            return Ok(Entry::Folder);
        }
        if let Some(entry) = self.names.get(path) {
            return Ok(entry.clone());
        }
        self.check_parent(path)?;
        Err(Errno::ENOENT)
    }

    pub(super) fn open(&mut self, path: &Path, flags: OpenFlags) -> Result<Entry, Errno> {
        flags.check()?;
        let entry = match self.find(path) {
            Ok(_) if flags.create_new => return Err(Errno::EEXIST),
            Ok(Entry::Folder) if flags.write || flags.append => return Err(Errno::EISDIR),
            Ok(entry) => entry,
            Err(Errno::ENOENT) if flags.create || flags.create_new => {
                self.check_parent(path)?;
                let entry = Entry::File(Arc::new(Mutex::new(FileContent::empty())));
                self.change(Change::Add(path.to_owned(), entry.clone()));
                entry
            }
            Err(error) => return Err(error),
        };
        if flags.truncate && entry.len() > 0 {
            entry.content()?.resize(0);
        }
        Ok(entry)
    }

    pub(super) fn create_folder(&mut self, path: &Path) -> Result<(), Errno> {
        match self.find(path) {
            Ok(_) => Err(Errno::EEXIST),
            Err(Errno::ENOENT) => {
                self.check_parent(path)?;
                self.change(Change::Add(path.to_owned(), Entry::Folder));
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// Creates a directory and its missing parents. Succeeds if it already exists.
    pub(super) fn create_folders(&mut self, path: &Path) -> Result<(), Errno> {
        let mut missing = Vec::new();
        for folder in path.ancestors() {
            match self.names.get(folder) {
                Some(Entry::File(_)) if folder == path => return Err(Errno::EEXIST),
                Some(Entry::File(_)) => return Err(Errno::ENOTDIR),
                Some(Entry::Folder) => break,
                None if is_root(folder) => break,
                None => missing.push(folder),
            }
        }
        for folder in missing.into_iter().rev() {
            self.change(Change::Add(folder.to_owned(), Entry::Folder));
        }
        Ok(())
    }

    pub(super) fn remove_file(&mut self, path: &Path) -> Result<(), Errno> {
        if self.find(path)?.is_folder() {
            return Err(Errno::EISDIR);
        }
        self.change(Change::Remove(path.to_owned()));
        Ok(())
    }

    /// Removes a directory. It must be empty unless `all` is set.
    pub(super) fn remove_folder(&mut self, path: &Path, all: bool) -> Result<(), Errno> {
        if !self.find(path)?.is_folder() {
            return Err(Errno::ENOTDIR);
        }
        if is_root(path) {
            return Err(Errno::EBUSY);
        }
        let below: Vec<_> = below(&self.names, path).cloned().collect();
        if !below.is_empty() && !all {
            return Err(Errno::ENOTEMPTY);
        }
        for path in below.into_iter().rev() {
            self.change(Change::Remove(path));
        }
        self.change(Change::Remove(path.to_owned()));
        Ok(())
    }

    pub(super) fn rename(&mut self, from: &Path, to: &Path) -> Result<(), Errno> {
        let moved = self.find(from)?;
        if from == to {
            return Ok(());
        }
        if is_root(from) || is_root(to) {
            return Err(Errno::EBUSY);
        }
        if to.starts_with(from) {
            return Err(Errno::EINVAL);
        }
        match (self.find(to), moved.is_folder()) {
            (Ok(Entry::Folder), false) => return Err(Errno::EISDIR),
            (Ok(Entry::File(_)), true) => return Err(Errno::ENOTDIR),
            (Ok(Entry::Folder), true) if below(&self.names, to).next().is_some() => {
                return Err(Errno::ENOTEMPTY);
            }
            (Ok(_), _) => {}
            (Err(Errno::ENOENT), _) => self.check_parent(to)?,
            (Err(error), _) => return Err(error),
        }
        let (from, to) = (from.to_owned(), to.to_owned());
        self.change(Change::Rename { from, to, moved });
        Ok(())
    }

    /// Returns the entries of a directory in ascending order.
    pub(super) fn list(&self, path: &Path) -> Result<Vec<(OsString, Entry)>, Errno> {
        if !self.find(path)?.is_folder() {
            return Err(Errno::ENOTDIR);
        }
        let entries = below(&self.names, path).filter(|entry| entry.parent() == Some(path));
        let named = entries.filter_map(|path| {
            let name = path.file_name()?.to_owned();
            Some((name, self.names.get(path)?.clone()))
        });
        Ok(named.collect())
    }

    /// Starts a sync that covers the changes so far.
    pub(super) fn begin_sync(&self, path: &Path, entry: &Entry) -> TreePoint {
        let is_in = |changed: &Path| entry.is_folder() && changed.parent() == Some(path);
        let concerned = |change: &Change| match change {
            Change::Add(path, added) => entry.is(added) || is_in(path),
            Change::Remove(path) => is_in(path),
            Change::Rename { from, to, moved } => entry.is(moved) || is_in(from) || is_in(to),
        };
        let last = self.changes.iter().rposition(concerned);
        TreePoint {
            names: last.map_or(0, |last| self.settled + last as u64 + 1),
            content: entry.content().ok().map(|content| content.begin_sync()),
        }
    }

    /// Completes a sync and returns the number of bytes made durable.
    pub(super) fn finish_sync(&mut self, entry: &Entry, point: TreePoint) -> u64 {
        let count = point.names.saturating_sub(self.settled) as usize;
        let count = count.min(self.changes.len());
        self.settled += count as u64;
        for change in self.changes.drain(..count) {
            apply(&mut self.durable, change);
        }
        match (entry.content(), point.content) {
            (Ok(mut content), Some(point)) => content.finish_sync(point),
            _ => 0,
        }
    }

    /// Fails a sync. The data that it covers is lost in the next crash unless rewritten.
    pub(super) fn fail_sync(entry: &Entry, point: TreePoint) {
        if let (Ok(mut content), Some(point)) = (entry.content(), point.content) {
            content.fail_sync(point);
        }
    }

    /// Applies a crash; see [`Disk::crash`](super::disk::Disk::crash).
    pub(super) fn crash(&mut self, torn: Option<Key>) -> Vec<Loss> {
        let before = self.bytes();
        let changes = std::mem::take(&mut self.changes);
        self.settled += changes.len() as u64;
        let key = torn.map(|key| key.with_text("/"));
        let survivors = key.map_or(0, |key| key.below(changes.len() as u64 + 1) as usize);
        for change in changes.into_iter().take(survivors) {
            apply(&mut self.durable, change);
        }
        self.names.clone_from(&self.durable);
        let mut in_part = BTreeSet::new();
        for (path, entry) in &self.names {
            let key = torn.map(|key| key.with_text(&path.to_string_lossy()));
            let content = entry.content();
            if content.is_ok_and(|mut content| content.crash(key).is_some_and(|(_, torn)| torn)) {
                in_part.insert(path.clone());
            }
        }
        let after = self.bytes();
        let mut losses = Vec::new();
        for (path, before) in before {
            let left = after.get(&path);
            let len = lost_bytes(&before, left.map_or(&[], Vec::as_slice));
            if len > 0 || left.is_none() {
                let (file, torn) = (traced(&path), in_part.contains(&path));
                losses.push(Loss { file, len, torn });
            }
        }
        losses
    }

    /// Deletes all files, synced or not. Returns whether there were any.
    pub(super) fn wipe(&mut self) -> bool {
        let any = !self.names.is_empty() || !self.durable.is_empty();
        self.settled += self.changes.len() as u64;
        self.changes.clear();
        self.names.clear();
        self.durable.clear();
        any
    }

    fn check_parent(&self, path: &Path) -> Result<(), Errno> {
        let Some(parent) = path.parent() else {
            return Ok(());
        };
        if self.find(parent)?.is_folder() {
            Ok(())
        } else {
            Err(Errno::ENOTDIR)
        }
    }

    fn change(&mut self, change: Change) {
        let seen = match &change {
            Change::Add(path, entry) => Change::Add(path.clone(), entry.clone()),
            Change::Remove(path) => Change::Remove(path.clone()),
            Change::Rename { from, to, moved } => Change::Rename {
                from: from.clone(),
                to: to.clone(),
                moved: moved.clone(),
            },
        };
        apply(&mut self.names, seen);
        self.changes.push(change);
    }

    fn bytes(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut all = BTreeMap::new();
        for (path, entry) in &self.names {
            if let Ok(content) = entry.content() {
                all.insert(path.clone(), content.read().unwrap_or_default().to_vec());
            }
        }
        all
    }
}

/// Returns the absolute path with `.` and `..` resolved. Relative paths start at the root.
pub(super) fn absolute(path: &Path) -> PathBuf {
    let mut whole = PathBuf::from("/");
    for part in path.components() {
        match part {
            Component::Normal(name) => whole.push(name),
            Component::ParentDir => {
                whole.pop();
            }
            Component::Prefix(_) | Component::RootDir | Component::CurDir => {}
        }
    }
    whole
}

fn is_root(path: &Path) -> bool {
    path.parent().is_none()
}

/// Returns the paths below a directory in ascending order.
fn below<'a>(names: &'a Names, folder: &'a Path) -> impl Iterator<Item = &'a PathBuf> {
    let behind = (Bound::Excluded(folder), Bound::Unbounded);
    let paths = names.range::<Path, _>(behind).map(|(path, _)| path);
    paths.take_while(move |path| path.starts_with(folder))
}

fn apply(names: &mut Names, change: Change) {
    match change {
        Change::Add(path, entry) => {
            names.insert(path, entry);
        }
        Change::Remove(path) => {
            names.remove(&path);
        }
        Change::Rename { from, to, .. } => {
            let inside: Vec<_> = below(names, &from).cloned().collect();
            for old in std::iter::once(from.clone()).chain(inside) {
                let Some(entry) = names.remove(&old) else {
                    continue;
                };
                let new = match old.strip_prefix(&from) {
                    Ok(rest) if !rest.as_os_str().is_empty() => to.join(rest),
                    _ => to.clone(),
                };
                names.insert(new, entry);
            }
        }
    }
}

/// Converts a path to a file name for the trace, which allows only letters, digits, `.`,
/// `_`, `-` and `/`.
fn traced(path: &Path) -> FileName {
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

fn lock(content: &Mutex<FileContent>) -> MutexGuard<'_, FileContent> {
    content.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITE: OpenFlags = OpenFlags {
        read: true,
        write: true,
        append: false,
        truncate: false,
        create: true,
        create_new: false,
    };

    fn write(tree: &mut FileTree, path: &str, data: &[u8]) -> Entry {
        let entry = tree.open(Path::new(path), WRITE).unwrap();
        entry.content().unwrap().write(0, data);
        entry
    }

    fn sync(tree: &mut FileTree, path: &str) {
        let path = Path::new(path);
        let entry = tree.find(path).unwrap();
        let point = tree.begin_sync(path, &entry);
        tree.finish_sync(&entry, point);
    }

    fn read(tree: &FileTree, path: &str) -> Option<String> {
        let entry = tree.find(Path::new(path)).ok()?;
        let bytes = entry.content().unwrap().read().unwrap().to_vec();
        Some(String::from_utf8(bytes).unwrap())
    }

    #[test]
    fn a_rename_is_undone_by_a_crash_until_the_file_or_its_folder_is_synced() {
        for synced in [None, Some("/state"), Some("/")] {
            let mut tree = FileTree::new();
            write(&mut tree, "/state", b"old");
            sync(&mut tree, "/state");
            write(&mut tree, "/new", b"new");
            sync(&mut tree, "/new");
            tree.rename(Path::new("/new"), Path::new("/state")).unwrap();
            assert_eq!(read(&tree, "/state").unwrap(), "new");
            if let Some(synced) = synced {
                sync(&mut tree, synced);
            }
            let losses = tree.crash(None);
            let (state, new) = (read(&tree, "/state").unwrap(), read(&tree, "/new"));
            match synced {
                None => {
                    assert_eq!((state.as_str(), new.as_deref()), ("old", Some("new")));
                    assert_eq!((losses[0].file.as_str(), losses[0].len), ("state", 3));
                }
                Some(_) => {
                    assert_eq!((state.as_str(), new), ("new", None));
                    assert!(losses.is_empty());
                }
            }
        }
    }

    #[test]
    fn a_rename_may_survive_without_the_bytes() {
        let mut seen = BTreeSet::new();
        for seed in 0..200 {
            let mut tree = FileTree::new();
            write(&mut tree, "/state", b"old");
            sync(&mut tree, "/state");
            write(&mut tree, "/new", b"new");
            tree.rename(Path::new("/new"), Path::new("/state")).unwrap();
            tree.crash(Some(Key::new(seed, "crash")));
            seen.insert(read(&tree, "/state").unwrap());
        }
        let seen: Vec<_> = seen.iter().map(String::as_str).collect();
        assert_eq!(seen, ["", "n", "ne", "new", "old"]);
    }

    #[test]
    fn names_become_durable_in_order() {
        let mut tree = FileTree::new();
        write(&mut tree, "/log", b"1");
        sync(&mut tree, "/log");
        tree.rename(Path::new("/log"), Path::new("/log.1")).unwrap();
        write(&mut tree, "/log", b"2");
        sync(&mut tree, "/log");
        tree.crash(None);
        assert_eq!(read(&tree, "/log.1").as_deref(), Some("1"));
        assert_eq!(read(&tree, "/log").as_deref(), Some("2"));
    }

    #[test]
    fn folders_move_with_what_is_in_them() {
        let mut tree = FileTree::new();
        tree.create_folders(Path::new("/a/b")).unwrap();
        write(&mut tree, "/a/b/file", b"x");
        tree.rename(Path::new("/a"), Path::new("/c")).unwrap();
        assert_eq!(read(&tree, "/c/b/file").as_deref(), Some("x"));
        assert!(matches!(tree.find(Path::new("/a/b")), Err(Errno::ENOENT)));
        let names = tree.list(Path::new("/c")).unwrap();
        assert_eq!(names.len(), 1);
        assert_eq!(
            tree.remove_folder(Path::new("/c"), false),
            Err(Errno::ENOTEMPTY)
        );
        tree.remove_folder(Path::new("/c"), true).unwrap();
        assert!(tree.list(Path::new("/")).unwrap().is_empty());
    }

    #[test]
    fn errors_are_those_of_linux() {
        let mut tree = FileTree::new();
        let read_only = OpenFlags {
            read: true,
            ..OpenFlags::default()
        };
        let path = Path::new;
        write(&mut tree, "/file", b"x");
        tree.create_folder(path("/folder")).unwrap();
        let open = |tree: &mut FileTree, at, flags| tree.open(path(at), flags).err();
        assert_eq!(open(&mut tree, "/none", read_only), Some(Errno::ENOENT));
        assert_eq!(open(&mut tree, "/none/x", WRITE), Some(Errno::ENOENT));
        assert_eq!(open(&mut tree, "/file/x", WRITE), Some(Errno::ENOTDIR));
        assert_eq!(open(&mut tree, "/folder", WRITE), Some(Errno::EISDIR));
        assert_eq!(
            open(&mut tree, "/file", OpenFlags::default()),
            Some(Errno::EINVAL)
        );
        assert_eq!(tree.create_folder(path("/file")), Err(Errno::EEXIST));
        assert_eq!(tree.remove_file(path("/folder")), Err(Errno::EISDIR));
        assert_eq!(
            tree.rename(path("/file"), path("/folder")),
            Err(Errno::EISDIR)
        );
        assert_eq!(
            tree.rename(path("/folder"), path("/folder/x")),
            Err(Errno::EINVAL)
        );
    }

    #[test]
    fn paths_are_made_plain() {
        let cases = [
            ("a/b", "/a/b"),
            ("/a/../b/./c", "/b/c"),
            ("..", "/"),
            ("", "/"),
        ];
        for (path, plain) in cases {
            assert_eq!(absolute(Path::new(path)), Path::new(plain));
        }
        assert_eq!(traced(Path::new("/ä b/c")).as_str(), "__b/c");
        assert_eq!(traced(Path::new(&"/x".repeat(300))).as_str().len(), 199);
    }
}
