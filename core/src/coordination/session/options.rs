//! The options of a session.

use std::time::Duration;

/// Options that determine how long a session lasts without renewal.
///
/// The holder relies on the session for `ttl` after sending an acknowledged renewal,
/// measured by its own clock. The store keeps the lease for `ttl + delay` after that
/// renewal, measured by its leader's clock. The next holder is therefore granted at least
/// `delay` after the previous one's session ended (like Consul's lock delay), and two
/// holders can overlap only if the first one's clock is slower than the store's by more than
/// `delay / (ttl + delay)`, which is 9% by default.
///
/// A change of the store's leader delays the expiry by up to one TTL. Further changes delay it only
/// a little, because each new leader records the remaining TTL of the leases that are not being
/// renewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct SessionOptions {
    /// The time for which the holder relies on the session after a renewal.
    pub ttl: Duration,
    /// The additional time for which the store keeps the lease. At most `ttl`.
    pub delay: Duration,
    /// See [`allow_lost_holders`](Self::allow_lost_holders).
    pub(crate) allows_lost_holders: bool,
    /// Whether the session is the library's own. It can be opened in a full store and beyond the
    /// limit on sessions, and has separate permits for its requests.
    pub(crate) uses_reserve: bool,
}

impl Default for SessionOptions {
    fn default() -> Self {
        Self {
            ttl: Duration::from_secs(10),
            delay: Duration::from_secs(1),
            allows_lost_holders: false,
            uses_reserve: false,
        }
    }
}

impl SessionOptions {
    /// Creates options with the given TTL and a delay of one tenth of it.
    #[must_use]
    pub fn ttl(ttl: Duration) -> Self {
        let delay = ttl / 10;
        Self {
            ttl,
            delay,
            allows_lost_holders: false,
            uses_reserve: false,
        }
    }

    /// Sets the additional time for which the store keeps the lease. Must not exceed the
    /// TTL.
    #[must_use]
    pub const fn delay(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self
    }

    /// Lets processes keep running after they have lost a lock or leadership of this session,
    /// without an [exit signal](crate::coordination::LockGuard#lost-locks). **Two processes can then
    /// be in a critical section**, so every protected resource must check fencing tokens.
    #[must_use]
    pub const fn allow_lost_holders(mut self) -> Self {
        self.allows_lost_holders = true;
        self
    }
}
