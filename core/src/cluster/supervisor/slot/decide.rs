//! The transitions that follow the policy of `plan.rs`: starts, claims and the other writes.

use std::time::Duration;

use super::super::exit::Problem;
use super::super::handover::Reason;
use super::super::mode::Mode;
use super::super::plan::{self, Conditions, Run, Step, Termination};
use super::super::record::{Phase, Record, StoredRecord};
use super::{Effect, Env, Instance, Interruption, LastWrite, Lost, Slot, State, Wait, Write};
use crate::runtime::{NodeId, Timestamp};
use crate::store::Revision;

/// The time after which a host claims a child that is placed elsewhere but not started.
const PLACEMENT_LIMIT: Duration = Duration::from_secs(3);
/// The delay of a start beyond which the checkers do not expect the child to run.
const EXPECTED_DELAY_MAX: Duration = Duration::from_secs(5);
/// The time for which an actor stays on its host until its detached sends are accepted.
const SENDS_LIMIT: Duration = Duration::from_secs(5);
const SENDS_INTERVAL: Duration = Duration::from_millis(10);

/// Returns `true` if a step must wait, because it lets another node start an instance whose sends
/// could overtake those that the last one has left here.
fn awaits_sends(step: &Step, env: &Env<'_>) -> bool {
    let Some(exited_at) = (env.unsettled_since)() else {
        return false;
    };
    let next = match step {
        Step::Put(next) if next.owner.is_none() => next,
        Step::Delete => &Record::new(Vec::new().into()),
        Step::Put(_)
        | Step::Claim(_)
        | Step::Start
        | Step::Flush
        | Step::Stop
        | Step::Move
        | Step::Wait => return false,
    };
    let limit = match env.reason() {
        Reason::Request(timeout) => SENDS_LIMIT.min(timeout / 2),
        Reason::Stop | Reason::Drain | Reason::Other => SENDS_LIMIT,
    };
    let limit = (env.time_limit)("steadfast.limit.sends", limit);
    let mut nodes = env.hosts.choices(&env.key.scope, next);
    // The view may not show yet that this host has withdrawn.
    nodes.retain(|node| *node != env.node || *env.mode == Mode::Serving);
    env.now < exited_at + limit && (env.place)(next, &nodes).is_some_and(|node| node != env.node)
}

impl Slot {
    /// Returns `true` if this host runs the child although it is stopping.
    fn is_wanted(&self, env: &Env<'_>) -> bool {
        let refused = env.stored.map(|stored| &stored.record.extension.refused);
        let is_wanted = |round| {
            self.instance()
                .map_or(env.has_sender, |instance| instance.round == round)
        };
        env.mode.round().is_some_and(is_wanted)
            && refused.is_none_or(|hosts| !hosts.contains(&env.own))
    }

