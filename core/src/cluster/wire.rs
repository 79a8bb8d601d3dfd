//! The bodies of messages and replies in each [`Format`], and the errors of their types.
//!
//! Except in [`Format::Bare`], a body starts with a header: a [`Form`] and a [`Body`] in postcard.
//! Release 0.1.7 reads that, and checks the digest in it. Between later releases, a [`Preamble`]
//! precedes the header. A reply has the format of its request.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};

use super::encoding::{self, Body, Draft, Encoded, Form, Order, Orders, Shape, is_as_by_position};
use super::error::Rejection;
use super::format::{Format, Payload, Preamble};
use super::message::{self, DecodeError, LEN_MAX, Message, catch_errors};
use super::positional::{self, EncodeError, PostcardError};
use super::remote_reply::{self, EncodedReply};
use crate::label::Label;
use crate::process::Reply;

const NAMED: &str = "`const ENCODING: Encoding = Encoding::Named`";

/// The first byte of a preamble, before a byte with a count and that many [`Order`]s. A header starts
/// with 0 or 1.
const PREAMBLE_MARK: u8 = 2;

/// The maximum length of a header and of a preamble without its orders.
const FIXED_LEN_MAX: usize = 15;

/// Returns the format of a request's body.
pub(crate) fn format_of(body: &[u8], has_header: bool) -> Format {
    if !has_header {
        return Format::Bare;
    }
    let (preamble, rest) = match split_preamble(body) {
        Some((_, rest)) => (Preamble::Present, rest),
        None => (Preamble::Absent, body),
    };
    // A named type that falls back to positions has the other form.
    match postcard::from_bytes::<(Form, Body)>(rest) {
        Ok((Form::Compact, Body::Positional(_))) => Format::Positional(preamble),
        Ok(_) | Err(_) => Format::Named(preamble),
    }
}

/// Returns the encoded orders and the rest of a body, if it has a preamble.
fn split_preamble(body: &[u8]) -> Option<(&[[u8; Order::LEN]], &[u8])> {
    let [PREAMBLE_MARK, count, rest @ ..] = body else {
        return None;
    };
    let (orders, rest) = rest.split_at_checked(usize::from(*count) * Order::LEN)?;
    Some((orders.as_chunks().0, rest))
}

/// Returns the shape of a value that may contain reply channels.
fn shape_of(value: &impl Serialize) -> Option<Shape> {
    remote_reply::encoding(|| Shape::of_message(value)).0.ok()
}

/// [`decode_reply`] or [`decode_any`].
pub(crate) type Decode<T> = fn(&Payload, Format) -> Result<T, DecodeError>;

/// Encodes a message that contains exactly `replies` reply channels.
pub(super) fn encode_message<M: Message>(
    message: &M,
    replies: usize,
    format: Format,
) -> Result<Vec<u8>, Rejection> {
    let encoded = encode_for::<M, M>(message, replies, format);
    encoded.map_err(|cause| explain(cause, M::__type_name(), format))
}

/// Encodes the result of a request in `format`, for the message type `M`.
pub(crate) fn encode_reply<M: Message, T: Serialize + DeserializeOwned>(
    reply: &T,
    format: Format,
) -> Result<Vec<u8>, Rejection> {
    let encoded = encode_for::<M, T>(reply, 0, format);
    encoded.map_err(|cause| explain(cause, std::any::type_name::<T>(), format))
}

fn encode_for<M: Message, T: Serialize + DeserializeOwned>(
    value: &T,
    replies: usize,
    format: Format,
) -> Result<Vec<u8>, EncodeError> {
    // The constant spares other types the code for names. A caller whose release has only switched
    // the encoding has the same type, and so accepts positions.
    if const { M::ENCODING.is_named() } && format.is_named() {
        encode_named_in(value, replies, format)
    } else {
        encode_positional(value, replies, format)
    }
}

/// Like [`encode_reply`], without knowledge of the message type.
pub(crate) fn encode_typed_reply<T: Serialize + DeserializeOwned>(
    reply: &T,
    format: Format,
) -> Result<Vec<u8>, Rejection> {
    let encoded = match format {
        Format::Bare | Format::Positional(_) => encode_positional(reply, 0, format),
        Format::Named(_) => encode_named_in(reply, 0, format),
    };
    encoded.map_err(|cause| explain(cause, std::any::type_name::<T>(), format))
}

