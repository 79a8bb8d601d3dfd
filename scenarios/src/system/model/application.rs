//! An application whose workers and actors follow a random script.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::{Actor, ActorContext, ActorRef, ActorResult, ClusterActor};
use steadfast::runtime::{Clock as _, Timestamp};
use steadfast::supervision::{
    AutoShutdown, ChildSpec, Restart, ShutdownPolicy, Strategy, SupervisorSpec,
};
use steadfast::{Context, System, SystemBuilder};
use steadfast_sim::SimRuntime;

use crate::common::model::{LONG, ms};
use crate::common::{Mutex, Rng};

pub(super) const SLOW: Duration = ms(700);
pub(super) const SHUTDOWN: Duration = ms(3_000);
/// The number of messages behind the handler of a [`Conduct::Stuck`] actor.
pub(super) const QUEUED: usize = 2;
const QUOTA: usize = 1 << 12;

/// The times since the beginning of the start at which the last worker fails, and at which the
/// [`Ending`] occurs. A restart that an outage delays fits between them.
pub(super) const FAILS_AT: Duration = ms(1_000);
pub(super) const ENDS_AT: Duration = ms(7_000);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Worker(usize),
    Spawned,
    Remote,
}

/// The behaviour of a part after a stop request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Conduct {
    Prompt,
    Slow,
    /// It calls the actors that should still be available.
    Calls,
    Fails,
    Panics,
    Hangs,
    /// An actor that is already in a handler that never returns.
    Stuck,
}

/// The cause of the stop, unless the application gives up before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Signal,
    /// The signal arrives while the last worker is starting.
    EarlySignal,
    FailedStart,
    Return,
    WorkerStops {
        traps_exits: bool,
    },
    ComponentsGiveUp,
}

#[derive(Debug, Clone)]
pub(super) struct Script {
    began: Timestamp,
    pub(super) stop_limit: Duration,
    /// The parts, in the order in which a stop reaches them.
    pub(super) parts: Vec<(Part, Conduct)>,
    pub(super) ending: Ending,
    /// The restart limit, if it is not the default.
    pub(super) intensity: Option<usize>,
    /// The number of consecutive failures of the last worker after the start.
    pub(super) failures: usize,
    /// Whether a write finds the store full before them.
    pub(super) has_outage: bool,
    panics: bool,
}

/// The current script, and the observations of its parts.
#[derive(Default)]
pub(super) struct Stage {
    script: Option<Script>,
    spawned: Option<ActorRef<Spawned>>,
    pub(super) stopped: Vec<Part>,
    /// The second of each start of the last worker.
    pub(super) starts: Vec<u64>,
}

