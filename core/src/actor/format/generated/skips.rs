//! Generated enums with skipped variants and fields, through each use of the default encoding.

use std::fmt;

use serde::Serializer;
use serde::de::{EnumAccess, Error, VariantAccess as _, Visitor};
use serde::ser::SerializeStructVariant as _;

use super::interpreter::Fields;
use super::*;
use crate::cluster::{self, Message, encode_loadable, wire};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Skip {
    Never,
    Always,
    Serializing,
    Deserializing,
    SerializingIfDefault,
}

impl Skip {
    fn draw(generator: &mut Generator) -> Self {
        let all = [
            Self::Always,
            Self::Serializing,
            Self::Deserializing,
            Self::SerializingIfDefault,
        ];
        all.get(generator.below(12)).copied().unwrap_or(Self::Never)
    }

    const fn is_written(self) -> bool {
        !matches!(self, Self::Always | Self::Serializing)
    }

    const fn is_read(self) -> bool {
        !matches!(self, Self::Always | Self::Deserializing)
    }
}

#[derive(Debug, Clone)]
pub(super) struct Enum {
    /// A name with a unique address, by which the sender distinguishes types.
    pub(super) name: &'static str,
    variants: [(Skip, Vec<(Skip, Field)>); 3],
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Variant {
    name: &'static str,
    index: usize,
    skip: Skip,
    fields: Vec<(Skip, Data)>,
}

fn generate(generator: &mut Generator, depth: usize) -> Type {
    let variants = std::array::from_fn(|_| {
        let (skip, len) = (Skip::draw(generator), generator.below(4));
        let field = |name| {
            let skip = Skip::draw(generator);
            let ty = match (skip, generator.below(4)) {
                (Skip::Never, 0) if depth > 0 => generate(generator, depth - 1),
                (Skip::Never, 1) if depth > 0 => Type::List(generate(generator, depth - 1).into()),
                (Skip::Never, 2) => generator.draw_type(0),
                _ => Type::Number,
            };
            let change = Change::Kept;
            (skip, Field { name, ty, change })
        };
        (skip, (0..len).map(field).collect())
    });
    let name = String::from("Enum").leak();
    Type::Enum(Enum { name, variants })
}

impl Enum {
    fn variant(&self, index: usize, mut data: impl FnMut(Skip, &Type) -> Option<Data>) -> Variant {
        let (skip, fields) = &self.variants[index];
        let fields = fields
            .iter()
            .map(|(skip, field)| (*skip, data(*skip, &field.ty).unwrap_or_default()));
        Variant {
            name: self.name,
            index,
            skip: *skip,
            fields: fields.collect(),
        }
    }

    pub(super) fn data(&self, generator: &mut Generator) -> Variant {
        let index = generator.below(self.variants.len());
        self.variant(index, |skip, ty| {
            skip.is_written().then(|| generator.data(ty))
        })
    }
}

impl Serialize for Variant {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        if !self.skip.is_written() {
            return Err(serde::ser::Error::custom("the variant is skipped"));
        }
        let omitted = (Skip::SerializingIfDefault, Data::default());
        let fields = self.fields.iter().zip(NAMES);
        let fields = fields.filter(|((skip, _), _)| skip.is_written());
        let present = fields.clone().filter(|(field, _)| **field != omitted);
        let len = present.count();
        let (index, variant) = (self.index as u32, NAMES[self.index]);
        let mut output = output.serialize_struct_variant(self.name, index, variant, len)?;
        for (field, name) in fields {
            match *field == omitted {
                true => output.skip_field(name)?,
                false => output.serialize_field(name, &field.1)?,
            }
        }
        output.end()
    }
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Identifier {
    Index(usize),
    Name(String),
}

impl<'de> Visitor<'de> for &Enum {
    type Value = Variant;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an enum")
    }

    fn visit_enum<A: EnumAccess<'de>>(self, input: A) -> Result<Variant, A::Error> {
        let (identifier, input) = input.variant()?;
        let mut readable =
            (0..self.variants.len()).filter(|index| self.variants[*index].0.is_read());
        let index = match identifier {
            Identifier::Index(index) => readable.nth(index),
            Identifier::Name(name) => readable.find(|index| NAMES[*index] == name),
        };
        let index = index.ok_or_else(|| Error::custom("unknown variant"))?;
        let (_, fields) = &self.variants[index];
        let fields = fields.iter().filter(|(skip, _)| skip.is_read());
        let fields = Vec::from_iter(fields.map(|field| field.1.clone()));
        let mut values = input.struct_variant(NAMES, Fields(&fields))?;
        Ok(self.variant(index, |skip, _| {
            // Serde cannot observe a field that is never written, so it is not compared.
            let value = skip.is_read().then(|| values.remove(0).1);
            value.filter(|_| skip.is_written())
        }))
    }
}

impl Message for Data {
    const NAME: &'static str = "data";
}

/// Checks one value, and returns its outcome.
fn check(data: &Data) -> &'static str {
    let sent = wire::encode_reply::<Data, _>(data, Format::Bare);
    let Ok(bytes) = postcard::to_vec(data) else {
        crate::testing::assert_contains(sent.unwrap_err(), "remove that attribute");
        return "unencodable";
    };
    let copy = cluster::decode::<Data>(&bytes);
    if copy.as_ref() != Ok(data) {
        assert!(encode_loadable(data).is_err(), "{data:?}");
    }
    if copy.as_ref().is_ok_and(|copy| copy != data) {
        assert!(sent.is_err(), "{data:?} arrives as {copy:?}");
        return "refused";
    }
    assert_eq!(sent.ok(), Some(bytes), "{data:?}");
    copy.map_or("undecodable", |_| "exact")
}

#[test]
fn positional_value_is_refused_exactly_if_it_would_arrive_as_another() {
    let mut outcomes = std::collections::BTreeSet::new();
    for seed in 0..crate::__private::few_or_all(500, 10_000) {
        let mut generator = Generator(ChaCha8Rng::seed_from_u64(seed));
        let ty = generate(&mut generator, 2);
        // Later values depend on the sites that earlier ones have verified.
        for _ in 0..20 {
            outcomes.insert(with_type(&ty, || check(&generator.data(&ty))));
        }
    }
    assert_eq!(outcomes.len(), 4, "the generator reaches only {outcomes:?}");
}