/// Like [`encode_reply`], for the value of a [`Reply`], which need not
/// implement `Deserialize` on this node.
pub(crate) fn encode_any_reply<T: Serialize>(
    reply: &T,
    format: Format,
) -> Result<Payload, Rejection> {
    let encoded = match format {
        Format::Bare | Format::Positional(_) => encode_with_parts(reply, format),
        Format::Named(_) => draft(reply, 0)
            .and_then(|draft| {
                let encoded = draft.encode_unchecked(reply, LEN_MAX);
                join(None, encoded.map_err(Rejection::Unencodable)?)
            })
            .map(Payload::from),
    };
    encoded.map_err(|cause| explain(cause, std::any::type_name::<T>(), format))
}

/// Succeeds only while a call from another node is being received.
impl<'de, T: Serialize + Send + 'static> Deserialize<'de> for Reply<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        remote_reply::receive(deserializer, encode_any_reply)
    }
}

fn encode_positional<T: Serialize + DeserializeOwned>(
    value: &T,
    replies: usize,
    format: Format,
) -> Result<Vec<u8>, EncodeError> {
    let bytes = encoding::encode_checked(value, replies)?;
    if !format.has_header() {
        return Ok(bytes);
    }
    let shape = encoding::received_shape(value, &bytes);
    let digest = shape.as_ref().map(|shape| shape.digest);
    let orders = format.has_preamble().then(|| orders_of(shape));
    join(orders.as_ref(), positional_body(digest, bytes))
}

const fn positional_body(digest: Option<u64>, bytes: Vec<u8>) -> Encoded<Vec<u8>> {
    let (form, body) = (Form::Compact, Body::Positional(digest));
    Encoded { form, body, bytes }
}

/// Returns the orders for a preamble, which has none if the shape is unknown.
fn orders_of(shape: Option<Shape>) -> Orders {
    shape.map(|shape| shape.orders).unwrap_or_default()
}

/// Encodes a plain reply by position. Its caller cannot compute a digest, so it receives names.
fn encode_with_parts(reply: &impl Serialize, format: Format) -> Result<Payload, EncodeError> {
    let bytes = positional::encode(reply, 0)?;
    // A value that serializes only once, such as an iterator, is sent unchecked, as a message is.
    let parts = encoding::parts(reply).unwrap_or_default();
    let (body, variants) = if format.has_header() {
        (
            join(None, positional_body(None, bytes))?,
            encode_list(&parts)?,
        )
    } else {
        (bytes, encode_list(&encoding::later_variants(&parts))?)
    };
    Ok(Payload { body, variants })
}

/// Encodes a list, or returns no bytes if it is empty.
fn encode_list<T: Serialize>(list: &[T]) -> Result<Vec<u8>, EncodeError> {
    match list {
        [] => Ok(Vec::new()),
        _ => positional::encode(&list, 0),
    }
}

fn encode_named_in<T: Serialize + DeserializeOwned>(
    value: &T,
    replies: usize,
    format: Format,
) -> Result<Vec<u8>, EncodeError> {
    let encode = || {
        let encoded = draft(value, replies)?.encode(value, is_as_by_position, LEN_MAX);
        encoded
            .map_err(Rejection::Unencodable)
            .map_err(EncodeError::Other)
    };
    let encoded = remote_reply::encoding(encode).0?;
    let orders = format.has_preamble().then(|| orders_of(shape_of(value)));
    join(orders.as_ref(), encoded)
}

/// Encodes a value with names, and without a preamble.
pub(crate) fn encode_named<T: Serialize + DeserializeOwned>(
    value: &T,
    replies: usize,
) -> Result<Vec<u8>, Rejection> {
    encode_named_in(value, replies, Format::Named(Preamble::Absent)).map_err(Rejection::from)
}

fn draft(value: &impl Serialize, replies: usize) -> Result<Draft, EncodeError> {
    let draft = Draft::new(value).map_err(Rejection::Unencodable)?;
    message::check_replies(draft.replies(value), replies)?;
    message::check_len(draft.len_above(value, LEN_MAX).unwrap_or(0))?;
    Ok(draft)
}

/// Returns a whole body, which has a preamble if `orders` is set.
fn join(orders: Option<&Orders>, encoded: Encoded<Vec<u8>>) -> Result<Vec<u8>, EncodeError> {
    let Encoded {
        form,
        body,
        mut bytes,
    } = encoded;
    // The preamble and the header are appended and then rotated to the front, which reuses the
    // value's buffer.
    let value_len = bytes.len();
    bytes.reserve_exact(FIXED_LEN_MAX + orders.map_or(0, Orders::len) * Order::LEN);
    if let Some(orders) = orders {
        assert!(orders.len() <= Order::COUNT_MAX, "the count has one byte");
        bytes.extend([PREAMBLE_MARK, orders.len() as u8]);
        for order in orders.iter() {
            bytes.extend(order.to_bytes());
        }
    }
    let joined = catch_errors(|| postcard::serialize_with_flavor(&(form, body), bytes));
    let mut joined = joined.map_err(Rejection::Unencodable)?;
    joined.rotate_left(value_len);
    Ok(joined)
}

