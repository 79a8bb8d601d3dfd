//! A write, and its specification as a function of the node's own registrations.

use std::fmt::{self, Display};
use std::panic::resume_unwind;

use steadfast::Label;
use steadfast::process::{Address, ProcessId};
use steadfast::registry::{
    Caller, Handle, Keys, Metadata, MetadataUpdate, RegisterAllError, Registered, Registration,
    Registry, RegistryConfig, RegistryEntry, RegistryError, RegistryKey, Removal, Update,
};
use steadfast_sim::__private::notes::Asked;

use super::domain::query;
use crate::common::listed;

/// The comparable form of a handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tag {
    Address,
    Value(ProcessId, u64),
}

fn tag(handle: Option<&Handle>) -> Option<Tag> {
    let address = handle?.get::<Address<()>>().map(|_| Tag::Address);
    address.or(handle?.get().copied())
}

/// A registration without its revision, which differs between nodes and backends.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Stored {
    pub(crate) key: RegistryKey,
    pub(crate) process: ProcessId,
    pub(super) metadata: Metadata,
    pub(super) priority: i32,
    pub(super) handle: Option<Tag>,
}

impl Stored {
    pub(super) fn of(entry: &RegistryEntry) -> Self {
        Self {
            key: entry.key.clone(),
            process: entry.process,
            metadata: entry.metadata.clone(),
            priority: entry.priority,
            handle: tag(entry.handle.as_ref()),
        }
    }

    pub(super) fn requested(row: &Registration) -> Self {
        Self {
            key: row.key.clone(),
            process: row.process,
            metadata: row.metadata.clone(),
            priority: row.priority,
            handle: tag(row.handle.as_ref()),
        }
    }
}

impl Display for Stored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The precision omits most of the padding.
        let (metadata, priority) = (self.metadata.to_string(), self.priority);
        write!(f, "{} of {} with {metadata:.60}", self.key, self.process)?;
        match self.handle {
            None => write!(f, " (priority {priority})"),
            Some(Tag::Address) => write!(f, " (priority {priority}, address)"),
            Some(Tag::Value(_, number)) => write!(f, " (priority {priority}, handle {number})"),
        }
    }
}

#[derive(Debug, Clone)]
pub(super) enum Request {
    Register(Vec<Registration>),
    Unregister(Removal),
    UnregisterMatching(Label, Asked, ProcessId),
    /// An update selects its target as a removal does.
    Update(Removal, Edit),
}

impl Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Register(rows) => {
                let first = listed(rows.first().map(Stored::requested));
                write!(f, "`register` of {first} (first of {})", rows.len())
            }
            Self::Unregister(target) => write!(f, "`unregister` of {}", target.key),
            Self::UnregisterMatching(scope, _, owner) => {
                write!(f, "`unregister_matching` in {scope} for {owner}")
            }
            Self::Update(target, _) => write!(f, "`update` of {}", target.key),
        }
    }
}

#[derive(Debug, Clone)]
pub(super) enum Edit {
    Replace(Metadata),
    CompareAndSet(Metadata, Metadata),
    /// A function that returns the second value for the first, and otherwise the first.
    Toggle(Metadata, Metadata),
    Panic,
    /// A function that returns invalid metadata.
    Invalidate,
}

#[derive(Debug, PartialEq)]
pub(super) enum Response {
    /// Whether each row is new.
    Registered(Vec<bool>),
    Removed(Vec<Stored>),
    Updated {
        before: Metadata,
        entry: Stored,
    },
}

/// The parts of a result that the specification does not determine.
#[derive(Debug, Default)]
pub(super) struct Returned {
    pub(super) written: Vec<RegistryEntry>,
    pub(super) removed: Vec<RegistryEntry>,
    /// The key of the row that has failed.
    pub(super) failed: Option<RegistryKey>,
}

/// The index of the row that has failed, and its error without explanatory texts.
pub(super) type Rejection = (usize, RegistryError);

pub(super) fn describe(result: &Result<Response, Rejection>) -> String {
    match result {
        Ok(Response::Registered(are_new)) => format!("the `fresh` flags {}", listed(are_new)),
        Ok(Response::Removed(entries)) => format!("the removal of {}", listed(entries)),
        Ok(Response::Updated { before, entry }) => format!("{entry} after {before}"),
        Err((row, error)) => format!("the error \"{error}\" for row {row}"),
    }
}

