//! The process that samples a node's actors, for its status and for warnings.
//!
//! An actor only counts its messages, so it reads no clock for this, and one that blocks its thread
//! is noticed too. The process starts with the first actor, and has no timer while all are idle.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::overload::Throttle;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Address, Context, Node, ProcessId, QueueStatus};
use crate::runtime::audit::Concern;
use crate::runtime::timeout;
use crate::supervision::{ChildSpec, StartChildError, SupervisorRef};
use crate::sync::{Mutex, Notify};

/// The interval between two samples: at least one second, and more for very many actors.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_PER_ACTOR: Duration = Duration::from_micros(10);
/// The time in one handler from which an actor is stuck, which is the default timeout of a call.
const STUCK_AFTER: Duration = Duration::from_secs(30);
/// The time after which a full mailbox is reported.
const FULL_AFTER: Duration = Duration::from_secs(10);
/// The number of actors after which the process yields.
const ACTORS_PER_TURN: usize = 1_024;
/// The time for which the first actor waits for the process to start.
const START_LIMIT: Duration = Duration::from_secs(1);

/// The actors on one node, as of the last sample.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ActorsStatus {
    /// The types that have had actors on this node.
    pub types: Vec<ActorTypeStatus>,
    /// The actors with the longest mailboxes, and then with the most messages per second.
    pub busiest: Vec<ActorStatus>,
    /// The actors that have been in one handler or hook for 30 seconds or more, longest first.
    pub stuck: Vec<ActorStatus>,
}

impl ActorsStatus {
    /// The maximum length of `busiest` and of `stuck`.
    pub const LISTED_MAX: usize = 10;
}

/// The actors of one type on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ActorTypeStatus {
    /// The name of the type.
    pub name: Label,
    /// The number of instances.
    pub running: usize,
    /// The number of those that are stuck.
    pub stuck: usize,
    /// The number of messages in their mailboxes.
    pub queued: usize,
    /// The number of messages in the longest mailbox.
    pub queued_max: usize,
}

/// One instance of an actor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ActorStatus {
    /// `TYPE/KEY` for a cluster actor, and the path of its process for a local one.
    pub name: Label,
    /// The number of messages in its mailbox.
    pub queued: usize,
    /// The number of messages that it has begun per second.
    pub per_second: u64,
    /// The time for which it has been in its current handler or hook, in whole intervals.
    #[serde(rename = "busy_ms", with = "crate::milliseconds")]
    pub busy: Duration,
}

#[derive(Debug, thiserror::Error)]
enum Warning {
    #[error("the actor {0} is stuck: it has been in one handler or hook for {STUCK_AFTER:?}")]
    Stuck(Label, ProcessId),
    #[error("the mailbox of the actor {0} has been full for {FULL_AFTER:?}, so its senders wait")]
    Full(Label, ProcessId),
    #[error("{0} more actors are stuck or have full mailboxes: see `steadfastctl actor top`")]
    More(usize),
}

/// The counter of one instance.
#[derive(Default)]
struct Counter {
    messages: AtomicU64,
    is_idle: AtomicBool,
}

/// An instance with its type erased.
trait Sampled: Send + Sync {
    fn counter(&self) -> &Counter;

    fn mailbox(&self) -> QueueStatus;
}

struct Instance<M> {
    counter: Counter,
    mailbox: Address<M>,
}

impl<M: Send> Sampled for Instance<M> {
    fn counter(&self) -> &Counter {
        &self.counter
    }

    fn mailbox(&self) -> QueueStatus {
        self.mailbox.status()
    }
}

struct Entry {
    actor_type: &'static str,
    name: Label,
    instance: Arc<dyn Sampled>,
    /// The number of its messages at the last sample, unless it was idle or new.
    busy_with: Option<u64>,
    messages: u64,
    /// The time for which it has been in one handler.
    busy: Streak,
    /// The time for which its mailbox has been full.
    full: Streak,
}

