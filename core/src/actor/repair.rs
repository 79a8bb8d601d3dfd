//! Lists the actors of one type, and reads and replaces their states for an operator.
//!
//! A repair takes the place of an instance: under a [`Hold`], it has a token and a fence of its
//! own, and uses the same [`Slot`]. The methods leave their timeouts to the caller.

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use super::checkpoint::Database;
use super::definition::ClusterActor;
use super::format;
use super::format::edit::{self, Named, Replacement};
use super::reminders::{Reminder, Reminders};
use super::saver::{Saver, prefix};
use super::slot::{MOVING, Slot, Urgency};
use super::survey::{self, Item, PAGE_LEN};
use crate::cluster::{
    ChildError, Cluster, ClusterChild, Deployment, Directory, DueTime, Hold, wire,
};
use crate::label::Label;
use crate::registry::Validate as _;
use crate::runtime::Clock as _;
use crate::store::{KeyRange, Value};
use crate::types::{ErrorCause, Key};

#[derive(Debug, thiserror::Error)]
pub(crate) enum RepairError {
    #[error("this node does not run the actor type {0:?}: use one that does")]
    ForeignType(Label),
    #[error("the states are in a `CheckpointStore`, which this node lacks: use one that has it")]
    External,
    #[error("this node's type does not accept the state: {0}")]
    Rejected(Label),
    #[error("the state is unchanged, but its instance was killed: {0}")]
    Load(ErrorCause),
    #[error("the state may or may not be changed: {0}")]
    Save(ErrorCause),
    #[error("the actor has no reminder {0:?}")]
    NoReminder(Label),
    #[error("the actor has no such reminder that has failed or is due")]
    NothingToRetry,
    #[error(transparent)]
    Store(#[from] ChildError),
}

/// An operator's change of an actor's stored value.
pub(crate) enum Edit {
    Replace(Replacement),
    Delete,
    CancelReminder(Label),
    /// Makes the failed and due reminders fire now, or only the one of this name.
    RetryReminder(Option<Label>),
}

/// The parts of a repair that depend on the actor's type.
pub(super) struct Codec {
    saver: Arc<Saver>,
    check: fn(&[u8]) -> Result<(), Label>,
    names: fn(&[u8]) -> Result<Named, Label>,
    accept: fn(&Replacement) -> Result<Value, Label>,
}

impl Codec {
    pub(super) fn new<A: ClusterActor>(saver: Arc<Saver>) -> Self {
        Self {
            saver,
            check: |value| format::decode::<A>(value).map(drop),
            names: edit::typed_names::<A>,
            accept: edit::accept::<A>,
        }
    }
}

/// A part of the list of actors.
pub(crate) struct Page {
    /// Each key, with its record if the actor is active.
    pub(crate) actors: Vec<(Label, Option<ClusterChild>)>,
    pub(crate) next: Option<PageStart>,
}

/// The position of a page in the list of actors.
pub(crate) struct PageStart {
    pub(crate) is_in_database: bool,
    /// The key that the page follows.
    pub(crate) after: Label,
}

/// The actors of one type, which this node need not run.
pub(crate) struct Actors {
    pub(crate) directory: Arc<Directory>,
    actor_type: Label,
    codec: Option<Arc<Codec>>,
}

impl Actors {
    pub(crate) async fn of(cluster: &Cluster, actor_type: &Label) -> Result<Self, RepairError> {
        if actor_type.contains('/') {
            let problem = format!("{actor_type:?} is not a type, because it contains `/`");
            return Err(ChildError::Invalid(problem.into()).into());
        }
        let directory = cluster.loaded_directory().await?;
        let survey = cluster.survey_of(actor_type);
        let codec = survey.and_then(|survey| survey.codec.clone().downcast().ok());
        Ok(Self {
            directory,
            actor_type: actor_type.clone(),
            codec,
        })
    }

    /// Returns the keys of the states in the system's store.
    pub(crate) fn states(&self) -> KeyRange {
        KeyRange::prefix(prefix(&self.actor_type))
    }

    /// Returns `true` if the type has ever used a database.
    pub(crate) fn is_external(&self) -> bool {
        Deployment::of(&self.directory, &self.actor_type).is_external
    }

    /// Returns `true` if there are states that this node cannot reach.
    pub(crate) fn lacks_database(&self) -> bool {
        self.is_external() && self.database().is_none()
    }

    fn database(&self) -> Option<&dyn Database> {
        self.codec.as_ref()?.saver.database.as_deref()
    }

