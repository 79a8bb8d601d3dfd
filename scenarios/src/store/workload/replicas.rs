//! A store on three nodes with writing clients, and the steps, cues and checks of its drivers.

use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::NodeId;
use steadfast::store::{
    Entry, KeyRange, Limits, RaftOptions, RaftStatus, RaftStore, Read, Reading,
};
use steadfast::supervision::{ChildSpec, Supervisor};
use steadfast_sim::fault::{Episode, Fault, Start, Target, Trigger};
use steadfast_sim::{Plan, ScenarioBuilder, Simulated as _, TestError, World};

use super::cluster_admin::ClusterAdmin;
use super::recoverable::Recoverable;
use super::writers::{Acknowledged, Load, PREFIX, audit_leases, renew_forever, write_forever};
use crate::common::tree::one_for_one;
use crate::common::{Handles, Rng, on_note, panics, retry_start};

/// The voters.
pub(crate) const VOTERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// The timeout of a client's request.
const REQUEST_MAX: Duration = Duration::from_secs(1);

/// The timeout of a driver's step, including its retries.
const STEP_MAX: Duration = Duration::from_secs(60);

/// The interval of polls and retries.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

type Replica = RaftStore;

/// Returns a builder for a scenario that ends with its driver. `complete` fills in its plans.
pub(crate) fn scripted(
    name: &'static str,
    description: &'static str,
    complete: fn(&mut Plan),
) -> ScenarioBuilder {
    panics::builder(name, description)
        .plan(move |plan| {
            plan.limits.safety = SAFETY;
            complete(plan);
        })
        .checker(Recoverable::default)
        .nodes_min(3)
        .ends_with_drive(true)
        .drive_must_end(true)
}

/// The safety limit of such a scenario. A step that fails times out first.
pub(crate) const SAFETY: Duration = Duration::from_secs(300);

/// Returns the voters in a random order.
pub(crate) fn shuffled_voters(rng: &mut Rng) -> [NodeId; 3] {
    let mut voters = VOTERS;
    voters.swap(0, rng.between(0, 2) as usize);
    voters.swap(1, rng.between(1, 2) as usize);
    voters
}

/// Starts a node's replica and clients, and retries as a service manager would.
pub(crate) async fn boot_replica(
    node: Node,
    options: RaftOptions,
    load: Load,
) -> Result<(), TestError> {
    retry_start(&node, REQUEST_MAX, || start(&node, options.clone(), load)).await
}

async fn start(node: &Node, options: RaftOptions, load: Load) -> Result<(), TestError> {
    let (child, replica) = RaftStore::child_spec(node.runtime(), "store", options);
    let store = replica.store().within(REQUEST_MAX);
    let writer = move |context| write_forever(context, store.clone(), load);
    let mut spec = one_for_one(100)
        .child(child)
        .child(ChildSpec::worker("writer", writer));
    if let Some(ttl) = load.lease {
        let store = replica.store();
        let holder = move |context| renew_forever(context, store.clone(), ttl);
        spec = spec.child(ChildSpec::worker("holder", holder));
        let store = replica.store();
        let auditor = move |context| audit_leases(context, store.clone(), ttl);
        spec = spec.child(ChildSpec::worker("auditor", auditor));
    }
    Supervisor::start(node, "top", spec).await?;
    Handles::publish(node.simulator(), replica);
    Ok(())
}

/// A leader and its term.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Leadership {
    pub(crate) leader: NodeId,
    term: u64,
}

/// A driver's access to the replicas.
pub(crate) struct Replicas<'a>(pub(crate) &'a World);

