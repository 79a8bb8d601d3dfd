//! The replicated backend and its locked replica, shared by callers and the driver.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

use super::config::{ReplicatedConfig, ReplicatedConfigError};
use super::driver;
use super::effect::Effect;
use super::error::{Dropped, ReplicationCounts};
use super::feed::MemberFeed;
use super::first_sync::FirstSync;
use super::inspection::{self, PeerStats};
use super::replica::Replica;
use super::row::Origin;
use super::snapshot::Reassembly;
use super::wire::{self, Body, Codec, Packet};
use crate::event::RegistryEvent;
use crate::label::Label;
use crate::membership::{Membership, MembershipConfig};
use crate::process::{ExitReason, Node, ProcessId};
use crate::registry::backend::{BackendSpec, Host as _, Outlet, SharedHost};
use crate::registry::data::{RegistryChange, RegistryEntry};
use crate::registry::tables::{Hidden, Readers, RevealGuard, Table};
use crate::runtime::{AnyRuntime, Clock, Network, NodeId, Runtime, Timestamp};
use crate::supervision::{ChildSpec, Strategy, SupervisorSpec};
use crate::sync::register_waker;

/// Effects left to the driver, because they need the network or its process.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    pub(super) sends: Vec<(Vec<NodeId>, Vec<u8>)>,
    pub(super) warnings: Vec<Label>,
}

impl Outbox {
    pub(super) const fn is_empty(&self) -> bool {
        self.sends.is_empty() && self.warnings.is_empty()
    }
}

/// The registrations of a snapshot that is being applied, by revision: subscriptions are
/// not notified yet.
pub(super) struct Arriving {
    node: NodeId,
    entries: BTreeMap<u64, RegistryEntry>,
}

/// Whether a step notifies subscriptions and announces changes of scopes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Delivery {
    Notify,
    Silent,
}

/// Values to drop and actions to run after the lock is released.
#[derive(Default)]
struct Deferred<'a> {
    /// Blocks readers until dropped.
    revealing: Option<RevealGuard<'a>>,
    /// The changes that have yet to be delivered.
    batch: Vec<RegistryChange>,
    /// The delivered changes, which are kept only to be dropped outside the lock, like `entries`.
    changes: Vec<RegistryChange>,
    entries: Vec<RegistryEntry>,
    exits: Vec<(ProcessId, ExitReason)>,
}

pub(super) struct State {
    pub(super) replica: Replica,
    pub(super) table: Table,
    pub(super) outbox: Outbox,
    pub(super) dropped: Dropped,
    /// Time of the driver's last activity.
    pub(super) now: Timestamp,
    /// Whether the driver is running.
    pub(super) driven: bool,
    arriving: Option<Arriving>,
    driver: Option<Waker>,
}

pub(super) struct Shared {
    pub(super) host: Arc<Outlet>,
    pub(super) config: Arc<ReplicatedConfig>,
    pub(super) readers: Readers,
    pub(super) codec: Codec,
    runtime: AnyRuntime,
    state: Mutex<State>,
    /// Number of callers waiting for the lock.
    waiting: AtomicUsize,
}

/// A backend that is replicated across the nodes of a cluster and available on every side
/// of a network partition (AP). Cheap to clone; clones share the same state.
///
/// | situation | behavior |
/// |---|---|
/// | a name is registered | succeeds immediately if the name is free in this node's view |
/// | visibility on other nodes | as soon as they receive the change |
/// | two nodes register the same name | the same claim wins on every node; the loser's node unregisters it and, unless configured otherwise, sends it an exit signal |
/// | a node is declared dead | its names are removed, and restored if that was a false positive |
/// | scopes | a scope exists on every node while any member has it open; closing it on a node hides it there and removes that node's registrations in it |
/// | registry-wide values | the last write wins, and outlives its writer |
///
/// Conflicts are decided by the [`Resolver`](super::Resolver) if there is one, then by
/// higher priority, earlier [`Stamp`](super::Stamp) and lower process ID. All of these are
/// fixed by the first registration; re-registering does not change the priority.
///
/// Only messages from cluster members are accepted and responded to.
///
/// Before convergence, a node's view reflects the changes received so far, and never has
/// more than one holder of a unique name:
///
/// - A peer's changes arrive in batches. If a remote claim beats a local name and its
///   process exits within the same batch, watchers see the name removed with
///   [`Cause::Conflict`](crate::registry::Cause::Conflict) and registered again. The holder
///   keeps the name throughout and is not notified; a name is released only with a
///   [`ConflictLost`](crate::event::RegistryEvent::ConflictLost) event. Releasing it
///   immediately would leave it without any holder.
/// - All names of a joining node become visible at once. Applying many names takes time,
///   during which local callers continue; registering one of those names can fail before it
///   is visible. The names of a departed node are removed incrementally.
/// - A third node receives the winner's exit from one node and the loser's release from
///   another. If the exit arrives first, the loser is visible until the release arrives.
///   This is unavoidable, because the loser might equally have kept the name.
///
/// Replication requires the [driver](Self::child_spec). Without it, the backend acts as a
/// local registry and reports itself unhealthy. All state is in the backend, so a restarted
/// driver resumes where it stopped.
#[derive(Clone)]
pub struct Replicated {
    pub(super) shared: Arc<Shared>,
}