    /// Takes the next step towards the record, and returns the time of the following one.
    pub(super) fn decide(&mut self, env: &Env<'_>, fx: &mut Vec<Effect>) -> Timestamp {
        let is_wanted = self.is_wanted(env);
        let Some(stored) = env.stored else {
            return self.create_record(is_wanted, env, fx);
        };
        let record = &stored.record;
        let is_current = env.hosts_at >= stored.modified;
        // A killed instance must exit before a write lets another one start. With hosts that are
        // older than the record, a new owner would look like a lost one.
        if matches!(self.state, State::Killed { .. }) || !is_current && env.owned().is_none() {
            return Timestamp::MAX;
        }
        if self.write.is_some_and(|write| write.must_fence) {
            return self.write(Some(record.clone()), env, fx);
        }
        let mut candidates = env
            .hosts
            .candidates(&env.key.scope, &record.extension.refused);
        if is_wanted && candidates.is_empty() {
            candidates.push(env.node);
        }
        let step = plan::step(
            record,
            &self.conditions(env, stored, is_wanted, &candidates),
        );
        if awaits_sends(&step, env) {
            fx.push(Effect::AwaitSends);
            return env.now + SENDS_INTERVAL;
        }
        let is_in_doubt = matches!(self.state, State::Idle(_)) && self.write.is_some();
        let next_at = match step {
            Step::Put(record) => return self.write(Some(record), env, fx),
            Step::Delete => {
                fx.push(Effect::NotExpected);
                return self.write(self.record_of_loss(env), env, fx);
            }
            Step::Claim(claimed) => self.claim(claimed, env, stored, &candidates, fx),
            // A write in doubt could still release the child, and let another host start a second
            // instance.
            Step::Start | Step::Flush if is_in_doubt || !is_current => Timestamp::MAX,
            // A start without the mail would remove the reference to it, and lose the messages.
            Step::Start | Step::Flush if env.awaits_mail => Timestamp::MAX,
            Step::Start => self.start(env, stored, false, fx),
            Step::Flush => self.start(env, stored, true, fx),
            Step::Stop => {
                self.request_handover(false, env, fx);
                Timestamp::MAX
            }
            Step::Move => match self.rejected_until(env) {
                Some(_) if record.extension.is_recalled => {
                    return self.write(Some(record.without_recall(env.node)), env, fx);
                }
                Some(retry_at) if env.now < retry_at => retry_at,
                Some(_) | None => {
                    fx.extend((!self.must_hand_over()).then_some(Effect::QueueMove));
                    Timestamp::MAX
                }
            },
            Step::Wait => {
                if let State::Idle(wait) = &mut self.state {
                    *wait = Wait::Nothing;
                }
                let stable_at = self
                    .instance()
                    .map(|instance| instance.started_at + env.policy.period);
                let stable_at = stable_at.filter(|at| record.is_on_probation() && env.now < *at);
                stable_at.unwrap_or(Timestamp::MAX)
            }
        };
        // Whichever of the two writes arrives first makes the other fail.
        if is_in_doubt && self.write.is_some_and(|write| env.now >= write.retry_at) {
            return self.write(Some(record.clone()), env, fx);
        }
        next_at
    }

    /// Returns the record that must precede a deletion, because the deletion itself cannot show a loss
    /// to the caller that waits for it.
    fn record_of_loss(&self, env: &Env<'_>) -> Option<Record> {
        let record = &env.owned()?.record;
        let inherited = self.inherited.as_ref();
        let has_lost = self.lost.is_some()
            || inherited.is_some_and(|inherited| inherited.has_sends)
            || self.waiting_mail(env).is_some();
        let lost_start = Some(record.starts);
        if !has_lost || !record.is_requested() || record.extension.lost_start >= lost_start {
            return None;
        }
        let mut record = record.clone();
        record.extension.lost_start = lost_start;
        Some(record)
    }

    /// Writes the first record of a singleton, or of an actor that is wanted.
    fn create_record(&mut self, is_wanted: bool, env: &Env<'_>, fx: &mut Vec<Effect>) -> Timestamp {
        let is_serving = *env.mode == Mode::Serving;
        let empty = || (is_wanted && env.kind.is_on_demand).then(|| Vec::new().into());
        let state = env.initial.filter(|_| is_serving).cloned().or_else(empty);
        // A new record would let a successor start before the previous instance has exited.
        match state.filter(|_| self.instance().is_none()) {
            Some(state) => self.write(Some(Record::new(state)), env, fx),
            None => Timestamp::MAX,
        }
    }

    /// Returns the time of the next attempt, if a full store has ended this record's handover.
    fn rejected_until(&self, env: &Env<'_>) -> Option<Timestamp> {
        let (revision, retry_at) = self.instance()?.rejected?;
        let is_current = revision == env.revision() && !self.is_handing_over();
        (is_current && env.may_stay()).then_some(retry_at)
    }