fn stage() -> ActorResult<Arc<Mutex<Stage>>> {
    Ok(SimRuntime::current()
        .ok_or("not in a simulation")?
        .shared_state())
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Scripted<const IS_REMOTE: bool>;
type Spawned = Scripted<false>;
pub(super) type Remote = Scripted<true>;

impl<const IS_REMOTE: bool> Actor for Scripted<IS_REMOTE> {
    /// Whether the handler hangs.
    type Message = bool;
    type Reply = ();

    async fn handle(&mut self, hangs: bool, _: &mut ActorContext<Self>) -> ActorResult {
        if hangs { pending().await } else { Ok(()) }
    }

    async fn stop(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        let part = if IS_REMOTE {
            Part::Remote
        } else {
            Part::Spawned
        };
        finish(context, part).await
    }
}

impl ClusterActor for Remote {
    const NAME: &'static str = "remote";
}

/// Records the stop of a part, and performs its conduct.
async fn finish(context: &Context, part: Part) -> ActorResult {
    let stage = stage()?;
    stage.lock().stopped.push(part);
    let script = stage.lock().script.clone().ok_or("there is no script")?;
    match script.conduct(part) {
        None | Some(Conduct::Prompt | Conduct::Stuck) => {}
        Some(Conduct::Slow) => context.sleep(SLOW).await,
        Some(Conduct::Fails) => Err("injected failure")?,
        Some(Conduct::Panics) => panic!("injected panic"),
        Some(Conduct::Hangs) => pending().await,
        Some(Conduct::Calls) => {
            let spawned = stage.lock().spawned.clone();
            if let Some(spawned) = spawned.filter(|_| part != Part::Spawned) {
                spawned.call(false).await?;
            }
            if script.calls_remote(part) {
                context.system()?.actor::<Remote>("a")?.call(false).await?;
            }
        }
    }
    Ok(())
}

async fn prepare<const IS_REMOTE: bool>(
    actor: &ActorRef<Scripted<IS_REMOTE>>,
    conduct: Conduct,
) -> ActorResult {
    actor.call(false).await?;
    if conduct == Conduct::Stuck {
        for _ in 0..=QUEUED {
            actor.send(true).await?;
        }
    }
    Ok(())
}

impl Script {
    pub(super) fn generate(rng: &mut Rng, began: Timestamp) -> Self {
        use Conduct::{Calls, Fails, Hangs, Panics, Prompt, Slow, Stuck};
        let workers = (0..rng.between(0, 3) as usize).rev().map(Part::Worker);
        let mut parts = Vec::new();
        for part in [Part::Remote]
            .into_iter()
            .chain(workers)
            .chain([Part::Spawned])
        {
            let conduct = match (part, rng.chance(0.25)) {
                (_, false) => rng.one_of(&[Prompt, Slow, Calls]),
                (Part::Worker(_), true) => rng.one_of(&[Fails, Panics, Hangs]),
                (_, true) => rng.one_of(&[Fails, Panics, Hangs, Stuck, Stuck]),
            };
            if matches!(part, Part::Worker(_)) || rng.chance(0.7) {
                parts.push((part, conduct));
            }
        }
        let traps_exits = rng.chance(0.5);
        let ending = rng.one_of(&[
            Ending::Signal,
            Ending::Signal,
            Ending::EarlySignal,
            Ending::FailedStart,
            Ending::Return,
            Ending::WorkerStops { traps_exits },
            Ending::ComponentsGiveUp,
        ]);
        // The default supervisor outlives its children.
        let intensities = [Some(0), Some(5), None, None];
        let intensity = rng.one_of(&intensities[..if ending == Ending::Return { 2 } else { 4 }]);
        let limit = intensity.unwrap_or(3);
        let starts = !matches!(ending, Ending::EarlySignal | Ending::FailedStart);
        let failures = rng.one_of(&[0, limit, limit + 1]) * usize::from(starts);
        let stop_limit = ms(rng.one_of(&[1_000, 7_500]));
        Self {
            began,
            stop_limit,
            parts,
            ending,
            intensity,
            failures,
            has_outage: rng.chance(0.3),
            panics: rng.chance(0.5),
        }
    }

    pub(super) fn conduct(&self, part: Part) -> Option<Conduct> {
        self.parts
            .iter()
            .find(|entry| entry.0 == part)
            .map(|entry| entry.1)
    }

    /// Returns whether the part calls the cluster actor as it stops.
    pub(super) fn calls_remote(&self, part: Part) -> bool {
        let is_healthy = matches!(
            self.conduct(Part::Remote),
            Some(Conduct::Prompt | Conduct::Calls)
        );
        is_healthy && part != Part::Remote && self.conduct(part) == Some(Conduct::Calls)
    }

    /// Resets the stage, and returns the builder of the application.
    pub(super) fn builder(&self, stage: &Mutex<Stage>) -> SystemBuilder {
        *stage.lock() = Stage {
            script: Some(self.clone()),
            ..Stage::default()
        };
        let mut builder = System::builder()
            .store()
            .names("names")
            .configure(|config| {
                (config.stop_limit, config.quota_bytes) = (self.stop_limit, Some(QUOTA));
            });
        if self.conduct(Part::Remote).is_some() {
            builder = builder.actors::<Remote>();
        }
        let script = self.clone();
        let first = ChildSpec::worker("first", move |context| script.clone().first(context));
        builder = builder.child(first.acknowledged(LONG));
        for &(part, _) in self.parts.iter().rev() {
            let Part::Worker(index) = part else { continue };
            let worker = ChildSpec::worker(index.to_string(), move |context: Context| async move {
                context.exit_requested().await;
                finish(&context, part).await
            });
            let shutdown = ShutdownPolicy::Timeout(SHUTDOWN);
            builder = builder.child(worker.trap_exit(true).shutdown(shutdown));
        }
        let script = self.clone();
        let last = ChildSpec::worker("last", move |context| script.clone().last(context));
        let last = last.acknowledged(LONG).restart(Restart::Transient);
        let Some(intensity) = self.intensity else {
            return builder.child(last);
        };
        let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(intensity as u32, LONG);
        let spec = spec.auto_shutdown(AutoShutdown::AnySignificant);
        builder
            .child(last.significant(self.ending == Ending::Return))
            .supervisor(spec)
    }

    /// Starts the actors.
    async fn first(self, context: Context) -> ActorResult {
        let system = context.system()?;
        if let Some(conduct) = self.conduct(Part::Remote) {
            prepare(&system.actor::<Remote>("a")?, conduct).await?;
        }
        if let Some(conduct) = self.conduct(Part::Spawned) {
            let spawned = system.spawn(Spawned::default).await?;
            prepare(&spawned, conduct).await?;
            stage()?.lock().spawned = (conduct != Conduct::Stuck).then_some(spawned);
        }
        context.ready();
        pending().await
    }

    /// Performs the failures and the ending.
    async fn last(self, context: Context) -> ActorResult {
        let elapsed = || context.runtime().now().since(self.began);
        let until = |time: Duration| context.sleep(time.saturating_sub(elapsed()));
        let stage = stage()?;
        stage.lock().starts.push(elapsed().as_secs());
        let fails = stage.lock().starts.len() <= self.failures;
        if !matches!(self.ending, Ending::EarlySignal | Ending::FailedStart) {
            context.ready();
        }
        until(if fails { FAILS_AT } else { ENDS_AT }).await;
        let system = context.system()?;
        if fails && self.has_outage {
            system.store()?.put("large", vec![0; QUOTA]).await?;
        }
        if fails || self.ending == Ending::FailedStart {
            assert!(!self.panics, "injected panic");
            Err("injected failure")?;
        }
        if let Ending::WorkerStops { traps_exits } = self.ending {
            context.trap_exit(traps_exits);
            // Discarded: the model checks the result of the run, which includes this one.
            drop(system.stop().await);
        } else if self.ending != Ending::Return {
            pending::<()>().await;
        }
        Ok(())
    }
}
