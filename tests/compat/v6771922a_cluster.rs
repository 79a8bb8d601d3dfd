//! Remote messages, monitors, tasks and cluster children in simulated tests, extended faults,
//! and hosts that fail.

use std::future::pending;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::cluster::{
    Child, ChildError, ChildLocation, ChildType, Cluster, Down, Message, Rejection, RemoteError,
    Task,
};
use steadfast::coordination::FencingToken;
use steadfast::process::{ExitReason, FullPolicy, Reply};
use steadfast::runtime::{Clock as _, NodeId};
use steadfast::{Context, SystemBuilder};
use steadfast_sim::fault::{
    Corruption, Episode, ExtendedFault, ExtendedFaultKind, Fault, Start, Swarm, Target,
};
use steadfast_sim::{SimRuntime, TestError, Topology, World, test};

const SECOND: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
enum Greeting {
    Hello(String, Reply<String>),
    Fail,
}

impl Message for Greeting {
    const NAME: &str = "greeting";
    const VERSION: u32 = 2;
}

#[derive(Serialize, Deserialize)]
struct CountWords(String);

impl Message for CountWords {
    const NAME: &str = "count_words";
}

impl Task for CountWords {
    type Output = usize;
}

#[derive(Serialize, Deserialize)]
struct Deposit(u64, Reply<(u64, FencingToken)>);

impl Message for Deposit {
    const NAME: &str = "deposit";
}

async fn greeter(context: Context) -> Result<(), ExitReason> {
    let (address, mut mailbox) = context.mailbox::<Greeting>(8, FullPolicy::Wait);
    let name = format!("greeter-{}", context.id().node.0);
    context.serve("services", name, &address).await?;
    while let Some(greeting) = mailbox.receive().await {
        match greeting {
            Greeting::Hello(name, reply) => reply.answer(format!("hello, {name}")),
            Greeting::Fail => return Err("requested failure".into()),
        }
    }
    Ok(())
}

async fn count_words(_: Context, CountWords(text): CountWords) -> Result<usize, ExitReason> {
    Ok(text.split_whitespace().count())
}

async fn account(_: Context, mut child: Child<Deposit, u64>) -> Result<u64, ExitReason> {
    while let Some(Deposit(amount, reply)) = child.mailbox.receive().await {
        child.state += amount;
        reply.answer((child.state, child.token));
    }
    Ok(child.state)
}

fn services(system: SystemBuilder) -> SystemBuilder {
    let system = system.names("services").replicated_names().messaging();
    system.task(count_words).worker("greeter", greeter)
}

/// Places all accounts on the last available node.
fn bank(system: SystemBuilder) -> SystemBuilder {
    let accounts = ChildType::new("accounts", account)
        .mailbox(16, FullPolicy::Wait)
        .intensity(3, LIMIT)
        .placement(|_, nodes| nodes[nodes.len() - 1]);
    system.child_type(accounts).singleton("fees", account)
}

/// Returns the first node's handle, once the nodes have discovered each other.
async fn first(world: &World) -> Result<Cluster, TestError> {
    world.sleep(SECOND * 3).await;
    Ok(world.system(NodeId(1)).await.cluster()?.clone())
}

#[test]
fn remote_process_replies_and_its_failure_fires_a_monitor() {
    let rates = [
        ExtendedFaultKind::LinkBandwidth,
        ExtendedFaultKind::UplinkBandwidth,
    ];
    let swarm = Swarm::of(&[]).calm(1.0).extended(2.0, &rates);
    let test = test("greeters").nodes(2).seeds(0..2).swarm(swarm);
    test.system(services).run(|world| async move {
        let cluster = first(&world).await?;
        let greeter = cluster.address::<Greeting>("services", "greeter-2");
        let hello = greeter.call(LIMIT, |reply| Greeting::Hello("n1".into(), reply));
        assert_eq!(hello.await?, "hello, n1");
        let monitor = cluster.monitor(greeter.process(LIMIT).await?);
        greeter.cast(LIMIT, Greeting::Fail).await?;
        assert_eq!(monitor.await, Down::Exited("requested failure".into()));
        let absent = cluster.address::<Greeting>("services", "absent");
        match absent.send(SECOND, Greeting::Fail).await {
            Err(RemoteError::NotDelivered(Rejection::NotFound(_))) => {}
            other => panic!("the name has no holder, but the result is {other:?}"),
        }
        Ok(())
    });
}

#[test]
fn bandwidth_limit_delays_a_large_task() {
    let limit = ExtendedFault::LinkBandwidth {
        bytes_per_second: 500_000,
    };
    let slow = Episode::during(limit.into(), Target::All, SECOND..SECOND * 9);
    let test = test("slow_links").nodes(2).seeds(0..1).system(services);
    let test = test.faults(move |_| vec![slow.clone()]);
    test.run(|world| async move {
        let cluster = first(&world).await?;
        let (start, task) = (world.time(), CountWords("word ".repeat(20_000)));
        assert_eq!(cluster.run(NodeId(2), LIMIT, task).await?, 20_000);
        assert!(world.time() - start >= SECOND / 5);
        Ok(())
    });
}

