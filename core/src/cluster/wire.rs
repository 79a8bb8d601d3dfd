//! The bodies of messages and replies in either [`Encoding`], and the errors of their types.
//!
//! A positional body is postcard. A named one is a [`Form`] and a [`Body`] in postcard, and then the
//! bytes that they describe. A reply has the encoding of its request.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::encoding::{self, Body, Draft, Encoded, Form, Readers, is_as_by_position};
use super::error::{ReceiverError, Rejection};
use super::message::{self, Encoding, LEN_MAX, Message, catch_errors};
use super::remote_reply::{self, EncodedReply};
use crate::label::Label;

const NAMED: &str = "`const ENCODING: Encoding = Encoding::Named`";

/// The encoded result of a request.
#[derive(Debug, Default)]
pub(crate) struct Payload {
    pub(super) body: Vec<u8>,
    /// The postcard of the [`encoding::variants`] that the caller must check, or empty.
    pub(super) variants: Vec<u8>,
}

impl From<Vec<u8>> for Payload {
    fn from(body: Vec<u8>) -> Self {
        let variants = Vec::new();
        Self { body, variants }
    }
}

/// [`decode_reply`] or [`decode_any`].
pub(crate) type Decode<T> = fn(&Payload, Encoding) -> Result<T, Label>;

/// Encodes a message that contains exactly `replies` reply channels.
pub(super) fn encode_message<M: Message>(
    message: &M,
    replies: usize,
    encoding: Encoding,
) -> Result<Vec<u8>, Rejection> {
    // The constant spares other types the code for names.
    let encoded = if const { M::ENCODING.is_named() } && encoding.is_named() {
        encode_named(message, replies)
    } else {
        message::encode_checked(message, replies)
    };
    encoded.map_err(|cause| explain(cause, M::__type_name(), encoding))
}

/// Encodes the result of a request in `encoding`, for the message type `M`.
pub(crate) fn encode_reply<M: Message, T: Serialize + DeserializeOwned>(
    reply: &T,
    encoding: Encoding,
) -> Result<Vec<u8>, Rejection> {
    let encoded = match encoding {
        Encoding::Positional => message::encode_checked(reply, 0),
        Encoding::Named if const { M::ENCODING.is_named() } => encode_named(reply, 0),
        // The caller's release has only switched the encoding, so it has the same type.
        Encoding::Named => message::encode_checked(reply, 0)
            .and_then(|bytes| join(Ok(Encoded::positional(None, bytes)))),
    };
    encoded.map_err(|cause| explain(cause, std::any::type_name::<T>(), encoding))
}

/// Like [`encode_reply`], without knowledge of the message type.
pub(crate) fn encode_typed_reply<T: Serialize + DeserializeOwned>(
    reply: &T,
    encoding: Encoding,
) -> Result<Vec<u8>, Rejection> {
    let encoded = match encoding {
        Encoding::Positional => message::encode_checked(reply, 0),
        Encoding::Named => encode_named(reply, 0),
    };
    encoded.map_err(|cause| explain(cause, std::any::type_name::<T>(), encoding))
}

/// Like [`encode_reply`], for the value of a [`Reply`](crate::process::Reply), which need not
/// implement `Deserialize` on this node.
pub(crate) fn encode_any_reply<T: Serialize>(
    reply: &T,
    encoding: Encoding,
) -> Result<Payload, Rejection> {
    let encoded = match encoding {
        Encoding::Positional => encode_with_variants(reply),
        Encoding::Named => draft(reply, 0)
            .and_then(|draft| join(draft.encode_unchecked(reply, LEN_MAX)))
            .map(Payload::from),
    };
    encoded.map_err(|cause| explain(cause, std::any::type_name::<T>(), encoding))
}

fn encode_with_variants(reply: &impl Serialize) -> Result<Payload, Rejection> {
    let mut payload = Payload::from(message::encode(reply, 0)?);
    // A value that serializes only once, such as an iterator, is sent unchecked, as a message is.
    let variants = encoding::variants(reply).unwrap_or_default();
    if !variants.is_empty() {
        payload.variants = message::encode(&variants, 0)?;
    }
    Ok(payload)
}

pub(crate) fn encode_named<T: Serialize + DeserializeOwned>(
    value: &T,
    replies: usize,
) -> Result<Vec<u8>, Rejection> {
    let encode =
        || join(draft(value, replies)?.encode(value, is_as_by_position, Readers::All, LEN_MAX));
    remote_reply::encoding(encode).0
}

fn draft(value: &impl Serialize, replies: usize) -> Result<Draft, Rejection> {
    let draft = Draft::new(value).map_err(Rejection::Unencodable)?;
    message::check_replies(draft.replies(value), replies)?;
    message::check_len(draft.len_above(value, LEN_MAX).unwrap_or(0))?;
    Ok(draft)
}

fn join(encoded: Result<Encoded<Vec<u8>>, Label>) -> Result<Vec<u8>, Rejection> {
    let Encoded { form, body, bytes } = encoded.map_err(Rejection::Unencodable)?;
    let header = catch_errors(|| postcard::to_stdvec(&(form, body)));
    Ok([header.map_err(Rejection::Unencodable)?, bytes].concat())
}

