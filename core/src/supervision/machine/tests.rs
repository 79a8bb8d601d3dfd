//! Tests of the pure state machines, one input at a time.

use std::time::Duration;

use super::dynamic_machine::{ChildSelector, DynamicCall, DynamicMachine};
use super::static_machine::StaticMachine;
use super::table::ChildKey;
use super::{CAPACITY, Effect, Env, Input, Machine};
use crate::process::reply::reply;
use crate::process::{ExitReason, SpawnError, Start};
use crate::runtime::Timestamp;
use crate::supervision::policy::{
    Acknowledgement, ChildKind, ChildPolicy, DynamicSupervisorFlags, RestartLimit, SupervisorFlags,
};
use crate::testing::process;
use crate::types::Strategy;

/// No effects.
const NOTHING: [&str; 0] = [];

const SPAWN_ERROR: SpawnError = SpawnError::TooManyProcesses { limit: 1 };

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
        let env = Env {
            capacity: &|| CAPACITY,
            now: self.now,
            random: &|_, _| 0.0,
            has_outage: &|| false,
        };
        self.machine.handle(input, &env, &mut fx);
        fx.iter().filter_map(describe).collect()
    }

    fn due(&self) -> Option<Duration> {
        let deadline = self.machine.deadline();
        deadline.map(|deadline| deadline.since(self.now))
    }
}

