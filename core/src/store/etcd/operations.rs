//! Store operations implemented on etcd.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;

use super::engine::{
    EtcdEngine, RequestFailure, Retry, first_of, is_denial, quota_exceeded, refusal_error,
};
use super::revisions::catch_up;
use super::watch::EtcdWatch;
use super::wire::{Call, WireError, WireEvent, WireRefusal};
use crate::runtime::{Clock, Timestamp, timeout};
use crate::store::budgets::Budgets;
use crate::store::engine::Usage;
use crate::store::{
    CompactError, Engine, Granted, KeyRange, LeaseError, LeaseId, LeaseInfo, Limits, Operation,
    Pending, Read, ReadError, Reading, Revision, Revoked, TransactError, Transacted, Transaction,
    Unavailable, Watch, WatchError, WatchFrom,
};

macro_rules! failures {
    ($($error:ty),+) => {$(
        impl From<RequestFailure> for $error {
            fn from(failure: RequestFailure) -> Self {
                match failure {
                    RequestFailure::Unavailable(unavailable) => unavailable.into(),
                    RequestFailure::Unknown(unknown) => unknown.into(),
                    RequestFailure::Refused(WireRefusal::Full) => quota_exceeded().into(),
                    RequestFailure::Refused(refusal) => refusal_error(&refusal).into(),
                }
            }
        }
    )+};
}

failures!(TransactError, LeaseError, CompactError);

/// Converts the failure of a read-only request, whose outcome is never unknown.
fn to_unavailable(failure: RequestFailure, limit: Duration) -> Unavailable {
    match failure {
        RequestFailure::Unavailable(unavailable) => unavailable,
        RequestFailure::Unknown(unknown) => Unavailable::Unreachable {
            limit,
            reason: unknown.to_string(),
        },
        RequestFailure::Refused(refusal) => refusal_error(&refusal),
    }
}

/// Converts the failure of a lease operation.
fn to_lease_error(failure: RequestFailure, lease: LeaseId) -> LeaseError {
    match failure {
        RequestFailure::Refused(WireRefusal::LeaseNotFound) => LeaseError::NotFound { lease },
        RequestFailure::Refused(WireRefusal::LeaseExists) => LeaseError::Exists { lease },
        other @ (RequestFailure::Unavailable(_)
        | RequestFailure::Unknown(_)
        | RequestFailure::Refused(_)) => other.into(),
    }
}

impl EtcdEngine {
    /// Returns the oldest readable revision, which etcd reports only to watches. Requires
    /// only read permission on `range`.
    async fn compacted(
        &self,
        range: &KeyRange,
        deadline: Timestamp,
        limit: Duration,
    ) -> Result<Revision, RequestFailure> {
        let range = first_of(range);
        let started = self.send(Retry::Always, deadline, limit, |wire, endpoint| {
            wire.watch(endpoint, range.clone(), Revision::FIRST)
        });
        let mut watch = started.await?;
        let event = std::future::poll_fn(|context| watch.poll_next(context));
        let remaining = deadline.since(self.clock.now());
        match timeout(&self.clock, remaining, event).await {
            Ok(Ok(WireEvent::Compacted(compacted))) => Ok(compacted),
            Ok(_) | Err(_) => Err(Unavailable::TimedOut { limit }.into()),
        }
    }

    /// Finds the nonexistent lease that a transaction refers to.
    async fn missing_lease(
        &self,
        transaction: &Transaction,
        deadline: Timestamp,
        limit: Duration,
    ) -> Option<LeaseId> {
        let lists = [&transaction.success, &transaction.failure];
        let mut leases: Vec<LeaseId> = lists
            .into_iter()
            .flatten()
            .filter_map(|operation| match operation {
                Operation::Put { lease, .. } => *lease,
                Operation::Delete(_) | Operation::Read(_) => None,
            })
            .collect();
        leases.sort();
        leases.dedup();
        if leases.len() > 1 {
            for lease in &leases {
                let info = self.send(Retry::Always, deadline, limit, |wire, endpoint| {
                    wire.lease_time_to_live(endpoint, *lease)
                });
                if info.await == Err(RequestFailure::Refused(WireRefusal::LeaseNotFound)) {
                    return Some(*lease);
                }
            }
        }
        leases.first().copied()
    }

