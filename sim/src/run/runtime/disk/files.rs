//! An operating-system-style file API for simulated nodes.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use steadfast::runtime::StorageOperation;

use super::file_tree::{Entry, FileTree, Write, absolute};
use super::storage::{OPERATION_TIME, SYNC_TIME};
use crate::plan::{Key, SimulationModel};
use crate::run::runtime::SimRuntime;

/// The longest time for which a write that is not awaited stays invisible, in nanoseconds.
const BACKGROUND_MAX: u64 = 1_000_000;

/// Path-based access to the files of one simulated node, for programs that do not use
/// [`Storage`](steadfast::runtime::Storage).
///
/// The disk is initially empty, and relative paths start at `/`. A crash discards unsynced
/// data and undoes unsynced renames, removals and creations. Syncing a file makes its
/// contents durable, but not its name; syncing a directory makes its entries durable. Under
/// [`TornTail`](crate::fault::Fault::TornTail), unsynced pages and entries survive in any
/// order. Disk faults apply, and error codes match those of Linux.
#[derive(Debug, Clone)]
pub struct SimFiles(SimRuntime);

/// Options for opening a file, named as in [`std::fs::OpenOptions`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenFlags {
    /// Opens the file for reading.
    pub read: bool,
    /// Opens the file for writing.
    pub write: bool,
    /// Makes all writes go to the end of the file.
    pub append: bool,
    /// Truncates the file to length 0.
    pub truncate: bool,
    /// Creates the file if it does not exist.
    pub create: bool,
    /// Creates the file and fails if it already exists.
    pub create_new: bool,
}

impl OpenFlags {
    /// Rejects the same combinations as the standard library.
    pub(super) const fn check(self) -> Result<(), Errno> {
        let writes = self.write || self.append;
        let creates = self.truncate || self.create || self.create_new;
        let bad = ((creates || !self.read) && !writes)
            || (self.append && self.truncate && !self.create_new);
        if bad { Err(Errno::EINVAL) } else { Ok(()) }
    }
}

/// The metadata of a file or directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct FileStatus {
    /// Whether it is a directory.
    pub is_folder: bool,
    /// The size in bytes.
    pub len: u64,
}

impl From<&Entry> for FileStatus {
    fn from(entry: &Entry) -> Self {
        Self {
            is_folder: entry.is_folder(),
            len: entry.len(),
        }
    }
}

/// An open file or directory. A directory can only be synced.
#[derive(Debug, Clone)]
pub struct SimFile {
    files: SimFiles,
    path: PathBuf,
    entry: Entry,
    flags: OpenFlags,
    /// Identifies this file and its clones among the writes in progress.
    handle: u64,
}

impl SimFiles {
    pub(crate) const fn new(runtime: SimRuntime) -> Self {
        Self(runtime)
    }

    /// Opens a file.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `open(2)` on Linux.
    pub async fn open(&self, path: &Path, flags: OpenFlags) -> io::Result<SimFile> {
        // `absolute` would turn it into the root. It is the `parent` of a bare file name.
        if path.as_os_str().is_empty() && self.0.0.shared.lock().model >= SimulationModel::V2 {
            return Err(Errno::ENOENT.into());
        }
        let path = absolute(path);
        let changes = flags.create || flags.create_new || flags.truncate;
        let operation = if changes {
            StorageOperation::Replace
        } else {
            StorageOperation::Read
        };
        let open = |tree: &mut FileTree| Ok((0, (tree.open(&path, flags)?, tree.next_id())));
        let (entry, handle) = self.perform(operation, &path, open).await?;
        Ok(SimFile {
            files: self.clone(),
            path,
            entry,
            flags,
            handle,
        })
    }

    /// Returns the metadata of a file or directory.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `stat(2)` on Linux.
    pub async fn status(&self, path: &Path) -> io::Result<FileStatus> {
        let path = absolute(path);
        let find = |tree: &mut FileTree| Ok((0, FileStatus::from(&tree.find(&path)?)));
        self.perform(StorageOperation::Read, &path, find).await
    }

    /// Returns the absolute form of an existing path, with `.` and `..` resolved.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `stat(2)` on Linux.
    pub async fn canonicalize(&self, path: &Path) -> io::Result<PathBuf> {
        self.status(path).await.map(|_| absolute(path))
    }

    /// Creates a directory. If `all` is set, also creates missing parents and succeeds if
    /// the directory already exists.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `mkdir(2)` on Linux.
    pub async fn create_folder(&self, path: &Path, all: bool) -> io::Result<()> {
        let path = absolute(path);
        let create = |tree: &mut FileTree| {
            let created = if all {
                tree.create_folders(&path)
            } else {
                tree.create_folder(&path)
            };
            created.map(|()| (0, ()))
        };
        self.perform(StorageOperation::Replace, &path, create).await
    }

