//! The choice of an encoding from which a value decodes to the same value.

use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_128;

use super::body::{Encoded, Form, to_named};
use super::check::{Candidate, Check, IsEquivalent, NESTED_NULL};
use super::contents::{Contents, with_stack};
use super::shape::Shape;
use crate::cluster::positional::to_positional;
use crate::cluster::remote_reply;
use crate::label::Label;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fallback {
    Compact,
    Positional,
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

    /// Returns a hash that is the same for equal hash maps and sets.
    pub(crate) const fn values(&self) -> u64 {
        self.contents.values()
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

    fn check<'a, T>(
        &'a self,
        value: &'a T,
        is_equivalent: IsEquivalent<T>,
        len_max: usize,
    ) -> Check<'a, T> {
        Check {
            value,
            contents: &self.contents,
            readable: &self.readable,
            is_equivalent,
            len_max,
        }
    }

    /// Returns a body of at most `len_max` bytes that decodes to the value.
    pub(crate) fn encode<T: Serialize + DeserializeOwned>(
        &self,
        value: &T,
        is_equivalent: IsEquivalent<T>,
        len_max: usize,
    ) -> Result<Encoded<Vec<u8>>, Label> {
        let check = self.check(value, is_equivalent, len_max);
        let fallbacks: &[Fallback] = if self.contents.traits.has_two_forms {
            &[Fallback::Compact, Fallback::Positional]
        } else {
            &[Fallback::Positional]
        };
        with_stack(self.contents.traits.is_deep, || {
            let (first, problem) = match check.named(Form::Readable) {
                Ok(candidate) => (candidate, None),
                Err(problem) => (None, Some(problem)),
            };
            let others = fallbacks.iter().filter_map(|fallback| match fallback {
                Fallback::Compact => check.named(Form::Compact).unwrap_or(None),
                Fallback::Positional => check.positional(),
            });
            let mut reordered = None;
            for Candidate {
                encoded,
                is_reordered,
            } in first.into_iter().chain(others)
            {
                if !is_reordered {
                    return Ok(encoded);
                }
                reordered.get_or_insert(encoded);
            }
            reordered.ok_or_else(|| problem.unwrap_or_else(|| check.alteration()))
        })
    }

    /// Like [`encode`](Self::encode), for a type that this node cannot decode. It therefore
    /// avoids the two ways in which MessagePack alters a value.
    pub(crate) fn encode_unchecked(
        self,
        value: &impl Serialize,
        len_max: usize,
    ) -> Result<Encoded<Vec<u8>>, Label> {
        let traits = self.contents.traits;
        let named = match traits.nested_nulls {
            0 => with_stack(traits.is_deep, || to_named(value, Form::Compact))
                .and_then(|named| Encoded::compress(Form::Compact, &named, len_max)),
            _ => Err(NESTED_NULL.into()),
        };
        // The caller cannot check a digest, and would misread a type whose names have changed.
        if named.is_ok() || traits.has_names || traits.is_deep {
            return named;
        }
        let bytes = to_positional(value)
            .ok()
            .filter(|bytes| bytes.len() <= len_max);
        bytes.map_or(named, |bytes| Ok(Encoded::positional(None, bytes)))
    }
}
