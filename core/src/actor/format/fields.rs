//! Finds a stored field that a type does not know.
//!
//! Serde skips such a field, and inside flattened structs and tagged enums no deserializer can see
//! that. A field is therefore *suspect* if it is gone when the state is encoded again. An alias or
//! `skip_serializing_if` has that effect too, so the suspect's value is replaced with one that no
//! type accepts. If that changes nothing, the type has not read it.

use std::ops::Range;

use rmp::decode::{read_array_len, read_map_len, read_str_from_slice, read_str_len};
use serde::Deserialize as _;
use serde::de::IgnoredAny;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::Layout;
use crate::cluster::truncated;
use crate::collections::{SortedMap, SortedSet};
use crate::label::Label;

/// A MessagePack extension value.
const POISON: &[u8] = &[0xd4, 0x7f, 0];
/// The number of places at which one field of one kind of struct is tried, and of further places
/// with a new tag. Without a bound, an alias in a long list would take quadratic time.
const PROBES_MAX: usize = 32;

/// The position of a value.
#[derive(Clone, Copy, Default)]
struct Place {
    /// A hash of the keys and indices that lead to it.
    path: u64,
    /// A hash of the first values of the enclosing maps that are strings, as the tag of an enum is.
    tag: u64,
}

impl Place {
    fn at(self, key: &[u8]) -> Self {
        let path = xxh3_64_with_seed(key, self.path);
        Self { path, ..self }
    }
}

/// An entry of a map whose key is a string.
struct Field<'a> {
    name: &'a str,
    value: Range<usize>,
    place: Place,
    /// The path of its map, and a hash of all names in that.
    parent: u64,
    siblings: u64,
}

/// A reader of MessagePack. The depth is bounded, because the bytes were decoded or encoded before.
struct Reader<'a> {
    bytes: &'a [u8],
    offset: usize,
    /// `None` if only the summary is needed.
    fields: Option<Vec<Field<'a>>>,
}

impl<'a> Reader<'a> {
    /// Returns the summary of a whole value, and its fields if they are requested.
    fn read(bytes: &'a [u8], collects: bool) -> Result<(u64, Vec<Field<'a>>), Label> {
        let mut reader = Self {
            bytes,
            offset: 0,
            fields: collects.then(Vec::new),
        };
        let summary = reader
            .value(Place::default())
            .filter(|_| reader.offset == bytes.len());
        let summary = summary.ok_or("other bytes follow the value")?;
        Ok((summary, reader.fields.unwrap_or_default()))
    }

    fn take<T, E>(&mut self, read: impl FnOnce(&mut &'a [u8]) -> Result<T, E>) -> Option<T> {
        let mut rest = &self.bytes[self.offset..];
        let value = read(&mut rest).ok()?;
        self.offset = self.bytes.len() - rest.len();
        Some(value)
    }

    fn peek_string(&self) -> Option<&'a str> {
        let (text, _) = read_str_from_slice(&self.bytes[self.offset..]).ok()?;
        Some(text)
    }

    /// Reads a value, and returns a hash of its structure and strings that ignores their order.
    fn value(&mut self, place: Place) -> Option<u64> {
        if let Some(text) = self.peek_string() {
            self.take(read_str_len)?;
            self.offset += text.len();
            Some(xxh3_64(text.as_bytes()))
        } else if let Some(len) = self.take(read_map_len) {
            self.map(len, place)
        } else if let Some(len) = self.take(read_array_len) {
            (0..len).try_fold(1_u64, |sum, index| {
                Some(sum.wrapping_add(self.value(place.at(&index.to_le_bytes()))?))
            })
        } else {
            self.take(|rest| IgnoredAny::deserialize(&mut rmp_serde::Deserializer::new(rest)))?;
            Some(0)
        }
    }

    fn map(&mut self, len: u32, mut place: Place) -> Option<u64> {
        let mut sum = 0_u64;
        let mut siblings = 0;
        let mut entries = Vec::new();
        for index in 0..len {
            let name = self.peek_string().filter(|_| self.fields.is_some());
            let key_start = self.offset;
            let key = self.value(place.at(&index.to_le_bytes()))?;
            let start = self.offset;
            if index == 0
                && let Some(tag) = self.peek_string()
            {
                place.tag = xxh3_64_with_seed(tag.as_bytes(), place.tag);
            }
            let inner = place.at(&self.bytes[key_start..start]);
            let value = self.value(inner)?;
            sum = sum.wrapping_add(xxh3_64_with_seed(&value.to_le_bytes(), key));
            siblings ^= key;
            entries.extend(name.map(|name| (name, start..self.offset, inner)));
        }
        if let Some(fields) = &mut self.fields {
            let parent = place.path;
            fields.extend(entries.into_iter().map(|(name, value, place)| Field {
                name,
                value,
                place,
                parent,
                siblings,
            }));
        }
        Some(xxh3_64(&sum.to_le_bytes()))
    }
}

/// Compares a stored state with its encoding after it was decoded. `decodes_alike` returns whether
/// other bytes decode to the same state.
pub(super) fn compare(
    stored: &[u8],
    encoded: &[u8],
    decodes_alike: &dyn Fn(&[u8]) -> bool,
    describe: fn(&str) -> String,
) -> Result<Layout, Label> {
    if stored == encoded || Reader::read(stored, false)?.0 == Reader::read(encoded, false)?.0 {
        return Ok(Layout::Current);
    }
    let (_, before) = Reader::read(stored, true)?;
    let (_, after) = Reader::read(encoded, true)?;
    let paths = SortedSet::from_iter(
        after
            .iter()
            .flat_map(|field| [field.parent, field.place.path]),
    );
    // For each set of names, the number of fields that are gone.
    let mut sets = SortedMap::<u64, isize>::new();
    for (fields, step) in [(&before, 1), (&after, -1)] {
        for field in fields {
            *sets.entry(field.siblings).or_default() += step;
        }
    }
    let mut probed = SortedMap::<_, (usize, SortedSet<u64>)>::new();
    // An outer field comes after those inside it, and is the better one to name.
    for field in before.iter().rev() {
        let is_under_alias = !paths.contains(&field.parent) && sets[&field.siblings] <= 0;
        if paths.contains(&field.place.path) || is_under_alias {
            continue;
        }
        let (count, tags) = probed.entry((field.name, field.siblings)).or_default();
        *count += 1;
        let has_new_tag = tags.len() < PROBES_MAX && tags.insert(field.place.tag);
        let poisoned = || {
            [
                &stored[..field.value.start],
                POISON,
                &stored[field.value.end..],
            ]
            .concat()
        };
        if (*count <= PROBES_MAX || has_new_tag) && decodes_alike(&poisoned()) {
            return Err(describe(&truncated(field.name)).into());
        }
    }
    Ok(Layout::Other)
}
