//! Two connected nodes, one of which a case can crash.

use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::tokio::{LocalNetwork, TokioRuntime};
use steadfast::runtime::{Identity as _, NodeId};
use steadfast_sim::fault::{Episode, Fault, Start, Target, Trigger};
use steadfast_sim::{BoxFuture, World};

use super::bench::Bench;
use super::cluster::{Cluster, SCHEDULES};
use super::journal::Journal;
use super::recording_runtime::RecordingRuntime;
use super::runners::{
    Case, WAIT_LIMIT, block_on, boxed, check_trace, on_first_node, paused_executor,
};

/// Generates tests, on both runtimes, of the named cases that need a second node.
macro_rules! cases_with_a_peer {
    ($($case:ident),+ $(,)?) => {
        $crate::conformance::harness::cases_in! { tokio, on_tokio_with_a_peer; $($case),+ }
        $crate::conformance::harness::cases_in! {
            simulation, in_simulation_with_a_peer; $($case),+
        }
    };
}
pub(crate) use cases_with_a_peer;

/// The other node.
pub(crate) struct Peer {
    /// The node, on which a case can start processes.
    pub(crate) node: Node,
    crash: BoxFuture<'static, ()>,
}

impl Peer {
    /// Returns the ID of the node.
    pub(crate) fn id(&self) -> NodeId {
        self.node.runtime().node()
    }

    /// Crashes the node.
    pub(crate) async fn crash(self) {
        self.crash.await;
    }
}

const LOCAL: NodeId = NodeId(1);
const REMOTE: NodeId = NodeId(2);
/// The note at which the other node crashes.
const CRASH_NOTE: &str = "lose the peer";

/// Runs a case on two nodes of one tokio executor with paused time.
pub(crate) fn on_tokio_with_a_peer(case: &Case<(Bench, Peer)>) {
    let journal = Journal::default();
    let records = block_on(&paused_executor(), &journal, async {
        let network = LocalNetwork::new();
        let runtime = |node| {
            let built = TokioRuntime::builder(node).local_network(&network).build();
            built.unwrap()
        };
        let local = runtime(LOCAL);
        let remote = runtime(REMOTE);
        let local = RecordingRuntime::wrap(local, journal.clone());
        let bench = Bench::new(local, journal.clone(), WAIT_LIMIT);
        let node = Node::new(RecordingRuntime::wrap(remote.clone(), Journal::default()));
        let lost = node.clone();
        let crash = Box::pin(async move {
            remote.close().await;
            // Its processes die without notifying the other node.
            let _is_clean = lost.stop(Duration::ZERO).await;
        });
        case((bench.clone(), Peer { node, crash })).await;
        bench.finish().await
    });
    check_trace(&records);
}

/// Runs a case on two nodes in simulation under several schedules.
pub(crate) fn in_simulation_with_a_peer(case: &Case<(Bench, Peer)>) {
    let crash = Episode {
        fault: Fault::Crash { wipe_disk: false },
        target: Target::Node(REMOTE),
        start: Start::On {
            event: Trigger::Note(CRASH_NOTE.into()),
            count: 1,
        },
        duration: None,
    };
    let case = case.clone();
    Cluster::new(2)
        .episodes([crash])
        .drive(move |world| {
            let case = case.clone();
            let peers = world.clone();
            let case = boxed(move |bench| case((bench, simulated_peer(peers.clone()))));
            on_first_node(world, case)
        })
        .passes(SCHEDULES);
}

fn simulated_peer(world: World) -> Peer {
    let remote = world.node(REMOTE).expect("the peer is up");
    let runtime = RecordingRuntime::wrap(remote.runtime().clone(), Journal::default());
    Peer {
        node: Node::new(runtime),
        crash: Box::pin(async move { world.note(CRASH_NOTE) }),
    }
}
