//! The faults and clients of [`Test::run_actor`](super::Test::run_actor).

mod checker;
mod handling_order;
mod model;
mod requests;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use steadfast::actor::{ActorError, ClusterActor};
use steadfast::cluster::Rejection;
use steadfast::runtime::NodeId;
use steadfast::{System, SystemError};

use self::checker::ActorChecker;
use self::model::ActorModel;
use self::requests::OPERATION;
pub(super) use self::requests::{Asks, Calls, Requests};
use super::clients::{Client, Clients, NotDone};
use super::upgrade::{Probe, set_probe};
use crate::fault::{Episode, ExtendedFaultKind, Fault, FaultKind, Swarm};
use crate::plan::{Plan, Topology};
use crate::run::runtime::supports_clock_faults;

/// The default duration, which fits several failovers at the default session TTL of 10 seconds.
pub(super) const DURATION: Duration = Duration::from_secs(60);

/// The timeout of a call, which outlasts a failover.
const CALL_LIMIT: Duration = Duration::from_secs(15);

/// The clock drift that leases tolerate.
const DRIFT_PPM_MAX: i64 = 40_000;

type Draw = fn(&Swarm, u64, &Topology) -> Vec<Episode>;

/// Adds faults of every kind that the store survives. They start in the first half of the run, so
/// that later calls observe their effects.
pub(super) fn add_faults(plan: &mut Plan, draw: Draw) {
    plan.episodes
        .extend(default_faults(plan, draw, supports_clock_faults()));
}

pub(super) fn default_faults(plan: &Plan, draw: Draw, with_clocks: bool) -> Vec<Episode> {
    use ExtendedFaultKind::{Kill, Stop, StoreErrors};
    let swarm = Swarm::of(FaultKind::MESSAGES)
        .and(FaultKind::NODES)
        .and(FaultKind::CLOCKS)
        .and(&[FaultKind::TornTail])
        .weight(FaultKind::Crash, 3)
        .intensity(4.0)
        .slow_disks(0.5)
        .extended(2.0, &[Stop, Stop, Kill, StoreErrors])
        .between(Duration::ZERO, plan.limits.safety / 2)
        .lengths(plan.limits.safety / 120, plan.limits.safety / 3);
    let mut episodes = draw(&swarm, plan.seed, &plan.topology);
    // They are drawn regardless, so that a seed has the same other faults on every platform.
    episodes.retain(|it| with_clocks || !it.fault.is_clock());
    for episode in &mut episodes {
        if let Fault::ClockDrift { rate_ppm } = &mut episode.fault {
            *rate_ppm = (*rate_ppm).clamp(-DRIFT_PPM_MAX, DRIFT_PPM_MAX);
        }
    }
    episodes
}

/// Returns clients that call actors of type `A`, each through the system of its own node.
pub(super) fn clients<A: ClusterActor>(requests: Arc<dyn Requests<A>>) -> Clients<Client> {
    let model = ActorModel::new(requests.clone());
    let probe = probe(requests.clone());
    let clients = Clients::new(model.clone(), move |client: Client| {
        set_probe(client.world(), probe.clone());
        async move {
            client.system().await;
            Ok(client)
        }
    });
    let clients = clients.checked_by(move || ActorChecker::new(A::NAME, model.clone()));
    // The call times out first, because its error may prove that it had no effect.
    let clients = clients.timeout(CALL_LIMIT + Duration::from_secs(1));
    clients.operation(OPERATION, move |client, call| {
        let requests = requests.clone();
        async move {
            let call_through = async |system: System| {
                let actor = system.actor::<A>(call.key().to_owned())?.within(CALL_LIMIT);
                Ok::<_, SystemError>(
                    requests
                        .clone()
                        .send(actor, call.number().unsigned_abs())
                        .await,
                )
            };
            let mut result = call_through(client.system().await).await?;
            // In an upgrade, the node may run the actor as another type, which needs encoding.
            let nodes = client.world().plan().topology.nodes;
            if let (Err(ActorError::NotDelivered(Rejection::UnknownType(_))), 2..) =
                (&result, nodes)
            {
                let next = NodeId(client.id.0 % nodes + 1);
                result = call_through(client.world().system(next).await).await?;
            }
            match result {
                Ok(reply) => Ok(reply),
                Err(ActorError::NotDelivered(cause)) => Err(NotDone::new(cause.to_string()).into()),
                Err(error) => Err(error.into()),
            }
        }
    })
}

/// Returns a probe, whose calls follow the history and are not part of it.
fn probe<A: ClusterActor>(requests: Arc<dyn Requests<A>>) -> Probe {
    Probe {
        actor_type: A::NAME,
        call: Arc::new(move |system, key, number, limit| {
            let requests = requests.clone();
            Box::pin(async move {
                requests
                    .send(system.actor::<A>(key)?.within(limit), number)
                    .await?;
                Ok(())
            })
        }),
    }
}
