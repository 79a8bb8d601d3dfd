//! The functions of files, sockets and processes that tokio declares as `unsafe`.

#![expect(unsafe_code, reason = "the signatures are those of tokio")]

use std::io;
use std::os::fd::{FromRawFd, RawFd};
use std::os::unix::process::CommandExt as _;

impl FromRawFd for crate::fs::File {
    #[track_caller]
    unsafe fn from_raw_fd(descriptor: RawFd) -> Self {
        // SAFETY: the caller's contract is the same.
        Self::from_std(unsafe { std::fs::File::from_raw_fd(descriptor) })
    }
}

impl FromRawFd for crate::net::TcpSocket {
    #[track_caller]
    unsafe fn from_raw_fd(descriptor: RawFd) -> Self {
        // SAFETY: the caller's contract is the same.
        Self::from_std_stream(unsafe { std::net::TcpStream::from_raw_fd(descriptor) })
    }
}

impl crate::process::Command {
    /// Adds a function that runs in the child process before `exec`.
    ///
    /// # Safety
    ///
    /// See [`tokio::process::Command::pre_exec`].
    pub unsafe fn pre_exec<F>(&mut self, work: F) -> &mut Self
    where
        F: FnMut() -> io::Result<()> + Send + Sync + 'static,
    {
        // SAFETY: the caller's contract is the same.
        unsafe { self.as_std_mut().pre_exec(work) };
        self
    }
}
