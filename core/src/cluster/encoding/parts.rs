//! The check that a field or variant in the value of a plain `Reply` does not arrive as another one.
//!
//! The replier can only encode the value, and the caller can only decode it. The replier therefore
//! sends the names of the fields and variants, and the caller compares them with its own in trial
//! decodings. One selects the variants by name and one by index. The position of a variant's name
//! would not suffice, because serde also lists aliases.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, IntoDeserializer as _, MapAccess,
    SeqAccess, VariantAccess, Visitor,
};
use serde::{Deserialize, Serialize};

use crate::cluster::message::catch_errors;
use crate::cluster::positional::TOO_DEEP;
use crate::cluster::stack_guard::StackGuard;
use crate::label::Label;

/// The problem of a value whose skipped fields or variants shift the others.
pub(crate) const SHIFTED: &str = "it would decode to another value: move the variants with \
    `#[serde(skip)]` or `skip_deserializing` to the end of their enum, and skip fields only with `skip`";

/// The first occurrence of a struct or variant in a value.
#[derive(Serialize, Deserialize)]
pub(crate) struct Part<'a> {
    /// The number of earlier occurrences of any struct or variant. The name of the type would be
    /// ambiguous: many are called `Error`.
    pub(super) ordinal: u32,
    /// The index and the name, if it is a variant.
    #[serde(borrow)]
    pub(super) variant: Option<(u32, &'a str)>,
    #[serde(borrow)]
    pub(super) fields: Vec<&'a str>,
    /// Like `ordinal`, but counts only [`later_variants`].
    #[serde(skip)]
    pub(super) later_ordinal: u32,
}

/// Returns the ordinal, index and name of each variant that is not the first of its enum. A caller
/// with a release before 0.2.0 expects that list.
pub(crate) fn later_variants<'a>(parts: &[Part<'a>]) -> Vec<(u32, u32, &'a str)> {
    let later = |part: &Part<'a>| {
        let (index, name) = part.variant.filter(|(index, _)| *index > 0)?;
        Some((part.later_ordinal, index, name))
    };
    parts.iter().filter_map(later).collect()
}

/// Fails if `T` reads a field or variant in `bytes` as another one than its name selects.
pub(crate) fn check_parts<T: DeserializeOwned>(
    bytes: &[u8],
    parts: &[Part<'_>],
) -> Result<(), Label> {
    let select = |is_by_name| -> Result<Vec<u64>, Label> {
        let trial = Trial {
            remaining: Cell::new(parts),
            is_by_name,
            ..Trial::default()
        };
        let mut input = postcard::Deserializer::from_flavor(StackGuard::new(bytes));
        // The actual decoding reports other errors.
        drop(catch_errors(|| T::deserialize(Probe(&mut input, &trial))));
        // The trial needs more stack, so the actual decoding could reach unchecked parts.
        input.finalize().map_err(|_| TOO_DEEP)?;
        if trial.has_moved_field.get() {
            return Err("the sender's fields have another order".into());
        }
        Ok(trial.selected.take())
    };
    let by_index = select(false)?;
    let has_variants = parts.iter().any(|part| part.variant.is_some());
    // A type that accepts only indices ends the trial by name early.
    if has_variants && !by_index.starts_with(&select(true)?) {
        return Err(format!("the sender's variants have another order, or {SHIFTED}").into());
    }
    Ok(())
}

type Names = &'static [&'static str];

/// Returns `true` if a field that was sent has another position among `own`, which also lists
/// aliases. A name that `own` lacks may be from before or after a renaming.
fn has_moved_field(sent: &[&str], own: Names) -> bool {
    let may_have_aliases = own.len() > sent.len();
    let mut least = 0;
    sent.iter().any(|name| {
        let position = own.iter().position(|known| known == name).unwrap_or(least);
        let has_moved = position < least || position > least && !may_have_aliases;
        least = position + 1;
        has_moved
    })
}

#[derive(Default)]
struct Trial<'a> {
    remaining: Cell<&'a [Part<'a>]>,
    ordinal: Cell<u32>,
    /// The current struct or variant, if the replier has listed it.
    current: Cell<Option<&'a Part<'a>>>,
    /// The names that the current enum accepts.
    names: Cell<Names>,
    is_by_name: bool,
    /// Hashes of the selected variants, whose identifiers have different types.
    selected: RefCell<Vec<u64>>,
    has_moved_field: Cell<bool>,
}

impl Trial<'_> {
    /// Counts a struct or variant. Ends the trial once all listed ones have been checked.
    fn advance<E: serde::de::Error>(&self) -> Result<(), E> {
        let Some((next, rest)) = self.remaining.get().split_first() else {
            return Err(E::custom("the trial is complete"));
        };
        let is_listed = next.ordinal == self.ordinal.replace(self.ordinal.get() + 1);
        if is_listed {
            self.remaining.set(rest);
        }
        self.current.set(is_listed.then_some(next));
        Ok(())
    }

    /// Returns the name of the current variant if the replier has sent one that the enum accepts.
    /// Any other name may be from before or after a renaming.
    fn variant_name(&self, index: u32) -> Option<&str> {
        let (sent_index, name) = self.current.get()?.variant?;
        (sent_index == index && self.names.get().contains(&name)).then_some(name)
    }

    fn compare_fields(&self, own: Names) {
        if self
            .current
            .get()
            .is_some_and(|part| has_moved_field(&part.fields, own))
        {
            self.has_moved_field.set(true);
        }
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
        trial.advance::<A::Error>()?;
        let name = trial.variant_name(index);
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
        deserialize_tuple_struct(name: &'static str, len: usize)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.1.advance::<D::Error>()?;
        self.1.compare_fields(fields);
        self.0
            .deserialize_struct(name, fields, Probe(visitor, self.1))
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
    nested!(Visitor => Result<N::Value, A::Error>: tuple_variant(len: usize));

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.1.compare_fields(fields);
        self.0.struct_variant(fields, Probe(visitor, self.1))
    }

    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_has_moved_unless_aliases_or_a_renaming_explain_its_position() {
        let kept: [Names; 4] = [&["a", "b"], &["x", "b"], &["x", "y"], &["a", "alias", "b"]];
        for own in kept {
            assert!(!has_moved_field(&["a", "b"], own), "{own:?}");
        }
        let moved: [Names; 4] = [&["b", "a"], &["b", "x"], &["x", "a"], &["alias", "b", "a"]];
        for own in moved {
            assert!(has_moved_field(&["a", "b"], own), "{own:?}");
        }
    }
}
