//! Applies faults to processes, network paths and disks.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use nix::sys::signal::Signal;
use steadfast::runtime::{Incarnation, NodeId};

use super::controller::Play;
use super::nodes::Leaving;
use super::path::PathCondition;
use super::protocol::{Begin, Order};
use crate::fault::{Episode, Fault};
use crate::plan::Plan;
use crate::run::injector::{Change, Condition};
use crate::run::runtime::{DiskCondition, DiskFault, nanoseconds};
use crate::trace::{FaultEvent, NodeEvent, RunEvent, TraceEvent};

/// Removes the episodes that cannot be injected into real processes, and returns the names
/// of their faults.
pub(super) fn leave_out(plan: &mut Plan, loses_packets: bool) -> Vec<String> {
    let can_be = |episode: &Episode| match episode.fault {
        // The proxy and the disk wrapper do not implement extended faults.
        _ if episode.fault.extended().is_some() => false,
        Fault::Cut { .. }
        | Fault::Hold
        | Fault::Delay(_)
        | Fault::Crash { .. }
        | Fault::Pause
        | Fault::DiskError { .. }
        | Fault::DiskFull => true,
        Fault::Drop { .. } => loses_packets,
        // TCP masks duplication and reordering, all processes share one clock, and a killed
        // process loses no written data.
        Fault::Duplicate { .. }
        | Fault::Reorder { .. }
        | Fault::Slow { .. }
        | Fault::ClockOffset { .. }
        | Fault::ClockDrift { .. }
        | Fault::TornTail => false,
    };
    let (kept, left_out) = std::mem::take(&mut plan.episodes)
        .into_iter()
        .partition(can_be);
    plan.episodes = kept;
    let names = left_out
        .iter()
        .map(|episode: &Episode| episode.fault.word());
    names
        .collect::<BTreeSet<_>>()
        .into_iter()
        .map(str::to_owned)
        .collect()
}

fn disk(condition: &Condition) -> DiskCondition {
    let errors = condition.disk_error.iter().map(|error| error.probability);
    DiskCondition {
        full: !condition.disk_full.is_empty(),
        stalled: !condition.disk_stall.is_empty(),
        errors: errors.fold(0.0, f64::max),
        delays: condition.disk_delay.iter().map(|it| it.delay).collect(),
    }
}

