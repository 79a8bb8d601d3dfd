//! An engine whose keys are those of another engine under a prefix.

use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use super::budgets::Budgets;
use super::{
    Change, Changes, CompactError, Done, Engine, Entry, Granted, Key, KeyRange, LeaseError,
    LeaseId, LeaseInfo, Limits, Operation, Pending, Read, ReadError, Reading, Revision, Revoked,
    TransactError, Transacted, Transaction, Unavailable, Watch, WatchError, WatchFrom, WatchSource,
};
use crate::store::engine::Usage;

#[derive(Debug, Clone)]
struct Prefix(Arc<str>);

impl Prefix {
    fn key(&self, key: &Key) -> Key {
        [self.0.as_bytes(), key].concat().into()
    }

    fn range(&self, range: &KeyRange) -> KeyRange {
        let start = self.key(range.start());
        if range.single().is_some() {
            KeyRange::key(start)
        } else if let Some(end) = range.end() {
            KeyRange::between(start, self.key(end))
        } else if let Some(end) = KeyRange::prefix(&*self.0).end() {
            KeyRange::between(start, end)
        } else {
            KeyRange::since(start)
        }
    }

    /// Removes the prefix from a key. Returns `false` if the key does not have it.
    fn strip(&self, key: &mut Key) -> bool {
        let Some(rest) = key.strip_prefix(self.0.as_bytes()) else {
            return false;
        };
        *key = rest.into();
        true
    }

    fn strip_entries<'a>(&self, entries: impl IntoIterator<Item = &'a mut Entry>) {
        for entry in entries {
            self.strip(&mut entry.key);
        }
    }
}

/// Adds the prefix to the keys of requests, and removes it from those of responses. Revisions and
/// leases are those of the inner engine.
#[derive(Debug)]
pub(super) struct Prefixed {
    inner: Arc<dyn Engine>,
    prefix: Prefix,
}

impl Prefixed {
    pub(super) fn new(inner: Arc<dyn Engine>, prefix: &str) -> Self {
        let prefix = Prefix(prefix.into());
        Self { inner, prefix }
    }
}

impl Engine for Prefixed {
    fn budgets(&self) -> Option<&Budgets> {
        self.inner.budgets()
    }

    fn kind(&self) -> &'static str {
        self.inner.kind()
    }

    fn limits(&self) -> &Limits {
        self.inner.limits()
    }

    fn read(&self, mut read: Read, limit: Duration) -> Pending<'_, Reading, ReadError> {
        read.range = self.prefix.range(&read.range);
        Box::pin(async move {
            let mut reading = self.inner.read(read, limit).await?;
            self.prefix.strip_entries(&mut reading.entries);
            Ok(reading)
        })
    }

    fn transact(
        &self,
        mut transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        for compare in &mut transaction.compares {
            compare.range = self.prefix.range(&compare.range);
        }
        let branches = [&mut transaction.success, &mut transaction.failure];
        for operation in branches.into_iter().flatten() {
            match operation {
                Operation::Put { key, .. } => *key = self.prefix.key(key),
                Operation::Delete(range) => *range = self.prefix.range(range),
                Operation::Read(read) => read.range = self.prefix.range(&read.range),
            }
        }
        Box::pin(async move {
            let mut transacted = self.inner.transact(transaction, limit).await?;
            for done in &mut transacted.done {
                match done {
                    Done::Put { previous } => self.prefix.strip_entries(previous),
                    Done::Read(reading) => self.prefix.strip_entries(&mut reading.entries),
                    Done::Deleted { .. } => {}
                }
            }
            Ok(transacted)
        })
    }

    fn grant(
        &self,
        lease: Option<LeaseId>,
        ttl: Duration,
        limit: Duration,
    ) -> Pending<'_, Granted, LeaseError> {
        self.inner.grant(lease, ttl, limit)
    }

    fn keep_alive(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Duration, LeaseError> {
        self.inner.keep_alive(lease, limit)
    }

    fn revoke(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Revoked, LeaseError> {
        self.inner.revoke(lease, limit)
    }

    fn lease(&self, lease: LeaseId, limit: Duration) -> Pending<'_, LeaseInfo, LeaseError> {
        Box::pin(async move {
            let mut info = self.inner.lease(lease, limit).await?;
            info.keys.retain_mut(|key| self.prefix.strip(key));
            Ok(info)
        })
    }

    fn leases(&self, limit: Duration) -> Pending<'_, Vec<LeaseId>, ReadError> {
        self.inner.leases(limit)
    }

    fn watch(&self, mut from: WatchFrom, limit: Duration) -> Pending<'_, Watch, WatchError> {
        from.range = self.prefix.range(&from.range);
        Box::pin(async move {
            let inner = self.inner.watch(from, limit).await?;
            let prefix = self.prefix.clone();
            Ok(Watch::new(PrefixedWatch { inner, prefix }))
        })
    }

    fn compact(&self, revision: Revision, limit: Duration) -> Pending<'_, (), CompactError> {
        self.inner.compact(revision, limit)
    }

    fn usage(&self, limit: Duration) -> Option<Pending<'_, Usage, Unavailable>> {
        self.inner.usage(limit)
    }

    fn member_versions(&self) -> Option<Pending<'_, Vec<String>, Unavailable>> {
        self.inner.member_versions()
    }

    fn is_prefixed(&self) -> bool {
        true
    }

    fn check_restore(&self, root: &str, limit: Duration) -> Pending<'_, (), Unavailable> {
        let root = format!("{}{root}", self.prefix.0);
        self.inner.check_restore(&root, limit)
    }
}

struct PrefixedWatch {
    inner: Watch,
    prefix: Prefix,
}

impl WatchSource for PrefixedWatch {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Changes, WatchError>> {
        let mut changes = ready!(self.inner.poll_next(context))?;
        for change in &mut changes.changes {
            let (key, previous) = match change {
                Change::Put { entry, previous } => (&mut entry.key, previous),
                Change::Deleted { key, previous } => (key, previous),
            };
            self.prefix.strip(key);
            self.prefix.strip_entries(previous);
        }
        Poll::Ready(Ok(changes))
    }

    fn position(&self) -> Revision {
        self.inner.position()
    }
}
