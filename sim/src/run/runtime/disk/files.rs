//! An operating-system-style file API for simulated nodes.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use nix::errno::Errno;
use steadfast_base::runtime::StorageOperation;

use super::storage::{OPERATION_TIME, SYNC_TIME};
use crate::plan::Key;
use crate::run::disk::file_tree::{Entry, FileTree, Write, absolute};
use crate::run::disk::flags::{FileSystem, OpenFlags};
use crate::run::disk::operation::FileCall;
use crate::run::runtime::SimRuntime;

/// The longest time for which a write that is not awaited stays invisible, in nanoseconds.
const BACKGROUND_MAX: u64 = 1_000_000;

/// Path-based access to the files of one simulated node, for programs that do not use
/// [`Storage`](steadfast_base::runtime::Storage).
///
/// The disk is initially empty, and relative paths start at `/`. A crash discards unsynced
/// data and undoes unsynced renames, removals and creations. Syncing a file makes its
/// contents durable, but not its name; syncing a directory makes its entries durable. Under
/// [`TornTail`](crate::fault::Fault::TornTail), unsynced pages and entries survive in any
/// order. [`FileSystem::Ext4`] guarantees more. Disk faults apply, and error codes match those
/// of Linux.
#[derive(Debug, Clone)]
pub struct SimFiles(SimRuntime);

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
    /// The file is closed when the last clone of this is dropped.
    open: Arc<()>,
    /// The number of the file's failed syncs that preceded this handle or were reported to it.
    known_failures: Arc<AtomicU64>,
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
        if path.as_os_str().is_empty() {
            return Err(Errno::ENOENT.into());
        }
        let path = absolute(path);
        let changes = flags.create || flags.create_new || flags.truncate;
        let operation = if changes {
            StorageOperation::Replace
        } else {
            StorageOperation::Read
        };
        let is_new = self.peek(&path).is_none();
        let open = Arc::new(());
        let work = |tree: &mut FileTree| {
            let entry = tree.open(&path, flags)?;
            if flags.truncate && !is_new {
                tree.order_data_on_close(&entry, &open);
            }
            Ok((0, (entry, tree.next_id())))
        };
        let call = FileCall::new("open", operation).allocates(is_new);
        let (entry, handle) = self.perform(call, &path, work).await?;
        let failures = entry.content().map_or(0, |content| content.failed_syncs);
        Ok(SimFile {
            known_failures: Arc::new(failures.into()),
            files: self.clone(),
            path,
            entry,
            flags,
            handle,
            open,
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
        let call = FileCall::new("stat", StorageOperation::Read);
        self.perform(call, &path, find).await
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
        let call = FileCall::new("mkdir", StorageOperation::Replace);
        self.perform(call, &path, create).await
    }

    /// Removes a file.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `unlink(2)` on Linux.
    pub async fn remove_file(&self, path: &Path) -> io::Result<()> {
        let path = absolute(path);
        let remove = |tree: &mut FileTree| tree.remove_file(&path).map(|()| (0, ()));
        let call = FileCall::new("unlink", StorageOperation::Remove);
        self.perform(call, &path, remove).await
    }

    /// Removes a directory, including its contents if `all` is set.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `rmdir(2)` on Linux.
    pub async fn remove_folder(&self, path: &Path, all: bool) -> io::Result<()> {
        let path = absolute(path);
        let remove = |tree: &mut FileTree| tree.remove_folder(&path, all).map(|()| (0, ()));
        let call = FileCall::new("rmdir", StorageOperation::Remove);
        self.perform(call, &path, remove).await
    }

    /// Renames a file or directory, replacing any file at `to`.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `rename(2)` on Linux.
    pub async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let from = absolute(from);
        let to = absolute(to);
        let rename = |tree: &mut FileTree| tree.rename(&from, &to).map(|()| (0, ()));
        let call = FileCall::new("rename", StorageOperation::Replace);
        self.perform(call, &to, rename).await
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
        let call = FileCall::new("getdents", StorageOperation::List);
        self.perform(call, &path, list).await
    }

    /// Returns the entries of a directory in an order that the seed chooses, like
    /// `readdir(3)`. Two names have the same relative order throughout a run.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `opendir(3)` on Linux.
    pub async fn list_unordered(&self, path: &Path) -> io::Result<Vec<(OsString, FileStatus)>> {
        let mut entries = self.list(path).await?;
        let key = self.key("directory order");
        entries.sort_by_cached_key(|(name, _)| key.with_text(&name.to_string_lossy()).bits());
        Ok(entries)
    }

    /// Gives a file another name.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `link(2)` on Linux.
    #[doc(hidden)]
    pub async fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let to = absolute(to);
        let link = |tree: &mut FileTree| tree.hard_link(&absolute(from), &to).map(|()| (0, ()));
        let call = FileCall::new("link", StorageOperation::Replace);
        self.perform(call, &to, link).await
    }

    /// Returns the number of names of a file, unless it has never had several.
    #[doc(hidden)]
    #[must_use]
    pub fn hard_links(&self, inode: u64) -> Option<usize> {
        self.0.with_tree(|tree| tree.hard_links(inode))
    }

    /// Creates a symbolic link. The other methods treat it as an empty file.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `symlink(2)` on Linux.
    #[doc(hidden)]
    pub async fn symlink(&self, target: &Path, path: &Path) -> io::Result<()> {
        let path = absolute(path);
        let link = |tree: &mut FileTree| tree.symlink(target, &path).map(|()| (0, ()));
        let call = FileCall::new("symlink", StorageOperation::Replace);
        self.perform(call, &path, link).await
    }

    /// Returns whether the disk has ever had a symbolic link.
    #[doc(hidden)]
    #[must_use]
    pub fn has_symlinks(&self) -> bool {
        self.0.with_tree(|tree| !tree.link_targets.is_empty())
    }

    /// Returns the target of an inode that is a symbolic link.
    #[doc(hidden)]
    #[must_use]
    pub fn link_target(&self, inode: u64) -> Option<PathBuf> {
        self.0
            .with_tree(|tree| tree.link_targets.get(&inode).cloned())
    }

    /// Makes all changes to the disk durable.
    ///
    /// # Errors
    ///
    /// Returns an error if the disk fails, with the effect of a failed [`SimFile::sync`] on each
    /// changed file.
    #[doc(hidden)]
    pub async fn sync_disk(&self) -> io::Result<()> {
        let point = self.0.with_tree(|tree| tree.begin_disk_sync());
        self.0.wait_for_transfer(point.len).await;
        self.0.wait_for_latency(SYNC_TIME, "/", None).await;
        let finish = |tree: &mut FileTree| Ok((tree.finish_disk_sync(&point), ()));
        let call = FileCall::new("sync", StorageOperation::Sync);
        let finished = self.0.on_tree(call, "/", finish);
        Ok(finished.inspect_err(|_| point.fail())?)
    }

    /// Announces that a process may now write through its mappings, so that writeback does not
    /// take those writes for older ones.
    #[doc(hidden)]
    pub fn expect_mapped_writes(&self) {
        // Any access to the tree catches up with the writeback that is due.
        self.0.with_tree(|_| ());
    }

    /// Returns the inode number and metadata of a path, without faults, latency or a trace
    /// record.
    #[doc(hidden)]
    #[must_use]
    pub fn peek(&self, path: &Path) -> Option<(u64, FileStatus)> {
        let entry = self.0.with_tree(|tree| tree.get(&absolute(path)))?;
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

    /// Returns the entries of a directory, without faults, latency or a trace record.
    #[doc(hidden)]
    #[must_use]
    pub fn peek_entries(&self, path: &Path) -> Vec<OsString> {
        let entries = self
            .0
            .with_tree(|tree| tree.list(&absolute(path)))
            .unwrap_or_default()
            .into_iter();
        entries.map(|(name, _)| name).collect()
    }

    /// Sets the guarantees of the disk.
    #[doc(hidden)]
    pub fn set_file_system(&self, file_system: FileSystem) {
        self.0.with_tree(|tree| tree.file_system = file_system);
    }

    /// Declares that operating-system processes use the disk, which adds detail to the trace.
    #[doc(hidden)]
    pub fn serve_processes(&self) {
        self.0.with_tree(|tree| tree.serves_processes = true);
    }

    /// Returns this node's key for a decision.
    fn key(&self, decision: &str) -> Key {
        let instance = &self.0.0;
        let state = instance.shared.lock();
        Key::new(state.seed, decision).with(u64::from(instance.node.0))
    }

    /// Performs an operation, which takes effect immediately, and then waits for the disk's
    /// latency.
    async fn perform<T>(
        &self,
        call: FileCall,
        path: &Path,
        work: impl FnOnce(&mut FileTree) -> Result<(u64, T), Errno>,
    ) -> io::Result<T> {
        let text = path.to_string_lossy();
        let mut len = 0;
        let result = self
            .0
            .on_tree(call, &text, |tree| work(tree).inspect(|done| len = done.0));
        self.0.wait_for_latency(OPERATION_TIME, &text, None).await;
        if matches!(call.kind, StorageOperation::Read | StorageOperation::Append) {
            self.0.wait_for_transfer(len).await;
        }
        result.map_err(io::Error::from)
    }
}

