//! A pure reference model of a store: a map from keys to rows.

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet};

use steadfast::store::Limits;

use super::call::{
    Call, Change, Condition, Found, Keys, Operator, Property, ReadRequest, Row, SortBy, Step,
    StepResult, Transaction,
};

/// The full state at one revision.
pub(crate) type Rows = BTreeMap<String, Row>;

/// Returns the state that consists of these rows.
pub(crate) fn by_key(rows: Vec<Row>) -> Rows {
    rows.into_iter().map(|row| (row.key.clone(), row)).collect()
}

fn in_range<'a>(rows: &'a Rows, keys: &'a Keys) -> impl Iterator<Item = &'a Row> {
    rows.values().filter(|row| keys.contains(&row.key))
}

/// Returns the result of a read.
pub(crate) fn find(rows: &Rows, search: &ReadRequest, revision: u64) -> Found {
    let count = in_range(rows, &search.keys).count();
    let until = search.created_until.unwrap_or(u64::MAX);
    let mut found: Vec<Row> = in_range(rows, &search.keys)
        .filter(|row| row.created <= until)
        .cloned()
        .collect();
    // Rows with the same revision stay in key order.
    match (search.by, search.descending) {
        (SortBy::Key, false) => {}
        (SortBy::Key, true) => found.reverse(),
        (SortBy::Created, false) => found.sort_by_key(|row| row.created),
        (SortBy::Created, true) => found.sort_by_key(|row| Reverse(row.created)),
        (SortBy::Changed, false) => found.sort_by_key(|row| row.changed),
        (SortBy::Changed, true) => found.sort_by_key(|row| Reverse(row.changed)),
    }
    let limit = search.limit.unwrap_or(usize::MAX);
    let more = found.len() > limit;
    found.truncate(limit);
    Found {
        revision,
        rows: found,
        count,
        more,
    }
}

/// Returns whether a condition holds for every key in its range, or for a missing key if
/// the range is empty.
fn holds(rows: &Rows, test: &Condition) -> bool {
    let mut found = in_range(rows, &test.keys).peekable();
    if found.peek().is_none() {
        return holds_for(None, test);
    }
    found.all(|row| holds_for(Some(row), test))
}

fn holds_for(row: Option<&Row>, test: &Condition) -> bool {
    let order = match (&test.property, row) {
        (Property::Value(_), None) => return false,
        (Property::Value(value), Some(row)) => row.value.cmp(value),
        (Property::Version(version), row) => row.map_or(0, |row| row.version).cmp(version),
        (Property::Created(revision), row) => row.map_or(0, |row| row.created).cmp(revision),
        (Property::Changed(revision), row) => row.map_or(0, |row| row.changed).cmp(revision),
        (Property::Lease(lease), row) => row.and_then(|row| row.lease).cmp(lease),
    };
    match test.operator {
        Operator::Equal => order == Ordering::Equal,
        Operator::NotEqual => order != Ordering::Equal,
        Operator::Less => order == Ordering::Less,
        Operator::Greater => order == Ordering::Greater,
    }
}

/// The results and changes of one transaction.
pub(crate) struct Changed {
    pub(crate) succeeded: bool,
    pub(crate) done: Vec<StepResult>,
    pub(crate) changes: Vec<Change>,
}

/// Applies a transaction. `revision` is the store's revision afterwards.
pub(crate) fn apply(before: &Rows, transaction: &Transaction, revision: u64) -> Changed {
    let mut conditions = transaction.conditions.iter();
    let succeeded = conditions.all(|test| holds(before, test));
    let steps = if succeeded {
        &transaction.then
    } else {
        &transaction.otherwise
    };
    let mut rows = before.clone();
    let mut done = Vec::new();
    let mut changes = Vec::new();
    for step in steps {
        done.push(match step {
            Step::Put { key, value, lease } => {
                let old = rows.get(key).cloned();
                let row = Row {
                    key: key.clone(),
                    value: value.clone(),
                    created: old.as_ref().map_or(revision, |old| old.created),
                    changed: revision,
                    version: old.as_ref().map_or(1, |old| old.version + 1),
                    lease: *lease,
                };
                rows.insert(key.clone(), row.clone());
                let before = old.clone();
                changes.push(Change::Put { row, before });
                StepResult::Put(old)
            }
            Step::Delete(keys) => {
                let gone: Vec<Row> = in_range(&rows, keys).cloned().collect();
                for row in &gone {
                    rows.remove(&row.key);
                    let key = row.key.clone();
                    let before = Some(row.clone());
                    changes.push(Change::Deleted { key, before });
                }
                StepResult::Deleted(gone.len())
            }
            Step::Read(search) => StepResult::Read(find(&rows, search, revision)),
        });
    }
    Changed {
        succeeded,
        done,
        changes,
    }
}

