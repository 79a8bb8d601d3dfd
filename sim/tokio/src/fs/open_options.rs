//! Options for opening files.

use std::io;
use std::path::Path;

use crate::node::node_with_disk;
use steadfast_sim::files::OpenFlags;

use super::{File, explain_missing_parent};
use crate::node::UnsupportedCall;

/// Options for opening a file; see [`tokio::fs::OpenOptions`].
#[derive(Debug, Clone, Default)]
pub struct OpenOptions {
    /// Options of the standard library, which the other fields override.
    converted: Option<std::fs::OpenOptions>,
    read: Option<bool>,
    write: Option<bool>,
    append: Option<bool>,
    truncate: Option<bool>,
    create: Option<bool>,
    create_new: Option<bool>,
    mode: Option<u32>,
    custom_flags: Option<i32>,
}

impl OpenOptions {
    /// Creates options with all flags unset.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the option for read access.
    pub const fn read(&mut self, read: bool) -> &mut Self {
        self.read = Some(read);
        self
    }

    /// Sets the option for write access.
    pub const fn write(&mut self, write: bool) -> &mut Self {
        self.write = Some(write);
        self
    }

    /// Sets the option for append mode.
    pub const fn append(&mut self, append: bool) -> &mut Self {
        self.append = Some(append);
        self
    }

    /// Sets the option to truncate an existing file.
    pub const fn truncate(&mut self, truncate: bool) -> &mut Self {
        self.truncate = Some(truncate);
        self
    }

    /// Sets the option to create the file if it does not exist.
    pub const fn create(&mut self, create: bool) -> &mut Self {
        self.create = Some(create);
        self
    }

    /// Sets the option to create the file and fail if it already exists.
    pub const fn create_new(&mut self, create_new: bool) -> &mut Self {
        self.create_new = Some(create_new);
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
        self.custom_flags = Some(flags);
        self
    }

    /// Opens the file at `path` with these options.
    ///
    /// # Errors
    ///
    /// See [`tokio::fs::OpenOptions::open`].
    #[track_caller]
    pub fn open(&self, path: impl AsRef<Path>) -> impl Future<Output = io::Result<File>> {
        let reason = "its disk does not implement flags such as `O_SYNC`";
        let custom_flags = UnsupportedCall::new("OpenOptions::custom_flags", reason);
        let reason = "the options of `std::fs` cannot be read; use `tokio::fs::OpenOptions::new`";
        let conversion = UnsupportedCall::new("OpenOptions::from", reason);
        async move {
            let Some(runtime) = node_with_disk() else {
                return self.to_tokio().open(path).await.map(File::real);
            };
            if self.custom_flags.is_some_and(|flags| flags != 0) {
                return Err(custom_flags.error());
            }
            if self.converted.is_some() {
                return Err(conversion.error());
            }
            let mut flags = OpenFlags::default();
            flags.read = self.read == Some(true);
            flags.write = self.write == Some(true);
            flags.append = self.append == Some(true);
            flags.truncate = self.truncate == Some(true);
            flags.create = self.create == Some(true);
            flags.create_new = self.create_new == Some(true);
            match runtime.files().open(path.as_ref(), flags).await {
                Ok(file) => Ok(File::simulated(file)),
                Err(error) if flags.create || flags.create_new => {
                    Err(explain_missing_parent(error))
                }
                Err(error) => Err(error),
            }
        }
    }

    fn to_tokio(&self) -> tokio::fs::OpenOptions {
        let converted = self.converted.clone().map(tokio::fs::OpenOptions::from);
        let mut options = converted.unwrap_or_default();
        macro_rules! apply {
            ($($name:ident)+) => {$(
                if let Some(value) = self.$name {
                    options.$name(value);
                }
            )+};
        }
        apply!(read write append truncate create create_new mode custom_flags);
        options
    }
}

impl From<std::fs::OpenOptions> for OpenOptions {
    fn from(options: std::fs::OpenOptions) -> Self {
        Self {
            converted: Some(options),
            ..Self::default()
        }
    }
}
