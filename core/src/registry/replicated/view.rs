//! The readers' view on this node: the winning claim of each unique name, and all members
//! of each group.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::conflict::{Decision, Rank, RankedClaim, Resolver, decide};
use super::effect::Effect;
use super::row::Row;
use crate::event::RegistryEvent;
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::backend::Revisions;
use crate::registry::data::{
    Cause, EntryParts, Key, Keys, Metadata, RegistryChange, RegistryEntry, Rule,
};
use crate::registry::tables::Held;
use crate::runtime::NodeId;

/// A row that has lost a unique name to another process.
pub(super) struct LostConflict {
    pub(super) row: Arc<Row>,
    pub(super) winner: ProcessId,
    pub(super) rule: Rule,
}

/// One row that claims a name.
#[derive(Debug, Clone)]
pub(super) struct Contender {
    pub(super) owner: NodeId,
    pub(super) row: Arc<Row>,
    /// Computed lazily, once there is a second contender.
    rank: Option<Rank>,
    /// The revision visible to readers, or `None` if the row is hidden.
    revision: Option<u64>,
}

impl Contender {
    /// Returns the entry if it is visible to readers.
    pub(super) fn entry(&self) -> Option<RegistryEntry> {
        let claim = &self.row.claim;
        Some(RegistryEntry::from(EntryParts {
            key: claim.key.clone(),
            process: claim.process,
            metadata: self.row.metadata.clone(),
            revision: self.revision?,
            priority: claim.priority,
            handle: self.row.handle.clone(),
        }))
    }

    fn ranked_claim(&self) -> RankedClaim<'_> {
        RankedClaim {
            claim: &self.row.claim,
            rank: self.rank.unwrap_or(Rank::LOWEST),
        }
    }

    pub(super) fn is(&self, owner: NodeId, number: u64) -> bool {
        self.owner == owner && self.row.number == number
    }
}

impl Held for &Contender {
    fn holder(&self) -> ProcessId {
        self.row.claim.process
    }

    fn metadata(&self) -> &Metadata {
        &self.row.metadata
    }
}

/// The view of one scope.
#[derive(Debug)]
pub(super) struct ScopeView {
    pub(super) keys: Keys,
    /// Contenders by name. Each list is non-empty; in a unique scope the winner is first.
    pub(super) names: BTreeMap<Label, Vec<Contender>>,
}

type Scopes = BTreeMap<Label, ScopeView>;

/// The view of all visible scopes.
#[derive(Debug)]
pub(super) struct View {
    registry: Label,
    resolver: Option<Resolver>,
    scopes: Scopes,
    revision: u64,
    visible: usize,
    /// Number of entries that became visible, and number removed.
    pub(super) registered: u64,
    pub(super) removed: u64,
}

impl View {
    pub(super) const fn new(registry: Label, resolver: Option<Resolver>) -> Self {
        Self {
            registry,
            resolver,
            scopes: BTreeMap::new(),
            revision: 0,
            visible: 0,
            registered: 0,
            removed: 0,
        }
    }

    /// Returns the highest revision assigned so far.
    pub(super) const fn revision(&self) -> u64 {
        self.revision
    }

    /// Continues the revision numbering of the previous backend.
    pub(super) fn renumber(&mut self, revisions: &Revisions) {
        let contenders = self
            .scopes
            .values_mut()
            .flat_map(|scope| scope.names.values_mut().flatten());
        for revision in contenders.filter_map(|contender| contender.revision.as_mut()) {
            *revision = revisions.entries[&*revision].revision;
        }
        self.revision = revisions.last;
    }

    pub(super) const fn scopes(&self) -> &Scopes {
        &self.scopes
    }

    pub(super) fn keys(&self, scope: &str) -> Option<Keys> {
        self.scopes.get(scope).map(|scope| scope.keys)
    }

    /// Returns the number of visible entries.
    pub(super) const fn visible_count(&self) -> usize {
        self.visible
    }

    /// Returns all rows that claim a name. In a unique scope the winner is first.
    pub(super) fn contenders(&self, key: &Key) -> &[Contender] {
        let scope = self.scopes.get(&key.scope);
        let found = scope.and_then(|scope| scope.names.get(&key.name));
        found.map_or(&[], Vec::as_slice)
    }

    pub(super) fn open(&mut self, scope: &Label, keys: Keys, out: &mut Vec<Effect>) {
        let names = BTreeMap::new();
        self.scopes.insert(scope.clone(), ScopeView { keys, names });
        out.push(Effect::OpenScope(scope.clone(), keys));
    }

    /// Removes a scope's entries, then the scope. Returns the number of removed entries.
    pub(super) fn close(&mut self, scope: &Label, out: &mut Vec<Effect>) -> usize {
        let Some(view) = self.scopes.remove(scope) else {
            return 0;
        };
        let all = view.names.into_values().flatten();
        let entries: Vec<_> = all.filter_map(|contender| contender.entry()).collect();
        self.visible -= entries.len();
        self.removed += entries.len() as u64;
        let count = entries.len();
        for entry in entries {
            let cause = Cause::ScopeClosed;
            out.push(Effect::Change(RegistryChange::Unregistered {
                entry,
                cause,
            }));
        }
        out.push(Effect::CloseScope(scope.clone()));
        count
    }

    /// Adds a row. Has no effect if its scope is not visible.
    pub(super) fn add(&mut self, owner: NodeId, row: Arc<Row>, out: &mut Vec<Effect>) {
        let key = row.claim.key.clone();
        let Some(scope) = self.scopes.get_mut(&key.scope) else {
            return;
        };
        let keys = scope.keys;
        let contenders = scope.names.entry(key.name.clone()).or_default();
        contenders.push(Contender {
            owner,
            row,
            rank: None,
            revision: None,
        });
        let last = contenders.len() - 1;
        if keys == Keys::Duplicate || last == 0 {
            self.show(&key, last, out);
        } else {
            self.contend(&key, out);
        }
    }

