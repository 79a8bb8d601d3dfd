//! Directory listings.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::future::poll_fn;
use std::io;
use std::path::{Path, PathBuf};
use std::task::{Context, Poll, ready};

use steadfast_sim::files::{FileStatus, SimFiles};

use super::{FileType, Metadata};

/// A stream of the entries in a directory; see [`tokio::fs::ReadDir`].
#[derive(Debug)]
pub struct ReadDir(Names);

#[derive(Debug)]
enum Names {
    Real(tokio::fs::ReadDir),
    Simulated(VecDeque<Entry>),
}

impl ReadDir {
    pub(super) const fn real(names: tokio::fs::ReadDir) -> Self {
        Self(Names::Real(names))
    }

    pub(super) fn simulated(
        files: &SimFiles,
        folder: &Path,
        names: Vec<(OsString, FileStatus)>,
    ) -> Self {
        let entries = names.into_iter().map(|(name, status)| {
            let path = folder.join(name);
            // As in `readdir`, zero marks an entry that has been removed meanwhile.
            let ino = files.peek(&path).map_or(0, |(ino, _)| ino);
            Entry::Simulated { path, status, ino }
        });
        Self(Names::Simulated(entries.collect()))
    }

    /// Returns the next entry, or `None` after the last one.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::ReadDir::next_entry`].
    pub async fn next_entry(&mut self) -> io::Result<Option<DirEntry>> {
        poll_fn(|context| self.poll_next_entry(context)).await
    }

    /// Polling version of [`next_entry`](Self::next_entry).
    pub fn poll_next_entry(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<Option<DirEntry>>> {
        Poll::Ready(match &mut self.0 {
            Names::Real(names) => {
                let entry = ready!(names.poll_next_entry(context))?;
                Ok(entry.map(|entry| DirEntry(Entry::Real(entry))))
            }
            Names::Simulated(entries) => Ok(entries.pop_front().map(DirEntry)),
        })
    }
}

/// A directory entry; see [`tokio::fs::DirEntry`].
#[derive(Debug)]
pub struct DirEntry(Entry);

#[derive(Debug)]
enum Entry {
    Real(tokio::fs::DirEntry),
    Simulated {
        path: PathBuf,
        status: FileStatus,
        ino: u64,
    },
}

impl DirEntry {
    /// Returns the directory's path joined with the entry's file name.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        match &self.0 {
            Entry::Real(entry) => entry.path(),
            Entry::Simulated { path, .. } => path.clone(),
        }
    }

    /// Returns the file name without the directory.
    #[must_use]
    pub fn file_name(&self) -> OsString {
        match &self.0 {
            Entry::Real(entry) => entry.file_name(),
            Entry::Simulated { path, .. } => path.file_name().unwrap_or_default().to_owned(),
        }
    }

    /// Returns the inode number.
    #[must_use]
    pub fn ino(&self) -> u64 {
        match &self.0 {
            Entry::Real(entry) => entry.ino(),
            Entry::Simulated { ino, .. } => *ino,
        }
    }

    /// Returns the entry's metadata.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::DirEntry::metadata`].
    pub async fn metadata(&self) -> io::Result<Metadata> {
        match &self.0 {
            Entry::Real(entry) => entry.metadata().await.map(Metadata::from),
            Entry::Simulated { status, .. } => super::metadata::simulated(*status),
        }
    }

    /// Returns the entry's file type.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::DirEntry::file_type`].
    pub async fn file_type(&self) -> io::Result<FileType> {
        match &self.0 {
            Entry::Real(entry) => entry.file_type().await.map(FileType::from),
            Entry::Simulated { status, .. } => Ok(super::metadata::simulated(*status)?.file_type()),
        }
    }
}
