//! Contract cases for lease expiry.

use std::sync::Arc;
use std::time::Duration;

use super::Harness;
use super::verdict::{TIMEOUT, Verdict, broken, delivers, ensure, has_keys, put_leased, same};
use crate::runtime::contract::Broken;
use crate::runtime::contract::case::contract_cases;
use crate::runtime::{Clock, Timestamp, timeout};
use crate::store::{
    KeepAlive, KeyRange, LeaseEnd, LeaseError, LeaseId, LeaseState, ReadError, Store, WatchError,
};
use crate::sync::join;

contract_cases! {
    "expiry.e20_time" "An unrenewed lease expires after its TTL, neither earlier nor much \
        later." expires_on_time;
    "expiry.e20_renewed" "Each renewal extends a lease by its full TTL." renewal_extends;
    "expiry.e20_granted" "The granted TTL is at least the requested one." granted_ttl;
    "expiry.e21_gone" "Renewal stops and reports it when the lease is revoked." revoked_while_renewed;
    "expiry.e22_slow_holder" "Renewal continues while the holder is idle." idle_holder;
    "expiry.e24_deposed" "A leader change resets a lease to its full TTL, if the old leader \
        has renewed it." leader_change;
    "expiry.e26_race" "A race between renewal and expiry has a consistent outcome." renewal_races_expiry;
    "expiry.e30_closed" "A closed lease is revoked immediately." closed;
    "expiry.e30_orphaned" "An orphaned lease is no longer renewed and expires." orphaned;
    "expiry.e32_retried" "A grant that failed because the store was unavailable can be \
        retried." retried_grant;
    "expiry.resumed" "A watch that lost its server resumes elsewhere without gaps or \
        duplicates." resumed;
    "expiry.kept" "Acknowledged writes survive a leader change." kept;
}

/// Waits until the key is deleted. Returns when it was last seen and when it was first
/// missing.
async fn wait_for_deletion<H: Harness>(
    harness: &H,
    store: &Store,
    key: &str,
) -> Result<(Timestamp, Timestamp), Broken> {
    let clock = harness.clock();
    let deadline = clock.now() + TIMEOUT;
    let mut seen = clock.now();
    while clock.now() < deadline {
        let sent_at = clock.now();
        match store.get(key).await {
            Ok(None) => return Ok((seen, clock.now())),
            Ok(Some(_)) => seen = sent_at,
            Err(ReadError::Unavailable(_)) => {}
            Err(error) => return Err(error.into()),
        }
        harness.pass(harness.ttl() / 20).await;
    }
    Err(broken(format_args!("{key} was not deleted in time")))
}

async fn expires_on_time<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let clock = harness.clock();
    let started = clock.now();
    let granted = store.grant(harness.ttl()).await?;
    let responded_at = clock.now();
    put_leased(&store, "a", granted.lease).await?;
    let (seen, missed) = wait_for_deletion(&*harness, &store, "a").await?;
    let ttl = granted.ttl;
    ensure(
        missed >= started + ttl,
        format_args!("requested at {started}, gone at {missed}"),
    )?;
    let latest = responded_at + ttl + harness.slack();
    ensure(
        seen <= latest,
        format_args!("still there at {seen}, after {latest}"),
    )?;
    let lease = granted.lease;
    same(
        "the lease",
        store.lease(lease).await,
        Err(LeaseError::NotFound { lease }),
    )
}

async fn renewal_extends<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let clock = harness.clock();
    let granted = store.grant(harness.ttl()).await?;
    put_leased(&store, "a", granted.lease).await?;
    let mut renewed = clock.now();
    for _ in 0..8 {
        harness.pass(granted.ttl / 3).await;
        renewed = clock.now();
        same(
            "the time to live",
            store.keep_alive(granted.lease).await?,
            granted.ttl,
        )?;
    }
    has_keys(&store, &["a"]).await?;
    let (_, missed) = wait_for_deletion(&*harness, &store, "a").await?;
    let earliest = renewed + granted.ttl;
    ensure(
        missed >= earliest,
        format_args!("renewed at {renewed}, gone at {missed}"),
    )
}

