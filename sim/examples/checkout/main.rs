//! A checkout on cluster actors: an order charges an account, and refunds it unless the order is
//! confirmed before its deadline.
//!
//! `cargo run --example checkout` places two orders on one node. `cargo test --example checkout`
//! runs the same actors on three simulated nodes, through a crash and a rolling upgrade.

#![allow(clippy::print_stdout, reason = "examples print what happens")]

mod account;
mod order;
#[cfg(test)]
mod tests;

use std::time::Duration;

use steadfast::prelude::*;

use account::{Account, AccountMessage, Change};
use order::{Order, OrderMessage};

fn service(builder: SystemBuilder) -> SystemBuilder {
    builder.actors::<Account>().actors::<Order>()
}

#[tokio::main]
async fn main() -> ActorResult {
    let system = service(System::builder()).start().await?;

    let alice = system.actor::<Account>("alice")?;
    let deposit = |caller| AccountMessage::Apply("salary".into(), Change::Deposit(100), caller);
    alice.ask(deposit).await??;

    for key in ["book", "lamp"] {
        let place = |caller| OrderMessage::Place {
            account: "alice".into(),
            price: 30,
            confirm_within: Duration::from_secs(1),
            caller,
        };
        let stage = system.actor::<Order>(key)?.ask(place).await?;
        println!("{key}: {stage:?}");
    }

    let book = system.actor::<Order>("book")?;
    println!("book confirmed: {}", book.ask(OrderMessage::Confirm).await?);

    system.sleep(Duration::from_secs(2)).await;
    let lamp = system.actor::<Order>("lamp")?;
    println!("lamp: {:?}", lamp.ask(OrderMessage::Stage).await?);
    println!("alice: {}", alice.ask(AccountMessage::Balance).await?);

    system.stop().await?;
    Ok(())
}
