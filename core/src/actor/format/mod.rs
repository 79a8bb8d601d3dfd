//! The stored format of an actor's state. Performs no I/O.
//!
//! | version | bytes |
//! |---|---|
//! | 1 | `1`, postcard |
//! | 2 | `2`, a [`Header`] in postcard, and the body that the header names |
//!
//! The usual body is MessagePack with the names of fields and variants. Types use their
//! human-readable forms, because serde assumes those inside flattened fields and tagged enums. LZ4
//! removes repeated names in less time than their replication takes. Two other bodies exist so that
//! every state of version 1 can be stored: DEFLATE, which is smaller but slower, and postcard
//! with the digest of the state's [`Shape`], which a changed type does not match.

#[cfg(all(unix, feature = "control"))]
pub(super) mod edit;
#[cfg(test)]
mod tests;

use std::any::type_name;
use std::borrow::Cow;
use std::fmt;

use rmp::Marker;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::definition::{ActorResult, ClusterActor};
pub(super) use crate::cluster::encoding::Layout;
use crate::cluster::encoding::fields;
use crate::cluster::{self, STATE_LEN_MAX, Shape, catch_errors, encode_loadable, encode_state};
use crate::label::Label;
use crate::process::remote_reply;
use crate::store::Value;
use crate::types::ErrorCause;

/// The first byte of a value in version 1 of the format, which is unrelated to the state version.
const FORMAT_V1: u8 = 1;
/// The first byte of a value in version 2 of the format.
const FORMAT_V2: u8 = 2;
/// The maximum length of a body, which is just below that of a value in the store.
const BODY_LEN_MAX: usize = 255 << 10;
/// The maximum length of a body before it is compressed.
const INFLATED_LEN_MAX: usize = 32 << 20;
/// The length up to which a body is not compressed.
const PLAIN_LEN_MAX: usize = 200;
const DEFLATE_LEVEL: u8 = 3;
const UNKNOWN_FORMAT: &str = "it has an unknown format; upgrade this node";

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Header {
    state_version: u32,
    body: Body,
}

// The order of the variants is part of the format.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Body {
    Named,
    /// `Named`, compressed with DEFLATE.
    Deflate,
    /// Contains the digest, except in version 1.
    Positional(Option<u64>),
    /// `Named`, as an LZ4 block. Contains its original length.
    Lz4(usize),
}

/// A stored state of another [version](ClusterActor::STATE_VERSION), for
/// [`ClusterActor::migrate_state`].
#[derive(Clone, Copy)]
pub struct StoredState<'a> {
    header: Header,
    body: &'a [u8],
}

impl<'a> StoredState<'a> {
    /// Returns the [`STATE_VERSION`](ClusterActor::STATE_VERSION) of the release that stored it.
    #[must_use]
    pub const fn version(&self) -> u32 {
        self.header.state_version
    }

    /// Decodes the state as the type that it had in that release.
    ///
    /// # Errors
    ///
    /// Fails if the state is not a `T`, or has a field that `T` lacks.
    pub fn decode<T: Serialize + DeserializeOwned>(&self) -> ActorResult<T> {
        let (state, _) = self.read().map_err(|problem| problem.to_string())?;
        Ok(state)
    }

    fn parse(value: &'a [u8]) -> Option<Self> {
        let (header, body) = match value {
            [FORMAT_V1, body @ ..] => (
                Header {
                    state_version: 1,
                    body: Body::Positional(None),
                },
                body,
            ),
            [FORMAT_V2, rest @ ..] => postcard::take_from_bytes(rest).ok()?,
            _ => return None,
        };
        Some(Self { header, body })
    }

    /// Returns the body without its compression.
    fn inflate(&self) -> Result<Cow<'a, [u8]>, Label> {
        Ok(match self.header.body {
            Body::Named | Body::Positional(_) => Cow::Borrowed(self.body),
            Body::Deflate => Cow::Owned(catch_errors(|| {
                miniz_oxide::inflate::decompress_to_vec_with_limit(self.body, INFLATED_LEN_MAX)
            })?),
            Body::Lz4(len) => Cow::Owned(catch_errors(|| {
                lz4_flex::block::decompress(self.body, len.min(INFLATED_LEN_MAX))
            })?),
        })
    }

    fn read<T: Serialize + DeserializeOwned>(&self) -> Result<(T, Layout), Label> {
        let named = match self.header.body {
            Body::Named | Body::Deflate | Body::Lz4(_) => self.inflate()?,
            Body::Positional(None) => return Ok((cluster::decode(self.body)?, Layout::Legacy)),
            Body::Positional(Some(digest)) => {
                let is_same =
                    |state: &T| Shape::of(state).is_ok_and(|shape| shape.digest == digest);
                let state = cluster::decode(self.body).ok().filter(is_same);
                let problem =
                    "it is stored by position, so a change of its type needs `migrate_state`";
                return Ok((state.ok_or(problem)?, Layout::Positional));
            }
        };
        let state = from_named(&named)?;
        let layout = check_fields(&named, &state, dropped_field)?;
        Ok((state, layout))
    }
}

