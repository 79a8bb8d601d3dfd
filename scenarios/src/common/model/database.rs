//! A `CheckpointStore` in memory, whose calls fail on demand.

use std::sync::Arc;

use steadfast::__private::collections::SortedMap;
use steadfast::actor::{ActorResult, Checkpoint, CheckpointStore};
use steadfast::coordination::FencingToken;
use steadfast_sim::World;

use crate::common::Mutex;
use crate::common::model::ms;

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

#[derive(Default)]
pub(crate) struct Table {
    pub(crate) rows: SortedMap<String, Checkpoint>,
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
            let id = |it: &Checkpoint| (it.key.clone(), it.token, it.sequence);
            self.late.retain(|late| id(late) != id(row));
        }
    }

    fn admit_read(&mut self) -> ActorResult {
        if self.failing_reads == 0 {
            return Ok(());
        }
        self.failing_reads -= 1;
        Err("injected failure of a read".into())
    }

    fn write(&mut self, new: &Checkpoint) -> ActorResult {
        let row = self.rows.get_mut(&*new.key).ok_or("no such row")?;
        if (new.token, new.sequence) < (row.token, row.sequence) {
            return Err("the checkpoint is stale".into());
        }
        *row = new.clone();
        Ok(())
    }
}

#[derive(Clone)]
pub(crate) struct Database {
    pub(crate) world: World,
    pub(crate) table: Arc<Mutex<Table>>,
}

impl CheckpointStore for Database {
    async fn load(&self, key: &str, token: FencingToken) -> ActorResult<Option<Vec<u8>>> {
        self.world.sleep(ms(1)).await;
        let mut table = self.table.lock();
        table.admit_read()?;
        let new = Checkpoint::new(key, token, 0, None);
        let row = table.rows.entry(key.into()).or_insert(new);
        if token < row.token {
            return Err("the instance is stale".into());
        } else if token > row.token {
            (row.token, row.sequence) = (token, 0);
        }
        Ok(row.state.clone())
    }

    async fn save(&self, checkpoints: &[Checkpoint]) -> ActorResult {
        let fault = self.table.lock().faults.pop();
        let latency = if fault == Some(SaveFault::Slow) {
            1_500
        } else {
            1
        };
        self.world.sleep(ms(latency)).await;
        let mut table = self.table.lock();
        if let Some((key, count)) = &mut table.bad_row
            && checkpoints.iter().any(|it| *it.key == **key)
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
                for row in table.late.clone() {
                    // Discarded: its caller has stopped waiting.
                    drop(table.write(&row));
                }
                return Ok(());
            }
        }
        Err("injected failure of a save".into())
    }

    async fn list(&self, after: &str, limit: usize) -> ActorResult<Vec<Checkpoint>> {
        self.world.sleep(ms(1)).await;
        let mut table = self.table.lock();
        table.admit_read()?;
        let rows = table.rows.values().filter(|row| &*row.key > after);
        Ok(rows.take(limit.min(3)).cloned().collect())
    }
}
