//! The largest legal transactions cross a network of 10 Mbit/s, with default options.

use std::sync::Arc;
use std::time::Duration;

use steadfast::store::{Limits, Operation, RaftOptions, Transaction};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Plan, Scenario, TestError, World};

use crate::common::Rng;
use crate::store::workload::{Load, Replicas, SAFETY, VOTERS, boot_replica, scripted};

/// The number of large transactions.
const TRANSACTIONS: u8 = 2;

/// The TTL of the leases. One large transaction occupies an uplink for longer.
const TTL: Duration = Duration::from_millis(1_500);

const LOAD: Load = Load {
    lease: Some(TTL),
    ..Load::LIGHT
};

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    scripted(
        "store_slow_link",
        "the largest transactions commit at 10 Mbit/s, without an election or an expired lease",
        |plan| plan.episodes = vec![ten_megabits(plan)],
    )
    .boot(|node, _plan| boot_replica(node, RaftOptions::new(VOTERS), LOAD))
    .drive(drive)
    .build()
}

/// Limits every link, or every node's uplink, to 10 Mbit/s for the whole run.
pub(super) fn ten_megabits(plan: &Plan) -> Episode {
    let bytes_per_second = 1_250_000;
    let fault = Rng::new(plan.seed, "bandwidth").one_of(&[
        Fault::LinkBandwidth { bytes_per_second },
        Fault::UplinkBandwidth { bytes_per_second },
    ]);
    Episode::during(fault, Target::All, Duration::ZERO..SAFETY)
}

/// Returns a transaction of exactly the maximum size, with `puts` values.
fn largest(number: u8, puts: u8) -> Transaction {
    let len = Limits::default().transaction_bytes_max / usize::from(puts);
    Transaction::of((0..puts).map(|put| {
        let key = vec![b'k', number, put];
        let value = vec![number; len - key.len()];
        Operation::put(key, value)
    }))
}

async fn drive(world: World) -> Result<(), TestError> {
    let replicas = Replicas(&world);
    let before = replicas.converge().await?;
    let mut rng = Rng::new(world.plan().seed, "transactions");
    for number in 1..=TRANSACTIONS {
        let node = rng.one_of(&VOTERS);
        let transaction = largest(number, rng.one_of(&[4, 128]));
        let committed = replicas.replica(node)?.store().transact(transaction).await;
        replicas.check_no_election(before)?;
        committed.map_err(|error| format!("a transaction on {node} failed: {error}"))?;
    }
    replicas.converge().await?;
    // An expiry is detected by the next renewal.
    world.sleep(TTL / 2).await;
    replicas.check_no_election(before)?;
    replicas.check_data().await
}
