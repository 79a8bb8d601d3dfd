//! Actors on one simulated node and across a cluster.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::OnceLock;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use steadfast::actor::{
    Actor, ActorContext, ActorError, ActorRef, ActorResult, ActorType, ClusterActor, Durability,
    MailboxLimit, child_spec,
};
use steadfast::cluster::{ChildLocation, Cluster, Interruption, ReceiverError, Rejection};
use steadfast::runtime::NodeId;
use steadfast::supervision::{ChildSpec, Restart};
use steadfast::{System, SystemBuilder};
use steadfast_sim::fault::{Fault, Target};
use steadfast_sim::{Test, TestError, World};

use super::actor_replies::failure_of;
use super::cluster_moves::{
    CRASH, LIMIT, TENTH, TestExt as _, on_note, one_run, shared, short, this_node,
};
use super::harness::{SECOND, SharedLog, assert_contains, assert_matches, has_incident};

/// Replies with its balance, and logs its hooks.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Account(u64);

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Add(u64),
    /// Like `Add`, with a checkpoint.
    Deposit(u64),
    /// Transfers 10 to another account.
    Pay(String),
    Sleep(Duration),
    Bytes(Vec<u8>),
    FailWithIo,
    FailWithAnyhow,
    Delete,
    /// Adds 1 at once and 10 after this delay, and cancels a timer that would add 100.
    SetTimers(Duration),
}

pub(super) const READ: Request = Request::Add(0);

fn io_failure() -> io::Result<()> {
    Err(io::Error::other("the disk is gone"))
}

fn anyhow_failure() -> anyhow::Result<()> {
    Err(anyhow::anyhow!("no route").context("cannot connect"))
}

impl Actor for Account {
    type Message = Request;
    type Reply = u64;

    async fn handle(
        &mut self,
        request: Request,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<u64> {
        match request {
            Request::Add(amount) => self.0 += amount,
            Request::Deposit(amount) => {
                self.0 += amount;
                context.checkpoint();
            }
            Request::Pay(to) => {
                context.sleep(TENTH).await;
                let to = context.system()?.actor::<Self>(to)?;
                to.send(Request::Add(10)).await?;
                self.0 -= 10;
            }
            Request::Sleep(duration) => context.sleep(duration).await,
            Request::Bytes(_) => {}
            Request::FailWithIo => io_failure()?,
            Request::FailWithAnyhow => anyhow_failure()?,
            Request::Delete => {
                context.delete();
                // This must not cancel the deletion.
                context.checkpoint();
            }
            Request::SetTimers(delay) => {
                context.send_self(Request::Add(1))?;
                context.send_after(delay, Request::Add(10))?;
                let cancelled = context.send_after(delay / 2, Request::Add(100))?;
                assert!(context.cancel(cancelled).is_some());
            }
        }
        Ok(self.0)
    }

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        shared::<SharedLog<String>>().write(format!("{:?} {}", context.resumed(), self.0));
        Ok(())
    }

    async fn stop(&mut self, _: &mut ActorContext<Self>) -> ActorResult {
        shared::<SharedLog<String>>().write(format!("stop {}", self.0));
        Ok(())
    }

    fn mailbox() -> MailboxLimit<Request> {
        MailboxLimit::messages(8).bytes(100, |request| {
            let Request::Bytes(bytes) = request else {
                return 0;
            };
            bytes.len()
        })
    }
}

impl ClusterActor for Account {
    const NAME: &str = "accounts";

    fn durability() -> Durability {
        Durability::MayLoseChanges
    }
}

/// The durability of the actor types that run with both, in one run.
#[derive(Default)]
struct Selected(OnceLock<Durability>);

/// Makes the actors that start from now on keep their changes in memory until a checkpoint.
pub(super) fn allow_lost_changes(world: &World) {
    let selected = world.shared_state::<Selected>();
    selected.0.get_or_init(|| Durability::MayLoseChanges);
}

pub(super) fn selected_durability() -> Durability {
    let selected = shared::<Selected>().0.get().copied();
    selected.unwrap_or(Durability::BeforeReply)
}

pub(super) fn hooks(world: &World) -> Vec<String> {
    world.shared_state::<SharedLog<String>>().take()
}