    /// Removes a file.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `unlink(2)` on Linux.
    pub async fn remove_file(&self, path: &Path) -> io::Result<()> {
        let path = absolute(path);
        let remove = |tree: &mut FileTree| tree.remove_file(&path).map(|()| (0, ()));
        self.perform(StorageOperation::Remove, &path, remove).await
    }

    /// Removes a directory, including its contents if `all` is set.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `rmdir(2)` on Linux.
    pub async fn remove_folder(&self, path: &Path, all: bool) -> io::Result<()> {
        let path = absolute(path);
        let remove = |tree: &mut FileTree| tree.remove_folder(&path, all).map(|()| (0, ()));
        self.perform(StorageOperation::Remove, &path, remove).await
    }

    /// Renames a file or directory, replacing any file at `to`.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `rename(2)` on Linux.
    pub async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (from, to) = (absolute(from), absolute(to));
        let rename = |tree: &mut FileTree| tree.rename(&from, &to).map(|()| (0, ()));
        self.perform(StorageOperation::Replace, &to, rename).await
    }

    /// Returns the entries of a directory in ascending order.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `opendir(3)` on Linux.
    pub async fn list(&self, path: &Path) -> io::Result<Vec<(OsString, FileStatus)>> {
        let path = absolute(path);
        let list = |tree: &mut FileTree| {
            let entries = tree.list(&path)?.into_iter();
            let named: Vec<_> = entries
                .map(|(name, entry)| (name, FileStatus::from(&entry)))
                .collect();
            Ok((named.len() as u64, named))
        };
        self.perform(StorageOperation::List, &path, list).await
    }

    /// Returns the entries of a directory in an order that the seed chooses, like
    /// `readdir(3)`. Two names have the same relative order throughout a run.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `opendir(3)` on Linux.
    pub async fn list_unordered(&self, path: &Path) -> io::Result<Vec<(OsString, FileStatus)>> {
        let mut entries = self.list(path).await?;
        if let Some(key) = self.key("directory order") {
            entries.sort_by_cached_key(|(name, _)| key.with_text(&name.to_string_lossy()).bits());
        }
        Ok(entries)
    }

    /// Returns the inode number and metadata of a path, without faults, latency or a trace
    /// record.
    #[doc(hidden)]
    #[must_use]
    pub fn peek(&self, path: &Path) -> Option<(u64, FileStatus)> {
        let entry = self.0.with_tree(|tree| tree.find(&absolute(path))).ok()?;
        Some((entry.inode(), FileStatus::from(&entry)))
    }

    /// Creates a durable file with its parents, or a directory if `data` is `None`, without
    /// faults, latency or a trace record. Does nothing if the path exists.
    ///
    /// # Errors
    ///
    /// Returns an error if a parent is a file.
    #[doc(hidden)]
    pub fn install(&self, path: &Path, data: Option<&[u8]>) -> io::Result<()> {
        let install = |tree: &mut FileTree| tree.install(&absolute(path), data);
        Ok(self.0.with_tree(install)?)
    }

    /// Returns this node's key for a decision, or `None` under [`SimulationModel::V1`],
    /// which does not make it.
    fn key(&self, decision: &str) -> Option<Key> {
        let instance = &self.0.0;
        let state = instance.shared.lock();
        let key = Key::new(state.seed, decision).with(u64::from(instance.node.0));
        (state.model >= SimulationModel::V2).then_some(key)
    }

    /// Performs an operation, which takes effect immediately, and then waits for the disk's
    /// latency.
    async fn perform<T>(
        &self,
        kind: StorageOperation,
        path: &Path,
        work: impl FnOnce(&mut FileTree) -> Result<(u64, T), Errno>,
    ) -> io::Result<T> {
        let text = path.to_string_lossy();
        let mut len = 0;
        let result = self
            .0
            .on_tree(kind, &text, |tree| work(tree).inspect(|done| len = done.0));
        self.0.wait_for_latency(OPERATION_TIME, &text, None).await;
        if matches!(kind, StorageOperation::Read | StorageOperation::Append) {
            self.0.wait_for_transfer(len).await;
        }
        result.map_err(io::Error::from)
    }
}

impl SimFile {
    /// Returns the file's metadata.
    #[must_use]
    pub fn status(&self) -> FileStatus {
        self.files.0.with_tree(|_| FileStatus::from(&self.entry))
    }

    /// Returns the file's inode number.
    #[doc(hidden)]
    #[must_use]
    pub const fn inode(&self) -> u64 {
        self.entry.inode()
    }

