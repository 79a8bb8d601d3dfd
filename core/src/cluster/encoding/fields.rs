//! Compares stored MessagePack with the encoding of the value that it has decoded to.
//!
//! Serde skips an unknown field, and inside flattened structs and tagged enums no deserializer can
//! observe that. Such a field is therefore found in two steps:
//!
//! 1. A stored field that is missing from the new encoding is *suspect*.
//! 2. A suspect is *probed*: it is changed, and the bytes are decoded again. If the result is the
//!    same, the type never read the field.
//!
//! For example, `{"name": "a", "age": 3}` decodes to `struct User { name: String }`, which encodes
//! as `{"name": "a"}`. `age` is suspect, and changing it has no effect, so it is dropped. If `User`
//! has `#[serde(alias = "age")] years: u8`, then `age` is suspect too, but its probe shows that it is
//! read. The same holds for a field with `skip_serializing_if`.
//!
//! A field that is in both encodings but is never read has `skip_deserializing`. The program does
//! not expect its value back, so that is left out of the comparison.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::contents::FieldIds;
use super::scan::{self, Field, Order, PATH_VIEW, TAG_VIEW, VIEWS};
use crate::cluster::message::truncated;
use crate::label::Label;

/// A MessagePack extension value, which no ordinary type accepts.
const POISON: &[u8] = &[0xd4, 0x7f, 0];
/// A string that is neither a name nor a value of any state.
const SENTINEL_TEXT: &[u8] = b"\xa4\0\x7f?\0";
/// A float that is no value of any state.
const SENTINEL_NUMBER: &[u8] = &[0xcb, 0xc0, 0x93, 0x4a, 0x45, 0x6d, 0x5c, 0xfa, 0xad];
/// The limit of a [`FieldBudget`]. Without one, an alias in a long list would take quadratic time.
const PROBES_MAX: usize = 32;
/// The number of different names that are probed. More are the converted keys of a map.
const NAMES_MAX: usize = 128;
/// The number of different fields inside aliases that are probed although they are not suspect.
const SAMPLES_MAX: usize = 128;
/// The maximum number of fields that are only written, each counted once for each kind of struct.
const UNREAD_MAX: usize = 256;
/// The number of bytes after which [`are_read`] stops probing further places of one field.
const PROBED_LEN_MAX: usize = 64 << 10;

/// A stored value, compared with what this node would store after it has decoded that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    Current,
    /// The same, except for the order of a sequence or a value that serializes differently each
    /// time. That is normal for a hash set or a nonce, but may also hide a conversion.
    Similar,
    /// Without field names, but with a digest of its type.
    Positional,
    /// Without either.
    Legacy,
    /// Other fields or values, or another state version.
    Other,
}

pub(crate) struct Comparison {
    pub(crate) layout: Layout,
    /// The name of the outermost stored field that the type lacks.
    pub(crate) dropped: Option<Label>,
    /// The fields that differ because the type only writes them.
    pub(super) unread: FieldIds,
}

impl Comparison {
    pub(super) const SAME: Self = Self {
        layout: Layout::Current,
        dropped: None,
        unread: FieldIds::new(),
    };
}

/// Limits the probes of one field of one kind of struct.
#[derive(Default)]
struct FieldBudget {
    occurrences: usize,
    tags: BTreeSet<u64>,
}

impl FieldBudget {
    /// Counts an occurrence of the field, and returns whether to probe it: the first [`PROBES_MAX`]
    /// occurrences are probed, and so is the first one under each of that many tags.
    fn try_consume(&mut self, tag: u64) -> bool {
        self.occurrences += 1;
        let is_new_tag = self.tags.len() < PROBES_MAX && self.tags.insert(tag);
        self.occurrences <= PROBES_MAX || is_new_tag
    }
}

/// Limits the probes of one comparison.
#[derive(Default)]
struct ProbeBudget<'a> {
    /// The key is the view, the name, the kind of struct, and whether the value is lost.
    fields: BTreeMap<(usize, &'a str, u64, bool), FieldBudget>,
    samples: BTreeSet<(u64, u64)>,
    /// The probed names, by whether their value is lost.
    names: BTreeMap<bool, BTreeSet<&'a str>>,
}

