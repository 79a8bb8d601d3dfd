//! Checks and converts all stored states of one type, without activating its actors.
//!
//! A conversion replaces a state with an equivalent one, on the condition that it is unchanged, so it
//! needs no coordination with a running instance.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use xxhash_rust::xxh3::xxh3_64;

use super::checkpoint::{CallTimeout, Checkpoint, Database};
use super::definition::ClusterActor;
use super::error::ActorResult;
use super::evidence::attest_fact;
use super::format::{self, Layout};
use super::reminders::Reminders;
use super::saver::{Saver, prefix};
use super::slot::{MOVING, Slot};
use crate::cluster::{
    Alarm, AlarmTime, ChildError, Cluster, Deployment, Directory, DueTime, Fence, StateReport,
    Visit,
};
use crate::label::Label;
use crate::runtime::audit::ActorFact;
use crate::runtime::{AnyRuntime, Clock as _};
use crate::store::{Compare, Entry, KeyRange, Operation, Read, Transaction, Value};
use crate::types::{ErrorCause, FencingToken, Key};

pub(super) const PAGE_LEN: usize = 64;
const PROBLEMS_MAX: usize = 20;
/// The number of failed conversions whose cause is kept. An instance makes up for most of them.
const FAILURES_MAX: usize = 1_024;
/// The time that an active actor has to restart, and then to move its state to the database.
const RESTART_LIMIT: Duration = Duration::from_secs(60);
const MOVE_LIMIT: Duration = Duration::from_secs(10);
const MOVE_CHECK_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn visitor<A: ClusterActor>(saver: Arc<Saver>) -> Arc<Visit> {
    Arc::new(move |cluster, directory, converts| {
        let surveyor = Surveyor {
            cluster,
            directory,
            saver: saver.clone(),
            inspect: format::inspect::<A>,
            convert: format::convert::<A>,
            attest_stored: |runtime, key| {
                attest_fact::<A>(runtime, A::NAME, || (key.clone(), ActorFact::Stored));
            },
        };
        Box::pin(surveyor.run(converts))
    })
}

/// Returns the states that follow `after`, in the database or else in the system's store.
pub(super) async fn page(
    directory: &Directory,
    actor_type: &str,
    database: Option<&dyn Database>,
    after: &str,
    limit: usize,
) -> Result<Vec<Item>, ChildError> {
    if let Some(database) = database {
        let list = async {
            match database.list(after, limit).await {
                Err(error) if error.downcast_ref() == Some(&ChildError::ListUnsupported) => {
                    Ok(None)
                }
                rows => rows.map(Some),
            }
        };
        let timeout = CallTimeout::default();
        let rows = timeout.run(directory.runtime(), Box::pin(list)).await;
        let rows = rows.map_err(ChildError::States)?;
        let rows = rows.ok_or(ChildError::ListUnsupported)?;
        if rows.iter().any(|row| *row.key == *after) {
            let problem = "`CheckpointStore::list` must return only the keys that follow `after`";
            return Err(ChildError::States(problem.into()));
        }
        return Ok(rows.into_iter().map(Item::Row).collect());
    }
    let prefix = prefix(actor_type);
    // No key of an actor contains the byte 0xff.
    let range = KeyRange::between(
        format!("{prefix}{after}\0"),
        [prefix.as_bytes(), &[0xff]].concat(),
    );
    let read = Read::new(range).limit(limit);
    let reading = directory.store().read(read).await?;
    let item = |entry: Entry| {
        let key = String::from_utf8_lossy(&entry.key[prefix.len()..]).into_owned();
        Item::Entry(key.into(), entry)
    };
    Ok(reading.entries.into_iter().map(item).collect())
}

/// A state in the system's store, with its actor's key, or in the database.
pub(super) enum Item {
    Entry(Label, Entry),
    Row(Checkpoint),
}

impl Item {
    pub(super) const fn key(&self) -> &Label {
        match self {
            Self::Entry(key, _) | Self::Row(Checkpoint { key, .. }) => key,
        }
    }

    /// Returns a key that changes when an instance stores another state.
    fn id(&self) -> (Label, Option<u64>) {
        (self.key().clone(), self.state().map(xxh3_64))
    }

    /// Returns the state, unless it is deleted or has moved.
    pub(super) fn state(&self) -> Option<&[u8]> {
        match self {
            Self::Entry(_, entry) => {
                let state = entry.value.strip_prefix(&[MOVING]).unwrap_or(&entry.value);
                (!state.is_empty()).then_some(state)
            }
            Self::Row(row) => row.state.as_deref(),
        }
    }
}

