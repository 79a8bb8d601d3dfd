//! Checks the deferred replies, published names and watches of local and cluster actors. Each
//! operation has an actor of its own, which it reaches from all nodes and by all kinds of address.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use serde::{Deserialize, Serialize};
use steadfast::System;
use steadfast::actor::{
    Actor, ActorContext, ActorError, ActorRef, ActorResult, ActorType, ClusterActor, ReminderError,
    ReplyTo,
};
use steadfast::cluster::{Down, Message, ReceiverError};
use steadfast::process::{Context, ExitReason, ProcessId, ProcessSpec};
use steadfast::registry::Metadata;
use steadfast::runtime::NodeId;
use steadfast_sim::{Scenario, World};

use super::systems::SharedStore;
use crate::common::model::{
    Checked, Host, NODES, Workload, builder, checkers_without_membership, expect_eq,
    expect_matches, ms, promptly, start_idle,
};
use crate::common::{Rng, actions};

actions! {
    /// The event that ends the wait of the callers.
    enum Action {
        Reply = "reply",
        Drop = "drop",
        TimeOut = "time_out",
        Fail = "fail",
        ReplyAndFail = "reply_and_fail",
        Panic = "panic",
        Kill = "kill",
        Stop = "stop",
        ReplyInStop = "reply_in_stop",
        Move = "move",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(3).operations(8);

const NAMES: &str = "names";
const GROUPS: &str = "groups";
/// The time within which a request completes, an actor restarts, and all nodes see its name.
const PROMPT: Duration = ms(300);
const IDLE_LIMIT: Duration = ms(1_000);
/// The time within which an idle cluster actor is passivated.
const IDLE_MAX: Duration = ms(1_800);
const TIMEOUT: Duration = ms(3_000);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "published actors watch processes and defer replies, and then fail, stop or \
        move; the results of their callers match a model";
    builder("actor_reply_model", description, WORKLOAD, run)
        .checkers(checkers_without_membership)
        .build()
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Step {
    Reply,
    ReplyInStop,
    Drop,
    Fail,
    Panic,
    Stop,
    Sleep,
    /// Watches a process, with a number for its message.
    Watch(ProcessId, u64),
    Unwatch(ProcessId),
}

/// The number of a watch, and the reason of the exit unless the node was unreachable.
type Exit = (u64, Option<ExitReason>);

#[derive(Serialize, Deserialize)]
enum Request {
    Run(Vec<Step>),
    /// Defers the reply, which is this number.
    Wait(u64, ReplyTo<u64>),
    TakeExits(ReplyTo<Vec<Exit>>),
    Exited(Exit),
}

impl Message for Request {
    const NAME: &str = "request";
}

#[derive(Default, Serialize, Deserialize)]
struct Desk {
    /// The name of a local actor.
    name: Option<String>,
    exits: Vec<Exit>,
    #[serde(skip)]
    callers: Vec<(u64, ReplyTo<u64>)>,
    #[serde(skip)]
    replies_in_stop: bool,
}

fn metadata(instance: ProcessId) -> Metadata {
    Metadata::new().with("instance", instance.to_string())
}

impl Desk {
    async fn take(&mut self, step: Step, context: &mut ActorContext<Self>) -> ActorResult {
        match step {
            Step::Reply => {
                for (number, caller) in self.callers.drain(..) {
                    context.reply(caller, number);
                }
            }
            Step::ReplyInStop => self.replies_in_stop = true,
            Step::Drop => self.callers.clear(),
            Step::Fail => return Err("injected failure in the desk".into()),
            Step::Panic => panic!("injected panic in the desk"),
            Step::Stop => context.stop(),
            Step::Sleep => context.sleep(PROMPT / 6).await,
            Step::Watch(process, number) => context.watch(process, move |down| {
                let Down::Exited(reason) = down else {
                    return Request::Exited((number, None));
                };
                Request::Exited((number, Some(reason)))
            })?,
            Step::Unwatch(process) => context.unwatch(process),
        }
        Ok(())
    }
}

impl Actor for Desk {
    type Message = Request;
    type Reply = ProcessId;

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if self.name.is_some() {
            let set = context.remind("", PROMPT, Request::Run(vec![]));
            assert_eq!(set, Err(ReminderError::Local));
        }
        let name = self.name.clone().unwrap_or_else(|| context.key().into());
        context.publish(NAMES, &name, Metadata::new()).await?;
        for scope in [NAMES, GROUPS] {
            context
                .publish(scope, &name, metadata(context.id()))
                .await?;
        }
        Ok(())
    }

    async fn handle(
        &mut self,
        request: Request,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<ProcessId> {
        match request {
            Request::Run(steps) => {
                for step in steps {
                    self.take(step, context).await?;
                }
            }
            Request::Wait(number, caller) => self.callers.push((number, caller)),
            Request::TakeExits(caller) => context.reply(caller, std::mem::take(&mut self.exits)),
            Request::Exited(exit) => self.exits.push(exit),
        }
        Ok(context.id())
    }

    async fn stop(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if self.replies_in_stop {
            self.take(Step::Reply, context).await?;
        }
        Ok(())
    }
}

impl ClusterActor for Desk {
    const NAME: &str = "desks";
}

/// The actor of one operation.
struct Case<'a> {
    world: &'a World,
    systems: &'a [System],
    name: String,
    is_local: bool,
    address: ActorRef<Desk>,
    instance: ProcessId,
}

impl Case<'_> {
    fn system(&self, node: NodeId) -> &System {
        &self.systems[node.0 as usize - 1]
    }

    /// Checks that each node has only the entries of this instance, and returns their addresses.
    fn entries(&self, instance: Option<ProcessId>) -> Checked<Vec<ActorRef<Desk>>> {
        let mut addresses = Vec::new();
        for system in self.systems {
            let mut entries = system.registry()?.members(GROUPS, &self.name)?;
            entries.extend(system.registry()?.lookup(NAMES, &self.name)?);
            let found = Vec::from_iter(
                entries
                    .iter()
                    .map(|entry| (entry.process, entry.metadata.clone())),
            );
            let expected = instance.map_or(vec![], |id| vec![(id, metadata(id)); 2]);
            expect_eq!("the entries of an actor", found, expected)?;
            for entry in &entries {
                addresses.push(system.actor_at(entry)?);
            }
        }
        Ok(addresses)
    }

    /// Watches processes that exit before or after their watches are set, replaced or cancelled.
    async fn watch(&self, rng: &mut Rng) -> Checked {
        let (mut steps, mut later, mut running, mut expected) = (vec![], vec![], vec![], vec![]);
        for number in 1..=rng.between(1, 4) {
            let node = self.system(rng.one_of(&NODES)).node();
            let process = start_idle(node, ProcessSpec::new("watched"))?;
            let mut reason = ExitReason::Killed;
            if rng.chance(0.3) {
                node.kill(process);
                node.exited(process).await;
                reason = ExitReason::NoProcess;
            } else {
                running.push((node, process));
            }
            steps.extend(rng.chance(0.3).then_some(Step::Watch(process, 0)));
            steps.push(Step::Watch(process, number));
            if rng.chance(0.3) {
                later.push(Step::Unwatch(process));
            } else {
                expected.push((number, Some(reason)));
            }
        }
        self.address
            .call(Request::Run([steps, vec![Step::Sleep], later].concat()))
            .await?;
        let killed = Some(ExitReason::Killed);
        if expected.iter().any(|(_, reason)| *reason == killed) {
            self.world.sleep(IDLE_MAX).await;
        }
        for (node, process) in running {
            node.kill(process);
            node.exited(process).await;
        }
        self.world.sleep(PROMPT).await;
        let mut exits = self.address.ask(Request::TakeExits).await?;
        exits.sort_by_key(|exit| exit.0);
        expect_eq!("a watch fires exactly once", exits, expected)
    }

    async fn end_wait(&self, action: Action, through: &ActorRef<Desk>) -> Checked {
        let system = self.system(self.instance.node);
        let steps = match action {
            Action::TimeOut => return Ok(()),
            Action::Kill => {
                system.node().kill(self.instance);
                return Ok(());
            }
            Action::Move => {
                let next = NODES[self.instance.node.0 as usize % NODES.len()];
                return Ok(system
                    .cluster()?
                    .move_child(Desk::NAME, &self.name, next, TIMEOUT)
                    .await?);
            }
            Action::Stop => return Ok(through.stop().await?),
            Action::Reply => vec![Step::Reply],
            Action::Drop => vec![Step::Drop],
            Action::Fail => vec![Step::Fail],
            Action::ReplyAndFail => vec![Step::Reply, Step::Sleep, Step::Fail],
            Action::Panic => vec![Step::Panic],
            Action::ReplyInStop => vec![Step::ReplyInStop, Step::Stop],
        };
        Ok(through.send(Request::Run(steps)).await?)
    }

    /// Makes a caller wait at each address, and compares their results after the action.
    async fn defer(&self, action: Action, addresses: &[ActorRef<Desk>], rng: &mut Rng) -> Checked {
        use ReceiverError::{Exited, NoReply, Stopped};
        use steadfast::cluster::RemoteError::{Failed, Unknown};
        let wait = rng.one_of(&[PROMPT, IDLE_MAX]);
        let asks = addresses.iter().zip(0..).map(async |(address, number)| {
            address
                .within(TIMEOUT)
                .ask(|caller| Request::Wait(number, caller))
                .await
        });
        let limit = PROMPT
            + if action == Action::TimeOut {
                TIMEOUT
            } else {
                wait
            };
        let asks = promptly(self.world, "a deferred call", limit, join_all(asks));
        let through = &addresses[rng.between(1, addresses.len() as u64) as usize - 1];
        let end = async {
            self.world.sleep(wait).await;
            self.end_wait(action, through).await
        };
        let (results, ended) = join(asks, end).await;
        for (result, number) in results?.into_iter().zip(0..) {
            let is_expected = match action {
                Action::Reply | Action::ReplyInStop => result == Ok(number),
                Action::Drop | Action::Panic | Action::Kill => result == Err(Failed(NoReply)),
                Action::Fail | Action::ReplyAndFail => matches!(result, Err(Failed(Exited(_)))),
                Action::Stop | Action::Move => result == Err(Failed(Stopped)),
                Action::TimeOut => matches!(result, Err(Unknown(_))),
            };
            expect_matches!("the result of a deferred call", (number, result), _ if is_expected)?;
        }
        ended
    }

    async fn perform(&self, action: Action, rng: &mut Rng) -> Checked {
        self.watch(rng).await?;
        let entries = self.entries(Some(self.instance))?;
        let mut lasting = vec![self.address.clone()];
        for system in self.systems {
            lasting.push(system.actor_named(NAMES, &self.name)?);
        }
        self.defer(action, &[&entries[..], &lasting].concat(), rng)
            .await?;
        let survives = matches!(action, Action::Reply | Action::Drop | Action::TimeOut);
        if survives && self.is_local {
            self.address.stop().await?;
        } else if survives {
            // Neither its names nor its earlier watches and callers keep it active.
            self.world.sleep(IDLE_MAX).await;
        }
        self.world.sleep(PROMPT).await;
        if survives || matches!(action, Action::Stop | Action::ReplyInStop) {
            self.entries(None)?;
            if self.is_local {
                lasting.clear();
            }
        }
        // Only the first of these activates a cluster actor, so the others wait for its name.
        let calls = lasting
            .iter()
            .map(|address| address.call(Request::Run(vec![])));
        for next in promptly(self.world, "a call by name", PROMPT, join_all(calls)).await? {
            expect_matches!("a name reaches the next instance", next, Ok(id) if *id != self.instance)?;
        }
        for address in entries.iter().map(|address| address.within(PROMPT)) {
            let result = match rng.between(0, 2) {
                0 => address.send(Request::Run(vec![])).await,
                1 => address.call(Request::Run(vec![])).await.map(drop),
                _ => address.ask(Request::TakeExits).await.map(drop),
            };
            expect_matches!(
                "an entry never reaches a later instance",
                result,
                Err(ActorError::NotDelivered(_))
            )?;
        }
        Ok(())
    }
}

async fn run(world: World, context: Context) -> Checked {
    let store = SharedStore::start(&context)?;
    let mut systems = Vec::new();
    for id in NODES {
        let desks = ActorType::<Desk>::new().passivate_after(IDLE_LIMIT);
        let builder = store
            .builder(id)
            .names(NAMES)
            .groups(GROUPS)
            .replicated_names()
            .actors_with(desks.rebalance(0));
        systems.push(builder.start_on(&Host::new(&world, id)?.node).await?);
    }
    world.sleep(IDLE_MAX).await;
    for (number, (action, mut rng)) in WORKLOAD.steps(&world).enumerate() {
        let name = number.to_string();
        let system = &systems[rng.one_of(&[0, 1, 2])];
        let is_local = action != Action::Move && rng.chance(0.5);
        let address = if is_local {
            let name = Some(name.clone());
            system
                .spawn(move || Desk {
                    name: name.clone(),
                    ..Desk::default()
                })
                .await?
        } else {
            system.actor(&name)?
        };
        let instance = address.call(Request::Run(vec![])).await?;
        let case = Case {
            world: &world,
            systems: &systems,
            name,
            is_local,
            address,
            instance,
        };
        case.perform(action, &mut rng).await?;
    }
    Ok(())
}
