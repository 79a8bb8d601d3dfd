//! The evidence that actors give to the simulator. In production, none of it is built.

use std::any::type_name;
use std::fmt::Display;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::Level;

use super::error::ActorError;
use crate::cluster::encoding::{Draft, SHIFTED, is_shifted};
use crate::cluster::{
    MESSAGE_LEN_MAX, Message, PostcardError, ReceiverError, Rejection, decode, wire,
};
use crate::label::Label;
use crate::process::Context;
use crate::runtime::audit::{
    ActorEvidence, ActorFact, Detail, EncodedValue, Evidence, STEPS_TARGET, StepPart,
    UpgradeEvidence,
};
use crate::runtime::{AnyRuntime, Identity as _, Observer as _};

pub(super) fn started<A>(context: &Context) {
    context.runtime().attest(|| {
        Evidence::Actor(ActorEvidence::Started {
            actor: type_name::<A>(),
            process: context.id(),
        })
    });
}

/// Attests a fact about an actor of the cluster type with this `NAME`. `observe` returns its key and
/// the fact.
pub(super) fn attest_fact<A>(
    runtime: &AnyRuntime,
    actor_type: &'static str,
    observe: impl FnOnce() -> (Label, ActorFact),
) {
    runtime.attest(|| {
        let (key, fact) = observe();
        Evidence::Upgrade(UpgradeEvidence::Actor {
            node: runtime.node(),
            actor_type,
            key,
            rust_type: type_name::<A>(),
            fact,
        })
    });
}

/// Returns the fact that the error of a request to a cluster actor shows.
pub(super) fn fact_of(error: &ActorError) -> ActorFact {
    if let ActorError::NotDelivered(Rejection::CannotStart(_, cause)) = error {
        ActorFact::CannotStart(cause.clone())
    } else if let ActorError::NotDelivered(Rejection::NoHost(_)) = error {
        ActorFact::NoHost
    } else {
        ActorFact::RequestFailed
    }
}

/// Attests the encoding of a message or reply, even if it stays on its node. `M` is the type in
/// which the messages of the actor `A` are sent.
pub(super) fn check_encoding<A, M: Message, T: Serialize + DeserializeOwned>(
    runtime: &AnyRuntime,
    value: &T,
    replies: usize,
) {
    if !runtime.is_audited() {
        return;
    }
    if const { M::ENCODING.is_named() } {
        check_named(runtime, type_name::<A>(), value, replies);
    } else {
        check_positional(runtime, type_name::<A>(), value);
    }
}

pub(super) fn check_named<T: Serialize + DeserializeOwned>(
    runtime: &AnyRuntime,
    actor: &'static str,
    value: &T,
    replies: usize,
) {
    // A skipped variant may be meant only for messages to the actor itself.
    if let Err(cause) = wire::encode_named(value, replies)
        && Draft::new(value).is_ok()
    {
        unsendable(
            runtime,
            actor,
            &format_args!("`{}`: {cause}", type_name::<T>()),
        );
    }
}

pub(super) fn check_positional<T: Serialize + DeserializeOwned>(
    runtime: &AnyRuntime,
    actor: &'static str,
    value: &T,
) {
    let bytes = postcard::to_vec(value);
    if let Ok(bytes) = &bytes
        && bytes.len() > MESSAGE_LEN_MAX
    {
        let too_large = Rejection::TooLarge {
            len: bytes.len(),
            len_max: MESSAGE_LEN_MAX,
        };
        return unsendable(runtime, actor, &too_large);
    }
    if bytes.as_ref().is_ok_and(|bytes| is_shifted(value, bytes)) {
        return unsendable(
            runtime,
            actor,
            &format_args!("`{}`: {SHIFTED}", type_name::<T>()),
        );
    }
    // A skipped variant may be meant only for messages to the actor itself.
    if !matches!(bytes, Err(postcard::SerializerError::Custom(_))) {
        let value = EncodedValue {
            type_name: type_name::<T>(),
            bytes: bytes.map_err(|error| PostcardError::of(&error).text()),
            decode: |bytes| decode::<T>(bytes).map(drop).map_err(Label::from),
        };
        runtime.audit(&Evidence::Actor(ActorEvidence::Encoded { actor, value }));
    }
}

fn unsendable(runtime: &AnyRuntime, actor: &'static str, cause: &dyn Display) {
    runtime.attest(|| {
        Evidence::Actor(ActorEvidence::Unsendable {
            actor,
            error: cause.to_string(),
        })
    });
}

/// Attests the error of a call or a send, which does not name the actor.
#[cold]
pub(super) fn request_failed<A>(runtime: &AnyRuntime, key: &str, error: &ActorError) {
    if let ActorError::NotDelivered(Rejection::Unencodable(_))
    | ActorError::Failed(ReceiverError::InvalidResult(_)) = error
    {
        unsendable(runtime, type_name::<A>(), error);
    }
    let step = Step::on(runtime);
    if step.is_wanted() {
        step.value(StepPart::RequestFailed, &error.to_string())
            .attest_as::<A>(runtime, key);
    }
}

/// The description of one step of an actor, for a failure report. It is empty unless a report is
/// being prepared.
pub(super) struct Step(Option<Vec<(StepPart, Vec<u8>)>>);

impl Step {
    pub(super) fn new(context: &Context) -> Self {
        Self::on(context.runtime())
    }

    pub(super) fn on(runtime: &AnyRuntime) -> Self {
        let is_wanted =
            tracing::enabled!(target: STEPS_TARGET, Level::TRACE) && runtime.is_audited();
        Self(is_wanted.then(Vec::new))
    }

    pub(super) const fn is_wanted(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn part(mut self, part: StepPart) -> Self {
        if let Some(parts) = &mut self.0 {
            parts.push((part, Vec::new()));
        }
        self
    }

    pub(super) fn value(mut self, part: StepPart, value: &impl Serialize) -> Self {
        if let Some(parts) = &mut self.0 {
            parts.push((part, rmp_serde::to_vec_named(value).unwrap_or_default()));
        }
        self
    }

    pub(super) fn attest_as<A>(self, runtime: &AnyRuntime, key: &str) {
        if let Some(parts) = self.0 {
            let (actor, key) = (type_name::<A>(), Label::from(key.to_owned()));
            runtime.audit(&Evidence::Detail(Detail::ActorStep { actor, key, parts }));
        }
    }
}