impl Entry {
    /// Returns its status unless it has been idle, and adds new warnings.
    fn sample(
        &mut self,
        process: ProcessId,
        interval: Duration,
        warnings: &mut Vec<Warning>,
    ) -> Option<ActorStatus> {
        let counter = self.instance.counter();
        let messages = counter.messages.load(Ordering::Relaxed);
        let is_idle = counter.is_idle.load(Ordering::Relaxed);
        let begun = messages - self.messages;
        let is_stalled = self.busy_with == Some(messages);
        self.messages = messages;
        self.busy_with = (!is_idle).then_some(messages);
        // An actor also counts as idle while it yields.
        let is_active = begun > 0 || !is_idle;
        let mailbox = is_active.then(|| self.instance.mailbox());
        let got_stuck = self
            .busy
            .update(is_stalled && !is_idle, interval, STUCK_AFTER);
        if got_stuck {
            warnings.push(Warning::Stuck(self.name.clone(), process));
        }
        let is_full = mailbox.is_some_and(|mailbox| mailbox.is_full && !mailbox.is_held);
        let stayed_full = self.full.update(is_full, interval, FULL_AFTER);
        if stayed_full {
            warnings.push(Warning::Full(self.name.clone(), process));
        }
        mailbox.map(|mailbox| ActorStatus {
            name: self.name.clone(),
            queued: mailbox.len,
            per_second: begun.saturating_mul(1_000) / u64::from(milliseconds(interval)),
            busy: Duration::from_millis(self.busy.milliseconds.into()),
        })
    }
}

