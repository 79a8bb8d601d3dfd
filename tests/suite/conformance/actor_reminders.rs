//! The reminders of cluster actors.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use serde::{Deserialize, Serialize};
use steadfast::actor::Resumed;
use steadfast::prelude::*;
use steadfast::store::{KeyRange, Read};
use steadfast_scenarios::__private::Connection;
use steadfast_sim::fault::Target;
use steadfast_sim::{Test, TestError, World};

use super::actor_replies::failure_of;
use super::actors::{allow_lost_changes, is_reported, move_actor, selected_durability};
use super::cluster_moves::{CRASH, LIMIT, TENTH, TestExt as _, on_note, shared, short};
use super::harness::{SECOND, SharedLog, assert_contains, has_incident};

const ALARMS: &str = "steadfast-cluster/alarms/";

/// Replies with the number of times that it has rung.
#[derive(Default, Serialize, Deserialize)]
struct Bell(u32);

#[derive(Serialize, Deserialize)]
enum Request {
    Set(String, Duration, Box<Self>),
    Cancel(String),
    #[serde(alias = "Peal")]
    Ring(String),
    Sleep(Duration),
    /// Sets the reminder `due` to a second from now, and returns after two.
    Renew,
    /// Sets the reminder `bad` again, stores that, and panics.
    Panic,
    /// Fails after two seconds. With `true`, it first stores the cancellation of the reminder `bad`.
    Fail(bool),
    /// Sets the reminder `due` to a second from now, and fails after a tenth.
    RenewAndFail,
    /// Tries to replace the reminder `due` with one of 200 bytes, and returns after a tenth.
    Oversize,
    Add,
    /// Counts a ring, and cancels a reminder that does not exist.
    AddAndCancel,
    Delete,
    Read,
}

fn ring(name: &str, seconds: u32) -> Request {
    let message = Box::new(Request::Ring(name.into()));
    Request::Set(name.into(), SECOND * seconds, message)
}

impl Actor for Bell {
    type Message = Request;
    type Reply = u32;

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        if context.key() == "stubborn" {
            context.cancel_reminder("bad");
            context.remind("bad", Duration::ZERO, Request::Panic)?;
        } else if context.key() == "eager" {
            context.remind("start", LIMIT, Request::Ring("replaced".into()))?;
            context.remind("start", SECOND * 5, Request::Ring("start".into()))?;
        } else if context.key().starts_with("broken") && context.resumed() != Resumed::New {
            return Err("requested".into());
        } else if context.key() == "tidy" {
            self.0 += 1;
            context.cancel_reminder("missing");
        }
        Ok(())
    }

    async fn handle(
        &mut self,
        request: Request,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<u32> {
        match request {
            Request::Set(name, delay, message) => context.remind(name, delay, *message)?,
            Request::Cancel(name) => context.cancel_reminder(&name),
            Request::Ring(name) => {
                self.0 += 1;
                shared::<SharedLog<String>>().write(name);
            }
            Request::Panic => {
                shared::<SharedLog<String>>().write("panic".to_owned());
                context.remind("bad", LIMIT * 100, Request::Panic)?;
                context.checkpoint_now(self).await?;
                panic!("requested");
            }
            Request::Fail(cancels) => {
                if cancels {
                    context.cancel_reminder("bad");
                    context.checkpoint_now(self).await?;
                }
                context.sleep(SECOND * 2).await;
                return Err("requested".into());
            }
            Request::Add => self.0 += 1,
            Request::AddAndCancel => {
                self.0 += 1;
                context.cancel_reminder("missing");
            }
            Request::Renew => {
                context.remind("due", SECOND, Request::Ring("renewed".into()))?;
                context.sleep(SECOND * 2).await;
            }
            Request::RenewAndFail => {
                context.remind("due", SECOND, Request::Read)?;
                context.sleep(TENTH).await;
                return Err("requested".into());
            }
            Request::Oversize => {
                let message = Request::Ring((0..99).map(|n: u8| n.to_string()).collect());
                context.remind("due", SECOND, message).unwrap_err();
                context.sleep(TENTH).await;
            }
            Request::Sleep(time) => context.sleep(time).await,
            Request::Delete => context.delete(),
            Request::Read => {}
        }
        Ok(self.0)
    }
}

impl ClusterActor for Bell {
    const NAME: &str = "bells";

    fn durability() -> Durability {
        selected_durability()
    }
}

fn in_store() -> ActorType<Bell> {
    ActorType::new().passivate_after(SECOND)
}

