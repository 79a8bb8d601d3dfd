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
/// The limit of a [`ProbeBudget`]. Without one, an alias in a long list would take quadratic time.
const PROBES_MAX: usize = 32;

/// The position of a value.
#[derive(Clone, Copy, Default)]
struct Place {
    /// A hash of the keys and indices that lead to it.
    path: u64,
    /// A hash of the possible enum tags around it. A map's first value counts as a tag if it is a
    /// string.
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
    /// The [`Place::path`] of the enclosing map.
    parent: u64,
    /// A hash of all keys of the enclosing map, which identifies the kind of struct.
    field_names_hash: u64,
}

/// The probes of one field of one kind of struct. A probe decodes the state with [`POISON`] in
/// place of the field's value.
#[derive(Default)]
struct ProbeBudget {
    occurrences: usize,
    tags: SortedSet<u64>,
}

impl ProbeBudget {
    /// Counts an occurrence of the field, and returns whether to probe it: the first [`PROBES_MAX`]
    /// occurrences are probed, and so is the first one under each of that many tags.
    fn allows(&mut self, tag: u64) -> bool {
        self.occurrences += 1;
        let is_new_tag = self.tags.len() < PROBES_MAX && self.tags.insert(tag);
        self.occurrences <= PROBES_MAX || is_new_tag
    }
}

/// A reader of MessagePack. The depth is bounded, because the bytes were decoded or encoded before.
struct Reader<'a> {
    bytes: &'a [u8],
    offset: usize,
    /// `None` if only the structure hash is needed.
    fields: Option<Vec<Field<'a>>>,
}

impl<'a> Reader<'a> {
    /// Returns a hash of the structure and the strings of a value, which ignores their order.
    fn structure_hash(bytes: &'a [u8]) -> Result<u64, Label> {
        Self::new(bytes, None).read_to_end()
    }

    /// Returns the fields of a value at any depth. An outer field follows those inside it.
    fn fields(bytes: &'a [u8]) -> Result<Vec<Field<'a>>, Label> {
        let mut reader = Self::new(bytes, Some(Vec::new()));
        reader.read_to_end()?;
        Ok(reader.fields.unwrap_or_default())
    }

    const fn new(bytes: &'a [u8], fields: Option<Vec<Field<'a>>>) -> Self {
        Self {
            bytes,
            offset: 0,
            fields,
        }
    }

    /// Reads a value that must span all bytes, and returns its structure hash.
    fn read_to_end(&mut self) -> Result<u64, Label> {
        match self.value(Place::default()) {
            Some(hash) if self.offset == self.bytes.len() => Ok(hash),
            Some(_) | None => Err("other bytes follow the value".into()),
        }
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

    /// Reads a value, and returns its [structure hash](Self::structure_hash).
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
        let mut field_names_hash = 0;
        let mut entries = Vec::new();
        for index in 0..len {
            let name = if self.fields.is_some() {
                self.peek_string()
            } else {
                None
            };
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
            field_names_hash ^= key;
            entries.extend(name.map(|name| (name, start..self.offset, inner)));
        }
        if let Some(fields) = &mut self.fields {
            let parent = place.path;
            fields.extend(entries.into_iter().map(|(name, value, place)| Field {
                name,
                value,
                place,
                parent,
                field_names_hash,
            }));
        }
        Some(xxh3_64(&sum.to_le_bytes()))
    }
}

/// Returns the number of fields that each kind of struct has lost, which is negative for a gain.
fn lost_field_counts(before: &[Field<'_>], after: &[Field<'_>]) -> SortedMap<u64, isize> {
    let mut lost = SortedMap::<u64, isize>::new();
    for field in before {
        *lost.entry(field.field_names_hash).or_default() += 1;
    }
    for field in after {
        *lost.entry(field.field_names_hash).or_default() -= 1;
    }
    lost
}

/// Compares a stored state with its encoding after it was decoded. `decodes_alike` returns whether
/// other bytes decode to the same state.
pub(super) fn compare(
    stored: &[u8],
    encoded: &[u8],
    decodes_alike: &dyn Fn(&[u8]) -> bool,
    describe: fn(&str) -> String,
) -> Result<Layout, Label> {
    if stored == encoded || Reader::structure_hash(stored)? == Reader::structure_hash(encoded)? {
        return Ok(Layout::Current);
    }
    let before = Reader::fields(stored)?;
    let after = Reader::fields(encoded)?;
    let paths = SortedSet::from_iter(
        after
            .iter()
            .flat_map(|field| [field.parent, field.place.path]),
    );
    let lost = lost_field_counts(&before, &after);
    // If a map has moved and no struct of its kind has lost a field, an enclosing key is an alias.
    let is_under_alias =
        |field: &Field<'_>| !paths.contains(&field.parent) && lost[&field.field_names_hash] <= 0;
    let mut budgets = SortedMap::<_, ProbeBudget>::new();
    // An outer field comes after those inside it, and is the better one to name.
    for field in before.iter().rev() {
        if paths.contains(&field.place.path) || is_under_alias(field) {
            continue;
        }
        let budget = budgets
            .entry((field.name, field.field_names_hash))
            .or_default();
        let poisoned = || {
            [
                &stored[..field.value.start],
                POISON,
                &stored[field.value.end..],
            ]
            .concat()
        };
        if budget.allows(field.place.tag) && decodes_alike(&poisoned()) {
            return Err(describe(&truncated(field.name)).into());
        }
    }
    Ok(Layout::Other)
}
