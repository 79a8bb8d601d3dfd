//! A `CheckpointStore` in memory, whose calls fail on demand.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use steadfast::actor::{ActorResult, Checkpoint, CheckpointStore};
use steadfast::coordination::FencingToken;
use steadfast::runtime::Clock as _;
use steadfast_sim::SimRuntime;

use crate::common::Mutex;
use crate::common::model::ms;

const REFUSED: &str = "connection refused";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SaveFault {
    Rejected,
    Panic,
    /// Only the first row of a batch is written, and the save fails.
    Partial,
    /// The save fails, and its rows arrive after those of the next one.
    Late,
    /// The save succeeds, and its rows arrive again, as after a retry inside the database's client.
    Repeated,
    /// The save takes so long that the next batch does not wait for it.
    Slow,
}

/// The rows of a [`Database`], and its faults.
#[derive(Debug, Default)]
pub struct Table {
    /// The row of each actor.
    pub rows: BTreeMap<String, Checkpoint>,
    /// Whether every call fails.
    pub is_down: bool,
    /// The time that a save takes beyond a millisecond.
    pub save_latency: Duration,
    /// The time that a load takes beyond a millisecond.
    pub load_latency: Duration,
    /// A key whose saves never return.
    pub locked: Option<&'static str>,
    /// The faults of the next saves, last first.
    pub(crate) faults: Vec<SaveFault>,
    /// The number of loads and lists that fail next.
    pub(crate) failing_reads: u8,
    /// A key that fails each batch that contains it, and the number of those batches.
    pub(crate) bad_row: Option<(String, usize)>,
    /// The rows that arrive again after each save.
    pub(crate) late: Vec<Checkpoint>,
}

impl Table {
    /// Drops the late copies of a row's last write. The conversion of an active actor must reuse its
    /// numbers, so the manual states that a copy can undo it.
    pub(crate) fn forget_repetitions(&mut self, key: &str) {
        if let Some(row) = self.rows.get(key) {
            let id = |row: &Checkpoint| (row.key.clone(), row.token, row.sequence);
            self.late.retain(|late| id(late) != id(row));
        }
    }

    fn admit_read(&mut self) -> ActorResult {
        if self.is_down {
            return Err(REFUSED.into());
        }
        if self.failing_reads == 0 {
            return Ok(());
        }
        self.failing_reads -= 1;
        Err("injected failure of a read".into())
    }

    /// Returns a row, after it has fenced off all tokens below `token`.
    pub(crate) fn claim(&mut self, key: &str, token: FencingToken) -> &Checkpoint {
        let new = Checkpoint::new(key, token, 0, None);
        let row = self.rows.entry(key.into()).or_insert(new);
        if token > row.token {
            (row.token, row.sequence) = (token, 0);
        }
        row
    }

    pub(crate) fn page(&self, after: &str, limit: usize) -> Vec<Checkpoint> {
        let rows = self.rows.values().filter(|row| &*row.key > after);
        rows.take(limit).cloned().collect()
    }

    /// Applies the late rows that are not stale.
    pub(crate) fn write_late(&mut self) {
        for row in self.late.clone() {
            // Discarded: its caller has stopped waiting.
            drop(self.write(&row));
        }
    }

    pub(crate) fn write(&mut self, new: &Checkpoint) -> ActorResult {
        let row = self.rows.get_mut(&*new.key).ok_or("no such row")?;
        if (new.token, new.sequence) < (row.token, row.sequence) {
            return Err("the checkpoint is stale".into());
        }
        *row = new.clone();
        Ok(())
    }
}

/// The database of a run, which is its shared state.
#[derive(Debug, Default)]
pub struct Database(Mutex<Table>);

impl Database {
    /// Locks the table.
    pub fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock()
    }
}

/// A node's connection to the [`Database`].
#[derive(Debug, Clone, Copy)]
pub struct Connection;

/// Returns the database after a round trip, which `delay` prolongs.
async fn reach(delay: impl FnOnce(&mut Table) -> Duration) -> Arc<Database> {
    let runtime = SimRuntime::current().expect("an actor runs on a node");
    let database = runtime.shared_state::<Database>();
    let delay = delay(&mut database.table());
    runtime.sleep(ms(1) + delay).await;
    database
}

impl CheckpointStore for Connection {
    async fn load(&self, key: &str, token: FencingToken) -> ActorResult<Option<Vec<u8>>> {
        let database = reach(|table| table.load_latency).await;
        let mut table = database.table();
        table.admit_read()?;
        let row = table.claim(key, token);
        if token < row.token {
            return Err("the instance is stale".into());
        }
        Ok(row.state.clone())
    }

    async fn save(&self, checkpoints: &[Checkpoint]) -> ActorResult {
        let (mut fault, mut locked) = (None, None);
        let delay = |table: &mut Table| {
            (fault, locked) = (table.faults.pop(), table.locked);
            let is_slow = fault == Some(SaveFault::Slow);
            table.save_latency + ms(if is_slow { 1_499 } else { 0 })
        };
        let database = reach(delay).await;
        if checkpoints.iter().any(|row| Some(&*row.key) == locked) {
            return std::future::pending().await;
        }
        let mut table = database.table();
        if table.is_down {
            return Err(REFUSED.into());
        }
        if let Some((key, count)) = &mut table.bad_row
            && checkpoints.iter().any(|row| *row.key == **key)
        {
            *count += 1;
            return Err("injected failure of a row".into());
        }
        match fault {
            Some(SaveFault::Rejected) => {}
            Some(SaveFault::Panic) => {
                drop(table);
                panic!("injected panic in a save");
            }
            Some(SaveFault::Partial) => table.write(&checkpoints[0])?,
            Some(SaveFault::Late) => table.late.extend_from_slice(checkpoints),
            Some(SaveFault::Repeated | SaveFault::Slow) | None => {
                if fault == Some(SaveFault::Repeated) {
                    table.late.extend_from_slice(checkpoints);
                }
                checkpoints.iter().try_for_each(|row| table.write(row))?;
                table.write_late();
                return Ok(());
            }
        }
        Err("injected failure of a save".into())
    }

    async fn list(&self, after: &str, limit: usize) -> ActorResult<Vec<Checkpoint>> {
        let database = reach(|_| Duration::ZERO).await;
        let mut table = database.table();
        table.admit_read()?;
        Ok(table.page(after, limit.min(3)))
    }
}
