//! Transactions: compare, then apply one of two lists of operations atomically.

use serde::{Deserialize, Serialize};

use super::bytes::{Key, Value};
use super::entry::{Entry, Revision};
use super::lease::LeaseId;
use super::range::KeyRange;
use super::read::{Read, Reading};

/// The relation of the stored value to the operand in a [`Compare`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Relation {
    /// The stored value equals the operand.
    Equal,
    /// The stored value differs from the operand.
    NotEqual,
    /// The stored value is less than the operand.
    Less,
    /// The stored value is greater than the operand.
    Greater,
}

/// The property that a [`Compare`] tests, and the value to compare it with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operand {
    /// The value. The comparison is always false for a key that does not exist.
    Value(Value),
    /// The number of puts since the key was created; 0 if it does not exist.
    Version(u64),
    /// The revision in which the key was created; [`Revision::NONE`] if it does not exist.
    CreateRevision(Revision),
    /// The revision of the last put; [`Revision::NONE`] if the key does not exist.
    ModRevision(Revision),
    /// The lease; `None` if the key has no lease or does not exist.
    Lease(Option<LeaseId>),
}

/// A condition of a transaction: on one key, or on every existing key of a range. As in etcd, a
/// range without keys is compared as one key that does not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare {
    pub(crate) range: KeyRange,
    pub(crate) relation: Relation,
    pub(crate) operand: Operand,
}

impl Compare {
    /// Creates a comparison of any property.
    #[must_use]
    pub const fn new(range: KeyRange, relation: Relation, operand: Operand) -> Self {
        Self {
            range,
            relation,
            operand,
        }
    }

    /// Creates a comparison that holds if the key exists.
    pub fn exists(key: impl Into<Key>) -> Self {
        let range = KeyRange::key(key);
        Self::new(range, Relation::Greater, Operand::Version(0))
    }

    /// Creates a comparison that holds if the key does not exist.
    pub fn missing(key: impl Into<Key>) -> Self {
        Self::new(
            KeyRange::key(key),
            Relation::Equal,
            Operand::CreateRevision(Revision::NONE),
        )
    }

    /// Creates a comparison that holds if the range contains no keys.
    #[must_use]
    pub const fn empty(range: KeyRange) -> Self {
        let none = Operand::CreateRevision(Revision::NONE);
        Self::new(range, Relation::Equal, none)
    }

    /// Creates a comparison that holds if the key has this value.
    pub fn value(key: impl Into<Key>, value: impl Into<Value>) -> Self {
        let operand = Operand::Value(value.into());
        Self::new(KeyRange::key(key), Relation::Equal, operand)
    }

    /// Creates a comparison that holds if the key was last modified in this revision.
    pub fn mod_revision(key: impl Into<Key>, revision: Revision) -> Self {
        let operand = Operand::ModRevision(revision);
        Self::new(KeyRange::key(key), Relation::Equal, operand)
    }

    /// Creates a comparison that holds if the key was created in this revision. Use it to
    /// check a fencing token.
    pub fn create_revision(key: impl Into<Key>, revision: Revision) -> Self {
        let operand = Operand::CreateRevision(revision);
        Self::new(KeyRange::key(key), Relation::Equal, operand)
    }

    /// Returns the range of compared keys.
    #[must_use]
    pub const fn range(&self) -> &KeyRange {
        &self.range
    }

    /// Returns the relation of the stored value to the operand.
    #[must_use]
    pub const fn relation(&self) -> Relation {
        self.relation
    }

    /// Returns the compared property and the value to compare it with.
    #[must_use]
    pub const fn operand(&self) -> &Operand {
        &self.operand
    }
}

/// An operation of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Puts a value under a key.
    Put {
        /// The key.
        key: Key,
        /// The value.
        value: Value,
        /// The lease to attach the key to. Replaces any previous lease.
        lease: Option<LeaseId>,
    },
    /// Deletes every key in a range.
    Delete(KeyRange),
    /// Reads a range, observing the preceding operations. Cannot read an earlier revision.
    Read(Read),
}

