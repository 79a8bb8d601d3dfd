//! The creation of children that a message starts.
//!
//! The sender's node creates the record and assigns it to a host in one write, batched with others.
//! The write requires that the host's key is unchanged, because a host that has begun to leave may
//! never see the record. If it fails, the senders request it again when they retry.

use std::convert::Infallible;
use std::task::Waker;

use super::directory::{Directory, RETRY_DELAY};
use super::placement;
use super::record::{self, Record};
use super::writes::{CONFLICT_DELAY, batch_len_max};
use crate::cluster::error::Rejection;
use crate::collections::{SortedMap, SortedSet};
use crate::failure::Severity;
use crate::runtime::{Clock as _, Observer as _, timeout};
use crate::store::{Compare, Operation, Reserve, Store, TransactError, Transaction};
use crate::sync::{Mutex, Notify};
use crate::types::Key;

/// The number of requests beyond which senders must retry.
const REQUESTS_MAX: usize = 4_096;

#[derive(Debug, thiserror::Error)]
#[error("cannot activate actors; retrying")]
struct ActivationFailed(#[source] TransactError);

/// The children that senders on this node are waiting for.
#[derive(Default)]
pub(super) struct Activations {
    requests: Mutex<SortedMap<Key, Waker>>,
    requested: Notify,
}

impl Activations {
    pub(super) fn request(&self, store: &Store, key: &Key, task: &Waker) -> Result<(), Rejection> {
        let invalid = |problem: String| Rejection::InvalidName(problem.into());
        key.check().map_err(|error| invalid(error.to_string()))?;
        let len = record::child_key(key).len();
        let len_max = store.limits().key_len_max;
        if len > len_max {
            let problem =
                format!("its key in the store has {len} bytes, but the limit is {len_max}");
            return Err(invalid(problem));
        }
        let mut requests = self.requests.lock();
        if requests.len() < REQUESTS_MAX {
            requests.insert(key.clone(), task.clone());
        }
        drop(requests);
        self.requested.notify_all();
        Ok(())
    }

    async fn take(&self) -> Vec<(Key, Waker)> {
        self.requested
            .until(|| !self.requests.lock().is_empty())
            .await;
        Vec::from_iter(std::mem::take(&mut *self.requests.lock()))
    }
}

/// Creates the requested children.
pub(super) async fn run(directory: &Directory) -> Infallible {
    let runtime = directory.runtime();
    let mut is_failing = false;
    loop {
        let mut requests = directory.activations.take().await;
        requests.retain(|(key, _)| !directory.view.lock().children.contains_key(key));
        // Each host of a batch takes a comparison too.
        let len_max = batch_len_max(directory.store());
        let hosts = directory.view.lock().hosts.nodes().count();
        let batch_len = len_max.saturating_sub(hosts).max(len_max.div_ceil(2));
        let batch_len = runtime.threshold("cluster.activations", batch_len);
        for batch in requests.chunks(batch_len) {
            let Err(error) = create(directory, batch).await else {
                is_failing = false;
                continue;
            };
            if !std::mem::replace(&mut is_failing, true) {
                let failure = directory
                    .coordinator
                    .node()
                    .failure(ActivationFailed(error));
                failure.report(Severity::Warning);
            }
            runtime.sleep(RETRY_DELAY).await;
            break;
        }
    }
}

async fn create(directory: &Directory, batch: &[(Key, Waker)]) -> Result<(), TransactError> {
    let (transaction, seen) = {
        let view = directory.view.lock();
        let mut transaction = Transaction::default();
        let mut owners = SortedSet::new();
        for (key, _) in batch
            .iter()
            .filter(|(key, _)| !view.children.contains_key(key))
        {
            let mut record = Record::new(Vec::new().into());
            let candidates = view.hosts.candidates(&key.scope, &[]);
            if let Some(node) = placement::by_hash(key, &record, &candidates) {
                record.owner = view.hosts.lease_of(node);
                record.starts = 1;
                owners.extend(record.owner);
                let key = record::child_key(key);
                transaction.compares.push(Compare::missing(&key));
                transaction
                    .success
                    .push(Operation::put(key, record.encode()));
            }
        }
        let is_unchanged =
            |host| Compare::mod_revision(record::host_key(host), view.hosts.revision(host));
        transaction
            .compares
            .extend(owners.into_iter().map(is_unchanged));
        (transaction, view.revision)
    };
    if transaction.success.is_empty() {
        return Ok(());
    }
    let done = directory
        .store()
        .transact_with_reserve(Reserve::Records, transaction)
        .await?;
    let runtime = directory.runtime();
    runtime.sometimes("steadfast.cluster.activation_conflicts", !done.succeeded);
    if done.succeeded {
        let visible = directory.until(|view| view.revision >= Some(done.revision));
        let is_visible = timeout(runtime, RETRY_DELAY, visible).await.is_ok();
        // The senders have retried meanwhile, which must not create a child again after it has stopped.
        for (key, _) in batch {
            directory.activations.requests.lock().remove(key);
        }
        if is_visible {
            batch.iter().for_each(|(_, sender)| sender.wake_by_ref());
        }
    } else {
        // Another node has created one of the children, or a host has changed.
        let changed = directory.until(|view| view.revision != seen);
        timeout(runtime, CONFLICT_DELAY, changed)
            .await
            .unwrap_or(());
    }
    Ok(())
}
