//! No money is lost or created while the nodes crash and are upgraded.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::prelude::*;
use steadfast_sim::{TestError, World};

use crate::account::{Account, AccountMessage, Change};
use crate::order::{Order, OrderMessage, Stage};

const SECOND: Duration = Duration::from_secs(1);
const ORDERS: u32 = 40;
const PRICE: u64 = 10;
const SALARY: u64 = 150;

/// The account of the first release.
#[derive(Default, Serialize, Deserialize)]
struct FirstAccount {
    balance: u64,
    recent: VecDeque<(String, bool)>,
}

impl Actor for FirstAccount {
    type Message = AccountMessage;
    type Reply = ();

    async fn handle(
        &mut self,
        message: AccountMessage,
        context: &mut ActorContext<Self>,
    ) -> ActorResult {
        let mut account = Account {
            balance: self.balance,
            recent: std::mem::take(&mut self.recent),
            declined: 0,
        };
        match message {
            AccountMessage::Apply(id, change, caller) => {
                context.reply(caller, account.apply(id, change));
            }
            AccountMessage::Balance(caller) => context.reply(caller, account.balance),
        }
        self.balance = account.balance;
        self.recent = account.recent;
        context.checkpoint();
        Ok(())
    }
}

impl ClusterActor for FirstAccount {
    const NAME: &str = Account::NAME;
}

/// Compiles the order again, because a call on one node needs the account's type of that release.
#[path = ".."]
mod first {
    #[allow(clippy::duplicate_mod, reason = "each release has its own types")]
    pub(super) mod order;

    mod account {
        pub(super) use crate::account::{AccountMessage, Change, Declined};
        pub(super) use crate::tests::FirstAccount as Account;
    }
}

fn first_release(builder: SystemBuilder) -> SystemBuilder {
    builder
        .actors::<FirstAccount>()
        .actors::<first::order::Order>()
}

/// Calls an actor through each node in turn, until it replies.
async fn ask<A: ClusterActor, T: Send + 'static>(
    world: &World,
    key: &str,
    message: impl Fn(ReplyTo<T>) -> A::Message,
) -> Result<T, TestError> {
    for node in [1, 2, 3].repeat(10) {
        let actor = world.system(NodeId(node)).await.actor::<A>(key)?;
        if let Ok(reply) = actor.within(SECOND * 2).ask(&message).await {
            return Ok(reply);
        }
    }
    Err(format!("{key} does not reply").into())
}

#[test]
fn every_order_is_paid_or_refunded_through_an_upgrade() {
    steadfast_sim::test("checkout")
        .seeds(0..3)
        .duration(SECOND * 100)
        .rolling_upgrade(first_release, crate::service)
        // The first release refuses an account that has the new field.
        .without_rollback()
        .crash("n2", SECOND * 8..SECOND * 10)
        .run(async |world| {
            let deposit =
                |caller| AccountMessage::Apply("salary".into(), Change::Deposit(SALARY), caller);
            ask::<Account, _>(&world, "alice", deposit).await??;

            for number in 0..ORDERS {
                let key = number.to_string();
                let place = |caller| OrderMessage::Place {
                    account: "alice".into(),
                    price: PRICE,
                    confirm_within: SECOND * 5,
                    caller,
                };
                ask::<Order, _>(&world, &key, place).await?;
                if number % 2 == 0 {
                    ask::<Order, _>(&world, &key, OrderMessage::Confirm).await?;
                }
                world.sleep(SECOND).await;
            }
            world.sleep(SECOND * 20).await;

            // The refunds must have happened without a message to their orders.
            let balance = ask::<Account, _>(&world, "alice", AccountMessage::Balance).await?;
            let mut paid = 0;
            for number in 0..ORDERS {
                let key = number.to_string();
                let stage = ask::<Order, _>(&world, &key, OrderMessage::Stage).await?;
                if stage == Stage::Confirmed {
                    paid += PRICE;
                } else {
                    assert_eq!(stage, Stage::Cancelled);
                }
            }
            assert!(paid > 0);
            assert_eq!(balance, SALARY - paid);
            Ok(())
        });
}

#[test]
fn caller_keeps_waiting_while_the_node_of_the_account_is_down() {
    steadfast_sim::test("checkout_outage")
        .seeds(0..1)
        .duration(SECOND * 60)
        .end_early()
        .system_per_node(|node, builder| match node {
            NodeId(3) => builder.actors::<Account>(),
            _ => builder.actors::<Order>(),
        })
        .crash("n3", SECOND * 3..SECOND * 15)
        .run(async |world| {
            world.sleep_until(SECOND * 8).await;
            let order = world.system(NodeId(1)).await.actor::<Order>("book")?;
            let place = |caller| OrderMessage::Place {
                account: "alice".into(),
                price: 0,
                confirm_within: SECOND * 5,
                caller,
            };
            assert_eq!(order.ask(place).await?, Stage::Charged);
            Ok(())
        });
}