/// Calls the accounts with these numbers concurrently.
pub(super) async fn call_all(
    system: &System,
    numbers: Range<usize>,
    request: fn() -> Request,
) -> Vec<Result<u64, ActorError>> {
    let call = |number: usize| async move {
        let account = system.actor::<Account>(number.to_string()).unwrap();
        account.call(request()).await
    };
    join_all(numbers.map(call)).await
}

pub(super) async fn move_actor<A: ClusterActor>(
    cluster: &Cluster,
    key: &str,
    node: u32,
) -> Result<(), TestError> {
    let moved = cluster.move_child(A::NAME, key, NodeId(node), LIMIT);
    Ok(moved.await?)
}

pub(super) fn count_incidents(world: &World, text: &str) -> usize {
    let mut incidents = world.incidents();
    incidents.retain(|incident| incident.what.contains(text));
    incidents.len()
}

pub(super) fn is_reported(world: &World, text: &str) -> bool {
    count_incidents(world, text) > 0
}

pub(super) fn one_node(name: &'static str) -> Test {
    short(name, 10).nodes(1).system(|builder| builder)
}

pub(super) async fn spawn(world: &World) -> Result<(System, ActorRef<Account>), TestError> {
    let system = world.system(NodeId(1)).await;
    let account = system.spawn(Account::default).await?;
    Ok((system, account))
}

#[test]
fn local_address_and_queued_messages_survive_a_restart() {
    one_node("local_restart").run(async |world| {
        let (_, account) = spawn(&world).await?;
        let sleep = Request::Sleep(SECOND);
        for request in [Request::Add(1), sleep, Request::FailWithIo, Request::Add(2)] {
            account.send(request).await?;
        }
        assert_eq!(account.call(READ).await?, 2);
        assert_eq!(hooks(&world), ["New 0", "New 0"]);
        Ok(())
    });
}

#[test]
fn errors_of_a_handler_reach_the_caller_with_their_causes() {
    one_node("handler_errors").run(async |world| {
        let (system, account) = spawn(&world).await?;
        for (request, text) in [
            (Request::FailWithIo, "the disk is gone"),
            (Request::FailWithAnyhow, "cannot connect: no route"),
        ] {
            let error = account.call(request).await.unwrap_err();
            assert_matches!(error, ActorError::Failed(ReceiverError::Exited(_)));
            assert_contains(&error, text);
            world.sleep(SECOND).await;
            assert!(has_incident(&system, text).await);
        }
        Ok(())
    });
}

#[test]
fn io_and_anyhow_errors_of_workers_are_reported() {
    let test = short("worker_errors", 10).nodes(1).system(|builder| {
        let io = ChildSpec::worker("io", async |_| io_failure());
        let anyhow = ChildSpec::worker("anyhow", async |_| anyhow_failure());
        let workers = [io, anyhow].map(|spec| spec.restart(Restart::Temporary));
        workers.into_iter().fold(builder, SystemBuilder::child)
    });
    let test = test.allow_site("app/io").allow_site("app/anyhow");
    test.run_systems(async |_, all| {
        assert!(has_incident(&all[0], "the disk is gone").await);
        assert!(has_incident(&all[0], "cannot connect: no route").await);
        Ok(())
    });
}

#[test]
fn timers_and_messages_to_itself_arrive_unless_cancelled() {
    one_node("timers").run(async |world| {
        let (_, account) = spawn(&world).await?;
        account.call(Request::SetTimers(SECOND)).await?;
        world.sleep(TENTH * 9).await;
        assert_eq!(account.call(READ).await?, 1);
        world.sleep(TENTH * 2).await;
        assert_eq!(account.call(READ).await?, 11);
        Ok(())
    });
}

#[test]
fn stopped_actor_handles_its_accepted_messages_and_runs_its_stop_hook() {
    one_node("local_stop").run(async |world| {
        let (system, stopped) = spawn(&world).await?;
        stopped.send(Request::Add(1)).await?;
        stopped.stop().await?;
        world.sleep(SECOND).await;
        let closed = ActorError::NotDelivered(Rejection::NoReceiver);
        assert_eq!(stopped.call(READ).await, Err(closed));
        let running = system.spawn(Account::default).await?;
        running.send(Request::Sleep(SECOND)).await?;
        running.send(Request::Add(2)).await?;
        system.stop().await?;
        assert_eq!(hooks(&world), ["New 0", "stop 1", "New 0", "stop 2"]);
        Ok(())
    });
}

