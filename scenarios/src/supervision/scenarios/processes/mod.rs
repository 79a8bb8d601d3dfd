//! Processes exercise all link, monitor, exit, kill and mailbox operations on each other.
//!
//! The exact results of mailbox operations are checked by `mailbox_model`.

mod operation;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use steadfast::__private::collections::SortedMap;
use steadfast::process::{
    Address, Context, DurableMailbox, ExitReason, FullPolicy, Mailbox, MonitorRef, Next, Node,
    ProcessId, ProcessSpec, Reply, Signal,
};
use steadfast::runtime::{Entropy as _, EntropyStream};
use steadfast::supervision::{ChildSpec, ShutdownPolicy};
use steadfast_sim::__private::notes::SignalNote;
use steadfast_sim::check::builtin::Signals;
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError, World};

use self::operation::{Action, ChildBehavior, Command, PeerCommand, SendMethod, Step};
use crate::common::tree::{one_for_one, start_top, top_supervisor};
use crate::common::{
    Accepts as _, Mutex, PlanAction, Rng, ensure, failure_note, fault_profiles, invariants, panics,
};
use crate::supervision::workload::discards::{Discarded, Discards};
use crate::supervision::workload::form_bursts;

invariants! {
    PREVIOUS_TRAP_SETTING = "trap_exit returns the previous setting";
    NO_MESSAGE_WHILE_EXITING = "a process that must exit receives no message";
    LIVE_HAS_PATH = "a process that is alive has a path": "a live process has a path";
}

/// Number of actor processes, excluding their children.
const ACTORS: u64 = 6;
/// Maximum number of children per actor.
const CHILDREN_MAX: usize = 3;

const POLICIES: [FullPolicy; 4] = [
    FullPolicy::Wait,
    FullPolicy::Reject,
    FullPolicy::DropOldest,
    FullPolicy::DropNewest,
];

/// A command, with the reply handle of a call.
type Envelope = (Command, Option<Reply<()>>);

type ActorHandle = (ProcessId, Address<Envelope>);

/// Sends a command. Returns whether it was accepted or, for a call, got a reply.
async fn send(
    runtime: &SimRuntime,
    address: &Address<Envelope>,
    command: Command,
    method: SendMethod,
) -> bool {
    let sent = match method {
        SendMethod::Try => address.try_send((command, None)),
        SendMethod::Send => address.send((command, None)).await,
        SendMethod::Within(limit) => address.send_within(runtime, limit, (command, None)).await,
        SendMethod::Call(limit) => {
            let call = address.call(runtime, limit, |reply| (command, Some(reply)));
            return call.await.is_ok();
        }
    };
    sent.is_ok()
}

/// The actor processes of a run.
#[derive(Default)]
struct Actors {
    known: Mutex<SortedMap<u64, ActorHandle>>,
    /// The durable mailbox of the first actor.
    durable: Mutex<Option<DurableMailbox<Envelope>>>,
    is_durable_drained: AtomicBool,
}

impl Actors {
    fn get(&self, index: u64) -> Option<ActorHandle> {
        self.known.lock().get(&index).cloned()
    }
}

struct Actor {
    context: Context<SimRuntime>,
    actors: Arc<Actors>,
    mailbox: Mailbox<Envelope>,
    /// The last recorded number of discarded messages, unless the mailbox is durable.
    discarded: Option<u64>,
    rng: EntropyStream,
    traps: bool,
    monitors: Vec<MonitorRef>,
    children: Vec<ProcessId>,
    /// Whether the actor has triggered its own termination through a signal.
    is_exiting: bool,
    /// Whether the actor drains pending signals first, instead of receiving signals and
    /// messages in a single order.
    signals_first: bool,
}

/// Records the reason with which a process is about to exit, and returns it.
fn record_exit(context: &Context<SimRuntime>, reason: ExitReason) -> ExitReason {
    let ends = SignalNote::Ends {
        process: context.id(),
        reason: reason.clone(),
    };
    context.runtime().fact(ends);
    reason
}

async fn run_actor(context: Context<SimRuntime>, index: u64) -> ExitReason {
    let runtime = context.runtime().clone();
    let mut rng = runtime.stream(&format!("actor {}", context.id()));
    let process = context.id();
    let traps = rng.chance(0.6);
    context.trap_exit(traps);
    context
        .runtime()
        .fact(SignalNote::Begins { process, traps });
    let actors = runtime.shared_state::<Actors>();
    let (address, mailbox, discarded) = match &*actors.durable.lock() {
        Some(durable) if index == 0 && !actors.is_durable_drained.load(Ordering::Relaxed) => {
            match durable.lend(&context) {
                Ok(mailbox) => (durable.address(), mailbox, None),
                Err(_) => return record_exit(&context, ExitReason::failed("the mailbox is lent")),
            }
        }
        _ => {
            let policy = POLICIES[rng.below(4) as usize];
            let (address, mailbox) = context.mailbox(1 + rng.below(4) as usize, policy);
            (address, mailbox, Some(0))
        }
    };
    actors.known.lock().insert(index, (process, address));
    let signals_first = rng.chance(0.3);
    let actor = Actor {
        context,
        actors,
        mailbox,
        discarded,
        rng,
        traps,
        monitors: Vec::new(),
        children: Vec::new(),
        is_exiting: false,
        signals_first,
    };
    actor.run().await
}

