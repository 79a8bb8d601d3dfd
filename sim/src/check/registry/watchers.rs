//! Checks that a subscriber receives every change exactly once and in order.

use std::collections::{BTreeMap, VecDeque};

use steadfast::Label;
use steadfast::event::{Event, RegistryEvent};
use steadfast::process::ProcessId;
use steadfast::registry::{Metadata, RegistryKey};
use steadfast::runtime::NodeId;

use super::answers::{list, scan};
use super::query::Asked;
use super::reading::{Heard, Reading, Row};
use super::view::Registration;
use super::views::{Views, registry};
use crate::check::framework::{Checker, Findings, checker_metadata, invariants, reset_node};
use crate::trace::{Record, TraceEvent};

invariants! {
    SNAPSHOT_MATCHES_SCAN = "a_snapshot_is_what_a_scan_finds":
        "a snapshot matches the current registrations";
    ONCE_AND_IN_ORDER = "a_watcher_sees_every_change_once":
        "changes are delivered once and in order";
    NO_MISSED_CHANGE = "a_watcher_misses_nothing": "a subscription misses no change";
}

/// Checks the subscription results that workloads note as [`Reading`]s against the node's
/// events.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | a snapshot matches the current registrations | a subscription's initial or resync snapshot differs from the current registrations | `a_snapshot_is_what_a_scan_finds` |
/// | changes are delivered once and in order | a subscription delivers a change that did not occur, is out of order, or is a duplicate | `a_watcher_sees_every_change_once` |
/// | a subscription misses no change | a subscription reports no pending changes although some are undelivered | `a_watcher_misses_nothing` |
///
/// A subscription that ended, or whose node crashed, is exempt. Memory is bounded by the
/// number of undelivered changes.
#[derive(Default)]
pub struct Watchers {
    views: Views,
    /// The open subscriptions, by node and number.
    watches: BTreeMap<(NodeId, u64), Watch>,
}

struct Watch {
    registry: Label,
    scope: Label,
    query: Asked,
    /// The undelivered changes, oldest first.
    pending: VecDeque<Heard>,
}

impl Watchers {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            views: Views::new(),
            watches: BTreeMap::new(),
        }
    }

    /// Queues an event for matching subscriptions. Must be called before the views apply
    /// it.
    fn enqueue(&mut self, node: NodeId, event: &RegistryEvent) {
        let Some(Update {
            key,
            process,
            revision,
            metadata,
            change,
        }) = update(event)
        else {
            return;
        };
        let name = registry(event);
        let view = self.views.view(node, name);
        let held = view.map_or(&[][..], |view| view.held(key));
        // A backend switch renumbers revisions, so an unknown one matches any other.
        let is_same = |held: &&Registration| {
            let same = revision.is_none() || held.revision.is_none() || held.revision == revision;
            held.process == process && same
        };
        let before = held.iter().find(is_same).map(|held| held.metadata.clone());
        let watches = self.watches.range_mut((node, 0)..=(node, u64::MAX));
        for (_, watch) in watches {
            let matches = |metadata: &Metadata| watch.query.means(key, process, metadata);
            // A subscriber also receives the change with which a registration stops matching.
            let is_relevant = metadata.is_some_and(matches)
                || (!matches!(change, Heard::Registered(_))
                    && before.as_ref().is_some_and(matches));
            if is_relevant && watch.registry == *name && watch.scope == key.scope {
                watch.pending.push_back(change.clone());
            }
        }
    }

    fn reading(&mut self, node: NodeId, reading: Reading, findings: &mut Findings) {
        match reading {
            Reading::Snapshot {
                registry,
                watch,
                scope,
                asked,
                rows,
            } => {
                let view = self.views.view(node, &registry);
                let expected = view.map_or_else(Vec::new, |view| scan(view, &scope, &asked));
                if rows != expected {
                    let rows = list(&rows);
                    let expected = list(&expected);
                    let detail = format!("watch {watch} begins with {rows}, not {expected}");
                    findings.violated(SNAPSHOT_MATCHES_SCAN, detail);
                }
                let started = Watch {
                    registry,
                    scope,
                    query: asked,
                    pending: VecDeque::new(),
                };
                self.watches.insert((node, watch), started);
            }
            Reading::Heard { watch, change } => {
                let known = self.watches.get_mut(&(node, watch));
                let pending = known.and_then(|watch| watch.pending.pop_front());
                if pending.as_ref() != Some(&change) {
                    let pending = pending
                        .as_ref()
                        .map_or_else(|| "nothing".to_owned(), describe);
                    let detail = format!(
                        "watch {watch} reported {}, not {pending}",
                        describe(&change)
                    );
                    findings.violated(ONCE_AND_IN_ORDER, detail);
                }
            }
            Reading::Quiet { watch } => {
                let known = self.watches.get(&(node, watch));
                if let Some(pending) = known.and_then(|watch| watch.pending.front()) {
                    let detail = format!("watch {watch} did not report {}", describe(pending));
                    findings.violated(NO_MISSED_CHANGE, detail);
                }
            }
            Reading::Ended { watch } => {
                self.watches.remove(&(node, watch));
            }
            Reading::Rows { .. }
            | Reading::Count { .. }
            | Reading::Keys { .. }
            | Reading::Wants { .. }
            | Reading::Leaves { .. } => {}
        }
    }
}

