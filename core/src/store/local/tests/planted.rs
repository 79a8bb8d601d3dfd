//! Deliberately buggy engines that the suite must detect.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use super::fixture::{Fixture, TTL};
use crate::store::contract::cases;
use crate::store::interceptor::Interceptor;
use crate::store::{
    Changes, CompactError, Compare, Engine, Granted, KeyRange, LeaseError, LeaseId, Operation,
    Pending, Read, ReadError, Reading, Revision, Revoked, TransactError, Transacted, Transaction,
    Watch, WatchError, WatchFrom, WatchSource,
};
use crate::testing::run;

/// The bug injected into an engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bug {
    IgnoresCompares,
    LosesPuts,
    RepeatsWrites,
    SkipsEqualValues,
    StaleReads,
    RenewsAnything,
    NeverRenews,
    ShortensGrants,
    SkipsChanges,
    DoublesChanges,
    WatchesEverything,
    BeginsTooLate,
    IgnoresCompaction,
    KeepsRevokedKeys,
}

/// An engine that forwards to `inner`, except where `bug` applies.
#[derive(Debug)]
struct FaultyEngine {
    bug: Bug,
    inner: Arc<dyn Engine>,
}

impl Interceptor for FaultyEngine {
    fn inner(&self) -> &dyn Engine {
        &*self.inner
    }

    fn read(&self, mut read: Read, limit: Duration) -> Pending<'_, Reading, ReadError> {
        if self.bug == Bug::StaleReads && read.revision.is_none() {
            return Box::pin(async move {
                let probe = Read::new(KeyRange::key("x"));
                let Revision(current) = self.inner.read(probe, limit).await?.revision;
                read.revision = Some(Revision(current.saturating_sub(1)).max(Revision::FIRST));
                self.inner.read(read, limit).await
            });
        }
        self.inner.read(read, limit)
    }

    fn transact(
        &self,
        mut transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        if self.bug == Bug::IgnoresCompares {
            transaction.compares.clear();
        }
        if self.bug == Bug::LosesPuts && transaction.success.len() > 1 {
            transaction.success.pop();
        }
        if self.bug == Bug::SkipsEqualValues
            && transaction.compares.is_empty()
            && let [put @ Operation::Put { key, value, .. }] = transaction.success()
        {
            let is_equal = Compare::value(key, value.clone());
            let unless_equal = Transaction::when([is_equal]).otherwise([put.clone()]);
            return self.inner.transact(unless_equal, limit);
        }
        if self.bug == Bug::RepeatsWrites {
            return Box::pin(async move {
                self.inner.transact(transaction.clone(), limit).await?;
                self.inner.transact(transaction, limit).await
            });
        }
        self.inner.transact(transaction, limit)
    }

    fn grant(
        &self,
        lease: Option<LeaseId>,
        ttl: Duration,
        limit: Duration,
    ) -> Pending<'_, Granted, LeaseError> {
        if self.bug == Bug::ShortensGrants {
            return Box::pin(async move {
                let granted = self.inner.grant(lease, ttl / 2, limit).await?;
                Ok(Granted { ttl, ..granted })
            });
        }
        self.inner.grant(lease, ttl, limit)
    }

    fn keep_alive(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Duration, LeaseError> {
        Box::pin(async move {
            if self.bug == Bug::NeverRenews {
                return self.inner.lease(lease, limit).await.map(|info| info.ttl);
            }
            let renewed = self.inner.keep_alive(lease, limit).await;
            if self.bug == Bug::RenewsAnything {
                return Ok(renewed.unwrap_or(TTL));
            }
            renewed
        })
    }

    fn revoke(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Revoked, LeaseError> {
        if self.bug == Bug::KeepsRevokedKeys {
            return Box::pin(async move {
                let info = self.inner.lease(lease, limit).await?;
                for key in &info.keys {
                    // Overwrites the key without a lease.
                    let detach = Transaction::of([Operation::put(key, "left")]);
                    let detached = self.inner.transact(detach, limit).await;
                    detached.expect("a key can be put without its lease");
                }
                self.inner.revoke(lease, limit).await
            });
        }
        self.inner.revoke(lease, limit)
    }

    fn watch(&self, mut from: WatchFrom, limit: Duration) -> Pending<'_, Watch, WatchError> {
        Box::pin(async move {
            if self.bug == Bug::WatchesEverything {
                from.range = KeyRange::all();
            }
            if self.bug == Bug::BeginsTooLate {
                from.revision = from.revision.map(Revision::next);
            }
            let watch = self.inner.watch(from, limit).await?;
            Ok(Watch::new(FaultyWatch {
                bug: self.bug,
                watch,
                delivered: 0,
                duplicate: None,
            }))
        })
    }

    fn compact(&self, revision: Revision, limit: Duration) -> Pending<'_, (), CompactError> {
        if self.bug == Bug::IgnoresCompaction {
            return Box::pin(std::future::ready(Ok(())));
        }
        self.inner.compact(revision, limit)
    }
}

