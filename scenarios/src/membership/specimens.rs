//! A hand-written, heartbeat-based membership protocol that emits the same events as the
//! real one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use steadfast::event::{Event, MembershipEvent};
use steadfast::failure::{Failure, Severity};
use steadfast::membership::Member;
use steadfast::process::{Context, ExitReason, Node};
use steadfast::runtime::{
    BindError, Clock as _, Identity as _, Incarnation, Message, Network as _, NodeId,
    Observer as _, Port, Timestamp, timeout,
};
use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use steadfast_sim::check::builtin::Membership as MembershipChecker;
use steadfast_sim::{Plan, Scenario, SimRuntime, Simulated as _, TestError, World};

use crate::Specimen;
use crate::common::{Rng, bare_builder, fault_profiles, specimen, violation};

const PORT: Port = Port(7);
/// Heartbeat interval.
const INTERVAL: Duration = Duration::from_millis(200);
/// Time without a heartbeat after which a member is declared down.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(1);

/// A bug planted in the membership protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MembershipBug {
    /// A member that was declared down stays down until it restarts.
    NeverReadmits,
    /// A restarted node reuses its first incarnation number.
    KeepsIncarnation,
}

/// Returns the membership specimens.
pub(crate) fn all() -> Vec<Specimen> {
    let membership = |name, description, bug, invariant| {
        let caught_by = violation("membership", invariant);
        specimen(scenario(name, description, Some(bug)), caught_by)
    };
    vec![
        membership(
            "unforgiving_membership",
            "a live member that was wrongly declared down is never readmitted",
            MembershipBug::NeverReadmits,
            "the_core_agrees",
        ),
        membership(
            "kept_incarnation",
            "a restarted node reuses its first incarnation number, so peers miss the restart",
            MembershipBug::KeepsIncarnation,
            "the_core_agrees",
        ),
    ]
}

/// Builds the scenario.
fn scenario(
    name: &'static str,
    description: &'static str,
    bug: Option<MembershipBug>,
) -> Arc<dyn Scenario> {
    bare_builder(name, description)
        .plan(plan)
        .boot(move |node, plan| boot(node, plan, bug))
        .settle(settle)
        .checker(|| MembershipChecker::new().agreeing())
        .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "heartbeats");
    plan.topology.nodes = rng.between(3, 5) as u32;
    plan.episodes = fault_profiles::nodes_and_messages(plan);
}

async fn boot(node: Node, plan: Arc<Plan>, bug: Option<MembershipBug>) -> Result<(), TestError> {
    let nodes = plan.topology.nodes;
    let top = SupervisorSpec::new(Strategy::OneForOne)
        .child(ChildSpec::worker("heartbeats", move |context| {
            run_protocol(context, nodes, bug)
        }));
    Supervisor::start(&node, "top", top).await?;
    Ok(())
}

async fn settle(world: World) -> Result<(), TestError> {
    // Long enough for several heartbeats from every healed node, even if they are delayed.
    world.sleep(FAILURE_TIMEOUT * 5).await;
    Ok(())
}

/// The last known state of a peer.
struct Peer {
    incarnation: Incarnation,
    last_seen: Timestamp,
    up: bool,
}

struct Table {
    runtime: SimRuntime,
    bug: Option<MembershipBug>,
    peers: BTreeMap<NodeId, Peer>,
}

async fn run_protocol(
    context: Context,
    nodes: u32,
    bug: Option<MembershipBug>,
) -> Result<ExitReason, Failure<BindError>> {
    let runtime = context.simulator();
    let own = runtime.node();
    let mut inbox = context.track_failure(runtime.bind(PORT, 256))?;
    let mut table = Table {
        runtime: runtime.clone(),
        bug,
        peers: BTreeMap::new(),
    };
    let mut next = runtime.now();
    loop {
        if runtime.now() >= next {
            next = runtime.now() + INTERVAL;
            for peer in (1..=nodes).map(NodeId).filter(|peer| *peer != own) {
                let incarnation = match bug {
                    Some(MembershipBug::KeepsIncarnation) => Incarnation(1),
                    Some(MembershipBug::NeverReadmits) | None => runtime.incarnation(),
                };
                let heartbeat = incarnation.0.to_be_bytes().to_vec();
                if let Err(failure) = context.send(peer, PORT, heartbeat) {
                    failure.report(Severity::Warning);
                }
            }
        }
        let rest = next.since(runtime.now());
        match timeout(runtime, rest, inbox.receive()).await {
            Ok(Some(message)) => table.on_heartbeat(&message),
            Ok(None) => return Ok(ExitReason::SHUTDOWN),
            Err(_) => table.expire_peers(),
        }
    }
}

impl Table {
    fn emit(&self, event: MembershipEvent) {
        self.runtime.observe(&Event::Membership(event));
    }

    fn on_heartbeat(&mut self, message: &Message) {
        let Some(incarnation) = message.payload.first_chunk() else {
            return;
        };
        let incarnation = Incarnation(u32::from_be_bytes(*incarnation));
        let node = message.from;
        let member = Member { node, incarnation };
        let last_seen = self.runtime.now();
        let peer = self.peers.get(&node);
        let before = peer.map(|peer| peer.incarnation);
        let was_up = peer.is_some_and(|peer| peer.up);
        let is_old = before.is_some_and(|before| incarnation < before);
        if is_old {
            return;
        }
        let is_dead = before == Some(incarnation) && !was_up;
        if is_dead && self.bug == Some(MembershipBug::NeverReadmits) {
            return;
        }
        if let Some(before) = before.filter(|before| was_up && *before != incarnation) {
            let incarnation = before;
            self.emit(MembershipEvent::MemberDown {
                member: Member { node, incarnation },
            });
        }
        if !was_up || before != Some(incarnation) {
            self.emit(MembershipEvent::MemberUp { member });
        }
        let up = true;
        self.peers.insert(
            node,
            Peer {
                incarnation,
                last_seen,
                up,
            },
        );
    }

    /// Declares down every peer whose heartbeats have timed out.
    fn expire_peers(&mut self) {
        let now = self.runtime.now();
        let silent = |peer: &&mut Peer| peer.up && now.since(peer.last_seen) > FAILURE_TIMEOUT;
        let mut dead = Vec::new();
        for (node, peer) in &mut self.peers {
            if silent(&peer) {
                peer.up = false;
                dead.push(Member {
                    node: *node,
                    incarnation: peer.incarnation,
                });
            }
        }
        for member in dead {
            self.emit(MembershipEvent::MemberDown { member });
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn passes_without_a_planted_bug() {
        let scenario = super::scenario("heartbeats", "heartbeats without a bug", None);
        crate::common::assert_passes(&*scenario, 0..30);
    }
}
