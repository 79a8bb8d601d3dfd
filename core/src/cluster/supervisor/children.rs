//! The slots of one host. It feeds them their inputs, and performs their effects.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use super::activity::{Messages, Packer, Terms};
use super::child::ChildType;
use super::exit::Problem;
use super::instances::{Instance, Parent};
use super::mail::{Mail, Packed};
use super::mode::Mode;
use super::moves::{Moves, STALL_MAX, WAVE_INTERVAL, WAVE_LEN};
use super::placement;
use super::record::{Record, StoredRecord};
use super::rounds::Rounds;
use super::senders::Unsettled;
use super::slot::{Effect, Env, Input, Slot};
use super::states::STATE_LEN_MAX;
use super::view::Snapshot;
use super::writes::Writes;
use crate::cluster::messaging::Policy;
use crate::failure::Severity;
use crate::process::{ExitReason, Loss, ProcessId};
use crate::runtime::audit::{Concern, Detail, Evidence};
use crate::runtime::{AnyRuntime, Identity as _, NodeId, Observer as _, Timestamp, panic_text};
use crate::store::Revision;
use crate::telemetry::ChildChange;
use crate::types::Key;

/// The number of children after which the host yields.
const CHILDREN_PER_TURN: usize = 512;
/// The number of instances that are stopping at which further waves wait.
const STOPPING_MAX: usize = 2 * WAVE_LEN;
/// The quota divided by this is the space for the mail of all actors.
const MAIL_SHARES: usize = 8;
/// The time after which children that were too busy to move are tried again.
const REBALANCE_RETRY: Duration = Duration::from_secs(15);

#[derive(Debug, thiserror::Error)]
#[error("the placement of {0} panicked or selected an unavailable node: {1}")]
struct PlacementFailed(Key, String);

/// A slot, and the resources that its effects act on.
struct Entry {
    slot: Slot,
    instance: Option<Instance>,
    /// The messages of a failed instance.
    messages: Option<Messages>,
    /// Its time in [`Children::timers`].
    deadline: Timestamp,
}

impl Entry {
    const fn new(slot: Slot) -> Self {
        Self {
            slot,
            instance: None,
            messages: None,
            deadline: Timestamp::MAX,
        }
    }
}

pub(super) struct Children<'a> {
    parent: Parent<'a>,
    /// The revision at which the host's key was created.
    joined_at: Revision,
    pub(super) writes: Writes<'a>,
    /// The slots that are not vacant.
    entries: BTreeMap<Key, Entry>,
    processes: BTreeMap<ProcessId, Key>,
    /// The children to review as soon as there is room for a write, and those to review later.
    pub(super) due: Rounds<Key>,
    timers: BTreeSet<(Timestamp, Key)>,
    moves: Moves,
    unsettled: Unsettled,
    rebalance_at: Timestamp,
    /// The number of slots that are handing over.
    stopping: usize,
    /// The size of the mail that slots are about to store.
    unwritten_mail_len: usize,
    /// The number of states that were lost with the lease.
    pub(super) abandoned_states: usize,
}

impl<'a> Children<'a> {
    pub(super) fn new(parent: Parent<'a>, joined_at: Revision, writes: Writes<'a>) -> Self {
        Self {
            parent,
            joined_at,
            writes,
            entries: BTreeMap::new(),
            processes: BTreeMap::new(),
            due: Rounds::default(),
            timers: BTreeSet::new(),
            moves: Moves::default(),
            unsettled: Unsettled::default(),
            rebalance_at: Timestamp::MAX,
            stopping: 0,
            unwritten_mail_len: 0,
            abandoned_states: 0,
        }
    }

    pub(super) fn slots(&self) -> impl Iterator<Item = &Slot> {
        self.entries.values().map(|entry| &entry.slot)
    }

    pub(super) fn keys(&self) -> Vec<Key> {
        self.entries.keys().cloned().collect()
    }

    pub(super) fn is_any_running(&self) -> bool {
        !self.processes.is_empty()
    }

