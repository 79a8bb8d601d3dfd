//! The bytes of an encoded value, and their decoding.
//!
//! LZ4 removes repeated names in less time than their replication takes. DEFLATE is smaller but
//! slower, and is used only for a value that would not fit otherwise.

use std::borrow::Cow;

use rmp_serde::decode::ReadRefReader;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use super::contents::{Contents, DEPTH_MAX, SHALLOW_DEPTH_MAX, with_stack};
use super::fields::{self, Comparison, Layout};
use super::shape::Shape;
use crate::cluster::message::{DecodeError, catch_errors};
use crate::cluster::positional;
use crate::cluster::remote_reply::{self, for_comparison};
use crate::label::Label;

/// The maximum length of a body before it is compressed.
const INFLATED_LEN_MAX: usize = 32 << 20;
/// The length up to which a body is not compressed.
const PLAIN_LEN_MAX: usize = 200;
const DEFLATE_LEVEL: u8 = 3;
/// The maximum nesting of MessagePack, in which a variant with fields takes two levels.
const CONTAINERS_MAX: usize = 2 * DEPTH_MAX + 2;

/// The choice among the two serde forms that a type such as `IpAddr` has.
// Sent between nodes: the order of the variants is part of the protocol.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Form {
    Readable,
    Compact,
}

// The order of the variants is part of the stored format.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Body {
    Named,
    /// `Named`, compressed with DEFLATE.
    Deflate,
    /// postcard, with the digest of the value's [`Shape`] if it is to be checked.
    Positional(Option<u64>),
    /// `Named`, as an LZ4 block. Contains its original length.
    Lz4(usize),
}

/// An encoded value.
#[derive(Clone, Copy)]
pub(crate) struct Encoded<B> {
    /// Decoding needs it only for a body with names.
    pub(crate) form: Form,
    pub(crate) body: Body,
    pub(crate) bytes: B,
}

impl Encoded<Vec<u8>> {
    /// Returns the fastest compression of MessagePack that has at most `len_max` bytes.
    pub(super) fn compress(form: Form, named: &[u8], len_max: usize) -> Result<Self, Label> {
        let len = named.len();
        let encoded = |body, bytes| Ok(Self { form, body, bytes });
        if len <= PLAIN_LEN_MAX {
            return encoded(Body::Named, named.to_vec());
        } else if len <= INFLATED_LEN_MAX {
            let block = lz4_flex::block::compress(named);
            if block.len() <= len_max {
                return encoded(Body::Lz4(len), block);
            }
            let deflated = miniz_oxide::deflate::compress_to_vec(named, DEFLATE_LEVEL);
            if deflated.len() <= len_max {
                return encoded(Body::Deflate, deflated);
            }
        }
        Err(format!("it has {len} bytes with the names of its fields").into())
    }

    pub(crate) const fn positional(digest: Option<u64>, bytes: Vec<u8>) -> Self {
        Self {
            form: Form::Readable,
            body: Body::Positional(digest),
            bytes,
        }
    }
}

impl<'a> Encoded<&'a [u8]> {
    /// Returns the MessagePack, or `None` if the body is positional.
    pub(crate) fn inflate(&self) -> Result<Option<Cow<'a, [u8]>>, Label> {
        Ok(Some(match self.body {
            Body::Positional(_) => return Ok(None),
            Body::Named => Cow::Borrowed(self.bytes),
            Body::Deflate => Cow::Owned(catch_errors(|| {
                miniz_oxide::inflate::decompress_to_vec_with_limit(self.bytes, INFLATED_LEN_MAX)
            })?),
            Body::Lz4(len) => Cow::Owned(catch_errors(|| {
                lz4_flex::block::decompress(self.bytes, len.min(INFLATED_LEN_MAX))
            })?),
        }))
    }

    /// Decodes the value, and ignores the fields that `T` lacks. The caller must also check
    /// [`fits`](Self::fits).
    pub(crate) fn decode<T: DeserializeOwned>(&self) -> Result<T, DecodeError> {
        match self.inflate()? {
            Some(named) => {
                let decode = || from_named_quickly(&named, self.form);
                with_stack(is_deep(&named)?, decode).map_err(DecodeError::Other)
            }
            None => positional::decode(self.bytes),
        }
    }

    /// Returns the digest of the writer's [`Shape`], if the reader must check it.
    pub(crate) const fn digest(&self) -> Option<u64> {
        match self.body {
            Body::Positional(digest) => digest,
            Body::Named | Body::Deflate | Body::Lz4(_) => None,
        }
    }

    /// Returns `false` if another type than that of the decoded value has written it by position.
    pub(crate) fn fits(&self, decoded: &impl Serialize) -> bool {
        let Some(digest) = self.digest() else {
            return true;
        };
        let (shape, _) = remote_reply::encoding(|| Shape::of(decoded));
        shape.is_ok_and(|shape| shape.digest == digest)
    }

    /// Decodes a stored value, unless that would drop a field.
    pub(crate) fn load<T: Serialize + DeserializeOwned>(&self) -> Result<(T, Layout), Label> {
        if let Some(named) = self.inflate()? {
            return with_stack(is_deep(&named)?, || {
                let value = from_named(&named, self.form)?;
                let comparison = check_fields(&named, self.form, &value)?;
                if let Some(name) = comparison.dropped {
                    return Err(format!(
                        "the stored field {name:?} would be dropped: keep it, or raise \
                         `STATE_VERSION` and remove it in `migrate_state`"
                    )
                    .into());
                }
                Ok((value, comparison.layout))
            });
        } else if self.body == Body::Positional(None) {
            return Ok((self.decode()?, Layout::Legacy));
        }
        let value = self.decode().ok().filter(|value| self.fits(value));
        let problem = "it is stored by position, so a change of its type needs `migrate_state`";
        Ok((value.ok_or(problem)?, Layout::Positional))
    }
}

