//! The keys and values of a double barrier in the store.

use serde::{Deserialize, Serialize};

use crate::coordination::keyspace::Keyspace;
use crate::store::{
    Change, Compare, Key, KeyRange, LeaseId, Operation, Revision, Transaction, Value,
};

/// The format version of a stored generation.
const VERSION: u8 = 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Phase {
    /// Some participants are missing.
    Gathering,
    /// All participants were present at one revision. No more can enter.
    Inside,
}

/// The stored record of a generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Generation {
    /// The number of participants.
    pub(super) expected: u64,
    pub(super) phase: Phase,
}

impl Generation {
    pub(super) fn encode(&self) -> Value {
        // Only a custom serializer could fail, and these types have none.
        postcard::serialize_with_flavor(self, vec![VERSION])
            .unwrap_or_default()
            .into()
    }

    /// Decodes a record. Returns `None` if it is malformed or has an unknown version.
    pub(super) fn decode(value: &Value) -> Option<Self> {
        let (version, rest) = value.split_first()?;
        if *version != VERSION {
            return None;
        }
        postcard::from_bytes(rest).ok()
    }
}

/// One attempt of a session to enter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ParticipantId {
    pub(super) session: LeaseId,
    pub(super) attempt: u64,
}

/// The keys of one double barrier:
///
/// - `generation` exists for the lifetime of a generation. Its create revision identifies
///   the generation.
/// - `<generation>/<session>-<attempt>` is a participant's entry, attached to its session's
///   lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BarrierKeys(Keyspace);

impl BarrierKeys {
    /// The value of an entry whose participant is leaving.
    const LEAVING: &str = "leaving";

    pub(super) const fn new(keyspace: Keyspace) -> Self {
        Self(keyspace)
    }

    /// Returns the range of all keys of the barrier.
    pub(super) fn range(&self) -> KeyRange {
        self.0.range()
    }

    pub(super) fn generation(&self) -> Key {
        self.0.key("generation")
    }

    /// Returns the range of one generation's entries.
    pub(super) fn participants(&self, generation: Revision) -> KeyRange {
        KeyRange::prefix(self.0.key(&format!("{:016x}/", generation.0)))
    }

    pub(super) fn participant(&self, generation: Revision, id: ParticipantId) -> Key {
        let ParticipantId { session, attempt } = id;
        let generation = generation.0;
        let session = session.0;
        self.0
            .key(&format!("{generation:016x}/{session:016x}-{attempt:08x}"))
    }

    /// Returns the generation of an entry, or `None` for any other key.
    pub(super) fn generation_of(&self, key: &Key) -> Option<Revision> {
        let (generation, _) = self.0.suffix(key)?.split_once('/')?;
        u64::from_str_radix(generation, 16).ok().map(Revision)
    }

    pub(super) fn participant_value(leaving: bool) -> Value {
        Value::from(if leaving { Self::LEAVING } else { "" })
    }

    pub(super) fn is_leaving(value: &Value) -> bool {
        value.as_bytes() == Self::LEAVING.as_bytes()
    }

    /// Returns a transaction that begins a generation if there is none.
    pub(super) fn begin(&self, expected: u64) -> Transaction {
        let key = self.generation();
        let phase = Phase::Gathering;
        let generation = Generation { expected, phase };
        Transaction::when([Compare::missing(&key)])
            .then([Operation::put(&key, generation.encode())])
    }

    /// Returns a transaction that ends a generation if it still exists.
    pub(super) fn end(&self, generation: Revision) -> Transaction {
        let key = self.generation();
        let same = Compare::create_revision(&key, generation);
        Transaction::when([same]).then([Operation::delete(key)])
    }

    /// Returns a transaction that ends a generation if it still exists and has no
    /// participants.
    pub(super) fn end_if_empty(&self, generation: Revision) -> Transaction {
        let key = self.generation();
        let same = Compare::create_revision(&key, generation);
        let empty = Compare::empty(self.participants(generation));
        Transaction::when([same, empty]).then([Operation::delete(key)])
    }

    /// Returns `true` if a change may end the gathering phase. An individual arrival or
    /// departure does not.
    pub(super) fn may_end_gathering(&self, change: &Change) -> bool {
        match change {
            Change::Put { entry, .. } => {
                let generation = Generation::decode(&entry.value);
                entry.key == self.generation()
                    && generation.is_none_or(|generation| generation.phase != Phase::Gathering)
            }
            Change::Deleted { key, .. } => *key == self.generation(),
        }
    }

    /// Returns `true` if a change may end the wait for a participant that has not left yet.
    pub(super) fn may_end_leaving(&self, change: &Change, inside: &Key) -> bool {
        change.key() == inside || *change.key() == self.generation()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::read_damaged;

    #[test]
    fn damaged_records_decode_without_a_panic() {
        let expected = 300;
        let encode = |phase| Generation { expected, phase }.encode().to_vec();
        let valid = [Phase::Gathering, Phase::Inside].map(encode);
        read_damaged(&valid, |bytes| {
            let _read = Generation::decode(&Value::from(bytes));
        });
    }
}
