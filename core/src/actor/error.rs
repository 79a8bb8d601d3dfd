//! The errors of handlers and of their callers.

use std::error::Error;
use std::fmt::Display;

use crate::cluster::RemoteError;

/// The result of a handler, a hook or a worker. `?` accepts any error, including those of this
/// library, an [`ExitReason`](crate::process::ExitReason) and [`anyhow::Error`].
pub type ActorResult<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// An error sending to an actor, which says whether the actor has handled the message.
pub type ActorError = RemoteError;

pub(super) fn boxed(problem: impl Display) -> Box<dyn Error + Send + Sync> {
    problem.to_string().into()
}
