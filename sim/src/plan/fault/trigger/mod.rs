//! The events that start and end episodes.

mod stored;

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

/// The times at which an event counts, and the delay from the event to the start of its episode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timing {
    pub(crate) window: Range<Duration>,
    pub(crate) delay: Duration,
}

/// The moments of a node that an episode waits for. `aim.rs` describes them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Moments {
    pub(super) node: NodeId,
    pub(super) window: Range<Duration>,
    pub(super) kind: MomentKind,
}

/// A [`Choice`](super::Choice) without its count, which the start of the episode has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum MomentKind {
    Any,
    Rare,
    Recovery,
    Nth,
    Named(String),
}

/// An event that starts an episode. For any other trace event, use [`Trigger::event`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "stored::Trigger", into = "stored::Trigger")]
#[non_exhaustive]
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
    /// Any trace event. See [`Trigger::event`].
    Event(Label),
    /// An event, and another that ends the episode. See [`Trigger::between`].
    Between {
        /// The event that starts the episode.
        first: Label,
        /// The event that ends it.
        last: Label,
    },
    /// Several events in this order. See [`Trigger::sequence`].
    Sequence(Vec<Label>),
    /// An event within a window of time, and a delay after it. Only a [`Swarm`](super::Swarm) creates
    /// this trigger.
    Timed(Label, Timing),
    /// A system call of a process host, or a step of any node. Only a [`Swarm`](super::Swarm) creates
    /// this trigger.
    Moment(Moments),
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
        Self::Event(event.into())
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
        let (first, last) = (first.into(), last.into());
        Self::Between { first, last }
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
        Self::Sequence(events.iter().copied().map(Label::from).collect())
    }

    /// Creates a trigger like [`event`](Self::event), with a timing.
    pub(crate) fn timed(event: &str, Timing { window, delay }: &Timing) -> Self {
        // The stored form has this precision, and a stored plan must run like the original.
        let whole_millis = |time: Duration| Duration::from_millis(time.as_millis() as u64);
        let timing = Timing {
            window: whole_millis(window.start)..whole_millis(window.end),
            delay: Duration::from_micros(delay.as_micros() as u64),
        };
        Self::Timed(event.into(), timing)
    }

    /// Returns the start events and the optional end event, if the trigger names them in the syntax
    /// of [`event`](Self::event).
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others name no event")]
    pub(crate) fn events(&self) -> Option<(Vec<&str>, Option<&str>)> {
        match self {
            Self::Event(event) | Self::Timed(event, _) => Some((vec![event], None)),
            Self::Between { first, last } => Some((vec![first], Some(last))),
            Self::Sequence(events) => Some((events.iter().map(Label::as_str).collect(), None)),
            _ => None,
        }
    }

    /// Returns `false` if a stored plan would have another trigger, because a text of this one contains
    /// the syntax of the stored form.
    pub(crate) fn can_be_stored(&self) -> bool {
        Self::from(stored::Trigger::from(self.clone())) == *self
    }
}

/// Splits an event of [`Trigger::events`] into the name of its kind and the prefix of its
/// subject, which may be empty.
pub(crate) fn split_event(event: &str) -> (&str, &str) {
    event.split_once(' ').unwrap_or((event, ""))
}