impl SimFile {
    /// Returns the file's metadata, which includes the writes in progress on this handle.
    #[must_use]
    pub fn status(&self) -> FileStatus {
        let runtime = &self.files.0;
        runtime.with_tree(|tree| {
            tree.complete_writes(self.handle);
            FileStatus::from(&self.entry)
        })
    }

    /// Returns the file's inode number.
    #[doc(hidden)]
    #[must_use]
    pub const fn inode(&self) -> u64 {
        self.entry.inode()
    }

    /// Returns whether the file still has a name.
    #[doc(hidden)]
    #[must_use]
    pub fn is_linked(&self) -> bool {
        let runtime = &self.files.0;
        runtime.with_tree(|tree| tree.is_linked(&self.path, &self.entry))
    }

    /// Returns a file in real memory that has the same contents until the next crash. Changes to
    /// it are unsynced writes. `create` provides an empty file when one is needed.
    ///
    /// # Errors
    ///
    /// Returns an error for a directory, and the error of `create`.
    #[doc(hidden)]
    pub fn mirror(&self, create: impl FnOnce() -> io::Result<File>) -> io::Result<Arc<File>> {
        self.entry.content()?.mirror(create)
    }

    /// Reads up to `len` bytes at offset `at`. Returns no bytes at the end of the file.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `pread(2)` on Linux.
    pub async fn read_at(&self, at: u64, len: usize) -> io::Result<Vec<u8>> {
        let read = |tree: &mut FileTree| {
            tree.complete_writes(self.handle);
            let mut content = self.entry.content()?;
            if !self.flags.read {
                return Err(Errno::EBADF);
            }
            let start = usize::try_from(at).unwrap_or(usize::MAX);
            let collected = content.collect_mapped(start..start.saturating_add(len));
            let bytes = content.read().unwrap_or_default();
            let start = start.min(bytes.len());
            let end = start.saturating_add(len).min(bytes.len());
            let bytes = bytes[start..end].to_vec();
            drop(content);
            if collected > 0 {
                tree.add_dirty(&self.entry, collected);
            }
            Ok((bytes.len() as u64, bytes))
        };
        let call = FileCall::new("read", StorageOperation::Read);
        self.files.perform(call, &self.path, read).await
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
        let now = runtime.0.shared.now();
        let key = self.files.key("background write");
        let write = |tree: &mut FileTree| {
            tree.complete_writes(self.handle);
            if self.entry.is_folder() {
                return Err(Errno::EISDIR);
            }
            let at = if self.flags.append {
                None
            } else if self.flags.write {
                Some(usize::try_from(at).map_err(|_| Errno::EFBIG)?)
            } else {
                return Err(Errno::EBADF);
            };
            let start = at.unwrap_or_else(|| self.entry.len() as usize);
            if start.saturating_add(data.len()) > FILE_MAX {
                return Err(Errno::EFBIG);
            }
            let key = key.with(self.handle).with(start as u64);
            // The system call of a process is complete when it returns.
            if !tree.serves_processes && key.with(0).chance(0.5) {
                tree.background.submit(Write {
                    handle: self.handle,
                    _open: self.open.clone(),
                    entry: self.entry.clone(),
                    at,
                    data: data.to_vec(),
                    due: now + key.with(1).below(BACKGROUND_MAX),
                });
            } else {
                tree.write(&self.entry, at, data);
            }
            Ok((data.len() as u64, (start + data.len()) as u64))
        };
        let start = if self.flags.append {
            self.entry.len()
        } else {
            at
        };
        let is_allocated = self.is_allocated(start, data.len() as u64);
        let call = FileCall::new("write", StorageOperation::Append).allocates(!is_allocated);
        let written = self.files.perform(call, &self.path, write).await;
        runtime.with_tree(|tree| tree.complete_writes(self.handle));
        written
    }