fn in_database() -> ActorType<Bell> {
    in_store().checkpoints(Connection)
}

fn bells(name: &'static str, settings: fn() -> ActorType<Bell>) -> Test {
    short(name, 60)
        .end_early()
        .system(move |builder| builder.actors_with(settings()))
}

fn lone_bell(name: &'static str) -> Test {
    bells(name, in_store).nodes(1)
}

async fn rung_within(world: &World, time: Duration) -> Vec<String> {
    world.sleep(time).await;
    world.shared_state::<SharedLog<String>>().take()
}

async fn count_alarms(system: &System) -> Result<usize, TestError> {
    let alarms = Read::new(KeyRange::prefix(ALARMS));
    Ok(system.store()?.read(alarms).await?.count)
}

/// Returns the numbers of actors with a failing and with an overdue reminder.
async fn count_troubled(system: &System) -> Option<(usize, usize)> {
    let bells = system.status().await.messaging?.reminders.pop()?;
    Some((bells.failing, bells.overdue))
}

#[test]
fn reminder_activates_its_actor_unless_it_is_replaced_cancelled_or_deleted() {
    for settings in [in_store, in_database] {
        bells("reminders", settings).run_first(async |world, system| {
            let bell = system.actor::<Bell>("a")?;
            for request in [
                ring("deleted", 3),
                Request::Delete,
                ring("cancelled", 3),
                ring("later", 3),
                ring("sooner", 50),
                Request::Cancel("cancelled".into()),
                ring("later", 10),
                ring("sooner", 5),
                // This changes neither the state nor the first reminder.
                ring("last", 16),
            ] {
                bell.call(request).await?;
            }
            for name in ["sooner", "later", "last"] {
                assert_eq!(rung_within(&world, SECOND * 4).await, [""; 0]);
                assert_eq!(system.cluster()?.children(), []);
                assert_eq!(rung_within(&world, TENTH * 14).await, [name]);
            }
            assert_eq!(bell.call(Request::Read).await?, 3);
            assert_eq!(count_alarms(&system).await?, 0);
            Ok(())
        });
    }
}

#[test]
fn backlog_fires_after_a_crash_of_all_nodes_and_its_actors_leave_early() {
    let crash = |node| on_note(1, CRASH, Target::Node(NodeId(node)), LIMIT);
    let test = bells("backlog", ActorType::new).faults(move |_| (1..=3).map(crash).collect());
    test.run_first(async |world, system| {
        let cluster = system.cluster()?;
        for key in (0..12).map(|key| key.to_string()) {
            system.actor::<Bell>(&key)?.call(ring("due", 8)).await?;
            cluster.stop_child(Bell::NAME, key, LIMIT).await?;
        }
        world.note("fault");
        assert_eq!(rung_within(&world, LIMIT * 3).await, ["due"; 12]);
        let system = world.system(NodeId(1)).await;
        assert_eq!(system.cluster()?.children(), []);
        Ok(())
    });
}

#[test]
fn failing_reminder_backs_off_and_blocks_nothing() {
    let test = bells("failing", || in_store().intensity(0, LIMIT)).nodes(1);
    test.allow_site("panic at actor_reminders.rs")
        .run_first(async |world, system| {
            let bell = system.actor::<Bell>("a")?;
            bell.call(ring("good", 2)).await?;
            let bad = Request::Set("bad".into(), Duration::ZERO, Box::new(Request::Panic));
            bell.call(bad).await?;
            // The attempts are 1, 2, 4 and 8 seconds apart.
            let rung = rung_within(&world, SECOND * 13).await;
            assert_eq!(rung, ["panic", "panic", "good", "panic", "panic"]);
            assert_eq!(count_troubled(&system).await, Some((1, 0)));
            assert_eq!(bell.call(Request::Cancel("bad".into())).await?, 1);
            assert_eq!(rung_within(&world, LIMIT).await, [""; 0]);
            Ok(())
        });
}

#[test]
fn reminder_does_not_overtake_a_timely_cancellation() {
    lone_bell("overtaking").run_first(async |world, system| {
        let bell = system.actor::<Bell>("a")?;
        for request in [
            ring("cancelled", 1),
            ring("due", 1),
            Request::Sleep(SECOND * 2),
            Request::Read,
            Request::Cancel("cancelled".into()),
        ] {
            bell.send(request).await?;
        }
        assert_eq!(rung_within(&world, SECOND * 3).await, ["due"]);
        Ok(())
    });
}

