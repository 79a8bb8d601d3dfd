//! One child on one host, as a state machine. Performs no I/O.
//!
//! ```text
//!            start              must move
//!   Idle ───────────► Running ─────────────► HandingOver
//!    ▲                 │   │  ◄─────────────   │     │
//!    │                 │   │     declined      │     │
//!    │                 │   └─────► Killed ◄────┘     │
//!    │                 ▼             │               │
//!    └───────────── Exited ◄─────────┴───────────────┘
//!   the record names another start
//! ```
//!
//! `plan.rs` decides what the record should be. This module decides when that is safe:
//!
//! 1. **A start writes nothing**, so no earlier write of this host may still be able to change the
//!    record. Otherwise a late release would let another host start a second instance.
//! 2. **The host takes on a child only if it knows the hosts as of the record.** Otherwise it would
//!    mistake a new owner for a lost one. It can always give a child up.
//! 3. **The write that ends the ownership carries the loss.** Otherwise a drain could see the child
//!    leave, and succeed, before the loss is marked.
//! 4. **A slot exists for as long as it can matter**, so a host without slots can end.
//! 5. **The slot remembers that an instance has received the mail,** and its next write removes that,
//!    unless the start has failed. Otherwise it could be handled again, or reported as lost.
//!
//! `model_tests.rs` searches every order of events, and finds a counterexample without each rule.

mod decide;
mod limits;
#[cfg(test)]
mod model_tests;

use std::time::Duration;

use super::activity::{self, Status, Terms};
use super::exit::{Exit, Kind, Problem};
use super::handover::{Handover, Reason};
use super::mail::Mail;
use super::mode::{Cause, Mode};
use super::placement::Hosts;
use super::plan::{Policy, Run, Termination};
use super::record::{EncodedState, Phase, Record, StartId, StoredRecord};
use crate::label::Label;
use crate::process::{ExitReason, Loss};
use crate::runtime::{NodeId, Timestamp};
use crate::store::{LeaseId, Revision, Value};
use crate::types::Key;

/// The time from which a failed start is too slow to repeat in place for the sake of its callers.
const SLOW_START: Duration = Duration::from_secs(1);

