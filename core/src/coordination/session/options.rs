//! Time to live and delay of a session.

use std::time::Duration;

/// Options that determine how long a session lasts without renewal.
///
/// The holder relies on the session for `ttl` after sending an acknowledged renewal,
/// measured by its own clock. The store keeps the lease for `ttl + delay` after that
/// renewal, measured by its leader's clock. The next holder is therefore granted at least
/// `delay` after the previous one's session ended (like Consul's lock delay), and two
/// holders can overlap only if their clock rates differ by more than `delay / ttl`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct SessionOptions {
    /// The time for which the holder relies on the session after a renewal.
    pub ttl: Duration,
    /// The additional time for which the store keeps the lease. At most `ttl`.
    pub delay: Duration,
}

impl Default for SessionOptions {
    fn default() -> Self {
        Self {
            ttl: Duration::from_secs(10),
            delay: Duration::from_secs(1),
        }
    }
}

impl SessionOptions {
    /// Creates options with the given TTL and a delay of one tenth of it.
    #[must_use]
    pub fn ttl(ttl: Duration) -> Self {
        let delay = ttl / 10;
        Self { ttl, delay }
    }

    /// Sets the additional time for which the store keeps the lease. Must not exceed the
    /// TTL.
    #[must_use]
    pub const fn delay(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self
    }
}
