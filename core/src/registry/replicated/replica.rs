//! The replica state machine: local registrations, the state of peers, and the readers'
//! view. It performs no I/O and uses no clock or randomness; side effects are returned as
//! values.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::Duration;

use super::config::{OnConflict, ReplicatedConfig};
use super::conflict::Claim;
use super::effect::Effect;
use super::first_sync::FirstSync;
use super::holdings::{Applied, Holdings};
use super::log::Log;
use super::meta::{Meta, Written};
use super::peer::{Arrival, Departure, Peer};
use super::protocol::DeferredPull;
use super::row::{Origin, Record, Row, ScopeClaim, Step};
use super::snapshot::{Reassembly, SnapshotCache, Splitter};
use super::view::{Contender, View};
use super::wire::Body;
use crate::event::RegistryEvent;
use crate::label::Label;
use crate::membership::Member;
use crate::process::{ExitReason, ProcessId};
use crate::registry::data::{
    Cause, Handle, Key, Keys, Query, Registered, Registration, RegistryEntry, RegistryError,
    Removal, Rule, Stamp, Update, Updated, Value, apply_update,
};
use crate::registry::tables::{Admits, Batch, NameClaim, Rules, already_registered, unknown_scope};
use crate::runtime::NodeId;

type RegistryResult<T> = Result<T, RegistryError>;

/// The reason a registration is rejected.
enum Rejection {
    /// Another process holds the name.
    Held(ProcessId),
    Other(RegistryError),
}

impl From<RegistryError> for Rejection {
    fn from(error: RegistryError) -> Self {
        Self::Other(error)
    }
}

/// The replica of one node.
///
/// Each node is the single writer of its own processes' rows. Every change is a numbered
/// [`Step`], and all nodes apply an owner's steps in order, starting from a snapshot. The
/// local copy of an owner's state is therefore always a state that the owner had, and never
/// regresses. Readers see the union of all members' rows, with only the winning claim for a
/// unique name.
#[derive(Debug)]
pub(super) struct Replica {
    pub(super) me: Origin,
    pub(super) registry: Label,
    pub(super) config: Arc<ReplicatedConfig>,
    rules: Rules,
    /// Space for steps and records in one message, in bytes.
    pub(super) payload_max: usize,
    /// See [`PULLS_BEFORE_RELAY`](Self::PULLS_BEFORE_RELAY).
    pub(super) pulls_before_relay: u32,
    /// The number of snapshot parts per request, at most [`WINDOW`](Self::WINDOW).
    pub(super) window: usize,
    /// See [`Reassembly::RETRIES_MAX`].
    pub(super) part_retries: u32,
    /// See [`SNAPSHOT_REUSE`](Self::SNAPSHOT_REUSE).
    pub(super) snapshot_reuse: Duration,
    pub(super) own: Holdings,
    /// Local row numbers, by process.
    pub(super) held: BTreeMap<ProcessId, BTreeSet<u64>>,
    pub(super) log: Log,
    /// The last local step pushed to peers.
    pub(super) pushed: u64,
    pub(super) clock: u64,
    /// Whether no message from a peer has been received yet.
    pub(super) alone: bool,
    pub(super) first_sync: Option<FirstSync>,
    pub(super) peers: BTreeMap<NodeId, Peer>,
    pub(super) view: View,
    pub(super) meta: Meta,
    /// Locally written fields not yet pushed to peers.
    pub(super) meta_unsent: BTreeSet<Label>,
    /// Locally closed scopes. Peers' rows in them are hidden.
    pub(super) closed: VecDeque<Label>,
    /// The scopes and owners whose claims have a conflicting key kind.
    clashes: BTreeSet<(Label, NodeId)>,
    pub(super) snapshot_cache: SnapshotCache,
    /// Requested snapshots that are still being prepared.
    pub(super) splitters: VecDeque<Splitter>,
    /// Whether it rejects registrations because it was drained.
    pub(super) drained: bool,
    pub(super) ended: bool,
    /// Snapshots being applied, one at a time, and departed nodes, whose rows are removed
    /// first.
    pub(super) arrivals: VecDeque<Arrival>,
    pub(super) departures: VecDeque<Departure>,
    /// Deferred pull requests from nodes that are not yet members.
    pub(super) deferred_pulls: BTreeMap<NodeId, DeferredPull>,
    /// Nodes whose next step is buffered.
    pub(super) ready: BTreeSet<NodeId>,
    /// The node whose steps were applied last.
    pub(super) served: NodeId,
    /// Unique names to check for a conflict with a local row.
    contested: BTreeSet<Key>,
    /// Registrations rejected because another process held the name.
    pub(super) rejected_count: u64,
    pub(super) out: Vec<Effect>,
}

