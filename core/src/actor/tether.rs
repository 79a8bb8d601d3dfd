//! The end of an actor that a process has spawned.
//!
//! Such an actor is a child of the system, not of that process, because its address may outlive the
//! process. A process that restarts would therefore leave another actor behind each time. So the
//! process and each address share a [`Tether`], and the actor stops when the last of them is gone.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::watch::Watch;
use crate::process::{ExitHook, ExitReason, Node, ProcessId};
use crate::sync::Mutex;

/// A local actor with its type erased.
pub(super) trait Stoppable: Send + Sync {
    /// Makes it stop after the messages that it has accepted.
    fn close(&self);

    /// Kills the actor and prevents its restart, because it has not stopped within `limit`.
    fn kill(&self, node: &Node, limit: Duration);
}

/// A guard that makes an actor stop after the messages that it has accepted.
pub(super) struct Tether {
    actor: Weak<dyn Stoppable>,
    is_detached: AtomicBool,
}

impl Tether {
    /// Lets the actor run until it is requested to stop.
    pub(super) fn detach(&self) {
        // The last reference is dropped later, which orders this before the load.
        self.is_detached.store(true, Ordering::Relaxed);
    }
}

impl Drop for Tether {
    fn drop(&mut self) {
        if !self.is_detached.load(Ordering::Relaxed)
            && let Some(actor) = self.actor.upgrade()
        {
            actor.close();
        }
    }
}

/// The share of the spawning process in a tether.
struct Share {
    tether: Arc<Tether>,
    is_of_actor: bool,
}

/// The shares of the running processes, by process and number of the spawned actor.
pub(super) struct Tethers {
    node: Node,
    shares: Mutex<BTreeMap<(ProcessId, u64), Share>>,
}

impl Tethers {
    pub(super) fn new(node: &Node) -> Arc<Self> {
        let tethers = Arc::new(Self {
            node: node.clone(),
            shares: Mutex::default(),
        });
        node.on_exit(Arc::<Self>::downgrade(&tethers));
        tethers
    }

    /// Ties an actor to the running process that spawns it.
    pub(super) fn add(
        &self,
        spawner: ProcessId,
        number: u64,
        actor: Weak<dyn Stoppable>,
    ) -> Arc<Tether> {
        let is_detached = AtomicBool::new(false);
        let tether = Arc::new(Tether { actor, is_detached });
        let watch = self.node.extension::<Watch>();
        let share = Share {
            tether: tether.clone(),
            is_of_actor: watch.is_some_and(|watch| watch.is_actor(spawner)),
        };
        self.shares.lock().insert((spawner, number), share);
        tether
    }

    /// Forgets an actor that has stopped.
    pub(super) fn remove(&self, spawner: ProcessId, number: u64) {
        let share = self.shares.lock().remove(&(spawner, number));
        // A tether is never dropped under the lock, because that can drop its actor.
        drop(share);
    }
}

impl ExitHook for Tethers {
    fn process_exited(&self, process: ProcessId, reason: &ExitReason) {
        let own = (process, 0)..=(process, u64::MAX);
        let shares = Vec::from_iter(self.shares.lock().extract_if(own, |_, _| true));
        for (_, share) in shares {
            // A worker that returns may only have had the job of spawning actors. An actor that stops
            // or moves has its `stop` hook to decide about them.
            let has_finished = match share.is_of_actor {
                true => !reason.is_abnormal(),
                false => *reason == ExitReason::Normal,
            };
            // The stop of a system has its own order for spawned actors.
            if has_finished || self.node.stopping().is_final() {
                share.tether.detach();
            }
        }
    }
}