fn milliseconds(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

/// The time for which a condition has held at every sample.
#[derive(Default)]
struct Streak {
    milliseconds: u32,
}

impl Streak {
    /// Adds a sample. Returns `true` if the time reaches `limit` with this one.
    fn update(&mut self, holds: bool, interval: Duration, limit: Duration) -> bool {
        if !holds {
            self.milliseconds = 0;
            return false;
        }
        let before = self.milliseconds;
        self.milliseconds = before.saturating_add(milliseconds(interval));
        before < milliseconds(limit) && self.milliseconds >= milliseconds(limit)
    }
}

/// The actors of a system.
pub(crate) struct Watch {
    supervisor: SupervisorRef,
    is_started: AtomicBool,
    entries: Mutex<BTreeMap<ProcessId, Entry>>,
    status: Mutex<ActorsStatus>,
    pub(super) rejections: Mutex<Throttle>,
    /// Whether anything has happened since the last sample.
    is_awake: AtomicBool,
    woken: Notify,
}

impl Watch {
    /// Creates the watch of a node. Its process will be a child of `supervisor`.
    pub(crate) fn new(node: &Node, supervisor: SupervisorRef) -> Arc<Self> {
        let watch = Arc::new(Self {
            supervisor,
            is_started: AtomicBool::new(false),
            entries: Mutex::default(),
            status: Mutex::default(),
            rejections: Mutex::default(),
            is_awake: AtomicBool::new(false),
            woken: Notify::default(),
        });
        node.set_extension(Arc::<Self>::downgrade(&watch));
        watch
    }

    pub(crate) fn status(&self) -> ActorsStatus {
        self.status.lock().clone()
    }

    /// Returns `true` if a process is a running instance of an actor.
    pub(super) fn is_actor(&self, process: ProcessId) -> bool {
        self.entries.lock().contains_key(&process)
    }

    fn wake(&self) {
        if !self.is_awake.load(Ordering::Relaxed) {
            self.is_awake.store(true, Ordering::Relaxed);
            self.woken.notify_all();
        }
    }

    /// Starts the process. If that fails, the next actor tries again.
    async fn start(self: &Arc<Self>, node: &Node) {
        // The supervisor's spec must not keep its own address alive.
        let watch = Arc::downgrade(self);
        let spec = ChildSpec::worker("actor-watch", move |context| {
            let watch = watch.upgrade();
            async move {
                match watch {
                    Some(watch) => watch.run(&context).await,
                    None => std::future::pending().await,
                }
            }
        });
        let started = timeout(
            node.runtime(),
            START_LIMIT,
            self.supervisor.start_child(spec),
        )
        .await;
        let is_started = matches!(started, Ok(Ok(_) | Err(StartChildError::AlreadyStarted(_))));
        self.is_started.store(is_started, Ordering::Relaxed);
    }

    async fn run(&self, context: &Context) {
        loop {
            self.woken
                .until(|| self.is_awake.load(Ordering::Relaxed))
                .await;
            // An actor may miss the flag's reset, but the next sample sees its counter.
            let mut is_active = true;
            while is_active {
                let count = u32::try_from(self.entries.lock().len()).unwrap_or(u32::MAX);
                let interval = INTERVAL_MIN.max(INTERVAL_PER_ACTOR * count);
                context.sleep(interval).await;
                let was_awake = self.is_awake.swap(false, Ordering::Relaxed);
                is_active = self.sample(context.node(), interval).await || was_awake;
            }
        }
    }

    /// Updates the status and reports warnings. Returns `false` if all actors have been idle.
    async fn sample(&self, node: &Node, interval: Duration) -> bool {
        let known = self.status().types.into_iter();
        let mut types =
            BTreeMap::from_iter(known.map(|known| (known.name.clone(), unused(known.name))));
        let mut status = ActorsStatus::default();
        let mut warnings = Vec::new();
        let mut next = self.entries.lock().keys().next().copied();
        let turn = node.runtime().threshold("actor.samples", ACTORS_PER_TURN);
        while let Some(first) = next {
            {
                let mut entries = self.entries.lock();
                let mut following = entries.range_mut(first..);
                for (process, entry) in following.by_ref().take(turn) {
                    if !types.contains_key(entry.actor_type) {
                        types.insert(entry.actor_type.into(), unused(entry.actor_type.into()));
                    }
                    let actor = entry.sample(*process, interval, &mut warnings);
                    if let Some(totals) = types.get_mut(entry.actor_type) {
                        status.add(totals, actor);
                    }
                }
                next = following.next().map(|(process, _)| *process);
            }
            status.keep_first();
            node.runtime().between_steps("actor.slow_samples").await;
        }
        if warnings.len() > ActorsStatus::LISTED_MAX {
            let more = warnings.split_off(ActorsStatus::LISTED_MAX).len();
            warnings.push(Warning::More(more));
        }
        for warning in warnings {
            let concern = match warning {
                Warning::Stuck(_, process) | Warning::Full(_, process) => {
                    Some(Concern::Process(process))
                }
                Warning::More(_) => None,
            };
            node.failure(warning)
                .about(concern)
                .report(Severity::Warning);
        }
        status.types = types.into_values().collect();
        let is_active = !status.busiest.is_empty() || !status.stuck.is_empty();
        *self.status.lock() = status;
        is_active
    }
}

const fn unused(name: Label) -> ActorTypeStatus {
    ActorTypeStatus {
        name,
        running: 0,
        stuck: 0,
        queued: 0,
        queued_max: 0,
    }
}

impl ActorsStatus {
    fn add(&mut self, totals: &mut ActorTypeStatus, actor: Option<ActorStatus>) {
        totals.running += 1;
        let Some(actor) = actor else { return };
        totals.queued += actor.queued;
        totals.queued_max = totals.queued_max.max(actor.queued);
        if actor.busy >= STUCK_AFTER {
            totals.stuck += 1;
            self.stuck.push(actor);
        } else {
            self.busiest.push(actor);
        }
    }

    fn keep_first(&mut self) {
        self.busiest
            .sort_by_key(|actor| Reverse((actor.queued, actor.per_second, actor.busy)));
        self.busiest.truncate(Self::LISTED_MAX);
        self.stuck.sort_by_key(|actor| Reverse(actor.busy));
        self.stuck.truncate(Self::LISTED_MAX);
    }
}

/// An instance's entry in the watch, which is removed when this is dropped.
pub(super) struct Watched {
    watch: Arc<Watch>,
    process: ProcessId,
    instance: Arc<dyn Sampled>,
}

impl Watched {
    /// Adds an instance, which is busy until it first waits for a message. Returns `None` on a node
    /// without a system.
    pub(super) async fn new<M: Send + 'static>(
        context: &Context,
        actor_type: &'static str,
        name: Label,
        mailbox: Address<M>,
    ) -> Option<Self> {
        let node = context.node();
        let watch = node.extension::<Watch>()?;
        if node.stopping().limit().is_none() {
            let was_started = watch.is_started.swap(true, Ordering::Relaxed);
            if !was_started {
                Box::pin(watch.start(node)).await;
            }
        }
        let instance: Arc<dyn Sampled> = Arc::new(Instance {
            counter: Counter::default(),
            mailbox,
        });
        let entry = Entry {
            actor_type,
            name,
            instance: instance.clone(),
            busy_with: None,
            messages: 0,
            busy: Streak::default(),
            full: Streak::default(),
        };
        watch.entries.lock().insert(context.id(), entry);
        watch.wake();
        Some(Self {
            watch,
            process: context.id(),
            instance,
        })
    }

    /// Records that the instance begins a handler or its `stop` hook.
    pub(super) fn begin(&self) {
        let counter = self.instance.counter();
        // Only the instance writes it.
        let messages = counter.messages.load(Ordering::Relaxed);
        counter.messages.store(messages + 1, Ordering::Relaxed);
        counter.is_idle.store(false, Ordering::Relaxed);
        self.watch.wake();
    }

    pub(super) fn wait(&self) {
        let counter = self.instance.counter();
        counter.is_idle.store(true, Ordering::Relaxed);
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        let entry = self.watch.entries.lock().remove(&self.process);
        drop(entry);
        self.watch.wake();
    }
}
