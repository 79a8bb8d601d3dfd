//! Keys, their history, and compaction.

use std::ops::{Bound, Deref};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::paged_map::{PagedMap, Position};
#[cfg(feature = "raft")]
use super::pieces::Item;
use crate::store::reserve::is_coordination_key;
use crate::store::{Change, Changes, Entry, Key, KeyRange, LeaseId, Limits, Revision, Value};

/// A version of a key, or a tombstone if it has no value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Version {
    revision: Revision,
    live: Option<Live>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Live {
    value: Value,
    create_revision: Revision,
    version: u64,
    lease: Option<LeaseId>,
}

impl Version {
    fn entry(&self, key: &Key) -> Option<Entry> {
        self.live.as_ref().map(|live| Entry {
            key: key.clone(),
            value: live.value.clone(),
            create_revision: live.create_revision,
            mod_revision: self.revision,
            version: live.version,
            lease: live.lease,
        })
    }

    fn bytes(&self, key: &Key) -> usize {
        key.len() + self.live.as_ref().map_or(0, |live| live.value.len())
    }

    /// Returns the size of a live version of a coordination key, and otherwise zero.
    fn coordination_bytes(&self, key: &Key) -> usize {
        if self.live.is_some() && is_coordination_key(key.as_bytes()) {
            self.bytes(key)
        } else {
            0
        }
    }

    /// Returns the contribution of a live version to the hash of the key space.
    fn hash(&self, key: &Key) -> u64 {
        self.live.as_ref().map_or(0, |live| {
            let lease = live.lease.map_or(0, |lease| lease.0);
            let numbers = [self.revision.0, live.create_revision.0, live.version, lease];
            let numbers = numbers.map(u64::to_le_bytes);
            let parts = [numbers.as_flattened(), key.as_bytes(), &live.value];
            let chain = |seed, part| xxh3_64_with_seed(part, seed);
            parts.into_iter().fold(0, chain)
        })
    }
}

/// The versions of a key, in ascending order. Most keys have one, which is stored inline.
#[derive(Debug, Clone, Deserialize)]
#[serde(from = "Vec<Version>")]
enum Row {
    One(Version),
    Many(Vec<Version>),
}

impl Row {
    fn edit(&mut self, edit: impl FnOnce(&mut Vec<Version>)) {
        let mut versions = match std::mem::replace(self, Self::Many(Vec::new())) {
            Self::One(version) => vec![version],
            Self::Many(versions) => versions,
        };
        edit(&mut versions);
        *self = versions.into();
    }
}

impl From<Vec<Version>> for Row {
    fn from(versions: Vec<Version>) -> Self {
        <[Version; 1]>::try_from(versions).map_or_else(Self::Many, |[one]| Self::One(one))
    }
}

impl Deref for Row {
    type Target = [Version];

    fn deref(&self) -> &[Version] {
        match self {
            Self::One(version) => std::slice::from_ref(version),
            Self::Many(versions) => versions,
        }
    }
}

impl PartialEq for Row {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Row {}

impl Serialize for Row {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}

/// The position of a key's row, if it has one.
type Place = Option<Position>;

/// All keys with their history.
///
/// Each key's versions are stored in ascending order, one per revision that changed it.
/// `changes` lists the keys of each revision since the last compaction, so that the history
/// can be read in order and compacted oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(super) struct KeySpace {
    revision: Revision,
    compacted: Revision,
    versions: PagedMap<Key, Row>,
    changes: PagedMap<Revision, Vec<Key>>,
    /// The number of keys in `changes`.
    history_len: usize,
    live_bytes: usize,
    /// The size of the replaced versions and the tombstones.
    history_bytes: usize,
    /// The wrapping sum of the hashes of all live versions.
    #[serde(skip)]
    hash: u64,
    /// The part of `live_bytes` that belongs to coordination keys. No command depends on it.
    #[serde(skip)]
    coordination_bytes: usize,
}

impl Serialize for KeySpace {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for KeySpace {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut keys = Self::deserialize(deserializer)?;
        let rows = keys.versions.iter();
        let hashes = rows.filter_map(|(key, row)| Some(row.last()?.hash(key)));
        keys.hash = hashes.fold(0, u64::wrapping_add);
        let rows = keys.versions.iter();
        let sizes = rows.filter_map(|(key, row)| Some(row.last()?.coordination_bytes(key)));
        keys.coordination_bytes = sizes.sum();
        Ok(keys)
    }
}

