//! A failure is reported with the application's calls, first those on the objects that it names.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use steadfast::prelude::*;
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Test, this_test};

const SECOND: Duration = Duration::from_secs(1);

/// Returns the report of three nodes that run a service for a second.
fn report(service: fn(SystemBuilder) -> SystemBuilder) -> String {
    report_of(this_test().no_faults(), service, SECOND, "by design")
}

fn report_of(
    test: Test,
    service: fn(SystemBuilder) -> SystemBuilder,
    end: Duration,
    error: &'static str,
) -> String {
    let test = test.nodes(3).seeds(0..1).jobs(1).shrink(Duration::ZERO);
    let run = || {
        test.system(move |system| service(system.raft()))
            .run(move |world| async move {
                world.sleep(end).await;
                Err(error.into())
            });
    };
    *catch_unwind(AssertUnwindSafe(run))
        .expect_err("the test fails")
        .downcast()
        .expect("the report is a string")
}

#[test]
fn report_shows_each_registration_holder_and_waiter_once() {
    async fn printer(context: Context) -> ActorResult {
        context.register("devices", "printer").await?;
        let _guard = context.system()?.lock("paper", 60 * SECOND).await?;
        std::future::pending().await
    }
    let report = report(|system| system.groups("devices").worker("printer", printer));
    for (part, count) in [
        ("held by", 3),
        ("granted to", 1),
        ("lock \"paper\"", 3),
        ("\"system/", 0),
    ] {
        assert_eq!(report.matches(part).count(), count, "{part}: {report}");
    }
}

#[test]
fn report_shows_only_the_store_calls_of_the_application() {
    async fn painter(context: Context) -> ActorResult {
        let system = context.system()?;
        let _guard = system.lock("wall", 60 * SECOND).await?;
        system.store()?.put("colour", "red").await?;
        system.store()?.get("color").await?;
        std::future::pending().await
    }
    let report = report(|system| system.worker("painter", painter));
    for call in ["put colour = \"red\" -> ok", "get color -> nothing"] {
        let line = format!("app/painter calls the store: {call}");
        assert!(report.contains(&line), "{report}");
    }
    assert_eq!(report.matches("calls the store").count(), 2, "{report}");
}

#[test]
fn report_shows_reads_and_rejected_calls_that_leave_no_event() {
    async fn mayor(context: Context) -> ActorResult {
        let system = context.system()?;
        if system.config().id.0 > 1 {
            return std::future::pending().await;
        }
        system.registry()?.whereis("offices", "clerk")?;
        let election = Election::new(&system.session().await?, "town");
        let leadership = election.campaign("ann", Duration::MAX).await?;
        election.observe().next().await?;
        leadership.resign().await?;
        leadership.transact([]).await?;
        Ok(())
    }
    let report = report(|system| {
        let child = ChildSpec::worker("mayor", mayor).restart(Restart::Temporary);
        system.names("offices").child(child)
    });
    for part in [
        "app/mayor calls the registry for offices:clerk: whereis -> nothing",
        "app/mayor calls the election \"town\": observe -> \"ann\" with token",
        "app/mayor calls the election \"town\": transact -> error",
        "it is temporary, and stays down",
    ] {
        assert!(report.contains(part), "{part}: {report}");
    }
}

#[test]
fn report_shows_the_store_writes_of_a_named_lock_or_actor() {
    #[derive(Default, serde::Serialize, serde::Deserialize)]
    struct Shop;
    impl ClusterActor for Shop {
        const NAME: &str = "kiosk";
    }
    impl Actor for Shop {
        type Message = ();
        type Reply = ();
        async fn handle(&mut self, (): (), context: &mut ActorContext<Self>) -> ActorResult {
            context.checkpoint();
            Ok(())
        }
    }
    async fn customer(context: Context) -> ActorResult {
        let system = context.system()?;
        let _guard = system.lock("door", 60 * SECOND).await?;
        system.actor::<Shop>("tea")?.call(()).await?;
        std::future::pending().await
    }
    let service = |system: SystemBuilder| system.actors::<Shop>().worker("customer", customer);
    let report = report_of(
        this_test().no_faults(),
        service,
        SECOND * 2,
        "Shop/tea or the door",
    );
    for key in ["steadfast-actors/kiosk/tea", "steadfast/mutex/4:door/"] {
        assert!(report.contains(&format!("put {key}")), "{report}");
    }
}

#[test]
fn report_that_names_nothing_shows_a_change_of_holder_and_its_fault() {
    async fn clerk(context: Context) -> ActorResult {
        let system = context.system()?;
        // The first holder is n1.
        context.sleep(SECOND * system.config().id.0).await;
        loop {
            let guard = system.lock("ledger", 60 * SECOND).await?;
            context.sleep(SECOND / 2).await;
            system.store()?.put("total", "1").await?;
            guard.release().await?;
        }
    }
    let pause = SECOND * 16 / 10..SECOND * 16;
    let pause = Episode::during(Fault::Pause, Target::Node(NodeId(1)), pause);
    let test = this_test()
        .duration(SECOND * 30)
        .faults(move |_| vec![pause.clone()]);
    let service = |system: SystemBuilder| system.worker("clerk", clerk);
    let report = report_of(test, service, SECOND * 25, "counter is 7, expected 8");
    for part in [
        "n1.1 lock \"ledger\" granted",
        "n1.1 node paused",
        "n2.1 lock \"ledger\" granted",
        "n1.1 lock \"ledger\" lost",
        "n1 app/clerk calls the store: put total",
    ] {
        assert!(report.contains(part), "{part}: {report}");
    }
}