fn unsupported() -> RegistryError {
    let (operation, why) = ("".into(), "".into());
    RegistryError::Unsupported { operation, why }
}

fn without_texts(mut error: RegistryError) -> RegistryError {
    if let RegistryError::Unsupported { .. } = error {
        return unsupported();
    }
    if let RegistryError::LimitReached { what: text, .. }
    | RegistryError::InvalidMetadata { why: text }
    | RegistryError::UpdatePanicked { text, .. } = &mut error
    {
        *text = "".into();
    }
    error
}

impl Edit {
    pub(super) fn apply(
        &self,
        key: &RegistryKey,
        actual: &Metadata,
    ) -> Result<Metadata, RegistryError> {
        let (key, actual, text) = (key.clone(), actual.clone(), "".into());
        match self {
            Self::CompareAndSet(from, to) | Self::Toggle(from, to) if *from == actual => {
                Ok(to.clone())
            }
            Self::Replace(to) | Self::Toggle(to, _) => Ok(to.clone()),
            Self::CompareAndSet(..) => Err(RegistryError::Changed { key, actual }),
            Self::Panic => Err(RegistryError::UpdatePanicked { key, text }),
            Self::Invalidate => Err(RegistryError::InvalidMetadata { why: text }),
        }
    }

    fn into_update(self, Removal { key, process, by }: Removal) -> Update {
        let with = MetadataUpdate::With;
        let revision = match self {
            Self::Replace(to) => MetadataUpdate::Replace(to),
            Self::CompareAndSet(from, to) => MetadataUpdate::CompareAndSet(from, to),
            Self::Toggle(one, other) => with(Box::new(|old| if *old == one { other } else { one })),
            Self::Panic => with(Box::new(|_| resume_unwind(Box::new("injected panic")))),
            Self::Invalidate => with(Box::new(|old| old.clone().with("", true))),
        };
        Update {
            key,
            process,
            by,
            revision,
        }
    }
}

impl Request {
    pub(super) fn rows(&self) -> &[Registration] {
        if let Self::Register(rows) = self {
            rows
        } else {
            &[]
        }
    }

    /// Returns whether the request can remove a registration.
    pub(super) fn may_remove(&self, key: &RegistryKey, process: ProcessId) -> bool {
        match self {
            Self::Unregister(target) => {
                target.key == *key && target.process.is_none_or(|holder| holder == process)
            }
            Self::UnregisterMatching(scope, _, owner) => (scope, *owner) == (&key.scope, process),
            Self::Register(_) | Self::Update(..) => false,
        }
    }

    /// Makes the call.
    pub(super) async fn submit(
        self,
        registry: &Registry,
        returned: &mut Returned,
    ) -> Result<Response, Rejection> {
        let mut registered = |all: &[Registered]| {
            returned
                .written
                .extend(all.iter().map(|row| row.entry.clone()));
            Response::Registered(all.iter().map(|done| done.fresh).collect())
        };
        let mut removed = |all: &[RegistryEntry]| {
            returned.removed = all.to_vec();
            Response::Removed(all.iter().map(Stored::of).collect())
        };
        let result = match self {
            Self::Register(mut rows) if rows.len() == 1 => registry
                .register(rows.remove(0))
                .await
                .map(|done| registered(&[done])),
            Self::Register(rows) => match registry.register_all(rows).await {
                Ok(all) => Ok(registered(&all)),
                Err(RegisterAllError::Row {
                    row, key, error, ..
                }) => {
                    returned.failed = Some(key);
                    return Err((row, without_texts(error)));
                }
                Err(error) => Err(error.as_ref().clone()),
            },
            Self::Unregister(removal) => registry
                .unregister(removal)
                .await
                .map(|entry| removed(&[entry])),
            Self::UnregisterMatching(scope, asked, owner) => {
                let query = query(&asked);
                let result = registry.unregister_matching(&scope, &query, owner).await;
                result.map(|all| removed(&all))
            }
            Self::Update(target, edit) => {
                let result = registry.update(edit.into_update(target)).await;
                returned
                    .written
                    .extend(result.iter().map(|done| done.entry.clone()));
                result.map(|done| Response::Updated {
                    entry: Stored::of(&done.entry),
                    before: done.before,
                })
            }
        };
        result.map_err(|error| (0, without_texts(error)))
    }
}