pub(crate) fn split(body: &[u8]) -> Result<Encoded<&[u8]>, Label> {
    let (header, bytes): ((Form, Body), _) = catch_errors(|| postcard::take_from_bytes(body))?;
    let (form, body) = header;
    Ok(Encoded { form, body, bytes })
}

/// Adds the type and the remedy to the error of an encoder.
fn explain(error: EncodeError, type_name: &str, format: Format) -> Rejection {
    let problem = match error {
        EncodeError::Postcard(cause) if format.is_named() => cause.text().to_owned(),
        EncodeError::Postcard(cause @ PostcardError::UnknownLength) => {
            format!("{}; `flatten` needs {NAMED}", cause.text())
        }
        EncodeError::Postcard(cause @ PostcardError::Refused) => {
            let remedy =
                "to send a variant with `skip` or `skip_serializing`, remove that attribute";
            format!("{}; {remedy}", cause.text())
        }
        EncodeError::Other(Rejection::Unencodable(problem)) => problem.to_string(),
        EncodeError::Other(cause) => return cause,
    };
    Rejection::Unencodable(format!("`{type_name}`: {problem}").into())
}

/// Decodes a value that [`encode_message`] or [`encode_reply`] has returned.
pub(crate) fn decode<T: Serialize + DeserializeOwned>(
    body: &[u8],
    format: Format,
) -> Result<T, DecodeError> {
    if !format.has_header() {
        return positional::decode(body);
    }
    let (orders, body) = split_preamble(body).unwrap_or((&[], body));
    let encoded = split(body)?;
    let value: T = encoded.decode()?;
    if encoded.digest().is_none() && orders.is_empty() {
        return Ok(value);
    }
    let shape = shape_of(&value);
    let own_digest = shape.as_ref().map(|shape| shape.digest);
    if encoded
        .digest()
        .is_some_and(|digest| Some(digest) != own_digest)
    {
        return Err(DecodeError::Other(Label::from(match encoded.form {
            Form::Compact => "the sender's fields or variants have another order, name or type",
            Form::Readable => {
                "it was sent by position, because it has a value such as `Some(None)` or is very \
                 large, and the sender has another type"
            }
        })));
    }
    if shape.is_some_and(|shape| encoding::is_reordered(orders, &shape.orders)) {
        return Err(DecodeError::Reordered);
    }
    Ok(value)
}

/// Like [`decode`], for the result of an actor or task.
pub(crate) fn decode_reply<T: Serialize + DeserializeOwned>(
    reply: &Payload,
    format: Format,
) -> Result<T, DecodeError> {
    decode(&reply.body, format)
}

/// Decodes a value that [`encode_any_reply`] has returned.
pub(crate) fn decode_any<T: DeserializeOwned>(
    reply: &Payload,
    format: Format,
) -> Result<T, DecodeError> {
    let Payload { body, variants } = reply;
    if !format.has_header() {
        return positional::decode(body);
    }
    let encoded = split(body)?;
    if !variants.is_empty() {
        let parts: Vec<_> = catch_errors(|| postcard::from_bytes(variants))?;
        encoding::check_parts::<T>(encoded.bytes, &parts)?;
    }
    encoded.decode()
}

/// Decodes a message, and returns it with the future of its reply if it is a call.
pub(super) fn decode_message<M: Message>(
    body: &[u8],
    format: Format,
    is_call: bool,
) -> Result<(M, Option<EncodedReply>), Rejection> {
    let (message, mut replies) = remote_reply::decoding(format, || decode(body, format));
    let undecodable = |problem: &DecodeError| {
        let remedy = remedy(problem, format);
        Rejection::Undecodable(format!("`{}`: {problem}; {remedy}", M::__type_name()).into())
    };
    let message = message.map_err(|problem| undecodable(&problem))?;
    if replies.len() != usize::from(is_call) {
        let problem = "the sender and the receiver disagree on whether it has a `Reply`";
        return Err(undecodable(&DecodeError::Other(problem.into())));
    }
    Ok((message, replies.pop()))
}

/// Describes the error of decoding the reply to a message of type `M`.
pub(super) fn undecodable_reply<M: Message>(problem: &DecodeError, format: Format) -> Label {
    let (name, remedy) = (M::__type_name(), remedy(problem, format));
    format!("cannot decode the reply to `{name}`: {problem}; {remedy}").into()
}

