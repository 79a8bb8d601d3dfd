//! The passage of a handler's changes and replies through the gate.

use std::task::{self, Poll};
use std::time::Duration;

use super::super::definition::ClusterActor;
use super::super::error::{ActorResult, boxed};
use super::super::evidence::{Step, attest_fact};
use super::super::format;
use super::super::reminders::ReminderError;
use super::super::request::Responder;
use super::super::saving::TooLarge;
use super::Instance;
use crate::cluster::{Origin, Report, Timer};
use crate::process::ExitReason;
use crate::runtime::audit::ActorFact;
use crate::runtime::{AnyRuntime, Clock as _, Observer as _, Timestamp};

/// The time for which handlers that never wait can delay the writes and replies of earlier ones.
const BURST_TIME: Duration = Duration::from_millis(1);

/// The time without the outcome of any send after which a backlog no longer stops the input.
const STALL_TIME: Duration = Duration::from_secs(1);

/// The wait of an instance whose backlog of sends stops its input.
pub(super) struct Stall {
    progress: u64,
    deadline: Timestamp,
    timer: Timer,
}

/// The evidence for the simulator that belongs to the moment at which a handler's replies leave.
#[derive(Default)]
pub(super) struct ReplyEvidence {
    pub(super) steps: Vec<Step>,
    pub(super) fact: Option<ActorFact>,
}

impl ReplyEvidence {
    fn attest<A: ClusterActor>(self, runtime: &AnyRuntime, key: &str) {
        for step in self.steps {
            step.attest_as::<A>(runtime, key);
        }
        if let Some(fact) = self.fact {
            attest_fact::<A>(runtime, A::NAME, || (key.into(), fact));
        }
    }
}

impl<A: ClusterActor> Instance<A> {
    /// Waits until the gate admits another input, or returns the error of a write.
    pub(super) fn poll_gate(
        &mut self,
        task: &mut task::Context<'_>,
    ) -> Poll<Result<(), ExitReason>> {
        let Some(gate) = &self.gate else {
            return Poll::Ready(Ok(()));
        };
        let Poll::Ready(room) = gate.poll_room(task) else {
            self.widen_if_stalled(task);
            return Poll::Pending;
        };
        self.stall = None;
        if !room.map_err(ExitReason::failed)? {
            let now = self.runner.context.runtime().now();
            if now.since(self.yielded_at) >= BURST_TIME {
                self.yielded_at = now;
                task.waker().wake_by_ref();
                return Poll::Pending;
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Ends a deadlock of actors that send to each other. A receiver that is only slow keeps slowing
    /// down its sender.
    fn widen_if_stalled(&mut self, task: &mut task::Context<'_>) {
        let Some(gate) = &self.gate else { return };
        let progress = gate.delivery_progress();
        self.stall.take_if(|stall| Some(stall.progress) != progress);
        let Some(progress) = progress else { return };
        let runtime = self.runner.context.runtime();
        let stall = self.stall.get_or_insert_with(|| {
            Box::new(Stall {
                progress,
                deadline: runtime.now() + STALL_TIME,
                timer: Timer::default(),
            })
        });
        if stall.timer.poll(runtime, stall.deadline, task).is_ready() {
            self.stall = None;
            gate.widen();
            task.waker().wake_by_ref();
        }
    }

    /// Passes the state to the gate and returns `true`, unless it is stored or staged already.
    pub(super) fn stage_if_changed(&mut self) -> ActorResult<bool> {
        let draft = format::draft(&self.actor).map_err(boxed)?;
        let storage = self.storage();
        if storage.is_stored(Some(storage.fingerprint(&draft))) {
            return Ok(false);
        }
        let write = self.runner.context.prepare_write(&self.actor, Ok(draft))?;
        self.runner.context.stage(write);
        Ok(true)
    }

    /// Stages a state that no handler has produced, before an output can show it: the changes of the
    /// `start` hook, or a default state that the next instance would not repeat.
    pub(super) fn stage_initial_state(&mut self) -> ActorResult {
        if self.storage().layout.is_none()
            && let Ok(draft) = format::draft(&self.actor)
        {
            let storage = self.storage();
            let is_unchanged = storage.saved == Some(storage.fingerprint(&draft));
            if is_unchanged && !self.shared.is_default(draft.values()) {
                self.storage().saved = None;
            }
        }
        self.stage_if_changed().map(drop)
    }

    /// Releases the outputs of the `start` hook, behind its changes.
    pub(super) fn end_start(&mut self) -> ActorResult {
        let Some(gate) = self.gate.clone() else {
            return Ok(());
        };
        if gate.has_held_output() {
            self.storage().converted = None;
            self.stage_initial_state()?;
        }
        gate.end_handler().map_err(boxed)?;
        Ok(())
    }

    /// Refuses a message whose change is too large. The instance then exits with the error, because
    /// only a new one can undo the change, but the host does not count that as a failure.
    pub(super) fn refuse_if_too_large(
        &self,
        result: &ActorResult<A::Reply>,
        reply: &mut Responder<A>,
        origin: Origin,
    ) {
        let (Err(error), Some(_)) = (result, &self.gate) else {
            return;
        };
        let is_too_large =
            error.is::<TooLarge>() || matches!(error.downcast_ref(), Some(ReminderError::TooLarge));
        // A reminder has a backoff of its own. The next instance may repeat a message to itself, so
        // only the backoff of a failure bounds those restarts.
        if !is_too_large || matches!(origin, Origin::Reminder | Origin::Own) {
            return;
        }
        let context = &self.runner.context;
        context
            .runtime()
            .reached("steadfast.actor.change_is_refused");
        if reply.has_caller() {
            context.waive_finish();
        }
        reply.refuse(error.to_string().into());
        self.activity.report(Report::Refused);
    }

    /// Sends the replies of a handler, or queues them behind the writes and sends that precede them.
    pub(super) fn respond(
        &mut self,
        reply: Responder<A>,
        result: ActorResult<A::Reply>,
        evidence: ReplyEvidence,
    ) -> Result<(), ExitReason> {
        let context = &mut self.runner.context;
        let (gate, value) = match (&self.gate, result) {
            (Some(gate), Ok(value)) => (gate, value),
            (_, result) => {
                evidence.attest::<A>(context.runtime(), context.key());
                return reply.respond(context, result);
            }
        };
        let is_empty = match gate.end_handler() {
            Ok(is_empty) => is_empty,
            Err(problem) => return reply.respond(context, Err(boxed(problem))),
        };
        if is_empty || gate.is_stored() {
            self.activity.report(Report::Saved);
        }
        if is_empty {
            evidence.attest::<A>(context.runtime(), context.key());
            return reply.respond(context, Ok(value));
        }
        if let Some(replies) = reply.postpone(context, value) {
            let runtime = context.runtime();
            runtime.reached("steadfast.actor.reply_is_held");
            let audit = (runtime.is_audited()).then(|| (runtime.clone(), context.key().to_owned()));
            gate.queue_replies(Box::new(move |stored| {
                if let (Ok(()), Some((runtime, key))) = (stored, audit) {
                    evidence.attest::<A>(&runtime, &key);
                }
                replies.send(stored);
            }));
        }
        Ok(())
    }
}