impl fmt::Debug for StoredState<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoredState")
            .field("version", &self.version())
            .finish_non_exhaustive()
    }
}

fn to_named(state: &impl Serialize) -> Result<Vec<u8>, Label> {
    let mut bytes = Vec::with_capacity(128);
    let mut serializer = rmp_serde::Serializer::new(&mut bytes)
        .with_struct_map()
        .with_human_readable();
    let (result, replies) =
        remote_reply::encoding(|| catch_errors(|| state.serialize(&mut serializer)));
    if replies > 0 {
        return Err("it contains a `Reply`".into());
    }
    result.map(|()| bytes)
}

fn from_named_quickly<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Label> {
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes).with_human_readable();
    catch_errors(|| T::deserialize(&mut deserializer))
}

/// Decodes a body. After an error, it does so again to find the path to the field, which is slow.
fn from_named<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Label> {
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes).with_human_readable();
    from_named_quickly(bytes)
        .or_else(|_| catch_errors(|| serde_path_to_error::deserialize(&mut deserializer)))
}

fn dropped_field(name: &str) -> String {
    format!(
        "the stored field {name:?} would be dropped: keep it, or raise `STATE_VERSION` and remove \
         it in `migrate_state`"
    )
}

/// Fails if decoding `stored` as `state` has dropped a field. `describe` returns the error for it.
fn check_fields<T: Serialize + DeserializeOwned>(
    stored: &[u8],
    state: &T,
    describe: fn(&str) -> String,
) -> Result<Layout, Label> {
    let digest = |state: &T| Shape::of(state).map(|shape| shape.digest);
    let decodes_alike =
        |bytes: &[u8]| from_named_quickly(bytes).is_ok_and(|other| digest(&other) == digest(state));
    fields::compare(stored, &to_named(state)?, &decodes_alike, describe)
}

/// Decodes or migrates a stored value.
pub(super) fn decode<A: ClusterActor>(value: &[u8]) -> Result<(A, Layout), Label> {
    let stored = StoredState::parse(value).ok_or(UNKNOWN_FORMAT)?;
    let version = stored.version();
    if version == A::STATE_VERSION {
        let wrong_type = |problem| format!("it is not a {}: {problem}", type_name::<A>()).into();
        return stored.read().map_err(wrong_type);
    }
    match catch_errors(|| A::migrate_state(stored).map_err(|error| ErrorCause::new(&*error))) {
        Ok(actor) => Ok((actor, Layout::Other)),
        Err(problem) => {
            let own = A::STATE_VERSION;
            Err(
                format!("cannot migrate it from state version {version} to {own}: {problem}")
                    .into(),
            )
        }
    }
}

/// A state's contents at one moment, from which its stored value is derived.
pub(super) struct Draft {
    /// The number of values such as `Some(None)`, which MessagePack encodes like `None`.
    nested_nulls: usize,
    /// The state as MessagePack with field names.
    named: Result<Vec<u8>, Label>,
    /// A hash that changes with the state, if there is one.
    pub(super) fingerprint: Option<u128>,
}

impl Draft {
    pub(super) fn new(actor: &impl ClusterActor) -> Self {
        let named = to_named(actor);
        let may_have_null = named
            .as_ref()
            .is_ok_and(|bytes| bytes.contains(&Marker::Null.to_u8()));
        let nested_nulls = if may_have_null {
            Shape::of(actor).map_or(0, |shape| shape.nested_nulls)
        } else {
            0
        };
        let fingerprint = fingerprint(actor, named.as_deref().ok(), nested_nulls);
        Self {
            nested_nulls,
            named,
            fingerprint,
        }
    }

