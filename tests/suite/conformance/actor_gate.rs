//! The output gate: no reply or send of a cluster actor shows a change that is not stored.

use std::time::Duration;

use futures_util::future::{join, join_all, try_join_all};
use serde::{Deserialize, Serialize, Serializer};
use steadfast::actor::{
    Actor, ActorContext, ActorError, ActorRef, ActorResult, ActorType, ClusterActor, ReadOutcome,
    ReplyTo,
};
use steadfast::process::Reply;
use steadfast::runtime::{Clock as _, NodeId};
use steadfast::{System, SystemBuilder};
use steadfast_scenarios::__private::{Connection, Database};
use steadfast_sim::fault::Target;
use steadfast_sim::{SimRuntime, Test, TestError, World};

use super::actors::{is_reported, move_actor};
use super::cluster_moves::{CRASH, TENTH, TestExt as _, one_run, shared};
use super::harness::{SECOND, SharedLog, assert_matches};

/// Follows scripts, and replies with its count.
#[derive(Default, Serialize, Deserialize)]
struct Meter {
    count: u64,
    label: String,
    #[serde(serialize_with = "count_encoding")]
    probe: (),
    #[serde(skip)]
    waiters: Vec<ReplyTo<u64>>,
}

fn count_encoding<S: Serializer>((): &(), serializer: S) -> Result<S::Ok, S::Error> {
    shared::<SharedLog<()>>().write(());
    serializer.serialize_unit()
}

#[derive(Serialize, Deserialize)]
enum Step {
    Add,
    /// Is handled with a shared reference.
    Read,
    /// Sets a label of this length.
    Label(usize),
    /// Sends the count to the meter [`WITNESS`].
    Send,
    /// Sends that meter a `Label`.
    SendLabel(usize),
    /// Calls that meter with the count.
    Call,
    /// Writes the count to the store.
    Put,
    /// Logs a count of another meter.
    Witness(u64),
    Reply(ReplyTo<u64>),
    ReplyAsProcess,
    Wait(ReplyTo<u64>),
    Wake,
    Checkpoint,
    CheckpointNow,
    Sleep(Duration),
    Fail,
    Panic,
}

const WITNESS: &str = "witness";
const NONE: [u64; 0] = [];

impl Actor for Meter {
    type Message = Vec<Step>;
    type Reply = u64;

    fn handle_read(&self, steps: Vec<Step>, _: &mut ActorContext<Self>) -> ReadOutcome<Self> {
        if matches!(steps[..], [Step::Read]) {
            return ReadOutcome::Reply(self.count);
        }
        ReadOutcome::Pass(steps)
    }