impl Replica {
    /// Maximum number of locally closed scopes remembered.
    const CLOSED_MAX: usize = 1_024;

    pub(super) fn new(
        me: Origin,
        registry: Label,
        config: Arc<ReplicatedConfig>,
        payload_max: usize,
    ) -> Self {
        Self {
            me,
            view: View::new(registry.clone(), config.resolver.clone()),
            log: Log::new(config.log_steps_max, config.log_bytes_max),
            registry,
            rules: Rules::for_incarnation(me.node, me.incarnation, config.owner_only),
            config,
            payload_max,
            pulls_before_relay: Self::PULLS_BEFORE_RELAY,
            window: Self::WINDOW,
            part_retries: Reassembly::RETRIES_MAX,
            snapshot_reuse: Self::SNAPSHOT_REUSE,
            own: Holdings::default(),
            held: BTreeMap::new(),
            pushed: 0,
            clock: 0,
            alone: true,
            first_sync: None,
            peers: BTreeMap::new(),
            meta: Meta::default(),
            meta_unsent: BTreeSet::new(),
            closed: VecDeque::new(),
            clashes: BTreeSet::new(),
            snapshot_cache: SnapshotCache::default(),
            splitters: VecDeque::new(),
            drained: false,
            ended: false,
            arrivals: VecDeque::new(),
            departures: VecDeque::new(),
            deferred_pulls: BTreeMap::new(),
            ready: BTreeSet::new(),
            served: me.node,
            contested: BTreeSet::new(),
            rejected_count: 0,
            out: Vec::new(),
        }
    }

