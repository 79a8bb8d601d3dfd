//! The choice of an encoding from which a value decodes to the same value.

use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_128;

use super::body::{Encoded, Form, check_fields, for_comparison, from_named, to_named};
use super::contents::{Contents, with_stack};
use super::fields;
use super::shape::Shape;
use crate::cluster::message::{self, catch_errors};
use crate::cluster::remote_reply;
use crate::label::Label;

/// The encodings that every node can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Readers {
    /// postcard without a digest, as in release 0.1.3.
    Legacy,
    /// All but [`Form::Compact`], as in release 0.1.4.
    WithoutCompact,
    All,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    Named(Form),
    Positional,
}

/// An encoding that has the data of the value.
struct Candidate {
    encoded: Encoded<Vec<u8>>,
    /// Whether it may have lost the order of a sequence, so that another encoding is preferable.
    is_reordered: bool,
}

/// A value's contents at one moment, from which its encoding is derived. The methods must get the
/// same value, unchanged. A value with a `Reply` needs [`remote_reply::encoding`] around all of them.
pub(crate) struct Draft {
    contents: Contents,
    readable: Result<Vec<u8>, Label>,
}

impl Draft {
    pub(crate) fn new(value: &impl Serialize) -> Result<Self, Label> {
        let contents = Contents::of(value)?;
        let readable = with_stack(contents.traits.is_deep, || to_named(value, Form::Readable));
        Ok(Self { contents, readable })
    }

    /// Returns a hash that changes with the value.
    pub(crate) fn fingerprint(&self) -> u128 {
        self.readable.as_deref().map_or(0, xxh3_128) ^ self.contents.fingerprint()
    }

    pub(crate) fn shape(&self, value: &impl Serialize) -> Result<Shape, Label> {
        with_stack(self.contents.traits.is_deep, || Shape::of(value))
    }

    /// Returns the number of reply channels in the value.
    pub(crate) fn replies(&self, value: &impl Serialize) -> usize {
        remote_reply::encoding(|| self.shape(value)).1
    }

    /// Returns the length of the value with or without names, whichever is shorter, so that names do
    /// not count against a limit. Returns `None` if that is at most `least`.
    pub(crate) fn len_above(&self, value: &impl Serialize, least: usize) -> Option<usize> {
        let named = self.readable.as_ref().ok().map(Vec::len);
        if named.is_some_and(|len| len <= least) {
            return None;
        }
        let positional = with_stack(self.contents.traits.is_deep, || to_positional(value));
        let lens = named.into_iter().chain(positional.map(|bytes| bytes.len()));
        lens.min().filter(|len| *len > least)
    }

    /// Returns a body of at most `len_max` bytes that decodes to the value.
    pub(crate) fn encode<T: Serialize + DeserializeOwned>(
        self,
        value: &T,
        readers: Readers,
        len_max: usize,
    ) -> Result<Encoded<Vec<u8>>, Label> {
        let Self { contents, readable } = self;
        let compact = Method::Named(Form::Compact);
        let fallbacks = match readers {
            _ if !contents.traits.has_two_forms => &[Method::Positional][..],
            Readers::All => &[compact, Method::Positional],
            Readers::Legacy | Readers::WithoutCompact => &[Method::Positional, compact],
        };
        with_stack(contents.traits.is_deep, || {
            let first = readable.and_then(|named| {
                named_candidate(value, &contents, Form::Readable, named, len_max)
            });
            if matches!(
                first,
                Ok(Some(Candidate {
                    is_reordered: false,
                    ..
                }))
            ) {
                return finish(value, first);
            }
            let mut best = first;
            for method in fallbacks {
                let candidate = match *method {
                    Method::Named(form) => to_named(value, form)
                        .and_then(|named| named_candidate(value, &contents, form, named, len_max))
                        .unwrap_or(None),
                    Method::Positional => positional_candidate(value, &contents, len_max),
                };
                let Some(candidate) = candidate else { continue };
                if !candidate.is_reordered {
                    return Ok(candidate.encoded);
                } else if !matches!(best, Ok(Some(_))) {
                    best = Ok(Some(candidate));
                }
            }
            finish(value, best)
        })
    }

    /// Returns postcard of at most `len_max` bytes, if that decodes to the value.
    pub(crate) fn encode_by_position<T: Serialize + DeserializeOwned>(
        &self,
        value: &T,
        len_max: usize,
    ) -> Option<Vec<u8>> {
        positional_candidate(value, &self.contents, len_max).map(|found| found.encoded.bytes)
    }

