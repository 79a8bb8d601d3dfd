//! Message types and the encoding of users' values.

use std::any::type_name;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::encoding::{SHIFTED, is_shifted};
use super::error::Rejection;
use super::remote_reply;
use super::stack_guard::StackGuard;
use crate::label::Label;
use crate::runtime::panic_text;

/// The maximum encoded length of a message or a result.
pub(crate) const LEN_MAX: usize = 1 << 20;

pub(super) const TOO_DEEP: &str = "it is nested too deeply for the stack of this thread";

/// The way in which messages and their replies are sent to other nodes.
///
/// A node accepts both, so a type can switch in a rolling upgrade. That release must not also change
/// the type.
///
/// # Examples
///
/// ```
/// use serde::{Deserialize, Serialize};
/// use steadfast::cluster::{Encoding, Message};
///
/// #[derive(Serialize, Deserialize)]
/// struct Order {
///     item: String,
///     // Earlier releases of the program omit this field, and ignore it.
///     #[serde(default)]
///     is_gift: bool,
/// }
///
/// impl Message for Order {
///     const NAME: &str = "order";
///     const ENCODING: Encoding = Encoding::Named;
/// }
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Encoding {
    /// postcard, which identifies fields and variants by position. It is the fastest. The only
    /// compatible change is a new variant at the end of an enum. It does not support
    /// `serde_json::Value`, `tag`, `untagged`, `flatten` or `skip_serializing_if`.
    ///
    /// Variants with `skip` or `skip_deserializing` must be the last of their enum, and a field must
    /// be skipped in both directions or in neither. The sender refuses a value that would otherwise
    /// arrive as another one. The value of a plain [`Reply`](crate::process::Reply) is checked by
    /// the caller instead, and only for a variant that follows a skipped one.
    #[default]
    Positional,
    /// MessagePack with the names of fields and variants, as for an actor's state. They can be
    /// reordered and added. A receiver ignores an unknown field, and rejects a message with an
    /// unknown variant or without a field that has no default.
    Named,
}

impl Encoding {
    pub(crate) const fn is_named(self) -> bool {
        matches!(self, Self::Named)
    }
}

/// A type whose values can be sent to other nodes.
///
/// The message of a [call](super::ClusterAddress::call) contains one
/// [`Reply`](crate::process::Reply), as it does for a local mailbox.
///
/// Its [`Encoding`] decides which serde attributes it can use, and how it can change between
/// releases.
pub trait Message: Serialize + DeserializeOwned + Send + 'static {
    /// The name that identifies the type between nodes.
    const NAME: &'static str;

    /// The version of the type. A receiver rejects any other version, so increase it with
    /// each incompatible change.
    const VERSION: u32 = 1;

    /// The encoding of the messages that this node sends, and of their replies.
    const ENCODING: Encoding = Encoding::Positional;

    /// Returns the name of the user's type, for errors.
    #[doc(hidden)]
    #[must_use]
    fn __type_name() -> &'static str {
        type_name::<Self>()
    }
}

/// The message type of a [`Child`](super::Child) that receives no messages.
impl Message for () {
    const NAME: &'static str = "()";
}

/// Returns the text, truncated so that it fits into a frame or a record.
pub(crate) fn truncated(text: &str) -> Label {
    text[..text.floor_char_boundary(512)].into()
}

/// Runs a user's serde implementation, and converts its errors and panics to text.
pub(crate) fn catch_errors<T, E: Display>(code: impl FnOnce() -> Result<T, E>) -> Result<T, Label> {
    match catch_unwind(AssertUnwindSafe(code)) {
        Ok(result) => result.map_err(|error| truncated(&error.to_string())),
        Err(panic) => Err(truncated(&format!("panic: {}", panic_text(&*panic)))),
    }
}

/// Encodes a value by position, without checking its length or its reply channels.
pub(super) fn to_positional(value: &impl Serialize) -> Result<Vec<u8>, Label> {
    catch_errors(|| postcard::to_stdvec(value))
}

/// Encodes by position a value that contains exactly `replies` reply channels.
pub(super) fn encode<T: Serialize>(value: &T, replies: usize) -> Result<Vec<u8>, Rejection> {
    let (bytes, found) = remote_reply::encoding(|| to_positional(value));
    let bytes = bytes.map_err(Rejection::Unencodable)?;
    check_replies(found, replies)?;
    check_len(bytes.len())?;
    Ok(bytes)
}

/// Like [`encode`], but fails if the bytes would decode to another value.
pub(super) fn encode_checked<T: Serialize + DeserializeOwned>(
    value: &T,
    replies: usize,
) -> Result<Vec<u8>, Rejection> {
    let bytes = encode(value, replies)?;
    if is_shifted(value, &bytes) {
        return Err(Rejection::Unencodable(SHIFTED.into()));
    }
    Ok(bytes)
}

pub(super) fn check_replies(found: usize, expected: usize) -> Result<(), Rejection> {
    let problem = "a `Reply` reaches another node only as the one reply of a `call`";
    (found == expected)
        .then_some(())
        .ok_or_else(|| Rejection::Unencodable(problem.into()))
}

pub(super) const fn check_len(len: usize) -> Result<(), Rejection> {
    if len > LEN_MAX {
        let len_max = LEN_MAX;
        return Err(Rejection::TooLarge { len, len_max });
    }
    Ok(())
}

/// Decodes a value that spans all of `bytes`.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Label> {
    let mut deserializer = postcard::Deserializer::from_flavor(StackGuard::new(bytes));
    let value = catch_errors(|| T::deserialize(&mut deserializer));
    match (value, deserializer.finalize()) {
        (_, Err(_)) => Err(TOO_DEEP.into()),
        (Ok(_), Ok(rest @ [_, ..])) => Err(format!("{} bytes follow the value", rest.len()).into()),
        (value, Ok(_)) => value,
    }
}

/// Checks that a sender's type name and version are those of `M`.
pub(super) fn check_type<M: Message>(name: &str, version: u32) -> Result<(), Rejection> {
    if name != M::NAME {
        Err(Rejection::UnknownType(truncated(name)))
    } else if version != M::VERSION {
        Err(Rejection::Version {
            sent: version,
            accepted: M::VERSION,
        })
    } else {
        Ok(())
    }
}
