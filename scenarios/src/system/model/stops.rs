//! The order, duration and result of the stop of a random application, as `docs/stopping.md` defines
//! them.

use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, join, select};
use steadfast::__private::system::{run_on, stop_within};
use steadfast::process::{Context, Node};
use steadfast::runtime::{BoxFuture, Clock as _, NodeId};
use steadfast::{System, SystemBuilder, SystemError};
use steadfast_sim::World;

use super::application::{
    Conduct, ENDS_AT, Ending, FAILS_AT, Part, QUEUED, Remote, SHUTDOWN, SLOW, Script, Stage,
};
use super::{Outcome, expect_duration, expect_no_process, stop_idle, system_of};
use crate::common::model::{Checked, Host, expect_eq, ms};
use crate::common::{Mutex, Rng};

/// The time beyond `stop_limit` after which an actor is killed.
const GRACE: Duration = ms(1_000);
/// The first second of a handover, after which its limit begins.
const CLOSING: Duration = ms(1_000);
/// The time that senders have to reach a cluster actor that its stopping node has started again.
const DELIVERY: Duration = ms(100);
const OUTAGE_DELAY: Duration = ms(5_000);
const COMPONENT_RESTARTS: usize = 10;

/// The model of a stop.
#[derive(Default)]
struct Stop {
    order: Vec<Part>,
    duration: Duration,
    children: usize,
    messages: usize,
    is_unclean: bool,
}

impl Stop {
    fn actor(&mut self, script: &Script, part: Part) {
        let Some(conduct) = script.conduct(part) else {
            return;
        };
        if conduct == Conduct::Stuck {
            self.messages += QUEUED;
            self.children += usize::from(part == Part::Remote);
        } else {
            self.order.push(part);
        }
        let closing = CLOSING * u32::from(part == Part::Remote);
        let duration = self.perform(conduct, closing + script.stop_limit + GRACE);
        self.duration += duration;
        self.hand_over_again(script, &[part]);
    }

    /// Stops the workers. `limit` is the time after which their tree is killed.
    fn workers(&mut self, script: &Script, limit: Duration) {
        let mut duration = Duration::ZERO;
        for &(part, conduct) in &script.parts {
            if matches!(part, Part::Worker(_)) && duration < limit {
                self.order.push(part);
                duration += self.perform(conduct, SHUTDOWN);
            }
        }
        self.is_unclean |= duration > limit;
        self.duration += duration.min(limit);
    }

    fn hand_over_again(&mut self, script: &Script, callers: &[Part]) {
        if callers.iter().any(|part| script.calls_remote(*part)) {
            self.order.push(Part::Remote);
            self.duration += DELIVERY;
            // Its `stop` hook cannot call an actor that has stopped.
            self.is_unclean |=
                callers == [Part::Spawned] && script.conduct(Part::Remote) == Some(Conduct::Calls);
        }
    }

    /// Returns the time that a part takes, if it is killed after `timeout`.
    fn perform(&mut self, conduct: Conduct, timeout: Duration) -> Duration {
        self.is_unclean |= !matches!(conduct, Conduct::Prompt | Conduct::Slow | Conduct::Calls);
        match conduct {
            Conduct::Slow => SLOW,
            Conduct::Hangs | Conduct::Stuck => timeout,
            Conduct::Prompt | Conduct::Calls | Conduct::Fails | Conduct::Panics => Duration::ZERO,
        }
    }

    /// If `has_exited`, the application's tree has stopped before the node begins to.
    fn of(script: &Script, has_exited: bool) -> Self {
        let mut stop = Self::default();
        if has_exited {
            stop.workers(script, Duration::MAX);
            stop.is_unclean = false;
        }
        stop.actor(script, Part::Remote);
        if !has_exited {
            stop.workers(script, script.stop_limit);
            stop.hand_over_again(script, &stop.order.clone());
        }
        stop.actor(script, Part::Spawned);
        stop
    }

    /// Returns the result of the run that ends with this stop.
    const fn outcome(&self, ending: Ending, gives_up: bool) -> Outcome {
        match ending {
            Ending::FailedStart => Outcome::Start("application"),
            _ if gives_up => Outcome::GaveUp("app"),
            Ending::ComponentsGiveUp => Outcome::GaveUp("system"),
            Ending::Signal | Ending::EarlySignal | Ending::Return | Ending::WorkerStops { .. } => {
                self.losses()
            }
        }
    }

    const fn losses(&self) -> Outcome {
        let (children, messages) = (self.children, self.messages);
        if children + messages > 0 {
            Outcome::StateLost { children, messages }
        } else if self.is_unclean {
            Outcome::UncleanStop
        } else {
            Outcome::Ok
        }
    }
}

/// Returns the time from the expected beginning of the stop to the signal, if there is one.
const fn signal_delay(ending: Ending, gives_up: bool, is_overtaken: bool) -> Option<Duration> {
    match ending {
        _ if is_overtaken => Some(ms(300)),
        // A fault can cause an outage, during which the supervisor does not give up. Without one, a
        // stop that needs this signal has the wrong result.
        _ if gives_up => Some(ms(60_000)),
        Ending::Signal | Ending::EarlySignal => Some(Duration::ZERO),
        Ending::FailedStart
        | Ending::Return
        | Ending::WorkerStops { .. }
        | Ending::ComponentsGiveUp => None,
    }
}

