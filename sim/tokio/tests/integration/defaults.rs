//! The faults and the verdict of a test that sets no option.

use std::future::pending;
use std::io;
use std::process;
use std::time::Duration;

use steadfast::SystemBuilder;
use steadfast::process::Context;
use steadfast::runtime::{NodeId, Observer as _};
use steadfast_sim::{SimRuntime, Test, fault, this_test};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use crate::hosts::{assert_contains, assert_fails, failure};
use crate::ownership::SECOND;

fn test() -> Test {
    this_test().jobs(1).shrink(Duration::ZERO)
}

/// Replies with the highest byte that it has received since its start.
async fn high_score() -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    let mut highest = 0;
    loop {
        let (mut stream, _) = listener.accept().await?;
        if let Ok(Ok(score)) = timeout(SECOND, stream.read_u8()).await {
            highest = highest.max(score);
            drop(stream.write_u8(highest).await);
        }
    }
}

/// Asks the hosts in turn until one replies.
async fn submit(hosts: &[&str], score: u8) -> u8 {
    for host in hosts.iter().cycle() {
        let exchange = async {
            let mut stream = TcpStream::connect((*host, 80)).await?;
            stream.write_u8(score).await?;
            stream.read_u8().await
        };
        if let Ok(Ok(highest)) = timeout(SECOND, exchange).await {
            return highest;
        }
        sleep(SECOND / 10).await;
    }
    unreachable!("the test has a host")
}

/// Returns a test that fails if its server restarts within `pause`.
fn remembering(pause: Duration) -> Test {
    test()
        .host("server", high_score)
        .client("client", move || async move {
            submit(&["server"], 7).await;
            sleep(pause).await;
            assert_eq!(submit(&["server"], 0).await, 7, "the score is gone");
        })
}

#[test]
fn test_has_faults_unless_it_turns_them_off() {
    assert_fails(
        remembering(SECOND * 8),
        &["the score is gone", "`.no_faults()`"],
    );
    remembering(SECOND * 8)
        .no_faults()
        .seeds(0..20)
        .run_programs();
}

#[test]
fn faults_meet_a_workload_of_a_few_milliseconds() {
    assert_fails(
        remembering(SECOND / 500).seeds(0..16),
        &["the score is gone"],
    );
}

#[test]
fn failure_without_faults_is_not_hidden_by_them() {
    let text = failure(|| {
        let test = test().seeds(0..3).host("server", high_score);
        test.run(async |world| match world.plan().episodes.len() {
            0 => Err("only calm runs fail".into()),
            _ => Ok(()),
        });
    });
    assert_contains(&text, &["seed 0: violated", "only calm runs fail"]);
}

#[test]
fn test_that_calls_a_fault_gets_no_others() {
    let test = remembering(SECOND * 8).host("bystander", high_score);
    test.seeds(0..20).run(async |_| {
        fault::restart("bystander");
        Ok(())
    });
}

#[test]
fn some_seeds_have_one_power_failure_of_each_host_in_turn() {
    for (seed, node) in [(5, 1), (13, 2)] {
        let test = test().host("a", pending::<()>).host("b", pending::<()>);
        test.seeds(seed..seed + 1).run(move |world| async move {
            let plan = world.plan();
            // The rehearsal has none.
            if plan.seed == seed {
                let [episode] = &plan.episodes[..] else {
                    panic!("{:?}", plan.episodes);
                };
                let expected = ("crash", &fault::Target::Node(NodeId(node)));
                assert_eq!((episode.fault.word(), &episode.target), expected);
            }
            Ok(())
        });
    }
}

fn replicas_asked_by(hosts: &'static [&'static str]) -> Test {
    let test = test()
        .host("a", high_score)
        .host("b", high_score)
        .host("c", high_score);
    // The first of these seeds keeps `a` down.
    test.seeds(9..12).client("client", move || async move {
        for _ in 0..20 {
            submit(hosts, 1).await;
            sleep(SECOND).await;
        }
    })
}

#[test]
fn client_must_fail_over_between_replicas() {
    assert_fails(
        replicas_asked_by(&["a"]),
        &["stalled", "keeps a replica down"],
    );
    replicas_asked_by(&["a", "b", "c"]).run_programs();
    replicas_asked_by(&["a"])
        .allow_site("missed failover")
        .run_programs();
}

#[test]
fn node_that_the_body_asks_for_never_stays_down() {
    let test = test().system(SystemBuilder::store).seeds(9..10).end_early();
    test.run(async |world| {
        world.sleep(SECOND * 2).await;
        world.system(NodeId(1)).await;
        let is_down = !world.is_up(NodeId(2));
        assert_eq!(is_down, world.plan().seed == 9);
        Ok(())
    });
}

fn losing_an_error() -> Test {
    let server = async || {
        drop(tokio::spawn(async {
            io::Result::<()>::Err(io::Error::other("unsent"))
        }));
        pending::<()>().await;
    };
    test().no_faults().seeds(0..1).host("server", server)
}

#[test]
fn lost_error_fails_unless_the_checks_are_off() {
    assert_fails(losing_an_error(), &["swallowed error", "unsent"]);
    losing_an_error().no_task_checks().run_programs();
    assert_fails(
        losing_an_error().no_task_checks().check_tasks(),
        &["unsent"],
    );
}

fn restarting_a_worker() -> Test {
    let audit = async |context: Context| {
        context.sleep(SECOND * 4).await;
        assert_eq!(1 + 1, 3, "the sums differ");
    };
    let test = test().no_faults().seeds(0..1).nodes(1);
    test.system(move |system| system.worker("audit", audit))
}