struct FaultyWatch {
    bug: Bug,
    watch: Watch,
    delivered: usize,
    duplicate: Option<Changes>,
}

impl WatchSource for FaultyWatch {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Changes, WatchError>> {
        if let Some(duplicate) = self.duplicate.take() {
            return Poll::Ready(Ok(duplicate));
        }
        loop {
            let next = std::pin::pin!(self.watch.next());
            let Poll::Ready(changes) = next.poll(context) else {
                return Poll::Pending;
            };
            self.delivered += 1;
            if self.bug == Bug::SkipsChanges && self.delivered == 2 {
                continue;
            }
            if self.bug == Bug::DoublesChanges && self.delivered == 1 {
                self.duplicate = changes.as_ref().ok().cloned();
            }
            return Poll::Ready(changes);
        }
    }

    fn position(&self) -> Revision {
        self.watch.position()
    }
}

/// Returns the contract cases that fail with the bug, under one interleaving.
fn failing_cases(bug: Bug) -> Vec<&'static str> {
    let wrap = move |inner| Arc::new(FaultyEngine { bug, inner }) as Arc<dyn Engine>;
    let mut failed = Vec::new();
    for case in cases::<Fixture>() {
        let verdict = run(1, |node| async {
            case.run(Arc::new(Fixture::wrapped(node, wrap).await)).await
        });
        if verdict.is_err() {
            failed.push(case.id());
        }
    }
    failed
}

/// Each bug, with a case that must detect it.
const PLANTED: &[(Bug, &str)] = &[
    (Bug::IgnoresCompares, "contention.one_wins"),
    (Bug::IgnoresCompares, "contention.g21_conflict"),
    (Bug::IgnoresCompares, "contention.g21_increments"),
    (Bug::LosesPuts, "transactions.one_revision"),
    (Bug::RepeatsWrites, "keys.revisions"),
    (Bug::SkipsEqualValues, "contention.g21_conflict"),
    (Bug::StaleReads, "contention.order"),
    (Bug::StaleReads, "keys.put"),
    (Bug::RenewsAnything, "leases.e21_unknown"),
    (Bug::RenewsAnything, "leases.e26_over"),
    (Bug::RenewsAnything, "expiry.e26_race"),
    (Bug::RenewsAnything, "expiry.e21_gone"),
    (Bug::NeverRenews, "expiry.e20_renewed"),
    (Bug::NeverRenews, "expiry.e22_slow_holder"),
    (Bug::ShortensGrants, "expiry.e20_time"),
    (Bug::SkipsChanges, "watches.now"),
    (Bug::SkipsChanges, "watches.past"),
    (Bug::DoublesChanges, "watches.now"),
    (Bug::DoublesChanges, "watches.past"),
    (Bug::WatchesEverything, "watches.range"),
    (Bug::BeginsTooLate, "watches.past"),
    (Bug::BeginsTooLate, "watches.future"),
    (Bug::BeginsTooLate, "watches.reading"),
    (Bug::IgnoresCompaction, "history.reads"),
    (Bug::IgnoresCompaction, "history.watches"),
    (Bug::IgnoresCompaction, "history.twice"),
    (Bug::KeepsRevokedKeys, "leases.e27_revoked"),
    (Bug::KeepsRevokedKeys, "leases.detached"),
    (Bug::KeepsRevokedKeys, "expiry.e30_closed"),
];

#[test]
fn every_planted_bug_is_detected() {
    for planted in PLANTED.chunk_by(|one, other| one.0 == other.0) {
        let failed = failing_cases(planted[0].0);
        for (bug, case) in planted {
            assert!(failed.contains(case), "{case} missed {bug:?}: {failed:?}");
        }
    }
}

#[test]
fn cases_that_do_not_reach_the_bug_pass() {
    // `LosesPuts` does not affect single-step cases, so the wrapper itself is correct.
    let failed = failing_cases(Bug::LosesPuts);
    assert!(!failed.contains(&"keys.put"), "{failed:?}");
    assert!(!failed.contains(&"watches.now"), "{failed:?}");
}
