//! `assert_behavior!` shows the actions of the user's code, independently of the schedule.

use std::future::pending;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use steadfast::cluster::{Child, ChildType};
use steadfast::coordination::{Barrier, Election, Semaphore};
use steadfast::process::ProcessId;
use steadfast::registry::{Metadata, Registration};
use steadfast::runtime::Entropy as _;
use steadfast::{Context, SystemBuilder};
use steadfast_sim::trace::StableTrace;
use steadfast_sim::{NodeId, Test, assert_behavior, this_test};

const SECOND: Duration = Duration::from_secs(1);

fn cluster(
    nodes: u32,
    service: impl Fn(SystemBuilder) -> SystemBuilder + Send + Sync + 'static,
) -> Test {
    this_test()
        .no_faults()
        .nodes(nodes)
        .duration(SECOND * 3)
        .system(service)
}

async fn print(context: Context, delay: Duration) -> ActorResult {
    context.sleep(delay).await;
    context
        .system()?
        .lock("printer", SECOND)
        .await?
        .release()
        .await?;
    pending().await
}

fn printers(invoices: Duration, labels: Duration) -> Test {
    cluster(1, move |system| {
        system
            .store()
            .worker("invoices", move |context| print(context, invoices))
            .worker("labels", move |context| print(context, labels))
    })
}

fn assert_fails(expected: &str, run: fn()) {
    let panic = std::panic::catch_unwind(run).expect_err("the snapshot fails");
    let text: &String = panic.downcast_ref().expect("the message is formatted");
    assert!(text.contains(expected), "{text}");
}

