//! Dispatch of the due entries of the event queue, and madsim's callbacks into the world.
//!
//! Messages and timers are dispatched inside the callback of madsim's timer, without
//! scheduling a task. Everything else, including anything that calls into madsim, is
//! dispatched by the pump, a task of the world.

use std::sync::{Arc, MutexGuard, OnceLock, Weak};
use std::task::{Wake, Waker};
use std::time::Duration;

use madsim::Config;
use madsim::plugin::Simulator;
use madsim::rand::GlobalRng;
use madsim::task::NodeId as MadsimId;
use madsim::time::TimeHandle;
use steadfast_base::runtime::NodeId;

use super::event_queue::{Entry, QueuedEvent};
use super::faults::{
    NodeCommand, begin_episode, crash, end_episode, heal_all, restart, restart_if_due,
};
use super::node::{SimRuntime, terminate_program};
use super::shared::Shared;
use super::state::{State, nanoseconds};
use super::task::wake_on;
use crate::plan::Key;
use crate::run::runtime::network::stack::kernel::Exit;

/// Dispatches all due events. The caller must process `wakeups` and `commands` outside the
/// world's lock.
pub(crate) fn dispatch_due<'a>(
    world: &'a Shared,
    mut state: MutexGuard<'a, State>,
    now: u64,
    wakeups: &mut Wakeups,
    commands: &mut Vec<NodeCommand>,
) -> MutexGuard<'a, State> {
    reseed_at(&mut state, now);
    while let Some(entry) = state.event_queue.pop_due(now) {
        match entry.event {
            QueuedEvent::Timer(_) | QueuedEvent::Message(_) | QueuedEvent::Socket(_) => {
                state = dispatch_to_host(world, state, now, &entry, wakeups);
            }
            QueuedEvent::EpisodeStart(episode) => begin_episode(&mut state, now, episode, commands),
            QueuedEvent::EpisodeEnd(episode) => end_episode(&mut state, now, episode, commands),
            QueuedEvent::HealAll => heal_all(&mut state, now, commands),
            QueuedEvent::Restart(node) => {
                restart(&mut state, now, node, commands);
            }
            QueuedEvent::Panic => state.end_on_denied_panic(),
            QueuedEvent::PollPhases => {
                state.progress.must_poll_phases = true;
                for node in state.ids() {
                    restart_if_due(&mut state, now, node, commands);
                }
            }
            QueuedEvent::ProgramExit(node) => {
                if let Some(dead) = terminate_program(&mut state, now, node, Exit::Orderly) {
                    let dead = Box::new(dead);
                    commands.push(NodeCommand::Kill { node, dead });
                    restart_if_due(&mut state, now, node, commands);
                }
            }
        }
    }
    let released = state.event_queue.released.drain(..);
    wakeups.all.extend(released.map(|waker| (None, waker)));
    state.event_queue.rearm(now);
    state
}

/// Dispatches the due events that need no call into madsim, and leaves the rest to the
/// pump. madsim's timers are locked here, so no alarm can be registered.
fn dispatch_in_alarm<'a>(
    world: &'a Shared,
    mut state: MutexGuard<'a, State>,
    now: u64,
    wakeups: &mut Wakeups,
) -> MutexGuard<'a, State> {
    reseed_at(&mut state, now);
    while let Some(QueuedEvent::Timer(_) | QueuedEvent::Message(_) | QueuedEvent::Socket(_)) =
        state.event_queue.peek_due(now)
        && let Some(entry) = state.event_queue.pop_due(now)
    {
        state = dispatch_to_host(world, state, now, &entry, wakeups);
    }
    if state.event_queue.peek_due(now).is_some() || !state.event_queue.is_armed() {
        state.event_queue.wake_pump();
    }
    state
}

/// Dispatches a timer, a message or the timer of a connection, unless its entry is stale.
#[inline]
fn dispatch_to_host<'a>(
    world: &'a Shared,
    mut state: MutexGuard<'a, State>,
    now: u64,
    entry: &Entry,
    wakeups: &mut Wakeups,
) -> MutexGuard<'a, State> {
    let wakers = &mut wakeups.of_event;
    let host = if let QueuedEvent::Timer(slot) = entry.event
        && let Some((node, waker)) = state.event_queue.fire_timer(slot, entry)
    {
        wakers.push(waker);
        node.inspect(|node| state.note_runnable(now, *node))
    } else if let QueuedEvent::Message(slot) = entry.event
        && let Some(message) = state.links.take_arrival(slot, entry.sequence)
    {
        let receiver = message.id.to;
        if let Some(enqueued) = state.deliver(now, message, wakers) {
            // The waker may empty the inbox, so it must run before the next message arrives.
            if let Some(waker) = enqueued.receiver {
                let runtime = runtime_of(&state, Some(receiver));
                drop(state);
                world.no_earlier_than(now, || wake_on(runtime, waker));
                state = world.lock();
            }
            state.record_delivery(now, enqueued.id, enqueued.copy);
        }
        Some(receiver)
    } else if let QueuedEvent::Socket(slot) = entry.event {
        state.with_kernel(now, wakers, |kernel| kernel.tick(slot, entry.sequence))
    } else {
        None
    };
    for waker in wakers.drain(..) {
        wakeups.all.push((runtime_of(&state, host), waker));
    }
    state
}

