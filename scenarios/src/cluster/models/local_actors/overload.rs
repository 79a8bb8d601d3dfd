//! Calls at a constant rate to an actor with a constant pace, and the manual's rules for those that
//! it rejects.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use steadfast::System;
use steadfast::actor::{Actor, ActorContext, ActorError, ActorRef, ActorResult, MailboxLimit};
use steadfast::cluster::{Interruption, Rejection};
use steadfast::process::Node;
use steadfast_sim::World;

use super::super::systems::stop_orderly;
use crate::common::model::{Checked, expect_eq, expect_matches, ms};
use crate::common::{Mutex, Rng};

const MAILBOX_LEN: u32 = 40;
/// The shortest interval between two rejections that still have time.
const THROTTLE: Duration = ms(4);
/// The time with an empty mailbox after which the rejections end.
const RECOVERY: Duration = ms(1_000);
/// The replies that are late until the pace is known and the rejections have grown.
const WASTED_MAX: usize = 6;
/// The time that the simulator's scheduling may add to a sleep.
const TICK: Duration = ms(2);

/// The number of each handled message, with the time at which its handler began.
type Journal = Vec<(u32, Duration)>;

struct Worker {
    world: World,
    journal: Arc<Mutex<Journal>>,
}

impl Actor for Worker {
    /// A number, and the duration of its handler.
    type Message = (u32, Duration);
    type Reply = u32;

    fn mailbox() -> MailboxLimit<Self::Message> {
        MailboxLimit::messages(MAILBOX_LEN as usize)
    }

    async fn handle(
        &mut self,
        (number, pace): Self::Message,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<u32> {
        self.journal.lock().push((number, self.world.time()));
        context.sleep(pace).await;
        Ok(number)
    }
}

#[derive(Debug, Clone, Copy)]
struct Load {
    count: u32,
    pace: Duration,
    /// The interval between two messages.
    gap: Duration,
    timeout: Duration,
    /// The interval, in messages, of those that are not calls.
    sends: u32,
}

#[derive(Debug)]
struct Sent {
    number: u32,
    /// `None` for a send.
    deadline: Option<Duration>,
    returned_at: Duration,
    result: Result<u32, ActorError>,
}

impl Sent {
    fn is_rejected(&self) -> bool {
        self.result == Err(ActorError::NotDelivered(Rejection::Overloaded))
    }

    const fn has_expired(&self) -> bool {
        matches!(
            self.result,
            Err(ActorError::Unknown(Interruption::TimedOut(_)))
        )
    }
}

impl Load {
    async fn apply(self, world: &World, address: &ActorRef<Worker>) -> Vec<Sent> {
        world.note(format!("{self:?}"));
        let began_at = world.time();
        let send = async |number| {
            world.sleep_until(began_at + self.gap * number).await;
            let is_call = (number + 1) % self.sends != 0;
            let deadline = is_call.then(|| world.time() + self.timeout);
            let message = (number, self.pace);
            let result = if is_call {
                address.within(self.timeout).call(message).await
            } else {
                address.send(message).await.map(|()| number)
            };
            Sent {
                number,
                deadline,
                returned_at: world.time(),
                result,
            }
        };
        let sent = join_all((0..self.count).map(send)).await;
        world.sleep(self.pace * MAILBOX_LEN).await;
        sent
    }