#[test]
fn busy_actor_times_out_calls_and_rejects_messages_beyond_its_byte_limit() {
    one_node("busy_actor").run(async |world| {
        let (_, account) = spawn(&world).await?;
        let hasty = account.within(SECOND);
        let timed_out = ActorError::Unknown(Interruption::TimedOut(SECOND));
        assert_eq!(hasty.call(Request::Sleep(SECOND * 3)).await, Err(timed_out));
        let bytes = || Request::Bytes(vec![0; 60]);
        hasty.send(bytes()).await?;
        let full = ActorError::NotDelivered(Rejection::Full);
        assert_eq!(hasty.send(bytes()).await, Err(full));
        let (system, bystander) = spawn(&world).await?;
        assert!(has_incident(&system, "that of a `Account` is full").await);
        bystander.within(TENTH).call(bytes()).await?;
        Ok(account.send(bytes()).await?)
    });
}

#[test]
fn address_of_a_child_spec_accepts_messages_before_the_start() {
    one_node("child_spec").run(async |world| {
        let (spec, account) = child_spec("account", || Account(5));
        account.send(Request::Add(1)).await?;
        let start = async {
            let system = world.system(NodeId(1)).await;
            world.sleep(SECOND * 2).await;
            system.supervisor().unwrap().start_child(spec).await
        };
        let hasty = account.within(SECOND);
        let (balance, started) = tokio::join!(biased; hasty.call(READ), start);
        started?;
        assert_eq!(balance?, 6);
        Ok(())
    });
}

pub(super) fn cluster(
    name: &'static str,
    seconds: u32,
    settings: fn() -> ActorType<Account>,
) -> Test {
    short(name, seconds).system(move |builder| builder.actors_with(settings()))
}

pub(super) fn short_lived() -> ActorType<Account> {
    ActorType::new().passivate_after(SECOND)
}

#[test]
fn idle_actor_is_passivated_with_its_state_unless_it_has_a_timer() {
    cluster("passivation", 20, short_lived).run_systems(async |world, all| {
        let active = || all[0].cluster().unwrap().children().len();
        let account = all[0].actor::<Account>("a")?;
        assert_eq!(active(), 0);
        account.call(Request::SetTimers(SECOND * 4)).await?;
        world.sleep(SECOND * 3).await;
        assert_eq!(active(), 1);
        assert!(world.until(SECOND * 3, || active() == 0).await);
        assert_eq!(all[1].actor::<Account>("a")?.call(READ).await?, 11);
        assert_eq!(hooks(&world), ["New 0", "stop 11", "Handover 11"]);
        Ok(())
    });
}

/// Sends itself a message when it starts, and replies with the number of its starts.
#[derive(Default, Serialize, Deserialize)]
struct SelfStarter(u64);

impl Actor for SelfStarter {
    type Message = ();
    type Reply = u64;

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        self.0 += 1;
        Ok(context.send_self(())?)
    }

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult<u64> {
        Ok(self.0)
    }
}

impl ClusterActor for SelfStarter {
    const NAME: &str = "self_starters";
}

#[test]
fn own_message_does_not_end_the_wait_for_the_call_that_activates_an_actor() {
    let brief = || ActorType::<SelfStarter>::new().passivate_after(Duration::from_millis(1));
    short("own_message", 60)
        .system(move |builder| builder.actors_with(brief()))
        .run_systems(async |_world, all| {
            // Most of these actors run on another node than their caller.
            for key in 0..10 {
                let actor = all[0].actor::<SelfStarter>(key.to_string())?;
                assert_eq!(actor.within(SECOND * 5).call(()).await?, 1);
            }
            Ok(())
        });
}