async fn granted_ttl<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    for ttl in [Duration::from_millis(1), harness.ttl(), harness.ttl() * 7] {
        let granted = store.grant(ttl).await?;
        ensure(
            granted.ttl >= ttl,
            format_args!("{:?} for {ttl:?}", granted.ttl),
        )?;
    }
    let ttl = harness.ttl();
    same("as it is", store.grant(ttl).await?.ttl, ttl)
}

async fn revoked_while_renewed<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let clock = harness.clock();
    let renewed = KeepAlive::grant(&store, clock.clone(), harness.ttl()).await?;
    let handle = renewed.handle();
    let revoked = async {
        harness.pass(harness.ttl() / 2).await;
        store.revoke(handle.lease()).await
    };
    let ended = timeout(&clock, TIMEOUT, join(renewed.run(), revoked)).await;
    let (end, revoked) = ended.map_err(broken)?;
    revoked?;
    same("the end of the renewals", end, LeaseEnd::Gone)?;
    same("the end", handle.state(), LeaseState::Ended(LeaseEnd::Gone))?;
    same(
        "the result of `ended`",
        handle.ended().await,
        LeaseEnd::Gone,
    )
}

async fn idle_holder<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let clock = harness.clock();
    let renewed = KeepAlive::grant(&store, clock.clone(), harness.ttl()).await?;
    let handle = renewed.handle();
    put_leased(&store, "a", handle.lease()).await?;
    // The holder does not check the lease for several TTLs.
    let renewals = timeout(&clock, harness.ttl() * 5, renewed.run());
    ensure(renewals.await.is_err(), "the renewals ended")?;
    let orphaned = LeaseState::Ended(LeaseEnd::Orphaned);
    same("the state once they were dropped", handle.state(), orphaned)?;
    has_keys(&store, &["a"]).await
}

/// Polls the lease until the store is available again. Returns the start time of the
/// successful request.
async fn wait_until_available<H: Harness>(
    harness: &H,
    lease: LeaseId,
) -> Result<Timestamp, Broken> {
    let clock = harness.clock();
    let deadline = clock.now() + TIMEOUT;
    while clock.now() < deadline {
        let sent_at = clock.now();
        match harness.store().await.lease(lease).await {
            Ok(_) => return Ok(sent_at),
            Err(LeaseError::Unavailable(_)) => harness.pass(harness.ttl() / 20).await,
            Err(error) => return Err(error.into()),
        }
    }
    Err(broken("the store remained unavailable"))
}

async fn leader_change<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let granted = store.grant(harness.ttl()).await?;
    put_leased(&store, "a", granted.lease).await?;
    // A leader may record the remaining TTL of a lease that it has not renewed.
    store.keep_alive(granted.lease).await?;
    harness.pass(granted.ttl / 2).await;
    let deposed = harness.clock().now();
    harness.depose().await;
    wait_until_available(&*harness, granted.lease).await?;
    let store = harness.store().await;
    let (_, missed) = wait_for_deletion(&*harness, &store, "a").await?;
    let earliest = deposed + granted.ttl;
    ensure(
        missed >= earliest,
        format_args!("deposed at {deposed}, gone at {missed}"),
    )
}

async fn renewal_races_expiry<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let clock = harness.clock();
    let granted = store.grant(harness.ttl()).await?;
    put_leased(&store, "a", granted.lease).await?;
    harness
        .pass(granted.ttl.saturating_sub(harness.ttl() / 10))
        .await;
    let mut renewed = None;
    let ended = loop {
        let sent_at = clock.now();
        match store.keep_alive(granted.lease).await {
            // Wait a full TTL between renewals, so that the lease eventually expires.
            Ok(_) => {
                renewed = Some(sent_at);
                harness.pass(granted.ttl).await;
            }
            Err(LeaseError::NotFound { .. }) => break sent_at,
            Err(error) => return Err(error.into()),
        }
        ensure(
            clock.now() < sent_at + granted.ttl * 2 + TIMEOUT,
            "the lease never expires",
        )?;
    };
    if let Some(renewed) = renewed {
        let earliest = renewed + granted.ttl;
        let seen = clock.now();
        ensure(
            seen >= earliest,
            format_args!("renewed at {renewed}, gone at {ended}"),
        )?;
    }
    wait_for_deletion(&*harness, &store, "a").await?;
    // An expired lease cannot be renewed.
    let lease = granted.lease;
    same(
        "renewed",
        store.keep_alive(lease).await,
        Err(LeaseError::NotFound { lease }),
    )
}