    /// Truncates the file or extends it with zeros.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `ftruncate(2)` on Linux.
    pub async fn set_len(&self, len: u64) -> io::Result<()> {
        self.resize(Some(len), None).await
    }

    /// Reserves space for the first `len` bytes. If `extends` is set, a shorter file is
    /// extended with zeros.
    ///
    /// # Errors
    ///
    /// Returns the same errors as `fallocate(2)` on Linux.
    #[doc(hidden)]
    pub async fn allocate(&self, len: u64, extends: bool) -> io::Result<()> {
        let new_len = (extends && len > self.entry.len()).then_some(len);
        self.resize(new_len, Some(len)).await
    }

    fn is_allocated(&self, at: u64, len: u64) -> bool {
        let allocated = self.entry.content().map_or(0, |content| content.allocated);
        at.saturating_add(len) <= allocated as u64
    }

    async fn resize(&self, len: Option<u64>, reserved: Option<u64>) -> io::Result<()> {
        let resize = |tree: &mut FileTree| {
            tree.complete_writes(self.handle);
            if self.entry.is_folder() {
                return Err(Errno::EISDIR);
            }
            if !self.flags.write && !self.flags.append {
                return Err(Errno::EINVAL);
            }
            if len.max(reserved) > Some(FILE_MAX as u64) {
                return Err(Errno::EFBIG);
            }
            if let Some(len) = len {
                tree.resize(&self.entry, len as usize);
            }
            if len == Some(0) {
                tree.order_data_on_close(&self.entry, &self.open);
            }
            let mut content = self.entry.content()?;
            content.allocated = content.allocated.max(reserved.unwrap_or(0) as usize);
            Ok((0, ()))
        };
        let (name, allocates) = match reserved {
            Some(reserved) => ("fallocate", !self.is_allocated(0, reserved)),
            None => ("ftruncate", len > Some(self.entry.len())),
        };
        let call = FileCall::new(name, StorageOperation::Replace).allocates(allocates);
        self.files.perform(call, &self.path, resize).await
    }