    /// Takes the effects accumulated since the last call.
    pub(super) fn effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.out)
    }

    /// Returns `true` if local changes are waiting to be pushed.
    pub(super) fn has_unsent(&self) -> bool {
        self.pushed < self.log.last() || !self.meta_unsent.is_empty()
    }

    /// Advances the clock and returns a stamp for a new claim.
    pub(super) const fn stamp(&mut self) -> Stamp {
        self.clock += 1;
        Stamp {
            alone: self.alone || self.first_sync.is_some(),
            clock: self.clock,
        }
    }

    pub(super) fn send(&mut self, to: NodeId, body: Body) {
        self.out.push(Effect::Send(to, body));
    }

    /// Returns the other cluster members, sorted by node.
    pub(super) fn up(&self) -> impl Iterator<Item = (NodeId, &Peer)> {
        let peers = self.peers.iter().map(|(node, peer)| (*node, peer));
        peers.filter(|(_, peer)| peer.up)
    }

    /// Returns the holdings of all members whose state is known, then those of this node.
    pub(super) fn all_holdings(&self) -> impl Iterator<Item = (NodeId, &Holdings)> {
        let peers = self.up();
        let peers = peers.filter_map(|(node, peer)| Some((node, peer.holdings.as_ref()?)));
        peers.chain([(self.me.node, &self.own)])
    }

    /// Applies a local step and appends it to the log.
    pub(super) fn commit(&mut self, step: Step) {
        let applied = self.own.apply(&step);
        self.log.push(step.without_handle());
        let mut forget = |row: &Row| {
            if let Some(rows) = self.held.get_mut(&row.claim.process) {
                rows.remove(&row.number);
                if rows.is_empty() {
                    self.held.remove(&row.claim.process);
                }
            }
        };
        match &applied {
            Applied::Added(row) => {
                let rows = self.held.entry(row.claim.process).or_default();
                rows.insert(row.number);
            }
            Applied::Removed(row, _) => forget(row),
            Applied::ScopeClosed(_, rows) => {
                for row in rows {
                    forget(row);
                }
            }
            Applied::ScopeOpened(_) | Applied::Replaced(_) | Applied::Nothing => {}
        }
        self.apply_to_view(self.me.node, applied);
    }

    /// Applies the effect of an owner's step to the view.
    pub(super) fn apply_to_view(&mut self, owner: NodeId, applied: Applied) {
        match applied {
            Applied::ScopeOpened(scope) => self.recompute_scope(&scope),
            Applied::ScopeClosed(scope, rows) => {
                for row in rows {
                    self.hide(owner, &row, Cause::ScopeClosed);
                }
                self.recompute_scope(&scope);
            }
            Applied::Added(row) => self.show(owner, row),
            Applied::Replaced(row) => self.view.replace(owner, row, true, &mut self.out),
            Applied::Removed(row, cause) => self.hide(owner, &row, cause),
            Applied::Nothing => {}
        }
    }

    /// Adds a row to the view if its owner's scope has the effective key kind.
    pub(super) fn show(&mut self, owner: NodeId, row: Arc<Row>) {
        let key = row.claim.key.clone();
        let Some(keys) = self.view.keys(&key.scope) else {
            return;
        };
        let claim = self.claim_of(owner, &key.scope);
        if claim.is_none_or(|claim| claim.keys != keys) {
            return;
        }
        self.view.add(owner, row, &mut self.out);
        if keys == Keys::Unique && self.view.contenders(&key).len() > 1 {
            self.contested.insert(key);
        }
    }

    pub(super) fn hide(&mut self, owner: NodeId, row: &Row, cause: Cause) {
        self.view.remove(owner, row, cause, &mut self.out);
    }

    /// Returns an owner's claim on a scope, if the owner is this node or a member.
    fn claim_of(&self, owner: NodeId, scope: &Label) -> Option<ScopeClaim> {
        if owner == self.me.node {
            return self.own.scopes.get(scope).copied();
        }
        let peer = self.peers.get(&owner).filter(|peer| peer.up)?;
        let scopes = match &peer.arriving {
            Some(scopes) => scopes,
            None => &peer.holdings.as_ref()?.scopes,
        };
        scopes.get(scope).copied()
    }

    /// Returns the claims on a scope of this node and all members.
    fn claims(&self, scope: &Label) -> Vec<(ScopeClaim, NodeId)> {
        let owners = self.up().map(|(node, _)| node).chain([self.me.node]);
        let claims = owners.filter_map(|owner| Some((self.claim_of(owner, scope)?, owner)));
        claims.collect()
    }

    /// Recomputes a scope from the members' claims. It exists while any member has it open,
    /// and has the key kind of the earliest claim.
    pub(super) fn recompute_scope(&mut self, scope: &Label) {
        let claims = if self.closed.contains(scope) {
            Vec::new()
        } else {
            self.claims(scope)
        };
        let first = claims
            .iter()
            .min_by_key(|(claim, owner)| (claim.stamp, *owner));
        let effective = first.map(|(claim, _)| claim.keys);
        let clashing = claims
            .iter()
            .filter(|(claim, _)| Some(claim.keys) != effective);
        let clashing: BTreeSet<_> = clashing.map(|(_, owner)| *owner).collect();
        self.record_clashes(scope, effective, clashing);
        let visible = self.view.keys(scope);
        if visible == effective {
            return;
        }
        // The scope is rebuilt from the holdings, which lack the rows of a partly applied snapshot.
        self.finish_arrival();
        if visible.is_some() {
            self.view.close(scope, &mut self.out);
        }
        let Some(keys) = effective else { return };
        self.view.open(scope, keys, &mut self.out);
        let rows = self.all_holdings().flat_map(|(owner, holdings)| {
            let inside = |row: &&Arc<Row>| row.claim.key.scope == *scope;
            let rows = holdings.rows.values().filter(inside);
            rows.map(move |row| (owner, row.clone()))
        });
        for (owner, row) in rows.collect::<Vec<_>>() {
            self.show(owner, row);
        }
    }

    /// Warns once per owner whose scope has a conflicting key kind.
    fn record_clashes(&mut self, scope: &Label, keys: Option<Keys>, owners: BTreeSet<NodeId>) {
        self.clashes
            .retain(|(name, owner)| name != scope || owners.contains(owner));
        for owner in owners {
            if self.clashes.insert((scope.clone(), owner))
                && let Some(keys) = keys
            {
                let what = format!(
                    "scope {scope:?} has {keys} keys, but {owner} opened it with the other kind; \
                     its entries are hidden"
                );
                self.out.push(Effect::Warn(what.into()));
            }
        }
    }

    /// Releases local rows that lost a conflict to a remote process, and reopens local
    /// scopes that have a conflicting key kind.
    pub(super) fn resolve(&mut self) {
        while let Some(key) = self.contested.pop_first() {
            while let Some(lost) = self.view.lost_conflict(self.me.node, &key) {
                self.release_lost(&key, &lost.row, lost.winner, lost.rule);
            }
        }
        let own_clashes = self.clashes.iter();
        let own_clashes: Vec<_> = own_clashes
            .filter(|(_, owner)| *owner == self.me.node)
            .map(|(scope, _)| scope.clone())
            .collect();
        for scope in own_clashes {
            let Some(keys) = self.view.keys(&scope) else {
                continue;
            };
            let stamp = self.stamp();
            self.commit(Step::ScopeClosed {
                scope: scope.clone(),
            });
            let claim = ScopeClaim { keys, stamp };
            self.commit(Step::ScopeOpened { scope, claim });
        }
    }

    fn release_lost(&mut self, key: &Key, lost: &Row, winner: ProcessId, rule: Rule) {
        let loser = lost.claim.process;
        let cause = Cause::Conflict { winner, rule };
        let row = lost.number;
        self.commit(Step::Removed { row, cause });
        self.out.push(Effect::Emit(RegistryEvent::ConflictLost {
            registry: self.registry.clone(),
            key: key.clone(),
            winner,
            loser,
            rule,
        }));
        if self.config.on_conflict == OnConflict::Exit {
            let detail = format!("{key} is held by {winner}");
            let reason = ExitReason::Shutdown(Some(detail.into()));
            self.out.push(Effect::Exit(loser, reason));
        }
    }

    /// Records that a scope was closed locally.
    pub(super) fn remember_closed(&mut self, scope: &Label) {
        if self.closed.len() >= Self::CLOSED_MAX {
            self.closed.pop_front();
        }
        self.closed.push_back(scope.clone());
    }
}

