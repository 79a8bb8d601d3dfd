//! The messages between a child's body and its host.
//!
//! The body reports each of its steps, and the host reads their sum when it must decide.
//! A queue would wake the host for every message that an actor handles.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::mail::Packed;
use crate::runtime::Timestamp;
use crate::sync::Mutex;

/// The source of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A timer, or a message to itself.
    Own,
    Reminder,
    Mailbox,
    /// It was already in the mailbox at the last failure that counted.
    Repeat,
}

/// A message from a body to its host.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Report {
    /// It has loaded its state, and begins its `start` hook at this time.
    Starts(Timestamp),
    /// It has completed its start.
    Started,
    /// It begins a handler, which may change the state.
    Handles(Origin),
    /// That handler has succeeded, together with its checkpoint.
    Handled,
    /// The change of that handler is too large to store, so the instance exits to undo it.
    Refused,
    /// A send of a stored change has failed.
    SendLost,
    /// It begins its `stop` hook.
    Stops,
    /// Its state may differ from the stored one.
    Changed,
    /// The store has its state.
    Saved,
    /// The store has the state with which its current handler began.
    EarlierSaved,
    /// It waits only for a save, until the next `SaveEnded`.
    Saves,
    SaveEnded,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Starting,
    Idle,
    Handling {
        origin: Origin,
        /// Whether the store had the state before this handler.
        was_saved: bool,
    },
    Stopping,
}

/// The sum of an instance's reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Status {
    pub(super) stage: Stage,
    /// The time at which its `start` hook began.
    pub(super) hook_began_at: Option<Timestamp>,
    /// Whether the store has its current state.
    is_saved: bool,
    /// Whether it waits only for a save.
    pub(super) is_saving: bool,
    /// The number of handlers, hooks and saves that it has begun.
    pub(super) steps: u64,
    /// Whether it has handled a message from its mailbox.
    pub(super) has_served: bool,
    /// Whether it has begun to handle one.
    pub(super) has_taken: bool,
    /// Whether it exits to undo a change, which never causes it to be given up.
    pub(super) has_refused: bool,
    /// Whether one of its sends has failed since the last request for a handover, if there was one.
    /// The instance has reported that.
    pub(super) has_lost_send: bool,
}

impl Status {
    pub(super) const NEW: Self = Self {
        stage: Stage::Starting,
        hook_began_at: None,
        is_saved: true,
        is_saving: false,
        steps: 0,
        has_served: false,
        has_taken: false,
        has_refused: false,
        has_lost_send: false,
    };

    /// Returns `true` if it has accepted work that the store lacks. Its next start repeats whatever an
    /// incomplete one has changed.
    pub(super) fn has_change(&self) -> bool {
        !self.is_saved && self.stage != Stage::Starting
    }

    pub(super) fn apply(&mut self, report: Report) {
        match report {
            Report::Starts(now) => {
                self.hook_began_at = Some(now);
                self.steps += 1;
            }
            Report::Started => self.stage = Stage::Idle,
            Report::Handles(origin) => {
                let was_saved = std::mem::take(&mut self.is_saved);
                self.stage = Stage::Handling { origin, was_saved };
                if let Origin::Mailbox | Origin::Repeat = origin {
                    self.has_taken = true;
                }
                self.steps += 1;
            }
            Report::Handled => {
                // An earlier message from the mailbox has succeeded too, or there would be no other.
                self.has_served = self.has_taken;
                self.stage = Stage::Idle;
            }
            Report::Refused => self.has_refused = true,
            Report::SendLost => self.has_lost_send = true,
            Report::Stops => {
                self.stage = Stage::Stopping;
                self.steps += 1;
            }
            Report::Changed => self.is_saved = false,
            Report::Saved => self.is_saved = true,
            Report::EarlierSaved => {
                if let Stage::Handling { was_saved, .. } = &mut self.stage {
                    *was_saved = true;
                }
            }
            Report::Saves => {
                self.is_saving = true;
                self.steps += 1;
            }
            Report::SaveEnded => self.is_saving = false,
        }
    }
}

/// The messages that an instance has not handled. Dropping them fails the calls, and reports the
/// others as lost, so that no path can lose them in silence.
pub(crate) type Messages = Box<dyn Any + Send>;

/// The operations on [`Messages`] that depend on the actor's type.
#[derive(Clone, Copy)]
pub(crate) struct Packer {
    /// Encodes those without a caller, up to a number of bytes.
    pub(crate) pack: fn(&Messages, usize) -> Option<Packed>,
    /// Drops them, without a report for the given number, which the store has.
    pub(crate) forget: fn(Messages, usize),
}