    /// Replaces the row with the same number. With `notify`, its entry gets a new revision, and
    /// subscribers receive an update.
    pub(super) fn replace(
        &mut self,
        owner: NodeId,
        row: Arc<Row>,
        notify: bool,
        out: &mut Vec<Effect>,
    ) {
        let number = row.number;
        let key = row.claim.key.clone();
        let revision = self.revision + 1;
        let Some(contender) = self.find(&key, owner, number) else {
            return;
        };
        let old = contender.entry();
        let before = std::mem::replace(&mut contender.row, row);
        let Some(old) = old else { return };
        if notify {
            contender.revision = Some(revision);
        }
        let entry = contender.entry();
        if notify {
            self.revision = revision;
        }
        let Some(entry) = entry else { return };
        out.push(if notify {
            let before = before.metadata.clone();
            Effect::Change(RegistryChange::Updated { entry, before })
        } else {
            Effect::Refresh { entry, before: old }
        });
    }

    /// Removes a row. In a unique scope, the next contender becomes visible.
    pub(super) fn remove(&mut self, owner: NodeId, row: &Row, cause: Cause, out: &mut Vec<Effect>) {
        let key = &row.claim.key;
        let Some(scope) = self.scopes.get_mut(&key.scope) else {
            return;
        };
        let keys = scope.keys;
        let Some(contenders) = scope.names.get_mut(&key.name) else {
            return;
        };
        let has_row = |contender: &Contender| contender.is(owner, row.number);
        let Some(index) = contenders.iter().position(has_row) else {
            return;
        };
        let removed = contenders.remove(index);
        if contenders.is_empty() {
            scope.names.remove(&key.name);
        }
        if let Some(entry) = removed.entry() {
            self.visible -= 1;
            self.removed += 1;
            out.push(Effect::Change(RegistryChange::Unregistered {
                entry,
                cause,
            }));
            if keys == Keys::Unique {
                self.show(key, 0, out);
            }
        }
    }

    /// Returns the conflict in which a row of `owner` has lost a unique name, if any.
    pub(super) fn lost_conflict(&self, owner: NodeId, key: &Key) -> Option<LostConflict> {
        let contenders = self.contenders(key);
        let (best, others) = contenders.split_first()?;
        let lost = others.iter().find(|contender| contender.owner == owner)?;
        Some(LostConflict {
            row: lost.row.clone(),
            winner: best.row.claim.process,
            rule: decide(best.ranked_claim(), lost.ranked_claim()).rule,
        })
    }

    /// Ranks all rows of a unique name and makes the winner visible.
    fn contend(&mut self, key: &Key, out: &mut Vec<Effect>) {
        let Some(contenders) = contenders_mut(&mut self.scopes, key) else {
            return;
        };
        let is_unranked = |contender: &&mut Contender| contender.rank.is_none();
        for contender in contenders.iter_mut().filter(is_unranked) {
            match Rank::compute(&contender.row.claim, self.resolver.as_ref()) {
                Ok(rank) => contender.rank = Some(rank),
                Err(what) => {
                    contender.rank = Some(Rank::LOWEST);
                    out.push(Effect::Emit(RegistryEvent::ResolverFailed {
                        registry: self.registry.clone(),
                        key: key.clone(),
                        what,
                    }));
                }
            }
        }
        contenders.sort_by(|one, other| compare(one, other).order);
        let is_visible = |contender: &Contender| contender.revision.is_some();
        let Some(visible_index) = contenders.iter().position(is_visible) else {
            return;
        };
        if visible_index == 0 {
            return;
        }
        let winner = contenders[0].row.claim.process;
        let rule = compare(&contenders[0], &contenders[visible_index]).rule;
        let hidden = contenders[visible_index].entry();
        contenders[visible_index].revision = None;
        self.visible -= 1;
        self.removed += 1;
        out.extend(hidden.map(|entry| {
            let cause = Cause::Conflict { winner, rule };
            Effect::Change(RegistryChange::Unregistered { entry, cause })
        }));
        self.show(key, 0, out);
    }

    /// Makes the contender at `index` visible, if there is one.
    fn show(&mut self, key: &Key, index: usize, out: &mut Vec<Effect>) {
        let contenders = contenders_mut(&mut self.scopes, key);
        let Some(contender) = contenders.and_then(|contenders| contenders.get_mut(index)) else {
            return;
        };
        self.revision += 1;
        self.visible += 1;
        self.registered += 1;
        contender.revision = Some(self.revision);
        let entry = contender.entry();
        out.extend(entry.map(|entry| Effect::Change(RegistryChange::Registered(entry))));
    }

    fn find(&mut self, key: &Key, owner: NodeId, number: u64) -> Option<&mut Contender> {
        let contenders = contenders_mut(&mut self.scopes, key)?;
        contenders
            .iter_mut()
            .find(|contender| contender.is(owner, number))
    }
}

fn contenders_mut<'a>(scopes: &'a mut Scopes, key: &Key) -> Option<&'a mut Vec<Contender>> {
    scopes.get_mut(&key.scope)?.names.get_mut(&key.name)
}

fn compare(one: &Contender, other: &Contender) -> Decision {
    let Decision { order, rule } = decide(one.ranked_claim(), other.ranked_claim());
    // A process can hold a name twice only on a node that has not yet received the removal
    // of the first row.
    let order = order.then(one.row.number.cmp(&other.row.number));
    Decision { order, rule }
}
