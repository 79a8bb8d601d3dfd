//! Busy actors and their dependencies, during stops and drains.

use std::sync::OnceLock;
use std::time::Duration;

use futures_util::future::{join, join_all};
use serde::{Deserialize, Serialize};
use steadfast::actor::{
    Actor, ActorContext, ActorRef, ActorResult, ClusterActor, Durability, child_spec,
};
use steadfast::cluster::ChildError;
use steadfast::process::ProcessSpec;
use steadfast::runtime::NodeId;
use steadfast::supervision::ChildSpec;
use steadfast::{Context, System, SystemBuilder};
use steadfast_sim::fault::Target;
use steadfast_sim::{Test, TestError, World};

use super::actors::{
    Account, Request, allow_lost_changes, hooks, is_reported, move_actor, selected_durability,
};
use super::cluster_moves::{CRASH, CUT, LIMIT, TENTH, TestExt as _, shared, short, systems};
use super::harness::{SECOND, SharedLog, assert_matches};

const HOUR: Duration = Duration::from_secs(3_600);

type LocalAccount = OnceLock<ActorRef<Account>>;

#[derive(Clone, Serialize, Deserialize)]
enum Job {
    Sleep(Duration),
    /// Takes 100 milliseconds, and continues with this many messages to itself.
    Chain(u32),
    /// Sends this many messages to itself after 2 seconds.
    Burst(u32),
    /// Sleeps, and requests a checkpoint.
    Checkpoint(Duration),
    /// Awaits a checkpoint and then sleeps for this time, this many times.
    Save(u32, Duration),
    /// Always has a timer that is due.
    Tick,
    After(Duration, Box<Self>),
    AtStop(Box<Self>),
    /// Adds 1 to the [`LocalAccount`].
    PayLocal,
    /// Adds 1 to the cluster's account `a`.
    PayCluster,
    FailChild(String),
    StopNode,
    LinkToApplication,
    Fail,
}

/// Replies with the number of jobs that it has done.
#[derive(Default, Serialize, Deserialize)]
struct Worker {
    done: u32,
    #[serde(skip)]
    at_start: Option<Job>,
    #[serde(skip)]
    at_stop: Vec<Job>,
}

impl Actor for Worker {
    type Message = Job;
    type Reply = u32;

    async fn handle(&mut self, job: Job, context: &mut ActorContext<Self>) -> ActorResult<u32> {
        match job {
            Job::Sleep(duration) => context.sleep(duration).await,
            Job::Chain(0) => {}
            Job::Chain(left) => {
                context.send_self(Job::Chain(left - 1))?;
                context.sleep(TENTH).await;
            }
            Job::Burst(count) => {
                context.sleep(SECOND * 2).await;
                (0..count).try_for_each(|_| context.send_self(Job::Chain(0)))?;
            }
            Job::Checkpoint(duration) => {
                context.sleep(duration).await;
                context.checkpoint();
            }
            Job::Save(count, pause) => {
                for _ in 0..count {
                    self.done += 1;
                    context.checkpoint_now(self).await?;
                    context.sleep(pause).await;
                }
            }
            Job::Tick => {
                context.send_after(TENTH, Job::Tick)?;
                context.sleep(TENTH).await;
            }
            Job::After(delay, job) => drop(context.send_after(delay, *job)?),
            Job::AtStop(job) => self.at_stop.push(*job),
            Job::PayLocal => {
                let account = shared::<LocalAccount>();
                account.get().unwrap().call(Request::Add(1)).await?;
            }
            Job::PayCluster => pay_cluster(context).await?,
            Job::FailChild(text) => {
                context.spawn_child(ProcessSpec::new("child"), async |_| Err::<(), _>(text))?;
                context.sleep(TENTH).await;
            }
            Job::StopNode => drop(context.system()?.stop().await),
            Job::LinkToApplication => context.link(context.system()?.supervisor()?.id()),
            Job::Fail => return Err("requested failure".into()),
        }
        self.done += 1;
        Ok(self.done)
    }

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if let Some(job) = self.at_start.take() {
            self.handle(job, context).await?;
        }
        Ok(())
    }

    async fn stop(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        for job in std::mem::take(&mut self.at_stop) {
            self.handle(job, context).await?;
        }
        shared::<SharedLog<String>>().write(format!("done {}", self.done));
        Ok(())
    }
}

impl ClusterActor for Worker {
    const NAME: &str = "workers";

    fn durability() -> Durability {
        selected_durability()
    }
}

