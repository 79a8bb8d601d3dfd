//! Rows for the holders of leaderships, locks and names.

use std::collections::BTreeMap;

use steadfast_base::event::{
    CoordinationEvent, ElectionEvent, Event, LockEvent, LogEntry, ProcessEvent, RegistryEvent,
    StoreEvent,
};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;
use steadfast_base::types::{Key as RegistryKey, ProcessId};

use super::rows::{Bar, Group, OpenBars, Point, Row, Rows, Style};
use crate::trace::{NodeEvent, Record, TraceEvent};

/// Identifies something that is held. Unique per holder node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Holding {
    /// Leadership of a log, identified by its store.
    Log(Label),
    /// An election with session and term.
    Election(Label, u64, u64),
    /// A lock with session and token.
    Lock(Label, u64, u64),
    /// A name with its registry and its holder.
    Name(Label, String, ProcessId),
}

struct Holders<'a> {
    open: OpenBars<(NodeId, Holding)>,
    rows: &'a mut Rows,
    at: Point,
    node: NodeId,
    paths: BTreeMap<ProcessId, Label>,
}

pub(super) fn draw(records: &[Record], rows: &mut Rows) {
    let mut holders = Holders {
        open: OpenBars::new(),
        rows,
        at: Point::START,
        node: NodeId(0),
        paths: BTreeMap::new(),
    };
    for record in records {
        let Some(node) = record.node else {
            continue;
        };
        holders.at = Point::from_record(record);
        holders.node = node;
        match &record.event {
            TraceEvent::Node(NodeEvent::Crashed { .. }) => {
                holders.node_ended("its node crashed", Style::Bad);
            }
            TraceEvent::Node(NodeEvent::Stopped { .. }) => {
                holders.node_ended("its node stopped", Style::Normal);
            }
            TraceEvent::Core(Event::Process(ProcessEvent::Spawned { process, path, .. })) => {
                holders.paths.insert(*process, path.clone());
            }
            TraceEvent::Core(Event::Store(event)) => holders.log(event),
            TraceEvent::Core(Event::Coordination(CoordinationEvent::Lock(event))) => {
                holders.lock(event);
            }
            TraceEvent::Core(Event::Coordination(CoordinationEvent::Election(event))) => {
                holders.election(event);
            }
            TraceEvent::Core(Event::Registry(event)) => holders.name(event),
            TraceEvent::Core(_)
            | TraceEvent::Run(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => {}
        }
    }
    holders.open.finish(holders.rows);
}

impl Holders<'_> {
    fn begin(&mut self, holding: Holding, row: Row, text: String) {
        let bar = Bar::new(self.at, text).on([self.node]);
        self.open.begin(self.rows, (self.node, holding), row, bar);
    }

    fn end(&mut self, holding: Holding, end: &str, style: Style) {
        let key = (self.node, holding);
        self.open.end(self.rows, &key, self.at, end, style);
    }

    fn node_ended(&mut self, end: &str, style: Style) {
        let node = self.node;
        let should_end = |(holder, _): &(NodeId, Holding)| *holder == node;
        self.open
            .end_all(self.rows, self.at, end, style, should_end);
    }

    /// Tracks leadership of a log, which lasts until the leader sees a later term.
    fn log(&mut self, event: &StoreEvent) {
        let last =
            |entries: &[LogEntry]| entries.last().map(|entry| (entry.at.term, entry.at.leader));
        let (store, seen) = match event {
            StoreEvent::Led { store, term } => {
                let row = Row::new(Group::Leaders, format!("log {store}"));
                let text = format!("{} leads in term {term}", self.node);
                self.begin(Holding::Log(store.clone()), row, text);
                return;
            }
            StoreEvent::Voted {
                store, candidate, ..
            } => (store, Some(*candidate)),
            StoreEvent::Stored { store, entries } => {
                (store, last(entries).map(|(_, leader)| leader))
            }
            StoreEvent::Installed { store, last } => (store, Some(last.leader)),
            StoreEvent::Opened { .. }
            | StoreEvent::Truncated { .. }
            | StoreEvent::Applied { .. } => return,
        };
        if seen.is_some_and(|leader| leader != self.node) {
            let holding = Holding::Log(store.clone());
            self.end(holding, "saw a later term", Style::Normal);
        }
    }

    fn election(&mut self, event: &ElectionEvent) {
        use ElectionEvent as E;
        match event {
            E::Elected {
                election,
                session,
                term,
                ..
            }
            | E::Resumed {
                election,
                session,
                term,
            } => {
                let row = Row::new(Group::Leaders, election.as_str());
                let text = format!("{} leads, {term}, session {}", self.node, session.0);
                let holding = Holding::Election(election.clone(), session.0, term.0.0);
                self.begin(holding, row, text);
            }
            E::Resigned {
                election,
                session,
                term,
                ..
            } => {
                let holding = Holding::Election(election.clone(), session.0, term.0.0);
                self.end(holding, "resigned", Style::Normal);
            }
            E::Lost {
                election,
                session,
                term,
                cause,
                ..
            } => {
                let holding = Holding::Election(election.clone(), session.0, term.0.0);
                self.end(holding, &format!("lost: {cause}"), Style::Bad);
            }
            E::Campaigned { .. }
            | E::Proclaimed { .. }
            | E::Refused { .. }
            | E::Withdrawn { .. }
            | E::Removed { .. }
            | E::Observed { .. } => {}
        }
    }

    fn lock(&mut self, event: &LockEvent) {
        use LockEvent as E;
        match event {
            E::Granted {
                lock,
                kind,
                session,
                token,
                ..
            }
            | E::Downgraded {
                lock,
                kind,
                session,
                token,
            } => {
                let row = Row::new(Group::Locks, lock.as_str());
                let text = format!("{}: {kind}, {token}, session {}", self.node, session.0);
                let holding = Holding::Lock(lock.clone(), session.0, token.0.0);
                self.begin(holding, row, text);
            }
            E::Released {
                lock,
                session,
                token,
                ..
            } => {
                let holding = Holding::Lock(lock.clone(), session.0, token.0.0);
                self.end(holding, "released", Style::Normal);
            }
            E::Lost {
                lock,
                session,
                token,
                cause,
                ..
            } => {
                let holding = Holding::Lock(lock.clone(), session.0, token.0.0);
                self.end(holding, &format!("lost: {cause}"), Style::Bad);
            }
            E::Requested { .. }
            | E::Queued { .. }
            | E::Refused { .. }
            | E::Withdrawn { .. }
            | E::RevocationRequested { .. }
            | E::Removed { .. } => {}
        }
    }

    /// Tracks registered names. Every node emits an event for each name that it sees, so
    /// only the events of the holder's node are used.
    fn name(&mut self, event: &RegistryEvent) {
        use RegistryEvent as E;
        let holding = |registry: &Label, key: &RegistryKey, process: ProcessId| {
            let is_here = process.node == self.node;
            is_here.then(|| Holding::Name(registry.clone(), key.to_string(), process))
        };
        if let E::NameRegistered {
            registry,
            key,
            process,
            ..
        } = event
            && let Some(holding) = holding(registry, key, *process)
        {
            let row = Row::new(Group::Names, format!("{registry} {key}"));
            let path = self.paths.get(process).map_or("", Label::as_str);
            self.begin(holding, row, format!("{path} {process}"));
        } else if let E::NameUnregistered {
            registry,
            key,
            process,
            cause,
            ..
        } = event
            && let Some(holding) = holding(registry, key, *process)
        {
            self.end(holding, &cause.to_string(), Style::Normal);
        } else if let E::ConflictLost {
            registry,
            key,
            winner,
            loser,
            ..
        } = event
            && let Some(holding) = holding(registry, key, *loser)
        {
            self.end(holding, &format!("lost to {winner}"), Style::Bad);
        }
    }
}
