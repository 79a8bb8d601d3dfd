//! Taking over from another backend.

use std::collections::{BTreeMap, BTreeSet};

use super::config::OnLoss;
use super::encoding::{DecodedKey, Release, Row, encoded, fingerprint};
use super::requests::{Job, Origin, held_by_session};
use super::shared::Consistent;
use super::state::{Author, Role, State};
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::registry::backend::{
    Answer, Backend, BackendSnapshot, NameConflict, Outlet, PartitionStats, Position,
    PrepareTakeover, Standby, TransferEntry, Visible,
};
use crate::registry::data::{Registration, RegistryChange, RegistryError, Value};
use crate::runtime::NodeId;
use crate::store::{Operation, Store};

impl PrepareTakeover for Consistent {
    fn stand_by(&self, active_kind: &str) {
        self.shared.host.mute();
        self.shared.lock().role = if active_kind == self.kind() {
            Role::Replacing
        } else {
            Role::Standby
        };
    }

    fn claim(&self, snapshot: BackendSnapshot) -> Answer<Result<Vec<NameConflict>, RegistryError>> {
        if let Err(error) = self.shared.update(|state| self.prepare(state, &snapshot)) {
            return Answer::Now(Err(error));
        }
        let backend = self.clone();
        Answer::Later(Box::pin(async move {
            backend.claim_all(&snapshot.entries).await
        }))
    }

    fn take_charge(&self) -> Vec<(ProcessId, ExitReason)> {
        self.shared.host.open()
    }
}

impl Consistent {
    /// Adopts the scopes of the active backend.
    fn prepare(&self, state: &mut State, snapshot: &BackendSnapshot) -> Result<(), RegistryError> {
        state.check_other_sessions(snapshot)?;
        let open = state.view.table.scopes();
        let obsolete = Vec::from_iter(open.filter(|scope| !snapshot.scopes.contains(scope)));
        for (scope, _) in obsolete {
            state.remove_all(|row| row.key.scope == scope, Release::ScopeClosed);
            self.shared.readers.close(&mut state.view.table, &scope);
        }
        for (scope, keys) in &snapshot.scopes {
            self.shared
                .readers
                .open(&mut state.view.table, scope, *keys);
        }
        state.refresh_hidden();
        Ok(())
    }

