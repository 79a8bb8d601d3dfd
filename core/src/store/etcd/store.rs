//! Construction of an etcd-backed store.

use std::sync::Arc;
use std::time::Duration;

use super::engine::EtcdEngine;
use super::wire::Wire;
use crate::runtime::Clock;
use crate::store::clock::AnyClock;
use crate::store::{Limits, Store};

/// Options for an etcd-backed store.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct EtcdOptions {
    /// The limits that requests are checked against before they are sent. The cluster's own
    /// limits should not be lower. Lease TTLs are capped at [`TTL_MAX`](Self::TTL_MAX).
    pub limits: Limits,
    /// The timeout per endpoint for requests that can be retried at another endpoint. Watches
    /// also leave an endpoint that does not serve a read within this time.
    ///
    /// Defaults to 1 s. Raise it if the cluster takes longer to serve a read. When a member hangs:
    ///
    /// - A read or a lease renewal is retried on the next member after this time.
    /// - A write waits for its own timeout. Its outcome is unknown, so it is not retried. Later
    ///   writes use the next member as soon as any request or watch has failed over.
    /// - A watch resumes on the next member, without gaps or duplicates, after this time plus at
    ///   most 0.5 s. To detect the hang, a node with waiting watches sends one linearizable read to
    ///   their member every 0.5 s, regardless of their number.
    pub attempt: Duration,
    /// The delay after an endpoint fails. At least one millisecond.
    pub pause: Duration,
    /// The time for which a watch tries to reconnect before it fails. It also fails if, for this
    /// time, each connection breaks before its first event and within three times `attempt`.
    pub watch_patience: Duration,
    /// The maximum number of the application's concurrent requests. Deletions and revocations may
    /// exceed it by a quarter. Renewals and queries of leases wait for separate permits, and the
    /// library's own requests do not count.
    pub in_flight_max: usize,
    /// The maximum number of the application's concurrent watches.
    pub watches_max: usize,
    /// The prefix of all keys in etcd, such as `shop/`. The store's callers do not see it, and
    /// cannot access keys outside it. Revisions and leases are shared. Empty by default.
    pub prefix: String,
}

impl Default for EtcdOptions {
    fn default() -> Self {
        Self {
            limits: Limits::default(),
            attempt: Duration::from_secs(1),
            pause: Duration::from_millis(50),
            watch_patience: Duration::from_secs(30),
            in_flight_max: 512,
            watches_max: 10_000,
            prefix: String::new(),
        }
    }
}

impl EtcdOptions {
    /// The maximum lease TTL that etcd grants: 9,000,000,000 s.
    pub const TTL_MAX: Duration = Duration::from_secs(9_000_000_000);

    pub(super) const PAUSE_MIN: Duration = Duration::from_millis(1);

    /// Sets the limits that requests are checked against.
    #[must_use]
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// Sets the timeout per endpoint for requests that can be retried at another endpoint.
    #[must_use]
    pub const fn attempt(mut self, attempt: Duration) -> Self {
        self.attempt = attempt;
        self
    }

    /// Sets the prefix of all keys in etcd.
    #[must_use]
    pub fn prefix(mut self, prefix: impl Into<String>) -> Self {
        self.prefix = prefix.into();
        self
    }

    /// Sets the delay after an endpoint fails.
    #[must_use]
    pub const fn pause(mut self, pause: Duration) -> Self {
        self.pause = pause;
        self
    }

    /// Sets how long a watch tries to reconnect before it fails.
    #[must_use]
    pub const fn watch_timeout(mut self, watch_patience: Duration) -> Self {
        self.watch_patience = watch_patience;
        self
    }
}

/// A store backed by an etcd cluster.
#[derive(Debug)]
pub enum EtcdStore {}

impl EtcdStore {
    /// Creates a store backed by a real cluster. It connects on the first operation, which
    /// fails if the address or password is wrong.
    ///
    /// Its operations must be awaited on the executor of the production runtime.
    #[cfg(feature = "etcd")]
    pub fn connect<C>(clock: C, cluster: super::EtcdCluster, options: EtcdOptions) -> Store
    where
        C: Clock + Clone + Send + Sync + 'static,
    {
        let clock = AnyClock::new(clock);
        over(
            clock.clone(),
            super::client::connect(clock, cluster),
            options,
        )
    }

    /// Creates a store that sends its requests through `wire`, for simulations and tests.
    pub fn over<C>(clock: C, wire: Arc<dyn Wire>, options: EtcdOptions) -> Store
    where
        C: Clock + Clone + Send + Sync + 'static,
    {
        over(AnyClock::new(clock), wire, options)
    }
}

fn over(clock: AnyClock, wire: Arc<dyn Wire>, options: EtcdOptions) -> Store {
    let prefix = options.prefix.clone();
    Store::new(Arc::new(EtcdEngine::new(clock, wire, options))).prefixed(&prefix)
}
