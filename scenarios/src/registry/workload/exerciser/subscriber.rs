//! A subscription with overlapping filters, which change while notices are queued.

use std::cmp::Ordering::{Equal, Greater};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};

use steadfast::__private::collections::CompactSort as _;
use steadfast::Label;
use steadfast::process::ProcessId;
use steadfast::registry::{
    Cause, Metadata, Notice, RegistryChange, RegistryEntry, RegistryError, RegistrySubscription,
    Rule, Snapshot,
};
use steadfast_sim::__private::notes::{Asked, Heard, Reading, Row};

use super::domain::query;
use super::options::rank;
use super::reads::row;
use super::{
    CONFLICT_RULES, Exerciser, FILTER_REMOVED_ONCE, NOTICES_MATCH, SUBSCRIBER_WOKEN, any_slot,
};
use crate::common::Rng;
use crate::common::model::{Checked, Woken};
use crate::registry::workload::fixture::Fixture;

pub(super) struct Subscriber {
    subscription: RegistrySubscription,
    filters: Vec<Filter>,
    tied_to: Option<ProcessId>,
    /// The waker of the last poll, if that found no notice.
    waiting: Option<Arc<Woken>>,
}

/// A filter is checked when the queue is empty, because a resync may yet supersede its notices.
struct Filter {
    watch: u64,
    scope: Label,
    asked: Asked,
    /// The result of applying the notices, from the first snapshot on.
    view: Option<Vec<Row>>,
    /// The entries that were removed or updated without being in the view.
    unknown: Vec<Row>,
    /// The changes that the standard checker has yet to see, or `None` after a resync.
    heard: Option<Vec<Heard>>,
}

