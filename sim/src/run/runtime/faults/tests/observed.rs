//! The observed outcome of each message in a run.

use std::collections::BTreeMap;
use std::ops::Range;

use steadfast::failure::Severity;
use steadfast::runtime::{Clock, Identity, Network, NodeId, Port};

use super::ms;
use crate::record::Run;
use crate::run::scenario::ScenarioBuilder;
use crate::run::script::script;
use crate::trace::{DropCause, MessageId, NetEvent, TraceEvent};

/// The outcome of one message or duplicate, and its time since sending.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    /// The number of the copy is 0 for the original.
    Delivered(u8, u64),
    Dropped(DropCause, u64),
    Refused,
}

/// The send time and outcomes of every message, in arrival order.
pub(super) struct Observed {
    pub(super) sent: BTreeMap<MessageId, u64>,
    pub(super) effects: BTreeMap<MessageId, Vec<Effect>>,
    /// All arrivals in order.
    pub(super) arrivals: Vec<MessageId>,
}

impl Observed {
    pub(super) fn new(run: &Run) -> Self {
        let mut observed = Self {
            sent: BTreeMap::new(),
            effects: BTreeMap::new(),
            arrivals: Vec::new(),
        };
        for record in &run.trace {
            let TraceEvent::Net(event) = &record.event else {
                continue;
            };
            let after = |sent: &BTreeMap<MessageId, u64>, id| record.time - sent[id];
            let (id, effect) = match event {
                NetEvent::Sent { message, .. } => {
                    observed.sent.insert(*message, record.time);
                    observed.effects.entry(*message).or_default();
                    continue;
                }
                NetEvent::Delivered { message, copy } => {
                    observed.arrivals.push(*message);
                    let after = after(&observed.sent, message);
                    (*message, Effect::Delivered(*copy, after))
                }
                NetEvent::Dropped { message, cause } => {
                    let after = after(&observed.sent, message);
                    (*message, Effect::Dropped(*cause, after))
                }
                NetEvent::Refused { message } => (*message, Effect::Refused),
            };
            observed.effects.entry(id).or_default().push(effect);
        }
        observed
    }

    /// Returns the messages of one link with their send times and outcomes.
    pub(super) fn link(&self, from: u32, to: u32) -> impl Iterator<Item = (u64, &[Effect])> {
        let all = self.sent.iter();
        let sent = all.filter(move |(id, _)| is_on_link(id, from, to));
        sent.map(|(id, at)| (*at, self.effects[id].as_slice()))
    }

    /// Like `link`, for the messages that were sent within a range of milliseconds.
    pub(super) fn link_during(
        &self,
        from: u32,
        to: u32,
        span: Range<u64>,
    ) -> Vec<(u64, &[Effect])> {
        let is_within = |(at, _): &(u64, _)| span.contains(&(at / super::MILLISECOND));
        self.link(from, to).filter(is_within).collect()
    }

    /// Returns the latencies of messages sent on a link within a range of milliseconds.
    pub(super) fn delays(&self, from: u32, to: u32, span: Range<u64>) -> Vec<u64> {
        let sent = self.link_during(from, to, span).into_iter();
        let effects = sent.flat_map(|(_, effects)| effects);
        let delays = effects.filter_map(|effect| match effect {
            Effect::Delivered(0, after) => Some(*after),
            Effect::Delivered(..) | Effect::Dropped(..) | Effect::Refused => None,
        });
        delays.collect()
    }
}

pub(super) fn is_on_link(id: &MessageId, from: u32, to: u32) -> bool {
    (id.from, id.to) == (NodeId(from), NodeId(to))
}

/// Every node sends to every other one every 10 milliseconds.
pub(super) fn chatter() -> ScenarioBuilder {
    script().process(|context| async move {
        let runtime = context.runtime().clone();
        let me = runtime.node();
        let Ok(mut inbox) = runtime.bind(Port(1), 256) else {
            return;
        };
        let peers: Vec<_> = (1..=3).map(NodeId).filter(|peer| *peer != me).collect();
        let mut next = runtime.now();
        loop {
            for peer in &peers {
                if let Err(failure) = context.send(*peer, Port(1), vec![7]) {
                    failure.report(Severity::Warning);
                }
            }
            while inbox.try_receive().is_some() {}
            next = next + ms(10);
            runtime.sleep_until(next).await;
        }
    })
}
