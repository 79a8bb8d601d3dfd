//! The check that an encoding decodes to the value from which it was made.
//!
//! Usually the value and its decoded copy have equal [`Contents`]. A few differences do not come from
//! the encoding, and are tolerated only in the places that show their cause.

use std::borrow::Cow;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::body::{Encoded, Form, check_fields, from_named, to_named};
use super::contents::{Contents, FieldIds, Places, places};
use super::fields;
use super::shape::Shape;
use crate::cluster::message::catch_errors;
use crate::cluster::positional::{decode_copy, to_positional};
use crate::cluster::remote_reply::for_comparison;
use crate::label::Label;

/// The number of copies among which two hash maps have different orders, except by a chance of 2^-64.
const COPIES_MAX: usize = 64;

pub(super) const NESTED_NULL: &str =
    "an `Option` that contains a null, as `Some(None)` does, would be `None`: use an enum instead";

/// Returns whether a copy may stand for a value, although serde shows a difference.
pub(crate) type IsEquivalent<T> = fn(&T, &T) -> bool;

/// An encoding that has the data of the value.
pub(super) struct Candidate {
    pub(super) encoded: Encoded<Vec<u8>>,
    /// Whether it may have lost the order of a sequence, so that another encoding is preferable.
    pub(super) is_reordered: bool,
}

pub(super) struct Check<'a, T> {
    pub(super) value: &'a T,
    pub(super) contents: &'a Contents,
    pub(super) readable: &'a Result<Vec<u8>, Label>,
    pub(super) is_equivalent: IsEquivalent<T>,
    pub(super) len_max: usize,
}

/// Returns `true` if the value would also become `copy` by position, so that the difference comes
/// from its own `Deserialize`.
pub(crate) fn is_as_by_position<T: Serialize + DeserializeOwned>(value: &T, copy: &T) -> bool {
    let compare = || -> Result<bool, Label> {
        let bytes = to_positional(value)?;
        let other: T = decode_copy(&bytes)?;
        Ok(Contents::of(&other)?.has_values_of(&Contents::of(copy)?))
    };
    compare().unwrap_or(false)
}

impl<T: Serialize + DeserializeOwned> Check<'_, T> {
    /// Returns `None` if the MessagePack decodes to another value.
    pub(super) fn named(&self, form: Form) -> Result<Option<Candidate>, Label> {
        let encode = || to_named(self.value, form);
        let decode = |bytes: &[u8]| for_comparison(|| from_named::<T>(bytes, form));
        let mut named = match form {
            Form::Readable => Cow::Borrowed(self.readable.as_deref().map_err(Label::clone)?),
            Form::Compact => Cow::Owned(encode()?),
        };
        let copy = decode(&named)?;
        let copied = Contents::of(&copy)?;
        if !self.contents.has_values_of(&copied) {
            let comparison = check_fields(&named, form, &copy)?;
            if let Some(name) = comparison.dropped {
                return Err(format!("its field {name:?} would be dropped").into());
            }
            match tolerated(
                self.value,
                self.is_equivalent,
                &comparison.unread,
                &encode,
                &decode,
            )? {
                Some(bytes) => named = Cow::Owned(bytes),
                None => return Ok(None),
            }
        }
        Ok(Some(Candidate {
            encoded: Encoded::compress(form, &named, self.len_max)?,
            is_reordered: self.contents.hides_order_from(&copied),
        }))
    }

    pub(super) fn positional(&self) -> Option<Candidate> {
        // postcard does not record its depth, so a reader could not size its stack. A skipped field
        // shifts the later ones, even if this value happens to survive that.
        if self.contents.traits.is_deep || Shape::of(self.value).ok()?.skipped.is_some() {
            return None;
        }
        let encode = || to_positional(self.value);
        let decode = decode_copy::<T>;
        let mut bytes = encode().ok()?;
        let mut copy = decode(&bytes).ok()?;
        let copied = Contents::of(&copy).ok()?;
        if !self.contents.has_values_of(&copied) {
            bytes = tolerated(
                self.value,
                self.is_equivalent,
                &FieldIds::new(),
                &encode,
                &decode,
            )
            .ok()??;
            copy = decode(&bytes).ok()?;
        }
        let digest = Shape::of(&copy).ok()?.digest;
        (bytes.len() <= self.len_max).then(|| Candidate {
            encoded: Encoded::positional(Some(digest), bytes),
            is_reordered: self.contents.hides_order_from(&copied),
        })
    }

    /// Describes how the value differs from the copy that its readable form decodes to.
    pub(super) fn alteration(&self) -> Label {
        let describe = || {
            let named = self.readable.as_ref().map_err(Label::clone)?;
            let copy: T = for_comparison(|| from_named(named, Form::Readable))?;
            if Contents::of(&copy)?.traits.nested_nulls < self.contents.traits.nested_nulls {
                return Ok(NESTED_NULL.into());
            }
            let unread = check_fields(named, Form::Readable, &copy)?.unread;
            let change_in = |form: Form| {
                let before = to_named(self.value, form).ok()?;
                let after = to_named(&copy, form).ok()?;
                fields::first_change(&before, &after, &unread)
            };
            let field = change_in(Form::Readable).or_else(|| change_in(Form::Compact));
            let part = field.map_or("a part of it".into(), |name| format!("its field {name:?}"));
            Ok(format!(
                "{part} would decode to another value: look for a conversion, a rounded readable form \
                 together with `flatten` or `tag`, or an `untagged` variant that an earlier one also fits; \
                 for a state, `ClusterActor::is_equivalent` can accept the difference"
            )
            .into())
        };
        describe().unwrap_or_else(|problem| problem)
    }
}

/// Encodes the value again, and returns the bytes if each difference of their copy has a harmless
/// cause. `unread` has the fields that the type only writes.
pub(super) fn tolerated<T: Serialize>(
    value: &T,
    is_equivalent: IsEquivalent<T>,
    unread: &FieldIds,
    encode: &dyn Fn() -> Result<Vec<u8>, Label>,
    decode: &dyn Fn(&[u8]) -> Result<T, Label>,
) -> Result<Option<Vec<u8>>, Label> {
    let before = places(value, unread);
    let bytes = encode()?;
    let copy = decode(&bytes)?;
    let copied = places(&copy, unread);
    // A place differs even from itself if it has a nonce, or a clock or a shared counter that
    // has advanced at any time since the first sample.
    let after = places(value, unread);
    let differs = |other: &Places, place: &u64| before.get(place) != other.get(place);
    let all = before.keys().chain(copied.keys());
    let mut altered = Vec::from_iter(all.filter(|at| differs(&copied, at) && !differs(&after, at)));
    if altered.is_empty() || catch_errors(|| Ok::<_, Label>(is_equivalent(value, &copy)))? {
        return Ok(Some(bytes));
    }
    // A hash map that is serialized into a string has another order in some copies.
    let shuffled = |places: &Places, place: &u64| places.get(place).map(|scalars| scalars.shuffled);
    let is_reordered = |place: &&u64| shuffled(&before, place) == shuffled(&copied, place);
    if altered.iter().all(is_reordered) {
        for _ in 0..COPIES_MAX {
            let other = places(&decode(&bytes)?, unread);
            altered.retain(|place| other.get(*place) == copied.get(*place));
            if altered.is_empty() {
                return Ok(Some(bytes));
            }
        }
    }
    Ok(None)
}
