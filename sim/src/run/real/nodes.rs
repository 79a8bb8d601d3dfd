//! The controller's view of the nodes of a run.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::mpsc::SyncSender;
use std::{fs, io};

use steadfast::runtime::{Incarnation, NodeId};

use super::figures::Resources;
use super::process::{NodeMessage, Process};
use super::protocol::{NodeCommand, NodeConfig};
use crate::run::injector::NodeFaults;
use crate::run::os::Stat;

/// The reason why a process is about to exit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExitCause {
    /// It was killed.
    Killed {
        /// Whether its files are deleted too.
        wiped: bool,
    },
    /// It was commanded to stop.
    Stopping,
}

/// The progress that an incarnation has reported, in order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    #[default]
    Spawned,
    /// It is listening.
    Started,
    Booted,
}

/// The end of a node's process.
pub(super) struct Reaped {
    pub(super) status: ExitStatus,
    pub(super) log_tail: String,
}

/// The state of one node.
#[derive(Default)]
pub(super) struct NodeState {
    pub(super) process: Option<Process>,
    /// The most recently started incarnation, or 0 before the first start.
    pub(super) incarnation: u32,
    pub(super) exit_cause: Option<ExitCause>,
    /// Whether to restart the node once its process has exited.
    pub(super) must_restart: bool,
    pub(super) stage: Stage,
    /// Whether its workload has ended.
    pub(super) is_driven: bool,
    /// Whether its check for convergence has ended. That need not follow the end of the workload.
    pub(super) is_settled: bool,
    /// The active faults.
    pub(super) faults: NodeFaults,
}

impl NodeState {
    pub(super) fn has_started(&self) -> bool {
        self.stage >= Stage::Started
    }

    pub(super) fn is_booted(&self) -> bool {
        self.stage == Stage::Booted
    }

    /// Returns whether the process is running and not about to exit.
    pub(super) const fn is_up(&self) -> bool {
        self.process.is_some() && self.exit_cause.is_none()
    }
}

/// All nodes, their processes and their files.
pub(super) struct Nodes {
    pub(super) states: BTreeMap<NodeId, NodeState>,
    /// The arguments that start this program as a node.
    arguments: Vec<String>,
    folder: TempDir,
    messages: SyncSender<NodeMessage>,
    /// The ids of all processes started so far.
    started: Vec<u32>,
}

/// A temporary directory that is removed on drop.
struct TempDir(PathBuf);

impl TempDir {
    fn new(start: u64) -> io::Result<Self> {
        let name = format!("steadfast-{}-{start}", std::process::id());
        let path = std::env::temp_dir().join(name);
        fs::create_dir(&path)?;
        Ok(Self(path))
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        // Anything that cannot be removed is left in the temporary directory.
        drop(fs::remove_dir_all(&self.0));
    }
}

impl Nodes {
    pub(super) fn new(
        ids: impl Iterator<Item = NodeId>,
        arguments: Vec<String>,
        start: u64,
        messages: SyncSender<NodeMessage>,
    ) -> io::Result<Self> {
        let folder = TempDir::new(start)?;
        fs::create_dir(folder.0.join("shared"))?;
        Ok(Self {
            states: ids.map(|id| (id, NodeState::default())).collect(),
            arguments,
            folder,
            messages,
            started: Vec::new(),
        })
    }

    /// Returns the storage directory of a node.
    pub(super) fn files(&self, node: NodeId) -> PathBuf {
        self.folder.0.join(node.to_string())
    }

    /// Returns the directory shared by all nodes.
    pub(super) fn shared(&self) -> PathBuf {
        self.folder.0.join("shared")
    }

    pub(super) fn get(&mut self, node: NodeId) -> &mut NodeState {
        self.states.entry(node).or_default()
    }

    /// Returns a node's next incarnation.
    pub(super) fn next(&mut self, node: NodeId) -> Incarnation {
        Incarnation(self.get(node).incarnation + 1)
    }

    /// Starts a process for the next incarnation of a node.
    pub(super) fn start(&mut self, config: &NodeConfig) -> io::Result<()> {
        let name = format!("{}.{}.log", config.node, config.incarnation);
        let log = self.folder.0.join(name);
        let process = Process::start(&self.arguments, config, log, self.messages.clone())?;
        self.started.push(process.id());
        let state = self.get(config.node);
        *state = NodeState {
            process: Some(process),
            incarnation: config.incarnation.0,
            faults: state.faults.clone(),
            ..NodeState::default()
        };
        Ok(())
    }

    /// Reaps a node process that has closed its output.
    pub(super) fn reap(&mut self, node: NodeId) -> io::Result<Option<Reaped>> {
        let Some(mut process) = self.get(node).process.take() else {
            return Ok(None);
        };
        let status = process.wait()?;
        let log_tail = process.log_tail();
        Ok(Some(Reaped { status, log_tail }))
    }

    /// Sends a command to all running nodes that satisfy `holds`.
    pub(super) fn command(&mut self, command: &NodeCommand, holds: impl Fn(&NodeState) -> bool) {
        let up = self
            .states
            .values_mut()
            .filter(|state| state.is_up() && holds(state));
        for process in up.filter_map(|state| state.process.as_mut()) {
            process.command(command);
        }
    }

    /// Returns whether all running nodes satisfy `holds`.
    pub(super) fn all(&self, holds: impl Fn(&NodeState) -> bool) -> bool {
        let mut up = self.states.values().filter(|state| state.is_up());
        up.all(holds)
    }

    pub(super) fn samples(&self) -> Vec<Resources> {
        let processes = self
            .states
            .values()
            .filter_map(|state| state.process.as_ref());
        processes.filter_map(Process::sample).collect()
    }

    /// Returns the number of processes started, and the number that still exist.
    pub(super) fn count(&self) -> (u64, u64) {
        let left = self.started.iter().filter(|id| is_own_child(**id));
        (self.started.len() as u64, left.count() as u64)
    }
}

/// Returns whether a process id still belongs to a child of this process.
fn is_own_child(id: u32) -> bool {
    let stat = Stat::read(&Path::new("/proc").join(id.to_string()));
    stat.is_ok_and(|stat| stat.parent == std::process::id())
}