#[test]
fn panic_that_a_supervisor_handles_fails_unless_its_site_is_allowed() {
    let parts = ["the sums differ", "defaults.rs:", "allow_site("];
    assert_fails(restarting_a_worker().no_task_checks(), &parts);
    restarting_a_worker()
        .allow_site("panic at defaults.rs")
        .run_programs();
}

#[test]
fn panic_whose_join_error_is_ignored_fails() {
    let client = async || drop(tokio::spawn(async { panic!("unnoticed") }).await);
    assert_fails(test().seeds(0..1).client("client", client), &["unnoticed"]);
}

#[test]
fn seed_that_does_not_repeat_fails() {
    let server = async || {
        SimRuntime::current()
            .unwrap()
            .note(process::id().to_string());
    };
    let varying = || test().no_faults().seeds(0..2).host("server", server);
    assert_fails(
        varying(),
        &["seed 0: diverged", "allow_site(\"unrepeatable seed\")"],
    );
    varying().allow_site("unrepeatable seed").run_programs();
}

#[test]
fn fault_after_the_workload_makes_the_test_inconclusive() {
    let test = remembering(SECOND)
        .seeds(0..2)
        .crash("server", SECOND * 8..SECOND * 9);
    assert_fails(test, &["inconclusive", "no fault had an effect", "overlap"]);
}

#[test]
fn assertion_that_never_holds_makes_the_test_inconclusive() {
    let server = async || SimRuntime::current().unwrap().sometimes("a retry", false);
    let unreached = || test().no_faults().seeds(0..2).host("server", server);
    assert_fails(unreached(), &["inconclusive", "\"a retry\" held in no run"]);
    unreached().allow_site("a retry").run_programs();
}

#[test]
fn client_that_never_reaches_its_server_makes_the_test_inconclusive() {
    let client = async || {
        drop(timeout(SECOND, TcpStream::connect("server:81")).await);
        sleep(SECOND).await;
    };
    let test = test()
        .seeds(0..8)
        .host("server", high_score)
        .client("client", client);
    assert_fails(test, &["inconclusive", "no client ever reached a host"]);
}

#[test]
fn each_scheduled_fault_must_have_an_effect() {
    let test = remembering(SECOND * 2).seeds(0..2).host("idle", high_score);
    let test = test
        .partition("server", SECOND..SECOND * 3)
        .partition("idle", SECOND / 2..SECOND);
    assert_fails(test, &["inconclusive", "at 500ms had no effect"]);
}

#[test]
fn failure_without_faults_is_reported_although_its_seed_is_not_among_those_of_the_test() {
    let text = failure(|| {
        let test = test().seeds(5..6).host("server", high_score);
        test.run(async |world| match world.plan().episodes.len() {
            0 => Err("only calm runs fail".into()),
            _ => Ok(()),
        });
    });
    assert_contains(&text, &["seed 0: violated", "only calm runs fail"]);
}

#[test]
fn exemption_of_a_file_does_not_cover_its_panics() {
    let test = restarting_a_worker().allow_site("defaults.rs");
    assert_fails(test, &["the sums differ"]);
}

#[test]
fn exemption_of_a_function_does_not_turn_off_a_check_of_the_same_name() {
    let test = replicas_asked_by(&["a"]).allow_site("failover");
    assert_fails(test, &["keeps a replica down"]);
}

#[test]
fn test_without_any_program_is_inconclusive() {
    assert_fails(test().seeds(0..2), &["inconclusive", "nothing to run"]);
}

#[test]
fn server_that_is_declared_as_a_client_makes_the_test_inconclusive() {
    let server = async || drop(timeout(SECOND * 2, high_score()).await);
    let client = async || assert_eq!(submit(&["127.0.0.1"], 7).await, 7);
    let both = || {
        let test = test().seeds(0..2);
        test.client("server", server).client("client", client)
    };
    assert_fails(both(), &["inconclusive", "`.host(…)`"]);
    both().no_faults().run_programs();
}

#[test]
fn inconclusive_test_does_not_say_that_its_runs_passed() {
    let mut command = process::Command::new(std::env::current_exe().unwrap());
    let inconclusive = "defaults::fault_after_the_workload_makes_the_test_inconclusive";
    command.args([inconclusive, "--exact", "--nocapture"]);
    let text = String::from_utf8(command.output().unwrap().stdout).unwrap();
    assert_contains(&text, &["2 runs without a verdict"]);
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn read_of_the_random_device_is_real_io() {
    let server = async || std::fs::File::open("/dev/urandom").map(drop);
    let test = test().no_faults().seeds(0..1).host("server", server);
    assert_fails(test, &["/dev/urandom", "does not repeat"]);
}

#[test]
fn server_that_never_responds_makes_the_test_inconclusive() {
    let server = async || {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        while listener.accept().await.is_ok() {}
        io::Result::Ok(())
    };
    let client = async || drop(timeout(SECOND * 3, submit(&["server"], 7)).await);
    let test = test().seeds(0..8).host("server", server);
    let parts = ["inconclusive", "a client receives data from a host"];
    assert_fails(test.client("client", client), &parts);
}

#[test]
fn host_that_nothing_connects_to_makes_the_test_inconclusive() {
    let client = async || _ = submit(&["server"], 7).await;
    let with_backend = || {
        let test = test().seeds(0..8).host("server", high_score);
        let test = test.host("backend", async || high_score().await);
        test.client("client", client)
    };
    let name = "backend accepts a connection";
    let reason = "backend listens, but never got a connection";
    assert_fails(with_backend(), &["inconclusive", reason, name]);
    with_backend().allow_site(name).run_programs();
}
