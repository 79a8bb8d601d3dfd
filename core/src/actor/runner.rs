//! The inputs of an instance: its mailbox, its timers and its signals.

use std::any::type_name;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{self, Poll};

use tracing::Span;

use super::address::{Envelope, NoResult, Response, reject};
use super::context::ActorContext;
use super::definition::{Actor, ActorResult};
use super::evidence;
use super::overload::Overload;
use super::watch::Watched;
use crate::cluster::{Activity, Caller, Leftover, truncated};
use crate::label::Label;
use crate::process::{Address, Context, ExitReason, Mailbox, Node, Reply, Signal};
use crate::runtime::audit::{ActorEvidence, Evidence, error_in};
use crate::runtime::{Clock as _, Observer as _, Timestamp, panic_text};
use crate::supervision::Served;
use crate::telemetry;

/// The number of inputs after which an actor yields.
const BURST_MAX: u8 = 128;
/// The number of messages to itself that an actor still handles when it stops.
const LAST_OWN_MESSAGES_MAX: u16 = 2_048;

/// A message, and the channel for its reply if it is a call.
pub(super) struct Request<A: Actor> {
    pub(super) message: A::Message,
    pub(super) reply: Responder<A>,
    /// Whether it is from the mailbox, and not a timer or a message to itself.
    pub(super) is_external: bool,
}

impl<A: Actor> Request<A> {
    const fn without_reply(message: A::Message, is_external: bool) -> Self {
        let reply = Responder {
            reply: None,
            span: None,
        };
        Self {
            message,
            reply,
            is_external,
        }
    }

    const fn own(message: A::Message) -> Self {
        Self::without_reply(message, false)
    }
}

pub(super) struct Responder<A: Actor> {
    reply: Option<Reply<Response<A>>>,
    span: Option<Box<Span>>,
}

