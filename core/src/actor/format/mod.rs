//! The stored format of an actor's state. Performs no I/O.
//!
//! | version | bytes |
//! |---|---|
//! | 1 | `1`, postcard |
//! | 2 | `2`, a [`Header`] in postcard, and the body that the header names |
//! | 3 | `3`, and then the same, but types have their compact serde forms |
//! | 4 | `4`, the [reminders](super::reminders), and then one of the above |
//!
//! Version 1 is only read. Version 3 is written only for a state that version 2 could not keep with its
//! names. [`encoding`](crate::cluster::encoding) describes the bodies.

#[cfg(all(unix, feature = "control"))]
pub(super) mod edit;
#[cfg(test)]
mod generated;
#[cfg(test)]
mod tests;

use std::any::type_name;

use serde::{Deserialize, Serialize};

use super::definition::ClusterActor;
use super::reminders::{Reminder, Reminders};
use super::stored::StoredState;
use crate::cluster::encoding::{Body, Encoded, Form};
pub(super) use crate::cluster::encoding::{Draft, Layout};
use crate::cluster::{Format, Preamble, STATE_LEN_MAX, catch_errors, truncated, wire};
use crate::label::Label;
use crate::store::Value;
use crate::types::ErrorCause;

/// The first byte of a value in each version of the format, which is unrelated to the state version.
const FORMAT_V1: u8 = 1;
const FORMAT_V2: u8 = 2;
const FORMAT_V3: u8 = 3;
/// The maximum length of a body, which is just below that of a value in the store.
const BODY_LEN_MAX: usize = 255 << 10;

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Header {
    state_version: u32,
    body: Body,
}

impl<'a> StoredState<'a> {
    fn parse(value: &'a [u8]) -> Result<Self, Label> {
        let legacy = Header {
            state_version: 1,
            body: Body::Positional(None),
        };
        let (form, parts) = match Reminders::split(value).1 {
            [FORMAT_V1, bytes @ ..] => (Form::Readable, Some((legacy, bytes))),
            [FORMAT_V2, rest @ ..] => (Form::Readable, postcard::take_from_bytes(rest).ok()),
            [FORMAT_V3, rest @ ..] => (Form::Compact, postcard::take_from_bytes(rest).ok()),
            _ => (Form::Readable, None),
        };
        let (header, bytes) = parts.ok_or("it has an unknown format; upgrade this node")?;
        let body = header.body;
        Ok(Self {
            version: header.state_version,
            encoded: Encoded { form, body, bytes },
        })
    }

    /// Decodes or migrates the state.
    fn load<A: ClusterActor>(self) -> Result<(A, Layout), Label> {
        let (version, own) = (self.version, A::STATE_VERSION);
        if version == own {
            let wrong_type =
                |problem| format!("it is not a {}: {problem}", type_name::<A>()).into();
            return self.encoded.load().map_err(wrong_type);
        }
        match catch_errors(|| A::migrate_state(self).map_err(|error| ErrorCause::new(&*error))) {
            Ok(actor) => Ok((actor, Layout::Other)),
            Err(problem) => Err(format!(
                "cannot migrate it from state version {version} to {own}: {problem}"
            )
            .into()),
        }
    }
}

/// Decodes or migrates a stored value.
pub(super) fn decode<A: ClusterActor>(value: &[u8]) -> Result<(A, Layout), Label> {
    StoredState::parse(value)?.load()
}

pub(super) fn message_of<A: ClusterActor>(reminder: &Reminder) -> Result<A::Message, Label> {
    wire::decode(&reminder.message, Format::Named(Preamble::Absent)).map_err(|problem| {
        let (name, expected) = (truncated(&reminder.name), type_name::<A::Message>());
        format!("its reminder {name:?} is not a {expected}: {problem}").into()
    })
}

/// Encodes the messages again that this release would encode otherwise, for example without an alias.
/// Returns `true` if one was outdated. Those that it cannot read completely are kept.
pub(super) fn convert_messages<A: ClusterActor>(reminders: &mut Reminders) -> bool {
    let mut was_outdated = false;
    for stored in reminders.messages_mut() {
        if let Ok((message, layout)) =
            wire::split(stored).and_then(|parts| parts.load::<A::Message>())
            && layout != Layout::Current
            && let Ok(converted) = wire::encode_named(&message, 0)
        {
            *stored = converted.into();
            was_outdated |= layout == Layout::Other;
        }
    }
    was_outdated
}

