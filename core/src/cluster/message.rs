//! Message types, and the limits that apply to them in every encoding.

use std::any::type_name;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::Rejection;
use crate::label::Label;
use crate::runtime::panic_text;

/// The maximum encoded length of a message or a result.
pub(crate) const LEN_MAX: usize = 1 << 20;

/// The way in which messages and their replies are sent to other nodes.
///
/// A node accepts both, so a type can switch in a rolling upgrade. That release must not also change
/// the type.
///
/// A message that a node cannot decode fails as `NotDelivered`, and such a reply as `Failed`. The
/// caller's error names the type and the remedy. So does an incident on that node, at most once a
/// minute for each type.
///
/// # Checks of positional messages
///
/// A message, its reply, a task's input and output, a stored send and the state of a cluster child
/// each carry a digest of the names, positions and types of the fields and variants in the value. A
/// node whose type gives the bytes another meaning refuses them. The sender decodes a copy of each
/// value to compute the digest, so a type's own conversions do not affect the check.
///
/// In either encoding, a message, its reply and a task also carry the order of the types in each
/// tuple. A node that has `Pay(Cents, AccountId)` therefore refuses `Pay(AccountId(7), Cents(500))`.
/// Renaming a type remains compatible.
///
/// The value of a plain `Reply<T>` carries its names instead. The caller refuses it if one of them has
/// another position in `T`.
///
/// These changes are not detected:
///
/// - Swapped unnamed fields whose types have the same name, apart from modules and parameters.
/// - Swapped newtypes around the same type, in a stored send, a reminder, a state or a plain
///   `Reply<T>`, if one of them is `None` or an empty collection, or if a type in their tuple changes
///   too. Give such fields names, or increase [`Message::VERSION`] with the change.
/// - In a plain `Reply<T>`, a field or variant whose name the caller does not have.
/// - Any change, if a release of Steadfast before 0.2.0 has encoded the value or made the call.
/// - Any change of the initial state of a child, if the node that has started it lacks its type.
///
/// # Checks of named messages
///
/// The sender checks that a named message decodes to the same value, or to the one that it would
/// have by position. Otherwise it returns `NotDelivered(Unencodable)`. Actors and tasks check their
/// replies in the same way, and the call then returns `Failed(InvalidResult)`.
///
/// A message that contains `Some(None)` is refused by a node on which its type has changed.
///
/// The value of a plain `Reply<T>` cannot be decoded on its own node, so it uses the compact serde
/// forms, and has two limits:
///
/// - A type such as `IpAddr` fails inside `flatten`, `tag` or `untagged`, or becomes another
///   `untagged` variant that accepts its compact form.
/// - A reply with a struct or an enum other than `Result` fails if it contains `Some(None)`, or has
///   over 1 MiB with its names after compression.
///
/// # Skipped variants and fields
///
/// In the default encoding, a variant with `#[serde(skip)]` or `skip_deserializing` shifts the
/// variants after it, so put it at the end of its enum. A field with `skip_serializing`,
/// `skip_deserializing` or `skip_serializing_if` shifts the later fields, so use `skip` or
/// `Encoding::Named`.
///
/// The sender refuses a value that would arrive as another one, with `NotDelivered(Unencodable)`
/// for a message or task, and `Failed(InvalidResult)` for the reply of an actor or task. To detect
/// that, each thread compares the first value that has a given struct or variant with its copy. The
/// receiver rejects a value that does not decode at all. A type's own conversions, such as
/// `deserialize_with` and `other`, still apply.
///
/// The sender of a plain `Reply<T>` need not be able to decode it, so the caller's check of its names
/// returns `Failed(InvalidResult)` instead. When you rename a field or variant, do not give it the name
/// of another one in the same release.
///
/// These cases are not detected:
///
/// - In a plain `Reply<T>`, an omitted field, or a variant whose name the caller does not accept,
///   such as the one with `skip_deserializing` itself.
/// - A plain `Reply<T>` from or to a node whose release of Steadfast lacks this check.
/// - The initial state of a child, if the node that starts it has not registered its type.
/// - A `skip_serializing` field together with a `skip_deserializing` one, if they are unnamed. Such
///   a pair is also missed if the shift changes only the first of the two fields, or only the order
///   of a list.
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
    /// compatible change is a new variant at the end of an enum, and a receiver refuses a value that
    /// another change affects. It does not support
    /// `serde_json::Value`, `tag`, `untagged`, `flatten` or `skip_serializing_if`.
    ///
    /// Variants with `skip` or `skip_deserializing` must be the last of their enum, and a field must
    /// be skipped in both directions or in neither. The sender refuses a value that would otherwise
    /// arrive as another one. The value of a plain [`Reply`](crate::process::Reply) is checked by
    /// the caller instead.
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

/// The reason why bytes do not decode to a user's value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DecodeError {
    /// The type cannot be decoded by position, whatever the bytes are.
    #[error("the type needs a self-describing encoding")]
    NeedsNames,
    #[error("the sender has its unnamed fields in another order")]
    Reordered,
    /// Any cause without a remedy of its own, such as the error of a `Deserialize` implementation.
    #[error("{0}")]
    Other(Label),
}

impl From<Label> for DecodeError {
    fn from(problem: Label) -> Self {
        Self::Other(problem)
    }
}

impl From<DecodeError> for Label {
    fn from(error: DecodeError) -> Self {
        error.to_string().into()
    }
}

/// Returns the text, truncated so that it fits into a frame or a record.
pub(crate) fn truncated(text: &str) -> Label {
    text[..text.floor_char_boundary(512)].into()
}

/// Runs a user's serde implementation, and converts its errors and panics to text.
pub(crate) fn catch_errors<T, E: Display>(code: impl FnOnce() -> Result<T, E>) -> Result<T, Label> {
    catch_panic(code)?.map_err(|error| truncated(&error.to_string()))
}

/// Runs a user's serde implementation, and converts its panic to text.
pub(super) fn catch_panic<T>(code: impl FnOnce() -> T) -> Result<T, Label> {
    catch_unwind(AssertUnwindSafe(code))
        .map_err(|panic| truncated(&format!("panic: {}", panic_text(&*panic))))
}

pub(super) fn check_replies(found: usize, expected: usize) -> Result<(), Rejection> {
    let problem = "a `Reply` reaches another node only as the one reply of a `call`, and a \
                   `ReplyTo` as that of an `ask`";
    if found != expected {
        return Err(Rejection::Unencodable(problem.into()));
    }
    Ok(())
}

pub(super) const fn check_len(len: usize) -> Result<(), Rejection> {
    if len > LEN_MAX {
        let len_max = LEN_MAX;
        return Err(Rejection::TooLarge { len, len_max });
    }
    Ok(())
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
