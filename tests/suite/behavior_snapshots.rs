//! `assert_behavior!` shows the actions of the user's code, independently of the schedule.

use std::future::pending;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use steadfast::coordination::Semaphore;
use steadfast::registry::{Metadata, Registration};
use steadfast::{Context, SystemBuilder};
use steadfast_sim::trace::StableTrace;
use steadfast_sim::{NodeId, Test, assert_behavior, this_test};

const SECOND: Duration = Duration::from_secs(1);

fn cluster(
    nodes: u32,
    service: impl Fn(SystemBuilder) -> SystemBuilder + Send + Sync + 'static,
) -> Test {
    this_test()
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
#[should_panic(expected = "the snapshot depends on the seed")]
fn race_between_workers_fails_with_several_seeds() {
    drop(printers(SECOND, SECOND).snapshot().seeds(0..30).render());
}

#[test]
#[should_panic(expected = r#"no events for subject "print"; available: "printer""#)]
fn unknown_subject_fails() {
    drop(
        printers(SECOND, SECOND)
            .snapshot()
            .subject("print")
            .render(),
    );
}

#[test]
#[should_panic(expected = r#"no `tracing` event has the target "shop""#)]
fn unknown_log_target_fails() {
    drop(printers(SECOND, SECOND).snapshot().logs("shop").render());
}

#[test]
#[should_panic(expected = "the program has no coordination")]
fn empty_snapshot_fails() {
    assert_behavior!(cluster(1, |system| system.store().names("shops")), @"");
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
    actor "Stock/tea"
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
        system
            .store()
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
