//! Converts requests for `etcd-client`.

use etcd_client::{
    Compare as EtcdCompare, CompareOp, DeleteOptions, GetOptions, PutOptions, SortOrder,
    SortTarget, Txn, TxnOp, WatchOptions,
};

use crate::store::{
    Compare, Consistency, KeyRange, LeaseId, Operand, Operation, Order, Read, Relation, Revision,
    Transaction,
};

/// The lowest key as a range start; "unbounded" as a range end.
const LOWEST: &[u8] = b"\0";

/// Converts a revision, clamping it to etcd's maximum, which is also a future revision.
pub(super) const fn number(revision: Revision) -> i64 {
    signed(revision.0)
}

const fn signed(number: u64) -> i64 {
    if number > i64::MAX as u64 {
        i64::MAX
    } else {
        number as i64
    }
}

pub(super) const fn lease_number(lease: LeaseId) -> i64 {
    lease.0 as i64
}

/// Returns the start of a range and, unless it is a single key, its end.
pub(super) fn bounds(range: &KeyRange) -> (Vec<u8>, Option<Vec<u8>>) {
    let start = range.start().as_bytes();
    let start = if start.is_empty() { LOWEST } else { start }.to_vec();
    if range.single().is_some() {
        return (start, None);
    }
    let end = match range.end() {
        // An empty range. Ends that are not greater than the start have special meanings in etcd.
        _ if range.bounds().is_none() => start.clone(),
        Some(end) => end.to_vec(),
        None => LOWEST.to_vec(),
    };
    (start, Some(end))
}

pub(super) fn get(read: &Read) -> (Vec<u8>, GetOptions) {
    let (key, end) = bounds(&read.range);
    let limit = read.limit.map_or(0, |limit| limit as i64);
    let mut options = GetOptions::new().with_limit(limit);
    if let Some(end) = end {
        options = options.with_range(end);
    }
    if let Some(revision) = read.revision {
        options = options.with_revision(number(revision));
    }
    if let Some(revision) = read.create_revision_max {
        options = options.with_max_create_revision(number(revision));
    }
    let target = match read.order {
        Order::Key => SortTarget::Key,
        Order::CreateRevision => SortTarget::Create,
        Order::ModRevision => SortTarget::Mod,
    };
    let order = if read.descending {
        SortOrder::Descend
    } else {
        SortOrder::Ascend
    };
    options = options.with_sort(target, order);
    if read.consistency == Consistency::Local {
        options = options.with_serializable();
    }
    (key, options)
}

pub(super) fn txn(transaction: &Transaction) -> Txn {
    let compares: Vec<_> = transaction.compares.iter().map(compare).collect();
    let success: Vec<_> = transaction.success.iter().map(operation).collect();
    let failure: Vec<_> = transaction.failure.iter().map(operation).collect();
    Txn::new().when(compares).and_then(success).or_else(failure)
}

fn compare(compare: &Compare) -> EtcdCompare {
    let (key, end) = bounds(&compare.range);
    let relation = match compare.relation {
        Relation::Equal => CompareOp::Equal,
        Relation::NotEqual => CompareOp::NotEqual,
        Relation::Less => CompareOp::Less,
        Relation::Greater => CompareOp::Greater,
    };
    let compared = match &compare.operand {
        Operand::Value(value) => EtcdCompare::value(key, relation, value.to_vec()),
        Operand::Version(version) => EtcdCompare::version(key, relation, signed(*version)),
        Operand::CreateRevision(revision) => {
            EtcdCompare::create_revision(key, relation, number(*revision))
        }
        Operand::ModRevision(revision) => {
            EtcdCompare::mod_revision(key, relation, number(*revision))
        }
        Operand::Lease(lease) => EtcdCompare::lease(key, relation, lease.map_or(0, lease_number)),
    };
    match end {
        Some(end) => compared.with_range(end),
        None => compared,
    }
}

fn operation(operation: &Operation) -> TxnOp {
    match operation {
        Operation::Put { key, value, lease } => {
            let lease = lease.map_or(0, lease_number);
            let options = PutOptions::new().with_lease(lease).with_prev_key();
            TxnOp::put(key.to_vec(), value.to_vec(), Some(options))
        }
        Operation::Delete(range) => {
            let (key, end) = bounds(range);
            let options = end.map(|end| DeleteOptions::new().with_range(end));
            TxnOp::delete(key, options)
        }
        Operation::Read(read) => {
            let (key, options) = get(read);
            TxnOp::get(key, Some(options))
        }
    }
}

pub(super) fn watch(range: &KeyRange, from: Revision) -> (Vec<u8>, WatchOptions) {
    let (key, end) = bounds(range);
    let mut options = WatchOptions::new()
        .with_start_revision(number(from))
        .with_prev_key()
        .with_progress_notify();
    if let Some(end) = end {
        options = options.with_range(end);
    }
    (key, options)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(start: &[u8], end: &[u8]) -> (Vec<u8>, Option<Vec<u8>>) {
        (start.to_vec(), Some(end.to_vec()))
    }

    #[test]
    fn ranges_convert_to_etcd_bounds() {
        assert_eq!(bounds(&KeyRange::key("a")), (b"a".to_vec(), None));
        assert_eq!(bounds(&KeyRange::between("a", "b")), pair(b"a", b"b"));
        assert_eq!(bounds(&KeyRange::prefix("a/")), pair(b"a/", b"a0"));
        assert_eq!(bounds(&KeyRange::since("a")), pair(b"a", b"\0"));
        assert_eq!(bounds(&KeyRange::all()), pair(b"\0", b"\0"));
        assert_eq!(bounds(&KeyRange::between("", "b")), pair(b"\0", b"b"));
    }

    #[test]
    fn oversized_revision_is_clamped_to_a_future_one() {
        // A negative revision would select the current or a past one.
        assert_eq!(number(Revision(u64::MAX)), i64::MAX);
        assert_eq!(number(Revision(7)), 7);
    }

    #[test]
    fn empty_range_stays_empty() {
        // etcd would interpret these ends as "unbounded" and "single key".
        for end in ["\0", "", "a", "b"] {
            let range = KeyRange::between("b", end);
            assert_eq!(bounds(&range), pair(b"b", b"b"), "{end:?}");
        }
    }
}
