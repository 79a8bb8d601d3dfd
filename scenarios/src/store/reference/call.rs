//! Store requests and responses as plain types, so that the checker shares no logic with the
//! library.

use serde::{Deserialize, Serialize};
use steadfast::store::Limits;

// These types are serialized into trace notes, so their serde names are part of every digest.

type LeaseId = u64;
pub(super) type Revision = u64;

/// A key range. Each character of a key represents one byte.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Keys {
    One(String),
    Prefix(String),
    /// A half-open range that excludes the second key.
    Between(String, String),
    Since(String),
}

impl Keys {
    pub(crate) fn contains(&self, key: &str) -> bool {
        match self {
            Self::One(one) => one == key,
            Self::Prefix(prefix) => key.starts_with(prefix.as_str()),
            Self::Between(first, end) => first.as_str() <= key && key < end.as_str(),
            Self::Since(first) => first.as_str() <= key,
        }
    }
}

/// A key with its value and metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) key: String,
    pub(crate) value: String,
    pub(crate) created: Revision,
    pub(crate) changed: Revision,
    pub(crate) version: u64,
    pub(crate) lease: Option<LeaseId>,
}

/// The sort order of rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SortBy {
    Key,
    Created,
    Changed,
}

/// A read request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReadRequest {
    pub(crate) keys: Keys,
    pub(crate) at: Option<Revision>,
    pub(crate) created_until: Option<Revision>,
    pub(crate) limit: Option<usize>,
    pub(crate) by: SortBy,
    pub(crate) descending: bool,
    /// Whether the read may be served from the local replica.
    pub(crate) local: bool,
}

impl ReadRequest {
    /// Returns a linearizable read in key order, optionally at an earlier revision.
    pub(crate) const fn new(keys: Keys, at: Option<Revision>) -> Self {
        Self {
            keys,
            at,
            created_until: None,
            limit: None,
            by: SortBy::Key,
            descending: false,
            local: false,
        }
    }
}

/// The response to a read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Found {
    pub(crate) revision: Revision,
    pub(crate) rows: Vec<Row>,
    pub(crate) count: usize,
    pub(crate) more: bool,
}

/// The operator of a comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Operator {
    #[serde(rename = "Same")]
    Equal,
    #[serde(rename = "Other")]
    NotEqual,
    Less,
    #[serde(rename = "More")]
    Greater,
}

/// The operand of a comparison.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Property {
    Value(String),
    Version(u64),
    Created(Revision),
    Changed(Revision),
    Lease(Option<LeaseId>),
}

/// A condition of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Condition {
    pub(crate) keys: Keys,
    #[serde(rename = "is")]
    pub(crate) operator: Operator,
    pub(crate) property: Property,
}

/// A step of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    Put {
        key: String,
        value: String,
        lease: Option<LeaseId>,
    },
    Delete(Keys),
    Read(ReadRequest),
}

/// A transaction.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Transaction {
    #[serde(rename = "tests")]
    pub(crate) conditions: Vec<Condition>,
    pub(crate) then: Vec<Step>,
    pub(crate) otherwise: Vec<Step>,
}

impl Transaction {
    /// Returns the steps of both branches.
    pub(crate) fn steps(&self) -> impl Iterator<Item = &Step> {
        self.then.iter().chain(&self.otherwise)
    }
}

/// The result of a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StepResult {
    /// A put, with the previous row.
    Put(Option<Row>),
    Deleted(usize),
    Read(Found),
}

/// A request to a store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Call {
    Read(ReadRequest),
    Change(Transaction),
    Grant {
        lease: Option<LeaseId>,
        ttl_ms: u64,
    },
    Renew(LeaseId),
    Revoke(LeaseId),
    Lease(LeaseId),
    Leases,
    Compact(Revision),
    /// A watch on a key range, starting at a revision.
    Watch(Keys, Revision),
}

impl Call {
    /// Returns a transaction without conditions.
    pub(crate) fn write(then: Vec<Step>) -> Self {
        Self::Change(Transaction {
            then,
            ..Transaction::default()
        })
    }

