//! The conversion of the states that release 0.1.3 has stored.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};
use steadfast::System;
use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};

use crate::harness::{command, finish};

#[derive(Default, Serialize, Deserialize)]
struct Wallet {
    balance: u64,
    recent: Vec<(String, bool)>,
}

impl Actor for Wallet {
    type Message = ();
    type Reply = u64;

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult<u64> {
        Ok(self.balance)
    }
}

impl ClusterActor for Wallet {
    const NAME: &str = "wallet";
}

#[tokio::test(flavor = "multi_thread")]
async fn released_states_are_converted_and_an_unreadable_one_is_named() -> ActorResult {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    // The published package does not contain the backup.
    if package.join("Cargo.toml.orig").exists() {
        return Ok(());
    }
    let directory = tempfile::tempdir()?;
    let path = |name| directory.path().join(name);
    let run = |line| finish(command(directory.path(), line).env("STEADFAST_SOCKET", "control"));
    let released = package.join("../../tests/released/b4793d89/backup");
    fs::copy(released, path("backup"))?;
    run("restore backup --node 1 --data data").expect(0, "");
    let builder = System::builder().data(path("data"));
    let builder = builder.control(path("control")).actors::<Wallet>();
    let system = builder.start().await?;
    let wallet = |number: u64| system.actor::<Wallet>(format!("w{number}"));
    // This waits for the leases of the hosts in the backup to expire.
    for number in (0..60).step_by(2) {
        wallet(number)?.call(()).await?;
    }

    let report = || run("actor check --format json").json()["wallet"].clone();
    assert_eq!(report()["outdated"], 60);
    run("actor check").expect(0, "60 states have no field names");
    run("actor show wallet/w21").expect(0, "\"balance\": 1021");
    // Exit code 4 means that the command was refused, and 1 that it failed.
    run("actor convert").expect(4, "earlier releases");
    run("actor convert wallets -y").expect(1, "[\"wallet\"]");
    // The only node keeps its actors, so the drain is incomplete.
    run("drain 1").expect(1, "until another node can run it");
    run("actor convert wallet -y").expect(4, "n1 is drained");
    assert_eq!(report()["outdated"], 60);
    run("undrain 1").expect(0, "accepts children");
    run("actor convert wallet -y").expect(0, "none is outdated");
    assert_eq!(report()["current"], 60);
    for number in 0..60 {
        let balance = wallet(number)?.call(()).await?;
        // The backup has 1,000 + `number` in each wallet, less 7 in the first 20.
        assert_eq!(balance, if number < 20 { 993 } else { 1_000 } + number);
    }

    let store = system.store()?;
    store.put("steadfast-actors/wallet/odd", "?").await?;
    run("actor check").expect(1, "wallet/odd: it has an unknown format");
    run("actor convert -y").expect(1, "could not convert 1 state");
    system.stop().await.expect("the stop loses nothing");
    Ok(())
}
