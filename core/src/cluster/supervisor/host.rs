//! A host under one lease, which brings each child closer to its record.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::{Poll, Waker};
use std::time::Duration;

use super::child::ChildType;
use super::handover::Reason;
use super::instances::{Instance, Instances};
use super::moves::{Moves, WAVE_LEN};
use super::placement;
use super::plan::{self, Conditions, Step, Termination};
use super::record::{HostRecord, Phase, Record, lost_key};
use super::tenure::HostSettings;
use super::unseen::Unseen;
use super::view::{PendingChanges, StoredRecord};
use super::writes::{Writes, Written};
use crate::cluster::deadline::Timer;
use crate::cluster::messaging::Outbox;
use crate::collections::{SortedMap, SortedSet};
use crate::coordination::Session;
use crate::failure::Severity;
use crate::process::{Context, ExitReason, Signal, StopExtension};
use crate::runtime::{BoxFuture, Clock as _, NodeId, Observer as _, Timestamp, panic_text};
use crate::store::{Operation, Reserve, Revision, TransactError, Transaction};
use crate::telemetry::ChildChange;
use crate::types::Key;

/// The time after which a host claims a child that is placed elsewhere but not started.
const PLACEMENT_LIMIT: Duration = Duration::from_secs(3);
/// The delay of a start beyond which the checkers do not expect the child to run.
const EXPECTED_DELAY_MAX: Duration = Duration::from_secs(5);
/// The number of children after which the host yields.
const CHILDREN_PER_TURN: usize = 512;
/// The number of instances that are stopping at which further waves wait.
const STOPPING_MAX: usize = 4 * WAVE_LEN;
/// The time after which children that were too busy to move are tried again.
const REBALANCE_RETRY: Duration = Duration::from_secs(15);
/// The interval at which a host checks its links to the others.
const CONTACT_INTERVAL: Duration = Duration::from_secs(1);
/// The least time without a link after which a host reports another as unreachable.
const UNREACHABLE_MIN: Duration = Duration::from_secs(5);
/// The least time for which a stopping node waits for the store to confirm a handover.
const ABANDON_MIN: Duration = Duration::from_secs(5);
/// The times for which a host that has handed over waits for its view, and retries its writes.
const LAST_VIEW_LIMIT: Duration = Duration::from_millis(500);
const LAST_WRITES_LIMIT: Duration = Duration::from_millis(1_500);

#[derive(Debug, thiserror::Error)]
enum HostError {
    #[error("this node lost its lease and killed its {0} cluster children")]
    LeaseLost(usize),
    #[error("this node hands over its children, because its view of the store is not advancing")]
    Lagging,
    #[error("this node hands over its children, because it cannot reach other nodes")]
    Isolated,
    #[error("{0} cluster children were not handed over, and restart from their stored state")]
    Handover(usize),
    #[error("the placement of {0} panicked or selected an unavailable node: {1}")]
    Placement(Key, String),
    #[error("cannot search for this node's children; any unknown ones move when its lease ends")]
    Search(#[source] TransactError),
}

/// The reason why a host hands over all its children.
pub(super) enum Cause {
    Exit(ExitReason),
    /// The host keeps its lease for further rounds; see `closing.rs`.
    Closing,
    Lagging,
    Suspended,
}

pub(super) struct Host<'a> {
    context: &'a Context,
    settings: &'a HostSettings,
    session: Session,
    /// The record that this host should have.
    record: HostRecord,
    instances: Instances<'a>,
    moves: Moves,
    writes: Writes,
    unseen: Unseen,
    /// Whether the view has reached this host's own key.
    is_visible: bool,
    is_isolated: bool,
    /// Whether the view has fallen behind, even if the host is leaving for another cause.
    is_lagging: bool,
    /// The children to consider now, and those to consider later.
    due: SortedSet<Key>,
    timers: SortedSet<(Timestamp, Key)>,
    timer: Timer,
    /// The time from which a child can be claimed, for a revision of its record.
    delayed: SortedMap<Key, (Revision, Timestamp)>,
    /// The time at which each child that has failed here may restart.
    backoffs: SortedMap<Key, Timestamp>,
    rebalance_at: Timestamp,
    contact_at: Timestamp,
    /// The last time at which each other host had a link to this one.
    contacts: SortedMap<NodeId, Timestamp>,
    /// Whether the last check found other unreachable hosts than those that are published.
    has_contact_change: bool,
    leaving: Option<Cause>,
    /// The time at which a node that is stopping abandons a handover without progress.
    abandon_at: Timestamp,
    /// The time at which it first had no more instances to hand over.
    handed_over_at: Option<Timestamp>,
    /// Whether the node waits for the end of a round; see `closing.rs`.
    is_in_round: bool,
    extension: Option<StopExtension>,
}

