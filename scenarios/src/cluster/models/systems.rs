//! The setup, the stop and the stored states of the systems on which the cluster models run.

use steadfast::process::Context;
use steadfast::runtime::NodeId;
use steadfast::store::{LocalOptions, LocalStore, Store};
use steadfast::{System, SystemBuilder};

use crate::common::model::{Checked, NODES, expect_matches};

/// A store in memory that the systems of all [`NODES`] share. No stop or partition affects it.
pub(super) struct SharedStore(Store);

impl SharedStore {
    /// Starts the store on the caller's node.
    pub(super) fn start(context: &Context) -> Checked<Self> {
        let store = LocalStore::start(context.node(), "store", LocalOptions::default())?;
        Ok(Self(store))
    }

    /// Returns a builder for the system of one node.
    pub(super) fn builder(&self, id: NodeId) -> SystemBuilder {
        let store = self.0.clone();
        System::builder()
            .id(id.0)
            .nodes(NODES.map(|node| node.0))
            .configure(|config| config.allow_unshared_store = true)
            .store_from(move |_| store.clone())
    }
}

/// Stops a system, which must neither fail nor lose work.
pub(super) async fn stop_orderly(system: &System) -> Checked {
    expect_matches!("a stop is orderly", system.stop().await, Ok(()))
}

/// Returns the key under which the store holds the state of an actor.
pub(super) fn state_key(actor_type: &str, key: &str) -> String {
    format!("steadfast-actors/{actor_type}/{key}")
}