    /// Claims all entries, except names held elsewhere and those of processes that have exited.
    async fn claim_all(
        &self,
        entries: &[TransferEntry],
    ) -> Result<Vec<NameConflict>, RegistryError> {
        let config = &self.shared.config;
        let mut taken = Vec::new();
        for chunk in entries.chunks(config.queue_max) {
            let claims = chunk.iter().map(|TransferEntry { entry, .. }| {
                self.register(Registration {
                    key: entry.key.clone(),
                    process: entry.process,
                    metadata: entry.metadata.clone(),
                    handle: entry.handle.clone(),
                    priority: entry.priority,
                    by: Some(entry.process),
                })
            });
            // All are queued before the first is awaited.
            for claim in Vec::from_iter(claims) {
                match claim.await {
                    Ok(_) | Err(RegistryError::NoProcess { .. }) => {}
                    Err(RegistryError::AlreadyRegistered { key, holder }) => {
                        let lost = || {
                            ExitReason::Shutdown(Some(format!("{key} is held by {holder}").into()))
                        };
                        let exit = (config.on_loss == OnLoss::Exit).then(lost);
                        taken.push(NameConflict { key, holder, exit });
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(taken)
    }

    /// Reconciles the claims with the previous backend's final export.
    pub(super) fn take_over(&self, snapshot: BackendSnapshot) -> Result<(), RegistryError> {
        let previous = Visible::from(&snapshot);
        self.shared.update(|state| {
            self.prepare(state, &snapshot)?;
            let (revisions, changes) = previous.reconcile(&state.visible());
            state.view.renumber(&revisions);
            let mut ended = BTreeSet::new();
            for change in changes {
                let entry = change.entry();
                if matches!(change, RegistryChange::Registered(_)) {
                    ended.extend(state.host.is_local(entry.process).then_some(entry.revision));
                } else if state.host.admits(entry.process) {
                    return Err(RegistryError::unavailable(format!(
                        "the claim on {} was lost",
                        entry.key
                    )));
                }
            }
            state.remove_all(|row| ended.contains(&row.revision), Release::Exited);
            state.role = Role::Serving;
            state.refresh_hidden();
            let stored = &state.writer.mirror.entries;
            let is_missing = |field: &Label| !stored.contains_key(&state.layout.field(field));
            state.inherited = snapshot
                .meta
                .into_iter()
                .filter(|meta| is_missing(&meta.0))
                .collect();
            // The difference to `previous` replaces them.
            let notifications = std::mem::take(&mut state.view.out.notifications);
            state.view.out.discard(notifications);
            self.adopt_locked(state, &previous);
            Ok(())
        })
    }

    fn adopt_locked(&self, state: &mut State, previous: &Visible) {
        let revisions = self.shared.host.adopt(previous, &state.visible());
        state.view.renumber(&revisions);
        state.view.counts = PartitionStats::default();
    }
}

impl State {
    /// Fails if another session has rows with this node's ID, and could delete the claims as
    /// leftovers: that of the active backend, or one of another cluster.
    fn check_other_sessions(&self, snapshot: &BackendSnapshot) -> Result<(), RegistryError> {
        let exported = snapshot.entries.iter().map(|row| &row.entry);
        let exported = BTreeSet::from_iter(exported.map(|entry| (&entry.key, entry.process)));
        for (store_key, stored) in &self.writer.mirror.entries {
            if !self.writer.owns(stored.lease)
                && let Some(DecodedKey::Registration(key, _)) = self.layout.decode(store_key)
                && let Some(row) = self.stored::<Row>(store_key)
                && row.process.node == self.host.node()
            {
                if self.role == Role::Replacing && exported.contains(&(&key, row.process)) {
                    return Err(held_by_session(&key, &Author::Own));
                }
                let author = self.author::<Row>(store_key);
                if author != Author::Own {
                    return Err(held_by_session(&key, &author));
                }
            }
        }
        Ok(())
    }

    fn visible(&self) -> Visible {
        self.view.table.visible(self.view.revision)
    }
}

impl Standby for Consistent {
    fn outlet(&self) -> &Outlet {
        &self.shared.host
    }

    fn is_shared_with(&self, store: &Store) -> bool {
        self.shared
            .store
            .get()
            .is_some_and(|own| own.is_same(store))
    }

    fn position(&self) -> Option<Position> {
        let state = self.shared.lock();
        let is_idle = !state.writer.is_in_flight() && state.requests.len() == 0;
        is_idle.then(|| Position {
            life: 0,
            sequence: state.writer.written().0,
        })
    }

    fn has_reached(&self, _: NodeId, position: Position) -> bool {
        self.shared.lock().writer.mirror.watched.0 >= position.sequence
    }

    fn values(&self) -> BTreeMap<Label, Value> {
        self.shared.lock().fields()
    }

    fn check_copies(&self, values: &BTreeMap<Label, Value>) -> Result<(), RegistryError> {
        let state = self.shared.lock();
        let check = |field: &Label| state.check_copy(field, values.get(field)).map(drop);
        let stored = state.fields();
        stored.keys().chain(values.keys()).try_for_each(check)
    }

    fn record_of_copies(&self, values: &BTreeMap<Label, Value>) -> Option<Operation> {
        let state = self.shared.lock();
        let key = state.layout.copies(state.cluster.as_ref()?);
        let foreign = values
            .iter()
            .filter(|(field, _)| state.author::<Value>(&state.layout.field(field)) != Author::Own);
        let copies = Vec::from_iter(foreign.map(|(field, value)| fingerprint(field, value)));
        (copies != state.copies()).then(|| Operation::put(key, encoded(&copies)))
    }

    fn copy_value(
        &self,
        field: Label,
        value: Option<Value>,
    ) -> Answer<Result<Option<Value>, RegistryError>> {
        self.submit_one(|reply| Job::Field(field, value, Origin::Switch, reply))
    }

    fn step_down(&self) -> Visible {
        let state = self.shared.lock();
        self.shared.host.close();
        state.visible()
    }

    fn adopt(&self, previous: &Visible) {
        let mut state = self.shared.lock();
        if state.role == Role::Standby {
            state.role = Role::Serving;
        }
        self.adopt_locked(&mut state, previous);
    }
}