    async fn range(&self, mut read: Read, limit: Duration) -> Result<Reading, ReadError> {
        let deadline = self.deadline(limit);
        let wanted = read.limit.unwrap_or(usize::MAX);
        // In etcd, zero means no limit.
        read.limit = Some(wanted.clamp(1, self.options.limits.read_len_max));
        let requested = read.revision.unwrap_or_default();
        let found = self.send(Retry::Always, deadline, limit, |wire, endpoint| {
            Box::pin(self.revisions.range(wire, endpoint, read.clone()))
        });
        let mut reading = match found.await {
            Ok(reading) => reading,
            Err(RequestFailure::Refused(WireRefusal::Compacted)) => {
                let compacted = self.compacted(&read.range, deadline, limit).await;
                let compacted = compacted.map_err(|error| to_unavailable(error, limit))?;
                return Err(ReadError::Compacted {
                    requested,
                    compacted,
                });
            }
            Err(RequestFailure::Refused(WireRefusal::Future)) => {
                let current = self.current(&read.range, deadline, limit).await;
                let current = current.map_err(|error| to_unavailable(error, limit))?;
                return Err(ReadError::Future { requested, current });
            }
            Err(other) => return Err(to_unavailable(other, limit).into()),
        };
        if wanted == 0 {
            reading.more = !reading.entries.is_empty();
            reading.entries.clear();
        }
        Ok(reading)
    }

    async fn txn(
        &self,
        mut transaction: Transaction,
        limit: Duration,
    ) -> Result<Transacted, TransactError> {
        // A member would evaluate a transaction without operations on its local state.
        let is_bare = transaction.success.is_empty() && transaction.failure.is_empty();
        if is_bare && let Some(compare) = transaction.compares.first() {
            let read = Read::new(compare.range().clone()).limit(1);
            transaction.failure.push(Operation::Read(read));
        }
        let deadline = self.deadline(limit);
        let done = self.send(Retry::IfUnsent, deadline, limit, |wire, endpoint| {
            Box::pin(self.revisions.txn(wire, endpoint, transaction.clone()))
        });
        match done.await {
            Ok(mut transacted) => {
                if is_bare {
                    transacted.done.clear();
                }
                Ok(transacted)
            }
            Err(RequestFailure::Refused(WireRefusal::LeaseNotFound)) => {
                let missing = self.missing_lease(&transaction, deadline, limit).await;
                Err(match missing {
                    Some(lease) => TransactError::LeaseNotFound { lease },
                    None => refusal_error(&WireRefusal::LeaseNotFound).into(),
                })
            }
            Err(other) => Err(other.into()),
        }
    }

    async fn start_watch(&self, from: WatchFrom, limit: Duration) -> Result<Watch, WatchError> {
        let deadline = self.deadline(limit);
        let unavailable = |error| to_unavailable(error, limit);
        let next = match from.revision {
            Some(revision) => revision.max(Revision::FIRST),
            None => {
                let current = self.current(&from.range, deadline, limit).await;
                current.map_err(unavailable)?.next()
            }
        };
        let started = self.send(Retry::Always, deadline, limit, |wire, endpoint| {
            let started = wire.watch(endpoint, from.range.clone(), next);
            Box::pin(async move { Ok((endpoint, started.await?)) })
        });
        let (endpoint, first) = started.await.map_err(unavailable)?;
        Ok(Watch::new(EtcdWatch::new(
            self,
            from.range,
            next,
            (endpoint, first),
        )))
    }