/// Local requests. They complete immediately, based on this node's state.
impl Replica {
    /// Opens a scope locally.
    pub(super) fn open_scope(&mut self, scope: &Label, keys: Keys) -> RegistryResult<()> {
        self.check_available()?;
        let known = self.view.keys(scope);
        if let Some(known) = known.filter(|known| *known != keys) {
            let scope = scope.clone();
            let keys = known;
            return Err(RegistryError::ScopeExists { scope, keys });
        }
        if !self.own.scopes.contains_key(scope) {
            self.claim_scope(scope, keys)?;
        }
        self.resolve();
        Ok(())
    }

    fn check_scope_limit(&self) -> RegistryResult<()> {
        let limit = self.config.scopes_max;
        if self.own.scopes.len() >= limit {
            return Err(RegistryError::limit_reached("the number of scopes", limit));
        }
        Ok(())
    }

    fn claim_scope(&mut self, scope: &Label, keys: Keys) -> RegistryResult<()> {
        self.check_scope_limit()?;
        self.closed.retain(|closed| closed != scope);
        let stamp = self.stamp();
        let claim = ScopeClaim { keys, stamp };
        let scope = scope.clone();
        self.commit(Step::ScopeOpened { scope, claim });
        Ok(())
    }

    /// Closes a scope locally: removes its local rows on all nodes, and hides its remote
    /// rows.
    pub(super) fn close_scope(&mut self, scope: &Label) -> RegistryResult<usize> {
        self.check_available()?;
        self.keys(scope)?;
        self.finish_arrival();
        let closed = self.view.close(scope, &mut self.out);
        self.remember_closed(scope);
        if self.own.scopes.contains_key(scope) {
            let scope = scope.clone();
            self.commit(Step::ScopeClosed { scope });
        }
        Ok(closed)
    }

    pub(super) fn register(
        &mut self,
        request: Registration,
        admits: Admits<'_>,
    ) -> RegistryResult<Registered> {
        self.evict_departed_holder(&request.key);
        let claim = |keys, holder| NameClaim::classify(&request, keys, || holder);
        if let Err(rejection) = self.check(&request, admits, 0, claim) {
            return Err(self.reject(&request, rejection));
        }
        Ok(self.apply_registration(request))
    }

    /// Registers all rows, or none and returns the first error.
    pub(super) fn register_all(
        &mut self,
        requests: Vec<Registration>,
        admits: Admits<'_>,
    ) -> Result<Vec<Registered>, (usize, RegistryError)> {
        // Peers cannot undo a step, so all rows are checked before the first is committed.
        let mut batch = Batch::default();
        let mut added = 0;
        for (index, row) in requests.iter().enumerate() {
            self.evict_departed_holder(&row.key);
            let claim = |keys, holder| batch.claim(row, keys, || holder);
            match self.check(row, admits, added, claim) {
                Ok(adds) => added += usize::from(adds),
                Err(rejection) => return Err((index, self.reject(row, rejection))),
            }
        }
        let requests = requests.into_iter();
        Ok(requests
            .map(|request| self.apply_registration(request))
            .collect())
    }