#[test]
fn renewed_reminder_does_not_overtake_a_timely_cancellation() {
    lone_bell("renewed").run_first(async |world, system| {
        let bell = system.actor::<Bell>("a")?;
        for request in [ring("due", 1), Request::Sleep(SECOND * 2), Request::Renew] {
            bell.send(request).await?;
        }
        world.sleep(TENTH * 25).await;
        assert_eq!(bell.call(Request::Cancel("due".into())).await?, 0);
        Ok(())
    });
}

#[test]
fn failures_of_replaced_reminders_do_not_add_up_to_a_long_backoff() {
    lone_bell("flush")
        .allow_site("panic at actor_reminders.rs")
        .run_first(async |world, system| {
            for _ in 0..6 {
                let bad = Request::Set("bad".into(), Duration::ZERO, Box::new(Request::Panic));
                system.actor::<Bell>("a")?.call(bad).await?;
                assert_eq!(rung_within(&world, TENTH * 5).await, ["panic"]);
            }
            assert_eq!(rung_within(&world, SECOND * 2).await, ["panic"]);
            Ok(())
        });
}

#[test]
fn cancellation_of_a_missing_reminder_stores_the_state_except_in_start() {
    lone_bell("missing").run_first(async |world, system| {
        allow_lost_changes(&world);
        system.actor::<Bell>("tidy")?.call(Request::Read).await?;
        let stored = system.store()?.get("steadfast-actors/bells/tidy").await?;
        assert_eq!(stored, None);
        let bell = system.actor::<Bell>("a")?;
        bell.call(Request::AddAndCancel).await?;
        bell.call(Request::Fail(false)).await.unwrap_err();
        assert_eq!(bell.call(Request::Read).await?, 1);
        Ok(())
    });
}

#[test]
fn actors_that_cannot_start_do_not_starve_another_reminder() {
    let test = bells("starving", || in_store().intensity(0, SECOND * 2));
    test.nodes(1)
        .seeds(0..1)
        .allow_site("Bell")
        .run_first(async |world, system| {
            let set = async |key: String, seconds| {
                let bell = system.actor::<Bell>(key)?;
                bell.call(ring("due", seconds)).await?;
                Ok::<_, TestError>(bell.stop().await?)
            };
            try_join_all((0..300).map(|number| set(format!("broken{number}"), 5))).await?;
            set("healthy".into(), 6).await?;
            assert_eq!(rung_within(&world, SECOND * 9).await, ["due"]);
            Ok(())
        });
}

#[test]
fn reminder_of_an_actor_that_cannot_start_is_counted_as_overdue() {
    lone_bell("overdue")
        .allow_site("Bell")
        .run_first(async |world, system| {
            system.actor::<Bell>("broken")?.call(ring("due", 5)).await?;
            for overdue in [0, 1] {
                world.sleep(SECOND * 20).await;
                assert_eq!(count_troubled(&system).await, Some((0, overdue)));
            }
            Ok(())
        });
}

#[test]
fn failed_reminder_makes_a_stop_unclean_only_with_a_loss() {
    for (earlier, cancels, is_clean) in [
        ((|| Request::Read) as fn() -> _, false, true),
        (|| Request::Read, true, false),
        (|| Request::Add, false, false),
    ] {
        lone_bell("stop").run_first(move |world, system| async move {
            allow_lost_changes(&world);
            let bell = system.actor::<Bell>("a")?;
            let bad = Request::Set("bad".into(), TENTH * 5, Box::new(Request::Fail(cancels)));
            bell.call(bad).await?;
            bell.call(earlier()).await?;
            world.sleep(SECOND).await;
            assert_eq!(system.stop().await.is_ok(), is_clean);
            assert!(is_reported(&world, "in the reminder \"bad\": requested"));
            Ok(())
        });
    }
}

#[test]
fn due_reminder_fires_although_each_message_sets_it_again() {
    for delay in [Duration::ZERO, Duration::from_micros(1)] {
        bells("busy", in_store).run_first(move |world, system| async move {
            let bell = system.actor::<Bell>("a")?;
            let set = || Request::Set("due".into(), delay, Box::new(Request::Ring("due".into())));
            let caller = async |_| {
                let start = world.time();
                while bell.call(set()).await? == 0 {
                    assert!(world.time() < start + SECOND * 2, "it has not fired");
                }
                Ok::<_, TestError>(())
            };
            try_join_all((0..5).map(caller)).await.map(drop)
        });
    }
}