/// Like [`decode`], but also decodes the reminders. A state without names is outdated if it could now
/// have them.
pub(super) fn inspect<A: ClusterActor>(value: &[u8]) -> Result<Layout, Label> {
    let (actor, layout) = decode::<A>(value)?;
    let (mut reminders, _) = Reminders::split(value);
    for reminder in reminders.pending() {
        message_of::<A>(reminder)?;
    }
    let has_names = |value: Value| {
        StoredState::parse(&value)
            .is_ok_and(|state| !matches!(state.encoded.body, Body::Positional(_)))
    };
    let is_outdated = layout == Layout::Positional && encode(&actor).is_ok_and(has_names)
        || layout != Layout::Legacy && convert_messages::<A>(&mut reminders);
    Ok(if is_outdated { Layout::Other } else { layout })
}

/// Encodes a stored value again, or returns `None` if it is current.
pub(crate) fn convert<A: ClusterActor>(value: &[u8]) -> Result<Option<Value>, Label> {
    let (actor, layout) = decode::<A>(value)?;
    let (mut reminders, _) = Reminders::split(value);
    let before = reminders.fingerprint();
    convert_messages::<A>(&mut reminders);
    if layout == Layout::Current && reminders.fingerprint() == before {
        return Ok(None);
    }
    // The other layouts can hide a conversion, even if they do not count as outdated.
    let converted = encode_with(&actor, &reminders)?;
    Ok((*converted != *value).then_some(converted))
}

fn unloadable(problem: &Label) -> Label {
    format!("the state is not stored, because it could not be loaded: {problem}").into()
}

pub(super) fn draft(actor: &impl ClusterActor) -> Result<Draft, Label> {
    Draft::new(actor).map_err(|problem| unloadable(&problem))
}

/// Returns a value that [`decode`] turns into the same state.
pub(super) fn encode<A: ClusterActor>(actor: &A) -> Result<Value, Label> {
    encode_with(actor, &Reminders::default())
}

pub(super) fn encode_with<A: ClusterActor>(
    actor: &A,
    reminders: &Reminders,
) -> Result<Value, Label> {
    let draft = draft(actor)?;
    let len = draft.len_above(actor, STATE_LEN_MAX);
    encode_draft(actor, &draft, len, reminders)
}

/// Returns `true` if only its size keeps [`encode_draft`] from encoding a state.
pub(super) fn is_too_large<A: ClusterActor>(actor: &A, draft: &Draft, len: Option<usize>) -> bool {
    len.is_some_and(|len| len > STATE_LEN_MAX)
        || (draft.encode(actor, A::is_equivalent, usize::MAX)).is_ok()
}

/// Like [`encode`]. `actor` must be unchanged since its draft. `len` is the result of
/// [`Draft::len_above`] for a threshold of at most [`STATE_LEN_MAX`].
pub(super) fn encode_draft<A: ClusterActor>(
    actor: &A,
    draft: &Draft,
    len: Option<usize>,
    reminders: &Reminders,
) -> Result<Value, Label> {
    if let Some(len) = len.filter(|len| *len > STATE_LEN_MAX) {
        return Err(format!("the state has {len} bytes, but the limit is {STATE_LEN_MAX}").into());
    }
    let len_max = BODY_LEN_MAX.saturating_sub(reminders.size());
    let encoded = draft.encode(actor, A::is_equivalent, len_max);
    let Encoded { form, body, bytes } = encoded.map_err(|problem| unloadable(&problem))?;
    let format = match form {
        Form::Readable => FORMAT_V2,
        Form::Compact => FORMAT_V3,
    };
    let header = Header {
        state_version: A::STATE_VERSION,
        body,
    };
    let mut value = catch_errors(|| postcard::serialize_with_flavor(&header, vec![format]))?;
    value.extend(bytes);
    Ok(reminders.join(value.into()))
}