fn describe(effect: &Effect<()>) -> Option<String> {
    match effect {
        Effect::Spawn(spawn) => Some(format!("spawn {}", spawn.name)),
        Effect::Stop(step) => {
            let verb = if step.kills { "kill" } else { "signal" };
            Some(format!("{verb} {}", step.process.local))
        }
        Effect::Notify { to, from, .. } => Some(format!("notify {} of {}", to.local, from.local)),
        Effect::Respond(_) => Some("respond".to_owned()),
        Effect::ReportOverload => Some("report overload".to_owned()),
        Effect::Ready => Some("ready".to_owned()),
        Effect::StartFailed(error) => Some(error.to_string()),
        Effect::Exit(reason, _) => Some(format!("exit {reason}")),
        Effect::Emit(_) | Effect::Settle(..) | Effect::RecordLimitExceeded(_) => None,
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
    let period = Duration::from_secs(5);
    RestartLimit { intensity, period }
}

fn static_machine(intensity: u32, children: &[(&str, bool)]) -> Bench<StaticMachine<()>> {
    let flags = SupervisorFlags {
        limit: limit(intensity),
        ..SupervisorFlags::new(Strategy::OneForOne)
    };
    let children = children.iter();
    let children = children.map(|(id, acknowledged)| (policy(id, *acknowledged), ()));
    Bench::new(StaticMachine::new(process(1), flags, children.collect()))
}

/// A dynamic supervisor with children that run as processes 10, 11, and so on.
fn dynamic_machine(intensity: u32, children: u64) -> Bench<DynamicMachine<()>> {
    let flags = DynamicSupervisorFlags {
        limit: limit(intensity),
        ..DynamicSupervisorFlags::default()
    };
    let mut bench = Bench::new(DynamicMachine::new(process(1), flags));
    for child in 0..children {
        let (sender, _receiver) = reply();
        let policy = Box::new(policy("w", false));
        let effects = bench.feed(Input::Call(DynamicCall::Start(policy, (), sender)));
        assert_eq!(effects, [format!("spawn w#{}", child + 1)]);
        let spawned = Ok(process(10 + child));
        bench.feed(Input::Spawned(ChildKey(child), spawned));
    }
    bench
}

#[test]
fn failed_spawn_is_retried_on_the_next_tick() {
    let mut machine = static_machine(9, &[("a", false)]);
    assert_eq!(machine.feed(Input::Begin), ["spawn a"]);
    let key = ChildKey(0);
    assert_eq!(machine.feed(Input::Spawned(key, Ok(process(2)))), ["ready"]);
    let exited = Input::Exited(process(2), ExitReason::Killed);
    assert_eq!(machine.feed(exited), ["spawn a"]);
    assert_eq!(machine.feed(Input::Spawned(key, Err(SPAWN_ERROR))), NOTHING);
    assert_eq!(machine.due(), Some(Duration::ZERO));
    assert_eq!(machine.feed(Input::Tick), ["spawn a"]);

    let mut dynamic = dynamic_machine(9, 1);
    let exited = Input::Exited(process(10), ExitReason::Killed);
    assert_eq!(dynamic.feed(exited), ["spawn w#1"]);
    assert_eq!(dynamic.feed(Input::Spawned(key, Err(SPAWN_ERROR))), NOTHING);
    assert_eq!(dynamic.due(), Some(Duration::ZERO));
    assert_eq!(dynamic.feed(Input::Tick), ["spawn w#1"]);
}

#[test]
fn due_restart_does_not_wake_a_busy_supervisor() {
    let mut machine = static_machine(9, &[("a", false), ("b", true)]);
    assert_eq!(machine.feed(Input::Begin), ["spawn a"]);
    let [a, b] = [0, 1].map(ChildKey);
    let spawned = Input::Spawned(a, Ok(process(2)));
    assert_eq!(machine.feed(spawned), ["spawn b"]);
    assert_eq!(machine.feed(Input::Spawned(b, Ok(process(3)))), NOTHING);
    let ready = Input::Acknowledged(process(3), Start::Ready(None));
    assert_eq!(machine.feed(ready), ["ready"]);
    // The spawn of a is rejected, and its retry is due when b has to be restarted.
    machine.feed(Input::Exited(process(2), ExitReason::Killed));
    machine.feed(Input::Spawned(a, Err(SPAWN_ERROR)));
    let exited = Input::Exited(process(3), ExitReason::Killed);
    assert_eq!(machine.feed(exited), ["spawn b"]);
    machine.feed(Input::Spawned(b, Ok(process(4))));
    assert_eq!(machine.due(), Some(Duration::from_secs(9)));
    assert_eq!(machine.feed(Input::Tick), NOTHING);
    machine.feed(Input::Acknowledged(process(4), Start::Ready(None)));
    assert_eq!(machine.due(), Some(Duration::ZERO));
    assert_eq!(machine.feed(Input::Tick), ["spawn a"]);
}

#[test]
fn child_spawned_after_the_pool_exceeds_its_limit_is_stopped() {
    let mut dynamic = dynamic_machine(4, 2);
    let [first, second] = [0, 1].map(ChildKey);
    for (key, process) in [(first, process(10)), (second, process(11))] {
        dynamic.feed(Input::Exited(process, ExitReason::Killed));
        dynamic.feed(Input::Spawned(key, Err(SPAWN_ERROR)));
    }
    // Four restarts are used; the next rejection exceeds the limit.
    assert_eq!(dynamic.feed(Input::Tick), ["spawn w#1", "spawn w#2"]);
    let rejected = Input::Spawned(first, Err(SPAWN_ERROR));
    assert_eq!(dynamic.feed(rejected), NOTHING);
    let spawned = Input::Spawned(second, Ok(process(30)));
    assert_eq!(dynamic.feed(spawned), ["signal 30"]);
    let exited = Input::Exited(process(30), ExitReason::SHUTDOWN);
    assert_eq!(dynamic.feed(exited), ["exit shutdown"]);
}

#[test]
fn callers_that_wait_for_one_child_do_not_prevent_the_termination_of_another() {
    let mut dynamic = dynamic_machine(9, 2);
    let mut terminate = |child| {
        dynamic.feed(Input::Call(DynamicCall::Terminate {
            child: ChildSelector::Process(process(child)),
            caller: None,
            reply: reply().0,
        }))
    };
    assert_eq!(terminate(10), ["signal 10"]);
    assert!((0..CAPACITY).all(|_| terminate(10).is_empty()));
    assert_eq!(terminate(10), ["report overload", "respond"]);
    assert_eq!(terminate(11), ["signal 11"]);
}
