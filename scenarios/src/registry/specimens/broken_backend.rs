//! A registry backend with one planted bug.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use steadfast::Label;
use steadfast::process::{Context, ProcessId};
use steadfast::registry::backend::{Answer, Backend, BackendSnapshot, Host as _};
use steadfast::registry::replicated::{Claim, OnConflict, ReplicatedConfig, Resolver};
use steadfast::registry::{
    BackendHealth, BackendStats, Keys, MetadataUpdate, MetadataValue, Query, Registered,
    Registration, Registry, RegistryEntry, RegistryError, RegistryKey, Removal, Update, Updated,
};
use steadfast::runtime::NodeId;
use steadfast::supervision::ChildSpec;

use super::bug::RegistryBug;
use super::filtering_host::FilteringHost;
use crate::common::{Mutex, forward, yield_now};
use crate::registry::workload::{Backends, BrokenRegistry, Children, NAMES};

/// Interval at which a node re-registers the losers of conflicts.
const REVIVAL_INTERVAL: Duration = Duration::from_millis(300);

type Outcome<T> = Answer<Result<T, RegistryError>>;
type Rows<T> = Result<Vec<T>, (usize, RegistryError)>;

/// A wrapper that adds one bug to a correct backend.
struct BrokenBackend {
    bug: RegistryBug,
    inner: Arc<dyn Backend>,
    host_filter: Arc<FilteringHost>,
    first_caller: Mutex<Option<ProcessId>>,
}

impl BrokenRegistry for RegistryBug {
    fn open(&self, backends: &Backends, children: &mut Children) -> Registry {
        let (bug, node, setup) = (*self, &backends.node, backends.setup);
        Registry::with_backend(node, NAMES, |host| {
            let host_filter = Arc::new(FilteringHost::new(host, bug));
            let inner: Arc<dyn Backend> = if backends.mode.is_shared() {
                let config = configure(setup.replicated(), bug, host_filter.node());
                Arc::new(backends.replica(host_filter.clone(), config, children))
            } else {
                Arc::new(setup.local(node, host_filter.clone()))
            };
            if bug == Self::Resurrection {
                let (inner, host_filter) = (inner.clone(), host_filter.clone());
                let body = move |context| revive(context, inner.clone(), host_filter.clone());
                children.push(ChildSpec::worker("revival", body));
            }
            BrokenBackend {
                bug,
                inner,
                host_filter,
                first_caller: Mutex::default(),
            }
        })
    }
}

/// Returns the replication settings of the node `me`.
fn configure(config: ReplicatedConfig, bug: RegistryBug, me: NodeId) -> ReplicatedConfig {
    if bug == RegistryBug::Resurrection {
        // The loser of a conflict must stay alive to regain the name.
        return config.on_conflict(OnConflict::Tell);
    }
    let prefers_own = bug == RegistryBug::SelfishResolver;
    if prefers_own || bug == RegistryBug::PoliteResolver {
        let rank = move |claim: &Claim| u64::from((claim.process.node == me) == prefers_own);
        return config.resolver(Resolver::new(rank));
    }
    config
}

/// Periodically re-registers the losers of conflicts, which succeeds once the name is free.
async fn revive(context: Context, inner: Arc<dyn Backend>, host: Arc<FilteringHost>) {
    loop {
        context.sleep(REVIVAL_INTERVAL).await;
        let losers = host.losers.lock().clone();
        for (RegistryKey { scope, name }, loser) in losers {
            let again = Registration::new(scope, name, loser);
            inner.register(again).now().ok();
        }
    }
}

