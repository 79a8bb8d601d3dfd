//! Starts, handovers and stops of cluster children: a planned operation loses nothing, and its
//! result is accurate.

mod batches;
mod lagging;
mod late_writes;
mod losses;
mod mail;
mod planned_stops;
mod removals;
mod requests;
mod starts;
mod suspensions;
mod whole_cluster;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::{Actor, ActorContext, ActorRef, ActorResult, ClusterActor, Durability};
use steadfast::runtime::NodeId;
use steadfast::{Node, System, SystemBuilder};
use steadfast_sim::fault::Episode;
use steadfast_sim::{Plan, Test, TestError, World};

use super::actors::{allow_lost_changes, move_actor, selected_durability};
use super::cluster_moves::{shared, short, this_node};
use super::harness::{SECOND, SharedLog};

const DURATION_SECONDS: u32 = 200;
const START_ERROR: &str = "cannot connect to the database";

/// The behaviour of the `start` hook of a [`Counter`].
#[derive(Clone, Copy)]
enum Start {
    Succeeds,
    SucceedsAfter(Duration),
    Fails,
    FailsAfter(Duration),
}

/// The `start` hooks of a run.
#[derive(Default)]
struct Starts {
    /// The behaviour on each node. A hook on any other node succeeds.
    scripts: Mutex<BTreeMap<u32, Start>>,
    /// The node of each hook that has succeeded.
    completed: SharedLog<u32>,
}

impl Starts {
    fn script(&self, nodes: &[u32], start: Start) {
        let mut scripts = self.scripts.lock().unwrap();
        scripts.extend(nodes.iter().map(|node| (*node, start)));
    }

    fn script_of(&self, node: u32) -> Start {
        let scripts = self.scripts.lock().unwrap();
        scripts.get(&node).copied().unwrap_or(Start::Succeeds)
    }
}

#[derive(Serialize, Deserialize)]
enum Job {
    /// Is not counted.
    Read,
    Add,
    Sleep(Duration),
    Checkpoint,
    /// Calls the counter with this key, with `Add`.
    Call(String),
    /// Sends `Add` to the counter with this key.
    Send(String),
    /// Sends a job to the counter with this key.
    Pass(String, Box<Self>),
    /// Takes `work`, and then goes to the last counter of `route`.
    Relay {
        work: Duration,
        route: Vec<u32>,
    },
    /// Fails unless it raises the count to this number.
    Expect(u32),
    Bytes(Vec<u8>),
    Fail,
}

/// The reply of a [`Counter`].
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Status {
    node: u32,
    count: u32,
}

/// Counts its jobs. [`Starts`] controls its `start` hook.
#[derive(Default, Serialize, Deserialize)]
struct Counter {
    count: u32,
}

impl Actor for Counter {
    type Message = Job;
    type Reply = Status;

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        let starts = shared::<Starts>();
        let start = starts.script_of(this_node());
        if let Start::SucceedsAfter(delay) | Start::FailsAfter(delay) = start {
            context.sleep(delay).await;
        }
        if matches!(start, Start::Fails | Start::FailsAfter(_)) {
            return Err(START_ERROR.into());
        }
        starts.completed.write(this_node());
        Ok(())
    }

    async fn handle(&mut self, job: Job, context: &mut ActorContext<Self>) -> ActorResult<Status> {
        self.count += u32::from(!matches!(job, Job::Read));
        match job {
            Job::Read | Job::Add | Job::Bytes(_) => {}
            Job::Expect(count) => assert_eq!(self.count, count),
            Job::Relay { work, mut route } => {
                context.sleep(work).await;
                if let Some(next) = route.pop() {
                    let next = context.system()?.actor::<Self>(next.to_string())?;
                    next.send(Job::Relay { work, route }).await?;
                }
            }
            Job::Sleep(duration) => context.sleep(duration).await,
            Job::Checkpoint => context.checkpoint(),
            Job::Call(key) => {
                let other = context.system()?.actor::<Self>(key)?;
                other.call(Job::Add).await?;
            }
            Job::Send(key) => context.system()?.actor::<Self>(key)?.send(Job::Add).await?,
            Job::Pass(key, job) => context.system()?.actor::<Self>(key)?.send(*job).await?,
            Job::Fail => return Err("requested failure".into()),
        }
        Ok(Status {
            node: this_node(),
            count: self.count,
        })
    }
}

impl ClusterActor for Counter {
    const NAME: &str = "counters";
    const STATE_VERSION: u32 = 2;

    fn durability() -> Durability {
        selected_durability()
    }
}

/// Returns a test that has no system yet.
fn nodes(name: &'static str, count: u32) -> Test {
    let test = short(name, DURATION_SECONDS).nodes(count).end_early();
    test.allow_site(std::any::type_name::<Counter>())
}

/// Returns a test in which all nodes run counters.
fn counters(name: &'static str, count: u32) -> Test {
    nodes(name, count).system(SystemBuilder::actors::<Counter>)
}

/// Like [`counters`], with one seed.
fn counters_once(name: &'static str, count: u32) -> Test {
    counters(name, count).seeds(0..1)
}

/// Returns a test in which only the node `host` runs counters.
fn only_host(name: &'static str, count: u32, host: u32) -> Test {
    nodes(name, count).system(move |builder| match this_node() == host {
        true => builder.actors::<Counter>(),
        false => builder.messaging().store(),
    })
}

fn script_starts(world: &World, nodes: &[u32], start: Start) {
    world.shared_state::<Starts>().script(nodes, start);
}

/// Returns a test that has no system yet, and fails unless its first run reaches `assertion`.
fn reaching(assertion: &str, name: &'static str, count: u32, faults: Vec<Episode>) -> Test {
    let mut plan = Plan::new(name, 0, count);
    plan.limits.safety = SECOND * DURATION_SECONDS;
    plan.episodes.clone_from(&faults);
    let mut stored = serde_json::to_value(plan).unwrap();
    stored["reaches"] = vec![assertion].into();
    let test = nodes(name, count).replay(&stored.to_string());
    test.seeds(1..2).faults(move |_| faults.clone())
}

/// Returns a node, for a test that starts the system itself.
async fn bare_node(world: &World, id: u32) -> Node {
    let node = || world.node(NodeId(id));
    assert!(world.until(SECOND, || node().is_some()).await);
    node().unwrap()
}

/// Returns a counter that runs on `node`. Its count is 1, which is not stored yet.
async fn counter_on(system: &System, key: &str, node: u32) -> Result<ActorRef<Counter>, TestError> {
    let counter = system.actor::<Counter>(key)?;
    counter.call(Job::Read).await?;
    move_actor::<Counter>(system.cluster()?, key, node).await?;
    assert_eq!(counter.call(Job::Add).await?, Status { node, count: 1 });
    Ok(counter)
}
