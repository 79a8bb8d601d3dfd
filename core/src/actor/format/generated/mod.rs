//! Generated types, and the next release of each, through the encodings of states and messages.
//!
//! A [`Type`] drives serde as a derived implementation would. Its records can be buffered, as with
//! `flatten` and `tag`, or be read through a `serde_json::Value`.

mod skips;

use std::cell::{Cell, RefCell};
use std::fmt;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use serde::de::{DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::ser::SerializeStruct as _;
use serde::{Deserializer, Serializer};

use super::tests::{Size, State};
use super::*;

const NAMES: &[&str] = &["a", "b", "c"];
const NEW_NAMES: &[&str] = &["x", "y", "z"];
const TAG: &str = "type";

#[derive(Debug, Clone)]
enum Type {
    Number,
    Text,
    Size,
    /// An `Option<u64>`, which the next release reads as a `u64`, with 100 for `None`.
    Nullable,
    Optional(Box<Self>),
    List(Box<Self>),
    /// The next release has the opposite order, as a hash set may.
    Set(Box<Self>),
    Record(Vec<Field>, Input),
    /// An internally tagged enum.
    Tagged(Vec<Vec<Field>>),
    Enum(skips::Enum),
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Input {
    Direct,
    Buffered,
    Json,
}

#[derive(Debug, Clone)]
struct Field {
    /// The index of its name.
    name: usize,
    of: Type,
    change: Change,
}

/// The change of a field in the next release, which also reverses the order of the fields.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Change {
    Kept,
    Added,
    Removed,
    Renamed,
}

impl Field {
    fn name(&self, is_next: bool) -> Option<&'static str> {
        match (self.change, is_next) {
            (Change::Added, false) | (Change::Removed, true) => None,
            (Change::Renamed, true) => Some(NEW_NAMES[self.name]),
            _ => Some(NAMES[self.name]),
        }
    }
}