impl Replicas<'_> {
    /// Returns a node's handle, or an error while the node is down or starting.
    pub(crate) fn replica(&self, node: NodeId) -> Result<Replica, String> {
        let mut replicas = Handles::<Replica>::running(self.0).into_iter();
        let found = replicas.find_map(|(id, replica)| (id == node).then_some(replica));
        found.ok_or_else(|| format!("the store of {node} has not started"))
    }

    pub(crate) fn status(&self, node: NodeId) -> Result<RaftStatus, String> {
        let status = self.replica(node)?.status();
        status.ok_or_else(|| format!("the store of {node} is not running"))
    }

    /// Repeats `attempt` until it succeeds. After [`STEP_MAX`], fails with its last error.
    pub(crate) async fn eventually<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, TestError>
    where
        F: Future<Output = Result<T, String>>,
    {
        let deadline = self.0.time() + STEP_MAX;
        loop {
            // A call to a node that crashes never completes.
            let error = match self.0.within(REQUEST_MAX * 2, attempt()).await {
                Some(Ok(done)) => return Ok(done),
                Some(Err(error)) => error,
                None => "a call did not return".to_owned(),
            };
            if self.0.time() >= deadline {
                return Err(format!("{error} after {STEP_MAX:?}").into());
            }
            self.0.sleep(POLL_INTERVAL).await;
        }
    }

    fn leader(&self) -> Result<(NodeId, Replica, RaftStatus), String> {
        let leader = ClusterAdmin::new(self.0).leader();
        leader.ok_or_else(|| "there is no leader".to_owned())
    }

    /// Writes `len` bytes to a new key through the leader, and returns that leader.
    pub(crate) async fn write(&self, len: usize) -> Result<Leadership, TestError> {
        let acknowledged = self.0.shared_state::<Acknowledged>();
        self.eventually(|| async {
            let (leader, replica, RaftStatus { term, .. }) = self.leader()?;
            let store = replica.store().within(REQUEST_MAX);
            let is_done = acknowledged.write(&store, len).await;
            let leadership = is_done.then_some(Leadership { leader, term });
            leadership.ok_or_else(|| "no write is acknowledged".to_owned())
        })
        .await
    }

    /// Waits until the store accepts writes and every voter replicates them.
    pub(crate) async fn converge(&self) -> Result<Leadership, TestError> {
        self.replicate().await?;
        // A node that has just been repaired must also follow the log from there on.
        self.0.sleep(POLL_INTERVAL * 4).await;
        self.replicate().await
    }

    async fn replicate(&self) -> Result<Leadership, TestError> {
        let leadership = self.write(1).await?;
        let applied = self.eventually(|| async { Ok(self.leader()?.2.applied_index) });
        let applied = applied.await?;
        for node in VOTERS {
            self.eventually(|| async {
                let status = self.status(node)?;
                let has_data = status.cluster.is_some()
                    && status.problem.is_none()
                    && status.applied_index >= applied;
                let is_current = has_data && status.voters.contains(&node);
                let caught_up = is_current.then_some(());
                caught_up.ok_or_else(|| format!("{node} has not caught up with the leader"))
            })
            .await?;
        }
        Ok(leadership)
    }

    /// Transfers leadership to a node.
    pub(crate) async fn lead(&self, node: NodeId) -> Result<(), TestError> {
        self.eventually(|| async {
            let transferred = self.leader()?.1.transfer_lead(node, REQUEST_MAX).await;
            transferred.map_err(|error| error.to_string())
        })
        .await
    }

    /// Checks that there has been no election since `before`.
    pub(crate) fn check_no_election(&self, before: Leadership) -> Result<(), TestError> {
        let terms = VOTERS.map(|node| self.status(node).map_or(0, |status| status.term));
        match terms.into_iter().max().filter(|term| *term > before.term) {
            Some(term) => {
                Err(format!("an election raised the term from {} to {term}", before.term).into())
            }
            None => Ok(()),
        }
    }

    /// Checks that every node has every acknowledged write and no rejected one, and that the nodes
    /// agree on all other writes.
    pub(crate) async fn check_data(&self) -> Result<(), TestError> {
        let writes = self.0.shared_state::<Acknowledged>();
        let acknowledged = writes.all();
        let mut earlier: Option<Reading> = None;
        for node in self.0.plan().topology.ids() {
            let reading = self.read(node).await?;
            for entry in &reading.entries {
                if writes.is_rejected(&entry.key) {
                    return Err(format!("{node} has the rejected write of {}", entry.key).into());
                }
            }
            let found = |key| reading.entries.binary_search_by(|entry| entry.key.cmp(key));
            for (key, (revision, value)) in &acknowledged {
                let entry = found(key).ok().map(|index| &reading.entries[index]);
                if !entry
                    .is_some_and(|entry| entry.mod_revision == *revision && entry.value == *value)
                {
                    return Err(format!("{node} lacks the acknowledged write of {key}").into());
                }
            }
            if let Some(Reading {
                revision, entries, ..
            }) = &earlier
            {
                let existed = |entry: &&Entry| entry.mod_revision <= *revision;
                if !reading.entries.iter().filter(existed).eq(entries) {
                    return Err(format!("{node} differs from another replica").into());
                }
            }
            earlier = Some(reading);
        }
        Ok(())
    }

    async fn read(&self, node: NodeId) -> Result<Reading, TestError> {
        self.eventually(|| async {
            let store = self.replica(node)?.store().within(REQUEST_MAX);
            let reading = store.read(Read::new(KeyRange::prefix(PREFIX))).await;
            reading.map_err(|error| format!("a read on {node} fails ({error})"))
        })
        .await
    }
}

/// Shortens the history and the log, so that snapshots are created and sent.
pub(crate) fn with_short_history(options: RaftOptions) -> RaftOptions {
    let limits = Limits::default().history_len_max(150);
    options.limits(limits).snapshot_after(60, 20)
}

/// Returns options with a short log, so that snapshots are created and sent.
pub(crate) fn frequent_snapshots() -> RaftOptions {
    RaftOptions::new(VOTERS).snapshot_after(60, 20)
}

/// A crash that keeps the disk.
pub(crate) const CRASH: Fault = Fault::Crash { wipe_disk: false };

/// A crash that erases the disk.
pub(crate) const WIPE: Fault = Fault::Crash { wipe_disk: true };

/// A partition that also drops the messages in flight.
pub(crate) const CUT: Fault = Fault::Cut { in_flight: true };

/// A named step of a driver, at which episodes start.
pub(crate) struct Cue(String);

impl Cue {
    /// Creates a cue. Its note includes the seed, as in the stored plans.
    pub(crate) fn new(plan: &Plan, name: &str) -> Self {
        Self(format!("{name} (seed {})", plan.seed))
    }

    /// Returns an episode on a node that starts at this cue.
    pub(crate) fn starts(&self, fault: Fault, node: NodeId, duration: Duration) -> Episode {
        self.starts_on(fault, Target::Node(node), duration)
    }

    /// Returns an episode that starts at this cue.
    pub(crate) fn starts_on(&self, fault: Fault, target: Target, duration: Duration) -> Episode {
        on_note(&self.0, fault, target, duration)
    }

    pub(crate) fn start(&self) -> Start {
        Start::On {
            event: Trigger::Note(self.0.as_str().into()),
            count: 1,
        }
    }

    /// Starts the cue's episodes.
    pub(crate) fn fire(&self, world: &World) {
        world.note(self.0.as_str());
    }
}
