//! The replication driver of one node. All waiting in this backend happens here.

use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{self, Poll};
use std::time::Duration;

use super::error::ReplicationError;
use super::feed::{MemberFeed, MemberUpdate};
use super::replica::Replica;
use super::shared_replica::Shared;
use super::wire::PACKET_LEN;
use crate::failure::{Failure, Severity};
use crate::membership::OpenError;
use crate::process::{Context, ExitReason, Signal};
use crate::registry::backend::Host as _;
use crate::registry::data::{Key, Metadata};
use crate::runtime::audit::Concern;
use crate::runtime::{
    Clock, Entropy, EntropyStream, Inbox, Message, Network, NodeId, Observer as _, SendError,
    Timestamp,
};

/// The message size needed for the largest registration. Encoded metadata takes up to twice
/// its weight.
const MESSAGE_LEN_MIN: usize = 2 * Metadata::WEIGHT_MAX + 2 * Key::LEN_MAX + 2 * PACKET_LEN;

/// Number of times a replica's termination is broadcast, and the pause after each.
const END_REPEATS: u32 = 3;
const END_PAUSE: Duration = Duration::from_millis(100);

/// Number of inputs handled before yielding to other tasks.
const BATCH: usize = 64;

/// Cap on the anti-entropy interval. It exceeds the lifetime of any node.
const INTERVAL_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);

/// Pause between batches that lets waiting local callers acquire the lock.
const LOCK_PAUSE: Duration = Duration::from_millis(1);

type Sleep = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The next input for the driver.
enum Input {
    Signal(Signal),
    Members(MemberUpdate),
    Unsent,
    Message(Message),
    /// Remote changes are waiting to be applied.
    Backlog,
    Closed,
    Due,
}

struct Driver {
    context: Context,
    shared: Arc<Shared>,
    feed: Box<dyn MemberFeed>,
    inbox: Inbox,
    rng: EntropyStream,
    /// Time of the next anti-entropy round.
    tick: Timestamp,
    /// Time at which pending local changes are pushed, if any.
    flush: Option<Timestamp>,
    /// Time at which the start is acknowledged at the latest, until it is.
    ready_by: Option<Timestamp>,
    timer: Option<(Timestamp, Sleep)>,
    /// Whether remote changes are waiting to be applied.
    behind: bool,
    /// Time of the last reported send failure, per peer.
    send_failures: BTreeMap<NodeId, Timestamp>,
}

/// Runs the driver process.
pub(super) async fn run(
    context: Context,
    shared: Arc<Shared>,
    feed: Box<dyn MemberFeed>,
) -> Result<ExitReason, ExitReason> {
    let len_max = context.runtime().payload_len_max();
    if len_max < MESSAGE_LEN_MIN {
        let needed = MESSAGE_LEN_MIN;
        let error = ReplicationError::NetworkTooNarrow { len_max, needed };
        return Err(context.node().failure(error).escalate());
    }
    let port = shared.config.port;
    let capacity = shared.config.inbox_capacity;
    let inbox = context.track_failure(context.runtime().bind(port, capacity))?;
    let now = context.runtime().now();
    let stream = format!("registry {} replication", shared.host.registry());
    let mut driver = Driver {
        rng: context.runtime().stream(&stream),
        context,
        shared,
        feed,
        inbox,
        tick: now,
        flush: None,
        ready_by: Some(now),
        timer: None,
        behind: false,
        send_failures: BTreeMap::new(),
    };
    driver.shared.lock().driven = true;
    driver.schedule_tick(now);
    driver.review_start();
    driver.run().await
}

impl Driver {
    /// Acknowledges the start once it no longer waits for the first synchronization.
    fn review_start(&mut self) {
        let now = self.context.runtime().now();
        let until = self.shared.lock().replica.review_first_sync(now);
        if self.ready_by.is_some() {
            self.ready_by = until;
            if until.is_none() {
                self.context.ready();
            }
        }
    }

    async fn run(&mut self) -> Result<ExitReason, ExitReason> {
        loop {
            for _ in 0..self.context.runtime().threshold("registry.turn", BATCH) {
                if let Some(end) = self.handle_next().await? {
                    return Ok(end);
                }
            }
            // The loop may run many iterations without suspending.
            self.run_due_timers()?;
            self.context
                .runtime()
                .between_steps("registry.slow_turn")
                .await;
        }
    }

