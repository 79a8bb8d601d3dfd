//! Ambiguous incarnation numbers: a clock was set back, or two nodes share an ID.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use steadfast::event::{Event, FailureEvent, SupervisionEvent};
use steadfast::membership::{Membership, MembershipConfig};
use steadfast::process::Node;
use steadfast::runtime::tokio::{TcpNetwork, TokioBuilder, TokioRuntime};
use steadfast::runtime::{Clock as _, Incarnation, NodeId};
use steadfast::supervision::{Strategy, Supervisor, SupervisorSpec};

use crate::conformance::harness::on_local_network;

const LIMIT: Duration = Duration::from_secs(60);

struct TestNode {
    node: Node,
    membership: Membership,
    incidents: Arc<Mutex<Vec<String>>>,
}

impl TestNode {
    async fn start(builder: TokioBuilder, incarnation: u32, config: MembershipConfig) -> Self {
        let incidents = Arc::<Mutex<Vec<String>>>::default();
        let recorded = incidents.clone();
        let builder = builder.incarnation(Incarnation(incarnation));
        let builder = builder.observer(move |event| {
            let what = if let Event::Failure(FailureEvent::Incident { what, .. }) = event {
                what.to_string()
            } else if let Event::Supervision(SupervisionEvent::ChildExited { child, .. }) = event {
                format!("{child} has ended")
            } else {
                return;
            };
            recorded.lock().unwrap().push(what);
        });
        let node = Node::new(builder.build().unwrap());
        let membership = Membership::new(node.runtime(), config).unwrap();
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(membership.child_spec("members"));
        let top = Supervisor::start(&node, "top", spec).await;
        top.expect("the port is free");
        Self {
            node,
            membership,
            incidents,
        }
    }

    /// Waits until this node sees the given incarnation of `node`, or none.
    async fn wait_for_member(&self, node: u32, incarnation: Option<u32>) {
        let clock = self.node.runtime();
        let started_at = clock.now();
        let expected = incarnation.map(Incarnation);
        while self.membership.incarnation_of(NodeId(node)) != expected {
            let reported = self.reported("");
            let elapsed = clock.now().since(started_at);
            assert!(elapsed < LIMIT, "{expected:?} of n{node}: {reported:#?}");
            clock.sleep(Duration::from_millis(10)).await;
        }
    }

    /// Asserts that no process exited and few incidents were reported, then stops the node.
    async fn finish(self) {
        assert_eq!(self.reported("has ended"), Vec::<String>::new());
        assert!(self.reported("").len() <= 4, "{:#?}", self.reported(""));
        assert!(self.node.stop(LIMIT).await);
        let runtime = self.node.runtime().downcast_ref::<TokioRuntime>();
        runtime.expect("the node runs on tokio").close().await;
    }

    /// Returns the incidents and exits that contain `what`.
    fn reported(&self, what: &str) -> Vec<String> {
        let incidents = self.incidents.lock().unwrap();
        let reported = incidents.iter().filter(|incident| incident.contains(what));
        reported.cloned().collect()
    }
}

/// Restarts one of two nodes with a lower incarnation, after it left or crashed.
fn rejoins_with_lower_incarnation(leaves: bool) {
    on_local_network(|network| async move {
        let start = async |node, incarnation| {
            let builder = TokioRuntime::builder(NodeId(node)).local_network(&network);
            let config = MembershipConfig::fast("duo").seeds([1, 2].map(NodeId));
            TestNode::start(builder, incarnation, config.leaves_at_shutdown(leaves)).await
        };
        let one = start(1, 500).await;
        let two = start(2, 100_000).await;
        one.wait_for_member(2, Some(100_000)).await;
        two.wait_for_member(1, Some(500)).await;
        assert!(two.node.stop(LIMIT).await);
        drop(two);
        let again = start(2, 85_600).await;
        one.wait_for_member(2, Some(85_600)).await;
        again.wait_for_member(1, Some(500)).await;
        one.node.runtime().sleep(LIMIT).await;
        assert!(one.membership.is_up(NodeId(2)) && again.membership.is_up(NodeId(1)));
        // Both nodes report it, with both numbers and the remedy.
        let warning = "n2.85600 comes after n2.100000, but incarnation numbers must increase";
        for node in [&one, &again] {
            assert_eq!(node.reported(warning).len(), 1, "{:#?}", node.reported(""));
        }
        assert!(again.reported(warning)[0].contains("correct the clock"));
        // The next start has the greater number again, and needs nothing special.
        assert!(again.node.stop(LIMIT).await);
        drop(again);
        let later = start(2, 100_001).await;
        one.wait_for_member(2, Some(100_001)).await;
        later.wait_for_member(1, Some(500)).await;
        assert_eq!(one.reported(warning).len(), 1, "{:#?}", one.reported(""));
    });
}

#[test]
fn departed_node_rejoins_with_a_lower_incarnation() {
    rejoins_with_lower_incarnation(true);
}

#[test]
fn crashed_node_rejoins_with_a_lower_incarnation() {
    rejoins_with_lower_incarnation(false);
}

async fn bind() -> TcpNetwork {
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    TcpNetwork::bind(any).await.unwrap().without_tls()
}

/// Starts a node that connects to `peers` over TCP.
async fn start(
    node: u32,
    network: TcpNetwork,
    incarnation: u32,
    peers: [SocketAddr; 3],
) -> TestNode {
    let peers = (1..).map(NodeId).zip(peers);
    let network = peers.fold(network, |network, (peer, address)| {
        network.peer(peer, address)
    });
    let builder = TokioRuntime::builder(NodeId(node)).tcp_network(network);
    let millis = Duration::from_millis;
    let config = MembershipConfig::fast("trio")
        .seeds((1..=3).map(NodeId))
        .probe(millis(100), millis(40))
        .suspicion(millis(400))
        .seek(millis(100), 2);
    TestNode::start(builder, incarnation, config).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn duplicate_node_id_does_not_displace_a_live_member() {
    let [first, second, third, fourth] = [bind().await, bind().await, bind().await, bind().await];
    let peers = [&first, &second, &third].map(TcpNetwork::local_address);
    let one = start(1, first, 10, peers).await;
    let real = start(2, second, 20, peers).await;
    let three = start(3, third, 30, peers).await;
    for test_node in [&one, &real, &three] {
        for (node, incarnation) in [(1, 10), (2, 20), (3, 30)] {
            test_node.wait_for_member(node, Some(incarnation)).await;
        }
    }
    // A later incarnation would replace an earlier one only if that were gone.
    let duplicate = start(2, fourth, 21, peers).await;
    one.node.runtime().sleep(Duration::from_secs(3)).await;
    for test_node in [&one, &three] {
        test_node.wait_for_member(2, Some(20)).await;
        assert_eq!(test_node.reported("replaced"), Vec::<String>::new());
    }
    assert_eq!(real.reported("replaced"), Vec::<String>::new());
    for node in [1, 3] {
        assert_eq!(duplicate.membership.incarnation_of(NodeId(node)), None);
    }
    for test_node in [one, real, three, duplicate] {
        test_node.finish().await;
    }
}
