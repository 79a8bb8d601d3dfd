//! A cluster child that holds a number, and records its starts.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::cluster::{Child, Message};
use steadfast::process::{Context, ExitReason, Reply};
use steadfast::runtime::{Identity as _, NodeId};
use steadfast_sim::SimRuntime;

use crate::common::Mutex;

/// The scope in which each instance registers its child's name, if its node has a registry.
pub(super) const SCOPE: &str = "names";

#[derive(Serialize, Deserialize)]
pub(super) enum Command {
    /// Mixes a number into the state, with padding.
    Mix(u64, Vec<u8>),
    Read(Reply<u64>),
    Fail(Reply<u64>),
    Return(Reply<u64>),
    Set(u64),
    /// Closes the mailbox, and returns after this time.
    Close(Duration, Reply<u64>),
}

impl Message for Command {
    const NAME: &str = "command";
}

/// Returns a state that depends on the order of the numbers.
pub(super) const fn mix(state: u64, number: u64) -> u64 {
    state.wrapping_mul(31).wrapping_add(number)
}

/// The start of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Start {
    pub(super) node: NodeId,
    pub(super) state: u64,
    pub(super) was_interrupted: bool,
}

/// The starts since the last comparison, by the child's name.
pub(super) type Starts = BTreeMap<String, Vec<Start>>;

pub(super) async fn cell(
    context: Context,
    mut child: Child<Command, u64>,
) -> Result<u64, ExitReason> {
    let start = Start {
        node: context.runtime().node(),
        state: child.state,
        was_interrupted: child.was_interrupted,
    };
    let name = child.name.to_string();
    let simulator = SimRuntime::current().expect("a child runs on a node");
    let starts = simulator.shared_state::<Mutex<Starts>>();
    starts.lock().entry(name).or_default().push(start);
    if context.system()?.registry().is_ok() {
        // The previous instance may still hold the name in this node's view.
        context.register(SCOPE, &child.name).await?;
    }
    while let Some(command) = child.mailbox.receive().await {
        match command {
            Command::Mix(number, _) => child.state = mix(child.state, number),
            Command::Set(state) => child.state = state,
            Command::Read(reply) => reply.answer(child.state),
            Command::Fail(reply) => {
                reply.answer(child.state);
                return Err(ExitReason::failed("injected failure in the cell"));
            }
            Command::Close(delay, reply) => {
                child.mailbox.close();
                reply.answer(child.state);
                context.sleep(delay).await;
            }
            Command::Return(reply) => {
                reply.answer(child.state);
                break;
            }
        }
    }
    Ok(child.state)
}
