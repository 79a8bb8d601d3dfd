//! The access rules shared by all backends. Each rule is evaluated under the same lock as
//! the change that it guards.

use std::collections::BTreeMap;

use super::table::Table;
use crate::process::ProcessId;
use crate::registry::backend::Host;
use crate::registry::data::{
    Caller, Key, Keys, Metadata, Registration, RegistryEntry, RegistryError, Removal, Update,
};
use crate::runtime::{Incarnation, NodeId};

/// A predicate that returns whether a local process may be registered.
pub(crate) type Admits<'a> = &'a dyn Fn(ProcessId) -> bool;

/// A registration as a backend stores it.
pub(crate) trait Held {
    /// Returns the holder.
    fn holder(&self) -> ProcessId;
    /// Returns the metadata.
    fn metadata(&self) -> &Metadata;
}

impl Held for RegistryEntry {
    fn holder(&self) -> ProcessId {
        self.process
    }

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }
}

/// The rules of a backend on its node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rules {
    owner_only: bool,
    node: NodeId,
    incarnation: Incarnation,
}

impl Rules {
    /// Creates the rules for a host's processes. In owner-only mode, only the holder may
    /// modify a registration.
    pub(crate) fn new(host: &dyn Host, owner_only: bool) -> Self {
        Self::for_incarnation(host.node(), host.incarnation(), owner_only)
    }

    /// Like [`new`](Self::new), for the processes of one incarnation of a node.
    pub(crate) const fn for_incarnation(
        node: NodeId,
        incarnation: Incarnation,
        owner_only: bool,
    ) -> Self {
        Self {
            owner_only,
            node,
            incarnation,
        }
    }

    /// Checks that the caller may register the process. `admits` returns whether it is
    /// alive.
    pub(crate) fn check_register(
        &self,
        request: &Registration,
        admits: impl FnOnce(ProcessId) -> bool,
    ) -> Result<(), RegistryError> {
        let process = request.process;
        if process.node != self.node {
            return Err(RegistryError::NotLocal { process });
        }
        self.check_owner(&request.key, process, request.by)?;
        // A process of an earlier incarnation is dead.
        if process.incarnation != self.incarnation || !admits(process) {
            return Err(RegistryError::NoProcess { process });
        }
        Ok(())
    }

    /// Returns the registration that a removal targets, if the caller may remove it.
    /// `named` looks up a unique name, and `joined` a process's oldest membership in a
    /// group.
    pub(crate) fn check_removal<T: Held>(
        &self,
        keys: Keys,
        removal: &Removal,
        named: impl FnOnce() -> Option<T>,
        joined: impl FnOnce(ProcessId) -> Option<T>,
    ) -> Result<T, RegistryError> {
        let key = &removal.key;
        match (keys, removal.process) {
            (Keys::Unique, expected) => self.owned(key, named(), expected, removal.by),
            (Keys::Duplicate, None) => Err(RegistryError::Unsupported {
                operation: "unregister".into(),
                why: "leaving a group requires a process; specify it with `Removal::of`".into(),
            }),
            (Keys::Duplicate, Some(process)) => {
                let member = joined(process).ok_or_else(|| RegistryError::NotJoined {
                    key: key.clone(),
                    process,
                })?;
                self.check_owner(key, process, removal.by)?;
                self.check_local(process)?;
                Ok(member)
            }
        }
    }

    /// Returns the registration that an update targets, if the caller may modify it.
    /// `named` looks up a unique name.
    pub(crate) fn check_update<T: Held>(
        &self,
        keys: Keys,
        update: &Update,
        named: impl FnOnce() -> Option<T>,
    ) -> Result<T, RegistryError> {
        match keys {
            Keys::Unique => self.owned(&update.key, named(), update.process, update.by),
            Keys::Duplicate => Err(RegistryError::Unsupported {
                operation: "update".into(),
                why: "the metadata of a group member cannot be changed after joining".into(),
            }),
        }
    }

