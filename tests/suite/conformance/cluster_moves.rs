//! Cluster children during outages, stops, upgrades and operator commands.

use std::future::{pending, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use steadfast::cluster::{
    Child, ChildError, ChildLocation, ChildType, Cluster, Message, Rejection, RemoteError,
};
use steadfast::process::{ExitReason, Reply};
use steadfast::runtime::{Identity as _, NodeId};
use steadfast::{Context, System, SystemBuilder, SystemConfig};
use steadfast_sim::fault::{Episode, Fault, Start, Target, Trigger};
use steadfast_sim::{SimRuntime, Test, TestError, World, test};

use super::actors::{Account, READ};
use super::harness::{SECOND, SharedLog, assert_contains, assert_matches, has_incident};

pub(super) const LIMIT: Duration = Duration::from_secs(10);
pub(super) const TENTH: Duration = Duration::from_millis(100);
pub(super) const CRASH: Fault = Fault::Crash { wipe_disk: false };
pub(super) const CUT: Fault = Fault::Cut { in_flight: true };
const ACCOUNTS: &str = "accounts";

#[derive(Serialize, Deserialize)]
enum Request {
    Add(usize, Reply<usize>),
    Credit(usize),
    /// Adds 1, which takes 100 milliseconds.
    Work,
    /// Transfers 10 to another account.
    Pay(String),
    Hang,
    Fail,
}

impl Message for Request {
    const NAME: &str = "request";
}

async fn account(context: Context, mut child: Child<Request, usize>) -> Result<usize, ExitReason> {
    while let Some(request) = child.mailbox.receive().await {
        match request {
            Request::Add(amount, reply) => {
                child.state += amount;
                reply.answer(child.state);
            }
            Request::Credit(amount) => child.state += amount,
            Request::Work => {
                context.sleep(TENTH).await;
                child.state += 1;
            }
            Request::Pay(to) => {
                context.sleep(TENTH).await;
                let to = context.system()?.cluster()?.address(ACCOUNTS, to);
                if to.cast(LIMIT, Request::Credit(10)).await.is_ok() {
                    child.state -= 10;
                }
            }
            Request::Hang => pending().await,
            Request::Fail => return Err("requested failure".into()),
        }
    }
    Ok(child.state)
}

fn accounts() -> ChildType {
    ChildType::new(ACCOUNTS, account)
}

fn spread(builder: SystemBuilder) -> SystemBuilder {
    builder.child_type(accounts())
}

fn on_first_node(builder: SystemBuilder) -> SystemBuilder {
    builder.child_type(accounts().placement(|_, nodes| nodes[0]))
}

pub(super) fn short(name: &'static str, seconds: u32) -> Test {
    let test = test(name).no_faults().seeds(0..2).shrink(Duration::ZERO);
    test.duration(SECOND * seconds)
}

/// Returns a test of one seed, which ends with its body.
pub(super) fn one_run(name: &'static str, seconds: u32) -> Test {
    short(name, seconds).seeds(0..1).end_early()
}

pub(super) fn with_system(name: &'static str, seconds: u32, system: Configure) -> Test {
    short(name, seconds).system(system)
}

type Configure = fn(SystemBuilder) -> SystemBuilder;

/// Returns the node whose code is running.
pub(super) fn this_node() -> u32 {
    SimRuntime::current().unwrap().node().0
}

/// Returns [`World::shared_state`] to the code of a node.
pub(super) fn shared<T: Default + Send + Sync + 'static>() -> Arc<T> {
    SimRuntime::current().unwrap().shared_state()
}

/// Returns a builder for one of three nodes.
fn configured(change: impl FnOnce(&mut SystemConfig)) -> SystemBuilder {
    let mut config = SystemConfig::default();
    change(&mut config);
    System::from_config(config).id(this_node()).nodes(1..=3)
}

/// Returns an episode that starts at the `count`th note "fault".
pub(super) fn on_note(count: u32, fault: Fault, target: Target, duration: Duration) -> Episode {
    let event = Trigger::Note("fault".into());
    Episode {
        fault,
        target,
        start: Start::On { event, count },
        duration: Some(duration),
    }
}