impl<'a> Host<'a> {
    /// Runs children until the lease is lost, or they have been handed over for the returned cause.
    /// `lag` completes if the view falls behind.
    pub(super) async fn run(
        context: &'a Context,
        settings: &'a HostSettings,
        session: Session,
        record: HostRecord,
        lag: BoxFuture<'a, ()>,
    ) -> Option<Cause> {
        settings.directory.view.lock().changed = Some(PendingChanges {
            hosts: true,
            ..PendingChanges::default()
        });
        let mut host = Self {
            context,
            settings,
            session: session.clone(),
            record,
            instances: Instances::new(settings),
            moves: Moves::default(),
            writes: Writes::new(settings.directory.store().clone(), session.id()),
            unseen: Unseen::new(session.id()),
            is_visible: false,
            is_isolated: false,
            is_lagging: false,
            due: SortedSet::new(),
            timers: SortedSet::new(),
            timer: Timer::default(),
            delayed: SortedMap::new(),
            backoffs: SortedMap::new(),
            rebalance_at: Timestamp::MAX,
            contact_at: Timestamp::ZERO,
            contacts: SortedMap::new(),
            has_contact_change: false,
            leaving: None,
            abandon_at: Timestamp::MAX,
            handed_over_at: None,
            is_in_round: false,
            extension: None,
        };
        host.serve(lag).await;
        host.end().await
    }

    async fn serve(&mut self, lag: BoxFuture<'a, ()>) {
        let session = self.session.clone();
        let directory = &self.settings.directory;
        let mut suspension = Some(Box::pin(
            directory.close_when_suspended(self.settings.hub()),
        ));
        let mut ended = pin!(session.ended());
        let mut lag = Some(lag);
        poll_fn(|task| {
            if lag
                .take_if(|lag| lag.as_mut().poll(task).is_ready())
                .is_some()
            {
                self.leave(Cause::Lagging);
            }
            let closed = suspension.take_if(|rounds| rounds.as_mut().poll(task).is_ready());
            if closed.is_some() && !directory.is_stopping() {
                self.leave(Cause::Suspended);
            }
            match ended.as_mut().poll(task) {
                Poll::Pending if session.is_alive() => self.poll(task),
                Poll::Pending | Poll::Ready(_) => Poll::Ready(()),
            }
        })
        .await;
    }

    /// Kills the remaining children. Dropping the session revokes the lease, so they must exit first.
    async fn end(mut self) -> Option<Cause> {
        let runtime = self.context.runtime();
        let has_children = self.leaving.is_none() && self.instances.is_any_running();
        runtime.sometimes("steadfast.cluster.host_loses_its_lease", has_children);
        let count = self.instances.by_key.len();
        match (self.instances.kill_all(), &self.leaving) {
            (0, Some(_)) => {}
            (lost, Some(_)) => self.report(HostError::Handover(lost), Severity::Error),
            (_, None) if count == 0 => {}
            (_, None) => self.report(HostError::LeaseLost(count), Severity::Warning),
        }
        while self.instances.is_any_running() {
            match self.context.signal().await {
                Signal::Exit {
                    reason,
                    linked: false,
                    ..
                } => self.leaving = Some(Cause::Exit(reason)),
                signal @ (Signal::ChildExited { .. }
                | Signal::Exit { .. }
                | Signal::Down { .. }) => {
                    self.signal(runtime.now(), signal);
                }
            }
        }
        if matches!(self.leaving, Some(Cause::Suspended))
            && self.settings.hub().outbox.holds_casts()
        {
            let key = lost_key(self.record.node);
            let store = self.settings.directory.store();
            // An earlier mark may name a child whose loss a drain must still return.
            let value = match Box::pin(store.get(&key)).await {
                Ok(earlier) => earlier.map(|mark| mark.value),
                Err(error) => {
                    self.context.node().failure(error).report(Severity::Warning);
                    None
                }
            };
            let mark = Transaction::of([Operation::put(key, value.unwrap_or_else(|| "".into()))]);
            if let Err(error) = Box::pin(store.transact_with_reserve(Reserve::Records, mark)).await
            {
                self.context.node().failure(error).report(Severity::Warning);
            }
        }
        self.leaving
    }

