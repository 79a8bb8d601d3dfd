//! File storage for one node in one directory.
//!
//! The layout is flat: a `/` in a [`FileName`] is stored as `+`, so that `a` and `a/b` can
//! both exist and one directory fsync covers all names. A name that ends in `~` is an
//! unfinished replacement.
//!
//! On Unix, new files and directories are accessible only to their owner. Existing ones keep
//! their permissions.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::claim::{ActivityGuard, Claim, ClaimError, FileLocks};
use crate::runtime::{FileName, StorageError, StorageOperation};

/// The number of lock stripes, which bounds concurrent file operations.
const STRIPES: usize = 64;

/// The maximum number of durable names cached per stripe.
const DURABLE_MAX: usize = 256;

/// Cached state for the files of one stripe, so that repeated appends do not reopen the
/// file or fsync the directory.
#[derive(Default)]
struct Stripe {
    /// The file most recently appended to.
    open: Option<(FileName, File)>,
    /// Files whose current directory entries are durable.
    durable: BTreeSet<FileName>,
}

impl Stripe {
    /// Invalidates the cache for a file that is about to be replaced or removed.
    fn invalidate(&mut self, file: &FileName) {
        self.durable.remove(file);
        self.open.take_if(|(open, _)| open == file);
    }

    /// Returns the file, opened for appending.
    fn appending(&mut self, file: &FileName, path: &Path) -> io::Result<&mut File> {
        let known = self.open.take().filter(|(open, _)| open == file);
        let known = match known {
            Some(known) => known,
            None => {
                let open = private_file().create(true).append(true).open(path)?;
                (file.clone(), open)
            }
        };
        Ok(&mut self.open.insert(known).1)
    }

    /// Makes a file's contents and directory entry durable.
    fn sync(&mut self, file: &FileName, path: &Path, root: &Path) -> io::Result<()> {
        match &self.open {
            Some((open, handle)) if open == file => handle.sync_data()?,
            Some(_) | None => match File::open(path) {
                Ok(handle) => handle.sync_data()?,
                // The file was removed, so make the removal durable.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    return sync_directory(root);
                }
                Err(error) => return Err(error),
            },
        }
        if self.durable.contains(file) {
            return Ok(());
        }
        sync_directory(root)?;
        if self.durable.len() == DURABLE_MAX {
            self.durable.clear();
        }
        self.durable.insert(file.clone());
        Ok(())
    }
}

/// The directory of one node.
pub(super) struct Directory {
    root: Arc<Path>,
    claim: Arc<Claim>,
    handle: Handle,
    // A file always maps to the same stripe. The lock is fair, so operations on one file
    // run in request order. The guard moves into the blocking task, so that a cancelled
    // caller does not admit the next operation early.
    stripes: Vec<Arc<Mutex<Stripe>>>,
}

impl Directory {
    /// Opens the directory for one runtime, creating it if necessary. `nonce` must be
    /// unique. `handle` provides the blocking thread pool.
    pub(super) fn open(
        root: &Path,
        nonce: u64,
        file_locks: FileLocks,
        handle: Handle,
    ) -> Result<Self, ClaimError> {
        let root = create_private_directory(root, &mut sync_directory)?;
        Ok(Self {
            claim: Claim::take(&root, nonce, file_locks)?,
            root: root.into(),
            handle,
            stripes: (0..STRIPES).map(|_| Arc::default()).collect(),
        })
    }

    /// Returns the directory's path.
    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns a guard that keeps the directory held.
    pub(super) fn activity_guard(&self) -> ActivityGuard {
        ActivityGuard::new(&self.claim)
    }

    /// Releases the directory for other runtimes.
    pub(super) fn close(&self) {
        self.claim.close();
    }

    pub(super) async fn read(&self, file: &FileName) -> Result<Vec<u8>, StorageError> {
        let path = self.path(file);
        self.on_file(StorageOperation::Read, file, move |_| fs::read(path))
            .await
    }

    /// Appends to a file, and syncs it if `sync` is `true`.
    pub(super) async fn append(
        &self,
        file: &FileName,
        data: &[u8],
        sync: bool,
    ) -> Result<(), StorageError> {
        let path = self.path(file);
        let root = self.root.clone();
        let data = data.to_vec();
        let name = file.clone();
        let work = move |stripe: &mut Stripe| {
            stripe.appending(&name, &path)?.write_all(&data)?;
            if sync {
                stripe.sync(&name, &path, &root)?;
            }
            Ok(())
        };
        self.on_file(StorageOperation::Append, file, work).await
    }

