//! The order in which an instance takes its inputs, and the end of its intake. Performs no I/O.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use crate::cluster::Origin;
use crate::process::{ExitReason, Signal};
use crate::runtime::Timestamp;

/// The number of inputs after which an actor yields.
pub(super) const BURST_MAX: u8 = 128;
/// The number of messages to itself that an actor still handles when it stops.
const LAST_OWN_MESSAGES_MAX: u16 = 2_048;

/// The meaning of a signal to an actor.
#[derive(strum_macros::IntoStaticStr)]
pub(super) enum Reaction {
    Ignore,
    /// Handle the accepted messages, and then exit.
    Exit(ExitReason),
    Fail(ExitReason),
}

impl Reaction {
    /// `is_final` is `true` once the node's supervision trees are stopping. A linked process that
    /// shuts down then has not failed.
    pub(super) fn to(signal: Signal, is_final: bool) -> Self {
        match signal {
            Signal::Exit { reason, linked, .. }
                if !linked || is_final && matches!(reason, ExitReason::Shutdown(_)) =>
            {
                Self::Exit(reason)
            }
            Signal::Exit { reason, .. } if reason != ExitReason::Normal => Self::Fail(reason),
            Signal::ChildExited { process, reason } if reason.is_abnormal() => {
                Self::Fail(format!("its child {process} failed: {reason}").into())
            }
            Signal::Exit { .. } | Signal::ChildExited { .. } | Signal::Down { .. } => Self::Ignore,
        }
    }
}

/// The way in which an instance reads its mailbox next.
pub(super) enum Read {
    Wait,
    /// Take a message that was accepted before the exit request. Later ones are for its successor.
    Remaining,
    Ended,
}

struct ExitRequest {
    reason: ExitReason,
    /// The number of messages that remain from before the request.
    remaining: usize,
}

/// The progress of an instance that is about to exit.
#[derive(Default)]
struct Ending {
    request: Option<ExitRequest>,
    /// The time at which it had handled all messages of others, plus the excluded periods since.
    emptied_at: Option<Timestamp>,
    /// The number of messages to itself that it has taken since.
    own_messages: u16,
}

/// The sequence numbers of the queued messages, by which exits and reminders keep their places.
#[derive(Default)]
struct Numbers {
    /// The numbers at the front of the queue, if shedding has left gaps between them.
    sparse: VecDeque<u64>,
    /// The number that follows those.
    next: u64,
}

impl Numbers {
    fn at(&self, position: usize) -> u64 {
        let dense = || self.next + (position - self.sparse.len()) as u64;
        self.sparse.get(position).copied().unwrap_or_else(dense)
    }

    fn pop(&mut self) -> u64 {
        self.sparse.pop_front().unwrap_or_else(|| {
            self.next += 1;
            self.next - 1
        })
    }
}

#[derive(Default)]
pub(super) struct Intake {
    /// Boxed, because a node may have a million idle actors.
    ending: Option<Box<Ending>>,
    /// The number of queued messages that were already queued at the last failure that counted.
    repeats: usize,
    numbers: Numbers,
    /// Whether the current handler has one of those.
    is_in_repeat: bool,
    /// The number of turns since the actor last yielded.
    burst: u8,
    /// Whether it has begun to handle a message from its mailbox.
    has_taken: bool,
}

impl Intake {
    pub(super) fn with_repeats(repeats: usize) -> Self {
        Self {
            repeats,
            ..Self::default()
        }
    }

    /// Begins the search for the next input. Returns `false` if the actor must yield first.
    pub(super) const fn begin_turn(&mut self, burst_max: u8) -> bool {
        self.is_in_repeat = false;
        self.burst += 1;
        self.burst <= burst_max
    }

    pub(super) const fn yielded(&mut self) {
        self.burst = 0;
    }

    /// Timers and the mailbox take turns, so that neither starves.
    pub(super) const fn prefers_timers(&self) -> bool {
        self.burst % 2 == 1 && self.ending.is_none()
    }

    fn request(&self) -> Option<&ExitRequest> {
        self.ending.as_ref()?.request.as_ref()
    }

    pub(super) fn is_exiting(&self) -> bool {
        self.request().is_some()
    }

