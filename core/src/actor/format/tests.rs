//! States through their encoding, and through changes of their types.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::net::IpAddr;

use serde::de::DeserializeOwned;
use serde_json::json;
use xxhash_rust::xxh3::xxh3_64;

use super::*;
use crate::actor::{Actor, ActorContext, ActorResult};
use crate::cluster::{encode_loadable, wire};
use crate::testing::assert_contains;

pub(super) trait Data:
    Serialize + DeserializeOwned + Default + Debug + PartialEq + Send + 'static
{
}
impl<T: Serialize + DeserializeOwned + Default + Debug + PartialEq + Send + 'static> Data for T {}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct State<T>(pub(super) T);

impl<T: Data> Actor for State<T> {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult {
        Ok(())
    }
}

impl<T: Data> ClusterActor for State<T> {
    const NAME: &str = "state";

    fn is_equivalent(&self, decoded: &Self) -> bool {
        type_name::<T>() == type_name::<Caseless>() && self.0 == decoded.0
    }
}

/// Exact in its compact form, and rounded to thousands in its readable one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Size(pub(super) u64);

impl Serialize for Size {
    fn serialize<S: serde::Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        match output.is_human_readable() {
            true => output.collect_str(&format_args!("{}k", self.0 / 1_000)),
            false => output.serialize_u64(self.0),
        }
    }
}

impl<'de> Deserialize<'de> for Size {
    fn deserialize<D: serde::Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        if !input.is_human_readable() {
            return u64::deserialize(input).map(Self);
        }
        let thousands = String::deserialize(input)?.replace('k', "000").parse();
        thousands.map(Self).map_err(serde::de::Error::custom)
    }
}

/// A list whose readable form is sorted.
#[derive(Debug, Default, PartialEq, Deserialize)]
struct Steps(Vec<u8>);

impl Serialize for Steps {
    fn serialize<S: serde::Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        match output.is_human_readable() {
            true => BTreeSet::from_iter(&self.0).serialize(output),
            false => self.0.serialize(output),
        }
    }
}

/// Reads its text in lower case, which it considers equal.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Caseless(#[serde(deserialize_with = "lower_case")] String);

impl PartialEq for Caseless {
    fn eq(&self, other: &Self) -> bool {
        self.0.eq_ignore_ascii_case(&other.0)
    }
}

/// Defines functions for `deserialize_with` that change a string.
macro_rules! conversions {
    ($($name:ident = $convert:expr;)*) => {$(
        fn $name<'de, D: serde::Deserializer<'de>>(input: D) -> Result<String, D::Error> {
            String::deserialize(input).map($convert)
        }
    )*};
}

conversions! {
    lower_case = |text| text.to_lowercase();
    unsigned = |text| text.replace('-', "");
    reversed = |text| text.chars().rev().collect();
    // Like a hash set, it has the original order in a few copies.
    shuffled = |text| if next_number() % 8 == 7 { text } else { text.chars().rev().collect() };
}

/// Returns another number each time, like a random ID or the clock.
fn next_number() -> u64 {
    thread_local!(static LAST: std::cell::Cell<u64> = const { std::cell::Cell::new(0) });
    LAST.replace(LAST.get() + 1)
}

fn write_next_number<S: serde::Serializer>(_: &u64, output: S) -> Result<S::Ok, S::Error> {
    output.serialize_u64(next_number())
}

fn at_most_nine<'de, D: serde::Deserializer<'de>>(input: D) -> Result<u8, D::Error> {
    Ok(u8::deserialize(input)?.min(9))
}

macro_rules! data {
    ($($item:item)*) => {$(
        #[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        $item
    )*};
}

