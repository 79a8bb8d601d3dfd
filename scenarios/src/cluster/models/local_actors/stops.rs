//! The stop of a local actor with a backlog, whose handlers and hooks fail or hang.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use steadfast::__private::system::stop_within;
use steadfast::actor::{self, ActorError, ActorRef, Resumed};
use steadfast::cluster::Rejection;
use steadfast::process::Node;
use steadfast::{System, SystemError};
use steadfast_sim::World;

use super::super::puppet::{Entry, HANG, Puppet, Stage, State, Step};
use crate::common::model::{
    Checked, LONG, Polled, expect_emitted, expect_eq, expect_matches, expect_within, ms,
};
use crate::common::{Mutex, Rng};

/// A limit that exceeds all backoffs of an operation.
const STOP_LIMIT: Duration = ms(28_000);
/// The time between the end of that limit and the kill.
const GRACE: Duration = ms(1_000);
const FAILED_STARTS_MAX: usize = 5;
/// The duration of the first handler, during which the others are queued.
const BUSY_MS: u64 = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Request {
    /// `stop` of a spawned actor's address.
    Address,
    /// The stop of a spawned actor's system.
    System,
    /// The stop of the system in whose tree the actor is.
    Tree,
}

#[derive(Debug, Clone, Copy)]
struct Message {
    step: Step,
    is_call: bool,
}

#[derive(Debug)]
struct Case {
    request: Request,
    messages: Vec<Message>,
    /// Whether each of the next starts fails.
    starts: VecDeque<bool>,
    /// Whether the first of them is that of the first instance, and precedes the request.
    is_unstarted: bool,
    hook: Step,
}

/// The behavior that the manual specifies for a [`Case`].
#[derive(Default)]
struct Outcome {
    journal: Vec<Entry>,
    /// The reply to each message that was taken, unless its handler failed.
    replies: Vec<Option<State>>,
    /// The sum of the backoffs, before their jitter.
    delay: Duration,
    /// The number of consecutive restarts.
    restarts: u32,
    /// Whether a handler or a hook has failed since the request.
    has_failed: bool,
    is_killed: bool,
}

impl Outcome {
    fn back_off(&mut self) {
        self.delay += ms(50 * 3_u64.pow(self.restarts).min(100));
        self.restarts += 1;
    }
}

impl Case {
    fn generate(rng: &mut Rng) -> Self {
        use Step::{Fail, Panic, Push};
        let request = rng.one_of(&[
            Request::Address,
            Request::System,
            Request::System,
            Request::Tree,
        ]);
        let is_unstarted = request != Request::Tree && rng.chance(0.3);
        // A request through the address needs room in the mailbox.
        let count = rng.between((!is_unstarted).into(), 3 - u64::from(is_unstarted));
        let may_hang = request == Request::System && rng.chance(0.3);
        let steps = &[Push(1), Push(2), Fail, Fail, Panic, HANG][..5 + usize::from(may_hang)];
        let message = |_| Message {
            step: rng.one_of(steps),
            is_call: rng.chance(0.4),
        };
        let messages = (0..count).map(message).collect();
        let mut starts = VecDeque::from_iter(is_unstarted.then_some(true));
        for failures in [rng.one_of(&[0, 0, 1, 3, 4, 5]), rng.one_of(&[0, 0, 2])] {
            starts.extend(std::iter::repeat_n(true, failures).chain([false]));
        }
        Self {
            request,
            messages,
            starts,
            is_unstarted,
            hook: rng.one_of(steps),
        }
    }

    /// Starts instances until one's hook succeeds. Returns `false` if the actor stops instead.
    fn restart(&mut self, outcome: &mut Outcome, mut failed_starts: usize) -> bool {
        let is_empty = outcome.replies.len() == self.messages.len();
        // The actor is removed at once if it fails after its mailbox has closed and run empty.
        if self.request == Request::System && is_empty && failed_starts == 0 {
            return false;
        }
        while self.request != Request::Tree {
            outcome.back_off();
            // The request of an address is a message, but no reason to retry a start.
            let has_request = self.request == Request::Address && failed_starts == 0;
            if is_empty && !has_request || failed_starts == FAILED_STARTS_MAX {
                break;
            }
            outcome.journal.push(Entry::Start(Resumed::New, vec![]));
            if self.starts.pop_front() != Some(true) {
                return true;
            }
            outcome.has_failed = true;
            failed_starts += 1;
        }
        false
    }

    fn predict(&mut self) -> Outcome {
        let mut outcome = Outcome::default();
        outcome.journal.push(Entry::Start(Resumed::New, vec![]));
        if self.is_unstarted && self.starts.pop_front().is_some() && !self.restart(&mut outcome, 1)
        {
            return outcome;
        }
        let mut state = State::new();
        for (index, Message { step, .. }) in self.messages.clone().into_iter().enumerate() {
            outcome.journal.push(Entry::Handle(state.clone()));
            if let Step::Push(byte) = step {
                state.push(byte);
                outcome.replies.push(Some(state.clone()));
                outcome.restarts = 0;
                continue;
            }
            state.clear();
            outcome.replies.push(None);
            (outcome.has_failed, outcome.is_killed) = (true, step == HANG);
            if self.messages[index + 1..].iter().any(|later| later.is_call) {
                outcome.restarts = 0;
            }
            if outcome.is_killed || !self.restart(&mut outcome, 0) {
                return outcome;
            }
        }
        outcome.journal.push(Entry::Stop(state));
        outcome.is_killed = self.hook == HANG;
        outcome.has_failed |= !matches!(self.hook, Step::Push(_));
        outcome
    }
}