/// Returns `true` if decoding MessagePack needs [`with_stack`].
fn is_deep(named: &[u8]) -> Result<bool, Label> {
    let exceeds = |depth| {
        let mut deserializer = deserializer(named);
        deserializer.set_max_depth(depth);
        let skipped = IgnoredAny::deserialize(&mut deserializer);
        matches!(skipped, Err(rmp_serde::decode::Error::DepthLimitExceeded))
    };
    if named.len() < SHALLOW_DEPTH_MAX || !exceeds(SHALLOW_DEPTH_MAX) {
        Ok(false)
    } else if with_stack(true, || exceeds(CONTAINERS_MAX)) {
        Err(format!("it is nested more than {DEPTH_MAX} deep").into())
    } else {
        Ok(true)
    }
}

pub(crate) fn to_named(value: &impl Serialize, form: Form) -> Result<Vec<u8>, Label> {
    let mut bytes = Vec::with_capacity(128);
    let serializer = rmp_serde::Serializer::new(&mut bytes).with_struct_map();
    catch_errors(|| match form {
        Form::Readable => value.serialize(&mut serializer.with_human_readable()),
        Form::Compact => value.serialize(&mut { serializer }),
    })?;
    Ok(bytes)
}

fn deserializer(bytes: &[u8]) -> rmp_serde::Deserializer<ReadRefReader<'_, [u8]>> {
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
    deserializer.set_max_depth(CONTAINERS_MAX);
    deserializer
}

pub(super) fn from_named_quickly<T: DeserializeOwned>(
    bytes: &[u8],
    form: Form,
) -> Result<T, Label> {
    catch_errors(|| match form {
        Form::Readable => T::deserialize(&mut deserializer(bytes).with_human_readable()),
        Form::Compact => T::deserialize(&mut deserializer(bytes)),
    })
}

/// Decodes MessagePack. After an error in the usual form, it does so again to find the path to the
/// field, which is slow.
pub(crate) fn from_named<T: DeserializeOwned>(bytes: &[u8], form: Form) -> Result<T, Label> {
    from_named_quickly(bytes, form).or_else(|problem| match form {
        Form::Readable => {
            let mut deserializer = deserializer(bytes).with_human_readable();
            for_comparison(|| catch_errors(|| serde_path_to_error::deserialize(&mut deserializer)))
        }
        Form::Compact => Err(problem),
    })
}

/// Compares MessagePack with the value that it has decoded to.
pub(crate) fn check_fields<T: Serialize + DeserializeOwned>(
    stored: &[u8],
    form: Form,
    value: &T,
) -> Result<Comparison, Label> {
    let encoded = to_named(value, form)?;
    if stored == encoded {
        return Ok(Comparison::SAME);
    }
    let decode = |bytes: &[u8]| for_comparison(|| from_named_quickly::<T>(bytes, form));
    let contents = Contents::of(value)?;
    let is_equal = |other: &T| Contents::of(other).is_ok_and(|copy| copy.has_values_of(&contents));
    let shape = |value: &T| Shape::of(value).map(|shape| shape.digest);
    // A default such as a random ID differs each time, and leaves only the shape to compare.
    let is_repeatable =
        std::cell::LazyCell::new(|| decode(stored).is_ok_and(|copy| is_equal(&copy)));
    let decodes_equal = |bytes: &[u8]| {
        decode(bytes)
            .is_ok_and(|other| is_equal(&other) || !*is_repeatable && shape(&other) == shape(value))
    };
    let mut comparison = fields::compare(stored, &encoded, &decodes_equal)?;
    if comparison.layout == Layout::Other {
        let encodings = [&encoded[..], &to_named(value, form)?];
        if fields::is_encoding_noise(stored, encodings, &comparison.unread)? {
            comparison.layout = Layout::Similar;
        }
    }
    Ok(comparison)
}
