//! Calls and monitors that wait for long: their cancellation, and their limits.

use futures_util::future::{join, join_all};
use serde::{Deserialize, Serialize};
use steadfast::cluster::Message;
use steadfast::process::{ExitReason, FullPolicy, Reply};
use steadfast::{Context, SystemBuilder};

use super::{LIMIT, connected_cluster, three_nodes};
use crate::conformance::harness::SECOND;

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
    let builder = builder.names("names").messaging();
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
