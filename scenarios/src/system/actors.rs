//! The actors that the nodes run, and a database for their states.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::{
    Actor, ActorContext, ActorResult, Checkpoint, CheckpointStore, ClusterActor, MailboxLimit,
    Resumed,
};
use steadfast::collections::SortedMap;
use steadfast::coordination::FencingToken;
use steadfast::runtime::Clock as _;
use steadfast_sim::SimRuntime;

use super::excuses::{self, Excuse, violate};
use super::ledger::{ledger, simulator};
use super::programs::{Stamp, check_order};
use crate::common::Mutex;

/// An actor whose balances only grow.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Wallet {
    /// The number of deposits with a checkpoint.
    pub(super) saved: u64,
    /// The number of all deposits.
    pub(super) total: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Order {
    Read,
    /// Adds one to both balances, with a checkpoint.
    Deposit,
    /// Adds one to the total, without a checkpoint.
    Tip,
    /// A message whose order is checked, with padding.
    Stamped(Stamp, Vec<u8>),
    /// Sends a tip to the wallet with this key, which may be its own.
    Pay(String),
    /// Calls the wallet with this key.
    Forward(String),
    /// Tips itself at once, and after this time.
    Remind(Duration),
    Work(Duration),
    /// Deposits with an awaited checkpoint, and then waits for this time.
    Promise(Duration),
    /// Requests a checkpoint, usually of an unchanged state.
    Confirm,
    /// Takes this time, and records that the call with this number was handled.
    Serve(Duration, Stamp),
    Delete,
    Fail,
    Panic,
}

impl Actor for Wallet {
    type Message = Order;
    type Reply = Self;

    fn mailbox() -> MailboxLimit<Order> {
        MailboxLimit::messages(4).bytes(30_000, |order| {
            let Order::Stamped(_, padding) = order else {
                return 0;
            };
            padding.len()
        })
    }

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if context.token().is_some() {
            self.check_start(context);
        }
        Ok(())
    }

    async fn handle(
        &mut self,
        order: Order,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<Self> {
        let must_fail = matches!(order, Order::Fail | Order::Panic);
        self.record(context, must_fail);
        match order {
            Order::Read => {}
            Order::Deposit => {
                self.saved += 1;
                self.total += 1;
                context.checkpoint();
            }
            Order::Tip => self.total += 1,
            Order::Stamped(stamp, _) => check_order(context, stamp),
            Order::Pay(key) => {
                // Two wallets may wait for room in each other's mailboxes.
                let other = context.system()?.actor::<Self>(key)?;
                drop(
                    other
                        .within(Duration::from_millis(20))
                        .send(Order::Tip)
                        .await,
                );
            }
            Order::Forward(key) => drop(
                context
                    .system()?
                    .actor::<Self>(key)?
                    .call(Order::Read)
                    .await,
            ),
            Order::Remind(delay) => {
                context.send_self(Order::Tip)?;
                context.send_after(delay, Order::Tip)?;
            }
            Order::Promise(time) => {
                self.saved += 1;
                self.total += 1;
                self.record(context, false);
                context.checkpoint_now(self).await?;
                if let Some(known) = ledger(context).lock().wallets.get_mut(context.key()) {
                    known.acknowledged = known.acknowledged.max(self.saved);
                }
                context.sleep(time).await;
            }
            Order::Confirm => context.checkpoint(),
            Order::Serve(time, stamp) => {
                let shared = ledger(context);
                shared
                    .lock()
                    .handled
                    .entry(stamp.call)
                    .or_default()
                    .push(stamp.number);
                context.sleep(time).await;
            }
            Order::Work(time) => context.sleep(time).await,
            Order::Delete => {
                *self = Self::default();
                context.delete();
            }
            Order::Fail => return Err("the wallet was told to fail".into()),
            Order::Panic => panic!("the wallet was told to panic"),
        }
        self.record(context, false);
        Ok(*self)
    }

    async fn stop(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if context.token().is_none() {
            return Ok(());
        }
        // Half of the handovers must include a change that this hook makes.
        self.total += self.total % 2;
        self.record(context, false);
        if let Some(known) = ledger(context).lock().wallets.get_mut(context.key()) {
            known.awaits_stop = false;
        }
        Ok(())
    }
}

