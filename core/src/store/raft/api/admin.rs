//! Administrative operations: bootstrap, backup, restore and node removal.

use std::error::Error;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::backup::{self, Backup, BackupError};
use super::handle::RaftStore;
use super::new_cluster::{FoundError, create_cluster};
use crate::runtime::{AnyRuntime, NodeId, Runtime, StoreMembers, timeout};
use crate::store::raft::client::removal::{self, Vacate};
use crate::store::raft::election::{Responders, probe_voters};
use crate::store::raft::identity::ClusterId;
use crate::store::raft::membership::{ChangeMembersError, join};
use crate::store::raft::options::RaftOptions;
use crate::store::raft::replica::{FoundingProblem, JoinProblem, Problem, health};
use crate::store::{Consistency, Unavailable};

/// The longest wait for a node that is still catching up.
const CATCH_UP_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The reason why a node cannot participate in its cluster.
pub(crate) struct Obstacle {
    pub(crate) reason: Box<dyn Error + Send + Sync>,
    /// Whether the condition persists until an operator intervenes.
    pub(crate) remains: bool,
    /// Whether the node waits for peers that do not respond.
    pub(crate) is_silence: bool,
}

impl RaftStore {
    /// Bootstraps a cluster whose only member is this runtime's node, which must have no
    /// store files. Returns the cluster ID. The node can then be started, and other nodes
    /// can [join](RaftOptions::join) it.
    ///
    /// # Errors
    ///
    /// Returns [`FoundError`] if store files exist, an option is invalid, or the disk
    /// fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, some files may have been written. Remove them before the next
    /// attempt.
    pub async fn bootstrap(
        runtime: &impl Runtime,
        options: &RaftOptions,
    ) -> Result<ClusterId, FoundError> {
        create_cluster(&AnyRuntime::new(runtime.clone()), options, None).await
    }

    /// Like [`bootstrap`](Self::bootstrap), but starts from a backup. The cluster gets a
    /// new ID. Its revisions, and therefore its fencing tokens, continue at the wall-clock
    /// time in microseconds plus 10^12. Values issued after the backup, even by a cluster that
    /// was restored from it earlier, are therefore not reissued unless the clock was set back.
    ///
    /// # Errors
    ///
    /// Returns [`FoundError`] if store files exist, an option is invalid, the backup cannot
    /// be read, or the disk fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, some files may have been written. Remove them before the next
    /// attempt.
    pub async fn restore(
        runtime: &impl Runtime,
        options: &RaftOptions,
        backup: &Backup,
    ) -> Result<ClusterId, FoundError> {
        create_cluster(&AnyRuntime::new(runtime.clone()), options, Some(backup)).await
    }

    /// Creates a backup that contains every write acknowledged before this call. Works on
    /// any member while the store is in use.
    ///
    /// # Errors
    ///
    /// Returns [`Unavailable`] if the store is not running or this node cannot catch up
    /// with the leader within `limit`.
    pub async fn backup(&self, limit: Duration) -> Result<Backup, Unavailable> {
        backup::of_running(self.engine(), limit).await
    }

    /// Creates a backup from the files of a stopped node, for clusters that have
    /// permanently lost their quorum. The backup lacks writes that the node had not
    /// received and may contain writes that were never acknowledged.
    ///
    /// # Errors
    ///
    /// Returns [`BackupError`] if the files are missing, incomplete, corrupt or unreadable.
    pub async fn backup_stopped(
        runtime: &impl Runtime,
        options: &RaftOptions,
    ) -> Result<Backup, BackupError> {
        Ok(Self::inspect_stopped(runtime, options).await?.0)
    }

    /// Like [`backup_stopped`](Self::backup_stopped), and also describes the damage that it tolerates.
    pub(crate) async fn inspect_stopped(
        runtime: &impl Runtime,
        options: &RaftOptions,
    ) -> Result<(Backup, Vec<&'static str>), BackupError> {
        backup::of_stopped(&AnyRuntime::new(runtime.clone()), options).await
    }

