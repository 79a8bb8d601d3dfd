//! Serialization of reply channels, for calls between nodes.
//!
//! A [`Reply`] is encoded as an empty tuple, which takes no byte by position. Unlike `()`, it also
//! differs from `None` in MessagePack. Decoding one creates a local channel, whose receiving
//! half goes to the code that is decoding the message. Serde passes no context to nested
//! values, so a thread-local carries it for the duration of one encoding or decoding.
//!
//! One handler thus serves both local and remote calls, through an ordinary mailbox. `wire`
//! implements `Deserialize` for [`Reply`], because that selects the encoding of the reply's value.

use std::cell::{Cell, RefCell};
use std::task::{Context, Waker};

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::error::{ReceiverError, Rejection, invalid_result};
use super::format::{Format, Payload};
use crate::process::Reply;
use crate::runtime::BoxFuture;

/// Resolves to the encoded reply, or to the reason why there is none.
pub(crate) type EncodedReply = BoxFuture<'static, Result<Payload, ReceiverError>>;

thread_local! {
    static ENCODED: Cell<Option<usize>> = const { Cell::new(None) };
    static DECODED: RefCell<Option<(Format, Vec<EncodedReply>)>> = const { RefCell::new(None) };
    /// Whether the innermost decoding is that of [`for_comparison`].
    static IS_COPY: Cell<bool> = const { Cell::new(false) };
}

/// Runs `encode`, which must not panic, and counts the replies that it serializes.
pub(crate) fn encoding<T>(encode: impl FnOnce() -> T) -> (T, usize) {
    let outer = ENCODED.replace(Some(0));
    let result = encode();
    (result, ENCODED.replace(outer).unwrap_or(0))
}

/// Runs `decode`, which must not panic, and collects the replies that it deserializes. Their values
/// are sent in `format`.
pub(crate) fn decoding<T>(format: Format, decode: impl FnOnce() -> T) -> (T, Vec<EncodedReply>) {
    let outer = DECODED.replace(Some((format, Vec::new())));
    let was_copy = IS_COPY.replace(false);
    let result = decode();
    IS_COPY.set(was_copy);
    let (_, mut replies) = DECODED.replace(outer).unwrap_or_default();
    remove_dropped(format, &mut replies);
    (result, replies)
}

/// Runs `decode`, which must not panic, for a value that is never delivered. Its replies need no
/// channels, which would cost the sender of every call three allocations.
pub(super) fn for_comparison<T>(decode: impl FnOnce() -> T) -> T {
    let was_copy = IS_COPY.replace(true);
    let result = decode();
    IS_COPY.set(was_copy);
    result
}

/// Removes the replies that serde has decoded for `untagged` variants that then did not fit.
fn remove_dropped(format: Format, replies: &mut Vec<EncodedReply>) {
    if format.is_named() {
        let mut task = Context::from_waker(Waker::noop());
        replies.retain_mut(|reply| reply.as_mut().poll(&mut task).is_pending());
    }
}

/// Counts a reply that is being serialized. Returns `false` outside [`encoding`].
pub(crate) fn count() -> bool {
    ENCODED
        .replace(ENCODED.get().map(|count| count + 1))
        .is_some()
}

const NOT_IN_REMOTE_CALL: &str =
    "a `Reply` can only be serialized as part of a call to another node";

/// Succeeds only while a call to another node is being sent.
impl<T> Serialize for Reply<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !count() {
            return Err(serde::ser::Error::custom(NOT_IN_REMOTE_CALL));
        }
        [(); 0].serialize(serializer)
    }
}

/// Deserializes a reply channel whose value is encoded with `encode`.
pub(crate) fn receive<'de, D: Deserializer<'de>, T: Send + 'static, P: Into<Payload> + 'static>(
    deserializer: D,
    encode: fn(&T, Format) -> Result<P, Rejection>,
) -> Result<Reply<T>, D::Error> {
    <[(); 0]>::deserialize(deserializer)?;
    let reply = open(move |value, format| encode(&value, format));
    reply.ok_or_else(|| D::Error::custom(NOT_IN_REMOTE_CALL))
}

/// Creates the channel of a reply that is being deserialized. Returns `None` outside [`decoding`]
/// and [`for_comparison`].
pub(crate) fn open<T: Send + 'static, P: Into<Payload>>(
    encode: impl FnOnce(T, Format) -> Result<P, Rejection> + Send + 'static,
) -> Option<Reply<T>> {
    if IS_COPY.get() {
        return Some(Reply::closed());
    }
    DECODED.with_borrow_mut(|decoded| {
        let (format, replies) = decoded.as_mut()?;
        let format = *format;
        remove_dropped(format, replies);
        // One more than a call may have is enough to reject the message.
        if replies.len() == 2 {
            return None;
        }
        let (reply, receiver) = Reply::channel();
        replies.push(Box::pin(async move {
            let value = receiver.await.ok_or(ReceiverError::NoReply)?;
            encode(value, format).map(P::into).map_err(invalid_result)
        }));
        Some(reply)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode() -> Option<Reply<u8>> {
        postcard::from_bytes(&[]).ok()
    }

    #[test]
    fn only_the_innermost_decoding_determines_whether_a_reply_has_a_channel() {
        let (delivered, replies) = decoding(Format::Bare, || {
            assert!(!for_comparison(decode).unwrap().is_awaited());
            decode().unwrap()
        });
        assert!(delivered.is_awaited());
        assert_eq!(replies.len(), 1);

        let (_, replies) = for_comparison(|| decoding(Format::Bare, decode));
        assert_eq!(replies.len(), 1);
        assert!(decode().is_none());
    }
}