impl ClusterActor for Wallet {
    const NAME: &str = "wallets";
}

impl Wallet {
    /// Checks the state with which an instance starts.
    fn check_start(self, context: &ActorContext<Self>) {
        let subject = format!("wallet {}", context.key());
        let shared = ledger(context);
        let mut ledger = shared.lock();
        let known = ledger.wallets.entry(context.key().to_owned()).or_default();
        let before = *known;
        known.token = context.token();
        known.total = self.total;
        known.has_failed = false;
        known.awaits_stop = true;
        drop(ledger);
        let resumed = context.resumed();
        let is_lost = self.total < before.total;
        for (is_wrong, excuse, invariant) in [
            (
                before.token >= context.token(),
                Excuse::Nothing,
                "tokens_increase",
            ),
            (
                self.saved < before.acknowledged,
                Excuse::Nothing,
                "a_checkpoint_is_never_lost",
            ),
            (
                (is_lost || before.awaits_stop) && resumed == Resumed::Handover,
                Excuse::Nothing,
                "a_handover_is_complete",
            ),
            (
                is_lost && !before.has_failed,
                Excuse::Accident,
                "state_is_lost_only_by_accident",
            ),
        ] {
            if is_wrong {
                let process = context.id();
                let detail =
                    format!("{process} starts from {resumed:?} with {self:?}, after {before:?}");
                simulator(context).note(excuse.complaint(invariant, &subject, detail));
            }
        }
        simulator(context).note(excuses::beginning(&subject));
    }

    /// Records the state of a cluster actor, and checks that no later instance has started.
    fn record(self, context: &ActorContext<Self>, has_failed: bool) {
        let shared = ledger(context);
        let mut ledger = shared.lock();
        let Some(known) = ledger.wallets.get_mut(context.key()) else {
            return;
        };
        known.total = self.total;
        known.has_failed = has_failed;
        let is_stale = known.token > context.token();
        drop(ledger);
        if is_stale {
            let subject = format!("wallet {}", context.key());
            let detail = format!("{} runs after a later instance has started", context.id());
            violate(
                simulator(context),
                "a_child_never_acts_after_its_lease",
                &subject,
                detail,
            );
        }
    }
}

type Row = ((FencingToken, u64), Option<Vec<u8>>);

#[derive(Default)]
struct Table {
    rows: SortedMap<String, Row>,
    saves: u64,
    /// A save that has returned an error, and takes effect after the next one.
    late: Vec<Checkpoint>,
}

/// A database outside the cluster, some of whose saves fail and arrive late.
pub(super) struct Database(pub(super) SimRuntime);

impl CheckpointStore for Database {
    async fn load(&self, key: &str, token: FencingToken) -> ActorResult<Option<Vec<u8>>> {
        self.0.sleep(Duration::from_millis(2)).await;
        let table = self.0.shared_state::<Mutex<Table>>();
        let mut table = table.lock();
        let row = table
            .rows
            .entry(key.to_owned())
            .or_insert(((token, 0), None));
        row.0 = row.0.max((token, 0));
        Ok(row.1.clone())
    }

    async fn save(&self, checkpoints: &[Checkpoint]) -> ActorResult {
        self.0.sleep(Duration::from_millis(2)).await;
        let table = self.0.shared_state::<Mutex<Table>>();
        let table = &mut *table.lock();
        table.saves += 1;
        if table.saves.is_multiple_of(5) {
            table.late = checkpoints.to_vec();
            return Err("the connection was reset".into());
        }
        let mut write = |checkpoint: &Checkpoint| {
            let version = (checkpoint.token, checkpoint.sequence);
            let row = table.rows.get_mut(checkpoint.key.as_str());
            let row = row.filter(|row| row.0 <= version);
            row.map(|row| *row = (version, checkpoint.state.clone()))
        };
        let written = checkpoints.iter().filter_map(&mut write).count();
        for checkpoint in &table.late {
            write(checkpoint);
        }
        if written < checkpoints.len() {
            return Err("a later instance has loaded the state".into());
        }
        Ok(())
    }
}