    /// Handles one input. Returns the exit reason if the driver must stop.
    async fn handle_next(&mut self) -> Result<Option<ExitReason>, ExitReason> {
        match poll_fn(|task| self.poll_next(task)).await {
            Input::Signal(Signal::Exit { reason, .. }) => {
                self.ready_by = None;
                // Changes that still wait for the push delay would otherwise not reach the peers.
                self.flush_changes()?;
                self.announce_end().await?;
                return Ok(Some(reason));
            }
            // The driver has no links, monitors or children.
            Input::Signal(Signal::Down { .. } | Signal::ChildExited { .. }) => {}
            Input::Members(update) => {
                let now = self.now();
                self.advance(|replica| replica.update_members(update, now))
                    .await;
            }
            Input::Unsent => {
                let delay = self.shared.config.push_delay;
                self.flush = Some(self.now() + delay);
                if delay.is_zero() {
                    self.flush_changes()?;
                }
            }
            Input::Message(message) => self.receive(&message).await,
            Input::Backlog => {
                self.advance(|_| {}).await;
                // The backlog may be long, and must not delay pushing local changes.
                self.run_due_timers()?;
            }
            Input::Closed => {
                let error = ReplicationError::Closed;
                return Err(self.context.node().failure(error).escalate());
            }
            Input::Due => self.run_due_timers()?,
        }
        self.send()?;
        self.review_start();
        Ok(None)
    }

    /// Polls the inputs in priority order: signals, membership, local changes, messages,
    /// remote backlog, timers.
    fn poll_next(&mut self, task: &mut task::Context<'_>) -> Poll<Input> {
        if let Poll::Ready(signal) = pin!(self.context.signal()).poll(task) {
            return Poll::Ready(Input::Signal(signal));
        }
        if let Poll::Ready(update) = self.feed.poll_next(task) {
            return Poll::Ready(Input::Members(update));
        }
        // Changes stay unsent until the flush, so this input would starve the timer that triggers
        // it.
        if self.flush.is_none() && self.shared.poll_unsent(task.waker()).is_ready() {
            return Poll::Ready(Input::Unsent);
        }
        if let Poll::Ready(message) = pin!(self.inbox.receive()).poll(task) {
            return Poll::Ready(message.map_or(Input::Closed, Input::Message));
        }
        if self.behind {
            return Poll::Ready(Input::Backlog);
        }
        let due = self.flush.map_or(self.tick, |flush| flush.min(self.tick));
        let due = self.ready_by.map_or(due, |ready_by| ready_by.min(due));
        let timer = match &mut self.timer {
            Some((at, timer)) if *at == due => timer,
            _ => {
                let timer: Sleep = Box::pin(self.context.runtime().sleep_until(due));
                &mut self.timer.insert((due, timer)).1
            }
        };
        timer.as_mut().poll(task).map(|()| {
            self.timer = None;
            Input::Due
        })
    }

    /// If the backend was replaced, broadcasts its termination several times to tolerate
    /// message loss. Peers that join or send a request in the meantime are notified too.
    async fn announce_end(&mut self) -> Result<(), ExitReason> {
        for _ in 0..END_REPEATS {
            let ended = self.shared.step(Replica::broadcast_end);
            if !ended {
                return Ok(());
            }
            self.send()?;
            let until = self.now() + END_PAUSE;
            // With both timers set, `Due` marks the end of the pause and `Unsent` does not occur.
            self.tick = until;
            self.flush = Some(until);
            loop {
                match poll_fn(|task| self.poll_next(task)).await {
                    Input::Due => break,
                    Input::Closed => return Ok(()),
                    Input::Members(update) => {
                        let now = self.now();
                        self.shared
                            .step(|replica| replica.update_members(update, now));
                    }
                    Input::Message(message) => self.receive(&message).await,
                    // The replica has no registrations left to change.
                    Input::Backlog => self.behind = false,
                    Input::Signal(_) | Input::Unsent => {}
                }
                self.send()?;
            }
        }
        Ok(())
    }

