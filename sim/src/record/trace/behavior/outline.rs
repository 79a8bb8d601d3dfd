//! The structure of a snapshot: a section per object, and in it an entry per request or process.

use std::collections::BTreeMap;

use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;
use steadfast_base::types::{LeaseId, LockKind, ProcessId, Revision};

use super::retries::Worker;
use crate::trace::render::OneLine;

/// The kinds of section, in their printed order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Lock,
    Election,
    Barrier,
    Counter,
    Consensus,
    Name,
    Group,
    Actor,
    Process,
    Logs,
}

impl Kind {
    fn title(self, name: &str) -> String {
        let word = match self {
            Self::Lock => "lock",
            Self::Election => "election",
            Self::Barrier => "barrier",
            Self::Counter => "counter",
            Self::Consensus => "consensus",
            Self::Name => "name",
            Self::Group => "group",
            Self::Actor => "actor",
            Self::Process => "process",
            Self::Logs => return "logs".to_owned(),
        };
        format!("{word} \"{name}\"")
    }
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NodeNames {
    /// Equal nodes swap their roles in every race, so even placeholders would depend on the seed.
    #[default]
    Anonymous,
    Kept,
}

/// The code that an entry belongs to.
#[derive(Default)]
pub(super) struct Owner {
    /// Empty if the section's title names it.
    pub(super) name: String,
    /// `None` if the name implies the node, or the library chooses it.
    pub(super) node: Option<NodeId>,
    /// The full path, which also distinguishes the children of a dynamic supervisor.
    pub(super) path: Option<Label>,
}

impl Owner {
    pub(super) fn worker(&self) -> Option<Worker> {
        Some((self.node, self.path.clone()?))
    }
}

/// The result of an entry's request or registration.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Status {
    #[default]
    Pending,
    /// It has failed when the section had this number of entries.
    Failed {
        entries: usize,
    },
    Succeeded,
}

/// Identifies the entry that an event continues. It is never printed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EntryKey {
    /// A session's request, with its fencing token or barrier generation once it has one.
    Request(LeaseId, Option<Revision>),
    Registration(ProcessId),
    /// A task or host, across its restarts.
    Task(Option<NodeId>, Label),
    /// All instances of a cluster actor.
    Cluster,
}

/// A step of an entry. Those that a later step can absorb have variants of their own.
#[derive(PartialEq, Eq)]
pub(super) enum Step {
    Refused,
    TimedOut,
    Other(String),
}

impl Step {
    fn text(&self) -> &str {
        match self {
            Self::Refused => "refused",
            Self::TimedOut => "timed out",
            Self::Other(text) => text,
        }
    }
}

impl From<&str> for Step {
    fn from(text: &str) -> Self {
        Self::Other(text.to_owned())
    }
}

/// A sequence of steps whose order does not depend on the schedule.
#[derive(Default)]
pub(super) struct Entry {
    owner: Owner,
    pub(super) status: Status,
    /// The time at which a request was queued behind another one.
    pub(super) queued_at: Option<u64>,
    /// The process of a registration.
    pub(super) process: Option<ProcessId>,
    is_hidden: bool,
    /// Whether the order is that of a later entry.
    precedes: bool,
    epoch: u64,
    /// The position among the section's entries, if they have a meaningful order.
    pub(super) order: Option<u64>,
    pub(super) steps: Vec<Step>,
    /// The node on which the owner currently holds the object.
    pub(super) held_on: Option<NodeId>,
    /// The node of a request that has not ended.
    pub(super) active_on: Option<NodeId>,
}

impl Entry {
    /// Adds a step, unless it repeats the last one.
    pub(super) fn push_once(&mut self, step: Step) {
        if self.steps.last() != Some(&step) {
            self.steps.push(step);
        }
    }

    /// Marks a request as successful, and records whether it has waited if `shows_waits`.
    pub(super) fn succeed(&mut self, now: u64, shows_waits: bool) {
        // A request that fits beside those ahead of it is granted at the instant of its queueing.
        let has_waited = self.queued_at.is_some_and(|queued_at| queued_at < now);
        if self.status != Status::Succeeded && has_waited && shows_waits {
            self.steps.push("waited".into());
        }
        self.status = Status::Succeeded;
    }
}

type Requester = (LeaseId, LockKind);

#[derive(Default)]
pub(super) struct Section {
    entries: Vec<Entry>,
    /// The number of calls of [`Outline::next_epoch`] since the first entry.
    epoch: u64,
    /// The positions of the entries that later events can continue. They stay valid, because only
    /// a closed last entry is removed before the section is rendered.
    open: BTreeMap<EntryKey, usize>,
    /// The positions of the lock requests without a token. A session can have several.
    unqueued: Vec<(Requester, usize)>,
    /// The largest number of simultaneous holders, which the separate entries would hide.
    holders_max: usize,
    /// The session whose refusal is the latest step.
    refused: Option<LeaseId>,
    /// An actor's latest checkpoint. The number of earlier ones depends on batching.
    pub(super) saved: Option<String>,
}

