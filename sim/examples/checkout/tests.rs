//! No money is lost or created while the nodes crash and are upgraded.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::prelude::*;
use steadfast_sim::{TestError, World};

use crate::account::{Account, AccountMessage, Declined};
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
    type Reply = Result<u64, Declined>;

    async fn handle(
        &mut self,
        message: AccountMessage,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<Self::Reply> {
        let mut account = Account {
            balance: self.balance,
            recent: std::mem::take(&mut self.recent),
            declined: 0,
        };
        let reply = account.apply(message);
        self.balance = account.balance;
        self.recent = account.recent;
        context.checkpoint();
        Ok(reply)
    }
}

impl ClusterActor for FirstAccount {
    const NAME: &str = Account::NAME;
}

fn first_release(builder: SystemBuilder) -> SystemBuilder {
    builder.actors::<FirstAccount>().actors::<Order>()
}

/// Calls an actor through each node in turn, until it replies.
async fn call<A: ClusterActor>(
    world: &World,
    key: &str,
    message: impl Fn() -> A::Message,
) -> Result<A::Reply, TestError> {
    for node in [1, 2, 3].repeat(10) {
        let actor = world.system(NodeId(node)).await.actor::<A>(key)?;
        if let Ok(reply) = actor.within(SECOND * 2).call(message()).await {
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
            let deposit = || AccountMessage::Deposit {
                id: "salary".into(),
                amount: SALARY,
            };
            call::<Account>(&world, "alice", deposit).await??;

            for number in 0..ORDERS {
                let key = number.to_string();
                let place = || OrderMessage::Place {
                    account: "alice".into(),
                    price: PRICE,
                    confirm_within: SECOND * 5,
                };
                call::<Order>(&world, &key, place).await?;
                if number % 2 == 0 {
                    call::<Order>(&world, &key, || OrderMessage::Confirm).await?;
                }
                world.sleep(SECOND).await;
            }
            world.sleep(SECOND * 20).await;

            // The refunds must have happened without a message to their orders.
            let balance = call::<Account>(&world, "alice", || AccountMessage::Balance).await??;
            let mut paid = 0;
            for number in 0..ORDERS {
                let key = number.to_string();
                let stage = call::<Order>(&world, &key, || OrderMessage::Stage).await?;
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
