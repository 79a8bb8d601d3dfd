//! A replicated backend that runs its own membership protocol.

use std::sync::Arc;
use std::time::Duration;

use super::config::ReplicatedConfig;
use super::store::Replicated;
use crate::membership::{Membership, MembershipConfig};
use crate::process::Node;
use crate::registry::backend_spec::BackendSpec;
use crate::supervision::{ChildSpec, Strategy, SupervisorSpec};

/// Returns a spec whose driver is a supervisor with two children: the membership, and the
/// replication subscribed to it. On shutdown the replication stops first, so that it can
/// flush its changes before the node leaves the cluster.
///
/// # Panics
///
/// Panics if one of the configurations is invalid.
pub(in crate::registry) fn clustered(
    membership: MembershipConfig,
    config: ReplicatedConfig,
) -> BackendSpec {
    BackendSpec::driven(move |node: &Node, host| {
        let backend = Replicated::valid(host, node.runtime(), config);
        let members = Membership::new(node.runtime(), membership)
            .expect("the configuration of the registry was validated");
        let listener = members.clone();
        let replication = backend.child_spec("replication", move || listener.subscribe());
        let spec = SupervisorSpec::new(Strategy::OneForOne)
            .intensity(5, Duration::from_secs(10))
            .child(members.child_spec("membership"))
            .child(replication);
        (Arc::new(backend), ChildSpec::supervisor("cluster", spec))
    })
}
