//! The requests that change the cluster. A plan and its application make the same checks.

use std::collections::BTreeSet;
use std::time::Duration;

use super::connection::Connection;
use super::failure::{Failure, FailureKind};
use super::handler::{Handler, root};
use super::protocol::{Change, Outcome, Response, quoted};
use crate::actor::{Edit, Replacement};
use crate::cluster::{ChildError, ChildLocation, StateReport};
use crate::coordination::{GRACE_MAX, Overview};
use crate::label::Label;
use crate::runtime::Clock as _;
use crate::status::QueuePlace;
use crate::store::{
    Compare, Consistency, Done, Key, KeyRange, LeaseError, LeaseId, Operation, Read, Transaction,
    Value,
};
use crate::sync::first;
use crate::types::{FencingToken, Key as ChildKey, NodeId};

/// The prefixes of the keys that Steadfast itself writes, each with the risk and the alternative.
const RESERVED: [(&str, &str); 4] = [
    (
        "steadfast/",
        "grant a lock twice: use `lock break` or `election break`",
    ),
    (
        "steadfast-actors/",
        "lose a state: use `actor replace`, `actor delete` or `actor retire`",
    ),
    (
        "steadfast-cluster/",
        "run a child twice: use `child stop`, `child restart`, `actor retire` or `undrain`",
    ),
    ("steadfast-reserve", "bypass the store's quota"),
];

/// The number of keys whose leases the plan of a deletion reads, together with their values.
const LEASES_READ_MAX: usize = 20;

/// The number of a session's other locks that a plan names.
const NAMED_MAX: usize = 10;

/// The interval between the progress reports of a drain.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

const CONVERSION_EFFECTS: [&str; 2] = [
    "This rewrites all outdated states, which earlier releases may then be unable to read.",
    "All nodes must run this release of the service, and states of Steadfast 0.1.3 must still \
     have the types that stored them, or they are converted incorrectly.",
];

const SWITCH_EFFECT: &str = "This switches the registry of all nodes, and overrides their \
                             configured backend from now on. Changes of names wait meanwhile.";

const ETCD_REMOVAL: &str = "its nodes are not members, so drain and stop the node instead; \
                            `etcdctl member remove` removes one of etcd's own servers";
const ETCD_TRANSFER: &str = "`etcdctl move-leader` changes the leader of its servers";

