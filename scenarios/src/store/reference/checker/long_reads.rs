//! The refusal of a transaction that reads a long range before a change.
//!
//! The response does not name the revision at which the store has counted the range. So a refusal is
//! correct if the range was long at any revision that the store can have had during the call.

use std::collections::BTreeSet;

use steadfast::store::Limits;

use super::{FIRST, Invocation, StoreResponses};
use crate::store::reference::call::{Call, Keys, ReadRequest, Rejection, Response, Step};

/// A part of the text of `Invalid::ReadTooLong`. Histories record each rejection as its text.
const TOO_LONG: &str = "reads too much before a change";

/// Returns the reads of a branch that precede its last change.
fn reads_before_change(steps: &[Step]) -> impl Iterator<Item = &ReadRequest> {
    let is_change = |step: &Step| !matches!(step, Step::Read(_));
    let last_change = steps.iter().rposition(is_change).unwrap_or(0);
    steps[..last_change].iter().filter_map(|step| match step {
        Step::Read(read) => Some(read),
        _ => None,
    })
}

/// Returns the keys that a call puts in either branch.
fn put_keys(call: &Call) -> Vec<&String> {
    let Call::Change(transaction) = call else {
        return Vec::new();
    };
    let steps = transaction.then.iter().chain(&transaction.otherwise);
    Vec::from_iter(steps.filter_map(|step| match step {
        Step::Put { key, .. } => Some(key),
        _ => None,
    }))
}

impl StoreResponses {
    /// Returns `true` if the store has refused a transaction for a read that can have been too long.
    pub(super) fn is_refused_long_read(
        &self,
        invocation: &Invocation,
        response: &Response,
        limits: &Limits,
    ) -> bool {
        let (Call::Change(transaction), Response::Rejected(Rejection::Invalid(why))) =
            (&invocation.request, response)
        else {
            return false;
        };
        let len_max = limits.read_len_max;
        let can_be_long = |read: &ReadRequest| {
            let count = self.count_at_most(&read.keys, invocation);
            !matches!(read.keys, Keys::One(_))
                && read.limit.is_none_or(|limit| limit > len_max)
                && count.is_none_or(|count| count > len_max)
        };
        let mut reads = reads_before_change(&transaction.then)
            .chain(reads_before_change(&transaction.otherwise));
        why.contains(TOO_LONG) && reads.any(can_be_long)
    }

    /// Returns the number of keys in a range that can have existed during a call that has just
    /// returned, or `None` if a resync has skipped some of those revisions.
    fn count_at_most(&self, range: &Keys, invocation: &Invocation) -> Option<usize> {
        let states = &self.revisions.states;
        let mut keys = BTreeSet::new();
        // Before the first watch event, only the calls below can have put a key.
        if let Some((first, _)) = states.range(..=invocation.newest.max(FIRST)).next_back() {
            for (expected, (revision, rows)) in (*first..).zip(states.range(first..)) {
                if *revision != expected {
                    return None;
                }
                keys.extend(rows.keys());
            }
        }
        // The watches have not yet reported the changes of these calls.
        let completed = self.waiting.values().flat_map(|calls| calls.values());
        let unreported = completed
            .map(|call| &call.invocation)
            .chain(self.open.values());
        keys.extend(unreported.flat_map(|call| put_keys(&call.request)));
        Some(keys.iter().filter(|key| range.contains(key)).count())
    }
}