    /// Validates a registration and returns whether it adds a row. `claim` classifies its
    /// effect on the name, given the visible holder. `added` is the number of new
    /// registrations so far in its batch.
    fn check(
        &self,
        request: &Registration,
        admits: Admits<'_>,
        added: usize,
        claim: impl FnOnce(Keys, Option<ProcessId>) -> NameClaim,
    ) -> Result<bool, Rejection> {
        self.check_available()?;
        let key = &request.key;
        let keys = self.keys(&key.scope)?;
        self.rules.check_register(request, admits)?;
        let visible = self.view.contenders(key).first();
        match claim(keys, visible.map(|visible| visible.row.claim.process)) {
            NameClaim::New => {}
            NameClaim::Own => return Ok(false),
            NameClaim::Held(holder) => return Err(Rejection::Held(holder)),
            NameClaim::Excluded(holder) => return Err(already_registered(key, holder).into()),
        }
        let limit = self.config.entries_max;
        if self.own.rows.len() + added >= limit {
            let what = "the number of registrations on this node";
            return Err(RegistryError::limit_reached(what, limit).into());
        }
        if !self.own.scopes.contains_key(&key.scope) {
            self.check_scope_limit()?;
        }
        Ok(true)
    }

    /// Returns the error for a rejected registration. If another process holds the name,
    /// also counts it and emits an event.
    fn reject(&mut self, request: &Registration, rejection: Rejection) -> RegistryError {
        match rejection {
            Rejection::Held(holder) => {
                self.rejected_count += 1;
                self.out.push(Effect::Emit(RegistryEvent::NameRefused {
                    registry: self.registry.clone(),
                    key: request.key.clone(),
                    process: request.process,
                    holder,
                }));
                already_registered(&request.key, holder)
            }
            Rejection::Other(error) => error,
        }
    }

    /// Applies a validated registration.
    fn apply_registration(&mut self, request: Registration) -> Registered {
        let key = request.key;
        let keys = self.view.keys(&key.scope).unwrap_or(Keys::Unique);
        if !self.own.scopes.contains_key(&key.scope) {
            // So far only peers have opened the scope, but a row needs a scope of its
            // owner.
            let scope = key.scope.clone();
            let stamp = self.stamp();
            let claim = ScopeClaim { keys, stamp };
            self.commit(Step::ScopeOpened { scope, claim });
        }
        let known = self.view.contenders(&key).first();
        if keys == Keys::Unique
            && let Some(known) = known
        {
            let number = known.row.number;
            self.replace_handle(number, request.handle.clone());
            let same = self.own.rows.get(&number).map(|row| &row.metadata);
            if same != Some(&request.metadata) {
                let row = number;
                let metadata = request.metadata;
                self.commit(Step::Updated { row, metadata });
            }
            let entry = self.own_entry(&key, number);
            return Registered {
                entry,
                fresh: false,
            };
        }
        let stamp = self.stamp();
        let number = self.own.sequence + 1;
        let claim = Claim::new(key.clone(), request.process, request.priority, stamp);
        self.commit(Step::Registered(Arc::new(Row {
            number,
            claim,
            metadata: request.metadata,
            handle: request.handle,
        })));
        let entry = self.own_entry(&key, number);
        Registered { entry, fresh: true }
    }

    /// Replaces the handle of a local row.
    fn replace_handle(&mut self, number: u64, handle: Option<Handle>) {
        let Some(row) = self.own.rows.get_mut(&number) else {
            return;
        };
        Arc::make_mut(row).handle = handle;
        let row = row.clone();
        self.view.replace(self.me.node, row, false, &mut self.out);
    }

    /// Returns the entry of a local row. The row must be in the view, as every row of a
    /// local request is.
    fn own_entry(&self, key: &Key, number: u64) -> RegistryEntry {
        let own = self.view.contenders(key).iter();
        let own = own.filter(|contender| contender.is(self.me.node, number));
        own.filter_map(Contender::entry)
            .next()
            .expect("a local row is visible in the view")
    }

