//! The encoding of a child's state, and the support for actors, which store their own.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::directory::Directory;
use super::record::{self, EncodedState, StartId, StoredRecord};
use crate::cluster::encoding::{SHIFTED, Shape, is_shifted};
use crate::cluster::error::{ChildError, Rejection};
use crate::cluster::handle::Cluster;
use crate::cluster::positional;
use crate::label::Label;
use crate::runtime::BoxFuture;
use crate::store::{
    self, Compare, Entry, Operation, Reserve, Revision, TransactError, Transaction,
};
use crate::types::Key;

/// The maximum encoded length of a child's state.
pub(crate) const STATE_LEN_MAX: usize = 128 << 10;

/// Encodes a state by position, without a digest, which depends on the way in which it decodes.
pub(super) fn encode_state(state: &impl Serialize) -> Result<EncodedState, Label> {
    match positional::encode(state, 0) {
        Ok(bytes) if bytes.len() <= STATE_LEN_MAX => Ok(bytes.into()),
        Ok(bytes) => {
            let len = bytes.len();
            Err(format!("the state has {len} bytes, but the limit is {STATE_LEN_MAX}").into())
        }
        Err(error) => Err(format!("cannot store the state: {}", Rejection::from(error)).into()),
    }
}

/// Like [`encode_state`], but fails unless the state can be decoded again.
pub(crate) fn encode_loadable<S: Serialize + DeserializeOwned>(
    state: &S,
) -> Result<EncodedState, Label> {
    let unloadable = |problem: &str| {
        Label::from(format!(
            "the state is not stored, because it could not be loaded: {problem}"
        ))
    };
    let bytes = encode_state(state)?.bytes;
    // An encoding by position has no field names, so an omitted field would shift the others.
    let shape = Shape::of(state)?;
    if let Some(field) = shape.skipped {
        return Err(unloadable(&format!(
            "`skip_serializing_if` omits `{field}`"
        )));
    }
    let copy: S = positional::decode(&bytes).map_err(|problem| unloadable(&problem.to_string()))?;
    let loaded = Shape::of(&copy)?;
    if loaded.other_variants(&shape).next().is_some() {
        return Err(unloadable(
            "a variant would change, as it does after one with `#[serde(skip)]`: move that one to \
             the end of its enum",
        ));
    }
    if is_shifted(state, &bytes) {
        return Err(unloadable(SHIFTED));
    }
    // A state without any part, such as `()`, needs no extension in its record.
    let digest = (!bytes.is_empty()).then_some(loaded.digest);
    Ok(EncodedState { bytes, digest })
}

/// Decodes a state, unless a different type has encoded it.
pub(super) fn decode_state<S: Serialize + DeserializeOwned>(
    state: &EncodedState,
) -> Result<S, Label> {
    let decoded = positional::decode(&state.bytes)?;
    match state.digest {
        Some(digest) if Shape::of(&decoded)?.digest != digest => {
            let problem = "its fields or variants were stored with another order, name or type: \
                           restore that type, and add the new one as a variant at the end of an enum";
            Err(problem.into())
        }
        Some(_) | None => Ok(decoded),
    }
}

/// A condition for a write, which holds only while no later instance of a child can have started.
#[derive(Clone)]
pub(crate) struct Fence {
    /// The key of the child's record.
    pub(crate) key: store::Key,
    revision: Revision,
    /// The instance's [`StoredRecord::start`], or `None` for a child that does not exist.
    start: Option<StartId>,
}

impl Fence {
    pub(super) fn of_instance(key: &Key, stored: &StoredRecord) -> Self {
        Self {
            key: record::child_key(key),
            revision: stored.modified,
            start: Some(stored.start()),
        }
    }

    /// Returns a fence that holds while the child does not exist.
    pub(crate) fn of_inactive(key: &Key) -> Self {
        Self {
            key: record::child_key(key),
            revision: Revision::NONE,
            start: None,
        }
    }