/// Converts a change to the form that checkers read.
fn heard(change: &RegistryChange) -> Heard {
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

impl Filter {
    fn select(&self, on: &Exerciser) -> Vec<Row> {
        let entries = on.registry.select(&self.scope, &query(&self.asked));
        if let Ok(entries) = &entries {
            on.note_rows(&self.scope, self.asked.clone(), entries);
        }
        entries.iter().flatten().map(row).collect()
    }

    /// Makes the standard checker expect every change from now on.
    fn announce(&self, on: &Exerciser) {
        on.runtime.fact(Reading::Snapshot {
            registry: on.registry.name().clone(),
            watch: self.watch,
            scope: self.scope.clone(),
            asked: self.asked.clone(),
            rows: self.select(on),
        });
    }

    /// Applies a change, and returns whether it matches.
    fn apply(&mut self, change: &RegistryChange) -> bool {
        let entry = change.entry();
        let states = match change {
            RegistryChange::Registered(_) => [None, Some(&entry.metadata)],
            RegistryChange::Updated { before, .. } => [Some(before), Some(&entry.metadata)],
            RegistryChange::Unregistered { .. } => [Some(&entry.metadata), None],
        };
        let matches = |it: &&Metadata| {
            entry.key.scope == self.scope && self.asked.means(&entry.key, entry.process, it)
        };
        let [old, new] = states.map(|it| {
            let metadata = it.filter(matches)?.clone();
            Some(Row {
                metadata,
                ..row(entry)
            })
        });
        let Some(view) = self
            .view
            .as_mut()
            .filter(|_| old.is_some() || new.is_some())
        else {
            return false;
        };
        match view.iter().position(|it| Some(it) == old.as_ref()) {
            Some(index) => drop(view.remove(index)),
            None => self.unknown.extend(old),
        }
        view.extend(new);
        self.heard
            .iter_mut()
            .for_each(|all| all.push(heard(change)));
        true
    }

    fn check(&mut self, on: &Exerciser) {
        let watch = self.watch;
        if let Some(changes) = self.heard.replace(Vec::new()) {
            for change in changes {
                on.runtime.fact(Reading::Heard { watch, change });
            }
            on.runtime.fact(Reading::Quiet { watch });
        } else {
            self.announce(on);
        }
        let mut expected = Some(self.select(on));
        for rows in self.view.iter_mut().chain(&mut expected) {
            rows.compact_sort_by_key(|it| (it.name.clone(), it.process, it.metadata.clone()));
        }
        let is_valid = self.view == expected && self.unknown.is_empty();
        on.ensure(
            is_valid,
            NOTICES_MATCH,
            (&self.asked, &self.view, expected, &self.unknown),
        );
    }
}

impl Subscriber {
    /// Receives up to `count` notices. Returns `false` if the subscription has ended.
    pub(super) fn receive(&mut self, on: &Exerciser, count: usize) -> bool {
        let has_ended = self.tied_to.is_some_and(|it| !on.is_alive(it));
        for _ in 0..count {
            let may_be_ready = self
                .waiting
                .take()
                .is_none_or(|it| it.0.load(Ordering::Relaxed));
            let woken = Arc::<Woken>::default();
            let waker = Waker::from(woken.clone());
            let polled = pin!(self.subscription.next()).poll(&mut Context::from_waker(&waker));
            let is_valid = match &polled {
                Poll::Ready(notice) => may_be_ready && (notice.is_some() || has_ended),
                Poll::Pending => !has_ended,
            };
            on.ensure(is_valid, SUBSCRIBER_WOKEN, (&polled, has_ended));
            match polled {
                Poll::Ready(Some(Notice::Snapshot(snapshot))) => self.reset(on, &snapshot, false),
                Poll::Ready(Some(Notice::Resync { snapshot, .. })) => {
                    self.reset(on, &snapshot, true);
                }
                Poll::Ready(Some(Notice::Changes(changes))) => self.apply(on, &changes),
                Poll::Ready(None) => return false,
                Poll::Pending => {
                    self.waiting = Some(woken);
                    self.filters.iter_mut().for_each(|it| it.check(on));
                    break;
                }
            }
        }
        true
    }

    fn reset(&mut self, on: &Exerciser, snapshot: &Snapshot, is_resync: bool) {
        let mut filters = self.filters.iter_mut();
        let filter =
            filters.find(|it| it.scope == snapshot.scope && query(&it.asked) == snapshot.query);
        let Some(filter) = filter.filter(|it| is_resync || it.view.is_none()) else {
            return on.ensure(false, NOTICES_MATCH, ("unexpected", snapshot));
        };
        filter.view = Some(snapshot.entries.iter().map(row).collect());
        filter.unknown.clear();
        filter.heard.take_if(|_| is_resync);
    }

    fn apply(&mut self, on: &Exerciser, changes: &[RegistryChange]) {
        on.ensure(!changes.is_empty(), NOTICES_MATCH, "an empty batch");
        for change in changes {
            let mut is_wanted = false;
            for filter in &mut self.filters {
                is_wanted |= filter.apply(change);
            }
            on.ensure(is_wanted, NOTICES_MATCH, ("unexpected", change));
            if let RegistryChange::Unregistered { entry, cause } = change
                && let Cause::Conflict { winner, rule } = *cause
                && on.domain.knows_remote_claims
            {
                on.ensure(on.can_win(winner, entry, rule), CONFLICT_RULES, change);
            }
        }
    }

    /// Records a filter that the subscription has accepted.
    fn added(&mut self, on: &Exerciser, scope: Label, asked: Asked) {
        if self
            .filters
            .iter()
            .any(|it| it.scope == scope && it.asked == asked)
        {
            return;
        }
        let filter = Filter {
            watch: on.runtime.shared_state::<Fixture>().next_watch(),
            scope,
            asked,
            view: None,
            unknown: Vec::new(),
            heard: Some(Vec::new()),
        };
        filter.announce(on);
        self.filters.push(filter);
        self.waiting = None;
    }

    fn remove(&mut self, on: &Exerciser, rng: &mut Rng) {
        let index = rng.between(0, self.filters.len() as u64 - 1) as usize;
        let Filter {
            watch,
            scope,
            asked,
            ..
        } = self.filters.remove(index);
        let removed = [(); 2].map(|()| self.subscription.remove(&scope, &query(&asked)));
        on.ensure(removed == [true, false], FILTER_REMOVED_ONCE, removed);
        on.runtime.fact(Reading::Ended { watch });
    }
}

impl Exerciser {
    fn can_win(&self, winner: ProcessId, loser: &RegistryEntry, rule: Rule) -> bool {
        let rank = |process| rank(process).filter(|_| self.domain.has_resolver);
        let by_rank = rank(winner).cmp(&rank(loser.process));
        self.requested(&loser.key, winner).iter().any(|claim| {
            matches!(
                (rule, by_rank, claim.priority.cmp(&loser.priority)),
                (Rule::Store, ..)
                    | (Rule::Resolver, Greater, _)
                    | (Rule::Priority, Equal, Greater)
                    | (Rule::Earlier | Rule::Identity, Equal, Equal)
            )
        })
    }

    /// Creates, modifies, reads or drops a subscription.
    pub(crate) fn use_subscription(&self, rng: &mut Rng) -> Checked {
        let holder = self.holder(rng)?;
        let slot = &mut self.state.lock().subscribers[any_slot(rng)];
        for _ in 0..rng.between(1, 3) {
            match self.change_subscriber(slot, holder, rng) {
                Err(RegistryError::UnknownScope { scope })
                    if self.registry.list(&scope).is_err() => {}
                Err(RegistryError::NoProcess { .. }) => {}
                result => result?,
            }
        }
        Ok(())
    }

    fn change_subscriber(
        &self,
        slot: &mut Option<Subscriber>,
        holder: ProcessId,
        rng: &mut Rng,
    ) -> Result<(), RegistryError> {
        let (scope, asked) = (
            self.domain.key(rng).scope,
            self.domain.query(Some(holder), rng),
        );
        let Some(subscriber) = slot else {
            let subscriber = Subscriber {
                subscription: self.registry.watch(&scope, query(&asked))?,
                filters: Vec::new(),
                tied_to: None,
                waiting: None,
            };
            slot.insert(subscriber).added(self, scope, asked);
            return Ok(());
        };
        match rng.between(0, 23) {
            0 => *slot = None,
            1 if subscriber.tied_to.is_none_or(|it| self.is_alive(it)) => {
                if let Some(mut subscriber) = slot.take() {
                    subscriber.subscription = subscriber.subscription.tied_to(holder)?;
                    subscriber.tied_to = Some(holder);
                    *slot = Some(subscriber);
                }
            }
            2..=5 if !subscriber.filters.is_empty() => subscriber.remove(self, rng),
            6..=12 if subscriber.filters.len() < 4 => {
                subscriber.subscription.add(&scope, query(&asked))?;
                subscriber.added(self, scope, asked);
            }
            _ => drop(slot.take_if(|it| !it.receive(self, rng.one_of(&[1, usize::MAX])))),
        }
        Ok(())
    }
}
