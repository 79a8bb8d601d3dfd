//! The meaning of an instance's exit, and the one definition of its loss. Performs no I/O.

use super::activity::{Origin, Remains, Stage, Status};
use super::mail::Packed;
use super::plan::{Run, Termination};
use super::record::EncodedState;
use crate::cluster::message::truncated;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{ExitReason, Loss};

/// The result of a body that has not failed.
#[derive(Debug, Clone)]
pub(crate) enum Ending {
    /// Contains the encoded state, or the reason why that cannot be stored.
    Returned(Result<EncodedState, Label>),
    /// This node cannot decode the stored state. The body has accepted no message.
    Undecodable(Label),
}

/// An incident that concerns one child. The text follows the child's name.
#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum Problem {
    #[error("failed: {0}")]
    Failed(ExitReason),
    #[error("did not hand over its state, which is lost: {0}")]
    Handover(Label),
    #[error("exited without handling {0} messages that it had accepted")]
    Unhandled(usize),
    #[error("has lost {0} accepted messages that were stored for its next start")]
    MailLost(usize),
    #[error("has lost its node, and may not have handled {0} messages from before a failed start")]
    MailInDoubt(usize),
    #[error(
        "cannot store all its accepted messages, because those of actors that cannot start may \
         take only {0} bytes: repair or stop these actors, or raise `quota_bytes`"
    )]
    MailExceedsShare(usize),
    #[error("is left to a node that can decode its state: {0}")]
    Undecodable(Label),
}

impl Problem {
    pub(super) const fn severity(&self) -> Severity {
        match self {
            Self::Handover(_) => Severity::Error,
            Self::Failed(_)
            | Self::Unhandled(_)
            | Self::MailLost(_)
            | Self::MailInDoubt(_)
            | Self::MailExceedsShare(_)
            | Self::Undecodable(_) => Severity::Warning,
        }
    }
}

/// The properties of a child that give its exit a meaning.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Kind {
    /// Whether a message starts it if it does not exist.
    pub(super) is_on_demand: bool,
    /// Whether it has neither messages nor state, and is stopped with an exit signal.
    pub(super) is_passive: bool,
    pub(super) is_singleton: bool,
}

/// The facts about an instance that has exited.
#[derive(Debug, Clone)]
pub(super) struct Exit {
    pub(super) reason: ExitReason,
    pub(super) ending: Option<Ending>,
    pub(super) status: Status,
    pub(super) remains: Remains,
    /// The messages among those that its record can keep, if it has not completed its start.
    pub(super) packed: Option<Packed>,
    /// The number of messages that were dropped with its mailbox.
    pub(super) unhandled: usize,
    /// Whether the host, and not the body, has closed that.
    pub(super) is_handed_over: bool,
}

impl Exit {
    pub(super) fn run(&self) -> Run {
        let handles =
            |other| matches!(self.status.stage, Stage::Handling { origin, .. } if origin == other);
        Run {
            has_served: self.status.has_served || self.status.has_refused,
            has_taken: self.status.has_taken,
            // A refusal counts as little as a repeated failure.
            is_repeat: handles(Origin::Repeat) || self.status.has_refused,
            is_reminder: handles(Origin::Reminder),
            has_refused: self.status.has_refused,
            is_awaited: self.remains.is_awaited,
            has_run: self.status.stage != Stage::Starting,
            ..Run::default()
        }
    }

    /// Returns `true` if the store lacks a change that was meant to be stored. The changes of a
    /// handler that has failed are not, but those of one that was killed may have been acknowledged.
    fn has_unsaved_change(&self) -> bool {
        // A lost name or lock interrupts a handler, as a kill does.
        let has_failed = matches!(self.reason, ExitReason::Error(_) | ExitReason::Panic(_))
            && !self.reason.is_holder_loss();
        let is_discarded = has_failed
            && matches!(
                self.status.stage,
                Stage::Handling {
                    was_saved: true,
                    ..
                }
            );
        self.status.has_change() && !is_discarded
    }

    /// Returns the work that is lost with this instance. `keeps_state` is `true` if the state that it
    /// has returned will be stored, or is no longer needed.
    ///
    /// An actor's unhandled messages are not included. They are lost only when they are dropped.
    pub(super) fn loss(&self, keeps_state: bool) -> Loss {
        Loss {
            states: usize::from(!keeps_state && self.has_unsaved_change()),
            messages: self.unhandled,
            processes: usize::from(self.ending.is_none() && self.status.stage == Stage::Stopping),
        }
    }

    /// Returns the way in which the instance has ended, and the incident for it. `is_requested` is
    /// `true` if the host had requested a handover, and `kill` is its reason for a kill.
    pub(super) fn termination(
        &self,
        kind: Kind,
        is_requested: bool,
        kill: Option<&Label>,
    ) -> (Termination, Option<Problem>) {
        // A body that has closed its own mailbox ends for a reason of its own.
        let is_stopped = is_requested && (self.is_handed_over || kind.is_passive);
        let kill = kill.filter(|_| self.reason == ExitReason::Killed);
        let reason = kill.map_or_else(|| self.reason.clone(), |kill| kill.to_string().into());
        let failed = |reason: ExitReason| {
            let text = truncated(&reason.to_string());
            (Termination::Failed(text), Some(Problem::Failed(reason)))
        };
        let lost = |problem| (Termination::Interrupted, Some(Problem::Handover(problem)));
        match self.ending.clone() {
            Some(Ending::Undecodable(problem)) => (
                Termination::Undecodable(problem.clone()),
                Some(Problem::Undecodable(problem)),
            ),
            Some(Ending::Returned(Ok(state))) if is_stopped => {
                (Termination::Stopped(Some(state)), None)
            }
            Some(Ending::Returned(Err(problem))) if is_stopped => lost(problem),
            Some(Ending::Returned(_)) if reason.is_holder_loss() => failed(reason),
            Some(Ending::Returned(_)) if kind.is_singleton => {
                failed("a singleton must not return".into())
            }
            Some(Ending::Returned(_)) => (Termination::Finished, None),
            None if !is_stopped => failed(reason),
            None if kind.is_passive && !reason.is_abnormal() => (Termination::Stopped(None), None),
            // An actor whose state is stored has nothing to hand over.
            None if !kind.is_passive && !self.has_unsaved_change() => failed(reason),
            None if kill.is_some() => lost(reason.to_string().into()),
            None => {
                let text = reason.to_string();
                let termination = Termination::Failed(truncated(&text));
                (termination, Some(Problem::Handover(text.into())))
            }
        }
    }
}