    /// Returns a linearizable read of one key, optionally at an earlier revision.
    pub(crate) const fn read(key: String, at: Option<Revision>) -> Self {
        Self::Read(ReadRequest::new(Keys::One(key), at))
    }
}

/// The reason for which a store definitely rejected a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Rejection {
    Invalid(String),
    NoLease(LeaseId),
    LeaseExists(LeaseId),
    TooManyLeases(usize),
    Full {
        bytes: usize,
        bytes_max: usize,
    },
    Compacted {
        #[serde(rename = "asked")]
        requested: Revision,
        oldest: Revision,
    },
    Future {
        #[serde(rename = "asked")]
        requested: Revision,
        newest: Revision,
    },
    TooManyWatches(usize),
}

/// The result of a call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Response {
    Found(Found),
    Changed {
        succeeded: bool,
        revision: Revision,
        done: Vec<StepResult>,
    },
    Granted {
        lease: LeaseId,
        ttl_ms: u64,
        revision: Revision,
    },
    /// A lease was granted to a client that keeps it alive automatically.
    #[serde(rename = "Kept")]
    KeptAlive(LeaseId),
    /// A lease was renewed for this TTL, in milliseconds.
    Renewed(u64),
    Revoked(Revision),
    Lease {
        ttl_ms: u64,
        left_ms: u64,
        keys: Vec<String>,
    },
    Leases(Vec<LeaseId>),
    Compacted,
    /// A watch started at this revision.
    Watching(Revision),
    #[serde(rename = "Refused")]
    Rejected(Rejection),
    /// The limit on in-flight requests was reached.
    Busy,
    /// The store was unavailable, and the request had no effect.
    #[serde(rename = "Nothing")]
    Unavailable(String),
    /// The request is indeterminate: it may have been applied, or may be applied later.
    Unknown(String),
}

/// A change to a key, as reported by a watch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Change {
    Put { row: Row, before: Option<Row> },
    Deleted { key: String, before: Option<Row> },
}

impl Change {
    pub(crate) fn key(&self) -> &str {
        match self {
            Self::Put { row, .. } => &row.key,
            Self::Deleted { key, .. } => key,
        }
    }

    pub(crate) const fn before(&self) -> Option<&Row> {
        match self {
            Self::Put { before, .. } | Self::Deleted { before, .. } => before.as_ref(),
        }
    }

    /// Returns the change as a watch reports it once the previous row is compacted.
    pub(crate) fn without_before(&self) -> Self {
        match self.clone() {
            Self::Put { row, .. } => Self::Put { row, before: None },
            Self::Deleted { key, .. } => Self::Deleted { key, before: None },
        }
    }
}

/// The changes of a revision, which are the first ones to a watch's keys at or after `from`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WatchEvent {
    pub(crate) keys: Keys,
    pub(crate) from: Revision,
    pub(crate) revision: Revision,
    pub(crate) changes: Vec<Change>,
}

/// A limit on sessions and responses that is high enough for none to be forgotten in a run.
pub(crate) const AMPLE_LIMIT: usize = 1_024;

/// A trace note that the store workload records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Note {
    /// The limits of the store in this run.
    Limits(Limits),
    /// A call is about to be made. Call names are unique.
    #[serde(rename = "Asks")]
    Invoked {
        call: String,
        #[serde(rename = "what")]
        request: Call,
    },
    /// A call returned. A call without this note may have been applied.
    #[serde(rename = "Told")]
    Returned {
        call: String,
        #[serde(rename = "answer")]
        response: Response,
    },
    /// A watch reported changes.
    #[serde(rename = "Heard")]
    Watched(WatchEvent),
    /// The watch on all keys resynchronized from these rows, because changes were
    /// compacted.
    #[serde(rename = "Anew")]
    Resynced { revision: Revision, rows: Vec<Row> },
    /// A lease that was being kept alive ended unexpectedly.
    Lapsed(LeaseId),
}

impl std::fmt::Display for Note {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let text = serde_json::to_string(self).map_err(|_| std::fmt::Error)?;
        write!(f, "store: {text}")
    }
}