    fn report(&self, error: HostError, severity: Severity) {
        self.context.node().failure(error).report(severity);
    }

    fn poll(&mut self, task: &mut std::task::Context<'_>) -> Poll<()> {
        let context = self.context;
        let runtime = context.runtime();
        let now = runtime.now();
        while let Poll::Ready(signal) = pin!(context.signal()).poll(task) {
            self.signal(now, signal);
        }
        if !self.take_changes(now, task.waker()) {
            return Poll::Ready(());
        }
        self.check_contacts(now);
        self.move_children(now);
        while self.timers.first().is_some_and(|(at, _)| *at <= now)
            && let Some((_, key)) = self.timers.pop_first()
        {
            if let Some(next) = self.instances.enforce(&key, now, self.reason(&key)) {
                self.timers.insert((next, key.clone()));
                self.record_progress(now);
            }
            self.due.insert(key);
        }
        for _ in 0..runtime.threshold("cluster.host.turn", CHILDREN_PER_TURN) {
            if self.can_plan()
                && let Some(key) = self.due.pop_first()
                && !self.release_unseen(&key)
                && self.is_visible
            {
                self.reconcile(now, &key);
            }
        }
        self.writes.flush();
        for (key, written, delay) in self.writes.poll(context.node(), now, task.waker()) {
            self.written(now, &key, written);
            self.timers.extend(delay.map(|delay| (now + delay, key)));
        }
        // A host that can renew its lease but not follow the store cannot restart children.
        let lagging_since = self.writes.lagging_since();
        if lagging_since.is_some_and(|since| now >= since + self.settings.session_ttl) {
            self.leave(Cause::Lagging);
        }
        let search_at = self.start_search(now, lagging_since);
        self.poll_search(task);
        self.complete_round();
        let end_at = if search_at.is_some() {
            self.abandon_at
        } else {
            self.end_at(now).min(self.abandon_at)
        };
        if now >= end_at {
            return Poll::Ready(());
        }
        let next_timer = self.timers.first().map_or(Timestamp::MAX, |(at, _)| *at);
        let deadline = next_timer.min(self.moves.deadline()).min(self.rebalance_at);
        let deadline = deadline.min(self.contact_at).min(end_at);
        let deadline = deadline.min(search_at.unwrap_or(Timestamp::MAX));
        if self.timer.poll(runtime, deadline, task).is_ready()
            || self.can_plan() && !self.due.is_empty()
        {
            task.waker().wake_by_ref();
        }
        Poll::Pending
    }

    /// Starts the search for unseen children if it is due, and otherwise returns its start time.
    fn start_search(
        &mut self,
        now: Timestamp,
        lagging_since: Option<Timestamp>,
    ) -> Option<Timestamp> {
        let search_at = self.unseen.search_at(lagging_since?)?;
        if self.leaving.is_none() || self.is_withdrawn() {
            return None;
        }
        if now < search_at {
            return Some(search_at);
        }
        let store = self.settings.directory.store().clone();
        self.unseen.search(store, self.record.clone());
        None
    }

    fn poll_search(&mut self, task: &mut std::task::Context<'_>) {
        match self.unseen.poll(task) {
            None => {}
            Some(Ok(found)) => {
                let has_unseen = found.iter().any(|key| !self.has_work(key));
                let runtime = self.context.runtime();
                runtime.sometimes("steadfast.cluster.unseen_child_is_found", has_unseen);
                self.due.extend(found);
            }
            Some(Err(error)) => self.report(HostError::Search(error), Severity::Warning),
        }
    }

    /// Releases a child that only the search has shown. Returns `false` if it is no such child.
    fn release_unseen(&mut self, key: &Key) -> bool {
        let Some(found) = self.unseen.revision(key) else {
            return false;
        };
        let view = self.settings.directory.view.lock();
        let seen = view.children.get(key).map(|seen| seen.modified);
        drop(view);
        if seen >= Some(found) || self.has_work(key) {
            self.unseen.forget(key);
            return false;
        }
        self.unseen.release(key, &mut self.writes);
        true
    }

    /// Returns `true` if this host has yet to record a child's exit, or to handle its messages.
    fn has_work(&self, key: &Key) -> bool {
        let instance = self.instances.by_key.get(key);
        instance.is_some_and(|instance| !instance.is_settled)
            || self.can_flush() && self.instances.leftovers.contains_key(key)
    }