    pub(super) fn unregister(&mut self, removal: &Removal) -> RegistryResult<RegistryEntry> {
        self.check_available()?;
        let key = &removal.key;
        let keys = self.keys(&key.scope)?;
        let rows = self.view.contenders(key);
        let joined = |process| {
            let joins = rows
                .iter()
                .filter(|contender| contender.row.claim.process == process);
            joins.min_by_key(|contender| contender.row.number)
        };
        let held = self
            .rules
            .check_removal(keys, removal, || rows.first(), joined)?;
        let row = held.row.number;
        let entry = self.own_entry(key, row);
        let cause = Cause::Unregistered;
        self.commit(Step::Removed { row, cause });
        Ok(entry)
    }

    /// Removes and returns the registrations of `owner` that match the query.
    pub(super) fn unregister_matching(
        &mut self,
        scope: &Label,
        query: &Query,
        owner: ProcessId,
    ) -> RegistryResult<Vec<RegistryEntry>> {
        self.check_available()?;
        self.keys(scope)?;
        let rows = self.held.get(&owner).into_iter().flatten();
        let rows = rows.filter_map(|number| self.own.rows.get(number));
        let inside = rows.filter(|row| row.claim.key.scope == *scope);
        let entries = inside.map(|row| (row.number, self.own_entry(&row.claim.key, row.number)));
        let mut entries: Vec<_> = entries.filter(|(_, entry)| query.matches(entry)).collect();
        entries.sort_by(|(_, one), (_, other)| {
            (&one.key, one.revision).cmp(&(&other.key, other.revision))
        });
        entries.truncate(query.most().unwrap_or(usize::MAX));
        for (row, _) in &entries {
            let row = *row;
            let cause = Cause::Unregistered;
            self.commit(Step::Removed { row, cause });
        }
        Ok(entries.into_iter().map(|(_, entry)| entry).collect())
    }

    pub(super) fn update(&mut self, update: Update) -> RegistryResult<Updated> {
        self.check_available()?;
        let keys = self.keys(&update.key.scope)?;
        let named = || self.view.contenders(&update.key).first();
        let held = self.rules.check_update(keys, &update, named)?;
        let number = held.row.number;
        let before = held.row.metadata.clone();
        let key = update.key;
        let metadata = apply_update(&key, update.revision, &before)?;
        if metadata != before {
            let row = number;
            self.commit(Step::Updated { row, metadata });
        }
        let entry = self.own_entry(&key, number);
        Ok(Updated { entry, before })
    }

    pub(super) fn process_exited(&mut self, process: ProcessId) {
        if self.ended {
            return;
        }
        let rows = self.held.get(&process).cloned().unwrap_or_default();
        for row in rows {
            let cause = Cause::Exited;
            self.commit(Step::Removed { row, cause });
        }
    }

    /// Removes all local registrations, so that other nodes can register the names, and
    /// rejects new ones. Returns the number removed.
    pub(super) fn hand_over(&mut self) -> RegistryResult<usize> {
        self.check_available()?;
        self.drained = true;
        let rows: Vec<_> = self.own.rows.keys().copied().collect();
        for row in &rows {
            let row = *row;
            let cause = Cause::NodeGone;
            self.commit(Step::Removed { row, cause });
        }
        Ok(rows.len())
    }

    pub(super) fn write_meta(
        &mut self,
        field: Label,
        value: Option<Value>,
    ) -> RegistryResult<Option<Value>> {
        self.check_available()?;
        let limit = self.config.meta_max;
        let before = self.meta.get(&field).cloned();
        if !self.meta.was_written(&field) {
            // A put may be on its way, so even this deletion needs a tombstone. They are permanent,
            // and must leave room for values.
            if value.is_none() && self.meta.len() >= limit / 2 {
                return Ok(None);
            }
            if self.meta.len() >= limit {
                let what = "the number of registry-wide values";
                return Err(RegistryError::limit_reached(what, limit));
            }
        }
        self.clock = self.clock.max(self.meta.clock());
        self.write_field(field, value);
        Ok(before)
    }

    /// Writes or deletes a registry-wide field, and queues it for replication.
    pub(super) fn write_field(&mut self, field: Label, value: Option<Value>) {
        let written = Written {
            stamp: self.stamp(),
            origin: self.me,
            value,
        };
        self.meta_unsent.insert(field.clone());
        self.meta.merge(field, written);
    }

    fn check_available(&self) -> RegistryResult<()> {
        let why = match (self.ended, self.drained) {
            (false, false) => return Ok(()),
            (true, _) => "the replica has ended",
            (false, true) => "this node has been drained",
        };
        Err(RegistryError::unavailable(why))
    }

