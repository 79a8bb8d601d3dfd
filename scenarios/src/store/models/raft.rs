//! Operator tasks on a healthy Raft store. Each step must succeed promptly and lose no
//! data.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use steadfast::process::Context;
use steadfast::runtime::{NodeId, Port, Storage as _};
use steadfast::store::{
    Backup, ChangeMembersError, FoundError, KeyRange, LeaseError, Limits, RaftOptions, RaftStatus,
    RaftStore, ReadError, Revision, TransactError, TransferError, Unavailable, WatchError,
};
use steadfast_sim::check::Checker;
use steadfast_sim::check::builtin::{RaftLogs, RaftTerms};
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, Host, LONG, NODES, Service, Workload, builder, expect_eq, expect_matches, ms, node,
    promptly, standard_except,
};
use crate::common::{Rng, actions};

pub(super) const STORE: &str = "store";
pub(super) const KEY: &str = "key";
/// Shorter than an election.
pub(super) const SOON: Duration = ms(150);
/// Enough for several elections.
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);

actions! {
    enum Action {
        Write = "write",
        TransferLeadership = "transfer",
        CallFollower = "ask_follower",
        Stop = "stop",
        Wipe = "wipe",
        Remove = "remove",
        ChangeVoters = "voters",
        Restore = "restore",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(3).operations(4);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description =
        "an operator transfers leadership, replaces nodes and restores backups; each step succeeds";
    builder("raft_model", description, WORKLOAD, run)
        .checkers(checkers)
        .build()
}

/// Omits the Raft checkers, which assume one cluster per run and that only crashes wipe
/// disks.
pub(super) fn checkers() -> Vec<Box<dyn Checker>> {
    standard_except(&[RaftLogs::new().name(), RaftTerms::new().name()])
}

fn options() -> RaftOptions {
    RaftOptions::join(NODES)
        .limits(Limits::default().history_len_max(4))
        .snapshot_after(8, 2)
}

pub(super) type Member = Service<RaftStore>;

impl Member {
    pub(super) async fn start(world: &World, id: NodeId, options: RaftOptions) -> Checked<Self> {
        let host = Host::new(world, id)?;
        let (child, raft) = RaftStore::child_spec(host.node.runtime(), STORE, options);
        host.supervise(child, raft).await
    }

    pub(super) fn status(&self) -> Checked<RaftStatus> {
        Ok(self.handle.status().ok_or("a member has no status")?)
    }

    pub(super) async fn read(&self) -> Checked<Option<Revision>> {
        let entry = self.handle.store().get(KEY).await?;
        Ok(entry.map(|entry| entry.mod_revision))
    }

    async fn stop_and_wipe(&self, prefix: &str) -> Checked {
        drop(self.top.stop(LONG).await?);
        for file in self.node.runtime().list(prefix).await? {
            self.node.runtime().remove(&file).await?;
        }
        Ok(())
    }
}

pub(super) struct Model<'a> {
    pub(super) world: &'a World,
    /// The leader first, after [`converge`](Self::converge).
    pub(super) members: Vec<Member>,
    pub(super) revision: Revision,
}

impl<'a> Model<'a> {
    pub(super) async fn start(world: &'a World, options: RaftOptions) -> Checked<Self> {
        let mut members = Vec::new();
        for id in NODES {
            members.push(Member::start(world, id, options.clone()).await?);
        }
        let revision = members[0].handle.store().put(KEY, "").await?;
        let mut model = Self {
            world,
            members,
            revision,
        };
        model.converge().await?;
        Ok(model)
    }

    /// Waits for convergence, then checks that every member reads the last write.
    pub(super) async fn converge_and_read(&mut self) -> Checked {
        self.converge().await?;
        for member in &self.members {
            let read = promptly(self.world, "a read", SOON, member.read()).await??;
            expect_eq!("the last write", read, Some(self.revision))?;
        }
        Ok(())
    }

    /// Waits until all members are voters, follow the same leader and have applied the same
    /// entries.
    pub(super) async fn converge(&mut self) -> Checked {
        let deadline = self.world.time() + TIMEOUT;
        loop {
            self.world.sleep(ms(50)).await;
            let all = Vec::from_iter(
                self.members
                    .iter()
                    .filter_map(|member| member.handle.status()),
            );
            let agrees = |status: &RaftStatus| {
                (status.leader, status.applied_index, status.cluster)
                    == (all[0].leader, all[0].last_index, all[0].cluster)
                    && (status.voters.len(), &status.changing_to) == (NODES.len(), &None)
            };
            if all.len() == NODES.len()
                && all.iter().all(agrees)
                && let Some(leader) = all[0].leader
            {
                self.members.sort_by_key(|member| member.id != leader);
                return Ok(());
            }
            if self.world.time() > deadline {
                let terms = Vec::from_iter(all.iter().map(|status| status.term));
                let applied =
                    Vec::from_iter(all.iter().map(|status| status.applied_index.unwrap_or(0)));
                let found = format!("their terms are {terms:?}, and they have applied {applied:?}");
                return Err(format!("the members do not converge: {found}").into());
            }
        }
    }

