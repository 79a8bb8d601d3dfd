//! The scenario `system_model`: the configuration, start and stop of a `System`.
//!
//! | file | contents |
//! |---|---|
//! | `settings.rs` | random calls of the builder, and the settings that they make valid or invalid |
//! | `restarts.rs` | the effects of those settings, in consecutive starts on one disk |
//! | `stores.rs` | starts that depend on other nodes: an etcd, or the voters of a Raft store |
//! | `application.rs`, `stops.rs` | a random application; the order, duration and result of its stop |

mod application;
mod restarts;
mod settings;
mod stops;
mod stores;

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::{Context, FullPolicy, Node, ProcessSpec};
use steadfast::{System, SystemError};
use steadfast_sim::check::Checker;
use steadfast_sim::check::builtin::{Membership, RaftLogs, RaftTerms};
use steadfast_sim::{Scenario, World};

use self::restarts::Disk;
use crate::common::actions;
use crate::common::model::{
    Checked, Workload, builder, expect_eq, expect_matches, expect_within, standard_except,
};

actions! {
    enum Action {
        Restart = "restart" * 6,
        Run = "run" * 5,
        Etcd = "etcd" * 2,
        Cluster = "cluster",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(5).operations(8);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "a system applies or rejects each setting, and its start, run and stop \
        return the documented result";
    builder("system_model", description, WORKLOAD, run)
        .checkers(checkers)
        .build()
}

/// Omits the checkers that assume one cluster per run, whose nodes the simulator starts.
fn checkers() -> Vec<Box<dyn Checker>> {
    let (logs, terms) = (RaftLogs::new(), RaftTerms::new());
    standard_except(&[Membership::new().name(), logs.name(), terms.name()])
}

async fn run(world: World, context: Context) -> Checked {
    let mut disk = Disk::default();
    let mut has_cluster = false;
    for (action, mut rng) in WORKLOAD.steps(&world) {
        let rng = &mut rng;
        match action {
            Action::Run => Box::pin(stops::run(&world, &context, rng)).await?,
            Action::Etcd => Box::pin(stores::etcd(&world, rng)).await?,
            // It needs empty disks.
            Action::Cluster if !std::mem::replace(&mut has_cluster, true) => {
                Box::pin(stores::cluster(&world, rng)).await?;
            }
            Action::Restart | Action::Cluster => {
                Box::pin(disk.restart(&world, &context, rng)).await?;
            }
        }
    }
    Ok(())
}

/// The comparable part of a result.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Outcome {
    Ok,
    Config(&'static str),
    Start(&'static str),
    GaveUp(&'static str),
    StateLost { children: usize, messages: usize },
    UncleanStop,
    Other(String),
}

impl Outcome {
    fn of<T>(result: &Result<T, SystemError>) -> Self {
        match *result {
            Ok(_) => Self::Ok,
            Err(SystemError::Config { field, .. }) => Self::Config(field),
            Err(SystemError::Start { part, .. }) => Self::Start(part),
            Err(SystemError::GaveUp { tree, .. }) => Self::GaveUp(tree),
            Err(SystemError::StateLost {
                children, messages, ..
            }) => Self::StateLost { children, messages },
            Err(SystemError::UncleanStop) => Self::UncleanStop,
            Err(ref other) => Self::Other(other.to_string()),
        }
    }
}

/// Checks that an operation has taken `expected`, and at most `slack` longer.
#[track_caller]
fn expect_duration(what: &str, took: Duration, expected: Duration, slack: Duration) -> Checked {
    expect_within(what, took, expected..=expected + slack)
}

#[track_caller]
fn expect_no_process(node: &Node) -> Checked {
    expect_eq!("no process outlives a system", node.process_count(), 0)
}

async fn stop_idle(system: System) -> Checked {
    expect_matches!("an idle system stops cleanly", system.stop().await, Ok(()))?;
    expect_no_process(system.node())
}

/// Returns the result of `Context::system` in a new process on `node`.
async fn system_of(client: &Context, node: &Node) -> Checked<Result<System, SystemError>> {
    let (address, mut results) = client.mailbox(1, FullPolicy::Reject);
    let body = move |context: Context| async move { address.try_send(context.system()) };
    node.exited(node.start(ProcessSpec::new("lookup"), body)?)
        .await;
    Ok(results.receive().await.ok_or("the lookup has failed")?)
}
