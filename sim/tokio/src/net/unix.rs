//! Unix sockets and pipes, which are not simulated. Use loopback TCP or `tokio::io::duplex`.
//!
//! The sockets are tokio's own types, so libraries such as axum and tokio-stream accept them.
//!
//! # Limits on a simulated node
//!
//! - With glibc, binding or connecting a socket fails with `Unsupported`, and a warning locates the
//!   call. Elsewhere, or with `allow_real_io`, the call reaches the real machine and then panics.
//! - Creating or opening a pipe fails with `Unsupported`.
//! - `pair`, `AsyncFd` and conversions such as `from_std` panic, because a node has no I/O driver.

pub use tokio::net::unix::*;

/// Unix pipes.
pub mod pipe {
    use std::io;
    use std::path::Path;

    pub use tokio::net::unix::pipe::{Receiver, Sender};

    use crate::node::refuse;

    const NO_PIPES: &str = "it has no pipes; use `tokio::io::simplex` or a process host";

    /// Creates an anonymous pipe.
    ///
    /// # Errors
    ///
    /// Fails on a simulated node, or if the system call fails.
    #[track_caller]
    pub fn pipe() -> io::Result<(Sender, Receiver)> {
        refuse("pipe", NO_PIPES)?;
        tokio::net::unix::pipe::pipe()
    }

    /// Options for opening a FIFO; see [`tokio::net::unix::pipe::OpenOptions`].
    #[derive(Debug, Clone, Default)]
    pub struct OpenOptions(tokio::net::unix::pipe::OpenOptions);

    impl OpenOptions {
        /// Creates options with all flags unset.
        #[must_use]
        pub fn new() -> Self {
            Self::default()
        }

        /// Sets the option for read-write access.
        #[cfg(target_os = "linux")]
        pub fn read_write(&mut self, value: bool) -> &mut Self {
            self.0.read_write(value);
            self
        }

        /// Sets the option to skip the check that the file is a FIFO.
        pub fn unchecked(&mut self, value: bool) -> &mut Self {
            self.0.unchecked(value);
            self
        }

        /// Opens the reading end.
        ///
        /// # Errors
        ///
        /// See [`pipe()`].
        #[track_caller]
        pub fn open_receiver<P: AsRef<Path>>(&self, path: P) -> io::Result<Receiver> {
            refuse("OpenOptions::open_receiver", NO_PIPES)?;
            self.0.open_receiver(path)
        }

        /// Opens the writing end.
        ///
        /// # Errors
        ///
        /// See [`pipe()`].
        #[track_caller]
        pub fn open_sender<P: AsRef<Path>>(&self, path: P) -> io::Result<Sender> {
            refuse("OpenOptions::open_sender", NO_PIPES)?;
            self.0.open_sender(path)
        }
    }
}
