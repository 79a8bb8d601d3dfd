//! File system operations, on a simulated node's disk or on the real file system.
//!
//! A simulated disk is initially empty, and relative paths are resolved against `/`. A
//! crash loses changes that were not synced with [`File::sync_all`] or [`File::sync_data`]:
//! data, and also new directory entries, renames and removals. Syncing a file does not make
//! its name durable: open its directory with [`File::open`] and sync that too.
//!
//! If a [`File`] is dropped without `flush`, other handles see a short file for up to 1 ms.
//!
//! # Limits on a simulated node
//!
//! - `std::fs`, `Path::exists` and `tempfile` use the real disk, which survives crashes and is
//!   shared by all nodes. The simulated disk contains neither their files nor your project's
//!   configuration files. Write those with this module when the host starts, and recreate a
//!   temporary directory with `create_dir_all`.
//! - There are no links, timestamps or file descriptors. `hard_link`, `symlink`,
//!   `Metadata::modified`, `File::set_times` and `File::try_clone` fail with
//!   `ErrorKind::Unsupported`, as does opening with `custom_flags` or with options converted from
//!   those of `std::fs`. Conversions between a `File` and a standard file or a descriptor panic.
//! - With `cargo steadfast`, [`Metadata`] is the standard type, and all times of a simulated file are
//!   the Unix epoch.

#![cfg_attr(
    steadfast,
    allow(
        clippy::useless_conversion,
        reason = "other builds convert the metadata"
    )
)]

mod dir_builder;
mod file;
mod links;
#[cfg_attr(
    all(steadfast, target_os = "linux", target_env = "gnu"),
    path = "std_metadata.rs"
)]
mod metadata;
mod open_options;
mod read_dir;

use std::fs::Permissions;
use std::io;
use std::path::Path;

use crate::node::node_with_disk;
use steadfast_sim::files::OpenFlags;

pub use dir_builder::DirBuilder;
pub use file::File;
#[cfg(unix)]
pub use links::symlink;
pub use links::{canonicalize, hard_link, read_link, symlink_metadata};
pub use metadata::{FileType, Metadata};
pub use open_options::OpenOptions;
pub use read_dir::{DirEntry, ReadDir};
pub use tokio::fs::FileTimes;

/// Maximum size of a single read or write, in bytes.
const CHUNK: usize = 1 << 16;

/// Adds a hint to an error from creating a file or directory in a missing directory. The
/// usual cause is that `std::fs` or `tempfile` created the directory on the real disk.
fn explain_missing_parent(error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::NotFound || node_with_disk().is_none() {
        return error;
    }
    let text = format!(
        "{error}: the parent directory is not on the simulated disk, which starts empty and is \
         separate from the disk of `std::fs` and `tempfile`; create it with \
         `tokio::fs::create_dir_all`"
    );
    io::Error::new(error.kind(), text)
}

/// Reads a whole file.
///
/// # Errors
///
/// See [`tokio::fs::read`].
pub async fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let Some(runtime) = node_with_disk() else {
        return tokio::fs::read(path).await;
    };
    let mut flags = OpenFlags::default();
    flags.read = true;
    let file = runtime.files().open(path.as_ref(), flags).await?;
    let mut bytes = Vec::new();
    loop {
        let chunk = file.read_at(bytes.len() as u64, CHUNK).await?;
        if chunk.is_empty() {
            return Ok(bytes);
        }
        bytes.extend(chunk);
    }
}

/// Reads a whole file into a string.
///
/// # Errors
///
/// See [`tokio::fs::read_to_string`].
pub async fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    if node_with_disk().is_none() {
        return tokio::fs::read_to_string(path).await;
    }
    let bytes = read(path).await?;
    let text = String::from_utf8(bytes);
    text.map_err(|_| {
        io::Error::new(
            io::ErrorKind::InvalidData,
            "stream did not contain valid UTF-8",
        )
    })
}

/// Replaces the contents of a file with `contents`. A crash during the write may leave the
/// file partially written or empty.
///
/// # Errors
///
/// See [`tokio::fs::write`].
pub async fn write(path: impl AsRef<Path>, contents: impl AsRef<[u8]>) -> io::Result<()> {
    let Some(runtime) = node_with_disk() else {
        return tokio::fs::write(path, contents).await;
    };
    let mut flags = OpenFlags::default();
    flags.write = true;
    flags.create = true;
    flags.truncate = true;
    let file = runtime.files().open(path.as_ref(), flags).await;
    let file = file.map_err(explain_missing_parent)?;
    file.write_at(0, contents.as_ref()).await.map(drop)
}

