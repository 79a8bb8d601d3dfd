//! Finds a stored field that a type does not know.
//!
//! Serde skips such a field, and inside flattened structs and tagged enums no deserializer can see
//! that. A field is therefore *suspect* if it is gone when the state is encoded again. An alias or
//! `skip_serializing_if` has that effect too, so the suspect's value is replaced with one that no
//! type accepts. If that changes nothing, the type has not read it.

use std::ops::Range;

use rmp::decode::{read_array_len, read_map_len, read_str_from_slice};
use serde::Deserialize as _;
use serde::de::IgnoredAny;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::Layout;
use crate::cluster::truncated;
use crate::collections::{SortedMap, SortedSet};
use crate::label::Label;

/// A MessagePack extension value.
const POISON: &[u8] = &[0xd4, 0x7f, 0];
/// The number of places at which one field of one kind of struct is tried.
const PROBES_MAX: usize = 64;
const TUPLE_LEN_MAX: u32 = 16;

/// An entry of a map whose key is a string.
struct Field<'a> {
    name: &'a str,
    value: Range<usize>,
    /// A hash of the names that lead to its map.
    parent: u64,
    /// A hash of its positions in the arrays that are short enough to be tuples.
    position: u32,
    /// A hash of all names in its map.
    siblings: u64,
    /// The first value of its map if that is a string, as the tag of an enum is.
    tag: Option<&'a str>,
}

impl Field<'_> {
    fn path(&self) -> u64 {
        xxh3_64_with_seed(self.name.as_bytes(), self.parent)
    }
}

fn string(bytes: &[u8]) -> Option<&str> {
    read_str_from_slice(bytes).ok().map(|(text, _)| text)
}

/// Collects the fields of the value at `start`, and returns its end. The depth is bounded, because
/// the bytes have been decoded or encoded before.
fn walk<'a>(
    bytes: &'a [u8],
    start: usize,
    path: u64,
    position: u32,
    fields: &mut Vec<Field<'a>>,
) -> Option<usize> {
    let mut rest = &bytes[start..];
    if let Ok(len) = read_array_len(&mut rest) {
        let first = bytes.len() - rest.len();
        return (0..len).try_fold(first, |next, index| {
            let position = if len <= TUPLE_LEN_MAX {
                position.wrapping_mul(TUPLE_LEN_MAX).wrapping_add(index)
            } else {
                position
            };
            walk(bytes, next, path, position, fields)
        });
    }
    rest = &bytes[start..];
    let Ok(len) = read_map_len(&mut rest) else {
        rest = &bytes[start..];
        IgnoredAny::deserialize(&mut rmp_serde::Deserializer::new(&mut rest)).ok()?;
        return Some(bytes.len() - rest.len());
    };
    let mut end = bytes.len() - rest.len();
    let mut entries = Vec::new();
    for _ in 0..len {
        let name = string(&bytes[end..]);
        let value = walk(bytes, end, path, position, fields)?;
        let inner = name.map_or(path, |name| xxh3_64_with_seed(name.as_bytes(), path));
        end = walk(bytes, value, inner, position, fields)?;
        entries.extend(name.map(|name| (name, value..end)));
    }
    let siblings = entries
        .iter()
        .fold(0, |all, (name, _)| all ^ xxh3_64(name.as_bytes()));
    let tag = entries
        .first()
        .and_then(|(_, value)| string(&bytes[value.start..]));
    fields.extend(entries.into_iter().map(|(name, value)| Field {
        name,
        value,
        parent: path,
        position,
        siblings,
        tag,
    }));
    Some(end)
}

fn fields_of(bytes: &[u8]) -> Result<Vec<Field<'_>>, Label> {
    let mut fields = Vec::new();
    if walk(bytes, 0, 0, 0, &mut fields) != Some(bytes.len()) {
        return Err("other bytes follow the value".into());
    }
    Ok(fields)
}

/// Compares a stored state with its encoding after it was decoded. `decodes_alike` returns whether
/// other bytes decode to the same state.
pub(super) fn compare(
    stored: &[u8],
    encoded: &[u8],
    decodes_alike: &dyn Fn(&[u8]) -> bool,
) -> Result<Layout, Label> {
    if stored == encoded {
        return Ok(Layout::Current);
    }
    let before = fields_of(stored)?;
    // For each path and each set of names, the number of fields that are gone.
    let mut paths = SortedMap::<u64, isize>::new();
    let mut sets = SortedMap::<u64, isize>::new();
    for (fields, step) in [(&before, 1), (&fields_of(encoded)?, -1)] {
        for field in fields {
            *paths.entry(field.path()).or_default() += step;
            *sets.entry(field.siblings).or_default() += step;
        }
    }
    let is_gone = |path: u64| paths.get(&path).is_some_and(|count| *count > 0);
    let mut probed = SortedMap::<_, SortedSet<_>>::new();
    // An outer field comes after those inside it, and is the better one to name.
    for field in before.iter().rev() {
        let is_under_alias = is_gone(field.parent) && sets[&field.siblings] <= 0;
        if !is_gone(field.path()) || is_under_alias {
            continue;
        }
        let places = probed.entry((field.name, field.siblings)).or_default();
        if places.len() < PROBES_MAX
            && places.insert((field.parent, field.position, field.tag))
            && decodes_alike(
                &[
                    &stored[..field.value.start],
                    POISON,
                    &stored[field.value.end..],
                ]
                .concat(),
            )
        {
            let name = truncated(field.name);
            return Err(format!(
                "the stored field {name:?} would be dropped: keep it, or raise `STATE_VERSION` and \
                 remove it in `migrate_state`"
            )
            .into());
        }
    }
    let is_same = paths.values().all(|count| *count == 0);
    Ok(if is_same {
        Layout::Current
    } else {
        Layout::Other
    })
}