    /// Returns the reason why a child hands over.
    fn reason(&self, key: &Key) -> Reason {
        let view = self.settings.directory.view.lock();
        let record = view.children.get(key).map(|stored| &stored.record);
        let is_requested = record
            .is_some_and(|record| record.extension.is_recalled || record.phase == Phase::Stopping);
        match self.leaving {
            Some(Cause::Exit(_) | Cause::Closing | Cause::Suspended) => Reason::Stop,
            None if !is_requested && view.hosts.drained().contains(&self.record.node) => {
                Reason::Drain
            }
            Some(Cause::Lagging) | None => Reason::Other,
        }
    }

    /// Ends the current round if the instances of earlier ones have handed over.
    fn complete_round(&mut self) {
        let round = self.instances.round;
        let mut instances = self.instances.by_key.values();
        if self.is_in_round
            && !self.has_leftovers()
            && instances.all(|instance| instance.round == round || instance.is_settled)
        {
            self.is_in_round = false;
            if let Some(Cause::Closing) = self.leaving {
                self.abandon_at = Timestamp::MAX;
            }
            self.settings.directory.view.lock().closing.completed = round;
            self.settings.directory.changed.notify_all();
        }
    }

    /// Returns `true` if this node runs the child although it is stopping.
    fn is_wanted(&self, key: &Key) -> bool {
        if !matches!(self.leaving, Some(Cause::Closing)) {
            return false;
        }
        if let Some(instance) = self.instances.by_key.get(key) {
            return instance.round == self.instances.round;
        }
        let directory = &self.settings.directory;
        let view = directory.view.lock();
        let modified = view.children.get(key).map(|seen| seen.modified);
        let seen = modified.or(view.revision);
        let is_wanted = view.closing.wanted.contains(key) && !self.unseen.may_release(key, seen);
        drop(view);
        is_wanted && (directory.is_stopping() || Outbox::has_dependents(self.settings.hub(), key))
    }

    fn can_plan(&self) -> bool {
        (self.is_visible || self.unseen.has_children()) && self.writes.has_room()
    }

    /// Returns the time at which a leaving host ends. Until its view shows its own writes, it may
    /// own children that it does not know, and other nodes would count them as lost.
    fn end_at(&mut self, now: Timestamp) -> Timestamp {
        if matches!(self.leaving, None | Some(Cause::Closing)) || !self.has_handed_over() {
            return Timestamp::MAX;
        }
        let since = *self.handed_over_at.get_or_insert(now);
        if self.is_lagging && (self.unseen.has_searched() || self.is_withdrawn()) {
            now
        } else if !self.writes.are_all_seen() {
            since + LAST_VIEW_LIMIT
        } else if self.is_vacant() {
            now
        } else {
            since + LAST_WRITES_LIMIT
        }
    }

    /// Returns `true` if the view shows that this host accepts no child.
    fn is_withdrawn(&self) -> bool {
        let view = self.settings.directory.view.lock();
        let record = view.hosts.record(self.session.id());
        record.map_or(self.is_visible, |record| record.child_types.is_empty())
    }

    /// Returns `true` if the view shows that this host accepts no child, and owns none.
    fn is_vacant(&self) -> bool {
        if !self.is_withdrawn() {
            return false;
        }
        let own = self.session.id();
        let view = self.settings.directory.view.lock();
        let mut children = view.children.values();
        children.all(|child| child.record.owner != Some(own))
    }

    fn has_handed_over(&self) -> bool {
        let is_idle = self.due.is_empty() && self.writes.is_idle() || !self.is_visible;
        let mut instances = self.instances.by_key.values();
        is_idle
            && !self.unseen.is_pending()
            && !self.has_leftovers()
            && !self.instances.is_any_running()
            && instances.all(|instance| instance.is_settled)
    }

    /// Returns `true` if the messages of a failed instance wait for the next one on this host.
    fn has_leftovers(&self) -> bool {
        self.can_flush() && !self.instances.leftovers.is_empty()
    }

    /// Returns `true` if this host can expect to see the restart of a failed instance in its view.
    const fn can_flush(&self) -> bool {
        !self.is_lagging
    }

