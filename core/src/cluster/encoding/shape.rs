//! The structure of a value as serde sees it, without its data.
//!
//! It identifies the type of a value that is encoded by position. The order of elements is ignored,
//! because that of a hash map differs between copies.
//!
//! The sender and the receiver walk every message. The methods are therefore inlined into the
//! type's `Serialize`, where its names are constants.

use std::any::type_name;
use std::collections::BTreeSet;

use serde::de::value::Error;
use serde::ser::{self, Serialize, Serializer};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::order::{Elements, Orders};
use crate::cluster::message::catch_errors;
use crate::cluster::stack_guard::{RESERVE_LEN, UNCHECKED_LEN, stack_address};
use crate::label::Label;

/// The size of each further stack segment for a deeply nested value.
const SEGMENT_LEN: usize = 1 << 20;

#[derive(Default)]
pub(crate) struct Shape {
    /// A hash of the names, positions and types of all parts. It is part of a stored format.
    pub(crate) digest: u64,
    /// A field that `skip_serializing_if` has omitted.
    pub(crate) skipped: Option<&'static str>,
    /// The order of the types in each kind of tuple.
    pub(crate) orders: Orders,
    /// The names of the variants, each with whether it has data. `None` for a message.
    variants: Option<BTreeSet<(&'static str, bool)>>,
    /// The address of the stack at the start of the walk.
    stack_start: usize,
}

impl Shape {
    pub(crate) fn of(value: &impl Serialize) -> Result<Self, Label> {
        Self::walk(value, Some(BTreeSet::new()))
    }

    /// Like [`of`](Self::of), but faster, because it omits the variants.
    pub(crate) fn of_message(value: &impl Serialize) -> Result<Self, Label> {
        Self::walk(value, None)
    }

    fn walk(
        value: &impl Serialize,
        variants: Option<BTreeSet<(&'static str, bool)>>,
    ) -> Result<Self, Label> {
        let mut shape = Self {
            variants,
            stack_start: stack_address(),
            ..Self::default()
        };
        catch_errors(|| {
            value.serialize(Walker {
                shape: &mut shape,
                path: 0,
                field: "",
            })
        })?;
        Ok(shape)
    }

    /// Returns whether each of its variants that `other` lacks has data.
    pub(crate) fn other_variants(&self, other: &Self) -> impl Iterator<Item = bool> {
        let is_shared = |variant| other.variants.iter().any(|all| all.contains(variant));
        let others = self.variants.iter().flatten();
        let others = others.filter(move |variant| !is_shared(*variant));
        others.map(|(_, has_data)| *has_data)
    }
}

struct Walker<'a> {
    shape: &'a mut Shape,
    /// A hash of the way to the current part.
    path: u64,
    /// The name of the innermost field or variant on that way.
    field: &'static str,
}

/// The name of a part's type. It is empty for a type such as a number. An option or a collection has
/// the name of its contents, and so none while it is empty.
type TypeName = Option<&'static str>;

type Walked = Result<TypeName, Error>;

const UNNAMED: Walked = Ok(Some(""));

/// The walk over a value that has several parts.
struct Parts<'a> {
    walker: Walker<'a>,
    own_name: TypeName,
    /// The greatest name among the parts, which is the same for each order of a hash map.
    inner_name: TypeName,
    /// Stays empty unless the value is a tuple.
    elements: Elements,
}

impl Parts<'_> {
    fn item<T: Serialize + ?Sized>(&mut self, value: &T) -> Walked {
        let name = self.walker.part(value)?;
        self.inner_name = self.inner_name.max(name);
        Ok(name)
    }

    #[inline]
    fn finish(self) -> Walked {
        if let Some(order) = self.elements.order(self.walker.field) {
            self.walker.shape.orders.insert(order);
        }
        Ok(self.own_name.or(self.inner_name))
    }
}

impl<'a> Walker<'a> {
    #[inline]
    fn into_parts(self, own_name: TypeName) -> Parts<'a> {
        Parts {
            walker: self,
            own_name,
            inner_name: None,
            elements: Elements::default(),
        }
    }

    #[inline]
    fn step(&mut self, label: &str) {
        self.path = xxh3_64_with_seed(label.as_bytes(), self.path);
        self.shape.digest = self.shape.digest.wrapping_add(self.path);
    }

    #[inline]
    fn variant(&mut self, index: u32, name: &'static str, has_data: bool) {
        self.path = self.path.wrapping_add(index.into());
        self.step(name);
        self.field = name;
        if let Some(variants) = &mut self.shape.variants {
            variants.insert((name, has_data));
        }
    }

    fn part<T: Serialize + ?Sized>(&mut self, value: &T) -> Walked {
        let is_deep = self.shape.stack_start.abs_diff(stack_address()) > UNCHECKED_LEN;
        let (path, field) = (self.path, self.field);
        let mut walk = || {
            value.serialize(Walker {
                shape: self.shape,
                path,
                field,
            })
        };
        if is_deep {
            with_enough_stack(&mut walk)
        } else {
            walk()
        }
    }
}

/// A received value may be as deep as its decoder could nest, which can need less stack than this walk.
#[cold]
fn with_enough_stack(walk: &mut dyn FnMut() -> Walked) -> Walked {
    stacker::maybe_grow(RESERVE_LEN, SEGMENT_LEN, walk)
}