    /// Returns the registration of a unique name if the caller may modify it and its holder
    /// is the expected one.
    fn owned<T: Held>(
        &self,
        key: &Key,
        held: Option<T>,
        expected: Option<ProcessId>,
        by: Option<ProcessId>,
    ) -> Result<T, RegistryError> {
        let held = held.ok_or_else(|| RegistryError::NotRegistered { key: key.clone() })?;
        let holder = held.holder();
        self.check_owner(key, holder, by)?;
        if expected.is_some_and(|expected| expected != holder) {
            return Err(RegistryError::Changed {
                key: key.clone(),
                actual: held.metadata().clone(),
            });
        }
        self.check_local(holder)?;
        Ok(held)
    }

    /// Checks that the caller may modify a registration of `holder`.
    fn check_owner(
        &self,
        key: &Key,
        holder: ProcessId,
        by: Option<ProcessId>,
    ) -> Result<(), RegistryError> {
        if self.owner_only && by != Some(holder) {
            return Err(RegistryError::NotOwner {
                key: key.clone(),
                holder,
                asked_by: Caller(by),
            });
        }
        Ok(())
    }

    fn check_local(&self, process: ProcessId) -> Result<(), RegistryError> {
        if (process.node, process.incarnation) == (self.node, self.incarnation) {
            Ok(())
        } else {
            Err(RegistryError::NotLocal { process })
        }
    }
}

/// The effect of a registration on its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameClaim {
    /// A new registration is added.
    New,
    /// The process already holds the unique name, or gets it from an earlier row.
    Own,
    /// Another process holds the unique name.
    Held(ProcessId),
    /// An earlier row registers the unique name for another process.
    Excluded(ProcessId),
}

impl NameClaim {
    /// Classifies a single registration. `holder` looks up the holder of its unique name.
    pub(crate) fn classify(
        request: &Registration,
        keys: Keys,
        holder: impl FnOnce() -> Option<ProcessId>,
    ) -> Self {
        match keys {
            Keys::Duplicate => Self::New,
            Keys::Unique => match holder() {
                Some(holder) if holder == request.process => Self::Own,
                Some(holder) => Self::Held(holder),
                None => Self::New,
            },
        }
    }
}

/// The unique names claimed by the earlier rows of a batch.
#[derive(Debug, Default)]
pub(crate) struct Batch<'a>(BTreeMap<&'a Key, ProcessId>);

impl<'a> Batch<'a> {
    /// Classifies the next row. See [`NameClaim::classify`].
    pub(crate) fn claim(
        &mut self,
        request: &'a Registration,
        keys: Keys,
        holder: impl FnOnce() -> Option<ProcessId>,
    ) -> NameClaim {
        if keys == Keys::Unique {
            match self.0.insert(&request.key, request.process) {
                Some(earlier) if earlier == request.process => return NameClaim::Own,
                Some(earlier) => return NameClaim::Excluded(earlier),
                None => {}
            }
        }
        NameClaim::classify(request, keys, holder)
    }
}

/// Returns the key kind of a scope.
pub(crate) fn keys(table: &Table, scope: &str) -> Result<Keys, RegistryError> {
    match table.scope(scope) {
        Some(scope) => Ok(scope.keys),
        None => Err(unknown_scope(scope)),
    }
}

/// Returns the error for a name held by another process.
pub(crate) fn already_registered(key: &Key, holder: ProcessId) -> RegistryError {
    RegistryError::AlreadyRegistered {
        key: key.clone(),
        holder,
    }
}

/// Returns the error for an unknown scope.
pub(crate) fn unknown_scope(scope: &str) -> RegistryError {
    RegistryError::UnknownScope {
        scope: scope.into(),
    }
}

/// Returns the error for a unique-name operation on a group.
pub(crate) fn unsupported_on_group(operation: &str) -> RegistryError {
    RegistryError::Unsupported {
        operation: operation.into(),
        why: "a group has no single holder".into(),
    }
}
