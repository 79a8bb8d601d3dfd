//! The check that a variant in the value of a plain `Reply` does not arrive as another variant.
//!
//! The replier can only encode the value, and the caller can only decode it. The replier therefore
//! sends the names of the variants, and the caller compares two trial decodings, which select them by
//! name and by index. The position of a name would not suffice, because serde also lists aliases.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, IntoDeserializer as _,
    MapAccess, SeqAccess, VariantAccess, Visitor,
};
use serde::{Deserialize, Serialize};

use super::SHIFTED;
use crate::cluster::message::{TOO_DEEP, catch_errors};
use crate::cluster::stack_guard::StackGuard;
use crate::label::Label;

/// The first occurrence of a variant in a value. Index 0 is left out, because it cannot shift.
#[derive(Serialize, Deserialize)]
pub(crate) struct Variant<'a> {
    /// The number of earlier occurrences of any such variant. The name of the enum would be
    /// ambiguous: many are called `Error`.
    pub(super) ordinal: u32,
    pub(super) index: u32,
    pub(super) name: &'a str,
}

/// Fails if `T` reads one of the variants in `bytes` as another one than its name selects.
pub(crate) fn check_variants<T: DeserializeOwned>(
    bytes: &[u8],
    variants: &[Variant<'_>],
) -> Result<(), Label> {
    let select = |is_by_name| {
        let trial = Trial {
            remaining: Cell::new(variants),
            is_by_name,
            ..Trial::default()
        };
        let mut input = postcard::Deserializer::from_flavor(StackGuard::new(bytes));
        // The actual decoding reports other errors.
        drop(catch_errors(|| T::deserialize(Probe(&mut input, &trial))));
        // The trial needs more stack, so the actual decoding could reach unchecked variants.
        input
            .finalize()
            .map(|_| trial.selected.take())
            .map_err(|_| TOO_DEEP)
    };
    // A type that accepts only indices ends the trial by name early.
    if !select(false)?.starts_with(&select(true)?) {
        return Err(SHIFTED.into());
    }
    Ok(())
}

type Names = &'static [&'static str];

#[derive(Default)]
struct Trial<'a> {
    remaining: Cell<&'a [Variant<'a>]>,
    ordinal: Cell<u32>,
    /// The names that the current enum accepts.
    names: Cell<Names>,
    is_by_name: bool,
    /// Hashes of the selected variants, whose identifiers have different types.
    selected: RefCell<Vec<u64>>,
}

impl Trial<'_> {
    /// Counts an occurrence, and returns its name if the replier has sent one that the enum accepts.
    /// Any other name may be from before or after a renaming.
    fn next_name(&self, index: u32) -> Option<&str> {
        let ordinal = (index > 0).then(|| self.ordinal.replace(self.ordinal.get() + 1))?;
        let first = self.remaining.get().split_first();
        let (next, rest) = first.filter(|(next, _)| next.ordinal == ordinal)?;
        self.remaining.set(rest);
        (next.index == index && self.names.get().contains(&next.name)).then_some(next.name)
    }
}

/// Passes the trial on to the nested parts of a value.
struct Probe<'a, 'b, T>(T, &'a Trial<'b>);

impl<'de, 'a, 'b, A: EnumAccess<'de>> EnumAccess<'de> for Probe<'a, 'b, A> {
    type Error = A::Error;
    type Variant = Probe<'a, 'b, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Self::Variant), A::Error> {
        let Self(input, trial) = self;
        let (index, input) = input.variant::<u32>()?;
        let name = trial.next_name(index);
        let identifier = match name.filter(|_| trial.is_by_name) {
            Some(name) => seed.deserialize(name.into_deserializer())?,
            None => seed.deserialize(index.into_deserializer())?,
        };
        if name.is_some() {
            let hasher = BuildHasherDefault::<DefaultHasher>::new();
            trial
                .selected
                .borrow_mut()
                .push(hasher.hash_one(std::mem::discriminant(&identifier)));
        }
        if trial.remaining.get().is_empty() {
            return Err(A::Error::custom("the trial is complete"));
        }
        Ok((identifier, Probe(input, trial)))
    }
}

/// Forwards methods, and wraps their last argument.
macro_rules! nested {
    ($bound:ident => $output:ty: $($method:ident($($name:ident: $type:ty),*)),*) => {$(
        fn $method<N: $bound<'de>>(self, $($name: $type,)* next: N) -> $output {
            self.0.$method($($name,)* Probe(next, self.1))
        }
    )*};
}

macro_rules! scalars {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
            self.0.$method(visitor)
        }
    )*};
}

macro_rules! elements {
    ($($method:ident -> $output:ty),*) => {
        $(fn $method<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<$output, Self::Error> {
            self.0.$method(Probe(seed, self.1))
        })*

        fn size_hint(&self) -> Option<usize> {
            self.0.size_hint()
        }
    };
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Probe<'_, '_, D> {
    type Error = D::Error;

    scalars! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        deserialize_f32 deserialize_f64 deserialize_bool deserialize_char deserialize_unit
        deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf
        deserialize_any deserialize_identifier deserialize_ignored_any
    }

    nested! { Visitor => Result<N::Value, D::Error>:
        deserialize_option(), deserialize_seq(), deserialize_map(), deserialize_tuple(len: usize),
        deserialize_unit_struct(name: &'static str), deserialize_newtype_struct(name: &'static str),
        deserialize_tuple_struct(name: &'static str, len: usize),
        deserialize_struct(name: &'static str, fields: Names)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        names: Names,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.1.names.set(names);
        self.0.deserialize_enum(name, names, Probe(visitor, self.1))
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Probe<'_, '_, V> {
    type Value = V::Value;

    nested!(Deserializer => Result<V::Value, N::Error>: visit_some(), visit_newtype_struct());
    nested!(SeqAccess => Result<V::Value, N::Error>: visit_seq());
    nested!(MapAccess => Result<V::Value, N::Error>: visit_map());
    nested!(EnumAccess => Result<V::Value, N::Error>: visit_enum());

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    fn visit_none<E: serde::de::Error>(self) -> Result<V::Value, E> {
        self.0.visit_none()
    }

    fn visit_unit<E: serde::de::Error>(self) -> Result<V::Value, E> {
        self.0.visit_unit()
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Probe<'_, '_, S> {
    type Value = S::Value;

    nested!(Deserializer => Result<S::Value, N::Error>: deserialize());
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Probe<'_, '_, A> {
    type Error = A::Error;

    elements!(next_element_seed -> Option<S::Value>);
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Probe<'_, '_, A> {
    type Error = A::Error;

    elements!(next_key_seed -> Option<S::Value>, next_value_seed -> S::Value);
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Probe<'_, '_, A> {
    type Error = A::Error;

    nested!(DeserializeSeed => Result<N::Value, A::Error>: newtype_variant_seed());
    nested! { Visitor => Result<N::Value, A::Error>:
        tuple_variant(len: usize), struct_variant(fields: Names)
    }

    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }
}