    /// Cancels the optional moves, and computes them again at this time.
    pub(super) fn rebalance_at(&mut self, time: Timestamp) {
        self.moves.cancel_optional();
        self.rebalance_at = time;
    }

    /// Steps the slots that are due, and returns the time of the next call.
    pub(super) fn advance(&mut self, mode: &mut Mode, now: Timestamp) -> Timestamp {
        let runtime = self.parent.context.runtime();
        if now >= self.rebalance_at {
            self.rebalance_at(Timestamp::MAX);
            self.suggest_moves();
        }
        // The fault point splits any number of moves. With waves of one child, a busy host would
        // move only two per second.
        let half = self.moves.required().div_ceil(2).min(WAVE_LEN);
        let wave_len = runtime.tuned("cluster.host.wave", WAVE_LEN, half);
        let interval = runtime.interval("cluster.host.wave.interval", WAVE_INTERVAL);
        let stall_max = runtime.interval("cluster.host.wave.stall", STALL_MAX);
        let stopping_max = runtime.tuned("cluster.host.stopping", STOPPING_MAX, 4);
        let is_backlogged = self.writes.is_congested() || self.stopping >= stopping_max;
        let due = self
            .moves
            .take(now, wave_len, interval, stall_max, is_backlogged);
        for (key, is_optional) in due {
            self.step(mode, now, &key, Input::Turn { is_optional });
        }
        let turn = runtime.threshold("cluster.host.turn", CHILDREN_PER_TURN);
        for _ in 0..turn {
            if self.writes.has_room()
                && let Some(key) = self.due.pop()
            {
                self.step(mode, now, &key, Input::Review);
            }
        }
        // A step that is due again at once waits for the next turn, if this one is full.
        for _ in 0..self.timers.len().min(2 * turn) {
            let Some((_, key)) = self.timers.first().filter(|(at, _)| *at <= now) else {
                break;
            };
            self.step(mode, now, &key.clone(), Input::Review);
        }
        self.writes.flush_unless_busy();
        if self.writes.has_room() && !self.due.is_empty() {
            return now;
        }
        let next_timer = self.timers.first().map_or(Timestamp::MAX, |(at, _)| *at);
        next_timer.min(self.moves.deadline()).min(self.rebalance_at)
    }

    /// Feeds the exit of a process to its slot.
    pub(super) fn exited(
        &mut self,
        mode: &mut Mode,
        now: Timestamp,
        process: ProcessId,
        reason: ExitReason,
    ) {
        let settings = self.parent.settings;
        let hub = settings.hub();
        let key = self.processes.remove(&process);
        let entry = key.as_ref().and_then(|key| self.entries.get_mut(key));
        let found = entry.and_then(|entry| Some((entry.instance.take()?, entry)));
        let (Some(key), Some((instance, entry))) = (key, found) else {
            // It has panicked before it had a mailbox, and its slot has moved on.
            let key = Key::new("process", process.to_string());
            return settings.directory.report(&key, Problem::Failed(reason));
        };
        let reporter = hub.node.reporter();
        reporter.count_cluster_child(ChildChange::Exited(&reason));
        let (mut exit, messages) = instance.into_exit(hub, reason);
        let child_type = &settings.cluster.0.child_types[&key.scope];
        entry.messages = messages;
        if let Some(messages) = &self.entries[&key].messages
            && exit.remains.has_sends
            && !exit.run().has_run
            && let Some(packer) = child_type.packer
        {
            exit.packed = self.pack(&key, messages, packer);
        }
        // A kill leaves no time for a wait.
        if exit.reason == ExitReason::Killed {
            self.unsettled.forget(&key);
        } else if child_type.kind().is_on_demand {
            self.unsettled.on_exit(hub, &key, process, now);
        }
        self.moves.forget(&key);
        self.step(mode, now, &key, Input::Exited(exit));
    }

