//! Encoding with postcard, for messages and files.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// A capacity that most encodings fit into without a reallocation.
const TYPICAL_LEN: usize = 128;

/// Encodes a value.
pub(crate) fn encode(message: &impl Serialize) -> Vec<u8> {
    let bytes = Vec::with_capacity(TYPICAL_LEN);
    postcard::serialize_with_flavor(message, bytes).expect("encoding a value cannot fail")
}

/// Decodes a value. Returns `None` if it is malformed.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes).ok()
}

/// Returns the encoded size of a value, in bytes.
pub(crate) fn encoded_len(value: &impl Serialize) -> usize {
    postcard::serialized_size(value).expect("encoding a value cannot fail")
}
