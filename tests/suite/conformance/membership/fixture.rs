//! Simulated clusters that run the membership protocol.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use steadfast::event::{Event, MembershipEvent};
use steadfast::membership::{Member, Membership, MembershipConfig, PeerState};
use steadfast::process::Node;
use steadfast::runtime::{Identity as _, Incarnation, NodeId};
use steadfast::supervision::{Strategy, Supervisor, SupervisorRef, SupervisorSpec};
use steadfast_sim::fault::{Fault, Target};
use steadfast_sim::trace::{Capture, Record, TraceEvent};
use steadfast_sim::{Run, Simulated as _, TestError, World};

use crate::conformance::harness::Cluster;

/// The membership and supervisor handles of all nodes.
type Views = Mutex<BTreeMap<NodeId, View>>;

/// The handles of one node.
#[derive(Clone)]
pub(super) struct View {
    pub(super) membership: Membership,
    pub(super) supervisor: SupervisorRef,
}

pub(super) const MILLISECOND: Duration = Duration::from_millis(1);
pub(super) const CUT: Fault = Fault::Cut { in_flight: true };

/// The name under which the driver runs.
pub(super) const DRIVER: &str = "membership";

impl Cluster {
    /// Creates a cluster that runs membership with the fast preset and `n1` as its seed node.
    pub(super) fn membership(nodes: u32) -> Self {
        Self::new(nodes)
            .length(Duration::from_secs(10))
            .configured(|_| MembershipConfig::fast("test").seeds([NodeId(1)]))
    }

    /// Runs membership on each node with this configuration.
    pub(super) fn configured(
        self,
        configure: impl Fn(NodeId) -> MembershipConfig + Send + Sync + 'static,
    ) -> Self {
        self.boot(move |node| {
            let config = configure(node.runtime().node());
            boot(node, config)
        })
    }

    /// Partitions `node` from all others at `from`, for `duration` or permanently.
    pub(super) fn isolate(self, node: u32, from: Duration, duration: Option<Duration>) -> Self {
        self.fault(CUT, Target::Node(NodeId(node)), from, duration)
    }

    /// Crashes `node` at `from`, for `duration` or permanently.
    pub(super) fn crash(self, node: u32, from: Duration, duration: Option<Duration>) -> Self {
        let crash = Fault::Crash { wipe_disk: false };
        self.fault(crash, Target::Node(NodeId(node)), from, duration)
    }

    /// Drops each message with this probability throughout the run.
    pub(super) fn lossy(self, probability: f64) -> Self {
        let loss = Fault::Drop { probability };
        self.fault(loss, Target::All, Duration::ZERO, None)
    }

    /// Requires all nodes to find each other within `limit`.
    pub(super) fn converges_within(self, limit: Duration) -> Self {
        self.drive(move |world| async move {
            let all = Vec::from_iter(1..=world.plan().topology.nodes);
            converge(&world, &all, limit).await
        })
    }

    /// Sets the test body, which starts once all nodes have found each other within two seconds.
    pub(super) fn once_converged<F>(
        self,
        body: impl Fn(World) -> F + Copy + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.drive(move |world| async move {
            let all = Vec::from_iter(1..=world.plan().topology.nodes);
            converge(&world, &all, Duration::from_secs(2)).await?;
            body(world).await
        })
    }

    /// Runs one seed, which must pass, and returns its full trace.
    #[track_caller]
    pub(super) fn run(&self, seed: u64) -> History {
        History(self.run_with(seed, Capture::All))
    }
}

async fn boot(node: Node, config: MembershipConfig) -> Result<(), TestError> {
    let membership = Membership::new(node.runtime(), config)?;
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .intensity(100, Duration::from_secs(1))
        .child(membership.child_spec(DRIVER));
    let supervisor = Supervisor::start(&node, "top", spec).await?;
    let own = membership.own().node;
    let view = View {
        membership,
        supervisor,
    };
    let views = node.simulator().shared_state::<Views>();
    views.lock().unwrap().insert(own, view);
    Ok(())
}

/// Returns whether each node sees exactly these nodes, alive and in their latest
/// incarnations.
pub(super) fn converged(world: &World, nodes: &[u32]) -> bool {
    let expected = Vec::from_iter(nodes.iter().map(|node| {
        let node = NodeId(*node);
        let incarnation = world.incarnation(node).unwrap_or(Incarnation(0));
        (Member { node, incarnation }, PeerState::Alive)
    }));
    nodes.iter().all(|node| {
        let members = view(world, *node).membership.members();
        let seen = members.iter().map(|peer| (peer.member, peer.state));
        Vec::from_iter(seen) == expected
    })
}

/// The trace of one run.
pub(super) struct History(Run);

/// A membership event with its observer and time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Observation {
    pub(super) at: Duration,
    pub(super) observer: NodeId,
    pub(super) event: MembershipEvent,
}

impl History {
    pub(super) fn trace(&self) -> &[Record] {
        &self.0.trace
    }

    /// Returns all membership events in order.
    pub(super) fn observations(&self) -> Vec<Observation> {
        let events = self.0.trace.iter().filter_map(|record| {
            let TraceEvent::Core(Event::Membership(event)) = &record.event else {
                return None;
            };
            Some(Observation {
                at: Duration::from_nanos(record.time),
                observer: record.node.unwrap(),
                event: event.clone(),
            })
        });
        events.collect()
    }

    /// Counts the matching membership events before `until`.
    pub(super) fn count(&self, until: Duration, matches: fn(&MembershipEvent) -> bool) -> usize {
        let mut seen = self.observations();
        seen.retain(|observation| observation.at < until && matches(&observation.event));
        seen.len()
    }
}

/// Waits until these nodes agree that they are the cluster.
pub(super) async fn converge(
    world: &World,
    nodes: &[u32],
    limit: Duration,
) -> Result<(), TestError> {
    if world.until(limit, || converged(world, nodes)).await {
        return Ok(());
    }
    let seen = nodes.iter().map(|node| {
        let members = view(world, *node).membership.members();
        let members = members
            .iter()
            .map(|peer| format!("{} {}", peer.member, peer.state));
        format!("n{node}: {}", members.collect::<Vec<_>>().join(", "))
    });
    Err(format!("no agreement: {}", seen.collect::<Vec<_>>().join("; ")).into())
}

/// Returns the handles of a node.
pub(super) fn view(world: &World, node: u32) -> View {
    let views = world.shared_state::<Views>();
    views.lock().unwrap()[&NodeId(node)].clone()
}

pub(super) const fn is_down(event: &MembershipEvent) -> bool {
    matches!(event, MembershipEvent::MemberDown { .. })
}

pub(super) const fn is_suspected(event: &MembershipEvent) -> bool {
    matches!(event, MembershipEvent::MemberSuspected { .. })
}