    /// Fails if the cluster is behind a revision that this or another node has seen. A node
    /// that starts after a restore has seen none, so the other nodes record theirs as keys
    /// under `prefix`.
    async fn check_records(&self, prefix: String, limit: Duration) -> Result<(), Unavailable> {
        let deadline = self.deadline(limit);
        if let Some((seen, _)) = self.revisions.restored.get() {
            if !self.is_restore_recorded.load(Ordering::Acquire) {
                let put = Operation::put(format!("{prefix}{:020}", seen.0), "");
                let put = self.send_unchecked(Retry::Always, deadline, limit, |wire, endpoint| {
                    wire.txn(endpoint, Transaction::of([put.clone()]))
                });
                // The next call repeats a put that failed.
                let is_recorded = put.await.is_ok();
                self.is_restore_recorded
                    .fetch_or(is_recorded, Ordering::AcqRel);
            }
            return self.revisions.check();
        }
        let highest = Read::new(KeyRange::prefix(prefix.as_str()))
            .descending()
            .limit(1);
        let reading = self.send(Retry::Always, deadline, limit, |wire, endpoint| {
            Box::pin(self.revisions.range(wire, endpoint, highest.clone()))
        });
        let reading = reading
            .await
            .map_err(|error| to_unavailable(error, limit))?;
        if let Some(entry) = reading.entries.first()
            && let Some(digits) = entry.key.strip_prefix(prefix.as_bytes())
            && let Ok(seen) = String::from_utf8_lossy(digits).parse()
        {
            // Once the operator deletes the record, this node must not write it again.
            if reading.revision < Revision(seen) {
                self.is_restore_recorded.store(true, Ordering::Release);
            }
            self.revisions.compare(Revision(seen), reading.revision);
        }
        self.revisions.check()
    }

    /// Awaits a read-only call to one member, without a retry or a failover.
    async fn query<T>(&self, call: Call<'_, T>, limit: Duration) -> Result<T, Unavailable> {
        match timeout(&self.clock, limit, call).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(WireError::Refused(refusal))) => Err(refusal_error(&refusal)),
            Ok(Err(WireError::NotTaken { reason } | WireError::Lost { reason })) => {
                Err(Unavailable::Unreachable { limit, reason })
            }
            Err(_) => Err(Unavailable::TimedOut { limit }),
        }
    }

    /// See [`Engine::member_versions`].
    async fn versions(&self, calls: Vec<Call<'_, String>>) -> Result<Vec<String>, Unavailable> {
        let mut queries = Vec::new();
        for call in calls {
            queries.push(self.query(call, self.options.attempt));
        }
        let mut versions = Vec::new();
        let mut errors = Vec::new();
        for response in join_all(queries).await {
            match response {
                Ok(version) => versions.push(version),
                // Safe and unsafe releases restrict the status to the role `root`, such as 3.5.28
                // and 3.6.0, and no other request of an ordinary user returns the version.
                Err(error) if is_denial(&error) => return Err(error),
                Err(error) => errors.push(error),
            }
        }
        // An error that a retry cannot cure, such as a wrong password, is the most useful.
        match errors.into_iter().min_by_key(Unavailable::is_retryable) {
            Some(error) if versions.is_empty() => Err(error),
            Some(_) | None => Ok(versions),
        }
    }

    async fn revoke_lease(&self, lease: LeaseId, limit: Duration) -> Result<Revoked, LeaseError> {
        let deadline = self.deadline(limit);
        let ended = self.send(Retry::IfUnsent, deadline, limit, |wire, endpoint| {
            wire.lease_revoke(endpoint, lease)
        });
        let revision = ended.await.map_err(|error| to_lease_error(error, lease))?;
        Ok(Revoked { revision })
    }

    async fn compact_history(
        &self,
        requested: Revision,
        limit: Duration,
    ) -> Result<(), CompactError> {
        let deadline = self.deadline(limit);
        let done = self.send(Retry::IfUnsent, deadline, limit, |wire, endpoint| {
            wire.compact(endpoint, requested)
        });
        match done.await {
            Err(RequestFailure::Refused(WireRefusal::Compacted)) => {
                let compacted = match self.compacted(&KeyRange::all(), deadline, limit).await {
                    Ok(compacted) => compacted,
                    // The user may compact but not read. `requested` is a known lower
                    // bound.
                    Err(RequestFailure::Refused(_)) => requested,
                    Err(error) => return Err(to_unavailable(error, limit).into()),
                };
                Err(CompactError::Compacted {
                    requested,
                    compacted,
                })
            }
            Err(RequestFailure::Refused(WireRefusal::Future)) => {
                // An empty transaction returns the revision and needs no permission.
                let nothing = self.send(Retry::Always, deadline, limit, |wire, endpoint| {
                    wire.txn(endpoint, Transaction::default())
                });
                let current = nothing
                    .await
                    .map_err(|error| to_unavailable(error, limit))?;
                let current = current.revision;
                Err(CompactError::Future { requested, current })
            }
            other => Ok(other?),
        }
    }
}

