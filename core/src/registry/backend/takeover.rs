//! The state transferred during a backend switch, and the preparation of the new backend.

use std::collections::BTreeMap;

use super::write_result::Answer;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::registry::data::{Key, Keys, RegistryEntry, RegistryError, Stamp, Value};

/// A registration together with its backend-internal state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransferEntry {
    /// The entry as visible to readers.
    pub entry: RegistryEntry,
    /// The time of the claim, if the backend resolves conflicts by rule. A successor of the
    /// same kind must preserve it, because a newer claim would lose conflicts.
    pub claimed: Option<Stamp>,
}

/// The complete state of a backend, exported for its replacement.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackendSnapshot {
    /// Scopes, sorted by name.
    pub scopes: Vec<(Label, Keys)>,
    /// Registrations of local processes, in ascending order of revision.
    pub entries: Vec<TransferEntry>,
    /// The highest revision assigned so far, including removed registrations. The new
    /// backend continues from it, so that no revision is reused.
    pub revision: u64,
    /// Number of visible registrations of remote processes. A node-local backend cannot
    /// import them.
    pub remote_entries: usize,
    /// Registry-wide values.
    pub meta: BTreeMap<Label, Value>,
}

/// A backend that must reserve names externally, for example in a store shared with other
/// nodes, before it can replace another backend.
///
/// During a switch, its driver starts while the old backend is still active. The calls
/// occur in this order: [`stand_by`](Self::stand_by) before the driver starts,
/// [`claim`](Self::claim) once changes are blocked, then
/// [`Backend::import`](crate::registry::backend::Backend::import) and
/// [`take_charge`](Self::take_charge) atomically. A failed switch ends with
/// [`Backend::retire`](crate::registry::backend::Backend::retire), which releases all reservations.
/// A registry's initial backend is active from the start.
pub trait PrepareTakeover: Send + Sync {
    /// Puts the backend on standby while a backend of kind `active_kind` is active. It must
    /// not notify the host until [`take_charge`](Self::take_charge).
    fn stand_by(&self, active_kind: &str);

    /// Reserves the names of the active backend. Returns the names that it could not
    /// reserve because they are held elsewhere.
    ///
    /// # Errors
    ///
    /// Returns `Unavailable` or `LimitReached`. Some names may already have been reserved.
    fn claim(&self, snapshot: BackendSnapshot) -> Answer<Result<Vec<NameConflict>, RegistryError>>;

    /// Activates the backend, which reports the visible remote registrations and all
    /// subsequent changes. Returns the processes that have lost a name since the import, to
    /// be sent an exit signal once no lock is held.
    fn take_charge(&self) -> Vec<(ProcessId, ExitReason)>;
}

/// A local name that the new backend cannot reserve because a remote process holds it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NameConflict {
    /// The name.
    pub key: Key,
    /// The remote holder.
    pub holder: ProcessId,
    /// The exit reason to send to the local process, if it must exit.
    pub exit: Option<ExitReason>,
}