macro_rules! scalars {
    ($($method:ident($type:ty)),*) => {$(
        #[inline]
        fn $method(mut self, _: $type) -> Walked {
            self.step(stringify!($method));
            UNNAMED
        }
    )*};
}

impl<'a> Serializer for Walker<'a> {
    type Ok = TypeName;
    type Error = Error;
    type SerializeSeq = Parts<'a>;
    type SerializeTuple = Parts<'a>;
    type SerializeTupleStruct = Parts<'a>;
    type SerializeTupleVariant = Parts<'a>;
    type SerializeMap = Parts<'a>;
    type SerializeStruct = Parts<'a>;
    type SerializeStructVariant = Parts<'a>;

    scalars! {
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64),
        serialize_i128(i128), serialize_u128(u128), serialize_f32(f32), serialize_f64(f64),
        serialize_bool(bool), serialize_char(char), serialize_str(&str), serialize_bytes(&[u8]),
        serialize_unit_struct(&'static str)
    }

    #[inline]
    fn is_human_readable(&self) -> bool {
        false
    }

    #[inline]
    fn serialize_none(self) -> Walked {
        Ok(None)
    }

    #[inline]
    fn serialize_unit(self) -> Walked {
        UNNAMED
    }

    fn serialize_some<T: Serialize + ?Sized>(mut self, value: &T) -> Walked {
        self.step("some");
        self.part(value)
    }

    fn serialize_newtype_struct<T>(self, name: &'static str, value: &T) -> Walked
    where
        T: Serialize + ?Sized,
    {
        value.serialize(self)?;
        Ok(Some(name))
    }

    #[inline]
    fn serialize_unit_variant(
        mut self,
        name: &'static str,
        index: u32,
        variant: &'static str,
    ) -> Walked {
        self.variant(index, variant, false);
        Ok(Some(name))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        mut self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Walked {
        self.variant(index, variant, true);
        self.part(value)?;
        Ok(Some(name))
    }

    #[inline]
    fn serialize_seq(mut self, _: Option<usize>) -> Result<Parts<'a>, Error> {
        self.step("sequence");
        Ok(self.into_parts(None))
    }

    #[inline]
    fn serialize_map(mut self, _: Option<usize>) -> Result<Parts<'a>, Error> {
        self.step("map");
        Ok(self.into_parts(None))
    }

    #[inline]
    fn serialize_tuple(self, _: usize) -> Result<Parts<'a>, Error> {
        Ok(self.into_parts(None))
    }

    #[inline]
    fn serialize_tuple_struct(self, name: &'static str, _: usize) -> Result<Parts<'a>, Error> {
        Ok(self.into_parts(Some(name)))
    }

    #[inline]
    fn serialize_struct(mut self, name: &'static str, _: usize) -> Result<Parts<'a>, Error> {
        self.step("struct");
        Ok(self.into_parts(Some(name)))
    }

    #[inline]
    fn serialize_tuple_variant(
        mut self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Parts<'a>, Error> {
        self.variant(index, variant, true);
        Ok(self.into_parts(Some(name)))
    }

    #[inline]
    fn serialize_struct_variant(
        mut self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Parts<'a>, Error> {
        self.variant(index, variant, true);
        Ok(self.into_parts(Some(name)))
    }
}

/// Implements the traits for collections, whose items all have the same path.
macro_rules! items {
    ($($trait:ident { $($method:ident),* })*) => {$(
        impl ser::$trait for Parts<'_> {
            type Ok = TypeName;
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                self.item(value).map(drop)
            })*

            #[inline]
            fn end(self) -> Walked {
                self.finish()
            }
        }
    )*};
}

items! {
    SerializeSeq { serialize_element }
    SerializeMap { serialize_key, serialize_value }
}

/// Returns the name of a type without its module. Once inlined, this is a search in a constant.
#[inline]
fn last_segment(path: &'static str) -> &'static str {
    let colon = path.bytes().rposition(|byte| byte == b':');
    colon.map_or(path, |colon| &path[colon + 1..])
}

/// Implements the traits for unnamed fields.
macro_rules! elements {
    ($($trait:ident { $method:ident })*) => {$(
        impl ser::$trait for Parts<'_> {
            type Ok = TypeName;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                self.walker.step("next");
                match self.item(value)? {
                    // serde does not name a transparent newtype. Its module may differ between nodes.
                    Some("") => self.elements.push(last_segment(type_name::<T>())),
                    Some(name) => self.elements.push(name),
                    None => {}
                }
                Ok(())
            }

            #[inline]
            fn end(self) -> Walked {
                self.finish()
            }
        }
    )*};
}

elements! {
    SerializeTuple { serialize_element }
    SerializeTupleStruct { serialize_field }
    SerializeTupleVariant { serialize_field }
}

macro_rules! fields {
    ($($trait:ident),*) => {$(
        impl ser::$trait for Parts<'_> {
            type Ok = TypeName;
            type Error = Error;

            fn serialize_field<T>(&mut self, name: &'static str, value: &T) -> Result<(), Error>
            where
                T: Serialize + ?Sized,
            {
                self.walker.step(name);
                self.walker.field = name;
                self.walker.part(value).map(drop)
            }

            fn skip_field(&mut self, name: &'static str) -> Result<(), Error> {
                self.walker.shape.skipped = Some(name);
                Ok(())
            }

            #[inline]
            fn end(self) -> Walked {
                self.finish()
            }
        }
    )*};
}

fields!(SerializeStruct, SerializeStructVariant);
