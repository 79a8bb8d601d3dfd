//! The transitions of a running instance that depend on time: its handover, and its start limit.

use std::time::Duration;

use super::super::activity::{self, Status, Terms};
use super::super::handover::{Handover, Progress, Reason, Stage};
use super::{Effect, Env, Observation, Slot, State};
use crate::runtime::Timestamp;
use crate::types::Key;

/// The time after which a start is tried on another node. It doubles with each such kill, so an
/// actor that is slow everywhere still starts.
const START_LIMIT: Duration = Duration::from_secs(30);
/// The time after which a drain tries again to move an actor whose state the store has rejected.
const REJECTED_RETRY: Duration = Duration::from_secs(15);

impl Slot {
    pub(super) fn request_handover(
        &mut self,
        is_optional: bool,
        env: &Env<'_>,
        fx: &mut Vec<Effect>,
    ) {
        let terms = || {
            if is_optional {
                Terms::Optional
            } else if env.may_stay() && (env.lacks_reserve)() {
                Terms::SaveFirst
            } else {
                Terms::Mandatory
            }
        };
        match &mut self.state {
            State::Running(instance) => {
                let handover = Box::new(Handover::new(env.now, is_optional));
                self.state = State::HandingOver(*instance, handover);
                fx.push(Effect::Request { terms: terms() });
            }
            // A later request can only make the first one mandatory.
            State::HandingOver(_, handover) if !is_optional && handover.is_optional() => {
                handover.stage = Stage::Open { is_optional };
                fx.push(match terms() {
                    // An instance that has just declined must be woken for this save.
                    terms @ Terms::SaveFirst => Effect::Request { terms },
                    Terms::Mandatory | Terms::Optional | Terms::Rejected => Effect::Insist,
                });
            }
            State::Idle(_) | State::HandingOver(..) | State::Killed { .. } | State::Exited(..) => {}
        }
    }

    /// Kills an instance that is too slow to start or to hand over. Returns the end of a start's time.
    pub(super) fn enforce_limits(&mut self, env: &Env<'_>, fx: &mut Vec<Effect>) -> Timestamp {
        let (Some(seen), Some(stored)) = (env.instance, env.stored) else {
            return Timestamp::MAX;
        };
        let record = &stored.record;
        let limit = (env.time_limit)("steadfast.limit.start", START_LIMIT);
        let limit = limit.saturating_mul(2_u32.saturating_pow(record.extension.overdue_starts));
        // A load has its own timeout, and may first wait behind very many others.
        let overdue_at = seen.status.hook_began_at.unwrap_or(env.now) + limit;
        // A change of the hosts causes another review.
        let is_overdue = !env.has_started() && env.now >= overdue_at && {
            let mut able = env.hosts.able(&env.key.scope, &record.extension.refused);
            able.any(|(_, lease)| lease != env.own)
        };
        let exceeded = match &mut self.state {
            State::Running(_) if is_overdue => Some(limit),
            State::Running(_) if !env.has_started() && env.now < overdue_at => return overdue_at,
            // The long limit of a drain is for handlers. This instance fails as any overdue start.
            State::HandingOver(instance, _) if is_overdue && env.reason() == Reason::Drain => {
                self.state = State::Running(*instance);
                Some(limit)
            }
            // Before the first check, the terms may be those of an earlier request.
            State::HandingOver(instance, handover)
                if env.now >= handover.check_at
                    && seen.terms == Terms::Rejected
                    && !seen.is_handed_over =>
            {
                instance.rejected = Some((stored.modified, env.now + REJECTED_RETRY));
                self.state = State::Running(*instance);
                fx.push(Effect::Declined);
                None
            }
            State::HandingOver(instance, handover) if env.now >= handover.check_at => {
                match handover.stage {
                    Stage::Open { is_optional: true } => {
                        handover.stage = Stage::Withdrawn;
                        fx.push(Effect::Withdraw);
                        None
                    }
                    // Now that the request is withdrawn, the mailbox can no longer close unseen.
                    Stage::Withdrawn if !seen.is_handed_over => {
                        self.state = State::Running(*instance);
                        fx.push(Effect::Declined);
                        None
                    }
                    Stage::Open { .. } | Stage::Withdrawn | Stage::Closed | Stage::Aborting => {
                        advance(handover, seen, env, fx)
                    }
                }
            }
            State::Idle(_)
            | State::Running(_)
            | State::HandingOver(..)
            | State::Killed { .. }
            | State::Exited(..) => None,
        };
        if let Some(limit) = exceeded {
            let blocked_on = self.is_handing_over().then(env.blocked_on).flatten();
            let doing = describe(seen.status, blocked_on);
            let reason = format!("it was killed after {limit:?} without progress, {doing}");
            self.kill(Some(reason.into()), fx);
        }
        Timestamp::MAX
    }
}

/// Takes the next check of a handover. Returns the limit that the instance has exceeded.
fn advance(
    handover: &mut Handover,
    seen: Observation,
    env: &Env<'_>,
    fx: &mut Vec<Effect>,
) -> Option<Duration> {
    let status = seen.status;
    let stays_open = seen.terms == Terms::SaveFirst && env.may_stay();
    let progress = Progress {
        // The messages that an open mailbox accepts are no progress.
        queued: if stays_open { 0 } else { seen.queued },
        steps: status.steps,
        saves: status.is_saving.then_some(seen.final_saves),
    };
    let is_blocked = || (env.blocked_on)().is_some();
    let exceeded = handover.advance(env.now, progress, env.reason(), env.stop_limit, is_blocked);
    if handover.stage == Stage::Aborting {
        fx.push(Effect::Abort);
    } else if !stays_open {
        fx.push(Effect::Close);
    }
    exceeded
}

/// Describes what an instance is doing, for the reason of its kill.
fn describe(status: Status, blocked_on: Option<Key>) -> String {
    let place = match status.stage {
        activity::Stage::Starting => "in its start",
        activity::Stage::Idle => "in its body",
        activity::Stage::Handling { .. } => "in a handler",
        activity::Stage::Stopping => "in its `stop` hook",
    };
    match blocked_on {
        _ if status.is_saving => "while it waited for a save".into(),
        Some(key) => format!("{place}, while it waited for {key} to accept a message"),
        None => place.into(),
    }
}