impl Section {
    /// Adds an entry that no later event continues.
    pub(super) fn add(&mut self, owner: Owner, order: Option<u64>, steps: Vec<Step>) -> &mut Entry {
        self.entries.push_mut(Entry {
            owner,
            epoch: self.epoch,
            order,
            steps,
            ..Entry::default()
        })
    }

    /// Returns the status of a request that fails now.
    pub(super) const fn failure(&self) -> Status {
        Status::Failed {
            entries: self.entries.len(),
        }
    }

    /// Hides the registrations of a worker's instances that `is_hidden` selects.
    pub(super) fn hide_registrations(
        &mut self,
        worker: &Worker,
        is_hidden: impl Fn(ProcessId) -> bool,
    ) {
        for entry in &mut self.entries {
            entry.is_hidden |= entry.status == Status::Succeeded
                && entry.process.is_some_and(&is_hidden)
                && entry.owner.worker().as_ref() == Some(worker);
        }
    }

    /// Returns the open entry with this key, or a new one of `owner`.
    pub(super) fn entry(&mut self, key: EntryKey, owner: Owner) -> &mut Entry {
        let position = *self.open.entry(key).or_insert(self.entries.len());
        if position == self.entries.len() {
            self.add(owner, None, Vec::new());
        }
        &mut self.entries[position]
    }

    pub(super) fn is_open(&self, key: &EntryKey) -> bool {
        self.open.contains_key(key)
    }

    pub(super) fn close(&mut self, key: &EntryKey) {
        self.open.remove(key);
    }

    /// Moves the session's request without a token to `key`, unless that is open.
    pub(super) fn rekey(&mut self, session: LeaseId, key: &EntryKey) {
        if !self.is_open(key)
            && let Some(position) = self.open.remove(&EntryKey::Request(session, None))
        {
            self.open.insert(key.clone(), position);
        }
    }

    /// Ends an open request, which fails with `failure` unless it has a result.
    pub(super) fn end(&mut self, key: &EntryKey, failure: Status) {
        if let (Some(position), EntryKey::Request(session, _)) = (self.open.remove(key), key) {
            let entry = &mut self.entries[position];
            (entry.held_on, entry.active_on) = (None, None);
            if entry.status == Status::Pending {
                entry.status = failure;
            }
            let is_refused = entry.steps.last() == Some(&Step::Refused);
            self.refused = is_refused.then_some(*session);
        }
    }

    /// Removes and returns the refusal that a withdrawal continues: a queued request that fails is
    /// refused without its token, and then withdrawn with it. Any other step ends that possibility.
    pub(super) fn take_refusal(&mut self, session: LeaseId, withdraws: bool) -> Vec<Step> {
        let continues = self.refused.take() == Some(session) && withdraws;
        let is_refusal = |last: &mut Entry| continues && last.steps == [Step::Refused];
        let entry = self.entries.pop_if(is_refusal);
        entry.map(|entry| entry.steps).unwrap_or_default()
    }

    /// Adds a lock request that has no token yet.
    pub(super) fn add_unqueued(&mut self, session: LeaseId, kind: LockKind, owner: Owner) {
        let step = if kind == LockKind::Mutex {
            "requested".to_owned()
        } else {
            format!("requested {kind}")
        };
        self.unqueued.push(((session, kind), self.entries.len()));
        self.add(owner, None, vec![Step::Other(step)]);
    }

    /// Opens the oldest such request for the session's next event.
    pub(super) fn open_unqueued(&mut self, session: LeaseId, kind: LockKind) {
        let is_own = |(requester, _): &((LeaseId, LockKind), usize)| *requester == (session, kind);
        if let Some(index) = self.unqueued.iter().position(is_own) {
            let (_, position) = self.unqueued.remove(index);
            self.open.insert(EntryKey::Request(session, None), position);
        }
    }

    /// Ends the hold of a barrier, whose event has no session.
    pub(super) fn lift(&mut self, generation: Revision) {
        for entry in &mut self.entries {
            if entry.order == Some(generation.0) {
                entry.active_on = None;
            }
        }
    }

    pub(super) fn count_holders(&mut self) {
        let is_held = |position: &&usize| self.entries[**position].held_on.is_some();
        let holders = self.open.values().filter(is_held).count();
        self.holders_max = self.holders_max.max(holders);
    }