impl<'a> ProbeBudget<'a> {
    /// Counts a stored field, and returns whether to probe it.
    fn try_consume(&mut self, field: &Field<'a>, suspects: &Suspects) -> bool {
        // An alias keeps its value, so many aliases cannot use up the budget of a lost one.
        let is_value_lost = suspects.lost_values.contains(&field.digest);
        let mut views = (0..VIEWS).filter(|view| suspects.contains(field, *view));
        let mut is_probed = views.any(|view| {
            let key = (view, field.name, field.struct_kind, is_value_lost);
            self.fields.entry(key).or_default().try_consume(field.tag)
        });
        // An alias changes the address of everything inside it. Those inner fields are only
        // sampled, as long as structs of their kind have lost no field overall.
        let is_orphan = !suspects.keeps_parent(field, PATH_VIEW);
        if !is_probed && is_orphan && self.samples.len() < SAMPLES_MAX {
            let sample = (field.address[TAG_VIEW], field.struct_kind);
            is_probed = self.samples.insert(sample);
        }
        let names = self.names.entry(is_value_lost).or_default();
        if is_probed && names.len() < NAMES_MAX {
            names.insert(field.name);
        }
        is_probed && names.contains(field.name)
    }
}

/// The stored fields that are missing from the new encoding.
struct Suspects {
    /// For each view, the addresses of the new encoding's fields and of their parents.
    kept: [BTreeSet<u64>; VIEWS],
    /// For each view, the addresses that fewer of its fields have.
    lost: [BTreeSet<u64>; VIEWS],
    lost_kinds: BTreeSet<u64>,
    lost_values: BTreeSet<u64>,
}

impl Suspects {
    fn new<'a>(before: &[Field<'a>], after: &[Field<'a>]) -> Self {
        Self {
            kept: std::array::from_fn(|view| {
                let addresses = |field: &Field<'_>| [field.parent[view], field.address[view]];
                after.iter().flat_map(addresses).collect()
            }),
            lost: std::array::from_fn(|view| lost(before, after, |field| field.address[view])),
            lost_kinds: lost(before, after, |field| field.struct_kind),
            lost_values: lost(before, after, |field| field.digest),
        }
    }

    fn keeps_parent(&self, field: &Field<'_>, view: usize) -> bool {
        self.kept[view].contains(&field.parent[view])
    }

    fn contains(&self, field: &Field<'_>, view: usize) -> bool {
        let is_kind_lost = || view == PATH_VIEW && self.lost_kinds.contains(&field.struct_kind);
        self.lost[view].contains(&field.address[view])
            && (self.keeps_parent(field, view) || is_kind_lost())
    }
}

struct Prober<'a> {
    stored: &'a [u8],
    /// Returns whether other bytes decode to the same value.
    decodes_equal: &'a dyn Fn(&[u8]) -> bool,
}

impl Prober<'_> {
    fn is_unread(&self, field: &Field<'_>) -> bool {
        let stored = self.stored;
        let name = &stored[field.start..field.value.start];
        let is_ignored = |name: &[u8], value: &[u8]| {
            let entry = field.start..field.value.end;
            (self.decodes_equal)(&splice(stored, entry, &[name, value].concat()))
        };
        // A type that first decodes a `serde_json::Value` rejects the poison under any name. It has
        // read the field only if ordinary changes have an effect.
        let ignores_name = || is_ignored(SENTINEL_TEXT, &stored[field.value.clone()]);
        let is_buffered = || !is_ignored(SENTINEL_TEXT, POISON);
        let ignores_value = || is_ignored(name, SENTINEL_TEXT) && is_ignored(name, SENTINEL_NUMBER);
        is_ignored(name, POISON) || (ignores_name() && is_buffered() && ignores_value())
    }

    /// Returns the outermost field that is missing from `after` and is never read. A suspect whose
    /// [`ProbeBudget`] is spent counts as read.
    fn dropped<'a, 'b>(
        &self,
        before: &'a [Field<'b>],
        after: &[Field<'b>],
    ) -> Option<&'a Field<'b>> {
        let suspects = Suspects::new(before, after);
        let mut budget = ProbeBudget::default();
        let outermost_first = before.iter().rev();
        let mut probed = outermost_first.filter(|field| budget.try_consume(field, &suspects));
        probed.find(|field| self.is_unread(field))
    }
}

fn splice(bytes: &[u8], range: Range<usize>, replacement: &[u8]) -> Vec<u8> {
    [&bytes[..range.start], replacement, &bytes[range.end..]].concat()
}

