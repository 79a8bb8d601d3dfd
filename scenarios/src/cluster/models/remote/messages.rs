//! The releases of a message type, and the process and task that receive one of them.

use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use steadfast::SystemBuilder;
use steadfast::cluster::{Cluster, Encoding, Message, RemoteError, Task};
use steadfast::process::{Context, ExitReason, FullPolicy, Reply};
use steadfast::runtime::{BoxFuture, NodeId};
use steadfast_sim::World;

use super::super::sample::Sample;
use crate::common::Mutex;
use crate::common::model::{LONG, ms};

pub(super) const SCOPE: &str = "services";
pub(super) const NAME: &str = "echo";
pub(super) const RECEIVER: NodeId = NodeId(2);
pub(super) const MAILBOX_LEN: usize = 2;

/// The reaction of the receiver to a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Reaction {
    Echo,
    /// Echoes the sample after this many milliseconds.
    Delay(u64),
    /// Replies with more than a reply may have.
    Flood,
    /// A process drops the reply, and a task fails.
    Refuse,
}

#[derive(Serialize, Deserialize)]
struct Current {
    sample: Sample,
    reaction: Reaction,
}

#[derive(Serialize, Deserialize)]
struct Reordered {
    reaction: Reaction,
    sample: Sample,
}

#[derive(Serialize, Deserialize)]
struct Extended {
    sample: Sample,
    reaction: Reaction,
    note: u8,
}

#[derive(Serialize, Deserialize)]
struct Lacking {
    sample: Sample,
}

#[derive(Serialize, Deserialize)]
struct Order<B, const IS_NAMED: bool, const VERSION: u32 = 1> {
    reply: Option<Reply<Sample>>,
    body: B,
}

trait Body: Serialize + DeserializeOwned + Send + 'static {}

impl<B: Serialize + DeserializeOwned + Send + 'static> Body for B {}

impl<B: Body, const IS_NAMED: bool, const VERSION: u32> Message for Order<B, IS_NAMED, VERSION> {
    const NAME: &str = if VERSION == 0 { "unknown" } else { "order" };
    const VERSION: u32 = VERSION;
    const ENCODING: Encoding = if IS_NAMED {
        Encoding::Named
    } else {
        Encoding::Positional
    };
}

impl<B: Body, const IS_NAMED: bool, const VERSION: u32> Task for Order<B, IS_NAMED, VERSION> {
    type Output = Sample;
}

/// The sender's type, compared with the receiver's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Release {
    Same,
    /// The positional encoding refuses this.
    Reordered,
    AddsField,
    LacksField,
    OtherVersion,
    OtherName,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Call,
    Send,
    Cast,
    Task,
}

#[derive(Debug, Clone)]
pub(super) struct Request {
    pub(super) mode: Mode,
    pub(super) release: Release,
    pub(super) is_named: bool,
    pub(super) sample: Sample,
    pub(super) reaction: Reaction,
    pub(super) limit: Duration,
}

/// The reply to a request, if its mode has one.
pub(super) type Response = Result<Option<Sample>, RemoteError>;

impl Request {
    pub(super) fn send<'a>(&self, cluster: &'a Cluster) -> BoxFuture<'a, Response> {
        let (sample, reaction) = (self.sample.clone(), self.reaction);
        match self.release {
            Release::Same => self.send_body(cluster, Current { sample, reaction }),
            Release::Reordered => self.send_body(cluster, Reordered { reaction, sample }),
            Release::AddsField => {
                let body = Extended {
                    sample,
                    reaction,
                    note: 0,
                };
                self.send_body(cluster, body)
            }
            Release::LacksField => self.send_body(cluster, Lacking { sample }),
            Release::OtherVersion => {
                self.send_as::<_, false, 2>(cluster, Current { sample, reaction })
            }
            Release::OtherName => {
                self.send_as::<_, false, 0>(cluster, Current { sample, reaction })
            }
        }
    }

    /// Sends the current version, in the encoding of the request.
    fn send_body<'a>(&self, cluster: &'a Cluster, body: impl Body) -> BoxFuture<'a, Response> {
        if self.is_named {
            self.send_as::<_, true, 1>(cluster, body)
        } else {
            self.send_as::<_, false, 1>(cluster, body)
        }
    }

    fn send_as<'a, B: Body, const IS_NAMED: bool, const VERSION: u32>(
        &self,
        cluster: &'a Cluster,
        body: B,
    ) -> BoxFuture<'a, Response> {
        let Self { mode, limit, .. } = *self;
        let order = |reply| Order::<B, IS_NAMED, VERSION> { reply, body };
        let address = cluster.address(SCOPE, NAME);
        Box::pin(async move {
            match mode {
                Mode::Call => address
                    .call(limit, |reply| order(Some(reply)))
                    .await
                    .map(Some),
                Mode::Send => address.send(limit, order(None)).await.map(|()| None),
                Mode::Cast => address.cast(limit, order(None)).await.map(|()| None),
                Mode::Task => cluster.run(RECEIVER, limit, order(None)).await.map(Some),
            }
        })
    }
}

/// The observations of the receiving node.
#[derive(Default)]
pub(super) struct Received {
    pub(super) samples: Vec<Sample>,
    /// A token of which each running task holds a clone.
    pub(super) tasks: Arc<()>,
}

async fn react(world: &World, Current { sample, reaction }: Current) -> Option<Sample> {
    let received = world.shared_state::<Mutex<Received>>();
    received.lock().samples.push(sample.clone());
    match reaction {
        Reaction::Echo => {}
        Reaction::Delay(millis) => world.sleep(ms(millis).min(LONG)).await,
        Reaction::Flood => return Some(Sample::text(1 << 20)),
        Reaction::Refuse => return None,
    }
    Some(sample)
}

/// Adds the receivers, whose type prefers one encoding and accepts both.
pub(super) fn add_receivers<const IS_NAMED: bool>(
    builder: SystemBuilder,
    world: &World,
) -> SystemBuilder {
    let own = world.clone();
    let task = move |_, order: Order<Current, IS_NAMED>| {
        let world = own.clone();
        async move {
            let _running = world.shared_state::<Mutex<Received>>().lock().tasks.clone();
            let output = react(&world, order.body).await;
            output.ok_or_else(|| ExitReason::failed("injected failure in the task"))
        }
    };
    let own = world.clone();
    let process = move |context: Context| {
        let world = own.clone();
        async move {
            let (address, mut mailbox) = context.mailbox(MAILBOX_LEN, FullPolicy::Wait);
            context
                .serve::<Order<Current, IS_NAMED>>(SCOPE, NAME, &address)
                .await?;
            while let Some(Order { reply, body }) = mailbox.receive().await {
                if let (Some(sample), Some(reply)) = (react(&world, body).await, reply) {
                    reply.answer(sample);
                }
            }
            Ok::<_, ExitReason>(())
        }
    };
    builder.task(task).worker(NAME, process)
}
