//! Routing of changes to the queues that they may match.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use super::filter::Filter;
use super::queue::Queue;
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::data::RegistryChange;

/// Queues by the name or prefix of their filters, with one entry per filter.
type QueuesByName = BTreeMap<Label, Vec<Arc<Queue>>>;

/// The routes of one scope.
#[derive(Default)]
struct ScopeRoutes {
    /// Filters with an exact name, by that name.
    named: QueuesByName,
    /// All other filters, by name prefix.
    prefixes: QueuesByName,
}

/// The routes of all filters of a registry.
#[derive(Default)]
pub(super) struct Routes {
    scopes: BTreeMap<Label, ScopeRoutes>,
    /// Subscriptions tied to the lifetime of a process.
    tied: BTreeMap<ProcessId, Vec<Arc<Queue>>>,
}

impl Routes {
    /// Routes changes that match a filter to a queue.
    pub(super) fn connect(&mut self, filter: &Filter, queue: &Arc<Queue>) {
        let scope = self.scopes.entry(filter.scope.clone()).or_default();
        let (queues, text) = scope.route_of(filter);
        queues.entry(text).or_default().push(queue.clone());
    }

    /// Undoes one [`connect`](Self::connect). Returns `true` if the route existed.
    pub(super) fn disconnect(&mut self, filter: &Filter, queue: &Queue) -> bool {
        let Some(scope) = self.scopes.get_mut(&filter.scope) else {
            return false;
        };
        let (queues, text) = scope.route_of(filter);
        let removed = queues
            .get_mut(&text)
            .is_some_and(|queues| remove_one(queues, queue));
        if queues.get(&text).is_some_and(Vec::is_empty) {
            queues.remove(&text);
        }
        if scope.named.is_empty() && scope.prefixes.is_empty() {
            self.scopes.remove(&filter.scope);
        }
        removed
    }

    /// Returns the queues that the changes may match, deduplicated and oldest first.
    pub(super) fn candidates(&self, changes: &[RegistryChange]) -> Vec<&Queue> {
        let mut queues = Vec::new();
        for change in changes {
            let key = &change.entry().key;
            if let Some(scope) = self.scopes.get(&key.scope) {
                let named = scope.named.get(&key.name).into_iter();
                let found = named.chain(prefixes_of(&scope.prefixes, &key.name));
                queues.extend(found.flatten().map(AsRef::as_ref));
            }
        }
        queues.sort_by_key(|queue: &&Queue| queue.id);
        queues.dedup_by_key(|queue| queue.id);
        queues
    }

    /// Ties a queue to a process.
    pub(super) fn tie(&mut self, process: ProcessId, queue: &Arc<Queue>) {
        self.tied.entry(process).or_default().push(queue.clone());
    }

    /// Undoes [`tie`](Self::tie).
    pub(super) fn untie(&mut self, process: ProcessId, queue: &Queue) {
        if let Some(tied) = self.tied.get_mut(&process) {
            tied.retain(|other| other.id != queue.id);
            if tied.is_empty() {
                self.tied.remove(&process);
            }
        }
    }

    /// Returns `true` if any queue is tied to the process.
    pub(super) fn has_tied(&self, process: ProcessId) -> bool {
        self.tied.contains_key(&process)
    }

    /// Unties and returns the queues tied to a process.
    pub(super) fn take_tied(&mut self, process: ProcessId) -> Vec<Arc<Queue>> {
        self.tied.remove(&process).unwrap_or_default()
    }
}

impl ScopeRoutes {
    /// Returns the map and the key under which a filter is routed.
    fn route_of(&mut self, filter: &Filter) -> (&mut QueuesByName, Label) {
        match (filter.query.exact_name(), filter.query.name_prefix()) {
            (Some(name), _) => (&mut self.named, name.clone()),
            (None, Some(prefix)) => (&mut self.prefixes, prefix.clone()),
            (None, None) => (&mut self.prefixes, Label::from("")),
        }
    }
}

/// Returns the values whose keys are prefixes of `name`, longest first.
///
/// The greatest key not above the name is either such a prefix, or bounds the remaining
/// matches by its common prefix with the name. Few other keys are therefore visited,
/// regardless of the map's size.
fn prefixes_of<'a, T>(texts: &'a BTreeMap<Label, T>, name: &str) -> impl Iterator<Item = &'a T> {
    let mut rest = Some(name);
    std::iter::from_fn(move || {
        while let Some(upto) = rest {
            let (text, found) = texts
                .range::<str, _>((Unbounded, Included(upto)))
                .next_back()?;
            let shared = common_prefix(text, upto);
            if shared.len() == text.len() {
                let mut shorter = shared.chars();
                rest = shorter.next_back().map(|_| shorter.as_str());
                return Some(found);
            }
            rest = Some(shared);
        }
        None
    })
}

/// Returns the longest common prefix of two strings.
fn common_prefix<'a>(one: &str, other: &'a str) -> &'a str {
    let pairs = one.chars().zip(other.chars());
    let same = pairs.take_while(|(one, other)| one == other);
    &other[..same.map(|(char, _)| char.len_utf8()).sum()]
}

fn remove_one(queues: &mut Vec<Arc<Queue>>, queue: &Queue) -> bool {
    let position = queues.iter().position(|other| other.id == queue.id);
    if let Some(position) = position {
        queues.remove(position);
    }
    position.is_some()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn all_prefixes_of_a_name_are_found(
            texts in proptest::collection::btree_set("[aé/\0]{0,6}", 0..40),
            name in "[aé/\0]{0,8}",
        ) {
            let texts: BTreeMap<Label, String> =
                texts.into_iter().map(|text| (Label::from(&*text), text)).collect();
            let found: Vec<&String> = prefixes_of(&texts, &name).collect();
            let all = texts.values().rev();
            let expected: Vec<&String> = all.filter(|text| name.starts_with(&***text)).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