    fn keys(&self, scope: &Label) -> RegistryResult<Keys> {
        self.view.keys(scope).ok_or_else(|| unknown_scope(scope))
    }
}

/// Bulk work runs incrementally, so that local callers can run in between: joins,
/// departures, and preparing snapshots for peers.
impl Replica {
    /// Returns `true` if bulk work is in progress.
    pub(super) fn has_bulk_work(&self) -> bool {
        !self.arrivals.is_empty() || !self.departures.is_empty() || !self.splitters.is_empty()
    }

    /// Queues a node's complete snapshot to be applied.
    pub(super) fn arrive(&mut self, arrival: Arrival) {
        if let Some(peer) = self.peers.get_mut(&arrival.node) {
            let scopes = peer
                .holdings
                .as_ref()
                .map(|holdings| holdings.scopes.clone());
            peer.arriving = Some(scopes.unwrap_or_default());
            self.arrivals.push_back(arrival);
        }
    }

    /// Continues the bulk work for up to `most` rows. Returns the number processed.
    pub(super) fn advance_bulk_work(&mut self, most: usize) -> usize {
        let mut left = most;
        // The view identifies a row by its node and number, which a returning node uses again. Its
        // old rows must therefore be gone before its snapshot is applied.
        while left > 0
            && let Some(departure) = self.departures.pop_front()
        {
            left -= self.continue_departure(departure, left);
        }
        while left > 0
            && let Some(arrival) = self.arrivals.pop_front()
        {
            left -= self.continue_arrival(arrival, left);
        }
        while left > 0
            && let Some(splitter) = self.splitters.pop_front()
        {
            left -= self.continue_split(splitter, left);
        }
        most - left
    }

    /// Applies the rest of a snapshot at once, before a change that concerns many
    /// registrations.
    pub(super) fn finish_arrival(&mut self) {
        if let Some(arrival) = self.arrivals.pop_front_if(|arrival| arrival.started) {
            self.continue_arrival(arrival, usize::MAX);
        }
    }

    /// Drops the pending snapshots of a departed node.
    pub(super) fn stop_arrival(&mut self, node: NodeId) {
        // A departure removes only the rows in the holdings, so those that a started snapshot has
        // added to the view must get there first.
        let front = self.arrivals.front();
        if front.is_some_and(|arrival| arrival.started && arrival.node == node) {
            self.finish_arrival();
        }
        self.arrivals.retain(|arrival| arrival.node != node);
    }

    /// Completes all bulk work.
    pub(super) fn finish_bulk_work(&mut self) {
        while self.has_bulk_work() {
            self.advance_bulk_work(usize::MAX);
        }
        self.resolve();
    }

    fn continue_arrival(&mut self, mut arrival: Arrival, most: usize) -> usize {
        let node = arrival.node;
        let Some(member) = self.peers.get(&node).map(|peer| peer.member) else {
            return 0;
        };
        if !arrival.started {
            self.begin_arrival(&mut arrival);
        }
        let mut taken = 0;
        while taken < most {
            taken += 1;
            match arrival.records.next() {
                Some(Record::Row(row)) if row.is_of(member) && row.number > arrival.last => {
                    self.apply_row(&mut arrival, row);
                }
                Some(Record::Row(_) | Record::Scope { .. }) => {}
                None => {
                    self.complete_arrival(arrival, member);
                    return taken;
                }
            }
        }
        self.arrivals.push_front(arrival);
        taken
    }

    /// Starts applying a snapshot. Its scopes become visible immediately, as if they had
    /// been opened empty.
    fn begin_arrival(&mut self, arrival: &mut Arrival) {
        arrival.started = true;
        while let Some(Record::Scope { scope, claim }) = arrival.next_scope() {
            arrival.snapshot.scopes.insert(scope, claim);
        }
        let mut scopes: Vec<_> = arrival.snapshot.scopes.keys().cloned().collect();
        if let Some(peer) = self.peers.get_mut(&arrival.node) {
            peer.arriving = Some(arrival.snapshot.scopes.clone());
            if let Some(before) = &peer.holdings {
                scopes.extend(before.scopes.keys().cloned());
            }
        }
        for scope in &scopes {
            self.recompute_scope(scope);
        }
        let since = self.view.revision();
        self.out.push(Effect::Arriving(arrival.node, since));
    }

