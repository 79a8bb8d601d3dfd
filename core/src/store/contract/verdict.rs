//! Assertions and helpers for the contract cases.

use std::fmt::Debug;
use std::time::Duration;

use super::Harness;
use crate::runtime::contract::Broken;
use crate::runtime::timeout;
use crate::store::{
    Changes, CompactError, Entry, KeyRange, LeaseError, LeaseId, Operation, Read, ReadError,
    Revision, Store, TransactError, Transaction, Watch, WatchError,
};

/// The result of a case.
pub(super) type Verdict = Result<(), Broken>;

/// Timeout for an expected event. Far longer than any engine needs.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// Time to wait when checking that an event does not occur.
pub(super) const QUIET_PERIOD: Duration = Duration::from_millis(60);

/// Converts unexpected store errors into case failures.
macro_rules! unexpected_errors {
    ($($error:ty),+ $(,)?) => {$(
        impl From<$error> for Broken {
            fn from(error: $error) -> Self {
                let what = format!("unexpected error: {error}");
                Self { what }
            }
        }
    )+};
}

unexpected_errors!(
    ReadError,
    TransactError,
    LeaseError,
    CompactError,
    WatchError
);

/// Puts a value under a lease.
pub(super) async fn put_leased(
    store: &Store,
    key: &str,
    lease: LeaseId,
) -> Result<Revision, TransactError> {
    let operation = Operation::put_leased(key, "leased", lease);
    let transacted = store.transact(Transaction::of([operation])).await?;
    Ok(transacted.revision)
}

/// Fails unless a read returns exactly these keys.
pub(super) async fn reads_keys(
    what: &str,
    store: &Store,
    read: Read,
    expected: &[&str],
) -> Verdict {
    let entries = store.read(read).await?.entries;
    let keys: Vec<_> = entries.iter().map(|entry| entry.key.to_string()).collect();
    same(
        what,
        keys.iter().map(String::as_str).collect(),
        expected.to_vec(),
    )
}

/// Fails unless the store has exactly these keys.
pub(super) async fn has_keys(store: &Store, expected: &[&str]) -> Verdict {
    reads_keys("the keys", store, Read::new(KeyRange::all()), expected).await
}

/// Fails unless a key has this value.
pub(super) async fn has_value(store: &Store, key: &str, value: &str) -> Verdict {
    same(
        key,
        text(store.get(key).await?.as_ref()),
        Some(value.into()),
    )
}

/// Runs a transaction, and fails unless the result of its comparisons is `expected`.
pub(super) async fn succeeds(
    what: &str,
    store: &Store,
    transaction: Transaction,
    expected: bool,
) -> Verdict {
    same(what, store.transact(transaction).await?.succeeded, expected)
}

/// Returns the value of the entry, if any, as a string.
pub(super) fn text(entry: Option<&Entry>) -> Option<String> {
    entry.map(|entry| entry.value.to_string())
}

/// Returns the next changes of a watch, or fails on timeout.
pub(super) async fn next<H: Harness>(harness: &H, watch: &mut Watch) -> Result<Changes, Broken> {
    match timeout(&harness.clock(), TIMEOUT, watch.next()).await {
        Ok(changes) => Ok(changes?),
        Err(elapsed) => Err(broken(format_args!(
            "the watch delivered no change: {elapsed}"
        ))),
    }
}

/// Fails unless the next changes of a watch have this revision.
pub(super) async fn delivers<H: Harness>(
    harness: &H,
    watch: &mut Watch,
    revision: Revision,
) -> Verdict {
    same("delivered", next(harness, watch).await?.revision, revision)
}

/// Fails if the watch yields a change or an error.
pub(super) async fn silent<H: Harness>(harness: &H, watch: &mut Watch) -> Verdict {
    match timeout(&harness.clock(), QUIET_PERIOD, watch.next()).await {
        Ok(delivered) => Err(broken(format_args!(
            "the watch unexpectedly delivered {delivered:?}"
        ))),
        Err(_) => Ok(()),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "callers pass temporaries")]
pub(super) fn broken(what: impl ToString) -> Broken {
    let what = what.to_string();
    Broken { what }
}

/// Fails unless the two values are equal.
#[expect(clippy::needless_pass_by_value, reason = "callers pass temporaries")]
pub(super) fn same<T: PartialEq + Debug>(what: &str, seen: T, expected: T) -> Verdict {
    if seen == expected {
        return Ok(());
    }
    Err(broken(format_args!(
        "{what}: {seen:?} instead of {expected:?}"
    )))
}

/// Fails unless the condition holds.
pub(super) fn ensure(condition: bool, what: impl ToString) -> Verdict {
    if condition { Ok(()) } else { Err(broken(what)) }
}