/// Returns the systems, once all nodes can run children.
pub(super) async fn systems(world: &World) -> Vec<System> {
    let mut systems = Vec::new();
    for node in 1..=world.plan().topology.nodes {
        systems.push(world.system(NodeId(node)).await);
    }
    world.sleep(SECOND).await;
    systems
}

/// Set-up that most tests of systems share.
pub(super) trait TestExt {
    /// Sets the only fault of the test, which starts at the first note "fault".
    fn fault_on_note(self, fault: Fault, target: Target, duration: Duration) -> Self;

    /// Like [`Test::run`], but also passes the result of [`systems`].
    fn run_systems<F>(self, body: impl Fn(World, Vec<System>) -> F + Copy + Send + Sync + 'static)
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static;

    /// Like [`run_systems`](Self::run_systems), but passes only the first system.
    fn run_first<F>(self, body: impl Fn(World, System) -> F + Copy + Send + Sync + 'static)
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
        Self: Sized,
    {
        self.run_systems(move |world, mut all| body(world, all.remove(0)));
    }
}

impl TestExt for Test {
    fn fault_on_note(self, fault: Fault, target: Target, duration: Duration) -> Self {
        self.faults(move |_| vec![on_note(1, fault, target.clone(), duration)])
    }

    fn run_systems<F>(self, body: impl Fn(World, Vec<System>) -> F + Copy + Send + Sync + 'static)
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.run(move |world| async move { body(world.clone(), systems(&world).await).await });
    }
}

/// Returns the leader of the store, as `system` reports it.
pub(super) fn leader_of(system: &System) -> Option<NodeId> {
    system.raft().unwrap().status()?.leader
}

async fn add(cluster: &Cluster, number: usize, amount: usize) -> Result<usize, RemoteError> {
    let to = cluster.address(ACCOUNTS, number.to_string());
    to.call(LIMIT, |reply| Request::Add(amount, reply)).await
}

/// Starts accounts with a balance of 100, which is not stored yet.
async fn open<S>(cluster: &Cluster, count: usize) -> Result<(), TestError>
where
    S: Default + Serialize + 'static,
{
    for number in 0..count {
        let (name, state) = (number.to_string(), S::default());
        cluster.start_child(ACCOUNTS, name, LIMIT, state).await?;
        add(cluster, number, 100).await?;
    }
    Ok(())
}

async fn assert_balances(cluster: &Cluster, count: usize, balance: usize) -> Result<(), TestError> {
    for number in 0..count {
        let found = add(cluster, number, 0).await;
        assert_eq!(found, Ok(balance), "account {number}");
    }
    Ok(())
}

fn count_on(cluster: &Cluster, node: u32) -> usize {
    let location = ChildLocation::Node(NodeId(node));
    let children = cluster.children().into_iter();
    children.filter(|child| child.location == location).count()
}

fn is_given_up(cluster: &Cluster, name: &str) -> bool {
    let children = cluster.children();
    let mut named = children.iter().filter(|child| child.name == name);
    named.any(|child| matches!(child.location, ChildLocation::GivenUp(_)))
}

#[derive(Default)]
struct Scheduler {
    is_database_down: AtomicBool,
    starts: AtomicUsize,
    rounds: AtomicUsize,
}

async fn scheduler(context: Context, _: Child) -> Result<(), ExitReason> {
    let scheduler = shared::<Scheduler>();
    scheduler.starts.fetch_add(1, Relaxed);
    while !scheduler.is_database_down.load(Relaxed) {
        scheduler.rounds.fetch_add(1, Relaxed);
        context.sleep(TENTH).await;
    }
    Err("the database refuses the connection".into())
}

fn scheduling(builder: SystemBuilder) -> SystemBuilder {
    builder.singleton("scheduler", scheduler)
}

#[test]
fn singleton_runs_again_after_a_database_outage_and_readiness_warns_while_it_is_given_up() {
    with_system("database_outage", 35, scheduling)
        .allow_site("system/cluster/children/scheduler/scheduler")
        .run_systems(async |world, all| {
            let scheduler = world.shared_state::<Scheduler>();
            for (outage, gives_up) in [(TENTH * 3, false), (SECOND * 4, true)] {
                scheduler.is_database_down.store(true, Relaxed);
                world.sleep(outage).await;
                let ready = all[0].ready().await;
                let mut reasons = ready.reasons.iter();
                let warns = reasons.any(|reason| reason.contains("given up: 1"));
                assert_eq!((ready.ok, warns), (true, gives_up), "{ready:?}");
                scheduler.is_database_down.store(false, Relaxed);
                let before = scheduler.rounds.load(Relaxed);
                let has_run = || scheduler.rounds.load(Relaxed) > before;
                assert!(world.until(LIMIT, has_run).await);
                world.sleep(SECOND * 6).await;
            }
            assert!(all[0].ready().await.reasons.is_empty());
            Ok(())
        });
}

#[test]
fn singleton_runs_again_after_each_of_four_network_outages() {
    let outage = move |count| on_note(count, CUT, Target::All, SECOND * 11);
    let test = short("network_outages", 150).seeds(0..1).system(scheduling);
    let test = test.faults(move |_| (1..=4).map(outage).collect());
    test.run_systems(async |world, all| {
        let scheduler = world.shared_state::<Scheduler>();
        for outages in 1..=4 {
            // A host that leads the store would keep the reset of the count in its own log.
            let is_on_first = count_on(all[0].cluster()?, 1) == 1;
            let other = NodeId(if is_on_first { 2 } else { 1 });
            let leader = leader_of(&all[other.0 as usize - 1]);
            let leader = world.system(leader.unwrap()).await;
            leader.raft()?.transfer_lead(other, SECOND).await?;
            world.sleep(TENTH * 35).await;
            world.note("fault");
            let has_started = || scheduler.starts.load(Relaxed) > outages;
            let has_started = world.until(SECOND * 50, has_started).await;
            assert!(has_started, "outage {outages}");
            world.sleep(TENTH).await;
        }
        Ok(())
    });
}

async fn crasher(context: Context, _: Child) -> Result<(), ExitReason> {
    context.sleep(TENTH).await;
    SimRuntime::current().unwrap().note("fault");
    pending().await
}

#[test]
fn child_that_crashes_its_nodes_is_given_up_and_its_neighbours_keep_their_restarts() {
    let system = |_| {
        let builder = configured(|config| config.session_ttl = SECOND * 2);
        let crashers = ChildType::new("crashers", crasher).intensity(3, SECOND);
        spread(builder).child_type(crashers)
    };
    let crash = |count| on_note(count, CRASH, Target::Node(Target::EVENT_NODE), TENTH);
    let test = short("crashing_child", 70).system(system);
    let test = test.faults(move |_| (1..=10).map(crash).collect());
    test.run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        open::<usize>(cluster, 9).await?;
        cluster
            .start_child("crashers", "culprit", LIMIT, ())
            .await?;
        while !is_given_up(world.system(NodeId(1)).await.cluster()?, "culprit") {
            world.sleep(SECOND).await;
        }
        world.sleep(SECOND * 20).await;
        let first = world.system(NodeId(1)).await;
        for child in first.cluster()?.children() {
            let is_running = matches!(child.location, ChildLocation::Node(_));
            assert_eq!(is_running, child.name != "culprit", "{child:?}");
            assert_eq!(child.restarts, 0, "{child:?}");
        }
        Ok(())
    });
}

