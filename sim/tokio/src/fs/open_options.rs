//! Options for opening files.

use std::io;
use std::path::Path;

use steadfast_sim::SimRuntime;
use steadfast_sim::files::OpenFlags;

use super::File;

/// Options for opening a file; see [`tokio::fs::OpenOptions`].
#[derive(Debug, Clone, Default)]
pub struct OpenOptions(OpenFlags);

impl OpenOptions {
    /// Creates options with all flags unset.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the option for read access.
    pub const fn read(&mut self, read: bool) -> &mut Self {
        self.0.read = read;
        self
    }

    /// Sets the option for write access.
    pub const fn write(&mut self, write: bool) -> &mut Self {
        self.0.write = write;
        self
    }

    /// Sets the option for append mode.
    pub const fn append(&mut self, append: bool) -> &mut Self {
        self.0.append = append;
        self
    }

    /// Sets the option to truncate an existing file.
    pub const fn truncate(&mut self, truncate: bool) -> &mut Self {
        self.0.truncate = truncate;
        self
    }

    /// Sets the option to create the file if it does not exist.
    pub const fn create(&mut self, create: bool) -> &mut Self {
        self.0.create = create;
        self
    }

    /// Sets the option to create the file and fail if it already exists.
    pub const fn create_new(&mut self, create_new: bool) -> &mut Self {
        self.0.create_new = create_new;
        self
    }

    /// Opens the file at `path` with these options.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::OpenOptions::open`].
    pub async fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        let flags = self.0;
        if let Some(runtime) = SimRuntime::current() {
            let file = runtime.files().open(path.as_ref(), flags).await?;
            return Ok(File::simulated(file));
        }
        let mut options = tokio::fs::OpenOptions::new();
        options
            .read(flags.read)
            .write(flags.write)
            .append(flags.append)
            .truncate(flags.truncate)
            .create(flags.create)
            .create_new(flags.create_new);
        options.open(path).await.map(File::real)
    }
}