pub(crate) fn split(body: &[u8]) -> Result<Encoded<&[u8]>, Label> {
    let (header, bytes): ((Form, Body), _) = catch_errors(|| postcard::take_from_bytes(body))?;
    let (form, body) = header;
    Ok(Encoded { form, body, bytes })
}

/// Adds the type and the remedy to the error of an encoder.
fn explain(cause: Rejection, type_name: &str, encoding: Encoding) -> Rejection {
    let Rejection::Unencodable(problem) = cause else {
        return cause;
    };
    let needs_names = postcard::Error::SerializeSeqLengthUnknown.to_string();
    Rejection::Unencodable(match encoding {
        Encoding::Positional if *problem == needs_names => {
            format!("`{type_name}`: {problem}; `flatten` needs {NAMED}").into()
        }
        // postcard discards the text of serde's error.
        Encoding::Positional if *problem == postcard::Error::SerdeSerCustom.to_string() => {
            let remedy =
                "to send a variant with `skip` or `skip_serializing`, remove that attribute";
            format!("`{type_name}`: {problem}; {remedy}").into()
        }
        Encoding::Positional | Encoding::Named => format!("`{type_name}`: {problem}").into(),
    })
}

/// Decodes a value that [`encode_message`] or [`encode_reply`] has returned.
pub(crate) fn decode<T: Serialize + DeserializeOwned>(
    body: &[u8],
    encoding: Encoding,
) -> Result<T, Label> {
    if !encoding.is_named() {
        return message::decode(body);
    }
    let encoded = split(body)?;
    let value: T = encoded.decode()?;
    if !encoded.fits(&value) {
        let problem = "it was sent by position, because it has a value such as `Some(None)` or is \
                       very large, and the sender has another type";
        return Err(problem.into());
    }
    Ok(value)
}

/// Like [`decode`], for the result of an actor or task.
pub(crate) fn decode_reply<T: Serialize + DeserializeOwned>(
    reply: &Payload,
    encoding: Encoding,
) -> Result<T, Label> {
    decode(&reply.body, encoding)
}

/// Decodes a value that [`encode_any_reply`] has returned.
pub(crate) fn decode_any<T: DeserializeOwned>(
    reply: &Payload,
    encoding: Encoding,
) -> Result<T, Label> {
    let Payload { body, variants } = reply;
    if !variants.is_empty() {
        let variants: Vec<_> = catch_errors(|| postcard::from_bytes(variants))?;
        encoding::check_variants::<T>(body, &variants)?;
    }
    match encoding {
        Encoding::Positional => message::decode(body),
        Encoding::Named => split(body)?.decode(),
    }
}

/// Decodes a message, and returns it with the future of its reply if it is a call.
pub(super) fn decode_message<M: Message>(
    body: &[u8],
    encoding: Encoding,
    is_call: bool,
) -> Result<(M, Option<EncodedReply>), Rejection> {
    let (message, mut replies) = remote_reply::decoding(encoding, || decode(body, encoding));
    let undecodable = |problem: &str| {
        let remedy = remedy(problem, encoding);
        Rejection::Undecodable(format!("`{}`: {problem}; {remedy}", M::__type_name()).into())
    };
    let message = message.map_err(|problem| undecodable(&problem))?;
    if replies.len() != usize::from(is_call) {
        return Err(undecodable(
            "the sender and the receiver disagree on whether it has a `Reply`",
        ));
    }
    Ok((message, replies.pop()))
}

/// Describes the error of decoding the reply to a message of type `M`.
pub(super) fn undecodable_reply<M: Message>(problem: &str, encoding: Encoding) -> Label {
    let (name, remedy) = (M::__type_name(), remedy(problem, encoding));
    format!("cannot decode the reply to `{name}`: {problem}; {remedy}").into()
}

fn remedy(problem: &str, encoding: Encoding) -> String {
    match encoding {
        Encoding::Positional if problem == postcard::Error::WontImplement.to_string() => {
            format!("`serde_json::Value`, `tag` and `untagged` need {NAMED}")
        }
        Encoding::Positional => format!(
            "if the two nodes have different releases, finish or roll back the upgrade; a type that \
             changes or uses `skip_serializing_if` needs {NAMED}, as does one that skips a field in \
             one direction, or a variant before others"
        ),
        Encoding::Named if problem == postcard::Error::WontImplement.to_string() => {
            "`Some(Value::Null)` cannot be sent: use a plain `Value`".to_owned()
        }
        Encoding::Named => {
            "give a new field a name and `#[serde(default)]`, and send a new variant \
                            only once every node has it"
                .to_owned()
        }
    }
}

/// Converts an error from encoding a result.
pub(super) fn invalid_result(cause: Rejection) -> ReceiverError {
    if let Rejection::Unencodable(problem) = cause {
        return ReceiverError::InvalidResult(problem);
    }
    ReceiverError::InvalidResult(cause.to_string().into())
}
