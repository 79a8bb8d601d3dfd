//! The check that an encoding decodes to the value from which it was made.
//!
//! Usually the value and its decoded copy have equal [`Contents`]. A few differences do not come from
//! the encoding, and are tolerated only in the fields that show their cause.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::body::{Encoded, Form, check_fields, for_comparison, from_named, to_named};
use super::contents::{Contents, FieldIds, Tolerance};
use super::fields;
use super::shape::Shape;
use crate::cluster::message::{self, catch_errors, truncated};
use crate::label::Label;

/// The number of searches for fields that change by themselves. Each may see another clock advance.
const SAMPLES_MAX: usize = 8;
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
    /// The readable form, from before any other encoding.
    pub(super) readable: &'a Result<Vec<u8>, Label>,
    pub(super) is_equivalent: IsEquivalent<T>,
    pub(super) len_max: usize,
}

pub(super) fn to_positional(value: &impl Serialize) -> Result<Vec<u8>, Label> {
    catch_errors(|| postcard::to_stdvec(value))
}

impl<T: Serialize + DeserializeOwned> Check<'_, T> {
    /// Returns `None` if the MessagePack decodes to another value.
    pub(super) fn named(&self, form: Form) -> Result<Option<Candidate>, Label> {
        let compact;
        let named = match form {
            Form::Readable => self.readable.as_ref().map_err(Label::clone)?,
            Form::Compact => {
                compact = to_named(self.value, form)?;
                &compact
            }
        };
        let decode = || for_comparison(|| from_named::<T>(named, form));
        let copy = decode()?;
        let copied = Contents::of(&copy)?;
        if !self.contents.has_values_of(&copied) {
            let comparison = check_fields(named, form, &copy)?;
            if let Some(name) = comparison.dropped {
                return Err(format!("its field {name:?} would be dropped").into());
            } else if !self.tolerates(&copy, comparison.unread, &decode)? {
                return Ok(None);
            }
        }
        Ok(Some(Candidate {
            encoded: Encoded::compress(form, named, self.len_max)?,
            is_reordered: self.contents.hides_order_from(&copied),
        }))
    }

    pub(super) fn positional(&self) -> Option<Candidate> {
        // A reader cannot tell in advance how much stack postcard needs. A skipped field shifts the
        // later ones, even if this value happens to survive that.
        if self.contents.traits.is_deep || Shape::of(self.value).ok()?.skipped.is_some() {
            return None;
        }
        let bytes = to_positional(self.value)
            .ok()
            .filter(|bytes| bytes.len() <= self.len_max)?;
        let decode = || for_comparison(|| message::decode::<T>(&bytes));
        let copy = decode().ok()?;
        let copied = Contents::of(&copy).ok()?;
        if !self.contents.has_values_of(&copied)
            && !self.tolerates(&copy, FieldIds::new(), &decode).ok()?
        {
            return None;
        }
        Some(Candidate {
            encoded: Encoded::positional(Some(Shape::of(&copy).ok()?.digest), bytes),
            is_reordered: self.contents.hides_order_from(&copied),
        })
    }

    /// Returns `true` if each difference of a copy has a harmless cause. `unread` has the fields that
    /// the type only writes, and `decode` returns further copies.
    fn tolerates(
        &self,
        copy: &T,
        unread: FieldIds,
        decode: &dyn Fn() -> Result<T, Label>,
    ) -> Result<bool, Label> {
        if catch_errors(|| Ok::<_, Label>((self.is_equivalent)(self.value, copy)))? {
            return Ok(true);
        }
        let mut tolerance = Tolerance {
            fields: unread,
            ignores_byte_order: false,
        };
        let are_equal = |one: &T, other: &T, tolerance: &Tolerance| -> Result<bool, Label> {
            Ok(Contents::with(one, tolerance)?.has_values_of(&Contents::with(other, tolerance)?))
        };
        // A field differs even from itself if it serializes a clock, a nonce or a shared counter.
        for _ in 0..SAMPLES_MAX {
            if are_equal(self.value, copy, &tolerance)? {
                return Ok(true);
            }
            let (Ok(earlier), Ok(now)) = (self.readable, to_named(self.value, Form::Readable))
            else {
                break;
            };
            match fields::changes(earlier, &now, &tolerance.fields)? {
                None => break,
                // No field contains the part that changes, so nothing is left to compare.
                Some(changes) if changes.is_empty() => {
                    return Ok(Contents::of(copy)?.traits.nested_nulls
                        == self.contents.traits.nested_nulls);
                }
                Some(changes) => tolerance.fields.extend(changes.iter().map(|(id, _)| *id)),
            }
        }
        // A hash map that is serialized into a string has another order in some copies.
        tolerance.ignores_byte_order = true;
        if are_equal(self.value, copy, &tolerance)? {
            tolerance.ignores_byte_order = false;
            for _ in 0..COPIES_MAX {
                if !are_equal(copy, &decode()?, &tolerance)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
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
            let field = [Form::Readable, Form::Compact]
                .into_iter()
                .find_map(|form| {
                    let (before, after) = (
                        to_named(self.value, form).ok()?,
                        to_named(&copy, form).ok()?,
                    );
                    Some(truncated(
                        fields::changes(&before, &after, &unread).ok()??.first()?.1,
                    ))
                });
            let part = field.map_or("a part of it".into(), |name| format!("its field {name:?}"));
            Ok(format!(
                "{part} would decode to another value: look for a conversion, a rounded readable form \
                 inside `flatten` or `tag`, or an `untagged` variant that an earlier one also fits; \
                 for a state, `ClusterActor::is_equivalent` can accept the difference"
            )
            .into())
        };
        describe().unwrap_or_else(|problem| problem)
    }
}
