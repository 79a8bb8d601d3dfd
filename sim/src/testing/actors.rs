//! The faults and clients of [`Test::run_actor`](super::Test::run_actor).

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use steadfast::__private::{replay, with_reply};
use steadfast::actor::{ActorError, ActorRef, ClusterActor, ReplyTo};
use steadfast::cluster::{ReceiverError, Rejection};
use steadfast::runtime::NodeId;
use steadfast::{Label, System, SystemError};

use super::actor_model::ActorModel;
use super::clients::{Client, Clients, NotDone};
use super::upgrade::{Probe, set_probe};
use crate::fault::{Episode, ExtendedFaultKind, Fault, FaultKind, Swarm};
use crate::plan::{Plan, Topology};
use crate::run::BoxFuture;
use crate::run::runtime::supports_clock_faults;

/// The default duration, which fits several failovers at the default session TTL of 10 seconds.
pub(super) const DURATION: Duration = Duration::from_secs(60);

/// The timeout of a call, which outlasts a failover.
const CALL_LIMIT: Duration = Duration::from_secs(15);

/// The clock drift that leases tolerate.
const DRIFT_PPM_MAX: i64 = 40_000;

pub(super) const OPERATION: &str = "call";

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

/// An encoded state, and the `Debug` text of a reply.
pub(super) type Replayed = (Option<Vec<u8>>, String);

/// The requests of a test, each of which is built from a number.
pub(super) trait Requests<A: ClusterActor>: Send + Sync {
    fn message(&self, number: u64) -> A::Message;

    /// Returns the `Debug` text of the reply.
    fn send(
        self: Arc<Self>,
        to: ActorRef<A>,
        number: u64,
    ) -> BoxFuture<'static, Result<String, ActorError>>;

    /// Runs the handler as a model.
    fn replay(&self, key: Label, state: Option<&[u8]>, number: u64) -> Option<Replayed>;
}

pub(super) struct Calls<M>(pub(super) Box<dyn Fn(u64) -> M + Send + Sync>);

impl<A: ClusterActor<Reply: fmt::Debug>> Requests<A> for Calls<A::Message> {
    fn message(&self, number: u64) -> A::Message {
        self.0(number)
    }

    fn send(
        self: Arc<Self>,
        to: ActorRef<A>,
        number: u64,
    ) -> BoxFuture<'static, Result<String, ActorError>> {
        Box::pin(async move { to.call(self.0(number)).await.map(|it| format!("{it:?}")) })
    }

    fn replay(&self, key: Label, state: Option<&[u8]>, number: u64) -> Option<Replayed> {
        let (next, reply) = replay::<A>(key, state, self.0(number))?;
        Some((next, format!("{reply:?}")))
    }
}

pub(super) struct Asks<M, T>(pub(super) Box<dyn Fn(u64, ReplyTo<T>) -> M + Send + Sync>);

impl<A: ClusterActor, T: fmt::Debug + Send + 'static> Requests<A> for Asks<A::Message, T> {
    fn message(&self, number: u64) -> A::Message {
        with_reply(|reply| self.0(number, reply)).0
    }

    fn send(
        self: Arc<Self>,
        to: ActorRef<A>,
        number: u64,
    ) -> BoxFuture<'static, Result<String, ActorError>> {
        Box::pin(async move {
            match to.ask(|reply| self.0(number, reply)).await {
                // The checker could omit such a call as indeterminate.
                Err(error @ ActorError::Failed(ReceiverError::Ignored)) => panic!("{error}"),
                reply => Ok(format!("{:?}", reply?)),
            }
        })
    }

    fn replay(&self, key: Label, state: Option<&[u8]>, number: u64) -> Option<Replayed> {
        let (handled, reply) = with_reply(|reply| replay::<A>(key, state, self.0(number, reply)));
        let (next, _) = handled?;
        let Some(reply) = reply else {
            panic!("an actor that defers or drops a reply cannot be its own model: use `Clients`");
        };
        Some((next, format!("{reply:?}")))
    }
}

/// Returns clients that call actors of type `A`, each through the system of its own node.
pub(super) fn clients<A: ClusterActor>(requests: Arc<dyn Requests<A>>) -> Clients<Client> {
    let model = ActorModel::new(requests.clone());
    let probe = probe(requests.clone());
    let clients = Clients::new(model, move |client: Client| {
        set_probe(client.world(), probe.clone());
        async move {
            client.system().await;
            Ok(client)
        }
    });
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
