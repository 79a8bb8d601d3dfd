//! Checks a mailbox against a queue model: blocking, wake-ups and the outcome of each
//! message.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use steadfast::process::{
    Address, CallError, Context, DeliveryError, DurableMailbox, FullPolicy, Mailbox, Next, Reply,
    mailbox,
};
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, LONG, Polled, Workload, builder, expect_eq, expect_matches, ms,
};
use crate::common::{Rng, actions};
use crate::supervision::workload::discards::{self, Discards};

actions! {
    enum Action {
        Send = "send" * 2,
        TrySend = "try_send",
        TimeOut = "time_out",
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

/// The timeout of a send or call that is meant to reach it.
const SHORT: Duration = ms(10);

/// The method by which a message is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    Try,
    Send,
    Within(Duration),
}

struct Model<'a> {
    context: &'a Context,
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

impl Model<'_> {
    fn has_room(&self, message: u64) -> bool {
        let queued: usize = self.messages.iter().copied().map(size).sum();
        let bytes = queued + size(message);
        self.messages.is_empty() || self.messages.len() < self.capacity && bytes <= self.bytes_max
    }

    /// Accepts the waiting messages in order, for as long as they fit.
    fn refill(&mut self) -> Checked {
        while !self.closed
            && let Some(&(next, _)) = self.waiting.front()
            && self.has_room(next)
            && let Some((message, mut sending)) = self.waiting.pop_front()
        {
            self.messages.push_back(message);
            expect_eq!("a sender who has room", sending.output(), Some(Ok(())))?;
        }
        Ok(())
    }

    fn send(&mut self, message: u64, method: Method) -> Checked {
        let (address, runtime) = (self.address.clone(), self.context.runtime().clone());
        let mut sending = Polled::start(async move {
            match method {
                Method::Try => address.try_send(message),
                Method::Send => address.send(message).await,
                Method::Within(limit) => address.send_within(&runtime, limit, message).await,
            }
        });
        let found = sending.output();
        let mut expected = Some(Ok(()));
        match self.policy {
            _ if self.closed => expected = Some(Err(DeliveryError::Closed(message))),
            _ if self.waiting.is_empty() && self.has_room(message) => {
                self.messages.push_back(message);
            }
            FullPolicy::Wait if method != Method::Try => {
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

    /// Sends a message that is withdrawn at its timeout if it must wait.
    async fn time_out(&mut self, message: u64) -> Checked {
        self.send(message, Method::Within(SHORT))?;
        let Some((_, mut sending)) = self.waiting.pop_back_if(|(last, _)| *last == message) else {
            return Ok(());
        };
        let result = at_timeout(self.context, &mut sending).await?;
        expect_eq!(
            "a late send",
            result,
            Some(Err(DeliveryError::Full(message)))
        )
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
    /// pending, and may then cancel the receive.
    fn receive(&mut self, mailbox: &mut Mailbox<u64>, message: u64, rng: &mut Rng) -> Checked {
        let (context, with_signals) = (self.context, rng.chance(0.5));
        let mut receiving = Polled::start(async {
            if !with_signals {
                return Ok(mailbox.receive().await);
            }
            match context.next(mailbox).await {
                Next::Message(message) => Ok(Some(message)),
                Next::Closed => Ok(None),
                Next::Signal(signal) => Err(format!("unexpected signal: {signal:?}")),
            }
        });
        if self.messages.is_empty() && !self.closed {
            expect_eq!("a receiver at an empty mailbox", receiving.output(), None)?;
            self.send(message, rng.one_of(&[Method::Try, Method::Send]))?;
            if rng.chance(0.2) {
                return Ok(());
            }
        }
        self.received(receiving.output().ok_or("a receiver is not woken")??)
    }

    fn compare(&self, mailbox: &Mailbox<u64>) -> Checked {
        expect_eq!("messages", mailbox.len(), self.messages.len())?;
        expect_eq!("is_empty", mailbox.is_empty(), self.messages.is_empty())?;
        expect_eq!("discarded messages", mailbox.discarded(), self.discarded)
    }

    /// Checks the end of a mailbox whose owner is gone, and the messages that its hook receives.
    fn finish(mut self, lent: Option<Mailbox<u64>>, undelivered: &OnceLock<Vec<u64>>) -> Checked {
        self.closed = true;
        self.send(0, Method::Send)?;
        if let Some(mut mailbox) = lent {
            self.received(mailbox.try_receive())?;
        }
        let left = Vec::from_iter(self.messages.drain(..));
        let expected = (!left.is_empty()).then_some(&left);
        expect_eq!("undelivered", undelivered.get(), expected)?;
        self.received(None)
    }
}

/// Returns the output of a call just after its timeout of [`SHORT`]. It must have none before.
async fn at_timeout<T>(context: &Context, call: &mut Polled<'_, T>) -> Checked<Option<T>> {
    context.sleep(SHORT - ms(1)).await;
    expect_eq!(
        "a result before the timeout",
        call.output().is_some(),
        false
    )?;
    context.sleep(ms(2)).await;
    Ok(call.output())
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
    let is_durable = rng.chance(0.6);
    let (address, mailbox) = if is_durable {
        (durable.address(), durable.lend(&context)?)
    } else {
        context.mailbox(capacity, policy)
    };
    let mut model = Model {
        context: &context,
        address,
        capacity,
        bytes_max: usize::MAX,
        policy,
        messages: VecDeque::new(),
        waiting: VecDeque::new(),
        discarded: 0,
        closed: false,
    };
    let mut lent = Some(mailbox);
    for ((action, mut rng), message) in WORKLOAD.steps(&world).zip(0..) {
        match (action, &mut lent) {
            (Action::Send, _) => {
                model.send(message, rng.one_of(&[Method::Send, Method::Within(LONG)]))?;
            }
            (Action::TrySend, _) => model.send(message, Method::Try)?,
            (Action::TimeOut, _) => model.time_out(message).await?,
            (Action::Cancel, _) => drop(model.waiting.remove(rng.between(0, 2) as usize)),
            (Action::Call, _) if rng.chance(0.5) => call(&context, &mut rng).await?,
            (Action::Call, _) => call_without_room(&context, policy, &mut rng).await?,
            (Action::LastAddress, _) => last_address(rng.chance(0.5))?,
            (_, None) => lent = Some(durable.lend(&context)?),
            (Action::Lend, Some(_)) if !is_durable => {}
            (Action::Lend, Some(_)) => {
                expect_matches!("a second receiver", durable.lend(&context), Err(_))?;
                lent = None;
            }
            (Action::Receive, Some(mailbox)) => model.receive(mailbox, message, &mut rng)?,
            (Action::TryReceive, Some(mailbox)) => model.received(mailbox.try_receive())?,
            (Action::LimitBytes, Some(mailbox)) => {
                model.bytes_max = rng.one_of(&[0, 3, 4, 5, usize::MAX]);
                mailbox.limit_bytes(model.bytes_max, |message| size(*message));
            }
            (Action::Close, Some(mailbox)) if rng.chance(0.1) => {
                mailbox.close();
                model.closed = true;
            }
            (Action::Close, Some(_)) => {}
        }
        model.refill()?;
        expect_eq!("is_closed", model.address.is_closed(), model.closed)?;
        if let Some(mailbox) = &lent {
            model.compare(mailbox)?;
            world.fact(discards::Discarded(context.id(), model.discarded));
        }
    }
    drop(durable);
    if !is_durable {
        // It ends with its receiver, and has no hook.
        lent = None;
        model.messages.clear();
    }
    model.finish(lent, &undelivered)
}

/// Checks a call whose reply is sent, dropped or late.
async fn call(context: &Context, rng: &mut Rng) -> Checked {
    let (address, mut mailbox) = mailbox::<Reply<u64>>(1, FullPolicy::Wait);
    let mut call = Polled::start(address.call(context.runtime(), SHORT, |reply| reply));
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
            expect_matches!(
                "a late call",
                at_timeout(context, &mut call).await?,
                Some(Err(CallError::TimedOut { limit: SHORT }))
            )?;
            expect_eq!("a late reply", reply.try_answer(7), Err(7))
        }
    }
}

/// Checks a call to a full mailbox, which may be closed before or during the call.
async fn call_without_room(context: &Context, policy: FullPolicy, rng: &mut Rng) -> Checked {
    let (address, mut mailbox) = mailbox::<Option<Reply<u64>>>(1, policy);
    expect_matches!("the first message", address.try_send(None), Ok(()))?;
    let start = || Polled::start(address.call(context.runtime(), SHORT, Some));
    if rng.chance(0.2) {
        mailbox.close();
        let result = start().output();
        return expect_matches!(
            "a call after a close",
            result,
            Some(Err(CallError::Closed(_)))
        );
    }
    let mut call = start();
    let what = "a call to a full mailbox";
    match policy {
        FullPolicy::Reject => expect_matches!(what, call.output(), Some(Err(CallError::Full(_)))),
        FullPolicy::Wait if rng.chance(0.5) => {
            let result = at_timeout(context, &mut call).await?;
            expect_matches!(what, result, Some(Err(CallError::Full(_))))
        }
        FullPolicy::Wait => {
            drop(mailbox);
            expect_matches!(what, call.output(), Some(Err(CallError::Closed(_))))
        }
        FullPolicy::DropNewest => {
            expect_matches!(what, call.output(), Some(Err(CallError::Unanswered)))
        }
        FullPolicy::DropOldest => {
            expect_matches!(what, call.output(), None)?;
            drop(mailbox);
            expect_matches!(what, call.output(), Some(Err(CallError::Unanswered)))
        }
    }
}

/// Checks that a mailbox closes with its last address, after it has delivered any queued message.
fn last_address(has_message: bool) -> Checked {
    let (address, mut mailbox) = mailbox::<u64>(1, FullPolicy::Wait);
    let mut receiving = Polled::start(async { [mailbox.receive().await, mailbox.receive().await] });
    drop(address.clone());
    expect_eq!("a receiver with an address", receiving.output(), None)?;
    if has_message {
        expect_eq!("a last message", address.try_send(7), Ok(()))?;
    }
    drop(address);
    expect_eq!(
        "a receiver without addresses",
        receiving.output(),
        Some([has_message.then_some(7), None]),
    )
}