    pub(super) async fn write(&mut self, by: &Member, len: usize, limit: Duration) -> Checked {
        let store = by.handle.store();
        let revision =
            promptly(self.world, "a write", limit, store.put(KEY, vec![0; len])).await??;
        self.revision = self.revision.next();
        expect_eq!("the revision of a write", revision, self.revision)
    }

    /// Checks that a removed member does not lead, and cannot use the store.
    async fn use_removed(member: &Member) -> Checked {
        expect_matches!("the leader of a removed node", member.status()?.leader, leader if *leader != Some(member.id))?;
        let store = member.handle.store();
        expect_matches!(
            "a write of a removed node",
            store.put(KEY, "").await,
            Err(TransactError::Unavailable(Unavailable::Failed { .. }))
        )?;
        expect_matches!(
            "a read of a removed node",
            store.get(KEY).await,
            Err(ReadError::Unavailable(Unavailable::Failed { .. }))
        )?;
        expect_matches!(
            "a lease of a removed node",
            store.grant(LONG).await,
            Err(LeaseError::Unavailable(Unavailable::Failed { .. }))
        )?;
        Ok(())
    }

    /// Checks that writes cause no election, and that old entries and snapshots are deleted
    /// from disk.
    async fn write_many(&mut self, by: &Member) -> Checked {
        let term = by.status()?.term;
        for _ in 0..40 {
            self.write(by, 5_000, SOON).await?;
        }
        self.converge().await?;
        expect_eq!("the term", by.status()?.term, term)?;
        let runtime = by.node.runtime();
        let mut bytes = 0;
        for file in runtime.list(STORE).await? {
            bytes += runtime.read(&file).await?.len();
        }
        expect_matches!("bytes on a disk", bytes, ..200_000)
    }

    async fn call_follower(&self, leader: &Member, follower: &Member) -> Checked {
        let elsewhere = Unavailable::NotLeader {
            node: follower.id,
            leader: Some(leader.id),
        };
        let raft = &follower.handle;
        let node = NodeId(9);
        for changed in [
            raft.change_voters([node], SOON).await,
            raft.add_learner(node, SOON).await,
            raft.remove_learner(node, SOON).await,
        ] {
            expect_eq!(
                "a change at a follower",
                changed,
                Err(elsewhere.clone().into()),
            )?;
        }
        expect_eq!(
            "a transfer at a follower",
            raft.transfer_lead(follower.id, SOON).await,
            Err(elsewhere.into()),
        )?;
        let unknown = leader.handle.transfer_lead(node, SOON).await;
        expect_eq!(
            "a transfer to a stranger",
            unknown,
            Err(TransferError::NoVoter { node }),
        )?;
        let removed = leader.handle.remove_learner(follower.id, SOON).await;
        expect_matches!(
            "a voter as a learner",
            removed,
            Err(ChangeMembersError::Refused { .. })
        )?;
        for voters in [vec![], vec![node], vec![leader.id, follower.id, node]] {
            let change = leader.handle.change_voters(voters, TIMEOUT);
            let changed = promptly(self.world, "a refusal", ms(1_000), change).await?;
            expect_matches!(
                "impossible voters",
                changed,
                Err(ChangeMembersError::Refused { .. })
            )?;
        }
        Ok(())
    }

    /// Checks that the cluster stays available without a member, and that the member then
    /// catches up.
    async fn stop(&mut self, member: &Member, other: &Member, writes: u32) -> Checked {
        let before = member.status()?;
        member.top.terminate_child(STORE).await?;
        expect_eq!(
            "the status of a stopped member",
            member.handle.status(),
            None,
        )?;
        let backup = RaftStore::backup_stopped(member.node.runtime(), &options()).await?;
        expect_eq!(
            "a backup from files",
            (backup.revision(), backup.cluster()),
            (self.revision, before.cluster),
        )?;
        for _ in 0..writes {
            self.write(other, 1, TIMEOUT).await?;
        }
        let RaftStatus {
            term, purged_index, ..
        } = other.status()?;
        member.top.restart_child(STORE).await?;
        self.converge().await?;
        // The member receives nothing while the leader waits on a lost snapshot chunk, and
        // may start an election.
        if purged_index >= before.last_index {
            return Ok(());
        }
        expect_eq!(
            "the term after a member's return",
            other.status()?.term,
            term,
        )
    }

