//! A listing of sessions, lock holders, leaders and waiters for operators.

use super::coordinator::Coordinator;
use super::excerpt::excerpt;
use super::keyspace::Keyspace;
use super::queue::{Queue, QueueEntry};
use crate::label::Label;
use crate::runtime::NodeId;
use crate::store::{Consistency, Entry, KeyRange, LeaseId, Order, Read, ReadError, Reading, Store};
use crate::types::FencingToken;

/// The maximum number of sessions, and of entries per recipe, that are read by default.
const READ_MAX: usize = 1_000;

/// The recipes that have queues.
const RECIPES: [&str; 4] = ["mutex", "rwlock", "semaphore", "election"];

/// A session and its owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SessionView {
    pub(crate) session: LeaseId,
    /// The owning node, or `None` if an earlier release opened the session.
    pub(crate) node: Option<NodeId>,
    /// The path of the owning process, or `None` if the session was opened outside any
    /// process.
    pub(crate) process: Option<Label>,
}

/// A queue entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EntryView {
    pub(crate) session: Option<LeaseId>,
    pub(crate) token: FencingToken,
    pub(crate) permits: u64,
    /// A candidate's value.
    pub(crate) value: Label,
}

/// The queue of a lock or an election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct QueueView {
    /// The recipe name, as used in store keys.
    pub(crate) recipe: &'static str,
    pub(crate) name: Label,
    pub(crate) holders: Vec<EntryView>,
    pub(crate) waiting: Vec<EntryView>,
}

/// The sessions and queues in a node's store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Overview {
    pub(crate) sessions: Vec<SessionView>,
    pub(crate) queues: Vec<QueueView>,
    /// Whether the listing is truncated.
    pub(crate) more: bool,
}

/// Parses the key of a session. Its value is `nNODE.INCARNATION PATH`, where the path is optional.
fn session(entry: &Entry) -> Option<SessionView> {
    let text = std::str::from_utf8(&entry.value).ok()?;
    let (member, path) = text.split_once(' ').unwrap_or((text, ""));
    let node = member.strip_prefix('n').and_then(|id| id.split_once('.'));
    Some(SessionView {
        session: entry.lease?,
        node: node.and_then(|(node, _)| node.parse().ok()).map(NodeId),
        process: (!path.is_empty()).then(|| path.into()),
    })
}

/// The part of an [`Overview`] to read.
#[derive(Clone, Copy)]
pub(crate) struct Selection<'a> {
    /// The name of the locks and elections, or `None` for all.
    pub(crate) name: Option<&'a Label>,
    /// The maximum number of sessions, and of entries per recipe.
    pub(crate) len_max: usize,
    pub(crate) consistency: Consistency,
}

impl Overview {
    /// Reads from this node's store, which may be stale. Needs no quorum.
    pub(crate) async fn read(coordinator: &Coordinator) -> Result<Self, ReadError> {
        let selection = Selection {
            name: None,
            len_max: READ_MAX,
            consistency: Consistency::Local,
        };
        Self::select(
            &coordinator.client().coordination_store,
            &coordinator.client().root,
            selection,
        )
        .await
    }

    /// Reads the sessions and the selected queues under `root`.
    pub(crate) async fn select(
        store: &Store,
        root: &str,
        selection: Selection<'_>,
    ) -> Result<Self, ReadError> {
        let read = |range| {
            let read = Read::new(range).limit(selection.len_max);
            read.consistency(selection.consistency)
        };
        let mut overview = Self::default();
        let sessions = KeyRange::prefix(format!("{root}/session/"));
        let sessions = store.read(read(sessions)).await?;
        overview.more |= sessions.more;
        overview.sessions = sessions.entries.iter().filter_map(session).collect();
        for recipe in RECIPES {
            let prefix = format!("{root}/{recipe}/");
            let read = match selection.name {
                // In queue order, so that truncation cannot hide the holders.
                Some(name) => {
                    read(Keyspace::new(root, recipe, name).range()).order(Order::CreateRevision)
                }
                None => read(KeyRange::prefix(prefix.as_str())),
            };
            let reading = store.read(read).await?;
            overview.more |= reading.more;
            overview.queues.extend(queues(recipe, &prefix, reading));
        }
        Ok(overview)
    }

