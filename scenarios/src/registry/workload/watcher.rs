//! A process that watches a registry and records the notices that it receives.

use std::time::Duration;

use steadfast::Label;
use steadfast::process::{Context, ExitReason};
use steadfast::registry::{Notice, Query, Registry, RegistryChange, RegistrySubscription};
use steadfast::runtime::Clock as _;
use steadfast_sim::__private::notes::{Asked, Heard, Reading};
use steadfast_sim::SimRuntime;

use super::fixture::Fixture;
use super::query::query;
use super::reader::{Reader, row};
use super::setup::{GROUPS, SERVICES};
use crate::common::invariants;

invariants! {
    SCOPE_WATCHABLE = "an open scope can be watched";
    pub(super) FILTER_REMOVED_ONCE = "a filter is removed once";
}

/// Runs a watcher. It may sleep between reads, so that changes queue up.
pub(super) async fn watch(
    context: Context<SimRuntime>,
    registry: Registry<SimRuntime>,
    scope: Label,
    filter: Asked,
    sleep_max: Duration,
) -> ExitReason {
    let watch = context.runtime().shared_state::<Fixture>().next_watch();
    let subscription = registry.watch(&scope, query(&filter));
    let reader = Reader::new(registry);
    let mut watcher = Watcher {
        reader,
        filters: vec![(watch, scope, filter)],
    };
    let mut subscription = match subscription {
        Ok(subscription) => subscription,
        Err(error) => {
            watcher.reader.fail(SCOPE_WATCHABLE, error);
            return ExitReason::Normal;
        }
    };
    watcher.drain(&mut subscription);
    if watch.is_multiple_of(3) {
        watcher.add(
            &mut subscription,
            context.runtime().shared_state::<Fixture>().next_watch(),
        );
        watcher.drain(&mut subscription);
    }
    context.ready();
    loop {
        let Some(notice) = subscription.next().await else {
            return ExitReason::Normal;
        };
        watcher.record(notice);
        watcher.drain(&mut subscription);
        if watch.is_multiple_of(2) {
            watcher.drop_second(&mut subscription);
        }
        if !sleep_max.is_zero() {
            context.runtime().sleep(sleep_max).await;
            watcher.drain(&mut subscription);
        }
    }
}

struct Watcher {
    reader: Reader,
    /// The ID, scope and query of each filter of the subscription. The scopes are distinct.
    filters: Vec<(u64, Label, Asked)>,
}

impl Watcher {
    /// Drains all pending notices and records that the queue is empty.
    fn drain(&mut self, subscription: &mut RegistrySubscription) {
        while let Some(notice) = subscription.try_next() {
            self.record(notice);
        }
        for (watch, ..) in &self.filters {
            self.reader.note(Reading::Quiet { watch: *watch });
        }
    }

    /// Adds a filter for all entries of a scope that is not watched yet.
    fn add(&mut self, subscription: &mut RegistrySubscription, watch: u64) {
        let scopes = [SERVICES, GROUPS].into_iter();
        let mut others = scopes.filter(|other| *self.filters[0].1 != **other);
        let Some(scope) = others.next() else { return };
        for _ in 0..2 {
            // Adding the same filter again has no effect.
            if let Err(error) = subscription.add(scope, Query::all()) {
                self.reader.fail(SCOPE_WATCHABLE, error);
            }
        }
        self.filters.push((watch, scope.into(), Asked::default()));
    }

    /// Removes the second filter and its queued notices.
    fn drop_second(&mut self, subscription: &mut RegistrySubscription) {
        if self.filters.len() < 2 {
            return;
        }
        let (watch, scope, _) = self.filters.remove(1);
        let removed = subscription.remove(&scope, &Query::all());
        let again = subscription.remove(&scope, &Query::all());
        if !removed || again {
            let detail = format!("{scope}: {removed}, then {again}");
            self.reader.fail(FILTER_REMOVED_ONCE, detail);
        }
        self.reader.note(Reading::Ended { watch });
    }

    /// Returns the filter for a scope.
    fn filter(&self, scope: &Label) -> (u64, Asked) {
        let mut filters = self.filters.iter();
        let found = filters.find(|(_, known, _)| known == scope);
        // A notice that matches no filter is attributed to a watch that was never started.
        found.map_or((u64::MAX, Asked::default()), |(watch, _, filter)| {
            (*watch, filter.clone())
        })
    }

    fn record(&mut self, notice: Notice) {
        match notice {
            Notice::Snapshot(snapshot) | Notice::Resync { snapshot, .. } => {
                let (watch, filter) = self.filter(&snapshot.scope);
                self.reader.note(Reading::Snapshot {
                    registry: self.reader.registry().name().clone(),
                    watch,
                    scope: snapshot.scope.clone(),
                    asked: filter,
                    rows: snapshot.entries.iter().map(row).collect(),
                });
            }
            Notice::Changes(changes) => {
                changes.iter().for_each(|change| self.record_change(change));
            }
        }
    }

    fn record_change(&self, change: &RegistryChange) {
        let scope = match change {
            RegistryChange::Registered(entry)
            | RegistryChange::Updated { entry, .. }
            | RegistryChange::Unregistered { entry, .. } => &entry.key.scope,
        };
        let (watch, _) = self.filter(scope);
        let change = heard(change);
        self.reader.note(Reading::Heard { watch, change });
    }
}

/// Converts a change to the form that checkers read.
pub(super) fn heard(change: &RegistryChange) -> Heard {
    match change {
        RegistryChange::Registered(entry) => Heard::Registered(row(entry)),
        RegistryChange::Updated { entry, .. } => Heard::Updated(row(entry)),
        RegistryChange::Unregistered { entry, cause } => Heard::Unregistered {
            name: entry.key.name.clone(),
            process: entry.process,
            cause: cause.clone(),
        },
    }
}
