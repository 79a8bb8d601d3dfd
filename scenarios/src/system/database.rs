//! A database for the states of actors.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast::actor::{ActorResult, Checkpoint, CheckpointStore};
use steadfast::coordination::FencingToken;
use steadfast::runtime::{Clock as _, Observer as _};
use steadfast_sim::SimRuntime;

use super::actors::Wallet;
use super::ledger::Ledger;
use super::notes::Note;
use crate::common::Mutex;
use crate::common::model::database::Table;

const LATENCY: Duration = Duration::from_millis(2);

#[derive(Default)]
struct State {
    table: Table,
    saves: u64,
    /// The keys whose last save has failed.
    failed: BTreeSet<String>,
}

/// A database outside the cluster. Some of its saves fail and arrive late, and it rejects the rows
/// that a [script](super::scripts::Script) selects.
pub(super) struct Database(pub(super) SimRuntime);

impl Database {
    /// Returns the time after which a batch fails, if one of its rows is to be rejected.
    fn rejection(&self, checkpoints: &[Checkpoint]) -> Option<Duration> {
        let ledger = self.0.shared_state::<Mutex<Ledger>>();
        let scripts = &mut ledger.lock().scripts;
        checkpoints.iter().find_map(|checkpoint| {
            let script = scripts.get_mut(checkpoint.key.as_str())?;
            script.rejections = script.rejections.checked_sub(1)?;
            Some(script.rejection_delay)
        })
    }

    async fn write(&self, checkpoints: &[Checkpoint]) -> ActorResult {
        self.0.sleep(LATENCY).await;
        let rejection = self.rejection(checkpoints);
        let has_others = rejection.is_some() && checkpoints.len() > 1;
        self.0
            .sometimes("a rejected row shares its batch", has_others);
        if let Some(delay) = rejection {
            if !delay.is_zero() {
                self.0.sleep(delay).await;
            }
            return Err("a row violates a constraint".into());
        }
        let state = self.0.shared_state::<Mutex<State>>();
        let State { table, saves, .. } = &mut *state.lock();
        *saves += 1;
        if saves.is_multiple_of(5) {
            table.late = checkpoints.to_vec();
            return Err("the connection was reset".into());
        }
        let fenced = checkpoints.iter().filter(|row| table.write(row).is_err());
        let is_fenced = fenced.count() > 0;
        table.write_late();
        self.0.sometimes("the database fences a save", is_fenced);
        if is_fenced {
            return Err("a later instance has loaded the state".into());
        }
        Ok(())
    }
}

impl CheckpointStore for Database {
    async fn load(&self, key: &str, token: FencingToken) -> ActorResult<Option<Vec<u8>>> {
        self.0.sleep(LATENCY).await;
        let state = self.0.shared_state::<Mutex<State>>();
        Ok(state.lock().table.claim(key, token).state.clone())
    }

    async fn save(&self, checkpoints: &[Checkpoint]) -> ActorResult {
        let result = self.write(checkpoints).await;
        let has_failed = result.is_err();
        let state = self.0.shared_state::<Mutex<State>>();
        for key in checkpoints.iter().map(|saved| saved.key.to_string()) {
            let had_failed = state.lock().failed.remove(&key);
            if had_failed != has_failed {
                let actor = Wallet::key(&key);
                self.0.fact(Note::Saves { actor, has_failed });
            }
            state.lock().failed.extend(has_failed.then_some(key));
        }
        result
    }

    async fn list(&self, after: &str, limit: usize) -> ActorResult<Vec<Checkpoint>> {
        self.0.sleep(LATENCY).await;
        let state = self.0.shared_state::<Mutex<State>>();
        Ok(state.lock().table.page(after, limit))
    }
}