impl KeySpace {
    pub(super) const fn new() -> Self {
        Self {
            revision: Revision::FIRST,
            compacted: Revision::NONE,
            versions: PagedMap::new(),
            changes: PagedMap::new(),
            history_len: 0,
            live_bytes: 0,
            history_bytes: 0,
            hash: 0,
            coordination_bytes: 0,
        }
    }

    pub(super) const fn revision(&self) -> Revision {
        self.revision
    }

    pub(super) const fn compacted(&self) -> Revision {
        self.compacted
    }

    /// Returns the total size of live keys and values, in bytes.
    pub(super) const fn live_bytes(&self) -> usize {
        self.live_bytes
    }

    pub(super) const fn coordination_bytes(&self) -> usize {
        self.coordination_bytes
    }

    /// Returns the entry of a key at an uncompacted revision, or at the revision in
    /// progress.
    pub(super) fn entry_at(&self, key: &Key, revision: Revision) -> Option<Entry> {
        let versions = self.versions.get(key)?;
        at(versions, revision).and_then(|version| version.entry(key))
    }

    /// Returns the entries of a range at a revision, ordered by key.
    pub(super) fn entries_at<'a>(
        &'a self,
        range: &'a KeyRange,
        revision: Revision,
    ) -> impl Iterator<Item = Entry> + 'a {
        // A single key takes one search instead of two.
        let (row, bounds) = match range.single() {
            Some(key) => (self.versions.get_key_value(key), None),
            None => (None, range.bounds()),
        };
        let rows = bounds.map(|bounds| self.versions.range(bounds));
        row.into_iter()
            .chain(rows.into_iter().flatten())
            .filter_map(move |(key, versions)| {
                at(versions, revision).and_then(|version| version.entry(key))
            })
    }

    /// Returns the number of keys in a range at a revision.
    pub(super) fn count_at(&self, range: &KeyRange, revision: Revision) -> usize {
        let rows = range.bounds().map(|bounds| self.versions.range(bounds));
        let is_live = |row: &Row| at(row, revision).is_some_and(|version| version.live.is_some());
        let rows = rows.into_iter().flatten();
        rows.filter(|(_, row)| is_live(row)).count()
    }

    /// Begins the next revision, which is created only if it has changes.
    pub(super) const fn write(&mut self) -> Writing<'_> {
        let revision = self.revision.next();
        Writing {
            keys: self,
            revision,
            changed: Vec::new(),
        }
    }

    /// Returns the changes of a revision in the range, or `None` if there are none.
    pub(super) fn changes_in(&self, range: &KeyRange, revision: Revision) -> Option<Changes> {
        let keys = self.changes.get(&revision)?;
        let inside = keys.iter().filter(|key| range.contains(key));
        let changes: Vec<Change> = inside
            .filter_map(|key| self.change(key, revision))
            .collect();
        (!changes.is_empty()).then_some(Changes { revision, changes })
    }

    /// Returns the changes of the first revision at or after `from` that affects the range.
    pub(super) fn next_changes(&self, range: &KeyRange, from: Revision) -> Option<Changes> {
        let mut later = self
            .changes
            .range((Bound::Included(&from), Bound::Unbounded));
        later.find_map(|(revision, _)| self.changes_in(range, *revision))
    }

    /// Returns `true` if the revision has changes in the range.
    pub(super) fn touches(&self, range: &KeyRange, revision: Revision) -> bool {
        let keys = self.changes.get(&revision);
        keys.is_some_and(|keys| keys.iter().any(|key| range.contains(key)))
    }

    /// Compacts the history before `revision`.
    pub(super) fn compact(&mut self, revision: Revision) {
        self.compacted = revision;
        while let Some(oldest) = self.changed_revision(0).filter(|oldest| *oldest < revision) {
            for key in self.changes.remove(&oldest).unwrap_or_default() {
                self.history_len -= 1;
                self.trim(&key);
            }
        }
        let first_kept = self.changes.get(&revision).cloned().unwrap_or_default();
        // Versions that the first kept revision replaced may be older than any removed one.
        for key in &first_kept {
            self.trim(key);
        }
    }

    /// Raises the revision without a change, and compacts the history before it.
    pub(super) fn skip(&mut self, revisions: u64) {
        self.revision = Revision(self.revision.0.saturating_add(revisions));
        self.compact(self.revision);
    }

    /// Compacts the oldest revisions until the history is within the limits. The newest change is
    /// always kept.
    pub(super) fn compact_to(&mut self, limits: &Limits) {
        while self.changes.len() > 1
            && (self.history_len > limits.history_len_max
                || self.history_bytes > limits.history_bytes_max)
        {
            if let Some(second) = self.changed_revision(1) {
                self.compact(second);
            }
        }
    }

    /// Returns the revision at a position in the retained history.
    fn changed_revision(&self, position: usize) -> Option<Revision> {
        let changes = self.changes.iter().nth(position);
        changes.map(|(revision, _)| *revision)
    }

    fn change(&self, key: &Key, revision: Revision) -> Option<Change> {
        let versions = self.versions.get(key)?;
        let index = versions
            .binary_search_by_key(&revision, |version| version.revision)
            .ok()?;
        let before = index.checked_sub(1).map(|before| &versions[before]);
        let previous = before.and_then(|before| before.entry(key));
        Some(match versions[index].entry(key) {
            Some(entry) => Change::Put { entry, previous },
            None => Change::Deleted {
                key: key.clone(),
                previous,
            },
        })
    }

    /// Removes the unreadable versions of a key. A tombstone at the compaction revision
    /// itself is kept for watches.
    fn trim(&mut self, key: &Key) {
        let Some(position) = self.versions.find(key) else {
            return;
        };
        let versions = self.versions.at(position);
        let visible = versions.partition_point(|version| version.revision <= self.compacted);
        // The newest version at the compaction revision is still readable, unless it is a
        // tombstone.
        let mut removed = visible.saturating_sub(1);
        if let Some(version) = versions.get(removed)
            && version.live.is_none()
            && version.revision < self.compacted
        {
            removed += 1;
        }
        let freed = versions[..removed].iter().map(|version| version.bytes(key));
        self.history_bytes -= freed.sum::<usize>();
        if removed == versions.len() {
            self.versions.remove_at(position);
        } else if removed > 0 {
            let row = self.versions.at_mut(position);
            row.edit(|versions| drop(versions.drain(..removed)));
        }
    }

    /// Searches for a key. Returns its place, and its newest version if it has one.
    fn newest(&self, key: &Key) -> (Place, Option<&Version>) {
        let place = self.versions.find(key);
        (place, place.and_then(|at| self.versions.at(at).last()))
    }

    /// Adds the newest version of a key.
    fn push(&mut self, place: Place, key: &Key, version: Version) {
        // A tombstone counts as history immediately.
        match version.live {
            Some(_) => self.live_bytes += version.bytes(key),
            None => self.history_bytes += version.bytes(key),
        }
        self.hash = self.hash.wrapping_add(version.hash(key));
        self.coordination_bytes += version.coordination_bytes(key);
        let row = match place {
            Some(position) => self.versions.at_mut(position),
            None => return self.versions.insert_new(key.clone(), Row::One(version)),
        };
        if let Some(before) = row.last().filter(|before| before.live.is_some()) {
            self.history_bytes += before.bytes(key);
            self.live_bytes -= before.bytes(key);
            self.coordination_bytes -= before.coordination_bytes(key);
            self.hash = self.hash.wrapping_sub(before.hash(key));
        }
        row.edit(|versions| versions.push(version));
    }
}

