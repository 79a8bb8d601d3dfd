//! Checks the exact results of calls, sends, casts, tasks and monitors between two nodes, whose
//! `messages` may have different types.

mod messages;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, join3};
use steadfast::System;
use steadfast::cluster::{Cluster, Down, Interruption, ReceiverError, Rejection, RemoteError};
use steadfast::process::{Context, ExitReason, ProcessId};
use steadfast::runtime::NodeId;
use steadfast::supervision::{Strategy, SupervisorSpec};
use steadfast_sim::{Scenario, World};

use self::messages::{
    MAILBOX_LEN, Mode, NAME, RECEIVER, Reaction, Received, Release, Request, Response, SCOPE,
    add_receivers,
};
use super::sample::Sample;
use crate::common::model::{
    Checked, Host, LONG, Polled, Workload, builder, checkers_without_membership, expect_emitted,
    expect_eq, expect_matches, ms, promptly,
};
use crate::common::{Mutex, Rng, actions};

actions! {
    enum Action {
        Request = "request" * 6,
        LoseCasts = "lose_casts",
        Backlog = "backlog",
        Abandon = "abandon",
        Kill = "kill",
        Cut = "cut",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(2).operations(25);

const MODES: [Mode; 4] = [Mode::Call, Mode::Send, Mode::Cast, Mode::Task];
const LIMIT: Duration = ms(2_000);
/// The time for a few round trips.
const PROMPT: Duration = ms(50);
const LEN_MAX: usize = 1 << 20;
/// The shortest interval between two reports of lost casts.
const CAST_REPORTS: Duration = ms(1_000);
/// The time within which a link to a silent node is lost, and within which its tasks are killed.
const LINK_LIMIT: Duration = ms(3_500);
const TASK_LIMIT: Duration = ms(7_000);
/// The interval in which a type's undecodable messages are reported once. A run ends within it.
const UNDECODABLE_REPORTS: Duration = ms(60_000);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "remote calls, sends, tasks and monitors return exact results, in each \
        encoding and for incompatible types";
    builder("remote_model", description, WORKLOAD, run)
        .checkers(checkers_without_membership)
        .build()
}

struct Client {
    world: World,
    hosts: [Host; 2],
    cluster: Cluster,
    receiver: System,
    received: Arc<Mutex<Received>>,
    /// The samples that the receivers must have received since the last comparison.
    expected: Vec<Sample>,
    has_reported_undecodable: bool,
}

fn request(mode: Mode, reaction: Reaction, rng: &mut Rng) -> Request {
    Request {
        mode,
        release: Release::Same,
        is_named: rng.chance(0.5),
        // Every encoding of a reply preserves it.
        sample: Sample::text(rng.between(0, 9) as usize),
        reaction,
        limit: LIMIT,
    }
}

/// Returns the cause for which the receiving node rejects a request, without its text.
fn rejection(request: &Request) -> Option<Rejection> {
    let has_names = request.is_named && !request.sample.needs_positions();
    match request.release {
        Release::Same => None,
        Release::Reordered | Release::AddsField if has_names => None,
        Release::Reordered | Release::AddsField | Release::LacksField => {
            Some(Rejection::Undecodable("".into()))
        }
        Release::OtherVersion => Some(Rejection::Version {
            sent: 2,
            accepted: 1,
        }),
        Release::OtherName => Some(Rejection::UnknownType("unknown".into())),
    }
}

/// Returns the response to a request that is delivered, without the text of its error.
fn response(request: &Request) -> Response {
    let invalid = ReceiverError::InvalidResult("".into());
    // The value of a plain `Reply` cannot fall back to positions.
    let is_lossy = request.is_named && request.sample.needs_positions();
    Err(RemoteError::Failed(
        match (request.mode, request.reaction) {
            (Mode::Send | Mode::Cast, _) => return Ok(None),
            (Mode::Call, Reaction::Refuse) => ReceiverError::NoReply,
            (Mode::Task, Reaction::Refuse) => {
                ReceiverError::Exited(ExitReason::failed("injected failure in the task"))
            }
            (_, Reaction::Flood) => invalid,
            (Mode::Call, _) if is_lossy => invalid,
            (_, Reaction::Echo | Reaction::Delay(_)) => return Ok(Some(request.sample.clone())),
        },
    ))
}

fn without_text(mut response: Response) -> Response {
    if let Err(
        RemoteError::NotDelivered(Rejection::Undecodable(text))
        | RemoteError::Failed(ReceiverError::InvalidResult(text)),
    ) = &mut response
    {
        *text = "".into();
    }
    response
}

impl Client {
    /// Makes a request that has an immediate response.
    async fn exchange(&mut self, request: &Request) -> Checked {
        self.world.note(format!("{request:?}"));
        let rejection = rejection(request);
        let is_undecodable = matches!(rejection, Some(Rejection::Undecodable(_)));
        self.expected
            .extend(rejection.is_none().then(|| request.sample.clone()));
        let expected = match rejection {
            Some(cause) if request.mode != Mode::Cast => Err(RemoteError::NotDelivered(cause)),
            _ => response(request),
        };
        let has_task_failed =
            matches!(expected, Err(RemoteError::Failed(ReceiverError::Exited(_))));
        let sending = request.send(&self.cluster);
        let found = promptly(&self.world, "a request", PROMPT, sending);
        expect_eq!(
            "the response to a request",
            without_text(found.await?),
            expected
        )?;
        self.world.sleep(PROMPT).await;
        let is_first =
            is_undecodable && !std::mem::replace(&mut self.has_reported_undecodable, true);
        let report = "reported messaging with n1 fails";
        expect_emitted(&self.world, is_first.into(), report);
        expect_emitted(&self.world, has_task_failed.into(), "reported the task ");
        Ok(())
    }

    async fn random_request(&mut self, rng: &mut Rng) -> Checked {
        use Reaction::{Echo, Flood, Refuse};
        use Release::{AddsField, LacksField, OtherName, OtherVersion, Reordered, Same};
        let reaction = rng.one_of(&[Echo, Echo, Echo, Echo, Echo, Echo, Refuse, Flood]);
        let mut request = request(rng.one_of(&MODES), reaction, rng);
        if rng.chance(0.05) {
            request.sample = Sample::text(LEN_MAX);
            return expect_matches!(
                "a message that is too large",
                request.send(&self.cluster).await,
                Err(RemoteError::NotDelivered(Rejection::TooLarge {
                    len_max: LEN_MAX,
                    ..
                }))
            );
        }
        request.sample = Sample::generate(rng);
        request.release = rng.one_of(&[
            Same,
            Same,
            Same,
            Reordered,
            AddsField,
            LacksField,
            OtherVersion,
            OtherName,
        ]);
        self.exchange(&request).await?;
        let is_lost = request.mode == Mode::Cast && rejection(&request).is_some();
        let report = "reported 1 cast messages to n2 failed";
        expect_emitted(&self.world, is_lost.into(), report);
        if is_lost {
            self.world.sleep(CAST_REPORTS).await;
        }
        Ok(())
    }

    /// Casts messages that are rejected. The first is reported at once, and the others together.
    async fn lose_casts(&mut self, rng: &mut Rng) -> Checked {
        let mut cast = request(Mode::Cast, Reaction::Echo, rng);
        cast.release = Release::OtherVersion;
        let began_at = self.world.time();
        let count = rng.between(2, 4);
        for _ in 0..=count {
            self.exchange(&cast).await?;
        }
        expect_emitted(&self.world, 1, "reported 1 cast messages");
        let report = format!("reported {count} cast messages");
        for (time, reports) in [(CAST_REPORTS - ms(1), 0), (CAST_REPORTS + PROMPT, 1)] {
            self.world.sleep_until(began_at + time).await;
            expect_emitted(&self.world, reports, &report);
        }
        self.world.sleep(CAST_REPORTS).await;
        Ok(())
    }

    /// Sends concurrently to a busy receiver, which must get all messages in order.
    async fn backlog(&mut self, rng: &mut Rng) -> Checked {
        let busy = ms(400);
        let first = request(Mode::Send, Reaction::Delay(busy.as_millis() as u64), rng);
        self.exchange(&first).await?;
        let mut requests = Vec::new();
        for number in 0..rng.one_of(&[3, 8, 20]) {
            let mut request = request(rng.one_of(&MODES[..3]), Reaction::Echo, rng);
            request.sample = Sample::text(number + rng.one_of(&[0, 0, 0, 30_000]));
            requests.push(request);
        }
        self.world.note(format!("{requests:?}"));
        let began_at = self.world.time();
        let send = async |request: &Request| {
            let response = request.send(&self.cluster).await;
            (response, self.world.time() - began_at)
        };
        let responses = join_all(Vec::from_iter(requests.iter().map(send))).await;
        for (number, (request, (found, waited))) in requests.iter().zip(responses).enumerate() {
            expect_eq!("the response to a request", found, response(request))?;
            let must_wait = request.mode == Mode::Call || number >= MAILBOX_LEN;
            if request.mode != Mode::Cast {
                expect_eq!("a sender waits for room", waited > busy / 2, must_wait)?;
            }
            expect_matches!("the end of a backlog", waited, waited if *waited < busy + PROMPT * 3)?;
            self.expected.push(request.sample.clone());
        }
        self.world.sleep_until(began_at + busy + PROMPT * 3).await;
        Ok(())
    }

    fn compare_received(&mut self) -> Checked {
        let samples = std::mem::take(&mut self.received.lock().samples);
        let expected = std::mem::take(&mut self.expected);
        expect_eq!("the received messages", samples, expected)
    }

    fn running_tasks(&self) -> usize {
        Arc::strong_count(&self.received.lock().tasks) - 1
    }

    /// Drops a slow call or task, or lets it time out. Only a task is then killed.
    async fn abandon(&mut self, rng: &mut Rng) -> Checked {
        let mode = rng.one_of(&[Mode::Call, Mode::Task]);
        let mut request = request(mode, Reaction::Delay(300), rng);
        request.limit = ms(100);
        self.expected.push(request.sample.clone());
        let mut pending = Polled::start(request.send(&self.cluster));
        self.world
            .within(PROMPT, pending.wait(&self.world))
            .await
            .map_or(Ok(()), |early| {
                expect_eq!("an early response", Some(early), None)
            })?;
        expect_eq!(
            "the running tasks",
            self.running_tasks(),
            (mode == Mode::Task).into()
        )?;
        if rng.chance(0.5) {
            let timed_out = RemoteError::Unknown(Interruption::TimedOut(request.limit));
            let waiting = pending.wait(&self.world);
            let response = promptly(&self.world, "a timeout", PROMPT + ms(5), waiting);
            expect_eq!("a request that times out", response.await?, Err(timed_out))?;
        }
        drop(pending);
        self.world.sleep(PROMPT).await;
        expect_eq!("the running tasks", self.running_tasks(), 0)?;
        expect_emitted(&self.world, 0, "reported the task ");
        self.world.sleep(ms(300)).await;
        Ok(())
    }

    async fn process(&self) -> Checked<ProcessId> {
        let child = self.receiver.supervisor()?.which_child(NAME).await?;
        Ok(child.process.ok_or("the receiver is not running")?)
    }

    /// Kills the receiver during a call. Its monitors fire, and its name passes to its successor.
    async fn kill(&mut self, rng: &mut Rng) -> Checked {
        let process = self.process().await?;
        let monitor = self.cluster.monitor(process);
        let request = request(Mode::Call, Reaction::Delay(u64::MAX), rng);
        self.expected.push(request.sample.clone());
        let kill = async {
            self.world.sleep(PROMPT).await;
            self.hosts[1].node.kill(process);
        };
        let all = join3(request.send(&self.cluster), monitor, kill);
        let (response, down, ()) = promptly(&self.world, "a monitor", PROMPT * 2, all).await?;
        expect_eq!(
            "a call of a killed process",
            response,
            Err(RemoteError::Failed(ReceiverError::NoReply))
        )?;
        expect_eq!("a monitor", down, Down::Exited(ExitReason::Killed))?;
        let monitor = self.cluster.monitor(process);
        let late = promptly(&self.world, "a monitor", PROMPT, monitor);
        expect_eq!(
            "a late monitor",
            late.await?,
            Down::Exited(ExitReason::NoProcess)
        )?;
        self.world.sleep(ms(500)).await;
        Ok(())
    }

    /// Cuts the link while a task and a monitor are pending.
    async fn cut(&mut self, rng: &mut Rng) -> Checked {
        let mut task = request(Mode::Task, Reaction::Delay(u64::MAX), rng);
        task.limit = LONG;
        self.expected.push(task.sample.clone());
        let cut = async {
            self.world.sleep(PROMPT).await;
            self.hosts[0].cut(&self.hosts[1]);
            self.world.time()
        };
        let monitor = self.cluster.monitor(self.process().await?);
        let all = join3(task.send(&self.cluster), monitor, cut);
        let (response, down, cut_at) =
            promptly(&self.world, "a lost link", LINK_LIMIT + PROMPT, all).await?;
        let disconnected = RemoteError::Unknown(Interruption::Disconnected(RECEIVER));
        expect_eq!(
            "a task on a lost link",
            (response, down),
            (Err(disconnected), Down::Unreachable)
        )?;
        task.limit = ms(200);
        let unreachable = RemoteError::NotDelivered(Rejection::Unreachable(RECEIVER));
        expect_eq!(
            "a task without a link",
            task.send(&self.cluster).await,
            Err(unreachable)
        )?;
        self.world.sleep_until(cut_at + TASK_LIMIT).await;
        expect_eq!("the running tasks", self.running_tasks(), 0)
    }
}

async fn run(world: World, _: Context) -> Checked {
    let mut rng = Rng::new(world.plan().seed, "receiver");
    let host = |id| Checked::Ok(Host::new(&world, id)?.with_fault_points(&world));
    let hosts = [host(NodeId(1))?, host(RECEIVER)?];
    let builder = |id: NodeId| {
        System::builder()
            .id(id.0)
            .nodes(1..=2)
            .names(SCOPE)
            .replicated_names()
            .messaging()
    };
    let sender = builder(NodeId(1)).start_on(&hosts[0].node).await?;
    let add = rng.one_of(&[add_receivers::<false>, add_receivers::<true>]);
    let tree = SupervisorSpec::new(Strategy::OneForOne);
    let receiver = add(
        builder(RECEIVER).supervisor(tree.intensity(100, ms(100))),
        &world,
    );
    let mut client = Client {
        cluster: sender.cluster()?.clone(),
        receiver: receiver.start_on(&hosts[1].node).await?,
        hosts,
        received: world.shared_state(),
        expected: Vec::new(),
        has_reported_undecodable: false,
        world: world.clone(),
    };
    // The name must replicate to the sender's registry.
    world.sleep(LIMIT).await;
    let mut steps = WORKLOAD.steps(&world);
    let mut cut = None;
    while world.time() < UNDECODABLE_REPORTS - TASK_LIMIT
        && let Some((action, mut rng)) = steps.next()
    {
        match action {
            Action::Request => client.random_request(&mut rng).await?,
            Action::LoseCasts => client.lose_casts(&mut rng).await?,
            Action::Backlog => client.backlog(&mut rng).await?,
            Action::Abandon => client.abandon(&mut rng).await?,
            Action::Kill => client.kill(&mut rng).await?,
            // A reconnection is slow, so the cut is deferred to the end of the run.
            Action::Cut => cut = Some(rng),
        }
        client.compare_received()?;
    }
    if let Some(mut rng) = cut {
        client.cut(&mut rng).await?;
    }
    client.compare_received()
}