    /// Checks that each result agrees with the work of the actor.
    fn check_results(self, sent: &[Sent], journal: &Journal) -> Checked {
        let is_ordered = journal.is_sorted_by(|earlier, later| earlier.0 < later.0);
        expect_eq!("messages are handled once and in order", is_ordered, true)?;
        let mut wasted = 0;
        for sent in sent {
            let handled = journal.iter().find(|(number, _)| *number == sent.number);
            let began_at = handled.map(|(_, at)| *at);
            let holds = match (&sent.result, sent.deadline) {
                (Ok(number), _) => *number == sent.number && handled.is_some(),
                (
                    Err(ActorError::NotDelivered(Rejection::Overloaded | Rejection::Full)),
                    Some(_),
                ) => handled.is_none(),
                (_, deadline) => sent.has_expired() && began_at < deadline,
            };
            expect_matches!("a result agrees with the handler", (sent, began_at), _ if holds)?;
            wasted += usize::from(sent.has_expired() && handled.is_some());
        }
        expect_matches!("the number of late replies", wasted, ..=WASTED_MAX)?;
        let last_sent_at = journal[0].1 + self.gap * (self.count - 1);
        let pairs = journal.windows(2).filter(|pair| pair[1].1 < last_sent_at);
        let pause = pairs.map(|pair| pair[1].1 - pair[0].1).max();
        let pause_max = self.pace.max(self.gap) + TICK;
        expect_matches!("an actor works at its capacity", pause, pause if *pause <= Some(pause_max))
    }

    /// Checks that calls are rejected only after others were late, and as late as possible.
    fn check_rejections(self, sent: &[Sent], journal: &Journal) -> Checked {
        let may_fill = self.timeout + self.pace * 4 > self.gap * MAILBOX_LEN;
        let mut throttled = Vec::new();
        for rejected in sent.iter().filter(|call| call.is_rejected()) {
            let at = rejected.returned_at;
            let late = sent
                .iter()
                .filter(|call| call.has_expired() && call.returned_at <= at);
            expect_matches!(
                "the late calls before a rejection",
                (late.count(), rejected),
                (2.., _)
            )?;
            let reply_by = rejected.deadline.unwrap_or_default() - self.timeout / 8;
            // Only a full mailbox is cleared of the calls that those ahead of them would make late.
            let is_pending =
                |call: &&Sent| match journal.iter().find(|entry| entry.0 == call.number) {
                    Some((_, began_at)) => *began_at + self.pace > at,
                    None => call.returned_at > at,
                };
            let ahead = sent[..rejected.number as usize].iter().filter(is_pending);
            let handlers = 2 + u32::from(may_fill) * MAILBOX_LEN.min(ahead.count() as u32);
            let is_due = at + (self.pace + TICK) * handlers >= reply_by;
            expect_matches!("a call is rejected as late as possible", rejected, _ if is_due)?;
            throttled.extend((at < reply_by).then_some(at));
        }
        for at in &throttled {
            let window = *at..*at + THROTTLE * 5 - TICK;
            let count = throttled.iter().filter(|at| window.contains(*at)).count();
            expect_matches!("rejections are spaced out", count, ..=5)?;
        }
        Ok(())
    }
}

pub(super) async fn check(world: &World, node: &Node, rng: &mut Rng) -> Checked {
    let system = System::builder().start_on(node).await?;
    let journal = Arc::<Mutex<Journal>>::default();
    let (own_world, own_journal) = (world.clone(), journal.clone());
    let new = move || Worker {
        world: own_world.clone(),
        journal: own_journal.clone(),
    };
    let address = system.spawn(new).await?;
    let pace = ms(rng.one_of(&[12, 24, 60]));
    let timeout = pace * rng.one_of(&[4, 8, 24]) + pace / 5;
    let overload = Load {
        count: if timeout > pace * 20 { 200 } else { 60 },
        pace,
        gap: pace / rng.one_of(&[2, 3, 4]),
        timeout,
        sends: rng.one_of(&[29, u32::MAX]),
    };
    // An actor that still predicted with the earlier pace would reject these.
    let tight = Load {
        count: 3,
        pace: pace / 4,
        gap: ms(1),
        timeout: pace + TICK * 3,
        sends: u32::MAX,
    };
    for (load, must_reject) in [(overload, true), (tight, false)] {
        let sent = load.apply(world, &address).await;
        let journal = std::mem::take(&mut *journal.lock());
        load.check_results(&sent, &journal)?;
        load.check_rejections(&sent, &journal)?;
        let has_rejected = sent.iter().any(Sent::is_rejected);
        expect_eq!(
            "only an overloaded actor rejects calls",
            has_rejected,
            must_reject
        )?;
        world.sleep(RECOVERY).await;
    }
    stop_orderly(&system).await
}
