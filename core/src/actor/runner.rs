//! The waiting of an instance for its mailbox, its timers and its signals. `intake.rs` and
//! `overload.rs` decide what it takes.

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::task::{self, Poll};

use super::context::ActorContext;
use super::definition::Actor;
use super::envelope::{Envelope, reject};
use super::evidence;
use super::inheritance::Inheritance;
use super::intake::{BURST_MAX, Intake, Reaction, Read};
use super::overload::Overload;
use super::reply::NoResult;
use super::request::{Channel, Request, Responder};
use super::timers::Timers;
use super::watch::Watched;
use crate::cluster::{Activity, Caller, Remains};
use crate::label::Label;
use crate::process::{Context, ExitReason, Mailbox};
use crate::runtime::{Clock as _, Observer as _, Timestamp};
use crate::supervision::RestartHints;

/// The owner of the messages that an instance leaves.
pub(super) enum Keeper {
    /// The mailbox of a local actor outlives it. Only a spawned one has hints.
    Mailbox(Option<RestartHints>),
    /// The node is stopping, so a local actor has no next instance.
    None,
    Host(Arc<Activity>),
}

pub(super) struct Runner<A: Actor> {
    actor_type: &'static str,
    pub(super) context: ActorContext<A>,
    pub(super) mailbox: Mailbox<Envelope<A>>,
    pub(super) keeper: Keeper,
    pub(super) intake: Intake,
    overload: Option<Box<Overload>>,
    watched: Option<Watched>,
}

impl<A: Actor> Runner<A> {
    pub(super) fn new(
        actor_type: &'static str,
        context: ActorContext<A>,
        mailbox: Mailbox<Envelope<A>>,
        keeper: Keeper,
    ) -> Self {
        evidence::started::<A>(&context);
        Self {
            actor_type,
            context,
            mailbox,
            keeper,
            intake: Intake::default(),
            overload: None,
            watched: None,
        }
    }

    /// Adds the instance to its node's status, under `name`.
    pub(super) async fn watch(&mut self, name: Label) {
        let own = self.context.own_mailbox().clone();
        let process: &Context = &self.context;
        self.watched = Watched::new(process, self.actor_type, name, own).await;
    }

    /// Returns the next message, `None` after the last one, or the reason why the actor must fail.
    pub(super) fn poll_next(
        &mut self,
        task: &mut task::Context<'_>,
    ) -> Poll<Result<Option<Request<A>>, ExitReason>> {
        // Timers and the mailbox alternate within a burst, so it needs two turns.
        let burst_max = self.context.runtime().tuned("actor.burst", BURST_MAX, 2);
        let may_continue = self.intake.begin_turn(burst_max);
        if self.context.may_have_signal() {
            self.read_signals(task)?;
        }
        if !may_continue {
            task.waker().wake_by_ref();
        } else if let Poll::Ready(request) = self.poll_messages(task) {
            if let Some(watched) = &self.watched {
                watched.begin();
            }
            return Poll::Ready(Ok(request));
        }
        self.intake.yielded();
        // This registers the waker. A signal that has arrived just now may be a request to exit.
        if self.read_signals(task)? {
            task.waker().wake_by_ref();
        }
        Poll::Pending
    }

    /// Begins the handler of a reminder, unless the instance is about to exit.
    pub(super) fn admit_reminder(
        &mut self,
        task: &mut task::Context<'_>,
    ) -> Result<bool, ExitReason> {
        if self.read_signals(task)? {
            // It may be a request to exit, which `poll_next` must see.
            task.waker().wake_by_ref();
        }
        if self.intake.is_exiting() || self.context.own_mailbox().is_closed() {
            return Ok(false);
        }
        if let Some(watched) = &self.watched {
            watched.begin();
        }
        Ok(true)
    }