/// Emulates `run` with `start_on`, `ended` and two concurrent stops. If `is_unattended`, no method
/// of the system is awaited until the application has exited.
async fn start_and_stop(
    builder: SystemBuilder,
    node: &Node,
    signal: BoxFuture<'_, Duration>,
    is_unattended: bool,
) -> Checked<Outcome> {
    let system = match builder.start_on(node).await {
        Ok(system) => system,
        failed => return Ok(Outcome::of(&failed)),
    };
    if is_unattended {
        // Discarded: `ended` reports the reason.
        drop(system.supervisor()?.ended().await);
    }
    let ended = match select(signal, pin!(system.ended())).await {
        Either::Left(_) => Ok(()),
        Either::Right((ended, _)) => ended,
    };
    let limit = system.config().stop_limit;
    let (stopped, (_, losses)) = join(system.stop(), stop_within(&system, limit)).await;
    let is_clean = stopped.is_ok();
    expect_eq!("concurrent stops have one result", is_clean, losses.is_ok())?;
    expect_eq!(
        "a repeated stop has the same result",
        system.stop().await.is_ok(),
        is_clean
    )?;
    expect_eq!(
        "a stopped system is not ready",
        system.ready().await.ok,
        false
    )?;
    let late = system.spawn(Remote::default).await;
    expect_eq!(
        "a stopped system spawns nothing",
        Outcome::of(&late),
        Outcome::Start("actor")
    )?;
    // The stop has more to report about a tree that it has killed.
    if matches!(ended, Err(SystemError::UncleanStop)) {
        return Ok(Outcome::of(&losses));
    }
    Ok(Outcome::of(&ended.and(losses)))
}

/// Kills the registry once more than the components' supervisor tolerates.
async fn exhaust_components(system: &System) -> Checked {
    for _ in 0..=COMPONENT_RESTARTS {
        let trees = system.status().await.trees;
        let components = trees.iter().filter(|tree| &*tree.name == "system");
        let mut components = components.flat_map(|tree| &tree.children);
        let registry = components.find(|child| &*child.name == "names");
        let registry = registry.and_then(|child| child.process);
        system
            .node()
            .kill(registry.ok_or("the registry was not restarted")?);
        system.sleep(ms(50)).await;
    }
    Ok(())
}

/// Returns the second of each start of the last worker.
fn starts(script: &Script, exceeds_limit: bool, is_delayed: bool) -> Vec<u64> {
    let mut starts = vec![0];
    starts.resize(
        script.failures + usize::from(!exceeds_limit),
        FAILS_AT.as_secs(),
    );
    starts.extend(is_delayed.then_some((FAILS_AT + OUTAGE_DELAY).as_secs()));
    starts
}

pub(super) async fn run(world: &World, client: &Context, rng: &mut Rng) -> Checked {
    let host = Host::new(world, NodeId(1))?;
    let node = &host.node;
    let began = world.time();
    let script = Script::generate(rng, node.runtime().now());
    let ending = script.ending;
    let uses_run = ending == Ending::EarlySignal || rng.chance(0.6);
    world.note(format!("{script:?}, uses_run: {uses_run}"));
    let stage = world.shared_state::<Mutex<Stage>>();
    let builder = script.builder(&stage);
    if ending == Ending::EarlySignal && rng.chance(0.3) {
        let started = world.within(FAILS_AT, builder.start_on(node)).await;
        expect_eq!("a start waits for its workers", started.is_none(), true)?;
        world.sleep(ENDS_AT).await;
        return expect_no_process(node);
    }

    let exceeds_limit = script.failures > script.intensity.unwrap_or(3);
    let is_delayed = exceeds_limit && script.has_outage && script.intensity.is_none();
    let gives_up = exceeds_limit && !is_delayed;
    let stop = Stop::of(&script, gives_up || ending == Ending::Return);
    let expected = stop.outcome(ending, gives_up);

    let ends_at = began + if gives_up { FAILS_AT } else { ENDS_AT };
    // A signal during a stop that an error has caused must not hide that error.
    let is_overtaken = uses_run && (gives_up || ending == Ending::FailedStart) && rng.chance(0.3);
    let signal = Box::pin(async {
        match signal_delay(ending, gives_up, is_overtaken) {
            Some(delay) => world.sleep_until(ends_at + delay).await,
            None => pending().await,
        }
        script.stop_limit
    });
    let main = async {
        if uses_run {
            Ok(Outcome::of(&run_on(builder, node, signal, &|_| {}).await.1))
        } else {
            let is_unattended = matches!(ending, Ending::WorkerStops { .. });
            start_and_stop(builder, node, signal, is_unattended).await
        }
    };
    let kills_components = expected == Outcome::GaveUp("system");
    let faults = async {
        if kills_components {
            world.sleep_until(ends_at).await;
            exhaust_components(&system_of(client, node).await??).await?;
        }
        Checked::Ok(())
    };
    let (outcome, faults) = join(Box::pin(main), faults).await;
    faults?;
    expect_eq!("the result of a run", outcome?, expected)?;
    expect_no_process(node)?;
    let stage = std::mem::take(&mut *stage.lock());
    expect_eq!(
        "the restarts of a worker",
        stage.starts,
        starts(&script, exceeds_limit, is_delayed)
    )?;
    // Otherwise two trees stop concurrently.
    if !kills_components && !is_overtaken {
        expect_eq!("the order of a stop", stage.stopped, stop.order)?;
        let took = world.time().saturating_sub(ends_at);
        expect_duration("the duration of a stop", took, stop.duration, ms(10))?;
    }
    if ending == Ending::FailedStart && !uses_run {
        // A failed start leaves the node usable.
        stop_idle(System::builder().store().start_on(node).await?).await?;
    }
    Ok(())
}