    async fn handle(
        &mut self,
        steps: Vec<Step>,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<u64> {
        let system = context.system()?;
        let witness = system.actor::<Self>(WITNESS)?;
        for step in steps {
            match step {
                Step::Read => unreachable!("`handle_read` takes it"),
                Step::Add => self.count += 1,
                Step::Label(len) => self.label = "x".repeat(len),
                Step::Send => witness.send(vec![Step::Witness(self.count)]).await?,
                Step::SendLabel(len) => witness.send(vec![Step::Label(len)]).await?,
                Step::Call => drop(witness.call(vec![Step::Witness(self.count)]).await?),
                Step::Put => drop(system.store()?.put("count", self.count.to_string()).await?),
                Step::Witness(count) => shared::<SharedLog<u64>>().write(count),
                Step::Reply(caller) => context.reply(caller, self.count),
                Step::ReplyAsProcess => {
                    let caller = shared::<SharedLog<Reply<u64>>>().take_one();
                    caller.answer(self.count);
                }
                Step::Wait(caller) => self.waiters.push(caller),
                Step::Wake => {
                    for caller in self.waiters.drain(..) {
                        context.reply(caller, self.count);
                    }
                }
                Step::Checkpoint => context.checkpoint(),
                Step::CheckpointNow => context.checkpoint_now(self).await?,
                Step::Sleep(time) => context.sleep(time).await,
                Step::Fail => return Err("requested failure".into()),
                Step::Panic => panic!("requested panic"),
            }
        }
        Ok(self.count)
    }
}

impl ClusterActor for Meter {
    const NAME: &str = "meters";
}

/// Returns a test of one node whose meters have a database.
fn with_database(name: &'static str) -> Test {
    let meters = || ActorType::<Meter>::new().checkpoints(Connection);
    (one_run(name, 60).nodes(1)).system(move |builder| {
        builder
            .configure(|config| config.allow_fencing_token_reset = true)
            .actors_with(meters())
    })
}

/// Activates a meter and the witness, and makes each later save take [`TENTH`].
async fn activate(world: &World, system: &System) -> Result<ActorRef<Meter>, TestError> {
    system.actor::<Meter>(WITNESS)?.call(vec![]).await?;
    let meter = system.actor::<Meter>("a")?;
    meter.call(vec![]).await?;
    world.shared_state::<Database>().table().save_latency = TENTH;
    Ok(meter)
}

fn witnessed(world: &World) -> Vec<u64> {
    world.shared_state::<SharedLog<u64>>().take()
}

/// Returns the number of the attempts of the current instance to save.
fn saves(world: &World) -> u64 {
    world.shared_state::<Database>().table().rows["a"].sequence
}

#[test]
fn acknowledged_change_survives_a_crash_without_a_checkpoint() {
    let test = one_run("gate_crash", 40).system(SystemBuilder::actors::<Meter>);
    let test = test.fault_on_note(CRASH, Target::Node(NodeId(3)), SECOND * 20);
    test.run_first(async |world, system| {
        let meter = system.actor::<Meter>("a")?;
        meter.call(vec![]).await?;
        move_actor::<Meter>(system.cluster()?, "a", 3).await?;
        assert_eq!(meter.call(vec![Step::Add]).await?, 1);
        world.note("fault");
        world.sleep(SECOND * 5).await;
        assert_eq!(meter.call(vec![]).await?, 1);
        Ok(())
    });
}

#[test]
fn concurrent_changes_share_a_write_and_unchanged_states_need_none() {
    with_database("gate_batches").run_first(async |world, system| {
        let meter = activate(&world, &system).await?;
        assert_eq!(saves(&world), 0);
        let start = world.time();
        let counts = try_join_all((0..64).map(async |_| {
            let count = meter.call(vec![Step::Add]).await;
            assert!(world.time() >= start + TENTH);
            count
        }));
        assert_eq!(counts.await?, Vec::from_iter(1..=64));
        let writes = saves(&world);
        assert_matches!(writes, 1..=2);
        meter.call(vec![Step::Label(1), Step::Label(0)]).await?;
        assert_eq!(saves(&world), writes);
        Ok(())
    });
}

#[test]
fn checkpoint_delays_the_next_message() {
    with_database("gate_checkpoint").run_first(async |world, system| {
        let meter = activate(&world, &system).await?;
        meter.send(vec![Step::Add]).await?;
        meter.send(vec![Step::Add, Step::Checkpoint]).await?;
        meter.send(vec![Step::Witness(0)]).await?;
        world.sleep(TENTH / 2).await;
        assert_eq!(witnessed(&world), NONE);
        world.sleep(TENTH * 2).await;
        assert_eq!(witnessed(&world), [0]);
        Ok(())
    });
}

#[test]
fn failed_write_releases_no_output_and_fails_every_caller() {
    with_database("gate_failed_write").run_first(async |world, system| {
        let meter = activate(&world, &system).await?;
        let (process, mut replies) =
            steadfast::process::mailbox(1, steadfast::process::FullPolicy::Wait);
        world.shared_state::<Database>().table().locked = Some("a");
        let as_process = async {
            let caller = replies.receive().await.unwrap();
            world.shared_state::<SharedLog<Reply<u64>>>().write(caller);
            meter.call(vec![Step::ReplyAsProcess]).await
        };
        let clock = system.node().runtime();
        let (deferred, change, read, typed, plain, forwarded, calls) = tokio::join!(
            biased;
            meter.ask(|caller| vec![Step::Wait(caller)]),
            meter.call(vec![Step::Add, Step::Send, Step::Wake]),
            meter.call(vec![Step::Send]),
            meter.ask(|caller| vec![Step::Reply(caller)]),
            process.call(clock, SECOND * 30, |caller: Reply<u64>| caller),
            as_process,
            meter.call(vec![Step::Put, Step::Call]),
        );
        for result in [deferred, change, read, typed, forwarded, calls] {
            assert_matches!(result, Err(ActorError::Failed(_)));
        }
        assert!(plain.is_err());
        assert_eq!(witnessed(&world), NONE);
        assert_eq!(system.store()?.get("count").await?, None);
        assert!(is_reported(&world, "has not sent 2 messages"));
        assert_eq!(meter.call(vec![]).await?, 0);
        Ok(())
    });
}

fn with_small_quota(name: &'static str) -> Test {
    one_run(name, 120).system(|builder| {
        let builder = builder.configure(|config| config.quota_bytes = Some(1 << 20));
        builder.actors::<Meter>()
    })
}

/// Leaves too little of the quota for a long label, even after its compression.
async fn fill_store(system: &System) -> Result<(), TestError> {
    let store = system.store()?;
    for len in [64 << 10, 4 << 10, 256, 0] {
        for number in 0.. {
            assert!(number < 100, "the store has not become full");
            let filler = store.put(format!("filler/{len}/{number}"), vec![0; len]);
            if filler.await.is_err() {
                break;
            }
        }
    }
    Ok(())
}

#[test]
fn sends_whose_changes_a_failed_write_loses_are_counted() {
    with_small_quota("gate_lost_sends").run_first(async |world, system| {
        let meter = system.actor::<Meter>("a")?;
        meter.send(vec![Step::Add]).await?;
        meter.call(vec![]).await?;
        fill_store(&system).await?;
        // The other two wait behind the first, and are then handled before any write ends.
        let first = vec![Step::Sleep(TENTH), Step::Label(32 << 10)];
        for steps in [first, vec![Step::Add], vec![Step::Add]] {
            meter.send(steps).await?;
        }
        world.sleep(SECOND).await;
        assert_eq!(meter.call(vec![]).await?, 1);
        assert!(is_reported(&world, "may have lost the changes of 3 sends"));
        Ok(())
    });
}

#[test]
fn actor_that_a_stop_activates_stores_its_change_in_the_reserve() {
    let test = with_small_quota("gate_full_stop").nodes(1);
    test.run_first(async |_, system| {
        let meter = system.actor::<Meter>("a")?;
        meter.call(vec![Step::Add]).await?;
        fill_store(&system).await?;
        meter
            .send(vec![Step::Sleep(TENTH), Step::SendLabel(32 << 10)])
            .await?;
        Ok(system.stop().await?)
    });
}

#[test]
fn write_that_fails_during_a_handover_shows_in_no_reply() {
    with_small_quota("gate_full_store")
        .allow_site("Meter")
        .run_first(async |world, system| {
            let meter = system.actor::<Meter>("a")?;
            meter.call(vec![Step::Add]).await?;
            fill_store(&system).await?;
            let (cluster, tick) = (system.cluster()?, SECOND / 1_000);
            // The request must reach the actor while the write that the store rejects is in flight.
            for delay in 0..40 {
                let restart = cluster.restart_child(Meter::NAME, "a", SECOND * 10);
                let change = async {
                    world.sleep(tick / 2 * delay).await;
                    let change = meter.call(vec![Step::Add, Step::Label(32 << 10)]);
                    let reads = (0..20).map(|_| meter.call(vec![Step::Sleep(tick)]));
                    join(change, join_all(reads)).await
                };
                let (_, (changed, reads)) = join(restart, change).await;
                // The reserve may have had room for it.
                let count = meter.call(vec![Step::Read]).await?;
                for shown in reads.into_iter().chain([changed]).flatten() {
                    assert_eq!(shown, count, "after a delay of {delay}");
                }
                world.sleep(SECOND).await;
            }
            assert!(is_reported(&world, "quota"));
            Ok(())
        });
}

#[test]
fn idle_actor_whose_write_fails_is_not_reported_as_active() {
    let meters = || ActorType::<Meter>::new().checkpoints(Connection);
    let test = one_run("gate_idle", 60).nodes(1).system(move |builder| {
        builder
            .configure(|config| config.allow_fencing_token_reset = true)
            .actors_with(meters().passivate_after(SECOND))
    });
    test.run_first(async |world, system| {
        let meter = activate(&world, &system).await?;
        world.shared_state::<Database>().table().locked = Some("a");
        let result = meter.call(vec![Step::Add]).await;
        assert_matches!(result, Err(ActorError::Failed(_)));
        world.sleep(SECOND).await;
        assert!(is_reported(&world, "meters:a failed"));
        assert!(!is_reported(&world, "stays active"));
        Ok(())
    });
}

#[test]
fn send_waits_for_the_end_of_its_handler_or_a_checkpoint_and_precedes_the_reply() {
    with_database("gate_sends").run_first(async |world, system| {
        let meter = activate(&world, &system).await?;
        let pause = || Step::Sleep(SECOND);
        let first = [Step::Add, Step::Send, pause(), Step::CheckpointNow];
        let steps = first.into_iter().chain([Step::Send, Step::Add, pause()]);
        let observe = async {
            for expected in [vec![], vec![1]] {
                world.sleep(SECOND).await;
                assert_eq!(witnessed(&world), expected);
            }
        };
        let (count, ()) = tokio::join!(biased; meter.call(steps.collect()), observe);
        assert_eq!(count?, 2);
        system.actor::<Meter>(WITNESS)?.call(vec![]).await?;
        assert_eq!(witnessed(&world), [1]);
        Ok(())
    });
}

#[test]
fn call_waits_for_earlier_changes_and_does_not_overtake_a_send() {
    with_database("gate_order").run_first(async |world, system| {
        let meter = activate(&world, &system).await?;
        meter.send(vec![Step::Add, Step::Send]).await?;
        let steps = vec![Step::Add, Step::Send, Step::Add, Step::Call];
        meter.send(steps).await?;
        world.sleep(TENTH / 2).await;
        assert_eq!(witnessed(&world), NONE);
        meter.call(vec![Step::Add, Step::Send]).await?;
        world.sleep(TENTH).await;
        assert_eq!(witnessed(&world), [1, 2, 3, 4]);
        Ok(())
    });
}

#[test]
fn failed_handler_discards_only_its_own_change_and_sends() {
    with_database("gate_failed_handler")
        .allow_site("panic at actor_gate.rs")
        .run_first(async |world, system| {
            let meter = activate(&world, &system).await?;
            for (failure, count) in [(Step::Fail, 1), (Step::Panic, 2)] {
                let scripts = [
                    vec![Step::Add, Step::Send],
                    vec![Step::Add, Step::Send, failure],
                    vec![],
                ];
                let results = join_all(scripts.map(|steps| meter.call(steps))).await;
                assert_eq!((&results[0], &results[2]), (&Ok(count), &Ok(count)));
                assert_matches!(&results[1], Err(ActorError::Failed(_)));
                assert_eq!(witnessed(&world), [count]);
            }
            assert!(is_reported(&world, "has not sent 1 messages"));
            Ok(())
        });
}

#[test]
fn oversized_changes_are_refused_and_never_lock_out_other_callers() {
    let meters = || ActorType::<Meter>::new().intensity(0, SECOND * 60);
    let test = one_run("gate_oversized", 60).system(move |builder| builder.actors_with(meters()));
    test.allow_site("Meter").run_systems(async |world, all| {
        let saves = || [Step::Checkpoint, Step::CheckpointNow, Step::Add];
        for (node, save) in all.iter().cycle().zip((0..5).flat_map(|_| saves())) {
            let meter = node.actor::<Meter>("a")?;
            let oversized = meter.call(vec![Step::Add, Step::Label(200_000), save]);
            assert_matches!(oversized.await, Err(ActorError::Refused(_)));
        }
        world.sleep(SECOND).await;
        let meter = all[0].actor::<Meter>("a")?;
        let scripts = [vec![Step::Add], vec![Step::Label(200_000)], vec![Step::Add]];
        let results = join_all(scripts.map(|steps| meter.call(steps))).await;
        assert_eq!((&results[0], &results[2]), (&Ok(1), &Ok(2)));
        assert_matches!(&results[1], Err(ActorError::Refused(_)));
        Ok(())
    });
}

#[test]
fn oversized_change_of_a_send_is_reported_and_fails_only_a_stop_in_progress() {
    for is_stopping in [false, true] {
        let test = one_run("gate_oversized_send", 60).nodes(1);
        let test = test.system(SystemBuilder::actors::<Meter>);
        test.run_first(move |world, system| async move {
            let meter = system.actor::<Meter>("a")?;
            assert_eq!(meter.call(vec![Step::Add]).await?, 1);
            let oversized = vec![Step::Sleep(SECOND), Step::Add, Step::Label(200_000)];
            meter.send(oversized).await?;
            if !is_stopping {
                assert_eq!(meter.call(vec![Step::Read]).await?, 1);
            }
            assert_eq!(system.stop().await.is_err(), is_stopping);
            assert!(is_reported(&world, "meters:a failed"));
            assert!(is_reported(&world, "but the limit is"));
            Ok(())
        });
    }
}

#[test]
fn read_encodes_no_state_but_waits_for_the_changes_that_it_shows() {
    with_database("gate_reads").run_first(async |world, system| {
        let meter = activate(&world, &system).await?;
        meter.send(vec![Step::Add]).await?;
        assert_eq!(meter.call(vec![Step::Read]).await?, 1);
        assert_eq!(saves(&world), 1);
        let encodings = world.shared_state::<SharedLog<()>>();
        encodings.take();
        meter.call(vec![Step::Read]).await?;
        assert_eq!(encodings.len(), 0);
        meter.call(vec![]).await?;
        assert!(encodings.len() > 0);
        Ok(())
    });
}

#[test]
fn send_that_fails_after_it_has_returned_is_reported() {
    /// Sends to an actor type that no node has.
    #[derive(Default, Serialize, Deserialize)]
    struct Sender;

    impl Actor for Sender {
        type Message = ();
        type Reply = ();

        async fn handle(&mut self, (): (), context: &mut ActorContext<Self>) -> ActorResult {
            let meter = context.system()?.actor::<Meter>("a")?;
            Ok(meter.within(SECOND).send(vec![]).await?)
        }
    }

    impl ClusterActor for Sender {
        const NAME: &str = "senders";
    }

    let test = one_run("gate_lost_send", 20).system(SystemBuilder::actors::<Sender>);
    test.run_first(async |world, system| {
        system.actor::<Sender>("a")?.call(()).await?;
        assert!(is_reported(&world, "may have lost 1 messages that it sent"));
        Ok(())
    });
}

#[test]
fn default_state_that_differs_each_time_is_stored_before_a_read_shows_it() {
    #[derive(Serialize, Deserialize)]
    struct Created(u64);

    impl Default for Created {
        fn default() -> Self {
            Self(SimRuntime::current().unwrap().now().0)
        }
    }

    impl Actor for Created {
        /// Whether to fail.
        type Message = bool;
        type Reply = u64;

        async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
            context.sleep(TENTH / 10).await;
            Ok(())
        }

        fn handle_read(&self, fails: bool, _: &mut ActorContext<Self>) -> ReadOutcome<Self> {
            if fails {
                return ReadOutcome::Pass(fails);
            }
            ReadOutcome::Reply(self.0)
        }

        async fn handle(&mut self, _: bool, _: &mut ActorContext<Self>) -> ActorResult<u64> {
            Err("requested failure".into())
        }
    }

    impl ClusterActor for Created {
        const NAME: &str = "created";
    }

    let test = one_run("gate_default", 20).system(SystemBuilder::actors::<Created>);
    test.run_first(async |_, system| {
        let actor = system.actor::<Created>("a")?;
        let shown = actor.call(false).await?;
        actor.call(true).await.unwrap_err();
        assert_eq!(actor.call(false).await?, shown);
        Ok(())
    });
}

#[test]
fn actor_is_linearizable_under_faults_without_checkpoints() {
    #[derive(Default, Serialize, Deserialize)]
    struct Sum(u64);

    impl Actor for Sum {
        type Message = u64;
        type Reply = u64;

        async fn handle(&mut self, number: u64, _: &mut ActorContext<Self>) -> ActorResult<u64> {
            self.0 += number;
            Ok(self.0)
        }
    }

    impl ClusterActor for Sum {
        const NAME: &str = "sums";
    }

    let test = steadfast_sim::test("gate_linearizable").seeds(steadfast_tests::seeds(0..3));
    test.run_actor::<Sum>(|number| number);
}