    fn signal(&mut self, now: Timestamp, signal: Signal) {
        match signal {
            Signal::ChildExited { process, reason } => {
                if let Some(key) = self.instances.exited(process, reason, now) {
                    self.moves.forget(&key);
                    self.due.insert(key);
                }
            }
            Signal::Exit {
                reason,
                linked: false,
                ..
            } if !matches!(self.leaving, Some(Cause::Exit(_))) => {
                self.extension = Some(self.context.node().stopping().extend());
                self.leave(Cause::Exit(reason));
                self.record_progress(now);
            }
            Signal::Exit { .. } | Signal::Down { .. } => {}
        }
    }

    /// Begins to hand over all children. A lag replaces no other cause, and none replaces an exit.
    fn leave(&mut self, cause: Cause) {
        self.is_lagging |= matches!(cause, Cause::Lagging);
        if self.leaving.is_none() {
            if let Cause::Lagging = cause {
                self.report(HostError::Lagging, Severity::Warning);
            }
            // Without this, other hosts wait for `PLACEMENT_LIMIT`.
            self.record.child_types.clear();
            self.writes.send(self.record.publish(self.session.id()));
            self.moves.cancel_optional();
        } else if matches!(cause, Cause::Lagging) || matches!(self.leaving, Some(Cause::Exit(_))) {
            return;
        }
        self.due.extend(self.instances.by_key.keys().cloned());
        self.due.extend(self.backoffs.keys().cloned());
        self.leaving = Some(cause);
    }

    /// Postpones the end of the handover of a node that is stopping.
    fn record_progress(&mut self, now: Timestamp) {
        if self.is_in_round || matches!(self.leaving, Some(Cause::Exit(_))) {
            self.abandon_at = now + self.settings.stop_limit.max(ABANDON_MIN);
        }
    }

    /// Applies the result of a write, so that a handover does not depend on the view.
    fn written(&mut self, now: Timestamp, key: &Key, written: Written) {
        let own = self.session.id();
        self.unseen.written(key, &written);
        let Some(instance) = self.instances.by_key.get_mut(key) else {
            return;
        };
        let was_settled = instance.is_settled;
        match written {
            Written::Conflict(Some(found))
                if found.record.owner == Some(own) && found.start() == instance.start =>
            {
                instance.found = Some(Box::new(found));
            }
            // This host has lost its lease, and counts the state as lost once it sees that.
            Written::Conflict(Some(found)) if found.record.extension.lost.contains(&own) => {}
            Written::Confirmed { settles: true } | Written::Conflict(_) => {
                instance.is_settled = instance.termination.is_some();
            }
            Written::Confirmed { settles: false } if instance.termination.is_some() => {
                self.due.insert(key.clone());
            }
            Written::Confirmed { settles: false } | Written::Failed => {}
        }
        if instance.is_settled && !was_settled {
            self.moves.record_progress(now);
            self.record_progress(now);
        }
    }

    /// Takes the changes of the view. Returns `false` if this host's key has been deleted.
    fn take_changes(&mut self, now: Timestamp, task: &Waker) -> bool {
        let directory = &self.settings.directory;
        let mut view = directory.view.lock();
        self.writes.seen = view.revision.unwrap_or(Revision::NONE);
        let next = PendingChanges {
            waker: Some(task.clone()),
            ..PendingChanges::default()
        };
        let changed = view.changed.replace(next).unwrap_or_default();
        self.due.extend(changed.children);
        if self.instances.round != view.closing.round {
            self.instances.round = view.closing.round;
            self.is_in_round = true;
            self.leave(Cause::Closing);
            self.record_progress(now);
        }
        if !view.hosts.is_alive(self.session.id()) {
            return !self.is_visible;
        }
        if changed.hosts {
            self.is_visible = true;
            self.due.extend(view.children.keys().cloned());
            let child_types = directory.child_types.values();
            self.due
                .extend(child_types.filter_map(ChildType::singleton_key));
            // Further changes often follow, and a node that has just started may stop again.
            self.moves.cancel_optional();
            self.rebalance_at = now + self.settings.session_ttl / 2;
        }
        let is_isolated = view.hosts.is_isolated(self.record.node);
        drop(view);
        if !std::mem::replace(&mut self.is_isolated, is_isolated) && is_isolated {
            self.report(HostError::Isolated, Severity::Warning);
        }
        true
    }

