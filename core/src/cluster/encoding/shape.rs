//! The structure of a value as serde sees it, without its data.
//!
//! It identifies the type of a value that is encoded by position. The order of elements is ignored,
//! because that of a hash map differs between copies.

use std::collections::BTreeSet;

use serde::de::value::Error;
use serde::ser::{self, Serialize, Serializer};
use xxhash_rust::xxh3::xxh3_64_with_seed;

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
    /// The names of the variants, each with whether it has data.
    variants: BTreeSet<(&'static str, bool)>,
    /// The address of the stack at the start of the walk.
    stack_start: usize,
}

impl Shape {
    pub(crate) fn of(value: &impl Serialize) -> Result<Self, Label> {
        let mut shape = Self {
            stack_start: stack_address(),
            ..Self::default()
        };
        catch_errors(|| {
            value.serialize(Walker {
                shape: &mut shape,
                path: 0,
            })
        })?;
        Ok(shape)
    }

    /// Returns whether each of its variants that `other` lacks has data.
    pub(crate) fn other_variants(&self, other: &Self) -> impl Iterator<Item = bool> {
        let others = self
            .variants
            .iter()
            .filter(|variant| !other.variants.contains(variant));
        others.map(|(_, has_data)| *has_data)
    }
}

struct Walker<'a> {
    shape: &'a mut Shape,
    /// A hash of the way to the current part.
    path: u64,
}

type Walked = Result<(), Error>;

impl Walker<'_> {
    #[inline]
    fn step(&mut self, label: &str) {
        self.path = xxh3_64_with_seed(label.as_bytes(), self.path);
        self.shape.digest = self.shape.digest.wrapping_add(self.path);
    }

    fn variant(&mut self, index: u32, name: &'static str, has_data: bool) {
        self.path = self.path.wrapping_add(index.into());
        self.step(name);
        self.shape.variants.insert((name, has_data));
    }

    fn part<T: Serialize + ?Sized>(&mut self, value: &T) -> Walked {
        let is_deep = self.shape.stack_start.abs_diff(stack_address()) > UNCHECKED_LEN;
        let path = self.path;
        let mut walk = || {
            value.serialize(Walker {
                shape: self.shape,
                path,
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
            Ok(())
        }
    )*};
}

impl Serializer for Walker<'_> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    scalars! {
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64),
        serialize_i128(i128), serialize_u128(u128), serialize_f32(f32), serialize_f64(f64),
        serialize_bool(bool), serialize_char(char), serialize_str(&str), serialize_bytes(&[u8]),
        serialize_unit_struct(&'static str)
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn serialize_none(self) -> Walked {
        Ok(())
    }

    fn serialize_unit(self) -> Walked {
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(mut self, value: &T) -> Walked {
        self.step("some");
        self.part(value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Walked {
        value.serialize(self)
    }

    fn serialize_unit_variant(mut self, _: &str, index: u32, variant: &'static str) -> Walked {
        self.variant(index, variant, false);
        Ok(())
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        mut self,
        _: &str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Walked {
        self.variant(index, variant, true);
        self.part(value)
    }

    fn serialize_seq(mut self, _: Option<usize>) -> Result<Self, Error> {
        self.step("sequence");
        Ok(self)
    }

    fn serialize_map(mut self, _: Option<usize>) -> Result<Self, Error> {
        self.step("map");
        Ok(self)
    }

    fn serialize_tuple(self, _: usize) -> Result<Self, Error> {
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: &str, _: usize) -> Result<Self, Error> {
        Ok(self)
    }

    fn serialize_struct(mut self, _: &str, _: usize) -> Result<Self, Error> {
        self.step("struct");
        Ok(self)
    }

    fn serialize_tuple_variant(
        mut self,
        _: &str,
        index: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Self, Error> {
        self.variant(index, variant, true);
        Ok(self)
    }

    fn serialize_struct_variant(
        mut self,
        _: &str,
        index: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Self, Error> {
        self.variant(index, variant, true);
        Ok(self)
    }
}

/// Implements the traits for unnamed parts, of which each may first take a step.
macro_rules! elements {
    ($($trait:ident { $($method:ident $($step:literal)?),* })*) => {$(
        impl ser::$trait for Walker<'_> {
            type Ok = ();
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                $(self.step($step);)?
                self.part(value)
            })*

            fn end(self) -> Walked {
                Ok(())
            }
        }
    )*};
}

elements! {
    SerializeSeq { serialize_element }
    SerializeMap { serialize_key, serialize_value }
    SerializeTuple { serialize_element "next" }
    SerializeTupleStruct { serialize_field "next" }
    SerializeTupleVariant { serialize_field "next" }
}

macro_rules! fields {
    ($($trait:ident),*) => {$(
        impl ser::$trait for Walker<'_> {
            type Ok = ();
            type Error = Error;

            fn serialize_field<T>(&mut self, name: &'static str, value: &T) -> Result<(), Error>
            where
                T: Serialize + ?Sized,
            {
                self.step(name);
                self.part(value)
            }

            fn skip_field(&mut self, name: &'static str) -> Result<(), Error> {
                self.shape.skipped = Some(name);
                Ok(())
            }

            fn end(self) -> Walked {
                Ok(())
            }
        }
    )*};
}

fields!(SerializeStruct, SerializeStructVariant);
