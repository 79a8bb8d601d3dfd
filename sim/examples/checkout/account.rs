//! An account whose changes are idempotent, so that its callers can retry after any error.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use steadfast::prelude::*;

/// The number of changes whose IDs are remembered. It must cover the longest retry.
const RECENT_MAX: usize = 1_000;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Account {
    pub(crate) balance: u64,
    /// The latest changes, each with its ID and whether it was accepted.
    pub(crate) recent: VecDeque<(String, bool)>,
    /// The states of the first release lack this field.
    #[serde(default)]
    pub(crate) declined: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum AccountMessage {
    Deposit { id: String, amount: u64 },
    Charge { id: String, amount: u64 },
    Balance,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("the account declined the change")]
pub(crate) struct Declined;

impl Account {
    /// Applies a message, and returns the balance.
    pub(crate) fn apply(&mut self, message: AccountMessage) -> Result<u64, Declined> {
        let (id, balance) = match message {
            AccountMessage::Deposit { id, amount } => (id, self.balance.checked_add(amount)),
            AccountMessage::Charge { id, amount } => (id, self.balance.checked_sub(amount)),
            AccountMessage::Balance => return Ok(self.balance),
        };

        if let Some((_, is_accepted)) = self.recent.iter().find(|(known, _)| *known == id) {
            return is_accepted.then_some(self.balance).ok_or(Declined);
        }

        self.recent.truncate(RECENT_MAX - 1);
        self.recent.push_front((id, balance.is_some()));
        match balance {
            Some(balance) => self.balance = balance,
            None => self.declined += 1,
        }
        balance.ok_or(Declined)
    }
}

impl Actor for Account {
    type Message = AccountMessage;
    type Reply = Result<u64, Declined>;

    async fn handle(
        &mut self,
        message: AccountMessage,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<Self::Reply> {
        // If nothing changes, this costs no write.
        context.checkpoint();
        Ok(self.apply(message))
    }
}

impl ClusterActor for Account {
    const NAME: &str = "account";
}
