//! The check that a value in the default encoding does not arrive as another value.
//!
//! Serde counts a skipped variant when it writes an index, but not when it reads one, and a field
//! that is skipped in one direction shifts the later ones. Only decoding reveals that. It is a
//! property of the type, so the sender compares a value with its copy only if it has unverified
//! [`Sites`]. A receiver whose type differs from the sender's detects that by the digest of
//! the [`received_shape`].

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::body::{Form, from_named_quickly, to_named};
use super::check::{IsEquivalent, tolerated};
use super::contents::{Contents, FieldIds, places, with_stack};
use super::fields;
use super::parts::SHIFTED;
use super::shape::Shape;
use super::sites::Sites;
use crate::cluster::error::Rejection;
use crate::cluster::positional::{self, EncodeError, decode_copy, to_positional};
use crate::cluster::remote_reply::{self, for_comparison};
use crate::label::Label;

/// Like [`positional::encode`], but fails if the bytes would decode to another value.
pub(crate) fn encode_checked<T: Serialize + DeserializeOwned>(
    value: &T,
    replies: usize,
) -> Result<Vec<u8>, EncodeError> {
    let bytes = positional::encode(value, replies)?;
    if is_shifted(value, &bytes) {
        return Err(Rejection::Unencodable(SHIFTED.into()).into());
    }
    Ok(bytes)
}

/// Returns `true` if `bytes`, the postcard of `value`, decode to another value.
///
/// Bytes that do not decode are left to the receiver, whose release may be able to read them.
pub(crate) fn is_shifted<T: Serialize + DeserializeOwned>(value: &T, bytes: &[u8]) -> bool {
    // `TypeId` would need `T: 'static`. Types that share this address also decode alike.
    let mut sites = Sites::new((decode_copy::<T> as *const ()).addr());
    let check = || sites.collect(value) && verify(value, bytes, &sites) == Ok(false);
    remote_reply::encoding(check).0
}

/// Returns the shape that a reader with the same type computes for `bytes`, the postcard of `value`.
///
/// It is that of a decoded copy, because the type's own conversions can change the shape.
pub(crate) fn received_shape<T: Serialize + DeserializeOwned>(
    value: &T,
    bytes: &[u8],
) -> Option<Shape> {
    let copy = decode_copy::<T>(bytes);
    let (shape, _) = remote_reply::encoding(|| Shape::of_message(copy.as_ref().unwrap_or(value)));
    shape.ok()
}

/// Returns whether the bytes decode to the value.
#[cold]
fn verify<T: Serialize + DeserializeOwned>(
    value: &T,
    bytes: &[u8],
    sites: &Sites,
) -> Result<bool, Label> {
    let contents = Contents::of(value)?;
    with_stack(contents.traits.is_deep, || {
        let copy: T = decode_copy(bytes)?;
        // A field that is only written equals its copy while it has its default value, which
        // proves nothing about the next value.
        let reads_all = to_named(value, Form::Compact).is_ok_and(|named| {
            fields::are_read(&named, &sites.fields, &|bytes| {
                decode_named::<T>(bytes).is_ok()
            })
        });
        let copied = Contents::of(&copy);
        // Such a field can make up for an omitted one. The elements between them may then merely
        // change their order, which is otherwise tolerated for hash sets.
        if !reads_all && sites.omitted.is_some() {
            return Ok(copied.is_ok_and(|copy| copy.fingerprint() == contents.fingerprint()));
        }
        if !copied.is_ok_and(|copied| contents.has_values_of(&copied)) {
            let is_equivalent: IsEquivalent<T> = match reads_all {
                true => is_as_by_name,
                false => |_, _| false,
            };
            let encode = || to_positional(value);
            if tolerated(
                value,
                is_equivalent,
                &FieldIds::new(),
                &encode,
                &decode_copy,
            )?
            .is_none()
            {
                return Ok(false);
            }
        }
        if reads_all {
            sites.mark_verified();
        }
        Ok(true)
    })
}

fn decode_named<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Label> {
    for_comparison(|| from_named_quickly(bytes, Form::Compact))
}

/// Returns `true` if each place in which `copy` differs also changes with names, so that the
/// difference comes from the type's own conversions.
fn is_as_by_name<T: Serialize + DeserializeOwned>(value: &T, copy: &T) -> bool {
    let places = |value: &T| places(value, &FieldIds::new());
    let by_name = || {
        Some(places(
            &decode_named(&to_named(value, Form::Compact).ok()?).ok()?,
        ))
    };
    let (Some(first), own, copied, Some(second)) =
        (by_name(), places(value), places(copy), by_name())
    else {
        return false;
    };
    own.keys().chain(copied.keys()).all(|place| {
        let [own, copied, first, second] =
            [&own, &copied, &first, &second].map(|map| map.get(place));
        copied == own || copied == first || first != second
    })
}