#[test]
fn due_reminder_keeps_its_turn_beside_failed_and_refused_renewals() {
    for request in [|| Request::RenewAndFail, || Request::Oversize] {
        lone_bell("turn")
            .allow_site("Bell")
            .run_first(move |world, system| async move {
                let bell = system.actor::<Bell>("a")?;
                let filler = Request::Set("n".repeat(65_400), LIMIT, Box::new(Request::Read));
                bell.call(filler).await?;
                bell.call(ring("due", 1)).await?;
                let end = world.time() + SECOND * 2;
                let caller = async |_| {
                    while world.time() < end {
                        drop(bell.call(request()).await);
                    }
                };
                let rung = rung_within(&world, TENTH * 18);
                let (rung, _) = tokio::join!(biased; rung, join_all((0..3).map(caller)));
                assert_eq!(rung, ["due"]);
                Ok(())
            });
    }
}

#[test]
fn reminder_does_not_overtake_a_cancellation_that_has_waited_for_a_move() {
    bells("moving", ActorType::new).run_first(async |world, system| {
        let (bell, cluster) = (system.actor::<Bell>("a")?, system.cluster()?);
        bell.call(ring("due", 2)).await?;
        bell.send(Request::Sleep(SECOND * 3)).await?;
        let cancel = async {
            world.sleep(TENTH * 15).await;
            Ok(bell.call(Request::Cancel("due".into())).await?)
        };
        let ((), rings) = tokio::try_join!(biased; move_actor::<Bell>(cluster, "a", 2), cancel)?;
        assert_eq!(rings, 0);
        Ok(())
    });
}

#[test]
fn backoff_outlasts_a_start_hook_that_replaces_the_reminder() {
    let test = bells("stubborn", ActorType::new).nodes(1);
    test.allow_site("panic at actor_reminders.rs")
        .run_systems(async |world, all| {
            let bell = all[0].actor::<Bell>("stubborn")?;
            bell.call(Request::Read).await?;
            assert_eq!(rung_within(&world, SECOND * 5).await, ["panic"; 3]);
            Ok(())
        });
}

#[test]
fn start_hook_does_not_postpone_the_reminder_that_has_activated_it() {
    lone_bell("eager").run_systems(async |world, all| {
        all[0].actor::<Bell>("eager")?.call(Request::Read).await?;
        assert_eq!(rung_within(&world, SECOND * 6).await, ["start"]);
        Ok(())
    });
}

#[test]
fn conversion_restores_a_missing_alarm_and_an_instance_removes_a_stale_one() {
    let test = short("alarms", 60).nodes(1).end_early().system(|builder| {
        let builder = builder.configure(|config| config.allow_fencing_token_reset = true);
        builder.actors_with(in_database())
    });
    test.run_first(async |world, system| {
        system.actor::<Bell>("a")?.call(ring("due", 5)).await?;
        let store = system.store()?;
        store.delete(KeyRange::prefix(ALARMS)).await?;
        store.put(format!("{ALARMS}bells/stale"), "").await?;
        assert_eq!(rung_within(&world, LIMIT).await, [""; 0]);
        system.cluster()?.convert_states(Bell::NAME, LIMIT).await?;
        assert_eq!(rung_within(&world, SECOND).await, ["due"]);
        assert_eq!(count_alarms(&system).await?, 0);
        Ok(())
    });
}

#[test]
fn undecodable_reminder_is_kept_and_an_outdated_one_is_converted() {
    lone_bell("undecodable").run_first(async |world, system| {
        let (bell, store) = (system.actor::<Bell>("a")?, system.store()?);
        let cluster = system.cluster()?;
        let rename = async |from: &[u8], to: &[u8]| {
            cluster.stop_child(Bell::NAME, "a", LIMIT).await?;
            let entry = store.get("steadfast-actors/bells/a").await?.unwrap();
            let mut value = entry.value.to_vec();
            let at = value.windows(4).position(|bytes| bytes == from).unwrap();
            value[at..at + 4].copy_from_slice(to);
            Ok::<_, TestError>(store.put(entry.key, value).await?)
        };
        bell.call(ring("due", 1)).await?;
        rename(b"Ring", b"Toll").await?;
        let report = cluster.check_states(Bell::NAME, LIMIT).await?;
        assert_eq!(report.unreadable, 1);
        world.sleep(SECOND * 5).await;
        assert!(is_reported(&world, "its reminder \"due\" is not a"));
        assert_eq!(bell.call(Request::Read).await?, 0);
        rename(b"Toll", b"Peal").await?;
        assert_eq!(cluster.check_states(Bell::NAME, LIMIT).await?.outdated, 1);
        assert_eq!(cluster.convert_states(Bell::NAME, LIMIT).await?.current, 1);
        assert_eq!(rung_within(&world, LIMIT).await, ["due"]);
        Ok(())
    });
}

