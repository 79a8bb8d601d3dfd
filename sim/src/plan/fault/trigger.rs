//! Matching of trace events against episode triggers.

use steadfast::Label;
use steadfast::event::{Event, ProcessEvent};
use steadfast::runtime::NodeId;

use crate::plan::fault::episode::Start;
use crate::plan::fault::episode::Trigger;
use crate::run::injector::event_subject::name;
use crate::plan::event::kind::Kind;
use crate::plan::event::kind::KindSet;
use crate::plan::event::NetEvent;
use crate::plan::event::TraceEvent;

/// The prefix that distinguishes an event trigger from the text of a note trigger.
const MARK: &str = "@event ";

/// The separator between the start event and the end event.
const UNTIL: &str = " until ";

impl Trigger {
    /// Creates a trigger for any trace event, given the [name](crate::trace::EventKind) of
    /// its kind, such as `store.led`.
    ///
    /// A name that ends with a dot matches all kinds with that prefix: `store.`. It may be
    /// followed by a space and a prefix of the name of the event's subject:
    /// `disk.replace store/snapshot`, `child.started worker`.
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
    /// let asked = "coordination.lock.request";
    /// let asking = Trigger::between(asked, "coordination.lock.withdrawn");
    /// # assert_ne!(asking, Trigger::event(asked));
    /// ```
    #[must_use]
    pub fn between(first: &str, last: &str) -> Self {
        Self::Note(format!("{MARK}{first}{UNTIL}{last}").into())
    }

    /// Returns the event specification of a trigger created by [`event`](Self::event) or
    /// [`between`](Self::between).
    pub(crate) fn event_words(&self) -> Option<&str> {
        match self {
            Self::Note(text) => text.strip_prefix(MARK),
            Self::Restart
            | Self::ChildStarted(_)
            | Self::SupervisorStopping
            | Self::AbnormalExit
            | Self::NodeStarted(_)
            | Self::MessageSent { .. }
            | Self::Led
            | Self::LeaderStored
            | Self::FollowerStored
            | Self::LeaderApplied => None,
        }
    }
}

impl Start {
    /// Checks that all event names exist. The error holds the first unknown name.
    pub(crate) fn check_events(&self) -> Result<(), String> {
        Awaited::of(self).map(drop)
    }
}

/// A pattern for an awaited event.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Awaited {
    pub(super) kinds: KindSet,
    only: Only,
}

/// A filter on the events of a kind.
#[derive(Debug, Clone, PartialEq)]
enum Only {
    Any,
    /// Events whose subject has this name.
    Named(Label),
    /// Events whose subject's name has this prefix.
    About(Label),
    /// Events of this node.
    Of(NodeId),
    /// Events of the store's leader (`true`) or of all other nodes (`false`).
    OfLeader(bool),
    Abnormal,
    OnLink(NodeId, NodeId),
}

impl Awaited {
    /// Returns the patterns of the events that start and end an episode. The error holds an
    /// unknown event name.
    pub(super) fn of(start: &Start) -> Result<(Option<Self>, Option<Self>), String> {
        let Start::On { event, .. } = start else {
            return Ok((None, None));
        };
        if let Some(words) = event.event_words() {
            return Ok(match words.split_once(UNTIL) {
                None => (Some(Self::named(words)?), None),
                Some((first, last)) => (Some(Self::named(first)?), Some(Self::named(last)?)),
            });
        }
        let (kind, only) = match event {
            Trigger::Restart => (Kind::ChildRestartScheduled, Only::Any),
            Trigger::ChildStarted(child) => (Kind::ChildStarted, Only::Named(child.clone())),
            Trigger::SupervisorStopping => (Kind::SupervisorStopping, Only::Any),
            Trigger::AbnormalExit => (Kind::ProcessExited, Only::Abnormal),
            Trigger::NodeStarted(node) => (Kind::NodeStarted, Only::Of(*node)),
            Trigger::MessageSent { from, to } => (Kind::MessageSent, Only::OnLink(*from, *to)),
            Trigger::Led => (Kind::StoreLed, Only::Any),
            Trigger::LeaderStored => (Kind::StoreStored, Only::OfLeader(true)),
            Trigger::FollowerStored => (Kind::StoreStored, Only::OfLeader(false)),
            Trigger::LeaderApplied => (Kind::StoreApplied, Only::OfLeader(true)),
            Trigger::Note(prefix) => (Kind::Note, Only::About(prefix.clone())),
        };
        let kinds = KindSet::of(&[kind]);
        Ok((Some(Self { kinds, only }), None))
    }

    fn named(words: &str) -> Result<Self, String> {
        let (name, about) = words.split_once(' ').unwrap_or((words, ""));
        let kinds = KindSet::named(name);
        if kinds.is_empty() {
            return Err(name.to_owned());
        }
        let only = match about {
            "" => Only::Any,
            about => Only::About(about.into()),
        };
        Ok(Self { kinds, only })
    }

    /// Returns whether an event of a matching kind passes the filter. `leads` is whether
    /// its node is the leader of a store.
    pub(super) fn is(&self, node: Option<NodeId>, leads: bool, event: &TraceEvent) -> bool {
        match &self.only {
            Only::Any => true,
            Only::Named(whole) => name(event) == Some(whole),
            Only::About(prefix) => name(event).is_some_and(|name| name.starts_with(&**prefix)),
            Only::Of(named) => node == Some(*named),
            Only::OfLeader(wanted) => leads == *wanted,
            Only::Abnormal => matches!(
                event,
                TraceEvent::Core(Event::Process(ProcessEvent::Exited { reason, .. }))
                    if reason.is_abnormal()
            ),
            Only::OnLink(from, to) => matches!(
                event,
                TraceEvent::Net(NetEvent::Sent { message, .. })
                    if (message.from, message.to) == (*from, *to)
            ),
        }
    }
}
