//! A registry backend with one planted bug.

use std::fmt;
use std::sync::Arc;

use steadfast::__private::collections::{CompactSort, SortedMap};
use steadfast::Label;
use steadfast::process::{Node, ProcessId};
use steadfast::registry::{
    Answer, Backend, BackendHealth, BackendSnapshot, BackendStats, EntryParts, Host as _, Keys,
    Local, MetadataUpdate, MetadataValue, Query, Registered, Registration, RegistryEntry,
    RegistryError, RegistryKey, Removal, SharedHost, Update, Updated,
};
use steadfast_sim::SimRuntime;

use super::bug::RegistryBug;
use super::filtering_host::FilteringHost;
use super::second_table::SecondTable;
use crate::common::{Mutex, forward, yield_now};
use crate::registry::workload::{GROUPS, Setup};

type Outcome<T> = Answer<Result<T, RegistryError>>;
type Rows<T> = Result<Vec<T>, (usize, RegistryError)>;

/// The extra state that the planted bugs use.
#[derive(Default)]
struct BugState {
    first_caller: Option<ProcessId>,
    /// Cached lookup results, by scope and name.
    cache: SortedMap<(String, String), RegistryEntry>,
    /// Every entry ever registered, as it was at registration.
    index: Vec<RegistryEntry>,
    /// Every name ever registered, by process.
    reverse: SortedMap<ProcessId, Vec<RegistryKey>>,
    second_table: SecondTable,
}

/// A wrapper that adds one bug to a correct backend.
pub(super) struct BrokenBackend {
    bug: RegistryBug,
    inner: Arc<dyn Backend>,
    host_filter: Arc<FilteringHost>,
    state: Mutex<BugState>,
}

impl BrokenBackend {
    pub(super) fn new(
        host: SharedHost,
        node: &Node<SimRuntime>,
        setup: &Setup,
        bug: RegistryBug,
    ) -> Self {
        let host_filter = Arc::new(FilteringHost::new(host, bug));
        let inner = Local::memory(host_filter.clone(), node.runtime(), setup.options());
        Self::wrapping(Arc::new(inner), host_filter, bug)
    }

    /// Wraps a backend that uses `host_filter` as its host.
    pub(super) fn wrapping(
        inner: Arc<dyn Backend>,
        host_filter: Arc<FilteringHost>,
        bug: RegistryBug,
    ) -> Self {
        let state = Mutex::default();
        Self {
            bug,
            inner,
            host_filter,
            state,
        }
    }

    fn remember(&self, wanted: &Registration) {
        self.host_filter.forget_loss(&wanted.key, wanted.process);
        let mut state = self.state.lock();
        state.first_caller.get_or_insert(wanted.process);
        let names = state.reverse.entry(wanted.process).or_default();
        if !names.contains(&wanted.key) {
            names.push(wanted.key.clone());
            names.compact_sort();
        }
        state.index.push(RegistryEntry::from(EntryParts {
            key: wanted.key.clone(),
            process: wanted.process,
            metadata: wanted.metadata.clone(),
            revision: 0,
            priority: wanted.priority,
            handle: wanted.handle.clone(),
        }));
    }

    /// Returns the cached entry for a name, if its holder is alive and the cache has another
    /// holder or other metadata than the table.
    fn cached(&self, scope: &str, name: &str) -> Option<RegistryEntry> {
        if self.bug != RegistryBug::StaleCache {
            return None;
        }
        let key = (scope.to_owned(), name.to_owned());
        let entry = self.state.lock().cache.get(&key).cloned()?;
        let stored = self.inner.lookup(scope, name).ok()?;
        let is_stale = stored.is_none_or(|stored| {
            (stored.process, &stored.metadata) != (entry.process, &entry.metadata)
        });
        (is_stale && self.host_filter.admits(entry.process)).then_some(entry)
    }

    fn insert_unchecked(&self, wanted: Registration) -> Outcome<Registered> {
        let inner = self.inner.clone();
        let host_filter = self.host_filter.clone();
        Answer::Later(Box::pin(async move {
            // The bug: the earlier check is not repeated after yielding.
            yield_now().await;
            let RegistryKey { scope, name } = wanted.key.clone();
            if let Ok(Some(other)) = inner.whereis(&scope, &name) {
                let removal = Removal::new(scope, name).by(Some(other));
                host_filter
                    .silently(|| inner.unregister(removal).now())
                    .ok();
            }
            inner.register(wanted).await
        }))
    }