fn runtime_of(state: &State, host: Option<NodeId>) -> Option<SimRuntime> {
    state.node(host?).instance.clone().map(SimRuntime)
}

/// The wakers of one dispatch. Its buffers can be reused.
#[derive(Default)]
pub(crate) struct Wakeups {
    of_event: Vec<Waker>,
    all: Vec<(Option<SimRuntime>, Waker)>,
}

impl Wakeups {
    /// Calls each waker as code of its host, so that it can read the clock or spawn a task.
    pub(crate) fn wake(&mut self) {
        for (runtime, waker) in self.all.drain(..) {
            wake_on(runtime, waker);
        }
    }
}

/// Switches to the new seed if the switch is due.
fn reseed_at(state: &mut State, now: u64) {
    let Some(reseed) = state.reseed.take_if(|reseed| now >= reseed.after) else {
        return;
    };
    state.seed = Key::new(state.seed, "reseed").with(reseed.seed).bits();
    state.links.reseed(state.seed);
    // The scheduler has its own random stream; skip ahead in it.
    for _ in 0..reseed.seed {
        madsim::rand::random::<u64>();
    }
}

/// The callback of madsim's timers.
pub(crate) struct Alarm(Arc<Shared>);

impl Alarm {
    /// Creates a waker that holds the world. It must be removed from the world at the end
    /// of the run to break the cycle.
    pub(crate) fn waker(world: &Arc<Shared>) -> Waker {
        Arc::new(Self(world.clone())).into()
    }
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        let world = &self.0;
        let mut state = world.lock();
        let mut wakeups = std::mem::take(&mut state.wakeups);
        // madsim fires its timers before it advances the readable time.
        let now = world.after_spin(state.event_queue.pop_alarm());
        state.event_queue.set_firing(true);
        state = dispatch_in_alarm(world, state, now, &mut wakeups);
        if !wakeups.all.is_empty() {
            drop(state);
            // A waker can do anything, such as close a socket or set a timer.
            world.no_earlier_than(now, || wakeups.wake());
            state = world.lock();
            if !state.event_queue.is_armed() {
                state.event_queue.wake_pump();
            }
        }
        state.event_queue.set_firing(false);
        state.wakeups = wakeups;
    }
}

/// A switch to another seed at a simulated time. The new seed determines task scheduling,
/// message and write latencies, and the effects of faults on them. Before the switch, the
/// trace is identical to that of the plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reseed {
    pub(crate) after: u64,
    pub(crate) seed: u64,
}

impl Reseed {
    /// Creates variant `number` of a run, identical to the original up to `after`.
    #[must_use]
    pub(crate) fn new(after: Duration, number: u32) -> Self {
        Self {
            after: nanoseconds(after),
            seed: u64::from(number) + 1,
        }
    }
}

/// A madsim plugin that notifies the world when a node is killed. It is registered with the
/// madsim runtime before the run and bound to the world during it.
pub(crate) struct WorldSimulator {
    world: OnceLock<Weak<Shared>>,
}

impl WorldSimulator {
    /// Binds the world. Later calls have no effect.
    pub(crate) fn bind(&self, world: &Arc<Shared>) {
        self.world.get_or_init(|| Arc::downgrade(world));
    }
}

impl Simulator for WorldSimulator {
    fn new(_rand: &GlobalRng, _time: &TimeHandle, _config: &Config) -> Self {
        Self {
            world: OnceLock::new(),
        }
    }

    fn reset_node(&self, id: MadsimId) {
        let Some(world) = self.world.get().and_then(Weak::upgrade) else {
            return;
        };
        let now = world.now();
        let dead = {
            let mut state = world.lock();
            state
                .find_madsim(id)
                .and_then(|node| crash(&mut state, now, node))
        };
        // Drop outside the lock, because destructors of the code under test may run.
        drop(dead);
    }
}