/// A registry on which no other node has registrations.
pub(super) struct Specification<'a> {
    pub(super) config: &'a RegistryConfig,
    pub(super) scopes: Vec<(Label, Keys)>,
    /// Sorted by key, process and age.
    pub(super) entries: Vec<Stored>,
    pub(super) exited: Vec<ProcessId>,
}

impl Specification<'_> {
    /// Applies a request. The entries are unspecified after an error.
    pub(super) fn apply(&mut self, request: &Request) -> Result<Response, Rejection> {
        let result = match request {
            Request::Register(rows) => {
                let rows = rows.iter().enumerate();
                let rows = rows.map(|(index, row)| self.register(row).map_err(|why| (index, why)));
                return rows.collect::<Result<_, _>>().map(Response::Registered);
            }
            Request::Unregister(target) => {
                let index = self.find(target);
                index.map(|index| Response::Removed(vec![self.entries.remove(index)]))
            }
            Request::UnregisterMatching(scope, asked, owner) => self.keys(scope).map(|_| {
                let removed = self.entries.extract_if(.., |entry| {
                    (&entry.key.scope, entry.process) == (scope, *owner)
                        && asked.means(&entry.key, entry.process, &entry.metadata)
                });
                Response::Removed(removed.collect())
            }),
            Request::Update(target, edit) => self.update(target, edit),
        };
        result.map_err(|error| (0, error))
    }

    fn keys(&self, scope: &Label) -> Result<Keys, RegistryError> {
        let found = self.scopes.iter().find(|(open, _)| open == scope);
        let scope = scope.clone();
        found
            .map(|(_, keys)| *keys)
            .ok_or(RegistryError::UnknownScope { scope })
    }

    fn authorize(
        &self,
        key: &RegistryKey,
        holder: ProcessId,
        by: Option<ProcessId>,
    ) -> Result<(), RegistryError> {
        if self.config.owner_only && by != Some(holder) {
            let (key, asked_by) = (key.clone(), Caller(by));
            return Err(RegistryError::NotOwner {
                key,
                holder,
                asked_by,
            });
        }
        Ok(())
    }

    fn register(&mut self, row: &Registration) -> Result<bool, RegistryError> {
        let (key, process) = (row.key.clone(), row.process);
        let is_unique = self.keys(&key.scope)? == Keys::Unique;
        self.authorize(&key, process, row.by)?;
        if self.exited.contains(&process) {
            return Err(RegistryError::NoProcess { process });
        }
        let entry = Stored::requested(row);
        if let Some(held) = self
            .entries
            .iter_mut()
            .find(|entry| is_unique && entry.key == key)
        {
            let (holder, priority) = (held.process, held.priority);
            if holder != process {
                return Err(RegistryError::AlreadyRegistered { key, holder });
            }
            *held = Stored { priority, ..entry };
            return Ok(false);
        }
        let (what, limit) = ("".into(), self.config.entries_max);
        if self.entries.len() >= limit {
            return Err(RegistryError::LimitReached { what, limit });
        }
        let index = self
            .entries
            .partition_point(|entry| (&entry.key, entry.process) <= (&key, process));
        self.entries.insert(index, entry);
        Ok(true)
    }

    fn find(&self, target: &Removal) -> Result<usize, RegistryError> {
        let key = target.key.clone();
        let mut entries = self.entries.iter();
        let index = if self.keys(&key.scope)? == Keys::Unique {
            let index = entries.position(|entry| entry.key == key);
            index.ok_or(RegistryError::NotRegistered { key })?
        } else {
            let process = target.process.ok_or_else(unsupported)?;
            let index = entries.position(|entry| entry.key == key && entry.process == process);
            index.ok_or(RegistryError::NotJoined { key, process })?
        };
        let held = self.entries[index].clone();
        self.authorize(&held.key, held.process, target.by)?;
        if target.process.is_some_and(|id| id != held.process) {
            let (key, actual) = (held.key, held.metadata);
            return Err(RegistryError::Changed { key, actual });
        }
        Ok(index)
    }

    fn update(&mut self, target: &Removal, edit: &Edit) -> Result<Response, RegistryError> {
        if self.keys(&target.key.scope)? == Keys::Duplicate {
            return Err(unsupported());
        }
        let index = self.find(target)?;
        let held = &mut self.entries[index];
        let metadata = edit.apply(&held.key, &held.metadata)?;
        let before = std::mem::replace(&mut held.metadata, metadata);
        let entry = held.clone();
        Ok(Response::Updated { before, entry })
    }
}
