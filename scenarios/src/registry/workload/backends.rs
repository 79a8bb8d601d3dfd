//! The backends with which a node's registry starts, and to which it switches.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use steadfast::membership::{Membership, MembershipConfig};
use steadfast::process::Node;
use steadfast::registry::Registry;
use steadfast::registry::backend::{BackendSpec, SharedHost};
use steadfast::registry::consistent::Consistent;
use steadfast::registry::replicated::{Replicated, ReplicatedConfig};
use steadfast::runtime::NodeId;
use steadfast::store::{RaftOptions, RaftStore};
use steadfast::supervision::ChildSpec;
use steadfast_sim::Plan;

use super::setup::{NAMES, Setup};
use super::unhealthy_backend::UnhealthyBackend;
use crate::common::model::Checked;

/// The operation value that selects a local backend.
pub(super) const TO_LOCAL: u64 = 0;
/// The operation value that selects the shared backend.
pub(super) const TO_SHARED: u64 = 2;

const VALID: &str = "the configuration is valid";

/// The children that a registry needs, which must start before all others.
pub(crate) type Children = Vec<ChildSpec>;

/// A registry with a planted bug.
pub(crate) trait BrokenRegistry: Sync {
    fn open(&self, backends: &Backends, children: &mut Children) -> Registry;
}

/// The backends of a scenario. In the first two modes, a registry has no processes of its own.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Local,
    Replicated,
    /// A local backend that can be marked unhealthy, and a monitor that then replaces it. A switch
    /// selects either this backend again, healthy or not, or another local one.
    Monitored,
    /// Switches between the replicated backend and node-local ones.
    Sharing,
    /// Switches between a Raft-backed, a replicated and a node-local backend.
    Moving,
}

impl Mode {
    /// Returns whether all nodes must eventually converge.
    pub(crate) const fn is_shared(self) -> bool {
        matches!(self, Self::Replicated | Self::Sharing | Self::Moving)
    }

    /// Returns the kind of the backend that [`TO_SHARED`] selects, if that is a shared one.
    pub(super) const fn shared_kind(self) -> Option<&'static str> {
        match self {
            Self::Local | Self::Replicated | Self::Monitored => None,
            Self::Sharing => Some("replicated"),
            Self::Moving => Some("consistent"),
        }
    }
}

/// The components from which a node creates its backends.
pub(crate) struct Backends {
    pub(crate) node: Node,
    pub(crate) mode: Mode,
    pub(crate) setup: Setup,
    /// Whether an [`UnhealthyBackend`] fails its health checks.
    pub(super) is_unhealthy: Arc<AtomicBool>,
    raft: Option<RaftStore>,
    membership: Option<Membership>,
}

impl Backends {
    /// Creates the components that the mode needs, and adds their children.
    pub(super) fn new(
        node: &Node,
        plan: &Plan,
        mode: Mode,
        children: &mut Children,
    ) -> Checked<Self> {
        let (mut raft, mut membership) = (None, None);
        if mode == Mode::Moving {
            let options = RaftOptions::new(plan.topology.ids());
            let (child, store) = RaftStore::child_spec(node.runtime(), "store", options);
            children.push(child);
            raft = Some(store);
        }
        if mode.is_shared() {
            let seeds = (1..=plan.topology.nodes.min(3)).map(NodeId);
            let config = MembershipConfig::fast("stories").seeds(seeds);
            let members = membership.insert(Membership::new(node.runtime(), config)?);
            children.push(members.child_spec("membership"));
        }
        Ok(Self {
            node: node.clone(),
            mode,
            setup: Setup::generate(plan.seed),
            is_unhealthy: Arc::default(),
            raft,
            membership,
        })
    }

    /// Opens the node's registry, and adds its children.
    pub(super) async fn open(&self, children: &mut Children) -> Checked<Registry> {
        let (node, setup) = (&self.node, self.setup);
        let (first, config) = match self.mode {
            Mode::Local => {
                let backend = |host| setup.local(node, host);
                return Ok(Registry::with_backend(node, NAMES, backend));
            }
            Mode::Replicated => {
                let backend = |host| self.replica(host, setup.replicated(), children);
                return Ok(Registry::with_backend(node, NAMES, backend));
            }
            Mode::Monitored => (TO_LOCAL, setup.registry().monitor(setup.monitor())),
            Mode::Sharing if setup.keeps_losers => (TO_SHARED, setup.registry()),
            Mode::Sharing | Mode::Moving => (TO_LOCAL, setup.registry()),
        };
        let registry = Registry::new_on(node, NAMES, self.select(first), config).await?;
        children.push(registry.child_spec());
        Ok(registry)
    }

    fn membership(&self) -> Membership {
        self.membership.clone().expect("the mode is shared")
    }

    /// Creates a replicated backend over the cluster's members, and adds its driver.
    pub(crate) fn replica(
        &self,
        host: SharedHost,
        config: ReplicatedConfig,
        children: &mut Children,
    ) -> Replicated {
        let backend = Replicated::new(host, self.node.runtime(), config).expect(VALID);
        let members = self.membership();
        children.push(backend.child_spec("replication", move || members.subscribe()));
        backend
    }

    /// Returns the backend that an operation's value selects.
    pub(super) fn select(&self, value: u64) -> BackendSpec {
        let setup = self.setup;
        let local = |partitions: u64| {
            let mut setup = setup;
            setup.partitions = partitions as usize;
            BackendSpec::new(move |node, host| setup.local(node, host))
        };
        match (self.mode, value % 4) {
            (Mode::Monitored, 0 | 1) => {
                let is_unhealthy = self.is_unhealthy.clone();
                BackendSpec::new(move |node, host| UnhealthyBackend {
                    inner: setup.local(node, host),
                    is_unhealthy,
                })
            }
            (Mode::Local | Mode::Replicated | Mode::Monitored, _) => local(1 + value % 5),
            (Mode::Sharing, 0 | 1) => local(1 + value % 2 * 3),
            (Mode::Moving, 0) => local(1 + value / 4 % 2 * 3),
            (Mode::Sharing, _) | (Mode::Moving, 1) => {
                let members = self.membership();
                Replicated::spec(setup.replicated(), move || members.subscribe()).expect(VALID)
            }
            (Mode::Moving, _) => {
                let raft = self.raft.as_ref().expect("the mode has a store");
                Consistent::spec(setup.consistent(), raft.store()).expect(VALID)
            }
        }
    }
}
