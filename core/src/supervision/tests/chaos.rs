//! Invariants of random trees under random failures and calls.

use std::collections::BTreeMap;
use std::time::Duration;

use super::fixture::*;
use crate::event::{Event, SupervisionEvent};
use crate::process::{ExitReason, ProcessId};
use crate::runtime::{Entropy, EntropyStream};
use crate::supervision::error::CallError;
use crate::supervision::{
    Backoff, ChildSpec, ChildStatus, Restart, ShutdownPolicy, Strategy, SupervisorRef,
    SupervisorSpec,
};
use crate::testing::{assert_exits_reported_once, run};

const IDS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

fn strategy(random: &mut EntropyStream) -> Strategy {
    [
        Strategy::OneForOne,
        Strategy::OneForAll,
        Strategy::RestForOne,
        Strategy::DependentsForOne,
    ][random.below(4) as usize]
}

/// Returns a random subset of the children that start before index `index`.
fn dependencies(random: &mut EntropyStream, index: usize) -> Vec<&'static str> {
    let earlier = IDS[..index].iter().copied();
    earlier.filter(|_| random.chance(0.4)).collect()
}

fn restart(random: &mut EntropyStream) -> Restart {
    [Restart::Permanent, Restart::Permanent, Restart::Transient][random.below(3) as usize]
}

fn reason(random: &mut EntropyStream) -> ExitReason {
    match random.below(4) {
        0 => ExitReason::Normal,
        1 => ExitReason::SHUTDOWN,
        2 => ExitReason::Panic("chaos".into()),
        _ => crash(),
    }
}

fn start_outcome(random: &mut EntropyStream) -> Start {
    match random.below(8) {
        0 => Start::Fail,
        1 => Start::Panic,
        2 => Start::Hang,
        3 => Start::Ready(millis(random.below(20))),
        _ => Start::Ready(Duration::ZERO),
    }
}

fn tree(random: &mut EntropyStream, starts: &Starts, control: &ChildControl) -> SupervisorSpec<Rt> {
    let intensity = if random.chance(0.3) { 3 } else { 10_000 };
    let mut spec = SupervisorSpec::new(strategy(random)).intensity(intensity, seconds(1));
    if random.chance(0.3) {
        spec = spec.backoff(Backoff {
            base: millis(3),
            factor: 2.0,
            cap: millis(50),
            jitter: 0.5,
            reset_after: millis(100),
        });
    }
    for (index, id) in IDS.into_iter().enumerate() {
        let needs = dependencies(random, index);
        if random.chance(0.2) {
            let inner = SupervisorSpec::new(strategy(random))
                .intensity(2, seconds(1))
                .child(control.worker(id))
                .child(idle("bystander"));
            spec = spec.child(ChildSpec::supervisor(id, inner).depends_on(needs));
            continue;
        }
        let shutdown = match random.below(3) {
            0 => ShutdownPolicy::Brutal,
            1 => ShutdownPolicy::Infinite,
            _ => ShutdownPolicy::Timeout(millis(random.below(10))),
        };
        let child = starts
            .child(id, control)
            .acknowledged(millis(30))
            .restart(restart(random))
            .shutdown(shutdown);
        spec = spec.child(child.depends_on(needs));
    }
    spec
}

/// Makes one random call, which must return; the result is ignored.
async fn call(random: &mut EntropyStream, supervisor: &SupervisorRef<Rt>, stopped: &mut Vec<&str>) {
    let id = IDS[random.below(6) as usize];
    let error = CallError::TimedOut { limit: seconds(30) };
    match random.below(6) {
        0 => {
            let result = supervisor.terminate_child(id).await;
            if result.is_ok() {
                stopped.push(id);
            }
            assert_ne!(result, Err(error.into()));
        }
        1 => assert_ne!(supervisor.restart_child(id).await.err(), Some(error.into())),
        2 => assert_ne!(
            supervisor.start_child(idle(id)).await.err(),
            Some(error.into())
        ),
        3 => assert_ne!(supervisor.restart_group(id).await, Err(error.into())),
        4 => assert_ne!(supervisor.which_children().await, Err(error)),
        _ => assert_ne!(supervisor.count_children().await, Err(error)),
    }
}

