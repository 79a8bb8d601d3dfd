//! The status of locks, elections and sessions, with their owners.

use std::collections::BTreeMap;

use super::report::{ElectionStatus, LockStatus, QueuePlace, SessionStatus};
use crate::coordination::{EntryView, Overview, QueueView, SessionView};
use crate::store::LeaseId;

/// The status lists that are read from the store.
pub(crate) struct Queues {
    pub(crate) locks: Vec<LockStatus>,
    pub(crate) elections: Vec<ElectionStatus>,
    pub(super) sessions: Vec<SessionStatus>,
    /// Whether any list was truncated.
    pub(crate) more: bool,
}

impl Queues {
    /// Returns the lists, each truncated to `len_max`.
    pub(crate) fn from_overview(overview: Overview, len_max: usize) -> Self {
        let Overview {
            sessions,
            queues,
            more,
        } = overview;
        let owners: BTreeMap<LeaseId, &SessionView> = sessions
            .iter()
            .map(|session| (session.session, session))
            .collect();
        let entry = |entry: EntryView| {
            let owner = entry.session.and_then(|session| owners.get(&session));
            QueuePlace {
                session: entry.session,
                node: owner.and_then(|owner| owner.node),
                process: owner.and_then(|owner| owner.process.clone()),
                token: entry.token,
            }
        };
        let mut locks = Vec::new();
        let mut elections = Vec::new();
        for queue in queues {
            let QueueView {
                recipe,
                name,
                holders,
                waiting,
            } = queue;
            let waiting = waiting.into_iter().map(entry).collect();
            if recipe == "election" {
                let leader = holders.into_iter().next();
                elections.push(ElectionStatus {
                    name,
                    value: leader
                        .as_ref()
                        .map_or("".into(), |leader| leader.value.clone()),
                    leader: leader.map(entry),
                    candidates: waiting,
                });
            } else {
                let kind = if recipe == "rwlock" {
                    "read-write lock"
                } else {
                    recipe
                };
                locks.push(LockStatus {
                    name,
                    kind: kind.into(),
                    holders: holders.into_iter().map(entry).collect(),
                    waiting,
                });
            }
        }
        // List contended locks first, since they matter most to operators.
        locks.sort_by_key(|lock| std::cmp::Reverse(lock.waiting.len()));
        let longest = locks.len().max(elections.len()).max(sessions.len());
        locks.truncate(len_max);
        elections.truncate(len_max);
        let sessions = sessions.into_iter().take(len_max);
        Self {
            locks,
            elections,
            sessions: sessions.map(session).collect(),
            more: more || longest > len_max,
        }
    }
}

fn session(session: SessionView) -> SessionStatus {
    SessionStatus {
        session: session.session,
        node: session.node,
        process: session.process,
    }
}