    /// Keeps links to the other hosts, and publishes those that it cannot reach.
    fn check_contacts(&mut self, now: Timestamp) {
        if now < self.contact_at {
            return;
        }
        self.contact_at = now + CONTACT_INTERVAL;
        let view = self.settings.directory.view.lock();
        let others = Vec::from_iter(view.hosts.nodes().filter(|node| *node != self.record.node));
        let published = view.hosts.record(self.session.id()).cloned();
        drop(view);
        let before = std::mem::take(&mut self.contacts);
        for node in others {
            let last = before.get(&node).copied();
            let is_linked = self.settings.hub().contact(node);
            self.contacts
                .insert(node, if is_linked { now } else { last.unwrap_or(now) });
        }
        let limit = self.settings.session_ttl.max(UNREACHABLE_MIN);
        let unreachable = self
            .contacts
            .iter()
            .filter(|(_, last)| now >= **last + limit);
        let unreachable = unreachable.map(|(node, _)| *node).collect();
        // A partition ends several links, but not at the same instant. Publishing only the first
        // could isolate the host at its other end, so a change waits for the next check.
        if std::mem::take(&mut self.has_contact_change) {
            self.record.extension.unreachable = unreachable;
        } else {
            self.has_contact_change = self.record.extension.unreachable != unreachable;
        }
        if published.is_some_and(|published| published != self.record) && self.writes.has_room() {
            self.writes.send(self.record.publish(self.session.id()));
        }
    }

    /// Stops the children whose turn to move has come.
    fn move_children(&mut self, now: Timestamp) {
        if std::mem::take(&mut self.instances.has_declined) {
            self.rebalance_at = self.rebalance_at.min(now + REBALANCE_RETRY);
        }
        if now >= self.rebalance_at {
            self.rebalance_at = Timestamp::MAX;
            self.moves.cancel_optional();
            self.suggest_moves();
        }
        let wave_len = self
            .context
            .runtime()
            .threshold("cluster.host.wave", WAVE_LEN);
        let is_backlogged = self.writes.is_congested() || self.instances.stopping >= STOPPING_MAX;
        for (key, is_optional) in self.moves.take(now, wave_len, is_backlogged) {
            self.stop(now, key, is_optional);
        }
    }

    fn stop(&mut self, now: Timestamp, key: Key, is_optional: bool) {
        if let Some(next) = self.instances.stop(&key, is_optional, now) {
            self.timers.insert((next, key));
            self.record_progress(now);
        }
    }

    /// Queues the running children that are placed on another node.
    fn suggest_moves(&mut self) {
        let directory = &self.settings.directory;
        let mut suggested = Vec::new();
        for key in self.instances.by_key.keys() {
            let child_type = &directory.child_types[&key.scope];
            let view = directory.view.lock();
            let Some(stored) = view
                .children
                .get(key)
                .filter(|_| child_type.rebalance_rate > 0)
            else {
                continue;
            };
            let mut record = stored.record.clone();
            let candidates = view.hosts.candidates(&key.scope, &record.extension.refused);
            drop(view);
            record.end_probation();
            let node = self.place(child_type, key, &record, &candidates);
            if node.is_some_and(|node| node != self.record.node) {
                suggested.push((key.clone(), child_type.rebalance_rate));
            }
        }
        let runtime = self.context.runtime();
        runtime.sometimes(
            "steadfast.cluster.children_are_rebalanced",
            !suggested.is_empty(),
        );
        for (key, per_second) in suggested {
            self.moves.suggest(key, per_second);
        }
    }

