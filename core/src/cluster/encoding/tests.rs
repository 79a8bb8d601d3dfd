//! Derived types through the default encoding. `actor/format/generated` has generated ones.

#![expect(clippy::disallowed_types, reason = "users' messages contain hash sets")]

use std::collections::HashSet;
use std::fmt::Debug;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::encode_checked;
use crate::cluster::error::Rejection;
use crate::cluster::positional::decode;

macro_rules! types {
    ($($item:item)*) => {$(
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        $item
    )*};
}

types! {
    enum Order {
        #[serde(alias = "A", alias = "Z")] Open { #[serde(alias = "a")] id: u8, #[serde(skip)] cache: u8 },
        #[serde(skip_serializing)] Old,
        #[serde(rename(serialize = "Shut"))] Close,
        #[serde(skip_deserializing)] Local(u8),
        Deposit(u8),
        Withdraw(u8),
        Audit,
        #[serde(other)] Unknown,
    }
    struct OneWay { #[serde(default, skip_serializing)] read: u8, #[serde(skip_deserializing)] written: u8 }
    struct Sparse { #[serde(skip_serializing_if = "Option::is_none")] first: Option<u8>, rest: Vec<u8> }
    struct Pair(#[serde(skip_serializing_if = "Option::is_none")] Option<u8>, Vec<u8>);
    struct Converted {
        #[serde(deserialize_with = "lowercase")] name: String,
        #[serde(serialize_with = "nonce")] nonce: u64,
        set: HashSet<u8>,
        patch: Option<Option<u8>>,
    }
    struct Counted { #[serde(deserialize_with = "counted")] number: u8 }
}

static DECODED: AtomicU64 = AtomicU64::new(0);

fn counted<'de, D: Deserializer<'de>>(input: D) -> Result<u8, D::Error> {
    DECODED.fetch_add(1, Ordering::Relaxed);
    u8::deserialize(input)
}

fn lowercase<'de, D: Deserializer<'de>>(input: D) -> Result<String, D::Error> {
    Ok(String::deserialize(input)?.to_lowercase())
}

fn nonce<T, S: Serializer>(_: &T, output: S) -> Result<S::Ok, S::Error> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed).serialize(output)
}

#[track_caller]
fn assert_arrives<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T) {
    let bytes = encode_checked(value, 0).unwrap();
    assert_eq!(bytes, postcard::to_vec(value).unwrap());
    assert_eq!(decode(&bytes).as_ref(), Ok(value));
}

#[track_caller]
fn assert_refused<T: Serialize + DeserializeOwned>(value: &T) {
    for _ in 0..2 {
        let problem = Rejection::from(encode_checked(value, 0).unwrap_err()).to_string();
        assert!(problem.contains("to the end of their enum"), "{problem}");
    }
}

#[test]
fn only_shifted_variants_are_refused() {
    let open = Order::Open { id: 1, cache: 0 };
    for order in [open, Order::Close, Order::Unknown] {
        assert_arrives(&vec![Some(order)]);
    }
    for order in [Order::Local(1), Order::Deposit(1), Order::Audit] {
        assert_refused(&vec![Some(Order::Unknown), Some(order)]);
    }
}

#[test]
fn shifted_field_is_refused_after_a_value_that_arrived() {
    let one_way = |written| OneWay { read: 0, written };
    assert_arrives(&one_way(0));
    assert_refused(&one_way(1));
    let rest = || vec![0];
    let sparse = |first, rest| Sparse { first, rest };
    assert_arrives(&sparse(Some(1), rest()));
    assert_refused(&(sparse(None, rest()), 0_u8, rest()));
    assert_arrives(&(Pair(Some(1), rest()), 0_u8, rest()));
    assert_refused(&(Pair(None, rest()), 0_u8, rest()));
}

#[test]
fn conversions_nonces_and_hash_sets_are_sent() {
    let converted = || Converted {
        name: "Ada".into(),
        nonce: 0,
        set: (0..50).collect(),
        patch: Some(None),
    };
    assert_refused(&(converted(), Order::Deposit(1)));
    encode_checked(&(converted(), Order::Unknown), 0).unwrap();
}

#[test]
fn only_the_first_value_of_a_type_is_checked_for_shifts() {
    let [first, second] = [1, 2].map(|number| {
        encode_checked(&Counted { number }, 0).unwrap();
        DECODED.load(Ordering::Relaxed)
    });
    assert!(first > 0, "the first value was not decoded");
    assert_eq!(first, second);
}
