//! Rate-limited sending of packets, and handling of send failures.

use super::error::MembershipError;
use super::hub::Hub;
use super::report_once::Problem;
use super::wire::{Packet, Priority};
use crate::failure::{Failure, Severity};
use crate::process::{Context, ExitReason};
use crate::runtime::{NodeId, SendError, Timestamp};

/// The outcome of sending a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sent {
    /// The network accepted the packet.
    Accepted,
    /// The packet was dropped locally or temporarily rejected.
    Dropped,
    /// The network reported the peer as unreachable.
    Unreachable,
}

/// The sending side of a driver.
#[derive(Debug)]
pub(super) struct Outbox {
    limiter: RateLimiter,
}

impl Outbox {
    pub(super) fn new(sends_per_second_max: u32, now: Timestamp) -> Self {
        Self {
            limiter: RateLimiter::new(sends_per_second_max, now),
        }
    }

    /// Sends a packet to a peer, if the rate limit allows.
    ///
    /// # Errors
    ///
    /// Returns the driver's exit reason if the runtime is shutting down.
    pub(super) fn send(
        &mut self,
        context: &Context,
        hub: &Hub,
        now: Timestamp,
        (to, packet): (NodeId, &[u8]),
    ) -> Result<Sent, ExitReason> {
        if to == hub.own().node {
            // The protocol lists earlier identities of this node as dead members.
            return Ok(Sent::Dropped);
        }
        if !self.limiter.take(now, Packet::priority(packet)) {
            hub.count(|counts| counts.over_ration += 1);
            if hub.raise(Problem::RateLimited) {
                let per_second = hub.config.sends_per_second_max;
                let error = MembershipError::RationExceeded { per_second };
                context.node().failure(error).report(Severity::Warning);
            }
            return Ok(Sent::Dropped);
        }
        if self.limiter.is_full() {
            hub.resolve(Problem::RateLimited);
        }
        let sealed = hub.envelope.seal(packet);
        match context.send(to, hub.config.port, sealed) {
            Ok(()) => Ok(Sent::Accepted),
            Err(failure) => handle_send_failure(hub, to, now, failure),
        }
    }
}

/// Reports the first send failure to a peer as an incident. Later ones are only counted,
/// until a message from the peer arrives and it is reachable again.
fn handle_send_failure(
    hub: &Hub,
    to: NodeId,
    now: Timestamp,
    failure: Failure<SendError>,
) -> Result<Sent, ExitReason> {
    let (severity, sent) = match failure.error() {
        SendError::Unreachable { .. } => (Severity::Warning, Sent::Unreachable),
        SendError::QueueFull { .. } => (Severity::Warning, Sent::Dropped),
        SendError::TooLong { .. } => (Severity::Error, Sent::Dropped),
        SendError::Closed { .. } => return Err(failure.escalate()),
    };
    hub.count(|counts| counts.refused += 1);
    if hub.with_reports(|reports| reports.record_send_failure(to, now)) {
        failure.report_unless_planned(severity);
    } else {
        failure.into_error();
    }
    Ok(sent)
}

const SECOND: u64 = 1_000_000_000;

/// A token bucket that holds one second's worth of sends and refills continuously. Tokens
/// are scaled by nanoseconds per second to avoid rounding losses.
#[derive(Debug)]
struct RateLimiter {
    per_second: u64,
    tokens: u64,
    refilled_at: Timestamp,
}

impl RateLimiter {
    /// Creates a full bucket.
    fn new(per_second: u32, now: Timestamp) -> Self {
        let per_second = u64::from(per_second);
        Self {
            per_second,
            tokens: per_second * SECOND,
            refilled_at: now,
        }
    }

    /// Returns `true` if the bucket is within two sends of full.
    const fn is_full(&self) -> bool {
        self.tokens + 2 * SECOND >= self.per_second * SECOND
    }

    /// Takes one token. Returns `false` if none is left, or if a low-priority packet would
    /// use the half reserved for high-priority packets.
    fn take(&mut self, now: Timestamp, priority: Priority) -> bool {
        let since = u64::try_from(now.since(self.refilled_at).as_nanos()).unwrap_or(u64::MAX);
        self.refilled_at = self.refilled_at.max(now);
        let size = self.per_second * SECOND;
        let gained = since.min(SECOND) * self.per_second;
        self.tokens = size.min(self.tokens + gained);
        let reserved = match priority {
            Priority::High => 0,
            Priority::Low => size / 2,
        };
        let taken = self.tokens >= reserved + SECOND;
        if taken {
            self.tokens -= SECOND;
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drain(limiter: &mut RateLimiter, now: u64, priority: Priority) -> u32 {
        let mut taken = 0;
        while limiter.take(Timestamp(now), priority) {
            taken += 1;
        }
        taken
    }

    #[test]
    fn half_of_the_burst_is_reserved_for_high_priority() {
        let mut limiter = RateLimiter::new(10, Timestamp::ZERO);
        assert_eq!(drain(&mut limiter, 0, Priority::Low), 5);
        assert_eq!(drain(&mut limiter, 0, Priority::High), 5);
    }

    #[test]
    fn tokens_refill_evenly_up_to_the_burst() {
        let mut limiter = RateLimiter::new(10, Timestamp::ZERO);
        assert_eq!(drain(&mut limiter, 0, Priority::High), 10);
        assert_eq!(drain(&mut limiter, SECOND / 10 - 1, Priority::High), 0);
        assert_eq!(drain(&mut limiter, SECOND / 10, Priority::High), 1);
        assert_eq!(drain(&mut limiter, 100 * SECOND, Priority::High), 10);
    }
}
