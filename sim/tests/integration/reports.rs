//! A failure that names no subject is reported with the application's calls.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use steadfast::prelude::*;
use steadfast_sim::this_test;

const SECOND: Duration = Duration::from_secs(1);

/// Returns the report of three nodes that run a service for a second.
fn report(service: fn(SystemBuilder) -> SystemBuilder) -> String {
    let test = this_test()
        .nodes(3)
        .seeds(0..1)
        .jobs(1)
        .shrink(Duration::ZERO);
    let run = || {
        test.system(move |system| service(system.raft()))
            .run(|world| async move {
                world.sleep(SECOND).await;
                Err("by design".into())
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
