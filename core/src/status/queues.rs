//! The status of locks, elections and sessions, with their owners.

use std::collections::BTreeMap;

use super::report::{ElectionStatus, LockStatus, QueuePlace, SessionStatus, Status};
use crate::coordination::{EntryView, Overview, QueueView, SessionView};
use crate::store::LeaseId;

/// The status lists that are read from the store.
pub(super) struct Queues {
    pub(super) locks: Vec<LockStatus>,
    pub(super) elections: Vec<ElectionStatus>,
    pub(super) sessions: Vec<SessionStatus>,
    /// Whether any list was truncated.
    pub(super) more: bool,
}

impl Queues {
    pub(super) fn of(overview: Overview) -> Self {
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
        let (mut locks, mut elections) = (Vec::new(), Vec::new());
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
                    value: leader.as_ref().map_or("".into(), |it| it.value.clone()),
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
        locks.truncate(Status::QUEUES_MAX);
        elections.truncate(Status::QUEUES_MAX);
        let sessions = sessions.into_iter().take(Status::QUEUES_MAX);
        Self {
            locks,
            elections,
            sessions: sessions.map(session).collect(),
            more: more || longest > Status::QUEUES_MAX,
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
