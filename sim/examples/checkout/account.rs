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
    /// Applies a change, unless its ID is a recent one.
    Apply(String, Change, ReplyTo<Result<(), Declined>>),
    Balance(ReplyTo<u64>),
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Change {
    Deposit(u64),
    Charge(u64),
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("the account declined the change")]
pub(crate) struct Declined;

impl Account {
    pub(crate) fn apply(&mut self, id: String, change: Change) -> Result<(), Declined> {
        if let Some((_, is_accepted)) = self.recent.iter().find(|(known, _)| *known == id) {
            return is_accepted.then_some(()).ok_or(Declined);
        }

        let balance = match change {
            Change::Deposit(amount) => self.balance.checked_add(amount),
            Change::Charge(amount) => self.balance.checked_sub(amount),
        };
        self.recent.truncate(RECENT_MAX - 1);
        self.recent.push_front((id, balance.is_some()));
        match balance {
            Some(balance) => self.balance = balance,
            None => self.declined += 1,
        }
        balance.map(drop).ok_or(Declined)
    }
}

impl Actor for Account {
    type Message = AccountMessage;
    type Reply = ();

    async fn handle(
        &mut self,
        message: AccountMessage,
        context: &mut ActorContext<Self>,
    ) -> ActorResult {
        // If nothing changes, this costs no write.
        context.checkpoint();
        match message {
            AccountMessage::Apply(id, change, caller) => {
                context.reply(caller, self.apply(id, change));
            }
            AccountMessage::Balance(caller) => context.reply(caller, self.balance),
        }
        Ok(())
    }
}

impl ClusterActor for Account {
    const NAME: &str = "account";
}