pub(super) enum Input {
    /// The record, the hosts or the mode may have changed, or the deadline has passed.
    Review,
    /// It is the child's turn to move.
    Turn {
        is_optional: bool,
    },
    Exited(Exit),
    /// The write that replaces this revision has returned. The view includes what it has shown.
    Written {
        over: Revision,
        outcome: WriteOutcome,
        retry_at: Timestamp,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WriteOutcome {
    Known,
    /// It may still take effect.
    InDoubt,
    /// The quota has no room for the mail that it adds.
    MailRejected,
}

#[derive(Debug, strum_macros::IntoStaticStr)]
pub(super) enum Effect {
    /// Spawn an instance with the inherited messages or this mail. A failure must be fed back as an
    /// exit.
    Start(Option<Box<Mail>>),
    /// Send [`Input::Turn`] in one of the next waves.
    QueueMove,
    /// Close the mailbox as soon as the instance is idle.
    Request {
        terms: Terms,
    },
    /// Make that request mandatory.
    Insist,
    /// Take an optional request back.
    Withdraw,
    /// The instance stays, because it was too busy for an optional move, or cannot store its state.
    Declined,
    /// Close the mailbox now.
    Close,
    /// Fail the instance's calls that have no receiver.
    Abort,
    Kill,
    Write(Box<Write>),
    /// Send [`Input::Review`] once there is room for a write.
    AwaitRoom,
    /// The release waits, for a bounded time, for the detached sends of the instance.
    AwaitSends,
    /// Drop the inherited messages, which reports all but the number that the record has kept.
    DropMessages {
        stored: usize,
    },
    Lose(Loss),
    Report(Problem),
    /// The store reflects the exit of an instance.
    Settled,
    /// The child need not run as of its current record.
    NotExpected,
    Restarted,
    GivenUp,
}

/// A compare-and-set of the child's record.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Write {
    /// The revision that it replaces, and that of the record's creation.
    pub(super) over: Revision,
    pub(super) created: Revision,
    /// `None` deletes the record.
    pub(super) record: Option<Record>,
    /// The nodes whose drains it also marks as having lost work.
    pub(super) marks: Vec<NodeId>,
    /// The change of the actor's [`interrupted_key`](super::record::interrupted_key).
    pub(super) interruption: Option<Interruption>,
    /// Whether it records the exit of an instance.
    pub(super) is_exit: bool,
    /// Whether the record has more mail than the one that it replaces.
    pub(super) adds_mail: bool,
    /// The change of the actor's [`mail_key`](super::record::mail_key), which the host adds.
    pub(super) mail: Option<MailChange>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum MailChange {
    Put(Value),
    Delete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Interruption {
    Mark,
    Clear,
}

/// A running instance at the time of a step.
#[derive(Clone, Copy)]
pub(super) struct Observation {
    pub(super) status: Status,
    pub(super) terms: Terms,
    pub(super) queued: usize,
    pub(super) is_handed_over: bool,
    /// The number of final saves on the whole host.
    pub(super) final_saves: u64,
}

/// The surroundings of one step. The record and the hosts are from one snapshot of the view.
pub(super) struct Env<'a> {
    pub(super) now: Timestamp,
    pub(super) key: &'a Key,
    pub(super) kind: Kind,
    pub(super) policy: &'a Policy,
    /// The initial state, if the child is a singleton.
    pub(super) initial: Option<&'a EncodedState>,
    pub(super) stored: Option<&'a StoredRecord>,
    /// Whether the record refers to mail whose key the watch has yet to deliver.
    pub(super) awaits_mail: bool,
    pub(super) hosts: &'a Hosts,
    /// The revision as of which `hosts` holds.
    pub(super) hosts_at: Revision,
    /// The number of children in the cluster.
    pub(super) children: usize,
    pub(super) own: LeaseId,
    pub(super) node: NodeId,
    pub(super) mode: &'a Mode,
    pub(super) stop_limit: Duration,
    /// Returns a named time limit, which only a simulation lowers.
    pub(super) time_limit: &'a dyn Fn(&'static str, Duration) -> Duration,
    /// Whether a sender on this stopping node waits for the child, which no other node can run.
    pub(super) has_sender: bool,
    pub(super) may_write: bool,
    /// Returns `true` if the store may reject the final states of the current handovers.
    pub(super) lacks_reserve: &'a dyn Fn() -> bool,
    pub(super) instance: Option<Observation>,
    /// Selects the node of a child among some.
    pub(super) place: &'a dyn Fn(&Record, &[NodeId]) -> Option<NodeId>,
    /// Returns the name whose mailbox has yet to accept a message from the instance.
    pub(super) blocked_on: &'a dyn Fn() -> Option<Key>,
    /// Returns the time of the last exit, while an instance has left detached sends on this node.
    pub(super) unsettled_since: &'a dyn Fn() -> Option<Timestamp>,
}

impl Env<'_> {
    fn revision(&self) -> Revision {
        self.stored.map_or(Revision::NONE, |stored| stored.modified)
    }

    /// Returns the record if it names this host.
    fn owned(&self) -> Option<&StoredRecord> {
        self.stored
            .filter(|stored| stored.record.owner == Some(self.own))
    }

    fn mail_len(&self) -> usize {
        self.stored.map_or(0, |stored| stored.record.mail_len())
    }

    fn has_started(&self) -> bool {
        let stage = self.instance.map(|instance| instance.status.stage);
        stage.is_some_and(|stage| stage != activity::Stage::Starting)
    }

    /// Returns `true` if the child is an actor that can stay here when its state cannot be stored.
    fn may_stay(&self) -> bool {
        // An operator's repair lists all hosts as refusing.
        let is_kept = |StoredRecord { record, .. }: &StoredRecord| {
            record.phase == Phase::Active && !record.extension.refused.contains(&self.own)
        };
        self.kind.is_on_demand && *self.mode == Mode::Serving && self.stored.is_some_and(is_kept)
    }