    fn apply_row(&mut self, arrival: &mut Arrival, row: Arc<Row>) {
        let node = arrival.node;
        let number = row.number;
        self.clock = self.clock.max(row.claim.stamp.clock);
        let known = self.peers.get(&node).and_then(|peer| {
            let before = &peer.holdings.as_ref()?.rows;
            let skipped = before.range((Excluded(arrival.last), Excluded(number)));
            arrival.removed.extend(skipped.map(|(_, row)| row.clone()));
            before.get(&number)
        });
        arrival.last = number;
        arrival.snapshot.rows.insert(number, row.clone());
        match known {
            Some(known) if known.metadata == row.metadata => {}
            Some(_) => arrival.deferred.push(Applied::Replaced(row)),
            // Readers cannot see this row yet, so it must not displace the visible holder. The
            // snapshot may also remove that holder, in which case there is no conflict.
            None if self.is_held(&row.claim.key) => arrival.deferred.push(Applied::Added(row)),
            None => self.show(node, row),
        }
    }

    /// Returns `true` if a unique name has a holder in the view.
    fn is_held(&self, key: &Key) -> bool {
        self.view.keys(&key.scope) == Some(Keys::Unique) && !self.view.contenders(key).is_empty()
    }

    /// Makes a fully applied snapshot visible.
    fn complete_arrival(&mut self, mut arrival: Arrival, member: Member) {
        let node = arrival.node;
        let Some(peer) = self.peers.get_mut(&node) else {
            return;
        };
        let entries = arrival.snapshot.rows.len() as u64;
        peer.arriving = None;
        peer.snapshots += 1;
        let before = peer.holdings.replace(arrival.snapshot);
        if let Some(before) = &before {
            let behind = before.rows.range((Excluded(arrival.last), Unbounded));
            arrival.removed.extend(behind.map(|(_, row)| row.clone()));
        }
        self.out.push(Effect::Arrived);
        for row in arrival.removed {
            self.apply_to_view(node, Applied::Removed(row, Cause::Unregistered));
        }
        for applied in arrival.deferred {
            self.apply_to_view(node, applied);
        }
        self.emit_synced(member, entries);
        // Schedule a check for missing steps.
        self.ready.insert(node);
    }

    pub(super) fn emit_synced(&mut self, member: Member, entries: u64) {
        self.out.push(Effect::Emit(RegistryEvent::PeerSynced {
            registry: self.registry.clone(),
            peer: member.node,
            peer_incarnation: member.incarnation,
            entries,
        }));
    }

    /// Removes the registrations of a departed node.
    pub(super) fn depart(&mut self, member: Member, holdings: Holdings) {
        let departure = Departure {
            member,
            entries: holdings.rows.len() as u64,
            rows: holdings.rows.into_values(),
            scopes: holdings.scopes.into_keys().collect(),
        };
        if departure.rows.len() > self.config.apply_batch_max {
            self.departures.push_back(departure);
        } else {
            self.continue_departure(departure, usize::MAX);
        }
    }

    fn continue_departure(&mut self, mut departure: Departure, most: usize) -> usize {
        let node = departure.member.node;
        let mut processed = 0;
        while processed < most
            && let Some(row) = departure.rows.next()
        {
            processed += 1;
            self.hide(node, &row, Cause::NodeGone);
        }
        if departure.rows.len() > 0 {
            self.departures.push_front(departure);
            return processed;
        }
        for scope in &departure.scopes {
            self.recompute_scope(scope);
        }
        self.out.push(Effect::Emit(RegistryEvent::PeerDropped {
            registry: self.registry.clone(),
            peer: node,
            peer_incarnation: departure.member.incarnation,
            entries: departure.entries,
        }));
        processed
    }

    /// Returns `true` if the node's rows are still being removed.
    pub(super) fn is_departing(&self, node: NodeId) -> bool {
        self.departures
            .iter()
            .any(|departure| departure.member.node == node)
    }

    /// Removes a departed holder of `key` ahead of the incremental removal, so that a new
    /// registration need not wait for it.
    pub(super) fn evict_departed_holder(&mut self, key: &Key) {
        if self.departures.is_empty() {
            return;
        }
        let holders = self.view.contenders(key).iter();
        let departed = holders.filter(|holder| self.is_departing(holder.owner));
        let departed: Vec<_> = departed
            .map(|holder| (holder.owner, holder.row.clone()))
            .collect();
        for (owner, row) in departed {
            self.hide(owner, &row, Cause::NodeGone);
        }
    }
}
