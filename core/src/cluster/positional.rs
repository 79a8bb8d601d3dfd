//! Users' values as postcard, which identifies fields and variants by position.
//!
//! postcard's errors display only the names of their variants, so this module describes them.

use postcard::{DeserializerError, SerializerError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::Rejection;
use super::message::{DecodeError, catch_errors, catch_panic, check_len, check_replies};
use super::remote_reply;
use super::stack_guard::StackGuard;
use crate::label::Label;

/// The size of a buffer that fits a small value and its header, so that both need one allocation.
const INITIAL_CAPACITY: usize = 64;

pub(super) const TOO_DEEP: &str = "it is nested too deeply for the stack of this thread";

/// The reason why postcard has failed to encode a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PostcardError {
    UnknownLength,
    /// The value's `Serialize` has failed. postcard discards the text of its error.
    Refused,
}

impl PostcardError {
    pub(crate) const fn of<P, F>(error: &SerializerError<P, F>) -> Self {
        if matches!(error, SerializerError::SeqLengthUnknown) {
            Self::UnknownLength
        } else {
            Self::Refused
        }
    }

    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::UnknownLength => "a sequence or map has no known length",
            Self::Refused => "the type has refused to encode the value",
        }
    }
}

/// The reason why a value cannot be sent or stored.
#[derive(Debug)]
pub(crate) enum EncodeError {
    Postcard(PostcardError),
    /// Any cause without a remedy of its own, such as a panic or the value's length.
    Other(Rejection),
}

impl From<Rejection> for EncodeError {
    fn from(cause: Rejection) -> Self {
        Self::Other(cause)
    }
}

impl From<EncodeError> for Rejection {
    fn from(error: EncodeError) -> Self {
        match error {
            EncodeError::Postcard(cause) => Self::Unencodable(cause.text().into()),
            EncodeError::Other(cause) => cause,
        }
    }
}

/// Encodes a value that contains exactly `replies` reply channels.
pub(crate) fn encode<T: Serialize>(value: &T, replies: usize) -> Result<Vec<u8>, EncodeError> {
    let (outcome, found) = remote_reply::encoding(|| catch_panic(|| serialize(value)));
    let encoded = outcome.map_err(Rejection::Unencodable)?;
    let bytes = encoded.map_err(EncodeError::Postcard)?;
    check_replies(found, replies)?;
    check_len(bytes.len())?;
    Ok(bytes)
}

/// Like [`encode`], without checking the value's length or its reply channels.
pub(super) fn to_positional(value: &impl Serialize) -> Result<Vec<u8>, Label> {
    catch_errors(|| serialize(value).map_err(PostcardError::text))
}

fn serialize(value: &impl Serialize) -> Result<Vec<u8>, PostcardError> {
    let buffer = Vec::with_capacity(INITIAL_CAPACITY);
    postcard::serialize_with_flavor(value, buffer).map_err(|error| PostcardError::of(&error))
}

/// Decodes a value that spans all of `bytes`.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let mut deserializer = postcard::Deserializer::from_flavor(StackGuard::new(bytes));
    let outcome = catch_panic(|| T::deserialize(&mut deserializer));
    let Ok(rest) = deserializer.finalize() else {
        return Err(DecodeError::Other(TOO_DEEP.into()));
    };
    let value = outcome?.map_err(|error| decode_error(&error))?;
    if !rest.is_empty() {
        let problem = format!("{} bytes follow the value", rest.len());
        return Err(DecodeError::Other(problem.into()));
    }
    Ok(value)
}

/// Like [`decode`], for a copy that is only compared with its value.
pub(super) fn decode_copy<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Label> {
    remote_reply::for_comparison(|| decode(bytes)).map_err(Label::from)
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other errors do not help to find the changed type"
)]
fn decode_error<P, F>(error: &DeserializerError<P, F>) -> DecodeError {
    match error {
        DeserializerError::Decode(postcard::DecodeError::Pop(_)) => {
            DecodeError::Other("the bytes end before the value".into())
        }
        DeserializerError::UnsupportedDeserAny
        | DeserializerError::UnsupportedDeserIdent
        | DeserializerError::UnsupportedDeserIgnoredAny => DecodeError::NeedsNames,
        _ => DecodeError::Other("the bytes are no value of the type".into()),
    }
}