    async fn page(
        &self,
        database: Option<&dyn Database>,
        after: &str,
        limit: usize,
    ) -> Result<Vec<Item>, ChildError> {
        survey::page(&self.directory, &self.actor_type, database, after, limit).await
    }

    /// Lists the active actors and the states in the system's store, and then the other rows of the
    /// database. The two cannot be merged, because a database has its own order.
    pub(crate) async fn list(
        &self,
        is_in_database: bool,
        after: &str,
        limit: usize,
    ) -> Result<Page, RepairError> {
        let limit = limit.clamp(1, PAGE_LEN);
        let database = self.database().filter(|_| is_in_database);
        if is_in_database && database.is_none() {
            return Err(RepairError::External);
        }
        let items = self.page(database, after, limit).await?;
        let stored = items.iter().filter(|item| item.state().is_some());
        let stored = BTreeSet::from_iter(stored.map(Item::key));
        let mut keys = Vec::from_iter(items.iter().map(Item::key).cloned());
        if !is_in_database {
            let active = self.directory.names(&self.actor_type, after, limit);
            let merged = BTreeSet::from_iter(keys.into_iter().chain(active));
            keys = merged.into_iter().take(limit).collect();
        }
        let next = match keys.last() {
            Some(last) => Some(PageStart {
                is_in_database,
                after: last.clone(),
            }),
            // The store is exhausted, and the database follows.
            None if !is_in_database && self.database().is_some() => Some(PageStart {
                is_in_database: true,
                after: "".into(),
            }),
            None => None,
        };
        let actors = keys.into_iter().filter_map(|name| {
            let child = self.directory.describe(&Key::new(&self.actor_type, &name));
            let is_listed = match child {
                Some(_) => !is_in_database,
                None => stored.contains(&name),
            };
            is_listed.then_some((name, child))
        });
        let actors = actors.collect();
        Ok(Page { actors, next })
    }

    /// Returns the stored value that the actor's next instance would load.
    pub(crate) async fn read(&self, name: &str) -> Result<Option<Value>, RepairError> {
        let key = format!("{}{name}", prefix(&self.actor_type));
        let entry = self.directory.store().get(key).await;
        let entry = entry.map_err(ChildError::from)?;
        let value = entry.as_ref().map_or(&[][..], |entry| &entry.value);
        let row = match self.database() {
            Some(database) => self.find_row(database, name).await?,
            None if self.is_external() && value.first().is_none_or(|first| *first == MOVING) => {
                return Err(RepairError::External);
            }
            None => None,
        };
        let state = value.strip_prefix(&[MOVING]).unwrap_or(value);
        let state = row.or_else(|| (!state.is_empty()).then(|| state.to_vec()));
        Ok(state.map(Value::from))
    }

    /// Finds a row with `list`, because `load` would fence the running instance.
    async fn find_row(
        &self,
        database: &dyn Database,
        name: &str,
    ) -> Result<Option<Vec<u8>>, ChildError> {
        let Some((end, last)) = name.char_indices().next_back() else {
            return Ok(None);
        };
        // Under any collation, a key follows its prefixes. In byte order, it follows `near` directly.
        let prefix = &name[..end];
        let before = (' '..last).next_back();
        let near = before.map(|before| format!("{prefix}{before}{}", char::MAX));
        let mut after = prefix.to_owned();
        let mut rows = match &near {
            Some(near) => self.page(Some(database), near, 1).await?,
            None => Vec::new(),
        };
        let successor = self.page(Some(database), name, 1).await?;
        let successor = successor.first().map(Item::key);
        let mut is_last = false;
        loop {
            if let Some(row) = rows.iter().find(|row| &**row.key() == name) {
                return Ok(row.state().map(<[u8]>::to_vec));
            } else if is_last {
                return Ok(None);
            }
            rows = self.page(Some(database), &after, PAGE_LEN).await?;
            is_last = rows.is_empty() || rows.iter().any(|row| Some(row.key()) == successor);
            after = rows.last().map_or(after, |row| row.key().to_string());
        }
    }

    /// Returns the names and values of a stored state, or the reason why they are unknown.
    pub(crate) fn names(&self, value: &[u8]) -> Result<Named, Label> {
        if let Some(named) = edit::stored_names(value)? {
            return Ok(named);
        }
        let named = match &self.codec {
            Some(codec) => (codec.names)(value),
            None => Err("this node does not have its type".into()),
        };
        named.map_err(|cause| format!("it is stored by position, without names ({cause})").into())
    }