/// Creates a feed for each start of the driver.
type FeedFactory = Arc<dyn Fn() -> Box<dyn MemberFeed> + Send + Sync>;

impl Replicated {
    /// Maximum message size in bytes, unless a single registration is larger.
    const MESSAGE_LEN: usize = 60_000;

    /// Creates the backend for one registry of a node. Nothing is replicated until its
    /// driver is running.
    ///
    /// # Errors
    ///
    /// Returns [`ReplicatedConfigError`] if `config` is invalid.
    pub fn new(
        host: SharedHost,
        runtime: &impl Runtime,
        config: ReplicatedConfig,
    ) -> Result<Self, ReplicatedConfigError> {
        config.validate()?;
        let runtime = AnyRuntime::new(runtime.clone());
        Ok(Self::build(host, &runtime, config))
    }

    /// Like [`new`](Self::new), for a validated configuration.
    pub(super) fn build(host: SharedHost, runtime: &AnyRuntime, config: ReplicatedConfig) -> Self {
        let config = Arc::new(config);
        let me = Origin {
            node: host.node(),
            incarnation: host.incarnation(),
            // Unique within an incarnation, because the clock is monotonic.
            life: runtime.now().0,
        };
        let registry = host.registry().clone();
        let codec = Codec::new(&registry);
        let stream = format!("registry {registry} replicated");
        let (readers, table) = Readers::new(runtime, &stream, &config.indexes);
        let len_max = runtime.payload_len_max().min(Self::MESSAGE_LEN);
        let payload_max = len_max.saturating_sub(wire::PACKET_LEN);
        // It stays constant, so that a snapshot that is split again has the same parts.
        let payload_max = runtime.tuned("registry.message", payload_max, 100);
        let mut replica = Replica::new(me, registry, config.clone(), payload_max);
        replica.pulls_before_relay =
            runtime.tuned("registry.relay", Replica::PULLS_BEFORE_RELAY, 1);
        replica.window = runtime.tuned("registry.parts", Replica::WINDOW, 4);
        replica.part_retries = runtime.tuned("registry.parts.retries", Reassembly::RETRIES_MAX, 1);
        replica.snapshot_reuse = runtime.interval("registry.reuse", Replica::SNAPSHOT_REUSE);
        let state = Mutex::new(State {
            replica,
            table,
            outbox: Outbox::default(),
            dropped: Dropped::default(),
            now: runtime.now(),
            driven: false,
            arriving: None,
            driver: None,
        });
        let shared = Arc::new(Shared {
            host: Outlet::new(host),
            config,
            readers,
            codec,
            runtime: runtime.clone(),
            state,
            waiting: AtomicUsize::new(0),
        });
        Self { shared }
    }

    /// Returns the child spec of the driver. Place it under a supervisor before the
    /// processes to be registered. It is permanent, and acknowledges its start once its
    /// port is bound. `feed` is called at each start to create a new feed, for example with
    /// [`Membership::subscribe`](crate::membership::Membership::subscribe).
    ///
    /// On shutdown, the driver flushes unsent changes and exits.
    #[must_use]
    pub fn child_spec<M, F>(&self, id: impl Into<Label>, feed: F) -> ChildSpec
    where
        M: MemberFeed,
        F: Fn() -> M + Send + Sync + 'static,
    {
        let feed = Arc::new(move || Box::new(feed()) as Box<dyn MemberFeed>);
        self.driver(id.into(), feed)
    }

    fn driver(&self, id: Label, feed: FeedFactory) -> ChildSpec {
        let shared = self.shared.clone();
        let body = move |context| driver::run(context, shared.clone(), feed());
        ChildSpec::worker(id, body)
            .trap_exit(true)
            .system(true)
            .acknowledged_without_timeout()
    }

