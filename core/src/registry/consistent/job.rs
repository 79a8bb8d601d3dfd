//! Queued and in-flight changes of callers.

use crate::label::Label;
use crate::process::reply::ReplySender;
use crate::registry::data::{
    Metadata, Registered, Registration, RegistryEntry, RegistryError, Removal, Update, Updated,
    Value,
};
use crate::store;

/// The result of a batch of registrations: all results, or the first error.
pub(super) type BatchResult = Result<Vec<Registered>, (usize, RegistryError)>;

/// The channel on which a result is sent.
pub(super) type Reply<T> = ReplySender<Result<T, RegistryError>>;

/// A queued change that a caller is waiting for.
pub(super) enum Job {
    Register {
        rows: Vec<Registration>,
        reply: ReplySender<BatchResult>,
    },
    Unregister {
        removal: Removal,
        reply: Reply<RegistryEntry>,
    },
    Update {
        update: Update,
        reply: Reply<Updated>,
    },
    Field {
        field: Label,
        value: Option<Value>,
        reply: Reply<Option<Value>>,
    },
}

impl Job {
    /// Returns `true` if the caller is still waiting. Otherwise the job is cancelled.
    pub(super) fn is_awaited(&self) -> bool {
        match self {
            Self::Register { reply, .. } => reply.is_awaited(),
            Self::Unregister { reply, .. } => reply.is_awaited(),
            Self::Update { reply, .. } => reply.is_awaited(),
            Self::Field { reply, .. } => reply.is_awaited(),
        }
    }
}

/// The store key of one row of a batch.
pub(super) struct RowKey {
    pub(super) key: store::Key,
    /// Whether the registration is new.
    pub(super) fresh: bool,
}

/// A change submitted to the store, with the state needed to reply.
pub(super) enum Pending {
    Register {
        rows: Vec<Registration>,
        /// The store key of each row.
        store_keys: Vec<RowKey>,
        reply: ReplySender<BatchResult>,
    },
    Unregister {
        store_key: store::Key,
        entry: RegistryEntry,
        /// Whether an earlier removal may still take effect.
        is_repeated: bool,
        reply: Reply<RegistryEntry>,
    },
    Update {
        store_key: store::Key,
        before: Metadata,
        reply: Reply<Updated>,
    },
    Field {
        store_key: store::Key,
        reply: Reply<Option<Value>>,
    },
}

impl Pending {
    /// Returns the keys that it writes.
    pub(super) fn store_keys(&self) -> Vec<store::Key> {
        match self {
            Self::Register { store_keys, .. } => {
                store_keys.iter().map(|it| it.key.clone()).collect()
            }
            Self::Unregister { store_key, .. }
            | Self::Update { store_key, .. }
            | Self::Field { store_key, .. } => {
                vec![store_key.clone()]
            }
        }
    }
}