    pub(super) async fn replace(&self, file: &FileName, data: &[u8]) -> Result<(), StorageError> {
        let path = self.path(file);
        let data = data.to_vec();
        let name = file.clone();
        let work = move |stripe: &mut Stripe| {
            stripe.invalidate(&name);
            write_and_rename(&path, &data)
        };
        self.on_file(StorageOperation::Replace, file, work).await
    }

    pub(super) async fn sync(&self, file: &FileName) -> Result<(), StorageError> {
        let path = self.path(file);
        let root = self.root.clone();
        let name = file.clone();
        let work = move |stripe: &mut Stripe| stripe.sync(&name, &path, &root);
        self.on_file(StorageOperation::Sync, file, work).await
    }

    pub(super) async fn remove(&self, file: &FileName) -> Result<(), StorageError> {
        let path = self.path(file);
        let name = file.clone();
        let work = move |stripe: &mut Stripe| {
            stripe.invalidate(&name);
            match fs::remove_file(path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                result => result,
            }
        };
        self.on_file(StorageOperation::Remove, file, work).await
    }

    pub(super) async fn list(&self, prefix: &str) -> Result<Vec<FileName>, StorageError> {
        // A cancelled operation may still be creating or removing a file.
        for stripe in &self.stripes {
            drop(stripe.lock().await);
        }
        let root = self.root.clone();
        let wanted = prefix.to_owned();
        let work = move || {
            let mut found = Vec::new();
            for entry in fs::read_dir(root)? {
                let name = entry?.file_name();
                let name = name.to_str().map(|name| name.replace('+', "/"));
                // Skip entries that are not valid file names.
                let file = name.and_then(|name| FileName::new(name).ok());
                found.extend(file.filter(|file| file.as_str().starts_with(&wanted)));
            }
            found.sort();
            Ok(found)
        };
        let result = self.blocking(work).await;
        result.map_err(|error| io_error(StorageOperation::List, prefix, &error))
    }

    /// Runs `work` on a file after all earlier operations on that file.
    async fn on_file<T: Send + 'static>(
        &self,
        operation: StorageOperation,
        file: &FileName,
        work: impl FnOnce(&mut Stripe) -> io::Result<T> + Send + 'static,
    ) -> Result<T, StorageError> {
        let mut stripe: OwnedMutexGuard<Stripe> = self.stripe(file).lock_owned().await;
        let result = self.blocking(move || {
            let result = work(&mut stripe);
            drop(stripe);
            result
        });
        result.await.map_err(|error| {
            let kind = error.kind();
            if kind == io::ErrorKind::NotFound {
                StorageError::NotFound { file: file.clone() }
            } else if matches!(
                kind,
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
            ) {
                let file = file.clone();
                StorageError::Full { operation, file }
            } else {
                io_error(operation, file.as_str(), &error)
            }
        })
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let claim = self.claim.clone();
        let work = move || {
            let _held = claim.enter()?;
            work()
        };
        match self.handle.spawn_blocking(work).await {
            Ok(result) => result,
            Err(lost) => Err(io::Error::other(lost)),
        }
    }

    fn stripe(&self, file: &FileName) -> Arc<Mutex<Stripe>> {
        // FNV-1a, which only needs to distribute names evenly.
        let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
        for byte in file.as_str().bytes() {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
        self.stripes[(hash % STRIPES as u64) as usize].clone()
    }

    fn path(&self, file: &FileName) -> PathBuf {
        self.root.join(file.as_str().replace('/', "+"))
    }
}

/// Returns options that create a file which only its owner can access.
pub(super) fn private_file() -> OpenOptions {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options
}

/// Creates a directory and its missing ancestors, accessible only to their owner, and returns
/// its canonical path. Calls `sync` on the parent of each, so that none is lost in a crash.
fn create_private_directory(
    path: &Path,
    sync: &mut impl FnMut(&Path) -> io::Result<()>,
) -> io::Result<PathBuf> {
    let path = std::path::absolute(path)?;
    let missing: Vec<_> = path
        .ancestors()
        .take_while(|ancestor| !ancestor.is_dir())
        .collect();
    let mut sync_parent = |directory: &Path| {
        let directory = directory.canonicalize()?;
        directory.parent().map_or(Ok(()), &mut *sync)
    };
    if let Some(existing) = path.ancestors().nth(missing.len()) {
        // Another node, or an interrupted start, may have created it without syncing yet.
        let synced = sync_parent(existing);
        // A mere ancestor of the data directory may have an unreadable or read-only parent.
        if missing.is_empty() {
            synced?;
        }
    }
    let mut builder = DirBuilder::new();
    // Tolerates a directory that another node creates at the same time.
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    for directory in missing.into_iter().rev() {
        builder.create(directory)?;
        sync_parent(directory)?;
    }
    path.canonicalize()
}