    /// Removes the third member from the voters, adds it as a learner, and promotes it
    /// again.
    async fn change_voters(&self, leader: &Member) -> Checked {
        let pair = BTreeSet::from([leader.id, self.members[1].id]);
        let third = self.members[2].id;
        let change = leader.handle.change_voters(pair.clone(), TIMEOUT);
        promptly(self.world, "a change of voters", SOON * 2, change).await??;
        expect_eq!("voters", leader.status()?.voters, pair)?;
        leader.handle.add_learner(third, TIMEOUT).await?;
        expect_eq!("learners", leader.status()?.learners, [third].into())?;
        leader.handle.remove_learner(third, TIMEOUT).await?;
        expect_eq!("learners", leader.status()?.learners, [].into())?;
        leader.handle.add_learner(third, TIMEOUT).await?;
        Ok(leader.handle.change_voters(NODES, TIMEOUT).await?)
    }

    /// Checks that restoring a backup creates a new cluster whose revisions are above all
    /// of the original's.
    async fn restore(&self, member: &Member, rng: &mut Rng) -> Checked {
        let mut bytes = member.handle.backup(TIMEOUT).await?.to_bytes();
        let backup = Backup::from_bytes(&bytes)?;
        expect_eq!(
            "a backup",
            (backup.revision(), backup.cluster()),
            (self.revision, member.status()?.cluster),
        )?;
        bytes[rng.between(0, 60) as usize] ^= 1;
        expect_matches!("a damaged backup", Backup::from_bytes(&bytes), Err(_))?;
        let mut options = RaftOptions::join([member.id]);
        (options.files, options.port) = ("restored".into(), Port(100));
        let cluster = RaftStore::restore(member.node.runtime(), &options, &backup).await?;
        let again = RaftStore::bootstrap(member.node.runtime(), &options).await;
        expect_eq!("founding twice", again, Err(FoundError::Exists { cluster }))?;
        let restored = Member::start(self.world, member.id, options).await?;
        expect_eq!(
            "a restored key",
            restored.read().await?,
            Some(self.revision),
        )?;
        let store = restored.handle.store();
        let resumed = store
            .watch_from(KeyRange::all(), self.revision.next())
            .await;
        expect_matches!(
            "a watch from the old cluster",
            resumed.err(),
            Some(WatchError::Compacted { .. })
        )?;
        let revision = store.put(KEY, "").await?;
        expect_matches!("skipped revisions", revision.0 - self.revision.0, 1_000..)?;
        expect_eq!("the new cluster", restored.status()?.cluster, Some(cluster))?;
        restored.stop_and_wipe("restored").await
    }

    async fn perform(&mut self, action: Action, rng: &mut Rng) -> Checked {
        let index = rng.between(0, 2) as usize;
        let [leader, member, other] =
            [0, index, (index + 1) % 3].map(|index| self.members[index].clone());
        match action {
            Action::Write => self.write_many(&member).await,
            Action::TransferLeadership => {
                let transfer = leader.handle.transfer_lead(member.id, TIMEOUT);
                promptly(self.world, "a transfer", SOON, transfer).await??;
                expect_eq!("the leader", member.status()?.leader, Some(member.id))?;
                self.write(&other, 1, SOON).await
            }
            Action::CallFollower => self.call_follower(&leader, &self.members[1]).await,
            Action::Stop => self.stop(&member, &other, rng.one_of(&[1, 12])).await,
            Action::Wipe | Action::Remove => {
                if action == Action::Remove {
                    other.handle.remove_node(member.id, TIMEOUT).await?;
                    self.world.sleep(ms(1_000)).await;
                    Self::use_removed(&member).await?;
                    // The removed node is not notified of elections and must query for the
                    // new leader.
                    let third = self.members[(index + 2) % 3].clone();
                    let (from, to) = if other.status()?.leader == Some(other.id) {
                        (&other, &third)
                    } else {
                        (&third, &other)
                    };
                    from.handle.transfer_lead(to.id, TIMEOUT).await?;
                    Self::use_removed(&member).await?;
                    let status = other.status()?;
                    expect_eq!(
                        "voters, learners",
                        (status.voters.len(), status.learners.len()),
                        (2, 0),
                    )?;
                }
                member.stop_and_wipe(STORE).await?;
                // Drop its handles, which keep its port bound.
                let id = self.members.remove(index).id;
                drop((leader, member));
                self.members
                    .push(Member::start(self.world, id, options()).await?);
                Ok(())
            }
            Action::ChangeVoters => self.change_voters(&leader).await,
            Action::Restore => self.restore(&member, rng).await,
        }
    }
}

async fn run(world: World, _: Context) -> Checked {
    RaftStore::bootstrap(node(&world, NODES[0])?.runtime(), &options()).await?;
    let mut model = Model::start(&world, options()).await?;
    for (action, mut rng) in WORKLOAD.steps(&world) {
        model.perform(action, &mut rng).await?;
        model.converge_and_read().await?;
    }
    Ok(())
}
