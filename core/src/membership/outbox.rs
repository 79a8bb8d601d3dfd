//! Rate-limited sending of packets, and handling of send failures.

use super::error::MembershipError;
use super::hub::Hub;
use super::packet::Packet;
use super::rate_limiter::RateLimiter;
use super::report_once::Problem;
use crate::failure::{Failure, Severity};
use crate::process::{Context, ExitReason};
use crate::runtime::{NodeId, SendError, Timestamp};

/// The outcome of sending a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sent {
    /// The network accepted the packet.
    Accepted,
    /// The packet was dropped locally or temporarily rejected.
    Withheld,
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
            return Ok(Sent::Withheld);
        }
        if !self.limiter.take(now, Packet::urgency(packet)) {
            hub.count(|counts| counts.over_ration += 1);
            if hub.with_reports(|reports| reports.is_new(Problem::RateLimited)) {
                let per_second = hub.config.sends_per_second_max;
                let error = MembershipError::RationExceeded { per_second };
                context.node().failure(error).report(Severity::Warning);
            }
            return Ok(Sent::Withheld);
        }
        if self.limiter.is_full() {
            hub.with_reports(|reports| reports.is_over(Problem::RateLimited));
        }
        let sealed = hub.cluster.seal(packet);
        match context.send(to, hub.config.port, sealed) {
            Ok(()) => Ok(Sent::Accepted),
            Err(failure) => settle(hub, to, now, failure),
        }
    }
}

/// Reports the first send failure to a peer as an incident. Later ones are only counted,
/// until a message from the peer arrives and it is reachable again.
fn settle(
    hub: &Hub,
    to: NodeId,
    now: Timestamp,
    failure: Failure<SendError>,
) -> Result<Sent, ExitReason> {
    let (severity, sent) = match failure.error() {
        SendError::Unreachable { .. } => (Severity::Warning, Sent::Unreachable),
        SendError::QueueFull { .. } => (Severity::Warning, Sent::Withheld),
        SendError::TooLong { .. } => (Severity::Error, Sent::Withheld),
        SendError::Closed { .. } => return Err(failure.escalate()),
    };
    hub.count(|counts| counts.refused += 1);
    if hub.with_reports(|reports| reports.refuse(to, now)) {
        failure.report(severity);
    } else {
        failure.into_error();
    }
    Ok(sent)
}
