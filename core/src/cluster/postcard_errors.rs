//! The texts of postcard's errors, which display only the names of their variants.

use postcard::{DecodeError, DeserializerError, SerializerError};

pub(super) const UNKNOWN_LENGTH: &str = "a sequence or map has no known length";
pub(super) const REFUSED: &str = "the type has refused to encode the value";
pub(super) const NOT_SELF_DESCRIBING: &str = "the type needs a self-describing encoding";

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