#[test]
fn random_failures_and_calls_preserve_order_and_limits() {
    for seed in 0..400 {
        run(seed, |node| async move {
            let mut random = node.runtime().stream("chaos");
            let (control, starts) = (ChildControl::default(), Starts::default());
            let supervisor = start(&node, tree(&mut random, &starts, &control)).await;
            let mut stopped = Vec::new();
            for _ in 0..30 {
                let id = IDS[random.below(6) as usize];
                match random.below(4) {
                    0 => call(&mut random, &supervisor, &mut stopped).await,
                    1 => starts.plan(id, &[start_outcome(&mut random)]),
                    _ => control.exit(id, reason(&mut random)),
                }
                if random.chance(0.5) {
                    sleep(&node, millis(random.below(40))).await;
                }
            }
            // Let all planned failures happen and the tree settle.
            sleep(&node, seconds(30)).await;
            if node.is_alive(supervisor.id()) {
                let children = supervisor.which_children().await.unwrap();
                for child in children {
                    let stays_down =
                        child.restart != Restart::Permanent || stopped.contains(&&*child.id);
                    assert!(
                        child.status == ChildStatus::Running
                            || stays_down && child.status == ChildStatus::Stopped,
                        "seed {seed}: {child:?}"
                    );
                }
                supervisor.stop(seconds(100)).await.unwrap();
            }
            assert_eq!(node.process_count(), 0);
            node.runtime().assert_all_settled();
            let events = node.runtime().events();
            assert_exits_reported_once(&events);
            stops_go_in_reverse(seed, &events);
            restarts_stay_within_the_limit(seed, &events);
        });
    }
}

/// Checks that sequential stops run in reverse order, and that each child exits before the
/// next is signalled.
fn stops_go_in_reverse(seed: u64, events: &[Event]) {
    let mut order: BTreeMap<ProcessId, Vec<String>> = BTreeMap::new();
    let mut stopping: BTreeMap<ProcessId, ProcessId> = BTreeMap::new();
    let mut last: BTreeMap<ProcessId, usize> = BTreeMap::new();
    for event in events {
        let Event::Supervision(event) = event else {
            continue;
        };
        if let SupervisionEvent::ChildAdded {
            supervisor, child, ..
        } = event
        {
            let order = order.entry(*supervisor).or_default();
            order.push(child.to_string());
        }
        if let SupervisionEvent::ChildRemoved { supervisor, child } = event {
            let order = order.entry(*supervisor).or_default();
            order.retain(|id| child != id.as_str());
        }
        if let SupervisionEvent::SupervisorStopping { supervisor, .. } = event {
            last.insert(*supervisor, usize::MAX);
        }
        if let SupervisionEvent::ChildStopping {
            supervisor,
            child,
            process,
            ..
        } = event
            && let Some(last) = last.get_mut(supervisor)
        {
            let index = order[supervisor].iter().position(|id| child == id.as_str());
            let index = index.unwrap();
            assert!(index < *last, "seed {seed}: {child} stopped too late");
            *last = index;
            let busy = stopping.insert(*supervisor, *process);
            assert_eq!(busy, None, "seed {seed}: two at a time");
        }
        if let SupervisionEvent::ChildExited {
            supervisor,
            process,
            ..
        } = event
            && stopping.get(supervisor) == Some(process)
        {
            stopping.remove(supervisor);
        }
    }
}

/// Checks that no restart decision reports more restarts in the window than the intensity.
fn restarts_stay_within_the_limit(seed: u64, events: &[Event]) {
    let mut limits = BTreeMap::new();
    for event in events {
        let Event::Supervision(event) = event else {
            continue;
        };
        if let SupervisionEvent::SupervisorStarted {
            supervisor,
            intensity,
            ..
        } = event
        {
            limits.insert(*supervisor, *intensity);
        }
        if let SupervisionEvent::RestartScheduled {
            supervisor,
            in_window,
            ..
        } = event
        {
            assert!(*in_window <= limits[supervisor], "seed {seed}");
        }
        if let SupervisionEvent::IntensityExceeded {
            supervisor,
            in_window,
            ..
        } = event
        {
            assert_eq!(*in_window, limits[supervisor] + 1, "seed {seed}");
        }
    }
}