    /// Reads the queued signals, and returns whether there was one, or the reason to fail.
    fn read_signals(&mut self, task: &mut task::Context<'_>) -> Result<bool, ExitReason> {
        let mut has_read = false;
        while let Poll::Ready(signal) = pin!(self.context.signal()).poll(task) {
            has_read = true;
            let is_final = self.context.node().stopping().is_final();
            let reaction = Reaction::to(signal, is_final);
            self.context
                .runtime()
                .mark("an actor reacts with", &reaction);
            let reason = match reaction {
                Reaction::Ignore => continue,
                Reaction::Fail(reason) => return Err(reason),
                Reaction::Exit(reason) => reason,
            };
            // No successor would handle a later message, so the mailbox must close before its
            // messages are counted.
            if is_final {
                self.mailbox.close();
                if let Keeper::Mailbox(_) = self.keeper {
                    self.keeper = Keeper::None;
                }
            }
            self.intake
                .request_exit(reason, self.mailbox.len(), is_final);
        }
        Ok(has_read)
    }

    fn poll_messages(&mut self, task: &mut task::Context<'_>) -> Poll<Option<Request<A>>> {
        let prefers_timers = self.intake.prefers_timers();
        if prefers_timers && let Poll::Ready(message) = self.poll_timers(task) {
            return Poll::Ready(Some(Request::own(message)));
        }
        // An exit request has counted the messages to handle. If some were shed, later ones would
        // take their places.
        if self.overload.is_some() && !self.intake.is_exiting() {
            self.shed();
        }
        loop {
            if self.context.is_stopping {
                self.context.is_stopping = false;
                self.mailbox.close();
            }
            let received = match self.intake.next_read() {
                Read::Wait => self.mailbox.poll_receive(task),
                Read::Remaining => Poll::Ready(self.mailbox.try_receive()),
                Read::Ended => Poll::Ready(None),
            };
            let envelope = match received {
                Poll::Ready(Some(envelope)) => envelope,
                Poll::Ready(None) => return Poll::Ready(self.take_last_own_message()),
                Poll::Pending => {
                    self.wait();
                    // Even if they were polled above, a rejected call may have preceded an exit.
                    return self.poll_timers(task).map(Request::own).map(Some);
                }
            };
            let origin = self.intake.received();
            let (message, call) = match envelope {
                Envelope::Call(message, reply, caller) => {
                    (message, Some((Channel::Call(reply), caller)))
                }
                Envelope::Ask(message, asked, caller) => {
                    (message, Some((Channel::Ask(asked), caller)))
                }
                Envelope::Send(message) => (message, None),
                Envelope::Stop => {
                    self.context.is_stopping = true;
                    continue;
                }
            };
            let mut request = Request::without_reply(message, origin);
            let mut deadline = Timestamp::MAX;
            if let Some((reply, caller)) = call {
                let Some(reply) = self.admit(reply, &caller) else {
                    continue;
                };
                request.reply = reply;
                deadline = caller.deadline;
            }
            self.intake.take(origin);
            if let Some(overload) = &mut self.overload {
                overload.taken(self.context.runtime().now(), deadline);
            }
            return Poll::Ready(Some(request));
        }
    }

    fn poll_timers(&mut self, task: &mut task::Context<'_>) -> Poll<A::Message> {
        self.context
            .poll_timers(|| self.intake.numbers(self.mailbox.len()), task)
    }

    /// Returns the sequence numbers of the messages in the mailbox, and of those to itself.
    pub(super) fn backlog(&self) -> [Range<u64>; 2] {
        let timers = self.context.timers.as_deref();
        let own = timers.map(Timers::own_numbers).unwrap_or_default();
        [self.intake.numbers(self.mailbox.len()), own]
    }

