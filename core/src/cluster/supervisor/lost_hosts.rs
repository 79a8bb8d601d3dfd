//! The incident for a host whose lease has ended while it had children. Performs no I/O.
//!
//! Mailboxes are in memory, so no node knows which messages the children had accepted, and their
//! senders may have crashed too. Every node that sees the lease end therefore reports all of them,
//! in one incident. A host that stops gracefully has released its children before.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;

use super::record::StoredRecord;
use crate::label::Label;
use crate::runtime::NodeId;
use crate::store::LeaseId;
use crate::types::Key;

/// The children of one type.
#[derive(Debug)]
struct Group {
    count: usize,
    example: Label,
}

#[derive(Debug)]
pub(super) struct LostHost {
    pub(super) lease: LeaseId,
    /// `None` if its key was gone before this node read the store.
    node: Option<NodeId>,
    children: BTreeMap<Label, Group>,
}

impl LostHost {
    /// Groups children by their owners, which must all be lost.
    pub(super) fn of<'a>(
        children: impl Iterator<Item = (&'a Key, &'a StoredRecord)>,
        node_of: impl Fn(LeaseId) -> Option<NodeId>,
    ) -> Vec<Self> {
        let mut hosts = BTreeMap::new();
        for (key, stored) in children {
            let Some(lease) = stored.record.owner else {
                continue;
            };
            let host = hosts.entry(lease).or_insert_with(|| Self {
                lease,
                node: node_of(lease),
                children: BTreeMap::new(),
            });
            let first = || Group {
                count: 0,
                example: key.name.clone(),
            };
            let group = host.children.entry(key.scope.clone()).or_insert_with(first);
            group.count += 1;
        }
        hosts.into_values().collect()
    }
}

impl fmt::Display for LostHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node {
            Some(node) => write!(f, "{node}")?,
            None => f.write_str("a node")?,
        }
        f.write_str(
            " has crashed or lost its lease without a handover, so its actors and children may have \
             lost messages that they had accepted or sent",
        )?;
        let mut separator = ':';
        for (child_type, Group { count, example }) in &self.children {
            write!(
                f,
                "{separator} {count} of the type `{child_type}`, such as {example:?}"
            )?;
            separator = ';';
        }
        Ok(())
    }
}

impl Error for LostHost {}
