//! Message types and the encoding of users' values.

use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::Rejection;
use crate::label::Label;
use crate::process::{EncodedReply, remote_reply};
use crate::runtime::panic_text;

/// The maximum encoded length of a message or a result.
pub(crate) const LEN_MAX: usize = 1 << 20;

/// A type whose values can be sent to other nodes.
///
/// The message of a [call](super::ClusterAddress::call) contains one
/// [`Reply`](crate::process::Reply), as it does for a local mailbox.
///
/// Messages are encoded with postcard, which identifies fields and variants by position.
/// Serde attributes that need a self-describing format, such as `untagged`, `flatten` and
/// `skip_serializing_if`, are not supported. Nodes of different builds stay compatible if
/// new variants are added at the end of an enum and existing variants are unchanged.
pub trait Message: Serialize + DeserializeOwned + Send + 'static {
    /// The name that identifies the type between nodes.
    const NAME: &'static str;

    /// The version of the type. A receiver rejects any other version, so increase it with
    /// each incompatible change.
    const VERSION: u32 = 1;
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

/// Encodes a value that contains exactly `replies` reply channels.
pub(super) fn encode<T: Serialize>(value: &T, replies: usize) -> Result<Vec<u8>, Rejection> {
    let (bytes, found) = remote_reply::encoding(|| catch_errors(|| postcard::to_stdvec(value)));
    let bytes = bytes.map_err(Rejection::Unencodable)?;
    if found != replies {
        let problem = "a `Reply` reaches another node only as the one reply of a `call`";
        return Err(Rejection::Unencodable(problem.into()));
    }
    match bytes.len() {
        len if len > LEN_MAX => Err(Rejection::TooLarge {
            len,
            len_max: LEN_MAX,
        }),
        _ => Ok(bytes),
    }
}

/// Decodes a value that spans all of `bytes`.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Label> {
    match catch_errors(|| postcard::take_from_bytes(bytes))? {
        (value, []) => Ok(value),
        (_, rest) => Err(format!("{} bytes follow the value", rest.len()).into()),
    }
}

/// Decodes a message, and returns it with the future of its reply if it is a call.
pub(super) fn decode_message<M: Message>(
    bytes: &[u8],
    is_call: bool,
) -> Result<(M, Option<EncodedReply>), Rejection> {
    let (message, mut replies) = remote_reply::decoding(|| decode(bytes));
    let message = message.map_err(Rejection::Undecodable)?;
    if replies.len() != usize::from(is_call) {
        let problem = "the sender and the receiver disagree on whether it has a `Reply`";
        return Err(Rejection::Undecodable(problem.into()));
    }
    Ok((message, replies.pop()))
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
