//! Checks a mailbox against a queue model: blocking, wake-ups and the outcome of each
//! message.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use steadfast::process::{
    Address, CallError, Context, DeliveryError, DurableMailbox, FullPolicy, Mailbox, Reply, mailbox,
};
use steadfast_sim::{Scenario, World};

use crate::common::model::{Checked, Polled, Workload, builder, expect_eq, expect_matches, ms};
use crate::common::{Rng, actions};
use crate::supervision::workload::discards::{self, Discards};

actions! {
    enum Action {
        Send = "send" * 2,
        TrySend = "try_send",
        Cancel = "cancel",
        Receive = "receive",
        TryReceive = "try_receive",
        Lend = "lend",
        Close = "close",
        Call = "call",
        LastAddress = "last_address",
        LimitBytes = "limit_bytes",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(60);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "a mailbox is filled, drained, lent and closed; it matches a queue model \
        and loses no wake-up";
    builder("mailbox_model", description, WORKLOAD, run)
        .checker(Discards::default)
        .build()
}

type Sent = Result<(), DeliveryError<u64>>;

struct Model {
    address: Address<u64>,
    capacity: usize,
    bytes_max: usize,
    policy: FullPolicy,
    messages: VecDeque<u64>,
    waiting: VecDeque<(u64, Polled<'static, Sent>)>,
    discarded: u64,
    closed: bool,
}

const fn size(message: u64) -> usize {
    (message % 5) as usize
}

impl Model {
    fn has_room(&self, message: u64) -> bool {
        let bytes: usize = self
            .messages
            .iter()
            .copied()
            .chain([message])
            .map(size)
            .sum();
        self.messages.is_empty() || self.messages.len() < self.capacity && bytes <= self.bytes_max
    }

    /// Accepts the waiting messages in order, for as long as they fit.
    fn refill(&mut self) -> Checked {
        while !self.closed
            && self.waiting.front().is_some_and(|it| self.has_room(it.0))
            && let Some((message, mut sending)) = self.waiting.pop_front()
        {
            self.messages.push_back(message);
            expect_eq!("a sender who has room", sending.output(), Some(Ok(())))?;
        }
        Ok(())
    }

    fn send(&mut self, message: u64, waits: bool) -> Checked {
        let address = self.address.clone();
        let mut sending = Polled::start(async move {
            if waits {
                address.send(message).await
            } else {
                address.try_send(message)
            }
        });
        let found = sending.output();
        let mut expected = Some(Ok(()));
        match self.policy {
            _ if self.closed => expected = Some(Err(DeliveryError::Closed(message))),
            _ if self.waiting.is_empty() && self.has_room(message) => {
                self.messages.push_back(message);
            }
            FullPolicy::Wait if waits => {
                self.waiting.push_back((message, sending));
                expected = None;
            }
            FullPolicy::Wait | FullPolicy::Reject => {
                expected = Some(Err(DeliveryError::Full(message)));
            }
            FullPolicy::DropNewest => self.discarded += 1,
            FullPolicy::DropOldest => {
                while !self.has_room(message) {
                    self.messages.pop_front();
                    self.discarded += 1;
                }
                self.messages.push_back(message);
            }
        }
        expect_eq!("a send", found, expected)
    }

    fn received(&mut self, found: Option<u64>) -> Checked {
        expect_eq!("the next message", found, self.messages.pop_front())?;
        if self.closed {
            for (message, mut sending) in self.waiting.drain(..) {
                let rejected = Some(Err(DeliveryError::Closed(message)));
                expect_eq!("a sender at a closed mailbox", sending.output(), rejected)?;
            }
        }
        Ok(())
    }

    /// Receives a message. If the mailbox is empty, sends `message` while the receive is
    /// pending.
    fn receive(&mut self, mailbox: &mut Mailbox<u64>, message: u64, waits: bool) -> Checked {
        let mut receiving = Polled::start(mailbox.receive());
        if self.messages.is_empty() && !self.closed {
            expect_eq!("a receiver at an empty mailbox", receiving.output(), None)?;
            self.send(message, waits)?;
        }
        self.received(receiving.output().ok_or("a receiver is not woken")?)
    }
}

async fn run(world: World, context: Context) -> Checked {
    use FullPolicy::{DropNewest, DropOldest, Reject, Wait};
    let mut rng = Rng::new(world.plan().seed, "mailbox");
    let capacity = rng.between(1, 4) as usize;
    let policy = rng.one_of(&[Wait, Wait, Reject, DropOldest, DropNewest]);
    let undelivered = Arc::new(OnceLock::new());
    let hook = undelivered.clone();
    let durable =
        DurableMailbox::new(capacity, policy).on_undelivered(move |left| drop(hook.set(left)));
    let mut model = Model {
        address: durable.address(),
        capacity,
        bytes_max: usize::MAX,
        policy,
        messages: VecDeque::new(),
        waiting: VecDeque::new(),
        discarded: 0,
        closed: false,
    };
    let mut lent = Some(durable.lend(&context)?);
    for ((action, mut rng), message) in WORKLOAD.steps(&world)?.zip(0..) {
        match (action, &mut lent) {
            (Action::Send | Action::TrySend, _) => model.send(message, action == Action::Send)?,
            (Action::Cancel, _) => drop(model.waiting.remove(rng.between(0, 2) as usize)),
            (Action::Call, _) => call(&context, &mut rng).await?,
            (Action::LastAddress, _) => last_address()?,
            (_, None) => lent = Some(durable.lend(&context)?),
            (Action::Lend, Some(_)) => {
                expect_matches!("a second receiver", durable.lend(&context), Err(_))?;
                lent = None;
            }
            (Action::Receive, Some(mailbox)) => model.receive(mailbox, message, rng.chance(0.5))?,
            (Action::TryReceive, Some(mailbox)) => model.received(mailbox.try_receive())?,
            (Action::LimitBytes, Some(mailbox)) => {
                model.bytes_max = rng.one_of(&[0, 3, 4, 5, usize::MAX]);
                mailbox.limit_bytes(model.bytes_max, |message| size(*message));
            }
            (Action::Close, Some(mailbox)) => {
                if rng.chance(0.1) {
                    mailbox.close();
                    model.closed = true;
                }
            }
        }
        model.refill()?;
        expect_eq!("is_closed", model.address.is_closed(), model.closed)?;
        if let Some(mailbox) = &lent {
            expect_eq!("messages", mailbox.len(), model.messages.len())?;
            expect_eq!("discarded messages", mailbox.discarded(), model.discarded)?;
            world.fact(discards::Discarded(context.id(), model.discarded));
        }
    }
    drop(durable);
    model.closed = true;
    model.send(0, true)?;
    if let Some(mut mailbox) = lent {
        model.received(mailbox.try_receive())?;
    }
    let left = Vec::from_iter(model.messages.drain(..));
    expect_eq!(
        "undelivered",
        undelivered.get(),
        (!left.is_empty()).then_some(&left),
    )?;
    model.received(None)
}

/// Checks a call whose reply is sent, dropped or late.
async fn call(context: &Context, rng: &mut Rng) -> Checked {
    let (address, mut mailbox) = mailbox::<Reply<u64>>(1, FullPolicy::Wait);
    let mut call = Polled::start(address.call(context.runtime(), ms(10), |reply| reply));
    let reply = mailbox.try_receive().ok_or("a call does not arrive")?;
    match rng.between(0, 2) {
        0 => {
            reply.answer(7);
            expect_matches!("a call with a reply", call.output(), Some(Ok(7)))
        }
        1 => {
            drop(reply);
            expect_matches!(
                "a dropped call",
                call.output(),
                Some(Err(CallError::Unanswered))
            )
        }
        _ => {
            context.sleep(ms(20)).await;
            expect_matches!(
                "a late call",
                call.output(),
                Some(Err(CallError::TimedOut { .. }))
            )?;
            expect_eq!("a late reply", reply.try_answer(7), Err(7))
        }
    }
}

fn last_address() -> Checked {
    let (address, mut mailbox) = mailbox::<u64>(1, FullPolicy::Wait);
    let mut receiving = Polled::start(mailbox.receive());
    drop(address.clone());
    expect_eq!("a receiver with an address", receiving.output(), None)?;
    drop(address);
    expect_eq!(
        "a receiver without addresses",
        receiving.output(),
        Some(None),
    )
}