#[test]
fn given_up_child_without_retries_waits_for_a_restart_and_keeps_its_stored_state() {
    let accounts = || accounts().intensity(0, SECOND).retry_given_up(false);
    let test = short("no_retries", 15).system(move |builder| builder.child_type(accounts()));
    test.run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        open::<usize>(cluster, 1).await?;
        cluster.restart_child(ACCOUNTS, "0", LIMIT).await?;
        let child = cluster.address(ACCOUNTS, "0");
        child.send(LIMIT, Request::Fail).await?;
        world.sleep(SECOND * 5).await;
        let error = add(cluster, 0, 0).await.unwrap_err();
        assert_matches!(error, RemoteError::NotDelivered(Rejection::GivenUp(_)));
        cluster.restart_child(ACCOUNTS, "0", LIMIT).await?;
        assert_balances(cluster, 1, 100).await?;
        child.send(LIMIT, Request::Fail).await?;
        assert!(world.until(SECOND, || is_given_up(cluster, "0")).await);
        cluster.start_child(ACCOUNTS, "0", LIMIT, 7_usize).await?;
        assert_balances(cluster, 1, 100).await
    });
}

#[derive(Serialize, Deserialize)]
enum Old {
    Plain(usize),
}

#[derive(Serialize, Deserialize)]
enum New {
    Plain(usize),
    WithCurrency(usize, String),
}