#[test]
fn delayed_activation_does_not_start_an_actor_that_has_run_and_stopped() {
    const MILLISECOND: Duration = Duration::from_millis(1);
    // Each episode draws its own error rates, so that many together fail every request.
    let errors = Fault::StoreErrors;
    let errors = on_note(1, errors, Target::Node(NodeId(1)), MILLISECOND * 2);
    cluster("stale_activation", 10, ActorType::new)
        .faults(move |_| vec![errors.clone(); 32])
        .run_systems(async |world, all| {
            world.note("fault");
            world.sleep(MILLISECOND).await;
            // The first activation fails, which delays the second.
            for key in ["first", "second"] {
                let account = all[0].actor::<Account>(key)?.within(MILLISECOND);
                account.call(READ).await.unwrap_err();
                assert!(is_reported(&world, "cannot activate actors"));
            }
            all[1].actor::<Account>("second")?.call(READ).await?;
            let cluster = all[1].cluster()?;
            cluster.stop_child(Account::NAME, "second", LIMIT).await?;
            world.sleep(SECOND).await;
            let children = cluster.children();
            assert!(children.iter().all(|child| child.name != "second"));
            Ok(())
        });
}

#[test]
fn actor_resumes_from_its_checkpoint_after_a_failure_or_a_crash() {
    let test = cluster("checkpoint", 30, ActorType::new);
    let test = test.fault_on_note(CRASH, Target::Node(NodeId(3)), SECOND * 20);
    test.run_systems(async |world, all| {
        let account = all[0].actor::<Account>("a")?;
        account.call(Request::Deposit(1)).await?;
        account.call(Request::Add(100)).await?;
        account.call(Request::FailWithIo).await.unwrap_err();
        assert_eq!(account.call(READ).await?, 1);
        let cluster = all[0].cluster()?;
        move_actor::<Account>(cluster, "a", 3).await?;
        account.call(Request::Deposit(2)).await?;
        account.call(Request::Add(100)).await?;
        world.note("fault");
        world.sleep(SECOND * 5).await;
        assert_eq!(account.call(READ).await?, 3);
        let expected = [
            "New 0",
            "Checkpoint 1",
            "stop 1",
            "Handover 1",
            "Checkpoint 3",
        ];
        assert_eq!(hooks(&world), expected);
        Ok(())
    });
}

#[test]
fn deleted_actor_is_reset_and_leaves_no_stored_state() {
    cluster("delete", 10, short_lived).run_systems(async |world, all| {
        let store = all[0].store()?;
        let account = all[0].actor::<Account>("a")?;
        account.call(Request::Deposit(1)).await?;
        assert!(store.get("steadfast-actors/accounts/a").await?.is_some());
        account.call(Request::Delete).await?;
        assert_eq!(account.call(READ).await?, 0);
        world.sleep(SECOND * 2).await;
        assert_eq!(store.get("steadfast-actors/accounts/a").await?, None);
        account.call(READ).await?;
        assert_eq!(hooks(&world), ["New 0", "stop 0", "New 0"]);
        Ok(())
    });
}

/// An earlier release of [`Account`], which cannot decode a balance of 100.
#[derive(Default, Serialize, Deserialize)]
struct OldAccount(bool);

impl Actor for OldAccount {
    type Message = Request;
    type Reply = u64;

    async fn handle(&mut self, _: Request, _: &mut ActorContext<Self>) -> ActorResult<u64> {
        Ok(self.0.into())
    }
}

impl ClusterActor for OldAccount {
    const NAME: &str = Account::NAME;
}

#[test]
fn node_that_cannot_decode_a_state_leaves_the_actor_to_one_that_can() {
    let test = short("old_node", 20).system(|builder| match this_node() {
        3 => builder.actors::<OldAccount>(),
        _ => builder.actors_with(short_lived()),
    });
    test.run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        let account = |number: u32| all[0].actor::<Account>(number.to_string());
        cluster.drain(NodeId(3), LIMIT).await?;
        for number in 0..12 {
            account(number)?.call(Request::Add(100)).await?;
        }
        assert!(world.until(LIMIT, || cluster.children().is_empty()).await);
        cluster.undrain(NodeId(3), LIMIT).await?;
        world.sleep(SECOND).await;
        for number in 0..12 {
            assert_eq!(account(number)?.call(READ).await?, 100);
        }
        assert!(has_incident(&all[2], "can decode its state").await);
        Ok(())
    });
}