impl Play<'_> {
    /// Arms all episodes.
    pub(super) fn arm(&mut self) {
        for (episode, start) in self.injector.arm() {
            self.record_fault(FaultEvent::Armed { episode });
            if let Some(start) = start {
                self.due
                    .insert((nanoseconds(start), Change::Begins(episode)));
            }
        }
    }

    /// Starts the next incarnation of a node.
    pub(super) fn start(&mut self, node: NodeId) {
        let now = self.now();
        let Some(address) = self.proxy.address(node) else {
            return;
        };
        let operations = self.plan.operations.iter();
        let operations = operations.filter(|it| it.node == node && nanoseconds(it.at) >= now);
        let begin = Begin {
            parent: std::process::id().cast_signed(),
            plan: self.plan.clone(),
            operations: operations.cloned().collect(),
            node,
            incarnation: self.nodes.next(node),
            start: self.start,
            folder: self.nodes.files(node),
            shared: self.nodes.shared(),
            address,
            peers: self.proxy.peers(node),
            disk: disk(&self.nodes.get(node).condition),
        };
        self.begin_source(node, now);
        match self.nodes.start(&begin) {
            Ok(()) => self.update_paths(),
            Err(error) => self.trouble = Some(error),
        }
        if !self.nodes.get(node).condition.pause.is_empty() {
            self.pause(node);
        }
    }

    /// Starts or ends an episode.
    pub(super) fn change(&mut self, due: Change) {
        self.count_packets();
        let now = self.now();
        match due {
            Change::Begins(index) => {
                let Some(episode) = self.injector.begin(now, index) else {
                    return;
                };
                self.record_fault(FaultEvent::Fired {
                    episode: index,
                    fault: episode.fault,
                    target: episode.target.clone(),
                });
                if let Some(duration) = episode.duration {
                    let end = now.saturating_add(nanoseconds(duration));
                    self.due.insert((end, Change::Ends(index)));
                }
                self.crash(index, &episode);
            }
            Change::Ends(index) => {
                let Some(after) = self.injector.end(now, index) else {
                    return;
                };
                self.healed(&[(index, after)]);
            }
        }
        self.update();
    }

    /// Heals all faults and restarts the nodes that are down.
    pub(super) fn heal(&mut self) {
        self.count_packets();
        let (now, core) = (self.now(), self.plan.topology.ids().collect::<Vec<_>>());
        let mut healed = self.injector.heal_core(now, &core);
        healed.extend(self.injector.heal_rest(now));
        self.record(None, TraceEvent::Run(RunEvent::CoreHealed { core }));
        self.healed(&healed);
        self.update();
    }

    fn healed(&mut self, episodes: &[(u32, Duration)]) {
        for &(episode, after) in episodes {
            self.record_fault(FaultEvent::Healed { episode, after });
        }
    }

    fn crash(&mut self, index: u32, episode: &Episode) {
        let Fault::Crash { wipe_disk } = episode.fault else {
            return;
        };
        let nodes = self.plan.topology.ids();
        for node in nodes.filter(|node| episode.target.covers_node(*node)) {
            let state = self.nodes.get(node);
            let was_up = state.is_up();
            if let (Some(process), true) = (&state.process, was_up) {
                process.signal(Signal::SIGKILL);
                state.leaving = Some(Leaving::Killed { wiped: wipe_disk });
            } else if wipe_disk {
                match &mut state.leaving {
                    Some(Leaving::Killed { wiped }) => *wiped = true,
                    Some(Leaving::Stopping) | None => self.wipe(node),
                }
            }
            if was_up || wipe_disk {
                self.mark_effective(index);
            }
        }
    }

    /// Handles the exit of a killed node process.
    pub(super) fn crashed(&mut self, node: NodeId, wiped: bool) {
        if wiped {
            self.wipe(node);
        }
        let state = self.nodes.get(node);
        let incarnation = Incarnation(state.incarnation);
        let starts_again = std::mem::take(&mut state.starts_again);
        if state.has_started {
            let crashed = NodeEvent::Crashed { incarnation, wiped };
            self.record(Some(node), TraceEvent::Node(crashed));
        }
        if starts_again {
            self.start(node);
        } else {
            self.update_paths();
        }
    }

    fn wipe(&self, node: NodeId) {
        // The directory may not exist yet.
        drop(fs::remove_dir_all(self.nodes.files(node)));
    }

    fn pause(&mut self, node: NodeId) {
        if let Some(process) = &self.nodes.get(node).process {
            process.signal(Signal::SIGSTOP);
            self.record(Some(node), TraceEvent::Node(NodeEvent::Paused));
        }
    }

    fn resume(&mut self, node: NodeId) {
        // Record the event first, so that it precedes the node's next events.
        self.record(Some(node), TraceEvent::Node(NodeEvent::Resumed));
        if let Some(process) = &self.nodes.get(node).process {
            process.signal(Signal::SIGCONT);
        }
    }

    /// Transitions every node and path to the condition given by the active episodes.
    fn update(&mut self) {
        for node in self.plan.topology.ids() {
            let next = self.injector.condition(node);
            let state = self.nodes.get(node);
            let last = std::mem::replace(&mut state.condition, next.clone());
            if last == next {
                continue;
            }
            let is_up = state.is_up();
            if is_up
                && disk(&last) != disk(&next)
                && let Some(process) = &mut state.process
            {
                process.order(&Order::Disk(disk(&next)));
            }
            let starts = !last.crash.is_empty() && next.crash.is_empty();
            if state.process.is_some() && !is_up {
                state.starts_again |= starts;
                continue;
            }
            match (last.pause.is_empty(), next.pause.is_empty()) {
                (true, false) if is_up => {
                    self.pause(node);
                    for episode in &next.pause {
                        self.mark_effective(*episode);
                    }
                }
                (false, true) if is_up => self.resume(node),
                _ if starts && !is_up => self.start(node),
                _ => {}
            }
        }
        self.update_paths();
    }

    /// Updates each path with its active faults and whether its destination is listening.
    pub(super) fn update_paths(&mut self) {
        let (nodes, injector) = (&self.nodes, &self.injector);
        let set = self.proxy.set(|from, to| {
            // A node listens before it reports that it has started.
            let end = nodes.states.get(&to);
            let leads_on = end.is_some_and(|end| end.is_up() && end.has_started);
            PathCondition::new(leads_on, &injector.on_link(from, to))
        });
        self.trouble = self.trouble.take().or(set.err());
    }

    /// Credits dropped packets to the active faults. Must be called before the faults
    /// change.
    fn count_packets(&mut self) {
        if let Err(error) = self.proxy.count_packets() {
            self.trouble = Some(error);
        }
        self.look_at_paths();
    }

    /// Marks the faults that have affected a path as effective.
    pub(super) fn look_at_paths(&mut self) {
        for (from, to) in self.proxy.take_struck() {
            for fault in self.injector.on_link(from, to) {
                self.mark_effective(fault.episode);
            }
        }
    }

    /// Marks a node's disk faults of this kind as effective.
    pub(super) fn disk_struck(&mut self, node: NodeId, fault: DiskFault) {
        let condition = &self.nodes.get(node).condition;
        let episodes: Vec<u32> = match fault {
            DiskFault::Full => condition.disk_full.clone(),
            DiskFault::Stall => condition.disk_stall.clone(),
            DiskFault::Error => condition.disk_error.iter().map(|it| it.episode).collect(),
            DiskFault::Delay => condition.disk_delay.iter().map(|it| it.episode).collect(),
        };
        for episode in episodes {
            self.mark_effective(episode);
        }
    }

    fn mark_effective(&mut self, episode: u32) {
        if self.injector.mark_effective(episode) {
            self.record_fault(FaultEvent::Effective { episode });
        }
    }

    fn record_fault(&mut self, event: FaultEvent) {
        self.record(None, TraceEvent::Fault(event));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::{Corruption, ExtendedFault, Target};

    #[test]
    fn extended_faults_are_left_out_and_named() {
        let bytes_per_second = 1;
        let faults = [
            ExtendedFault::LinkBandwidth { bytes_per_second }.into(),
            Fault::Pause,
            ExtendedFault::Corrupt(Corruption::FlipBit).into(),
        ];
        let during = |fault| Episode::during(fault, Target::All, Duration::ZERO..Duration::MAX);
        let mut plan = Plan::new("real", 0, 3);
        plan.episodes = faults.map(during).into();
        assert_eq!(leave_out(&mut plan, true), ["flip_bit", "link_bandwidth"]);
        assert_eq!(plan.episodes, [during(Fault::Pause)]);
    }
}
