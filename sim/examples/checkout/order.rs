//! An order, which stores each intent before it calls the account, and resumes it after a crash.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::TimerId;
use steadfast::prelude::*;

use crate::account::{Account, AccountMessage, Declined};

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
    /// The Unix time by which the order must be confirmed.
    deadline: Duration,
    #[serde(skip)]
    timer: Option<TimerId>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum OrderMessage {
    Place {
        account: String,
        price: u64,
        confirm_within: Duration,
    },
    Confirm,
    Stage,
}

impl Order {
    /// Completes the current stage, or sets a timer to try again.
    async fn advance(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if let Some(timer) = self.timer.take() {
            context.cancel(timer);
        }

        let delay = loop {
            let remaining = self.deadline.saturating_sub(context.runtime().unix_time());
            self.stage = match self.stage {
                Stage::Missing | Stage::Confirmed | Stage::Cancelled => return Ok(()),
                Stage::Charged if remaining.is_zero() => Stage::Refunding,
                Stage::Charged => break remaining,
                Stage::Charging | Stage::Refunding => match self.settle(context).await? {
                    Some(stage) => stage,
                    None => break RETRY_DELAY,
                },
            };
        };

        // Every message advances the order, so the timer needs none of its own.
        self.timer = Some(context.send_after(delay, OrderMessage::Stage)?);
        Ok(())
    }

    /// Charges or refunds the account. Returns the next stage, or `None` if it must be retried.
    async fn settle(&self, context: &mut ActorContext<Self>) -> ActorResult<Option<Stage>> {
        // Without this, a crash during the call would forget that the account may have changed.
        context.checkpoint_now(self).await?;

        let is_charge = self.stage == Stage::Charging;
        let id = format!("{}/{:?}", context.key(), self.stage);
        let amount = self.price;
        let message = if is_charge {
            AccountMessage::Charge { id, amount }
        } else {
            AccountMessage::Deposit { id, amount }
        };

        let account = context.system()?.actor::<Account>(&self.account)?;
        match account.within(CALL_TIMEOUT).call(message).await {
            Ok(Ok(_)) if is_charge => Ok(Some(Stage::Charged)),
            Ok(Err(Declined)) if !is_charge => Err("the account declined a refund".into()),
            Ok(_) => Ok(Some(Stage::Cancelled)),
            Err(error) => {
                tracing::warn!(order = context.key(), %error, "retrying");
                Ok(None)
            }
        }
    }
}

impl Actor for Order {
    type Message = OrderMessage;
    type Reply = Stage;

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        // Timers are not stored.
        context.send_self(OrderMessage::Stage)?;
        Ok(())
    }

    async fn handle(
        &mut self,
        message: OrderMessage,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<Stage> {
        let now = context.runtime().unix_time();
        match message {
            OrderMessage::Place {
                account,
                price,
                confirm_within,
            } if self.stage == Stage::Missing => {
                self.stage = Stage::Charging;
                self.account = account;
                self.price = price;
                self.deadline = now + confirm_within;
            }
            OrderMessage::Confirm if self.stage == Stage::Charged && now < self.deadline => {
                self.stage = Stage::Confirmed;
            }
            // A repeated message changes nothing.
            OrderMessage::Place { .. } | OrderMessage::Confirm | OrderMessage::Stage => {}
        }

        self.advance(context).await?;
        if self.stage != Stage::Missing {
            context.checkpoint();
        }
        Ok(self.stage)
    }
}

impl ClusterActor for Order {
    const NAME: &str = "order";
}
