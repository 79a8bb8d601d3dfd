//! The deadline and the trace of a call to an actor.
//!
//! Between nodes they precede the message in a frame of their own, which earlier releases ignore.
//! Within the message, a [`Caller`] is encoded as nothing, and decoded from a thread-local.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::cluster::message::truncated;
use crate::runtime::Timestamp;
use crate::telemetry::spans::CallTrace;

thread_local! {
    static RECEIVED: Cell<Option<Caller>> = const { Cell::new(None) };
}

/// The facts about a call that its receiver needs, with times on this node's clock.
#[derive(Clone)]
pub(crate) struct Caller {
    /// The time at which the caller stops waiting.
    pub(crate) deadline: Timestamp,
    /// The time by which a reply should be sent, so that it arrives before that.
    pub(crate) reply_by: Timestamp,
    pub(crate) trace: Option<Arc<CallTrace>>,
    /// Whether it is on another node, whose cancellation can arrive long after the deadline.
    pub(crate) is_remote: bool,
}

/// The microseconds until `deadline` and until `reply_by`, and the trace. More may follow.
type Encoded<'a> = (u64, u64, Option<&'a str>);

impl Caller {
    /// A caller whose timeout has not started, or whose release does not send it.
    pub(crate) const UNLIMITED: Self = Self {
        deadline: Timestamp::MAX,
        reply_by: Timestamp::MAX,
        trace: None,
        is_remote: false,
    };

    pub(crate) fn new(now: Timestamp, limit: Duration, trace: Option<Arc<CallTrace>>) -> Self {
        Self {
            deadline: now + limit,
            reply_by: now + limit.saturating_sub(limit / 8),
            trace,
            is_remote: false,
        }
    }

    pub(super) fn encode(&self, now: Timestamp) -> Vec<u8> {
        let until = |time: Timestamp| time.0.saturating_sub(now.0).div_ceil(1_000);
        let trace = self.trace.as_ref().map(|trace| &*trace.context);
        let encoded: Encoded<'_> = (until(self.deadline), until(self.reply_by), trace);
        postcard::to_vec(&encoded).unwrap_or_default()
    }

    pub(crate) fn decode(now: Timestamp, bytes: &[u8]) -> Option<Self> {
        let (deadline, reply_by, trace): Encoded<'_> = postcard::from_bytes(bytes).ok()?;
        Some(Self {
            deadline: now + Duration::from_micros(deadline),
            reply_by: now + Duration::from_micros(reply_by),
            trace: trace.map(|context| CallTrace::remote(truncated(context))),
            is_remote: true,
        })
    }

    /// Runs `decode`, which must not panic, and gives `caller` to the message that it decodes.
    pub(super) fn decoding<T>(caller: Option<Self>, decode: impl FnOnce() -> T) -> T {
        RECEIVED.set(caller);
        let decoded = decode();
        RECEIVED.set(None);
        decoded
    }
}

impl Serialize for Caller {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_unit()
    }
}

impl<'de> Deserialize<'de> for Caller {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <()>::deserialize(deserializer)?;
        Ok(RECEIVED.take().unwrap_or(Self::UNLIMITED))
    }
}
