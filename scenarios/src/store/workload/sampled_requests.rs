//! Random transactions, reads and watches on a few keys of a store that has other users.
//!
//! Each transaction first reads all those keys, so the reference model predicts its result without
//! a history of the store. Values can therefore repeat, and any step can be cancelled.

use std::time::Duration;

use steadfast::runtime::timeout;
use steadfast::store::{Revision, Store, Watch, WatchError};
use steadfast_sim::SimRuntime;

use super::execute::{self, perform};
use crate::common::model::Checked;
use crate::common::{Rng, difference, ensure, invariants, listed};
use crate::store::reference::state::{self, Rows};
use crate::store::reference::{
    Call, Change, Condition, Keys, Operator, Property, ReadRequest, Rejection, Response, SortBy,
    Step, StepResult, Transaction, verdict,
};

invariants! {
    MATCHES_MODEL = "a response follows from the keys at its revision";
    WATCH_MATCHES = "a watch delivers the changes of each confirmed transaction";
}

const PREFIX: &str = "sample/";

/// Keys that are prefixes of each other, and lie at the bounds of each other's ranges.
const KEYS: [&str; 5] = ["a", "a\0", "a/1", "a\u{ff}", "b"];
const VALUES: [&str; 3] = ["", "x", "xx"];

/// The IDs of the leases, which are granted again after their end.
const LEASES: [u64; 2] = [1 << 41, (1 << 41) + 1];

pub(crate) struct Sampler<'a> {
    runtime: &'a SimRuntime,
    store: &'a Store,
    rng: &'a mut Rng,
    /// The revisions that comparisons and reads refer to.
    revisions: Vec<u64>,
    /// The latest of them.
    newest: u64,
    lease: Option<u64>,
}

fn all_keys(at: Option<u64>) -> ReadRequest {
    ReadRequest::new(Keys::Prefix(PREFIX.to_owned()), at)
}

fn failed<T>(response: &Response) -> Checked<T> {
    Err(format!("a request {}", verdict(response)).into())
}

/// Returns whether a watch has delivered a change, whose previous row may be compacted.
fn is_same(delivered: &Change, expected: &Change) -> bool {
    delivered == expected || *delivered == expected.without_before()
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "all other responses are errors"
)]
impl<'a> Sampler<'a> {
    /// Makes a few requests. Only a fault can make it return an error.
    pub(crate) async fn run(
        runtime: &'a SimRuntime,
        store: &'a Store,
        rng: &'a mut Rng,
    ) -> Checked {
        let mut this = Self {
            runtime,
            store,
            rng,
            revisions: Vec::new(),
            newest: 0,
            lease: None,
        };
        let keys = this.keys();
        let mut watch = None;
        if this.rng.chance(0.5) {
            watch = Some(store.watch(execute::range(&keys)).await?);
        }
        let mut expected = Vec::new();
        for _ in 0..this.rng.between(2, 4) {
            if this.rng.chance(0.3) {
                this.change_lease().await?;
            }
            let mut changes = this.transact().await?;
            changes.retain(|change| keys.contains(change.key()));
            expected.extend((!changes.is_empty()).then_some((this.newest, changes)));
        }
        this.read().await?;
        let result = this.follow(&keys, watch, &expected).await;
        if let Err(error) = &result
            && let Some(WatchError::Compacted {
                requested,
                compacted,
            }) = error.downcast_ref::<WatchError>()
        {
            // The watch has not delivered the last expected revision yet.
            let is_pending = expected
                .last()
                .is_some_and(|(last, _)| requested.0 <= *last);
            ensure!(runtime, requested < compacted && is_pending, WATCH_MATCHES:
                "the watch of {keys} failed without a compacted change to deliver: {error}");
            return Ok(());
        }
        result
    }

    fn key(&mut self) -> String {
        format!("{PREFIX}{}", self.rng.one_of(&KEYS))
    }

    fn keys(&mut self) -> Keys {
        match self.rng.between(0, 4) {
            0 | 1 => Keys::One(self.key()),
            2 => Keys::Prefix(self.key()),
            3 => Keys::Between(self.key(), self.key()),
            _ => Keys::Prefix(PREFIX.to_owned()),
        }
    }

