//! Calls and monitors that wait for long: their cancellation, and their limits.

use futures_util::future::{join, join_all};
use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use serde::{Deserialize, Serialize};
use steadfast::cluster::{Down, Message};
use steadfast::process::{ExitReason, FullPolicy, Reply};
use steadfast::runtime::NodeId;
use steadfast::{Context, SystemBuilder};

use super::{LIMIT, connected_cluster, three_nodes};
use crate::conformance::harness::{SECOND, assert_contains, assert_matches, has_incident};

const WAITS_MAX: usize = 65_536;

#[derive(Serialize, Deserialize)]
enum Gate {
    Wait(Reply<()>),
    /// Returns the number of callers that were still waiting.
    Open(Reply<usize>),
    Sleep,
}

impl Message for Gate {
    const NAME: &str = "gate";
}

async fn gate(context: Context, capacity: usize) -> Result<(), ExitReason> {
    let (address, mut mailbox) = context.mailbox(capacity, FullPolicy::Wait);
    let name = format!("{capacity}-{}", context.id().node.0);
    context.serve("names", name, &address).await?;
    let mut waiters = Vec::new();
    while let Some(request) = mailbox.receive().await {
        match request {
            Gate::Wait(waiter) => waiters.push(waiter),
            Gate::Open(reply) => {
                let released = waiters.drain(..).flat_map(|waiter| waiter.try_answer(()));
                reply.answer(released.count());
            }
            Gate::Sleep => context.sleep(SECOND).await,
        }
    }
    Ok(())
}

fn gates(builder: SystemBuilder) -> SystemBuilder {
    let builder = builder.names("names").replicated_names().messaging();
    builder
        .worker("narrow", |context| gate(context, 1))
        .worker("wide", |context| gate(context, 100))
}

#[test]
fn calls_that_are_cancelled_behind_a_full_mailbox_are_not_awaited() {
    three_nodes("cancelled_calls", gates).run(async |world| {
        let gate = connected_cluster(&world).await?.address("names", "1-2");
        gate.send(LIMIT, Gate::Sleep).await?;
        gate.send(LIMIT, Gate::Sleep).await?;
        // The first waits for room, and the others in the backlog. Only the third is patient.
        let limits = [SECOND / 5, SECOND / 5, LIMIT, SECOND / 5];
        let waits = join_all(limits.map(|limit| gate.call(limit, Gate::Wait)));
        let (waits, released) = join(waits, gate.call(LIMIT, Gate::Open)).await;
        assert_eq!((released?, &waits[2]), (1, &Ok(())));
        Ok(())
    });
}

#[test]
fn excess_waiters_are_refused_and_block_neither_their_release_nor_a_bystander() {
    let test = three_nodes("excess_waiters", gates).nodes(2).seeds(0..1);
    test.run(async |world| {
        let cluster = connected_cluster(&world).await?;
        let [gate, bystander] = ["100-2", "1-2"].map(|name| cluster.address("names", name));
        let wait = |_| gate.call(SECOND * 40, Gate::Wait);
        let mut waits = FuturesUnordered::from_iter((0..WAITS_MAX + 500).map(wait));
        assert_contains(waits.next().await.unwrap().unwrap_err(), "65536 calls");
        let receiver = world.system(NodeId(2)).await;
        assert!(has_incident(&receiver, "65536 calls").await);
        let open = bystander.call(LIMIT, Gate::Open);
        let served = join(bystander.call(LIMIT, Gate::Wait), open).await;
        assert_eq!(served, (Ok(()), Ok(1)));
        let released = gate.call(LIMIT, Gate::Open).await?;
        assert!((WAITS_MAX..WAITS_MAX + 200).contains(&released));
        Ok(())
    });
}

#[test]
fn excess_monitor_is_refused_and_blocks_no_call() {
    let test = three_nodes("excess_monitors", gates).nodes(2).seeds(0..1);
    test.run(async |world| {
        let cluster = connected_cluster(&world).await?;
        let gate = cluster.address("names", "1-2");
        let process = gate.process(LIMIT).await?;
        let mut monitors = Vec::from_iter((0..WAITS_MAX).map(|_| cluster.monitor(process)));
        assert_eq!(gate.call(LIMIT, Gate::Open).await?, 0);
        assert_matches!(cluster.monitor(process).await, Down::Refused(_));
        let sender = world.system(NodeId(1)).await;
        assert!(has_incident(&sender, "65536 monitors").await);
        monitors.pop();
        assert_eq!(cluster.monitor(process).now_or_never(), None);
        Ok(())
    });
}