    fn take_last_own_message(&mut self) -> Option<Request<A>> {
        let now = self.context.runtime().now();
        let stop_limit = self.context.node().stopping().limit();
        if !self.intake.admits_own_message(now, stop_limit) {
            return None;
        }
        self.context.take_own_message().map(Request::own)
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
    fn admit(&mut self, reply: Channel<A>, caller: &Caller) -> Option<Responder<A>> {
        // A local caller stops waiting at its deadline, which is cheaper to check than the clock.
        let may_be_late = caller.is_remote || !reply.is_awaited();
        if matches!(self.keeper, Keeper::Host(_)) || self.overload.is_some() || may_be_late {
            let now = self.context.runtime().now();
            let overload = self.overload.as_mut().filter(|_| !self.intake.is_exiting());
            if now >= caller.deadline
                || overload.is_some_and(|state| state.rejects(now, caller, self.mailbox.is_empty()))
            {
                self.overload.get_or_insert_default().rejected(now);
                reply.fail(NoResult::Overloaded);
                return None;
            }
        }
        if let (Channel::Ask(asked), Keeper::Host(_)) = (&reply, &self.keeper) {
            asked.set_owner(self.context.id());
        }
        let span = caller.trace.as_ref().map(|trace| {
            let tracer = &self.context.node().reporter().tracer;
            Box::new(tracer.handle(self.actor_type, self.context.key(), trace))
        });
        Some(Responder::new(reply, span))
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
        let mut verdicts = Vec::new();
        let late = self.mailbox.extract_if(|envelope, is_last| {
            let rejects = forecast.rejects(envelope.caller(), is_last);
            verdicts.push(rejects);
            rejects
        });
        overload.reviewed(now, &forecast);
        runtime.sometimes("steadfast.actor.call_is_shed", !late.is_empty());
        self.intake.shed(&verdicts);
        for envelope in late {
            overload.rejected(now);
            envelope.fail(NoResult::Overloaded);
        }
    }

    /// Returns `true` if the mailbox has a call that has not expired.
    fn has_waiting_caller(&self) -> bool {
        let now = self.context.runtime().now();
        let is_waiting = |caller: &Caller| now < caller.deadline;
        self.mailbox
            .any(|envelope| envelope.caller().is_some_and(is_waiting))
    }

    /// Closes the mailbox, and returns its messages.
    fn drain(&mut self) -> Vec<Envelope<A>> {
        self.mailbox.close();
        Vec::from_iter(std::iter::from_fn(|| self.mailbox.try_receive()))
    }

    /// Fails these calls, and reports the other messages together with those to itself. Returns the
    /// number of lost messages.
    fn reject(&mut self, envelopes: Vec<Envelope<A>>) -> usize {
        let own = std::iter::from_fn(|| self.context.take_own_message()).count();
        let actor = || self.context.path().clone();
        reject(
            Some(self.context.node()),
            actor,
            Some(self.context.id()),
            envelopes.into_iter(),
            own,
        )
    }

    fn leave_to_host(&mut self, activity: &Activity) {
        // Close first, so that no call arrives between the check for callers and the drain.
        self.mailbox.close();
        let is_awaited = self.has_waiting_caller();
        let envelopes = self.drain();
        let remains = Remains {
            has_messages: !envelopes.is_empty(),
            has_sends: envelopes.iter().any(Envelope::must_be_kept),
            is_awaited,
            has_dropped: self.reject(Vec::new()) > 0,
        };
        let messages = remains.has_messages.then(|| {
            Box::new(Inheritance {
                node: self.context.node().clone(),
                path: self.context.path().clone(),
                instance: self.context.id(),
                repeats: self.intake.repeats_among(envelopes.len()),
                envelopes,
            }) as _
        });
        activity.leave(remains, messages);
    }
}

/// A panic or a kill runs only destructors, so this passes the remaining messages to their keeper.
impl<A: Actor> Drop for Runner<A> {
    fn drop(&mut self) {
        match std::mem::replace(&mut self.keeper, Keeper::None) {
            Keeper::Host(activity) => self.leave_to_host(&activity),
            Keeper::None => {
                let envelopes = self.drain();
                self.reject(envelopes);
            }
            Keeper::Mailbox(hints) => {
                match hints {
                    Some(hints) if self.mailbox.is_exhausted() => hints.set_finished(),
                    Some(hints) if self.intake.resets_backoff(|| self.has_waiting_caller()) => {
                        hints.set_served();
                    }
                    _ => {}
                }
                self.reject(Vec::new());
            }
        }
    }
}
