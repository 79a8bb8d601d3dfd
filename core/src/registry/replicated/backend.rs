//! The `Backend` implementation of the replicated backend.

use std::collections::BTreeMap;

use super::inspection;
use super::replica::Replica;
use super::shared_replica::Replicated;
use crate::event::HealthStatus;
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::backend::{
    Answer, Backend, BackendHealth, BackendSnapshot, BackendStats, Host as _, Outlet,
    PartitionStats, Position, Revisions, ScopeStats, Standby, Visible,
};
use crate::registry::data::{
    Key, Keys, Query, Registered, Registration, RegistryEntry, RegistryError, Removal, Update,
    Updated, Value,
};
use crate::registry::tables::{sorted_keys, table_reads};
use crate::runtime::NodeId;

type Response<T> = Answer<Result<T, RegistryError>>;

impl Replicated {
    fn apply<T>(&self, f: impl FnOnce(&mut Replica) -> T) -> Answer<T> {
        Answer::Now(self.shared.step(f))
    }

    /// Calls `f` under the lock, with a view that has no partly applied snapshot. If it returns
    /// revisions, renumbers the view.
    fn with_visible(&self, f: impl FnOnce(&Visible) -> Option<Revisions>) -> Visible {
        let mut state = self.shared.lock();
        // Each pass completes at least one snapshot.
        while state.table.hidden.is_some() {
            drop(state);
            self.shared.step(Replica::finish_arrival);
            state = self.shared.lock();
        }
        let visible = state.table.visible(state.replica.view.revision());
        if let Some(revisions) = f(&visible) {
            state.table.renumber(&revisions);
            state.replica.view.renumber(&revisions);
        }
        visible
    }
}

