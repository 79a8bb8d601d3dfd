//! An order that calls its account only from reminders. Each intent is thus stored before the call,
//! and retried after an error or a crash.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::prelude::*;

use super::account::{Account, AccountMessage, Change, Declined};

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    #[default]
    Missing,
    Charging,
    Charged,
    Refunding,
    Confirmed,
    Cancelled,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Order {
    stage: Stage,
    account: String,
    price: u64,
    /// The callers of `Place` that wait for the charge.
    #[serde(skip)]
    waiting: Vec<ReplyTo<Stage>>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum OrderMessage {
    /// Replies once the account has accepted or declined the charge.
    Place {
        account: String,
        price: u64,
        confirm_within: Duration,
        caller: ReplyTo<Stage>,
    },
    /// Replies whether the order is confirmed.
    Confirm(ReplyTo<bool>),
    Stage(ReplyTo<Stage>),

    // The messages of reminders. They are stored, so later releases must still decode them.
    Charge {
        confirm_within: Duration,
    },
    Expire,
    Refund,
}

impl Order {
    /// Changes the account. A retry in the same stage has the same ID, and so is applied only once.
    ///
    /// Returns `None` if the call has failed, as it does while the account's node is down. Returning
    /// that error from the handler would fail this actor, and all callers that wait for it.
    async fn settle(
        &self,
        change: Change,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<Option<Result<(), Declined>>> {
        let id = format!("{}/{:?}", context.key(), self.stage);
        let account = context.system()?.actor::<Account>(&self.account)?;
        let apply = |caller| AccountMessage::Apply(id, change, caller);
        Ok(account.within(CALL_TIMEOUT).ask(apply).await.ok())
    }
}

impl Actor for Order {
    type Message = OrderMessage;
    type Reply = ();

    async fn handle(
        &mut self,
        message: OrderMessage,
        context: &mut ActorContext<Self>,
    ) -> ActorResult {
        // Setting, cancelling or handling a reminder also stores the state.
        match message {
            OrderMessage::Place {
                account,
                price,
                confirm_within,
                caller,
            } => {
                if self.stage == Stage::Missing {
                    self.stage = Stage::Charging;
                    self.account = account;
                    self.price = price;
                    let charge = OrderMessage::Charge { confirm_within };
                    context.remind("charge", Duration::ZERO, charge)?;
                }
                self.waiting.retain(ReplyTo::is_awaited);
                self.waiting.push(caller);
            }
            OrderMessage::Confirm(caller) => {
                if self.stage == Stage::Charged {
                    self.stage = Stage::Confirmed;
                    context.cancel_reminder("deadline");
                }
                context.reply(caller, self.stage == Stage::Confirmed);
            }
            OrderMessage::Stage(caller) => context.reply(caller, self.stage),
            OrderMessage::Charge { confirm_within } => {
                match self.settle(Change::Charge(self.price), context).await? {
                    Some(Ok(())) => {
                        self.stage = Stage::Charged;
                        context.remind("deadline", confirm_within, OrderMessage::Expire)?;
                    }
                    Some(Err(Declined)) => self.stage = Stage::Cancelled,
                    None => context.remind("charge", RETRY_DELAY, message)?,
                }
            }
            OrderMessage::Expire => {
                // This stage is stored first, so that a refunded order cannot be confirmed.
                self.stage = Stage::Refunding;
                context.remind("refund", Duration::ZERO, OrderMessage::Refund)?;
            }
            OrderMessage::Refund => {
                match self.settle(Change::Deposit(self.price), context).await? {
                    Some(refund) => self.stage = refund.map(|()| Stage::Cancelled)?,
                    None => context.remind("refund", RETRY_DELAY, message)?,
                }
            }
        }

        if self.stage != Stage::Charging {
            for caller in self.waiting.drain(..) {
                context.reply(caller, self.stage);
            }
        }
        Ok(())
    }
}

impl ClusterActor for Order {
    const NAME: &str = "order";
}
