//! Drives serde for a [`Type`] as a derived implementation would.

use std::cell::{Cell, RefCell};
use std::fmt;

use serde::de::{DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::ser::SerializeStruct as _;
use serde::{Deserializer, Serializer};

use super::*;

impl Serialize for Data {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Number(number) => number.serialize(output),
            Self::Text(text) => text.serialize(output),
            Self::Size(size) => size.serialize(output),
            Self::Optional(inner) => inner.serialize(output),
            Self::List(elements) => elements.serialize(output),
            Self::Variant(variant) => variant.serialize(output),
            Self::Record(fields) => {
                let mut record = output.serialize_struct("Record", fields.len())?;
                for (name, data) in fields {
                    record.serialize_field(name, data)?;
                }
                record.end()
            }
        }
    }
}

thread_local! {
    /// The type that [`Data`] is decoded as next.
    static TYPE: RefCell<Type> = const { RefCell::new(Type::Number) };
    pub(super) static RELEASE: Cell<Release> = const { Cell::new(Release::First) };
}

/// Runs `decode` while [`Data`] has this type.
pub(super) fn with_type<T>(ty: &Type, decode: impl FnOnce() -> T) -> T {
    let outer = TYPE.replace(ty.clone());
    let result = decode();
    TYPE.set(outer);
    result
}

/// Makes serde buffer the input.
#[derive(Deserialize)]
#[serde(untagged)]
enum Buffered {
    Only(Data),
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum Variants {
    A(Variant<0>),
    B(Variant<1>),
}

struct Variant<const INDEX: usize>(Data);

impl<'de, const INDEX: usize> Deserialize<'de> for Variant<INDEX> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let Type::Tagged(variants) = TYPE.with_borrow(Type::clone) else {
            panic!("not an enum");
        };
        let fields = input.deserialize_map(Fields(&variants[INDEX]))?;
        Ok(Self(tagged(INDEX, fields)))
    }
}

impl<'de> Deserialize<'de> for Data {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let release = RELEASE.get();
        Ok(match TYPE.with_borrow(Type::clone) {
            Type::Number => Self::Number(u64::deserialize(input)?),
            Type::Text => Self::Text(String::deserialize(input)?),
            Type::Size => Self::Size(Size::deserialize(input)?),
            Type::Nullable if release == Release::Next => {
                Self::Number(Option::deserialize(input)?.unwrap_or(NULL_REPLACEMENT))
            }
            Type::Nullable => {
                Self::Optional(with_type(&Type::Number, || Option::deserialize(input))?)
            }
            Type::Optional(ty) => Self::Optional(with_type(&ty, || Option::deserialize(input))?),
            Type::List(ty) => Self::List(with_type(&ty, || Vec::deserialize(input))?),
            Type::Set(ty) => sorted_set(with_type(&ty, || Vec::deserialize(input))?, release),
            Type::Record(fields, Input::Direct) => {
                let names = &NAMES[..declared(&fields, release).len()];
                Self::Record(input.deserialize_struct("Record", names, Fields(&fields))?)
            }
            Type::Record(fields, Input::Buffered) => {
                let direct = Type::Record(fields, Input::Direct);
                let Buffered::Only(data) = with_type(&direct, || Buffered::deserialize(input))?;
                data
            }
            Type::Record(fields, Input::Json) => {
                let json = serde_json::Value::deserialize(input)?;
                let record = json.deserialize_map(Fields(&fields));
                Self::Record(record.map_err(Error::custom)?)
            }
            Type::Enum(ty) => Self::Variant(input.deserialize_enum(ty.name, NAMES, &ty)?),
            Type::Tagged(_) => match Variants::deserialize(input)? {
                Variants::A(Variant(data)) | Variants::B(Variant(data)) => data,
            },
        })
    }
}

impl<'de> DeserializeSeed<'de> for &Type {
    type Value = Data;

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<Data, D::Error> {
        with_type(self, || Data::deserialize(input))
    }
}

pub(super) struct Fields<'a>(pub(super) &'a [Field]);

impl<'de> Visitor<'de> for Fields<'_> {
    type Value = Vec<(&'static str, Data)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a record")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<Self::Value, A::Error> {
        let read = |(name, field): (_, &Field)| {
            let data = input.next_element_seed(&field.ty)?;
            Ok((name, data.ok_or_else(|| Error::missing_field(name))?))
        };
        let fields = declared(self.0, RELEASE.get());
        fields.into_iter().map(read).collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> Result<Self::Value, A::Error> {
        let fields = declared(self.0, RELEASE.get());
        let mut values = vec![None; fields.len()];
        while let Some(key) = input.next_key::<String>()? {
            let has_key = |(name, field): &(&str, &Field)| key == *name || key == NAMES[field.name];
            match fields.iter().position(has_key) {
                Some(index) => values[index] = Some(input.next_value_seed(&fields[index].1.ty)?),
                None => input.next_value::<IgnoredAny>().map(drop)?,
            }
        }
        let complete = |((name, field), data): ((_, &Field), Option<Data>)| {
            let default = (field.change == Change::Added).then(Data::default);
            let data = data.or(default);
            Ok((name, data.ok_or_else(|| Error::missing_field(name))?))
        };
        fields.into_iter().zip(values).map(complete).collect()
    }
}
