//! Registry-wide values, replicated as a last-writer-wins map.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use super::row::Origin;
use crate::label::Label;
use crate::registry::data::{Stamp, Value};

/// The last write to a field.
///
/// A deletion is stored as a permanent tombstone; otherwise a node returning from a
/// partition would resurrect the value. Every field ever written therefore counts towards
/// the limit, which bounds memory use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Written {
    /// The time of the write. The greater stamp wins, then the greater origin.
    pub(super) stamp: Stamp,
    /// The writer. The node ID alone is insufficient, because the clock resets with each
    /// life.
    pub(super) origin: Origin,
    /// The value, or `None` for a deletion.
    pub(super) value: Option<Value>,
}

/// All registry-wide fields. They have no owner and outlive the nodes that wrote them. Two
/// nodes exchange the whole map when their hashes differ.
#[derive(Debug, Default)]
pub(super) struct Meta {
    fields: BTreeMap<Label, Written>,
    hash: u64,
}

impl Meta {
    pub(super) fn get(&self, field: &str) -> Option<&Value> {
        self.fields.get(field)?.value.as_ref()
    }

    /// Returns `true` if the field was ever written.
    pub(super) fn was_written(&self, field: &str) -> bool {
        self.fields.contains_key(field)
    }

    /// Returns the number of fields ever written.
    pub(super) fn len(&self) -> usize {
        self.fields.len()
    }

    /// Returns the fields that have a value.
    pub(super) fn present(&self) -> impl Iterator<Item = (&Label, &Value)> {
        let fields = self.fields.iter();
        fields.filter_map(|(field, written)| Some((field, written.value.as_ref()?)))
    }

    /// Returns the greatest clock value among the writes.
    pub(super) fn clock(&self) -> u64 {
        let clocks = self.fields.values().map(|written| written.stamp.clock);
        clocks.max().unwrap_or(0)
    }

    /// Returns all fields, including tombstones.
    pub(super) fn all(&self) -> impl Iterator<Item = (&Label, &Written)> {
        self.fields.iter()
    }

    /// Returns a hash that is equal on nodes with the same writes.
    pub(super) const fn hash(&self) -> u64 {
        self.hash
    }

    /// Applies a write if it wins over the stored one. Returns `true` if it did.
    pub(super) fn merge(&mut self, field: Label, written: Written) -> bool {
        let order = |written: &Written| (written.stamp.clock, written.stamp.alone, written.origin);
        if let Some(known) = self.fields.get(&field) {
            if order(known) >= order(&written) {
                return false;
            }
            // Fingerprints are combined with XOR, so that the hash can be updated
            // incrementally.
            self.hash ^= fingerprint(&field, known);
        }
        self.hash ^= fingerprint(&field, &written);
        self.fields.insert(field, written);
        true
    }
}

/// Hashes a write by its field, writer and stamp. A writer never reuses a stamp.
fn fingerprint(field: &Label, written: &Written) -> u64 {
    let mut hash = Xxh3::new();
    hash.update(field.as_bytes());
    hash.update(&written.stamp.clock.to_le_bytes());
    hash.update(&[u8::from(written.stamp.alone)]);
    let origin = written.origin;
    hash.update(&origin.node.0.to_le_bytes());
    hash.update(&origin.incarnation.0.to_le_bytes());
    hash.update(&origin.life.to_le_bytes());
    hash.digest()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn written(alone: bool, clock: u64, origin: Origin, value: Option<i64>) -> Written {
        Written {
            stamp: Stamp { alone, clock },
            origin,
            value: value.map(Value::Int),
        }
    }

    fn writes() -> impl Strategy<Value = Vec<(Label, Written)>> {
        let writer = (1..4_u32, 0..2_u64);
        let write = (0..3_u8, 0..5_u64, writer, prop::option::of(0..3_i64));
        let write = write.prop_map(|(field, clock, (node, life), value)| {
            let written = written(false, clock, Origin::from_parts(node, 1, life), value);
            (Label::from(format!("f{field}")), written)
        });
        // A real clock never yields the same stamp twice.
        prop::collection::vec(write, 0..12).prop_map(|writes| {
            let mut seen = std::collections::BTreeSet::new();
            let fresh =
                |(_, written): &(Label, Written)| seen.insert((written.stamp, written.origin));
            writes.into_iter().filter(fresh).collect()
        })
    }

    fn merged(writes: impl IntoIterator<Item = (Label, Written)>) -> Meta {
        let mut meta = Meta::default();
        for (field, written) in writes {
            meta.merge(field, written);
        }
        meta
    }

    proptest! {
        #[test]
        fn merge_is_commutative_and_idempotent(
            writes in writes(),
            order in any::<prop::sample::Index>(),
        ) {
            let mut other = writes.clone();
            other.rotate_left(order.index(writes.len().max(1)).min(writes.len()));
            other.reverse();
            other.extend(writes.clone());
            let one = merged(writes);
            let other = merged(other);
            prop_assert_eq!(&one.fields, &other.fields);
            prop_assert_eq!(one.hash(), other.hash());
        }
    }

    #[test]
    fn tombstone_wins_over_an_earlier_write() {
        let written = |clock, value| written(false, clock, Origin::from_parts(1, 1, 0), value);
        let put = written(1, Some(7));
        let mut meta = merged([("f".into(), put.clone())]);
        assert_eq!(meta.get("f"), Some(&Value::Int(7)));
        assert!(meta.merge("f".into(), written(2, None)));
        assert!(!meta.merge("f".into(), put));
        assert_eq!((meta.get("f"), meta.was_written("f")), (None, true));
    }
    #[test]
    fn equal_stamps_are_ordered_by_origin() {
        let written = |life| written(true, 1, Origin::from_parts(2, 1, life), Some(life as i64));
        let write = |life| (Label::from("f"), written(life));
        let [one, other] = [[write(0), write(1)], [write(1), write(0)]].map(merged);
        assert_eq!(one.get("f"), Some(&Value::Int(1)));
        assert_eq!(other.get("f"), one.get("f"));
        assert_ne!(one.hash(), merged([write(0)]).hash());
    }
}