    /// Reads up to `len` bytes at offset `at`. Returns no bytes at the end of the file.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `pread(2)` on Linux.
    pub async fn read_at(&self, at: u64, len: usize) -> io::Result<Vec<u8>> {
        let read = |tree: &mut FileTree| {
            tree.background.complete(self.handle);
            let content = self.entry.content()?;
            if !self.flags.read {
                return Err(Errno::EBADF);
            }
            let bytes = content.read().unwrap_or_default();
            let start = usize::try_from(at).unwrap_or(usize::MAX).min(bytes.len());
            let end = start.saturating_add(len).min(bytes.len());
            Ok(((end - start) as u64, bytes[start..end].to_vec()))
        };
        let kind = StorageOperation::Read;
        self.files.perform(kind, &self.path, read).await
    }

    /// Writes at offset `at`, or at the end if the file was opened for appending. Returns
    /// the offset after the written data.
    ///
    /// Once the future has been polled, the write takes effect even if the future is
    /// dropped. Unless it completes, other handles may not see the data for up to 1 ms.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `pwrite(2)` on Linux.
    pub async fn write_at(&self, at: u64, data: &[u8]) -> io::Result<u64> {
        let runtime = &self.files.0;
        runtime.note_write(&self.path.to_string_lossy(), data);
        let (now, key) = (runtime.0.shared.now(), self.files.key("background write"));
        let write = |tree: &mut FileTree| {
            tree.background.complete(self.handle);
            let at = match (self.entry.is_folder(), self.flags.append, self.flags.write) {
                (true, _, _) => return Err(Errno::EISDIR),
                (false, true, _) => None,
                (false, false, true) => Some(usize::try_from(at).map_err(|_| Errno::EFBIG)?),
                (false, false, false) => return Err(Errno::EBADF),
            };
            let start = at.unwrap_or_else(|| self.entry.len() as usize);
            if start.saturating_add(data.len()) > FILE_MAX {
                return Err(Errno::EFBIG);
            }
            let key = key.map(|key| key.with(self.handle).with(start as u64));
            match key.filter(|key| key.with(0).chance(0.5)) {
                Some(key) => tree.background.submit(Write {
                    handle: self.handle,
                    entry: self.entry.clone(),
                    at,
                    data: data.to_vec(),
                    due: now + key.with(1).below(BACKGROUND_MAX),
                }),
                None => self.entry.content()?.write(at, data),
            }
            Ok((data.len() as u64, (start + data.len()) as u64))
        };
        let kind = StorageOperation::Append;
        let written = self.files.perform(kind, &self.path, write).await;
        runtime.with_tree(|tree| tree.background.complete(self.handle));
        written
    }

    /// Truncates the file or extends it with zeros.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `ftruncate(2)` on Linux.
    pub async fn set_len(&self, len: u64) -> io::Result<()> {
        let resize = |tree: &mut FileTree| {
            tree.background.complete(self.handle);
            let mut content = self.entry.content()?;
            if !self.flags.write && !self.flags.append {
                return Err(Errno::EINVAL);
            }
            let len = usize::try_from(len).unwrap_or(usize::MAX);
            if len > FILE_MAX {
                return Err(Errno::EFBIG);
            }
            content.resize(len);
            Ok((0, ()))
        };
        let kind = StorageOperation::Replace;
        self.files.perform(kind, &self.path, resize).await
    }

    /// Makes the contents of a file, or the entries of a directory, durable. The name of the
    /// file or directory itself is an entry of its parent.
    ///
    /// # Errors
    ///
    /// Returns an error if the disk fails. Data written before the failed sync is lost in
    /// the next crash even if a later sync succeeds, and must be rewritten.
    pub async fn sync(&self) -> io::Result<()> {
        let runtime = &self.files.0;
        let text = self.path.to_string_lossy();
        let point = runtime.with_tree(|tree| {
            tree.background.complete(self.handle);
            tree.begin_sync(&self.path, &self.entry)
        });
        let len = self.entry.content().map_or(0, |it| it.unsynced_len());
        runtime.wait_for_transfer(len).await;
        // The sync takes effect when it completes, as in `Storage::sync`.
        runtime.wait_for_latency(SYNC_TIME, &text, None).await;
        let finish = |tree: &mut FileTree| Ok((tree.finish_sync(&self.entry, point), ()));
        let finished = runtime.on_tree(StorageOperation::Sync, &text, finish);
        if finished.is_err() {
            FileTree::fail_sync(&self.entry, point);
        }
        finished.map_err(io::Error::from)
    }
}

/// The maximum file size. Simulated disks are held in memory.
const FILE_MAX: usize = 1 << 30;
