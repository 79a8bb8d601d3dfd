//! The encoding and saving of an instance's state.

use super::context::ActorContext;
use super::definition::ClusterActor;
use super::error::{ActorResult, boxed};
use super::evidence::Step;
use super::format::{self, Draft, Layout, Readers};
use super::slot::Urgency;
use super::storage::Absence;
use crate::cluster::{Activity, Report, STATE_LEN_MAX};
use crate::failure::Severity;
use crate::label::Label;
use crate::runtime::Clock as _;
use crate::runtime::audit::StepPart;
use crate::store::Value;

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

/// A change of the stored state, which no longer borrows the actor.
pub(super) enum Write {
    /// The store has this state, so only the instance's fence must be checked.
    Unchanged,
    Put {
        value: Value,
        fingerprint: u128,
        layout: Layout,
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
    /// to record an intent before a call or another external effect.
    ///
    /// Later changes need a checkpoint of their own. Like [`checkpoint`](Self::checkpoint), this has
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
        async move {
            let Some(write) = write else { return Ok(()) };
            let storage = self.storage();
            storage.awaited = storage.awaited.saturating_add(1);
            Box::pin(self.write(write?, Urgency::Checkpoint)).await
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
        let is_legacy = matches!(storage.layout, None | Some(Layout::Legacy));
        let readers = storage.slot.deployment().readers(is_legacy);
        let layout = match readers {
            Readers::Legacy => Layout::Legacy,
            Readers::WithoutCompact | Readers::All => Layout::Current,
        };
        let len = draft.len_above(actor, LARGE);
        let value =
            format::encode_draft(actor, &draft, len, &storage.reminders, readers).map_err(boxed)?;
        // The warning is repeated only after the state has been below the threshold.
        let was_large = std::mem::replace(&mut storage.is_large, len.is_some());
        if !was_large && let Some(len) = len {
            let warning = NearLimit(A::NAME, self.key().into(), len);
            self.node().failure(warning).report(Severity::Warning);
        }
        Ok(Write::Put {
            value,
            fingerprint,
            layout,
            step: Step::new(self).value(StepPart::Saved, actor),
        })
    }

    pub(super) async fn write(&mut self, write: Write, urgency: Urgency) -> ActorResult {
        let activity = self.storage().activity.clone();
        if self.storage().awaited <= PROGRESS_MAX {
            activity.report(Report::Saves);
        }
        let _saving = Saving(&activity);
        let result = match write {
            // A stale instance must not acknowledge a checkpoint, even one that needs no write.
            Write::Unchanged => self.storage().slot.confirm().await.map(|()| None),
            Write::Put {
                value,
                fingerprint,
                layout,
                step,
            } => {
                let len = value.len();
                let started_at = self.runtime().now();
                let storage = self.storage();
                storage.layout = Some(layout);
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