    /// Returns the reminders in a stored value, each with its message as MessagePack if it has names.
    pub(crate) fn reminders(value: &[u8]) -> Vec<(Reminder, Option<Value>)> {
        let names = |body: &[u8]| Some(wire::split(body).ok()?.inflate().ok()??.to_vec().into());
        let with_names = |reminder: &Reminder| (reminder.clone(), names(&reminder.message));
        let (reminders, _) = Reminders::split(value);
        reminders.pending().iter().map(with_names).collect()
    }

    /// Returns the reason why this node has the type, but cannot load a stored state.
    pub(crate) fn problem(&self, value: &[u8]) -> Option<Label> {
        (self.codec.as_ref()?.check)(value).err()
    }

    /// Checks that this node can make an edit.
    pub(crate) fn prepare<'a>(
        &'a self,
        name: &Label,
        edit: &'a Edit,
    ) -> Result<Repair<'a>, RepairError> {
        let key = Key::new(&self.actor_type, name);
        let checked = key.check();
        checked.map_err(|error| ChildError::Invalid(error.to_string().into()))?;
        let Some(codec) = &self.codec else {
            return Err(RepairError::ForeignType(self.actor_type.clone()));
        };
        if self.lacks_database() {
            return Err(RepairError::External);
        }
        let repair = Repair {
            directory: &self.directory,
            codec,
            key,
            edit,
        };
        if let Edit::Replace(replacement) = edit {
            repair.accept(replacement)?;
        }
        Ok(repair)
    }
}

/// A valid edit of one state.
pub(crate) struct Repair<'a> {
    directory: &'a Arc<Directory>,
    codec: &'a Codec,
    pub(crate) key: Key,
    edit: &'a Edit,
}

/// A state that no earlier instance can change any more.
pub(crate) struct Loaded {
    slot: Slot,
    pub(crate) previous: Option<Value>,
}

impl Repair<'_> {
    fn accept(&self, replacement: &Replacement) -> Result<Value, RepairError> {
        (self.codec.accept)(replacement).map_err(RepairError::Rejected)
    }

    /// Returns the value that replaces `previous`.
    pub(crate) fn apply(&self, previous: Option<&[u8]>) -> Result<Option<Value>, RepairError> {
        let (mut reminders, state) = Reminders::split(previous.unwrap_or_default());
        match self.edit {
            Edit::Delete => Ok(None),
            Edit::CancelReminder(name) => match reminders.remove(name) {
                Some(_) => Ok(Some(reminders.join(state.to_vec().into()))),
                None => Err(RepairError::NoReminder(name.clone())),
            },
            Edit::RetryReminder(name) => {
                let now = DueTime::after(self.directory.runtime().unix_time(), Duration::ZERO);
                if !reminders.retry_now(name.as_ref(), now) {
                    return Err(RepairError::NothingToRetry);
                }
                Ok(Some(reminders.join(state.to_vec().into())))
            }
            Edit::Replace(replacement) => {
                let value = self.accept(replacement)?;
                // It keeps the reminders, unless it is a stored value that has its own.
                let has_own = !Reminders::split(&value).0.pending().is_empty();
                Ok(Some(if has_own {
                    value
                } else {
                    reminders.join(value)
                }))
            }
        }
    }

    pub(crate) async fn load(&self, hold: &Hold) -> Result<Loaded, RepairError> {
        let (token, fence) = hold.credentials(self.directory).await;
        let saver = self.codec.saver.clone();
        let name = self.key.name.clone();
        let mut slot = Slot::new(saver, self.directory.clone(), name, token, fence);
        let previous = slot.load().await;
        let previous = previous.map_err(|error| RepairError::Load(ErrorCause::new(&error)))?;
        Ok(Loaded { slot, previous })
    }

    pub(crate) async fn save(&self, mut loaded: Loaded) -> Result<(), RepairError> {
        let value = self.apply(loaded.previous.as_deref())?;
        let saved = loaded.slot.save(value, Urgency::Checkpoint).await;
        saved.map_err(|error| RepairError::Save(ErrorCause::new(&error)))
    }
}

impl Cluster {
    /// Takes the steps of `steadfastctl actor delete`. The caller must enforce the timeout.
    pub(crate) async fn delete_state(
        &self,
        actor: &Key,
        limit: Duration,
    ) -> Result<(), Box<dyn Error + Send + Sync>> {
        let actors = Actors::of(self, &actor.scope).await?;
        let repair = actors.prepare(&actor.name, &Edit::Delete)?;
        let hold = Hold::acquire(&actors.directory, actor, limit).await?;
        let deleted = async { repair.save(repair.load(&hold).await?).await };
        let deleted = Box::pin(deleted).await;
        hold.release(&actors.directory, limit).await?;
        deleted?;
        hold.vacated(&actors.directory).await;
        Ok(())
    }
}