    /// Reduces each worker's retries to its first attempt, and gives a failed attempt without an order
    /// that of the worker's next success.
    fn fold_retries(&mut self) {
        let mut streaks = BTreeMap::<Worker, Vec<usize>>::new();
        for position in 0..self.entries.len() {
            let entry = &self.entries[position];
            let Some(worker) = entry.owner.worker() else {
                continue;
            };
            let streak = streaks.entry(worker).or_default();
            if entry.status != Status::Succeeded {
                streak.push(position);
            } else if !entry.is_hidden {
                let (epoch, order) = (entry.epoch, entry.order);
                self.hide_retries(streak);
                for attempt in streak.drain(..) {
                    let attempt = &mut self.entries[attempt];
                    if attempt.order.is_none() && matches!(attempt.status, Status::Failed { .. }) {
                        (attempt.epoch, attempt.order) = (epoch, order);
                        attempt.precedes = order.is_some();
                    }
                }
            }
        }
        for streak in streaks.values() {
            self.hide_retries(streak);
        }
        self.entries.retain(|entry| !entry.is_hidden);
    }

    /// Hides all but the first of a worker's unsuccessful `attempts`, if they come from a loop: one
    /// begins after the previous one has failed, and fails in the same way.
    fn hide_retries(&mut self, attempts: &[usize]) {
        let is_loop = attempts.array_windows().any(|&[earlier, later]| {
            let (first, second) = (&self.entries[earlier], &self.entries[later]);
            let is_after = matches!(first.status, Status::Failed { entries } if entries <= later);
            is_after && first.steps == second.steps
        });
        for attempt in attempts.iter().skip(1).filter(|_| is_loop) {
            self.entries[*attempt].is_hidden = true;
        }
    }

    /// Returns the section's text. Entries without an order are sorted by their steps after `mask`.
    pub(super) fn render(
        mut self,
        kind: Kind,
        name: &str,
        names: NodeNames,
        mask: impl Fn(&str) -> String,
    ) -> String {
        self.fold_retries();
        self.entries.sort_by_cached_key(|entry| {
            let order = entry.order.map(|order| (entry.epoch, order));
            let node = entry.owner.node.filter(|_| names == NodeNames::Kept);
            (
                order.is_none(),
                order,
                !entry.precedes,
                entry.owner.name.clone(),
                node,
                Vec::from_iter(entry.steps.iter().map(|step| mask(step.text()))),
            )
        });
        let has_line_per_step = matches!(kind, Kind::Actor | Kind::Process | Kind::Logs);
        let has_several = self.entries.len() > 1;
        let mut lines = vec![kind.title(name)];
        for Entry { owner, steps, .. } in self.entries {
            let steps = Vec::from_iter(steps.iter().map(Step::text));
            let heading = match (owner.node, names, owner.name.as_str()) {
                (Some(node), NodeNames::Kept, "") => format!("on {node}"),
                (Some(node), NodeNames::Kept, name) => format!("{name} on {node}"),
                (Some(_), NodeNames::Anonymous, "") if kind == Kind::Logs && has_several => {
                    "on a node".to_owned()
                }
                (Some(_), NodeNames::Anonymous, "") if has_several => "an instance".to_owned(),
                _ => owner.name,
            };
            if heading.is_empty() {
                lines.extend(steps.iter().map(|step| format!("  {step}")));
            } else if has_line_per_step {
                lines.push(format!("  {heading}"));
                lines.extend(steps.iter().map(|step| format!("    {step}")));
            } else {
                lines.push(format!("  {heading}: {}", steps.join(", ")));
            }
        }
        if self.holders_max > 1 {
            lines.push(format!("  up to {} holders at once", self.holders_max));
        }
        if let Some(state) = self.saved {
            lines.push(format!("  last saved state: {state}"));
        }
        String::from_iter(lines.iter().map(|line| OneLine(line).to_string() + "\n"))
    }
}

#[derive(Default)]
pub(super) struct Outline {
    pub(super) sections: BTreeMap<(Kind, String), Section>,
}

impl Outline {
    pub(super) fn section(&mut self, kind: Kind, name: &str) -> &mut Section {
        self.sections.entry((kind, name.to_owned())).or_default()
    }

    /// Separates later requests from earlier ones. After all nodes were down, a store in memory
    /// reuses its session IDs and revisions.
    pub(super) fn next_epoch(&mut self) {
        for section in self.sections.values_mut() {
            section.epoch += 1;
            section.unqueued.clear();
            section
                .open
                .retain(|key, _| !matches!(key, EntryKey::Request(..)));
        }
    }

    /// Ends the requests of a node that has crashed, and therefore emits no event for them.
    pub(super) fn crash(&mut self, node: NodeId) {
        for section in self.sections.values_mut() {
            for entry in &mut section.entries {
                if entry.held_on.or(entry.active_on) == Some(node) {
                    (entry.held_on, entry.active_on) = (None, None);
                    entry.steps.push("node crashed".into());
                }
            }
        }
    }
}
