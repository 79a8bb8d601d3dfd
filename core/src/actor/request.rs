//! A message that an actor handles, and the reply to it.

use std::any::type_name;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::task::{self, Poll};

use tracing::Span;

use super::context::ActorContext;
use super::definition::{Actor, ReadOutcome};
use super::envelope::Response;
use super::error::ActorResult;
use super::reply::{Asked, NoResult, Ready};
use crate::cluster::{Origin, truncated};
use crate::label::Label;
use crate::process::{Context, ExitReason, Reply};
use crate::runtime::audit::{ActorEvidence, Evidence, error_in};
use crate::runtime::panic_text;
use crate::telemetry;

/// A message, and the channel for its reply if it is a call.
pub(super) struct Request<A: Actor> {
    pub(super) message: A::Message,
    pub(super) reply: Responder<A>,
    pub(super) origin: Origin,
}

impl<A: Actor> Request<A> {
    pub(super) const fn without_reply(message: A::Message, origin: Origin) -> Self {
        let reply = Responder {
            reply: None,
            span: None,
        };
        Self {
            message,
            reply,
            origin,
        }
    }

    pub(super) const fn own(message: A::Message) -> Self {
        Self::without_reply(message, Origin::Own)
    }
}

/// The caller of a message.
pub(super) enum Channel<A: Actor> {
    Call(Reply<Response<A>>),
    Ask(Asked),
}

impl<A: Actor> Channel<A> {
    pub(super) fn is_awaited(&self) -> bool {
        match self {
            Self::Call(reply) => reply.is_awaited(),
            Self::Ask(asked) => asked.is_awaited(),
        }
    }

    pub(super) fn fail(self, cause: NoResult) {
        match self {
            Self::Call(reply) => reply.answer(Err(cause)),
            Self::Ask(asked) => asked.fail(cause),
        }
    }
}

pub(super) struct Responder<A: Actor> {
    reply: Option<Channel<A>>,
    span: Option<Box<Span>>,
}

impl<A: Actor> Responder<A> {
    pub(super) const fn new(reply: Channel<A>, span: Option<Box<Span>>) -> Self {
        let reply = Some(reply);
        Self { reply, span }
    }

    pub(super) const fn has_caller(&self) -> bool {
        self.reply.is_some()
    }

    /// Returns `true` if the caller receives the result of the handler.
    pub(super) const fn takes_result(&self) -> bool {
        matches!(self.reply, Some(Channel::Call(_)))
    }

    /// Polls a handler in its span. If it panics, the caller receives the text.
    pub(super) fn poll_handler<F: Future>(
        &mut self,
        handler: Pin<&mut F>,
        task: &mut task::Context<'_>,
    ) -> Poll<F::Output> {
        let _entered = self.span.as_deref().map(Span::enter);
        catch_unwind(AssertUnwindSafe(|| handler.poll(task))).unwrap_or_else(|panic| {
            if let Some(reply) = self.reply.take() {
                let reason = ExitReason::Panic(truncated(&panic_text(&*panic)));
                reply.fail(NoResult::Failed(Box::new(reason)));
            }
            resume_unwind(panic)
        })
    }

    /// Sends the replies of a handler, and returns the reason if it has failed.
    pub(super) fn respond(
        self,
        context: &mut ActorContext<A>,
        result: ActorResult<A::Reply>,
    ) -> Result<(), ExitReason> {
        let value = match result.map_err(ExitReason::from) {
            Ok(value) => value,
            Err(reason) => {
                if let Some(reply) = self.reply {
                    reply.fail(NoResult::failed(&reason));
                }
                return Err(reason);
            }
        };
        context.send_replies();
        if let Some((reply, value)) = Self::route(self.reply, context, value) {
            reply.answer(Ok(value));
        }
        Ok(())
    }

    /// Fails the call because its change is too large to store.
    pub(super) fn refuse(&mut self, problem: Label) {
        if let Some(reply) = self.reply.take() {
            reply.fail(NoResult::Refused(problem));
        }
    }

    /// Returns the replies of a handler that has succeeded, if it has any.
    pub(super) fn postpone(
        self,
        context: &mut ActorContext<A>,
        value: A::Reply,
    ) -> Option<Postponed<A>> {
        let typed = context.replies.as_mut().map(|replies| replies.take_ready());
        let typed = typed.unwrap_or_default();
        let result = Self::route(self.reply, context, value);
        (result.is_some() || !typed.is_empty()).then_some(Postponed {
            typed,
            result,
            _span: self.span,
        })
    }

    /// Returns the result of a handler with the channel of its caller, if that takes it.
    fn route(
        channel: Option<Channel<A>>,
        context: &mut ActorContext<A>,
        value: A::Reply,
    ) -> Option<(Reply<Response<A>>, A::Reply)> {
        match channel {
            Some(Channel::Call(reply)) => return Some((reply, value)),
            Some(Channel::Ask(asked)) if asked.is_ignored() => asked.fail(NoResult::Ignored),
            Some(Channel::Ask(asked)) if asked.is_awaited() => {
                context.replies.get_or_insert_default().defer(&asked);
            }
            Some(Channel::Ask(_)) | None => {}
        }
        if let Some(error) = error_in(&value) {
            report_dropped_error(context, type_name::<A>(), error);
        }
        None
    }
}

/// The replies of a handler whose changes are not yet stored.
pub(super) struct Postponed<A: Actor> {
    typed: Ready,
    result: Option<(Reply<Response<A>>, A::Reply)>,
    /// The span of the call lasts until its reply.
    _span: Option<Box<Span>>,
}

impl<A: Actor> Postponed<A> {
    /// Sends them, or fails their calls with the reason why the changes may not be stored.
    pub(super) fn send(self, stored: Result<(), &Label>) {
        let failure = stored
            .err()
            .map(|problem| NoResult::failed(&ExitReason::failed(problem.clone())));
        self.typed.send(failure.as_ref());
        if let Some((reply, value)) = self.result {
            reply.answer(failure.map_or(Ok(value), Err));
        }
    }
}

/// Runs the handler of a message. Sets `is_read` if that cannot have changed the actor.
pub(super) async fn dispatch<A: Actor>(
    actor: &mut A,
    message: A::Message,
    context: &mut ActorContext<A>,
    is_read: &mut bool,
) -> ActorResult<A::Reply> {
    let message = match actor.handle_read(message, context) {
        ReadOutcome::Reply(reply) => {
            *is_read = true;
            return Ok(reply);
        }
        ReadOutcome::Pass(message) => message,
    };
    actor.handle(message, context).await
}

/// Reports an `Err` in a reply that has no caller.
#[cold]
fn report_dropped_error(context: &Context, actor: &'static str, error: String) {
    let runtime = context.runtime();
    let count = context.node().reporter().count_dropped_reply(actor);
    // One client can cause any number of these.
    if count.is_power_of_two() {
        telemetry::system::reply_dropped(runtime, context.path(), &error, count);
    }
    runtime.attest(|| Evidence::Actor(ActorEvidence::ErrorDropped { actor, error }));
}