impl Actor {
    fn id(&self) -> ProcessId {
        self.context.id()
    }

    fn note(&self, what: SignalNote) {
        self.context.runtime().fact(what);
    }

    fn note_discards(&mut self) {
        let count = self.mailbox.discarded();
        if self.discarded.is_some_and(|noted| noted < count) {
            self.discarded = Some(count);
            self.context.runtime().fact(Discarded(self.id(), count));
        }
    }

    async fn run(mut self) -> ExitReason {
        loop {
            if self.signals_first {
                while let Some(signal) = self.context.try_signal() {
                    if let Some(reason) = self.handle_signal(signal, false) {
                        return record_exit(&self.context, reason);
                    }
                }
            }
            let next = self.context.next(&mut self.mailbox).await;
            self.note_discards();
            let end = match next {
                Next::Signal(signal) => self.handle_signal(signal, true),
                Next::Message(envelope) => self.handle(envelope).await,
                Next::Closed => {
                    let is_drained = &self.actors.is_durable_drained;
                    is_drained.fetch_or(self.discarded.is_none(), Ordering::Relaxed);
                    Some(ExitReason::Normal)
                }
            };
            if let Some(reason) = end {
                return record_exit(&self.context, reason);
            }
        }
    }

    /// Handles a signal. Returns an exit reason if the actor should exit, as it does when
    /// its supervisor requests it.
    fn handle_signal(&mut self, signal: Signal, urgent_first: bool) -> Option<ExitReason> {
        self.note(SignalNote::Told {
            process: self.id(),
            signal: signal.clone().into(),
            urgent_first,
        });
        match signal {
            Signal::Exit {
                reason,
                linked: false,
                ..
            } => Some(reason),
            Signal::Exit { reason, .. } => self.rng.chance(0.3).then_some(reason),
            Signal::Down { monitor, .. } => {
                self.monitors.retain(|known| *known != monitor);
                None
            }
            Signal::ChildExited { process, .. } => {
                self.children.retain(|known| *known != process);
                None
            }
        }
    }

    async fn handle(&mut self, (command, reply): Envelope) -> Option<ExitReason> {
        let runtime = self.context.runtime();
        ensure(
            runtime,
            !self.is_exiting,
            NO_MESSAGE_WHILE_EXITING,
            self.id(),
        );
        if let Some(reply) = reply.filter(|_| self.rng.chance(0.9)) {
            reply.answer(());
        }
        match command {
            Command::Peer(index, command) => {
                if let Some((other, address)) = self.actors.get(index) {
                    self.act_on_peer(command, other, &address).await;
                }
            }
            Command::TrapExit(traps) => self.trap_exit(traps),
            Command::Spawn(behavior) => self.spawn(behavior),
            Command::DiscardMessages { count, wait } => {
                for _ in 0..count {
                    let envelope = if wait && !self.mailbox.is_empty() {
                        self.mailbox.receive().await
                    } else {
                        self.mailbox.try_receive()
                    };
                    drop(envelope);
                }
            }
            Command::Sleep(duration) => self.context.sleep(duration).await,
            Command::CloseMailbox => self.mailbox.close(),
            Command::Return(reason) => return Some(reason),
            Command::Panic => {
                record_exit(&self.context, ExitReason::Panic("injected panic".into()));
                panic!("injected panic");
            }
            Command::Nothing => {}
        }
        None
    }

    async fn act_on_peer(
        &mut self,
        command: PeerCommand,
        other: ProcessId,
        address: &Address<Envelope>,
    ) {
        let process = self.id();
        match command {
            PeerCommand::Link => {
                self.context.link(other);
                // Linking to a dead process produces an exit signal.
                self.is_exiting |= !self.traps && !self.context.node().is_alive(other);
                self.note(SignalNote::Links { process, other });
            }
            PeerCommand::Unlink => {
                self.context.unlink(other);
                self.note(SignalNote::Unlinks { process, other });
            }
            PeerCommand::Monitor => {
                let monitor = self.context.monitor(other);
                self.monitors.push(monitor);
                self.note(SignalNote::Monitors {
                    process,
                    other,
                    monitor,
                });
            }
            PeerCommand::Demonitor => {
                if let Some(monitor) = self.monitors.pop() {
                    self.context.demonitor(monitor);
                    self.note(SignalNote::Demonitors { process, monitor });
                }
            }
            PeerCommand::SendExit(reason) => {
                self.context.exit(other, &reason);
                self.is_exiting |= other == process && !self.traps && reason != ExitReason::Normal;
                self.note(SignalNote::Asked {
                    from: Some(process),
                    process: other,
                    reason,
                });
            }
            PeerCommand::Kill => {
                self.context.node().kill(other);
                self.is_exiting |= other == process;
                self.note(SignalNote::Killed { process: other });
            }
            PeerCommand::SendMessages { count, method } => {
                let runtime = self.context.runtime();
                for index in 0..count {
                    let command = Command::Sleep(Duration::from_millis(index * 7));
                    send(runtime, address, command, method).await;
                }
            }
        }
    }

