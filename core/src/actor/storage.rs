//! An instance's knowledge of its stored state.

use std::sync::Arc;

use super::reminders::{Place, Reminders};
use super::slot::{Slot, SlotError, Urgency};
use crate::cluster::encoding::{Draft, Layout};
use crate::cluster::{Activity, Directory};
use crate::process::gate::Gate;
use crate::runtime::Timestamp;
use crate::store::Value;
use crate::types::Key;

/// Returns whether an instance without a stored state would start with these [values](Draft::values).
pub(super) type IsDefault = Box<dyn Fn(u64) -> bool + Send + Sync>;

/// The reason why the store has no state, while that is the case.
#[derive(Clone, Copy)]
pub(super) enum Absence {
    /// The actor has had none since its activation, so its first checkpoint creates one.
    New,
    /// An earlier instance may have deleted it, which leaves no trace. Only a checkpoint that is
    /// acknowledged to a caller creates one without a change.
    Unknown,
    Deleted,
}

/// A slot that a write of the gate can use while a handler borrows the context.
#[derive(Clone)]
pub(super) struct SharedSlot(Arc<async_lock::Mutex<Slot>>);

impl SharedSlot {
    /// Lends the slot to one operation. Any other than the gate's own must first flush the gate.
    pub(super) fn lend(&self) -> async_lock::MutexGuardArc<Slot> {
        let slot = self.0.try_lock_arc();
        slot.unwrap_or_else(|| unreachable!("the writes of an instance never overlap"))
    }
}

pub(super) struct Storage {
    pub(super) slot: SharedSlot,
    pub(super) directory: Arc<Directory>,
    pub(super) actor: Key,
    /// `None` if the type may lose changes.
    pub(super) gate: Option<Arc<Gate>>,
    /// The size limit of a value in the store, unless the type has a database.
    pub(super) value_len_max: Option<usize>,
    /// The reminders that the next save stores.
    pub(super) reminders: Reminders,
    pub(super) place: Place,
    /// The time before which no reminder fires.
    pub(super) reminds_from: Timestamp,
    /// The fingerprint of a state that need not be stored, or that the gate will store, if one is known.
    pub(super) saved: Option<u128>,
    /// The fingerprint of a state in a newer layout, which is not stored before the first message,
    /// so that an earlier release can still load the actor.
    pub(super) converted: Option<u128>,
    /// The layout of the stored state, if there is one.
    pub(super) layout: Option<Layout>,
    pub(super) absence: Absence,
    /// Whether the current message is a call.
    pub(super) has_caller: bool,
    is_default: IsDefault,
    pub(super) activity: Arc<Activity>,
    pub(super) is_large: bool,
    /// The number of checkpoints that the current handler or hook has awaited.
    pub(super) awaited: u32,
}

impl Storage {
    pub(super) fn new(
        slot: Slot,
        absence: Absence,
        is_default: IsDefault,
        activity: Arc<Activity>,
        gate: Option<Arc<Gate>>,
    ) -> Self {
        Self {
            directory: slot.directory().clone(),
            actor: slot.actor(),
            gate,
            value_len_max: slot.value_len_max(),
            slot: SharedSlot(Arc::new(async_lock::Mutex::new(slot))),
            reminders: Reminders::default(),
            place: Place::default(),
            reminds_from: Timestamp::ZERO,
            saved: None,
            converted: None,
            layout: None,
            absence,
            has_caller: false,
            is_default,
            activity,
            is_large: false,
            awaited: 0,
        }
    }

    /// Returns a hash that changes with the state and with the reminders.
    pub(super) fn fingerprint(&self, draft: &Draft) -> u128 {
        draft.fingerprint() ^ self.reminders.fingerprint()
    }

    pub(super) fn is_stored(&self, fingerprint: Option<u128>) -> bool {
        fingerprint.is_some() && [self.saved, self.converted].contains(&fingerprint)
    }

    /// Returns `true` if the next instance would load this state without a conversion.
    pub(super) fn has_exactly(&self, fingerprint: u128, values: u64) -> bool {
        self.saved == Some(fingerprint)
            && match (self.layout, self.absence) {
                (Some(layout), _) => layout == Layout::Current,
                (None, Absence::New) => false,
                (None, Absence::Unknown) => !self.has_caller && (self.is_default)(values),
                (None, Absence::Deleted) => (self.is_default)(values),
            }
    }

    pub(super) async fn save(
        &mut self,
        value: Option<Value>,
        fingerprint: Option<u128>,
        urgency: Urgency,
    ) -> Result<(), SlotError> {
        // An attempt that fails or is cancelled may still take effect.
        self.saved = None;
        self.converted = None;
        self.slot.lend().save(value, urgency).await?;
        self.saved = fingerprint;
        Ok(())
    }
}