#[cfg(feature = "raft")]
impl KeySpace {
    pub(super) const fn hash(&self) -> u64 {
        self.hash
    }

    /// Removes all but the live versions. Unlike a compaction, it also removes the changes of the
    /// current revision, so a watch must not start there.
    pub(super) fn clear_history(&mut self) {
        self.compact(self.revision.next());
        self.compacted = self.revision;
    }

    /// Returns the size of all versions, in bytes.
    pub(super) const fn total_bytes(&self) -> usize {
        self.live_bytes + self.history_bytes
    }

    /// Returns the number of keys plus the number of retained changes.
    pub(super) const fn item_count(&self) -> usize {
        self.versions.len() + self.history_len
    }

    pub(super) const fn history_len(&self) -> usize {
        self.history_len
    }

    /// Estimates the number of keys in a range.
    pub(super) fn span(&self, range: &KeyRange) -> usize {
        if range.single().is_some() {
            return 0;
        }
        range
            .bounds()
            .map_or(0, |bounds| self.versions.span(bounds))
    }

    /// Estimates the number of keys that the automatic compaction after a write visits.
    pub(super) fn compaction_cost(&self, limits: &Limits) -> usize {
        let len = self.history_len.saturating_add(limits.transaction_len_max);
        let bytes = self
            .history_bytes
            .saturating_add(limits.transaction_bytes_max);
        if len <= limits.history_len_max && bytes <= limits.history_bytes_max {
            return 0;
        }
        let oldest = self.changes.iter().take(2);
        oldest.map(|(_, keys)| keys.len()).sum()
    }