    /// Makes the contents of a file, or the entries of a directory, durable. The name of the
    /// file or directory itself is an entry of its parent.
    ///
    /// # Errors
    ///
    /// Returns an error if the disk fails. Data written before the failed sync is lost in
    /// the next crash even if a later sync succeeds, and must be rewritten. As on Linux, the
    /// next sync of every other handle that was open at the time fails too.
    pub async fn sync(&self) -> io::Result<()> {
        self.sync_part(None).await
    }

    /// Makes only a range of a file durable, as `O_DSYNC` and `msync(2)` do.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`sync`](Self::sync).
    #[doc(hidden)]
    pub async fn sync_range(&self, range: Range<u64>) -> io::Result<()> {
        let offset = |offset: u64| offset.min(self.entry.len()) as usize;
        self.sync_part(Some(offset(range.start)..offset(range.end)))
            .await
    }

    /// Declares that the last write to a range has bypassed the page cache, as with `O_DIRECT`.
    pub(crate) fn mark_direct(&self, range: Range<u64>) {
        let range = range.start as usize..range.end as usize;
        let runtime = &self.files.0;
        runtime.with_tree(|tree| tree.order_direct_write(&self.entry, range));
    }

    async fn sync_part(&self, range: Option<Range<usize>>) -> io::Result<()> {
        let runtime = &self.files.0;
        let text = self.path.to_string_lossy();
        let point = runtime.with_tree(|tree| {
            tree.complete_writes(self.handle);
            if let Ok(mut content) = self.entry.content() {
                content.collect_mapped(range.clone().unwrap_or(0..usize::MAX));
            }
            tree.begin_sync(&self.path, &self.entry)
        });
        let len = self
            .entry
            .content()
            .map_or(0, |content| content.unsynced_len());
        runtime.wait_for_transfer(len).await;
        // The sync takes effect when it completes, as in `Storage::sync`.
        runtime.wait_for_latency(SYNC_TIME, &text, None).await;
        let mut has_reached_disk = false;
        let finish = |tree: &mut FileTree| {
            has_reached_disk = true;
            let len = tree.finish_partial_sync(&self.entry, point, range);
            if self.take_failures() {
                return Err(Errno::EIO);
            }
            Ok((len, ()))
        };
        let call = FileCall::new("fsync", StorageOperation::Sync);
        let finished = runtime.on_tree(call, &text, finish);
        if !has_reached_disk {
            FileTree::fail_sync(&self.entry, point);
            self.take_failures();
        }
        finished.map_err(io::Error::from)
    }

    /// Returns whether a sync of the file has failed since the last call on this handle.
    fn take_failures(&self) -> bool {
        let content = self.entry.content();
        let failures = content.map_or(0, |content| content.failed_syncs);
        self.known_failures.swap(failures, Ordering::Relaxed) < failures
    }
}

/// The maximum file size. Simulated disks are held in memory.
const FILE_MAX: usize = 1 << 30;
