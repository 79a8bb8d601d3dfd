//! Random programs for the handlers and hooks of an actor, with sizes around the library's limits.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::{Actor, ActorContext, ActorResult};
use steadfast::runtime::NodeId;

use super::programs::Shape;
use crate::common::Rng;

/// The size limit of an actor's state, according to `docs/actors.md`.
const STATE_LEN_MAX: u64 = 128 << 10;

/// The size of a healthy actor's state at most. The library warns from 80% of the limit.
pub(super) const HEALTHY_LEN_MAX: u64 = STATE_LEN_MAX * 3 / 4;

/// The time that a step takes at most, unless its script is slow.
const QUICK: Duration = Duration::from_millis(50);

/// The share of a limit that a healthy actor uses at most. The rest covers its calls.
const HEALTHY_SHARE: f64 = 0.7;

/// A step of a handler or hook.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum Step {
    /// Changes the state without a checkpoint.
    Tip,
    /// Changes the state with a checkpoint.
    Deposit,
    Work(Duration),
    /// Calls a spawned actor of its node.
    CallLocal,
    /// Calls a cluster actor that no other uses.
    CallPeer,
    /// Starts a child process.
    Spawn(Shape),
    /// Sends itself this number of messages in turn, each of which takes this time.
    Repeat(u32, Duration),
    SetTimer(Duration),
    /// Pads the state to this size.
    Grow(u64),
    Passivate,
    Fail,
    FailOn(NodeId),
}

/// The place of some steps, which decides the kinds that make sense.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Start,
    Handler,
    Stop,
}

/// The circumstances of a script.
#[derive(Clone, Copy)]
pub(super) struct Bounds {
    pub(super) stop_limit: Duration,
    pub(super) is_local: bool,
    pub(super) has_database: bool,
    pub(super) may_grow: bool,
    /// Whether it may take long, fail or exceed a limit.
    pub(super) is_wild: bool,
}

/// The behaviour of one actor.
#[derive(Debug, Clone, Default)]
pub(super) struct Script {
    pub(super) start: Vec<Step>,
    pub(super) messages: Vec<Vec<Step>>,
    pub(super) stop: Vec<Step>,
    /// The number of saves that the database has yet to reject, and the time that each takes.
    pub(super) rejections: u32,
    pub(super) rejection_delay: Duration,
    /// Whether it fails or exceeds a limit, so that it may lose work.
    pub(super) misbehaves: bool,
    /// Whether it had slow steps before it was calmed.
    pub(super) was_slow: bool,
}

impl Script {
    pub(super) fn draw(rng: &mut Rng, bounds: Bounds) -> Self {
        let is_slow = bounds.is_wild && rng.chance(0.3);
        let may_fail = bounds.is_wild && rng.chance(0.3);
        let count = rng.between(1, 4);
        let mut steps = |place| {
            let count = rng.between(0, 3);
            let steps = (0..count).map(|_| draw_step(rng, place, bounds, (is_slow, may_fail)));
            steps.collect()
        };
        let mut script = Self {
            start: steps(Place::Start),
            messages: (0..count).map(|_| steps(Place::Handler)).collect(),
            stop: steps(Place::Stop),
            ..Self::default()
        };
        if may_fail && bounds.has_database && !bounds.is_local && rng.chance(0.5) {
            // A checkpoint is retried about 50 times.
            script.rejections = rng.between(25, 100) as u32;
            script.rejection_delay = Duration::from_millis(rng.one_of(&[0, 0, 500, 2_000]));
            script.messages[0].push(Step::Deposit);
        }
        script.misbehaves = script.rejections > 0 || !script.is_healthy(bounds);
        script
    }

    /// Returns a healthy script whose messages together take from half to twice the stop limit.
    pub(super) fn backlog(rng: &mut Rng, bounds: Bounds) -> Self {
        // They fit into the smallest mailbox, so all of them are accepted at once.
        const MESSAGES: u32 = 4;
        let pace = time_near(rng, bounds.stop_limit, true) / MESSAGES;
        Self {
            messages: vec![vec![Step::Tip, Step::Work(pace)]; MESSAGES as usize],
            ..Self::default()
        }
    }

    /// Returns a healthy script that calls an inactive cluster actor once a stop is under way.
    pub(super) fn calls_later(rng: &mut Rng, bounds: Bounds) -> Self {
        let time = rng.time(bounds.stop_limit / 10, bounds.stop_limit / 2);
        Self {
            messages: vec![
                vec![Step::Work(time)],
                vec![Step::CallPeer],
                vec![Step::Tip],
            ],
            ..Self::default()
        }
    }

