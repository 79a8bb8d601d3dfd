//! Faults that a test starts and ends with calls.

use std::future::pending;
use std::io;
use std::panic::catch_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::task::{Context, Wake};
use std::time::Duration;

use steadfast_sim::fault::{self, FaultKind, Swarm};
use steadfast_sim::sockets::address;
use steadfast_sim::{NodeId, Test, TestError, this_test};
use tokio::net::UdpSocket;
use tokio::sync::Notify;
use tokio::task::{LocalSet, yield_now};
use tokio::time::{sleep, timeout};

use crate::hosts::{assert_fails, failure};
use crate::ownership::summary_of;

const TICK: Duration = Duration::from_millis(100);
const RESTART: u8 = 200;
const PAUSE: u8 = 201;

/// Responds to each byte with the sum of those that this incarnation has received.
async fn server() -> io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:7").await?;
    let (mut byte, mut sum) = ([0], 0_u8);
    loop {
        let Ok((_, sender)) = socket.recv_from(&mut byte).await else {
            continue;
        };
        match byte[0] {
            RESTART => fault::restart("server"),
            PAUSE => fault::pause("server"),
            value => {
                sum = sum.wrapping_add(value);
                socket.send_to(&[sum], sender).await?;
            }
        }
    }
}

/// Sends a byte, calls `in_flight`, and returns the response.
async fn add_then(value: u8, in_flight: fn()) -> Option<u8> {
    sleep(TICK).await;
    let socket = UdpSocket::bind("0.0.0.0:0").await.unwrap();
    socket.send_to(&[value], "server:7").await.unwrap();
    in_flight();
    let mut sum = [0];
    timeout(TICK, socket.recv(&mut sum)).await.ok()?.unwrap();
    Some(sum[0])
}

async fn add(value: u8) -> Option<u8> {
    add_then(value, || {}).await
}

fn with_client<F: Future<Output = ()> + 'static>(client: fn() -> F) -> Test {
    let test = this_test().no_faults().seeds(0..5).no_census();
    test.host("server", server).client("client", client)
}

#[test]
fn partition_drops_and_hold_delays_messages_in_flight() {
    let test = with_client(|| async {
        let cut = || fault::partition("client", "server");
        assert_eq!(add_then(1, cut).await, None);
        fault::partition(NodeId(1), "workload");
        fault::repair_oneway("client", address(NodeId(1)));
        assert_eq!(add(2).await, None);
        fault::repair("client", "n1");
        assert_eq!(add_then(4, || fault::hold("client", "n1")).await, None);
        fault::release("server", "client");
        assert_eq!(add(0).await, Some(6));
        // The partition can only drop this request if it is still held.
        add_then(8, || fault::hold("client", "server")).await;
        fault::partition_oneway("client", "server");
        fault::release("client", "server");
        fault::repair("client", "server");
        assert_eq!(add(0).await, Some(6));
    });
    test.check_determinism().run_programs();
}

#[test]
fn crashed_or_paused_host_is_not_polled_again() {
    static POLLS: AtomicU32 = AtomicU32::new(0);
    let test = with_client(|| async {
        for stop in [fault::pause, fault::crash, fault::pause] {
            let before = POLLS.load(Relaxed);
            fault::restart("busy");
            while POLLS.load(Relaxed) == before {
                yield_now().await;
            }
            stop("busy");
            let polls = POLLS.load(Relaxed);
            sleep(TICK).await;
            assert_eq!(POLLS.load(Relaxed), polls);
        }
    });
    let busy = || async {
        // A pause has an effect only if it delays a timer or a message.
        let _timer = tokio::spawn(sleep(TICK / 2));
        while POLLS.fetch_add(1, Relaxed) < 1_000 {
            yield_now().await;
        }
    };
    test.host("busy", busy).run_programs();
}

#[test]
fn host_can_pause_and_restart_itself() {
    let test = with_client(|| async {
        add(PAUSE).await;
        assert_eq!(add(1).await, None);
        fault::resume("server");
        assert_eq!(add(0).await, Some(1));
        add(RESTART).await;
        assert_eq!(add(0).await, Some(0));
    });
    // Its endless calls must not fail the check that crashed hosts recover.
    let fragile = || async {
        sleep(TICK).await;
        fault::crash("fragile");
        Err::<(), _>(TestError::from("the crash has returned"))
    };
    async fn nemesis() {
        loop {
            sleep(15 * TICK).await;
            fault::restart("server");
        }
    }
    let test = test.host("nemesis", nemesis);
    test.host("fragile", fragile).run_programs();
}

#[test]
fn planned_faults_and_those_of_calls_end_separately() {
    let test = with_client(|| async {
        fault::repair("client", "server");
        assert_eq!(add(1).await, None);
        fault::partition("client", "server");
        sleep(5 * TICK).await;
        assert_eq!(add(1).await, None);
    });
    let time = Duration::ZERO..5 * TICK;
    test.partition("server", time).run_programs();
}

#[test]
fn calls_apply_in_boot_functions_and_after_the_healing() {
    let test = this_test().no_faults().seeds(0..5).nodes(2).boot(|_node| {
        fault::crash("n2");
        fault::crash("n1");
        async { Ok(()) }
    });
    test.run(|world| async move {
        assert!(!world.is_up(NodeId(1)) && !world.is_up(NodeId(2)));
        Ok(())
    });
    let test = with_client(|| async { fault::crash("server") }).settle(|_world| async {
        assert_eq!(add(1).await, Some(1));
        fault::partition("client", "server");
        assert_eq!(add(1).await, None);
        Ok(())
    });
    test.run_programs();
}

