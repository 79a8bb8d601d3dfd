//! Resource limits and timeouts of the TCP network.

use std::time::Duration;

/// The limits that users cannot configure.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    /// The maximum number of inbound connections. At the limit, a new connection evicts the one
    /// that has been silent longest, or is closed if none is silent.
    pub(super) connections_max: usize,
    /// The maximum number of large messages received concurrently. At the limit, a new one
    /// evicts the oldest.
    pub(super) long_messages_max: usize,
    /// The timeout for a peer to identify itself.
    pub(super) hello_timeout: Duration,
    /// The interval between reloads of the certificate files.
    pub(super) reload_interval: Duration,
}

impl Limits {
    /// Returns the maximum number of unidentified connections. At the limit, a new one evicts the
    /// oldest, so that unknown clients cannot lock out peers.
    pub(super) const fn unidentified_max(&self) -> usize {
        self.connections_max / 2
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections_max: 1_024,
            long_messages_max: 64,
            hello_timeout: Duration::from_secs(5),
            // A unit test renews the certificate of a `System`, which cannot set these limits.
            reload_interval: Duration::from_millis(if cfg!(test) { 100 } else { 10_000 }),
        }
    }
}
