//! Checks that a rejected registration names the actual holder.

use std::collections::BTreeSet;

use steadfast::event::{Event, RegistryEvent};
use steadfast::process::ProcessId;
use steadfast::registry::RegistryKey;

use super::views::Views;
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::{Record, TraceEvent};

invariants! {
    HOLDER_NOT_REJECTED = "nobody_is_refused_what_it_holds":
        "a process is not rejected for a name that it holds";
    NAMES_ACTUAL_HOLDER = "a_refusal_names_the_holder": "a rejection names an actual holder";
}

/// Checks that rejections of registrations are accurate.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | a rejection names an actual holder | a rejection names a holder that the node does not see and that never held the name on another node, whose updates may be in flight | `a_refusal_names_the_holder` |
/// | a process is not rejected for a name that it holds | a process is rejected for a name that it holds itself | `nobody_is_refused_what_it_holds` |
///
/// Memory is bounded by the number of visible registrations and of names ever held.
#[derive(Default)]
pub struct Refusals {
    views: Views,
    /// Every registration that a process has ever had on its own node.
    held: BTreeSet<(ProcessId, RegistryKey)>,
}

impl Refusals {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            views: Views::new(),
            held: BTreeSet::new(),
        }
    }

    fn refused(&self, record: &Record, event: &RegistryEvent, findings: &mut Findings) {
        let RegistryEvent::NameRefused {
            registry,
            key,
            process,
            holder,
        } = event
        else {
            return;
        };
        if process == holder {
            let detail = format!("{process} was refused {key}, because it holds it itself");
            findings.violated(HOLDER_NOT_REJECTED, detail);
            return;
        }
        let view = record.node.and_then(|node| self.views.view(node, registry));
        let held = view.map_or(&[][..], |view| view.held(key));
        let is_in_flight =
            Some(holder.node) != record.node && self.held.contains(&(*holder, key.clone()));
        if !is_in_flight && held.iter().all(|held| held.process != *holder) {
            let seen: Vec<_> = held.iter().map(|held| held.process.to_string()).collect();
            let seen = match seen.as_slice() {
                [] => "it has no holder".to_owned(),
                seen => format!("it is held by {}", seen.join(", ")),
            };
            let detail = format!("{process} was refused {key}, held by {holder}, but {seen}");
            findings.violated(NAMES_ACTUAL_HOLDER, detail);
        }
    }
}

impl Checker for Refusals {
    checker_metadata!(name: "registry_refusals", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Core(Event::Registry(event)) = &record.event {
            if let RegistryEvent::NameRegistered { key, process, .. } = event
                && record.node == Some(process.node)
            {
                self.held.insert((*process, key.clone()));
            }
            self.refused(record, event, findings);
        }
        self.views.observe(record);
    }
}