impl Engine for EtcdEngine {
    fn budgets(&self) -> Option<&Budgets> {
        Some(&self.budgets)
    }

    fn kind(&self) -> &'static str {
        "etcd"
    }

    fn limits(&self) -> &Limits {
        &self.options.limits
    }

    fn read(&self, read: Read, limit: Duration) -> Pending<'_, Reading, ReadError> {
        Box::pin(self.range(read, limit))
    }

    fn transact(
        &self,
        transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        Box::pin(self.txn(transaction, limit))
    }

    fn grant(
        &self,
        lease: Option<LeaseId>,
        ttl: Duration,
        limit: Duration,
    ) -> Pending<'_, Granted, LeaseError> {
        Box::pin(async move {
            let deadline = self.deadline(limit);
            let granted = self.send(Retry::IfUnsent, deadline, limit, |wire, endpoint| {
                wire.lease_grant(endpoint, lease, ttl)
            });
            let named = lease.unwrap_or(LeaseId(0));
            granted.await.map_err(|error| to_lease_error(error, named))
        })
    }

    fn keep_alive(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Duration, LeaseError> {
        Box::pin(async move {
            let deadline = self.deadline(limit);
            let renewed = self.send(Retry::Always, deadline, limit, |wire, endpoint| {
                wire.lease_keep_alive(endpoint, lease)
            });
            renewed.await.map_err(|error| to_lease_error(error, lease))
        })
    }

    fn revoke(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Revoked, LeaseError> {
        Box::pin(self.revoke_lease(lease, limit))
    }

    fn lease(&self, lease: LeaseId, limit: Duration) -> Pending<'_, LeaseInfo, LeaseError> {
        Box::pin(async move {
            let deadline = self.deadline(limit);
            let info = self.send(Retry::Always, deadline, limit, |wire, endpoint| {
                wire.lease_time_to_live(endpoint, lease)
            });
            let mut info = info.await.map_err(|error| to_lease_error(error, lease))?;
            info.keys.sort();
            Ok(info)
        })
    }

    fn leases(&self, limit: Duration) -> Pending<'_, Vec<LeaseId>, ReadError> {
        Box::pin(async move {
            let deadline = self.deadline(limit);
            // A member lists leases from its local state, which may be stale.
            let listed = self.send(Retry::Always, deadline, limit, |wire, endpoint| {
                Box::pin(async move {
                    catch_up(wire, endpoint).await?;
                    wire.lease_leases(endpoint).await
                })
            });
            let mut leases = listed.await.map_err(|error| to_unavailable(error, limit))?;
            leases.sort();
            Ok(leases)
        })
    }

    fn watch(&self, from: WatchFrom, limit: Duration) -> Pending<'_, Watch, WatchError> {
        Box::pin(self.start_watch(from, limit))
    }

    fn compact(&self, revision: Revision, limit: Duration) -> Pending<'_, (), CompactError> {
        Box::pin(self.compact_history(revision, limit))
    }

    fn usage(&self, limit: Duration) -> Option<Pending<'_, Usage, Unavailable>> {
        // A failure of this request is no reason for the others to change their endpoint.
        let call = self.wire.usage(self.endpoints.current(&*self.wire))?;
        Some(Box::pin(self.query(call, limit)))
    }

    fn member_versions(&self) -> Option<Pending<'_, Vec<String>, Unavailable>> {
        let calls = (0..self.wire.endpoints()).map(|endpoint| self.wire.version(endpoint));
        Some(Box::pin(self.versions(calls.collect::<Option<_>>()?)))
    }

    fn check_restore(&self, root: &str, limit: Duration) -> Pending<'_, (), Unavailable> {
        Box::pin(self.check_records(format!("{root}/restored/"), limit))
    }
}
