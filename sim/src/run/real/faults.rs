//! Applies faults to processes, network paths and disks.

use std::collections::BTreeSet;
use std::fs;

use nix::sys::signal::Signal;
use steadfast::runtime::{Incarnation, NodeId};

use super::controller::Controller;
use super::nodes::ExitCause;
use super::path::PathCondition;
use super::protocol::{NodeCommand, NodeConfig};
use crate::fault::{AnyFault, Episode, Fault};
use crate::plan::Plan;
use crate::run::injector::{Healed, NodeFaults, Transition};
use crate::run::runtime::{DiskFault, DiskFaults, nanoseconds};
use crate::trace::{FaultEvent, NodeEvent, RunEvent, TraceEvent};

/// Removes the episodes that cannot be injected into real processes, and returns the names
/// of their faults.
pub(super) fn remove_unsupported(plan: &mut Plan, loses_packets: bool) -> Vec<String> {
    let is_supported = |episode: &Episode| match episode.fault.decode() {
        // The proxy and the disk wrapper do not implement extended faults.
        AnyFault::Extended(_) => false,
        AnyFault::Cut { .. }
        | AnyFault::Hold
        | AnyFault::Delay(_)
        | AnyFault::Crash { .. }
        | AnyFault::Pause
        | AnyFault::DiskError { .. }
        | AnyFault::DiskFull => true,
        AnyFault::Drop { .. } => loses_packets,
        // TCP masks duplication and reordering, all processes share one clock, and a killed
        // process loses no written data.
        AnyFault::Duplicate { .. }
        | AnyFault::Reorder { .. }
        | AnyFault::Slow { .. }
        | AnyFault::ClockOffset { .. }
        | AnyFault::ClockDrift { .. }
        | AnyFault::TornTail => false,
    };
    let (kept, left_out) = std::mem::take(&mut plan.episodes)
        .into_iter()
        .partition(is_supported);
    plan.episodes = kept;
    let words = BTreeSet::from_iter(left_out.iter().map(|episode| episode.fault.word()));
    words.into_iter().map(str::to_owned).collect()
}

fn disk(faults: &NodeFaults) -> DiskFaults {
    let errors = faults.disk_error.iter().map(|error| error.probability);
    let delays = faults.disk_delay.iter().map(|active| active.delay);
    DiskFaults {
        full: !faults.disk_full.is_empty(),
        stalled: !faults.disk_stall.is_empty(),
        errors: errors.fold(0.0, f64::max),
        delays: delays.collect(),
    }
}

