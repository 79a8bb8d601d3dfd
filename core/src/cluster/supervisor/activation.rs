//! The creation of children that a message starts.
//!
//! The sender's node creates the record and assigns it to a host in one write, batched with others.
//! The write requires that the host's key is unchanged, because a host that has begun to leave may
//! never see the record. If it fails, the senders request it again when they retry.
//!
//! A request stays in the view until its write has ended, or until the view shows a record from any
//! node. Only a write that is already on its way can therefore start an actor that has since stopped.

use std::collections::BTreeSet;
use std::convert::Infallible;

use futures_util::future::join_all;

use super::directory::{Directory, RETRY_DELAY, batch_len_max};
use super::placement;
use super::record::{self, Record, StoredRecord};
use super::view::View;
use crate::failure::Severity;
use crate::runtime::{Clock as _, Observer as _, timeout};
use crate::store::{Compare, Operation, Reserve, TransactError, Transaction};
use crate::types::Key;

/// The number of batches that are written concurrently.
const IN_FLIGHT_MAX: usize = 4;

#[derive(Debug, thiserror::Error)]
#[error("cannot activate actors; retrying")]
struct ActivationFailed(#[source] TransactError);

/// Creates the requested children.
pub(super) async fn run(directory: &Directory) -> Infallible {
    let runtime = directory.runtime();
    let mut is_failing = false;
    loop {
        let is_requested = || !directory.view.lock().activations.requests().is_empty();
        directory.requested.until(is_requested).await;
        let requests = Vec::from_iter(directory.view.lock().activations.requests().keys().cloned());
        // Each host of a batch takes a comparison too.
        let len_max = batch_len_max(directory.store());
        let hosts = directory.view.lock().newest_hosts().1.nodes().count();
        let batch_len = len_max.saturating_sub(hosts).max(len_max.div_ceil(2));
        let batch_len = runtime.threshold("cluster.activations", batch_len);
        for group in requests.chunks(batch_len * IN_FLIGHT_MAX) {
            let writes = group
                .chunks(batch_len)
                .map(|batch| create(directory, batch));
            let Some(error) = join_all(writes).await.into_iter().find_map(Result::err) else {
                is_failing = false;
                continue;
            };
            directory.view.lock().activations.withdraw(&requests);
            if !is_failing {
                is_failing = true;
                let failure = directory.node().failure(ActivationFailed(error));
                failure.report(Severity::Warning);
            }
            runtime.sleep(directory.retry_delay()).await;
            break;
        }
    }
}

/// Places the children that are still requested. Returns their records, and the write of them.
fn place<'a>(view: &View, batch: &'a [Key]) -> (Vec<(&'a Key, Record)>, Transaction) {
    let mut transaction = Transaction::default();
    let mut created = Vec::new();
    let (_, hosts) = view.newest_hosts();
    let mut owners = BTreeSet::new();
    let requests = view.activations.requests();
    for key in batch.iter().filter(|key| requests.contains_key(key)) {
        let mut record = Record::new(Vec::new().into());
        let nodes = hosts.choices(&key.scope, &record);
        if let Some(node) = placement::by_hash(key, &record, &nodes) {
            record.owner = hosts.lease_of(node);
            record.starts = 1;
            owners.extend(record.owner);
            let stored = record::child_key(key);
            transaction.compares.push(Compare::missing(&stored));
            transaction
                .success
                .push(Operation::put(stored, record.encode()));
            created.push((key, record));
        }
    }
    let is_unchanged = |host| Compare::mod_revision(record::host_key(host), hosts.revision(host));
    transaction
        .compares
        .extend(owners.into_iter().map(is_unchanged));
    (created, transaction)
}

async fn create(directory: &Directory, batch: &[Key]) -> Result<(), TransactError> {
    let (created, transaction, seen) = {
        let mut view = directory.view.lock();
        let (created, transaction) = place(&view, batch);
        if created.is_empty() {
            view.activations.withdraw(batch);
            return Ok(());
        }
        (created, transaction, view.watched_at())
    };
    let done = directory
        .store()
        .transact_with_reserve(Reserve::Records, transaction)
        .await?;
    let runtime = directory.runtime();
    runtime.sometimes("steadfast.cluster.activation_conflicts", !done.succeeded);
    // After a conflict, another node has created one of the children, or a host has changed.
    let (expected, limit) = if done.succeeded {
        (done.revision, RETRY_DELAY)
    } else {
        (seen.next(), directory.conflict_delay())
    };
    directory.change(|view| view.records.expect(expected));
    // The hosts start the children when their watches show them, so an earlier message is too early.
    let is_shown = |view: &View| {
        view.watched_at() >= expected || done.succeeded && view.behind_since.is_some()
    };
    timeout(runtime, limit, directory.until(is_shown))
        .await
        .unwrap_or(());
    directory.change(|view| {
        for (key, record) in created.into_iter().filter(|_| done.succeeded) {
            let stored = StoredRecord {
                record,
                created: done.revision,
                modified: done.revision,
            };
            view.merge_record(key, done.revision, Some(stored));
        }
        batch.iter().for_each(|key| view.activations.settle(key));
    });
    Ok(())
}