impl BrokenBackend {
    fn remember(&self, wanted: &Registration) {
        self.first_caller.lock().get_or_insert(wanted.process);
        // A process that requests a name again no longer counts as its loser.
        let losers = &mut self.host_filter.losers.lock();
        losers.retain(|lost, loser| (lost, *loser) != (&wanted.key, wanted.process));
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

    /// Returns whether a kind of call sees the stale rows, if `own_bug` affects only that kind.
    fn is_stale(&self, own_bug: RegistryBug) -> bool {
        self.bug == own_bug || self.host_filter.stale_rows.affect_all_calls()
    }

    /// Returns the stale row that a lookup finds.
    fn cached(&self, scope: &str, name: &str) -> Option<RegistryEntry> {
        let stale = self
            .host_filter
            .stale_rows
            .get(&RegistryKey::new(scope, name));
        stale.filter(|_| self.is_stale(RegistryBug::StaleCache))
    }

    /// Returns the holder of the stale row that blocks the writes of a name.
    fn stale_holder(&self, key: &RegistryKey) -> Option<ProcessId> {
        let stale_rows = &self.host_filter.stale_rows;
        let stale = stale_rows.get(key)?;
        stale_rows.affect_all_calls().then_some(stale.process)
    }

    /// Returns the error for registering a name that has a stale row.
    fn stale_conflict(&self, key: &RegistryKey) -> Option<RegistryError> {
        let (holder, key) = (self.stale_holder(key)?, key.clone());
        Some(RegistryError::AlreadyRegistered { key, holder })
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
        if let Some(process) = self.stale_holder(&removal.key) {
            return Answer::Now(Err(RegistryError::NotLocal { process }));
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
        self.inner.unregister(removal)
    }

    fn update(&self, mut update: Update) -> Outcome<Updated> {
        if self.bug == RegistryBug::BlindSwap
            && let MetadataUpdate::CompareAndSet(_, wanted) = update.revision
        {
            update.revision = MetadataUpdate::Replace(wanted);
        }
        if let Some(process) = self.stale_holder(&update.key) {
            return Answer::Now(Err(RegistryError::NotLocal { process }));
        }
        self.inner.update(update)
    }

    fn whereis(&self, scope: &str, name: &str) -> Result<Option<ProcessId>, RegistryError> {
        let entry = self.lookup(scope, name)?;
        Ok(entry.map(|entry| entry.process))
    }

    fn lookup(&self, scope: &str, name: &str) -> Result<Option<RegistryEntry>, RegistryError> {
        if let Some(entry) = self.cached(scope, name) {
            return Ok(Some(entry));
        }
        let entry = self.inner.lookup(scope, name)?;
        if let Some(entry) = &entry
            && self.bug == RegistryBug::LazyCleanUp
            && !self.host_filter.admits(entry.process)
        {
            self.inner.process_exited(entry.process);
            return Ok(None);
        }
        Ok(entry)
    }

    fn members(&self, scope: &str, name: &str) -> Result<Vec<RegistryEntry>, RegistryError> {
        match self.cached(scope, name) {
            Some(entry) => Ok(vec![entry]),
            None => self.inner.members(scope, name),
        }
    }

    fn select(&self, scope: &str, query: &Query) -> Result<Vec<RegistryEntry>, RegistryError> {
        let by_index = self.bug == RegistryBug::StaleIndex && query.equalities().next().is_some();
        if by_index || self.is_stale(RegistryBug::TwoTables) {
            query.check()?;
            let all = self.inner.select(scope, &Query::all())?;
            return Ok(self.host_filter.stale_rows.overlay(scope, query, all));
        }
        self.inner.select(scope, query)
    }

    fn count(&self, scope: &str, query: &Query) -> Result<usize, RegistryError> {
        Ok(self.select(scope, query)?.len())
    }

    fn frozen(
        &self,
        scope: &str,
        query: &Query,
        action: &mut dyn FnMut(),
    ) -> Result<Vec<RegistryEntry>, RegistryError> {
        if !self.host_filter.stale_rows.affect_all_calls() {
            return self.inner.frozen(scope, query, action);
        }
        let all = self.inner.frozen(scope, &Query::all(), action)?;
        Ok(self.host_filter.stale_rows.overlay(scope, query, all))
    }

    fn held_by(&self, process: ProcessId) -> Vec<RegistryKey> {
        let mut held = self.inner.held_by(process);
        if self.is_stale(RegistryBug::StaleReverse) {
            self.host_filter.stale_rows.overlay_keys(process, &mut held);
        }
        held
    }

    fn process_exited(&self, process: ProcessId) {
        if self.bug == RegistryBug::LazyCleanUp {
            return;
        }
        let owns_the_table = *self.first_caller.lock() == Some(process);
        if self.bug == RegistryBug::TableOfFirstCaller && owns_the_table {
            *self.first_caller.lock() = None;
            self.lose_everything();
        }
        self.inner.process_exited(process);
        self.host_filter.stale_rows.forget(process);
    }

    fn stats(&self) -> BackendStats {
        let mut stats = self.inner.stats();
        if self.host_filter.stale_rows.affect_all_calls() {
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
