//! Tests of the pure state machines, one input at a time.

use std::time::Duration;

use super::dynamic_machine::{Pool, PoolCall};
use super::static_machine::Group;
use super::table::ChildKey;
use super::{Effect, Input, Machine, Moment};
use crate::process::reply::reply;
use crate::process::{ExitReason, ProcessId, SpawnError, Start};
use crate::runtime::{Incarnation, NodeId, Timestamp};
use crate::supervision::policy::{
    Acknowledgement, ChildKind, ChildPolicy, DynamicSupervisorFlags, RestartLimit, SupervisorFlags,
};
use crate::types::Strategy;

/// No effects.
const NOTHING: [&str; 0] = [];

const REFUSED: SpawnError = SpawnError::TooManyProcesses { limit: 1 };

fn process(local: u64) -> ProcessId {
    ProcessId {
        node: NodeId(1),
        incarnation: Incarnation(1),
        local,
    }
}

/// A state machine and the current time.
struct Bench<M> {
    machine: M,
    now: Timestamp,
}

impl<M: Machine<()>> Bench<M> {
    fn new(machine: M) -> Self {
        let now = Timestamp::ZERO;
        Self { machine, now }
    }

    /// Feeds one input and returns the resulting effects, excluding emitted events.
    fn feed(&mut self, input: Input<M::Call>) -> Vec<String> {
        let mut fx = Vec::new();
        let moment = Moment {
            now: self.now,
            draw: &|_, _| 0.0,
        };
        self.machine.handle(input, &moment, &mut fx);
        fx.iter().filter_map(word).collect()
    }

    fn due(&self) -> Option<Duration> {
        let deadline = self.machine.deadline();
        deadline.map(|deadline| deadline.since(self.now))
    }
}

fn word(effect: &Effect<()>) -> Option<String> {
    match effect {
        Effect::Spawn(spawn) => Some(format!("spawn {}", spawn.name)),
        Effect::Stop(step) => {
            let verb = if step.kills { "kill" } else { "ask" };
            Some(format!("{verb} {}", step.process.local))
        }
        Effect::Notify { to, from, .. } => Some(format!("tell {} of {}", to.local, from.local)),
        Effect::Answer(_) => Some("answer".to_owned()),
        Effect::Ready => Some("ready".to_owned()),
        Effect::End(reason, _) => Some(format!("end {reason}")),
        Effect::Announce(_) | Effect::Settle(..) | Effect::GiveUp(_) => None,
    }
}

fn policy(id: &str, acknowledged: bool) -> ChildPolicy {
    let mut policy = ChildPolicy::new(id.into(), ChildKind::Worker);
    if acknowledged {
        policy.acknowledgement = Acknowledgement::Within(Some(Duration::from_secs(9)));
    }
    policy
}

fn limit(intensity: u32) -> RestartLimit {
    RestartLimit {
        intensity,
        period: Duration::from_secs(5),
    }
}

fn group(intensity: u32, children: &[(&str, bool)]) -> Bench<Group<()>> {
    let flags = SupervisorFlags {
        limit: limit(intensity),
        ..SupervisorFlags::new(Strategy::OneForOne)
    };
    let children = children.iter();
    let children = children.map(|(id, acknowledged)| (policy(id, *acknowledged), ()));
    Bench::new(Group::new(process(1), flags, children.collect()))
}

/// A pool with children that run as processes 10, 11, and so on.
fn pool(intensity: u32, children: u64) -> Bench<Pool<()>> {
    let flags = DynamicSupervisorFlags {
        limit: limit(intensity),
        ..DynamicSupervisorFlags::default()
    };
    let mut bench = Bench::new(Pool::new(process(1), flags));
    for child in 0..children {
        let (sender, _receiver) = reply();
        let policy = Box::new(policy("w", false));
        let asked = bench.feed(Input::Call(PoolCall::Start(policy, (), sender)));
        assert_eq!(asked, [format!("spawn w#{}", child + 1)]);
        let spawned = Ok(process(10 + child));
        bench.feed(Input::Spawned(ChildKey(child), spawned));
    }
    bench
}

#[test]
fn failed_spawn_is_retried_on_the_next_tick() {
    let mut group = group(9, &[("a", false)]);
    assert_eq!(group.feed(Input::Begin), ["spawn a"]);
    let key = ChildKey(0);
    assert_eq!(group.feed(Input::Spawned(key, Ok(process(2)))), ["ready"]);
    let ended = Input::Ended(process(2), ExitReason::Killed);
    assert_eq!(group.feed(ended), ["spawn a"]);
    assert_eq!(group.feed(Input::Spawned(key, Err(REFUSED))), NOTHING);
    assert_eq!(group.due(), Some(Duration::ZERO));
    assert_eq!(group.feed(Input::Tick), ["spawn a"]);

    let mut pool = pool(9, 1);
    let ended = Input::Ended(process(10), ExitReason::Killed);
    assert_eq!(pool.feed(ended), ["spawn w#1"]);
    assert_eq!(pool.feed(Input::Spawned(key, Err(REFUSED))), NOTHING);
    assert_eq!(pool.due(), Some(Duration::ZERO));
    assert_eq!(pool.feed(Input::Tick), ["spawn w#1"]);
}

#[test]
fn due_restart_does_not_wake_a_busy_supervisor() {
    let mut group = group(9, &[("a", false), ("b", true)]);
    assert_eq!(group.feed(Input::Begin), ["spawn a"]);
    let (a, b) = (ChildKey(0), ChildKey(1));
    let spawned = Input::Spawned(a, Ok(process(2)));
    assert_eq!(group.feed(spawned), ["spawn b"]);
    assert_eq!(group.feed(Input::Spawned(b, Ok(process(3)))), NOTHING);
    let ready = Input::Answered(process(3), Start::Ready(None));
    assert_eq!(group.feed(ready), ["ready"]);
    // The spawn of a is rejected, and its retry is due when b has to be restarted.
    group.feed(Input::Ended(process(2), ExitReason::Killed));
    group.feed(Input::Spawned(a, Err(REFUSED)));
    let ended = Input::Ended(process(3), ExitReason::Killed);
    assert_eq!(group.feed(ended), ["spawn b"]);
    group.feed(Input::Spawned(b, Ok(process(4))));
    assert_eq!(group.due(), Some(Duration::from_secs(9)));
    assert_eq!(group.feed(Input::Tick), NOTHING);
    group.feed(Input::Answered(process(4), Start::Ready(None)));
    assert_eq!(group.due(), Some(Duration::ZERO));
    assert_eq!(group.feed(Input::Tick), ["spawn a"]);
}

#[test]
fn child_spawned_after_the_pool_exceeds_its_limit_is_stopped() {
    let mut pool = pool(4, 2);
    let (first, second) = (ChildKey(0), ChildKey(1));
    for (key, process) in [(first, process(10)), (second, process(11))] {
        pool.feed(Input::Ended(process, ExitReason::Killed));
        pool.feed(Input::Spawned(key, Err(REFUSED)));
    }
    // Four restarts are used; the next rejection exceeds the limit.
    assert_eq!(pool.feed(Input::Tick), ["spawn w#1", "spawn w#2"]);
    assert_eq!(pool.feed(Input::Spawned(first, Err(REFUSED))), NOTHING);
    let spawned = Input::Spawned(second, Ok(process(30)));
    assert_eq!(pool.feed(spawned), ["ask 30"]);
    let ended = Input::Ended(process(30), ExitReason::SHUTDOWN);
    assert_eq!(pool.feed(ended), ["end shutdown"]);
}
