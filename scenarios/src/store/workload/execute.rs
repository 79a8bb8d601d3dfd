//! Executes a [`Call`] on a store and converts the response to the model's types.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "all other errors are indeterminate"
)]

use std::time::Duration;

use steadfast::store::{
    self, CompactError, Compare, Consistency, Entry, Key, KeyRange, LeaseError, LeaseId, Operand,
    Operation, Order, Read, ReadError, Reading, Relation, Revision, Store, TransactError,
    Transaction, Unavailable, WatchError,
};

use crate::store::reference::{
    self, Call, Change, Condition, Found, Keys, Operator, Property, ReadRequest, Rejection,
    Response, Row, SortBy, Step, StepResult,
};

fn bytes(text: &str) -> Vec<u8> {
    let bytes = text.chars().map(|char| u8::try_from(char).unwrap_or(b'?'));
    bytes.collect()
}

fn text(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| char::from(*byte)).collect()
}

fn millis(time: Duration) -> u64 {
    time.as_millis() as u64
}

fn key(text: &str) -> Key {
    Key::from(bytes(text))
}

pub(super) fn range(keys: &Keys) -> KeyRange {
    match keys {
        Keys::One(one) => KeyRange::key(key(one)),
        Keys::Prefix(prefix) if prefix.is_empty() => KeyRange::all(),
        Keys::Prefix(prefix) => KeyRange::prefix(key(prefix)),
        Keys::Between(first, end) => KeyRange::between(key(first), key(end)),
        Keys::Since(first) => KeyRange::since(key(first)),
    }
}

fn read(search: &ReadRequest) -> Read {
    let mut read = Read::new(range(&search.keys)).order(match search.by {
        SortBy::Key => Order::Key,
        SortBy::Created => Order::CreateRevision,
        SortBy::Changed => Order::ModRevision,
    });
    if search.descending {
        read = read.descending();
    }
    if search.local {
        read = read.consistency(Consistency::Local);
    }
    if let Some(at) = search.at {
        read = read.at(Revision(at));
    }
    if let Some(until) = search.created_until {
        read = read.created_until(Revision(until));
    }
    match search.limit {
        Some(limit) => read.limit(limit),
        None => read,
    }
}

fn compare(test: &Condition) -> Compare {
    let relation = match test.operator {
        Operator::Equal => Relation::Equal,
        Operator::NotEqual => Relation::NotEqual,
        Operator::Less => Relation::Less,
        Operator::Greater => Relation::Greater,
    };
    let operand = match &test.property {
        Property::Value(value) => Operand::Value(bytes(value).into()),
        Property::Version(version) => Operand::Version(*version),
        Property::Created(revision) => Operand::CreateRevision(Revision(*revision)),
        Property::Changed(revision) => Operand::ModRevision(Revision(*revision)),
        Property::Lease(lease) => Operand::Lease(lease.map(LeaseId)),
    };
    Compare::new(range(&test.keys), relation, operand)
}

fn operation(step: &Step) -> Operation {
    match step {
        Step::Put {
            key: name,
            value,
            lease,
        } => Operation::Put {
            key: key(name),
            value: bytes(value).into(),
            lease: lease.map(LeaseId),
        },
        Step::Delete(keys) => Operation::Delete(range(keys)),
        Step::Read(search) => Operation::Read(read(search)),
    }
}

pub(super) fn row(entry: &Entry) -> Row {
    Row {
        key: text(&entry.key),
        value: text(&entry.value),
        created: entry.create_revision.0,
        changed: entry.mod_revision.0,
        version: entry.version,
        lease: entry.lease.map(|lease| lease.0),
    }
}

fn found(reading: &Reading) -> Found {
    Found {
        revision: reading.revision.0,
        rows: reading.entries.iter().map(row).collect(),
        count: reading.count,
        more: reading.more,
    }
}

/// Converts watch changes to the model's types.
pub(super) fn changes(changes: &store::Changes) -> Vec<Change> {
    let changes = changes.changes.iter().map(|change| match change {
        store::Change::Put { entry, previous } => Change::Put {
            row: row(entry),
            before: previous.as_ref().map(row),
        },
        store::Change::Deleted { key, previous } => Change::Deleted {
            key: text(key),
            before: previous.as_ref().map(row),
        },
    });
    changes.collect()
}

fn unavailable(error: &Unavailable) -> Response {
    if matches!(error, Unavailable::TooManyInFlight { .. }) {
        Response::Busy
    } else {
        Response::Unavailable(error.to_string())
    }
}

const fn too_old(Revision(requested): Revision, Revision(oldest): Revision) -> Response {
    Response::Rejected(Rejection::Compacted { requested, oldest })
}

const fn too_new(Revision(requested): Revision, Revision(newest): Revision) -> Response {
    Response::Rejected(Rejection::Future { requested, newest })
}

fn read_error(error: ReadError) -> Response {
    match error {
        ReadError::Invalid(why) => Response::Rejected(Rejection::Invalid(why.to_string())),
        ReadError::Unavailable(why) => unavailable(&why),
        ReadError::Compacted {
            requested,
            compacted,
        } => too_old(requested, compacted),
        ReadError::Future { requested, current } => too_new(requested, current),
        other => Response::Unknown(format!("{other:?}")),
    }
}