impl Default for New {
    fn default() -> Self {
        Self::Plain(0)
    }
}

async fn sum<S>(mut sum: usize, child: &mut Child<Request, S>) -> usize {
    while let Some(Request::Add(amount, reply)) = child.mailbox.receive().await {
        sum += amount;
        reply.answer(sum);
    }
    sum
}

/// The third node runs the old release.
fn mixed_releases(builder: SystemBuilder) -> SystemBuilder {
    let old = ChildType::new(ACCOUNTS, async |_, mut child: Child<Request, Old>| {
        let Old::Plain(balance) = child.state;
        Ok::<_, ExitReason>(Old::Plain(sum(balance, &mut child).await))
    });
    let new = ChildType::new(ACCOUNTS, async |_, mut child: Child<Request, New>| {
        let (New::Plain(balance) | New::WithCurrency(balance, _)) = child.state;
        let balance = sum(balance, &mut child).await;
        Ok::<_, ExitReason>(New::WithCurrency(balance, "EUR".into()))
    });
    builder.child_type(if this_node() == 3 { old } else { new })
}

#[test]
fn node_that_cannot_decode_a_state_leaves_the_child_to_one_that_can() {
    let test = short("mixed_releases", 15).nodes(5).system(mixed_releases);
    test.run_systems(async |_, all| {
        let cluster = all[1].cluster()?;
        open::<New>(cluster, 60).await?;
        all[0].stop().await.unwrap();
        assert_balances(cluster, 60, 100).await?;
        assert!(has_incident(&all[2], "can decode its state").await);
        all[2].stop().await.unwrap();
        for name in (0..60).map(|number| number.to_string()) {
            let again = cluster.start_child(ACCOUNTS, name, LIMIT, New::Plain(0));
            assert_matches!(again.await, Err(ChildError::AlreadyStarted(_)));
        }
        assert_balances(cluster, 60, 100).await
    });
}

#[derive(Clone, Copy)]
enum Sending {
    Sequential,
    Cast,
    Concurrent,
}

async fn journal(context: Context, mut child: Child<Request, u8>) -> Result<u8, ExitReason> {
    while let Some(Request::Credit(number)) = child.mailbox.receive().await {
        shared::<SharedLog<usize>>().write(number);
    }
    context.sleep(TENTH).await;
    Ok(0)
}

/// Sends 200 numbers, one every 2 milliseconds.
async fn sender(context: Context, sending: Sending) -> Result<(), ExitReason> {
    while !shared::<AtomicBool>().load(Relaxed) {
        context.sleep(TENTH / 10).await;
    }
    let to = &context.system()?.cluster()?.address("journals", "main");
    let mut sends: Vec<Pin<Box<dyn Future<Output = ()> + Send + '_>>> = Vec::new();
    for number in 0..200 {
        let message = Request::Credit(number);
        match sending {
            Sending::Sequential => to.send(LIMIT, message).await?,
            Sending::Cast => to.cast(LIMIT, message).await?,
            Sending::Concurrent => {
                sends.push(Box::pin(async { to.send(LIMIT, message).await.unwrap() }));
            }
        }
        let mut pause = pin!(context.sleep(if number < 199 { TENTH / 50 } else { LIMIT }));
        poll_fn(|task| {
            sends.retain_mut(|send| send.as_mut().poll(task).is_pending());
            pause.as_mut().poll(task)
        })
        .await;
    }
    pending().await
}