    /// Encodes the sends of a failed start, as far as one record and the share of all have room.
    fn pack(&self, key: &Key, messages: &Messages, packer: Packer) -> Option<Packed> {
        let directory = &self.parent.settings.directory;
        let len_max = STATE_LEN_MAX.min(directory.store().limits().value_len_max / 2);
        let share = (directory.store().quota() / MAIL_SHARES).max(STATE_LEN_MAX);
        let room = {
            let view = directory.view.lock();
            let records = &view.records;
            // Messages that are already stored keep their place.
            let own = records.get(key).map_or(0, |own| own.record.mail_len());
            let free = share.saturating_sub(records.mail_len);
            // The other hosts may be about to store mail too.
            let part = (free / view.hosts.count().max(1)).max(free.min(len_max));
            own + part.saturating_sub(self.unwritten_mail_len)
        };
        let packed = (packer.pack)(messages, len_max.min(room));
        if room < len_max && packed.as_ref().is_none_or(|packed| !packed.is_complete) {
            directory.report(key, Problem::MailExceedsShare(share));
        }
        packed
    }

    /// Steps one slot with one snapshot of the view, and performs its effects.
    pub(super) fn step(&mut self, mode: &mut Mode, now: Timestamp, key: &Key, input: Input) {
        let settings = self.parent.settings;
        let Some(child_type) = settings.cluster.0.child_types.get(&key.scope) else {
            return;
        };
        let snapshot = settings.directory.view.lock().snapshot(key);
        let own = self.parent.session.id();
        // The view can change during a turn, and a host whose key is gone must not start a child.
        if snapshot.hosts_at >= self.joined_at && !snapshot.hosts.is_alive(own) {
            mode.abandon();
        }
        let mut vacant = Slot::VACANT;
        let entry = self.entries.get_mut(key);
        let (slot, instance) = match entry {
            Some(entry) => (&mut entry.slot, entry.instance.as_ref()),
            None => (&mut vacant, None),
        };
        let hub = settings.hub();
        let parent = &self.parent;
        let store = settings.directory.store();
        let senders = &settings.cluster.0.senders;
        let env = Env {
            now,
            key,
            kind: child_type.kind(),
            policy: &child_type.policy,
            initial: child_type.initial_state(key),
            stored: snapshot.stored.as_ref(),
            awaits_mail: snapshot.awaits_mail,
            hosts: &snapshot.hosts,
            hosts_at: snapshot.hosts_at,
            children: snapshot.children,
            own,
            node: hub.runtime().node(),
            mode,
            stop_limit: settings.directory.limits.stop_limit,
            time_limit: &|name, usual| hub.runtime().time_limit(name, usual),
            // During a suspension, only children keep each other running.
            has_sender: snapshot.is_wanted
                && (settings.directory.is_stopping()
                    || senders.depend_on(&hub.outbox.backlog(Some(key)))),
            may_write: self.writes.has_room(),
            lacks_reserve: &|| store.lacks_reserve(STOPPING_MAX * STATE_LEN_MAX),
            instance: instance.map(Instance::observe),
            place: &|record, nodes| place(parent, child_type, key, record, nodes),
            blocked_on: &|| hub.outbox.blocked_on(instance?.process()),
            unsettled_since: &|| self.unsettled.since(hub, key),
        };
        let mut effects = Vec::new();
        self.stopping -= usize::from(slot.is_handing_over());
        self.unwritten_mail_len -= slot.unwritten_mail_len();
        let before = slot.state_name();
        let deadline = slot.step(input, &env, &mut effects);
        mark_step(hub.runtime(), before, slot, &effects);
        self.unwritten_mail_len += slot.unwritten_mail_len();
        self.stopping += usize::from(slot.is_handing_over());
        if !vacant.is_vacant() {
            self.entries.insert(key.clone(), Entry::new(vacant));
        }
        let mut failed_start = None;
        for effect in effects {
            match (effect, &snapshot.stored) {
                (Effect::Start(mail), Some(stored)) => {
                    failed_start = self.start(mode, child_type, key, stored, mail);
                }
                (effect, _) => self.perform(effect, mode, now, key, child_type, &snapshot),
            }
        }
        self.schedule(key, deadline);
        if let Some(exit) = failed_start {
            self.step(mode, now, key, exit);
        }
    }

