//! Acquisition and revocation requests for all kinds of locks.

use std::time::Duration;

use super::error::LockError;
use crate::coordination::keyspace::Keyspace;
use crate::coordination::queue::{Grant, Position, Queue, QueueKeys, Request, RequestOptions};
use crate::coordination::resource::Resource;
use crate::coordination::session::{AlreadyClaimed, SessionRef};
use crate::label::Label;
use crate::runtime::BoxFuture;
use crate::store::{Compare, Operation, Order, Read, Reserve, TransactError, Transaction, Value};
use crate::types::LockKind;

/// The maximum number of locks in one request.
pub(super) const LOCKS_MAX: usize = 32;

/// Whether a request waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    Within(Duration),
    No,
}

/// Acquires one lock, or several at once.
pub(super) fn acquire<'a>(
    session: &'a SessionRef,
    recipe: &'static str,
    names: Vec<Label>,
    kind: LockKind,
    wait: Wait,
) -> BoxFuture<'a, Result<Grant, LockError>> {
    Box::pin(async move {
        let permits = kind.share();
        let capacity = permits.capacity;
        let lock = Label::from(names.join(", "));
        let request = request(session, recipe, names, kind, &lock)?;
        let grant = match wait {
            Wait::Within(within) => request.acquire(within).await,
            Wait::No => request.try_acquire().await,
        };
        grant.map_err(|error| LockError::from_queue(error, lock, capacity))
    })
}

fn request(
    session: &SessionRef,
    recipe: &'static str,
    names: Vec<Label>,
    kind: LockKind,
    lock: &Label,
) -> Result<Request, LockError> {
    let count = names.len();
    let count_max = LOCKS_MAX;
    if count == 0 || count > count_max {
        return Err(LockError::Count { count, count_max });
    }
    let (claim, capacity) = match kind {
        // A session may acquire permits more than once.
        LockKind::Semaphore { permits, capacity } => {
            if permits == 0 || permits > capacity {
                return Err(LockError::Permits {
                    lock: lock.clone(),
                    permits,
                    capacity,
                });
            }
            let capacity = session.keyspace(&format!("{recipe}-capacity"), lock);
            (None, Some(capacity.key("is")))
        }
        LockKind::Mutex | LockKind::Read | LockKind::Write => {
            let claimed = session.claims().claim(recipe, &names, kind);
            let claim = claimed.map_err(|claimed| conflict_error(claimed, kind))?;
            (Some(claim), None)
        }
    };
    let queues = names.iter().map(|name| QueueKeys {
        entries: session.keyspace(recipe, name),
        revocations: Some(revocations(session, recipe, name)),
    });
    let queues: Vec<_> = queues.collect();
    let options = RequestOptions {
        permits: kind.share(),
        payload: Vec::new(),
        capacity,
    };
    let resource = Resource::Locks(names, kind);
    let request = Request::new(session, resource, claim, &queues, options);
    request.map_err(|error| LockError::from_queue(error, lock.clone(), kind.share().capacity))
}

fn conflict_error(claimed: AlreadyClaimed, requested: LockKind) -> LockError {
    let AlreadyClaimed { name: lock, kind } = claimed;
    match (kind, requested) {
        (LockKind::Read, LockKind::Write) => LockError::NoUpgrade { lock },
        (held, _) => LockError::WouldDeadlock { lock, held },
    }
}

/// Returns the keyspace of a lock's revocation requests.
fn revocations(session: &SessionRef, recipe: &str, lock: &Label) -> Keyspace {
    session.keyspace(&format!("{recipe}-wanted"), lock)
}

/// Requests revocation from all current holders of a lock. Returns the number of holders
/// notified.
///
/// A revocation key is attached to the holder's session, and deleted with its entry. All callers
/// share that key, so under a caller's lease it would end the requests of the others too.
pub(super) fn request_revocation<'a>(
    session: &'a SessionRef,
    recipe: &'static str,
    lock: &'a Label,
) -> BoxFuture<'a, Result<usize, LockError>> {
    Box::pin(async move {
        let ended = |end| LockError::SessionEnded {
            lock: lock.clone(),
            end,
        };
        session.check().map_err(ended)?;
        let entries = session.keyspace(recipe, lock);
        let revocations = revocations(session, recipe, lock);
        let read = Read::new(entries.range()).order(Order::CreateRevision);
        let reading = session.store().read(read).await;
        let reading = reading.map_err(|source| LockError::Unreadable {
            lock: lock.clone(),
            source,
        })?;
        let queue = Queue::from_reading(&reading);
        let holders = reading.entries.iter();
        let mut notified = 0;
        for holder in holders.filter(|entry| queue.position(&entry.key) == Position::Granted) {
            let key = entries.rebase(&holder.key, &revocations);
            let lease = holder.lease.unwrap_or(session.id());
            let put = Operation::put_leased(key, Value::from(""), lease);
            // If the holder has released meanwhile, no deletion would follow, and the key would
            // remain.
            let same = Compare::create_revision(&holder.key, holder.create_revision);
            let put = Transaction::when([same, Compare::exists(session.fence_key())])
                .then([put])
                .otherwise([Operation::read(session.fence_key())]);
            // There is one small key for each holder, whose release frees space.
            let store = session.store();
            match store.transact_with_reserve(Reserve::Records, put).await {
                Ok(done) if done.succeeded => notified += 1,
                Ok(done) if done.readings().any(|fence| fence.entries.is_empty()) => {
                    return Err(ended(session.mark_gone()));
                }
                // The hold has ended.
                Ok(_) | Err(TransactError::LeaseNotFound { .. }) => {}
                Err(source) => {
                    let lock = lock.clone();
                    return Err(LockError::Refused { lock, source });
                }
            }
        }
        Ok(notified)
    })
}