impl Backend for Replicated {
    fn kind(&self) -> &'static str {
        "replicated"
    }

    fn sees_other_nodes(&self) -> bool {
        true
    }

    fn open_scope(&self, scope: &Label, keys: Keys) -> Response<()> {
        self.apply(|replica| replica.open_scope(scope, keys))
    }

    fn close_scope(&self, scope: &Label) -> Response<usize> {
        self.apply(|replica| replica.close_scope(scope))
    }

    fn scopes(&self) -> Vec<(Label, Keys)> {
        let state = self.shared.lock();
        let scopes = state.replica.view.scopes().iter();
        scopes
            .map(|(scope, view)| (scope.clone(), view.keys))
            .collect()
    }

    fn register(&self, request: Registration) -> Response<Registered> {
        let admits = |process| self.shared.host.admits(process);
        self.apply(|replica| replica.register(request, &admits))
    }

    fn register_all(
        &self,
        requests: Vec<Registration>,
    ) -> Answer<Result<Vec<Registered>, (usize, RegistryError)>> {
        let admits = |process| self.shared.host.admits(process);
        self.apply(|replica| replica.register_all(requests, &admits))
    }

    fn unregister(&self, removal: Removal) -> Response<RegistryEntry> {
        self.apply(|replica| replica.unregister(&removal))
    }

    fn unregister_matching(
        &self,
        scope: &Label,
        query: &Query,
        owner: ProcessId,
    ) -> Response<Vec<RegistryEntry>> {
        self.apply(|replica| replica.unregister_matching(scope, query, owner))
    }

    fn update(&self, update: Update) -> Response<Updated> {
        self.apply(|replica| replica.update(update))
    }

    table_reads!(table);

    fn put_meta(&self, field: Label, value: Value) -> Response<Option<Value>> {
        self.apply(|replica| replica.write_meta(field, Some(value)))
    }

    fn meta(&self, field: &str) -> Option<Value> {
        self.shared.lock().replica.meta.get(field).cloned()
    }

    fn delete_meta(&self, field: &str) -> Response<Option<Value>> {
        self.apply(|replica| replica.write_meta(field.into(), None))
    }

    fn hand_over(&self) -> Response<usize> {
        self.apply(Replica::hand_over)
    }

    fn process_exited(&self, process: ProcessId) {
        self.shared.step(|replica| replica.process_exited(process));
    }

    fn health(&self) -> BackendHealth {
        let state = self.shared.lock();
        let (late, full) = inspection::lagging_peers(&state.replica, state.now);
        let entries = state.replica.view.visible_count();
        let peers = state.replica.up().count();
        let names = |nodes: &[NodeId]| {
            let names: Vec<_> = nodes.iter().map(ToString::to_string).collect();
            names.join(", ")
        };
        let (status, detail) = if !state.driven {
            let detail = "the driver is not running: nothing is replicated".to_owned();
            (HealthStatus::Unhealthy, detail)
        } else if !late.is_empty() {
            let detail = format!(
                "replication from {} lags by more than `lag_max`",
                names(&late)
            );
            (HealthStatus::Degraded, detail)
        } else if !full.is_empty() {
            let detail = format!("the buffer for changes from {} overflowed", names(&full));
            (HealthStatus::Degraded, detail)
        } else {
            let detail = format!("{entries} registrations, {peers} peers, none lagging");
            (HealthStatus::Healthy, detail)
        };
        BackendHealth::new(status, detail, entries)
    }

    fn stats(&self) -> BackendStats {
        let state = self.shared.lock();
        let replica = &state.replica;
        let scopes = replica.view.scopes().iter();
        let scopes = scopes.map(|(scope, view)| ScopeStats {
            scope: scope.clone(),
            keys: view.keys,
            names: view.names.len(),
            entries: state.table.scope_counts(scope).1,
        });
        let partition = PartitionStats {
            entries: replica.view.visible_count(),
            processes: state.table.counts().1,
            registered: replica.view.registered,
            refused: replica.rejected_count,
            removed: replica.view.removed,
        };
        let bytes = state.table.bytes();
        BackendStats::new(self.kind(), scopes.collect(), vec![partition], bytes)
    }

    fn audit(&self) -> Vec<Label> {
        // Finish pending joins and departures, which are only partially applied.
        self.shared.step(Replica::finish_bulk_work);
        let state = self.shared.lock();
        let host = &self.shared.host;
        // The liveness of a remote process is checked only by its own node.
        let lives = |process| !host.is_local(process) || host.lives(process);
        let mut problems = state.table.audit(&lives);
        problems.extend(self.shared.readers.check_len(&state.table).err());
        problems.extend(inspection::audit(&state.replica, &|row| {
            lives(row.claim.process)
        }));
        let readers = state.table.counts().0;
        if readers != state.replica.view.visible_count() {
            let visible = state.replica.view.visible_count();
            problems.push(format!("{visible} registrations, and readers see {readers}").into());
        }
        problems
    }

    fn export(&self) -> Result<BackendSnapshot, RegistryError> {
        Ok(inspection::export(&self.shared.lock().replica))
    }

    fn import(&self, snapshot: BackendSnapshot) -> Result<(), RegistryError> {
        let previous = Visible::from(&snapshot);
        self.shared
            .step_silently(|replica| inspection::import(replica, snapshot))?;
        self.with_visible(|current| Some(previous.reconcile(current).0));
        Ok(())
    }

    fn standby(&self) -> Option<&dyn Standby> {
        Some(self)
    }

    fn retire(&self) {
        self.shared.step(Replica::end);
    }

    fn forget(&self) {
        let gone = {
            let mut state = self.shared.lock();
            let handles = self.shared.readers.clear(&mut state.table);
            (handles, inspection::clear(&mut state.replica))
        };
        // User-supplied values are dropped after the lock is released.
        drop(gone);
    }
}

impl Standby for Replicated {
    fn outlet(&self) -> &Outlet {
        &self.shared.host
    }

    fn position(&self) -> Option<Position> {
        let replica = &self.shared.lock().replica;
        Some(Position {
            life: replica.me.life,
            sequence: replica.own.sequence,
        })
    }

    fn has_reached(&self, node: NodeId, Position { life, sequence }: Position) -> bool {
        let state = self.shared.lock();
        let peer = state.replica.peers.get(&node);
        peer.is_some_and(|peer| peer.life == Some(life) && peer.applied() >= Some(sequence))
    }

    fn values(&self) -> BTreeMap<Label, Value> {
        let state = self.shared.lock();
        let values = state.replica.meta.present();
        values
            .map(|(field, value)| (field.clone(), value.clone()))
            .collect()
    }

    fn copy_value(&self, field: Label, value: Option<Value>) -> Response<Option<Value>> {
        self.apply(|replica| replica.write_meta(field, value))
    }

    fn step_down(&self) -> Visible {
        self.with_visible(|_| {
            self.shared.host.close();
            None
        })
    }

    fn adopt(&self, previous: &Visible) {
        self.with_visible(|current| Some(self.shared.host.adopt(previous, current)));
    }
}
