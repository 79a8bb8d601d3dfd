//! The events that start and end episodes.
//!
//! [`Trigger`] is exhaustive and stored in capsules, so the triggers for named events are encoded in
//! the text of a [`Trigger::Note`]. Only this file prints and parses that text.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

/// The prefix that distinguishes an event trigger from the text of a note trigger.
const MARK: &str = "@event ";

/// The prefix of a trigger that is a sequence of events, and the separator of those events.
const SEQUENCE_MARK: &str = "@sequence ";
const THEN: &str = " then ";

/// The separator between the start event and the end event.
const UNTIL: &str = " until ";

/// The separators of a [`Timing`], which follows the event as `within 5..900 ms, plus 70 us`.
const WITHIN: &str = " within ";
const PLUS: &str = " ms, plus ";
const MICROS: &str = " us";

/// The times at which an event counts, and the delay from the event to the start of its episode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Timing {
    pub(crate) window: Range<Duration>,
    pub(crate) delay: Duration,
}

/// An event that starts an episode. For any other trace event, use [`Trigger::event`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Trigger {
    /// A supervisor scheduled a restart.
    Restart,
    /// The child with this id was started.
    ChildStarted(Label),
    /// A supervisor began stopping.
    SupervisorStopping,
    /// A process exited abnormally.
    AbnormalExit,
    /// A node started, including its first start.
    NodeStarted(NodeId),
    /// A message was sent on this link.
    MessageSent {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
    },
    /// A node became the leader of a replicated store.
    Led,
    /// The leader of a replicated store persisted entries, none of which is committed yet.
    LeaderStored,
    /// A follower persisted entries. They may be committed without the leader knowing yet.
    FollowerStored,
    /// The leader applied entries. They are committed, but responses may not have been sent
    /// yet.
    LeaderApplied,
    /// The workload recorded a note that starts with this text.
    Note(Label),
}

impl Trigger {
    /// Creates a trigger for any trace event, given the [name](crate::trace::EventKind) of
    /// its kind, such as `store.led`.
    ///
    /// A name that ends with a dot matches all kinds with that prefix: `store.`. It may be
    /// followed by a space and a prefix of the name of the event's subject:
    /// `disk.replace store/snapshot`, `child.started worker`. The subject of `store.stored` is
    /// `membership` or `data`, followed by `/leader` or `/follower`.
    ///
    /// ```
    /// use std::time::Duration;
    /// use steadfast_sim::fault::{Episode, Fault, Start, Target, Trigger};
    ///
    /// // The second snapshot of some node is written, and not yet synced.
    /// let crash = Episode {
    ///     fault: Fault::Crash { wipe_disk: false },
    ///     target: Target::Node(Target::EVENT_NODE),
    ///     start: Start::On { event: Trigger::event("disk.replace store/snapshot"), count: 2 },
    ///     duration: Some(Duration::from_secs(1)),
    /// };
    /// # let mut plan = steadfast_sim::Plan::new("doc", 1, 3);
    /// # plan.episodes.push(crash);
    /// # assert_eq!(plan.validate(), Ok(()));
    /// ```
    #[must_use]
    pub fn event(event: &str) -> Self {
        Self::Note(format!("{MARK}{event}").into())
    }

    /// Creates a trigger like [`event`](Self::event), with a second event that ends the
    /// episode when it occurs on any node. The episode's duration still applies.
    ///
    /// ```
    /// use steadfast_sim::fault::Trigger;
    ///
    /// // With `Fault::Hold`, the request arrives after it has been withdrawn.
    /// let request = "coordination.lock.request";
    /// let while_pending = Trigger::between(request, "coordination.lock.withdrawn");
    /// # assert_ne!(while_pending, Trigger::event(request));
    /// ```
    #[must_use]
    pub fn between(first: &str, last: &str) -> Self {
        Self::Note(format!("{MARK}{first}{UNTIL}{last}").into())
    }

    /// Creates a trigger for the last of several [events](Self::event) that occur in this order.
    ///
    /// The count of the episode's [start](super::Start::On) selects the occurrence of the first
    /// event. Each later one is the next occurrence after its predecessor, on any node. Episodes
    /// whose sequences begin alike form a chain of faults.
    ///
    /// ```
    /// use steadfast_sim::fault::Trigger;
    ///
    /// // The first election after a leader has stored a membership entry.
    /// let election = Trigger::sequence(&["store.stored membership/leader", "store.led"]);
    /// # assert_ne!(election, Trigger::event("store.led"));
    /// ```
    #[must_use]
    pub fn sequence(events: &[&str]) -> Self {
        Self::Note(format!("{SEQUENCE_MARK}{}", events.join(THEN)).into())
    }

    /// Creates a trigger like [`event`](Self::event), with a timing.
    pub(crate) fn timed(event: &str, Timing { window, delay }: &Timing) -> Self {
        let (first, end) = (window.start.as_millis(), window.end.as_millis());
        let delay = delay.as_micros();
        Self::event(&format!(
            "{event}{WITHIN}{first}..{end}{PLUS}{delay}{MICROS}"
        ))
    }

    /// Returns the event and the timing of a trigger created by [`timed`](Self::timed).
    pub(crate) fn timing(&self) -> Option<(&str, Timing)> {
        let (event, timing) = self.event_spec()?.split_once(WITHIN)?;
        let (window, delay) = timing.strip_suffix(MICROS)?.split_once(PLUS)?;
        let (first, end) = window.split_once("..")?;
        let millis = |text: &str| text.parse().ok().map(Duration::from_millis);
        let timing = Timing {
            window: millis(first)?..millis(end)?,
            delay: Duration::from_micros(delay.parse().ok()?),
        };
        Some((event, timing))
    }

    /// Returns the start events and the optional end event of a trigger created by
    /// [`event`](Self::event), [`between`](Self::between) or [`sequence`](Self::sequence).
    pub(crate) fn events(&self) -> Option<(Vec<&str>, Option<&str>)> {
        if let Some((event, _)) = self.timing() {
            return Some((vec![event], None));
        }
        let events = self.event_spec()?;
        if matches!(self, Self::Note(text) if text.starts_with(SEQUENCE_MARK)) {
            return Some((events.split(THEN).collect(), None));
        }
        Some(match events.split_once(UNTIL) {
            Some((first, last)) => (vec![first], Some(last)),
            None => (vec![events], None),
        })
    }

    /// Returns the text that names the events of such a trigger.
    pub(crate) fn event_spec(&self) -> Option<&str> {
        let Self::Note(text) = self else {
            return None;
        };
        text.strip_prefix(MARK)
            .or_else(|| text.strip_prefix(SEQUENCE_MARK))
    }
}

/// Splits an event of [`Trigger::events`] into the name of its kind and the prefix of its
/// subject, which may be empty.
pub(crate) fn split_event(event: &str) -> (&str, &str) {
    event.split_once(' ').unwrap_or((event, ""))
}
