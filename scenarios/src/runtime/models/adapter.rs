//! The building blocks that core provides to runtime adapters, used in ways that the
//! simulator does not cover.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Arc;

use steadfast::runtime::{
    EntropyStream, FileName, Inbox, Message, NodeId, Offer, TaskEnd, supervised_task,
};
use steadfast_sim::{Scenario, World};

use crate::common::model::{Checked, Polled, Workload, builder, expect_eq};
use crate::common::{Rng, actions};

actions! {
    enum Action {
        Inbox = "inbox",
        Task = "task",
        FileName = "file_name",
        Shuffle = "shuffle",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(20);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "inboxes and tasks terminate in every way and wake their waiters; invalid \
        file names are rejected";
    builder(
        "adapter_model",
        description,
        WORKLOAD,
        |world, _| async move { run(&world) },
    )
    .build()
}

fn run(world: &World) -> Checked {
    WORKLOAD
        .steps(world)
        .try_for_each(|(action, mut rng)| match action {
            Action::Inbox => inbox(&mut rng),
            Action::Task => task(&mut rng),
            Action::FileName => file_name(&mut rng),
            Action::Shuffle => shuffle(&mut rng),
        })
}

fn inbox(rng: &mut Rng) -> Checked {
    let capacity = rng.between(1, 3) as u8;
    let count = rng.between(0, 4) as u8;
    let message = |number| Message {
        from: NodeId(1),
        payload: vec![number],
    };
    let (sender, mut inbox) = Inbox::new(capacity.into());
    let mut receiving = Polled::start(async move {
        let mut all = Vec::new();
        while let Some(message) = inbox.receive().await {
            all.extend(message.payload);
        }
        all
    });
    for number in 0..count {
        let expected = if number < capacity {
            Offer::Taken
        } else {
            Offer::Full
        };
        expect_eq!("an offer", sender.offer(message(number)), expected)?;
    }
    if rng.chance(0.7) {
        sender.close();
        expect_eq!(
            "messages",
            receiving.output(),
            Some((0..count.min(capacity)).collect()),
        )?;
    }
    drop(receiving);
    expect_eq!(
        "an ended inbox",
        (sender.is_open(), sender.offer(message(0))),
        (false, Offer::Closed),
    )
}

/// Checks a task that is aborted, or dropped by its executor.
fn task(rng: &mut Rng) -> Checked {
    let (task, handle) = supervised_task(pending());
    let mut task = Polled::start(task);
    let check_seen = handle.end_is_seen();
    let watcher = rng.chance(0.3).then(|| Polled::start(handle.ended()));
    expect_eq!(
        "a task that runs",
        (handle.end(), check_seen()),
        (None, false)
    )?;
    if rng.chance(0.5) {
        handle.abort();
        expect_eq!("an aborted task", task.output(), Some(TaskEnd::Aborted))?;
    }
    drop(task);
    expect_eq!("the end is seen", check_seen(), watcher.is_some())?;
    let end = match watcher {
        Some(mut watcher) => watcher.output(),
        None if rng.chance(0.5) => Polled::start(handle.ended()).output(),
        None => handle.end(),
    };
    expect_eq!(
        "an ended task",
        (end, check_seen()),
        (Some(TaskEnd::Aborted), true),
    )
}

fn file_name(rng: &mut Rng) -> Checked {
    let long = "x".repeat(FileName::LEN_MAX - 2);
    let good = ["a", "A9", "._-", "...", &long];
    let bad = ["", ".", "..", "a b", "é"];
    let mut segment = || {
        let choice = if rng.chance(0.8) { &good } else { &bad };
        rng.one_of(choice)
    };
    let segments = [segment(), segment()];
    let name = segments.join("/");
    let is_valid =
        name.len() <= FileName::LEN_MAX && segments.iter().all(|segment| good.contains(segment));
    expect_eq!(
        &format!("a file name is valid: {name}"),
        FileName::new(name).is_ok(),
        is_valid,
    )
}

/// Checks that shuffling produces every permutation.
fn shuffle(rng: &mut Rng) -> Checked {
    let mut stream = EntropyStream::from_seed([rng.between(0, 255) as u8; 32]);
    let orders = (0..200).map(|_| {
        let mut items = [1, 2, 3];
        stream.shuffle(&mut items);
        items
    });
    expect_eq!(
        "orders of three items",
        BTreeSet::from_iter(orders).len(),
        6,
    )
}