/// Starts the actor of a case. Earlier failures must not count against its attempts to start.
async fn start(
    world: &World,
    node: &Node,
    case: &Case,
    stage: &Arc<Mutex<Stage>>,
    rng: &mut Rng,
) -> Checked<(System, ActorRef<Puppet>)> {
    let own = stage.clone();
    let new = move || Puppet::on(own.clone());
    let starts = case.starts.iter();
    let starts = starts.map(|fails| Vec::from_iter(fails.then_some(Step::Fail)));
    stage.lock().stops.push_back(vec![case.hook]);
    if case.request == Request::Tree {
        let (spec, address) = actor::child_spec("puppet", new);
        return Ok((System::builder().child(spec).start_on(node).await?, address));
    }
    let system = System::builder().start_on(node).await?;
    if case.is_unstarted {
        stage.lock().starts = starts.collect();
        let address = system.spawn(new).await?;
        world.sleep(ms(1)).await;
        return Ok((system, address));
    }
    let address = system.spawn(new).await?;
    for _ in 0..rng.one_of(&[0, 0, 6]) {
        address.send(vec![Step::Fail]).await?;
        expect_eq!("a reply", address.call(vec![]).await, Ok(vec![]))?;
    }
    world.sleep(ms(1)).await;
    let mut stage = stage.lock();
    stage.journal.truncate(1);
    stage.starts = starts.collect();
    Ok((system, address))
}

pub(super) async fn check(world: &World, node: &Node, rng: &mut Rng) -> Checked {
    let mut case = Case::generate(rng);
    world.note(format!("{case:?}"));
    let stage = Arc::<Mutex<Stage>>::default();
    let (system, address) = start(world, node, &case, &stage, rng).await?;
    let address = address.within(LONG);
    let mut calls = Vec::new();
    for (index, message) in case.messages.iter().enumerate() {
        let mut script = Vec::from_iter((index == 0).then_some(Step::Sleep(BUSY_MS)));
        script.push(message.step);
        if message.is_call {
            calls.push((index, Polled::start(address.call(script))));
        } else {
            address.send(script).await?;
        }
        world.sleep(ms(1)).await;
    }
    let expected = case.predict();
    let dropped = &case.messages[expected.replies.len()..];
    let lost = dropped.iter().filter(|message| !message.is_call).count();
    if case.request == Request::Address {
        address.stop().await?;
        world.sleep(expected.delay + ms(BUSY_MS * 2)).await;
    } else {
        stop(world, &system, &expected, lost).await?;
    }
    let journal = std::mem::take(&mut stage.lock().journal);
    expect_eq!("hooks run with the right states", journal, expected.journal)?;
    let stopped = ActorError::NotDelivered(Rejection::NoReceiver);
    for (index, mut call) in calls {
        let reply = call.output();
        match expected.replies.get(index) {
            Some(Some(state)) => expect_eq!("a reply", reply, Some(Ok(state.clone()))),
            Some(None) => expect_matches!("a failed call", reply, Some(Err(ActorError::Failed(_)))),
            None => expect_eq!("a dropped call", reply, Some(Err(stopped.clone()))),
        }?;
    }
    expect_eq!(
        "a send to a stopped actor",
        address.send(vec![]).await,
        Err(stopped)
    )?;
    let incidents = usize::from(lost > 0) + usize::from(expected.is_killed);
    expect_emitted(world, incidents, "reported the actor ");
    if case.request == Request::Address {
        expect_matches!("a later stop is orderly", system.stop().await, Ok(()))?;
    }
    Ok(())
}

/// Stops the system, and compares the result and its time.
async fn stop(world: &World, system: &System, expected: &Outcome, lost: usize) -> Checked {
    let began_at = world.time();
    let (_, result) = stop_within(system, STOP_LIMIT).await;
    let what = "the result of a stop";
    match (lost, expected.has_failed) {
        (0, false) => expect_matches!(what, result, Ok(())),
        (0, true) => expect_matches!(what, result, Err(SystemError::UncleanStop)),
        _ => {
            expect_matches!(what, result, Err(SystemError::StateLost { children: 0, messages, .. }) if *messages == lost)
        }
    }?;
    let (shortest, longest) = if expected.is_killed {
        (STOP_LIMIT + GRACE, STOP_LIMIT + GRACE)
    } else {
        (expected.delay * 3 / 4, expected.delay + ms(BUSY_MS))
    };
    // The first backoff may have begun while the messages were sent.
    let range = shortest.saturating_sub(ms(5))..longest + ms(10);
    expect_within("the duration of a stop", world.time() - began_at, range)
}
