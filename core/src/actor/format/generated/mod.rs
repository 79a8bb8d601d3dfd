//! Generated types, and the next release of each, through the encodings of states and messages.
//!
//! Records can be buffered, as with `flatten` and `tag`, or be read through a `serde_json::Value`.

mod generator;
mod interpreter;
mod oracle;
mod skips;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use self::generator::Generator;
use self::interpreter::{RELEASE, with_type};
use self::oracle::Facts;
use super::tests::{Size, State};
use super::*;

const NAMES: &[&str] = &["a", "b", "c"];
const NEW_NAMES: &[&str] = &["x", "y", "z"];
const TAG: &str = "type";
const NULL_REPLACEMENT: u64 = 100;

#[derive(Clone, Copy, PartialEq)]
enum Release {
    First,
    Next,
}

#[derive(Debug, Clone)]
enum Type {
    Number,
    Text,
    Size,
    /// An `Option<u64>`, which the next release reads as a `u64`, with [`NULL_REPLACEMENT`] for `None`.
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
    ty: Type,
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
    fn name(&self, release: Release) -> Option<&'static str> {
        match (self.change, release) {
            (Change::Added, Release::First) | (Change::Removed, Release::Next) => None,
            (Change::Renamed, Release::Next) => Some(NEW_NAMES[self.name]),
            _ => Some(NAMES[self.name]),
        }
    }
}

/// Returns the fields of one release, in their order.
fn declared(fields: &[Field], release: Release) -> Vec<(&'static str, &Field)> {
    let names = fields.iter().map(|field| field.name(release)).zip(fields);
    let named = names.filter_map(|(name, field)| Some((name?, field)));
    match release {
        Release::First => named.collect(),
        Release::Next => named.rev().collect(),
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

fn sorted_set(mut elements: Vec<Data>, release: Release) -> Data {
    elements.sort();
    if release == Release::Next {
        elements.reverse();
    }
    Data::List(elements)
}

fn tagged(variant: usize, mut fields: Vec<(&'static str, Data)>) -> Data {
    fields.insert(0, (TAG, Data::Text(NAMES[variant].into())));
    Data::Record(fields)
}

/// Checks one type, and returns the outcome of its value.
fn check(generator: &mut Generator, ty: &Type) -> &'static str {
    let (data, other) = (generator.data(ty), generator.data(ty));
    let fingerprint = |data: &Data| draft(&State(data.clone())).unwrap().fingerprint();
    assert_eq!(fingerprint(&data) == fingerprint(&other), data == other);

    let mut facts = Facts::default();
    let expected = facts.visit(ty, &data, false);
    let load = |value: &[u8]| decode::<State<Data>>(value).map(|(state, layout)| (state.0, layout));
    let needs_position = facts.has_nested_null || facts.has_inexact_size && facts.has_buffered_size;
    RELEASE.set(Release::First);
    let saved = encode(&State(data.clone()));
    let is_unstorable = needs_position && facts.needs_names;
    assert_eq!(saved.is_err(), is_unstorable, "{data:?}: {saved:?}");
    let Ok(value) = saved else { return "unsaved" };
    let layout = if needs_position {
        Layout::Positional
    } else {
        Layout::Current
    };
    assert_eq!(load(&value), Ok((data.clone(), layout)));

    RELEASE.set(Release::Next);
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
        let ty = generator.draw_type(3);
        let run = || with_type(&ty, || check(&mut generator, &ty));
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(run));
        outcomes.insert(outcome.unwrap_or_else(|_| panic!("seed {seed}: {ty:?}")));
    }
    let all = "compact converted current positional removed reordered unsaved";
    assert_eq!(Vec::from_iter(outcomes).join(" "), all);
}
