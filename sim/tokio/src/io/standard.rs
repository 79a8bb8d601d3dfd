//! Standard input, output and error.
//!
//! On a simulated node, output is written synchronously to the real stream, and standard
//! input is empty. The file descriptors are those of the real streams.

use std::io::{self, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::pin::Pin;
use std::task::{Context, Poll};

use steadfast_sim::SimRuntime;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A handle to standard output.
#[derive(Debug)]
pub struct Stdout(tokio::io::Stdout);

/// A handle to standard error.
#[derive(Debug)]
pub struct Stderr(tokio::io::Stderr);

/// A handle to standard input.
#[derive(Debug)]
pub struct Stdin(tokio::io::Stdin);

/// Returns a handle to standard output.
#[must_use]
pub fn stdout() -> Stdout {
    Stdout(tokio::io::stdout())
}

/// Returns a handle to standard error.
#[must_use]
pub fn stderr() -> Stderr {
    Stderr(tokio::io::stderr())
}

/// Returns a handle to standard input.
#[must_use]
pub fn stdin() -> Stdin {
    Stdin(tokio::io::stdin())
}

/// Implements `AsyncWrite` for an output stream, both in simulation and on tokio.
macro_rules! writes {
    ($stream:ident, $blocking:path) => {
        impl AsyncWrite for $stream {
            fn poll_write(
                mut self: Pin<&mut Self>,
                context: &mut Context<'_>,
                bytes: &[u8],
            ) -> Poll<io::Result<usize>> {
                if SimRuntime::current().is_some() {
                    return Poll::Ready($blocking().write(bytes));
                }
                Pin::new(&mut self.0).poll_write(context, bytes)
            }

            fn poll_flush(
                mut self: Pin<&mut Self>,
                context: &mut Context<'_>,
            ) -> Poll<io::Result<()>> {
                if SimRuntime::current().is_some() {
                    return Poll::Ready($blocking().flush());
                }
                Pin::new(&mut self.0).poll_flush(context)
            }

            fn poll_shutdown(
                self: Pin<&mut Self>,
                context: &mut Context<'_>,
            ) -> Poll<io::Result<()>> {
                self.poll_flush(context)
            }
        }
    };
}

writes!(Stdout, io::stdout);
writes!(Stderr, io::stderr);

impl AsyncRead for Stdin {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if SimRuntime::current().is_some() {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.0).poll_read(context, bytes)
    }
}

/// Implements the file descriptor traits.
macro_rules! descriptors {
    ($($stream:ident)+) => {$(
        impl AsFd for $stream {
            fn as_fd(&self) -> BorrowedFd<'_> {
                self.0.as_fd()
            }
        }

        impl AsRawFd for $stream {
            fn as_raw_fd(&self) -> RawFd {
                self.0.as_raw_fd()
            }
        }
    )+};
}

descriptors!(Stdin Stdout Stderr);
