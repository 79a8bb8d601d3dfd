//! Derives a node's protocol phases from its events.

use std::collections::BTreeSet;

use steadfast_base::event::{
    CoordinationEvent, ElectionEvent as E, Event, LockEvent as L, MembershipEvent as M, StoreEvent,
    SupervisionEvent as S,
};
use steadfast_base::label::Label;
use steadfast_base::runtime::{NodeId, StorageOperation};
use steadfast_base::types::ProcessId;

use super::protocol_phase::ProtocolPhase;
use crate::trace::{DiskEvent, NodeEvent, TraceEvent};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Down,
    /// No child has started yet.
    Booting,
    Running,
}

/// The protocol state of one node. Memory is bounded by its operations in progress.
#[derive(Debug, Clone, Default)]
pub(super) struct NodePhases {
    stage: Stage,
    /// Whether the node is reading files, which happens only at startup.
    is_reading: bool,
    is_electing: bool,
    /// The indexes of the last log entries that it has stored and applied.
    stored: u64,
    applied: u64,
    /// The files with unsynced appends and replacements.
    appended: BTreeSet<Label>,
    replaced: BTreeSet<Label>,
    /// The numbers of locks and leaderships that it holds, and whose entries it has yet to remove.
    held: u32,
    releasing: u32,
    restarting: BTreeSet<(ProcessId, Label)>,
    suspected: BTreeSet<NodeId>,
    stopping: u32,
}

impl NodePhases {
    /// Returns the node's current phases; none while it is down.
    pub(super) fn now(&self) -> impl Iterator<Item = ProtocolPhase> {
        use ProtocolPhase as P;
        let busy = [
            (P::Booting, self.stage == Stage::Booting || self.is_reading),
            (P::Electing, self.is_electing),
            (P::Writing, !self.appended.is_empty()),
            (P::Replicating, self.stored > self.applied),
            (P::Replacing, !self.replaced.is_empty()),
            (P::Holding, self.held > 0),
            (P::HandingOver, self.releasing > 0),
            (P::Restarting, !self.restarting.is_empty()),
            (P::Suspecting, !self.suspected.is_empty()),
            (P::Stopping, self.stopping > 0),
        ];
        let idle = (P::Idle, busy.iter().all(|(_, is)| !is));
        let all = busy.into_iter().chain([idle]);
        let is_up = self.stage != Stage::Down;
        all.filter(move |(_, is)| *is && is_up)
            .map(|(phase, _)| phase)
    }

