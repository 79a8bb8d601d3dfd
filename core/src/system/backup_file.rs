//! The atomic write of a backup file, for `System::backup` and `steadfastctl backup`.
//!
//! A backup holds a lock on its temporary file, and only the holder of that lock renames or removes
//! the file. The lock ends with its process, so an unlocked file is left over from a killed one.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// The number of bytes after which the file is synced. One large sync at the end would stall the
/// node's log on the same disk.
const SYNC_AFTER: usize = 8 << 20;

/// The number of names to try for the temporary file.
const ATTEMPTS_MAX: u32 = 10_000;

/// The start and the end of the name of a temporary file.
const PREFIX: &str = ".steadfast-";
const SUFFIX: &str = ".partial";

/// A backup that is being written to a temporary file, which only its owner can read. Dropping it
/// before [`commit`](Self::commit) removes that file and leaves the destination unchanged.
#[derive(Debug)]
#[non_exhaustive]
pub struct BackupFile {
    file: File,
    temporary: PathBuf,
    destination: PathBuf,
    unsynced: usize,
    is_renamed: bool,
}

impl BackupFile {
    /// Creates the temporary file in the directory of `destination`. On Unix, first removes those
    /// that killed processes have left there.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory is missing or not writable.
    pub fn create(destination: &Path) -> io::Result<Self> {
        let directory = directory_of(destination);
        if cfg!(unix) {
            remove_leftovers(directory);
        }
        let mut options = OpenOptions::new();
        // An existing file may belong to an overlapping backup, and would keep its permissions.
        options.write(true).create_new(true);
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        for attempt in 0..ATTEMPTS_MAX {
            let name = format!("{PREFIX}{}-{attempt}{SUFFIX}", std::process::id());
            let temporary = directory.join(name);
            let file = match options.open(&temporary) {
                Ok(file) => file,
                Err(error) if error.kind() == ErrorKind::AlreadyExists => continue,
                Err(error) => return Err(error),
            };
            match lock(&file, &temporary) {
                // Another backup has taken the file for a leftover before it was locked.
                Err(TryLockError::WouldBlock) => continue,
                // On a file system without locks, no other backup can lock and remove it.
                Ok(()) | Err(TryLockError::Error(_)) => {}
            }
            return Ok(Self {
                file,
                temporary,
                destination: destination.to_owned(),
                unsynced: 0,
                is_renamed: false,
            });
        }
        Err(ErrorKind::AlreadyExists.into())
    }

    /// Returns the path of the temporary file, for a caller that exits without running destructors.
    #[must_use]
    pub fn temporary_path(&self) -> &Path {
        &self.temporary
    }

    /// Replaces the destination atomically. The backup is durable when this returns.
    ///
    /// # Errors
    ///
    /// Returns an error if a sync or the rename fails.
    pub fn commit(mut self) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.temporary, &self.destination)?;
        self.is_renamed = true;
        // Only Unix can sync a directory.
        if cfg!(unix) {
            File::open(directory_of(&self.destination))?.sync_all()?;
        }
        Ok(())
    }
}

impl Write for BackupFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= SYNC_AFTER {
            self.flush()?;
        }
        let written = self.file.write(bytes)?;
        self.unsynced += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.unsynced = 0;
        self.file.sync_data()
    }
}

impl Drop for BackupFile {
    fn drop(&mut self) {
        // After the rename, another backup may have taken the name.
        if !self.is_renamed {
            // The caller reports the error that ended the backup.
            drop(fs::remove_file(&self.temporary));
        }
    }
}

/// Locks `file`, which was opened at `path`. Fails with `WouldBlock` if another backup holds the
/// lock, or has renamed or removed the file since it was opened.
fn lock(file: &File, path: &Path) -> Result<(), TryLockError> {
    file.try_lock()?;
    match is_at(file, path) {
        Ok(true) => Ok(()),
        Ok(false) => Err(TryLockError::WouldBlock),
        Err(error) if error.kind() == ErrorKind::NotFound => Err(TryLockError::WouldBlock),
        Err(error) => Err(TryLockError::Error(error)),
    }
}

#[cfg(unix)]
fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    use std::os::unix::fs::MetadataExt as _;
    let opened = file.metadata()?;
    let named = fs::symlink_metadata(path)?;
    Ok(opened.dev() == named.dev() && opened.ino() == named.ino())
}

/// Only Unix exposes the identity of a file, so no backup removes another's file elsewhere.
#[cfg(not(unix))]
fn is_at(_file: &File, _path: &Path) -> io::Result<bool> {
    Ok(true)
}

/// Removes the unlocked temporary files. Errors are ignored: a leftover that stays, such as another
/// user's, must not prevent a backup.
fn remove_leftovers(directory: &Path) {
    let Ok(entries) = fs::read_dir(directory) else {
        return;
    };
    for entry in entries.flatten() {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let is_file = entry.file_type().is_ok_and(|kind| kind.is_file());
        if !(is_file && name.starts_with(PREFIX) && name.ends_with(SUFFIX)) {
            continue;
        }
        let path = entry.path();
        // NFS grants an exclusive lock only on a file that is open for writing.
        let Ok(file) = OpenOptions::new().write(true).open(&path) else {
            continue;
        };
        if lock(&file, &path).is_ok() {
            drop(fs::remove_file(&path));
        }
    }
}

fn directory_of(path: &Path) -> &Path {
    let parent = path.parent().filter(|parent| !parent.is_empty());
    parent.unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_commit_replaces_the_destination_and_no_temporary_file_remains() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("backup");
        fs::write(&path, "old").unwrap();
        let [abandoned, complete] = ["abandoned", "complete"].map(|text| {
            let mut file = BackupFile::create(&path).unwrap();
            file.write_all(text.as_bytes()).unwrap();
            file
        });
        drop(abandoned);
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
        complete.commit().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "complete");

        // A file cannot replace a directory.
        let occupied = directory.path().join("directory");
        fs::create_dir(&occupied).unwrap();
        BackupFile::create(&occupied).unwrap().commit().unwrap_err();
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2);
    }

    #[cfg(unix)]
    #[test]
    fn backup_removes_a_leftover_but_not_the_file_of_a_running_backup() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("backup");
        let mut running = BackupFile::create(&path).unwrap();
        running.write_all(b"running").unwrap();
        let leftover = directory.path().join(".steadfast-0-0.partial");
        let unrelated = directory.path().join("download.partial");
        fs::write(&leftover, "killed").unwrap();
        fs::write(&unrelated, "kept").unwrap();

        BackupFile::create(&path).unwrap().commit().unwrap();
        assert!(!leftover.exists());
        assert!(unrelated.exists());
        running.commit().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "running");
    }

    #[cfg(unix)]
    #[test]
    fn lock_fails_if_the_file_has_lost_its_name() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("temporary");
        let file = File::create(&path).unwrap();
        fs::rename(&path, directory.path().join("backup")).unwrap();
        assert!(matches!(lock(&file, &path), Err(TryLockError::WouldBlock)));
        fs::write(&path, "another backup").unwrap();
        assert!(matches!(lock(&file, &path), Err(TryLockError::WouldBlock)));
    }
}