/// The keys that a write affects.
#[derive(Clone, Copy)]
enum Target<'a> {
    Key(&'a Key),
    Prefix(&'a Key),
}

impl<'a> Target<'a> {
    const fn new(key: &'a Key, is_prefix: bool) -> Self {
        if is_prefix {
            Self::Prefix(key)
        } else {
            Self::Key(key)
        }
    }

    /// Returns the range of the keys, unless it can include one of Steadfast's.
    fn writable(self) -> Result<KeyRange, Failure> {
        let overlaps = |reserved: &[u8]| match self {
            Self::Key(key) => key.starts_with(reserved),
            Self::Prefix(prefix) => prefix.starts_with(reserved) || reserved.starts_with(prefix),
        };
        if let Some((reserved, risk)) = RESERVED.iter().find(|(key, _)| overlaps(key.as_bytes())) {
            return Err(FailureKind::Refused.because(format!(
                "the keys that start with {reserved:?} belong to Steadfast, and changing them can {risk}"
            )));
        }
        Ok(match self {
            Self::Key(key) => KeyRange::key(key),
            Self::Prefix(prefix) => KeyRange::prefix(prefix),
        })
    }

    fn not_found(self) -> Failure {
        FailureKind::NotFound.because(match self {
            Self::Key(key) => format!("the key {} does not exist", quoted(key)),
            Self::Prefix(prefix) => format!("no key starts with {}", quoted(prefix)),
        })
    }
}

pub(super) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Describes a holder's session and token.
fn describe(holder: &QueuePlace) -> String {
    let process = holder.process.as_deref().unwrap_or("a task");
    match holder.node {
        Some(node) => format!("{process} on {node} ({})", holder.token),
        None => format!("{process} ({})", holder.token),
    }
}

impl Handler<'_> {
    pub(super) async fn plan(&self, mut change: Change) -> Result<Response, Failure> {
        let effects = match &mut change {
            Change::Put { key, overwrite, .. } => {
                let effect = self.put_effect(key).await?;
                // The operator confirms only these effects, so a key that is created after the plan
                // must not be replaced.
                *overwrite = effect.is_some();
                effect.into_iter().collect()
            }
            Change::Delete { key, is_prefix } => {
                self.deletion_effects(Target::new(key, *is_prefix)).await?
            }
            Change::Break {
                name,
                is_election,
                tokens,
            } => {
                let holders = self.holders(name, *is_election, tokens).await?;
                // The lock may change hands before the plan is applied. The tokens protect a holder
                // that the operator has not seen.
                *tokens = holders.iter().map(|holder| holder.token).collect();
                self.break_effects(&holders).await?
            }
            Change::RemoveMember(node) => self.removal_effects(*node)?,
            Change::RestartChild {
                child_type, name, ..
            } => self.restart_effects(child_type, name).await?,
            Change::ConvertStates(_) => CONVERSION_EFFECTS.map(str::to_owned).into(),
            Change::StopChild(child_type, name) => self.stop_effects(child_type, name).await?,
            Change::ReplaceState {
                actor_type,
                name,
                version,
                bytes,
            } => {
                let state = Replacement {
                    version: *version,
                    bytes: bytes.clone(),
                };
                self.repair_effects(actor_type, name, &Edit::Replace(state))
                    .await?
            }
            Change::DeleteState(actor_type, name) => {
                self.repair_effects(actor_type, name, &Edit::Delete).await?
            }
            Change::CancelReminder(actor_type, name, reminder) => {
                let edit = Edit::CancelReminder(reminder.clone());
                self.repair_effects(actor_type, name, &edit).await?
            }
            Change::RetryReminder(actor_type, name, reminder) => {
                let edit = Edit::RetryReminder(reminder.clone());
                self.repair_effects(actor_type, name, &edit).await?
            }
            Change::SwitchBackend(_) => self.registry().map(|_| vec![SWITCH_EFFECT.to_owned()])?,
            Change::Retire {
                actor_type,
                with_states,
            } => self.retirement_effects(actor_type, *with_states).await?,
            Change::TransferLeadership(_) | Change::Drain(_) | Change::Undrain(_) => Vec::new(),
        };
        Ok(Response::Plan { effects, change })
    }

    pub(super) async fn apply(
        &self,
        change: Change,
        connection: &mut Connection,
    ) -> Result<Response, Failure> {
        let outcome = match change {
            Change::Put {
                key,
                value,
                overwrite,
            } => self.put(key, value, overwrite).await?,
            Change::Delete { key, is_prefix } => self.delete(Target::new(&key, is_prefix)).await?,
            Change::Break {
                name,
                is_election,
                tokens,
            } => {
                let holders = self.holders(&name, is_election, &tokens).await?;
                self.end_sessions(&holders).await?
            }
            Change::ConvertStates(actor_type) => {
                conversion_outcome(&self.states(actor_type, true).await?)?
            }
            Change::RemoveMember(node) => self.remove_member(node).await?,
            Change::TransferLeadership(node) => self.transfer_leadership(node).await?,
            Change::RestartChild {
                child_type,
                name,
                node,
            } => self.restart(&child_type, &name, node).await?,
            Change::StopChild(child_type, name) => self.stop(&child_type, &name).await?,
            Change::ReplaceState {
                actor_type,
                name,
                version,
                bytes,
            } => {
                let edit = Edit::Replace(Replacement { version, bytes });
                self.repair(&actor_type, &name, &edit, connection).await?
            }
            Change::DeleteState(actor_type, name) => {
                self.repair(&actor_type, &name, &Edit::Delete, connection)
                    .await?
            }
            Change::CancelReminder(actor_type, name, reminder) => {
                let edit = Edit::CancelReminder(reminder);
                self.repair(&actor_type, &name, &edit, connection).await?
            }
            Change::Retire {
                actor_type,
                with_states,
            } => self.retire(&actor_type, with_states).await?,
            Change::RetryReminder(actor_type, name, reminder) => {
                let edit = Edit::RetryReminder(reminder);
                self.repair(&actor_type, &name, &edit, connection).await?
            }
            Change::SwitchBackend(backend) => {
                let registry = self.registry()?;
                registry.switch_cluster(backend, self.timeout).await?;
                Outcome::new(format!("all nodes use the backend {backend}"))
            }
            Change::Drain(node) => self.drain(node, connection).await?,
            Change::Undrain(node) => {
                // Use the transaction's result, because this node's view may lack a recent drain.
                let was_drained = self.cluster()?.end_drain(node, self.timeout).await?;
                if !was_drained && !self.is_known(node).await {
                    return Err(unknown_node(node));
                }
                Outcome::new(format!("{node} accepts children"))
            }
        };
        Ok(Response::Done(outcome))
    }

    /// Returns the effect of writing a key, if it exists.
    async fn put_effect(&self, key: &Key) -> Result<Option<String>, Failure> {
        Target::Key(key).writable()?;
        let shown = quoted(key);
        let existing = self.store()?.get(key).await?;
        Ok(existing.map(|entry| {
            let size = count(entry.value.len(), "byte");
            let lease = entry
                .lease
                .map_or("", |_| ", and detaches it from its lease");
            format!("This replaces the value of {shown} ({size}){lease}.")
        }))
    }

    async fn deletion_effects(&self, target: Target<'_>) -> Result<Vec<String>, Failure> {
        let read = Read::new(target.writable()?).limit(LEASES_READ_MAX);
        let reading = self.store()?.read(read).await?;
        let found = reading.count;
        let is_leased = reading.entries.iter().any(|entry| entry.lease.is_some());
        let effect = match target {
            _ if found == 0 => return Err(target.not_found()),
            Target::Key(key) => format!("This deletes the key {}.", quoted(key)),
            Target::Prefix(prefix) => {
                let shown = quoted(prefix);
                format!("This deletes all keys that start with {shown}, currently {found}.")
            }
        };
        let warning = if is_leased {
            Some("A deleted key has a lease, so a running process may rely on it.".to_owned())
        } else {
            let checked = reading.entries.len();
            let unchecked = format!("Only the first {checked} were checked for a lease.");
            reading.more.then_some(unchecked)
        };
        Ok([effect].into_iter().chain(warning).collect())
    }

    async fn put(&self, key: Key, value: Value, overwrite: bool) -> Result<Outcome, Failure> {
        Target::Key(&key).writable()?;
        let shown = quoted(&key);
        let condition = (!overwrite).then(|| Compare::missing(&key));
        let put = Transaction::when(condition).then([Operation::put(&key, value)]);
        let done = self.store()?.transact(put).await?;
        if !done.succeeded {
            return Err(FailureKind::Refused.because(format!(
                "{shown} was created in the meantime: run the command again to replace it"
            )));
        }
        Ok(Outcome {
            revision: Some(done.revision),
            ..Outcome::new(format!("wrote {shown} at revision {}", done.revision.0))
        })
    }

    async fn delete(&self, target: Target<'_>) -> Result<Outcome, Failure> {
        let delete = Transaction::of([Operation::Delete(target.writable()?)]);
        let done = self.store()?.transact(delete).await?;
        let deleted = match done.done.first() {
            Some(Done::Deleted { count }) if *count > 0 => *count,
            _ => return Err(target.not_found()),
        };
        Ok(Outcome {
            message: format!("deleted {}", count(deleted, "key")),
            revision: Some(done.revision),
            count: Some(deleted),
        })
    }

    /// Returns the current holders that have one of `tokens`, or all if that is empty.
    async fn holders(
        &self,
        name: &Label,
        is_election: bool,
        tokens: &[FencingToken],
    ) -> Result<Vec<QueuePlace>, Failure> {
        let queues = self.read_queues(Some(name), Consistency::Linearizable);
        let queues = queues.await?;
        let mut holders: Vec<_> = if is_election {
            let elections = queues.elections.into_iter();
            elections.filter_map(|election| election.leader).collect()
        } else {
            let locks = queues.locks.into_iter();
            locks.flat_map(|lock| lock.holders).collect()
        };
        let is_held = !holders.is_empty();
        holders.retain(|holder| tokens.is_empty() || tokens.contains(&holder.token));
        if !holders.is_empty() {
            return Ok(holders);
        }
        Err(FailureKind::NotFound.because(match (is_held, is_election) {
            (false, false) => format!("the lock {name:?} is not held"),
            (false, true) => format!("the election {name:?} has no leader"),
            (true, _) => {
                format!("{name:?} is not held with that token; its current holder was left alone")
            }
        }))
    }

    async fn break_effects(&self, holders: &[QueuePlace]) -> Result<Vec<String>, Failure> {
        let root = &root();
        let mut effects = Vec::new();
        for holder in holders.iter().take(NAMED_MAX) {
            let keys = match self.store()?.lease(session(holder)?).await {
                Err(LeaseError::NotFound { .. }) => continue,
                lease => lease?.keys,
            };
            let queues = keys.iter().filter_map(|key| Overview::queue_of(root, key));
            let mut lost: Vec<_> = queues
                .map(|(recipe, name)| format!("the {recipe} {name:?}"))
                .collect();
            // One key is the session's own.
            let others = keys.len().saturating_sub(lost.len().min(NAMED_MAX) + 1);
            lost.truncate(NAMED_MAX);
            if others > 0 {
                lost.push(count(others, "other key"));
            }
            effects.push(format!(
                "This ends the session of {}, which loses {}.",
                describe(holder),
                lost.join(", ")
            ));
        }
        if holders.len() > NAMED_MAX {
            let more = count(holders.len() - NAMED_MAX, "more holder");
            effects.push(format!("It also ends the sessions of {more}."));
        }
        effects.push(
            "A holder may continue to work until it detects the loss. Only a resource that checks \
             fencing tokens rejects it."
                .to_owned(),
        );
        Ok(effects)
    }

    /// Ends the holders' sessions, and then revokes their leases. Unlike deleting their queue
    /// entries, this makes the holders detect the loss.
    async fn end_sessions(&self, holders: &[QueuePlace]) -> Result<Outcome, Failure> {
        let sessions = holders.iter().map(session);
        let sessions = sessions.collect::<Result<BTreeSet<_>, _>>()?;
        let runtime = self.sources.node.runtime();
        let deadline = runtime.now() + self.timeout;
        // A session ends when its key is deleted, but its locks stay taken until the revocation.
        for (ended, lease) in sessions.iter().enumerate() {
            let store = self.store()?.within(deadline.since(runtime.now()));
            let key = format!("{}/session/{:016x}", root(), lease.0);
            match store.delete(KeyRange::key(key)).await {
                Ok(_) => {}
                // Once a session has ended, the store's error could wrongly imply that the command
                // had no effect.
                Err(error) if ended == 0 => return Err(error.into()),
                Err(error) => {
                    let ended = count(ended, "session");
                    let message = format!("ended {ended}, then failed: {error}");
                    return Err(FailureKind::Unknown.because(message));
                }
            }
        }
        // A node that receives the deletion stops its holders within this time.
        runtime.sleep(GRACE_MAX).await;
        for lease in &sessions {
            let rest = (deadline + GRACE_MAX).since(runtime.now());
            match self.store()?.within(rest).revoke(*lease).await {
                Ok(_) | Err(LeaseError::NotFound { .. }) => {}
                Err(error) => {
                    let ended = count(sessions.len(), "session");
                    let message = format!(
                        "ended {ended}, but a lock may stay taken until its lease expires: {error}"
                    );
                    return Err(FailureKind::Unknown.because(message));
                }
            }
        }
        let message = match holders {
            [holder] => format!("ended the session of {}", describe(holder)),
            _ => format!("ended {}", count(sessions.len(), "session")),
        };
        Ok(Outcome {
            count: Some(sessions.len()),
            ..Outcome::new(message)
        })
    }

    async fn restart_effects(
        &self,
        child_type: &Label,
        name: &Label,
    ) -> Result<Vec<String>, Failure> {
        let child = self.find_child(child_type, name).await?;
        let ChildLocation::Node(node) = child.location else {
            return Ok(Vec::new());
        };
        Ok(vec![format!(
            "This stops {child_type}/{name} on {node}. If it hangs, it is killed, and loses its \
             queued messages and the changes since its last stored state."
        )])
    }

    async fn restart(
        &self,
        child_type: &Label,
        name: &Label,
        node: Option<NodeId>,
    ) -> Result<Outcome, Failure> {
        self.find_child(child_type, name).await?;
        let cluster = self.cluster()?;
        let child = format!("{child_type}/{name}");
        let done = match node {
            Some(node) => format!("moved {child} to {node}"),
            None => format!("restarted {child}"),
        };
        let key = ChildKey::new(child_type, name);
        cluster.restart(&key, node, self.remaining()).await?;
        Ok(Outcome::new(done))
    }

    async fn stop_effects(&self, child_type: &Label, name: &Label) -> Result<Vec<String>, Failure> {
        let mut effects = self.restart_effects(child_type, name).await?;
        let is_actor = self.cluster()?.actor_types().contains(child_type);
        effects.push(if is_actor {
            format!("{child_type}/{name} keeps its state, and starts with its next message.")
        } else {
            format!("This removes {child_type}/{name}. Unless it is an actor, its state is lost.")
        });
        Ok(effects)
    }

    async fn stop(&self, child_type: &Label, name: &Label) -> Result<Outcome, Failure> {
        self.find_child(child_type, name).await?;
        let cluster = self.cluster()?;
        let stopping = cluster.stop_child(child_type, name, self.remaining());
        stopping.await?;
        Ok(Outcome::new(format!("stopped {child_type}/{name}")))
    }

    /// Returns the number of children on a node, according to this node's view.
    fn children_on(&self, node: NodeId) -> usize {
        let cluster = self.sources.cluster.get();
        let children = cluster.map(|cluster| cluster.children().into_iter());
        let children = children.into_iter().flatten();
        children
            .filter(|child| child.location == ChildLocation::Node(node))
            .count()
    }

    async fn is_known(&self, node: NodeId) -> bool {
        let members = self.sources.summary().await.members;
        members.iter().any(|member| member.node == node) || self.children_on(node) > 0
    }

    async fn drain(&self, node: NodeId, connection: &mut Connection) -> Result<Outcome, Failure> {
        let cluster = self.cluster()?;
        if !self.is_known(node).await {
            return Err(unknown_node(node));
        }
        let reporting = async {
            let progress = || Response::Progress(self.children_on(node));
            // The drain continues if the client disconnects.
            while connection.send(&progress()).await.is_ok() {
                self.sources.node.runtime().sleep(PROGRESS_INTERVAL).await;
            }
            std::future::pending().await
        };
        match first(cluster.drain(node, self.timeout), reporting).await {
            Ok(()) => Ok(Outcome::new(format!("drained {node}"))),
            // The drain is stored, so the timeout ends only the wait for it.
            Err(ChildError::TimedOut(timeout)) if cluster.drained().contains(&node) => {
                Err(FailureKind::Unknown.because(format!(
                    "{node} still has {} of its children after {timeout:?}, and continues to hand \
                     them over",
                    self.children_on(node)
                )))
            }
            Err(error) => Err(error.into()),
        }
    }
}