/// A summary of the messages that an actor leaves at its exit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Remains {
    /// Whether the next instance can take some.
    pub(crate) has_messages: bool,
    /// Whether one of those has no caller, and so would be lost.
    pub(crate) has_sends: bool,
    /// Whether one is a call that has not expired.
    pub(crate) is_awaited: bool,
    /// Whether the actor has dropped and reported messages to itself.
    pub(crate) has_dropped: bool,
}

/// The conditions of the host's last request for a handover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Terms {
    /// The body cannot decline, or there is no request.
    Mandatory,
    Optional,
    /// The store is nearly full, so the mailbox stays open until the body has tried to save.
    SaveFirst,
    /// The store has rejected that save.
    Rejected,
}

struct Shared {
    status: Status,
    terms: Terms,
    remains: Remains,
    /// Those of its predecessor until the body takes them, and its own once it has exited.
    messages: Option<Messages>,
}

/// A callback that receives [`Status::hook_began_at`].
pub(super) type OnStart = Box<dyn Fn(Option<Timestamp>) + Send + Sync>;

/// The channel between one instance and its host.
pub(crate) struct Activity {
    shared: Mutex<Shared>,
    /// Wakes the host at [`Report::Started`], if a write or a round depends on that.
    on_start: Option<OnStart>,
    /// The number of final saves on the whole host.
    final_saves: Arc<AtomicU64>,
}

impl Activity {
    pub(super) fn new(
        messages: Option<Messages>,
        on_start: Option<OnStart>,
        final_saves: Arc<AtomicU64>,
    ) -> Arc<Self> {
        let shared = Shared {
            status: Status::NEW,
            terms: Terms::Mandatory,
            remains: Remains::default(),
            messages,
        };
        Arc::new(Self {
            shared: Mutex::new(shared),
            on_start,
            final_saves,
        })
    }

    pub(crate) fn report(&self, report: Report) {
        self.shared.lock().status.apply(report);
        if let (Report::Started, Some(on_start)) = (report, &self.on_start) {
            on_start(self.status().hook_began_at);
        }
    }

    pub(crate) fn is_saved(&self) -> bool {
        self.status().is_saved
    }

    /// Counts as progress for the instances whose saves wait behind this one.
    pub(crate) fn count_final_save(&self) {
        self.final_saves.fetch_add(1, Ordering::Relaxed);
    }

    /// Begins a handover, which the earlier losses do not concern.
    pub(super) fn request_handover(&self, terms: Terms) {
        let mut shared = self.shared.lock();
        shared.terms = terms;
        shared.status.has_lost_send = false;
    }

    pub(crate) fn may_decline(&self) -> bool {
        matches!(self.terms(), Terms::Optional | Terms::SaveFirst)
    }

    /// Ends an optional request. Returns `false` if the host has made it mandatory meanwhile.
    pub(crate) fn decline(&self) -> bool {
        let terms = &mut self.shared.lock().terms;
        let is_optional = *terms == Terms::Optional;
        if is_optional {
            *terms = Terms::Mandatory;
        }
        is_optional
    }

    pub(crate) fn must_save_first(&self) -> bool {
        self.terms() == Terms::SaveFirst
    }

    pub(crate) fn end_first_save(&self, is_rejected: bool) {
        self.set_terms(if is_rejected {
            Terms::Rejected
        } else {
            Terms::Mandatory
        });
    }

    pub(crate) fn take_messages(&self) -> Option<Messages> {
        self.shared.lock().messages.take()
    }

    /// Leaves the messages of an instance that exits to its host.
    pub(crate) fn leave(&self, remains: Remains, messages: Option<Messages>) {
        let mut shared = self.shared.lock();
        shared.remains = remains;
        let earlier = std::mem::replace(&mut shared.messages, messages);
        // Dropping messages runs the user's code.
        drop(shared);
        drop(earlier);
    }

    pub(super) fn terms(&self) -> Terms {
        self.shared.lock().terms
    }

    pub(super) fn set_terms(&self, terms: Terms) {
        self.shared.lock().terms = terms;
    }

    pub(super) fn status(&self) -> Status {
        self.shared.lock().status
    }

    pub(super) fn remains(&self) -> Remains {
        self.shared.lock().remains
    }

    pub(super) fn final_saves(&self) -> u64 {
        self.final_saves.load(Ordering::Relaxed)
    }
}