    /// Removes a node from the cluster. Can be called on any node. A leader transfers
    /// leadership first; a voter is replaced if another node that
    /// [joined](RaftOptions::join) is eligible to vote. Succeeds if the node is not a
    /// member.
    ///
    /// In a system with messaging, the node first hands over its cluster children and actors. That
    /// and the removal each have `limit` as their timeout.
    ///
    /// Stop the node afterwards: its requests fail, except for the revocation of a lease. A running node
    /// without data rejoins, so stop such a node first.
    ///
    /// # Errors
    ///
    /// Returns [`ChangeMembersError`] if the removal fails, in particular
    /// [`Refused`](ChangeMembersError::Refused) if the node is the only voter.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the node may or may not be removed.
    pub async fn remove_node(
        &self,
        node: NodeId,
        limit: Duration,
    ) -> Result<(), ChangeMembersError> {
        removal::remove_node(self.engine(), node, limit).await
    }

    /// Sets the layer that moves the work off a member before any call removes it.
    pub(crate) fn set_vacate(&self, layer: Weak<dyn Vacate>) {
        *self.engine().vacate.lock() = Some(layer);
    }

    /// Returns the members, which the store keeps up to date.
    pub(crate) fn members(&self) -> Arc<StoreMembers> {
        self.engine().shared.lock().members.clone()
    }

    /// Returns the reason why this node cannot participate in its cluster, if known.
    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        let replica = self.engine().replica().ok()?;
        let problem = health::problem(&replica);
        let members = replica.membership();
        let voters = members.membership().get_joint_config();
        if let Some(mismatch) = replica.transport.outnumbered(voters) {
            return Some(Obstacle {
                reason: Box::new(mismatch),
                remains: true,
                is_silence: false,
            });
        }
        problem.map(|problem| Obstacle {
            remains: matches!(problem, Problem::Halted(_)),
            is_silence: matches!(
                problem,
                Problem::Founding(FoundingProblem::Silent { .. })
                    | Problem::Join(JoinProblem::NoCluster { .. })
            ),
            reason: Box::new(problem),
        })
    }

    /// Announces that this node is about to stop, and returns `true` if the voters that stay are no
    /// quorum. Of two nodes that call this concurrently, at least one sees that the other leaves.
    pub(crate) async fn depart(&self, limit: Duration) -> bool {
        let Ok(replica) = self.engine().replica() else {
            return false;
        };
        replica.shared.lock().is_departing = true;
        let has_others = replica.membership().membership().nodes().count() > 1;
        if !replica.is_voter(replica.id())
            || !has_others
            || probe_voters(&replica, limit).await.lasting.is_some()
        {
            return false;
        }
        // The leader sends a removed node no more entries, so its membership may list it for good.
        // Unless the leader confirms the removal, the node must assume that it votes.
        let is_removed = async {
            join::confirm_removal(&replica, 0).await || join::confirm_removal(&replica, 1).await
        };
        timeout(replica.runtime(), limit, is_removed).await != Ok(true)
    }

    /// Returns the voters that respond within `limit`, or none unless this node votes.
    pub(crate) async fn probe_voters(&self, limit: Duration) -> Responders {
        let Ok(replica) = self.engine().replica() else {
            return Responders::default();
        };
        probe_voters(&replica, limit).await
    }

    /// Returns the number of bytes received of the snapshot that this node is receiving.
    pub(crate) fn snapshot_received(&self) -> Option<u64> {
        let progress = self.engine().replica().ok()?.incoming.progress();
        progress.map(|progress| progress.received)
    }

    /// Waits until this node has applied all acknowledged writes, or has made no progress for
    /// `stall`. A node that was removed from its cluster makes none.
    pub(crate) async fn catch_up(&self, stall: Duration) {
        let engine = self.engine();
        let progress = || {
            let applied = engine.shared.lock().applied;
            (applied, self.snapshot_received())
        };
        let mut caught_up =
            pin!(engine.with_state(Consistency::Linearizable, CATCH_UP_MAX, |_| ()));
        let mut last = progress();
        let runtime = &engine.runtime;
        while timeout(runtime, stall, caught_up.as_mut()).await.is_err() {
            let current = progress();
            if current == last {
                return;
            }
            last = current;
        }
    }
}