#[test]
fn holders_are_named_in_their_order() {
    assert_behavior!(printers(SECOND, SECOND * 2), @r#"
    lock "printer"
      invoices: requested, acquired, released
      labels: requested, acquired, released
    "#);
    assert_behavior!(printers(SECOND * 2, SECOND), @r#"
    lock "printer"
      labels: requested, acquired, released
      invoices: requested, acquired, released
    "#);
}

#[test]
fn race_between_workers_fails_with_several_seeds() {
    assert_fails("@@ lock \"printer\"\n lock \"printer\"\n", || {
        drop(printers(SECOND, SECOND).snapshot().seeds(0..30).render());
    });
}

#[test]
fn unknown_subject_fails() {
    let expected = r#"no events for subject "print"; available: "printer""#;
    assert_fails(expected, || {
        let snapshot = printers(SECOND, SECOND).snapshot();
        drop(snapshot.subject("print").render());
    });
}

#[test]
fn unknown_log_target_fails() {
    assert_fails(r#"no `tracing` event has the target "shop""#, || {
        drop(printers(SECOND, SECOND).snapshot().logs("shop").render());
    });
}

#[test]
fn empty_snapshot_fails() {
    assert_fails("the program has no coordination", || {
        assert_behavior!(cluster(1, |system| system.store().names("shops")), @"");
    });
}

#[derive(Default, Serialize, Deserialize)]
struct Stock {
    sold: u64,
    orders: u64,
}

impl Actor for Stock {
    type Message = u64;
    type Reply = u64;

    async fn handle(&mut self, count: u64, context: &mut ActorContext<Self>) -> ActorResult<u64> {
        self.sold += count;
        self.orders += 1;
        context.checkpoint();
        Ok(self.sold)
    }
}

impl ClusterActor for Stock {
    const NAME: &str = "stock";
}

async fn till(context: Context) -> ActorResult {
    let system = context.system()?;
    let metadata = Metadata::new().with("host", "r5.large, n7");
    let name = Registration::new("tills", "open", context.id()).metadata(metadata);
    system.registry()?.register(name).await?;
    let held = system.lock("shelf", SECOND * 2).await?;
    system.actor::<Stock>("tea")?.call(2).await?;
    held.release().await?;
    pending().await
}

fn shop(system: SystemBuilder) -> SystemBuilder {
    system
        .groups("tills")
        .actors::<Stock>()
        .worker("till", till)
}

#[test]
fn seeds_and_idle_workers_leave_the_snapshot_unchanged() {
    let text = cluster(3, shop).snapshot().seeds(0..4).render();
    let edited = cluster(3, |system| shop(system.worker("idle", |_| pending::<()>())));
    assert_eq!(edited.snapshot().render(), text);
    steadfast_sim::assert_trace_snapshot!(text, @r#"
    lock "shelf"
      till: requested, acquired, released
      till: requested, acquired, released
      till: requested, acquired, released
    group "tills:open"
      till: registered with {host: "r5.large, n7"}
      till: registered with {host: "r5.large, n7"}
      till: registered with {host: "r5.large, n7"}
    actor "stock/tea"
      starts without a stored state, as {"orders": 0, "sold": 0}
      handles 2
      replies 2
      handles 2
      replies 4
      handles 2
      replies 6
      last saved state: {"orders": 3, "sold": 6}
    process "stock/tea"
      started
    "#);
}

#[test]
fn stable_form_keeps_a_name_that_starts_like_a_revision() {
    let text = cluster(1, shop).stable(StableTrace::new()).event_log(0);
    assert!(text.contains("r5.large"), "{text}");
}

#[test]
fn workload_is_named_and_subject_omits_other_sections() {
    let snapshot = cluster(1, shop)
        .snapshot()
        .subject("door")
        .drive(|world| async move {
            let system = world.system(NodeId(1)).await;
            Ok(system.lock("door", SECOND).await?.release().await?)
        });
    assert_behavior!(snapshot.keep_node_names(), @r#"
    lock "door"
      test on n1: requested, acquired, released
    "#);
}

#[test]
fn overlaps_crashes_and_restarts_are_shown() {
    async fn upload(context: Context) -> ActorResult {
        let session = context.system()?.session().await?;
        let _held = Semaphore::new(&session, "slots", 2)
            .acquire(1, SECOND)
            .await?;
        pending().await
    }
    async fn feed(context: Context) -> ActorResult {
        context.sleep(SECOND * 3 / 2).await;
        Err("token 7 has expired".into())
    }
    let test = cluster(1, |system| {
        // The permits of a memory store end with its node, so the next request need not wait.
        system
            .configure(|config| config.store = Some(steadfast::StoreSettings::Memory {}))
            .worker("feed", feed)
            .worker("photos", upload)
            .worker("videos", async |context: Context| {
                context.sleep(SECOND).await;
                upload(context).await
            })
    });
    assert_behavior!(test.crash("n1", SECOND * 5 / 2..SECOND * 14 / 5), @r#"
    lock "slots"
      photos: requested 1 of 2 permits, acquired, node crashed
      videos: requested 1 of 2 permits, acquired, node crashed
      photos: requested 1 of 2 permits, acquired
      up to 2 holders at once
    process "feed"
      exited: error: token 7 has expired
      restarted
    "#);
}

#[track_caller]
fn assert_shows(test: Test, lines: &str) {
    let text = test.snapshot().render();
    assert!(text.contains(lines), "{text}");
}

#[test]
fn cluster_actor_name_selects_messages_and_process() {
    let text = cluster(1, shop).snapshot().subject("stock").render();
    assert!(text.contains("handles 2"), "{text}");
    assert!(text.contains("process \"stock/tea\""), "{text}");
}

#[test]
fn deleted_state_is_not_shown_as_saved() {
    #[derive(Default, Serialize, Deserialize)]
    struct Cart(u64);
    impl Actor for Cart {
        type Message = u64;
        type Reply = ();

        async fn handle(&mut self, items: u64, context: &mut ActorContext<Self>) -> ActorResult {
            self.0 = items;
            if items == 0 {
                context.delete();
            } else {
                context.checkpoint();
            }
            Ok(())
        }
    }
    impl ClusterActor for Cart {
        const NAME: &str = "cart";
    }
    async fn buy(context: Context) -> ActorResult {
        let cart = context.system()?.actor::<Cart>("ada")?;
        cart.call(4).await?;
        cart.call(0).await?;
        pending().await
    }
    let test = cluster(1, |system| system.actors::<Cart>().worker("buy", buy));
    let text = test.snapshot().render();
    assert!(text.contains("has deleted its state"), "{text}");
    assert!(!text.contains("last saved state"), "{text}");
}

#[test]
fn stops_of_a_worker_and_of_the_system_are_shown() {
    async fn admin(context: Context) -> ActorResult {
        context.sleep(SECOND).await;
        let system = context.system()?;
        system.supervisor()?.terminate_child("till").await?;
        let _ = system.stop().await;
        pending().await
    }
    let test = || cluster(1, |system| shop(system).worker("admin", admin));
    assert_shows(test(), "process \"till\"\n  stopped\n");
    assert_shows(test(), "process \"app\"\n  exited\n");
}

#[test]
fn normal_exit_of_a_cluster_child_is_shown() {
    async fn submit(context: Context) -> ActorResult {
        let system = context.system()?;
        system
            .cluster()?
            .start_child("jobs", "a", SECOND, ())
            .await?;
        pending().await
    }
    let test = cluster(1, |system| {
        let job = |_: Context, _: Child| async { ActorResult::Ok(()) };
        system
            .child_type(ChildType::new("jobs", job))
            .worker("submit", submit)
    });
    assert_shows(test, "process \"jobs/a\"\n  started\n  exited\n");
}

#[test]
fn idle_actor_adds_nothing_to_a_graceful_restart() {
    async fn setup(context: Context) -> ActorResult {
        context.system()?.spawn(Stock::default).await?;
        print(context, Duration::ZERO).await
    }
    let test = cluster(1, |system| system.store().worker("setup", setup));
    let text = test.restart("n1", SECOND..SECOND * 2).snapshot().render();
    assert!(!text.contains("process"), "{text}");
}

#[test]
fn static_worker_keeps_the_number_in_its_name() {
    let test = cluster(1, |system| {
        system.worker("shard#1", async |context: Context| {
            context.sleep(SECOND * 2).await;
        })
    });
    assert_shows(test, "process \"shard#1\"");
}

#[test]
fn process_id_in_an_error_is_replaced_with_its_name() {
    async fn serve(context: Context, delay: Duration) -> ActorResult {
        context.sleep(delay).await;
        context.register("api", "live").await?;
        pending().await
    }
    let test = cluster(1, |system| {
        system
            .names("api")
            .worker("blue", |context| serve(context, SECOND))
            .worker("green", |context| serve(context, SECOND * 2))
    });
    assert_shows(test, "api:live is held by <blue>\n");
}

#[test]
fn open_barrier_and_crashed_holder_are_shown() {
    async fn load(context: Context) -> ActorResult {
        let session = context.system()?.session().await?;
        let barrier = Barrier::new(&session, "loaded");
        barrier.wait(SECOND).await?;
        let _held = barrier.hold().await?;
        pending().await
    }
    let test = || cluster(1, |system| system.store().worker("load", load));
    assert_shows(test(), ": passed while not held\n");
    assert_shows(
        test().crash("n1", SECOND..SECOND * 2),
        ": held, node crashed\n",
    );
}

#[test]
fn timeout_and_crash_end_the_entry_of_a_waiter() {
    async fn wait(context: Context) -> ActorResult {
        let system = context.system()?;
        let _held = system.lock("door", SECOND).await?;
        assert!(system.lock("door", SECOND / 2).await.is_err());
        let _second = system.lock("door", SECOND * 60).await?;
        pending().await
    }
    let test = || cluster(1, |system| system.store().worker("wait", wait));
    assert_shows(test(), ": requested, refused, withdrawn\n");
    assert_shows(
        test().crash("n1", SECOND..SECOND * 2),
        ": requested, node crashed\n",
    );
}

#[test]
fn concurrent_requests_of_a_session_have_separate_entries() {
    async fn upload(context: Context) -> ActorResult {
        let session = context.system()?.session().await?;
        let slots = Semaphore::new(&session, "slots", 9);
        let acquire = |permits| slots.acquire(permits, SECOND * 2);
        let _held = futures_util::future::try_join(acquire(1), acquire(2)).await?;
        pending().await
    }
    let test = cluster(3, |system| system.store().worker("upload", upload));
    assert_shows(test, ": requested 1 of 9 permits, acquired\n");
}

/// Returns a test in which `n1` runs `job` as `primary`, and `n2` runs it a second later as `standby`.
fn failover<F>(job: impl Fn(Context) -> F + Copy + Send + Sync + 'static) -> Test
where
    F: Future<Output = ActorResult> + Send + 'static,
{
    let test = this_test().no_faults().seeds(0..3).duration(SECOND * 25);
    test.system_per_node(move |node, system| {
        let system = system.store().names("api");
        let Some(name) = ["primary", "standby"].get(node.0 as usize - 1) else {
            return system;
        };
        system.worker(*name, move |context: Context| async move {
            context.sleep(SECOND * node.0).await;
            job(context).await
        })
    })
}

#[test]
fn retries_in_a_loop_are_shown_once_before_their_success() {
    async fn poll(context: Context) -> ActorResult {
        let system = context.system()?;
        loop {
            if let Ok(_held) = system.lock("door", SECOND).await {
                while context.register("api", "live").await.is_err() {
                    context.sleep(SECOND / 10).await;
                }
                pending::<()>().await;
            }
        }
    }
    assert_behavior!(failover(poll).crash("n1", SECOND * 5..SECOND * 60), @r#"
    lock "door"
      primary: requested, acquired, node crashed
      standby: requested, refused, withdrawn
      standby: requested, acquired
    name "api:live"
      primary: registered, node crashed
      standby: registered
    "#);
}

#[test]
fn retries_by_a_supervisor_are_shown_once_before_their_success() {
    async fn serve(context: Context) -> ActorResult {
        context
            .register("api", context.id().node.to_string())
            .await?;
        context.register("api", "live").await?;
        pending().await
    }
    assert_behavior!(failover(serve).crash("n1", SECOND * 5..SECOND * 60), @r#"
    name "api:live"
      primary: registered, node crashed
      standby: refused
      standby: registered
    name "api:n1"
      primary: registered, node crashed
    name "api:n2"
      standby: registered, exited
      standby: registered
    process "standby"
      exited: error: api:live is held by <primary>: the name is unavailable for now
      restarted
    "#);
}

#[test]
fn timeouts_of_a_partitioned_leader_are_omitted() {
    async fn lead(context: Context) -> ActorResult {
        let session = context.system()?.session().await?;
        let election = Election::new(&session, "lead");
        election.campaign("me", Duration::MAX).await?.lost().await;
        Err("lost the leadership".into())
    }
    let test = failover(lead).partition("n1", SECOND * 3..SECOND * 22);
    assert_behavior!(test.duration(SECOND * 35).snapshot().show_waits(), @r#"
    election "lead"
      primary: campaigned, elected, lost
      standby: campaigned, waited, elected
      primary: campaigned
    process "primary"
      exited: error: lost the leadership
      restarted
    "#);
}

#[test]
fn new_errors_and_those_without_a_failed_request_are_shown() {
    async fn feed(context: Context) -> ActorResult {
        static STARTS: AtomicUsize = AtomicUsize::new(0);
        context.sleep(SECOND / 4).await;
        drop(context.register("api", "live").await);
        match ["no input", "no input", "bad input"].get(STARTS.fetch_add(1, Ordering::Relaxed)) {
            Some(error) => Err((*error).into()),
            None => pending().await,
        }
    }
    async fn holder(context: Context) -> ActorResult {
        context.register("api", "live").await?;
        pending().await
    }
    let service = |system: SystemBuilder| system.names("api").worker("feed", feed);
    let failure = |error| format!("  exited: error: {error}\n  restarted\n");
    let slow = cluster(1, service)
        .allow_site("feed")
        .allow_site("idle faults")
        .pause("n1", Duration::ZERO..SECOND / 10);
    assert_shows(slow, &failure("no input").repeat(2));
    let refused =
        cluster(1, move |system| service(system).worker("holder", holder)).allow_site("feed");
    let folded = [failure("no input"), failure("bad input")].concat();
    assert_shows(refused, &format!("process \"feed\"\n{folded}"));
}

#[test]
fn only_a_holder_that_was_blocked_has_waited() {
    async fn upload(context: Context, start: u32) -> ActorResult {
        context.sleep(SECOND * start / 4).await;
        let session = context.system()?.session().await?;
        let slots = Semaphore::new(&session, "slots", 2);
        let held = slots.acquire(1, SECOND * 2).await?;
        context.sleep(SECOND).await;
        held.release().await?;
        pending().await
    }
    let test = cluster(1, |system| {
        let names = ["first", "second", "third"].into_iter().zip(1..);
        names.fold(system.store(), |system, (name, start)| {
            system.worker(name, move |context| upload(context, start))
        })
    });
    assert_behavior!(test.snapshot().show_waits(), @r#"
    lock "slots"
      first: requested 1 of 2 permits, acquired, released
      second: requested 1 of 2 permits, acquired, released
      third: requested 1 of 2 permits, waited, acquired, released
      up to 2 holders at once
    "#);
}

/// Returns the snapshot of one call to each of six actors.
fn six_actors<A: ClusterActor<Message = u64>>(test: Test) -> String {
    let snapshot = test.duration(SECOND * 12).snapshot();
    let snapshot = snapshot.drive(|world| async move {
        let system = world.system(NodeId(1)).await;
        for key in 0..6 {
            system.actor::<A>(key.to_string())?.call(1).await?;
        }
        Ok(())
    });
    snapshot.render()
}

#[test]
fn rebalancing_is_omitted_and_a_graceful_restart_is_not() {
    let text = six_actors::<Stock>;
    let test = || cluster(3, SystemBuilder::actors::<Stock>);
    // The late node receives its share of the actors.
    let moved = text(test().crash("n3", Duration::ZERO..SECOND * 3));
    assert_eq!(moved, text(test().nodes(1)));
    let restarted = text(test().nodes(1).restart("n1", SECOND..SECOND * 2));
    assert!(restarted.contains("  stops\n"), "{restarted}");
}

#[test]
fn state_that_a_hook_damages_in_a_rebalancing_is_shown() {
    #[derive(Default, Serialize, Deserialize)]
    struct Cart(u64);
    impl Actor for Cart {
        type Message = u64;
        type Reply = ();

        async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
            self.handle(0, context).await
        }

        async fn handle(&mut self, items: u64, context: &mut ActorContext<Self>) -> ActorResult {
            self.0 = items;
            context.checkpoint();
            Ok(())
        }
    }
    impl ClusterActor for Cart {
        const NAME: &str = "cart";
    }
    let test = cluster(3, SystemBuilder::actors::<Cart>).crash("n3", Duration::ZERO..SECOND * 3);
    let text = six_actors::<Cart>(test);
    assert!(text.contains("last saved state: 0"), "{text}");
}

#[test]
fn process_ids_become_names_and_filters_precede_the_comparison_of_seeds() {
    #[derive(Default, Serialize, Deserialize)]
    struct Room(Option<(ProcessId, u64)>);
    impl Actor for Room {
        type Message = (ProcessId, u64);
        type Reply = ();

        async fn handle(
            &mut self,
            guest: Self::Message,
            _: &mut ActorContext<Self>,
        ) -> ActorResult {
            self.0 = Some(guest);
            Ok(())
        }
    }
    impl ClusterActor for Room {
        const NAME: &str = "room";
    }
    async fn visit(context: Context) -> ActorResult {
        let room = context.system()?.actor::<Room>("hall")?;
        room.call((context.id(), context.runtime().stream("ticket").next_u64()))
            .await?;
        pending().await
    }
    let test = cluster(1, |system| system.actors::<Room>().worker("guest", visit));
    let text = test.snapshot().seeds(0..2).filter(r"\d+\]", "_]").render();
    assert!(text.contains(r#"handles ["<guest>", _]"#), "{text}");
}