    /// Returns the recipe and the name of the queue that a key is an entry of.
    #[cfg(all(unix, feature = "control"))]
    pub(crate) fn queue_of<'a>(root: &str, key: &'a [u8]) -> Option<(&'static str, &'a str)> {
        let queue = |recipe| Some((recipe, name(&format!("{root}/{recipe}/"), key)?));
        RECIPES.into_iter().find_map(queue)
    }
}

/// Groups entries by the name in their keys; see `keyspace.rs`.
fn queues(recipe: &'static str, prefix: &str, reading: Reading) -> Vec<QueueView> {
    let mut queues: Vec<(Label, Vec<Entry>)> = Vec::new();
    for entry in reading.entries {
        let Some(name) = name(prefix, &entry.key) else {
            continue;
        };
        match queues.last_mut() {
            Some((last, entries)) if *last == name => entries.push(entry),
            _ => queues.push((name.into(), vec![entry])),
        }
    }
    let view = |(name, entries): (Label, Vec<Entry>)| {
        let (holders, waiting) = Queue::from_entries(&entries).partition();
        QueueView {
            recipe,
            name,
            holders: holders.into_iter().map(entry_view).collect(),
            waiting: waiting.into_iter().map(entry_view).collect(),
        }
    };
    queues.into_iter().map(view).collect()
}

/// Returns the name of the queue in a key, where it follows `prefix` as `LENGTH:NAME`.
fn name<'a>(prefix: &str, key: &'a [u8]) -> Option<&'a str> {
    let key = std::str::from_utf8(key).ok()?;
    let (len, rest) = key.strip_prefix(prefix)?.split_once(':')?;
    rest.get(..len.parse().ok()?)
}

fn entry_view(entry: QueueEntry) -> EntryView {
    EntryView {
        session: entry.session,
        token: entry.token,
        permits: entry.permits.units,
        value: excerpt(&entry.payload.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::coordination::{CoordinatorOptions, Election, Mutex, ReadWriteLock, SessionOptions};
    use crate::process::ProcessSpec;
    use crate::runtime::Identity as _;
    use crate::store::{LocalOptions, LocalStore};
    use crate::testing::run;

    const LIMIT: Duration = Duration::from_secs(5);

    #[test]
    fn overview_lists_holders_and_waiters_with_their_owners() {
        run(0, async |node| {
            let store = LocalStore::start(&node, "store", LocalOptions::default()).unwrap();
            let options = CoordinatorOptions::default();
            let coordinator = Coordinator::start(&node, "coordination", store, options);
            let coordinator = coordinator.await.unwrap();
            let session = || coordinator.session(SessionOptions::default());
            let first = session().await.unwrap();
            let second = session().await.unwrap();
            let held = Mutex::new(&first, "a/1:b").lock(LIMIT).await.unwrap();
            let read = ReadWriteLock::new(&first, "rw").read(LIMIT).await.unwrap();
            let leadership = Election::new(&first, "shop").campaign("tea", LIMIT).await;
            let shared = coordinator.clone();
            let waiting = node.start(ProcessSpec::new("waiter"), |_context| async move {
                let third = shared.session(SessionOptions::default()).await.unwrap();
                drop(Mutex::new(&third, "a/1:b").lock(LIMIT).await);
            });
            waiting.unwrap();
            let overview = loop {
                let overview = Overview::read(&coordinator).await.unwrap();
                if overview.queues[0].waiting.len() == 1 {
                    break overview;
                }
                crate::runtime::Clock::sleep(node.runtime(), Duration::from_millis(10)).await;
            };
            let queues = overview.queues.iter();
            let names = queues.map(|queue| (queue.recipe, queue.name.as_str()));
            let expected = [("mutex", "a/1:b"), ("rwlock", "rw"), ("election", "shop")];
            assert_eq!(names.collect::<Vec<_>>(), expected);
            let mutex = &overview.queues[0];
            assert_eq!(mutex.holders[0].session, Some(first.id()));
            assert_eq!(mutex.holders[0].token, held.token());
            assert_eq!(overview.queues[2].holders[0].value, "tea");
            let owner = |id| {
                let mut sessions = overview.sessions.iter();
                let found = sessions.find(|session| Some(session.session) == id);
                found.unwrap()
            };
            let waiter = owner(mutex.waiting[0].session);
            assert_eq!(waiter.process.as_deref(), Some("waiter"));
            assert_eq!(waiter.node, Some(node.runtime().node()));
            assert_eq!(owner(Some(second.id())).process, None);
            drop((held, read, leadership));
            assert!(node.stop(LIMIT).await);
        });
    }
}