fn assert_order_during_a_move(sending: Sending) {
    let system = move |builder: SystemBuilder| {
        let journals = ChildType::new("journals", journal).placement(|_, nodes| nodes[0]);
        match (this_node(), builder.child_type(journals)) {
            (3, builder) => builder.worker("sender", move |context| sender(context, sending)),
            (_, builder) => builder,
        }
    };
    let test = short("order", 10).seeds(0..3).system(system);
    test.run_systems(async |world, all| {
        let cluster = all[2].cluster()?;
        cluster.start_child("journals", "main", LIMIT, 0_u8).await?;
        world.sleep(TENTH * 2).await;
        world.shared_state::<AtomicBool>().store(true, Relaxed);
        world.sleep(TENTH).await;
        all[0].stop().await.unwrap();
        world.sleep(SECOND * 3).await;
        let handled = world.shared_state::<SharedLog<usize>>().take();
        assert_eq!(handled, Vec::from_iter(0..200));
        assert!(!has_incident(&all[2], "cast messages").await);
        Ok(())
    });
}

#[test]
fn sequential_sends_arrive_in_order_during_a_move() {
    assert_order_during_a_move(Sending::Sequential);
}

#[test]
fn casts_arrive_in_order_during_a_move() {
    assert_order_during_a_move(Sending::Cast);
}

#[test]
fn concurrent_sends_arrive_in_order_during_a_move() {
    assert_order_during_a_move(Sending::Concurrent);
}

#[test]
fn children_that_message_each_other_or_themselves_during_a_stop_keep_their_states() {
    with_system("payments", 15, on_first_node).run_systems(async |world, all| {
        let cluster = all[2].cluster()?;
        open::<usize>(cluster, 5).await?;
        for (from, to) in [("0", "1"), ("1", "0"), ("2", "2"), ("3", "4")] {
            let from = cluster.address(ACCOUNTS, from);
            from.send(LIMIT, Request::Pay(to.into())).await?;
        }
        all[0].stop().await.unwrap();
        world.sleep(SECOND).await;
        for (number, balance) in [100, 100, 100, 90, 110].into_iter().enumerate() {
            assert_eq!(add(cluster, number, 0).await?, balance, "account {number}");
        }
        Ok(())
    });
}

/// Restarts each node in turn, and checks the numbers of children that they have afterwards.
fn rolling_restart(accounts: fn() -> ChildType, is_expected: fn([usize; 3]) -> bool) {
    let restart = |node| {
        let at = SECOND * (4 + 3 * node);
        let target = Target::Node(NodeId(node));
        Episode::during(Fault::Stop, target, at..at + SECOND)
    };
    let test = short("rolling_restart", 25).faults(move |_| (1..=3).map(restart).collect());
    let test = test.system(move |builder| builder.child_type(accounts()));
    test.run(move |world| async move {
        open::<usize>(systems(&world).await[0].cluster()?, 60).await?;
        world.sleep_until(SECOND * 22).await;
        let first = world.system(NodeId(1)).await;
        let cluster = first.cluster()?;
        let counts = [1, 2, 3].map(|node| count_on(cluster, node));
        assert!(is_expected(counts), "{counts:?}");
        assert_balances(cluster, 60, 100).await
    });
}

#[test]
fn children_are_rebalanced_after_a_rolling_restart() {
    rolling_restart(accounts, |counts| counts.iter().all(|count| *count >= 10));
}

#[test]
fn restarted_node_stays_empty_without_rebalancing() {
    rolling_restart(|| accounts().rebalance(0), |counts| counts[2] == 0);
}

fn remove_and_stop(keeps_running: bool) {
    let accounts = || accounts().placement(|_, nodes| nodes[nodes.len() - 1]);
    let test = short("removed_node", 20).nodes(4);
    let test = test.system(move |builder| builder.child_type(accounts()));
    test.run_systems(move |world, all| async move {
        let cluster = all[0].cluster()?;
        open::<usize>(cluster, 7).await?;
        all[0].remove_node(4).await?;
        assert_eq!(count_on(cluster, 4), 0);
        if keeps_running {
            world.sleep(SECOND * 5).await;
            assert!(has_incident(&all[3], "n4 was removed").await);
            assert_balances(cluster, 7, 100).await?;
        }
        assert!(matches!(
            world.within(SECOND, all[3].stop()).await,
            Some(Ok(()))
        ));
        assert!(!has_incident(&all[3], "not handed over").await);
        assert_balances(cluster, 7, 100).await
    });
}

