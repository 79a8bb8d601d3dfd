//! The readiness of streams and UDP sockets, and I/O that the caller performs on their descriptors.

#![expect(
    clippy::missing_errors_doc,
    reason = "the errors are those of tokio's methods"
)]

use std::future::poll_fn;
use std::io;
use std::task::{Context, Poll};

use tokio::io::{Interest, Ready};
use tokio::task::coop;

use super::Backend::{Simulated, System};
use super::{TcpStream, UdpSocket, at_once};
use crate::budget::with_budget;

fn would_block<T>(result: &io::Result<T>) -> bool {
    matches!(result, Err(error) if error.kind() == io::ErrorKind::WouldBlock)
}

macro_rules! readiness {
    ($type:ident, $poll_readable:ident, $poll_writable:ident) => {
        impl $type {
            /// Waits for any of the requested ready states.
            pub async fn ready(&self, interest: Interest) -> io::Result<Ready> {
                match &self.0 {
                    System(socket) => socket.ready(interest).await,
                    Simulated(socket) => poll_fn(|cx| socket.poll_ready(cx, interest)).await,
                }
            }

            /// Waits for the socket to become readable.
            pub async fn readable(&self) -> io::Result<()> {
                self.ready(Interest::READABLE).await.map(drop)
            }

            /// Waits for the socket to become writable.
            pub async fn writable(&self) -> io::Result<()> {
                self.ready(Interest::WRITABLE).await.map(drop)
            }

            /// Polling version of [`readable`](Self::readable).
            pub fn $poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                match &self.0 {
                    System(socket) => socket.$poll_readable(cx),
                    Simulated(socket) => with_budget(cx, |cx| socket.poll_readable(cx)),
                }
            }

            /// Polling version of [`writable`](Self::writable).
            pub fn $poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                match &self.0 {
                    System(socket) => socket.$poll_writable(cx),
                    Simulated(socket) => with_budget(cx, |cx| socket.poll_writable(cx)),
                }
            }

            /// Calls `f` if the socket is ready. If `f` returns `WouldBlock`, the socket is no longer
            /// ready until more data arrives.
            pub fn try_io<R>(
                &self,
                interest: Interest,
                f: impl FnOnce() -> io::Result<R>,
            ) -> io::Result<R> {
                let socket = match &self.0 {
                    System(socket) => return socket.try_io(interest, f),
                    Simulated(socket) => socket,
                };
                at_once(|cx| socket.poll_ready(cx, interest))?;
                let result = f();
                if would_block(&result) {
                    socket.clear_ready(interest);
                }
                result
            }

            /// Calls `f` whenever the socket is ready, until it does not return `WouldBlock`.
            pub async fn async_io<R>(
                &self,
                interest: Interest,
                mut f: impl FnMut() -> io::Result<R>,
            ) -> io::Result<R> {
                if let System(socket) = &self.0 {
                    return socket.async_io(interest, f).await;
                }
                loop {
                    coop::cooperative(self.ready(interest)).await?;
                    let result = self.try_io(interest, &mut f);
                    if !would_block(&result) {
                        return result;
                    }
                }
            }
        }
    };
}

readiness!(TcpStream, poll_read_ready, poll_write_ready);
readiness!(UdpSocket, poll_recv_ready, poll_send_ready);