impl Controller<'_> {
    /// Arms all episodes.
    pub(super) fn arm(&mut self) {
        for (episode, start) in self.injector.arm() {
            self.record_fault(FaultEvent::Armed { episode });
            if let Some(start) = start {
                self.due
                    .insert((nanoseconds(start), Transition::Start(episode)));
            }
        }
    }

    /// Starts the next incarnation of a node.
    pub(super) fn start(&mut self, node: NodeId) {
        let now = self.now();
        let Some(address) = self.proxy.address(node) else {
            return;
        };
        let operations = self
            .plan
            .operations
            .iter()
            .filter(|operation| operation.node == node && nanoseconds(operation.at) >= now);
        let begin = NodeConfig {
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
            disk: disk(&self.nodes.get(node).faults),
        };
        self.begin_source(node, now);
        match self.nodes.start(&begin) {
            Ok(()) => self.update_paths(),
            Err(error) => self.os_error = Some(error),
        }
        if !self.nodes.get(node).faults.pause.is_empty() {
            self.pause(node);
        }
    }

    /// Starts or ends an episode.
    pub(super) fn change(&mut self, due: Transition) {
        self.count_packets();
        let now = self.now();
        match due {
            Transition::Start(index) => {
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
                    self.due.insert((end, Transition::End(index)));
                }
                self.crash(index, &episode);
            }
            Transition::End(index) => {
                let Some(healed) = self.injector.end(now, index) else {
                    return;
                };
                self.healed(&[healed]);
            }
        }
        self.update();
    }

    /// Heals all faults and restarts the nodes that are down.
    pub(super) fn heal(&mut self) {
        self.count_packets();
        let now = self.now();
        let core = self.plan.topology.ids().collect::<Vec<_>>();
        let mut healed = self.injector.heal_core(now, &core);
        healed.extend(self.injector.heal_rest(now));
        self.record(None, TraceEvent::Run(RunEvent::CoreHealed { core }));
        self.healed(&healed);
        self.update();
    }

    fn healed(&mut self, episodes: &[Healed]) {
        for &Healed { episode, after } in episodes {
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
            if was_up && let Some(process) = &state.process {
                process.signal(Signal::SIGKILL);
                state.exit_cause = Some(ExitCause::Killed { wiped: wipe_disk });
            } else if wipe_disk {
                match &mut state.exit_cause {
                    Some(ExitCause::Killed { wiped }) => *wiped = true,
                    Some(ExitCause::Stopping) | None => self.wipe(node),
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
        let must_restart = std::mem::take(&mut state.must_restart);
        if state.has_started() {
            let crashed = NodeEvent::Crashed { incarnation, wiped };
            self.record(Some(node), TraceEvent::Node(crashed));
        }
        if must_restart {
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

    /// Transitions every node and path to the faults of the active episodes.
    fn update(&mut self) {
        for node in self.plan.topology.ids() {
            let next = self.injector.node_faults(node);
            let state = self.nodes.get(node);
            let last = std::mem::replace(&mut state.faults, next.clone());
            if last == next {
                continue;
            }
            let is_up = state.is_up();
            if is_up
                && disk(&last) != disk(&next)
                && let Some(process) = &mut state.process
            {
                process.command(&NodeCommand::Disk(disk(&next)));
            }
            let starts = !last.crash.is_empty() && next.crash.is_empty();
            if state.process.is_some() && !is_up {
                // The killed process must exit before the next one can take its address and files.
                state.must_restart |= starts;
                continue;
            }
            let was_paused = !last.pause.is_empty();
            let is_paused = !next.pause.is_empty();
            if is_up && is_paused && !was_paused {
                self.pause(node);
                for episode in &next.pause {
                    self.mark_effective(*episode);
                }
            } else if is_up && was_paused && !is_paused {
                self.resume(node);
            } else if !is_up && starts {
                self.start(node);
            }
        }
        self.update_paths();
    }

    /// Updates each path with its active faults and whether its destination is listening.
    pub(super) fn update_paths(&mut self) {
        let nodes = &self.nodes;
        let injector = &self.injector;
        let set = self.proxy.set(|from, to| {
            // A node listens before it reports that it has started.
            let end = nodes.states.get(&to);
            let is_listening = end.is_some_and(|end| end.is_up() && end.has_started());
            PathCondition::new(is_listening, &injector.link_faults(from, to))
        });
        self.os_error = self.os_error.take().or(set.err());
    }

    /// Credits dropped packets to the active faults. Must be called before the faults
    /// change.
    fn count_packets(&mut self) {
        if let Err(error) = self.proxy.count_packets() {
            self.os_error = Some(error);
        }
        self.mark_effective_paths();
    }

    /// Marks the faults that have affected a path as effective.
    pub(super) fn mark_effective_paths(&mut self) {
        for (from, to) in self.proxy.take_hit() {
            for fault in self.injector.link_faults(from, to) {
                self.mark_effective(fault.episode);
            }
        }
    }

    /// Marks a node's disk faults of this kind as effective.
    pub(super) fn on_disk_fault_hit(&mut self, node: NodeId, fault: DiskFault) {
        let faults = &self.nodes.get(node).faults;
        let episodes: Vec<u32> = match fault {
            DiskFault::Full => faults.disk_full.clone(),
            DiskFault::Stall => faults.disk_stall.clone(),
            DiskFault::Error => faults
                .disk_error
                .iter()
                .map(|active| active.episode)
                .collect(),
            DiskFault::Delay => faults
                .disk_delay
                .iter()
                .map(|active| active.episode)
                .collect(),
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
    use std::time::Duration;

    use super::*;
    use crate::fault::{Corruption, ExtendedFault, Target};

    #[test]
    fn extended_faults_are_removed_and_reported() {
        let bytes_per_second = 1;
        let faults = [
            ExtendedFault::LinkBandwidth { bytes_per_second }.into(),
            Fault::Pause,
            ExtendedFault::Corrupt(Corruption::FlipBit).into(),
        ];
        let during = |fault| Episode::during(fault, Target::All, Duration::ZERO..Duration::MAX);
        let mut plan = Plan::new("real", 0, 3);
        plan.episodes = faults.map(during).into();
        assert_eq!(
            remove_unsupported(&mut plan, true),
            ["flip_bit", "link_bandwidth"]
        );
        assert_eq!(plan.episodes, [during(Fault::Pause)]);
    }
}