#[cfg(feature = "raft")]
impl Handler<'_> {
    /// Returns the effects of removing a member. The leader checks the quorum when it is removed.
    fn removal_effects(&self, node: NodeId) -> Result<Vec<String>, Failure> {
        let status = self.raft(ETCD_REMOVAL)?.status();
        let mut status = status.ok_or(crate::store::Unavailable::NotRunning)?;
        let is_voter = status.voters.remove(&node);
        if !is_voter && !status.learners.contains(&node) {
            return Err(FailureKind::NotFound.because(format!("{node} is not a member")));
        }
        if status.voters.is_empty() && status.learners.is_empty() {
            let message = format!("{node} is the only voter: add another node first");
            return Err(FailureKind::Refused.because(message));
        }
        let role = if is_voter { "voter" } else { "learner" };
        let mut effects = vec![format!(
            "This removes the {role} {node}. It can rejoin only with an empty data directory."
        )];
        if status.voters.is_empty() {
            effects.push("A running learner must take its place as the only voter.".to_owned());
        } else if is_voter {
            let voters = status.voters.len();
            let unless = if status.learners.is_empty() {
                ""
            } else {
                ", unless a running learner is promoted"
            };
            effects.push(format!(
                "The cluster will have {}, and tolerate {}{unless}.",
                count(voters, "voter"),
                count((voters - 1) / 2, "failure")
            ));
        }
        if self.children_on(node) > 0 {
            effects.push(format!("The children of {node} move to other nodes first."));
        }
        Ok(effects)
    }

    async fn remove_member(&self, node: NodeId) -> Result<Outcome, Failure> {
        self.removal_effects(node)?;
        let raft = self.raft(ETCD_REMOVAL)?;
        raft.remove_node(node, self.timeout).await?;
        Ok(Outcome::new(format!("removed {node}")))
    }

    async fn transfer_leadership(&self, node: NodeId) -> Result<Outcome, Failure> {
        use super::failure::no_leader;
        use crate::runtime::Identity as _;

        let raft = self.raft(ETCD_TRANSFER)?;
        let own = self.sources.node.runtime().node();
        let status = raft.status().filter(|status| status.has_quorum);
        match status.and_then(|status| status.leader) {
            None => Err(no_leader()),
            Some(leader) if leader != own => Err(FailureKind::Refused.because(format!(
                "{own} is not the leader: run the command on {leader}"
            ))),
            Some(_) => {
                raft.transfer_lead(node, self.timeout).await?;
                Ok(Outcome::new(format!("{node} is the leader")))
            }
        }
    }
}