#[test]
fn removed_node_stops_quickly_and_hands_over_its_children() {
    remove_and_stop(false);
}

#[test]
fn removed_node_that_keeps_running_hands_over_its_children() {
    remove_and_stop(true);
}

#[test]
fn removed_node_does_not_wait_for_the_activation_of_an_actor() {
    let test = short("removed_caller", 20).nodes(4);
    let test = test.system(SystemBuilder::actors::<Account>);
    test.run_systems(async |world, all| {
        all[0].remove_node(4).await?;
        let inactive = all[3].actor::<Account>("inactive")?;
        let result = world.within(SECOND * 5, inactive.call(READ)).await;
        let refusal = Err(RemoteError::NotDelivered(Rejection::Removed));
        assert_eq!(result, Some(refusal));
        Ok(())
    });
}

#[test]
fn calls_that_wait_for_a_restarted_node_do_not_report_a_full_mailbox() {
    let test = short("restarted_host", 20).system(on_first_node);
    let test = test.fault_on_note(CRASH, Target::Node(NodeId(1)), TENTH);
    test.run_systems(async |world, all| {
        let cluster = all[1].cluster()?;
        open::<usize>(cluster, 1).await?;
        world.note("fault");
        // The record names the node until the lease of its previous incarnation expires.
        world.sleep(SECOND * 5).await;
        let account = cluster.address(ACCOUNTS, "0");
        let call = |number| account.call(SECOND + TENTH / 100 * number, |r| Request::Add(1, r));
        for result in join_all((0..200).rev().map(call)).await {
            let is_full = result == Err(RemoteError::NotDelivered(Rejection::Full));
            assert!(result.is_err() && !is_full, "{result:?}");
        }
        assert!(!has_incident(&all[1], "unaccepted messages").await);
        Ok(())
    });
}

#[test]
fn stopping_all_voters_one_by_one_keeps_all_states() {
    let test = short("one_by_one", 45).system(spread);
    let test = test.fault_on_note(CRASH, Target::All, TENTH);
    test.run_systems(async |world, all| {
        open::<usize>(all[0].cluster()?, 12).await?;
        for system in &all {
            assert!(system.stop().await.is_ok(), "{system:?}");
            world.sleep(SECOND).await;
        }
        world.note("fault");
        world.sleep(SECOND).await;
        assert_balances(systems(&world).await[0].cluster()?, 12, 100).await
    });
}

#[test]
fn growing_states_are_handed_over_when_the_store_is_full() {
    let growing = async |_, mut child: Child<Request, Vec<u8>>| {
        Ok::<_, ExitReason>(vec![0_u8; sum(child.state.len(), &mut child).await])
    };
    let test = short("full_store", 25).system(move |_| {
        let builder = configured(|config| config.quota_bytes = Some(16 << 10));
        builder.child_type(ChildType::new(ACCOUNTS, growing))
    });
    let test = test.fault_on_note(CRASH, Target::Node(NodeId(1)), TENTH);
    test.run_systems(async |world, all| {
        let cluster = all[1].cluster()?;
        open::<Vec<u8>>(cluster, 12).await?;
        let store = all[1].store()?;
        let mut keys = (0..).map(|number| format!("filler/{number}"));
        for len in [4_096, 256, 16, 0] {
            let mut put = || store.put(keys.next().unwrap(), vec![0; len]);
            while put().await.is_ok() {}
        }
        for number in 0..12 {
            add(cluster, number, 5_000).await?;
        }
        all[0].stop().await.unwrap();
        assert_balances(cluster, 12, 5_100).await?;
        world.note("fault");
        assert!(world.until(LIMIT, || count_on(cluster, 1) > 0).await);
        assert_balances(cluster, 12, 5_100).await
    });
}