fn remedy(problem: &DecodeError, format: Format) -> String {
    match (problem, format) {
        (DecodeError::Reordered, _) => {
            "finish or roll back the upgrade; only fields with names can change their order"
                .to_owned()
        }
        (DecodeError::NeedsNames, Format::Bare | Format::Positional(_)) => {
            format!("`serde_json::Value`, `tag` and `untagged` need {NAMED}")
        }
        (DecodeError::NeedsNames, Format::Named(_)) => {
            "`Some(Value::Null)` cannot be sent: use a plain `Value`".to_owned()
        }
        (DecodeError::Other(_), Format::Bare | Format::Positional(_)) => format!(
            "if the two nodes have different releases, finish or roll back the upgrade; a type that \
             changes or uses `skip_serializing_if` needs {NAMED}, as does one that skips a field in \
             one direction, or a variant before others"
        ),
        (DecodeError::Other(_), Format::Named(_)) => {
            "give a new field a name and `#[serde(default)]`, and send a new variant only once \
             every node has it"
                .to_owned()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::message::Encoding;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Command {
        Stop,
        Move { from: u8, to: u8 },
    }

    impl Message for Command {
        const NAME: &str = "command";
    }

    const POSITIONAL: Format = Format::Positional(Preamble::Absent);
    const WITH_NAMES: Format = Format::Named(Preamble::Absent);
    const MOVE: Command = Command::Move { from: 1, to: 2 };

    #[test]
    fn positional_body_has_the_header_that_named_types_of_earlier_releases_use() {
        let body = encode_message(&MOVE, 0, POSITIONAL).unwrap();
        let digest = Shape::of(&MOVE).unwrap().digest;
        let expected = postcard::serialize_with_flavor(&digest, vec![1, 2, 1]).unwrap();
        assert_eq!(body, [expected, vec![1, 1, 2]].concat());
        assert_eq!(format_of(&body, true), POSITIONAL);
        assert_eq!(decode(&body, WITH_NAMES), Ok(MOVE));
        let fallback = encode_named(&Some(None::<u8>), 0).unwrap();
        assert_eq!(format_of(&fallback, true), WITH_NAMES);
    }

    #[test]
    fn preamble_precedes_the_body_that_the_previous_release_reads() {
        for encoding in [Encoding::Positional, Encoding::Named] {
            let value = (MOVE, 7u8);
            let [plain, checked] = [Preamble::Absent, Preamble::Present].map(|preamble| {
                let format = Format::new(encoding, preamble);
                let body = encode_typed_reply(&value, format).unwrap();
                assert_eq!(format_of(&body, true), format);
                assert_eq!(decode(&body, format).as_ref(), Ok(&value));
                body
            });
            assert_eq!(checked[..2], [PREAMBLE_MARK, 1]);
            assert_eq!(checked[2 + Order::LEN..], plain);
            crate::testing::read_damaged(&[checked], |body| {
                drop(decode::<(Command, u8)>(body, format_of(body, true)));
            });
        }
    }

    #[test]
    fn request_of_an_earlier_release_gets_a_reply_without_a_header() {
        assert_eq!(decode(&[1, 1, 2], Format::Bare), Ok(MOVE));
        let reply = encode_reply::<Command, _>(&MOVE, Format::Bare);
        assert_eq!(reply.unwrap(), [1, 1, 2]);
        let plain = encode_any_reply(&(Command::Stop, MOVE, MOVE), Format::Bare).unwrap();
        assert_eq!(plain.body, [0, 1, 1, 2, 1, 1, 2]);
        assert_eq!(plain.variants, b"\x01\0\x01\x04Move");
    }

    #[test]
    fn remedy_depends_on_the_cause_and_not_on_its_text() {
        let needs_names = decode::<serde_json::Value>(&[0], Format::Bare).unwrap_err();
        assert!(remedy(&needs_names, POSITIONAL).contains("`untagged` need"));

        let body = encode_typed_reply(&(1_u8, 2_u16), Format::Named(Preamble::Present)).unwrap();
        let reordered = decode::<(u16, u8)>(&body, WITH_NAMES).unwrap_err();
        assert!(remedy(&reordered, WITH_NAMES).contains("can change their order"));

        for cause in [needs_names, reordered] {
            let same_text = DecodeError::Other(cause.into());
            assert!(remedy(&same_text, WITH_NAMES).starts_with("give a new field a name"));
        }
    }

    #[test]
    fn value_whose_shape_changes_in_its_own_conversion_is_accepted() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        #[serde(from = "Vec<u8>")]
        struct Distinct(Vec<u8>);

        impl From<Vec<u8>> for Distinct {
            fn from(mut numbers: Vec<u8>) -> Self {
                numbers.dedup();
                Self(numbers)
            }
        }

        let body = encode_typed_reply(&Distinct(vec![1, 1]), POSITIONAL).unwrap();
        assert_eq!(decode(&body, POSITIONAL), Ok(Distinct(vec![1])));
    }
}
