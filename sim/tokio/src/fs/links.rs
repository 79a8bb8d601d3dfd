//! Hard and symbolic links. A simulated disk has none.

use std::io;
use std::path::{Path, PathBuf};

use crate::node::node_with_disk;

use super::{Metadata, metadata};
use crate::node::UnsupportedCall;

const NO_LINKS: &str = "its disk has no links";

/// Returns the absolute form of an existing path, with links, `.` and `..` resolved.
///
/// # Errors
///
/// See [`tokio::fs::canonicalize`].
pub async fn canonicalize(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    match node_with_disk() {
        Some(runtime) => runtime.files().canonicalize(path.as_ref()).await,
        None => tokio::fs::canonicalize(path).await,
    }
}

/// Returns the metadata of a path without following a symbolic link.
///
/// # Errors
///
/// See [`tokio::fs::symlink_metadata`].
pub async fn symlink_metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    match node_with_disk() {
        Some(_) => metadata(path).await,
        None => tokio::fs::symlink_metadata(path).await.map(Metadata::from),
    }
}

/// Returns the target of a symbolic link.
///
/// # Errors
///
/// See [`tokio::fs::read_link`]. Always fails on a simulated node, where no path is a link.
pub async fn read_link(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    if node_with_disk().is_none() {
        return tokio::fs::read_link(path).await;
    }
    metadata(path).await?;
    Err(io::ErrorKind::InvalidInput.into())
}

/// Creates a hard link.
///
/// # Errors
///
/// See [`tokio::fs::hard_link`]. Always fails on a simulated node.
#[track_caller]
pub fn hard_link(
    original: impl AsRef<Path>,
    link: impl AsRef<Path>,
) -> impl Future<Output = io::Result<()>> {
    let call = UnsupportedCall::new("fs::hard_link", NO_LINKS);
    async move {
        call.refuse()?;
        tokio::fs::hard_link(original, link).await
    }
}

/// Creates a symbolic link.
///
/// # Errors
///
/// See [`tokio::fs::symlink`]. Always fails on a simulated node.
#[cfg(unix)]
#[track_caller]
pub fn symlink(
    original: impl AsRef<Path>,
    link: impl AsRef<Path>,
) -> impl Future<Output = io::Result<()>> {
    let call = UnsupportedCall::new("fs::symlink", NO_LINKS);
    async move {
        call.refuse()?;
        tokio::fs::symlink(original, link).await
    }
}
