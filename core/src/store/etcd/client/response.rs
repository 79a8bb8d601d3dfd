//! Conversion of `etcd-client` responses.

use std::time::Duration;

use etcd_client::{
    Event, EventType, GetResponse, KeyValue, LeaseTimeToLiveResponse, ResponseHeader,
    StatusResponse, TxnOpResponse, TxnResponse,
};

use super::errors::unexpected;
use crate::store::engine::Usage;
use crate::store::etcd::wire::WireError;
use crate::store::{
    Change, Changes, Done, Entry, LeaseId, LeaseInfo, Reading, Revision, Transacted,
};

/// Converts a number that is never negative.
fn unsigned(number: i64) -> u64 {
    number.unsigned_abs()
}

pub(super) fn revision(header: Option<&ResponseHeader>) -> Result<Revision, WireError> {
    let header = header.ok_or_else(|| unexpected("missing header"))?;
    Ok(Revision(unsigned(header.revision())))
}

pub(super) fn lease(number: i64) -> LeaseId {
    LeaseId(unsigned(number))
}

pub(super) fn seconds(number: i64) -> Duration {
    Duration::from_secs(number.max(0).unsigned_abs())
}

fn entry(found: &KeyValue) -> Entry {
    let attached = lease(found.lease());
    Entry {
        key: found.key().into(),
        value: found.value().into(),
        create_revision: Revision(unsigned(found.create_revision())),
        mod_revision: Revision(unsigned(found.mod_revision())),
        version: unsigned(found.version()),
        lease: attached.is_valid().then_some(attached),
    }
}

pub(super) fn reading(found: &GetResponse, revision: Revision) -> Reading {
    Reading {
        revision,
        entries: found.kvs().iter().map(entry).collect(),
        count: unsigned(found.count()) as usize,
        more: found.more(),
    }
}

pub(super) fn transacted(response: &TxnResponse) -> Result<Transacted, WireError> {
    let revision = revision(response.header())?;
    let done = response.op_responses().into_iter().map(|done| match done {
        TxnOpResponse::Put(put) => Ok(Done::Put {
            previous: put.prev_key().map(entry),
        }),
        TxnOpResponse::Get(found) => Ok(Done::Read(reading(&found, revision))),
        TxnOpResponse::Delete(deleted) => Ok(Done::Deleted {
            count: unsigned(deleted.deleted()) as usize,
        }),
        TxnOpResponse::Txn(_) => Err(unexpected("nested transaction")),
    });
    Ok(Transacted {
        succeeded: response.succeeded(),
        revision,
        done: done.collect::<Result<_, _>>()?,
    })
}

/// Returns the remaining TTL and the keys of a lease, or `None` if it no longer exists.
pub(super) fn info(response: &LeaseTimeToLiveResponse) -> Option<LeaseInfo> {
    (response.ttl() >= 0).then(|| LeaseInfo {
        lease: lease(response.id()),
        ttl: seconds(response.granted_ttl()),
        // While etcd has no leader, leases do not expire, and it reports about 292 years.
        remaining: seconds(response.ttl().min(response.granted_ttl())),
        keys: response.keys().iter().map(|key| key[..].into()).collect(),
    })
}

pub(super) fn usage(status: &StatusResponse) -> Usage {
    Usage {
        // This excludes the pages that a compaction has freed, which etcd reuses.
        bytes: unsigned(status.raft_used_db_size()),
        quota: match status.db_size_quota() {
            // Releases before 3.6 do not report it.
            0 => None,
            // A negative value disables the quota.
            quota => Some(u64::try_from(quota).unwrap_or(u64::MAX)),
        },
    }
}

/// Groups watch events by revision.
pub(super) fn changes(events: &[Event]) -> Result<Vec<Changes>, WireError> {
    let mut grouped: Vec<Changes> = Vec::new();
    for event in events {
        let found = event
            .kv()
            .ok_or_else(|| unexpected("watch event without a key"))?;
        let revision = Revision(unsigned(found.mod_revision()));
        let previous = event.prev_kv().map(entry);
        let change = match event.event_type() {
            EventType::Put => Change::Put {
                entry: entry(found),
                previous,
            },
            EventType::Delete => Change::Deleted {
                key: found.key().into(),
                previous,
            },
        };
        match grouped.last_mut() {
            Some(last) if last.revision == revision => last.changes.push(change),
            _ => grouped.push(Changes {
                revision,
                changes: vec![change],
            }),
        }
    }
    Ok(grouped)
}
