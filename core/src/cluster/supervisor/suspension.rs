//! The handover of all children before the store loses its quorum.
//!
//! Once too many voters have stopped, no host can store a state. The voter whose stop ends the
//! quorum therefore writes a key that makes all hosts hand over their children, and waits for them.
//! The key's lease can only expire once there is a quorum again, and the hosts then resume.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use super::directory::Directory;
use super::record::{LOST, SUSPENDED};
use crate::failure::Severity;
use crate::process::Loss;
use crate::runtime::{BoxFuture, Clock as _, Identity as _, Observer as _, timeout};
use crate::store::{Consistency, KeyRange, Operation, Read, Reserve, Transaction};

/// The time for which the hosts stay suspended if the quorum remains after all.
const TTL: Duration = Duration::from_secs(3);
/// The time within which the voters that stay must respond.
const PROBE_LIMIT: Duration = Duration::from_secs(2);
const RENEWAL_INTERVAL: Duration = Duration::from_millis(750);
/// The time after which a voter stops even if other hosts still hold their leases.
const WAIT_MAX: Duration = Duration::from_secs(600);
/// The time for which its view may stall meanwhile.
const OUTAGE_MAX: Duration = Duration::from_secs(5);

/// Announces that this node's member of the store is about to stop, and returns `true` if the
/// store then has no quorum. A voter that does not respond within the timeout counts as stopped.
pub(crate) type Departure = Arc<dyn Fn(Duration) -> BoxFuture<'static, bool> + Send + Sync>;

#[derive(Debug, thiserror::Error)]
enum SuspensionError {
    #[error("the store loses its quorum, and the other nodes cannot hand over their children")]
    Store(#[source] Box<dyn Error + Send + Sync>),
    #[error("the store loses its quorum, and other nodes have not handed over within {0:?}")]
    TimedOut(Duration),
    #[error("this node stops waiting for other nodes, because its view has stalled for {0:?}")]
    Stalled(Duration),
    #[error(
        "at least {0} children of other nodes did not complete their handover: see their incidents"
    )]
    Lost(usize),
}

/// Returns once this node can stop.
pub(super) async fn keep_quorum(directory: &Directory, departure: &Departure) {
    let _extension = directory.coordinator.node().stopping().extend();
    let runtime = directory.runtime();
    let is_last = has_other_hosts(directory) && departure(PROBE_LIMIT).await;
    runtime.sometimes("steadfast.cluster.stop_ends_the_quorum", is_last);
    if !is_last || !has_other_hosts(directory) {
        return;
    }
    let others = {
        let hosts = &directory.view.lock().hosts;
        let is_other = |lease: &_| {
            hosts
                .record(*lease)
                .is_some_and(|host| host.node != runtime.node())
        };
        Vec::from_iter(hosts.leases().filter(is_other))
    };
    let node = directory.node();
    let marked = suspend(directory).await.unwrap_or_else(|error| {
        node.failure(error).report(Severity::Warning);
        0
    });
    // A host that has crashed, or was never suspended, still owns its children.
    let lost = {
        let view = directory.view.lock();
        let owners = view
            .children
            .values()
            .filter_map(|stored| stored.record.owner);
        marked + owners.filter(|owner| others.contains(owner)).count()
    };
    if lost > 0 {
        let loss = Loss {
            states: lost,
            ..Loss::NONE
        };
        node.lose(&"the children of other nodes", loss);
        node.failure(SuspensionError::Lost(lost))
            .report(Severity::Warning);
    }
}

fn has_other_hosts(directory: &Directory) -> bool {
    let own = directory.runtime().node();
    let view = directory.view.lock();
    // A node that was removed is no voter, although its replica may not show that.
    !view.is_cut_off && view.hosts.nodes().any(|node| node != own)
}

/// Waits for as long as another host has its lease. Each bounds its own handover. Returns the
/// number of nodes that have lost work.
async fn suspend(directory: &Directory) -> Result<usize, SuspensionError> {
    let runtime = directory.runtime();
    let store = directory.store().within(TTL);
    let lease = store.grant(TTL).await;
    let lease = lease
        .map_err(|error| SuspensionError::Store(error.into()))?
        .lease;
    let write = || {
        let put = Transaction::of([Operation::put_leased(SUSPENDED, "", lease)]);
        store.transact_with_reserve(Reserve::Records, put)
    };
    let put = write().await;
    let put = put.map_err(|error| SuspensionError::Store(error.into()))?;
    let started_at = runtime.now();
    let mut advanced_at = started_at;
    let mut seen = None;
    let own = runtime.node();
    let gone = || directory.until(|view| view.hosts.nodes().all(|node| node == own));
    while timeout(runtime, RENEWAL_INTERVAL, gone()).await.is_err() {
        let revision = directory.view.lock().revision;
        if std::mem::replace(&mut seen, revision) != revision {
            advanced_at = runtime.now();
        } else if runtime.now() >= advanced_at + OUTAGE_MAX {
            return Err(SuspensionError::Stalled(OUTAGE_MAX));
        }
        // Only a write that reaches the view shows that this node will see the hosts leave: one of
        // two voters renews leases alone. If these keep failing, the view stalls.
        drop(store.keep_alive(lease).await);
        drop(write().await);
        if runtime.now() >= started_at + WAIT_MAX {
            return Err(SuspensionError::TimedOut(WAIT_MAX));
        }
    }
    // Other voters may have stopped by now, and the view shows that this replica is current.
    let marks = Read::new(KeyRange::prefix(LOST)).consistency(Consistency::Local);
    let marks = store.read(marks).await;
    let marks = marks
        .map_err(|error| SuspensionError::Store(error.into()))?
        .entries;
    Ok(marks
        .iter()
        .filter(|mark| mark.mod_revision > put.revision)
        .count())
}
