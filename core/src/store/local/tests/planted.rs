//! Deliberately buggy engines that the suite must detect.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use super::fixture::{Fixture, TTL, Wrap};
use crate::store::contract::cases;
use crate::store::interceptor::Interceptor;
use crate::store::{
    Changes, CompactError, Engine, Granted, Key, KeyRange, LeaseError, LeaseId, Operation, Pending,
    Read, ReadError, Reading, Revision, Revoked, TransactError, Transacted, Transaction, Watch,
    WatchError, WatchFrom, WatchSource,
};
use crate::testing::{TestRuntime, run};

/// The bug injected into an engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bug {
    IgnoresCompares,
    LosesPuts,
    RepeatsWrites,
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

#[derive(Debug)]
struct FaultyEngine(Bug, Arc<dyn Engine>);

impl Interceptor for FaultyEngine {
    fn inner(&self) -> &dyn Engine {
        &*self.1
    }

    fn read(&self, mut read: Read, limit: Duration) -> Pending<'_, Reading, ReadError> {
        if self.0 == Bug::StaleReads && read.revision.is_none() {
            return Box::pin(async move {
                let now = self
                    .1
                    .read(Read::new(KeyRange::key("x")), limit)
                    .await?
                    .revision;
                read.revision = Some(Revision(now.0.saturating_sub(1)).max(Revision::FIRST));
                self.1.read(read, limit).await
            });
        }
        self.1.read(read, limit)
    }

    fn transact(
        &self,
        mut transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        if self.0 == Bug::IgnoresCompares {
            transaction.compares.clear();
        }
        if self.0 == Bug::LosesPuts && transaction.success.len() > 1 {
            transaction.success.pop();
        }
        if self.0 == Bug::RepeatsWrites {
            return Box::pin(async move {
                self.1.transact(transaction.clone(), limit).await?;
                self.1.transact(transaction, limit).await
            });
        }
        self.1.transact(transaction, limit)
    }

    fn grant(
        &self,
        lease: Option<LeaseId>,
        ttl: Duration,
        limit: Duration,
    ) -> Pending<'_, Granted, LeaseError> {
        if self.0 == Bug::ShortensGrants {
            return Box::pin(async move {
                let granted = self.1.grant(lease, ttl / 2, limit).await?;
                Ok(Granted { ttl, ..granted })
            });
        }
        self.1.grant(lease, ttl, limit)
    }

    fn keep_alive(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Duration, LeaseError> {
        Box::pin(async move {
            if self.0 == Bug::NeverRenews {
                return self.1.lease(lease, limit).await.map(|info| info.ttl);
            }
            let renewed = self.1.keep_alive(lease, limit).await;
            if self.0 == Bug::RenewsAnything {
                return Ok(renewed.unwrap_or(TTL));
            }
            renewed
        })
    }

    fn revoke(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Revoked, LeaseError> {
        if self.0 == Bug::KeepsRevokedKeys {
            return Box::pin(async move {
                let info = self.1.lease(lease, limit).await?;
                let found = info
                    .keys
                    .iter()
                    .map(|key| self.1.transact(detach(key), limit));
                for detach in found {
                    detach.await.expect("a key can be put without its lease");
                }
                self.1.revoke(lease, limit).await
            });
        }
        self.1.revoke(lease, limit)
    }

    fn watch(&self, mut from: WatchFrom, limit: Duration) -> Pending<'_, Watch, WatchError> {
        Box::pin(async move {
            if self.0 == Bug::WatchesEverything {
                from.range = KeyRange::all();
            }
            if self.0 == Bug::BeginsTooLate {
                from.revision = from.revision.map(Revision::next);
            }
            let watch = self.1.watch(from, limit).await?;
            Ok(Watch::new(FaultyWatch {
                bug: self.0,
                watch,
                delivered: 0,
                duplicate: None,
            }))
        })
    }

    fn compact(&self, revision: Revision, limit: Duration) -> Pending<'_, (), CompactError> {
        if self.0 == Bug::IgnoresCompaction {
            return Box::pin(std::future::ready(Ok(())));
        }
        self.1.compact(revision, limit)
    }
}

/// Puts a key once more, without a lease.
fn detach(key: &Key) -> Transaction {
    Transaction::of([Operation::put(key, "left")])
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

/// Returns the cases that the bug breaks, under one interleaving.
fn broken_by(wrap: Wrap) -> Vec<&'static str> {
    let mut broken = Vec::new();
    for case in cases::<Fixture<TestRuntime>>() {
        let verdict = run(1, |node| async {
            case.run(Arc::new(Fixture::wrapped(node, wrap).await)).await
        });
        if verdict.is_err() {
            broken.push(case.id());
        }
    }
    broken
}

macro_rules! detects {
    ($($name:ident: $bug:ident breaks $($case:literal),+;)*) => {$(
        #[test]
        fn $name() {
            let broken = broken_by(|engine| Arc::new(FaultyEngine(Bug::$bug, engine)));
            for case in [$($case),+] {
                assert!(broken.contains(&case), "{case} passed; failed: {broken:?}");
            }
        }
    )*};
}

detects! {
    ignored_comparisons_are_detected: IgnoresCompares breaks
        "contention.one_wins", "contention.g21_conflict", "contention.g21_increments";
    lost_operation_is_detected: LosesPuts breaks "transactions.one_revision";
    repeated_write_is_detected: RepeatsWrites breaks "keys.revisions";
    stale_read_is_detected: StaleReads breaks
        "contention.order", "keys.put";
    renewal_of_a_missing_lease_is_detected: RenewsAnything breaks
        "leases.e21_unknown", "leases.e26_over", "expiry.e26_race", "expiry.e21_gone";
    ignored_renewal_is_detected: NeverRenews breaks
        "expiry.e20_renewed", "expiry.e22_slow_holder";
    early_expiry_is_detected: ShortensGrants breaks "expiry.e20_time";
    skipped_change_is_detected: SkipsChanges breaks "watches.now", "watches.past";
    duplicated_change_is_detected: DoublesChanges breaks "watches.now", "watches.past";
    ignored_watch_range_is_detected: WatchesEverything breaks "watches.range";
    late_watch_start_is_detected: BeginsTooLate breaks
        "watches.past", "watches.future", "watches.reading";
    ignored_compaction_is_detected: IgnoresCompaction breaks
        "history.reads", "history.watches", "history.twice";
    revocation_that_keeps_keys_is_detected: KeepsRevokedKeys breaks
        "leases.e27_revoked", "leases.detached", "expiry.e30_closed";
}

#[test]
fn cases_that_do_not_reach_the_bug_pass() {
    // `LosesPuts` does not affect single-step cases, so the wrapper itself is correct.
    let broken = broken_by(|engine| Arc::new(FaultyEngine(Bug::LosesPuts, engine)));
    assert!(!broken.contains(&"keys.put"), "{broken:?}");
    assert!(!broken.contains(&"watches.now"), "{broken:?}");
}
