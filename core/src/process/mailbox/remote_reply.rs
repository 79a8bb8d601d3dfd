//! Serialization of reply channels, for calls between nodes.
//!
//! A [`Reply`] is encoded as nothing. Decoding one creates a local channel, whose receiving
//! half goes to the code that is decoding the message. Serde passes no context to nested
//! values, so a thread-local carries it for the duration of one encoding or decoding.
//!
//! One handler thus serves both local and remote calls, through an ordinary mailbox.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::call::Reply;
use crate::runtime::{BoxFuture, panic_text};

/// Resolves to the encoded reply, or to `None` if the [`Reply`] was dropped.
pub(crate) type EncodedReply = BoxFuture<'static, Option<Result<Vec<u8>, String>>>;

thread_local! {
    static ENCODED: Cell<Option<usize>> = const { Cell::new(None) };
    static DECODED: RefCell<Option<Vec<EncodedReply>>> = const { RefCell::new(None) };
}

/// Runs `encode`, which must not panic, and counts the replies that it serializes.
pub(crate) fn encoding<T>(encode: impl FnOnce() -> T) -> (T, usize) {
    let outer = ENCODED.replace(Some(0));
    let result = encode();
    (result, ENCODED.replace(outer).unwrap_or(0))
}

/// Runs `decode`, which must not panic, and collects the replies that it deserializes.
pub(crate) fn decoding<T>(decode: impl FnOnce() -> T) -> (T, Vec<EncodedReply>) {
    let outer = DECODED.replace(Some(Vec::new()));
    let result = decode();
    (result, DECODED.replace(outer).unwrap_or_default())
}

const NOT_IN_REMOTE_CALL: &str =
    "a `Reply` can only be serialized as part of a call to another node";

/// Succeeds only while a call to another node is being sent.
impl<T> Serialize for Reply<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let count = ENCODED.get();
        let count = count.ok_or_else(|| serde::ser::Error::custom(NOT_IN_REMOTE_CALL))?;
        ENCODED.set(Some(count + 1));
        serializer.serialize_unit()
    }
}

/// Succeeds only while a call from another node is being received.
impl<'de, T: Serialize + Send + 'static> Deserialize<'de> for Reply<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <()>::deserialize(deserializer)?;
        let (reply, receiver) = Self::channel();
        let encoded = Box::pin(async move {
            let value = receiver.await?;
            let encode = AssertUnwindSafe(move || postcard::to_stdvec(&value));
            Some(match catch_unwind(encode) {
                Ok(bytes) => bytes.map_err(|error| error.to_string()),
                Err(panic) => Err(format!("panic: {}", panic_text(&*panic))),
            })
        });
        DECODED.with_borrow_mut(|replies| match replies {
            // One more than a call may have is enough to reject the message.
            Some(replies) if replies.len() < 2 => {
                replies.push(encoded);
                Ok(reply)
            }
            Some(_) | None => Err(D::Error::custom(NOT_IN_REMOTE_CALL)),
        })
    }
}
