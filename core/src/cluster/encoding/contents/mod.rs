//! The data of a value as serde sees it, as digests.
//!
//! Users' types need not implement `PartialEq`, so a value is compared with its decoded copy
//! through these digests. They are never stored.

mod places;

use std::cell::{Cell, RefCell};
use std::ops::Range;

use serde::de::value::Error;
use serde::ser::{self, Serialize, Serializer};
use xxhash_rust::xxh3::xxh3_64;

pub(super) use self::places::{FieldId, FieldIds, Places, places};
use self::places::{Leaf, Scalars, place};
use crate::cluster::message::catch_errors;
use crate::label::Label;

/// The nesting that fits on the stack of any thread, also in a debug build.
pub(super) const SHALLOW_DEPTH_MAX: usize = 128;
/// The maximum nesting of a value, in which each container, `Some` and variant counts.
pub(super) const DEPTH_MAX: usize = 8_192;
/// The stack for a deeper value. Only the pages that are used take memory.
const DEEP_STACK_LEN: usize = DEPTH_MAX * (16 << 10);

/// Runs serde's code for a value, which recurses as deeply as that is nested.
pub(super) fn with_stack<T>(is_deep: bool, code: impl FnOnce() -> T) -> T {
    if is_deep {
        stacker::grow(DEEP_STACK_LEN, code)
    } else {
        code()
    }
}

/// Returns the digest of a field's name.
pub(super) fn name_digest(name: &str) -> u64 {
    xxh3_64(name.as_bytes())
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Digest {
    /// Ignores the order of sequences, because serde treats a list and a hash set alike.
    values: u64,
    /// Also depends on that order, but not on the order of a map.
    order: u64,
}

/// The facts about a value that decide how it can be encoded.
#[derive(Clone, Copy, Default)]
pub(super) struct Traits {
    /// Whether a part has a readable and a compact form.
    pub(super) has_two_forms: bool,
    /// Whether it has a field, or a variant other than those of `Result`.
    pub(super) has_names: bool,
    /// Whether it needs [`with_stack`].
    pub(super) is_deep: bool,
    /// The number of values such as `Some(None)`, which MessagePack encodes like `None`.
    pub(super) nested_nulls: usize,
}

#[derive(Clone, Copy)]
pub(super) struct Contents {
    compact: Digest,
    readable: Digest,
    pub(super) traits: Traits,
}

impl Contents {
    pub(super) fn of(value: &impl Serialize) -> Result<Self, Label> {
        let walk = Walk::default();
        let shallow = walk.both_forms(value, SHALLOW_DEPTH_MAX);
        if !walk.is_too_deep.take() {
            return shallow;
        }
        walk.traits.set(Traits {
            is_deep: true,
            ..Traits::default()
        });
        with_stack(true, || walk.both_forms(value, DEPTH_MAX))
    }

    /// Returns `true` if both have the same data, in any order.
    pub(super) const fn has_values_of(&self, other: &Self) -> bool {
        self.compact.values == other.compact.values && self.readable.values == other.readable.values
    }

    /// Returns `true` if their orders differ in a way that the readable form does not show. That of
    /// a hash set differs in both forms.
    pub(super) const fn hides_order_from(&self, other: &Self) -> bool {
        self.compact.order != other.compact.order && self.readable.order == other.readable.order
    }

    /// Returns a hash of the data in any order.
    pub(super) const fn values(&self) -> u64 {
        mix(self.compact.values) ^ self.readable.values
    }

    /// Returns a hash of the data and its order.
    pub(super) fn fingerprint(&self) -> u128 {
        (u128::from(self.compact.order) << 64) | u128::from(self.readable.order)
    }
}

/// Returns a hash of a value's data in any order, or `None` if its serialization fails.
pub fn values_of(value: &impl Serialize) -> Option<u64> {
    Contents::of(value).ok().map(|contents| contents.values())
}

/// Returns the result of [`values_of`], and a hash that also covers the order.
pub(crate) fn digests_of(value: &impl Serialize) -> Option<(u64, u128)> {
    let contents = Contents::of(value).ok()?;
    Some((contents.values(), contents.fingerprint()))
}

/// The state of a walk over a whole value.
#[derive(Default)]
struct Walk<'a> {
    /// For [`places()`], the fields to ignore and the scalars so far.
    trace: Option<(&'a FieldIds, RefCell<Vec<Leaf>>)>,
    is_readable: Cell<bool>,
    is_too_deep: Cell<bool>,
    traits: Cell<Traits>,
}

impl Walk<'_> {
    fn both_forms(&self, value: &impl Serialize, room: usize) -> Result<Contents, Label> {
        let digest = |is_readable| {
            self.is_readable.set(is_readable);
            let walker = Walker { walk: self, room };
            catch_errors(|| value.serialize(walker)).map(|part| part.digest)
        };
        let compact = digest(false);
        let readable = if self.traits.get().has_two_forms {
            digest(true)
        } else {
            compact.clone()
        };
        // A type may support only one form.
        match (compact, readable) {
            (Err(problem), Err(_)) => Err(problem),
            (Err(problem), _) | (_, Err(problem)) if self.is_too_deep.get() => Err(problem),
            (compact, readable) => Ok(Contents {
                compact: compact.unwrap_or_default(),
                readable: readable.unwrap_or_default(),
                traits: self.traits.get(),
            }),
        }
    }

    #[inline]
    fn note(&self, change: impl FnOnce(&mut Traits)) {
        let mut traits = self.traits.get();
        change(&mut traits);
        self.traits.set(traits);
    }
}