/// Copies the contents of a file and returns the number of bytes copied.
///
/// # Errors
///
/// See [`tokio::fs::copy`].
pub async fn copy(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<u64> {
    if node_with_disk().is_none() {
        return tokio::fs::copy(from, to).await;
    }
    let bytes = read(from).await?;
    write(to, &bytes).await?;
    Ok(bytes.len() as u64)
}

/// Renames a file or directory, replacing an existing file at `to`.
///
/// # Errors
///
/// See [`tokio::fs::rename`].
pub async fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    match node_with_disk() {
        Some(runtime) => runtime.files().rename(from.as_ref(), to.as_ref()).await,
        None => tokio::fs::rename(from, to).await,
    }
}

/// Removes a file.
///
/// # Errors
///
/// See [`tokio::fs::remove_file`].
pub async fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    match node_with_disk() {
        Some(runtime) => runtime.files().remove_file(path.as_ref()).await,
        None => tokio::fs::remove_file(path).await,
    }
}

/// Removes an empty directory.
///
/// # Errors
///
/// See [`tokio::fs::remove_dir`].
pub async fn remove_dir(path: impl AsRef<Path>) -> io::Result<()> {
    match node_with_disk() {
        Some(runtime) => runtime.files().remove_folder(path.as_ref(), false).await,
        None => tokio::fs::remove_dir(path).await,
    }
}

/// Removes a directory and all of its contents.
///
/// # Errors
///
/// See [`tokio::fs::remove_dir_all`].
pub async fn remove_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    match node_with_disk() {
        Some(runtime) => runtime.files().remove_folder(path.as_ref(), true).await,
        None => tokio::fs::remove_dir_all(path).await,
    }
}

/// Creates a directory.
///
/// # Errors
///
/// See [`tokio::fs::create_dir`].
pub async fn create_dir(path: impl AsRef<Path>) -> io::Result<()> {
    let Some(runtime) = node_with_disk() else {
        return tokio::fs::create_dir(path).await;
    };
    let created = runtime.files().create_folder(path.as_ref(), false).await;
    created.map_err(explain_missing_parent)
}

/// Creates a directory and any missing parents.
///
/// # Errors
///
/// See [`tokio::fs::create_dir_all`].
pub async fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    match node_with_disk() {
        Some(runtime) => runtime.files().create_folder(path.as_ref(), true).await,
        None => tokio::fs::create_dir_all(path).await,
    }
}

/// Returns a stream of the entries in a directory. On a simulated node, the seed chooses
/// their order.
///
/// # Errors
///
/// See [`tokio::fs::read_dir`].
pub async fn read_dir(path: impl AsRef<Path>) -> io::Result<ReadDir> {
    let path = path.as_ref();
    match node_with_disk() {
        Some(runtime) => {
            let names = runtime.files().list_unordered(path).await?;
            Ok(ReadDir::simulated(&runtime.files(), path, names))
        }
        None => tokio::fs::read_dir(path).await.map(ReadDir::real),
    }
}

/// Returns the metadata of a file without opening it.
///
/// # Errors
///
/// See [`tokio::fs::metadata`].
pub async fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    match node_with_disk() {
        Some(runtime) => {
            let status = runtime.files().status(path.as_ref()).await?;
            metadata::simulated(status)
        }
        None => tokio::fs::metadata(path).await.map(Metadata::from),
    }
}

/// Sets the permissions of a file or directory. A simulated disk does not store them.
///
/// # Errors
///
/// See [`tokio::fs::set_permissions`].
pub async fn set_permissions(path: impl AsRef<Path>, permissions: Permissions) -> io::Result<()> {
    match node_with_disk() {
        Some(_) => metadata(path).await.map(drop),
        None => tokio::fs::set_permissions(path, permissions).await,
    }
}

/// Returns `true` if the file or directory exists.
///
/// # Errors
///
/// See [`tokio::fs::try_exists`].
pub async fn try_exists(path: impl AsRef<Path>) -> io::Result<bool> {
    if node_with_disk().is_none() {
        return tokio::fs::try_exists(path).await;
    }
    match metadata(path).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}