    fn trap_exit(&mut self, traps: bool) {
        if self.context.trap_exit(traps) != self.traps {
            let text = failure_note(PREVIOUS_TRAP_SETTING, "the result differs");
            self.context.runtime().note(text);
        }
        self.traps = traps;
        self.note(SignalNote::Traps {
            process: self.id(),
            traps,
        });
    }

    /// Spawns a child process, unless the actor has too many.
    fn spawn(&mut self, behavior: ChildBehavior) {
        if self.children.len() >= CHILDREN_MAX {
            return;
        }
        let spec = ProcessSpec::new("child")
            .trap_exit(behavior.traps)
            .system(behavior.is_system);
        let started = self
            .context
            .spawn_child(spec, move |context| run_child(context, behavior));
        if let Ok(process) = started {
            self.children.push(process);
        }
    }
}

/// Runs a child that exits either by itself or on an exit signal.
async fn run_child(context: Context<SimRuntime>, behavior: ChildBehavior) -> ExitReason {
    let process = context.id();
    let traps = behavior.traps;
    context
        .runtime()
        .fact(SignalNote::Begins { process, traps });
    if let Some((delay, reason)) = behavior.exit {
        context.sleep(delay).await;
        return record_exit(&context, reason);
    }
    loop {
        let signal = context.signal().await;
        context.runtime().fact(SignalNote::Told {
            process,
            signal: signal.clone().into(),
            urgent_first: false,
        });
        if let Signal::Exit { reason, .. } = signal {
            return record_exit(&context, reason);
        }
    }
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "processes",
        "processes link, monitor, kill and message each other; each signal is delivered exactly \
         once",
    )
    .plan(plan)
    .boot(|node, plan| boot(node, plan.seed))
    .accepts(Action::is_known)
    .drive(drive)
    .settle(settle)
    .single_threaded()
    .checker(Signals::new)
    .checker(Discards::default)
    .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "processes");
    plan.topology.nodes = 1;
    let count = rng.between(30, 150);
    plan.operations = rng.operations(count, Duration::from_secs(9), 1, &Action::weighted(), 1_000);
    form_bursts(plan);
    plan.episodes = fault_profiles::clocks(plan);
}

async fn boot(node: Node<SimRuntime>, seed: u64) -> Result<(), TestError> {
    let runtime = node.runtime();
    let mut rng = Rng::new(seed, "durable");
    let capacity = rng.between(1, 5) as usize;
    let durable = DurableMailbox::new(capacity, rng.one_of(&POLICIES)).on_undelivered(drop);
    *runtime.shared_state::<Actors>().durable.lock() = Some(durable);
    let mut group = one_for_one(1_000);
    for index in 0..ACTORS {
        let name = format!("actor{index}");
        let actor = ChildSpec::worker(name, move |context| run_actor(context, index));
        group = group.child(actor.shutdown(ShutdownPolicy::Timeout(Duration::from_secs(1))));
    }
    start_top(&node, group).await
}

async fn drive(world: World) -> Result<(), TestError> {
    let actors = world.shared_state::<Actors>();
    for operation in &world.plan().operations {
        world.sleep_until(operation.at).await;
        let (index, step) = Step::decode(operation);
        if let Some(node) = world.node(operation.node)
            && let Some((process, address)) = actors.get(index)
        {
            match step {
                Step::Send { command, method } => {
                    let sending = send(node.runtime(), &address, command, method);
                    // Discarded: the timeout cancels a send that waits for capacity.
                    world.within(Duration::from_millis(200), sending).await;
                }
                Step::Observe { exit } => observe(&world, &node, process, exit).await,
            }
        }
    }
    Ok(())
}

/// Observes a process from outside and sometimes sends it an exit signal.
async fn observe(
    world: &World,
    node: &Node<SimRuntime>,
    process: ProcessId,
    exit: Option<ExitReason>,
) {
    let alive = node.is_alive(process);
    if alive != node.path(process).is_some() {
        world.note(failure_note(
            LIVE_HAS_PATH,
            "`is_alive` and `path` disagree",
        ));
    }
    if let Some(reason) = exit {
        node.exit(process, &reason);
        let note = SignalNote::Asked {
            from: None,
            process,
            reason,
        };
        world.fact(note);
    }
    let ended = world
        .within(Duration::from_millis(300), node.exited(process))
        .await;
    if let Some(reason) = ended {
        world.fact(SignalNote::Awaited { process, reason });
    }
}

async fn settle(world: World) -> Result<(), TestError> {
    // Longer than any signal can take to be delivered.
    world.sleep(Duration::from_secs(3)).await;
    // Undelivered messages are passed to the hook of the durable mailbox.
    drop(world.shared_state::<Actors>().durable.lock().take());
    for node in world.core() {
        if let Some(top) = top_supervisor(&world, node) {
            // Without this call, the trace has no event after the mailbox was dropped.
            top.count_children().await?;
        }
    }
    Ok(())
}
