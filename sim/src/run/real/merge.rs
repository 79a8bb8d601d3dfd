//! Merges the events of several processes in time order.
//!
//! Each process reports its events in order, stamped by a clock that all processes share.
//! An event caused by a message is stamped later than the send, so time order respects
//! causality.

use std::collections::{BTreeMap, VecDeque};

use steadfast::runtime::NodeId;

use crate::check::EncodedFact;
use crate::trace::TraceEvent;

/// A timestamped event for the trace.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Event {
    pub(super) time: u64,
    pub(super) node: Option<NodeId>,
    pub(super) event: TraceEvent,
    pub(super) fact: Option<EncodedFact>,
}

#[derive(Debug, Default)]
struct Source {
    waiting: VecDeque<Event>,
    /// The watermark: no older event will arrive from this source.
    watermark: u64,
}

/// Buffers events until no older event can arrive.
#[derive(Debug, Default)]
pub(super) struct Merge {
    /// The sources by node. `None` is the controller.
    sources: BTreeMap<Option<NodeId>, Source>,
    waiting: usize,
}

impl Merge {
    /// The maximum number of events buffered while waiting for a paused process.
    pub(super) const WAITING_MAX: usize = 2_000_000;

    /// Activates a source at `time`.
    pub(super) fn begin(&mut self, source: Option<NodeId>, time: u64) {
        let source = self.sources.entry(source).or_default();
        source.watermark = time;
    }

    /// Adds an event from a source.
    pub(super) fn push(&mut self, source: Option<NodeId>, mut event: Event) {
        let source = self.sources.entry(source).or_default();
        let last = source.waiting.back().map_or(0, |last| last.time);
        event.time = event.time.max(last);
        source.watermark = source.watermark.max(event.time);
        source.waiting.push_back(event);
        self.waiting += 1;
    }

    /// Advances a source's watermark to `time`.
    pub(super) fn advance(&mut self, source: Option<NodeId>, time: u64) {
        let source = self.sources.entry(source).or_default();
        source.watermark = source.watermark.max(time);
    }

    /// Deactivates a source until it [begins](Self::begin) again.
    pub(super) fn end(&mut self, source: Option<NodeId>) {
        self.sources.entry(source).or_default().watermark = u64::MAX;
    }

    /// Returns the next event in time order, if it can be determined.
    pub(super) fn next(&mut self) -> Option<Event> {
        let heads = self
            .sources
            .iter()
            .filter_map(|(source, queue)| Some((queue.waiting.front()?.time, *source)));
        let (time, first) = heads.min()?;
        let is_known = |source: &Source| !source.waiting.is_empty() || source.watermark >= time;
        if !self.sources.values().all(is_known) {
            return None;
        }
        self.waiting -= 1;
        self.sources.get_mut(&first)?.waiting.pop_front()
    }

    /// Returns whether too many events are buffered.
    pub(super) const fn is_full(&self) -> bool {
        self.waiting > Self::WAITING_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::NodeEvent;
    use crate::trace::fixture::note;

    const N1: Option<NodeId> = Some(NodeId(1));
    const N2: Option<NodeId> = Some(NodeId(2));

    fn event(node: Option<NodeId>, time: u64) -> Event {
        let event = TraceEvent::Node(NodeEvent::Paused);
        Event {
            time,
            node,
            event,
            fact: None,
        }
    }

    fn times(merge: &mut Merge) -> Vec<u64> {
        std::iter::from_fn(|| merge.next().map(|event| event.time)).collect()
    }

    #[test]
    fn events_are_buffered_until_every_watermark_passes() {
        let mut merge = Merge::default();
        merge.begin(N1, 0);
        merge.begin(N2, 0);
        merge.push(N1, event(N1, 10));
        merge.push(N1, event(N1, 30));
        assert!(times(&mut merge).is_empty());
        merge.push(N2, event(N2, 20));
        assert_eq!(times(&mut merge), [10, 20]);
        merge.advance(N2, 29);
        assert!(times(&mut merge).is_empty());
        merge.end(N2);
        assert_eq!(times(&mut merge), [30]);
    }

    #[test]
    fn restarted_source_holds_back_later_events() {
        let mut merge = Merge::default();
        merge.begin(N1, 0);
        merge.end(N2);
        merge.push(N1, event(N1, 10));
        assert_eq!(times(&mut merge), [10]);
        merge.begin(N2, 15);
        merge.push(N1, event(N1, 20));
        assert!(times(&mut merge).is_empty());
        merge.push(N2, event(N2, 25));
        assert_eq!(times(&mut merge), [20]);
    }

    #[test]
    fn order_of_a_source_is_kept() {
        let mut merge = Merge::default();

        for (time, text) in [(10, "a"), (9, "b")] {
            let mut noted = event(N1, time);
            noted.event = note(text);
            merge.push(N1, noted);
        }
        merge.end(N1);
        let events: Vec<_> = std::iter::from_fn(|| merge.next()).collect();
        assert_eq!(events[0].event, note("a"));
        assert_eq!((events[1].time, &events[1].event), (10, &note("b")));
    }
}
