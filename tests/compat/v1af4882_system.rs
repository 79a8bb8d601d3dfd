//! One function for production and for simulated tests, a scenario made of functions, and
//! a checker of one's own.

use std::sync::Arc;
use std::time::Duration;

use steadfast::prelude::*;
use steadfast::{Context, SystemBuilder, SystemConfig, SystemError};
use steadfast_sim::check::{Checker, standard};
use steadfast_sim::fault::{Episode, Fault, Swarm, Target};
use steadfast_sim::sweep::{Keep, Source, Watchdog, run_isolated};
use steadfast_sim::trace::Capture;
use steadfast_sim::trace::render::{Options, render};
use steadfast_sim::{
    Outcome, Plan, Scenario, ScenarioBuilder, SimRuntime, Topology, assert_trace_snapshot,
    run_plan, test,
};

const SECOND: Duration = Duration::from_secs(1);

async fn tidy(context: Context) -> Result<(), SystemError> {
    loop {
        let held = context.system()?.lock("archive", SECOND * 60).await?;
        held.release().await?;
        context.sleep(SECOND / 5).await;
    }
}

fn service(system: SystemBuilder) -> SystemBuilder {
    system.names("shops").store().worker("tidy", tidy)
}

#[tokio::test]
async fn a_service_runs_in_production() -> Result<(), SystemError> {
    let config: SystemConfig = serde_json::from_str("{}").expect("nothing is required");
    let system = service(System::from_config(config)).start().await?;
    system.lock("other", SECOND * 10).await?.release().await?;
    system.stop().await?;
    Ok(())
}

#[test]
fn the_same_service_runs_in_a_simulation() {
    let pause = Episode::during(Fault::Pause, Target::Node(NodeId(2)), SECOND..SECOND * 2);
    test("shops")
        .seeds(0..2)
        .duration(SECOND * 20)
        .system(service)
        .faults(move |_| vec![pause.clone()])
        .checkers(standard)
        .run(|world| async move {
            let system = world.system(NodeId(1)).await;
            let lock = system.lock("another", SECOND * 10);
            let held = world.within(SECOND * 10, lock).await.ok_or("no lock")??;
            held.release().await?;
            Ok(())
        });
}

fn scenario() -> Arc<dyn Scenario> {
    ScenarioBuilder::new("short", "nodes stand for a second")
        .plan(|plan| {
            plan.topology = Topology::new(2);
            plan.limits.safety = SECOND;
            plan.episodes = Swarm::of(&[])
                .slow_disks(1.0)
                .draw(plan.seed, &plan.topology);
        })
        .drive(|world| async move {
            world.note("begun");
            Ok(())
        })
        .checkers(Vec::<Box<dyn Checker>>::new)
        .build()
}

#[test]
fn a_scenario_is_made_of_functions() {
    let scenario = scenario();
    let plan = scenario.plan(3);
    let run = std::thread::spawn(move || run_plan(&*scenario, &plan, Capture::All));
    let run = run.join().expect("a run does not panic");
    assert_eq!(run.report.outcome, Outcome::Passed);
    let text = render(&run.trace, Options::STORY.without_times());
    assert!(text.contains("world note begun"), "{text}");
}
