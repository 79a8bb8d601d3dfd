//! Contract cases for a full store.

use std::sync::Arc;

use super::Harness;
use super::verdict::{Verdict, broken, delivers, ensure, has_value, put_leased, succeeds};
use crate::runtime::contract::case::contract_cases;
use crate::store::{Compare, KeyRange, Operation, Store, TransactError, Transaction};

contract_cases! {
    "quota.full" "A full store rejects puts as full, and still reads, deletes, watches, and renews \
        and revokes leases." full;
}

/// Puts up to 10 MB, until the store is full.
async fn fill(store: &Store) -> Verdict {
    for number in 0..200 {
        let key = format!("fill/{number}");
        if let Err(error) = store.put(key.as_str(), vec![0; 50_000]).await {
            ensure(error.is_full(), format_args!("not full: {error}"))?;
            let is_allowed =
                matches!(error, TransactError::Unknown(_)) || store.get(key).await?.is_none();
            return ensure(is_allowed, "a rejected put was applied");
        }
    }
    Err(broken("the store is never full"))
}

async fn full<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let lease = store.grant(harness.ttl() * 200).await?.lease;
    put_leased(&store, "kept/leased", lease).await?;
    let revision = store.put("kept/plain", "1").await?;
    let mut watch = store.watch(KeyRange::prefix("kept/")).await?;
    fill(&store).await?;

    has_value(&store, "kept/plain", "1").await?;
    store.keep_alive(lease).await?;
    let unchanged = Transaction::when([Compare::mod_revision("kept/plain", revision)])
        .otherwise([Operation::read("kept/plain")]);
    succeeds("a comparison", &store, unchanged.clone(), true).await?;
    let delete = unchanged.then([Operation::delete("kept/plain")]);
    let deleted = store.transact(delete).await?;
    delivers(&*harness, &mut watch, deleted.revision).await?;
    let revoked = store.revoke(lease).await?;
    delivers(&*harness, &mut watch, revoked.revision).await
}
