//! The openraft state machine: applies entries in order, and builds and installs snapshots.

use std::io::Cursor;
use std::sync::Arc;

use openraft::storage::RaftStateMachine;
use openraft::{
    AnyError, EntryPayload, OptionalSend, RaftSnapshotBuilder, Snapshot, StorageIOError,
};

use super::cluster::Identity;
use super::consensus::{Entry, LogId, Membership, Meta, RaftStorageError, Reply, Types};
use super::current_runtime::current;
use super::log_events::LogEvents;
use super::snapshot_file::{Saved, SnapshotFileError, SnapshotFiles};
use super::state::{Shared, State};
use crate::process::reply::reply;
use crate::runtime::{AnyRuntime, Clock};
use crate::store::entry::Revision;
use crate::store::machine::{Machine, SnapshotError};

/// Applies committed entries.
pub(super) struct StateMachine {
    runtime: AnyRuntime,
    shared: Shared,
    files: SnapshotFiles,
    identity: Identity,
    events: LogEvents,
}

/// The state could not be loaded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum OpenStateError {
    #[error(transparent)]
    File(#[from] SnapshotFileError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
}

impl StateMachine {
    /// Loads the newest snapshot into the shared state.
    pub(super) async fn open(
        runtime: AnyRuntime,
        shared: Shared,
        files: SnapshotFiles,
        identity: Identity,
        events: LogEvents,
    ) -> Result<Self, OpenStateError> {
        let limits = shared.lock().machine.limits().clone();
        let (machine, applied, members) = match files.open().await? {
            Some(Saved { meta, state }) => {
                let machine = Machine::from_snapshot(&state)?;
                (machine, meta.last_log_id, meta.last_membership)
            }
            None => (Machine::new(limits), None, Membership::default()),
        };
        shared.install(machine, applied, members);
        Ok(Self {
            runtime,
            shared,
            files,
            identity,
            events,
        })
    }
}

fn fault(error: &(impl std::error::Error + 'static)) -> RaftStorageError {
    StorageIOError::write_snapshot(None, AnyError::new(error)).into()
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), RaftStorageError> {
        let state = self.shared.lock();
        Ok((state.applied, state.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Reply>, RaftStorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        // The first membership entry of a cluster is not committed by a leader.
        if entries
            .last()
            .is_some_and(|it| it.log_id.leader_id.term > 0)
        {
            let decided = self.identity.committed().await;
            decided.map_err(|error| fault(&error))?;
        }
        // Emit the event before waking any waiter.
        if let (Some(first), Some(last)) = (entries.first(), entries.last()) {
            self.events.applied(first.log_id, last.log_id);
        }
        let applied = entries.into_iter().map(|entry| match entry.payload {
            EntryPayload::Blank => self.shared.apply_other(entry.log_id, None),
            EntryPayload::Normal(batch) => {
                self.shared.apply(entry.log_id, batch, self.runtime.now())
            }
            EntryPayload::Membership(members) => {
                let members = Membership::new(Some(entry.log_id), members);
                self.shared.apply_other(entry.log_id, Some(members))
            }
        });
        Ok(applied.collect())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            checkpoint: Checkpoint::of(&self.shared),
            files: self.files.clone(),
        }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>, RaftStorageError> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &Meta,
        snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), RaftStorageError> {
        let state = Arc::new(snapshot.into_inner());
        let (giver, machine) = reply();
        let read = state.clone();
        current().spawn_cpu_bound(Box::pin(async move {
            let machine = Machine::from_snapshot(&read);
            drop(read);
            // The receiver is dropped if the store stops.
            drop(giver.send(machine));
        }));
        let machine = machine.await.ok_or_else(|| fault(&Interrupted))?;
        let machine = machine.map_err(|error| fault(&error))?;
        let state = Arc::unwrap_or_clone(state);
        let meta = meta.clone();
        let saved = Saved { meta, state };
        self.files
            .save(&saved)
            .await
            .map_err(|error| fault(&error))?;
        let Meta {
            last_log_id,
            last_membership,
            ..
        } = saved.meta;
        if let Some(last) = last_log_id {
            self.events.installed(last);
        }
        self.shared.install(machine, last_log_id, last_membership);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, RaftStorageError> {
        let saved = self.files.load().await.map_err(|error| fault(&error))?;
        Ok(saved.map(snapshot))
    }
}

fn snapshot(saved: Saved) -> Snapshot<Types> {
    Snapshot {
        meta: saved.meta,
        snapshot: Box::new(Cursor::new(saved.state)),
    }
}

/// The store stopped while a snapshot was being encoded or decoded.
#[derive(Debug, thiserror::Error)]
#[error("the store stopped while a snapshot was being encoded or decoded")]
pub(super) struct Interrupted;

/// The state at one position of the log.
pub(super) struct Checkpoint {
    machine: Arc<Machine>,
    applied: Option<LogId>,
    members: Membership,
}

impl Checkpoint {
    pub(super) fn of(shared: &Shared) -> Self {
        Self::at(&shared.lock())
    }

    pub(super) fn at(state: &State) -> Self {
        Self {
            machine: Arc::new(state.machine.clone()),
            applied: state.applied,
            members: state.membership.clone(),
        }
    }

    /// Returns the store revision.
    pub(super) fn revision(&self) -> Revision {
        self.machine.revision()
    }

    /// Encodes the state in a separate process.
    pub(super) async fn encode(&self) -> Result<Saved, Interrupted> {
        let (giver, state) = reply();
        let machine = self.machine.clone();
        current().spawn_cpu_bound(Box::pin(async move {
            // The receiver is dropped if the store stops.
            drop(giver.send(machine.snapshot()));
        }));
        Ok(Saved {
            state: state.await.ok_or(Interrupted)?,
            meta: Meta {
                last_log_id: self.applied,
                last_membership: self.members.clone(),
                snapshot_id: self.applied.map_or_else(String::new, |at| at.to_string()),
            },
        })
    }
}

/// Builds a snapshot.
pub(super) struct Builder {
    checkpoint: Checkpoint,
    files: SnapshotFiles,
}

impl RaftSnapshotBuilder<Types> for Builder {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, RaftStorageError> {
        let saved = self
            .checkpoint
            .encode()
            .await
            .map_err(|error| fault(&error))?;
        self.files
            .save(&saved)
            .await
            .map_err(|error| fault(&error))?;
        Ok(snapshot(saved))
    }
}
