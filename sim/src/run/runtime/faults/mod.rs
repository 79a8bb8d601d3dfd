//! Applies the injector's decisions to the simulated world.
//!
//! A plan's [`Episode`] becomes an entry of the event queue when it is armed or triggered. When
//! that entry is due, the injector marks the episode as active, and [`update_nodes`] brings each
//! node in line with its active faults. Anything that needs a call into madsim, such as killing
//! the tasks of a crashed node, is returned to the director as a [`NodeCommand`].

pub(crate) mod calls;
mod moments;
mod points;
#[cfg(test)]
mod tests;

use std::task::Waker;

use steadfast_base::runtime::NodeId;

pub use self::moments::{has_moments, is_fault_due, reach_moment};
pub(crate) use self::points::fault_point;
use super::disk::corrupt;
use super::event_queue::QueuedEvent;
use super::network::release_throttled;
use super::node::{begin_stop, terminate_program};
use super::state::{DeadIncarnation, State, nanoseconds};
use crate::fault::{Episode, Fault};
use crate::plan::Key;
use crate::run::disk::LossReport;
use crate::run::injector::Healed;
use crate::run::runtime::annotate::annotate;
use crate::run::runtime::network::stack::kernel::Exit;
use crate::trace::annotation::ProgramEvent;
use crate::trace::{DiskEvent, FaultEvent, NodeEvent, RunEvent, TraceEvent};

/// A call that the director makes into madsim after the world's lock is released. Commands are
/// executed in order.
pub(crate) enum NodeCommand {
    /// Kills the tasks of a dead incarnation.
    Kill {
        /// The node.
        node: NodeId,
        /// Dropped after the kill.
        dead: Box<DeadIncarnation>,
    },
    /// Starts the node's next incarnation.
    Start(NodeId),
    /// Stops the node's program gracefully.
    Stop(NodeId),
    /// Pauses the node.
    Pause(NodeId),
    /// Resumes the node.
    Resume(NodeId),
}

/// Makes madsim drop the tasks of a node. The world's lock must not be held.
pub(crate) fn kill_tasks(madsim: &madsim::runtime::Handle, id: madsim::task::NodeId) {
    // Resume first: the tasks of a paused node would be dropped inside `kill`, under
    // madsim's locks. Those of a running node are dropped when they are next scheduled.
    madsim.resume(id);
    madsim.kill(id);
}

/// Arms all episodes. Their start times count from `origin`.
pub(crate) fn arm_episodes(state: &mut State, now: u64, origin: u64) {
    state.injector.moments.arm(origin);
    for (episode, start) in state.injector.arm() {
        record_fault(state, now, FaultEvent::Armed { episode });
        if let Some(start) = start {
            let due = origin.saturating_add(nanoseconds(start));
            state
                .event_queue
                .push(now, due, QueuedEvent::EpisodeStart(episode));
        }
    }
}

/// Starts an episode.
pub(crate) fn begin_episode(
    state: &mut State,
    now: u64,
    index: u32,
    commands: &mut Vec<NodeCommand>,
) {
    if let Some(episode) = state.injector.begin(now, index) {
        state.note_step(now, index);
        apply_episode(state, now, index, &episode, commands);
    }
}

/// Records the start of an episode, and applies its immediate effects.
fn apply_episode(
    state: &mut State,
    now: u64,
    index: u32,
    episode: &Episode,
    commands: &mut Vec<NodeCommand>,
) {
    let fired = FaultEvent::Fired {
        episode: index,
        fault: episode.fault,
        target: episode.target.clone(),
    };
    record_fault(state, now, fired);
    if let Some(duration) = episode.duration {
        let due = now.saturating_add(nanoseconds(duration));
        state
            .event_queue
            .push(now, due, QueuedEvent::EpisodeEnd(index));
    }
    let fault = episode.fault;
    if episode.is_on_links() {
        let covers = state.injector.traffic.links_of(&episode.target);
        if fault == Fault::Reset {
            let mut wakers = Vec::new();
            state.with_kernel(now, &mut wakers, |kernel| kernel.reset_links(index, covers));
            state.event_queue.released.append(&mut wakers);
        } else if fault == (Fault::Cut { in_flight: true }) && state.lose_in_flight(now, covers) {
            state.mark_effective(now, index);
        }
    } else if let Fault::Corrupt(how) = fault {
        for node in state.ids().filter(|node| episode.target.covers_node(*node)) {
            corrupt(state, now, index, node, how);
        }
    } else {
        for node in state.ids().filter(|node| episode.target.covers_node(*node)) {
            let has_effect = end_program(state, now, node, fault, commands);
            if has_effect {
                state.mark_effective(now, index);
            }
        }
        update_nodes(state, now, commands);
    }
}

