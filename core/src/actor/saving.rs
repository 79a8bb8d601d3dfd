//! The encoding and saving of an instance's state.

use super::context::ActorContext;
use super::definition::ClusterActor;
use super::error::{ActorResult, boxed};
use super::evidence::Step;
use super::format::{self, Draft, Layout};
use super::slot::Urgency;
use super::storage::Absence;
use crate::cluster::{Activity, Report, STATE_LEN_MAX};
use crate::failure::Severity;
use crate::label::Label;
use crate::runtime::Clock as _;
use crate::runtime::audit::StepPart;
use crate::store::Value;
use crate::types::ErrorCause;

/// The size of a state from which a warning is reported.
const LARGE: usize = STATE_LEN_MAX / 5 * 4;

/// The number of awaited checkpoints of one handler that count as progress of a handover. With no
/// limit, a handler that retries forever would never be killed.
const PROGRESS_MAX: u32 = 16;

#[derive(Debug, thiserror::Error)]
#[error(
    "the state of the actor {0}/{1} has {2} bytes, and cannot be stored beyond {STATE_LEN_MAX}: \
     remove data from it, or split it over several actors"
)]
struct NearLimit(&'static str, Label, usize);

/// The reason why a state cannot be stored, if that is its size.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct TooLarge(Label);

/// A change of the stored state, which no longer borrows the actor.
pub(super) enum Write {
    /// The store has this state, so only the instance's fence must be checked.
    Unchanged,
    Put {
        value: Value,
        fingerprint: u128,
        step: Step,
    },
    Delete,
}

/// A guard during which the host does not mistake the actor for a hung one.
struct Saving<'a>(&'a Activity);

impl Drop for Saving<'_> {
    fn drop(&mut self) {
        self.0.report(Report::SaveEnded);
    }
}

