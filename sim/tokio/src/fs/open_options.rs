//! Options for opening files.

use std::io;
use std::path::Path;

use steadfast_sim::SimRuntime;
use steadfast_sim::files::OpenFlags;

use super::{File, explain_missing_parent};
use crate::node::refuse;

/// Options for opening a file; see [`tokio::fs::OpenOptions`].
#[derive(Debug, Clone, Default)]
pub struct OpenOptions {
    flags: OpenFlags,
    mode: Option<u32>,
    custom_flags: i32,
}

impl OpenOptions {
    /// Creates options with all flags unset.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the option for read access.
    pub const fn read(&mut self, read: bool) -> &mut Self {
        self.flags.read = read;
        self
    }

    /// Sets the option for write access.
    pub const fn write(&mut self, write: bool) -> &mut Self {
        self.flags.write = write;
        self
    }

    /// Sets the option for append mode.
    pub const fn append(&mut self, append: bool) -> &mut Self {
        self.flags.append = append;
        self
    }

    /// Sets the option to truncate an existing file.
    pub const fn truncate(&mut self, truncate: bool) -> &mut Self {
        self.flags.truncate = truncate;
        self
    }

    /// Sets the option to create the file if it does not exist.
    pub const fn create(&mut self, create: bool) -> &mut Self {
        self.flags.create = create;
        self
    }

    /// Sets the option to create the file and fail if it already exists.
    pub const fn create_new(&mut self, create_new: bool) -> &mut Self {
        self.flags.create_new = create_new;
        self
    }

    /// Sets the mode of a new file. A simulated disk ignores it.
    pub const fn mode(&mut self, mode: u32) -> &mut Self {
        self.mode = Some(mode);
        self
    }

    /// Sets additional flags for `open(2)`. With any of them, opening fails on a simulated
    /// node.
    pub const fn custom_flags(&mut self, flags: i32) -> &mut Self {
        self.custom_flags = flags;
        self
    }

    /// Opens the file at `path` with these options.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::OpenOptions::open`].
    pub async fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        let flags = self.flags;
        if self.custom_flags != 0 {
            let reason = "its disk does not implement flags such as `O_SYNC`";
            refuse("OpenOptions::custom_flags", reason)?;
        }
        if let Some(runtime) = SimRuntime::current() {
            return match runtime.files().open(path.as_ref(), flags).await {
                Ok(file) => Ok(File::simulated(file)),
                Err(error) if flags.create || flags.create_new => {
                    Err(explain_missing_parent(error))
                }
                Err(error) => Err(error),
            };
        }
        let mut options = tokio::fs::OpenOptions::new();
        options
            .read(flags.read)
            .write(flags.write)
            .append(flags.append)
            .truncate(flags.truncate)
            .create(flags.create)
            .create_new(flags.create_new)
            .custom_flags(self.custom_flags);
        if let Some(mode) = self.mode {
            options.mode(mode);
        }
        options.open(path).await.map(File::real)
    }
}
