//! Keys and values: bytes that are cheap to clone.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A visitor that deserializes either a byte string or a sequence of bytes.
struct BytesVisitor;

impl<'de> Visitor<'de> for BytesVisitor {
    type Value = Arc<[u8]>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes")
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Arc<[u8]>, E> {
        Ok(bytes.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Arc<[u8]>, A::Error> {
        let mut bytes = Vec::new();
        while let Some(byte) = list.next_element()? {
            bytes.push(byte);
        }
        Ok(bytes.into())
    }
}

macro_rules! bytes {
    ($(#[$attribute:meta])* $name:ident) => {
        $(#[$attribute])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<[u8]>);

        // A derived implementation would serialize byte by byte; the encoding is the same.
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_bytes(&self.0)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_bytes(BytesVisitor).map(Self)
            }
        }

        impl $name {
            /// Returns the contents as a byte slice.
            #[must_use]
            pub fn as_bytes(&self) -> &[u8] {
                &self.0
            }
        }

        impl Deref for $name {
            type Target = [u8];
            fn deref(&self) -> &[u8] {
                &self.0
            }
        }

        impl AsRef<[u8]> for $name {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }

        impl From<&[u8]> for $name {
            fn from(bytes: &[u8]) -> Self {
                Self(bytes.into())
            }
        }

        impl From<Vec<u8>> for $name {
            fn from(bytes: Vec<u8>) -> Self {
                Self(bytes.into())
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self(text.as_bytes().into())
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self(text.into_bytes().into())
            }
        }

        impl From<&Self> for $name {
            fn from(other: &Self) -> Self {
                other.clone()
            }
        }

        /// Formats valid UTF-8 unchanged, including control characters. In any other byte
        /// string, everything but printable ASCII is escaped. For logs, use `{:?}`, which
        /// always escapes.
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match str::from_utf8(&self.0) {
                    Ok(text) => f.pad(text),
                    Err(_) => self.0.escape_ascii().fmt(f),
                }
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "\"{}\"", self.0.escape_ascii())
            }
        }
    };
}

bytes! {
    /// A key: a lexicographically ordered byte string. Must not be empty or longer than
    /// [`Limits::key_len_max`](super::Limits::key_len_max).
    Key
}

bytes! {
    /// The value of a key: a possibly empty byte string. Must not be longer than
    /// [`Limits::value_len_max`](super::Limits::value_len_max).
    Value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_utf8_is_displayed_unchanged() {
        for text in ["", "Zoë", "it's", r#"{"a":1}"#, r"C:\dir", "a\nb\0"] {
            assert_eq!(Value::from(text).to_string(), text);
            assert_eq!(Key::from(text).to_string(), text);
        }
    }

    #[test]
    fn binary_data_and_debug_output_are_escaped() {
        assert_eq!(Value::from(&b"a\n\xff"[..]).to_string(), r"a\n\xff");
        assert_eq!(format!("{:?}", Key::from("ë\n")), r#""\xc3\xab\n""#);
    }
}