#[test]
fn actors_that_message_each_other_or_themselves_during_a_stop_keep_their_states() {
    cluster("actor_payments", 20, ActorType::new).run_systems(async |world, all| {
        let cluster = all[2].cluster()?;
        let account = |key| all[2].actor::<Account>(key);
        for key in ["a", "b", "c", "d"] {
            account(key)?.call(Request::Add(100)).await?;
            move_actor::<Account>(cluster, key, 1).await?;
            account(key)?.call(READ).await?;
        }
        for (from, to) in [("a", "b"), ("b", "a"), ("c", "c"), ("d", "inactive")] {
            account(from)?.send(Request::Pay(to.into())).await?;
        }
        all[0].stop().await.unwrap();
        world.sleep(SECOND).await;
        let keys = ["a", "b", "c", "d", "inactive"];
        for (key, balance) in keys.into_iter().zip([100, 100, 100, 90, 10]) {
            assert_eq!(account(key)?.call(READ).await?, balance, "account {key}");
        }
        Ok(())
    });
}

#[test]
fn actor_with_checkpoints_is_linearizable_under_faults() {
    let test = steadfast_sim::test("with_checkpoints").seeds(steadfast_tests::seeds(0..3));
    test.run_actor::<Account>(Request::Deposit);
}

#[test]
fn actor_without_checkpoints_fails_the_linearizability_check() {
    // The witness of this seed is quick to minimize.
    let test = steadfast_sim::test("without_checkpoints")
        .seeds(2..3)
        .shrink(Duration::ZERO);
    let report = failure_of(|| test.run_actor::<Account>(Request::Add));
    assert!(report.contains("clients: linearizable"), "{report}");
}

#[derive(Default, Serialize, Deserialize)]
struct Queue(VecDeque<u64>);

#[derive(Serialize, Deserialize)]
enum QueueRequest {
    Push(u64),
    Pop { saves: bool },
}

impl Actor for Queue {
    type Message = QueueRequest;
    type Reply = Option<u64>;

    async fn handle(
        &mut self,
        request: QueueRequest,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<Option<u64>> {
        if !matches!(request, QueueRequest::Pop { saves: false }) {
            context.checkpoint();
        }
        if let QueueRequest::Push(item) = request {
            self.0.push_back(item);
            return Ok(None);
        }
        Ok(self.0.pop_front())
    }
}

impl ClusterActor for Queue {
    const NAME: &str = "queue";

    fn durability() -> Durability {
        Durability::MayLoseChanges
    }
}

/// The queue grows, so a pop reveals the order of concurrent pushes only after many more of them.
fn run_queue(test: Test, saves: bool) {
    test.run_actor::<Queue>(move |number| match number % 5 {
        0 | 1 => QueueRequest::Pop { saves },
        _ => QueueRequest::Push(number),
    });
}

#[test]
fn long_queue_is_linearizable_under_faults() {
    run_queue(steadfast_sim::this_test().seeds(3..4), true);
}

#[test]
fn repeated_item_of_a_long_queue_fails_the_linearizability_check() {
    let test = steadfast_sim::this_test().seeds(3..10).jobs(1);
    let report = failure_of(|| run_queue(test.shrink(Duration::ZERO), false));
    assert!(report.contains("clients: linearizable"), "{report}");
}

/// Appends the given number of bytes to its state, and replies with the length. [`CLEAR`] deletes it.
#[derive(Default, Serialize, Deserialize)]
struct Buffer(Vec<u8>);

const CLEAR: usize = usize::MAX;

impl Actor for Buffer {
    type Message = usize;
    type Reply = usize;

    async fn handle(&mut self, len: usize, context: &mut ActorContext<Self>) -> ActorResult<usize> {
        if len == CLEAR {
            context.delete();
            return Ok(0);
        }
        // These cannot be compressed, and each is encoded as one byte.
        let numbers =
            std::iter::successors(Some(1_u32), |last| Some(last.wrapping_mul(747_796_405)));
        self.0
            .extend(numbers.take(len).map(|number| (number >> 25) as u8));
        Ok(self.0.len())
    }
}

impl ClusterActor for Buffer {
    const NAME: &str = "buffers";

