//! The inputs of an instance: its mailbox, its timers and its signals.

use std::pin::pin;
use std::task::{self, Poll};

use super::address::{Envelope, NoResult, Response, reject};
use super::context::ActorContext;
use super::definition::{Actor, ActorResult};
use crate::cluster::truncated;
use crate::process::{ExitReason, Mailbox, Reply, Signal};

/// The number of inputs after which an actor yields and looks at its signals.
const BURST_MAX: u8 = 128;
/// The number of messages to itself that an actor still handles when it stops.
const LAST_OWN_MESSAGES_MAX: u16 = 1_024;

/// A message, and the channel for its reply if it is a call.
pub(super) struct Request<A: Actor> {
    pub(super) message: A::Message,
    pub(super) reply: Responder<A>,
}

pub(super) struct Responder<A: Actor>(Option<Reply<Response<A>>>);

impl<A: Actor> Responder<A> {
    /// Sends the result of a handler to the caller, and returns the reason if it is a failure.
    pub(super) fn respond(self, result: ActorResult<A::Reply>) -> Result<(), ExitReason> {
        match (result.map_err(ExitReason::from), self.0) {
            (Ok(value), Some(reply)) => reply.answer(Ok(value)),
            (Ok(_), None) => {}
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

pub(super) struct Runner<A: Actor> {
    pub(super) context: ActorContext<A>,
    pub(super) mailbox: Mailbox<Envelope<A>>,
    /// Whether the mailbox ends with this instance.
    owns_mailbox: bool,
    /// The reason of an exit request, and the number of messages that were accepted before it.
    exit: Option<Box<(ExitReason, usize)>>,
    burst: u8,
    last_own_messages: u16,
}

impl<A: Actor> Runner<A> {
    pub(super) const fn new(
        context: ActorContext<A>,
        mailbox: Mailbox<Envelope<A>>,
        owns_mailbox: bool,
    ) -> Self {
        Self {
            context,
            mailbox,
            owns_mailbox,
            exit: None,
            burst: 0,
            last_own_messages: 0,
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
        self.burst += 1;
        if self.burst > BURST_MAX {
            task.waker().wake_by_ref();
        } else if let Poll::Ready(request) = self.poll_messages(task) {
            return Poll::Ready(Ok(request));
        }
        self.burst = 0;
        while let Poll::Ready(signal) = pin!(self.context.signal()).poll(task) {
            match signal {
                Signal::Exit {
                    reason,
                    linked: false,
                    ..
                } if self.exit.is_none() => {
                    self.exit = Some(Box::new((reason, self.mailbox.len())));
                    task.waker().wake_by_ref();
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
        Poll::Pending
    }

    fn poll_messages(&mut self, task: &mut task::Context<'_>) -> Poll<Option<Request<A>>> {
        let without_reply = |message| Request {
            message,
            reply: Responder(None),
        };
        // Timers and the mailbox take turns, so that neither starves.
        let prefers_timers = self.burst % 2 == 1 && self.exit.is_none();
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
                Poll::Ready(None) if self.last_own_messages < LAST_OWN_MESSAGES_MAX => {
                    self.last_own_messages += 1;
                    Poll::Ready(self.context.take_own_message().map(without_reply))
                }
                Poll::Ready(None) => Poll::Ready(None),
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
        reject(Some(self.context.node()), actor, left, own);
    }
}
