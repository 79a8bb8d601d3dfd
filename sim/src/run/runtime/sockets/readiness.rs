//! The state of a socket as `poll(2)` reports it.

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
