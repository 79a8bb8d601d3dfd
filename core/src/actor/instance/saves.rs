//! The occasions on which an instance stores its state: checkpoints, moves, passivation and its end.

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::super::context::Save;
use super::super::definition::ClusterActor;
use super::super::error::ActorResult;
use super::super::format::{self, Draft};
use super::super::saving::Write;
use super::super::slot::{SlotError, Urgency};
use super::Instance;
use super::output::gated;
use crate::cluster::Report;
use crate::cluster::encoding::Shape;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::ExitReason;
use crate::process::gate::Gate;
use crate::runtime::audit::StepPart;
use crate::runtime::{Clock as _, Observer as _, timeout};

/// The time that a database has to show that it is available, before an optional move.
const PROBE_LIMIT: Duration = Duration::from_secs(1);

#[derive(Debug, thiserror::Error)]
#[error("the actor {0} stays active, because its state cannot be stored: {1}")]
struct NotPassivated(Label, String);

#[derive(Debug, thiserror::Error)]
#[error("the actor {0} stays on this node, because its state cannot be stored: {1}")]
struct NotMoved(Label, Label);

#[derive(Debug, thiserror::Error)]
#[error(
    "the actor {0} has handled no message, so the changes of `start` are not stored, because an \
     earlier release might not read them: call `checkpoint` there if they must be"
)]
struct NotStored(Label);

impl<A: ClusterActor> Instance<A> {
    /// Prepares a default state, which is equivalent to a missing one.
    pub(super) fn prepare_default(&mut self) {
        self.shared.prepare(&mut self.actor);
        self.storage().saved = self.fingerprint();
        self.has_initial_state = true;
    }

    pub(super) fn fingerprint(&mut self) -> Option<u128> {
        let draft = Draft::new(&self.actor).ok()?;
        Some(self.storage().fingerprint(&draft))
    }

    pub(super) fn shape(&self) -> Shape {
        let shape = Draft::new(&self.actor).and_then(|draft| draft.shape(&self.actor));
        shape.unwrap_or_default()
    }

    pub(super) fn can_be_stored(&mut self) -> bool {
        let reminders = &self.runner.context.storage().reminders;
        format::encode_with(&self.actor, reminders).is_ok()
    }

    pub(super) fn is_stored(&mut self) -> bool {
        let fingerprint = self.fingerprint();
        self.storage().is_stored(fingerprint)
    }

    /// Stores the state before an optional handover, and declines that if it would lose the state,
    /// fail a deferred reply, or leave the actor unavailable.
    pub(super) async fn prepare_move(&mut self) {
        if self.activity.must_save_first() {
            return self.save_before_handover().await;
        }
        let is_saved = !self.runner.context.has_deferred_reply()
            && self.save_if_changed(Urgency::Optional).await.is_ok();
        let runtime = self.runner.context.runtime().clone();
        let slot = self.storage().slot.clone();
        self.is_ready_to_move = is_saved
            && timeout(&runtime, PROBE_LIMIT, slot.lend().is_available()).await == Ok(true);
        if !self.is_ready_to_move && self.activity.decline() {
            self.runner.context.own_mailbox().hand_over_when_idle(false);
        }
    }

    /// Stores the state while the mailbox is still open, and declines the handover if the store
    /// rejects it. After any other error, the final save retries.
    async fn save_before_handover(&mut self) {
        let saved = self.save_if_changed(Urgency::BeforeHandover).await;
        let mailbox = self.runner.context.own_mailbox();
        if let Err(error) = &saved
            && let Some(SlotError::Rejected(problem)) = error.downcast_ref()
            && !mailbox.status().is_handed_over
        {
            self.activity.end_first_save(true);
            mailbox.hand_over_when_idle(false);
            let context = &self.runner.context;
            let error = NotMoved(context.path().clone(), problem.clone());
            context.node().failure(error).report(Severity::Warning);
        } else {
            self.activity.end_first_save(false);
        }
    }

    /// Stores or deletes the state.
    async fn save(&mut self, draft: Option<Result<Draft, Label>>, urgency: Urgency) -> ActorResult {
        self.storage().awaited = 0;
        let context = &mut self.runner.context;
        let write = match draft {
            Some(draft) => context.prepare_write(&self.actor, draft)?,
            None => Write::Delete,
        };
        context.write(write, urgency).await?;
        self.activity.report(Report::Saved);
        Ok(())
    }