#[test]
fn child_that_drains_a_backlog_for_longer_than_the_stop_limit_keeps_its_state() {
    with_system("backlog", 35, on_first_node).run_systems(async |world, all| {
        let cluster = all[2].cluster()?;
        open::<usize>(cluster, 1).await?;
        let child = cluster.address(ACCOUNTS, "0");
        for _ in 0..250 {
            child.send(LIMIT, Request::Work).await?;
        }
        let started_at = world.time();
        all[0].stop().await.unwrap();
        assert!(world.time() - started_at > all[0].config().stop_limit * 2);
        assert_balances(cluster, 1, 350).await
    });
}

#[test]
fn stuck_child_fails_the_stop_and_its_unhandled_messages_are_reported() {
    with_system("stuck_child", 20, on_first_node).run_systems(async |_, all| {
        let cluster = all[2].cluster()?;
        open::<usize>(cluster, 2).await?;
        let stuck = cluster.address(ACCOUNTS, "1");
        for request in [Request::Hang, Request::Work, Request::Work] {
            stuck.send(LIMIT, request).await?;
        }
        assert!(all[0].stop().await.is_err());
        assert!(has_incident(&all[0], "without handling 2 messages").await);
        assert_balances(cluster, 1, 100).await
    });
}

#[test]
fn drained_node_has_no_children_until_it_is_undrained() {
    with_system("drain", 15, spread).run_systems(async |world, all| {
        let cluster = all[0].cluster()?;
        open::<usize>(cluster, 12).await?;
        cluster.drain(NodeId(2), LIMIT).await?;
        cluster.drain(NodeId(3), LIMIT).await?;
        assert!(world.until(SECOND, || count_on(cluster, 1) == 12).await);
        assert_eq!(cluster.drained(), [NodeId(2), NodeId(3)]);
        let moved = cluster.move_child(ACCOUNTS, "0", NodeId(2), LIMIT).await;
        assert_eq!(moved, Err(ChildError::UnavailableNode(NodeId(2))));
        let last = cluster.drain(NodeId(1), LIMIT).await;
        assert_matches!(last, Err(ChildError::NoOtherNode(_)));
        cluster.undrain(NodeId(2), LIMIT).await?;
        assert!(world.until(LIMIT, || count_on(cluster, 2) == 12).await);
        assert_balances(cluster, 12, 100).await
    });
}

#[test]
fn moved_child_stays_on_its_node_until_it_is_restarted() {
    with_system("move_child", 15, on_first_node).run_systems(async |world, all| {
        let cluster = all[1].cluster()?;
        assert_eq!(cluster.find_child(ACCOUNTS, "0", LIMIT).await?, None);
        let missing = cluster.restart_child(ACCOUNTS, "0", LIMIT).await;
        assert_matches!(missing, Err(ChildError::NotFound(_)));
        open::<usize>(cluster, 1).await?;
        cluster.move_child(ACCOUNTS, "0", NodeId(3), LIMIT).await?;
        world.sleep(SECOND * 6).await;
        let moved = cluster.find_child(ACCOUNTS, "0", LIMIT).await?;
        assert_eq!(moved.unwrap().location, ChildLocation::Node(NodeId(3)));
        cluster.restart_child(ACCOUNTS, "0", LIMIT).await?;
        let restarted = cluster.find_child(ACCOUNTS, "0", LIMIT).await?;
        assert_eq!(restarted.unwrap().location, ChildLocation::Node(NodeId(1)));
        assert_balances(cluster, 1, 100).await
    });
}

#[test]
fn leader_whose_removal_would_end_the_quorum_stays_the_leader() {
    with_system("refused_removal", 20, SystemBuilder::store).run_systems(async |_, all| {
        let before = leader_of(&all[0]).unwrap();
        let follower = &all[before.0 as usize % 3];
        let other = &all[(before.0 as usize + 1) % 3];
        let _ = other.stop().await;
        let error = follower.remove_node(before.0).await.unwrap_err();
        assert_contains(error, "without a quorum");
        assert_eq!(leader_of(follower), Some(before));
        Ok(())
    });
}