#[cfg(not(feature = "raft"))]
#[expect(clippy::unused_async, reason = "they await if the feature is enabled")]
impl Handler<'_> {
    fn removal_effects(&self, _: NodeId) -> Result<Vec<String>, Failure> {
        Err(self.without_raft(ETCD_REMOVAL))
    }

    async fn remove_member(&self, _: NodeId) -> Result<Outcome, Failure> {
        Err(self.without_raft(ETCD_REMOVAL))
    }

    async fn transfer_leadership(&self, _: NodeId) -> Result<Outcome, Failure> {
        Err(self.without_raft(ETCD_TRANSFER))
    }
}

/// Succeeds only if no state is left to convert.
fn conversion_outcome(reports: &[(Label, StateReport)]) -> Result<Outcome, Failure> {
    let mut total = 0;
    for (name, report) in reports {
        let left = report.outdated + report.unreadable;
        if left > 0 {
            let cause = match report.problems.first() {
                Some((key, problem)) => format!("{key:?}: {problem}"),
                None => "they changed meanwhile, so run the command again".to_owned(),
            };
            let message = format!(
                "could not convert {} of {name:?}; {cause}",
                count(left, "state")
            );
            return Err(FailureKind::Failed.because(message));
        }
        total += report.current + report.positional;
    }
    Ok(Outcome::new(format!(
        "checked {}, and none is outdated",
        count(total, "state")
    )))
}

fn unknown_node(node: NodeId) -> Failure {
    FailureKind::NotFound.because(format!("{node} is not a known node"))
}

fn session(holder: &QueuePlace) -> Result<LeaseId, Failure> {
    holder.session.ok_or_else(|| {
        let holder = describe(holder);
        FailureKind::Failed.because(format!("the entry of {holder} belongs to no session"))
    })
}
