//! The abandonment of a call at one of its `await`s.

use std::future::poll_fn;
use std::task::Poll;

use steadfast::process::{Node, ProcessId};
use steadfast::runtime::{BoxFuture, Clock as _, NodeId};
use steadfast_sim::__private::next_event;
use steadfast_sim::World;

use super::caller::AMPLE;
use crate::common::Rng;
use crate::common::cues::skipped_events;

/// The events of the steps that other tasks take on behalf of a call.
const STEPS: [&str; 7] = [
    "store.",
    "coordination.",
    "registry.",
    "child.",
    "supervisor.",
    "process.",
    "failure.",
];

#[derive(Clone, Copy)]
enum Method {
    Drop,
    Kill,
    Panic,
    /// Keeps the call without polling it, for longer than the timeout of any other.
    Neglect,
}

enum Moment {
    /// After this many polls, when the call has just made a request.
    Waiting(u64),
    /// At the wakeup after this many polls, when the call has yet to read a response.
    Woken(u64),
    /// Between those, while the request is in progress.
    Event(BoxFuture<'static, NodeId>),
}

pub(super) struct Cancellation {
    method: Method,
    moment: Moment,
}

impl Cancellation {
    pub(super) fn draw(world: &World, node: NodeId, rng: &mut Rng) -> Self {
        let polls_max = rng.one_of(&[2, 6, 20]);
        let polls = rng.between(1, polls_max);
        let method = rng.one_of(&[Method::Drop, Method::Kill, Method::Panic]);
        let moment = match rng.between(0, 2) {
            0 => Moment::Waiting(polls),
            1 => Moment::Woken(polls),
            _ => {
                let skipped = polls as u32 - 1 + skipped_events(rng);
                Moment::Event(Box::pin(next_event(world, &STEPS, Some(node), skipped)))
            }
        };
        Self { method, moment }
    }

    /// Leaves a call unpolled after one of its first requests, which must not fail any other call.
    pub(super) fn neglect(rng: &mut Rng) -> Self {
        Self {
            method: Method::Neglect,
            moment: Moment::Waiting(rng.one_of(&[1, 1, 2, 3])),
        }
    }

    /// Runs a call of `process`, and returns its result unless it is cancelled first.
    pub(super) async fn run<T>(
        mut self,
        node: &Node,
        process: ProcessId,
        mut call: BoxFuture<'_, T>,
    ) -> Option<T> {
        let mut polls = 0;
        let result = poll_fn(|task| {
            let is_due = match &mut self.moment {
                Moment::Waiting(_) => false,
                Moment::Woken(count) => polls == *count,
                Moment::Event(event) => event.as_mut().poll(task).is_ready(),
            };
            if is_due {
                return Poll::Ready(None);
            }
            polls += 1;
            match (call.as_mut().poll(task), &self.moment) {
                (Poll::Pending, Moment::Waiting(count)) if polls == *count => Poll::Ready(None),
                (polled, _) => polled.map(Some),
            }
        });
        match (result.await, self.method) {
            (None, Method::Kill) => {
                node.kill(process);
                std::future::pending().await
            }
            (None, Method::Panic) => panic!("injected panic of the caller"),
            (None, Method::Neglect) => {
                node.runtime().sleep(AMPLE * 2).await;
                None
            }
            (result, _) => result,
        }
    }
}
