//! A service that fails in production does not pass its test in silence.

use std::future::pending;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::{Actor, ActorContext, ActorRef, ActorResult, ClusterActor};
use steadfast::runtime::NodeId;
use steadfast::supervision::{ChildSpec, Restart, ShutdownPolicy};
use steadfast::{Context, SystemBuilder};

use super::{SECOND, Test, assert_contains, assert_fails, failure, quick};
use crate::check::linearizability::Register;
use crate::testing::{Clients, this_test};

async fn importer(context: Context) -> Result<(), &'static str> {
    context.sleep(SECOND / 10).await;
    Err("the importer is broken")
}

#[test]
fn system_that_gives_up_without_a_fault_fails() {
    let test = || quick().system(|system| system.worker("importer", importer));
    let parts = ["the system on n1", "the importer is broken"];
    assert_fails(&parts, || test().run_programs());
    test().allow_failure("n1").run_programs();
}

#[test]
fn snapshot_of_a_system_that_gives_up_without_a_fault_fails() {
    let test = || quick().system(|system| system.worker("importer", importer));
    let parts = ["the system on n1", "the importer is broken"];
    assert_fails(&parts, || drop(test().event_log(0)));
    let allowed = test().allow_failure("n1").event_log(0);
    assert_contains(&allowed, &["the importer is broken"]);
}

#[test]
fn setting_that_production_rejects_fails() {
    let service = |system: SystemBuilder| {
        system
            .raft()
            .configure(|config| config.session_ttl = SECOND / 2)
    };
    let parts = ["session_ttl_ms"];
    assert_fails(&parts, || quick().system(service).run_programs());
}

#[test]
fn stop_is_bounded_by_the_configured_limit() {
    let test = |stop_limit| {
        quick().system(move |system| {
            let slow = ChildSpec::worker("slow", async |context: Context| {
                context.signal().await;
                context.sleep(20 * SECOND).await;
            });
            let slow = slow
                .trap_exit(true)
                .shutdown(ShutdownPolicy::Timeout(30 * SECOND));
            system
                .child(slow)
                .configure(|config| config.stop_limit = stop_limit)
        })
    };
    assert_fails(&["not gracefully"], || test(10 * SECOND).run_programs());
    test(30 * SECOND).run_programs();
}

#[derive(Serialize, Deserialize)]
enum Request {
    Add,
    Refuse,
    Panic,
    Attach(serde_json::Value),
    Note(#[serde(skip_deserializing)] u64),
    SpawnHelper,
    /// Spawns a helper that gets `KeepOwnAddress`.
    SpawnLastingHelper,
    KeepOwnAddress,
}

#[derive(Default, Serialize, Deserialize)]
struct Till {
    total: u64,
    #[serde(skip)]
    helper: Option<ActorRef<Self>>,
}

impl Actor for Till {
    type Message = Request;
    type Reply = Result<u64, String>;

    async fn handle(
        &mut self,
        request: Request,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<Self::Reply> {
        match request {
            Request::Add | Request::Attach(_) | Request::Note(_) => self.total += 1,
            Request::Refuse => return Ok(Err("the drawer is stuck".to_owned())),
            Request::Panic => panic!("the till is broken"),
            Request::SpawnHelper => {
                self.helper = Some(context.system()?.spawn(Self::default).await?);
            }
            Request::SpawnLastingHelper => {
                let helper = context.system()?.spawn(Self::default).await?;
                helper.call(Request::KeepOwnAddress).await??;
                self.helper = Some(helper);
            }
            Request::KeepOwnAddress => self.helper = Some(context.address()),
        }
        Ok(Ok(self.total))
    }
}

impl ClusterActor for Till {
    const NAME: &str = "till";