impl Checker for Watchers {
    checker_metadata!(name: "registry_watchers", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let (Some(node), TraceEvent::Core(Event::Registry(event))) = (record.node, &record.event)
        {
            self.enqueue(node, event);
        }
        self.views.observe(record);
        if let (Some(node), Some(Ok(reading))) =
            (record.node, findings.fact_or(record, Reading::parse))
        {
            self.reading(node, reading, findings);
        } else if let Some(node) = reset_node(record) {
            self.watches.retain(|(owner, _), _| *owner != node);
        }
    }
}

/// A change to a registration, taken from an event.
struct Update<'a> {
    key: &'a RegistryKey,
    process: ProcessId,
    /// The revision of a removed registration; `None` if it remains.
    revision: Option<u64>,
    /// The metadata after the change.
    metadata: Option<&'a Metadata>,
    change: Heard,
}

fn update(event: &RegistryEvent) -> Option<Update<'_>> {
    use RegistryEvent as E;
    match event {
        E::NameRegistered {
            key,
            process,
            metadata,
            ..
        } => Some(Update::present(key, *process, metadata, Heard::Registered)),
        E::NameUpdated {
            key,
            process,
            metadata,
            ..
        } => Some(Update::present(key, *process, metadata, Heard::Updated)),
        E::NameUnregistered {
            key,
            process,
            revision,
            cause,
            ..
        } => Some(Update {
            key,
            process: *process,
            revision: Some(*revision),
            metadata: None,
            change: Heard::Unregistered {
                name: key.name.clone(),
                process: *process,
                cause: cause.clone(),
            },
        }),
        E::RegistryStarted { .. }
        | E::ScopeOpened { .. }
        | E::ScopeClosed { .. }
        | E::NameRefused { .. }
        | E::ConflictLost { .. }
        | E::ResolverFailed { .. }
        | E::PeerSynced { .. }
        | E::PeerDropped { .. }
        | E::WatcherResynced { .. }
        | E::BackendSwitched { .. }
        | E::SwitchRefused { .. }
        | E::BackendHealthChanged { .. } => None,
    }
}

impl<'a> Update<'a> {
    fn present(
        key: &'a RegistryKey,
        process: ProcessId,
        metadata: &'a Metadata,
        change: impl FnOnce(Row) -> Heard,
    ) -> Self {
        Self {
            key,
            process,
            revision: None,
            metadata: Some(metadata),
            change: change(Row {
                name: key.name.clone(),
                process,
                metadata: metadata.clone(),
            }),
        }
    }
}

fn describe(change: &Heard) -> String {
    match change {
        Heard::Registered(Row {
            name,
            process,
            metadata,
        }) => format!("that {process} holds \"{name}\" with {metadata}"),
        Heard::Updated(Row {
            name,
            process,
            metadata,
        }) => format!("that {process} has changed \"{name}\" to {metadata}"),
        Heard::Unregistered {
            name,
            process,
            cause,
        } => format!("that {process} has left \"{name}\" ({cause})"),
    }
}
