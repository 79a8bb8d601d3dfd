//! A subscription with overlapping filters, which change while notices are queued.

use std::cmp::Ordering::{Equal, Greater};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};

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
use super::request::Stored;
use super::{
    CONFLICT_RULES, Exerciser, FILTER_REMOVED_ONCE, NOTICES_MATCH, SUBSCRIBER_WOKEN, any_slot,
};
use crate::common::model::{Checked, Woken};
use crate::common::{Rng, difference, ensure, listed};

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
        let matches = |metadata: &&Metadata| {
            entry.key.scope == self.scope && self.asked.means(&entry.key, entry.process, metadata)
        };
        let [old, new] = states.map(|state| {
            let metadata = state.filter(matches)?.clone();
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
        match view.iter().position(|entry| Some(entry) == old.as_ref()) {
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
        let (scope, mut expected) = (&self.scope, self.select(on));
        for rows in self.view.iter_mut().chain([&mut expected]) {
            rows.sort_by_key(|row| (row.name.clone(), row.process, row.metadata.clone()));
        }
        let text = |row: &Row| format!("{scope}:{} of {} {}", row.name, row.process, row.metadata);
        let texts = |rows: &[Row]| Vec::from_iter(rows.iter().map(text));
        let Some(view) = &self.view else {
            return ensure!(on.runtime, false, NOTICES_MATCH:
                "watch {watch} of {scope} has no snapshot");
        };
        ensure!(on.runtime, *view == expected, NOTICES_MATCH:
            "watch {watch} adds up to {}", difference(&texts(view), &texts(&expected)));
        ensure!(on.runtime, self.unknown.is_empty(), NOTICES_MATCH:
            "watch {watch} changed the unreported {}", listed(self.unknown.first().map(text)));
    }
}

impl Subscriber {
    /// Receives up to `count` notices. Returns `false` if the subscription has ended.
    pub(super) fn receive(&mut self, on: &Exerciser, count: usize) -> bool {
        let has_ended = self.tied_to.is_some_and(|owner| !on.is_alive(owner));
        for _ in 0..count {
            let may_be_ready = self
                .waiting
                .take()
                .is_none_or(|woken| woken.0.load(Ordering::Relaxed));
            let woken = Arc::<Woken>::default();
            let waker = Waker::from(woken.clone());
            let polled = pin!(self.subscription.next()).poll(&mut Context::from_waker(&waker));
            let (is_valid, problem) = match &polled {
                Poll::Ready(_) if !may_be_ready => (false, "is ready, but was not woken"),
                Poll::Ready(notice) => (notice.is_some() || has_ended, "ends before its process"),
                Poll::Pending => (!has_ended, "is pending after the exit of its process"),
            };
            ensure!(on.runtime, is_valid, SUBSCRIBER_WOKEN:
                "`next` of a subscription {problem} (tied to {})", listed(self.tied_to));
            match polled {
                Poll::Ready(Some(Notice::Snapshot(snapshot))) => self.reset(on, &snapshot, false),
                Poll::Ready(Some(Notice::Resync { snapshot, .. })) => {
                    self.reset(on, &snapshot, true);
                }
                Poll::Ready(Some(Notice::Changes(changes))) => self.apply(on, &changes),
                Poll::Ready(None) => return false,
                Poll::Pending => {
                    self.waiting = Some(woken);
                    self.filters.iter_mut().for_each(|filter| filter.check(on));
                    break;
                }
            }
        }
        true
    }

    fn reset(&mut self, on: &Exerciser, snapshot: &Snapshot, is_resync: bool) {
        let mut filters = self.filters.iter_mut();
        let filter = filters.find(|filter| {
            filter.scope == snapshot.scope && query(&filter.asked) == snapshot.query
        });
        let Some(filter) = filter.filter(|filter| is_resync || filter.view.is_none()) else {
            return ensure!(on.runtime, false, NOTICES_MATCH:
                "no filter awaits a snapshot of {}", snapshot.scope);
        };
        filter.view = Some(snapshot.entries.iter().map(row).collect());
        filter.unknown.clear();
        filter.heard.take_if(|_| is_resync);
    }

    fn apply(&mut self, on: &Exerciser, changes: &[RegistryChange]) {
        ensure!(on.runtime, !changes.is_empty(), NOTICES_MATCH: "a notice has no changes");
        for change in changes {
            let mut is_wanted = false;
            for filter in &mut self.filters {
                is_wanted |= filter.apply(change);
            }
            ensure!(on.runtime, is_wanted, NOTICES_MATCH:
                "no filter matches the change of {}", Stored::of(change.entry()));
            if let RegistryChange::Unregistered { entry, cause } = change
                && let Cause::Conflict { winner, rule } = *cause
                && on.domain.knows_remote_claims
            {
                ensure!(on.runtime, on.can_win(winner, entry, rule), CONFLICT_RULES:
                    "{winner} cannot win against {} by the rule {rule:?}", Stored::of(entry));
            }
        }
    }

    /// Records a filter that the subscription has accepted.
    fn added(&mut self, on: &Exerciser, scope: Label, asked: Asked) {
        let mut filters = self.filters.iter();
        if filters.any(|filter| filter.scope == scope && filter.asked == asked) {
            return;
        }
        let filter = Filter {
            watch: on.next_id(),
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
        ensure!(on.runtime, removed == [true, false], FILTER_REMOVED_ONCE:
            "two calls of `remove` for watch {watch} of {scope} returned {}", listed(removed));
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
            1 if subscriber.tied_to.is_none_or(|owner| self.is_alive(owner)) => {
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
            _ => drop(
                slot.take_if(|subscriber| !subscriber.receive(self, rng.one_of(&[1, usize::MAX]))),
            ),
        }
        Ok(())
    }
}