async fn pay_cluster(context: &Context) -> ActorResult {
    let account = context.system()?.actor::<Account>("a")?;
    account.call(Request::Add(1)).await?;
    Ok(())
}

fn at_stop(job: Job) -> Job {
    Job::AtStop(Box::new(job))
}

fn service(builder: SystemBuilder) -> SystemBuilder {
    builder.actors::<Worker>().actors::<Account>()
}

fn nodes(name: &'static str, count: u32) -> Test {
    short(name, 400).nodes(count).end_early().system(service)
}

/// Returns the systems, and a cluster actor on the first node that has done two jobs.
async fn on_first_node(world: &World) -> Result<(Vec<System>, ActorRef<Worker>), TestError> {
    let all = systems(world).await;
    let worker = all[all.len() - 1].actor::<Worker>("w")?;
    worker.call(Job::Chain(0)).await?;
    move_actor::<Worker>(all[0].cluster()?, "w", 1).await?;
    worker.call(Job::Chain(0)).await?;
    hooks(world);
    Ok((all, worker))
}

async fn send_all(worker: &ActorRef<Worker>, jobs: impl IntoIterator<Item = Job>) {
    for job in jobs {
        worker.send(job).await.unwrap();
    }
}

#[test]
fn failures_of_children_during_the_stop_hook_are_reported() {
    nodes("failed_children", 1).run(async |world| {
        let (_, worker) = on_first_node(&world).await?;
        let texts = ["first upload", "second upload"];
        let jobs = texts.map(|text| at_stop(Job::FailChild(text.into())));
        send_all(&worker, jobs).await;
        worker.stop().await?;
        world.sleep(SECOND).await;
        assert_eq!(texts.map(|text| is_reported(&world, text)), [true; 2]);
        Ok(())
    });
}

#[test]
fn busy_actor_sees_its_timers_and_signals_promptly() {
    nodes("busy", 1).run_systems(async |world, all| {
        let (spec, worker) = child_spec("worker", Worker::default);
        all[0].supervisor()?.start_child(spec).await?;
        let timer = Job::After(SECOND, Box::new(Job::FailChild("the feed".into())));
        send_all(&worker, [timer, Job::Chain(600)]).await;
        let has_failed = || is_reported(&world, "the feed");
        assert!(world.until(SECOND * 2, has_failed).await);
        worker.call(Job::Tick).await?;
        assert!(matches!(
            world.within(SECOND, all[0].stop()).await,
            Some(Ok(()))
        ));
        Ok(())
    });
}

#[test]
fn actor_that_cannot_start_can_be_stopped() {
    nodes("never_starts", 1)
        .allow_site("Worker")
        .run_systems(async |world, all| {
            let broken = || Worker {
                at_start: Some(Job::Fail),
                ..Worker::default()
            };
            let worker = all[0].spawn(broken).await?;
            worker.send(Job::Chain(0)).await?;
            worker.stop().await?;
            world.sleep(LIMIT).await;
            assert!(is_reported(&world, "without handling 1 messages"));
            assert!(worker.send(Job::Chain(0)).await.is_err());
            Ok(())
        });
}

#[test]
fn cluster_and_spawned_actors_can_use_an_earlier_spawned_actor_while_they_stop() {
    nodes("local_dependency", 1).run(async |world| {
        let (all, in_cluster) = on_first_node(&world).await?;
        let account = all[0].spawn(Account::default).await?;
        world.shared_state::<LocalAccount>().set(account).unwrap();
        let spawned = all[0].spawn(Worker::default).await?;
        for (worker, seconds) in [(in_cluster, 1), (spawned, 9)] {
            let sleep = Job::Sleep(SECOND * seconds);
            send_all(&worker, [sleep, Job::PayLocal, at_stop(Job::PayLocal)]).await;
        }
        // A second call must keep the order too.
        for stopped in join_all([all[0].stop(), all[0].stop()]).await {
            stopped.unwrap();
        }
        assert_eq!(hooks(&world), ["New 0", "done 6", "done 4", "stop 4"]);
        Ok(())
    });
}

#[test]
fn every_kind_of_process_can_use_a_cluster_actor_while_all_nodes_stop() {
    nodes("cluster_dependency", 3).run(async |world| {
        let (all, in_cluster) = on_first_node(&world).await?;
        let flush = async |context: Context| {
            context.exit_requested().await;
            pay_cluster(&context).await
        };
        let flush = ChildSpec::worker("flush", flush).trap_exit(true);
        all[1].supervisor()?.start_child(flush).await?;
        for worker in [in_cluster, all[2].spawn(Worker::default).await?] {
            send_all(&worker, [Job::Sleep(SECOND * 8), at_stop(Job::PayCluster)]).await;
        }
        for stopped in join_all(all.iter().map(System::stop)).await {
            stopped.unwrap();
        }
        assert!(hooks(&world).contains(&"stop 3".to_owned()));
        Ok(())
    });
}