    /// Returns the length of the shorter encoding, which counts against the limit. Returns `None` if
    /// that is at most `least` or above the limit, or if the state cannot be encoded.
    pub(super) fn len_above(&self, actor: &impl ClusterActor, least: usize) -> Option<usize> {
        let positional_len = || encode_state(actor).ok().map(|bytes| bytes.len());
        let len = match self.named.as_ref().map(Vec::len) {
            Ok(named) if named <= least => return None,
            Ok(named) => positional_len().map_or(named, |positional| positional.min(named)),
            Err(_) => positional_len()?,
        };
        (least < len && len <= STATE_LEN_MAX).then_some(len)
    }

    /// Returns a value that [`decode`] accepts. `actor` must be unchanged.
    pub(super) fn encode<A: ClusterActor>(
        self,
        actor: &A,
        prefers_legacy: bool,
    ) -> Result<Value, Label> {
        if prefers_legacy
            && A::STATE_VERSION == 1
            && let Ok(body) = encode_loadable(actor)
        {
            return Ok([&[FORMAT_V1], &*body].concat().into());
        }
        // The limit applies to the shorter encoding, so that names do not count.
        if let Ok(named) = &self.named
            && named.len() > STATE_LEN_MAX
            && encode_state(actor).is_err()
        {
            let len = postcard::to_stdvec(actor).map_or(named.len(), |bytes| bytes.len());
            return Err(
                format!("the state has {len} bytes, but the limit is {STATE_LEN_MAX}").into(),
            );
        }
        let encoded = self
            .named_body::<A>()
            .or_else(|problem| positional_body(actor).ok_or(problem));
        let (body, bytes) = encoded.map_err(|problem| {
            format!("the state is not stored, because it could not be loaded: {problem}")
        })?;
        let header = Header {
            state_version: A::STATE_VERSION,
            body,
        };
        let mut value = catch_errors(|| postcard::to_extend(&header, vec![FORMAT_V2]))?;
        value.extend(bytes);
        Ok(value.into())
    }

    fn named_body<A: ClusterActor>(self) -> Result<(Body, Vec<u8>), Label> {
        let named = self.named?;
        let copy: A = from_named(&named)?;
        if self.nested_nulls > 0 && Shape::of(&copy)?.nested_nulls < self.nested_nulls {
            return Err(
                "an `Option` that contains a null, as `Some(None)` does, would be `None`".into(),
            );
        }
        check_fields(&named, &copy, dropped_field)?;
        let len = named.len();
        compress(named)
            .ok_or_else(|| format!("it has {len} bytes with the names of its fields").into())
    }
}

/// Returns a hash of the named encoding, or of the positional one if the named one has failed or
/// is ambiguous. Returns `None` if neither is usable.
fn fingerprint(
    actor: &impl ClusterActor,
    named: Option<&[u8]>,
    nested_nulls: usize,
) -> Option<u128> {
    match named {
        Some(bytes) if nested_nulls == 0 => Some(xxh3_128(bytes)),
        // The hash is inverted because the same bytes mean different states in the two encodings.
        Some(_) | None => encode_loadable(actor).ok().map(|bytes| !xxh3_128(&bytes)),
    }
}

/// Returns the fastest form of a named body that fits.
fn compress(named: Vec<u8>) -> Option<(Body, Vec<u8>)> {
    if named.len() <= PLAIN_LEN_MAX {
        return Some((Body::Named, named));
    } else if named.len() > INFLATED_LEN_MAX {
        return None;
    }
    let block = lz4_flex::block::compress(&named);
    if block.len() <= BODY_LEN_MAX {
        return Some((Body::Lz4(named.len()), block));
    }
    let deflated = miniz_oxide::deflate::compress_to_vec(&named, DEFLATE_LEVEL);
    (deflated.len() <= BODY_LEN_MAX).then_some((Body::Deflate, deflated))
}

fn positional_body<A: ClusterActor>(actor: &A) -> Option<(Body, Vec<u8>)> {
    let bytes = encode_loadable(actor).ok()?;
    let digest = Shape::of(&cluster::decode::<A>(&bytes).ok()?).ok()?.digest;
    Some((Body::Positional(Some(digest)), bytes.to_vec()))
}

/// Encodes a state in the current format.
pub(super) fn encode<A: ClusterActor>(actor: &A) -> Result<Value, Label> {
    Draft::new(actor).encode(actor, false)
}
