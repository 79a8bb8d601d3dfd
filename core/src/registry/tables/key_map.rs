//! The concurrent map that serves single-name reads without a lock. It uses `papaya`, whose
//! readers write no memory shared with other readers, whereas `dashmap` and `scc` lock a
//! shard or bucket. A persistent map behind `arc-swap` would copy a path on each change and
//! take logarithmic time per lookup. All partitions of a backend share one map, so only
//! writers need to know a name's partition.
//!
//! Keys are hashed by `foldhash`, seeded from the runtime's entropy, so that every replay
//! partitions them identically. The output of `ahash` is not stable enough for that.

use std::hash::{BuildHasherDefault, Hash, Hasher};

use foldhash::SharedSeed;
use foldhash::quality::FoldHasher;
use papaya::{Equivalent, HashMap};

use super::inline_key::InlineKey;
use super::tombstones::{SlotAction, Tombstones};
use crate::registry::data::Key;
use crate::runtime::Entropy;

/// A lookup key with its precomputed hash.
#[derive(Clone, Copy)]
pub(crate) struct Probe<'a> {
    /// The hash, computed by the map's [`KeyHash`].
    pub(crate) hash: u64,
    /// The scope.
    pub(crate) scope: &'a str,
    /// The name.
    pub(crate) name: &'a str,
}

impl Hash for Probe<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}

impl Equivalent<StoredKey> for Probe<'_> {
    #[inline(always)]
    fn equivalent(&self, other: &StoredKey) -> bool {
        self.hash == other.hash
            && match other.inline.text() {
                Some((scope, name)) => {
                    is_same(name, self.name.as_bytes()) && is_same(scope, self.scope.as_bytes())
                }
                None => other.matches_long(self),
            }
    }
}

/// Compares two short byte strings by their first and last words, which together cover
/// them. This is cheaper than a call to a general comparison.
#[inline(always)]
fn is_same(one: &[u8], other: &[u8]) -> bool {
    if one.len() != other.len() {
        return false;
    }
    match one.len() {
        8..=16 => {
            one.first_chunk::<8>() == other.first_chunk()
                && one.last_chunk::<8>() == other.last_chunk()
        }
        4..8 => {
            one.first_chunk::<4>() == other.first_chunk()
                && one.last_chunk::<4>() == other.last_chunk()
        }
        _ => one == other,
    }
}

/// Identifies a map slot by hash alone. On a collision it may match either key, so a caller
/// that wants a tombstone must check the value.
struct ByHash(u64);

impl Hash for ByHash {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0);
    }
}

impl Equivalent<StoredKey> for ByHash {
    fn equivalent(&self, other: &StoredKey) -> bool {
        self.0 == other.hash
    }
}

/// A stored key with its hash. Neither resizing the map nor looking up a short key
/// dereferences a pointer.
#[derive(PartialEq, Eq)]
struct StoredKey {
    hash: u64,
    inline: InlineKey,
    /// The key, if it is too long to be stored inline.
    long: Option<Box<Key>>,
}

impl StoredKey {
    fn new(hash: u64, key: &Key) -> Self {
        let inline = InlineKey::new(&key.scope, &key.name);
        Self {
            hash,
            inline,
            long: inline.text().is_none().then(|| Box::new(key.clone())),
        }
    }

    #[cold]
    fn matches_long(&self, probe: &Probe<'_>) -> bool {
        let key = self.long.as_deref();
        key.is_some_and(|key| *key.name == *probe.name && *key.scope == *probe.scope)
    }
}

impl Hash for StoredKey {
    fn hash<S: Hasher>(&self, state: &mut S) {
        state.write_u64(self.hash);
    }
}

/// A value split into a frequently read part and the rest. papaya stores it in one
/// allocation with its key, so reading a short key touches no other allocation.
#[repr(C)]
struct SplitValue<H, V> {
    first: H,
    rest: V,
}