impl<A: Actor> Responder<A> {
    pub(super) const fn has_caller(&self) -> bool {
        self.reply.is_some()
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
                reply.answer(Err(NoResult::Failed(Box::new(reason))));
            }
            resume_unwind(panic)
        })
    }

    /// Sends the result of a handler to the caller, and returns the reason if it is a failure.
    pub(super) fn respond(
        self,
        context: &Context,
        result: ActorResult<A::Reply>,
    ) -> Result<(), ExitReason> {
        match (result.map_err(ExitReason::from), self.reply) {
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

/// The messages that an instance of a cluster actor leaves to the next one. They are rejected
/// unless that takes them.
pub(super) struct Inheritance<A: Actor> {
    node: Node,
    path: Label,
    pub(super) envelopes: Vec<Envelope<A>>,
    /// See [`Runner::repeats`].
    pub(super) repeats: usize,
}

impl<A: Actor> Drop for Inheritance<A> {
    fn drop(&mut self) {
        let envelopes = self.envelopes.drain(..);
        reject(Some(&self.node), || self.path.clone(), envelopes, 0);
    }
}

pub(super) struct Runner<A: Actor> {
    actor_type: &'static str,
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
    overload: Option<Box<Overload>>,
    /// The number of messages that were already queued at the last failure that counted.
    pub(super) repeats: usize,
    /// Whether it has begun to handle a message from its mailbox.
    has_taken: bool,
    watched: Option<Watched>,
    /// The flag that resets the backoff of a spawned actor.
    pub(super) backoff_reset: Option<Served>,
}

impl<A: Actor> Runner<A> {
    pub(super) fn new(
        actor_type: &'static str,
        context: ActorContext<A>,
        mailbox: Mailbox<Envelope<A>>,
        activity: Option<Arc<Activity>>,
    ) -> Self {
        evidence::started::<A>(&context);
        Self {
            actor_type,
            context,
            mailbox,
            owns_mailbox: activity.is_some(),
            activity,
            exit: None,
            burst: 0,
            last_own_messages: 0,
            emptied_at: None,
            overload: None,
            repeats: 0,
            has_taken: false,
            watched: None,
            backoff_reset: None,
        }
    }

    /// Adds the instance to its node's status, under `name`.
    pub(super) async fn watch(&mut self, name: Label, own: Address<Envelope<A>>) {
        let process: &Context = &self.context;
        self.watched = Watched::new(process, (self.actor_type, name), own).await;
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
        if self.context.may_have_signal() {
            self.read_signals(task)?;
        }
        self.burst += 1;
        if self.burst > BURST_MAX {
            task.waker().wake_by_ref();
        } else if let Poll::Ready(request) = self.poll_messages(task) {
            if let Some(watched) = &self.watched {
                watched.begin();
            }
            return Poll::Ready(Ok(request));
        }
        self.burst = 0;
        // This registers the waker. A signal that has arrived just now may be a request to exit.
        if self.read_signals(task)? {
            task.waker().wake_by_ref();
        }
        Poll::Pending
    }

    /// Reads the queued signals, and returns whether there was one, or the reason to fail.
    fn read_signals(&mut self, task: &mut task::Context<'_>) -> Result<bool, ExitReason> {
        let mut has_read = false;
        while let Poll::Ready(signal) = pin!(self.context.signal()).poll(task) {
            has_read = true;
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
                    return Err(reason);
                }
                Signal::ChildExited { process, reason } if reason.is_abnormal() => {
                    return Err(format!("its child {process} failed: {reason}").into());
                }
                Signal::Exit { .. } | Signal::ChildExited { .. } | Signal::Down { .. } => {}
            }
        }
        Ok(has_read)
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
        // Timers and the mailbox take turns, so that neither starves.
        let prefers_timers =
            self.burst % 2 == 1 && self.exit.is_none() && self.emptied_at.is_none();
        if prefers_timers && let Poll::Ready(message) = self.context.poll_timers(task) {
            return Poll::Ready(Some(Request::own(message)));
        }
        if self.overload.is_some() && self.exit.is_none() {
            self.shed();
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
            let is_repeat = self.repeats > 0 && matches!(received, Poll::Ready(Some(_)));
            self.repeats -= usize::from(is_repeat);
            let mut deadline = Timestamp::MAX;
            let request = match received {
                Poll::Ready(Some(Envelope::Call(message, reply, caller))) => {
                    let Some(reply) = self.admit(reply, &caller) else {
                        continue;
                    };
                    deadline = caller.deadline;
                    Request {
                        message,
                        reply,
                        is_external: true,
                    }
                }
                Poll::Ready(Some(Envelope::Send(message))) => Request::without_reply(message, true),
                Poll::Ready(Some(Envelope::Stop)) => {
                    self.context.is_stopping = true;
                    continue;
                }
                Poll::Ready(None) => {
                    return Poll::Ready(self.take_last_own_message().map(Request::own));
                }
                Poll::Pending => {
                    self.wait();
                    if prefers_timers {
                        return Poll::Pending;
                    }
                    return self.context.poll_timers(task).map(Request::own).map(Some);
                }
            };
            self.has_taken = true;
            if let Some(overload) = &mut self.overload {
                overload.taken(self.context.runtime().now(), deadline);
            }
            if let Some(activity) = &self.activity {
                activity.is_repeat.store(is_repeat, Ordering::Relaxed);
            }
            return Poll::Ready(Some(request));
        }
    }

    /// Records that the mailbox has no message, or yields.
    fn wait(&mut self) {
        if let Some(watched) = &self.watched {
            watched.wait();
        }
        if let Some(overload) = &mut self.overload
            && self.mailbox.is_empty()
        {
            overload.emptied(self.context.runtime().now());
        }
    }

    /// Returns the responder for a call, or rejects the call if it has expired or would be late.
    fn admit(&mut self, reply: Reply<Response<A>>, caller: &Caller) -> Option<Responder<A>> {
        // A local caller stops waiting at its deadline, which is cheaper to check than the clock.
        if self.activity.is_some() || self.overload.is_some() || !reply.is_awaited() {
            let now = self.context.runtime().now();
            let overload = self.overload.as_mut().filter(|_| self.exit.is_none());
            if now >= caller.deadline
                || overload.is_some_and(|it| it.rejects(now, caller, self.mailbox.is_empty()))
            {
                self.overload.get_or_insert_default().rejected(now);
                reply.answer(Err(NoResult::Overloaded));
                return None;
            }
        }
        let span = caller.trace.as_ref().map(|trace| {
            let tracer = &self.context.node().reporter().tracer;
            Box::new(tracer.handle(self.actor_type, self.context.key(), trace))
        });
        let reply = Some(reply);
        Some(Responder { reply, span })
    }

    /// Rejects the queued calls whose replies would be late.
    #[cold]
    fn shed(&mut self) {
        let runtime = self.context.runtime();
        let now = runtime.now();
        self.overload.take_if(|overload| overload.has_ended(now));
        let Some(overload) = &mut self.overload else {
            return;
        };
        overload.handled(now);
        let Some(mut forecast) = overload.forecast(now, self.mailbox.is_full()) else {
            return;
        };
        let late = self.mailbox.extract_if(|envelope, is_last| {
            let caller = match envelope {
                Envelope::Call(.., caller) => Some(caller),
                Envelope::Send(_) | Envelope::Stop => None,
            };
            forecast.rejects(caller, is_last)
        });
        overload.reviewed(now, &forecast);
        runtime.sometimes("steadfast.actor.call_is_shed", !late.is_empty());
        self.repeats = self.repeats.saturating_sub(late.len());
        for envelope in late {
            if let Envelope::Call(_, reply, _) = envelope {
                overload.rejected(now);
                reply.answer(Err(NoResult::Overloaded));
            }
        }
    }

    /// Returns `true` if the mailbox has a call that has not expired.
    fn has_waiting_caller(&self) -> bool {
        let now = self.context.runtime().now();
        self.mailbox
            .any(|envelope| matches!(envelope, Envelope::Call(.., caller) if now < caller.deadline))
    }

    /// Leaves the messages of a cluster actor's closed mailbox to its host.
    fn bequeath(&mut self, activity: &Activity) {
        let is_awaited = self.has_waiting_caller();
        activity.is_awaited.store(is_awaited, Ordering::Relaxed);
        activity.has_taken.store(self.has_taken, Ordering::Relaxed);
        let envelopes = Vec::from_iter(std::iter::from_fn(|| self.mailbox.try_receive()));
        if envelopes.is_empty() {
            return;
        }
        let is_send = |envelope: &Envelope<A>| matches!(envelope, Envelope::Send(_));
        let has_sends = envelopes.iter().any(is_send);
        let repeats = if activity.is_repeat.load(Ordering::Relaxed) {
            self.repeats.min(envelopes.len())
        } else {
            envelopes.len()
        };
        let messages = Box::new(Inheritance {
            node: self.context.node().clone(),
            path: self.context.path().clone(),
            envelopes,
            repeats,
        });
        *activity.leftover.lock() = Some(Leftover {
            messages,
            has_sends,
        });
    }
}

impl<A: Actor> Drop for Runner<A> {
    fn drop(&mut self) {
        let own = std::iter::from_fn(|| self.context.take_own_message()).count();
        // Calls would expire during a growing backoff, and so never get to reset it.
        if let Some(reset) = &self.backoff_reset
            && self.has_taken
            && self.has_waiting_caller()
        {
            reset.set();
        }
        if self.owns_mailbox {
            self.mailbox.close();
        }
        if let Some(activity) = self.activity.clone() {
            self.bequeath(&activity);
        }
        let left = std::iter::from_fn(|| self.owns_mailbox.then(|| self.mailbox.try_receive())?);
        let actor = || self.context.path().clone();
        let dropped = reject(Some(self.context.node()), actor, left, own);
        if let Some(activity) = &self.activity {
            activity.has_dropped.store(dropped > 0, Ordering::Relaxed);
        }
    }
}