    fn conditions<'a>(
        &'a self,
        env: &'a Env<'_>,
        stored: &StoredRecord,
        is_wanted: bool,
        candidates: &[NodeId],
    ) -> Conditions<'a> {
        let instance = self.instance();
        let exited = self.exit();
        let assigned_at = instance.map_or(stored.modified, |instance| instance.token);
        let is_misplaced =
            !candidates.is_empty() && env.is_misplaced(&stored.record, assigned_at, candidates);
        let running = Run {
            has_run: env.has_started(),
            ..Run::default()
        };
        let has_lasted = |instance: &Instance| env.now >= instance.started_at + env.policy.period;
        Conditions {
            own: env.own,
            node: env.node,
            child_type: &env.key.scope,
            hosts: env.hosts,
            children: env.children,
            policy: env.policy,
            is_leaving: *env.mode != Mode::Serving && !is_wanted,
            is_misplaced,
            is_on_demand: env.kind.is_on_demand,
            is_started: instance.is_some(),
            run: exited.map_or(running, |exited| exited.run),
            // Mail stays in the record for any other host, unless the record is about to be deleted.
            has_leftover: self.inherited.is_some()
                || stored.record.phase == Phase::Stopping && self.waiting_mail(env).is_some(),
            loses_sends: self
                .inherited
                .as_ref()
                .is_some_and(|inherited| inherited.loses_sends),
            is_stable: exited.map_or_else(
                || running.has_run && instance.is_some_and(has_lasted),
                |exited| exited.is_stable,
            ),
            termination: exited.map(|exited| &exited.termination),
        }
    }

    /// Starts an instance once its backoff is over. With `is_flush`, it handles only the inherited
    /// messages, and then hands over.
    fn start(
        &mut self,
        env: &Env<'_>,
        stored: &StoredRecord,
        is_flush: bool,
        fx: &mut Vec<Effect>,
    ) -> Timestamp {
        let extension = &stored.record.extension;
        // A caller or the node's stop waits for such an instance.
        let is_urgent = is_flush && (*env.mode != Mode::Serving || stored.record.is_requested());
        match self.wait() {
            Some(Wait::Backoff(at)) if env.now < at && !is_urgent => {
                fx.extend((at.since(env.now) > EXPECTED_DELAY_MAX).then_some(Effect::NotExpected));
                return at;
            }
            Some(Wait::Backoff(_)) => fx.push(Effect::Restarted),
            _ => fx.extend((extension.retries > 0).then_some(Effect::Restarted)),
        }
        let round = env.mode.round().unwrap_or(0);
        let instance = Instance {
            start: stored.start(),
            token: stored.modified,
            started_at: env.now,
            // A round waits for a flush as it would have for the failed instance.
            round: round.saturating_sub(is_flush.into()),
            rejected: None,
        };
        fx.push(Effect::Start(self.waiting_mail(env).cloned().map(Box::new)));
        *self = Self {
            has_taken_mail: extension.mail.is_some(),
            state: State::Running(instance),
            ..Self::VACANT
        };
        if is_flush {
            self.request_handover(false, env, fx);
            fx.push(Effect::Close);
        }
        // The next step observes the instance.
        env.now
    }

    /// Claims an unowned child if it is placed here, or has waited too long for its node.
    fn claim(
        &mut self,
        claimed: Record,
        env: &Env<'_>,
        stored: &StoredRecord,
        candidates: &[NodeId],
        fx: &mut Vec<Effect>,
    ) -> Timestamp {
        let delay = env.policy.claim_delay(env.key, &stored.record, &claimed);
        if delay > EXPECTED_DELAY_MAX || candidates.is_empty() {
            fx.push(Effect::NotExpected);
        }
        let mut claim_at = match self.wait() {
            Some(Wait::Claim(_, at)) => at,
            _ => env.now + delay,
        };
        self.state = State::Idle(Wait::Claim(stored.modified, claim_at));
        let mut nodes = env.hosts.choices(&env.key.scope, &claimed);
        if nodes.is_empty() {
            nodes = candidates.to_vec();
        }
        if !candidates.contains(&env.node) && !nodes.contains(&env.node) {
            return Timestamp::MAX;
        }
        // Any candidate claims it eventually, in case the selected node has another view or is
        // stuck.
        if (env.place)(&claimed, &nodes) != Some(env.node) {
            claim_at = claim_at + (env.time_limit)("steadfast.limit.placement", PLACEMENT_LIMIT);
        }
        if env.now < claim_at {
            return claim_at;
        }
        self.write(Some(claimed), env, fx)
    }

    /// Keeps an actor's interruption beyond the deletion of its record, until an instance hands over.
    fn interruption(&self, is_deletion: bool, env: &Env<'_>) -> Option<Interruption> {
        let record = &env.stored?.record;
        let exit = self.exit();
        let is_interrupted = match exit.map(|exit| (&exit.termination, exit.run.has_run)) {
            Some((Termination::Finished | Termination::Stopped(_), _)) => {
                let is_marked = env.kind.is_on_demand && env.hosts.may_be_marked(env.key);
                return is_marked.then_some(Interruption::Clear);
            }
            Some((Termination::Interrupted, _) | (Termination::Failed(_), true)) => true,
            Some((Termination::Failed(_) | Termination::Undecodable(_), _)) | None => {
                // A host deletes the record of another one only if that has lost its lease.
                record.extension.was_interrupted || record.owner.is_some_and(|host| host != env.own)
            }
        };
        (is_interrupted && is_deletion && env.kind.is_on_demand).then_some(Interruption::Mark)
    }

    /// Sets the mail of the next record. Returns `true` if that write loses inherited sends.
    fn settle_mail(
        &mut self,
        record: Option<&mut Record>,
        env: &Env<'_>,
        fx: &mut Vec<Effect>,
    ) -> bool {
        // A retry must not repeat the reports.
        if self.write.is_none()
            && let Some(StoredRecord { record: found, .. }) = env.stored
            && let Some(mail) = &found.extension.mail
        {
            if found.owner.is_some_and(|owner| owner != env.own) {
                fx.push(Effect::Report(Problem::MailInDoubt(mail.count())));
            } else if record.is_none() {
                self.lose_mail(env, fx);
            }
        }
        let has_failed_start = self.exit().is_some_and(|exited| !exited.run.has_run);
        match (record, &mut self.inherited) {
            (Some(record), Some(inherited)) if record.owner.is_none() => {
                record.extension.mail.clone_from(&inherited.mail);
                inherited.stored = inherited.mail.as_ref().map_or(0, |mail| mail.count());
                inherited.loses_sends
            }
            // The next attempt is on this host, and no handler has seen the mail. Without the stored
            // copy, a crash would lose it without a report.
            (Some(_), Some(_)) if has_failed_start => false,
            (Some(record), _) => {
                record.extension.mail.take_if(|_| self.has_taken_mail);
                false
            }
            (None, Some(inherited)) => {
                inherited.stored = 0;
                inherited.has_sends
            }
            (None, None) => false,
        }
    }

    /// Replaces or deletes the record, unless an earlier write must return or back off first.
    fn write(
        &mut self,
        mut record: Option<Record>,
        env: &Env<'_>,
        fx: &mut Vec<Effect>,
    ) -> Timestamp {
        if let Some(write) = self.write.filter(|write| env.now < write.retry_at) {
            return write.retry_at;
        } else if !env.may_write {
            fx.push(Effect::AwaitRoom);
            return Timestamp::MAX;
        }
        let drops_sends = self.settle_mail(record.as_mut(), env, fx);
        let lost = match env.stored {
            Some(stored) if drops_sends => {
                Some(Lost::new(stored.record.starts, false, self.lost, env))
            }
            Some(_) | None => self.lost,
        };
        if let Some(record) = &mut record {
            let lost_start = lost.map(|lost| lost.start);
            // The loss is part of this write, so that no caller sees the child leave without it.
            record.extension.lost_start = record.extension.lost_start.max(lost_start);
            if let State::Exited(_, exited) = &mut self.state
                && let (Termination::Failed(_), None) = (&exited.termination, exited.restart_at)
            {
                let delay = env.policy.delay_after(exited.run, env.key, record);
                exited.restart_at = Some(env.now + delay);
                fx.extend(matches!(record.phase, Phase::GivenUp(_)).then_some(Effect::GivenUp));
            }
        }
        let mut marks = Vec::from_iter(lost.filter(|lost| lost.fails_drain).map(|_| env.node));
        // A drain lasts until the child has started, so it covers the messages that a failed start
        // on another node has accepted.
        if let Some(stored) = env.stored.filter(|_| drops_sends) {
            let left = stored.record.extension.left.iter();
            marks.extend(
                left.filter(|node| **node != env.node && env.hosts.drained_at(**node).is_some()),
            );
        }
        self.write = Some(LastWrite {
            over: env.revision(),
            retry_at: Timestamp::MAX,
            // An earlier write over this revision can still take effect, whatever this one returns.
            is_in_doubt: self.write.is_some_and(|write| write.is_in_doubt),
            must_fence: false,
        });
        fx.push(Effect::Write(Box::new(Write {
            over: env.revision(),
            created: env.stored.map_or(Revision::NONE, |stored| stored.created),
            interruption: self.interruption(record.is_none(), env),
            adds_mail: record.as_ref().map_or(0, Record::mail_len) > env.mail_len(),
            mail: None,
            record,
            marks,
            is_exit: matches!(self.state, State::Exited(..)),
        })));
        Timestamp::MAX
    }
}