/// An identity hasher for a precomputed `u64`.
#[derive(Default)]
struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn write(&mut self, _: &[u8]) {
        unreachable!("only whole hashes are written");
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// A concurrent map with any number of readers and writers. A writer must hold the lock
/// that guards its key. Each value has a frequently read `Copy` part and the rest.
pub(crate) struct KeyMap<H, V> {
    hash: KeyHash,
    /// `None` is a tombstone that reserves the slot for a key that may return.
    map: HashMap<StoredKey, Option<SplitValue<H, V>>, BuildHasherDefault<IdentityHasher>>,
    tombstones: Tombstones,
}

impl<H: Copy + Send + Sync, V: Send + Sync> KeyMap<H, V> {
    pub(crate) fn new(hash: KeyHash) -> Self {
        Self {
            hash,
            map: HashMap::with_hasher(BuildHasherDefault::default()),
            tombstones: Tombstones::new(),
        }
    }

    /// Returns the hashed lookup key for a name.
    #[inline(always)]
    pub(crate) fn probe<'a>(&self, scope: &'a str, name: &'a str) -> Probe<'a> {
        Probe {
            hash: self.hash.hash_key(scope, name),
            scope,
            name,
        }
    }

    /// Returns the first part of the value, if the key is present.
    #[inline(always)]
    pub(crate) fn first(&self, probe: Probe<'_>) -> Option<H> {
        let guard = self.map.guard();
        let value = self.map.get(&probe, &guard)?.as_ref()?;
        Some(value.first)
    }

    /// Applies `f` to the rest of the value, if the key is present.
    #[inline(always)]
    pub(crate) fn read<T>(&self, probe: Probe<'_>, f: impl FnOnce(&V) -> T) -> Option<T> {
        let guard = self.map.guard();
        let value = self.map.get(&probe, &guard)?.as_ref()?;
        Some(f(&value.rest))
    }

    /// Inserts a value. Returns `true` if it replaced one.
    pub(crate) fn put(&self, hash: u64, key: &Key, first: H, rest: V) -> bool {
        let value = Some(SplitValue { first, rest });
        self.held_value(self.map.pin().insert(StoredKey::new(hash, key), value))
    }

    /// Reserves capacity for twice the current length, so that the table stays half empty
    /// and most lookups succeed on the first probe. By default the map grows only at 90%
    /// load, where lookups are up to 50% slower.
    ///
    /// Large maps are left to grow incrementally: reserving moves all values at once, and a
    /// smaller table is faster once it exceeds the CPU caches.
    pub(crate) fn reserve(&self) {
        const MOVED_AT_ONCE: usize = 1 << 14;
        let len = self.map.len();
        if len <= MOVED_AT_ONCE {
            // papaya adds a third and rounds up to a power of two. Request slightly less
            // than double, so that a small excess does not double the table again.
            self.map.pin().reserve(len * 15 / 8);
        }
    }

    /// Removes a value. Returns `true` if it was present.
    pub(crate) fn remove(&self, hash: u64, key: &Key) -> bool {
        let map = self.map.pin();
        let before = self.tombstones.on_removal(hash, |action| match action {
            SlotAction::Keep => {
                self.tombstones.add();
                map.insert(StoredKey::new(hash, key), None)
            }
            SlotAction::Free(kept) => {
                let is_tombstone = |_: &_, value: &Option<SplitValue<H, V>>| value.is_none();
                let kept = kept.map(|hash| map.remove_if(&ByHash(hash), is_tombstone));
                if let Some(Ok(Some(_))) = kept {
                    self.tombstones.remove();
                }
                let scope = &key.scope;
                let name = &key.name;
                map.remove(&Probe { hash, scope, name })
            }
        });
        self.held_value(before)
    }

    /// Returns `true` if the overwritten slot held a value. If it was a tombstone,
    /// decrements the tombstone count.
    fn held_value(&self, slot: Option<&Option<SplitValue<H, V>>>) -> bool {
        if let Some(None) = slot {
            self.tombstones.remove();
        }
        slot.is_some_and(Option::is_some)
    }

    /// Removes all values. Must not run concurrently with writers.
    pub(crate) fn clear(&self) {
        self.map.pin().clear();
        self.tombstones.clear();
    }

    /// Returns the number of values. Must not run concurrently with writers.
    pub(crate) fn len(&self) -> usize {
        self.map.len() - self.tombstones.count()
    }
}

/// A key hasher with a per-backend seed, so that an attacker cannot precompute colliding
/// names. The same seed yields the same hashes on every 64-bit machine, which keeps
/// partitions identical in replays; `ahash` does not guarantee that. A timing attack on
/// lookups may still find collisions.
#[derive(Clone)]
pub(crate) struct KeyHash {
    first: u64,
    rest: SharedSeed,
}

impl KeyHash {
    /// Creates a hasher seeded from the entropy stream `label`.
    pub(crate) fn new<E: Entropy>(entropy: &E, label: &str) -> Self {
        let mut stream = entropy.stream(label);
        Self {
            first: stream.next_u64(),
            rest: SharedSeed::from_u64(stream.next_u64()),
        }
    }

    /// Returns the hash of a key.
    #[inline(always)]
    pub(crate) fn hash_key(&self, scope: &str, name: &str) -> u64 {
        let mut hasher = FoldHasher::with_seed(self.first, &self.rest);
        hasher.write(scope.as_bytes());
        // The length separates scope and name, so that shifting their boundary changes the
        // hash.
        hasher.write_u64(scope.len() as u64);
        hasher.write(name.as_bytes());
        hasher.finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::registry::tests::mock_host::Seeded;

    fn held(map: &KeyMap<u16, u16>, key: &Key) -> Option<u16> {
        let probe = map.probe(&key.scope, &key.name);
        let value = map.read(probe, |value| *value);
        assert_eq!(map.first(probe), value);
        value
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(crate::__private::few_or_all(32, 256)))]

        #[test]
        fn inserts_and_removals_match_a_reference_map(
            steps in proptest::collection::vec((any::<bool>(), 0_u16..600), 0..2500),
            often in 0_u16..20,
            long in any::<bool>(),
        ) {
            let map = KeyMap::new(KeyHash::new(&Seeded(7), "keys"));
            let mut model = BTreeMap::new();
            for (step, (adds, number)) in (0..).zip(steps) {
                // A few keys are inserted and removed far more often than the others.
                let number = if step % 3 == 0 { number } else { number % (often + 1) };
                let name = format!("{number:0>width$}", width = if long { 40 } else { 3 });
                let key = Key::new("scope", name);
                let hash = map.probe(&key.scope, &key.name).hash;
                if adds {
                    prop_assert_eq!(map.put(hash, &key, step, step), model.contains_key(&key));
                    model.insert(key.clone(), step);
                } else {
                    prop_assert_eq!(map.remove(hash, &key), model.remove(&key).is_some());
                }
                prop_assert_eq!(held(&map, &key), model.get(&key).copied());
                prop_assert_eq!(map.len(), model.len());
            }
            for (key, value) in &model {
                prop_assert_eq!(held(&map, key), Some(*value));
            }
        }
    }

    #[test]
    fn repeatedly_removed_key_keeps_one_tombstone() {
        let map = KeyMap::new(KeyHash::new(&Seeded(7), "keys"));
        let cycle = |name: &str| {
            let key = Key::new("scope", name);
            let hash = map.probe(&key.scope, &key.name).hash;
            assert!(!map.put(hash, &key, 1, 1));
            assert!(map.remove(hash, &key));
        };
        cycle("restarted");
        assert_eq!(map.map.len(), 0);
        for _ in 0..1000 {
            cycle("restarted");
            assert_eq!((map.map.len(), map.len()), (1, 0));
        }
        for number in 0..5000 {
            cycle(&format!("{number}"));
        }
        assert_eq!((map.map.len(), map.len()), (0, 0));
    }
}