    /// Sets the time of a slot's next review, and removes the slot if it is vacant.
    fn schedule(&mut self, key: &Key, deadline: Timestamp) {
        let Some(entry) = self.entries.get_mut(key) else {
            return;
        };
        let earlier = std::mem::replace(&mut entry.deadline, deadline);
        if earlier != deadline && earlier != Timestamp::MAX {
            self.timers.remove(&(earlier, key.clone()));
        }
        if earlier != deadline && deadline != Timestamp::MAX {
            self.timers.insert((deadline, key.clone()));
        }
        if entry.slot.is_vacant() && deadline == Timestamp::MAX {
            self.entries.remove(key);
            self.unsettled.forget(key);
        }
    }

    /// Returns the slot's next input if the instance has failed at once.
    fn start(
        &mut self,
        mode: &Mode,
        child_type: &ChildType,
        key: &Key,
        stored: &StoredRecord,
        mail: Option<Box<Mail>>,
    ) -> Option<Input> {
        if mode.round().is_some() {
            let directory = &self.parent.settings.directory;
            directory.view.lock().closing.on_start(key);
        }
        let entry = self.entries.get_mut(key)?;
        let messages = entry.messages.take();
        match Instance::start(&self.parent, child_type, key, stored, messages, mail) {
            Ok(instance) => {
                self.processes.insert(instance.process(), key.clone());
                entry.instance = Some(instance);
                None
            }
            Err(exit) => Some(Input::Exited(*exit)),
        }
    }

    fn perform(
        &mut self,
        effect: Effect,
        mode: &mut Mode,
        now: Timestamp,
        key: &Key,
        child_type: &ChildType,
        snapshot: &Snapshot,
    ) {
        let settings = self.parent.settings;
        let hub = settings.hub();
        // Each handover bounds its own duration, so the host waits for as long as one continues.
        if let Effect::Request { .. } | Effect::Close | Effect::Abort | Effect::Settled = effect {
            mode.record_progress(now);
        }
        let reporter = hub.node.reporter();
        let entry = self.entries.get(key);
        let instance = entry.and_then(|entry| entry.instance.as_ref());
        attest_rebalancing(hub.runtime(), &effect, instance);
        match (effect, instance) {
            (Effect::Request { terms }, Some(instance)) => {
                instance.request_handover(hub, terms, child_type.is_passive);
            }
            (Effect::Insist, Some(instance)) => instance.insist(),
            (Effect::Withdraw, Some(instance)) => instance.withdraw(),
            (Effect::Declined, Some(instance)) => {
                instance.set_policy(None);
                self.rebalance_at = self.rebalance_at.min(now + REBALANCE_RETRY);
            }
            (Effect::Close, Some(instance)) => {
                let is_busy = instance.observe().queued > 0;
                let runtime = hub.runtime();
                runtime.sometimes("steadfast.cluster.busy_child_is_closed", is_busy);
                instance.close(Policy::DetachUnlessFull);
            }
            (Effect::Abort, Some(instance)) => instance.close(Policy::Fail),
            (Effect::Kill, Some(instance)) => instance.kill(hub),
            (Effect::QueueMove, _) => self.moves.require(key.clone()),
            (Effect::Write(write), _) => self.writes.write(key.clone(), *write, snapshot),
            (Effect::AwaitSends, _) => mode.record_progress(now),
            (Effect::AwaitRoom, _) => self.due.extend([key.clone()]),
            (Effect::DropMessages { stored }, _) => {
                if let Some(entry) = self.entries.get_mut(key)
                    && let Some(messages) = entry.messages.take()
                    && let Some(packer) = child_type.packer
                {
                    (packer.forget)(messages, stored);
                }
            }
            (Effect::Lose(loss), _) => {
                self.abandoned_states += loss.states * usize::from(mode.is_over());
                hub.node.lose(Concern::Child(key.clone()), loss);
            }
            (Effect::Report(problem), _) => settings.directory.report(key, problem),
            (Effect::Settled, _) => self.moves.settle(key, now),
            (Effect::NotExpected, _) => {
                let revision = snapshot.stored.as_ref().map(|stored| stored.modified);
                let revision = revision.unwrap_or(Revision::NONE);
                settings.directory.attest(key, revision, false);
            }
            (Effect::Restarted, _) => reporter.count_cluster_child(ChildChange::Restarted),
            (Effect::GivenUp, _) => reporter.count_cluster_child(ChildChange::GivenUp),
            // The instance has failed at once, and its exit is the next input.
            (Effect::Start(_), _) | (_, None) => {}
        }
    }