fn transact_error(error: TransactError) -> Response {
    match error {
        TransactError::Invalid(why) => Response::Rejected(Rejection::Invalid(why.to_string())),
        TransactError::Unavailable(why) => unavailable(&why),
        TransactError::LeaseNotFound { lease } => Response::Rejected(Rejection::NoLease(lease.0)),
        TransactError::Full { bytes, bytes_max } => {
            Response::Rejected(Rejection::Full { bytes, bytes_max })
        }
        other => Response::Unknown(format!("{other:?}")),
    }
}

pub(super) fn lease_error(error: LeaseError) -> Response {
    match error {
        LeaseError::Invalid(why) => Response::Rejected(Rejection::Invalid(why.to_string())),
        LeaseError::Unavailable(why) => unavailable(&why),
        LeaseError::NotFound { lease } => Response::Rejected(Rejection::NoLease(lease.0)),
        LeaseError::Exists { lease } => Response::Rejected(Rejection::LeaseExists(lease.0)),
        LeaseError::TooMany { limit } => Response::Rejected(Rejection::TooManyLeases(limit)),
        other => Response::Unknown(format!("{other:?}")),
    }
}

fn compact_error(error: CompactError) -> Response {
    match error {
        CompactError::Unavailable(why) => unavailable(&why),
        CompactError::Compacted {
            requested,
            compacted,
        } => too_old(requested, compacted),
        CompactError::Future { requested, current } => too_new(requested, current),
        other => Response::Unknown(format!("{other:?}")),
    }
}

/// Converts the error that terminated a watch or prevented its creation.
pub(super) fn watch_error(error: WatchError) -> Response {
    match error {
        WatchError::Invalid(why) => Response::Rejected(Rejection::Invalid(why.to_string())),
        WatchError::Unavailable(why) => unavailable(&why),
        WatchError::Compacted {
            requested,
            compacted,
        } => too_old(requested, compacted),
        WatchError::TooMany { limit } => Response::Rejected(Rejection::TooManyWatches(limit)),
        other => Response::Unknown(format!("{other:?}")),
    }
}

fn step_result(done: &store::Done) -> StepResult {
    match done {
        store::Done::Put { previous } => StepResult::Put(previous.as_ref().map(row)),
        store::Done::Deleted { count } => StepResult::Deleted(*count),
        store::Done::Read(reading) => StepResult::Read(found(reading)),
    }
}

async fn change(store: &Store, change: &reference::Transaction) -> Response {
    let transaction = Transaction::when(change.conditions.iter().map(compare))
        .then(change.then.iter().map(operation))
        .otherwise(change.otherwise.iter().map(operation));
    match store.transact(transaction).await {
        Ok(done) => Response::Changed {
            succeeded: done.succeeded,
            revision: done.revision.0,
            done: done.done.iter().map(step_result).collect(),
        },
        Err(error) => transact_error(error),
    }
}

/// Executes a call and returns its result. A watch is only opened, not consumed.
pub(super) async fn perform(store: &Store, call: &Call) -> Response {
    match call {
        Call::Read(search) => match store.read(read(search)).await {
            Ok(reading) => Response::Found(found(&reading)),
            Err(error) => read_error(error),
        },
        Call::Change(transaction) => change(store, transaction).await,
        Call::Grant { lease, ttl_ms } => {
            let ttl = Duration::from_millis(*ttl_ms);
            let granted = match lease {
                Some(lease) => store.grant_as(LeaseId(*lease), ttl).await,
                None => store.grant(ttl).await,
            };
            granted.map_or_else(lease_error, |granted| Response::Granted {
                lease: granted.lease.0,
                ttl_ms: millis(granted.ttl),
                revision: granted.revision.0,
            })
        }
        Call::Renew(lease) => {
            let renewed = store.keep_alive(LeaseId(*lease)).await;
            renewed.map_or_else(lease_error, |ttl| Response::Renewed(millis(ttl)))
        }
        Call::Revoke(lease) => {
            let revoked = store.revoke(LeaseId(*lease)).await;
            revoked.map_or_else(lease_error, |revoked| Response::Revoked(revoked.revision.0))
        }
        Call::Lease(lease) => {
            let info = store.lease(LeaseId(*lease)).await;
            info.map_or_else(lease_error, |info| Response::Lease {
                ttl_ms: millis(info.ttl),
                left_ms: millis(info.remaining),
                keys: info.keys.iter().map(|key| text(key)).collect(),
            })
        }
        Call::Leases => match store.leases().await {
            Ok(leases) => Response::Leases(leases.into_iter().map(|lease| lease.0).collect()),
            Err(error) => read_error(error),
        },
        Call::Compact(revision) => match store.compact(Revision(*revision)).await {
            Ok(()) => Response::Compacted,
            Err(error) => compact_error(error),
        },
        Call::Watch(keys, from) => match store.watch_from(range(keys), Revision(*from)).await {
            Ok(watch) => Response::Watching(watch.position().0),
            Err(error) => watch_error(error),
        },
    }
}
