//! A directed network path between two nodes, and its faults.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use steadfast::runtime::NodeId;
use tokio::sync::Notify;

use crate::fault::{AnyFault, Delay};
use crate::plan::Key;
use crate::run::injector::LinkFault;
use crate::run::runtime::delay_time;
use crate::sync::Mutex;

/// The current state of a path.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct PathCondition {
    /// Whether the destination node is listening.
    pub(super) is_listening: bool,
    /// Whether traffic is blocked and data in flight is lost.
    pub(super) cut: bool,
    /// Whether traffic is blocked and delivered later.
    pub(super) held: bool,
    pub(super) delays: Vec<Delay>,
    /// The packet loss probability, where packet loss is supported.
    pub(super) loss: f64,
}

impl PathCondition {
    /// Creates the condition for these faults.
    pub(super) fn new(is_listening: bool, faults: &[LinkFault]) -> Self {
        let mut condition = Self {
            is_listening,
            ..Self::default()
        };
        for link_fault in faults {
            match link_fault.fault {
                AnyFault::Cut { .. } => condition.cut = true,
                AnyFault::Hold => condition.held = true,
                AnyFault::Delay(delay) => condition.delays.push(delay),
                AnyFault::Drop { probability } => condition.loss = condition.loss.max(probability),
                AnyFault::Duplicate { .. }
                | AnyFault::Reorder { .. }
                | AnyFault::Crash { .. }
                | AnyFault::Pause
                | AnyFault::Slow { .. }
                | AnyFault::ClockOffset { .. }
                | AnyFault::ClockDrift { .. }
                | AnyFault::TornTail
                | AnyFault::DiskError { .. }
                | AnyFault::DiskFull
                | AnyFault::Extended(_) => {}
            }
        }
        condition
    }

    const fn is_blocked(&self) -> bool {
        self.cut || self.held
    }
}

/// A directed path from one node to another.
pub(super) struct Path {
    /// The proxy address that the sender connects to.
    pub(super) proxy_address: SocketAddr,
    /// The address on which the destination node listens.
    pub(super) end: SocketAddr,
    /// The fault-free delay.
    healthy: Delay,
    key: Key,
    chunks: AtomicU64,
    condition: Mutex<PathCondition>,
    changed: Notify,
    /// Whether a fault has affected traffic since [`take_hit`](Self::take_hit).
    hit: AtomicBool,
}

impl Path {
    pub(super) fn new(
        from: NodeId,
        to: NodeId,
        proxy_address: SocketAddr,
        end: SocketAddr,
        healthy: Delay,
        seed: u64,
    ) -> Self {
        let key = Key::new(seed, "path");
        Self {
            proxy_address,
            end,
            healthy,
            key: key.with(u64::from(from.0)).with(u64::from(to.0)),
            chunks: AtomicU64::new(0),
            condition: Mutex::default(),
            changed: Notify::new(),
            hit: AtomicBool::new(false),
        }
    }

    pub(super) fn set(&self, condition: PathCondition) {
        *self.condition.lock() = condition;
        self.changed.notify_waiters();
    }

    /// Returns whether a fault has affected the path since the last call.
    pub(super) fn take_hit(&self) -> bool {
        self.hit.swap(false, Ordering::Relaxed)
    }

    /// Attempts to use the path. Returns `false`, and records a hit, if a fault blocks it.
    pub(super) fn try_pass(&self) -> bool {
        let blocked = self.condition.lock().is_blocked();
        if blocked {
            self.hit.store(true, Ordering::Relaxed);
        }
        !blocked
    }

    /// Samples the delay of the next chunk.
    pub(super) fn delay(&self) -> Duration {
        let chunk = self.chunks.fetch_add(1, Ordering::Relaxed);
        let faults = self.condition.lock().delays.clone();
        if !faults.is_empty() {
            self.hit.store(true, Ordering::Relaxed);
        }
        let key = self.key.with(chunk);
        let delays = (0..).zip([self.healthy].into_iter().chain(faults));
        let delays = delays.map(|(index, delay)| delay_time(key.with(index), delay));
        Duration::from_nanos(delays.fold(0, u64::saturating_add))
    }

    /// Waits until the destination is listening.
    pub(super) async fn until_listening(&self) {
        self.until(|condition| condition.is_listening).await;
    }

    /// Waits until the destination is not listening.
    pub(super) async fn until_down(&self) {
        self.until(|condition| !condition.is_listening).await;
    }

    /// Waits until the path is not blocked. Returns `false` if it was cut in the meantime,
    /// which discards the waiting data.
    pub(super) async fn until_open(&self) -> bool {
        let mut was_cut = false;
        if !self.try_pass() {
            self.until(|condition| {
                was_cut |= condition.cut;
                !condition.is_blocked()
            })
            .await;
        }
        !was_cut
    }

    async fn until(&self, mut holds: impl FnMut(&PathCondition) -> bool) {
        loop {
            // Create the future before checking, so that no change is missed.
            let changed = self.changed.notified();
            if holds(&self.condition.lock()) {
                return;
            }
            changed.await;
        }
    }
}
