//! Starting and stopping a child through any node.

use std::time::Duration;

use super::directory::Directory;
use super::record::{self, HostRecord, Phase, Record};
use crate::cluster::deadline::Deadline;
use crate::cluster::error::{ChildError, Rejection};
use crate::store::{Compare, KeyRange, Operation, Read, Revision, Transaction, Value};
use crate::types::Key;

pub(crate) async fn start_child(
    directory: &Directory,
    key: &Key,
    state: Value,
    limit: Duration,
) -> Result<(), ChildError> {
    let store = directory.store().within(limit);
    if !directory.child_types.contains_key(&key.scope) {
        let hosts = store.read(Read::new(KeyRange::prefix(record::HOSTS)));
        let hosts = hosts.await?.entries.into_iter();
        let mut hosts = hosts.filter_map(|it| record::decode::<HostRecord>(&it.value));
        if !hosts.any(|host| host.child_types.contains(&key.scope)) {
            return Err(ChildError::UnknownType(key.scope.clone()));
        }
    }
    let (stored, value) = (record::child_key(key), record::encode(&Record::new(state)));
    let mut expected = Revision::NONE;
    loop {
        let put = Transaction::when([Compare::mod_revision(&stored, expected)])
            .then([Operation::put(&stored, &value)])
            .otherwise([Operation::read(&stored)]);
        let done = store.transact(put).await?;
        if done.succeeded {
            directory.attest(key, done.revision, true);
            // The caller's next message must not see an earlier record.
            let mut deadline = Deadline::new(directory.coordinator.node().runtime(), limit);
            while directory.view.lock().revision < Some(done.revision) {
                if !deadline.back_off().await {
                    return Err(ChildError::TimedOut(limit));
                }
            }
            return Ok(());
        }
        expected = match done.readings().find_map(|it| it.entries.first()) {
            None => Revision::NONE,
            Some(entry) if matches!(Record::read(&entry.value).phase, Phase::GivenUp(_)) => {
                entry.mod_revision
            }
            Some(entry) => {
                // Another caller may just have restarted the child. This caller's next message
                // must not find it given up.
                let mut deadline = Deadline::new(directory.coordinator.node().runtime(), limit);
                while directory.view.lock().revision < Some(entry.mod_revision)
                    && matches!(directory.locate(key), Err(Rejection::GivenUp(_)))
                    && deadline.back_off().await
                {}
                return Err(ChildError::AlreadyStarted(key.clone()));
            }
        };
    }
}

pub(crate) async fn stop_child(
    directory: &Directory,
    key: &Key,
    limit: Duration,
) -> Result<(), ChildError> {
    if key.scope.contains('/') {
        return Err(ChildError::UnknownType(key.scope.clone()));
    }
    let (store, stored) = (directory.store().within(limit), record::child_key(key));
    let mut deadline = Deadline::new(directory.coordinator.node().runtime(), limit);
    let mut created = None;
    while let Some(entry) = store.get(&stored).await?
        && *created.get_or_insert(entry.create_revision) == entry.create_revision
    {
        let record = Record::read(&entry.value);
        let unchanged = Transaction::when([Compare::mod_revision(&stored, entry.mod_revision)]);
        let is_owned = match record.owner {
            Some(lease) => store.get(record::host_key(lease)).await?.is_some(),
            None => false,
        };
        if record.phase == Phase::Unreadable {
            let problem = "its record has an unknown format; upgrade this node";
            return Err(ChildError::Invalid(problem.into()));
        } else if !is_owned {
            directory.attest(key, entry.mod_revision, false);
            let delete = unchanged.then([Operation::delete(&stored)]);
            store.transact(delete).await?;
        } else if record.phase != Phase::Stopping {
            let phase = Phase::Stopping;
            let put = Operation::put(&stored, record::encode(&Record { phase, ..record }));
            store.transact(unchanged.then([put])).await?;
        } else if !deadline.back_off().await {
            return Err(ChildError::TimedOut(limit));
        }
    }
    Ok(())
}