/// Returns `true` if MessagePack decodes, and its type reads each field that has one of `names`.
pub(super) fn are_read(named: &[u8], names: &[&str], decodes: &dyn Fn(&[u8]) -> bool) -> bool {
    let mut probed = BTreeMap::<_, BTreeSet<u64>>::new();
    let mut try_consume = |field: &Field<'_>| {
        let places = probed.entry(field.id()).or_default();
        places.len() * named.len() < PROBED_LEN_MAX && places.insert(field.place())
    };
    let is_read = |field: &Field<'_>| !decodes(&splice(named, field.value.clone(), POISON));
    decodes(named)
        && scan::fields(named, &FieldIds::new()).is_ok_and(|all| {
            let listed = all.iter().filter(|field| names.contains(&field.name));
            listed.filter(|field| try_consume(field)).all(is_read)
        })
}

/// Returns the keys that fewer fields have afterwards.
fn lost<'a, K: Ord>(
    before: &[Field<'a>],
    after: &[Field<'a>],
    key: impl Fn(&Field<'a>) -> K,
) -> BTreeSet<K> {
    let mut counts = BTreeMap::<K, isize>::new();
    for field in before {
        *counts.entry(key(field)).or_default() += 1;
    }
    for field in after {
        *counts.entry(key(field)).or_default() -= 1;
    }
    let lost = counts.into_iter().filter(|(_, count)| *count > 0);
    lost.map(|(key, _)| key).collect()
}

/// Returns the first innermost field that both have with different values.
fn changed<'a, 'b>(before: &'a [Field<'b>], after: &[Field<'b>]) -> Option<&'a Field<'b>> {
    let key = |field: &Field<'_>| (field.place(), field.digest);
    let lost_values = lost(before, after, key);
    let lost_places = lost(before, after, Field::place);
    let mut fields = before.iter();
    fields.find(|field| lost_values.contains(&key(field)) && !lost_places.contains(&field.place()))
}

/// Returns the name of a field whose value differs, apart from `ignored` ones.
pub(super) fn first_change(before: &[u8], after: &[u8], ignored: &FieldIds) -> Option<Label> {
    let before = scan::fields(before, ignored).ok()?;
    let after = scan::fields(after, ignored).ok()?;
    Some(truncated(changed(&before, &after)?.name))
}

/// Returns `true` if two encodings of one value differ, and do so in every field in which the stored
/// bytes differ from them.
pub(super) fn is_encoding_noise(
    stored: &[u8],
    [first, second]: [&[u8]; 2],
    ignored: &FieldIds,
) -> Result<bool, Label> {
    let digest = |bytes| scan::digest(bytes, Order::Ignored, ignored);
    if first == second || digest(first)? == digest(second)? {
        return Ok(false);
    }
    let own = scan::fields(first, ignored)?;
    let differing = |bytes| -> Result<BTreeSet<u64>, Label> {
        let other = scan::fields(bytes, ignored)?;
        let key = |field: &Field<'_>| (field.place(), field.digest);
        let both = lost(&own, &other, key)
            .into_iter()
            .chain(lost(&other, &own, key));
        Ok(both.map(|(place, _)| place).collect())
    };
    Ok(differing(stored)?.is_subset(&differing(second)?))
}

/// Compares stored bytes with their encoding after they were decoded. `decodes_equal` returns
/// whether other bytes decode to the same value.
///
/// # Errors
///
/// Fails if either input is not exactly one MessagePack value.
pub(super) fn compare(
    stored: &[u8],
    encoded: &[u8],
    decodes_equal: &dyn Fn(&[u8]) -> bool,
) -> Result<Comparison, Label> {
    let prober = Prober {
        stored,
        decodes_equal,
    };
    let mut result = Comparison::SAME;
    // Each round excludes one field that is only written, until no other difference remains.
    while result.unread.len() < UNREAD_MAX {
        let unread = &result.unread;
        let are_equal = |order| -> Result<bool, Label> {
            Ok(scan::digest(stored, order, unread)? == scan::digest(encoded, order, unread)?)
        };
        if are_equal(Order::Ignored)? {
            if !are_equal(Order::OfArrays)? {
                result.layout = Layout::Similar;
            }
            return Ok(result);
        }
        let before = scan::fields(stored, unread)?;
        let after = scan::fields(encoded, unread)?;
        let dropped = prober.dropped(&before, &after);
        let Some(inner) = dropped.or_else(|| changed(&before, &after)) else {
            break;
        };
        // The outermost field that is only written explains all differences inside it.
        let explains = |outer: &&Field<'_>| {
            outer.value.contains(&inner.start) || dropped.is_none() && outer.start == inner.start
        };
        let mut around = before.iter().rev().filter(explains);
        let Some(field) = around.find(|field| prober.is_unread(field)) else {
            result.dropped = dropped.map(|field| truncated(field.name));
            break;
        };
        result.unread.insert(field.id());
    }
    result.layout = Layout::Other;
    Ok(result)
}