    fn revision(&mut self) -> Option<u64> {
        (!self.revisions.is_empty()).then(|| self.rng.one_of(&self.revisions))
    }

    fn read_request(&mut self) -> ReadRequest {
        ReadRequest {
            keys: self.keys(),
            created_until: self.revision().filter(|_| self.rng.chance(0.3)),
            limit: self.rng.one_of(&[None, None, Some(0), Some(1), Some(2)]),
            by: self
                .rng
                .one_of(&[SortBy::Key, SortBy::Created, SortBy::Changed]),
            descending: self.rng.chance(0.5),
            ..all_keys(None)
        }
    }

    fn condition(&mut self) -> Condition {
        let revision = self
            .revision()
            .filter(|_| self.rng.chance(0.8))
            .unwrap_or(0);
        let property = match self.rng.between(0, 4) {
            0 => Property::Value(self.rng.one_of(&VALUES).to_owned()),
            1 => Property::Version(self.rng.between(0, 2)),
            2 => Property::Created(revision),
            3 => Property::Changed(revision),
            _ => Property::Lease(self.lease),
        };
        let operator = self.rng.one_of(&[
            Operator::Equal,
            Operator::NotEqual,
            Operator::Less,
            Operator::Greater,
        ]);
        Condition {
            keys: self.keys(),
            operator,
            property,
        }
    }

    fn steps(&mut self) -> Vec<Step> {
        let mut steps = vec![Step::Read(all_keys(None))];
        for _ in 0..self.rng.between(0, 4) {
            steps.push(match self.rng.between(0, 5) {
                0 => Step::Delete(self.keys()),
                1 | 2 => Step::Read(self.read_request()),
                _ => Step::Put {
                    key: self.key(),
                    value: self.rng.one_of(&VALUES).to_owned(),
                    lease: self.lease.filter(|_| self.rng.chance(0.7)),
                },
            });
            if !state::writes_are_disjoint(&steps) {
                steps.pop();
            }
        }
        steps.push(Step::Read(all_keys(None)));
        steps
    }

    /// Runs a transaction, and returns its changes.
    async fn transact(&mut self) -> Checked<Vec<Change>> {
        let transaction = Transaction {
            conditions: Vec::from_iter((0..self.rng.between(0, 2)).map(|_| self.condition())),
            then: self.steps(),
            otherwise: self.steps(),
        };
        let call = Call::Change(transaction.clone());
        let (succeeded, revision, done) = match perform(self.store, &call).await {
            Response::Changed {
                succeeded,
                revision,
                done,
            } => (succeeded, revision, done),
            Response::Rejected(Rejection::NoLease(lease)) => {
                let has_lease = |step| matches!(step, &Step::Put { lease: Some(_), .. });
                ensure!(self.runtime, transaction.steps().any(has_lease), MATCHES_MODEL:
                    "`{call}` was rejected for the missing lease {lease}, which it does not use");
                self.lease = None;
                return Ok(Vec::new());
            }
            other => return failed(&other),
        };
        let before = match done.first() {
            Some(StepResult::Read(found)) => state::by_key(found.rows.clone()),
            _ => Rows::new(),
        };
        let expected = state::apply(&before, &transaction, revision);
        let is_recent = revision >= self.newest + u64::from(!expected.changes.is_empty());
        ensure!(self.runtime, succeeded == expected.succeeded, MATCHES_MODEL:
            "the condition of `{call}` was {succeeded} at r{revision}, expected {}", !succeeded);
        ensure!(self.runtime, done == expected.done, MATCHES_MODEL:
            "`{call}` at r{revision} returned {}", difference(&done, &expected.done));
        ensure!(self.runtime, is_recent, MATCHES_MODEL:
            "`{call}` returned r{revision} after r{} was confirmed", self.newest);
        self.newest = revision;
        self.revisions.push(revision);
        self.revisions
            .extend(before.values().flat_map(|row| [row.created, row.changed]));
        Ok(expected.changes)
    }

    /// Returns the rows at a revision, unless that is compacted.
    async fn rows_at(&self, revision: u64) -> Checked<Option<Rows>> {
        match perform(self.store, &Call::Read(all_keys(Some(revision)))).await {
            Response::Found(found) => Ok(Some(state::by_key(found.rows))),
            Response::Rejected(Rejection::Compacted { .. }) => Ok(None),
            other => self.read_failed(&other),
        }
    }

