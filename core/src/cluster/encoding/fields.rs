//! Finds a stored field that a type does not know.
//!
//! Serde skips an unknown field, and inside flattened structs and tagged enums no deserializer can
//! observe that. The stored state is therefore decoded, encoded again, and compared with the
//! result:
//!
//! 1. A stored field that is missing from the new encoding is *suspect*.
//! 2. A suspect is *probed*: its value is replaced with [`POISON`], which no type accepts, and the
//!    state is decoded again. If the result is unchanged, the type never read the field.
//!
//! For example, `{"name": "a", "age": 3}` decodes to `struct User { name: String }`, which encodes
//! as `{"name": "a"}`. `age` is suspect, and poisoning it changes nothing, so it is unknown. If
//! `User` has `#[serde(alias = "age")] years: u8`, then `age` is suspect too, but poisoning it
//! makes decoding fail, so it is known. The same holds for a field with `skip_serializing_if`.
//!
//! States can be large, so they are scanned in place and compared by hash, without a value tree.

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

/// A hash of the map keys and array indices that lead from the root to a value.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct PathHash(u64);

/// A hash of the possible enum tags around a value. An internally tagged enum is encoded as a map
/// whose first value is the variant's name, so any string in that position counts as a tag.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct TagHash(u64);

/// A hash of the set of keys of a map, which identifies the kind of struct that it encodes.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct StructKind(u64);

impl StructKind {
    /// Adds a key. XOR makes the result independent of the order of the keys.
    const fn add_key(&mut self, key: StructureHash) {
        self.0 ^= key.0;
    }
}

/// A hash of the containers and strings of a value. It ignores other scalars, and the order of
/// elements and entries, because sets and maps may be encoded in any order.
#[derive(Clone, Copy, PartialEq, Eq)]
struct StructureHash(u64);

impl StructureHash {
    /// The hash of any scalar that is not a string.
    const SCALAR: Self = Self(0);
    /// The hash of an empty array, which must differ from that of a scalar.
    const EMPTY_ARRAY: Self = Self(1);

    fn string(text: &str) -> Self {
        Self(xxh3_64(text.as_bytes()))
    }

    /// Adds an element to an array. A sum ignores order, but unlike XOR it counts duplicates.
    const fn with_element(self, element: Self) -> Self {
        Self(self.0.wrapping_add(element.0))
    }
}

/// Computes the [`StructureHash`] of a map.
#[derive(Default)]
struct MapHasher {
    sum: u64,
}

impl MapHasher {
    /// Adds an entry. The key seeds the value's hash, so that each value stays bound to its key.
    fn add_entry(&mut self, key: StructureHash, value: StructureHash) {
        let entry = xxh3_64_with_seed(&value.0.to_le_bytes(), key.0);
        self.sum = self.sum.wrapping_add(entry);
    }

    fn finish(self) -> StructureHash {
        StructureHash(xxh3_64(&self.sum.to_le_bytes()))
    }
}

/// The position of a value.
#[derive(Clone, Copy, Default)]
struct Position {
    path: PathHash,
    tag: TagHash,
}

impl Position {
    /// Returns the position of the child under an encoded key or index.
    fn child(self, key: &[u8]) -> Self {
        let path = PathHash(xxh3_64_with_seed(key, self.path.0));
        Self { path, ..self }
    }

    /// Returns this position inside the enum variant named `tag`.
    fn tagged(self, tag: &str) -> Self {
        let tag = TagHash(xxh3_64_with_seed(tag.as_bytes(), self.tag.0));
        Self { tag, ..self }
    }
}

/// An entry of a map whose key is a string.
struct Field<'a> {
    name: &'a str,
    /// The byte range of the encoded value.
    value: Range<usize>,
    position: Position,
    /// The path of the enclosing map.
    parent: PathHash,
    /// The kind of the enclosing map.
    struct_kind: StructKind,
}

