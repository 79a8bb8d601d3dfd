//! The process that runs this node's share of the cluster's children.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use super::child::ChildType;
use super::directory::{Directory, PendingChanges, RETRY_DELAY, StoredRecord};
use super::instances::Instances;
use super::plan::{self, Conditions, Step};
use super::record::{self, HostRecord, Phase, Record};
use super::writes::Writes;
use crate::cluster::deadline::Timer;
use crate::cluster::messaging::Hub;
use crate::coordination::{Session, SessionOptions};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, ExitReason, Signal};
use crate::runtime::audit::{ClusterEvidence, FailureEvidence};
use crate::runtime::{Clock as _, Identity as _, NodeId, Observer as _, Timestamp, panic_text};
use crate::store::{LeaseId, Operation, Revision, Transaction};
use crate::sync::{Either, either};
use crate::types::Key;

/// The time after which a host claims a child that is placed elsewhere but not started.
const PLACEMENT_LIMIT: Duration = Duration::from_secs(3);
/// The number of children after which the host yields.
const CHILDREN_PER_TURN: usize = 512;
/// Children are handed over in waves, so that none waits for all the others.
const WAVE_INTERVAL: Duration = Duration::from_millis(20);
const WAVE_LEN_MIN: usize = 127;
const WAVES_MAX: usize = 50;

pub(crate) struct HostSettings {
    pub(crate) hub: Arc<Hub>,
    pub(crate) directory: Arc<Directory>,
    pub(crate) session_ttl: Duration,
    /// The time within which a child must return its state.
    pub(crate) handover_limit: Duration,
}

#[derive(Debug, thiserror::Error)]
enum HostError {
    #[error("cannot obtain a lease for cluster children; retrying")]
    Join(#[source] Box<dyn Error + Send + Sync>),
    #[error("this node lost its lease and killed its {0} cluster children")]
    LeaseLost(usize),
    #[error("this node gives up its lease, because its view of the store is not advancing")]
    Lagging,
    #[error("{0} cluster children were not handed over, and restart from their stored state")]
    Handover(usize),
    #[error("the placement of {0} panicked or selected an unavailable node: {1}")]
    Placement(Key, String),
}

/// The body of the process, which must trap exits.
pub(crate) async fn run_host(context: Context, settings: Arc<HostSettings>) -> ExitReason {
    let directory = &settings.directory;
    let reports = FailureEvidence::ReportsChildren(context.id());
    context.runtime().attest_failure(reports);
    for child_type in directory.child_types.keys() {
        settings.hub.attest(|_| ClusterEvidence::Hosts {
            process: context.id(),
            child_type: child_type.clone(),
            session_ttl: settings.session_ttl,
        });
    }
    let types = directory.child_types.values();
    let mut revivable = types.filter_map(ChildType::singleton_key).collect();
    loop {
        let session = match either(context.exit_requested(), join(&settings)).await {
            Either::Left(reason) => return reason,
            Either::Right(session) => session,
        };
        if let Some(reason) = Host::run(&context, &settings, session, &mut revivable).await {
            return reason;
        }
    }
}

/// Returns the operation that offers this node for children of the given types.
fn publish_host(settings: &HostSettings, lease: LeaseId, child_types: Vec<Label>) -> Operation {
    let node = settings.hub.runtime().node();
    let value = record::encode(&HostRecord { node, child_types });
    Operation::put_leased(record::host_key(lease), value, lease)
}

/// Opens a session and publishes this node as a host, retrying until both succeed.
async fn join(settings: &HostSettings) -> Session {
    let (directory, mut is_reported) = (&settings.directory, false);
    loop {
        let attempt = async {
            let options = SessionOptions::ttl(settings.session_ttl);
            let session = directory.coordinator.session(options).await?;
            let child_types = directory.child_types.keys().cloned().collect();
            let put = Transaction::of([publish_host(settings, session.id(), child_types)]);
            directory.store().transact(put).await?;
            Ok(session)
        };
        match attempt.await {
            Ok(session) => return session,
            Err(_) if is_reported => {}
            Err(error) => {
                let failure = settings.hub.node.failure(HostError::Join(error));
                failure.report(Severity::Warning);
                is_reported = true;
            }
        }
        settings.hub.runtime().sleep(RETRY_DELAY).await;
    }
}

/// A graceful shutdown in progress.
struct Leaving {
    reason: ExitReason,
    /// The children that have yet to be stopped.
    remaining: Vec<Key>,
    wave_len: usize,
    wave_at: Timestamp,
    kill_at: Timestamp,
    /// The time at which the host stops waiting for the store.
    end_at: Timestamp,
}

/// The state of the host under one lease.
struct Host<'a> {
    context: &'a Context,
    settings: &'a HostSettings,
    session: Session,
    /// The singletons that this node, having just started, may restart after a give-up.
    revivable: &'a mut BTreeSet<Key>,
    instances: Instances,
    writes: Writes,
    /// Whether the view has reached this host's own key.
    is_visible: bool,
    /// The available nodes for each child type.
    nodes: BTreeMap<Label, Vec<NodeId>>,
    /// The children to consider now, and those to consider later.
    due: BTreeSet<Key>,
    timers: BTreeSet<(Timestamp, Key)>,
    timer: Timer,
    /// The time at which this host claims each child that is placed elsewhere.
    deferred: BTreeMap<Key, Timestamp>,
    /// The suspects that this host owns or is claiming. See [`plan::isolation`].
    suspects: BTreeMap<Key, usize>,
    /// The suspects that wait until there are fewer.
    blocked: BTreeSet<Key>,
    leaving: Option<Leaving>,
}

