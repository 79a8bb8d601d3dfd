//! The evidence that actors give to the simulator. In production, none of it is built.

use std::any::type_name;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::Level;

use super::context::ActorContext;
use super::definition::Actor;
use crate::process::Context;
use crate::runtime::audit::{ActorEvidence, EncodedValue, Evidence, STEPS_TARGET};
use crate::runtime::{AnyRuntime, Observer as _};

pub(super) fn started<A>(context: &Context) {
    context.runtime().attest(|| {
        Evidence::Actor(ActorEvidence::Started {
            actor: type_name::<A>(),
            process: context.id(),
        })
    });
}

/// Attests the encoding of a message or reply, even if it stays on its node.
pub(super) fn check_encoding<A, T: Serialize + DeserializeOwned>(runtime: &AnyRuntime, value: &T) {
    if !runtime.is_audited() {
        return;
    }
    let bytes = postcard::to_stdvec(value);
    // A skipped variant may be meant only for messages to the actor itself.
    if bytes != Err(postcard::Error::SerdeSerCustom) {
        let value = EncodedValue {
            type_name: type_name::<T>(),
            bytes,
            decode: |bytes| postcard::from_bytes::<T>(bytes).map(drop),
        };
        let actor = type_name::<A>();
        runtime.audit(&Evidence::Actor(ActorEvidence::Encoded { actor, value }));
    }
}

/// The description of one step of an actor, for a failure report. It is empty unless a report is
/// being prepared.
pub(super) struct Step(Option<Vec<(&'static str, Vec<u8>)>>);

impl Step {
    pub(super) fn new(context: &Context) -> Self {
        let is_wanted =
            tracing::enabled!(target: STEPS_TARGET, Level::TRACE) && context.runtime().is_audited();
        Self(is_wanted.then(Vec::new))
    }

    pub(super) const fn is_wanted(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn text(mut self, phrase: &'static str) -> Self {
        if let Some(parts) = &mut self.0 {
            parts.push((phrase, Vec::new()));
        }
        self
    }

    pub(super) fn value(mut self, phrase: &'static str, value: &impl Serialize) -> Self {
        if let Some(parts) = &mut self.0 {
            parts.push((phrase, rmp_serde::to_vec_named(value).unwrap_or_default()));
        }
        self
    }

    pub(super) fn attest<A: Actor>(self, context: &ActorContext<A>) {
        if let Some(parts) = self.0 {
            let step = ActorEvidence::Step {
                actor: type_name::<A>(),
                key: context.key().to_owned().into(),
                parts,
            };
            context.runtime().audit(&Evidence::Actor(step));
        }
    }
}
