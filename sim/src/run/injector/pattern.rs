//! Matching of trace events against episode triggers.

use steadfast_base::event::{Event, ProcessEvent};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use super::event_subject::name;
use crate::fault::{Start, Trigger, split_event};
use crate::plan::event::{Kind, KindSet};
use crate::trace::{NetEvent, TraceEvent};

/// A pattern for an awaited event.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct EventPattern {
    pub(crate) kinds: KindSet,
    filter: Filter,
}

/// A filter on the events of a kind.
#[derive(Debug, Clone, PartialEq)]
enum Filter {
    Any,
    /// Events whose subject has this name.
    Named(Label),
    /// Events whose subject's name has this prefix.
    Prefix(Label),
    /// Events of this node.
    OnNode(NodeId),
    /// Events of the store's leader.
    OfLeader,
    /// Events of all other nodes.
    OfFollower,
    Abnormal,
    OnLink(NodeId, NodeId),
}

impl EventPattern {
    /// Returns the patterns of the events that start an episode, in order, and of the one that
    /// ends it.
    pub(super) fn from_start(start: &Start) -> (Vec<Self>, Option<Self>) {
        let Start::On { event, .. } = start else {
            return (Vec::new(), None);
        };
        let (kind, filter) = match event {
            Trigger::Restart => (Kind::ChildRestartScheduled, Filter::Any),
            Trigger::ChildStarted(child) => (Kind::ChildStarted, Filter::Named(child.clone())),
            Trigger::SupervisorStopping => (Kind::SupervisorStopping, Filter::Any),
            Trigger::AbnormalExit => (Kind::ProcessExited, Filter::Abnormal),
            Trigger::NodeStarted(node) => (Kind::NodeStarted, Filter::OnNode(*node)),
            Trigger::MessageSent { from, to } => (Kind::MessageSent, Filter::OnLink(*from, *to)),
            Trigger::Led => (Kind::StoreLed, Filter::Any),
            Trigger::LeaderStored => (Kind::StoreStored, Filter::OfLeader),
            Trigger::FollowerStored => (Kind::StoreStored, Filter::OfFollower),
            Trigger::LeaderApplied => (Kind::StoreApplied, Filter::OfLeader),
            Trigger::Note(prefix) => (Kind::Note, Filter::Prefix(prefix.clone())),
            Trigger::Event(event) | Trigger::Timed(event, _) => {
                return (vec![Self::named(event)], None);
            }
            Trigger::Between { first, last } => {
                return (vec![Self::named(first)], Some(Self::named(last)));
            }
            Trigger::Sequence(events) => {
                return (
                    events.iter().map(|event| Self::named(event)).collect(),
                    None,
                );
            }
            // Moments are not in the trace.
            Trigger::Moment(_) => return (Vec::new(), None),
        };
        let kinds = KindSet::from_kinds(&[kind]);
        (vec![Self { kinds, filter }], None)
    }

    /// Returns the pattern of an event in the syntax of [`Trigger::event`].
    pub(crate) fn named(event: &str) -> Self {
        let (name, prefix) = split_event(event);
        let kinds = KindSet::named(name);
        let filter = match prefix {
            "" => Filter::Any,
            prefix => Filter::Prefix(prefix.into()),
        };
        Self { kinds, filter }
    }

    /// Returns whether an event of a matching kind passes the filter. `is_leader` is whether
    /// its node is the leader of a store.
    pub(crate) fn matches(
        &self,
        node: Option<NodeId>,
        is_leader: bool,
        event: &TraceEvent,
    ) -> bool {
        match &self.filter {
            Filter::Any => true,
            Filter::Named(whole) => name(node, event) == Some(whole),
            Filter::Prefix(prefix) => {
                name(node, event).is_some_and(|name| name.starts_with(&**prefix))
            }
            Filter::OnNode(named) => node == Some(*named),
            Filter::OfLeader => is_leader,
            Filter::OfFollower => !is_leader,
            Filter::Abnormal => matches!(
                event,
                TraceEvent::Core(Event::Process(ProcessEvent::Exited { reason, .. }))
                    if reason.is_abnormal()
            ),
            Filter::OnLink(from, to) => matches!(
                event,
                TraceEvent::Net(NetEvent::Sent { message, .. })
                    if (message.from, message.to) == (*from, *to)
            ),
        }
    }
}
