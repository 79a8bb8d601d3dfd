//! Whole nodes on tokio, as programs start them.

mod config;
mod interrupted;
mod lagging;
mod lifecycle;
#[cfg(feature = "raft")]
mod raft;

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use super::{StartMode, StoreSettings, System, SystemBuilder, SystemConfig, SystemError};
use crate::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use crate::cluster::{Child, ChildType, Message};
use crate::process::{Context, ExitReason, Node, ProcessId, Reply};
use crate::registry::{BackendConfig, RegistryConfig};
use crate::store::{LocalOptions, LocalStore, Store};
use crate::testing::{Log, assert_contains, run};
use crate::types::{Keys, NodeId};

const LIMIT: Duration = Duration::from_secs(20);

async fn shop(context: Context) -> Result<(), SystemError> {
    context.register("shops", "tea").await?;
    pending().await
}

/// Waits until [`shop`] has registered its name, and returns its process.
async fn await_shop(system: &System) -> ProcessId {
    let names = system.registry().expect("the system has a registry");
    let found = names.await_registered("shops", "tea", LIMIT).await;
    found.expect("the shop is registered").process
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Idle;

impl Actor for Idle {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult {
        Ok(())
    }
}

impl ClusterActor for Idle {
    const NAME: &str = "idle";
}

fn with_store(builder: SystemBuilder, store: &StoreSettings) -> SystemBuilder {
    builder.configure(|config| config.store = Some(store.clone()))
}

fn custom_store(node: &Node) -> Store {
    LocalStore::start(node, "store", LocalOptions::default()).expect("the node is running")
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Ping(Reply<()>);

impl Message for Ping {
    const NAME: &str = "ping";
}

async fn pong(_: Context, mut child: Child<Ping, ()>) -> Result<(), ExitReason> {
    while let Some(Ping(reply)) = child.mailbox.receive().await {
        reply.answer(());
    }
    Ok(())
}
