//! Splits the long reads of a transaction that precede a change into several reads, each of which the
//! state machine returns whole.
//!
//! [`paging`](super::paging) would fetch the rest of such a read from the revision before the
//! transaction. A large deletion compacts that revision, and the deleted entries would be lost.

use super::check;
use super::entry::Entry;
use super::error::{Invalid, ReadError, TransactError, Unavailable};
use super::limits::Limits;
use super::paging::{self, Pages};
use super::range::KeyRange;
use super::read::{Read, Reading};
use super::transaction::{Done, Operation, Transacted, Transaction};

/// The maximum size of the keys and values in the split reads of a branch. Each replica keeps the
/// response for retries.
const BYTES_MAX: usize = 16 << 20;

/// A transaction whose long reads are split.
pub(super) struct Split {
    pub(super) transaction: Transaction,
    /// The number of operations that replace each original one, for each branch.
    success_parts: Vec<usize>,
    failure_parts: Vec<usize>,
}

impl Split {
    /// Measures the ranges of the long reads. An error has no effect on the store.
    pub(super) async fn new(
        pages: &impl Pages,
        limits: &Limits,
        original: &Transaction,
    ) -> Result<Self, TransactError> {
        let (success, success_parts) = split_branch(pages, limits, &original.success).await?;
        let (failure, failure_parts) = split_branch(pages, limits, &original.failure).await?;
        let transaction = Transaction {
            compares: original.compares.clone(),
            success,
            failure,
        };
        check::transaction(limits, &transaction).map_err(|_| too_long(limits))?;
        Ok(Self {
            transaction,
            success_parts,
            failure_parts,
        })
    }

    /// Converts the result of the split transaction to that of the original one.
    pub(super) fn join(&self, original: &Transaction, transacted: &mut Transacted) {
        let (operations, parts) = if transacted.succeeded {
            (&original.success, &self.success_parts)
        } else {
            (&original.failure, &self.failure_parts)
        };
        let mut results = std::mem::take(&mut transacted.done).into_iter();
        for (operation, &count) in operations.iter().zip(parts) {
            let own = results.by_ref().take(count);
            match operation {
                Operation::Read(read) if count > 1 => {
                    let mut whole = Reading {
                        revision: transacted.revision,
                        entries: Vec::new(),
                        count: 0,
                        more: false,
                    };
                    let mut entries = Vec::new();
                    for done in own {
                        if let Done::Read(part) = done {
                            whole.count += part.count;
                            entries.extend(part.entries);
                        }
                    }
                    paging::fill(&mut whole, read, entries);
                    transacted.done.push(Done::Read(whole));
                }
                Operation::Read(_) | Operation::Put { .. } | Operation::Delete(_) => {
                    transacted.done.extend(own);
                }
            }
        }
    }
}

/// Returns the new operations, and the number of them that replace each original one.
async fn split_branch(
    pages: &impl Pages,
    limits: &Limits,
    operations: &[Operation],
) -> Result<(Vec<Operation>, Vec<usize>), TransactError> {
    let is_change = |operation: &Operation| !matches!(operation, Operation::Read(_));
    let last_change = operations.iter().rposition(is_change);
    let (mut split, mut parts) = (Vec::new(), Vec::new());
    let mut bytes = 0;
    for (index, operation) in operations.iter().enumerate() {
        let before = split.len();
        if let Operation::Read(read) = operation
            && read.may_need_pages(limits)
            && last_change > Some(index)
            && page(pages, &read.range, 0).await?.count > limits.read_len_max
        {
            for range in split_range(pages, limits, &read.range, &mut bytes).await? {
                let mut part = Read::new(range).consistency(read.consistency);
                part.create_revision_max = read.create_revision_max;
                split.push(Operation::Read(part));
            }
        }
        if split.len() <= before + 1 {
            // The range is short, or has shrunk since it was counted.
            split.truncate(before);
            split.push(operation.clone());
        }
        parts.push(split.len() - before);
    }
    Ok((split, parts))
}

/// Returns adjacent ranges that cover `range`, and adds the size of its entries to `bytes`. Each has
/// half of `read_len_max` keys, which leaves room for those that are created before the commit.
async fn split_range(
    pages: &impl Pages,
    limits: &Limits,
    range: &KeyRange,
    bytes: &mut usize,
) -> Result<Vec<KeyRange>, TransactError> {
    let mut ranges = Vec::new();
    let mut rest = range.clone();
    loop {
        let reading = page(pages, &rest, limits.read_len_max.div_ceil(2)).await?;
        let size = |entry: &Entry| entry.key.len() + entry.value.len();
        *bytes += reading.entries.iter().map(size).sum::<usize>();
        if *bytes > BYTES_MAX || ranges.len() >= limits.transaction_len_max {
            return Err(too_long(limits).into());
        }
        let Some(last) = reading.entries.last().filter(|_| reading.more) else {
            ranges.push(rest);
            return Ok(ranges);
        };
        let next = rest.after(&last.key);
        ranges.push(KeyRange::between(rest.start(), next.start()));
        rest = next;
    }
}

async fn page(pages: &impl Pages, range: &KeyRange, len: usize) -> Result<Reading, TransactError> {
    let read = Read::new(range.clone()).limit(len);
    pages.page(read).await.map_err(|error| match error {
        ReadError::Invalid(invalid) => invalid.into(),
        ReadError::Unavailable(cause) => cause.into(),
        // The read requests no revision.
        ReadError::Compacted { .. } | ReadError::Future { .. } => {
            let reason = error.to_string();
            Unavailable::Failed { reason }.into()
        }
    })
}

const fn too_long(limits: &Limits) -> Invalid {
    Invalid::ReadTooLong {
        len_max: limits.read_len_max,
    }
}