    /// Returns the error of a read. No fault hides a confirmed revision from a linearizable one.
    fn read_failed<T>(&self, response: &Response) -> Checked<T> {
        let is_future = matches!(response, Response::Rejected(Rejection::Future { .. }));
        ensure!(self.runtime, !is_future, MATCHES_MODEL:
            "a linearizable read {}", verdict(response));
        failed(response)
    }

    async fn read(&mut self) -> Checked {
        let request = ReadRequest {
            at: self.revision().filter(|_| self.rng.chance(0.5)),
            local: self.rng.chance(0.4),
            ..self.read_request()
        };
        let found = match perform(self.store, &Call::Read(request.clone())).await {
            Response::Found(found) => found,
            Response::Rejected(Rejection::Compacted { .. }) if request.at.is_some() => {
                return Ok(());
            }
            Response::Rejected(Rejection::Future { .. }) if request.local => return Ok(()),
            other => return self.read_failed(&other),
        };
        if let Some(rows) = self.rows_at(request.at.unwrap_or(found.revision)).await? {
            let expected = state::find(&rows, &request, found.revision);
            let is_recent = request.local || found.revision >= self.newest;
            ensure!(self.runtime, found == expected && is_recent, MATCHES_MODEL:
                "`{}` after r{} returned {found}, expected {expected}",
                Call::Read(request), self.newest);
        }
        Ok(())
    }

    /// Grants a shared lease, or revokes it. Otherwise it expires.
    async fn change_lease(&mut self) -> Checked {
        let Some(lease) = self.lease.take() else {
            self.lease = Some(self.rng.one_of(&LEASES));
            let call = Call::Grant {
                lease: self.lease,
                ttl_ms: self.rng.one_of(&[1, 1_000]),
            };
            return match perform(self.store, &call).await {
                Response::Granted { .. } | Response::Rejected(Rejection::LeaseExists(_)) => Ok(()),
                other => failed(&other),
            };
        };
        let rows = match perform(self.store, &Call::Revoke(lease)).await {
            Response::Revoked(revision) => self.rows_at(revision).await?.unwrap_or_default(),
            Response::Rejected(Rejection::NoLease(_)) => return Ok(()),
            other => return failed(&other),
        };
        let attached = rows.values().find(|row| row.lease == Some(lease));
        ensure!(self.runtime, attached.is_none(), MATCHES_MODEL:
            "{} remains after the revocation of lease {lease}", listed(attached));
        Ok(())
    }

    /// Follows a watch through cancellations and resumptions, up to the last expected revision.
    async fn follow(
        &mut self,
        keys: &Keys,
        watch: Option<Watch>,
        expected: &[(u64, Vec<Change>)],
    ) -> Checked {
        let Some((first, _)) = expected.first() else {
            return Ok(());
        };
        let store = self.store;
        let open = |from| store.watch_from(execute::range(keys), from);
        let mut watch = match watch {
            Some(watch) => watch,
            None => open(Revision(*first)).await?,
        };
        let mut last = 0;
        for (revision, changes) in expected {
            while last < *revision {
                if self.rng.chance(0.2) {
                    watch = open(watch.position()).await?;
                }
                let is_cancelled = self.rng.chance(0.3);
                let limit = if is_cancelled {
                    Duration::ZERO
                } else {
                    store.limit()
                };
                let next = match timeout(self.runtime, limit, watch.next()).await {
                    Err(_) if is_cancelled => continue,
                    next => next??,
                };
                let delivered = execute::changes(&next);
                let matches = if next.revision.0 == *revision {
                    delivered.len() == changes.len()
                        && delivered.iter().zip(changes).all(|(a, b)| is_same(a, b))
                } else {
                    (last + 1..*revision).contains(&next.revision.0)
                        && delivered.iter().all(|change| keys.contains(change.key()))
                };
                ensure!(self.runtime, matches, WATCH_MATCHES:
                    "after r{last}, the watch of {keys} delivered {}: {}, expected r{revision}: {}",
                    next.revision, listed(&delivered), listed(changes));
                last = next.revision.0;
            }
        }
        Ok(())
    }
}