    /// Processes an event of the node.
    pub(super) fn observe(&mut self, event: &TraceEvent) {
        match event {
            TraceEvent::Node(event) => self.node(event),
            TraceEvent::Disk(event) => self.disk(event),
            TraceEvent::Core(Event::Supervision(event)) => self.supervision(event),
            TraceEvent::Core(Event::Store(event)) => self.store(event),
            TraceEvent::Core(Event::Coordination(event)) => self.coordination(event),
            TraceEvent::Core(Event::Membership(event)) => match event {
                M::MemberSuspected { member } => drop(self.suspected.insert(member.node)),
                M::MemberRefuted { member }
                | M::MemberDown { member }
                | M::MemberLeft { member } => drop(self.suspected.remove(&member.node)),
                M::MemberUp { .. }
                | M::IdentityRenewed { .. }
                | M::Departed { .. }
                | M::ForeignCluster { .. } => {}
            },
            TraceEvent::Core(
                Event::Process(_) | Event::Boot(_) | Event::Registry(_) | Event::Failure(_),
            )
            | TraceEvent::Run(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Fault(_) => {}
        }
    }

    fn node(&mut self, event: &NodeEvent) {
        match event {
            NodeEvent::Started { .. } => {
                *self = Self {
                    stage: Stage::Booting,
                    ..Self::default()
                };
            }
            NodeEvent::Crashed { .. } | NodeEvent::Stopped { .. } => *self = Self::default(),
            NodeEvent::Stopping { .. } => self.stopping += 1,
            NodeEvent::Paused | NodeEvent::Resumed => {}
        }
    }

    fn disk(&mut self, event: &DiskEvent) {
        let DiskEvent::Done {
            operation, file, ..
        } = event
        else {
            return;
        };
        match operation {
            StorageOperation::Read => self.is_reading = true,
            StorageOperation::Append => drop(self.appended.insert(file.clone())),
            StorageOperation::Replace => drop(self.replaced.insert(file.clone())),
            StorageOperation::Sync | StorageOperation::Remove => {
                self.is_reading = false;
                self.appended.remove(file);
                self.replaced.remove(file);
            }
            StorageOperation::List => {}
        }
    }

    fn supervision(&mut self, event: &S) {
        match event {
            S::RestartScheduled {
                supervisor, child, ..
            } => drop(self.restarting.insert((*supervisor, child.clone()))),
            S::ChildStarted {
                supervisor, child, ..
            }
            | S::ChildRemoved { supervisor, child }
            | S::RestartCancelled { supervisor, child } => {
                if self.stage == Stage::Booting {
                    self.stage = Stage::Running;
                }
                self.restarting.remove(&(*supervisor, child.clone()));
            }
            S::SupervisorStopping { supervisor, .. } => {
                self.stopping += 1;
                self.restarting.retain(|(known, _)| known != supervisor);
            }
            S::SupervisorStopped { .. } => self.stopping = self.stopping.saturating_sub(1),
            S::SupervisorStarted { .. }
            | S::SupervisorReconfigured { .. }
            | S::ChildAdded { .. }
            | S::ChildStartFailed { .. }
            | S::ChildIgnored { .. }
            | S::ChildExited { .. }
            | S::ChildStopping { .. }
            | S::ChildKilled { .. }
            | S::ChildLimitExceeded { .. }
            | S::IntensityExceeded { .. }
            | S::AutoShutdown { .. } => {}
        }
    }

    fn store(&mut self, event: &StoreEvent) {
        match event {
            StoreEvent::Opened { entries, .. } => {
                self.stored = entries.last().map_or(0, |entry| entry.at.index);
            }
            StoreEvent::Voted { .. } => self.is_electing = true,
            StoreEvent::Led { .. } => self.is_electing = false,
            StoreEvent::Stored { entries, .. } => {
                self.is_electing = false;
                self.stored = entries.last().map_or(self.stored, |entry| entry.at.index);
            }
            StoreEvent::Truncated { since, .. } => self.stored = since.saturating_sub(1),
            StoreEvent::Installed { last, .. } | StoreEvent::Applied { last, .. } => {
                self.applied = last.index;
            }
        }
    }

    fn coordination(&mut self, event: &CoordinationEvent) {
        match event {
            CoordinationEvent::Lock(L::Granted { .. })
            | CoordinationEvent::Election(E::Elected { .. } | E::Resumed { .. }) => self.held += 1,
            CoordinationEvent::Lock(L::Released { .. } | L::Lost { .. })
            | CoordinationEvent::Election(E::Resigned { .. } | E::Lost { .. }) => {
                self.held = self.held.saturating_sub(1);
                self.releasing += 1;
            }
            CoordinationEvent::Lock(L::Removed { .. })
            | CoordinationEvent::Election(E::Removed { .. }) => {
                self.releasing = self.releasing.saturating_sub(1);
            }
            CoordinationEvent::Lock(
                L::Requested { .. }
                | L::Queued { .. }
                | L::Refused { .. }
                | L::Withdrawn { .. }
                | L::Downgraded { .. }
                | L::RevocationRequested { .. },
            )
            | CoordinationEvent::Election(
                E::Campaigned { .. }
                | E::Proclaimed { .. }
                | E::Refused { .. }
                | E::Withdrawn { .. }
                | E::Observed { .. },
            )
            | CoordinationEvent::Session(_)
            | CoordinationEvent::Barrier(_)
            | CoordinationEvent::Counter(_)
            | CoordinationEvent::Consensus(_) => {}
        }
    }
}