#[test]
fn census_repeats_calls_and_heals_their_faults() {
    // It leaks a task per repetition, but only if the partition both starts and ends each time.
    static OUTAGE: Notify = Notify::const_new();
    let client = || async {
        // This must not hide the leak.
        fault::restart("leaky");
        assert!(add(0).await.is_some());
        fault::partition("client", "server");
        assert_eq!(add(0).await, None);
        OUTAGE.notify_one();
    };
    async fn leaky() {
        loop {
            OUTAGE.notified().await;
            tokio::spawn(pending::<()>());
        }
    }
    let test = this_test().no_faults().seeds(0..1).host("server", server);
    let test = test.host("leaky", leaky).client("client", client);
    assert_fails(test, &["leak:"]);
}

#[test]
fn called_fault_excuses_the_error_of_a_host_until_its_restart() {
    static STARTS: AtomicU32 = AtomicU32::new(0);
    let host = || async {
        if STARTS.fetch_add(1, Relaxed) == 0 {
            fault::partition("peer", "server");
        }
        add(0).await.ok_or(TestError::from("no response"))
    };
    let test = with_client(|| async {
        sleep(5 * TICK).await;
        fault::repair("peer", "server");
        fault::restart("peer");
    });
    test.host("peer", host).run_programs();
}

#[test]
fn shrunk_report_keeps_the_called_fault() {
    let test = with_client(|| async {
        fault::repair("client", "server");
        fault::partition("client", "server");
        add(1).await;
        pending::<()>().await;
    });
    let expected = [
        "`repair(client, server)` has no effect",
        "fault 0 (cut) fired on the clients->server",
        "faults that had not ended: 0 (cut)",
        "faults from calls: 2 started, 1 effective",
    ];
    assert_fails(test.swarm(Swarm::of(FaultKind::MESSAGES)), &expected);
}

#[test]
fn invalid_call_fails_the_run_at_the_caller() {
    let unknown = with_client(|| async { drop(catch_unwind(|| fault::crash("sever"))) });
    assert_fails(unknown, &["n1, server, client, workload", file!()]);
    let client = with_client(|| async { fault::pause("client") });
    assert_fails(client, &["a client cannot crash or pause"]);
    let same = with_client(|| async { fault::hold("client", "workload") });
    assert_fails(same, &["both are on one machine"]);
    assert!(failure(|| fault::crash("n1")).contains("not in a simulation"));
}

#[test]
fn panic_fails_the_run_although_a_destructor_crashes_its_host() {
    struct Guard;
    impl Drop for Guard {
        fn drop(&mut self) {
            fault::crash("buggy");
        }
    }
    async fn buggy() {
        let _guard = Guard;
        panic!("real bug");
    }
    let test = with_client(|| sleep(TICK)).allow_failure("buggy");
    assert_fails(test.host("buggy", buggy), &["real bug"]);
}

#[test]
fn ineffective_call_excuses_no_error() {
    let test = with_client(|| sleep(TICK)).host("buggy", || async {
        fault::hold("client", "server");
        Err::<(), _>(TestError::from("real bug"))
    });
    assert_fails(test, &["in the absence of faults"]);
}

#[test]
fn client_may_rely_on_a_restart() {
    let test = this_test().no_faults().seeds(0..1).host("server", server);
    let client = || async {
        fault::restart("server");
        assert_eq!(add(1).await, Some(1));
    };
    test.client("client", client).run_programs();
}

#[test]
fn call_without_an_effect_makes_the_test_inconclusive() {
    let test = with_client(|| async { fault::hold("client", "server") });
    assert_fails(test, &["inconclusive", "no hold from a call had any"]);
}

#[test]
fn unchecked_leaks_and_excused_errors_get_notes() {
    let text = summary_of("client_may_rely_on_a_restart");
    assert!(text.contains("avoids crashes of n1"), "{text}");
    let text = summary_of("called_fault_excuses_the_error_of_a_host_until_its_restart");
    assert!(text.contains("`peer` returned an error before"), "{text}");
}

#[test]
fn own_crash_ends_sibling_tasks_and_wakers() {
    struct Crash;
    impl Wake for Crash {
        fn wake(self: Arc<Self>) {
            fault::crash("waker");
        }
    }
    let test = with_client(|| async { sleep(TICK * 2).await });
    let test = test.host("local", || async {
        let set = LocalSet::new();
        set.spawn_local(async { fault::crash("local") });
        set.spawn_local(async { fault::crash("unreachable") });
        set.await;
    });
    let test = test.host("waker", || async {
        let (mut timer, waker) = (Box::pin(sleep(TICK)), Arc::new(Crash).into());
        let _ = timer.as_mut().poll(&mut Context::from_waker(&waker));
        pending::<()>().await;
    });
    test.run_programs();
}

#[test]
fn recovery_outlasts_a_partition_that_starts_during_it() {
    let host = async || -> io::Result<()> {
        sleep(Duration::from_secs(1)).await;
        fault::partition("host", "workload");
        sleep(Duration::from_secs(3)).await;
        Err(io::Error::other("no peer"))
    };
    let client = async || {
        sleep(Duration::from_millis(1)).await;
        fault::restart("host");
    };
    let test = this_test().no_faults().seeds(0..1).no_census().end_early();
    let test = test.host("host", host).client("client", client);
    assert_fails(test, &["stayed down"]);
}