    /// Brings one child closer to its record.
    fn reconcile(&mut self, now: Timestamp, key: &Key) {
        let directory = &*self.settings.directory;
        let Some(child_type) = directory.child_types.get(&key.scope) else {
            return;
        };
        let mut stored = directory.view.lock().children.get(key).cloned();
        let owned = stored
            .as_ref()
            .filter(|child| child.record.owner == Some(self.session.id()));
        if owned.is_none() {
            self.backoffs.remove(key);
            self.instances.leftovers.remove(key);
        }
        if !self.retire(now, key, owned) {
            return;
        }
        let instance = self.instances.by_key.get(key);
        if let Some(found) = instance.and_then(|instance| instance.found.as_deref())
            && stored
                .as_ref()
                .is_some_and(|stored| stored.modified < found.modified)
        {
            stored = Some(found.clone());
        }
        let revision = stored
            .as_ref()
            .map_or(Revision::NONE, |child| child.modified);
        let can_wait = self.leaving.is_none() || instance.is_none();
        if self.writes.is_pending(key, revision, can_wait) {
            return;
        }
        let delayed = self.delayed.remove(key).filter(|(of, _)| *of == revision);
        let Some(stored) = &stored else {
            return self.create(child_type, key);
        };
        let (step, candidates) = self.decide(now, child_type, key, &stored.record);
        if let Step::Put(_) | Step::Delete = step {
            self.mark_loss(key, &candidates);
        }
        match step {
            // An actor that is slow to start becomes stable later.
            Step::Wait if stored.record.is_on_probation() && self.has_lasted(now, key) => {
                let period = child_type.policy.period.max(CONTACT_INTERVAL);
                self.timers.insert((now + period, key.clone()));
            }
            Step::Wait => {}
            Step::Start => self.start(now, child_type, key, stored),
            Step::Flush => self.flush(now, child_type, key, stored),
            Step::Stop => self.stop(now, key.clone(), false),
            Step::Move => self.moves.require(key.clone()),
            Step::Put(record) => self.put(now, child_type, (key, revision), &record),
            Step::Claim(record) => {
                let delay = child_type.policy.claim_delay(key, &stored.record, &record);
                let claim_at = delayed.map_or(now + delay, |(_, at)| at);
                self.delayed.insert(key.clone(), (revision, claim_at));
                if delay > EXPECTED_DELAY_MAX || candidates.is_empty() {
                    directory.attest(key, revision, false);
                }
                self.claim(
                    now,
                    child_type,
                    (key, revision),
                    &record,
                    (claim_at, &candidates),
                );
            }
            Step::Delete => {
                directory.attest(key, revision, false);
                self.writes.write(key, revision, None, true);
            }
        }
    }

    /// Returns `true` if an instance has been running for its restart period.
    fn has_lasted(&self, now: Timestamp, key: &Key) -> bool {
        let instance = self.instances.by_key.get(key);
        instance.is_some_and(|instance| instance.termination.is_none() && now >= instance.stable_at)
    }

    /// Lets the node that has requested a drain or a suspension know if a child has lost work.
    fn mark_loss(&mut self, key: &Key, candidates: &[NodeId]) {
        let instance = self.instances.by_key.get(key);
        let leftover = self.instances.leftovers.get(key);
        if instance.is_some_and(|instance| instance.has_lost_work)
            || leftover.is_some_and(|(_, leftover)| leftover.has_sends)
        {
            let view = self.settings.directory.view.lock();
            if view.is_suspended && !self.settings.directory.is_stopping()
                || view.hosts.drained().contains(&self.record.node)
                    && !candidates.contains(&self.record.node)
            {
                self.writes.mark_loss(self.record.node, key);
            }
        }
    }

    /// Returns the next step for a child, and the nodes that should run it.
    fn decide(
        &self,
        now: Timestamp,
        child_type: &ChildType,
        key: &Key,
        record: &Record,
    ) -> (Step, Vec<NodeId>) {
        let refused = &record.extension.refused;
        let is_wanted = self.is_wanted(key) && !refused.contains(&self.session.id());
        let view = self.settings.directory.view.lock();
        let mut candidates = view.hosts.candidates(&key.scope, refused);
        if is_wanted && candidates.is_empty() {
            candidates.push(self.record.node);
        }
        let instance = self.instances.by_key.get(key);
        let conditions = Conditions {
            own: self.session.id(),
            hosts: &view.hosts,
            children: view.children.len(),
            policy: &child_type.policy,
            is_leaving: self.leaving.is_some() && !is_wanted,
            is_misplaced: !candidates.is_empty() && !candidates.contains(&self.record.node),
            is_on_demand: child_type.state_type.is_none(),
            is_started: instance.is_some(),
            run: instance.map(Instance::run).unwrap_or_default(),
            has_leftover: self.can_flush() && self.instances.leftovers.contains_key(key),
            candidates: &candidates,
            is_stable: instance
                .is_some_and(|instance| now >= instance.stable_at && instance.run().has_run),
            termination: instance.and_then(|instance| instance.termination.as_ref()),
        };
        (plan::step(record, &conditions), candidates)
    }

    /// Kills an instance that the record no longer refers to, and forgets it once it has exited.
    /// Returns `false` while it waits for that exit, or for the view to show it.
    fn retire(&mut self, now: Timestamp, key: &Key, owned: Option<&StoredRecord>) -> bool {
        let Some(instance) = self.instances.by_key.get(key) else {
            return true;
        };
        if owned.is_some_and(|stored| stored.start() == instance.start) {
            return !instance.is_settled;
        }
        if instance.termination.is_none() {
            self.instances.kill(key);
            return false;
        }
        self.instances.by_key.remove(key);
        self.moves.record_progress(now);
        self.record_progress(now);
        true
    }