/// Returns a permutation of the numbers in which each bit depends on all others.
#[inline]
pub(super) const fn mix(mut number: u64) -> u64 {
    number = (number ^ (number >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    number = (number ^ (number >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    number ^ (number >> 32)
}

/// The kinds of parts, which keep equal numbers of different types apart.
#[derive(Clone, Copy)]
#[rustfmt::skip]
enum Kind {
    I8 = 1, I16, I32, I64, I128, U8, U16, U32, U64, U128, F32, F64, Bool, Char, Bytes,
    None, Unit, Some, Sequence, Map, Tuple,
}

impl Kind {
    #[inline]
    const fn seed(self) -> u64 {
        mix(self as u64)
    }
}

#[derive(Clone, Copy)]
struct Part {
    digest: Digest,
    /// Whether it is encoded as null.
    is_null: bool,
}

type Walked = Result<Part, Error>;

impl Part {
    #[inline]
    const fn scalar(bits: u64) -> Self {
        let digest = Digest {
            values: bits,
            order: bits,
        };
        Self {
            digest,
            is_null: false,
        }
    }

    const fn null(kind: Kind) -> Self {
        Self {
            is_null: true,
            ..Self::scalar(kind.seed())
        }
    }

    /// Returns this part as the content of a field, a variant or another wrapper.
    #[inline]
    const fn under(mut self, label: u64) -> Self {
        self.digest.values = mix(self.digest.values).wrapping_add(label);
        self.digest.order = mix(self.digest.order).wrapping_add(label);
        self
    }
}

#[derive(Clone, Copy)]
struct Walker<'a> {
    walk: &'a Walk<'a>,
    /// The number of further levels that the stack has room for.
    room: usize,
}

impl<'a> Walker<'a> {
    /// Walks a part, for whose place `label` is one step.
    #[inline]
    fn part<T: Serialize + ?Sized>(self, value: &T, label: u64) -> Walked {
        let Some(room) = self.room.checked_sub(1) else {
            return Err(self.too_deep());
        };
        let first = self.leaf_count();
        let part = value.serialize(Self { room, ..self })?;
        if let Some((_, leaves)) = &self.walk.trace {
            place(&mut leaves.borrow_mut(), first, part.digest.values, label);
        }
        Ok(part)
    }

    #[inline]
    fn leaf_count(self) -> usize {
        let trace = self.walk.trace.as_ref();
        trace.map_or(0, |(_, leaves)| leaves.borrow().len())
    }

    /// Walks the content of a newtype, a variant or a `Some`.
    #[inline]
    fn wrapped<T: Serialize + ?Sized>(self, value: &T, label: u64) -> Walked {
        Ok(self.part(value, label)?.under(label))
    }

    #[cold]
    fn too_deep(self) -> Error {
        self.walk.is_too_deep.set(true);
        ser::Error::custom(format_args!("it is nested more than {DEPTH_MAX} deep"))
    }

    #[inline]
    fn variant(self, name: &str, variant: &str) -> u64 {
        self.walk
            .note(|traits| traits.has_names |= name != "Result");
        // The name of a field is combined with this by XOR, and may equal that of a variant.
        mix(mix(name_digest(name)) ^ name_digest(variant))
    }

    /// Returns a string or bytes. `exact` is their digest.
    #[inline]
    fn bytes(self, bytes: &[u8], exact: u64) -> Walked {
        if let Some((_, leaves)) = &self.walk.trace {
            let mixed = bytes.iter().map(|byte| mix(u64::from(*byte) + 1));
            let shuffled = mixed.fold(0, u64::wrapping_add);
            leaves
                .borrow_mut()
                .push(Some((0, Scalars { exact, shuffled })));
        }
        Ok(Part::scalar(exact))
    }

    #[inline]
    const fn container(self, label: u64) -> Result<Container<'a>, Error> {
        let digest = Part::scalar(label).digest;
        Ok(Container {
            walker: self,
            digest,
            label,
            key: digest,
            entries: Vec::new(),
        })
    }
}

macro_rules! scalars {
    ($($method:ident($type:ty): $kind:ident),*) => {$(
        #[inline]
        fn $method(self, value: $type) -> Walked {
            Ok(Part::scalar(const { Kind::$kind.seed() } ^ value as u64))
        }
    )*};
}

impl<'a> Serializer for Walker<'a> {
    type Ok = Part;
    type Error = Error;
    type SerializeSeq = Container<'a>;
    type SerializeTuple = Container<'a>;
    type SerializeTupleStruct = Container<'a>;
    type SerializeTupleVariant = Container<'a>;
    type SerializeMap = Container<'a>;
    type SerializeStruct = Container<'a>;
    type SerializeStructVariant = Container<'a>;

    scalars! {
        serialize_i8(i8): I8, serialize_i16(i16): I16, serialize_i32(i32): I32,
        serialize_i64(i64): I64, serialize_u8(u8): U8, serialize_u16(u16): U16,
        serialize_u32(u32): U32, serialize_u64(u64): U64, serialize_bool(bool): Bool,
        serialize_char(char): Char
    }

    fn is_human_readable(&self) -> bool {
        self.walk.note(|traits| traits.has_two_forms = true);
        self.walk.is_readable.get()
    }

    fn serialize_i128(self, value: i128) -> Walked {
        let bits = xxh3_64(&value.to_le_bytes());
        Ok(Part::scalar(Kind::I128.seed() ^ bits))
    }

    fn serialize_u128(self, value: u128) -> Walked {
        let bits = xxh3_64(&value.to_le_bytes());
        Ok(Part::scalar(Kind::U128.seed() ^ bits))
    }

    // Rust does not keep the sign and payload of a NaN through conversions, so all are equal.
    fn serialize_f32(self, value: f32) -> Walked {
        let bits = if value.is_nan() { !0 } else { value.to_bits() };
        Ok(Part::scalar(Kind::F32.seed() ^ u64::from(bits)))
    }

    fn serialize_f64(self, value: f64) -> Walked {
        let bits = if value.is_nan() { !0 } else { value.to_bits() };
        Ok(Part::scalar(Kind::F64.seed() ^ bits))
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Walked {
        // Decimal types write the sign of a zero, but do not read it, and compare both as equal.
        let is_zero = |digits: &&str| {
            digits.starts_with('0') && digits.bytes().all(|byte| b"0.".contains(&byte))
        };
        let text = text.strip_prefix('-').filter(is_zero).unwrap_or(text);
        // As the key of a map, it may be the name of a flattened field.
        self.bytes(text.as_bytes(), name_digest(text))
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Walked {
        self.bytes(bytes, Kind::Bytes.seed() ^ xxh3_64(bytes))
    }

    fn serialize_none(self) -> Walked {
        Ok(Part::null(Kind::None))
    }

    fn serialize_unit(self) -> Walked {
        Ok(Part::null(Kind::Unit))
    }

    fn serialize_unit_struct(self, name: &'static str) -> Walked {
        Ok(Part::scalar(Kind::Unit.seed()).under(name_digest(name)))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Walked {
        let part = self.wrapped(value, Kind::Some.seed())?;
        if part.is_null {
            self.walk.note(|traits| traits.nested_nulls += 1);
        }
        Ok(part)
    }

    // The names of types count, because they distinguish the variants of an untagged enum.
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Walked {
        self.wrapped(value, name_digest(name))
    }

    fn serialize_unit_variant(self, name: &str, _: u32, variant: &str) -> Walked {
        Ok(Part::scalar(self.variant(name, variant)))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &str,
        _: u32,
        variant: &str,
        value: &T,
    ) -> Walked {
        let part = self.wrapped(value, self.variant(name, variant))?;
        Ok(Part {
            is_null: false,
            ..part
        })
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Container<'a>, Error> {
        self.container(Kind::Sequence.seed())
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Container<'a>, Error> {
        self.container(Kind::Map.seed())
    }

    fn serialize_tuple(self, _: usize) -> Result<Container<'a>, Error> {
        self.container(Kind::Tuple.seed())
    }

    fn serialize_tuple_struct(self, name: &str, _: usize) -> Result<Container<'a>, Error> {
        self.container(name_digest(name))
    }

    #[inline]
    fn serialize_struct(self, name: &str, _: usize) -> Result<Container<'a>, Error> {
        self.walk.note(|traits| traits.has_names = true);
        self.container(name_digest(name))
    }

    fn serialize_tuple_variant(
        self,
        name: &str,
        _: u32,
        variant: &str,
        _: usize,
    ) -> Result<Container<'a>, Error> {
        self.container(self.variant(name, variant))
    }

    fn serialize_struct_variant(
        self,
        name: &str,
        _: u32,
        variant: &str,
        _: usize,
    ) -> Result<Container<'a>, Error> {
        self.container(self.variant(name, variant))
    }
}

