//! The state of a socket as `poll(2)` reports it, and the tasks that wait for it to change.

use std::task::Waker;

/// A snapshot of a socket's readiness, from which a process host implements `poll` and
/// `epoll`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Readiness {
    /// Whether a read or an accept would complete immediately.
    pub readable: bool,
    /// Whether a write would complete immediately.
    pub writable: bool,
    /// Whether the peer has ended its stream, or the connection was aborted.
    pub read_closed: bool,
    /// Whether both directions have ended.
    pub closed: bool,
    /// Whether an error has yet to be reported.
    pub has_error: bool,
    /// The number of bytes in the receive buffer, or in the next datagram.
    pub available: usize,
    /// A counter that increases whenever data, a connection or an error arrives.
    pub arrivals: u64,
}

/// Tasks waiting for the same socket event.
#[derive(Default)]
pub(crate) struct Waiters {
    wakers: Vec<Waker>,
}

impl Waiters {
    /// When full, the oldest is woken and evicted, and its task polls again. This bounds the stale
    /// entries of tasks that have ended. More waiting tasks than this evict each other endlessly.
    const MAX: usize = 16_384;

    /// Registers `waker`.
    pub(crate) fn add(&mut self, waker: &Waker, wakers: &mut Vec<Waker>) {
        let is_known = |known: &Waker| known.will_wake(waker);
        if self.wakers.iter().any(is_known) || waker.will_wake(Waker::noop()) {
            return;
        }
        if self.wakers.len() == Self::MAX {
            wakers.push(self.wakers.remove(0));
        }
        self.wakers.push(waker.clone());
    }

    /// Returns whether any waker satisfies the predicate.
    pub(crate) fn any(&self, is_task: impl Fn(&Waker) -> bool) -> bool {
        self.wakers.iter().any(is_task)
    }

    /// Moves all wakers to `wakers`. The caller wakes them outside the world's lock.
    pub(crate) fn wake(&mut self, wakers: &mut Vec<Waker>) {
        wakers.append(&mut self.wakers);
    }
}
