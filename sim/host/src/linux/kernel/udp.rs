//! A UDP socket, which is bound on first use.

use std::cell::OnceCell;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, Waker, ready};

use nix::errno::Errno;
use nix::libc;
use steadfast_sim::sockets::{Readiness, UdpSocket};

use super::Kernel;
use super::call::Outcome;
use super::descriptor::Events;

/// A UDP socket.
#[derive(Default)]
pub(super) struct Udp(OnceCell<UdpSocket>);

impl Udp {
    /// Binds the socket unless it is bound. Returns whether it did.
    pub(super) fn bind_if_unbound(&self, kernel: &Kernel, address: SocketAddr) -> Outcome<bool> {
        if self.0.get().is_some() {
            return Ok(false);
        }
        kernel.pollers.wake();
        Ok(self
            .0
            .set(UdpSocket::bind(&kernel.runtime, address)?)
            .is_ok())
    }

    pub(super) fn connect(&self, to: SocketAddr) -> io::Result<i64> {
        self.bound()?.connect(to).map(|()| 0)
    }

    pub(super) fn watch(&self, context: &mut Context<'_>) -> Events {
        let ready = self.readiness(context);
        Events::new(ready.arrivals, 0)
            .with(libc::EPOLLIN, ready.readable)
            .with(libc::EPOLLOUT, true)
            .with(libc::EPOLLERR, ready.has_error)
    }

    pub(super) fn available(&self, context: &mut Context<'_>) -> usize {
        self.readiness(context).available
    }

    /// Returns the next datagram and its sender.
    pub(super) fn read(
        &self,
        context: &mut Context<'_>,
        peeks: bool,
    ) -> Poll<Outcome<(Vec<u8>, SocketAddr)>> {
        let Some(socket) = self.0.get() else {
            return Poll::Pending;
        };
        let mut bytes = Vec::new();
        let take = |datagram: &[u8]| bytes.extend_from_slice(datagram);
        let (_, from) = ready!(socket.poll_receive(context, usize::MAX, peeks, take))?;
        Poll::Ready(Ok((bytes, from)))
    }

    pub(super) fn write(&self, bytes: &[u8], to: Option<SocketAddr>) -> io::Result<usize> {
        self.bound()?.send(bytes, to)
    }

    pub(super) fn take_error(&self) -> Option<io::Error> {
        let context = &mut Context::from_waker(Waker::noop());
        match self.0.get()?.poll_receive(context, 0, true, |_| ()) {
            Poll::Ready(peeked) => peeked.err(),
            Poll::Pending => None,
        }
    }

    pub(super) fn local(&self) -> Option<SocketAddr> {
        self.0.get()?.local_addr().ok()
    }

    pub(super) fn peer(&self) -> Option<SocketAddr> {
        self.0.get()?.peer_addr().ok()
    }

    fn readiness(&self, context: &mut Context<'_>) -> Readiness {
        self.0
            .get()
            .map(|socket| socket.watch(context))
            .unwrap_or_default()
    }

    fn bound(&self) -> nix::Result<&UdpSocket> {
        self.0.get().ok_or(Errno::EINVAL)
    }
}
