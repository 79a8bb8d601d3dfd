//! Bare maps with the same keys, the same hash and no registry around them.

use std::borrow::Borrow;
use std::hash::{Hash, Hasher};
use std::sync::RwLock;

use foldhash::quality::FixedState;
use steadfast::Label;
use steadfast::process::ProcessId;
use steadfast::registry::backend::EntryParts;
use steadfast::registry::{Metadata, RegistryEntry, RegistryKey};

use crate::fixture::process;
use crate::names::{Name, SCOPE};

/// A stored value: a holder or a whole registration.
pub(crate) trait Stored: Clone + Send + Sync + 'static {
    fn of(key: &RegistryKey, number: u32) -> Self;
}

impl Stored for ProcessId {
    fn of(_: &RegistryKey, number: u32) -> Self {
        process(number)
    }
}

impl Stored for RegistryEntry {
    fn of(key: &RegistryKey, number: u32) -> Self {
        Self::from(EntryParts {
            key: key.clone(),
            process: process(number),
            metadata: Metadata::new(),
            revision: u64::from(number),
            priority: 0,
            handle: None,
        })
    }
}

/// A map of names.
pub(crate) trait Map<V: Stored>: Send + Sync {
    fn put(&self, key: RegistryKey, value: V);
    fn find(&self, name: &str) -> Option<V>;
}

/// Fills a map with `count` names.
pub(crate) fn filled<V: Stored, M: Map<V>>(map: M, count: u32) -> M {
    let scope = Label::from(SCOPE);
    for number in 0..count {
        let key = RegistryKey::new(&scope, Name::numbered(number).as_str());
        let value = V::of(&key, number);
        map.put(key, value);
    }
    map
}

/// The same hash for all, with a seed of this process: one seed may happen to spread the
/// names of a small map well or badly.
pub(crate) fn hash() -> FixedState {
    FixedState::with_seed(u64::from(std::process::id()))
}

/// A borrowed lookup key that hashes like [`RegistryKey`].
#[derive(Hash)]
struct Borrowed<'a> {
    scope: &'a str,
    name: &'a str,
}

impl<'a> Borrowed<'a> {
    const fn new(name: &'a str) -> Self {
        Self { scope: SCOPE, name }
    }
}

/// papaya, hashbrown and scc use one and the same trait for this.
impl papaya::Equivalent<RegistryKey> for Borrowed<'_> {
    fn equivalent(&self, key: &RegistryKey) -> bool {
        *key.name == *self.name && *key.scope == *self.scope
    }
}

/// dashmap finds borrowed pairs only behind a trait object.
trait Pair {
    fn pair(&self) -> Borrowed<'_>;
}

/// A key of a dashmap.
pub(crate) struct Owned(RegistryKey);

impl Pair for Owned {
    fn pair(&self) -> Borrowed<'_> {
        let RegistryKey { scope, name } = &self.0;
        Borrowed { scope, name }
    }
}

impl Pair for Borrowed<'_> {
    fn pair(&self) -> Borrowed<'_> {
        Self { ..*self }
    }
}

impl Hash for dyn Pair + '_ {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.pair().hash(state);
    }
}

impl PartialEq for dyn Pair + '_ {
    fn eq(&self, other: &Self) -> bool {
        let one = self.pair();
        let other = other.pair();
        one.name == other.name && one.scope == other.scope
    }
}

impl Eq for dyn Pair + '_ {}

impl Hash for Owned {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.pair().hash(state);
    }
}

impl PartialEq for Owned {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl Eq for Owned {}

impl<'a> Borrow<dyn Pair + 'a> for Owned {
    fn borrow(&self) -> &(dyn Pair + 'a) {
        self
    }
}

/// papaya 0.2.
pub(crate) type Papaya<V> = papaya::HashMap<RegistryKey, V, FixedState>;

impl<V: Stored> Map<V> for Papaya<V> {
    fn put(&self, key: RegistryKey, value: V) {
        self.pin().insert(key, value);
    }

    fn find(&self, name: &str) -> Option<V> {
        self.pin().get(&Borrowed::new(name)).cloned()
    }
}

/// dashmap 6.
pub(crate) type Dash<V> = dashmap::DashMap<Owned, V, FixedState>;

impl<V: Stored> Map<V> for Dash<V> {
    fn put(&self, key: RegistryKey, value: V) {
        self.insert(Owned(key), value);
    }

    fn find(&self, name: &str) -> Option<V> {
        let pair: &dyn Pair = &Borrowed::new(name);
        self.get(pair).map(|found| found.value().clone())
    }
}

/// scc 3, the map.
pub(crate) type Scc<V> = scc::HashMap<RegistryKey, V, FixedState>;

impl<V: Stored> Map<V> for Scc<V> {
    fn put(&self, key: RegistryKey, value: V) {
        self.upsert_sync(key, value);
    }

    fn find(&self, name: &str) -> Option<V> {
        let found = |_: &RegistryKey, value: &V| value.clone();
        self.read_sync(&Borrowed::new(name), found)
    }
}

/// scc 3, the index, which is made for readers.
pub(crate) type SccIndex<V> = scc::HashIndex<RegistryKey, V, FixedState>;

impl<V: Stored> Map<V> for SccIndex<V> {
    fn put(&self, key: RegistryKey, value: V) {
        let fresh = self.insert_sync(key, value).is_ok();
        assert!(fresh, "names are put once");
    }

    fn find(&self, name: &str) -> Option<V> {
        let found = |_: &RegistryKey, value: &V| value.clone();
        self.peek_with(&Borrowed::new(name), found)
    }
}

/// One map of the standard library's kind behind a lock.
pub(crate) type Locked<V> = RwLock<hashbrown::HashMap<RegistryKey, V, FixedState>>;

impl<V: Stored> Map<V> for Locked<V> {
    fn put(&self, key: RegistryKey, value: V) {
        let mut map = self.write().expect("the lock is not poisoned");
        map.insert(key, value);
    }

    fn find(&self, name: &str) -> Option<V> {
        let map = self.read().expect("the lock is not poisoned");
        map.get(&Borrowed::new(name)).cloned()
    }
}
