//! Processes on three nodes send, call, monitor and run tasks across the cluster, while
//! receivers crash and stall.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::cluster::{
    Cluster, ClusterAddress, Down, Message, ReceiverError, Rejection, RemoteError, Task,
};
use steadfast::process::{ExitReason, FullPolicy, Node, ProcessId, Reply};
use steadfast::runtime::{Clock as _, Entropy as _, EntropyStream, NodeId, timeout};
use steadfast::supervision::{Strategy, SupervisorSpec};
use steadfast::{Context, System};
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError, World};

use crate::common::{Handles, fail, fault_profiles, network, panics, safety_ends};

const NAMES: &str = "receivers";
const GROUPS: &str = "groups";
const LIMIT: Duration = Duration::from_secs(1);

/// A sender and the number of its message.
type Stamp = (ProcessId, u64);

#[derive(Serialize, Deserialize)]
enum Request {
    /// Contains padding, so that messages span packets and exhaust their credit.
    Note(Stamp, String),
    Echo(Stamp, Reply<Stamp>),
    Stall(Duration),
    Panic,
}

impl Message for Request {
    const NAME: &str = "request";
}

#[derive(Clone, Serialize, Deserialize)]
struct News(Stamp);

impl Message for News {
    const NAME: &str = "news";
}

/// Sleeps, and then returns the number or, if it is odd, fails.
#[derive(Serialize, Deserialize)]
struct Work(Duration, u64);

impl Message for Work {
    const NAME: &str = "work";
}

impl Task for Work {
    type Output = u64;
}

async fn work(context: Context, Work(duration, number): Work) -> Result<u64, String> {
    context.sleep(duration).await;
    match number % 2 {
        0 => Ok(number),
        _ => Err(format!("{number} is odd")),
    }
}

/// Fails the run unless the condition holds.
fn claim(context: &Context, holds: bool, invariant: &str, detail: impl FnOnce() -> String) {
    if !holds && let Some(runtime) = context.runtime().downcast_ref::<SimRuntime>() {
        fail(runtime, invariant, detail());
    }
}

/// Checks order and duplicates without evidence, so also on real processes.
fn received(context: &Context, last: &mut BTreeMap<ProcessId, u64>, (sender, number): Stamp) {
    let last = last.insert(sender, number);
    claim(context, last < Some(number), "once and in order", || {
        format!("message {number} of {sender} followed {last:?}")
    });
}

async fn receive(context: Context, name: &'static str) -> Result<(), TestError> {
    let policy = match name {
        "waits" => FullPolicy::Wait,
        "rejects" => FullPolicy::Reject,
        _ => FullPolicy::DropOldest,
    };
    let (address, mut mailbox) = context.mailbox(4, policy);
    // A name that is unique to the node never conflicts with another node's.
    let name = format!("{name}-{}", context.id().node.0);
    context.serve(NAMES, name, &address).await?;
    let mut last = BTreeMap::new();
    while let Some(request) = mailbox.receive().await {
        match request {
            Request::Note(stamp, _) => received(&context, &mut last, stamp),
            Request::Echo(stamp, reply) => {
                received(&context, &mut last, stamp);
                reply.answer(stamp);
            }
            Request::Stall(duration) => context.sleep(duration).await,
            Request::Panic => panic!("the receiver was told to panic"),
        }
    }
    Ok(())
}

async fn subscribe(context: Context) -> Result<(), TestError> {
    let (address, mut mailbox) = context.mailbox(4, FullPolicy::Wait);
    context.serve(GROUPS, "all", &address).await?;
    let mut last = BTreeMap::new();
    while let Some(News(stamp)) = mailbox.receive().await {
        received(&context, &mut last, stamp);
    }
    Ok(())
}

struct Client {
    context: Context,
    cluster: Cluster,
    random: EntropyStream,
    sent: u64,
}

impl Client {
    const fn stamp(&mut self) -> Stamp {
        self.sent += 1;
        (self.context.id(), self.sent)
    }

    fn up_to(&mut self, milliseconds: u64) -> Duration {
        Duration::from_millis(self.random.below(milliseconds))
    }

    async fn act(&mut self, node: NodeId, to: &ClusterAddress<Request>) -> Result<(), RemoteError> {
        match self.random.below(20) {
            0..4 => {
                let len = [0, 0, 300, 40_000][self.random.below(4) as usize];
                for _ in 0..=self.random.below(12) {
                    let note = Request::Note(self.stamp(), " ".repeat(len));
                    to.cast(LIMIT, note).await?;
                }
            }
            4..7 => {
                to.send(LIMIT, Request::Note(self.stamp(), String::new()))
                    .await?;
            }
            7..13 => {
                let stamp = self.stamp();
                let echo = to.call(LIMIT, |reply| Request::Echo(stamp, reply)).await?;
                claim(&self.context, echo == stamp, "own reply", || {
                    format!("{stamp:?} received {echo:?}")
                });
            }
            13 => to.cast(LIMIT, Request::Stall(self.up_to(1_500))).await?,
            14 => {
                let group = self.cluster.address(GROUPS, "all");
                group.dispatch(LIMIT, News(self.stamp())).await?;
            }
            15 => self.crash(to).await?,
            _ => self.run(node).await?,
        }
        Ok(())
    }