    /// Returns a spec of this backend, for
    /// [`Registry::new_on`](crate::registry::Registry::new_on) and
    /// [`Registry::switch_to`](crate::registry::Registry::switch_to). See
    /// [`child_spec`](Self::child_spec) for `feed`. A switch keeps the
    /// registry's `owner_only`, `indexes` and `entries_max` where `config` has the default.
    /// `new_on` applies only `config`.
    ///
    /// # Errors
    ///
    /// Returns [`ReplicatedConfigError`] if `config` is invalid.
    pub fn spec<M, F>(
        config: ReplicatedConfig,
        feed: F,
    ) -> Result<BackendSpec, ReplicatedConfigError>
    where
        M: MemberFeed,
        F: Fn() -> M + Send + Sync + 'static,
    {
        config.validate()?;
        let feed = Arc::new(move || Box::new(feed()) as Box<dyn MemberFeed>);
        let spec = BackendSpec::inheriting(move |inherited| {
            let mut config = config;
            inherited.apply(
                &mut config.owner_only,
                &mut config.indexes,
                &mut config.entries_max,
                ReplicatedConfig::default().entries_max,
            );
            Ok(Self::driven(config, feed))
        });
        Ok(spec)
    }

    fn driven(config: ReplicatedConfig, feed: FeedFactory) -> BackendSpec {
        BackendSpec::driven(move |node: &Node, host| {
            let backend = Self::build(host, node.runtime(), config);
            let driver = backend.driver("replication".into(), feed);
            (Arc::new(backend), driver)
        })
    }

    /// Returns the replication state of each peer, sorted by node.
    #[must_use]
    pub fn peers(&self) -> Vec<PeerStats> {
        let state = self.shared.lock();
        inspection::peer_stats(&state.replica, state.now)
    }

    /// Returns the counts of dropped messages.
    #[must_use]
    pub fn counts(&self) -> ReplicationCounts {
        self.shared.lock().dropped.counts
    }
}

impl fmt::Debug for Replicated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.shared.lock();
        f.debug_struct("Replicated")
            .field("origin", &state.replica.me)
            .field("entries", &state.replica.view.visible_count())
            .finish_non_exhaustive()
    }
}

impl Deferred<'_> {
    /// Queues a change for subscriptions, unless it is still hidden.
    fn queue(&mut self, change: RegistryChange, arriving: &mut Option<Arriving>) {
        if let Some(Arriving { node, entries }) = arriving {
            match &change {
                RegistryChange::Registered(entry) if entry.process.node == *node => {
                    entries.insert(entry.revision, entry.clone());
                    return;
                }
                RegistryChange::Unregistered { entry, .. } => {
                    // Subscribers have not seen this registration, so they must not see its
                    // removal.
                    if let Some(hidden) = entries.remove(&entry.revision) {
                        self.entries.push(hidden);
                        return;
                    }
                }
                RegistryChange::Registered(_) | RegistryChange::Updated { .. } => {}
            }
        }
        self.batch.push(change);
    }
}