/// Writes and syncs a file, so that its contents are durable before it is renamed.
fn write_synced(path: &Path, data: &[u8]) -> io::Result<()> {
    // A leftover file would keep its permissions. If it cannot be removed, opening fails.
    drop(fs::remove_file(path));
    let mut open = private_file().write(true).create_new(true).open(path)?;
    open.write_all(data)?;
    open.sync_all()
}

/// Atomically replaces a file, without syncing its directory.
fn write_and_rename(path: &Path, data: &[u8]) -> io::Result<()> {
    let mut unfinished = path.as_os_str().to_owned();
    unfinished.push("~");
    let written = write_synced(unfinished.as_ref(), data);
    let replaced = written.and_then(|()| fs::rename(&unfinished, path));
    if replaced.is_err() {
        // Return the first error. A leftover file is never listed, and the next replacement
        // overwrites it.
        drop(fs::remove_file(&unfinished));
    }
    replaced
}

/// Atomically replaces a file. The change is durable when this returns.
pub(super) fn replace_file(path: &Path, data: &[u8]) -> io::Result<()> {
    write_and_rename(path, data)?;
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    sync_directory(parent.unwrap_or(Path::new(".")))
}

#[cfg(unix)]
fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

#[cfg(not(unix))]
fn sync_directory(_path: &Path) -> io::Result<()> {
    // Only Unix can sync a directory; elsewhere the file system orders names itself.
    Ok(())
}

fn io_error(operation: StorageOperation, file: &str, error: &io::Error) -> StorageError {
    StorageError::Io {
        operation,
        file: file.to_owned(),
        reason: error.to_string(),
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use futures_util::FutureExt as _;

    use super::*;

    fn mode(path: &Path) -> u32 {
        path.metadata().unwrap().permissions().mode() & 0o777
    }

    #[tokio::test]
    async fn new_files_and_directories_are_private_and_existing_directories_are_unchanged() {
        let top = tempfile::tempdir().unwrap();
        fs::set_permissions(top.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let root = top.path().join("data/1");
        let Ok(directory) = Directory::open(&root, 1, FileLocks::Required, Handle::current())
        else {
            panic!("cannot open {}", root.display());
        };
        let [log, vote] = ["log", "vote"].map(|name| FileName::new(name).unwrap());
        directory.append(&log, b"entry", true).await.unwrap();
        // An interrupted replacement by an earlier release.
        fs::write(root.join("vote~"), "old").unwrap();
        directory.replace(&vote, b"vote").await.unwrap();
        replace_file(&root.join("backup"), b"backup").unwrap();

        let directories = [top.path(), &top.path().join("data"), &root].map(mode);
        assert_eq!(directories, [0o755, 0o700, 0o700]);
        let files = root.read_dir().unwrap();
        let files: Vec<_> = files.map(|file| mode(&file.unwrap().path())).collect();
        // The fourth is the lock file.
        assert_eq!(files, [0o600; 4]);
    }

    #[test]
    fn parent_of_every_created_directory_is_synced() {
        let temporary = tempfile::tempdir().unwrap();
        let top = temporary.path().canonicalize().unwrap();
        let synced = || {
            let mut synced = Vec::new();
            let mut sync = |parent: &Path| {
                synced.push(parent.to_owned());
                Ok(())
            };
            let root = create_private_directory(&top.join("a/b/c"), &mut sync);
            assert_eq!(root.unwrap(), top.join("a/b/c"));
            synced
        };
        let above = top.parent().unwrap();
        let a = top.join("a");
        let b = top.join("a/b");
        assert_eq!(synced(), [above, &top, &a, &b]);
        assert_eq!(synced(), [b]);
    }

    #[tokio::test]
    async fn list_includes_the_file_of_a_cancelled_replacement() {
        let root = tempfile::tempdir().unwrap();
        let Ok(directory) = Directory::open(root.path(), 1, FileLocks::Required, Handle::current())
        else {
            panic!("cannot open {}", root.path().display());
        };
        let log = FileName::new("log").unwrap();
        let data = vec![1; 1 << 23];
        drop(directory.replace(&log, &data).now_or_never());
        assert_eq!(directory.list("").await.unwrap(), [log]);
    }
}
