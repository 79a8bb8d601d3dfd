//! The driver of the membership models, which performs each operation on a cluster of its own.

use std::sync::Arc;
use std::time::Duration;

use steadfast::membership::{Membership, MembershipConfig, MembershipError, PeerState};
use steadfast::process::Context;
use steadfast::runtime::NodeId;
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, Host, NODES, Service, Workload, builder, checkers_without_membership, expect_emitted,
    expect_eq, ms,
};
use crate::common::{PlanAction, Rng};

pub(super) const DRIVER: &str = "membership";
/// Time within which a change reaches all members.
pub(super) const SETTLED: Duration = Duration::from_secs(4);

/// The operations of a membership model.
pub(super) trait Operation: PlanAction + Send + 'static {
    const WORKLOAD: Workload<Self>;

    /// Performs and checks the operation on a cluster that has no members yet.
    fn perform(
        self,
        cluster: &mut Cluster<'_>,
        rng: &mut Rng,
    ) -> impl Future<Output = Checked> + Send;
}

/// Builds the scenario of a model.
pub(super) fn scenario<O: Operation>(
    name: &'static str,
    description: &'static str,
) -> Arc<dyn Scenario> {
    builder(name, description, O::WORKLOAD, run::<O>)
        .checkers(checkers_without_membership)
        .build()
}

async fn run<O: Operation>(world: World, _: Context) -> Checked {
    for (operation, mut rng) in O::WORKLOAD.steps(&world) {
        let mut cluster = Cluster::new(&world, &mut rng);
        operation.perform(&mut cluster, &mut rng).await?;
        cluster.stop().await?;
    }
    Ok(())
}

type Member = Service<Membership>;

/// The members of one operation.
pub(super) struct Cluster<'a> {
    pub(super) world: &'a World,
    pub(super) config: MembershipConfig,
    pub(super) members: Vec<Member>,
}

impl<'a> Cluster<'a> {
    fn new(world: &'a World, rng: &mut Rng) -> Self {
        let config = MembershipConfig::fast("model")
            .seeds([NODES[0]])
            .leaves_at_shutdown(rng.chance(0.5));
        Self {
            world,
            config,
            members: Vec::new(),
        }
    }

    pub(super) async fn start(&mut self, id: NodeId, config: MembershipConfig) -> Checked<Member> {
        self.start_on(Host::new(self.world, id)?, config).await
    }

    pub(super) async fn start_on(
        &mut self,
        host: Host,
        config: MembershipConfig,
    ) -> Checked<Member> {
        let membership = Membership::new(host.node.runtime(), config)?;
        let member = host
            .supervise(membership.child_spec(DRIVER), membership)
            .await?;
        self.members.push(member.clone());
        Ok(member)
    }

    /// Stops all members and waits until none of their messages is in flight.
    async fn stop(self) -> Checked {
        Host::stop_all(self.world).await?;
        self.world.sleep(ms(50)).await;
        self.members
            .iter()
            .try_for_each(|member| expect_eq!("messages to itself", member.take_sent(member.id), 0))
    }

    /// Starts `count` members and returns the first and the last.
    pub(super) async fn form(&mut self, count: usize) -> Checked<(Member, Member)> {
        for id in &NODES[..count] {
            self.start(*id, self.config.clone()).await?;
        }
        self.expect_members(count, SETTLED).await?;
        Ok((self.members[0].clone(), self.members[count - 1].clone()))
    }

    /// Waits for `after`, then checks that the first `count` nodes see exactly each other.
    pub(super) async fn expect_members(&self, count: usize, after: Duration) -> Checked {
        self.world.sleep(after).await;
        for member in &self.members[..count] {
            let found = member
                .handle
                .members()
                .into_iter()
                .map(|peer| (peer.member.node, peer.state));
            let expected = NODES[..count].iter().map(|id| (*id, PeerState::Alive));
            expect_eq!("members", Vec::from_iter(found), expected.collect())?;
        }
        Ok(())
    }

    pub(super) fn expect_reported(&self, count: usize, error: &MembershipError) {
        expect_emitted(self.world, count, &format!("reported {error}"));
    }
}