impl Operation {
    /// Puts a value without a lease.
    pub fn put(key: impl Into<Key>, value: impl Into<Value>) -> Self {
        Self::Put {
            key: key.into(),
            value: value.into(),
            lease: None,
        }
    }

    /// Puts a value and attaches the key to a lease.
    pub fn put_leased(key: impl Into<Key>, value: impl Into<Value>, lease: LeaseId) -> Self {
        Self::Put {
            key: key.into(),
            value: value.into(),
            lease: Some(lease),
        }
    }

    /// Deletes one key.
    pub fn delete(key: impl Into<Key>) -> Self {
        Self::Delete(KeyRange::key(key))
    }

    /// Reads one key.
    pub fn read(key: impl Into<Key>) -> Self {
        Self::Read(Read::new(KeyRange::key(key)))
    }
}

/// An atomic transaction: if all comparisons are true, the first list of operations is applied,
/// otherwise the second. All changes have one revision.
///
/// Within one list, each key may be changed only once.
///
/// # Examples
///
/// This transaction creates a key only if it does not exist:
///
/// ```
/// use steadfast::System;
/// use steadfast::store::{Compare, Operation, Transaction};
///
/// #[tokio::main]
/// async fn main() -> Result<(), Box<dyn std::error::Error>> {
///     let system = System::builder().store().start().await?;
///
///     let claim = |owner: &'static str| {
///         Transaction::when([Compare::missing("owner")]).then([Operation::put("owner", owner)])
///     };
///     let store = system.store()?;
///     assert!(store.transact(claim("alice")).await?.succeeded);
///     assert!(!store.transact(claim("bob")).await?.succeeded);
///
///     system.stop().await?;
///     Ok(())
/// }
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    pub(crate) compares: Vec<Compare>,
    pub(crate) success: Vec<Operation>,
    pub(crate) failure: Vec<Operation>,
}

impl Transaction {
    /// Creates an unconditional transaction.
    pub fn of(operations: impl IntoIterator<Item = Operation>) -> Self {
        Self {
            success: operations.into_iter().collect(),
            ..Self::default()
        }
    }

    /// Creates a transaction with the given comparisons; see [`then`](Self::then) and
    /// [`otherwise`](Self::otherwise).
    pub fn when(compares: impl IntoIterator<Item = Compare>) -> Self {
        Self {
            compares: compares.into_iter().collect(),
            ..Self::default()
        }
    }

    /// Adds operations to apply if all comparisons are true.
    #[must_use]
    pub fn then(mut self, operations: impl IntoIterator<Item = Operation>) -> Self {
        self.success.extend(operations);
        self
    }

    /// Adds operations to apply if any comparison is false.
    #[must_use]
    pub fn otherwise(mut self, operations: impl IntoIterator<Item = Operation>) -> Self {
        self.failure.extend(operations);
        self
    }

    /// Returns the comparisons.
    #[must_use]
    pub fn compares(&self) -> &[Compare] {
        &self.compares
    }

    /// Returns the operations applied if all comparisons are true.
    #[must_use]
    pub fn success(&self) -> &[Operation] {
        &self.success
    }

    /// Returns the operations applied if any comparison is false.
    #[must_use]
    pub fn failure(&self) -> &[Operation] {
        &self.failure
    }
}

/// The result of an operation of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Done {
    /// A value was put.
    Put {
        /// The previous entry, if the key existed.
        previous: Option<Entry>,
    },
    /// Keys were deleted.
    Deleted {
        /// The number of deleted keys.
        count: usize,
    },
    /// Keys were read.
    Read(Reading),
}

/// The result of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transacted {
    /// Whether all comparisons were true.
    pub succeeded: bool,
    /// The resulting store revision: that of the changes, if there were any.
    pub revision: Revision,
    /// The result of each operation that was applied, in order.
    pub done: Vec<Done>,
}

impl Transacted {
    /// Returns the results of the reads, in order.
    pub fn readings(&self) -> impl Iterator<Item = &Reading> {
        self.done.iter().filter_map(|done| match done {
            Done::Read(reading) => Some(reading),
            Done::Put { .. } | Done::Deleted { .. } => None,
        })
    }
}
