//! The report of a failure shows the states that actors have lost or cannot decode.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::Durability;
use steadfast::prelude::*;
use steadfast_sim::{Test, this_test};

const SECOND: Duration = Duration::from_secs(1);

/// The last step that changes a [`Build`]. It is even, so its change is not saved.
const LAST_CHANGE: u32 = 30;

fn one_seed() -> Test {
    let test = this_test().nodes(1).seeds(0..1).shrink(Duration::ZERO);
    test.no_faults()
}

fn report(run: impl FnOnce()) -> String {
    *catch_unwind(AssertUnwindSafe(run))
        .expect_err("the test fails")
        .downcast()
        .expect("the report is a string")
}

/// An actor that has no migration between its versions, and saves only after odd steps.
#[derive(Default, Serialize, Deserialize)]
struct Build<const VERSION: u32> {
    step: u32,
}

impl<const VERSION: u32> ClusterActor for Build<VERSION> {
    const NAME: &str = "build";
    const STATE_VERSION: u32 = VERSION;

    fn durability() -> Durability {
        Durability::MayLoseChanges
    }
}

impl<const VERSION: u32> Actor for Build<VERSION> {
    type Message = u32;
    type Reply = ();

    async fn handle(&mut self, step: u32, context: &mut ActorContext<Self>) -> ActorResult {
        if step <= LAST_CHANGE {
            self.step = step;
            if step % 2 == 1 {
                context.checkpoint();
            }
        }
        Ok(())
    }
}

#[test]
fn stall_on_an_undecodable_state_is_reported_as_that() {
    let test = one_seed().duration(60 * SECOND).rolling_upgrade(
        SystemBuilder::actors::<Build<1>>,
        SystemBuilder::actors::<Build<2>>,
    );
    let report = report(|| {
        test.run(|world| async move {
            let old = world.system(NodeId(1)).await.actor::<Build<1>>("b1")?;
            old.call(1).await?;
            while !world.is_upgraded(NodeId(1)) {
                world.sleep(SECOND).await;
            }
            loop {
                let new = world.system(NodeId(1)).await.actor::<Build<2>>("b1")?;
                if new.call(2).await.is_ok() {
                    return Ok(());
                }
                world.sleep(SECOND).await;
            }
        });
    });
    let headline = report.trim().lines().nth(1).unwrap_or_default();
    assert!(
        headline.contains("cannot decode the state of the actor build/b1"),
        "{report}"
    );
    assert!(report.contains("migrate_state"), "{report}");
    assert!(!report.contains(".duration("), "{report}");
}

#[test]
fn unsaved_reply_of_the_named_actor_is_shown_with_its_message() {
    let test = one_seed().duration(90 * SECOND);
    let test = test.crash("n1", 20 * SECOND..21 * SECOND);
    let report = report(|| {
        test.system(SystemBuilder::actors::<Build<1>>)
            .run(|world| async move {
                for step in 0..160 {
                    let build = world.system(NodeId(1)).await.actor::<Build<1>>("b1")?;
                    drop(build.call(step).await);
                    world.sleep(SECOND / 4).await;
                }
                Err("build/b1 has lost a step".into())
            });
    });
    let mut lines = report
        .lines()
        .skip_while(|line| !line.contains("handles 30"));
    let reply = lines.nth(1).unwrap_or_default();
    assert!(reply.contains("with unsaved changes"), "{report}");
}