async fn closed<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let clock = harness.clock();
    let renewed = KeepAlive::grant(&store, clock.clone(), harness.ttl() * 50).await?;
    let handle = renewed.handle();
    put_leased(&store, "a", handle.lease()).await?;
    ensure(handle.is_valid_at(clock.now()), "it is not valid at first")?;
    let closing = join(renewed.run(), handle.close());
    let (end, closed) = timeout(&clock, TIMEOUT, closing).await.map_err(broken)?;
    closed?;
    same("the end of the renewals", end, LeaseEnd::Closed)?;
    same(
        "the state",
        handle.state(),
        LeaseState::Ended(LeaseEnd::Closed),
    )?;
    has_keys(&store, &[]).await?;
    same("once more", handle.close().await, Ok(()))
}

async fn orphaned<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let clock = harness.clock();
    let renewed = KeepAlive::grant(&store, clock.clone(), harness.ttl()).await?;
    let handle = renewed.handle();
    put_leased(&store, "a", handle.lease()).await?;
    let orphaned = clock.now();
    handle.orphan();
    let end = timeout(&clock, TIMEOUT, renewed.run()).await;
    same("the end", end.map_err(broken)?, LeaseEnd::Orphaned)?;
    has_keys(&store, &["a"]).await?;
    let (seen, _) = wait_for_deletion(&*harness, &store, "a").await?;
    let latest = orphaned + harness.ttl() + harness.slack();
    ensure(
        seen <= latest,
        format_args!("still there at {seen}, after {latest}"),
    )
}

async fn retried_grant<H: Harness>(harness: Arc<H>) -> Verdict {
    let clock = harness.clock();
    harness.depose().await;
    let deadline = clock.now() + TIMEOUT;
    let lease = LeaseId(77);
    while clock.now() < deadline {
        let store = harness.store().await;
        match store.grant_as(lease, harness.ttl() * 50).await {
            Ok(granted) => return same("the lease", granted.lease, lease),
            // An earlier attempt with an unknown outcome was applied.
            Err(LeaseError::Exists { .. }) => return Ok(()),
            Err(LeaseError::Unavailable(_) | LeaseError::Unknown(_)) => {
                harness.pass(harness.ttl() / 20).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
    Err(broken("the store remained unavailable"))
}

async fn resumed<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let lease = store.grant(harness.ttl() * 50).await?.lease;
    let mut watch = store.watch(KeyRange::all()).await?;
    let mut written = vec![store.put("a", "0").await?, store.put("a", "1").await?];
    delivers(&*harness, &mut watch, written[0]).await?;
    harness.depose().await;
    wait_until_available(&*harness, lease).await?;
    let store = harness.store().await;
    written.push(store.put("a", "2").await?);
    let mut expected = written.drain(1..).peekable();
    let deadline = harness.clock().now() + TIMEOUT;
    while let Some(revision) = expected.peek().copied() {
        ensure(harness.clock().now() < deadline, "the watch did not resume")?;
        match timeout(&harness.clock(), TIMEOUT, watch.next()).await {
            Ok(Ok(delivered)) => {
                same("the delivered revision", delivered.revision, revision)?;
                expected.next();
            }
            Ok(Err(WatchError::Unavailable(_))) => {
                let store = harness.store().await;
                let position = watch.position();
                watch = store.watch_from(KeyRange::all(), position).await?;
            }
            Ok(Err(error)) => return Err(error.into()),
            Err(elapsed) => return Err(broken(elapsed)),
        }
    }
    Ok(())
}

async fn kept<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let lease = store.grant(harness.ttl() * 50).await?.lease;
    let mut written = Vec::new();
    for round in 0..10 {
        written.push(put_leased(&store, &format!("k{round}"), lease).await?);
    }
    harness.depose().await;
    wait_until_available(&*harness, lease).await?;
    let store = harness.store().await;
    for (round, revision) in written.iter().enumerate() {
        let entry = store.get(format!("k{round}")).await?;
        let entry = entry.ok_or_else(|| broken(format_args!("k{round} is gone")))?;
        same("its revision", entry.mod_revision, *revision)?;
        same("its lease", entry.lease, Some(lease))?;
    }
    same(
        "the next revision",
        store.put("k", "x").await?,
        written[9].next(),
    )
}