impl Field<'_> {
    /// Returns a copy of `state` with [`POISON`] in place of this field's value.
    fn poison(&self, state: &[u8]) -> Vec<u8> {
        [&state[..self.value.start], POISON, &state[self.value.end..]].concat()
    }
}

/// Limits the probes of one field of one kind of struct.
#[derive(Default)]
struct ProbeBudget {
    occurrences: usize,
    tags: SortedSet<TagHash>,
}

impl ProbeBudget {
    /// Counts an occurrence of the field, and returns whether to probe it: the first [`PROBES_MAX`]
    /// occurrences are probed, and so is the first one under each of that many tags.
    fn try_consume(&mut self, tag: TagHash) -> bool {
        self.occurrences += 1;
        let is_new_tag = self.tags.len() < PROBES_MAX && self.tags.insert(tag);
        self.occurrences <= PROBES_MAX || is_new_tag
    }
}

/// A position in MessagePack bytes.
struct Cursor<'a> {
    bytes: &'a [u8],
    offset: usize,
}

/// The start of a MessagePack value. The contents of a container follow it.
enum Token<'a> {
    String(&'a str),
    Map { len: u32 },
    Array { len: u32 },
    Scalar,
}

impl<'a> Cursor<'a> {
    /// Applies `read` to a value that must span all of `bytes`.
    fn read_all<T>(bytes: &'a [u8], read: impl FnOnce(&mut Self) -> Option<T>) -> Result<T, Label> {
        let mut cursor = Self { bytes, offset: 0 };
        match read(&mut cursor) {
            Some(value) if cursor.offset == bytes.len() => Ok(value),
            Some(_) | None => Err("other bytes follow the value".into()),
        }
    }

    /// Applies `read` to the remaining bytes, and advances only if it succeeds.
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

    fn next_token(&mut self) -> Option<Token<'a>> {
        if let Some(text) = self.peek_string() {
            self.take(read_str_len)?;
            self.offset += text.len();
            Some(Token::String(text))
        } else if let Some(len) = self.take(read_map_len) {
            Some(Token::Map { len })
        } else if let Some(len) = self.take(read_array_len) {
            Some(Token::Array { len })
        } else {
            self.take(|rest| IgnoredAny::deserialize(&mut rmp_serde::Deserializer::new(rest)))?;
            Some(Token::Scalar)
        }
    }

    /// Reads a value and returns its hash. The recursion is bounded, because the bytes were decoded
    /// or encoded before.
    fn hash_value(&mut self) -> Option<StructureHash> {
        match self.next_token()? {
            Token::String(text) => Some(StructureHash::string(text)),
            Token::Scalar => Some(StructureHash::SCALAR),
            Token::Array { len } => {
                let mut hash = StructureHash::EMPTY_ARRAY;
                for _ in 0..len {
                    hash = hash.with_element(self.hash_value()?);
                }
                Some(hash)
            }
            Token::Map { len } => {
                let mut hasher = MapHasher::default();
                for _ in 0..len {
                    let key = self.hash_value()?;
                    let value = self.hash_value()?;
                    hasher.add_entry(key, value);
                }
                Some(hasher.finish())
            }
        }
    }

    /// Returns the hash of the next value without advancing.
    fn peek_hash(&self) -> Option<StructureHash> {
        Self { ..*self }.hash_value()
    }

    /// Reads a value and appends its fields at any depth. An outer field follows those inside it.
    fn collect_fields(&mut self, position: Position, fields: &mut Vec<Field<'a>>) -> Option<()> {
        match self.next_token()? {
            Token::String(_) | Token::Scalar => {}
            Token::Array { len } => {
                for index in 0..len {
                    self.collect_fields(position.child(&index.to_le_bytes()), fields)?;
                }
            }
            Token::Map { len } => self.collect_map_fields(len, position, fields)?,
        }
        Some(())
    }

    fn collect_map_fields(
        &mut self,
        len: u32,
        mut map: Position,
        fields: &mut Vec<Field<'a>>,
    ) -> Option<()> {
        let mut struct_kind = StructKind::default();
        let mut named_entries = Vec::new();
        for index in 0..len {
            let name = self.peek_string();
            struct_kind.add_key(self.peek_hash()?);
            // A key can itself be a struct.
            let key_start = self.offset;
            self.collect_fields(map.child(&index.to_le_bytes()), fields)?;
            let value_start = self.offset;
            if index == 0
                && let Some(tag) = self.peek_string()
            {
                map = map.tagged(tag);
            }
            let position = map.child(&self.bytes[key_start..value_start]);
            self.collect_fields(position, fields)?;
            if let Some(name) = name {
                named_entries.push((name, value_start..self.offset, position));
            }
        }
        // The kind of struct is known only after the last key.
        for (name, value, position) in named_entries {
            fields.push(Field {
                name,
                value,
                position,
                parent: map.path,
                struct_kind,
            });
        }
        Some(())
    }
}

