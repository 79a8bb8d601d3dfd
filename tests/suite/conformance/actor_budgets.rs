//! The budgets of actors, while one actor or one type exhausts them.

use std::time::Duration;

use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use steadfast::prelude::*;
use steadfast_scenarios::__private::{Connection, Database};
use steadfast_sim::{Test, TestError};

use super::cluster_moves::{LIMIT, TENTH, TestExt as _, one_run};
use super::harness::{SECOND, assert_contains, has_incident};

/// Replies with the number of its reminders that have fired, and stops after each message.
#[derive(Default, Serialize, Deserialize)]
struct Probe<const HAS_DATABASE: bool>(u32);

#[derive(Serialize, Deserialize)]
enum Job {
    Remind(u32),
    Fire,
    SetTimers(u32),
}

impl<const HAS_DATABASE: bool> Actor for Probe<HAS_DATABASE> {
    type Message = Job;
    type Reply = u32;

    async fn handle(&mut self, job: Job, context: &mut ActorContext<Self>) -> ActorResult<u32> {
        match job {
            Job::Remind(seconds) => context.remind("due", SECOND * seconds, Job::Fire)?,
            Job::Fire => self.0 += 1,
            Job::SetTimers(count) => {
                for _ in 0..count {
                    context.send_after(LIMIT, Job::Fire)?;
                }
            }
        }
        context.stop();
        Ok(self.0)
    }
}

impl<const HAS_DATABASE: bool> ClusterActor for Probe<HAS_DATABASE> {
    const NAME: &str = if HAS_DATABASE { "external" } else { "internal" };
}

fn probes(name: &'static str) -> Test {
    one_run(name, 60).nodes(1).system(|builder| {
        let external = ActorType::<Probe<true>>::new().checkpoints(Connection);
        builder
            .configure(|config| config.allow_fencing_token_reset = true)
            .actors_with(external)
            .actors::<Probe<false>>()
    })
}

/// Sends a job to each of `count` actors with a database.
async fn send_all(system: &System, count: u32, job: fn() -> Job) -> Result<(), TestError> {
    let send = async |key: u32| {
        let probe = system.actor::<Probe<true>>(key.to_string())?;
        Ok(probe.send(job()).await?)
    };
    try_join_all((0..count).map(send)).await.map(drop)
}

#[test]
fn timer_beyond_the_limit_is_refused_and_another_actor_has_its_own() {
    probes("timer_budget").run_first(async |_, system| {
        let probe = |key| system.actor::<Probe<false>>(key);
        let error = probe("a")?.call(Job::SetTimers(65_537)).await.unwrap_err();
        assert_contains(&error, "limit of 65536 timers");
        assert!(has_incident(&system, "budget for timers and watches").await);
        probe("b")?.call(Job::SetTimers(65_536)).await?;
        Ok(())
    });
}

#[test]
fn hung_loads_of_one_type_delay_neither_the_load_nor_the_reminder_of_another() {
    probes("hung_loads").run_first(async |world, system| {
        let bystander = system.actor::<Probe<false>>("a")?;
        send_all(&system, 300, || Job::Remind(5)).await?;
        bystander.call(Job::Remind(6)).await?;
        world.sleep(SECOND).await;
        world.shared_state::<Database>().table().load_latency = LIMIT * 2;
        world.sleep(TENTH * 55).await;
        assert_eq!(system.cluster()?.children().len(), 256);
        assert_eq!(bystander.within(TENTH).call(Job::SetTimers(0)).await?, 1);
        Ok(())
    });
}

#[test]
fn flood_of_activations_with_stalled_saves_does_not_delay_another_type() {
    probes("hung_saves").run_first(async |world, system| {
        let database = world.shared_state::<Database>();
        database.table().save_latency = SECOND * 2;
        let bystander = system.actor::<Probe<false>>("a")?.within(TENTH * 5);
        let call = async || Ok(bystander.call(Job::Remind(50)).await?);
        tokio::try_join!(biased; send_all(&system, 4_300, || Job::Fire), call())?;
        world.sleep(TENTH).await;
        call().await?;
        database.table().save_latency = Duration::ZERO;
        Ok(())
    });
}
