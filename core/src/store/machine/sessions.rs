//! Client sessions, which cache responses to deduplicate retries.
//!
//! As in section 6.3 of the Raft dissertation, a client opens a session and numbers its
//! commands. A command that was already applied returns its cached response.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::command::{Refusal, Response, SessionId, Stamp};
#[cfg(feature = "raft")]
use super::pieces::Item;
use crate::store::Limits;

pub(super) type CachedResponse = Result<Response, Refusal>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Session {
    answers: BTreeMap<u64, CachedResponse>,
    /// Responses up to this serial number have been discarded.
    forgotten: u64,
    /// The logical time of the last use, for LRU eviction.
    used: u64,
}

/// All sessions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sessions {
    sessions: BTreeMap<SessionId, Arc<Session>>,
    opened: u64,
    uses: u64,
}

/// The result of the duplicate check for a stamped command.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Lookup {
    /// The command has not been applied.
    Fresh,
    /// The command was applied with this response, or its session was evicted.
    Cached(CachedResponse),
}

impl Sessions {
    pub(super) const fn new() -> Self {
        Self {
            sessions: BTreeMap::new(),
            opened: 0,
            uses: 0,
        }
    }

    /// Opens a session, evicting the least recently used one if there are too many.
    pub(super) fn open(&mut self, limits: &Limits) -> SessionId {
        self.opened += 1;
        self.uses += 1;
        let id = SessionId(self.opened);
        let session = Session {
            answers: BTreeMap::new(),
            forgotten: 0,
            used: self.uses,
        };
        self.sessions.insert(id, Arc::new(session));
        if self.sessions.len() > limits.sessions_max {
            let oldest = self.sessions.iter().min_by_key(|(_, session)| session.used);
            if let Some(oldest) = oldest.map(|(id, _)| *id) {
                self.sessions.remove(&oldest);
            }
        }
        id
    }

    /// Checks whether a stamped command has already been applied.
    pub(super) fn lookup(&mut self, stamp: Stamp) -> Lookup {
        self.uses += 1;
        let Some(session) = self.sessions.get_mut(&stamp.session).map(Arc::make_mut) else {
            return Lookup::Cached(Err(Refusal::SessionForgotten));
        };
        session.used = self.uses;
        match session.answers.get(&stamp.serial) {
            Some(answer) => Lookup::Cached(answer.clone()),
            None if stamp.serial <= session.forgotten => {
                Lookup::Cached(Err(Refusal::SessionForgotten))
            }
            None => Lookup::Fresh,
        }
    }

    /// Returns the cached response to a stamped command, if any.
    pub(super) fn cached_response(&self, stamp: Stamp) -> Option<&CachedResponse> {
        let session = self.sessions.get(&stamp.session)?;
        session.answers.get(&stamp.serial)
    }

    /// Caches a response and discards those that are no longer needed.
    pub(super) fn cache(&mut self, stamp: Stamp, answer: CachedResponse, limits: &Limits) {
        let Some(session) = self.sessions.get_mut(&stamp.session).map(Arc::make_mut) else {
            return;
        };
        session.answers.insert(stamp.serial, answer);
        // The response to this command is kept at least until the next command.
        let answered = stamp.answered.min(stamp.serial.saturating_sub(1));
        session.forgotten = session.forgotten.max(answered);
        while session.answers.len() > limits.session_answers_max {
            if let Some((serial, _)) = session.answers.pop_first() {
                session.forgotten = session.forgotten.max(serial);
            }
        }
        session.answers = session.answers.split_off(&(session.forgotten + 1));
    }
}

#[cfg(feature = "raft")]
impl Sessions {
    /// Returns the number of sessions ever opened.
    pub(super) const fn opened(&self) -> u64 {
        self.opened
    }

    /// Discards all cached responses. A retry of their commands is then rejected.
    pub(super) fn clear_responses(&mut self) {
        for session in self.sessions.values_mut() {
            if let Some(last) = session.answers.keys().next_back() {
                *session = Arc::new(Session {
                    answers: BTreeMap::new(),
                    forgotten: session.forgotten.max(*last),
                    used: session.used,
                });
            }
        }
    }

    pub(super) fn into_items(self) -> impl Iterator<Item = Item> {
        let head = Item::Sessions {
            opened: self.opened,
            uses: self.uses,
        };
        let sessions = self.sessions.into_iter().flat_map(|(id, session)| {
            let Session {
                answers,
                forgotten,
                used,
            } = Arc::unwrap_or_clone(session);
            let head = Item::Session {
                id,
                forgotten,
                used,
            };
            let answers = answers.into_iter();
            let answers = answers.map(move |(serial, answer)| Item::Answer(id, serial, answer));
            std::iter::once(head).chain(answers)
        });
        std::iter::once(head).chain(sessions)
    }

    pub(super) const fn load_head(&mut self, opened: u64, uses: u64) {
        self.opened = opened;
        self.uses = uses;
    }

    pub(super) fn load(&mut self, id: SessionId, forgotten: u64, used: u64) {
        let session = Session {
            answers: BTreeMap::new(),
            forgotten,
            used,
        };
        self.sessions.insert(id, Arc::new(session));
    }

    pub(super) fn load_response(&mut self, id: SessionId, serial: u64, answer: CachedResponse) {
        if let Some(session) = self.sessions.get_mut(&id) {
            Arc::make_mut(session).answers.insert(serial, answer);
        }
    }
}