    /// Creates the record of a singleton, or of an actor that only this stopping node can run.
    fn create(&mut self, child_type: &ChildType, key: &Key) {
        if child_type.state_type.is_none() && self.is_wanted(key) {
            let record = Record::new(Vec::new().into());
            self.writes.write(key, Revision::NONE, Some(&record), false);
        } else if let Some(Ok(state)) = &child_type.singleton
            && key.name == key.scope
            && self.leaving.is_none()
        {
            let record = Record::new(state.clone());
            self.writes.write(key, Revision::NONE, Some(&record), false);
        }
    }

    fn start(&mut self, now: Timestamp, child_type: &ChildType, key: &Key, stored: &StoredRecord) {
        if let Some(start_at) = self.backoffs.get(key).filter(|at| now < **at) {
            if start_at.since(now) > EXPECTED_DELAY_MAX {
                self.settings.directory.attest(key, stored.modified, false);
            }
            self.timers.insert((*start_at, key.clone()));
            return;
        }
        if self.backoffs.remove(key).is_some() || stored.record.extension.retries > 0 {
            let reporter = self.context.node().reporter();
            reporter.count_cluster_child(ChildChange::Restarted);
        }
        if self.instances.round > 0 {
            let closing = &mut self.settings.directory.view.lock().closing;
            closing.wanted.remove(key);
            closing.has_restarted = true;
        }
        let parent = (self.context, &self.session);
        self.instances.start(parent, child_type, (key, stored), now);
        self.due.insert(key.clone());
        if stored.record.is_on_probation() {
            self.timers
                .insert((now + child_type.policy.period, key.clone()));
        }
    }

    /// Starts an instance that handles the messages of the failed one, and then hands over.
    fn flush(&mut self, now: Timestamp, child_type: &ChildType, key: &Key, stored: &StoredRecord) {
        if self.leaving.is_some() || stored.record.extension.is_recalled {
            self.backoffs.remove(key);
        }
        self.start(now, child_type, key, stored);
        self.stop(now, key.clone(), false);
        self.instances.close(key);
    }

    /// Writes a record that this host owns.
    fn put(
        &mut self,
        now: Timestamp,
        child_type: &ChildType,
        (key, revision): (&Key, Revision),
        record: &Record,
    ) {
        let instance = self.instances.by_key.get(key);
        let termination = instance.and_then(|instance| instance.termination.as_ref());
        if let Some(Termination::Failed(_)) = termination
            && !self.backoffs.contains_key(key)
        {
            let run = instance.map(Instance::run).unwrap_or_default();
            let delay = child_type.policy.delay_after(run, key, record);
            self.backoffs.insert(key.clone(), now + delay);
            if let Phase::GivenUp(_) = record.phase {
                let reporter = self.context.node().reporter();
                reporter.count_cluster_child(ChildChange::GivenUp);
            }
        }
        self.writes
            .write(key, revision, Some(record), termination.is_some());
    }

    /// Claims an unowned child if it is placed here, or has waited too long for its node.
    fn claim(
        &mut self,
        now: Timestamp,
        child_type: &ChildType,
        (key, revision): (&Key, Revision),
        record: &Record,
        (claim_at, candidates): (Timestamp, &[NodeId]),
    ) {
        if !candidates.contains(&self.record.node) {
            return;
        }
        let is_placed_here =
            self.place(child_type, key, record, candidates) == Some(self.record.node);
        let claim_at = if is_placed_here {
            claim_at
        } else {
            claim_at + PLACEMENT_LIMIT
        };
        if now < claim_at {
            self.timers.insert((claim_at, key.clone()));
            return;
        }
        let runtime = self.context.runtime();
        runtime.sometimes("steadfast.cluster.placement_is_overridden", !is_placed_here);
        runtime.sometimes(
            "steadfast.cluster.child_is_a_suspect",
            record.extension.lost.len() > 1,
        );
        self.writes.write(key, revision, Some(record), false);
    }

    fn place(
        &self,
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
            let error = HostError::Placement(key.clone(), problem);
            self.report(error, Severity::Warning);
        }
        let view = self.settings.directory.view.lock();
        placement::by_hash(key, record, &view.hosts.preferred(nodes, record))
    }
}
