//! The inputs of an instance: its mailbox, its timers and its signals.

use std::any::type_name;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{self, Poll};

use super::address::{Envelope, NoResult, Response, reject};
use super::context::ActorContext;
use super::definition::{Actor, ActorResult};
use super::evidence;
use crate::cluster::{Activity, truncated};
use crate::process::{Context, ExitReason, Mailbox, Reply, Signal};
use crate::runtime::audit::{ActorEvidence, Evidence, error_in};
use crate::runtime::{Clock as _, Timestamp};
use crate::telemetry;

/// The number of inputs after which an actor yields.
const BURST_MAX: u8 = 128;
/// The number of messages to itself that an actor still handles when it stops.
const LAST_OWN_MESSAGES_MAX: u16 = 2_048;

/// A message, and the channel for its reply if it is a call.
pub(super) struct Request<A: Actor> {
    pub(super) message: A::Message,
    pub(super) reply: Responder<A>,
}

pub(super) struct Responder<A: Actor>(Option<Reply<Response<A>>>);

impl<A: Actor> Responder<A> {
    pub(super) const fn has_caller(&self) -> bool {
        self.0.is_some()
    }

    /// Sends the result of a handler to the caller, and returns the reason if it is a failure.
    pub(super) fn respond(
        self,
        context: &Context,
        result: ActorResult<A::Reply>,
    ) -> Result<(), ExitReason> {
        match (result.map_err(ExitReason::from), self.0) {
            (Ok(value), Some(reply)) => reply.answer(Ok(value)),
            (Ok(value), None) => {
                if let Some(error) = error_in(&value) {
                    report_dropped_error(context, type_name::<A>(), error);
                }
            }
            (Err(reason), reply) => {
                let text = reason.to_string();
                let shown = if text.len() > 1_024 {
                    ExitReason::failed(truncated(&text))
                } else {
                    reason.clone()
                };
                if let Some(reply) = reply {
                    reply.answer(Err(NoResult::Failed(Box::new(shown))));
                }
                return Err(reason);
            }
        }
        Ok(())
    }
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

pub(super) struct Runner<A: Actor> {
    pub(super) context: ActorContext<A>,
    pub(super) mailbox: Mailbox<Envelope<A>>,
    /// Whether the mailbox ends with this instance.
    owns_mailbox: bool,
    /// Set for a cluster actor.
    activity: Option<Arc<Activity>>,
    /// The reason of an exit request, and the number of messages that were accepted before it.
    exit: Option<Box<(ExitReason, usize)>>,
    burst: u8,
    last_own_messages: u16,
    /// The time at which it had handled all messages of others.
    emptied_at: Option<Timestamp>,
}

impl<A: Actor> Runner<A> {
    pub(super) fn new(
        context: ActorContext<A>,
        mailbox: Mailbox<Envelope<A>>,
        activity: Option<Arc<Activity>>,
    ) -> Self {
        evidence::started::<A>(&context);
        Self {
            context,
            mailbox,
            owns_mailbox: activity.is_some(),
            activity,
            exit: None,
            burst: 0,
            last_own_messages: 0,
            emptied_at: None,
        }
    }

    /// Returns the reason with which the instance exits after its last message.
    pub(super) fn exit_reason(&self) -> ExitReason {
        self.exit
            .as_ref()
            .map_or(ExitReason::Normal, |exit| exit.0.clone())
    }

    /// Returns the next message, `None` after the last one, or the reason why the actor must fail.
    pub(super) fn poll_next(
        &mut self,
        task: &mut task::Context<'_>,
    ) -> Poll<Result<Option<Request<A>>, ExitReason>> {
        while let Poll::Ready(signal) = pin!(self.context.signal()).poll(task) {
            let is_final = self.context.node().stopping().is_final();
            match signal {
                Signal::Exit { reason, linked, .. }
                    if !linked || is_final && matches!(reason, ExitReason::Shutdown(_)) =>
                {
                    if is_final {
                        // No later instance would handle further messages.
                        self.owns_mailbox = true;
                        self.mailbox.close();
                        self.exit = None;
                    }
                    self.exit
                        .get_or_insert_with(|| Box::new((reason, self.mailbox.len())));
                }
                Signal::Exit {
                    reason,
                    linked: true,
                    ..
                } if reason != ExitReason::Normal => {
                    return Poll::Ready(Err(reason));
                }
                Signal::ChildExited { process, reason } if reason.is_abnormal() => {
                    return Poll::Ready(
                        Err(format!("its child {process} failed: {reason}").into()),
                    );
                }
                Signal::Exit { .. } | Signal::ChildExited { .. } | Signal::Down { .. } => {}
            }
        }
        self.burst += 1;
        if self.burst > BURST_MAX {
            task.waker().wake_by_ref();
        } else if let Poll::Ready(request) = self.poll_messages(task) {
            return Poll::Ready(Ok(request));
        }
        self.burst = 0;
        Poll::Pending
    }

    /// Takes a message to itself after the end of the mailbox, unless they must be cut off.
    fn take_last_own_message(&mut self) -> Option<A::Message> {
        let now = self.context.runtime().now();
        let elapsed = now.since(*self.emptied_at.get_or_insert(now));
        let limit = self.context.node().stopping().limit();
        if self.last_own_messages == LAST_OWN_MESSAGES_MAX
            || limit.is_some_and(|limit| elapsed > limit)
        {
            return None;
        }
        self.last_own_messages += 1;
        self.context.take_own_message()
    }

    fn poll_messages(&mut self, task: &mut task::Context<'_>) -> Poll<Option<Request<A>>> {
        let without_reply = |message| Request {
            message,
            reply: Responder(None),
        };
        // Timers and the mailbox take turns, so that neither starves.
        let prefers_timers =
            self.burst % 2 == 1 && self.exit.is_none() && self.emptied_at.is_none();
        if prefers_timers && let Poll::Ready(message) = self.context.poll_timers(task) {
            return Poll::Ready(Some(without_reply(message)));
        }
        loop {
            if std::mem::take(&mut self.context.is_stopping) {
                self.mailbox.close();
            }
            let received = match self.exit.as_deref_mut() {
                Some((_, 0)) => Poll::Ready(None),
                Some((_, remaining)) => {
                    *remaining -= 1;
                    Poll::Ready(self.mailbox.try_receive())
                }
                None => self.mailbox.poll_receive(task),
            };
            return match received {
                Poll::Ready(Some(Envelope::Call(message, reply))) => {
                    let reply = Responder(Some(reply));
                    Poll::Ready(Some(Request { message, reply }))
                }
                Poll::Ready(Some(Envelope::Send(message))) => {
                    Poll::Ready(Some(without_reply(message)))
                }
                Poll::Ready(Some(Envelope::Stop)) => {
                    self.context.is_stopping = true;
                    continue;
                }
                Poll::Ready(None) => Poll::Ready(self.take_last_own_message().map(without_reply)),
                Poll::Pending if prefers_timers => Poll::Pending,
                Poll::Pending => self.context.poll_timers(task).map(without_reply).map(Some),
            };
        }
    }
}

impl<A: Actor> Drop for Runner<A> {
    fn drop(&mut self) {
        let own = std::iter::from_fn(|| self.context.take_own_message()).count();
        if self.owns_mailbox {
            self.mailbox.close();
        }
        let left = std::iter::from_fn(|| self.owns_mailbox.then(|| self.mailbox.try_receive())?);
        let actor = || self.context.path().clone();
        let dropped = reject(Some(self.context.node()), actor, left, own);
        if let Some(activity) = &self.activity {
            activity.has_dropped.store(dropped > 0, Ordering::Relaxed);
        }
    }
}
