//! A map of sorted vectors.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::marker::PhantomData;
use std::ops::{Bound, Index, RangeBounds};

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::entry::{Entry, OccupiedEntry, VacantEntry};
use super::iter::{
    Entries, IntoIter, IntoKeys, IntoValues, Iter, IterMut, Keys, Values, ValuesMut,
};

/// An ordered map whose methods behave as those of `BTreeMap`.
///
/// The entries are kept in chunks of a few kilobytes, so a change moves only a few of them, even
/// in a large map.
#[derive(Clone)]
pub struct SortedMap<K, V> {
    /// A chunk is empty only if it is the only one.
    chunks: Vec<Vec<(K, V)>>,
    len: usize,
}

/// The place of an entry, or of the gap before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    chunk: usize,
    index: usize,
}

impl Position {
    const START: Self = Self { chunk: 0, index: 0 };
}

impl<K, V> SortedMap<K, V> {
    /// The largest number of entries in a chunk.
    const CHUNK: usize = 16 + 4096 / (size_of::<(K, V)>() + 16);

    pub const fn new() -> Self {
        Self {
            chunks: Vec::new(),
            len: 0,
        }
    }

    pub const fn len(&self) -> usize {
        self.len
    }

    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn clear(&mut self) {
        *self = Self::new();
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter(Entries::all(self.chunks.iter(), self.len))
    }

    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut(Entries::all(self.chunks.iter_mut(), self.len))
    }

    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.iter().0)
    }

    pub fn values(&self) -> Values<'_, K, V> {
        Values(self.iter().0)
    }

    pub fn values_mut(&mut self) -> ValuesMut<'_, K, V> {
        ValuesMut(self.iter_mut().0)
    }

    pub fn into_keys(self) -> IntoKeys<K, V> {
        IntoKeys(self.into_iter().0)
    }

    pub fn into_values(self) -> IntoValues<K, V> {
        IntoValues(self.into_iter().0)
    }

    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        let (key, value) = self.chunks.first()?.first()?;
        Some((key, value))
    }

    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        let (key, value) = self.chunks.last()?.last()?;
        Some((key, value))
    }

    pub fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        if self.is_empty() {
            return None;
        }
        Some(OccupiedEntry {
            map: self,
            position: Position::START,
        })
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        (!self.is_empty()).then(|| self.remove_at(Position::START))
    }

    fn end(&self) -> Position {
        Position {
            chunk: self.chunks.len().saturating_sub(1),
            index: self.chunks.last().map_or(0, Vec::len),
        }
    }

    pub(super) fn at(&self, position: Position) -> &(K, V) {
        &self.chunks[position.chunk][position.index]
    }

    pub(super) fn value_at(&mut self, position: Position) -> &mut V {
        &mut self.chunks[position.chunk][position.index].1
    }

    pub(super) fn insert_at(&mut self, mut position: Position, key: K, value: V) -> &mut V {
        if self.chunks.is_empty() {
            self.chunks = vec![Vec::new()];
        }
        if self.chunks[position.chunk].len() == Self::CHUNK {
            // Ascending keys leave full chunks behind.
            let is_last = position == self.end();
            let kept = if is_last {
                Self::CHUNK
            } else {
                Self::CHUNK / 2
            };
            let moved = self.chunks[position.chunk].split_off(kept);
            self.chunks.insert(position.chunk + 1, moved);
            if position.index >= kept {
                position.chunk += 1;
                position.index -= kept;
            }
        }
        self.chunks[position.chunk].insert(position.index, (key, value));
        self.len += 1;
        self.value_at(position)
    }

    pub(super) fn remove_at(&mut self, position: Position) -> (K, V) {
        let entry = self.chunks[position.chunk].remove(position.index);
        self.len -= 1;
        self.trim(position.chunk);
        entry
    }

    /// Frees the memory that a chunk no longer needs after a removal.
    fn trim(&mut self, chunk: usize) {
        if self.chunks.len() == 1 {
            return;
        }
        let entries = &mut self.chunks[chunk];
        if entries.is_empty() {
            self.chunks.remove(chunk);
        } else if entries.len() * 4 < entries.capacity() {
            entries.shrink_to(entries.len() * 2);
        }
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    /// Returns the position of `key`, or as an error the position at which it belongs.
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        self.search_by(|other| other.borrow().cmp(key))
    }

    fn search_by(&self, compare: impl Fn(&K) -> Ordering) -> Result<Position, Position> {
        let Some((_, later)) = self.chunks.split_first() else {
            return Err(Position::START);
        };
        let chunk = later.partition_point(|entries| compare(&entries[0].0).is_le());
        match self.chunks[chunk].binary_search_by(|entry| compare(&entry.0)) {
            Ok(index) => Ok(Position { chunk, index }),
            Err(index) => Err(Position { chunk, index }),
        }
    }

    /// Returns the gap before `key`, or the one after it.
    fn gap<Q: Ord + ?Sized>(&self, key: &Q, is_after: bool) -> Position
    where
        K: Borrow<Q>,
    {
        match self.search(key) {
            Ok(found) => Position {
                index: found.index + usize::from(is_after),
                ..found
            },
            Err(gap) => gap,
        }
    }

    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let (key, value) = self.at(self.search(key).ok()?);
        Some((key, value))
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        match self.search(key) {
            Ok(position) => Some(&self.at(position).1),
            Err(_) => None,
        }
    }

    /// Returns the value whose key `compare` finds equal. It must agree with the order of the keys.
    pub fn get_by(&self, compare: impl Fn(&K) -> Ordering) -> Option<&V> {
        let Position { chunk, index } = self.search_by(compare).ok()?;
        Some(&self.chunks[chunk][index].1)
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        match self.search(key) {
            Ok(position) => Some(self.value_at(position)),
            Err(_) => None,
        }
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).is_ok()
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            Ok(position) => Some(std::mem::replace(self.value_at(position), value)),
            Err(position) => {
                self.insert_at(position, key, value);
                None
            }
        }
    }

    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        match self.search(&key) {
            Ok(position) => Entry::Occupied(OccupiedEntry {
                map: self,
                position,
            }),
            Err(position) => Entry::Vacant(VacantEntry {
                map: self,
                position,
                key,
            }),
        }
    }

    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let position = self.search(key).ok()?;
        Some(self.remove_at(position))
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        match self.search(key) {
            Ok(position) => Some(self.remove_at(position).1),
            Err(_) => None,
        }
    }

    /// Returns the gaps at both ends of `range`. A reversed range is empty.
    fn ends<Q: Ord + ?Sized>(&self, start: Bound<&Q>, end: Bound<&Q>) -> (Position, Position)
    where
        K: Borrow<Q>,
    {
        let start = match start {
            Bound::Included(key) => self.gap(key, false),
            Bound::Excluded(key) => self.gap(key, true),
            Bound::Unbounded => Position::START,
        };
        let end = match end {
            Bound::Included(key) => self.gap(key, true),
            Bound::Excluded(key) => self.gap(key, false),
            Bound::Unbounded => self.end(),
        };
        (start, end.max(start))
    }

    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, range: R) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let (start, end) = self.ends(range.start_bound(), range.end_bound());
        let chunks = self.chunks.get(start.chunk..=end.chunk);
        let (front, middle, back): (&[_], &[_], &[_]) = match chunks.unwrap_or_default() {
            [] => (&[], &[], &[]),
            [only] => (&only[start.index..end.index], &[], &[]),
            [first, middle @ .., last] => (&first[start.index..], middle, &last[..end.index]),
        };
        Iter(Entries::part(front.iter(), middle.iter(), back.iter()))
    }

    pub fn range_mut<R: RangeBounds<K>>(&mut self, range: R) -> IterMut<'_, K, V> {
        let (start, end) = self.ends(range.start_bound(), range.end_bound());
        let chunks = self.chunks.get_mut(start.chunk..=end.chunk);
        let (front, middle, back): (&mut [_], &mut [_], &mut [_]) = match chunks.unwrap_or_default()
        {
            [] => (&mut [], &mut [], &mut []),
            [only] => (&mut only[start.index..end.index], &mut [], &mut []),
            [first, middle @ .., last] => {
                (&mut first[start.index..], middle, &mut last[..end.index])
            }
        };
        IterMut(Entries::part(
            front.iter_mut(),
            middle.iter_mut(),
            back.iter_mut(),
        ))
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.extract_between(Position::START, self.end(), &mut |key, value| {
            !keep(key, value)
        });
    }

    /// Removes the entries in `range` that `select` accepts, and returns them in order.
    ///
    /// Unlike `BTreeMap`, it removes all of them before it returns.
    pub fn extract_if(
        &mut self,
        range: impl RangeBounds<K>,
        mut select: impl FnMut(&K, &mut V) -> bool,
    ) -> std::vec::IntoIter<(K, V)> {
        let (start, end) = self.ends(range.start_bound(), range.end_bound());
        self.extract_between(start, end, &mut select).into_iter()
    }

    fn extract_between(
        &mut self,
        mut position: Position,
        end: Position,
        select: &mut dyn FnMut(&K, &mut V) -> bool,
    ) -> Vec<(K, V)> {
        let mut selected = Vec::new();
        while position < end {
            let Some((key, value)) = self.chunks[position.chunk].get_mut(position.index) else {
                position.chunk += 1;
                position.index = 0;
                continue;
            };
            if select(key, value) {
                selected.push(position);
            }
            position.index += 1;
        }
        // The map stays intact if `select` panics. A removal changes only later positions.
        let mut extracted = Vec::new();
        while let Some(position) = selected.pop() {
            extracted.push(self.remove_at(position));
        }
        extracted.reverse();
        extracted
    }

    pub fn split_off<Q: Ord + ?Sized>(&mut self, key: &Q) -> Self
    where
        K: Borrow<Q>,
    {
        if self.is_empty() {
            return Self::new();
        }
        let gap = self.gap(key, false);
        let mut chunks = self.chunks.split_off(gap.chunk + 1);
        chunks.insert(0, self.chunks[gap.chunk].split_off(gap.index));
        let len = chunks.iter().map(Vec::len).sum();
        let mut rest = Self { chunks, len };
        self.len -= len;
        self.trim(gap.chunk);
        rest.trim(0);
        rest
    }
}

// As for `BTreeMap`: a map never pins its entries.
impl<K, V> Unpin for SortedMap<K, V> {}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().zip(other).all(|(left, right)| left == right)
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self).finish()
    }
}

impl<K: Ord + Borrow<Q>, V, Q: Ord + ?Sized> Index<&Q> for SortedMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has the key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SortedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> Self::IntoIter {
        IntoIter(Entries::all(self.chunks.into_iter(), self.len))
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SortedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<K: Serialize, V: Serialize> Serialize for SortedMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self)
    }
}

impl<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Deserialize<'de> for SortedMap<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(MapVisitor(PhantomData))
    }
}

struct MapVisitor<K, V>(PhantomData<(K, V)>);

impl<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Visitor<'de> for MapVisitor<K, V> {
    type Value = SortedMap<K, V>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let mut map = SortedMap::new();
        while let Some((key, value)) = entries.next_entry()? {
            map.insert(key, value);
        }
        Ok(map)
    }
}