/// Crashes, kills or stops a node if that is what the fault does. Returns whether it had an effect.
fn end_program(
    state: &mut State,
    now: u64,
    node: NodeId,
    fault: Fault,
    commands: &mut Vec<NodeCommand>,
) -> bool {
    if fault == Fault::Stop {
        return restart(state, now, node, commands);
    }
    let dead = if let Fault::Crash { wipe_disk } = fault {
        if state.node(node).instance.is_none() {
            return crash_idle_machine(state, now, node, wipe_disk);
        }
        crash_machine(state, now, node, wipe_disk)
    } else if fault == Fault::Kill {
        terminate_program(state, now, node, Exit::Killed)
    } else {
        None
    };
    let Some(dead) = dead.map(Box::new) else {
        return false;
    };
    commands.push(NodeCommand::Kill { node, dead });
    true
}

/// Crashes a machine on which no program runs. Returns whether it has lost data.
fn crash_idle_machine(state: &mut State, now: u64, node: NodeId, wipe_disk: bool) -> bool {
    // A program that was killed or has stopped may have left data in the page cache.
    let no_incarnation = 0;
    let mut has_lost = lose_page_cache(state, now, node, no_incarnation);
    if wipe_disk {
        has_lost |= state.node_mut(node).disk.wipe();
    }
    has_lost
}

/// Stops a node's program gracefully. It starts again once it has exited and no episode keeps it
/// down. Returns `false` if it is down or already stopping.
pub(super) fn restart(
    state: &mut State,
    now: u64,
    node: NodeId,
    commands: &mut Vec<NodeCommand>,
) -> bool {
    if !begin_stop(state, now, node) {
        return false;
    }
    let program = &mut state.node_mut(node).program;
    program.restart_at = Some(now);
    program.was_blocked = true;
    commands.push(NodeCommand::Stop(node));
    true
}

/// Crashes a node, discarding its memory and unsynced data. Returns `None` if it was
/// down.
pub(crate) fn crash(state: &mut State, now: u64, node: NodeId) -> Option<DeadIncarnation> {
    let wiped = false;
    crash_machine(state, now, node, wiped)
}

/// Like [`crash`], and also deletes the synced data if `wiped` is set.
fn crash_machine(
    state: &mut State,
    now: u64,
    node: NodeId,
    wiped: bool,
) -> Option<DeadIncarnation> {
    let (incarnation, mut dead) = state.take_incarnation(now, node)?;
    lose_page_cache(state, now, node, incarnation.0);
    if wiped {
        state.node_mut(node).disk.wipe();
    }
    let event = TraceEvent::Node(NodeEvent::Crashed { incarnation, wiped });
    state.record(now, Some(node), event);
    state.with_kernel(now, &mut dead.wakers, |kernel| {
        kernel.crash(node, incarnation.0);
    });
    Some(dead)
}