    pub(super) async fn save_as_requested(&mut self) -> ActorResult {
        match std::mem::replace(&mut self.runner.context.save, Save::Nothing) {
            Save::Nothing => {}
            Save::Checkpoint => {
                let draft = format::draft(&self.actor);
                Box::pin(self.save(Some(draft), Urgency::Checkpoint)).await?;
            }
            Save::Delete => {
                Box::pin(self.save(None, Urgency::Checkpoint)).await?;
                self.actor = A::default();
                self.prepare_default();
            }
        }
        // A busy actor never becomes idle for `prepare_move`.
        if self.activity.must_save_first() {
            Box::pin(self.save_before_handover()).await;
            // The final save can retry a write of the state, but not one of the gate.
            self.runner.context.flush().await?;
        }
        Ok(())
    }

    async fn save_if_changed(&mut self, urgency: Urgency) -> ActorResult {
        self.runner.context.flush().await?;
        let draft = format::draft(&self.actor);
        let storage = self.storage();
        if !storage.is_stored(draft.as_ref().ok().map(|draft| storage.fingerprint(draft))) {
            return self.save(Some(draft), urgency).await;
        }
        self.activity.report(Report::Saved);
        Ok(())
    }

    /// Stores the state without using up the time for the actor's last messages to itself.
    ///
    /// Returns the duration of a failed save. Each message counts as progress, so unless those are
    /// bounded, they prolong the stop by a timeout each. The final save reports an error that lasts.
    pub(super) async fn save_between_messages(&mut self) -> Duration {
        let started_at = self.runner.context.runtime().now();
        let is_saved = self.save_if_changed(Urgency::Optional).await.is_ok();
        let runtime = self.runner.context.runtime();
        let elapsed = runtime.now().since(started_at);
        if !is_saved {
            return elapsed;
        } else if !elapsed.is_zero() {
            runtime.reached("steadfast.actor.late_instance_saves");
        }
        self.runner.intake.exclude(elapsed);
        Duration::ZERO
    }

    /// Stores the state while the mailbox is still open, so that an actor whose state cannot be
    /// stored stays available.
    pub(super) async fn passivate(&mut self) {
        let saved = self.save_if_changed(Urgency::Optional).await;
        let context = &self.runner.context;
        context
            .runtime()
            .sometimes("steadfast.actor.is_passivated", saved.is_ok());
        match saved {
            // A message that has arrived meanwhile may set a timer.
            Ok(()) => self.runner.context.own_mailbox().close_if_empty(),
            // A write of the gate has failed, so the instance exits with that error.
            Err(_) if self.gate.as_deref().and_then(Gate::failure).is_some() => {}
            Err(error) => {
                let error =
                    NotPassivated(context.path().clone(), ExitReason::from(error).to_string());
                context.node().failure(error).report(Severity::Warning);
            }
        }
    }

    pub(super) async fn finish(&mut self) -> Result<(), ExitReason> {
        let step = if self.runner.context.has_timers() {
            StepPart::StopsWithTimers
        } else {
            StepPart::Stops
        };
        self.step().part(step).attest(&self.runner.context);
        // The hook may fail or hang. It may also shrink a state that is too large to store.
        if self.activity.is_saved() || self.can_be_stored() {
            self.save_for_handover().await?;
        }
        self.runner.context.flush().await?;
        self.activity.report(Report::Stops);
        self.storage().awaited = 0;
        self.storage().has_caller = false;
        {
            let hook = pin!(self.actor.stop(&mut self.runner.context));
            gated(self.gate.as_ref(), hook).await?;
        }
        // The hook may have changed the state, so a failure of the next save must count as a loss.
        self.activity.report(Report::Changed);
        match self.runner.context.save {
            Save::Nothing => {}
            Save::Checkpoint => self.storage().converted = None,
            Save::Delete => return Ok(self.save(None, Urgency::Final).await?),
        }
        self.save_for_handover().await?;
        let is_unstored = self.storage().converted.is_some();
        let has_reported = &self.shared.has_reported_unstored;
        if is_unstored && !has_reported.swap(true, Ordering::Relaxed) {
            let context = &self.runner.context;
            context
                .node()
                .failure(NotStored(context.path().clone()))
                .report(Severity::Warning);
        }
        Ok(())
    }

    async fn save_for_handover(&mut self) -> ActorResult {
        self.save_if_changed(Urgency::Final).await?;
        if self.runner.context.own_mailbox().status().is_handed_over {
            self.activity.count_final_save();
        }
        Ok(())
    }
}
