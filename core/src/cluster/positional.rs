//! Users' values as postcard, which identifies fields and variants by position.

use postcard::{DecodeError, DeserializerError, SerializerError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::Rejection;
use super::message::{catch_errors, check_len, check_replies};
use super::remote_reply;
use super::stack_guard::StackGuard;
use crate::label::Label;

/// The size of a buffer that fits a small value and its header, so that both need one allocation.
const INITIAL_CAPACITY: usize = 64;

pub(super) const TOO_DEEP: &str = "it is nested too deeply for the stack of this thread";

pub(super) const UNKNOWN_LENGTH: &str = "a sequence or map has no known length";
pub(super) const REFUSED: &str = "the type has refused to encode the value";
pub(super) const NOT_SELF_DESCRIBING: &str = "the type needs a self-describing encoding";

/// Encodes a value by position, without checking its length or its reply channels.
pub(super) fn to_positional(value: &impl Serialize) -> Result<Vec<u8>, Label> {
    let buffer = Vec::with_capacity(INITIAL_CAPACITY);
    catch_errors(|| {
        postcard::serialize_with_flavor(value, buffer).map_err(|error| describe_encoding(&error))
    })
}

/// Encodes by position a value that contains exactly `replies` reply channels.
pub(crate) fn encode<T: Serialize>(value: &T, replies: usize) -> Result<Vec<u8>, Rejection> {
    let (bytes, found) = remote_reply::encoding(|| to_positional(value));
    let bytes = bytes.map_err(Rejection::Unencodable)?;
    check_replies(found, replies)?;
    check_len(bytes.len())?;
    Ok(bytes)
}

/// Decodes a value that spans all of `bytes`.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Label> {
    let mut deserializer = postcard::Deserializer::from_flavor(StackGuard::new(bytes));
    let decode = || T::deserialize(&mut deserializer).map_err(|error| describe_decoding(&error));
    let value = catch_errors(decode);
    match (value, deserializer.finalize()) {
        (_, Err(_)) => Err(TOO_DEEP.into()),
        (Ok(_), Ok(rest @ [_, ..])) => Err(format!("{} bytes follow the value", rest.len()).into()),
        (value, Ok(_)) => value,
    }
}

/// Describes the error of encoding a value into a vector.
pub(crate) fn describe_encoding<P, F>(error: &SerializerError<P, F>) -> &'static str {
    if matches!(error, SerializerError::SeqLengthUnknown) {
        UNKNOWN_LENGTH
    } else {
        REFUSED
    }
}

/// Describes the error of decoding a value from a slice.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other errors do not help to find the changed type"
)]
pub(super) fn describe_decoding<P, F>(error: &DeserializerError<P, F>) -> &'static str {
    match error {
        DeserializerError::Decode(DecodeError::Pop(_)) => "the bytes end before the value",
        DeserializerError::UnsupportedDeserAny
        | DeserializerError::UnsupportedDeserIdent
        | DeserializerError::UnsupportedDeserIgnoredAny => NOT_SELF_DESCRIBING,
        _ => "the bytes are no value of the type",
    }
}
