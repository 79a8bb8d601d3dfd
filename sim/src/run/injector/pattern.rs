//! Matching of trace events against episode triggers.

use steadfast::Label;
use steadfast::event::{Event, ProcessEvent};
use steadfast::runtime::NodeId;

use super::event_subject::name;
use crate::fault::{Start, Trigger, split_event};
use crate::plan::event::{Kind, KindSet};
use crate::trace::{NetEvent, TraceEvent};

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
    /// Returns the patterns of the events that start and end an episode.
    pub(super) fn of(start: &Start) -> (Option<Self>, Option<Self>) {
        let Start::On { event, .. } = start else {
            return (None, None);
        };
        if let Some((first, last)) = event.events() {
            return (Some(Self::named(first)), last.map(Self::named));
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
        (Some(Self { kinds, only }), None)
    }

    fn named(event: &str) -> Self {
        let (name, prefix) = split_event(event);
        let kinds = KindSet::named(name);
        let only = match prefix {
            "" => Only::Any,
            prefix => Only::About(prefix.into()),
        };
        Self { kinds, only }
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