#[derive(Default)]
struct Cursor {
    is_in_database: bool,
    after: String,
}

/// [`format::convert`] for one actor type.
type Convert = fn(&[u8]) -> Result<Option<Value>, Label>;

struct Surveyor {
    cluster: Cluster,
    directory: Arc<Directory>,
    saver: Arc<Saver>,
    inspect: fn(&[u8]) -> Result<Layout, Label>,
    convert: Convert,
    attest_stored: fn(&AnyRuntime, &Label),
}

impl Surveyor {
    async fn run(self, converts: bool) -> Result<StateReport, ChildError> {
        let deployment = Deployment::of(&self.directory, &self.saver.actor_type);
        let database = self.saver.database.as_deref();
        let refuse = |problem: &str| Err(ChildError::States(problem.into()));
        if deployment.is_external && database.is_none() {
            return refuse("they are in a `CheckpointStore`, which this node lacks");
        } else if converts && deployment.has_outdated_host {
            return refuse("a node still has a Steadfast release before 0.1.7: upgrade it first");
        } else if converts && database.is_some() && deployment.has_host_without_database {
            return refuse("a node still lacks the `CheckpointStore`: restart it with one first");
        }
        let mut failures = BTreeMap::new();
        let mut cursor = Cursor::default();
        while converts && let Some(page) = self.next_page(&mut cursor).await? {
            let results = join_all(page.iter().map(|item| self.update(item))).await;
            let failed = page
                .iter()
                .zip(results)
                .filter_map(|(item, result)| Some((item.id(), result.err()?)));
            failures.extend(failed.take(FAILURES_MAX - failures.len()));
        }
        let mut report = StateReport::default();
        let mut cursor = Cursor::default();
        while let Some(page) = self.next_page(&mut cursor).await? {
            for item in page {
                self.count(&item, failures.remove(&item.id()), &mut report);
                // The store may run on the same thread.
                self.directory
                    .runtime()
                    .between_steps("actor.slow_survey")
                    .await;
            }
        }
        Ok(report)
    }

    /// Reads the system's store and then the database. States only move in that direction, so none
    /// is missed.
    async fn next_page(&self, cursor: &mut Cursor) -> Result<Option<Vec<Item>>, ChildError> {
        let database = self.saver.database.as_deref();
        let source = database.filter(|_| cursor.is_in_database);
        let mut page = self.page(source, &cursor.after).await?;
        if page.is_empty() && database.is_some() && !cursor.is_in_database {
            cursor.is_in_database = true;
            page = self.page(database, "").await?;
        }
        let Some(last) = page.last() else {
            return Ok(None);
        };
        cursor.after = last.key().to_string();
        Ok(Some(page))
    }

    async fn page(
        &self,
        database: Option<&dyn Database>,
        after: &str,
    ) -> Result<Vec<Item>, ChildError> {
        let actor_type = &self.saver.actor_type;
        let runtime = self.directory.runtime();
        let len = runtime.threshold("actor.survey.page", PAGE_LEN);
        page(&self.directory, actor_type, database, after, len).await
    }

    fn must_move(&self, item: &Item) -> bool {
        matches!(item, Item::Entry(..)) && self.saver.database.is_some()
    }

    fn count(&self, item: &Item, failure: Option<Label>, report: &mut StateReport) {
        let layout = item.state().map(|state| (self.inspect)(state));
        report.unnamed += usize::from(layout == Some(Ok(Layout::Legacy)));
        let (count, problem) = match layout {
            None => return,
            Some(Err(problem)) => (&mut report.unreadable, Some(problem)),
            Some(Ok(_)) if self.must_move(item) || failure.is_some() => {
                (&mut report.outdated, failure)
            }
            Some(Ok(Layout::Legacy | Layout::Other)) => (&mut report.outdated, failure),
            Some(Ok(Layout::Positional)) => (&mut report.positional, None),
            Some(Ok(Layout::Current | Layout::Similar)) => (&mut report.current, None),
        };
        *count += 1;
        (self.attest_stored)(self.directory.runtime(), item.key());
        if report.problems.len() < PROBLEMS_MAX {
            report
                .problems
                .extend(problem.map(|problem| (item.key().clone(), problem)));
        }
    }

    /// Activates an actor whose alarm is missing or late, as it can be if the store and the database were
    /// restored from different times. The instance then corrects the alarm.
    async fn restore_alarm(&self, item: &Item) -> Result<(), Label> {
        let actor = Key::new(&self.saver.actor_type, item.key());
        let is_late = self.directory.alarm(&actor).time.due > Reminders::first_in(item.state()).due;
        // Only the earliest time is safe without a fence.
        if is_late && let Some(value) = AlarmTime::at(DueTime(0)).encode() {
            let put = self.directory.store().put(Alarm::key(&actor), value).await;
            put.map_err(|error| ErrorCause::new(&error).to_string())?;
        }
        Ok(())
    }

