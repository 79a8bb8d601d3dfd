//! The evidence that actors give to the simulator. In production, none of it is built.

use std::any::type_name;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::Level;

use super::context::ActorContext;
use super::definition::Actor;
use crate::process::Context;
use crate::runtime::audit::{ActorEvidence, Evidence, STEPS_TARGET};
use crate::runtime::{AnyRuntime, Observer as _};

pub(super) fn started<A>(context: &Context) {
    context.runtime().attest(|| {
        Evidence::Actor(ActorEvidence::Started {
            actor: type_name::<A>(),
            process: context.id(),
        })
    });
}

/// Attests that another node could not decode a message or reply, even if this one stays on its node.
pub(super) fn check_encoding<A, T: Serialize + DeserializeOwned>(runtime: &AnyRuntime, value: &T) {
    if runtime.is_audited()
        && let Ok(bytes) = postcard::to_stdvec(value)
        && let Err(error) = postcard::from_bytes::<T>(&bytes)
    {
        runtime.audit(&Evidence::Actor(ActorEvidence::Undecodable {
            actor: type_name::<A>(),
            error: format!("`{}`: {error}", type_name::<T>()),
        }));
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