fn structure_hash(bytes: &[u8]) -> Result<StructureHash, Label> {
    Cursor::read_all(bytes, Cursor::hash_value)
}

fn all_fields(bytes: &[u8]) -> Result<Vec<Field<'_>>, Label> {
    let mut fields = Vec::new();
    Cursor::read_all(bytes, |cursor| {
        cursor.collect_fields(Position::default(), &mut fields)
    })?;
    Ok(fields)
}

/// Returns the number of fields that each kind of struct has lost, which is negative for a gain.
fn lost_field_counts(before: &[Field<'_>], after: &[Field<'_>]) -> SortedMap<StructKind, isize> {
    let mut lost = SortedMap::<StructKind, isize>::new();
    for field in before {
        *lost.entry(field.struct_kind).or_default() += 1;
    }
    for field in after {
        *lost.entry(field.struct_kind).or_default() -= 1;
    }
    lost
}

/// Compares a stored state with its encoding after it was decoded. `decodes_alike` returns whether
/// other bytes decode to the same state.
///
/// Returns [`Layout::Current`] if both have the same structure, and [`Layout::Other`] if they
/// differ but no unknown field was found. A suspect whose [`ProbeBudget`] is spent counts as known.
///
/// # Errors
///
/// Fails if a field is unknown, with the message that `describe` builds from its name, or if either
/// input is not exactly one MessagePack value.
pub(crate) fn compare(
    stored: &[u8],
    encoded: &[u8],
    decodes_alike: &dyn Fn(&[u8]) -> bool,
    describe: fn(&str) -> String,
) -> Result<Layout, Label> {
    if stored == encoded || structure_hash(stored)? == structure_hash(encoded)? {
        return Ok(Layout::Current);
    }
    let before = all_fields(stored)?;
    let after = all_fields(encoded)?;
    let kept_paths = SortedSet::from_iter(
        after
            .iter()
            .flat_map(|field| [field.parent, field.position.path]),
    );
    let lost = lost_field_counts(&before, &after);
    // Renaming a field through an alias changes the path of everything inside it. Those inner
    // fields are not suspect, as long as structs of their kind have lost no field overall.
    let is_under_alias =
        |field: &Field<'_>| !kept_paths.contains(&field.parent) && lost[&field.struct_kind] <= 0;
    let mut budgets = SortedMap::<_, ProbeBudget>::new();
    // Visit outer fields first, so that the error names the outermost unknown field.
    for field in before.iter().rev() {
        if kept_paths.contains(&field.position.path) || is_under_alias(field) {
            continue;
        }
        let budget = budgets.entry((field.name, field.struct_kind)).or_default();
        if budget.try_consume(field.position.tag) && decodes_alike(&field.poison(stored)) {
            return Err(describe(&truncated(field.name)).into());
        }
    }
    Ok(Layout::Other)
}
