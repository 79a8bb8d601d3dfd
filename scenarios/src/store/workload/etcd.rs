//! The members and clients of a simulated etcd.

use std::sync::Arc;

use steadfast::runtime::{NodeId, Port, Runtime};
use steadfast::store::Store;
use steadfast::store::etcd::{EtcdOptions, EtcdStore};
use steadfast_sim::etcd::{Member, MemberWire, Restrictions};

use crate::common::model::{Checked, Host, supervise};

/// The port of the members.
pub(crate) const MEMBER: Port = Port(2_379);

/// The port on which the members' responses arrive, if a node has only one client.
pub(crate) const RESPONSES: Port = Port(2_378);

/// Starts a member that serves `store`.
pub(crate) async fn start_member(host: &Host, store: Store, restrictions: Restrictions) -> Checked {
    let member = Member::restricted(host.node.runtime(), "etcd", store, MEMBER, restrictions);
    supervise(&host.node, member).await.map(drop)
}

/// Returns a client of `members`, whose responses arrive on `port`.
pub(crate) fn connect_etcd(
    runtime: &impl Runtime,
    members: &[NodeId],
    port: Port,
    options: EtcdOptions,
) -> Checked<Store> {
    let wire = MemberWire::open(runtime, members.iter().copied(), MEMBER, port)?;
    Ok(EtcdStore::over(runtime.clone(), Arc::new(wire), options))
}
