//! Clients that write unique keys and renew leases, and the record of acknowledged writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::{join, join_all};
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _};
use steadfast::store::{
    KeepAlive, Key, LeaseError, LeaseHandle, LeaseState, Revision, Store, TransactError, Value,
};
use steadfast_sim::{SimRuntime, Simulated as _};

use crate::common::{Mutex, ensure, invariants};

invariants! {
    RENEWED_LEASE_LIVES = "renewed leases stay alive": "a renewed lease does not expire";
    HANDLE_IS_TRUE = "a lease lasts as long as its handle is valid";
}

/// The prefix of the keys that are written exactly once.
pub(super) const PREFIX: &str = "once/";

/// The number of leases on each node whose handles are compared with the store.
const AUDITED_LEASES: usize = 3;

/// The acknowledged writes of a run.
#[derive(Default)]
pub(crate) struct Acknowledged {
    keys: AtomicU64,
    writes: Mutex<BTreeMap<Key, (Revision, Value)>>,
    /// The keys of the writes whose errors guarantee that they have no effect.
    rejected: Mutex<BTreeSet<Key>>,
}

impl Acknowledged {
    /// Writes `len` bytes to a new key, and returns whether the write was acknowledged.
    pub(super) async fn write(&self, store: &Store, len: usize) -> bool {
        let number = self.keys.fetch_add(1, Ordering::Relaxed);
        let key = Key::from(format!("{PREFIX}{number}"));
        // No byte is zero, so that a zeroed page differs from the data.
        let value = Value::from(vec![1 + (number % 255) as u8; len]);
        let result = store.put(key.clone(), value.clone()).await;
        match result {
            Ok(revision) => self.writes.lock().extend([(key, (revision, value))]),
            Err(TransactError::Unknown(_)) => {}
            Err(_) => self.rejected.lock().extend([key]),
        }
        result.is_ok()
    }

    pub(super) fn is_rejected(&self, key: &Key) -> bool {
        self.rejected.lock().contains(key)
    }

    pub(super) fn all(&self) -> BTreeMap<Key, (Revision, Value)> {
        self.writes.lock().clone()
    }

    /// Returns the revision of the latest acknowledged write.
    pub(crate) fn revision(&self) -> Option<Revision> {
        self.writes
            .lock()
            .values()
            .map(|(revision, _)| *revision)
            .max()
    }
}

/// The clients on each node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Load {
    /// The maximum delay between two writes, in milliseconds.
    pub(crate) pause_max: u64,
    /// The maximum size of a value, in bytes.
    pub(crate) len_max: u64,
    /// The TTL of a lease that each node keeps alive, if any.
    pub(crate) lease: Option<Duration>,
}

impl Load {
    /// A few small writes per second, and no lease.
    pub(crate) const LIGHT: Self = Self {
        pause_max: 600,
        len_max: 50,
        lease: None,
    };
}

/// Writes new keys forever.
pub(super) async fn write_forever(context: Context, store: Store, load: Load) {
    let runtime = context.simulator();
    let acknowledged = runtime.shared_state::<Acknowledged>();
    let mut rng = runtime.stream("writer");
    loop {
        let pause = Duration::from_millis(1 + rng.below(load.pause_max));
        runtime.sleep(pause).await;
        let len = 1 + rng.below(load.len_max) as usize;
        acknowledged.write(&store, len).await;
    }
}

/// Grants a lease and renews it five times per TTL. Fails the run if it expires.
pub(super) async fn renew_forever(context: Context, store: Store, ttl: Duration) {
    let runtime = context.simulator();
    let store = store.within(ttl / 2);
    let lease = loop {
        match store.grant(ttl).await {
            Ok(granted) => break granted.lease,
            Err(_) => runtime.sleep(ttl / 5).await,
        }
    };
    loop {
        let renewed = store.keep_alive(lease).await;
        ensure!(runtime, !matches!(renewed, Err(LeaseError::NotFound { .. })), RENEWED_LEASE_LIVES:
            "{lease} of {} with a TTL of {ttl:?} expired", context.id().node);
        runtime.sleep(ttl / 5).await;
    }
}

/// Keeps leases of up to six times `ttl` alive, so that their renewals fall anywhere in a term, and
/// compares their handles with the store. The clocks must not drift.
pub(super) async fn audit_leases(context: Context, store: Store, ttl: Duration) {
    let runtime = context.simulator();
    let mut rng = runtime.stream("audited leases");
    let ttls = [(); AUDITED_LEASES].map(|()| ttl * (100 + rng.below(500) as u32) / 100);
    let hold = async |own_ttl| {
        loop {
            if let Ok(keep_alive) = KeepAlive::grant(&store, runtime.clone(), own_ttl).await {
                let audit = audit_lease(runtime, &store, keep_alive.handle(), ttl / 2);
                join(keep_alive.run(), audit).await;
            }
            runtime.sleep(ttl / 5).await;
        }
    };
    let mut holders = Vec::new();
    for own_ttl in ttls {
        holders.push(hold(own_ttl));
    }
    // Discarded: the holders never return.
    join_all(holders).await;
}

async fn audit_lease(runtime: &SimRuntime, store: &Store, handle: LeaseHandle, interval: Duration) {
    while let LeaseState::Valid { until } = handle.state() {
        let remaining = match store.lease(handle.lease()).await {
            Ok(info) => Some(info.remaining),
            Err(LeaseError::NotFound { .. }) => Some(Duration::ZERO),
            Err(_) => None,
        };
        let promised = until.since(runtime.now());
        if let Some(remaining) = remaining {
            ensure!(runtime, remaining >= promised, HANDLE_IS_TRUE:
                "{} is valid for {promised:?}, but has {remaining:?} left", handle.lease());
        }
        runtime.sleep(interval).await;
    }
}