    pub(crate) const fn is_of_instance(&self) -> bool {
        self.start.is_some()
    }

    /// Returns `true` if the child has had an instance before this one since it was created.
    pub(crate) fn is_of_restart(&self) -> bool {
        self.start.is_some_and(|(_, starts)| starts > 1)
    }

    pub(crate) fn compare(&self) -> Compare {
        Compare::mod_revision(&self.key, self.revision)
    }

    /// Returns `true` if [`compare`](Self::compare) holds for this record.
    pub(crate) fn is_current(&self, record: Option<&Entry>) -> bool {
        record.map_or(Revision::NONE, |record| record.mod_revision) == self.revision
    }

    /// Adopts the current record, which also changes while an instance runs. Returns `false` if the
    /// fence no longer holds.
    pub(crate) fn refresh(&mut self, record: Option<&Entry>) -> bool {
        let stored = record.map(StoredRecord::read);
        // The start is compared, not the owner: the same host may have started a later instance.
        let holds = stored.as_ref().map(StoredRecord::start) == self.start;
        if holds && let Some(stored) = stored {
            self.revision = stored.modified;
        }
        holds
    }
}

/// The stored states of one type of actors, as this node reads them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct StateReport {
    /// The number of states that are stored as this node would store them.
    pub current: usize,
    /// The number of states that [`Cluster::convert_states`] has yet to convert: those in an earlier
    /// format or layout, and those that have not moved to the type's database.
    pub outdated: usize,
    /// The number of outdated states that Steadfast 0.1.3 has stored without field names. They may
    /// be misread if their type has changed since.
    pub unnamed: usize,
    /// The number of states that can only be stored by position, so that any change of their type
    /// needs a migration.
    pub positional: usize,
    /// The number of states that this node cannot read.
    pub unreadable: usize,
    /// The keys of the first 20 states that are unreadable or could not be converted, each with
    /// the cause.
    pub problems: Vec<(Label, Label)>,
}

/// Visits the states of a type, and converts them if the flag is set.
pub(crate) type Visit = dyn Fn(Cluster, Arc<Directory>, bool) -> BoxFuture<'static, Result<StateReport, ChildError>>
    + Send
    + Sync;

/// The access to the stored states of a type of actors.
#[derive(Clone)]
pub(crate) struct Survey {
    pub(crate) visit: Arc<Visit>,
    /// The part of a repair that depends on the type. The layer above defines it.
    #[cfg(all(unix, feature = "control"))]
    pub(crate) codec: Arc<dyn std::any::Any + Send + Sync>,
}

/// The facts that decide how and where the states of a type of actors are stored.
pub(crate) struct Deployment {
    /// Whether a host has a release before 0.1.7, which may not read the current formats.
    pub(crate) has_outdated_host: bool,
    pub(crate) has_host_without_database: bool,
    /// Whether an instance has ever used a `CheckpointStore`.
    pub(crate) is_external: bool,
}

impl Deployment {
    /// Returns the facts in a node's view, which includes every write of an instance's predecessors.
    pub(crate) fn of(directory: &Directory, actor_type: &Label) -> Self {
        let view = directory.view.lock();
        let (_, hosts) = view.newest_hosts();
        let mut lists = hosts
            .records()
            .filter_map(|host| host.extension.without_database.as_ref());
        Self {
            has_outdated_host: hosts.outdated_node().is_some(),
            has_host_without_database: lists.any(|types| types.contains(actor_type)),
            is_external: view.external.contains(actor_type),
        }
    }

    /// Sets [`is_external`](Self::is_external) for good.
    pub(crate) async fn mark_external(
        directory: &Directory,
        actor_type: &Label,
    ) -> Result<(), TransactError> {
        let key = format!("{}{actor_type}", record::EXTERNAL);
        let mark =
            Transaction::when([Compare::missing(key.as_str())]).then([Operation::put(key, "")]);
        directory
            .store()
            .transact_with_reserve(Reserve::Records, mark)
            .await
            .map(drop)
    }
}