    /// Like [`encode`](Self::encode), for a type that this node cannot decode. It therefore
    /// avoids the two ways in which MessagePack alters a value.
    pub(crate) fn encode_unchecked(
        self,
        value: &impl Serialize,
        len_max: usize,
    ) -> Result<Encoded<Vec<u8>>, Label> {
        let traits = self.contents.traits;
        if traits.nested_nulls == 0 {
            let named = with_stack(traits.is_deep, || to_named(value, Form::Compact))?;
            Encoded::compress(Form::Compact, named, len_max)
        } else if traits.has_names || traits.is_deep {
            // The caller could not check a digest, and would misread a changed type.
            Err(NESTED_NULL.into())
        } else {
            Ok(Encoded::positional(None, to_positional(value)?))
        }
    }
}

const NESTED_NULL: &str =
    "an `Option` that contains a null, as `Some(None)` does, would be `None`: use an enum instead";

fn finish<T: Serialize + DeserializeOwned>(
    value: &T,
    best: Result<Option<Candidate>, Label>,
) -> Result<Encoded<Vec<u8>>, Label> {
    match best? {
        Some(candidate) => Ok(candidate.encoded),
        None => Err(alteration(value)?),
    }
}

fn to_positional(value: &impl Serialize) -> Result<Vec<u8>, Label> {
    catch_errors(|| postcard::to_stdvec(value))
}

/// Returns `None` if the MessagePack decodes to another value.
fn named_candidate<T: Serialize + DeserializeOwned>(
    value: &T,
    contents: &Contents,
    form: Form,
    named: Vec<u8>,
    len_max: usize,
) -> Result<Option<Candidate>, Label> {
    let copy: T = for_comparison(|| from_named(&named, form))?;
    let copied = Contents::of(&copy)?;
    if !contents.has_values_of(&copied) {
        let comparison = check_fields(&named, form, &copy)?;
        if let Some(name) = comparison.dropped {
            return Err(format!("its field {name:?} would be dropped").into());
        }
        let unread = &comparison.unread;
        let is_kept = !unread.is_empty()
            && Contents::without(value, unread)?.has_values_of(&Contents::without(&copy, unread)?);
        if !is_kept && !varies(value, contents, &copied) {
            return Ok(None);
        }
    }
    Ok(Some(Candidate {
        encoded: Encoded::compress(form, named, len_max)?,
        is_reordered: contents.hides_order_from(&copied),
    }))
}

/// Returns `true` if a value differs even from itself, because it serializes a clock or a counter
/// that another thread changes. Its copy can then show only that no `Some` is lost.
fn varies(value: &impl Serialize, contents: &Contents, copied: &Contents) -> bool {
    contents.traits.nested_nulls == copied.traits.nested_nulls
        && Contents::of(value).is_ok_and(|again| !again.has_values_of(contents))
}

fn positional_candidate<T: Serialize + DeserializeOwned>(
    value: &T,
    contents: &Contents,
    len_max: usize,
) -> Option<Candidate> {
    // A reader cannot tell in advance how much stack postcard needs. A skipped field shifts the
    // later ones, even if this value happens to survive that.
    if contents.traits.is_deep || Shape::of(value).ok()?.skipped.is_some() {
        return None;
    }
    let bytes = to_positional(value).ok().filter(|it| it.len() <= len_max)?;
    let copy: T = for_comparison(|| message::decode(&bytes)).ok()?;
    let copied = Contents::of(&copy).ok()?;
    if !contents.has_values_of(&copied) && !varies(value, contents, &copied) {
        return None;
    }
    Some(Candidate {
        encoded: Encoded::positional(Some(Shape::of(&copy).ok()?.digest), bytes),
        is_reordered: contents.hides_order_from(&copied),
    })
}

/// Describes how a value differs from the copy that its readable form decodes to.
fn alteration<T: Serialize + DeserializeOwned>(value: &T) -> Result<Label, Label> {
    let named = to_named(value, Form::Readable)?;
    let copy: T = for_comparison(|| from_named(&named, Form::Readable))?;
    if Contents::of(&copy)?.traits.nested_nulls < Contents::of(value)?.traits.nested_nulls {
        return Ok(NESTED_NULL.into());
    }
    let unread = check_fields(&named, Form::Readable, &copy)?.unread;
    let field = [Form::Readable, Form::Compact]
        .into_iter()
        .find_map(|form| {
            let (before, after) = (to_named(value, form).ok()?, to_named(&copy, form).ok()?);
            fields::first_change(&before, &after, &unread)
        });
    let part = field.map_or("a part of it".into(), |name| format!("its field {name:?}"));
    Ok(format!(
        "{part} would decode to another value: look for a conversion, a rounded readable form \
         inside `flatten` or `tag`, or an `untagged` variant that an earlier one also fits"
    )
    .into())
}