impl<'a> Host<'a> {
    /// Runs children until the lease is lost, or until an exit request, which it returns.
    async fn run(
        context: &'a Context,
        settings: &'a HostSettings,
        session: Session,
        revivable: &'a mut BTreeSet<Key>,
    ) -> Option<ExitReason> {
        settings.directory.view.lock().changed = Some(PendingChanges {
            hosts: true,
            ..PendingChanges::default()
        });
        let mut host = Self {
            context,
            settings,
            session: session.clone(),
            revivable,
            instances: Instances::new(settings.hub.clone()),
            writes: Writes::new(settings.directory.store().clone(), session.id()),
            is_visible: false,
            nodes: BTreeMap::new(),
            due: BTreeSet::new(),
            timers: BTreeSet::new(),
            timer: Timer::default(),
            deferred: BTreeMap::new(),
            suspects: BTreeMap::new(),
            blocked: BTreeSet::new(),
            leaving: None,
        };
        let mut ended = pin!(session.ended());
        poll_fn(|task| match ended.as_mut().poll(task) {
            Poll::Pending if session.is_alive() => host.poll(task),
            Poll::Pending | Poll::Ready(_) => Poll::Ready(()),
        })
        .await;
        settings.directory.view.lock().changed = None;
        let has_children = host.leaving.is_none() && host.instances.is_any_running();
        context
            .runtime()
            .sometimes("steadfast.cluster.host_loses_its_lease", has_children);
        match (host.instances.kill_all(), &host.leaving) {
            (0, _) => {}
            (count, Some(_)) => host.report(HostError::Handover(count), Severity::Error),
            (count, None) => host.report(HostError::LeaseLost(count), Severity::Warning),
        }
        // Dropping the session revokes the lease, so the children must exit first.
        while host.instances.is_any_running() {
            let signal = context.signal().await;
            host.signal(context.runtime().now(), signal);
        }
        host.leaving.map(|leaving| leaving.reason)
    }

    fn report(&self, error: HostError, severity: Severity) {
        self.context.node().failure(error).report(severity);
    }

