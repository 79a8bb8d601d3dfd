//! The lifetime of the actors that a worker or another actor spawns.

use std::future::pending;

use serde::{Deserialize, Serialize};
use steadfast::cluster::Message;
use steadfast::prelude::*;
use steadfast::registry::Metadata;
use steadfast_sim::World;

use super::cluster_moves::{TestExt as _, one_run, shared};
use super::harness::{SECOND, SharedLog};

/// The messages that the helpers have handled, and their stops.
type Log = SharedLog<&'static str>;

/// The addresses that outlive the process that spawned their actors.
type Addresses = SharedLog<ActorRef<Helper>>;

struct Helper;

#[derive(Serialize, Deserialize)]
enum Job {
    Work,
    /// Adds the helper's own address to [`Addresses`].
    Subscribe,
    Publish,
    Fail,
}

impl Message for Job {
    const NAME: &str = "job";
}

impl Actor for Helper {
    type Message = Job;
    type Reply = ();

    async fn handle(&mut self, job: Job, context: &mut ActorContext<Self>) -> ActorResult {
        match job {
            Job::Work => {
                context.sleep(SECOND / 10).await;
                shared::<Log>().write("work");
            }
            Job::Subscribe => shared::<Addresses>().write(context.address()),
            Job::Publish => context.publish("helpers", "one", Metadata::new()).await?,
            Job::Fail => return Err("requested failure".into()),
        }
        Ok(())
    }

    async fn stop(&mut self, _: &mut ActorContext<Self>) -> ActorResult {
        shared::<Log>().write("stop");
        Ok(())
    }
}

/// Spawns a helper for each message except `Fail`.
struct Manager;

impl Actor for Manager {
    type Message = Job;
    type Reply = ();

    async fn handle(&mut self, job: Job, context: &mut ActorContext<Self>) -> ActorResult {
        if let Job::Fail = job {
            return Err("requested failure".into());
        }
        let helper = context.system()?.spawn(|| Helper).await?;
        Ok(helper.call(job).await?)
    }
}

/// Returns the entries that the log has gained after another second.
async fn logged(world: &World) -> Vec<&'static str> {
    world.sleep(SECOND).await;
    world.shared_state::<Log>().take()
}

#[test]
fn helper_of_a_failed_worker_stops_after_its_messages() {
    async fn worker(context: Context) -> Result<(), ExitReason> {
        let starts = shared::<SharedLog<()>>();
        starts.write(());
        let helper = context.system()?.spawn(|| Helper).await?;
        if starts.len() > 1 {
            return pending().await;
        }
        helper.send(Job::Work).await?;
        helper.send(Job::Work).await?;
        Err("the first start fails".into())
    }
    let test = one_run("failed_worker", 10).nodes(1).allow_site("worker");
    let test = test.system(|builder| builder.worker("worker", worker));
    test.run_first(async |world, _| {
        assert_eq!(logged(&world).await, ["work", "work", "stop"]);
        Ok(())
    });
}

#[test]
fn helper_of_a_worker_that_has_returned_keeps_running() {
    let test = one_run("finished_worker", 10).nodes(1);
    test.system(|builder| builder)
        .run_first(async |world, system| {
            let spec = ChildSpec::worker("setup", async |context: Context| {
                let helper = context.system()?.spawn(|| Helper).await?;
                helper.send(Job::Work).await?;
                Ok::<_, ExitReason>(())
            });
            let spec = spec.restart(Restart::Transient);
            system.supervisor()?.start_child(spec).await?;
            assert_eq!(logged(&world).await, ["work"]);
            Ok(())
        });
}

#[test]
fn helper_of_a_failed_actor_stops_once_all_addresses_are_gone() {
    let test = one_run("failed_actor", 10).nodes(1);
    test.system(|builder| builder)
        .run_first(async |world, system| {
            let manager = system.spawn(|| Manager).await?;
            manager.call(Job::Work).await?;
            manager.call(Job::Subscribe).await?;
            assert_eq!(logged(&world).await, ["work"]);

            manager.call(Job::Fail).await.unwrap_err();
            assert_eq!(logged(&world).await, ["stop"]);

            let subscriber = world.shared_state::<Addresses>().take_one();
            subscriber.call(Job::Work).await?;
            drop(subscriber);
            assert_eq!(logged(&world).await, ["work", "stop"]);
            Ok(())
        });
}

#[test]
fn published_helper_outlives_the_actor_that_spawned_it() {
    let test = one_run("published_helper", 10).nodes(1);
    test.system(|builder| builder.names("helpers").messaging())
        .run_first(async |world, system| {
            let manager = system.spawn(|| Manager).await?;
            manager.call(Job::Publish).await?;
            manager.call(Job::Fail).await.unwrap_err();
            world.sleep(SECOND).await;

            let helper = system.actor_named::<Helper>("helpers", "one")?;
            helper.call(Job::Work).await?;
            assert_eq!(logged(&world).await, ["work"]);
            Ok(())
        });
}