    /// Clears all other scopes whose names start with `scope`.
    fn clear_prefixed(&self, scope: &Label) {
        for (other, keys) in self.inner.scopes() {
            if other != *scope && other.starts_with(&**scope) {
                self.inner.close_scope(&other).now().ok();
                self.inner.open_scope(&other, keys).now().ok();
            }
        }
    }

    /// Removes all entries, as if every holder had exited.
    fn lose_everything(&self) {
        let mut holders = Vec::new();
        for (scope, _) in self.inner.scopes() {
            let entries = self.inner.select(&scope, &Query::all());
            holders.extend(entries.into_iter().flatten().map(|entry| entry.process));
        }
        for holder in holders {
            self.inner.process_exited(holder);
        }
    }

    /// Registers in the first table, then in the second.
    fn register_twice(&self, wanted: Registration) -> Outcome<Registered> {
        let done = self.inner.register(wanted);
        if let Answer::Now(Ok(registered)) = &done {
            self.state.lock().second_table.registered(&registered.entry);
        }
        done
    }

    const fn has_stale_rows(&self) -> bool {
        matches!(self.bug, RegistryBug::ZombieRow | RegistryBug::LostDelete)
    }

    /// Returns whether a query is served from the second table.
    fn uses_second_table(&self, scope: &str, query: &Query) -> bool {
        self.bug == RegistryBug::TwoTables && *scope != *GROUPS && query.holder().is_none()
    }

    /// Returns the error for registering a name that has a stale row.
    fn stale_conflict(&self, key: &RegistryKey) -> Option<RegistryError> {
        let stale = self.host_filter.stale_rows.get(&key.scope, &key.name)?;
        let key = key.clone();
        let holder = stale.process;
        Some(RegistryError::AlreadyRegistered { key, holder })
    }

    /// Returns the error for modifying a name that has a stale row.
    fn stale_not_local(&self, key: &RegistryKey) -> Option<RegistryError> {
        let stale = self.host_filter.stale_rows.get(&key.scope, &key.name)?;
        let process = stale.process;
        Some(RegistryError::NotLocal { process })
    }

    /// Evaluates a query against an index that is updated only on registration.
    fn found_by_index(&self, scope: &str, query: &Query) -> Vec<RegistryEntry> {
        let state = self.state.lock();
        let entries = state.index.iter().rev();
        let mut latest = SortedMap::new();
        for entry in entries.filter(|entry| *entry.key.scope == *scope) {
            latest.entry(entry.key.clone()).or_insert(entry.clone());
        }
        let is_alive =
            |entry: &RegistryEntry| self.host_filter.admits(entry.process) && query.matches(entry);
        let max = query.most().unwrap_or(usize::MAX);
        latest.into_values().filter(is_alive).take(max).collect()
    }
}

impl Backend for BrokenBackend {
    forward! {
        inner;
        fn open_scope(&self, scope: &Label, keys: Keys) -> Outcome<()>;
        fn sees_other_nodes(&self) -> bool;
        fn scopes(&self) -> Vec<(Label, Keys)>;
        fn unregister_matching(&self, scope: &Label, query: &Query, owner: ProcessId)
            -> Outcome<Vec<RegistryEntry>>;
        fn put_meta(&self, field: Label, value: MetadataValue) -> Outcome<Option<MetadataValue>>;
        fn meta(&self, field: &str) -> Option<MetadataValue>;
        fn delete_meta(&self, field: &str) -> Outcome<Option<MetadataValue>>;
        fn health(&self) -> BackendHealth;
        fn audit(&self) -> Vec<Label>;
        fn import(&self, transfer: BackendSnapshot) -> Result<(), RegistryError>;
        fn retire(&self);
    }