#[test]
fn quorum_stays_for_a_backlog_and_a_chain_of_messages_to_itself() {
    nodes("long_handover", 3).run(async |world| {
        let (all, worker) = on_first_node(&world).await?;
        send_all(&worker, vec![Job::Sleep(SECOND); 25]).await;
        worker.send(Job::Chain(80)).await?;
        for stopped in join_all(all.iter().map(System::stop)).await {
            stopped.unwrap();
        }
        assert_eq!(hooks(&world), ["done 108"]);
        Ok(())
    });
}

#[test]
fn stop_fails_if_any_kind_of_actor_loses_work() {
    nodes("lossy_stop", 1).seeds(0..15).run(async |world| {
        let case = world.plan().seed as usize;
        let (all, in_cluster) = on_first_node(&world).await?;
        let (spec, supervised) = child_spec("worker", Worker::default);
        all[0].supervisor()?.start_child(spec).await?;
        let workers = [in_cluster, supervised, all[0].spawn(Worker::default).await?];
        let jobs = [
            Job::Fail,
            at_stop(Job::Fail),
            Job::Sleep(HOUR),
            Job::Chain(1_000),
            at_stop(Job::FailChild("the upload".into())),
        ];
        all[0].actor::<Account>("a")?.call(Request::Add(5)).await?;
        let job = jobs[case / 3].clone();
        send_all(&workers[case % 3], [Job::Sleep(TENTH), job]).await;
        assert!(matches!(
            world.within(SECOND * 13, all[0].stop()).await,
            Some(Err(_))
        ));
        assert!(hooks(&world).contains(&"stop 5".to_owned()));
        assert!(!world.incidents().is_empty());
        Ok(())
    });
}

#[test]
fn stop_that_ends_the_quorum_fails_if_another_node_loses_a_state() {
    let test = nodes("lossy_suspension", 3).fault_on_note(CUT, Target::All, LIMIT * 3);
    test.run(async |world| {
        let (all, worker) = on_first_node(&world).await?;
        worker.send(Job::Sleep(HOUR)).await?;
        all[2].stop().await.unwrap();
        if world.plan().seed == 1 {
            world.note("fault");
        }
        assert!(all[1].stop().await.is_err());
        Ok(())
    });
}

#[test]
fn awaited_checkpoints_are_progress_but_cannot_delay_a_stop_forever() {
    nodes("saving_stop", 3).seeds(0..2).run(async |world| {
        let (all, worker) = on_first_node(&world).await?;
        let ends = world.plan().seed == 0;
        let job = if ends {
            Job::Save(3, SECOND * 6)
        } else {
            Job::Save(u32::MAX, TENTH / 20)
        };
        worker.send(job).await?;
        let stopped = world.within(SECOND * 25, all[0].stop()).await;
        assert_eq!(stopped.map(|result| result.is_ok()), Some(ends));
        Ok(())
    });
}

#[test]
fn stop_that_ends_the_quorum_is_clean_while_actors_are_activated() {
    let test = nodes("busy_suspension", 3).seeds(4..12);
    test.run_systems(async |world, all| {
        world.sleep(SECOND).await;
        all[2].stop().await.unwrap();
        let activate = async |number: u64| {
            // The other node is suspended once the stopped voter has not responded for 2 seconds.
            let millis = 2_000 + world.plan().seed + number;
            world.sleep(Duration::from_millis(millis)).await;
            let worker = all[number as usize % 2]
                .actor::<Worker>(number.to_string())
                .unwrap();
            drop(worker.within(TENTH).call(Job::Chain(0)).await);
        };
        let (stopped, _) = join(all[1].stop(), join_all((0..10).map(activate))).await;
        assert!(stopped.is_ok(), "{:?}", world.incidents());
        Ok(())
    });
}

#[test]
fn failure_during_a_stop_loses_a_state_only_if_it_had_unsaved_changes() {
    for has_changes in [true, false] {
        nodes("failing_stop", 1).run(move |world| async move {
            allow_lost_changes(&world);
            let (all, worker) = on_first_node(&world).await?;
            let before = if has_changes {
                Job::Sleep(SECOND * 2)
            } else {
                Job::Checkpoint(SECOND * 2)
            };
            send_all(&worker, [before, Job::Fail]).await;
            assert!(all[0].stop().await.is_err());
            let is_lost = is_reported(&world, "is lost");
            assert_eq!(is_lost, has_changes, "{:?}", world.incidents());
            Ok(())
        });
    }
}