    /// Monitors a receiver and makes it panic.
    async fn crash(&self, to: &ClusterAddress<Request>) -> Result<(), RemoteError> {
        let process = to.process(LIMIT).await?;
        let monitor = self.cluster.monitor(process);
        to.cast(LIMIT, Request::Panic).await?;
        if let Ok(Down::Exited(reason)) = timeout(self.context.runtime(), LIMIT, monitor).await {
            let is_true = reason != ExitReason::Normal;
            claim(&self.context, is_true, "true exit reason", || {
                format!("{process} exited with {reason}")
            });
        }
        Ok(())
    }

    /// Runs a task. Some never finish, and some of those are abandoned before the timeout.
    async fn run(&mut self, node: NodeId) -> Result<(), RemoteError> {
        let (number, patience) = (self.random.below(1_000), self.up_to(1_500));
        let duration = match self.random.chance(0.4) {
            true => Duration::from_secs(3_600),
            false => self.up_to(50),
        };
        let run = self.cluster.run(node, LIMIT, Work(duration, number));
        let is_correct = match timeout(self.context.runtime(), patience, run).await {
            Ok(Ok(output)) => output == number && number % 2 == 0,
            Ok(Err(RemoteError::Failed(ReceiverError::Exited(reason)))) => {
                reason == ExitReason::failed(format!("{number} is odd"))
            }
            Ok(Err(error)) => return Err(error),
            Err(_) => true,
        };
        claim(&self.context, is_correct, "own task result", || {
            format!("task {number} on {node}")
        });
        Ok(())
    }
}

async fn client(context: Context, plan: Arc<Plan>) -> Result<(), TestError> {
    let until = context.runtime().now() + plan.limits.safety;
    let mut client = Client {
        cluster: context.system()?.cluster()?.clone(),
        random: context.runtime().stream(&context.id().to_string()),
        context,
        sent: 0,
    };
    while client.context.runtime().now() < until {
        let node = 1 + client.random.below(plan.topology.nodes.into()) as u32;
        let name = ["waits", "waits", "rejects", "drops"][client.random.below(4) as usize];
        let to = client.cluster.address(NAMES, format!("{name}-{node}"));
        if let Err(error) = client.act(NodeId(node), &to).await {
            let is_expected = matches!(
                error,
                RemoteError::Unknown(_)
                    | RemoteError::Failed(ReceiverError::NoReply)
                    | RemoteError::NotDelivered(
                        Rejection::NotFound(_)
                            | Rejection::NoReceiver
                            | Rejection::Full
                            | Rejection::Unreachable(_)
                    )
            );
            claim(&client.context, is_expected, "expected error", || {
                error.to_string()
            });
        }
        let pause = client.up_to(150);
        client.context.sleep(pause).await;
    }
    std::future::pending().await
}

async fn boot(node: Node<SimRuntime>, plan: Arc<Plan>) -> Result<(), TestError> {
    let tolerant = SupervisorSpec::new(Strategy::OneForOne).intensity(1_000, LIMIT);
    let mut builder = System::builder()
        .nodes(1..=plan.topology.nodes)
        .names(NAMES)
        .groups(GROUPS)
        .task(work)
        .supervisor(tolerant)
        .worker("subscriber", subscribe);
    for name in ["waits", "rejects", "drops"] {
        builder = builder.worker(name, move |context| receive(context, name));
    }
    for name in ["a", "b"] {
        let plan = plan.clone();
        builder = builder.worker(name, move |context| client(context, plan.clone()));
    }
    let system = builder.start_on(&node).await?;
    Handles::offer(node.runtime(), system.cluster()?.clone());
    Ok(())
}

/// Waits until the nodes of the healed quorum can call each other, and then long enough
/// for an abandoned task to be noticed.
async fn settle(world: World) -> Result<(), TestError> {
    let core = world.core();
    Handles::<Cluster>::works_somewhere(&world, |_, cluster| {
        let core = core.clone();
        async move {
            for node in core {
                let receiver = cluster.address::<Request>(NAMES, format!("waits-{}", node.0));
                let task = cluster.run(node, LIMIT, Work(Duration::ZERO, 0));
                if receiver.process(LIMIT).await.is_err() || task.await.is_err() {
                    return false;
                }
            }
            true
        }
    })
    .await;
    world.sleep(Duration::from_secs(5)).await;
    Ok(())
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "remote_messaging",
        "messages, monitors and tasks between nodes; delivery is at most once and in order, \
         and no task outlives its caller",
    )
    .plan(|plan| {
        network(plan);
        plan.episodes = fault_profiles::of_everything(plan);
    })
    .takes_any_nodes()
    .boot(boot)
    .drive(safety_ends)
    .settle(settle)
    .build()
}