/// Discards the unsynced data of a node, and returns whether it had any.
fn lose_page_cache(state: &mut State, now: u64, node: NodeId, incarnation: u32) -> bool {
    let seed = state.seed;
    let report = if state.annotator.is_some() {
        LossReport::Detailed
    } else {
        LossReport::Brief
    };
    let node_state = state.node_mut(node);
    let torn = !node_state.faults.torn_tail.is_empty();
    let key = Key::new(seed, "crash")
        .with(u64::from(node.0))
        .with(u64::from(incarnation));
    node_state.disk.tree.write_back(now);
    let losses = node_state.disk.crash(torn.then_some(key), report);
    let undone_changes = node_state.disk.take_undone_changes();
    let survivors = std::mem::take(&mut node_state.disk.tree.survivors);
    if !survivors.is_empty() {
        for episode in node_state.faults.torn_tail.clone() {
            state.injector.mark_effective_untraced(episode);
        }
    }
    for (path, len) in survivors {
        annotate(state, now, node, || ProgramEvent::Survived { path, len });
    }
    let is_torn = losses.iter().any(|loss| loss.torn);
    let has_lost = !losses.is_empty();
    for loss in losses {
        if let Some(details) = loss.details {
            annotate(state, now, node, || ProgramEvent::Lost {
                path: details.path,
                len: details.changed_len,
                remainder: details.remainder,
                on_ext4: details.on_ext4,
            });
        }
        let event = TraceEvent::Disk(DiskEvent::Lost {
            file: loss.file,
            len: loss.len,
            torn: loss.torn,
        });
        state.record(now, Some(node), event);
    }
    for text in undone_changes {
        annotate(state, now, node, || ProgramEvent::Undone(text.clone()));
        state.record_note(now, Some(node), text.into());
    }
    if is_torn {
        state.mark_effective_on(now, node, |faults| &faults.torn_tail);
    }
    has_lost
}

/// Ends an episode that has expired or whose end trigger fired.
pub(crate) fn end_episode(
    state: &mut State,
    now: u64,
    index: u32,
    commands: &mut Vec<NodeCommand>,
) {
    if let Some(healed) = state.injector.end(now, index) {
        on_healed(state, now, &[healed], commands);
    }
}

/// Heals a quorum of nodes; see
/// [`Injector::heal_core`](crate::run::injector::Injector::heal_core).
pub(crate) fn heal_core(
    state: &mut State,
    now: u64,
    core: Vec<NodeId>,
    commands: &mut Vec<NodeCommand>,
) {
    let healed = state.injector.heal_core(now, &core);
    state.record(now, None, TraceEvent::Run(RunEvent::CoreHealed { core }));
    on_healed(state, now, &healed, commands);
}

/// Heals the remaining faults, except that crashed nodes stay down.
pub(crate) fn heal_rest(state: &mut State, now: u64, commands: &mut Vec<NodeCommand>) {
    let healed = state.injector.heal_rest(now);
    on_healed(state, now, &healed, commands);
}

/// Heals the remaining faults, including crashes, and makes the pending restarts due.
pub(crate) fn heal_all(state: &mut State, now: u64, commands: &mut Vec<NodeCommand>) {
    let healed = state.injector.heal_all(now);
    on_healed(state, now, &healed, commands);
    for node in state.ids() {
        if let Some(due) = &mut state.node_mut(node).program.restart_at {
            *due = now;
        }
        restart_if_due(state, now, node, commands);
    }
}

/// Records that episodes have healed and lifts the effects that no other episode
/// sustains.
fn on_healed(state: &mut State, now: u64, episodes: &[Healed], commands: &mut Vec<NodeCommand>) {
    for &Healed { episode, after } in episodes {
        record_fault(state, now, FaultEvent::Healed { episode, after });
    }
    release_throttled(state, now);
    state.release_held(now);
    update_nodes(state, now, commands);
}

/// Transitions every node to the faults of the active episodes.
fn update_nodes(state: &mut State, now: u64, commands: &mut Vec<NodeCommand>) {
    for node in state.ids() {
        let next = state.injector.node_faults(node);
        if state.node(node).faults == next {
            continue;
        }
        let last = std::mem::replace(&mut state.node_mut(node).faults, next);
        state.node_mut(node).program.undisturbed_since = now;
        crash_after_disk_failure(state, now, node, commands);
        let next = &state.node(node).faults;
        let starts = !last.crash.is_empty() && next.crash.is_empty();
        let was_paused = !last.pause.is_empty();
        let is_paused = !next.pause.is_empty();
        let disk_recovers = !last.disk_stall.is_empty() && next.disk_stall.is_empty();
        if disk_recovers {
            let mut waiting = std::mem::take(&mut state.node_mut(node).disk.waiting);
            state.event_queue.released.append(&mut waiting);
            state.event_queue.wake_pump();
        }
        if state.node(node).instance.is_some() {
            apply_clock_faults(state, now, node);
            match (was_paused, is_paused) {
                (false, true) => {
                    commands.push(NodeCommand::Pause(node));
                    state.record(now, Some(node), TraceEvent::Node(NodeEvent::Paused));
                }
                (true, false) => {
                    state.node_mut(node).program.was_blocked = true;
                    commands.push(NodeCommand::Resume(node));
                    state.record(now, Some(node), TraceEvent::Node(NodeEvent::Resumed));
                }
                (false, false) | (true, true) => {}
            }
        } else if starts {
            let previous = std::mem::take(&mut state.node_mut(node).program);
            state.node_mut(node).retired.push(previous);
            commands.push(NodeCommand::Start(node));
        } else {
            restart_if_due(state, now, node, commands);
        }
    }
}