#[test]
fn drain_waits_for_a_slow_handler() {
    nodes("slow_drain", 3).run(async |world| {
        let (all, worker) = on_first_node(&world).await?;
        worker.send(Job::Sleep(SECOND * 40)).await?;
        all[1].cluster()?.drain(NodeId(1), HOUR).await?;
        assert_eq!(worker.call(Job::Chain(0)).await?, 4);
        Ok(())
    });
}

#[test]
fn drain_fails_until_an_undrain_if_a_handler_fails_or_the_node_crashes() {
    let test = nodes("lossy_drain", 3).fault_on_note(CRASH, Target::Node(NodeId(1)), SECOND);
    test.allow_site("missed failover").run(async |world| {
        allow_lost_changes(&world);
        let (all, worker) = on_first_node(&world).await?;
        send_all(&worker, [Job::Sleep(SECOND * 3), Job::Fail]).await;
        if world.plan().seed == 1 {
            world.note("fault");
        }
        let drain = || all[1].cluster().unwrap().drain(NodeId(1), HOUR);
        assert_matches!(drain().await, Err(ChildError::HandoverFailed(_)));
        assert_matches!(drain().await, Err(ChildError::HandoverFailed(_)));
        all[1].cluster()?.undrain(NodeId(1), LIMIT).await?;
        Ok(drain().await?)
    });
}

#[test]
fn supervised_actor_with_a_sender_and_linked_actor_stop_without_a_loss() {
    nodes("final_requests", 1).run_systems(async |world, all| {
        let linked = all[0].spawn(Worker::default).await?;
        linked.call(Job::LinkToApplication).await?;
        drop(linked);
        let (spec, worker) = child_spec("worker", Worker::default);
        all[0].supervisor()?.start_child(spec).await?;
        let mut sent = 0;
        let sender = async {
            while worker.send(Job::Sleep(TENTH * 3)).await.is_ok() {
                sent += 1;
                world.sleep(TENTH).await;
            }
        };
        let stop = async {
            world.sleep(TENTH).await;
            all[0].stop().await
        };
        tokio::join!(biased; sender, stop).1?;
        assert_eq!(hooks(&world), [format!("done {sent}"), "done 1".to_owned()]);
        Ok(())
    });
}

#[test]
fn stop_from_a_handler_ends_the_application() {
    nodes("stop_in_handler", 1).run(async |world| {
        let (all, worker) = on_first_node(&world).await?;
        worker.send(Job::StopNode).await?;
        world.sleep(SECOND).await;
        assert!(!all[0].ready().await.ok);
        assert_matches!(world.within(LIMIT * 2, all[0].ended()).await, Some(Ok(())));
        Ok(())
    });
}

#[test]
fn actors_of_a_suspended_node_can_use_each_other_and_resume_with_the_quorum() {
    let test = nodes("suspended_dependency", 3);
    let test = test.fault_on_note(CRASH, Target::Node(NodeId(2)), TENTH);
    test.run(async |world| {
        let (all, worker) = on_first_node(&world).await?;
        worker.call(at_stop(Job::PayCluster)).await?;
        all[2].stop().await.unwrap();
        let account = |key| all[0].actor::<Account>(key);
        account("b")?.call(Request::Add(10)).await?;
        move_actor::<Account>(all[0].cluster()?, "b", 1).await?;
        account("b")?.send(Request::Sleep(SECOND * 5)).await?;
        account("b")?.send(Request::Pay("a".into())).await?;
        all[1].stop().await.unwrap();
        assert!(hooks(&world).contains(&"stop 11".to_owned()));
        world.note("fault");
        assert_eq!(account("a")?.call(Request::Add(0)).await?, 11);
        world.sleep(LIMIT).await;
        move_actor::<Account>(all[0].cluster()?, "a", 1).await
    });
}

#[test]
fn drain_that_cuts_off_messages_to_itself_fails_but_a_later_stop_succeeds() {
    nodes("cut_chain", 3).seeds(0..1).run(async |world| {
        let (all, worker) = on_first_node(&world).await?;
        worker.send(Job::Burst(3_000)).await?;
        let drained = all[1].cluster()?.drain(NodeId(1), HOUR).await;
        assert_matches!(drained, Err(ChildError::HandoverFailed(_)));
        all[2].stop().await?;
        all[1].stop().await?;
        Ok(())
    });
}