#[test]
fn reminder_that_cannot_be_stored_is_refused() {
    lone_bell("refused").run_first(async |_, system| {
        let named = |len| Request::Set("n".repeat(len), LIMIT, Box::new(Request::Read));
        let local = system.spawn(Bell::default).await?;
        let bell = system.actor::<Bell>("a")?;
        // With its message and its overhead, this reminder has exactly 64 KiB.
        bell.call(named(65_505)).await?;
        for (actor, cause) in [(local, "use `send_after`"), (bell, "exceed 65536 bytes")] {
            let error = actor.call(named(0)).await.unwrap_err();
            assert_contains(&error, cause);
        }
        assert!(has_incident(&system, "budget for reminders").await);
        system.actor::<Bell>("b")?.call(named(0)).await?;
        Ok(())
    });
}

/// The way in which a release of [`Renewer`] behaves.
#[derive(Default, Clone, Copy, PartialEq)]
enum Behavior {
    #[default]
    Correct,
    /// Each call postpones the reminder beyond the end of the test.
    Postpones,
    FailsCalls,
    FailsReminders,
    PanicsInReminders,
}

/// Has a periodic reminder with the message `M`.
#[derive(Default, Serialize, Deserialize)]
struct Renewer<M>(std::marker::PhantomData<M>, #[serde(skip)] Behavior);

trait Data: Default + Serialize + serde::de::DeserializeOwned + Send + 'static {}
impl Data for u8 {}
impl Data for String {}

impl<M: Data> Actor for Renewer<M> {
    type Message = Option<M>;
    type Reply = ();

    async fn handle(&mut self, due: Option<M>, context: &mut ActorContext<Self>) -> ActorResult {
        let delay = match (self.1, due) {
            (Behavior::FailsCalls, None) | (Behavior::FailsReminders, Some(_)) => {
                return Err("declined".into());
            }
            (Behavior::PanicsInReminders, Some(_)) => panic!("declined"),
            (Behavior::Postpones, _) => LIMIT * 100,
            _ => TENTH * 6,
        };
        Ok(context.remind("renew", delay, Some(M::default()))?)
    }
}

impl<M: Data> ClusterActor for Renewer<M> {
    const NAME: &str = "renewers";
}

/// Upgrades to a release whose reminders have the message `New`.
fn upgrade<New: Data>(old: Behavior, new: Behavior) {
    fn release<M: Data>(behavior: Behavior) -> impl Fn(SystemBuilder) -> SystemBuilder {
        move |builder| {
            let renewers = ActorType::<Renewer<M>>::new().prepare(move |actor| actor.1 = behavior);
            builder.actors_with(renewers)
        }
    }
    let test = short("reminder_upgrade", 30)
        .seeds(0..1)
        .allow_site("panic at actor_reminders.rs");
    test.rolling_upgrade(release::<u8>(old), release::<New>(new))
        .run(async |world| {
            while world.time() < SECOND * 29 {
                let system = world.system(NodeId(1)).await;
                // The check of the upgrade must not depend on these results.
                if world.is_upgraded(NodeId(1)) {
                    drop(system.actor::<Renewer<New>>("a")?.call(None).await);
                } else {
                    drop(system.actor::<Renewer<u8>>("a")?.call(None).await);
                }
                world.sleep(SECOND).await;
            }
            Ok(())
        });
}

#[test]
fn upgrade_fails_if_only_its_reminders_or_only_its_calls_fail() {
    upgrade::<u8>(Behavior::Correct, Behavior::Correct);
    for (behavior, text) in [
        (Behavior::FailsCalls, "has served no actor"),
        (
            Behavior::FailsReminders,
            "in the reminder \"renew\": declined",
        ),
        (Behavior::PanicsInReminders, "a reminder panicked"),
    ] {
        let report = failure_of(|| upgrade::<u8>(Behavior::Correct, behavior));
        assert!(report.contains(text), "{report}");
    }
}

#[test]
fn upgrade_fails_for_an_unreadable_reminder_that_its_calls_replace() {
    let report = failure_of(|| upgrade::<String>(Behavior::Postpones, Behavior::Postpones));
    assert!(report.contains("its reminder \"renew\" is not"), "{report}");
}
