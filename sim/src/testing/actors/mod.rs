//! The clients of [`Test::run_actor`](super::Test::run_actor).

mod checker;
mod handling_order;
mod losses;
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

/// The timeout of a call, which outlasts a failover.
const CALL_LIMIT: Duration = Duration::from_secs(15);

/// Returns clients that call actors of type `A`, each through the system of its own node.
pub(super) fn clients<A: ClusterActor>(
    requests: Arc<dyn Requests<A>>,
    may_lose_changes: bool,
) -> Clients<Client> {
    let model = ActorModel::new(requests.clone());
    let probe = probe(requests.clone());
    let clients = Clients::new(model.clone(), move |client: Client| {
        set_probe(client.world(), probe.clone());
        async move {
            client.system().await;
            Ok(client)
        }
    });
    let clients =
        clients.checked_by(move || ActorChecker::new(A::NAME, model.clone(), may_lose_changes));
    // The call times out first, because its error may prove that it had no effect.
    let clients = clients.timeout(CALL_LIMIT + Duration::from_secs(1));
    clients.operation(OPERATION, move |client, call| {
        let requests = requests.clone();
        async move {
            let call_through = async |system: System| {
                let actor = system.actor::<A>(call.key().to_owned())?.within(CALL_LIMIT);
                let number = call.number().unsigned_abs();
                Ok::<_, SystemError>(requests.clone().send(actor, number).await)
            };
            let mut result = call_through(client.system().await).await?;
            // In an upgrade, the node may run the actor as another type, which needs encoding.
            let nodes = client.world().shared().cluster_size();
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
