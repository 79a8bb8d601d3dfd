//! The locks and sessions reported in a node's status.

use std::sync::Arc;

use steadfast::System;
use steadfast::coordination::Semaphore;
use steadfast::process::Context;
use steadfast::status::QueuePlace;
use steadfast_sim::{Scenario, World};

use crate::common::actions;
use crate::common::model::{Checked, LONG, Polled, Workload, builder, expect_eq, ms, operations};

const CAPACITY: u64 = 3;

actions! {
    /// The semaphore from which an operation requests permits.
    enum Action {
        Left = "left",
        Right = "right",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(6);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "a node's status lists the holders and waiters of each semaphore";
    builder("status_model", description, WORKLOAD, run).build()
}

async fn run(world: World, context: Context) -> Checked {
    let system = System::builder().store().start_on(context.node()).await?;
    let mut requests = Vec::new();
    for (name, mut rng) in operations(&world) {
        let session = system.session().await?;
        let permits = rng.between(1, CAPACITY);
        let semaphore = Semaphore::new(&session, name, CAPACITY);
        let request = Polled::start(async move { semaphore.acquire(permits, LONG).await });
        requests.push((name, permits, session.id(), request));
        world.sleep(ms(50)).await;
        let mut expected = [Vec::new(), Vec::new()];
        let mut taken = 0;
        for (_, permits, session, _) in requests.iter().filter(|(other, ..)| *other == name) {
            taken += permits;
            expected[usize::from(taken > CAPACITY)].push((
                Some(*session),
                Some(context.id().node),
                Some(context.path().clone()),
            ));
        }
        let locks = system.status().await.locks;
        let lock = locks.into_iter().find(|lock| lock.name == name);
        let owners = |all: Vec<QueuePlace>| {
            Vec::from_iter(
                all.into_iter()
                    .map(|place| (place.session, place.node, place.process)),
            )
        };
        expect_eq!(
            "holders, waiting",
            lock.map(|lock| [lock.holders, lock.waiting].map(owners)),
            Some(expected),
        )?;
    }
    Ok(())
}