    fn run_due_timers(&mut self) -> Result<(), ExitReason> {
        let now = self.now();
        if self.flush.is_some_and(|flush| flush <= now) {
            self.flush_changes()?;
        }
        if self.tick <= now {
            if self.context.runtime().fault_point("registry.eviction") {
                self.shared.lock().replica.snapshot_cache.evict_before(now);
            }
            let rng = &mut self.rng;
            self.shared
                .step(|replica| replica.tick(now, &mut |below| rng.below(below)));
            self.schedule_tick(now);
        }
        self.send()
    }

    /// Schedules the next anti-entropy round with ±25% jitter, so that nodes that started
    /// together do not stay synchronized.
    fn schedule_tick(&mut self, now: Timestamp) {
        let interval = self.shared.config.sync_interval.min(INTERVAL_MAX);
        let factor = 0.75 + 0.5 * self.rng.unit();
        self.tick = now + interval.mul_f64(factor);
    }

    /// Returns the current time and stores it for health checks and statistics.
    fn now(&self) -> Timestamp {
        let now = self.context.runtime().now();
        self.shared.lock().now = now;
        now
    }

    fn flush_changes(&mut self) -> Result<(), ExitReason> {
        self.flush = None;
        self.shared.step(Replica::flush);
        self.send()
    }

    async fn receive(&mut self, message: &Message) {
        let packet = match self.shared.codec.decode(&message.payload) {
            Ok(packet) if packet.from.node == message.from => packet,
            Ok(_) => return self.reject(message.from, OpenError::Garbage),
            Err(rejection) => return self.reject(message.from, rejection),
        };
        let now = self.now();
        self.context
            .runtime()
            .mark("the registry receives", &packet.body);
        self.advance(|replica| replica.receive(packet, now)).await;
    }

    /// Runs `f`, then applies one batch of remote changes. If more remain, yields to
    /// local callers first.
    async fn advance(&mut self, f: impl FnOnce(&mut Replica)) {
        let now = self.now();
        let most = self.shared.config.apply_batch_max;
        let most = self.context.runtime().threshold("registry.apply", most);
        self.behind = self.shared.step(|replica| {
            f(replica);
            replica.advance(most, now)
        });
        if self.behind {
            let runtime = self.context.runtime();
            runtime.between_steps("registry.slow_batch").await;
            if self.shared.is_contended() || runtime.fault_point("registry.contended") {
                runtime.sleep(LOCK_PAUSE).await;
            }
        }
    }

    fn reject(&self, peer: NodeId, rejection: OpenError) {
        let error = self.shared.lock().dropped.reject(peer, rejection);
        if let Some(error) = error {
            self.context
                .node()
                .failure(error)
                .about([Concern::Node(peer)])
                .report(Severity::Warning);
        }
    }

    /// Sends the queued messages and reports the queued warnings.
    fn send(&mut self) -> Result<(), ExitReason> {
        let outbox = std::mem::take(&mut self.shared.lock().outbox);
        for what in outbox.warnings {
            let error = ReplicationError::ScopeClash { what };
            self.context.node().failure(error).report(Severity::Warning);
        }
        for (to, bytes) in outbox.sends {
            for peer in to {
                let port = self.shared.config.port;
                if let Err(failure) = self.context.send(peer, port, bytes.clone()) {
                    self.handle_send_failure(peer, failure)?;
                }
            }
        }
        Ok(())
    }

    /// Reports a failed send as an incident, rate-limited per peer. Anti-entropy repairs
    /// the loss later.
    fn handle_send_failure(
        &mut self,
        peer: NodeId,
        failure: Failure<SendError>,
    ) -> Result<(), ExitReason> {
        let severity = match failure.error() {
            SendError::Unreachable { .. } | SendError::QueueFull { .. } => Severity::Warning,
            SendError::TooLong { .. } => Severity::Error,
            SendError::Closed { .. } => return Err(failure.escalate()),
        };
        let now = self.now();
        self.shared.lock().dropped.counts.refused += 1;
        let pause = self.shared.config.lag_max;
        let last = self.send_failures.get(&peer);
        if last.is_none_or(|last| now.since(*last) >= pause) {
            self.send_failures.insert(peer, now);
            failure.report_unless_planned(severity);
        } else {
            failure.into_error();
        }
        Ok(())
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.shared.lock().driven = false;
    }
}
