//! Deletion of the capacities of idle semaphores, which would otherwise use up the reserve of a full
//! store.
//!
//! Every release sets a missing capacity again if the queue is empty. A store with room keeps them,
//! because that saves a transaction in each uncontended acquisition.

use crate::coordination::session::SessionState;
use crate::store::{Compare, Key, KeyRange, Operation, Read, Transaction};

/// The maximum number of deletions for each capacity that is set.
const BATCH_MAX: usize = 32;

/// Deletes some idle capacities if the store is full. Errors are ignored: the request that follows
/// reports an outage, and the next one repeats the deletion.
pub(super) async fn delete_idle_if_full(session: &SessionState) {
    if session.store().is_full()
        && let Some(deletion) = deletion(session).await
    {
        drop(session.store().transact(deletion).await);
    }
}

async fn deletion(session: &SessionState) -> Option<Transaction> {
    let (store, root) = (session.store(), &session.client().root);
    let queues = format!("{root}/semaphore/");
    let capacities = format!("{root}/semaphore-capacity/");
    let read = |prefix: &str| Read::new(KeyRange::prefix(prefix));
    let entries = store.read(read(&queues)).await.ok()?.entries;
    // At most one capacity for each entry is in use.
    let candidates = read(&capacities).limit(entries.len() + BATCH_MAX);
    let candidates = store.read(candidates).await.ok()?.entries;
    let idle = candidates.into_iter().filter_map(|capacity| {
        let name = capacity.key.strip_prefix(capacities.as_bytes())?;
        let prefix = Key::from([queues.as_bytes(), name.strip_suffix(b"is")?].concat());
        let first = entries.get(entries.partition_point(|entry| entry.key < prefix));
        let queue = KeyRange::prefix(prefix);
        let is_idle = first.is_none_or(|entry| !queue.contains(&entry.key));
        is_idle.then(|| (Compare::empty(queue), Operation::delete(&capacity.key)))
    });
    let batch_len = BATCH_MAX.min(store.limits().transaction_len_max);
    let (compares, deletions): (Vec<_>, Vec<_>) = idle.take(batch_len).unzip();
    (!deletions.is_empty()).then(|| Transaction::when(compares).then(deletions))
}