struct Container<'a> {
    walker: Walker<'a>,
    digest: Digest,
    /// The step to the place of the next part. It includes the position in a tuple.
    label: u64,
    /// The key of the entry whose value is next.
    key: Digest,
    /// For [`places()`], each key with the leaves of its value.
    entries: Vec<(u64, Range<usize>)>,
}

impl Container<'_> {
    /// Adds an element of a sequence. A sum ignores order, but unlike XOR it counts duplicates.
    #[inline]
    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let Digest { values, order } = self.walker.part(value, self.label)?.digest;
        self.digest.values = self.digest.values.wrapping_add(mix(values));
        self.digest.order = mix(self.digest.order).wrapping_add(order);
        Ok(())
    }

    /// Adds a field of a tuple.
    #[inline]
    fn position<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let Digest { values, order } = self.walker.part(value, self.label)?.digest;
        self.label = self.label.wrapping_add(1);
        self.digest.values = mix(self.digest.values).wrapping_add(values);
        self.digest.order = mix(self.digest.order).wrapping_add(order);
        Ok(())
    }

    /// Adds a named field, or an entry of a map.
    #[inline]
    fn entry<T: Serialize + ?Sized>(&mut self, key: Digest, value: &T) -> Result<(), Error> {
        let first = self.walker.leaf_count();
        let value = self.walker.part(value, self.label ^ key.values)?.digest;
        if self.walker.walk.trace.is_some() {
            self.entries
                .push((key.values, first..self.walker.leaf_count()));
        }
        let add = |sum: u64, key, value: u64| sum.wrapping_add(mix(mix(key).wrapping_add(value)));
        self.digest.values = add(self.digest.values, key.values, value.values);
        self.digest.order = add(self.digest.order, key.order, value.order);
        Ok(())
    }

    #[inline]
    fn finish(self) -> Walked {
        if let Some((ignored, leaves)) = &self.walker.walk.trace {
            self.ignore_fields(ignored, &mut leaves.borrow_mut());
        }
        let part = Part {
            digest: self.digest,
            is_null: false,
        };
        Ok(part.under(0))
    }
}

macro_rules! containers {
    ($($trait:ident { $($methods:item)* })*) => {$(
        impl ser::$trait for Container<'_> {
            type Ok = Part;
            type Error = Error;

            $(#[inline] $methods)*

            #[inline]
            fn end(self) -> Walked {
                self.finish()
            }
        }
    )*};
}

containers! {
    SerializeSeq {
        fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
            self.element(value)
        }
    }
    SerializeTuple {
        fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
            self.position(value)
        }
    }
    SerializeTupleStruct {
        fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
            self.position(value)
        }
    }
    SerializeTupleVariant {
        fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
            self.position(value)
        }
    }
    SerializeMap {
        fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
            self.key = self.walker.part(key, self.label)?.digest;
            Ok(())
        }
        fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
            self.entry(self.key, value)
        }
    }
    SerializeStruct {
        fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result<(), Error> {
            self.entry(Part::scalar(name_digest(name)).digest, value)
        }
    }
    SerializeStructVariant {
        fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result<(), Error> {
            self.entry(Part::scalar(name_digest(name)).digest, value)
        }
    }
}