    /// Returns `true` if this node is drained, but keeps the child because no other node can run it.
    fn is_last_resort(&self) -> bool {
        self.mode.cause().is_none()
            && self.hosts.drained_at(self.node).is_some()
            && self.stored.is_some_and(|stored| {
                let candidates = self
                    .hosts
                    .candidates(&self.key.scope, &stored.record.extension.refused);
                !self.is_misplaced(&stored.record, stored.modified, &candidates)
            })
    }

    /// Returns `true` if a child that was assigned to this node at that revision must leave it.
    fn is_misplaced(&self, record: &Record, assigned_at: Revision, candidates: &[NodeId]) -> bool {
        let (scope, extension) = (&self.key.scope, &record.extension);
        // Each drain tries the nodes again on which the child has failed to start.
        let is_retried = self.hosts.drained_at(self.node) > Some(assigned_at);
        let avoided = if is_retried {
            &[]
        } else {
            &extension.avoided[..]
        };
        let preferred = || self.hosts.preferred(scope, &extension.refused, avoided);
        !candidates.contains(&self.node) && !preferred().contains(&self.node)
    }

    fn reason(&self) -> Reason {
        let record = self.stored.map(|stored| &stored.record);
        let request = record.filter(|record| record.is_requested());
        match (self.mode.cause(), request) {
            (Some(Cause::Exit | Cause::Round { .. } | Cause::Suspension), _) => Reason::Stop,
            (_, Some(record)) => record.timeout().map_or(Reason::Other, Reason::Request),
            (None, None) if self.hosts.drained_at(self.node).is_some() => Reason::Drain,
            (_, None) => Reason::Other,
        }
    }
}

/// One start of a child.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Instance {
    start: StartId,
    /// The revision of the record from which it started.
    token: Revision,
    started_at: Timestamp,
    /// The round of a stopping node in which it started; see `closing.rs`.
    round: u32,
    /// The record's revision when the store rejected the save before a handover, and the time of
    /// the next attempt.
    rejected: Option<(Revision, Timestamp)>,
}

/// An exit that the store does not reflect yet.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Exited {
    termination: Termination,
    run: Run,
    /// Whether the instance ran for its whole restart period.
    is_stable: bool,
    /// Whether it has returned a state that differs from the stored one.
    has_new_state: bool,
    /// The end of its backoff, which begins with the first write.
    restart_at: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, strum_macros::IntoStaticStr)]
enum State {
    Idle(Wait),
    Running(Instance),
    HandingOver(Instance, Box<Handover>),
    Killed {
        instance: Instance,
        /// `None` if the record or the lease no longer permits the instance.
        reason: Option<Label>,
        is_handover: bool,
    },
    Exited(Instance, Box<Exited>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Wait {
    Nothing,
    /// The record names this host, so the slot must not be vacant.
    Owned,
    /// The child has failed here, and restarts at this time.
    Backoff(Timestamp),
    /// This revision of an unowned record can be claimed from this time on.
    Claim(Revision, Timestamp),
}

/// The last write, until another revision of the record is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct LastWrite {
    over: Revision,
    /// [`Timestamp::MAX`] while it is in flight.
    retry_at: Timestamp,
    /// Whether it, or an earlier write over the same revision, may still take effect.
    is_in_doubt: bool,
    /// Whether the next write must only make those fail, so that the mail can change.
    must_fence: bool,
}

/// The messages of a failed instance.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Inherited {
    /// The only start that may handle them. After any other, later messages may have been handled.
    start: StartId,
    has_sends: bool,
    /// The sends that a release stores. It never changes while a write is in doubt, so that any of
    /// those has the same effect.
    mail: Option<Box<Mail>>,
    /// Whether the mail omits a send.
    loses_sends: bool,
    /// The number of sends in the last write that gives the child up.
    stored: usize,
}

impl Inherited {
    fn new((created, starts): StartId, exit: &Exit) -> Self {
        let packed = exit.packed.clone();
        let has_sends = exit.remains.has_sends;
        Self {
            start: (created, starts + 1),
            has_sends,
            loses_sends: packed
                .as_ref()
                .map_or(has_sends, |packed| !packed.is_complete),
            mail: packed.map(|packed| packed.mail),
            stored: 0,
        }
    }
}

