//! The state of one owner at a given sequence number.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::row::{Record, Row, ScopeClaim, Step};
use crate::label::Label;
use crate::registry::data::Cause;

/// The scopes and rows of one owner after its step number `sequence`.
#[derive(Debug, Clone, Default)]
pub(super) struct Holdings {
    pub(super) sequence: u64,
    pub(super) scopes: BTreeMap<Label, ScopeClaim>,
    pub(super) rows: BTreeMap<u64, Arc<Row>>,
}

/// The effect of a step on the holdings.
#[derive(Debug)]
pub(super) enum Applied {
    /// A scope was opened, or its claim changed.
    ScopeOpened(Label),
    /// A scope was closed, and these rows were removed.
    ScopeClosed(Label, Vec<Arc<Row>>),
    /// A row was added.
    Added(Arc<Row>),
    /// A row was replaced.
    Replaced(Arc<Row>),
    /// A row was removed.
    Removed(Arc<Row>, Cause),
    /// The step referred to an unknown row.
    Nothing,
}

impl Holdings {
    /// Applies the next step.
    pub(super) fn apply(&mut self, step: &Step) -> Applied {
        self.sequence += 1;
        match step {
            Step::ScopeOpened { scope, claim } => {
                self.scopes.insert(scope.clone(), *claim);
                Applied::ScopeOpened(scope.clone())
            }
            Step::ScopeClosed { scope } => {
                self.scopes.remove(scope);
                let inside = |row: &Arc<Row>| row.claim.key.scope == *scope;
                let gone = self.rows.values().filter(|row| inside(row));
                let gone: Vec<_> = gone.cloned().collect();
                self.rows.retain(|_, row| !inside(row));
                Applied::ScopeClosed(scope.clone(), gone)
            }
            Step::Registered(row) => {
                self.rows.insert(row.number, row.clone());
                Applied::Added(row.clone())
            }
            Step::Updated { row, metadata } => {
                let Some(row) = self.rows.get_mut(row) else {
                    return Applied::Nothing;
                };
                Arc::make_mut(row).metadata = metadata.clone();
                Applied::Replaced(row.clone())
            }
            Step::Removed { row, cause } => match self.rows.remove(row) {
                Some(row) => Applied::Removed(row, cause.clone()),
                None => Applied::Nothing,
            },
        }
    }

    /// Returns all records, including handles: scopes first, then rows in ascending order.
    pub(super) fn records(&self) -> impl Iterator<Item = Record> {
        let scopes = self.scopes.iter().map(|(scope, claim)| Record::Scope {
            scope: scope.clone(),
            claim: *claim,
        });
        scopes.chain(self.rows.values().cloned().map(Record::Row))
    }

    /// Builds holdings from the records of a snapshot.
    pub(super) fn from_records(sequence: u64, records: impl IntoIterator<Item = Record>) -> Self {
        let mut holdings = Self {
            sequence,
            ..Self::default()
        };
        for record in records {
            match record {
                Record::Scope { scope, claim } => {
                    holdings.scopes.insert(scope, claim);
                }
                Record::Row(row) => {
                    holdings.rows.insert(row.number, row);
                }
            }
        }
        holdings
    }
}
