//! States through their encoding, and through changes of their types.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::IpAddr;

use serde_json::json;
use xxhash_rust::xxh3::xxh3_64;

use super::*;
use crate::actor::{Actor, ActorContext};

trait Data: Serialize + DeserializeOwned + Default + Debug + PartialEq + Send + 'static {}
impl<T: Serialize + DeserializeOwned + Default + Debug + PartialEq + Send + 'static> Data for T {}

#[derive(Default, Serialize, Deserialize)]
struct State<T>(T);

impl<T: Data> Actor for State<T> {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult {
        Ok(())
    }
}

impl<T: Data> ClusterActor for State<T> {
    const NAME: &str = "state";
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
    enum Door { #[default] #[serde(alias = "Ajar")] Open, Shut }
    enum Gate { #[default] Shut, Open }
    enum Status { #[default] #[serde(skip)] Charging, Paid, Refunded }
}

const FIRST: First = First {
    credit: 1_000,
    debt: 7,
};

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
    let problem = result.unwrap_err();
    assert!(problem.contains(text), "{problem}");
}

#[test]
fn both_versions_have_a_fixed_encoding() {
    let state = State(FIRST);
    assert_eq!(
        *encode(&state).unwrap(),
        *b"\x02\x01\x00\x82\xa6credit\xcd\x03\xe8\xa4debt\x07"
    );
    let legacy = Draft::new(&state).encode(&state, true).unwrap();
    assert_eq!(*legacy, [1, 0xe8, 7, 7]);
    let (copy, layout) = decode::<State<First>>(&legacy).unwrap();
    assert_eq!((copy.0, layout), (FIRST, Layout::Legacy));
    let positional = State((
        vec![FIRST],
        Some(()),
        BTreeMap::from([('a', Ok::<_, ()>(1))]),
    ));
    let header = [2, 1, 2, 1, 174, 155, 145, 225, 194, 177, 254, 151, 207, 1];
    let body = [1, 0xe8, 7, 7, 1, 1, 1, b'a', 0, 2];
    assert_eq!(*encode(&positional).unwrap(), [&header[..], &body].concat());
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
    assert_kept(
        json!({ "gift": true, "lines": [1, -2, 0.5, null] }),
        Layout::Current,
    );
    assert_kept(
        (Sparse::default(), Tagged::Invoice(sparse.clone())),
        Layout::Current,
    );
    assert_kept(
        Flat {
            id: 1,
            inner: sparse,
        },
        Layout::Current,
    );
    assert_kept(
        (Status::Paid, u128::MAX, i128::MIN, f64::INFINITY),
        Layout::Current,
    );
    assert_kept(
        BTreeMap::from([((FIRST, Some(1), vec!['a']), ())]),
        Layout::Current,
    );
}

#[test]
fn fields_can_be_reordered_widened_added_and_renamed() {
    let email = String::new();
    assert_eq!(
        reread(FIRST),
        Ok(Swapped {
            debt: 7,
            credit: 1_000,
            email
        })
    );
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
    assert_refused(reread::<Replaced>(FIRST), text);
    assert_refused(
        reread::<Flat<Replaced>>(Flat {
            id: 1,
            inner: FIRST,
        }),
        text,
    );
    assert_refused(
        reread::<BTreeMap<Replaced, ()>>(BTreeMap::from([(FIRST, ())])),
        text,
    );
    assert_refused(
        reread::<(First, Replaced, First)>((FIRST, FIRST, FIRST)),
        text,
    );
    let mut payments = vec![Tagged::Card(FIRST); 300];
    payments[150] = Tagged::Invoice(FIRST);
    assert_refused(reread::<Vec<Tagged<Replaced>>>(payments), text);
    assert_refused(reread::<First>(json!({ "credit": 1, "debt": -1 })), "debt");
    assert_refused(reread::<(u8, u8)>((1, 2, 3)), "length");
}

#[test]
fn state_at_the_limit_keeps_its_names_and_a_larger_one_is_refused() {
    let line = |number: u64| {
        let random = xxh3_64(&number.to_le_bytes());
        First {
            credit: random % 128,
            debt: random >> 57,
        }
    };
    let mut lines = Vec::from_iter((0..65_534).map(line));
    assert_kept(lines.clone(), Layout::Current);
    lines.push(line(0));
    assert_refused(
        encode(&State(lines)),
        "131073 bytes, but the limit is 131072",
    );
}

#[test]
fn nested_option_is_kept_by_position_and_refused_by_a_changed_type() {
    let state = (FIRST, Some(None::<u8>));
    assert_kept(state.clone(), Layout::Positional);
    assert_refused(
        reread::<(Reversed, Option<Option<u8>>)>(state),
        "by position",
    );
}

#[test]
fn state_that_would_change_when_it_is_loaded_is_not_encoded() {
    assert_refused(encode(&State(Untagged::Long(FIRST))), "credit");
    assert_refused(encode(&State(Some(json!(null)))), "would be `None`");
    assert_refused(encode_loadable(&Status::Paid), "a variant would change");
    assert_refused(encode_loadable(&Sparse::default()), "omits `address`");
    assert_refused(encode_loadable(&json!(1)), "could not be loaded");
}

#[test]
fn field_that_one_variant_has_lost_is_found_among_others_that_have_it() {
    let mut entries = vec![Adjacent::Out(FIRST); 300];
    entries[150] = Adjacent::In(FIRST);
    assert_refused(
        reread::<Vec<Adjacent<Replaced, First>>>(entries.clone()),
        "credit",
    );
    assert_refused(
        reread::<Vec<Adjacent<Replaced, Renamed>>>(entries),
        "credit",
    );
    let moved = json!([{ "t": "In", "c": { "points": 9 } }, { "t": "Out", "c": { "debt": 1 } }]);
    assert_refused(reread::<Vec<Adjacent<Sparse, Replaced>>>(moved), "points");
    assert_refused(
        encode(&State(Flat {
            id: 1,
            inner: Loose::Y { y: 5 },
        })),
        "\"y\"",
    );
}

#[test]
fn state_with_a_renamed_variant_is_outdated() {
    let value = encode(&State("Ajar".to_owned())).unwrap();
    assert_eq!(decode::<State<Door>>(&value).unwrap().1, Layout::Other);
}

#[test]
fn positions_of_variants_and_nested_options_are_distinguished() {
    let doors = (vec![Door::Open, Door::Shut], Some(()));
    assert_refused(reread::<(Vec<Gate>, Option<()>)>(doors), "by position");
    let fingerprint = |options| Draft::new(&State(options)).fingerprint;
    assert_ne!(
        fingerprint(vec![Some(()), None]),
        fingerprint(vec![None, Some(())])
    );
}