    fn durability() -> steadfast::actor::Durability {
        steadfast::actor::Durability::MayLoseChanges
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Mailroom;

impl Actor for Mailroom {
    type Message = Vec<u8>;
    type Reply = ();

    async fn handle(&mut self, _parcel: Vec<u8>, context: &mut ActorContext<Self>) -> ActorResult {
        context.sleep(SECOND).await;
        Ok(())
    }
}

impl ClusterActor for Mailroom {
    const NAME: &str = "mailroom";
}

fn send<const N: usize>(requests: fn() -> [Request; N]) {
    send_in(quick().allow_site("panic at production.rs"), requests);
}

fn send_in<const N: usize>(test: Test, requests: fn() -> [Request; N]) {
    test.system(|system| system).run(move |world| async move {
        let till = world.system(NodeId(1)).await.spawn(Till::default).await?;
        for request in requests() {
            till.send(request).await?;
        }
        Ok(())
    });
}

#[test]
fn error_in_the_reply_to_a_send_is_swallowed() {
    let parts = ["swallowed error", "Till", "the drawer is stuck"];
    assert_fails(&parts, || send(|| [Request::Refuse]));
}

#[test]
fn helper_of_a_failed_instance_is_an_orphan_if_it_keeps_its_own_address() {
    send(|| [Request::SpawnHelper, Request::Panic]);
    send(|| [Request::Panic, Request::SpawnLastingHelper]);
    let parts = ["orphan: 1 actor"];
    assert_fails(&parts, || {
        send(|| [Request::SpawnLastingHelper, Request::Panic]);
    });
}

#[test]
fn helper_for_each_request_leaks() {
    assert_fails(&["actors", "leak: 1, 2, 3"], || {
        let test = quick().system(SystemBuilder::actors::<Till>);
        test.run(async |world| {
            let till = world.system(NodeId(1)).await.actor::<Till>("a")?;
            till.call(Request::SpawnHelper).await??;
            Ok(())
        });
    });
}

#[test]
fn first_panic_of_an_actor_fails() {
    let parts = ["panicked", "the till is broken"];
    assert_fails(&parts, || send_in(quick(), || [Request::Panic]));
}

#[test]
fn message_that_no_other_node_can_decode_fails() {
    let requests: [fn(u64) -> Request; 2] =
        [|number| Request::Attach(number.into()), Request::Note];
    for request in requests {
        let test = quick().nodes(2).duration(2 * SECOND).no_faults();
        let parts = ["no other node can decode"];
        assert_fails(&parts, || test.run_actor::<Till>(request));
    }
}

#[test]
fn report_about_an_actor_shows_its_calls() {
    let test = quick()
        .duration(30 * SECOND)
        .no_faults()
        .crash("n1", 2 * SECOND..3 * SECOND);
    let parts = [
        "handles \"Add\"",
        "with unsaved changes",
        "starts without a stored state",
    ];
    assert_fails(&parts, || test.run_actor::<Till>(|_| Request::Add));
}

#[test]
fn failed_operation_needs_a_fault_and_must_succeed_at_some_time() {
    let clients = || {
        Clients::new(Register, async |_client| Ok(()))
            .operations(40)
            .operation("write", async |_, _| Ok(()))
            .operation("read", |_, _| pending::<Result<(), _>>())
    };
    let unexplained = ["the operation `read` failed"];
    assert_fails(&unexplained, || quick().run_clients(clients()));
    // The node has nothing to run, so the pause has no effect.
    let time = Duration::ZERO..SECOND;
    let paused = quick().pause("n1", time.clone());
    assert_fails(&unexplained, || paused.run_clients(clients()));
    let crashed = || quick().crash("n1", time.clone());
    let parts = ["inconclusive", "calls of its operation `read` failed"];
    assert_fails(&parts, || crashed().run_clients(clients()));
    crashed().allow_site("read").run_clients(clients());
}

#[test]
fn worker_that_keeps_failing_without_a_fault_fails() {
    let flaky = async |context: Context| {
        context.sleep(2 * SECOND).await;
        Err::<(), _>("the importer is broken")
    };
    let test = || quick().system(move |system| system.worker("importer", flaky));
    let parts = ["importer` failed with no fault", "the importer is broken"];
    assert_fails(&parts, || test().run_programs());
    test().allow_site("importer").run_programs();
}

#[test]
fn single_failure_of_a_worker_fails_unless_a_fault_has_preceded_it() {
    let migrate = async |context: Context| {
        context.sleep(30 * SECOND).await;
        Err::<(), _>("the table is missing")
    };
    let test = || {
        let worker = move || ChildSpec::worker("migration", migrate).restart(Restart::Temporary);
        let test = quick().duration(40 * SECOND);
        test.system(move |system| system.child(worker()))
    };
    let parts = ["migration` failed with no fault", "the table is missing"];
    assert_fails(&parts, || test().run_programs());
    test().crash("n1", SECOND..2 * SECOND).run_programs();
}

#[test]
fn message_that_is_too_large_for_another_node_fails() {
    let test = quick().system(SystemBuilder::actors::<Mailroom>);
    let text = test.failure(|world| async move {
        let system = world.system(NodeId(1)).await;
        let mailroom = system.actor::<Mailroom>("main")?;
        mailroom.call(vec![0; 2 << 20]).await?;
        Ok(())
    });
    assert_contains(&text, &["but the limit is"]);
}

#[test]
fn report_names_the_actor_that_did_not_reply() {
    let text = quick().system(|system| system).failure(|world| async move {
        let system = world.system(NodeId(1)).await;
        let mailroom = system.spawn(Mailroom::default).await?;
        mailroom.within(SECOND / 100).call(Vec::new()).await?;
        Ok(())
    });
    assert_contains(&text, &["actor Mailroom fails a request", "no response"]);
}

#[test]
fn test_on_another_thread_is_inconclusive_unless_it_needs_no_census() {
    let elsewhere = || {
        let test = || crate::test("elsewhere").no_faults().seeds(0..1);
        test().no_census().run(async |_| Ok(()));
        failure(|| test().run(async |_| Ok(())))
    };
    #[expect(
        clippy::disallowed_methods,
        reason = "this thread is outside the simulation"
    )]
    let text = std::thread::spawn(elsewhere).join().unwrap();
    assert_contains(&text, &["inconclusive", "runs on threads"]);
    quick().run(async |_| Ok(()));
}

/// Calls an actor before the crash of its only node, and again at `seconds`.
fn call_across_a_crash(test: Test, seconds: u32) {
    let test = test
        .duration(30 * SECOND)
        .system(SystemBuilder::actors::<Till>);
    test.crash("n1", 2 * SECOND..3 * SECOND)
        .run(move |world| async move {
            for at in [1, seconds] {
                world.sleep_until(at * SECOND).await;
                let till = world.system(NodeId(1)).await.actor::<Till>("a")?;
                let reply = world.within(SECOND, till.call(Request::Add)).await;
                assert_eq!(reply.is_some_and(|reply| reply.is_ok()), at != 8);
            }
            Ok(())
        });
}

#[test]
fn actor_survives_the_crash_of_a_single_node() {
    call_across_a_crash(quick(), 25);
}

#[test]
fn workload_that_ends_before_the_failover_is_inconclusive() {
    let parts = ["inconclusive", "the workload never met a failover"];
    assert_fails(&parts, || call_across_a_crash(quick(), 8));
    call_across_a_crash(quick().allow_site("missed failover"), 8);
}

#[test]
fn setting_that_would_replace_another_is_refused() {
    let test = quick().settle(async |_| Err("replaced".into()));
    assert_fails(&["sets `settle` twice"], || {
        drop(test.settle(async |_| Ok(())));
    });
}

/// Returns a test with the default faults, and just enough seeds for them to have an effect.
fn with_default_faults() -> Test {
    this_test().seeds(0..2).shrink(Duration::ZERO)
}

#[test]
fn body_whose_calls_all_fail_is_inconclusive() {
    let run = |test: Test| {
        test.system(|system| system).run(|world| async move {
            while world.time() < 8 * SECOND {
                let call = async { world.system(NodeId(1)).await.store().map(drop) };
                drop(world.within(SECOND, call).await);
                world.sleep(SECOND).await;
            }
            Ok(())
        });
    };
    let parts = ["inconclusive", "no call in `World::within` succeeded"];
    assert_fails(&parts, || run(with_default_faults()));
    run(with_default_faults().allow_site("failed requests"));
    run(with_default_faults().no_faults());
}

#[test]
fn worker_that_calls_an_unregistered_actor_is_inconclusive() {
    async fn customer(context: Context) -> ActorResult {
        let till = context.system()?.actor::<Till>("a")?;
        loop {
            drop(till.call(Request::Add).await);
            context.sleep(SECOND).await;
        }
    }
    let service = |system: SystemBuilder| system.actors::<Mailroom>().worker("customer", customer);
    let parts = [
        "inconclusive",
        "no request to an actor of the type \"till\"",
    ];
    assert_fails(&parts, || {
        with_default_faults().system(service).run_programs();
    });
}

#[test]
fn worker_that_never_gets_its_lock_is_inconclusive() {
    async fn impatient(context: Context) -> ActorResult {
        loop {
            drop(context.system()?.lock("printer", Duration::ZERO).await);
            context.sleep(SECOND).await;
        }
    }
    let test = with_default_faults().system(|system| system.store().worker("clerk", impatient));
    let parts = ["inconclusive", "no request for a lock succeeded"];
    assert_fails(&parts, || test.run_programs());
}

#[test]
fn system_without_a_worker_or_a_body_is_inconclusive() {
    let parts = ["inconclusive", "no fault ever met the workload"];
    let empty = with_default_faults().system(|system| system);
    assert_fails(&parts, || empty.run_programs());
    let worker = |_: Context| pending::<ActorResult>();
    let busy = with_default_faults().system(move |system| system.worker("idler", worker));
    busy.run_programs();
}

#[test]
fn restart_of_an_actor_that_no_message_follows_is_no_failover() {
    let test = quick().nodes(3).duration(40 * SECOND);
    let test = ["n1", "n2", "n3"]
        .into_iter()
        .fold(test, |test, node| test.crash(node, 5 * SECOND..6 * SECOND));
    let run = || {
        test.system(SystemBuilder::actors::<Till>)
            .run(|world| async move {
                let till = world.system(NodeId(1)).await.actor::<Till>("a")?;
                assert!(till.call(Request::Add).await?.is_ok());
                Ok(())
            });
    };
    assert_fails(&["inconclusive", "never met a failover"], run);
}