    fn durability() -> Durability {
        Durability::MayLoseChanges
    }
}

#[test]
fn rebalancing_leaves_an_actor_whose_state_is_too_large_to_store() {
    let test = short("large_state", 30).system(SystemBuilder::actors::<Buffer>);
    test.allow_site("system").run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        let buffer = |number: usize| all[0].actor::<Buffer>(number.to_string());
        let len = |number: usize| if number < 12 { 200_000 } else { 1 };
        cluster.drain(NodeId(3), LIMIT).await?;
        for number in 0..24 {
            buffer(number)?.call(len(number)).await?;
        }
        cluster.undrain(NodeId(3), LIMIT).await?;
        world.sleep(SECOND * 15).await;
        let mut locations = cluster.children().into_iter().map(|child| child.location);
        assert!(locations.any(|location| location == ChildLocation::Node(NodeId(3))));
        for number in 0..24 {
            assert_eq!(buffer(number)?.call(0).await?, len(number));
        }
        Ok(())
    });
}

#[test]
fn actor_can_delete_its_state_after_final_saves_have_used_up_the_reserve() {
    let test = one_run("used_reserve", 60).nodes(1).system(|builder| {
        let builder = builder.nodes([1]).actors::<Buffer>();
        builder.configure(|config| config.quota_bytes = Some(1 << 10))
    });
    test.run_systems(async |world, all| {
        let buffer = |number: usize| all[0].actor::<Buffer>(format!("{number:03}"));
        let lens = [[130_500; 32], [10; 32]].concat();
        for (number, len) in lens.into_iter().chain([10; 32]).enumerate() {
            buffer(number)?.call(len).await?;
            buffer(number)?.stop().await?;
            world.sleep(TENTH / 5).await;
        }
        let waiting = || all[0].cluster().unwrap().children().len();
        assert!(waiting() > 5, "{}", waiting());
        let log_len = || all[0].raft().unwrap().status().unwrap().last_index;
        let before = log_len();
        world.sleep(SECOND * 10).await;
        assert_eq!(log_len(), before, "saves that cannot fit are repeated");
        buffer(0)?.call(CLEAR).await?;
        assert!(world.until(SECOND, || waiting() == 1).await);
        Ok(())
    });
}

#[test]
fn actor_whose_state_does_not_fit_into_the_reserve_stays_callable_and_others_move() {
    let test = one_run("rejected_move", 90).system(|builder| {
        let builder = builder.actors::<Buffer>();
        builder.configure(|config| config.quota_bytes = Some(1 << 10))
    });
    test.run_first(async |world, system| {
        let cluster = system.cluster()?;
        let buffer = |key: &str| system.actor::<Buffer>(key);
        for key in ["large", "small"] {
            buffer(key)?.call(1).await?;
            move_actor::<Buffer>(cluster, key, 1).await?;
        }
        for key in (0..32).map(|number| number.to_string()) {
            buffer(&key)?.call(130_000).await?;
            cluster.stop_child(Buffer::NAME, key, LIMIT).await?;
        }
        let large = buffer("large")?;
        large.call(99_999).await?;
        buffer("small")?.call(1).await?;
        let moved = move_actor::<Buffer>(cluster, "large", 2).await;
        assert_contains(moved.unwrap_err(), "the store is full");
        assert!(is_reported(&world, "large stays on this node"));
        assert_eq!(large.call(0).await?, 100_000);
        assert!(cluster.drain(NodeId(1), SECOND * 40).await.is_err());
        assert_eq!(large.call(0).await?, 100_000);
        assert_eq!(buffer("small")?.call(0).await?, 2);
        buffer("0")?.call(CLEAR).await?;
        cluster.drain(NodeId(1), SECOND * 20).await?;
        assert_eq!(large.call(0).await?, 100_000);
        Ok(())
    });
}

#[test]
fn failover_of_more_actors_than_the_store_admits_requests_fails_none() {
    const COUNT: usize = 1_200;
    let test = one_run("large_failover", 60)
        .fault_on_note(CRASH, Target::Node(NodeId(3)), SECOND * 30)
        .system(|builder| builder.actors_with(ActorType::<Account>::new().rebalance(0)));
    test.run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        cluster.drain(NodeId(1), LIMIT).await?;
        cluster.drain(NodeId(2), LIMIT).await?;
        call_all(&all[2], 0..COUNT, || Request::Deposit(1)).await;
        cluster.undrain(NodeId(1), LIMIT).await?;
        world.note("fault");
        world.sleep(SECOND * 15).await;
        let balances = call_all(&all[0], 0..COUNT, || READ).await;
        assert_eq!(balances, vec![Ok(1); COUNT]);
        assert!(!is_reported(&world, "requests in flight"));
        Ok(())
    });
}