    fn kind(&self) -> &'static str {
        // The workload allows for the pending snapshots of a replica.
        if self.inner.sees_other_nodes() {
            return self.inner.kind();
        }
        "flawed"
    }

    fn close_scope(&self, scope: &Label) -> Outcome<usize> {
        if self.bug == RegistryBug::WideClear {
            self.clear_prefixed(scope);
        }
        self.state.lock().second_table.clear(scope);
        self.inner.close_scope(scope)
    }

    fn register(&self, wanted: Registration) -> Outcome<Registered> {
        self.remember(&wanted);
        if let Some(error) = self.stale_conflict(&wanted.key) {
            return Answer::Now(Err(error));
        }
        let RegistryKey { scope, name } = &wanted.key;
        match (self.bug, self.inner.lookup(scope, name)) {
            (RegistryBug::CheckThenInsert, Ok(None)) => self.insert_unchecked(wanted),
            (RegistryBug::KeptMetadata, Ok(Some(entry))) if entry.process == wanted.process => {
                Answer::Now(Ok(Registered {
                    entry,
                    fresh: false,
                }))
            }
            (RegistryBug::TwoTables, _) if **scope != *GROUPS => self.register_twice(wanted),
            _ => self.inner.register(wanted),
        }
    }

    fn register_all(&self, wanted: Vec<Registration>) -> Answer<Rows<Registered>> {
        wanted.iter().for_each(|wanted| self.remember(wanted));
        let mut rows = (0..).zip(&wanted);
        let error = rows.find_map(|(row, wanted)| Some((row, self.stale_conflict(&wanted.key)?)));
        if let Some(error) = error {
            return Answer::Now(Err(error));
        }
        if self.bug != RegistryBug::HalfBulk {
            return self.inner.register_all(wanted);
        }
        let mut registered = Vec::new();
        for (row, wanted) in wanted.into_iter().enumerate() {
            match self.inner.register(wanted).now() {
                Ok(Ok(one)) => registered.push(one),
                Ok(Err(error)) => return Answer::Now(Err((row, error))),
                Err(_) => return Answer::Taken,
            }
        }
        Answer::Now(Ok(registered))
    }

    fn unregister(&self, mut removal: Removal) -> Outcome<RegistryEntry> {
        if let Some(error) = self.stale_not_local(&removal.key) {
            return Answer::Now(Err(error));
        }
        let RegistryKey { scope, name } = &removal.key;
        match (self.bug, removal.process) {
            (RegistryBug::OwnerIgnored, None) => {
                removal.by = self.inner.whereis(scope, name).ok().flatten();
            }
            (RegistryBug::LostJoins, Some(process)) => {
                let joins = self.inner.members(scope, name).unwrap_or_default();
                let more = joins.iter().filter(|join| join.process == process).skip(1);
                for _ in more {
                    self.inner.unregister(removal.clone()).now().ok();
                }
            }
            _ => {}
        }
        let by = removal.by;
        let done = self.inner.unregister(removal);
        if let Answer::Now(Ok(entry)) = &done
            && by == Some(entry.process)
        {
            self.state.lock().second_table.unregistered(entry);
        }
        done
    }

    fn update(&self, mut update: Update) -> Outcome<Updated> {
        if self.bug == RegistryBug::BlindSwap
            && let MetadataUpdate::CompareAndSet(_, wanted) = update.revision
        {
            update.revision = MetadataUpdate::Replace(wanted);
        }
        if let Some(error) = self.stale_not_local(&update.key) {
            return Answer::Now(Err(error));
        }
        let done = self.inner.update(update);
        if let Answer::Now(Ok(updated)) = &done {
            self.state.lock().second_table.updated(&updated.entry);
        }
        done
    }

    fn whereis(&self, scope: &str, name: &str) -> Result<Option<ProcessId>, RegistryError> {
        let entry = self.lookup(scope, name)?;
        Ok(entry.map(|entry| entry.process))
    }

    fn lookup(&self, scope: &str, name: &str) -> Result<Option<RegistryEntry>, RegistryError> {
        if let Some(entry) = self.cached(scope, name) {
            return Ok(Some(entry));
        }
        if let Some(stale) = self.host_filter.stale_rows.get(scope, name) {
            return Ok(Some(stale));
        }
        let entry = self.inner.lookup(scope, name)?;
        if self.bug == RegistryBug::TwoTables && entry.is_none() {
            let is_alive = |process| self.host_filter.admits(process);
            return Ok(self.state.lock().second_table.find(scope, name, is_alive));
        }
        if let Some(entry) = &entry {
            let key = (scope.to_owned(), name.to_owned());
            self.state.lock().cache.insert(key, entry.clone());
            if self.bug == RegistryBug::LazyCleanUp && !self.host_filter.admits(entry.process) {
                self.inner.process_exited(entry.process);
                return Ok(None);
            }
        }
        Ok(entry)
    }

    fn members(&self, scope: &str, name: &str) -> Result<Vec<RegistryEntry>, RegistryError> {
        let cached = self.cached(scope, name);
        if let Some(entry) = cached.or_else(|| self.host_filter.stale_rows.get(scope, name)) {
            return Ok(vec![entry]);
        }
        if self.bug == RegistryBug::TwoTables && *scope != *GROUPS {
            return Ok(self.lookup(scope, name)?.into_iter().collect());
        }
        self.inner.members(scope, name)
    }

    fn select(&self, scope: &str, query: &Query) -> Result<Vec<RegistryEntry>, RegistryError> {
        let by_index = self.bug == RegistryBug::StaleIndex && query.equalities().next().is_some();
        if by_index && self.inner.members(scope, "").is_ok() {
            return Ok(self.found_by_index(scope, query));
        }
        if self.uses_second_table(scope, query) {
            query.check()?;
            self.inner.count(scope, &Query::all())?;
            let is_alive = |process| self.host_filter.admits(process);
            return Ok(self
                .state
                .lock()
                .second_table
                .select(scope, query, is_alive));
        }
        if self.has_stale_rows() {
            let all = self.inner.select(scope, &Query::all())?;
            return Ok(self.host_filter.stale_rows.overlay(scope, query, all));
        }
        self.inner.select(scope, query)
    }

    fn count(&self, scope: &str, query: &Query) -> Result<usize, RegistryError> {
        if self.has_stale_rows() {
            return Ok(self.select(scope, query)?.len());
        }
        self.inner.count(scope, query)
    }

    fn frozen(
        &self,
        scope: &str,
        query: &Query,
        action: &mut dyn FnMut(),
    ) -> Result<Vec<RegistryEntry>, RegistryError> {
        if !self.has_stale_rows() {
            return self.inner.frozen(scope, query, action);
        }
        let all = self.inner.frozen(scope, &Query::all(), action)?;
        Ok(self.host_filter.stale_rows.overlay(scope, query, all))
    }

    fn held_by(&self, process: ProcessId) -> Vec<RegistryKey> {
        if self.bug == RegistryBug::StaleReverse && self.host_filter.admits(process) {
            let state = self.state.lock();
            return state.reverse.get(&process).cloned().unwrap_or_default();
        }
        let mut held = self.inner.held_by(process);
        if self.has_stale_rows() {
            let stale_rows = &self.host_filter.stale_rows;
            held.retain(|key| stale_rows.get(&key.scope, &key.name).is_none());
            held.extend(stale_rows.held_by(process));
            held.compact_sort();
            held.dedup();
        }
        held
    }

    fn process_exited(&self, process: ProcessId) {
        if self.bug == RegistryBug::LazyCleanUp {
            return;
        }
        let owns_the_table = self.state.lock().first_caller == Some(process);
        if self.bug == RegistryBug::TableOfFirstCaller && owns_the_table {
            self.state.lock().first_caller = None;
            self.lose_everything();
        }
        self.inner.process_exited(process);
    }

    fn stats(&self) -> BackendStats {
        let mut stats = self.inner.stats();
        if self.has_stale_rows() {
            for scope in &mut stats.scopes {
                let seen = self.count(&scope.scope, &Query::all());
                scope.entries = seen.unwrap_or(scope.entries);
            }
        }
        stats
    }

    fn export(&self) -> Result<BackendSnapshot, RegistryError> {
        let mut transfer = self.inner.export()?;
        if self.bug == RegistryBug::LostInMigration {
            transfer.entries.pop();
        }
        Ok(transfer)
    }
}

impl fmt::Debug for BrokenBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Flawed")
            .field("flaw", &self.bug)
            .finish_non_exhaustive()
    }
}