/// Crashes a node whose writes or syncs have failed, once those faults have ended.
///
/// As an episode of its own, the crash could be delayed by shrinking. The disk would then work again
/// with a hole in a log, which few correct programs survive.
fn crash_after_disk_failure(
    state: &mut State,
    now: u64,
    id: NodeId,
    commands: &mut Vec<NodeCommand>,
) {
    let survives = state.progress.survives_disk_failures && state.node(id).instance.is_some();
    let node = state.node_mut(id);
    let has_ended = node.faults.failed_write.is_empty() && node.faults.failed_sync.is_empty();
    if has_ended && std::mem::take(&mut node.disk.has_failed) && !survives {
        end_program(state, now, id, Fault::Crash { wipe_disk: false }, commands);
        let program = &mut state.node_mut(id).program;
        program.restarts = 0;
        program.restart_at = Some(now);
    }
}

/// Starts a program whose restart is due, unless a crash or a stalled disk prevents it.
pub(super) fn restart_if_due(
    state: &mut State,
    now: u64,
    id: NodeId,
    commands: &mut Vec<NodeCommand>,
) {
    let is_stopping = state.progress.is_stopping;
    let node = state.node_mut(id);
    let is_blocked = !node.faults.crash.is_empty() || !node.faults.disk_stall.is_empty();
    let can_start = node.instance.is_none() && !is_blocked && !is_stopping;
    if can_start && node.program.restart_at.is_some_and(|due| due <= now) {
        node.program.restart_at = None;
        commands.push(NodeCommand::Start(id));
    }
}

/// Returns whether the node must be paused as soon as it starts, and records the pause
/// if so.
pub(crate) fn pauses_at_start(state: &mut State, now: u64, node: NodeId) -> bool {
    let paused = !state.node(node).faults.pause.is_empty();
    if paused {
        state.record(now, Some(node), TraceEvent::Node(NodeEvent::Paused));
    }
    paused
}

/// Applies the active clock faults to a node's clock.
pub(crate) fn apply_clock_faults(state: &mut State, now: u64, node: NodeId) {
    let node_state = &mut state.nodes[node.0 as usize - 1];
    node_state.clock.set_offset(node_state.faults.offset_ms);
    if !node_state.clock_waiting.is_empty() {
        state
            .event_queue
            .released
            .append(&mut node_state.clock_waiting);
        state.event_queue.wake_pump();
    }
    let rate = node_state.faults.rate;
    let slow = node_state.faults.slow_factor;
    let changed = node_state.clock.set_rates(now, rate, slow);
    if let Some(instance) = &node_state.instance {
        instance.set_clock_offset(node_state.clock.ahead());
    }
    if changed {
        let moved = state.event_queue.reschedule(now, node, &node_state.clock);
        if moved > 0 {
            state.note_timer_set(now, node);
        }
    }
}

/// Returns whether the node's disk is stalled. If so, `waker` is woken when the stall
/// may have ended.
pub(crate) fn is_disk_stalled(state: &mut State, now: u64, node: NodeId, waker: &Waker) -> bool {
    if !state.mark_effective_on(now, node, |faults| &faults.disk_stall) {
        return false;
    }
    state.node_mut(node).program.was_blocked = true;
    let waiting = &mut state.node_mut(node).disk.waiting;
    if !waiting.iter().any(|known| known.will_wake(waker)) {
        waiting.push(waker.clone());
    }
    true
}

fn record_fault(state: &mut State, now: u64, event: FaultEvent) {
    state.record(now, None, TraceEvent::Fault(event));
}