data! {
    struct First { credit: u64, debt: u64 }
    struct Swapped { debt: i64, credit: u128, #[serde(default)] email: String }
    struct Reversed { debt: u64, credit: u64 }
    struct Replaced { debt: u64, #[serde(default)] points: u64 }
    struct Renamed { #[serde(alias = "credit")] points: u64, debt: u64 }
    struct Flat<T> { id: u8, #[serde(flatten)] inner: T }
    struct Sparse {
        #[serde(skip_serializing_if = "Option::is_none")] address: Option<IpAddr>,
        #[serde(skip_deserializing)] derived: u8,
    }
    #[serde(tag = "type")] enum Tagged<T> { #[default] Neither, Card(First), Invoice(T) }
    #[serde(untagged)] enum Untagged { #[default] Neither, Short(Replaced), Long(First) }
    #[serde(tag = "t", content = "c")] enum Adjacent<T, U> { #[default] Neither, In(T), Out(U) }
    #[serde(untagged)] enum Loose { X { #[serde(default)] x: u8 }, Y { y: u8 }, #[default] Neither }
    struct Quota { used: Size }
    struct Clamped { #[serde(deserialize_with = "at_most_nine")] level: u8 }
    struct Stamped { #[serde(serialize_with = "write_next_number")] saved_at: u64, debt: u64 }
    struct Sealed(#[serde(serialize_with = "write_next_number")] u64);
    struct Numbered { debt: u64, #[serde(default = "next_number")] id: u64 }
    struct Folder { #[serde(skip_deserializing)] used: BTreeMap<String, u8>, files: Vec<Quota> }
    struct Decimal(#[serde(deserialize_with = "unsigned")] String);
    struct Backwards(#[serde(deserialize_with = "reversed")] String);
    struct Joined(#[serde(deserialize_with = "shuffled")] String);
    struct Pet { name: String }
    struct Plant { name: String }
    #[serde(untagged)] enum Owned { #[default] Neither, Pet(Pet), Plant(Plant) }
    struct Order { id: String, line: Adjacent<Replaced, Renamed> }
    struct Counted(#[serde(deserialize_with = "lower_case")] String);
    struct Index { keys: BTreeMap<Counted, u8>, #[serde(default = "next_number")] id: u64 }
    struct Chain { previous: Option<Box<Self>> }
    enum Door { #[default] #[serde(alias = "Ajar")] Open, Shut }
    enum Gate { #[default] Shut, Open }
    enum Status { #[default] #[serde(skip)] Charging, Paid, Refunded }
}

const fn first(credit: u64, debt: u64) -> First {
    First { credit, debt }
}

const FIRST: First = first(1_000, 7);

/// Returns a chain with `len` links below its head.
fn chain(len: usize) -> Chain {
    let link = |previous, _| Chain {
        previous: Some(Box::new(previous)),
    };
    (0..len).fold(Chain::default(), link)
}

fn reread<T: Data>(state: impl Data) -> Result<T, Label> {
    let value = encode(&State(state)).unwrap();
    decode::<State<T>>(&value).map(|(state, _)| state.0)
}

#[track_caller]
fn assert_kept<T: Data>(state: T, layout: Layout) {
    let state = State(state);
    let value = encode(&state).unwrap();
    assert!(value.len() < 256 << 10);
    let (copy, found) = decode::<State<T>>(&value).unwrap();
    assert_eq!((copy.0, found), (state.0, layout));
}

#[track_caller]
fn assert_refused<T: Debug>(result: Result<T, Label>, text: &str) {
    assert_contains(result.unwrap_err(), text);
}

/// Asserts that a stored state is refused by the type `T`.
#[track_caller]
fn assert_unreadable_as<T: Data>(state: impl Data, text: &str) {
    assert_refused(reread::<T>(state), text);
}

#[track_caller]
fn assert_current(state: impl Data) {
    assert_kept(state, Layout::Current);
}

#[track_caller]
fn assert_unstorable(state: impl Data, text: &str) {
    assert_refused(encode(&State(state)), text);
}

const fn flat<T>(inner: T) -> Flat<T> {
    Flat { id: 1, inner }
}

#[test]
fn all_versions_have_a_fixed_encoding() {
    let state = State(FIRST);
    let named = b"\x02\x01\x00\x82\xa6credit\xcd\x03\xe8\xa4debt\x07";
    assert_eq!(*encode(&state).unwrap(), *named);
    let legacy = [1, 0xe8, 7, 7];
    let (copy, layout) = decode::<State<First>>(&legacy).unwrap();
    assert_eq!((copy.0, layout), (FIRST, Layout::Legacy));
    let map = BTreeMap::from([('a', Ok::<_, ()>(1))]);
    let positional = State((vec![FIRST], Some(()), map));
    let header = [2, 1, 2, 1, 174, 155, 145, 225, 194, 177, 254, 151, 207, 1];
    let body = [1, 0xe8, 7, 7, 1, 1, 1, b'a', 0, 2];
    assert_eq!(*encode(&positional).unwrap(), [&header[..], &body].concat());
    let compact = State(Quota { used: Size(7) });
    assert_eq!(*encode(&compact).unwrap(), *b"\x03\x01\x00\x81\xa4used\x07");
    for compressed in [
        &[2, 1, 1, 1, 1, 0, 0xfe, 0xff, 7][..],
        &[2, 1, 3, 1, 0x10, 7],
    ] {
        assert_eq!(decode::<State<u8>>(compressed).unwrap().0.0, 7);
    }
}

#[test]
fn ordinary_serde_types_and_attributes_are_kept() {
    let sparse = Sparse {
        address: Some([10, 0, 0, 1].into()),
        derived: 0,
    };
    assert_current(json!({ "gift": true, "lines": [1, -2, 0.5, null] }));
    assert_current((Sparse::default(), Tagged::Invoice(sparse.clone())));
    assert_current(flat(sparse));
    assert_current((Status::Paid, u128::MAX, i128::MIN, f64::INFINITY));
    assert_current(BTreeMap::from([((FIRST, Some(1), vec!['a']), ())]));
}

#[test]
fn fields_can_be_reordered_widened_added_and_renamed() {
    let swapped = reread::<Swapped>(FIRST).unwrap();
    assert_eq!((swapped.debt, swapped.credit), (7, 1_000));
    assert_eq!(swapped.email, "");
    let renamed = Renamed {
        points: 1_000,
        debt: 7,
    };
    assert_eq!(reread(FIRST), Ok(renamed.clone()));
    assert_eq!(reread(Tagged::Invoice(FIRST)), Ok(Tagged::Invoice(renamed)));
    assert_eq!(reread(json!({ "address": null })), Ok(Sparse::default()));
}

#[test]
fn unknown_or_mistyped_field_is_refused_by_name_at_any_depth() {
    let text = "field \"credit\" would be dropped";
    assert_unreadable_as::<Replaced>(FIRST, text);
    assert_unreadable_as::<Flat<Replaced>>(flat(FIRST), text);
    assert_unreadable_as::<BTreeMap<Replaced, ()>>(BTreeMap::from([(FIRST, ())]), text);
    assert_unreadable_as::<(First, Replaced, First)>((FIRST, FIRST, FIRST), text);
    let mut payments = vec![Tagged::Card(FIRST); 300];
    payments[150] = Tagged::Invoice(FIRST);
    assert_unreadable_as::<Vec<Tagged<Replaced>>>(payments, text);
    assert_unreadable_as::<First>(json!({ "credit": 1, "debt": -1 }), "debt");
    assert_unreadable_as::<(u8, u8)>((1, 2, 3), "length");
}

#[test]
fn state_at_the_limit_keeps_its_names_and_a_larger_one_is_refused() {
    let line = |number: u64| {
        let random = xxh3_64(&number.to_le_bytes());
        first(random % 128, random >> 57)
    };
    let mut lines = Vec::from_iter((0..65_534).map(line));
    assert_current(lines.clone());
    lines.push(line(0));
    assert_unstorable(lines, "131073 bytes, but the limit is 131072");
}

#[test]
fn nested_option_is_kept_by_position_and_refused_by_a_changed_type() {
    let state = (FIRST, Some(None::<u8>));
    assert_kept(state.clone(), Layout::Positional);
    assert_unreadable_as::<(Reversed, Option<Option<u8>>)>(state, "by position");
}

#[test]
fn state_that_would_change_when_it_is_loaded_is_not_encoded() {
    assert_unstorable(Untagged::Long(FIRST), "credit");
    assert_unstorable(Some(json!(null)), "would be `None`");
    let (clamped, quota) = (Clamped { level: 10 }, flat(Quota { used: Size(7) }));
    assert_unstorable(clamped, "field \"level\" would decode to another");
    assert_unstorable(quota, "field \"used\" would decode to another");
    assert_unstorable(Owned::Plant(Plant::default()), "another value");
    assert_refused(encode_loadable(&Status::Paid), "a variant would change");
    assert_refused(encode_loadable(&Sparse::default()), "omits `address`");
    assert_refused(encode_loadable(&json!(1)), "could not be loaded");
}

#[test]
fn field_that_one_variant_has_lost_is_found_among_others_that_have_it() {
    let mut entries = vec![Adjacent::Out(FIRST); 300];
    entries[150] = Adjacent::In(FIRST);
    assert_unreadable_as::<Vec<Adjacent<Replaced, First>>>(entries.clone(), "credit");
    assert_unreadable_as::<Vec<Adjacent<Replaced, Renamed>>>(entries, "credit");
    let moved = json!([{ "t": "In", "c": { "points": 9 } }, { "t": "Out", "c": { "debt": 1 } }]);
    assert_unreadable_as::<Vec<Adjacent<Sparse, Replaced>>>(moved, "points");
    assert_unstorable(flat(Loose::Y { y: 5 }), "\"y\"");
}

#[test]
fn state_with_a_renamed_variant_is_outdated() {
    let value = encode(&State("Ajar".to_owned())).unwrap();
    assert_eq!(decode::<State<Door>>(&value).unwrap().1, Layout::Other);
}

#[test]
fn positions_of_variants_and_nested_options_are_distinguished() {
    let doors = (vec![Door::Open, Door::Shut], Some(()));
    assert_unreadable_as::<(Vec<Gate>, Option<()>)>(doors, "by position");
    let fingerprint = |options: [_; 2]| draft(&State(options.to_vec())).unwrap().fingerprint();
    assert_ne!(fingerprint([Some(()), None]), fingerprint([None, Some(())]));
}

#[test]
fn inexact_readable_form_that_release_0_1_4_has_stored_by_position_is_outdated() {
    let state = State(Quota { used: Size(1_234) });
    let digest = draft(&state).unwrap().shape(&state).unwrap().digest;
    let header = Header {
        state_version: 1,
        body: Body::Positional(Some(digest)),
    };
    let value = postcard::serialize_with_flavor(&(header, &state), vec![FORMAT_V2]).unwrap();
    assert_eq!(decode::<State<Quota>>(&value).unwrap().0.0, state.0);
    assert_eq!(inspect::<State<Quota>>(&value), Ok(Layout::Other));
    assert_eq!(encode(&state).unwrap()[0], FORMAT_V3);
    assert_current(Steps(vec![2, 1]));
}

#[cfg(all(unix, feature = "control"))]
#[test]
fn compact_state_is_unchanged_after_it_is_shown_and_replaced() {
    let value = encode(&State(Quota { used: Size(1_234) })).unwrap();
    let (version, bytes) = edit::stored_names(&value).unwrap().unwrap();
    let (version, bytes) = (Some(version), bytes.into());
    let replacement = edit::Replacement { version, bytes };
    let accepted = edit::accept::<State<Quota>>(&replacement);
    assert_eq!(accepted, Ok(value));
}

#[test]
fn field_that_is_only_written_makes_a_state_neither_unstorable_nor_outdated() {
    let inner = Sparse {
        address: None,
        derived: 5,
    };
    let value = encode(&State(vec![Flat { id: 1, inner }; 40])).unwrap();
    let (copy, layout) = decode::<State<Vec<Flat<Sparse>>>>(&value).unwrap();
    assert_eq!((copy.0[39].inner.derived, layout), (0, Layout::Current));
    let (saved_at, debt) = (0, 7);
    let copy: Stamped = reread(Stamped { saved_at, debt }).unwrap();
    assert_eq!(copy.debt, debt);
}

#[test]
fn removed_field_is_refused_beside_a_default_that_differs_each_time() {
    assert_unreadable_as::<Numbered>(FIRST, "credit");
}

#[test]
fn removed_field_is_found_among_many_that_an_alias_keeps() {
    let order = |number: u64| {
        let line = match number {
            150 => Adjacent::In(first(number, 1_000)),
            _ => Adjacent::Out(first(number, 1_000)),
        };
        json!({ "id": number.to_string(), "line": line })
    };
    assert_unreadable_as::<Vec<Order>>(Vec::from_iter((1..300).map(order)), "credit");
}

#[test]
fn deep_state_is_stored_up_to_the_limit_and_refused_beyond_it() {
    let value = encode(&State(chain(4_095))).unwrap();
    let (copy, _) = decode::<State<Chain>>(&value).unwrap();
    let links = std::iter::successors(Some(&copy.0), |link| link.previous.as_deref());
    assert_eq!(links.count(), 4_096);
    assert_unstorable(chain(4_096), "nested more than 8192 deep");
    let hostile = [&[FORMAT_V2, 1, 0][..], &[0x91; 100_000]].concat();
    let decoded = decode::<State<serde_json::Value>>(&hostile);
    assert_refused(decoded.map(drop), "nested more than");
}

#[test]
fn field_that_is_not_compared_hides_no_other_difference() {
    let quota = Quota { used: Size(1_234) };
    let used = BTreeMap::from([("alice".to_owned(), 1)]);
    let files = vec![quota.clone()];
    let folder = Folder { used, files };
    let copy: Folder = reread(folder.clone()).unwrap();
    assert_eq!(copy.files, folder.files);
    let stamps = BTreeMap::from_iter((0..300).map(|key| (key.to_string(), Stamped::default())));
    let state = (stamps, quota.clone(), Some(None::<u8>));
    let copy: (BTreeMap<String, Stamped>, Quota, Option<Option<u8>>) = reread(state).unwrap();
    assert_eq!((copy.1, copy.2), (quota, Some(None)));
}

#[test]
fn difference_without_a_meaning_is_stored_with_names_unlike_a_similar_one() {
    assert_eq!(reread(Decimal("-0.00".into())), Ok(Decimal("0.00".into())));
    assert_unstorable(Decimal("-0.01".into()), "another value");
    assert_eq!(encode(&State(Joined("ab".into()))).unwrap()[2], 0);
    assert_unstorable(Backwards("ab".into()), "another value");
    assert_eq!(reread::<String>(Caseless("Ann".into())).unwrap(), "Ann");
}

#[test]
fn deep_message_is_decoded_on_an_ordinary_stack() {
    let body = wire::encode_named(&chain(4_000), 0).unwrap();
    assert!(wire::decode::<Chain>(&body, Format::Named(Preamble::Absent)).is_ok());
}

#[test]
fn part_that_differs_each_time_is_stored_anywhere_and_excuses_no_neighbour() {
    type Mixed = (
        Vec<Result<Sealed, ()>>,
        BTreeMap<IpAddr, Sealed>,
        Vec<(Sealed, Size)>,
    );
    let by_address = BTreeMap::from([([10, 0, 0, 1].into(), Sealed(0))]);
    let sizes = vec![(Sealed(0), Size(1_234))];
    let state: Mixed = (vec![Ok(Sealed(0))], by_address, sizes);
    assert_eq!(reread::<Mixed>(state).unwrap().2[0].1, Size(1_234));
    assert_unstorable((Sealed(0), Clamped { level: 10 }), "another value");
}

#[test]
fn converted_keys_of_a_large_map_take_a_bounded_number_of_probes() {
    let keys = BTreeMap::from_iter((0..600).map(|number| (format!("K{number}"), 1)));
    let index: Index = reread(json!({ "keys": keys })).unwrap();
    assert_eq!(index.keys.len(), 600);
    // Each successful decoding has taken a number.
    assert!(next_number() < 300);
}

#[test]
fn message_that_normalizes_itself_is_sent_as_it_is_by_position() {
    let body = wire::encode_named(&Clamped { level: 10 }, 0).unwrap();
    let decoded = wire::decode(&body, Format::Named(Preamble::Absent));
    assert_eq!(decoded, Ok(Clamped { level: 9 }));
}

#[test]
fn value_that_differs_each_time_makes_a_state_outdated_only_beside_another_change() {
    let value = encode(&State((Stamped::default(), FIRST))).unwrap();
    let same = inspect::<State<(Stamped, First)>>(&value);
    let renamed = inspect::<State<(Stamped, Renamed)>>(&value);
    assert_eq!((same, renamed), (Ok(Layout::Similar), Ok(Layout::Other)));
}
