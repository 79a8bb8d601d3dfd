//! Options for creating directories.

use std::io;
use std::path::Path;

use crate::node::node_with_disk;

/// Options for creating a directory; see [`tokio::fs::DirBuilder`].
#[derive(Debug, Default)]
pub struct DirBuilder {
    real: tokio::fs::DirBuilder,
    recursive: bool,
}

impl DirBuilder {
    /// Creates options for a single directory with the default mode.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the option to create missing parents.
    pub fn recursive(&mut self, recursive: bool) -> &mut Self {
        self.real.recursive(recursive);
        self.recursive = recursive;
        self
    }

    /// Sets the mode of new directories. A simulated disk ignores it.
    #[cfg(unix)]
    pub fn mode(&mut self, mode: u32) -> &mut Self {
        self.real.mode(mode);
        self
    }

    /// Creates the directory at `path` with these options.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::DirBuilder::create`].
    pub async fn create(&self, path: impl AsRef<Path>) -> io::Result<()> {
        match node_with_disk() {
            Some(_) if self.recursive => super::create_dir_all(path).await,
            Some(_) => super::create_dir(path).await,
            None => self.real.create(path).await,
        }
    }
}