/// Returns the size of the rows in bytes.
pub(super) fn bytes(rows: &Rows) -> usize {
    rows.values()
        .map(|row| len(&row.key) + len(&row.value))
        .sum()
}

/// Returns whether a call is valid, or `None` if it is too close to a limit for the model
/// to decide.
pub(super) fn is_valid_call(call: &Call, limits: &Limits) -> Option<bool> {
    match call {
        Call::Read(search) => Some(is_valid_range(&search.keys, limits)),
        Call::Watch(keys, _) => Some(is_valid_range(keys, limits)),
        Call::Grant { lease, ttl_ms } => Some(
            lease.is_none_or(|lease| lease > 0 && lease <= i64::MAX as u64)
                && (1..=limits.lease_ttl_max.as_millis() as u64).contains(ttl_ms),
        ),
        Call::Change(transaction) => {
            let Transaction {
                conditions,
                then,
                otherwise,
            } = transaction;
            let has_valid_range = |test: &Condition| is_valid_range(&test.keys, limits);
            let lists = [conditions.len(), then.len(), otherwise.len()];
            let sound = lists.iter().all(|len| *len <= limits.transaction_len_max)
                && conditions.iter().all(has_valid_range)
                && [then, otherwise].iter().all(|steps| {
                    steps.iter().all(|step| is_valid_step(step, limits))
                        && writes_are_disjoint(steps)
                });
            let (min, max) = size(transaction);
            if !sound || min > limits.transaction_bytes_max {
                return Some(false);
            }
            (max <= limits.transaction_bytes_max).then_some(true)
        }
        Call::Renew(_) | Call::Revoke(_) | Call::Lease(_) | Call::Leases | Call::Compact(_) => {
            Some(true)
        }
    }
}

/// Returns the size of a key or value in bytes, each of which the model stores as one character.
pub(super) fn len(text: &str) -> usize {
    text.chars().count()
}

fn is_valid_range(keys: &Keys, limits: &Limits) -> bool {
    match keys {
        Keys::One(key) => !key.is_empty() && len(key) <= limits.key_len_max,
        Keys::Prefix(key) | Keys::Since(key) => len(key) <= limits.key_len_max,
        Keys::Between(first, end) => len(first).max(len(end)) <= limits.key_len_max,
    }
}

fn is_valid_step(step: &Step, limits: &Limits) -> bool {
    match step {
        Step::Put { key, value, .. } => {
            is_valid_range(&Keys::One(key.clone()), limits) && len(value) <= limits.value_len_max
        }
        Step::Delete(keys) => is_valid_range(keys, limits),
        Step::Read(search) => is_valid_range(&search.keys, limits) && search.at.is_none(),
    }
}

/// Returns whether no key is put twice, or both put and deleted.
pub(crate) fn writes_are_disjoint(steps: &[Step]) -> bool {
    let mut puts = BTreeSet::new();
    let once = steps.iter().all(|step| match step {
        Step::Put { key, .. } => puts.insert(key.clone()),
        Step::Delete(_) | Step::Read(_) => true,
    });
    once && steps.iter().all(|step| match step {
        Step::Delete(keys) => !puts.iter().any(|key| keys.contains(key)),
        Step::Put { .. } | Step::Read(_) => true,
    })
}

/// Returns lower and upper bounds on a transaction's size. A prefix may count once or
/// twice.
fn size(transaction: &Transaction) -> (usize, usize) {
    let of_keys = |keys: &Keys| match keys {
        Keys::One(key) | Keys::Since(key) => (len(key), len(key)),
        Keys::Prefix(key) => (len(key), 2 * len(key)),
        Keys::Between(first, end) => (len(first) + len(end), len(first) + len(end)),
    };
    let of_tests = transaction.conditions.iter().map(|test| {
        let (min, max) = of_keys(&test.keys);
        match &test.property {
            Property::Value(value) => (min + len(value), max + len(value)),
            Property::Version(_)
            | Property::Created(_)
            | Property::Changed(_)
            | Property::Lease(_) => (min, max),
        }
    });
    let of_steps = transaction.steps().map(|step| match step {
        Step::Put { key, value, .. } => (len(key) + len(value), len(key) + len(value)),
        Step::Delete(keys) => of_keys(keys),
        Step::Read(search) => of_keys(&search.keys),
    });
    let all = of_tests.chain(of_steps);
    all.fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
}
