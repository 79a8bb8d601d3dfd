//! Backends that must reserve names externally before they replace another backend.

use super::answer::Answer;
use super::backend_snapshot::BackendSnapshot;
use super::error::RegistryError;
use super::key::Key;
use crate::process::{ExitReason, ProcessId};

/// A backend that must reserve names externally, for example in a store shared with other
/// nodes, before it can replace another backend.
///
/// During a switch, its driver starts while the old backend is still active. The calls
/// occur in this order: [`stand_by`](Self::stand_by) before the driver starts,
/// [`claim`](Self::claim) once changes are blocked, then
/// [`Backend::import`](super::Backend::import) and [`take_charge`](Self::take_charge)
/// atomically. A failed switch ends with [`Backend::retire`](super::Backend::retire), which
/// releases all reservations. A registry's initial backend is active from the start.
pub trait PrepareTakeover: Send + Sync {
    /// Puts the backend on standby while a backend of kind `in_charge` is active. It must
    /// not notify the host until [`take_charge`](Self::take_charge).
    fn stand_by(&self, in_charge: &str);

    /// Reserves the names of the active backend. Returns the names that it could not
    /// reserve because they are held elsewhere.
    ///
    /// # Errors
    ///
    /// Returns `Unavailable` or `LimitReached`. Some names may already have been reserved.
    fn claim(&self, transfer: BackendSnapshot) -> Answer<Result<Vec<NameConflict>, RegistryError>>;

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
