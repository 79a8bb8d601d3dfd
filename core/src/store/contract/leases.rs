//! Contract cases for leases, except expiry.

use std::sync::Arc;
use std::time::Duration;

use super::Harness;
use super::verdict::{Verdict, ensure, has_keys, put_leased, same};
use crate::runtime::contract::case::contract_cases;
use crate::store::{Invalid, KeyRange, LeaseError, LeaseId, TransactError};

contract_cases! {
    "leases.distinct" "Every grant creates a distinct lease." distinct;
    "leases.e29_identities" "Invalid or duplicate IDs and invalid TTLs are \
        rejected." invalid_grants;
    "leases.e29_missing" "A put with a nonexistent lease is rejected." missing;
    "leases.e27_revoked" "Revoking a lease deletes all its keys in one revision." revoked;
    "leases.e26_over" "A revoked lease cannot be renewed or revived." stays_revoked;
    "leases.e21_unknown" "A nonexistent lease cannot be renewed." unknown;
    "leases.detached" "A key is deleted only with the lease of its last put." detached;
    "leases.info" "A lease lookup returns the TTL and the keys." info;
    "leases.list" "All leases are listed, and no others." list;
    "leases.untouched" "Revoking a lease does not affect the keys of other leases." untouched;
}

async fn distinct<H: Harness>(harness: Arc<H>) -> Verdict {
    let ttl = harness.ttl() * 50;
    let chosen = harness.store().await.grant_as(LeaseId(2), ttl).await?;
    let mut leases = vec![chosen.lease];
    for _ in 0..5 {
        leases.push(harness.store().await.grant(ttl).await?.lease);
    }
    leases.sort();
    leases.dedup();
    same("leases", leases.len(), 6)?;
    ensure(
        leases.iter().all(|lease| lease.is_valid()),
        format_args!("{leases:?}"),
    )
}

async fn invalid_grants<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let ttl = harness.ttl() * 50;
    for lease in [LeaseId(0), LeaseId(u64::MAX), LeaseId(LeaseId::MAX.0 + 1)] {
        let rejected = Err(Invalid::LeaseId { lease }.into());
        same("an invalid ID", store.grant_as(lease, ttl).await, rejected)?;
    }
    let lease = LeaseId(77);
    store.grant_as(lease, ttl).await?;
    let rejected = Err(LeaseError::Exists { lease });
    same("a duplicate ID", store.grant_as(lease, ttl).await, rejected)?;
    for ttl in [Duration::ZERO, Duration::MAX] {
        let response = store.grant(ttl).await;
        let rejected = matches!(response, Err(LeaseError::Invalid(Invalid::Ttl { .. })));
        ensure(
            rejected,
            format_args!("a time to live of {ttl:?}: {response:?}"),
        )?;
    }
    store.revoke(lease).await?;
    same("free again", store.grant_as(lease, ttl).await.is_ok(), true)
}

async fn missing<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let lease = LeaseId(77);
    let rejected = Err(TransactError::LeaseNotFound { lease });
    same("the put", put_leased(&store, "a", lease).await, rejected)?;
    has_keys(&store, &[]).await
}

async fn revoked<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let lease = store.grant(harness.ttl() * 50).await?.lease;
    for key in ["a", "b", "c"] {
        put_leased(&store, key, lease).await?;
    }
    let before = store.put("d", "x").await?;
    let revoked = store.revoke(lease).await?;
    same("the revision", revoked.revision, before.next())?;
    has_keys(&store, &["d"]).await
}

async fn stays_revoked<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let lease = store.grant(harness.ttl() * 50).await?.lease;
    store.keep_alive(lease).await?;
    store.revoke(lease).await?;
    let not_found = || LeaseError::NotFound { lease };
    let other = harness.store().await;
    same("renewed", other.keep_alive(lease).await, Err(not_found()))?;
    same("revoked again", other.revoke(lease).await, Err(not_found()))?;
    same("looked up", other.lease(lease).await, Err(not_found()))?;
    same("the list", other.leases().await?, Vec::new())
}

async fn unknown<H: Harness>(harness: Arc<H>) -> Verdict {
    let lease = LeaseId(77);
    let response = harness.store().await.keep_alive(lease).await;
    same(
        "the response",
        response,
        Err(LeaseError::NotFound { lease }),
    )
}

async fn detached<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let ttl = harness.ttl() * 50;
    let first = store.grant(ttl).await?.lease;
    let second = store.grant(ttl).await?.lease;
    for key in ["moved", "freed", "anew", "kept"] {
        put_leased(&store, key, first).await?;
    }
    put_leased(&store, "moved", second).await?;
    store.put("freed", "x").await?;
    store.delete(KeyRange::key("anew")).await?;
    store.put("anew", "x").await?;
    let entry = store.get("moved").await?;
    same(
        "the lease of an entry",
        entry.and_then(|entry| entry.lease),
        Some(second),
    )?;
    store.revoke(first).await?;
    has_keys(&store, &["anew", "freed", "moved"]).await?;
    store.revoke(second).await?;
    has_keys(&store, &["anew", "freed"]).await
}

async fn info<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let granted = store.grant(harness.ttl() * 50).await?;
    for key in ["b", "a"] {
        put_leased(&store, key, granted.lease).await?;
    }
    let info = store.lease(granted.lease).await?;
    same("the time to live", info.ttl, granted.ttl)?;
    same("the keys", info.keys, vec!["a".into(), "b".into()])?;
    let left = info.remaining;
    let ttl = granted.ttl;
    ensure(
        left <= ttl && left > ttl / 2,
        format_args!("{left:?} is left of {ttl:?}"),
    )
}

async fn list<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let ttl = harness.ttl() * 50;
    same("at first", store.leases().await?, Vec::new())?;
    for lease in [5, 3, 4].map(LeaseId) {
        store.grant_as(lease, ttl).await?;
    }
    store.revoke(LeaseId(4)).await?;
    same(
        "then",
        harness.store().await.leases().await?,
        [3, 5].map(LeaseId).into(),
    )
}

async fn untouched<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let ttl = harness.ttl() * 50;
    let first = store.grant(ttl).await?.lease;
    let second = store.grant(ttl).await?.lease;
    put_leased(&store, "a", first).await?;
    put_leased(&store, "a/b", second).await?;
    store.revoke(first).await?;
    has_keys(&store, &["a/b"]).await?;
    same("the other", store.keep_alive(second).await.is_ok(), true)
}
