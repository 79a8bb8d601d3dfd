//! The durable directory entries of a disk, and the changes that are not yet durable.
//!
//! Unsynced changes may persist in any subset that leaves the file system consistent. A
//! change is atomic, and persists only together with the earlier changes that it depends on:
//!
//! - Changes to one name persist in order.
//! - A directory is removed only after it became empty.
//! - An entry moves to another directory only after that directory became reachable.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::{DirectoryId, Entry, Names, ROOT};

/// A name in a directory. Unlike a path, it is unaffected by renames of the directory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Link {
    pub(super) folder: DirectoryId,
    pub(super) name: OsString,
}

impl Link {
    /// Returns a bound that precedes all names in a directory.
    fn first_in(folder: DirectoryId) -> Self {
        let name = OsString::new();
        Self { folder, name }
    }
}

/// A name, and its path at the time of a change.
#[derive(Debug)]
pub(super) struct Name {
    pub(super) link: Link,
    pub(super) path: PathBuf,
}

/// A creation, removal or rename.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) entry: Entry,
    /// The name that the entry loses.
    pub(super) from: Option<Name>,
    /// The name that the entry gains.
    pub(super) to: Option<Name>,
    /// For a move to another directory, the names that lead to that directory.
    pub(super) route: Vec<Link>,
    /// The empty directory that the change removes or replaces.
    pub(super) emptied: Option<DirectoryId>,
}

impl Change {
    fn links(&self) -> impl Iterator<Item = &Link> {
        self.from.iter().chain(&self.to).map(|name| &name.link)
    }

    fn apply(self, links: &mut BTreeMap<Link, Entry>) {
        if let Some(Name { link, .. }) = self.from {
            links.remove(&link);
        }
        if let Some(Name { link, .. }) = self.to {
            links.insert(link, self.entry);
        }
    }
}

/// The effect of a crash on the directories.
pub(super) struct Recovered {
    /// All remaining entries.
    pub(super) names: Names,
    /// The paths that surviving unsynced changes created.
    pub(super) created: BTreeSet<PathBuf>,
    /// The position after the last of those changes, if there is one.
    pub(super) end: Option<u64>,
    /// The other unsynced changes, by position.
    pub(super) lost: Vec<(u64, Change)>,
}

/// The directory entries that survive a crash, and the changes since.
#[derive(Debug)]
pub(super) struct EntryLog {
    durable: BTreeMap<Link, Entry>,
    /// The unsynced changes by position.
    pending: BTreeMap<u64, Change>,
    end: u64,
}

impl EntryLog {
    pub(super) const fn new() -> Self {
        Self {
            durable: BTreeMap::new(),
            pending: BTreeMap::new(),
            end: 0,
        }
    }

    pub(super) fn push(&mut self, change: Change) {
        self.pending.insert(self.end, change);
        self.end += 1;
    }

    /// Returns the position after the last change.
    pub(super) const fn end(&self) -> u64 {
        self.end
    }

    /// Returns the number of unsynced changes.
    pub(super) fn unsynced(&self) -> u64 {
        self.pending.len() as u64
    }

    /// Returns the position after the last change to a file's name, or to the entries of
    /// the directory at `path`.
    pub(super) fn end_of(&self, path: &Path, entry: &Entry) -> u64 {
        let is_relevant = |change: &Change| match entry {
            Entry::Folder(_) => {
                let mut names = change.from.iter().chain(&change.to);
                names.any(|name| name.path.parent() == Some(path))
            }
            Entry::File(..) => change.to.is_some() && entry.is(&change.entry),
        };
        let last = self.pending.iter().rfind(|(_, change)| is_relevant(change));
        last.map_or(0, |(position, _)| position + 1)
    }

    /// Makes all changes before `end` durable.
    pub(super) fn sync_all(&mut self, end: u64) {
        for (_, change) in self.pending.extract_if(..end, |_, _| true) {
            change.apply(&mut self.durable);
        }
    }

    /// Makes the changes to one directory before `end` durable, with their dependencies.
    pub(super) fn sync_folder(&mut self, folder: DirectoryId, end: u64) {
        self.sync_selected(BTreeSet::from([folder]), BTreeSet::new(), end);
    }

    /// Makes the changes from `start` on durable, with their dependencies.
    pub(super) fn sync_since(&mut self, start: u64) {
        let changes = self.pending.range(start..);
        let links = changes.flat_map(|(_, change)| change.links().cloned());
        self.sync_selected(BTreeSet::new(), links.collect(), self.end);
    }

    /// Makes the changes before `end` that touch `folders` or `links` durable. The backward scan
    /// adds the dependencies of each selected change, which always precede it.
    fn sync_selected(
        &mut self,
        mut folders: BTreeSet<DirectoryId>,
        mut links: BTreeSet<Link>,
        end: u64,
    ) {
        let mut covered = BTreeSet::new();
        for (position, change) in self.pending.range(..end).rev() {
            let is_needed = |link: &Link| folders.contains(&link.folder) || links.contains(link);
            if change.links().any(is_needed) {
                links.extend(change.links().chain(&change.route).cloned());
                folders.extend(change.emptied);
                covered.insert(*position);
            }
        }
        let is_covered = |position: &u64, _: &mut Change| covered.contains(position);
        for (_, change) in self.pending.extract_if(..end, is_covered) {
            change.apply(&mut self.durable);
        }
    }

    /// Applies a crash. The unsynced change with index `i` survives if `persists(i)` and all
    /// of its dependencies survive.
    pub(super) fn crash(&mut self, persists: impl Fn(u64) -> bool) -> Recovered {
        let mut created = BTreeSet::new();
        let mut end = None;
        let mut lost = Vec::new();
        // The directories and names that lost a change. Later changes that depend on them are lost too.
        let mut folders = BTreeSet::new();
        let mut links = BTreeSet::new();
        for (index, (position, change)) in (0..).zip(std::mem::take(&mut self.pending)) {
            let is_lost = |link: &Link| links.contains(link);
            let is_blocked = change.links().chain(&change.route).any(is_lost)
                || change.emptied.is_some_and(|id| folders.contains(&id));
            if is_blocked || !persists(index) {
                folders.extend(change.links().map(|link| link.folder));
                links.extend(change.links().cloned());
                lost.push((position, change));
            } else {
                end = Some(position + 1);
                created.extend(change.to.iter().map(|name| name.path.clone()));
                change.apply(&mut self.durable);
            }
        }
        Recovered {
            names: self.keep_reachable(),
            created,
            end,
            lost,
        }
    }

    /// Deletes all entries, synced or not. Returns whether any was durable.
    pub(super) fn wipe(&mut self) -> bool {
        self.pending.clear();
        !std::mem::take(&mut self.durable).is_empty()
    }

    /// Discards the entries of directories that have no name, and returns all other paths.
    fn keep_reachable(&mut self) -> Names {
        let mut unvisited = std::mem::take(&mut self.durable);
        let mut names = Names::new();
        let mut folders = vec![(ROOT, PathBuf::from("/"))];
        while let Some((id, folder)) = folders.pop() {
            let inside = Link::first_in(id)..Link::first_in(id + 1);
            for (link, entry) in unvisited.extract_if(inside, |_, _| true) {
                let path = folder.join(&link.name);
                folders.extend(entry.folder().map(|id| (id, path.clone())));
                names.insert(path, entry.clone());
                self.durable.insert(link, entry);
            }
        }
        names
    }
}