/// A loss that the record does not show yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Lost {
    /// The number of the last start that has lost work.
    start: u64,
    /// Whether a drain must report it. This is decided when the loss occurs, because the hosts can
    /// change before it is written.
    fails_drain: bool,
}

impl Lost {
    /// Returns a loss that occurs now, combined with an `earlier` one. `is_drain` is set in the
    /// handover of a drain. Any other loss on a node of last resort must not fail a later drain.
    fn new(start: u64, is_drain: bool, earlier: Option<Self>, env: &Env<'_>) -> Self {
        Self {
            start,
            fails_drain: is_drain
                || earlier.is_some_and(|earlier| earlier.fails_drain)
                || !env.is_last_resort(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Slot {
    state: State,
    write: Option<LastWrite>,
    inherited: Option<Box<Inherited>>,
    /// Whether an instance has received the mail that the record still has.
    has_taken_mail: bool,
    lost: Option<Lost>,
}

impl Slot {
    pub(super) const VACANT: Self = Self {
        state: State::Idle(Wait::Nothing),
        write: None,
        inherited: None,
        has_taken_mail: false,
        lost: None,
    };

    pub(super) fn is_vacant(&self) -> bool {
        *self == Self::VACANT
    }

    const fn instance(&self) -> Option<&Instance> {
        match &self.state {
            State::Idle(_) => None,
            State::Running(instance)
            | State::HandingOver(instance, _)
            | State::Killed { instance, .. }
            | State::Exited(instance, _) => Some(instance),
        }
    }

    /// Returns `true` if the slot has an instance, an exit to record or messages, other than an
    /// instance of this round.
    pub(super) fn has_work_before(&self, round: Option<u32>) -> bool {
        let is_earlier = |instance: &Instance| Some(instance.round) != round;
        self.inherited.is_some() || self.instance().is_some_and(is_earlier)
    }

    /// Returns `true` if the state that an instance has returned exists only here.
    pub(super) fn holds_state(&self) -> bool {
        self.exit().is_some_and(|exited| exited.has_new_state)
    }

    /// Returns the size of the mail that the write of an exit may store.
    pub(super) fn unwritten_mail_len(&self) -> usize {
        let inherited = self.exit().and(self.inherited.as_ref());
        let mail = inherited.and_then(|inherited| inherited.mail.as_deref());
        mail.map_or(0, Mail::encoded_len)
    }

    /// Handles an input, and returns the time of the next [`Input::Review`].
    pub(super) fn step(&mut self, input: Input, env: &Env<'_>, fx: &mut Vec<Effect>) -> Timestamp {
        match input {
            Input::Review => {}
            Input::Turn { is_optional } => self.request_handover(is_optional, env, fx),
            Input::Exited(exit) => self.exited(&exit, env, fx),
            Input::Written {
                over,
                outcome,
                retry_at,
            } => self.written(over, outcome, retry_at, env),
        }
        if env.mode.is_over() {
            self.abandon(env, fx);
            return Timestamp::MAX;
        }
        self.follow_record(env, fx);
        let check_at = self.enforce_limits(env, fx);
        let decide_at = match self.write {
            // Only writes and starts wait for it. A handover begins at once.
            Some(write) if env.now < write.retry_at && !self.is_running() => write.retry_at,
            _ => self.decide(env, fx),
        };
        self.handover()
            .map_or(check_at, |handover| handover.check_at)
            .min(decide_at)
    }

    fn written(
        &mut self,
        over: Revision,
        outcome: WriteOutcome,
        retry_at: Timestamp,
        env: &Env<'_>,
    ) {
        // A result for a replaced revision must not end the wait for a later write that is in
        // flight.
        let Some(write) = self.write.as_mut().filter(|write| write.over == over) else {
            return;
        };
        write.retry_at = retry_at;
        match (outcome, &mut self.inherited) {
            // A late creation assigns the child to no host.
            (WriteOutcome::InDoubt, _) => write.is_in_doubt |= over != Revision::NONE,
            // The mail must not change while an earlier write can still store all of it.
            (WriteOutcome::MailRejected, _) if write.is_in_doubt => write.must_fence = true,
            (WriteOutcome::MailRejected, Some(inherited)) => {
                let mail = inherited.mail.take();
                inherited.mail = mail.and_then(|mail| mail.truncated(env.mail_len()));
                inherited.loses_sends = true;
            }
            (WriteOutcome::Known | WriteOutcome::MailRejected, _) => {}
        }
    }

    fn handover(&self) -> Option<&Handover> {
        let State::HandingOver(_, handover) = &self.state else {
            return None;
        };
        Some(handover)
    }

    fn exit(&self) -> Option<&Exited> {
        let State::Exited(_, exited) = &self.state else {
            return None;
        };
        Some(exited)
    }

    const fn wait(&self) -> Option<Wait> {
        let State::Idle(wait) = self.state else {
            return None;
        };
        Some(wait)
    }

    pub(super) fn state_name(&self) -> &'static str {
        (&self.state).into()
    }

    pub(super) const fn is_handing_over(&self) -> bool {
        matches!(self.state, State::HandingOver(..))
    }

    /// Returns `true` if a handover has begun that can no longer be declined.
    fn must_hand_over(&self) -> bool {
        self.handover()
            .is_some_and(|handover| !handover.is_optional())
    }

    const fn is_running(&self) -> bool {
        matches!(self.state, State::Running(_) | State::HandingOver(..))
    }

    /// Returns the mail of a record that names this host, unless an instance has received it.
    fn waiting_mail<'a>(&self, env: &'a Env<'_>) -> Option<&'a Mail> {
        let mail = env.owned()?.record.extension.mail.as_deref();
        mail.filter(|_| !self.has_taken_mail)
    }

    fn lose_mail(&self, env: &Env<'_>, fx: &mut Vec<Effect>) {
        if let Some(mail) = self.waiting_mail(env) {
            fx.push(Effect::Lose(Loss::messages(mail.count())));
            fx.push(Effect::Report(Problem::MailLost(mail.count())));
        }
    }

    /// Gives up everything, because the host can write no more.
    fn abandon(&mut self, env: &Env<'_>, fx: &mut Vec<Effect>) {
        // A slot that was abandoned before no longer knows whether it has taken the mail.
        if self.instance().is_none() && !self.is_vacant() {
            self.lose_mail(env, fx);
        }
        if self.holds_state() {
            fx.push(Effect::Lose(Loss::STATE));
        }
        if self.inherited.take().is_some() {
            fx.push(Effect::DropMessages { stored: 0 });
        }
        self.kill(None, fx);
        let state = std::mem::replace(self, Self::VACANT).state;
        // The slot stays until the process has exited, so that the loss of that exit is reported.
        if let State::Killed { .. } = state {
            self.state = state;
        }
    }

    fn kill(&mut self, reason: Option<Label>, fx: &mut Vec<Effect>) {
        if let State::Running(instance) | State::HandingOver(instance, _) = self.state {
            let is_handover = reason.is_some() && matches!(self.state, State::HandingOver(..));
            self.state = State::Killed {
                instance,
                reason,
                is_handover,
            };
            fx.push(Effect::Kill);
        }
    }

    /// Ends whatever the record has outdated.
    fn follow_record(&mut self, env: &Env<'_>, fx: &mut Vec<Effect>) {
        let owned = env.owned();
        let start = owned.map(StoredRecord::start);
        self.has_taken_mail &= owned.is_some_and(|stored| stored.record.extension.mail.is_some());
        // A write compares the revision, so none can take effect after another.
        self.write.take_if(|write| {
            write.over != env.revision() || env.now >= write.retry_at && !write.is_in_doubt
        });
        self.lost.take_if(|lost| {
            owned.is_none_or(|stored| stored.record.extension.lost_start >= Some(lost.start))
        });
        // The record no longer names this start, so another instance may already be running.
        if let Some(instance) = self.instance()
            && Some(instance.start) != start
        {
            self.kill(None, fx);
            if let State::Exited(_, exited) = &self.state {
                self.state = State::Idle(exited.restart_at.map_or(Wait::Nothing, Wait::Backoff));
                fx.push(Effect::Settled);
            }
        }
        let State::Idle(wait) = &mut self.state else {
            return;
        };
        match *wait {
            Wait::Backoff(_) if owned.is_some() => {}
            Wait::Claim(over, _) if over == env.revision() => {}
            _ if owned.is_some() => *wait = Wait::Owned,
            Wait::Nothing | Wait::Owned | Wait::Backoff(_) | Wait::Claim(..) => {
                *wait = Wait::Nothing;
            }
        }
        if let Some(inherited) = self
            .inherited
            .take_if(|inherited| Some(inherited.start) != start)
        {
            // While its lease lasts, only a write of this host ends its ownership. The record may
            // have been deleted and created again since.
            let owned =
                owned.filter(|owned| owned.created == inherited.start.0 || inherited.stored == 0);
            let stored = if owned.is_some() { 0 } else { inherited.stored };
            fx.push(Effect::DropMessages { stored });
            // The write that released the child has marked this loss already.
            if let Some(owned) = owned.filter(|_| inherited.has_sends) {
                self.lost = Some(Lost::new(owned.record.starts, false, self.lost, env));
            }
        }
    }

    fn exited(&mut self, exit: &Exit, env: &Env<'_>, fx: &mut Vec<Effect>) {
        let (instance, is_requested, kill) = match &self.state {
            State::Running(instance) => (*instance, false, None),
            State::HandingOver(instance, _) => (*instance, true, None),
            State::Killed {
                instance,
                reason,
                is_handover,
            } => (*instance, *is_handover, reason.as_ref()),
            State::Idle(_) | State::Exited(..) => return,
        };
        let (termination, mut problem) = exit.termination(env.kind, is_requested, kill);
        let is_abandoned = env.mode.is_over();
        if is_abandoned && (exit.reason == ExitReason::Killed || !exit.reason.is_abnormal()) {
            // The host reports all these kills in one incident.
            problem = None;
        }
        let has_failed = matches!(termination, Termination::Failed(_));
        let is_interrupted = has_failed || termination == Termination::Interrupted;
        // An abandoned host writes nothing, so even a state that was returned is lost.
        let loss = exit.loss(!is_interrupted && !is_abandoned);
        let unhandled = (exit.unhandled > 0).then_some(Problem::Unhandled(exit.unhandled));
        fx.extend(unhandled.into_iter().chain(problem).map(Effect::Report));
        fx.extend((loss != Loss::NONE).then_some(Effect::Lose(loss)));
        let is_inherited = has_failed || matches!(termination, Termination::Undecodable(_));
        let (_, starts) = instance.start;
        let remains = exit.remains;
        let has_dropped = remains.has_dropped || is_requested && exit.status.has_lost_send;
        if loss != Loss::NONE || has_dropped || remains.has_sends && !is_inherited {
            let is_drain = is_requested && env.reason() == Reason::Drain;
            self.lost = Some(Lost::new(starts, is_drain, self.lost, env));
        }
        if remains.has_messages && is_inherited {
            self.inherited = Some(Box::new(Inherited::new(instance.start, exit)));
        } else if remains.has_messages {
            fx.push(Effect::DropMessages { stored: 0 });
        }
        let lifetime = env.now.since(instance.started_at);
        let stored = env.stored.map(|stored| &stored.record.state);
        let exited = Exited {
            has_new_state: matches!(&termination, Termination::Stopped(Some(state)) if Some(&state.bytes) != stored),
            termination,
            run: Run {
                is_slow: lifetime >= SLOW_START,
                is_overdue: kill.is_some() && !is_requested,
                ..exit.run()
            },
            is_stable: lifetime >= env.policy.period && exit.run().has_run,
            restart_at: None,
        };
        self.state = State::Exited(instance, Box::new(exited));
    }
}
