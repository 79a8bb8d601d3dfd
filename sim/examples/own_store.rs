//! Tests a custom store: a register replicated on three nodes. Clients read and write on
//! every node while messages are lost and links are cut, and the history is checked for
//! linearizability.
//!
//! `cargo run -p steadfast-sim --example own_store` passes. With `-- --flawed`, readers
//! skip the write-back of the value that they read. The test then fails, and the report
//! shows the conflicting operations.

use std::time::Duration;

use steadfast::prelude::*;
use steadfast::runtime::{Port, RequestLimits, Requester, Responder};
use steadfast_sim::check::linearizability::{Register, WithInitialState};
use steadfast_sim::fault::{FaultKind, Swarm};
use steadfast_sim::{Client, Clients, TestError, test};

const COPIES: Port = Port(1);
const LIMIT: Duration = Duration::from_millis(100);

/// A timestamp, the writer and the value. The greatest tuple wins.
type Copy = (u64, u16, i64);

/// Runs a replica: it keeps the newest copy that it has received and responds with it.
async fn keep(context: Context) -> Result<(), TestError> {
    let mut requests = Responder::open(context.runtime(), COPIES, 64)?;
    let mut kept: Copy = (0, 0, 0);
    while let Some(request) = requests.receive().await {
        kept = kept.max(serde_json::from_slice(&request.payload)?);
        request.answer(&serde_json::to_vec(&kept)?)?;
    }
    Ok(())
}

async fn app(node: Node) -> Result<(), TestError> {
    let spec = SupervisorSpec::new(Strategy::OneForOne).child(ChildSpec::worker("copy", keep));
    Supervisor::start(&node, "store", spec).await?;
    Ok(())
}

/// A client of the store.
struct Store {
    number: u16,
    requester: Requester<AnyRuntime>,
}

impl Store {
    fn connect(client: &Client) -> Result<Self, TestError> {
        let (runtime, port) = (client.node().runtime(), Port(100 + client.number()));
        Ok(Self {
            number: client.number(),
            requester: Requester::open(runtime, port, RequestLimits::default())?,
        })
    }

    /// Sends a copy to a majority of the three nodes and returns the newest copy in their
    /// responses. Each client starts at a different node.
    async fn quorum_round(&self, copy: Copy) -> Result<Copy, TestError> {
        let mut responses = Vec::new();
        for step in 0..3 {
            let node = NodeId(u32::from(self.number + step) % 3 + 1);
            let payload = serde_json::to_vec(&copy)?;
            if let Ok(response) = self.requester.request(node, COPIES, payload, LIMIT).await {
                responses.push(serde_json::from_slice(&response)?);
            }
            if let [first, second] = responses[..] {
                return Ok(std::cmp::max(first, second));
            }
        }
        Err("no response from a majority".into())
    }

    async fn write(&self, number: i64) -> Result<(), TestError> {
        let (time, ..) = self.quorum_round((0, 0, 0)).await?;
        self.quorum_round((time + 1, self.number, number)).await?;
        Ok(())
    }

    async fn read(&self, flawed: bool) -> Result<i64, TestError> {
        let latest = self.quorum_round((0, 0, 0)).await?;
        if !flawed {
            self.quorum_round(latest).await?;
        }
        let (_, _, value) = latest;
        Ok(value)
    }
}

fn main() {
    let flawed = std::env::args().any(|argument| argument == "--flawed");
    let number = WithInitialState::new(Register, 0.into());
    let clients = Clients::new(number, |client| async move { Store::connect(&client) })
        .operation("write", |store, call| async move {
            store.write(call.number()).await
        })
        .operation(
            "read",
            move |store, _| async move { store.read(flawed).await },
        );
    test("own_store")
        .boot(app)
        .swarm(Swarm::of(FaultKind::MESSAGES))
        // The flaw is a rare race between messages, and its test needs a seed of the uniform order.
        .plan(|plan| plan.order = steadfast_sim::Order::Uniform)
        .run_clients(clients);
}