    /// Ends its hooks and the rejections. Its actor may still have messages of it.
    pub(super) fn calm(&mut self) {
        *self = Self {
            misbehaves: self.misbehaves,
            was_slow: self.may_take_long(),
            ..Self::default()
        };
    }

    /// Returns whether its actor may delay a handover by more than a few quick steps.
    pub(super) fn may_take_long(&self) -> bool {
        let handlers = self.messages.iter().chain([&self.start, &self.stop]);
        let is_slow = |step: &Step| match *step {
            Step::Work(time) | Step::SetTimer(time) => time > QUICK,
            Step::Repeat(count, pace) => pace * count > QUICK,
            // The peer may have to start, or to move itself.
            Step::CallPeer | Step::Grow(_) => true,
            Step::Tip
            | Step::Deposit
            | Step::CallLocal
            | Step::Spawn(_)
            | Step::Passivate
            | Step::Fail
            | Step::FailOn(_) => false,
        };
        self.misbehaves || self.was_slow || handlers.flatten().any(is_slow)
    }

    /// Returns whether it keeps to the limits in `docs/stopping.md` and `docs/actors.md`.
    fn is_healthy(&self, bounds: Bounds) -> bool {
        let handlers = || self.messages.iter().chain([&self.start, &self.stop]);
        let mut longest = Duration::ZERO;
        let mut total = Duration::ZERO;
        let mut to_itself = Duration::ZERO;
        for handler in handlers() {
            let mut time = Duration::ZERO;
            for step in handler {
                match *step {
                    Step::Work(duration) => time += duration,
                    Step::Repeat(count, pace) => to_itself += pace * count,
                    Step::Spawn(shape) if !shape.is_harmless() => return false,
                    Step::Grow(len) if len > HEALTHY_LEN_MAX => return false,
                    Step::Fail | Step::FailOn(_) => return false,
                    Step::Tip
                    | Step::Deposit
                    | Step::CallLocal
                    | Step::CallPeer
                    | Step::Spawn(_)
                    | Step::SetTimer(_)
                    | Step::Grow(_)
                    | Step::Passivate => {}
                }
            }
            longest = longest.max(time);
            total += time;
        }
        let needed = if bounds.is_local {
            total + to_itself
        } else {
            longest.max(to_itself)
        };
        needed <= bounds.stop_limit.mul_f64(HEALTHY_SHARE)
    }
}

/// Returns a time just within a limit, or between half and twice of it.
fn time_near(rng: &mut Rng, limit: Duration, may_exceed: bool) -> Duration {
    let factor = if may_exceed { 2.0 } else { HEALTHY_SHARE };
    rng.time(limit / 2, limit.mul_f64(factor))
}

fn draw_step(
    rng: &mut Rng,
    place: Place,
    bounds: Bounds,
    (is_slow, may_fail): (bool, bool),
) -> Step {
    loop {
        let time = if is_slow && rng.chance(0.5) {
            time_near(rng, bounds.stop_limit, may_fail)
        } else {
            rng.one_of(&[QUICK / 50, QUICK / 5, QUICK])
        };
        let is_stored = !bounds.is_local && place != Place::Start;
        return match rng.between(0, 13) {
            0 | 1 if place != Place::Start => Step::Tip,
            2 if place == Place::Handler => Step::Deposit,
            3..=5 => Step::Work(time),
            6 => Step::CallLocal,
            7 => Step::CallPeer,
            8 if place != Place::Stop => Step::Repeat(20, time / 20),
            9 if place != Place::Stop => Step::SetTimer(time / 4),
            10 if is_stored && bounds.may_grow && is_slow => {
                let len_max = if may_fail {
                    STATE_LEN_MAX * 2
                } else {
                    HEALTHY_LEN_MAX
                };
                Step::Grow(rng.between(STATE_LEN_MAX / 2, len_max))
            }
            11 if is_stored && place == Place::Handler => Step::Passivate,
            12 if may_fail && rng.chance(0.3) => Step::Fail,
            12 | 13 if may_fail => Step::Spawn(Shape::draw(rng)),
            _ => continue,
        };
    }
}

/// Returns text of this length that hardly compresses.
pub(super) fn padding(len: u64) -> Arc<str> {
    let mut state = len;
    let characters = (0..len).map(|_| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        char::from((state >> 57) as u8)
    });
    String::from_iter(characters).into()
}

/// The spawned actor that each node has.
pub(super) struct Clerk;

impl Actor for Clerk {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult {
        Ok(())
    }
}