    pub(super) fn into_items(self) -> impl Iterator<Item = Item> {
        let head = Item::Keys {
            revision: self.revision,
            compacted: self.compacted,
        };
        let versions = self.versions.into_entries().flat_map(|(key, row)| {
            (0..row.len()).map(move |index| Item::Version(key.clone(), row[index].clone()))
        });
        let changes = self.changes.into_entries().flat_map(|(revision, keys)| {
            keys.into_iter().map(move |key| Item::Change(revision, key))
        });
        std::iter::once(head).chain(versions).chain(changes)
    }

    pub(super) const fn load_head(&mut self, revision: Revision, compacted: Revision) {
        self.revision = revision;
        self.compacted = compacted;
    }

    /// Adds a version, sharing its memory with `similar` if that has the same one. Returns
    /// the leases of the key before and after.
    pub(super) fn load_version(
        &mut self,
        key: &Key,
        version: Version,
        similar: Option<&Self>,
    ) -> [Option<LeaseId>; 2] {
        let lease = |version: &Version| version.live.as_ref()?.lease;
        let (place, before) = self.newest(key);
        let leases = [before.and_then(lease), lease(&version)];
        let known = similar.and_then(|similar| {
            let (key, row) = similar.versions.get_key_value(key)?;
            Some((
                key,
                at(row, version.revision).filter(|stored| **stored == version)?,
            ))
        });
        match known {
            Some((key, version)) => self.push(place, key, version.clone()),
            None => self.push(place, key, version),
        }
        leases
    }

    pub(super) fn load_change(&mut self, revision: Revision, key: Key) {
        let stored = self.versions.get_key_value(&key);
        let key = stored.map_or(key, |(stored, _)| stored.clone());
        self.history_len += 1;
        match self.changes.get_mut(&revision) {
            Some(keys) => keys.push(key),
            None => self.changes.insert(revision, vec![key]),
        }
    }
}

/// Returns the version that was current at `revision`.
fn at(versions: &[Version], revision: Revision) -> Option<&Version> {
    let later = versions.partition_point(|version| version.revision <= revision);
    later.checked_sub(1).map(|index| &versions[index])
}

/// A revision in progress. Each key is changed at most once.
pub(super) struct Writing<'a> {
    keys: &'a mut KeySpace,
    revision: Revision,
    changed: Vec<Key>,
}

impl Writing<'_> {
    /// Returns the key space, including changes in this revision.
    pub(super) const fn keys(&self) -> &KeySpace {
        self.keys
    }

    /// Returns the number of this revision.
    pub(super) const fn revision(&self) -> Revision {
        self.revision
    }

    /// Puts a value. Returns the previous entry.
    pub(super) fn put(&mut self, key: &Key, value: Value, lease: Option<LeaseId>) -> Option<Entry> {
        let (place, newest) = self.keys.newest(key);
        let previous = newest.and_then(|version| version.entry(key));
        let (create_revision, version) = match &previous {
            Some(entry) => (entry.create_revision, entry.version + 1),
            None => (self.revision, 1),
        };
        self.push(
            place,
            key,
            Some(Live {
                value,
                create_revision,
                version,
                lease,
            }),
        );
        previous
    }

    /// Deletes a key, if it exists. Returns the previous entry.
    pub(super) fn delete(&mut self, key: &Key) -> Option<Entry> {
        let (place, newest) = self.keys.newest(key);
        let previous = newest?.entry(key)?;
        self.push(place, key, None);
        Some(previous)
    }

    /// Deletes the keys of a range. Returns their entries.
    pub(super) fn delete_range(&mut self, range: &KeyRange) -> Vec<Entry> {
        if let Some(key) = range.single() {
            return Vec::from_iter(self.delete(key));
        }
        let entries = Vec::from_iter(self.keys.entries_at(range, self.revision));
        for entry in &entries {
            self.delete(&entry.key);
        }
        entries
    }

    /// Finishes the revision, if it has changes. Returns the revision of the store.
    pub(super) fn finish(self) -> Revision {
        if !self.changed.is_empty() {
            self.keys.revision = self.revision;
            self.keys.history_len += self.changed.len();
            self.keys.changes.insert(self.revision, self.changed);
        }
        self.keys.revision
    }

    fn push(&mut self, place: Place, key: &Key, live: Option<Live>) {
        let version = Version {
            revision: self.revision,
            live,
        };
        self.keys.push(place, key, version);
        self.changed.push(key.clone());
    }
}
