//! Membership cases without network faults, on tokio: three nodes on one executor with
//! paused time.

use std::time::Duration;

use steadfast::membership::{
    Member, MemberChange, Membership, MembershipConfig, MembershipSubscription,
};
use steadfast::process::Node;
use steadfast::runtime::tokio::{LocalNetwork, TokioRuntime};
use steadfast::runtime::{Clock as _, Incarnation, NodeId};
use steadfast::supervision::{Strategy, Supervisor, SupervisorRef, SupervisorSpec};

use crate::conformance::harness::{SECOND, on_local_network};

const LIMIT: Duration = Duration::from_secs(60);
const DRIVER: &str = "membership";

struct TestNode {
    node: Node<TokioRuntime>,
    membership: Membership<TokioRuntime>,
    top: SupervisorRef<TokioRuntime>,
}

impl TestNode {
    async fn start(network: &LocalNetwork, node: u32, incarnation: u32) -> Self {
        let runtime = TokioRuntime::builder(NodeId(node))
            .incarnation(Incarnation(incarnation))
            .local_network(network);
        let node = Node::new(runtime.build().unwrap());
        // Stop without a graceful leave, like a crash.
        let config = MembershipConfig::fast("trio")
            .seeds((1..=3).map(NodeId))
            .leaves_at_shutdown(false);
        let membership = Membership::new(node.runtime(), config).unwrap();
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(membership.child_spec(DRIVER));
        let top = Supervisor::start(&node, "top", spec).await;
        let top = top.expect("the port is free");
        Self {
            node,
            membership,
            top,
        }
    }

    /// Waits until this node sees the given incarnation of `node`, or none.
    async fn wait_for_member(&self, node: u32, incarnation: Option<u32>) -> Duration {
        let clock = self.node.runtime();
        let started_at = clock.now();
        let expected = incarnation.map(Incarnation);
        while self.membership.incarnation_of(NodeId(node)) != expected {
            assert!(
                clock.now().since(started_at) < LIMIT,
                "{expected:?} of n{node}"
            );
            clock.sleep(Duration::from_millis(10)).await;
        }
        clock.now().since(started_at)
    }
}

async fn trio(network: &LocalNetwork) -> [TestNode; 3] {
    let test_nodes = [
        TestNode::start(network, 1, 1).await,
        TestNode::start(network, 2, 1).await,
        TestNode::start(network, 3, 1).await,
    ];
    for test_node in &test_nodes {
        for node in 1..=3 {
            test_node.wait_for_member(node, Some(1)).await;
        }
    }
    test_nodes
}

/// Returns the changes received since the subscription began.
fn received(changes: &mut MembershipSubscription<TokioRuntime>) -> Vec<MemberChange> {
    let received = std::iter::from_fn(|| changes.try_next());
    let is_update = |change: &MemberChange| !matches!(change, MemberChange::Snapshot { .. });
    received.filter(is_update).collect()
}

const fn third(incarnation: u32) -> Member {
    Member {
        node: NodeId(3),
        incarnation: Incarnation(incarnation),
    }
}

#[test]
fn restarted_member_replaces_its_old_incarnation() {
    on_local_network(|network| async move {
        let [one, two, three] = trio(&network).await;
        let mut changes = one.membership.subscribe();
        assert!(three.node.stop(LIMIT).await);
        drop(three);
        let again = TestNode::start(&network, 3, 2).await;
        one.wait_for_member(3, Some(2)).await;
        two.wait_for_member(3, Some(2)).await;
        again.wait_for_member(1, Some(1)).await;
        // Late gossip about the old incarnation has no effect.
        one.node.runtime().sleep(SECOND * 10).await;
        let mut changes = received(&mut changes);
        changes.retain(|change| *change != MemberChange::Suspected(third(1)));
        let expected = [MemberChange::Down(third(1)), MemberChange::Up(third(2))];
        assert_eq!(changes, expected);
    });
}

#[test]
fn graceful_leave_is_seen_without_suspicion() {
    on_local_network(|network| async move {
        let [one, two, three] = trio(&network).await;
        let mut changes = one.membership.subscribe();
        three.membership.leave(SECOND).await.unwrap();
        assert!(one.wait_for_member(3, None).await < SECOND);
        assert!(two.wait_for_member(3, None).await < SECOND);
        one.node.runtime().sleep(SECOND * 5).await;
        assert_eq!(received(&mut changes), [MemberChange::Left(third(1))]);
        // It can join again.
        three.membership.join(NodeId(1)).unwrap();
        one.wait_for_member(3, Some(1)).await;
    });
}

#[test]
fn member_changes_are_delivered_in_order() {
    on_local_network(|network| async move {
        let [one, _two, three] = trio(&network).await;
        let mut changes = one.membership.subscribe();
        three.top.terminate_child(DRIVER).await.unwrap();
        one.wait_for_member(3, None).await;
        three.top.restart_child(DRIVER).await.unwrap();
        one.wait_for_member(3, Some(1)).await;
        let expected = [
            MemberChange::Suspected(third(1)),
            MemberChange::Down(third(1)),
            MemberChange::Up(third(1)),
        ];
        assert_eq!(received(&mut changes), expected);
    });
}