#[test]
fn child_keeps_its_state_when_its_node_stops_gracefully() {
    let test = test("handover").seeds(0..1).duration(SECOND * 30);
    test.system(bank).run(|world| async move {
        let cluster = first(&world).await?;
        let fees = cluster.singleton::<Deposit>("fees");
        assert_eq!(fees.call(LIMIT, |reply| Deposit(1, reply)).await?.0, 1);
        let open = || cluster.start_child("accounts", "alice", LIMIT, 100_u64);
        open().await?;
        assert!(matches!(open().await, Err(ChildError::AlreadyStarted(_))));
        let alice = cluster.address::<Deposit>("accounts", "alice");
        assert_eq!(alice.call(LIMIT, |reply| Deposit(5, reply)).await?.0, 105);
        assert_eq!(alice.process(LIMIT).await?.node, NodeId(3));
        let third = world.system(NodeId(3)).await;
        third.stop().await?;
        assert_eq!(alice.call(LIMIT, |reply| Deposit(5, reply)).await?.0, 110);
        world.sleep(SECOND).await;
        let children = cluster.children();
        let child = children.iter().find(|child| child.name == "alice");
        let child = child.ok_or("the child is not listed")?;
        assert_eq!(child.location, ChildLocation::Node(NodeId(2)));
        assert_eq!(child.restarts, 0);
        cluster.stop_child("accounts", "alice", LIMIT).await?;
        Ok(())
    });
}

#[test]
fn child_of_a_partitioned_node_restarts_with_its_stored_state_and_a_greater_token() {
    let partition = Episode {
        fault: Fault::Cut { in_flight: true },
        target: Target::Node(NodeId(3)),
        start: Start::At(SECOND * 10),
        duration: Some(SECOND * 20),
    };
    let test = test("failover").seeds(0..1).duration(SECOND * 40);
    let test = test.faults(move |_| vec![partition.clone()]);
    test.system(bank).run(|world| async move {
        let cluster = first(&world).await?;
        cluster.start_child("accounts", "bob", LIMIT, 7_u64).await?;
        let bob = cluster.address::<Deposit>("accounts", "bob");
        let (balance, old) = bob.call(LIMIT, |reply| Deposit(1, reply)).await?;
        assert_eq!(balance, 8);
        let monitor = cluster.monitor(bob.process(LIMIT).await?);
        assert_eq!(monitor.await, Down::Unreachable);
        world.sleep_until(SECOND * 15).await;
        let (balance, new) = bob.call(LIMIT * 3, |reply| Deposit(0, reply)).await?;
        assert_eq!(balance, 7);
        assert!(new > old);
        Ok(())
    });
}

#[test]
fn extended_swarm_generates_only_the_selected_kinds() {
    const BIT_ROT: Fault = ExtendedFault::Corrupt(Corruption::FlipBit).to_fault();
    let bit_rot = ExtendedFault::Corrupt(Corruption::FlipBit);
    assert_eq!(BIT_ROT.extended(), Some(bit_rot));
    assert_eq!(Fault::Pause.extended(), None);

    let kinds = [
        ExtendedFaultKind::Corrupt,
        ExtendedFaultKind::DiskThroughput,
    ];
    let swarm = Swarm::of(&[]).calm(1.0).extended(2.0, &kinds);
    let (mut corruptions, mut limits) = (0, 0);
    for episode in (0..50).flat_map(|seed| swarm.draw(seed, &Topology::new(3))) {
        match episode.fault.extended() {
            Some(ExtendedFault::Corrupt(_)) => corruptions += 1,
            Some(ExtendedFault::DiskThroughput { bytes_per_second }) => {
                assert!((100_000..=100_000_000).contains(&bytes_per_second));
                limits += 1;
            }
            _ => panic!("unexpected episode: {episode:?}"),
        }
    }
    assert!(corruptions > 0 && limits > 0);
}

#[derive(Default)]
struct Starts(AtomicU32);

/// A server that fails 100 ms after each of its first two starts.
async fn flaky_server() -> Result<(), &'static str> {
    let runtime = SimRuntime::current().expect("a host runs on a node");
    let starts = runtime.shared_state::<Starts>();
    let earlier = starts.0.fetch_add(1, Ordering::Relaxed);
    runtime.sleep(SECOND / 10).await;
    if earlier < 2 {
        return Err("the port is in use");
    }
    pending().await
}

#[test]
fn failed_host_is_restarted_until_it_stays_up() {
    let test = test("restarted").seeds(0..1).host("server", flaky_server);
    let test = test.restart_on_failure(2, SECOND / 2);
    test.run(|world| async move {
        world.sleep(SECOND * 3).await;
        assert_eq!(world.shared_state::<Starts>().0.load(Ordering::Relaxed), 3);
        assert!(world.is_up(NodeId(1)));
        Ok(())
    });
}

#[test]
fn host_that_is_allowed_to_fail_stays_down() {
    let test = test("allowed").seeds(0..1).host("server", flaky_server);
    test.allow_failure("server").run(|world| async move {
        world.sleep(SECOND * 3).await;
        assert_eq!(world.shared_state::<Starts>().0.load(Ordering::Relaxed), 1);
        assert!(!world.is_up(NodeId(1)));
        Ok(())
    });
}