    /// Queues the running children that are placed on another node.
    fn suggest_moves(&mut self) {
        let settings = self.parent.settings;
        let runtime = self.parent.context.runtime();
        let mut has_moves = false;
        for key in self.processes.values() {
            let child_type = &settings.cluster.0.child_types[&key.scope];
            let rate = child_type.rebalance_rate;
            let snapshot = settings.directory.view.lock().snapshot(key);
            let Some(StoredRecord { mut record, .. }) = snapshot.stored.filter(|_| rate > 0) else {
                continue;
            };
            record.end_probation();
            let nodes = snapshot.hosts.choices(&key.scope, &record);
            let node = place(&self.parent, child_type, key, &record, &nodes);
            if node.is_some_and(|node| node != runtime.node()) {
                self.moves.suggest(key.clone(), rate);
                has_moves = true;
            }
        }
        runtime.sometimes("steadfast.cluster.children_are_rebalanced", has_moves);
    }
}

/// Attests whether an instance is being rebalanced, if `effect` can change that.
fn attest_rebalancing(runtime: &AnyRuntime, effect: &Effect, instance: Option<&Instance>) {
    use Effect::{Declined, Insist, Request, Withdraw};
    if let (Request { .. } | Insist | Withdraw | Declined, Some(instance)) = (effect, instance) {
        runtime.attest(|| {
            Evidence::Detail(Detail::Rebalancing {
                process: instance.process(),
                is_requested: matches!(effect, Request { terms } if *terms == Terms::Optional),
            })
        });
    }
}

/// Selects a child's node among `nodes`.
fn place(
    parent: &Parent<'_>,
    child_type: &ChildType,
    key: &Key,
    record: &Record,
    nodes: &[NodeId],
) -> Option<NodeId> {
    if let Some(pinned) = record.extension.pinned.filter(|node| nodes.contains(node)) {
        return Some(pinned);
    }
    if let Some(place) = &child_type.placement
        && !nodes.is_empty()
    {
        let problem = match catch_unwind(AssertUnwindSafe(|| place(&key.name, nodes))) {
            Ok(node) if nodes.contains(&node) => return Some(node),
            Ok(node) => node.to_string(),
            Err(payload) => panic_text(&*payload),
        };
        let failure = parent
            .context
            .node()
            .failure(PlacementFailed(key.clone(), problem))
            .about([Concern::Child(key.clone())]);
        failure.report(Severity::Warning);
    }
    placement::by_hash(key, record, nodes)
}

/// A host that is killed steps no slot again, so it accounts here for what they hold.
impl Drop for Children<'_> {
    fn drop(&mut self) {
        let hub = self.parent.settings.hub();
        for (key, entry) in &self.entries {
            let instance = entry.instance.as_ref();
            let is_unsaved =
                instance.is_some_and(|instance| instance.observe().status.has_change());
            if is_unsaved || entry.slot.holds_state() {
                hub.node.lose(Concern::Child(key.clone()), Loss::STATE);
            }
            instance.inspect(|instance| instance.unpublish(hub));
        }
    }
}

/// Marks the effects of a slot's step, and its state unless that is still the one from `before`.
fn mark_step(runtime: &AnyRuntime, before: &str, slot: &Slot, effects: &[Effect]) {
    if slot.state_name() != before {
        runtime.mark("a cluster child enters", slot.state_name());
    }
    for effect in effects {
        runtime.mark("a cluster host performs", effect);
    }
}
