//! Random values that cover serde's data model. Their domains are so small that two of them often
//! differ in one detail.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

use serde::{Deserialize, Serialize};

use crate::common::Rng;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) enum Sample {
    /// The default state of an actor, which is never generated.
    #[default]
    Initial,
    Unit,
    Flag(bool),
    Narrow(i8, u8, i16, u16, i32, u32),
    Wide(i64, u64, i128, u128),
    Float(f32, f64),
    Char(char),
    Text(Text),
    Address(IpAddr),
    Optional(Option<Option<u8>>),
    List(Vec<Self>),
    Map(BTreeMap<(u8, bool), Self>),
    Record {
        left: Box<Self>,
        right: Pair,
    },
    Rounded(Rounded),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Pair {
    first: u8,
    second: u8,
}

/// A string whose `Debug` output is only its length, to keep reports short.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Text(String);

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// A number that becomes even when it is decoded.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(from = "u8", into = "u8")]
pub(super) struct Rounded(pub(super) u8);

impl From<u8> for Rounded {
    fn from(number: u8) -> Self {
        Self(number & !1)
    }
}

impl From<Rounded> for u8 {
    fn from(rounded: Rounded) -> Self {
        rounded.0
    }
}

impl Sample {
    pub(super) fn text(len: usize) -> Self {
        Self::Text(Text("x".repeat(len)))
    }

    /// Returns a value that every encoding of a state preserves.
    pub(super) fn generate(rng: &mut Rng) -> Self {
        let kind = rng.between(0, 12);
        Self::of_kind(kind, rng)
    }

    /// Returns a value of the same variant, if that is generated.
    pub(super) fn similar(&self, rng: &mut Rng) -> Self {
        let samples = (0..40).map(|_| Self::generate(rng));
        let mut similar =
            samples.filter(|other| std::mem::discriminant(other) == std::mem::discriminant(self));
        similar.next().unwrap_or(Self::Unit)
    }

    fn of_kind(kind: u64, rng: &mut Rng) -> Self {
        // One field is set, so that it alone distinguishes two values.
        let set = rng.between(0, 5) as u8;
        let bit = |field| u8::from(set == field);
        let nested = |rng: &mut Rng| Self::of_kind(rng.between(0, 9), rng);
        match kind {
            0 => Self::Unit,
            1 => Self::Flag(set < 3),
            2 => Self::Narrow(
                -(bit(0) as i8),
                bit(1),
                bit(2).into(),
                bit(3).into(),
                bit(4).into(),
                bit(5).into(),
            ),
            3 => Self::Wide(
                i64::MIN * i64::from(bit(0)),
                u64::MAX * u64::from(bit(1)),
                i128::MIN * i128::from(bit(2)),
                u128::MAX * u128::from(bit(3)),
            ),
            4 => Self::Float(f32::from(bit(0)) / 3.0, f64::from(bit(1)) / 3.0),
            5 => Self::Char(rng.one_of(&['a', 'ä'])),
            // The longer texts are compressed.
            6 => Self::text(rng.one_of(&[0, 1, 160, 300, 301])),
            7 => Self::Address(Ipv4Addr::new(192, 0, 2, set).into()),
            8 | 9 => Self::Optional(rng.one_of(&[None, Some(None), Some(Some(0)), Some(Some(1))])),
            10 => Self::List((0..set / 2).map(|_| nested(rng)).collect()),
            11 => Self::Map(
                (0..set / 2)
                    .map(|key| ((key, set.is_multiple_of(2)), nested(rng)))
                    .collect(),
            ),
            _ => Self::Record {
                left: Box::new(nested(rng)),
                right: Pair {
                    first: bit(0),
                    second: bit(1),
                },
            },
        }
    }

    /// Returns whether it contains `Some(None)`, which only the positional encoding preserves.
    pub(super) fn needs_positions(&self) -> bool {
        if let Self::List(items) = self {
            items.iter().any(Self::needs_positions)
        } else if let Self::Map(items) = self {
            items.values().any(Self::needs_positions)
        } else if let Self::Record { left, .. } = self {
            left.needs_positions()
        } else {
            *self == Self::Optional(Some(None))
        }
    }
}
