//! Three releases of one type of actors, which holds a sample.

use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use steadfast::actor::{
    Actor, ActorContext, ActorError, ActorResult, ActorType, ClusterActor, Durability, StoredState,
};
use steadfast::cluster::Encoding;
use steadfast::{System, SystemBuilder};

use super::super::sample::Sample;
use crate::common::model::database::Connection;
use crate::common::model::{Checked, LONG, ms};

pub(super) const NAME: &str = "ledgers";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Release {
    First,
    /// Adds a field with a default.
    Extended,
    /// Removes that field again, with a new state version and a migration.
    Migrated,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Command {
    Read,
    Set(Sample),
    Checkpoint(Sample),
    Delete,
    Fail,
    /// Keeps the handler busy, and then stores a checkpoint that must never take effect.
    Hang,
}

#[derive(Default, Serialize, Deserialize)]
struct Plain {
    sample: Sample,
}

#[derive(Default, Serialize, Deserialize)]
struct Extended {
    sample: Sample,
    #[serde(default)]
    note: u8,
}

trait Fields: Default + Serialize + DeserializeOwned + Send + 'static {
    fn sample(&mut self) -> &mut Sample;
}

impl Fields for Plain {
    fn sample(&mut self) -> &mut Sample {
        &mut self.sample
    }
}

impl Fields for Extended {
    fn sample(&mut self) -> &mut Sample {
        &mut self.sample
    }
}

/// A token of which each busy handler holds a clone.
pub(super) type Busy = Arc<()>;

#[derive(Default, Serialize, Deserialize)]
#[serde(transparent)]
struct Ledger<F, const VERSION: u32> {
    fields: F,
    #[serde(skip)]
    busy: std::sync::Weak<()>,
}

impl<F: Fields, const VERSION: u32> Actor for Ledger<F, VERSION> {
    type Message = Command;
    /// The sample that the handler found.
    type Reply = Sample;

    async fn handle(
        &mut self,
        command: Command,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<Sample> {
        let found = self.fields.sample().clone();
        match command {
            Command::Read => {}
            Command::Set(sample) => *self.fields.sample() = sample,
            Command::Checkpoint(sample) => {
                *self.fields.sample() = sample;
                context.checkpoint();
            }
            Command::Delete => context.delete(),
            Command::Fail => return Err("injected failure in the ledger".into()),
            Command::Hang => {
                let _busy = self.busy.upgrade();
                context.sleep(ms(1_000)).await;
                *self.fields.sample() = Sample::Char('!');
                context.checkpoint();
            }
        }
        Ok(found)
    }
}

impl<F: Fields, const VERSION: u32> ClusterActor for Ledger<F, VERSION> {
    const NAME: &str = NAME;
    const STATE_VERSION: u32 = VERSION;
    const ENCODING: Encoding = match VERSION {
        1 => Encoding::Positional,
        _ => Encoding::Named,
    };

    fn migrate_state(stored: StoredState<'_>) -> ActorResult<Self> {
        if stored.version() != 1 {
            return Err("unknown state version".into());
        }
        let extended = stored.decode().map(|Extended { sample, .. }| sample);
        let mut ledger = Self::default();
        *ledger.fields.sample() =
            extended.or_else(|_| stored.decode().map(|Plain { sample }| sample))?;
        Ok(ledger)
    }

    fn durability() -> Durability {
        Durability::MayLoseChanges
    }
}

/// Evaluates an expression with `$ledger` as the type of a release.
macro_rules! with_type {
    ($release:expr, $ledger:ident => $body:expr) => {
        match $release {
            Release::First => {
                type $ledger = Ledger<Plain, 1>;
                $body
            }
            Release::Extended => {
                type $ledger = Ledger<Extended, 1>;
                $body
            }
            Release::Migrated => {
                type $ledger = Ledger<Plain, 2>;
                $body
            }
        }
    };
}

impl Release {
    pub(super) const ALL: [Self; 3] = [Self::First, Self::Extended, Self::Migrated];

    /// Returns whether this release can load a sample that `writer` has stored.
    pub(super) fn reads(self, writer: Self, sample: &Sample) -> bool {
        let gains_field = (writer, self) == (Self::First, Self::Extended);
        self == writer || self == Self::Migrated || gains_field && !sample.needs_positions()
    }

    pub(super) fn add_to(
        self,
        builder: SystemBuilder,
        database: Option<Connection>,
        busy: &Busy,
    ) -> SystemBuilder {
        let busy = Arc::downgrade(busy);
        with_type!(self, A => {
            let ledgers = ActorType::<A>::new().prepare(move |ledger| ledger.busy = busy.clone());
            let ledgers = ledgers.passivate_after(LONG).rebalance(0).intensity(100, ms(100));
            let ledgers = ledgers.backoff(ms(1), ms(1));
            builder.actors_with(database.into_iter().fold(ledgers, ActorType::checkpoints))
        })
    }

    pub(super) async fn call(
        self,
        system: &System,
        key: &str,
        limit: Duration,
        command: Command,
    ) -> Checked<Result<Sample, ActorError>> {
        with_type!(self, A => {
            let address = system.actor::<A>(key)?.within(limit);
            Ok(Box::pin(address.call(command)).await)
        })
    }
}