    fn poll(&mut self, task: &mut std::task::Context<'_>) -> Poll<()> {
        let (context, now) = (self.context, self.context.runtime().now());
        while let Poll::Ready(signal) = pin!(context.signal()).poll(task) {
            self.signal(now, signal);
        }
        if !self.take_changes(task.waker()) {
            return Poll::Ready(());
        }
        self.stop_next_wave(now);
        while self.timers.first().is_some_and(|(at, _)| *at <= now) {
            self.due.extend(self.timers.pop_first().map(|(_, key)| key));
        }
        let suspects = self.suspects.len();
        let runtime = context.runtime();
        for _ in 0..runtime.threshold("cluster.host.turn", CHILDREN_PER_TURN) {
            if self.can_plan()
                && let Some(key) = self.due.pop_first()
            {
                self.reconcile(now, &key);
            }
        }
        if self.suspects.len() < suspects {
            self.due.append(&mut self.blocked);
        }
        self.writes.flush();
        for (key, delay) in self.writes.poll(context.node(), now, task.waker()) {
            self.timers.insert((now + delay, key));
        }
        let mut deadline = self.timers.first().map_or(Timestamp::MAX, |(at, _)| *at);
        // A host that can renew its lease but not follow the store cannot restart children.
        let seen = self.settings.directory.view.lock().revision;
        if let Some(since) = self.writes.lagging_since(seen) {
            deadline = deadline.min(since + self.settings.session_ttl);
            if now >= since + self.settings.session_ttl {
                self.report(HostError::Lagging, Severity::Warning);
                return Poll::Ready(());
            }
        }
        if let Some(leaving) = &self.leaving {
            let is_settled = self.due.is_empty() && self.writes.is_idle() || !self.is_visible;
            if now >= leaving.end_at || is_settled && self.instances.by_key.is_empty() {
                return Poll::Ready(());
            }
            deadline = deadline.min(leaving.end_at).min(leaving.wave_at);
        }
        if self
            .timer
            .poll(context.runtime(), deadline, task)
            .is_ready()
            || self.can_plan() && !self.due.is_empty()
        {
            task.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn can_plan(&self) -> bool {
        self.is_visible && self.writes.has_room()
    }

    fn signal(&mut self, now: Timestamp, signal: Signal) {
        match signal {
            Signal::ChildExited { process, reason } => {
                self.due.extend(self.instances.exited(process, reason, now));
            }
            Signal::Exit {
                reason,
                linked: false,
                ..
            } if self.leaving.is_none() => {
                let remaining: Vec<_> = self.instances.by_key.keys().cloned().collect();
                let limit = self.settings.handover_limit;
                let runtime = self.context.runtime();
                let wave_len_min = runtime.threshold("cluster.host.wave", WAVE_LEN_MIN);
                self.leaving = Some(Leaving {
                    reason,
                    wave_len: remaining.len().div_ceil(WAVES_MAX).max(wave_len_min),
                    remaining,
                    wave_at: now,
                    kill_at: now + limit,
                    end_at: now + limit + limit / 2,
                });
                // Without this, other hosts wait for `PLACEMENT_LIMIT`.
                let withdrawal = publish_host(self.settings, self.session.id(), Vec::new());
                self.writes.send(withdrawal);
            }
            Signal::Exit { .. } | Signal::Down { .. } => {}
        }
    }

    fn stop_next_wave(&mut self, now: Timestamp) {
        let Some(leaving) = self.leaving.as_mut().filter(|it| now >= it.wave_at) else {
            return;
        };
        let kept = leaving.remaining.len().saturating_sub(leaving.wave_len);
        for key in leaving.remaining.split_off(kept) {
            self.instances.stop(&key, leaving.kill_at);
            self.timers.insert((leaving.kill_at, key));
        }
        leaving.wave_at = match kept {
            0 => Timestamp::MAX,
            _ => now + WAVE_INTERVAL.min(self.settings.handover_limit / 2 / WAVES_MAX as u32),
        };
    }

    /// Takes the changes of the view. Returns `false` if this host's key has been deleted.
    fn take_changes(&mut self, task: &Waker) -> bool {
        let directory = &self.settings.directory;
        let mut view = directory.view.lock();
        self.writes.seen = view.revision.unwrap_or(Revision::NONE);
        let next = PendingChanges {
            waker: Some(task.clone()),
            ..PendingChanges::default()
        };
        let changed = view.changed.replace(next).unwrap_or_default();
        self.due.extend(changed.children);
        if !changed.hosts {
            return true;
        }
        if !view.hosts.contains_key(&self.session.id()) {
            return !self.is_visible;
        }
        self.is_visible = true;
        self.due.extend(view.children.keys().cloned());
        for (name, child_type) in &directory.child_types {
            let hosts = view.hosts.values().flatten();
            let hosts = hosts.filter(|host| host.child_types.contains(name));
            let nodes: BTreeSet<_> = hosts.map(|host| host.node).collect();
            self.nodes.insert(name.clone(), Vec::from_iter(nodes));
            self.due.extend(child_type.singleton_key());
        }
        true
    }

    /// Brings one child closer to its record.
    fn reconcile(&mut self, now: Timestamp, key: &Key) {
        let (directory, own) = (&*self.settings.directory, self.session.id());
        let Some(child_type) = directory.child_types.get(&key.scope) else {
            return;
        };
        let view = directory.view.lock();
        let stored = view.children.get(key).cloned();
        let owner = stored.as_ref().and_then(|it| it.record.owner);
        let is_owner_alive = owner.is_some_and(|owner| view.hosts.contains_key(&owner));
        drop(view);
        let owned = stored.as_ref().filter(|_| owner == Some(own));
        let revision = stored.as_ref().map_or(Revision::NONE, |it| it.modified);
        if !self.retire(now, key, owned) || self.writes.is_pending(key, revision) {
            return;
        }
        let intensity = child_type.limit.intensity;
        match owned.and_then(|it| plan::isolation(&it.record, intensity)) {
            Some(group) => self.suspects.insert(key.clone(), group),
            None => self.suspects.remove(key),
        };
        let deferred = self.deferred.remove(key);
        if let Some(record) = self.new_singleton(child_type, key, stored.as_ref()) {
            return self.writes.write(key, revision, Some(&record));
        }
        let Some(stored) = &stored else { return };
        let instance = self.instances.by_key.get(key);
        let conditions = Conditions {
            own,
            is_owner_alive,
            is_leaving: self.leaving.is_some(),
            intensity,
            is_started: instance.is_some(),
            is_stable: instance.is_some_and(|it| now >= it.stable_at),
            termination: instance.and_then(|it| it.termination.as_ref()),
        };
        match plan::step(&stored.record, &conditions) {
            Step::Wait => {}
            Step::Start => {
                let parent = (self.context, &self.session);
                self.instances.start(parent, child_type, (key, stored), now);
                self.due.insert(key.clone());
                if stored.record.restarts > 0 {
                    let stable_at = now + child_type.limit.period;
                    self.timers.insert((stable_at, key.clone()));
                }
            }
            Step::Stop => {
                let kill_at = now + self.settings.handover_limit;
                if instance.is_some_and(|it| it.kill_at.is_none()) {
                    self.timers.insert((kill_at, key.clone()));
                }
                self.instances.stop(key, kill_at);
            }
            Step::Put(record) => self.writes.write(key, revision, Some(&record)),
            Step::Claim(record) => self.claim(now, child_type, (key, revision), &record, deferred),
            Step::Delete => {
                directory.attest(key, revision, false);
                self.writes.write(key, revision, None);
            }
        }
    }

    /// Kills an instance that is overdue or that the record no longer refers to, and
    /// forgets it once it has exited. Returns `false` while it waits for that exit.
    fn retire(&mut self, now: Timestamp, key: &Key, owned: Option<&StoredRecord>) -> bool {
        let Some(instance) = self.instances.by_key.get(key) else {
            return true;
        };
        let is_current = owned.is_some_and(|it| (it.created, it.record.starts) == instance.start);
        if instance.termination.is_some() {
            if !is_current {
                self.instances.by_key.remove(key);
            }
        } else if !is_current || instance.kill_at.is_some_and(|at| now >= at) {
            self.instances.kill(key);
            return false;
        }
        true
    }

    /// Returns the record of a singleton that does not exist, or that is restarted because
    /// this node has just started. One that crashes its nodes is not restarted.
    fn new_singleton(
        &mut self,
        child_type: &ChildType,
        key: &Key,
        stored: Option<&StoredRecord>,
    ) -> Option<Record> {
        let state = child_type.singleton.as_ref()?.as_ref().ok()?;
        if key.name != key.scope || self.leaving.is_some() {
            return None;
        }
        let Some(StoredRecord { record, .. }) = stored else {
            return Some(Record::new(state.clone()));
        };
        let has_failed = matches!(record.phase, Phase::GivenUp(_)) && !record.lost_node;
        // The write may fail, so the singleton stays revivable until the view shows the restart.
        if !has_failed {
            self.revivable.remove(key);
        }
        self.revivable
            .contains(key)
            .then(|| Record::new(record.state.clone()))
    }

    /// Claims an unowned child if it is placed here, or has waited too long for its node.
    fn claim(
        &mut self,
        now: Timestamp,
        child_type: &ChildType,
        (key, revision): (&Key, Revision),
        record: &Record,
        deferred: Option<Timestamp>,
    ) {
        let claim_at = deferred.unwrap_or(now + PLACEMENT_LIMIT);
        if deferred.is_none() {
            self.timers.insert((claim_at, key.clone()));
        }
        self.deferred.insert(key.clone(), claim_at);
        if now < claim_at && self.place(child_type, key) != Some(self.context.id().node) {
            return;
        }
        let group = plan::isolation(record, child_type.limit.intensity);
        let runtime = self.context.runtime();
        runtime.sometimes("steadfast.cluster.placement_is_overridden", now >= claim_at);
        runtime.sometimes("steadfast.cluster.child_is_a_suspect", group.is_some());
        if let Some(group) = group {
            if self.suspects.len() >= self.suspects.values().copied().fold(group, usize::min) {
                self.settings.directory.attest(key, revision, false);
                self.blocked.insert(key.clone());
                return;
            }
            self.suspects.insert(key.clone(), group);
        }
        self.writes.write(key, revision, Some(record));
    }

    fn place(&self, child_type: &ChildType, key: &Key) -> Option<NodeId> {
        let nodes = self.nodes.get(&key.scope).filter(|it| !it.is_empty())?;
        if let Some(place) = &child_type.placement {
            let problem = match catch_unwind(AssertUnwindSafe(|| place(&key.name, nodes))) {
                Ok(node) if nodes.contains(&node) => return Some(node),
                Ok(node) => node.to_string(),
                Err(payload) => panic_text(&*payload),
            };
            let error = HostError::Placement(key.clone(), problem);
            self.report(error, Severity::Warning);
        }
        plan::place(key, nodes)
    }
}
