//! The digests and the fields of MessagePack. A value can be large, so no tree is built.
//!
//! The recursion is bounded, because the bytes were decoded or encoded before.

use std::ops::Range;

use rmp::decode::{read_array_len, read_map_len, read_str_from_slice, read_str_len};
use serde::Deserialize as _;
use serde::de::IgnoredAny;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::contents::{FieldId, FieldIds, name_digest};
use crate::label::Label;

/// The number of ways in which an [`Address`] identifies a value.
pub(super) const VIEWS: usize = 3;
pub(super) const PATH_VIEW: usize = 0;
pub(super) const TAG_VIEW: usize = 1;

/// Hashes of the way to a value. No single one identifies it in two encodings, because a set may
/// have another order, and an enum may have no tag:
///
/// 0. The keys and the indices from the root.
/// 1. The keys from the root, and the nearest possible tag. An internally tagged enum is a map whose
///    first value is the variant's name, so any string in that position counts as a tag.
/// 2. The keys from the root.
type Address = [u64; VIEWS];

/// The order on which a digest depends. That of a map never counts.
#[derive(Clone, Copy)]
pub(super) enum Order {
    Ignored,
    OfArrays,
}

/// An entry of a map whose key is a string.
pub(super) struct Field<'a> {
    pub(super) name: &'a str,
    /// The offset of the encoded name.
    pub(super) start: usize,
    /// The byte range of the encoded value.
    pub(super) value: Range<usize>,
    /// The digest of the value, in any order.
    pub(super) digest: u64,
    pub(super) address: Address,
    /// The address of the enclosing map.
    pub(super) parent: Address,
    /// A hash of the nearest possible tag.
    pub(super) tag: u64,
    /// A hash of the keys of the enclosing map, which identifies the kind of struct.
    pub(super) struct_kind: u64,
}

impl Field<'_> {
    pub(super) fn id(&self) -> FieldId {
        FieldId::new(self.struct_kind, name_digest(self.name))
    }

    /// Returns a hash that the same field has in each element of a sequence.
    pub(super) const fn place(&self) -> u64 {
        self.address[2]
    }
}

/// Returns the digest of a value without the `ignored` fields.
pub(super) fn digest(bytes: &[u8], order: Order, ignored: &FieldIds) -> Result<u64, Label> {
    let fields = (!ignored.is_empty()).then(Vec::new);
    Scanner::new(bytes, order, ignored, fields).read_all()
}

/// Returns the fields at any depth, except `ignored` ones and their contents. An outer field follows
/// those inside it.
pub(super) fn fields<'a>(bytes: &'a [u8], ignored: &FieldIds) -> Result<Vec<Field<'a>>, Label> {
    let mut scanner = Scanner::new(bytes, Order::Ignored, ignored, Some(Vec::new()));
    scanner.read_all()?;
    let mut fields = scanner.fields.unwrap_or_default();
    let mut is_ignored = vec![false; bytes.len()];
    for field in fields.iter().filter(|field| ignored.contains(&field.id())) {
        is_ignored[field.start..field.value.end].fill(true);
    }
    fields.retain(|field| !is_ignored[field.start]);
    Ok(fields)
}

fn combine(outer: u64, inner: u64) -> u64 {
    xxh3_64_with_seed(&inner.to_le_bytes(), outer)
}

struct Scanner<'a, 'b> {
    bytes: &'a [u8],
    offset: usize,
    order: Order,
    ignored: &'b FieldIds,
    /// The fields so far, if they are wanted.
    fields: Option<Vec<Field<'a>>>,
}

impl<'a, 'b> Scanner<'a, 'b> {
    const fn new(
        bytes: &'a [u8],
        order: Order,
        ignored: &'b FieldIds,
        fields: Option<Vec<Field<'a>>>,
    ) -> Self {
        Self {
            bytes,
            offset: 0,
            order,
            ignored,
            fields,
        }
    }

    fn read_all(&mut self) -> Result<u64, Label> {
        let digest = self.value(Way::default());
        let digest = digest.filter(|_| self.offset == self.bytes.len());
        digest.ok_or_else(|| "other bytes follow the value".into())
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

    /// Reads a value and returns its digest.
    fn value(&mut self, way: Way) -> Option<u64> {
        let start = self.offset;
        if let Some(text) = self.peek_string() {
            self.take(read_str_len)?;
            self.offset += text.len();
            Some(name_digest(text))
        } else if let Some(len) = self.take(read_map_len) {
            self.map(len, way)
        } else if let Some(len) = self.take(read_array_len) {
            let mut digest = 0_u64;
            for index in 0..len {
                let element = self.value(indexed(way, index))?;
                digest = match self.order {
                    // Unlike XOR, a sum counts duplicates.
                    Order::Ignored => digest.wrapping_add(element),
                    Order::OfArrays => combine(digest, element),
                };
            }
            Some(combine(1, digest))
        } else {
            self.take(|rest| IgnoredAny::deserialize(&mut rmp_serde::Deserializer::new(rest)))?;
            Some(xxh3_64_with_seed(&self.bytes[start..self.offset], 2))
        }
    }

    fn map(&mut self, len: u32, [path, mut tag, keys]: Way) -> Option<u64> {
        let (mut sum, mut struct_kind) = (0_u64, 0_u64);
        let mut own = Vec::new();
        for index in 0..len {
            let (start, name) = (self.offset, self.peek_string());
            // A key can itself be a struct.
            let key = self.value(indexed([path, tag, keys], index))?;
            if index == 0 {
                tag = self.peek_string().map_or(tag, name_digest);
            }
            let value_start = self.offset;
            let digest = self.value([combine(path, key), tag, combine(keys, key)])?;
            sum = sum.wrapping_add(combine(key, digest));
            struct_kind = struct_kind.wrapping_add(key);
            if let (Some(name), Some(_)) = (name, &self.fields) {
                let parent = [path, combine(keys, tag), keys];
                own.push(Field {
                    name,
                    start,
                    value: value_start..self.offset,
                    digest,
                    address: parent.map(|hash| combine(hash, key)),
                    parent,
                    tag,
                    struct_kind: 0,
                });
            }
        }
        // The kind of struct is known only after the last key.
        for field in &mut own {
            field.struct_kind = struct_kind;
            if self.ignored.contains(&field.id()) {
                sum = sum.wrapping_sub(combine(name_digest(field.name), field.digest));
            }
        }
        self.fields.iter_mut().for_each(|all| all.append(&mut own));
        Some(combine(3, sum))
    }
}

/// The hashes of the keys and indices from the root, of the nearest tag, and of the keys alone.
type Way = [u64; 3];

fn indexed([path, tag, keys]: Way, index: u32) -> Way {
    [combine(path, index.into()), tag, combine(keys, 0)]
}
