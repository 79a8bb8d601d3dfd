//! The format of small files: an 8-byte little-endian xxh3-64 checksum of the rest, then
//! the format version and a value, encoded with postcard.

use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64;

/// An error decoding a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FormatError {
    /// The checksum does not match, or the value cannot be decoded.
    Damaged,
    /// The file has this unexpected version.
    Version(u32),
}

/// Encodes a value as file contents.
pub(crate) fn encode(version: u32, value: &impl Serialize) -> Vec<u8> {
    let content = postcard::to_vec(&(version, value)).expect("the value is serializable");
    let mut bytes = xxh3_64(&content).to_le_bytes().to_vec();
    bytes.extend(content);
    bytes
}

/// Decodes a value from file contents.
pub(crate) fn decode<T: DeserializeOwned>(version: u32, bytes: &[u8]) -> Result<T, FormatError> {
    let whole = bytes.split_first_chunk::<8>();
    let whole = whole.filter(|(sum, rest)| xxh3_64(rest) == u64::from_le_bytes(**sum));
    let (_, content) = whole.ok_or(FormatError::Damaged)?;
    match postcard::take_from_bytes::<u32>(content) {
        Ok((found, rest)) if found == version => {
            postcard::from_bytes(rest).map_err(|_error| FormatError::Damaged)
        }
        Ok((found, _)) => Err(FormatError::Version(found)),
        Err(_) => Err(FormatError::Damaged),
    }
}
