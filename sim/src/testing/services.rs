//! The settings of a test for programs that fail: restarts and allowed failures.

use std::time::Duration;

use steadfast_base::runtime::{Identity as _, NodeId};

use crate::fault::{Fault, Start};
use crate::plan::Plan;
use crate::run::runtime::{Recovered, RestartPolicy, Service, SimRuntime};

/// The default policy for a system whose supervision tree has given up. Such a system
/// relies on its service manager by design.
const SYSTEM_RESTARTS: RestartPolicy = RestartPolicy {
    limit: 3,
    delay: Duration::from_secs(1),
    is_default: true,
};

/// The code that every node of a test runs when it starts.
#[derive(Clone, Copy, Default)]
pub(super) enum Boot {
    #[default]
    Nothing,
    Function,
    System,
}

/// The settings of the service manager for all nodes.
#[derive(Clone, Default)]
pub(super) struct Services {
    pub(super) boot: Boot,
    /// Whether the nodes of the system may have different roles.
    pub(super) has_roles: bool,
    pub(super) restart: Option<RestartPolicy>,
    /// The names of the hosts and nodes that may stay down with an error.
    pub(super) may_fail: Vec<&'static str>,
    /// Whether the run's trace is a snapshot, which must not include the recovery check.
    pub(super) is_snapshot: bool,
    /// Whether any program is an operating-system process.
    pub(super) has_processes: bool,
    /// Whether the workload starts and heals the faults.
    pub(super) controls_faults: bool,
}

impl Services {
    /// Returns a function that passes a starting node its settings. `hosts` holds the names
    /// of the first nodes, of which the first `systems` run no host.
    ///
    /// # Panics
    ///
    /// Panics if an allowed failure names no host or node.
    pub(super) fn installer(
        self,
        hosts: Vec<&'static str>,
        systems: u32,
        nodes: u32,
    ) -> impl Fn(&SimRuntime) + Send + Sync + use<> {
        for name in &self.may_fail {
            let is_node = (1..=nodes).any(|node| NodeId(node).to_string() == *name);
            assert!(
                is_node || hosts.contains(name),
                "`allow_failure({name:?})` names no host or node: the hosts are {hosts:?}, and \
                 the nodes are n1 to n{nodes}"
            );
        }
        move |runtime| {
            let node = runtime.node();
            let shared = &runtime.0.shared;
            let host = hosts.get(node.0 as usize - 1).copied();
            let host = host.filter(|_| node.0 > systems);
            let service = self.service_for(node, host, &shared.plan);
            shared.lock().node_mut(node).program.service = service;
        }
    }

    fn service_for(
        &self,
        node: NodeId,
        host: Option<&'static str>,
        plan: &Plan,
    ) -> Option<Service> {
        let mut episodes = plan.episodes.iter();
        let wipe = Fault::Crash { wipe_disk: true };
        let wipes = episodes
            .clone()
            .any(|episode| episode.fault == wipe || episode.fault.corrupts());
        let removes_node =
            episodes.any(|episode| episode.fault.ends_program() && episode.is_permanent());
        let (name, recovered) = match (host, self.boot) {
            (None, Boot::Nothing) => return None,
            (Some(host), _) => (host, Recovered::Running),
            // The function need not support a restart that the plan does not contain.
            (None, Boot::Function) if removes_node => ("the boot", Recovered::Immediately),
            (None, Boot::Function) => ("the boot", Recovered::Booted),
            // A store that has lost too many disks refuses to start, which is correct.
            (None, Boot::System) if wipes => ("the system", Recovered::Running),
            (None, Boot::System) => ("the system", Recovered::BootedAndRunning),
        };
        // A test may rely on a planned crash to start a failed host again.
        let may_restart = plan.episodes.iter().any(|episode| {
            let is_timed = matches!(episode.start, Start::At(_));
            episode.fault.ends_program() && (!is_timed || episode.target.covers_node(node))
        });
        let names = [host.map(str::to_owned), Some(node.to_string())];
        let mut names = names.iter().flatten();
        Some(Service {
            name: name.into(),
            may_fail: names.any(|name| self.may_fail.contains(&name.as_str())),
            fails_early: self.controls_faults || self.has_processes && !may_restart,
            restart: self.restart.or(host.is_none().then_some(SYSTEM_RESTARTS)),
            recovered: if self.is_snapshot {
                Recovered::Immediately
            } else {
                recovered
            },
        })
    }
}
