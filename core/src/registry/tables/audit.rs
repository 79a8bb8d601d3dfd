//! Consistency checks of a table's redundant data.

use std::collections::BTreeSet;

use super::indexes::terms;
use super::size::Size;
use super::table::{Scope, Table};
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::data::{Key, Keys, RegistryEntry};

impl Table {
    /// Checks cheaply that the counters agree. The error describes the mismatch.
    pub(crate) fn check_counts(&self) -> Result<(), Label> {
        let scopes = self.scopes.values();
        let names: usize = scopes.clone().map(|scope| scope.names).sum();
        let entries: usize = scopes.map(|scope| scope.rows.len()).sum();
        let held = self.by_holder.len();
        if held == entries && self.size.names == names && self.size.rows == entries {
            return Ok(());
        }
        Err(format!(
            "{names} names in order, {entries} registrations in scopes and {held} by holder, \
             sizes of {} and {}",
            self.size.names, self.size.rows
        )
        .into())
    }

    /// Returns a description of every inconsistency. `lives` returns whether a process may
    /// still hold registrations.
    pub(crate) fn audit(&self, lives: &dyn Fn(ProcessId) -> bool) -> Vec<Label> {
        let mut problems: Vec<Label> = self.check_counts().err().into_iter().collect();
        let mut forward = BTreeSet::new();
        let mut size = Size::default();
        for scope in self.scopes.values() {
            self.audit_scope(scope, &mut problems);
            let mut names = BTreeSet::new();
            for entry in scope.rows.iter() {
                size.add_row(scope.keys, &entry.metadata);
                if names.insert(&entry.key.name) {
                    size.add_name(&entry.key);
                }
                forward.insert(id(entry));
            }
            if names.len() != scope.names {
                let label = &scope.label;
                let actual = names.len();
                let counted = scope.names;
                problems.push(format!("scope {label:?} has {actual} names, not {counted}").into());
            }
        }
        if size != self.size {
            problems.push(format!("sizes {:?} where {size:?} is stored", self.size).into());
        }
        let reverse: BTreeSet<Id<'_>> = self.by_holder.iter().map(id).collect();
        for held in forward.symmetric_difference(&reverse) {
            problems.push(format!("{held:?} is stored on one side only").into());
        }
        let processes: BTreeSet<ProcessId> =
            reverse.iter().map(|(_, process, _)| *process).collect();
        if processes.len() != self.by_holder.processes() {
            let counted = self.by_holder.processes();
            problems.push(format!("{counted} processes, not {}", processes.len()).into());
        }
        for process in processes.into_iter().filter(|process| !lives(*process)) {
            problems.push(format!("{process} has ended and holds a name").into());
        }
        problems
    }

    fn audit_scope(&self, scope: &Scope, problems: &mut Vec<Label>) {
        let label = &scope.label;
        let mut rows = scope.rows.iter().peekable();
        while let Some(first) = rows.peek() {
            let name = first.key.name.clone();
            let same = |entry: &&RegistryEntry| entry.key.name == name;
            let held: Vec<&RegistryEntry> = std::iter::from_fn(|| rows.next_if(same)).collect();
            let probe = self.names.map().probe(label, &name);
            let seen = self.names.entries(probe);
            let holder = match scope.keys {
                Keys::Unique => held.first().map(|entry| entry.process),
                Keys::Duplicate => None,
            };
            if !held.into_iter().eq(&seen) || self.names.map().first(probe) != Some(holder) {
                problems.push(format!("{label}:{name}: readers see {seen:?}").into());
            }
        }
        let mut scan = BTreeSet::new();
        for entry in scope.rows.iter() {
            for field in scope.index.fields() {
                let terms = terms(entry.metadata.get(field));
                scan.extend(terms.map(|term| (field, term, id(entry))));
            }
        }
        let index = scope.index.iter();
        let index = index.flat_map(|(field, value, rows)| {
            let rows = rows.iter();
            rows.map(move |entry| (field, value, id(entry)))
        });
        let index: BTreeSet<_> = index.collect();
        for (field, value, entry) in scan.symmetric_difference(&index) {
            let what = format!("{label:?}: {field}={value} of {entry:?}: index and scan differ");
            problems.push(what.into());
        }
        if index.len() != scope.index.postings() {
            let actual = index.len();
            let counted = scope.index.postings();
            problems.push(format!("index of {label:?} has {actual} pairs, not {counted}").into());
        }
    }
}

/// The unique identity of a registration.
type Id<'a> = (&'a Key, ProcessId, u64);

fn id(entry: &RegistryEntry) -> Id<'_> {
    (&entry.key, entry.process, entry.revision)
}