/// Returns the fields of one release, in their order.
fn declared(fields: &[Field], is_next: bool) -> Vec<(&'static str, &Field)> {
    let named = fields.iter().filter_map(|it| Some((it.name(is_next)?, it)));
    if is_next {
        named.rev().collect()
    } else {
        named.collect()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Data {
    Number(u64),
    Text(String),
    Size(Size),
    Optional(Option<Box<Self>>),
    List(Vec<Self>),
    Record(Vec<(&'static str, Self)>),
    Variant(skips::Variant),
}

impl Default for Data {
    fn default() -> Self {
        Self::Number(0)
    }
}

fn set(mut elements: Vec<Data>, is_next: bool) -> Data {
    elements.sort();
    if is_next {
        elements.reverse();
    }
    Data::List(elements)
}

fn tagged(variant: usize, mut fields: Vec<(&'static str, Data)>) -> Data {
    fields.insert(0, (TAG, Data::Text(NAMES[variant].into())));
    Data::Record(fields)
}

struct Generator(ChaCha8Rng);

impl Generator {
    fn below(&mut self, end: usize) -> usize {
        self.0.next_u32() as usize % end
    }

    fn fields(&mut self, depth: usize) -> Vec<Field> {
        let field = |name| {
            let changes = [Change::Added, Change::Removed, Change::Renamed];
            let change = changes.get(self.below(8)).copied().unwrap_or(Change::Kept);
            let of = if change == Change::Added {
                Type::Number
            } else {
                self.of(depth)
            };
            Field { name, of, change }
        };
        (0..NAMES.len()).map(field).collect()
    }

    fn of(&mut self, depth: usize) -> Type {
        let inner = depth.saturating_sub(1);
        let kinds = if depth == 0 { 4 } else { 12 };
        match self.below(kinds) {
            0 => Type::Number,
            1 => Type::Text,
            2 => Type::Size,
            3 => Type::Nullable,
            4 => Type::Optional(Box::new(self.of(inner))),
            5 => Type::List(Box::new(self.of(inner))),
            6 | 7 => Type::Set(Box::new(self.of(inner))),
            8 | 9 => Type::Tagged(vec![self.fields(inner), self.fields(inner)]),
            _ => {
                let inputs = [Input::Direct, Input::Direct, Input::Buffered, Input::Json];
                Type::Record(self.fields(inner), inputs[self.below(4)])
            }
        }
    }

    /// Returns a value of the first release. The few possible numbers repeat often.
    fn data(&mut self, of: &Type) -> Data {
        let record = |this: &mut Self, fields| {
            let fields = declared(fields, false).into_iter();
            Vec::from_iter(fields.map(|(name, field)| (name, this.data(&field.of))))
        };
        match of {
            Type::Number => Data::Number(self.below(3) as u64),
            Type::Text => Data::Text(NAMES[self.below(3)].into()),
            Type::Size => Data::Size(Size([0, 1_000, 2_000, 1_001, 1_002][self.below(5)])),
            Type::Nullable => self.data(&Type::Optional(Box::new(Type::Number))),
            Type::Optional(of) => Data::Optional((self.below(2) > 0).then(|| self.data(of).into())),
            Type::List(of) => Data::List((0..self.below(4)).map(|_| self.data(of)).collect()),
            Type::Set(of) => set((0..self.below(5)).map(|_| self.data(of)).collect(), false),
            Type::Record(fields, _) => Data::Record(record(self, fields)),
            Type::Enum(of) => Data::Variant(of.data(self)),
            Type::Tagged(variants) => {
                let variant = self.below(variants.len());
                tagged(variant, record(self, &variants[variant]))
            }
        }
    }
}

/// The model's facts about a value of the first release.
#[derive(Default)]
struct Facts {
    has_removed_field: bool,
    /// Whether the next release stores other fields or values.
    is_converted: bool,
    has_nested_null: bool,
    has_inexact_size: bool,
    /// Whether a size is in a place where serde reads only its readable form.
    has_buffered_size: bool,
    needs_names: bool,
}

impl Facts {
    /// Returns the value that the next release must load.
    fn visit(&mut self, of: &Type, data: &Data, is_buffered: bool) -> Data {
        match (of, data) {
            (Type::Size, Data::Size(size)) => {
                self.has_inexact_size |= size.0 % 1_000 != 0;
                self.has_buffered_size |= is_buffered;
                data.clone()
            }
            (Type::Nullable, Data::Optional(number)) => {
                self.is_converted |= number.is_none();
                number.as_deref().cloned().unwrap_or(Data::Number(100))
            }
            (Type::Optional(of), Data::Optional(Some(inner))) => {
                self.has_nested_null |= **inner == Data::Optional(None);
                Data::Optional(Some(self.visit(of, inner, is_buffered).into()))
            }
            (Type::List(element) | Type::Set(element), Data::List(all)) => {
                let all = all.iter().map(|it| self.visit(element, it, is_buffered));
                match matches!(of, Type::Set(_)) {
                    true => set(all.collect(), true),
                    false => Data::List(all.collect()),
                }
            }
            (Type::Record(fields, input), Data::Record(values)) => {
                self.needs_names |= *input != Input::Direct;
                Data::Record(self.record(fields, values, is_buffered || *input != Input::Direct))
            }
            (Type::Tagged(variants), Data::Record(values)) => {
                self.needs_names = true;
                let variant = usize::from(values[0].1 == Data::Text(NAMES[1].into()));
                tagged(variant, self.record(&variants[variant], values, true))
            }
            _ => data.clone(),
        }
    }

    fn record(
        &mut self,
        fields: &[Field],
        values: &[(&str, Data)],
        is_buffered: bool,
    ) -> Vec<(&'static str, Data)> {
        let mut next = Vec::new();
        for field in fields.iter().rev() {
            self.has_removed_field |= field.change == Change::Removed;
            self.is_converted |= field.change != Change::Kept;
            let old_name = field.name(false);
            let old = values.iter().find(|(name, _)| Some(*name) == old_name);
            let new = old.map(|(_, data)| self.visit(&field.of, data, is_buffered));
            next.extend(field.name(true).map(|name| (name, new.unwrap_or_default())));
        }
        next
    }
}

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
    static IS_NEXT: Cell<bool> = const { Cell::new(false) };
}

/// Runs `decode` while [`Data`] has this type.
fn with_type<T>(of: &Type, decode: impl FnOnce() -> T) -> T {
    let outer = TYPE.replace(of.clone());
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
        let is_next = IS_NEXT.get();
        Ok(match TYPE.with_borrow(Type::clone) {
            Type::Number => Self::Number(u64::deserialize(input)?),
            Type::Text => Self::Text(String::deserialize(input)?),
            Type::Size => Self::Size(Size::deserialize(input)?),
            Type::Nullable if is_next => Self::Number(Option::deserialize(input)?.unwrap_or(100)),
            Type::Nullable => {
                Self::Optional(with_type(&Type::Number, || Option::deserialize(input))?)
            }
            Type::Optional(of) => Self::Optional(with_type(&of, || Option::deserialize(input))?),
            Type::List(of) => Self::List(with_type(&of, || Vec::deserialize(input))?),
            Type::Set(of) => set(with_type(&of, || Vec::deserialize(input))?, is_next),
            Type::Record(fields, Input::Direct) => {
                let names = &NAMES[..declared(&fields, is_next).len()];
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
            Type::Enum(of) => Self::Variant(input.deserialize_enum(of.name, NAMES, &of)?),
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

struct Fields<'a>(&'a [Field]);

impl<'de> Visitor<'de> for Fields<'_> {
    type Value = Vec<(&'static str, Data)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a record")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<Self::Value, A::Error> {
        let read = |(name, field): (_, &Field)| {
            let data = input.next_element_seed(&field.of)?;
            Ok((name, data.ok_or_else(|| Error::missing_field(name))?))
        };
        let fields = declared(self.0, IS_NEXT.get());
        fields.into_iter().map(read).collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> Result<Self::Value, A::Error> {
        let fields = declared(self.0, IS_NEXT.get());
        let mut values = vec![None; fields.len()];
        while let Some(key) = input.next_key::<String>()? {
            let has_key = |(name, field): &(&str, &Field)| key == *name || key == NAMES[field.name];
            match fields.iter().position(has_key) {
                Some(index) => values[index] = Some(input.next_value_seed(&fields[index].1.of)?),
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

/// Checks one type, and returns the outcome of its value.
fn check(generator: &mut Generator, of: &Type) -> &'static str {
    let (data, other) = (generator.data(of), generator.data(of));
    let fingerprint = |data: &Data| draft(&State(data.clone())).unwrap().fingerprint();
    assert_eq!(fingerprint(&data) == fingerprint(&other), data == other);

    let mut facts = Facts::default();
    let expected = facts.visit(of, &data, false);
    let load = |value: &[u8]| decode::<State<Data>>(value).map(|(state, layout)| (state.0, layout));
    let needs_position = facts.has_nested_null || facts.has_inexact_size && facts.has_buffered_size;
    IS_NEXT.set(false);
    let saved = encode(&State(data.clone()), Readers::All);
    let is_unstorable = needs_position && facts.needs_names;
    assert_eq!(saved.is_err(), is_unstorable, "{data:?}: {saved:?}");
    let Ok(value) = saved else { return "not saved" };
    let layout = if needs_position {
        Layout::Positional
    } else {
        Layout::Current
    };
    assert_eq!(load(&value), Ok((data.clone(), layout)));

    IS_NEXT.set(true);
    match load(&value) {
        Ok((loaded, layout)) => {
            assert!(!facts.has_removed_field, "{data:?} has lost a field");
            assert_eq!(loaded, expected);
            assert_eq!(layout == Layout::Other, facts.is_converted, "{data:?}");
            match (value[0], layout) {
                (FORMAT_V3, _) => "compact",
                (_, Layout::Other) => "converted",
                (_, Layout::Similar) => "reordered",
                _ => "current",
            }
        }
        Err(_) if needs_position => "positional",
        Err(problem) => {
            assert!(facts.has_removed_field, "{data:?}: {problem}");
            assert!(problem.contains("would be dropped"), "{problem}");
            "removed"
        }
    }
}

#[test]
fn saved_state_loads_exactly_and_the_next_release_converts_or_refuses_it() {
    let mut outcomes = std::collections::BTreeSet::new();
    for seed in 0..crate::__private::few_or_all(2_000, 10_000) {
        let mut generator = Generator(ChaCha8Rng::seed_from_u64(seed));
        let of = generator.of(3);
        let run = || with_type(&of, || check(&mut generator, &of));
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(run));
        outcomes.insert(outcome.unwrap_or_else(|_| panic!("seed {seed}: {of:?}")));
    }
    assert_eq!(outcomes.len(), 7, "the generator reaches only {outcomes:?}");
}
