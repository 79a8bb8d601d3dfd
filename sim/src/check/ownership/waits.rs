//! The waiting tasks that a report lists.

use std::collections::BTreeMap;

use steadfast_base::runtime::NodeId;

use super::tasks::Task;
use super::{Operation, Ownership, Wait};
use crate::trace::annotation::{Source, TaskChange};

/// The kinds of waits, starting with the most likely cause of a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// A future that holds a place in a queue, and is no longer polled.
    Unpolled,
    /// A read from a vanished peer.
    HalfOpen,
    /// A wait without a timer for a lock, a reply or room in a channel, or on a host that must exit.
    Blocked,
    /// Any other wait without a timer, such as that of an idle worker.
    Idle,
    Timed,
    /// A wait for a connection or for the termination signal, which is not listed.
    Listening,
}

impl Rank {
    fn of(wait: &Wait, is_stopping: bool) -> Self {
        let awaits = |operation| wait.guessed.contains(&operation);
        if wait.is_half_open {
            Self::HalfOpen
        } else if !awaits(Operation::Timer) && (awaits(Operation::Handoff) || is_stopping) {
            Self::Blocked
        } else if awaits(Operation::Listen) || awaits(Operation::Shutdown) {
            Self::Listening
        } else if awaits(Operation::Timer) {
            Self::Timed
        } else {
            Self::Idle
        }
    }
}

impl Ownership {
    /// Describes each distinct wait of the inspected tasks of a site, ordered by rank and then by age.
    /// `is_stopping` returns whether a host has been signaled to exit.
    pub(crate) fn waits(&self, is_stopping: impl Fn(NodeId) -> bool) -> Vec<(Source, TaskChange)> {
        let mut groups = BTreeMap::<_, Vec<(u64, &Source)>>::new();
        for (number, Task { spawn, wait, .. }) in &self.tasks.running {
            let Some(wait) = wait else { continue };
            let rank = Rank::of(wait, is_stopping(spawn.host));
            // Programs have no site, and each has its own name.
            let site = spawn.site.as_ref().ok_or(*number);
            let unpolled = wait.unpolled.as_ref().map(|state| (Rank::Unpolled, state));
            for (rank, description) in unpolled.into_iter().chain([(rank, &wait.description)]) {
                let group = groups.entry((rank, spawn.host, site, description));
                group.or_default().push((wait.since, &spawn.source));
            }
        }
        let mut waits = Vec::new();
        for ((rank, .., description), mut tasks) in groups {
            tasks.sort_by_key(|(since, _)| *since);
            let (since, oldest) = tasks[0];
            let text = match tasks.len() {
                1 => description.clone(),
                count => format!("{description} (one of {count})"),
            };
            let change = match rank {
                Rank::Unpolled => TaskChange::Unpolled(text),
                Rank::HalfOpen => TaskChange::Blocked(format!("a vanished peer: {text}")),
                Rank::Blocked => TaskChange::Blocked(text),
                Rank::Idle | Rank::Timed => TaskChange::Waiting(text),
                Rank::Listening => continue,
            };
            waits.push(((rank, since), (oldest.clone(), change)));
        }
        waits.sort_by_key(|(order, _)| *order);
        waits.into_iter().map(|(_, wait)| wait).collect()
    }
}