    /// Returns the reason with which the instance exits after its last message.
    pub(super) fn exit_reason(&self) -> ExitReason {
        self.request()
            .map_or(ExitReason::Normal, |request| request.reason.clone())
    }

    /// Records an exit request. A final one replaces an earlier one, because no successor would handle
    /// the messages that have arrived since.
    pub(super) fn request_exit(&mut self, reason: ExitReason, queued: usize, is_final: bool) {
        let request = &mut self.ending.get_or_insert_default().request;
        if is_final || request.is_none() {
            *request = Some(ExitRequest {
                reason,
                remaining: queued,
            });
        }
    }

    pub(super) fn next_read(&mut self) -> Read {
        let ending = self.ending.as_mut();
        match ending.and_then(|ending| ending.request.as_mut()) {
            None => Read::Wait,
            Some(ExitRequest { remaining: 0, .. }) => Read::Ended,
            Some(request) => {
                request.remaining -= 1;
                Read::Remaining
            }
        }
    }

    /// Records that a message has left the mailbox, and returns its origin.
    pub(super) fn received(&mut self) -> Origin {
        let is_repeat = self.repeats > 0;
        self.repeats = self.repeats.saturating_sub(1);
        self.numbers.pop();
        if is_repeat {
            Origin::Repeat
        } else {
            Origin::Mailbox
        }
    }

    /// Records which of the queued messages were rejected, in their order.
    pub(super) fn shed(&mut self, are_rejected: &[bool]) {
        let mut kept = VecDeque::new();
        for is_rejected in are_rejected {
            let number = self.numbers.pop();
            if !is_rejected {
                kept.push_back(number);
            }
        }
        // Otherwise, as many later messages would count as repeats of the last failure.
        self.repeats = self.repeats.saturating_sub(are_rejected.len() - kept.len());
        kept.append(&mut self.numbers.sparse);
        self.numbers.sparse = kept;
    }

    /// Returns the sequence numbers of the `queued` messages.
    pub(super) fn numbers(&self, queued: usize) -> Range<u64> {
        self.numbers.at(0)..self.numbers.at(queued)
    }

    /// Records that the handler of a message from the mailbox begins.
    pub(super) fn take(&mut self, origin: Origin) {
        self.has_taken = true;
        self.is_in_repeat = origin == Origin::Repeat;
    }

    /// Excludes a period that has just ended from the time of its last messages to itself.
    pub(super) fn exclude(&mut self, period: Duration) {
        if let Some(ending) = &mut self.ending {
            ending.emptied_at = ending.emptied_at.map(|at| at + period);
        }
    }

    /// Returns `true` if the instance may take another message to itself after the end of its
    /// mailbox. `stop_limit` is set if the node is stopping.
    pub(super) fn admits_own_message(
        &mut self,
        now: Timestamp,
        stop_limit: Option<Duration>,
    ) -> bool {
        let ending = self.ending.get_or_insert_default();
        let elapsed = now.since(*ending.emptied_at.get_or_insert(now));
        let admits = ending.own_messages < LAST_OWN_MESSAGES_MAX
            && stop_limit.is_none_or(|limit| elapsed <= limit);
        if admits {
            ending.own_messages += 1;
        }
        admits
    }

    /// Returns how many of the `queued` messages are repeats for the next instance. A batch of
    /// queued messages counts as one failure.
    pub(super) fn repeats_among(&self, queued: usize) -> usize {
        if self.is_in_repeat {
            self.repeats.min(queued)
        } else {
            queued
        }
    }

    /// Returns `true` if the exit of a spawned actor resets its backoff. Otherwise the waiting calls
    /// would expire during a growing backoff, and so never get to reset it.
    pub(super) fn resets_backoff(&self, has_waiting_caller: impl FnOnce() -> bool) -> bool {
        self.has_taken && has_waiting_caller()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shedding_later_calls_does_not_advance_the_front() {
        let mut intake = Intake::default();
        let place = intake.numbers(2).end;
        intake.shed(&[true, false, true, true, false]);
        assert!(intake.numbers(2).start < place);
        intake.received();
        assert_eq!(intake.numbers(2), 4..6);
    }
}