impl Shared {
    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        if let Ok(state) = self.state.try_lock() {
            return state;
        }
        self.waiting.fetch_add(1, Ordering::Relaxed);
        // A panic under this lock is a bug. Ignore poisoning so that reads keep working.
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        state
    }

    /// Returns `true` if a thread is waiting for the lock. The mutex is unfair: a thread
    /// that keeps reacquiring it starves waiters unless it pauses.
    pub(super) fn is_contended(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    /// Runs `f` on the replica and applies its effects. Messages are queued for the
    /// driver.
    pub(super) fn step<T>(&self, f: impl FnOnce(&mut Replica) -> T) -> T {
        self.step_with(f, Delivery::Notify)
    }

    /// Like [`step`](Self::step), but does not notify subscriptions.
    pub(super) fn step_silently<T>(&self, f: impl FnOnce(&mut Replica) -> T) -> T {
        self.step_with(f, Delivery::Silent)
    }

    fn step_with<T>(&self, f: impl FnOnce(&mut Replica) -> T, delivery: Delivery) -> T {
        // User-supplied values are dropped after the lock is released, because their
        // destructors can run arbitrary code.
        let mut deferred = Deferred::default();
        // A hybrid logical clock. The bound leaves room for its increments.
        let wall = i64::try_from(self.runtime.unix_time().as_micros()).map_or(0, i64::unsigned_abs);
        let (result, driver) = {
            let mut state = self.lock();
            state.replica.clock = state.replica.clock.max(wall);
            let result = f(&mut state.replica);
            for effect in state.replica.effects() {
                self.apply_to_table(&mut state.table, &effect);
                self.apply_effect(&mut state, effect, delivery, &mut deferred);
            }
            deferred.revealing = None;
            self.deliver_batch(delivery, &mut deferred);
            let has_work = state.replica.has_unsent() || !state.outbox.is_empty();
            (result, state.driver.take_if(|_| has_work))
        };
        for (process, reason) in &deferred.exits {
            self.host.exit(*process, reason);
        }
        if let Some(driver) = driver {
            driver.wake();
        }
        result
    }

    fn apply_effect<'a>(
        &'a self,
        state: &mut State,
        effect: Effect,
        delivery: Delivery,
        deferred: &mut Deferred<'a>,
    ) {
        // Consecutive changes are delivered as one batch.
        if !matches!(effect, Effect::Change(_)) {
            deferred.revealing = None;
            self.deliver_batch(delivery, deferred);
        }
        let registry = || self.host.registry().clone();
        match effect {
            Effect::Change(change) => deferred.queue(change, &mut state.arriving),
            Effect::Arriving(node, _) => {
                let entries = BTreeMap::new();
                state.arriving = Some(Arriving { node, entries });
            }
            Effect::Arrived => {
                let arrived = state.arriving.take().map(|arriving| arriving.entries);
                let arrived = arrived.into_iter().flat_map(BTreeMap::into_values);
                deferred
                    .batch
                    .extend(arrived.map(RegistryChange::Registered));
                deferred.revealing = Some(self.readers.reveal(&mut state.table));
            }
            Effect::Refresh { entry, before } => deferred.entries.extend([entry, before]),
            Effect::OpenScope(scope, keys) if delivery == Delivery::Notify => {
                self.host.announce(RegistryEvent::ScopeOpened {
                    registry: registry(),
                    scope,
                    keys,
                });
            }
            Effect::CloseScope(scope) if delivery == Delivery::Notify => {
                self.host.announce(RegistryEvent::ScopeClosed {
                    registry: registry(),
                    scope,
                });
            }
            Effect::OpenScope(..) | Effect::CloseScope(_) => {}
            Effect::Emit(event) => self.host.announce(event),
            Effect::Warn(what) => state.outbox.warnings.push(what),
            Effect::Exit(process, reason) => deferred.exits.push((process, reason)),
            Effect::Send(to, body) => self.enqueue(state, vec![to], body),
            Effect::SendAll(to, body) => self.enqueue(state, to, body),
        }
    }

    /// Applies an effect to the readers' table, if it affects it.
    fn apply_to_table(&self, table: &mut Table, effect: &Effect) {
        match effect {
            Effect::OpenScope(scope, keys) => self.readers.open(table, scope, *keys),
            Effect::CloseScope(scope) => self.readers.close(table, scope),
            Effect::Change(RegistryChange::Registered(entry)) => table.add(entry),
            Effect::Change(RegistryChange::Updated { entry, .. })
            | Effect::Refresh { entry, .. } => {
                let before = table.entry(table.probe(&entry.key));
                table.replace(&before.expect("an updated entry is in the table"), entry);
            }
            Effect::Change(RegistryChange::Unregistered { entry, .. }) => {
                table.remove(&entry.key, entry.process, entry.revision);
            }
            Effect::Arriving(node, since) => {
                let node = *node;
                let since = *since;
                self.readers.hide(table, Hidden { node, since });
            }
            Effect::Arrived
            | Effect::Emit(_)
            | Effect::Warn(_)
            | Effect::Exit(..)
            | Effect::Send(..)
            | Effect::SendAll(..) => {}
        }
    }

    fn deliver_batch(&self, delivery: Delivery, deferred: &mut Deferred<'_>) {
        if delivery == Delivery::Notify && !deferred.batch.is_empty() {
            self.host.changed(&deferred.batch);
        }
        deferred.changes.append(&mut deferred.batch);
    }

    fn enqueue(&self, state: &mut State, to: Vec<NodeId>, body: Body) {
        let packet = Packet {
            from: state.replica.me,
            clock: state.replica.clock,
            body,
        };
        let bytes = self.codec.encode(&packet);
        state.outbox.sends.push((to, bytes));
    }

    /// Polls until there is something to send.
    pub(super) fn poll_unsent(&self, waker: &Waker) -> Poll<()> {
        let mut state = self.lock();
        if state.replica.has_unsent() || !state.outbox.is_empty() {
            return Poll::Ready(());
        }
        register_waker(&mut state.driver, waker);
        Poll::Pending
    }
}

/// Returns a spec whose driver is a supervisor with two children: the membership, and the
/// replication subscribed to it. On shutdown the replication stops first, so that it can
/// flush its changes before the node leaves the cluster.
///
/// # Panics
///
/// Panics if one of the configurations is invalid.
pub(in crate::registry) fn clustered(
    membership: MembershipConfig,
    config: ReplicatedConfig,
) -> BackendSpec {
    BackendSpec::driven(move |node: &Node, host| {
        let backend = Replicated::build(host, node.runtime(), config);
        backend.shared.lock().replica.first_sync = Some(FirstSync {
            seeds: membership.seeds.clone(),
            since: node.runtime().now(),
        });
        let members = Membership::new(node.runtime(), membership)
            .expect("the configuration of the registry was validated");
        let listener = members.clone();
        let replication = backend.child_spec("replication", move || listener.subscribe());
        let spec = SupervisorSpec::new(Strategy::OneForOne)
            .intensity(5, Duration::from_secs(10))
            .child(members.child_spec("membership"))
            .child(replication);
        (Arc::new(backend), ChildSpec::supervisor("cluster", spec))
    })
}