impl<A: ClusterActor> ActorContext<A> {
    /// Stores `state`, which must be the actor itself, before the handler or hook continues. Use it
    /// to record an intent before a call or another external effect. It also releases the messages
    /// that the handler has [sent so far](ClusterActor#the-output-gate).
    ///
    /// Like [`checkpoint`](Self::checkpoint), this has
    /// no effect on a local actor.
    ///
    /// During a handover, only the first 16 calls in one handler count as progress.
    ///
    /// # Errors
    ///
    /// Fails if the state is not stored within 10 seconds. It may still be stored afterwards, so
    /// return the error, which restarts the actor from whichever state the store has.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the state may or may not be stored.
    pub fn checkpoint_now<'a>(
        &'a mut self,
        state: &A,
    ) -> impl Future<Output = ActorResult> + Send + use<'a, A> {
        let has_storage = self.has_storage();
        let write = has_storage.then(|| self.prepare_write(state, format::draft(state)));
        let gate = has_storage.then(|| self.storage().gate.clone()).flatten();
        let gate = gate.map(|gate| (gate.position(), gate));
        async move {
            let Some(write) = write else { return Ok(()) };
            let storage = self.storage();
            storage.awaited = storage.awaited.saturating_add(1);
            Box::pin(self.write(write?, Urgency::Checkpoint)).await?;
            if let Some((position, gate)) = gate {
                gate.release_before(position);
            }
            Ok(())
        }
    }

    /// Encodes `actor`, whose draft is given, unless the store has it.
    pub(super) fn prepare_write(
        &mut self,
        actor: &A,
        draft: Result<Draft, Label>,
    ) -> ActorResult<Write> {
        let draft = draft.map_err(boxed)?;
        let storage = self.storage();
        let fingerprint = storage.fingerprint(&draft);
        if storage.has_exactly(fingerprint, draft.values()) {
            return Ok(Write::Unchanged);
        }
        let len = draft.len_above(actor, LARGE);
        let value = match format::encode_draft(actor, &draft, len, &storage.reminders) {
            Ok(value) => value,
            Err(problem) if format::is_too_large(actor, &draft, len) => {
                return Err(TooLarge(problem).into());
            }
            Err(problem) => return Err(boxed(problem)),
        };
        // The store would reject the write, which would also fail the other changes in it.
        if storage.gate.is_some()
            && let Some(len_max) = storage.value_len_max.filter(|max| value.len() > *max)
        {
            let len = value.len();
            let problem =
                format!("the state has {len} bytes, but the store's `value_len_max` is {len_max}");
            return Err(TooLarge(problem.into()).into());
        }
        // The warning is repeated only after the state has been below the threshold.
        let was_large = std::mem::replace(&mut storage.is_large, len.is_some());
        if !was_large && let Some(len) = len {
            let warning = NearLimit(A::NAME, self.key().into(), len);
            self.node().failure(warning).report(Severity::Warning);
        }
        Ok(Write::Put {
            value,
            fingerprint,
            step: Step::new(self).value(StepPart::Saved, actor),
        })
    }

    /// Passes a write to the gate, and continues as if the store had the state. If the write fails, so
    /// does the instance.
    pub(super) fn stage(&mut self, write: Write) {
        let Write::Put {
            value,
            fingerprint,
            step,
        } = write
        else {
            unreachable!("only a changed state is staged");
        };
        // The write of an instance that hands over takes the place of its final save. One that has
        // started again for the last messages of a stop may not yet have been requested to.
        let is_stopping = self.node().stopping().limit().is_some();
        let urgency = if is_stopping || self.own_mailbox().status().is_handed_over {
            Urgency::Final
        } else {
            Urgency::Checkpoint
        };
        let node = self.node().clone();
        let storage = self.storage();
        storage.layout = Some(Layout::Current);
        storage.saved = Some(fingerprint);
        storage.converted = None;
        let (slot, activity) = (storage.slot.clone(), storage.activity.clone());
        let key = storage.actor.name.clone();
        let Some(gate) = &storage.gate else {
            unreachable!("only an instance with a gate stages a write");
        };
        gate.stage(Box::pin(async move {
            activity.report(Report::Saves);
            let _saving = Saving(&activity);
            let runtime = node.runtime();
            let (len, started_at) = (value.len(), runtime.now());
            let saved = Box::pin(slot.lend().save(Some(value), urgency)).await;
            if let Some(metrics) = node.reporter().actor_metrics(A::NAME) {
                metrics.count_save(len, runtime.now().since(started_at));
            }
            let saved = saved.map_err(|error| Label::from(ErrorCause::new(&error).to_string()));
            let step = match &saved {
                Ok(()) => step,
                Err(problem) => Step::on(runtime).value(StepPart::SaveFailed, problem),
            };
            step.attest_as::<A>(runtime, &key);
            saved
        }));
    }

    /// Waits until the gate has stored all changes that were passed to it.
    pub(super) async fn flush(&mut self) -> ActorResult {
        match &self.storage().gate {
            Some(gate) => gate.flush().await.map_err(boxed),
            None => Ok(()),
        }
    }

    pub(super) async fn write(&mut self, write: Write, urgency: Urgency) -> ActorResult {
        self.flush().await?;
        let activity = self.storage().activity.clone();
        if self.storage().awaited <= PROGRESS_MAX {
            activity.report(Report::Saves);
        }
        let _saving = Saving(&activity);
        let result = match write {
            // A stale instance must not acknowledge a checkpoint, even one that needs no write.
            Write::Unchanged => {
                let mut slot = self.storage().slot.lend();
                slot.confirm().await.map(|()| None)
            }
            Write::Put {
                value,
                fingerprint,
                step,
            } => {
                let len = value.len();
                let started_at = self.runtime().now();
                let storage = self.storage();
                storage.layout = Some(Layout::Current);
                let saved = storage.save(Some(value), Some(fingerprint), urgency).await;
                let metrics = self.node().reporter().actor_metrics(A::NAME);
                if let Some(metrics) = metrics {
                    metrics.count_save(len, self.runtime().now().since(started_at));
                }
                saved.map(|()| Some(step))
            }
            Write::Delete => {
                let step = Step::new(self).part(StepPart::Deleted);
                let storage = self.storage();
                storage.layout = None;
                storage.reminders.clear();
                storage.absence = Absence::Deleted;
                let deleted = storage.save(None, None, urgency).await;
                deleted.map(|()| Some(step))
            }
        };
        match result {
            Ok(None) => {}
            Ok(Some(step)) => step.attest(self),
            Err(error) => {
                let step = Step::new(self).value(StepPart::SaveFailed, &error.to_string());
                step.attest(self);
                return Err(error.into());
            }
        }
        Ok(())
    }
}