    /// Converts or moves a state, if it is outdated and has not changed meanwhile.
    async fn update(&self, item: &Item) -> Result<(), Label> {
        self.restore_alarm(item).await?;
        let fence = Fence::of_inactive(&Key::new(&self.saver.actor_type, item.key()));
        let converted = match item.state() {
            Some(_) if self.must_move(item) => {
                let moved = Box::pin(self.move_to_database(item.key(), fence)).await;
                return moved.map_err(|error| ErrorCause::new(&*error).to_string().into());
            }
            Some(state) => match (self.convert)(state)? {
                None => return Ok(()),
                Some(converted) => Some(converted),
            },
            None => None,
        };
        let (entry, mut transaction) = match (item, converted) {
            (Item::Row(_), None) => return Ok(()),
            (Item::Row(row), Some(value)) => {
                return Box::pin(self.convert_row(row, value, fence)).await;
            }
            (Item::Entry(_, entry), _)
                if entry.value.starts_with(&[MOVING]) && !self.must_move(item) =>
            {
                return Ok(());
            }
            (Item::Entry(_, entry), Some(value)) => {
                (entry, Transaction::of([Operation::put(&entry.key, value)]))
            }
            // Only an active actor needs the mark of a deleted or moved state.
            (Item::Entry(_, entry), None) => (
                entry,
                Transaction::when([fence.compare()]).then([Operation::delete(&entry.key)]),
            ),
        };
        transaction
            .compares
            .push(Compare::mod_revision(&entry.key, entry.mod_revision));
        let done = self.directory.store().transact(transaction).await;
        done.map(drop)
            .map_err(|error| ErrorCause::new(&error).to_string().into())
    }

    /// Replaces the state of a row with `value`, which is its conversion.
    async fn convert_row(&self, row: &Checkpoint, value: Value, fence: Fence) -> Result<(), Label> {
        let runtime = self.directory.runtime();
        let record = Read::new(KeyRange::key(&fence.key));
        let record = self.directory.store().read(record).await;
        let record = record.map_err(|error| ErrorCause::new(&error).to_string())?;
        // For an inactive actor, this lies between the tokens of all earlier and all later instances.
        let token = FencingToken(record.revision);
        // A row accepts its own numbers only until an instance loads or saves it.
        let (token, sequence, value) = if record.entries.is_empty() && token > row.token {
            // The load rejects the delayed writes of earlier instances and conversions, which could
            // restore their layout. That of an active actor has already done so.
            let state = self.saver.load(runtime, &row.key, token).await?;
            let converted = state.map(|state| (self.convert)(&state));
            let Some(value) = converted.transpose()?.flatten() else {
                return Ok(());
            };
            (token, 0, value)
        } else {
            (row.token, row.sequence, value)
        };
        let row = Checkpoint::new(&row.key, token, sequence, Some(value.to_vec()));
        self.saver.save_alone(runtime, row).await
    }

    async fn move_to_database(&self, key: &Label, fence: Fence) -> ActorResult {
        let store = self.directory.store();
        let runtime = self.directory.runtime();
        let mut deadline = None;
        // An active actor may be passivated at any time.
        let inactive_at = loop {
            let record = store.read(Read::new(KeyRange::key(&fence.key))).await?;
            if record.entries.is_empty() {
                break record.revision;
            }
            let Some(deadline) = deadline else {
                let actor_type = &self.saver.actor_type;
                let restart = self.cluster.restart_child(actor_type, key, RESTART_LIMIT);
                match restart.await {
                    Ok(()) | Err(ChildError::NotFound(_)) => {}
                    Err(error) => return Err(error.into()),
                }
                deadline = Some(runtime.now() + MOVE_LIMIT);
                continue;
            };
            if store.get(self.saver.store_key(key)).await?.is_none() {
                return Ok(());
            } else if runtime.now() >= deadline {
                return Err(
                    format!("its new instance has not moved it within {MOVE_LIMIT:?}").into(),
                );
            }
            let interval = runtime.interval("actor.survey.poll", MOVE_CHECK_INTERVAL);
            runtime.sleep(interval).await;
        };
        // This lies between the tokens of all earlier and all later instances.
        let token = FencingToken(inactive_at);
        let mut slot = Slot::new(
            self.saver.clone(),
            self.directory.clone(),
            key.clone(),
            token,
            fence,
        );
        slot.load().await?;
        Ok(())
    }
}
